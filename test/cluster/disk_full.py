"""Fills the disk: errors are clear, reads, deletes and compactions work, and writes go on when there is room. Mounts a small tmpfs and a btrfs, so it needs root.

test/cluster/disk_full.py
"""
from __future__ import annotations

import base64
import contextlib
import json
import os
import shutil
import socket
import subprocess
from collections.abc import Callable
from functools import partial

import pytest

from cluster import Cluster
from node import PATIENCE, SLOW_WRITES, Client, Node, check, error_of, noise, standing_still, wait_until
from volumes import SIZE_MIB, disarm, error_of_write, fill, from_inside, loop_mounted, tmpfs

pytestmark = [pytest.mark.slow, pytest.mark.disk]

# One disk has room for three segments and little more.  The other one is full at another place of a segment.
INSIDE_MIB = (40, 45)
CLUSTER_MIB = 100
BTRFS_MIB = 140
CLEAR = ("RESOURCE_EXHAUSTED", "UNAVAILABLE", "UNKNOWN")


def with_tmpfs(program: str, scene: Callable[[str, str], None], size: int = SIZE_MIB) -> None:
    with tmpfs(size) as place:
        scene(program, place)


@pytest.fixture
def place(request):
    with tmpfs(getattr(request, "param", SIZE_MIB)) as path:
        yield path


def test_disk_full(program: str, place: str) -> None:
    flags = ["--log-level=warn", "--wal-segment-size=8MiB", "--checkpoint-interval=200ms"]
    server = Node(program, flags, directory=place)
    with server:
        client = Client(server.endpoint)
        written, error = 0, None
        while written < 20000 and error is None:
            error = error_of(client.put, b"k%05d" % written, noise(8000))
            written += error is None
        check(error is not None, "%d writes of 8 kB went into %d MiB" % (written, SIZE_MIB))
        print("# after %d writes: %s" % (written, error))
        check(error[0] in CLEAR, "the error of a full disk is %s" % (error,))
        check(server.process.poll() is None, "the node ended")
        answer = client.range(b"k00000")
        check(answer.count == 1 and answer.kvs[0].value == noise(8000), "a read fails")
        check(client.range(b"k", b"l", count_only=True).count >= written, "an answered write is lost")
        for i in range(0, written, 2):          # half of it
            error = error_of(client.call, "KV/DeleteRange", client.message("DeleteRangeRequest", key=b"k%05d" % i))
            check(error is None or i > 20, "deletes fail on a full disk: %s" % (error,))
            if error:
                break
        revision = client.range(b"k00001").header.revision
        error = error_of(client.call, "KV/Compact", client.message("CompactionRequest", revision=revision, physical=True))
        check(error is None, "compaction fails on a full disk: %s" % (error,))
        subprocess.run(["mount", "-o", "remount,size=%dm" % (4 * SIZE_MIB), place], check=True)

        def resumes() -> bool:
            disarm(client)
            return error_of(client.put, b"again", noise(8000, 1), timeout=5) is None
        wait_until(resumes, "writes resume when there is room")
        client.close()
        server.stop()
        server.start()
        client = Client(server.endpoint)
        check(client.range(b"again").count == 1, "an answered write is lost")
        check(client.range(b"k00001").count == 1, "an answered write is lost")
        client.close()


