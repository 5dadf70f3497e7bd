"""Two tenants on three members.  One of them does what costs most, in one way after the other.  The other one puts and gets.

test/bench/tenants.py
"""
from __future__ import annotations

import argparse
import contextlib
import threading
from collections.abc import Callable, Iterator
from typing import Any

from access import log_in, log_in_other
from cluster import Cluster
from common import KEYS, Writing, load, pause, sized
from node import Client, Node, error_of
from table import Row, alone
from three import TIMES
from txns import put, transaction

SECONDS = 4
CONNECTIONS = 12                # of the hostile tenant
KEPT = 0.8 / 2                  # of the rate alone: four fifths of what half the machine gives


def large_transaction(client: Client) -> Callable[[], Any]:
    request = transaction(client, [put(client, b"key-large-%d" % n, b"v" * 10000) for n in range(128)])
    return lambda: client.call("KV/Txn", request)


def sorted_list(client: Client) -> Callable[[], Any]:
    return lambda: client.range(b"key", b"kez", sort_order=2, sort_target=4, limit=10)


def watches(client: Client) -> Callable[[], Any]:
    """Nobody reads their events."""
    def watch() -> None:
        say, answers = client.duplex("Watch/Watch", client.metadata)
        for _ in range(500):
            say(client.message("WatchRequest", create_request=client.message("WatchCreateRequest", key=b"key", range_end=b"kez")))
        pause(1)
        answers.cancel()
    return watch


def leases(client: Client) -> Callable[[], Any]:
    request = client.message("LeaseGrantRequest", TTL=2)
    return lambda: [call.exception() for call in [client.begin("Lease/LeaseGrant", request) for _ in range(50)]]


def logins(client: Client) -> Callable[[], Any]:
    return lambda: client.call("Auth/Authenticate", client.message("AuthenticateRequest", name="client", password="c"))


WAYS = {"large transactions": large_transaction, "sorted lists": sorted_list, "thousands of watches": watches, "leases": leases, "logins": logins}


@contextlib.contextmanager
def hostile(members: list[Node], token: str, way: Callable[[Client], Callable[[], Any]]) -> Iterator[list[bool]]:
    """Yields a list that grows with each thing that he has done, and tells whether it has succeeded."""
    over, done = threading.Event(), []

    def run(member: Node) -> None:
        with contextlib.closing(Client(member.endpoint)) as client:
            client.metadata = (("token", token),)
            act = way(client)
            while not over.is_set():
                done.append(error_of(act) is None)
    threads = [threading.Thread(target=run, args=(members[n % len(members)],)) for n in range(CONNECTIONS)]
    for thread in threads:
        thread.start()
    try:
        yield done
    finally:
        over.set()
        for thread in threads:
            thread.join()


def modest(args: argparse.Namespace, member: Node, token: str) -> dict[str, float]:
    """Puts and gets a second.  If one fails, so does this part."""
    running = {mode: Writing(args, member, mode, c=2, m=10, k=KEYS, t=token) for mode in ("put", "get")}
    pause(sized(args, SECONDS))
    return {mode: client.stop()["rate"] for mode, client in running.items()}


def tenants(args: argparse.Namespace) -> Iterator[Row]:
    print("a tenant's 20 puts and 20 gets at once, on three members, beside a hostile tenant with %d connections:" % CONNECTIONS)
    with Cluster(args.server, 3, flags=TIMES + ["--quota-backend-bytes=%d" % (32 << 30)]) as cluster:
        cluster.start()
        leader = cluster.members[cluster.wait_leader(30)]
        load(args, leader, "fill", c=4, m=50)
        greedy, own = log_in(leader), log_in_other(leader)
        quiet = modest(args, leader, own)
        print("    %-22s %7.0f puts/s %7.0f gets/s" % ("alone", quiet["put"], quiet["get"]), flush=True)
        for name, way in WAYS.items():
            with hostile(list(cluster.members.values()), greedy, way) as done:
                found = modest(args, leader, own)
            print("    %-22s %7.0f puts/s %7.0f gets/s; the hostile one: %.0f a second" % (name, found["put"], found["get"], sum(done) / sized(args, SECONDS)), flush=True)
            yield alone("beside a tenant's %s: part of the rate alone" % name, min(found[mode] / quiet[mode] for mode in quiet), least=KEPT)
