"""--initial-cluster-state=auto with real processes, run as a StatefulSet would run them.

test/cluster/auto.py
"""
from __future__ import annotations

import argparse
import contextlib
import glob
import http.client
import json
import os
import shutil
import signal
import subprocess
import threading
from collections.abc import Callable, Iterable, Iterator

import grpc
import pytest

from certs import Authority
from cluster import STEADY_MS, TIMERS_MS, Cluster, Member
from node import PATIENCE, Client, check, error_of, wait_bootstrapped, wait_until

pytestmark = pytest.mark.slow

AUTO = "--initial-cluster-state=auto"


def page(member: Member, path: str) -> tuple[int, str]:
    try:
        return member.get(path, 5)
    except (OSError, http.client.HTTPException):
        return 0, ""


def waits(member: Member, text: str) -> None:
    """The member gives this reason, and is live but not ready."""
    wait_until(lambda: text in page(member, "/conditions")[1], "%s reports '%s'" % (member.name, text), every=0.1)
    wait_until(lambda: page(member, "/livez")[0] == 200, "%s is live" % member.name, every=0.1)
    check(page(member, "/readyz")[0] != 200, "%s is ready" % member.name)


def lose_volume(member: Member) -> None:
    member.stop(signal.SIGKILL)
    shutil.rmtree(member.data)


class Pods(Cluster):
    """A member reads the list of the current size whenever it starts, as from a ConfigMap."""

    def __init__(self, options: argparse.Namespace, count: int, flags: Iterable[str] = (AUTO,), scheme: str = "http", election_ms: int = STEADY_MS) -> None:
        super().__init__(options.server, count, flags=flags, scheme=scheme, election_ms=election_ms)
        self.program, self.scheme = options.ctl, scheme
        self.all = list(self.members.values())
        self.login: list[str] = []
        self.size = count

    def listed(self, size: int) -> str:
        return ",".join("%s=%s://127.0.0.1:%d" % (m.name, self.scheme, m.peer) for m in self.all[:size])

    def launch(self, *members: Member) -> None:
        for m in members:
            m.everybody = {other.name: other.peer for other in self.all[:self.size]}
            m.launch()

    def begin(self, size: int) -> None:
        self.size = size
        is_bootstrap = all(m.is_empty() for m in self.all[:size])
        self.launch(*self.all[:size])
        self.settle()
        if is_bootstrap:
            wait_bootstrapped(*self.all[:size])

    def ctl(self, *words: str, at: Iterable[Member] | None = None) -> subprocess.CompletedProcess[str]:
        endpoints = ",".join(m.endpoint for m in at or reversed(self.all[:self.size]))
        return subprocess.run([self.program, "--endpoints", endpoints, *self.login, *words], capture_output=True, text=True, timeout=4 * PATIENCE)

    def poll(self, *words: str, at: Iterable[Member] | None = None) -> subprocess.CompletedProcess[str]:
        """One attempt of a loop.  It gives up early, because a member may be down or waiting."""
        return self.ctl("--dial-timeout=2s", "--command-timeout=5s", *words, at=at)

    def must(self, *words: str) -> str:
        ended = self.ctl(*words)
        check(ended.returncode == 0, "%s: %s" % (words, ended.stderr))
        return ended.stdout

    def refuses(self, text: str, *words: str) -> None:
        ended = self.ctl(*words)
        check(ended.returncode != 0 and text in ended.stderr, "%s: %s%s" % (words, ended.stdout, ended.stderr))

    def voters(self) -> dict[str, int]:
        ended = self.poll("member", "list", "-w", "json")
        members = json.loads(ended.stdout)["members"] if ended.returncode == 0 else []
        return {m.get("name", ""): m["ID"] for m in members if not m.get("isLearner") and not m["peerURLs"][0].startswith("witness+")}

    def settle(self) -> dict[str, int]:
        """Waits until exactly the members of the current size vote and serve."""
        members = self.all[:self.size]
        for m in members:
            wait_until(lambda: page(m, "/readyz?exclude=data_corruption")[0] == 200, "%s is ready" % m.name, every=0.1)  # noqa: B023

        def complete() -> dict[str, int] | None:
            voters = self.voters()
            return voters if sorted(voters) == [m.name for m in members] else None
        return wait_until(complete, "the voters are the declared members", every=0.1)

    def scale(self, size: int) -> dict[str, int]:
        """The hook declares the list.  Surplus members are then killed at once, and keep their volumes."""
        self.must("member", "declare", self.listed(size))
        before, self.size = self.size, size
        for m in self.all[size:before]:
            m.stop(signal.SIGKILL)
        self.launch(*self.all[before:size])
        return self.settle()


