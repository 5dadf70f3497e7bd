"""Small and limited file systems: mounts them, fills them, and moves a WAL between them.

test/lib/volumes.py
"""
from __future__ import annotations

import contextlib
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from typing import BinaryIO

import pytest

import filtered
from node import PATIENCE, Client, Node, check, error_of, missing, wait_until

SIZE_MIB = 64

NO_LINKS = [sys.executable, filtered.__file__, "no-links"]


@contextlib.contextmanager
def mounted(kind: str, options: str, source: str) -> Iterator[str]:
    """Yields the mount point.  Skips the test without root, or if the kernel lacks the file system."""
    with tempfile.TemporaryDirectory(prefix="rusd-full.") as place:
        done = subprocess.run(["mount", "-t", kind, "-o", options, source, place], capture_output=True, text=True)
        if done.returncode != 0:
            pytest.skip("no %s can be mounted here: %s" % (kind, done.stderr.strip()))
        try:
            yield place
        finally:
            subprocess.run(["umount", "-l", place], check=True)


def tmpfs(size: int = SIZE_MIB) -> contextlib.AbstractContextManager[str]:
    return mounted("tmpfs", "size=%dm" % size, "tmpfs")


@contextlib.contextmanager
def loop_mounted(kind: str, size: int, options: str = "loop") -> Iterator[str]:
    mkfs = shutil.which("mkfs." + kind) or missing("mkfs." + kind)
    with tempfile.NamedTemporaryFile(prefix="rusd-image.") as image:
        image.truncate(size << 20)
        subprocess.run([mkfs, "-q", image.name], check=True)
        with mounted(kind, options, image.name) as place:
            yield place


def disarm(client: Client) -> None:
    for alarm in client.call("Maintenance/Alarm", client.message("AlarmRequest")).alarms:
        client.call("Maintenance/Alarm", client.message("AlarmRequest", action=2, alarm=alarm.alarm, memberID=alarm.memberID))


def fill(client: Client) -> int:
    """Writes until there is an alarm.  Returns how many puts were not refused.

    A put can be refused without one: the node may find room again before it raises the alarm.
    """
    written = 0
    for _ in range(20000):
        if client.call("Maintenance/Alarm", client.message("AlarmRequest")).alarms:
            return written
        error = error_of(client.put, b"k%05d" % written, os.urandom(100000))
        if error is None:
            written += 1
        else:
            check(error[0] == "RESOURCE_EXHAUSTED" and "space exceeded" in error[1], "a full disk is told of as %s" % (error,))
    raise AssertionError("there is never an alarm")


def from_inside(program: str, place: str) -> None:
    """The node gets room again as etcd does: delete, compact, defragment, disarm, write."""
    with Node(program, ["--log-level=warn", "--quota-mode=etcd", "--wal-segment-size=8388608", "--checkpoint-interval=1s"], directory=place) as server:
        client = Client(server.endpoint)
        for turn in range(3):
            written = fill(client)
            print("# turn %d: full after %d puts of 100 kB" % (turn, written))
            check(turn > 0 or written > 20, "an empty disk is full after %d puts" % written)
            check("ALARM NOSPACE" in server.get("/health")[1], "the health of a node that refuses writes")
            server.tells("alarm raised", "the log does not tell it")
            # QUOTA-8: Kubernetes deletes by such transactions.
            alone = client.message("RequestOp", request_delete_range=client.message("DeleteRangeRequest", key=b"k00000"))
            done = client.call("KV/Txn", client.message("TxnRequest", success=[alone]))
            check(done.responses[0].response_delete_range.deleted == 1, "a transaction that only deletes")
            deleted = client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=b"k", range_end=b"l"))
            check(deleted.deleted == written - 1, "%d of %d keys deleted" % (deleted.deleted + 1, written))
            client.call("KV/Compact", client.message("CompactionRequest", revision=deleted.header.revision, physical=True))
            client.call("Maintenance/Defragment", client.message("DefragmentRequest"))

            def resumes() -> bool:
                """All of these puts pass.  The log may take the room for its next segment only after the first ones."""
                disarm(client)
                return all(error_of(client.put, b"again", os.urandom(100000), timeout=5) is None for _ in range(20))
            wait_until(resumes, "writes resume without a restart")
            check('"true"' in server.get("/health")[1], "the health of a node that takes writes again")
        written = fill(client)
        client.close()
        server.stop()
        for late in ("did not exit in time", "shutdown checkpoint timed out", "connections that did not finish in time"):
            check(not server.logged(late), "a stop on a full disk does not come to its end: %s" % late)
        server.start()
        client = Client(server.endpoint)
        check(client.range(b"k", b"l", count_only=True).count == written, "an answered write is lost")
        client.close()


def error_of_write(file: BinaryIO) -> OSError | None:
    try:
        file.write(bytes(65536))
    except OSError as error:
        return error


class Mover(Node):
    """A node that is told where to keep its log, and everything that it has acknowledged."""

    def __init__(self, program: str) -> None:
        super().__init__(program, start=False)
        self.written = 0

    def place(self, name: str) -> str:
        return os.path.join(self.directory, name)

    def works(self, wal_dir: str | None) -> None:
        """Checks that it has all data, takes one more write, and kills it."""
        self.flags = ["--wal-dir=" + wal_dir] if wal_dir else []
        self.start()
        client = Client(self.endpoint)
        check(client.range(b"k", b"l").count == self.written, "%d writes are there" % client.range(b"k", b"l").count)
        client.put(b"k%d" % self.written, b"x" * 1000)
        client.close()
        self.written += 1
        self.stop(signal.SIGKILL)

    def refuses(self, wal_dir: str, word: str) -> None:
        self.flags = ["--wal-dir=" + wal_dir]
        self.launch()
        status = self.wait()
        check(status == 1 and self.logged(word), "ended with %s: %s" % (status, self.log()[-1:]))


def files(path: str) -> list[str]:
    return sorted(os.listdir(path)) if os.path.isdir(path) else []


class WithoutLinks(Mover):
    def argv(self):
        return NO_LINKS + super().argv()

    def tool(self, suffix, *arguments, fails=False):
        done = subprocess.run([*NO_LINKS, self.program + suffix, *arguments], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=PATIENCE)
        check((done.returncode != 0) == fails, "%s: status %d: %s" % (arguments, done.returncode, done.stdout))
        return done.stdout

    def restore(self, source, *flags):
        self.tool("ctl", "snapshot", "restore", source, "--data-dir", self.data, "--initial-advertise-peer-urls", "http://127.0.0.1:%d" % self.peer, *flags)
