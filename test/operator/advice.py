"""Does what rusd's messages advise.

Where a message names a command, the operator pastes the printed one into a shell.  TABLE also has the advice
of earlier versions, so that a message that returns to it is obeyed again.

test/operator/advice.py
"""
from __future__ import annotations

import re
from collections.abc import Callable, Iterator

from actions import Operator
from invariants import Violation
from machine import Machine
from printed import Printed, commands_in, prose_of
from world import World

Remedy = Callable[[Operator, Machine, str], object]
UNVETTED = "nothing proves that the machine"


def printed_in(world: World, speaker: Machine, message: str, words: str) -> list[Printed]:
    """A condition leaves the command to the server log.  An earlier version printed none."""
    found = commands_in(message, words)
    if not found and "the server log" in message and not message.startswith("{"):
        return next(filter(None, (commands_in(line, words) for line in reversed(speaker.log()))), [])
    if not found and speaker.program == world.server and re.search('run [`"]?rusdctl ' + words, message):
        raise Violation("bad-advice", "%s names a command, but does not print it: %s" % (speaker.name, message))
    return found


def first_printed(world: World, speaker: Machine, message: str, words: str) -> Printed | None:
    return next(iter(printed_in(world, speaker, message, words)), None)


def named_in(world: World, message: str) -> list[Machine]:
    """A message about another member has its peer URL or its name."""
    prose = prose_of(message) + " "
    return [m for m in world.production if m.url in prose or re.search(r"(^| )%s[ :;,]" % m.settings["name"], prose)]


def subject_of(world: World, speaker: Machine, message: str) -> Machine | None:
    if not re.search(r'"process":"reconciler"|that member', message):
        return speaker
    named = [m for m in named_in(world, message) if m is not speaker]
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
    printed = first_printed(operator.world, machine, message, "set-aside")
    if subject := subject_of(operator.world, machine, message) if not printed or printed.lacks("DATA_DIR") else machine:
        operator.set_aside(subject, printed)
        if subject is operator.world.standby:
            operator.follow()
        else:
            operator.start(subject)


def start_over(operator: Operator, machine: Machine, message: str) -> None:
    operator.wipe(operator.world.standby, message)
    operator.follow()


def replace(operator: Operator, machine: Machine, message: str) -> None:
    """etcd's text for a removed member names no command."""
    world = operator.world
    remove, aside, add = (next(iter(commands_in(message, words)), None) for words in ("member remove", "set-aside", "member add"))
    if machine not in world.production:
        return
    if aside:
        operator.set_aside(machine, aside)
    else:
        operator.unmount(machine)
    if machine.settings["initial-cluster-state"] != "auto":
        operator.remove(machine, remove)
        operator.add(machine, "voter", add)
    operator.start(machine)


def remove_as_printed(operator: Operator, machine: Machine, message: str) -> bool:
    """The leader then adds the empty machine by itself."""
    printed = commands_in(message, "member remove")
    if not printed:
        raise Violation("bad-advice", "%s does not print how to admit an empty machine: %s" % (machine.name, message))
    return operator.remove_as_printed(printed[0])


def force(operator: Operator, machine: Machine, message: str) -> None:
    """A survivor refuses if another one is the better choice."""
    world = operator.world
    printed = first_printed(world, machine, message, "force-new-cluster")
    if printed and not printed.lacks("DATA_DIR"):
        survivors = [machine]
    else:
        survivors = printed and "on a survivor" not in message and named_in(world, message) or world.running()
    for survivor in survivors:
        if survivor.is_running and survivor.has_store() and operator.force(survivor, printed):
            return


def bootstrap(operator: Operator, machine: Machine, message: str) -> None:
    printed = first_printed(operator.world, machine, message, "bootstrap")
    seed = printed and printed.lacks("DATA_DIR") and re.search(r"bootstrap [^`]*` on (\w+)", message)[1]
    for member in [m for m in operator.world.production if m.settings["name"] == seed] if seed else [machine]:
        operator.bootstrap(member, printed)


