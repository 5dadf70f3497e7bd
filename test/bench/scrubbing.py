"""The cost of scrubbing: put latency with the rate that 8 GiB get by default, and without.

A small store with a short interval has that rate.  The two servers run in interleaved pairs, in
alternating order.  They share a disk, so the checkpointer of the idle one is stopped.

test/bench/scrubbing.py
"""
from __future__ import annotations

import argparse
import time
from collections.abc import Iterator
from statistics import median

from common import load, pause, sized
from node import Node, standing_still, wait_until
from table import Row, beside

KEYS = 30000
PAIRS = 12
PUTS = 5000
FLAGS = ["--log-level=error", "--checkpoint-interval=1h"]


def scrubbed(server: Node) -> float:
    return server.metrics()["rusd_scrub_bytes_total"]


def scrubbing(args: argparse.Namespace) -> Iterator[Row]:
    keys = sized(args, KEYS)
    with Node(args.server, FLAGS + ["--scrub-interval=6m"]) as on, Node(args.server, FLAGS + ["--scrub-interval=0"]) as off:
        for server in (on, off):
            load(args, server, "fill", c=4, m=100, k=keys, n=keys)
            server.stop()
            server.start()
        wait_until(lambda: scrubbed(on), "the scrub begins", 120, every=1)
        before, began = scrubbed(on), time.monotonic()
        p99: dict[Node, list[float]] = {on: [], off: []}
        for pair in range(PAIRS):
            for server, idle in ((on, off), (off, on)) if pair % 2 == 0 else ((off, on), (on, off)):
                with standing_still(*idle.of_kind("checkpointer")):
                    pause(0.3)      # this server's scrub catches up
                    p99[server].append(load(args, server, "put", c=1, m=1, k=keys, n=sized(args, PUTS))["p99_us"])
        print("p99 of serial puts in %d pairs, scrubbing at %.0f KiB/s:" % (PAIRS, (scrubbed(on) - before) / 1024 / (time.monotonic() - began)))
        for name, values in (("on", p99[on]), ("off", p99[off]), ("difference", [a - b for a, b in zip(p99[on], p99[off])])):
            print("    %-10s median %.0f us (%.0f to %.0f)" % (name, median(values), min(values), max(values)))
        yield beside("p99 of puts with scrubbing, and without, us", median(p99[on]), median(p99[off]))
