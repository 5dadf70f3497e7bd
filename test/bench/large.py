"""Data that far exceed the memory: reads at random, lists, both also at an old revision, and puts.

Each server runs alone in a control group, so nearly every request has to read from the disk.  That needs root.

test/bench/large.py
"""
from __future__ import annotations

import argparse
from collections.abc import Iterator
from typing import NamedTuple

from common import ETCD, Writing, load, pause, sized
from group import Group, Grouped
from node import Client, check
from scale import device_bytes
from sustained import KEY
from table import Row, beside

MEMORY = 256 << 20
BUFFERS = ["--shared-buffers=%d" % (MEMORY // 4), "--backend-memory=%d" % (MEMORY // 8), "--max-connections=16"]
# etcd keeps the last entries of its log in memory.  With its defaults those of large values alone exceed the limit.
FEW_ENTRIES = ["--snapshot-count=200", "--snapshot-catchup-entries=100"]
FLAGS = ["--log-level=error", "--quota-backend-bytes=%d" % (8 << 30)]
SECONDS = 6                     # of each kind of request


class Shape(NamedTuple):
    keys: int
    value: int                  # bytes
    page: int                   # keys in a page of a list


SHAPES = (Shape(400000, 1500, 500), Shape(10000, 60000, 20))

# For written(): data files of three times the limit.  etcd's key index must fit it, at up to 500 bytes per key.
WRITTEN_MEMORY = 192 << 20
WRITTEN_KEYS = 300000
WRITTEN_VALUE = 1900
WRITTEN_SECONDS = 10
# With FEW_ENTRIES, etcd's frequent snapshots would add to the bytes that it writes.
SOME_ENTRIES = ["--snapshot-count=2000", "--snapshot-catchup-entries=1000"]


def grow_old(args: argparse.Namespace, server: Grouped, shape: Shape) -> int:
    """Puts each key, and then as many at random.  Returns the revision between the two."""
    options = {"c": 4, "m": 8 if shape.value > 10000 else 100, "k": sized(args, shape.keys), "v": shape.value}
    load(args, server, "fill", **options)
    client = Client(server.endpoint)
    revision = client.range(b"key", count_only=True).header.revision
    client.close()
    load(args, server, "put", n=options["k"], **options)
    return revision


def read_from_disks() -> int:
    with open("/proc/vmstat") as f:
        return 1024 * int(dict(line.split() for line in f)["pgpgin"])


def rates(args: argparse.Namespace, server: Grouped, shape: Shape, old: int) -> dict[str, float]:
    """The first seconds of each kind of request are not counted: the cache still has what the one before has read."""
    def client(mode: str, **options: int) -> Writing:
        return Writing(args, server, mode, **{"k": sized(args, shape.keys), "v": shape.value, "c": 4, "m": 4, **options})

    def measure(what: str, asking: Writing) -> None:
        asking.during(SECONDS / args.divide / 2)
        before = read_from_disks()
        done = asking.during(SECONDS / args.divide)
        found[what] = done["rate"]
        print("        %-32s %9.1f /s   %8.0f kB from the disk for each" % (what, done["rate"], (read_from_disks() - before) / 1e3 / max(done["requests"], 1)), flush=True)
        asking.stop()

    found: dict[str, float] = {}
    pages = {"c": 1, "m": 1, "l": shape.page}
    measure("gets", client("get"))
    measure("gets at an old revision", client("get", R=old))
    measure("pages", client("list", **pages))
    measure("pages at an old revision", client("list", R=old, **pages))
    measure("puts", client("put"))
    lister = client("list", R=old, **pages)
    measure("puts beside old pages", client("put"))
    lister.stop()
    return found


def measured(args: argparse.Namespace, name: str, program: str, shape: Shape) -> dict[str, float]:
    group = Group("large")
    check(group.path is not None, "no control group can be made: that needs root")
    print("    " + name)
    try:
        with Grouped(group, program, FLAGS + (BUFFERS if name != ETCD or args.rival_part == 1 else FEW_ENTRIES)) as server:
            old = grow_old(args, server, shape)
            server.stop()
            group.limit(MEMORY)
            server.start()
            return rates(args, server, shape, old)
    finally:
        group.remove()


def large(args: argparse.Namespace) -> Iterator[Row]:
    for shape in SHAPES:
        print("%d keys with values of %d bytes and as many changes, in %d MiB; pages of %d keys:" % (sized(args, shape.keys), shape.value, MEMORY >> 20, shape.page))
        ours, theirs = (measured(args, name, program, shape) for name, program in (("rusd", args.server), (ETCD, args.etcd)))
        for what, rate in ours.items():
            yield beside("values of %d bytes on the disk: %s a second" % (shape.value, what), rate, theirs[what], least=1)


def random_puts(args: argparse.Namespace, program: str, flags: list[str]) -> dict[str, float]:
    """The limit applies from the start, so rusd derives its default buffer sizes from it."""
    options = {"c": 4, "m": 100, "k": sized(args, WRITTEN_KEYS), "v": WRITTEN_VALUE}
    with Group("written") as group:
        check(group.path is not None, "cannot create a cgroup: that needs root")
        group.limit(WRITTEN_MEMORY)
        with Grouped(group, program, FLAGS + flags) as server:
            load(args, server, "fill", **options)
            before = device_bytes(server)
            client = Writing(args, server, **options)
            pause(sized(args, WRITTEN_SECONDS))
            found = client.stop()
            total = device_bytes(server) - before
    return {"puts per second": found["requests"] / found["seconds"],
            "bytes written per byte put": total / found["requests"] / (KEY + WRITTEN_VALUE)}


def written(args: argparse.Namespace) -> Iterator[Row]:
    """Rate and write amplification of random puts.  The device counts the writes of the whole machine."""
    print("Random puts to %d keys with values of %d bytes, in %d MiB" % (sized(args, WRITTEN_KEYS), WRITTEN_VALUE, WRITTEN_MEMORY >> 20))
    ours = random_puts(args, args.server, [])
    theirs = random_puts(args, args.etcd, [] if args.rival_part == 1 else SOME_ENTRIES)
    for what, goal in (("puts per second", {"least": 1}), ("bytes written per byte put", {"most": 1})):
        yield beside(what, ours[what], theirs[what], **goal)
