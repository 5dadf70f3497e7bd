"""One user writes as fast as he can, and lists all keys: what that costs another one, who makes one transaction at a time.

test/bench/neighbours.py
"""
from __future__ import annotations

import argparse
from collections.abc import Callable, Iterator, Sequence

from access import Found, log_in, log_in_other, start
from common import ETCD, KEYS, Writing, load, pause, sized
from table import Row, alone, beside

SECONDS = 10
EVENT = 1000                    # bytes
QUOTA = "--quota-backend-bytes=%d" % (32 << 30)
# Who is at work.  The storm comes first, because a user counts as alone only if nobody else has written for a minute.
SCENES = ("storm", "storm lists", "other", "other storm", "other storm lists")
BESIDE = (("storm", "a storm"), ("storm lists", "a storm and lists"))
# For each scene, what each of its clients has found.
Scenes = dict[str, dict[str, Found]]


def play(args: argparse.Namespace, name: str, begin: dict[str, Callable[[], Writing]], chosen: Sequence[str] = SCENES) -> Scenes:
    scenes = {}
    for scene in chosen:
        running = {who: begin[who]() for who in scene.split()}
        pause(sized(args, SECONDS))
        scenes[scene] = {who: writing.stop() for who, writing in running.items()}
        print("    %-6s %s" % (name, "   ".join("%s: %.*f /s, p99 %.1f ms" % (who, f["rate"] < 10, f["requests"] / f["seconds"], f["p99_us"] / 1e3)
                                                for who, f in scenes[scene].items())), flush=True)
    return scenes


def other_ms(found: Scenes, busy: str = "") -> float:
    """The other user's p99, while these clients of the busy one are at work."""
    return found[("other " + busy).strip()]["other"]["p99_us"] / 1e3


def rows(both: list[Scenes]) -> Iterator[Row]:
    for busy, what in BESIDE:
        yield alone("another user's p99 beside %s, ms" % what, *(other_ms(found, busy) for found in both), most=10)
        yield alone("the storm meanwhile, part of its rate without him", *(found["other " + busy]["storm"]["rate"] / found[busy]["storm"]["rate"] for found in both))


def measured(args: argparse.Namespace, name: str, chosen: Sequence[str] = SCENES) -> Scenes:
    with start(args, name, QUOTA) as server:
        greedy, modest = log_in(server), log_in_other(server)
        load(args, server, "fill", c=4, m=50, v=EVENT, t=greedy)
        return play(args, name,
                    {"storm": lambda: Writing(args, server, c=10, m=100, v=EVENT, t=greedy),
                     "lists": lambda: Writing(args, server, "list", c=10, m=1, l=KEYS, t=greedy),
                     "other": lambda: Writing(args, server, "renew", c=1, m=1, t=modest)}, chosen)


def neighbours(args: argparse.Namespace) -> Iterator[Row]:
    print("a storm of puts of 1,000 bytes, 1,000 at once; ten clients that list 10,000 such keys; another user's transactions:")
    yield from rows([measured(args, name) for name in ("rusd", ETCD)])


def published(args: argparse.Namespace) -> Iterator[Row]:
    """The shorter form for the benchmark page."""
    both = [measured(args, name, ("storm", "other storm", "other storm lists")) for name in ("rusd", ETCD)]
    yield beside("p99 next to writes, ms", *(other_ms(found, "storm") for found in both))
    yield beside("p99 next to writes and lists, ms", *(other_ms(found, "storm lists") for found in both))
    yield beside("heavy writer, alone", *(found["storm"]["storm"]["rate"] for found in both))
    yield beside("heavy writer, shared", *(found["other storm"]["storm"]["rate"] for found in both))
