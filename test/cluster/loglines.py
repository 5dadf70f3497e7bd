"""Checks log lines on which people set alerts.  The test makes each cause, and the line must be that of etcd 3.7, word for word.

test/cluster/loglines.py
"""
from __future__ import annotations

import base64
import contextlib
import itertools
import json
import os
import re
import signal
import socket
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from cluster import HEARTBEAT_MS, TIMERS_MS, Cluster, Member
from node import PATIENCE, Client, check, wait_until

pytestmark = [pytest.mark.slow, pytest.mark.inject]


def lines(member: Member, message: str) -> list[dict[str, Any]]:
    """Returns the fields of each line with that message."""
    found = [json.loads(line) for line in member.log() if '"msg":"%s"' % message in line]
    return found


def has_line(member: Member, message: str, about: str = "", **fields: Any) -> dict[str, Any]:
    """Waits for a line with these values, and returns it.  In the names here _ stands for - and for blanks.  about: a part of the request that it names."""
    def seen() -> dict[str, Any] | None:
        for line in lines(member, message):
            if about in line.get("request", "") and all(line.get(k.replace("_", "-"), line.get(k.replace("_", " "))) == v for k, v in fields.items()):
                return line
        return None
    return wait_until(seen, "%s says '%s' with %s: %s" % (member.name, message, fields, lines(member, message)[-3:]))


def names_of(line: dict[str, Any]) -> list[str]:
    """Returns the names of the fields, without those that each line has."""
    return [name for name in line if name not in ("level", "ts", "caller", "msg", "process", "pid")]


def hold(member: Member, point: str, seconds: float, act: Callable[[], Any]) -> Any:
    """Calls act(), which begins a call that is held at the injection point for this time."""
    member.inject(point + "=wait")
    call = act()
    wait_until(member.is_held, "the call comes to " + point)
    began = time.monotonic()
    wait_until(lambda: time.monotonic() > began + seconds, "the time of the fault", every=0.05)
    member.inject("")
    return call.result()


def pass_time(duration: float = 0.5) -> None:
    """Lets a fault last for this many seconds."""
    began = time.monotonic()
    wait_until(lambda: time.monotonic() > began + duration, "the time of the fault", every=0.05)


@contextlib.contextmanager
def standing_still(pid: int) -> Iterator[None]:
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
        pass_time()
    finally:
        os.kill(pid, signal.SIGCONT)


def leader_and_follower(cluster: Cluster) -> tuple[Member, Member]:
    name = cluster.wait_leader()
    return cluster.members[name], next(m for n, m in cluster.members.items() if n != name)


def put(client: Client, key: bytes, value: bytes) -> Callable[[], Any]:
    return lambda: client.begin("KV/Put", client.message("PutRequest", key=key, value=value))


def test_slow_sync(cluster: Cluster) -> None:
    member = leader_and_follower(cluster)[0]
    client = Client(member.endpoint).connect()
    hold(member, "wal-before-sync", 1.2, put(client, b"synced", b"1"))
    line = has_line(member, "slow fdatasync", expected_duration="1s", level="warn")
    check(names_of(line) == ["took", "expected-duration"], "other fields: %s" % line)
    client.close()


WAITS = ["waited for room", "waited for log", "waited for quorum", "waited for apply", "waited for pages", "waited for client"]


def seconds(duration: str) -> float:
    """Reads a duration of the log, such as 1.2s or 350ms."""
    number, unit = re.fullmatch(r"([0-9.]+)(m?s|µs|ns)", duration).groups()     # type: ignore[union-attr]
    return float(number) * {"s": 1, "ms": 1e-3, "µs": 1e-6, "ns": 1e-9}[unit]


