"""All actors, and the choice among them.

test/clients/matrix/cast.py
"""
from __future__ import annotations

import os
from collections.abc import Iterable

import actors
import own_actors
from node import check

ACTORS = {actor.name: actor for actor in actors.ACTORS + own_actors.ACTORS}


def chosen(variable: str, names: Iterable[str]) -> list[str]:
    """Those that the variable names, or all."""
    wanted, known = os.environ.get(variable, "").replace(",", " ").split(), list(names)
    check(set(wanted) <= set(known), "%s may name only: %s" % (variable, " ".join(known)))
    return wanted or known
