"""Judges an actor after an event.

test/clients/matrix/cells.py
"""
from __future__ import annotations

import contextlib
from collections.abc import Callable

from node import PATIENCE, Failure, wait_until
from players import COMPLAINTS, TTL_S, Player
from stage import Stage

# From best to worst.  All after the first two are faults.
OUTCOMES = ("continues", "error", "stuck", "spins", "silent", "repeats", "wrong")
FAULTS = OUTCOMES[2:]
QUIET_S = 4                     # requests are counted for this long

Cell = dict[str, tuple[str, str]]       # {part: (outcome, evidence)}


def worst(outcomes) -> str:
    return max(outcomes, key=OUTCOMES.index)


class Judge:
    def __init__(self, stage: Stage, player: Player) -> None:
        self.stage, self.player, self.actor = stage, player, player.actor
        self.lease: tuple[int, int] | None = None       # (ID, TTL) at the last look
        self.has_renewed = False
        self.refused: set[str] = set()                  # parts that have no access, and know it

    def is_renewed(self) -> bool:
        kv = None if self.has_renewed else self.stage.stored(self.player, self.actor.lease_key)
        if kv and kv.lease:
            before, self.lease = self.lease, (kv.lease, self.stage.call("Lease/LeaseTimeToLive", ID=kv.lease).TTL)
            self.has_renewed = before is not None and (before[0] != kv.lease or 0 < before[1] < self.lease[1])
        return self.has_renewed

    def await_parts(self, works: dict[str, Callable[[], object]], limit: float = PATIENCE) -> None:
        """With access, each part must work again, even after an error.  Without, a complaint is enough."""
        player = self.player
        pending = {part: test for part, test in works.items() if part not in player.faults}

        def is_settled() -> bool:
            for part, test in list(pending.items()):
                if not player.has_access and player.said(part, *COMPLAINTS):
                    self.refused.add(part)
                if part in self.refused or test():
                    del pending[part]
            return not pending
        with contextlib.suppress(Failure):
            wait_until(is_settled, "all parts work", limit, every=0.3)
        for part in pending:
            player.faults[part] = self.diagnosis(part, self.player.said(part))

    def diagnosis(self, part: str, said: list[tuple[str, str, str]]) -> tuple[str, str]:
        """A part that still complains is stuck, whereas one that has stopped to is silent."""
        player = self.player
        if len(said) > 2 and all(line[0] in COMPLAINTS for line in said[-3:]):
            return "stuck", said[-1][2]
        if part not in self.actor.views:
            return "silent", "after %s" % (said[-1:] or "nothing")
        view = player.view(part)
        return "wrong" if view.get("new") == player.data.get("new") else "silent", "it shows %s instead of %s" % (view, player.data)

    def views_after(self, value: str) -> dict[str, Callable[[], object]]:
        self.stage.write(self.player, "new", value)
        return {part: lambda part=part: self.player.view(part) == self.player.data for part in self.actor.views}

    def check_puts(self) -> None:
        player = self.player
        if not self.stage.is_written(player, player.put):
            if player.has_access:
                player.faults.setdefault("put", ("stuck", player.said(list(player.puts)[-1], "failed")[-1:]))
            self.refused.add("put")

    def check_versions(self) -> None:
        for key, before in self.player.puts.items():
            writes = getattr(self.stage.stored(self.player, key), "version", 0) - before
            if writes > 1:
                self.player.faults["put"] = "repeats", "%s was written %d times" % (key, writes)
            elif writes == 0 and self.player.said(key, "done"):
                self.player.faults["put"] = "wrong", "%s was acknowledged, but not written" % key

    def release(self) -> dict[str, Callable[[], object]]:
        player = self.player
        for part in self.actor.locks:
            if player.said(part, "passed", since=0) and not player.said(part, "lost"):
                player.faults[part] = "wrong", "passed while it was held"
        player.tell("release")
        return {part: lambda part=part: player.said(part, "passed") for part in self.actor.locks}

    def outcome(self, part: str) -> tuple[str, str]:
        """A single call that succeeds when it is repeated is no error: whether one meets the event is chance."""
        told = self.player.said(part, *(COMPLAINTS if part in self.refused else ("error", "lost")))
        return ("error", told[0][2] if told else "") if told or part in self.refused else ("continues", "")

    def run(self) -> Cell:
        actor, player = self.actor, self.player
        if actor.puts:
            self.check_puts()
        self.await_parts(self.views_after("1"))
        if actor.lease:
            # Go's client gives up a lease only when its TTL has passed.
            self.await_parts({"lease": self.is_renewed}, PATIENCE + (0 if player.has_access else TTL_S))
        self.stage.count_requests([player], QUIET_S)
        # A new list may have had the first value.
        self.await_parts(self.views_after("2"))
        # A waiter that has failed may have left its key in the queue, until its lease expires.
        self.await_parts(self.release(), PATIENCE + TTL_S)
        self.check_versions()
        if player.process.poll() is not None:
            player.faults["process"] = "stuck", "it has exited with status %d" % player.process.returncode
        parts = [*actor.views, *actor.locks] + ["lease"] * actor.lease + ["put"] * actor.puts
        return {part: self.outcome(part) for part in parts} | player.faults


def judge(stage: Stage) -> dict[str, Cell]:
    cells = {}
    stage.each(lambda player: cells.update({player.name: Judge(stage, player).run()}))
    return {player.name: cells[player.name] for player in stage.players}
