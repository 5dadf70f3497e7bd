"""[session-13] At a limit, the connections of unreachable clients are closed, and no others.

Each test spends most of a minute idle, until TCP's probes have gone unanswered.

test/cluster/unreachable.py
"""
from __future__ import annotations

import base64
import contextlib
import ctypes
import fcntl
import json
import socket
import struct
import termios
import time
from typing import Any, Callable

import pytest

from commands import told
from frames import Frames
from node import PATIENCE, Client, Node, check, wait_until
from rawclients import PIECE, call, frames, silence, watch

pytestmark = [pytest.mark.slow, pytest.mark.alone]

UNREACHABLE = 45 + 1    # seconds of silence, with a margin for delayed acknowledgements
CHECK_WAIT = 1          # seconds for which a refusal waits for a backend that does not react
SO_ATTACH_FILTER, BPF_RET = 26, 6
ESTABLISHED = "01"


def cut_off(line: socket.socket) -> None:
    """The client's kernel drops every packet for this socket, like a machine without power."""
    # Otherwise the server would keep hearing the client's retransmissions.
    wait_until(lambda: fcntl.ioctl(line, termios.TIOCOUTQ, bytes(4)) == bytes(4), "the client's data is acknowledged")
    drop = ctypes.create_string_buffer(struct.pack("HBBI", BPF_RET, 0, 0, 0))
    line.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, struct.pack("HP", 1, ctypes.addressof(drop)))


def await_outage(line: socket.socket) -> None:
    """Counts from now, because the server may have heard from the client after the client's last data."""
    before = silence(line)
    wait_until(lambda: silence(line) - before > UNREACHABLE, "the outage has lasted", UNREACHABLE + PATIENCE, every=0.5)


def is_open(line: socket.socket) -> bool:
    """Whether the server's end of the connection is established."""
    ends = ["%08X:%04X" % (struct.unpack("I", socket.inet_aton(host))[0], port) for host, port in (line.getpeername(), line.getsockname())]
    with open("/proc/net/tcp") as table:
        return any(row.split()[1:4] == [*ends, ESTABLISHED] for row in table)


def open_watch(stack: contextlib.ExitStack, node: Node, key: bytes, token: str = "") -> socket.socket | None:
    """Returns a new connection with a watch, or None if either is refused."""
    body = json.dumps({"create_request": {"key": base64.b64encode(key).decode()}})
    header = "Authorization: %s\r\n" % token if token else ""
    line = stack.enter_context(socket.create_connection(("127.0.0.1", node.client), PATIENCE, ("127.0.0.2", 0)))
    with contextlib.suppress(ConnectionError), line.makefile("rb") as response:
        line.sendall(("POST /v3/watch HTTP/1.1\r\nHost: a\r\nConnection: close\r\n%sContent-Length: %d\r\n\r\n%s" % (header, len(body), body)).encode())
        if b'"created":true' in next((text for text in response if text.startswith(b"{")), b""):
            return line
    line.close()
    return None


def check_admitted(attempt: Callable[[], Any], what: str) -> None:
    """The first attempt succeeds, unless the machine is so busy that it has waited for the check in vain."""
    began = time.monotonic()
    if not attempt():
        check(time.monotonic() - began >= CHECK_WAIT, "%s was refused without waiting for the check" % what)
        wait_until(attempt, what + " is admitted")


