"""Jobs that read the whole store end with their client, and survive a disk that needs longer than the default timeouts.

The disk's read rate is limited by a cgroup.  The tests count bytes, and never seconds.

test/cluster/long_jobs.py
"""
from __future__ import annotations

import contextlib
import os
import re
import shutil
import signal
import socket
import subprocess
from typing import Iterator

import pytest

from cluster import Cluster
from group import Group
from node import PATIENCE, SLOW_DISK, Client, Node, change_members, check, noise, wait_until
from volumes import loop_mounted

pytestmark = [pytest.mark.slow, pytest.mark.alone, pytest.mark.plain, pytest.mark.disk]

VALUE = 60000
# To read the store once.  The first exceeds a transfer's timeout (6 s), the server's request limit (7 s) and rusdctl's timeout (5 s).
# The second also exceeds rusdctl's keepalive (16 s), and the grace for a peer that waits for its disk (60 s).
READ_SECONDS = [9, pytest.param(80, marks=pytest.mark.long)]
FLAGS = ["--log-level=info", "--snapshot-catchup-entries=0", "--wal-segment-size=1MiB", "--max-request-bytes=100000", "--wal-keep-size=0",
         "--checkpoint-interval=1s", "--scrub-interval=0"]


class SlowStore:
    """Fills a node's store, and restarts the node with an empty OS page cache and a slow disk."""

    def __init__(self, node: Node, volume: str, group: Group, size: int, seconds: int) -> None:
        device = os.stat(volume).st_dev
        self.node, self.group, self.statistics = node, group, "/sys/dev/block/%d:%d/stat" % (os.major(device), os.minor(device))
        node.data = os.path.join(volume, "data")
        node.start()
        with contextlib.closing(Client(node.endpoint)) as client:
            for n in range(size // VALUE):
                client.put(b"key-%d" % n, noise(VALUE, n))
            self.hash = client.hash().hash
            self.size = client.call("Maintenance/Status", client.message("StatusRequest")).dbSizeInUse
        wait_until(lambda: node.metrics()["rusd_wal_segments"] < 8, "old WAL segments are removed", every=0.1)
        node.stop()
        with open(os.path.join(node.stored, "data.0"), "rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        group.limit_read_rate(volume, 1 << 30)
        argv = node.argv()
        node.argv = lambda: group.wrapper() + argv
        node.start()
        self.base = 0
        self.base = self.bytes_read()
        group.limit_read_rate(volume, size // seconds)

    def bytes_read(self) -> int:
        with open(self.statistics) as file:
            return int(file.read().split()[2]) * 512 - self.base

    def bytes_cached(self) -> int:
        return self.group.used() - self.group.without_files()

    def check_job_ends(self) -> None:
        wait_until(lambda: self.node.metrics()["rusd_snapshot_pins"] == 1, "only the scrape has a pin")
        check(self.bytes_read() < self.size / 2, "a job without a client read %d of %d bytes" % (self.bytes_read(), self.size))


@contextlib.contextmanager
def slow_store(node: Node, size: int, seconds: int, memory: int | None = None) -> Iterator[SlowStore]:
    with loop_mounted("ext4", 512) as volume, Group("long-jobs") as group:
        if group.path is None:
            pytest.skip("no cgroup can be created here")
        if memory is not None:
            group.limit(memory)
        try:
            yield SlowStore(node, volume, group, size, seconds)
        finally:
            node.stop(signal.SIGKILL)


@pytest.mark.parametrize("seconds", READ_SECONDS)
def test_transfer(program: str, ctl: str, seconds: int) -> None:
    """The store exceeds the sender's memory.  The first receiver dies."""
    def activity(node: Node) -> str:
        return subprocess.run([ctl, "--endpoints", node.endpoint, "activity"], capture_output=True, text=True).stdout

    with Cluster(program, 2, flags=FLAGS, election_ms=1000) as cluster:
        old, new = cluster.members.values()
        old.everybody = {old.name: old.routed}
        new.flags.append("--initial-cluster-state=existing")
        with slow_store(old, 76 << 20, seconds, 80 << 20) as store, contextlib.closing(Client(old.endpoint)) as client:
            change_members(client, "MemberAdd", client.message("MemberAddRequest", peerURLs=["http://127.0.0.1:%d" % new.routed], isLearner=True))
            new.launch()
            wait_until(lambda: re.search(r"state sent \(member \w+\) .* [1-9]\d*%", activity(old)), "the sender shows its progress")
            wait_until(lambda: re.search(r"fetched [1-9]\d*% of a snapshot", new.get("/conditions")[1]), "the receiver shows its progress")
            assert new.get("/livez")[0] == 200
            new.stop(signal.SIGKILL)
            store.check_job_ends()
            before = store.bytes_read()
            new.start(SLOW_DISK + seconds)
            check(store.size * 0.8 < store.bytes_read() - before < store.size * 1.2, "read %d of %d bytes" % (store.bytes_read() - before, store.size))
            check(store.bytes_cached() < store.size / 2, "the transfer has filled the OS page cache")
            assert sum("fetching a snapshot from a peer" in line for line in new.log()) == 2
            assert not new.logged("feature level is too low")
            with contextlib.closing(Client(new.endpoint)) as other:
                assert other.range(b"key-1000", serializable=True).kvs[0].value == noise(VALUE, 1000)


@pytest.mark.parametrize("command", ["snapshot save file", "endpoint hashkv"])
@pytest.mark.parametrize("seconds", READ_SECONDS)
def test_client_job(program: str, ctl: str, tmp_path: str, monkeypatch: pytest.MonkeyPatch, command: str, seconds: int) -> None:
    """The first client dies.  The store grows with `seconds`, because a backend responds to no ping while it waits for one read."""
    monkeypatch.delenv("RUSDCTL_COMMAND_TIMEOUT")       # all other tests have one
    with Node(program, FLAGS, start=False) as node, slow_store(node, (24 << 20) * seconds // 9, seconds) as store:
        argv = [ctl, "--endpoints", node.endpoint, *command.split()]
        with subprocess.Popen(argv, cwd=tmp_path) as first:
            wait_until(lambda: store.bytes_read() > store.size / 20, "the job reads")
            assert node.metrics()["rusd_snapshot_pins"] > 1
            first.kill()
        store.check_job_ends()
        done = subprocess.run(argv, cwd=tmp_path, capture_output=True, text=True)
        check(done.returncode == 0, done.stderr)
        check(store.bytes_read() > store.size * 0.8, "only %d of %d bytes came from the disk" % (store.bytes_read(), store.size))
        if "snapshot" in command:
            done = subprocess.run([ctl, "hashkv", "file"], cwd=tmp_path, capture_output=True, text=True)
        assert str(store.hash) in done.stdout


def test_stop_waits_for_snap_db(program: str, ctl: str) -> None:
    """The store exceeds memory, so the last refresh is slow.  Each step of progress postpones the limits of rusd and systemd."""
    with Node(program, FLAGS, start=False) as node, slow_store(node, 76 << 20, 4, 80 << 20), \
         socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind("\0manager")
        manager.settimeout(PATIENCE)
        node.stop()
        node.environment.update(NOTIFY_SOCKET="@manager", RUSD_SNAP_DB_INTERVAL="24h")
        node.start()
        assert manager.recv(100) == b"READY=1"
        with contextlib.closing(Client(node.endpoint)) as client:
            revision = client.put(b"last", b"").header.revision
        node.send(signal.SIGTERM)
        for _ in range(2):
            assert manager.recv(100) == b"EXTEND_TIMEOUT_USEC=600000000"
        assert node.wait() == -signal.SIGTERM
        copy = shutil.copy(node.data + "/member/snap/db", node.directory)
        assert '"revision":%d,' % revision in subprocess.check_output([ctl, "snapshot", "status", copy, "-w", "json"], text=True)
