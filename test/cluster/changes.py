"""The one who writes: puts, transactions, deletions of ranges and leases, several at one time; the model learns what became of each.

An answer names the revision of a write.  Where no answer came, because something was killed, the store is read at that revision.  So the model has
the whole history, and each revision of it is a write that was sent.

test/cluster/changes.py
"""
from __future__ import annotations

import random
import threading
from typing import Any, Dict, List, NamedTuple, Optional, Tuple

from model import Model, content, name_of, new_value
from node import Client, Failure, check

GROUPS, IN_GROUP = "abcdef", 100
KEYS = ["%s/%02d" % (group, number) for group in GROUPS for number in range(IN_GROUP)]
CLIENTS = 3
AT_ONCE = 8
REMEMBERED = 2000               # so many writes later, one without an answer cannot come any more
LIMIT = 20.0                    # seconds for an answer; longer than a process is stopped


class Change(NamedTuple):
    """What a write does to a range of keys.  value None: it deletes them."""
    key: str
    end: Optional[str] = None
    value: Optional[str] = None
    lease: int = 0


class Write(NamedTuple):
    number: int
    changes: List[Change]
    revoked: int = 0            # the lease that it ends

    def effect(self, model: Model) -> List[Tuple[str, Optional[str], int]]:
        """Returns what it changes in the newest state of the model."""
        if self.revoked:
            return [(key, None, 0) for key in sorted(model.state) if model.state[key].lease == self.revoked]
        made: List[Tuple[str, Optional[str], int]] = []
        for key, end, value, lease in self.changes:
            if value is not None:
                made.append((key, value, lease))
            elif end is not None:
                made += [(name, None, 0) for name in sorted(model.state) if key <= name < end]
            elif key in model.state:
                made.append((key, None, 0))
        return made


