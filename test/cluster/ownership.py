"""Members check whose cluster it is before they join, recruit, force or bootstrap (doc/reference/fault-model.md).

test/cluster/ownership.py
"""
from __future__ import annotations

import glob
import http.server
import os
import shutil
import signal
import threading
import time
import urllib.request

import pytest

from auto import AUTO, Pods, lose_volume, page, waits
from cluster import TIMERS_MS, Member
from node import PATIENCE, check, free_ports, standing_still, wait_until

pytestmark = pytest.mark.slow

FORCE = "--force-new-cluster"
# An empty founder listens for callers for a third of this.  These tests need the call to arrive within that time.
LISTENS_LONG = "--election-timeout=15000"


def peer_url(member: Member) -> str:
    return "http://127.0.0.1:%d" % member.peer


def refuses_to_start(pods: Pods, member: Member, text: str) -> None:
    before = len(member.log())
    pods.launch(member)
    check(member.wait() == 1 and text in "".join(member.log()[before:]), "%s does not refuse with '%s'" % (member.name, text))


def change(pods: Pods, *words: str) -> None:
    """A member refuses changes until its peers have been connected for five seconds."""
    wait_until(lambda: pods.ctl("member", *words).returncode == 0, "member %s succeeds" % words[0], every=0.5)


def has_key(pods: Pods, member: Member, key: str) -> bool:
    return wait_until(lambda: (ended := pods.poll("get", key, "--consistency=s", at=[member])).returncode == 0 and [ended.stdout], "a read")[0] != ""


# ---- recruiting ----

def test_forced_copy(options) -> None:
    """A forced copy does not recruit at the original's addresses."""
    with Pods(options, 4) as pods:
        pods.begin(3)
        original, copy = pods.all[2:]
        pods.must("put", "real", "x")
        original.stop()
        shutil.move(original.data, copy.data)
        copy.flags.append(FORCE)
        pods.launch(copy)
        # The copy finds its declared URL silent, and then with an empty member, and no leader competes with it.
        for m in pods.all[:2]:
            m.stop()
        wait_until(lambda: copy.logged("this leader does not run at " + peer_url(original)), "the copy reports where it runs", 2 * PATIENCE)
        pods.launch(original)
        waits(original, "does not respond")
        pods.launch(*pods.all[:2])
        pods.settle()
        check(len(pods.ctl("member", "list", at=[copy]).stdout.splitlines()) == 1, "the copy has recruited a member")


def test_restored_beside_survivor(options) -> None:
    """An empty member between a restored and a surviving one joins neither."""
    with Pods(options, 3) as pods:
        pods.begin(3)
        restored, empty, survivor = pods.all
        backup = os.path.join(pods.directory, "backup")
        check(pods.ctl("snapshot", "save", backup, at=[survivor]).returncode == 0, "no snapshot")
        pods.lead(survivor.name)
        pods.must("put", "later", "x")
        for m in restored, empty:
            lose_volume(m)
        pods.must("snapshot", "restore", backup, "--data-dir", restored.data, "--name", restored.name, "--initial-advertise-peer-urls", peer_url(restored))
        pods.launch(restored, empty)
        wait_until(lambda: pods.poll("member", "declare", pods.listed(3), at=[restored]).returncode == 0, "the list is declared")
        wait_until(lambda: restored.logged("no members are added while m2 runs"), "the leader reports the survivor", 2 * PATIENCE)
        waits(empty, "two clusters with different histories")
        survivor.stop()
        pods.must("set-aside", "--data-dir", survivor.data)
        pods.launch(survivor)
        pods.settle()
        check(glob.glob(survivor.data + "/**/set-aside.*", recursive=True), "the survivor's data are gone")


