#!/usr/bin/python3
"""Connections of one client share a process: where a node may have few processes, and if the client connects very often.

    sharing.py --server build/gcc/rusd --ctl build/gcc/rusdctl

The former needs root, to run the node as a user who has no other processes.

test/cluster/sharing.py
"""
from __future__ import annotations

import argparse
import base64
import contextlib
import http.client
import itertools
import json
import os
import resource
import signal
import socket
import ssl
import subprocess
import sys
from collections.abc import Callable, Iterable
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from certs import Authority                                             # noqa: E402
from frames import Frames                                               # noqa: E402
from node import PATIENCE, PATIENT, Client, Node, Tap, Tls, check, free_ports, send, title_of, wait_until  # noqa: E402

PROCESSES = 100
CLIENTS, CONNECTIONS = 10, 100      # connections of each client
CROWD = 300                         # watches of one connection
YIELDING = 10                       # the nice value of long reads that give way
USER = 100000 + os.getpid()


class Limited(Node):
    """The user whom it runs as may have only so many processes."""

    def argv(self) -> list[str]:
        os.chmod(self.directory, 0o777)
        return ["setpriv", "--reuid=%d" % USER, "--regid=%d" % USER, "--clear-groups", "prlimit", "--nproc=%d:%d" % (PROCESSES, PROCESSES),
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
    return subprocess.run([ctl, "--endpoints", node.endpoint, *PATIENT, *words], capture_output=True, text=True, check=True).stdout


def activity(node: Node, ctl: str) -> dict[str, dict[str, Any]]:
    """{address of a client: what is shown of this connection}"""
    return {one["address"]: one for one in json.loads(run(node, ctl, "activity", "-w", "json"))[0]["Activity"]["connections"]}


def audited(node: Node, all_frames: list[Frames]) -> None:
    """The audit log has each put, and says by which connection it came."""
    with open(os.path.join(node.directory, "audit.log")) as f:
        lines = [line for line in map(json.loads, f) if line.get("operation") == "put" and line["key"].startswith("key ")]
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
    for pid in node.of_kind("backend"):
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
    wait_until(has_paused, "the connections have paused often")


def long_reads_yield(server: str) -> str | None:
    """[session-8] They do so only beside another client.  Afterwards the connections have their priority again."""
    usual = os.getpriority(os.PRIO_PROCESS, 0)
    if usual >= YIELDING:
        return "the test has a low priority itself"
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
    return None


def crowds_yield(server: str) -> str | None:
    """[session-8] They do so only beside another client, and need no pause for it."""
    usual = os.getpriority(os.PRIO_PROCESS, 0)
    if usual >= YIELDING:
        return "the test has a low priority itself"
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
    return None


def share(server: str, ctl: str) -> str | None:
    if os.geteuid() != 0:
        return "needs root"
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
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
        process = shown[name_of(ended)]["pid"]
        check(all(shown[name_of(frames)]["pid"] == process for frames in all_frames[-CONNECTIONS + 1:]), "the last client has several processes")
        run(node, ctl, "terminate", shown[name_of(ended)]["id"])
        check(is_over(ended), "a connection that was terminated goes on")
        work(all_frames, operator, 3)

        # The process dies, and its client connects again.
        all_frames, last = all_frames[:-CONNECTIONS + 1], all_frames[-CONNECTIONS + 1:]
        os.kill(process, signal.SIGKILL)
        check(all(is_over(frames) for frames in last), "connections of a dead process go on")
        work(all_frames + connect(CLIENTS - 1), operator, 4)
        check(node.stop() == -signal.SIGTERM, "the node does not stop as it should")
    return None


def secured(server: str) -> str | None:
    """A connection with TLS gets a process of its own, and nobody is served without TLS at its port."""
    if os.geteuid() != 0:
        return "needs root"
    port, = free_ports(1)
    with Limited(server, start=False) as node, contextlib.ExitStack() as stack:
        node.flags = ["--auto-tls", "--listen-client-urls=http://127.0.0.1:%d,https://127.0.0.1:%d" % (node.client, port)]
        node.start()
        operator = stack.enter_context(contextlib.closing(Client(node.endpoint)))
        work([stack.enter_context(Frames(node.client, address(1))) for _ in range(PROCESSES)], operator, 1)
        check("approaching the PID limit" in "".join(node.log()), "no process is shared")

        def status(connection: http.client.HTTPConnection) -> int:
            with contextlib.closing(connection):
                connection.request("GET", "/health")
                return connection.getresponse().status
        check(status(http.client.HTTPSConnection("127.0.0.1", port, timeout=PATIENCE, context=Tls().context())) == 200, "TLS does not work")
        try:
            found = status(http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE))
        except (OSError, http.client.HTTPException):
            return None
        check(found == 400, "a client without TLS gets status %d" % found)
    return None


