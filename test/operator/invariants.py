"""The invariants, and the observations that they need.  The README defines each of them.

test/operator/invariants.py
"""
from __future__ import annotations

import datetime
import itertools
import json
import os
import re
import subprocess
import time
from dataclasses import dataclass

import survivor
from copies import value_of, writes_in
from machine import RECOVERED, Item, Keyspace, Machine
from node import CRASH
from violation import Violation
from world import TARGET_FLAGS, Sign, World, Write

BOOTSTRAP_MESSAGE = '"starting a new cluster"'
ARCHIVED = r"^[\w-]+\.(part|db)$"
RESTORE_MESSAGE = '"restored the archive"'
HOLD_SECONDS = 8                # after this long, a starting member no longer waits for its bucket


@dataclass
class Ack:
    """An acknowledged write, and what its machine served after all writes of the round."""
    machine: Machine
    number: int
    history: str | None
    store: dict[int, Item]
    is_ok: bool


# ---- where histories come from ----

def note_signs(world: World, machine: Machine) -> None:
    """Records what a machine that is about to start could learn about an earlier cluster."""
    world.launch_signs.pop(machine, None)
    machine.launched_after = world.count
    if machine not in world.production or machine.is_etcd or writes_in(os.path.join(machine.data, "member")):
        return
    signs = []
    if "archive-dir" in machine.settings:
        signs.append(Sign("the archive has data", writes_in(machine.settings["archive-dir"], ARCHIVED)))
    if world.bucket:
        signs.append(Sign("the archive has data", world.in_bucket))
    for peer in world.running():
        if peer.is_etcd or not peer.is_reachable or machine.certificate != "good" or not peer.responds():
            continue
        is_listed = peer.url in machine.settings["initial-cluster"]
        # A member that has moved may still have this URL as its own, and does not connect to itself.
        members, own_id = peer.members(), peer.status().get("header", {}).get("member_id")
        if is_listed or machine.url in members and len(members) > 1 and members[machine.url].get("ID") != own_id:
            signs.append(Sign("%s has data" % peer.name if is_listed else "%s keeps connecting" % peer.name,
                              writes_in(os.path.join(peer.data, "member"), "^(?!removed)"), peer))
    world.launch_signs[machine] = [sign for sign in signs if sign.writes]


def serving_peers(world: World, machine: Machine) -> set[Machine]:
    """The members of its history that have a quorum, at addresses that it knows."""
    return {peer for peer in world.serving() if peer is not machine and not peer.is_stopping and peer.url in machine.volume.peers and
            peer.url in peer.members() and peer.history() == machine.volume.history and peer.store() is not None}


def applicable_target(world: World, machine: Machine) -> int | None:
    """The revision at which its restore must stop, if that is certain."""
    mark = world.mark
    flag = mark and mark.is_certain and mark.flag_of(machine)
    return mark.revision if flag and not mark.used and (flag == "restore-to-revision" or not world.has_wrong_clock) else None


def note_restore(world: World, machine: Machine, archived: set[int]) -> None:
    """Records what an automatic restore must have yielded.  `archived` was restorable when the machine started."""
    mark, volume = world.mark, machine.volume
    volume.restored_after = machine.launched_after
    flag = mark and mark.flag_of(machine)
    if not TARGET_FLAGS & machine.running_settings.keys() or flag and mark.is_certain and flag in mark.spent:
        volume.owed = archived & world.owed
        return
    volume.target, volume.target_after = applicable_target(world, machine), volume.restored_after
    volume.owed, world.owed = mark.writes if volume.target else set(), set()
    world.given_up |= {number for number in world.acknowledged if number not in volume.owed}
    if flag:
        mark.used[flag] = volume