@pytest.mark.parametrize("is_restarting", [False, True], ids=["running", "restarting"])
def test_former_machine(options, is_restarting: bool) -> None:
    """The former machine of a moved member does not evict it."""
    with Pods(options, 4) as pods:
        pods.begin(3)
        moved, former = pods.all[2:]
        before = pods.settle()
        moved.stop()
        change(pods, "update", "%x" % before[moved.name], "--peer-urls=" + peer_url(former))
        former.name = moved.name
        moved.peer, moved.routed, former.peer, former.routed = former.peer, former.routed, moved.peer, moved.routed
        moved.launch()
        pods.settle()
        pods.lead("m0")
        if is_restarting:
            moved.stop()
        former.everybody = moved.everybody
        former.launch()
        waits(former, "the leader of cluster")
        wait_until(lambda: any(m.logged("the empty member there will replace it") for m in pods.all), "the leader warns", 2 * PATIENCE)
        if is_restarting:
            moved.launch()
        check(pods.settle() == before, "the healthy voter was replaced")


def test_new_machine(options) -> None:
    """An empty member at a new declared URL replaces the unreachable member of that name."""
    with Pods(options, 4, election_ms=TIMERS_MS) as pods:
        pods.begin(3)
        before = pods.settle()
        pods.lead("m0")
        lost, new = pods.all.pop(2), pods.all[2]
        lose_volume(lost)
        new.name = lost.name
        pods.must("member", "declare", pods.listed(3))
        pods.launch(new)
        wait_until(lambda: new.logged("joining a cluster"), "30 election timeouts pass", 4 * PATIENCE)
        after = pods.settle()
        check([name for name in after if after[name] != before[name]] == [lost.name], "wrong IDs: %s after %s" % (after, before))


def test_added_by_hand(options) -> None:
    """A voter and a read replica that were added by hand join with auto."""
    with Pods(options, 3) as pods:
        pods.begin(1)
        second, replica = pods.all[1:]
        pods.must("member", "declare", pods.listed(2))
        pods.must("member", "add", second.name, "--peer-urls=" + peer_url(second))
        pods.must("put", "quorum", "kept")
        pods.size = 2
        pods.launch(second)
        pods.settle()
        for _ in range(2):
            change(pods, "add", replica.name, "--learner", "--peer-urls=" + peer_url(replica))
            if replica.process is None:
                pods.launch(replica)
            wait_until(lambda: has_key(pods, replica, "quorum"), "the replica has the data")
            line = wait_until(lambda: next((x for x in pods.must("member", "list").splitlines() if replica.name in x), None), "the replica has a name")
            check(line.endswith("true"), "the replica is no learner: " + line)
            lose_volume(replica)
            pods.launch(replica)
            waits(replica, "rusdctl member remove " + line.split(",")[0])
            change(pods, "remove", line.split(",")[0])


@pytest.mark.smoke
def test_clearing(options) -> None:
    """The declared list can be removed."""
    with Pods(options, 2, flags=[]) as pods:
        pods.begin(1)
        url = "--peer-urls=" + peer_url(pods.all[1])
        pods.must("member", "declare", pods.listed(1))
        pods.refuses("member declare first", "member", "add", "m1", url)
        pods.refuses("or --clear", "member", "declare", "--clear", pods.listed(1))
        check("No members" in pods.must("member", "declare", "--clear"), "the list is not removed")
        pods.all[0].stop(signal.SIGKILL)
        pods.begin(1)
        check("No members" in pods.must("member", "declare"), "the list is back")
        pods.must("member", "add", "m1", url)


# ---- forcing ----

def test_unchecked_force(options) -> None:
    """An old request and a paused peer prevent forcing."""
    with Pods(options, 3, election_ms=TIMERS_MS) as pods:
        pods.begin(3)
        first, second, stale = pods.all
        stale.stop()
        pods.must("force-new-cluster", "--data-dir", stale.data)
        yesterday = time.time() - 86400
        os.utime(stale.stored + "/force-new-cluster", (yesterday, yesterday))
        pods.lead(first.name)
        pods.must("put", "later", "x")
        second.stop(signal.SIGKILL)
        with standing_still(first.pid, *first.processes()):
            pods.launch(stale)
            stale.tells("the request has expired", "the old request is not refused")
            pods.refuses("m0 accepts connections but does not respond", "force-new-cluster", "--data-dir", stale.data)
        pods.launch(second)
        pods.settle()
        wait_until(lambda: has_key(pods, stale, "later"), "the later write is served")


