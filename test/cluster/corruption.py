"""The corruption matrix: any fault in one file of one member heals without a command.

A cell is named cluster/role/state/file/fault, such as three/leader/running/leaf/bit.  Each one checks
that the member reports the fault and its repair, that a further scrub finds nothing, that no response
is wrong, that no acknowledged write is lost, and that the other members serve.  The time to heal is
printed, not asserted.

The corrupt member scrubs once per second instead of once per day, and has no limit on repairs.

CELLS=all, CELLS=sample or CELLS=REGEX selects cells regardless of their tier.

test/cluster/corruption.py
"""
from __future__ import annotations

import contextlib
import itertools
import os
import random
import re
import struct
import subprocess
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

import pytest

from cluster import ELECTION_MS, Cluster, Member
from node import Client, check, error_of, kill_together, wait_until
from tiers import TIERS
from witnesses import give_witness, wait_well

pytestmark = pytest.mark.plain

PACE = 0.1
SEGMENT, PAGE, BLOCK = 1 << 20, 8192, 4096
COMPARE_VALUE = 3
FLAGS = ["--wal-segment-size=%d" % SEGMENT, "--max-request-bytes=262144"]
VICTIM_FLAGS = ["--scrub-interval=1s", "--repair-count-reset=9999999999"]
STATIC = {b"static/%03d" % n: b"%03d" % n * 60 for n in range(300)}
# The label under which the member counts a fault in each file.
FILES = {"wal-middle": "wal", "wal-end": "wal", "wal-state": "wal-state", "leaf": "data", "root": "data",
         "map": "map", "control": "control", "version": "version"}
FAULTS = ("bit", "zeros", "junk", "truncated", "missing")
SAMPLE = ("three/leader/running/leaf/bit", "three/follower/stopped/wal-end/zeros", "three/follower/running/control/missing",
          "three/leader/running/wal-middle/bit", "witness/leader/stopped/root/junk")


class Cell(NamedTuple):
    cluster: str
    role: str
    state: str
    file: str
    fault: str


class Target(NamedTuple):
    path: Path
    offset: int     # of the bit to flip, and where a truncated file ends
    block: range    # what zeros and junk overwrite


# ---- faults ----

def newest_copy(content: bytes, field: int) -> int:
    """Returns the offset of the copy that has the higher number at this offset."""
    return max((0, BLOCK), key=lambda copy: struct.unpack_from("<Q", content, copy + field))


def checkpoint_target(stored: Path, file: str) -> Target:
    """See doc/internals/formats/control.md and pages.md."""
    control = (stored / "control").read_bytes()
    record = newest_copy(control, 16)
    (page,) = struct.unpack_from("<Q", control, record + 1120)
    which, _, _, generation = struct.unpack_from("<IIQQ", control, record + 1240)
    if file == "control":
        return Target(stored / "control", record + 100, range(record, record + BLOCK))
    if file == "map":
        return Target(stored / ("map.%d.%d" % (generation, which)), 24, range(BLOCK))
    path = stored / ("data.%d" % generation)
    data = path.read_bytes()
    check(data[page * PAGE + 4] == 2, "the root is not an inner page")
    while file == "leaf" and data[page * PAGE + 4] == 2:
        (cells,) = struct.unpack_from("<H", data, page * PAGE + 6)
        (cell,) = struct.unpack_from("<H", data, page * PAGE + 32 + cells // 2 * 8 + 4)
        (page,) = struct.unpack_from("<Q", data, page * PAGE + cell)
    return Target(path, page * PAGE + PAGE - 9, range(page * PAGE, page * PAGE + BLOCK))


def wal_target(stored: Path, marker: bytes) -> Target | None:
    """Returns the place of a write once wal/state covers it.  Until then a fault looks like a torn write."""
    state = (stored / "wal" / "state").read_bytes()
    (flushed,) = struct.unpack_from("<Q", state, newest_copy(state, 24) + 24)
    for path in stored.glob("wal/0*"):
        with contextlib.suppress(FileNotFoundError):
            offset = path.read_bytes().find(marker)
            if offset >= 0 and int(path.name[:16], 16) * SEGMENT + offset < flushed:
                start = offset - offset % 512
                return Target(path, offset, range(start, min(start + BLOCK, SEGMENT)))
    return None


def find_target(stored: Path, file: str, marker: bytes) -> Target:
    if file == "version":
        return Target(stored / "RUSD_VERSION", 1, range(3))
    if not file.startswith("wal"):
        return checkpoint_target(stored, file)
    target = wait_until(lambda: wal_target(stored, marker), "wal/state covers the write", every=PACE)
    if file == "wal-state":
        path = stored / "wal" / "state"
        return Target(path, newest_copy(path.read_bytes(), 24) + 26, range(2 * BLOCK))
    return target


def corrupt(target: Target, fault: str) -> None:
    if fault == "missing":
        target.path.unlink()
    elif fault == "truncated":
        os.truncate(target.path, target.offset)
    else:
        with target.path.open("r+b") as file:
            if fault == "bit":
                os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, target.offset)[0] ^ 1]), target.offset)
            else:
                length = len(target.block)
                os.pwrite(file.fileno(), bytes(length) if fault == "zeros" else random.Random(1).randbytes(length), target.block.start)


