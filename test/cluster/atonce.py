"""Many clients make the same kind of request at once, on one node and on three members.  There is room for all, so none is refused.

test/cluster/atonce.py
"""
from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from cluster import STEADY_MS, Cluster
from node import PATIENCE, Client, check

pytestmark = [pytest.mark.slow, pytest.mark.busy]

CLIENTS, CALLS = 10, 200
Request = Callable[[Client, int], tuple[str, Any]]


def put(c: Client, i: int) -> tuple[str, Any]:
    return "KV/Put", c.message("PutRequest", key=b"a/%d" % (i % 500), value=b"v" * 200)


def put_old_value(c: Client, i: int) -> tuple[str, Any]:
    return "KV/Put", c.message("PutRequest", key=b"kept", ignore_value=True)


def delete_range(c: Client, i: int) -> tuple[str, Any]:
    return "KV/DeleteRange", c.message("DeleteRangeRequest", key=b"a/%d" % (i % 10), range_end=b"a0")


def large_txn(c: Client, i: int) -> tuple[str, Any]:
    """Half of it puts keys, the other half deletes ranges with them."""
    txn = c.message("TxnRequest")
    compare = txn.compare.add()
    compare.key, compare.range_end, compare.target, compare.version = b"none/", b"none0", 0, 0
    for n in range(64):
        op = txn.success.add().request_put
        op.key, op.value = b"t/%d/%d" % (i, n), b"v"
    for n in range(64):
        op = txn.success.add().request_delete_range
        op.key, op.range_end = b"u/%d/%d" % (i, n), b"u/%d/%d0" % (i, n)
    return "KV/Txn", txn


def grant(c: Client, i: int) -> tuple[str, Any]:
    return "Lease/LeaseGrant", c.message("LeaseGrantRequest", TTL=600, ID=1000 + i)


def put_with_lease(c: Client, i: int) -> tuple[str, Any]:
    return "KV/Put", c.message("PutRequest", key=b"leased/%d" % i, value=b"v", lease=1000 + i % 50)


def keep_time(c: Client, i: int) -> tuple[str, Any]:
    return "Lease/LeaseTimeToLive", c.message("LeaseTimeToLiveRequest", ID=1000 + i, keys=True)


def revoke(c: Client, i: int) -> tuple[str, Any]:
    return "Lease/LeaseRevoke", c.message("LeaseRevokeRequest", ID=1000 + i)


def add_role(c: Client, i: int) -> tuple[str, Any]:
    return "Auth/RoleAdd", c.message("AuthRoleAddRequest", name="role-%d" % i)


def list_members(c: Client, i: int) -> tuple[str, Any]:
    return "Cluster/MemberList", c.message("MemberListRequest", linearizable=True)


def read_all(c: Client, i: int) -> tuple[str, Any]:
    return "KV/Range", c.message("RangeRequest", key=b"\0", range_end=b"\0", limit=100)


KINDS: tuple[Request, ...] = (put, put_old_value, delete_range, large_txn, grant, put_with_lease, keep_time, revoke, add_role, list_members, read_all)


def none_is_refused(cluster: Cluster, kind: Request) -> None:
    members = list(cluster.members.values())
    clients = [Client(members[i % len(members)].endpoint).connect() for i in range(CLIENTS)]
    futures = [clients[i % CLIENTS].begin(*kind(clients[i % CLIENTS], i), timeout=2 * PATIENCE) for i in range(CLIENTS * CALLS)]
    failed = [f.exception() for f in futures if f.exception() is not None]
    check(not failed, "%s: %d of %d failed: %s" % (kind.__name__, len(failed), len(futures), sorted({e.details() for e in failed})[:5]))
    for c in clients:
        c.close()


@pytest.mark.parametrize("count", [1, 3])
def test_none_is_refused(server, count):
    """Later kinds use the keys and leases of earlier ones."""
    # The server's request timeout follows the election timeout, and must cover the whole queue.
    with Cluster(server, count, election_ms=3 * STEADY_MS) as cluster:
        cluster.start()
        Client(cluster.members[cluster.wait_leader()].endpoint).put(b"kept", b"v" * 1000)
        for kind in KINDS:
            none_is_refused(cluster, kind)
