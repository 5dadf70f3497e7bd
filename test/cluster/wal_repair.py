"""A member replaces its corrupt WAL from its peers, and loses no acknowledged write on the way.

test/cluster/wal_repair.py
"""
from __future__ import annotations

import contextlib
import os
import re
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from bad_wal import (FLAGS, NO_LIMIT, SEGMENT, check_refusal, crash, fill_segment, flip, has, locate, lose_tail, overwrite, remove, running, segments,
                     set_aside, truncate, wait_healed, write, writes_resume, zero_tail)
from cluster import TIMERS_MS, Cluster, Member
from node import PATIENCE, Node, check, standing_still, wait_until
from volumes import tmpfs
from witnesses import wait_well

pytestmark = [pytest.mark.slow, pytest.mark.inject]

REBUILT = "restarting from the checkpoint"
STEPS = ("before-floor", "after-floor", "after-rebuild", "set-aside", "before-delete")


def count(node: Node, text: str) -> int:
    return sum(text in line for line in node.log())


def refused(node: Node, text: str) -> str:
    lines = len(node.log())
    node.launch()
    check(node.wait() == 1, "the exit status is not 1")
    found = [line for line in node.log()[lines:] if text in line]
    check(found, "no message says %r" % text)
    return found[0]


def test_does_not_vote(program: str, ctl: str) -> None:
    """Only two members have a write.  The former leader loses it, and must not elect the third."""
    with running(program, 3, TIMERS_MS) as (cluster, (corrupt, intact, lagging)):
        crash(lagging)
        write(corrupt, "last")
        locate(intact, "last")
        path, offset = locate(corrupt, "last")
        crash(corrupt, intact)
        zero_tail(path, offset)
        lagging.launch()
        corrupt.launch()
        corrupt.tells("no leader can be elected", "the member says why it waits")
        check(cluster.leader() is None and set_aside(corrupt), "a leader without the write was elected")
        crash(corrupt)
        # The offline tools must not take the checkpoint for the whole member.
        export = subprocess.run([ctl, "snapshot", "save", corrupt.directory + "/backup", "--data-dir", corrupt.data], capture_output=True, timeout=PATIENCE)
        check(export.returncode == 1 and b"has not finished repairing its WAL" in export.stderr, "a backup without the write was saved")
        report = subprocess.run([ctl, "verify", "--data-dir", corrupt.data], capture_output=True, timeout=PATIENCE)
        check(b"a WAL repair has not finished" in report.stdout, "verify calls the member intact")
        # The floor survives a restart, and the loss of the state file.
        Path(corrupt.stored, "wal", "state").unlink()
        corrupt.flags.append("--force-new-cluster")
        refused(corrupt, "has not finished repairing its WAL")
        corrupt.flags.pop()
        corrupt.launch()
        wait_until(lambda: count(corrupt, "no leader can be elected") == 2, "the member still waits", every=0.1)
        cluster.start([intact])
        wait_healed(corrupt, "last")
        check(has(lagging, "last"), "an acknowledged write is lost")


def test_with_witness(program: str) -> None:
    """The follower, then the leader."""
    with running(program, 2) as (cluster, members):
        for member in reversed(members):
            lose_tail(members[0], member, member.name)
            member.launch()
            wait_healed(member, member.name)
            # A leader that still served alone would hold the only copy of its writes.
            wait_well(cluster)
        cluster.hashes_agree()


def test_every_file(program: str) -> None:
    """The member has a checkpoint, a separate WAL directory, and a segment size that no flag tells."""
    # Five members keep a quorum while one lags and another has a vote floor.
    with running(program, 5) as (cluster, (leader, member, lagging, _, _)):
        disk = Path(member.directory, "disk")
        member.stop()
        member.flags = [flag for flag in member.flags if "segment-size" not in flag] + [NO_LIMIT, "--wal-dir", str(disk)]
        member.start()
        state, version = disk / "state", Path(member.stored, "RUSD_VERSION")
        level = version.read_bytes()
        faults: list[Callable[[Path, int], object]] = [
            flip,
            lambda *_: [path.unlink() for path in segments(member)],
            lambda *_: (truncate(segments(member)[-1], 100), version.unlink()),
            lambda *_: overwrite(version, 0, bytes([level[0] ^ 2])),
            lambda *_: state.unlink(),
        ]
        for number, fault in enumerate(faults):
            name = "step%d" % number
            write(leader, name)
            place = locate(member, name)
            wait_until(lambda: segments(member)[-1] != place[0], "the next segment is prepared")  # noqa: B023
            crash(member)
            fault(*place)
            member.launch()
            wait_healed(member, name)
            check(version.read_bytes() == level, "the version file is not restored")
        check(count(member, REBUILT) == 2, "a fault that loses no entry replaced the WAL")
        member.stop()
        # A file from an old copy of the WAL has the number of a segment that recovery does not read.
        strays = [disk / ("%016x-%016x" % (1, index)) for index in (1, 2)]
        for stray in strays:
            stray.touch(exist_ok=False)
        refused(member, "another file has the same segment number")
        for stray in strays:
            stray.unlink()
        # An unmounted disk leaves an empty mount point.
        disk.rename(disk.with_name("away"))
        disk.mkdir()
        refused(member, "check that --wal-dir is mounted")
        disk.rmdir()
        disk.with_name("away").rename(disk)
        # Its WAL begins at a checkpoint, so as leader it must send a snapshot to a member that lags.
        crash(lagging)
        member.start()
        write(leader, "missed")
        locate(member, "missed")
        member.stop()
        member.start()
        lose_tail(leader, member, "last")
        member.launch()
        wait_healed(member, "last")
        cluster.lead(member.name)
        lagging.start()
        cluster.hashes_agree()


