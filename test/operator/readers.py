"""The step "read-archive": every command that reads an archive finds the cluster's last write there.

test/operator/readers.py
"""
from __future__ import annotations

import os
import re
import shutil
import subprocess

from actions import Operator
from bucket import REMOTE
from copies import writes_in
from machine import Machine
from plan import READER_GROUPS
from violation import Violation
from world import World

# Each command also gets the archive.  NEW is a path that must then have the last write.
GUIDE = [
    "snapshot list",
    "snapshot rehearse --data-dir=TMP",
    "snapshot changes",
    "history KEY",
    "recover w/ --prefix",
    "snapshot restore --data-dir=NEW --initial-cluster-token=next",
    "snapshot restore SNAPSHOT --data-dir=NEW --initial-cluster-token=next",
    "salvage MEMBERS NEW",
]
OPTIONS = [
    "snapshot list --verify-wal --initial-cluster-token=TOKEN",
    "snapshot rehearse --data-dir=TMP --archive-wait=10s --initial-cluster-token=TOKEN",
    "snapshot rehearse --data-dir=TMP --to-revision=REVISION",
    "snapshot rehearse --data-dir=TMP --to-time=TIME",
    "snapshot changes --initial-cluster-token=TOKEN",
    "history KEY --initial-cluster-token=TOKEN",
    "history KEY --snapshot=SNAPSHOT",
    "recover w/ --prefix --to-revision=REVISION --initial-cluster-token=TOKEN",
    "recover w/ --prefix --snapshot=SNAPSHOT",
    "snapshot restore --data-dir=NEW --to-revision=REVISION",
    "snapshot restore --data-dir=TMP/timed --to-time=TIME",
    "salvage MEMBERS NEW --initial-cluster-token=TOKEN",
]
SOURCE_FLAGS = ["--archive", "--archive-remote", "--rclone-program"]
EXPECTED = {"snapshot list": r"to REVISION\b|or later", "snapshot changes": r"KEY\b", "history": r'PUT +"KEY"', "recover": r"Total: \d+ unchanged\n",
            "salvage": r"without loss: revision REVISION\b"}
EXIT_DAMAGED = 7
PLACEHOLDER = re.compile(r"\b[A-Z]{3,}\b(?! \+)")


def filled(template: str, values: dict[str, str]) -> str:
    return PLACEHOLDER.sub(lambda found: values[found[0]], template)


def arguments(word: str, values: dict[str, str]) -> list[str]:
    if word == "MEMBERS":
        return ["--data-dir=" + entry.path for entry in os.scandir(values[word])]
    return [filled(word, values)]


def check_reader(world: World, machine: Machine, template: str, values: dict[str, str]) -> str:
    """Returns the output."""
    copy, new = os.path.join(world.scratch, "copy"), values["NEW"]
    shutil.rmtree(values["TMP"], ignore_errors=True)
    os.mkdir(values["TMP"])
    directory, remote, program = SOURCE_FLAGS
    source = [remote + "=" + REMOTE, program + "=rclone"] if world.bucket else [directory + "=" + copy]
    done = world.run_ctl([machine], *(each for word in template.split() for each in arguments(word, values)), *source,
                         environment=world.bucket and world.bucket.configure("proof", machine.key, copy))
    # The writes of a cluster that the archive has refused are given up as advised.
    if "--to-" not in template and "could not archive here" in done.stdout and "--to-revision " + values["REVISION"] in done.stdout:
        return check_reader(world, machine, template + " --to-revision=REVISION", values)
    # A rollback of all volumes repeats revisions, and an earlier history may have been lost during a gap.
    if "--to-" in template and "is ambiguous" in done.stdout:
        return done.stdout
    is_excused = done.returncode == EXIT_DAMAGED and template.startswith("snapshot list") and len(world.is_expected) > 1
    expected = next((filled(pattern, values) for command, pattern in EXPECTED.items() if template.startswith(command)), "")
    if done.returncode != 0 and not is_excused or not re.search(expected, done.stdout) or \
            "=NEW" in template and int(values["KEY"][2:]) not in writes_in(new):
        raise Violation("unreadable", "the archive restores revision %s of %s, but `%s` fails or lacks %s: %s" % (
            values["REVISION"], machine.name, template, values["KEY"], done.stdout.strip()[-1500:]))
    return done.stdout


def values_for(world: World, machine: Machine, revision: int) -> dict[str, str]:
    scratch, store = os.path.join(world.scratch, "reader"), machine.store() or {}
    values = {"TMP": scratch, "NEW": os.path.join(scratch, "new"), "REVISION": str(revision),
              "TOKEN": machine.running_settings["initial-cluster-token"]}
    if len(members := [m for m in world.serving() if m.history() == machine.history()]) == len(machine.members()):
        values["MEMBERS"] = os.path.join(world.scratch, "members")
        shutil.rmtree(values["MEMBERS"], ignore_errors=True)
        os.mkdir(values["MEMBERS"])
        with world.frozen():
            subprocess.run(["cp", "-a", *(member.data for member in members), values["MEMBERS"]], check=True)
    if store:
        values["KEY"] = "w/%d" % max(store, key=lambda number: store[number].revision)
    if world.snapshot_source == (machine.history(), world.archive_of(machine)) and world.changed_at is None and not world.has_short_window:
        values["SNAPSHOT"] = world.snapshot
    return values


def state_of(machine: Machine) -> tuple[str | None, set[str]]:
    return machine.history(), {member["ID"] for member in machine.members().values()}


def read_archive(operator: Operator, *groups: str) -> None:
    """Runs the commands of the guide and these groups of OPTIONS, once after each change of the history or its members."""
    world = operator.world
    if "archive" not in world.setup or world.has_broken_archive or any(m.program != world.server for m in world.running()) or \
            any(state_of(machine) == world.was_read for machine in world.serving()):
        return
    world.proven = None
    operator.audit()
    machine, revision = world.proven or (None, 0)
    if machine not in world.production or not machine.is_ok() or int(machine.status().get("header", {}).get("revision", 0)) != revision:
        return
    world.was_read, values = state_of(machine), values_for(world, machine, revision)
    for template in GUIDE + [template for group in groups for template in OPTIONS[int(group)::READER_GROUPS]]:
        if "KEY" in values and set(PLACEHOLDER.findall(template)) <= values.keys():
            output = check_reader(world, machine, template, values)
            if found := re.search(r"to %d, times \S+ to (\S+Z)" % revision, output):
                values["TIME"] = found[1]
