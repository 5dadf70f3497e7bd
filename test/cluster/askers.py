"""Clients that ask a store for everything that it can tell, and compare each answer with the model.

test/cluster/askers.py
"""
from __future__ import annotations

import collections
import hashlib
import random
import threading
import time
from typing import Any, Callable, Dict, List, Optional, Tuple

from changes import GROUPS, IN_GROUP, KEYS
from model import CREATE, KEY, MOD, VALUE, VERSION, Answer, Model, Query, answer_of, event_of
from node import Client, Failure, check, text_of
from past import Session, Spec, Told, judge

LIMIT = 30.0                    # seconds for an answer
HELD = 60                       # revisions that are written while a slow reader stands still
KEPT = 300                      # revisions that a compaction leaves
COMPACTED = ("OUT_OF_RANGE", "etcdserver: mvcc: required revision has been compacted")
# A read that was ended to make room, before its answer had begun and after that.
ENDED = [("RESOURCE_EXHAUSTED", "rusd: a slow read was canceled to free memory or disk space: retry it with fewer keys per request"),
         ("INTERNAL", "Received RST_STREAM with error code 2")]
GONE = ("UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED")        # a process was killed, or stands still


def difference(got: Answer, expected: Answer) -> str:
    """Says where an answer is wrong first."""
    if (got.count, got.more, len(got.found)) != (expected.count, expected.more, len(expected.found)):
        return "count, more and number of keys are %s, not %s" % ((got.count, got.more, len(got.found)), (expected.count, expected.more, len(expected.found)))
    return next("key %d is %s, not %s" % (i, a, b) for i, (a, b) in enumerate(zip(got.found, expected.found)) if a != b)


class Hashes:
    """What HashKV has answered.  The same revision after the same compaction always has the same hash."""

    def __init__(self) -> None:
        self.known: Dict[Tuple[int, int], int] = {}
        self.again = 0

    def tell(self, reply: Any) -> None:
        place = reply.hash_revision, reply.compact_revision
        self.again += place in self.known
        known = self.known.setdefault(place, reply.hash)
        check(known == reply.hash, "HashKV of revision %d, compacted at %d, was %d and is %d" % (*place, known, reply.hash))


