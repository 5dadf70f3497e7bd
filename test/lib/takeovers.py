"""Runs nodes as etcd and then as rusd, and inspects the directories that a takeover converts.

test/lib/takeovers.py
"""
from __future__ import annotations

import contextlib
import glob
import itertools
import os
import shutil
import signal
from collections.abc import Iterator
from typing import Any

import pytest

import content
from cluster import ELECTION_MS, Cluster, Member
from node import Client, Node, alive, check, children_of, error_of, wait_until

TAKE = {"RUSD_TAKE_OVER_ETCD": "true", "RUSD_WAL_SEGMENT_SIZE": "1MiB", "RUSD_MAX_REQUEST_BYTES": "400000",
        "RUSD_FEATURE_GATES": "InitialCorruptCheck=true"}
ETCD = RUSD = CTL = ""          # set for each test, so a from-import would keep the empty value


@pytest.fixture(autouse=True)
def programs(monkeypatch, etcd, program, ctl):
    for name, path in (("ETCD", etcd), ("RUSD", program), ("CTL", ctl)):
        monkeypatch.setitem(globals(), name, path)


def as_etcd(*nodes: Node) -> None:
    for node in nodes:
        node.program, node.environment = ETCD, {}


def as_rusd(*nodes: Node, **environment: str) -> None:
    for node in nodes:
        node.program, node.environment = RUSD, TAKE | environment


def kill(*nodes: Node, number: int = signal.SIGKILL) -> None:
    """Node.stop() waits only for children.  The takeover process is a grandchild, and holds the locks on etcd's files."""
    for node in nodes:
        grandchildren = [pid for child in children_of(node.pid) for pid in children_of(child)]
        node.stop(number)
        wait_until(lambda pids=grandchildren: not any(map(alive, pids)), "the takeover's processes end")
        # So does a probe that it has just forked.
        wait_until(lambda node=node: not is_locked(node.data + "/member/snap/db"), "etcd's database is unlocked")


def is_locked(path: str) -> bool:
    """/proc/locks names a file by device and inode."""
    if not os.path.exists(path):
        return False
    found = os.stat(path)
    with open("/proc/locks") as locks:
        return any(" %02x:%02x:%d " % (os.major(found.st_dev), os.minor(found.st_dev), found.st_ino) in line for line in locks)


def files(*directories: str) -> dict[str, object]:
    """A rename keeps what this returns for a file, and a write changes it."""
    found: dict[str, object] = {}
    for directory in directories:
        for top, _, names in os.walk(directory):
            found[top] = "directory"
            for path in (os.path.join(top, name) for name in names):
                about = os.lstat(path)
                found[path] = (about.st_ino, about.st_size, about.st_mtime_ns)
    return found


def same_files(before: dict[str, object], *directories: str) -> None:
    now = files(*directories)
    check(now == before, "these files differ: %s" % sorted(path for path in now.keys() | before.keys() if now.get(path) != before.get(path)))


def fails(node: Node, text: str) -> None:
    """Starts the node, which must exit with an error that has this text."""
    begin = len(node.log())
    node.launch()
    status = node.wait()
    lines = node.log()[begin:]
    check(status > 0 and any(text in line for line in lines), "status %d, and no %r in %s" % (status, text, lines[-4:]))


def undo(node: Node, *options: str) -> None:
    content.told(CTL, "undo-takeover", "--data-dir", node.data, *options)


@contextlib.contextmanager
def connect(node: Node) -> Iterator[Client]:
    with contextlib.closing(Client(node.endpoint)) as client:
        yield client


def put(node: Node, *keys: bytes) -> None:
    with connect(node) as client:
        for key in keys:
            wait_until(lambda key=key: error_of(client.put, key, b"v") is None, "a put succeeds")


def keys(node: Node, **fields: bool) -> set[bytes]:
    def read() -> Any:
        with contextlib.suppress(client.grpc.RpcError):
            return client.range(b"\0", b"\0", **fields)
        return None
    with connect(node) as client:
        return {pair.key for pair in wait_until(read, "a read succeeds").kvs}


def members(node: Node) -> list[tuple]:
    with connect(node) as client:
        client.members()
        return sorted((m.ID, m.name, list(m.peerURLs), list(m.clientURLs), m.isLearner)
                      for m in client.call("Cluster/MemberList", client.message("MemberListRequest")).members)


def set_alarm(node: Node, member_id: int, is_active: bool) -> None:
    with connect(node) as client:
        client.call("Maintenance/Alarm", client.message("AlarmRequest", action=1 if is_active else 2, memberID=member_id, alarm=2))


@contextlib.contextmanager
def rotten(node: Node, old: bytes, new: bytes) -> Iterator[None]:
    """Replaces bytes in etcd's database, which has no checksums, until the end of the with statement."""
    with open(node.data + "/member/snap/db", "r+b", buffering=0) as file:
        data = file.read()
        check(old in data, "the database has %r" % old)
        os.pwrite(file.fileno(), data.replace(old, new), 0)
        yield
        os.pwrite(file.fileno(), data, 0)


def waits(member: Member, text: str) -> None:
    member.tells(text, "%s waits: %s" % (member.name, text))
    check(member.get("/livez")[0] == 200 and member.get("/readyz")[0] == 503, "%s is live, but not ready" % member.name)


@contextlib.contextmanager
def stopped_cluster() -> Iterator[tuple[Cluster, Member, Member, Member]]:
    """Three killed etcd members.  The first lacks the key "acknowledged", and only the last has "uncommitted" in its WAL."""
    with Cluster(ETCD, 3, election_ms=ELECTION_MS) as cluster:
        a, b, c = cluster.members.values()
        cluster.start()
        members(a)
        put(a, b"first")
        # A slow election would depose the leader before it has logged the last entry.
        for number in itertools.count():
            cluster.lead(c.name)
            kill(a)
            put(c, b"acknowledged")
            with connect(c) as client:
                wait_until(lambda: error_of(client.range, b"first") is None, "a read succeeds")
                kill(b)
                error_of(client.put, b"uncommitted", b"v", 1)
            kill(c)
            with open(glob.glob(c.data + "/member/wal/*.wal")[0], "rb") as wal:
                if b"uncommitted" in wal.read(1 << 20):
                    break
            check(number < 10, "the leader logs an entry without a quorum")
            cluster.start()
        as_rusd(a, b, c)
        yield cluster, a, b, c


def mount(volume, member):
    shutil.rmtree(member.data, ignore_errors=True)
    content.told("cp", "-a", "--sparse=always", volume.data, member.data)
