"""What operators do around an archive: they stop nodes, forget a flag, and have small disks. Some tests mount a tmpfs, so need root.

test/cluster/archiving.py
"""
from __future__ import annotations

import glob
import os
import shutil
import signal
import tempfile
import time

import pytest

from archivedirs import QUICK, Archive, keys_of, kill, pasted, put, reports, restored
from cluster import Cluster
from node import Client, Node, check, children_of, missing, wait_until
from restorable import wait_restorable
from volumes import tmpfs

pytestmark = pytest.mark.slow

FUTURE = 1 << 33                # seconds
# No part ends by itself during a test.
RARELY = ["--archive-timeout=1h", "--bcrypt-cost=4"]


@pytest.mark.smoke
def test_planned_stop(program: str, ctl: str) -> None:
    """After a stop by SIGTERM the archive has everything, and after the next one too."""
    with Node(program, start=False) as node:
        archive = Archive(ctl, os.path.join(node.directory, "archive"))
        node.flags = ["--archive-dir=" + archive.place, "--backup-interval=1h", *RARELY]
        node.start()
        wait_until(lambda: archive.files(".db"), "a backup", every=0.1)
        for expected in ([b"first"], [b"first", b"second"]):
            put(node, expected[-1])
            node.stop()
            with restored(archive, program) as copy:
                check(keys_of(copy) == expected, "%s" % keys_of(copy))
            node.start()


@pytest.mark.parametrize("command", ["sleep 1000", "false"], ids=["hangs", "fails"])
def test_stop_in_vain(program: str, ctl: str, command: str) -> None:
    """The node ends although the command does not succeed, whoever sends SIGTERM again.  The next start copies what was left."""
    with Node(program, start=False) as node:
        archive = Archive(ctl, os.path.join(node.directory, "archive"))
        node.flags = ["--archive-command=" + command, "--backup-interval=1h", *QUICK]
        node.start()
        archive.wait_for_backup(node)
        put(node, b"a")
        wait_until(lambda: node.metrics()["rusd_archive_waiting_bytes"] > 0, "something waits", every=0.1)
        family = children_of(node.pid)
        node.send(signal.SIGTERM)
        wait_until(lambda: node.logged("shutting down"), "the signal is seen")
        node.send(signal.SIGTERM)
        check(node.wait() == -signal.SIGTERM, "it ended by the signal")
        node.tells("shutting down before all files are archived", "the log tells what waits")
        check(not node.logged("processes that did not exit in time"), "something was killed")
        check(not any(os.path.exists("/proc/%d" % pid) for pid in family), "a process is left")
        node.flags = ["--archive-command=cp %%p %s/%%f" % archive.place, *QUICK]
        node.start()
        archive.wait_for("a")


def test_gap_and_restart(program: str, ctl: str) -> None:
    """Entries are missing in the archive.  The backup that has them waits for its copy when the node is killed."""
    with Node(program, start=False) as node:
        archive = Archive(ctl, os.path.join(node.directory, "archive"))
        node.flags = ["--archive-dir=" + archive.place, "--backup-interval=1h", *RARELY]
        node.start()
        first, = wait_until(lambda: archive.files(".db"), "a backup", every=0.1)
        put(node, b"a")
        node.stop()
        with open(os.path.join(node.stored, "archive", "backup-time"), "wb") as f:
            f.write((1).to_bytes(8, "little"))              # a new backup is wanted
        later = os.path.join(archive.place, "9" * (len(first) - len(".db")) + ".db")
        shutil.copy(os.path.join(archive.place, first), later)          # nothing is stored beside it
        node.start()
        wait_until(lambda: any(name.endswith(".db") for name in os.listdir(os.path.join(node.stored, "archive"))), "the new backup waits", every=0.1)
        node.stop(signal.SIGKILL)
        os.unlink(later)
        node.start()
        wait_until(lambda: len(archive.files(".db")) > 1, "the new backup is stored", every=0.1)


def test_new_directory(program: str, ctl: str) -> None:
    """Another archive gets a backup of its own at once, because it is of no use without one.  The log has a file of its own."""
    with Node(program, start=False) as node:
        for name in ("archive", "another"):
            archive = Archive(ctl, os.path.join(node.directory, name))
            node.flags = ["--archive-dir=" + archive.place, "--backup-interval=1h", "--log-outputs=stderr,%s/log" % node.directory, *RARELY]
            node.start()
            wait_until(lambda of=archive: of.files(".db"), "a backup in " + name, every=0.1)
            node.stop()


