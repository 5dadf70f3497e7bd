"""The cost of page verification: server CPU time per request on a restarted store of a million keys.

    bench.py --server NEW --load LOAD --etcd OLD verification       # OLD is another rusd

The two servers run in interleaved pairs, in alternating order.  Puts come last, because they move pages
into shared memory, where reads need no verification.

test/bench/verification.py
"""
from __future__ import annotations

import argparse
from collections.abc import Iterator
from statistics import median

from common import load, sized
from node import Node
from table import Row, beside

KEYS = 1000000
PAIRS = 5
# Name, mode of load.c, requests per run, options.
WORKLOADS = (("get, 64 in flight", "get", 200000, {"m": 64}),
             ("get, serial", "get", 20000, {"m": 1}),
             ("list of 500 keys", "list", 4000, {"m": 1, "l": 500}),
             ("put, 64 in flight", "put", 30000, {"m": 64}))


def restart_and_warm(args: argparse.Namespace, server: Node, keys: int) -> None:
    """Leaves all pages in the OS page cache, and none in shared memory."""
    server.stop()
    server.start()
    load(args, server, "stream", c=1, m=1, n=1, k=keys)


def verification(args: argparse.Namespace) -> Iterator[Row]:
    keys = sized(args, KEYS)
    flags = ["--log-level=error"]
    with Node(args.server, flags) as ours, Node(args.etcd, flags) as other:
        for server in (ours, other):
            load(args, server, "fill", c=4, m=100, k=keys, n=keys)
            restart_and_warm(args, server, keys)
        print("Server CPU time per request, medians of %d pairs, %d keys:" % (PAIRS, keys))
        for name, mode, count, options in WORKLOADS:
            cpu: dict[Node, list[float]] = {ours: [], other: []}
            for pair in range(PAIRS):
                for server in (ours, other) if pair % 2 == 0 else (other, ours):
                    if mode == "put" and pair > 0:
                        restart_and_warm(args, server, keys)
                    cpu[server].append(load(args, server, mode, c=1, k=keys, n=sized(args, count), **options)["cpu_us"])
            added = [a - b for a, b in zip(cpu[ours], cpu[other])]
            print("    %-18s %7.1f us, other %7.1f us, difference %+.1f us (%+.1f to %+.1f)" % (
                name, median(cpu[ours]), median(cpu[other]), median(added), min(added), max(added)), flush=True)
            yield beside("%s: server CPU time, us" % name, median(cpu[ours]), median(cpu[other]))
