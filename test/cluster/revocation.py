"""Links move to renewed certificates, and restrictions apply whatever the state of the other TLS files.

test/cluster/revocation.py
"""
import contextlib
import os
import shutil
import signal
import socket
import ssl
import subprocess
from pathlib import Path

import pytest

import peerlinks
from certs import Authority
from cluster import Cluster
from handshakes import join_files, refusal, replace, serial_of, serial_shown
from node import PATIENCE, Client, Node, Tls, alive, error_of, standing_still, wait_until
from peerlinks import ELSEWHERE, LENDS, Certificates, all_links, live_elsewhere, moving, tls_flags, wait_condition
from upgrades import LAST, released, restart
from witnesses import FAILOVER_MS, Witness, two, wait_well

pytestmark = pytest.mark.slow

MOVED = "moved a peer link"


def issue(ca, name, **fields):
    """Returns one file with certificate and key, which changes atomically."""
    path = ca.path(name + ".pem")
    join_files(path + ".new", *ca.issue(name, ip="127.0.0.1", **fields))
    os.rename(path + ".new", path)
    return path


@contextlib.contextmanager
def three(program, ca, has_pair=False, old=()):
    """m2 has no CRL, so it does nothing to cut itself off."""
    with Cluster(program, 3, scheme="https") as cluster:
        for name, member in cluster.members.items():
            member.flags += tls_flags(ca.cert, *[issue(ca, name)] * 2) + ["--peer-crl-file=" + ca.revoke()] * (name != "m2")
            if old:
                member.program = released(LAST)
            if has_pair:
                path = issue(ca, name + "-client", use="clientAuth")
                member.flags += ["--peer-client-cert-file=" + path, "--peer-client-key-file=" + path]
        cluster.start()
        for name in cluster.members.keys() - old if old else ():
            restart(cluster, cluster.members[name], program)
        yield cluster


def active_peers(member):
    return sum(value for name, value in member.metrics().items() if name.startswith("etcd_network_active_peers"))


def has_stored(member, text):
    return subprocess.run(["grep", "-rqsF", text, member.data], check=False).returncode == 0


def check_cut_off(cluster):
    """The last member gets no write, and makes none."""
    *others, revoked = cluster.members.values()
    wait_condition(others, "peer-refused")
    wait_until(lambda: [active_peers(member) for member in others] == [1, 1], "the revoked member counts as disconnected")
    with contextlib.closing(Client(others[0].endpoint)) as client, contextlib.closing(Client(revoked.endpoint)) as outsider:
        peerlinks.put(client, b"confidential", b"1")
        assert error_of(outsider.put, b"planted", b"1", timeout=2)
        assert not client.range(b"planted").kvs
    assert not has_stored(revoked, b"confidential")


@pytest.mark.parametrize("has_pair, name", [(False, "m2"), (True, "m2"), (True, "m2-client")], ids=["single", "server", "client"])
def test_revoked_after_renewal(program, directory, has_pair, name):
    ca = Authority(directory, "ca")
    with three(program, ca, has_pair) as cluster:
        cluster.lead("m2")
        with moving(cluster, kept=8 if has_pair else 4):
            current = issue(ca, name)
        ca.revoke(current)
        check_cut_off(cluster)
        issue(ca, name)
        cluster.all_write(b"readmitted")
        cluster.hashes_agree()
        assert has_stored(cluster.members["m2"], b"confidential")


@pytest.mark.parametrize("name, old", [("m2-client", ""), ("m2", ""), ("m2-client", "m2"), ("m2-client", "m0 m1")],
                         ids=["client", "server", "old-returner", "old-others"])
def test_revoked_while_down(program, directory, name, old):
    """[peer-12] No member has seen that certificate since its revocation.  Members in `old` run the previous release."""
    ca = Authority(directory, "ca")
    with three(program, ca, has_pair=True, old=old.split()) as cluster:
        *others, revoked = cluster.members.values()
        all_links(cluster)
        revoked.stop()
        ca.revoke(ca.path(name + ".pem"))
        with contextlib.closing(Client(others[0].endpoint)) as client:
            peerlinks.put(client, b"confidential", b"1")
        revoked.launch()
        check_cut_off(cluster)
        for member in others:
            member.stop()
        cluster.start(others)
        check_cut_off(cluster)
        issue(ca, name)
        cluster.all_write(b"readmitted")
        cluster.hashes_agree()
        assert has_stored(cluster.members["m2"], b"confidential")


