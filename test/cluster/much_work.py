"""Short transactions that would keep the applier busy for long, or seem to need all pages.  What they cost others: make bench, part stalls.

test/cluster/much_work.py
"""
from __future__ import annotations

import contextlib
import hashlib
from collections.abc import Iterable, Iterator
from typing import Any

import pytest

from cluster import Cluster
from node import PATIENCE, SLOW_WRITES, Client, Node, check, error_of, noise
from txns import compare_all, deletion, keeping, put, transaction

pytestmark = pytest.mark.slow

QUIET = ["--log-level=error", "--heartbeat-interval=5000", SLOW_WRITES]
NO_SPACE = ("RESOURCE_EXHAUSTED", "etcdserver: mvcc: database space exceeded")
TOO_MANY = ("INVALID_ARGUMENT", "etcdserver: too many operations in txn request")
KEYS = 20000
QUOTA = 32 << 20


def fill(client: Client, keys: Iterable[bytes], value: bytes = b"") -> None:
    puts = [put(client, key, value) for key in keys]
    for first in range(0, len(puts), 100):
        client.call("KV/Txn", transaction(client, puts[first:first + 100]))


def nested(client: Client, groups: Iterable[Any]) -> Any:
    return transaction(client, [client.message("RequestOp", request_txn=group) for group in groups])


@contextlib.contextmanager
def with_users(program: str) -> Iterator[Node]:
    """The user "tenant" may read and write all keys, but is no administrator."""
    with Node(program, QUIET + ["--bcrypt-cost=4"]) as server:
        client = Client(server.endpoint)
        message = client.message
        everything = client.vectors.TYPES["authpb.Permission"](permType=2, key=b"\0", range_end=b"\0")
        client.call("Auth/RoleAdd", message("AuthRoleAddRequest", name="tenant"))
        client.call("Auth/RoleGrantPermission", message("AuthRoleGrantPermissionRequest", name="tenant", perm=everything))
        for name in ("root", "tenant"):
            client.call("Auth/UserAdd", message("AuthUserAddRequest", name=name, password="p"))
            client.call("Auth/UserGrantRole", message("AuthUserGrantRoleRequest", user=name, role=name))
        client.call("Auth/AuthEnable", message("AuthEnableRequest"))
        client.close()
        yield server


def logged_in(server: Node, user: str) -> Client:
    client = Client(server.endpoint)
    client.log_in(user, "p")
    return client


def refused_unless_allowed(server: Node, request: Any) -> None:
    """It changes nothing, and is taken when the operator has allowed more operations."""
    client = logged_in(server, "tenant")
    before = client.range(b"k").header.revision
    error = error_of(client.call, "KV/Txn", request)
    check(error == TOO_MANY, "it is answered with %s" % (error,))
    check(client.range(b"k").header.revision == before, "it has changed something")
    client.close()
    server.stop()
    server.flags.append("--max-txn-ops=256")
    server.start()
    client = logged_in(server, "tenant")
    check(client.call("KV/Txn", request, 2 * PATIENCE).header.revision == before + 1, "with a higher limit it has changed nothing")
    client.close()


def test_compares(program: str) -> None:
    """D4: besides its largest compare a transaction may compare 16,384 keys for each operation that is allowed."""
    with with_users(program) as server:
        client = logged_in(server, "tenant")
        fill(client, (b"key%05d" % n for n in range(KEYS)))
        most = 1 + 128 * 16384 // KEYS
        check(client.call("KV/Txn", transaction(client, [put(client, b"k")], [compare_all(client)] * most), 2 * PATIENCE).succeeded, "the compares do not hold")
        check(client.call("KV/Txn", transaction(client, [], [compare_all(client)] * 128), 2 * PATIENCE).succeeded, "who only reads has a limit")
        refused_unless_allowed(server, transaction(client, [put(client, b"k")], [compare_all(client)] * (most + 1)))
        client.close()


def test_one_compare_is_never_too_much(program: str) -> None:
    with with_users(program) as server:
        client = logged_in(server, "tenant")
        fill(client, (b"key%05d" % n for n in range(KEYS)))
        client.close()
        server.stop()
        server.flags.append("--max-txn-ops=1")
        server.start()
        client = logged_in(server, "tenant")
        check(client.call("KV/Txn", transaction(client, [put(client, b"k")], [compare_all(client)])).succeeded, "the compare does not hold")
        client.close()


