"""Kills processes of a node, sends signals, starts a second node on the same directory, and restarts.

test/cluster/processes.py
"""
from __future__ import annotations

import contextlib
import http.client
import json
import os
import pty
import signal
import socket
import subprocess
import time
import urllib.request

import pytest

from node import PATIENCE, SLOW_WRITES, Client, Node, alive, check, children_of, error_of, wait_until
from rawclients import message, upgrade, websocket_frame

pytestmark = pytest.mark.slow

ESSENTIAL = ["raft", "walwriter", "applier", "pager", "checkpointer"]
QUIET = ["--log-level=warn"]


def put_and_get(server: Node, key: bytes, value: bytes, limit: float = PATIENCE) -> None:
    """Puts and gets a key through a new connection, again and again until it works."""
    def works() -> bool:
        client = Client(server.endpoint)
        try:
            if error_of(client.put, key, value, timeout=5) is None:
                return client.range(key).kvs[0].value == value
            return False
        finally:
            client.close()
    wait_until(works, "the node takes a write", limit)


@pytest.mark.parametrize("kind", ESSENTIAL)
def test_essential_dies(program: str, kind: str) -> None:
    """After SIGKILL to an essential process, the node serves again."""
    with Node(program, QUIET) as server:
        put_and_get(server, b"before", b"1")
        before = server.processes()
        pids = [p for p, k in before.items() if k == kind]
        check(len(pids) == 1, "%d processes called %s: %s" % (len(pids), kind, before))
        began = time.monotonic()
        os.kill(pids[0], signal.SIGKILL)
        wait_until(lambda: not any(alive(p) for p in before), "the other processes are stopped")
        put_and_get(server, b"after", b"2")
        print("# %s killed: a write %.2f s later" % (kind, time.monotonic() - began))
        check(server.process.poll() is None, "the postmaster ended")
        client = Client(server.endpoint)
        check(client.range(b"before").kvs[0].value == b"1", "an answered write is lost")
        client.close()


def asks_who_is_there(server: Node, limit: float) -> str | None:
    try:
        with urllib.request.urlopen("http://127.0.0.1:%d/members" % server.peer, timeout=limit) as answer:
            return answer.read().decode()
    except (OSError, http.client.HTTPException):
        return None


def test_members_come_first(program: str) -> None:
    """Another member asks who is there, before any client has connected since the recovery.

    The member got its name by the newest entries of the log.  While the walwriter stands still, they cannot be committed.
    """
    with Node(program, QUIET) as server:
        before = server.processes()
        os.kill(server.of_kind("applier")[0], signal.SIGKILL)
        writer = wait_until(lambda: [p for p in server.of_kind("walwriter") if p not in before], "there is a new walwriter", every=0)[0]
        os.kill(writer, signal.SIGSTOP)
        try:
            early = asks_who_is_there(server, 0.5)
        finally:
            os.kill(writer, signal.SIGCONT)
        check(early is None or '"name":"default"' in early, "an early answer has an old list: %s" % early)
        answer = wait_until(lambda: asks_who_is_there(server, PATIENCE), "the port for members answers")
        check('"name":"default"' in answer, "there is no member in it: %s" % answer)


@pytest.mark.smoke
def test_all_kinds_are_there(program: str) -> None:
    with Node(program, QUIET) as server:
        wait_until(lambda: sorted(k for k in server.processes().values() if k not in ("backend", "pooled")) == sorted([*ESSENTIAL, "collector"]), "all are there")


def test_states_are_told(program: str) -> None:
    """Each process reports what it waits for."""
    with Node(program) as server:
        wait_until(lambda: sum(name.startswith("rusd_process_state_seconds") for name in server.metrics()) == len(ESSENTIAL), "each has a state")
        wait_until(lambda: 'rusd_process_state_seconds{event="walwriter-main",process="walwriter"}' in server.metrics(), "walwriter has nothing to do")


