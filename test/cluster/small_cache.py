"""Torture of a cache that is much smaller than the data.  Clients write and ask for everything that a store can tell, while processes are killed and
stood still; each answer is compared with a model.

Half of the time the node has buffers of 16 MiB, then of 8 MiB.  The data are several times larger.  At the end all keys are compared, the same after a
restart and in a node that was made from a snapshot.  Then pages of the stopped node's file are damaged: an answer is right, or it is an error.

test/cluster/small_cache.py
"""
from __future__ import annotations

import argparse
import collections
import os
import random
import re
import subprocess
import threading
import time
from typing import Callable, Dict, List, Optional

import pytest

from askers import ENDED, Asker, Hashes, difference
from changes import Writer
from highest import Highest
from kills import ESSENTIAL, injection_points, kill_something
from model import Model, Query, answer_of
from node import PATIENCE, SLOW_DISK, Client, Failure, Node, check, error_of, standing_still, wait_until

pytestmark = [pytest.mark.slow, pytest.mark.inject, pytest.mark.busy, pytest.mark.dedicated, pytest.mark.disk]

MIB = 1 << 20
FLAGS = ["--log-level=info", "--warning-unary-request-duration=1m"]
# MiB of buffers, and how often a checkpoint is made for another reason than that they are full.
SIZES = [(16, "1s"), (8, "10m")]
ASKERS = [["range", "transaction", "hash"], ["range", "watch"], ["slow_range", "slow_snapshot"], ["slow_range", "range"], ["compact", "compact", "defragment"]]
FILLED = 300                    # revisions before anybody asks
STANDS = (0.1, 0.6)             # seconds that a process stands still
STOPS, READING = 8, 0.05        # how many readers are stopped, and in how many seconds after they have begun
OVERWRITTEN = 200               # revisions until they go on: 20 MB
# Seconds for a request that reads the whole history.  In the end that has 200 MB, and other tests may keep the disk busy.
ALL_READ = 5 * PATIENCE
PAGE, LEAF, OVERFLOW = 8192, 1, 3
OVERSHOOT = 4 * MIB             # what is being applied may need more than the buffers have left
# A long answer may have begun when the damage is met.
DAMAGED = [("DATA_LOSS", "stored data is damaged"), ("INTERNAL", "Received RST_STREAM with error code 2")]
ALL = Query("a", "")


def frames_memory(server: Node) -> Optional[int]:
    """Returns the bytes of memory that the page frames have, or None if that cannot be seen now."""
    for pid in server.of_kind("checkpointer"):
        try:
            with open("/proc/%d/maps" % pid) as f:
                place = next((line.split()[0] for line in f if "/memfd:rusd-pages" in line), None)
            return place and os.stat("/proc/%d/map_files/%s" % (pid, place)).st_blocks * 512
        except OSError:
            pass
    return None


class Troubles:
    """What happens to the processes of the node."""

    def __init__(self, server: Node, chooser: random.Random) -> None:
        self.server, self.chooser, self.clock = server, chooser, threading.Event()

    def all(self) -> List[Callable[[], str]]:
        """Each kind once, in an order drawn by lot."""
        points = injection_points()
        found: List[Callable[[], str]] = [lambda kind=kind: self.kill(kind) for kind in ESSENTIAL + ["backend", "postmaster", "all"]]
        found += [lambda kind=kind: self.stand(kind) for kind in ESSENTIAL + ["backend"] * 8]
        found += [lambda point=point: self.kill("point", point) for point in points]
        found += [lambda point=point: self.wait_at(point) for point in points]
        self.chooser.shuffle(found)
        return found

    def kill(self, kind: str, *points: str) -> str:
        done = kill_something(self.server, self.chooser, list(points), True, kind)
        if self.server.process.poll() is not None:
            self.server.start()
        return "killed " + done.split("=")[0]

    def pause(self) -> None:
        self.clock.wait(self.chooser.uniform(*STANDS))

    def stand(self, kind: str) -> str:
        """A process stands still at any instruction, and goes on."""
        pids = self.server.of_kind(kind)
        if pids:
            with standing_still(self.chooser.choice(pids)):
                self.pause()
        return "stopped " + kind

    def wait_at(self, point: str) -> str:
        self.server.inject(point + "=wait")
        self.pause()
        self.server.inject("")
        return "waited at " + point


