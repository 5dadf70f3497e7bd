"""rusd_waldump on a running node, on a stopped one, and on logs that this test writes (doc/internals/formats/wal.md).

test/cluster/waldump.py
"""
from __future__ import annotations

import base64
import hashlib
import json
import os
import re
import shutil
import signal
import struct
import subprocess
import tempfile
import threading
from collections.abc import Callable
from typing import Any

import pytest

from crc import crc32c
from node import PATIENCE, Client, Node, check, wait_until

pytestmark = pytest.mark.slow

SEGMENT, SECTOR, HEADER = 16384, 512, 4096          # the smallest segments there are
PUT, HARD_STATE = 2, 64


# ---- the tool ----

@pytest.fixture
def tool(waldump):
    return waldump


def dump(tool: str, directory: str, *options: str) -> tuple[str, str, int]:
    done = subprocess.run([tool, *options, directory], capture_output=True, text=True, timeout=PATIENCE)
    return done.stdout, done.stderr, done.returncode


def records(tool: str, directory: str, *options: str, status: int = 0, error: str = "") -> tuple[Any, list[dict[str, Any]]]:
    """Returns (the summary, the records), as the JSON output has them."""
    out, err, got = dump(tool, directory, "--json", *options)
    check(got == status and error in err and (err == "" or error), "exit status %d: %s" % (got, err))
    lines = [json.loads(x) for x in out.splitlines()]
    return (lines[0]["log"], lines[1:]) if lines else (None, [])


def text(value: str) -> str:
    return base64.b64decode(value).decode()


# ---- a log of our own ----

def sealed(data: bytes) -> bytes:
    return struct.pack("<I", crc32c(data)) + data


