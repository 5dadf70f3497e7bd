"""The invariants of archives: what a member reports as archived is compared with a real restore.

test/operator/archives.py
"""
from __future__ import annotations

import contextlib
import itertools
import os
import re
import shutil
import time
from dataclasses import dataclass

from bucket import KEYS, REMOTE, files_in
from copies import value_of
from invariants import RESTORE_MESSAGE, Ack, Violation
from machine import Keyspace, Machine
from node import PATIENCE, SLOW_DISK
from printed import commands_in
from world import ARCHIVE_TIMEOUT_S, World

POLL_SECONDS = 0.5
SEVERAL_CURRENT = "several histories are current"
REPAIR_MESSAGE = "the archive lacks a backup or WAL parts: taking a backup"
# From "What counts as archived" in doc/reference/backup.md.
BUCKET_CHECK_TIMEOUTS = 12
BUCKET_NOTICE_CHECKS, DIRECTORY_NOTICE_CHECKS = 5, 2


@dataclass
class Claim:
    """A member's rusd_archive_revision, and its keys at that revision."""
    machine: Machine
    history: str
    revision: int
    keys: Keyspace
    made_at: float


def check_interval(world: World) -> float:
    return ARCHIVE_TIMEOUT_S * (BUCKET_CHECK_TIMEOUTS if world.bucket else 1)


def notice_seconds(world: World) -> float:
    checks = BUCKET_NOTICE_CHECKS if world.bucket else DIRECTORY_NOTICE_CHECKS
    return checks * check_interval(world) + world.options.patience * world.options.slowdown


# ---- restoring ----

def copy_archive(world: World, archive: str) -> str:
    """A copy is consistent if no file has come or gone meanwhile."""
    copy, world.proven = os.path.join(world.scratch, "copy"), None
    with world.idle_archive():
        while True:
            shutil.rmtree(copy, ignore_errors=True)
            os.mkdir(copy)
            names = files_in(archive)
            for name in names:
                os.makedirs(os.path.dirname(os.path.join(copy, name)), exist_ok=True)
                with contextlib.suppress(FileNotFoundError):
                    shutil.copy2(os.path.join(archive, name), os.path.join(copy, name))
            if names == files_in(archive) == files_in(copy):
                return copy


def restore(world: World, copy: str, key: str, *target: str) -> str | None:
    """Restores onto the machine "proof".  Returns the output of a failure."""
    proof = world.proof
    shutil.rmtree(proof.data, ignore_errors=True)
    # Each start of rclone is expensive, and rusdctl reads a plain copy of a bucket without it.
    source = ["--archive-remote", REMOTE] if world.bucket and world.bucket.is_encrypted else ["--archive", copy]
    done = world.run_ctl([], "snapshot", "restore", *source, *target,
                         "--data-dir", proof.data, "--name=proof", "--initial-cluster=proof=" + proof.url, "--initial-cluster-token=proof",
                         "--initial-advertise-peer-urls", proof.url, environment=world.bucket and world.bucket.configure("proof", key, copy))
    # The claim is about the writes in the archive.  Those of a cluster that it has refused are given up as advised.
    if done.returncode != 0 and "could not archive here" in done.stdout and not target:
        done = world.run_shell(commands_in(done.stdout, "snapshot restore")[-1].text, "proof")
    return "the restore fails: " + done.stdout.strip() if done.returncode != 0 else None


def restored_revision(world: World) -> int:
    """The revision from which the running "proof" has skipped.  A standby has not."""
    status = world.obtain(world.proof.status, "the status of the restored server")
    skips = re.findall(r'"from-revision":(\d+)', "\n".join(world.proof.recent_log()))
    return int(skips[-1] if skips else status["header"]["revision"])


def difference(world: World, claim: Claim) -> str | None:
    proof = world.proof
    if (reached := restored_revision(world)) < claim.revision:
        return "a restore ends at revision %d" % reached
    keys, = world.obtain(lambda: [found] if (found := proof.keyspace(claim.revision if claim.revision < reached else 0)) is not None or proof.was_compacted else None, "the restored keys")
    if keys is None:
        return "a restore begins after that revision"
    wrong = {key for key in keys.keys() | claim.keys.keys() if keys.get(key) != claim.keys.get(key)}
    for number, write in world.acknowledged.items():
        if write.history == claim.history and write.revision <= claim.revision:
            key = b"w/%d" % number
            if keys.get(key, ())[:2] != (value_of(number), write.revision):
                wrong.add(key)
    return "a restore differs in the keys " + b", ".join(sorted(wrong)).decode() if wrong else None


