"""Two tenants on three members.  One of them does what costs most, in one way after the other.  The other one puts and gets.

test/bench/tenants.py
"""
from __future__ import annotations

import argparse
import contextlib
import signal
import statistics
import threading
from collections.abc import Callable, Iterator
from typing import Any

from access import log_in, log_in_other
from cluster import Cluster
from common import KEYS, RUNS, Writing, load, pause, sized
from node import Client, Node, error_of, wait_until
from table import Row, alone
from three import TIMES
from txns import compare_all, put, transaction
from watching import Listener

SECONDS = 3
CONNECTIONS = 12                # of the hostile tenant
# Lets the hostile tenant begin.  What it returns ends him, and tells how much he has got done in a second.
Hostile = Callable[[argparse.Namespace, list[Node], str], Callable[[], float]]


def large_transaction(client: Client) -> Callable[[], Any]:
    request = transaction(client, [put(client, b"key-large-%d" % n, b"v" * 10000) for n in range(128)])
    return lambda: client.call("KV/Txn", request)


def compares(client: Client) -> Callable[[], Any]:
    request = transaction(client, [put(client, b"key-compared")], [compare_all(client)] * 20)
    return lambda: client.call("KV/Txn", request)


def sorted_list(client: Client) -> Callable[[], Any]:
    return lambda: client.range(b"key", b"kez", sort_order=2, sort_target=4, limit=10)


def logins(client: Client) -> Callable[[], Any]:
    return lambda: client.call("Auth/Authenticate", client.message("AuthenticateRequest", name="client", password="c"))


def in_threads(way: Callable[[Client], Callable[[], Any]]) -> Hostile:
    """For requests that cost the client little, compared with the server."""
    def begin(args: argparse.Namespace, members: list[Node], token: str) -> Callable[[], float]:
        over, done = threading.Event(), []

        def run(member: Node) -> None:
            with contextlib.closing(Client(member.endpoint)) as client:
                client.metadata = (("token", token),)
                act = way(client)
                while not over.is_set():
                    done.append(error_of(act) is None)

        def end() -> float:
            over.set()
            for thread in threads:
                thread.join()
            return sum(done) / sized(args, SECONDS)
        threads = [threading.Thread(target=run, args=(members[n % len(members)],)) for n in range(CONNECTIONS)]
        for thread in threads:
            thread.start()
        return end
    return begin


def watches(args: argparse.Namespace, members: list[Node], token: str) -> Callable[[], float]:
    """Each put of the other tenant is an event for all of them."""
    running = [Listener(args, member, "follow", c=CONNECTIONS // len(members), w=500, k="key", e="kez", t=token) for member in members]
    return lambda: sum(client.end(signal.SIGTERM)["rate"] for client in running)


def leases(args: argparse.Namespace, members: list[Node], token: str) -> Callable[[], float]:
    running = [Writing(args, member, "grant", c=CONNECTIONS // len(members), m=50, t=token) for member in members]
    return lambda: sum(client.stop()["rate"] for client in running)


WAYS = {"large transactions": in_threads(large_transaction), "compares of all keys": in_threads(compares), "sorted lists": in_threads(sorted_list),
        "thousands of watches": watches, "logins": in_threads(logins), "leases": leases}


def modest(args: argparse.Namespace, member: Node, token: str) -> dict[str, float]:
    """Puts and gets a second.  If one fails, so does this part."""
    running = {mode: Writing(args, member, mode, c=2, m=10, k=KEYS, t=token) for mode in ("put", "get")}
    pause(sized(args, SECONDS))
    return {mode: client.stop()["rate"] for mode, client in running.items()}


def leases_left(member: Node) -> float:
    metrics = member.metrics()
    return metrics["etcd_debugging_lease_granted_total"] - metrics["etcd_debugging_lease_revoked_total"]


def tenants(args: argparse.Namespace) -> Iterator[Row]:
    print("a tenant's 20 puts and 20 gets at once, on three members, beside a hostile tenant with %d connections:" % CONNECTIONS)
    with Cluster(args.server, 3, flags=TIMES + ["--quota-backend-bytes=%d" % (32 << 30)]) as cluster:
        cluster.start()
        leader = cluster.members[cluster.wait_leader(30)]
        load(args, leader, "fill", c=4, m=50)
        greedy, own = log_in(leader), log_in_other(leader)
        for name, way in WAYS.items():
            parts = []
            # The speed of a machine drifts, so each run is compared with a quiet one just before it.
            for _ in range(sized(args, RUNS)):
                quiet = modest(args, leader, own)
                end = way(args, list(cluster.members.values()), greedy)
                try:
                    found = modest(args, leader, own)
                finally:
                    done = end()
                print("    %-22s %6.0f of %6.0f puts/s, %6.0f of %6.0f gets/s; the hostile one: %.0f a second" % (
                    name, found["put"], quiet["put"], found["get"], quiet["get"], done), flush=True)
                parts.append(min(found[mode] / quiet[mode] for mode in quiet))
                wait_until(lambda: leases_left(leader) == 0, "the leases have ended")
            yield alone("beside a tenant's %s: part of the rate alone" % name, statistics.median(parts))
