"""Members check whose cluster it is before they join, recruit, force or bootstrap (doc/reference/fault-model.md).

test/cluster/ownership.py
"""
from __future__ import annotations

import glob
import http.server
import os
import signal
import threading
import urllib.request

import pytest

import auto_scenarios
from autocluster import FORCE, LISTENS_LONG, Pods, change, lose_volume, peer_url, refuses_to_start, waits
from cluster import TIMERS_MS
from node import PATIENCE, check, free_ports, wait_until

pytestmark = pytest.mark.slow


# ---- recruiting ----

def test_forced_copy(options) -> None:
    auto_scenarios.check_forced_copy(options)


def test_restored_beside_survivor(options) -> None:
    auto_scenarios.check_restored_beside_survivor(options)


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
    auto_scenarios.check_added_by_hand(options)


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
    auto_scenarios.check_unchecked_force(options)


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
    auto_scenarios.check_grown_seed(options)


def test_beside_archive(options) -> None:
    auto_scenarios.check_beside_archive(options)


def test_forbidden(options) -> None:
    auto_scenarios.check_forbidden(options)


def test_beside_restored(options) -> None:
    auto_scenarios.check_beside_restored(options)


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
