"""What a member reports as archived restores, and descent decides which history is current.  One test mounts a tmpfs, so needs root.

test/cluster/archive_owner.py
"""
import contextlib
import os
import pathlib
import re
import shutil
import signal
import subprocess
import time

import pytest

import buckets
from archivedirs import QUICK, Archive, keys_of, put, reports, restored
from autocluster import waits
from buckets import RESTORE, content, started
from node import PATIENCE, Client, Node, wait_until
from paste import obey, quoted
from restorable import wait_restorable
from skips import KEEP_REVISION, last_skip
from volumes import tmpfs

pytestmark = pytest.mark.slow

site, top = buckets.site, buckets.top


def has(member, condition):
    with contextlib.suppress(OSError):
        return member.metrics().get('rusd_condition{condition="%s"}' % condition)


def raises(member, condition):
    wait_until(lambda: has(member, condition), condition, every=0.1)


def archived(member, revision):
    """The member must report no later revision, such as one of an abandoned history."""
    assert wait_restorable(revision, member) == revision


def copy_volumes(pods):
    for m in pods.all:
        m.stop()
    for m in pods.all:
        shutil.copytree(m.data, pods.top / m.name)


def revert_volumes(pods):
    for m in pods.all:
        m.stop()
    for m in pods.all:
        shutil.rmtree(m.data)
        shutil.move(pods.top / m.name, m.data)


def choose(pods, history):
    ended = pods.offline("choose", history.name)
    assert ended.returncode == 0, ended.stderr


@pytest.mark.parametrize("overtakes", [False, True], ids=["behind", "overtaking"])
def test_reverted_volume(site, overtakes):
    """Retention has removed the entries that both sides have in common, and the archive is two elections ahead."""
    pods = started(site, RESTORE, "--backup-interval=1s", "--backup-keep=1")
    pods.save(b"key-early")
    copy_volumes(pods)
    for _ in range(2):
        pods.begin(1)
        for _ in range(20):
            pods.put(b"key-abandoned")
        wait_until(lambda: pods.put(b"tick") and not any(b"abandoned" in content(path) for path in pods.files(".part")), "they expire", every=0.5)
        pods.seed.stop()
    revert_volumes(pods)
    files = pods.files(".db") + pods.files(".part")
    pods.hold("files-only")
    pods.begin(1)
    for _ in range(500 if overtakes else 1):
        revision = pods.put(b"key-new")
    pods.hold()
    raises(pods.seed, "archive-stopped")
    assert pods.seed.metrics()["rusd_archive_revision"] == 0
    assert pods.offline("rehearse").returncode != 0
    choose(pods, pods.histories()[0])
    archived(pods.seed, revision)
    assert pods.files(".db", 0) + pods.files(".part", 0) == files
    assert pods.come_back()[0] == [b"key-early", b"key-new"]


def test_target_in_abandoned_entries(site):
    pods = started(site)
    copy_volumes(pods)
    pods.begin(1)
    revision = pods.save(b"key-abandoned")
    revert_volumes(pods)
    pods.begin(1)
    assert [pods.put(b"key-new") for _ in range(2)] == [revision, revision + 1]
    raises(pods.seed, "archive-stopped")
    choose(pods, pods.histories()[0])
    archived(pods.seed, revision + 1)
    ended = pods.offline("rehearse", "--to-revision=%d" % revision)
    # The chosen branch begins with a later backup, so its directory is no alternative.
    assert ended.returncode != 0 and "is ambiguous" in ended.stderr and ended.stderr.count("`rusdctl ") == 1
    obey(pods.program, quoted(ended.stderr, "snapshot rehearse"), pods.top, TMPDIR=str(pods.top / "scratch"))


