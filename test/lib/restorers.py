"""Fills a node that archives, and restores its snapshots and archives with rusdctl.

test/lib/restorers.py
"""
from __future__ import annotations

import contextlib
import hashlib
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterable
from contextlib import closing

import pytest

from node import SLOW_DISK, SLOW_WRITES, Client, Node, check, missing, noise, wait_until

MIB = 1 << 20
# A child inherits the peak memory of its parent, so a small process measures it.
MEASURE = ("import resource, subprocess, sys; code = subprocess.call(sys.argv[1:]); "
           "print('peak-kib', resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss); sys.exit(code)")

ARCHIVING = ["--archive-timeout=1s", "--backup-interval=6h"]
FAST = [SLOW_WRITES, "--unsafe-no-fsync"]


def ctl(node: Node, *arguments: str, fails: bool = False) -> str:
    done = subprocess.run([sys.executable, "-c", MEASURE, node.program + "ctl", "--endpoints", node.endpoint, *arguments], cwd=node.directory,
                          env=dict(os.environ, ASAN_OPTIONS=os.environ.get("ASAN_OPTIONS", "") + ":quarantine_size_mb=0", TMPDIR=node.directory),
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=SLOW_DISK)
    check((done.returncode != 0) == fails, "%s: status %d: %s" % (arguments, done.returncode, done.stdout))
    return done.stdout


def number(output: str, name: str) -> int:
    return int(re.findall(name + r"\W+(\d+)", output)[-1])


def restore(node: Node, *arguments: str, fails: bool = False) -> str:
    return ctl(node, "snapshot", "restore", "--data-dir", node.data, "--initial-advertise-peer-urls", "http://127.0.0.1:%d" % node.peer,
               *arguments, fails=fails)


def put(node: Node, key: bytes, value: bytes) -> int:
    with closing(Client(node.endpoint)) as client:
        return client.put(key, value, SLOW_DISK).header.revision


def get(node: Node, key: bytes) -> bytes | None:
    with closing(Client(node.endpoint)) as client:
        return next((kv.value for kv in client.range(key, timeout=SLOW_DISK, serializable=True).kvs), None)


def put_all(client: Client, pairs: Iterable[tuple[bytes, bytes]]) -> int:
    request = client.message("TxnRequest", success=[{"request_put": {"key": key, "value": value}} for key, value in pairs])
    return client.call("KV/Txn", request, SLOW_DISK).header.revision


def archive_up_to_now(node: Node, archive: str) -> None:
    index = number(ctl(node, "endpoint", "status", "-w", "json"), "raftAppliedIndex")
    wait_until(lambda: any(int(last, 16) >= index for last in re.findall("[0-9a-f]{16}-([0-9a-f]{16})[.][a-z]+$", "\n".join(os.listdir(archive)), re.M)),
               "the WAL is archived", SLOW_DISK)


@pytest.fixture
def top(monkeypatch: pytest.MonkeyPatch) -> pathlib.Path:
    shutil.which("rclone") or missing("rclone")
    for name in list(os.environ):
        if re.match("(?i)AWS_|RCLONE_|.*_proxy$", name):
            monkeypatch.delenv(name)
    monkeypatch.setenv("RCLONE_CONFIG", "/dev/null")
    path = pathlib.Path(tempfile.mkdtemp())
    (path / "flat").mkdir()
    return path


def begin_archiving(node: Node, flat: pathlib.Path) -> None:
    node.stop()
    node.flags += ["--archive-dir=%s" % flat, *ARCHIVING]
    node.start()
    wait_until(lambda: list(flat.glob("*.db")), "a backup", SLOW_DISK)


def compact(client: Client, revision: int) -> None:
    client.call("KV/Compact", client.message("CompactionRequest", revision=revision, physical=True), SLOW_DISK)


def fill(node: Node, mib: int, keys: int, size: int, value: Callable[[int, int], bytes] = noise) -> None:
    """Writes keys in random order, and compacts after every 16 MiB and at the end."""
    batch = min(MIB // size, 128)
    rounds = mib * MIB // size // batch
    with contextlib.closing(Client(node.endpoint)) as client:
        for i in range(rounds):
            data = value(size, i)
            revision = put_all(client, ((hashlib.sha1(b"%d" % ((i * batch + k) % keys)).digest(), data) for k in range(batch)))
            if (rounds - 1 - i) % (16 * MIB // size // batch) == 0:
                compact(client, revision)
        client.put(b"end", b"", SLOW_DISK)
