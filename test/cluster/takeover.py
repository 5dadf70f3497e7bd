"""--take-over-etcd and rusdctl undo-takeover, on directories that a real etcd has written.  ETCD selects the etcd.

test/cluster/takeover.py
"""
from __future__ import annotations

import contextlib
import fcntl
import glob
import http.client
import itertools
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import urllib.request
from collections.abc import Callable, Iterable, Iterator

import pytest

import content
import takeover_scenarios
import takeovers
from cluster import ELECTION_MS, Cluster, Member
from node import PATIENCE, SLOW_DISK, TOP, Node, change_members, check, children_of, error_of, free_ports, title_of, wait_until
from proctypes import check_row
from skips import last_skip
from takeovers import TAKE, as_etcd, as_rusd, connect, fails, files, keys, kill, members, programs, put, rotten, same_files, set_alarm, stopped_cluster, undo, waits  # noqa: F401
from volumes import tmpfs

pytestmark = [pytest.mark.slow, pytest.mark.inject]

FENCE = "ffffffffffffffff-0000000000000000.wal"
STEPS = ["takeover-build", "takeover-built", "takeover-fenced", "takeover-set-aside", "staging-move", "takeover-installed"]
FILTERED = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib", "filtered.py")


def etcd_is_fenced(node: Node, *flags: str) -> None:
    done = content.run(takeovers.ETCD, *node.argv()[1:], *flags)
    check(done.returncode > 0 and FENCE in done.stderr, "etcd exits with %d: %s" % (done.returncode, done.stderr[-600:]))


def undo_refuses(node: Node, text: str, *options: str) -> None:
    before = files(node.data)
    done = content.run(takeovers.CTL, "undo-takeover", "--data-dir", node.data, *options)
    check(done.returncode == 1 and text in done.stderr, "status %d: %s" % (done.returncode, done.stderr))
    if node.process.poll() is not None:
        same_files(before, node.data)


def status(node: Node, *login: str) -> dict:
    return json.loads(content.told(takeovers.CTL, "--endpoints", node.endpoint, *login, "endpoint", "status", "-w", "json"))[0]["Status"]


def etcd_restore(snapshot: str, node: Node) -> None:
    """etcd's own restore, with the node's flags.  Before 3.5 it is a command of etcdctl."""
    beside = [os.path.join(os.path.dirname(takeovers.ETCD), name) for name in ("etcdutl", "etcdctl")]
    words = node.argv()
    flags = [word for flag in ("--name", "--data-dir", "--initial-cluster", "--initial-advertise-peer-urls") if flag in words
             for word in (flag, words[words.index(flag) + 1])]
    content.told(next(filter(os.path.exists, beside)), "snapshot", "restore", snapshot, *flags)


def refuses(text: str, *words: str) -> None:
    done = content.run(*words)
    check(done.returncode != 0 and text in done.stdout + done.stderr, "%s: status %d, %s" % (words, done.returncode, done.stdout + done.stderr))


def import_words(node: Node) -> list[str]:
    return [takeovers.CTL, "import", "--from-data-dir", node.data, "--data-dir", node.directory + "/imported"]


# ---- one member ----