def check_cause(member: Member, cause: str, put_held: Callable[[bytes], Any]) -> None:
    """Most of the time of a put goes into one thing, and the line says into which.  On a slow machine another thing may take longer, or the put comes
    when the fault is over.  So there are more puts if need be."""
    keys = itertools.count()

    def is_told() -> bool:
        put_held(b"%s-%d" % (cause.encode(), next(keys)))
        found = [line for line in lines(member, "request stats") if line["request content"].startswith('key:"%s-' % cause)]
        for line in found:
            check(sum(seconds(line[name]) for name in WAITS) <= seconds(line["time spent"]) + 1e-6, "more than the whole time: %s" % line)
        return any(max(WAITS, key=lambda name: seconds(line[name])) == "waited for " + cause for line in found)
    wait_until(is_told, "a line tells that a put waited for " + cause)


def test_slow_causes(cluster: Cluster) -> None:
    """A put is held at one step after the other."""
    member = leader_and_follower(cluster)[0]
    client = Client(member.endpoint).connect()
    others = [name for name in cluster.members if name != member.name]

    def without_raft(key: bytes) -> None:
        with standing_still(member.of_kind("raft")[0]):
            call = put(client, key, b"secret")()
        call.result()

    def without_others(key: bytes) -> None:
        for name in others:
            cluster.router.rule(member.name, name, cut="hold")
        call = put(client, key, b"secret")()
        pass_time()
        cluster.heal()
        call.result()

    def without_disks(key: bytes) -> None:
        writers = [one.of_kind("walwriter")[0] for one in (member, cluster.members[others[0]])]     # without these two there is no majority
        with standing_still(writers[0]), standing_still(writers[1]):
            call = put(client, key, b"secret")()
        call.result()
    check_cause(member, "room", without_raft)
    check_cause(member, "quorum", without_others)
    check_cause(member, "log", without_disks)
    check_cause(member, "apply", lambda key: hold(member, "apply-before-batch", 0.5, put(client, key, b"secret")))
    client.close()