def test_forgotten_flag(options) -> None:
    """--force-new-cluster that was left in place is refused."""
    with Pods(options, 3) as pods:
        pods.begin(3)
        survivor = pods.all[2]
        survivor.stop()
        for m in pods.all[:2]:
            lose_volume(m)
        survivor.flags.append(FORCE)
        pods.launch(*pods.all)
        before = pods.settle()
        survivor.stop()
        refuses_to_start(pods, survivor, "is still set from the previous start")
        check(survivor.logged("invalid configuration or data directory"), "the refusal has a misleading error field")
        survivor.flags.remove(FORCE)
        pods.launch(survivor)
        check(pods.settle() == before, "the members have changed")
        for m in pods.all:
            m.stop()
        survivor.flags.append(FORCE)
        pods.launch(survivor)
        survivor.wait_ready()


# ---- bootstrapping ----

def test_grown_seed(options) -> None:
    """A seed does not bootstrap while its grown cluster calls."""
    with Pods(options, 3) as pods:
        pods.begin(1)
        seed, second, third = pods.all
        pods.scale(3)
        wait_until(lambda: seed.metrics().get('rusd_condition{condition="initial-cluster-stale"}'), "the seed reports its list")
        check("initial-cluster" not in page(second, "/conditions")[1], "a complete list is reported")
        second.stop(signal.SIGKILL)
        lose_volume(seed)
        wait_until(lambda: third.told_status().leader == 0, "the survivor knows no leader")
        pods.size = 1
        seed.flags += ["--initial-cluster-state=new", LISTENS_LONG]
        refuses_to_start(pods, seed, "which is not in --initial-cluster, has connected to it")
        seed.flags.append(AUTO)
        pods.launch(seed)
        waits(seed, "which is not in --initial-cluster, has connected to it")
        for m in third, seed:
            m.stop(signal.SIGKILL)
        pods.launch(seed)
        waits(seed, "has seen an earlier cluster at a previous start")
        pods.must("bootstrap", "--data-dir", seed.data)
        seed.wait_ready()
        check(not os.path.exists(seed.stored + "/bootstrap"), "the order can be used again")
        pods.refuses("has the data of a member", "bootstrap", "--data-dir", seed.data)


def test_beside_archive(options) -> None:
    """No cluster bootstraps next to an archive."""
    with Pods(options, 2) as pods:
        seed, second = pods.all
        archive = os.path.join(pods.directory, "archive")
        os.mkdir(archive)
        pods.refuses("start the member first", "bootstrap", "--data-dir", seed.data)
        second.flags += ["--archive-dir", archive, "--backup-interval=1h"]
        pods.begin(2)
        wait_until(lambda: glob.glob(archive + "/*.db"), "a backup")
        for m in pods.all:
            lose_volume(m)
        pods.launch(*pods.all)
        waits(second, "--archive-dir has backups or WAL of an earlier cluster")
        waits(seed, "m1 has seen a sign of an earlier cluster")
        for m in pods.all:
            m.stop()
        second.flags.append("--initial-cluster-state=new")
        refuses_to_start(pods, second, "--archive-dir has backups or WAL of an earlier cluster")
        pods.must("bootstrap", "--data-dir", second.data)
        pods.launch(second)
        second.tells("starting a new cluster", "the order has no effect")


