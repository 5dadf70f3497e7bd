"""rusdctl follow: a new cluster takes all that an old one has, follows it, and takes its place.

The old cluster is rusd, or etcd in make check-clients.  Of etcd 3.4 only the refusal is tried.  The longest pause of writes is printed.

test/cluster/follow.py
"""
from __future__ import annotations

import json
import os
import shutil
import signal
import socket
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from cluster import Cluster
from content import ROOT, fill, permit_in_parts, questions, use_both_parts
from node import TOP, Client, Node, check, children_of, error_of, missing, standing_still, wait_until
from older_data import node_of_level_18
from paste import obey_rusdctl, quoted
from running import Running
from skips import KEEP_REVISION
from standbys import Tools, begins, do, killing, restore, revision_of
from writers import Writers, hashes_agree

pytestmark = pytest.mark.slow

FROM_ETCD = pytest.param("etcd", marks=[pytest.mark.manual, pytest.mark.clients])


def leases_told(node: Node) -> float:
    """How many leases somebody has asked for, one by one."""
    return sum(value for name, value in node.metrics().items() if name.startswith("grpc_server_started_total") and "LeaseTimeToLive" in name)


def told(ctl: str, node: Node) -> list[str]:
    """All that it holds, but for the alarm of the switch, and the hash that the old one has kept of its compaction (MAINT-34)."""
    return [line for line in questions(ctl, node) if line and "alarm" not in line and not line.startswith("hash at 11:")]


def has_to_be_upgraded(tools: Tools) -> bool:
    """Debian 12 has etcd 3.4: it does not tell when users change."""
    with Node(tools.old) as old:
        version = json.loads(old.get("/version")[1])["etcdserver"]
    return [int(number) for number in version.split(".")[:2]] < [3, 5]


@pytest.fixture(params=["rusd", FROM_ETCD])
def tools(request, server, ctl):
    if request.param == "rusd":
        return Tools(server, ctl, server)
    found = Tools(server, ctl, request.getfixturevalue("etcd"))
    if has_to_be_upgraded(found):
        found.old = shutil.which(os.path.join(TOP, "build/clients/etcd")) or missing("etcd 3.5 or later")
    return found


@pytest.mark.manual
@pytest.mark.clients
def test_too_old(server: str, ctl: str, etcd: str) -> None:
    """An old cluster that has to be upgraded first."""
    tools = Tools(server, ctl, etcd)
    if not has_to_be_upgraded(tools):
        pytest.skip("this etcd can be followed")
    with Node(tools.old) as old, Node(tools.server) as new:
        for switch in ([], ["--switch", killing([old])]):
            done = tools.run([new], *tools.words([old], new.directory), *switch)
            check(done.returncode != 0 and "upgrade it first" in done.stderr, done.stderr)
        client = Client(old.endpoint)
        client.put(b"a", b"1")
        client.close()


def test_everything_comes(tools: Tools) -> None:
    """History, leases, users; also when the command is killed in between."""
    with Node(tools.old, ["--bcrypt-cost=4"]) as old, Node(tools.server) as new:
        fill(tools.ctl, old)
        tools.run([old], *ROOT, "alarm", "disarm")
        with tools.follow([old], [new], *ROOT) as command:
            wait_until(lambda: revision_of(new) == revision_of(old), "the new one has all")
            command.process.kill()
        tools.run([old], *ROOT, "put", "k1", "meanwhile")
        tools.run([old], *ROOT, "del", "k", "--prefix")
        tools.run([old], *ROOT, "user", "add", "late:late")
        tools.run([old], *ROOT, "lease", "grant", "1000")
        expected, before = told(tools.ctl, old), revision_of(old)
        tools.switch([old], [new], *ROOT)
        found = told(tools.ctl, new)
        for mine, wanted in zip(found, expected):
            check(mine == wanted, "told %r\ninstead of %r" % (mine[:1000], wanted[:1000]))
        check(len(found) == len(expected), "%d lines instead of %d" % (len(found), len(expected)))
        done = tools.run([new], "--user", "late:late", "put", "k1", "a")
        check("permission denied" in done.stderr, "users have their rights: %s" % done.stderr)
        done = tools.run([new], *ROOT, "put", "k1", "next")
        check(done.returncode == 0 and revision_of(new) == before + 1, "revisions go on: %s" % done.stderr)
        new.stop(signal.SIGKILL)
        new.start()
        check("next" in tools.run([new], *ROOT, "get", "k1").stdout, "it is there after a crash")


