"""Server CPU time of reads, watches and maintenance calls, at two sizes of each kind of store, and of requests with idle connections.

Each scenario fills a new server and yields its workloads, which run once, in order.  The workloads
check their responses, so both servers do the same work.

test/bench/scaling.py
"""
from __future__ import annotations

import argparse
import math
import os
import random
import resource
import statistics
import subprocess
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from itertools import islice
from typing import Any

from common import ETCD, found_by, load, load_command, pause, share, sized
from node import Client, Node, check, children_of
from table import Row, alone, beside

FACTOR = 10
VALUE = os.urandom(100)
PAGE = 500
CALLS = 500                     # repetitions of a call whose cost should not depend on the size
WATCHERS = 100
TIMEOUT = 600
ALL = (b"k/", b"k0")
SORT_BY_MOD, DESCEND = 3, 2
IDLE_CONNECTIONS, IDLE_RUNS, IDLE_KEYS = 8000, 5, 5000
# The mode of load.c, the requests in a run, and further options.
REQUESTS = {"get": ("get", 200000, {"c": 10, "m": 100}),
            "put": ("put", 80000, {"c": 10, "m": 100}),
            "update of 5 kB": ("renew", 16000, {"c": 4, "m": 32, "v": 5000})}

Workloads = Iterator[tuple[str, Callable[[], object]]]


def key(number: int, prefix: bytes = ALL[0]) -> bytes:
    """Consecutive numbers are scattered over the key space."""
    return prefix + b"%08x" % (number * 2654435761 % 2**32)


def prefix_range(prefix: bytes) -> tuple[bytes, bytes]:
    return prefix, prefix[:-1] + bytes([prefix[-1] + 1])


class Store:
    """A server with its clients.  All connections stay open, so no process exits during a workload."""

    def __init__(self, server: Node, stack: ExitStack, args: argparse.Namespace) -> None:
        self.server, self.stack, self.args = server, stack, args
        self.client = self.connect()
        self.calls = sized(args, CALLS)
        self.watchers: list[Client] = []

    def connect(self) -> Client:
        client = self.stack.enter_context(closing(Client(self.server.endpoint)))
        client.range(b"none")
        return client

    def connect_watchers(self) -> None:
        self.watchers = [self.connect() for _ in range(sized(self.args, WATCHERS))]

    def clocks(self) -> dict[int, float]:
        """Reads each process's CPU clock (clock_getcpuclockid), because /proc counts in 10 ms ticks."""
        found = {}
        for pid in [self.server.pid, *children_of(self.server.pid)]:
            with suppress(OSError):
                found[pid] = time.clock_gettime(~pid << 3 | 2)
        return found

    def cpu_ms(self, workload: Callable[[], object]) -> float:
        before = self.clocks()
        workload()
        return 1e3 * sum(now - before.get(pid, 0) for pid, now in self.clocks().items())

    def settle(self) -> None:
        """Waits for background work, such as a checkpoint or garbage collection, but at most 5 s."""
        for _ in range(100):
            if self.cpu_ms(lambda: pause(0.05, every=0.01)) < 3:
                return

    def call(self, method: str, message: str, **fields: Any) -> Any:
        return self.client.call(method, self.client.message(message, **fields), TIMEOUT)

    def pipeline(self, method: str, message: str, requests: Iterable[dict[str, Any]]) -> None:
        flying: deque[Any] = deque()
        for fields in requests:
            flying.append(self.client.begin(method, self.client.message(message, **fields), TIMEOUT))
            if len(flying) > 30:
                flying.popleft().result()
        for call in flying:
            call.result()

    def write(self, operations: Iterator[dict[str, Any]], per_revision: int = 100) -> int:
        """Returns the last revision."""
        batches = iter(lambda: list(islice(operations, per_revision)), [])
        self.pipeline("KV/Txn", "TxnRequest", ({"success": batch} for batch in batches))
        return self.revision()

    def put(self, keys: Iterable[bytes], per_revision: int = 100) -> int:
        return self.write(({"request_put": {"key": k, "value": VALUE}} for k in keys), per_revision)

    def revision(self) -> int:
        return self.client.range(b"none").header.revision

    def gets(self, keys: list[bytes], revision: int = 0) -> None:
        for name in random.Random(1).choices(keys, k=self.calls):
            check(self.client.range(name, revision=revision).count == 1, "a key is missing")

    def list_all(self, count: int, **options: Any) -> None:
        check(self.client.range(*ALL, TIMEOUT, **options).count == count, "a list has the wrong count")

    def list_pages(self, count: int, revision: int) -> None:
        first = ALL[0]
        while count > 0:
            page = self.client.range(first, ALL[1], TIMEOUT, limit=PAGE, revision=revision)
            check(page.count == count, "a page has the wrong count")
            first, count = page.kvs[-1].key + b"\0", count - len(page.kvs)

    def list_stream(self, count: int) -> None:
        parts = self.client.stream("KV/RangeStream", self.client.message("RangeRequest", key=ALL[0], range_end=ALL[1]))
        check(sum(len(part.range_response.kvs) for part in parts) == count, "a stream has the wrong count")

    def watch(self, watches: Iterable[tuple[Client, bytes, bytes]], after: int, events: int, **options: Any) -> None:
        streams = []
        for client, first, end in watches:
            send, responses = client.duplex("Watch/Watch")
            send(client.message("WatchRequest", create_request={"key": first, "range_end": end, "start_revision": after + 1, **options}))
            streams.append((send, responses))
        for send, responses in streams:
            received = 0
            while received < events:
                response = next(responses)
                check(not response.canceled, "a watch was canceled")
                received += len(response.events)
            check(received == events, "a watch has too many events")
            send(None)
            responses.cancel()

    def full_reads(self, when: str = "") -> Workloads:
        yield "HashKV" + when, lambda: self.client.hash(timeout=TIMEOUT)
        yield "snapshot" + when, lambda: deque(self.client.stream("Maintenance/Snapshot", self.client.message("SnapshotRequest")), 0)

    def compaction(self) -> Workloads:
        revision = self.put([b"last"])
        yield "compaction", lambda: self.call("KV/Compact", "CompactionRequest", revision=revision, physical=True)


