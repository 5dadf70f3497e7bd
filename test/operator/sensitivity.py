"""Each check can fail: a plan that passes with the real programs violates it with a bug from mutant.py.

test/operator/sensitivity.py
"""
from __future__ import annotations

import re
import shlex
import shutil
import sys
from pathlib import Path

import pytest

import fuzz
from node import check, missing
from plan import Plan

pytestmark = [pytest.mark.long, pytest.mark.plain]

HERE = Path(__file__).parent
SLOWDOWN = 5
PATIENCE = 6                    # for the mutants that a timeout catches
BUCKET = "members=1 state=auto archive=bucket auto-restore=yes: "
REVERT = "audit; copy-volumes; start m1; audit; revert-volumes; start m1; "
RESTORE = "snapshot; write; write; wipe m1; restore m1 snapshot 1 m1; start m1; write"
PROTECTED = "members=3 state=auto password=flag"
ROWS = [
    ("lost", "set_aside_deletes", "members=1 state=new: set-aside m1"),
    ("forgotten", "restart_rolls_back", "members=1 state=new: stop m1; start m1; write; stop m1; start m1; write"),
    ("wrong-value", "takeover_spreads_corruption", "members=1 state=new from=etcd: stop m1; recover m1; write"),
    # The forced member reports a condition, because its peers reject its certificate.
    ("split-brain", "force_asks_no_peer", "members=3 state=auto tls=yes: stop m3; renew m3 other-ca; start m3; write; force m3; stop m3; start m3; write"),
    # m2 has no quorum without m1, is down, and has joined without the flag.  But it was forced meanwhile.
    ("split-brain", "forgotten_flag_forces", "members=2 state=auto: stop m1; wipe m2; flag m1; start m1; write; start m2; settle; write; "
                                             "stop m1; force m2; write; stop m2; start m1; write; start m2; write"),
    ("captured", "joins_the_copy", "members=3 state=new: stop m1; clone m1; start lab; write; start m4; write"),
    ("empty", "restart_ignores_archive", "members=1 state=new archive=yes: audit; unmount m1; start m1; write"),
    ("forbidden", "bootstrap_always_allowed", "members=1 state=new forbid-bootstrap=yes: wipe m1; start m1; write"),
    ("not-restored", "restore_does_nothing", "members=3 state=auto: snapshot; crash m1; crash m2; wipe m3; start m3; stop m3; restore m3 snapshot 1 m3"),
    ("not-undeleted", "recover_only_previews", "members=1 state=new: write; undelete"),
    ("open", "password_ignored", "members=1 state=new password=variable: write"),
    ("unarchived", "restart_ignores_archive", "members=1 state=new archive=yes: stop m1; start m1; audit"),
    ("expired", "restart_expires_backups", "members=1 state=new archive=yes: audit; audit; write; stop m1; start m1"),
    ("unrestorable", "reverted_volume_drops_uploads", BUCKET + REVERT + "audit"),
    ("needless-repair", "listing_hides_later_parts", BUCKET + "audit; age; age"),
    ("unreadable", "readers_need_first_token", "members=1 state=auto archive=bucket new-tokens=yes: audit; wipe m1; restore m1 archive 1 m1; start m1; read-archive"),
    ("unreadable", "snapshot_gets_no_wal", "members=1 state=auto archive=command: audit; snapshot; read-archive"),
    ("rolled-back", "returning_volume_ignores_successor", BUCKET + "audit; unmount m1; start m1; settle; audit; remount m1; start m1"),
    ("usurped", "restore_ignores_owner", BUCKET + "stage empty"),
    ("off-target", "target_ignored", BUCKET + "mark; audit; wipe m1; target revision; start m1; settle; write"),
    ("passed-over", "used_target_applies_again", BUCKET + "mark; audit; wipe m1; target time; start m1; settle; audit; wipe m1; start m1; settle; write"),
    ("unprotected", "choice_does_nothing", BUCKET + REVERT + "recover m1"),
    ("advice-returns", "choices_are_swapped", BUCKET + "snapshot; audit; stop m1; set-aside m1; restore m1 snapshot 1 m1; start m1; write; recover m1"),
    ("bad-advice", "advice_lacks_directory", "members=1 state=new archive=yes: audit; wipe m1; recover m1"),
    ("standby-differs", "follow_copies_nothing", "members=1 state=new standby=yes: follow; compare"),
    ("standby-differs", "switch_adds_a_key", "members=1 state=new standby=yes: follow; switch"),
    ("repeated", "restore_keeps_revision", "members=1 state=new: " + RESTORE),
    ("repeated", "automatic_restore_keeps_revision", BUCKET + "mark; write; audit; wipe m1; target revision; start m1; settle; write"),
    ("repeated", "forcing_keeps_revision", "members=3 state=new: stop m1; write; crash m2; crash m3; flag m1; start m1; write"),
    ("stale-watch", "skip_forgets_floor", "members=1 state=new: " + RESTORE),
    ("broken-watch", "restore_adds_events", "members=1 state=new: " + RESTORE),
    ("term-falls", "skip_forgets_epoch", "members=1 state=new revision-skip=1000000: stop m1; start m1; write; stop m1; start m1; write; " + RESTORE),
    ("wide-revision", "skip_ignores_distance", "members=1 state=new revision-skip=1000000: " + RESTORE),
    ("stale-token", "skip_keeps_auth_revision", "members=1 state=new password=variable jwt=yes: " + RESTORE),
    ("leaked", "any_machine_is_trusted", PROTECTED + ": stranger m3 empty"),
    ("disturbed", "stranger_stops_member", "members=3 state=new hash-check=yes: stranger m3 restored"),
    ("locked-out", "spare_key_ignored", "members=3 state=new: lose-files m3 state,data; start m3; reunite"),
    ("bad-advice", "opt_out_ignored", PROTECTED + " trusted-network=yes: wipe m3; start m3; write; write"),
    ("advice-returns", "removal_does_nothing", PROTECTED + ": wipe m3; start m3; admit"),
    ("crash", "child_crashes", "members=1 state=new: snapshot; write"),
    ("not-started", "first_start_refused", "members=1 state=new: write"),
    ("not-started", "first_start_refused", "members=1 state=auto: write"),
    ("not-stopped", "sigterm_ignored", "members=1 state=new: terminate m1; start m1"),
    ("stuck", "orders_do_nothing", "members=3 state=auto: wipe m1; wipe m2; recover m1,m2,m3"),
    ("stuck", "orders_do_nothing", "members=1 state=new archive=yes: audit; wipe m1; recover m1"),
]


