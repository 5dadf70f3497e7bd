"""Finds the copies of writes on disk.

Each write has a number, and its value contains a marker with that number.  Data files, WAL, snapshots,
archives and etcd's files all store values verbatim, so a byte search needs no knowledge of formats and
no cooperation from the code under test.

test/operator/copies.py
"""
from __future__ import annotations

import contextlib
import os
import re
import struct
from pathlib import Path
from typing import BinaryIO

MARKER = re.compile(rb"<write (\d+)>")
INTACT, ROTTEN = b"amount=1000", b"amount=9000"
ZEROS = bytes(1 << 20)
# From doc/internals/formats.
PREFIXED = re.compile(r"\d{8}-(\w{16})-[\w-]+_(\w{16})(?:-(\w{16})\.part|\.db)")
PART_LAST_REVISION_AT = 88


def value_of(number: int) -> bytes:
    """The marker appears twice because a page boundary can split one."""
    return b"<write %d> %s <write %d>" % (number, INTACT, number)


def content(file: BinaryIO) -> bytes:
    """etcd preallocates 128 MB of WAL files, and fills each from its start."""
    if not file.name.endswith((".wal", ".tmp")):
        return file.read()
    return b"".join(iter(lambda: file.read(len(ZEROS)) or ZEROS, ZEROS))


def writes_in(directory: str, only: str = "") -> set[int]:
    """Returns the writes in the files below a directory whose relative path matches `only`."""
    found = set()
    for parent, _, names in os.walk(directory):
        for name in names:
            path = os.path.join(parent, name)
            if name not in ("figures", "timeline") and re.search(only, os.path.relpath(path, directory)):
                # A running server may have removed the file.
                with contextlib.suppress(FileNotFoundError), open(path, "rb") as f:
                    found.update(map(int, MARKER.findall(content(f))))
    return found


def end_in(directory: str, history_id: int) -> tuple[int, int]:
    """The last index and revision that a command has copied for a history, under any prefix.  Both are 0 unless a backup and its WAL reach them."""
    files = [(int(found[2], 16), int(found[3] or "0", 16), path) for path in Path(directory).glob("*")
             if (found := PREFIXED.fullmatch(path.name)) and int(found[1], 16) == history_id]
    reach, parts = max((index for index, last, _ in files if not last), default=0), []
    for first, last, path in sorted(files):
        if not reach or first > reach + 1:
            return 0, 0
        reach = max(reach, last)
        parts += [path] * bool(last)
    return reach, max((struct.unpack_from("<q", path.read_bytes(), PART_LAST_REVISION_AT)[0] for path in parts), default=0)
