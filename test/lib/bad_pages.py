"""Corrupts pages of a data file, so that their checksums fail.

test/lib/bad_pages.py
"""
from __future__ import annotations

import contextlib
import glob
import os
import re
from collections.abc import Callable

from cluster import Member
from node import Client, Node, check, error_of, noise

KEYS = 3000
VICTIM = b"key/1500"


def connect(node: Node) -> contextlib.closing[Client]:
    """A new backend has no page copies, so it must read the file."""
    return contextlib.closing(Client(node.endpoint))


def value_of(key: bytes) -> bytes:
    """It is stored compressed, but zstd leaves its first half as it is, so the faults find the marker."""
    return b"<%s:good>" % key + noise(400, key) + b"." * 400


def fill(node: Node) -> None:
    values = [(key, value_of(key)) for key in (b"key/%04d" % n for n in range(KEYS))]
    with connect(node) as client:
        for first in range(0, KEYS, 100):
            puts = [{"request_put": {"key": key, "value": value}} for key, value in values[first:first + 100]]
            client.call("KV/Txn", client.message("TxnRequest", success=puts))
        client.put(b"large", noise(50000, 1) + value_of(b"large") + noise(50000, 2))


def data_file(node: Node) -> str:
    (path,) = glob.glob(os.path.join(node.stored, "data.*"))
    return path


def overwrite(node: Node, find: Callable[[bytes], list[int]]) -> None:
    with open(data_file(node), "r+b") as file:
        offsets = find(file.read())
        check(offsets, "the data file does not contain the target of the fault")
        for offset in offsets:
            os.pwrite(file.fileno(), b"EVIL", offset)


def rot_value(node: Node, key_pattern: bytes = VICTIM) -> None:
    overwrite(node, lambda data: [found.start(1) for found in re.finditer(b"<%s:(good)>" % key_pattern, data)])


def expect_data_loss(error: tuple[str, str] | None) -> None:
    check(error is not None and error[0] == "DATA_LOSS", "expected DATA_LOSS, got %s" % (error,))


def expect_failed_get(node: Node) -> None:
    with connect(node) as client:
        expect_data_loss(error_of(client.range, VICTIM, serializable=True))


def has_condition(node: Node, name: str) -> bool:
    with contextlib.suppress(OSError):
        return node.metrics().get('rusd_condition{condition="%s"}' % name) == 1
    return False


def spoil(pattern: str) -> Callable[[Member], None]:
    def fault(member: Member) -> None:
        for path in glob.glob(os.path.join(member.stored, pattern)):
            with open(path, "r+b") as file:
                file.write(b"\xa5" * os.path.getsize(path))
    return fault
