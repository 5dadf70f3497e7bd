"""A member that cannot replicate, or that waits for something, says so in endpoint status, /readyz and /metrics.

test/cluster/conditions.py
"""
from __future__ import annotations

import contextlib
import json
import os
import shutil
import signal
import subprocess
import tempfile

import pytest

from certs import Authority
from cluster import TIMERS_MS, Cluster, Member
from node import Client, Node, Tls, check, error_of, standing_still, wait_until

pytestmark = pytest.mark.slow

SMALL_WAL = ("--snapshot-catchup-entries=0", "--wal-segment-size=1MiB", "--max-request-bytes=100000", "--checkpoint-interval=1s", "--wal-keep-size=0")
ACTIVATE, DEACTIVATE, CORRUPT = 1, 2, 2
SHORT = ("--dial-timeout=1s", "--command-timeout=1s")


def ctl(node: Node, *words: str) -> tuple[int, str]:
    tls = ["--cacert", node.tls.authority] if node.tls else []
    done = subprocess.run([node.program + "ctl", "--endpoints", node.endpoint, *tls, *words],
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    return done.returncode, done.stdout


def shows(node: Node, state: str, text: str, *flags: str) -> None:
    def is_shown() -> bool:
        table = ctl(node, "endpoint", "status", "-w", "table", *flags)[1]
        return " %s |" % state in " ".join(table.split()) and text in table
    wait_until(is_shown, "endpoint status shows the state %r with %r" % (state, text), every=0.2)


def raised(node: Node) -> set[str]:
    return {name.split('"')[1] for name, value in node.metrics().items() if name.startswith("rusd_condition{") and value}


def raises(node: Node, *names: str) -> None:
    wait_until(lambda: raised(node) == set(names), "the conditions are %s" % (names,), every=0.2)


def is_unready(node: Node, text: str) -> None:
    for path in ("/readyz", "/health"):
        status, page = node.get(path)
        check(status == 503 and text in page, "%s: %d %s" % (path, status, page))
    check(node.get("/livez")[0] == 200, "a liveness probe would restart the member")


def etcd_errors(node: Node) -> list[str]:
    """What a client of etcd sees, and rusdctl under the name etcdctl."""
    with contextlib.closing(Client(node.endpoint, node.tls)) as client:
        errors = list(client.status(warnings=False).errors)
    shown = subprocess.check_output(["etcdctl", "--endpoints", node.endpoint, "endpoint", "status", "-w", "json"], executable=node.program + "ctl")
    return errors + json.loads(shown)[0]["Status"].get("errors", [])


def all_recover(cluster: Cluster) -> None:
    for m in cluster.members.values():
        wait_until(lambda m=m: not m.told_status().errors and m.get("/conditions") == (200, "") and m.get("/readyz") == (200, "ok\n"),
                   "%s reports no error" % m.name, every=0.2)
        shows(m, "ok", "")


def start(cluster: Cluster) -> list[Member]:
    """Makes m0 the leader."""
    cluster.start()
    cluster.lead("m0")
    cluster.all_write(b"first")
    return list(cluster.members.values())


def id_of(member: Member) -> str:
    return "%x" % member.told_status().header.member_id


def test_stalled_replication(program: str) -> None:
    """The processes that send entries are stopped, while heartbeats continue."""
    with Cluster(program, 3, election_ms=TIMERS_MS) as cluster:
        leader, first, second = start(cluster)
        client = Client(leader.endpoint)
        with standing_still(*leader.titled("entries to " + id_of(first))):
            client.put(b"k", b"1")
            shows(leader, "ill", "replication to a connected follower is stalled (member %s)" % id_of(first))
            shows(first, "ill", "the leader cannot replicate to this member")
            is_unready(first, "the leader cannot replicate")
            raises(leader, "replication-stalled")
            raises(second)
            check(not etcd_errors(leader), "a leader that commits has Status errors")
            check("cannot replicate" in str(etcd_errors(first)), "the stale member has no Status error")
            check(leader.get("/readyz")[0] == 200, "a leader that commits is not ready")
            # The leader would resign if the followers could replicate to each other.
            between = first.titled("entries to " + id_of(second)) + second.titled("entries to " + id_of(first))
            with standing_still(*between, *leader.titled("entries to " + id_of(second))):
                pending = client.begin("KV/Put", client.message("PutRequest", key=b"k"))
                raises(leader, "replication-stalled", "commit-stalled")
                is_unready(leader, "entries are not being committed")

                def is_explained() -> bool:
                    """rusdctl waits at most 1 s for the reason."""
                    status, output = ctl(leader, "endpoint", "health", "--command-timeout=5s")
                    check(status == 1, output)
                    return "entries are not being committed" in output
                wait_until(is_explained, "endpoint health reports the reason")
                leader.tells("replication is stalled", "the stall is logged")
                pending.cancel()
        all_recover(cluster)


def test_lost_log(program: str) -> None:
    """A follower's volume is rolled back while the same leader stays in office."""
    with Cluster(program, 3) as cluster:
        leader, follower, _ = start(cluster)
        follower.stop()
        shutil.copytree(follower.data, follower.data + ".old")
        follower.start()
        cluster.all_write(b"acknowledged")
        follower.stop()
        check(not leader.told_status().errors, "a follower that is down makes the leader report an error")
        shutil.rmtree(follower.data)
        os.rename(follower.data + ".old", follower.data)
        follower.launch()
        leader.tells("a member has lost entries that it had acknowledged: replicating them again", "the loss is logged")
        all_recover(cluster)


def test_refused_link(program: str) -> None:
    """One member was bootstrapped with another cluster token."""
    with Cluster(program, 3) as cluster:
        first, second, stranger = cluster.members.values()
        stranger.flags.append("--initial-cluster-token=other")
        stranger.launch()
        cluster.start([first, second])
        shows(first, "ill", "a peer link was refused")
        shows(stranger, "starting", "a peer link was refused", *SHORT)
        wait_until(lambda: first.get("/readyz")[0] == 200, "a member with a quorum is ready")
        check(not etcd_errors(first), "a controller would take the serving member for failed")
        check("a peer link was refused" in ctl(first, "endpoint", "status", "-w", "json")[1], "rusdctl's JSON lacks the condition")
        stranger.stop()
        stranger.flags.pop()
        shutil.rmtree(stranger.data)
        stranger.start()
        all_recover(cluster)


def test_no_quorum(program: str, authority: Authority) -> None:
    """With TLS and authentication: a login needs a quorum, but the explanation does not."""
    cert, key = authority.issue("server", ip="127.0.0.1")
    with Cluster(program, 2, flags=["--cert-file", cert, "--key-file", key, "--bcrypt-cost=4"], tls=Tls(authority.cert), election_ms=TIMERS_MS) as cluster:
        first, second = cluster.members.values()
        first.launch()
        shows(first, "starting", "a quorum of the members must be up", *SHORT)
        for flags in ((), ("--cluster",)):
            def fails(flags: tuple[str, ...] = flags) -> bool:
                status, output = ctl(first, "endpoint", "status", *SHORT, *flags)
                check(status == 1, "a script would take the member for ready: " + output)
                return "waiting for a leader" in output
            wait_until(fails, "the error says what the member waits for")
        # rusdctl says this if it gets no SETTINGS frame, which also keeps gRPC balancers away.
        wait_until(lambda: "accepts the connection but" in ctl(first, "get", "k", *SHORT)[1], "other clients get no response")
        second.start()
        all_recover(cluster)
        for words in (("user", "add", "root:secret"), ("auth", "enable")):
            check(ctl(first, *words)[0] == 0, "%s failed" % (words,))
        second.stop(signal.SIGKILL)
        shows(first, "unreachable", "the member reports: etcdserver: no leader", "--user=root:secret", *SHORT)


def test_snapshot_transfer(program: str) -> None:
    """A file in the place of incoming/ makes the transfer fail until it is removed."""
    with Cluster(program, 3, flags=SMALL_WAL, election_ms=TIMERS_MS) as cluster:
        leader, follower, _ = start(cluster)
        client = Client(leader.endpoint)
        with standing_still(*follower.of_kind("raft")):
            obstacle = os.path.join(follower.stored, "incoming")
            open(obstacle, "x").close()

            def is_truncated() -> bool:
                error_of(client.put, b"k", bytes(60000))
                return int(min(n for n in os.listdir(os.path.join(leader.stored, "wal")) if n[0] == "0")[:16], 16) > 20
            wait_until(is_truncated, "the leader has dropped the entries that the follower lacks", every=0.005)
        shows(follower, "ill", "waiting for a snapshot from the leader; use other members until this one has caught up: "
              "rusdctl activity shows the progress, a snapshot transfer has failed")
        raises(leader, "replication-stalled")
        raises(follower, "not-replicating", "awaiting-snapshot", "snapshot-failing")
        is_unready(follower, "the leader cannot replicate")
        os.remove(obstacle)
        all_recover(cluster)


def test_archiver_failures(program: str) -> None:
    """Failures that precede the copy must reach the metric that the alert watches."""
    def failures() -> float:
        return node.metrics()['rusd_archive_files_total{result="failed"}']

    with tempfile.TemporaryDirectory() as archive, Node(program, ["--archive-dir", archive, "--archive-timeout=1s"]) as node:
        staging = os.path.join(node.stored, "archive")
        node.stop()
        os.mkdir(os.path.join(staging, "part"))
        node.start()
        Client(node.endpoint).put(b"k", b"v")
        wait_until(failures, "a part that cannot be written counts as a failure", every=0.2)
        node.stop()
        os.rmdir(os.path.join(staging, "part"))
        name = "%016x-%016x.part" % (1, 1)
        os.symlink(name, os.path.join(staging, name))
        node.start()
        wait_until(failures, "a part that cannot be opened counts as a failure", every=0.2)
        node.tells(name, "the server log names the part")


@pytest.mark.smoke
def test_alarms(program: str) -> None:
    """Alarms have a metric."""
    with Node(program) as node:
        client = Client(node.endpoint)
        for action, expected in ((ACTIVATE, 1), (DEACTIVATE, 0)):
            client.call("Maintenance/Alarm", client.message("AlarmRequest", action=action, memberID=1, alarm=CORRUPT))
            values = [node.metrics()['rusd_alarm{type="%s"}' % name] for name in ("CORRUPT", "NOSPACE")]
            check(values == [expected, 0], "after %s: %s" % (action, values))


def test_entry_too_large(program: str) -> None:
    """The leader cannot know the limit of a member that has not connected yet."""
    with Cluster(program, 3, flags=["--max-request-bytes=4000000"], election_ms=TIMERS_MS) as cluster:
        first, second, small = cluster.members.values()
        cluster.start([first, second])
        Client(first.endpoint).put(b"k", bytes(3000000))
        small.flags += [*SMALL_WAL, "--wal-buffers=1MiB"]
        small.launch()
        shows(small, "starting", "an entry is too large for this member", *SHORT)
        wait_until(lambda: raised(cluster.members[cluster.wait_leader()]) == {"replication-stalled"}, "the current leader reports the stall", every=0.2)
