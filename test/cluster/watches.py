"""Watch torture: watches of all kinds beside writers, while three members are killed, cut off, paused and brought up to date; then what each was
told is compared with all that has happened.

Writers put, delete, do both in transactions, attach keys to leases, revoke these or let them run out; history is compacted behind them.
The history itself is read revision by revision, from another member than each watch has most of the time.  past.py judges.

test/cluster/watches.py
"""
from __future__ import annotations

import collections
import os
import re
import random
import threading
import time
from typing import Any, Callable, List, Optional, Tuple, Type

import pytest

from cluster import ELECTION_MS, Cluster
from faults import ANY_SERVER, Fault, KillNode, Links, Plan, Scene, lengths
from node import PATIENCE, Client, check, error_of, wait_until
from past import Past, Session, judge
from rusdfaults import PROCESSES, KillKind
from watchers import HABITS, KEYS, Watcher, draw

pytestmark = [pytest.mark.inject, pytest.mark.busy]

WRITERS, WATCHES = 8, 50
PACE = 0.04                     # seconds, at most, between two writes of one
LASTS = (0.7, 2.0)              # seconds of a fault
SLOW = 5 * PATIENCE             # until somebody who reads much is given up
BEHIND = 400                    # revisions that a compaction leaves, at most
AHEAD = 2000                    # how many revisions the writers may be ahead of the thread that reads the history
CATCHUP = 200                   # the leader keeps so many entries, even if nobody needs them
SEGMENT = re.compile(r"[0-9a-f]{16}-[0-9a-f]{16}")    # a file of the log
BULK = CATCHUP + 100            # large puts: more than the log that is kept, even if nobody else writes
LARGE = 60000                   # length of some values: the deletions of their keys come in fragments
AT_ONCE = 32                    # reads of the history under way


class Lagging(KillNode):
    """A member is down until the others have removed log that it needs.  So it gets a whole state."""
    kind = "lag"

    def end(self) -> None:
        before, lacking = self.received(), self.newest_log()
        client = Client(self.cluster.members[self.chooser.choice(self.others)].endpoint)
        for number in range(BULK):
            key, value = self.chooser.choice(KEYS).encode(), b"%d" % number + b"." * LARGE
            wait_until(lambda: error_of(client.put, key, value) is None, "a write succeeds")        # the leader may change
        client.close()
        wait_until(lambda: not any(os.path.exists(path) for path in lacking), "the others remove their old log", every=0.05)
        super().end()
        wait_until(lambda: self.received() > before, "a state is received", every=0.05)

    def newest_log(self) -> List[str]:
        """Returns the file to which each of the others writes now."""
        folders = [os.path.join(self.cluster.members[name].stored, "wal") for name in self.others]
        return [os.path.join(folder, max(name for name in os.listdir(folder) if SEGMENT.fullmatch(name))) for folder in folders]

    def received(self) -> float:
        try:
            return sum(value for name, value in self.member.metrics().items() if name.startswith("etcd_network_snapshot_receive_success"))
        except OSError:                             # it is stopped now
            return 0

    def felt(self) -> Optional[str]:
        return "it has received a state"