@contextlib.contextmanager
def writing(pods: Pods) -> Iterator[Callable[[], None]]:
    """Writes throughout, and checks at the end that no acknowledged write is lost.  Yields a function that waits for one more write."""
    acknowledged: list[bytes] = []
    done = threading.Event()

    def write() -> None:
        client, number = None, 0
        while not done.wait(0.03):
            number += 1
            client = client or Client(pods.all[number % pods.size].endpoint)
            try:
                client.put(b"w/%06d" % number, b"x", 1)
                acknowledged.append(b"w/%06d" % number)
            except grpc.RpcError:
                client.close()
                client = None
        if client:
            client.close()

    def progress() -> None:
        count = len(acknowledged)
        wait_until(lambda: len(acknowledged) > count + 1, "a write succeeds", every=0.05)

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield progress
        progress()
    finally:
        done.set()
        thread.join()
    for m in pods.all[:pods.size]:
        lost = set(acknowledged) - {line.encode() for line in wait_until(lambda: pods.poll("get", "--prefix", "w/", "--keys-only", at=[m]).stdout, "a read").split()}  # noqa: B023
        check(not lost, "%s lacks acknowledged writes: %s" % (m.name, sorted(lost)[:5]))


def old_files(member: Member) -> list[str]:
    return glob.glob(member.stored + "/removed.*") + glob.glob(member.stored + "/wal/removed.*")


def test_bootstrap(options) -> None:
    """The seed bootstraps only when all members are empty, with peer TLS."""
    with Pods(options, 3, scheme="https") as pods:
        authority = Authority(pods.directory, "ca")
        cert, key = authority.issue("peer", ip="127.0.0.1")
        for m in pods.all:
            m.flags += ["--peer-cert-file", cert, "--peer-key-file", key, "--peer-trusted-ca-file", authority.cert, "--peer-client-cert-auth"]
        seed, second, third = pods.all
        pods.launch(seed, second)
        waits(seed, "m2 does not respond")
        check(seed.metrics()['rusd_condition{condition="waiting-to-start"}'] == 1, "no metric")
        check(page(seed, "/health")[0] == 503, "a waiting member is healthy")
        # rusdctl waits at most 1 s for the reason.
        wait_until(lambda: "m2 does not respond" in pods.poll("endpoint", "status", "--command-timeout=1s", at=[seed]).stderr, "endpoint status gives the reason")
        check(second.stop() == -signal.SIGTERM, "a waiting member does not stop cleanly")
        third.flags.append("--initial-cluster-token=other")
        pods.launch(second, third)
        waits(seed, "m2 responds with another --name or --initial-cluster-token")
        third.stop()
        third.flags.pop()
        pods.launch(third)
        before = pods.settle()
        for m in pods.all:
            m.stop()
        pods.launch(*pods.all)
        check(pods.settle() == before, "a restart has changed the members")
        check(not any(m.logged("sandbox denied") for m in pods.all), "a system call was denied")


