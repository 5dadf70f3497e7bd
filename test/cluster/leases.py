"""Lease torture: thousands of leases with keys, half of them kept alive, while three members are killed, and paused for longer than the shortest
lease.

What has to hold, whatever happens to the members:

    early       a key lives until the time of its lease has passed since the last keepalive that was answered with a time was sent
    together    all keys of a lease go in one revision
    late        BOUND after the last fault no key is there whose lease ran out

test/cluster/leases.py
"""
from __future__ import annotations

import collections
import os
import random
import threading
import time
from typing import Any, Dict, List, Optional, Tuple, Type

import pytest

from cluster import ELECTION_MS, Cluster
from faults import Fault, Isolate, KillAll, KillNode, MoveLeader, Plan, Scene, StopNode, lengths
from node import Client, check, error_of, wait_until
from rusdfaults import PROCESSES, KillKind, StopRaft

pytestmark = [pytest.mark.inject, pytest.mark.busy]

LEASES = {"slow": 2000, "long": 10000}
KEEPERS = 6                     # streams of keepalives
TTLS = [2, 10, 10, 15]          # seconds
LASTS = (1.0, 4.0)              # seconds of a fault: longer than the shortest lease at times
BOUND = 45.0                    # the longest lease, an election, the time for 1,000 leases a second to run out, and twice that for a busy machine


class Lease:
    __slots__ = ("id", "ttl", "until", "due", "safe_until", "keys", "gone", "gone_at", "is_over")

    def __init__(self, id: int, ttl: int, until: float, granted: float) -> None:
        self.id, self.ttl, self.until = id, ttl, until      # when the client stops to keep it alive
        self.due = granted + ttl / 4                        # when the next keepalive is due
        self.safe_until = granted + ttl                     # the server has promised its keys until this time
        self.keys = 0
        self.gone: Dict[int, int] = {}                      # revisions in which its keys were deleted, and how many keys each has deleted
        self.gone_at = float("inf")                         # when that was told first
        self.is_over = False                                # the server has said that the lease has run out


def key_of(lease: int, number: int) -> bytes:
    return b"l/%d/%d" % (lease, number)


def is_lost(error: Optional[Tuple[str, str]]) -> bool:
    """Whether nobody knows if a change has happened.  That is right if the leader changes, or nobody leads, which a slow machine is enough for."""
    check(error is None or "timed out" in error[1] or error[1] == "context deadline exceeded", "a change fails: %s" % (error,))
    return error is not None


