"""The cost of a typical Kubernetes load: three members, mutual TLS, etcd's Go client and 61 connections to each member.  The README has the method.

test/bench/everyday.py
"""
from __future__ import annotations

import argparse
import base64
import itertools
import json
import os
import random
import statistics
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from common import ETCD, RUNS, sized
from certs import RSA
from cluster import Cluster, Member
from group import Group
from kubeobjects import read
from node import PATIENCE, check, wait_until
from overtls import certified
from rival import built_client
from sustained import written_to
from table import Row, beside, number
from three import TIMES

OBJECTS = 2000                  # of each resource
SECONDS = 9                     # of a run that writes
LENGTH = "EVERYDAY_SECONDS"     # environment variable that overrides it
CHECKPOINT_FRACTION = 5 / 9     # of a run, so that one checkpoint competes with the load and the next follows soon after it
CHECKPOINT_DEFAULT = 60         # seconds
WARM_UP_STEP = 2                # seconds
WARM_UP_LIMIT = 600
COMPACTED = "etcd_debugging_mvcc_db_compaction_keys_total"


class Load(NamedTuple):
    title: str
    cpu_goal: float             # rusd / etcd
    resource: str = ""
    writes: bool = False
    rate: int = 0               # Poisson arrivals per second
    clients: int = 0            # in a closed loop


# The heavy load is last, because both servers keep its memory for a while.
HEAVY = Load("Pod updates, 64 clients", 0.28, "pods", True, clients=64)
IDLE = Load("Idle, per second", 0.25)
LOADS = (Load("200 lease updates/s", 0.35, "leases", True, rate=200), Load("100 pod updates/s", 0.33, "pods", True, rate=100),
         Load("200 gets/s", 0.28, "pods", rate=200), IDLE, HEAVY)
CPU, SWITCHES, P99, MEMORY, WORKING_SET, DISK = COLUMNS = ("CPU time (µs)", "Context switches", "p99 (ms)", "Memory (MB)", "Working set (MB)", "Disk writes (kB)")


def objects(count: int) -> dict[str, list[dict[str, str]]]:
    """Renamed copies of the corpus.  They are shuffled, because the client uses them in rotation."""
    corpus, found = read("held-out"), {}
    for resource in ("leases", "pods"):
        originals = itertools.cycle(one for one in corpus if one.resource == resource)
        found[resource] = [{"key": base64.b64encode(one.key + b"-%d" % copy).decode(), "value": base64.b64encode(one.value).decode()}
                           for copy, one in zip(range(count), originals)]
        random.Random(1).shuffle(found[resource])
    return found


def schedstat(thread: int) -> tuple[float, int]:
    """Seconds on a CPU, and the number of times that the thread was scheduled."""
    nanoseconds, _, slices = map(int, Path("/proc/%d/schedstat" % thread).read_text().split())
    return nanoseconds / 1e9, slices


def segments(member: Member) -> dict[int, int]:
    """The sequence number of each WAL segment, by inode.  Both servers begin the name with it."""
    return {file.inode(): int(file.name[:16], 16) for file in os.scandir(Path(member.stored, "wal")) if file.name[16:17] == "-"}


class Subject:
    """A running cluster, its cgroup and its client."""

    def __init__(self, cluster: Cluster, group: Group, client: subprocess.Popen[str], is_rusd: bool) -> None:
        self.members, self.group, self.client, self.is_rusd = list(cluster.members.values()), group, client, is_rusd
        self.first_segments = [segments(member) for member in self.members]

    def ask(self, request: object) -> dict[str, float]:
        print(json.dumps(request), file=self.client.stdin, flush=True)
        line = self.client.stdout.readline()
        check(line, "the client has failed")
        return json.loads(line)

    def run(self, load: Load, seconds: float, seed: int = 0) -> dict[str, float]:
        return self.ask({**load._asdict(), "seconds": seconds, "seed": seed})

    def metric(self, name: str) -> list[float]:
        return [member.metrics()[name] for member in self.members]

    def is_warm(self) -> bool:
        """rusd has reused a WAL file under a later number.  etcd never does, and must only have filled one."""
        if not self.is_rusd:
            return all(max(segments(member).values()) > 0 for member in self.members)
        return all(any(sequence > first.get(inode, sequence) for inode, sequence in segments(member).items())
                   for member, first in zip(self.members, self.first_segments))

    def warm_up(self, is_smoke: bool) -> None:
        def step() -> bool:
            self.run(HEAVY, WARM_UP_STEP)
            return self.is_warm() or (is_smoke and not self.is_rusd)        # etcd's segment size is fixed
        wait_until(step, "every member's WAL reaches its steady state", WARM_UP_LIMIT, every=0)
        self.finish_writes()

    def finish_writes(self) -> float:
        """Waits until the data files hold all changes.  Returns the CPU seconds of the checkpointers, which exclude this polling."""
        def is_written(member: Member) -> bool:
            found = member.metrics()
            return found["rusd_checkpoint_root"] == found["rusd_root_number"]

        before = {pid: schedstat(pid)[0] for member in self.members for pid in member.of_kind("checkpointer")}
        if self.is_rusd:
            wait_until(lambda: all(map(is_written, self.members)), "a checkpoint covers the run", PATIENCE + 2 * CHECKPOINT_DEFAULT, every=0.25)
        else:
            self.run(IDLE, 0.2)                     # etcd commits every 100 ms
        os.sync()
        return sum(schedstat(pid)[0] - seconds for pid, seconds in before.items())

    def switches(self) -> dict[int, int]:
        found = {}
        for thread in self.group.threads():
            with suppress(FileNotFoundError, ProcessLookupError):
                found[thread] = schedstat(thread)[1]
        return found

    def measure(self, load: Load, seconds: float, seed: int) -> dict[str, float]:
        """One run, summed over the members."""
        compacted = self.metric(COMPACTED) if load.writes else []
        os.sync()
        written, switches, cpu = written_to(self.members[0].data), self.switches(), self.group.cpu_seconds()
        result = self.run(load, seconds, seed)
        cpu = self.group.cpu_seconds() - cpu
        switched = sum(count - switches.get(thread, 0) for thread, count in self.switches().items())
        memory, _ = self.group.unreclaimable()
        working_set = self.group.working_set()
        if load.writes:
            cpu += self.finish_writes()
            check(all(now > then for now, then in zip(self.metric(COMPACTED), compacted)), "a member has compacted nothing")
        written = written_to(self.members[0].data) - written
        count = seconds if load is IDLE else result["requests"]
        return {CPU: cpu * 1e6 / count, SWITCHES: switched / count, **({} if load is IDLE else {P99: result["p99_ms"]}),
                MEMORY: memory / 1e6, WORKING_SET: working_set / 1e6, DISK: written / 1e3 / count}


