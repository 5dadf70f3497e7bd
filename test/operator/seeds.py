"""Runs the operator fuzzer.  See the README.

test/operator/seeds.py
"""
from __future__ import annotations

import os
import re
import shutil
import sys

import pytest

import fuzz
from node import check, missing
from plan import Plan
from tiers import seed_ranges
from upgrades import LAST, released

pytestmark = pytest.mark.plain

SLOWDOWN = 5                    # these seeds share their core with other tests


@pytest.mark.parametrize("seeds", seed_ranges(1, slow=4, long=9))
def test_seed(program, directory, seeds):
    fuzz.clear_environment()
    options = fuzz.options_for(program, os.environ.get("OLD"), SLOWDOWN)
    outcome = fuzz.run(options, fuzz.plan_for(seeds[0], options), directory)
    print(outcome.summary)
    check(not outcome.violation, outcome.violation and outcome.report())


@pytest.mark.slow
@pytest.mark.parametrize("steps", [
    "members=3 state=auto tls=yes strict-security=yes members-file=yes: renew m3 other-ca; crash m3; start m3; force m3; write; "
    "terminate m1; terminate m2; start m1; wipe m2; wipe m3; recover m1,m2,m3; write",
    "members=2 state=auto witness=yes forbid-bootstrap=yes: crash m1; write; write; crash m2; start m1; write; start m2; "
    "crash-witness; wipe m1; recover m1,m2; write"], ids=["tls-and-members-file", "witness"])
def test_plan(program, directory, steps):
    """Setups that the fixed seeds lack."""
    fuzz.clear_environment()
    plan = Plan.parse(steps)
    outcome = fuzz.run(fuzz.options_for(program, None, SLOWDOWN), plan, directory)
    check(not outcome.violation, outcome.violation and outcome.report())


@pytest.mark.slow
def test_upgrade(program, directory):
    fuzz.clear_environment()
    plan = Plan.parse("members=3 state=auto from=old archive=yes: write; stop m1; start m1; write; crash m2; start m2; write; stop m3; start m3; "
                      "wipe m1; write; finish-upgrade; write; audit")
    outcome = fuzz.run(fuzz.options_for(program, released(LAST), SLOWDOWN), plan, directory)
    check(not outcome.violation, outcome.violation and outcome.report())


@pytest.mark.long
@pytest.mark.parametrize("steps", [
    "members=3 state=auto password=flag hash-check=yes: stranger m3 empty; stranger m3 invented; wipe m3; start m3; admit; expect m3; "
    "lose-files m2 state,data; start m2; expect m2; stop m2; start-one-way m2; expect m2; reunite",
    "members=3 state=auto password=flag trusted-network=yes config=yes: wipe m3; start m3; expect m3",
    "members=3 state=new from=old hash-check=yes: stop m1; start m1; write; stop m2; start m2; write; stop m3; start m3; write; stop m3; start-old m3; "
    "expect m3; stop m3; copy-before-key m3; start m3; write; miss-upgrade m3; write; start m3; expect m3; finish-upgrade; revert-before-key m3; expect m3; "
    "stranger m2 restored; stranger m2 forced; start m2; expect m2"], ids=["protected", "opt-out", "upgrade-and-revert"])
def test_peer_key_plan(program, directory, steps):
    """Unlike a seed, these require that each member serves again."""
    fuzz.clear_environment()
    outcome = fuzz.run(fuzz.options_for(program, released(LAST) if "from=old" in steps else None, SLOWDOWN), Plan.parse(steps), directory)
    check(not outcome.violation, outcome.violation and outcome.report())


@pytest.mark.long
@pytest.mark.busy
def test_fresh_seeds(program, directory, run_tap):
    """Three plans at once use up to a core.  A failure is shrunk for up to ten minutes for each kind."""
    old = ["--old", os.environ["OLD"]] if os.environ.get("OLD") else []
    run_tap(sys.executable, fuzz.__file__, "--server", program, *old, "--seconds", os.environ.get("SECONDS") or 3600,
            "--jobs", 3, "--shrink", 600, "--keep", directory)


@pytest.mark.slow
@pytest.mark.parametrize("steps", [
    "members=1 state=auto archive=crypt auto-restore=yes: audit; copy-volumes; start m1; audit; revert-volumes; start m1; audit; recover m1",
    "members=1 state=auto retention=720h: write; copy-volumes; start m1; write; write; revert-volumes forced; write; recover m1",
    "members=1 state=auto archive=bucket auto-restore=yes: stage empty; crash staging; unmount m1; clock m1 behind; start m1; settle; audit; "
    "remount m1; recover m1",
    "members=1 state=auto archive=yes: schedule short; stop m1; start m1; outlast; lifecycle backups; spot-audit; recover m1",
    "members=1 state=new standby=archived: follow; crash m1; switch lost; restore-standby; switch lost",
    "members=1 state=new standby=archived: follow; write; compare; unfollow; write; crash m1; switch lost; restore-standby; switch lost",
    "members=1 state=auto archive=yes: audit; rewind gap; rewind level; rewind time",
    "members=3 state=auto archive=bucket auto-restore=yes: mark; audit; stop m1; stop m2; stop m3; set-aside m1; set-aside m2; target revision; "
    "recover m1,m2,m3; write",
    "members=1 state=auto archive=command: audit; snapshot; wipe m1; restore m1 both 1 m1; start m1; audit; snapshot; read-archive 0 1 2 3",
    "members=1 state=auto archive=command: audit; snapshot; wipe m1; restore m1 snapshot 1 m1; start m1; audit; wipe m1; start m1; read-archive"],
    ids=["reverted-volume", "reverted-and-forced", "staging-and-returning-mount", "retention-and-deletion", "restored-standby", "standby-within-first-copy",
         "failed-restores", "forgotten-member", "command-and-readers", "readers-after-choice"])
def test_archive_plan(program, directory, steps):
    """Shorter than the archive seeds, which the long tier runs."""
    if not re.search("archive=(yes|command)", steps) and not shutil.which("rclone"):
        missing("rclone")
    fuzz.clear_environment()
    outcome = fuzz.run(fuzz.options_for(program, None, SLOWDOWN), Plan.parse(steps), directory)
    check(not outcome.violation, outcome.violation and outcome.report())
