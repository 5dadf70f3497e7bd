"""A grant replaces every permission for its range from level 20, and earlier grants keep their effect.

test/cluster/regrant.py
"""
from __future__ import annotations

import os
import signal

import pytest

from archive import QUICK, Archive, restored
from cluster import Cluster
from content import ROOT, permit_in_parts, run, told, use_both_parts
from node import Client, Node, standing_still, wait_bootstrapped, wait_until
from upgrade import LEVEL_18, finish_upgrade, released, restart

pytestmark = pytest.mark.slow

CHEAP = ["--bcrypt-cost=4"]
READ, WRITE, READWRITE = range(3)


def grant(node: Node, role: str, kind: int, end: bytes) -> None:
    client = Client(node.endpoint)
    client.call("Auth/RoleGrantPermission", client.message("AuthRoleGrantPermissionRequest", name=role, perm=dict(permType=kind, key=b"a", range_end=end)))
    client.close()


def lower(ctl: str, node: Node, role: str) -> None:
    told(ctl, "--endpoints", node.endpoint, "role", "add", role)
    for kind, end in (READ, b""), (READWRITE, b"b"), (READ, b"b"):
        grant(node, role, kind, end)


def types(node: Node, role: str) -> list[int]:
    """Those of the role's permissions for the range from a to b."""
    client = Client(node.endpoint)
    found = client.call("Auth/RoleGet", client.message("AuthRoleGetRequest", role=role)).perm
    client.close()
    return [permission.permType for permission in found if permission.range_end == b"b"]


def test_upgrade_and_rollback(program: str, ctl: str) -> None:
    old = released(LEVEL_18)
    with Cluster(old, 3) as cluster:
        cluster.start()
        members = list(cluster.members.values())
        restart(cluster, members[0], program)
        lower(ctl, members[0], "mixed")
        assert [types(member, "mixed") for member in members] == [[READWRITE, READ]] * 3
        restart(cluster, members[0], old)
        assert types(members[0], "mixed") == [READWRITE, READ]
        for member in members:
            restart(cluster, member, program)
        leader = cluster.members[cluster.wait_leader()]
        wait_until(lambda: run(ctl, "--endpoints", leader.endpoint, "finish-upgrade").returncode == 0, "the level rises")
        follower = next(member for member in members if member is not leader)
        lower(ctl, follower, "new")
        follower.stop(signal.SIGKILL)
        cluster.start([follower])
        assert [(types(member, "mixed"), types(member, "new")) for member in members] == [([READWRITE, READ], [READ])] * 3
        grant(follower, "mixed", WRITE, b"b")
        assert [types(member, "mixed") for member in members] == [[WRITE]] * 3


def test_lagging_member(program: str, ctl: str) -> None:
    """A member that has not applied the new level yet does not propose a grant by the old rule."""
    with Cluster(released(LEVEL_18), 3) as cluster:
        cluster.start()
        for member in cluster.members.values():
            restart(cluster, member, program)
        leader = cluster.members[cluster.wait_leader()]
        follower = next(member for member in cluster.members.values() if member is not leader)
        lower(ctl, follower, "role")
        client = Client(follower.endpoint).connect()
        request = client.message("AuthRoleGrantPermissionRequest", name="role", perm=dict(permType=READ, key=b"a", range_end=b"b"))
        unary = 'etcd_server_client_requests_total{client_api_version="unknown",type="unary"}'
        with standing_still(*follower.of_kind("applier")):
            wait_until(lambda: run(ctl, "--endpoints", leader.endpoint, "finish-upgrade").returncode == 0, "the level rises")
            before = follower.metrics()[unary]
            call = client.begin("Auth/RoleGrantPermission", request)
            wait_until(lambda: follower.metrics()[unary] > before, "the grant arrives")
        call.result()
        assert types(leader, "role") == [READ]


def test_archive_replays_both_rules(program: str, ctl: str, directory: str) -> None:
    """A replay runs at the newest level, so only the entries can tell the rules apart."""
    archive = Archive(ctl, os.path.join(directory, "archive"))
    with Node(released(LEVEL_18), ["--archive-command=cp %%p %s/%%f" % archive.place, "--backup-interval=1h", *QUICK]) as node:
        told(ctl, "--endpoints", node.endpoint, "put", "first", "value")
        archive.wait_for_backup(node)
        lower(ctl, node, "old")
        node.stop()
        node.program = program
        node.start()
        finish_upgrade(ctl, node)
        lower(ctl, node, "new")
        told(ctl, "--endpoints", node.endpoint, "put", "last", "value")
        archive.wait_for("last")
        node.stop()
        with restored(archive, program) as copy:
            assert (types(copy, "old"), types(copy, "new")) == ([READWRITE, READ], [READ])


def test_restore_keeps_duplicates_rights(program: str, ctl: str) -> None:
    with Node(released(LEVEL_18), CHEAP) as node, Node(program, CHEAP, start=False) as copy:
        permit_in_parts(ctl, node)
        node.stop()
        node.program = program
        node.start()
        told(ctl, "--endpoints", node.endpoint, *ROOT, "finish-upgrade")
        use_both_parts(ctl, node)
        file = os.path.join(node.directory, "saved.db")
        told(ctl, "--endpoints", node.endpoint, *ROOT, "snapshot", "save", file)
        told(ctl, "snapshot", "restore", file, "--data-dir", copy.data)
        copy.start()
        wait_bootstrapped(copy)
        use_both_parts(ctl, copy)
        told(ctl, "--endpoints", copy.endpoint, *ROOT, "role", "grant-permission", "parts", "read", "p", "--prefix")
        assert "permission denied" in run(ctl, "--endpoints", copy.endpoint, "--user", "bob:his", "put", "p1", "").stderr