def put(key: bytes, value: bytes, sequence: int) -> bytes:
    """Returns the payload of a put."""
    used = 32 + len(key) + len(value)
    op = struct.pack("<IHHIIIIq", (used + 7) // 8 * 8, 1, 0, len(key), 0, len(value), 0, 0) + key + value
    return struct.pack("<QQQIIII", 7, 9, sequence, 3, 1, 0, 0) + op + bytes(-used % 8)


class Log:
    """Log segments from number 1 on.  Each batch says that everything before it was flushed."""

    def __init__(self, directory: str) -> None:
        self.folder = os.path.join(directory, "wal")
        os.makedirs(self.folder)
        self.files, self.previous, self.position, self.offsets = {}, 0, 0, []
        self.open(1, 2)

    def open(self, sequence: int, flags: int = 0, first_index: int = 1) -> None:
        self.sequence, self.position = sequence, sequence * SEGMENT + HEADER
        data = bytearray(SEGMENT)
        for offset, crc, flag in ((0, 0, 0), (2048, self.previous, 1 + flags)):
            head = struct.pack("<IIIQQQQQII4Q", 0x4c415752, 1, 5, sequence, SEGMENT, first_index, 0xc1, 0xa1, crc, flag, 1, 0, 0, 0)
            data[offset:offset + 1136] = sealed(head + bytes(1132 - len(head)))
        self.files[sequence] = data

    def batch(self, entries: list[tuple[int, int, int, bytes]], commit: int = 0, flushed: int | None = None) -> int:
        """Adds a batch with these entries: (kind, index, term, payload).  Returns its position."""
        body = b"".join(struct.pack("<IIQQ", len(p), kind, index, term) + p + bytes(-len(p) % 8) for kind, index, term, p in entries)
        at = self.position
        data = sealed(struct.pack("<IIIIIQQQQ", 0x48435442, 5, self.previous, 56 + len(body), len(entries), at, at if flushed is None else flushed, commit, 1) + body)
        self.previous, = struct.unpack("<I", data[:4])
        offset = at - self.sequence * SEGMENT
        self.files[self.sequence][offset:offset + len(data)] = data
        self.position += (len(data) + SECTOR - 1) // SECTOR * SECTOR
        return at

    def write(self) -> None:
        for sequence, data in self.files.items():
            with open(os.path.join(self.folder, "%016x-%016x" % (sequence, 1)), "wb") as f:
                f.write(data)

    def spoil(self, position: int) -> None:
        self.files[position // SEGMENT][position % SEGMENT + 60] ^= 1


def made(build: Callable[[Log], None]) -> tempfile.TemporaryDirectory[str]:
    """Makes a directory with a log that build(log) writes; for a with statement."""
    place = tempfile.TemporaryDirectory(prefix="rusd-test.")
    log = Log(place.name)
    build(log)
    log.write()
    return place


@pytest.mark.smoke
def test_void_and_open(tool: str) -> None:
    """A record makes earlier ones void, from its index on.  Entries up to the commit index in the log count as committed."""
    def build(log: Log) -> None:
        log.batch([(PUT, 1, 1, put(b"a", b"1", 1)), (PUT, 2, 1, put(b"b", b"1", 2)), (PUT, 3, 1, put(b"c", b"1", 3))])
        log.batch([(HARD_STATE, 0, 2, struct.pack("<4Q", 2, 0xb2, 1, 1)), (PUT, 2, 2, put(b"b", b"2", 4))])
        log.open(2)
        log.batch([(PUT, 3, 2, put(b"c", b"2", 5)), (PUT, 4, 2, put(b"d", b"2", 6))], commit=3)
        log.batch([])
    with made(build) as place:
        log, found = records(tool, place)
        check((log["first_index"], log["last_index"], log["commit_index"], log["records"], log["cluster"]) == (1, 4, 3, 7, "c1"), "the summary: %s" % log)
        seen = [(r["index"], r["term"], r.get("void"), r.get("committed")) for r in found]
        check(seen == [(1, 1, False, True), (2, 1, True, False), (3, 1, True, False), (0, 2, None, None), (2, 2, False, True),
                       (3, 2, False, True), (4, 2, False, False)], "void and committed: %s" % seen)
        check(found[3]["state"] == {"term": 2, "vote": "b2", "commit_index": 1, "commit_term": 1}, "the hard state: %s" % found[3])
        check([r["position"] for r in found] == sorted(r["position"] for r in found) and found[0]["position"] == SEGMENT + HEADER + 56, "positions")
        check(found[0]["request"] == {"member": "7", "incarnation": "9", "slot": 3, "generation": 1, "sequence": 1}, "the request: %s" % found[0])
        _, kept = records(tool, place, "--committed")
        check([(r["index"], text(r["ops"][0]["value"])) for r in kept] == [(1, "1"), (2, "2"), (3, "2")], "committed only: %s" % kept)
        out, _, status = dump(tool, place)
        words = [line.split() for line in out.splitlines()[1:]]
        check(status == 0 and [w[4] for w in words] == ["committed", "void", "void", "local", "committed", "committed", "open"], "as text:\n" + out)


def test_snapshot(tool: str) -> None:
    """Records before the log begin of the control record are void.  The gap behind them is no damage."""
    def build(log: Log) -> None:
        log.batch([(PUT, i, 1, put(b"k", b"old", i)) for i in (1, 2, 3)])
        build.begin = log.position
        log.batch([(PUT, 11, 2, put(b"k", b"new", 9))], commit=11)
    with made(build) as place:
        record = bytearray(1288)
        struct.pack_into("<IIIQQQ", record, 4, 0x4c525443, 2, 8192, 1, 0xc1, 0xa1)
        struct.pack_into("<3Q", record, 1264, build.begin, 10, 2)
        with open(os.path.join(place, "control"), "wb") as f:
            f.write(sealed(bytes(record[4:])).ljust(8192, b"\0"))
        log, found = records(tool, place)
        check(log["snapshot"] == {"position": build.begin, "index": 10, "term": 2}, "the summary: %s" % log)
        check([(r["index"], r["void"], r["committed"]) for r in found] == [(1, True, False), (2, True, False), (3, True, False), (11, False, True)], str(found))


def test_damage(tool: str) -> None:
    """If a later batch proves that a bad one was flushed, that is damage, and everything before it is printed.  Otherwise the log ends there."""
    def build(log: Log) -> None:
        build.at = [log.batch([(PUT, i, 1, put(b"k%d" % i, b"v", i))], commit=i - 1) for i in (1, 2, 3)]
        log.spoil(build.at[build.which])
    for which, status, why in ((0, 1, "is corrupt: the batch at"), (1, 1, "is corrupt: the batch at"), (2, 0, "")):
        build.which = which
        with made(build) as place:
            _, found = records(tool, place, status=status, error=why)
            check([r["index"] for r in found] == list(range(1, which + 1)), "printed: %s" % found)
            check(why == "" or "position %d " % build.at[which] in dump(tool, place)[1], "names the place")

    def torn(log: Log) -> None:
        log.batch([(PUT, 1, 1, put(b"k", b"v", 1))])
        at = log.batch([(PUT, 2, 1, put(b"k", b"v", 2))])
        log.open(2)
        log.batch([(PUT, 3, 1, put(b"k", b"v", 3))], flushed=0)
        log.spoil(at)
    with made(torn) as place:
        records(tool, place, status=1, error="the next segment proves")

    def bad_opening(log: Log) -> None:
        for index in (1, 2, 3):
            log.batch([(PUT, index, 1, put(b"k", b"v", index))])
            log.batch([])
            log.open(index + 1, first_index=index + 1)
        log.files[bad_opening.which][2048 + 20] ^= 1
        del log.files[4]
    for which in (2, 3):
        bad_opening.which = which
        with made(bad_opening) as place:
            _, found = records(tool, place, status=1, error="the opening header is corrupt")
            check([r["index"] for r in found] == list(range(1, bad_opening.which)), "printed: %s" % found)

    def nonsense(log: Log) -> None:
        log.batch([(PUT, 1, 1, b"x" * 48), (PUT, 2, 1, put(b"k", b"v", 2)), (99, 3, 1, b"")])
    with made(nonsense) as place:
        _, found = records(tool, place, status=1, error="2 entries do not decode")
        check([("undecodable" in r) for r in found] == [True, False, True], "each is printed: %s" % found)

    def headless(log: Log) -> None:
        log.batch([])
        log.files[1][20] ^= 1
    with made(headless) as place:
        records(tool, place, status=1, error="the header is corrupt")


def test_refusals(tool: str) -> None:
    with tempfile.TemporaryDirectory(prefix="rusd-test.") as place:
        for options, status, why in ((["/nonexistent"], 1, "/nonexistent: No such file"), ([place], 1, "contains no WAL"), ([], 2, "Usage"),
                                     (["--colour", place], 2, "unknown option"), ([place, place], 2, "one directory only")):
            done = subprocess.run([tool] + options, capture_output=True, text=True, timeout=PATIENCE)
            check(done.returncode == status and why in done.stderr and done.stdout == "", "%s: %s" % (options, done))
    check("Exit status" in subprocess.run([tool, "--help"], capture_output=True, text=True, timeout=PATIENCE).stdout, "--help")


# ---- a node's log ----

def hashes(directory: str) -> dict[str, str]:
    return {os.path.join(at, name): hashlib.sha256(open(os.path.join(at, name), "rb").read()).hexdigest()
            for at, _, names in os.walk(directory) for name in names}


def played(found: list[dict[str, Any]]) -> list[tuple[int, str, str, str]]:
    """Applies the committed entries: puts, deletes and simple transactions.  Returns [(revision, kind, key, value)]."""
    keys, history, revision = {}, [], 1
    for entry in found:
        changes, ops, at = [], entry.get("ops", []), 0
        by_offset = {op["offset"]: n for n, op in enumerate(ops)}
        while at < len(ops):
            op = ops[at]
            at += 1
            key = text(op["key"]) if "key" in op else ""
            if op["op"] == "txn":
                compares = ops[at:at + op["compares"]]
                check(all(c["target"] == "version" and c["result"] == "=" for c in compares), "only such compares were sent: %s" % compares)
                holds = all(keys.get(text(c["key"]), 0) == c["operand"] for c in compares)
                at = at + len(compares) if holds else by_offset.get(op["else"], len(ops))
            elif op["op"] == "jump":
                at = by_offset.get(op["to"], len(ops))
            elif op["op"] == "put":
                keys[key] = keys.get(key, 0) + 1
                changes.append(("put", key, text(op["value"])))
            elif op["op"] == "delete":
                if keys.pop(key, None):
                    changes.append(("delete", key, ""))
        if changes:
            revision += 1
            history += [(revision,) + c for c in changes]
    return history


@pytest.mark.smoke
def test_node(tool: str, server: str) -> None:
    """The log has what clients were told, while the node lives, after it was killed, and after it was stopped.  Nothing in the directory changes."""
    with Node(server) as n:
        client = Client(n.endpoint)
        told = []

        def did(reply: Any, *changes: tuple[str, str, str]) -> None:
            told.extend((reply.header.revision,) + c for c in changes)
        for i in range(5):
            did(client.put(b"k%d" % i, b"value %d" % i), ("put", "k%d" % i, "value %d" % i))
        did(client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=b"k3")), ("delete", "k3", ""))
        m = client.message
        for version, value in ((0, b"then"), (7, b"never")):
            did(client.call("KV/Txn", m("TxnRequest", compare=[m("Compare", target=0, result=0, key=b"t", version=version)],
                                        success=[m("RequestOp", request_put=m("PutRequest", key=b"t", value=value))],
                                        failure=[m("RequestOp", request_put=m("PutRequest", key=b"t", value=b"else"))])),
                ("put", "t", "then" if version == 0 else "else"))
        client.call("KV/Compact", m("CompactionRequest", revision=4))
        # The next batch tells that the newest entry is committed.  If nobody writes, that is the mark of an idle log.
        live = wait_until(lambda: (lambda found: found if any(e["kind"] == "compact" for e in found) else None)(records(tool, n.data, "--committed")[1]),
                          "the log tells that the compaction is committed", every=0.1)
        check(played(live) == told, "a live node's log: %s, told %s" % (played(live), told))
        kinds = [e["kind"] for e in live]
        check("compact" in kinds and "member" in kinds and "empty" in kinds and "delete-range" in kinds and "txn" in kinds, "kinds: %s" % kinds)
        mine = [e["request"] for e in live if e["kind"] == "put"]
        check(len(mine) == 5 and len({(r["slot"], r["generation"], r["incarnation"]) for r in mine}) == 1 and
              [r["sequence"] for r in mine] == sorted({r["sequence"] for r in mine}), "requests: %s" % mine)
        check(all(e["judged_at"] >= 0 and e["peer_urls"] for e in live if e["kind"] == "member"), "members")
        client.close()
        n.stop(signal.SIGKILL)
        before = hashes(n.data)
        _, killed = records(tool, n.data, "--committed")
        check(killed[:len(live)] == live, "a killed node's log begins with what was read of the live one")
        _, all_of_it = records(tool, n.data)
        out, _, status = dump(tool, n.data)
        check(status == 0 and len(out.splitlines()) == len(all_of_it) + 1, "a line of text for each record")
        check(hashes(n.data) == before, "nothing is written")
        copy = os.path.join(n.directory, "copy")
        shutil.copytree(os.path.join(n.stored, "wal"), os.path.join(copy, "wal"))
        shutil.copy(os.path.join(n.stored, "control"), copy)
        check(dump(tool, copy, "-j")[0] == dump(tool, n.data, "-j")[0], "a copy says the same")
        n.start()
        n.stop(signal.SIGTERM)
        check(played(records(tool, n.data, "--committed")[1])[:len(told)] == told, "a stopped node's log")


