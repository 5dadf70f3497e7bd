"""Goodput at 1, 3 and 10 times capacity, and the time to recover, on three members with a CPU limit each.  The README has the method.

test/bench/overload.py
"""
from __future__ import annotations

import argparse
import math
import os
import subprocess
import tempfile
import threading
import time
from collections.abc import Collection, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from typing import NamedTuple

from common import ETCD, found_by, load
from certs import Authority
from cluster import Cluster, Member
from group import Group
from node import Client, Tls, check, wait_until
from table import Row, alone, beside
from three import TIMES

# Keys per request and bytes per value.  A request must cost a server about 100 times what it costs flood.c, which shares the machine.
WORKLOADS = {"reconnect": (1, 64), "put": (128, 16), "list": (4000, 64), "watch": (2000, 16), "resume": (2000, 16)}
# For the same reason, logins use the default bcrypt cost with two cores.  With a quarter core it would leave too few to count.
BCRYPT_COSTS = {"0.25": 4, "2": 10}
MULTIPLES = (1, 3, 10)
DEADLINE_MS = 1000
WARM_UP_MS = 1500               # by then, the queue of a server at 3 times capacity has reached the deadline
SPAN_MS = 2000
RECOVERY_LIMIT = 7              # seconds
MIN_OFFERED = 0.95              # of the scheduled requests
LEASES, TTL = 10, 3
MEMORY = 4 << 30                # per member, so that an unbounded queue cannot exhaust the machine
SELECTION = "OVERLOAD"          # environment variable


class Result(NamedTuple):
    """NaN: not measured."""
    capacity: float = math.nan
    goodput: tuple[float, ...] = (math.nan,) * len(MULTIPLES)
    offered: float = math.nan   # the lowest fraction of any step
    recovery: float = math.nan
    leases_lost: float = math.nan
    elections: float = math.nan

    def retained(self) -> float:
        """Goodput of the last step, as a percentage of the peak."""
        return 100 * self.goodput[-1] / max(value for value in (self.capacity, *self.goodput, 1e-9) if not math.isnan(value))