class Asker(threading.Thread):
    """One client.  kinds: names of the methods below that it uses, in turns drawn by lot."""

    def __init__(self, model: Model, hashes: Hashes, endpoint: str, chooser: random.Random, kinds: List[str]) -> None:
        super().__init__(daemon=True)
        self.model, self.hashes, self.endpoint, self.chooser, self.kinds = model, hashes, endpoint, chooser, kinds
        self.client = Client(endpoint, window=1 << 20)
        self.stopped = threading.Event()
        self.hashed = 0                             # the revision whose hash is asked for again next time
        self.done: collections.Counter[str] = collections.Counter()
        self.crashed: Optional[str] = None

    def run(self) -> None:
        import grpc
        while not self.stopped.is_set():
            kind = self.chooser.choice(self.kinds)
            ask: Callable[[], None] = getattr(self, kind)
            try:
                ask()
                self.done[kind] += 1
            except grpc.RpcError as error:
                told = error.code().name, text_of(error)
                if told[0] not in GONE and told not in [COMPACTED, *ENDED]:
                    self.crashed = "%s: %s %s" % (kind, *told)
                    return
                self.done["compacted" if told == COMPACTED else "ended" if told in ENDED else "gone"] += 1
                self.client.close()
                self.stopped.wait(0.02)
                self.client = Client(self.endpoint, window=1 << 20)
            except Exception as error:
                self.crashed = "%s: %s" % (kind, error if isinstance(error, Failure) else repr(error))
                return
        self.client.close()

    # ---- what is asked ----

    def past(self) -> int:
        """Returns a revision that was not compacted a moment ago."""
        return self.chooser.randint(max(2, self.model.compacted(time.monotonic())), max(2, self.model.revision))

    def span(self) -> Tuple[str, Optional[str]]:
        group, ten = self.chooser.choice(GROUPS), self.chooser.randrange(IN_GROUP // 10)
        return self.chooser.choice([(self.chooser.choice(KEYS), None), (group + "/", group + "0"), ("%s/%d" % (group, ten), "%s/%d:" % (group, ten)), (group + "/50", "")])

    def query(self) -> Query:
        chance = self.chooser.random
        query = Query(*self.span(), limit=self.chooser.choice([0, 1, 7, 50]), target=self.chooser.choice([KEY, KEY, VERSION, CREATE, MOD, VALUE]), down=chance() < 0.3,
                      keys_only=chance() < 0.3, count_only=chance() < 0.1)
        if chance() < 0.2:
            return query._replace(least_mod=self.past(), most_create=self.past())
        return query

    def compare(self, query: Query, reply: Any, now: int, asked: int = 0) -> None:
        """now: the newest revision at the time of the answer."""
        check(self.model.reach(now), "the writer did not get to revision %d, which an answer names" % now)
        revision = asked or now
        got, expected = answer_of(reply), self.model.answer(query, revision)
        if got != expected:
            raise Failure("%s at revision %d (answered at %d): %s" % (query, revision, now, difference(got, expected)))

    def range(self) -> None:
        query, revision = self.query(), self.chooser.choice([0, 0, self.past()])
        reply = self.client.call("KV/Range", self.client.message("RangeRequest", revision=revision, **query.fields()), LIMIT)
        self.compare(query, reply, reply.header.revision, revision)

    def transaction(self) -> None:
        message = self.client.message
        queries = [(self.query(), self.chooser.choice([0, self.past()])) for _ in range(4)]
        ops = [message("RequestOp", request_range=message("RangeRequest", revision=revision, **query.fields())) for query, revision in queries]
        reply = self.client.call("KV/Txn", message("TxnRequest", success=ops), LIMIT)
        for (query, revision), part in zip(queries, reply.responses):
            self.compare(query, part.response_range, reply.header.revision, revision)

    def hash(self) -> None:
        """Every second time it asks for the same revision again.  By chance that seldom happens before the next compaction."""
        revision = self.hashed or self.past()
        self.hashed = 0 if self.hashed else revision
        self.hashes.tell(self.client.call("Maintenance/HashKV", self.client.message("HashKVRequest", revision=revision), LIMIT))

    def watch(self) -> None:
        """Reads the past of a range as events."""
        start, newest, (key, end) = self.past(), self.model.revision, self.span()
        spec = Spec(key, end, previous=self.chooser.random() < 0.5)
        last = max((event.revision for event in self.model.events(spec, start, newest)), default=0)
        if last == 0:
            return
        session = Session(spec, start)
        send, call = self.client.duplex("Watch/Watch")
        send(self.client.message("WatchRequest", create_request=self.client.message(
            "WatchCreateRequest", key=key.encode(), range_end=b"" if end is None else end.encode() or b"\0", start_revision=start, prev_kv=spec.previous)))
        try:
            for reply in call:
                if not reply.created:
                    session.told.append(Told(time.monotonic(), reply.header.revision, tuple(event_of(event) for event in reply.events), reply.compact_revision))
                if reply.canceled or session.end() >= last:
                    break
        finally:
            send(None)
            call.cancel()
        check(self.model.reach(session.end()), "the writer did not get to revision %d, which a watch tells of" % session.end())
        found = judge(self.model, session)
        check(not found, "%s from %d: %s" % (spec, start, found[:1]))

    # ---- slowly ----

    def stand_still(self) -> None:
        """Until others have written a good deal."""
        goal = self.model.revision + HELD
        while not self.stopped.is_set() and self.model.revision < goal:
            self.stopped.wait(0.05)

    def slow_range(self) -> None:
        """Stands still in the middle of an answer with many keys."""
        key, end = self.chooser.choice([("a", ""), ("b/", "d0")])
        revision, merged = self.chooser.choice([0, self.past()]), self.client.message("RangeResponse")
        pause = self.chooser.randint(1, 40)
        for number, part in enumerate(self.client.stream("KV/RangeStream", self.client.message("RangeRequest", revision=revision, **Query(key, end).fields()), 2 * LIMIT)):
            merged.MergeFrom(part.range_response)
            if number == pause:
                self.stand_still()
        self.compare(Query(key, end), merged, merged.header.revision, revision)

    def slow_snapshot(self) -> None:
        """Stands still in the middle of a snapshot, whose last bytes are the hash of all others."""
        digest, last, pause = hashlib.sha256(), b"", self.chooser.randint(1, 100)
        for number, part in enumerate(self.client.stream("Maintenance/Snapshot", self.client.message("SnapshotRequest"), 2 * LIMIT)):
            last += part.blob
            digest.update(last[:-32])
            last = last[-32:]
            if number == pause:
                self.stand_still()
        check(digest.digest() == last, "a snapshot does not have the hash that it ends with")

    # ---- upkeep ----

    def compact(self) -> None:
        """Most of the time there is nothing to compact yet."""
        revision = self.model.revision - KEPT
        if revision > self.model.compacted(time.monotonic()) + KEPT // 2:
            self.model.compact(time.monotonic(), revision)
            self.client.call("KV/Compact", self.client.message("CompactionRequest", revision=revision, physical=self.chooser.random() < 0.5), LIMIT)
        self.stopped.wait(0.1)

    def defragment(self) -> None:
        self.client.call("Maintenance/Defragment", self.client.message("DefragmentRequest"), LIMIT)
        self.stopped.wait(1)
