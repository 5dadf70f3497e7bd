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
IDLE_STREAMS_PER_MIB = 20       # of a member's memory, as reference/memory.md promises
TOKEN_STREAMS_PER_MIB = 15      # the same with authentication
IDLE_STREAMS_MAX = 10000
DUMP_BYTES = 3 * MB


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
RANGE_STREAMS = {"list-stream", "stream-lookup"}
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
    idle_streams: int = 0       # watches on the first connection, each on its own stream
    proxy: bool = False         # the clients share the connections of an HTTP/2 proxy
    physical: bool = False      # compactions wait for the removal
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
    backlog: float = 0          # seconds for which the workers fill the link, if that is long
    dump: int = 0               # bytes of the list that the operation "dump" reads
    slow: int = 0               # lists on the first connection that are read steadily, but slowly
    disk_mib: int = 0           # of the data directory; 0: no limit

    def without_idle(self) -> Program:
        return self._replace(idle=0, idle_streams=0)

    def __str__(self) -> str:
        load = "%s for %d s" % (" + ".join("%d x %s" % pair for pair in zip(self.workers, self.kinds)), self.seconds) if self.seconds else \
            "%s, %d at once x %d" % ("+".join(self.kinds), self.concurrency, self.rounds)
        parts = [load, "%d connection%s" % (self.connections, "s"[:self.connections > 1]), self.idle and "%d idle" % self.idle, "%d B values" % self.size,
                 self.link and "link of %d Mbit/s" % self.link, self.reader and "reading %d Mbit/s" % self.reader, self.pause and "pausing %d s" % self.pause,
                 self.unread and "%d unread streams" % self.unread, self.narrow and "narrow windows", self.cancel and "cancelling %d%%" % (100 * self.cancel),
                 self.idle_streams and "%d idle streams" % self.idle_streams, self.slow and "%d slow streams" % self.slow, self.proxy and "through a proxy",
                 self.disk_mib and "disk of %d MiB" % self.disk_mib, self.physical and "physical compactions",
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


def idle_most(environment: Environment) -> int:
    """Returns a number of connections that is within rusd's documented limit."""
    return {256: 200, 512: 400}.get(environment.memory_mib, 900)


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
    unread = chooser.choice([4, 20, 40, 300]) if chooser.random() < 0.3 else 0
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
                   seconds=max(SUSTAINED_SECONDS, pause + 3), workers=workers, idle=chooser.choice([0, 64, 200, idle_most(environment)]), link=link, reader=reader,
                   pause=pause, unread=unread, narrow=narrow, cancel=cancel, patient=chooser.random() < 0.5)


def with_workers(program: Program, **counts: int) -> Program:
    workers = {**dict(zip(program.kinds, program.workers)), **counts}
    return program._replace(kinds=list(workers), workers=tuple(workers.values()), concurrency=sum(workers.values()))


def on_slow_link(chooser: random.Random, program: Program) -> Program:
    """Leaves the link to the workers that the caller adds, and a few of the others."""
    size = chooser.choice([6000, 10000])
    return program._replace(link=chooser.choice([30, 50]), reader=0, pause=0, seconds=SUSTAINED_SECONDS, connections=1, size=size, keys=LIST_KEYS,
                            workers=(1,) * len(program.kinds), unread=min(program.unread, 20),
                            background=[name for name in program.background if name not in ("backup", "bulk")])


def with_long_lists(chooser: random.Random, environment: Environment, program: Program) -> Program:
    program, lists = on_slow_link(chooser, program), chooser.choice([8, 12])
    return with_workers(program, dump=lists, get=1)._replace(idle=idle_most(environment), dump=DUMP_BYTES, backlog=lists * DUMP_BYTES / (program.link * MB / 8))


def with_backlog(chooser: random.Random, program: Program) -> Program:
    """The responses to writes compete with seconds of gets, and with compactions."""
    program, seconds = on_slow_link(chooser, program), chooser.choice([2, 3])
    program = with_workers(program, get=int(seconds * program.link * MB / 8 / program.size), delete=20)
    if not any(KINDS[name].needs_history for name in program.kinds):
        program = program._replace(background=sorted({*program.background, "compact"}), physical=True)
    return program._replace(backlog=seconds)


def with_slow_streams(chooser: random.Random, program: Program) -> Program:
    if program.link or program.reader or program.size * program.keys < 4 * WINDOW:
        return program
    # A documented limit: further RangeStreams wait while 224 keep a snapshot.
    slow = 60 if RANGE_STREAMS & set(program.kinds) else chooser.choice([60, 260, 260])
    return with_workers(program, list=1)._replace(slow=slow, unread=0, narrow=True)


def with_small_disk(environment: Environment, program: Program) -> Program:
    """The disk is in memory, and the quota leaves no room for the workers' writes."""
    if environment.members > 1 or environment.memory_mib in (256, 512) or environment.sync_ms > 10:
        return program
    return with_workers(program._replace(kinds=[], workers=()), get=4)._replace(
        disk_mib=128, background=["churn"], seconds=2 * SUSTAINED_SECONDS, connections=1, link=0, reader=0, pause=0, unread=0, narrow=True)


def draw_idle_streams(chooser: random.Random, environment: Environment, program: Program) -> Program:
    per_mib = TOKEN_STREAMS_PER_MIB if environment.users else IDLE_STREAMS_PER_MIB
    most = min(per_mib * environment.memory_mib or math.inf, IDLE_STREAMS_MAX)
    # Connections and unread streams take from the same memory.
    if program.vanish or program.fill or program.connections > 8 or program.unread > 40:
        return program
    return program._replace(idle_streams=int(most * chooser.choice([0.3, 0.45, 0.7, 1])), idle=min(program.idle, 64))


def with_crowd(chooser: random.Random, environment: Environment, program: Program) -> Program:
    """Many writes or unread responses need memory next to idle streams."""
    size, workers = chooser.choice([(100, {"put": 1500}), (8000, {"stream-lookup": 32})])
    program = with_workers(program._replace(kinds=[], workers=()), **workers)
    return draw_idle_streams(chooser, environment, program._replace(size=size, keys=LIST_KEYS, connections=1, link=0, reader=0, unread=0, narrow=size > 100))


def draw_obstacle(chooser: random.Random, environment: Environment, program: Program) -> Program:
    """Adds something that lasts, which the other calls must not wait for."""
    return chooser.choice([with_long_lists(chooser, environment, program), with_backlog(chooser, program), with_slow_streams(chooser, program),
                           with_small_disk(environment, program), *2 * [with_crowd(chooser, environment, program)]])


def draw(seed: int) -> tuple[Environment, Program]:
    chooser = random.Random(seed)
    environment = draw_environment(chooser)
    program = (draw_sustained if chooser.random() < 0.7 else draw_burst)(chooser, environment)
    # A documented limit: a physical compaction waits at most 1 s for a lagging watch.
    if "compact" in program.background and not program.pause and chooser.random() < 0.5:
        program = program._replace(physical=True)
    if program.seconds and chooser.random() < 0.6:
        program = draw_obstacle(chooser, environment, program)
    if chooser.random() < 0.3:
        program = draw_idle_streams(chooser, environment, program)
    # The proxy has no TLS, hides the errors that renew a token, and reads ahead of a slow client.
    if not (environment.tls or environment.users or program.vanish or program.narrow or program.reader or program.pause) and chooser.random() < 0.5:
        program = program._replace(proxy=True)
    return environment, program
