"""Server CPU time of short connections, and of one event for many connections.

Connections are made one at a time, each from a new address, so that they benefit neither from a backlog nor from the history of their address.

test/bench/short.py
"""
from __future__ import annotations

import argparse
import http.client
import ipaddress
import itertools
import os
import socket
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress

from common import ETCD, RUNS, load, pause, sized
from certs import Authority
from crowd import Crowd
from node import Client, Node, Tls, check, children_of
from table import Row, beside

WATCHERS = 200
SETTLE = 0.3                    # seconds for a server to finish with closed connections
PROBE_INTERVAL = 0.001
SOURCES = (str(ipaddress.ip_address("127.1.0.1") + number) for number in itertools.count())

Action = Callable[[int], object]        # does the work so many times


def cpu_seconds(server: Node) -> float:
    """Node.cpu() rounds each process down to 10 ms, which would hide most of the work of 200 backends."""
    with open("/proc/%d/stat" % server.pid) as f:
        total = sum(map(int, f.read().rsplit(")", 1)[1].split()[13:15])) / os.sysconf("SC_CLK_TCK")     # reaped children
    for pid in [server.pid, *children_of(server.pid)]:
        with suppress(OSError):
            total += time.clock_gettime(~pid << 3 | 2)      # clock_getcpuclockid()
    return total


@contextmanager
def gets(args: argparse.Namespace, server: Node) -> Iterator[Action]:
    load(args, server, "fill", c=1, m=1, k=1)
    yield lambda count: load(args, server, "connect", c=1, k=1, n=count, a=1, A=1)


@contextmanager
def health_checks(args: argparse.Namespace, server: Node) -> Iterator[Action]:
    kind, options = (http.client.HTTPSConnection, {"context": server.tls.context()}) if server.tls else (http.client.HTTPConnection, {})
    if server.tls:
        options["context"].set_ecdh_curve("prime256v1")     # the system's default may be far slower (see wire.c)

    def run(count: int) -> None:
        for source in itertools.islice(SOURCES, count):
            with closing(kind("127.0.0.1", server.client, timeout=30, source_address=(source, 0), **options)) as connection:
                connection.request("GET", "/health", headers={"Connection": "close"})
                response = connection.getresponse()
                check(response.status == 200 and b'"true"' in response.read(), "/health failed")
    yield run


@contextmanager
def probes(args: argparse.Namespace, server: Node) -> Iterator[Action]:
    def run(count: int) -> None:
        for source in itertools.islice(SOURCES, count):
            socket.create_connection(("127.0.0.1", server.client), 30, (source, 0)).close()
            pause(PROBE_INTERVAL, PROBE_INTERVAL)
    yield run


@contextmanager
def events(args: argparse.Namespace, server: Node) -> Iterator[Action]:
    """Each put waits until all watchers have the previous event, so events are never batched."""
    def run(count: int) -> None:
        for _ in range(count):
            client.put(b"crowd", b"value")
            crowd.all("heard")
    with closing(Client(server.endpoint).connect()) as client, Crowd(args, server, WATCHERS, watches=1) as crowd:
        check(crowd.all("here") == WATCHERS, "not all watchers could connect")
        yield run


# Label, uses TLS, workload, repetitions per round.
CASES = (("Connection with one get", False, gets, 400), ("`/health`", False, health_checks, 400), ("`/health`, TLS", True, health_checks, 250),
         ("TCP probe", False, probes, 1000), ("Event to %d connections" % WATCHERS, False, events, 60))


def cost_us(server: Node, action: Action, count: int) -> float:
    before = cpu_seconds(server)
    action(count)
    pause(SETTLE, SETTLE)
    return (cpu_seconds(server) - before) * 1e6 / count


def short(args: argparse.Namespace) -> Iterator[Row]:
    print("short connections, server CPU time in us, by round:")
    with tempfile.TemporaryDirectory(prefix="rusd-bench.") as directory:
        authority = Authority(directory, "authority")
        cert, key = authority.issue("server", ip="127.0.0.1")
        for label, uses_tls, workload, count in CASES:
            flags, tls = (["--cert-file", cert, "--key-file", key], Tls(authority.cert)) if uses_tls else ([], None)
            with ExitStack() as stack:
                servers = {name: stack.enter_context(Node(program, ["--log-level=error", *flags], tls=tls)) for name, program in (("rusd", args.server), (ETCD, args.etcd))}
                actions = {name: stack.enter_context(workload(args, server)) for name, server in servers.items()}
                for name, server in servers.items():
                    cost_us(server, actions[name], sized(args, count // 10))        # warm-up
                rounds = [[cost_us(server, actions[name], sized(args, count)) for name, server in servers.items()] for _ in range(RUNS)]
            ours, theirs = zip(*rounds)
            print("    %-26s rusd %s   etcd %s" % (label, *(" ".join("%6.0f" % cost for cost in costs) for costs in (ours, theirs))), flush=True)
            yield beside(label, statistics.median(ours), statistics.median(theirs), most=1)