def declare(operator: Operator, machine: Machine, message: str) -> None:
    """Most of these commands only show the list, which the operator then corrects.  One that makes a change permanent may not be intended."""
    world = operator.world
    for printed in [command for command in commands_in(message, "member declare") if command.field != "declare-command"][:1]:
        operator.declare_as_printed(printed.filled(MEMBERS=world.listed(world.intended)))
    operator.declare(",".join(world.intended))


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


def choose(operator: Operator, machine: Machine, message: str) -> bool:
    """Keeps this member's data.  Returns whether the choice was accepted."""
    world = operator.world
    kept = [command for line in machine.recent_log() for command in commands_in(line) if command.field == "keep-this-command"]
    if not kept or machine not in world.production:
        return False
    keep_only(operator, machine)
    is_accepted = operator.choose(kept[-1], machine)
    if is_accepted and machine.key == "right":
        world.watch(lambda: not machine.reports("superseded|archive-stopped|archive-failing"), world.options.patience / 2, 0.5)
    return is_accepted


def update_list(operator: Operator, machine: Machine, message: str) -> None:
    members = machine.members()
    names = [m.name for m in operator.world.production if m.url in members]
    if machine.name in names:
        operator.relist(machine, ",".join(names))
        restart(operator, machine)


def undo_takeover(operator: Operator, machine: Machine, message: str) -> None:
    members = [m for m in operator.world.production if "take-over-etcd" in m.settings]
    printed = first_printed(operator.world, machine, message, "undo-takeover")
    for member in members:
        operator.stop(member)
    for member in members:
        operator.undo(member, "", printed.adapted({"data-dir": member.data}) if printed and member is not machine else printed)
        operator.take_over(member)
    for member in members:
        operator.start(member)


def remount(operator: Operator, machine: Machine, message: str) -> None:
    operator.remount(machine)
    operator.start(machine)


def restore_command(world: World, printed: Printed, speaker: Machine, member: Machine, token: str) -> Printed:
    """The other members get their own names and paths.  A list of members that is not the intended one is corrected."""
    members, token = world.listed(world.intended), "restored-" + token
    options = {} if printed.lacks("NEW_TOKEN") else {"initial-cluster-token": token}
    if member is not speaker:
        options |= {"data-dir": member.data, "name": member.settings["name"], "initial-advertise-peer-urls": member.url}
    if "--initial-cluster=%s " % members not in printed.text:
        options["initial-cluster"] = members
    return printed.filled(NEW_TOKEN=token, SNAPSHOT=world.snapshot or "").adapted(options)


def restore(operator: Operator, machine: Machine, message: str) -> None:
    world = operator.world
    printed = first_printed(world, machine, message, "snapshot restore")
    source = "archive" if re.search("restore .*--archive|--restore-from-archive can restore", printed.text if printed else message) else "snapshot"
    if world.snapshot or source == "archive":
        token, members = "advised%d" % world.next_number(), [world.machines[name] for name in world.intended]
        for member in members:
            operator.unmount(member)
            operator.restore(member, source, token, ",".join(world.intended), printed=printed and restore_command(world, printed, machine, member, token))
        start_all(operator, machine, message)


TABLE: list[tuple[str, Remedy]] = [
    (r"empty (its|this|the) (whole )?(data )?directory|rejoin with an empty data directory|delete (its|the) data directory", empty_one),
    (r"empty all data directories", empty_all),
    (r"empty their data directories", start_over),
    (r"rusdctl set-aside", set_aside),
    (r"replace this member(?! in etcd)|remove (this|the) member and add it again|remove and re-add|permanently removed", replace),
    (UNVETTED, remove_as_printed),
    (r"rusdctl force-new-cluster on|run `?rusdctl force-new-cluster", force),
    (r"remove --force-new-cluster|--force-new-cluster is still set", unflag),
    (r"run `?rusdctl bootstrap", bootstrap),
    (r"member declare --clear", lambda operator, *_: operator.undeclare()),
    (r"rusdctl member declare(?! --clear)", declare),
    (r"start (the other members|that cluster|all members)", start_all),
    (r"(new|another|empty) --archive-dir", new_archive),
    (r"rusdctl snapshot choose|choose one as the server log says", choose),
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