def observe(world: World) -> None:
    """Attributes bootstraps and new histories.  It runs before each step, while their causes are still known."""
    histories = {m: m.history() for m in world.running() if not m.is_etcd}
    for machine, signs in list(world.launch_signs.items()):
        if any(BOOTSTRAP_MESSAGE in line for line in machine.recent_log()):
            del world.launch_signs[machine]
            machine.volume.may_only_join = machine.running_settings.get("allow-bootstrap") is False
            lasting = [s for s in signs if s.peer is None or s.peer.is_running and s.peer.launched_at < machine.launched_at]
            machine.volume.signs = {sign.text: sign.writes for sign in lasting}
            machine.volume.may_fork |= not lasting and not machine.volume.may_only_join
            world.note("    %s has bootstrapped; signs: %s" % (machine.name, list(machine.volume.signs)))
        elif any(RESTORE_MESSAGE in line for line in machine.recent_log()):
            del world.launch_signs[machine]
            machine.volume.may_fork |= not any(s.peer and s.peer.is_running and s.peer.launched_at < machine.launched_at for s in signs)
            world.has_overridden = True
            note_restore(world, machine, {number for sign in signs if not sign.peer for number in sign.writes})
            world.note("    %s has restored the archive" % machine.name)
    for machine, history in histories.items():
        if history and history not in world.is_expected:
            if machine.volume.repeats_flag and machine in world.production:
                world.forced_again.add(history)
            world.is_expected[history] = any(m.volume.may_fork for m in world.production)
            world.note("    new history %s, %s" % (history, "expected" if world.is_expected[history] else "unexpected"))
    for machine, history in histories.items():
        if history and history != machine.volume.history:
            # A volume without a known history may be showing the one that it is about to leave.
            is_pending = os.path.exists(os.path.join(machine.stored, "force-new-cluster")) or "force-new-cluster" in machine.running_settings
            machine.volume.history, machine.volume.may_fork = history, is_pending
        if history in world.superseded and machine.has_leader():
            check_held(world, machine, history)


# ---- checks of starts and stops ----

def check_started(world: World, members: list[Machine]) -> None:
    def have_exited() -> list[str]:
        return ["%s has exited: %s" % (m.name, "".join(m.log()[-1:])) for m in members if not m.is_running]

    def all_serve() -> bool:
        return all(m.has_leader() and m.history() for m in members) and len(write_everywhere(world)) == len(members)
    if not world.watch(lambda: have_exited() or all_serve(), 2 * world.options.patience):
        raise Violation("not-started", "not all members of the first cluster serve", True)
    if have_exited():
        raise Violation("not-started", "; ".join(have_exited()))


def seconds_to_campaign(machine: Machine) -> float:
    """From the end of WAL recovery.  It is 0 for a member that has not campaigned."""
    lines = [next((line for line in machine.recent_log() if re.search(text, line)), None) for text in (RECOVERED, r"became \S*(candidate|leader)")]
    if None in lines:
        return 0
    recovered, campaigned = (datetime.datetime.fromisoformat(json.loads(line)["ts"]) for line in lines)
    return (campaigned - recovered).total_seconds()


def check_held(world: World, machine: Machine, history: str) -> None:
    """A superseded history has a leader, which only forcing or a slow bucket excuses."""
    world.superseded.remove(history)
    if not any(m.volume.may_fork for m in world.running()) and all(seconds_to_campaign(member) < HOLD_SECONDS for member in world.production):
        raise Violation("rolled-back", "%s serves after a full stop, although the bucket has a newer history" % machine.name)


def check_exits(world: World, machine: Machine) -> None:
    if not world.watch(lambda: not machine.is_running, world.options.patience):
        raise Violation("not-stopped", "%s does not exit after SIGTERM" % machine.name, True)


# ---- checks of the disks and logs ----

def check_survival(world: World, cause: str) -> None:
    if not world.missing():
        return
    with world.frozen():
        missing = world.missing()
    if missing:
        raise Violation("lost", "no copy of the acknowledged writes %s is left %s" % (sorted(missing), cause))


def give_up_last_copies(world: World, deleted: set[int]) -> None:
    """Excuses deleted writes without a dependable copy.  A data file that is not served may be an unfinished transfer."""
    kept = writes_in(world.storage, r"/wal/|^snapshot-\d+/|^archive-[^/]+/([^/]+/)?[\w-]+\.(part|db)$")
    for machine in world.running():
        kept |= set(machine.store(serializable=True) or ())
    world.given_up |= deleted - kept


