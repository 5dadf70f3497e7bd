"""Time and peak resident memory of rusdctl recover for a million keys, on one member.

test/bench/recovering.py
"""
from __future__ import annotations

import argparse
import os
import subprocess
import time
from collections.abc import Iterator

from common import load, sized
from node import Client, Node, check
from table import Row, alone

KEYS = 1000000
GOAL_SECONDS, GOAL_MIB = 120, 256


def recovering(args: argparse.Namespace) -> Iterator[Row]:
    keys = sized(args, KEYS)
    with Node(args.server, ["--log-level=error", "--quota-backend-bytes=8GiB"]) as server:
        client = Client(server.endpoint)
        ctl = [os.path.join(os.path.dirname(server.program), "rusdctl"), "--endpoints=" + server.endpoint, "--command-timeout=60s"]
        snapshot, undo = (os.path.join(server.directory, name) for name in ("saved.db", "undo"))

        def run(*words: str) -> None:
            subprocess.run([*ctl, *words], check=True, capture_output=True)

        def measure(what: str, *words: str) -> Iterator[Row]:
            revision, began = client.range(b"x").header.revision, time.monotonic()
            process = subprocess.Popen([*ctl, "recover", "--all", "--apply", *words], stdout=subprocess.DEVNULL)
            _, status, usage = os.wait4(process.pid, 0)
            seconds = time.monotonic() - began
            process.returncode = os.waitstatus_to_exitcode(status)
            stale = client.range(b"\0", b"\0", max_mod_revision=revision, limit=1)
            check(status == 0 and stale.count == keys and not stale.kvs, "not all keys were recovered")
            yield alone("recover %d %s, s" % (keys, what), seconds, most=GOAL_SECONDS)
            # An upper bound, because the kernel includes this process's memory at the fork.
            yield alone("  peak memory of rusdctl, MiB", usage.ru_maxrss / 1024, most=GOAL_MIB)

        load(args, server, "fill", c=4, m=100, k=keys, n=keys)
        history = "--to-revision=%d" % client.range(b"x").header.revision
        run("snapshot", "save", snapshot)
        run("del", "", "--prefix")
        yield from measure("deleted keys from the history", history)
        run("del", "", "--prefix")
        yield from measure("deleted keys from a snapshot", "--snapshot", snapshot)
        load(args, server, "fill", c=4, m=100, k=keys, n=keys, v=200)
        yield from measure("overwritten keys from the history", history, "--overwrite", "--undo-file", undo)
