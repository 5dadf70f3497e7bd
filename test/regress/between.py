"""What may stand where rusdctl expects a server of the etcd API: proxies that refuse a call or drop it, and what people take for
its port.

test/regress/between.py
"""
from __future__ import annotations

import contextlib
import os
import signal
import socket
import struct
import subprocess
import tempfile
import threading
import time
from typing import Callable

import pytest

from certs import Authority
from node import PATIENCE, Node, Tls, check, wait_until

pytestmark = pytest.mark.quick

DATA, HEADERS, RST_STREAM, SETTINGS = 0, 1, 3, 4                            # frames of HTTP/2
END_HEADERS_AND_STREAM = 5
INTERNAL_ERROR, CANCEL, REFUSED_STREAM, ENHANCE_YOUR_CALM = 2, 8, 7, 11
PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

Result = tuple[int, str, str]


def run(ctl: str, endpoints: str, *words: str, **variables: str) -> Result:
    """(exit status, standard output, what was complained of)"""
    done = subprocess.run([ctl, "--endpoints", endpoints, *words], stdin=subprocess.DEVNULL, capture_output=True, text=True,
                          env=dict(os.environ, **variables), timeout=2 * PATIENCE)
    return done.returncode, done.stdout, done.stderr


def heard(command: Callable[[], Result]) -> Result:
    """A short time may be over before the server or the proxy here has said a word.  Then the command runs again."""
    for _ in range(10):
        got = command()
        if "does not respond" not in got[2]:
            break
    return got


# ---- proxies ----

def frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    return struct.pack(">I", len(payload))[1:] + bytes([kind, flags]) + struct.pack(">I", stream) + payload


def status(number: int) -> Callable[[int], bytes]:
    """An answer that is this status of HTTP and no more (HPACK: a value for the eighth name it knows, ":status")."""
    return lambda stream: frame(HEADERS, END_HEADERS_AND_STREAM, stream, b"\x08\x03%d" % number)


def reset(error: int) -> Callable[[int], bytes]:
    return lambda stream: frame(RST_STREAM, 0, stream, struct.pack(">I", error))


class Proxy:
    """Gives each call the same answer.  headers: of the last one, as they came."""

    def __init__(self, answer: Callable[[int], bytes]) -> None:
        self.answer, self.headers = answer, b""
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.endpoint = "127.0.0.1:%d" % self.listener.getsockname()[1]
        self.thread = threading.Thread(target=self.serve)

    def __enter__(self) -> "Proxy":
        self.thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
        self.thread.join()
        self.listener.close()

    def serve(self) -> None:
        with contextlib.suppress(OSError):                                  # the end of the listener
            while True:
                client, _ = self.listener.accept()
                with client, client.makefile("rb") as stream, contextlib.suppress(ConnectionError, struct.error):
                    self.talk(client, stream)

    def talk(self, client: socket.socket, stream: "socket.SocketIO") -> None:
        client.sendall(frame(SETTINGS, 0, 0, b""))
        stream.read(len(PREFACE))
        while True:
            head = stream.read(9)
            length, kind, _, number = struct.unpack(">IBBI", b"\0" + head)
            payload = stream.read(length)
            if kind == HEADERS:
                self.headers = payload
                client.sendall(self.answer(number))


def test_http_statuses(ctl: str) -> None:
    """Those that say "not now" are Unavailable, as gRPC wants it."""
    for number, code in ((400, "Internal"), (401, "Unauthenticated"), (403, "PermissionDenied"), (404, "Unimplemented"), (429, "Unavailable"),
                         (500, "Unknown"), (502, "Unavailable"), (503, "Unavailable"), (504, "Unavailable")):
        with Proxy(status(number)) as proxy:
            got = run(ctl, proxy.endpoint, "put", "a", "1")
            want = "Error: rpc error: code = %s desc = %s returned HTTP status %d: it is a proxy or not an etcd API server\n"
            check(got == (1, "", want % (code, proxy.endpoint, number)), "%d: %s" % (number, got))


def test_resets(ctl: str) -> None:
    for error, code in ((CANCEL, "Canceled"), (REFUSED_STREAM, "Unavailable"), (ENHANCE_YOUR_CALM, "ResourceExhausted")):
        with Proxy(reset(error)) as proxy:
            got = run(ctl, proxy.endpoint, "put", "a", "1")
            check(got[0] == 1 and got[2].startswith("Error: rpc error: code = %s desc = stream ended by the server" % code), "%d: %s" % (error, got))