@pytest.mark.parametrize("count, has_backup", [(1, False), (2, True)])
def test_superseded_data_returns(site, count, has_backup):
    pods = started(site, RESTORE, count=count)
    pods.save(b"key-early")
    copy_volumes(pods)
    pods.hold("" if has_backup else "ignore-times")
    pods.come_back()
    if has_backup:
        pods.save(b"key-later")
    revert_volumes(pods)
    pods.hold()
    pods.launch(*pods.all)
    for m in pods.all:
        raises(m, "superseded")
    calls = len(pods.calls())
    wait_until(lambda: len(pods.calls()) >= calls + 3 * count, "the members look again, after the bounded hold", every=0.1)
    assert not any(m.metrics()["etcd_server_has_leader"] for m in pods.all)
    assert all(call.startswith("lsf") for call in pods.calls()[calls:])
    assert pods.offline("choose", pods.histories()[0].name[:-16] + "0" * 16).returncode == 1
    choose(pods, pods.histories()[0])
    pods.settle()
    archived(pods.seed, pods.put(b"key-chosen"))
    assert pods.come_back()[0] == [b"key-chosen", b"key-early"]


def test_bucket_stops_no_cluster(site):
    """It hangs at the start, and later shows a rival."""
    pods = started(site)
    pods.seed.stop()
    pods.hold(".")
    pods.begin(1)
    shutil.copytree(pods.histories()[0], pods.archive / ("00000002" + pods.histories()[0].name[8:-16] + "1" * 16))
    pods.hold()
    raises(pods.seed, "archive-failing")
    pods.put(b"key-1")
    os.kill(pods.seed.of_kind("applier")[0], signal.SIGKILL)
    pods.seed.tells("reinitializing shared memory", "the node restarts its processes")
    pods.settle()
    pods.put(b"key-2")


def test_cluster_with_data_gets_the_same_flags(site):
    original = started(site, RESTORE)
    other = site(1, "--archive-remote=")
    other.begin(1)
    other.seed.stop()
    other.seed.flags.remove("--archive-remote=")
    other.begin(1)
    raises(other.seed, "archive-stopped")
    other.save(b"key-other")
    raises(original.seed, "archive-failing")
    original.seed.stop()
    original.begin(1)
    other.seed.stop()
    revision = original.save(b"key-original")
    original.lose_all()
    original.launch(original.seed)
    waits(original.seed, "%s` (revision %d, " % (original.histories()[0].name, revision))
    assert "several histories are current" in original.offline("restore", "--data-dir=%s" % (original.top / "restored")).stderr
    choose(original, original.histories()[0])
    original.settle()
    assert original.state()[0] == [b"key-original"]


@pytest.mark.parametrize("pattern", ["*", "*/*.db", "*/*.part"])
def test_outside_deletion(site, pattern):
    pods = started(site, RESTORE)
    revision = pods.put(b"key-1")
    archived(pods.seed, revision)
    for path in pods.archive.glob(pattern):
        path.rename(pods.top / path.name)
    wait_until(lambda: any(b"key-1" in content(path) for path in pods.archive.glob("*/*.db")), "a backup replaces the files", every=0.1)
    archived(pods.seed, revision)
    reports(pods.seed)
    assert pods.come_back()[0] == [b"key-1"]


def write_password(path, password):
    obscured = subprocess.check_output(["rclone", "obscure", password], text=True)
    path.with_suffix(".next").write_text("[safe]\ntype = crypt\nremote = %s/archive\nfilename_encryption = off\npassword = %s" % (path.parent, obscured))
    path.with_suffix(".next").rename(path)


def test_follower_with_a_wrong_password(site, top):
    pods = site(2, "--archive-remote=safe:")
    for m in pods.all:
        write_password(top / m.name, "right")
        m.environment = {**m.environment, "RCLONE_CONFIG": str(top / m.name)}
    pods.begin(2)
    follower, leader = sorted(pods.all, key=lambda m: m.metrics()["etcd_server_is_leader"])
    archived(follower, pods.put(b"key-1"))
    pods.hold(follower.stored)
    write_password(top / follower.name, "wrong")
    archived(leader, pods.put(b"key-2"))
    files = {path: content(path) for path in pods.archive.glob("*/*.bin")}
    pods.hold()
    wait_until(lambda: follower.logged("another member's files are unreadable"), "its backup is refused", 2 * PATIENCE, every=0.2)
    assert {path: content(path) for path in [*files, *pods.archive.glob("*/*.db.bin")]} == files
    assert follower.metrics()["rusd_archive_revision"] == 0


