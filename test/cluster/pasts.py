"""Tests the judge of watches (past.py): it accepts what a good watch tells, and finds each fault that is planted.

test/cluster/pasts.py
"""
from __future__ import annotations

import random
from collections.abc import Iterator
from typing import Callable, Optional

import pytest

from node import check
from past import Event, Past, Session, Spec, Told, judge
from tiers import amounts

pytestmark = [pytest.mark.busy, pytest.mark.parametrize("count", amounts("PASTS", smoke=300, long=20000))]

KEYS = ["%s/%d" % (group, number) for group in "abc" for number in range(4)]


def history(chooser: random.Random) -> Past:
    past = Past()
    for number in range(chooser.randint(30, 120)):
        keys = chooser.sample(KEYS, chooser.choice([1, 1, 2, 4]))
        changes = [(key, None if key in past.state and chooser.random() < 0.4 else "%d.%s" % (number, key), chooser.choice([0, 0, 7])) for key in keys]
        past.write([(key, value, 0 if value is None else lease) for key, value, lease in changes])
    return past


def draw(chooser: random.Random) -> Spec:
    group = chooser.choice("abc")
    key, end = chooser.choice([(chooser.choice(KEYS), None), (group + "/", group + "0"), (group, ""), ("a", "")])
    return Spec(key, end, chooser.random() < 0.5, *chooser.choice([(False, False)] * 3 + [(True, False), (False, True)]))


def tell(past: Past, session: Session, chooser: random.Random) -> Session:
    """Tells a past as a good server does: whole revisions in each message, and progress now and then."""
    events, told = list(past.events(session.spec, session.start, past.revision)), session.start - 1
    while events:
        revisions = sorted({e.revision for e in events})[:chooser.choice([1, 1, 3])]
        part = tuple(e if session.spec.previous else e._replace(previous=None) for e in events if e.revision <= revisions[-1])
        if chooser.random() < 0.2:
            session.told.append(Told(0.0, chooser.randint(told, revisions[0] - 1)))
        told = chooser.randint(revisions[-1], past.revision)
        session.told.append(Told(0.0, told, part))
        events, told = events[len(part):], revisions[-1]
    session.told.append(Told(0.0, past.revision))
    return session


# ---- what is planted: each changes a session, or says None where it has nothing to change ----

Plant = Callable[[Past, Session, random.Random], Optional[Session]]


def with_events(session: Session, least: int = 1) -> list[int]:
    return [i for i, told in enumerate(session.told) if len(told.events) >= least]


def lose(past: Past, session: Session, chooser: random.Random) -> Optional[Session]:
    """Loses all events of the message between history and new changes."""
    places = with_events(session)
    if len(places) < 2:
        return None
    del session.told[chooser.choice(places[:-1])]
    return session


def double(past: Past, session: Session, chooser: random.Random) -> Optional[Session]:
    """After a reconnection the last event comes again."""
    places = with_events(session)
    if len(places) < 2:
        return None
    at = chooser.choice(places[:-1])
    session.told.insert(at + 1, session.told[at])
    return session


def split(past: Past, session: Session, chooser: random.Random) -> Optional[Session]:
    for at in with_events(session, 2):
        told = session.told[at]
        if told.events[-1].revision == told.events[-2].revision:
            session.told[at:at + 1] = [told._replace(events=told.events[:-1]), told._replace(events=told.events[-1:])]
            return session
    return None


def change(session: Session, chooser: random.Random, fits: Callable[[Event], bool], make: Callable[[Event], Event]) -> Optional[Session]:
    places = [(i, j) for i, told in enumerate(session.told) for j, event in enumerate(told.events) if fits(event)]
    if not places:
        return None
    i, j = chooser.choice(places)
    told = session.told[i]
    session.told[i] = told._replace(events=told.events[:j] + (make(told.events[j]),) + told.events[j + 1:])
    return session


def previous(past: Past, session: Session, chooser: random.Random) -> Optional[Session]:
    return change(session, chooser, lambda e: e.previous is not None, lambda e: e._replace(previous=e.previous._replace(mod=e.previous.mod - 1)))


def no_previous(past: Past, session: Session, chooser: random.Random) -> Optional[Session]:
    return change(session, chooser, lambda e: e.previous is not None, lambda e: e._replace(previous=None))


def version(past: Past, session: Session, chooser: random.Random) -> Optional[Session]:
    return change(session, chooser, lambda e: e.record is not None, lambda e: e._replace(record=e.record._replace(version=e.record.version + 1)))


def early(past: Past, session: Session, chooser: random.Random) -> Optional[Session]:
    places = with_events(session)
    if not places:
        return None
    at = chooser.choice(places)
    session.told.insert(at, Told(0.0, session.told[at].events[0].revision))
    return session


def wrong_filter(past: Past, session: Session, chooser: random.Random) -> Optional[Session]:
    """The events are those for the opposite filter."""
    spec = session.spec
    if spec.no_put == spec.no_delete:
        return None
    other = Session(spec._replace(no_put=spec.no_delete, no_delete=spec.no_put), session.start)
    if len({e.key for e in past.events(other.spec, session.start, past.revision)}) == 0:
        return None
    tell(past, other, chooser)
    other.spec = spec
    return other


def cancelled(past: Past, session: Session, chooser: random.Random) -> Optional[Session]:
    """The watch was cancelled although it had told everything."""
    past.compact(0.0, past.revision)
    session.told.append(Told(1.0, 0, compacted=past.revision))
    return session


PLANTED: dict[str, tuple[Plant, set[str]]] = {
    "an event is lost": (lose, {"lost", "early"}),
    "an event comes twice": (double, {"doubled"}),
    "a transaction is split": (split, {"split"}),
    "the record before is wrong": (previous, {"previous"}),
    "the record before is missing": (no_previous, {"previous"}),
    "a version is wrong": (version, {"field"}),
    "progress comes too early": (early, {"early"}),
    "a filter takes the other kind": (wrong_filter, {"lost", "foreign", "early", "doubled"}),
    "a compaction ends who has all": (cancelled, {"cancelled"})}


def sessions(seed: int, count: int) -> Iterator[tuple[Past, Session, random.Random]]:
    for number in range(count):
        chooser = random.Random(seed * 1000003 + number)
        past = history(chooser)
        yield past, tell(past, Session(draw(chooser), chooser.randint(2, past.revision)), chooser), chooser


def test_honest(seed: int, count: int) -> None:
    for past, session, _ in sessions(seed, count):
        found = judge(past, session)
        check(not found, "%s from %d: %s" % (session.spec, session.start, found[:1]))


@pytest.mark.parametrize("plant, rules", PLANTED.values(), ids=[name.replace(" ", "-") for name in PLANTED])
def test_planted(plant: Plant, rules: set[str], seed: int, count: int) -> None:
    tried = 0
    for past, session, chooser in sessions(seed, count):
        bad = plant(past, session, chooser)
        if bad is None:
            continue
        tried += 1
        found = judge(past, bad)
        check(found and found[0][0] in rules, "%s from %d: found %s" % (bad.spec, bad.start, found[:1]))
    check(tried > count // 20, "planted only %d times" % tried)
