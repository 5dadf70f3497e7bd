"""Checks whether answers fit the rights of the users at that time.

One administrator makes all changes, one after the other.  So the rights at any moment are known, except for the change that is just being made.  A request
that is answered may have met any state since its beginning.  It is wrong if it succeeds though none of them allows it, or is refused though each of them allows it.

test/cluster/grants.py
"""
from __future__ import annotations

import dataclasses
from typing import Dict, FrozenSet, List, Tuple

READ, WRITE = 1, 2
# Which roles have rights to which places, and which users have which roles.
Roles = Dict[str, Dict[int, int]]
Users = Dict[str, FrozenSet[str]]


@dataclasses.dataclass(frozen=True)
class State:
    """Rights from the end of one change to the beginning of the next."""
    begun: float                                    # when the change that led here was asked for, and
    ended: float                                    # when it was acknowledged
    roles: Roles
    users: Users

    def allows(self, user: str, place: int, needs: int) -> bool:
        may = 0
        for role in self.users[user]:
            may |= self.roles[role].get(place, 0)
        return needs & ~may == 0


@dataclasses.dataclass(frozen=True)
class Asked:
    """A request that was answered with success or "permission denied"."""
    user: str
    place: int
    needs: int
    begun: float
    ended: float
    refused: bool


def met(states: List[State], begun: float, ended: float) -> List[State]:
    """Returns the states of rights that a request of that time may have met."""
    first = max((number for number, state in enumerate(states) if state.ended < begun), default=0)
    return [state for state in states[first:] if state.begun <= ended]


def wrong(states: List[State], asked: Asked) -> bool:
    verdicts = {state.allows(asked.user, asked.place, asked.needs) for state in met(states, asked.begun, asked.ended)}
    return verdicts == {asked.refused}


def planted(states: List[State], asked: List[Asked]) -> List[Tuple[str, Asked]]:
    """Makes wrong answers from real ones: those of a server that applies old rights."""
    found = []
    for before, after, behind in zip(states, states[1:], states[2:]):
        for one in asked:
            if before.allows(one.user, one.place, one.needs) == after.allows(one.user, one.place, one.needs) or behind.begun <= after.ended:
                continue
            stale = not before.allows(one.user, one.place, one.needs)
            moment = (after.ended + behind.begun) / 2
            found.append(("refused" if stale else "allowed", dataclasses.replace(one, begun=moment, ended=moment, refused=stale)))
            break
    return found
