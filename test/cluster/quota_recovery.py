"""A full store recovers: large leases end, an emptied store accepts keys again, and heartbeats outlast a heavy writer.

test/cluster/quota_recovery.py
"""
from __future__ import annotations

import hashlib
import itertools
import os
import signal
import subprocess
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from cluster import Cluster
from node import PATIENCE, SLOW_WRITES, Client, Node, check, error_of, noise, wait_until
from skips import last_skip
from volumes import tmpfs

pytestmark = pytest.mark.slow

QUOTA = 4 << 20
FILLER = noise(1900)
SMALL = "--quota-backend-bytes=%d" % QUOTA
FULL = ("RESOURCE_EXHAUSTED", "etcdserver: mvcc: database space exceeded")


def alarms(client: Client) -> list[Any]:
    return list(client.call("Maintenance/Alarm", client.message("AlarmRequest")).alarms)


def status(client: Client) -> Any:
    return client.call("Maintenance/Status", client.message("StatusRequest"))


def compact(client: Client) -> int:
    revision = client.range(b"none").header.revision
    error = error_of(client.call, "KV/Compact", client.message("CompactionRequest", revision=revision, physical=True))
    check(error is None or "has been compacted" in error[1], error)
    return revision


def await_leader(client: Client) -> None:
    """A member that has not yet heard of a leadership transfer would forward writes to the old leader."""
    wait_until(lambda: error_of(client.range, b"none") is None, "the member reaches the new leader")


def put_batch(client: Client, numbers: Iterator[int], fields: Callable[[int], dict[str, Any]]) -> bool:
    """Puts the next 100 keys in one transaction.  Returns False if the store is full."""
    request = client.message("TxnRequest", success=[{"request_put": fields(i)} for i in itertools.islice(numbers, 100)])
    error = error_of(client.call, "KV/Txn", request)
    check(error in (None, FULL), error)
    return error is None


def test_interleaved_leases(server: str) -> None:
    """The worst case: each lease has keys in every leaf of a full store, and a backup holds all old pages.

    With a smaller quota, the data file's minimum size would hide a shortage."""
    with Node(server, ["--quota-backend-bytes=%d" % (128 << 20), SLOW_WRITES]) as node:
        client, reader = Client(node.endpoint), Client(node.endpoint, window=100000)
        for lease in (1, 2):
            client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", ID=lease, TTL=3600))
        numbers = itertools.count()
        while put_batch(client, numbers, lambda i: {"key": b"k%07d" % i, "value": FILLER[:1500], "lease": 1 if i % 4 else 2}):
            pass
        backup = reader.stream("Maintenance/Snapshot", reader.message("SnapshotRequest"))
        first = next(backup)
        for lease in (1, 2):
            client.call("Lease/LeaseRevoke", client.message("LeaseRevokeRequest", ID=lease), 2 * PATIENCE)
        check(client.range(b"k", b"l", count_only=True).count == 0, "keys have outlived their lease")
        content = b"".join(part.blob for part in (first, *backup))
        check(hashlib.sha256(content[:-32]).digest() == content[-32:], "the backup is incomplete")
        reader.close()
        client.close()


def test_lease_without_quota(program: str) -> None:
    """A revocation takes more pages than the disk had at startup.  The disk is enlarged so that checkpoints succeed."""
    with tmpfs(256) as place:
        with Node(program, ["--quota-backend-bytes=-1"], directory=place) as node:
            subprocess.run(["mount", "-o", "remount,size=2g", place], check=True)
            client = Client(node.endpoint)
            client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", ID=1, TTL=3600))
            numbers = itertools.count()
            for _ in range(600):
                check(put_batch(client, numbers, lambda i: {"key": b"k%07d" % i, "value": FILLER, "lease": 1 if i % 4 else 0}), "the disk is full")
            error = error_of(client.call, "Lease/LeaseRevoke", client.message("LeaseRevokeRequest", ID=1))
            check(error is None or "timed out" in error[1], "revoking the lease: %s" % (error,))
            wait_until(lambda: client.range(b"k", b"l", count_only=True, serializable=True).count == 15000, "the keys are deleted", 2 * PATIENCE)
            client.close()


def fill_and_empty(client: Client) -> int:
    """The keys have no values, so deleting them and compacting at that revision frees nothing.  Returns that revision."""
    numbers, batches = itertools.count(), itertools.count()
    while put_batch(client, numbers, lambda i: {"key": b"/app/%07d" % i + os.urandom(180)}):
        if next(batches) % 3 == 0:
            compact(client)
    check(status(client).dbSize > QUOTA * 7 // 8, "the store is not full")
    deleted = client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=b"/app/", range_end=b"/app0"))
    compact(client)
    return deleted.header.revision


