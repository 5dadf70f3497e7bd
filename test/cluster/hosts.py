"""Hosts on which etcd runs: CPUs without CRC instructions (needs qemu-user), and a full XFS (needs root and xfsprogs).

test/cluster/hosts.py
"""
from __future__ import annotations

import contextlib
import os
import platform
import shutil
import signal
import subprocess

import pytest

from node import Client, Node, check, error_of, missing, wait_until
from volumes import from_inside, loop_mounted

pytestmark = [pytest.mark.slow, pytest.mark.disk]

XFS_MIB = 320
FLAGS = ["--log-level=info", "--wal-segment-size=8388608", "--checkpoint-interval=200ms"]
KEYS = [b"k%d" % i for i in range(20)]


class Emulated(Node):
    cpu_model = ""

    def argv(self) -> list[str]:
        return (["qemu-x86_64", "-cpu", self.cpu_model] if self.cpu_model else []) + super().argv()


@pytest.mark.plain
@pytest.mark.busy
def test_baseline_cpus(program: str) -> None:
    """Each implementation of the checksum reads what the others have written, and computes the same hash."""
    if platform.machine() != "x86_64":
        pytest.skip("needs an x86-64 build")
    if shutil.which("qemu-x86_64") is None:
        missing("qemu-x86_64")
    written: list[bytes] = []
    hashes: dict[int, int] = {}
    with Emulated(program, ["--quota-backend-bytes=67108864", "--max-connections=50"]) as server:
        for model in ("", "qemu64,+ssse3,+sse4.1,+sse4.2", "kvm64", ""):
            server.stop()
            server.cpu_model = model
            server.start()
            with contextlib.closing(Client(server.endpoint)) as client:
                for revision, value in zip(hashes, written):
                    check(client.range(b"key", revision=revision).kvs[0].value == value, "wrong value on %r" % model)
                    check(client.hash(revision).hash == hashes[revision], "wrong hash on %r" % model)
                written.append(os.urandom(9000))
                revision = client.put(b"key", written[-1]).header.revision
                hashes[revision] = client.hash(revision).hash


@pytest.fixture
def place():
    with loop_mounted("xfs", XFS_MIB) as path:
        yield path


def fill_disk(place: str) -> None:
    with open(os.path.join(place, "other"), "ab") as file:
        for size in (1 << 20, 4096):
            with contextlib.suppress(OSError):
                while True:
                    os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, size)
        subprocess.run(["dd", "if=/dev/zero", "bs=4k", "conv=fsync"], stdout=file, stderr=subprocess.DEVNULL, check=False)


def leave_free(place: str, size: int) -> None:
    fill_disk(place)
    other = os.path.join(place, "other")
    os.truncate(other, os.path.getsize(other) - size)


def write_keys(server: Node, acknowledged: dict[bytes, bytes]) -> None:
    """Checks what was acknowledged before, then overwrites each key unless the disk is too full."""
    with contextlib.closing(Client(server.endpoint)) as client:
        for key, value in acknowledged.items():
            check(client.range(key).kvs[0].value == value, "an acknowledged write is lost")
        for key in KEYS:
            value = os.urandom(600000)
            error = error_of(client.put, key, value)
            check(error is None or error[0] == "RESOURCE_EXHAUSTED", "a put fails with %s" % (error,))
            if error is None:
                acknowledged[key] = value


def copy_data(place: str) -> None:
    subprocess.run(["cp", "-a", "--reflink=always", os.path.join(place, "data"), os.path.join(place, "copy")], check=True)


def test_full_after_copy(program: str, place: str) -> None:
    """A node serves and restarts on a full XFS after cp -a."""
    acknowledged: dict[bytes, bytes] = {}
    with Node(program, FLAGS, directory=place) as server:
        write_keys(server, acknowledged)
        server.stop()
        copy_data(place)
        server.start()
        server.tells("no longer share blocks", "the reflinks stay")
        fill_disk(place)
        write_keys(server, acknowledged)
        server.stop()
        fill_disk(place)
        server.start()
        write_keys(server, acknowledged)
        wait_until(lambda: server.metrics()["rusd_wal_no_room"] == 0, "WAL segments are recycled")
        server.stop(signal.SIGKILL)
        fill_disk(place)
        server.start()
        write_keys(server, acknowledged)
        with subprocess.Popen(server.argv(), stderr=subprocess.PIPE, text=True) as second:
            locked_out = any("another rusd is running" in line or "waiting for old server" in line for line in second.stderr)
            second.kill()
        check(locked_out, "a second node is not locked out")
        os.unlink(os.path.join(place, "other"))
        with contextlib.closing(Client(server.endpoint)) as client:
            wait_until(lambda: error_of(client.put, b"new", b"x" * 100000) is None, "writes resume")


def test_no_space_to_unshare(program: str, place: str) -> None:
    """Reflinks that cannot be undone are reported."""
    with Node(program, FLAGS, directory=place) as server:
        server.stop()
        copy_data(place)
        leave_free(place, 40 << 20)
        server.start()
        server.tells("move the copy to another file system", "there is no warning")
        shutil.rmtree(os.path.join(place, "copy"))
        server.tells("no longer share blocks", "the warning is not withdrawn")


def test_sparse_copy(program: str, place: str) -> None:
    """cp turns preallocated blocks into holes.  They are allocated again, even if less is free than the file's size."""
    with Node(program, FLAGS, directory=place) as server:
        write_keys(server, {})
        server.stop()
        path = os.path.join(place, "data", "member", "data.0")
        subprocess.run(["cp", "-a", "--reflink=never", "--sparse=always", path, path + ".new"], check=True)
        os.rename(path + ".new", path)

        def unallocated() -> int:
            status = os.stat(path)
            return status.st_size - status.st_blocks * 512
        check(unallocated() > 0, "the copy has no holes")
        leave_free(place, unallocated() + (10 << 20))
        server.start()
        wait_until(lambda: unallocated() <= 0, "the data file has all its blocks")


def test_filled_by_the_node(program: str, place: str) -> None:
    """A node that has filled its XFS recovers by deletes."""
    leave_free(place, 60 << 20)
    from_inside(program, place)
