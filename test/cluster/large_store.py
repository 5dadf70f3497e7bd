"""Snapshots, hashes and the first compaction, mostly of a store that exceeds its member's memory.

The tests count bytes, and never seconds.  The last release defines the right results.

test/cluster/large_store.py
"""
from __future__ import annotations

import contextlib
import hashlib
import json
import os
import pathlib
import random
import resource
import subprocess
from typing import Any, Iterator

import pytest

from bad_pages import data_file, overwrite
from cluster import Cluster
from content import told
from group import Group, Grouped
from node import Client, Node, check, noise, wait_until
from upgrades import LAST, released

pytestmark = [pytest.mark.slow, pytest.mark.busy, pytest.mark.plain, pytest.mark.disk]

MEMORY = 80 << 20
KEYS, BATCH = 24000, 100
FLAGS = ["--scrub-interval=0"]
PAGE, BUCKET_HEAD = 4096, 16


def fill(client: Client, keys: int = KEYS) -> None:
    """Revisions follow another order than keys.  Values are inline, compressed, or in overflow pages."""
    chooser = random.Random(1)
    lease = client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", TTL=86400)).ID

    def put(number: int) -> dict[str, Any]:
        value = b"<%d>" % number + chooser.choice([noise(1900, number), noise(9000, number), noise(300, number) * 20, noise(4200, number)])
        return {"request_put": {"key": b"key/%05d" % number, "value": value, "lease": lease * (number % 7 == 0)}}

    def write(numbers: list[int]) -> None:
        for first in range(0, len(numbers), BATCH):
            client.call("KV/Txn", client.message("TxnRequest", success=[put(number) for number in numbers[first:first + BATCH]]))

    for number in range(3):
        client.put(b"key/large", noise(700000, number) + bytes(300000))
        client.put(b"key/long" + noise(5000, number % 2), noise(100, number))
    write(chooser.sample(range(keys), keys))
    client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=b"key/01", range_end=b"key/03"))
    write(chooser.sample(range(keys), keys // 10))
    client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=b"key/050", range_end=b"key/051"))


@pytest.fixture
def node(program: str) -> Iterator[Node]:
    """A stopped node whose store the last release has written."""
    with Group("large-store") as group:
        if group.path is None:
            pytest.skip("no cgroup can be created here")
        with Grouped(group, released(LAST), FLAGS + ["--level-delay=24h"]) as node:
            with contextlib.closing(Client(node.endpoint)) as client:
                fill(client)
            node.stop()
            yield node


def stop_and_limit(node: Node, memory: int) -> None:
    node.stop()
    with open(data_file(node), "rb") as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    node.group.limit(memory)


def restart(node: Node, program: str, memory: int) -> contextlib.closing[Client]:
    stop_and_limit(node, memory)
    node.program = program
    node.start()
    return contextlib.closing(Client(node.endpoint))


def bytes_read(node: Node) -> int:
    """The postmaster's count includes the children that have exited."""
    total = 0
    for pid in node.pid, *node.processes():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError), open("/proc/%d/io" % pid) as file:
            total += int(dict(line.split(": ") for line in file)["read_bytes"])
    return total


def snapshot_versions(client: Client, least: int = 1000) -> tuple[int, bytes]:
    """Returns the file's length, and a digest of its leaves with versions.  Others differ after each start."""
    data = memoryview(b"".join(message.blob for message in client.stream("Maintenance/Snapshot", client.message("SnapshotRequest"))))
    digest, at, leaves = hashlib.sha256(), 0, 0
    while at + PAGE <= len(data):
        end = at + PAGE * (1 + int.from_bytes(data[at + 12:at + 16], "little"))
        if data[at + 8] == 2 and b"key/" in bytes(data[at:end]):
            digest.update(data[at + BUCKET_HEAD:end])
            leaves += 1
        at = end
    check(leaves > least, "only %d leaves have keys" % leaves)
    return len(data), digest.digest()


def hashes(client: Client) -> tuple[int, int, int]:
    newest = client.hash()
    return newest.hash, newest.compact_revision, client.hash(newest.hash_revision - 5).hash


