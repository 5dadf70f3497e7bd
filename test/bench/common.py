"""What the parts of the benchmark share: runs of the client, how figures are printed.

test/bench/common.py
"""
from __future__ import annotations

import argparse
import os
import signal
import subprocess
import sys
import time
from collections.abc import Collection, Iterable

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from node import Failure, Node, wait_until          # noqa: E402

KEYS = 10000
VALUE = 256
RUNS = 3
ETCD = "etcd"


def load_command(args: argparse.Namespace, server: Node, mode: str, options: dict[str, int | str]) -> list[str]:
    flags = [x for k, v in {"k": KEYS, "v": VALUE, **options}.items() for x in ("-" + k, str(v))]
    if server.tls:
        flags += ["-T", server.tls.authority, "-C", server.tls.cert, "-K", server.tls.key]
    return [args.load, str(server.client), mode] + flags


def found_by(mode: str, status: int, out: str, errors: str) -> dict[str, float]:
    """{name: number} of what load has printed."""
    if status != 0:
        raise Failure("load %s: %s%s" % (mode, out, errors))
    return {k: float(v) for k, v in (x.split("=") for x in out.split()) if k != "crc"}


def load(args: argparse.Namespace, server: Node, mode: str, family: Collection[Node] | None = None, **options: int | str) -> dict[str, float]:
    """{name: number} of one run, and cpu_us, the processor time per request of the server, or of all members of its cluster."""
    family = family or [server]
    before = sum(s.cpu() for s in family)
    done = subprocess.run(load_command(args, server, mode, options), capture_output=True, text=True)
    found = found_by(mode, done.returncode, done.stdout, done.stderr)
    found["cpu_us"] = (sum(s.cpu() for s in family) - before) * 1e6 / found["requests"]
    return found


def pause(seconds: float, every: float = 0.2) -> None:
    """Lets the servers go on by themselves."""
    end = time.monotonic() + seconds
    wait_until(lambda: time.monotonic() > end, "the time is over", seconds + 30, every=every)


TIMED_OUT = "etcdserver: request timed out"


class Writing:
    """A client that puts, ten at a time if nothing else is said, until it is told to stop.  mode: "put", "renew", "churn", or "list" for one that reads."""

    def __init__(self, args: argparse.Namespace, server: Node, mode: str = "put", **options: int | str) -> None:
        self.process = subprocess.Popen(load_command(args, server, mode, {"c": 1, "m": 10, "n": 100000000, **options}), stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)

    def so_far(self) -> dict[str, float]:
        """What it has measured since the last call of this function; it goes on."""
        self.process.send_signal(signal.SIGUSR1)
        line = self.process.stdout.readline()
        return found_by("put", 0, line, "") if line else self.stop()

    def during(self, seconds: float) -> dict[str, float]:
        pause(seconds)
        return self.so_far()

    def stop(self, may_time_out: bool = False) -> dict[str, float]:
        """What it has measured since then."""
        self.process.terminate()
        out, errors = self.process.communicate()
        return found_by("put", 0 if may_time_out and TIMED_OUT in errors else self.process.returncode, out, errors)


def sized(args: argparse.Namespace, count: int) -> int:
    """How much a part does of what takes so long: with --divide, only enough to see that it works."""
    return max(1, count // args.divide)


def share(args: argparse.Namespace, name: str, count: int) -> int:
    """How many requests a server gets.  etcd gets a part of them, because it takes longer; two versions of rusd get the same number."""
    return sized(args, count // args.rival_part if name == ETCD else count)


def fastest(runs: Iterable[dict[str, float]]) -> dict[str, float]:
    return max(runs, key=lambda r: r["rate"])


def quickest(runs: Iterable[dict[str, float]]) -> dict[str, float]:
    return min(runs, key=lambda r: r["mean_us"])


def show(name: str, found: dict[str, float]) -> None:
    print("    %-12s %9.0f /s   mean %8.1f us   p50 %7.0f us   p99 %7.0f us   server cpu %6.2f us" % (
        name, found["rate"], found["mean_us"], found["p50_us"], found["p99_us"], found["cpu_us"]))
