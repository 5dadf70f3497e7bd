"""Makes each trouble of the table in doc/troubleshooting.md, Symptoms.  The command of the table must name who or what is at fault, and only then.

test/cluster/troubles.py
"""
from __future__ import annotations

import base64
import http.client
import json
import os
import re
import signal
import subprocess
import tempfile
from typing import Any

import pytest

from cluster import TIMERS_MS, Cluster, Member
from node import PATIENCE, TOP, Client, Node, check, wait_until

pytestmark = [pytest.mark.slow, pytest.mark.inject]

FLAGS = ["--log-level=warn"]
GUILTY, INNOCENT = "127.0.0.7", "127.0.0.8"
LOOKS = 20                      # a compaction that goes on has got further, or has ended, before so many commands are through
Row = dict[str, str]


def manual() -> dict[str, str]:
    """{what the operator notices: the command}, of the table."""
    with open(os.path.join(TOP, "doc", "troubleshooting.md")) as page:
        section = page.read().split("\n## Symptoms\n")[1].split("\n## ")[0]
    return dict(re.findall(r"^\| ([^|`]+) \| `([^`]+)`", section, re.M))


class Guest:
    """A client with an address of its own, by which an operator tells it from others."""

    def __init__(self, server: Node, address: str) -> None:
        self.connection = http.client.HTTPConnection("127.0.0.1", server.client, timeout=PATIENCE, source_address=(address, 0))

    def begin(self, call: str, **fields: Any) -> http.client.HTTPResponse:
        """Returns an answer that nobody has read yet.  Bytes in the fields go as base64."""
        body = {name: base64.b64encode(value).decode() if isinstance(value, bytes) else value for name, value in fields.items()}
        self.connection.request("POST", "/v3/" + call, json.dumps(body))
        return self.connection.getresponse()

    def ask(self, call: str, **fields: Any) -> dict[str, Any]:
        answer = self.begin(call, **fields)
        text = answer.read()
        check(answer.status == 200, "%s: %s" % (call, text[:500]))
        return json.loads(text)

    def put(self, key: bytes, size: int) -> None:
        self.ask("kv/put", key=key, value=os.urandom(size))

    def watch(self, key: bytes) -> http.client.HTTPResponse:
        wish = {"key": base64.b64encode(key).decode(), "range_end": base64.b64encode(key[:-1] + bytes([key[-1] + 1])).decode()}
        answer = self.begin("watch", create_request=wish)
        check(b'"created":true' in answer.readline(), "the watch is there")
        return answer


def told(command: str, ctl: str, server: Node) -> str:
    """What a command of the manual prints, or writes into a file.  A shell runs it as it is written there."""
    with tempfile.TemporaryDirectory(prefix="rusd-operator.") as directory:
        environment = dict(os.environ, PATH=os.path.dirname(os.path.abspath(ctl)) + ":" + os.environ["PATH"], ETCDCTL_ENDPOINTS=server.endpoint)
        done = subprocess.run(["sh", "-c", command], capture_output=True, text=True, cwd=directory, env=environment)
        check(done.returncode == 0, "%s: %s" % (command, done.stderr))
        written = [os.path.join(directory, name) for name in os.listdir(directory)]
        return done.stdout + "".join(open(path).read() for path in written)


def rows(output: str, column: str) -> list[Row]:
    """The table with this column.  In each but the last column the cells end below the end of its name."""
    lines = iter(output.splitlines())
    head = next((line for line in lines if column in re.split(r"  +", line.strip())), "")
    ends = [found.end() for found in re.finditer(r"\S+( \S+)*", head)]
    found = []
    for line in lines:
        if not line:
            break
        edges = [0, *ends[:-1], len(line)]
        found.append({head[a:b].strip(): line[a:c].strip() for a, b, c in zip(edges, ends, edges[1:])})
    return found


def host(row: Row) -> str:
    return row["CLIENT"].rpartition(":")[0]


# ---- clients ----

def test_deletes_a_prefix(command: str, ctl: str, program: str) -> None:
    with Node(program, FLAGS) as server:
        guest = Guest(server, GUILTY)
        for key in b"jobs/report", b"users/ann":
            guest.put(key, 10)
        command = command.replace("PREFIX", "jobs/")
        assert "DELETE" not in told(command, ctl, server)
        guest.ask("kv/deleterange", key=b"jobs/", range_end=b"v")
        assert re.findall(r'DELETE +"(.*)"', told(command, ctl, server)) == ["jobs/report"]


