"""A backend that dies costs its own connection only.

Steady connections read and write without pause. Others come, do the same with larger things, and their backends get
SIGKILL at any moment. In the end: no steady connection saw an error or was made anew, the essential processes are those from
the beginning, and /metrics show as many slots, rings, pins and frames in use as before.

test/cluster/backends.py
"""
from __future__ import annotations

import os
import random
import signal
import subprocess
import sys
import threading
from collections.abc import Callable

import pytest

from node import PATIENCE, TOP, Client, Failure, Node, check, wait_until
from tiers import amounts

pytestmark = [pytest.mark.busy, pytest.mark.dedicated, pytest.mark.node(flags=["--log-level=warn", "--checkpoint-interval=200ms"])]

STEADY = 4
VICTIMS = 4
COMPACT_EVERY = 500
# These gauges tell what connections hold.  In the end they must have their old values.
HELD = ['rusd_slots{state="free"}', 'rusd_slots{state="live"}', 'rusd_slots{state="dead"}', "rusd_backends", "rusd_snapshot_pins", "rusd_result_pins",
        "rusd_proposal_ring_bytes", "rusd_backend_memory_bytes", "rusd_streams"]
FRAMES = "rusd_frames_used"
FRAMES_MORE = 64                # the same keys with other values may take a few pages more


class Steady(threading.Thread):
    """Reads and writes one after the other.  The first error ends it."""

    def __init__(self, number: int, endpoint: str) -> None:
        super().__init__(daemon=True)       # or a failure waits for it
        self.number, self.client, self.go, self.stop, self.done, self.error = number, Client(endpoint), threading.Event(), threading.Event(), 0, None

    def run(self) -> None:
        key = b"steady/%d" % self.number
        try:
            self.client.put(key, b"first")
            self.done = 1
            self.go.wait()
            while not self.stop.is_set():
                value = b"%d" % self.done
                put = self.client.put(key, value)
                got = self.client.range(key)
                if got.kvs[0].value != value or got.header.revision < put.header.revision:
                    raise Failure("read %s after having written %s" % (got.kvs[0].value, value))
                self.done += 1
                if self.number == 0 and self.done % COMPACT_EVERY == 0:     # or the quota ends a long run
                    self.client.call("KV/Compact", self.client.message("CompactionRequest", revision=put.header.revision))
        except Exception as error:          # whatever it is, it must not happen
            self.error = error


def victim(number: int, endpoint: str, seed: int) -> None:
    """Opens one connection after the other, each busy with several things until it breaks.  This process is killed in the end, so no connection
    of it is left, whatever the library keeps open."""
    import grpc
    chooser = random.Random(seed)
    while True:
        client = Client(endpoint)
        try:
            while True:
                calls = [client.begin("KV/Put", client.message("PutRequest", key=b"victim/%d/%d" % (number, i), value=b"x" * chooser.choice([10, 1000, 100000])), 10)
                         for i in range(chooser.randint(0, 4))]
                calls += [client.begin("KV/Range", client.message("RangeRequest", key=b"victim/", range_end=b"victim0"), 10) for _ in range(2)]
                calls += [client.begin("KV/DeleteRange", client.message("DeleteRangeRequest", key=b"victim/%d/1" % number, prev_kv=True), 10)]
                for call in calls:
                    call.result()
        except grpc.RpcError:
            pass
        finally:
            client.close()


def essentials(server: Node) -> list[int]:
    return sorted(pid for pid, kind in server.processes().items() if kind not in ("backend", "pooled"))


def held(server: Node) -> dict[str, float]:
    """Returns what the metrics say is held.  Fails if a name is missing, because the test would not notice anything then."""
    metrics = server.metrics()
    check(all(name in metrics for name in HELD + [FRAMES]), "/metrics do not show %s" % [n for n in HELD + [FRAMES] if n not in metrics])
    return {name: metrics[name] for name in HELD}


def at_rest(server: Node) -> dict[str, float] | None:
    """Returns what is held when the slot of the last scrape is free again.  A scrape is a connection too."""
    found = held(server)
    return found if found['rusd_slots{state="dead"}'] == 0 and found["rusd_backends"] == STEADY + 1 else None


