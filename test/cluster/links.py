"""Peer and witness links outlast expired or wrong certificates, DNS faults, stalls and slow networks.

test/cluster/links.py
"""
from __future__ import annotations

import contextlib
import http.client
import os
import shutil
import signal
import ssl
import subprocess
import time

import pytest

import alone
import peerlinks
from certs import Authority
from cluster import Cluster
from node import Client, Node, Tls, alive, change_members, children_of, error_of, missing, send, standing_still, wait_until
from peerlinks import INFO, NameServer, all_links, call_by_name, incoming, tls_flags, wait_condition, wait_past
from witnesses import FAILOVER_MS, Witness, two, wait_well

pytestmark = pytest.mark.slow

CANNOT_RECONNECT = "peer-cannot-reconnect"
LIFETIME = 25                   # seconds; enough for a cluster to start
FULL_HEADER = 184               # bytes
STALL = 10                      # seconds; longer than the timeouts of a link


def reconnect_all(cluster):
    links = all_links(cluster)
    send(links, signal.SIGKILL)
    wait_until(lambda: not any(map(alive, links)), "the links close")
    all_links(cluster)
    cluster.all_write(b"reconnected")


def test_messages_are_compact(cluster):
    """A linearizable read on a follower makes it send a message.  Heartbeats add bytes, so a slow attempt is repeated."""
    def sent():
        return sum(value for name, value in follower.metrics().items() if name.startswith("etcd_network_peer_sent_bytes_total"))

    leader = cluster.wait_leader()
    follower = next(member for name, member in cluster.members.items() if name != leader)
    with contextlib.closing(Client(follower.endpoint)) as client:
        def is_compact():
            before = sent()
            for _ in range(50):
                client.range(b"key")
            return 0 < sent() - before < 50 * FULL_HEADER
        wait_until(is_compact, "a read takes fewer bytes than one full header")


def test_election_after_expiry(program, directory):
    ca = Authority(directory, "ca")
    with Cluster(program, 3, flags=tls_flags(ca.cert, *ca.issue("member", ip="127.0.0.1", seconds=LIFETIME)), scheme="https") as cluster:
        cluster.start()
        links = all_links(cluster)
        wait_condition(cluster.members.values(), CANNOT_RECONNECT)
        assert all(map(alive, links))
        leader = cluster.members[cluster.wait_leader()]
        followers = [m for m in cluster.members.values() if m is not leader]
        leader.stop(signal.SIGKILL)
        for member in followers:
            with contextlib.closing(Client(member.endpoint)) as client:
                peerlinks.put(client, b"elected", b"1")
        ca.issue("member", ip="127.0.0.1")
        wait_condition(followers, CANNOT_RECONNECT, 0)
        cluster.start([leader])
        cluster.hashes_agree()


def test_witness_votes_after_expiry(options, directory):
    ca = Authority(directory, "ca")
    flags = tls_flags(ca.cert, *ca.issue("member", ip="127.0.0.1"))
    cert, key = ca.issue("witness", ip="127.0.0.1", seconds=LIFETIME)
    with Witness(options.witness, "https", ["--cert-file", cert, "--key-file", key]) as witness, \
            two(options.server, witness.url, flags, "https", election_ms=FAILOVER_MS) as cluster:
        wait_condition(cluster.members.values(), CANNOT_RECONNECT)
        leader = cluster.members[cluster.wait_leader()]
        leader.stop(signal.SIGKILL)
        with contextlib.closing(Client(next(m for m in cluster.members.values() if m is not leader).endpoint)) as client:
            peerlinks.put(client, b"elected", b"1")


def test_client_connection_outlives_expiry(program, directory):
    ca = Authority(directory, "ca")
    cert, key = ca.issue("both", ip="127.0.0.1", seconds=LIFETIME)
    expiry, tls = time.time() + LIFETIME, Tls(ca.cert, cert, key)
    with Node(program, ["--cert-file=" + cert, "--key-file=" + key, "--trusted-ca-file=" + ca.cert], tls=tls) as node, \
            contextlib.closing(Client(node.endpoint, tls)) as client:
        client.put(b"k", b"1")
        wait_past(expiry + STALL)
        assert client.range(b"k").kvs[0].value == b"1"


