"""Dedicated and pooled backends.

The PID limit tests need root, to run the node as a user that has no other processes.

test/cluster/pool.py
"""
from __future__ import annotations

import base64
import contextlib
import ctypes
import http.client
import itertools
import json
import os
import resource
import shutil
import signal
import socket
import ssl
import subprocess
from collections.abc import Iterable
from typing import Any

import pytest

from certs import Authority
from frames import Frames
from node import PATIENCE, POOLED, SLOW_WRITES, Client, Node, Tls, check, children_of, free_ports, standing_still, state_of, title_of, wait_until

pytestmark = pytest.mark.slow

PROCESSES = 100
CLIENTS, CONNECTIONS = 10, 100      # connections of each client
CROWD = 300                         # watches of one connection
YIELDING = 10                       # the nice value of long reads that give way
USER = 100000 + os.getpid()
AS_USER = ["setpriv", "--reuid=%d" % USER, "--regid=%d" % USER, "--clear-groups"]


@pytest.fixture(autouse=True)
def many_open_files(directory):
    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)


class Limited(Node):
    """The user whom it runs as may have only so many processes."""
    limit = PROCESSES

    def argv(self) -> list[str]:
        os.chmod(self.directory, 0o777)
        return [*AS_USER, "prlimit", "--nproc=%d" % self.limit,
                *super().argv(), "--audit-log=%s/audit.log" % self.directory]


def address(client: int) -> str:
    return "127.0.0.%d" % (client + 1)


def name_of(frames: Frames) -> str:
    return "%s:%d" % frames.socket.getsockname()


def ask(all_frames: list[Frames], method: str, messages: Iterable[Any]) -> list[bytes]:
    """Makes a request on each connection, all at once.  The answers."""
    streams = [frames.open(method, message, more=False) for frames, message in zip(all_frames, messages)]
    for frames, stream in zip(all_frames, streams):
        frames.read(lambda f=frames, s=stream: s in f.ends, "%s is answered" % method)
        check(len(frames.messages[stream]) == 1, "%s has failed: %s" % (method, frames.ends[stream]))
    return [frames.messages[stream][0] for frames, stream in zip(all_frames, streams)]


def work(all_frames: list[Frames], operator: Client, turn: int) -> None:
    """Each connection puts a key of its own, and gets it."""
    pairs = [(b"key %d" % number, b"value %d of turn %d" % (number, turn)) for number in range(len(all_frames))]
    ask(all_frames, "KV/Put", [operator.message("PutRequest", key=key, value=value) for key, value in pairs])
    answers = ask(all_frames, "KV/Range", [operator.message("RangeRequest", key=key) for key, _ in pairs])
    check(all(value in answer for (_, value), answer in zip(pairs, answers)), "a connection does not find what it has put")


def hear(all_frames: list[Frames], operator: Client) -> None:
    """Each connection has a watch, and hears of a change."""
    create = operator.message("WatchRequest", create_request=operator.message("WatchCreateRequest", key=b"news"))
    watches = [(frames, frames.open("Watch/Watch", create)) for frames in all_frames]
    for frames, watch in watches:
        frames.read(lambda f=frames, w=watch: f.messages[w], "a watch is created")
    operator.put(b"news", b"1")
    for frames, watch in watches:
        frames.read(lambda f=frames, w=watch: len(f.messages[w]) > 1, "all watches hear of a change")


def is_over(frames: Frames) -> bool:
    """Waits until the server has closed the connection."""
    with contextlib.suppress(ConnectionError):
        while frames.socket.recv(1 << 16):
            pass
    return True


def run(node: Node, ctl: str, *words: str) -> str:
    return subprocess.run([ctl, "--endpoints", node.endpoint, *words], capture_output=True, text=True, check=True).stdout


def activity(node: Node, ctl: str) -> dict[str, dict[str, Any]]:
    """{address of a client: what is shown of this connection}"""
    return {one["address"]: one for one in json.loads(run(node, ctl, "activity", "-w", "json"))[0]["Activity"]["connections"]}


