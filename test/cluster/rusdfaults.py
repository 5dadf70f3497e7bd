"""Faults of one process, of the disk and of the clocks: rusd only, the latter two in builds with injection points.

test/cluster/rusdfaults.py
"""
from __future__ import annotations

import email.utils
import http.client
import signal
import time

from cluster import Member
from faults import Fault, KillNode, Stop
from node import Client, alive, check, error_of, send, wait_until

ESSENTIAL = ["raft", "walwriter", "applier", "pager", "checkpointer"]


def metric(member: Member, name: str) -> float | None:
    """Returns the present value, or None while the member does not answer."""
    try:
        return member.metrics(2).get(name)
    except (OSError, http.client.HTTPException):
        return None


def essentials(member: Member) -> set[int]:
    return {pid for pid, kind in member.processes().items() if kind in ESSENTIAL}


# ---- one process ----

class StopKind(Stop):
    """Stops all processes of one kind at one member."""

    def pids(self) -> list[int]:
        return self.member.victims(self.process)

    def unanswered(self) -> str | None:
        """Tells how many writes through the member were tried since then, if none was answered."""
        tried = []
        for op in reversed(self.scene.workload.ops):
            if op.client.startswith(self.victim + ".") and not op.reads and op.start:
                if op.start < self.began:
                    break
                tried.append(op)
        return "%d writes unanswered" % len(tried) if tried and all(op.outcome != "ok" for op in tried) else None


class StopRaft(StopKind):
    kind, process, look = "stop-raft", "raft", StopKind.unanswered


class StopApplier(StopKind):
    kind, process, look = "stop-applier", "applier", StopKind.unanswered


class StopBackends(StopKind):
    kind, process, look = "stop-backends", "backend", StopKind.unanswered


class StopPeers(StopKind):
    """Stops all links of a member."""
    kind, process, look = "stop-peers", "peer", StopKind.unanswered


class StopWalwriter(StopKind):
    """Stops the walwriter of a member.  Its writes are still answered, because the disks of the others suffice."""
    kind, process = "stop-walwriter", "walwriter"

    def look(self) -> str | None:
        return not_flushed(self.member)


class StopCheckpointer(StopKind):
    kind, process = "stop-checkpointer", "checkpointer"

    def begin(self) -> None:
        super().begin()
        self.checkpoint = metric(self.member, "rusd_checkpoint_root")

    def look(self) -> str | None:
        return no_checkpoint(self.member, self.checkpoint)


class StopPager(StopKind):
    """Stops the pager.  It has work only while the cache is cold.  So the member is killed first, and the new pager is held at its first read."""
    kind, process = "stop-pager", "pager"

    def pids(self) -> list[int]:
        killing = KillNode(self.scene)
        killing.victim, killing.member = self.victim, self.member
        killing.begin()
        self.scene.inject(self.victim, "pager-read=wait")
        killing.end()
        wait_until(lambda: self.member.of_kind("pager") or self.member.process.poll() is not None, "a pager is there")
        return super().pids()

    def begin(self) -> None:
        super().begin()
        self.scene.inject(self.victim)

    def look(self) -> str | None:
        client = Client(self.member.endpoint)
        error = error_of(client.range, b"\0", b"\0", timeout=0.4, serializable=True)
        client.close()
        return "reads wait" if error is not None else None


def not_flushed(member: Member) -> str | None:
    """Whether the member's log does not reach its disk."""
    appended, flushed = metric(member, "rusd_wal_appended_bytes"), metric(member, "rusd_wal_flushed_bytes")
    return "%d bytes not flushed" % (appended - flushed) if flushed is not None and flushed < appended else None


def no_checkpoint(member: Member, before: float | None) -> str | None:
    now = metric(member, "rusd_checkpoint_root")
    return "still at checkpoint %d" % now if now is not None and now == before else None


class KillKind(Fault):
    """Kills one process of a kind.  If it is essential, the node recovers by itself."""

    def begin(self) -> None:
        self.gone = []
        pids, ours = self.member.victims(self.process), essentials(self.member)
        if not pids:
            return
        if self.process in ESSENTIAL:
            self.scene.live(self.victim)
        self.gone = [self.chooser.choice(pids)]
        send(self.gone, signal.SIGKILL)
        if self.process in ESSENTIAL:
            wait_until(lambda: not any(alive(p) for p in ours), "the other processes are stopped")
            self.scene.live(self.victim)

    def end(self) -> None:
        pass

    def felt(self) -> str | None:
        return "%d is gone, others are there" % self.gone[0] if self.gone and not alive(self.gone[0]) and self.member.victims(self.process) else None


