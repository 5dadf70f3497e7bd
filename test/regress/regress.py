"""Runs the scripts of the schedule through rusdctl and compares what comes out, byte for byte.

A script is a list of command lines, each after "$ ", run in a fresh server of its own:

    # flags: --quota-backend-bytes=1048576       what the server gets besides
    $ put k 1
    $ RUSDCTL_WRITE_OUT=json get k               variables before the command
    $ txn <<END                                  standard input, up to the line END
    ...
    END
    $ @lines 3 watch k --rev 2                   a command that goes on for ever, interrupted when it has printed so many lines
    $ @restart SIGKILL                           stops the server by the signal and starts it again
    $ put k v --lease LEASE1                     the first lease that the script was granted; LEASE2 the next, ...
    $ member remove MEMBER                       the only member of the cluster

The output has each command line as it stands, what it printed, lines of standard error after "! ", and the exit
status if it is not 0. Values that differ from run to run (endpoint, ids, times, sizes) have names instead, so the cells
of a table are shown without the blanks that fill them (test/clients compares tables with etcdctl's as they are).

test/regress/regress.py
"""
from __future__ import annotations

import difflib
import os
import subprocess
from pathlib import Path

import pytest

import node
from transcripts import run_script

pytestmark = pytest.mark.quick

HERE = os.path.dirname(os.path.abspath(__file__))


def schedule() -> list[str]:
    return [name for line in Path(HERE, "schedule").read_text().splitlines() if line.startswith("test:") for name in line.split()[1:]]


@pytest.mark.parametrize("name", [pytest.param(name, marks=[pytest.mark.busy] * (name == "check")) for name in schedule()])
def test_script(name, options):
    """With RECORD=1, writes the expected output instead."""
    expected, text = Path(HERE, "expected", name + ".out"), Path(HERE, "script", name + ".script").read_text()
    if os.environ.get("RECORD"):
        version = subprocess.run([options.server, "--version"], capture_output=True, text=True).stdout
        version = "rusd and rusdctl themselves" if "rusd" in version else version.split("\n")[0]
        expected.write_text(run_script(text, options, "# recorded from " + version))
        return
    want = expected.read_text()
    got = run_script(text, options, want.split("\n")[0])
    node.check(got == want, "".join(difflib.unified_diff(want.splitlines(True), got.splitlines(True), "expected/%s.out" % name, "got")))