def test_lists_everything(command: str, ctl: str, program: str) -> None:
    with Node(program, FLAGS) as server:
        guilty, innocent = Guest(server, GUILTY), Guest(server, INNOCENT)
        everything = {"key": b"\0", "range_end": b"\0"}
        for i in range(20):
            innocent.put(b"jobs/%d" % i, 10000)
        guilty.ask("kv/range", key=b"jobs/1")
        innocent.ask("kv/range", **everything)
        # A backend counts bytes after it has sent them.
        wait_until(lambda: host(rows(told(command, ctl, server), "CLIENT")[0]) == INNOCENT, "the client that has read all keys comes first")
        for _ in range(20):
            guilty.ask("kv/range", **everything)
        first = rows(told(command, ctl, server), "CLIENT")[0]
        check(host(first) == GUILTY and "MB" in first["SENT"], "another client comes first: %s" % first)


@pytest.mark.smoke
def test_leaks_leases(command: str, ctl: str, program: str) -> None:
    with Node(program, FLAGS) as server:
        guilty, innocent = Guest(server, GUILTY), Guest(server, INNOCENT)
        innocent.ask("lease/grant", TTL=1000)
        guilty.put(b"jobs/1", 10)
        check(host(rows(told(command, ctl, server), "CLIENT")[0]) == INNOCENT, "a client without leases comes first")
        for _ in range(20):
            guilty.ask("lease/grant", TTL=1000)
            innocent.ask("lease/revoke", ID=innocent.ask("lease/grant", TTL=1000)["ID"])
        found = {host(row): row["LEASES"] for row in rows(told(command, ctl, server), "CLIENT")}
        check(next(iter(found)) == GUILTY and (found[GUILTY], found[INNOCENT]) == ("20", "1"), "other numbers of leases: %s" % found)


def test_reads_no_news(command: str, ctl: str, program: str) -> None:
    with Node(program, FLAGS) as server:
        guilty, innocent = Guest(server, GUILTY), Guest(server, INNOCENT)
        unread, read = guilty.watch(b"jobs/"), innocent.watch(b"jobs/")
        writer = Client(server.endpoint)

        def waits() -> dict[str, str]:
            return {host(row): row["WAITS FOR"] for row in rows(told(command, ctl, server), "CLIENT") if row["REQUEST"] == "Watch"}

        def only_one_hangs() -> bool:
            writer.put(b"jobs/1", b"v" * 1000000)
            read.readline()
            return waits() == {GUILTY: "client", INNOCENT: "news"}
        wait_until(lambda: waits() == {GUILTY: "news", INNOCENT: "news"}, "both watches wait for news")
        wait_until(only_one_hangs, "the watch that is not read is told from the other", every=0.005)
        unread.close()
        writer.close()


def test_connects_without_end(command: str, ctl: str, program: str) -> None:
    with Node(program, FLAGS) as server:
        guests = [Guest(server, GUILTY), Guest(server, INNOCENT)]

        def lines() -> list[int]:
            hosts = [host(row) for row in rows(told(command, ctl, server), "CLIENT")]
            return [hosts.count(GUILTY), hosts.count(INNOCENT)]
        for guest in guests:
            guest.put(b"jobs/1", 10)
        check(lines() == [1, 1], "both have one connection: %s" % lines())
        for _ in range(20):
            guests.append(Guest(server, GUILTY))
            guests[-1].put(b"jobs/1", 10)
        check(lines() == [21, 1], "one has 21 connections: %s" % lines())


# ---- data ----

def test_rewrites(command: str, ctl: str, program: str) -> None:
    with Node(program, FLAGS) as server:
        client = Client(server.endpoint)

        def old() -> dict[str, str]:
            return {row["PREFIX"]: row["OLD"] for row in rows(told(command, ctl, server), "PREFIX")}
        for i in range(100):
            client.put(b"jobs/%d" % i, b"v" * 1000)
        client.put(b"state/1", b"v" * 1000)
        check(set(old().values()) == {"0 B"}, "nothing was written twice: %s" % old())
        for _ in range(200):
            client.put(b"state/1", b"v" * 1000)
        found = old()
        check(next(iter(found)) == "state/" and "kB" in found["state/"] and found["jobs/"] == "0 B", "another prefix is named: %s" % found)
        client.close()


