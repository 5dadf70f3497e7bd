"""Connections on which little happens.  A client that reads slowly keeps its connection, and one that stops in the middle costs no processor time.

test/cluster/lines.py
"""
from __future__ import annotations

import base64
import itertools
import socket
import subprocess

import pytest

from node import PATIENCE, Client, Node, check, children_of, free_ports, title_of, wait_until
from rawclients import PIECE, PIECES, call, frame, frames, silence

pytestmark = pytest.mark.slow

TIMEOUT = 1             # seconds, of --grpc-keepalive-timeout


def test_slow_reader_is_served(program: str) -> None:
    """A client does not read for longer than it may be silent.  Its kernel still answers, so it is served."""
    with Node(program, ["--max-txn-ops=4096", "--log-level=warn", "--grpc-keepalive-timeout=%ds" % TIMEOUT]) as server:
        client = Client(server.endpoint)
        client.put(b"piece", b"x" * PIECE)
        get = client.vectors.TYPES["etcdserverpb.RequestOp"](request_range=client.message("RangeRequest", key=b"piece"))
        request = client.message("TxnRequest", success=[get] * PIECES).SerializeToString()
        with socket.socket() as line:
            line.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
            line.settimeout(PATIENCE)
            line.connect(("127.0.0.1", server.client))
            line.sendall(call(b"/etcdserverpb.KV/Txn", request))
            wait_until(lambda: silence(line) > 5 * TIMEOUT, "the window is closed")
            received = 0
            for kind, flags, length in frames(line):
                received += length if kind == 0 else 0
                if kind == 1 and flags & 1:
                    break
            check(received > PIECE * PIECES, "%d bytes came" % received)
        client.close()


@pytest.mark.alone
@pytest.mark.parametrize("dedicated", [0, 8])
def test_watches_survive_an_outage(program: str, dedicated: int) -> None:
    """[session-6] A gRPC and a gateway client are cut off with an event pending, and then get that event and the next."""
    def receive(line: socket.socket, text: bytes) -> None:
        received = b""
        while text not in received:
            data = line.recv(1 << 16)
            check(data != b"", "the connection was closed")
            received += data

    def blackhole(action: str) -> None:
        subprocess.run(["ip", "route", action, "blackhole", "127.0.0.2", "table", "local"], check=True)

    watch = b'{"create_request":{"key":"YQ=="}}'
    with Node(program, ["--grpc-keepalive-timeout=%ds" % TIMEOUT, "--max-dedicated-backends=%d" % dedicated]) as server:
        client, address = Client(server.endpoint), ("127.0.0.1", server.client)
        revision = client.put(b"a", b"before").header.revision
        request = client.message("WatchRequest", create_request=client.message("WatchCreateRequest", key=b"a", start_revision=revision))
        with socket.create_connection(address, PATIENCE, ("127.0.0.2", 0)) as grpc, socket.create_connection(address, PATIENCE, ("127.0.0.2", 0)) as gateway:
            grpc.sendall(call(b"/etcdserverpb.Watch/Watch", request.SerializeToString()))
            gateway.sendall(b"POST /v3/watch HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%s" % (len(watch), watch))
            receive(grpc, b"before")
            receive(gateway, b'"created":true')
            blackhole("add")
            client.put(b"a", b"during")
            wait_until(lambda: silence(gateway) > 4 * TIMEOUT, "the outage has lasted")
            blackhole("del")
            for value in (b"during", b"after"):
                receive(grpc, value)
                receive(gateway, base64.b64encode(value))
                client.put(b"a", b"after")


def test_unread_input_satisfies_the_keepalive(program: str) -> None:
    """[session-6] A client that keeps sending is alive, although the server reads nothing while its output is blocked."""
    with Node(program, ["--grpc-keepalive-interval=%ds" % TIMEOUT, "--grpc-keepalive-timeout=%ds" % (4 * TIMEOUT)]) as server:
        client = Client(server.endpoint)
        client.put(b"piece", b"x" * PIECE)
        with socket.socket() as line:
            def sends_for_long() -> bool:
                line.sendall(frame(6, 1, 0, bytes(8)))
                return silence(line) > 7 * TIMEOUT

            line.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
            line.settimeout(PATIENCE)
            line.connect(("127.0.0.1", server.client))
            line.sendall(call(b"/etcdserverpb.KV/Range", client.message("RangeRequest", key=b"piece").SerializeToString()))
            wait_until(sends_for_long, "a ping would have timed out", every=0.2)
            response = itertools.takewhile(lambda header: not (header[0] == 1 and header[1] & 1), frames(line))
            check(sum(length for kind, _, length in response if kind == 0) > PIECE, "the response is incomplete")


