"""--members-file, --shutdown-quorum-wait and /readyz?allow=bootstrap, with the timing of Kubernetes.

test/cluster/membersfile.py
"""
from __future__ import annotations

import contextlib
import os
import signal
import subprocess

import pytest

import alone
from autocluster import AUTO, WAIT, FilePods, lose_volume, page, waits, writing
from cluster import Cluster
from node import PATIENCE, Client, Node, check, wait_until

pytestmark = pytest.mark.slow

DELAYS = "delaying the shutdown"
PENDING = "--members-file is unusable or differs"
ALLOW = "/readyz?allow=bootstrap"
ACTIVATE, NOSPACE = 1, 1


def terminate(*members):
    for m in members:
        m.send(signal.SIGTERM)


def stop_cleanly(*members):
    for m in members:
        check(m.wait() == -signal.SIGTERM, "%s has not stopped cleanly" % m.name)


def any_delays(*members):
    wait_until(lambda: any(m.logged(DELAYS) for m in members), "a member delays its shutdown", every=0.1)


def publish_service(is_present):
    """A pod's own name stays in its /etc/hosts."""
    alone.put("/etc/hosts", "127.0.0.1 localhost %s%s\n" % (" ".join("m%d.peers.test" % i for i in range(5)), " peers.test" * is_present))


@pytest.mark.alone
def test_resizing(options):
    """3, 5, 1, 3 on retained volumes.  The surplus members, the leader among them, never see the shorter list."""
    publish_service(True)
    with FilePods(options, 5, [WAIT], "*.peers.test") as pods:
        first, *surplus = pods.all
        pods.begin(3)
        with writing(pods) as progress:
            pods.grow(5)
            pods.lead("m3")
            pods.size = 1
            terminate(*surplus)
            any_delays(*surplus)
            progress()
            pods.deliver(first)
            stop_cleanly(*surplus)
            pods.settle()
            progress()
            pods.grow(3)


@pytest.mark.alone
def test_all_terminate(options):
    """A shrink to one member together with a new image, and then an uninstall [membership-11]."""
    publish_service(True)
    with FilePods(options, 3, [WAIT], "*.peers.test") as pods:
        first, *surplus = pods.all
        pods.begin(3)
        with writing(pods) as progress:
            progress()
            pods.size = 1
            terminate(*pods.all)
            stop_cleanly(first)
            any_delays(*surplus)
            pods.launch(first)
            stop_cleanly(*surplus)
            pods.settle()
        pods.grow(3)
        publish_service(False)
        terminate(*pods.all)
        stop_cleanly(*pods.all)


@pytest.mark.alone
def test_restarts(options):
    """A restart waits only while another voter is down.  Resizing does not need the first member."""
    publish_service(True)
    with FilePods(options, 4, [WAIT], "*.peers.test") as pods:
        first, second, third, fourth = pods.all
        pods.begin(3)
        terminate(first)
        stop_cleanly(first)
        pods.size = 4
        pods.launch(fourth)
        pods.deliver(second, third)
        wait_until(lambda: "m3" in pods.voters(), "m3 votes", every=0.1)
        terminate(third)
        any_delays(third)
        pods.must("put", "key", "value")
        third.flags.append("--shutdown-quorum-wait=1s")
        pods.launch(first)
        stop_cleanly(third)
        # SIGINT and the time limit each end a wait.
        terminate(second)
        any_delays(second)
        second.send(signal.SIGINT)
        stop_cleanly(second)
        pods.launch(third)
        third.wait_ready()
        terminate(third)
        stop_cleanly(third)
        check(third.logged("--shutdown-quorum-wait has expired"), "the expiry is not logged")


def test_wait_with_static_membership(program):
    with Cluster(program, 3, flags=[WAIT]) as cluster:
        cluster.start()
        first, second, _ = cluster.members.values()
        terminate(first)
        stop_cleanly(first)
        terminate(second)
        any_delays(second)
        first.launch()
        stop_cleanly(second)


def test_edited_files(options):
    """A commented-out member leaves, and no other punctuation becomes part of a name."""
    with FilePods(options, 3) as pods:
        first = pods.all[0]
        pods.begin(3)
        pods.settle()
        entries = pods.listed(3).split(",")
        for line, prefix in enumerate((";", "// ", "- ", "\u00a0", ",#"), 2):
            pods.deliver(first, text=entries[0] + "\n" * (line - 1) + prefix + entries[1])
            first.tells("line %d: expected name=value" % line, "%r is not reported" % prefix)
        for member, encoding in zip(pods.all, ("utf-16", "utf-16-le", "utf-16-be")):
            pods.deliver(member, text="# voters\n" + entries[0], encoding=encoding)
            member.tells("save the file as UTF-8", "%s is not reported" % encoding)
        pods.deliver(*pods.all, text="\ufeff# voters, a=b\r\n  %s # stays\r\n#%s\r\n\t# %s\r\n" % (entries[0].replace("=", " = "), *entries[1:]))
        pods.size = 1
        pods.settle()
        check(pods.declares(1), "the comments are part of the list")


