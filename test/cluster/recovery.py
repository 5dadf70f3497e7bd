"""--archive-remote, --restore-from-archive and rehearsals, with rclone's local backend.

test/cluster/recovery.py
"""
import contextlib
import datetime
import os
import pathlib
import shutil
import signal
import subprocess
import time

import pytest

import buckets
from archivedirs import pasted
from autocluster import AUTO, lose_volume, page, waits
from buckets import RESTORE, content, started
from node import PATIENCE, Client, children_of, error_of, title_of, wait_until
from skips import last_skip

pytestmark = pytest.mark.slow

site, top = buckets.site, buckets.top


def corrupt(path):
    data = bytearray(path.read_bytes())
    data[-40] ^= 1
    path.write_bytes(data)


def test_all_volumes_lost(site):
    pods = started(site, RESTORE, count=3)
    pods.must("user", "add", "root:secret")
    pods.must("auth", "enable")
    pods.login = ["--user=root:secret"]
    revision = pods.save(b"key-kept")
    before, ids = pods.state()[1], pods.voters()
    pods.lose_all()
    for m in pods.all:
        m.flags.append("--allow-bootstrap=false")
    pods.launch(*pods.all[:2])
    waits(pods.seed, "m2 does not respond")
    assert not pods.seed.logged("restoring from the archive")

    # The members respond during a long restore, which is then interrupted.
    pods.hold("copy.*recovering")
    pods.launch(pods.all[2])
    wait_until(lambda: any("recovering" in call for call in pods.calls()), "the download begins")
    for m in pods.all:
        waits(m, "m0 is restoring --archive-remote")
    pods.seed.stop(signal.SIGKILL)
    pods.hold()
    pods.launch(pods.seed)

    assert not set(pods.settle().values()) & set(ids.values())
    keys, header = pods.state()
    assert keys == [b"key-kept"] and last_skip(pods.seed) == (revision, header.revision) and header.cluster_id != before.cluster_id
    with pods.client() as client:
        assert client.range(b"key-kept", revision=revision).count == 1
        assert "compacted" in error_of(client.range, b"key-kept", revision=revision + 1)[1]
    with contextlib.closing(Client(pods.seed.endpoint)) as client:
        assert "user name is empty" in error_of(client.range, b"key-kept")[1]
    pods.backed_up(2)


def test_lost_again_before_the_first_backup(site):
    pods = started(site, RESTORE)
    pods.save(b"key-old")
    pods.hold("ignore-times")
    pods.come_back()
    seen = pods.put(b"key-lost")
    keys, header = pods.come_back()
    assert keys == [b"key-old"] and header.revision > seen
    assert pods.seed.logged("an earlier restore has left no backup")
    pods.hold()
    pods.backed_up(2)
    pods.save(b"key-new")
    assert pods.come_back()[0] == [b"key-new", b"key-old"]


def test_uploads_keep_their_priority(site):
    pods = started(site)
    archiver = next(pid for pid in children_of(pods.seed.pid) if "archiver" in title_of(pid))
    assert os.getpriority(os.PRIO_PROCESS, archiver) == os.getpriority(os.PRIO_PROCESS, pods.seed.pid)


def test_lost_before_any_backup(site):
    pods = site(1, RESTORE)
    pods.hold("ignore-times")
    pods.begin(1)
    wait_until(lambda: list(pods.archive.glob("begun-*")), "the first use is recorded")
    pods.lose_all()
    pods.launch(pods.seed)
    waits(pods.seed, "records an earlier cluster")


def test_only_a_heartbeat_is_visible(site, top):
    pods = started(site, RESTORE)
    wait_until(lambda: list(pods.archive.glob("alive-*")), "a heartbeat")
    pods.lose_all()
    for path in [*pods.histories(), *pods.archive.glob("begun-*")]:
        path.rename(top / path.name)
    pods.launch(pods.seed)
    waits(pods.seed, "records an earlier cluster")


