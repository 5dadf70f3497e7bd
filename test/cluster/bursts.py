"""Thousands of calls at once on one connection: writes share commits, and responses wait for memory.

test/cluster/bursts.py
"""
import json
import signal
import struct
import subprocess
import urllib.error
import urllib.request

import pytest

from cluster import STEADY_MS, Cluster
from frames import DATA, SETTINGS, Frames, frame
from inflight import TIMEOUT, all_succeed
from node import PATIENCE, Client, error_of, noise, standing_still, wait_until
from running import Running

pytestmark = pytest.mark.slow

# The defaults of a 512 MiB container.
SMALL = ["--backend-memory=64MiB", "--shared-buffers=64MiB", "--wal-buffers=8MiB"]
# A connection gets 4 MiB.
TINY = ["--backend-memory=8MiB", "--max-request-bytes=100000", "--election-timeout=%d" % (6 * STEADY_MS)]
PUTS = 2500
SORT_BY_MOD = 3
ALREADY_EXISTS = "\x016"    # the value of grpc-status in HPACK: its length, and the digit
LOST = "rusd: the write was applied, but its response is lost: read the current state instead of repeating it"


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


class Stalled(Frames):
    """Accepts only `window` bytes of a response."""

    def __init__(self, port, window):
        super().__init__(port)
        initial_window_size = 4
        self.socket.sendall(frame(SETTINGS, 0, 0, struct.pack(">HI", initial_window_size, window)))

    def take(self, kind, flags, stream, payload):
        if kind != DATA:
            super().take(kind, flags, stream, payload)


def test_shutdown_ends_an_applied_write_before_its_connection(node, client):
    """Clients would retry after a closed connection, and some after a reset [rpc-34]."""
    port = int(node.endpoint.rpartition(":")[2])
    with Stalled(port, 0) as before_message, Stalled(port, 7) as within_message:
        puts = {stalled: stalled.open("KV/Put", client.message("PutRequest", key=b"key"), more=False) for stalled in (before_message, within_message)}
        wait_until(lambda: [kv.version for kv in client.range(b"key").kvs] == [2], "the puts are applied")
        node.send(signal.SIGTERM)
        for stalled, put in puts.items():
            stalled.read(lambda stalled=stalled, put=put: put in stalled.ends, "the put ends")
            assert ALREADY_EXISTS in stalled.ends[put]
    assert node.wait() == -signal.SIGTERM


@pytest.mark.inject
def test_lost_response(node, client, ctl):
    """Each interface reports it, and rusdctl repeats only what is safe to repeat."""
    def rusdctl(*words):
        return subprocess.run([ctl, "--endpoints", node.endpoint, "--command-timeout=%ds" % PATIENCE, *words], capture_output=True, text=True, check=False)

    node.inject("response-lost=error")
    assert error_of(client.put, b"key", b"") == ("ALREADY_EXISTS", LOST)
    with pytest.raises(urllib.error.HTTPError) as failure:
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open("http://%s/v3/kv/put" % node.endpoint, b'{"key": "a2V5"}', PATIENCE)
    with failure.value as response:
        body = json.load(response)
        assert (response.code, body["code"], body["message"]) == (409, 6, LOST)
    assert rusdctl("put", "key", "").stderr == "Error: rpc error: code = AlreadyExists desc = %s\n" % LOST
    assert client.range(b"key").kvs[0].version == 3
    with Running(ctl, [node.endpoint], "make-mirror", node.endpoint, "--prefix=key", "--dest-prefix=copy") as mirror:
        wait_until(lambda: client.range(b"copy").count, "the key is copied")
        error_of(client.put, b"key", b"next")
        wait_until(lambda: client.range(b"copy").kvs[0].value == b"next", "the mirror continues: %s" % mirror.complaints)
    assert client.range(b"copy").kvs[0].version == 2
    with Running(ctl, [node.endpoint], "lease", "grant", "600") as grant:
        wait_until(lambda: len(client.call("Lease/LeaseLeases", client.message("LeaseLeasesRequest")).leases) > 1, "the grant is repeated")
        node.inject("")
        assert grant.ended() == 0