def test_one_huge_value(command: str, ctl: str, program: str) -> None:
    with Node(program, FLAGS) as server:
        client = Client(server.endpoint)

        def largest() -> str:
            return rows(told(command, ctl, server), "LARGEST KEYS")[0]["LARGEST KEYS"]
        for i in range(100):
            client.put(b"jobs/%d" % i, b"v" * 1000)
        client.put(b"jobs/catalogue", b"v")
        check(largest() != "jobs/catalogue", "a small value is called the largest")
        client.put(b"jobs/catalogue", b"v" * 1000000)
        check(largest() == "jobs/catalogue", "another key comes first: " + largest())
        client.close()


def test_compaction_stops(command: str, ctl: str, program: str) -> None:
    """The checkpointer hangs, and without it no memory comes back that the compaction needs."""
    with Node(program, [*FLAGS, "--shared-buffers=8MiB", "--checkpoint-interval=1s"]) as server:
        client = Client(server.endpoint)

        def write_all() -> int:
            """Writes 30,000 keys, neighbours far apart in time.  Returns the newest revision."""
            for i in range(300):
                txn = client.message("TxnRequest")
                for k in range(100):
                    put = txn.success.add().request_put
                    put.key, put.value = b"jobs/%d/%d" % (k, i), b"v" * 300
                revision = client.call("KV/Txn", txn).header.revision
            return revision

        def delete_some() -> int:
            """A tenth of them, all over the tree: the compaction has to change nearly all of its pages."""
            for i in range(0, 300, 10):
                txn = client.message("TxnRequest")
                for k in range(100):
                    txn.success.add().request_delete_range.key = b"jobs/%d/%d" % (k, i)
                revision = client.call("KV/Txn", txn).header.revision
            return revision

        def done() -> str | None:
            return next((row["DONE"] for row in rows(told(command, ctl, server), "WORK") if row["WORK"] == "compaction"), None)
        client.call("KV/Compact", client.message("CompactionRequest", revision=write_all(), physical=True))
        wait_until(lambda: done() is None, "a compaction that has ended is no longer shown")
        newest = delete_some()
        wait_until(lambda: len({server.metrics()[name] for name in ("rusd_root_number", "rusd_checkpoint_root")}) == 1, "a checkpoint has all of that")
        checkpointer, = server.of_kind("checkpointer")
        os.kill(checkpointer, signal.SIGSTOP)
        try:
            client.call("KV/Compact", client.message("CompactionRequest", revision=newest))
            wait_until(lambda: done() is not None and len({done() for _ in range(LOOKS)}) == 1, "the compaction is shown, and stands still")
            check(done() is not None, "it has ended without the checkpointer")
        finally:
            os.kill(checkpointer, signal.SIGCONT)
        wait_until(lambda: done() is None, "it goes on, and ends")
        client.close()


# ---- members ----

def leader_and_follower(cluster: Cluster) -> tuple[Member, Member]:
    name = cluster.wait_leader()
    return cluster.members[name], next(member for member in cluster.members.values() if member.name != name)


def states(command: str, ctl: str, server: Node) -> dict[str, str]:
    """{client URL: state}"""
    lines = [[cell.strip() for cell in line.split("|")] for line in told(command, ctl, server).splitlines() if line.startswith("|")]
    return {line[lines[0].index("ENDPOINT")]: line[lines[0].index("STATE")] for line in lines[1:]}


def test_slow_disk(command: str, ctl: str, program: str) -> None:
    """A sync of one member's log takes until the member is called ill, which is longer than any sync of the others."""
    def slowest() -> dict[str, int]:
        """{member: ms}, of those whose disk is called slow"""
        found = re.findall(r"<li>The disk of <bdi>(.*?)</bdi> was slow: a WAL sync took (?:up to (\d+) ms|more than 8 s)", told(command, ctl, leader))
        return {name: int(ms or 16384) for name, ms in found}

    with Cluster(program, 3, flags=[*FLAGS, "--leader-stall-timeout=4s"], election_ms=TIMERS_MS) as cluster:
        cluster.start()
        leader, guilty = leader_and_follower(cluster)
        before = slowest().get(guilty.name, 0)
        guilty.inject("wal-before-sync=wait")
        client = Client(leader.endpoint)
        client.put(b"jobs/1", b"v")
        wait_until(lambda: "writing the log stands still" in str(guilty.status()), "the disk hangs")
        guilty.inject("")
        wait_until(lambda: slowest().get(guilty.name, 0) > before, "the disk is called slow", every=0.5)
        found = slowest()
        check(max(found, key=lambda name: found[name]) == guilty.name, "another disk is called slower than that of %s: %s" % (guilty.name, found))
        client.close()