@pytest.mark.parametrize("tools", [pytest.param("rusd", marks=pytest.mark.smoke), FROM_ETCD], indirect=True)
def test_permitted_in_parts(tools: Tools, directory: str) -> None:
    """Two permissions of a role for the same range still give what both gave."""
    is_etcd = tools.old != tools.server
    with Node(tools.old, ["--bcrypt-cost=4"]) if is_etcd else node_of_level_18(tools.server, directory) as old, Node(tools.server) as new:
        if is_etcd:
            permit_in_parts(tools.ctl, old)
        tools.switch([old], [new], *ROOT)
        use_both_parts(tools.ctl, new)


def test_nobody_is_served_before(tools: Tools) -> None:
    """Nobody is served before the switch."""
    with Node(tools.old) as old, Node(tools.server) as new:
        client = Client(new.endpoint)
        with tools.follow([old], [new]) as command:
            wait_until(lambda: any("following:" in line for line in command.complaints), "it follows")
            check(error_of(client.range, b"a")[0] == "UNAVAILABLE", "reads")
            check(error_of(client.put, b"a", b"b") == ("UNAVAILABLE", "there is no connection available"), "writes, which clients then send elsewhere")
            check(new.get("/readyz")[0] == 503 and new.get("/livez")[0] == 200, "it lives, and is not ready")
            command.process.send_signal(signal.SIGINT)
            check(command.ended() == 0, "%s" % command.complaints)
        client.close()


def test_refused(tools: Tools) -> None:
    """Who has data of its own; an alarm that is not ours; a cluster that is lost."""
    with Node(tools.old) as old, Node(tools.server) as new, Node(tools.server) as other:
        client = Client(other.endpoint)
        client.put(b"own", b"data")
        client.close()
        done = tools.run([other], *tools.words([old], other.directory))
        check(done.returncode != 0 and "data of its own" in done.stderr, done.stderr)
        with tools.follow([old], [new]):
            wait_until(lambda: "follows another" in tools.run([new], "--command-timeout=1s", "get", "a").stderr, "it follows", every=0.1)
        client = Client(old.endpoint)
        alarm = {"memberID": 5, "alarm": 2}
        client.call("Maintenance/Alarm", client.message("AlarmRequest", action=1, **alarm))
        done = tools.run([new], *tools.words([old], new.directory), "--switch", killing([old]))
        check(done.returncode != 0 and "CORRUPT alarm" in done.stderr, done.stderr)
        client.call("Maintenance/Alarm", client.message("AlarmRequest", action=2, **alarm))
        client.put(b"a", b"1")
        with tools.follow([old], [new]):
            wait_until(lambda: revision_of(new) == revision_of(old), "the new one has all")
            client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", ID=1, TTL=900))
            client.call("KV/Put", client.message("PutRequest", key=b"b", lease=1))
            wait_until(lambda: revision_of(new) == revision_of(old), "the new one has the last key", every=0.01)
            old.stop(signal.SIGKILL)
        client.close()
        done = tools.run([new], "follow", "--switch", "--lost")
        check(done.returncode == 0 and "is serving" in done.stdout, done.stderr)
        check("1" in tools.run([new], "get", "a").stdout, "it has what had come")
        lease = tools.run([new], "lease", "timetolive", "1").stdout
        check("granted with TTL(900s)" in lease or "granted with TTL(3600s)" in lease, "a lease of the last moment ends too: %s" % lease)