def test_resizing(options) -> None:
    """Resizing 1, 3, 5, 3, 1, 3 on retained volumes."""
    with Pods(options, 5) as pods:
        pods.all[2].flags += ["--wal-dir", os.path.join(pods.directory, "wal2")]
        pods.begin(1)
        with writing(pods) as progress:
            for size in 3, 5, 3:
                progress()
                before = pods.scale(size)
            wait_until(lambda: pods.poll("move-leader", "%x" % before["m2"]).returncode == 0, "m2 becomes the leader", every=0.1)
            pods.scale(1)
            progress()
            # Without the hook, members on retained volumes only wait.
            pods.size = 3
            pods.launch(*pods.all[1:3])
            waits(pods.all[2], "rusdctl member declare")
            after = pods.scale(3)
            check(after["m0"] == before["m0"] and after["m1"] != before["m1"], "wrong ids: %s after %s" % (after, before))
            wait_until(lambda: not old_files(pods.all[1]) + old_files(pods.all[2]), "the old data are deleted")
            pods.all[2].tells("deleted the data from before", "the old data were never set aside")


def test_lost_volumes(options) -> None:
    """Members rejoin after volume loss or removal."""
    with Pods(options, 3) as pods:
        pods.begin(3)
        with writing(pods) as progress:
            for m in pods.all[:2]:
                before = pods.settle()
                progress()
                lose_volume(m)
                pods.launch(m)
                after = pods.settle()
                check([name for name in after if after[name] != before[name]] == [m.name], "wrong ids: %s after %s" % (after, before))
            # A member that is removed by hand is still declared, so this replaces it.
            wait_until(lambda: pods.ctl("member", "remove", "%x" % after["m2"], at=pods.all[:1]).returncode == 0, "m2 is removed", every=0.5)
            wait_until(lambda: pods.voters().get("m2", after["m2"]) != after["m2"], "m2 rejoins", every=0.2)
            pods.settle()


def test_with_witness(options) -> None:
    """One of two members rejoins unattended with a witness."""
    with Pods(options, 2, election_ms=TIMERS_MS) as pods:
        share = os.path.join(pods.directory, "share")
        os.mkdir(share)
        pods.begin(2)
        pods.must("member", "add", "witness", "--witness", "--promote", "--peer-urls=file://" + share)
        with writing(pods) as progress:
            for m in pods.all:
                before = pods.settle()
                wait_until(lambda: pods.poll("endpoint", "status", "--cluster", "-w", "table").stdout.count(" ok ") == 3, "redundancy", every=0.2)
                progress()
                lose_volume(m)
                pods.launch(m)
                check(pods.settle()[m.name] != before[m.name], "%s has kept its id" % m.name)
        check("file://" in pods.must("member", "list"), "the witness was removed")


def test_lost_quorum(options) -> None:
    """Two of three volumes lost: nothing is served until one command."""
    with Pods(options, 3, election_ms=TIMERS_MS) as pods:
        pods.begin(3)
        seed, second, survivor = pods.all
        force = ["force-new-cluster", "--data-dir", survivor.data]
        with writing(pods) as progress:
            pods.refuses("refused: ", *force)
            progress()
            # With one member left, every later write is on the survivor.
            pods.lead("m2")
            lose_volume(seed)
            lose_volume(second)
            pods.launch(seed, second)
            for m in seed, second:
                waits(m, "m2 has data but no leader")
                client = Client(m.endpoint)
                check(error_of(client.range, b"x", timeout=1, serializable=True) is not None, "%s serves an empty store" % m.name)
                client.close()
            pods.refuses("no rusd or etcd data", "force-new-cluster", "--data-dir", seed.data)
            pid = survivor.pid
            check("2 other members were removed" in pods.must(*force), "wrong outcome")
            before = pods.settle()
            check(survivor.process.poll() is None and survivor.pid == pid, "the server has exited")
            survivor.stop()
            pods.launch(survivor)
            check(pods.settle() == before, "the request was applied twice")


@pytest.mark.inject
def test_forced_lone_seed(options) -> None:
    """The other founders vanish before they join.  A first attempt cannot record itself."""
    with Pods(options, 3, election_ms=TIMERS_MS) as pods:
        seed, *others = pods.all
        force = ["force-new-cluster", "--data-dir", seed.data]
        seed.environment = {"RUSD_INJECT": "founder-before-wal=wait"}
        pods.launch(*pods.all)
        wait_until(seed.is_held, "the seed bootstraps")
        for m in others:
            lose_volume(m)
        seed.inject("")
        wait_bootstrapped(seed)
        check(page(seed, "/readyz")[0] != 200, "the seed serves alone")
        os.makedirs(obstacle := seed.stored + "/archive/lineage.new")
        pods.refuses("archive/lineage could not be written", *force)
        shutil.rmtree(obstacle, ignore_errors=True)
        pods.must(*force)
        wait_until(lambda: pods.poll("put", "k", "v", at=[seed]).returncode == 0, "the seed serves", every=0.1)
        check("already the only voter" in pods.must(*force), "a member that serves is forced again")
        pods.launch(*others)
        pods.settle()


