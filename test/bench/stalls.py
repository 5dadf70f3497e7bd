"""How long one client's puts wait while another user asks for much work with few bytes.

test/bench/stalls.py
"""
from __future__ import annotations

import argparse
import contextlib
import functools
import random
import signal
import threading
from collections.abc import Callable, Iterator
from typing import Any

from common import ETCD, TIMED_OUT, Writing, load, pause, sized
from node import Client, Failure, Node
from table import Row, beside
from txns import compare_all, keeping, put, transaction
from watching import Listener

SECONDS = 6
TTL = 10                        # seconds
NO_PUTS = 0                     # a filter of watches
Act = Callable[[], Any]


def compares(args: argparse.Namespace, server: Node, client: Client, _: contextlib.ExitStack) -> Act:
    load(args, server, "fill", c=4, m=50, k=sized(args, 300000))
    request = transaction(client, [put(client, b"k")], [compare_all(client)])
    return lambda: client.call("KV/Txn", request)


def kept_values(args: argparse.Namespace, server: Node, client: Client, _: contextlib.ExitStack) -> Act:
    keys = [b"large%d" % n for n in range(10)]
    for key in keys:
        client.put(key, b"v" * 1000000)
    request = transaction(client, [keeping(client, key) for key in keys])
    return lambda: client.call("KV/Txn", request)


def overlapping_watches(args: argparse.Namespace, server: Node, client: Client, later: contextlib.ExitStack) -> Act:
    for number in range(10):
        watcher = later.enter_context(contextlib.closing(Client(server.endpoint)))
        say, answers = watcher.duplex("Watch/Watch")
        later.callback(answers.cancel)
        for n in range(sized(args, 1000)):
            create = client.message("WatchCreateRequest", key=b"p/a%d/%d" % (n, number), range_end=b"p/z", filters=[NO_PUTS])
            say(client.message("WatchRequest", create_request=create))
            next(answers)
    request = transaction(client, [put(client, b"p/m%d" % n) for n in range(128)])
    return lambda: client.call("KV/Txn", request)


def leases_that_end(args: argparse.Namespace, server: Node, client: Client, _: contextlib.ExitStack) -> Act:
    """They are renewed together when they have their keys, so they end together while the puts are measured."""
    leases = [client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", TTL=TTL)).ID for _ in range(sized(args, 200))]
    say, answers = client.duplex("Lease/LeaseKeepAlive")
    for part in range(7):
        calls = [client.begin("KV/Txn", transaction(client, [put(client, b"w/%d/%d/%d" % (part, n, lease), lease=lease) for n in range(128)])) for lease in leases]
        for lease, call in zip(leases, calls):
            call.result()
            say(client.message("LeaseKeepAliveRequest", ID=lease))
            next(answers)
    answers.cancel()
    pause(sized(args, TTL - 2))
    return lambda: pause(0.2)


def many_leases(args: argparse.Namespace, server: Node, client: Client, _: contextlib.ExitStack) -> Act:
    Listener(args, server, "keep", c=1, m=400, l=sized(args, 1000000), n=1).end(signal.SIGTERM)
    return lambda: (client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", TTL=100)), pause(0.2))


def many_keys(args: argparse.Namespace, server: Node, client: Client, _: contextlib.ExitStack, leased: bool = False) -> Act:
    """If they have leases, they are like the events of Kubernetes: each thousand of them share one, wherever they lie."""
    for _thousand in range(sized(args, 1000)):
        lease = client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", TTL=3600)).ID if leased else 0
        keys = [b"/registry/events/team-%d/pod.%016x" % (number % 100, number) for number in (random.getrandbits(63) for _key in range(1000))]
        for call in [client.begin("KV/Txn", transaction(client, [put(client, key, b"v" * 256, lease) for key in keys[n::8]])) for n in range(8)]:
            call.result()
    request = client.message("DeleteRangeRequest", key=b"/registry/events/", range_end=b"/registry/events0")
    return lambda: (pause(0.5), client.call("KV/DeleteRange", request))


WAYS = {"compares of 300,000 keys": compares, "puts that keep 10 MB": kept_values, "puts under 10,000 overlapping watches": overlapping_watches,
        "200 leases of 896 keys that end": leases_that_end, "a million leases": many_leases, "a million keys that are deleted": many_keys,
        "the same with 1,000 leases": functools.partial(many_keys, leased=True)}


def beside_it(args: argparse.Namespace, program: str, way: Callable[..., Act]) -> dict[str, float]:
    """What a client with another address measures, who makes one put at a time.  etcd may stand still until requests time out."""
    with Node(program, ["--log-level=error", "--quota-backend-bytes=%d" % (8 << 30)]) as server, contextlib.ExitStack() as later:
        act = way(args, server, later.enter_context(contextlib.closing(Client(server.endpoint))), later)
        over, failures = threading.Event(), []

        def repeat() -> None:
            try:
                while not over.is_set():
                    act()
            except Exception as error:
                failures.append(error)
        other, thread = Writing(args, server, c=1, m=1, k=1000, a=2), threading.Thread(target=repeat)
        thread.start()
        pause(sized(args, SECONDS))
        over.set()
        found = other.stop(may_time_out=program != args.server)
        thread.join()
        if failures and (program == args.server or TIMED_OUT not in str(failures[0])):
            raise Failure("the busy user: %s" % failures[0])
        return found


def stalls(args: argparse.Namespace) -> Iterator[Row]:
    print("one put at a time, beside another user's:")
    for name, way in WAYS.items():
        ours, theirs = beside_it(args, args.server, way), beside_it(args, args.etcd, way)
        for who, found in (("rusd", ours), (ETCD, theirs)):
            print("    %-40s %-6s %6.0f /s, longest %7.1f ms" % (name, who, found["rate"], found["max_us"] / 1000), flush=True)
        yield beside("beside %s: puts a second" % name, ours["rate"], theirs["rate"])
        yield beside("beside %s: longest wait, ms" % name, ours["max_us"] / 1000, theirs["max_us"] / 1000)