def test_password_changes_while_running(site, top):
    write_password(top / "rclone.conf", "first")
    pods = site(1, RESTORE, "--archive-remote=safe:")
    pods.seed.environment = {**pods.seed.environment, "RCLONE_CONFIG": str(top / "rclone.conf")}
    pods.begin(1)
    archived(pods.seed, pods.put(b"key-1"))
    write_password(top / "rclone.conf", "second")
    wait_until(lambda: pods.seed.logged("archived files are unreadable"), "the change is noticed", every=0.1)
    archived(pods.seed, pods.put(b"key-2"))
    assert pods.come_back()[0] == [b"key-1", b"key-2"]


def test_followers_verify_in_batches_and_take_over(site):
    # A follower defers for 12 timeouts, which must cover six uploads on a busy machine.
    pods = started(site, RESTORE, "--archive-timeout=2s", count=3)

    def batches(member):
        return [call for call in pods.calls()[calls:] if "immutable" in call and member.stored in call and call.count(".part") > 5]

    leader, = [m for m in pods.all if m.metrics()["etcd_server_is_leader"]]
    followers = [m for m in pods.all if m is not leader]
    # The backlog behind the first backup is a batch too.
    revision = pods.put(b"key-first")
    for m in pods.all:
        archived(m, revision)
    calls = len(pods.calls())

    def followers_defer():
        """Members with a backlog coalesce their parts differently, and each then stores its own."""
        archived(leader, pods.put(b"tick"))
        return all(batches(m) for m in followers)

    wait_until(followers_defer, "the followers defer", 3 * PATIENCE)
    pods.hold(leader.stored)
    revision = pods.save(b"key-kept")
    for m in followers:
        archived(m, revision)
    assert leader.metrics()["rusd_archive_revision"] < revision
    pods.hold()


def test_a_part_takes_one_run_of_rclone(site):
    pods = started(site)

    def has_consecutive_uploads():
        calls = [call for call in pods.calls() if "alive-" not in call]
        return any("immutable" in a and "immutable" in b for a, b in zip(calls, calls[1:]))

    wait_until(lambda: pods.put(b"tick") and has_consecutive_uploads(), "no listing comes between two parts", every=0.5)


def test_parts_pass_a_slow_backup(site):
    pods = started(site, "--backup-interval=1s")
    pods.hold("ignore-times")
    calls = len(pods.calls())
    wait_until(lambda: any("ignore-times" in call for call in pods.calls()[calls:]), "a backup hangs", every=0.1)
    archived(pods.seed, pods.put(b"key-1"))
    calls = len(pods.calls())
    wait_until(lambda: any("alive-" in call for call in pods.calls()[calls:]), "a heartbeat", every=0.1)
    pods.hold()


def test_long_replay_brings_a_backup(site):
    pods = started(site, "--quota-backend-bytes=%d" % (16 << 20))
    with pods.client() as client:
        for _ in range(20):
            client.put(b"key", os.urandom(100) * 10000)
    wait_until(lambda: len(pods.files(".db")) == 2, "an early backup", every=0.1)