def audited(node: Node, all_frames: list[Frames]) -> None:
    """The audit log has each put, and says by which connection it came."""
    def all_puts() -> list[dict[str, Any]] | None:
        """A response proves only that its record is in the pipe.  The audit logger may be in the middle of a line."""
        with open(os.path.join(node.directory, "audit.log")) as f:
            complete = f.read().split("\n")[:-1]
        puts = [line for line in map(json.loads, complete) if line.get("operation") == "put" and line["key"].startswith("key ")]
        return puts if len(puts) >= len(all_frames) else None
    lines = wait_until(all_puts, "the audit logger writes a line for each put")
    check({line["key"]: line["remote"] for line in lines} == {"key %d" % number: name_of(frames) for number, frames in enumerate(all_frames)},
          "lines are missing, or have the address of another connection")
    check(all(line["line"] == 1 for line in lines) and len({line["connection"] for line in lines}) == len(lines), "connections are mixed up")


def lock(node: Node, operator: Client, client: int) -> None:
    """Who waits for a lock and goes leaves no key, although others of the process stay."""
    def ask_for_lock() -> http.client.HTTPConnection:
        connection = http.client.HTTPConnection("127.0.0.1", node.client, source_address=(address(client), 0), timeout=PATIENCE)
        connection.request("POST", "/v3/lock/lock", json.dumps({"name": base64.b64encode(b"door").decode()}))
        return connection

    def wait_for(keys: int) -> None:
        wait_until(lambda: operator.range(b"door/", b"door0", count_only=True).count == keys, "there are %d keys of the lock" % keys)
    with contextlib.closing(ask_for_lock()) as owner:
        check(owner.getresponse().status == 200, "the lock is free")
        with contextlib.closing(ask_for_lock()):
            wait_for(2)
        wait_for(1)


def long_read(operator: Client, transactions: int) -> Any:
    """Puts keys, and returns a request that has to read all of them."""
    for number in range(transactions):
        operator.call("KV/Txn", operator.message("TxnRequest", success=[
            operator.message("RequestOp", request_put=operator.message("PutRequest", key=b"long %d %d" % (number, i), value=b"%d" % i)) for i in range(128)]))
    return operator.message("RangeRequest", key=b"long", range_end=b"lonh", sort_order=2, sort_target=4, limit=1)


def priorities(node: Node) -> set[int]:
    """Returns the nice values that threads of backends have."""
    found = set()
    for pid in node.titled("backend"):
        with contextlib.suppress(OSError):
            found |= {os.getpriority(os.PRIO_PROCESS, int(thread)) for thread in os.listdir("/proc/%d/task" % pid)}
    return found


def pause(node: Node, operator: Client, all_frames: list[Frames], other: Frames) -> None:
    """Connections of a client have long reads beside another one.  They pause, in a shared process too, and all of them go on afterwards.
    Processes are scarce, and a thread counts as one.  So no backend makes a thread for such reads."""
    largest = long_read(operator, 40)

    def has_paused() -> bool:
        work([other], operator, 0)
        check(all(b"99" in answer for answer in ask(all_frames * 20, "KV/Range", itertools.repeat(largest))), "an answer is wrong")
        check(len(priorities(node)) == 1, "a backend has a thread with a low priority")
        return node.metrics()["rusd_connection_pauses_total"] > before + 5 * len(all_frames)
    before = node.metrics()["rusd_connection_pauses_total"]
    wait_until(has_paused, "the connections have paused often", 2 * PATIENCE)


