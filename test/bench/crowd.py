"""Ten thousand clients of one node, over TLS with certificates: memory, rest, one change for all, and how they come back.

test/bench/crowd.py
"""
from __future__ import annotations

import argparse
import os
import select
import subprocess
import tempfile
import time
from collections.abc import Iterator

from certs import P256
from common import ETCD, pause, sized
from group import Group, Grouped
from memory import QUIET, memories
from node import Client, Failure, Node, Tls, check
from overtls import certified
from table import Row, alone, beside

CLIENTS, WATCHES = 10000, 5
MEMORY = 4 << 30                                    # of the node's control group
IDLE = 10.0                                         # seconds
LIMIT = 600.0                                       # seconds in which the crowd says something


class Crowd:
    """crowd.c at work."""

    def __init__(self, args: argparse.Namespace, server: Node, count: int, watches: int = WATCHES) -> None:
        program = os.path.join(os.path.dirname(args.load), "crowd")
        tls = ["-T", server.tls.authority, "-C", server.tls.cert, "-K", server.tls.key] if server.tls else []
        self.process = subprocess.Popen([program, str(server.client), "-c", str(count), "-w", str(watches), *tls], stdout=subprocess.PIPE, bufsize=0)

    def __enter__(self) -> Crowd:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.terminate()
        self.process.communicate()

    def all(self, what: str) -> int:
        """Waits until they are "here", or have "heard"; returns how many."""
        line = self.process.stdout.readline().decode().split() if select.select([self.process.stdout], [], [], LIMIT)[0] else []
        if line[:1] != [what]:
            raise Failure("the crowd was to say %r, and said %r" % (what, line))
        return int(line[1])


def used_mb(group: Group, server: Node) -> float:
    return (group.without_files() if group.path is not None else sum(memory["Pss"] for memory in memories(server).values())) / 1e6


def meet(args: argparse.Namespace, program: str, flags: list[str], tls: Tls, idle: float) -> dict[str, float]:
    group, found = Group("bench"), {}
    if group.path is not None:
        group.limit(MEMORY)
    with Grouped(group, program, ["--log-level=error", *flags], tls=tls) as server:
        client = Client(server.endpoint, tls)
        client.range(b"crowd")                      # it has its place before the others take all
        empty = used_mb(group, server)
        with Crowd(args, server, sized(args, CLIENTS)) as crowd:
            found["clients"] = crowd.all("here")
            server.metrics()                        # a scrape touches the state of every connection
            pause(QUIET)
            found["MB"] = used_mb(group, server)
            found["kB each"] = (found["MB"] - empty) * 1e3 / found["clients"]
            before, began = server.cpu(), time.monotonic()
            pause(idle / args.divide)
            found["idle"] = (server.cpu() - before) / (time.monotonic() - began)
            began = time.monotonic()
            put = client.begin("KV/Put", client.message("PutRequest", key=b"crowd"))
            crowd.all("heard")
            found["heard"] = time.monotonic() - began
            put.exception()                         # whoever has to tell so many may answer too late
            client.close()
            server.stop()
            began = time.monotonic()
            server.launch()
            found["returned"] = crowd.all("here")
            found["back"] = time.monotonic() - began
    group.remove()
    return found


def crowd(args: argparse.Namespace, idle: float = IDLE) -> Iterator[Row]:
    count, found = sized(args, CLIENTS), {}
    print("%d clients with certificates, each with %d watches, at a node that may use 4 GB:" % (count, WATCHES))
    with tempfile.TemporaryDirectory(prefix="rusd-bench.") as directory:
        tls, flags = certified(directory, P256)
        for name, program in (("rusd", args.server), (ETCD, args.etcd)):
            found[name] = meet(args, program, flags, tls, idle)
            print("    %-12s" % name + " %(clients)d served   %(MB).0f MB   idle %(idle).3f cores   a change reaches all in %(heard).3f s   after a restart %(returned)d are back in %(back).1f s" % found[name])
            check(found[name]["clients"] == found[name]["returned"] == count, "%s did not serve all clients" % name)
    ours, theirs = found["rusd"], found[ETCD]
    yield alone("clients over TLS that are served in 4 GB, with five watches each", ours["clients"], theirs["clients"], least=count)
    yield beside("the same: memory of the node, MB", ours["MB"], theirs["MB"], most=1.25)
    yield beside("the same: memory per connection, kB", ours["kB each"], theirs["kB each"])
    yield beside("the same, idle: % of a core", ours["idle"] * 100, theirs["idle"] * 100)
    yield beside("the same: from a put until all have heard of it, ms", ours["heard"] * 1e3, theirs["heard"] * 1e3)
    yield beside("the same: from a restart until they are back, s", ours["back"], theirs["back"], most=1)
