"""Members that come and go: a cluster that grows by learners, loses its leader by removal, has a dead member replaced, and one
whose quorum is made again by force.

test/cluster/membership.py
"""
from __future__ import annotations

import contextlib
import os
import shutil
import signal
import socket
from types import TracebackType

import grpc
import pytest

from cluster import Cluster
from node import PATIENCE, Client, Node, change_members, check, error_of, free_ports, standing_still, wait_until
from reconfiguration import QUIET, STEADY, Joiner, add, add_until, error_free, join, members, put_until, start_without_data, url

pytestmark = pytest.mark.slow


class Three:
    """A cluster that begins with one member and grows to three."""

    def __init__(self, program: str) -> None:
        self.first = Node(program, QUIET + STEADY)
        self.nodes, self.ids = [self.first], []
        try:
            client = Client(self.first.endpoint)
            self.ids.append(members(client)[1].member_id)
            others = {"default": url(self.first)}
            for name in ("b", "c"):
                node, number = join(program, self.first, name, others, client)
                self.nodes.append(node)
                self.ids.append(number)
                others[name] = url(node)
            client.close()
        except BaseException:
            self.end()
            raise

    def __enter__(self) -> Three:
        return self

    def __exit__(self, kind: type[BaseException] | None, value: BaseException | None, trace: TracebackType | None) -> None:
        if kind is not None:
            for node in self.nodes:
                node.explain()
        self.end()

    def end(self) -> None:
        for node in self.nodes:
            node.remove()

    def leader(self) -> int:
        """Returns the place of the member that all living ones take for their leader."""
        def look() -> int | None:
            seen = set()
            for node in self.nodes:
                if node.process is None or node.process.poll() is not None:
                    continue
                client = Client(node.endpoint)
                seen.add(client.call("Maintenance/Status", client.message("StatusRequest"), timeout=2).leader)
                client.close()
            return seen.pop() + 1 if len(seen) == 1 and seen != {0} else None
        return self.ids.index(wait_until(lambda: error_free(look), "there is a leader") - 1)


def test_leader_is_removed(program: str) -> None:
    """CLUSTER-33, CLUSTER-34: the leader answers the request that removes it.  A moment later it ends with status 0.  If it is started again, it
    ends again."""
    with Three(program) as three:
        for node in three.nodes:
            put_until(node, b"key-%d" % node.peer, b"1")
        place = three.leader()
        leader, number = three.nodes[place], three.ids[place]
        client = Client(leader.endpoint)
        change_members(client, "MemberRemove", client.message("MemberRemoveRequest", ID=number))
        client.close()
        check(leader.wait(PATIENCE) == 0, "it ended with status %s" % leader.process.returncode)
        rest = [x for x in three.nodes if x is not leader]
        for node in rest:
            put_until(node, b"after", b"%d" % node.peer)
        client = Client(rest[0].endpoint)
        check(number not in members(client, linearizable=True)[0], "it is still listed")
        for node in three.nodes:
            check(client.range(b"key-%d" % node.peer).count == 1, "a key is lost")
        client.close()
        leader.launch()
        check(leader.wait(PATIENCE) == 0, "started again it ended with status %s" % leader.process.returncode)
        leader.tells("permanently removed from the cluster", "it does not say why")


