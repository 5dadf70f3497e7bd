"""--snap-db-interval: start hooks find member/snap/db, and every copy of it is a snapshot [archive-9].

test/cluster/snapdb.py
"""
from __future__ import annotations

import fcntl
import os
import pathlib
import shutil
import signal
import subprocess
from contextlib import closing, suppress

import pytest

from cluster import Cluster
from node import PATIENCE, Client, Node, check, wait_until
from restorers import ctl, get, number, put, restore
from volumes import WithoutLinks

pytestmark = pytest.mark.slow

OFTEN, RARELY = ["--snap-db-interval=100ms"], ["--snap-db-interval=24h"]


def db_of(node):
    return pathlib.Path(node.data, "member/snap/db")


def copy_has(node, revision):
    """Copies the file as a runbook does.  The copy must be valid, whatever its revision."""
    return db_of(node).is_file() and number(ctl(node, "snapshot", "status", shutil.copy(db_of(node), node.directory + "/copy"), "-w", "json"), "revision") == revision


@pytest.mark.smoke
def test_copy_is_restorable(program, monkeypatch):
    with Node(program, OFTEN) as old, Node(program, start=False) as new:
        for value in b"first", b"second":
            revision = put(old, b"key", value)
            wait_until(lambda revision=revision: copy_has(old, revision), "the file is refreshed", every=0.5)
        monkeypatch.setenv("RUSD_SNAP_DB_INTERVAL", "1m")
        restore(new, old.directory + "/copy")
        check(copy_has(new, revision), "a hook would take the restored member for empty")
        new.start()
        check(get(new, b"key") == b"second" and not new.logged("ignoring an etcd database"), "the restored member is wrong")


def test_member_outranks_its_snapshot(program):
    with Node(program, RARELY) as old, Node(program, start=False) as new:
        wait_until(db_of(old).is_file, "the file exists")
        put(old, b"key", b"newest")
        old.stop(signal.SIGKILL)
        restore(new, str(db_of(old)))
        new.start()
        check(get(new, b"key") == b"newest", "the restore has used the old snapshot")
        old.flags = []
        old.start()
        check(os.listdir(db_of(old).parent) == [], "a snapshot that nothing refreshes is left")


def test_tools_wait_for_orphans(program):
    """The test holds the lock, as the children of a killed postmaster do for a moment."""
    with Node(program) as node:
        node.stop(signal.SIGKILL)
        with open(os.path.join(node.stored, "postmaster.lock")) as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            tool = subprocess.Popen([program + "ctl", "snapshot", "status", db_of(node)])

            def has_opened():
                with suppress(OSError):
                    return any(path.samefile(lock.name) for path in pathlib.Path("/proc/%d/fd" % tool.pid).iterdir())
            wait_until(lambda: tool.poll() is not None or has_opened(), "rusdctl meets the lock")
        check(tool.wait(PATIENCE) == 0, "rusdctl takes the member for running")


def test_last_copy_is_kept(program):
    """The member has lost its data file, and then its WAL too.  Both messages lead to the snapshot."""
    with Node(program, OFTEN) as old, Node(program, start=False) as new:
        revision = put(old, b"key", b"value")
        wait_until(lambda: copy_has(old, revision), "the file is refreshed", every=0.5)
        old.stop()
        snapshot, member = db_of(old).read_bytes(), db_of(old).parent.parent
        (member / "data.0").unlink()
        failed = subprocess.run([program + "ctl", "snapshot", "status", db_of(old)], capture_output=True, text=True, timeout=PATIENCE)
        check(failed.returncode != 0 and "copy it out of the data directory" in failed.stderr, "%s" % failed)
        (member / "control").unlink()
        shutil.rmtree(member / "wal")
        for old.flags in OFTEN, []:
            old.launch()
            check(old.wait() == 1 and db_of(old).read_bytes() == snapshot, "an empty cluster has started")
        check(old.logged("member/snap/db has a snapshot of it"), "the snapshot is not named")
        restore(new, shutil.move(db_of(old), old.directory + "/rescued"))
        new.start()
        check(get(new, b"key") == b"value", "the snapshot is not restored")
        old.start()


def test_foreign_file_is_kept(program):
    """The file is a backup, and also identical to the version before the current one."""
    with Node(program, OFTEN) as node:
        revision = put(node, b"key", b"old")
        wait_until(lambda: copy_has(node, revision), "the file is written", every=0.5)
        ctl(node, "snapshot", "save", "backup")
        revision = put(node, b"key", b"new")
        wait_until(lambda: copy_has(node, revision), "the file is refreshed", every=0.5)
        node.stop()
        backup = pathlib.Path(node.directory, "backup").read_bytes()
        db_of(node).write_bytes(backup)
        for node.flags in [], OFTEN:
            node.stop()
            node.start()
        node.tells("which rusd did not write", "the outdated file is not reported")
        wait_until(lambda: any("archive-failing" in name and value for name, value in node.metrics().items()), "the condition is raised")
        check(db_of(node).read_bytes() == backup, "the operator's file is lost")
        db_of(node).unlink()
        wait_until(lambda: copy_has(node, revision), "the file is written again", every=0.5)
        node.stop()
        ctl(node, "set-aside", "--data-dir", node.data)
        check(not os.path.exists(node.data + "/member"), "a hook would still find data")


def test_member_without_quorum(program):
    """A member has an ID to lose as soon as it has bootstrapped."""
    with Cluster(program, 2, flags=RARELY) as cluster:
        first, second = cluster.members.values()
        first.launch()
        wait_until(lambda: copy_has(first, 0), "the file exists without a leader", every=0.5)
        cluster.start([second])
        first.wait_ready()
        with closing(Client(first.endpoint)) as client:
            check(len(client.members()) == 2, "the cluster has not formed")
        wait_until(db_of(second).is_file, "the second member has the file")


def test_takeover_and_back(program, etcd):
    """Also with --wal-dir behind a link file.  An etcd that is started in between changes nothing that matters."""
    with WithoutLinks(etcd) as node:
        wal = ["--wal-dir=" + node.place("wal")]
        node.flags = wal
        node.start()
        revision = put(node, b"key", b"value")
        node.stop()
        original = db_of(node).read_bytes()
        node.program, node.flags = program, [*wal, *OFTEN, "--take-over-etcd"]
        node.start()
        wait_until(lambda: copy_has(node, revision), "the file is back", every=0.5)
        node.stop()
        node.program, node.flags = etcd, wal
        node.launch()
        check(node.wait() != 0, "etcd runs on rusd's directory")
        node.program, node.flags = program, OFTEN
        node.start()
        check(get(node, b"key") == b"value", "etcd has damaged the member")
        node.stop()
        node.tool("ctl", "undo-takeover", "--data-dir", node.data, "--discard-writes")
        check(db_of(node).read_bytes() == original and os.listdir(db_of(node).parent) == ["db"], "etcd's database is not back")
