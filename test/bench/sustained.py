"""Ten minutes of writes over a million keys, as fast as they come, while history is compacted each minute.

test/bench/sustained.py
"""
from __future__ import annotations

import argparse
import os
import random
import time
from collections.abc import Iterator
from typing import List, NamedTuple, Optional

from common import ETCD, VALUE, Writing, load, pause, share, sized
from compaction import LIMIT, on_disk
from node import Client, Failure, Node, kill_together
from table import Row, alone, beside
from watching import Listener

KEYS = 1000000
MINUTES = 10
MINUTE = 60
KILLS = 8
KEY = 16                        # bytes
WATCHED = 100000                # revisions that a compaction leaves: etcd cancels a watch that is behind a compaction
QUOTA = "--quota-backend-bytes=%d" % (32 << 30)


class Minute(NamedTuple):
    rate: float
    longest: float              # seconds
    cpu: float                  # microseconds of all its processes for a put
    disk: float                 # MB
    held: float                 # bytes on disk for a byte of the live data and of what was put in this minute
    written: Optional[float]    # bytes that reached the device, for a byte put


def written_to(path: str) -> Optional[int]:
    """Bytes that the device below has taken since the machine started, from everybody.  None: it is no single device."""
    device = os.stat(path).st_dev
    try:
        with open("/sys/dev/block/%d:%d/stat" % (os.major(device), os.minor(device))) as f:
            return int(f.read().split()[6]) * 512
    except OSError:
        return None


def compact(server: Node) -> None:
    """Up to nearly the newest revision.  The server removes the history later, while the writes go on."""
    client = Client(server.endpoint)
    revision = client.range(b"key", count_only=True).header.revision - WATCHED
    if revision > 0:
        client.call("KV/Compact", client.message("CompactionRequest", revision=revision), LIMIT)
    client.close()


def minutes(args: argparse.Namespace, server: Node, mode: str) -> Iterator[Minute]:
    writing = Writing(args, server, mode, c=10, m=100, k=sized(args, KEYS))
    for _ in range(MINUTES):
        cpu, written = server.cpu(), written_to(server.data)
        found = writing.during(max(1, sized(args, MINUTE)))
        now, disk = written_to(server.data), on_disk(server)
        yield Minute(found["rate"], found["max_us"] / 1e6, (server.cpu() - cpu) * 1e6 / found["requests"], disk,
                     disk * 1e6 / (sized(args, KEYS) + found["requests"]) / (KEY + VALUE),
                     None if now is None or written is None else (now - written) / found["requests"] / (KEY + VALUE))
        compact(server)
    writing.stop()


class Storm(NamedTuple):
    minutes: List[Minute]
    returned: float             # seconds: the longest of until_it_answers()


def until_it_answers(args: argparse.Namespace, server: Node, mode: str) -> float:
    """Seconds from a start until the server answers, after it was killed in the middle of the writes: at any point between two checkpoints."""
    writing = Writing(args, server, mode, c=10, m=100, k=sized(args, KEYS))
    pause(sized(args, MINUTE) * random.uniform(0.1, 0.2))
    kill_together([server], random.Random(0))
    writing.process.communicate()
    began = time.monotonic()
    server.start()
    return time.monotonic() - began


def has_followed(server: Node, listener: Listener) -> bool:
    """Has the watch got all events?  A server that cancels it has less to do from then on, and is measured all the same."""
    client = Client(server.endpoint)
    client.put(b"~", b"the end")
    client.close()
    try:
        listener.end()
    except Failure as failure:
        if "a watch was cancelled" not in str(failure):
            raise
        return False
    return True


def measured(args: argparse.Namespace, name: str, program: str, mode: str) -> Storm:
    """One server at a time, because the other one's last compaction may still go on."""
    found = []
    with Node(program, ["--log-level=error", QUOTA]) as server:
        load(args, server, "fill", c=10, m=100, k=sized(args, KEYS))
        listener = Listener(args, server, "follow", c=1, w=1) if mode == "renew" else None
        for number, minute in enumerate(minutes(args, server, mode), 1):
            print("    %-8s minute %2d %9.0f /s   longest %5.2f s   server cpu %6.2f us   disk %6.0f MB   written %s bytes for a byte put" % (
                name, number, minute.rate, minute.longest, minute.cpu, minute.disk, "?" if minute.written is None else "%.1f" % minute.written), flush=True)
            found.append(minute)
        if listener and not has_followed(server, listener):
            print("    %-8s has cancelled the watch, which was more than %d revisions behind at a compaction" % (name, WATCHED), flush=True)
        returned = sorted(until_it_answers(args, server, mode) for _ in range(share(args, name, KILLS)))
        print("    %-8s answers %s s after its start, when it was killed in the middle of the writes" % (name, ", ".join("%.2f" % x for x in returned)), flush=True)
    return Storm(found, returned[-1])


def rows(what: str, storm: Storm, rival: Storm) -> Iterator[Row]:
    ours, real = storm.minutes, rival.minutes
    yield beside("%s: the tenth minute, a second" % what, ours[-1].rate, real[-1].rate, least=5)
    yield alone("the same: part of the first minute's rate", ours[-1].rate / ours[0].rate, real[-1].rate / real[0].rate, least=0.9)
    yield alone("the same: processor time for one, us", sum(m.cpu for m in ours) / len(ours), sum(m.cpu for m in real) / len(real), most=10)
    yield alone("the same: the longest wait, s", max(m.longest for m in ours), max(m.longest for m in real), most=0.1)
    yield alone("the same: disk at its fullest, MB", max(m.disk for m in ours), max(m.disk for m in real))
    yield alone("the same: times the live data and a minute's puts", max(m.held for m in ours), max(m.held for m in real), most=3)
    if ours[0].written is not None and real[0].written is not None:
        yield alone("the same: bytes written for a byte put", sum(m.written or 0 for m in ours) / len(ours), sum(m.written or 0 for m in real) / len(real), most=7)
    yield alone("the same: from a start after SIGKILL to the first answer, at most, s", storm.returned, rival.returned, most=3)


def sustained(args: argparse.Namespace) -> Iterator[Row]:
    for mode, what in (("put", "puts"), ("renew", "Kubernetes' transactions beside a watch of everything")):
        print("%s over a million keys for ten minutes, 1,000 at once, history compacted each minute:" % what)
        found = {name: measured(args, name, program, mode) for name, program in (("rusd", args.server), (ETCD, args.etcd))}
        yield from rows(what, found["rusd"], found[ETCD])