# ---- a cluster and its clients ----

def counts(member: Member) -> dict[str, float]:
    """Returns the metrics about corruption that are not 0, or none while the member restarts."""
    try:
        page = member.get("/metrics", 5)[1]
    except OSError:
        return {}
    found = re.findall(r"^(rusd_(?:corruptions|repairs|condition|scrub_completed)\S*) (\S+)$", page, re.M)
    return {name: float(value) for name, value in found if float(value)}


class Site:
    """The victim is always m0.  `acknowledged` has every key that must exist."""

    def __init__(self, program: str, kind: str, stack: contextlib.ExitStack) -> None:
        share = stack.enter_context(tempfile.TemporaryDirectory(prefix="rusd-witness."))
        self.kind = kind
        self.cluster = stack.enter_context(Cluster(program, 3 if kind == "three" else 2, flags=FLAGS, election_ms=ELECTION_MS))
        self.victim, self.other = self.cluster.members["m0"], self.cluster.members["m1"]
        self.victim.flags += VICTIM_FLAGS
        self.cluster.start()
        self.cluster.all_write(b"k")
        if kind == "witness":
            give_witness(self.cluster, "file://" + share)
        self.writer = stack.enter_context(contextlib.closing(Client(self.other.endpoint)))
        self.acknowledged: dict[bytes, bytes] = {}
        self.numbers = itertools.count()
        for key, value in STATIC.items():
            self.put(key, value)

    def put(self, key: bytes, value: bytes) -> None:
        wait_until(lambda: error_of(self.writer.put, key, value, 5) is None, "the other members accept a write", every=PACE)
        self.acknowledged[key] = value

    def write(self) -> bytes:
        number = next(self.numbers)
        self.put(b"written/%06d" % number, b"<marker %d>" % number)
        return b"<marker %d>" % number

    def reads_all(self, member: Member, timeout: float) -> bool:
        """A linearizable read may fail, but must not be wrong.  An old channel would take seconds to reconnect."""
        with contextlib.closing(Client(member.endpoint)) as client:
            try:
                kvs = client.range(b"static/", b"x", timeout).kvs
            except client.grpc.RpcError:
                return False
        check({kv.key: kv.value for kv in kvs} == self.acknowledged, "a response is wrong, or an acknowledged write is lost")
        return True

    def prepare(self, role: str) -> None:
        """After a restart the victim's pages are only in its data file, and its counters are 0."""
        old = self.writer.message("DeleteRangeRequest", key=b"written/", range_end=b"written0")
        wait_until(lambda: error_of(self.writer.call, "KV/DeleteRange", old) is None, "old keys are deleted", every=PACE)
        self.acknowledged = dict(STATIC)
        wait_until(lambda: self.reads_all(self.victim, 5), "the victim has caught up", every=PACE)
        self.victim.stop()
        self.victim.start()
        self.cluster.lead("m0" if role == "leader" else "m1")
        if self.kind == "witness":
            wait_well(self.cluster)
        check(not any("corruptions" in name for name in counts(self.victim)), "a healthy member reports corruption")

    def fill_segment(self) -> None:
        """Failed transactions fill the WAL, but not the store."""
        request = self.writer.message("TxnRequest", compare=[{"key": b"k", "target": COMPARE_VALUE, "value": b"?" * 220000}],
                                      success=[{"request_put": {"key": b"k"}}])
        for _ in range(5):
            wait_until(lambda: error_of(self.writer.call, "KV/Txn", request) is None, "the WAL is filled", every=PACE)