def test_there_and_back() -> None:
    """One member: everything is kept, etcd is fenced, and undo restores its files."""
    with Node(takeovers.ETCD, ["--snapshot-count=20", "--bcrypt-cost=4"]) as node:
        content.fill(takeovers.CTL, node)
        content.change(takeovers.CTL, node)
        old = status(node, *content.ROOT)
        kill(node)
        # etcd forgets the hashes of past compactions when it restarts, so a restarted copy says what to expect.
        with Node(takeovers.ETCD, node.flags, start=False) as copy:
            content.told("cp", "-a", "--sparse=always", node.data, copy.data)
            copy.start()
            expected = list(content.questions(takeovers.CTL, copy))
        before = files(node.data)
        as_rusd(node, RUSD_TAKE_OVER_ETCD="false")
        fails(node, "--take-over-etcd")
        same_files(before, node.data)

        as_rusd(node)
        node.start()
        content.compare(list(content.questions(takeovers.CTL, node)), expected)
        new = status(node, *content.ROOT)
        check(all(new["header"][name] == old["header"][name] for name in ("cluster_id", "member_id", "revision")), "%s, then %s" % (old, new))
        check(new["raftTerm"] > old["raftTerm"] and new["raftIndex"] > old["raftIndex"], "%s, then %s" % (old, new))
        root = (takeovers.CTL, "--endpoints", node.endpoint, *content.ROOT)
        content.told(*root, "alarm", "disarm")
        content.told(*root, "put", "new", "by rusd")
        undo_refuses(node, "is in use")
        undo_refuses(node, "rusd is running", "--discard-writes")
        kill(node)
        undo_refuses(node, "--discard-writes")
        etcd_is_fenced(node)
        etcd_is_fenced(node, "--force-new-cluster")
        node.start()
        check("by rusd" in content.told(*root, "get", "new"), "a restart with the flag keeps rusd's data")
        node.stop()
        undo_refuses(node, "--discard-writes")

        undo(node, "--discard-writes")
        same_files(before, node.data)
        undo(node)
        as_etcd(node)
        node.start()
        check(status(node, *content.ROOT)["header"]["revision"] == old["header"]["revision"], "etcd is back at its revision")


@contextlib.contextmanager
def stopped_etcd(has_wal_dir: bool = False) -> Iterator[Node]:
    """A killed etcd with the keys k0 to k7 and a snapshot file."""
    with Node(takeovers.ETCD, ["--snapshot-count=5"], start=False) as node:
        node.flags += ["--wal-dir", os.path.join(node.directory, "wal")] if has_wal_dir else []
        node.start()
        put(node, *(b"k%d" % i for i in range(8)))
        wait_until(lambda: glob.glob(node.data + "/member/snap/*.snap"), "etcd writes a snapshot file")
        kill(node)
        yield node


@pytest.mark.parametrize("snapshot_count", [100000, 5], ids=["in-wal", "in-snapshot"])
def test_v2_keys(snapshot_count: int) -> None:
    """They are refused until they are deleted or given up."""
    if not re.search(r"Version: 3\.[45]\.", content.told(takeovers.ETCD, "--version")):
        pytest.skip("this etcd has no v2 API")

    def v2(method: str, path: str) -> None:
        with contextlib.closing(http.client.HTTPConnection(node.endpoint, timeout=PATIENCE)) as connection:
            connection.request(method, "/v2/keys" + path)
            check(connection.getresponse().status in (200, 201), "%s %s fails" % (method, path))

    def refused(key: str) -> str:
        node.stop()
        before = files(node.data)
        refuses("such as " + key, *import_words(node))
        as_rusd(node)
        fails(node, "such as " + key)
        same_files(before, node.data)
        return re.search(r"add (--v2-deprecation=[\w-]+)", "".join(node.log()))[1]

    with Node(takeovers.ETCD, ["--enable-v2", "--snapshot-count=%d" % snapshot_count]) as node:
        v2("PUT", "/service/leader?value=one")
        put(node, *(b"k%d" % i for i in range(8)))
        if snapshot_count == 5:
            wait_until(lambda: any(b"/service/leader" in pathlib.Path(path).read_bytes() for path in glob.glob(node.data + "/member/snap/*.snap")), "a snapshot has the key")
        flag = refused("/service/leader")
        content.told(*import_words(node), flag)
        shutil.rmtree(node.directory + "/imported")
        node.flags.append(flag)
        node.start()
        check(len(keys(node)) == 8 and node.logged("they remain only in"), "the takeover gives up only the v2 keys")
        kill(node)
        undo(node, "--discard-writes")

        node.flags[1:] = []
        as_etcd(node)
        node.start()
        v2("POST", "/queue?value=job")
        v2("DELETE", "/service/leader")
        refused("/queue/")
        as_etcd(node)
        node.start()
        v2("DELETE", "/queue?recursive=true")
        node.stop()
        as_rusd(node)
        node.start()
        check(len(keys(node)) == 8, "the takeover keeps the v3 keys")


