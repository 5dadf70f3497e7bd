"""Members know each other by host names.  The test has a hosts file of its own, and changes what the names mean.

Needs root, for the namespaces (mount: /etc/hosts, network: nobody else is asked).

test/cluster/hostnames.py
"""
from __future__ import annotations

import contextlib
import os
import socket
import subprocess
import tempfile
import threading

import pytest

import alone
from certs import Authority
from cluster import Cluster, Member
from node import PATIENCE, Client, Tls, change_members, check, free_ports, wait_until
from peerlinks import NameServer, call_by_name

pytestmark = [pytest.mark.slow, pytest.mark.alone]


@pytest.fixture(autouse=True)
def resolver(directory):
    if alone.is_inside():
        alone.put("/etc/resolv.conf", "nameserver 127.0.0.1\n")


class Other(threading.Thread):
    """Another program at the same port of ::1.  It accepts each connection and closes it."""

    def __init__(self, port: int) -> None:
        super().__init__(daemon=True)
        self.socket = socket.create_server(("::1", port), family=socket.AF_INET6)
        self.count = 0
        self.start()

    def run(self) -> None:
        while True:
            try:
                self.socket.accept()[0].close()
            except OSError:
                return
            self.count += 1

    def __enter__(self) -> "Other":
        return self

    def __exit__(self, *_: object) -> None:
        self.socket.shutdown(socket.SHUT_RDWR)
        self.join()
        self.socket.close()


def peer_flags(authority: Authority, dns: str) -> list[str]:
    cert, key = authority.issue("member", dns=dns)
    return ["--peer-cert-file=" + cert, "--peer-key-file=" + key, "--peer-trusted-ca-file=" + authority.cert, "--peer-client-cert-auth"]


def test_localhost(program: str) -> None:
    """Certificates are for "localhost", which the hosts file knows for one of two addresses, or not at all."""
    with tempfile.TemporaryDirectory(prefix="rusd-certs.") as directory:
        authority = Authority(directory, "authority")
        flags = peer_flags(authority, "localhost")
        for hosts in ("127.0.0.1 localhost\n", ""):
            alone.put("/etc/hosts", hosts)
            with Cluster(program, 3, flags=flags, scheme="https") as cluster:
                for member in cluster.members.values():
                    call_by_name(member, dict.fromkeys(cluster.members, "localhost"), listens=True)
                cluster.start()
                cluster.all_write(b"k")
                for member in cluster.members.values():
                    check(not member.logged("certificate does not match the remote address"), "%s has refused somebody" % member.name)


def test_several_names(program: str) -> None:
    """The members' certificate is for all hosts below a domain, and their address also has names elsewhere."""
    names = {"m%d" % i: "m%d.etcd.svc" % i for i in range(3)}
    alone.put("/etc/hosts", "127.0.0.1 localhost node.example %s\n" % " ".join(names.values()))
    with tempfile.TemporaryDirectory(prefix="rusd-certs.") as directory:
        authority = Authority(directory, "authority")
        flags = peer_flags(authority, "*.etcd.svc")
        with Cluster(program, 3, flags=flags, scheme="https") as cluster:
            for member in cluster.members.values():
                call_by_name(member, names)
            cluster.start()
            cluster.all_write(b"k")
            refusal = "certificate CN=stranger: certificate does not match the remote address"
            for member in cluster.members.values():
                check(not member.logged("certificate does not match the remote address"), "%s has refused somebody" % member.name)
            member = cluster.members["m0"]
            stranger = Tls(authority.cert, *authority.issue("stranger", dns="*.other.svc"))
            with socket.create_connection(("127.0.0.1", member.peer)) as s, stranger.context().wrap_socket(s, server_hostname=names["m0"]):
                member.tells(refusal, "a certificate for another domain is taken")