def test_forbidden(options) -> None:
    """--allow-bootstrap=false."""
    with Pods(options, 3) as pods:
        seed, second, _ = pods.all
        second.flags += ["--allow-bootstrap=false", "--initial-cluster-state=new"]
        refuses_to_start(pods, second, "--allow-bootstrap=false forbids")
        second.flags.append(AUTO)
        pods.launch(*pods.all)
        waits(seed, "m1 has --allow-bootstrap=false")
        second.stop()
        second.flags = [AUTO]
        pods.launch(second)
        pods.settle()
        # The flag does not keep a member from rejoining.
        lose_volume(seed)
        seed.flags.append("--allow-bootstrap=false")
        pods.launch(seed)
        pods.settle()


def test_beside_restored(options) -> None:
    """A founder does not bootstrap next to a restored member."""
    with Pods(options, 3, flags=[]) as pods:
        pods.begin(1)
        restored, empty, _ = pods.all
        backup = os.path.join(pods.directory, "backup")
        pods.must("snapshot", "save", backup)
        pods.size = 3
        for token in "etcd-cluster", "second":
            lose_volume(restored)
            pods.must("snapshot", "restore", backup, "--data-dir", restored.data, "--name", restored.name, "--initial-cluster", pods.listed(3),
                      "--initial-advertise-peer-urls", peer_url(restored), "--initial-cluster-token", token)
            pods.launch(restored)
            wait_until(lambda: restored.of_kind("peer"), "the restored member runs")
            empty.flags = [LISTENS_LONG]
            refuses_to_start(pods, empty, "has the data of an earlier cluster")


def test_unreachable_survivor(options) -> None:
    """A founder does not bootstrap while a listed member with data calls."""
    with Pods(options, 3, flags=[]) as pods:
        pods.begin(3)
        empty, _, survivor = pods.all
        survivor.stop()
        for m in pods.all[:2]:
            lose_volume(m)
        # It listens elsewhere, as behind a firewall that lets connections only out.
        survivor.flags = ["--listen-peer-urls=http://127.0.0.1:%d" % free_ports(1)[0]]
        pods.launch(survivor)
        wait_until(lambda: survivor.of_kind("peer"), "the survivor runs")
        empty.flags = [LISTENS_LONG]
        pods.launch(empty)
        empty.tells("has data and connects to this member", "the survivor's calls are ignored")
        for m in empty, survivor:
            m.stop(signal.SIGKILL)
        empty.flags = []
        refuses_to_start(pods, empty, "has seen an earlier cluster at a previous start")


def test_lost_wal(options) -> None:
    """A member that has lost its WAL rejoins, and then deletes its old data."""
    with Pods(options, 3) as pods:
        pods.begin(3)
        pods.must("put", "k", "v")
        victim = pods.all[2]
        before = pods.settle()
        victim.stop()
        for path in [*glob.glob(victim.stored + "/wal/0*"), victim.stored + "/wal/state"]:
            with open(path, "r+b") as file:
                file.write(b"\xff" * min(os.path.getsize(path), 1 << 16))
        pods.launch(victim)
        check(pods.settle()[victim.name] != before[victim.name], "it has kept its ID")
        victim.tells("deleted the data from before", "the old data stay, although the cluster has had only one history")


def test_distant_member(options) -> None:
    """Probes wait for an election timeout."""
    with Pods(options, 2) as pods:
        seed, distant = pods.all
        pods.launch(distant)
        waits(distant, "m0 does not respond")
        with urllib.request.urlopen(peer_url(distant) + "/probe", timeout=PATIENCE) as response:
            report = response.read()
        distant.stop()

        class Late(http.server.BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                threading.Event().wait(1.5)     # the round trips
                self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n" + report)

        with http.server.HTTPServer(("127.0.0.1", distant.peer), Late) as server:
            threading.Thread(target=server.serve_forever, daemon=True).start()
            pods.launch(seed)
            try:
                seed.tells("starting a new cluster", "the distant member counts as absent")
            finally:
                server.shutdown()
