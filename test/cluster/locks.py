"""Many clients want one lock.  Clients, backends and members are killed, and the leader changes.  Never do two clients have the lock, they get it in queue order, and nobody waits for a dead one.

A client is a process with some connections, which use the Lock service or etcd's client-side recipe.  Each asks with a lease of its own, gives up at times and asks another member.  It tells when it has the lock, and when it lets it go; after the time of its lease it does not believe to have it.

test/cluster/locks.py
"""
from __future__ import annotations

import collections
import functools
import os
import random
import signal
import subprocess
import sys
import threading
import time
from typing import Any, List, Tuple

import pytest

from cluster import ELECTION_MS, Cluster
from node import PATIENCE, TOP, Client, check, error_of, send, wait_until
from tiers import amounts

pytestmark = [pytest.mark.slow, pytest.mark.cluster(seed=None)]

PROCESSES, CONNECTIONS = 5, 4
TTL = 3                         # seconds that the others wait for a killed client that had the lock
HOLDS = 0.01                    # seconds, at most
WAITS = 2.0                     # seconds, at most, that one waits before it gives up
SLOW = 2 * PATIENCE             # seconds more, at most, until enough is done
WAITERS = 30
COMPARE_CREATE, SORT_CREATE, ASCEND = 1, 2, 1       # enums of rpc.proto


def request(client: Client, kind: str, /, **fields: Any) -> Any:
    return client.vectors.TYPES["v3lockpb." + kind](**fields)


# ---- a client: a process of its own ----

def tell(*words: object) -> None:
    """Prints a whole line."""
    os.write(1, (" ".join(str(word) for word in words) + "\n").encode())


def lock_by_service(client: Client, lease: int, patience: float) -> Tuple[bytes, int]:
    """Returns the key and its create revision, which is 0 if the lease has expired since."""
    key = client.call("Lock/Lock", request(client, "LockRequest", name=b"n", lease=lease), patience).key
    return key, sum(kv.create_revision for kv in client.range(key, timeout=2).kvs)


def lock_by_recipe(client: Client, lease: int, patience: float) -> Tuple[bytes, int]:
    """The same as a client library does it, except that it polls.  The revision is also 0 if it gave up."""
    key, end, clock = b"n/%x" % lease, time.monotonic() + patience, threading.Event()
    put = client.message("RequestOp", request_put=client.message("PutRequest", key=key, lease=lease))
    client.call("KV/Txn", client.message("TxnRequest", compare=[client.message("Compare", key=key, target=COMPARE_CREATE)], success=[put]), 2)
    while time.monotonic() < end:
        for oldest in client.range(b"n/", b"n0", 2, sort_target=SORT_CREATE, sort_order=ASCEND, limit=1).kvs:
            if oldest.key == key:
                return key, oldest.create_revision
        clock.wait(0.1)
    return key, 0


def take_turns(endpoints: List[str], chooser: random.Random) -> None:
    import grpc
    lease, until, clock = 0, 0.0, threading.Event()
    while True:
        client = Client(chooser.choice(endpoints))
        if lease:                   # after an error its key may be left, and would stall the queue
            error_of(client.call, "Lease/LeaseRevoke", client.message("LeaseRevokeRequest", ID=lease), 2)
        try:
            while True:
                if time.monotonic() > until - TTL / 2:
                    until = time.monotonic() + TTL
                    lease = client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", TTL=TTL), 2).ID
                lock = lock_by_recipe if chooser.random() < 0.25 else lock_by_service
                key, revision = lock(client, lease, chooser.random() * WAITS)
                if revision:
                    tell("has", lease, time.monotonic(), until, revision)
                    clock.wait(chooser.random() * HOLDS)
                    tell("lets", lease, time.monotonic())
                client.call("Lock/Unlock", request(client, "UnlockRequest", key=key), 2)
                if chooser.random() < 0.15:
                    until = 0.0
        except grpc.RpcError as error:
            tell("error", error.code().name, error.details())
            until = 0.0
        client.close()


def be_client(seed: str, endpoints: List[str]) -> None:
    def fail(error: Any) -> None:
        sys.excepthook(error.exc_type, error.exc_value, error.exc_traceback)
        os._exit(1)
    threading.excepthook = fail
    chooser = random.Random(int(seed))
    for _ in range(CONNECTIONS):
        threading.Thread(target=take_turns, args=(endpoints, random.Random(chooser.getrandbits(32))), daemon=True).start()
    threading.Event().wait()


