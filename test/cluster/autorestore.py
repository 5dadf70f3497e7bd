"""The automatic restore: a live owner, --restore-source, notices and standbys.

test/cluster/autorestore.py
"""
import contextlib
import itertools
import json
import re
import subprocess
import time

import pytest

import buckets
from archivedirs import pasted
from autocluster import AUTO, Pods, lose_volume, page, waits
from buckets import RESTORE, content, started
from node import PATIENCE, Failure, error_of, wait_until
from skips import last_skip

pytestmark = pytest.mark.slow

site, top = buckets.site, buckets.top


def has(member, condition):
    return member.metrics().get('rusd_condition{condition="%s"}' % condition) == 1


def reports(member, condition, is_raised=True):
    wait_until(lambda: has(member, condition) == is_raised, "%s of %s is %s" % (condition, member.name, is_raised), every=0.2)


def write_until(pods, condition, what):
    numbers = itertools.count()
    wait_until(lambda: pods.put(b"tick-%d" % next(numbers)) and condition(), what, every=0.3)


def back_up(pods):
    """Takes a backup of the present state, so that a restore replays nothing before it."""
    before = pods.files(".db")[-1]
    for m in pods.all:
        m.stop()
        m.flags.append("--backup-interval=1s")
    pods.launch(*pods.all)
    wait_until(lambda: pods.files(".db")[-1] > before, "another backup", every=0.2)
    for m in pods.all:
        m.flags.pop()


def test_live_owner_is_not_restored(site):
    production = started(site, RESTORE)
    staging = site(1, RESTORE)
    staging.launch(staging.seed)
    waits(staging.seed, "#owner-alive")
    assert not staging.seed.logged("restoring from the archive")
    assert len(production.histories()) == 1 and not list(production.archive.glob("restored-*"))


def test_own_members_are_no_other_cluster(site):
    pods = started(site, RESTORE, count=2)
    lose_volume(pods.seed)
    pods.launch(pods.seed)
    calls = len(pods.calls())
    wait_until(lambda: sum("alive-" in call for call in pods.calls()[calls:]) >= 5, "the seed sees several heartbeats", every=0.2)
    lose_volume(pods.all[1])
    pods.drop_incomplete()
    pods.launch(pods.all[1])
    pods.settle()
    assert not pods.seed.logged("#owner-alive")


def test_owner_returns_during_the_restore(site):
    production = started(site, RESTORE)
    production.save(b"key-1")
    production.seed.stop()
    staging = site(1, RESTORE)
    # Holds the first call that follows the wait for the owner.
    gate, program = staging.top / "gate", staging.top / "gated"
    program.write_text('#!/bin/sh\nwhile [ "$1" != lsf -a ! -e %s ]; do sleep 0.1; done\nexec rclone "$@"\n' % gate)
    program.chmod(0o755)
    staging.seed.flags.append("--rclone-program=%s" % program)
    staging.launch(staging.seed)
    waits(staging.seed, "#owner-unknown")
    staging.seed.tells("restoring from the archive", "the restore begins")
    production.begin(1)
    production.save(b"key-2")
    gate.touch()
    write_until(production, lambda: "#owner-alive" in page(staging.seed, "/conditions")[1], "staging sees the owner")
    assert not list(production.archive.glob("restored-*"))


def test_clone_of_a_running_cluster(site, top):
    production = started(site)
    target = production.save(b"key-1")
    production.save(b"key-2")
    # The link tells the clone's calls from production's.
    (top / "source").symlink_to(production.archive)
    clone = site(1, RESTORE, "--restore-source=%s" % (top / "source"), "--initial-cluster-token=staging", "--archive-remote=")
    clone.seed.flags.append("--restore-to-revision=%d" % target)
    clone.begin(1)
    assert clone.state()[0] == [b"key-1"]

    clone.archive = top / "own"
    clone.archive.mkdir()
    clone.lose_all()
    clone.seed.flags[-1] = "--archive-remote=%s" % clone.archive
    clone.launch(clone.seed)
    write_until(production, lambda: page(clone.seed, "/readyz")[0] == 200, "the clone serves")
    assert clone.state()[0][:2] == [b"key-1", b"key-2"] and not clone.seed.logged("owner-unknown")
    clone.backed_up(1)
    clone.save(b"key-3")
    assert b"key-3" in clone.come_back()[0]
    calls = [call.split() for call in clone.calls() if str(top / "source") in call]
    assert calls and all(call[0] in ("lsf", "cat") or (call[0] == "copy" and "/source/" in call[call.index("--") + 1]) for call in calls)


