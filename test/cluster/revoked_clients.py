"""A revocation closes every connection of that certificate, and no other [pm-14] [session-15].

test/cluster/revoked_clients.py
"""
import contextlib
import copy
import http.client
import select
import socket
import ssl
import time
from pathlib import Path

import grpc
import pytest

from cluster import Cluster
from handshakes import join_files, refusal
from node import DEDICATED, PATIENCE, POOLED, Client, Tls, free_ports, wait_until
from peerlinks import tls_flags, wait_condition, wait_past
from rawclients import message, upgrade, websocket_frame

pytestmark = [pytest.mark.slow, pytest.mark.parametrize("mode", [DEDICATED, POOLED], ids=["dedicated", "pooled"])]

CLOSING = "closing a connection: its certificate is revoked"


@pytest.fixture
def member(program, authority, mode, monkeypatch):
    """Requires certificates on its client, metrics and peer ports, with one CRL."""
    for name, value in mode.items():
        monkeypatch.setenv(name, value)
    cert, key = authority.issue("server", ip="127.0.0.1")
    crl, (port,) = authority.revoke(), free_ports(1)
    flags = [*tls_flags(authority.cert, cert, key), "--peer-crl-file=" + crl, "--cert-file=" + cert, "--key-file=" + key,
             "--trusted-ca-file=" + authority.cert, "--client-crl-file=" + crl, "--listen-metrics-urls=https://127.0.0.1:%d" % port]
    with Cluster(program, 1, flags=flags, scheme="https", tls=Tls(authority.cert, cert, key)) as cluster:
        cluster.start()
        started = cluster.members["m0"]
        started.ports = (started.client, port, started.peer)
        yield started


def is_closed(connection):
    """Sends nothing, so that only the server can have ended an idle connection."""
    if not select.select([connection], [], [], 0)[0]:
        return False
    with contextlib.suppress(ConnectionResetError):
        return connection.recv(1) == b""
    return True


class Connections:
    """One of each kind, with the same certificate."""

    def __init__(self, stack, member, tls):
        self.pages = [stack.enter_context(contextlib.closing(http.client.HTTPSConnection("127.0.0.1", port, timeout=PATIENCE, context=tls.context())))
                      for port in member.ports]
        self.ask_pages()
        self.websocket = stack.enter_context(tls.context().wrap_socket(socket.create_connection(("127.0.0.1", member.client), PATIENCE), server_hostname="127.0.0.1"))
        self.frames = stack.enter_context(self.websocket.makefile("rb"))
        upgrade(self.websocket, self.frames, "/v3/watch")
        self.websocket.sendall(websocket_frame(b'{"create_request":{"key":"aw=="}}'))
        assert message(self.frames)["result"]["created"]
        self.client = stack.enter_context(contextlib.closing(Client(member.endpoint, tls))).connect()
        send, self.watch = self.client.duplex("Watch/Watch")
        stack.callback(send, None)
        send(self.client.message("WatchRequest", create_request={"key": b"k"}))
        assert next(self.watch).created

    def ask_pages(self):
        for page, path in zip(self.pages, ("/version", "/livez", "/version")):
            page.request("GET", path)
            page.auto_open = False
            response = page.getresponse()
            assert response.read() and response.status == 200

    def check_work(self):
        self.ask_pages()
        revision = self.client.put(b"k", b"v").header.revision
        while next(self.watch).events[-1].kv.mod_revision < revision:
            continue
        while int(message(self.frames)["result"]["events"][-1]["kv"]["mod_revision"]) < revision:
            continue

    def wait_closed(self):
        for connection in (*(page.sock for page in self.pages), self.websocket):
            wait_until(lambda c=connection: is_closed(c), "the connection closes")
        with pytest.raises(grpc.RpcError) as ended:
            next(self.watch)
        assert ended.value.code() == grpc.StatusCode.UNAVAILABLE


def test_every_kind_of_connection(member, authority):
    intermediate = copy.copy(authority)
    intermediate.cert, intermediate.key = authority.issue("intermediate", purposes="basicConstraints=critical,CA:true\nkeyUsage=keyCertSign\n")
    leaf, below, padded = authority.issue("leaf"), intermediate.issue("below"), authority.issue("padded")
    join_files(authority.path("chain"), below[0], intermediate.cert)
    join_files(authority.path("padded"), padded[0], intermediate.cert)         # a handshake also checks what the chain does not need
    revoked = [Tls(authority.cert, *pair) for pair in (leaf, (authority.path("chain"), below[1]), (authority.path("padded"), padded[1]))]
    with contextlib.ExitStack() as stack:
        doomed = [Connections(stack, member, tls) for tls in revoked]
        bystander = Connections(stack, member, Tls(authority.cert, *authority.issue("bystander")))
        authority.revoke(leaf[0], intermediate.cert)
        for connections in doomed:
            connections.wait_closed()
        assert all(refusal(member.client, tls.context()) for tls in revoked)
        bystander.check_work()
    assert member.logged(CLOSING)


def test_handshake_that_spans_the_reload(member, authority):
    """Its process has the CRL from before the revocation."""
    tls = Tls(authority.cert, *authority.issue("late"))
    with contextlib.ExitStack() as stack:
        early, begun = Connections(stack, member, tls), []
        for port in member.ports:
            plain = stack.enter_context(socket.create_connection(("127.0.0.1", port), PATIENCE))
            received, sent = ssl.MemoryBIO(), ssl.MemoryBIO()
            client = tls.context().wrap_bio(received, sent, server_hostname="127.0.0.1")
            while True:
                with contextlib.suppress(ssl.SSLWantReadError):
                    client.do_handshake()
                    break
                plain.sendall(sent.read())
                received.write(plain.recv(65536))
            client.write(b"GET /livez HTTP/1.1\r\nHost: a\r\n\r\n")
            begun.append((plain, sent.read()))
        authority.revoke(tls.cert)
        early.wait_closed()
        for plain, rest in begun:
            plain.sendall(rest)
        for plain, _ in begun:
            with contextlib.suppress(ConnectionResetError):
                while plain.recv(65536):
                    continue


def test_nothing_else_closes_a_connection(member, authority):
    """A later revocation shows that the CRL has been applied since the expiry and the faults."""
    crl, expires = Path(authority.revoke()), time.time() + 10
    marker = Tls(authority.cert, *authority.issue("marker"))
    with contextlib.ExitStack() as stack:
        expired = Connections(stack, member, Tls(authority.cert, *authority.issue("brief", seconds=10)))
        marked, good = Connections(stack, member, marker), crl.read_bytes()
        for fault in (crl.unlink, lambda: crl.write_bytes(b""), lambda: crl.write_bytes(good[:-20])):
            fault()
            wait_condition([member], "tls-reload-failed")
            expired.check_work()
            marked.check_work()
            authority.revoke()
            wait_condition([member], "tls-reload-failed", 0)
        wait_past(expires + 1)
        authority.revoke(marker.cert)
        marked.wait_closed()
        expired.check_work()