def many_keys(store: Store, size: int) -> Workloads:
    keys = [key(i) for i in range(size)]
    revision = store.put(keys)
    store.put([b"later"])
    yield "%d gets" % CALLS, lambda: store.gets(keys)
    yield "count", lambda: store.list_all(size, count_only=True)
    yield "list", lambda: store.list_all(size)
    yield "list, keys only", lambda: store.list_all(size, keys_only=True)
    yield "list, filtered by revision", lambda: store.list_all(size, min_mod_revision=revision)
    yield "list, sorted by revision", lambda: store.list_all(size, sort_target=SORT_BY_MOD, sort_order=DESCEND)
    yield "paged list", lambda: store.list_pages(size, revision)
    yield "RangeStream", lambda: store.list_stream(size)
    yield "comparison of a range", lambda: check(store.call("KV/Txn", "TxnRequest", compare=[
        {"key": ALL[0], "range_end": ALL[1], "version": 1}]).succeeded, "the comparison failed")
    yield "watch of all events", lambda: store.watch([(store.client, *ALL)], 1, size)
    yield from store.compaction()
    store.put([b"later"])       # or HashKV would return the stored hash of the compaction
    yield from store.full_reads(" after compaction")
    yield "Hash", lambda: store.call("Maintenance/Hash", "HashRequest")
    yield "defragmentation", lambda: store.call("Maintenance/Defragment", "DefragmentRequest")