class Writers:
    """The threads that write, and the one that reads the history behind them."""

    def __init__(self, cluster: Cluster, chooser: random.Random) -> None:
        self.cluster, self.past, self.writes, self.number = cluster, Past(), 0, 0
        self.newest = 0                             # the newest revision that any thread has seen
        self.lives = {name: 0 for name in cluster.members}              # the faults need it
        self.ops: List[Any] = []
        self.stopped, self.lock, self.crashed = threading.Event(), threading.Lock(), []
        self.clock = threading.Event()              # never set: only waited on
        self.errors: collections.Counter[str] = collections.Counter()
        self.seed = chooser.getrandbits(32)
        self.threads = [threading.Thread(target=self.guarded, args=(self.writer, random.Random(self.seed + i)), daemon=True) for i in range(WRITERS)]
        self.reader = threading.Thread(target=self.guarded, args=(self.recorder, random.Random(self.seed - 1)), daemon=True)
        self.last: Optional[int] = None             # the revision up to which the recorder reads

    def guarded(self, function: Any, chooser: random.Random) -> None:
        try:
            function(chooser)
        except Exception as error:
            self.crashed.append(repr(error))
            raise

    def endpoint(self, chooser: random.Random) -> str:
        return chooser.choice(list(self.cluster.members.values())).endpoint

    # ---- writing ----

    def writer(self, chooser: random.Random) -> None:
        import grpc
        client, lease = Client(self.endpoint(chooser)), 0
        while not self.stopped.wait(chooser.random() * PACE):
            if self.newest > self.past.revision + AHEAD:
                continue
            try:
                if chooser.random() < 0.03 and lease:
                    client.call("Lease/LeaseRevoke", client.message("LeaseRevokeRequest", ID=lease), 2)
                    lease = 0
                elif not lease:
                    lease = client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", TTL=chooser.choice([2, 60])), 2).ID
                else:
                    self.write(client, chooser, lease)
                self.writes += 1
            except grpc.RpcError as error:
                self.errors["%s %s" % (error.code().name, error.details()[:60])] += 1
                lease = 0
                client.close()
                self.stopped.wait(PACE)
                client = Client(self.endpoint(chooser))
        client.close()

    def value(self, chooser: random.Random) -> bytes:
        with self.lock:
            self.number += 1
            return (b"%d" % self.number).ljust(LARGE if chooser.random() < 0.01 else 1, b".")

    def write(self, client: Client, chooser: random.Random, lease: int) -> None:
        """A transaction makes its changes in the order of their keys, because the history is read in that order."""
        message, chance = client.message, chooser.random()

        def put(key: str) -> Any:
            return message("PutRequest", key=key.encode(), value=self.value(chooser), lease=chooser.choice([0, 0, 0, lease]))
        if chance < 0.6:
            client.call("KV/Put", put(chooser.choice(KEYS)), 2)
        elif chance < 0.75:
            client.call("KV/DeleteRange", message("DeleteRangeRequest", key=chooser.choice(KEYS).encode()), 2)
        elif chance < 0.77:
            group = chooser.choice("abcdef").encode()
            client.call("KV/DeleteRange", message("DeleteRangeRequest", key=group + b"/", range_end=group + b"0"), 2)
        else:
            ops = [message("RequestOp", request_put=put(key)) if chooser.random() < 0.7 else
                   message("RequestOp", request_delete_range=message("DeleteRangeRequest", key=key.encode()))
                   for key in sorted(chooser.sample(KEYS, chooser.randint(2, 5)))]
            client.call("KV/Txn", message("TxnRequest", success=ops), 2)

    # ---- the history ----

    def recorder(self, chooser: random.Random) -> None:
        """Reads everything at every revision, and then compacts it."""
        import grpc
        client, compacted = Client(self.endpoint(chooser)), 0
        while self.last is None or self.past.revision < self.last:
            try:
                now = self.newest = client.range(b"x", count_only=True, timeout=2).header.revision
                batch = range(self.past.revision + 1, min(self.past.revision + AT_ONCE, now) + 1)
                reads = [client.begin("KV/Range", client.message("RangeRequest", key=b"\0", range_end=b"\0", revision=r), 5) for r in batch]
                for revision, read in zip(batch, reads):
                    self.record(revision, read.result().kvs)
                if not batch:
                    self.clock.wait(0.01)
                if self.past.revision > compacted + BEHIND and chooser.random() < 0.2 and self.last is None:
                    compacted = self.past.revision - chooser.randint(0, BEHIND)
                    self.past.compact(time.monotonic(), compacted)
                    client.call("KV/Compact", client.message("CompactionRequest", revision=compacted), 2)
            except grpc.RpcError:
                client.close()
                client = Client(self.endpoint(chooser))
                self.clock.wait(PACE)
        client.close()

    def record(self, revision: int, kvs: Any) -> None:
        now = {kv.key.decode(): kv for kv in kvs}
        changes: List[Tuple[str, Optional[str], int]] = [(key, kv.value.decode(), kv.lease) for key, kv in now.items() if kv.mod_revision == revision]
        changes += [(key, None, 0) for key in self.past.state if key not in now]
        check(changes, "revision %d changes nothing" % revision)
        self.past.write(sorted(changes, key=lambda change: change[0]))


