"""The progress check: once the faults have ended and the operator has followed the advice, the cluster serves and archives.

advice.obey() follows any advice, to find advice that does harm.  Here the operator tries all of it, mildest first.

test/operator/progress.py
"""
from __future__ import annotations

import collections
import os
import re
from collections.abc import Iterator
from pathlib import Path

import advice
import archives
import invariants
from actions import Operator
from copies import writes_in
from machine import Machine
from printed import commands_in, prose_of
from world import World

ATTEMPTS = 3                    # of each remedy for each machine: it may work only after another one
NO_LEADER = "etcdserver: no leader"
COMMANDS_MAX = 3                # printed commands on one machine until the cluster serves
REPAIR_IS_PAUSED = "taking a backup later, or after a restart"
CHOICE_IS_DUE = "two current histories|a copy of this cluster has written|has replaced this one"


def has_data(machine: Machine) -> bool:
    return machine.has_store() or bool(writes_in(machine.stored))


def members(world: World) -> list[Machine]:
    """After a skipped step, the quorum may need a machine that was meant to leave."""
    return [m for m in world.production if m.name in world.intended or has_data(m)]


def start_members(operator: Operator) -> None:
    for machine in members(operator.world):
        operator.start(machine)


# ---- remedies that need a view of the whole cluster ----

def correct_flags(operator: Operator, machine: Machine, message: str) -> None:
    world = operator.world
    intended = [world.machines[name] for name in world.intended]
    token = max(intended, key=has_data).settings["initial-cluster-token"]
    if len({m.settings["name"] for m in intended}) < len(intended):
        for member in intended:
            member.settings["name"] = member.name
    for member in members(world):
        operator.relist(member, ",".join(world.intended) if member in intended else member.name)
        member.settings["initial-cluster-token"] = token
        if member.settings != member.running_settings:
            advice.restart(operator, member)


def mount_volume(operator: Operator, machine: Machine, message: str) -> None:
    if machine.unmounted and not has_data(machine):
        advice.remount(operator, machine, message)


def start_anew(operator: Operator, machine: Machine, message: str) -> None:
    """Without a backup, a cluster that has lost all members can only start empty."""
    world = operator.world
    if not any(map(has_data, world.running())):
        for member in members(world):
            member.settings.pop("allow-bootstrap", None)
            if "take-over-etcd" in member.settings:
                member.settings["allow-bootstrap"] = True
            member.settings["initial-cluster-state"] = world.setup["state"]
        correct_flags(operator, machine, message)


def remove_in_etcd(operator: Operator, machine: Machine, message: str) -> None:
    """Removes all other members with etcd's --force-new-cluster, which needs no quorum, and repeats the takeover."""
    world = operator.world
    for member in world.production:
        operator.stop(member)
        operator.undo(member, "")
    for survivor in [m for m in world.production if os.path.exists(os.path.join(m.stored, "snap/db"))][:1]:
        for member in world.production:
            if member is not survivor:
                operator.unmount(member)
        world.intended, survivor.program = [survivor.name], "etcd"
        world.has_overridden = survivor.volume.may_fork = True
        operator.relist(survivor, survivor.name)
        survivor.flags.append("--force-new-cluster")
        operator.start(survivor)
        survivor.flags.pop()
        world.watch(lambda: not survivor.is_running or survivor.put(b"forced", b""), world.options.patience)
        operator.stop(survivor)
        operator.take_over(survivor)


def restore_from_removed(operator: Operator, machine: Machine, message: str) -> None:
    """The only survivor was removed from its cluster."""
    if has_data(machine) and operator.save_stopped(machine, commands_in(message, "snapshot save")[0]):
        operator.set_aside(machine, commands_in(message, "set-aside")[0])
        advice.restore(operator, machine, "restore that snapshot")


def stop_copy(operator: Operator, machine: Machine, message: str) -> None:
    operator.stop(operator.world.lab)
    operator.start(machine)


def take_over(operator: Operator, machine: Machine, message: str) -> None:
    operator.take_over(machine)


def choose_newest(operator: Operator, machine: Machine, message: str) -> None:
    """No member has data, and the message lists the bucket's rival histories."""
    if commands := advice.printed_in(operator.world, machine, message, "snapshot choose"):
        operator.choose(max(commands, key=lambda command: command.text), machine)
        advice.restart(operator, machine)
        operator.settle()


def retarget(operator: Operator, kind: str, value: str | None = None) -> None:
    operator.target(kind, value)
    for member in operator.world.running():
        advice.restart(operator, member)
    operator.settle()


def stop_before_gap(operator: Operator, machine: Machine, message: str) -> None:
    """Only if the operator has made the gap.  For an ambiguous time, the last alternative keeps the most writes."""
    if operator.world.has_broken_archive or "the target time is ambiguous" in message:
        retarget(operator, "revision", re.findall(r"--restore-to-revision (\d+)", message)[-1])


