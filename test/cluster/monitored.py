"""Metrics and health at --listen-metrics-urls (HTTP-3) can be read without the certificates that clients need, while there is no leader, and when clients
have used up all connections.

With --server .../etcd the same is asked of etcd, but for what only rusd has.

test/cluster/monitored.py
"""
from __future__ import annotations

import contextlib
import http.client
import os
import resource
import socket

import pytest

from certs import Authority
from node import PATIENCE, Client, Node, Tls, check, children_of, error_of, free_ports, wait_until
from rawclients import get, plain

pytestmark = pytest.mark.slow
only_rusd = pytest.mark.skipif("os.path.basename(config.option.server or 'rusd') != 'rusd'", reason="only for rusd")

SERVED = {"/metrics": 200, "/health": 200, "/livez": 200, "/readyz": 200, "/livez/serializable_read": 200, "/version": 404, "/v3/kv/range": 404, "/": 404}


class Unix(http.client.HTTPConnection):
    """HTTP over a unix socket."""

    def __init__(self, path: str) -> None:
        super().__init__("localhost", timeout=PATIENCE)
        self.path = path

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self.path)


@pytest.mark.smoke
def test_beside_certificates(server: str, authority: Authority) -> None:
    """Clients need certificates.  An http URL for metrics needs none, and an https URL does."""
    cert, key = authority.issue("server", ip="127.0.0.1", dns="localhost")
    known, nobody = Tls(authority.cert, *authority.issue("client", ip="127.0.0.1")), Tls(authority.cert)
    open_port, secured = free_ports(2)
    flags = ["--cert-file", cert, "--key-file", key, "--trusted-ca-file", authority.cert, "--client-cert-auth",
             "--listen-metrics-urls", "http://127.0.0.1:%d,https://127.0.0.1:%d" % (open_port, secured)]
    with Node(server, flags, tls=known):
        for path, status in SERVED.items():
            check(plain(open_port, path)[0] == status, "%s over http: %s" % (path, plain(open_port, path)))
            found = get(http.client.HTTPSConnection("127.0.0.1", secured, timeout=PATIENCE, context=known.context()), path)
            check(found[0] == status, "%s over https: %s" % (path, found))
        try:
            found = get(http.client.HTTPSConnection("127.0.0.1", secured, timeout=PATIENCE, context=nobody.context()), "/health")
        except OSError:
            found = None
        check(found is None, "the https URL asks for no certificate: %s" % (found,))
        check("\netcd_server_has_leader 1\n" in plain(open_port, "/metrics")[1], "the page is that of /metrics")
        for port, tls in ((open_port, None), (secured, known)):
            client = Client("127.0.0.1:%d" % port, tls)
            check(error_of(client.range, b"k", timeout=10) is not None, "gRPC is served for who only looks")
            client.close()


def test_without_a_leader(server: str) -> None:
    """Only the first of three members runs.  It answers a health check and says that there is no leader.  Without an answer, a probe would have
    it killed."""
    port, one, two = free_ports(3)
    node = Node(server, ["--listen-metrics-urls", "http://127.0.0.1:%d" % port], start=False)
    with node:
        node.flags += ["--initial-cluster", "default=http://127.0.0.1:%d,b=http://127.0.0.1:%d,c=http://127.0.0.1:%d" % (node.peer, one, two)]
        node.launch()

        def lives() -> bool:
            try:
                return plain(port, "/livez")[0] == 200
            except OSError:
                return False
        wait_until(lives, "a member that waits for the others lives")
        status, text = plain(port, "/health")
        check(status == 503 and "RAFT NO LEADER" in text, "/health: %d %s" % (status, text))
        check("\netcd_server_has_leader 0\n" in plain(port, "/metrics")[1], "etcdNoLeader sees it")
        try:
            found = plain(node.client, "/livez", timeout=0.5)
        except OSError:
            found = None
        check(found is None, "clients are served without a leader: %s" % (found,))


@only_rusd
def test_without_room(server: str) -> None:
    """Clients that send one byte have used up all connections."""
    port, = free_ports(1)
    with Node(server, ["--max-connections=2", "--listen-metrics-urls", "http://127.0.0.1:%d" % port]) as node:
        silent = []

        def all_are_taken() -> bool:
            silent.append(socket.create_connection(("127.0.0.1", node.client)))
            silent[-1].sendall(b"P")
            return "\nrusd_connections_refused_total 0\n" not in plain(port, "/metrics")[1]
        wait_until(all_are_taken, "one beyond --max-connections is refused", every=0.05)
        check(plain(port, "/livez")[0] == 200, "a probe finds no room")
        for one in silent:
            one.close()


@only_rusd
def test_over_unix_sockets(server: str) -> None:
    """A URL with unixs gives the metrics without TLS too, as in etcd."""
    with Node(server, start=False) as node:
        cert, key = Authority(node.directory, "authority").issue("server", dns="localhost")
        paths = [os.path.join(node.directory, name) for name in ("plain", "secured")]
        node.flags = ["--cert-file", cert, "--key-file", key, "--listen-metrics-urls", "unix://%s,unixs://%s" % tuple(paths)]
        node.start()
        for path in paths:
            check(get(Unix(path), "/health") == (200, '{"health":"true","reason":""}'), "over %s" % path)
            check(get(Unix(path), "/version")[0] == 404, "no more than that over %s" % path)


def descriptors_of(pid: int) -> int:
    try:
        return len(os.listdir("/proc/%d/fd" % pid))
    except (FileNotFoundError, PermissionError):        # it has ended; /proc gives a zombie to root
        return 0


@only_rusd
@pytest.mark.dedicated
def test_descriptors(server: str) -> None:
    """The number of open descriptors is that of one process, not of all.  So it can be compared with the limit, which holds for each process."""
    with Node(server) as node, contextlib.ExitStack() as stack:
        resource.prlimit(node.pid, resource.RLIMIT_NOFILE, (64, 64))
        for _ in range(10):
            stack.enter_context(contextlib.closing(Client(node.endpoint))).range(b"k")
        wait_until(lambda: node.metrics()["process_open_fds"], "the collector takes its first sample")
        page = node.metrics()
        together = sum(descriptors_of(pid) for pid in [node.pid] + children_of(node.pid))
        check(page["process_max_fds"] == 64 < together, "%g is the limit, %d are open" % (page["process_max_fds"], together))
        check(0 < page["process_open_fds"] <= 64, "%g are open" % page["process_open_fds"])