def test_stop_does_not_wait_for_a_reader(program: str) -> None:
    """A client reads nothing of a large answer.  When the node stops, the process waits as long as for any call, then ends."""
    with Node(program, ["--max-txn-ops=4096"]) as server:
        client = Client(server.endpoint)
        client.put(b"piece", b"x" * PIECE)
        get = client.vectors.TYPES["etcdserverpb.RequestOp"](request_range=client.message("RangeRequest", key=b"piece"))
        request = client.message("TxnRequest", success=[get] * PIECES).SerializeToString()
        client.close()
        with socket.create_connection(("127.0.0.1", server.client)) as line:
            line.sendall(call(b"/etcdserverpb.KV/Txn", request))
            line.recv(1)
            server.stop()
        check(not server.logged("connections that did not finish in time"), "its process was killed")


def test_half_a_preface_costs_nothing(program: str) -> None:
    """At the port for members the first bytes are looked at without being taken.  With half a preface the process must not look again and again."""
    awake = 0.0

    def is_given_up() -> bool:
        nonlocal awake
        try:
            with open("/proc/%d/schedstat" % reader) as f:
                awake = sum(int(n) for n in f.read().split()[:2]) / 1e9      # times on a processor, and in the queue for one
        except OSError:
            return True
        return False

    with Node(program, ["--log-level=warn"]) as server:
        with socket.create_connection(("127.0.0.1", server.peer)) as line:
            line.sendall(b"PR")
            own = "127.0.0.1:%d" % line.getsockname()[1]
            reader = wait_until(lambda: [pid for pid in children_of(server.pid) if own in title_of(pid)], "somebody reads it")[0]
            wait_until(is_given_up, "it is given up")
        check(awake < 6, "its reader was awake for %.1f of ten seconds" % awake)


@pytest.mark.smoke
@pytest.mark.dedicated
def test_gone_client_is_noticed(program: str) -> None:
    """A client watches a key that never changes, and leaves.  If it has sent more than its request, the rest waits unread, and its end lies behind
    that.  To close one side is as good as to close both."""
    watch = b'{"create_request":{"key":"YQ=="}}'
    with Node(program, ["--log-level=warn"]) as server:
        for rest in (b"", b"\r\n", b"x" * 100000):
            for leave in (socket.socket.close, lambda line: line.shutdown(socket.SHUT_WR)):
                with socket.create_connection(("127.0.0.1", server.client), PATIENCE) as line, line.makefile("rb") as answer:
                    line.sendall(b"POST /v3/watch HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%s%s" % (len(watch), watch, rest))
                    wait_until(lambda answer=answer: b'"created":true' in answer.readline(), "the watch is there")
                    answer.close()
                    leave(line)
                    wait_until(lambda: not server.of_kind("backend"), "its process ends, with %d bytes more" % len(rest), 10)


def test_client_gives_up_before_it_is_served(program: str) -> None:
    """A member serves nobody until a majority runs.  A client sends its first bytes, waits for a while, and leaves."""
    ports = free_ports(3)
    names = "default=http://127.0.0.1:%d,other=http://127.0.0.1:%d" % (ports[1], ports[2])
    with Node(program, ["--log-level=warn", "--initial-cluster=" + names], ports=ports[:2], start=False) as server:
        server.launch()
        wait_until(lambda: server.logged("there is no leader yet"), "it waits for the other member")
        with socket.create_connection(("127.0.0.1", server.client)) as line:
            line.sendall(b"PRI")
            wait_until(lambda: server.of_kind("backend"), "there is a process for it")
        wait_until(lambda: not server.of_kind("backend"), "its process ends", 10)
