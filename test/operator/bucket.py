"""A bucket for --archive-remote: rclone's local backend, optionally under crypt.

test/operator/bucket.py
"""
from __future__ import annotations

import contextlib
import fcntl
import json
import os
import shlex
import subprocess
from collections.abc import Iterator
from pathlib import Path

from machine import replace_file
from node import SLOW_DISK

REMOTE = "archive:"
# "right" and "wrong", as rclone obscures them.
KEYS = {"right": "8zbvzHRyhm4LAGafm1Bb51Rk-Ryz", "wrong": "LcRwTc4zrIzvqFa_5VuI7iKBxKed"}
# The local backend of rclone 1.60 writes in place.  As in an object store, uploads must not mix, and a killed server
# must not leave half of one: flock serializes them, and its child outlives it.
PROGRAM = """#!/bin/sh
test -e {offline} && echo "Failed to connect: the bucket is offline" >&2 && exit 1
export RCLONE_LOCAL_NO_SET_MODTIME=true
case $1 in copy|delete) exec flock {lock} rclone "$@";; esac
exec rclone "$@"
"""


class Bucket:
    def __init__(self, path: str, scratch: str, is_encrypted: bool) -> None:
        self.path, self.scratch, self.is_encrypted = path, scratch, is_encrypted
        self.program, self.offline, self.lock = (Path(scratch, name) for name in ("rclone", "offline", "lock"))
        self.program.write_text(PROGRAM.format(offline=shlex.quote(str(self.offline)), lock=shlex.quote(str(self.lock))))
        self.program.chmod(0o700)
        self.flags = ["--archive-remote", REMOTE, "--rclone-program", str(self.program)]     # for rusdctl

    def configure(self, user: str, key: str = "right", path: str | None = None) -> dict[str, str]:
        """Writes the configuration file of one user, and returns the environment that selects it."""
        file = os.path.join(self.scratch, user + ".rclone")
        kind = "crypt\npassword = " + KEYS[key] if self.is_encrypted else "alias"
        replace_file(file, "[archive]\ntype = %s\nremote = %s\n" % (kind, path or self.path))
        return {"RCLONE_CONFIG": file}

    @contextlib.contextmanager
    def idle(self) -> Iterator[None]:
        """No upload or expiry is in progress."""
        with open(self.lock, "w") as f:
            fcntl.flock(f, fcntl.LOCK_EX)
            yield

    def await_uploads(self) -> None:
        with self.idle():
            pass

    def files(self) -> dict[str, Path]:
        """By their names under the right key."""
        if not self.is_encrypted:
            return {name: Path(self.path, name) for name in files_in(self.path)}
        listed = subprocess.run(["rclone", "lsjson", "-R", "--files-only", "--encrypted", REMOTE], env={**os.environ, **self.configure("operator")},
                                check=True, capture_output=True, timeout=SLOW_DISK).stdout
        return {entry["Path"]: Path(self.path, entry["EncryptedPath"]) for entry in json.loads(listed)}


def files_in(archive: str) -> set[str]:
    """Relative paths, without unfinished copies."""
    return {os.path.relpath(os.path.join(parent, name), archive) for parent, _, names in os.walk(archive) for name in names if name[0] != "."}