def drop_target(operator: Operator, machine: Machine, message: str) -> None:
    world = operator.world
    if "could not restore" in message and invariants.applicable_target(world, machine) and world.mark.is_passed and not world.has_short_window:
        raise invariants.Violation("off-target", "%s refuses a target that the archive has: %s" % (machine.name, message))
    retarget(operator, "none")


def forget_earlier_cluster(operator: Operator, machine: Machine, message: str) -> None:
    if not any(map(has_data, operator.world.running())):
        operator.stop(machine)
        for path in Path(machine.data).rglob("earlier-cluster"):
            path.unlink()
        operator.start(machine)


def replace_bucket(operator: Operator) -> None:
    """Only if the operator has broken it: a bucket that rusd alone has written must work."""
    world, running = operator.world, operator.world.running()
    if world.bucket and world.has_broken_archive:
        for member in running:
            operator.stop(member)
        os.rename(world.bucket.path, world.new_path("archive-broken"))
        os.mkdir(world.bucket.path)
        world.forget_archived()
        world.restorable.clear()
        for member in running:
            operator.start(member)


def give_up_bucket(operator: Operator, machine: Machine, message: str) -> None:
    """The message may date from before the faults ended."""
    world = operator.world
    if not any(map(has_data, world.running())):
        advice.restart(operator, machine)
        operator.settle()
        world.watch(lambda: not machine.is_running or machine.has_store() or "has no data" in machine.conditions(), world.options.patience / 4)
        if "#archive-fault" in (machine.conditions() if machine.is_running else "".join(machine.recent_log())):
            replace_bucket(operator)


# Messages that match etcd's cannot name a command.  They get the manual's procedure.
REMEDIES: list[tuple[str, advice.Remedy]] = [
    (r"--take-over-etcd(?! is set)", take_over),
    (r"a copy of this data directory is in use", stop_copy),
    (r"^Error: .*#force-removed", restore_from_removed),
    (r"--force-new-cluster is still set", advice.unflag),
    (r"rusdctl snapshot choose\)", advice.choose),
    (r"ran at the same time|another --initial-cluster-token.*snapshot choose|give up all other writes", choose_newest),
    (r"--restore-to-revision \d", stop_before_gap),
    (r"#target-blocked", advice.set_aside),
    (r"(drop|remove) the target(?!.*#target-blocked)|old enough|or a recovery target", drop_target),
    (r"remove its file earlier-cluster", forget_earlier_cluster),
    (r"--name(?!=)|--initial-cluster(-token)?\b(?![-=])|--members-file|does not respond|initial cluster", correct_flags),
    (r"volume", mount_volume),
    (r"`rusdctl force-new-cluster|" + NO_LEADER, advice.force),
    (r"rusdctl undo-takeover", advice.undo_takeover),
    (r"in etcd|etcdctl member remove|(run|start) etcd|a takeover needs the data", remove_in_etcd),
    (r"rusdctl snapshot restore|restore a backup|--restore-from-archive can restore", advice.restore),
    (r"rusdctl set-aside|permanently removed", advice.set_aside),
    (r"--allow-bootstrap|cannot fetch cluster info", start_anew),
    (r"run `rusdctl bootstrap", advice.bootstrap),
    (r"#archive-fault", give_up_bucket),
]


# ---- the check ----

def complaints(world: World) -> Iterator[tuple[Machine, str]]:
    """What a running member reports now, why another has exited, and why the last commands have failed."""
    for machine in members(world):
        if machine.is_running:
            yield from ((machine, line) for line in machine.conditions().splitlines())
            if machine.has_store() and not machine.has_leader():
                yield machine, NO_LEADER
        else:
            yield from ((machine, line) for line in machine.recent_log() if not re.search('"level":"(info|debug)"', line))
    yield from ((machine, text) for machine, text in world.messages if machine in world.production)


def end_faults(operator: Operator) -> None:
    """Also finishes an upgrade or a takeover."""
    world = operator.world
    operator.perform("start-witness")
    operator.perform("remount-archive")
    operator.stop(world.staging)
    for machine in world.production:
        operator.await_exit(machine)
        if world.bucket:
            operator.key(machine, "right")
        if machine.certificate != "good":
            operator.renew(machine, "good")
        if machine.program != world.server or machine not in members(world):
            operator.stop(machine)
        if machine.is_etcd:
            operator.take_over(machine)


def check_few_commands(world: World, begin: int) -> None:
    for machine in world.production:
        commands = [text for where, text in world.pasted[begin:] if where is machine]
        if len(commands) > COMMANDS_MAX:
            raise invariants.Violation("advice-returns", "%s still needs advice after %s" % (machine.name, "; ".join(commands)), True)


