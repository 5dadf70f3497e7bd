"""The log and whole states are archived, whatever is killed meanwhile, and any revision comes back from them.

test/cluster/archive.py
"""
from __future__ import annotations

import os
import random
import signal
import subprocess
import threading

import pytest

from archivedirs import QUICK, Archive, kill, restored, state_of
from cluster import Cluster
from node import PATIENCE, Client, Node, alive, check, children_of, error_of, wait_until

pytestmark = pytest.mark.slow


def delete(client: Client, key: bytes, end: bytes = b"") -> int:
    return client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=key, range_end=end)).header.revision


@pytest.mark.smoke
def test_wrong_deletion(program: str, ctl: str) -> None:
    """The state before it comes back, by revision and by time, and the newer writes elsewhere are listed."""
    with Node(program, start=False) as node:
        archive = Archive(ctl, os.path.join(node.directory, "archive"))
        node.flags = ["--archive-dir=" + archive.place, "--backup-interval=1h", *QUICK]
        node.start()
        archive.wait_for_backup(node)
        client = Client(node.endpoint)
        for i in range(50):
            client.put(b"jobs/%d" % i, b"v%d" % i)
            client.put(b"other/%d" % i, b"v")
        good = client.put(b"other/0", b"last good").header.revision
        bad = delete(client, b"jobs/", b"jobs0")
        client.put(b"other/new\t\x01", b"newer")
        before = state_of(node, good)
        client.put(b"end", b"")
        archive.wait_for("end")
        with restored(archive, program, "--to-revision=%d" % good) as copy:
            check(state_of(copy)[:2] == before[:2], "%s, not %s" % (state_of(copy), before))
            other = Client(copy.endpoint)
            check(other.range(b"jobs/", b"jobs0").count == 50, "the jobs are back")
            other.close()
        listed = archive.changes(good)
        check(len([x for x in listed if x[0] == str(bad) and x[1] == "DELETE" and x[2].startswith("jobs/")]) == 50, "%s" % listed[:3])
        check([str(bad + 1), "PUT", "other/new\\x09\\x01", "newer"] in listed, "%s" % listed[-3:])
        client.close()


def test_to_a_time(program: str, ctl: str) -> None:
    """What was written after that second is not there, what was written well before it is."""
    with Node(program, start=False) as node:
        archive = Archive(ctl, os.path.join(node.directory, "archive"))
        node.flags = ["--archive-dir=" + archive.place, "--backup-interval=1h", *QUICK]
        node.start()
        archive.wait_for_backup(node)
        client = Client(node.endpoint)
        client.put(b"early", b"")
        archive.wait_for("early")
        # The clock of this machine is that of the node.  A second begins in which nothing was written yet.
        moment = subprocess.run(["date", "+%F %T"], capture_output=True, text=True, check=True).stdout.strip()
        wait_until(lambda: subprocess.run(["date", "+%F %T"], capture_output=True, text=True, check=True).stdout.strip() != moment, "the next second", every=0.02)
        client.put(b"late", b"")
        archive.wait_for("late")
        with restored(archive, program, "--to-time=" + moment) as copy:
            other = Client(copy.endpoint)
            check([kv.key for kv in other.range(b"\0", b"\0").kvs] == [b"early"], "what is there: %s" % other.range(b"\0", b"\0").kvs)
            other.close()
        for text in ("yesterday", "26-12-21 14:03:20"):
            check("is not a time such as" in archive.restore(node, "--to-time=" + text).stderr, "%s is no time" % text)
        check("February 2026 has 28 days" in archive.restore(node, "--to-time=2026-02-30T00:00:00Z").stderr, "an impossible time is refused")
        check("Using --to-time 2200-01-01T00:00:00.500Z (" in archive.restore(node, "--to-time=2200-01-01 01:00:00.5+01").stderr, "the time is echoed")
        client.close()