@pytest.mark.busy
def test_under_load(tool: str, server: str) -> None:
    """While the node writes and begins new segments, the tool must not report damage.  Everything written before is there."""
    with Node(server, ["--wal-segment-size", "%d" % (8 << 20)]) as n:
        client, stop, put_so_far = Client(n.endpoint), threading.Event(), []

        def load() -> None:
            i = 0
            while not stop.is_set():
                client.put(b"number-%d-" % i, b"x" * 100000)
                put_so_far.append(i)
                i += 1
        thread = threading.Thread(target=load)
        thread.start()
        again = 0
        try:
            good, segments = 0, set()
            while good < 30 or len(segments) < 3:
                known = len(put_so_far)
                out, error, status = dump(tool, n.data)
                if status == 1 and "changed the WAL while it was being read" in error:
                    again += 1
                    check(again < 300, "never a quiet moment")
                    continue
                check(status == 0, "taken for damage: " + error)
                seen = [int(x) for x in re.findall(r"(?:committed|open) +put.*number-(\d+)-", out)]
                check(seen == list(range(seen[0], seen[-1] + 1)) if seen else known == 0, "without a gap")
                check(known == 0 or seen[-1] >= known - 1, "%d had been put, the log goes to %s" % (known, seen[-1:]))
                good += 1
                segments.add(int(re.search(r"positions \d+ to (\d+)", out).group(1)) >> 23)
        finally:
            stop.set()
            thread.join()
        print("# %d puts meanwhile, %d dumps again" % (len(put_so_far), again))
        client.close()
