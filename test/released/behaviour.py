"""What worked with the previous release still works, unless the changelog names the difference (make check-compat).

test/released/behaviour.py
"""
from __future__ import annotations

import fnmatch
import shlex
from pathlib import Path

import pytest

import baseline
import derived
from announcements import DIFFERENCES, current_items, quotes
from node import TOP, Failure, check, missing
from shells import SHELLS, in_shell
from upgrades import LAST, released

pytestmark = [pytest.mark.long, pytest.mark.plain, pytest.mark.timeout(1800)]

SUITES = baseline.suites(LAST)
CLIENT_SUITES = [suite for suite in SUITES if suite in baseline.COMMAND_TESTS or
                 Path(suite).stem in ("activity", "habits", "lock", "regress", "report", "shell", "snapshots", "usage", "users", "watch")]
# An entry permits nothing unless it quotes the changelog.
PERMITTED = [entry for entry in DIFFERENCES if quotes(current_items(), entry)]
FOR_TESTS = [entry for entry in PERMITTED if "test" in entry]


@pytest.fixture(autouse=True)
def history():
    if not SUITES:
        missing("the git history")


def check_test(test, build, entries):
    report = baseline.failures(LAST, test, build, entries)
    check(not report, "behaviour differs from %s (see test/released/differences.yaml):\n%s" % (LAST, report))


def check_needed(entry, build, entries):
    check(baseline.failures(LAST, entry["test"], build, [other for other in entries if other is not entry]), "stale entry: %s" % entry)


def check_values(old, new, entries):
    """Each changed value has an entry, and each entry a changed value."""
    def permits(entry, name):
        return fnmatch.fnmatchcase(name, entry["value"])

    changed = [name for name in old if name not in new or new[name] != old[name]]
    problems = ["%s was %r and is %r" % (name, old[name], new.get(name)) for name in changed if not any(permits(entry, name) for entry in entries)]
    problems += ["stale entry: %s" % entry for entry in entries if not any(permits(entry, name) for name in changed)]
    check(not problems, "see test/released/differences.yaml:\n" + "\n".join(problems))


def for_values(prefix):
    return [entry for entry in PERMITTED if entry.get("value", "").startswith(prefix)]


def test_entries():
    """An entry that no test selects could never become stale."""
    assert PERMITTED == DIFFERENCES, "an entry does not quote doc/changelog.md"
    for entry in DIFFERENCES:
        assert entry.keys() - {"changelog"} in ({"value"}, {"test"}, {"test", "old", "new"}, {"test", "file", "old", "new"}), entry
        assert entry["test"].partition("::")[0] in SUITES if "test" in entry else entry["value"].startswith(("server/", "chart/")), entry
        if entry.keys() == {"changelog", "test"}:
            # pytest leaves out all tests whose names begin like this one.
            suite, _, name = entry["test"].partition("[")[0].partition("::")
            assert name and baseline.git("show", "%s:%s" % (LAST, suite)).decode().count("\ndef " + name) == 1, "not exactly one test: %s" % entry


@pytest.mark.parametrize("suite", SUITES, ids=[Path(suite).stem for suite in SUITES])
def test_suite(suite, build):
    check_test(suite, build, FOR_TESTS)


@pytest.mark.parametrize("entry", FOR_TESTS, ids=[entry["test"].rpartition("/")[2] for entry in FOR_TESTS])
def test_entry_is_needed(entry, build):
    check_needed(entry, build, FOR_TESTS)


@pytest.mark.parametrize("shell", SHELLS)
@pytest.mark.parametrize("suite", CLIENT_SUITES, ids=[Path(suite).stem for suite in CLIENT_SUITES])
def test_suite_in_shell(suite, shell, build):
    with in_shell(shell, build) as wrapped:
        report = baseline.failures(LAST, suite, wrapped, FOR_TESTS)
    check(not report, "behaviour differs from %s in the shell with %s (see test/released/shells.py):\n%s" % (LAST, shell, report))


def test_server_limits(program):
    check_values(derived.of_server(released(LAST)), derived.of_server(program), for_values("server/"))


def test_chart_values():
    old = baseline.extract(LAST, "contrib") / "contrib/helm"
    check_values(derived.of_chart(old), derived.of_chart(TOP + "/contrib/helm"), for_values("chart/"))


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


def test_break_output_format(broken):
    build, test = broken("rusdctl", '''"$real" "$@" | sed 's/"mod_revision"/"modRevision"/g' '''), baseline.SCRIPTS + "::test_script[json]"
    with pytest.raises(Failure, match=r'(?m)^\+.*"modRevision"'):
        check_test(test, build, FOR_TESTS)
    check_test(test, build, [*FOR_TESTS, {"test": test, "file": "test/regress/expected/json.out", "old": '"mod_revision"', "new": '"modRevision"'}])


def test_break_default(program, broken):
    build = broken("rusd", 'RUSD_MAX_CONNECTIONS=500 exec "$real" "$@"')
    old, new = (derived.of_setup(server, 256, "plain") for server in (program, build + "/rusd"))
    for entries in [], [{"value": "server/*/quota-bytes"}]:
        with pytest.raises(Failure, match=r"256MiB/plain/max-connections was \d+ and is 500"):
            check_values(old, new, entries)
    check_values(old, new, [{"value": "server/*/max-connections"}])


def test_break_refusal(broken):
    build = broken("rusd", '[[ $* != *--auto-tls* ]] || { echo "refusing to start" >&2; exit 1; }; exec "$real" "$@"')
    with pytest.raises(Failure, match="ended with status 1: refusing to start"):
        check_test("test/regress/flags.py::test_made_certificate", build, FOR_TESTS)


@pytest.mark.parametrize("shell, script, symptom", [
    ("alias", '[[ $* != *changes* ]] || set -- "${@/#--key/--exact-key}"', "assert 'key-3' in ''"),
    ("variables", '[[ $* != *rehearse* ]] || { set -- --endpoints "$ETCDCTL_ENDPOINTS" "$@"; unset ETCDCTL_ENDPOINTS; }', "endpoints belong to cluster")],
    ids=["hidden-option", "exported-endpoints"])
def test_break_in_shell(broken, shell, script, symptom):
    with in_shell(shell, broken("rusdctl", script + '; exec "$real" "$@"')) as wrapped:
        assert symptom in baseline.failures(LAST, "test/cluster/recovery.py", wrapped, FOR_TESTS)


def test_stale_entries(build):
    edit = {"test": "test/regress/usage.py::test_rights", "old": '"permission denied" in', "new": '"denied" in'}
    with pytest.raises(Failure, match="stale entry"):
        check_needed(edit, build, [*FOR_TESTS, edit])
    with pytest.raises(Failure, match="stale entry"):
        check_values({"limit": 1}, {"limit": 1}, [{"value": "limit"}])


@pytest.mark.parametrize("old, new, is_free", [
    ("Set a key", "Store a key", True), ("no such file", "file not found", True), ("key is not provided", "no key", False),
    ("[exit 2]", "[exit 1]", False), ("OK\n", "OK\n! saved\n", False), ("OK", "ok", False)])
def test_only_wording_is_free(old, new, is_free):
    text = "$ help put\nSet a key\nUsage:\n$ put k v\nOK\n$ put ''\n! Error: etcdserver: key is not provided\n[exit 1]\n$ inspect x\n! no such file\n[exit 2]\n"
    assert (baseline.without_wording(text) == baseline.without_wording(text.replace(old, new))) == is_free
