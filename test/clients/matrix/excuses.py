"""The cells that may be faulty, or worse than etcd's, and why.

test/clients/matrix/excuses.py
"""
from __future__ import annotations

import dataclasses

from cells import FAULTS, Cell


@dataclasses.dataclass(frozen=True)
class Excuse:
    """It must be needed for each of its actors in each of its events, unless that is up to chance.  Names are separated by spaces."""
    actors: str
    events: str
    parts: str
    outcomes: str
    reason: str
    by_chance: bool = False

    def names(self, actor: str, event: str) -> bool:
        return actor in self.actors.split() and event in self.events.split()

    def covers(self, part: str, outcome: str) -> bool:
        return part in self.parts.split() and outcome in self.outcomes.split()


EXCUSES: list[Excuse] = [
]


def objections(actor: str, event: str, ours: Cell, etcds: Cell | None) -> list[str]:
    """Compares part by part, so that a library's bug in one hides nothing in another."""
    def needs_reason(part: str, outcome: str) -> bool:
        return outcome in FAULTS or outcome == "error" and etcds is not None and etcds[part][0] == "continues"
    found = {part: result for part, result in ours.items() if needs_reason(part, result[0])}
    listed = [excuse for excuse in EXCUSES if excuse.names(actor, event)]
    unexcused = ["%s, %s: %s %s: %s" % (actor, event, part, outcome, evidence)
                 for part, (outcome, evidence) in found.items() if not any(excuse.covers(part, outcome) for excuse in listed)]
    unneeded = ["%s, %s: this reason is not needed: %s" % (actor, event, excuse.reason) for excuse in listed
                if not excuse.by_chance and (etcds is not None or excuse.outcomes != "error")
                and not any(excuse.covers(part, outcome) for part, (outcome, _) in found.items())]
    return unexcused + unneeded