def test_takeover_process_has_its_row() -> None:
    with stopped_etcd() as node:
        as_rusd(node, RUSD_INJECT="takeover-build=wait")
        node.launch()
        (pid, listener), = wait_until(lambda: [(pid, child) for child in children_of(node.pid) for pid in children_of(child) if title_of(pid) == "rusd: takeover"],
                                      "the takeover begins")
        check_row(pid, listener, is_confined=False)
        kill(node)


def kill_points(steps: Iterable[str], is_killed: Callable[[str], bool]) -> Iterator[str]:
    """Yields after each kill.  A step that loops is killed at each of its passes."""
    for step in steps:
        for passes in itertools.count():
            if not is_killed("%s=kill:%d" % (step, passes)):
                check(passes > 0, "%s is never reached" % step)
                break
            yield step


def takeover_is_killed(node: Node, injection: str) -> bool:
    """If the point is not reached, the takeover is undone."""
    as_rusd(node, RUSD_INJECT=injection)
    node.launch()
    wait_until(lambda: node.process.poll() is not None or node.healthy(), "rusd is killed or serves", SLOW_DISK)
    as_rusd(node)
    if node.process.poll() is not None:
        check(any("was interrupted" in line for line in node.log()[-2:]), "rusd has failed for another reason")
        return True
    kill(node)
    undo(node, "--discard-writes")
    return False


@pytest.mark.parametrize("has_wal_dir", [False, True], ids=["data-dir", "wal-dir"])
def test_killed_at_each_step(has_wal_dir: bool) -> None:
    """One member resumes after a kill at each step."""
    with stopped_etcd(has_wal_dir) as node:
        expected = {b"k%d" % i for i in range(8)}
        for step in kill_points(STEPS, lambda injection: takeover_is_killed(node, injection)):
            if step not in STEPS[:2]:
                etcd_is_fenced(node)
            if step != "takeover-installed":
                as_rusd(node, RUSD_TAKE_OVER_ETCD="false")
                fails(node, "--take-over-etcd")
                as_rusd(node)
            node.start()
            check(keys(node) == expected, "keys are missing after a kill at " + step)
            kill(node)
            check(not os.path.exists(node.data + "/member/takeover"), "the staging directory is left after " + step)
            undo(node, "--discard-writes")
        as_etcd(node)
        node.start()
        check(keys(node) == expected, "etcd has its keys")


@pytest.mark.parametrize("has_wal_dir", [False, True], ids=["data-dir", "wal-dir"])
def test_undone_at_each_step(has_wal_dir: bool) -> None:
    """Undo works after a kill at each step, also of its own."""
    with stopped_etcd(has_wal_dir) as node:
        wal_dir = node.flags[-2:] if has_wal_dir else []
        directories = [node.data, *wal_dir[1:]]
        before = files(*directories)
        for step in kill_points(STEPS, lambda injection: takeover_is_killed(node, injection)):
            if has_wal_dir and step == "takeover-fenced" and not os.path.exists(node.data + "/member/wal"):
                undo_refuses(node, "--wal-dir")
                node.flags = node.flags[:-2]
                fails(node, "cannot take over")
                node.flags += wal_dir
            undo(node, *wal_dir)
            same_files(before, *directories)

        def undo_is_killed(injection: str) -> bool:
            node.start()
            kill(node)
            done = subprocess.run([takeovers.RUSD + "ctl", "undo-takeover", "--data-dir", node.data, "--discard-writes"],
                                  env=content.ENVIRONMENT | {"RUSD_INJECT": injection}, capture_output=True, check=False)
            check(done.returncode in (0, -signal.SIGKILL), "undo-takeover: %r" % done.stderr)
            return done.returncode != 0
        for _ in kill_points(["takeover-undo"], undo_is_killed):
            fails(node, "undo-takeover did not finish")
            undo(node)
            same_files(before, *directories)


