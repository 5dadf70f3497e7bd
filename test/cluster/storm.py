"""A storm of puts over many keys, longer than many checkpoints and compactions: none fails, and none waits longer than a second.

1,000 puts are under way all the time, of values of 256 bytes, to keys at random.  Each minute the history is compacted.

Then transactions create keys and delete as many, for a fifth of that time.  The removal of their tombstones has to keep up.

test/cluster/storm.py
"""
from __future__ import annotations

import argparse
import os
import time

import pytest

from bench.common import Writing, load, pause
from node import Client, Node, check

pytestmark = [pytest.mark.manual, pytest.mark.plain, pytest.mark.busy]

CONNECTIONS, AT_ONCE = 10, 100
MINUTE = 60.0
TURNOVER = 64                   # keys that a transaction creates
ROUNDS = 6
LONGEST = 1.0                   # seconds that a put may wait


class Storm:
    def __init__(self, args: argparse.Namespace, server: Node) -> None:
        self.args, self.server, self.client = args, server, Client(server.endpoint)

    def fill(self) -> None:
        found = load(self.args, self.server, "fill", c=CONNECTIONS, m=AT_ONCE, k=self.args.keys)
        print("# %d keys: %.0f puts a second, the longest took %.2f s" % (self.args.keys, found["rate"], found["max_us"] / 1e6), flush=True)
        check(found["max_us"] / 1e6 <= LONGEST, "a put waited too long while the keys were written")

    def revision(self) -> int:
        return int(self.client.range(b"key", count_only=True).header.revision)

    def minute(self, seconds: float) -> None:
        """Ends with a compaction of all that was written."""
        before, began = self.revision(), time.monotonic()
        pause(seconds)
        newest = self.revision()
        print("# %.0f puts a second" % ((newest - before) / (time.monotonic() - began)), flush=True)
        self.client.call("KV/Compact", self.client.message("CompactionRequest", revision=newest), MINUTE)

    def blow(self) -> None:
        writing = Writing(self.args, self.server, c=CONNECTIONS, m=AT_ONCE, k=self.args.keys)
        end = time.monotonic() + self.args.seconds
        while writing.process.poll() is None and time.monotonic() < end:
            self.minute(min(MINUTE, end - time.monotonic()))
        found = writing.stop()
        print("# %.0f puts, %.0f a second, the longest took %.2f s" % (found["requests"], found["rate"], found["max_us"] / 1e6), flush=True)
        check(found["max_us"] / 1e6 <= LONGEST, "a put waited too long")

    def churn(self) -> None:
        """Each compaction begins when the one before has ended.  If removal were slower than the deletions, each would have more to do."""
        living = self.args.keys // 2
        writing = Writing(self.args, self.server, "churn", c=CONNECTIONS, m=10, l=TURNOVER, k=living)
        revisions = [self.revision()]
        try:
            before = writing.during(self.args.seconds / 5)
            for _ in range(ROUNDS):
                revisions.append(self.client.put(b"round", b"").header.revision)
                self.client.call("KV/Compact", self.client.message("CompactionRequest", revision=revisions[-1], physical=True), 10 * MINUTE)
        finally:
            beside = writing.stop()
        backlogs = [newer - older for older, newer in zip(revisions, revisions[1:])]
        print("# revisions that each compaction had to remove: %s" % backlogs, flush=True)
        print("# %.0f transactions a second before, %.0f beside them" % (before["rate"], beside["rate"]), flush=True)
        check(backlogs[0] * TURNOVER > living, "the storm was too short to delete a key")
        check(beside["max_us"] / 1e6 <= LONGEST, "a transaction waited too long")
        check(backlogs[-1] < backlogs[0] / 2, "the removal does not catch up")


@pytest.mark.node(flags=["--log-level=info", "--quota-backend-bytes=%d" % (32 << 30)])
def test_storm(node, build):
    """The puts last for STORM seconds."""
    storm = Storm(argparse.Namespace(load=build + "/test/bench/load", seconds=float(os.environ.get("STORM") or 600), keys=1000000), node)
    storm.fill()
    storm.blow()
    storm.churn()