@pytest.mark.busy
def test_long_reads_yield(server: str) -> None:
    """[session-8] They do so only beside another client.  Afterwards the connections have their priority again."""
    usual = os.getpriority(os.PRIO_PROCESS, 0)
    if usual >= YIELDING:
        pytest.skip("the test has a low priority itself")
    with Node(server, ["--max-connections=50"]) as node, contextlib.ExitStack() as stack:
        os.sched_setaffinity(node.pid, sorted(os.sched_getaffinity(0))[:2])
        operator = stack.enter_context(contextlib.closing(Client(node.endpoint)))
        busy = [stack.enter_context(Frames(node.client)) for _ in range(8)]
        largest = long_read(operator, 200)

        def priorities_after_reads() -> set[int]:
            check(all(b"99" in answer for answer in ask(busy * 4, "KV/Range", itertools.repeat(largest))), "an answer is wrong")
            return priorities(node)

        def yields() -> bool:
            ask([other], "KV/Range", [operator.message("RangeRequest", key=b"none")])
            return priorities_after_reads() == {usual, YIELDING}
        check(all(priorities_after_reads() == {usual} for _ in range(5)), "a client yields who is alone")
        other = stack.enter_context(Frames(node.client, address(1)))
        wait_until(yields, "long reads yield")
        wait_until(lambda: priorities_after_reads() == {usual}, "the connections have their priority again")
        wait_until(yields, "long reads yield again")
        wait_until(lambda: priorities(node) == {usual}, "idle connections keep no thread")


def test_crowds_yield(server: str) -> None:
    """[session-8] They do so only beside another client, and need no pause for it."""
    usual = os.getpriority(os.PRIO_PROCESS, 0)
    if usual >= YIELDING:
        pytest.skip("the test has a low priority itself")
    with Node(server, ["--max-connections=50"]) as node, contextlib.closing(Client(node.endpoint)) as client:
        say, answers = client.duplex("Watch/Watch")
        for _ in range(CROWD):
            say(client.message("WatchRequest", create_request=client.message("WatchCreateRequest", key=b"watched")))
            next(answers)

        def priorities_after_events() -> set[int]:
            client.put(b"watched", b"v")
            check(all(next(answers).events[0].kv.value == b"v" for _ in range(CROWD)), "an event is wrong")
            return priorities(node)

        def yields() -> bool:
            ask([other], "KV/Range", [client.message("RangeRequest", key=b"none")])
            return priorities_after_events() == {usual, YIELDING}
        check(all(priorities_after_events() == {usual} for _ in range(5)), "watches yield although their client is alone")
        with Frames(node.client, address(1)) as other:
            wait_until(yields, "the watches yield")
        wait_until(lambda: priorities_after_events() == {usual}, "they have their priority again")
        answers.cancel()


@pytest.mark.busy
def test_visible_pid_limit(server: str, ctl: str) -> None:
    if os.geteuid() != 0:
        pytest.skip("needs root")
    with Limited(server) as node, contextlib.ExitStack() as stack:
        # Backends inherit it.  So twenty of them are too many on any machine.
        os.sched_setaffinity(node.pid, sorted(os.sched_getaffinity(0))[:2])

        def connect(client: int) -> list[Frames]:
            return [stack.enter_context(Frames(node.client, address(client))) for _ in range(CONNECTIONS)]
        operator = stack.enter_context(contextlib.closing(Client(node.endpoint)))
        all_frames = [frames for client in range(CLIENTS) for frames in connect(client)]
        work(all_frames, operator, 1)
        audited(node, all_frames)
        hear(all_frames, operator)
        with Frames(node.client, address(CLIENTS)) as one_more:
            work([one_more], operator, 2)
        lock(node, operator, CLIENTS - 1)
        pause(node, operator, all_frames[:20] + all_frames[CONNECTIONS - 2:CONNECTIONS], all_frames[-1])

        # One connection ends, and its process goes on.
        shown = activity(node, ctl)
        check(all(name_of(frames) in shown for frames in all_frames), "activity does not show all")
        ended = all_frames.pop()
        run(node, ctl, "terminate", shown[name_of(ended)]["id"])
        check(is_over(ended), "a connection that was terminated goes on")
        work(all_frames, operator, 3)
        check(not node.logged("could not fork"), "the node exceeded a limit that it can see")
        check(node.stop() == -signal.SIGTERM, "the node does not stop as it should")


