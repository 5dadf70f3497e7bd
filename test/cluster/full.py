"""A store that has reached its quota goes on serving what exists, cleans itself, and takes new keys again without a command.

test/cluster/full.py
"""
from __future__ import annotations

import collections
import os
import pathlib
import random
import signal
import threading
from collections.abc import Callable
from typing import Any

import pytest

from cluster import Cluster, Member
from node import PATIENCE, Client, Node, check, error_of, kill_together, noise, send, wait_until
from paste import logged, obey
from volumes import error_of_write, tmpfs

pytestmark = pytest.mark.slow

QUOTA = 16 << 20
FLAGS = ["--quota-history=1s", "--checkpoint-interval=1s"]
SMALL = "--quota-backend-bytes=%d" % QUOTA
FULL = ("RESOURCE_EXHAUSTED", "etcdserver: mvcc: database space exceeded")
HEARTBEATS = 300


def alarms(client: Client) -> list[int]:
    return [alarm.memberID for alarm in client.call("Maintenance/Alarm", client.message("AlarmRequest")).alarms]


def fill(client: Client) -> int:
    """Puts new keys until one is refused.  Returns how many there are."""
    for number in range(10000):
        error = error_of(client.put, b"/much/%05d" % number, os.urandom(50000))
        if error is not None:
            check(error == FULL, "a new key is refused with %s" % (error,))
            return number
    check(False, "the store is never full")
    return 0


def writes_without_end(client: Client) -> None:
    """A tenant replaces a value again and again, until it has had its part of the reserve."""
    def is_refused() -> bool:
        error = error_of(client.put, b"/tenant/a", os.urandom(400000))
        check(error in (None, FULL), "a tenant's put fails with %s" % (error,))
        return error is not None
    wait_until(is_refused, "who writes without end is refused", every=0.005)


def goes_on(client: Client) -> None:
    """Heartbeats, and a leader whose key goes with its lease and comes back."""
    for number in range(HEARTBEATS):
        client.put(b"/nodes/a", noise(500, number))
    lease = client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", TTL=60)).ID
    client.call("KV/Put", client.message("PutRequest", key=b"/service/leader", value=b"b", lease=lease))
    client.call("Lease/LeaseRevoke", client.message("LeaseRevokeRequest", ID=lease))
    check(client.range(b"/service/leader").count == 0, "the key goes with its lease")
    client.put(b"/service/leader", b"c")


def coordinates(client: Client) -> None:
    """Kubernetes creates the key of its compactions.  A new object is refused, however it is created."""
    def create(key: bytes, length: int) -> tuple[str, str] | None:
        missing = client.message("Compare", target=0, result=0, key=key, version=0)
        put = client.message("RequestOp", request_put=client.message("PutRequest", key=key, value=b"0" * length))
        return error_of(client.call, "KV/Txn", client.message("TxnRequest", compare=[missing], success=[put]))
    check(create(b"compact_rev_key", 1) is None, "a key of clients that coordinate is refused")
    check(create(b"/pods/a", 300) == FULL, "a new object is taken")


def comes_back(client: Client) -> None:
    """After the deletion of what was too much nobody has to do anything."""
    client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=b"/much/", range_end=b"/much0"))
    wait_until(lambda: error_of(client.put, b"/new", b"1") is None, "new keys are taken again")
    wait_until(lambda: alarms(client) == [], "the alarm ends")


def test_alone(server: str) -> None:
    """A single node is filled and recovers, twice."""
    with Node(server, FLAGS + [SMALL]) as node:
        client = Client(node.endpoint)
        client.put(b"/nodes/a", b"0" * 500)
        client.put(b"/service/leader", b"a")
        client.put(b"/tenant/a", os.urandom(400000))
        for turn in range(2):
            keys = fill(client)
            print("# turn %d: full with %d keys of 50 kB" % (turn, keys))
            check(len(alarms(client)) == 1, "the member says that it is full")
            writes_without_end(client)
            coordinates(client)
            goes_on(client)
            check(error_of(client.put, b"/new too", b"1") == FULL, "new keys stay refused")
            comes_back(client)
        client.close()