@pytest.mark.smoke
def test_postmaster_dies(program: str) -> None:
    """After SIGKILL to the postmaster all processes end, and a new start works."""
    with Node(program, QUIET) as server:
        put_and_get(server, b"k", b"1")
        client = Client(server.endpoint)
        client.range(b"k")
        family = children_of(server.pid)
        check(len(family) >= 6, "children: %s" % family)
        server.send(signal.SIGKILL)
        server.wait()
        wait_until(lambda: not any(alive(p) for p in family), "all processes are gone")
        server.start(PATIENCE)              # same directory, same ports, at once
        put_and_get(server, b"k", b"2")
        client.close()


def test_killed_again_and_again(program: str) -> None:
    """The node is killed and started again at once, ten times.  Each start waits for the remaining processes of the one before."""
    with Node(program, QUIET) as server:
        for i in range(10):
            put_and_get(server, b"k%d" % i, b"1")
            server.send(signal.SIGKILL)
            server.process.wait()
            server.start(PATIENCE)
        client = Client(server.endpoint)
        check(client.range(b"k", b"l", count_only=True).count == 10, "an answered write is lost")
        client.close()


def test_second_node(program: str) -> None:
    """A second node on the same directory fails at once."""
    with Node(program, QUIET) as server:
        put_and_get(server, b"k", b"1")
        second = Node(program, QUIET, directory=server.directory, start=False)
        second.logfile += ".second"
        began = time.monotonic()
        second.launch()
        status = second.wait(PATIENCE)
        check(status not in (0, None) and status > 0, "the second node ended with status %s" % status)
        print("# a second node failed after %.2f s: %s" % (time.monotonic() - began, (second.log() or [""])[-1][:200]))
        put_and_get(server, b"k", b"2")


@pytest.mark.parametrize("number, wanted", [(signal.SIGTERM, -signal.SIGTERM), (signal.SIGINT, -signal.SIGINT), (signal.SIGQUIT, 2)], ids=["TERM", "INT", "QUIT"])
def test_ends_by_signal(program: str, number: int, wanted: int) -> None:
    with Node(program, QUIET) as server:
        put_and_get(server, b"k", b"1")
        client = Client(server.endpoint)        # an idle connection does not hold it up
        client.range(b"k")
        family = children_of(server.pid)
        began = time.monotonic()
        server.send(number)
        status = server.wait()
        check(status == wanted, "ended with %s instead of %s" % (status, wanted))
        check(not any(alive(p) for p in family), "a process outlived the postmaster")
        print("# ended %.2f s after the signal" % (time.monotonic() - began))
        client.close()
        server.start()
        client = Client(server.endpoint)
        check(client.range(b"k").kvs[0].value == b"1", "an answered write is lost")
        client.close()


def test_signals_until_the_exit(program: str) -> None:
    """SIGTERM may reach a process while it exits, and with ASan during its leak check (leak_check.c)."""
    with Node(program, QUIET, start=False) as server:
        def has_ended() -> bool:
            for pid in children_of(server.pid):
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGTERM)
            return server.process.poll() is not None

        for _ in range(3):
            server.start()
            server.send(signal.SIGTERM)
            wait_until(has_ended, "the node ends", every=0)
            check(server.wait() == -signal.SIGTERM and all(line.startswith("{") for line in server.log()), "the shutdown is not clean")


@pytest.mark.parametrize("number", [signal.SIGUSR1], ids=["USR1"])
def test_serves_after(program: str, number: int) -> None:
    """Scripts that rotate logs send such a signal to programs of all kinds."""
    with Node(program, QUIET) as server:
        server.send(number)
        put_and_get(server, b"k", b"1")
        check(server.process.poll() is None, "the node has ended")