def test_dead_member_is_replaced(program: str) -> None:
    """CAT-84, BOOT-23: a dead member cannot come back under its old id with an empty directory.  It has to be removed and added again."""
    with Three(program) as three:
        place = (three.leader() + 1) % 3
        dead, number = three.nodes[place], three.ids[place]
        alive = three.nodes[(place + 1) % 3]
        names = {"default": three.nodes[0], "b": three.nodes[1], "c": three.nodes[2]}
        own = [n for n, x in names.items() if x is dead][0]
        others = {n: url(x) for n, x in names.items() if x is not dead}
        dead.stop(signal.SIGKILL)
        shutil.rmtree(dead.stored)
        for i in range(20):
            put_until(alive, b"k%d" % i, b"v")
        again = Joiner(program, own, others, directory=dead.directory, ports=(dead.client, dead.peer))
        again.launch()
        check(again.wait(PATIENCE) == 1, "an empty directory was taken")
        again.tells("has already been bootstrapped", "it does not say why: %s" % again.log()[-2:])
        client = Client(alive.endpoint)
        change_members(client, "MemberRemove", client.message("MemberRemoveRequest", ID=number))
        for node in three.nodes:
            if node is not dead:
                put_until(node, b"removed", b"1")       # it has applied the removal, so both give the same reason
        # A member that was not added is refused.
        again.launch()
        check(again.wait(PATIENCE) == 1 and again.logged("member count is unequal"), "it joined without being added")
        new = add_until(client, dead.peer)          # when two of two are connected
        again.start(PATIENCE)
        three.nodes.append(again)
        check(new.ID != number, "the old id")
        put_until(again, b"new", b"member")
        reader = Client(again.endpoint)
        check(reader.range(b"k", b"l", count_only=True).count == 20, "it has not caught up")
        reader.close()
        client.close()


def test_running_member_is_replaced(program: str) -> None:
    """A member is removed while it runs, and its successor is added with the same URL at once.  The others meet the old member there first.  They must
    not leave the URL alone for long after that."""
    with Three(program) as three:
        place = (three.leader() + 1) % 3
        old, number = three.nodes[place], three.ids[place]
        others = {n: url(x) for n, x in zip(("default", "b", "c"), three.nodes) if x is not old}
        client = Client(three.nodes[(place + 1) % 3].endpoint)
        change_members(client, "MemberRemove", client.message("MemberRemoveRequest", ID=number))
        add_until(client, old.peer)
        check(old.wait(PATIENCE) == 0, "the removed member does not end")
        shutil.rmtree(old.stored)
        successor = Joiner(program, "successor", others, directory=old.directory, ports=(old.client, old.peer))
        three.nodes.append(successor)
        successor.start(15)                     # this limit is the assertion
        put_until(successor, b"new", b"member")
        client.close()


def test_followers_are_removed(program: str) -> None:
    """CLUSTER-33: one removed follower runs, and another one is down when it is removed.  The others tell it when it connects."""
    with Three(program) as three:
        place = three.leader()
        leader, rest = three.nodes[place], [i for i in range(3) if i != place]
        down, runs = three.nodes[rest[0]], three.nodes[rest[1]]
        put_until(leader, b"k", b"v")
        client = Client(leader.endpoint)
        down.stop()
        for i in rest:
            change_members(client, "MemberRemove", client.message("MemberRemoveRequest", ID=three.ids[i]))
        check(runs.wait(PATIENCE) == 0, "the one that runs ended with status %s" % runs.process.returncode)
        down.launch()
        check(down.wait(PATIENCE) == 0, "the one that was down ended with status %s" % down.process.returncode)
        down.tells("permanently removed from the cluster", "it does not say why")
        client.put(b"k", b"alone")
        client.close()


@pytest.mark.parametrize("gets_entries", [True, False], ids=["with-last-message", "without-last-message"])
def test_removed_through_itself(program: str, gets_entries: bool) -> None:
    """CLUSTER-33, CLUSTER-34: a follower answers the request that removes it, also if it learns of its removal only when the others refuse it.  It
    does not apply any later entries, and its open calls fail when it stops."""
    with Cluster(program, 3, flags=QUIET + ["--strict-reconfig-check=false"]) as cluster:
        cluster.start()
        cluster.all_write(b"k")
        stays = cluster.members[cluster.wait_leader()]
        goes = next(node for node in cluster.members.values() if node is not stays)
        client = Client(goes.endpoint)
        before, header = members(client, linearizable=True)
        with standing_still(*([] if gets_entries else goes.titled("peer entries from"))):
            left = client.call("Cluster/MemberRemove", client.message("MemberRemoveRequest", ID=header.member_id)).members
        check(sorted(m.ID for m in left) == sorted(set(before) - {header.member_id}), "listed: %s" % left)
        put = client.begin("KV/Put", client.message("PutRequest", key=b"k", value=b"lost"))
        check(goes.wait(PATIENCE) == 0, "it ended with status %s" % goes.process.returncode)
        told = put.exception()
        # "server stopped", or an error of the client library if the connection ended before
        check(told is not None and told.code() == grpc.StatusCode.UNAVAILABLE and "timed out" not in told.details(), "what it had under way: %s" % told)
        client.close()
        put_until(stays, b"k", b"still")