def test_scattered(program: str, place: str) -> None:
    """All leaves lose keys on a full disk.  Neither their new pages nor what is deleted fit at once, but the node gets room from inside."""
    with Node(program, ["--log-level=warn", "--wal-segment-size=8MiB"], directory=place) as server:
        client = Client(server.endpoint)
        written = 0
        # Large transactions fill the disk cheaply, and single puts take what they leave.
        for count in (100, 1):
            while not (error := error_of(client.call, "KV/Txn", client.message("TxnRequest", success=[
                    client.message("RequestOp", request_put=client.message("PutRequest", key=b"k%05d" % i, value=os.urandom(1000)))
                    for i in range(written, written + count)]))):
                written += count
        print("# after %d writes: %s" % (written, error))
        refused = []

        def compact() -> None:
            error = error_of(client.call, "KV/Compact", client.message("CompactionRequest", revision=client.range(b"k00001").header.revision))
            check(error is None or error[0] == "OUT_OF_RANGE", "compaction fails on a full disk: %s" % (error,))

        def deletes(first: int) -> bool:
            error = error_of(client.call, "KV/Txn", client.message("TxnRequest", success=[
                client.message("RequestOp", request_delete_range=client.message("DeleteRangeRequest", key=b"k%05d" % i))
                for i in range(first, first + 160) if i % 4 != 1]))
            if error is not None:
                refused.append(first)
                check(error[0] in CLEAR, "a deletion on a full disk fails with %s" % (error,))
                if error[0] == "RESOURCE_EXHAUSTED":
                    server.tells("compact, or delete fewer keys", "the log does not tell what to do")
                compact()
            return error is None
        for first in range(0, written, 160):
            wait_until(partial(deletes, first), "deletions go on after a compaction", 2 * PATIENCE)
        check(refused != [], "the disk cannot hold all that is deleted, but no deletion is refused")
        compact()
        wait_until(lambda: error_of(client.put, b"again", b"y" * 1000, timeout=5) is None, "writes resume", 2 * PATIENCE)
        check(client.range(b"k", b"l", count_only=True).count == (written + 2) // 4, "an answered write is lost")
        client.close()


@pytest.mark.parametrize("size", INSIDE_MIB)
def test_from_inside(program: str, size: int) -> None:
    with_tmpfs(program, from_inside, size)


def test_checkpointer_is_late(program: str) -> None:
    """A WAL segment takes all free space while the checkpointer does not look.  Writes must leave the reserve for deletions."""
    with tmpfs() as place:
        ballast = os.open(os.path.join(place, "ballast"), os.O_CREAT | os.O_WRONLY)
        os.posix_fallocate(ballast, 0, (SIZE_MIB - 43) << 20)
        with Node(program, ["--quota-mode=etcd", "--wal-segment-size=8MiB", "--checkpoint-interval=1s", SLOW_WRITES], directory=place) as server:
            client = Client(server.endpoint)
            wait_until(lambda: shutil.disk_usage(place).free < 16 << 20, "less than two segments are free")
            client.put(b"first", b"")
            root = server.metrics()["rusd_root_number"]
            wait_until(lambda: server.metrics()["rusd_checkpoint_root"] >= root, "the checkpointer has seen that")
            with standing_still(*server.of_kind("checkpointer")):
                os.posix_fallocate(ballast, os.fstat(ballast).st_size, shutil.disk_usage(place).free - (64 << 10))
                written = 0
                while not error_of(client.put, b"k%05d" % written, os.urandom(100000), timeout=2):
                    written += 1
            written += fill(client)
            error = error_of(client.call, "KV/DeleteRange", client.message("DeleteRangeRequest", key=b"k00000"))
            check(error is None, "one key cannot be deleted after %d puts: %s" % (written, error))
        os.close(ballast)


@pytest.mark.parametrize("place", [CLUSTER_MIB], indirect=True)
def test_in_a_cluster(program: str, place: str) -> None:
    """The leader's disk becomes full.  Another member leads, and no write is refused.  When there is room, the full member catches up."""
    flags = ["--log-level=info", "--wal-segment-size=1048576", "--max-request-bytes=100000", "--checkpoint-interval=1s", "--wal-keep-size=0"]
    with Cluster(program, 3, flags=flags) as cluster:
        full = cluster.members["m0"]
        full.data = os.path.join(place, "data")
        cluster.start()
        cluster.lead("m0")
        foreign = os.path.join(place, "foreign")
        with open(foreign, "wb", buffering=0) as f:
            while error_of_write(f) is None:
                pass
        client = Client(cluster.members["m1"].endpoint)
        for i in range(3000):
            client.put(b"k%04d" % i, os.urandom(8000))
        check(cluster.leader() != "m0", "who has no room leads still")
        full.tells("transferring leadership", "the log does not tell it")
        metrics = full.metrics()
        check(metrics["rusd_wal_no_room"] + metrics["rusd_data_no_room"] > 0, "no metric tells it")
        check(not client.call("Maintenance/Alarm", client.message("AlarmRequest")).alarms, "there is an alarm")
        revision = client.range(b"k0000").header.revision
        client.close()
        check(full.process.poll() is None, "who has no room has ended")
        os.unlink(foreign)

        def follows() -> bool:
            status = full.status()
            return status is not None and status.header.revision >= revision
        wait_until(follows, "the full one follows again", 2 * PATIENCE)
        check(Client(full.endpoint).range(b"k2999").count == 1, "a write is missing")


def hung_download(node: Node) -> socket.socket:
    body = json.dumps({"key": base64.b64encode(b"blob/").decode(), "range_end": base64.b64encode(b"blob0").decode()}).encode()
    host, port = node.endpoint.rsplit(":", 1)
    connection = socket.create_connection((host, int(port)), PATIENCE)
    connection.sendall(b"POST /v3/kv/range HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n\r\n%s" % (host.encode(), len(body), body))
    check(connection.recv(1), "the download does not begin")
    return connection


@pytest.mark.parametrize("leader", ["m0", "m1"])
def test_hung_downloads(program: str, leader: str) -> None:
    """Each download pins 6 MB that is then replaced.  The live data is small, so no member may stay full."""
    with tmpfs() as place, Cluster(program, 3, flags=["--quota-backend-bytes=32000000", "--checkpoint-interval=1s"]) as cluster, contextlib.ExitStack() as downloads:
        small = cluster.members["m0"]
        small.flags.append("--wal-dir=" + small.data + ".wal")
        small.data = os.path.join(place, "data")
        cluster.start()
        cluster.lead(leader)
        client = Client(small.endpoint)
        for turn in range(2 * SIZE_MIB // 6):
            for i in range(20):
                client.put(b"blob/%d" % i, os.urandom(300000))
            client.call("KV/Compact", client.message("CompactionRequest", revision=client.put(b"turn/%d" % turn, b"").header.revision, physical=True))
            downloads.enter_context(hung_download(small))
        check(small.logged("no disk space to extend the data file"), "the disk was never full")
        wait_until(lambda: not client.status().errors, "the member has disk space again")


def test_btrfs(program: str) -> None:
    """On btrfs an overwritten block takes a new one, unless the file was made to be overwritten in place."""
    with loop_mounted("btrfs", BTRFS_MIB, "loop,compress") as place:
        from_inside(program, place)
        made_before(program, place)


def made_before(program: str, place: str) -> None:
    """Earlier versions made the control record as an ordinary file."""
    control = os.path.join(place, "data", "member", "control")
    shutil.copy(control, control + ".copy")
    os.rename(control + ".copy", control)
    with Node(program, ["--log-level=warn"], directory=place) as server:
        server.tells("created with copy-on-write", "it does not warn of copy-on-write")
