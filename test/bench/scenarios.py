"""Draws the environment and the client program of a seed for compare_load.py.  go/traffic implements the operations.

test/bench/scenarios.py
"""
from __future__ import annotations

import math
import random
from typing import NamedTuple

MB = 1000 * 1000
# These bounds keep a run within a few seconds.
SECONDS = 2                     # that a worker is expected to run
COST_MAX = 10000
BYTES_MAX = 100 * MB
REPLICATED_MAX = 8 * MB         # through wan.py, which forwards every packet in Python
LIST_KEYS, LIST_BYTES = 100, MB
# Sustained load lasts several times as long as a call that waits only for its turn, so starvation stands out.
SUSTAINED_SECONDS = 5
COST_IN_FLIGHT, BYTES_IN_FLIGHT, REPLICATED_IN_FLIGHT = 2000, 32 * MB, MB
OVERHEAD = 100                  # bytes for each key
WINDOW = 64 * 1024              # that an unread stream fills


class Kind(NamedTuple):
    cost: int = 1               # CPU time and consecutive round trips, in puts
    writes: bool = False        # one value
    reads: int = 0              # values
    needs_history: bool = False
    wait: float = 0             # seconds; etcd serves lagging watches only every 100 ms


KINDS = {"put": Kind(writes=True), "txn": Kind(writes=True), "delete": Kind(2, writes=True, reads=1), "get": Kind(reads=1),
         "serializable": Kind(reads=1), "list": Kind(2, reads=LIST_KEYS), "list-stream": Kind(2, reads=LIST_KEYS), "watch": Kind(),
         "resume": Kind(5, reads=LIST_KEYS, needs_history=True, wait=0.1), "lease": Kind(3), "keepalive": Kind(5),
         "lock": Kind(8, needs_history=True), "status": Kind(2), "login": Kind(5), "sorted": Kind(2, reads=LIST_KEYS), "conflict": Kind(reads=1),
         "stream-lookup": Kind(8, reads=LIST_KEYS), "watch-lookup": Kind(8, reads=LIST_KEYS, needs_history=True, wait=0.1)}