def test_what_has_ended(tools: Tools) -> None:
    """Nothing tells when a lease ends in the old cluster, and a compaction may leave no record of the newest revision."""
    with Node(tools.old) as old, Node(tools.server) as new:
        client = Client(old.endpoint)
        for number, seconds in ((1, 900), (2, 800), (3, 700)):
            client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", ID=number, TTL=seconds))
        client.call("KV/Put", client.message("PutRequest", key=b"a", value=b"1", lease=2))
        with tools.follow([old], [new]) as command:
            wait_until(lambda: any("following:" in line for line in command.complaints), "it follows")
            for number in (2, 3):
                client.call("Lease/LeaseRevoke", client.message("LeaseRevokeRequest", ID=number))
            wait_until(lambda: revision_of(new) == revision_of(old), "the new one has all")
            tools.run([old], "compaction", "%d" % revision_of(old))
            tools.switch([old], [new])
        leases = tools.run([new], "lease", "list").stdout.split()
        check(leases[-1] == "%016x" % 1 and "%016x" % 2 not in leases and "%016x" % 3 not in leases, "leases: %s" % leases)
        client.close()


def test_lost_during_a_look(tools: Tools) -> None:
    """The old cluster dies while it is asked for its leases.  The command waits for it, and goes on."""
    with Node(tools.old) as old, Node(tools.server) as new:
        client = Client(old.endpoint).connect()
        grants = [client.begin("Lease/LeaseGrant", client.message("LeaseGrantRequest", ID=number + 1, TTL=9000)) for number in range(3000)]
        for grant in grants:
            grant.result()
        client.close()
        with tools.follow([old], [new], "--dial-timeout=2s") as command:
            wait_until(lambda: leases_told(old) > 0, "it asks for leases", every=0.001)
            old.stop(signal.SIGKILL)
            wait_until(lambda: any("retrying" in line for line in command.complaints), "it says that it waits")
            old.start()
            check(tools.run([old], "put", "a", "after").returncode == 0, "the old one serves again")
            wait_until(lambda: revision_of(new) == revision_of(old), "the new one has all")
            check(command.process.poll() is None, "it goes on: %s" % command.complaints)
            tools.switch([old], [new])
        check("found 3000 leases" in tools.run([new], "lease", "list").stdout, "the new one has all leases")


def test_large_changes(tools: Tools) -> None:
    """A change that does not fit into one entry waits in part when its new lease is looked at."""
    with Node(tools.old) as old, Node(tools.server) as new:
        client = Client(old.endpoint)
        with tools.follow([old], [new]) as command:
            wait_until(lambda: any("following:" in line for line in command.complaints), "it follows")
            # Leases are not looked at again within a second.  The shortest lease lasts longer.
            client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", ID=1, TTL=1))
            wait_until(lambda: not client.call("Lease/LeaseLeases", client.message("LeaseLeasesRequest")).leases, "the lease has ended")
            client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", ID=2, TTL=900))
            puts = [client.message("RequestOp", request_put=client.message("PutRequest", key=key, value=bytes(400000), lease=2)) for key in (b"a", b"b")]
            client.call("KV/Txn", client.message("TxnRequest", success=puts))
            tools.switch([old], [new])
            check(command.ended() == 0, "the command that followed ends because of the switch: %s" % command.complaints)
        client.close()


def test_half_a_change(tools: Tools) -> None:
    """A command that ends in the middle of the last change leaves the rest to the next one."""
    with Node(tools.old) as old, Node(tools.server, ["--max-request-bytes=500000"]) as new:
        client = Client(old.endpoint)
        with tools.follow([old], [new]) as command:
            wait_until(lambda: any("following:" in line for line in command.complaints), "it follows")
            puts = [client.message("RequestOp", request_put=client.message("PutRequest", key=key, value=bytes(size)))
                    for key, size in ((b"a", 300000), (b"b", 600000))]
            client.call("KV/Txn", client.message("TxnRequest", success=puts))
            check(command.ended() != 0 and revision_of(new) == revision_of(old), "the second key is too large for the new cluster: %s" % command.complaints)
        client.close()
        new.stop()
        new.flags.clear()
        new.launch()
        tools.switch([old], [new])