@pytest.mark.parametrize("issuer, fields", [
    pytest.param("other", {}, id="ca"),
    pytest.param("ca", {"ip": "127.0.0.9"}, id="address"),
    pytest.param("ca", {"use": "serverAuth"}, id="server-only"),
    pytest.param("ca", {"use": "clientAuth"}, id="client-only"),
    pytest.param("ca", {"seconds": -60}, id="expired"),
    pytest.param("ca", {"seconds": 90000}, id="not-yet-valid"),
    pytest.param(None, {}, id="half-written")])
def test_bad_renewal(program, directory, issuer, fields):
    """Even new links keep working, with the previous certificate."""
    cas = {name: Authority(directory, name) for name in ("ca", "other")}
    files = cas["ca"].issue("member", ip="127.0.0.1")
    with Cluster(program, 2, flags=tls_flags(cas["ca"].cert, *files), scheme="https") as cluster:
        cluster.start()
        if issuer is None:
            os.truncate(files[0], 300)
        else:
            for new, old in zip(cas[issuer].issue("renewed", **{"ip": "127.0.0.1", **fields}), files):
                os.rename(new, old)
        reconnect_all(cluster)
        wait_condition(cluster.members.values(), "tls-reload-failed")
        cas["ca"].issue("member", ip="127.0.0.1")
        wait_condition(cluster.members.values(), "tls-reload-failed", 0)


def test_wrong_ca_file(program, directory):
    ca = Authority(directory, "ca")
    trusted = shutil.copy(ca.cert, ca.path("trusted.crt"))
    with Cluster(program, 2, flags=tls_flags(trusted, *ca.issue("member", ip="127.0.0.1")), scheme="https") as cluster:
        cluster.start()
        links = all_links(cluster)
        for source, raised in ((Authority(directory, "other"), 1), (ca, 0)):
            shutil.copy(source.cert, trusted)
            wait_condition(cluster.members.values(), CANNOT_RECONNECT, raised)
            cluster.all_write(b"k")
        assert all(map(alive, links))


def test_revocation_closes_links(program, directory):
    """The revoked member has no CRL itself.  Neither a bad renewal nor a revoked HTTP client delays the CRL."""
    ca = Authority(directory, "ca")
    with Cluster(program, 3, scheme="https") as cluster:
        files = {name: ca.issue(name, ip="127.0.0.1") for name in cluster.members}
        *others, revoked = cluster.members.values()
        for member in cluster.members.values():
            member.flags += tls_flags(ca.cert, *files[member.name]) + ["--peer-crl-file=" + ca.revoke()] * (member is not revoked)
        cluster.start()
        links = all_links(cluster)
        ca.issue(others[0].name, ip="127.0.0.9")
        monitor, context = ca.issue("monitor", ip="127.0.0.1"), ssl.create_default_context(cafile=ca.cert)
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        context.load_cert_chain(*monitor)
        with contextlib.closing(http.client.HTTPSConnection("127.0.0.1", others[1].routed, context=context)) as connection:
            def links_are_closed():
                return [len(incoming(m)) for m in cluster.members.values()] == [2, 2, 0]

            connection.request("GET", "/version")
            assert connection.getresponse().read() and not links_are_closed()
            ca.revoke(files[revoked.name][0], monitor[0])
            wait_until(links_are_closed, "the revoked member has no links")
            assert connection.sock.recv(1) == b""
        with contextlib.closing(Client(others[0].endpoint)) as client:
            peerlinks.put(client, b"k", b"1")
        assert all(set(incoming(member)) <= set(links) for member in others)


def test_update_to_wrong_url(cluster):
    links = all_links(cluster)
    *others, moved = cluster.members.values()
    with contextlib.closing(Client(moved.endpoint)) as client:
        for host, raised in (("127.0.0.9", 1), ("127.0.0.1", 0)):
            change_members(client, "MemberUpdate", client.message(
                "MemberUpdateRequest", ID=client.members()[moved.name], peerURLs=["http://%s:%d" % (host, moved.routed)]))
            wait_condition(others, CANNOT_RECONNECT, raised)
            cluster.all_write(b"k")
    assert all(map(alive, links))


@pytest.mark.alone
def test_dns_outage(program):
    alone.put("/etc/resolv.conf", "nameserver 127.0.0.1\noptions timeout:2 attempts:1\n")
    with NameServer({"member.test": "127.0.0.1"}) as dns, Cluster(program, 2, flags=INFO) as cluster:
        for member in cluster.members.values():
            call_by_name(member, dict.fromkeys(cluster.members, "member.test"))
        cluster.start()
        links = all_links(cluster)
        dns.silent = ("",)
        wait_condition(cluster.members.values(), CANNOT_RECONNECT)
        assert all(map(alive, links))
        reconnect_all(cluster)