def test_interrupted_installation_with_wal_dir(site, top):
    pods = started(site, RESTORE)
    pods.save(b"key-kept")
    pods.seed.flags.append("--wal-dir=%s" % (top / "wal"))
    keys, before = pods.come_back()
    assert keys == [b"key-kept"]
    pods.seed.stop()
    # As if only the control record had been moved in.
    member = pathlib.Path(pods.seed.stored)
    (member / "recovered").mkdir()
    for path in [*member.glob("data.*"), *member.glob("map.*")]:
        path.rename(member / "recovered" / path.name)
    shutil.move(top / "wal", member / "recovered" / "wal")
    (top / "wal").mkdir()
    shutil.copy(member / "RUSD_VERSION", member / "recovered")
    pods.begin(1)
    keys, header = pods.state()
    assert keys == [b"key-kept"] and header.revision == before.revision and not (member / "recovered").exists()


def test_target_holds_once(site):
    pods = started(site, RESTORE)
    target = pods.save(b"key-1")
    last = pods.save(b"key-mistake")
    pods.seed.flags.append("--restore-to-revision=%d" % target)
    # A restored cluster without a backup has not used the target up.
    pods.hold("ignore-times")
    keys, header = pods.come_back()
    assert keys == [b"key-1"] and last_skip(pods.seed) == (target, header.revision) and header.revision > last
    assert pods.come_back()[0] == [b"key-1"]
    pods.hold()
    pods.backed_up(2)
    pods.save(b"key-2")
    # An earlier choice does not confirm a forgotten target, but the one that the message prints does.
    pods.lose_all()
    assert pods.offline("choose", pods.histories()[-1].name).returncode == 0
    pods.launch(pods.seed)
    waits(pods.seed, "an earlier restore has used it: to restore the latest state, remove the target")
    pasted(pods.program, page(pods.seed, "/conditions")[1], "snapshot choose")
    pods.settle()
    assert pods.state()[0] == [b"key-1"]

    # Another target may lie in an older history.
    pods.backed_up(5)
    seen = pods.state()[1].revision
    pods.seed.flags[-1] = "--restore-to-revision=%d" % last
    keys, header = pods.come_back()
    assert keys == [b"key-1", b"key-mistake"] and header.revision > seen


def test_target_time_expires(site):
    pods = started(site, RESTORE)
    pods.save(b"key-1")
    second = int(time.time()) + 1
    wait_until(lambda: time.time() > second + 1, "the next second")
    pods.save(b"key-2")
    moment = datetime.datetime.fromtimestamp(second, datetime.timezone.utc).strftime("%Y-%m-%dT%H:%M:%SZ")
    pods.seed.stop()
    pods.seed.flags.append("--restore-to-time=" + moment)
    pods.begin(1)
    marker = wait_until(lambda: list(pods.archive.glob("target-*")), "the target is recorded")[0]
    pods.seed.stop()
    shutil.copytree(pods.archive, pods.top / "copy")
    assert pods.come_back()[0] == [b"key-1"]

    # The same, but the option was set two hours before the last write.
    pods.seed.stop()
    shutil.rmtree(pods.archive)
    (pods.top / "copy").rename(pods.archive)
    os.utime(marker, (second - 7200, second - 7200))
    pods.lose_all()
    pods.launch(pods.seed)
    waits(pods.seed, "more than an hour")
    pods.seed.flags.pop()
    assert pods.come_back()[0] == [b"key-1", b"key-2"]

    # A running member records that, so a copy of the bucket with new times waits too.
    pods.seed.stop()
    pods.seed.flags.append("--restore-to-time=" + moment)
    pods.begin(1)
    wait_until(lambda: list(pods.archive.glob("outlived-*")), "the age of the target is recorded")
    pods.lose_all()
    marker.touch()
    pods.launch(pods.seed)
    waits(pods.seed, "more than an hour")