def test_source_never_yields_an_empty_store(site, top):
    production = started(site, "--initial-cluster-token=shop")
    production.save(b"key-1")
    production.seed.stop()
    history = production.histories()[0]
    (production.archive / ("00000002-%016x-%016x" % (1, 1))).mkdir()
    (top / "empty").mkdir()
    clone = site(1, RESTORE, "--archive-remote=")
    flags = list(clone.seed.flags)
    for source, own, reason in ((top / "empty", "", "--restore-source has no backup"), (top / "missing", "", "cannot read --restore-source"),
                                (production.archive, "", "several clusters"), (history, top / "missing", "cannot read --archive-remote"),
                                (history, production.archive, "another --initial-cluster-token")):
        clone.seed.flags = [*flags, "--restore-source=%s" % source, "--archive-remote=%s" % own]
        clone.seed.order_bootstrap()
        clone.launch(clone.seed)
        waits(clone.seed, reason)
        clone.seed.stop()
    for source, token in (production.archive, "shop"), (history, "staging"):
        clone.seed.flags = [*flags, "--restore-source=%s" % source, "--initial-cluster-token=" + token]
        assert clone.come_back()[0] == [b"key-1"]


@pytest.mark.parametrize("flags, text", [
    (["--restore-source=a:b"], "needs --restore-from-archive"),
    ([RESTORE, "--restore-source=a:b/", "--archive-remote=a:b"], "must differ"),
    ([RESTORE, "--restore-source=/b", "--archive-dir=/b/"], "must differ"),
    ([RESTORE, "--restore-source=:local,password=very-secret:b"], "must not contain parameters"),
])
def test_bad_source(program, top, flags, text):
    ended = subprocess.run([program, "--data-dir", str(top / "data"), AUTO, *flags], capture_output=True, text=True, timeout=PATIENCE)
    assert ended.returncode == 1 and text in ended.stderr and "very-secret" not in ended.stderr


def add_witness(pods):
    (pods.top / "witness").mkdir(exist_ok=True)
    wait_until(lambda: pods.ctl("member", "add", "witness", "--witness", "--peer-urls=file://%s/witness" % pods.top).returncode == 0,
               "the witness is added", every=0.5)


def test_restore_and_lost_witness_are_reported(site):
    pods = started(site, RESTORE, count=2)
    add_witness(pods)
    began = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
    revision = pods.save(b"key-1")
    assert not has(pods.seed, "restored")
    pods.come_back()
    pods.all[1].stop()
    pods.launch(pods.all[1])
    pods.settle()
    for m in pods.all:
        reports(m, "restored")
        reports(m, "restored-without-witness")
        m.tells("any later writes are missing", "the warning")
    shown = re.findall(r"Restored from (\S+), up to revision (\d+) \((\S+)\)", pods.must("endpoint", "status", "-w", "table"))
    assert shown[0] == shown[1] and shown[0][:2] == (str(pods.histories()[0]), str(revision)) and shown[0][2] >= began
    pods.must("endpoint", "health")
    wait_until(lambda: not any(one["Status"].get("errors") for one in json.loads(pods.must("endpoint", "status", "-w", "json"))), "no Status error")

    # Only the backup of the restored cluster knows of the witness now.
    pods.backed_up(2)
    pods.come_back()
    reports(pods.seed, "restored-without-witness")
    add_witness(pods)
    for m in pods.all:
        reports(m, "restored-without-witness", False)

    pods.backed_up(3)
    pods.must("member", "remove", next(line.split(",")[0] for line in pods.must("member", "list").splitlines() if "witness" in line))
    pods.save(b"key-2")
    pods.come_back()
    reports(pods.all[1], "restored")
    pods.backed_up(4)
    assert not has(pods.all[1], "restored-without-witness")


def test_unused_target_is_reported(site):
    pods = started(site, RESTORE)
    pods.seed.flags.append("--restore-to-revision=%d" % pods.save(b"key-1"))
    pods.seed.stop()
    pods.begin(1)
    reports(pods.seed, "restore-target-unused")
    pods.come_back()
    reports(pods.seed, "restored")
    assert not has(pods.seed, "restore-target-unused")