def test_stopped_first(tools: Tools) -> None:
    """A command stops the old members before the new one serves.  Whether it has done so is seen at the members, not by its status."""
    with Node(tools.old) as old, Node(tools.server) as new:
        client = Client(old.endpoint)
        with tools.follow([old], [new]) as command:
            wait_until(lambda: any("following:" in line for line in command.complaints), "it follows")
            for number, (stop, why) in enumerate((("exit 3", "exit status 3"), ("true", "still answers"))):
                done = tools.run([new], *tools.words([old], new.directory), "--switch", "--command-timeout=10s", "--stop-command", stop)
                check(done.returncode != 0 and why in done.stderr and "--switch --lost" in done.stderr and "alarm disarm" in done.stderr, done.stderr)
                check("corrupt" in str(error_of(client.put, b"a", b"late")), "members that may still be stopped take no writes")
                obey_rusdctl(tools.ctl, quoted(done.stderr, "alarm disarm"), new.directory)
                client.put(b"a", b"%d" % number)
            tools.switch([old], [new], killing([old]) + "; exit 5")
            check("1" in tools.run([new], "get", "a").stdout, "the new one serves")
            wait_until(lambda: command.process.poll() is not None, "the command that followed ends")
        client.close()


def test_stopped_by_hand(tools: Tools) -> None:
    """A switch without a stop command blocks no writes.  Its advice waits for every old member, even one that --from omits."""
    with Cluster(tools.old, 3) as before, Node(tools.server) as new, ThreadPoolExecutor() as pool:
        before.start()
        first, *others = before.members.values()
        for omission in ([], ["--stop-command="]):
            done = tools.run([new], *tools.words([first], new.directory), "--switch", *omission)
            check(done.returncode == 128 and "needs --stop-command" in done.stderr, done.stderr)
            do(tools, first, "put a acknowledged")
        check("follows another" in tools.run([new], "--command-timeout=1s", "get", "a").stderr, "the new cluster serves no empty store")
        said = Path(new.directory, "said")
        said.touch()
        switch = pool.submit(obey_rusdctl, tools.ctl, "%s 2>said" % quoted(done.stderr, "follow"), new.directory)
        try:
            wait_until(lambda: "stop all old members now" in said.read_text() or switch.done(), "it waits for the operator")
            check("corrupt" in tools.run([first], "put", "a", "late").stderr, "writes are blocked: %s" % said.read_text())
            first.stop(signal.SIGKILL)
            wait_until(lambda: any(member.endpoint in said.read_text() for member in others) or switch.done(), "it waits for the other members")
            check("follows another" in tools.run([new], "--command-timeout=1s", "get", "a").stderr, "the new cluster does not serve yet")
        finally:
            for member in before.members.values():
                member.stop(signal.SIGKILL)
        check("is serving" in switch.result() and "acknowledged" in tools.run([new], "get", "a").stdout, said.read_text())


def test_interrupted_while_stopping(tools: Tools) -> None:
    """What the command has begun goes on behind an interrupt, and then the new cluster has all that was acknowledged."""
    with Node(tools.old) as old, Node(tools.server) as new:
        client = Client(old.endpoint)
        client.put(b"a", b"acknowledged")
        stop = "exec >%s/stopping 2>&1; kill -INT $PPID; while kill -0 $PPID; do :; done; kill -KILL %d" % (new.directory, old.pid)
        done = tools.run([new], *tools.words([old], new.directory), "--switch", "--stop-command", stop)
        check(done.returncode != 0 and "rejects writes" in done.stderr and "--switch --lost" in done.stderr, done.stderr)
        check(error_of(client.put, b"a", b"late") is not None, "the old one takes no writes before it ends")
        old.wait()
        obey_rusdctl(tools.ctl, quoted(done.stderr, "follow --switch --lost"), new.directory)
        check("acknowledged" in tools.run([new], "get", "a").stdout, "the new one has everything")
        client.close()


def test_silent_member(tools: Tools) -> None:
    """Who does not answer is not known to be stopped: a person has to say that."""
    with Node(tools.old) as old, Node(tools.server) as new, socket.socket() as silent, socket.socket() as first, socket.socket() as second:
        # Nobody accepts, and the queue has room for one.
        silent.bind(("127.0.0.1", 0))
        silent.listen(0)
        first.connect(silent.getsockname())
        second.setblocking(False)
        second.connect_ex(silent.getsockname())
        words = tools.words([old], new.directory)
        words[2] += ",127.0.0.1:%d" % silent.getsockname()[1]
        done = tools.run([new], *words, "--switch", "--dial-timeout=3s", "--command-timeout=10s", "--stop-command", "kill -KILL %d" % old.pid)
        check(done.returncode != 0 and "timed out" in done.stderr and "--switch --lost" in done.stderr, done.stderr)
        old.wait()
        done = tools.run([new], "follow", "--switch", "--lost")
        check(done.returncode == 0 and "is serving" in done.stdout, done.stderr)