def test_stopped_survivors(options) -> None:
    """Forcing a stopped survivor, of which there are two."""
    with Pods(options, 5, election_ms=TIMERS_MS) as pods:
        pods.begin(5)
        behind, ahead = pods.all[3:]
        pods.lead(ahead.name)
        behind.stop()
        pods.must("put", "last", "write")
        for m in pods.all[:3]:
            lose_volume(m)
        check("Start the member" in pods.must("force-new-cluster", "--data-dir", behind.data), "no instruction")
        wait_until(lambda: "RAFT NO LEADER" in page(ahead, "/health")[1], "the leader steps down", every=0.1)
        pods.launch(behind)
        behind.tells("m4 has a newer Raft log", "the request is not refused")
        ahead.stop()
        pods.must("force-new-cluster", "--data-dir", ahead.data)
        pods.launch(ahead, *pods.all[:3])
        waits(behind, "may have the only copy of writes that the cluster (revision")
        # The leader logs one reason every 30 s, and the first may be about a member that is still starting.
        wait_until(lambda: any(m.logged("m3 has not joined: it has data of another history") for m in pods.all), "the leader gives the reason", 2 * PATIENCE)
        wait_until(lambda: any(m.metrics().get('rusd_condition{condition="membership-pending"}') for m in pods.all), "no condition")
        behind.stop()
        pods.must("set-aside", "--data-dir", behind.data)
        pods.launch(behind)
        pods.settle()
        check(pods.must("get", "last", "--print-value-only") == "write\n", "the last write is lost")


def test_equal_survivors(options) -> None:
    """Of two survivors with the same Raft log, only one can be forced."""
    with Pods(options, 4, election_ms=TIMERS_MS) as pods:
        pods.begin(4)
        pods.lead("m0")
        ids = wait_until(pods.voters, "the members are listed")
        lower, higher = sorted(pods.all[:2], key=lambda m: ids[m.name])
        # It needs both survivors to commit.
        pods.all[3].stop(signal.SIGKILL)
        pods.must("put", "last", "write")
        pods.all[2].stop(signal.SIGKILL)
        for m in lower, higher:
            wait_until(lambda: "RAFT NO LEADER" in page(m, "/health")[1], "%s has no leader" % m.name, every=0.1)  # noqa: B023
        pods.refuses("cannot be signaled", "force-new-cluster", "--data-dir", higher.stored)
        check(not os.path.exists(higher.stored + "/force-new-cluster"), "the request is left behind")
        with subprocess.Popen([options.ctl, "force-new-cluster", "--data-dir", higher.data], stderr=subprocess.PIPE, text=True) as command:
            higher.tells("a peer objects", "the peer is not probed")
            # A peer that is forced at the same time is silent while it restarts.
            lower.stop(signal.SIGKILL)
            error = command.communicate(timeout=4 * PATIENCE)[1]
        check("%s has the same Raft log" % lower.name in error, "the request is not refused: " + error)
        check("3 other members were removed" in pods.must("force-new-cluster", "--data-dir", higher.data), "silent members prevent the command")