# ---- the test ----

class Process:
    """A client process, and what it has told."""

    def __init__(self, cluster: Cluster, seed: int) -> None:
        self.process = subprocess.Popen([sys.executable, __file__, str(seed)] + [m.endpoint for m in cluster.members.values()],
                                        stdout=subprocess.PIPE, text=True, env=dict(os.environ, PYTHONPATH=TOP + "/test/lib"))
        self.lines: List[str] = []
        self.ends = float("inf")
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def read(self) -> None:
        assert self.process.stdout is not None
        self.lines.extend(self.process.stdout)

    def kill(self) -> None:
        check(self.process.poll() is None, "a client ended by itself")
        self.ends = time.monotonic()
        self.process.kill()
        self.process.wait()
        self.reader.join()

    def held(self) -> List[Tuple[float, float, int]]:
        """Returns the times in which it certainly had the lock, with its key's create revision.  After its death it does not count as having it."""
        spans, begun = [], {}                       # type: list[tuple[float, float, int]], dict[str, tuple[float, float, int]]
        for line in self.lines:
            words = line.split()
            if words[0] == "has":
                begun[words[1]] = float(words[2]), float(words[3]), int(words[4])
            elif words[0] == "lets":
                since, until, revision = begun.pop(words[1])
                spans.append((since, min(until, float(words[2])), revision))
        spans += [(since, min(until, self.ends), revision) for since, until, revision in begun.values()]
        return [span for span in spans if span[0] < span[1]]


def disturb(cluster: Cluster, clients: List[Process], seconds: float, chooser: random.Random) -> None:
    """Starts new clients in place of the killed ones."""
    pause, end = threading.Event(), time.monotonic() + seconds
    wait_until(lambda: any(client.held() for client in clients), "somebody has the lock")
    while time.monotonic() < end or (time.monotonic() < end + SLOW and sum(len(client.held()) for client in clients) <= seconds):
        pause.wait(chooser.uniform(0.5, 2))
        member, choice = chooser.choice(list(cluster.members.values())), chooser.random()
        if choice < 0.15:
            member.stop(signal.SIGKILL)
            cluster.start([member])
        elif choice < 0.3:
            cluster.lead(member.name)
        elif choice < 0.5:
            send(member.victims("backend"), signal.SIGKILL)
        else:
            clients[-PROCESSES].kill()
            clients.append(Process(cluster, chooser.getrandbits(32)))


@pytest.mark.busy
@pytest.mark.cluster(seed=None, election_ms=ELECTION_MS)
@pytest.mark.parametrize("seconds", amounts("SECONDS", slow=20, long=300))
def test_contend(cluster: Cluster, seconds: float, seed: int) -> None:
    """Two clients never hold the lock at once."""
    cluster.wait_leader()
    chooser = random.Random(seed)
    everybody = [Process(cluster, chooser.getrandbits(32)) for _ in range(PROCESSES)]
    try:
        disturb(cluster, everybody, seconds, chooser)
    finally:
        for client in everybody[-PROCESSES:]:
            client.kill()
    spans = sorted(span for client in everybody for span in client.held())
    print("# the lock was had %d times by %d clients" % (len(spans), len(everybody)), flush=True)
    errors = collections.Counter(line.strip() for client in everybody for line in client.lines if line.startswith("error"))
    for text, count in errors.most_common(6):
        print("#   %6d  %s" % (count, text))
    check(len(spans) > seconds, "too little was done")
    for (_, until, earlier), (since, _, later) in zip(spans, spans[1:]):
        check(since >= until, "two had the lock for %.6f s" % (until - since))
        check(earlier < later, "the key of revision %d had the lock after that of revision %d" % (later, earlier))