def test_status_in_a_shell(program: str) -> None:
    """After SIGTERM a shell sees the status 143."""
    with Node(program, QUIET, start=False) as server:
        # the shell starts the node, prints its process id, and later its exit status
        shell = subprocess.Popen(["sh", "-c", '"$@" 2>"$LOG" & echo $!; wait $!; echo $?', "sh"] + server.argv(), stdout=subprocess.PIPE, text=True,
                                 env=dict(os.environ, LOG=server.logfile))
        pid = int(shell.stdout.readline())
        try:
            wait_until(server.healthy, "the node serves")
            os.kill(pid, signal.SIGTERM)
            check(shell.stdout.readline().strip() == "143", "the shell saw another status than 143")
        finally:
            if shell.poll() is None and alive(pid):
                os.kill(pid, signal.SIGKILL)
            shell.wait()
            shell.stdout.close()


@pytest.mark.parametrize("line, ends", [
    pytest.param('exec "$@" 2>"$LOG"', True, id="foreground"),
    pytest.param('"$@" 2>"$LOG" & wait', True, id="background"),
    pytest.param('nohup "$@" >"$LOG" 2>&1 & wait', False, id="nohup"),
    pytest.param('"$@" 2>"$LOG" & disown; read line', False, id="disowned")])
def test_closed_window(program: str, line: str, ends: bool) -> None:
    """A shell in a terminal runs the line, which starts the node.  An operator's SIGHUP is a reload, before and after the window is closed."""
    with Node(program, start=False) as server:
        shell, window = pty.fork()
        if shell == 0:
            os.environ["LOG"] = server.logfile
            os.execvp("bash", ["bash", "--norc", "-ic", line, "bash", *server.argv()])
        wait_until(server.healthy, "the node serves")
        with open(os.path.join(server.data, "postmaster.pid"), encoding="ascii") as file:
            pid = int(file.readline())

        def reloads(times: int) -> None:
            os.kill(pid, signal.SIGHUP)
            wait_until(lambda: sum("configuration reloaded" in x for x in server.log()) >= times, "the operator's reload")
        try:
            reloads(1)
            os.close(window)
            os.waitpid(shell, 0)
            if ends:
                wait_until(lambda: not alive(pid), "the node ends with its window")
                server.tells('"signal":"hangup"', "the log tells why")
            else:
                reloads(2)
                put_and_get(server, b"k", b"1")
        finally:
            if alive(pid):
                os.kill(pid, signal.SIGKILL)
                wait_until(lambda: not alive(pid), "the node has ended")


def test_requests_in_flight_finish(program: str) -> None:
    """SIGTERM comes while clients write.  Each write is answered and then stored, or gets an error."""
    with Node(program, QUIET) as server:
        client = Client(server.endpoint)
        client.put(b"a", b"1")
        calls = [client.begin("KV/Put", client.message("PutRequest", key=b"%d" % i, value=b"x" * 5000)) for i in range(200)]
        server.send(signal.SIGTERM)
        answered = [i for i, c in enumerate(calls) if c.exception() is None]
        server.wait()
        client.close()
        server.start()
        client = Client(server.endpoint)
        for i in answered:
            check(client.range(b"%d" % i).count == 1, "write %d was answered and is lost" % i)
        print("# %d of %d writes were answered" % (len(answered), len(calls)))
        client.close()


