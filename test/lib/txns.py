"""Transactions and their operations, as messages.

test/lib/txns.py
"""
from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from node import Client


def transaction(client: Client, success: Sequence[Any], compare: Sequence[Any] = ()) -> Any:
    return client.message("TxnRequest", compare=compare, success=success)


def compare_all(client: Client) -> Any:
    """The version is not -1.  That holds for each key that begins with "key", so all of them are looked at."""
    return client.message("Compare", key=b"key", range_end=b"kez", target=0, result=3, version=-1)


def put(client: Client, key: bytes, value: bytes = b"", lease: int = 0) -> Any:
    return client.message("RequestOp", request_put=client.message("PutRequest", key=key, value=value, lease=lease))


def keeping(client: Client, key: bytes) -> Any:
    """A put that writes the present value again."""
    return client.message("RequestOp", request_put=client.message("PutRequest", key=key, ignore_value=True))


def deletion(client: Client, key: bytes, end: bytes) -> Any:
    return client.message("RequestOp", request_delete_range=client.message("DeleteRangeRequest", key=key, range_end=end))
