"""Two histories never merge: after lost volumes, rolled-back volumes, restores and --force-new-cluster.

test/cluster/identity.py
"""
from __future__ import annotations

import contextlib
import os
import random
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterable

import pytest

from cluster import Cluster, Member
from node import Client, Node, check, error_of, kill_together, wait_until
from reconfiguration import MISMATCH, STEADY, common_history, join, url
from witnesses import Witness, two

pytestmark = pytest.mark.slow


def tool(program: str, name: str) -> str:
    return os.path.join(os.path.dirname(program), name)


def ctl(node: Node, *words: str, succeeds: bool = True) -> str:
    done = subprocess.run([tool(node.program, "rusdctl"), "--endpoints", node.endpoint, *words], capture_output=True, text=True, check=False)
    check(done.returncode == 0 or not succeeds, "rusdctl %s: %s" % (" ".join(words), done.stderr))
    return done.stdout + done.stderr


def write(node: Node, prefix: str, count: int = 1) -> set[bytes]:
    written = {b"%s/%d" % (prefix.encode(), n) for n in range(count)}
    with contextlib.closing(Client(node.endpoint)) as client:
        for key in written:
            wait_until(lambda k=key: error_of(client.put, k, b"x") is None, "a write succeeds")
    return written


def expect_keys(node: Node, expected: set[bytes]) -> None:
    with contextlib.closing(Client(node.endpoint)) as client:
        found = {kv.key for kv in client.range(b"\0", b"\0").kvs}
    check(found == expected, "missing: %s; unexpected: %s" % (sorted(expected - found), sorted(found - expected)))


def expect_mismatch(nodes: Iterable[Node]) -> None:
    for node in nodes:
        wait_until(lambda n=node: MISMATCH in ctl(n, "--dial-timeout=1s", "--command-timeout=1s", "endpoint", "status", "-w", "table", succeeds=False),
                   "endpoint status shows the mismatch", every=0.1)
        node.tells(MISMATCH, "the server log does not report the mismatch")


def wipe(nodes: Iterable[Node]) -> None:
    for node in nodes:
        node.stop(signal.SIGKILL)
        shutil.rmtree(node.data, ignore_errors=True)


def force(node: Node) -> None:
    node.stop()
    node.flags.append("--force-new-cluster")
    node.start()


def restore(member: Member, snapshot: str, *options: str) -> None:
    words = member.argv()
    flags = [flag + "=" + words[words.index(flag) + 1] for flag in ("--name", "--data-dir", "--initial-cluster", "--initial-advertise-peer-urls")]
    ctl(member, "snapshot", "restore", snapshot, *flags, *options)


def save(node: Node, path: str) -> str:
    ctl(node, "snapshot", "save", path)
    return path


def isolate(cluster: Cluster, member: Member) -> None:
    for name in cluster.members.keys() - {member.name}:
        cluster.router.rule(name, member.name, cut="reset")
        cluster.router.rule(member.name, name, cut="reset")


@pytest.mark.parametrize("leads, runs, new_writes", [(True, False, 40), (False, False, 1), (True, True, 1), (False, True, 40)],
                         ids=["stopped-leader", "stopped-follower", "partitioned-leader", "partitioned-follower"])
def test_two_volumes_lost(program: str, leads: bool, runs: bool, new_writes: int) -> None:
    """The survivor was leader or follower, is stopped or partitioned meanwhile, and has the longer or the shorter Raft log."""
    with Cluster(program, 3, 1) as cluster:
        cluster.start()
        common_history(cluster.members.values())
        leader = cluster.wait_leader()
        survivor, *others = sorted(cluster.members.values(), key=lambda m: (m.name == leader) != leads)
        old = write(survivor, "old", 10)
        if runs:
            isolate(cluster, survivor)
        else:
            survivor.stop()
        wipe(others)
        cluster.start(others)
        new = write(others[0], "new", new_writes)
        if runs:
            cluster.heal()
        else:
            survivor.launch()
            cluster.know()
        expect_mismatch(cluster.members.values())
        check(not survivor.healthy(1), "the survivor is healthy without a quorum")
        new |= write(others[1], "later")
        for member in others:
            expect_keys(member, new)
        wipe(others)
        force(survivor)
        expect_keys(survivor, old)


def test_two_incomplete_bootstraps(program: str) -> None:
    """Neither cluster has had all its members, so neither has a history id."""
    with Cluster(program, 3) as cluster:
        first, second, third = cluster.members.values()
        cluster.start([first, second])
        write(first, "old", 5)
        first.stop(signal.SIGKILL)
        wipe([second])
        cluster.start([second, third])
        new = write(second, "new", 20)
        first.launch()
        expect_mismatch(cluster.members.values())
        check(not first.healthy(1), "the member of the first bootstrap serves")
        expect_keys(third, new)


def test_founder_loses_its_volume(program: str) -> None:
    """A cluster has grown from one member, whose unchanged flags bootstrap a second cluster."""
    with Node(program, STEADY) as founder, contextlib.closing(Client(founder.endpoint)) as client:
        with join(program, founder, "second", {"default": url(founder)}, client)[0] as second:
            old = write(second, "old", 20)
            before = common_history([founder, second])
            second.stop()
            wipe([founder])
            founder.start()
            new = write(founder, "new")
            check(common_history([founder]) != before, "the second bootstrap has the same history id")
            second.launch()
            expect_mismatch([second, founder])
            expect_keys(founder, new)
            force(second)
            expect_keys(second, old)


