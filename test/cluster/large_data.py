"""A node whose data are many times larger than its memory, in a memory control group that would kill it if it took more.

The buffers have half of the group's memory.  Clients load the data (values from 100 B to 1 MB), read and write at random, list keys page by page,
watch from the past, scan everything, compact, and go on after a kill.  Each answer is compared with a model.  What the processes use must stay
within the bound that the node prints at its start.

It also prints how fast a hundredth of the data is read, beside a node that has only this hundredth.

test/cluster/large_data.py
"""
from __future__ import annotations

import argparse
import collections
import os
import random
import signal
import time
from typing import Any, Dict, Iterator, List, Optional, Tuple

import pytest

from askers import Asker, Hashes
from bench.common import load
from changes import Write, Writer
from group import Group, Grouped
from highest import Highest
from model import Model, Query, record_of
from node import PATIENCE, Client, check, wait_until

pytestmark = [pytest.mark.manual, pytest.mark.plain, pytest.mark.busy, pytest.mark.disk]

UNITS = {"MiB": 1 << 20, "GiB": 1 << 30}
MIB = UNITS["MiB"]
MEAN = 108000                   # bytes of a value
HOT_VALUE = 20000
PAGE_OF_KEYS = 50
END = "b"                       # of the keys that the model knows; the others begin with "key"
ASKERS = [["range", "range", "page"], ["range", "range", "watch"], ["page"]]


def size_of(text: str) -> int:
    return int(text[:-3]) * UNITS[text[-3:]]


