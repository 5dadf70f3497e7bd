"""Locks and elections while members, holders and leases come and go: one at a time, and nothing is left behind.

Every second client is the other one: rusdctl too, or etcdctl ($ETCDCTL).  --server .../etcd asks etcd.

test/regress/lock.py
"""
from __future__ import annotations

import concurrent.futures
import contextlib
import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from typing import Any

import pytest

from cluster import TIMERS_MS, Cluster
from node import PATIENCE, Client, Node, alive, check, children_of, send, standing_still, wait_until
from running import Running, endpoints_of

pytestmark = [pytest.mark.quick, pytest.mark.pooled, pytest.mark.cluster(seed=None)]

SHORT = "--ttl=8"               # longer than a process may stand still


class Place:
    """The cluster, both clients, and what there is of keys and leases."""

    def __init__(self, cluster: Cluster, ctl: str, other: str) -> None:
        self.cluster, self.ctl, self.other = cluster, ctl, other
        self.endpoints = endpoints_of(cluster)

    def call(self, method: str, message: str, **fields: Any) -> Any:
        client = Client(self.endpoints[0])
        try:
            return client.call(method, client.message(message, **fields))
        finally:
            client.close()

    def keys(self, name: str) -> list[str]:
        """Of those who hold the lock or wait for it, the oldest first."""
        kvs = self.call("KV/Range", "RangeRequest", key=name.encode() + b"/", range_end=name.encode() + b"0").kvs
        return [kv.key.decode() for kv in sorted(kvs, key=lambda kv: kv.create_revision)]

    def leases(self) -> set[str]:
        return {"%x" % x.ID for x in self.call("Lease/LeaseLeases", "LeaseLeasesRequest").leases}

    def revoke(self, key: str) -> None:
        self.call("Lease/LeaseRevoke", "LeaseRevokeRequest", ID=int(key.rsplit("/", 1)[1], 16))

    def lock(self, name: str, *words: str, by: str | None = None) -> Running:
        """A client that waits for the lock; returns when its key is there."""
        before = len(self.keys(name))
        running = Running(by or self.ctl, self.endpoints, "lock", name, *words)
        wait_until(lambda: len(self.keys(name)) > before, "it waits for the lock: %s" % running.complaints)
        return running

    def left_nothing(self, key: str) -> None:
        check(key not in self.keys(key.rsplit("/", 1)[0]) and key.rsplit("/", 1)[1] not in self.leases(), "%s is left behind" % key)


@pytest.fixture(params=[pytest.param("ctl", id="rusdctl"), pytest.param("etcdctl", marks=[pytest.mark.manual, pytest.mark.clients])])
def place(request, cluster, ctl):
    return Place(cluster, ctl, request.getfixturevalue(request.param))


def end(command: Running, status: int = 0, complaint: str | None = None) -> None:
    command.process.send_signal(signal.SIGINT)
    got = command.ended()
    check((got, command.complaints) == (status, [complaint] if complaint else []), "ended with %s %s" % (got, command.complaints))


def test_waiter_without_a_key_runs_nothing(cluster: Cluster, ctl: str, directory: str) -> None:
    place = Place(cluster, ctl, ctl)
    with place.lock("n", "--ttl=600") as holder, place.lock("n", "--ttl=600", "touch", directory + "/ran") as waiter:
        for key in reversed(place.keys("n")):
            place.call("KV/DeleteRange", "DeleteRangeRequest", key=key.encode())
        assert (waiter.ended(), waiter.complaints) == (1, ["Error: session expired"])
        assert not os.path.exists(directory + "/ran")
        assert (holder.ended(), holder.complaints) == (1, ["Error: session expired"])


def test_one_at_a_time(place: Place) -> None:
    """A directory can be made once: a program that finds it there is not alone."""
    with tempfile.TemporaryDirectory(prefix="rusd-test.") as directory:
        script = 'mkdir "$0/held" && echo $ETCD_LOCK_REV >>"$0/log" && rmdir "$0/held"'

        def work(number: int) -> None:
            for turn in range(5):
                with Running([place.ctl, place.other][(number + turn) % 2], place.endpoints, "lock", "one", "--", "sh", "-c", script, directory) as command:
                    check(command.ended() == 0, "%s" % command.complaints)
        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            for done in [pool.submit(work, n) for n in range(6)]:
                done.result()
        with open(os.path.join(directory, "log"), encoding="ascii") as log:
            revisions = [int(line) for line in log]
    check(len(revisions) == 30 and revisions == sorted(set(revisions)), "each holder has a later revision: %s" % revisions)
    check(not place.keys("one"), "keys are left: %s" % place.keys("one"))


def test_interrupted(place: Place) -> None:
    """Who holds the lock and who waits for it leave neither key nor lease."""
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        with place.lock("i") as holder, place.lock("i") as waiter:
            first, second = place.keys("i")
            holder.printed(first)
            waiter.process.send_signal(number)
            check((waiter.ended(), waiter.lines, waiter.complaints) == (1, [], ["Error: context canceled"]), "%s" % waiter.complaints)
            place.left_nothing(second)
            holder.process.send_signal(number)
            check((holder.ended(), holder.lines, holder.complaints) == (0, [first, ""], []), "%s %s" % (holder.lines, holder.complaints))
            place.left_nothing(first)