def test_backup_in_the_future(program: str, ctl: str) -> None:
    """The clock is behind, perhaps only until NTP sets it: the next backup comes an interval after the start, not at once."""
    with Node(program, start=False) as node:
        archive = Archive(ctl, os.path.join(node.directory, "archive"))
        # Into a directory a member copies no backup soon after another one.
        flags = ["--archive-command=cp %%p %s/%%f" % archive.place, *RARELY]
        node.flags = ["--backup-interval=1h", *flags]
        node.start()
        wait_until(lambda: archive.files(".db"), "a backup", every=0.1)
        put(node, b"a")
        node.stop()
        before = archive.files(".db")
        with open(os.path.join(node.stored, "archive", "backup-time"), "wb") as f:
            f.write((FUTURE * 10 ** 9).to_bytes(8, "little"))
        node.flags = ["--backup-interval=5s", *flags]
        began = time.monotonic()
        node.start()
        wait_until(lambda: archive.files(".db") != before, "another backup", every=0.1)
        check(time.monotonic() - began >= 5, "it came after %.1f s" % (time.monotonic() - began))


def test_backups_refused(program: str, ctl: str) -> None:
    """A backup that cannot be copied does not hold back the log."""
    with Node(program, start=False) as node:
        archive = Archive(ctl, os.path.join(node.directory, "archive"))
        node.flags = ["--archive-command=case %%f in *.db) false;; *) cp %%p %s/%%f;; esac" % archive.place, "--backup-interval=1h", *QUICK]
        node.start()
        wait_until(lambda: node.logged("archive copy failed"), "the backup is refused", every=0.1)
        put(node, b"a")
        wait_until(lambda: archive.files(".part"), "the log arrives", every=0.1)
        reports(node, "archive-failing")


def test_forgotten_flag(program: str, ctl: str) -> None:
    """Only one member archives: the others tell it while that one leads, and it tells it itself while another one leads."""
    with Cluster(program, 3) as cluster:
        archive = Archive(ctl, os.path.join(cluster.directory, "archive"))
        one, *others = cluster.members.values()
        one.flags += ["--archive-dir=" + archive.place, *QUICK]
        cluster.start()

        def tell(leader: Node, members: list[Node], text: str) -> bool:
            cluster.lead(leader.name)          # a slow machine may have elected another one
            put(one, b"a")
            return all(member.logged(text) for member in members)
        wait_until(lambda: tell(one, others, "another member archives the WAL, but this one does not"), "the others warn", every=0.1)
        wait_until(lambda: tell(others[0], [one], "has no effect because the leader does not archive"), "the one warns", every=0.1)


def test_other_histories(program: str, ctl: str) -> None:
    """A copy of the data directory and a restored cluster keep the old flags.  Both stop, and a restore fails until their writes are given up."""
    with Node(program, start=False) as node, Node(program, start=False) as other:
        archive = Archive(ctl, os.path.join(node.directory, "archive"))
        node.flags = other.flags = ["--archive-dir=" + archive.place, "--backup-interval=1h", "--backup-keep=1", *QUICK]
        node.start()
        wait_until(lambda: archive.files(".db"), "a backup", every=0.1)
        node.stop()
        shutil.copytree(node.data, other.data)
        node.start()
        revision = put(node, b"original")
        archive.wait_for("original")
        reports(node)
        node.stop()
        files = archive.files(".db") + archive.files(".part")
        for name, warns in (("copy", False), ("restored", True)):
            if warns:
                shutil.rmtree(other.data)
                done = archive.restore(other)
                check(done.returncode == 1 and "may not be the latest state" in done.stderr and not os.path.exists(other.data), done.stderr)
                check(archive.run("changes").returncode == 0 and archive.run("list").returncode == 0, "the listings only warn")
                said = pasted(ctl, done.stderr, "snapshot restore").stderr
                check('"revision": %d,' % revision in said, said)
            other.start()
            put(other, name.encode())
            reports(other, "archive-stopped")
            other.stop()
            check(archive.files(".db") + archive.files(".part") == files, "the %s cluster has changed the archive" % name)
        other.start()
        reports(other, "archive-stopped")
        os.rename(archive.place, archive.place + ".old")
        os.mkdir(archive.place)
        reports(other)
        wait_until(lambda: archive.files(".db"), "the new archive gets a backup", every=0.1)


@pytest.mark.parametrize("flag", ["--archive-dir={}", "--archive-command=cp %p {}"])
def test_first_backup_needs_no_schedule(program: str, ctl: str, flag: str) -> None:
    with Node(program, start=False) as node:
        archive = Archive(ctl, os.path.join(node.directory, "archive"))
        node.flags = [flag.format(archive.place), *QUICK]
        node.start()
        put(node, b"a")
        archive.wait_for("a")
        node.stop()
        with restored(archive, program) as copy:
            assert keys_of(copy) == [b"a"]


