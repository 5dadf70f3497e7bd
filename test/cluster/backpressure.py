"""Bursts wait for memory instead of failing, and default flags keep a node within a 256 MiB cgroup.

test/cluster/backpressure.py
"""
from __future__ import annotations

import contextlib
import http.client
import json
import resource
import socket
import ssl
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from certs import Authority
from frames import Frames
from group import Group, Grouped
from inflight import FLAGS, MIB, TIMEOUT, all_succeed, begin_puts, stays_within
from node import Client, Node, Tls, check, standing_still, wait_until

POD = 256 * MIB

pytestmark = [pytest.mark.slow, pytest.mark.node(flags=FLAGS + ["--backend-memory=32MiB"]), pytest.mark.disk]


@pytest.fixture(autouse=True)
def many_open_files(directory):
    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)


@pytest.fixture
def group():
    with Group("backpressure") as made:
        if made.path is None:
            pytest.skip("needs a memory cgroup")
        made.limit(POD)
        made.count_sockets()
        yield made


def burst(node: Node, connections: int, each: int, size: int) -> None:
    with contextlib.ExitStack() as stack:
        all_succeed(begin_puts([stack.enter_context(contextlib.closing(Client(node.endpoint, node.tls))) for _ in range(connections)], each, size))


def gateway_burst(node: Node, connections: int, size: int) -> list[int]:
    """Returns the status codes of concurrent HTTP/1.1 puts, with 0 for a closed connection."""
    body = b'{"key":"YQ==","value":"%s"}' % (b"AAAA" * (size // 3))
    context = node.tls and node.tls.context()
    connected = threading.Barrier(connections, timeout=TIMEOUT)

    def put(_: int) -> int:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", node.client, timeout=TIMEOUT)) as one:
            one.connect()
            if context:
                one.sock = context.wrap_socket(one.sock, server_hostname="localhost")
            connected.wait()
            try:
                one.request("POST", "/v3/kv/put", body)
                return one.getresponse().status
            except OSError:
                return 0
    with ThreadPoolExecutor(connections) as pool:
        return list(pool.map(put, range(connections)))


@pytest.mark.parametrize("connections, each, size", [(1, 1000, 50000), (1, 3000, 4000), (1, 5000, 10), (30, 30, 30000), (40, 1, 1000000)])
def test_burst(node: Node, connections: int, each: int, size: int) -> None:
    burst(node, connections, each, size)


def test_gateway_burst(node: Node) -> None:
    check(set(gateway_burst(node, 40, 1000000)) == {200}, "puts failed")


@pytest.mark.smoke
def test_small_calls_overtake(node: Node) -> None:
    """No put can finish, and yet keep-alives and gets on the same connection do."""
    with contextlib.closing(Client(node.endpoint)) as client:
        lease = client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", TTL=600)).ID
        send, responses = client.duplex("Lease/LeaseKeepAlive")

        def keep_alive() -> None:
            for _ in range(100):                    # more bytes than a narrowed window
                send(client.message("LeaseKeepAliveRequest", ID=lease))
            check(all(next(responses).TTL == 600 for _ in range(100)), "the lease was not renewed")
        keep_alive()
        waits = node.metrics()["rusd_memory_waits_total"]
        with standing_still(*node.of_kind("walwriter")):
            # Reservations expire, so more puts would eventually exhaust the connection's memory, and it would not be read.
            puts = begin_puts([client], 80, 50000)
            wait_until(lambda: node.metrics()["rusd_memory_waits_total"] > waits, "puts wait")
            keep_alive()
            client.range(b"absent", serializable=True)
            check(not any(put.done() for put in puts), "a put has finished")
        all_succeed(puts)


@pytest.mark.node(flags=["--unsafe-no-fsync", "--backend-memory=32MiB"])
def test_reading_resumes(node: Node) -> None:
    """Writes exhaust a connection's memory while the disk is stalled.  Once they have timed out, it is read again."""
    with contextlib.closing(Client(node.endpoint)) as client, standing_still(*node.of_kind("walwriter")):
        check(all(put.exception() for put in begin_puts([client], 100, 50000)), "a put has succeeded")
        client.range(b"absent", serializable=True)


def stalled_reader(node: Node, client: Client, context: ssl.SSLContext | None) -> Frames:
    """Fills every buffer of a connection: it writes, watches, lists, and then stops reading."""
    frames = Frames(node.client, context=context)
    frames.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    puts = [frames.open("KV/Put", client.message("PutRequest", key=b"b", value=b"v" * 15000), more=False) for _ in range(4)]
    watch = frames.open("Watch/Watch", client.message("WatchRequest", create_request={"key": b"a"}))
    frames.read(lambda: all(put in frames.ends for put in puts) and (frames.messages[watch] or watch in frames.ends), "responses arrive")
    frames.open("KV/Range", client.message("RangeRequest", key=b"a", range_end=b"z"), more=False)
    return frames


@pytest.mark.plain
@pytest.mark.parametrize("scheme", ["http", pytest.param("https", marks=pytest.mark.manual)])
def test_small_pod(server: str, group: Group, scheme: str) -> None:
    """Default sizes fit into a 256 MiB cgroup."""
    with contextlib.ExitStack() as stack:
        flags, tls = list(FLAGS), None
        if scheme == "https":
            authority = Authority(stack.enter_context(tempfile.TemporaryDirectory(prefix="rusd-test.")), "ca")
            cert, key = authority.issue("server", ip="127.0.0.1", dns="localhost")
            flags, tls = flags + ["--cert-file", cert, "--key-file", key], Tls(authority.cert)
        node = stack.enter_context(Grouped(group, server, flags, tls=tls))
        connections = json.loads(next(line for line in node.log() if "bound-bytes" in line))["max-connections"]
        print("# the bound is %d MiB with %d connections" % (node.bound() // MIB, connections))
        check(node.bound() <= POD, "the logged bound exceeds the limit")
        client = stack.enter_context(contextlib.closing(Client(node.endpoint, tls)))
        with stays_within(group, POD, "200 large puts"):
            burst(node, 200, 1, 1000000)
        wait_until(lambda: node.metrics()["rusd_slots_live"] < 20, "their connections have ended")
        with stays_within(group, POD, "all connections busy"):
            context = tls.context() if tls else None
            for _ in range(connections - 100):
                stack.enter_context(stalled_reader(node, client, context))
            check(200 in gateway_burst(node, 100, 500000), "no put succeeded")