@pytest.mark.smoke
def test_every_check_has_a_mutation():
    kinds = {kind for path in HERE.glob("*.py") for kind in re.findall(r'Violation\("([a-z-]+)"', path.read_text())}
    assert kinds - {"fuzzer-error"} == {kind for kind, _, _ in ROWS}


@pytest.mark.parametrize("kind, mutation, plan", ROWS, ids=[row[0] for row in ROWS])
def test_mutation(program, directory, kind, mutation, plan):
    if "from=etcd" in plan and not shutil.which("etcd"):
        missing("etcd")
    if re.search("archive=bucket|standby=archived", plan) and not shutil.which("rclone"):
        missing("rclone")
    plan += "; write"           # a round of writes ignores a member that has no history ID yet
    fuzz.clear_environment()
    options = fuzz.options_for(program, None, SLOWDOWN)
    outcome = fuzz.run(options, Plan.parse(plan), directory)
    check(not outcome.violation, outcome.violation and outcome.report())

    for name in ("rusd", "rusdctl"):
        script = Path(directory, name)
        script.write_text('#!/bin/sh\nexec %s "$@"\n' % shlex.join([sys.executable, str(HERE / "mutant.py"), mutation, str(Path(options.programs, name))]))
        script.chmod(0o700)
    Path(directory, "rusd_waldump").symlink_to(Path(options.programs, "rusd_waldump"))
    options.programs = str(directory)
    if kind in ("unarchived", "not-started", "not-stopped", "stuck", "unprotected", "advice-returns", "locked-out"):
        options.patience = PATIENCE
    outcome = fuzz.run(options, Plan.parse(plan), directory)
    check(outcome.violation, "the mutation was not caught: %s" % outcome.logs)
    check(outcome.violation.kind == kind, outcome.report())