@pytest.mark.smoke
def test_nobody_waits_for_the_dead(cluster: Cluster) -> None:
    """The clients have asked without a lease, and the server has granted them one of a minute.  After their death their keys go at once."""
    cluster.wait_leader()
    members = list(cluster.members.values())
    client = Client(members[0].endpoint)
    key = client.call("Lock/Lock", request(client, "LockRequest", name=b"m")).key
    code = ("import sys; sys.path[:0] = %r\nfrom node import Client\nfor i in range(%d):\n    c = Client(%r[i %% 3]).connect()\n"
            "    calls = globals().setdefault('calls', []) + [(c, c.begin('Lock/Lock', c.vectors.TYPES['v3lockpb.LockRequest'](name=b'm')))]\n"
            "calls[0][1].result()") % (sys.path, WAITERS, [m.endpoint for m in members])
    waiting = subprocess.Popen([sys.executable, "-c", code])

    def count() -> int:
        return int(client.range(b"m/", b"m0", count_only=True).count)
    try:
        wait_until(lambda: count() > WAITERS, "all wait")
    finally:
        waiting.kill()
        waiting.wait()
    wait_until(lambda: count() == 1, "the keys of the dead are gone", 20)
    last = client.begin("Lock/Lock", request(client, "LockRequest", name=b"m"), 20)
    wait_until(lambda: count() == 2, "one waits")
    check(not last.done(), "it waits for the first")
    client.call("Lock/Unlock", request(client, "UnlockRequest", key=key))
    check(last.result().key != key, "it has the lock")
    client.close()


def test_a_member_stops(cluster: Cluster) -> None:
    """A client that waits at a member which stops is told so, and leaves no key."""
    leader = cluster.members[cluster.wait_leader()]
    other = next(member for member in cluster.members.values() if member is not leader)
    here, there = Client(leader.endpoint), Client(other.endpoint).connect()
    here.call("Lock/Lock", request(here, "LockRequest", name=b"s"))
    waiting = there.begin("Lock/Lock", request(there, "LockRequest", name=b"s"))
    wait_until(lambda: here.range(b"s/", b"s0", count_only=True).count == 2, "one waits")
    other.stop()
    check(error_of(waiting.result) is not None, "it does not wait any more")
    wait_until(lambda: here.range(b"s/", b"s0", count_only=True).count == 1, "its key is gone", 20)
    here.close()
    there.close()


@pytest.mark.cluster(seed=1, election_ms=ELECTION_MS)
@pytest.mark.parametrize("rounds", amounts("ROUNDS", slow=4, long=100))
def test_retry_on_another_member(cluster: Cluster, rounds: int, seed: int) -> None:
    """A waiter gives up on a partitioned member and acquires elsewhere with the same lease.  The old call's cleanup arrives afterwards."""
    def until_done(function: Any, *arguments: Any) -> None:
        wait_until(lambda: error_of(function, *arguments) is None, "a call succeeds despite elections")

    def join(name: bytes, lease: int) -> Tuple[str, Any]:
        method, kind = chooser.choice([("Lock/Lock", "v3lockpb.LockRequest"), ("Election/Campaign", "v3electionpb.CampaignRequest")])
        return method, near.vectors.TYPES[kind](name=name, lease=lease)

    def keys(client: Client, name: bytes) -> List[bytes]:
        return [kv.key for kv in client.range(name + b"/", name + b"0", serializable=True).kvs]

    chooser = random.Random(seed)
    clients = {name: Client(member.endpoint).connect() for name, member in cluster.members.items()}
    for lease in 1, 2:
        clients["m0"].call("Lease/LeaseGrant", clients["m0"].message("LeaseGrantRequest", ID=lease, TTL=3600))
    for name in (b"r%d" % number for number in range(rounds)):
        isolated, *others = chooser.sample(sorted(clients), 3)
        far, near = clients[isolated], clients[others[0]]
        until_done(near.call, *join(name, 1))
        waiter = far.begin(*join(name, 2))
        wait_until(lambda far=far, name=name, waiter=waiter: waiter.done() or len(keys(far, name)) == 2, "the call waits")
        for other in others:
            cluster.router.rule(isolated, other, cut="reset")
            cluster.router.rule(other, isolated, cut="reset")
        steps = [waiter.cancel, functools.partial(until_done, near.call, "Lock/Unlock", request(near, "UnlockRequest", key=name + b"/1")),
                 functools.partial(until_done, near.call, *join(name, 2))]
        steps.insert(chooser.randrange(3), steps.pop(0))
        for step in steps:
            step()
        cluster.heal()
        # The second put follows the cleanup even if both had to be proposed again.
        for _ in range(2):
            until_done(far.put, b"barrier", b"")
        assert keys(far, name) == [name + b"/2"]


if __name__ == "__main__":
    be_client(sys.argv[1], sys.argv[2:])
