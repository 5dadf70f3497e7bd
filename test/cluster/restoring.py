"""A restore keeps the size of the data, works with the old flags, needs little memory, and can read a stopped member.

test/cluster/restoring.py
"""
from __future__ import annotations

import glob
import os
import random
import shutil
import signal
import subprocess
import tempfile
from contextlib import closing

import pytest

from cluster import Cluster
from node import SLOW_DISK, SLOW_WRITES, Client, Node, check, noise, wait_until
from restorers import MIB, archive_up_to_now, ctl, get, number, put, put_all, restore

pytestmark = pytest.mark.slow


@pytest.mark.busy
def test_compacted_store_keeps_its_size(program: str) -> None:
    chooser = random.Random(1)
    keys = [b"/services/%032x" % chooser.getrandbits(128) for _ in range(20000)]
    with Node(program) as old, Node(program, start=False) as new, closing(Client(old.endpoint)) as client:
        for first in range(0, len(keys), 100):
            compacted = put_all(client, ((key, b"old") for key in keys[first:first + 100]))
        client.call("KV/Compact", client.message("CompactionRequest", revision=compacted, physical=True))
        client.put(keys[0], b"new")
        before = client.call("Maintenance/Status", client.message("StatusRequest")).dbSizeInUse
        ctl(old, "snapshot", "save", new.directory + "/backup")
        output = restore(new, "backup")
        new.start()
        with closing(Client(new.endpoint)) as restored:
            after = restored.call("Maintenance/Status", client.message("StatusRequest")).dbSizeInUse
            check(after <= 1.05 * before, "%d bytes became %d" % (before, after))
            check(abs(number(output, "size-bytes") - after) <= 16384 and "quota" not in output, "%d bytes are reported as %s" % (after, output))
            check(restored.hash().hash == client.hash().hash, "the hashes differ")
            check(restored.range(keys[0], revision=compacted).kvs[0].value == b"old", "the replaced version is lost")
        # rusdctl always passes the default quota, which is too large to fill here.
        output = subprocess.check_output([os.path.dirname(new.program) + "/restore_with", "backup", "--data-dir=other", "--quota-backend-bytes=100000"],
                                         cwd=new.directory, stderr=subprocess.STDOUT, text=True)
        check("exceeds the default quota" in output, "no warning: " + output)