def test_another_serves(ctl: str, server: str) -> None:
    """What only reads is asked of the next endpoint when a proxy has nobody behind it."""
    with Proxy(status(503)) as proxy, Node(server) as node:
        check(run(ctl, node.endpoint, "put", "a", "1")[0] == 0, "put")
        got = run(ctl, proxy.endpoint + "," + node.endpoint, "get", "a")
        check(got == (0, "a\n1\n", ""), str(got))


@pytest.mark.parametrize("answer", [status(503), reset(CANCEL), reset(INTERNAL_ERROR)], ids=["unavailable", "canceled", "internal"])
def test_only_reads_fail_over(ctl: str, node: Node, answer: Callable[[int], bytes]) -> None:
    """A write whose outcome is open is not sent again [ctl-1]."""
    assert run(ctl, node.endpoint, "put", "a", "1")[0] == 0
    with Proxy(answer) as proxy:
        def through(*words: str) -> Result:
            return run(ctl, proxy.endpoint + "," + node.endpoint, *words, "--dial-timeout=%ds" % PATIENCE, "--command-timeout=%ds" % PATIENCE)

        assert through("put", "a", "2")[0] == through("del", "a")[0] == 1
        assert through("get", "a") == (0, "a\n1\n", "")
        assert through("history", "a")[0] == 0


# ---- time ----

def huffman(text: str) -> bytes:
    """As HPACK writes the few characters that times have."""
    codes = {"0": "00000", "1": "00001", "2": "00010", "m": "101001", "n": "101010", "u": "101101", "S": "1101110"}
    codes.update({str(d): format(0x16 + d, "06b") for d in range(3, 10)})
    bits = "".join(codes[c] for c in text)
    bits += "1" * (-len(bits) % 8)
    return bytes(int(bits[i:i + 8], 2) for i in range(0, len(bits), 8))


def test_whole_time(ctl: str) -> None:
    """The server is told the time as it was given, in eight digits."""
    with Proxy(reset(CANCEL)) as proxy:
        for given, told in (("1234567us", "1234567u"), ("5s", "5000000u"), ("99999999ns", "99999999n"), ("123456789us", "123457m"), ("2000h", "7200000S")):
            def is_told() -> bool:
                """The shortest one may end before the proxy has looked."""
                run(ctl, proxy.endpoint, "put", "a", "1", "--command-timeout", given)
                return huffman(told) in proxy.headers
            wait_until(is_told, "%s is told as %s" % (given, told))