@contextlib.contextmanager
def replaced(path: str, change: Callable[[bytes], bytes] | None) -> Iterator[None]:
    """Changes the first MiB of the file and drops the rest, or removes the file, until the end of the with statement."""
    with tempfile.TemporaryDirectory() as directory:
        shutil.move(path, directory + "/saved")
        if change is not None:
            with open(directory + "/saved", "rb") as saved, open(path, "wb") as file:
                file.write(change(saved.read(1 << 20)))
        yield
        shutil.move(directory + "/saved", path)


def test_bad_directories() -> None:
    """A bad directory is refused and stays untouched."""
    with stopped_etcd() as node, stopped_etcd(True) as other:
        def refused(text: str, **environment: str) -> None:
            before = files(node.data)
            as_rusd(node, **environment)
            fails(node, text)
            same_files(before, node.data)

        # After a clean stop, the database has its version, and the WAL names the newest snapshot file.
        node.start()
        put(node, *(b"k%d" % i for i in range(8)))
        node.stop()
        db, wal = node.data + "/member/snap/db", glob.glob(node.data + "/member/wal/*.wal")[0]
        snap = max(glob.glob(node.data + "/member/snap/*.snap"))
        for path, change, text in [
                (db, lambda data: bytes(len(data)), "snap/db"),
                (db, lambda data: data[:9000], "snap/db"),
                (db, None, "snap/db"),
                (db, lambda data: data.replace(b"clusterVersion3.", b"clusterVersion4."), "only 3.4 to 3.7"),
                (snap, lambda data: data.replace(b"peerURLs", b"peerURLz"), "is corrupt"),
                (wal, lambda data: data.replace(b"k7", b"k8"), "is corrupt"),
                (wal, lambda data: data[:100], "cannot take over"),
                (wal, None, "no etcd WAL files")]:
            with replaced(path, change):
                refused(text)
        refused("cannot take over", RUSD_WAL_DIR=other.flags[-1])
        disk = os.statvfs(node.data)
        if disk.f_bavail * disk.f_frsize < 63 << 30:
            refused("not enough disk space", RUSD_WAL_SEGMENT_SIZE="16GiB")
        with socket.create_server(("127.0.0.1", node.client)):
            refused("already in use")

        # etcd's WAL alone is not an empty member either.
        shutil.rmtree(other.data)
        as_rusd(other, RUSD_TAKE_OVER_ETCD="false")
        fails(other, "--take-over-etcd")

        as_etcd(node)
        node.start()
        with Node(takeovers.RUSD, environment=TAKE, start=False) as second:
            second.data = node.data
            fails(second, "etcd is running")
        check(len(keys(node)) == 8, "etcd still has its keys")


def test_unflushed_database() -> None:
    """A WAL counts with its own unflushed database, and not with another."""
    with Node(takeovers.ETCD, ["--backend-batch-interval=1h"]) as node, Node(takeovers.ETCD) as other:
        # The longer WAL reaches the other database's last entry.
        put(node, *[b"k"] * 5)
        put(other, b"other")
        kill(node)
        other.stop()
        as_rusd(other, RUSD_WAL_DIR=node.data + "/member/wal")
        fails(other, "not in this data directory's cluster")
        as_rusd(node)
        node.start()
        check(keys(node) == {b"k"} and len(members(node)) == 1, "the member has the WAL's data")


@pytest.mark.smoke
def test_torn_snapshot_file() -> None:
    """A snapshot file that a kill has torn is skipped."""
    with Node(takeovers.ETCD) as node:
        put(node, b"k")
        node.stop()
        for index, text in ((2, ""), (3, "torn")):
            with open(node.data + "/member/snap/%016x-%016x.snap" % (2, index), "w") as file:
                file.write(text)
        as_rusd(node)
        node.start()
        check(keys(node) == {b"k"} and len(members(node)) == 1, "the member has etcd's data")


