"""rusdctl snapshot list: what it lists restores, and what it omits does not.

test/cluster/archive_list.py
"""
from __future__ import annotations

import contextlib
import datetime
import hashlib
import os
import shutil
import tempfile
import time

import pytest

from archivedirs import listing, run
from autocluster import AUTO
from node import SLOW_DISK, Client, Node, free_ports, wait_until
from paste import obey, quoted
from restorers import FAST, number, put, restore, top  # noqa: F401
from upgrades import LAST, released

pytestmark = pytest.mark.slow

TIMEOUT = "--archive-timeout=1s"


def revisions(history):
    return [(each["firstRevision"], each["lastRevision"], each["gapAfter"]) for each in history["ranges"]]


def restored(program, archive, target):
    """Returns the revision that a restore reaches, or None."""
    with tempfile.TemporaryDirectory() as scratch:
        done = run(program, "restore", archive, target, "--data-dir", scratch + "/data", "--initial-cluster-token=restored")
    print(target, done.stderr)
    return number(done.stderr, '"revision') if done.returncode == 0 else None


def check_bounds(program, archive, history):
    listed = {revision for first, last, _ in revisions(history) for revision in range(first, last + 1)}
    for each in history["ranges"]:
        first, last = each["firstRevision"], each["lastRevision"]
        assert not each["mayReachFurther"]
        for revision in {first - 1, first, last, last + 1} - {0}:
            assert restored(program, archive, "--to-revision=%d" % revision) == (revision if revision in listed else None)
        if "firstTime" in each:
            for bound in each["firstTime"], each["lastTime"]:
                assert restored(program, archive, "--to-time=" + bound) in range(first, last + 1)
            beyond = datetime.datetime.fromisoformat(each["lastTime"]) + datetime.timedelta(milliseconds=1)
            assert restored(program, archive, "--to-time=" + beyond.isoformat(timespec="milliseconds")) is None


def write(node, directory, count):
    """Each write gets a part of its own, whose path is returned, and a point that has its revision."""
    def archived(client):
        index = client.call("Maintenance/Status", client.message("StatusRequest"), SLOW_DISK).raftAppliedIndex
        return lambda: min((part for part in directory.glob("*.part") if int(part.name[17:33], 16) >= index), default=None)

    parts = []
    for _ in range(count):
        put(node, b"key", b"value")
        with contextlib.closing(Client(node.endpoint)) as client:
            part_of_write = archived(client)
            # A point that was due while the write was in flight lacks its revision.  A grant adds none, and causes another point.
            client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", TTL=86400), SLOW_DISK)
            wait_until(archived(client), "a part", SLOW_DISK)
        parts.append(part_of_write())
    return parts


def tree(path):
    return {file: (file.stat().st_mtime_ns, file.is_file() and file.read_bytes()) for file in [path, *path.rglob("*")]}


def test_ranges_and_faults(program, top):  # noqa: F811
    flat = top / "flat"
    with Node(program, [*FAST, "--archive-dir=%s" % flat, TIMEOUT, "--backup-interval=6h"]) as node:
        first_backup = wait_until(lambda: next(flat.glob("*.db"), None), "a backup", SLOW_DISK)
        parts = dict(zip(range(2, 7), write(node, flat, 5)))
        assert run(program, "save", top / "saved", "--endpoints", node.endpoint).returncode == 0
        second_backup = (top / "saved").rename(flat / (max(flat.glob("*.part")).name[17:33] + ".db"))
        parts |= dict(zip(range(7, 9), write(node, flat, 2)))
        node.stop()

    def check(expected, status=0, fault=""):
        result = listing(program, "--archive=%s" % flat, status=status)
        [history] = result["histories"]
        assert revisions(history) == expected and fault in "".join(result["faults"])
        assert listing(program, "--archive-remote=%s" % flat, status=status) == result
        check_bounds(program, "--archive=%s" % flat, history)
        return history

    before = tree(flat)
    history = check([(1, 8, False)])
    assert tree(flat) == before
    assert (history["state"], history["backups"], history["walVerified"]) == ("current", 2, True) and "firstTime" in history["ranges"][0]
    assert history["size"] == sum(file.stat().st_size for file in [*flat.glob("*.db"), *flat.glob("*.part")])

    intact = parts[4].read_bytes()
    parts[4].write_bytes(intact[:-1] + bytes([intact[-1] ^ 1]))
    check([(1, 3, True), (6, 8, False)], 7, parts[4].name)
    parts[4].unlink()
    check([(1, 3, True), (6, 8, False)])
    assert "\n    gap\n    revisions 6 to 8, times " in run(program, "list", "--archive", flat).stdout
    os.truncate(first_backup, 1000)
    check([(6, 8, False)], 7, first_backup.name)
    first_backup.unlink()
    parts[7].unlink()
    check([(6, 6, True)], 7, "is missing")
    second_backup.unlink()
    check([])


