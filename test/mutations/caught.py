"""Each checker can fail: every mutation is caught by the checks that it names.

test/mutations/caught.py
"""
import os
import re
import signal
import subprocess
import sys

import pytest

from mutants import TOP, caught_by, mutant

pytestmark = [pytest.mark.long, pytest.mark.busy, pytest.mark.plain]


def run(*command, **environment):
    ended = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace", env={**os.environ, **environment})
    print(ended.stdout[-2000:])
    return ended


def run_mutant(build, name, program, *arguments, **environment):
    with mutant(build, name, program) as path:
        return run(path, *arguments, **environment)


def mode_option(mode):
    return [] if mode == "ordinary" else ["--" + mode]


@pytest.mark.parametrize("name, mode, seeds", caught_by("core"))
def test_by_core(build, name, mode, seeds):
    """The core's own Check() may be faster than the model."""
    ended = run_mutant(build, name, "test/sim/test_raft_core", "--seeds", seeds, "--first-failure", *mode_option(mode))
    assert ended.returncode == -signal.SIGABRT or (ended.returncode == 1 and re.search(r"^# seed \d+: ", ended.stdout, re.M))


@pytest.mark.parametrize("name, program, test", caught_by("unit"))
def test_by_unit_test(build, monkeypatch, name, program, test):
    """The unit test fails with the mutation, and passes without it."""
    monkeypatch.delenv("SEED", raising=False)       # the default seeds reach each mutation, and others may not
    environment = {"ONLY_TEST": test, "CMOCKA_MESSAGE_OUTPUT": "TAP"}
    # If the failure also leaves the teardown to fail, cmocka adds the reason to the line.
    assert re.search(r"^not ok \d+ - %s( |$)" % test, run_mutant(build, name, "test/unit/" + program, **environment).stdout, re.M)
    assert re.search(r"^ok \d+ - %s$" % test, run(build + "/test/unit/" + program, **environment).stdout, re.M)


@pytest.mark.parametrize("name, module, test", caught_by("cluster"))
def test_by_cluster_test(build, name, module, test):
    command = [sys.executable, "-m", "pytest", "-n0", "--build", build, "%s/test/cluster/%s.py::%s" % (TOP, module, test)]
    assert run(*command).returncode == 0
    with mutant(build, name, "rusd") as path:
        assert run(*command, "--server", path, TEST_TIMEOUT="10").returncode == pytest.ExitCode.TESTS_FAILED


@pytest.mark.parametrize("name, rule", caught_by("archive"))
def test_by_archive_simulator(build, name, rule):
    ended = run_mutant(build, name, "test/sim/archive_simulator", "--seeds", "20000", "--until", rule)
    assert ended.returncode == 1 and 'VIOLATION of "%s"' % rule in ended.stdout


@pytest.mark.parametrize("name, mode, seed, ops", caught_by("seed"))
def test_by_pinned_seed(build, name, mode, seed, ops):
    """The seed passes, and fails with the mutation.  A change of timing can end that: pin another seed then."""
    arguments = [*mode_option(mode), "--seed", seed, "--ops", ops, "--without=peer-key"]
    assert run(build + "/test/sim/simulator", *arguments).returncode == 0
    ended = run_mutant(build, name, "test/sim/simulator", *arguments)
    assert ended.returncode == 1 and "seed %s: VIOLATION" % seed in ended.stdout


@pytest.mark.parametrize("name, mode, seeds", caught_by("simulator"))
def test_by_simulator(build, name, mode, seeds):
    ended = run_mutant(build, name, "test/sim/simulator", "--seeds", seeds, "--first-failure", "--jobs", "1", *mode_option(mode))
    assert ended.returncode == 1 and re.search(r"^seed \d+: VIOLATION", ended.stdout, re.M)
