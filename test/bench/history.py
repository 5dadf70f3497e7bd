"""The cost of history: quota use, and reads at a revision whose keys have all been replaced.

test/bench/history.py
"""
from __future__ import annotations

import argparse
import subprocess
from collections.abc import Iterator
from contextlib import closing

from common import KEYS, VALUE, load, load_command, sized
from node import Client, Node, check
from table import Row, beside
from watching import Listener

QUOTA, MIN_QUOTA = 32 << 20, 4 << 20
SIZES = (15000, 150000)
BATCH = 50                      # keys created per transaction
PAGE = 500
WATCHERS = 100


def puts_that_fit(args: argparse.Namespace, program: str, mode: str) -> int:
    size = max(sized(args, QUOTA), MIN_QUOTA)
    attempts = size // VALUE
    options = {"c": 1, "m": 100, "n": attempts, "k": attempts if mode == "fill" else sized(args, KEYS)}
    # By default rusd compacts near the quota and keeps accepting overwrites.  etcd ignores this variable.
    with Node(program, ["--log-level=error", "--quota-backend-bytes=%d" % size], {"ETCD_QUOTA_MODE": "etcd"}) as server:
        done = subprocess.run(load_command(args, server, mode, options), capture_output=True, text=True)
        check("database space exceeded" in done.stderr, "the quota was not reached: " + done.stdout + done.stderr)
        with closing(Client(server.endpoint)) as client:
            return client.range(b"key").header.revision - 1


def quota(args: argparse.Namespace) -> Iterator[Row]:
    for what, mode in (("new keys that fit", "fill"), ("overwrites that fit", "put")):
        yield beside(what, *(puts_that_fit(args, program, mode) for program in (args.server, args.etcd)), least=1)


def list_in_pages(client: Client, revision: int) -> int:
    """Returns the number of keys."""
    first, count = b"key", 0
    while True:
        page = client.range(first, b"kez", limit=PAGE, revision=revision)
        count += len(page.kvs)
        if not page.more:
            return count
        first = page.kvs[-1].key + b"\0"


def after_churn(args: argparse.Namespace, program: str, size: int) -> tuple[float, float]:
    """Server CPU seconds to list the deleted keys, and to resume watches from before their creation."""
    batches = sized(args, size // BATCH)
    with Node(program, ["--log-level=error"]) as server, closing(Client(server.endpoint)) as client:
        load(args, server, "churn", c=1, m=1, l=BATCH, k=batches * BATCH, n=2 * batches)
        began = server.cpu()
        check(list_in_pages(client, 1 + batches) == batches * BATCH, "the list has the wrong number of keys")
        listed = server.cpu()
        listener = Listener(args, server, "follow", c=WATCHERS, w=1, r=2, k="~", e="~~")
        client.put(b"~", b"the end")
        check(listener.end()["events"] == WATCHERS, "each watch must receive one event")
        return listed - began, server.cpu() - listed


def churn(args: argparse.Namespace) -> Iterator[Row]:
    for size in SIZES:
        found = [after_churn(args, program, size) for program in (args.server, args.etcd)]
        for what, values in zip(("paged list", "resumed watches"), zip(*found)):
            yield beside("%s, %d keys: CPU time, s" % (what, size), *values, most=1)
