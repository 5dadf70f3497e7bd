"""Space and CPU time with the objects of a real Kubernetes cluster, on which the dictionary was not trained (test/kubernetes/corpus/README).

test/bench/corpus.py
"""
from __future__ import annotations

import argparse
import collections
import contextlib
import itertools
import random
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any

from common import sized
from kubeobjects import Stored, read
from node import Client, Node, check, error_of
from table import Row, beside

MIB = 1 << 20
QUOTAS = (16, 160)              # MiB
COUNTS = (10000, 100000)        # objects in a data file
BATCH = 50                      # puts per transaction while loading
OBJECTS = 4000                  # that are updated, listed and watched
IN_FLIGHT = 32                  # updates
PAGE = 500
LISTS = 20
WATCHES = 6
ALL = {"key": b"/registry/", "range_end": b"/registry0"}


class Store:
    """A server that is loaded with copies of the objects.  Each copy has new names, and a lease for its events."""

    def __init__(self, server: Node, client: Client, objects: Sequence[Stored]) -> None:
        self.server, self.client = server, client
        # Shuffled, so that part of a copy has the composition of the whole.
        self.objects = random.Random(1).sample(objects, len(objects))
        self.written: list[tuple[dict[str, Any], int]] = []         # each put, and the mod_revision of its key
        self.loaded = 0                                             # revision after the last load

    def call(self, method: str, **fields: Any) -> Any:
        return self.client.call(method, self.client.message(method.partition("/")[2] + "Request", **fields))

    def puts(self) -> Iterator[dict[str, Any]]:
        for copy in itertools.count():
            lease = self.call("Lease/LeaseGrant", TTL=3660).ID
            tag = b"/%04x-" % (copy * 40503 % 65536)                # scattered, and distinct because the factor is odd
            for key, value, is_leased in self.objects:
                yield {"key": tag.join(key.rsplit(b"/", 1)), "value": value, "lease": lease if is_leased else 0}

    def load(self, count: int) -> None:
        puts = itertools.islice(self.puts(), count)
        while batch := list(itertools.islice(puts, BATCH)):
            self.loaded = self.call("KV/Txn", success=[{"request_put": put} for put in batch]).header.revision
            self.written += [(put, self.loaded) for put in batch]

    def update(self) -> int:
        """Updates each object once, with the API server's transaction."""
        pending: collections.deque[Any] = collections.deque()
        for put, revision in self.written:
            compare = {"key": put["key"], "target": 2, "mod_revision": revision}
            request = self.client.message("TxnRequest", compare=[compare], success=[{"request_put": put}], failure=[{"request_range": {"key": put["key"]}}])
            pending.append(self.client.begin("KV/Txn", request))
            if len(pending) == IN_FLIGHT:
                check(pending.popleft().result().succeeded, "an update has a conflict")
        check(all(call.result().succeeded for call in pending), "an update has a conflict")
        return len(self.written)

    def list_pages(self) -> int:
        page = self.call("KV/Range", **ALL, limit=PAGE)
        revision, count = page.header.revision, len(page.kvs)
        while page.more:
            page = self.call("KV/Range", **{**ALL, "key": page.kvs[-1].key + b"\0"}, limit=PAGE, revision=revision)
            count += len(page.kvs)
        check(count == len(self.written), "a list has %d of %d objects" % (count, len(self.written)))
        return count

    def catch_up(self, prev_kv: bool) -> int:
        """Receives the events of update()."""
        send, responses = self.client.duplex("Watch/Watch")
        send(self.client.message("WatchRequest", create_request={**ALL, "start_revision": self.loaded + 1, "prev_kv": prev_kv}))
        count = 0
        while count < len(self.written):
            response = next(responses)
            check(not response.canceled, "the watch is canceled: " + response.cancel_reason)
            count += len(response.events)
        send(None)
        responses.cancel()
        return count

    def cpu_per_object(self, work: Callable[[], int], times: int = 1) -> float:
        before = self.server.cpu()
        count = sum(work() for _ in range(times))
        return (self.server.cpu() - before) * 1e6 / count


@contextlib.contextmanager
def started(program: str, objects: Sequence[Stored], *flags: str) -> Iterator[Store]:
    with Node(program, ["--log-level=error", *flags]) as server, contextlib.closing(Client(server.endpoint)) as client:
        yield Store(server, client, objects)


def objects_in_quota(program: str, objects: Sequence[Stored], size: int) -> float:
    with started(program, objects, "--quota-backend-bytes=%d" % size) as store:
        error = error_of(store.load, size // 50)
        check(error and "database space exceeded" in error[1], "the quota was not reached: %s" % (error,))
        # etcd notices the quota only after a commit, which Hash forces.  Objects beyond the quota do not fit it.
        store.call("Maintenance/Hash")
        return len(store.written) * size / max(size, store.call("Maintenance/Status").dbSizeInUse)


def data_file_mb(program: str, objects: Sequence[Stored], count: int) -> float:
    """Allocated blocks after a clean stop, because etcd's file has a sparse end."""
    with started(program, objects) as store:
        store.load(count)
        store.client.close()
        store.server.stop()
        member = Path(store.server.stored)
        file, = *member.glob("data.*"), *member.glob("snap/db")
        return file.stat().st_blocks * 512 / 1e6


def quota(args: argparse.Namespace) -> Iterator[Row]:
    objects, programs = read("held-out"), (args.server, args.etcd)
    for size in QUOTAS:
        found = (objects_in_quota(program, objects, max(sized(args, size * MIB), MIB)) for program in programs)
        yield beside(f"{size} MiB quota: objects", *found, least=2.5)
    for count in COUNTS:
        yield beside(f"{count:,} objects: data file, MB", *(data_file_mb(program, objects, sized(args, count)) for program in programs), most=0.4)


def costs(args: argparse.Namespace, program: str, objects: Sequence[Stored]) -> dict[str, float]:
    with started(program, objects) as store:
        store.load(sized(args, OBJECTS))
        # The API server always asks for prev_kv.
        return {"update transactions": store.cpu_per_object(store.update),
                f"lists in pages of {PAGE}": store.cpu_per_object(store.list_pages, LISTS),
                "watch that catches up": store.cpu_per_object(lambda: store.catch_up(True), WATCHES),
                "watch that catches up without prev_kv": store.cpu_per_object(lambda: store.catch_up(False), WATCHES)}


def cpu(args: argparse.Namespace) -> Iterator[Row]:
    everything = read("held-out")
    for name, objects in (("all objects", everything), ("pods", [one for one in everything if one.resource == "pods"])):
        ours, theirs = (costs(args, program, objects) for program in (args.server, args.etcd))
        for work in ours:
            yield beside(f"{name}, {work}: CPU time per object, us", ours[work], theirs[work], most=1)