@pytest.mark.busy
def test_memory_is_bounded(program: str) -> None:
    """Source and store take 250 MB each.  The bound allows for what a fast machine maps within one timer tick."""
    with tempfile.TemporaryDirectory(prefix="rusd-test.") as archive, \
            Node(program, ["--archive-dir=" + archive, "--archive-timeout=1s", SLOW_WRITES]) as old, closing(Client(old.endpoint)) as client:
        ctl(old, "snapshot", "save", "empty")
        for i in range(250):
            put_all(client, ((b"%d/%d" % (k, i), noise(100000, i)) for k in range(10)))
        archive_up_to_now(old, archive)
        expected = client.hash(timeout=SLOW_DISK).hash
        old.stop(signal.SIGKILL)
        for source in [old.data + "/member/snap/db"], [old.directory + "/empty", "--archive", archive]:
            with Node(program, start=False) as new:
                output = restore(new, *source)
                check("must fit into memory" not in output, output)
                peak = number(output, "peak-kib") * 1024
                print("# peak memory: %d MiB" % (peak // MIB))
                check(peak < 350000000, "restoring %s takes %d bytes" % (source, peak))
                check(not glob.glob(new.directory + "/**/rusd-scratch*", recursive=True), "a temporary file is left")
                check(number(ctl(new, "hashkv", "--data-dir", new.data, "-w", "json"), '"hash') == expected, "the hashes differ")


@pytest.mark.busy
def test_large_requests_survive(program: str) -> None:
    flag, value = "--max-request-bytes=%d" % (32 * MIB), random.Random(2).randbytes(32 * MIB - 100)
    with tempfile.TemporaryDirectory(prefix="rusd-test.") as archive, \
            Node(program, [flag, "--archive-dir=" + archive, "--archive-timeout=1s", SLOW_WRITES]) as old, Node(program, [flag, SLOW_WRITES], start=False) as new:
        check(os.path.getsize(min(glob.glob(old.stored + "/wal/0*"))) == 16 * MIB, "the limit has enlarged the segments")
        ctl(old, "snapshot", "save", new.directory + "/backup")
        put(old, b"archived", value)
        archive_up_to_now(old, archive)
        restore(new, "backup", "--archive", archive)
        new.flags.append("--wal-keep-all")
        new.start()
        put(new, b"replayed", value)
        new.stop(signal.SIGKILL)
        check(b"replayed" in subprocess.check_output([new.program + "_waldump", new.data]), "rusd_waldump omits the entry")
        new.flags = []
        new.start()
        check(get(new, b"archived") == value and get(new, b"replayed") == value, "a value is wrong")


def test_large_requests_are_replicated(program: str) -> None:
    """Members have different segment sizes.  The third one catches up from the leader's files."""
    value = random.Random(3).randbytes(3 * MIB)
    with Cluster(program, 3, flags=["--max-request-bytes=%d" % (4 * MIB), "--wal-keep-all"]) as cluster:
        first, second, third = cluster.members.values()
        for member, size in (first, 1), (second, 2), (third, 16):
            member.flags.append("--wal-segment-size=%dMiB" % size)
        cluster.start([first, second])
        for member in first, second:
            put(member, member.name.encode(), value)
        cluster.start([third])
        for member in first, second, third:
            wait_until(lambda m=member: get(m, b"m0") == value and get(m, b"m1") == value, member.name + " has both values")


@pytest.mark.smoke
def test_stopped_member_is_restored(program: str) -> None:
    with Node(program) as old, Node(program, start=False) as new:
        db = old.data + "/member/snap/db"
        ctl(old, "snapshot", "save", "empty")
        put(old, b"key", b"stale")
        ctl(old, "snapshot", "save", "stale")
        check("is in use" in restore(new, db, fails=True), "a running member is not refused")
        revision = put(old, b"key", b"newest")
        old.stop(signal.SIGKILL)
        check(not os.path.exists(db), "cp would produce a useless backup")
        shutil.copy(old.directory + "/stale", db)
        check("move it away" in restore(new, db, fails=True) and not os.path.exists(new.data), "an ambiguous source is not refused")
        shutil.copy(old.directory + "/empty", db)
        restore(new, db, "--skip-hash-check")
        new.start()
        check(get(new, b"key") == b"newest", "the last write is lost")
        os.remove(db)

        shutil.copytree(old.stored, old.directory + "/member.bak")
        old.make_earlier()
        ctl(old, "snapshot", "save", "--data-dir", old.data, "offline")
        for path in "offline", "member.bak/snap/db", db:
            check(number(ctl(old, "snapshot", "status", path, "-w", "json"), "revision") == revision, path + " is stale")
        shutil.rmtree(old.stored + "/wal")
        ctl(old, "snapshot", "save", "--data-dir", old.data, "without-wal", fails=True)
        check(not glob.glob(old.directory + "/without-wal*"), "a failed export leaves a file")


def test_follower_keeps_acknowledged_writes(program: str) -> None:
    """The follower is killed before it stores that the write is committed."""
    with Cluster(program, 2) as cluster, Node(program, start=False) as new:
        cluster.start()
        leader = cluster.members[cluster.wait_leader()]
        follower, = (member for member in cluster.members.values() if member is not leader)
        put(leader, b"key", b"acknowledged")
        follower.stop(signal.SIGKILL)
        check("other members may have newer data" in restore(new, follower.data + "/member/snap/db"), "no warning")
        new.start()
        check(get(new, b"key") == b"acknowledged", "the write is lost")


def test_only_a_member_with_data_is_skipped(program: str) -> None:
    with Node(program) as old, Cluster(program, 3) as cluster, Node(program, start=False) as new:
        backup = old.directory + "/backup"
        put(old, b"key", b"saved")
        ctl(old, "snapshot", "save", backup)
        old.stop(signal.SIGKILL)
        check("Nothing restored" in restore(old, backup, "--skip-existing"), "a member without a checkpoint is not skipped")

        unelected, waiting, _ = cluster.members.values()
        unelected.launch()
        wait_until(lambda: unelected.of_kind("raft"), "the member has bootstrapped")
        unelected.stop()
        check("has never seen a leader" in restore(unelected, backup, "--skip-existing", fails=True), "a member without a leader is skipped")
        # Corruption of the second batch leaves only the bootstrap's entries readable.
        with open(min(glob.glob(old.stored + "/wal/0*")), "r+b") as segment:
            segment.seek(segment.read().index(b"BTCH", 4096 + 512))
            segment.write(b"EVIL")
        check("Nothing restored" in restore(old, backup, "--skip-existing"), "a corrupt member passes for one without a leader")

        waiting.flags.append("--initial-cluster-state=auto")
        waiting.launch()
        wait_until(lambda: os.path.exists(waiting.data + "/member/RUSD_VERSION"), "the member waits")
        check("is in use" in restore(waiting, backup, "--skip-existing", fails=True), "a running server is not refused")
        waiting.stop()
        new.data = waiting.data
        restore(new, backup, "--skip-existing")
        new.start()
        check(get(new, b"key") == b"saved", "the snapshot was not restored")
        new.stop()

        # A restore was killed just before its end, and the member has lost a file since.
        os.mkdir(new.stored + "/restoring")
        os.remove(new.data + "/member/RUSD_VERSION")
        check("not empty" in restore(new, backup, fails=True), "a member that has run is replaced")
        os.rename(new.data + "/member", new.data + "/volume")
        os.symlink("unmounted", new.data + "/member")
        check("could not read" in restore(new, backup, "--skip-existing", fails=True), "an unreadable directory is not refused")


def test_later_snapshot_is_not_replaced(program: str) -> None:
    with Node(program) as old, Node(program) as empty:
        backup = old.directory + "/backup"
        ctl(old, "snapshot", "save", backup)
        revision = put(old, b"key", b"saved")
        for node in old, old, empty:
            ctl(node, "snapshot", "save", backup)
        kept = "%s.revision-%d" % (backup, revision)
        check(sorted(glob.glob(backup + "*")) == [backup, kept], "%s" % os.listdir(old.directory))
        check(number(ctl(old, "snapshot", "status", kept, "-w", "json"), "revision") == revision, "the wrong file was kept")


def test_snapshot_from_before_a_restore_is_not_replaced(program: str) -> None:
    """It has the only copy of the lost writes, although the skip makes its revision the lower one."""
    with Node(program) as old, Node(program, start=False) as restored:
        monday, backup = old.directory + "/monday", old.directory + "/backup"
        ctl(old, "snapshot", "save", monday)
        revision = put(old, b"key", b"lost")
        ctl(old, "snapshot", "save", backup)
        restore(restored, monday, "--initial-cluster", "default=http://127.0.0.1:%d" % restored.peer)
        restored.start()
        for words in ["--compress"], []:
            ctl(restored, "snapshot", "save", *words, backup)
        check(sorted(glob.glob(backup + "*")) == [backup, "%s.revision-%d" % (backup, revision)], "%s" % os.listdir(old.directory))