def test_jobs(node: Node, program: str, ctl: str) -> None:
    for is_compacted in (False, True):
        with restart(node, released(LAST), 1 << 30) as client:
            expected = hashes(client), snapshot_versions(client)
        with restart(node, program, MEMORY) as client:
            size = client.call("Maintenance/Status", client.message("StatusRequest")).dbSizeInUse
            check(size > MEMORY, "the store has only %d bytes" % size)
            before = bytes_read(node)
            revision = client.hash().hash_revision
            hashed = bytes_read(node)
            assert snapshot_versions(client) == expected[1]
            check(hashed - before < 1.5 * size, "the hash read %d of %d bytes" % (hashed - before, size))
            check(bytes_read(node) - hashed < 2.5 * size, "the snapshot read %d of %d bytes" % (bytes_read(node) - hashed, size))
            assert hashes(client) == expected[0]
        if is_compacted:
            break
        with restart(node, program, MEMORY) as client:
            before = bytes_read(node)
            client.call("KV/Compact", client.message("CompactionRequest", revision=revision - 10, physical=True))
            check(bytes_read(node) - before < size / 2, "the first compaction read %d of %d bytes" % (bytes_read(node) - before, size))
            deferred = client.hash(revision - 10)
        with restart(node, released(LAST), 1 << 30) as client:
            assert client.hash(revision - 10).hash == deferred.hash

    def works() -> list[dict[str, Any]]:
        activity = json.loads(told(ctl, "--endpoints", node.endpoint, "activity", "-w", "json"))[0]["Activity"]
        return [work for work in activity.get("works", []) if work["name"] != "checkpoint"]

    # Nothing reads the pipe, so the snapshot stays unfinished.
    with subprocess.Popen([ctl, "--endpoints", node.endpoint, "snapshot", "save", "--stdout"], stdout=subprocess.PIPE) as saving:
        wait_until(lambda: any(work["name"] == "snapshot" and 0 < int(work.get("done", 0)) < int(work["all"]) for work in works()), "the progress is shown")
        saving.kill()
    wait_until(lambda: not works(), "the snapshot is no longer shown")

    # The job reads this page without the pager, which must still learn of the fault.
    with restart(node, program, MEMORY) as client:
        overwrite(node, lambda data: [at for at in range(0, len(data), PAGE) if b"<12345>" in data[at:at + PAGE]])
        with pytest.raises(client.grpc.RpcError) as error:
            snapshot_versions(client)
        assert error.value.code() in (client.grpc.StatusCode.DATA_LOSS, client.grpc.StatusCode.INTERNAL)
        wait_until(lambda: node.logged("a page of the data file is corrupt"), "the pager reports the page")


def test_small_store(program: str, ctl: str, tmp_path: pathlib.Path) -> None:
    """Both releases give the same file and hashes, and so does a cluster that is restored from that file."""
    with Node(released(LAST), FLAGS + ["--level-delay=24h"]) as node:
        with contextlib.closing(Client(node.endpoint)) as client:
            fill(client, 5200)
            revision = client.hash().hash_revision
        for compacted in 0, revision - 6:
            if compacted:
                node.start()
                with contextlib.closing(Client(node.endpoint)) as client:
                    client.call("KV/Compact", client.message("CompactionRequest", revision=compacted, physical=True))
            found = []
            for node.program in program, released(LAST):
                node.stop()
                node.start()
                with contextlib.closing(Client(node.endpoint)) as client:
                    found.append((hashes(client), snapshot_versions(client, 100)))
            assert found[0] == found[1]
            node.stop()
            files = [tmp_path / "old", tmp_path / "new"]
            for tool, file in zip((released(LAST, "rusdctl"), ctl), files, strict=True):
                told(tool, "snapshot", "save", "--data-dir", node.data, str(file))
            check(files[0].read_bytes() == files[1].read_bytes(), "the snapshots differ")

    with Cluster(program, 2) as cluster:
        for member in cluster.members.values():
            flags = dict(zip(member.argv()[1::2], member.argv()[2::2], strict=False))
            told(ctl, "snapshot", "restore", str(files[1]), "--bump-revision=0",
                 *("%s=%s" % (name, flags[name]) for name in ("--name", "--data-dir", "--initial-cluster", "--initial-advertise-peer-urls")))
        cluster.start()
        assert cluster.hashes_agree() == (found[0][0][0], revision)


@pytest.mark.long
def test_sorting_without_a_checkpointer(program: str, ctl: str) -> None:
    """The tools and InitialCorruptCheck also sort more versions at once than their own 4 MiB hold."""
    keys, memory = 600000, 128 << 20
    with Group("large-store") as group, Cluster(program, 2, flags=FLAGS) as cluster:
        if group.path is None:
            pytest.skip("no cgroup can be created here")
        cluster.start()
        node = cluster.members["m0"]
        with contextlib.closing(Client(node.endpoint)) as client:
            for first in range(0, keys, BATCH):
                puts = [{"request_put": {"key": b"key/%06d" % n, "value": noise(400, n)}} for n in range(first, first + BATCH)]
                revision = client.call("KV/Txn", client.message("TxnRequest", success=puts)).header.revision
            client.call("KV/Compact", client.message("CompactionRequest", revision=revision, physical=True))
            client.put(b"last", b"")
            size = client.call("Maintenance/Status", client.message("StatusRequest")).dbSizeInUse
        node.group, argv = group, node.argv()
        for command, limit in (["hashkv", "--data-dir", node.data], 1.5), (["snapshot", "save", "--data-dir", node.data, "--stdout"], 2.5):
            stop_and_limit(node, memory)
            before = resource.getrusage(resource.RUSAGE_CHILDREN).ru_inblock
            subprocess.run([*group.wrapper(), ctl, *command], stdout=subprocess.DEVNULL, check=True)
            read = (resource.getrusage(resource.RUSAGE_CHILDREN).ru_inblock - before) * 512
            check(size / 2 < read < limit * size, "%s read %d of %d bytes" % (command[0], read, size))
        node.argv = lambda: [*group.wrapper(), *argv, "--feature-gates=InitialCorruptCheck=true"]
        with restart(node, program, memory):
            assert node.logged("initial corruption checking passed")
            check(size / 2 < bytes_read(node) < 1.5 * size, "the start read %d of %d bytes" % (bytes_read(node), size))