def test_who_waits_ends_first(place: Place) -> None:
    """The end of one in the middle gives the lock to nobody."""
    with place.lock("m", by=place.other) as holder, place.lock("m") as middle, place.lock("m") as last:
        keys = place.keys("m")
        holder.printed(keys[0])             # etcdctl fails if it is interrupted earlier
        end(middle, 1, "Error: context canceled")
        wait_until(lambda: place.keys("m") == [keys[0], keys[2]], "the key is gone")
        check(last.lines == [], "two have the lock: %s" % last.lines)
        end(holder)
        last.printed(keys[2])
        end(last)


def test_holder_dies(place: Place) -> None:
    """Its lease runs out, with the process that renewed it."""
    with place.lock("d", SHORT) as holder, place.lock("d", by=place.other) as waiter:
        first, second = place.keys("d")
        holder.printed(first)
        holder.process.kill()
        waiter.printed(second)
        place.left_nothing(first)
        end(waiter)


def test_lease_is_lost(place: Place) -> None:
    """Who held the lock, or waited, is told."""
    with place.lock("l", SHORT) as holder, place.lock("l", SHORT) as waiter:
        first, second = place.keys("l")
        holder.printed(first)
        for command, key in ((waiter, second), (holder, first)):
            place.revoke(key)
            check((command.ended(), command.complaints) == (1, ["Error: session expired"]), "%s" % command.complaints)


# Prints the IDs of the program, of a child, and of an orphan in another session.  Each waits for a signal.
FAMILY = 'echo $$; sleep 600 & echo $!; (setsid sleep 600 & echo $!); trap "exit $0" TERM; echo ready; wait'


@contextlib.contextmanager
def family_under_lock(ctl: str, endpoint: str, *words: str, status: int = 0) -> Iterator[tuple[Running, list[int]]]:
    with Running(ctl, [endpoint], "lock", "p", *words, "--", "sh", "-c", FAMILY, str(status)) as holder:
        holder.printed("ready")
        family = [int(line) for line in holder.lines[:-1]]
        try:
            assert len(family) == 3 and all(map(alive, family))
            yield holder, family
        finally:
            send(filter(alive, family), signal.SIGKILL)


def all_end(family: list[int]) -> None:
    wait_until(lambda: not any(map(alive, family)), "the program and its descendants end")


@pytest.mark.parametrize("status, result", [(0, (1, "Error: session expired")), (7, (7, "Error: exit status 7"))])
def test_program_ends_with_its_lease(node: Node, ctl: str, status: int, result: tuple[int, str]) -> None:
    with family_under_lock(ctl, node.endpoint, SHORT, status=status) as (holder, family), contextlib.closing(Client(node.endpoint)) as client:
        client.call("Lease/LeaseRevoke", client.message("LeaseRevokeRequest", ID=client.range(b"p/", b"p0").kvs[0].lease))
        all_end(family)
        assert (holder.ended(), holder.complaints) == (result[0], ["the lock is lost: sent SIGTERM to the program", result[1]])


def test_key_is_deleted(node: Node, ctl: str) -> None:
    """Only that ends a holder.  A new value, a compaction and a restart do not."""
    with family_under_lock(ctl, node.endpoint, "--ttl=600") as (holder, family), Running(ctl, [node.endpoint], "lock", "q", "--ttl=600") as bare, \
            Running(ctl, [node.endpoint], "elect", "r", "me") as leader:
        bare.printed("")
        leader.printed("me")
        with contextlib.closing(Client(node.endpoint)) as client:
            for kv in client.range(b"p/", b"r0").kvs:
                client.call("KV/Put", client.message("PutRequest", key=kv.key, value=b"new", ignore_lease=True))
            client.put(b"other", b"")
            client.call("KV/Compact", client.message("CompactionRequest", revision=client.put(b"other", b"").header.revision))
        node.stop(signal.SIGKILL)
        node.start()
        wait_until(lambda: node.metrics()["etcd_debugging_mvcc_watcher_total"] == 3, "all watch their keys again")
        assert all(map(alive, family)) and [command.process.poll() for command in (holder, bare, leader)] == [None] * 3
        with contextlib.closing(Client(node.endpoint)) as client:
            assert client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=b"p/", range_end=b"r0")).deleted == 3
            all_end(family)
            assert (holder.ended(), holder.complaints) == (1, ["the lock is lost: sent SIGTERM to the program", "Error: session expired"])
            assert (bare.ended(), bare.complaints) == (1, ["Error: session expired"])
            assert (leader.ended(), leader.complaints) == (1, ["Error: elect: session expired"])
            assert not client.call("Lease/LeaseLeases", client.message("LeaseLeasesRequest")).leases


