"""Finds writes in the WAL, corrupts them, and waits for the refusal or the repair.

test/lib/bad_wal.py
"""
from __future__ import annotations

import contextlib
import os
import random
import struct
import tempfile
from collections.abc import Iterator
from pathlib import Path

from cluster import STEADY_MS, TIMERS_MS, Cluster, Member
from node import Client, Node, check, error_of, kill_together, wait_until
from witnesses import give_witness, wait_well

SEGMENT = 1 << 20
FLAGS = ["--wal-segment-size=%d" % SEGMENT, "--max-request-bytes=131072", "--wal-keep-size=%d" % (64 * SEGMENT)]
ADVICE = ("rusdctl verify", "rusdctl salvage")

NO_LIMIT = "--repair-count-reset=9999999999"


def segments(node: Node) -> list[Path]:
    return sorted(Path(node.stored, "wal").glob("0*"))


def recorded(node: Node) -> int:
    """Returns the position in wal/state."""
    content = Path(node.stored, "wal", "state").read_bytes()
    return max(struct.unpack_from("<Q", content, copy + 24)[0] for copy in (0, 4096))


def write(node: Node, name: str, padding: int = 0) -> None:
    with contextlib.closing(Client(node.endpoint)) as client:
        client.put(name.encode(), b"<%s>" % name.encode() + b"x" * padding)


def fill_segment(node: Node) -> None:
    for _ in range(12):
        write(node, "filler", 100000)


def has(node: Node, name: str) -> bool:
    with contextlib.closing(Client(node.endpoint)) as client:
        wait_until(lambda: error_of(client.range, b"k") is None, "the member serves reads", every=0.1)
        return client.range(name.encode()).count == 1


def locate(node: Node, name: str) -> tuple[Path, int]:
    """Returns the file and offset of a write, once wal/state covers it."""
    def find() -> tuple[Path, int] | None:
        for path in segments(node):
            with contextlib.suppress(FileNotFoundError):
                offset = path.read_bytes().find(b"<%s>" % name.encode())
                if offset >= 0 and recorded(node) > int(path.name[:16], 16) * SEGMENT + offset:
                    return path, offset
        return None
    return wait_until(find, "wal/state covers the write", every=0.05)


def overwrite(path: Path, offset: int, content: bytes) -> None:
    with path.open("r+b") as file:
        file.seek(offset)
        file.write(content)


def zero_tail(path: Path, offset: int) -> None:
    overwrite(path, offset, bytes(SEGMENT - offset))


def flip(path: Path, offset: int) -> None:
    overwrite(path, offset, b"!")


def remove(path: Path, _: int) -> None:
    path.unlink()


def truncate(path: Path, offset: int) -> None:
    os.truncate(path, offset)


def crash(*nodes: Node) -> None:
    kill_together(nodes, random.Random(1))


def check_refusal(node: Node, path: Path) -> None:
    def files() -> dict[Path, bytes]:
        return {p: p.read_bytes() for pattern in ("wal/*", "control", "data.*", "map.*") for p in Path(node.stored).glob(pattern)}
    before, lines = files(), len(node.log())
    node.launch()
    check(node.wait() == 1, "the exit status is not 1")
    check(any(path.name[:16] in line and all(text in line for text in ADVICE) for line in node.log()[lines:]), "no message names the file and the next step")
    check(files() == before, "the refused start changed files")


@contextlib.contextmanager
def running(program: str, count: int, election_ms: int = STEADY_MS) -> Iterator[tuple[Cluster, list[Member]]]:
    """Yields a cluster and its members, the leader first.  Two members get a witness, whose waits derive from the election timeout."""
    election_ms = TIMERS_MS if count == 2 else election_ms
    with tempfile.TemporaryDirectory(prefix="rusd-test.") as share, Cluster(program, count, flags=FLAGS, election_ms=election_ms) as cluster:
        cluster.start()
        cluster.all_write(b"k")
        if count == 2:
            give_witness(cluster, "file://" + share)
            wait_well(cluster)
        leader = cluster.wait_leader()
        yield cluster, sorted(cluster.members.values(), key=lambda member: member.name != leader)


def writes_resume(node: Node) -> None:
    wait_until(lambda: error_of(write, node, "after") is None, "writes resume", every=0.1)


def set_aside(node: Node) -> list[Path]:
    return list(Path(node.stored, "wal").glob("corrupt.*"))


def wait_healed(node: Node, name: str) -> None:
    node.wait_ready()
    wait_until(lambda: node.get("/readyz")[0] == 200 and not set_aside(node), "the repair ends", every=0.05)
    check(has(node, name), "an acknowledged write is lost")


def lose_tail(leader: Node, node: Node, name: str) -> Path:
    write(leader, name)
    path, offset = locate(node, name)
    crash(node)
    zero_tail(path, offset)
    return path
