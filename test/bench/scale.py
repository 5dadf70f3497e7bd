"""One member at two store sizes: throughput, footprint, write amplification and restart time.

test/bench/scale.py
"""
from __future__ import annotations

import argparse
import os
import random
import time
from collections.abc import Iterator
from statistics import median

from common import RUNS, VALUE, Writing, load, pause, sized
from compaction import on_disk
from memory import memories
from node import Failure, Node, kill_together
from past import restart
from sustained import KEY, QUOTA, compact, written_to
from table import Row, beside

SMALL, LARGE = 100000, 1000000
RUN_SECONDS = 1
SUSTAINED_SECONDS = 30
FLAGS = ["--log-level=error", QUOTA]


def rates(args: argparse.Namespace, servers: list[Node], mode: str, **options: int) -> list[float]:
    """Median requests per second of each server, over interleaved runs of equal duration."""
    def run(server: Node) -> float:
        client = Writing(args, server, mode, **options)
        pause(RUN_SECONDS)
        found = client.stop()
        return found["requests"] / found["seconds"]
    rounds = [[run(server) for server in servers] for _ in range(sized(args, RUNS))]
    return [median(runs) for runs in zip(*rounds)]


def device_bytes(server: Node) -> int:
    os.sync()
    written = written_to(server.data)
    if written is None:
        raise Failure("cannot count disk writes: set TMPDIR to a directory on a single block device")
    return written


def write_until_crash(args: argparse.Namespace, server: Node, keys: int) -> dict[str, float]:
    """Measures one compaction cycle after a warm-up of the same length, so each server also removes its history.

    Leaves the server stopped.  No other may run, because the device counts the writes of the whole machine.
    """
    client = Writing(args, server, c=10, m=100, k=keys)
    pause(sized(args, SUSTAINED_SECONDS))
    written, cpu = device_bytes(server), server.cpu()
    client.so_far()
    compact(server)
    found = client.during(sized(args, SUSTAINED_SECONDS))
    cpu = server.cpu() - cpu
    kill_together([server], random.Random(0))
    client.process.communicate()
    if found["failed"]:
        raise Failure("%d puts failed" % found["failed"])
    written = device_bytes(server) - written
    began = time.monotonic()
    server.start()
    recovery = time.monotonic() - began
    server.stop()
    return {"sustained puts per second": found["rate"],
            "sustained put, p99, ms": found["p99_us"] / 1e3,
            "sustained put, CPU time, us": cpu * 1e6 / found["requests"],
            "bytes written per byte put": written / found["requests"] / (KEY + VALUE),
            "start after SIGKILL, s": recovery}


def resident_mb(server: Node) -> float:
    return sum(m["Pss_Anon"] + m["Pss_Shmem"] for m in memories(server).values()) / 1e6


def at_size(args: argparse.Namespace, size: int) -> Iterator[Row]:
    keys = sized(args, size)
    concurrent = {"c": 10, "m": 100, "k": keys}
    with Node(args.server, FLAGS) as ours, Node(args.etcd, FLAGS) as other:
        servers, footprints = [ours, other], []
        for server in servers:
            load(args, server, "fill", **concurrent)
            footprints.append((resident_mb(server), on_disk(server), restart(server)))
        for what, values in zip(("memory, MB", "data directory, MB", "clean restart, s"), zip(*footprints)):
            yield beside(what, *values)
        yield beside("keys listed per second", *(keys * rate for rate in rates(args, servers, "stream", c=1, m=1, k=keys)))
        yield beside("gets per second", *rates(args, servers, "get", **concurrent))
        yield beside("puts per second", *rates(args, servers, "put", **concurrent))
        if size == LARGE:
            ours.stop()                 # etcd goes first, because it is slow to restart
            etcd = write_until_crash(args, other, keys)
            ours.start()
            rusd = write_until_crash(args, ours, keys)
            for what in rusd:
                yield beside(what, rusd[what], etcd[what])


def small(args: argparse.Namespace) -> Iterator[Row]:
    return at_size(args, SMALL)


def large(args: argparse.Namespace) -> Iterator[Row]:
    return at_size(args, LARGE)
