"""The revision skip, with which a restored, forced or promoted cluster begins.

test/lib/skips.py
"""
from __future__ import annotations

import re
import time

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