class Loader(Writer):
    """Writes each key once, and then keys at random."""
    deletions, at_once = 0.0, 16

    def __init__(self, count: int, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.keys = ["a/%08d" % number for number in range(count)]
        self.loaded = 0

    def draw(self) -> Write:
        if self.loaded == len(self.keys):
            return super().draw()
        self.count += 1
        self.loaded += 1
        return Write(self.count, [self.put(self.keys[self.loaded - 1])])


class Reader(Asker):
    """Asks for some neighbouring keys at a time."""
    keys: List[str] = []

    def span(self) -> Tuple[str, Optional[str]]:
        first = self.chooser.randrange(len(self.keys))
        return self.keys[first], self.chooser.choice([None, None, self.keys[min(first + 10, len(self.keys) - 1)]])

    def page(self) -> None:
        """Lists some pages, as a client that wants everything does."""
        key, revision = self.chooser.choice(self.keys), self.past()
        for _ in range(10):
            query = Query(key, END, limit=PAGE_OF_KEYS)
            reply = self.client.call("KV/Range", self.client.message("RangeRequest", revision=revision, **query.fields()))
            self.compare(query, reply, reply.header.revision, revision)
            if not reply.more or self.stopped.is_set():
                return
            key = reply.kvs[-1].key.decode() + "\0"


class Large:
    def __init__(self, args: argparse.Namespace, server: Grouped) -> None:
        self.args, self.server, self.chooser = args, server, random.Random(args.seed)
        self.model, self.hashes = Model(), Hashes()
        self.numbers = 0                            # given to writes so far

    def writer(self) -> Loader:
        loader = Loader(size_of(self.args.data) // MEAN, self.model, self.server.endpoint, random.Random(self.chooser.getrandbits(32)))
        loader.count, loader.loaded = self.numbers, len(self.model.keys)
        return loader

    def fill(self) -> None:
        """The model does not know the keys that only the measurement reads."""
        self.hot(self.server, "fill")
        client = Client(self.server.endpoint)
        self.model.revision = client.range(b"a").header.revision
        client.close()
        began, loader = time.monotonic(), self.writer()
        loader.start()
        wait_until(lambda: loader.crashed or loader.loaded == len(loader.keys), "all keys are written", 120 * PATIENCE, every=0.1)
        self.end(loader)
        took = time.monotonic() - began
        print("# %d keys in %.0f s, %.1f MB a second" % (len(loader.keys), took, size_of(self.args.data) / took / 1e6))

    def end(self, writer: Writer, *askers: Asker) -> None:
        for threads in (askers, [writer]):
            for thread in threads:
                thread.stopped.set()
            for thread in threads:
                thread.join(2 * PATIENCE)
                check(not thread.is_alive() and not thread.crashed, thread.crashed or "a client got neither an answer nor an error")
        self.numbers = writer.count

    def hot(self, server: Grouped, mode: str) -> float:
        """Reads or writes a hundredth of the data; returns how many of them in a second."""
        count = size_of(self.args.data) // 100 // HOT_VALUE
        return load(self.args, server, mode, c=4, m=8, k=count, v=HOT_VALUE, n=max(50 * count, 50000) if mode == "get" else count)["rate"]

    def measure(self) -> None:
        """The first reads bring the data into memory."""
        group = Group("alone")
        with Grouped(group, self.args.server, self.server.flags) as other:
            if group.path is not None:
                group.limit(size_of(self.args.group))
            self.hot(other, "fill")
            rates: Dict[Grouped, List[float]] = {other: [], self.server: []}
            for server in [other, self.server] * 4:
                rates[server].append(self.hot(server, "get"))
        group.remove()
        alone, beside = (max(rates[server][1:]) for server in (other, self.server))
        print("# %.0f reads a second of a hundredth of the data; %.0f in a node that has nothing else: %.2f of it (goal 0.80)" % (beside, alone, beside / alone))

    def at_random(self) -> None:
        writer = self.writer()
        Reader.keys = writer.keys
        readers = [Reader(self.model, self.hashes, self.server.endpoint, random.Random(self.chooser.getrandbits(32)), kinds) for kinds in ASKERS]
        for thread in [writer, *readers]:
            thread.start()
        writer.stopped.wait(self.args.seconds)
        written = writer.count - self.numbers       # it goes on until the slowest reader has his answer
        self.end(writer, *readers)
        done: collections.Counter[str] = sum((reader.done for reader in readers), collections.Counter())
        print("# %d writes, asked: %s" % (written, ", ".join("%s %d" % item for item in sorted(done.items()))))
        check(all(done[kind] for kinds in ASKERS for kind in kinds), "not everything was answered")

    def scan(self) -> None:
        """Reads everything in one answer."""
        client, began = Client(self.server.endpoint), time.monotonic()
        expected = iter(self.model.within("a", END, self.model.revision))
        for kv in every_key(client):
            key, record = next(expected, ("no key", None))
            check((kv.key.decode(), record_of(kv)) == (key, record), "%s is %s, not %s" % (key, record_of(kv), record))
        check(next(expected, None) is None, "keys are missing at the end")
        client.close()
        print("# everything read in %.0f s" % (time.monotonic() - began))

    def compact(self) -> None:
        client = Client(self.server.endpoint)
        client.call("KV/Compact", client.message("CompactionRequest", revision=self.model.revision, physical=True), 120 * PATIENCE)
        self.model.compact(time.monotonic(), self.model.revision)
        client.close()

    def killed(self) -> None:
        """The node is killed while clients write, and starts again."""
        writer, goal = self.writer(), self.model.revision + 500
        writer.start()
        wait_until(lambda: writer.crashed or self.model.revision > goal, "clients write", 2 * PATIENCE)
        self.server.send(signal.SIGKILL)
        self.server.process.wait()
        began = time.monotonic()
        self.server.start(10 * PATIENCE)
        print("# it serves %.1f s after the kill" % (time.monotonic() - began))
        self.end(writer)


def every_key(client: Client) -> Iterator[Any]:
    for part in client.stream("KV/RangeStream", client.message("RangeRequest", **Query("a", END).fields()), 60 * PATIENCE):
        yield from part.range_response.kvs


@pytest.fixture
def group():
    made = Group("large")
    yield made
    made.remove()


def test_large_data(program, build, seed, group):
    """DATA and GROUP are the sizes of the data and the cgroup.  Random reads and writes last for SECONDS."""
    args = argparse.Namespace(server=program, load=build + "/test/bench/load", seed=seed, data=os.environ.get("DATA") or "1GiB",
                              group=os.environ.get("GROUP") or "128MiB", seconds=float(os.environ.get("SECONDS") or 20))
    most = size_of(args.group)
    flags = ["--log-level=info", "--warning-unary-request-duration=1m", "--shared-buffers=%d" % (most // 2), "--backend-memory=%d" % (most // 4),
             "--max-connections=16", "--quota-backend-bytes=%d" % (2 * size_of(args.data))]
    if group.path is not None:
        group.limit(most)
    with Grouped(group, program, flags) as server, Highest(group.without_files) as memory:
        large = Large(args, server)
        for step in (large.fill, large.measure, large.at_random, large.scan, large.compact, large.killed, large.scan):
            step()
            print("# after %s: at most %.0f MiB of memory so far, without the page cache" % (step.__name__, memory.value / MIB), flush=True)
        print("# the node's bound is %.0f MiB, and its group has %.0f" % (server.bound() / MIB, most / MIB))
        check(memory.value <= server.bound(), "memory exceeds the bound")