@pytest.mark.smoke
def test_compares_of_empty_ranges(program: str) -> None:
    """These ranges may have many keys when the entry is applied."""
    with with_users(program) as server:
        client = logged_in(server, "tenant")
        groups = [transaction(client, [put(client, b"k%d" % n)], [compare_all(client)] * 60) for n in range(9)]
        client.call("KV/Txn", nested(client, groups[:8]))
        refused_unless_allowed(server, nested(client, groups))
        client.close()


def test_administrators_have_no_limit(program: str) -> None:
    """Neither has anybody while authentication is off."""
    with with_users(program) as server:
        client = logged_in(server, "root")
        request = nested(client, [transaction(client, [put(client, b"k%d" % n)], [compare_all(client)] * 60) for n in range(9)])
        client.call("KV/Txn", request)
        client.call("Auth/AuthDisable", client.message("AuthDisableRequest"))
        client.close()
        client = Client(server.endpoint)
        client.call("KV/Txn", request)
        client.close()


def test_kept_values(program: str) -> None:
    with with_users(program) as server:
        client = logged_in(server, "tenant")
        keys = [b"key%d" % n for n in range(34)]
        for key in keys:
            client.put(key, noise(1 << 20))
        client.call("KV/Txn", transaction(client, [keeping(client, key) for key in keys[:33]]), 2 * PATIENCE)
        refused_unless_allowed(server, transaction(client, [keeping(client, key) for key in keys]))
        client.close()


def test_kept_values_leave_the_reserve(program: str) -> None:
    """The cluster is full.  Each of these short puts leaves a large old version.  They are refused before the heartbeats of others are."""
    with Cluster(program, 3, flags=["--log-level=error", "--quota-backend-bytes=%d" % QUOTA]) as cluster:
        cluster.start()
        cluster.all_write(b"/heartbeats/a")
        leader = cluster.wait_leader()
        client = Client(next(member for name, member in cluster.members.items() if name != leader).endpoint)
        keep = transaction(client, [keeping(client, b"/large/0")])
        for attempts in ((error_of(client.put, b"/large/%d" % n, noise(200000)) for n in range(1000)),
                         (error_of(client.call, "KV/Txn", keep) for _ in range(1000))):
            error = next(filter(None, attempts), None)
            check(error == NO_SPACE, "they are answered with %s" % (error,))
        check(client.range(b"/large/0").kvs[0].version > 1, "what exists does not go on")
        used = cluster.members[leader].told_status().dbSizeInUse
        check(used < QUOTA + QUOTA // 8, "more than half of the reserve is gone: %d bytes are in use" % used)
        client.put(b"/heartbeats/a", b"1")
        client.close()


def test_deletions(program: str) -> None:
    """Without nesting no number of compares and deletions is too high, as long as the compares meet few keys."""
    with with_users(program) as server:
        client = logged_in(server, "tenant")
        keys = [b"d%03d/%d" % (n, i) for n in range(720) for i in range(10)]
        ranges = [deletion(client, b"d%03d/" % n, b"d%03d0" % n) for n in range(720)]
        fill(client, keys)
        flat = transaction(client, ranges[:128], [compare_all(client)] * 128)
        flat.failure.extend(ranges[128:256])
        client.call("KV/Txn", flat)
        fill(client, keys)
        refused_unless_allowed(server, nested(client, (transaction(client, ranges[n:n + 60]) for n in range(0, 720, 60))))
        client.close()


def test_what_is_refused_ends_no_reader(program: str) -> None:
    """The estimate of this transaction is more than all pages.  A backup that holds replaced pages meanwhile is complete."""
    with Node(program, QUIET) as server:
        client, reader = Client(server.endpoint), Client(server.endpoint, window=65535)
        keys = [b"key%d" % n for n in range(1000)]
        fill(client, keys, noise(10000))
        backup = reader.stream("Maintenance/Snapshot", reader.message("SnapshotRequest"))
        parts = [next(backup)]
        fill(client, keys, b"y")
        many = nested(client, [transaction(client, [deletion(client, b"a", b"b")] * 42)] * 42)
        error = error_of(client.call, "KV/Txn", nested(client, [many] * 20))
        check(error == ("UNKNOWN", "etcdserver: too many requests"), "it is answered with %s" % (error,))
        fill(client, keys, b"z")
        content = b"".join(part.blob for part in [*parts, *backup])
        check(hashlib.sha256(content[:-32]).digest() == content[-32:], "the backup does not have the hash that it ends with")
        client.close()
        reader.close()