# ---- a cell ----

def is_healed(site: Site, label: str) -> bool:
    """After a repair, wal-corrupt lingers for some seconds to keep leadership away from the disk."""
    check(site.victim.process.poll() is None, "the corrupt member has stopped")
    seen = counts(site.victim)
    found = {name.replace("corruptions", "repairs"): value for name, value in seen.items() if "corruptions" in name}
    return ('rusd_repairs_total{file="%s"}' % label in found and all(seen.get(name) == value for name, value in found.items())
            and not any("condition" in name and "wal-corrupt" not in name for name in seen))


def run_cell(site: Site, cell: Cell, ctl: str) -> float:
    """Returns the time from the fault, or from the start after it, until the member is healed."""
    victim, label = site.victim, FILES[cell.file]
    site.prepare(cell.role)
    marker = site.write()
    if cell.file == "wal-middle":
        site.fill_segment()
        find_target(Path(victim.stored), cell.file, site.write())
    target = find_target(Path(victim.stored), cell.file, marker)
    if cell.state == "stopped":
        kill_together([victim], random.Random(1))
        corrupt(target, cell.fault)
        site.write()
        victim.launch()
    else:
        corrupt(target, cell.fault)
    began = time.monotonic()

    def heals() -> bool:
        site.write()
        return site.reads_all(victim, 0.3 + (time.monotonic() - began) / 5) and is_healed(site, label)
    wait_until(heals, "the member finds and repairs the fault", every=PACE)
    took = time.monotonic() - began

    healed, now = counts(victim), time.time()
    site.write()
    wait_until(lambda: counts(victim).get("rusd_scrub_completed_timestamp_seconds", 0) > now + 1, "a further scrub ends", every=0.5)
    check(all(healed.get(name) == value for name, value in counts(victim).items() if "corruptions" in name), "the repair has left corruption")
    for member in (victim, site.other):
        wait_until(lambda member=member: site.reads_all(member, 5), "the members serve reads", every=PACE)
    site.cluster.hashes_agree()
    if "/".join(cell) in SAMPLE:
        command = [ctl, "--endpoints", victim.endpoint, "endpoint", "status", "-w", "table"]
        wait_until(lambda: "%s: 1 found, 1 repaired" % label in subprocess.run(command, capture_output=True, text=True).stdout,
                   "rusdctl shows the repair", every=PACE)
    return took


def cells():
    wanted = os.environ.get("CELLS")
    pattern = {"all": "", "sample": "|".join(SAMPLE)}.get(wanted, wanted or "")
    found = []
    for cell in itertools.product(("three", "witness"), ("leader", "follower"), ("running", "stopped"), FILES, FAULTS):
        name = "/".join(cell)
        # A missing root page is the same fault as a missing leaf.
        if cell[3:] != ("root", "missing") and re.search(pattern, name):
            tiers = TIERS if wanted else ["slow" if name in SAMPLE else "long"]
            found.append(pytest.param(Cell(*cell), id=name, marks=[getattr(pytest.mark, tier) for tier in tiers]))
    check(found, "no cell matches CELLS")
    return found


@pytest.mark.parametrize("cell", cells())
def test_cell(server, ctl, cell):
    with contextlib.ExitStack() as stack:
        site = Site(server, cell.cluster, stack)
        # A new member that loses its checkpoint replays its whole WAL, as after an early crash, and counts no fault.
        if cell[2:4] == ("stopped", "control"):
            run_cell(site, cell._replace(file="leaf", fault="bit"), ctl)
        print("# %s: healed in %.1f s" % ("/".join(cell), run_cell(site, cell, ctl)))