class LeaseHolder:
    """Renews a lease on its own connection, three times per TTL.  Like etcd's client, it gives the lease up after a TTL without a response."""

    def __init__(self, client: Client) -> None:
        self.client, self.stopped, self.has_expired = client, threading.Event(), False
        self.request = client.message("LeaseKeepAliveRequest", ID=client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", TTL=TTL)).ID)
        self.renewed = time.monotonic()
        self.send, self.responses = client.duplex("Lease/LeaseKeepAlive")
        self.threads = [threading.Thread(target=target) for target in (self.renew, self.receive)]
        for thread in self.threads:
            thread.start()

    def renew(self) -> None:
        while not self.stopped.wait(TTL / 3):
            self.send(self.request)

    def receive(self) -> None:
        while True:
            with suppress(self.client.grpc.RpcError):
                for response in self.responses:
                    self.has_expired = self.is_lost() or response.TTL <= 0
                    self.renewed = time.monotonic()
            self.send(None)
            if self.stopped.wait(0.5):
                return
            with suppress(ValueError):              # close() has just closed the channel
                self.send, self.responses = self.client.duplex("Lease/LeaseKeepAlive")

    def is_lost(self) -> bool:
        return self.has_expired or time.monotonic() - self.renewed > TTL

    def close(self) -> None:
        self.stopped.set()
        self.client.close()
        for thread in self.threads:
            thread.join()


def limit_cores(groups: list[Group], cores: float) -> None:
    check(all(group.limit_cores(cores) for group in groups), "this part needs root, and cgroups with the cpu and memory controllers")


def confine(member: Member, group: Group) -> None:
    """The member starts inside the group, because both servers derive settings from its limits."""
    command = member.argv()
    for directory in (group.path, group.cores) if group.old else (group.path,):
        command = ["/bin/sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', directory, *command]
    member.argv = lambda: command


@contextmanager
def started(program: str, workload: str, cores: str) -> Iterator[tuple[Cluster, list[Group]]]:
    with ExitStack() as stack:
        flags, tls = list(TIMES), None
        if workload == "reconnect":
            authority = Authority(stack.enter_context(tempfile.TemporaryDirectory(prefix="rusd-bench.")), "authority")
            cert, key = authority.issue("server", ip="127.0.0.1")
            flags += ["--cert-file", cert, "--key-file", key, "--bcrypt-cost=%d" % BCRYPT_COSTS[cores]]
            tls = Tls(authority.cert)
        groups = [stack.enter_context(Group("overload")) for _ in range(3)]
        limit_cores(groups, float(cores))
        cluster = stack.enter_context(Cluster(program, len(groups), flags=flags, tls=tls))
        for member, group in zip(cluster.members.values(), groups):
            group.limit(MEMORY)
            confine(member, group)
        cluster.start()
        yield cluster, groups


def prepare(args: argparse.Namespace, leader: Member, workload: str) -> tuple[tuple[str, str], ...] | None:
    """Writes what the workload reads.  Returns the metadata that other clients need."""
    keys, value_bytes = WORKLOADS[workload]
    if workload in ("list", "watch", "resume"):
        load(args, leader, "fill", c=1, m=200, k=keys, v=value_bytes)
    if workload != "reconnect":
        return None
    with closing(Client(leader.endpoint, leader.tls)) as client:
        client.put(b"key%013d" % 0, bytes(value_bytes))
        client.call("Auth/UserAdd", client.message("AuthUserAddRequest", name="root", password="root"))
        client.call("Auth/UserGrantRole", client.message("AuthUserGrantRoleRequest", user="root", role="root"))
        client.call("Auth/AuthEnable", client.message("AuthEnableRequest"))
        client.log_in("root", "root")
        return client.metadata


def flood(args: argparse.Namespace, leader: Member, workload: str, rates: list[int], recovery_rate: int = 0) -> list[dict[str, float]]:
    """Runs flood.c at a high priority, so that busy servers do not delay its schedule.  Returns its lines."""
    keys, value_bytes = WORKLOADS[workload]
    divisor = min(args.divide, 3)
    options = {"d": DEADLINE_MS, "w": WARM_UP_MS // divisor, "s": SPAN_MS // divisor, "k": keys, "v": value_bytes,
               "r": recovery_rate, "l": RECOVERY_LIMIT * 1000 // divisor, **({"T": leader.tls.authority} if leader.tls else {})}
    done = subprocess.run(["nice", "-n", "-15", os.path.join(os.path.dirname(args.load), "flood"), *("-%s%s" % item for item in options.items()),
                           str(leader.client), workload, *map(str, rates)], capture_output=True, text=True)
    check(done.returncode == 0, "flood %s: %s" % (workload, done.stderr))
    lines = [found_by(workload, 0, line, "") for line in done.stdout.splitlines()]
    for rate, line in zip(rates, lines):
        # A window can miss one arrival at its edge.
        line["fraction"] = min(1.0, (line["offered"] + 1 / line["seconds"]) / rate) if rate else 1.0
        print("        %-12s" % ("%d/s" % rate if rate else "closed loop") +
              "offered %(offered)7.0f   good %(good)6.0f   failed %(failed)6.0f   expired %(expired)6.0f   broken connections %(broken).0f   generator %(cores).2f cores" % line +
              ("   GENERATOR SATURATED" if line["fraction"] < MIN_OFFERED else ""))
    if done.stderr:
        print("        " + done.stderr.strip())
    return lines


def term(followers: list[Client]) -> int:
    """No election can succeed without a follower, and followers respond even if the leader has collapsed."""
    def ask() -> int | None:
        with suppress(followers[0].grpc.RpcError):      # a follower may not have applied the login yet
            return max(client.call("Maintenance/Status", client.message("StatusRequest")).raftTerm for client in followers)
        return None
    return wait_until(ask, "the followers report their term")


def measure(args: argparse.Namespace, name: str, workload: str, cores: str, min_rate: float) -> Result:
    """The steps are multiples of the server's capacity, or of min_rate if that is higher."""
    print("    %s:" % name)
    began = time.monotonic()
    with started(args.etcd if name == ETCD else args.server, workload, cores) as (cluster, groups), ExitStack() as stack:
        def connect(member: Member) -> Client:
            client = stack.enter_context(closing(Client(member.endpoint, member.tls).connect()))
            client.metadata = metadata
            return client

        leader = cluster.members[cluster.wait_leader()]
        metadata = prepare(args, leader, workload)
        followers = [connect(member) for member in cluster.members.values() if member is not leader]
        first_term = term(followers)
        holders = [stack.enter_context(closing(LeaseHolder(connect(leader)))) for _ in range(LEASES)]
        capacity = flood(args, leader, workload, [0])[0]["good"]
        check(capacity > 0, "no request to %s succeeded" % name)
        rates = [math.ceil(multiple * max(capacity, min_rate)) for multiple in MULTIPLES]
        *steps, last = flood(args, leader, workload, rates, math.ceil(capacity / 4))
        lost = sum(holder.is_lost() for holder in holders)
        limit_cores(groups, os.cpu_count() or 1)        # a throttled member is slow to respond and to exit
        result = Result(capacity, tuple(step["good"] if step["fraction"] >= MIN_OFFERED else math.nan for step in steps),
                        min(step["fraction"] for step in steps), last["recovery"], lost, term(followers) - first_term)
        if any(step["good"] > 1.25 * capacity for step in steps):
            print("        CAPACITY UNDERESTIMATED: a step exceeded it, so the steps are lower multiples than they claim")
        if any(group.oom_kills() for group in groups):
            print("        a member ran out of memory")
        check(name == ETCD or all(member.process.poll() is None for member in cluster.members.values()), "a member of rusd has exited")
    print("        recovery %.2f s   leases lost %d   elections %d   (took %.0f s)" % (result.recovery, lost, result.elections, time.monotonic() - began), flush=True)
    return result


def selected(choices: Collection[str]) -> list[str]:
    """The choices that the environment names, or all if it names none of them."""
    words = os.environ.get(SELECTION, "").replace(",", " ").split()
    known = [*WORKLOADS, *BCRYPT_COSTS, "rusd", ETCD]
    check(set(words) <= set(known), "%s may contain only: %s" % (SELECTION, " ".join(known)))
    return [choice for choice in choices if choice in words] or list(choices)


def rows(title: str, ours: Result, theirs: Result) -> Iterator[Row]:
    yield beside(title + ": capacity", ours.capacity, theirs.capacity)
    for multiple, good, other in zip(MULTIPLES, ours.goodput, theirs.goodput):
        yield alone("%s: goodput at %dx" % (title, multiple), good, other, least=other)     # not a ratio, because etcd's can be 0
    yield alone(title + ": % of peak at 10x", ours.retained(), theirs.retained(), least=80)
    yield alone(title + ": % offered", 100 * ours.offered, 100 * theirs.offered, least=100 * MIN_OFFERED)
    yield alone(title + ": recovery, s", ours.recovery, theirs.recovery)
    yield alone(title + ": leases lost", ours.leases_lost, theirs.leases_lost, most=0)
    yield alone(title + ": elections", ours.elections, theirs.elections, most=0)


def overload(args: argparse.Namespace) -> Iterator[Row]:
    servers = selected(("rusd", ETCD))
    for workload in selected(WORKLOADS):
        for cores in selected(BCRYPT_COSTS):
            print("overload: %s, %s cores per member, requests per second:" % (workload, cores))
            theirs = measure(args, ETCD, workload, cores, 0) if ETCD in servers else Result()
            # rusd never gets less load than etcd, or a low capacity would make its steps easier.
            ours = measure(args, "rusd", workload, cores, theirs.capacity if ETCD in servers else 0) if "rusd" in servers else Result()
            yield from rows("%s, %s" % (workload, cores), ours, theirs)