def test_write_after_a_pause(program, top):  # noqa: F811
    """An overdue part may end before its write is applied.  That write restores too."""
    flat = top / "flat"
    archive = "--archive=%s" % flat
    with Node(program, [*FAST, "--archive-dir=%s" % flat, TIMEOUT, "--backup-interval=6h"]) as node:
        wait_until(lambda: list(flat.glob("*.db")), "a backup", SLOW_DISK)
        for revision in 2, 4:
            write(node, flat, 1)
            archived = time.time()
            assert revisions(listing(program, archive)["histories"][0]) == [(1, revision, False)]
            wait_until(lambda archived=archived: time.time() > archived + 1.1, "the next part is overdue")
            put(node, b"late", b"value")
        node.stop()
    [found] = listing(program, archive)["histories"][0]["ranges"]
    assert (found["lastRevision"], found["mayReachFurther"]) in [(4, True), (5, False)]
    assert restored(program, archive, "--to-revision=5") == 5


@pytest.mark.parametrize("kind", ["dir", "remote"])
def test_intact_archive_needs_no_repair(program, top, kind):  # noqa: F811
    """A check reads the headers of only the newest eight parts, and must trust the names of the others."""
    flat = top / "flat"
    with Node(program, [*FAST, "--archive-%s=%s" % (kind, flat), TIMEOUT]) as node:
        backup = wait_until(lambda: next(flat.rglob("*.db"), None), "a backup", SLOW_DISK)
        write(node, backup.parent, 10)
        # After a start, the metric waits for a check that finds no gap.
        node.stop()
        node.start()
        put(node, b"key", b"value")
        wait_until(lambda: node.metrics()["rusd_archive_revision"] >= 11, "the member reports the writes as archived", SLOW_DISK, every=0.1)
        node.stop()
    assert list(flat.rglob("*.db")) == [backup]


def test_writes_without_times(program, top):  # noqa: F811
    flat = top / "flat"
    archiving = [*FAST, "--archive-dir=%s" % flat, TIMEOUT, "--backup-interval=6h"]
    with Node(program, archiving) as node:
        wait_until(lambda: list(flat.glob("*.db")), "a backup", SLOW_DISK)
        write(node, flat, 1)
        node.stop()
        stopped = time.time()
        node.flags = FAST
        node.start()
        put(node, b"untimed", b"value")
        wait_until(lambda: time.time() > stopped + 1.1, "the last point is over a second old")
        node.stop()
        node.flags = archiving
        node.start()
        write(node, flat, 2)
        node.stop()
    archive = "--archive=%s" % flat
    before, after = listing(program, archive)["histories"][0]["ranges"]
    assert before["timeGapAfter"] and not before["gapAfter"] and before["lastRevision"] == after["firstRevision"] >= 3
    assert restored(program, archive, "--to-time=" + before["lastTime"]) == 2
    assert restored(program, archive, "--to-time=" + after["firstTime"]) == after["firstRevision"]
    inside = datetime.datetime.fromisoformat(after["firstTime"]) - datetime.timedelta(milliseconds=1)
    assert inside > datetime.datetime.fromisoformat(before["lastTime"])
    refused = run(program, "restore", archive, "--to-time=" + inside.isoformat(timespec="milliseconds"), "--data-dir", top / "refused", "--initial-cluster-token=restored")
    assert refused.returncode != 0 and "the target time is ambiguous" in refused.stderr, refused
    assert restored(program, archive, "--to-revision=3") == 3


def test_reads_little_of_a_large_archive(program, top):  # noqa: F811
    flat, log, rclone = top / "flat", top / "log", top / "rclone"
    rclone.write_text('#!/bin/sh\necho "$@" >>%s\nexec rclone "$@"\n' % log)
    rclone.chmod(0o755)
    with Node(program, [*FAST, "--archive-dir=%s" % flat, TIMEOUT]) as node:
        for key in range(12):
            put(node, b"%d" % key, bytes(1 << 20))
        write(node, flat, 2)
        assert run(program, "save", top / "saved", "--endpoints", node.endpoint).returncode == 0
        backup = (top / "saved").rename(flat / (max(flat.glob("*.part")).name[17:33] + ".db"))
        parts = write(node, flat, 6)
        node.stop()
    min(flat.glob("*.db")).unlink()
    # No replay needs this part, but its size counts.
    with open(flat / ("%016x-%016x.part" % (1, 1)), "wb") as large:
        large.truncate(33 << 20)
    archive = "--archive-remote=%s" % flat
    [history] = listing(program, archive, "--rclone-program", rclone)["histories"]
    assert revisions(history) == [(15, 21, False)] and not history["walVerified"]
    counts = [int(word[8:]) for word in log.read_text().split() if word.startswith("--count=")]
    assert 0 < sum(counts) < backup.stat().st_size / 2 and "copy" not in log.read_text().split()
    assert listing(program, archive, "--verify-wal")["histories"] == [history | {"walVerified": True}]
    assert "not all WAL parts" not in obey(program, quoted(run(program, "list", archive).stdout, "snapshot list --verify-wal"), top)
    parts[2].write_bytes(bytes(parts[2].stat().st_size))
    assert revisions(listing(program, archive, "--verify-wal", status=7)["histories"][0]) == [(15, 17, True)]
    os.truncate(parts[2], 0)
    assert revisions(listing(program, archive, status=7)["histories"][0]) == [(15, 17, True)]