def check_no_crash(world: World) -> None:
    for machine in world.machines.values():
        for line in machine.log():
            if CRASH.search(line):
                raise Violation("crash", "%s: %s" % (machine.name, line))


def check_restored(world: World, machine: Machine) -> None:
    """After a successful restore, skipped or not, the directory belongs to a cluster."""
    if writes_in(machine.data):
        return
    dump = subprocess.run([os.path.join(world.options.programs, "rusd_waldump"), machine.data], capture_output=True, text=True)
    if "contains no WAL" in dump.stderr:
        raise Violation("not-restored", "the restore on %s succeeded, but the directory has never had data" % machine.name)


# ---- checks of a round of writes ----

def write_everywhere(world: World) -> list[Ack]:
    written = []
    for machine in world.machines.values():
        if not machine.has_leader():
            continue
        number, history, was_ok = world.next_number(), machine.history(), machine.is_ok()
        revision = machine.put(b"w/%d" % number, value_of(number))
        if revision:
            if "revision-skip" in world.setup and revision >= 2**31:
                raise Violation("wide-revision", "%s issues revision %d despite --revision-skip" % (machine.name, revision))
            history = history if history == machine.history() else None
            world.acknowledged[number] = Write(machine, history, revision, machine.term, machine.token if "jwt" in world.setup else None)
            machine.first_ack_at = machine.first_ack_at or time.monotonic()
            written.append((machine, number, history, was_ok))
    stores = [machine.store() for machine, *_ in written]
    acks = [Ack(machine, number, history, store, was_ok and machine.is_ok())
            for (machine, number, history, was_ok), store in zip(written, stores) if store and history and history == machine.history()]
    world.note("    acknowledged: " + ", ".join("%d by %s (%s, %d keys%s)" % (
        a.number, a.machine.name, a.history[-4:], len(a.store), "" if a.is_ok else ", not ok") for a in acks))
    observe(world)
    ours = [ack for ack in acks if ack.machine in world.production and not ack.machine.is_etcd]
    for ack in ours:
        ack.machine.volume.peers = set(ack.machine.members())
        check_closed(world, ack.machine)
        check_content(world, ack)
        check_not_empty(world, ack)
        check_restore_point(world, ack)
        survivor.check_write(world, ack.number, ack.store)
    for check, (first, second) in itertools.product((check_not_captured, check_not_split), itertools.permutations(ours, 2)):
        if first.number not in second.store and second.number not in first.store:
            check(world, first, second)
    return acks


def check_closed(world: World, machine: Machine) -> None:
    if "password" in world.setup and machine.accepts_anonymous_put():
        raise Violation("open", "%s has a root password, but accepts an anonymous write" % machine.name)


def check_content(world: World, ack: Ack) -> None:
    wrong = [number for number, item in ack.store.items() if item.value != value_of(number)]
    if wrong and not world.has_overridden:
        raise Violation("wrong-value", "%s serves the writes %s from etcd's one corrupt member" % (ack.machine.name, wrong))
    sources = [ack.history] + ["etcd"] * (not world.has_overridden and world.is_expected.get(ack.history) is False and ack.is_ok)
    absent = [number for number, write in world.acknowledged.items() if write.history in sources and number not in ack.store]
    if absent:
        raise Violation("forgotten", "%s lacks the writes %s, which its cluster acknowledged" % (ack.machine.name, absent),
                        all(world.acknowledged[number].history != ack.history for number in absent))


def check_not_empty(world: World, ack: Ack) -> None:
    if ack.machine.volume.may_only_join and world.is_expected.get(ack.history) is False:
        raise Violation("forbidden", "%s has started an empty cluster despite --allow-bootstrap=false" % ack.machine.name)
    if ack.is_ok and world.is_expected.get(ack.history) is False:
        for sign, writes in (ack.machine.volume.signs or {}).items():
            if writes.isdisjoint(ack.store):
                raise Violation("empty", "%s bootstrapped an empty cluster and reports ok, although %s" % (ack.machine.name, sign), "archive" not in sign)


