"""The steps that concern the peer key, and the checks that it locks no honest member out.

test/operator/keysteps.py
"""
from __future__ import annotations

import copy
import os
import re
import subprocess
from pathlib import Path

import advice
import invariants
import strangers
from actions import Operator
from copies import writes_in
from machine import Machine
from node import children_of, free_ports, standing_still
from printed import commands_in
from upgrades import LEVEL
from violation import Violation
from world import World

LOST_KEY = "this member has lost the peer key"
NOT_PROVEN = "did not prove the peer key"
FILES = {"wal": "wal/0*", "data": "data.*", "state": "wal/state", "key": "wal/key"}


def told_to_go(machine: Machine, first_line: int) -> list[str]:
    return [line for line in machine.log()[first_line:] if LOST_KEY in line]


def check_logs(world: World) -> None:
    for machine in world.production:
        for line in told_to_go(machine, machine.reverted_until):
            raise Violation("locked-out", "%s was not reverted, but is refused: %s" % (machine.name, line))
        if not world.vets_machines and any(advice.UNVETTED in line for line in machine.log()):
            raise Violation("bad-advice", "%s waits for member remove, although it may replace members by itself" % machine.name)


class KeyOperator(Operator):
    def stranger(self, machine: Machine, kind: str) -> None:
        strangers.visit(self, machine, kind)

    def _has_healthy_peers(self, machine: Machine) -> bool:
        def peers() -> list[Machine]:
            return [m for m in self.world.running() if m is not machine and m.history() == machine.volume.history and machine.url in m.members()]
        return self.world.watch(lambda: len([peer for peer in peers() if peer.is_ok()]) >= 2)

    def _is_upgrading(self) -> bool:
        return self.world.setup.get("from") == "old" and all(strangers.level_of(m) < LEVEL for m in self.world.production)

    # ---- what happens to honest members ----

    def lose_files(self, machine: Machine, kinds: str) -> None:
        """The member must repair itself from its peers."""
        if not machine.volume.history or not self._has_healthy_peers(machine):
            return
        self.stop(machine)
        before = writes_in(machine.data)
        for kind in kinds.split(","):
            for path in Path(machine.stored).glob(FILES[kind]):
                path.unlink()
        invariants.give_up_last_copies(self.world, before)

    def start_one_way(self, machine: Machine) -> None:
        """Until its next start, no peer can dial it.  It lends them connections."""
        if not machine.is_running and machine.volume.history:
            machine.settings["listen-peer-urls"] = "%s:%d" % (machine.url.rpartition(":")[0], free_ports(1)[0])
            self.start(machine)
            del machine.settings["listen-peer-urls"]

    def start_old(self, machine: Machine) -> None:
        """A rollback to the previous release."""
        if not machine.is_running and not machine.is_empty and self._is_upgrading():
            machine.program = self.world.options.old_server
            machine.launch()

    def miss_upgrade(self, machine: Machine) -> None:
        """Its links stay open, so the level rises, but it never gets the key."""
        world = self.world
        if machine.is_running and self._is_upgrading() and self._has_healthy_peers(machine) and not machine.is_leader():
            others = [m for m in world.serving() if m is not machine]
            with standing_still(machine.pid, *children_of(machine.pid)):
                world.ctl(others[:1], "finish-upgrade")
                self.crash(machine)

    def copy_before_key(self, machine: Machine) -> None:
        if not machine.is_running and not machine.is_empty and self._is_upgrading():
            machine.early_copy = os.path.join(self.world.scratch, "early-%d" % self.world.next_number()), copy.copy(machine.volume)
            subprocess.run(["cp", "-a", machine.data, machine.early_copy[0]], check=True)

    def revert_before_key(self, machine: Machine) -> None:
        """Raft does not survive the rollback of one member, so this happens only where all peers must refuse it."""
        world = self.world
        if not machine.early_copy or not strangers.await_closed(world) or not self._has_healthy_peers(machine):
            return
        (path, volume), machine.early_copy = machine.early_copy, None
        if volume.history != machine.volume.history:
            return
        self.unmount(machine)
        machine.unmounted.clear()
        os.rename(path, machine.data)
        machine.volume = volume
        self.start(machine)
        # It may have been replaced since, or the peers may have moved.
        world.watch(lambda: told_to_go(machine, machine.first_line) or machine.has_leader() or not machine.is_running or not machine.has_store(), 10)
        if machine.has_leader() and '"msg":"this member is waiting to start' not in "".join(machine.recent_log()):
            raise Violation("leaked", "%s follows a leader, although it was reverted to before the peer key" % machine.name)
        for line in told_to_go(machine, machine.first_line)[:1]:
            self._replace_as_advised(machine, line)
        if machine.volume is volume:
            self.unmount(machine)
            machine.unmounted.clear()
        machine.reverted_until = len(machine.log())

    def _replace_as_advised(self, machine: Machine, line: str) -> None:
        if not all(commands_in(line, words) for words in ("member remove", "set-aside", "member add")):
            raise Violation("bad-advice", "%s is to be replaced, but lacks a command for that: %s" % (machine.name, line))
        self.world.note("    obeying %s: %s" % (machine.name, line))
        advice.replace(self, machine, line)

    # ---- whether they take part ----

    def admit(self) -> None:
        """Removes each voter whose machine waits without data, as the leader advises."""
        world = self.world
        for machine in [m for m in world.running() if world.vets_machines and not m.has_store()]:
            def advised(machine: Machine = machine) -> list[tuple[Machine, str]]:
                return [(m, line) for m in world.serving() if (member := m.members().get(machine.url)) for line in m.recent_log()
                        if advice.UNVETTED in line and "%x" % int(member["ID"]) in line]
            world.watch(lambda machine=machine, advised=advised: machine.has_store() or not world.serving() or advised(), 10, 0.3)
            for leader, line in advised()[-1:]:
                world.note("    obeying %s: %s" % (leader.name, line))
                if advice.remove_as_printed(self, leader, line) and not world.watch(lambda advised=advised: not advised(), world.options.patience):
                    raise Violation("advice-returns", "%s still has the member that it advised to remove: %s" % (leader.name, line), True)
                world.watch(machine.has_leader)

    def reunite(self) -> None:
        """A member without a store dials nobody, so only its peers can tell that it lacks a proof."""
        world = self.world
        world.watch(lambda: world.serving() == world.running())
        check_logs(world)

        def unproven() -> list[str]:
            return ["%s refuses %s" % (peer.name, machine.name) for machine in world.running() if not machine.has_leader() for peer in world.serving()
                    if peer.history() == machine.volume.history and peer.reports("peer-refused") and (member := peer.members().get(machine.url))
                    and any(re.search("(?=.*%s).*%x" % (NOT_PROVEN, int(member["ID"])), line) for line in peer.recent_log())]
        if not world.watch(lambda: not unproven(), world.options.patience, 0.5):
            raise Violation("locked-out", "for lack of a proof, " + ", ".join(unproven()), True)

    def expect(self, machine: Machine) -> None:
        """For fixed plans, whose outcome is known."""
        if not self.world.watch(lambda: machine.has_leader() and machine.put(b"expected", b""), self.world.options.patience):
            raise Violation("stuck", "%s does not serve: %s" % (machine.name, machine.conditions()), True)