@contextmanager
def started(program: str, client_program: str, rusd_flags: list[str]) -> Iterator[Subject]:
    with ExitStack() as stack:
        directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="rusd-bench."))
        check(written_to(directory) is not None, "this part needs TMPDIR on a block device")
        group = stack.enter_context(Group("everyday"))
        check(group.path, "this part needs root, and cgroups with the memory controller")
        group.count_cpu()
        is_rusd = "rusd Version" in subprocess.check_output([program, "--version"], text=True)
        tls, flags = certified(directory, RSA)
        flags += ["--peer-" + word[2:] if word.startswith("--") else word for word in flags]
        cluster = stack.enter_context(Cluster(program, 3, flags=TIMES + flags + rusd_flags * is_rusd, scheme="https", tls=tls))
        for member in cluster.members.values():
            member.argv = (group.wrapper() + member.argv()).copy
        cluster.start()
        command = [client_program, tls.authority, tls.cert, tls.key, *(member.endpoint for member in cluster.members.values())]
        client = stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        stack.callback(client.kill)
        yield Subject(cluster, group, client, is_rusd)


def rows(load: Load, ours: list[dict[str, float]], theirs: list[dict[str, float]]) -> Iterator[Row]:
    for column in ours[0]:
        medians = (statistics.median(run[column] for run in runs) for runs in (ours, theirs))
        yield beside("%s: %s" % (load.title, column), *medians, most={CPU: load.cpu_goal, SWITCHES: None, MEMORY: 0.8 if load is HEAVY else 0.5}.get(column, 1))


def everyday(args: argparse.Namespace, scale: int = 1) -> Iterator[Row]:
    is_smoke = args.divide > 1
    seconds = max(float(os.environ.get(LENGTH) or SECONDS) / args.divide, 0.5)
    flags = ["--checkpoint-interval=%.3fs" % min(seconds * CHECKPOINT_FRACTION, CHECKPOINT_DEFAULT)] + ["--wal-segment-size=1MiB"] * is_smoke
    count = max(sized(args, scale * OBJECTS), HEAVY.clients)
    client, stored = built_client("everyday", "."), objects(count)
    print(f"everyday load on {count:,} pods and {count:,} leases, per request:")
    with ExitStack() as stack:
        subjects = {}
        for name, program in (("rusd", args.server), (ETCD, args.etcd)):
            subjects[name] = stack.enter_context(started(program, client, flags))
            subjects[name].ask(stored)
            subjects[name].warm_up(is_smoke)

        def elections() -> dict[str, list[float]]:
            return {name: subject.metric("etcd_server_leader_changes_seen_total") for name, subject in subjects.items()}

        before = elections()
        for load in LOADS:
            print("    %-24s" % load.title + "".join("%18s" % column for column in COLUMNS))
            runs: dict[str, list[dict[str, float]]] = {name: [] for name in subjects}
            for seed, name in itertools.product(range(sized(args, RUNS)), subjects):
                runs[name].append(subjects[name].measure(load, seconds if load.writes else seconds / 3, seed))
                print("        %-20s" % name + "".join("%18s" % number(runs[name][-1].get(column)) for column in COLUMNS), flush=True)
            check(elections() == before, "an election has disturbed the measurement")
            yield from rows(load, *runs.values())


def large(args: argparse.Namespace) -> Iterator[Row]:
    return everyday(args, 10)