def test_small_wal_disk() -> None:
    """A --wal-dir without space is refused before the fence."""
    with tmpfs(2) as disk, stopped_etcd(True) as node:
        # etcd's segment is mostly preallocated zeros.
        content.told("cp", "-a", "--sparse=always", node.flags[-1], disk + "/wal")
        node.flags[-1] = disk + "/wal"
        before = files(node.data, disk)
        as_rusd(node)
        fails(node, "not enough disk space")
        same_files(before, node.data, disk)


def test_without_old_files() -> None:
    """Undo deletes nothing without etcd's old files."""
    with stopped_etcd() as node:
        as_rusd(node)
        node.start()
        node.stop()
        node.flags += ["--wal-dir", node.directory + "/moved"]
        fails(node, "cannot move the WAL")
        shutil.rmtree(node.data + "/member/wal/etcd.old")
        undo_refuses(node, "cannot undo", "--discard-writes")
        shutil.rmtree(node.data + "/member/snap/etcd.old")
        node.start()
        check(len(keys(node)) == 8 and not os.path.exists(node.data + "/member/wal.old"), "the WAL has moved")
    with Node(takeovers.RUSD, ["--allow-bootstrap=true"], environment=TAKE) as node:
        put(node, b"k")
        node.stop()
        undo_refuses(node, "no takeover to undo", "--discard-writes")


def test_failed_locks() -> None:
    """A failed lock does not count as a stopped member."""
    no_locks, shared_locks = ([sys.executable, FILTERED, name] for name in ("no-locks", "shared-locks"))
    with stopped_etcd() as node:
        before = files(node.data)
        refuses("may still be running", *no_locks, *import_words(node))
        refuses("may still be running", *no_locks, takeovers.RUSD, *node.argv()[1:], "--take-over-etcd")
        # While etcd replaces its database, it has only its locks on the WAL.
        with open(glob.glob(node.data + "/member/wal/*.wal")[0], "r+b") as segment:
            fcntl.lockf(segment, fcntl.LOCK_EX)
            refuses("is in use", *import_words(node))
        same_files(before, node.data)

        as_rusd(node)
        node.start()
        put(node, b"new")
        undoing = [takeovers.CTL, "undo-takeover", "--data-dir", node.data, "--discard-writes"]
        refuses("may still be running", *no_locks, *undoing)
        refuses("may still be running", *no_locks, takeovers.CTL, "verify", "--data-dir", node.data)
        refuses("rusd is running", *shared_locks, *undoing)
        node.stop()
        refuses("may still be running", *no_locks, takeovers.CTL, "force-new-cluster", "--data-dir", node.data)
        check(not os.path.exists(node.data + "/member/force-new-cluster"), "no force request is left")
        os.remove(node.data + "/member/RUSD_VERSION")
        undo_refuses(node, "--discard-writes")
        content.told(*shared_locks, *undoing)
        same_files(before, node.data)


def test_unreadable_directory() -> None:
    """A link to itself stands for an I/O error."""
    with stopped_etcd() as node:
        for name in ("snap", "wal"):
            os.rename(node.data + "/member/" + name, node.directory + "/" + name)
        os.symlink("snap", node.data + "/member/snap")
        as_rusd(node)
        fails(node, "could not determine whether a file exists")


