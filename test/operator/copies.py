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
from typing import BinaryIO

MARKER = re.compile(rb"<write (\d+)>")
INTACT, ROTTEN = b"amount=1000", b"amount=9000"
ZEROS = bytes(1 << 20)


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
