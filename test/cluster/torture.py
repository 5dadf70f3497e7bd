"""Crash torture: clients write and remember what was acknowledged, something is killed, and after recovery the history
is read revision by revision and compared with what was remembered.

In each round some connections write (puts, transactions, deletes, small and large values); after a number of answers drawn
by lot, a process of the node, or all of them, get SIGKILL, or an injection point kills the one that comes by. Then:

  - every acknowledged write is in the history at the revision that was acknowledged;
  - each revision holds exactly one write, and all of it: what was not acknowledged is whole or absent;
  - revisions have no gap and none comes twice;
  - the state is what the history says.

At the end the whole log, of which every segment was kept, is replayed into an empty store: HashKV is the same.

test/cluster/torture.py
"""
from __future__ import annotations

import collections
import glob
import os
import random
import shutil
import signal
import threading
from collections.abc import Callable, Sequence
from typing import Any

import pytest

from kills import essentials, injection_points, kill_something
from node import PATIENCE, Client, Failure, Node, check, noise, wait_until
from tiers import amounts

pytestmark = [pytest.mark.busy, pytest.mark.disk]

REPLAY = 15 * PATIENCE          # seconds that the log of a long run may take on a busy machine

CONNECTIONS = 4
KEYS = 24                       # per connection
NOISE = noise(150000)


class Write:
    """One write: what it puts and deletes, and the revision that was acknowledged (None: no answer). Values follow from the number."""
    __slots__ = ("number", "keys", "size", "deletes", "acknowledged", "nothing")

    def __init__(self, number: int, keys: list[bytes], size: int, deletes: list[bytes]) -> None:
        self.number, self.keys, self.size, self.deletes, self.acknowledged = number, keys, size, deletes, None
        self.nothing = False            # acknowledged, but changed nothing

    @property
    def puts(self) -> dict[bytes, bytes]:
        """Every second write has compressible values."""
        heads = {key: b"%d:%s" % (self.number, key) for key in self.keys}
        return {key: head.ljust(self.size, b"v") if self.number % 2 else head + NOISE[len(head):self.size] for key, head in heads.items()}


class History:
    """The writes that are not accounted for yet, by their number; the part of the store's history that was compared."""

    def __init__(self) -> None:
        self.open, self.lock, self.answers, self.count = {}, threading.Lock(), 0, 0
        self.checked, self.state, self.found, self.unanswered = 1, {}, {}, 0

    def new(self, chooser: random.Random, connection: int) -> Write:
        with self.lock:
            self.count += 1
            size = chooser.choice([20, 20, 100, 100, 400, 3000, 20000] + ([150000] if chooser.random() < 0.1 else []))
            keys = [b"%d/%d" % (connection, k) for k in chooser.sample(range(KEYS), 4)]
            kind = chooser.random()
            if kind < 0.6:
                w = Write(self.count, keys[:1], size, [])
            elif kind < 0.9:
                w = Write(self.count, keys[:3], size, keys[3:])
            else:
                w = Write(self.count, [], 0, keys[:1])
            self.open[w.number] = w
            return w

    def answered(self, write: Write, revision: int, changed: bool) -> None:
        with self.lock:
            self.answers += 1
            write.acknowledged, write.nothing = revision, not changed


def send(client: Client, w: Write) -> tuple[Any, Callable[[Any], tuple[int, bool]]]:
    """Begins the write; returns (future, function of its reply: (revision, whether it changed anything))."""
    puts = w.puts
    if not w.deletes and len(puts) == 1:
        (key, value), = puts.items()
        return client.begin("KV/Put", client.message("PutRequest", key=key, value=value), 10), lambda r: (r.header.revision, True)
    if not puts:
        return (client.begin("KV/DeleteRange", client.message("DeleteRangeRequest", key=w.deletes[0]), 10),
                lambda r: (r.header.revision, r.deleted > 0))
    ops = [client.message("RequestOp", request_put=client.message("PutRequest", key=k, value=v)) for k, v in puts.items()]
    ops += [client.message("RequestOp", request_delete_range=client.message("DeleteRangeRequest", key=k)) for k in w.deletes]
    return client.begin("KV/Txn", client.message("TxnRequest", success=ops), 10), lambda r: (r.header.revision, True)


