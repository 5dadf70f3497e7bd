"""The revision skip, with which a restored, forced or promoted cluster begins.

test/lib/skips.py
"""
from __future__ import annotations

import re
import shutil
import signal
import time

from cluster import Cluster
from content import told
from node import Node, wait_until

EPOCH_S = 1735689600            # 2025-01-01
KEEP_REVISION = "--bump-revision=0"


def clock_revision() -> int:
    return (time.time_ns() - EPOCH_S * 10**9) // 10**4


def last_skip(node: Node) -> tuple[int, int]:
    """The revisions before and after the last skip in its server log, which must have followed the clock."""
    def logged() -> list[tuple[str, str]]:
        return re.findall(r'"from-revision": ?(\d+), ?"revision": ?(\d+)', "\n".join(node.log()))
    before, after = map(int, wait_until(logged, "the revision skips")[-1])
    assert before < after and clock_revision() - 86400 * 10**5 < after <= clock_revision(), (before, after)
    return before, after


def restore_all(ctl: str, cluster: Cluster, snapshot: str) -> None:
    """Kills all members, and starts them from the snapshot.  The cluster keeps its ID."""
    for member in cluster.members.values():
        member.stop(signal.SIGKILL)
        shutil.rmtree(member.data)
        argv = member.argv()
        told(ctl, "snapshot", "restore", snapshot, *("%s=%s" % (flag, argv[argv.index(flag) + 1]) for flag in
                                                     ("--name", "--data-dir", "--initial-cluster", "--initial-advertise-peer-urls")))
    cluster.start()