def test_stale_and_broken_files(options):
    """No single file changes the cluster, and neither does a list of other URLs [membership-10]."""
    with FilePods(options, 3) as pods:
        first, second, third = pods.all
        pods.begin(3)
        before = pods.settle()
        pods.deliver(first, text=pods.listed(1))
        pods.deliver(second, text="m0")
        first.tells("another voter has a different file", "m0 does not report the difference")
        wait_until(lambda: PENDING in page(second, "/conditions")[1], "m1 reports its broken file", every=0.1)
        second.stop()
        second.launch()
        second.wait_ready()
        for words in [pods.listed(2)], ["--clear"]:
            ended = pods.ctl("member", "declare", *words, at=[third])
            check(ended.returncode != 0 and "--members-file has another list" in ended.stderr, "member declare %s: %s" % (words, ended))
        check(pods.ctl("member", "declare", pods.listed(3), at=[third]).returncode == 0, "the file's own list is refused")
        for m in pods.all:
            pods.deliver(m, text=pods.listed(3).replace("http:", "https:"))
            m.tells("https://", "%s has not read the file" % m.name)
        third.tells("would replace them all", "the list is not refused")
        check(pods.declares(3) and pods.settle() == before, "the members have changed")
        pods.deliver(*pods.all)
        for m in pods.all:
            wait_until(lambda: PENDING not in page(m, "/conditions")[1], "the condition is cleared", every=0.1)  # noqa: B023
        lose_volume(first)
        pods.deliver(first, text="")
        first.launch()
        check(first.wait() == 1 and first.logged("without a usable --members-file"), "an empty member starts without a list")


def test_first_install(options):
    """Only one pod has a working image, and then the list is shortened before the bootstrap [membership-12]."""
    with FilePods(options, 3, election_ms=1000) as pods:
        seed, second, _ = pods.all
        pods.launch(second)
        wait_until(lambda: page(second, ALLOW)[0] == 200, "m1 lets a rolling update continue", every=0.2)
        check(page(second, "/readyz")[0] == page(second, ALLOW + "s")[0] == 503, "plain /readyz passes")
        pods.launch(seed)
        waits(seed, "m2 does not respond")
        pods.size = 2
        pods.deliver(seed, second)
        pods.settle()
        wait_until(lambda: page(seed, ALLOW)[0] == 200, "a running member ignores the parameter", every=0.1)
        # The seed has seen m1's data, so a list without m1 does not let it start an empty cluster.
        lose_volume(seed)
        pods.launch(seed)
        waits(seed, "m1 has data but no leader")
        second.stop()
        pods.size = 1
        pods.deliver(seed)
        waits(seed, "has seen an earlier cluster")


def test_restored_seed(options):
    """A member restored from an open store enables authentication, and grows to the list while the store is full."""
    with FilePods(options, 3, ["--bcrypt-cost=4"]) as pods:
        seed = pods.all[0]
        pods.begin(1)
        pods.must("put", "saved", "value")
        backup = os.path.join(pods.directory, "backup")
        pods.must("snapshot", "save", backup)
        lose_volume(seed)
        pods.must("snapshot", "restore", backup, "--data-dir", seed.data, "--name", seed.name, "--initial-cluster", pods.listed(1),
                  "--initial-advertise-peer-urls", pods.url(seed))
        for m in pods.all:
            m.flags.append("--auto-enable-auth")
            m.environment = {"ETCD_ROOT_PASSWORD": "secret"}
        pods.size, pods.login = 3, ["--user=root:secret"]
        pods.launch(seed)
        seed.wait_ready()
        wait_until(lambda: pods.listed(3) in pods.poll("member", "declare", at=[seed]).stdout, "the file is declared", every=0.1)
        with contextlib.closing(Client(seed.endpoint)) as client:
            client.log_in("root", "secret")
            client.call("Maintenance/Alarm", client.message("AlarmRequest", action=ACTIVATE, alarm=NOSPACE, memberID=1))
        pods.launch(*pods.all[1:])
        pods.settle()
        pods.size = 2
        pods.deliver(*pods.all)
        pods.settle()
        check(pods.must("get", "saved", "--print-value-only") == "value\n", "the data are not restored")
        pods.login = []
        pods.refuses("user name is empty", "get", "saved")


def test_bad_flags(program):
    with Node(program, start=False) as node:
        for flags, text in [(["--members-file=list"], "--members-file needs --initial-cluster-state=auto"),
                            (["--members-file=list", AUTO], "mutually exclusive"),
                            (["--auto-enable-auth"], "set --root-password-file")]:
            ended = subprocess.run(node.argv() + flags, capture_output=True, text=True, timeout=PATIENCE)
            check(ended.returncode == 1 and text in ended.stderr, "%s: %s" % (flags, ended))
