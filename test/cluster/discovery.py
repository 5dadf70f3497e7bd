"""Members that find each other by SRV records (--discovery-srv): DNS is a thread of this test, in namespaces of its own.

Needs root, for the namespaces (mount: /etc/resolv.conf, network: port 53).

test/cluster/discovery.py
"""
from __future__ import annotations

import socket
import struct
import threading

import pytest

import alone
from cluster import STEADY_MS
from node import Client, Node, check, free_ports, wait_until, without

pytestmark = [pytest.mark.slow, pytest.mark.alone]

A, SRV = 1, 33
NO_SUCH_NAME = 3


def wire_name(name: str) -> bytes:
    return b"".join(bytes([len(x)]) + x.encode() for x in name.split(".")) + b"\0"


class Dns(threading.Thread):
    """A name server with these records.  srv: {name: [(target, port)]}; every name in the domain is this machine."""

    def __init__(self, domain: str, srv: dict[str, list[tuple[str, int]]]) -> None:
        super().__init__(daemon=True)
        self.domain, self.srv = domain, srv
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind(("127.0.0.1", 53))

    def run(self) -> None:
        while True:
            question, sender = self.socket.recvfrom(512)
            self.socket.sendto(self.answer(question), sender)

    def answer(self, question: bytes) -> bytes:
        labels, at = [], 12
        while question[at]:
            labels.append(question[at + 1:at + 1 + question[at]].decode())
            at += 1 + question[at]
        kind, = struct.unpack_from(">H", question, at + 1)
        name = ".".join(labels).lower()
        datas = []
        if kind == SRV:
            datas = [struct.pack(">HHH", 0, 0, port) + wire_name(target) for target, port in self.srv.get(name, [])]
        elif kind == A and name.endswith(self.domain) and name not in self.srv:
            datas = [bytes([127, 0, 0, 1])]
        known = name in self.srv or (name.endswith(self.domain) and not name.startswith("_"))
        head = question[:2] + struct.pack(">HHHHH", 0x8180 | (0 if known else NO_SUCH_NAME), 1, len(datas), 0, 0)
        return head + question[12:at + 5] + b"".join(b"\xc0\x0c" + struct.pack(">HHIH", kind, 1, 60, len(d)) + d for d in datas)


@pytest.fixture
def dns(directory):
    """Its thread ends with the process in the namespaces."""
    if not alone.is_inside():
        return None
    alone.put("/etc/resolv.conf", "nameserver 127.0.0.1\n")
    server = Dns("rusd.example", {})
    server.start()
    return server


def member(program: str, name: str, ports: list[int], host: str, suffix: str | None = None, domain: str = "rusd.example") -> Node:
    peer = "http://127.0.0.1:%d" % ports[1]
    own = "http://%s:%d" % (host, ports[1])
    flags = ["--name", name, "--discovery-srv", domain, "--listen-peer-urls", peer, "--initial-advertise-peer-urls", own,
             "--initial-cluster-token", "found-by-dns", "--log-level", "info", "--election-timeout", str(STEADY_MS)]
    flags += ["--discovery-srv-name", suffix] if suffix else []
    node = Node(program, flags, ports=ports, start=False)
    argv = node.argv

    # Leave out Node's own --initial-cluster
    node.argv = lambda: without(argv(), "--initial-cluster")
    node.launch()
    return node


def test_three_find_each_other(program: str, dns: Dns) -> None:
    """Three members find each other by SRV records."""
    ports = free_ports(6)
    dns.srv["_etcd-server._tcp.rusd.example"] = [("node%d.rusd.example" % i, ports[2 * i + 1]) for i in range(3)]
    nodes = [member(program, "m%d" % i, ports[2 * i:2 * i + 2], "node%d.rusd.example" % i) for i in range(3)]
    try:
        for node in nodes:
            node.wait_ready()
        client = Client(nodes[0].endpoint)
        client.put(b"found", b"1")
        check(sorted(client.members()) == ["m0", "m1", "m2"], "members: %s" % client.members())
        client.close()
        # A member that was started before does not ask DNS again (BOOT-20).
        del dns.srv["_etcd-server._tcp.rusd.example"]
        nodes[2].stop()
        nodes[2].start()
        client = Client(nodes[2].endpoint)
        check(client.range(b"found").count == 1, "what was written is not there")
        client.close()
    finally:
        for node in nodes:
            node.remove()


@pytest.mark.smoke
def test_refused(program: str, dns: Dns) -> None:
    """Records with which a member must not start, and what its log says then."""
    ports = free_ports(2)
    there, other = ("node0.rusd.example", ports[1]), ("node1.rusd.example", 1)
    for records, suffix, text in [({}, None, "lookup _etcd-server-ssl._tcp.rusd.example: no such host; lookup _etcd-server._tcp.rusd.example: no such host"),
                                  ({"_etcd-server._tcp.rusd.example": [other]}, None, 'cannot find local etcd member \\"m0\\" in SRV records'),
                                  ({"_etcd-server-ssl._tcp.rusd.example": [there]}, None, "this member's peer URL has another scheme"),
                                  ({"_etcd-server._tcp.rusd.example": [there]}, "west", "lookup _etcd-server-west._tcp.rusd.example: no such host")]:
        dns.srv.clear()
        dns.srv.update(records)
        node = member(program, "m0", ports, "node0.rusd.example", suffix)
        try:
            wait_until(lambda n=node: n.process.poll() is not None, "it ends")
            check(node.process.returncode != 0 and any(text in line for line in node.log()), "%r is not in the log: %s" % (text, node.log()[-3:]))
        finally:
            node.remove()


def test_suffixed(program: str, dns: Dns) -> None:
    """The service's name may have a suffix."""
    ports = free_ports(2)
    dns.srv["_etcd-server-west._tcp.rusd.example"] = [("node0.rusd.example", ports[1])]
    node = member(program, "m0", ports, "node0.rusd.example", "west")
    try:
        node.wait_ready()
    finally:
        node.remove()


def test_searched(program: str, dns: Dns) -> None:
    """As in Kubernetes, where the domain of a service is short."""
    ports = free_ports(2)
    dns.srv["_etcd-server._tcp.rusd.example"] = [("node0.rusd.example", ports[1])]
    alone.put("/etc/resolv.conf", "nameserver 127.0.0.1\nsearch other.example example\noptions ndots:5\n")
    node = member(program, "m0", ports, "node0.rusd", domain="rusd")
    try:
        node.wait_ready()
    finally:
        node.remove()