def test_receiver_discards(program, directory):
    """[peer-12] The others have no CRL and keep sending, but refuse the links of m2, which has one."""
    ca = Authority(directory, "ca")
    with three(program, ca, has_pair=True) as cluster:
        *others, refused = members = list(cluster.members.values())
        for member in members:
            member.stop()
        for member in others:
            member.flags = [flag for flag in member.flags if not flag.startswith("--peer-crl-file")]
        cluster.start(others)
        with contextlib.closing(Client(others[0].endpoint)) as client:
            peerlinks.put(client, b"confidential", b"1")
        issue(ca, "m2-client", use="serverAuth")
        refused.flags.append("--peer-crl-file=" + ca.revoke())
        refused.launch()
        wait_until(lambda: sum("peer connection closed" in line for line in refused.log()) >= 2, "m2 discards what the leader sends")
        assert not has_stored(refused, b"confidential")
        issue(ca, "m2-client", use="clientAuth")
        cluster.all_write(b"readmitted")
        cluster.hashes_agree()
        assert has_stored(refused, b"confidential")


def test_joining_with_crl(program, directory):
    """[peer-12] A new member knows no peers, so it must accept their links before it can dial back."""
    ca = Authority(directory, "ca")
    server, own = issue(ca, "member"), issue(ca, "member-client", use="clientAuth")
    flags = [*tls_flags(ca.cert, server, server), "--peer-client-cert-file=" + own, "--peer-client-key-file=" + own, "--peer-crl-file=" + ca.revoke()]
    with Cluster(program, 3, flags=flags, scheme="https") as cluster:
        learner, = cluster.start_with_learners(1)
        with contextlib.closing(Client(cluster.members["m0"].endpoint)) as client:
            peerlinks.put(client, b"confidential", b"1")
        wait_until(lambda: has_stored(learner, b"confidential"), "the learner replicates", every=0.2)


def test_one_way_with_crl(program, directory):
    """With one certificate, a member that cannot connect serves over lent connections, which never move to its new certificate."""
    certificates = Certificates(directory)
    ca, crl = certificates.authority, "--peer-crl-file=" + certificates.authority.revoke()
    own = ca.path("m2.pem")
    join_files(own, *certificates.refused_files)
    with Cluster(program, 3, scheme="https") as cluster:
        *others, blocked = cluster.members.values()
        for member in others:
            member.flags = [*certificates.usual, crl]
        blocked.flags = certificates.flags(own, own)
        live_elsewhere(cluster, "https")
        cluster.start()
        cluster.all_write(b"k")
        blocked.tells(LENDS, "m2 borrows connections")
        renewed = ca.issue("renewed", ip=ELSEWHERE)
        join_files(own + ".new", *renewed)
        os.rename(own + ".new", own)
        ca.revoke(renewed[0])
        check_cut_off(cluster)


def test_revoked_before_the_move(program, directory):
    ca = Authority(directory, "ca")
    with three(program, ca) as cluster:
        all_links(cluster)
        current = issue(ca, "next")
        ca.revoke(current)
        os.rename(current, ca.path("m2.pem"))
        check_cut_off(cluster)


def test_members_that_bar_each_other_recover(program, directory):
    ca = Authority(directory, "ca")
    shared = issue(ca, "member")
    with Cluster(program, 2, flags=[*tls_flags(ca.cert, shared, shared), "--peer-crl-file=" + ca.revoke()], scheme="https") as cluster:
        cluster.start()
        links = all_links(cluster)
        ca.revoke(shared)
        wait_until(lambda: not any(map(alive, links)), "the links close")
        issue(ca, "member")
        cluster.all_write(b"k")


def test_previous_connection_drains(program, directory):
    """[peer-11] Entries that a stalled follower has not taken keep the previous connection open."""
    ca = Authority(directory, "ca")
    with three(program, ca) as cluster:
        cluster.lead("m0")
        all_links(cluster)
        leader, follower, _ = cluster.members.values()
        previous, = follower.titled("entries from %x" % leader.told_status().header.member_id)
        with standing_still(*follower.of_kind("raft")), contextlib.closing(Client(leader.endpoint)) as client:
            client.put(b"before", b"1")
            issue(ca, "m0")
            wait_until(lambda: sum(MOVED in line for line in leader.log()) == 4, "the leader's links move", every=0.2)
            client.put(b"after", b"1")
            assert alive(previous)
        wait_until(lambda: not alive(previous), "the previous connection closes")
        cluster.hashes_agree()


