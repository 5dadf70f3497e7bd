"""Describes a client program of the matrix.  README has the protocol.

test/clients/matrix/actor.py
"""
from __future__ import annotations

import dataclasses
import os
import shutil
from collections.abc import Callable

from node import TOP

HERE = os.path.dirname(os.path.abspath(__file__))
BUILT = os.path.join(TOP, "build", "clients")
RESULTS = os.path.join(TOP, "build", "matrix")


@dataclasses.dataclass(frozen=True)
class Actor:
    name: str                   # of its user and prefix too
    column: str                 # of the short table, which shows the worst result of the actors that share it
    argv: tuple[str, ...]
    needs: str = ""             # a file that it needs besides argv[0]
    views: tuple[str, ...] = ("watch",)
    locks: tuple[str, ...] = ()
    lease: bool = True
    puts: bool = True
    has_tls: bool = True
    has_password: bool = True   # if not, its certificate names its user
    password_needs_tls: bool = False
    early_password: bool = False        # it accepts a password while authentication is still disabled
    uses_json: bool = False     # so a certificate cannot name its user
    one_endpoint: bool = False  # it gets the address of a load balancer
    lease_key: str = "lease"
    writes_data: bool = False   # its views see only its own writes, so the harness sends "put data/NAME VALUE"
    # Turns NAME and VALUE of a view into the stored key, without the prefix, and the stored value.
    encode: Callable[[str, str], tuple[str, str]] = lambda name, value: ("data/" + name, value)
    grants: tuple[str, ...] = ()        # further prefixes that its user may read and write

    @property
    def prefix(self) -> str:
        return "/%s/" % self.name

    @property
    def has_user(self) -> bool:
        """If not, it gets a cluster without authentication."""
        return self.has_password or self.has_tls

    def is_installed(self) -> bool:
        return shutil.which(self.argv[0]) is not None and os.path.exists(self.needs or "/")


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