def test_listeners_hold_up_no_stop(program: str) -> None:
    """SIGTERM comes while 100 watches are open, a client waits for a lock, and another one reads an answer slowly.  The watches and the lock end
    at once, so that clients turn to another member.  The answer arrives whole.  The test would fail if the stop waited as long as requests may
    take."""
    with Node(program, QUIET + [SLOW_WRITES]) as server:
        clients, watches = [Client(server.endpoint) for _ in range(10)], []
        types = clients[0].vectors.TYPES
        for i in range(16):
            clients[0].put(b"large/%d" % i, b"x" * 1000000)
        for i in range(100):
            send, call = clients[i % 10].duplex("Watch/Watch")
            send(types["etcdserverpb.WatchRequest"](create_request={"key": b"%d" % i}))
            check(next(call).created, "no watch")
            watches.append(call)
        clients[0].call("Lock/Lock", types["v3lockpb.LockRequest"](name=b"l"))
        lock = clients[1].begin("Lock/Lock", types["v3lockpb.LockRequest"](name=b"l"))
        wait_until(lambda: clients[0].range(b"l/", b"l0").count == 2, "the second one waits for the lock")
        connection = http.client.HTTPConnection(server.endpoint)
        connection.request("POST", "/v3/kv/range", json.dumps({"key": "bGFyZ2Uv", "range_end": "bGFyZ2Uw"}))
        answer = connection.getresponse()
        server.send(signal.SIGTERM)
        for call in watches:
            check(error_of(next, call) == ("UNAVAILABLE", "etcdserver: server stopped"), "a watch ends in another way")
        check(error_of(lock.result) == ("UNAVAILABLE", "etcdserver: server stopped"), "who waits for a lock is told something else")
        check(len(json.loads(answer.read())["kvs"]) == 16, "an answer was cut")
        server.wait()
        connection.close()
        for client in clients:
            client.close()


def test_watch_by_websocket(program: str) -> None:
    """Browsers and some storage systems watch in this way: requests and answers go through one connection at the same time."""
    with Node(program, QUIET) as server, socket.create_connection(("127.0.0.1", server.client), PATIENCE) as s, s.makefile("rb") as stream:
        upgrade(s, stream, "/v3/watch")
        s.sendall(websocket_frame(b'{"create_request":{"key":"YQ=="}}'))
        check(message(stream)["result"]["created"], "no watch")
        client = Client(server.endpoint)
        client.put(b"a", b"1")
        check(message(stream)["result"]["events"][0]["kv"]["value"] == "MQ==", "not what was put")
        s.sendall(websocket_frame(b'{"progress_request":{}}'))
        check(message(stream)["result"]["watch_id"] == "-1", "no progress")
        s.sendall(websocket_frame(b'{"broken') + b"\x89\x80\0\0\0\0")
        check(stream.read(2) == b"\x8a\0", "no answer to a ping after a broken message")
        client.put(b"a", b"2")
        client.close()
        check(message(stream)["result"]["events"][0]["kv"]["value"] == "Mg==", "the watch has ended")
        s.sendall(b"\x88\x80\0\0\0\0")
        check(stream.read() == b"\x88\0", "no goodbye")


def test_token_of_a_browser(program: str) -> None:
    """It can send a token only as a protocol, and expects to get the word before it back.  Not all clients write a blank behind the comma."""
    with Node(program, QUIET) as server:
        for comma in (b",", b", "):
            with socket.create_connection(("127.0.0.1", server.client), PATIENCE) as s, s.makefile("rb") as stream:
                headers = upgrade(s, stream, "/v3/watch", b"Sec-WebSocket-Protocol: Bearer%stoken\r\n" % comma)
                check(b"Sec-WebSocket-Protocol: Bearer\r\n" in headers, "%s" % headers)


def test_login_by_websocket(program: str) -> None:
    """The server wipes a password where it came in, and by WebSocket it frees that memory before the call is over.  Memory of 200 KB goes back to
    the system, so a process that still writes there dies."""
    with Node(program, QUIET) as server:
        for password in ("b", "b" * 200000):
            with socket.create_connection(("127.0.0.1", server.client), PATIENCE) as s, s.makefile("rb") as stream:
                upgrade(s, stream, "/v3/auth/authenticate")
                s.sendall(websocket_frame(json.dumps({"name": "a", "password": password}).encode()))
                check(message(stream)["message"] == "etcdserver: authentication is not enabled", "another answer")


