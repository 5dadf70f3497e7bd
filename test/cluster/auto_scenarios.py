"""The tests of auto.py and ownership.py that mixed.py repeats with members of the last release.

test/cluster/auto_scenarios.py
"""
from __future__ import annotations

import glob
import os
import shutil
import signal
import subprocess
import time

from autocluster import AUTO, FORCE, LISTENS_LONG, Pods, change, has_key, lose_volume, old_files, page, peer_url, refuses_to_start, waits, writing
from certs import Authority
from cluster import TIMERS_MS
from node import PATIENCE, Client, check, error_of, standing_still, wait_until


def check_bootstrap(options) -> None:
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


def check_resizing(options) -> None:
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


def check_lost_volumes(options) -> None:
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


def check_with_witness(options) -> None:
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


def check_lost_quorum(options) -> None:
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


def check_stopped_survivors(options) -> None:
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


def check_equal_survivors(options) -> None:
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


def check_restore(options) -> None:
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


def check_forced_copy(options) -> None:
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


def check_restored_beside_survivor(options) -> None:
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


def check_added_by_hand(options) -> None:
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


def check_unchecked_force(options) -> None:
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


def check_grown_seed(options) -> None:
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


def check_beside_archive(options) -> None:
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


def check_forbidden(options) -> None:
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


def check_beside_restored(options) -> None:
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