def start_certified(node: Node) -> tuple[int, dict[str, ssl.SSLContext]]:
    """Returns a second port, which has TLS, and what two clients show there."""
    authority = Authority(node.directory, "authority")
    cert, key = authority.issue("server", ip="127.0.0.1", dns="localhost")
    contexts = {name: Tls(authority.cert, *authority.issue(name)).context() for name in ("anna", "bert")}
    for name in os.listdir(node.directory):
        os.chmod(os.path.join(node.directory, name), 0o644)
    port, = free_ports(1)
    node.flags = ["--listen-client-urls=http://127.0.0.1:%d,https://127.0.0.1:%d" % (node.client, port), "--client-cert-auth",
                  "--trusted-ca-file=" + authority.cert, "--cert-file=" + cert, "--key-file=" + key]
    node.start()
    return port, contexts


def share_secured(server: str, ctl: str) -> str | None:
    """With TLS 1.3 too.  Who shows another certificate gets another process, also from the same address."""
    if os.geteuid() != 0:
        return "needs root"
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    with Limited(server, start=False) as node, contextlib.ExitStack() as stack:
        port, contexts = start_certified(node)
        operator = stack.enter_context(contextlib.closing(Client(node.endpoint)))
        all_frames = {name: [stack.enter_context(Frames(port, address(client), context)) for client in range(3) for _ in range(60)]
                      for name, context in contexts.items()}
        for turn in range(2):
            work([frames for name in contexts for frames in all_frames[name]], operator, turn)
        shown = activity(node, ctl)
        anna, bert = ({shown[name_of(frames)]["pid"] for frames in all_frames[name]} for name in contexts)
        check(not anna & bert, "clients with different certificates share a process")

        # The processes die while somebody is in his handshake.
        with socket.create_connection(("127.0.0.1", port), PATIENCE, source_address=(address(0), 0)) as begun:
            wait_until(lambda: "%s:%d" % begun.getsockname() in activity(node, ctl), "a handshake is shown")
            backends = node.of_kind("backend")
            send(backends, signal.SIGKILL)
            wait_until(lambda: not set(backends) & set(node.of_kind("backend")), "the backends are gone")
        again = [stack.enter_context(Frames(port, address(0), contexts["anna"])) for _ in range(60)]
        with contextlib.closing(Client(node.endpoint)) as other:
            work(again, other, 2)
        check(node.process.poll() is None, "the node has ended")
    return None


def shared_processes(node: Node) -> set[int]:
    return {pid for pid in node.of_kind("backend") if ", shared" in title_of(pid)}


def counted(node: Node, frames: Frames, operator: Client, leave: Callable[[Frames], None]) -> None:
    """The processor time of a process counts while it has no connection.  Monitors would take a fall for a restart."""
    def seconds() -> float:
        return node.metrics()["process_cpu_seconds_total"]
    request, began = operator.message("RangeRequest", key=b"key", range_end=b"kez", sort_order=2, sort_target=4, limit=1), seconds()
    wait_until(lambda: ask([frames] * 100, "KV/Range", itertools.repeat(request)) and seconds() > began + 0.4, "the process has worked")
    before = seconds()
    leave(frames)
    # The backend that has served a scrape may just be ending.
    check(seconds() > before - 0.1, "the processor time has fallen")


def main() -> None:
    options = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    options.add_argument("--server", required=True)
    options.add_argument("--ctl", required=True)
    arguments = options.parse_args()
    tap = Tap()
    tap.run("%d connections with %d processes" % (CLIENTS * CONNECTIONS, PROCESSES), share, arguments.server, os.path.abspath(arguments.ctl))
    tap.run("connections with TLS beside them", secured, arguments.server)
    tap.run("connections with TLS share processes, too", share_secured, arguments.server, os.path.abspath(arguments.ctl))
    tap.run("long reads of a busy client yield to others", long_reads_yield, arguments.server)
    tap.run("so does a crowd of watches", crowds_yield, arguments.server)
    tap.end()


main()