@pytest.mark.parametrize("flag", ["--archive-dir", "--archive-remote"])
def test_backup_larger_than_the_free_space(program, ctl, top, flag):
    with tmpfs(512) as place, Node(program, ["--wal-segment-size=8MiB", "--archive-command=true", *QUICK], directory=place) as node:
        keys = [b"key-%03d" % i for i in range(100)]
        with contextlib.closing(Client(node.endpoint)) as client:
            for key in keys:
                client.put(key, os.urandom(1000) * 1000)
        wait_until(lambda: len(list(pathlib.Path(node.stored).glob("archive/*part"))) == 0, "the WAL has left the volume", every=0.1)
        node.stop()
        with open(place + "/filler", "wb") as filler:
            os.posix_fallocate(filler.fileno(), 0, shutil.disk_usage(place).free - (64 << 20))
        archive = Archive(ctl, str(top / "archive"))
        node.flags += ["%s=%s" % (flag, archive.place), "--archive-command=", "--backup-interval=1h"]
        node.start()
        archived(node, len(keys) + 1)
        backup, = top.glob("archive/**/*.db")
        assert backup.stat().st_size > 10**8
        assert '"totalKey":%d' % len(keys) in subprocess.check_output([ctl, "snapshot", "status", "-w", "json", backup], text=True)


@pytest.mark.parametrize("flag", ["--archive-dir={}", "--archive-remote={}", "--archive-command=true"])
def test_archiver_has_the_priority_of_writes(program, ctl, top, flag):
    archive = Archive(ctl, str(top / "archive"))
    with Node(program, [flag.format(archive.place), "--backup-interval=1h", *QUICK]) as node:
        with contextlib.closing(Client(node.endpoint)) as client:
            client.put(b"key", b"value")
        wait_until(lambda: node.metrics()['rusd_archive_files_total{result="archived"}'] > 0, "a file is archived", every=0.1)
        priorities = {kind: os.getpriority(os.PRIO_PROCESS, pid) for pid, kind in node.processes().items() if kind in ("archiver", "raft")}
        assert priorities["archiver"] == priorities["raft"]


def test_spool(program, ctl, top):
    """A job keeps moving everything off site."""
    spool, away = Archive(ctl, str(top / "spool")), Archive(ctl, str(top / "away"))

    def move():
        for path in pathlib.Path(spool.place).glob("[!.]*"):
            path.rename(top / "away" / path.name)

    with Node(program, ["--archive-dir=" + spool.place, "--backup-interval=24h", *QUICK]) as node:
        for key in b"a", b"b":
            archived(node, put(node, key))
            move()
        reports(node, "archive-behind")
        for key in b"key-c", b"key-d", b"key-e":
            put(node, key)
            wait_until(lambda key=key: any(key in content(path) for path in top.glob("spool/*.part")), "archiving goes on", every=0.1)
            move()
        assert len(away.files(".db")) <= 2 and node.metrics()["rusd_archive_revision"] == 0
    with restored(away, program) as copy:
        assert len(keys_of(copy)) == 5


def test_snap_db_after_a_stop(program):
    with Node(program, ["--snap-db-interval=1h"]) as node:
        path = pathlib.Path(node.stored, "snap", "db")
        wait_until(path.exists, "the first version", every=0.1)
        put(node, b"key-last")
        node.stop()
        assert b"key-last" in path.read_bytes()


@pytest.mark.parametrize("command", ["ln -f %p {}/%f", "mv %p {}/%f", "gzip %p && zcat %p.gz >%p && mv %p {}"], ids=["ln", "mv", "gzip"])
def test_command_that_does_not_copy(program, ctl, top, command):
    archive = Archive(ctl, str(top / "archive"))
    with Node(program, ["--archive-command=" + command.format(archive.place), "--backup-interval=1h", *QUICK]) as node:
        archive.wait_for_backup(node)
        put(node, b"key")
        node.stop()
        assert not node.logged("could not remove") and not node.logged("archive copy failed")
    with restored(archive, program) as copy:
        assert keys_of(copy) == [b"key"]


