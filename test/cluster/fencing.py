"""All members share one witness record, and --force-new-cluster fences it.

test/cluster/fencing.py
"""
from __future__ import annotations

import argparse
import contextlib
import glob
import os
import shlex
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator

import pytest

from cluster import ELECTION_MS, TIMERS_MS, Cluster, Member
from node import PATIENCE, Client, Node, check, error_of, send, wait_until
from paste import logged, paste
from witnesses import Witness, ask, errors_of, family_of, remove, wait_well, witness_id

pytestmark = pytest.mark.slow

ACTIVATE, DEACTIVATE, NOSPACE = 1, 2, 1
FENCED = "the witness is fenced"
NOT_FENCED = "witness not fenced"
NO_RECORD = "the witness has no record that this member can see"
READ_ONLY = "the witness rejects writes"
UNCONFIRMED = "the witness is not confirmed by a voter"
# Each member has its own working directory, so a symbolic link there stands in for a mount.
SHARE = "file:///proc/self/cwd/share"


def reports(member: Member, text: str) -> bool:
    return any(text in error for error in errors_of(member))


def wait_report(member: Member, text: str) -> None:
    wait_until(lambda: reports(member, text), "%s reports '%s'" % (member.name, text), every=0.1)


def writes(member: Member, timeout: float = 2) -> bool:
    with contextlib.closing(Client(member.endpoint)) as client:
        return error_of(client.put, b"owner", member.name.encode(), timeout=timeout) is None


def ctl(options: argparse.Namespace, member: Member, *arguments: str) -> str:
    run = subprocess.run([options.ctl, "--endpoints", member.endpoint, *arguments], capture_output=True, text=True)
    check(run.returncode == 0, "rusdctl %s: %s" % (" ".join(arguments), run.stderr))
    return run.stdout


def add_witness(options: argparse.Namespace, cluster: Cluster, url: str) -> tuple[Member, Member]:
    ctl(options, cluster.members["m0"], "member", "add", "witness", "--witness", "--promote", "--peer-urls=" + url)
    return wait_well(cluster)


def mount(member: Member, target: str) -> None:
    os.makedirs(target, exist_ok=True)
    os.symlink(target, member.directory + "/share.new")
    os.rename(member.directory + "/share.new", member.directory + "/share")


@contextlib.contextmanager
def members(options: argparse.Namespace, count: int = 2, election_ms: int = ELECTION_MS) -> Iterator[Cluster]:
    """Each switch to the witness and back is an election.  Tests of the leader that adds the witness need a longer timeout."""
    with Cluster(options.server, count, flags=["--strict-reconfig-check=false"], election_ms=election_ms) as cluster:
        for member in cluster.members.values():
            script = member.directory + "/start"
            with open(script, "w") as file:
                file.write('#!/bin/sh\ncd %s && exec %s "$@"\n' % (shlex.quote(member.directory), shlex.quote(member.program)))
            os.chmod(script, 0o755)
            member.program = script
            mount(member, cluster.directory + "/share")
        cluster.start()
        yield cluster


def force(member: Member) -> None:
    member.flags.append("--force-new-cluster")
    member.start()
    member.flags.pop()
    check(writes(member, PATIENCE), "the forced member does not serve")


def fence_files(member: Member) -> list[str]:
    return glob.glob(member.stored + "/fence.*")


def wait_fenced(member: Member) -> None:
    wait_until(lambda: not fence_files(member) and not reports(member, NOT_FENCED), "no fence is pending", every=0.1)


def cannot_return(old: Member, forced: Member) -> None:
    """The forced member is stopped, so only the witness can keep the old member out."""
    forced.stop()
    old.launch()
    old.tells(FENCED, "the old member does not see the fence")
    check(not writes(old), "the old member acknowledges a write")
    old.stop(signal.SIGKILL)


@pytest.mark.parametrize("count", [2, 3])
def test_unmounted_share(options, count: int) -> None:
    """No promotion while one member lacks the share."""
    with members(options, count, TIMERS_MS) as cluster:
        first, last = cluster.members["m0"], cluster.members["m%d" % (count - 1)]
        mount(last, cluster.directory + "/empty")
        cluster.lead(first.name)
        check(ask(first, "Add", peerURLs=["witness+" + SHARE]) is None, "the witness is not added")
        for leader, problem in ((first, UNCONFIRMED), (last, NO_RECORD)):
            cluster.lead(leader.name)
            wait_report(leader, problem)
            check(ask(leader, "Promote", ID=witness_id(leader)) is not None, "a witness that is not shared was promoted")
            check(reports(leader, "the witness is not promoted"), "a learner witness is not reported")
            check(leader.get("/readyz")[0] == 200, "a problem with the witness makes a serving member unready")
        rows = ctl(options, first, "endpoint", "status", "--cluster", "-w", "table").splitlines()
        check([" ok " in row for row in rows if SHARE in row] == [False], "the witness is shown as ok: %s" % rows)
        mount(last, cluster.directory + "/share")
        promote = logged(last, "promote-command")
        wait_until(lambda: paste(options.server + "ctl", promote, cluster.directory).returncode == 0, "promotion succeeds after the mount", every=0.1)
        check(not os.listdir(cluster.directory + "/empty"), "a second record was created")


