"""Draws the environment and the client program of a seed for compare_load.py.  go/traffic implements the operations.

test/bench/scenarios.py
"""
from __future__ import annotations

import random
from typing import NamedTuple

MB = 1000 * 1000
# These bounds keep a run within a few seconds.
SECONDS = 2                     # that a worker is expected to run
COST_MAX = 10000
BYTES_MAX = 100 * MB
REPLICATED_MAX = 8 * MB         # through wan.py, which forwards every packet in Python
LIST_KEYS, LIST_BYTES = 100, MB


class Kind(NamedTuple):
    cost: int = 1               # CPU time and consecutive round trips, in puts
    writes: bool = False        # one value
    reads: int = 0              # values
    needs_history: bool = False
    wait: float = 0             # seconds; etcd serves lagging watches only every 100 ms


KINDS = {"put": Kind(writes=True), "txn": Kind(writes=True), "delete": Kind(2, writes=True, reads=1), "get": Kind(reads=1),
         "serializable": Kind(reads=1), "list": Kind(2, reads=LIST_KEYS), "list-stream": Kind(2, reads=LIST_KEYS), "watch": Kind(),
         "resume": Kind(5, reads=LIST_KEYS, needs_history=True, wait=0.1), "lease": Kind(3), "keepalive": Kind(5),
         "lock": Kind(8, needs_history=True), "status": Kind(2), "login": Kind(5), "sorted": Kind(2, reads=LIST_KEYS), "conflict": Kind(reads=1)}
COMMON_KINDS = ["put", "list", "watch", "lease"]        # drawn twice as often


class Environment(NamedTuple):
    members: int
    rtt_ms: int
    sync_ms: int
    tls: bool
    users: bool
    memory_mib: int             # of each member; 0: no limit
    limit: str                  # "visible", "hidden" (only in /proc/meminfo, as under LXC) or "lowered" (after the start)
    endpoint: str

    @property
    def commit_seconds(self) -> float:
        """An estimate for a write through a follower."""
        return (2 * self.rtt_ms + 2 * self.sync_ms + 2) / 1000

    def __str__(self) -> str:
        parts = ["%d members %d ms apart, through the %s" % (self.members, self.rtt_ms, self.endpoint) if self.members > 1 else "1 member",
                 "sync %d ms" % self.sync_ms, self.tls and "TLS", self.users and "users", self.memory_mib and "%d MiB %s" % (self.memory_mib, self.limit)]
        return ", ".join(filter(None, parts))


class Program(NamedTuple):
    kinds: list[str]            # in rotation
    concurrency: int            # workers
    rounds: int                 # operations per worker
    connections: int
    size: int                   # of a value
    keys: int                   # that exist beforehand, for reads
    background: list[str]       # what an administrator does meanwhile
    fill: int                   # bytes that are written first
    vanish: bool                # the program replaces a copy of itself whose machine lost power

    def __str__(self) -> str:
        parts = ["%s, %d at once x %d" % ("+".join(self.kinds), self.concurrency, self.rounds), "%d connection%s" % (self.connections, "s"[:self.connections > 1]),
                 "%d B values" % self.size, self.background and "during " + "+".join(self.background),
                 self.fill and "after writing %d MB" % (self.fill // MB), self.vanish and "after a client vanished"]
        return ", ".join(filter(None, parts))


def draw_environment(chooser: random.Random) -> Environment:
    members = chooser.choice([1, 1, 3, 3, 3, 5])
    return Environment(members, rtt_ms=chooser.choice([0, 2, 10, 30, 30, 80, 160]) if members > 1 else 0, sync_ms=chooser.choice([0, 0, 2, 10, 50, 250]),
                       tls=chooser.random() < 0.5, users=chooser.random() < 0.5, memory_mib=chooser.choice([256, 256, 256, 512, 512, 2048, 0]),
                       limit=chooser.choice(["visible", "visible", "hidden", "lowered"]),
                       endpoint=chooser.choice(["leader", "follower"]) if members > 1 else "leader")


def draw_program(chooser: random.Random, environment: Environment) -> Program:
    possible = [name for name in [*KINDS, *COMMON_KINDS] if environment.users or name != "login"]
    names = sorted(set(chooser.sample(possible, chooser.choice([1, 1, 1, 2, 4]))))
    kinds = [KINDS[name] for name in names]
    size = chooser.choice([100, 100, 100, 100, 2000, 32000, MB])
    keys = min(LIST_KEYS, LIST_BYTES // size)

    cost = sum(kind.cost for kind in kinds) / len(kinds)
    written = size * sum(kind.writes for kind in kinds) / len(kinds)
    read = size * sum(min(kind.reads, keys) for kind in kinds) / len(kinds)
    operations = int(min(COST_MAX / cost, BYTES_MAX / max(written + read, 1), REPLICATED_MAX / max(written * (environment.members - 1), 1)))
    concurrency = min(chooser.choice([1, 1, 10, 100, 1000, 4000, 10000]), operations)
    seconds = cost * environment.commit_seconds + sum(kind.wait for kind in kinds) / len(kinds)
    rounds = max(min(int(SECONDS / seconds), operations // concurrency), -(-len(kinds) // concurrency))

    # Writing more than fits in memory is slow, so it is mostly drawn where a server may misjudge its limit.
    fills = environment.members == 1 and environment.memory_mib == 256 and chooser.random() < (0.1 if environment.limit == "visible" else 0.5)
    conflicts = {"compact": any(kind.needs_history for kind in kinds), "backup": fills}
    background = [name for name, chance in (("auth", 0.3), ("compact", 0.25), ("backup", 0.1)) if chooser.random() < chance and not conflicts.get(name)]
    vanish = chooser.random() < 0.2
    # 450 connections fit rusd's documented limit for 256 MiB, but twice as many do not.
    connections = chooser.choice([1, 64, 450] if vanish else [1, 1, 1, 1, 8, 64, 450])
    return Program(names, concurrency, rounds, connections, size, keys, background, 320 * MB if fills else 0, vanish)


def draw(seed: int) -> tuple[Environment, Program]:
    chooser = random.Random(seed)
    environment = draw_environment(chooser)
    return environment, draw_program(chooser, environment)