def test_gap_is_closed_although_parts_always_wait(site):
    pods = started(site)
    archived(pods.seed, pods.put(b"key-1"))
    staging = pathlib.Path(pods.seed.stored, "archive")
    # Each upload lasts until a further part waits, or the backlog is at its limit.
    script = (pods.top / "rclone").read_text().replace("exec ", """case $call in *immutable*)
    staged=$(ls %s/*.part); while test "$staged" = "$(ls %s/*.part)" -a $(echo $staged | wc -w) -lt 3; do sleep 0.1; done;; esac
exec """ % (staging, staging))
    (pods.top / "next").write_text(script)
    (pods.top / "next").chmod(0o755)
    (pods.top / "next").rename(pods.top / "rclone")
    for path in pods.files(".part"):
        path.unlink()
    wait_until(lambda: pods.put(b"tick") and len(pods.files(".db")) > 1, "a backup closes the gap", every=0.2)
    pods.seed.stop(signal.SIGKILL)


@pytest.mark.parametrize("is_behind", [False, True], ids=["survivor", "stale-copy"])
def test_forced_member(site, is_behind):
    pods = started(site, count=2)
    archived(pods.seed, pods.put(b"key"))
    copy_volumes(pods)
    if is_behind:
        pods.begin(2)
        pods.save(b"key-later")
    revert_volumes(pods)
    pods.seed.flags.append("--force-new-cluster")
    pods.launch(pods.seed)
    pods.backed_up(2)
    if is_behind:
        raises(pods.seed, "archive-stopped")
    else:
        archived(pods.seed, last_skip(pods.seed)[1])


def restore_by_hand(pods, *source, token="restored"):
    peer = "http://127.0.0.1:%d" % pods.seed.routed
    subprocess.run([pods.program, "snapshot", "restore", *source, "--data-dir", pods.seed.data, "--name", pods.seed.name,
                    "--initial-advertise-peer-urls", peer, "--initial-cluster=%s=%s" % (pods.seed.name, peer),
                    "--initial-cluster-token=" + token], check=True)


def test_idle_original_outlives_its_clone(site, top):
    original = started(site)
    archived(original.seed, original.put(b"key"))
    parts = original.files(".part", 0)
    clone = site(1)
    restore_by_hand(clone, *clone.remote)
    clone.begin(1)
    wait_until(lambda: original.files(".part", 0) != parts, "the original archives a further entry", every=0.1)
    raises(clone.seed, "archive-stopped")
    original.seed.stop()
    original.begin(1)
    original.put(b"key-later")


def test_drill_blocks_no_restore_of_a_copy(site):
    """The drill writes last, and its files have the later times."""
    original = started(site, RESTORE)
    archived(original.seed, original.put(b"key"))
    drill = site(1, "--initial-cluster-token=restored")
    restore_by_hand(drill, *drill.remote)
    drill.begin(1)
    original.backed_up(2)
    own, other = original.histories()
    wait_until(lambda: any(original.archive.glob("seen-%s-%s" % (own.name[9:], other.name))), "the drill is seen", every=0.1)
    original.lose_all()
    archived(drill.seed, drill.put(b"key-drill"))
    drill.seed.stop()
    for path in own.iterdir():
        os.utime(path, (0, 0))
    original.begin(1)
    assert original.state()[0] == [b"key"]


def test_snapshot_file_names_its_history(site, top):
    """The bucket then loses the record, and the old volume returns while reads fail."""
    pods = started(site)
    archived(pods.seed, pods.put(b"key"))
    copy_volumes(pods)
    subprocess.run([pods.program, "snapshot", "save", "--data-dir", pods.seed.data, top / "saved.db"], check=True)
    pods.lose_all()
    restore_by_hand(pods, top / "saved.db")
    pods.begin(1)
    archived(pods.seed, pods.put(b"key-later"))
    pods.seed.stop()
    record, = pods.archive.glob("lineage-2-*")
    record.unlink()
    pods.begin(1)
    archived(pods.seed, pods.put(b"key-last"))
    assert record.exists()
    revert_volumes(pods)
    pods.launch(pods.seed)
    raises(pods.seed, "superseded")
    pods.files(".part", 0)[-1].write_bytes(b"unreadable")
    pods.seed.tells("its last file is corrupt or unreadable", "the member looks again")
    raises(pods.seed, "archive-failing")
    assert has(pods.seed, "superseded")


