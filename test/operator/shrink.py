"""Shrinks a failing plan by delta debugging.

test/operator/shrink.py
"""
from __future__ import annotations

import time
from collections.abc import Callable, Iterator

from plan import Plan


def smaller(plan: Plan, size: int, at: int) -> Iterator[tuple[int, Plan]]:
    """The plans without `size` steps, from the position `at` backwards."""
    for end in range(min(at, len(plan.steps)), 0, -size):
        begin = max(end - size, 0)
        yield begin, Plan(plan.setup, plan.steps[:begin] + plan.steps[end:])


def shrink(plan: Plan, first_failing: Callable[[list[Plan]], int | None], width: int, seconds: float) -> Plan:
    """first_failing runs up to `width` plans at once, and returns the index of one that fails in the same way."""
    deadline = time.monotonic() + seconds
    size = max(len(plan.steps) // 2, 1)
    while size and time.monotonic() < deadline:
        at = len(plan.steps)
        while at and time.monotonic() < deadline:
            candidates = list(smaller(plan, size, at))[:width]
            found = first_failing([candidate for _, candidate in candidates])
            at, plan = (candidates[-1][0], plan) if found is None else candidates[found]
        size //= 2
    for option in plan.setup.keys() - {"members", "state"}:
        candidate = Plan({k: v for k, v in plan.setup.items() if k != option}, plan.steps)
        if time.monotonic() < deadline and first_failing([candidate]) is not None:
            plan = candidate
    return plan
