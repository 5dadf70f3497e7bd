"""Corruption of the data file never reaches a client, and the member reports it.

The tests overwrite the file.  To the server, that is the same as a page that the kernel evicts and
then reads back with other contents.

test/cluster/bitrot.py
"""
from __future__ import annotations

import contextlib
import os
import struct
import tempfile
from collections.abc import Callable, Iterator

import pytest

from bad_pages import KEYS, VICTIM, connect, data_file, expect_data_loss, expect_failed_get, fill, overwrite, rot_value, value_of
from cluster import TIMERS_MS, Cluster, Member
from frames import DATA, SETTINGS, WINDOW_UPDATE, Frames, frame
from node import Client, Node, check, error_of, standing_still, wait_until
from witnesses import two, wait_well

pytestmark = [pytest.mark.slow, pytest.mark.dedicated, pytest.mark.disk]

PAGE_BYTES, PAGE_INNER = 8192, 2
SETTINGS_INITIAL_WINDOW_SIZE = 4
Fault = Callable[[Node], None]


def read_all(node: Node) -> None:
    with connect(node) as client:
        check(len(client.range(b"key/", b"m").kvs) == KEYS + 1, "keys are missing")


def restart(node: Node) -> None:
    node.stop()
    node.start()


def start_corrupt(node: Node) -> None:
    """Does not wait for health, because the pager's read-ahead may find the bad page before any client does."""
    def serves() -> bool:
        with connect(node) as client:
            return not error_of(client.range, b"key/0001")
    node.launch()
    wait_until(serves, "the member serves an intact key")


@contextlib.contextmanager
def stored(program: str) -> Iterator[Node]:
    """Yields a single member whose pages are all in the data file, and have been read once."""
    with Node(program) as node:
        fill(node)
        restart(node)
        read_all(node)
        yield node


# ---- faults ----


def rot_inner_pages(node: Node) -> None:
    overwrite(node, lambda data: [at + PAGE_BYTES - 4 for at in range(0, len(data), PAGE_BYTES)
                                  if data[at + 4] == PAGE_INNER and b"key/15" in data[at:at + PAGE_BYTES]])