def test_token_is_changed_and_changed_back(site):
    pods = started(site, RESTORE)
    for token in "other", "etcd-cluster":
        pods.seed.stop()
        pods.seed.flags.append("--initial-cluster-token=" + token)
        pods.begin(1)
        archived(pods.seed, pods.put(b"key-" + token.encode()))
        assert not any(b"key-other" in content(path) for path in pods.files(".part", 0))
    assert pods.come_back()[0] == [b"key-etcd-cluster", b"key-other"]


def test_successor_with_another_token(site):
    pods = started(site, RESTORE)
    pods.save(b"key-early")
    pods.lose_all()
    restore_by_hand(pods, *pods.remote)
    pods.seed.flags.append("--initial-cluster-token=restored")
    pods.begin(1)
    archived(pods.seed, pods.put(b"key-later"))
    pods.seed.flags.pop()
    pods.lose_all()
    first, second = pods.histories()
    # As after its return from other storage.
    for path in first.iterdir():
        os.utime(path, (time.time() + 3600,) * 2)
    pods.launch(pods.seed)
    moved = second.with_name(second.name[:8] + first.name[8:-16] + second.name[-16:])
    waits(pods.seed, moved.name + "` to move it")
    choose(pods, moved)
    pods.settle()
    assert pods.state()[0] == [b"key-early", b"key-later"]


def add_successors(pods, count):
    """Each is a copy of the last directory, and replaces it."""
    for _ in range(count):
        last = pods.histories()[-1]
        number, end = int(last.name[:8]), max(int(path.stem[-16:], 16) for path in last.glob("0*"))
        shutil.copytree(last, last.with_name("%08d%s%016x" % (number + 1, last.name[8:-16], number + 1)))
        (pods.archive / ("lineage-%d-%x-%d-%x-0-%x-0" % (number + 1, number + 1, number, int(last.name[-16:], 16), end))).touch()


@pytest.mark.long
def test_automatic_restore_does_not_visit_earlier_histories(site):
    """The number of its polls varies, so this counts the directories that any run of rclone names."""
    pods = started(site, RESTORE)
    archived(pods.seed, pods.put(b"key"))
    pods.lose_all()
    add_successors(pods, 24)
    earlier, calls = pods.histories()[:-1], len(pods.calls())
    pods.begin(1)
    assert pods.state()[0] == [b"key"]
    assert sum(any(path.name in call for call in pods.calls()[calls:]) for path in earlier) <= 3


def test_repeated_restores_with_new_tokens(site):
    """[restore-19] The commands need no token, and earlier histories add no runs of rclone."""
    pods = started(site)
    for number in 1, 2, 3:
        archived(pods.seed, revision := pods.put(b"key-%d" % number))
        pods.lose_all()
        if number < 3:
            restore_by_hand(pods, *pods.remote, token="token-%d" % number)
            pods.seed.flags.append("--initial-cluster-token=token-%d" % number)
            pods.begin(1)
    assert pods.offline("changes").returncode == 0

    def runs(*target):
        calls = len(pods.calls())
        ended = pods.offline("rehearse", *target)
        assert ended.returncode == 0 and pods.histories()[-1].name in ended.stderr, ended.stderr
        return sum(not call.startswith(("rcat", "delete")) for call in pods.calls()[calls:])

    before = runs(), runs("--to-revision=%d" % revision)
    add_successors(pods, 24)
    assert (runs(), runs("--to-revision=%d" % revision)) == before
    restore_by_hand(pods, *pods.remote, token="last")
    pods.seed.flags.append("--archive-remote=")
    pods.begin(1)
    assert pods.state()[0] == [b"key-1", b"key-2", b"key-3"]


@pytest.mark.long
def test_corrupt_part_causes_a_backup(site):
    """[archive-22] A round takes a check, which is due after 12 s."""
    pods = started(site, RESTORE)
    for number in range(4):
        archived(pods.seed, pods.put(b"key-%d" % number))
    assert len(pods.files(".db")) == 1
    part, = (path for path in pods.files(".part") if b"key-1" in content(path))
    part.write_bytes(content(part).replace(b"key-1", b"key-x"))
    wait_until(lambda: len(pods.files(".db")) == 2, "a backup replaces the part", every=0.1)
    archived(pods.seed, pods.put(b"key-4"))
    assert pods.come_back()[0] == [b"key-%d" % number for number in range(5)]