def frames_at_rest(client: Client, server: Node) -> Callable[[], float]:
    """Returns a function that tells the frames in use, after the victims' keys were deleted and compacted.  Pages are taken back late; Defragment
    makes the applier do it."""
    client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=b"victim/", range_end=b"victim0"))
    last = client.put(b"mark", b"x" * 100).header.revision
    client.call("KV/Compact", client.message("CompactionRequest", revision=last, physical=True))

    def frames() -> float:
        client.call("Maintenance/Defragment", client.message("DefragmentRequest"))
        return server.metrics()[FRAMES]
    return frames


def kill_until_enough(server: Node, kills: int, chooser: random.Random, steady: list[Steady], protected: set[int]) -> int:
    killed = 0
    while killed < kills:
        def candidates(killed: int = killed) -> list[int]:
            for s in steady:
                if s.error:
                    raise Failure("after %d kills a steady connection got: %s" % (killed, s.error))
            return [pid for pid in server.of_kind("backend") if pid not in protected]
        pid = chooser.choice(wait_until(candidates, "there are backends to kill"))
        if chooser.random() < 0.5:      # first they work a little: until some more calls were answered
            mark = sum(s.done for s in steady) + chooser.randint(1, 20)
            wait_until(lambda mark=mark: sum(s.done for s in steady) >= mark or any(s.error for s in steady), "steady connections go on")
        try:
            os.kill(pid, signal.SIGKILL)
            killed += 1
        except ProcessLookupError:
            pass
    return killed


@pytest.fixture
def server(node):
    return node


@pytest.mark.parametrize("kills", amounts("KILLS", smoke=30, slow=270, long=10000))
def test_backends_die(server: Node, kills: int, seed: int) -> None:
    chooser = random.Random(seed)
    steady = [Steady(i, server.endpoint) for i in range(STEADY)]
    for s in steady:
        s.start()
    wait_until(lambda: all(s.done or s.error for s in steady), "the steady connections work")
    # The connection that has asked for the health may still be closing.
    protected = wait_until(lambda: set(server.of_kind("backend")) if len(server.of_kind("backend")) == STEADY else None, "there is a backend for each connection")
    fixed = essentials(server)
    frames_before = frames_at_rest(steady[0].client, server)()
    wait_until(lambda: set(server.of_kind("backend")) == protected, "only the steady connections are there")
    before = wait_until(lambda: at_rest(server), "no slot is dying", every=0.5)
    victims = [subprocess.Popen([sys.executable, os.path.abspath(__file__), str(i), server.endpoint, str(chooser.getrandbits(32))],
                                env=dict(os.environ, PYTHONPATH=TOP + "/test/lib"))
               for i in range(VICTIMS)]
    for t in steady:
        t.go.set()
    try:
        killed = kill_until_enough(server, kills, chooser, steady, protected)
    finally:
        for process in victims:
            process.kill()
            process.wait()
        for s in steady:
            s.stop.set()
        for s in steady:
            s.join(PATIENCE)
    for s in steady:
        check(s.error is None, "a steady connection got: %s" % s.error)
    check(protected <= set(server.of_kind("backend")), "a steady connection has another backend than at the beginning")
    check(essentials(server) == fixed, "essential processes changed: %s, then %s" % (fixed, essentials(server)))
    print("# %d backends killed, %d reads and writes on %d steady connections" % (killed, sum(s.done for s in steady), STEADY))
    try:
        wait_until(lambda: set(server.of_kind("backend")) == protected and held(server) == before, "everything held is given back", every=0.5)
    except Failure:
        after = held(server)
        raise Failure("still held (before, after): %s" % {k: (before[k], v) for k, v in after.items() if before[k] != v}) from None
    frames = frames_at_rest(steady[0].client, server)
    try:
        wait_until(lambda: frames() <= frames_before + FRAMES_MORE, "frames are given back")
    except Failure:
        raise Failure("frames in use: %d before, %d after" % (frames_before, frames())) from None
    print("# frames in use: %d before, %d after" % (frames_before, frames()))
    for s in steady:
        s.client.close()


if __name__ == "__main__":
    victim(int(sys.argv[1]), sys.argv[2], int(sys.argv[3]))