@pytest.mark.parametrize("command", ["test -f {0}/%f || cp %p {0}/%f", "cp %p {0}"])
def test_command_outlasts_restores(program: str, ctl: str, command: str) -> None:
    """[archive-21] Each restored or forced cluster keeps the command."""
    with Node(program, start=False) as node:
        archive = Archive(ctl, os.path.join(node.directory, "archive"))
        node.flags = ["--archive-command=" + command.format(archive.place), *QUICK]

        def save(*keys: str) -> int:
            node.start()
            revision, *_ = (put(node, key.encode()) for key in keys)
            archive.wait_for(keys[-1])
            node.stop()
            return revision

        def restore(token: str, *flags: str) -> None:
            shutil.rmtree(node.data)
            done = archive.restore(node, "--initial-cluster-token=" + token, *flags)
            check(done.returncode == 0, done.stderr)
        target = save("a", "mistake", "more")
        restore("second", "--to-revision=%d" % (target + 1))
        save("wrong")
        restore("third", "--to-revision=%d" % target)
        save("b")
        node.flags.append("--force-new-cluster")
        save("c")
        with restored(archive, program) as copy:
            assert keys_of(copy) == [b"a", b"b", b"c"]
        check(archive.run("list").stdout.count(": current") == 1 and archive.run("rehearse").returncode == 0, archive.run("list").stdout)

        # An empty cluster replaces nothing.
        shutil.rmtree(node.data)
        node.flags.pop()
        save("unrelated")
        shutil.rmtree(node.data)
        check("several histories are current" in archive.restore(node).stderr, "the restore asks")


def test_unmounted(program: str, ctl: str) -> None:
    """An empty mount point is not taken for a new archive, even by an idle member.  A lost part is replaced by a backup."""
    with Node(program, start=False) as node:
        archive = Archive(ctl, os.path.join(node.directory, "archive"))
        node.flags = ["--archive-dir=" + archive.place, "--backup-interval=1h", *QUICK]
        node.start()
        wait_until(lambda: archive.files(".db"), "a backup", every=0.1)
        for key in ("a", "b"):
            put(node, key.encode())
            archive.wait_for(key)
        node.stop()
        os.rename(archive.place, archive.place + ".volume")
        os.mkdir(archive.place)
        node.start()
        reports(node, "archive-failing")
        put(node, b"c")
        node.stop()
        check(not os.listdir(archive.place), "the mount point was written")
        os.rename(archive.place + ".volume", archive.place)
        os.unlink(os.path.join(archive.place, archive.files(".part")[-1]))
        node.start()
        wait_until(lambda: len(archive.files(".db")) == 2, "a backup closes the gap", every=0.1)
        reports(node)
        with restored(archive, program) as copy:
            check(keys_of(copy) == [b"a", b"b", b"c"], "%s" % keys_of(copy))


def test_hanging_and_dying(program: str) -> None:
    """Two nodes, so that their waits overlap."""
    with tempfile.TemporaryDirectory(prefix="rusd-test.") as place, \
            Node(program, ["--archive-command=until test -e %s/go; do sleep 0.2; done" % place, *QUICK]) as hanging, \
            Node(program, ["--archive-command=true", *QUICK]) as dying:
        put(hanging, b"a")
        killed: list[int] = []
        while len(killed) < 2:
            killed += wait_until(lambda: [pid for pid in dying.of_kind("archiver") if pid not in killed], "a new archiver", every=0.05)[:1]
            kill(killed[-1:])
        reports(dying, "archive-stopped")
        reports(hanging, "archive-behind")
        os.mkdir(place + "/go")
        reports(hanging)
        reports(dying)


@pytest.fixture
def place():
    with tmpfs() as path:
        yield path


def test_small_disk(program: str, place: str) -> None:
    """A backup for which there is no room is not begun, and clients do not notice it."""
    archive = os.path.join(place, "archive")
    os.mkdir(archive)
    with Node(program, ["--wal-segment-size=8MiB", "--archive-dir=" + archive, "--backup-interval=1s", "--backup-keep=1", *RARELY], directory=place) as node:
        client = Client(node.endpoint)
        written = [0]

        def told() -> bool:
            return node.logged("not enough space for a backup in the data directory") or node.logged("not enough disk space for the backup")

        def refused() -> bool:
            """Each 2 MB are in a backup before there are more, so the disk is not full before a backup is refused."""
            before = set(os.listdir(archive))
            for _ in range(20):
                client.put(b"k%d" % written[0], os.urandom(100000))
                written[0] += 1
            wait_until(lambda: told() or set(os.listdir(archive)) != before, "there is a new backup", every=0.05)
            return told()
        wait_until(refused, "a backup is refused")
        reports(node, "archive-failing")
        client.put(b"more", b"")
        check(not client.call("Maintenance/Alarm", client.message("AlarmRequest")).alarms, "there is an alarm")
        check(not node.logged("No space left"), "the disk was full")
        client.close()