class KillRaft(KillKind):
    kind, process = "kill-raft", "raft"


class KillWalwriter(KillKind):
    kind, process = "kill-walwriter", "walwriter"


class KillApplier(KillKind):
    kind, process = "kill-applier", "applier"


class KillPager(KillKind):
    kind, process = "kill-pager", "pager"


class KillCheckpointer(KillKind):
    kind, process = "kill-checkpointer", "checkpointer"


class KillBackend(KillKind):
    kind, process = "kill-backend", "backend"


class KillPeer(KillKind):
    kind, process = "kill-peer", "peer"


# ---- disk and clock ----

class Injected(Fault):
    def lines(self) -> tuple[str, ...]:
        """Returns the lines for the member's file of injections."""
        raise NotImplementedError

    def begin(self) -> None:
        self.scene.inject(self.victim, *self.lines())

    def end(self) -> None:
        self.scene.inject(self.victim)


class StallLog(Injected):
    """An fdatasync() of the log does not return."""
    kind = "stall-log"

    def lines(self) -> tuple[str, ...]:
        return ("wal-before-sync=wait",)

    def end(self) -> None:
        self.during = not_flushed(self.member)
        super().end()

    def felt(self) -> str | None:
        return self.during


class StallData(Injected):
    """An fdatasync() of the data file does not return."""
    kind = "stall-data"

    def lines(self) -> tuple[str, ...]:
        return ("checkpoint-before-sync=wait",)

    def begin(self) -> None:
        super().begin()
        self.checkpoint = metric(self.member, "rusd_checkpoint_root")

    def end(self) -> None:
        self.during = no_checkpoint(self.member, self.checkpoint)
        super().end()

    def felt(self) -> str | None:
        return self.during


class FailLog(Injected):
    """An fdatasync() of the log fails.  The member ends by itself, and the others go on."""
    kind = "fail-log"

    def lines(self) -> tuple[str, ...]:
        return ("wal-sync-error=error",)

    def begin(self) -> None:
        self.scene.live(self.victim)
        super().begin()

    def end(self) -> None:
        self.status = self.member.wait()
        check(self.status > 0, "the member ended with status %s after a failed sync" % self.status)
        super().end()
        self.member.launch()
        self.cluster.know()
        self.scene.live(self.victim)

    def felt(self) -> str:
        return "status %d" % self.status


class Clock(Injected):
    """The clock of a member jumps.  The Date in its answers shows it."""

    def end(self) -> None:
        self.during = self.ahead()
        super().end()

    def ahead(self) -> float | None:
        """Returns how many seconds the member's clock has gained on this machine's."""
        c = http.client.HTTPConnection("127.0.0.1", self.member.client, timeout=2)
        try:
            c.request("GET", "/version")
            date = c.getresponse().getheader("Date")
        except (OSError, http.client.HTTPException):
            return None
        finally:
            c.close()
        return email.utils.parsedate_to_datetime(date).timestamp() - time.time() - self.before

    def begin(self) -> None:
        self.before = 0
        self.before = self.ahead() or 0
        super().begin()

    def felt(self) -> str | None:
        return "%.0f s ahead" % self.during if self.during is not None and self.during > 3 else None


class JumpClock(Clock):
    kind = "jump-clock"

    def lines(self) -> tuple[str, ...]:
        self.scene.jumped[self.victim] += self.chooser.choice([6, 20, 100, 1000]) * 1000
        return ()


class FastClock(Clock):
    kind = "fast-clock"

    def lines(self) -> tuple[str, ...]:
        return ("clock-rate=%d" % (self.chooser.choice([8, 20, 50]) * 1000),)


PROCESSES = [StopRaft, StopWalwriter, StopApplier, StopCheckpointer, StopBackends, StopPeers,
             KillRaft, KillWalwriter, KillApplier, KillPager, KillCheckpointer, KillBackend, KillPeer]
INJECTED = [StopPager, StallLog, StallData, FailLog, JumpClock, FastClock]