class Writer(threading.Thread):
    keys, at_once, deletions = KEYS, AT_ONCE, 0.1       # deletions: how much of what it sends only deletes

    def __init__(self, model: Model, endpoint: str, chooser: random.Random) -> None:
        super().__init__(daemon=True)
        self.model, self.endpoint, self.chooser = model, endpoint, chooser
        self.count, self.lease, self.lost = 0, 0, 0
        self.open: Dict[int, Write] = {}            # by number: those of which no answer tells what became of them
        self.clients = [Client(endpoint) for _ in range(CLIENTS)]
        self.stopped = threading.Event()
        self.crashed: Optional[str] = None
        self.abandoned = False

    def abandon(self) -> None:
        """Stops without waiting for the outcome of open writes: after a failed test, the server may be gone."""
        self.abandoned = True
        self.stopped.set()

    def run(self) -> None:
        import grpc
        answered = True
        try:
            while not (self.stopped.is_set() and (answered or self.abandoned)):
                try:
                    if answered:
                        self.send_some()
                    else:
                        self.settle({})
                    answered = True
                except grpc.RpcError as error:
                    check(error.code().name in ("UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED"), "a write failed: %s %s" % (error.code().name, error.details()))
                    answered = False
                    self.lost += 1
                    self.connect()
        except Exception as error:
            self.crashed = repr(error)
            raise
        finally:
            for client in self.clients:
                client.close()

    def connect(self) -> None:
        for client in self.clients:
            client.close()
        self.stopped.wait(0.02)
        self.clients = [Client(self.endpoint) for _ in range(CLIENTS)]

    # ---- what is written ----

    def put(self, key: str, digits: float = 4) -> Change:
        """The value has 100 bytes, or so many digits more: up to 1 MB."""
        size = int(100 * 10 ** self.chooser.uniform(0, digits))
        return Change(key, None, new_value(self.count, size), self.lease if self.chooser.random() < 0.1 else 0)

    def draw(self) -> Write:
        self.count += 1
        if self.chooser.random() < 0.8:
            return Write(self.count, [self.put(self.chooser.choice(self.keys))])
        keys = sorted(self.chooser.sample(self.keys, self.chooser.randint(2, 5)))
        return Write(self.count, [self.put(key, 3) if key == keys[0] or self.chooser.random() < 0.3 else Change(key) for key in keys])

    def draw_deletion(self) -> Write:
        self.count += 1
        if self.lease and self.chooser.random() < 0.3:
            lease, self.lease = self.lease, 0
            return Write(self.count, [], lease)
        ten = "%s/%d" % (self.chooser.choice(GROUPS), self.chooser.randrange(9))
        return Write(self.count, [Change(ten, ten[:-1] + chr(ord(ten[-1]) + 1))])

    def begin(self, client: Client, write: Write) -> Any:
        message = client.message

        def put(change: Change) -> Any:
            return message("PutRequest", key=change.key.encode(), value=content(change.value), lease=change.lease)

        def delete(change: Change) -> Any:
            return message("DeleteRangeRequest", key=change.key.encode(), range_end=(change.end or "").encode())
        if write.revoked:
            return client.begin("Lease/LeaseRevoke", message("LeaseRevokeRequest", ID=write.revoked), LIMIT)
        if len(write.changes) == 1:
            change, = write.changes
            return client.begin("KV/DeleteRange", delete(change), LIMIT) if change.value is None else client.begin("KV/Put", put(change), LIMIT)
        ops = [message("RequestOp", request_delete_range=delete(c)) if c.value is None else message("RequestOp", request_put=put(c)) for c in write.changes]
        return client.begin("KV/Txn", message("TxnRequest", success=ops), LIMIT)

    # ---- what became of it ----

    def send_some(self) -> None:
        """Sends several writes at one time, or one that only deletes."""
        if not self.lease:
            lease = self.chooser.randrange(1, 1 << 60)
            self.clients[0].call("Lease/LeaseGrant", self.clients[0].message("LeaseGrantRequest", ID=lease, TTL=3600), LIMIT)
            self.lease = lease
        alone = self.chooser.random() < self.deletions
        writes = [self.draw_deletion()] if alone else [self.draw() for _ in range(self.chooser.randint(1, self.at_once))]
        self.open.update((write.number, write) for write in writes)
        calls = [(self.begin(self.chooser.choice(self.clients), write), write) for write in writes]
        answers = {call.result().header.revision: write for call, write in calls if call.exception() is None and not alone}
        self.settle(answers)
        for call, _ in calls:
            call.result()

    def settle(self, answers: Dict[int, Write]) -> None:
        """Tells the model of all revisions up to the newest.  answers: those that are known."""
        client = self.clients[0]
        newest = max(answers) if answers else client.range(b"a", count_only=True, timeout=LIMIT).header.revision
        check(newest >= self.model.revision, "the store went back from revision %d to %d" % (self.model.revision, newest))
        for revision in range(self.model.revision + 1, newest + 1):
            write = answers.get(revision) or self.find(client, revision)
            self.open.pop(write.number, None)
            self.model.write(write.effect(self.model))
        for number in [number for number in self.open if number < self.count - REMEMBERED]:
            del self.open[number]

    def find(self, client: Client, revision: int) -> Write:
        """Finds the write that made a revision."""
        kvs = client.range(b"a", b"\0", revision=revision, min_mod_revision=revision, max_mod_revision=revision, timeout=LIMIT).kvs
        if kvs:
            number = name_of(kvs[0].value).split(":")[0]
            if number.isdigit() and int(number) in self.open:
                return self.open[int(number)]
            raise Failure("revision %d has a value that nobody wrote: %s" % (revision, name_of(kvs[0].value)))
        there = {kv.key.decode() for kv in client.range(b"a", b"\0", revision=revision, keys_only=True, timeout=LIMIT).kvs}
        gone = set(self.model.state) - there
        # The revision has no put, so a lost transaction that deletes the same keys did not make it.  Of deletions with the same effect the newest
        # is taken: an older one may still be applied later.
        for write in reversed(self.open.values()):
            if gone and {(key, value) for key, value, _ in write.effect(self.model)} == {(key, None) for key in gone}:
                return write
        raise Failure("revision %d has lost %s, and no deletion explains it" % (revision, sorted(gone)))