def test_seed_lacks_the_target(site):
    pods = started(site, RESTORE, count=2)
    target = "--restore-to-revision=%d" % pods.save(b"key-1")
    pods.save(b"key-mistake")
    pods.lose_all()
    pods.all[1].flags.append(target)
    pods.launch(*pods.all)
    for m in pods.all:
        waits(m, "#targets-differ")
    pods.seed.stop()
    pods.seed.flags.append(target)
    pods.launch(pods.seed)
    pods.settle()
    assert pods.state()[0] == [b"key-1"]


def test_owner_on_storage_without_times(site):
    production = started(site, RESTORE)
    staging, program = site(1, RESTORE), production.top / "timeless"
    program.write_text('#!/bin/bash\nset -o pipefail\n[ "$1" = lsf ] || exec rclone "$@"\nrclone "$@" | sed "s/^[^;]*;/2026-01-01 00:00:00;/"\n')
    program.chmod(0o755)
    staging.seed.flags.append("--rclone-program=%s" % program)
    staging.launch(staging.seed)
    waits(staging.seed, "#owner-alive")
    assert not list(production.archive.glob("restored-*"))


def test_machines_are_restored_in_turn(site):
    """The last one finds its cluster in the bucket, and joins as the error says."""
    pods = started(site)
    pods.save(b"key-1")
    pods.lose_all()
    pods = site(3, "--initial-cluster-state=existing", "--initial-cluster-token=second")
    for m in pods.all[:2]:
        assert restore_member(pods, m).returncode == 0
    pods.launch(*pods.all[:2])
    pods.backed_up(2)
    ended = restore_member(pods, pods.all[2])
    assert ended.returncode == 1
    wait_until(lambda: pods.ctl("member", "list").returncode == 0, "the cluster serves")
    for words in "member remove", "member add":
        wait_until(lambda: error_of_paste(pods, ended.stderr, words) is None, words, every=1)  # noqa: B023
    pods.launch(pods.all[2])
    wait_until(lambda: page(pods.all[2], "/readyz")[0] == 200, "the member has joined")


def test_last_machine_is_restored_before_the_first_backup(site):
    pods = started(site)
    target = pods.save(b"key-1")
    pods.save(b"key-mistake")
    pods.lose_all()
    pods = site(3, "--initial-cluster-state=existing", "--initial-cluster-token=second")
    pods.hold("ignore-times")
    for m in pods.all[:2]:
        assert restore_member(pods, m, "--to-revision=%d" % target).returncode == 0
    pods.launch(*pods.all[:2])
    wait_until(lambda: list(pods.archive.glob("00000002-*/lineage")), "the restored cluster has a directory")
    ended = restore_member(pods, pods.all[2], "--to-revision=%d" % target)
    assert ended.returncode == 0, ended.stderr
    pods.launch(pods.all[2])
    wait_until(lambda: page(pods.all[2], "/readyz")[0] == 200, "the member has joined")


def restore_member(pods, member, *flags):
    urls = {m.name: "http://127.0.0.1:%d" % m.peer for m in pods.all}
    return pods.offline("restore", "--data-dir=" + member.data, "--name=" + member.name, "--initial-advertise-peer-urls=" + urls[member.name],
                        "--initial-cluster=" + ",".join(map("=".join, urls.items())), "--initial-cluster-token=second", *flags)


def error_of_paste(pods, message, words):
    """A change of members waits until the others have been connected for 5 s."""
    try:
        pasted(pods.program, message, words, OTHER_MEMBER=pods.seed.endpoint)
    except Failure as error:
        assert "unhealthy cluster" in str(error) or "not enough started" in str(error)
        return error
    return None


@pytest.fixture
def primary(options):
    with Pods(options, 1, [AUTO, "--bcrypt-cost=4"], election_ms=1000) as pods:
        pods.begin(1)
        pods.must("user", "add", "root:secret")
        pods.must("auth", "enable")
        pods.login = ["--user=root:secret"]
        yield pods