def test_same_checks_for_import() -> None:
    """An import makes the same checks, and ignores a rejected member."""
    with Node(takeovers.ETCD, ["--backend-batch-interval=1h"]) as node:
        def both_refuse(text: str) -> None:
            refuses(text, *import_words(node))
            as_rusd(node)
            fails(node, text)
            as_etcd(node)

        put(node, b"k")
        own = members(node)[0][0]
        # The alarm is first in the WAL, and after a clean stop in the database.
        set_alarm(node, own, True)
        kill(node)
        both_refuse("CORRUPT alarm")
        node.launch()
        wait_until(lambda: content.run(takeovers.CTL, "--endpoints", node.endpoint, "alarm", "list").returncode == 0, "etcd runs")
        node.stop()
        both_refuse("CORRUPT alarm")
        content.told(takeovers.CTL, "hashkv", "--data-dir", node.data)
        with rotten(node, b"clusterVersion3.", b"clusterVersion4."):
            both_refuse("only 3.4 to 3.7")
            refuses("only 3.4 to 3.7", takeovers.CTL, "snapshot", "restore", node.data + "/member/snap/db", "--skip-hash-check", "--data-dir", node.directory + "/new")

        node.launch()
        wait_until(lambda: error_of(set_alarm, node, own, False) is None, "the alarm is disarmed")
        # etcd logs this voter and then rejects it, so the member still commits the last put alone.
        with connect(node) as client:
            request = client.message("MemberAddRequest", peerURLs=members(node)[0][2])
            wait_until(lambda: "already exists" in str(error_of(client.call, "Cluster/MemberAdd", request)), "etcd rejects the member")
        put(node, b"last")
        kill(node)
        content.told(*import_words(node))
        with Node(takeovers.RUSD, start=False) as imported:
            imported.data = node.directory + "/imported"
            imported.start()
            check(keys(imported) == {b"k", b"last"}, "the import has the last put")


# ---- clusters ----

def test_restored_directories() -> None:
    """The restored database still lists the old member, and the way back that keeps writes is the same restore."""
    with Node(takeovers.ETCD) as old, Node(takeovers.RUSD, environment=TAKE, start=False) as one, Cluster(takeovers.RUSD, 3) as cluster:
        first, second, third = (old.directory + "/%d.db" % i for i in range(3))
        put(old, b"a")
        content.told(takeovers.CTL, "--endpoints", old.endpoint, "snapshot", "save", first)
        kill(old)
        etcd_restore(first, one)
        for words, skips in ([], True), (["--bump-revision=0"], False):
            with Node(takeovers.RUSD, start=False) as imported:
                done = content.run(takeovers.CTL, "import", "--from-data-dir", one.data, "--data-dir", imported.data, *words)
                check(done.returncode == 0 and ("the revision will skip ahead" in done.stderr) == skips, done.stderr)
                imported.start()
                check(keys(imported) == {b"a"} and (status(imported)["header"]["revision"] > 2) == skips, "an import skips like a takeover")
        one.start()
        check(keys(one) == {b"a"} and len(members(one)) == 1, "one member has the snapshot's keys")
        check(last_skip(one)[0] == 2, "it has skipped from the snapshot's revision")
        put(one, b"b")
        content.told(takeovers.CTL, "--endpoints", one.endpoint, "snapshot", "save", second)
        kill(one)

        a, b, c = cluster.members.values()
        as_rusd(a, b, c)
        for member, snapshot in ((a, second), (b, second), (c, first)):
            etcd_restore(snapshot, member)
        a.launch()
        c.launch()
        wait_until(lambda: a.logged("different revisions") or c.logged("different revisions"), "different snapshots are refused")
        kill(a, c)
        shutil.rmtree(c.data)
        etcd_restore(second, c)
        cluster.start()
        check(all(keys(member) == {b"a", b"b"} for member in (a, b, c)), "all members have the snapshot's keys")
        check(last_skip(one)[1] < status(a)["header"]["revision"] - 1, "they have skipped again")
        put(a, b"c")
        content.told(takeovers.CTL, "--endpoints", a.endpoint, "snapshot", "save", third)
        kill(a, b, c)

        shutil.rmtree(old.data)
        etcd_restore(third, old)
        old.start()
        check(keys(old) == {b"a", b"b", b"c"}, "etcd has rusd's writes")


def test_swapped_under_load() -> None:
    takeover_scenarios.check_swapped_under_load()