def test_emptied_cluster(server: str) -> None:
    """Only a follower has a small quota.  The empty revision reaches watches, hashes, WAL replay and backups."""
    with Cluster(server, 3) as cluster:
        small, leader, _ = cluster.members.values()
        small.flags.append(SMALL)
        cluster.start()
        cluster.lead(leader.name)
        client, follower = Client(leader.endpoint), Client(small.endpoint)
        await_leader(client)
        await_leader(follower)
        send, events = client.duplex("Watch/Watch")
        send(client.message("WatchRequest", create_request={"key": b"new"}))
        next(events)
        revision = fill_and_empty(follower)
        wait_until(lambda: not alarms(client) and status(follower).dbSize < QUOTA // 8, "the alarm clears and dbSize falls")
        follower.close()
        small.stop(signal.SIGKILL)
        cluster.start([small])
        check(restored_revision(server, client) == revision + 1, "the backup has another revision")
        client.put(b"new", b"1")
        check([event.kv.mod_revision for event in next(events).events] == [revision + 2], "the watch missed the next put")
        cluster.hashes_agree()
        client.close()


def restored_revision(server: str, source: Client) -> int:
    with Node(server, start=False) as node:
        path = node.data + ".db"
        with open(path, "wb") as file:
            file.writelines(part.blob for part in source.stream("Maintenance/Snapshot", source.message("SnapshotRequest")))
        subprocess.run([server + "ctl", "snapshot", "restore", path, "--data-dir", node.data], check=True, capture_output=True)
        node.start()
        return last_skip(node)[0]


@pytest.mark.smoke
def test_emptied_in_etcd_mode(server: str) -> None:
    with Node(server, [SMALL, "--quota-mode=etcd"]) as node:
        client = Client(node.endpoint)
        fill_and_empty(client)
        wait_until(lambda: status(client).dbSizeInUse < QUOTA // 8, "the space is freed")
        check(status(client).dbSize > QUOTA * 7 // 8, "dbSize falls without a defragmentation")
        client.call("Maintenance/Defragment", client.message("DefragmentRequest"))
        alarm, = alarms(client)
        client.call("Maintenance/Alarm", client.message("AlarmRequest", action=2, memberID=alarm.memberID, alarm=alarm.alarm))
        client.put(b"new", b"1" * 1000000)
        client.close()


def test_emptied_disk(program: str) -> None:
    """Deleted keys are compacted when the disk is full."""
    with tmpfs() as place:
        with Node(program, ["--checkpoint-interval=1s", "--wal-segment-size=1MiB"], directory=place) as node:
            client = Client(node.endpoint)
            numbers = itertools.count()
            for _ in range(100):
                check(put_batch(client, numbers, lambda i: {"key": b"/app/%07d" % i + os.urandom(180)}), "the disk is full too early")
            client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=b"/app/", range_end=b"/app0"))
            revision = compact(client)
            check(client.range(b"none", revision=revision).header.revision == revision, "a store with space compacts further")

            def is_compacted() -> bool:
                while put_batch(client, numbers, lambda i: {"key": b"/more/%07d" % i, "value": FILLER[:1000]}):
                    pass
                return "has been compacted" in str(error_of(client.range, b"none", revision=revision))
            wait_until(is_compacted, "the deleted keys are compacted", 2 * PATIENCE)
            client.close()


def test_heavy_writer(server: str) -> None:
    """The writer spreads over top-level directories, with many writes in flight, and continues under a new leader."""
    with Cluster(server, 3, flags=["--quota-backend-bytes=%d" % (4 * QUOTA)]) as cluster:
        cluster.start()
        client = Client(cluster.members["m2"].endpoint)
        client.put(b"/service/leader", b"a")
        lease = client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", TTL=600)).ID
        keys = [b"/%d/value" % i for i in range(200)]
        numbers = itertools.cycle(range(len(keys)))
        while status(client).dbSizeInUse < 4 * QUOTA:
            put_batch(client, numbers, lambda i: {"key": keys[i], "value": FILLER[:1500]})
        wait_until(lambda: alarms(client), "the store is full")
        for leader in ("m0", "m1"):
            cluster.lead(leader)
            await_leader(client)
            errors: set[object] = {None}
            while None in errors:
                calls = [client.begin("KV/Put", client.message("PutRequest", key=key, value=FILLER[:1500])) for key in keys]
                client.put(b"/service/leader", b"b")
                errors = {error_of(call.result) for call in calls}
            check(errors == {FULL}, errors)
            client.call("KV/Put", client.message("PutRequest", key=b"/locks/" + leader.encode(), lease=lease))
        client.close()