def check_gone(world: World, machine: Machine, message: str) -> None:
    """The operator has run the command in this message, and sees it again."""
    def is_gone() -> bool:
        return bool(world.serving()) or (machine, prose_of(message)) not in ((m, prose_of(text)) for m, text in complaints(world))
    if machine.is_running and not world.watch(is_gone, world.options.patience):
        raise invariants.Violation("advice-returns", "%s repeats advice that was followed: %s" % (machine.name, message), True)


def recover_service(operator: Operator) -> None:
    world, first_command = operator.world, len(operator.world.pasted)
    followed: set[tuple[Machine, str]] = set()
    attempts: collections.Counter[tuple[advice.Remedy, Machine]] = collections.Counter()

    def serves() -> bool:
        invariants.observe(world)
        return any(machine.put(b"progress", b"") for machine in world.serving())

    def untried() -> dict[tuple[advice.Remedy, Machine], str]:
        current = list(complaints(world))
        return {(remedy, machine): message for pattern, remedy in REMEDIES for machine, message in current
                if re.search(pattern, message) and attempts[remedy, machine] < ATTEMPTS}

    def launches() -> list[float]:
        return [machine.launched_at for machine in world.production]

    start_members(operator)
    world.watch(lambda: serves() or not world.running())
    while not serves():
        found = untried()
        if not found:
            start_members(operator)
            if world.watch(lambda: serves() or untried(), world.options.patience):
                world.watch(serves)         # a member that has just restored the archive has no leader yet
                continue
            raise invariants.Violation("stuck", "no member serves, and no advice is left to follow:" + "".join(
                "\n%s: %s" % (machine.name, message.strip()) for machine, message in complaints(world)), True)
        remedy, machine = choice = min(found, key=attempts.__getitem__)
        if (machine, found[choice]) in followed:
            followed.remove((machine, found[choice]))
            check_gone(world, machine, found[choice])
            continue
        attempts[choice] += 1
        commands = len(world.pasted)
        world.note("    %s for %s: %s" % (remedy.__name__, machine.name, found[choice].strip()))
        before = launches(), world.accepted_commands, dict(machine.settings)
        remedy(operator, machine, found[choice])
        if len(world.pasted) > commands and "waiting for other members" in found[choice]:
            followed.add((machine, found[choice]))
        check_few_commands(world, first_command)
        if before != (launches(), world.accepted_commands, machine.settings):
            start_members(operator)
            world.watch(lambda: serves() or not world.running(), 3 * attempts[choice])


def check_chosen(world: World, machine: Machine) -> None:
    if not world.watch(lambda: not re.search(CHOICE_IS_DUE, machine.conditions()), world.options.patience, archives.POLL_SECONDS):
        raise invariants.Violation("advice-returns", "after %s, %s reports: %s" % (world.pasted[-1][1], machine.name, machine.conditions()), True)


def repair_archive(operator: Operator, machine: Machine) -> None:
    """The archive conditions refer to the server log.  A restart ends the pause between two backups that replace lost files."""
    log = "\n".join(machine.recent_log())
    operator.world.note("    repairing the archive of %s: %s" % (machine.name, machine.conditions().strip()))
    if commands_in(log, "snapshot choose") and machine.reports("archive-stopped|archive-failing"):
        if advice.choose(operator, machine, log):
            check_chosen(operator.world, machine)
    elif re.search("(new|another|empty) --archive-dir|to start a new archive", log):
        advice.new_archive(operator, machine, log)
    elif "give a new password an empty location" in log and not operator.world.bucket.files():
        replace_bucket(operator)
    elif operator.world.has_broken_archive and REPAIR_IS_PAUSED in log and machine.reports("archive-behind") and not machine.archived_revision():
        advice.restart(operator, machine)


def recover_archive(operator: Operator) -> None:
    world = operator.world

    def is_current(machine: Machine, seconds: float) -> bool:
        revision = machine.put(b"progress", b"")
        return bool(revision) and world.watch(lambda: machine.archived_revision() >= revision and not machine.reports("archive-.*"),
                                              seconds, archives.POLL_SECONDS) and machine in archives.check_claims(world)

    # Advice may appear late, or take a while to work, so the waits grow.
    for divisor in (16, 8, 4, 2, 1, 1):
        if not world.watch(world.serving):
            recover_service(operator)
        for machine in sorted(world.serving(), key=Machine.is_leader)[-1:]:
            advice.keep_only(operator, machine)
            if is_current(machine, world.options.patience / divisor):
                return
            repair_archive(operator, machine)
    raise invariants.Violation("unprotected", "the cluster serves, but no advice makes its archive current:" + "".join(
        "\n%s: %s" % (machine.name, message.strip()) for machine, message in complaints(world)), True)


def recover(operator: Operator, names: list[str]) -> None:
    world = operator.world
    # A switchover has retired this cluster.
    if world.has_switched:
        return
    world.intended = names
    end_faults(operator)
    recover_service(operator)
    if "archive" in world.setup:
        recover_archive(operator)