def faults(world: World, copy: str, key: str, claims: list[Claim], *target: str) -> list[str | None]:
    """Returns what is wrong with each claim."""
    failure = restore(world, copy, key, *target)
    # No member can see a rival of a command's history, so the restore is the first to ask for a choice.
    if failure and world.destination and SEVERAL_CURRENT in failure:
        for choice in commands_in(failure, "snapshot choose"):
            if choice.text.endswith(claims[0].history.partition("/")[2]) and world.run_shell(choice.text).returncode == 0:
                failure = restore(world, copy, key, *target)
                break
    if failure:
        return [failure] * len(claims)
    world.proof.launch()
    try:
        if not world.watch(lambda: not world.proof.is_running or world.proof.has_leader(), SLOW_DISK) or not world.proof.is_running:
            return ["the restored server does not start: " + "".join(world.proof.log()[-1:])] * len(claims)
        return [difference(world, claim) for claim in claims]
    finally:
        world.proof.crash()


# ---- claims ----

def claim_of(machine: Machine) -> Claim | None:
    made_at, history, revision = time.monotonic(), machine.history(), machine.archived_revision()
    keys = machine.keyspace(revision) if history and revision else None
    return Claim(machine, history, revision, keys, made_at) if keys is not None and history == machine.history() else None


def note_proof(world: World, claim: Claim) -> None:
    """Records what members that start later can find in the bucket."""
    world.note("    revision %d of %s restores" % (claim.revision, claim.machine.name))
    world.proven = claim.machine, claim.revision
    world.whole_since.setdefault(claim.machine, (len(claim.machine.log()), world.changed_at))
    if not world.bucket or claim.machine.key != "right":
        return
    world.in_bucket = {int(key[2:]) for key in claim.keys if key.startswith(b"w/")}
    if all(machine.key == "right" for machine in world.production):
        world.owed = world.in_bucket
    if mark := world.mark:
        mark.is_passed |= claim.history == mark.history and claim.revision > mark.revision
        mark.spent |= {flag for flag, volume in mark.used.items() if volume.history == claim.history}
    world.owners.add(claim.history)
    running = {machine.volume.history for machine in world.running()}
    if None not in running and not world.bucket.offline.exists() and all(machine.key == "right" for machine in world.production):
        world.superseded = world.owners - running - {claim.history}


def note_rivals(world: World, copy: str) -> None:
    """To the members, a new history in their bucket is an outside change."""
    if world.bucket:
        directories = {name for name in os.listdir(copy) if os.path.isdir(os.path.join(copy, name))}
        if directories != world.directories and len(directories) > 1:
            world.changed_at = time.monotonic()
        world.directories = directories


def is_cut_off(world: World, copy: str, claim: Claim) -> bool:
    """A member that cannot read its bucket keeps its last claim.  If a new password is the cause, that must hold under the previous one."""
    if not world.bucket or not claim.machine.reports("archive-failing"):
        return False
    previous, = KEYS.keys() - {claim.machine.key}
    return world.bucket.offline.exists() or world.bucket.is_encrypted and not faults(world, copy, previous, [claim])[0]


def check_no_repair(world: World) -> None:
    """Once the claim of a process has restored, only an outside change can make a gap for it."""
    for machine, (line, changed_at) in list(world.whole_since.items()):
        if line < machine.first_line or changed_at != world.changed_at or world.has_broken_archive:
            del world.whole_since[machine]
        elif any(REPAIR_MESSAGE in text for text in machine.log()[line:]):
            raise Violation("needless-repair", "%s takes a backup to repair an archive that nothing has damaged" % machine.name)


def check_claims(world: World) -> list[Machine]:
    """Returns the members whose claim restores.  After an outside change, it waits until a false claim is withdrawn or has come true."""
    def source(machine: Machine) -> tuple[str, str, str | None]:
        return world.archive_of(machine), machine.key, world.destination and machine.history()

    check_no_repair(world)
    proven: list[Machine] = []
    has_rival = False
    pending = [m for m in [*world.running(), world.staging] if m.is_running and m.program == world.server]
    while pending:
        group = pending[:1] + [machine for machine in pending[1:] if source(machine) == source(pending[0])]
        pending = [machine for machine in pending if machine not in group]
        archive = world.archive_of(group[0])
        claims = [claim for claim in map(claim_of, group) if claim]
        if not claims or os.path.exists(archive + "-unmounted"):
            continue
        copy = copy_archive(world, archive)
        note_rivals(world, copy)
        doubted = []
        for claim, fault in zip(claims, faults(world, copy, group[0].key, claims)):
            text = "%s reports revision %d as archived, but %s" % (claim.machine.name, claim.revision, fault)
            # A replaced history becomes current again without a new directory.
            if fault and SEVERAL_CURRENT in fault and not has_rival:
                world.changed_at, has_rival = time.monotonic(), True
            if not fault:
                proven.append(claim.machine)
                note_proof(world, claim)
            elif world.changed_at is None:
                raise Violation("unrestorable", text)
            elif not is_cut_off(world, copy, claim):
                if claim.made_at > world.changed_at + notice_seconds(world):
                    raise Violation("unrestorable", text, True)
                world.note("    not noticed yet: " + text)
                doubted.append(claim.machine)
        pending += doubted
        world.watch(lambda doubted=doubted: not any(m.archived_revision() for m in doubted), max(check_interval(world) / world.options.slowdown, 2), POLL_SECONDS)
    return proven