def test_abandoned_history_is_not_restored(site, top):
    """The snapshot lacks an archived write, so no position shows that its cluster is the successor."""
    pods = started(site)
    archived(pods.seed, pods.put(b"key-early"))
    pods.seed.stop()
    subprocess.run([pods.program, "snapshot", "save", "--data-dir", pods.seed.data, top / "saved.db"], check=True)
    pods.begin(1)
    archived(pods.seed, pods.put(b"key-mistake"))
    pods.lose_all()
    restore_by_hand(pods, top / "saved.db")
    pods.seed.flags.append("--initial-cluster-token=restored")
    pods.begin(1)
    archived(pods.seed, pods.put(b"key-later"))
    for options, error in ([], "different tokens"), (["--initial-cluster-token=etcd-cluster"], "has replaced this token's history"):
        ended = pods.offline("rehearse", *options)
        assert ended.returncode != 0 and error in ended.stderr
        assert all(history.name + ": current" in ended.stderr for history in pods.histories())
    listed = pods.offline("changes", "--initial-cluster-token=restored").stdout
    assert "key-later" in listed and "key-mistake" not in listed


def test_revision_of_two_histories(site):
    pods = started(site)
    first, second = pods.save(b"key-1"), pods.save(b"key-2")
    pods.lose_all()
    restore_by_hand(pods, *pods.remote, "--to-revision=%d" % first, KEEP_REVISION)
    pods.begin(1)
    pods.backed_up(2)
    assert pods.put(b"key-other") == second
    archived(pods.seed, pods.put(b"key-last"))
    pods.seed.stop()
    ended = pods.offline("rehearse", "--to-revision=%d" % second)
    assert ended.returncode != 0 and "is ambiguous" in ended.stderr
    assert all(history.name + ": " in ended.stderr for history in pods.histories())
    for revision in first, second + 1:
        assert pods.offline("rehearse", "--to-revision=%d" % revision).returncode == 0
    choose(pods, pods.histories()[0])
    pods.seed.flags += [RESTORE, "--restore-to-revision=%d" % second]
    assert pods.come_back()[0] == [b"key-1", b"key-2"]


def test_target_in_a_gap(site):
    """It selects the history that has the revision, or fails."""
    pods = started(site)
    first, second = pods.save(b"key-1"), pods.save(b"key-2")
    pods.lose_all()
    restore_by_hand(pods, *pods.remote, "--to-revision=%d" % first)
    pods.begin(1)
    pods.backed_up(2)
    last = pods.save(b"key-last")
    pods.seed.stop()
    for revision in first, second, second + 1, last - 2, last:
        ended = pods.offline("rehearse", "--to-revision=%d" % revision)
        assert (ended.returncode == 0) == (revision in (first, second, last)), ended.stderr


def test_election_after_a_snapshot_needs_no_choice(site, top):
    pods = started(site)
    archived(pods.seed, pods.put(b"key"))
    pods.seed.stop()
    subprocess.run([pods.program, "snapshot", "save", "--data-dir", pods.seed.data, top / "saved.db"], check=True)
    parts = pods.files(".part", 0)
    pods.begin(1)
    wait_until(lambda: pods.files(".part", 0) != parts, "the election is archived", every=0.1)
    pods.lose_all()
    restore_by_hand(pods, top / "saved.db")
    pods.begin(1)
    archived(pods.seed, pods.put(b"key-later"))


