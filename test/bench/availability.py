"""Measures one server in one cell of degraded.py, which runs this file in namespaces of its own.

    availability.py PROGRAM CELL DIRECTORY      writes result.json and the server logs there

test/bench/availability.py
"""
from __future__ import annotations

import collections
import concurrent.futures
import contextlib
import itertools
import json
import random
import sys
import threading
import time
from pathlib import Path
from typing import Any

import grpc

import alone
import node
from degradations import FAULTS, Fault
from node import Client, check, kill_together, noise, wait_until
from testbed import Host, Testbed, watch_with_leader

# Times are in seconds.
BEFORE_KILL, AFTER_KILL = 10, 50
WINDOW, WINDOWS = 10, 2         # a cluster serves if a put succeeds in each of the last windows
PUT_INTERVAL, PUT_TIMEOUT = 0.2, 10
VALUE_SIZE = 2000               # more than one packet
LEASE_TTL, RENEW_INTERVAL, RENEW_TIMEOUT = 15, 2, 3


def note(text: str) -> None:
    print(time.strftime("%H:%M:%S"), text, flush=True)


class Load:
    """Open-loop puts through all members in rotation, and a lease and a watch for each member."""

    def __init__(self, hosts: list[Host]) -> None:
        self.clients = [Client(host.endpoint).connect() for host in hosts]
        self.acknowledged, self.errors = [], collections.Counter()
        self.lag = 0.0          # the writer's longest scheduling delay, which reveals an overloaded machine
        self.stopped = threading.Event()
        leases = [client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", TTL=LEASE_TTL)).ID for client in self.clients]
        streams = [watch_with_leader(client, b"quiet") for client in self.clients]
        self.threads = concurrent.futures.ThreadPoolExecutor(2 * len(hosts) + 1)
        # The key never changes, so any response or error means that the watch has ended.
        self.watches = {host: self.threads.submit(next, stream, None) for host, stream in zip(hosts, streams)}
        self.leases = [self.threads.submit(self.keeps_lease, lease, member) for member, lease in enumerate(leases)]
        self.writer = self.threads.submit(self.write)

    def write(self) -> None:
        for number, client in enumerate(itertools.cycle(self.clients)):
            due = time.monotonic() + PUT_INTERVAL
            request = client.message("PutRequest", key=b"key%d" % number, value=noise(VALUE_SIZE, number))
            client.begin("KV/Put", request, PUT_TIMEOUT).add_done_callback(self.record)
            if self.stopped.wait(due - time.monotonic()):
                return
            self.lag = max(self.lag, time.monotonic() - due)

    def record(self, put: Any) -> None:
        if put.code() == grpc.StatusCode.OK:
            self.acknowledged.append(time.monotonic())
        else:
            self.errors[put.details()] += 1

    def keeps_lease(self, lease: int, member: int) -> bool:
        """Tries the next member after a failure.  Like etcd's Go client, it gives up after a TTL without a confirmed renewal."""
        confirmed = time.monotonic()
        while not self.stopped.wait(RENEW_INTERVAL):
            client = self.clients[member % len(self.clients)]
            remaining = confirmed + LEASE_TTL - time.monotonic()
            if remaining <= 0:
                return False
            try:
                if next(client.stream("Lease/LeaseKeepAlive", client.message("LeaseKeepAliveRequest", ID=lease), min(RENEW_TIMEOUT, remaining))).TTL <= 0:
                    return False
                confirmed = time.monotonic()
            except grpc.RpcError:
                member += 1
        return True

    def run_for(self, seconds: float) -> None:
        """Raises the writer's exception, if it has one."""
        with contextlib.suppress(concurrent.futures.TimeoutError):
            self.writer.result(seconds)

    def close(self) -> None:
        self.stopped.set()
        concurrent.futures.wait([self.writer, *self.leases])
        for client in self.clients:
            client.close()
        self.threads.shutdown()


def choose_victim(bed: Testbed, targets: list[Host]) -> Host:
    """The leader.  If leadership has moved to or from the only degraded member, the first leader: both servers must be left with equal hosts."""
    first = bed.hosts[0]
    current = bed.members.get(bed.leader(), first)
    return current if (current in targets) == (first in targets) else first


def measure(bed: Testbed, load: Load, fault: Fault, targets: list[Host], kills: bool) -> dict[str, Any]:
    check(bed.wait_leader() == bed.hosts[0].name, "the leader changed before the fault began")
    term, began = bed.term(), time.monotonic()
    for host in targets:
        fault.apply(host)
    wait_until(lambda: not fault.is_pending(), "the fault begins")
    note("%s leads in term %d; degraded: %s" % (bed.hosts[0].name, term, " ".join(host.name for host in targets)))
    load.run_for(BEFORE_KILL)
    for host in targets:
        fault.verify(host)
    victim = choose_victim(bed, targets) if kills else None
    if victim:
        note("killing " + victim.name)
        if victim in targets:
            fault.release(victim)
        kill_together([victim], random.Random())
    load.run_for(AFTER_KILL)

    load.stopped.set()
    puts, ended = sorted(moment for moment in load.acknowledged if moment > began), time.monotonic()
    survivors = [host for host in bed.hosts if host is not victim]
    note("puts succeeded after (s): " + " ".join("%.1f" % (moment - began) for moment in puts))
    return {"serves": {(ended - moment) // WINDOW for moment in puts} >= set(range(WINDOWS)),
            "outage": max(after - before for before, after in itertools.pairwise([began, *puts, ended])),
            "watches": sum(load.watches[host].done() for host in survivors),
            "elections": bed.term() - term,
            "leases": sum(not kept.result() for kept in load.leases),
            "crashes": ["%s has exited" % host.name for host in survivors if host not in bed.running()],
            "puts": len(puts), "errors": dict(load.errors), "lag": load.lag}


def main(program: str, cell: str, directory: str) -> None:
    name, place, event = cell.split("-")
    fault = FAULTS[name]
    alone.enter()
    with contextlib.ExitStack() as cleanup, Testbed(program) as bed:
        targets = {"leader": bed.hosts[:1], "follower": bed.hosts[1:2], "all": bed.hosts}[place]
        for host in bed.hosts:
            host.logfile = str(Path(directory, host.name + ".log"))
        fault.prepare(bed, targets, cleanup)
        bed.start()
        bed.lead(bed.hosts[0].name)
        bed.all_write(b"ready")
        try:
            with contextlib.closing(Load(bed.hosts)) as load:
                result = measure(bed, load, fault, targets, event == "kill")
        finally:
            for host in targets:
                fault.release(host)
    result["crashes"] += node.problems
    Path(directory, "result.json").write_text(json.dumps(result, indent=1) + "\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