def test_killed_at_each_step(program: str) -> None:
    """Each resumed repair counts once: three succeed, and the fourth needs the reset."""
    with running(program, 3) as (cluster, (leader, member, _)):
        for steps in (STEPS[:2], STEPS[2:4], STEPS[4:]):
            lose_tail(leader, member, steps[0])
            for step in steps:
                member.inject("wal-repair-%s=wait" % step)
                Path(member.stored, "inject.waits").unlink(missing_ok=True)
                member.launch()
                wait_until(member.is_held, "the repair reaches the step " + step)
                crash(member)
            member.inject("")
            member.launch()
            wait_healed(member, steps[0])
        path = lose_tail(leader, member, "last")
        refused(member, "--repair-count-reset=")
        member.flags += re.findall(r"--repair-count-reset=\d+", refused(member, "--repair-count-reset="))
        check(path.exists(), "the WAL changed at the limit")
        member.flags.append("--corrupt-mend=false")
        check_refusal(member, path)
        member.flags.pop()
        member.launch()
        wait_healed(member, "last")
        cluster.hashes_agree()


def test_running_member(program: str) -> None:
    """The applier must read a corrupt batch from disk, so the node restarts itself."""
    with running(program, 3) as (cluster, (leader, member, _)):
        state = Path(member.stored, "wal", "state")
        state.write_bytes(b"junk")
        wait_until(lambda: count(member, "state file is corrupt") and state.stat().st_size == 8192, "wal/state is rewritten")
        write(leader, "last")
        path, offset = locate(member, "last")
        wait_until(lambda: segments(member)[-1] != path, "the next segment is prepared")
        prepared = segments(member)[-1]
        prepared.unlink()
        wait_until(lambda: segments(member)[-1] != path, "the lost segment is prepared again")
        crash(member)
        member.inject("apply-before-batch=wait")
        member.launch()
        wait_until(member.is_held, "the applier waits")
        with standing_still(*member.of_kind("applier")):
            member.inject("")
            remove(path, offset)
        wait_until(lambda: count(member, "restarting the node for a repair") or count(member, "no longer needs it"), "the loss is handled")
        wait_healed(member, "last")
        cluster.hashes_agree()


def test_archive_gap(program: str) -> None:
    """Entries that only the corrupt WAL had left to archive are covered by a backup."""
    with running(program, 3) as (_, (leader, member, _)):
        archive = Path(member.directory, "archive")
        archive.mkdir()
        member.stop()
        member.flags += ["--archive-dir", str(archive)]
        member.start()
        member.stop()
        flags, member.flags = member.flags, member.flags[:-2]
        member.start()
        write(leader, "last")
        place = locate(member, "last")
        member.stop()
        flip(*place)
        member.flags = flags
        member.launch()
        wait_healed(member, "last")
        wait_until(lambda: list(archive.rglob("[!.]*.db")), "a backup covers the gap")


@pytest.fixture
def disk():
    with tmpfs(12) as path:
        yield path


def test_full_disk(program: str, disk: str) -> None:
    """Without a spare file the repair waits for space, and keeps the old segments."""
    with running(program, 3) as (cluster, (leader, member, _)):
        member.stop()
        member.flags += ["--wal-dir", os.path.join(disk, "wal")]
        member.start()
        fill_segment(leader)
        path = lose_tail(leader, member, "last")
        for unused in [p for p in segments(member) if p > path] + [path.with_name("spare"), path.with_name("prepare")]:
            unused.unlink(missing_ok=True)
        with contextlib.suppress(OSError):
            Path(disk, "filler").write_bytes(bytes(16 * SEGMENT))
        member.launch()
        member.tells("waiting for disk space to replace the corrupt WAL", "the repair waits")
        check(path.exists(), "the old WAL is gone")
        Path(disk, "filler").unlink()
        wait_healed(member, "last")
        cluster.hashes_agree()


def lose_vote(leader: Node, member: Member) -> Path:
    write(leader, "last")
    path, offset = locate(member, "last")
    member.stop()
    flip(path, offset)
    Path(member.stored, "wal", "state").unlink()
    return path


def test_lost_vote(program: str) -> None:
    """The member stops, unless automatic membership can give it a new ID."""
    with Cluster(program, 3, flags=FLAGS + ["--initial-cluster-state=auto"]) as cluster:
        cluster.start()
        cluster.lead("m0")
        leader, member = cluster.members["m0"], cluster.members["m2"]
        wait_until(lambda: not any(m.told_status().isLearner for m in cluster.members.values()), "all members vote", every=0.1)
        former = member.told_status().header.member_id
        path = lose_vote(leader, member)
        # Another member's WAL is not this one's to discard.
        state = Path(member.stored, "wal", "state")
        state.write_bytes(Path(leader.stored, "wal", "state").read_bytes())
        check_refusal(member, path)
        state.unlink()
        member.flags.append("--initial-cluster-state=existing")
        check_refusal(member, path)
        member.flags.pop()
        member.launch()
        wait_until(lambda: (status := member.status()) and not status.isLearner and status.header.member_id not in (0, former), "the member rejoins", every=0.1)
        writes_resume(member)
        check(has(member, "last"), "an acknowledged write is lost")