def test_never_starts_empty(site):
    pods = started(site)
    pods.save(b"key-kept")
    seed, flags = pods.seed, list(pods.seed.flags)
    (pods.top / "leaky").write_text("#!/bin/sh\necho \"Failed to list with $RCLONE_S3_SECRET_ACCESS_KEY\" >&2; exit 1\n")
    (pods.top / "leaky").chmod(0o755)
    seed.environment = {**seed.environment, "RCLONE_S3_SECRET_ACCESS_KEY": "very-secret"}
    for more, reason in (([], "--archive-remote has backups or WAL of an earlier cluster"),
                         ([RESTORE, "--initial-cluster-token=other"], "another --initial-cluster-token"),
                         ([RESTORE, "--archive-remote=%s" % (pods.top / "missing")], "directory not found"),
                         ([RESTORE, "--archive-remote=%s" % pods.histories()[0]], "of an unknown cluster"),
                         ([RESTORE, "--rclone-program=%s" % (pods.top / "missing")], "could not run"),
                         ([RESTORE, "--rclone-program=%s" % (pods.top / "leaky")], "Failed to list with ***")):
        lose_volume(seed)
        seed.flags = flags + more
        pods.launch(seed)
        waits(seed, reason)
    assert not seed.logged("very-secret")
    lose_volume(seed)
    seed.flags = flags + ["--initial-cluster-state=new"]
    pods.launch(seed)
    assert seed.wait() == 1 and seed.logged("failed to bootstrap")

    # A cluster that the operator starts next to it neither restores nor expires the other's files.
    files = pods.files("")
    seed.flags = flags + [RESTORE, "--initial-cluster-token=other", "--backup-interval=1s", "--backup-keep=1"]
    seed.order_bootstrap()
    pods.begin(1)
    pods.backed_up(2)
    first = pods.files(".db")[0]
    pods.put(b"key-other")
    wait_until(lambda: not first.exists(), "the other cluster expires its own backup")
    assert pods.files("", 0) == files
    assert "--initial-cluster-token" in pods.offline("rehearse").stderr
    seed.flags = flags + [RESTORE]
    assert pods.come_back()[0] == [b"key-kept"]


def test_faults_are_reported(site):
    pods = started(site, RESTORE)
    seed = pods.seed
    for key in b"key-1", b"key-2", b"key-3":
        pods.save(key)
    pods.lose_all()
    part = next(path for path in pods.files(".part") if b"key-2" in path.read_bytes())
    for path, spoil, reason in ((part, os.unlink, "is missing"), (part, corrupt, part.name), (pods.files(".db")[0], corrupt, "is corrupt"),
                                (pods.files(".db")[0], os.unlink, "WAL parts but no backup")):
        intact = path.read_bytes()
        spoil(path)
        pods.launch(seed)
        waits(seed, reason)
        seed.stop()
        ended = pods.offline("rehearse")
        assert ended.returncode != 0 and reason in ended.stderr
        path.write_bytes(intact)
    assert pods.come_back()[0] == [b"key-1", b"key-2", b"key-3"]


