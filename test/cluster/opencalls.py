"""The kinds of open calls in the model test of withdrawal.py.  Each compares what it can still do with what a fresh login may.

All keys of a call lie under one prefix, its place.  After each change, root writes the number of the step to PLACE/k and PLACE/vote/0.

test/cluster/opencalls.py
"""
from __future__ import annotations

import itertools
from typing import TYPE_CHECKING, Any

import vectors
from node import check, wait_until

if TYPE_CHECKING:
    from withdrawal_model import Session

PLACES = [b"a/", b"b/", b"c/"]
BULK_KEYS = 40                  # in each place, and far more bytes than the buffers between server and client hold
READ, WRITE, ADMIN = "read", "write", "admin"
UNAVAILABLE = 14
DENIED = "etcdserver: permission denied"
AFTER_DENIAL = "a watch has lost its permission"
LOG_IN_AGAIN = ("etcdserver: invalid auth token", "etcdserver: user name is empty")

numbers = itertools.count(1)


def message(name: str, /, **fields: Any) -> Any:
    return vectors.TYPES[name if "." in name else "etcdserverpb." + name](**fields)


def prefix(key: bytes) -> dict[str, bytes]:
    return {"key": key, "range_end": key[:-1] + b"0"}


class OpenCall:
    needs: tuple[str, ...] = (READ,)
    is_duplex = False           # it needs a transport that can send further requests
    is_lasting = True           # it stays open for further steps

    def __init__(self, session: Session, place: bytes) -> None:
        self.session, self.place, self.world = session, place, session.world
        self.call: Any = None

    def __str__(self) -> str:
        return "%s of %s on %s by %s" % (type(self).__name__, self.session, self.place.decode(), type(self.call).__name__)

    def begin(self, method: str, request: Any) -> None:
        self.call = self.session.begin(method, request, self.is_duplex)

    def is_allowed(self) -> bool:
        return all(self.session.may(need, self.place) for need in self.needs)

    def await_end(self) -> None:
        """Runs in some steps before anything is written.  A call that has lost access must end without such a cue."""

    def compare(self) -> bool:
        """Checks the call after a change.  Returns whether it still has access."""
        raise NotImplementedError

    def finish(self) -> None:
        """Checks the last of a call that has kept its access."""

    def close(self) -> None:
        if self.call:
            self.call.close()

    def check_resumable(self) -> None:
        check(self.call.end[0] == UNAVAILABLE, "a client would not resume after %s" % (self.call.end,))


class Token(OpenCall):
    """Unary requests with an old token, or on an old connection."""

    needs = ()

    def compare(self) -> bool:
        for need in (READ, WRITE, ADMIN):
            expected = self.session.may_begin(need, self.place)
            check(self.world.attempt(self.session.client, self.session.token, need, self.place) == expected, "%s is %s" % (need, "refused" if expected else "allowed"))
        return self.session.is_valid()


class Watches(OpenCall):
    """A stream that gains a watch in each step, if its transport allows that."""

    def __init__(self, session: Session, place: bytes) -> None:
        super().__init__(session, place)
        self.places: dict[int, bytes] = {}          # by watch ID
        self.seen: dict[int, int] = {}              # the latest step
        self.has_denial = False
        self.begin("Watch/Watch", self.creation(place))
        check(self.take_creation(place), "the watch is refused")

    def creation(self, place: bytes) -> Any:
        return message("WatchRequest", create_request=message("WatchCreateRequest", key=place + b"k"))

    def take_creation(self, place: bytes) -> bool:
        response = self.call.receive()
        check(response is not None and response.created, "no response to a new watch: %s %s" % (response, self.call.end))
        if not response.canceled:
            self.places[response.watch_id] = place
        return not response.canceled

    def take(self) -> None:
        response = self.call.receive()
        if response is None:
            is_last = self.has_denial and AFTER_DENIAL in self.call.end[1] and self.has_permissions()
            check(is_last or not self.session.is_valid(), "the stream has ended: %s" % (self.call.end,))
            self.check_resumable()
            self.places.clear()
            return
        check(response.watch_id in self.places, "a response for an ended watch: %s" % response)
        place = self.places[response.watch_id]
        if response.canceled:
            check(not self.session.may(READ, place) and DENIED in response.cancel_reason, "a watch is cancelled: %s" % response)
            del self.places[response.watch_id]
            self.has_denial = True
        for event in response.events:
            if event.kv.key == place + b"k":
                self.seen[response.watch_id] = int(event.kv.value)
                check(int(event.kv.value) < self.world.step or self.session.may(READ, place), "an event from after the withdrawal")

    def has_permissions(self) -> bool:
        return all(self.session.may(READ, place) for place in self.places.values())

    def await_end(self) -> None:
        """Each watch that has lost its permission is cancelled, and then the stream ends."""
        while not self.has_permissions() or (self.has_denial and not self.call.end):
            self.take()

    def compare(self) -> bool:
        self.await_end()
        while any(self.seen.get(number) != self.world.step for number in self.places):
            self.take()
        if self.places and self.call.is_duplex and self.is_lasting:
            place = self.world.chooser.choice(PLACES)
            self.call.send(self.creation(place))
            check(self.take_creation(place) == self.session.may_begin(READ, place), "a new watch on an old stream differs from a new login")
        return bool(self.places)


class SlowWatch(Watches):
    """It starts in the past, and its client reads nothing before the change."""

    is_lasting = False

    def creation(self, place: bytes) -> Any:
        return message("WatchRequest", create_request=message("WatchCreateRequest", **prefix(place), start_revision=1))