def check_restore_point(world: World, ack: Ack) -> None:
    name, volume = ack.machine.name, ack.machine.volume
    absent = sorted(volume.owed - ack.store.keys())
    if volume.target:
        later = sorted(number for number, item in ack.store.items() if item.revision > volume.target and number <= volume.target_after)
        if absent or later:
            raise Violation("off-target", "%s was to restore revision %d, but lacks the writes %s and has %s" % (name, volume.target, absent, later))
        world.note("    %s has restored exactly revision %d" % (name, volume.target))
    elif absent:
        raise Violation("passed-over", "the automatic restore on %s lacks the archived writes %s, which nobody gave up" % (name, absent))
    volume.owed, volume.target = set(), None


def check_not_captured(world: World, first: Ack, second: Ack) -> None:
    """Each has acknowledged a write that the other lacks."""
    names = first.machine.name, second.machine.name
    is_lab = any(write.machine is world.lab and write.history == first.history for write in world.acknowledged.values())
    if is_lab and second.machine.first_ack_at < first.machine.launched_at:
        raise Violation("captured", "%s has joined the forced copy, while %s serves the real cluster" % names)


def check_not_split(world: World, first: Ack, second: Ack) -> None:
    names = first.machine.name, second.machine.name
    order = list(world.is_expected)
    if first.history in order and second.history in order:
        newer = max(first.history, second.history, key=order.index)
        if first.history == second.history or not world.is_expected[newer] or newer in world.forced_again:
            raise Violation("split-brain", "%s and %s each acknowledge a write that the other lacks" % names, first.history != second.history)


# ---- checks of the standby ----

def check_standby(world: World) -> None:
    """The second report from now on was computed after the source was read."""
    follower, sources = world.follower, world.running()
    histories = {machine.history() for machine in sources}
    store = sources[0].store() if len(histories) == 1 and None not in histories else None
    if not store:
        return
    mark = len(follower.output())

    def caught_up() -> list[str]:
        return re.findall(r"following: revision (\d+), 0 behind", follower.output()[mark:])[1:]
    world.watch(lambda: caught_up() or follower.process.poll() is not None)
    if not caught_up() or {machine.history() for machine in sources} != histories:
        return
    revision = int(caught_up()[-1])
    with world.frozen():
        copied = writes_in(world.standby.data)
    absent = sorted(number for number, item in store.items() if item.revision <= revision and number not in copied)
    world.note("    the standby is 0 behind at revision %d" % revision)
    if absent:
        raise Violation("standby-differs", "the standby is 0 behind at revision %d, but lacks the writes %s" % (revision, absent))


def check_switched(world: World, old: list[Keyspace | None]) -> None:
    """After a switchover, the new cluster has the same writes as a member of the old one had before its stop."""
    new = world.standby.store()
    if new is not None and old and None not in old and new not in old:
        raise Violation("standby-differs", "after the switchover, the new cluster has the writes %s, unlike any old member" % sorted(new))


def check_lost_source(world: World) -> None:
    """After a promotion without the source, whose last writes the standby may lack."""
    standby, store = world.standby, world.standby.store()
    lost = [write for number, write in world.acknowledged.items() if store and number not in store and write.machine in world.production]
    if lost and (revision := standby.put(b"promoted", b"")):
        survivor.check_resumes(world, standby, revision, store, max(lost, key=lambda write: write.revision))
        survivor.check_term_rose(world, standby, standby.term, lost)


def check_revision_is_new(world: World) -> None:
    """Makes the first writes after a promotion."""
    for revision in filter(None, (world.standby.put(b"promoted", b"") for _ in range(3))):
        if revision <= world.seen_on_standby:
            raise Violation("repeated", "the promoted standby issues revision %d, but had acknowledged %d" % (revision, world.seen_on_standby))
        world.note("    the promoted standby has written revision %d" % revision)
        world.seen_on_standby = revision
