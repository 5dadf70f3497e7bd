"""Buffers that are smaller than what is written, and data that reach the quota: replay of more than the buffers hold, readers that stand still,
compaction of a full node, values that grow before a write that keeps them.

test/cluster/full_cache.py
"""
from __future__ import annotations

import hashlib
import os
import signal
from typing import Any

import pytest

from node import PATIENCE, SLOW_WRITES, Client, Node, check, error_of, noise

pytestmark = [pytest.mark.slow, pytest.mark.disk]

MIB = 1 << 20
BUFFERS = ["--log-level=warn", "--warning-unary-request-duration=1m", "--shared-buffers=16MiB"]
SMALL_QUOTA = BUFFERS + ["--quota-backend-bytes=%d" % (16 * MIB)]
NO_SPACE = ("RESOURCE_EXHAUSTED", "etcdserver: mvcc: database space exceeded")
VALUE = 500000
KEYS = 16


def compact(client: Client, revision: int) -> None:
    client.call("KV/Compact", client.message("CompactionRequest", revision=revision, physical=True))


def write_three_times_the_buffers(client: Client, letter: bytes) -> int:
    """None of these puts is refused.  Returns the last revision."""
    for i in range(3 * 16 * MIB // VALUE + 1):
        revision = client.put(b"k%02d" % (i % KEYS), noise(VALUE, letter)).header.revision
    return revision


def test_replay(program: str) -> None:
    """The log holds three times the buffers, and is all committed when the node starts without a checkpoint."""
    with Node(program, BUFFERS + ["--wal-keep-all"]) as server:
        client = Client(server.endpoint)
        before = write_three_times_the_buffers(client, b"x")
        client.close()
        server.stop(signal.SIGKILL)
        for name in os.listdir(server.stored):
            if name.startswith(("control", "data.", "map.")):
                os.unlink(os.path.join(server.stored, name))
        server.start()
        client = Client(server.endpoint)
        read = client.range(b"k", b"l")
        check(read.header.revision == before and [kv.value for kv in read.kvs] == [noise(VALUE, b"x")] * KEYS, "what was acknowledged is not there")
        client.close()


@pytest.mark.smoke
def test_full_of_old_versions(program: str) -> None:
    """The quota counts old versions, too.  When they reach it puts are refused; then one compaction makes room, as in etcd."""
    with Node(program, SMALL_QUOTA + ["--quota-mode=etcd"]) as server:
        client = Client(server.endpoint)
        refused = None
        for _ in range(1000):
            refused = error_of(client.put, b"k", b"y" * 45000)
            if refused is not None:
                break
        check(refused == NO_SPACE, "the quota was never reached: %s" % (refused,))
        compact(client, client.range(b"k").header.revision)
        client.call("Maintenance/Defragment", client.message("DefragmentRequest"))
        alarm, = client.call("Maintenance/Alarm", client.message("AlarmRequest")).alarms
        client.call("Maintenance/Alarm", client.message("AlarmRequest", action=2, memberID=alarm.memberID, alarm=alarm.alarm))
        client.put(b"k", b"y" * 45000)
        client.close()


def test_kept_values(program: str) -> None:
    """Each write was small when it came, and is large when its turn comes: 280 MB altogether.  With these times none of them takes too long."""
    with Node(program, BUFFERS + [SLOW_WRITES]) as server:
        client = Client(server.endpoint)
        client.put(b"k", b"small")
        calls = [client.begin("KV/Put", client.message("PutRequest", key=b"k", value=noise(1400000)), 2 * PATIENCE)]
        calls += [client.begin("KV/Put", client.message("PutRequest", key=b"k", ignore_value=True), 2 * PATIENCE) for _ in range(200)]
        refused = [call.exception() for call in calls if call.exception() is not None]
        check(not refused, "%d writes were refused: %s" % (len(refused), refused[:1]))
        read, = client.range(b"k").kvs
        check((read.version, read.value) == (202, noise(1400000)), "the value is wrong in version %d" % read.version)
        client.close()


def test_stopped_reader(program: str) -> None:
    """A client takes the beginning of one answer and goes on with other calls.  Its snapshot stays as it was, however much is written."""
    with Node(program, BUFFERS) as server:
        client = Client(server.endpoint, window=65535)
        write_three_times_the_buffers(client, b"x")
        answer = read_values(client)
        parts = [next(answer)]
        for letter in (b"y", b"z"):
            compact(client, write_three_times_the_buffers(client, letter))
        parts += answer
        judge_snapshot(parts)
        check([kv.value for kv in client.range(b"k", b"l").kvs] == [noise(VALUE, b"z")] * KEYS, "the newest values are wrong")
        client.close()


def test_many_stopped_readers(program: str) -> None:
    """Clients that take the beginning of an answer and nothing more, one after each write.  Together they need all buffers.  Writes go on."""
    with Node(program, BUFFERS + ["--shared-buffers=8MiB"]) as server:
        client, readers = Client(server.endpoint), []
        write_three_times_the_buffers(client, b"x")
        for i in range(100):
            client.put(b"k%02d" % (i % KEYS), noise(VALUE, b"y"))
            readers.append(Client(server.endpoint, window=65535))
            answer = readers[-1].stream("KV/RangeStream", client.message("RangeRequest", key=b"k", range_end=b"l"))
            error_of(next, answer)
            if len(readers) > 6:
                readers.pop(0).close()
        for other in [client, *readers]:
            other.close()


def read_values(client: Client) -> Any:
    return client.stream("Maintenance/Snapshot", client.message("SnapshotRequest"))


def judge_snapshot(parts: list[Any]) -> None:
    content = b"".join(part.blob for part in parts)
    check(hashlib.sha256(content[:-32]).digest() == content[-32:], "the snapshot does not have the hash that it ends with")
    check(content.count(noise(VALUE, b"x")) >= KEYS and noise(VALUE, b"y")[:100] not in content, "the snapshot shows what was written later")
