"""Does what rusd's messages advise.

TABLE also has the advice of earlier versions, so that a message that returns to it is obeyed again.

test/operator/advice.py
"""
from __future__ import annotations

import re
from collections.abc import Callable, Iterator

from actions import Operator
from machine import Machine
from world import World

Remedy = Callable[[Operator, Machine, str], None]


def subject_of(world: World, speaker: Machine, message: str) -> Machine | None:
    """A message about another member has its peer URL or its name."""
    if not re.search(r'"process":"reconciler"|that member', message):
        return speaker
    named = [m for m in world.production if m is not speaker and (m.url in message or re.search(r'[" ]%s[" :]' % m.settings["name"], message))]
    return named[0] if len(named) == 1 else None


def empty_one(operator: Operator, machine: Machine, message: str) -> None:
    if subject := subject_of(operator.world, machine, message):
        operator.wipe(subject, message)
        operator.start(subject)


def empty_all(operator: Operator, machine: Machine, message: str) -> None:
    listed = [m for m in operator.world.production if m.url in machine.running_settings["initial-cluster"]]
    for member in listed:
        operator.crash(member)
    for member in listed:
        operator.wipe(member, message)
    for member in listed:
        operator.start(member)


def set_aside(operator: Operator, machine: Machine, message: str) -> None:
    if subject := subject_of(operator.world, machine, message):
        operator.set_aside(subject)
        if subject is operator.world.standby:
            operator.follow()
        else:
            operator.start(subject)


def start_over(operator: Operator, machine: Machine, message: str) -> None:
    operator.wipe(operator.world.standby, message)
    operator.follow()


def replace(operator: Operator, machine: Machine, message: str) -> None:
    if machine in operator.world.production:
        operator.unmount(machine)
        if machine.settings["initial-cluster-state"] != "auto":
            operator.remove(machine)
            operator.add(machine, "voter")
        operator.start(machine)


def force(operator: Operator, machine: Machine, message: str) -> None:
    """A survivor refuses if another one is the better choice."""
    for survivor in operator.world.running():
        if survivor.has_store() and operator.force(survivor):
            return


def unflag(operator: Operator, machine: Machine, message: str) -> None:
    operator.unflag(machine)


def start_all(operator: Operator, machine: Machine, message: str) -> None:
    for name in operator.world.intended:
        operator.start(operator.world.machines[name])


def restart(operator: Operator, machine: Machine) -> None:
    operator.stop(machine)
    operator.start(machine)


def new_archive(operator: Operator, machine: Machine, message: str) -> None:
    name = "advised%d" % operator.world.next_number()
    for member in operator.world.production:
        operator.archive(member, name)
        if member.is_running:
            restart(operator, member)


def keep_only(operator: Operator, machine: Machine) -> None:
    """Stops every other cluster that uses the archive."""
    world = operator.world
    for other in [world.staging, *world.running()]:
        if other is world.staging or other.history() not in (None, machine.history() or machine.volume.history):
            operator.stop(other)


def choose(operator: Operator, machine: Machine, message: str) -> None:
    """Keeps this member's data.  Its server log names the directory."""
    world = operator.world
    named = re.findall(r'snapshot choose.*"directory":"([^"]+)"|"directory":"([^"]+)".*snapshot choose', "\n".join(machine.recent_log()))
    if named and machine in world.production:
        keep_only(operator, machine)
        if operator.choose("".join(named[-1])) and machine.key == "right":
            world.watch(lambda: not machine.reports("superseded|archive-stopped|archive-failing"), world.options.patience / 2, 0.5)


def update_list(operator: Operator, machine: Machine, message: str) -> None:
    members = machine.members()
    names = [m.name for m in operator.world.production if m.url in members]
    if machine.name in names:
        operator.relist(machine, ",".join(names))
        restart(operator, machine)


def undo_takeover(operator: Operator, machine: Machine, message: str) -> None:
    members = [m for m in operator.world.production if "take-over-etcd" in m.settings]
    for member in members:
        operator.stop(member)
    for member in members:
        operator.undo(member, "")
        operator.take_over(member)
    for member in members:
        operator.start(member)


def remount(operator: Operator, machine: Machine, message: str) -> None:
    operator.remount(machine)
    operator.start(machine)


def restore(operator: Operator, machine: Machine, message: str) -> None:
    world, source = operator.world, "archive" if re.search("restore --archive|--restore-from-archive can restore", message) else "snapshot"
    if world.snapshot or source == "archive":
        token, members = "advised%d" % world.next_number(), [world.machines[name] for name in world.intended]
        for member in members:
            operator.unmount(member)
            operator.restore(member, source, token, ",".join(world.intended))
        start_all(operator, machine, message)


TABLE: list[tuple[str, Remedy]] = [
    (r"empty (its|this|the) (whole )?(data )?directory|rejoin with an empty data directory|delete (its|the) data directory", empty_one),
    (r"empty all data directories", empty_all),
    (r"empty their data directories", start_over),
    (r"rusdctl set-aside", set_aside),
    (r"replace this member(?! in etcd)|remove (this|the) member and add it again|permanently removed", replace),
    (r"rusdctl force-new-cluster on|run rusdctl force-new-cluster", force),
    (r"remove --force-new-cluster|--force-new-cluster is still set", unflag),
    (r"rusdctl bootstrap", lambda operator, machine, _: operator.bootstrap(machine)),
    (r"member declare --clear", lambda operator, *_: operator.undeclare()),
    (r"rusdctl member declare(?! --clear)", lambda operator, *_: operator.declare(",".join(operator.world.intended))),
    (r"start (the other members|that cluster|all members)", start_all),
    (r"(new|another|empty) --archive-dir", new_archive),
    (r"rusdctl snapshot choose", choose),
    (r"--initial-cluster lacks|update --initial-cluster", update_list),
    (r"run rusdctl undo-takeover", undo_takeover),
    (r"restore a backup(?! only if)|snapshot restore --archive|--restore-from-archive can restore", restore),
    (r"check that the volume is mounted", remount),
]


def current_messages(world: World) -> Iterator[tuple[Machine, str]]:
    """Log lines count only until a server starts or a volume changes, which may outdate them.  A waiting member's condition supersedes its log."""
    for name, machine in world.machines.items():
        if machine.process is not None and not machine.is_etcd and machine not in (world.staging, world.proof):
            lines = machine.log()[world.lines_read[name]:]
            world.lines_read[name] += len(lines)
            yield from ((machine, line) for line in machine.conditions().splitlines())
            yield from ((machine, line) for line in lines if not re.search('"level":"(info|debug)"|waiting to start', line))
    yield from ((machine or world.production[0], text) for machine, text in world.messages)
    if world.follower and world.follower.process.poll() is not None:
        yield world.standby, world.follower.output().rpartition(" behind")[2]


def obey(operator: Operator, choice: int) -> None:
    """Follows one piece of advice, and then up to two that are current afterwards."""
    world = operator.world
    done = set()
    for _ in range(3):
        found = {(remedy, machine): message for machine, message in current_messages(world)
                 for pattern, remedy in TABLE if re.search(pattern, message) and (remedy, machine) not in done}
        world.messages.clear()
        if not found:
            return
        (remedy, machine), message = list(found.items())[choice % len(found)]
        done.add((remedy, machine))
        world.note("    obeying %s: %s" % (machine.name, message.strip()))
        remedy(operator, machine, message.strip())
