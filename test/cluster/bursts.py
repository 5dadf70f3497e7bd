"""Thousands of calls at once on one connection: writes share commits, and responses wait for memory.

test/cluster/bursts.py
"""
import signal
import struct

import pytest

from cluster import STEADY_MS, Cluster
from frames import SETTINGS, Frames, frame
from inflight import TIMEOUT, all_succeed
from node import Client, noise, standing_still, wait_until

pytestmark = pytest.mark.slow

# The defaults of a 512 MiB container.
SMALL = ["--backend-memory=64MiB", "--shared-buffers=64MiB", "--wal-buffers=8MiB"]
# A connection gets 4 MiB.
TINY = ["--backend-memory=8MiB", "--max-request-bytes=100000", "--election-timeout=%d" % (6 * STEADY_MS)]
PUTS = 2500
SORT_BY_MOD = 3


@pytest.mark.parametrize("count, flags", [(1, []), (3, ["--max-dedicated-backends=0"])], ids=["dedicated", "pooled-follower"])
def test_writes_share_a_commit(server, count, flags):
    """While no sync returns, the leader appends the whole burst."""
    # The server's request timeout follows the election timeout, and must cover the pause.
    with Cluster(server, count, election_ms=3 * STEADY_MS, flags=SMALL + flags) as cluster:
        cluster.start()
        leader = cluster.members[cluster.wait_leader()]
        member = next((one for one in cluster.members.values() if one is not leader), leader)
        client = Client(member.endpoint)
        client.put(b"first", b"")
        before = leader.metrics()["rusd_wal_appended_bytes"]
        with standing_still(*(pid for one in cluster.members.values() for pid in one.of_kind("walwriter"))):
            puts = [client.begin("KV/Put", client.message("PutRequest", key=b"%04d" % i, value=noise(400)), timeout=TIMEOUT) for i in range(PUTS)]
            wait_until(lambda: leader.metrics()["rusd_wal_appended_bytes"] >= before + 400 * PUTS, "the burst is appended")
            assert not any(put.done() for put in puts)
        all_succeed(puts)
        assert client.range(b"0", b":", count_only=True).count == PUTS


@pytest.mark.node(flags=SMALL + ["--election-timeout=%d" % (6 * STEADY_MS)])
@pytest.mark.parametrize("kind", ["lists", "gets", "transactions"])
def test_reads_wait(node, client, kind):
    method, request = "KV/Range", client.message("RangeRequest", key=b"k", range_end=b"l" if kind == "lists" else b"")
    if kind == "transactions":
        method, request = "KV/Txn", client.message("TxnRequest", success=[client.message("RequestOp", request_range=request)])
    client.put(b"k", noise(20000))
    send, responses = client.duplex("Watch/Watch")
    send(client.message("WatchRequest", create_request=client.message("WatchCreateRequest", key=b"watched")))
    assert next(responses).created
    # The backend finds the whole burst waiting.
    with standing_still(*node.of_kind("backend")):
        reads = [client.begin(method, request, timeout=TIMEOUT) for _ in range(1500)]
    all_succeed(reads)
    client.put(b"watched", b"")
    assert next(responses).events
    send(None)
    responses.cancel()


@pytest.mark.node(flags=TINY)
@pytest.mark.parametrize("options", [{}, {"range_end": b"l", "sort_target": SORT_BY_MOD}], ids=["gets", "sorted"])
def test_more_calls_than_fit(node, client, options):
    client.put(b"k", noise(5000))
    with standing_still(*node.of_kind("backend")):
        reads = [client.begin("KV/Range", client.message("RangeRequest", key=b"k", **options), timeout=TIMEOUT) for _ in range(4000)]
    all_succeed(reads)


@pytest.mark.node(flags=TINY)
@pytest.mark.parametrize("size", [30000, 40000], ids=["encoded", "streamed"])
def test_writes_return_values(node, client, size):
    """The writes share a commit, and each must still see its own revision, however long its response waits."""
    value = noise(size)
    client.put(b"k", value)
    request = client.message("TxnRequest", success=[{"request_put": {"key": b"l"}}, {"request_range": {"key": b"k", "range_end": b"m"}}])
    with standing_still(*node.of_kind("walwriter")):
        writes = [client.begin("KV/Txn", request, timeout=TIMEOUT) for _ in range(600)]
    all_succeed(writes)
    for response in (write.result() for write in writes):
        large, written = response.responses[1].response_range.kvs
        assert (large.value, written.mod_revision) == (value, response.header.revision)


def test_shutdown_ends_an_applied_write_before_its_connection(node, client):
    """Clients report a closed connection as UNAVAILABLE, which invites a retry [rpc-34]."""
    initial_window_size, cancel = 4, 8
    with Frames(int(node.endpoint.rpartition(":")[2])) as stalled:
        stalled.socket.sendall(frame(SETTINGS, 0, 0, struct.pack(">HI", initial_window_size, 0)))
        put = stalled.open("KV/Put", client.message("PutRequest", key=b"key"), more=False)
        wait_until(lambda: client.range(b"key").count, "the put is applied")
        node.send(signal.SIGTERM)
        stalled.read(lambda: put in stalled.ends, "the put ends")
        assert stalled.ends[put] == "reset %d" % cancel
    assert node.wait() == -signal.SIGTERM