def test_changed_members() -> None:
    """A cluster keeps a promotion and changed URLs."""
    with Cluster(takeovers.ETCD, 2) as cluster:
        a, b = cluster.members.values()
        cluster.start_with_learners(1)
        with connect(a) as client:
            change_members(client, "MemberPromote", client.message("MemberPromoteRequest", ID=client.members()[b.name]))
            urls = ["http://127.0.0.1:%d" % port for port in (b.routed, *free_ports(1))]
            change_members(client, "MemberUpdate", client.message("MemberUpdateRequest", ID=client.members()[b.name], peerURLs=urls))
        expected = members(a)
        put(a, b"k")
        keys(b)
        kill(a, b)
        as_rusd(a, b)
        # The takeover's processes share the logger of a rotated file.
        a.flags += ["--log-outputs", a.directory + "/rotated", "--enable-log-rotation"]
        cluster.start()
        check(members(b) == expected and keys(b) == {b"k"}, "the members are %s instead of %s" % (members(b), expected))
        a.stop()
        with open(a.directory + "/rotated") as log:
            check("took over" in log.read(), "the server log has the takeover")


def test_manual(etcdctl: str, tmp_path) -> None:
    """The commands of doc/migration.md#taking-over-from-etcd, and the rollback."""
    with open(os.path.join(TOP, "doc", "migration.md")) as page:
        section = page.read().split("## Taking over from etcd\n")[1].split("### Replacing")[0]
    before, on_each, after, rollback = ([line.split() for line in block.splitlines()] for block in re.findall(r"(?:^    .*\n)+", section, re.M))
    stop, start = on_each
    check(stop == ["systemctl", "stop", "etcd"] and start[:2] == ["rusd", "$FLAGS"], "the page replaces etcd with %s" % on_each)

    def run(block: list[list[str]], member: Member) -> str:
        ours = {"etcdctl": [etcdctl], "rusdctl": [takeovers.CTL], "rusd": [takeovers.RUSD], "$FLAGS": member.argv()[1:], "/var/lib/etcd": [member.data],
                "/var/backups/etcd.db": [str(tmp_path / "etcd.db")], "ETCDCTL_ENDPOINTS=http://node1:2379": ["ETCDCTL_ENDPOINTS=" + member.endpoint]}
        exported = "ETCDCTL_ENDPOINTS=" + ",".join(one.endpoint for one in everyone)
        return "".join(content.told("env", exported, *(part for word in words for part in ours.get(word, [word]))) for words in block)

    with Cluster(takeovers.ETCD, 3, election_ms=ELECTION_MS) as cluster:
        everyone = list(cluster.members.values())
        first, flags = everyone[0], everyone[0].flags
        cluster.start()
        members(first)
        put(first, b"etcd")
        check("the configuration is valid" in run(before, first), "the flags are checked while etcd runs")
        for member in everyone:
            kill(member, number=signal.SIGTERM)
            member.program, member.flags = takeovers.RUSD, flags + start[2:]
            member.launch()
        wait_until(lambda: all(member.healthy() for member in everyone), "all members serve")
        wait_until(lambda: run(after, first).count(" ok |") == 3, "all members are ok")
        put(first, b"rusd")
        check(keys(first) == {b"etcd", b"rusd"}, "etcd's key is kept")

        kill(*everyone, number=signal.SIGTERM)
        for member in everyone:
            run(rollback, member)
            member.program, member.flags = takeovers.ETCD, flags
        cluster.start()
        check(keys(first) == {b"etcd"}, "the rollback discards rusd's key")