def everything(client: Client, chance: random.Random, leases: list[int]) -> None:
    """One request of some kind."""
    key = b"k%d" % chance.randrange(60)
    kind = chance.randrange(10)
    if kind < 5:
        client.call("KV/Put", client.message("PutRequest", key=key, value=os.urandom(chance.randrange(300)), lease=chance.choice(leases + [0])))
    elif kind == 5:
        delete(client, key)
    elif kind == 6:
        compare = client.vectors.TYPES["etcdserverpb.Compare"](key=key, target=1, result=1, create_revision=0)
        puts = [client.message("RequestOp", request_put=client.message("PutRequest", key=key + b"/%d" % i, value=b"t")) for i in range(3)]
        drop = client.message("RequestOp", request_delete_range=client.message("DeleteRangeRequest", key=key))
        client.call("KV/Txn", client.message("TxnRequest", compare=[compare], success=[drop], failure=puts))
    elif kind == 7:
        leases.append(client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", TTL=chance.choice([1, 1000]))).ID)
    elif kind == 8 and len(leases) > 3:
        client.call("Lease/LeaseRevoke", client.message("LeaseRevokeRequest", ID=leases.pop(chance.randrange(len(leases)))))
    elif kind == 9:
        newest = client.range(b"none").header.revision
        client.call("KV/Compact", client.message("CompactionRequest", revision=max(1, newest - 40)))


def try_everything(client: Client, chance: random.Random, leases: list[int], count: int) -> None:
    """Leases run out meanwhile, so some requests are refused."""
    for _ in range(count):
        refused = error_of(everything, client, chance, leases)
        if refused is not None and "lease not found" in refused[1]:
            leases.clear()


def add_users(client: Client) -> None:
    for user in ("root", "ann"):
        client.call("Auth/UserAdd", client.message("AuthUserAddRequest", name=user, password="secret"))
    client.call("Auth/RoleAdd", client.message("AuthRoleAddRequest", name="writer"))
    permission = client.vectors.TYPES["authpb.Permission"](permType=2, key=b"k", range_end=b"l")
    client.call("Auth/RoleGrantPermission", client.message("AuthRoleGrantPermissionRequest", name="writer", perm=permission))
    client.call("Auth/UserGrantRole", client.message("AuthUserGrantRoleRequest", user="ann", role="writer"))
    client.call("Auth/UserGrantRole", client.message("AuthUserGrantRoleRequest", user="root", role="root"))
    client.call("Auth/AuthEnable", client.message("AuthEnableRequest"))


def test_replayed(program: str, ctl: str, seed: int) -> None:
    """A backup in the middle of requests of all kinds, some by a user with few rights: the log behind it leads to the same state."""
    chance = random.Random(seed)
    with Node(program, start=False) as node:
        archive = Archive(ctl, os.path.join(node.directory, "archive"))
        node.flags = ["--archive-dir=" + archive.place, *QUICK]
        node.start()
        client, ann, leases = Client(node.endpoint), Client(node.endpoint), []
        try_everything(client, chance, leases, 300)
        add_users(client)
        client.log_in("root", "secret")
        ann.log_in("ann", "secret")
        try_everything(ann, chance, leases, 100)
        backup = os.path.join(node.directory, "middle.db")
        subprocess.run([archive.ctl, "--endpoints", node.endpoint, "--user", "root:secret", "snapshot", "save", backup], check=True, capture_output=True,
                       timeout=PATIENCE)
        for who in (ann, client, ann):
            try_everything(who, chance, leases, 100)
        # Those of one second run out, and no others.
        wait_until(lambda: all(t.grantedTTL == 1000 for t in times(client)), "short leases run out", every=0.2)
        client.put(b"end", b"")
        expected = state_of(node, user=True)

        def arrived() -> bool:
            done = archive.run("changes", backup, "--after-revision=%d" % (expected[1] - 1))
            return "\tend\t" in done.stdout
        wait_until(arrived, "the end is in the archive", every=0.3)
        with restored(archive, program, backup) as copy:
            check(state_of(copy, user=True) == expected, "%s, not %s" % (state_of(copy, user=True), expected))
            other = Client(copy.endpoint)
            other.log_in("ann", "secret")
            check(error_of(other.put, b"other", b"")[0] == "PERMISSION_DENIED", "ann has her rights, and no others")
            other.close()
        client.close()
        ann.close()


def times(client: Client) -> list:
    leases = client.call("Lease/LeaseLeases", client.message("LeaseLeasesRequest")).leases
    return [client.call("Lease/LeaseTimeToLive", client.message("LeaseTimeToLiveRequest", ID=x.ID)) for x in leases]


def kill_something(node: Node, chance: random.Random) -> None:
    """A program of the command, the archiver, an essential process or all."""
    archivers = node.of_kind("archiver")
    kind = chance.randrange(8)
    if kind < 3 and archivers:
        kill(children_of(archivers[0]))
    elif kind < 6 and archivers:
        kill(archivers[:1])
    elif kind == 6:
        node.stop(signal.SIGKILL)
        node.start()
    else:
        # Until the postmaster has noticed the crash, the old processes still pass a health check.
        there = node.processes()
        kill([pid for pid, name in there.items() if name == "applier"])
        wait_until(lambda: not any(alive(pid) for pid, name in there.items() if name in ("raft", "backend")), "the other processes are stopped")
        node.wait_ready()


@pytest.mark.busy
def test_kills(program: str, ctl: str, seed: int) -> None:
    """A slow command, and kills of whatever has to do with it: nothing is missing, and no half of a file counts."""
    chance = random.Random(seed)
    with Node(program, start=False) as node:
        archive = Archive(ctl, os.path.join(node.directory, "archive"))
        copy = "dd if=%p of={0}/.%f.$$ bs=1k 2>/dev/null && mv {0}/.%f.$$ {0}/%f".format(archive.place)
        node.flags = ["--archive-command=" + copy, "--backup-interval=3s", *QUICK]
        node.start()
        archive.wait_for_backup(node)
        written = [0]
        over = threading.Event()

        def write() -> None:
            while not over.is_set():
                client = Client(node.endpoint)
                if error_of(client.put, b"w%d" % (written[0] % 500), b"%d" % written[0] * 50, 5) is None:
                    written[0] += 1
                client.close()
        writer = threading.Thread(target=write)
        writer.start()
        try:
            for _ in range(25):
                goal = written[0] + chance.randrange(1, 60)
                wait_until(lambda: written[0] > goal, "writes go on")
                kill_something(node, chance)
        finally:
            over.set()
            writer.join()
        client = Client(node.endpoint)
        client.put(b"end", b"")
        client.close()
        archive.wait_for("end")
        with restored(archive, program) as copy:
            check(state_of(copy)[:2] == state_of(node)[:2], "the same state")


def test_refused_copies(program: str, ctl: str) -> None:
    """While the command fails nothing is removed; it is told, counted and tried again."""
    with Node(program, start=False) as node:
        archive = Archive(ctl, os.path.join(node.directory, "archive"))
        allowed = os.path.join(node.directory, "allowed")
        node.flags = ["--archive-command=test -e %s && cp %%p %s/%%f" % (allowed, archive.place), "--backup-interval=1h", *QUICK]
        node.start()
        archive.wait_for_backup(node)
        client = Client(node.endpoint)
        client.put(b"early", b"")
        wait_until(lambda: node.metrics().get('rusd_archive_files_total{result="failed"}', 0) >= 2, "failures are counted", every=0.1)
        node.tells("archive copy failed: retrying later", "the log tells it")
        check(node.metrics()["rusd_archive_waiting_bytes"] > 0, "something waits")
        check(archive.files("") == [], "%s" % archive.files(""))
        with open(allowed, "w", encoding="ascii"):
            pass
        archive.wait_for("early")
        wait_until(lambda: node.metrics()["rusd_archive_waiting_bytes"] == 0, "nothing waits any more", every=0.1)
        client.close()


def test_shared_directory(program: str, ctl: str) -> None:
    """Three members copy into one directory: each part is there once, and no other cluster may use it."""
    with Cluster(program, 3) as cluster:
        archive = Archive(ctl, os.path.join(cluster.directory, "archive"))
        for member in cluster.members.values():
            member.flags += ["--archive-dir=" + archive.place, "--backup-interval=1h", *QUICK]
        cluster.start()
        members = list(cluster.members.values())
        # A staged backup is not enough: another member may take a later one and store it first.
        wait_until(lambda: archive.files(".db"), "a backup", every=0.1)
        for i in range(3):
            cluster.all_write(b"key%d" % i)
        client = Client(members[0].endpoint)
        client.put(b"end", b"")
        client.close()
        archive.wait_for("end")
        wait_until(lambda: all(m.metrics()["rusd_archive_waiting_bytes"] == 0 for m in members), "all have copied", every=0.1)
        ranges = [tuple(int(x, 16) for x in name[:33].split("-")) for name in archive.files(".part")]
        check(all(a[1] < b[0] for a, b in zip(ranges, ranges[1:])), "parts overlap: %s" % ranges)
        failed = [line for m in members for line in m.log() if "could not copy a file to the archive" in line]
        check(not failed, "a second copy is an error: %s" % failed)
        with restored(archive, program) as copy:
            check(state_of(copy)[:2] == cluster.hashes_agree(), "the same state")
        with Node(program, ["--archive-dir=" + archive.place, "--initial-cluster-token=other", *QUICK], start=False) as stranger:
            stranger.order_bootstrap()
            stranger.start()
            wait_until(lambda: stranger.logged("belongs to another cluster"), "the stranger is refused", every=0.1)


def test_few_backups(program: str, ctl: str) -> None:
    """--backup-keep: the newest ones stay, with the log behind them."""
    with Node(program, start=False) as node:
        archive = Archive(ctl, os.path.join(node.directory, "archive"))
        node.flags = ["--archive-dir=" + archive.place, "--backup-interval=1s", "--backup-keep=2", *QUICK]
        node.start()
        client, seen = Client(node.endpoint), set()

        def six() -> bool:
            client.put(b"a", b"%d" % len(seen))
            seen.update(archive.files(".db"))
            return len(seen) >= 6
        wait_until(six, "six backups", every=0.1)
        client.put(b"end", b"")
        index = client.call("Maintenance/Status", client.message("StatusRequest")).raftAppliedIndex

        def thinned_out() -> bool:
            """Backups go on, so the end may soon be in all of them, and its part of the log is gone."""
            backups = [int(name[:16], 16) for name in archive.files(".db")]
            return len(backups) <= 3 and backups[-1] >= index and all(int(name[17:33], 16) >= backups[0] for name in archive.files(".part"))
        wait_until(thinned_out, "two backups and the log behind them are left", every=0.1)
        client.close()
        expected = state_of(node)
        # Otherwise the next backup removes what is being restored.
        node.stop()
        with restored(archive, program) as copy:
            check(state_of(copy)[:2] == expected[:2], "the same state")


def test_large_transaction(program: str, ctl: str) -> None:
    """More operations in one transaction than all else behind a small backup."""
    with Node(program, start=False) as node:
        archive = Archive(ctl, os.path.join(node.directory, "archive"))
        node.flags = ["--archive-dir=" + archive.place, "--backup-interval=1h", "--max-txn-ops=5000", *QUICK]
        node.start()
        wait_until(lambda: archive.files(".db"), "a backup", every=0.1)
        client = Client(node.endpoint)
        client.call("KV/Txn", client.message("TxnRequest", success=[
            client.message("RequestOp", request_put=client.message("PutRequest", key=b"%d" % i)) for i in range(5000)]))
        client.put(b"end", b"")
        client.close()
        archive.wait_for("end")
        expected = state_of(node)
        with restored(archive, program) as copy:
            check(state_of(copy)[:2] == expected[:2], "the same state")


@pytest.mark.busy
def test_kept_values(program: str, ctl: str) -> None:
    """Puts that are short in the log, but each write a long value again."""
    with Node(program, start=False) as node:
        archive = Archive(ctl, os.path.join(node.directory, "archive"))
        node.flags = ["--archive-dir=" + archive.place, "--backup-interval=1h", *QUICK]
        node.start()
        client, backup = Client(node.endpoint), os.path.join(node.directory, "large.db")
        client.put(b"large", b"x" * 1_000_000)
        subprocess.run([archive.ctl, "--endpoints", node.endpoint, "snapshot", "save", backup], check=True, capture_output=True, timeout=PATIENCE)
        for _ in range(200):
            client.call("KV/Put", client.message("PutRequest", key=b"large", ignore_value=True))
        client.put(b"end", b"")
        client.close()

        def arrived() -> bool:
            done = archive.run("changes", backup, "--after-revision=%d" % (expected[1] - 1))
            check(done.returncode == 0, done.stderr)
            return "\tend\t" in done.stdout
        expected = state_of(node)
        wait_until(arrived, "the end is in the archive", every=0.3)
        with restored(archive, program, backup) as copy:
            check(state_of(copy) == expected, "%s, not %s" % (state_of(copy), expected))


def test_damaged(program: str, ctl: str) -> None:
    """What is wrong is named, and no directory is made."""
    with Node(program, start=False) as node, Node(program, start=False) as copy:
        archive = Archive(ctl, os.path.join(node.directory, "archive"))
        node.flags = ["--archive-dir=" + archive.place, "--backup-interval=1h", *QUICK]
        node.start()
        backup, = wait_until(lambda: archive.files(".db"), "a backup", every=0.1)
        client = Client(node.endpoint)
        for i in range(3):
            client.put(b"key%d" % i, b"")
            archive.wait_for("key%d" % i)
        client.close()
        node.stop()
        needed = [name for name in archive.files(".part") if int(name[17:33], 16) > int(backup[:16], 16)]
        middle = os.path.join(archive.place, needed[1])
        with open(middle, "rb") as file:
            whole = file.read()
        for content, word in ((whole[:-9], "file is truncated"), (whole[:200] + b"\xff" + whole[201:], "corrupt"), (b"", "file is empty"), (b"x" * 999, "not a WAL archive part"),
                              (None, "is missing")):
            os.unlink(middle)
            if content is not None:
                with open(middle, "wb") as file:
                    file.write(content)
            else:
                with open(middle + ".away", "wb"):
                    pass
            done = archive.restore(copy)
            check(done.returncode == 1 and word in done.stderr, "%s: %s" % (word, done.stderr))
            check(not os.path.exists(copy.data), "a directory is left")
            if content is None:
                os.unlink(middle + ".away")
