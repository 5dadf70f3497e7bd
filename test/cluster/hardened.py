"""Hardened and limited hosts: system call filters, process limits, dying helpers and a stopped postmaster.

test/cluster/hardened.py
"""
from __future__ import annotations

import http.client
import json
import os
import signal
import subprocess
import sys

import pytest

from cluster import TIMERS_MS, Cluster
from node import PATIENCE, TOP, Client, Node, check, error_of, noise, send, standing_still, wait_until

pytestmark = pytest.mark.slow

SMALL_WAL = ["--snapshot-catchup-entries=1", "--wal-segment-size=1MiB", "--max-request-bytes=100000", "--checkpoint-interval=1s", "--wal-keep-size=0"]
HELPER_FAILING = 'rusd_condition{condition="helper-failing"}'
QUOTA = "etcd_server_quota_backend_bytes"
GIB = 1 << 30
DEACTIVATE = 2


def filtered(name):
    return [sys.executable, os.path.join(TOP, "test/lib/filtered.py"), name]


def run_under(node, *wrapper):
    node.argv = lambda: [*wrapper, *type(node).argv(node)]


def last_line(node, text):
    return json.loads([line for line in node.log() if text in line][-1])


# ---- system call filters ----

def test_hardened_unit(program, ctl, directory):
    """Under a filter that kills, a member rotates its log and catches up by snapshot, and a backup is restored."""
    with Cluster(program, 3, flags=SMALL_WAL) as cluster:
        first, second, late = cluster.members.values()
        for member in (first, second, late):
            run_under(member, *filtered("hardened"))
        with open(late.directory + "/rotated", "w") as full:
            full.write("\n" * (1 << 20))
        late.flags += ["--log-outputs=stderr," + full.name, "--enable-log-rotation", '--log-rotation-config-json={"maxsize": 1}']
        cluster.start([first, second])
        client = Client(first.endpoint)
        oldest = [min(os.path.join(m.stored, "wal", name) for name in os.listdir(m.stored + "/wal")) for m in (first, second)]
        wait_until(lambda: not error_of(client.put, b"key", bytes(90000)) and not any(map(os.path.exists, oldest)),
                   "the first WAL segment is recycled", 2 * PATIENCE, every=0.05)
        cluster.start([late])
        cluster.hashes_agree()
        check(late.logged("a received snapshot was installed"), "it has not caught up by snapshot")
        wait_until(lambda: 0 < os.path.getsize(full.name) < 1 << 20, "the log is rotated")
        check(not late.logged("logger exited"), "the logger has died")
        check(late.logged("forbids capset") == (os.geteuid() == 0), "the warning about capabilities")
        for words in (["--endpoints", late.endpoint, "snapshot", "save", "backup"], ["snapshot", "restore", "backup", "--data-dir", "restored"]):
            subprocess.run([*filtered("hardened"), ctl, *words], cwd=directory, check=True, timeout=PATIENCE)


def test_needed_call_is_named(program):
    with Node(program, start=False) as node:
        run_under(node, *filtered("no-ipc"))
        node.launch()
        check(node.wait() == 1 and node.logged("forbids memfd_create"), "it does not name the call")


@pytest.mark.parametrize("kind", ["collector", "logger"])
def test_dying_helper(program, kind):
    """The condition names the helper, and ends once the helper stays alive."""
    with Node(program, start=False) as node:
        node.flags = ["--log-outputs=" + node.logfile]
        node.start()
        client, killed = Client(node.endpoint), []

        def errors():
            return list(client.status().errors)

        def is_reported():
            victims = wait_until(lambda: set(node.of_kind(kind)) - set(killed), "a new " + kind)
            if errors():
                return True
            send(victims, signal.SIGKILL)
            killed.extend(victims)
            return False
        wait_until(is_reported, "the status has an error")
        check(len(killed) >= 3, "%d deaths are reported" % len(killed))
        check(errors() == ["a helper process keeps dying or cannot be started: see the server log (%s)" % kind], "%s" % errors())
        check(node.metrics()[HELPER_FAILING] == 1 and node.healthy(PATIENCE), "the condition is not a warning")
        wait_until(lambda: not errors(), "the condition ends", 2 * PATIENCE, every=0.5)


# ---- process limits ----

def start_at_minimum(node, option):
    """Starts under the limit that a refused start names, and returns that limit."""
    run_under(node, "prlimit", "%s=%d" % (option, 200 << 20))
    node.launch()
    check(node.wait() == 1, "exit status %d" % node.process.returncode)
    refusal = last_line(node, "a process limit is too low")
    check({"--as": "ulimit -v", "--fsize": "ulimit -f"}[option] in refusal["limit"], "%s" % refusal)
    run_under(node, "prlimit", "%s=%d" % (option, refusal["needed-bytes"]))
    node.start()
    return refusal["needed-bytes"]


