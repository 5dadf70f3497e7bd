"""Limits follow use: a small container holds many connections and streams, and refuses only the excess.

test/cluster/crowded.py
"""
import contextlib
import json
import resource

import grpc
import pytest

from cluster import Cluster
from frames import Frames
from group import Group, Grouped
from inflight import FLAGS, MIB, TIMEOUT, all_succeed, begin_puts, stays_within
from node import Client, noise, standing_still, wait_until

pytestmark = [pytest.mark.slow, pytest.mark.disk]

POD = 512 * MIB
NO_MEMORY = "memory"


def open_watches(frames, client, most):
    """Opens a stream for each watch until one is refused.  Returns how many have started, and the refusal."""
    request, started = client.message("WatchRequest", create_request={"key": b"watched"}), 0
    while started < most:
        streams = [frames.open("Watch/Watch", request) for _ in range(100)]
        frames.read(lambda streams=streams: all(frames.messages[one] or one in frames.ends for one in streams), "each watch has a response")
        for stream in streams:
            if stream in frames.ends:
                return started, frames.ends[stream]
            response = type(client.message("WatchResponse")).FromString(frames.messages[stream][0])
            if response.canceled:
                return started, response.cancel_reason
            started += 1
    return started, None


def expect_calls(frames, client, lease):
    put = frames.open("KV/Put", client.message("PutRequest", key=b"key", value=noise(10000)), more=False)
    renewal = frames.open("Lease/LeaseKeepAlive", client.message("LeaseKeepAliveRequest", ID=lease))
    frames.read(lambda: all(frames.messages[one] or one in frames.ends for one in (put, renewal)), "the calls have responses")
    assert frames.messages[put] and frames.messages[renewal]


@pytest.mark.node(flags=["--backend-memory=64MiB"])
def test_streams_leave_memory_for_calls(node, client):
    """The first connection reaches its own limit, and the second that of their address."""
    lease = client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", TTL=600)).ID
    with Frames(node.client) as first, Frames(node.client) as second:
        started, refusal = open_watches(first, client, 20000)
        assert started >= 5000 and refusal
        more, refusal = open_watches(second, client, 20000)
        assert 0 < more < started and refusal
        print("# %d and %d watch streams" % (started, more))
        for frames in first, second:
            expect_calls(frames, client, lease)


def test_burst_waits_for_a_leader(server):
    with Cluster(server, 2, election_ms=1000, flags=["--backend-memory=16MiB", "--max-request-bytes=100000"]) as cluster:
        cluster.start()
        leader = cluster.members[cluster.wait_leader()]
        member = next(one for one in cluster.members.values() if one is not leader)
        with contextlib.closing(Client(member.endpoint)) as client:
            client.put(b"first", b"")
            with standing_still(*leader.of_kind("raft")):
                wait_until(lambda: member.metrics()["etcd_server_has_leader"] == 0, "the member has no leader")
                request = client.message("TxnRequest", success=[{"request_put": {"key": b"key"}}] + [{"request_range": {"key": b"k"}}] * 30)
                writes = [client.begin("KV/Txn", request, timeout=TIMEOUT) for _ in range(1300)]
                wait_until(lambda: member.metrics()["rusd_input_pauses_total"] > 0 or any(one.done() for one in writes), "the burst has arrived")
            codes = {one.exception().code() for one in writes if one.exception()}
        assert grpc.StatusCode.RESOURCE_EXHAUSTED not in codes and member.metrics()["rusd_input_pauses_total"] > 0


@pytest.mark.plain
@pytest.mark.busy
@pytest.mark.parametrize("largest, least_connections", [(3 * MIB // 2, 1500), (32 * MIB, 600)], ids=["default", "raised"])
def test_everything_at_once(server, largest, least_connections):
    """The most connections and streams, and the largest requests, under a real limit."""
    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
    with Group("crowded") as group, contextlib.ExitStack() as stack:
        if group.path is None:
            pytest.skip("needs a memory cgroup")
        group.limit(POD)
        group.count_sockets()
        node = stack.enter_context(Grouped(group, server, FLAGS + ["--max-request-bytes=%d" % largest]))
        connections = json.loads(next(line for line in node.log() if "bound-bytes" in line))["max-connections"]
        assert connections >= least_connections
        writers = [stack.enter_context(contextlib.closing(Client(node.endpoint))) for _ in range(4)]
        client = writers[0]
        lease = client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", TTL=600)).ID
        with stays_within(group, POD, "everything at once"):
            crowd = []
            for i in range(connections - 10):
                crowd.append(stack.enter_context(Frames(node.client, source="127.0.0.%d" % (2 + i % 4))))
                crowd[-1].open("Watch/Watch", client.message("WatchRequest", create_request={"key": b"watched"}))
            for frames in crowd:
                frames.read(lambda frames=frames: frames.messages[1], "the connection is served")
            all_succeed(begin_puts(writers, 4, largest - 100))
            for frames in crowd[-4:]:
                _, refusal = open_watches(frames, client, 100000)
                assert refusal
            expect_calls(crowd[-1], client, lease)
            for put in begin_puts(writers, 1, largest - 100):
                error = put.exception()
                assert error is None or (error.code() == grpc.StatusCode.RESOURCE_EXHAUSTED and NO_MEMORY in error.details()), error