class Observer(OpenCall):
    def __init__(self, session: Session, place: bytes) -> None:
        super().__init__(session, place)
        self.begin("Election/Observe", message("v3electionpb.LeaderRequest", name=place + b"vote"))
        check(self.call.receive() is not None, "no leader is reported: %s" % (self.call.end,))

    def await_end(self) -> None:
        if self.is_allowed() or self.call.end:
            return
        check(self.call.receive() is None, "a value from after the withdrawal")
        if self.session.is_valid():
            check(self.call.end[1] == DENIED, "the stream ends with %s" % (self.call.end,))
        else:
            self.check_resumable()

    def compare(self) -> bool:
        self.await_end()
        if self.is_allowed():
            response = self.call.receive()
            check(response is not None and int(response.kv.value) == self.world.step, "the new value is missing: %s" % (self.call.end,))
        return self.is_allowed()


class KeepAlive(OpenCall):
    needs = (WRITE,)
    is_duplex = True

    def __init__(self, session: Session, place: bytes) -> None:
        super().__init__(session, place)
        self.request = message("LeaseKeepAliveRequest", ID=self.world.grant())
        self.world.as_root("KV/Put", message("PutRequest", key=place + b"leased/%d" % next(numbers), lease=self.request.ID))
        self.world.catch_up(session.member)
        self.begin("Lease/LeaseKeepAlive", self.request)
        check(self.call.receive() is not None, "no renewal: %s" % (self.call.end,))

    def await_end(self) -> None:
        if not self.session.is_valid():
            check(self.call.receive() is None, "an unrequested renewal")
            self.check_resumable()

    def compare(self) -> bool:
        if self.call.end:
            return False
        self.call.send(self.request)
        is_renewed = self.call.receive() is not None
        check(is_renewed == self.is_allowed(), "a renewal differs from a new login: %s" % (self.call.end,))
        return is_renewed


class LockWait(OpenCall):
    """It waits behind a key of root."""

    needs = (READ, WRITE)
    method, request = "Lock/Lock", "v3lockpb.LockRequest"

    def __init__(self, session: Session, place: bytes) -> None:
        super().__init__(session, place)
        self.queue = place + b"queue%d/" % next(numbers)
        self.world.as_root("KV/Put", message("PutRequest", key=self.queue + b"0"))
        self.begin(self.method, message(self.request, name=self.queue[:-1], lease=self.world.grant()))
        wait_until(lambda: self.length() == 2, "the waiter joins the queue")

    def length(self) -> int:
        return self.world.as_root("KV/Range", message("RangeRequest", **prefix(self.queue), count_only=True)).count

    def release(self) -> None:
        self.world.as_root("KV/DeleteRange", message("DeleteRangeRequest", key=self.queue + b"0"))

    def check_refused(self) -> None:
        check(self.call.receive() is None, "the lock is granted after the withdrawal")
        if self.session.certificate is None:
            check(self.call.end[1] in ((DENIED,) if self.session.is_valid() else LOG_IN_AGAIN), "the wait ends with %s" % (self.call.end,))

    def await_end(self) -> None:
        if not self.is_allowed():
            self.check_refused()
            wait_until(lambda: self.length() == 1, "the waiter's key leaves the queue")

    def compare(self) -> bool:
        if self.is_allowed():
            check(self.length() == 2, "the waiter has left the queue")
        elif not self.call.end:
            self.release()
            self.check_refused()
        return self.is_allowed()

    def finish(self) -> None:
        self.release()
        check(self.call.receive() is not None, "the lock is not granted: %s" % (self.call.end,))


class Campaign(LockWait):
    method, request = "Election/Campaign", "v3electionpb.CampaignRequest"


class RangeStream(OpenCall):
    """Its client reads only the first message before the change."""

    is_lasting = False

    def __init__(self, session: Session, place: bytes) -> None:
        super().__init__(session, place)
        self.start()
        check(self.call.receive() is not None, "the download is refused: %s" % (self.call.end,))

    def start(self) -> None:
        # The gateway has no route for it.
        self.call = self.session.begin_grpc("KV/RangeStream", message("RangeRequest", **prefix(self.place + b"bulk/")))

    def compare(self) -> bool:
        while self.call.receive() is not None:
            pass
        return self.check_download(self.call.end[0] == 0)

    def check_download(self, is_complete: bool) -> bool:
        check(is_complete == self.is_allowed(), "it completes after the withdrawal" if is_complete else "it ends with %s" % (self.call.end,))
        return is_complete


class Snapshot(RangeStream):
    needs = (ADMIN,)

    def start(self) -> None:
        self.begin("Maintenance/Snapshot", message("SnapshotRequest"))


class LargeRange(RangeStream):
    """A unary response that is still being sent."""

    def __init__(self, session: Session, place: bytes) -> None:
        OpenCall.__init__(self, session, place)
        self.call = session.begin_grpc("KV/Range", message("RangeRequest", **prefix(place + b"bulk/")))
        self.call.call.initial_metadata()

    def compare(self) -> bool:
        response = self.call.receive()
        return self.check_download(response is not None and len(response.kvs) == BULK_KEYS)


# Those that show a leak without a timeout come first.
KINDS = [Token, Watches, SlowWatch, Observer, RangeStream, Snapshot, LargeRange, KeepAlive, LockWait, Campaign]
