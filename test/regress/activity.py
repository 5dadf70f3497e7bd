"""rusdctl activity, cancel and terminate: what each client does is told, and any of it can be ended, through any member.

test/regress/activity.py
"""
from __future__ import annotations

import base64
import http.client
import json
import os
import pathlib
import signal
import subprocess
from typing import Any

import pytest

import node
from cluster import Cluster
from running import Running

pytestmark = [pytest.mark.quick, pytest.mark.pooled]

STRANGE = 'a"<b>\n\u0645\u0641\u062a\u0627\u062d'.encode() + b"\xff"
SHOWN = 'a"<b>\\x0a\u0645\u0641\u062a\u0627\u062d\\xff'
Call = dict[str, Any]


def run(ctl: str, server: node.Node, *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([ctl, "--endpoints", server.endpoint, *words], capture_output=True, text=True)


def told(ctl: str, server: node.Node, *words: str) -> str:
    done = run(ctl, server, *words)
    node.check(done.returncode == 0, "%s: %s" % (" ".join(words), done.stderr))
    return done.stdout


def connections(ctl: str, server: node.Node, *login: str) -> list[Call]:
    """All connections of all members, each with the name of its member."""
    members = [m["Activity"] for m in json.loads(told(ctl, server, "activity", "-w", "json", *login))]
    return [dict(c, member=m["member"]) for m in members for c in m["connections"]]


def find(ctl: str, server: node.Node, method: str, waits_for: str, *login: str) -> Call:
    """Waits until some client has such a request.  Returns it, with its connection."""
    def found() -> Call | None:
        for connection in connections(ctl, server, *login):
            for call in connection.get("calls", []):
                if call["method"] == method and call["waits_for"] == waits_for:
                    return dict(call, connection=connection)
        return None
    return node.wait_until(found, "a %s that waits for %s is shown" % (method, waits_for))


def lock(client: node.Client, name: bytes) -> Any:
    return client.begin("Lock/Lock", client.vectors.TYPES["v3lockpb.LockRequest"](name=name))


def watch(client: node.Client, key: bytes) -> Any:
    """Returns a watch that is established."""
    send, answers = client.duplex("Watch/Watch")
    send(client.message("WatchRequest", create_request=client.message("WatchCreateRequest", key=key, range_end=key[:-1] + bytes([key[-1] + 1]))))
    node.check(next(answers).created, "the watch is there")
    return answers


def read_nothing(client: node.Client, slow: node.Client) -> Any:
    """Asks for more than the connection holds, and reads nothing of it.  slow: a client with a small window."""
    for i in range(20):
        client.put(b"large/%d" % i, b"v" * 1000000)
    return slow.stream("KV/RangeStream", slow.message("RangeRequest", key=b"large/", range_end=b"large0"))


def cancelled(ctl: str, server: node.Node, call: Call, result: Any, with_text: bool = True) -> None:
    """Cancels the request, whose client must learn it.  result: a function that takes the answer."""
    told(ctl, server, "cancel", call["id"])
    error = node.error_of(result)
    node.check(error and error[0] == "CANCELLED", "%s: %s" % (call["method"], error))
    node.check(not with_text or "request cancelled by an administrator at 127.0.0.1:" in error[1], "the client learns who has done it: %s" % (error,))
    again = run(ctl, server, "cancel", call["id"])
    node.check(again.returncode == 1 and "not found on any member" in again.stderr, "the id names nothing else afterwards: " + again.stderr)


def test_each_kind(ctl: str, server: str) -> None:
    """A lock, a watch, a change and a large answer are shown for what they are, and end when they are cancelled.  Their connection goes on."""
    # A long election timeout keeps the put from timing out while the WAL writer is stopped.
    with node.Node(server, flags=[node.SLOW_WRITES]) as own:
        client, slow = node.Client(own.endpoint), node.Client(own.endpoint, window=65536)
        lock(client, STRANGE).result()
        waiter = lock(client, STRANGE)
        call = find(ctl, own, "Lock", "turn")
        node.check(call["key"] == SHOWN and call["scope"] == "key", "any key is a text: %s" % call)
        node.check(SHOWN in told(ctl, own, "activity"), "in a table too")
        cancelled(ctl, own, call, waiter.result)

        answers = watch(client, b"w/")
        call = find(ctl, own, "Watch", "news")
        node.check((call["key"], call["scope"], call["connection"]["watches"]) == ("w/", "prefix", 1), str(call))
        cancelled(ctl, own, call, lambda: next(answers))

        writer, = own.of_kind("walwriter")
        os.kill(writer, signal.SIGSTOP)
        try:
            put = client.begin("KV/Put", client.message("PutRequest", key=b"\xfe" * 200, value=b"v"))
            call = find(ctl, own, "Put", "commit")
            table = told(ctl, own, "activity")
            node.check("\\xfe..." in table, "the table says that the key of %s is longer:\n%s" % (call, table))
            cancelled(ctl, own, call, put.result)
        finally:
            os.kill(writer, signal.SIGCONT)

        unread = read_nothing(client, slow)
        call = find(ctl, own, "RangeStream", "client")
        node.check(call["key"] == "large/", str(call))
        cancelled(ctl, own, call, lambda: list(unread), with_text=False)
        client.put(b"after", b"v")
        slow.put(b"after", b"v")
        client.close()
        slow.close()


def test_whole_connections(ctl: str, server: str) -> None:
    """A connection ends with all its requests, and so does one whose client does not read."""
    with node.Node(server) as own:
        client, other = node.Client(own.endpoint), node.Client(own.endpoint)
        lock(other, b"l").result()
        waiter, answers = lock(client, b"l"), watch(client, b"w/")
        call = find(ctl, own, "Lock", "turn")
        node.check(len(call["connection"]["calls"]) == 2, "both requests are on one connection: %s" % call)
        told(ctl, own, "terminate", call["connection"]["id"])
        for result in (waiter.result, lambda: next(answers)):
            error = node.error_of(result)
            node.check(error and error[0] in ("CANCELLED", "UNAVAILABLE"), "it has ended: %s" % (error,))
        node.check(call["connection"]["id"] not in [c["id"] for c in connections(ctl, own)], "the connection is gone")
        node.wait_until(lambda: node.error_of(client.put, b"k", b"v") is None, "the client connects again")

        slow = node.Client(own.endpoint, window=65536)
        unread = read_nothing(client, slow)
        call = find(ctl, own, "RangeStream", "client")
        told(ctl, own, "terminate", call["connection"]["id"])
        node.check(node.error_of(lambda: list(unread)), "the client that read nothing learns it")
        node.check(call["connection"]["id"] not in [c["id"] for c in connections(ctl, own)], "its connection is gone")
        for c in (client, other, slow):
            c.close()


def test_idle_watches_share_a_row(ctl: str, server: str) -> None:
    def rows(*words: str) -> list[str]:
        return [" ".join(row.split()) for row in told(ctl, own, "activity", *words).splitlines() if " Watch " in row or " Lock " in row]

    with node.Node(server) as own:
        clients = [node.Client(own.endpoint) for _ in range(4)]
        streams = [watch(client, b"w/") for client in clients]
        lock(clients[0], b"l").result()
        streams.append(lock(clients[3], b"l"))
        find(ctl, own, "Lock", "turn")
        waiting, idle = rows()
        node.check(" Lock +1 " in waiting and "127.0.0.1 (3 connections)" in idle and idle.split()[-2] == "3", "%s\n%s" % (waiting, idle))
        node.check(len(rows("--all")) == 4 and len(rows("--requests")) == 5, "rows are folded although all were asked for")
        node.check(told(ctl, own, "activity", "-w", "fields").count('"Watches" : 1') == 4, "a format for scripts is folded")
        for client in clients:
            client.close()


def test_rights(ctl: str, server: str) -> None:
    """Users are named, also in what clients are told.  Nobody but an administrator sees or ends anything."""
    with node.Node(server) as guarded:
        for words in ("user add root:r", "user grant-role root root", "user add plain:p", "role add all", "role grant-permission all readwrite --prefix l",
                      "user grant-role plain all", "auth enable"):
            told(ctl, guarded, *words.split())
        client = node.Client(guarded.endpoint)
        client.log_in("plain", "p")
        lock(client, b"l").result()
        waiter = lock(client, b"l")
        call = find(ctl, guarded, "Lock", "turn", "--user", "root:r")
        node.check(call["connection"]["user"] == "plain", str(call))
        for words in (["activity"], ["cancel", call["id"]], ["terminate", call["connection"]["id"]]):
            node.check("permission denied" in run(ctl, guarded, *words, "--user", "plain:p").stderr, "%s is refused" % words[0])
            node.check("user name is empty" in run(ctl, guarded, *words).stderr, "%s needs a name" % words[0])
        node.check(not waiter.done(), "the request goes on")
        told(ctl, guarded, "cancel", call["id"], "--user", "root:r")
        error = node.error_of(waiter.result)
        node.check(error and "request cancelled by root at 127.0.0.1:" in error[1], str(error))
        client.close()


def test_any_member(ctl: str, server: str) -> None:
    """What a client does at one member is seen and ended through another one."""
    with Cluster(server, 3) as cluster:
        cluster.start()
        leader = cluster.wait_leader()
        follower, other = (m for name, m in cluster.members.items() if name != leader)
        client = node.Client(follower.endpoint)
        answers = watch(client, b"w/")
        call = find(ctl, other, "Watch", "news")
        node.check(call["connection"]["member"] == follower.name, str(call))
        cancelled(ctl, other, call, lambda: next(answers))
        other.stop()
        rest = run(ctl, follower, "activity")
        node.check(rest.returncode == 1 and other.endpoint in rest.stderr and follower.name in rest.stdout, "a member that is down is named: " + rest.stderr)
        client.close()


def test_over_json(ctl: str, server: str) -> None:
    """Requests of the JSON gateway are no exception."""
    with node.Node(server) as own:
        client = node.Client(own.endpoint)
        lock(client, b"l").result()
        web = http.client.HTTPConnection(own.endpoint, timeout=node.PATIENCE)
        web.request("POST", "/v3/lock/lock", '{"name": "%s"}' % base64.b64encode(b"l").decode(), {"User-Agent": "browser"})
        call = find(ctl, own, "Lock", "turn")
        node.check((call["connection"]["program"], call["connection"]["protocol"]) == ("browser", "http/1.1"), str(call))
        told(ctl, own, "cancel", call["id"])
        answer = json.loads(web.getresponse().read())
        node.check(answer["code"] == 1 and "request cancelled by" in answer["message"], str(answer))
        web.close()
        client.close()


def test_busy_user(ctl: str, server: str) -> None:
    """A user with many writes does not delay another one, and operators see who is held back.  Only the order counts here, not the time."""
    connected, each = 5, 100
    # With a long election timeout no request is given up while the applier stands still.
    with node.Node(server, flags=[node.SLOW_WRITES]) as own:
        for words in ("user add root:r", "user grant-role root root", "role add all", "role grant-permission all readwrite --prefix k", "user add busy:b",
                      "user grant-role busy all", "user add quiet:q", "user grant-role quiet all", "auth enable"):
            told(ctl, own, *words.split())
        storm, quiet = [node.Client(own.endpoint) for _ in range(connected)], node.Client(own.endpoint)
        for client in storm:
            client.log_in("busy", "b")
        quiet.log_in("quiet", "q")
        # Nobody is held back while only one user writes.
        storm[0].put(b"k", b"v")
        quiet.put(b"k", b"v")

        def puts_begun() -> float:
            return sum(value for name, value in own.metrics().items() if name.startswith("grpc_server_started_total") and '"Put"' in name)

        def unapplied() -> float:
            metrics = own.metrics()
            return metrics["etcd_server_proposals_committed_total"] - metrics["etcd_server_proposals_applied_total"]
        with node.standing_still(*own.of_kind("applier")):
            # Until an entry waits for the applier, the fair queue takes the delay for a slow disk and admits more.
            first = storm[0].begin("KV/Put", storm[0].message("PutRequest", key=b"k", value=b"v"))
            node.wait_until(lambda: unapplied() > 0, "an entry waits for the applier")
            before = puts_begun()
            puts = [client.begin("KV/Put", client.message("PutRequest", key=b"k", value=b"v")) for _ in range(each) for client in storm]
            node.wait_until(lambda: puts_begun() == before + connected * each, "the server has all puts")
            node.wait_until(lambda: own.metrics()["rusd_connections_held"] >= connected - 1, "the storm is held back")
            last = quiet.begin("KV/Put", quiet.message("PutRequest", key=b"k", value=b"of the other user"))
            node.wait_until(lambda: any(b"of the other user" in segment.read_bytes() for segment in pathlib.Path(own.stored, "wal").glob("0*")),
                            "the other user's put is in the WAL")
        first.result()
        revisions = [put.result().header.revision for put in puts]
        earlier = sum(revision < last.result().header.revision for revision in revisions)
        node.check(earlier <= connected * each / 2, "%d puts of the storm came before that of the other user" % earlier)
        node.check(len(set(revisions)) == connected * each, "each put was made once")
        node.check(own.metrics()["rusd_connections_held"] == 0 and own.metrics()["rusd_writes_held_total"] > 0, "the metrics tell it")
        held = {(c["user"], c.get("held_ms", 0) > 0) for c in connections(ctl, own, "--user", "root:r") if c.get("user") in ("busy", "quiet")}
        node.check(("busy", True) in held and ("quiet", True) not in held, "so does rusdctl activity: %s" % held)
        for client in (*storm, quiet):
            client.close()


@pytest.mark.busy
def test_busy_reader(server: str) -> None:
    """A user with many long reads pauses, but only while somebody else is there."""
    with node.Node(server) as own:
        # Backends inherit it.  So twelve of them are too many on any machine.
        os.sched_setaffinity(own.pid, sorted(os.sched_getaffinity(0))[:2])
        readers = [node.Client(own.endpoint) for _ in range(12)]
        for n in range(80):
            readers[0].call("KV/Txn", readers[0].message("TxnRequest", success=[
                readers[0].message("RequestOp", request_put=readers[0].message("PutRequest", key=b"k%d-%d" % (n, i), value=b"%d" % i)) for i in range(128)]))
        request = readers[0].message("RangeRequest", key=b"k", range_end=b"l", sort_order=2, sort_target=4, limit=1)

        def pauses_after_reading() -> float:
            for call in [reader.begin("KV/Range", request) for _ in range(5) for reader in readers]:
                node.check(call.result().kvs[0].value == b"99", "the answer is wrong")
            return own.metrics()["rusd_connection_pauses_total"]
        node.check(pauses_after_reading() + pauses_after_reading() == 0, "a user pauses who is alone")
        # Without users each address is one.
        host, _, port = own.endpoint.rpartition(":")
        other = http.client.HTTPConnection(host, int(port), timeout=node.PATIENCE, source_address=("127.0.0.2", 0))

        def pauses_beside_other() -> bool:
            other.request("POST", "/v3/kv/range", '{"key": "aw=="}')
            node.check("header" in json.loads(other.getresponse().read()), "the other one is not served")
            return pauses_after_reading() > 0
        node.wait_until(pauses_beside_other, "the busy user pauses")
        other.close()
        for reader in readers:
            reader.close()


def test_long_work(ctl: str, server: str) -> None:
    """A defragmentation waits for a checkpoint that does not come, and is shown until it has ended."""
    def works() -> list[Call]:
        return json.loads(told(ctl, own, "activity", "-w", "json"))[0]["Activity"].get("works", [])

    with node.Node(server) as own:
        checkpointer, = own.of_kind("checkpointer")
        os.kill(checkpointer, signal.SIGSTOP)
        defragment = subprocess.Popen([ctl, "--endpoints", own.endpoint, "defrag"], stdout=subprocess.DEVNULL)
        try:
            node.wait_until(lambda: "defragmentation" in [w["name"] for w in works()], "the defragmentation is shown")
            node.check(" passes" in told(ctl, own, "activity"), "in the table too")
        finally:
            os.kill(checkpointer, signal.SIGCONT)
        node.check(defragment.wait(node.PATIENCE) == 0, "it ends")
        node.wait_until(lambda: not works(), "nothing is shown any more")


def test_live(ctl: str, server: str) -> None:
    """--follow tells what each client does in a second, until it is interrupted."""
    with node.Node(server) as own:
        client = node.Client(own.endpoint)
        with Running(ctl, [own.endpoint], "activity", "--follow", "--sort", "received") as shown:
            def is_busy() -> bool:
                client.put(b"k", b"v" * 100000)
                lines = [line.split() for line in list(shown.lines) if "grpc-python" in line]
                return any("kB" in line or "MB" in line for line in lines)
            node.wait_until(is_busy, "the client's bytes are shown: %s" % shown.lines)
            node.wait_until(lambda: sum("RECEIVED/S" in line for line in list(shown.lines)) > 1, "more than once")
            shown.process.send_signal(signal.SIGINT)
            node.check(shown.ended() == 0, "an interrupt ends it: %s" % shown.complaints)
        client.close()


def test_wrong_ids(ctl: str, server: str) -> None:
    with node.Node(server) as own:
        whole = connections(ctl, own)[0]["id"]
        for words, text in ((["cancel"], "no ID given"), (["cancel", whole], "not of a request"), (["cancel", "x"], "not the id"), (["terminate", ""], "not the id"),
                            (["terminate", "1.2.3"], "not found on any member"), (["terminate", "-1.2.3"], ""), (["cancel", whole + ".0"], "not the id"),
                            (["cancel", whole + ".99999999999999999999999"], "not the id"), (["activity", "--sort", "x"], "invalid --sort")):
            done = run(ctl, own, *words)
            node.check(done.returncode != 0 and text in done.stderr, "%s: %s" % (words, done.stderr))


@pytest.mark.manual
@pytest.mark.clients
def test_at_etcd(ctl: str, etcd: str) -> None:
    """A server that does not have it is told in one line."""
    with node.Node(etcd) as rival:
        for words in (["activity"], ["cancel", "1.2.3.4"], ["terminate", "1.2.3"], ["locks"]):
            done = run(ctl, rival, *words)
            lines = done.stderr.splitlines()
            node.check(done.returncode == 1 and len(lines) == 1 and "it is not rusd" in lines[0] and not done.stdout, "%s: %s" % (words, done))