class Torture:
    def __init__(self, args: argparse.Namespace, server: Node) -> None:
        self.args, self.server, self.chooser = args, server, random.Random(args.seed)
        self.model, self.hashes, self.troubles = Model(), Hashes(), Troubles(server, self.chooser)
        self.memory: Dict[int, int] = {}            # the most that the frames had, by size of the buffers
        self.done: collections.Counter[str] = collections.Counter()
        self.numbers = 0                            # given to writes so far
        self.askers: List[Asker] = []
        self.writer: Optional[Writer] = None

    def drawn(self) -> random.Random:
        """Returns the lots of one client."""
        return random.Random(self.chooser.getrandbits(32))

    def write(self) -> None:
        self.writer = Writer(self.model, self.server.endpoint, self.drawn())
        self.writer.count = self.numbers
        self.writer.start()

    def begin(self) -> None:
        self.write()
        self.askers = [Asker(self.model, self.hashes, self.server.endpoint, self.drawn(), kinds) for kinds in ASKERS]
        wait_until(lambda: self.model.revision > FILLED or self.writer.crashed, "there are data")
        for asker in self.askers:
            asker.start()

    def alive(self) -> None:
        crashed = [thread.crashed for thread in [self.writer, *self.askers] if thread.crashed]
        check(not crashed, "\n".join(crashed))

    def goes_on(self, after: str) -> None:
        """Waits until clients write again."""
        goal = self.model.revision + 20

        def further() -> bool:
            self.alive()
            check(self.server.process.poll() is None, "the node ended with status %s after: %s" % (self.server.process.returncode, after))
            return self.model.revision >= goal
        wait_until(further, "clients write after: " + after)

    def missing(self) -> List[str]:
        """Returns the kinds of requests that nobody has got an answer to so far."""
        self.alive()
        done = sum((asker.done for asker in self.askers), self.done)
        return sorted({kind for kinds in ASKERS for kind in kinds if not done[kind]}) + ["a hash again"] * (self.hashes.again == 0)

    def run(self, size: int, interval: str, troubles: List[Callable[[], str]]) -> None:
        """Starts the node with buffers of so many MiB, fills it, and makes trouble."""
        self.server.flags = FLAGS + ["--shared-buffers=%dMiB" % size, "--checkpoint-interval=" + interval]
        self.server.start()
        self.begin()
        self.goes_on("its start")
        with Highest(lambda: frames_memory(self.server)) as memory:
            for trouble in troubles:
                done = trouble()
                print("# %.1f %s, revision %d, %.1f MiB" % (time.monotonic(), done, self.model.revision, memory.value / MIB), flush=True)
                self.goes_on(done)
            try:
                # A slow snapshot takes many seconds, and is drawn by lot.
                wait_until(lambda: not self.missing(), "every kind of request is answered", ALL_READ)
            except Failure:
                raise Failure("never answered: %s; %d hashes" % (self.missing(), len(self.hashes.known))) from None
            self.end()
        if memory.value:
            self.memory[size] = memory.value
        self.compare(self.server)
        self.server.stop()
        check(not self.server.logged("damaged") and not self.server.logged("corrupt"), "the log reports corruption")

    def end(self) -> None:
        for asker in self.askers:
            asker.stopped.set()
        for asker in self.askers:
            asker.join(ALL_READ)
        self.writer.stopped.set()
        self.writer.join(PATIENCE)
        self.alive()
        check(not any(thread.is_alive() for thread in [self.writer, *self.askers]), "a client got neither an answer nor an error")
        for asker in self.askers:
            self.done.update(asker.done)
        self.numbers, self.askers = self.writer.count, []
        print("# revision %d, %d writes, connections lost %d times; asked: %s; %d hashes seen again" % (
            self.model.revision, self.writer.count, self.writer.lost, ", ".join("%s %d" % item for item in sorted(self.done.items())), self.hashes.again))

    def abandon(self) -> None:
        """After a failure, no thread may run on into the next test."""
        for asker in self.askers:
            asker.stopped.set()
        if self.writer:
            self.writer.abandon()
        for thread in [self.writer, *self.askers]:
            if thread and thread.is_alive():
                thread.join(PATIENCE)

    def compare(self, server: Node) -> None:
        """All keys, at the newest revision and at two of the past; and a hash of everything."""
        client = Client(server.endpoint)
        compacted = max(2, self.model.compacted(time.monotonic()))
        for revision in [self.model.revision, compacted, self.chooser.randint(compacted, self.model.revision)]:
            got, expected = answer_of(client.range(b"a", b"\0", ALL_READ, revision=revision)), self.model.answer(ALL, revision)
            check(got == expected, "revision %d: %s" % (revision, got != expected and difference(got, expected)))
            self.hashes.tell(client.hash(revision, ALL_READ))
        client.close()

    # ---- afterwards ----

    def bounded(self) -> None:
        for size, memory in self.memory.items():
            print("# buffers of %d MiB: the frames had %.1f" % (size, memory / MIB))
        check(all(memory <= size * MIB + OVERSHOOT for size, memory in self.memory.items()), "that is too much")
        if not self.memory:
            pytest.skip("all other checks passed, but the memory of the frames cannot be seen without root")

    def single_pages(self) -> None:
        """After a start the applier finds its pages in the data file.  The kernel must not read others around them."""
        self.server.start()
        with open("/proc/%d/smaps" % self.server.of_kind("applier")[0]) as f:
            flags = re.findall(r"/data\.\d+\n(?:.*\n)*?VmFlags:(.*)", f.read())
        self.server.stop()
        check(bool(flags) and all("rr" in line.split() for line in flags), "its mappings of the data file have the flags %s" % flags)

    def stopped_readers(self) -> None:
        """A backend is stopped while it reads everything.  It goes on when several times the buffers have been written, and its page frames with them."""
        self.server.start()
        outcomes = collections.Counter()
        client, reader = self.reader()
        self.write()
        for _ in range(STOPS):
            call = client.begin("KV/Range", client.message("RangeRequest", **ALL.fields()), ALL_READ)
            self.troubles.clock.wait(self.chooser.random() * READING)
            with standing_still(reader):
                goal = self.model.revision + OVERWRITTEN
                wait_until(lambda: self.writer.crashed or self.model.revision > goal, "clients write while a reader stands still")
            error = error_of(call.result)
            outcomes[error and error[0]] += 1
            if error is not None and error[0] == "UNAVAILABLE":         # it stood still for so long that it was killed
                client.close()
                client, reader = self.reader()
                continue
            check(error in [None, *ENDED], "the reader got %s" % (error,))
            if error is None:
                revision = call.result().header.revision
                self.model.reach(revision)
                got, expected = answer_of(call.result()), self.model.answer(ALL, revision)
                check(got == expected, "revision %d: %s" % (revision, got != expected and difference(got, expected)))
        client.close()
        self.end()
        self.server.stop()
        print("# %d readers were stopped: %s" % (STOPS, ", ".join("%d %s" % (count, what or "got their answer") for what, count in outcomes.items())))

    def reader(self) -> tuple[Client, int]:
        """A connection that can take a whole answer, and the process that serves it."""
        before = set(self.server.of_kind("backend"))
        client = Client(self.server.endpoint, window=1 << 30)
        client.range(b"a")
        pid, = set(self.server.of_kind("backend")) - before
        return client, pid

    def restored(self) -> None:
        """A snapshot has all data, and a node that is made from it too."""
        self.server.start()
        self.compare(self.server)
        saved, data = (os.path.join(self.server.directory, name) for name in ("saved", "restored"))
        for words in (["--endpoints", self.server.endpoint, "--command-timeout=%ds" % ALL_READ, "snapshot", "save", saved], ["snapshot", "restore", saved, "--data-dir", data]):
            done = subprocess.run([self.args.ctl, *words], capture_output=True, text=True, timeout=ALL_READ)
            check(done.returncode == 0, "%s: %s" % (" ".join(words), done.stderr))
        with Node(self.args.server, self.server.flags, start=False) as other:
            os.rename(data, other.data)
            other.start()
            self.compare(other)
        self.server.stop()

    def damaged(self) -> None:
        """Pages of values and leaves are damaged.  Keys that need them give an error, all others are right, and after the repair all are.

        The leaf with the members stays whole.  Without it a node does not start, and that is right.  The first leaf with keys is always hit."""
        name, = (name for name in os.listdir(self.server.stored) if re.fullmatch(r"data\.\d+", name))
        before = {}                                 # {place of a byte: (what it was, the page with the damage)}
        with open(os.path.join(self.server.stored, name), "r+b") as f:
            size, first = os.fstat(f.fileno()).st_size, min(self.model.state).encode()
            pages = {number: first in page for number in range(size // PAGE) if is_of_clients(page := f.read(PAGE), number)}
            for number in {*self.chooser.sample(list(pages), len(pages) // 20), *(number for number in pages if pages[number])}:
                at = number * PAGE + self.chooser.randrange(PAGE)
                f.seek(at)
                byte = f.read(1)
                f.seek(at)
                f.write(bytes([byte[0] ^ 1 << self.chooser.randrange(8)]))
                f.seek(number * PAGE)
                before[at] = byte, f.read(PAGE)
        self.start_damaged()
        wrong = self.read_each()
        print("# %d pages of %d damaged, %d keys of %d cannot be read" % (len(before), len(pages), wrong, len(self.model.state)))
        check(wrong > 0, "no key was hit")
        self.server.stop()
        with open(os.path.join(self.server.stored, name), "r+b") as f:
            for at, (byte, page) in before.items():
                f.seek(at // PAGE * PAGE)
                if f.read(PAGE) == page:            # else the node has written another page there, or shortened the file
                    f.seek(at)
                    f.write(byte)
        self.server.start()
        check(self.read_each() == 0, "keys cannot be read after the repair")

    def start_damaged(self) -> None:
        """Looks only at the log, because /health reads a key, which may be lost."""
        def starts() -> int:
            return sum("ready to serve client requests" in line for line in self.server.log())
        before = starts()
        self.server.launch()
        wait_until(lambda: starts() > before, "the node serves", SLOW_DISK)

    def read_each(self) -> int:
        """Compares each key.  Returns how many give an error that names the damage."""
        client, wrong, now = Client(self.server.endpoint).connect(), 0, self.model.revision
        calls = {key: client.begin("KV/Range", client.message("RangeRequest", key=key.encode(), revision=now), ALL_READ) for key in self.model.state}
        for key, call in calls.items():
            error = error_of(call.result)
            if error is None:
                got, expected = answer_of(call.result()), self.model.answer(Query(key), now)
                check(got == expected, "%s: %s" % (key, got != expected and difference(got, expected)))
            else:
                check(error in DAMAGED, "%s: %s" % (key, error))
                wrong += 1
        client.close()
        return wrong


def is_of_clients(page: bytes, number: int) -> bool:
    """Does the page have keys or values of clients (doc/internals/formats/pages.md)?  Perhaps nothing was ever written there."""
    kind = int.from_bytes(page[4:6], "little") if int.from_bytes(page[8:16], "little") == number else 0
    return kind == OVERFLOW or (kind == LEAF and b"cluster-version" not in page)


def test_small_cache(options):
    with Node(options.server, start=False) as server:
        torture = Torture(options, server)
        troubles = torture.troubles.all()
        try:
            for turn, (size, interval) in enumerate(SIZES):
                torture.run(size, interval, troubles[turn::len(SIZES)])
            torture.single_pages()
            torture.stopped_readers()
            torture.restored()
            torture.damaged()
        finally:
            torture.abandon()
    torture.bounded()
