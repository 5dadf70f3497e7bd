"""Tar files that depend only on the names, contents and permissions of their members.

contrib/release/tarpack.py
"""
from __future__ import annotations

import gzip
import io
import tarfile
from pathlib import Path


def pack(directory: Path, epoch: int, with_directories: bool = True) -> bytes:
    result = io.BytesIO()
    with tarfile.open(fileobj=result, mode="w", format=tarfile.GNU_FORMAT) as tar:
        for path in sorted(directory.rglob("*")):
            member = tar.gettarinfo(path, str(path.relative_to(directory)))
            member.uid = member.gid = 0
            member.uname = member.gname = ""
            member.mtime = epoch
            member.mode &= 0o1777       # directories inherit the setgid bit
            if member.isfile():
                with path.open("rb") as file:
                    tar.addfile(member, file)
            elif with_directories or not member.isdir():
                tar.addfile(member)
    return result.getvalue()


def compress(data: bytes) -> bytes:
    return gzip.compress(data, compresslevel=6, mtime=0)
