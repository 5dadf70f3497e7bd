"""Jobs that read a whole store that exceeds memory: the first compaction, a snapshot, a hash and a new member.

Each member runs in a cgroup of its own, which needs root.  Bytes read and CPU time are those of the first member's cgroup.

test/bench/wholestore.py
"""
from __future__ import annotations

import argparse
import contextlib
import os
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

from common import ETCD, Writing, load, sized
from group import Group, Grouped
from node import Client, change_members, check, wait_until
from table import Row, alone, beside

VALUE = 1900
FLAGS = ["--log-level=error", "--quota-backend-bytes=100000000000"]
QUIET_SECONDS = 10
PATIENCE = 3600
# The most that a job should read, as a multiple of the data file.
READ_GOALS = {"first compaction": None, "snapshot": 2.5, "HashKV": 1.5, "new member": 1.2}


class Cost(NamedTuple):
    seconds: float
    cpu: float                  # in seconds, including the lone puts
    read: float                 # as a multiple of the data file
    slowdown: float             # p99 of a lone put, as a multiple of that just before the job


def bytes_read(group: Group) -> int:
    if not group.old:
        return sum(int(word.split("=")[1]) for word in group.read("io.stat").split() if word.startswith("rbytes="))
    with open(os.path.join(group.blkio, "blkio.throttle.io_service_bytes")) as file:
        return sum(int(words[2]) for words in map(str.split, file) if words[1] == "Read")


def add_learner(server: Grouped, client: Client, learner: Grouped) -> None:
    urls = ["http://127.0.0.1:%d" % node.peer for node in (server, learner)]
    learner.flags += ["--name=learner", "--initial-cluster=default=%s,learner=%s" % tuple(urls), "--initial-cluster-state=existing"]
    change_members(client, "MemberAdd", client.message("MemberAddRequest", peerURLs=urls[1:], isLearner=True))
    learner.launch()
    wait_until(lambda: learner.process.poll() is not None or learner.healthy(), "the learner has the data", PATIENCE, every=1)
    check(learner.process.poll() is None, "the learner has stopped")


def run_jobs(args: argparse.Namespace, server: Grouped, memory: int) -> dict[str, Cost]:
    """The server has the keys, and has never compacted."""
    client = Client(server.endpoint)
    found: dict[str, Cost] = {}

    def measure(name: str, job: Callable[[], object]) -> None:
        size = client.call("Maintenance/Status", client.message("StatusRequest")).dbSize
        lone = Writing(args, server, m=1, k=1, p="lone")
        try:
            quiet = lone.during(sized(args, QUIET_SECONDS))
            before, cpu, began = bytes_read(server.group), server.group.cpu_seconds(), time.monotonic()
            job()
            seconds, cpu, read = time.monotonic() - began, server.group.cpu_seconds() - cpu, bytes_read(server.group) - before
        except BaseException:
            lone.process.kill()
            raise
        during = lone.stop(may_time_out=True)
        found[name] = Cost(seconds, cpu, read / size, during["p99_us"] / quiet["p99_us"])
        print("        %-17s %7.1f s   %6.1f s of CPU   %6.0f MB read of %6.0f   p99 of a put %7.0f us, before %7.0f us" % (
            name, seconds, cpu, read / 1e6, size / 1e6, during["p99_us"], quiet["p99_us"]), flush=True)

    def compact() -> None:
        client.call("KV/Compact", client.message("CompactionRequest", revision=client.range(b"none").header.revision, physical=True), PATIENCE)

    measure("first compaction", compact)
    measure("snapshot", lambda: subprocess.run(
        [os.path.join(os.path.dirname(args.server), "rusdctl"), "--endpoints", server.endpoint, "snapshot", "save", "--stdout"],
        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, check=True))
    measure("HashKV", lambda: client.hash(timeout=PATIENCE))
    # Deleting the learner's files can take minutes, and is no part of the job.
    with limited(server.program, memory) as learner:
        measure("new member", lambda: add_learner(server, client, learner))
    client.close()
    return found


@contextlib.contextmanager
def limited(program: str, memory: int, directory: str | None = None) -> Iterator[Grouped]:
    with Group("whole-store") as group:
        check(group.path is not None, "cannot create a cgroup: that needs root")
        group.limit(memory)
        group.count_cpu()
        with Grouped(group, program, FLAGS, directory=directory, start=False) as server:
            group.limit_read_rate(server.directory, 1 << 40)        # version 1 counts reads only under a limit
            yield server


def costs(args: argparse.Namespace, name: str, program: str, keys: int, updates: int, memory: int) -> dict[str, Cost]:
    print("    " + name, flush=True)
    with limited(program, memory) as server:
        server.start()
        load(args, server, "fill", c=10, m=100, k=sized(args, keys), v=VALUE)
        load(args, server, "put", c=10, m=20, k=sized(args, keys), n=sized(args, updates), v=VALUE)
        server.stop(signal.SIGKILL)
        server.start(PATIENCE)
        return run_jobs(args, server, memory)


def whole_store(args: argparse.Namespace, keys: int, updates: int, memory: int, has_rival: bool) -> Iterator[Row]:
    print("%d keys with values of %d bytes and %d random updates, in %d MiB:" % (sized(args, keys), VALUE, sized(args, updates), memory >> 20))
    ours = costs(args, "rusd", args.server, keys, updates, memory)
    theirs = costs(args, ETCD, args.etcd, keys, updates, memory) if has_rival else {}
    for job, cost in ours.items():
        other = theirs.get(job)
        if other is None:
            yield alone(job + ": seconds", cost.seconds)
        else:
            yield beside(job + ": seconds", cost.seconds, other.seconds, most=2 if job == "snapshot" else None)
        yield alone(job + ": CPU seconds", cost.cpu, other and other.cpu)
        yield alone(job + ": bytes read per byte stored", cost.read, other and other.read, most=READ_GOALS[job])
        yield alone(job + ": p99 of a put, times that before", cost.slowdown, other and other.slowdown, most=2)


def small(args: argparse.Namespace) -> Iterator[Row]:
    return whole_store(args, 1000000, 200000, 640 << 20, True)


def large(args: argparse.Namespace) -> Iterator[Row]:
    return whole_store(args, 10000000, 400000, 4 << 30, False)