def test_rehearsal_and_commands(site):
    pods = started(site, RESTORE)
    seed = pods.seed
    target = pods.save(b"key-1")
    pods.save(b"key-2")
    wait_until(lambda: seed.metrics()["rusd_archive_rehearsal_timestamp_seconds"] > 0, "the first use is exported")
    assert seed.metrics()["rusd_archive_current_timestamp_seconds"] > 0
    pods.save(b"key-3")

    assert "key-3" in pods.offline("changes").stdout
    ended = pods.offline("restore", "--to-revision=%d" % target, "--data-dir=%s" % (pods.top / "then"))
    assert ended.returncode == 0 and '"revision": %d,' % target in ended.stderr, ended.stderr

    seed.stop()
    seed.flags.append("--backup-interval=1s")
    pods.begin(1)
    wait_until(lambda: len(pods.files(".db")) > 1, "a second backup")
    seed.stop()
    seed.flags.pop()
    pods.begin(1)
    pods.save(b"key-4")
    seed.stop()
    corrupt(pods.files(".db")[-1])
    assert pods.offline("rehearse").returncode != 0
    # The older backup and the WAL lead to the same state.
    assert pods.come_back()[0] == [b"key-1", b"key-2", b"key-3", b"key-4"] and seed.logged("is corrupt")
    wait_until(lambda: seed.metrics()["rusd_archive_rehearsal_failed"] == 1, "the failure is exported")
    pods.backed_up(2)
    began = int(time.time()) - 1
    ended = pods.offline("rehearse", "--initial-cluster-token=etcd-cluster")
    assert ended.returncode == 0, ended.stderr
    wait_until(lambda: seed.metrics()["rusd_archive_rehearsal_failed"] == 0, "the success is exported")
    assert seed.metrics()["rusd_archive_rehearsal_timestamp_seconds"] >= began
    assert not list((pods.top / "scratch").iterdir())


def test_forcing_and_retention(site):
    pods = started(site, RESTORE, "--backup-interval=1s", count=2)
    seed = pods.seed
    pods.save(b"key-1")
    wait_until(lambda: len(pods.files(".db")) > 1, "a second backup")
    lose_volume(pods.all[1])
    seed.stop()
    older = pods.files("")
    seed.flags += ["--force-new-cluster", "--backup-keep=1"]
    pods.begin(2)
    pods.backed_up(2)
    first = pods.files(".db")[0]
    pods.put(b"key-2")
    wait_until(lambda: not first.exists(), "the new history expires its own backup")
    seed.stop()
    seed.flags.remove("--force-new-cluster")
    assert pods.come_back()[0] == [b"key-1", b"key-2"]
    assert pods.files("", 0) == older


def test_copy_next_to_its_original(site):
    """A second cluster with the same flags gets the newest history, although the original has the later writes."""
    original = started(site, RESTORE)
    original.save(b"key-1")
    original.seed.stop()
    copy = site(1, RESTORE)
    copy.begin(1)
    copy.backed_up(2)
    copy.seed.stop()
    original.hold(".")
    original.begin(1)
    original.hold()
    wait_until(lambda: original.seed.metrics()['rusd_condition{condition="archive-failing"}'], "the original notices the copy")
    original.save(b"key-2")
    original.lose_all()
    original.launch(original.seed)
    waits(original.seed, "several histories are current")
    original.histories()[1].rename(original.top / "unwanted")
    original.settle()
    assert original.state()[0] == [b"key-1", b"key-2"]


def test_truncated_part_is_replaced(site):
    pods = started(site, RESTORE)
    pods.save(b"key-1")
    pods.hold("immutable")
    pods.put(b"key-2")
    staging = pathlib.Path(pods.seed.stored) / "archive"
    part = wait_until(lambda: [path for path in staging.glob("*.part") if b"key-2" in content(path)], "the part is staged")[0]
    intact, there = part.read_bytes(), pods.histories()[0] / part.name
    there.write_bytes(intact[:100])
    pods.hold()
    wait_until(lambda: content(there) == intact, "the part is replaced")


@pytest.mark.parametrize("flags, text", [
    (["--archive-remote=:s3,secret_access_key=very-secret:bucket"], "must not contain parameters"),
    (["--archive-remote=a:b", "--archive-dir=c"], "excludes"),
    (["--archive-remote=a:b", RESTORE], "--initial-cluster-state=auto"),
    (["--restore-to-revision=5"], "need --restore-from-archive"),
    (["--archive-remote=a:b", RESTORE, AUTO, "--restore-to-time=yesterday"], "must be a time"),
])
def test_bad_flags(program, top, flags, text):
    ended = subprocess.run([program, "--data-dir", str(top / "data"), *flags], capture_output=True, text=True, timeout=PATIENCE)
    assert ended.returncode == 1 and text in ended.stderr and "very-secret" not in ended.stderr