def test_witness_link_moves(options, directory):
    ca = Authority(directory, "ca")
    own, path = issue(ca, "member"), issue(ca, "witness")
    with Witness(options.witness, "https", ["--cert-file", path, "--key-file", path]) as witness, \
            two(options.server, witness.url, [*tls_flags(ca.cert, own, own), "--peer-crl-file=" + ca.revoke()], "https", election_ms=FAILOVER_MS) as cluster:
        wait_well(cluster)
        issue(ca, "witness")
        ca.revoke()     # any reload starts a test connection
        for member in cluster.members.values():
            member.tells(MOVED, "the witness link moves")
        leader, follower = wait_well(cluster)
        leader.stop(signal.SIGKILL)
        with contextlib.closing(Client(follower.endpoint)) as client:
            peerlinks.put(client, b"elected", b"1")
        ca.revoke(path)
        follower.tells("its certificate is revoked", "the witness link closes")


@pytest.mark.parametrize("broken", ["mismatched key", "missing key", "truncated cert", "missing ca", "truncated ca", "missing crl", "truncated crl"])
def test_files_reload_independently(program, directory, broken):
    """The unusable file keeps its last good version, while each other one changes."""
    ca, old_ca = Authority(directory, "ca"), Authority(directory, "old")
    first, second = (ca.issue(name, ip="127.0.0.1") for name in ("first", "second"))
    good, early, late, stranger = (Tls(ca.cert, *issuer.issue(name)) for issuer, name in ((ca, "good"), (ca, "early"), (ca, "late"), (old_ca, "stranger")))
    paths = {name: shutil.copy(source, ca.path(name)) for name, source in (("cert", first[0]), ("key", first[1]), ("ca", ca.cert), ("crl", ca.revoke(early.cert)))}
    join_files(paths["ca"], ca.cert, old_ca.cert)
    flags = "--cert-file={cert} --key-file={key} --trusted-ca-file={ca} --client-crl-file={crl}".format(**paths).split()
    with Node(program, flags, tls=good) as node:
        def state():
            return [serial_shown(node.client, good, "127.0.0.1") == serial_of(second[0]), *(bool(refusal(node.client, tls.context())) for tls in (good, early, late, stranger))]

        node.name = "the server"
        assert state() == [False, False, True, False, False]
        fault, name = broken.split()
        if fault == "missing":
            os.unlink(paths[name])
        elif fault == "truncated":
            os.truncate(paths[name], os.path.getsize(paths[name]) - 100)
        renewed = {"cert": second[0], "key": second[1], "ca": ca.cert, "crl": ca.revoke(early.cert, late.cert)}
        for other in renewed.keys() - {name}:
            replace(paths[other], renewed[other])
        assert state() == [name in ("ca", "crl"), False, True, name != "crl", name != "ca"]
        wait_condition([node], "tls-reload-failed")
        replace(paths[name], renewed[name])
        assert state() == [True, False, True, True, True]
        wait_condition([node], "tls-reload-failed", 0)


def test_peer_revoked_during_half_renewal(program, directory):
    ca = Authority(directory, "ca")
    with three(program, ca) as cluster:
        all_links(cluster)
        for name in ("m0", "m1"):
            os.truncate(ca.path(name + ".pem"), 300)
        ca.revoke(ca.path("m2.pem"))
        check_cut_off(cluster)


def test_witness_drops_ca_during_half_renewal(options, directory):
    ca, old_ca = Authority(directory, "ca"), Authority(directory, "old")
    (cert, key), trusted = ca.issue("witness", ip="127.0.0.1"), ca.path("trusted")
    join_files(trusted, ca.cert, old_ca.cert)
    good, stranger = (Tls(ca.cert, *issuer.issue("member")).context() for issuer in (ca, old_ca))
    with Witness(options.witness, "https", ["--cert-file", cert, "--key-file", key, "--trusted-ca-file", trusted]) as witness:
        def accepts(context):
            context.maximum_version = ssl.TLSVersion.TLSv1_2     # whose handshake shows a rejection
            with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", int(witness.url.rpartition(":")[2])), PATIENCE) as plain:
                context.wrap_socket(plain, server_hostname="127.0.0.1").close()
                return True

        wait_until(lambda: accepts(stranger), "the witness listens")
        Path(key).unlink()
        replace(trusted, ca.cert)
        assert accepts(good) and not accepts(stranger)
