"""Runs the black-box tests of the previous release, taken from git, against the current programs and chart.

test/released/baseline.py
"""
from __future__ import annotations

import difflib
import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest

from node import DEBIAN_PYTHON, TOP, check, missing

SCRIPTS = "test/regress/regress.py"
CHART = "test/kubernetes/chart.py"
SUITES = re.compile(r"test/(regress/(?!record_)\w+|kubernetes/chart|cluster/(discovery|logs|membersfile|peer_secret|rootpassword|tls_files|unix))\.py")
# Of these suites, only the tests of rusdctl's commands run.
COMMAND_TESTS = {"test/cluster/archive_reading.py": "all_commands or rehearsal or meanings_of_key",
                 "test/cluster/keyrecovery.py": "actions_and_undo or test_snapshot or archive_by_time or wrong_options",
                 "test/cluster/recovery.py": "rehearsal_and_commands"}
# These check the release's sources, not behaviour.
SOURCE_CHECKS = (CHART + "::test_versions", CHART + "::test_zone_names_are_those_of_the_server", "test/regress/manual.py::test_man_page_is_complete")
# The calling test already holds a slot, and waiting for a second one could deadlock.
PYTEST = "import contextlib, pytest, sys; sys.path.insert(0, 'test/lib'); import tiers; tiers.slots = contextlib.nullcontext; sys.exit(pytest.main())"


def git(*words):
    return subprocess.run(["git", "-C", TOP, *words], stdout=subprocess.PIPE, check=True).stdout


def suites(commit):
    """Returns the release's test files, or none without the history."""
    try:
        files = git("ls-tree", "-r", "--name-only", commit, "test").decode().splitlines()
    except (OSError, subprocess.CalledProcessError):
        return []
    return [path for path in files if SUITES.fullmatch(path) or path in COMMAND_TESTS]


def helm():
    return shutil.which(os.environ.get("HELM") or TOP + "/build/helm/bin/helm") or shutil.which("helm") or missing("helm")


def extract(commit, *paths):
    tree = Path(tempfile.mkdtemp())
    subprocess.run(["tar", "-x", "-C", tree], input=git("archive", commit, *paths), check=True)
    return tree


def prepare(commit, entries):
    """Returns a directory with the release's tests and manual, changed by these entries of differences.yaml, and the current contrib/."""
    tree = extract(commit, ":!contrib", ":!src/backend", ":!src/bin", ":!test/fuzz", ":!test/released/*/*")
    shutil.copytree(TOP + "/contrib", tree / "contrib", symlinks=True)
    for edit in (entry for entry in entries if "old" in entry):
        path, old = tree / edit.get("file", edit["test"].partition("::")[0]), edit["old"].encode()
        check(old in path.read_bytes(), "the release does not contain the text of %s" % edit)
        path.write_bytes(path.read_bytes().replace(old, edit["new"].encode()))
    return tree


def execute(tree, argv, **variables):
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    environment.update(variables, GIT_DIR=git("rev-parse", "--absolute-git-dir").decode().strip(), PYTHONDONTWRITEBYTECODE="1")
    # The release was tested with Debian's modules.
    return subprocess.run([DEBIAN_PYTHON, *argv], cwd=tree, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, errors="replace")


def run_pytest(tree, test, build, obsolete):
    suite = test.partition("::")[0]
    variables = {"RECORD": "1"} if suite == SCRIPTS else {"HELM": helm()} if suite == CHART else {}
    done = execute(tree, ["-c", PYTEST, "-q", "-n0", "-W", "ignore::pytest.PytestAssertRewriteWarning", "--build=" + build,
                          "-k", COMMAND_TESTS.get(suite, ""),
                          *("--deselect=" + name for name in (*SOURCE_CHECKS, *obsolete)), test], **variables)
    check(done.returncode in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED), "could not run %s:\n%s" % (suite, done.stdout))
    # Without the last line, because CI adds up all such totals.
    output, _, totals = done.stdout.rstrip().rpartition("\n")
    if totals == "0 passed, 0 failed":
        pytest.skip(output)
    return done.returncode == 0, output


def without_wording(transcript):
    """Reduces a script's output to what must not change.  names.txt covers the commands and options in help and completions."""
    kept = []
    for block in re.split(r"^(?=\$ )", transcript, flags=re.M)[1:]:
        command, *lines = block.removesuffix("\n").split("\n")
        errors = [line for line in lines if line.startswith("! ")]
        status = [line for line in lines if line.startswith("[exit ")]
        output = [re.sub(r"^(rusdctl version: )[\d.]+$", r"\1N", line) for line in lines if not line.startswith(("! ", "[exit "))]
        if output and ("Usage:" in output or command.split()[1] in ("options", "completion", "__complete")):
            output = ["(help)"]
        kept += [command, *output, *(["! (message)"] if errors else []), *re.findall(r"etcdserver: .*", "\n".join(errors)), *status]
    return kept


def transcripts(tree):
    return {path.name: without_wording(path.read_bytes().decode()) for path in sorted(tree.glob("test/regress/expected/*.out"))}


def failures(commit, test, build, entries=()):
    """Runs a file or one of its tests.  Returns the report of the failures, or "".  Scripts are recorded again, so that wording can be ignored."""
    tree = prepare(commit, entries)
    expected = transcripts(tree)
    passed, output = run_pytest(tree, test, build, [entry["test"] for entry in entries if "old" not in entry])
    recorded = transcripts(tree)
    shutil.rmtree(tree)
    if not passed:
        return "%s failed:\n%s" % (test, output)
    print(output)
    return "\n".join(line for name in expected for line in difflib.unified_diff(expected[name], recorded[name], name, "now", lineterm=""))