def connection(number: int, endpoint: str, history: History, seed: int, stop: threading.Event) -> None:
    """Writes in bursts until told to stop or until a call fails."""
    import grpc
    chooser, client = random.Random(seed), Client(endpoint)
    try:
        failed = False
        while not stop.is_set() and not failed:
            begun = []
            for _ in range(chooser.randint(1, 8)):
                w = history.new(chooser, number)
                begun.append((w,) + send(client, w))
            for w, future, result in begun:
                try:
                    history.answered(w, *result(future.result()))
                except grpc.RpcError:
                    failed = True
    finally:
        client.close()


# ---- comparing ----

def compare_revision(history: History, revision: int, kvs: Sequence[Any], present: Callable[[bytes], bool]) -> None:
    """One revision of the store against the write that it has to be."""
    if not kvs:
        fitting = [w for w in history.open.values() if not w.keys and not w.nothing and (w.acknowledged == revision or w.acknowledged is None) and
                   w.deletes[0] in history.state and not present(w.deletes[0])]
        fitting.sort(key=lambda w: w.acknowledged != revision)
        check(fitting, "revision %d holds nothing, and no delete explains it: a gap" % revision)
        w = fitting[0]
    else:
        numbers = {int(kv.value.split(b":")[0]) for kv in kvs}
        check(len(numbers) == 1, "revision %d holds parts of several writes: %s" % (revision, sorted(numbers)))
        number = numbers.pop()
        check(number not in history.found, "write %d is in revision %d and again in %d" % (number, history.found.get(number, 0), revision))
        check(number in history.open, "write %d of revision %d was never sent, or long ago" % (number, revision))
        w = history.open[number]
        got = {kv.key: kv.value for kv in kvs}
        check(got == w.puts, "write %d is only in part in revision %d: keys %s instead of %s" % (w.number, revision, sorted(got), sorted(w.keys)))
        for key in w.deletes:
            check(not present(key), "write %d of revision %d did not delete %s" % (w.number, revision, key))
    check(w.acknowledged in (None, revision), "write %d was acknowledged at revision %s and is in %d" % (w.number, w.acknowledged, revision))
    history.found[w.number] = revision
    history.unanswered += w.acknowledged is None
    del history.open[w.number]
    for key in w.deletes:
        history.state.pop(key, None)
    history.state.update({k: (v, revision) for k, v in w.puts.items()})


def compare(history: History, client: Client) -> int:
    """Everything since the last comparison."""
    now = client.range(b"\0", b"\0")
    last = now.header.revision
    for low in range(history.checked + 1, last + 1, 64):
        batch = range(low, min(low + 64, last + 1))
        reads = [client.begin("KV/Range", client.message("RangeRequest", key=b"\0", range_end=b"\0", revision=r, min_mod_revision=r, max_mod_revision=r))
                 for r in batch]
        for revision, read in zip(batch, reads):
            compare_revision(history, revision, read.result().kvs, lambda key, at=revision: client.range(key, revision=at, count_only=True).count > 0)
            history.checked = revision
    for w in list(history.open.values()):
        check(w.acknowledged is None or w.nothing, "write %d was acknowledged at revision %s and is lost" % (w.number, w.acknowledged))
        # What got no answer may still be on its way for a moment if only its connection died, but not for thousands of writes.
        if w.nothing or w.number < history.count - 5000:
            del history.open[w.number]
    state = {kv.key: (kv.value, kv.mod_revision) for kv in now.kvs}
    check(state == history.state, "the state differs from the history in %s" % sorted(k for k in set(state) | set(history.state) if state.get(k) != history.state.get(k))[:5])
    return last


# ---- killing ----


