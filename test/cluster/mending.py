"""Clusters that mend themselves: a learner gets its vote, and a member with wrong data gets the right ones, without an operator.

test/cluster/mending.py
"""
from __future__ import annotations

import contextlib
import os
import re
import signal
import subprocess

import pytest

from bad_data import SOUND, alarms, begun, spoil
from cluster import Cluster, Member
from node import Client, Node, change_members, check, error_of, free_ports, wait_until
from reconfiguration import Joiner, add_until, error_free, members, put_until

pytestmark = pytest.mark.slow


def tell(ctl: str, node: Node, *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([ctl, "--endpoints", node.endpoint] + list(words), stdout=subprocess.PIPE, stderr=subprocess.PIPE, universal_newlines=True)


def learners(node: Node) -> set[int] | None:
    """Their ids, or None if the node does not answer."""
    def ask() -> set[int]:
        client = Client(node.endpoint)
        try:
            return {m.ID for m in members(client, linearizable=True)[0].values() if m.isLearner}
        finally:
            client.close()
    return error_free(ask)


def add_learner(ctl: str, node: Node, joiner: Joiner) -> int:
    """Until the others have been connected for long enough (CLUSTER-21)."""
    def tried() -> str | None:
        told = tell(ctl, node, "member", "add", joiner.name, "--learner", "--promote", "--peer-urls=http://127.0.0.1:%d" % joiner.peer)
        check(told.returncode == 0 or "unhealthy cluster" in told.stderr, told.stderr)
        return told.stdout
    return int(re.match("Member +([0-9a-f]+) added as learner", wait_until(tried, "the learner is added", every=0.2)).group(1), 16)


def kill_leader(cluster: Cluster) -> Member:
    """It stays down until the caller starts it."""
    leader = cluster.members[cluster.wait_leader()]
    leader.stop(signal.SIGKILL)
    return leader


def hand_over(node: Node, target: Member) -> None:
    """Has no effect unless the node leads."""
    with contextlib.closing(Client(node.endpoint)) as client:
        error_of(client.call, "Maintenance/MoveLeader", client.message("MoveLeaderRequest", targetID=target.told_status().header.member_id), 5)


def test_learner_gets_a_vote(program: str, ctl: str) -> None:
    """Whoever leads when it has caught up knows that it was added for that.  Another learner stays one."""
    with Cluster(program, 3, flags=["--max-learners=2"]) as cluster:
        cluster.start()
        nodes = list(cluster.members.values())
        others = {m.name: "http://127.0.0.1:%d" % m.routed for m in nodes}
        client = Client(nodes[0].endpoint)
        for i in range(100):
            client.put(b"k%03d" % i, b"v" * 1000)
        check(tell(ctl, nodes[0], "member", "add", "x", "--promote", "--peer-urls=http://127.0.0.1:1").returncode == 128, "a voter is to be promoted")
        stays = add_until(client, free_ports(1)[0], learner=True)
        others["stays"] = stays.peerURLs[0]
        client.close()
        joiner = Joiner(program, "late", others)
        try:
            new = add_learner(ctl, nodes[0], joiner)
            down = kill_leader(cluster)
            joiner.launch()
            wait_until(lambda: os.path.exists(os.path.join(joiner.stored, "wal")), "it joins")
            joiner.stop(signal.SIGKILL)
            joiner.launch()             # it may have its vote by now, and then the others need it
            cluster.start([down])
            wait_until(lambda: cluster.leader() or hand_over(joiner, nodes[0]), "a founder leads")      # the joiner may have been elected
            down = kill_leader(cluster)
            alive = next(m for m in nodes if m is not down)
            wait_until(lambda: learners(alive) == {stays.ID}, "it gets its vote, and the other learner none")
            joiner.wait_ready()
            put_until(joiner, b"voter", b"1")
            cluster.start([down])
            check(wait_until(lambda: learners(down), "the list is told") == {stays.ID} and new != stays.ID, "another list after a restart")
            reader = Client(joiner.endpoint)
            check(reader.range(b"k", b"l", count_only=True).count == 100, "it lacks keys")
            change_members(reader, "MemberRemove", reader.message("MemberRemoveRequest", ID=stays.ID))
            reader.close()
        except BaseException:
            joiner.explain()
            raise
        finally:
            joiner.remove()


# ---- wrong data ----

CHECKED = ["--corrupt-check-time=200ms", "--log-level=info"]
# What a member logs on its way back to the right data.
STEPS = ["data differs from the majority", "fetching a snapshot from a peer", "fetched a snapshot from a peer",
         "a received snapshot is being installed", "a received snapshot was installed"]
WELL = "data matches the majority again"


def spoiled(cluster: Cluster, name: str) -> Member:
    """Starts that member with wrong data."""
    member = cluster.members[name]
    member.stop()
    spoil(member)
    member.start()
    return member


def is_mended(cluster: Cluster, member: Member, seen: int = 0) -> None:
    """Checks that everybody can write again and has the same data, and that nothing is left behind.  seen: lines of the log that do not count."""
    wait_until(lambda: any(WELL in line for line in member.log()[seen:]), "%s has mended itself" % member.name)
    check(not os.path.exists(os.path.join(member.stored, "damaged")), "the damaged file is still there")
    cluster.all_write(b"after")
    check(alarms(member) == [], "there is an alarm")
    cluster.hashes_agree()
    client = Client(member.endpoint)
    check(client.range(b"a", serializable=True).kvs[0].value == SOUND, "it still has the wrong value")
    client.close()


def test_wrong_data_are_replaced(program: str) -> None:
    with begun(program, CHECKED) as cluster:
        cluster.lead("m0")
        is_mended(cluster, spoiled(cluster, "m2"))


def test_a_leader_hands_over_first(program: str) -> None:
    """Only m1 compares, and only while it leads.  So it is the leader that finds its own data wrong."""
    with begun(program, []) as cluster:
        cluster.members["m1"].flags += CHECKED
        member = spoiled(cluster, "m1")
        wait_until(lambda: member.logged(STEPS[0]) or cluster.lead("m1"), "it finds its own data wrong")
        is_mended(cluster, member)
        check(member.logged("it has found corruption"), "it has not handed over")


def test_killed_at_each_step(program: str) -> None:
    """The damaged file stays until the data are right."""
    with begun(program, CHECKED) as cluster:
        def killed_in_time(step: str) -> bool:
            """The repair ends 1 to 2 s after its last step, even if this process is stalled."""
            cluster.lead("m0")
            seen = len(cluster.members["m2"].log())
            member = spoiled(cluster, "m2")
            wait_until(lambda: any(step in line for line in member.log()[seen:]), "it says: %s" % step, every=0.0005)
            member.stop(signal.SIGKILL)
            has_ended = any(WELL in line for line in member.log()[seen:])
            check(has_ended or os.path.exists(os.path.join(member.stored, "damaged")), "the damaged file is gone")
            member.start()
            is_mended(cluster, member, seen)
            return not has_ended
        for step in STEPS:
            check(any(killed_in_time(step) for _ in range(3)), "the repair always ends before the kill after: %s" % step)


def test_the_others_need_it(program: str, ctl: str) -> None:
    """The leader dies for good while the member fetches its state.  The last sound member needs the log of the other one."""
    with begun(program, CHECKED) as cluster:
        cluster.lead("m0")
        member = spoiled(cluster, "m2")
        wait_until(lambda: member.logged(STEPS[0]), "it mends itself", every=0.0005)
        cluster.members["m0"].stop(signal.SIGKILL)
        wait_until(lambda: tell(ctl, cluster.members["m1"], "alarm", "disarm").returncode == 0, "the two commit something", every=0.1)
