"""A refusal lasts as long as its evidence, and a request is met exactly (doc/reference/starting.md).

test/cluster/starting.py
"""
import contextlib
import os
import pathlib
import re
import shlex
import shutil
import signal
import socket
import urllib.request

import pytest

from autocluster import AUTO, LISTENS_LONG, Pods, lose_volume, peer_url, refuses_to_start, waits
from buckets import RESTORE, content, site, started, top  # noqa: F401
from certs import Authority
from cluster import ELECTION_MS, TIMERS_MS
from node import PATIENCE, Client, free_ports, send, wait_until

pytestmark = pytest.mark.slow


def peer_tls(pods, name):
    authority = Authority(pods.directory, name)
    cert, key = authority.issue(name + "-peer", ip="127.0.0.1")
    return ["--peer-cert-file", cert, "--peer-key-file", key, "--peer-trusted-ca-file", authority.cert, "--peer-client-cert-auth"]


def test_rejected_certificate_prevents_forcing(options):
    with Pods(options, 3, scheme="https", election_ms=TIMERS_MS) as pods:
        old, renewed = peer_tls(pods, "old"), pods.all[2]
        for m in pods.all:
            m.flags += old
        pods.begin(3)
        renewed.stop()
        renewed.flags += peer_tls(pods, "new")
        pods.must("force-new-cluster", "--data-dir", renewed.data)
        pods.launch(renewed)
        renewed.tells("refused rusdctl force-new-cluster", "the member is forced")
        assert renewed.logged("#force-rejected")


def test_rejection_delays_a_founder(options):
    with Pods(options, 2, flags=[], scheme="https", election_ms=TIMERS_MS) as pods:
        for m in pods.all:
            m.flags += peer_tls(pods, m.name)
            pods.launch(m)
            m.tells("starting a new cluster", "the wait does not end")
        assert m.logged("#rejected") and m.logged("without knowing whether a listed member has data")


def test_calls_do_not_allow_a_bootstrap(options):
    with Pods(options, 2, flags=[]) as pods:
        empty, caller = pods.all
        pods.begin(2)
        caller.stop()
        lose_volume(empty)
        caller.flags.append("--listen-peer-urls=http://127.0.0.1:%d" % free_ports(1)[0])
        pods.launch(caller)
        wait_until(lambda: caller.of_kind("peer"), "the caller runs")
        empty.flags += ["--allow-bootstrap=false", LISTENS_LONG]
        refuses_to_start(pods, empty, "#forbidden")


def test_existing(options):
    with Pods(options, 3, flags=[]) as pods:
        lost, survivor, stranger = pods.all
        pods.begin(2)
        lose_volume(lost)
        for m in lost, stranger:
            m.flags.append("--initial-cluster-state=existing")
        refuses_to_start(pods, lost, "#ran-before")
        pods.size = 3
        refuses_to_start(pods, stranger, "#other-members")
        survivor.stop()
        refuses_to_start(pods, stranger, "#no-cluster")


def test_last_snapshot_on_another_member(options):
    with Pods(options, 2, flags=[AUTO, "--snap-db-interval=1s"]) as pods:
        seed, second = pods.all
        pods.begin(2)
        member = pathlib.Path(second.stored)
        wait_until((member / "snap/db").exists, "the snapshot exists")
        second.stop()
        lose_volume(seed)
        shutil.rmtree(member / "wal")
        for path in [member / "control", *member.glob("*.[0-9]*")]:
            path.unlink()
        pods.launch(*pods.all)
        waits(second, "#snap-db")
        waits(seed, "#peer-sign")
        shutil.move(member / "snap/db", pods.directory)
        pods.settle()


def test_half_joined_member(options):
    """The test stands in for a leader that is lost right after its invitation."""
    with Pods(options, 2) as pods:
        seed, learner = pods.all
        learner.flags.append("--initial-cluster-token=" + learner.name)     # so that both have the same digest
        seed.flags = list(learner.flags)
        pods.launch(learner)
        waits(learner, "#silent")

        def probe(headers):
            with urllib.request.urlopen(urllib.request.Request(peer_url(learner) + "/probe", headers=headers), timeout=PATIENCE) as response:
                return response.read().decode().split()
        digest, candidate = probe({})[1:3]
        with contextlib.suppress(OSError):      # joining ends the responder
            probe({"X-Rusd-Probe": "leader %s %s 1 1 %s 0 1 0" % (digest, digest, candidate)})
        learner.tells("joining a cluster", "the invitation is ignored")
        pods.launch(seed)
        waits(seed, "#half-joined")
        learner.stop()
        pods.must("set-aside", "--data-dir", learner.data)
        pods.launch(learner)
        pods.settle()