@pytest.mark.parametrize("kind", ["walwriter", "applier"])
def test_process_stands_still(program: str, kind: str) -> None:
    """One process stands still.  Writes wait for it, and /health tells the cause.  Then they go on."""
    with Node(program, QUIET) as server:
        client = Client(server.endpoint)
        client.put(b"a", b"1")
        pid = server.of_kind(kind)[0]
        os.kill(pid, signal.SIGSTOP)
        try:
            call = client.begin("KV/Put", client.message("PutRequest", key=b"b", value=b"2"))
            wait_until(lambda: "request timed out" in server.get("/health")[1], "/health tells that writes stand still")
            check("linearizable_read failed" in server.get("/readyz")[1], "/readyz is well")
            check(server.get("/livez")[0] == 200, "/livez is ill")
        finally:
            os.kill(pid, signal.SIGCONT)
        wait_until(server.healthy, "the node is well again")
        error_of(call.result)
        put_and_get(server, b"after", b"3")
        client.close()


def test_log_that_nobody_reads(program: str) -> None:
    """Standard error is a pipe that nobody reads, so it is soon full.  Each write logs a line, and some backends are killed."""
    with Node(program, ["--warning-apply-duration=1ns"], start=False) as server:
        ours, theirs = os.pipe()
        try:
            server.process = subprocess.Popen(server.argv(), stdin=subprocess.DEVNULL, stdout=theirs, stderr=theirs)
            server.wait_ready()
            for _ in range(10):
                client = Client(server.endpoint)
                for n in range(60):
                    client.put(b"%d" % n, b"x")
                for pid in server.victims("backend"):
                    with contextlib.suppress(ProcessLookupError):       # that of a connection which has just ended
                        os.kill(pid, signal.SIGKILL)
                client.close()
            os.kill(server.of_kind("walwriter")[0], signal.SIGKILL)
            put_and_get(server, b"after", b"1")
            check(server.stop() == -signal.SIGTERM, "it did not end as it should")
        finally:
            os.close(ours)
            os.close(theirs)


def test_map_is_missing(program: str) -> None:
    """A damaged file is named."""
    with Node(program, QUIET) as server:
        put_and_get(server, b"k", b"1")
        server.stop()
        for name in os.listdir(server.stored):
            if name.startswith("map."):
                os.remove(os.path.join(server.stored, name))
        server.launch()
        status = server.wait(PATIENCE)
        check(status == 1, "ended with %s" % status)
        server.tells('"file":"map.', "the file is not named: %s" % server.log()[-3:])


def test_forced_always(program: str) -> None:
    """--force-new-cluster is in the compose file from the first start on.  The node founds its cluster, and keeps its data."""
    with Node(program, QUIET, environment={"ETCD_FORCE_NEW_CLUSTER": "true"}) as server:
        server.tells("--force-new-cluster has no effect", "it does not warn that there are no data")
        for number in range(3):
            client = Client(server.endpoint)
            check(client.range(b"k", b"l").count == number, "start %d: %d keys" % (number, client.range(b"k", b"l").count))
            client.put(b"k%d" % number, b"1")
            client.close()
            server.stop(signal.SIGKILL if number == 0 else signal.SIGTERM)
            server.start()
        server.tells("this is already the only member", "it does not tell what the flag does later")


def test_both_families(program: str) -> None:
    """Like Go and so etcd, rusd listens for IPv4 and IPv6 if a URL has either wildcard address, and takes an IPv4 address in the form of IPv6."""
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError as error:
        pytest.skip("no IPv6 here: %s" % error)
    for hosts in (["0.0.0.0"], ["[::]"], ["0.0.0.0", "[::]"], ["127.0.0.1", "[::]"], ["[::ffff:127.0.0.1]", "[::1]"]):
        with Node(program, start=False) as server:
            server.flags += ["--listen-client-urls=" + ",".join("http://%s:%d" % (host, server.client) for host in hosts)]
            server.start()
            for address in ("127.0.0.1", "::1"):
                c = http.client.HTTPConnection(address, server.client, timeout=PATIENCE)
                c.request("GET", "/version")
                check(c.getresponse().status == 200, "%s does not answer at %s" % (hosts, address))
                c.close()