def check_catches_up(world: World, ack: Ack) -> None:
    """Counts responses, not seconds, so that a starved member gets more time."""
    machine, revision, polls = ack.machine, ack.store[ack.number].revision, itertools.count()

    def is_decided() -> bool:
        if machine.archived_revision() >= revision or not machine.is_ok():
            return True
        if next(polls) * POLL_SECONDS > world.options.patience + check_interval(world) * world.options.slowdown:
            raise Violation("unarchived", "%s keeps reporting ok, but not revision %d as archived" % (machine.name, revision), True)
        return False
    world.watch(is_decided, 10 * world.options.patience, POLL_SECONDS)
    # On a busy machine, rclone is slow enough to raise archive-behind.  Going on now would leave no claim to check.
    if world.bucket and not world.has_broken_archive:
        world.watch(lambda: machine.archived_revision() >= revision or not machine.has_leader() or machine.reports("archive-stopped|archive-failing"),
                    PATIENCE, POLL_SECONDS)


def check_not_usurped(world: World, owners: list[Machine]) -> None:
    """`owners` were archiving when staging started, and nothing has happened to them."""
    staging = world.staging
    has_restored = "archive-remote" in staging.settings and any(RESTORE_MESSAGE in line for line in staging.recent_log())
    if (has_restored or staging.archived_revision()) and any(machine.is_leader() and machine.key == "right" for machine in owners):
        raise Violation("usurped", "staging has restored, or reports as its own, a bucket whose owner is running", True)


# ---- retention ----

def check_retention(world: World, archive: str, revision: int | None = None) -> None:
    """With daily backups, a run is far shorter than the recovery window, so a revision that was restorable stays so."""
    def restores(wanted: int, choose: str | None = None) -> bool:
        """After a rollback of all volumes, or next to another cluster, a restore asks which directory is meant."""
        copy = copy_archive(world, archive)
        if choose:
            world.run_shell(choose, "proof")
        failure = restore(world, copy, "right", "--to-revision=%d" % wanted)
        if failure and not choose and (offered := commands_in(failure, "snapshot choose")):
            return any(restores(wanted, command.text) for command in offered)
        choices = commands_in(failure, "snapshot restore") if failure and "another history has reached it too" in failure else []
        for choice in choices:
            shutil.rmtree(world.proof.data, ignore_errors=True)
            if (done := world.run_shell(choice.text, "proof")).returncode != 0:
                raise Violation("bad-advice", "%s fails: %s" % (choice.text, done.stdout))
        return not failure or bool(choices)

    if world.has_short_window or world.destination:
        return
    files = files_in(archive)
    if archive not in world.restorable:
        if revision and (world.bucket or restores(revision)):
            world.restorable[archive] = revision, files
        return
    revision, earlier = world.restorable[archive]
    if os.path.isdir(archive) and not earlier <= files and not restores(revision):
        raise Violation("expired", "retention has deleted the files that revision %d needs" % revision)


def check_window(world: World, machine: Machine, begun_at: dict[int, float], seconds: float) -> None:
    """The oldest of these revisions that is archived and within the recovery window restores."""
    claim = claim_of(machine)
    copy = copy_archive(world, world.archive_of(machine))
    note_rivals(world, copy)
    # A bucket's times have whole seconds.
    within = [revision for revision, at in begun_at.items() if at > time.monotonic() - seconds + 1]
    if claim and within and within[0] <= claim.revision and world.changed_at is None and (keys := machine.keyspace(within[0])):
        claim.revision, claim.keys = within[0], keys
        if fault := faults(world, copy, machine.key, [claim], "--to-revision=%d" % claim.revision)[0]:
            raise Violation("expired", "revision %d is within the recovery window, but %s" % (claim.revision, fault))