def test_slow_member(command: str, ctl: str, program: str) -> None:
    with Cluster(program, 3, flags=FLAGS, election_ms=TIMERS_MS) as cluster:
        cluster.start()
        leader, guilty = leader_and_follower(cluster)
        url = {member.name: "http://" + member.endpoint for member in cluster.members.values()}
        wait_until(lambda: set(states(command, ctl, leader).values()) == {"ok"}, "all members are well", every=0.2)
        applier, = guilty.of_kind("applier")
        os.kill(applier, signal.SIGSTOP)
        try:
            client = Client(leader.endpoint)
            client.put(b"jobs/1", b"v")
            client.close()
            wait_until(lambda: {at: state for at, state in states(command, ctl, leader).items() if state != "ok"} == {url[guilty.name]: "ill"},
                       "this member is called ill, and no other", every=0.2)
        finally:
            os.kill(applier, signal.SIGCONT)


def test_lost_quorum(command: str, ctl: str, program: str) -> None:
    with Cluster(program, 2, 1, flags=FLAGS, election_ms=TIMERS_MS) as cluster:
        cluster.start()
        member = cluster.members["m0"]
        # A member lists the client URL of its peer only after it has applied the peer's entry.
        cluster.all_write(b"jobs/1")
        cluster.hashes_agree()
        wait_until(lambda: list(states(command, ctl, member).values()) == ["ok", "ok"], "both members are healthy", every=0.2)
        cluster.router.rule("m0", "m1", cut="reset")
        cluster.router.rule("m1", "m0", cut="reset")
        wait_until(lambda: ["no leader" in state for state in states(command, ctl, member).values()] == [True, True],
                   "both members report that there is no leader", every=0.2)


def test_leader_changes(command: str, ctl: str, program: str) -> None:
    def changes() -> int:
        return int(re.search(r"<li>(\d+) leader changes?,", told(command, ctl, anyone))[1])

    def leaders() -> set[str]:
        """Who has led, by the marks in the chart of events."""
        charts = re.findall(r"<div class=who>(.*?)</div><svg class=events(.*?)</svg>", told(command, ctl, anyone), re.S)
        return {name for name, marks in charts if "it was the leader" in marks}

    with Cluster(program, 3, flags=FLAGS) as cluster:
        cluster.start()
        old, anyone = leader_and_follower(cluster)
        wait_until(lambda: leaders() == {old.name}, "the leader is marked", every=0.5)
        before = changes()
        old.stop(signal.SIGQUIT)
        new = cluster.wait_leader()
        cluster.start([old])
        wait_until(lambda: changes() > before and new in leaders(), "the change and the new leader are shown", every=0.5)


TROUBLES = {
    "Keys are missing or were overwritten": test_deletes_a_prefix,
    "All writes time out": test_lost_quorum,
    "High outbound traffic": test_lists_everything,
    "Data grows without new keys": test_rewrites,
    "Data grew suddenly": test_one_huge_value,
    "Leases accumulate": test_leaks_leases,
    "Watch events arrive late": test_reads_no_news,
    "Writes are slow": test_slow_disk,
    "One member is slow or stale": test_slow_member,
    "Requests failed briefly": test_leader_changes,
    "Connections are refused": test_connects_without_end,
    "Compaction frees no space": test_compaction_stops,
}


@pytest.fixture
def command(request):
    """The manual's command for the symptom that the test produces."""
    symptom, = (symptom for symptom, test in TROUBLES.items() if test is request.function)
    return manual()[symptom]


@pytest.mark.smoke
def test_each_symptom_has_a_test():
    assert manual().keys() == TROUBLES.keys()
