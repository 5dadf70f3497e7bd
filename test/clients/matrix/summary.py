"""Prints the last results as the table of doc/reference/clients.md.  With --details, prints each part that did not continue instead.

test/clients/matrix/summary.py
"""
from __future__ import annotations

import collections
import json
import pathlib
import sys

from actor import RESULTS
from cast import ACTORS
from cells import worst
from events import EVENTS

SHOWN = {"continues": "ok"}


def results():
    """Yields (event, actor, {server: cell})."""
    for event in EVENTS.values():
        path = pathlib.Path(RESULTS, event.name + ".json")
        servers = json.loads(path.read_text()) if path.exists() else {}
        for name, actor in ACTORS.items():
            if cells := {server: found[name] for server, found in servers.items() if name in found}:
                yield event, actor, cells


def print_table() -> None:
    """Each field has rusd's worst outcome, and etcd's in parentheses if that differs."""
    rows = collections.defaultdict(lambda: collections.defaultdict(lambda: collections.defaultdict(list)))
    for event, actor, cells in results():
        for server, cell in cells.items():
            rows[event.row][actor.column][server] += [outcome for outcome, _ in cell.values()]
    columns = [column for column in dict.fromkeys(actor.column for actor in ACTORS.values()) if any(column in row for row in rows.values())]
    print("| Event | %s |\n|---|%s" % (" | ".join(columns), "---|" * len(columns)))
    for title, row in rows.items():
        fields = [list(dict.fromkeys(SHOWN.get(worst(outcomes), worst(outcomes)) for outcomes in row[column].values())) for column in columns]
        print("| %s | %s |" % (title, " | ".join(("-", "%s", "%s (%s)")[len(field)] % tuple(field) for field in fields)))


def print_details() -> None:
    for event, actor, cells in results():
        for server, cell in cells.items():
            for part, (outcome, evidence) in cell.items():
                if outcome != "continues":
                    print("%-19s %-15s %s %-8s %-7s %s" % (event.name, actor.name, server, part, outcome, str(evidence)[:200]))


if __name__ == "__main__":
    print_details() if sys.argv[1:] == ["--details"] else print_table()
