"""Keeps many puts in flight, and checks the server's memory meanwhile.

test/lib/inflight.py
"""
from __future__ import annotations

import contextlib
import threading
from typing import Any, Iterator

from group import Group
from node import PATIENCE, SLOW_WRITES, Client, check, noise

MIB = 1 << 20
TIMEOUT = 5 * PATIENCE
FLAGS = ["--unsafe-no-fsync", SLOW_WRITES]          # a slow disk must not fail requests


def begin_puts(clients: list[Client], each: int, size: int) -> list[Any]:
    for client in clients:
        client.connect()
    request = clients[0].message("PutRequest", key=b"key", value=noise(size))
    return [client.begin("KV/Put", request, timeout=TIMEOUT) for _ in range(each) for client in clients]


def all_succeed(futures: list[Any]) -> None:
    failed = [future.exception() for future in futures if future.exception() is not None]
    check(not failed, "%d of %d failed: %s" % (len(failed), len(futures), failed[:1]))


@contextlib.contextmanager
def stays_within(group: Group, limit: int, what: str) -> Iterator[None]:
    """Samples the unreclaimable memory, including the socket buffers that cgroup v1 does not limit."""
    samples, done = [(0, 0)], threading.Event()

    def sample() -> None:
        while not done.wait(0.02):
            samples.append(group.unreclaimable())
    thread = threading.Thread(target=sample)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()
    peak, sockets = max(*samples, group.unreclaimable())
    print("# %s: peak %d MiB, of which %d MiB in sockets" % (what, peak // MIB, sockets // MIB))
    check(group.oom_kills() == 0, "a process was killed")
    check(peak <= limit, "the limit was exceeded")