def write_bulk(member, megabytes):
    with contextlib.closing(Client(member.endpoint)) as client:
        for _ in range(megabytes):
            peerlinks.put(client, b"bulk", os.urandom(1 << 20))


@pytest.mark.parametrize("stalled", ["receiver", "sender", "everything"])
def test_stall_closes_no_link(program, stalled):
    with Cluster(program, 3, flags=INFO) as cluster:
        cluster.start()
        links = all_links(cluster)
        leader = cluster.members[cluster.wait_leader()]
        pids = {"receiver": next(m for m in cluster.members.values() if m is not leader).of_kind("raft"),
                "sender": leader.titled("entries to")[:1],
                "everything": [pid for m in cluster.members.values() for pid in m.of_kind("peer")]}[stalled]
        with standing_still(*pids):
            if stalled != "everything":
                write_bulk(leader, 12)
            wait_past(time.time() + STALL)
        cluster.all_write(b"k")
        cluster.hashes_agree()
        assert all(map(alive, links))


@pytest.mark.parametrize("stalled", ["transfer from", "transfer to"])
def test_stall_restarts_no_snapshot(program, stalled):
    with Cluster(program, 3, flags=peerlinks.FLAGS) as cluster:
        cluster.start()
        lagging = peerlinks.Lagging(cluster, 1)
        pid, = lagging.member.titled(stalled) + lagging.sender.titled(stalled)
        with standing_still(pid):
            wait_past(time.time() + STALL)
        lagging.arrives()
        assert not lagging.member.logged("could not fetch a snapshot")


def shape_loopback(*parameters):
    subprocess.run([shutil.which("tc") or missing("tc"), "qdisc", "replace", "dev", "lo", "root", "tbf", *parameters], check=True)


@pytest.mark.alone
def test_thin_link(program):
    """All traffic shares 1 Mbit/s and a queue of 3 s, so one entry takes longer than the timeouts."""
    subprocess.run([shutil.which("ip") or missing("ip"), "link", "set", "lo", "mtu", "1500", "gso_max_segs", "1"], check=True)
    with Cluster(program, 3, flags=INFO) as cluster:
        cluster.start()
        links = all_links(cluster)
        leader = cluster.members[cluster.wait_leader()]
        with standing_still(leader.titled("entries to")[0]):
            write_bulk(leader, 4)
            shape_loopback("rate", "1mbit", "burst", "16k", "latency", "3s")
        wait_past(time.time() + 3 * STALL)
        shape_loopback("rate", "1gbit", "burst", "1m", "latency", "1s")
        cluster.hashes_agree()
        assert all(map(alive, links))


@pytest.mark.alone
def test_black_hole_is_redialled(program):
    """The token bucket drops every packet above its burst size, so pings pass and large entries do not."""
    with Cluster(program, 3, flags=INFO) as cluster:
        cluster.start()
        all_links(cluster)
        leader = cluster.members[cluster.wait_leader()]
        with standing_still(leader.titled("entries to")[0]):
            write_bulk(leader, 1)
            shape_loopback("rate", "1gbit", "burst", "4k", "latency", "1s")
            before = set(all_links(cluster))
        wait_until(lambda: set(all_links(cluster)) != before, "the link is replaced", every=0.2)
        shape_loopback("rate", "1gbit", "burst", "1m", "latency", "1s")
        cluster.hashes_agree()


def test_slow_witness(options, directory):
    """Each sync of the witness takes longer than the members' response timeout."""
    with Witness(options.witness) as witness, two(options.server, witness.url, election_ms=1000) as cluster:
        leader, follower = wait_well(cluster)
        cluster.all_write(b"k")
        witness.kill()
        witness.argv[:0] = [shutil.which("strace") or missing("strace"), "-o", os.path.join(directory, "trace"), "-e", "trace=fsync",
                            "-e", "inject=fsync:delay_exit=2100ms"]
        witness.start()
        try:
            leader.stop(signal.SIGKILL)
            with contextlib.closing(Client(follower.endpoint)) as client:
                wait_until(lambda: error_of(client.put, b"after", b"1", timeout=5) is None, "the other member takes writes")
        finally:
            send(children_of(witness.process.pid), signal.SIGKILL)
