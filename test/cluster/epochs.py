"""What follows a recovery's clock even with --revision-skip=N, and what a standby inherits of it.

test/cluster/epochs.py
"""
import contextlib
import shutil
import signal
import subprocess
from pathlib import Path

import pytest

from cluster import Cluster
from content import told
from node import Client, Node, error_of, free_ports, wait_until
from opencalls import UNAVAILABLE
from restorers import archive_up_to_now, begin_archiving
from skips import KEEP_REVISION, clock_revision, restore_all
from standbys import Tools, begins, do, killing
from transports import GrpcCall
from upgrades import LAST, finish_upgrade, raised, refused_by_its_directory, released

pytestmark = pytest.mark.slow

N = 1000000
DISTANCE = "--revision-skip=%d" % N
ROOT = "--user=root:secret"


def restore(ctl, node, *words):
    """Returns what the command says."""
    node.stop(signal.SIGKILL)
    shutil.rmtree(node.data)
    done = subprocess.run([ctl, "snapshot", "restore", "--data-dir", node.data, *words], capture_output=True, text=True, check=True)
    node.start()
    return done.stderr


def save(ctl, node, *words):
    path = node.directory + "/saved.db"
    told(ctl, "--endpoints", node.endpoint, "snapshot", "save", path, *words)
    return path


def shown(node):
    """The revision and the term.  Each way of encoding a header must give the same term."""
    client = Client(node.endpoint)
    header, status = client.range(b"key").header, client.status()
    lease = client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", TTL=60))
    send, renewals = client.duplex("Lease/LeaseKeepAlive")
    send(client.message("LeaseKeepAliveRequest", ID=lease.ID))
    headers = [status.header, lease.header, next(renewals).header, client.call("KV/Txn", client.message("TxnRequest")).header]
    send(None)
    assert {status.raftTerm, *(each.raft_term for each in headers)} == {header.raft_term}
    return header.revision, header.raft_term


def check_recovered(node, revision, began):
    """The term and the auth revision have followed the clock, whatever the revision is."""
    client = Client(node.endpoint)
    epoch = client.call("Auth/AuthStatus", client.message("AuthStatusRequest")).authRevision
    assert began <= epoch <= clock_revision()
    wait_until(lambda: client.status().raftTerm > epoch, "the term is raised")
    found, term = shown(node)
    assert found == revision and term < epoch + 100


