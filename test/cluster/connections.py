"""Many clients are connected, and most of them are idle.

test/cluster/connections.py
"""
from __future__ import annotations

import contextlib
import http.client
import itertools
import re
import resource
import socket

import pytest

from frames import PREFACE, Frames
from group import Group, Grouped
from node import PATIENCE, Client, Node, check, promised_to, wait_until
from rawclients import watch

pytestmark = [pytest.mark.slow, pytest.mark.disk]

MANY, HOSTILE = 1100, 5000
PROMISED_MOST = 1500 << 10       # 100 clients and the spare backends commit less than 200 MiB
LARGE = 1 << 20
SMALL_MACHINE = 512 << 20
STREAMS = 12000
AT_ONCE = 100                   # puts of one transaction


def private(pid: int) -> int:
    """kB of pages and page tables that only this process has."""
    with open("/proc/%d/smaps_rollup" % pid) as pages, open("/proc/%d/status" % pid) as status:
        return sum(int(re.findall(pattern, file.read(), re.M)[0]) for pattern, file in ((r"^Private_Dirty: +(\d+)", pages), (r"^VmPTE:\s+(\d+)", status)))


def ask(connection: http.client.HTTPConnection) -> int:
    connection.request("GET", "/version")
    answer = connection.getresponse()
    answer.read()
    return answer.status