@pytest.mark.parametrize("differs", ["token", "path"])
def test_members_that_archive_apart(site, top, differs):
    pods = started(site, count=2)
    archived(pods.seed, pods.put(b"key"))
    (top / "elsewhere").mkdir()
    pods.all[1].stop()
    pods.all[1].flags.append("--initial-cluster-token=other" if differs == "token" else "--archive-remote=%s" % (top / "elsewhere"))
    pods.launch(pods.all[1])
    wait_until(lambda: any(has(m, "archive-failing") and m.logged("the leader does not archive where") for m in pods.all), "a member reports it", every=0.2)
    revision = pods.put(b"key-later")
    for m in pods.all:
        archived(m, revision)
    ended = pods.offline("rehearse", "--to-revision=%d" % revision)
    assert ended.returncode == 0, ended.stderr


def test_parts_pass_a_hung_check(site):
    pods = started(site)
    archived(pods.seed, pods.put(b"key-1"))
    pods.hold("^lsf")
    calls = len(pods.calls())
    wait_until(lambda: any(call.startswith("lsf") for call in pods.calls()[calls:]), "a check hangs", every=0.1)
    archived(pods.seed, pods.put(b"key-2"))
    pods.hold()


def test_backlog_arrives_in_order_and_in_few_parts(site):
    pods = started(site)
    archived(pods.seed, pods.put(b"key-1"))
    pods.hold("immutable")
    wait_until(lambda: pods.put(b"tick") and has(pods.seed, "archive-behind"), "a backlog of 20 timeouts", every=0.5)
    assert len(list(pathlib.Path(pods.seed.stored).glob("archive/*.part"))) <= 3
    pods.hold()
    archived(pods.seed, pods.put(b"key-2"))
    uploads = [re.findall(r"[-\w]+\.part", call) for call in pods.calls() if "immutable" in call]
    assert uploads == sorted(uploads) and all(len(set(names)) == 1 for names in uploads)


def test_refused_deletions_are_reported(site, top):
    (top / "locked").touch()
    (top / "rclone").write_text((top / "rclone").read_text().replace("exec ", 'test "$1" = delete -a -e %s/locked && exit 1\nexec ' % top))
    pods = started(site, "--backup-interval=1s", "--backup-keep=1")
    wait_until(lambda: pods.put(b"tick") and has(pods.seed, "archive-failing"), "the expiry fails", every=0.5)
    (top / "locked").unlink()
    reports(pods.seed)


def test_encrypted_archive_is_not_empty(site, top):
    (top / "archive" / "README").touch()
    for name in "lost+found", "10.0.0.1", "3.5", "10.0.0.1-snapshot-2026.db", "README_Backups_Cluster", "Документация":
        (top / "archive" / name).mkdir()
    password = subprocess.check_output(["rclone", "obscure", "secret"], text=True).strip()
    pods = site(1, RESTORE)
    for option in "filename_encoding=base32", "filename_encoding=base64", "filename_encoding=base32768", "filename_encryption=obfuscate":
        remote = ":crypt,remote=%s,password=%s,%s:00000001-%016x-%016x" % (pods.archive, password, option, 0xa1, 0xb2)
        subprocess.run(["rclone", "mkdir", remote], check=True)
        pods.launch(pods.seed)
        waits(pods.seed, "look encrypted")
        pods.seed.stop()
        subprocess.run(["rclone", "rmdir", remote], check=True)
    pods.begin(1)


def test_chosen_survivor_may_be_forced(site):
    pods = started(site, RESTORE, count=2)
    copy_volumes(pods)
    pods.come_back()
    pods.backed_up(2)
    revert_volumes(pods)
    pods.launch(pods.seed)
    raises(pods.seed, "superseded")
    choose(pods, pods.histories()[0])
    subprocess.run([pods.program, "force-new-cluster", "--data-dir", pods.seed.data], check=True, timeout=2 * PATIENCE)


def test_older_history_is_no_successor(site):
    pods = started(site, RESTORE)
    pods.come_back()
    archived(pods.seed, pods.put(b"key"))
    pods.seed.stop()
    shutil.rmtree(pods.histories()[1])
    pods.begin(1)
    pods.backed_up(2)
