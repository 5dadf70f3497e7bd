"""The step "rewind": a manual restore from a copy of a busy archive goes wrong, and the operator pastes what rusdctl prints.

test/operator/rewinds.py
"""
from __future__ import annotations

import datetime
import json
import os
import shutil
import struct
from pathlib import Path

import advice
import archives
from actions import Operator
from crc import crc32c
from invariants import Violation
from machine import Machine, encoded
from printed import commands_in
from world import World

CHURN_WRITES = 8
# From doc/internals/formats.
PART_HEADER_BYTES, PART_VERSION_AT = 96, 8


def churn(world: World, machine: Machine) -> None:
    for number in (world.next_number() for _ in range(CHURN_WRITES)):
        machine.put(b"churn/%d" % (number % 3), b"%d" % number)
        machine.call("kv/deleterange", key=encoded(b"churn/%d" % (number % 5)))


def write_without_times(operator: Operator, machine: Machine) -> None:
    """The only member runs without its archive flags for a while."""
    world, usual = operator.world, machine.settings
    machine.settings = {name: value for name, value in usual.items() if not name.startswith(("archive-", "backup-", "restore-"))}
    advice.restart(operator, machine)
    world.watch(machine.has_leader, world.options.patience)
    churn(world, machine)
    later = datetime.datetime.now() + datetime.timedelta(seconds=1.1)     # a target includes its whole second
    world.watch(lambda: datetime.datetime.now() > later)
    machine.settings = usual
    advice.restart(operator, machine)
    world.watch(machine.has_leader, world.options.patience)


def raise_level(part: Path) -> None:
    data = bytearray(part.read_bytes())
    struct.pack_into("<I", data, PART_VERSION_AT, 1000)
    struct.pack_into("<I", data, 0, crc32c(bytes(data[4:PART_HEADER_BYTES])))
    part.write_bytes(data)


def listed_ranges(world: World, copy: str) -> list[dict]:
    done = world.run_ctl([], "snapshot", "list", "--archive", copy, "-w", "json", environment=None)
    return json.JSONDecoder().raw_decode(done.stdout, done.stdout.index("{"))[0]["histories"][0]["ranges"]


def check_proof(world: World, machine: Machine, revision: int, cause: str) -> None:
    """The restored directory has the member's keys at that revision, and nothing later."""
    proof = world.proof
    proof.launch()
    try:
        reached = archives.restored_revision(world)
        keys, = world.obtain(lambda: [found] if (found := proof.keyspace(0)) is not None else None, "the restored keys")
    finally:
        proof.crash()
    if reached != revision or machine.keyspace(revision) not in (None, keys):
        raise Violation("bad-advice", "%s was to restore revision %d, but has reached %d or has other keys" % (cause, revision, reached))


def paste_all(world: World, machine: Machine, output: str) -> None:
    """Each alternative must work."""
    commands = commands_in(output, "snapshot restore")
    if not commands:
        raise Violation("bad-advice", "no command follows from: " + output)
    for command in commands:
        shutil.rmtree(world.proof.data, ignore_errors=True)
        done = world.run_shell(command.text)
        if done.returncode != 0:
            raise Violation("bad-advice", "%s fails: %s" % (command.text, done.stdout))
        check_proof(world, machine, int(command.text.rpartition(" ")[2]), command.text)


def rewind(operator: Operator, kind: str) -> None:
    """The archive has a "gap", a part of a later "level", or writes without a "time"."""
    world = operator.world
    if "archive" not in world.setup or world.setup["archive"] in ("crypt", "command") or world.has_broken_archive or world.has_overridden:
        return
    machine = next(iter(world.serving()), None)
    if not machine or kind == "time" and (len(world.running()) > 1 or world.has_wrong_clock or world.changed_at):
        return
    if kind == "time":
        operator.audit()
        write_without_times(operator, machine)
    for _ in range(2):
        churn(world, machine)
        if machine not in operator.audit() or not machine.is_ok():
            return
    copy = archives.copy_archive(world, world.archive_of(machine))
    parts, backups = (sorted(Path(copy).rglob(pattern)) for pattern in ("*.part", "*.db"))
    # With several histories or overlapping parts, the fault may not matter.
    if len({path.parent for path in parts + backups}) > 1 or len(backups) > 1 or len(parts) < 3 or \
            any(one.name[17:33] >= other.name[:16] for one, other in zip(parts, parts[1:])) or backups[0].name[:16] >= parts[-2].name[:16]:
        return
    target = []
    if kind == "gap":
        os.unlink(parts[-2])
    elif kind == "level":
        raise_level(parts[-2])
    ranges = listed_ranges(world, copy)
    if kind == "time":
        after = [later for earlier, later in zip(ranges, ranges[1:]) if earlier["timeGapAfter"] and "firstTime" in later]
        if not after:
            return
        inside = datetime.datetime.fromisoformat(after[-1]["firstTime"]) - datetime.timedelta(milliseconds=1)
        target = ["--to-time=" + inside.isoformat(timespec="milliseconds")]
    output = archives.restore(world, copy, "right", *target) or "the restore succeeds"
    if kind != "level":
        paste_all(world, machine, output)
    # A later version can restore everything, so nothing may be given up.
    elif "later version of rusd" not in output or commands_in(output):
        raise Violation("bad-advice", "with a part of a later level, " + output)
    for revision in [listed["lastRevision"] for listed in ranges[:1]]:
        if failure := archives.restore(world, copy, "right", "--to-revision=%d" % revision):
            raise Violation("bad-advice", "snapshot list shows revision %d, but %s" % (revision, failure))
        check_proof(world, machine, revision, "the last revision of snapshot list")