@pytest.mark.busy
def test_many(server: str) -> None:
    """By default more than a thousand clients are served at once, whatever the soft limit on open files."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    with Node(server) as node, contextlib.ExitStack() as stack:
        resource.prlimit(node.pid, resource.RLIMIT_NOFILE, (64, most))
        clients = [stack.enter_context(contextlib.closing(http.client.HTTPConnection("127.0.0.1", node.client, timeout=PATIENCE))) for _ in range(MANY)]
        check(all(ask(client) == 200 for client in clients), "some are refused")
        check(node.metrics()["rusd_backends"] >= MANY, "they are not connected at once")
        operator = stack.enter_context(contextlib.closing(Client(node.endpoint)))
        operator.put(b"k", b"v")
        check(all(ask(client) == 200 for client in clients), "some are not served any more")


@pytest.mark.plain
def test_idle(server: str) -> None:
    """An idle client costs little: neither what the kernel promises nor what a large answer has left behind."""
    with Node(server) as node, contextlib.closing(Client(node.endpoint)) as client:
        client.put(b"k", b"v" * LARGE)
        backend, = wait_until(lambda: len(node.of_kind("backend")) == 1 and node.of_kind("backend"), "no other client is left")
        client.range(b"k")
        busy = private(backend)
        taken = wait_until(lambda: private(backend) < busy - 100 and private(backend), "a quiet backend gives memory back", limit=2 * PATIENCE, every=0.2)
        print("# %d kB are promised; %d kB taken after a large answer, %d kB when idle" % (promised_to(backend) >> 10, busy, taken))
        check(promised_to(backend) <= PROMISED_MOST, "too much is promised")


def test_little_memory(server: str) -> None:
    """Without a number from the operator there are as many connections as fit into the memory of the control group."""
    with Group("connections") as group:
        if group.path is None:
            pytest.skip("needs a memory cgroup")
        group.limit(SMALL_MACHINE)
        for flags, expected in (([], range(500, 2000)), (["--max-connections=5000"], range(5000, 5001))):
            with Grouped(group, server, flags) as node:
                found = [int(number) for number in re.findall(r'"max-connections":(\d+)', "\n".join(node.log()))]
                check(found[-1] in expected, "%s: %d connections" % (flags, found[-1]))


@pytest.mark.smoke
def test_shares(server: str) -> None:
    """Whoever has used up all connections keeps clients at other addresses neither out nor waiting."""
    with Node(server, ["--max-connections=16"]) as node, contextlib.ExitStack() as stack:
        served: list[http.client.HTTPConnection] = []

        def is_served(source: str) -> bool:
            one = stack.enter_context(contextlib.closing(http.client.HTTPConnection("127.0.0.1", node.client, timeout=PATIENCE, source_address=(source, 0))))
            try:
                served.extend([one] * (ask(one) == 200))
            except (OSError, http.client.HTTPException):
                return False
            return True
        wait_until(lambda: not is_served("127.0.0.1"), "one address has all connections that it can get")
        check(len(served) <= 16, "it has %d" % len(served))
        check(is_served("127.0.0.2") and is_served("127.0.0.3"), "others are kept out")
        check(not is_served("127.0.0.1"), "the first one gets more")
        check(all(ask(one) == 200 for one in served), "a connection has ended")


@pytest.mark.busy
def test_hostile(server: str) -> None:
    """One client opens thousands of connections, far more than there are places, and keeps them."""
    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
    with Node(server, ["--max-connections=500"]) as node, contextlib.ExitStack() as stack:
        for number in range(HOSTILE):
            stack.enter_context(socket.create_connection(("127.0.0.1", node.client), source_address=("127.0.0.2", 0))).send(PREFACE)
            if number % 250 == 249:
                other = http.client.HTTPConnection("127.0.0.1", node.client, timeout=PATIENCE, source_address=("127.0.1.%d" % (1 + number // 250), 0))
                check(ask(stack.enter_context(contextlib.closing(other))) == 200, "another client is kept out")


def test_near(server: str) -> None:
    """Clients at many addresses have used up all connections.  One on the machine itself gets in, but cannot take all places there."""
    with Node(server, ["--max-connections=8"]) as node, contextlib.ExitStack() as stack:
        def is_served(source: str) -> bool:
            one = stack.enter_context(contextlib.closing(http.client.HTTPConnection("127.0.0.1", node.client, timeout=PATIENCE, source_address=(source, 0))))
            try:
                return ask(one) == 200
            except (OSError, http.client.HTTPException):
                return False
        # The place of a connection that has ended is not free at once.
        wait_until(lambda: len(node.of_kind("backend")) == 0, "no other client is connected")
        others = itertools.count(2)
        wait_until(lambda: not is_served("127.0.0.%d" % next(others)) and len(node.of_kind("backend")) >= 10, "all places are in use")
        check(is_served("127.0.0.1"), "an operator is kept out")
        check([is_served("127.0.0.1") for _ in range(3)] == [True, False, False], "one address takes all places of the machine")


def hear(frames: Frames, client: Client, watches: dict[int, int]) -> None:
    """Changes all keys, and expects that each watch hears of its own."""
    numbers = sorted(watches.values())
    for first in range(0, len(numbers), AT_ONCE):
        client.call("KV/Txn", client.message("TxnRequest", success=[client.message("RequestOp", request_put=client.message(
            "PutRequest", key=b"k%d" % number)) for number in numbers[first:first + AT_ONCE]]))
    frames.read(lambda: all(len(frames.messages[stream]) > 1 for stream in watches), "all watches hear of their keys")
    check(all(bytes([len(b"k%d" % number)]) + b"k%d" % number in frames.messages[stream][1] for stream, number in watches.items()), "a watch hears of another key")
    check(not set(watches) & set(frames.ends), "a watch has ended")


@pytest.mark.busy
def test_streams(server: str) -> None:
    """One client has a stream for each of its watches, as jetcd does, and all on one connection."""
    with Node(server) as node, contextlib.closing(Client(node.endpoint)) as client, Frames(node.client) as frames:
        watches = watch(frames, client, range(STREAMS))
        check(len(watches) == STREAMS, "%d watches are refused" % (STREAMS - len(watches)))
        hear(frames, client, watches)


def test_too_many_streams(server: str) -> None:
    """Streams for which there is no memory are refused, and say why.  Those that run go on."""
    with Node(server, ["--backend-memory=16MiB"]) as node, contextlib.closing(Client(node.endpoint)) as client, Frames(node.client) as frames:
        lock = client.vectors.TYPES["v3lockpb.LockRequest"](name=b"lock")
        held = client.call("Lock/Lock", lock).key
        waiting = frames.open("v3lockpb.Lock/Lock", lock, more=False)
        lease = client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", TTL=600)).ID
        keeping = frames.open("Lease/LeaseKeepAlive", client.message("LeaseKeepAliveRequest", ID=lease))
        watches = watch(frames, client, range(STREAMS // 2))
        check(0 < len(watches) < STREAMS // 2, "%d are not refused" % len(watches))
        check(not any(end.startswith("reset") for end in frames.ends.values()), "a stream ends without a reason")
        hear(frames, client, watches)
        wait_until(lambda: node.metrics()["rusd_memory_refused_total"] > 0, "the refusals are counted")
        client.call("Lock/Unlock", client.vectors.TYPES["v3lockpb.UnlockRequest"](key=held))
        frames.read(lambda: waiting in frames.ends, "the lock goes to who has waited for it")
        check(waiting in frames.messages and keeping not in frames.ends, "lock or keepalives have ended: %s" % [frames.ends.get(s) for s in (waiting, keeping)])
