"""rusdctl locks, --log-lock-waits and the lock metrics on three members; queue order under faults.

rusdctl must be next to the server.  Its lock command uses etcd's client-side recipe.

test/cluster/locktable.py
"""
from __future__ import annotations

import contextlib
import json
import os
import signal
import subprocess
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from cluster import TIMERS_MS, Cluster, Member
from node import KEPT_OPEN, Client, Node, check, error_of, wait_until
from running import Running

# Little WAL is kept, so that a member which misses a few MB needs a snapshot.
FLAGS = ["--log-level=info", "--log-lock-waits=1ms", "--snapshot-catchup-entries=0", "--wal-segment-size=1MiB", "--max-request-bytes=100000",
         "--checkpoint-interval=200ms", "--wal-keep-size=0", "--bcrypt-cost=4"]
TTL = 3000
Row = dict[str, Any]

pytestmark = [pytest.mark.slow, pytest.mark.cluster(flags=FLAGS)]


def ctl_of(node: Node) -> str:
    return os.path.join(os.path.dirname(node.program), "rusdctl")


def run(node: Node, *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([ctl_of(node), "--endpoints", node.endpoint, *words], capture_output=True, text=True)


def told(node: Node, *words: str) -> str:
    done = run(node, *words)
    check(done.returncode == 0, "%s: %s" % (words, done.stderr))
    return done.stdout


def report(node: Node, *words: str) -> Any:
    return json.loads(told(node, "locks", "-w", "json", *words))


def logged(node: Node, message: str, lock: str) -> list[Row]:
    lines = [json.loads(line) for line in node.log() if message in line]
    return [line for line in lines if line["lock"] == lock]


class Session:
    """A connection and a lease, for the Lock service."""

    def __init__(self, node: Node, *login: str) -> None:
        self.client = Client(node.endpoint)
        if login:
            self.client.log_in(*login)
        self.lease = self.client.call("Lease/LeaseGrant", self.client.message("LeaseGrantRequest", TTL=TTL)).ID
        self.id = "%016x" % self.lease

    def key(self, name: bytes) -> bytes:
        return b"%s/%x" % (name, self.lease)

    def lock(self, name: bytes) -> Any:
        """Returns the call once the key is in the queue."""
        call = self.client.begin("Lock/Lock", self.client.vectors.TYPES["v3lockpb.LockRequest"](name=name, lease=self.lease), KEPT_OPEN)
        wait_until(lambda: self.client.range(self.key(name)).kvs, "the key is queued")
        return call

    def lock_again(self, name: bytes) -> Any:
        wait_until(lambda: error_of(self.client.range, name) is None, "the client reconnects")
        return self.lock(name)

    def unlock(self, name: bytes) -> None:
        self.client.call("Lock/Unlock", self.client.vectors.TYPES["v3lockpb.UnlockRequest"](key=self.key(name)))


@contextlib.contextmanager
def recipe(member: Member, name: str) -> Iterator[Running]:
    """Queues a client that uses the client-side recipe."""
    client = Client(member.endpoint)

    def count() -> int:
        return int(client.range(name.encode() + b"/", name.encode() + b"0", count_only=True).count)
    before = count()
    with Running(ctl_of(member), [member.endpoint], "lock", "--ttl=%d" % TTL, name) as running:
        wait_until(lambda: count() > before, "the key is queued")
        client.close()
        yield running


@pytest.mark.smoke
def test_holder_and_two_waiters(cluster: Cluster) -> None:
    """They are shown from any member."""
    members = list(cluster.members.values())
    holder, last = Session(members[0]), Session(members[2])
    holder.lock(b"job").result()
    with recipe(members[1], "job") as second:
        waiting = last.lock(b"job")
        for member in members:
            found = report(member, "job")
            rows = found["locks"]
            check([(r["lock"], r["position"], r["state"], r["member"]) for r in rows] ==
                  [("job", 0, "holds", "m0"), ("job", 1, "waits", "m1"), ("job", 2, "waits", "m2")], str(rows))
            check((rows[0]["lease"], rows[2]["lease"], rows[0]["key"]) == (holder.id, last.id, holder.key(b"job").decode()), str(rows))
            check(all(0 < r["ttl"] <= TTL and r["time_ms"] >= 0 and r["client"].startswith("127.0.0.1:") and r["user"] == "" for r in rows), str(rows))
            check(not found["deadlocks"] and not found["missing_members"], "a plain queue: %s" % found)
        table = [line.split() for line in told(members[0], "locks", "job").splitlines()]
        check(table[0] == "LOCK POSITION STATE TIME LEASE TTL USER CLIENT MEMBER KEY".split() and table[3][4] == last.id and len(table) == 4, str(table))
        check(told(members[0], "locks", "job", "-w", "fields").count('"State" : "waits"') == 2, "the format fields")
        check(told(members[0], "locks", "other") == "", "the prefix selects")
        check([m.metrics()["rusd_lock_waiters"] for m in members] == [0, 1, 1], "each member counts its own waiters")
        wait_until(lambda: any(c["id"] == rows[2]["connection"] and c["wait_event"] == "lock"
                               for m in json.loads(told(members[0], "activity", "-w", "json")) for c in m["Activity"]["connections"]), "the wait event")
        for member, row in zip(members[1:], rows[1:]):
            line, = wait_until(lambda member=member: logged(member, "still waiting for a lock", "job"), "the wait is logged")
            check(int(line["holder-lease-id"], 16) == holder.lease and line["client"] == row["client"], str(line))
        told(members[1], "lease", "revoke", rows[0]["lease"])
        second.printed(rows[1]["key"])
        check(not waiting.done(), "the last client still waits")
        second.process.send_signal(signal.SIGINT)
        waiting.result()
    for member in members[1:]:
        wait_until(lambda member=member: logged(member, "acquired a lock after a long wait", "job"), "the end of the wait is logged")
        metrics = member.metrics()
        check((metrics["rusd_lock_waiters"], metrics["rusd_lock_wait_duration_seconds_count"]) == (0, 1), "the wait is counted")


def test_deadlocks(cluster: Cluster) -> None:
    """They are reported across members."""
    members = list(cluster.members.values())
    one, two, outside = (Session(member) for member in members)
    calls = [one.lock(b"d/A"), two.lock(b"d/B"), one.lock(b"d/B")]
    check(not report(members[2], "d/")["deadlocks"], "a chain is no deadlock")
    calls += [two.lock(b"d/A"), outside.lock(b"d/A")]
    for member in members:
        cycle, = report(member)["deadlocks"]
        check(sorted((w["lock"], w["lease"], w["behind"]) for w in cycle) == [("d/A", two.id, one.id), ("d/B", one.id, two.id)], str(cycle))
    check('lease %s waits for "d/A" behind lease %s' % (two.id, one.id) in told(members[0], "locks"), "the table names the cycle")
    told(members[0], "lease", "revoke", one.id)
    calls[3].result()
    check(not report(members[0])["deadlocks"], "revoking a lease breaks the cycle")


def test_names_and_other_keys(cluster: Cluster) -> None:
    """Names are escaped, and other keys are told apart from locks."""
    member = cluster.members["m0"]
    session = Session(member)
    for key in (session.key(b"n/service"), b"n/plain", b"n/blocked/config"):
        session.client.call("KV/Put", session.client.message("PutRequest", key=key, value=b"v", lease=0 if b"config" in key else session.lease))
    check(not report(member, "n/")["locks"], "ordinary leased keys are not locks")
    calls = [session.lock(b'n/\x1b[2J\n\0\xff"\\'), session.lock(b"n/blocked")]
    rows = report(member, "n/")["locks"]
    check([(r["lock"], r["state"]) for r in rows] == [('n/\\x1b[2J\\x0a\\x00\\xff"\\x5c', "holds"), ("n/blocked", "blocks"), ("n/blocked", "waits")], str(rows))
    check((rows[1]["key"], rows[1]["lease"], rows[1]["client"]) == ("n/blocked/config", "", None), str(rows[1]))
    table = told(member, "locks", "n/")
    check(len(table.splitlines()) == 4 and "\x1b" not in table, table)
    told(member, "del", "n/blocked/config")
    calls[1].result()
    session.lock(b"n/" + b"L" * 5000).result()
    check(sorted(len(line) > 5000 for line in told(member, "locks", "n/").splitlines()) == [False] * 3 + [True], "a long name widens only its own row")
    check("n/" + "L" * 5000 in [r["lock"] for r in report(member, "n/")["locks"]], "JSON has the whole name")
    check(run(member, "locks", "a", "b").returncode == 128, "two arguments are refused")


def test_waits_end_only_in_acquisition(cluster: Cluster) -> None:
    member = cluster.members["m0"]
    holder, nested, waiter, last = (Session(member) for _ in range(4))

    def counted() -> tuple[float, float]:
        metrics = member.metrics()
        return metrics["rusd_lock_waiters"], metrics["rusd_lock_wait_duration_seconds_count"]
    waiters, acquired = counted()
    calls = [holder.lock(b"w"), nested.lock(b"w/x"), waiter.lock(b"w")]
    holder.unlock(b"w")
    check(counted() == (waiters + 1, acquired), "a nested lock between two keys still blocks the second")
    nested.unlock(b"w/x")
    calls[2].result()
    check(counted() == (waiters, acquired + 1), "its release ends the wait")
    calls.append(last.lock(b"w"))
    message = last.client.message
    deletes = [message("RequestOp", request_delete_range=message("DeleteRangeRequest", key=s.key(b"w"))) for s in (waiter, last)]
    last.client.call("KV/Txn", message("TxnRequest", success=deletes))
    check(counted() == (waiters, acquired + 1), "a waiter that is deleted with the holder acquires nothing")


@pytest.mark.cluster(flags=FLAGS, election_ms=TIMERS_MS)
def test_first_member_is_cut_off(cluster: Cluster) -> None:
    """TTLs come from a member that has a leader."""
    holder = Session(cluster.members["m0"])
    holder.lock(b"cut").result()
    first, *others = (cluster.members[name] for name, _ in sorted(holder.client.members().items(), key=lambda item: item[1]))
    try:
        for other in others:
            cluster.router.rule(first.name, other.name, cut="hold")
            cluster.router.rule(other.name, first.name, cut="hold")
        wait_until(lambda: others[0].healthy() and first.metrics()["etcd_server_has_leader"] == 0, "the others have a leader")
        row, = report(others[0], "cut")["locks"]
        check(row["ttl"] is not None and 0 < row["ttl"] <= TTL, str(row))
    finally:
        cluster.heal()
    first.wait_ready()
    holder.unlock(b"cut")


def test_restart(cluster: Cluster) -> None:
    """The clients of a stopped or restarted member are unknown."""
    leader = cluster.members[cluster.wait_leader()]
    member = next(m for m in cluster.members.values() if m is not leader)
    holder = Session(member)
    holder.lock(b"r").result()
    holder.client.call("KV/Put", holder.client.message("PutRequest", key=holder.key(b"r-service"), lease=holder.lease))
    member.stop()
    done = run(leader, "locks", "r", "-w", "json")
    found = json.loads(done.stdout)
    check(done.returncode == 1 and member.name in done.stderr and [m["member"] for m in found["missing_members"]] == [member.name], str(done))
    check([(r["lease"], r["member"], r["client"], r["time_ms"]) for r in found["locks"]] == [(holder.id, member.name, None, None)], str(found))
    cluster.start([member])
    waiter = Session(member)
    waiting = waiter.lock(b"r")
    rows = report(member, "r")["locks"]
    check([(r["lock"], r["time_ms"] is None) for r in rows] == [("r", True), ("r", False)], str(rows))
    check(told(member, "locks", "r").count("unknown") == 3, "time, user and client are unknown")
    line, = wait_until(lambda: logged(member, "still waiting for a lock", "r"), "the wait is logged")
    check(int(line["holder-lease-id"], 16) == holder.lease, str(line))
    told(leader, "lease", "revoke", holder.id)
    waiting.result()


def install_snapshot(cluster: Cluster, leader: Member, member: Member, meanwhile: Callable[[], None]) -> None:
    """Isolates the member until the leader has removed the WAL that it needs."""
    client = Client(leader.endpoint)
    for other in set(cluster.members) - {member.name}:
        cluster.router.rule(member.name, other, cut="reset")
        cluster.router.rule(other, member.name, cut="reset")
    meanwhile()
    for _ in range(150):
        client.put(b"bulk", os.urandom(60000))
    wait_until(lambda: leader.metrics()["rusd_wal_segments"] < 8, "old segments are removed", every=0.2)
    client.close()
    cluster.heal()
    member.tells("a received snapshot was installed", "the member needs a snapshot")


@pytest.mark.dedicated
def test_order_under_faults(cluster: Cluster) -> None:
    """The order survives a snapshot, a killed backend and a new leader."""
    leader = cluster.members[cluster.wait_leader()]
    lagging, third = (m for m in cluster.members.values() if m is not leader)
    holder, first, second, killed, last = (Session(m) for m in (leader, lagging, lagging, third, lagging))
    holder.lock(b"o").result()
    calls = {s: s.lock(b"o") for s in (first, second, killed)}
    with recipe(leader, "o") as by_recipe:
        calls[last] = last.lock(b"o")
        install_snapshot(cluster, leader, lagging, lambda: holder.unlock(b"o"))
        # Installing a snapshot closes the member's connections.  The keys stay, so a retry keeps its place.
        for session in (last, second, first):
            check((error_of(calls[session].result) or [""])[0] == "UNAVAILABLE", "the client is told to retry")
            calls[session] = session.lock_again(b"o")
        calls[first].result()
        rows = report(leader, "o")["locks"]
        os.kill(next(c["pid"] for m in json.loads(told(leader, "activity", "-w", "json")) for c in m["Activity"]["connections"]
                     if c["id"] == rows[2]["connection"]), signal.SIGKILL)
        check(error_of(calls[killed].result) is not None, "the call of the killed backend fails")
        calls[killed] = killed.lock_again(b"o")
        cluster.lead(third.name)
        for releasing, successor in ((first, second), (second, killed)):
            check(not calls[successor].done(), "nobody overtakes")
            releasing.unlock(b"o")
            calls[successor].result()
        check(not by_recipe.lines, "the recipe waits for the Lock service")
        killed.unlock(b"o")
        by_recipe.printed(rows[3]["key"])
        check(not calls[last].done(), "the Lock service waits for the recipe")
        by_recipe.process.send_signal(signal.SIGINT)
        calls[last].result()


def shared_connection(node: Node, session: Session) -> None:
    """Like a proxy, sends requests of two users at once."""
    client, request = session.client, session.client.vectors.TYPES["v3lockpb.LockRequest"]
    tokens = {user: client.call("Auth/Authenticate", client.message("AuthenticateRequest", name=user, password="pw")).token for user in ("ann", "root")}
    calls = [client.unary("Lock/Lock").future(request(name=b"secret-%s-%d" % (user.encode(), i), lease=session.lease), timeout=KEPT_OPEN,
                                              metadata=[("token", token)]) for i in range(5) for user, token in reversed(tokens.items())]
    for call in calls:
        call.result()
    users = [r["user"] for r in report(node, "secret-", "--user=root:pw")["locks"]]
    check(users == ["ann"] * 5 + [None] * 5, "no lock is attributed to another user of the connection: %s" % users)


def test_permissions(program: str) -> None:
    """Only root may list locks."""
    with Node(program, FLAGS) as node:
        for words in ("user add root:pw", "user grant-role root root", "user add ann:pw", "role add jobs", "user grant-role ann jobs",
                      "role grant-permission jobs readwrite secret --prefix", "role grant-permission jobs write blind --prefix", "auth enable"):
            told(node, *words.split())
        session = Session(node, "ann", "pw")
        session.lock(b"secret").result()
        refusal = error_of(session.client.call, "Lock/Lock", session.client.vectors.TYPES["v3lockpb.LockRequest"](name=b"blind", lease=session.lease))
        check(refusal is not None and "permission denied" in refusal[1], "a lock needs the permission to read its queue")
        check([r["user"] for r in report(node, "--user=root:pw")["locks"]] == ["ann"], "root sees the user")
        for login in ([], ["--user=ann:pw"]):
            done = run(node, "locks", *login)
            check(done.returncode != 0 and "secret" not in done.stdout + done.stderr, str(done))
        shared_connection(node, session)