@pytest.mark.parametrize("setup, wait, farewell", [
    ("SIG_DFL", "pause()", []),
    ("lambda *_: exit(print('term'))", "import threading; threading.Event().wait()", ["term"]),
    ("SIG_DFL); pthread_sigmask(SIG_BLOCK, [SIGTERM]", "sigwait([SIGTERM]); print('term')", ["term"])], ids=["default", "handler", "sigwait"])
def test_first_process_of_a_namespace(node: Node, ctl: str, setup: str, wait: str, farewell: list[str]) -> None:
    """It is killed only if it would never see SIGTERM."""
    unshare = ["unshare", "--user", "--pid", "--fork"]
    if subprocess.run([*unshare, "true"], capture_output=True).returncode != 0:
        pytest.skip("needs PID namespaces")
    script = "from signal import *; signal(SIGTERM, %s); print('ready', flush=True); %s" % (setup, wait)
    with Running(ctl, [node.endpoint], "lock", "p", "--ttl=600", "--", *unshare, sys.executable, "-c", script) as holder, contextlib.closing(Client(node.endpoint)) as client:
        holder.printed("ready")
        client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=b"p/", range_end=b"p0"))
        assert holder.ended() != 0 and holder.lines == ["ready", *farewell]


def test_program_ends_without_a_cluster(node: Node, ctl: str) -> None:
    """The attempt to reconnect lasts much longer than the lease."""
    with family_under_lock(ctl, node.endpoint, SHORT, "--dial-timeout=1h") as (holder, family), standing_still(node.pid, *children_of(node.pid)):
        all_end(family)
        assert holder.ended() == 1


def test_program_ends_with_rusdctl(node: Node, ctl: str) -> None:
    with family_under_lock(ctl, node.endpoint, "--ttl=600") as (holder, family):
        holder.process.kill()
        all_end(family)


def test_program_ends_with_its_supervisor(node: Node, ctl: str) -> None:
    """Its children may still run, so the lock is not released early."""
    with family_under_lock(ctl, node.endpoint, "--ttl=600") as (holder, family), contextlib.closing(Client(node.endpoint)) as client:
        send([pid for pid in children_of(holder.process.pid) if family[0] in children_of(pid)], signal.SIGKILL)
        all_end(family[:1])
        assert holder.process.wait(PATIENCE) == 1 and client.range(b"p/", b"p0").count == 1


def test_members_are_killed(place: Place) -> None:
    """Each in its turn: the lock stays with whom it was, and goes to the next one then."""
    with place.lock("k", "--ttl=%d" % PATIENCE) as holder, place.lock("k", "--ttl=%d" % PATIENCE) as waiter:
        first, second = place.keys("k")
        holder.printed(first)
        for victim in place.cluster.members.values():
            victim.process.kill()
            victim.wait()
            place.cluster.start([victim])
            wait_until(lambda: place.keys("k") == [first, second], "both keys are there")
        check(waiter.lines == [], "two have the lock: %s" % waiter.lines)
        end(holder)
        waiter.printed(second)
        waiter.process.send_signal(signal.SIGINT)
        # Without a leader no member serves a watch.  If an election outlasts one attempt at each of them, the waiter has to say so.
        check(waiter.ended() == 0 and all(line.startswith("no endpoint is available for the watch: retrying (") for line in waiter.complaints),
              "ended with %s %s" % (waiter.process.returncode, waiter.complaints))


@pytest.mark.cluster(seed=None, election_ms=TIMERS_MS)
def test_majority_comes_later(place: Place) -> None:
    """Who wants the lock while members are down, or all of them, waits for them as well."""
    members = list(place.cluster.members.values())
    for down in (members[1:], members):
        for member in down:
            member.process.kill()
            member.wait()
        # The timeout also limits the requests that follow the lease grant, which are not retried.  The TTL counts from the start of the attempt.
        with Running(place.ctl, place.endpoints, "lock", "later", "--command-timeout=8s", "--ttl=%d" % PATIENCE, "--", "echo", "has it") as command:
            wait_until(lambda: command.complaints, "it says what it waits for")
            place.cluster.start(down)
            command.printed("has it")
            check(command.ended() == 0 and len(command.complaints) == 1 and command.complaints[0].startswith("waiting for the cluster ("),
                  "%s" % command.complaints)


def test_elections(place: Place) -> None:
    """Who listens is told of each leader once, whoever else stands for election."""
    with Running(place.ctl, place.endpoints, "elect", "-l", "e") as listener, Running(place.other, place.endpoints, "elect", "e", "a") as a:
        a.printed("a")
        listener.printed("a")
        with Running(place.ctl, place.endpoints, "elect", "e", "b") as b:
            wait_until(lambda: len(place.keys("e")) == 2, "b stands for election")
            first, second = place.keys("e")
            end(a)
            b.printed("b")
            listener.printed("b")
            check(listener.lines == [first, "a", second, "b"], "%s" % listener.lines)
            end(b)
            place.left_nothing(second)
        end(listener)
