"""Clients without a gRPC library: HTTP/2 frames, WebSocket messages and plain HTTP requests.

test/lib/rawclients.py
"""
from __future__ import annotations

import http.client
import json
import socket
import struct
from collections.abc import Iterable
from typing import Any, BinaryIO, Iterator, Tuple

from frames import Frames
from node import PATIENCE, Client, check

PIECE, PIECES = 1 << 20, 20
LAST_DATA_RECEIVED = 52     # where the kernel's struct tcp_info has the milliseconds since data came

OUT_OF_MEMORY = b"out of the memory granted to requests"


def frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    return struct.pack(">I", len(payload))[1:] + bytes([kind, flags]) + struct.pack(">I", stream) + payload


def literal(name: bytes, value: bytes) -> bytes:
    return b"\0" + bytes([len(name)]) + name + bytes([len(value)]) + value


def call(path: bytes, message: bytes) -> bytes:
    """Returns the first bytes of a client: the preface, windows as large as they can be, and one call."""
    block = b"".join(literal(name, value) for name, value in (
        (b":method", b"POST"), (b":scheme", b"http"), (b":path", path), (b":authority", b"x"), (b"te", b"trailers"), (b"content-type", b"application/grpc")))
    return (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(4, 0, 0, struct.pack(">HI", 4, 0x7fffffff)) + frame(8, 0, 0, struct.pack(">I", 0x7fffffff - 65535)) +
            frame(1, 4, 1, block) + frame(0, 1, 1, struct.pack(">BI", 0, len(message)) + message))


def silence(line: socket.socket) -> float:
    """Returns how many seconds ago data came, as the kernel knows it."""
    info = line.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 256)
    return struct.unpack_from("I", info, LAST_DATA_RECEIVED)[0] / 1000


def frames(line: socket.socket) -> Iterator[Tuple[int, int, int]]:
    """Returns type, flags and length of each frame, up to the end of the stream."""
    pending = b""
    while True:
        while len(pending) >= 9 and len(pending) >= 9 + int.from_bytes(pending[:3], "big"):
            length, kind, flags = int.from_bytes(pending[:3], "big"), pending[3], pending[4]
            pending = pending[9 + length:]
            yield kind, flags, length
        data = line.recv(1 << 16)
        check(data != b"", "the connection was closed")
        pending += data


def watch(frames: Frames, client: Client, numbers: Iterable[int]) -> dict[int, int]:
    """Opens a stream for a watch of each key.  {stream: number of its key} of those that were not refused."""
    opened = {frames.open("Watch/Watch", client.message("WatchRequest", create_request=client.message(
        "WatchCreateRequest", key=b"k%d" % number))): number for number in numbers}
    frames.read(lambda: all(stream in frames.messages or stream in frames.ends for stream in opened), "all watches are answered")
    return {stream: number for stream, number in opened.items()
            if stream not in frames.ends and not any(OUT_OF_MEMORY in message for message in frames.messages[stream])}


def websocket_frame(text: bytes) -> bytes:
    """Returns a WebSocket message.  The mask of zeros leaves the text as it is."""
    size = len(text)
    length = bytes([0x80 | size]) if size < 126 else b"\xfe" + size.to_bytes(2, "big") if size < 65536 else b"\xff" + size.to_bytes(8, "big")
    return b"\x81" + length + bytes(4) + text


def message(stream: BinaryIO) -> dict[str, Any]:
    kind, length = stream.read(2)
    check(kind == 0x81, "a frame of kind %#x" % kind)
    return json.loads(stream.read(int.from_bytes(stream.read(2), "big") if length == 126 else length))


def upgrade(s: socket.socket, stream: BinaryIO, path: str, more: bytes = b"") -> list[bytes]:
    """Returns the headers of the answer."""
    s.sendall(b"GET %s HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
              b"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n%s\r\n" % (path.encode(), more))
    check(stream.readline().startswith(b"HTTP/1.1 101 "), "no upgrade")
    return list(iter(stream.readline, b"\r\n"))


def get(connection: http.client.HTTPConnection, path: str) -> tuple[int, str]:
    try:
        connection.request("GET", path)
        answer = connection.getresponse()
        return answer.status, answer.read().decode()
    finally:
        connection.close()


def plain(port: int, path: str, timeout: float = PATIENCE) -> tuple[int, str]:
    return get(http.client.HTTPConnection("127.0.0.1", port, timeout=timeout), path)