def test_alarm_of_another_switch(tools: Tools) -> None:
    """A switch that was killed has stopped writes.  Who fails after it says so, and leaves the alarm alone."""
    with Node(tools.old) as old, Node(tools.server) as new:
        client = Client(old.endpoint)
        alarm = {"memberID": 0x666f6c6c6f770001, "alarm": 2}
        client.call("Maintenance/Alarm", client.message("AlarmRequest", action=1, **alarm))
        tools.run([new], "put", "own", "data")
        done = tools.run([new], *tools.words([old], new.directory), "--switch", killing([old]))
        check(done.returncode != 0 and "alarm disarm" in done.stderr, done.stderr)
        check(len(client.call("Maintenance/Alarm", client.message("AlarmRequest")).alarms) == 1, "the alarm stays")
        client.close()


def test_disturbed(tools: Tools) -> None:
    """Where the new cluster stands still, or the command is killed, in the middle of a switch, one of both takes writes in the end, and never both."""
    def takes_writes(client: Client) -> bool:
        return error_of(client.put, b"a", b"b") is None

    with Node(tools.old) as old, Node(tools.server) as new:
        before, after = Client(old.endpoint), Client(new.endpoint)
        before.put(b"a", b"1")
        for number in range(300):
            before.call("Lease/LeaseGrant", before.message("LeaseGrantRequest", TTL=1000 + number))

        def switch() -> Running:
            """Returns when no more writes are taken there, or the switch is over."""
            command = tools.follow([old], [new], "--switch", "--command-timeout=10s", "--stop-command=true")
            wait_until(lambda: before.call("Maintenance/Alarm", before.message("AlarmRequest")).alarms or command.process.poll() is not None,
                       "the switch is under way", every=0.001)
            return command
        with switch() as command, standing_still(new.pid, *children_of(new.pid)):
            check(command.ended() != 0, "the switch cannot finish: %s" % command.complaints)
        is_blocked = any("the old cluster rejects writes" in line for line in command.complaints)       # it had reached the stop command
        check(takes_writes(before) != is_blocked and not takes_writes(after), "it says which one takes writes: %s" % command.complaints)
        with switch() as command:
            command.process.kill()
        check(not takes_writes(after), "the new one waits for the old one to stop")
        tools.switch([old], [new])
        check(takes_writes(after), "the switch was made at last")
        before.close()
        after.close()


def is_refused(tools: Tools, command: Running, old: Node, new: Node, why: str, *login: str) -> None:
    """The running command stops, and so do a new one and a switch."""
    said = [(command.ended(), " ".join(command.complaints))]
    for switch in ([], ["--switch", "--skip-hash-check", killing([old])]):
        done = tools.run([new], *tools.words([old], new.directory), *switch, *login)
        said.append((done.returncode, done.stderr))
    for status, text in said:
        check(status == 1 and why in text and "set-aside" in text and "--switch --lost" in text, "%s: status %d, %s" % (why, status, text))
    do(tools, old, "put still writable")


def test_another_history(tools: Tools) -> None:
    """However the old cluster loses a change, the new one keeps it."""
    grow = ("put lost other", "put b 1", "put c 1")
    with Node(tools.old) as old, Node(tools.server) as new:
        do(tools, old, "put kept 1", "snapshot save %s/saved.db" % old.directory)
        for words, writes, why in (((KEEP_REVISION,), (), "has gone backwards"), ((KEEP_REVISION,), grow, "keys differ at revision 3"),
                                   ((), grow, "keys differ at revision 3"),
                                   ((KEEP_REVISION,), (*grow, "compaction 3"), "keys differ at revision 3"),
                                   (("--initial-cluster-token=second",), grow, "restored or replaced"),
                                   (("--bump-revision=1", "--mark-compacted"), grow, "keys differ at revision 3"),
                                   (("--bump-revision=100", "--mark-compacted"), (), "has compacted changes")):
            restore(tools, old, KEEP_REVISION)
            do(tools, old, "put lost 1")
            with tools.follow([old], [new]) as command:
                begins(command)
                with standing_still(command.process.pid):
                    restore(tools, old, *words)
                    do(tools, old, *writes)
                is_refused(tools, command, old, new, why)
                check(sum("behind" in line for line in command.complaints) == 1, "it reports no progress: %s" % command.complaints)
        do(tools, new, "follow --switch --lost")
        found = tools.run([new], "get", "", "--prefix").stdout.split()
        check(found == ["kept", "1", "lost", "1"], "the new one is intact: %s" % found)