def fill_with_history(client: Client) -> int:
    """Returns a revision that has a key which was deleted afterwards."""
    revision = client.put(b"/precious", b"1").header.revision
    client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=b"/precious"))
    while not alarms(client):
        check(error_of(client.put, b"/tenant/a", os.urandom(400000)) in (None, FULL), "a put fails")
    return revision


def has_precious(client: Client, revision: int) -> bool:
    return error_of(client.call, "KV/Range", client.message("RangeRequest", key=b"/precious", revision=revision)) is None


@pytest.mark.parametrize("retention", [["--auto-compaction-retention=72h"], ["--auto-compaction-mode=revision", "--auto-compaction-retention=1000"],
                                       ["--auto-compaction-retention=72h", "--archive-command=false"]], ids=["periodic", "revision", "failing-archive"])
def test_retention(server: str, ctl: str, retention: list[str]) -> None:
    """[consensus-33] Without the retention, the leader would compact at every tick."""
    with Node(server, [SMALL, "--quota-history=0s", *retention]) as node:
        client = Client(node.endpoint)
        revision = fill_with_history(client)
        logged(node, "compaction-command")
        check(has_precious(client, revision), "the history is cut")
        client.close()
        node.stop()
        advised = sum("compaction-command" in line for line in node.log())
        node.start()
        client = Client(node.endpoint)
        wait_until(lambda: sum("compaction-command" in line for line in node.log()) > advised, "the advice is repeated")
        check(error_of(client.put, b"/new", b"1") == FULL, "a new key is taken")
        check(has_precious(client, revision), "the history is cut after a restart")
        obey(ctl, logged(node, "usage-command"), node.directory)
        obey(ctl, logged(node, "compaction-command"), node.directory)
        wait_until(lambda: error_of(client.put, b"/new", b"1") is None, "new keys are taken again")
        client.close()


def test_retention_with_archive(server: str, tmp_path: pathlib.Path) -> None:
    """[consensus-33] The leader compacts as far as the archive has come."""
    flags = [SMALL, "--quota-history=0s", "--auto-compaction-retention=72h", "--archive-dir=%s" % tmp_path, "--archive-timeout=1s"]
    with Node(server, flags) as node:
        client = Client(node.endpoint)
        revision = client.put(b"/precious", b"1").header.revision
        for _ in range(38):
            client.put(b"/tenant/a", os.urandom(400000))
        wait_until(lambda: not has_precious(client, revision), "archived history is compacted")
        compacted = node.metrics()["etcd_debugging_mvcc_compact_revision"]
        check(compacted <= node.metrics()["rusd_archive_revision"], "the compaction is ahead of the archive")
        client.close()


@pytest.mark.parametrize("mode", ["serve", "etcd"])
def test_never_full(server: str, mode: str) -> None:
    """The store was filled and emptied four times since its last checkpoint.  After a crash, all that is applied again at once."""
    with Node(server, [*FLAGS, SMALL, "--quota-mode=" + mode, "--checkpoint-interval=60s"]) as node:
        client = Client(node.endpoint)
        client.put(b"/nodes/a", b"0")
        for _ in range(4):
            for number in range(200):
                client.put(b"/much/%03d" % number, os.urandom(50000))
            revision = client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=b"/much/", range_end=b"/much0")).header.revision
            client.call("KV/Compact", client.message("CompactionRequest", revision=revision, physical=True))
        client.close()
        for turn in range(3):
            node.stop(signal.SIGKILL)
            node.start()
            client = Client(node.endpoint)
            for number in range(50):
                client.put(b"/nodes/a", b"%0500d" % number)
                client.put(b"/new/%d/%d" % (turn, number), b"1")
            check(alarms(client) == [], "there is an alarm")
            client.close()
        check(not node.logged("of the quota is used"), "the log says that little is left")


