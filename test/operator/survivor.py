"""A client that lives through every recovery, with a cached revision and term, watches to resume, and a token.

No plan compacts, and each key under w/ is written once, so the keys that a machine serves are also the events of a watch on that prefix.

test/operator/survivor.py
"""
from __future__ import annotations

import base64
import contextlib
import http.client
import itertools
import json

from machine import Item, Machine, encoded
from violation import Violation
from world import World, Write

GAP = 2000                      # revisions: more than a plan writes, and 20 ms of the clock between two skips
FAR = 500000                    # WATCH-22
WRITES, ALL = (b"w/", b"w0"), (b"\0", b"\0")
COMPACTED, SILENT = "ends as compacted", "is silent"

Event = tuple[bytes, Item]


def resume_watch(world: World, machine: Machine, keys: tuple[bytes, bytes], start: int, until: int = 0, is_cache: bool = False) -> list[Event] | str | None:
    """Returns the events up to a revision that has one, or by default the first ones.  None: the watch was refused, or its stream has ended."""
    request = {"key": encoded(keys[0]), "range_end": encoded(keys[1]), "start_revision": start, "progress_notify": is_cache}
    headers = dict([("Authorization", machine.token)] * bool(machine.token) + [("Grpc-Metadata-Hasleader", "true")] * is_cache)
    events: list[Event] = []
    is_created = False
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", machine.client, timeout=world.options.patience)) as connection, \
            contextlib.suppress(OSError, http.client.HTTPException, ValueError):
        try:
            connection.request("POST", "/v3/watch", json.dumps({"create_request": request}), headers)
            for line in connection.getresponse():
                result = json.loads(line).get("result", {})
                if "compact_revision" in result:
                    return events or COMPACTED
                if not result or result.get("canceled"):
                    break
                is_created = True
                events += [(base64.b64decode(kv["key"]), Item(int(kv["mod_revision"]), base64.b64decode(kv.get("value", ""))))
                           for kv in (event["kv"] for event in result.get("events", []))]
                if events and events[-1][1].revision >= until:
                    return [event for event in events if not until or event[1].revision <= until]
        except TimeoutError:
            return (events or SILENT) if is_created else None
    return None


def check_ends(machine: Machine, outcome: list[Event] | str | None, which: str) -> None:
    if outcome not in (COMPACTED, None):
        raise Violation("stale-watch", "on %s, %s %s" % (machine.name, which, outcome if outcome == SILENT else "gets events"))


def around_gap(store: dict[int, Item]) -> tuple[list[Event], list[Event]]:
    """The writes before and after the last skip."""
    events = sorted(((b"w/%d" % number, item) for number, item in store.items()), key=lambda event: event[1].revision)
    gaps = [at for at, (left, right) in enumerate(itertools.pairwise(events), 1) if right[1].revision - left[1].revision > GAP]
    at = max(gaps, default=0)
    return events[:at], events[at:]


def check_continues(world: World, machine: Machine, store: dict[int, Item]) -> None:
    """A client that has seen exactly the writes that were kept has lost nothing."""
    before, after = around_gap(store)
    if not after or machine.program != world.server:
        return
    start = before[-1][1].revision + 1 if before else after[0][1].revision
    outcome = resume_watch(world, machine, WRITES, start, after[-1][1].revision)
    if outcome not in (after, None):
        shown = outcome if isinstance(outcome, str) else "gets %s" % [(key, item.revision) for key, item in outcome]
        raise Violation("broken-watch", "on %s, a watch from revision %d %s, instead of getting %s" % (machine.name, start, shown, [key for key, _ in after]))
    if outcome:
        world.note("    a watch from revision %d has got the writes up to %d on %s" % (start, after[-1][1].revision, machine.name))


def check_misled(world: World, machine: Machine, store: dict[int, Item], lost: Write) -> None:
    outcome = resume_watch(world, machine, ALL, lost.revision + 1)
    # Nothing reveals a client of another history that has stopped at this one's last revision before the gap.
    if outcome != COMPACTED and (outcome == SILENT or resume_watch(world, machine, ALL, lost.revision) not in (COMPACTED, None)):
        check_ends(machine, outcome, "a watch after the lost revision %d" % lost.revision)
    for _, item in around_gap(store)[0][-1:]:
        check_ends(machine, resume_watch(world, machine, WRITES, item.revision), "a watch with an event before the gap")
        check_ends(machine, resume_watch(world, machine, WRITES, item.revision + 1, is_cache=True), "a cache's watch from before the gap")


def check_resumes(world: World, machine: Machine, revision: int, store: dict[int, Item], lost: Write) -> None:
    """The machine has acknowledged `revision`, and lacks a write that the client has seen."""
    # Without an archive that knows more, the guarantee needs a correct clock.
    if world.has_wrong_clock:
        return
    if not world.may_repeat(lost.revision, revision):
        if revision <= lost.revision:
            raise Violation("repeated", "%s issues revision %d, although the client has seen %d" % (machine.name, revision, lost.revision))
        check_misled(world, machine, store, lost)
    read = {"key": encoded(b"w/")}
    if lost.token and machine.request("/v3/kv/range", read, lost.token)[0] == 200 and machine.request("/v3/kv/range", read)[0] == 400:
        raise Violation("stale-token", "%s accepts a token of the lost history" % machine.name)
    world.note("    the client has survived the loss of revision %d: %s is at %d" % (lost.revision, machine.name, revision))


def check_term(machine: Machine, term: int, seen: list[Write]) -> None:
    if (highest := max((write.term for write in seen), default=0)) > term:
        raise Violation("term-falls", "%s shows term %d, although the client has seen %d" % (machine.name, term, highest))


def check_term_rose(world: World, machine: Machine, term: int, seen: list[Write]) -> None:
    """After a recovery, that needs a correct clock and this release's feature level."""
    if not world.has_wrong_clock and world.setup.get("from") != "old":
        check_term(machine, term, seen)


def check_far_ahead(world: World, machine: Machine, revision: int) -> None:
    """The client has seen a recovery that the operator has abandoned, or one of another cluster."""
    seen = max(write.revision for write in world.acknowledged.values())
    if seen > revision + FAR and machine.program == world.server:
        check_ends(machine, resume_watch(world, machine, WRITES, seen + 1), "a watch after revision %d, far ahead of %d," % (seen, revision))
        world.note("    the client has returned from revision %d to %s at %d" % (seen, machine.name, revision))


def check_write(world: World, own: int, store: dict[int, Item]) -> None:
    """Runs after each round of writes, for each of them."""
    write = world.acknowledged[own]
    machine, volume = write.machine, write.machine.volume
    check_far_ahead(world, machine, write.revision)
    check_term(machine, write.term, [seen for number, seen in world.acknowledged.items()
                                     if number < own and number in store and seen.history == write.history])
    # The rest is for a volume's first write after a restore or a forcing.
    if volume.restored_after is not None:
        seen = {number: old for number, old in world.acknowledged.items() if number <= volume.restored_after}
    elif volume.forced_from not in (None, write.history):
        seen = {number: old for number, old in world.acknowledged.items() if old.history == volume.forced_from}
    else:
        return
    volume.restored_after = volume.forced_from = None
    if lost := [old for number, old in seen.items() if number not in store]:
        check_resumes(world, machine, write.revision, store, max(lost, key=lambda old: old.revision))
    check_continues(world, machine, store)
    check_term_rose(world, machine, write.term, list(seen.values()))