def test_other_users(tools: Tools) -> None:
    """The keys are the same, and only users and roles show the restore."""
    with Node(tools.old, ["--bcrypt-cost=4"]) as old, Node(tools.server) as new:
        do(tools, old, "put a 1", "snapshot save %s/early.db" % old.directory, "user add u:first", "snapshot save %s/saved.db" % old.directory)
        skip = "users and roles differ" if tools.old == tools.server else "has gone backwards"
        for words, writes, why in (([KEEP_REVISION], (), "has gone backwards"), ([KEEP_REVISION], ("user add u:second",), "users and roles differ"),
                                   ([], (), skip)):
            restore(tools, old, KEEP_REVISION)
            with tools.follow([old], [new]) as command:
                begins(command)
                with standing_still(command.process.pid):
                    restore(tools, old, *words, file="early.db")
                    do(tools, old, *writes)
                is_refused(tools, command, old, new, why)


def test_authentication_undone(tools: Tools) -> None:
    """Enabling authentication does not change the auth revision."""
    with Node(tools.old, ["--bcrypt-cost=4"]) as old, Node(tools.server) as new:
        do(tools, old, "user add root:root", "role add root", "user grant-role root root", "snapshot save %s/saved.db" % old.directory, "auth enable")
        with tools.follow([old], [new], "--user=root:root") as command:
            begins(command)
            restore(tools, old)
            is_refused(tools, command, old, new, "before authentication was enabled", "--user=root:root")
        do(tools, new, "follow --switch --lost --user=root:root")
        check("user name is empty" in tools.run([new], "get", "a").stderr, "the new one requires a user")


def test_same_history(tools: Tools) -> None:
    """Neither a compaction that the new cluster lacks nor a restore that loses nothing stops the command."""
    with Node(tools.old, ["--bcrypt-cost=4"]) as old, Node(tools.server) as new:
        do(tools, old, "put a 1", "put a 2", "put b 1", "del b", "put c 1", "user add u:u", "user add n --no-password", "role add r", "user grant-role u r")
        with tools.follow([old], [new]) as command:
            begins(command)
            with standing_still(command.process.pid):
                do(tools, old, "put a 3", "compaction 5", "snapshot save %s/saved.db" % old.directory)
                restore(tools, old)
            begins(command, 2)
            tools.switch([old], [new])


def test_lagging_member(tools: Tools) -> None:
    """A member that is behind the new cluster has not gone backwards."""
    with Cluster(tools.old, 3, seed=1) as cluster, Node(tools.server) as new:
        cluster.start()
        leader = cluster.members[cluster.wait_leader()]
        lagging = next(member for member in cluster.members.values() if member is not leader)
        for name in cluster.members.keys() - {lagging.name}:
            cluster.router.rule(name, lagging.name, cut="reset")
            cluster.router.rule(lagging.name, name, cut="reset")
        do(tools, leader, "put a 1")
        with tools.follow([leader], [new]) as command:
            begins(command)
        done = tools.run([new], *tools.words([lagging], new.directory), "--command-timeout=2s")
        check(done.returncode == 2 and "set-aside" not in done.stderr, "without a quorum, nothing is known: %s" % done.stderr)
        with tools.follow([lagging], [new]) as command:
            cluster.heal()
            begins(command)


def test_two_clusters(tools: Tools) -> None:
    """Endpoints with different cluster IDs, and then of two copies with the same ID."""
    with Node(tools.old) as old, Node(tools.old) as other, Node(tools.server) as new:
        def is_noticed() -> None:
            done = tools.run([new], *tools.words([old, other], new.directory), "--switch", killing([old]))
            check(done.returncode == 1 and "two different clusters" in done.stderr, done.stderr)
        is_noticed()
        do(tools, old, "snapshot save %s/saved.db" % other.directory, "put a 1")
        peer = "http://127.0.0.1:%d" % old.peer
        restore(tools, other, KEEP_REVISION, "--initial-cluster", "default=" + peer, "--initial-advertise-peer-urls", peer)
        is_noticed()
        tools.switch([old], [new])