def test_existing_cluster(options) -> None:
    """An existing cluster with authentication and a full store."""
    with Pods(options, 4, flags=["--quota-backend-bytes=1048576", "--quota-mode=etcd"]) as pods:
        pods.begin(3)
        check("No members" in pods.must("member", "declare"), "a list without auto")
        for words in ["user", "add", "root:secret"], ["user", "add", "plain:secret"], ["user", "grant-role", "root", "root"], ["auth", "enable"]:
            pods.must(*words)
        pods.login = ["--user", "plain:secret"]
        pods.refuses("permission denied", "member", "declare", pods.listed(1))
        pods.login = ["--user", "root:secret"]
        wait_until(lambda: "space exceeded" in pods.poll("put", os.urandom(8).hex(), "x" * 100000).stderr, "the store is full", every=0)
        for m in pods.all:
            m.flags.append(AUTO)
        for m in pods.all[:3]:
            m.stop()
            pods.launch(m)
            pods.settle()
        wait_until(lambda: pods.listed(3) in pods.poll("member", "declare").stdout, "the voters are declared", every=0.1)
        for text, wrong in (("is empty", ""), ("NAME=URL", "m0"), ("invalid peer URL", "m0=ftp://x:1"), ("invalid member name", pods.listed(1) + ", m1=http://127.0.0.1:1"),
                            ("duplicate", "a=http://127.0.0.1:1,b=http://127.0.0.1:1"), ("none of the current voters", "x=http://127.0.0.1:1")):
            pods.refuses(text, "member", "declare", wrong)
        url = "--peer-urls=http://127.0.0.1:%d" % pods.all[3].peer
        wait_until(lambda: "member declare first" in pods.poll("member", "add", "m3", url).stderr, "an undeclared voter is refused", every=0.5)
        pods.must("member", "add", "m3", url, "--learner")
        lose_volume(pods.all[0])
        pods.launch(pods.all[0])
        pods.settle()
        check(len(pods.must("member", "list").splitlines()) == 4, "the operator's learner was removed")
        # The removal of a voter must not cost the quorum.
        pods.all[1].stop()
        pods.refuses("Keep them running", "member", "declare", pods.listed(2), "--command-timeout=8s")
        check(len(wait_until(pods.voters, "the members are listed")) == 3, "a voter was removed")
        pods.launch(pods.all[1])
        pods.scale(2)


def test_restore(options) -> None:
    """A restored cluster takes in a member that was not restored."""
    with Pods(options, 3) as pods:
        pods.begin(1)
        pods.must("put", "saved", "value")
        backup = os.path.join(pods.directory, "backup")
        pods.must("snapshot", "save", backup)
        lose_volume(pods.all[0])
        pods.size = 3
        for m in pods.all[1:]:
            pods.must("snapshot", "restore", backup, "--data-dir", m.data, "--name", m.name, "--initial-cluster", pods.listed(3),
                      "--initial-advertise-peer-urls", "http://127.0.0.1:%d" % m.peer)
        pods.launch(*pods.all)
        pods.settle()
        check(pods.must("get", "saved", "--print-value-only") == "value\n", "the data are not restored")
        check(pods.listed(3) in pods.must("member", "declare"), "the voters are not declared")


def test_survivor_without_wal(options) -> None:
    """A survivor that has lost its WAL segments cannot be forced."""
    with Pods(options, 3) as pods:
        pods.begin(3)
        survivor = pods.all[2]
        survivor.stop()
        pods.launch(survivor)
        pods.settle()
        pods.all_write(b"acknowledged")
        survivor.stop(signal.SIGKILL)
        for m in pods.all[:2]:
            lose_volume(m)
        for segment in glob.glob(survivor.stored + "/wal/0*"):
            os.remove(segment)
        pods.launch(survivor)
        waits(survivor, "repair")
        pods.refuses("lacks entries", "force-new-cluster", "--data-dir", survivor.data)
        survivor.stop()
        salvage = pods.ctl("salvage", "--data-dir", survivor.data, os.path.join(pods.directory, "saved.db"))
        check(salvage.returncode == 7, "salvage reports no loss: %s" % salvage)


def test_wrong_declared_url(options) -> None:
    """A wrong declared URL is reported."""
    with Pods(options, 3) as pods:
        pods.begin(3)
        last = pods.all[2]
        pods.must("member", "declare", "%s,%s=http://%s" % (pods.listed(2), last.name, last.endpoint))
        wait_until(lambda: any(m.logged("m2 is not at its declared URLs") for m in pods.all), "the leader reports the URL", 2 * PATIENCE)