@pytest.mark.plain
@pytest.mark.parametrize("option, most", [("--as", 3 * GIB), ("--fsize", GIB)])
def test_named_limits_suffice(program, option, most):
    """Both values that the log names are enough: for a start, and for the full quota."""
    with Node(program, start=False) as node:
        check(start_at_minimum(node, option) < most, "it needs too much")
        Client(node.endpoint).put(b"key", b"value")
        lowered = last_line(node, "--quota-backend-bytes is lowered")
        node.send(signal.SIGHUP)
        node.tells("configuration reloaded", "it reloads")
        check(node.metrics()[QUOTA] == lowered["quota-bytes"] < 2 * GIB, "the quota is %d" % node.metrics()[QUOTA])
        check(last_line(node, "maximum memory use")["max-connections"] >= 128, "too few connections")
        node.stop()
        run_under(node, "prlimit", "%s=%d" % (option, lowered["needed-bytes"]))
        node.start()
        check(node.metrics()[QUOTA] == 2 * GIB and Client(node.endpoint).range(b"key").count == 1, "the quota is %d" % node.metrics()[QUOTA])


@pytest.mark.plain
def test_full_under_limit(program):
    """The smallest mappings fill up like any quota.  The member then restarts under the same limit, and can be emptied."""
    with Node(program, ["--quota-backend-bytes=-1"], start=False) as node:
        start_at_minimum(node, "--as")
        client, count = Client(node.endpoint), 0
        while not (error := error_of(client.put, b"key%d" % count, noise(1000000))):
            count += 1
        check("database space exceeded" in error[1] and count > 40, "after %d puts: %s" % (count, error))
        node.stop(signal.SIGKILL)
        node.start()
        client = Client(node.endpoint)
        check(client.range(b"key", b"kez", count_only=True).count == count, "keys are lost")
        deleted = client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=b"key", range_end=b"kez"))
        client.call("KV/Compact", client.message("CompactionRequest", revision=deleted.header.revision, physical=True))
        wait_until(lambda: not error_of(client.put, b"new", b"value"), "writes resume")
        check(not node.logged("reinitializing shared memory"), "a process has crashed")


def start_limited(cluster, names):
    """Starts the cluster with the smallest address space on these members.  Returns their lowered quota in MB."""
    with Node(cluster.members["m0"].program, start=False) as probe:
        limit = start_at_minimum(probe, "--as")
    for name in names:
        run_under(cluster.members[name], "prlimit", "--as=%d" % limit)
    cluster.start()
    return int(cluster.members[names[0]].metrics()[QUOTA]) // 1000000