def overwrites(store: Store, size: int) -> Workloads:
    keys = [key(i) for i in range(max(sized(store.args, 5000), 25))]
    rounds = max(size // len(keys), 1)
    store.connect_watchers()
    quiet = [b"quiet/%d" % i for i in range(len(keys))]
    old = store.put(keys + quiet)
    store.put(keys * rounds, 25)
    store.put(quiet[:len(store.watchers)])
    yield "%d gets at the first revision" % CALLS, lambda: store.gets(keys, old)
    yield "paged list at the first revision", lambda: store.list_pages(len(keys), old)
    yield "watch of all events, with prev_kv", lambda: store.watch([(store.client, *ALL)], old, rounds * len(keys), prev_kv=True)
    resume = "%d clients resume a watch of " % WATCHERS
    yield resume + "a quiet key", lambda: store.watch(((c, k, b"") for c, k in zip(store.watchers, quiet)), old, 1)
    yield resume + "an updated key", lambda: store.watch(((c, k, b"") for c, k in zip(store.watchers, keys)), old, rounds)
    yield resume + "5,000 quiet keys", lambda: store.watch(((c, *prefix_range(b"quiet/")) for c in store.watchers), old, len(store.watchers))
    yield from store.full_reads()
    yield from store.compaction()


def churn(store: Store, size: int) -> Workloads:
    old = store.put(map(key, range(size)))
    store.put(map(key, range(size, 2 * size)))
    store.write({"request_delete_range": {"key": key(i)}} for i in range(size))
    yield "count at the old revision", lambda: store.list_all(size, count_only=True, revision=old)
    store.client = store.connect()      # a new backend has not cached that count
    yield "paged list at the old revision", lambda: store.list_pages(size, old)
    yield "list", lambda: store.list_all(size)
    yield from store.full_reads()
    yield from store.compaction()


def range_deletes(store: Store, size: int) -> Workloads:
    prefixes = [key(i) + b"/" for i in range(size)]
    keys = [key(i, prefix) for prefix in prefixes for i in range(sized(store.args, 5000))]
    old = store.put(keys)
    yield "the deletes", lambda: [store.call("KV/DeleteRange", "DeleteRangeRequest", key=k, range_end=end) for k, end in map(prefix_range, prefixes)]
    yield "%d gets at the old revision" % CALLS, lambda: store.gets(keys, old)
    yield "list at the old revision", lambda: store.list_all(len(keys), revision=old)
    yield "watch of all events", lambda: store.watch([(store.client, *ALL)], 1, 2 * len(keys))
    yield from store.full_reads()
    yield from store.compaction()


def leases(store: Store, size: int) -> Workloads:
    ids = range(1, size + 1)
    some = ids[:store.calls]
    store.pipeline("Lease/LeaseGrant", "LeaseGrantRequest", ({"ID": i, "TTL": 3600} for i in ids))
    store.write({"request_put": {"key": key(i), "value": VALUE, "lease": i}} for i in ids)
    yield "lease list", lambda: check(len(store.call("Lease/LeaseLeases", "LeaseLeasesRequest").leases) == size, "leases are missing")
    yield "%d TimeToLive calls" % CALLS, lambda: [store.call("Lease/LeaseTimeToLive", "LeaseTimeToLiveRequest", ID=i, keys=True) for i in some]
    yield "%d Status calls" % CALLS, lambda: [store.call("Maintenance/Status", "StatusRequest") for _ in some]
    yield from store.full_reads()
    yield "%d revocations" % CALLS, lambda: store.pipeline("Lease/LeaseRevoke", "LeaseRevokeRequest", ({"ID": i} for i in some))
    yield "delete of all keys", lambda: store.call("KV/DeleteRange", "DeleteRangeRequest", key=ALL[0], range_end=ALL[1])


Scenario = Callable[[Store, int], Workloads]
# With the size at 1x.
SCENARIOS: dict[str, tuple[Scenario, int]] = {
    "keys": (many_keys, 10000),
    "overwrites of 5,000 keys": (overwrites, 10000),
    "keys replaced by others": (churn, 5000),
    "range deletes of 5,000 keys": (range_deletes, 2),
    "leases with one key": (leases, 1000),
}


def run(args: argparse.Namespace, program: str, scenario: Scenario, size: int) -> dict[str, float]:
    found = {}
    with Node(program, ["--log-level=error"]) as server, ExitStack() as stack:
        store = Store(server, stack, args)
        for name, workload in scenario(store, size):
            store.settle()
            found[name] = store.cpu_ms(workload)
    return found


def scaling(args: argparse.Namespace) -> Iterator[Row]:
    """Yields three rows for each workload, named "scenario: workload: column"."""
    for unit, (scenario, size) in SCENARIOS.items():
        small, large = ([run(args, program, scenario, factor * sized(args, size)) for program in (args.server, args.etcd)] for factor in (1, FACTOR))
        for name in small[0]:
            what = "{:,} {}: {}: ".format(size, unit, name)
            yield beside(what + "1x, CPU ms", *(found[name] for found in small), most=1)
            yield beside(what + "%dx, CPU ms" % FACTOR, *(found[name] for found in large), most=1)
            yield alone(what + "growth", *(after[name] / before[name] for before, after in zip(small, large)), most=FACTOR)


@contextmanager
def held(args: argparse.Namespace, server: Node, count: int) -> Iterator[None]:
    """Opens connections that stay idle after one get."""
    with subprocess.Popen(load_command(args, server, "hold", {"c": 10, "n": count, "k": IDLE_KEYS}), stdout=subprocess.PIPE, text=True) as holder:
        try:
            found = found_by("hold", 0, holder.stdout.readline(), "")
            check(found.get("requests") == count and found["failed"] == 0, "not all idle connections were served: %s" % found)
            yield
            check(holder.poll() is None, "the idle client has exited")
        finally:
            holder.kill()


def request_costs(args: argparse.Namespace, name: str, program: str) -> dict[str, list[float]]:
    """Median CPU time per request of two equal servers, of which the second has idle connections.  Their runs alternate."""
    def cpu_us(server: Node, mode: str, count: int, options: dict[str, int]) -> float:
        return load(args, server, mode, k=IDLE_KEYS, n=share(args, name, count), **options)["cpu_us"]

    found = {}
    with Node(program, ["--log-level=error"]) as lone, Node(program, ["--log-level=error"]) as crowded:
        for server in (lone, crowded):
            load(args, server, "fill", k=IDLE_KEYS, c=4, m=50)
        with held(args, crowded, sized(args, IDLE_CONNECTIONS)):
            for what, request in REQUESTS.items():
                runs = [[cpu_us(server, *request) for server in (lone, crowded)] for _ in range(sized(args, IDLE_RUNS))]
                found[what] = [statistics.median(side) for side in zip(*runs)]
                print("    %-5s %-15s" % (name, what) + "".join("%8.1f/%.1f" % tuple(run) for run in runs), flush=True)
    return found


def idle_connections(args: argparse.Namespace) -> Iterator[Row]:
    """Yields three rows for each request, named as those of scaling()."""
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    print("CPU time per request in us, alone/with idle connections:")
    costs = [request_costs(args, name, program) for name, program in (("rusd", args.server), (ETCD, args.etcd))]
    for name in REQUESTS:
        what = "{:,} idle connections: {}: ".format(IDLE_CONNECTIONS, name)
        without, among = zip(*(found[name] for found in costs))
        yield beside(what + "without, CPU us", *without, most=1)
        yield beside(what + "with, CPU us", *among, most=1)
        yield alone(what + "growth", *(after / before if before else math.nan for before, after in zip(without, among)), most=1.3)
