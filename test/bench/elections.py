"""How long nobody can write after the leader was killed, beside etcd; how long a new cluster takes to elect.

test/bench/elections.py
"""
from __future__ import annotations

import argparse
import os
import signal
import statistics
import threading
import time
from collections.abc import Iterator
from typing import Any

from cluster import ELECTION_MS, Cluster
from common import ETCD, sized
from node import Client, alive, children_of, wait_until
from table import Row, alone, beside

KILLS = 40
STARTS = 50
START_ELECTION_MS = 1000        # what an operator gets who sets nothing
EVERY = 0.005           # seconds between two attempts to write; what is measured cannot be finer


def first_write(clients: list[Client]) -> float:
    """The time at which a put is answered that was begun after this call, on any of the members."""
    done = threading.Event()
    found = []

    def answered(call: Any) -> None:
        if call.exception() is None and not found:
            found.append(time.monotonic())
            done.set()
    while not done.is_set():
        for client in clients:
            client.begin("KV/Put", client.message("PutRequest", key=b"after", value=b"x"), timeout=20).add_done_callback(answered)
        done.wait(EVERY)
    return found[0]


def kill_once(cluster: Cluster) -> float:
    """Seconds from the death of the leader to the first write through one of the others; the leader is there again at the end."""
    leader = cluster.members[cluster.wait_leader(30)]
    clients = [Client(m.endpoint) for m in cluster.members.values() if m is not leader]
    try:
        for client in clients:
            client.put(b"before", b"x")
        family = [leader.pid] + children_of(leader.pid)
        began = time.monotonic()
        os.kill(leader.pid, signal.SIGKILL)
        wait_until(lambda: not any(alive(p) for p in family), "all processes of the leader are gone", every=0.001)
        took = first_write(clients) - began
    finally:
        for client in clients:
            client.close()
    leader.process.wait()
    leader.start()
    cluster.all_write(b"again", 30)
    return took


def failover(args: argparse.Namespace) -> Iterator[Row]:
    gaps, kills = {}, sized(args, KILLS)
    with Cluster(args.server, 3, election_ms=ELECTION_MS) as ours, Cluster(args.etcd, 3, election_ms=ELECTION_MS) as real:
        rivals = {"rusd": ours, ETCD: real}
        for cluster in rivals.values():
            cluster.start()
            cluster.all_write(b"first", 30)
        for _ in range(kills):
            for name, cluster in rivals.items():
                gaps.setdefault(name, []).append(kill_once(cluster))
    print("three members: time without writes after the leader was killed, %d times (election timeout %d ms):" % (kills, ELECTION_MS))
    for name, g in gaps.items():
        print("    %-12s median %6.0f ms   shortest %6.0f ms   longest %6.0f ms" % (name, statistics.median(g) * 1e3, min(g) * 1e3, max(g) * 1e3))
    yield beside("time without writes after the leader was killed, ms", *(statistics.median(gaps[name]) * 1e3 for name in ("rusd", ETCD)), most=0.5)


def at_start(args: argparse.Namespace) -> Iterator[Row]:
    took = []
    for _ in range(sized(args, STARTS)):
        with Cluster(args.server, 3, flags=["--heartbeat-interval=100", "--election-timeout=%d" % START_ELECTION_MS]) as cluster:
            for m in cluster.members.values():
                m.launch()
            began = time.monotonic()
            wait_until(lambda: any(m.logged("became leader") for m in cluster.members.values()), "a leader is elected")
            took.append(time.monotonic() - began)
    print("three members: from the start of the last to a leader, %d times (election timeout %d ms):" % (len(took), START_ELECTION_MS))
    print("    median %.0f ms   shortest %.0f ms   longest %.0f ms" % (statistics.median(took) * 1e3, min(took) * 1e3, max(took) * 1e3))
    yield alone("until a new cluster has a leader, in election timeouts", statistics.median(took) * 1e3 / START_ELECTION_MS, most=1.5)