class Run:
    def __init__(self, cluster: Cluster, args: Plan, kinds: List[Type[Fault]], count: int) -> None:
        self.count = count
        self.cluster, self.args, self.kinds, self.chooser = cluster, args, kinds, random.Random(args.seed)
        self.lives = {name: 0 for name in cluster.members}              # needed by the faults, like the next field
        self.ops: List[Any] = []
        self.scene = Scene(cluster, self, self.chooser)
        self.leases: Dict[int, Lease] = {}
        self.shares: List[List[Lease]] = [[] for _ in range(KEEPERS)]
        self.stopped, self.crashed, self.early = threading.Event(), [], []
        self.counts: collections.Counter[str] = collections.Counter()
        self.felt: collections.Counter[str] = collections.Counter()
        self.revision = 1
        self.threads = [threading.Thread(target=self.guarded, args=(self.keeper, share), daemon=True) for share in self.shares]
        self.threads.append(threading.Thread(target=self.guarded, args=(self.listener,), daemon=True))

    def endpoint(self) -> str:
        return random.choice(list(self.cluster.members.values())).endpoint

    def guarded(self, function: Any, *arguments: Any) -> None:
        """Opens one connection after the other until the test ends."""
        import grpc
        while not self.stopped.is_set():
            client = Client(self.endpoint())
            try:
                function(client, *arguments)
            except grpc.RpcError as error:
                self.counts["%s %s" % (error.code().name, error.details()[:60])] += 1
                self.stopped.wait(0.1)
            except Exception as error:              # a broken test is a failed one
                self.crashed.append(repr(error))
                raise
            finally:
                client.close()

    def form(self) -> None:
        self.cluster.start()
        self.cluster.wait_leader()
        client = Client(self.endpoint())
        self.revision = client.range(b"x", count_only=True).header.revision
        client.close()
        for thread in self.threads:
            thread.start()

    def grant(self) -> None:
        """Grants some leases at once, each with one to three keys.  Half of them are kept alive to the end, the others until some time before."""
        client = Client(self.endpoint()).connect()
        message, most = client.message, time.monotonic() + self.args.seconds
        for _ in range(0, self.count, 50):
            made, began = [], time.monotonic()
            for _ in range(50):
                ttl, until = self.chooser.choice(TTLS), self.chooser.choice([float("inf"), self.chooser.uniform(began, most)])
                lease = Lease(self.chooser.getrandbits(62) + 1, ttl, until, began)
                made.append((lease, client.begin("Lease/LeaseGrant", message("LeaseGrantRequest", ID=lease.id, TTL=ttl))))
            puts = []
            for lease, granted in made:
                if is_lost(error_of(granted.result)):
                    continue
                self.leases[lease.id] = lease
                puts += [(lease, client.begin("KV/Put", message("PutRequest", key=key_of(lease.id, k), value=b"v", lease=lease.id)))
                         for k in range(self.chooser.randint(1, 3))]
            for lease, put in puts:
                error = error_of(put.result)
                if error is not None and error[0] == "NOT_FOUND" and time.monotonic() > lease.safe_until:
                    continue
                lease.keys += not is_lost(error)
            for number, lease in enumerate(lease for lease, _ in made if lease.id in self.leases):
                self.shares[number % KEEPERS].append(lease)
        client.close()

    # ---- keepalives ----

    def keeper(self, client: Client, share: List[Lease]) -> None:
        send, replies = client.duplex("Lease/LeaseKeepAlive")
        try:
            while not self.stopped.wait(0.02):
                now = time.monotonic()
                due = [lease for lease in share if lease.due <= now < lease.until and not lease.is_over][:500]
                for lease in due:
                    send(client.message("LeaseKeepAliveRequest", ID=lease.id))
                for lease in due:
                    self.kept(lease, next(replies), now)
        finally:
            send(None)
            replies.cancel()

    def kept(self, lease: Lease, reply: Any, sent: float) -> None:
        check(reply.ID == lease.id, "the answer to a keepalive of %d is for %d" % (lease.id, reply.ID))
        lease.due = sent + lease.ttl / 4
        if reply.TTL > 0:
            self.counts["kept"] += 1
            lease.safe_until = max(lease.safe_until, sent + lease.ttl)
            if lease.gone_at < lease.safe_until:            # an answer may be read late
                self.early.append("lease %d lives on, and its keys went at %s" % (lease.id, lease.gone))
            return
        self.counts["not there any more"] += 1
        lease.is_over = True
        if sent < lease.safe_until and time.monotonic() < lease.safe_until:
            self.early.append("lease %d is gone %.2f s before its time" % (lease.id, lease.safe_until - time.monotonic()))

    # ---- deletions ----

    def listener(self, client: Client) -> None:
        send, replies = client.duplex("Watch/Watch")
        send(client.message("WatchRequest", create_request=client.message("WatchCreateRequest", key=b"l/", range_end=b"l0", start_revision=self.revision + 1, filters=[0])))
        try:
            for reply in replies:
                now = time.monotonic()
                check(not reply.canceled, "the watch was cancelled")
                for event in reply.events:
                    self.went(self.leases[int(event.kv.key.split(b"/")[1])], event.kv.mod_revision, now)
                    self.revision = event.kv.mod_revision
                if self.stopped.is_set():
                    return
        finally:
            send(None)
            replies.cancel()

    def went(self, lease: Lease, revision: int, now: float) -> None:
        lease.gone[revision] = lease.gone.get(revision, 0) + 1
        lease.gone_at = min(lease.gone_at, now)
        if now < lease.safe_until:
            self.early.append("a key of lease %d (%d s) went %.2f s before its time" % (lease.id, lease.ttl, lease.safe_until - now))

    # ---- faults ----

    def rounds(self) -> None:
        end, left = time.monotonic() + self.args.seconds, list(self.kinds)
        while time.monotonic() < end or left:
            if not self.kinds:
                self.stopped.wait(1)
                continue
            fault = (left.pop() if left else self.chooser.choice(self.kinds))(self.scene)
            print("# %s" % fault, flush=True)
            try:
                fault.begin()
                self.stopped.wait(self.chooser.uniform(*LASTS))
            finally:
                fault.end()
            self.cluster.wait_leader()
            self.felt[fault.kind] += fault.felt() is not None
            check(not self.early, "after %s: %s" % (fault, self.early[:5]))

    def left(self) -> List[Lease]:
        return [lease for lease in self.leases.values() if sum(lease.gone.values()) < lease.keys]

    def has_none(self, client: Client) -> bool:
        """Whether no key is there.  A put that was lost may have made one that self.left() does not know."""
        import grpc
        try:
            return client.range(b"l/", b"l0", count_only=True).count == 0
        except grpc.RpcError:                       # the leader changes
            return False

    def finish(self) -> None:
        """Ends all keepalives."""
        kept = self.left()
        check(len(kept) * 4 > len(self.leases) * (0 if self.felt else 1), "only %d of %d leases lived to the end" % (len(kept), len(self.leases)))
        now = time.monotonic()
        for lease in self.leases.values():
            lease.until = min(lease.until, now)
        client = Client(self.endpoint())
        wait_until(lambda: not self.left() and self.has_none(client), "all keys are gone", BOUND, every=0.1)
        self.stopped.set()
        check(not self.crashed, "clients ended: %s" % self.crashed[:3])
        listed = client.call("Lease/LeaseLeases", client.message("LeaseLeasesRequest")).leases
        client.close()
        print("# %d of %d leases lived to the end; %d are listed behind it" % (len(kept), len(self.leases), len(listed)))

    def judged(self) -> None:
        check(not self.early, "%d: %s" % (len(self.early), self.early[:10]))
        apart = [lease.id for lease in self.leases.values() if len(lease.gone) > 1]
        check(not apart, "keys of one lease went in several revisions: %s" % apart[:10])

    def summary(self) -> None:
        print("# faults (felt): %s" % ", ".join("%s %d" % item for item in sorted(self.felt.items())))
        for text, count in self.counts.most_common(12):
            print("#   %6d  %s" % (count, text))
        check(self.counts["kept"] > self.count, "too few keepalives were answered")
        missing = sorted(kind.kind for kind in self.kinds if not self.felt[kind.kind])
        check(len(missing) * 2 <= len(self.kinds), "these faults had no effect: %s" % ", ".join(missing))


@pytest.mark.parametrize("tier", lengths("slow", "long"))
def test_leases_under_faults(server, seed, tier):
    plan, rusd = Plan(tier, seed), "rusd" in os.path.basename(server)
    kinds = [StopNode, KillNode, KillAll, MoveLeader, Isolate] + ([StopRaft] + [kind for kind in PROCESSES if issubclass(kind, KillKind)] if rusd else [])
    with Cluster(server, 3, seed, election_ms=ELECTION_MS) as cluster:
        run = Run(cluster, plan, plan.select(kinds), LEASES[tier])
        try:
            run.form()
            run.grant()
            run.rounds()
            run.finish()
        finally:
            run.stopped.set()
        run.judged()
        run.summary()
    for thread in run.threads:          # the listener ends with its connection
        thread.join()
