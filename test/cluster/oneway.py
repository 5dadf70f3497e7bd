"""A member that the others reach, and that cannot connect to them: it takes part like any other one.

The last test needs root, for the namespaces.

test/cluster/oneway.py
"""
from __future__ import annotations

import contextlib
import random
import shutil
import signal
import socket
import struct
import tempfile
from collections.abc import Iterator

import pytest

import alone
from cluster import Cluster, Member
from node import PATIENCE, Client, check, send, wait_until
from peerlinks import ELSEWHERE, LENDS, Certificates, live_elsewhere

pytestmark = pytest.mark.slow

NOWHERE = "127.0.0.9"           # what is sent there vanishes

# Little of the log is kept, so that a member needs the state after a short while.
SHORT_LOG = ["--snapshot-catchup-entries=0", "--wal-segment-size=1MiB", "--max-request-bytes=100000", "--checkpoint-interval=1s", "--wal-keep-size=0"]


@contextlib.contextmanager
def three(program: str, chosen: str, flags: list[str] | None = None, scheme: str = "https") -> Iterator[tuple[Cluster, Certificates]]:
    """Three members.  m2 has the certificate with that name, and a URL with that scheme."""
    with tempfile.TemporaryDirectory(prefix="rusd-certs.") as directory:
        certificates = Certificates(directory)
        with Cluster(program, 3, scheme="https") as cluster:
            for member in cluster.members.values():
                member.flags = (flags or []) + (getattr(certificates, chosen) if member.name == "m2" else certificates.usual)
            live_elsewhere(cluster, scheme)
            yield cluster, certificates


def test_a_new_cluster(program: str) -> None:
    """The others refuse the connections of m2.  It serves all the same, and can lead."""
    with three(program, "refused") as (cluster, _):
        cluster.start()
        cluster.all_write(b"k")
        late = cluster.members["m2"]
        late.tells(LENDS, "the log does not say why others connect for it")
        cluster.members["m0"].tells("certificate does not match the remote address", "nobody has refused it")
        cluster.lead("m2")
        cluster.all_write(b"l")
        # With m2 and one more there is a majority.
        cluster.members["m0"].stop()
        client = Client(cluster.members["m1"].endpoint)
        client.put(b"m", b"")
        client.close()


def test_one_that_returns(program: str) -> None:
    """m2 comes back with another certificate, and lacks so much that it needs the state of another member.  A CRL does not prevent that."""
    with three(program, "both", SHORT_LOG) as (cluster, certificates):
        crl = "--peer-crl-file=" + certificates.authority.revoke()
        for member in cluster.members.values():
            member.flags = [*member.flags, crl]
        cluster.start()
        cluster.all_write(b"k")
        late = cluster.members["m2"]
        check(not any(m.logged(LENDS) for m in cluster.members.values()), "a connection is lent although nobody needs it")
        late.stop()
        client = Client(cluster.members["m0"].endpoint)
        for n in range(100):
            client.put(b"bulk-%d" % (n % 10), random.randbytes(60000))
        revision = client.put(b"last", b"").header.revision
        client.call("KV/Compact", client.message("CompactionRequest", revision=revision, physical=True))
        client.put(b"last", b"")
        client.close()
        for name in ("m0", "m1"):           # these writes have filled 7 segments
            wait_until(lambda n=name: cluster.members[n].metrics()["rusd_wal_segments"] < 6, "old segments of %s are removed" % name, every=0.1)
        late.flags = [*SHORT_LOG, *certificates.refused, crl]
        cluster.start([late])
        late.tells("fetched a snapshot from a peer", "it did not need the state")
        cluster.all_write(b"l")
        cluster.hashes_agree()


def test_one_link_is_refused(program: str) -> None:
    """m2 gets another certificate while it runs.  Only its links for entries connect anew, and are refused."""
    with three(program, "both") as (cluster, certificates):
        cluster.start()
        cluster.all_write(b"k")
        late = cluster.members["m2"]
        for old, new in zip(certificates.both_files, certificates.refused_files):
            shutil.copy(new, old)
        send(late.titled("peer entries to"), signal.SIGKILL)
        late.tells(LENDS, "nobody lends it a connection for the missing link")
        cluster.all_write(b"l")


def test_another_at_its_first_url(program: str) -> None:
    """A member of another cluster answers there.  The connections are lent to m2 all the same."""
    with three(program, "refused") as (cluster, certificates), Cluster(program, 1, scheme="https", flags=certificates.usual) as others:
        other = others.members["m0"]
        own = "https://%s:%d" % (ELSEWHERE, cluster.members["m2"].routed)
        first = "https://127.0.0.1:%d" % other.peer
        for member in cluster.members.values():
            argv = member.argv

            def with_two(argv: object = argv) -> list[str]:
                words = argv()                                              # type: ignore[operator]
                at = words.index("--initial-cluster") + 1
                words[at] = words[at].replace("m2=" + own, "m2=%s,m2=%s" % (first, own))
                at = words.index("--initial-advertise-peer-urls") + 1
                words[at] = words[at].replace(own, first + "," + own)
                return words
            member.argv = with_two
        # No cluster bootstraps next to a member with other data.
        cluster.start()
        for member in cluster.members.values():
            member.stop()
        others.start()
        cluster.start()
        cluster.all_write(b"k")
        other.tells("rejected a peer connection", "m2 was not looked for at its first URL")
        check(not other.logged("rejected a reverse connection"), "a connection was lent to another member")


