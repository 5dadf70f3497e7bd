"""What worked with the last release, or with the commit in BASELINE, still works (make check-compat).

test/released/behaviour.py
"""
from __future__ import annotations

import fnmatch
import os
import shlex
from pathlib import Path

import pytest
import yaml

import archive_reading
import baseline
import derived
from archive_reading import top  # noqa: F401
from node import TOP, Failure, check, missing
from shells import SHELLS, in_shell
from upgrade import LAST, released

pytestmark = [pytest.mark.long, pytest.mark.plain, pytest.mark.timeout(1800)]

COMMIT = (os.environ.get("BASELINE") or LAST)[:7]
SUITES = baseline.suites(COMMIT)
CLIENT_SUITES = [suite for suite in SUITES if suite in baseline.COMMAND_TESTS or
                 Path(suite).stem in ("activity", "habits", "lock", "regress", "report", "shell", "snapshots", "usage", "users", "watch")]
PERMITTED = yaml.safe_load(Path(TOP, "test/released/differences.yaml").read_text()).get(COMMIT, [])


@pytest.fixture(autouse=True)
def history():
    if not SUITES:
        check(COMMIT == LAST, "BASELINE: %s is not in the git history" % COMMIT)
        missing("the git history")


def check_suite(commit, suite, build, edits, test=None):
    """The suite passes with all edits, and fails without any one of them."""
    report = baseline.failures(commit, suite, build, edits, test)
    check(not report, "behaviour differs from %s (see test/released/differences.yaml):\n%s" % (commit, report))
    for edit in edits:
        others = [other for other in edits if other is not edit]
        check(baseline.failures(commit, suite, build, others, edit.get("test", test)), "stale entry: %s" % edit)


def check_values(old, new, entries):
    """Each changed value has an entry, and each entry a changed value."""
    def permits(entry, name):
        return fnmatch.fnmatchcase(name, entry["value"]) and ("corrected" in entry or "released" in entry or name in new and new[name] > old[name])

    changed = [name for name in old if name not in new or new[name] != old[name]]
    problems = ["%s was %r and is %r" % (name, old[name], new.get(name)) for name in changed if not any(permits(entry, name) for entry in entries)]
    problems += ["stale entry: %s" % entry for entry in entries if not any(permits(entry, name) for name in changed)]
    check(not problems, "see test/released/differences.yaml:\n" + "\n".join(problems))


def permitted(key, prefix):
    return [entry for entry in PERMITTED if entry.get(key, "").startswith(prefix)]


def test_entries():
    """An entry that no test selects could never become stale."""
    for entry in PERMITTED:
        if "suite" in entry:
            assert entry["suite"] in SUITES
            reason = entry.keys() - {"suite", "test", "file", "old", "new"}
            assert reason in ({"corrected"}, {"lifted"}, {"reworded"}, {"released"})
        else:
            assert entry["value"].startswith(("server/", "chart/"))
            reason = entry.keys() - {"value"}
            assert reason in ({"corrected"}, {"lifted"}, {"released"})
        assert reason != {"released"} or COMMIT != LAST
        assert entry[reason.pop()]


@pytest.mark.parametrize("suite", SUITES, ids=[Path(suite).stem for suite in SUITES])
def test_suite(suite, build):
    check_suite(COMMIT, suite, build, permitted("suite", suite))


@pytest.mark.parametrize("shell", SHELLS)
@pytest.mark.parametrize("suite", CLIENT_SUITES, ids=[Path(suite).stem for suite in CLIENT_SUITES])
def test_suite_in_shell(suite, shell, build):
    with in_shell(shell, build) as wrapped:
        report = baseline.failures(COMMIT, suite, wrapped, permitted("suite", suite))
    check(not report, "behaviour differs from %s in the shell with %s (see test/released/shells.py):\n%s" % (COMMIT, shell, report))


def test_rehearsal_with_a_long_timeout(program, top):  # noqa: F811
    """0.17.0 passed this rehearsal, but no release has a test of it."""
    archive_reading.test_rehearsal_before_a_write_is_due(program, top)


def test_server_limits(program):
    check_values(derived.of_server(released(COMMIT)), derived.of_server(program), permitted("value", "server/"))


