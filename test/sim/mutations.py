"""Each checker can fail: every mutation of mutations.txt is caught where that list says.

test/sim/mutations.py
"""
import os
import pathlib
import re
import subprocess

import pytest

HERE = pathlib.Path(__file__).parent
ROWS = [line.split()[:2] for line in (HERE / "mutations.txt").read_text().splitlines() if line and not line.startswith("#")]

pytestmark = [pytest.mark.slow, pytest.mark.busy, pytest.mark.plain]


def run(command, **environment):
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace",
                          env={**{k: v for k, v in os.environ.items() if k != "FAULT"}, "CMOCKA_MESSAGE_OUTPUT": "TAP", **environment})


@pytest.mark.smoke
def test_every_mutation_has_a_row():
    known = re.findall(r"^RUSD_FAULT\((\w+),", (HERE / "../../src/include/base/port/faultlist.h").read_text(), re.M)
    assert known and set(known) <= {name for name, _ in ROWS}
    tried = re.findall(r"\bMUTATION\((\w+),", (HERE / "test_raft_core.c").read_text())
    assert {name for name, where in ROWS if where == "core"} <= set(tried)


def test_core(build, run_tap):
    run_tap(build + "-faults/test/sim/test_raft_core", "--mutations")


@pytest.mark.parametrize("name, where", [row for row in ROWS if ":" in row[1]])
def test_by_unit_test(build, monkeypatch, name, where):
    """The unit test fails with the mutation, and passes without it."""
    monkeypatch.delenv("SEED", raising=False)       # the default seeds reach each mutation, and others may not
    program, test = where.split(":")
    command = [build + "-faults/test/unit/" + program]
    assert re.search(r"^not ok \d+ - %s$" % test, run(command, ONLY_TEST=test, FAULT=name).stdout, re.M)
    assert re.search(r"^ok \d+ - %s$" % test, run(command, ONLY_TEST=test).stdout, re.M)


@pytest.mark.long
@pytest.mark.parametrize("name, where", [row for row in ROWS if row[1].startswith("archive/")])
def test_by_archive_simulator(build, name, where):
    rule = where.partition("/")[2].replace("-", " ")
    ended = run([build + "-faults/test/sim/archive_simulator", "--fault", name, "--seeds", "20000", "--until", rule])
    assert ended.returncode == 1 and 'VIOLATION of "%s"' % rule in ended.stdout


@pytest.mark.parametrize("name, where", [row for row in ROWS if "@" in row[1]])
def test_by_pinned_seed(build, name, where):
    """The seed passes, and fails with the mutation.  A change of timing can end that: pin another seed then."""
    mode, seed, ops = re.fullmatch(r"(\w+)@(\d+)(?:,(\d+))?", where).groups("100")
    command = [build + "-faults/test/sim/simulator", "--" + mode, "--seed", seed, "--ops", ops]
    intact, mutated = run(command), run(command + ["--fault", name])
    assert intact.returncode == 0, intact.stdout
    assert mutated.returncode == 1 and "seed %s: VIOLATION" % seed in mutated.stdout


@pytest.mark.long
@pytest.mark.parametrize("name, where", [row for row in ROWS if row[1].rpartition("/")[2].isdigit()])
def test_by_simulator(build, name, where):
    mode, _, seeds = where.rpartition("/")
    ended = run([build + "-faults/test/sim/simulator", "--fault", name, "--seeds", seeds, "--first-failure", "--jobs", "1"] + (["--" + mode] if mode else []))
    print(ended.stdout[-2000:])
    assert ended.returncode == 1 and re.search(r"^seed \d+: VIOLATION", ended.stdout, re.M)