def test_dropped_in_time(ctl: str) -> None:
    """The server has the deadline too, and may just drop the call."""
    def dropped() -> Result:
        asked, late, limit = threading.Event(), threading.Event(), 1

        def answer(stream: int) -> bytes:
            asked.set()
            late.wait(PATIENCE)
            return reset(CANCEL)(stream)

        with Proxy(answer) as proxy:
            client = subprocess.Popen([ctl, "--endpoints", proxy.endpoint, "--command-timeout", "%ds" % limit, "put", "a", "1"],
                                      stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
            wait_until(lambda: asked.is_set() or client.poll() is not None, "the call comes, or is given up")
            client.send_signal(signal.SIGSTOP)                              # so that it finds both at one time
            stopped = time.monotonic()
            wait_until(lambda: time.monotonic() >= stopped + limit, "the deadline passes")
            late.set()
            client.send_signal(signal.SIGCONT)
            output, complaint = client.communicate(timeout=PATIENCE)
        return client.returncode, output, complaint
    got = heard(dropped)
    check(got == (1, "", "Error: context deadline exceeded\n"), str(got))


def test_silent(ctl: str, server: str) -> None:
    """Who accepts connections and says nothing has no more time than the command, and leaves some to the next endpoint."""
    with contextlib.ExitStack() as stack, Node(server) as node:
        deaf = ["127.0.0.1:%d" % stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(2)]
        for words, status in ((("get", "a"), 2), (("endpoint", "status"), 1)):
            began = time.monotonic()
            got = run(ctl, ",".join(deaf), *words, "--dial-timeout=60s", "--command-timeout=300ms")
            check(time.monotonic() - began < 30, "%s: the command ends in time" % (words,))
            check(got[0] == status and all("%s accepts the connection but does not respond" % d in got[2] for d in deaf), str(got))
        got = heard(lambda: run(ctl, deaf[0] + "," + node.endpoint, "put", "a", "1", "--dial-timeout=60s", "--command-timeout=4s"))
        check(got == (0, "OK\n", ""), "the second one serves: %s" % (got,))


def test_limit_in_variable(ctl: str) -> None:
    """A snapshot may take any time, unless there is a limit: it counts as much as one among the arguments."""
    with Proxy(lambda _: b"") as proxy, tempfile.TemporaryDirectory(prefix="rusd-test.") as place:
        got = heard(lambda: run(ctl, proxy.endpoint, "snapshot", "save", os.path.join(place, "saved.db"), RUSDCTL_COMMAND_TIMEOUT="", ETCDCTL_COMMAND_TIMEOUT="500ms"))
        check(got == (5, "", "Error: context deadline exceeded\n"), str(got))


# ---- other ports ----

def run_until(ctl: str, endpoint: str, complaint: str) -> Result:
    """It looks for a second who is there: if nobody answers in time it does not tell, and is asked again."""
    for _ in range(10):
        got = run(ctl, endpoint, "get", "a", "--dial-timeout=5s", "--command-timeout=5s")
        if complaint in got[2]:
            break
    return got


def test_mixed_up(ctl: str, server: str) -> None:
    """What is there is said, and how the endpoint has to be written."""
    with tempfile.TemporaryDirectory(prefix="rusd-test.") as place, Node(server) as node:
        authority = Authority(place, "authority")
        cert, key = authority.issue("server", ip="127.0.0.1")
        peers = "127.0.0.1:%d" % node.peer
        members = "is a peer URL; clients are served at http://%s" % node.endpoint
        cases = [("https://" + node.endpoint, "speaks plain text, not TLS: the endpoint is http://%s" % node.endpoint), ("https://" + peers, members)]
        with Node(server, ["--cert-file", cert, "--key-file", key], tls=Tls(authority.cert)) as other:
            for endpoint, why in cases + [("http://" + other.endpoint, "speaks TLS: the endpoint is https://%s" % other.endpoint)]:
                got = run_until(ctl, endpoint, why)
                check(got == (2, "", "Error: %s %s\n" % (endpoint, why)), str(got))
        got = run_until(ctl, peers, "clients are served at ")
        check(got[0] != 0 and "clients are served at " in got[2], str(got))


def test_forms(ctl: str, server: str) -> None:
    """Endpoints as people write them: etcd's own manual has ":2379", and scripts have whole URLs."""
    with Node(server) as node:
        for endpoint in (":%d", "http://:%d", "http://127.0.0.1:%d/", "127.0.0.1:%d/", "http://127.0.0.1:%d/v3", "http://127.0.0.1:%d?x=1",
                         "http://name:word@127.0.0.1:%d", "HTTP://localhost:%d"):
            endpoint %= node.client
            got = run(ctl, endpoint, "endpoint", "health", "-w", "json")
            check(got[0] == 0 and '"endpoint":"%s","health":true' % endpoint in got[1], "%s: %s" % (endpoint, got))
        for endpoint in (":", "127.0.0.1:", "127.0.0.1", "http://", "http:///v3", "http://name@"):
            got = run(ctl, endpoint, "get", "a")
            check(got == (2, "", "Error: endpoint %s: not of the form HOST:PORT\n" % endpoint), "%s: %s" % (endpoint, got))


def test_unchecked(ctl: str, server: str) -> None:
    """Whoever wants no certificate checked wants TLS, also where the endpoint does not say so."""
    with tempfile.TemporaryDirectory(prefix="rusd-test.") as place:
        authority = Authority(place, "authority")
        cert, key = authority.issue("server", ip="127.0.0.1")
        with Node(server, ["--cert-file", cert, "--key-file", key], tls=Tls(authority.cert)) as node:
            for got in (run(ctl, node.endpoint, "put", "a", "1", "--insecure-skip-tls-verify"),
                        run(ctl, node.endpoint, "put", "a", "1", ETCDCTL_INSECURE_SKIP_TLS_VERIFY="true")):
                check(got == (0, "OK\n", ""), str(got))