def test_reinstalled_in_turn(options):
    """No member exits, as etcd's TestInPlaceRecovery requires."""
    with Pods(options, 3, flags=[]) as pods:
        pods.begin(3)
        pods.must("put", "old", "x")
        for m in pods.all:
            lose_volume(m)
            m.flags.append("--initial-cluster-token=second")
            pods.launch(m)
            if m is not pods.all[2]:
                m.tells("#reinstall", "it does not wait for the old members")
        pods.settle()
        assert pods.must("get", "old") == ""


def test_stored_sign_ends_with_its_source(options):
    with Pods(options, 2, flags=[]) as pods:
        alone, founder = pods.all
        pods.begin(1)
        pods.size = 2
        refuses_to_start(pods, founder, "#peer-has-data")
        lose_volume(alone)
        refuses_to_start(pods, founder, peer_url(alone) + " has not responded as empty")
        pods.launch(alone)
        wait_until(lambda: alone.of_kind("peer"), "the emptied member runs")
        pods.launch(founder)
        pods.settle()


@pytest.mark.parametrize("token, row", [("etcd-cluster", "#ran-before"), ("second", "#reinstall")])
def test_silent_member_of_a_known_cluster(options, token, row):
    with Pods(options, 3, flags=[]) as pods:
        first, second, silent = pods.all
        pods.begin(3)
        silent.stop()
        lose_volume(first)
        first.flags += ["--initial-cluster-token=" + token, LISTENS_LONG]
        pods.launch(first)
        first.tells(row, "it ignores the running member")
        first.stop(signal.SIGKILL)
        lose_volume(second)
        pods.launch(second)
        refuses_to_start(pods, first, peer_url(silent) + " has not responded as empty")


def test_stalled_founder(options):
    with Pods(options, 3, flags=[], election_ms=TIMERS_MS) as pods, socket.create_server(("127.0.0.1", pods.all[2].peer), backlog=1000):
        pods.launch(*pods.all[:2])
        for m in pods.all[:2]:
            m.tells("#stalled", "it does not wait")
        for m in pods.all[:2]:
            assert not m.logged("starting a new cluster")
            pods.must(*shlex.split(re.search("`rusdctl (bootstrap [^`]*)`", "".join(m.log()))[1]))
        wait_until(lambda: pods.poll("put", "k", "v", at=pods.all[:1]).returncode == 0, "the majority serves", 2 * PATIENCE, every=1)


@pytest.mark.inject
def test_founder_responds_while_it_creates_its_wal(options):
    with Pods(options, 2, flags=[]) as pods:
        slow, other = pods.all
        slow.environment = {"RUSD_INJECT": "founder-before-wal=wait"}
        for m in slow, other:
            pods.launch(m)
            m.tells("starting a new cluster", "it waits for the other founder")
        assert not other.logged("#stalled") and not slow.logged("recovered the WAL")
        slow.stop(signal.SIGKILL)


def test_target_without_backup(site):  # noqa: F811
    pods = site(1, RESTORE, "--restore-to-revision=5")
    pods.seed.order_bootstrap()
    pods.launch(pods.seed)
    waits(pods.seed, "#no-backup")


def test_slow_archive_gives_no_advice(site):  # noqa: F811
    pods = started(site, RESTORE)
    pods.save(b"key-kept")
    pods.lose_all()
    pods.hold(".")
    pods.launch(pods.seed)
    waits(pods.seed, "#reading")
    pods.hold()
    pods.settle()
    assert pods.state()[0] == [b"key-kept"] and not pods.seed.logged("rusdctl bootstrap")


def leave_stale_survivor(pods, archive):
    stale = pods.all[2]
    pods.lead("m0")
    stale.stop()
    assert pods.ctl("put", "key-later", "x", at=pods.all[:1]).returncode == 0
    wait_until(lambda: list(archive.rglob("*.db")) and any(b"key-later" in content(path) for path in archive.rglob("*.part")), "the key is archived", every=0.1)
    for m in pods.all[:2]:
        lose_volume(m)
    pods.launch(*pods.all)
    waits(pods.all[0], "#archive-newest")
    pods.refuses("#force-archive", "force-new-cluster", "--data-dir", stale.data)
    return stale


def test_survivor_behind_remote_archive(site):  # noqa: F811
    pods = started(site, RESTORE, count=3)
    stale = leave_stale_survivor(pods, pods.archive)
    stale.stop()
    pods.drop_incomplete()
    pods.must("set-aside", "--data-dir", stale.data)
    pods.launch(stale)
    pods.settle()
    assert pods.state()[0] == [b"key-later"]