def status_of(port: int, path: str) -> int | None:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE)) as connection, contextlib.suppress(ConnectionError):
        connection.request("GET", path)
        return connection.getresponse().status
    return None


def test_hidden_pid_limit(server: str) -> None:
    """The node learns of the limit only when fork fails.  No client is lost, and peers and threads still get PIDs."""
    if os.geteuid() != 0:
        pytest.skip("needs root")
    with Limited(server, ["--max-dedicated-backends=200"], start=False) as node, contextlib.ExitStack() as stack:
        node.limit = 1000
        node.start()
        subprocess.run([*AS_USER, "prlimit", "--pid=%d" % node.pid, "--nproc=40"], check=True)
        operator = stack.enter_context(contextlib.closing(Client(node.endpoint)))
        all_frames = [stack.enter_context(Frames(node.client)) for _ in range(100)]
        work(all_frames, operator, 1)

        def one_more() -> bool:
            """A burst is pooled without any fork, so only single connections are certain to reach the limit."""
            all_frames.append(stack.enter_context(Frames(node.client, address(len(all_frames) % CLIENTS))))
            work(all_frames[-1:], operator, 1)
            return bool(node.logged("could not fork"))
        wait_until(one_more, "the limit is reached", every=0.1)
        wait_until(lambda: len(node.processes()) < 39, "spare backends exit")
        all_frames += [stack.enter_context(Frames(node.client)) for _ in range(300)]
        work(all_frames, operator, 2)
        wait_until(lambda: status_of(node.peer, "/version") == 200, "a peer is served")
        ask(all_frames[-1:], "Auth/UserAdd", [operator.message("AuthUserAddRequest", name="anna", password="secret")])
        subprocess.run([*AS_USER, "prlimit", "--pid=%d" % node.pid, "--nproc=%d" % (len(node.processes()) - 1)], check=True)
        wait_until(lambda: status_of(node.peer, "/version") == 200, "dedicated backends make way for a peer", every=0.1)


def by_backend(node: Node, ctl: str, all_frames: list[Frames]) -> dict[int, list[Frames]]:
    shown, found = activity(node, ctl), {}
    for frames in all_frames:
        found.setdefault(shown[name_of(frames)]["pid"], []).append(frames)
    return found


def has_no_dedicated(node: Node) -> bool:
    """A backend counts against the limit from its fork until it is reaped, but has no title at either end."""
    titles = [title_of(pid) for pid in children_of(node.pid)]
    return all(title.startswith("rusd: ") and not title.startswith(("rusd: backend", "rusd: postmaster")) for title in titles)


def test_modes(server: str, ctl: str) -> None:
    for limit, dedicated in ((0, 0), (3, 3), (20, 8)):
        with Node(server, ["--max-connections=20", "--max-dedicated-backends=%d" % limit]) as node, contextlib.ExitStack() as stack:
            wait_until(lambda: has_no_dedicated(node), "the health check has left")
            all_frames, messages = [], stack.enter_context(contextlib.closing(Client(node.endpoint)))
            for _ in range(8):      # one at a time, because a backlog would be pooled
                all_frames.append(stack.enter_context(Frames(node.client)))
                work(all_frames[-1:], messages, 1)
            kinds = [title_of(pid).split()[1] for pid, served in by_backend(node, ctl, all_frames).items() for _ in served]
            check(sorted(kinds) == ["backend"] * dedicated + ["pooled"] * (8 - dedicated), "limit %d: %s" % (limit, kinds))
            check(limit < 20 or not node.of_kind("pooled"), "there is a pool despite full isolation")


