"""The harness fails what it must fail, and no module imports one with tests.

test/lint/harness.py
"""
import ast
import os
import pathlib
import re
import subprocess
import sys

import pytest

from node import TOP, is_stale_errno

pytestmark = [pytest.mark.smoke, pytest.mark.plain]

SAMPLES = '''
import subprocess
import pytest
from conftest import directory, run_tap
from node import missing

def test_in_no_tier():
    pass

@pytest.mark.quick
def test_missing_tool():
    missing("a tool")

@pytest.mark.quick
def test_leaves_a_process():
    subprocess.Popen(["sleep", "600"])

@pytest.mark.quick
def test_keeps_its_data(directory):
    open(directory + "/evidence", "w").close()
    assert False

@pytest.mark.quick
@pytest.mark.parametrize("script", ["echo ok 1; echo not ok 2", "echo ok 1; kill -SEGV $$", "true"])
def test_bad_program(run_tap, script):
    run_tap("sh", "-c", script)

@pytest.mark.quick
def test_good_program(run_tap):
    run_tap("printf", "ok 1\\\\nok 2\\\\nnot ok 3 # SKIP\\\\n")
'''


def run_pytest(directory):
    """It runs within this test's slot, so it must not wait for another."""
    path = pathlib.Path(directory, "samples.py")
    path.write_text(SAMPLES)
    start = "import contextlib, pytest, sys, tiers; tiers.slots = contextlib.nullcontext; sys.exit(pytest.main())"
    return subprocess.run([sys.executable, "-c", start, "-c", "pytest.ini", "-p", "conftest", "-o", "cache_dir=" + directory, "-q", "-n0",
                           "-W", "ignore::pytest.PytestAssertRewriteWarning", path], stdout=subprocess.PIPE, text=True,
                          env=dict(os.environ, PYTHONPATH="%s/test:%s/test/lib" % (TOP, TOP), PYTEST_ADDOPTS="", REQUIRE_TOOLS="1"))


def test_failures(directory):
    done = run_pytest(directory)
    print(done.stdout)
    assert done.returncode == 1 and done.stdout.endswith("\n3 passed, 7 failed\n")
    for text in ("this test is in no tier", "a tool is not installed", "is still running"):
        assert text in done.stdout
    assert os.listdir(re.search("data and logs are kept in (.*)", done.stdout).group(1)) == ["evidence"]


def test_real_connection_errors_are_not_retried():
    prefix = "failed to connect to all addresses; last error: UNKNOWN: ipv4:127.0.0.1:27406: "
    for text in ("Invalid argument", "No such file or directory"):
        assert is_stale_errno(prefix + text)
    for text in ("Connection refused", "Failed to connect to remote host: Connection refused", "Network is unreachable", "Socket closed"):
        assert not is_stale_errno(prefix + text)


def imported_names(tree):
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            yield node.module


def test_modules_with_tests_are_not_imported():
    """Shared code belongs in test/lib or in a module without tests, so that a change of a test file affects no other."""
    trees = {path.relative_to(TOP): ast.parse(path.read_bytes()) for path in pathlib.Path(TOP, "test").rglob("*.py")}
    with_tests = {path for path, tree in trees.items() if path.parts[1] not in ("bench", "lib")
                  and any(isinstance(node, ast.FunctionDef) and node.name.startswith("test") for node in tree.body)}
    names = {path.stem for path in with_tests}
    # A module next to the importer hides those of other directories.
    assert not ["%s imports %s" % (path, name) for path, tree in trees.items() for name in imported_names(tree)
                if name in names and path.with_name(name + ".py") not in trees.keys() - with_tests]
