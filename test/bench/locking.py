"""Lock handoffs per second with a short and a long queue, compared with etcd.

test/bench/locking.py
"""
from __future__ import annotations

import argparse
import os
import resource
import subprocess
from collections.abc import Iterator

from common import ETCD, RUNS, found_by, share
from node import Node
from table import Row, alone, beside

FEW, MANY = 10, 1000
HANDOFFS = 8000


def rate(args: argparse.Namespace, name: str, waiters: int) -> float:
    with Node(args.etcd if name == ETCD else args.server, ["--log-level=error"]) as server:
        command = [os.path.join(os.path.dirname(args.load), "handoff"), str(server.client), str(waiters), str(share(args, name, HANDOFFS))]
        done = subprocess.run(command, capture_output=True, text=True)
        return found_by("handoff", done.returncode, done.stdout, done.stderr)["rate"]


def handoffs(args: argparse.Namespace, rounds: int = RUNS) -> Iterator[Row]:
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    best = {}
    for waiters in (FEW, MANY):
        runs = [{name: rate(args, name, waiters) for name in ("rusd", ETCD)} for _ in range(rounds)]
        print("lock handoffs per second, %d waiters:" % waiters)
        for name in ("rusd", ETCD):
            best[name, waiters] = max(run[name] for run in runs)
            print("    %-12s %s" % (name, "  ".join("%7.0f" % run[name] for run in runs)))
        yield beside("lock handoffs/s, %d waiters" % waiters, best["rusd", waiters], best[ETCD, waiters], least=1)
    yield alone("time per handoff, %d waiters relative to %d" % (MANY, FEW), *(best[name, FEW] / best[name, MANY] for name in ("rusd", ETCD)), most=1.5)