def restart_link(member: Member) -> None:
    """A new link process checks the record at once."""
    def is_link(pid: int) -> bool:
        with contextlib.suppress(OSError), open("/proc/%d/cmdline" % pid) as file:
            return "peer witness" in file.read()
        return False
    send(wait_until(lambda: list(filter(is_link, family_of(member))), "the witness link runs"), signal.SIGKILL)


def test_creator_loses_share(options) -> None:
    """A restarted link creates no second record."""
    with members(options, election_ms=TIMERS_MS) as cluster:
        leader, _ = wait_well(cluster)
        check(ask(leader, "Add", peerURLs=["witness+" + SHARE]) is None, "the witness is not added")
        wait_until(lambda: len(glob.glob(cluster.directory + "/share/*/1")) == 3, "both members confirm the record")
        mount(leader, cluster.directory + "/empty")
        restart_link(leader)
        wait_report(leader, NO_RECORD)
        check(not os.listdir(cluster.directory + "/empty"), "a second record was created")


def test_leader_change(options) -> None:
    """The leader that adds the witness loses leadership and its link process before it can create the record."""
    with members(options, election_ms=TIMERS_MS) as cluster:
        leader, follower = wait_well(cluster)
        os.unlink(leader.directory + "/share")
        with subprocess.Popen([options.ctl, "--endpoints", follower.endpoint, "member", "add", "witness", "--witness", "--promote",
                               "--peer-urls=" + SHARE, "--command-timeout=15s"],
                              stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as command:
            wait_report(follower, NO_RECORD)
            # No restart: two members would have no quorum meanwhile, and the command's request could time out.
            cluster.lead(follower.name)
            restart_link(leader)            # the old link process may still create the record
            mount(leader, cluster.directory + "/share")
            errors = command.communicate()[1]
        check(command.returncode == 0 and "adding it again" in errors, "the command did not start over: " + errors)
        wait_well(cluster)


def test_two_records(options) -> None:
    """Version 0.11.0 could leave a promoted witness with one record per member, and wrote no confirmations."""
    with members(options) as cluster:
        leader, follower = add_witness(options, cluster, SHARE)
        record, = glob.glob("%s/share/*-%x" % (cluster.directory, witness_id(leader)))
        for member in cluster.members.values():
            shutil.copytree(record, os.path.join(member.directory, "local", os.path.basename(record)), symlinks=True)
            mount(member, member.directory + "/local")
            restart_link(member)
        for member in cluster.members.values():
            wait_report(member, UNCONFIRMED)
            check(member.metrics()['rusd_condition{condition="witness-unconfirmed"}'] == 1, "the metric is not set")
        os.symlink("corrupt", os.path.join(follower.directory, "local", os.path.basename(record), "1000"))
        restart_link(follower)
        wait_report(follower, "the witness has lost its record")


def test_read_only_server(options) -> None:
    """A witness that rejects writes is reported."""
    with Node(options.server) as server, members(options) as cluster, contextlib.closing(Client(server.endpoint)) as client:
        _, follower = add_witness(options, cluster, "http://" + server.endpoint)
        alarm = {"memberID": client.range(b"k").header.member_id, "alarm": NOSPACE}
        client.call("Maintenance/Alarm", client.message("AlarmRequest", action=ACTIVATE, **alarm))
        restart_link(follower)
        wait_report(follower, READ_ONLY)
        client.call("Maintenance/Alarm", client.message("AlarmRequest", action=DEACTIVATE, **alarm))
        wait_well(cluster)


def old_member_returns(options: argparse.Namespace, url: str, how: signal.Signals) -> None:
    """After SIGTERM the URL of the witness is in the checkpoint.  After SIGKILL it is only in the WAL."""
    with members(options) as cluster:
        old, forced = add_witness(options, cluster, url)
        forced.stop(how)
        wait_until(lambda: writes(old), "the leader serves alone")
        old.stop(signal.SIGKILL)
        force(forced)
        wait_fenced(forced)
        cannot_return(old, forced)
        # The old member rejoins empty, and the same URL becomes the witness again.
        forced.start()
        ctl(options, forced, "member", "add", old.name, "--peer-urls=http://127.0.0.1:%d" % old.routed)
        shutil.rmtree(old.data)
        old.flags.append("--initial-cluster-state=existing")
        old.start()
        leader, follower = add_witness(options, cluster, url)
        follower.stop(signal.SIGKILL)
        wait_until(lambda: writes(leader), "the new witness votes")


def test_fence_directory(options) -> None:
    """A directory is fenced and added again."""
    with tempfile.TemporaryDirectory(prefix="rusd-votes.") as directory:
        old_member_returns(options, "file://" + directory, signal.SIGKILL)


def test_fence_cluster(options) -> None:
    """A cluster is fenced and added again."""
    with Node(options.server) as server:
        old_member_returns(options, "http://" + server.endpoint, signal.SIGTERM)


def test_unreachable_witness(options) -> None:
    """An unreachable witness is fenced after a restart."""
    with Witness(options.witness) as witness, members(options) as cluster:
        forced, old = add_witness(options, cluster, witness.url)
        witness.kill()
        old.stop(signal.SIGKILL)
        forced.stop(signal.SIGKILL)
        force(forced)
        wait_report(forced, NOT_FENCED)
        forced.stop()
        forced.start()
        wait_report(forced, NOT_FENCED)
        witness.start()
        wait_fenced(forced)
        cannot_return(old, forced)


@pytest.mark.smoke
def test_dismissal(options) -> None:
    """A missing record stays unfenced until dismissal."""
    with members(options) as cluster:
        old, forced = add_witness(options, cluster, SHARE)
        forced.stop()
        old.stop(signal.SIGKILL)
        mount(forced, cluster.directory + "/empty")
        force(forced)
        wait_report(forced, NOT_FENCED)
        os.remove(*fence_files(forced))
        wait_fenced(forced)
        check(not os.listdir(cluster.directory + "/empty"), "the fence was written to an empty mount point")


def test_running_leader(options) -> None:
    """A leader that serves alone stops at the fence."""
    with members(options) as cluster:
        old, forced = add_witness(options, cluster, SHARE)
        forced.stop()
        wait_until(lambda: writes(old), "the leader serves alone")
        pids = family_of(old)
        send(pids, signal.SIGSTOP)
        try:
            force(forced)
            wait_fenced(forced)
            forced.stop()
        finally:
            send(pids, signal.SIGCONT)
        check(old.wait() == 1 and old.logged(FENCED), "the leader does not stop at the fence")


def test_forced_copy(options) -> None:
    """Forcing a copy leaves the original cluster running."""
    with members(options) as cluster, Cluster(options.server, 1) as staging:
        _, follower = add_witness(options, cluster, "file://%s/share" % cluster.directory)
        for member in cluster.members.values():
            member.stop(signal.SIGKILL)
        copy = staging.members["m0"]
        shutil.copytree(follower.data, copy.data)
        force(copy)
        wait_fenced(copy)
        copy.stop()
        cluster.start()
        wait_report(follower, FENCED)
        cluster.all_write(b"k")
        remove(follower, witness_id(follower))
        add_witness(options, cluster, SHARE)


def test_copy_of_running_member(options) -> None:
    """A forced copy of a running member leaves its witness alone."""
    with members(options) as cluster, Cluster(options.server, 1) as staging:
        _, follower = add_witness(options, cluster, "file://%s/share" % cluster.directory)
        follower.stop()
        copy = staging.members["m0"]
        shutil.copytree(follower.data, copy.data)
        # Within one network namespace, this file would keep the copy from starting.
        os.remove(copy.stored + "/postmaster.lock")
        cluster.start([follower])
        force(copy)
        wait_fenced(copy)
        check(copy.logged("not fencing the witness") and not copy.logged("fenced the former witness"), "the original's witness is fenced")
        wait_well(cluster)


def test_restore(options) -> None:
    """A restore neither keeps nor fences the witness."""
    with members(options) as cluster, Cluster(options.server, 1) as staging:
        leader, _ = add_witness(options, cluster, "file://%s/share" % cluster.directory)
        restored, backup = staging.members["m0"], staging.directory + "/backup"
        url = "http://127.0.0.1:%d" % restored.routed
        ctl(options, leader, "snapshot", "save", backup)
        ctl(options, leader, "snapshot", "restore", backup, "--data-dir", restored.data, "--name=m0", "--initial-cluster=m0=" + url,
            "--initial-advertise-peer-urls=" + url)
        force(restored)
        check("witness" not in ctl(options, restored, "member", "list"), "the restored cluster has the old witness")
        leader, follower = wait_well(cluster)           # the other member may serve alone by now
        follower.stop(signal.SIGKILL)
        wait_until(lambda: writes(leader), "the original cluster still gets the vote")
