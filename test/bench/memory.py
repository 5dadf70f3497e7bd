"""Memory of a node, and what slow readers cost others.

test/bench/memory.py
"""
from __future__ import annotations

import argparse
import collections
import os
import re
import subprocess
import tempfile
import threading
from collections.abc import Iterator

from certs import P256
from common import RUNS, load, load_command, pause, sized
from group import Group, Grouped
from node import Client, Node, children_of, promised_to, wait_until
from overtls import certified
from table import Row, alone

QUIET = 5.0                                         # seconds after which an idle backend has given memory back


def memory_of(pid: int) -> collections.Counter[str]:
    """Bytes by the kernel's names: Pss is its share of all that it uses, Pss_Anon that without files and shared memory, VmPTE are page tables.
    What several processes use is divided among them, so sums are right.  Nothing if the process has ended."""
    found = collections.Counter()
    try:
        for name in ("smaps_rollup", "status"):
            with open("/proc/%d/%s" % (pid, name)) as f:
                found.update({kind: int(size) * 1024 for kind, size in re.findall(r"^(\w+):\s+(\d+) kB", f.read(), re.M)})
    except OSError:
        pass
    return found


def memories(server: Node) -> dict[int, collections.Counter[str]]:
    """{process: memory_of it} of all that belong to a server."""
    return {pid: memory_of(pid) for pid in [server.pid, *children_of(server.pid)]}


class Puts(threading.Thread):
    """Another client that writes one after the other, and how long each took."""

    def __init__(self, args: argparse.Namespace, server: Node) -> None:
        super().__init__()
        self.args, self.server, self.stop, self.means = args, server, threading.Event(), []

    def run(self) -> None:
        while not self.stop.is_set():
            self.means.append(load(self.args, self.server, "put", c=1, m=1, n=1000)["mean_us"])


def slow(args: argparse.Namespace) -> Iterator[Row]:
    readers, size, piece = 10, sized(args, 500) << 20, 1 << 20
    group = Group("bench")
    with Grouped(group, args.server) as server:
        if group.path is not None:
            group.limit(server.bound())
        client = Client(server.endpoint)
        for first in range(0, size // piece, 8):
            for call in [client.begin("KV/Put", client.message("PutRequest", key=b"big/%06d" % i, value=os.urandom(piece))) for i in range(first, first + 8)]:
                call.result()
        quiet = Puts(args, server)
        wait_until(lambda: load(args, server, "fill", c=1, m=20), "keys are there")
        for _ in range(RUNS):
            quiet.means.append(load(args, server, "put", c=1, m=1, n=1000)["mean_us"])
        expected = client.range(b"\0", b"\0", timeout=120).ByteSize()
        before = peak_group = group.used()
        family = set(server.of_kind("backend"))
        reading = subprocess.Popen([args.load, str(server.client), "slow", "-c", str(readers), "-r", str(40 << 20)], stdout=subprocess.PIPE, text=True)
        busy, peak, tables = Puts(args, server), 0, 0
        wait_until(lambda: len(set(server.of_kind("backend")) - family) == readers, "the readers are connected")
        backends = set(server.of_kind("backend")) - family
        busy.start()
        while reading.poll() is None:
            for pid in backends:
                taken = memory_of(pid)
                peak, tables = max(peak, taken["Pss_Anon"]), max(tables, taken["VmPTE"])
            peak_group = max(peak_group, group.used())
            try:
                reading.wait(0.2)
            except subprocess.TimeoutExpired:
                pass
        busy.stop.set()
        busy.join()
        out = reading.stdout.read()
        found = dict(x.split("=") for x in out.split())
        print("%d clients read %d MB slowly at once:" % (readers, size >> 20))
        print("    answers                    %s, %s bytes each, %s (about %d expected)" % (
            "all the same" if found.get("same") == "1" else "DIFFERENT", found.get("bytes"), "none failed" if found.get("failed") == "0" else "FAILED " + found.get("failed", "?"), expected))
        yield alone("private memory of a backend with a slow reader, MiB", peak / (1 << 20), most=8.0)
        print("    page tables of a backend   %.1f MiB" % (tables / (1 << 20)))
        if group.path is not None:
            print("    control group, limited to the printed bound of %.0f MiB: %.0f MiB before, %.0f MiB at most (page cache of files included)" % (
                server.bound() / (1 << 20), before / (1 << 20), peak_group / (1 << 20)))
        yield alone("one client's put meanwhile, times that before", (sum(busy.means) / len(busy.means)) / min(quiet.means), most=2.0)
        client.close()
    group.remove()


def hold(args: argparse.Namespace, group: Group, server: Grouped, count: int, kind: str) -> Iterator[Row]:
    """That many clients connect, each makes one request, and then all are quiet."""
    wait_until(lambda: load(args, server, "fill", c=4, m=50), "keys are there")
    before = group.without_files()
    holder = subprocess.Popen(load_command(args, server, "hold", {"c": 10, "n": count}), stdout=subprocess.PIPE, text=True)
    try:
        holder.stdout.readline()
        pause(QUIET)
        backends = server.of_kind("backend")
        one = memory_of(backends[len(backends) // 2])
        taken = (group.without_files() - before) / count
        print("%d idle connections, %s; of one, kB: %d private, %d page tables" % (count, kind, one["Private_Dirty"] >> 10, one["VmPTE"] >> 10))
        yield alone("an idle connection, %s: promised by the kernel, kB" % kind, promised_to(backends[len(backends) // 2]) / 1024)
        if group.path is not None:
            yield alone("an idle connection, %s: all memory with the kernel's, kB" % kind, taken / 1024)
    finally:
        holder.terminate()
        holder.communicate()


def idle(args: argparse.Namespace) -> Iterator[Row]:
    count = sized(args, 300)
    with tempfile.TemporaryDirectory(prefix="rusd-bench.") as directory:
        tls, flags = certified(directory, P256)
        for kind, more, side in (("plain", [], None), ("TLS", flags, tls)):
            group = Group("bench")
            with Grouped(group, args.server, ["--log-level=error", "--max-dedicated-backends=1000", *more], tls=side) as server:
                yield from hold(args, group, server, count, kind)
            group.remove()
