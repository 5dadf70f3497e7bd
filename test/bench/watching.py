"""Watches and leases: how fast they are, and what they cost those who write.

test/bench/watching.py
"""
from __future__ import annotations

import argparse
import os
import signal
import subprocess
import time
from collections.abc import Iterator
from typing import Any, Callable, Dict, List

from common import ETCD, RUNS, found_by, load, pause, sized
from memory import memories
from node import Client, Node
from table import Row, alone, beside

Found = Dict[str, float]


class Listener:
    """listen.c at work; it is ready when its watches or leases are there."""

    def __init__(self, args: argparse.Namespace, server: Node, mode: str, **options: int | str) -> None:
        self.mode, program = mode, os.path.join(os.path.dirname(args.load), "listen")
        flags = [text for name, value in options.items() for text in ("-" + name, str(value))]
        self.process = subprocess.Popen([program, str(server.client), mode] + flags, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        line = self.process.stdout.readline()
        if line != "ready\n":
            found_by(mode, self.process.wait() or 1, line, self.process.stdout.read())

    def end(self, number: int = 0) -> Found:
        """What it has measured.  number: a signal that ends it; 0: it ends by itself."""
        if number:
            self.process.send_signal(number)
        out, _ = self.process.communicate()
        return found_by(self.mode, self.process.returncode, out, "")


def nodes(args: argparse.Namespace) -> Dict[str, Node]:
    """One after the other is measured; what is idle costs nothing."""
    return {"rusd": Node(args.server, ["--log-level=error"]), ETCD: Node(args.etcd, ["--log-level=error", "--snapshot-count=100000000"])}


def in_turns(args: argparse.Namespace, run: Callable[[Node], Found], best: Callable[[List[Found]], Found]) -> Dict[str, Found]:
    results: Dict[str, List[Found]] = {"rusd": [], ETCD: []}
    both = nodes(args)
    try:
        for _ in range(RUNS):
            for name, server in both.items():
                results[name].append(run(server))
    finally:
        for server in both.values():
            server.__exit__(None, None, None)
    return {name: best(found) for name, found in results.items()}


def by_rate(runs: List[Found]) -> Found:
    return max(runs, key=lambda run: run["rate"])


def fanout(args: argparse.Namespace) -> Iterator[Row]:
    """The delay is measured with few puts at one time, the rate with many."""
    print("one key watched 1,000 times over 10 connections, put meanwhile:")
    for at_once, puts in ((20, sized(args, 1000)), (1, sized(args, 300))):
        top = in_turns(args, lambda server: Listener(args, server, "fanout", c=10, w=100, n=puts, m=at_once).end(), by_rate)
        for name, found in top.items():
            print("    %-12s %9.0f events/s   mean delay %8.0f us   max %8.0f us   (%d puts at once)" % (name, found["rate"], found["mean_us"], found["max_us"], at_once))
        if at_once > 1:
            yield beside("1,000 watches of a key, 20 puts at once: events a second", top["rusd"]["rate"], top[ETCD]["rate"], least=5)
        else:
            yield beside("the same, one put at a time: from put to event, us", top["rusd"]["mean_us"], top[ETCD]["mean_us"], most=0.5)


def watch_all(args: argparse.Namespace) -> Iterator[Row]:
    def run(server: Node) -> Found:
        before = load(args, server, "put", c=10, m=100, n=puts(server))
        listener = Listener(args, server, "follow", c=3, w=1)
        watched = load(args, server, "put", c=10, m=100, n=puts(server))
        behind = time.monotonic()
        client = Client(server.endpoint)
        client.put(b"~", b"the end")
        client.close()
        told = listener.end()
        return {"rate": watched["rate"], "part": watched["rate"] / before["rate"], "events": told["events"], "behind": time.monotonic() - behind}

    def puts(server: Node) -> int:
        return sized(args, 200000 if "rusd" in os.path.basename(server.program) else 50000)
    print("three watches of everything while 10 connections x 100 streams put:")
    top = in_turns(args, run, by_rate)
    for name, found in top.items():
        print("    %-12s %9.0f puts/s   %3.0f %% of the rate without them   the last event %.2f s after the last put" % (
            name, found["rate"], found["part"] * 100, found["behind"]))
    yield alone("puts beside 3 watches of everything, part of those without", top["rusd"]["part"], top[ETCD]["part"], least=0.85)
    yield beside("the same: puts a second", top["rusd"]["rate"], top[ETCD]["rate"], least=4)


def idle_watches(args: argparse.Namespace) -> Iterator[Row]:
    def run(server: Node) -> Found:
        count = sized(args, 200000 if "rusd" in os.path.basename(server.program) else 50000)
        before = load(args, server, "put", c=10, m=100, n=count)
        listener = Listener(args, server, "hold", c=100, w=100)
        watched = load(args, server, "put", c=10, m=100, n=count)
        listener.end(signal.SIGTERM)
        return {"rate": watched["rate"], "part": watched["rate"] / before["rate"]}

    def memory(server: Node) -> float:
        """With the same data in both, and before any work has left its traces."""
        load(args, server, "fill", c=4, m=50)
        listener = Listener(args, server, "hold", c=100, w=100)
        taken = sum(memory["Pss"] for memory in memories(server).values())
        listener.end(signal.SIGTERM)
        return taken
    print("10,000 idle watches on 100 connections:")
    taken: Dict[str, float] = {}
    for name, server in nodes(args).items():
        with server:
            taken[name] = memory(server)
    top = in_turns(args, run, by_rate)
    for name, found in top.items():
        found["memory"] = taken[name]
        print("    %-12s %9.0f puts/s   %3.0f %% of the rate without them   memory of the node %.0f MB" % (name, found["rate"], found["part"] * 100, found["memory"] / 1e6))
    yield alone("puts beside 10,000 idle watches, part of those without", top["rusd"]["part"], top[ETCD]["part"], least=0.95)
    yield beside("the same: memory of the node, MB", top["rusd"]["memory"] / 1e6, top[ETCD]["memory"] / 1e6, most=1)


def behind(args: argparse.Namespace) -> Iterator[Row]:
    """Its delay is that of other clients' puts, one at a time."""
    with Node(args.server, ["--log-level=error"]) as server:
        load(args, server, "put", c=10, m=100, n=sized(args, 500000))
        found: Dict[str, Any] = {"before": load(args, server, "put", c=1, m=1, n=sized(args, 3000))}
        listener = Listener(args, server, "follow", c=1, w=1, r=2)
        found["meanwhile"] = load(args, server, "put", c=1, m=1, n=sized(args, 3000))
        Client(server.endpoint).put(b"~", b"the end")
        told = listener.end()
    print("one watch 500,000 revisions behind: %.0f events/s; puts of another client: %.0f us, before %.0f us" % (
        told["rate"], found["meanwhile"]["mean_us"], found["before"]["mean_us"]))
    yield alone("one client's put beside a watch of the past, times that before", found["meanwhile"]["mean_us"] / found["before"]["mean_us"], most=1.5)


def leases(args: argparse.Namespace) -> Iterator[Row]:
    print("100,000 leases kept alive over 10 connections:")
    rates: Dict[str, Found] = {}
    for name, server in nodes(args).items():
        with server:
            runs = [Listener(args, server, "keep", c=10, m=100, l=sized(args, 100000), n=sized(args, 300000)).end()]
            before, began = server.cpu(), time.monotonic()
            pause(10)
            idle = (server.cpu() - before) / (time.monotonic() - began)
            rates[name] = dict(by_rate(runs), idle=idle)
        print("    %-12s %9.0f keepalives/s   idle with them: %.2f %% of a core" % (name, rates[name]["rate"], idle * 100))
    yield beside("100,000 leases: keepalives a second", rates["rusd"]["rate"], rates[ETCD]["rate"], least=5)
    yield alone("the same, idle: % of a core", rates["rusd"]["idle"] * 100, rates[ETCD]["idle"] * 100, most=1)