def test_killed_and_stopped(server: str, ctl: str) -> None:
    """Only the connections of the failed backend notice, although all have requests in flight."""
    # The puts of the stopped backend must not reach the request timeout.
    with Node(server, [SLOW_WRITES], POOLED) as node, contextlib.ExitStack() as stack:
        operator = stack.enter_context(contextlib.closing(Client(node.endpoint)))
        put = operator.message("PutRequest", key=b"load", value=b"v" * 1000)
        all_frames: list[Frames] = []

        def connect() -> list[Frames]:
            return [stack.enter_context(Frames(node.client, address(number))) for number in range(20)]
        for turn, last_signal in enumerate((signal.SIGCONT, signal.SIGKILL, signal.SIGTERM)):
            all_frames += connect()
            work(all_frames, operator, turn)
            backends = by_backend(node, ctl, all_frames)
            check(len(backends) > 1, "connections are not spread")
            pid = min(backends, key=lambda pid, backends=backends: len(backends[pid]))      # next in line for new connections
            others = [frames for frames in all_frames if frames not in backends[pid]]
            backends[pid][0].open("Auth/UserAdd", operator.message("AuthUserAddRequest", name="a%d" % turn, password="secret"), more=False)
            in_flight = [(frames, frames.open("KV/Put", put, more=False)) for _ in range(20) for frames in all_frames]
            with standing_still(pid):
                wait_until(lambda pid=pid: state_of(pid) == "T", "the backend stops")
                others += connect()
                work(others, operator, turn)
                ask(others[:1], "Auth/UserAdd", [operator.message("AuthUserAddRequest", name="b%d" % turn, password="secret")])
                check(node.healthy(PATIENCE), "a probe fails")
                os.kill(pid, last_signal)
            check(last_signal == signal.SIGCONT or all(is_over(frames) for frames in backends[pid]), "connections outlive their backend")
            all_frames = others + backends[pid] * (last_signal == signal.SIGCONT)
            for frames, stream in in_flight:
                if frames in all_frames:
                    frames.read(lambda f=frames, s=stream: f.messages[s], "a put in flight succeeds")
        work(all_frames, operator, 3)
        check(node.metrics()["rusd_connections_refused_total"] == 0, "connections were refused")
        wait_until(lambda: node.metrics()["rusd_backends"] == len(all_frames) + 1, "the slots of lost connections are freed")


def test_hung(server: str) -> None:
    """A backend hangs without a signal that the postmaster could see.  New connections are taken back from it."""
    ptrace_attach, ptrace_detach = 16, 17
    with Node(server, environment=POOLED) as node, contextlib.ExitStack() as stack:
        operator = stack.enter_context(contextlib.closing(Client(node.endpoint)))
        pid, ptrace = node.of_kind("pooled")[0], ctypes.CDLL(None).ptrace
        if ptrace(ptrace_attach, pid, None, None) != 0:
            pytest.skip("ptrace is not permitted")
        os.waitpid(pid, 0)
        stack.callback(ptrace, ptrace_detach, pid, None, None)
        work([stack.enter_context(Frames(node.client)) for _ in range(40)], operator, 1)


def start_certified(node: Node, authority: Authority) -> tuple[int, dict[str, ssl.SSLContext]]:
    """Returns a second port, which has TLS, and the contexts of two clients."""
    cert, key = authority.issue("server", ip="127.0.0.1", dns="localhost")
    contexts = {name: Tls(authority.cert, *authority.issue(name)).context() for name in ("anna", "bert")}
    port, = free_ports(1)
    node.flags += ["--listen-client-urls=http://127.0.0.1:%d,https://127.0.0.1:%d" % (node.client, port), "--client-cert-auth",
                   "--trusted-ca-file=" + authority.cert, "--cert-file=" + shutil.copy(cert, node.directory + "/cert"),
                   "--key-file=" + shutil.copy(key, node.directory + "/key")]
    node.start()
    # Connections are spread over one backend per core.
    os.sched_setaffinity(node.pid, sorted(os.sched_getaffinity(0))[:2])
    return port, contexts