def pings_of_all(member: Member) -> float:
    """Each of the two others has answered so many pings."""
    counts = [v for name, v in member.metrics().items() if name.startswith("etcd_network_peer_round_trip_time_seconds_count")]
    return min(counts) if len(counts) == 2 else 0


def test_without_tls(program: str) -> None:
    """The others demand certificates, and m2 has a URL without TLS.  So nobody lends it a connection, which would be a way around that."""
    with three(program, "refused", scheme="http") as (cluster, _):
        late = cluster.members["m2"]
        late.flags.remove("--peer-client-cert-auth")
        for member in cluster.members.values():
            member.launch()
        for name in ("m0", "m1"):
            member = cluster.members[name]
            member.wait_ready()
            member.tells("certificate does not match the remote address", "%s has not refused m2" % name)
            # A ping leaves each second, and a loan comes after one.
            wait_until(lambda m=member: pings_of_all(m) >= 4, "%s reaches m2" % name, every=0.1)
        check(not late.logged(LENDS) and not late.healthy(), "a connection is lent without TLS")


def test_nobody_reaches_it(program: str) -> None:
    """Neither side accepts the other one.  m2 is not ready, and the logs tell why."""
    with three(program, "nobody") as (cluster, _):
        late = cluster.members["m2"]
        for member in cluster.members.values():
            member.launch()
        for name in ("m0", "m1"):
            cluster.members[name].wait_ready()
            cluster.members[name].tells("certificate CN=nobody: hostname mismatch", "%s does not say why it does not connect" % name)
            cluster.members[name].tells("certificate CN=nobody: certificate does not match the remote address", "%s does not say why it refuses m2" % name)
        late.tells("no connection to a member", "m2 does not say that it is alone")
        check(not late.healthy(), "it serves, though nobody reaches it")


@pytest.mark.smoke
def test_a_loan_for_another(program: str) -> None:
    """Somebody lends a connection, and takes this member for another one, or does not say for whom it is."""
    with Cluster(program, 1) as cluster:
        cluster.start()
        member = cluster.members["m0"]
        with socket.create_connection(("127.0.0.1", member.peer), PATIENCE) as s:
            s.sendall(struct.pack("<8sQQQ", b"LEND", 1, 2, 3))
            check(s.recv(100) == b"", "it is used")
        member.tells("rejected a reverse connection intended for another member", "nobody has looked at it")
        with socket.create_connection(("127.0.0.1", member.peer), PATIENCE) as s:
            s.sendall(b"LEND")
            s.shutdown(socket.SHUT_WR)
            check(s.recv(100) == b"", "it is used")
        cluster.all_write(b"k")


def swallow(stack: contextlib.ExitStack, port: int) -> None:
    """Whoever connects to NOWHERE at this port gets no answer: the queue of a socket is full, and nobody accepts."""
    stack.enter_context(socket.create_server((NOWHERE, port), backlog=0))
    for _ in range(2):
        s = stack.enter_context(socket.socket())
        s.setblocking(False)
        s.connect_ex((NOWHERE, port))


@pytest.mark.alone
def test_a_firewall(program: str) -> None:
    """What m2 sends to the addresses of the others vanishes, unless they have connected to it."""
    alone.put("/etc/hosts", "127.0.0.1 localhost node0 node1 node2\n")
    with Cluster(program, 3) as cluster, tempfile.NamedTemporaryFile("w") as hosts, contextlib.ExitStack() as stack:
        hosts.write("127.0.0.1 localhost node2\n%s node0 node1\n" % NOWHERE)
        hosts.flush()
        for name in ("m0", "m1"):
            swallow(stack, cluster.members[name].routed)
        for number, member in enumerate(cluster.members.values()):
            argv = member.argv

            def named(argv: object = argv, name: str = "node%d" % number) -> list[str]:
                words = argv()                                              # type: ignore[operator]
                at = words.index("--initial-advertise-peer-urls") + 1
                words[at] = words[at].replace("127.0.0.1", name)
                at = words.index("--initial-cluster") + 1
                words[at] = ",".join("%s=%s" % (m, url.replace("127.0.0.1", "node" + m[1:])) for m, url in (x.split("=") for x in words[at].split(",")))
                return words
            member.argv = named
        late, usual = cluster.members["m2"], cluster.members["m2"].argv
        late.argv = lambda: ["unshare", "-m", "sh", "-c", 'umount /etc/hosts && mount --bind "$0" /etc/hosts && exec "$@"', hosts.name] + usual()
        cluster.start()
        cluster.all_write(b"k")
        late.tells(LENDS, "packets do not vanish here")