@pytest.mark.parametrize("interval", ["1s", "1h"], ids=["backups-fail", "parts-fail"])
def test_full_archive_expires(program: str, ctl: str, place: str, interval: str) -> None:
    """A lower --backup-keep frees space in an archive that takes no further file."""
    archive = Archive(ctl, os.path.join(place, "archive"))
    flags = ["--archive-dir=" + archive.place, *QUICK]
    with Node(program, [*flags, "--backup-interval=1s", "--backup-keep=100"]) as node:
        wait_until(lambda: put(node, b"a") and len(archive.files(".db")) > 3, "four backups", every=0.2)
        node.stop()
        oldest = archive.files(".db")[0]
        with open(os.path.join(place, "filler"), "wb", buffering=0) as filler, pytest.raises(OSError, match="No space"):
            while True:
                filler.write(bytes(1 << 20))
        node.flags = [*flags, "--backup-interval=" + interval, "--backup-keep=1"]
        node.start()
        put(node, b"b")
        wait_until(lambda: oldest not in archive.files(".db"), "the surplus backups expire", every=0.1)
        wait_restorable(put(node, b"c"), node)


@pytest.mark.parametrize("flag", ["--archive-dir={0}", "--archive-remote={0}", "--archive-command=cp %p {0}/.%f && mv {0}/.%f {0}/%f"],
                         ids=["dir", "remote", "command"])
def test_restorable_without_later_backups(program: str, ctl: str, tmp_path, flag: str) -> None:
    """Backups overtake the parts here, which must not end wait_restorable() early."""
    if "remote" in flag and not shutil.which("rclone"):
        missing("rclone")
    kept = Archive(ctl, tempfile.mkdtemp())
    with Node(program, [flag.format(tmp_path), "--backup-interval=1h", "--backup-keep=0", *QUICK]) as node:
        wait_restorable(1, node)
        first, = tmp_path.rglob("[!.]*.db")
        shutil.copy(first, kept.place)
        node.stop()
        node.flags += ["--backup-interval=1s", "--archive-timeout=4s"]
        node.start()
        wait_restorable(1, node)
        revision = put(node, b"key")
        wait_restorable(revision, node)
        for part in tmp_path.rglob("[!.]*.part"):
            shutil.copy(part, kept.place)
    with restored(kept, program, "--to-revision=%d" % revision) as copy:
        assert keys_of(copy) == [b"key"]


@pytest.mark.parametrize("lost", ["all", "first", "emptied", "directory"])
def test_staged_files_deleted(program: str, ctl: str, lost: str) -> None:
    """The operator frees space during an outage.  A backup replaces the files, even without a further write."""
    with Node(program, start=False) as node:
        archive = Archive(ctl, os.path.join(node.directory, "archive"))
        staging, outage = os.path.join(node.stored, "archive"), os.path.join(node.directory, "outage")
        node.flags = ["--archive-command=test ! -e %s && cp %%p %s/%%f" % (outage, archive.place), "--backup-interval=1h", *QUICK]
        node.start()
        archive.wait_for_backup(node)
        put(node, b"a")
        archive.wait_for("a")

        def waiting() -> list[str]:
            return sorted(glob.glob(staging + "/*.part"))
        wait_until(lambda: not waiting(), "the archived part is no longer staged", every=0.1)
        os.mkdir(outage)
        for count, key in enumerate([b"b", b"c"]):
            put(node, key)
            wait_until(lambda count=count: len(waiting()) > count, "a part waits", every=0.1)
        for part in waiting()[:1 if lost == "first" else None]:
            os.truncate(part, 0) if lost == "emptied" else os.unlink(part)
        if lost == "directory":
            os.rename(staging, outage + ".staged")      # at once, because each retry creates a file there
        os.rmdir(outage)
        wait_until(lambda: len(archive.files(".db")) > 1, "a new backup", every=0.1)
        reports(node)
        with restored(archive, program) as copy:
            assert keys_of(copy) == [b"a", b"b", b"c"]
