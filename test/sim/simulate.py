"""Runs the simulators (doc/internals/simulator.md).

test/sim/simulate.py
"""
import os
import random
import re
import subprocess

import pytest

from tiers import seed_ranges

pytestmark = pytest.mark.busy


def arguments(seeds):
    return ["--seeds", len(seeds), "--first", seeds[0]]


@pytest.fixture
def simulate(build, run_tap):
    return lambda seeds, *mode: run_tap(build + "/test/sim/simulator", *mode, *arguments(seeds), "--jobs", 1)


@pytest.mark.parametrize("seeds", seed_ranges(50, smoke=60, slow=600, long=10000))
def test_clusters(simulate, seeds):
    simulate(seeds)


@pytest.mark.parametrize("seeds", seed_ranges(200, smoke=100, slow=500, long=20000))
def test_disasters(simulate, seeds):
    simulate(seeds, "--disasters")


@pytest.mark.parametrize("seeds", seed_ranges(200, smoke=40, long=20000))
def test_repairs(simulate, seeds):
    simulate(seeds, "--repairs")


@pytest.mark.parametrize("seeds", seed_ranges(200, smoke=100, slow=500, long=10000))
def test_auto(simulate, seeds):
    simulate(seeds, "--auto")


@pytest.mark.parametrize("seeds", seed_ranges(200, smoke=150, slow=500, long=20000))
def test_liveness(simulate, seeds):
    simulate(seeds, "--liveness")


@pytest.mark.parametrize("seeds", seed_ranges(20, slow=200, long=10000))
def test_drawn_options(simulate, seeds):
    """The options follow from the first seed, so that a failure repeats."""
    chooser = random.Random(seeds[0])
    mode, sizes = chooser.choice([([], range(1, 8)), (["--disasters"], range(1, 6)), (["--repairs"], (2, 3, 5)), (["--liveness"], range(2, 6))])
    omitted = chooser.sample(["changes", "log-removal", "kill", "power", "partition", "disk-stall"], chooser.randrange(3))
    options = [*mode, "--members", chooser.choice(sizes), *("--without=" + name for name in omitted)]
    print(*options)
    simulate(seeds, *options, "--ignore-shares")


@pytest.mark.smoke
def test_exceeded_share_fails(build):
    """Single nodes lose their only copy far more often than the stated shares allow."""
    command = [build + "/test/sim/simulator", "--disasters", "--members", "1", "--seeds", "200", "--jobs", "1"]
    ended = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
    assert ended.returncode == 1 and "EXCEEDS its share" in ended.stdout and "200 passed" in ended.stdout


@pytest.mark.smoke
def test_unused_exemption_fails(build):
    """A single node installs no Raft snapshot, so no outcome is unknown."""
    command = [build + "/test/sim/simulator", "--without=changes", "--members", "1", "--ops", "5", "--seeds", "400", "--jobs", "1"]
    ended = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
    assert ended.returncode == 1 and "UNUSED" in ended.stdout and "400 passed" in ended.stdout


@pytest.mark.parametrize("seeds", seed_ranges(2000, smoke=500, slow=4000, long=100000))
def test_archive(build, run_tap, seeds):
    run_tap(build + "/test/sim/archive_simulator", *arguments(seeds))


@pytest.mark.parametrize("seeds", seed_ranges(2000, smoke=200, long=20000))
def test_raft_core(build, run_tap, seeds):
    run_tap(build + "/test/sim/test_raft_core", *arguments(seeds))


@pytest.mark.parametrize("seeds", seed_ranges(2000, smoke=100, long=20000))
def test_raft_core_with_lost_logs(build, run_tap, seeds):
    run_tap(build + "/test/sim/test_raft_core", *arguments(seeds), "--lost-logs")


@pytest.mark.parametrize("seeds", seed_ranges(10000, smoke=1000, long=200000))
def test_wal_crash(build, run_tap, seeds):
    run_tap(build + "/test/sim/test_wal_crash", *arguments(seeds))


@pytest.mark.smoke
def test_scenarios(build, run_tap):
    run_tap(build + "/test/sim/test_raft_scenarios", "--expected", "test/sim/expected", *(["--record"] if os.environ.get("RECORD") else []))


@pytest.mark.manual
def test_compilers_agree():
    """A seed gives the same run with gcc and with clang."""
    gcc, clang = (re.findall(r".*hash.*", subprocess.check_output(["build/%s/test/sim/simulator" % cc, "--seeds", "32", "--first", "900001", "--jobs", "1"], text=True))
                  for cc in ("gcc", "clang-22"))
    assert gcc and gcc == clang