def test_rolling_restart(program: str) -> None:
    """Like pods, members return with new addresses.  Their A records follow late, and the absence of their PTR records stays cached."""
    names = {"m%d" % i: "m%d.etcd.svc" % i for i in range(3)}
    refusal = "certificate CN=%s: certificate does not match the remote address: lookup %s: no such host"
    with tempfile.TemporaryDirectory(prefix="rusd-certs.") as directory, NameServer({}) as dns:
        authority = Authority(directory, "authority")
        with Cluster(program, 3, flags=peer_flags(authority, "*.etcd.svc") + ["--feature-gates=SetMemberLocalAddr=true"], scheme="https") as cluster:
            def move(member: Member, address: str) -> str:
                """The advertised address becomes the source address of its connections."""
                subprocess.run(["ip", "address", "add", address + "/32", "dev", "lo"], check=True)
                url = "https://%s:%d" % (address, member.peer)
                member.flags += ["--listen-peer-urls=" + url, "--initial-advertise-peer-urls=" + url]
                return url

            for i, member in enumerate(cluster.members.values()):
                call_by_name(member, names)
                move(member, "10.78.0.%d" % (i + 1))
                dns.addresses[names[member.name]] = "10.78.0.%d" % (i + 1)
            alone.put("/etc/hosts", "".join("%s %s\n" % (address, name) for name, address in dns.addresses.items()))
            cluster.start()
            cluster.lead("m0")
            alone.put("/etc/hosts", "10.78.0.1 m0.etcd.svc\n")
            for i, name in enumerate(("m2", "m1")):
                member, address = cluster.members[name], "10.78.1.%d" % (i + 1)
                member.stop()
                url = move(member, address)
                member.flags.append("--initial-cluster=%s=%s" % (name, url))        # only the store knows the peers' names
                member.launch()
                cluster.members["m0"].tells(refusal % ("member", address), "an address that DNS does not confirm is accepted")
                dns.addresses[names[name]] = address
                member.wait_ready()
            first = cluster.members.pop("m0")
            first.remove()
            cluster.all_write(b"k")
            member = cluster.members["m1"]
            stranger = Tls(authority.cert, *authority.issue("stranger", dns="*.other.svc"))
            with socket.create_connection((address, member.peer), source_address=("10.78.1.1", 0)) as s, \
                    stranger.context().wrap_socket(s, server_hostname=names["m1"]):
                member.tells(refusal % ("stranger", "10.78.1.1"), "a member's address makes up for a certificate of another domain")


def test_silent_reverse_zone(program: str) -> None:
    """Reverse lookups time out later than a connecting member does.  The joining learner has the names only from --initial-cluster."""
    with tempfile.TemporaryDirectory(prefix="rusd-certs.") as directory, NameServer({"m0.etcd.svc": "127.0.0.1", "m1.etcd.svc": "127.0.0.1"}, (".arpa",)):
        alone.put("/etc/hosts", "")
        with Cluster(program, 2, flags=peer_flags(Authority(directory, "authority"), "*.etcd.svc"), scheme="https") as cluster:
            names = {name: name + ".etcd.svc" for name in cluster.members}
            first, learner = cluster.members.values()
            first.everybody = {"m0": first.routed}
            learner.flags.append("--initial-cluster-state=existing")
            for member in (first, learner):
                call_by_name(member, names)
            cluster.start([first])
            with contextlib.closing(Client(first.endpoint)) as client:
                change_members(client, "MemberAdd", client.message("MemberAddRequest", peerURLs=["https://m1.etcd.svc:%d" % learner.peer], isLearner=True))
                cluster.start([learner])
                check("m1" in client.members(), "the learner has not joined")


def test_many_silent_names(program: str, directory: str) -> None:
    """Looked up one after another, the first names of the certificate would outlast every handshake."""
    names = {"m%d" % i: "m%d.etcd.svc" % i for i in range(2)}
    with NameServer(dict.fromkeys(names.values(), "127.0.0.1"), (".arpa", ".silent")):
        alone.put("/etc/hosts", "")
        listed = ",DNS:".join(["n%d.silent" % i for i in range(60)] + list(names.values()))
        with Cluster(program, 2, flags=peer_flags(Authority(directory, "authority"), listed), scheme="https") as cluster:
            for member in cluster.members.values():
                call_by_name(member, names)
            cluster.start()
            cluster.all_write(b"k")


def test_waiting_members(program: str) -> None:
    """Members that have no store yet check the certificates of probes."""
    names = {"m%d" % i: "m%d.etcd.svc" % i for i in range(2)}
    with tempfile.TemporaryDirectory(prefix="rusd-certs.") as directory, NameServer(dict.fromkeys(names.values(), "127.0.0.1")):
        flags = peer_flags(Authority(directory, "authority"), "*.etcd.svc") + ["--initial-cluster-state=auto"]
        with Cluster(program, 2, flags=flags, scheme="https") as cluster:
            for member in cluster.members.values():
                call_by_name(member, names)
            cluster.start()
            cluster.all_write(b"k")


def test_several_addresses(program: str, ctl: str) -> None:
    """Each name has two addresses, and another program runs at the first one.  Links, a joining member and rusdctl use the second one."""
    names = {name: "node-%s" % name for name in ("m0", "m1", "m2", "new")}
    alone.put("/etc/hosts", "".join("::1 %s\n127.0.0.1 %s\n" % (name, name) for name in names.values()))
    with Cluster(program, 3) as cluster, contextlib.ExitStack() as stack:
        others = [stack.enter_context(Other(port)) for m in cluster.members.values() for port in (m.peer, m.client)]
        for member in cluster.members.values():
            call_by_name(member, names)
        cluster.start()
        cluster.all_write(b"k")
        first = cluster.members["m0"]
        ports = free_ports(2)
        client = Client(first.endpoint)
        change_members(client, "MemberAdd", client.message("MemberAddRequest", peerURLs=["http://node-new:%d" % ports[1]], isLearner=True))
        client.close()
        everybody = dict({name: m.peer for name, m in cluster.members.items()}, new=ports[1])
        joiner = Member(program, "new", os.path.join(cluster.directory, "new"), ports, ports[1], everybody, ["--initial-cluster-state=existing"])
        call_by_name(joiner, names)
        cluster.members["new"] = joiner
        cluster.start([joiner])
        before = others[1].count
        run = subprocess.run([ctl, "--endpoints", "http://node-m0:%d" % first.client, "get", "k", "--print-value-only"], capture_output=True, text=True)
        check(run.returncode == 0 and run.stdout.startswith("m"), "rusdctl: %s" % run)
        wait_until(lambda: others[1].count > before, "rusdctl has tried ::1 first")