@pytest.mark.parametrize("value", ["999999", "4294967296", "0", "-1000000", "1e6", "1000000x", "", "Clock", "9" * 30])
def test_bad_value(program, tmp_path, value):
    done = subprocess.run([program, "--revision-skip=" + value, "--check-config"], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 1 and "--revision-skip must be clock, or a number from 1000000" in done.stdout + done.stderr


@pytest.mark.parametrize("value, shows", [("2000000", "revision-skip=2000000"), ('"2000000"', "revision-skip=2000000"),
                                          ("clock", "revision-skip=clock"), ("5", "--revision-skip must be clock")])
def test_configuration_file(program, tmp_path, value, shows):
    Path(tmp_path, "rusd.yml").write_text("revision-skip: %s\n" % value)
    done = subprocess.run([program, "--config-file=rusd.yml", "--check-config"], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == (value == "5") and shows in done.stdout + done.stderr


def test_restores(program, ctl):
    with Node(program, [DISTANCE]) as node:
        kept = Client(node.endpoint).put(b"key", b"kept").header.revision
        saved = save(ctl, node)
        # The same snapshot again repeats the revision, but not the term.
        for words, revision in ((), kept + N), ((), kept + N), (("--bump-revision=50", "--mark-compacted"), kept + 50 + N):
            began = clock_revision()
            assert restore(ctl, node, saved, *words).count("--revision-skip=N") == 1
            check_recovered(node, revision, began)
        # A snapshot has the epoch.
        assert "--revision-skip" not in restore(ctl, node, save(ctl, node), KEEP_REVISION)
        check_recovered(node, revision, began)

        # The clock after a distance, and a distance after the clock.
        node.flags.remove(DISTANCE)
        began = clock_revision()
        restore(ctl, node, save(ctl, node))
        revision = shown(node)[0]
        assert revision >= began
        check_recovered(node, revision, began)
        node.flags.append(DISTANCE)
        began = clock_revision()
        restore(ctl, node, save(ctl, node))
        check_recovered(node, revision + N, began)


def test_flags_differ(program, ctl):
    """The first leader's flag counts."""
    with Cluster(program, 3) as cluster:
        cluster.start()
        members = list(cluster.members.values())
        saved, began = save(ctl, members[0]), clock_revision()
        for times, member in enumerate(members, 1):
            member.flags.append("--revision-skip=%d" % (times * N))
        restore_all(ctl, cluster, saved)
        revision = shown(members[0])[0]
        assert revision - 1 in (N, 2 * N, 3 * N)
        for member in members:
            check_recovered(member, revision, began)
        cluster.hashes_agree()


def test_archive(program, ctl, tmp_path):
    """A replay repeats a skip by its entry, and the next one passes all that the archive has."""
    archive = tmp_path / "archive"
    archive.mkdir()
    with Node(program, [DISTANCE]) as source, Node(program, ["--revision-skip=%d" % (2 * N)]) as node:
        kept = Client(source.endpoint).put(b"key", b"kept").header.revision
        begin_archiving(node, archive)
        with Tools(program, ctl, program).follow([source], [node]) as command:
            begins(command)
        began = clock_revision()
        assert "--revision-skip=N" in told(ctl, "--endpoints", node.endpoint, "follow", "--switch", "--lost")
        check_recovered(node, kept + 2 * N, began)
        first, last = (Client(node.endpoint).put(b"key", value).header.revision for value in (b"first", b"last"))
        archive_up_to_now(node, str(archive))
        node.stop()
        began = clock_revision()
        restore(ctl, source, "--archive=%s" % archive, "--to-revision=%d" % first, "--initial-cluster-token=second")
        check_recovered(source, last + N, began)
        assert Client(source.endpoint).range(b"key").kvs[0].mod_revision == first


@pytest.mark.parametrize("is_upgrading", [False, True])
def test_forcing(program, ctl, is_upgrading):
    """The previous release would ignore the distance, so a forcing with one ends the upgrade."""
    with Cluster(released(LAST) if is_upgrading else program, 2) as cluster:
        cluster.start()
        survivor, other = cluster.members.values()
        kept, began = Client(survivor.endpoint).put(b"key", b"kept").header.revision, clock_revision()
        for member in other, survivor:
            member.stop(signal.SIGKILL)
        survivor.program = program
        survivor.flags += [DISTANCE, "--force-new-cluster"]
        survivor.start()
        assert survivor.logged("the revision will skip ahead")
        assert survivor.logged("finishes the upgrade: rollback is no longer possible") == is_upgrading
        check_recovered(survivor, kept + N, began)
        survivor.flags.clear()
        refused_by_its_directory(survivor, released(LAST))


@pytest.mark.parametrize("flags", [[], [DISTANCE]])
def test_restored_by_the_previous_release(program, ctl, flags):
    """The term is raised only once a rollback is impossible."""
    with Node(released(LAST)) as node:
        kept = Client(node.endpoint).put(b"key", b"kept").header.revision
        saved = save(ctl, node)
        if flags:
            node.program, node.flags = program, flags
        restore(released(LAST, "rusdctl"), node, saved)
        floor, terms = shown(node)[0], []
        assert floor == kept + N if flags else floor > 2**32
        node.flags = []
        for node.program in program, released(LAST), program:
            node.stop()
            node.start()
            terms.append(shown(node)[1])
        assert terms == sorted(terms) and terms[-1] < 100 and not raised(node)
        finish_upgrade(ctl, node)
        wait_until(lambda: Client(node.endpoint).status().raftTerm == floor + terms[-1], "the term is raised")


@pytest.mark.parametrize("kind", ["clock", "distance", "previous source", "previous standby"])
def test_switchover(program, ctl, tmp_path, kind):
    """The standby has its copy from an earlier command."""
    tools, old = Tools(program, ctl, program), released(LAST)
    Path(tmp_path, "key").write_text("k" * 32)
    flags = ["--bcrypt-cost=4", "--auth-token=jwt,sign-method=HS256,priv-key=%s/key,ttl=1h" % tmp_path]
    with Node(old if kind == "previous source" else program, flags + [DISTANCE] * (kind == "distance")) as source, \
            Node(old if kind == "previous standby" else program, flags) as standby:
        def logged_in(node):
            client = Client(node.endpoint)
            client.log_in("root", "secret")
            return client

        do(tools, source, "put key kept", "user add root:secret", "auth enable")
        saved, stale, fresh = save(ctl, source, ROOT), Client(standby.endpoint), Client(standby.endpoint)
        stale.metadata = logged_in(source).metadata
        lost = logged_in(source).put(b"key", b"lost").header.revision
        restore(released(LAST, "rusdctl") if kind == "previous source" else ctl, source, saved)
        client = logged_in(source)
        fresh.metadata, floor = client.metadata, client.range(b"key").header.revision
        epoch = client.call("Auth/AuthStatus", client.message("AuthStatusRequest")).authRevision
        do(tools, source, ROOT + " role add later")
        with tools.follow([source], [standby], ROOT) as command:
            begins(command)
        if kind != "previous standby":
            assert "invalid auth token" in error_of(stale.hash)[1] and fresh.hash()
        done = tools.run([standby], *tools.words([source], standby.directory), "--switch", killing([source]), ROOT)
        assert done.returncode == 0 and ("upgrade is not finished" in done.stderr) == (kind == "previous standby"), done.stderr
        if kind == "previous standby":
            return
        standby.stop(signal.SIGKILL)
        standby.start()
        tokens, stale, fresh = (stale.metadata, fresh.metadata), Client(standby.endpoint), Client(standby.endpoint)
        stale.metadata, fresh.metadata = tokens
        # Only this error makes jetcd and Node's client log in again.
        assert "invalid auth token" in error_of(stale.put, b"key", b"stale")[1]
        # A stream keeps its token, so it ends instead of leaving later watches of Node's client queued.
        create = stale.message("WatchRequest", create_request={"key": b"key"})
        with contextlib.closing(GrpcCall(stale, stale.metadata[0][1], "Watch/Watch", create)) as call:
            assert call.receive().cancel_reason.endswith("invalid auth token")
            assert call.receive() is None and call.end[0] == UNAVAILABLE
        header = fresh.put(b"key", b"new").header
        assert header.revision == floor + 1 and epoch < header.raft_term < epoch + 100
        send, answers = fresh.duplex("Watch/Watch")
        send(fresh.message("WatchRequest", create_request=fresh.message("WatchCreateRequest", key=b"key", start_revision=lost + 1)))
        assert next(answer for answer in answers if not answer.created).compact_revision == floor
        answers.cancel()
        send(None)


@pytest.mark.parametrize("kind", ["plain", "recovered", "previous standby"])
def test_switchover_with_one_cluster_id(program, ctl, tmp_path, kind):
    """As with one chart in two Kubernetes clusters.  Patroni refuses a lower term from the same ID."""
    tools, peer = Tools(program, ctl, program), "http://127.0.0.1:%d" % free_ports(1)[0]
    Path(tmp_path, "key").write_text("k" * 32)
    flags = ["--bcrypt-cost=4", "--auth-token=jwt,sign-method=HS256,priv-key=%s/key,ttl=1h" % tmp_path]
    same_id = ["--initial-advertise-peer-urls=" + peer, "--initial-cluster=default=" + peer]
    with Node(program, flags + same_id) as source, \
            Node(released(LAST) if kind == "previous standby" else program, flags + same_id) as standby:
        def header_of(node):
            client = Client(node.endpoint)
            client.metadata = token
            return client.range(b"key").header

        do(tools, source, "user add root:secret", "auth enable")
        if kind == "recovered":
            restore(ctl, source, save(ctl, source, ROOT), *same_id)
        for _ in range(4):
            source.stop()
            source.start()
        client = Client(source.endpoint)
        client.log_in("root", "secret")
        token = client.metadata
        before = header_of(source)
        assert before.cluster_id == Client(standby.endpoint).status().header.cluster_id
        done = tools.run([standby], *tools.words([source], standby.directory), "--switch", killing([source]), ROOT)
        assert done.returncode == 0 and ("may see a lower term" in done.stderr) == (kind == "previous standby"), done.stderr
        if kind == "previous standby":
            return
        # The old members may have held elections while they were stopped.
        wait_until(lambda: header_of(standby).raft_term > before.raft_term + 100, "the term is raised")
        # The term does not outdate a token, and a snapshot has it.
        do(tools, standby, ROOT + " role add later")
        restore(ctl, standby, save(ctl, standby, ROOT), KEEP_REVISION, *same_id)
        assert header_of(standby).raft_term > before.raft_term + 100