def test_survivor_behind_archive_dir(options, top):  # noqa: F811
    with Pods(options, 3, election_ms=TIMERS_MS) as pods:
        for m in pods.all:
            m.flags += ["--archive-dir=%s" % top, "--archive-timeout=1s", "--backup-interval=1h"]
        pods.begin(3)
        leave_stale_survivor(pods, top)


def depose_with_long_tail(pods):
    """Stops m2 with more uncommitted entries than the other two then commit in a later term."""
    *others, deposed = pods.all
    pods.lead(deposed.name)
    keys = [b"unanswered-%02d" % i for i in range(60)]

    def appended():
        wal = b"".join(content(path) for path in pathlib.Path(deposed.stored).glob("wal/0*"))
        return all(key in wal for key in keys)
    with contextlib.closing(Client(deposed.endpoint)) as client:
        client.put(b"key-early", b"x")
        send([pid for m in others for pid in m.processes()], signal.SIGSTOP)
        calls = [client.begin("KV/Put", client.message("PutRequest", key=key)) for key in keys]
        wait_until(appended, "the WAL has %d more entries" % len(calls), every=0.1)
        for m in deposed, *others:
            m.stop(signal.SIGKILL)
    pods.launch(*others)
    wait_until(lambda: pods.poll("put", "key-later", "x", at=others).returncode == 0, "a later term commits", every=0.1)
    return deposed


@pytest.mark.parametrize("flag", ["--archive-remote", "--archive-dir"])
def test_deposed_leader_is_behind_the_archive(site, flag):  # noqa: F811
    pods = site(3, "--backup-interval=1h", "--wal-segment-size=1MiB")
    for m in pods.all:
        m.flags = [word.replace("--archive-remote", flag) for word in m.flags]
    pods.begin(3)
    history = wait_until(lambda: list(pods.archive.rglob("*.db")), "a backup is archived", every=0.1)[0].parent
    deposed = depose_with_long_tail(pods)
    wait_until(lambda: any(b"key-later" in content(path) for path in history.glob("*.part")), "the key is archived", every=0.1)
    backup = pods.top / "backup"
    assert pods.ctl("snapshot", "save", str(backup), at=[pods.members[pods.wait_leader()]]).returncode == 0
    index = int.from_bytes(content(backup).partition(b"consistent_index")[2][:8], "big")
    deposed.flags.append("--election-timeout=%d" % ELECTION_MS)     # a refusal takes four of them

    def is_refused():
        for m in pods.all[:2]:
            lose_volume(m)
        pods.launch(*pods.all)
        waits(pods.seed, "#archive-newest")
        pods.refuses("#force-archive", "force-new-cluster", "--data-dir", deposed.data)
        deposed.stop(signal.SIGKILL)
    is_refused()

    # Neither an unfinished upload nor an older backup hides the term of the parts.
    for path in sorted(history.glob("*.db"))[1:]:
        path.unlink()
    after = max(int(path.stem[-16:], 16) for path in history.glob("*.part")) + 1
    (history / ("%016x-%016x.part" % (after, after))).touch()
    is_refused()

    # Only a backup has the later term.
    for path in history.glob("*.part"):
        path.unlink()
    backup.rename(history / ("%016x.db" % index))
    is_refused()
    pods.must("salvage", "--data-dir", deposed.data, "--archive", str(history), "--accept-data-loss", str(backup))
    assert b"key-later" in content(backup) and b"unanswered" not in content(backup)


def test_hanging_archive_does_not_prevent_forcing(site):  # noqa: F811
    pods = started(site, count=2)
    pods.hold(".")
    lose_volume(pods.all[1])
    assert "#force-uncompared" in pods.must("force-new-cluster", "--data-dir", pods.seed.data)
    pods.hold()
    assert pods.seed.logged("could not check whether the archive has later writes")


def test_stopping_cluster_adds_no_member(site):  # noqa: F811
    """[membership-14]"""
    pods = started(site, RESTORE, "--shutdown-quorum-wait=12s", count=3)
    pods.save(b"key-kept")
    pods.lead("m1")
    lose_volume(pods.seed)
    for m in pods.all[1:]:
        os.kill(m.pid, signal.SIGTERM)
    for m in pods.all[1:]:
        m.tells("delaying the shutdown", "it stops at once")
    pods.launch(pods.seed)
    for m in pods.all[1:]:
        m.wait()
    assert not pods.seed.logged("joining a cluster")
    for m in pods.all[1:]:
        lose_volume(m)
    pods.drop_incomplete()
    pods.launch(*pods.all[1:])
    pods.settle()
    assert pods.state()[0] == [b"key-kept"]