def truncate(node: Node) -> None:
    with open(data_file(node), "r+b") as file:
        file.truncate(file.read().index(b"<%s:good>" % VICTIM) // PAGE_BYTES * PAGE_BYTES)


# ---- expectations ----


def expect_report(node: Node) -> None:
    def reports() -> bool:
        with connect(node) as client, contextlib.suppress(client.grpc.RpcError):
            errors = client.call("Maintenance/Status", client.message("StatusRequest")).errors
            return any("the data file is corrupt" in error for error in errors)
        return False
    wait_until(reports, "the status reports the corruption", every=0.05)
    check(node.get("/readyz")[0] == 503, "a corrupt member is ready")
    node.tells("a page of the data file is corrupt", "the server log does not report the corruption")


# ---- one member ----

@pytest.mark.parametrize("fault", [pytest.param(rot_value, marks=pytest.mark.smoke), rot_inner_pages, truncate])
def test_while_running(fault: Fault, program: str) -> None:
    with stored(program) as node:
        fault(node)
        expect_failed_get(node)
        expect_report(node)


def test_reader_exits_first(program: str) -> None:
    """The slot of the backend that found the page is reused before the pager runs."""
    with stored(program) as node:
        rot_value(node)
        with standing_still(*node.of_kind("pager")):
            expect_failed_get(node)
            for _ in range(2):
                wait_until(lambda: not node.of_kind("backend"), "the backend exits")
                with connect(node) as client:
                    client.range(b"key/0001")
        expect_report(node)


def test_large_value(program: str) -> None:
    """The response has begun when the server reaches the bad page, so it can only reset the stream."""
    with stored(program) as node, connect(node) as client:
        rot_value(node, b"large")
        error = error_of(client.range, b"large")
        check(error is not None and error[0] == "INTERNAL", "expected a reset, got %s" % (error,))
        expect_report(node)


def test_while_stopped(program: str) -> None:
    """A stopped member is corrupted, and remembers it across a restart."""
    with stored(program) as node:
        node.stop()
        rot_value(node)
        start_corrupt(node)
        expect_failed_get(node)
        expect_report(node)
        node.stop()
        node.launch()
        expect_report(node)
        with connect(node) as client:
            check(client.range(b"key/0001").kvs[0].value == value_of(b"key/0001"), "an intact key is unreadable")


def test_control_copy(program: str) -> None:
    """The older copy is corrupt.  The member does not need it, but must not keep quiet."""
    warning = "one copy of the control record is invalid"
    with stored(program) as node:
        path = os.path.join(node.stored, "control")
        with connect(node) as client:
            client.put(b"another checkpoint", b"x")
        with open(path, "rb") as file:
            before = file.read()
        node.stop()
        check(not node.logged(warning), "an intact control file was reported")
        with open(path, "r+b") as file:
            half = len(before) // 2
            os.pwrite(file.fileno(), b"EVIL", 0 if file.read(half) == before[:half] else half)
        node.start()
        node.tells(warning, "the invalid copy was not reported")
        read_all(node)


def hash_all(client: Client) -> None:
    client.hash()


def back_up(client: Client) -> None:
    for part in client.stream("Maintenance/Snapshot", client.message("SnapshotRequest")):
        check(b"EVIL" not in part.blob, "a backup contains a corrupt value")


def watch_history(client: Client) -> None:
    send, responses = client.duplex("Watch/Watch")
    send(client.message("WatchRequest", create_request={"key": VICTIM, "start_revision": 1}))
    for response in responses:
        check(not response.events and not response.canceled, "the watch did not fail: %s" % response)


@pytest.mark.parametrize("read", [hash_all, back_up, watch_history])
def test_reader_fails(read: Callable[[Client], None], program: str) -> None:
    with stored(program) as node, connect(node) as client:
        rot_value(node)
        expect_data_loss(error_of(read, client))
        expect_report(node)


def test_corrupt_role(program: str) -> None:
    with Node(program) as node:
        with connect(node) as client:
            client.call("Auth/RoleAdd", client.message("AuthRoleAddRequest", name="r"))
            client.call("Auth/RoleGrantPermission", client.message("AuthRoleGrantPermissionRequest", name="r",
                                                                   perm={"key": b"." * 5000 + value_of(b"role")}))
        restart(node)
        request = client.message("AuthRoleGetRequest", role="r")
        with connect(node) as client:
            client.call("Auth/RoleGet", request)
        rot_value(node, b"role")
        with connect(node) as client:
            expect_data_loss(error_of(client.call, "Auth/RoleGet", request))
        expect_report(node)


class SlowClient(Frames):
    received = b""

    def take(self, kind: int, flags: int, stream: int, payload: bytes) -> None:
        if kind == DATA:
            self.received += payload
        else:
            super().take(kind, flags, stream, payload)


def test_slow_list(program: str) -> None:
    """Flow control stops the list in the middle of a leaf, and then all values change."""
    window = 20000
    with stored(program) as node, connect(node) as client, SlowClient(node.client) as slow:
        slow.socket.sendall(frame(SETTINGS, 0, 0, struct.pack(">HI", SETTINGS_INITIAL_WINDOW_SIZE, window)))
        stream = slow.open("KV/Range", client.message("RangeRequest", key=b"key/", range_end=b"key0"), more=False)
        slow.read(lambda: len(slow.received) == window, "the list fills the window")
        rot_value(node, rb"key/\d+")
        slow.socket.sendall(frame(WINDOW_UPDATE, 0, stream, struct.pack(">I", 1 << 30)))
        slow.read(lambda: stream in slow.ends, "the list ends")
        check(b"EVIL" not in slow.received, "the list contains a corrupt value")
        check(slow.received.count(b":good>") < KEYS, "the list was complete before the fault")
        expect_report(node)


def expect_applier_stop(node: Node) -> None:
    check(node.wait() != 0, "the member exited without an error")
    node.tells("the applier needs a corrupt page", "the server log does not explain the exit")


def test_write_to_corrupt_page(program: str) -> None:
    """The page must not get a fresh checksum, also when the WAL is replayed."""
    with stored(program) as node, connect(node) as client:
        rot_value(node)
        check(error_of(client.put, VICTIM + b"+", b"x"), "a write to a corrupt page was acknowledged")
        expect_applier_stop(node)
        node.launch()
        expect_applier_stop(node)


# ---- clusters ----

# A repair would end the reports within milliseconds.  data_repair.py tests the default.
NO_REPAIR = ["--corrupt-mend=false"]


def corrupt_member(cluster: Cluster, leads: bool, stopped: bool = False) -> tuple[Member, Member]:
    """Returns the corrupt member and an intact one."""
    victim, other = cluster.members["m0"], cluster.members["m1"]
    fill(victim)
    victim.stop()
    if stopped:
        rot_value(victim)
    start_corrupt(victim)
    cluster.lead(victim.name if leads else other.name)
    if not stopped:
        read_all(victim)
        rot_value(victim)
    expect_failed_get(victim)
    expect_report(victim)
    wait_until(lambda: cluster.leader() not in (None, victim.name), "an intact member leads", every=0.05)
    return victim, other


def expect_service_without(victim: Member, other: Member) -> None:
    with connect(other) as client:
        wait_until(lambda: not error_of(client.put, VICTIM + b"+", b"x"), "the cluster accepts a write")
        expect_applier_stop(victim)
        wait_until(lambda: not error_of(client.put, b"after", b"x"), "the cluster survives the exit")
        check(client.range(VICTIM, serializable=True).kvs[0].value == value_of(VICTIM), "the corruption has spread")


@pytest.mark.parametrize("leads, stopped", [(True, False), (False, False), (False, True)], ids=["running-leader", "running-follower", "stopped-follower"])
def test_three_members(leads: bool, stopped: bool, program: str) -> None:
    with Cluster(program, 3, flags=NO_REPAIR) as cluster:
        cluster.start()
        expect_service_without(*corrupt_member(cluster, leads, stopped))


def test_two_and_witness(program: str) -> None:
    with tempfile.TemporaryDirectory(prefix="rusd-witness.") as directory, two(program, "file://" + directory, NO_REPAIR, election_ms=TIMERS_MS) as cluster:
        wait_well(cluster)
        expect_service_without(*corrupt_member(cluster, leads=True))
