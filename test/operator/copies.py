"""Finds the copies of writes on disk.

Each write has a number, and its value contains a marker with that number.  Data files, WAL, snapshots,
archives and etcd's files all store values verbatim, so a byte search needs no knowledge of formats and
no cooperation from the code under test.

test/operator/copies.py
"""
from __future__ import annotations

import contextlib
import errno
import os
import re
from collections.abc import Iterator

MARKER = re.compile(rb"<write (\d+)>")
INTACT, ROTTEN = b"amount=1000", b"amount=9000"


def value_of(number: int) -> bytes:
    """The marker appears twice because a page boundary can split one."""
    return b"<write %d> %s <write %d>" % (number, INTACT, number)


def extents(file: int) -> Iterator[bytes]:
    """Skips holes, because etcd preallocates 128 MB of WAL.  Readahead would make them count as data."""
    os.posix_fadvise(file, 0, 0, os.POSIX_FADV_RANDOM)
    end = 0
    try:
        while True:
            begin = os.lseek(file, end, os.SEEK_DATA)
            end = os.lseek(file, begin, os.SEEK_HOLE)
            yield os.pread(file, end - begin, begin)
    except OSError as error:
        if error.errno != errno.ENXIO:
            raise


def writes_in(directory: str, only: str = "") -> set[int]:
    """Returns the writes in the files below a directory whose relative path matches `only`."""
    found = set()
    for parent, _, names in os.walk(directory):
        for name in names:
            path = os.path.join(parent, name)
            if name != "figures" and re.search(only, os.path.relpath(path, directory)):
                # A running server may have removed the file.
                with contextlib.suppress(FileNotFoundError), open(path, "rb") as f:
                    found.update(int(number) for extent in extents(f.fileno()) for number in MARKER.findall(extent))
    return found
