"""Overwrites bytes of a data file, and corrects a page's checksum.

test/lib/page_edits.py
"""
from __future__ import annotations

import os
import pathlib
import struct

from crc import crc32c

KEYS, PAGE, SECTOR = 600, 8192, 512
CORRUPT, BUMP = 7, 10 ** 9


def overwrite(path: pathlib.Path, offset: int, data: bytes = b"EVIL") -> None:
    with open(path, "r+b") as file:
        os.pwrite(file.fileno(), data, offset)


def reseal(path: pathlib.Path, page: int) -> None:
    overwrite(path, page * PAGE, struct.pack("<I", crc32c(path.read_bytes()[page * PAGE + 4:(page + 1) * PAGE])))