@pytest.mark.smoke
def test_identities(server: str, ctl: str) -> None:
    """Two users and an anonymous plaintext client share a backend.  Each has only its own permissions."""
    with Node(server, ["--bcrypt-cost=4"], POOLED, start=False) as node, contextlib.ExitStack() as stack:
        port, contexts = start_certified(node, Authority(node.directory, "authority"))
        operator = stack.enter_context(contextlib.closing(Client(node.endpoint)))
        users: dict[Frames, str] = {}

        def share_a_backend() -> bool:
            """One round is enough unless backends stall, which diverts new connections."""
            for name in (*contexts, ""):
                users.update((stack.enter_context(Frames(port, context=contexts[name]) if name else Frames(node.client)), name) for _ in range(12))
            work(list(users), operator, 1)
            return any(len({users[frames] for frames in served}) == 3 for served in by_backend(node, ctl, list(users)).values())
        check(any(share_a_backend() for _ in range(3)), "no backend is shared")
        check(status_of(port, "/health") != 200, "plaintext is served at the TLS port")
        for name in (*contexts, "root"):
            for words in ("user add X:secret", "role add X", "role grant-permission X readwrite X", "user grant-role X X"):
                run(node, ctl, *words.replace("X", name).split())
        run(node, ctl, "auth", "enable")
        calls = [(frames, key, frames.open("KV/Put", operator.message("PutRequest", key=key.encode()), more=False)) for key in [*contexts] * 3 for frames in users]
        for frames, key, stream in calls:
            frames.read(lambda f=frames, s=stream: s in f.ends, "a put is answered")
            check(bool(frames.messages[stream]) == (users[frames] == key), "wrong outcome for user %r and key %s" % (users[frames], key))


def test_certificate_reloads(server: str) -> None:
    """Long-lived connections span more reloads than there are backends.  Each new one gets the new certificate."""
    with Node(server, ["--max-connections=50"], POOLED, start=False) as node, contextlib.ExitStack() as stack:
        authority, all_frames = Authority(node.directory, "authority"), []
        port, contexts = start_certified(node, authority)
        for name in map("renewed-{}".format, range(10)):
            for source, target in zip(authority.issue(name, ip="127.0.0.1", dns="localhost"), ("/cert", "/key")):
                os.rename(source, node.directory + target)
            all_frames.append(stack.enter_context(Frames(port, context=contexts["anna"])))
            check(name in str(all_frames[-1].socket.getpeercert()["subject"]), "a backend uses an old certificate")
        work(all_frames, stack.enter_context(contextlib.closing(Client(node.endpoint))), 1)


@pytest.mark.busy
def test_noisy_neighbours(server: str, ctl: str) -> None:
    """A light client finishes long before the backlog of stalled, non-reading and greedy clients in its backend."""
    with Node(server, environment=POOLED, start=False) as node, contextlib.ExitStack() as stack:
        port, _ = start_certified(node, Authority(node.directory, "authority"))
        operator = stack.enter_context(contextlib.closing(Client(node.endpoint)))
        scan = long_read(operator, 200)
        operator.put(b"large", b"v" * (1 << 20))
        all_frames = [stack.enter_context(Frames(node.client)) for _ in range(80)]
        work(all_frames, operator, 1)
        light, deaf, partial, *greedy = max(by_backend(node, ctl, all_frames).values(), key=len)
        for _ in range(20):
            stack.enter_context(socket.create_connection(("127.0.0.1", port))).sendall(b"\x16\x03\x01")
            deaf.open("KV/Range", operator.message("RangeRequest", key=b"large"), more=False)
        partial.socket.sendall(b"\0\0")
        backlog = [frames.open("KV/Range", scan, more=False) for _ in range(300) for frames in greedy]
        for _ in range(20):
            ask([light], "KV/Range", [operator.message("RangeRequest", key=b"key 0")])
        done = sum(value for name, value in node.metrics().items() if name.startswith("grpc_server_handled_total") and '"Range"' in name and '"OK"' in name)
        print("# %d of %d scans were done" % (done - 100, len(backlog)))
        check(done < len(backlog), "the light client waited for the backlog")