def test_slots(server: str) -> None:
    """Idle clients, clients with unacknowledged events and clients that do not read, in dedicated and in pooled backends."""
    with Node(server, ["--max-connections=9", "--max-dedicated-backends=5"]) as node, contextlib.ExitStack() as stack:
        client = stack.enter_context(contextlib.closing(Client(node.endpoint)))
        client.put(b"piece", b"x" * PIECE)
        dead, idle, stalled = [], [], []
        for _ in range(2):
            for lines, key in ((dead, b"quiet"), (dead, b"changed"), (idle, b"quiet")):
                lines.append(wait_until(lambda key=key: open_watch(stack, node, key), "a slot is free"))
            stalled.append(stack.enter_context(socket.socket()))
            stalled[-1].setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
            stalled[-1].settimeout(PATIENCE)
            stalled[-1].bind(("127.0.0.2", 0))
            stalled[-1].connect(("127.0.0.1", node.client))
            stalled[-1].sendall(call(b"/etcdserverpb.KV/Range", client.message("RangeRequest", key=b"piece").SerializeToString()))
            check(stalled[-1].recv(1, socket.MSG_PEEK), "a reader is refused")
        for line in dead:
            cut_off(line)
        client.put(b"changed", b"")
        check(open_watch(stack, node, b"quiet") is None, "a short outage has freed a slot")
        await_outage(dead[0])
        check(all(map(is_open, dead)), "a connection was closed although no client needed its slot")

        check_admitted(lambda: open_watch(stack, node, b"quiet"), "the replacement")
        for _ in dead[1:]:
            wait_until(lambda: open_watch(stack, node, b"quiet"), "the replacement gets all slots")
        wait_until(lambda: not any(map(is_open, dead)), "all unreachable clients are disconnected")
        check(open_watch(stack, node, b"quiet") is None, "the limit no longer holds")
        check(all(map(is_open, idle + stalled)), "a live client was disconnected")
        for line in stalled:
            received = 0
            for kind, flags, length in frames(line):
                received += length if kind == 0 else 0
                if kind == 1 and flags & 1:
                    break
            check(received > PIECE, "the response is incomplete")


def test_budgets_and_memory(ctl: str, server: str) -> None:
    """Only the holders of the exhausted resource are closed."""
    with Node(server, ["--bcrypt-cost=4"]) as node, Node(server, ["--backend-memory=16MiB"]) as small, contextlib.ExitStack() as stack:
        users = ("connections", "watches", "bystander")
        for words in ("user add root:x", "user grant-role root root", "role add all", "role grant-permission all readwrite --prefix /",
                      *(words % user for user in users for words in ("user add %s:x", "user grant-role %s all")),
                      "budget set user connections --connections=1", "budget set user watches --watches=1", "auth enable"):
            told(ctl, node, *words.split())
        client, tokens, dead = stack.enter_context(contextlib.closing(Client(node.endpoint))), {}, {}
        for user in users:
            tokens[user] = client.call("Auth/Authenticate", client.message("AuthenticateRequest", name=user, password="x")).token

        hog = stack.enter_context(Frames(small.client, "127.0.0.2"))
        capacity = len(watch(hog, client, range(3000)))
        check(0 < capacity < 3000, "%d watches fit" % capacity)
        cut_off(hog.socket)
        modest = open_watch(stack, small, b"/k")
        cut_off(modest)
        for user in users:
            dead[user] = open_watch(stack, node, b"/k", tokens[user])
            cut_off(dead[user])
        for user in users[:2]:
            check(open_watch(stack, node, b"/k", tokens[user]) is None, "a short outage has freed the budget of " + user)
        await_outage(modest)

        for user in users[:2]:
            check(is_open(dead[user]), "the holder of %s was closed without need" % user)
            check_admitted(lambda user=user: open_watch(stack, node, b"/k", tokens[user]), "the replacement of " + user)
            wait_until(lambda user=user: not is_open(dead[user]), "the holder of %s is disconnected" % user)
            check(open_watch(stack, node, b"/k", tokens[user]) is None, "the budget of %s no longer holds" % user)
        check(is_open(dead["bystander"]), "another user's connection was closed")

        check(is_open(hog.socket), "the holder of the memory was closed without need")
        replacement, watches, wanted = stack.enter_context(Frames(small.client, "127.0.0.3")), {}, capacity * 9 // 10
        wait_until(lambda: watches.update(watch(replacement, client, range(wanted - len(watches)))) or len(watches) == wanted, "the replacement has its watches")
        wait_until(lambda: not is_open(hog.socket), "the holder of the memory is disconnected")
        check(is_open(modest), "a connection that holds no request memory was closed")