@pytest.mark.parametrize("emptied", [True, False])
def test_checkpoint_over_the_quota(server: str, emptied: bool) -> None:
    """What counts is the size after the replay.  A crash during a replay leaves such a checkpoint even with an unchanged quota."""
    with Node(server, ["--quota-mode=etcd", "--checkpoint-interval=1h"]) as node:
        client = Client(node.endpoint)
        for number in range(40):
            client.put(b"/much/%03d" % number, os.urandom(500000))
        client.close()
        node.stop()
        node.start()
        client = Client(node.endpoint)
        if emptied:
            revision = client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=b"/much/", range_end=b"/much0")).header.revision
            client.call("KV/Compact", client.message("CompactionRequest", revision=revision, physical=True))
        client.close()
        node.stop(signal.SIGKILL)
        node.flags.append(SMALL)
        node.start()
        client = Client(node.endpoint)
        if emptied:
            client.put(b"/nodes/a", b"0")
            wait_until(lambda: client.call("Maintenance/Status", client.message("StatusRequest")).dbSize < QUOTA // 4, "dbSize falls")
            client.put(b"/nodes/a", b"1")
            check(alarms(client) == [], "there is an alarm")
        else:
            check(error_of(client.put, b"/nodes/a", b"0") == FULL, "the first put passes the quota")
            wait_until(lambda: alarms(client), "an alarm")
        client.close()


def test_one_small_member(server: str) -> None:
    """The others have room.  All judge alike, also after a crash of the small one."""
    with Cluster(server, 3, flags=FLAGS) as cluster:
        small = cluster.members["m0"]
        small.flags.append(SMALL)
        cluster.start()
        client = Client(cluster.members["m1"].endpoint)
        client.put(b"/nodes/a", b"0" * 500)
        client.put(b"/service/leader", b"a")
        fill(client)
        check(alarms(client) == [small.told_status().header.member_id], "the small member says that it is full")
        small.stop(signal.SIGKILL)
        goes_on(client)
        cluster.start([small])
        goes_on(client)
        comes_back(client)
        cluster.hashes_agree()
        client.close()


def asks_until_told(clients: list[Client], method: str, request: Any) -> bool:
    """Asks one member after the other.  Returns False if the store is full."""
    def told() -> list[object] | None:
        for client in clients:
            error = error_of(client.call, method, request, timeout=5)
            if error in (None, FULL):
                return [error]
        return None
    return wait_until(told, "a member answers %s" % method)[0] is None


def kills_at_each_step(clients: list[Client], members: list[Member], lap: int, kill: Callable[[int], None]) -> None:
    """Kills when the store gets full, when it cleans itself, and when the alarm ends."""
    def put(key: bytes, value: bytes) -> bool:
        return asks_until_told(clients, "KV/Put", clients[0].message("PutRequest", key=key, value=value))

    def goes_on_for(step: int) -> None:
        for number in range(100):
            check(put(b"/nodes/a", b"%d %d %0500d" % (lap, step, number)), "a heartbeat is refused")
        wait_until(lambda: error_of(clients[0].range, b"/nodes/a") is None, "it reads again")
        check(clients[0].range(b"/nodes/a").kvs[0].value == b"%d %d %0500d" % (lap, step, 99), "an answered heartbeat is lost")

    def cleaned() -> int:
        return sum("compacting history because" in line for member in members for line in member.log())

    keys = 0
    while put(b"/much/%05d" % keys, os.urandom(50000)):
        keys += 1
    kill(0)
    goes_on_for(0)
    before = cleaned()
    wait_until(lambda: put(b"/nodes/b", b"1") and cleaned() > before, "it cleans itself", every=0.005)
    kill(1)
    goes_on_for(1)
    check(clients[0].range(b"/much/", b"/much0", count_only=True).count >= keys, "an answered write is lost")
    asks_until_told(clients, "KV/DeleteRange", clients[0].message("DeleteRangeRequest", key=b"/much/", range_end=b"/much0"))
    wait_until(lambda: put(b"/new", b"1"), "new keys are taken again")
    kill(2)
    goes_on_for(2)
    wait_until(lambda: put(b"/much/again", b"1"), "new keys are taken")


def comes_late(member: Member, kind: str, seconds: float) -> None:
    """A process stands still while the others go on."""
    pids = wait_until(lambda: member.of_kind(kind), "%s has a %s" % (member.name, kind))
    send(pids, signal.SIGSTOP)
    threading.Event().wait(seconds)
    send(pids, signal.SIGCONT)


def test_kills(program: str) -> None:
    """One member has a full disk, another one a small quota.  Processes of every kind are killed, and whole members."""
    with tmpfs() as place:
        flags = [*FLAGS, "--wal-segment-size=8MiB", "--wal-keep-size=0"]
        with Cluster(program, 3, flags=flags) as cluster:
            members = list(cluster.members.values())
            members[0].data = os.path.join(place, "data")
            members[1].flags.append(SMALL)
            cluster.start()
            clients = [Client(member.endpoint) for member in members[1:]]
            clients[0].put(b"/nodes/a", b"0" * 500)
            clients[0].put(b"/nodes/b", b"0")
            killed = set()

            def one_process_of_each(_: int) -> None:
                for member in members:
                    wait_until(lambda member=member: member.of_kind("applier"), "%s recovers" % member.name)
                    processes = member.processes()
                    # There are only nine kills, and a spare backend must not take that of an essential process.
                    pid = min(processes, key=lambda pid: (processes[pid] in killed, processes[pid] == "pooled", processes[pid]))
                    killed.add(processes[pid])
                    send([pid], signal.SIGKILL)

            def a_member(step: int) -> None:
                killed_now = members[(step + 1) % 3]
                kill_together([killed_now], random.Random(step))
                killed_now.launch()
                if killed_now is not members[0]:            # that one serves when it has room
                    killed_now.wait_ready()

            with open(os.path.join(place, "foreign"), "wb", buffering=0) as foreign:
                while error_of_write(foreign) is None:
                    pass
            kills_at_each_step(clients, members, 0, one_process_of_each)
            print("# killed: %s" % ", ".join(sorted(killed)))
            check(killed >= {"applier", "checkpointer", "pager", "raft", "walwriter"}, "not every kind of process is killed")
            kills_at_each_step(clients, members, 1, a_member)
            os.unlink(foreign.name)
            members[0].stop(signal.SIGKILL)                 # else it may ask for the state of another one only a minute later
            members[0].launch()
            comes_late(members[0], "checkpointer", 2)       # the log must not fill the room that the next checkpoint needs
            members[0].wait_ready()
            cluster.hashes_agree(2 * PATIENCE)
            for client in clients:
                client.close()


def reads_slowly(client: Client) -> Callable[[], None]:
    """Begins to take a copy of the whole store.  Returns a function that takes the rest."""
    copy = client.stream("Maintenance/Snapshot", client.message("SnapshotRequest"))
    next(copy)

    def rest() -> None:
        ended = error_of(lambda: collections.deque(copy, 0))
        check(ended is None, "the copy ends with %s" % (ended,))
    return rest


def test_full_disk(program: str) -> None:
    """The same without a quota, on a disk of 64 MiB.  Somebody saves a copy of the store before he deletes anything."""
    with tmpfs() as place:
        # A directory may take only a part of the reserve in the time of the history.  So all heartbeats together are shorter than this
        # part, however fast the machine writes them.  What fills the disk is the pages that they replace.
        with Node(program, ["--quota-history=100ms", "--checkpoint-interval=1s", "--wal-segment-size=8MiB"], directory=place) as node:
            client = Client(node.endpoint)
            client.put(b"/nodes/a", b"0" * 500)
            client.put(b"/service/leader", b"a")
            nodes = [b"/nodes/%02d" % number for number in range(50)]
            for key in nodes:
                client.put(key, b"0" * 500)
            print("# full with %d keys of 50 kB" % fill(client))
            wait_until(lambda: len(alarms(client)) == 1, "the member says that it is full")
            reader = Client(node.endpoint, window=100000)
            rest = reads_slowly(reader)
            for number in range(60):
                calls = [client.begin("KV/Put", client.message("PutRequest", key=key, value=b"%050d" % number)) for key in nodes]
                errors = {error_of(call.result) for call in calls} - {None}
                check(not errors, "a heartbeat of round %d fails: %s" % (number, errors))
            rest()
            reader.close()
            comes_back(client)
            client.close()