@pytest.mark.parametrize("commit", [None, pytest.param(LAST, marks=pytest.mark.long)])
def test_histories(program, top, commit):  # noqa: F811
    server, bucket = released(commit) if commit else program, top / "flat"
    archive = "--archive-remote=%s" % bucket

    def begin(node, sequence):
        backup = wait_until(lambda: next(bucket.glob("%08d-*/*.db" % sequence), None), "a backup", SLOW_DISK)
        write(node, backup.parent, 2)
        node.stop()
        return backup.parent.name

    with Node(server, [*FAST, archive, TIMEOUT, "--backup-interval=6h", "--initial-cluster-token=shop"]) as node:
        parent = begin(node, 1)
        shutil.rmtree(node.data)
        if commit:
            node.flags += [AUTO, "--restore-from-archive"]
        else:
            restore(node, archive, "--initial-cluster-token=shop", "--initial-advertise-peer-urls=http://127.0.0.1:%d" % free_ports(1)[0])
        node.start()
        child = begin(node, 2)
    other = shutil.copytree(bucket / parent, bucket / ("%08d-%016x-%016x" % (3, 1, 1))).name

    before = tree(bucket)
    histories = listing(program, archive)["histories"]
    assert tree(bucket) == before
    assert [(each["directories"], each["state"], each.get("replacedBy")) for each in histories] == [
        ([parent], "replaced", child), ([child], "current", None), ([other], "current", None)]
    assert histories[0]["token"] == hashlib.sha256(b"shop").hexdigest()[:16]
    for history in histories[:2]:
        check_bounds(program, "--archive=%s" % (bucket / history["directory"]), history)
    assert run(program, "list", archive).stdout.startswith("%s: replaced by %s\n" % (parent, child))
    assert listing(program, archive, "--initial-cluster-token=shop")["histories"] == histories[:2]
    assert listing(program, "%s/%s" % (archive, parent))["histories"][0]["state"] == "unknown"
    refused = run(program, "list", archive, "--initial-cluster-token=\x1b[2J")
    assert refused.returncode == 1 and "no history with the token" in refused.stderr and "\x1b" not in refused.stderr

    assert run(program, "choose", archive, parent).returncode == 0
    chosen = "00000004" + parent[8:]
    assert [(each["directories"], each["state"], each.get("replacedBy")) for each in listing(program, archive, "--initial-cluster-token=shop")["histories"]] == [
        ([child], "replaced", chosen), ([parent, chosen], "current", None)]

    failing = top / "rclone"
    failing.write_text('#!/bin/sh\ncase "$*" in *%s*) exit 1; esac\nexec rclone "$@"\n' % child)
    failing.chmod(0o755)
    result = listing(program, archive, "--rclone-program", failing, status=1)
    assert child in result["faults"][0] and {each["state"] for each in result["histories"]} == {"unknown"}
    assert [bool(each["ranges"]) for each in result["histories"]] == [False, True, True]


def test_nothing_to_list(program, top):  # noqa: F811
    flat = top / "flat"
    for flag in "--archive", "--archive-remote":
        assert listing(program, "%s=%s" % (flag, flat)) == {"histories": [], "faults": []}
        assert run(program, "list", flag, flat).stdout == "The archive is empty\n"
        done = run(program, "list", flag, top / "absent\x1b[2J")
        assert done.returncode == 1 and "could not read" in done.stderr and "\x1b" not in done.stderr and not done.stdout
    (flat / ("%016x.db.bin" % 1)).touch()
    assert "encrypted" in listing(program, "--archive=%s" % flat, status=1)["faults"][0]
    assert run(program, "list").returncode == 128 and run(program, "list", "--archive", flat, "-w", "fields").returncode == 4
