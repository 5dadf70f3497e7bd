"""A store with much history: reads at a revision that is long ago, and a clean restart.

test/bench/past.py
"""
from __future__ import annotations

import argparse
import time
from collections.abc import Iterator

from common import ETCD, RUNS, fastest, load, share, sized
from listing import nodes
from node import Client, Node
from table import Row, beside

KEYS, VERSIONS = 50000, 5       # each key is put so often on average after the old revision
PAGE = 500


def grow_old(args: argparse.Namespace, server: Node) -> int:
    """Returns the revision at which each key had its first version."""
    load(args, server, "fill", c=10, m=100, k=sized(args, KEYS))
    client = Client(server.endpoint)
    revision = client.range(b"key", count_only=True).header.revision
    client.close()
    load(args, server, "put", c=10, m=100, k=sized(args, KEYS), n=sized(args, KEYS * VERSIONS))
    return revision


def restart(server: Node) -> float:
    began = time.monotonic()
    server.stop()
    server.start()
    return time.monotonic() - began


def past(args: argparse.Namespace) -> Iterator[Row]:
    servers = nodes(args)
    ways = (("gets at an old revision a second", "get", 100000, {"c": 10, "m": 100}),
            ("pages of %d keys at an old revision a second" % PAGE, "list", 4 * KEYS // PAGE, {"c": 1, "m": 1, "l": PAGE}))
    with servers["rusd"], servers[ETCD]:
        old = {name: grow_old(args, server) for name, server in servers.items()}
        for what, mode, count, options in ways:
            runs: dict[str, list[dict[str, float]]] = {name: [] for name in servers}
            for _ in range(RUNS):
                for name, server in servers.items():
                    runs[name].append(load(args, server, mode, k=sized(args, KEYS), n=share(args, name, count), R=old[name], **options))
            yield beside(what, fastest(runs["rusd"])["rate"], fastest(runs[ETCD])["rate"], least=1)
        took = {name: min(restart(server) for _ in range(RUNS)) for name, server in servers.items()}
        yield beside("from SIGTERM until the next start answers, ms", took["rusd"] * 1e3, took[ETCD] * 1e3, most=1)