def test_cluster_is_killed() -> None:
    """A cluster resumes after kills, with the whole newest Raft log."""
    with stopped_cluster() as (cluster, a, b, winner):
        before = files(a.data, b.data, winner.data)
        cases = [(winner, step) for step in ("takeover-built", "takeover-fenced", "takeover-confirmed", "staging-move")]
        for victim, step in cases + [(a, "takeover-built"), (a, "takeover-fenced")]:
            as_rusd(victim, RUSD_INJECT=step + "=kill")
            for member in (a, b, winner):
                member.launch()
            check(victim.wait() == 1, "%s is killed at %s" % (victim.name, step))
            check(not any(member.healthy() for member in (a, b, winner)), "a member serves before all are fenced")
            kill(a, b, winner)
            as_rusd(victim)
            cluster.start()
            check(keys(a) == {b"first", b"acknowledged", b"uncommitted"}, "keys are missing after a kill at " + step)
            kill(a, b, winner)
            for member in (a, b, winner):
                undo(member, "--discard-writes")
            same_files(before, a.data, b.data, winner.data)


def test_etcd_runs_after_the_decision() -> None:
    """A cluster loses nothing if etcd runs after the decision."""
    with stopped_cluster() as (cluster, a, b, winner):
        as_rusd(winner, RUSD_INJECT="takeover-fenced=kill")
        for member in (a, b, winner):
            member.launch()
        winner.wait()
        kill(a, b)
        as_etcd(a, b)
        cluster.start([a, b])
        put(a, b"later")
        kill(a, b)

        as_rusd(a, b, winner)
        winner.launch()
        for member in (a, b):
            fails(member, "undo-takeover")
        waits(winner, "waits for member")
        kill(winner)
        for member in (a, b, winner):
            undo(member)
        cluster.start()
        check(keys(winner) == {b"first", b"acknowledged", b"later"}, "the later term wins")

        # The way back, done on one member only and then on all.
        kill(a)
        undo(a, "--discard-writes")
        a.launch()
        waits(a, "undo it on all members")
        kill(a, b, winner)
        for member in (a, b, winner):
            undo(member, "--discard-writes")
        as_etcd(a, b, winner)
        cluster.start()
        check(keys(winner) == {b"first", b"acknowledged", b"later"}, "etcd has its keys")


def test_with_automatic_membership() -> None:
    takeover_scenarios.check_with_automatic_membership()


def test_empty_member() -> None:
    takeover_scenarios.check_empty_member()


def test_corrupt_members() -> None:
    takeover_scenarios.check_corrupt_members()


def probed_state(member: Member) -> str:
    with contextlib.suppress(OSError), urllib.request.urlopen("http://127.0.0.1:%d/probe" % member.peer, timeout=5) as response:
        return response.read().decode().split()[0]
    return ""


def test_source_is_lost() -> None:
    """Waiting members accept only the converted data."""
    with stopped_cluster() as (cluster, a, b, winner):
        as_rusd(winner, RUSD_INJECT="takeover-installed=kill")
        for member in (a, b, winner):
            member.launch()
        winner.wait()
        kill(a, b)
        # Nobody can tell the empty member about the takeover, so it bootstraps if it may.
        os.rename(winner.data, winner.data + ".lost")
        as_rusd(winner, RUSD_ALLOW_BOOTSTRAP="true")
        winner.launch()
        wait_until(lambda: probed_state(winner) == "member", "the empty member runs")
        for member in (a, b):
            member.launch()
        for member in (a, b):
            wait_until(lambda member=member: member.logged("lacks the data of the unfinished takeover"), "%s refuses the empty member" % member.name)
            check(probed_state(member) == "etcd" and not member.healthy(), "%s still waits" % member.name)

        kill(winner)
        shutil.rmtree(winner.data)
        os.rename(winner.data + ".lost", winner.data)
        cluster.start([winner])
        for member in (a, b):
            member.wait_ready()
            check(keys(member) == {b"first", b"acknowledged", b"uncommitted"} and probed_state(member) == "member", "%s has the data" % member.name)


def test_survivor_alone() -> None:
    """A survivor starts with --force-new-cluster."""
    with stopped_cluster() as (_, _, b, _):
        b.flags += ["--force-new-cluster"]
        b.start()
        check(last_skip(b)[1] == status(b)["header"]["revision"], "it has skipped")
        check(keys(b) == {b"first", b"acknowledged"} and len(members(b)) == 1, "the survivor serves its own Raft log")
