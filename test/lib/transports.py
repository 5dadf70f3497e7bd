"""One interface to a call over gRPC, the JSON gateway or a WebSocket.  Nothing is read before the test asks, so the server sees a slow reader.

    call = JsonCall(port, token, "Watch/Watch", request)
    while (response := call.receive()) is not None: ...
    code, text = call.end

test/lib/transports.py
"""
from __future__ import annotations

import concurrent.futures
import http.client
import json
import socket
from typing import Any

import grpc
from google.protobuf import json_format

import vectors
from node import PATIENCE, Client, Failure, check

WINDOW = 65536                  # bytes that a client accepts without reading
BROKEN = (14, "the connection has ended")


class Call:
    """receive() returns the next response, or None after the last.  `end` then has the gRPC code and message."""

    end: tuple[int, str] | None = None
    is_duplex = True

    def send(self, request: Any) -> None:
        raise NotImplementedError

    def receive(self) -> Any:
        raise NotImplementedError

    def close(self) -> None:
        raise NotImplementedError


class GrpcCall(Call):
    def __init__(self, client: Client, token: str | None, method: str, request: Any, needs_leader: bool = False) -> None:
        metadata = [("token", token)] * bool(token) + [("hasleader", "true")] * needs_leader or None
        path, _, response, kind = vectors.METHODS[method]
        self.requests = None
        self.reader = concurrent.futures.ThreadPoolExecutor(1)
        if kind == "bidi":
            self.requests, self.call = client.duplex(method, metadata)
            self.send(request)
        else:
            self.call = client.channel.unary_stream(path, type(request).SerializeToString, vectors.TYPES[response].FromString)(request, metadata=metadata)

    def send(self, request: Any) -> None:
        self.requests(request)

    def receive(self) -> Any:
        try:
            response = self.reader.submit(next, self.call, None).result(PATIENCE)
        except concurrent.futures.TimeoutError:
            raise Failure("neither a response nor the end has come") from None
        except grpc.RpcError as error:
            self.end = (error.code().value[0], error.details())
            return None
        if response is None:
            self.end = (0, "")
        return response

    def close(self) -> None:
        self.call.cancel()
        self.reader.shutdown()
        if self.requests:
            self.requests(None)


class GatewayCall(Call):
    def __init__(self, port: int, method: str) -> None:
        self.response = vectors.TYPES[vectors.METHODS[method][2]]
        self.path = vectors.ROUTES[method].removeprefix("POST ")
        self.socket = socket.socket()
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, WINDOW)
        self.socket.settimeout(PATIENCE)
        self.socket.connect(("127.0.0.1", port))

    @staticmethod
    def encode(request: Any) -> bytes:
        return json_format.MessageToJson(request, preserving_proto_field_name=True, indent=None).encode()

    def next_document(self) -> bytes:
        """Empty at the end."""
        raise NotImplementedError

    def receive(self) -> Any:
        try:
            document = json.loads((self.next_document() or b"null").replace(b'"type":"DELETE"', b'"type":1'))      # vectors has no enums
        except (ConnectionError, http.client.IncompleteRead, json.JSONDecodeError):
            self.end = BROKEN
            return None
        status = {"code": 0, "message": ""} if document is None else document.get("error", document)
        if "code" in status:
            self.end = (status["code"], status["message"])
            return None
        return json_format.ParseDict(document.get("result", document), self.response(), ignore_unknown_fields=True)


class JsonCall(GatewayCall):
    is_duplex = False

    def __init__(self, port: int, token: str | None, method: str, request: Any, needs_leader: bool = False) -> None:
        super().__init__(port, method)
        self.connection = http.client.HTTPConnection("127.0.0.1", port)
        self.connection.sock = self.socket
        headers = [("Authorization", token)] * bool(token) + [("Grpc-Metadata-Hasleader", "true")] * needs_leader
        self.connection.request("POST", self.path, self.encode(request), dict(headers))
        self.body: http.client.HTTPResponse | None = None

    def next_document(self) -> bytes:
        self.body = self.body or self.connection.getresponse()
        return self.body.readline()

    def close(self) -> None:
        self.connection.close()


class WebSocketCall(GatewayCall):
    def __init__(self, port: int, token: str | None, method: str, request: Any) -> None:
        super().__init__(port, method)
        self.input = self.socket.makefile("rb")
        lines = ["GET %s HTTP/1.1" % self.path, "Host: 127.0.0.1", "Connection: Upgrade", "Upgrade: websocket", "Sec-WebSocket-Version: 13",
                 "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==", *["Sec-WebSocket-Protocol: Bearer, %s" % token] * bool(token)]
        self.socket.sendall("\r\n".join([*lines, "", ""]).encode())
        check(self.input.readline().startswith(b"HTTP/1.1 101 "), "the WebSocket is refused")
        http.client.parse_headers(self.input)
        self.send(request)

    def send(self, request: Any) -> None:
        text = self.encode(request)
        length = bytes([0x80 | len(text)]) if len(text) < 126 else b"\xfe" + len(text).to_bytes(2, "big")
        try:
            self.socket.sendall(b"\x81" + length + bytes(4) + text)         # a mask of zeros
        except ConnectionError:
            pass                                                            # receive() reports the end

    def next_document(self) -> bytes:
        document = b""
        while len(head := self.input.read(2)) == 2 and head[0] & 15 != 8:
            length = head[1] if head[1] < 126 else int.from_bytes(self.input.read(2 if head[1] == 126 else 8), "big")
            document += self.input.read(length)
            if head[0] & 0x80:
                break
        return document

    def close(self) -> None:
        self.input.close()
        self.socket.close()