def test_chart_values():
    old = baseline.extract(COMMIT, "contrib") / "contrib/helm"
    check_values(derived.of_chart(old), derived.of_chart(TOP + "/contrib/helm"), permitted("value", "chart/"))


# ---- deliberate breaks ----

@pytest.fixture
def broken(build, tmp_path):
    """Returns a build directory in which a script replaces one program.  $real is the original."""
    def replace(name, script):
        for other in {"rusd", "rusdctl"} - {name}:
            (tmp_path / other).symlink_to(Path(build, other))
        (tmp_path / name).write_text("#!/bin/bash\nset -o pipefail\nreal=%s\n%s\n" % (shlex.quote(build + "/" + name), script))
        (tmp_path / name).chmod(0o755)
        return str(tmp_path)
    return replace


RENAMED_FIELD = {"suite": baseline.SCRIPTS, "file": "test/regress/expected/json.out", "old": '"mod_revision"', "new": '"modRevision"'}


def test_break_output_format(broken):
    build = broken("rusdctl", '''"$real" "$@" | sed 's/"mod_revision"/"modRevision"/g' ''')
    with pytest.raises(Failure, match=r'(?m)^\+.*"modRevision"'):
        check_suite(LAST, baseline.SCRIPTS, build, [], "test_script[json]")
    check_suite(LAST, baseline.SCRIPTS, build, [RENAMED_FIELD], "test_script[json]")


def test_break_default(program, broken):
    build = broken("rusd", 'RUSD_MAX_CONNECTIONS=500 exec "$real" "$@"')
    old, new = (derived.of_setup(server, 256, "plain") for server in (program, build + "/rusd"))
    lifted = [{"value": "server/*/max-connections", "lifted": "more connections"}]
    for entries in [], lifted:
        with pytest.raises(Failure, match=r"256MiB/plain/max-connections was \d+ and is 500"):
            check_values(old, new, entries)
    check_values(new, old, lifted)


def test_break_refusal(broken):
    build = broken("rusd", '[[ $* != *--auto-tls* ]] || { echo "refusing to start" >&2; exit 1; }; exec "$real" "$@"')
    with pytest.raises(Failure, match="ended with status 1: refusing to start"):
        check_suite(LAST, "test/regress/flags.py", build, [], "test_made_certificate")


@pytest.mark.parametrize("shell, script, symptom", [
    ("alias", '[[ $* != *changes* ]] || set -- "${@/#--key/--exact-key}"', "assert 'key-3' in ''"),
    ("variables", '[[ $* != *rehearse* ]] || { set -- --endpoints "$ETCDCTL_ENDPOINTS" "$@"; unset ETCDCTL_ENDPOINTS; }', "endpoints belong to cluster")],
    ids=["hidden-option", "exported-endpoints"])
def test_break_in_shell(broken, shell, script, symptom):
    with in_shell(shell, broken("rusdctl", script + '; exec "$real" "$@"')) as wrapped:
        assert symptom in baseline.failures(LAST, "test/cluster/recovery.py", wrapped)


def test_stale_entries(build):
    edit = {"suite": "test/regress/usage.py", "old": '"permission denied" in', "new": '"denied" in'}
    with pytest.raises(Failure, match="stale entry"):
        check_suite(LAST, edit["suite"], build, [edit], "test_rights")
    with pytest.raises(Failure, match="stale entry"):
        check_values({"limit": 1}, {"limit": 1}, [{"value": "limit", "corrected": "it was wrong"}])


@pytest.mark.parametrize("old, new, is_free", [
    ("Set a key", "Store a key", True), ("no such file", "file not found", True), ("key is not provided", "no key", False),
    ("[exit 2]", "[exit 1]", False), ("OK\n", "OK\n! saved\n", False), ("OK", "ok", False)])
def test_only_wording_is_free(old, new, is_free):
    text = "$ help put\nSet a key\nUsage:\n$ put k v\nOK\n$ put ''\n! Error: etcdserver: key is not provided\n[exit 1]\n$ inspect x\n! no such file\n[exit 2]\n"
    assert (baseline.without_wording(text) == baseline.without_wording(text.replace(old, new))) == is_free