class Founder(Joiner):
    """One of the members with which a cluster begins."""

    def argv(self) -> list[str]:
        words = super().argv()
        words[words.index("existing")] = "new"
        return words


def test_lost_data_do_not_found_anew(program: str) -> None:
    """BOOT-21, CAT-90: a founder has lost its directory and founds the same cluster again.  It must not vote, because it has forgotten its
    earlier vote."""
    names = ["a", "b", "c"]
    nodes = [Founder(program, name, {}) for name in names]
    for node in nodes:
        node.others = {n: url(x) for n, x in zip(names, nodes)}
    try:
        for node in nodes:
            node.launch()
        for node in nodes:
            node.wait_ready(PATIENCE)
            put_until(node, b"k", b"v")
        nodes[0].stop(signal.SIGKILL)
        nodes[0].flags = ["--log-level=info"]
        start_without_data(nodes[0])
        check(nodes[0].process.returncode == 1, "it ended with status %s" % nodes[0].process.returncode)
        check(nodes[0].logged("has already been bootstrapped, but its data is missing: mount its volume, or remove and re-add the member"),
              "it does not say why, and what to do")
        # It asks the others before it makes any file.
        check(not os.path.exists(os.path.join(nodes[0].stored, "wal")), "it has begun a log")
        put_until(nodes[1], b"k", b"still")
        # If all members have their data and start at once, they go on as before.
        for node in nodes[1:]:
            node.stop(signal.SIGKILL)
        for node in nodes[1:]:
            node.launch()
        put_until(nodes[2], b"k", b"again")
    except BaseException:
        for node in nodes:
            node.explain()
        raise
    finally:
        for node in nodes:
            node.remove()


def test_founders_do_not_wait_for_each_other(program: str) -> None:
    """A founder that still asks the others says so at once.  It does not take those that are stalled for absent."""
    ports = free_ports(6)
    with contextlib.ExitStack() as silent:
        for port in ports[2:]:
            silent.enter_context(socket.create_server(("127.0.0.1", port)))         # a server that accepts connections and never answers
        names = ["m%d=http://127.0.0.1:%d" % (i, port) for i, port in enumerate(ports[1:])]
        with Node(program, ["--name=m0", "--initial-cluster=" + ",".join(names)], ports=ports[:2], start=False) as founder:
            founder.launch()

            def connected() -> socket.socket | None:
                try:
                    return socket.create_connection(("127.0.0.1", founder.peer))
                except OSError:
                    return None
            with wait_until(connected, "it listens for members") as asker:
                asker.settimeout(PATIENCE)
                asker.sendall(b"GET /members HTTP/1.1\r\nHost: x\r\n\r\n")
                with contextlib.suppress(ConnectionResetError):
                    check(asker.recv(12) in (b"", b"HTTP/1.1 503"), "it has something to tell")
            founder.tells("accepts connections and may have data", "it does not say why it waits")
            check(not founder.logged("starting a new cluster"), "it bootstraps next to members that do not respond")
            silent.close()
            founder.tells("starting a new cluster", "it waits for members that are not there")


def test_who_waits_for_others_says_so(program: str) -> None:
    """BOOT-25: clients get no answer before a majority runs.  So the log tells the reason."""
    ports = free_ports(4)
    names = ["m%d=http://127.0.0.1:%d" % (i, port) for i, port in enumerate(ports[1:])]
    with Node(program, QUIET + ["--name=m0", "--initial-cluster=" + ",".join(names)], ports=ports[:2], start=False) as server:
        server.launch()
        wait_until(lambda: server.logged("there is no leader yet"), "it says that it has no leader")
        server.tells('"url":"http://127.0.0.1:%d"' % ports[2], "it does not say whom it cannot reach")