def replicate(primary, standby, key):
    """Runs rusdctl follow until the standby has archived a new key."""
    wait_until(lambda: standby.poll("member", "list").returncode == 0, "the standby responds", every=0.2)
    log = standby.top / "follow.log"
    with contextlib.ExitStack() as stack:
        follow = stack.enter_context(subprocess.Popen(
            [standby.program, "--endpoints", standby.seed.endpoint, "follow", "--from", primary.all[0].endpoint, "--user=root:secret",
             "--snapshot-dir", standby.top], stdout=stack.enter_context(log.open("w")), stderr=subprocess.STDOUT))
        stack.callback(follow.kill)
        wait_until(lambda: "following:" in log.read_text() or follow.poll() is not None, "replication begins")
        assert follow.poll() is None, log.read_text()
        primary.must("put", key, "value")
        wait_until(lambda: any(key.encode() in content(path) for path in standby.archive.glob("*/*.part")), "the key is archived", every=0.2)


@pytest.mark.parametrize("is_in_backup", [False, True])
def test_standby_stays_a_standby(site, primary, is_in_backup):
    standby = started(site, RESTORE)
    replicate(primary, standby, "key-1")
    standby.login = primary.login
    if is_in_backup:
        back_up(standby)
    standby.lose_all()
    standby.launch(standby.seed)
    waits(standby.seed, "was restored from an archive")
    standby.backed_up(2)
    assert "no connection available" in error_of(standby.put, b"key-refused")[1] and "as a standby" in page(standby.seed, "/conditions")[1]

    replicate(primary, standby, "key-2")
    standby.must("follow", "--switch", "--lost")
    revision = standby.save(b"key-3")
    keys, header = standby.come_back()
    assert keys == [b"key-1", b"key-2", b"key-3"] and last_skip(standby.seed) == (revision, header.revision)
    standby.put(b"key-4")
    standby.login = []
    assert "user name is empty" in error_of(standby.put, b"key-5")[1]


def test_standby_restored_within_its_first_copy(site, primary):
    copied = [json.loads(primary.must("put", "-w", "json", key, "value"))["header"]["revision"] for key in ("key-1", "key-2")][-1]
    standby = started(site, RESTORE)
    replicate(primary, standby, "key-3")
    standby.lose_all()
    standby.seed.flags.append("--restore-to-revision=%d" % copied)
    standby.launch(standby.seed)
    waits(standby.seed, "was restored from an archive")
    standby.backed_up(2)
    ended = standby.ctl("follow", "--switch", "--lost", "--user=root:secret")
    assert ended.returncode == 1 and "snapshot restore" in ended.stderr, ended.stderr
    standby.seed.stop()
    url = "http://127.0.0.1:%d" % standby.seed.peer
    pasted(standby.program, ended.stderr, "set-aside", DATA_DIR=standby.seed.data)
    pasted(standby.program, ended.stderr, "snapshot restore", DATA_DIR=standby.seed.data, NAME="m0", PEER_URLS=url, MEMBERS="m0=" + url, NEW_TOKEN="whole")
    standby.seed.flags[-1] = "--initial-cluster-token=whole"
    standby.launch(standby.seed)
    standby.login = primary.login
    wait_until(lambda: standby.ctl("follow", "--switch", "--lost").returncode == 0, "the promotion", every=0.5)
    assert standby.state()[0] == [b"key-1", b"key-2", b"key-3"]


def test_promotion_after_a_restore_skips(site, primary):
    standby = started(site, RESTORE)
    replicate(primary, standby, "key-1")
    standby.login = primary.login
    standby.must("follow", "--switch", "--lost")
    copied, seen = last_skip(standby.seed)[0], standby.save(b"key-promoted")
    standby.lose_all()
    standby.seed.flags.append("--restore-to-revision=%d" % copied)
    standby.launch(standby.seed)
    waits(standby.seed, "was restored from an archive")
    standby.seed.flags.pop()
    standby.backed_up(2)
    standby.must("follow", "--switch", "--lost")
    assert standby.state()[0] == [b"key-1"] and standby.state()[1].revision > seen
    with standby.client() as client:
        assert "compacted" in error_of(lambda: client.range(b"key-1", revision=seen))[1]
    # The replay repeats the skip.
    seen = standby.save(b"key-again")
    keys, header = standby.come_back()
    assert keys == [b"key-1", b"key-again"] and last_skip(standby.seed) == (seen, header.revision)