@pytest.mark.plain
@pytest.mark.parametrize("mode", ["serve", "etcd"])
def test_limit_of_one_member(program, mode):
    """[consensus-30] A limited leader steps aside, and then serves beyond its quota without an alarm or a compaction."""
    with Cluster(program, 3, flags=["--quota-mode=" + mode, "--quota-history=1s"]) as cluster:
        quota, limited = start_limited(cluster, ["m0"]), cluster.members["m0"]
        cluster.lead("m0")
        clients = [Client(member.endpoint) for member in cluster.members.values()]
        for count in range(quota * 3 // 2):
            clients[count % 3].put(b"key%d" % count, noise(1000000))
        check(cluster.wait_leader() != "m0", "the limited member still leads")
        check(clients[0].range(b"key0", revision=2).count == 1, "history is lost")
        wait_until(lambda: "outgrown a process limit" in str(limited.told_status().errors), "the member reports its limit")
        limited.stop()
        limited.start()
        cluster.all_write(b"new")
        cluster.hashes_agree()


@pytest.mark.plain
@pytest.mark.parametrize("mode", ["serve", "etcd"])
def test_limit_of_all_members(program, mode):
    """[consensus-30] Without a successor, the leader enforces its quota.  A majority without the limit ends that."""
    with Cluster(program, 3, flags=["--quota-mode=" + mode]) as cluster:
        quota = start_limited(cluster, list(cluster.members))
        cluster.lead("m0")
        clients, count = [Client(member.endpoint) for member in cluster.members.values()], 0
        term = cluster.members["m0"].told_status().raftTerm
        while not (error := error_of(clients[count % 3].put, b"key%d" % count, noise(1000000))):
            count += 1
            check(count < quota * 5 // 4, "the quota is not enforced")
        check("database space exceeded" in error[1], "after %d puts: %s" % (count, error))
        check(cluster.members["m0"].told_status().raftTerm == term, "leadership has moved between equal members")
        for member in (cluster.members["m1"], cluster.members["m2"]):
            member.stop()
            run_under(member)
            member.start()
        wait_until(lambda: cluster.leader() in ("m1", "m2"), "a member without a limit leads")
        if mode == "etcd":
            for alarm in clients[0].call("Maintenance/Alarm", clients[0].message("AlarmRequest")).alarms:
                clients[0].call("Maintenance/Alarm", clients[0].message("AlarmRequest", action=DEACTIVATE, memberID=alarm.memberID, alarm=alarm.alarm))
        cluster.all_write(b"new")


@pytest.mark.plain
@pytest.mark.parametrize("mode", ["serve", "etcd"])
def test_limit_of_a_majority(program, mode):
    """[consensus-30] The followers enforce their quota, because the cluster would stop with them."""
    with Cluster(program, 3, flags=["--quota-mode=" + mode]) as cluster:
        quota = start_limited(cluster, ["m0", "m1"])
        cluster.lead("m2")
        client, count = Client(cluster.members["m2"].endpoint), 0
        while not (error := error_of(client.put, b"key%d" % count, noise(1000000))):
            count += 1
            check(count < quota * 4, "the quota is not enforced")
        check("database space exceeded" in error[1], "after %d puts: %s" % (count, error))
        check(client.range(b"key0").count == 1, "a key is lost")


@pytest.mark.plain
@pytest.mark.busy
def test_follower_exhausts_its_limit(program):
    """Only the follower stops when its data file is full, and it catches up under a higher limit."""
    with Cluster(program, 3) as cluster:
        quota, limited = start_limited(cluster, ["m0"]), cluster.members["m0"]
        cluster.lead("m1")
        client, value = Client(cluster.members["m1"].endpoint), noise(1000000)
        for count in range(quota * 11 // 2):
            client.put(b"key%d" % count, value)
        check(limited.wait() == 1 and limited.logged("has reached its size limit"), "exit status %d" % limited.process.returncode)
        client.put(b"new", b"value")
        run_under(limited)
        limited.start()
        cluster.hashes_agree()


@pytest.mark.plain
def test_file_size_limit_is_reached(program, ctl):
    """A write beyond the limit fails with an error, and kills no process."""
    with Node(program, start=False) as node:
        with open(node.directory + "/audit", "w") as audit:
            audit.truncate(GIB)
            audit.seek(GIB - 1)
            audit.write("\n")
        node.flags = ["--audit-log=" + audit.name, '--audit-log-rotation-config-json={"maxsize": 2000}']
        run_under(node, "prlimit", "--fsize=%d" % GIB)
        node.start()
        node.tells("could not write the audit log", "the failed write is logged")
        check(node.logged("File too large") and not node.logged("logger exited"), "the logger has died")
    with Node(program) as node:
        saved = subprocess.run(["prlimit", "--fsize=1000", ctl, "--endpoints", node.endpoint, "snapshot", "save", node.directory + "/backup"],
                               capture_output=True, text=True, timeout=PATIENCE)
        check(saved.returncode > 0 and "file too large" in saved.stderr.lower(), "%s" % saved)


# ---- a stopped postmaster ----

def test_stopped_postmaster(program):
    """The leader reports the stall on existing connections and transfers leadership.  After SIGCONT it can lead again."""
    with Cluster(program, 3, flags=["--leader-stall-timeout=%dms" % TIMERS_MS], election_ms=TIMERS_MS) as cluster:
        cluster.start()
        leader = cluster.members[cluster.wait_leader()]
        client, probe = Client(leader.endpoint), http.client.HTTPConnection("127.0.0.1", leader.client, timeout=PATIENCE)

        def status():
            return client.call("Maintenance/Status", client.message("StatusRequest"))

        def page(path):
            probe.request("GET", path)
            return probe.getresponse().read().decode()
        own = status().header.member_id
        check('"true"' in page("/health"), "it is unhealthy at first")
        with standing_still(leader.pid):
            wait_until(lambda: "postmaster is stalled" in page("/health"), "/health fails")
            check("the postmaster is stalled" in status().errors and 'rusd_ill{work="postmaster"} 1' in page("/metrics"), "the stall is not reported")
            wait_until(lambda: status().leader not in (0, own), "another member leads")
        wait_until(lambda: leader.healthy() and not status().errors, "it recovers")
        cluster.lead(leader.name)
        cluster.all_write(b"key")
