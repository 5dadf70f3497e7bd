"""Kills a random process of a node, by a signal or at an injection point.

test/lib/kills.py
"""
from __future__ import annotations

import os
import random
import re
import signal
import subprocess

from node import TOP, Failure, Node, alive, children_of, wait_until

ESSENTIAL = ["raft", "walwriter", "applier", "pager", "checkpointer"]


def injection_points() -> list[str]:
    """Names of all points in the source that a node without other members passes."""
    text = subprocess.run(["grep", "-rhoE", r'INJECT(_ERROR)?\("[a-z0-9-]+"', os.path.join(TOP, "src", "backend")], capture_output=True, text=True).stdout
    return sorted(set(re.findall(r'"(?!peer-)([a-z0-9-]+)"', text)))


def essentials(server: Node) -> set[int]:
    return {pid for pid, kind in server.processes().items() if kind in ESSENTIAL}


def victims(server: Node, kind: str) -> tuple[list[int], set[int]] | None:
    """Returns the processes of that kind and the essential ones, both from one look: a point that was reached late may make the node recover.
    None if an essential one is not there yet, and the node runs."""
    there = server.processes()
    pids = [pid for pid, k in there.items() if k == kind or (k, kind) == ("pooled", "backend")]
    return (pids, {pid for pid, k in there.items() if k in ESSENTIAL}) if pids or kind not in ESSENTIAL or server.process.poll() is not None else None


def kill_something(server: Node, chooser: random.Random, points: list[str], rusd: bool, only: str | None = None) -> str:
    """Returns what was done, in words."""
    what = chooser.choice(["postmaster", "all"] + (["essential"] * 4 + ["backend"] if rusd else []) + (["point"] * 4 if points else []))
    if only is not None:
        what = "essential" if only in ESSENTIAL else only
    if what == "point":
        point = chooser.choice(points)
        line = "%s=kill:%d" % (point, chooser.choice([0, 0, 1, 5, 20, 100]))
        before, ours = set(server.processes()), essentials(server)
        server.inject(line)
        try:
            wait_until(lambda: not before <= set(server.processes()) or server.process.poll() is not None, "the point is reached", 1.5)
            server.inject("")
            if not ours <= essentials(server):
                wait_until(lambda: not any(alive(p) for p in ours), "the other processes are stopped")
            return "point " + line
        except Failure:
            server.inject("")           # nobody came by: kill something by hand
            what = "essential"
    if what == "essential" or what == "backend":
        kind = only if only in ESSENTIAL else chooser.choice(ESSENTIAL) if what == "essential" else "backend"
        pids, ours = wait_until(lambda: victims(server, kind), "there is a process to kill")
        if pids:
            try:
                os.kill(chooser.choice(pids), signal.SIGKILL)
            except ProcessLookupError:
                pass
        if kind != "backend":           # until then the old ones may still answer
            wait_until(lambda: not any(alive(p) for p in ours), "the other processes are stopped")
        return kind
    family = children_of(server.pid)
    for pid in ([server.pid] if what == "postmaster" else chooser.sample(family + [server.pid], len(family) + 1)):
        try:
            os.kill(pid, signal.SIGKILL)
        except ProcessLookupError:
            pass
    server.process.wait()
    wait_until(lambda: not any(alive(p) for p in family), "no process outlives the postmaster")
    return what
