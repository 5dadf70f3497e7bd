"""Asks for answers that are longer than a message can be.  They are refused before their first byte, and other calls go on.

One value of 1 MB is asked for many times in one transaction, so that no such amount of data has to be written or kept.

test/cluster/large_answer.py
"""
from __future__ import annotations

import socket
import struct
from typing import Any

import pytest

from node import PATIENCE, Client, Node, check, error_of, wait_until

pytestmark = pytest.mark.slow

PIECE = 1 << 20
LIMIT = (1 << 31) - 1


def ask(client: Client, times: int) -> Any:
    get = client.vectors.TYPES["etcdserverpb.RequestOp"](request_range=client.message("RangeRequest", key=b"piece"))
    return client.begin("KV/Txn", client.message("TxnRequest", success=[get] * times))


@pytest.mark.smoke
def test_refused_beyond_the_limit(program: str) -> None:
    with Node(program, ["--max-txn-ops=4096", "--log-level=warn"]) as server:
        client, other = Client(server.endpoint), Client(server.endpoint)
        client.put(b"piece", b"x" * PIECE)
        before = wait_until(lambda: (lambda found: len(found) == 1 and found)(server.of_kind("backend")), "that of the first health check has ended")
        error = error_of(ask(client, LIMIT // PIECE + 1).result)
        check(error == ("RESOURCE_EXHAUSTED", "rusd: the response is larger than 2147483647 bytes: request fewer keys at a time"),
          "the answer was: %s" % (error,))
        # Nothing of the answer was sent, and the connections can still be used.
        got = ask(client, 20).result()
        check(len(got.responses) == 20 and all(r.response_range.kvs[0].value == b"x" * PIECE for r in got.responses), "a smaller answer is not right")
        other.put(b"after", b"1")
        check(set(before) <= set(server.of_kind("backend")), "a backend has ended")
        client.close()
        other.close()


def frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    return struct.pack(">I", len(payload))[1:] + bytes([kind, flags]) + struct.pack(">I", stream) + payload


def call_frames(stream: int, path: bytes, message: bytes) -> bytes:
    """Returns the frames of a call: the headers, each field as a literal that is not indexed, and the message."""
    fields = [(b":method", b"POST"), (b":scheme", b"http"), (b":path", path), (b":authority", b"x"), (b"te", b"trailers"), (b"content-type", b"application/grpc")]
    block = b"".join(b"\0" + bytes([len(n)]) + n + bytes([len(v)]) + v for n, v in fields)
    return frame(1, 4, stream, block) + frame(0, 1, stream, struct.pack(">BI", 0, len(message)) + message)


def test_cancelled_while_it_is_sent(program: str) -> None:
    """The client's windows are as large as they can be.  So only RST_STREAM can stop the answer."""
    answers, pieces = 40, 20
    with Node(program, ["--max-txn-ops=4096", "--log-level=warn"]) as server:
        client = Client(server.endpoint)
        client.put(b"piece", b"x" * PIECE)
        get = client.vectors.TYPES["etcdserverpb.RequestOp"](request_range=client.message("RangeRequest", key=b"piece"))
        request = client.message("TxnRequest", success=[get] * pieces).SerializeToString()
        with socket.create_connection(("127.0.0.1", int(server.endpoint.rsplit(":", 1)[1])), timeout=PATIENCE) as raw:
            raw.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(4, 0, 0, struct.pack(">HI", 4, 0x7fffffff)) +
                        frame(8, 0, 0, struct.pack(">I", 0x7fffffff - 65535)))
            streams = [2 * i + 1 for i in range(answers)]
            raw.sendall(b"".join(call_frames(stream, b"/etcdserverpb.KV/Txn", request) for stream in streams))
            received, pending, cancelled, last = 0, b"", False, 2 * answers + 1
            while True:
                data = raw.recv(1 << 16)
                check(data != b"", "the connection was closed")
                received += len(data)
                pending += data
                if not cancelled and received > PIECE:
                    cancelled = True
                    raw.sendall(b"".join(frame(3, 0, stream, struct.pack(">I", 8)) for stream in streams) +
                                call_frames(last, b"/etcdserverpb.KV/Range", client.message("RangeRequest", key=b"none").SerializeToString()))
                while len(pending) >= 9 and len(pending) >= 9 + int.from_bytes(pending[:3], "big"):
                    length, kind, flags, stream = int.from_bytes(pending[:3], "big"), pending[3], pending[4], int.from_bytes(pending[5:9], "big")
                    pending = pending[9 + length:]
                    if stream == last and kind == 1 and flags & 1:
                        last = 0
                if last == 0:
                    break
        # [session-1]: the client gets what was already on its way, in two sockets and one turn, but not a large part of the 800 MB.
        check(received < 100 * PIECE, "%d MB came after all was cancelled" % (received // PIECE))
        client.close()