def write_fails(client: Client) -> bool:
    return error_of(client.put, b"no", b"quorum", timeout=1) is not None


def force(server: Node, number: int) -> Client:
    """Ends the node and starts it with --force-new-cluster."""
    server.stop(number)
    server.flags = QUIET + ["--force-new-cluster"]
    server.start(PATIENCE)
    return Client(server.endpoint)


def crash_keeps_members(server: Node) -> None:
    """The node still runs with --force-new-cluster, and its cluster grows.  When it recovers from a crash, the new member stays."""
    client = Client(server.endpoint)
    new = add(client, *free_ports(1), learner=True).ID
    client.close()
    old = server.of_kind("applier")
    os.kill(old[0], signal.SIGKILL)
    wait_until(lambda: server.of_kind("applier") not in ([], old), "the node recovers")
    server.wait_ready()
    client = Client(server.endpoint)
    check(new in members(client, linearizable=True)[0], "the new member is gone")
    client.call("Cluster/MemberRemove", client.message("MemberRemoveRequest", ID=new))
    client.close()


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL], ids=["stopped", "killed"])
def test_one_survivor(program: str, number: int) -> None:
    """BOOT-37, CAT-91: a cluster of one member remains, with the same ids and everything that was acknowledged.  Then it starts without the flag."""
    absent = free_ports(2)          # of members that are never started
    with Node(program, QUIET) as server:
        client = Client(server.endpoint)
        for i in range(200):
            client.put(b"k%03d" % i, b"v%d" % i)
        before, header = members(client)
        add(client, absent[0], learner=True)
        # A learner does not count for the quorum.  A new voter counts at once (CLUSTER-24).
        client.put(b"with", b"learner")
        add(client, absent[1])
        wait_until(lambda: write_fails(client), "a write without a quorum fails")
        check(len(members(client)[0]) == 3, "members: %s" % members(client)[0])
        client.close()
        for again in (False, True):
            client = force(server, number)
            after, new_header = members(client, linearizable=True)
            check(list(after) == list(before), "members after: %s" % after)
            check((new_header.cluster_id, new_header.member_id) == (header.cluster_id, header.member_id), "other ids")
            check(client.range(b"k", b"l", count_only=True).count == 200, "keys are lost")
            check(client.range(b"with").kvs[0].value == b"learner", "a key is lost")
            client.put(b"again", b"%d" % again)
            client.close()
        crash_keeps_members(server)
        server.stop()
        server.flags = QUIET
        server.start(PATIENCE)
        client = Client(server.endpoint)
        check(client.range(b"again").kvs[0].value == b"1", "a key is lost")
        # The id of a removed member is never used again (CLUSTER-32).  Its URL may be.
        check(add(client, absent[0], learner=True).ID not in before, "its own id")
        client.close()


@pytest.mark.smoke
def test_a_log_of_many_changes(program: str) -> None:
    """Many members are added and removed.  A restart must be able to read that log at any time."""
    ports = free_ports(12)
    with Node(program, ["--max-learners=3"]) as server:
        client = Client(server.endpoint)
        for round_ in range(4):
            for i in range(3):
                new = add(client, ports[3 * round_ + i], learner=True)    # with the same URL within one second the member would get the same id
                client.put(b"r%d" % round_, b"%d" % i)
                if i < 2:
                    client.call("Cluster/MemberRemove", client.message("MemberRemoveRequest", ID=new.ID))
            wanted = set(members(client)[0])
            client.close()
            server.stop(signal.SIGKILL if round_ % 2 == 0 else signal.SIGTERM)
            server.start(PATIENCE)
            client = Client(server.endpoint)
            check(set(members(client)[0]) == wanted, "members after a restart")
            client.call("Cluster/MemberRemove", client.message("MemberRemoveRequest", ID=new.ID))
            check(len(members(client)[0]) == 1, "one is left")
            server.tells('"change":"removed","member-id":"%x"' % new.ID, "the log does not tell who was removed")
        client.close()
