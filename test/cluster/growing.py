"""Adds, removes and restarts members while clients write: from one to three, five and three again; from one to two; a rolling restart.

Each client writes one key of its own after the other.  It repeats a write until it is acknowledged, and goes to the next member when one fails, as client
libraries do.  In the end all acknowledged writes must be there.  The test prints how long clients had to wait.

test/cluster/growing.py
"""
from __future__ import annotations

import signal

import pytest

from cluster import TIMERS_MS, Cluster
from node import PATIENCE, Client, Node, check, error_of, wait_until
from reconfiguration import QUIET, STEADY, Joiner, add, join, members, url
from writers import Writers, hashes_agree

pytestmark = [pytest.mark.slow, pytest.mark.busy]

ONE_ELECTION = 20.0             # how long one step may take: the machine may be slow, and its speed is not tested


# ---- 1, 3, 5, 3 ----

class Group:
    """The members by their ids, as an operator knows them."""

    def __init__(self, program: str) -> None:
        self.program, self.nodes = program, {}
        self.first = Node(program, QUIET + STEADY)
        client = Client(self.first.endpoint)
        self.nodes[members(client)[1].member_id] = self.first
        client.close()

    def grow(self, name: str) -> Joiner:
        others = {getattr(node, "name", "default"): url(node) for node in self.nodes.values()}
        client = Client(self.first.endpoint)
        try:
            node, number = join(self.program, self.first, name, others, client)
        finally:
            client.close()
        self.nodes[number] = node
        return node

    def leader(self) -> int:
        def known() -> int | None:
            for node in self.nodes.values():
                client = Client(node.endpoint)
                try:
                    found = error_free_leader(client)
                finally:
                    client.close()
                if found in self.nodes:
                    return found
            return None
        return wait_until(known, "there is a leader")

    def remove(self, number: int) -> Node:
        """Removes a member by a request to that member itself.  Its node ends by itself."""
        node = self.nodes[number]

        def removed() -> bool:
            client = Client(node.endpoint)
            try:
                problem = error_of(client.call, "Cluster/MemberRemove", client.message("MemberRemoveRequest", ID=number), timeout=10)
            finally:
                client.close()
            # An earlier attempt may have succeeded, and its answer was lost.
            return problem is None or "member not found" in problem[1] or "has been removed" in problem[1] or node.process.poll() is not None
        wait_until(removed, "it is removed", every=0.1)
        check(node.wait(PATIENCE) == 0, "it ended with status %s" % node.process.returncode)
        del self.nodes[number]
        return node

    def end(self, explain: bool) -> None:
        for node in self.nodes.values():
            if explain:
                node.explain()
            node.remove()


def error_free_leader(client: Client) -> int | None:
    import grpc
    try:
        return client.call("Maintenance/Status", client.message("StatusRequest"), timeout=2).leader
    except grpc.RpcError:
        return None


def test_one_three_five_three(program: str) -> None:
    """Members join as learners and are promoted when they are in sync (CLUSTER-20 to CLUSTER-24, CLUSTER-50).  Then the leader is removed, and a
    follower (CLUSTER-33)."""
    group, writers, gone, good = Group(program), None, [], False
    try:
        writers = Writers([group.first])
        writers.wait_progress("one member")
        for name in ("b", "c", "d", "e"):
            writers.nodes = writers.nodes + [group.grow(name)]
            writers.wait_progress("%s has joined" % name)
        for number in (group.leader(), None):
            number = number or next(x for x in group.nodes if x != group.leader())
            writers.forget(group.nodes[number])
            gone.append(group.remove(number))
            writers.wait_progress("%d members are left" % len(group.nodes))
        writers.finish()
        check(writers.longest < ONE_ELECTION, "a write took %.2f s" % writers.longest)
        check(len(group.nodes) == 3, "members: %s" % list(group.nodes))
        writers.all_is_there(group.nodes.values())
        hashes_agree(group.nodes.values())
        good = True
    finally:
        if writers and not good:
            writers.stopping.set()
            for thread in writers.threads:
                thread.join()
        for node in gone:
            node.remove()
        group.end(explain=not good)


# ---- 1, 2 ----

def test_one_two(program: str) -> None:
    """CLUSTER-24: a second voter counts as soon as it is added.  Until it is started, there is no quorum, and requests wait.  Then they go on."""
    with Node(program, QUIET + ["--election-timeout=%d" % TIMERS_MS]) as first:
        client = Client(first.endpoint)
        client.put(b"before", b"1")
        second = Joiner(program, "b", {"default": url(first)}, TIMERS_MS)
        writers = Writers([first])
        try:
            writers.wait_progress("one member")
            add(client, second.peer)
            problem = error_of(client.put, b"alone", b"1")
            check(problem is not None and problem[0] in ("UNAVAILABLE", "DEADLINE_EXCEEDED"), "a write without a quorum: %s" % (problem,))
            check(error_of(client.range, b"before", timeout=2) is not None, "a linearizable read without a quorum")
            check(client.range(b"before", serializable=True).count == 1, "serializable reads go on")
            check(not writers.lost_patience, "%s" % writers.lost_patience)
            second.start(PATIENCE)
            writers.wait_progress("the second has started")
            writers.nodes = [first, second]
            writers.wait_progress("through both")
            writers.finish()
            check(writers.gap > 1, "writes did not wait: the longest gap was %.2f s" % writers.gap)
            writers.all_is_there([first, second])
            hashes_agree([first, second])
        except BaseException:
            second.explain()
            raise
        finally:
            writers.stopping.set()
            for thread in writers.threads:
                thread.join()
            second.remove()
            client.close()


# ---- a rolling restart ----

def test_rolling_restart(program: str) -> None:
    """SIGTERM goes to each member in turn, to the leader last, and then to the new leader (CAT-89).  A client that turns to the next member waits
    no longer than an election takes."""
    with Cluster(program, 3, flags=QUIET) as cluster:
        cluster.start()
        writers = Writers(cluster.members.values())
        try:
            writers.wait_progress("three members")
            leader = cluster.wait_leader()
            for name in [x for x in cluster.members if x != leader] + [leader, None]:
                name = name or cluster.wait_leader()
                status = cluster.members[name].stop()
                check(status == -signal.SIGTERM, "%s ended with status %s" % (name, status))
                writers.wait_progress("%s is stopped" % name)
                cluster.start([cluster.members[name]])
                cluster.all_write(b"started")
        finally:
            writers.finish()
        check(writers.longest < ONE_ELECTION, "a write took %.2f s" % writers.longest)
        writers.all_is_there(cluster.members.values())
        cluster.hashes_agree()
