"""--initial-cluster-state=auto with real processes, run as a StatefulSet would run them.

test/cluster/auto.py
"""
from __future__ import annotations

import glob
import os
import shutil
import signal

import pytest

import auto_scenarios
from autocluster import AUTO, Pods, lose_volume, page, waits
from cluster import TIMERS_MS
from node import PATIENCE, check, wait_bootstrapped, wait_until

pytestmark = pytest.mark.slow


def test_bootstrap(options) -> None:
    auto_scenarios.check_bootstrap(options)


def test_resizing(options) -> None:
    auto_scenarios.check_resizing(options)


def test_lost_volumes(options) -> None:
    auto_scenarios.check_lost_volumes(options)


def test_with_witness(options) -> None:
    auto_scenarios.check_with_witness(options)


def test_lost_quorum(options) -> None:
    auto_scenarios.check_lost_quorum(options)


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
    auto_scenarios.check_stopped_survivors(options)


def test_equal_survivors(options) -> None:
    auto_scenarios.check_equal_survivors(options)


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
        # The store is protected and the peer port is not, so the operator must vouch for an empty machine.
        lost = pods.voters()["m0"]
        lose_volume(pods.all[0])
        pods.launch(pods.all[0])
        wait_until(lambda: any(m.logged("member remove %x " % lost) for m in pods.all[1:3]), "the leader advises the removal", every=0.2)
        check(wait_until(pods.voters, "the members are listed")["m0"] == lost and not os.path.exists(pods.all[0].stored + "/control"), "an empty machine has replaced a voter")
        pods.must("member", "remove", "%x" % lost)
        pods.settle()
        check(len(pods.must("member", "list").splitlines()) == 4, "the operator's learner was removed")
        # The removal of a voter must not cost the quorum.
        pods.all[1].stop()
        pods.refuses("Keep them running", "member", "declare", pods.listed(2), "--command-timeout=8s")
        check(len(wait_until(pods.voters, "the members are listed")) == 3, "a voter was removed")
        pods.launch(pods.all[1])
        pods.scale(2)


def test_restore(options) -> None:
    auto_scenarios.check_restore(options)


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
