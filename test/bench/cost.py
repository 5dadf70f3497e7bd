"""What a put costs: processor time of the whole cluster beside etcd's, and which process of rusd takes it.

Most writes of a cluster that is not busy come alone.  So one put at a time counts as much as a storm.

test/bench/cost.py
"""
from __future__ import annotations

import argparse
import collections
import contextlib
import re
from collections.abc import Iterator, Mapping

from cluster import ELECTION_MS, Cluster
from common import ETCD, RUNS, load, pause, share, sized
from node import Node
from table import Row, alone, beside
from three import TIMES

# Puts under way, how many are made in a run, and the goal for rusd's time divided by etcd's.
STEPS = ((1, 2000, 0.25), (8, 10000, None), (64, 40000, None))
IDLE = 5.0                      # seconds


def spent(members: Mapping[str, Node]) -> dict[str, float]:
    """Seconds of processor time so far: in all, and by kind of process for those that live on."""
    found: dict[str, float] = {"all": sum(node.cpu() for node in members.values())}
    for node in members.values():
        for pid, kind in node.processes().items():
            found[kind] = found.get(kind, 0.0) + ran(pid)
    return found


def ran(pid: int) -> float:
    """What the scheduler has counted, which is finer than the ticks of /proc/PID/stat."""
    try:
        with open("/proc/%d/schedstat" % pid) as f:
            return int(f.read().split()[0]) / 1e9
    except OSError:
        return 0.0


def run(args: argparse.Namespace, target: Node, members: Mapping[str, Node], streams: int, count: int) -> dict[str, float]:
    """{kind: microseconds a put}.  A backend ends with its connection, so it gets what the others do not account for."""
    before = spent(members)
    made = load(args, target, "put", c=1, m=streams, n=count)["requests"]
    after = spent(members)
    took = {kind: (seconds - before.get(kind, 0.0)) * 1e6 / made for kind, seconds in after.items() if kind != "backend"}
    took["backend"] = max(0.0, took["all"] - sum(x for kind, x in took.items() if kind != "all"))
    return took


def least(runs: list[dict[str, float]]) -> dict[str, float]:
    return min(runs, key=lambda took: took["all"])


def compare(args: argparse.Namespace, what: str, rivals: Mapping[str, tuple[Node, Mapping[str, Node]]]) -> Iterator[Row]:
    """rivals: {name: where to put, and all members}"""
    for target, _ in rivals.values():
        load(args, target, "fill", c=4, m=50)
    for streams, count, goal in STEPS:
        found: dict[str, list[dict[str, float]]] = {name: [] for name in rivals}
        for i in range(RUNS):
            for name, (target, members) in (rivals.items() if i % 2 == 0 else reversed(list(rivals.items()))):
                found[name].append(run(args, target, members, streams, sized(args, count) if streams == 1 else share(args, name, count)))
        ours, theirs = least(found["rusd"]), least(found[ETCD])
        print("%s, puts under way: %d; us of processor time a put:" % (what, streams))
        print("    rusd %.1f: %s" % (ours["all"], ", ".join("%s %.1f" % (kind, x) for kind, x in sorted(ours.items(), key=lambda pair: -pair[1])
                                                                   if kind != "all" and x >= 0.1)))
        print("    etcd %.1f" % theirs["all"])
        yield beside("%s, puts under way: %d; processor time a put, us" % (what, streams), ours["all"], theirs["all"], most=goal)


def wakes(node: Node) -> collections.Counter[str]:
    """How often the processes of each kind have fallen asleep so far."""
    found: collections.Counter[str] = collections.Counter()
    for pid, kind in node.processes().items():
        with contextlib.suppress(OSError), open("/proc/%d/status" % pid) as f:
            found[kind] += int(re.findall(r"^voluntary_ctxt_switches:\s+(\d+)", f.read(), re.M)[0])
    return found


def idle(node: Node) -> Row:
    before = wakes(node)
    pause(IDLE)
    found = {kind: count / IDLE for kind, count in (wakes(node) - before).most_common()}
    print("an idle node; wakes a second: %s" % ", ".join("%s %.1f" % pair for pair in found.items()))
    return alone("an idle node: wakes a second of the process with most, at ten heartbeats", round(max(found.values())), most=10)


def puts(args: argparse.Namespace) -> Iterator[Row]:
    flags = {"rusd": TIMES, ETCD: TIMES + ["--snapshot-count=100000000"]}
    with Node(args.server, flags["rusd"]) as ours, Node(args.etcd, flags[ETCD]) as real:
        yield idle(ours)
        yield from compare(args, "one member", {"rusd": (ours, {"one": ours}), ETCD: (real, {"one": real})})
    with Cluster(args.server, 3, flags=flags["rusd"], election_ms=ELECTION_MS) as ours, Cluster(args.etcd, 3, flags=flags[ETCD], election_ms=ELECTION_MS) as real:
        rivals = {}
        for name, cluster in (("rusd", ours), (ETCD, real)):
            cluster.start()
            rivals[name] = (cluster.members[cluster.wait_leader(30)], cluster.members)
        yield from compare(args, "three members", rivals)