@pytest.mark.parametrize("new_writes", [1, 40])
def test_majority_rolled_back(program: str, new_writes: int) -> None:
    """Both branches have the same history id, and usually the same election term."""
    with Cluster(program, 3) as cluster:
        cluster.start()
        survivor, *others = members = list(cluster.members.values())
        common_history(members)
        for member in members:
            member.stop(signal.SIGKILL)
        for member in others:
            shutil.copytree(member.data, member.data + ".old")
        cluster.start()
        lost = write(survivor, "lost", 10)
        kill_together(others, random.Random(0))
        wipe(others)
        term = survivor.told_status().raftTerm
        survivor.stop()
        for member in others:
            os.rename(member.data + ".old", member.data)
        cluster.start(others)
        # A member with a higher term would not follow the leader.  It would wait instead of stopping.
        while others[0].told_status().raftTerm < term:
            for member in others:
                cluster.lead(member.name)
        new = write(others[0], "new", new_writes)
        survivor.launch()
        check(survivor.wait() == 1 and survivor.logged("history has diverged: this member may hold acknowledged writes"), "the diverged member does not say so")
        for member in others:
            expect_keys(member, new)
        wipe(others)
        force(survivor)
        expect_keys(survivor, lost)


def test_restores(program: str) -> None:
    """Only members that were restored from the same snapshot, with the same options, form a cluster."""
    with Cluster(program, 3) as cluster:
        cluster.start()
        third, *restored = members = list(cluster.members.values())
        before = common_history(members)
        keys = write(third, "saved", 5)
        snapshot = save(third, os.path.join(cluster.directory, "first.db"))
        write(third, "saved")
        later = save(third, os.path.join(cluster.directory, "later.db"))
        wipe(restored)
        for member in restored:
            restore(member, snapshot)
        cluster.start(restored)
        expect_mismatch(members)
        check(common_history(restored) != before, "the restored cluster has the old history id")
        for source in ([later], [snapshot, "--bump-revision=1000", "--mark-compacted"]):
            wipe([third])
            restore(third, *source)
            third.launch()
            expect_mismatch([third])
        wipe([third])
        restore(third, snapshot)
        third.start()
        common_history(members)
        for member in members:
            expect_keys(member, keys)
            wait_until(lambda m=member: not m.told_status().errors, "the mismatch is no longer reported", every=0.2)


@pytest.mark.smoke
def test_restored_control_is_lost(program: str) -> None:
    """A restored member never starts empty, although its WAL has no entry that would reveal the loss."""
    with Cluster(program, 1) as cluster:
        cluster.start()
        member, = cluster.members.values()
        keys = write(member, "saved", 5)
        snapshot = save(member, os.path.join(cluster.directory, "saved.db"))
        control = os.path.join(member.stored, "control")
        for copy in (0, 1):
            wipe([member])
            restore(member, snapshot)
            with open(control, "r+b") as file:
                file.seek(copy * os.path.getsize(control) // 2)
                file.write(bytes(64))
            member.start()
            expect_keys(member, keys)
        wipe([member])
        restore(member, snapshot)
        os.unlink(control)
        member.launch()
        check(member.wait() == 1 and member.logged("cannot rebuild the data file"), "the member does not refuse to start")


def test_restore_next_to_a_witness(program: str) -> None:
    """One of two members is restored, while the other one continues with the vote of the witness."""
    with Witness(tool(program, "rusd_witness")) as witness, two(program, witness.url) as cluster:
        kept, restored = cluster.members.values()
        common_history([kept, restored])
        snapshot = save(kept, os.path.join(cluster.directory, "saved.db"))
        cluster.lead(kept.name)
        wipe([restored])
        keys = write(kept, "alone") | {b"k"}
        restore(restored, snapshot)
        restored.launch()
        expect_mismatch([kept, restored])
        expect_keys(kept, keys)


def test_forced_cluster(program: str) -> None:
    """A former member exits.  A new member replays both history entries.  The archive of the old history is not continued."""
    with tempfile.TemporaryDirectory() as archive, Cluster(program, 2, flags=["--archive-dir", archive, "--archive-timeout=1s"]) as cluster:
        cluster.start()
        forced, former = cluster.members.values()
        before = common_history([forced, former])
        keys = write(forced, "before", 5)
        wait_until(lambda: "history-" + before.zfill(16) in os.listdir(archive), "the archive names the history")
        former.stop()
        forced.stop()
        archived = sorted(os.listdir(archive))
        force(forced)
        check(common_history([forced]) != before, "the forced cluster has the old history id")
        keys |= write(forced, "after")
        forced.tells("belongs to another history", "the archive of the old history is not refused")
        wait_until(lambda: forced.metrics()['rusd_condition{condition="archive-stopped"}'], "the member reports that archiving has stopped")
        refusal = "refused-%016x" % forced.told_status().header.cluster_id
        check(sorted(os.listdir(archive)) == sorted(archived + [refusal]), "the archive has changed")
        former.launch()
        former.wait()
        check(former.logged("permanently removed") and os.listdir(former.stored), "the former member does not exit and keep its data")
        with contextlib.closing(Client(forced.endpoint)) as client, join(program, forced, "new", {forced.name: url(forced)}, client)[0] as new:
            common_history([forced, new])
            expect_keys(new, keys)
            check(not new.logged(MISMATCH), "a joining member has reported a mismatch")
