"""A client of HTTP/2 that opens thousands of gRPC streams on one connection, more than gRPC's own library does in a test's time.

    with Frames(port) as client:
        stream = client.open("Watch/Watch", message)
        client.read(lambda: client.messages[stream], "it is answered")

test/lib/frames.py
"""
from __future__ import annotations

import collections
import socket
import ssl
import struct
import time
from typing import Any, Callable, Dict, List

from node import PATIENCE, check

DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
ACK, END_STREAM, END_HEADERS = 1, 1, 4
PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
WINDOW = (1 << 31) - 1


def frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    return struct.pack(">I", len(payload))[1:] + struct.pack(">BBI", kind, flags, stream) + payload


def field(name: bytes, value: bytes) -> bytes:
    """A header as HPACK has it when neither side remembers anything."""
    return b"\0" + bytes([len(name)]) + name + bytes([len(value)]) + value


class Frames:
    """messages: what each stream was sent.  ends: how a stream ended, as text.  gone: why the server has closed the connection."""

    def __init__(self, port: int, source: str = "127.0.0.1", context: ssl.SSLContext | None = None) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), PATIENCE, source_address=(source, 0))
        if context is not None:
            context.set_alpn_protocols(["h2"])
            self.socket = context.wrap_socket(self.socket, server_hostname="localhost")
        self.next, self.pending = 1, b""
        self.messages: Dict[int, List[bytes]] = collections.defaultdict(list)
        self.ends: Dict[int, str] = {}
        self.gone = ""
        self.socket.sendall(PREFACE + frame(SETTINGS, 0, 0, struct.pack(">HI", 4, WINDOW)) +
                            frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", WINDOW - 65535)))

    def __enter__(self) -> Frames:
        return self

    def __exit__(self, *_: Any) -> None:
        self.socket.close()

    def open(self, method: str, message: Any, more: bool = True, timeout: bytes = b"", unsent: int = 0) -> int:
        """Opens a stream of requests, sends the first one, and returns the stream's number.  more: it is not the only one.  unsent: how many
        further bytes its prefix announces."""
        stream, self.next = self.next, self.next + 2
        body, path = message.SerializeToString(), "/%s%s" % ("" if "." in method else "etcdserverpb.", method)
        fields = ((b":method", b"POST"), (b":scheme", b"http"), (b":path", path.encode()), (b":authority", b"test"),
                  (b"content-type", b"application/grpc"), (b"te", b"trailers"), *[(b"grpc-timeout", timeout)] * bool(timeout))
        self.socket.sendall(frame(HEADERS, END_HEADERS, stream, b"".join(field(*one) for one in fields)) +
                            frame(DATA, 0 if more else END_STREAM, stream, struct.pack(">BI", 0, len(body) + unsent) + body))
        return stream

    def take(self, kind: int, flags: int, stream: int, payload: bytes) -> None:
        if kind == DATA and payload:
            check(struct.unpack(">I", payload[1:5])[0] == len(payload) - 5, "a frame has more or less than one message")
            self.messages[stream].append(payload[5:])
        elif kind == HEADERS and flags & END_STREAM:
            self.ends[stream] = payload.decode("latin-1")
        elif kind == RST_STREAM:
            self.ends.setdefault(stream, "reset %d" % struct.unpack(">I", payload))
        elif kind == GOAWAY:
            self.gone = payload[8:].decode() or "GOAWAY"
        elif kind in (SETTINGS, PING) and not flags & ACK:
            self.socket.sendall(frame(kind, ACK, 0, payload if kind == PING else b""))

    def read(self, done: Callable[[], Any], what: str) -> None:
        """Takes what the server sends until it is done."""
        until = time.monotonic() + PATIENCE
        while not done():
            check(time.monotonic() < until, what)
            got = self.socket.recv(1 << 20)
            check(got != b"", "%s: the connection has ended: %s" % (what, self.gone))
            self.pending += got
            at = 0
            while len(self.pending) - at >= 9:
                length = int.from_bytes(self.pending[at:at + 3], "big")
                if len(self.pending) - at < 9 + length:
                    break
                kind, flags, stream = struct.unpack(">BBI", self.pending[at + 3:at + 9])
                self.take(kind, flags, stream, self.pending[at + 9:at + 9 + length])
                at += 9 + length
            self.pending = self.pending[at:]