def one_round(number: int, server: Node, history: History, chooser: random.Random, points: list[str], rusd: bool, only: str | None) -> str:
    import grpc
    stop = threading.Event()
    threads = [threading.Thread(target=connection, args=(i, server.endpoint, history, chooser.getrandbits(64), stop)) for i in range(CONNECTIONS)]
    for t in threads:
        t.start()
    wanted = history.answers + chooser.randint(1, 200)
    wait_until(lambda: history.answers >= wanted or not any(t.is_alive() for t in threads), "writes are answered")
    done = kill_something(server, chooser, points, rusd, only)
    if done in ("backend",) or rusd and server.process.poll() is None:
        stop.set()                      # the other connections may be alive and well
    for t in threads:
        t.join(PATIENCE)
        check(not t.is_alive(), "a client got neither an answer nor an error (killed: %s)" % done)
    if server.process.poll() is not None:
        check(server.process.returncode == -signal.SIGKILL, "the node ended with status %s after: %s" % (server.process.returncode, done))
        server.start()
    client = Client(server.endpoint)
    try:
        while True:
            wait_until(lambda: serves(client, server), "the node serves again after: " + done)
            ours = essentials(server)
            try:
                last = compare(history, client)
                break
            except grpc.RpcError as error:      # the point was reached once more before it was taken back
                check(done.startswith("point") and essentials(server) != ours, "a read failed while nothing was killed: %s" % error)
        if chooser.random() < 0.1 and last > 100:
            client.call("KV/Compact", client.message("CompactionRequest", revision=last - 20, physical=chooser.random() < 0.5))
    except Failure as failure:
        raise Failure("round %d, killed: %s: %s" % (number, done, failure)) from None
    finally:
        client.close()
    return done


def serves(client: Client, server: Node) -> bool:
    import grpc
    if server.process.poll() is not None:
        raise Failure("the node ended with status %s" % server.process.returncode)
    try:
        client.range(b"\0", b"", timeout=2)
        return True
    except grpc.RpcError:
        return False


def replay_log(server: Node) -> None:
    """The whole log into an empty store."""
    client = Client(server.endpoint)
    before = client.hash()
    client.close()
    server.stop()
    fresh = os.path.join(server.directory, "replayed")
    shutil.copytree(server.data, fresh)
    for name in glob.glob(os.path.join(fresh, "control*")) + glob.glob(os.path.join(fresh, "data.*")):
        if os.path.exists(name):
            os.unlink(name)
    os.rename(server.data, server.data + ".before")
    os.rename(fresh, server.data)
    server.start(REPLAY)
    client = Client(server.endpoint)
    wait_until(lambda: serves(client, server), "the node serves after the replay")
    after = client.hash()
    client.close()
    check((before.hash, before.compact_revision, before.header.revision) == (after.hash, after.compact_revision, after.header.revision),
          "HashKV before: %s, after the replay: %s" % (before, after))


def run_rounds(program: str, seed: int, rounds: int, points: list[str]) -> None:
    """VICTIM selects what is killed: postmaster, all, backend, point, or a kind of essential process."""
    chooser, history, counts = random.Random(seed), History(), collections.Counter()
    rusd = "rusd" in os.path.basename(program)
    flags = ["--wal-keep-all", "--wal-segment-size=1048576", "--checkpoint-interval=300ms", "--log-level=info"] if rusd else []
    with Node(program, flags) as server:
        for number in range(1, rounds + 1):
            done = one_round(number, server, history, chooser, points, rusd, os.environ.get("VICTIM") or None)
            counts[done.split("=")[0]] += 1
        print("# %d writes, %d answered, %d not answered but there, revision %d" % (history.count, history.answers, history.unanswered, history.checked))
        print("# killed: " + ", ".join("%s %d" % x for x in sorted(counts.items())))
        if rusd:
            replay_log(server)


@pytest.mark.inject
@pytest.mark.parametrize("rounds", amounts("ROUNDS", smoke=5, slow=45, long=1000))
def test_rounds(program, seed, rounds):
    run_rounds(program, seed, rounds, injection_points() if "rusd" in os.path.basename(program) else [])


@pytest.mark.quick
def test_without_injection_points(program, seed):
    """Crash recovery of the program that is installed."""
    run_rounds(program, seed, 5, [])