COMMON_KINDS = ["put", "list", "watch", "lease"]        # drawn twice as often
COMMON_SUSTAINED_KINDS = 10 * ["get"] + 2 * ["stream-lookup", "watch-lookup", "conflict", "list"]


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
    kinds: list[str]            # in rotation, unless the load is sustained
    concurrency: int            # workers
    rounds: int                 # operations per worker
    connections: int
    size: int                   # of a value
    keys: int                   # that exist beforehand, for reads
    background: list[str]       # what an administrator does meanwhile
    fill: int                   # bytes that are written first
    vanish: bool                # the program replaces a copy of itself whose machine lost power
    # Only for sustained load:
    seconds: float = 0          # that it lasts, instead of rounds
    workers: tuple[int, ...] = ()       # of each kind
    idle: int = 0               # further connections
    link: int = 0               # Mbit/s in each direction between the clients and their member; 0: no limit
    reader: int = 0             # Mbit/s that the loaded connections read together; 0: no limit
    pause: float = 0            # seconds for which they once read nothing
    unread: int = 0             # streams on the first connection that are never read
    narrow: bool = False        # stream windows stay at WINDOW
    cancel: float = 0           # the fraction of calls that are cancelled midway
    patient: bool = False       # calls announce no deadline

    def __str__(self) -> str:
        load = "%s for %d s" % (" + ".join("%d x %s" % pair for pair in zip(self.workers, self.kinds)), self.seconds) if self.seconds else \
            "%s, %d at once x %d" % ("+".join(self.kinds), self.concurrency, self.rounds)
        parts = [load, "%d connection%s" % (self.connections, "s"[:self.connections > 1]), self.idle and "%d idle" % self.idle, "%d B values" % self.size,
                 self.link and "link of %d Mbit/s" % self.link, self.reader and "reading %d Mbit/s" % self.reader, self.pause and "pausing %d s" % self.pause,
                 self.unread and "%d unread streams" % self.unread, self.narrow and "narrow windows", self.cancel and "cancelling %d%%" % (100 * self.cancel),
                 self.patient and "no deadlines", self.background and "during " + "+".join(self.background),
                 self.fill and "after writing %d MB" % (self.fill // MB), self.vanish and "after a client vanished"]
        return ", ".join(filter(None, parts))


def draw_environment(chooser: random.Random) -> Environment:
    members = chooser.choice([1, 1, 3, 3, 3, 5])
    return Environment(members, rtt_ms=chooser.choice([0, 2, 10, 30, 30, 80, 160]) if members > 1 else 0, sync_ms=chooser.choice([0, 0, 2, 10, 50, 250]),
                       tls=chooser.random() < 0.5, users=chooser.random() < 0.5, memory_mib=chooser.choice([256, 256, 256, 512, 512, 2048, 0]),
                       limit=chooser.choice(["visible", "visible", "hidden", "lowered"]),
                       endpoint=chooser.choice(["leader", "follower"]) if members > 1 else "leader")


def draw_kinds(chooser: random.Random, environment: Environment, common: list[str]) -> list[str]:
    possible = [name for name in [*KINDS, *common] if environment.users or name != "login"]
    return sorted(set(chooser.sample(possible, chooser.choice([1, 1, 1, 2, 4]))))


def draw_background(chooser: random.Random, environment: Environment, names: list[str], **excluded: bool) -> list[str]:
    excluded = {"compact": any(KINDS[name].needs_history for name in names), "leader": environment.members == 1, **excluded}
    chances = {"auth": 0.3, "compact": 0.25, "backup": 0.1, "leader": 0.3, "bulk": 0.6}
    return [name for name, chance in chances.items() if chooser.random() < chance and not excluded.get(name)]


def draw_burst(chooser: random.Random, environment: Environment) -> Program:
    names = draw_kinds(chooser, environment, COMMON_KINDS)
    kinds = [KINDS[name] for name in names]
    size = chooser.choice([100, 100, 100, 100, 2000, 10000, 32000, MB])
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
    background = draw_background(chooser, environment, names, backup=fills, bulk=True)
    vanish = chooser.random() < 0.2
    # 450 connections fit rusd's documented limit for 256 MiB, but twice as many do not.
    connections = chooser.choice([1, 64, 450] if vanish else [1, 1, 1, 1, 8, 64, 450])
    return Program(names, concurrency, rounds, connections, size, keys, background, 320 * MB if fills else 0, vanish)


def sustained_workers(kind: Kind, size: int, keys: int, members: int, cost: float, in_flight: float) -> int:
    """Returns as many workers as fit the given cost and bytes in flight."""
    transferred = (size + OVERHEAD) * (kind.writes + min(kind.reads, keys))
    replicated = size * kind.writes * (members - 1)
    return max(int(min(cost / kind.cost, in_flight / max(transferred, OVERHEAD), REPLICATED_IN_FLIGHT / max(replicated, 1))), 1)


def draw_sustained(chooser: random.Random, environment: Environment) -> Program:
    names = draw_kinds(chooser, environment, COMMON_SUSTAINED_KINDS)
    size = chooser.choice([100, 2000, 2000, 3000, 3000, 4000, 4000, 6000, 10000, 16000, 32000, MB])
    keys = min(LIST_KEYS, LIST_BYTES // size)
    link, reader = chooser.choice([(0, 0), (0, 0), (0, 20), (0, 50), (20, 0), (20, 0), (50, 0), (100, 0)])
    if size > 100 and any(KINDS[name].writes for name in names):
        link = link or 100      # or the faster server would have to store far more
    rate = MB / 8 * min(link or math.inf, reader or math.inf)

    # The workers fill the link for a fraction of a second, which is then a fair wait.
    in_flight = min(rate * chooser.choice([0.2, 0.5, 0.5, 0.7]), BYTES_IN_FLIGHT)
    cost = COST_IN_FLIGHT / chooser.choice([1] if link or reader else [1, 1, 2, 10])
    workers = tuple(sustained_workers(KINDS[name], size, keys, environment.members, cost / len(names), in_flight / len(names)) for name in names)

    pause = chooser.choice([1, 2, 2, 12]) if chooser.random() < 0.25 else 0     # 12 s outlasts rusd's timeouts
    # Each unread stream costs a commit and a window of data before the load starts.
    unread = chooser.choice([4, 20, 40]) if chooser.random() < 0.3 else 0
    unread = min(unread, int(SECONDS / (2 * environment.commit_seconds + WINDOW / rate)))
    # Go's client otherwise widens its windows until they hold a whole list.
    narrow = unread > 0 or any(name.endswith("-lookup") for name in names) or chooser.random() < 0.2
    # A cancelled owner would keep its lock.
    cancel = chooser.choice([0.05, 0.3]) if chooser.random() < 0.3 and "lock" not in names else 0
    background = draw_background(chooser, environment, names, backup=link > 0, bulk=link > 0 or environment.members > 1)
    # A documented limit: a compaction waits at most 10 s for a lagging watch (WATCH-32), and then ends it.
    if pause >= 10 and "compact" in background:
        background.remove("compact")
    return Program(names, sum(workers), 0, min(chooser.choice([1, 1, 1, 1, 2, 8]), sum(workers)), size, keys, background, fill=0, vanish=False,
                   seconds=max(SUSTAINED_SECONDS, pause + 3), workers=workers, idle=chooser.choice([0, 200, 64, 64]), link=link, reader=reader,
                   pause=pause, unread=unread, narrow=narrow, cancel=cancel, patient=chooser.random() < 0.5)


def draw(seed: int) -> tuple[Environment, Program]:
    chooser = random.Random(seed)
    environment = draw_environment(chooser)
    return environment, (draw_sustained if chooser.random() < 0.7 else draw_burst)(chooser, environment)
