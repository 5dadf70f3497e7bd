"""The files of Kubernetes objects in test/kubernetes/corpus (README there).

test/lib/kubeobjects.py
"""
from __future__ import annotations

import lzma
import os
import struct
from collections.abc import Iterable
from typing import NamedTuple

from node import TOP

DIRECTORY = os.path.join(TOP, "test/kubernetes/corpus")
DICTIONARY = os.path.join(TOP, "src/backend/storage/store/layout/dictionary-1.bin")
HEADER = struct.Struct("<II?")          # lengths of the key and the value that follow, and whether the key has a lease


class Stored(NamedTuple):
    key: bytes
    value: bytes
    is_leased: bool

    @property
    def resource(self) -> str:
        """Such as "pods", or the API group of a custom resource."""
        return self.key.split(b"/")[2].decode()


def read(name: str) -> list[Stored]:
    found = []
    with lzma.open(os.path.join(DIRECTORY, name + ".xz")) as file:
        while header := file.read(HEADER.size):
            key, value, is_leased = HEADER.unpack(header)
            found.append(Stored(file.read(key), file.read(value), is_leased))
    return found


def write(name: str, objects: Iterable[Stored]) -> None:
    with lzma.open(os.path.join(DIRECTORY, name + ".xz"), "wb") as file:
        for key, value, is_leased in objects:
            file.write(HEADER.pack(len(key), len(value), is_leased) + key + value)
