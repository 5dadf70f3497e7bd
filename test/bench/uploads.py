"""The CPU time of a quiet cluster of three with the chart's archive settings, without an archive, and with etcd.

All run at once, and get one write per second.  The archive is a directory behind rclone's local backend.

test/bench/uploads.py
"""
from __future__ import annotations

import argparse
import contextlib
import os
import tempfile
import time
from collections.abc import Iterator

from common import pause, sized
from cluster import Cluster
from node import Client, children_of
from table import Row, alone
from three import TIMES


def family_seconds(pid: int) -> float:
    """Unlike Node.cpu(), this includes the children that the archiver has reaped."""
    try:
        with open("/proc/%d/stat" % pid) as f:
            ticks = sum(map(int, f.read().rsplit(")", 1)[1].split()[11:15]))
    except OSError:
        return 0
    return ticks / os.sysconf("SC_CLK_TCK") + sum(map(family_seconds, children_of(pid)))


def uploads(args: argparse.Namespace) -> Iterator[Row]:
    with contextlib.ExitStack() as stack:
        archive = ["--archive-remote=" + stack.enter_context(tempfile.TemporaryDirectory()), "--archive-timeout=5s", "--backup-interval=6h"]
        clusters = [stack.enter_context(Cluster(program, 3, flags=TIMES + flags))
                    for program, flags in ((args.server, archive), (args.server, []), (args.etcd, []))]
        clients = []
        for cluster in clusters:
            cluster.start()
            clients.append(stack.enter_context(contextlib.closing(Client(cluster.members[cluster.wait_leader(30)].endpoint))))

        def write(seconds: int) -> tuple[float, list[float]]:
            for _ in range(sized(args, seconds)):
                for client in clients:
                    client.put(b"key", b"value")
                pause(1)
            return time.monotonic(), [sum(family_seconds(m.pid) for m in cluster.members.values()) for cluster in clusters]

        (began, before), (ended, after) = write(30), write(300)
        archiving, plain, etcd = [(b - a) * 1000 / 3 / (ended - began) for a, b in zip(before, after)]
    yield alone("quiet member, millicores", plain, etcd)
    yield alone("the same, rusd with --archive-remote", archiving, etcd, most=17)
