"""Expensive requests do not stall a backend, and requests whose client has given up are not executed.

test/cluster/bounded.py
"""
import contextlib
import os
import socket
import struct

import pytest

from frames import Frames
from node import PATIENCE, Client, Node, standing_still, state_of, wait_until

pytestmark = pytest.mark.smoke

POOLED_ONLY = ["--max-dedicated-backends=0"]
PUT = b'{"key":"bGF0ZQ=="}'     # the key "late"


def ask(frames, method, message):
    stream = frames.open(method, message, more=False)
    frames.read(lambda: stream in frames.ends, "%s is answered" % method)
    assert len(frames.messages[stream]) == 1, frames.ends[stream]


def test_neighbours_of_range_compares_are_served(program):
    """[rpc-25] The transactions visit 250 million keys, and share their time equally.  So none ends early."""
    with Node(program, POOLED_ONLY) as node, contextlib.ExitStack() as stack:
        operator = stack.enter_context(contextlib.closing(Client(node.endpoint)))
        message = operator.message
        for batch in range(40):
            operator.call("KV/Txn", message("TxnRequest", success=[
                message("RequestOp", request_put=message("PutRequest", key=b"a/%d/%d" % (batch, i))) for i in range(128)]))
        neighbours = [stack.enter_context(Frames(node.client, "127.0.0.2")) for _ in range(max(4, os.cpu_count()))]
        heavy = stack.enter_context(Frames(node.client))
        exists = message("Compare", key=b"a/", range_end=b"a0", result=1, target=1, create_revision=0)
        transactions = [heavy.open("KV/Txn", message("TxnRequest", compare=[exists] * 128), more=False) for _ in range(400)]
        for frames in [heavy, *neighbours, heavy]:
            ask(frames, "KV/Range", message("RangeRequest", key=b"a/0/0"))
        assert not heavy.ends.keys() & transactions


def age_ms(line):
    """The kernel's tcpi_last_data_sent."""
    return struct.unpack_from("I", line.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 48), 44)[0]


@contextlib.contextmanager
def starved(node, lines):
    """What the body of the with statement sends on these sockets is 200 ms old when a backend reads it."""
    backends = node.titled("backend")
    with standing_still(*backends):
        wait_until(lambda: all(state_of(pid) in "TZ" for pid in backends), "the backends stop")
        yield
        wait_until(lambda: min(map(age_ms, lines)) >= 200, "the requests are old")


def post(headers=b""):
    return b"POST /v3/kv/put HTTP/1.1\r\nHost: a\r\n%sContent-Length: %d\r\n\r\n%s" % (headers, len(PUT), PUT)


@pytest.mark.parametrize("flags", [[], POOLED_ONLY], ids=["default", "pooled"])
def test_old_requests_are_dropped(program, flags):
    """[session-11] As in etcd, a half-close cancels a gateway call, but not the request for a page."""
    version = b"GET /version HTTP/1.1\r\nHost: a\r\n\r\n"
    with Node(program, flags) as node, contextlib.ExitStack() as stack:
        operator = stack.enter_context(contextlib.closing(Client(node.endpoint)))
        expired, patient, closed = (stack.enter_context(Frames(node.client)) for _ in range(3))
        lines = [stack.enter_context(socket.create_connection(("127.0.0.1", node.client), PATIENCE)) for _ in range(3)]
        expired_json, closed_json, page = lines
        for frames in (expired, patient, closed):
            ask(frames, "KV/Range", operator.message("RangeRequest", key=b"late"))
        for line in lines:
            line.sendall(version)
            wait_until(lambda line=line: line.recv(4096).rstrip().endswith(b"}"), "the version is sent")
        late = operator.message("PutRequest", key=b"late")
        with starved(node, [expired.socket, closed.socket, *lines]):
            dropped = expired.open("KV/Put", late, more=False, timeout=b"100m")
            served = patient.open("KV/Put", operator.message("PutRequest", key=b"patient"), more=False, timeout=b"1H")
            closed.open("KV/Put", late, more=False)
            expired_json.sendall(post(b"Grpc-Timeout: 100m\r\n"))
            closed_json.sendall(post())
            page.sendall(version)
            for line in (closed.socket, closed_json, page):
                line.shutdown(socket.SHUT_WR)
        expired.read(lambda: dropped in expired.ends, "the expired call ends")
        patient.read(lambda: served in patient.ends, "the patient call ends")
        assert not expired.messages[dropped] and patient.messages[served]
        assert expired_json.recv(4096).startswith(b"HTTP/1.1 504")
        assert page.recv(4096).startswith(b"HTTP/1.1 200")
        for line in (closed.socket, closed_json):
            while line.recv(4096):
                pass
        operator.put(b"barrier", b"")
        assert operator.range(b"late").count == 0