def test_slow_reader(cluster: Cluster) -> None:
    """A client does not read its answer for a while."""
    member = leader_and_follower(cluster)[0]
    client = Client(member.endpoint)
    for i in range(4):
        client.put(b"large%d" % i, b"x" * 1400000)
    client.close()
    body = json.dumps({"key": base64.b64encode(b"large").decode(), "range_end": base64.b64encode(b"largf").decode()})
    with socket.socket() as s:
        s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        s.connect(("127.0.0.1", member.client))
        s.settimeout(PATIENCE)
        began = time.monotonic()
        s.sendall(b"POST /v3/kv/range HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body.encode()))
        # The wait for the client begins with the response, and must exceed all waits before it.
        s.recv(1, socket.MSG_PEEK)
        pass_time(0.5 + time.monotonic() - began)
        while s.recv(1 << 20):
            pass
    line = has_line(member, "request stats", response_type="/etcdserverpb.KV/Range", response_count=4)
    check(max(WAITS, key=lambda name: seconds(line[name])) == "waited for client", "another cause: %s" % line)


@pytest.mark.smoke
def test_slow_apply(cluster: Cluster) -> None:
    """Applying takes too long, and so does the whole request."""
    member = leader_and_follower(cluster)[0]
    client = Client(member.endpoint).connect()
    hold(member, "apply-before-batch", 0.5, put(client, b"applied", b"secret"))
    has_line(member, "apply request took too long", about="applied", expected_duration="100ms", prefix="", level="warn")
    line = has_line(member, "request stats", response_type="/etcdserverpb.KV/Put", request_content='key:"applied" value_size:6 ', level="warn")
    check(names_of(line) == ["start time", "time spent", "remote", "response type", "request count", "request size", "response count",
                             "response size", "request content", "user", "user agent"] + WAITS, "other fields: %s" % line)
    check(line["request count"] == 1 and line["request size"] == 17 and
          line["remote"].startswith("127.0.0.1:"), "other values: %s" % line)
    check(not any("secret" in x for x in member.log()), "a value is in the log")
    client.close()


@pytest.mark.cluster(election_ms=TIMERS_MS)
def test_late_read_index(cluster: Cluster) -> None:
    """A follower does not reach its leader."""
    leader, follower = leader_and_follower(cluster)
    client = Client(follower.endpoint)
    client.put(b"read", b"x" * 100)
    cluster.router.rule(follower.name, leader.name, cut="hold")
    read = client.begin("KV/Range", client.message("RangeRequest", key=b"read", range_end=b"reae", limit=5))
    line = has_line(follower, "waiting for ReadIndex response took too long, retrying", retry_timeout="%gs" % (TIMERS_MS / 2000), level="warn")
    check(names_of(line) == ["sent-request-id", "retry-timeout"], "other fields: %s" % line)
    cluster.heal()
    check(len(read.result().kvs) == 1, "the read is answered")
    line = has_line(follower, "apply request took too long", prefix="read-only range ", request='key:"read" range_end:"reae" limit:5 ', level="warn")
    check(names_of(line) == ["took", "expected-duration", "prefix", "request", "response"], "other fields: %s" % line)
    check(line["response"].startswith("range_response_count:1 size:1"), "other values: %s" % line)
    client.close()


@pytest.mark.cluster(election_ms=TIMERS_MS)
def test_read_without_a_leader(cluster: Cluster) -> None:
    """There is no leader that could be asked."""
    message = "waiting for ReadIndex response took too long, retrying"
    member = leader_and_follower(cluster)[1]
    client = Client(member.endpoint).connect()
    for other in cluster.members:
        if other != member.name:
            cluster.router.rule(member.name, other, cut="hold")
            cluster.router.rule(other, member.name, cut="hold")
    wait_until(lambda: member.told_status().leader == 0, "it has lost its leader")
    before = len(lines(member, message))
    read = client.begin("KV/Range", client.message("RangeRequest", key=b"read"))
    wait_until(lambda: len(lines(member, message)) > before, "it says that the read waits")
    cluster.heal()
    read.result()
    client.close()


def test_late_heartbeat(cluster: Cluster) -> None:
    leader, follower = leader_and_follower(cluster)
    with standing_still(leader.of_kind("raft")[0]):
        pass
    line = has_line(leader, "leader failed to send out heartbeat on time; took too long, leader is overloaded likely from slow disk",
                    to="%x" % follower.told_status().header.member_id, level="warn", expected_duration="%dms" % (2 * HEARTBEAT_MS))
    check(names_of(line) == ["to", "heartbeat-interval", "expected-duration", "exceeded-duration"], "other fields: %s" % line)


def test_limits_change(program: str, directory: str) -> None:
    """At SIGHUP the limits also change for existing connections."""
    reloaded = Path(directory, "reload")
    reloaded.touch()
    with Cluster(program, 3, flags=["--config-reload=%s" % reloaded]) as cluster:
        cluster.start()
        member = leader_and_follower(cluster)[1]
        client = Client(member.endpoint)
        client.put(b"slow", b"1")
        reloaded.write_text("warning-unary-request-duration=1ns\nwarning-apply-duration=1ns\n")
        member.send(signal.SIGHUP)
        wait_until(lambda: member.logged("configuration reloaded"), "it is read")
        client.put(b"quick", b"1")
        has_line(member, "request stats", response_type="/etcdserverpb.KV/Put", request_content='key:"quick" value_size:1 ')
        for kind, text in (("put", 'success:<request_put:<key:"quick" > > '), ("range", 'success:<request_range:<key:"quick" > > ')):
            txn = client.message("TxnRequest")
            getattr(txn.success.add(), "request_" + kind).key = b"quick"
            client.call("KV/Txn", txn)
            has_line(member, "request stats", request_content=text)
        told = [line["request"] for line in lines(member, "apply request took too long") if line["prefix"] == "read-only txn "]
        check(told == [text], "transactions that only read: %s" % told)
        told = [line for line in lines(member, "request stats") if 'key:"slow"' in line["request content"]]
        check(all(seconds(line["time spent"]) > 0.3 for line in told), "what was not slow is told: %s" % told)
        client.close()
