"""The cost of history: quota use.

test/bench/history.py
"""
from __future__ import annotations

import argparse
import subprocess
from collections.abc import Iterator
from contextlib import closing

from common import load_command, sized
from node import Client, Node, check
from table import Row, beside

MIB = 1 << 20
# 1,800 and 3,000 bytes are rusd's worst cases: both servers then fit as many values per page.
VALUES = (10, 100, 256, 1024, 1800, 2048, 3000, 4096)
WORKLOADS = {"ascending keys": ("fill", 0), "random keys": ("put", 10**12), "overwrites": ("put", 1000)}
PUTS = 20000                    # the quota is sized for about so many


def puts_per_mib(args: argparse.Namespace, program: str, workload: str, value: int) -> float:
    mode, keys = WORKLOADS[workload]
    size = max(sized(args, PUTS) * (value + 100), MIB)
    # etcd notices the quota only after a commit, which may come 10,000 puts later.
    attempts = size // (value + 30) + 10000
    options = {"c": 1, "m": 100, "n": attempts, "k": keys or attempts, "v": value}
    # By default rusd compacts near the quota and keeps accepting overwrites.  etcd ignores this variable.
    with Node(program, ["--log-level=error", "--quota-backend-bytes=%d" % size], {"ETCD_QUOTA_MODE": "etcd"}) as server:
        done = subprocess.run(load_command(args, server, mode, options), capture_output=True, text=True)
        check("database space exceeded" in done.stderr, "the quota was not reached: " + done.stdout + done.stderr)
        with closing(Client(server.endpoint)) as client:
            status = client.call("Maintenance/Status", client.message("StatusRequest"))
    # Puts beyond the quota do not fit it.
    return (status.header.revision - 1) * MIB / max(size, status.dbSizeInUse)


def quota(args: argparse.Namespace) -> Iterator[Row]:
    for value in VALUES[::args.divide]:
        for workload in WORKLOADS:
            found = (puts_per_mib(args, program, workload, value) for program in (args.server, args.etcd))
            yield beside("%d bytes, %s: puts per MiB of quota" % (value, workload), *found, least=1)
