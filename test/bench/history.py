"""The cost of history: quota use.

test/bench/history.py
"""
from __future__ import annotations

import argparse
import subprocess
from collections.abc import Iterator
from contextlib import closing

from common import KEYS, VALUE, load_command, sized
from node import Client, Node, check
from table import Row, beside

QUOTA, MIN_QUOTA = 32 << 20, 4 << 20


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
