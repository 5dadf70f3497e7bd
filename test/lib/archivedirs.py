"""Archives in a directory: their files, what they restore, and the feature levels in their parts.

test/lib/archivedirs.py
"""
from __future__ import annotations

import contextlib
import glob
import json
import os
import pathlib
import re
import signal
import struct
import subprocess
from collections.abc import Iterator

from node import PATIENCE, SLOW_DISK, Client, Node, check, wait_until
from skips import last_skip

QUICK = ["--archive-timeout=1s", "--bcrypt-cost=4"]

# From doc/internals/formats.
HEADER_BYTES, VERSION_AT, LEVEL_IN_PARTS = 96, 8, 19
RECORD_BYTES, LENGTH_AT, KIND_AT = 24, 0, 4
ENTRY_HEADER_BYTES, ENTRY_LEVEL = 40, 10


class Archive:
    """A directory of an archive, and what rusdctl makes of it."""

    def __init__(self, ctl: str, place: str) -> None:
        self.ctl, self.place = os.path.abspath(ctl), place
        os.makedirs(place, exist_ok=True)

    def run(self, *words: str) -> subprocess.CompletedProcess:
        return subprocess.run([self.ctl, "snapshot", *words, "--archive=" + self.place], capture_output=True, text=True, timeout=PATIENCE, check=False)

    def changes(self, after: int = 0) -> list[list[str]]:
        """[[revision, PUT or DELETE, key, value]]; empty while there is no backup yet."""
        done = self.run("changes", "--after-revision=%d" % after)
        return [line.split("\t") for line in done.stdout.splitlines()] if done.returncode == 0 else []

    def wait_for(self, key: str) -> None:
        """What was written last has arrived."""
        wait_until(lambda: any(key == change[2] for change in self.changes()), "%s is in the archive" % key, every=0.3)

    def wait_for_backup(self, node: Node) -> None:
        """The first one is taken, and may wait for its copy.  What is written from now on is in the log behind it."""
        wait_until(lambda: any(glob.glob(os.path.join(place, "*.db")) for place in (os.path.join(node.stored, "archive"), self.place)), "a backup", every=0.1)

    def files(self, end: str) -> list[str]:
        return sorted(name for name in os.listdir(self.place) if name.endswith(end) and not name.startswith("."))

    def restore(self, node: Node, *flags: str) -> subprocess.CompletedProcess:
        return self.run("restore", "--data-dir=" + node.data, "--initial-cluster=default=http://127.0.0.1:%d" % node.peer,
                        "--initial-advertise-peer-urls=http://127.0.0.1:%d" % node.peer, "--initial-cluster-token=restored", *flags)


def restored(archive: Archive, program: str, *flags: str) -> Node:
    """A node that was made from the archive."""
    node = Node(program, ["--bcrypt-cost=4"], start=False)
    done = archive.restore(node, *flags)
    if done.returncode != 0:
        node.remove()
    check(done.returncode == 0, done.stderr)
    node.start()
    node.skip = last_skip(node)
    return node


def state_of(node: Node, revision: int = 0, user: bool = False) -> tuple[int, int, list]:
    """Hash and revision, and the leases with their keys.  For a restored node, it is the revision from which it has skipped."""
    client = Client(node.endpoint)
    if user:
        client.log_in("root", "secret")
    answer = client.hash(revision)
    leases = []
    for lease in client.call("Lease/LeaseLeases", client.message("LeaseLeasesRequest")).leases:
        told = client.call("Lease/LeaseTimeToLive", client.message("LeaseTimeToLiveRequest", ID=lease.ID, keys=True))
        leases.append((lease.ID, told.grantedTTL, sorted(told.keys)))
    client.close()
    before, after = getattr(node, "skip", (0, 0))
    return answer.hash, before if answer.hash_revision == after else answer.hash_revision, sorted(leases)


def kill(pids: list[int]) -> None:
    """Some may have ended by themselves meanwhile."""
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


def put(node: Node, key: bytes) -> int:
    """Returns the revision."""
    client = Client(node.endpoint)
    try:
        return client.put(key, b"").header.revision
    finally:
        client.close()


def keys_of(node: Node) -> list[bytes]:
    client = Client(node.endpoint)
    try:
        return [kv.key for kv in client.range(b"\0", b"\0").kvs]
    finally:
        client.close()


def pasted(ctl: str, message: str, words: str, **values: str) -> subprocess.CompletedProcess:
    """Runs the last command with these words that a message prints, which must succeed."""
    command = re.findall(r'[`"]((?:\w+= )?rusdctl %s[^`"]*)' % words, message)[-1]
    for placeholder, value in values.items():
        command = re.sub(r"\b%s\b" % placeholder, value, command)
    done = subprocess.run(["bash", "-c", command], capture_output=True, text=True, timeout=PATIENCE,
                          env={**os.environ, "PATH": os.path.dirname(os.path.abspath(ctl)) + ":" + os.environ["PATH"]})
    check(done.returncode == 0, "%s: %s" % (command, done.stderr))
    return done


def reports(node: Node, *names: str) -> None:
    def raised() -> set[str]:
        return {name.split('"')[1] for name, value in node.metrics().items() if name.startswith("rusd_condition{") and value}
    wait_until(lambda: raised() == set(names), "the conditions are %s" % (names,), every=0.1)


def run(program, *arguments):
    return subprocess.run([program + "ctl", "snapshot", *map(str, arguments)], capture_output=True, text=True, timeout=SLOW_DISK)


def listing(program, archive, *options, status=0):
    done = run(program, "list", archive, "-w", "json", *options)
    assert done.returncode == status, done
    result = json.loads(done.stdout)
    assert bool(result["faults"]) == (status != 0) and all(fault in done.stderr for fault in result["faults"]), done
    return result


def version_of(part: pathlib.Path) -> int:
    return struct.unpack_from("<I", part.read_bytes(), VERSION_AT)[0]


def levels_in(data: bytes) -> Iterator[int]:
    """Yields the offset of the level in each entry that raises it."""
    at = HEADER_BYTES
    while at < len(data):
        if struct.unpack_from("<I", data, at + KIND_AT)[0] == ENTRY_LEVEL:
            yield at + RECORD_BYTES + ENTRY_HEADER_BYTES
        at += RECORD_BYTES + -(-struct.unpack_from("<I", data, at + LENGTH_AT)[0] // 8) * 8


def levels_of_parts(place: str) -> tuple[dict[str, int], dict[str, int]]:
    """Returns the version that each part states, and the one that follows from the entries."""
    stated, true, level = {}, {}, 1
    for part in sorted(pathlib.Path(place).glob("*.part"), key=lambda part: part.name[17:]):
        data = part.read_bytes()
        level = max([level, *(struct.unpack_from("<I", data, at)[0] for at in levels_in(data))])
        stated[part.name], true[part.name] = version_of(part), level if level >= LEVEL_IN_PARTS else 1
    return stated, true
