"""Replays each recorded conversation on a fresh node.  See the README.

test/conformance/replay.py
"""
from __future__ import annotations

import os
import shlex

import pytest

import vectors
from node import CRASH, check

# Each conversation gets a new server, which zero-fills its WAL segments, so those are small.
FLAGS = " --log-level=error --quota-mode=etcd --wal-segment-size=1MiB"
# The steps that must differ from etcd, on purpose.
EXEMPT = {"err-no-leader": [12],   # D73
          "auth-grant-permission-same-key-quirk": [6, 8],  # D69
          "auth-user-add": [13, 15],                        # D80
          "http-cors": [1, 2, 3, 4, 5, 6],                  # D81
          "http-cors-list": [2, 3, 5],
          "auth-watch-permission": [23, 25, 28],            # D44
          "watch-auth-enabled-later": [14, 16],
          "watch-permission-kept": [16, 18, 21]}


def conversations():
    single = {scenario["name"] for scenario in vectors.listed("node.list")}
    for number, scenario in enumerate(vectors.listed("node.list", "cluster.list")):
        marks = ["slow" if number % 5 else "quick"] + ["pooled"] * (scenario["name"] in single) + ["busy"] * ("timed" in scenario)
        yield pytest.param(scenario, id=scenario["name"], marks=[getattr(pytest.mark, name) for name in marks])


@pytest.mark.parametrize("scenario", list(conversations()))
def test_replay(program, directory, scenario):
    _, diffs = vectors.run(scenario, lambda flags: vectors.Server(shlex.quote(program) + vectors.PLACE + FLAGS, flags, None, directory),
                           keep_going=scenario["name"] in EXEMPT)
    with open(os.path.join(directory, "log"), errors="replace") as file:
        log = file.read()
    print("rules: %s\n%s" % (" ".join(scenario.get("rules", [])), log))
    exempt = EXEMPT.get(scenario["name"], [])
    vectors.require_same([diff for diff in diffs if diff[0] not in exempt])
    check([number for number, _ in diffs] == exempt, "an exempt step is as recorded")
    check(not CRASH.search(log), "a server process has crashed")
