"""Real clients live through each event, on rusd as well as on etcd (README here).

test/clients/matrix/matrix.py
"""
from __future__ import annotations

import dataclasses
import json
import os
import pathlib
from concurrent.futures import ThreadPoolExecutor

import pytest

from actor import BUILT, RESULTS, Actor
from cast import ACTORS, chosen
from cells import Cell, judge
from events import EVENTS, Event
from excuses import EXCUSES, objections
from node import missing
from stage import Server, Stage


def play(event: Event, server: Server, actors: list[Actor]) -> dict[str, Cell]:
    for actor in actors:
        if not actor.is_installed():
            missing(actor.name)

    def play_group(has_user: bool) -> dict[str, Cell]:
        with Stage(server, [actor for actor in actors if actor.has_user == has_user]) as stage:
            event.play(stage)
            return judge(stage)
    with ThreadPoolExecutor() as pool:
        return {name: cell for cells in pool.map(play_group, {actor.has_user for actor in actors}) for name, cell in cells.items()}


def assert_acceptable(event: Event, ours: dict[str, Cell], etcds: dict[str, Cell]) -> None:
    found = [text for name, cell in ours.items() for text in objections(name, event.name, cell, etcds.get(name))]
    if found:
        pytest.fail("\n".join(found), pytrace=False)


@pytest.mark.manual
@pytest.mark.parametrize("name", chosen("MATRIX_EVENTS", EVENTS))
def test_event(build, name):
    event, rusd = EVENTS[name], os.path.abspath(os.environ.get("SERVER") or build + "/rusd")
    ours = Server(rusd, rusd + "ctl", os.path.abspath(os.environ.get("MATRIX_ETCD") or BUILT + "/matrix/etcd"))
    servers = {"rusd": ours, "etcd": dataclasses.replace(ours, program=ours.etcd)}
    names = [each for each in chosen("MATRIX_SERVERS", servers) if each == "rusd" or event.in_etcd]
    actors = [ACTORS[each] for each in chosen("MATRIX_ACTORS", ACTORS) if event.concerns(ACTORS[each])]
    if not actors or not names or event.injects and b"response-lost" not in pathlib.Path(rusd).read_bytes():
        pytest.skip("it does not apply to these actors and servers")
    if "etcd" in names and not os.path.exists(ours.etcd):
        missing("etcd")
    result = pathlib.Path(RESULTS, name + ".json")
    result.unlink(missing_ok=True)
    with ThreadPoolExecutor() as pool:
        cells = dict(zip(names, pool.map(lambda each: play(event, servers[each], actors), names)))
    result.parent.mkdir(parents=True, exist_ok=True)
    result.write_text(json.dumps(cells, indent=1))
    assert_acceptable(event, cells.get("rusd", {}), cells.get("etcd", {}))


@pytest.mark.slow
@pytest.mark.inject
@pytest.mark.plain
@pytest.mark.parametrize("name", ["regrant", "lost-response"])
def test_cheap_cells(server, ctl, name):
    """rusdctl's next renewal would take 20 s, and its locks a whole TTL."""
    actors = [ACTORS["python-etcd3"], dataclasses.replace(ACTORS["rusdctl"], lease=False, locks=())]
    assert_acceptable(EVENTS[name], play(EVENTS[name], Server(server, ctl, ""), actors), {})


@pytest.mark.smoke
@pytest.mark.plain
def test_excuses_name_cells():
    for excuse in EXCUSES:
        exist = [EVENTS[event].concerns(ACTORS[actor]) for event in excuse.events.split() for actor in excuse.actors.split()]
        assert any(exist) if excuse.by_chance else all(exist), excuse