class Run:
    def __init__(self, cluster: Cluster, args: Plan, kinds: List[Type[Fault]]) -> None:
        self.cluster, self.args, self.kinds, self.chooser = cluster, args, kinds, random.Random(args.seed)
        self.writers = Writers(cluster, self.chooser)
        self.scene = Scene(cluster, self.writers, self.chooser)
        self.felt: collections.Counter[str] = collections.Counter()
        self.seen: collections.Counter[str] = collections.Counter()     # in the sessions that have been judged
        self.findings: collections.Counter[str] = collections.Counter()
        self.shown: List[str] = []
        chooser = random.Random(self.chooser.getrandbits(32))
        self.watchers = [Watcher(draw(self.chooser), HABITS[i % len(HABITS)], lambda: self.writers.endpoint(chooser), self.some_past,
                                 random.Random(self.chooser.getrandbits(32))) for i in range(WATCHES)]

    def some_past(self) -> int:
        """Returns a revision that still exists, or did a moment ago."""
        past = self.writers.past
        return random.randint(max(2, past.compacted(time.monotonic())), past.revision + 1)

    def form(self) -> None:
        self.cluster.start()
        self.cluster.wait_leader()

    def rounds(self) -> None:
        for thread in self.writers.threads + [self.writers.reader]:
            thread.start()
        wait_until(lambda: self.writers.past.revision > 100, "the history is read")
        for watcher in self.watchers:
            watcher.start()
        end, left = time.monotonic() + self.args.seconds, list(self.kinds)
        while time.monotonic() < end or left:
            if not self.kinds:
                self.writers.stopped.wait(1)
                continue
            fault = (left.pop() if left else self.chooser.choice(self.kinds))(self.scene)
            print("# %s" % fault, flush=True)
            try:
                fault.begin()
                self.writers.stopped.wait(self.chooser.uniform(*LASTS))
            finally:
                fault.end()
            self.cluster.wait_leader()
            self.felt[fault.kind] += fault.felt() is not None
            for watcher in self.chooser.sample(self.watchers, 3):
                watcher.interrupt()
            self.judge_known(lambda watcher: watcher.sessions[:-1])

    def judge_known(self, sessions: Callable[[Watcher], List[Session]]) -> None:
        """Judges sessions that have ended as soon as the history is known up to their end, and forgets them.  Those of an hour would take too
        much memory."""
        past = self.writers.past
        for watcher in self.watchers:
            for session in sessions(watcher):
                if session.end() > past.revision:
                    break
                watcher.sessions.remove(session)
                found = judge(past, session)
                self.findings.update(rule for rule, _ in found[:1])
                self.shown += ["%s, %s from %d: %s" % (found[0][0], session.spec, session.start, found[0][1][:600])] if found else []
                self.seen.update(sessions=1, events=sum(len(told.events) for told in session.told),
                                 cancelled=sum(1 for told in session.told if told.compacted),
                                 progress=sum(1 for told in session.told if not told.events and not told.compacted))

    @staticmethod
    def last_changes(client: Client, key: bytes) -> Optional[Tuple[int, int]]:
        """Returns the revisions in which the key was put and deleted, or None if one of the requests was lost, as it happens if the leader changes."""
        import grpc
        try:
            put = client.put(key, b"last").header.revision
            deletion = client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=key))
            return (put, deletion.header.revision) if deletion.deleted else None
        except grpc.RpcError:
            return None

    def finish(self) -> None:
        """Writes and deletes each key once more, so that each watch has a last event to wait for."""
        self.writers.stopped.set()
        for thread in self.writers.threads:
            thread.join()
        # The last fault may have killed a member.
        for member in self.cluster.members.values():
            member.wait_ready()
        client = Client(self.writers.endpoint(self.chooser))
        last = {key: wait_until(lambda: self.last_changes(client, key.encode()), "the last changes of %s" % key) for key in KEYS}
        self.writers.last = max(deleted for _, deleted in last.values())
        client.close()
        for watcher in self.watchers:
            watcher.goal = max(revisions[0 if watcher.spec.no_delete else 1] for key, revisions in last.items() if watcher.spec.has(key))
            if watcher.is_over():                   # it waits for a revision that will never be written
                watcher.interrupt()
        wait_until(lambda: not self.writers.reader.is_alive(), "the history is read to its end", SLOW)
        try:
            wait_until(lambda: not any(watcher.is_alive() for watcher in self.watchers), "each watch tells of the last change", SLOW)
        finally:
            late = [watcher for watcher in self.watchers if watcher.is_alive()]
            for watcher in late:
                print("# late: %s %s, at %d of %d" % (watcher.habit, watcher.spec, watcher.next, watcher.goal))
                watcher.stopped.set()
                watcher.interrupt()
        check(not self.writers.crashed, "writers ended: %s" % self.writers.crashed)
        crashed = [watcher.crashed for watcher in self.watchers if watcher.crashed]
        check(not crashed, "watchers ended: %s" % crashed[:3])

    def stop(self) -> None:
        """After a failure, no thread may run on into the next test."""
        self.writers.stopped.set()
        self.writers.last = 0
        for watcher in self.watchers:
            watcher.stopped.set()
            watcher.interrupt()
        for thread in [*self.writers.threads, self.writers.reader, *self.watchers]:
            if thread.is_alive():
                thread.join(PATIENCE)

    def judged(self) -> None:
        self.judge_known(lambda watcher: list(watcher.sessions))
        left = sum(len(watcher.sessions) for watcher in self.watchers)
        check(left == 0, "%d sessions speak of revisions that the history does not have" % left)
        check(not self.findings, "%s\n%s" % (dict(self.findings), "\n".join(self.shown[:10])))

    def summary(self) -> None:
        seen = self.seen
        print("# %d revisions, %d compactions, %d watches in %d sessions, %d events, %d times progress, %d cancelled by compaction" % (
            self.writers.past.revision, len(self.writers.past.compactions), len(self.watchers), seen["sessions"], seen["events"], seen["progress"], seen["cancelled"]))
        print("# faults (felt): %s" % ", ".join("%s %d" % item for item in sorted(self.felt.items())))
        for text, count in self.writers.errors.most_common(6):
            print("#   %6d  %s" % (count, text))
        check(seen["events"] > 100 * self.args.seconds and seen["progress"] > 0, "too little was told")
        missing = sorted(kind.kind for kind in self.kinds if not self.felt[kind.kind])
        check(len(missing) * 2 <= len(self.kinds), "these faults had no effect: %s" % ", ".join(missing))


@pytest.mark.parametrize("tier", lengths("smoke", "slow", "long"))
def test_watches_under_faults(server, seed, tier):
    plan, rusd = Plan(tier, seed), "rusd" in os.path.basename(server)
    kinds = [kind for kind in ANY_SERVER if not issubclass(kind, Links)] + [kind for kind in ANY_SERVER if kind.kind in ("isolate", "delay-one-way")]
    kinds += [kind for kind in PROCESSES if issubclass(kind, KillKind)] + [Lagging] if rusd else []
    flags = ["--max-request-bytes=500000", "--%swatch-progress-notify-interval=500ms" % ("" if rusd else "experimental-")]
    flags += ["--wal-segment-size=1MiB", "--wal-keep-size=1MiB", "--snapshot-catchup-entries=%d" % CATCHUP, "--checkpoint-interval=300ms"] if rusd else []
    with Cluster(server, 3, seed, flags, election_ms=ELECTION_MS) as cluster:
        run = Run(cluster, plan, plan.select(kinds))
        try:
            run.form()
            run.rounds()
            run.finish()
        finally:
            run.stop()
        run.judged()
        run.summary()