def test_standby_replaced(tools: Tools) -> None:
    """A new cluster that was rolled back gets no gap, and one that was emptied has not been promoted."""
    with Node(tools.old) as old, Node(tools.server) as new:
        for is_emptied in (False, True):
            with tools.follow([old], [new]) as command:
                begins(command)
                new.stop()
                shutil.copytree(new.data, new.directory + "/earlier")
                new.launch()
                do(tools, old, "put a 1")
                # The command knows that the first change has arrived when it sends the second one.
                for _ in range(2):
                    wait_until(lambda: "revision" in tools.run([new], "endpoint", "status", "-w", "json").stdout
                               and revision_of(new) == revision_of(old), "the new one has all")
                    do(tools, old, "put a 2")
                with standing_still(command.process.pid):
                    new.stop(signal.SIGKILL)
                    shutil.rmtree(new.data)
                    os.rename(new.directory + "/earlier", new.data)
                    if is_emptied:
                        shutil.rmtree(new.data)
                    new.launch()
                check(command.ended() == 1 and "the new cluster was restored or replaced" in command.complaints[-1], "%s" % command.complaints)
        tools.switch([old], [new])


def test_mirror_of_another_cluster(tools: Tools) -> None:
    """make-mirror from another cluster."""
    with Node(tools.old) as old, Node(tools.server) as new:
        do(tools, old, "snapshot save %s/saved.db" % old.directory, "put a 1")
        with Running(tools.ctl, [old.endpoint], "make-mirror", new.endpoint) as command:
            wait_until(lambda: revision_of(new) == 2, "the first copy")
            restore(tools, old, "--initial-cluster-token=second")
            do(tools, old, "put b 1", "del b")
            check(command.ended() == 1 and "restored or replaced" in command.complaints[-1], "%s" % command.complaints)


class Watcher:
    """Watches all that writers write, at one member after the other, as libraries of clients do."""

    def __init__(self, node: Node) -> None:
        self.node, self.events, self.next, self.thread = node, {}, 1, None
        self.follow(node)

    def follow(self, node: Node) -> None:
        self.client = Client(node.endpoint)
        self.send, self.call = self.client.duplex("Watch/Watch")
        create = self.client.message("WatchCreateRequest", key=b"w-", range_end=b"w.", start_revision=self.next)
        self.send(self.client.message("WatchRequest", create_request=create))
        self.thread = threading.Thread(target=self.read)
        self.thread.start()

    def read(self) -> None:
        import grpc
        try:
            for answer in self.call:
                for event in answer.events:
                    self.events[event.kv.key] = event.kv.mod_revision
                    self.next = event.kv.mod_revision + 1
        except grpc.RpcError:
            pass

    def leave(self) -> None:
        self.call.cancel()
        self.thread.join()
        self.client.close()


@pytest.mark.busy
def test_under_load(tools: Tools) -> None:
    """Three members to three, while clients write that know all six."""
    with Cluster(tools.old, 3) as before, Cluster(tools.server, 3) as after:
        before.start()
        after.start()
        old, new = list(before.members.values()), list(after.members.values())
        writers, watcher = Writers(old), Watcher(old[1])
        try:
            writers.wait_progress("the old cluster alone")
            with tools.follow(old, new) as command:
                wait_until(lambda: revision_of(new[0]) > 1, "it follows")
                writers.nodes = old + new
                writers.wait_progress("following")
                print("# " + tools.switch(old, new).replace("\n", " "))
                check(command.ended() == 0, "the command that followed ends: %s" % command.complaints)
            watcher.leave()
            watcher.follow(new[1])
            for node in old:
                writers.forget(node)
            writers.wait_progress("the new cluster alone")
        finally:
            writers.finish()
        writers.all_is_there(new)
        hashes_agree(new)
        wait_until(lambda: writers.acknowledged.keys() <= watcher.events.keys(), "the watch has told all")
        watcher.leave()