def test_own_address(program: str) -> None:
    """With the gate SetMemberLocalAddr a member connects from the address that it advertises."""
    addresses = {"m%d" % i: "10.77.0.%d" % (i + 1) for i in range(3)}
    for address in addresses.values():
        subprocess.run(["ip", "address", "add", address + "/32", "dev", "lo"], check=True)

    def callers(member: Member) -> set[str]:
        """Returns the addresses from which others have connected to the port for members."""
        found = set()
        with open("/proc/net/tcp") as f:
            for line in f.read().splitlines()[1:]:
                _, local, remote, state = line.split()[:4]
                if state == "01" and int(local.split(":")[1], 16) == member.peer:
                    found.add(socket.inet_ntoa(bytes.fromhex(remote.split(":")[0])[::-1]))
        return found
    with Cluster(program, 3, flags=["--feature-gates=SetMemberLocalAddr=true"]) as cluster:
        for member in cluster.members.values():
            call_by_name(member, addresses, listens=True)
        cluster.start()
        cluster.all_write(b"k")
        for name, member in cluster.members.items():
            want = {address for other, address in addresses.items() if other != name}
            wait_until(lambda m=member, w=want: callers(m) == w, "%s is called from %s" % (name, want))


def test_not_known_yet(program: str) -> None:
    """One member's name is unknown.  It finds the others, so it serves all the same.  If no name is known, the links work as soon as the names are."""
    known = "127.0.0.1 localhost\n"
    alone.put("/etc/hosts", known)
    with Cluster(program, 3) as cluster:
        for member in cluster.members.values():
            call_by_name(member, {"m0": "localhost", "m1": "localhost", "m2": "node2"})
        cluster.start()
        cluster.all_write(b"k")
        for name in ("m0", "m1"):
            cluster.members[name].tells('"error":"lookup node2: ', "%s does not tell whom it does not find" % name)
    with Cluster(program, 3) as cluster:
        for member in cluster.members.values():
            call_by_name(member, {"m0": "node0", "m1": "node1", "m2": "node2"})
            member.launch()
        for name, other in (("m0", "node1"), ("m1", "node2"), ("m2", "node0")):
            wait_until(lambda n=name, o=other: cluster.members[n].logged('"error":"lookup %s: ' % o), "%s tells whom it does not find" % name)
            check(not cluster.members[name].healthy(), "%s serves, though nobody finds anybody" % name)
        alone.put("/etc/hosts", known + "127.0.0.1 node0 node1 node2\n")
        for member in cluster.members.values():
            member.wait_ready()
        cluster.all_write(b"k")


def test_own_name_comes_late(program: str) -> None:
    """A new member is told its address, and --initial-cluster has its name, which is not known yet: it waits instead of saying that they differ."""
    alone.put("/etc/hosts", "127.0.0.1 localhost\n")
    with Cluster(program, 1) as cluster:
        member = cluster.members["m0"]
        member.flags += ["--initial-cluster", "m0=http://node0:%d" % member.routed]
        member.launch()
        member.tells("in this member's URLs yet", "it does not say for what it waits")
        alone.put("/etc/hosts", "127.0.0.1 localhost node0\n")
        member.wait_ready()


def test_silent_resolver(program: str) -> None:
    """A name server does not answer.  The node can still stop, although a process waits for that server to check a certificate."""
    alone.put("/etc/hosts", "127.0.0.1 localhost\n")
    alone.put("/etc/resolv.conf", "nameserver 127.0.0.1\noptions timeout:30 attempts:5\n")
    with tempfile.TemporaryDirectory(prefix="rusd-certs.") as directory, socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind(("127.0.0.1", 53))
        server.settimeout(PATIENCE)
        authority = Authority(directory, "authority")
        cert, key = authority.issue("member", ip="127.0.0.1")
        flags = ["--peer-cert-file=" + cert, "--peer-key-file=" + key, "--peer-trusted-ca-file=" + authority.cert, "--peer-client-cert-auth"]
        with Cluster(program, 1, flags=flags, scheme="https") as cluster:
            cluster.start()
            member = cluster.members["m0"]
            stranger = Tls(authority.cert, *authority.issue("stranger", dns="elsewhere.example"))
            with socket.create_connection(("127.0.0.1", member.peer)) as s, stranger.context().wrap_socket(s, server_hostname="127.0.0.1"):
                while b"elsewhere" not in server.recv(512):
                    pass
                member.stop()
            check(not member.logged("processes that did not exit in time"), "the stop has waited for it")
