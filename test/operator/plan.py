"""Turns a seed into a plan: a setup and a list of steps.

A plan depends only on the seed, never on what the servers do, and any subset of its steps is a valid
plan.  Each method of Procedures is one procedure of the manual or one mishap.  The generator skips,
repeats and interleaves their steps.

test/operator/plan.py
"""
from __future__ import annotations

import random
from collections.abc import Iterable
from dataclasses import dataclass

MACHINES = ["m1", "m2", "m3", "m4"]
PASSWORD_SOURCES = ["variable", "file-variable", "flag", "config"]
BAD_CERTIFICATES = ["other-ca", "expired", "other-host", "truncated"]
STEPS = 36                      # no procedure begins after this many steps
ARCHIVE_PROCEDURES = 3          # of an archive seed, whose steps take longer
KEY_ROUNDS = 2                  # of a seed on the peer key, each with two procedures at once
STRANGERS = ["empty", "restored", "forced", "invented"]
LIFECYCLE_RULES = ["all", "backups", "parts", "oldest", "one-part"]
DAMAGES = ["emptied", "truncated", "header", "body"]
READER_GROUPS = 4               # of the options that the guide does not use
RECOVERIES = {"restore", "force_by_flag", "force_running", "force_stopped", "lose_everything", "restore_to_target"}


@dataclass
class Plan:
    setup: dict[str, str]
    steps: list[str]

    def __str__(self) -> str:
        return "%s: %s" % (" ".join("%s=%s" % pair for pair in self.setup.items()), "; ".join(self.steps))

    @staticmethod
    def parse(text: str) -> Plan:
        setup, _, steps = text.partition(":")
        return Plan(dict(word.split("=") for word in setup.split()), [step.strip() for step in steps.split(";") if step.strip()])


def each(verb: str, names: Iterable[str], *arguments: str) -> list[str]:
    return [" ".join((verb, name, *arguments)) for name in names]


class Procedures:
    """Tracks only what the operator intends: the list of members, and fresh names for tokens and archives."""

    def __init__(self, chooser: random.Random, setup: dict[str, str]) -> None:
        self.chooser, self.setup = chooser, setup
        self.members = MACHINES[:int(setup["members"])]
        self.is_auto = setup["state"] == "auto"
        self.count = 0

    def one(self) -> str:
        return self.chooser.choice(self.members)

    def shuffled(self) -> list[str]:
        return self.chooser.sample(self.members, len(self.members))

    def halt(self, names: list[str]) -> list[str]:
        return self.chooser.choice([each("stop", names), each("crash", names), each("terminate", names) + each("await-exit", names)])

    def lose(self, names: Iterable[str]) -> list[str]:
        return each(self.chooser.choice(["wipe", "unmount"]), names)

    def maybe(self, steps: list[str]) -> list[str]:
        return steps if self.chooser.random() < 0.5 else []

    def fresh(self) -> str:
        self.count += 1
        return str(self.count)

    def new_archive(self) -> list[str]:
        return self.maybe(each("archive", self.members, self.fresh())) if self.setup.get("archive") == "yes" else []

    def by_hand(self, name: str) -> list[str]:
        add = self.chooser.choice([["add %s voter" % name, "start " + name], ["add %s learner" % name, "start " + name, "promote " + name]])
        return ["remove " + name, *add]

    def rejoin(self, names: list[str]) -> list[str]:
        return each("start", names) if self.is_auto else [step for name in names for step in self.by_hand(name)]

    def fall_behind(self, name: str) -> list[str]:
        """It draws nothing, so that it changes no other step of a seed."""
        return ["stop " + name, "write"] if len(self.members) > 1 and name != self.members[0] else []

    def read_archive(self) -> list[str]:
        return ["read-archive %d" % self.chooser.randrange(READER_GROUPS)] if "archive" in self.setup else []

    def steps_of(self, name: str) -> list[str]:
        """With an archive, each recovery is made twice, with the same choices."""
        state, steps = self.chooser.getstate(), getattr(self, name)()
        if name not in RECOVERIES or "archive" not in self.setup:
            return steps
        between = self.read_archive()
        self.chooser.setstate(state)
        return [*steps, *between, *getattr(self, name)(), *self.read_archive()]

    # ---- procedures ----

    def restart(self) -> list[str]:
        name = self.one()
        return [*self.halt([name]), "write", "start " + name]

    def power_failure(self) -> list[str]:
        first, *rest = self.shuffled()
        return [*each("crash", self.members), "start " + first, *self.maybe(["write"]), *each("start", rest)]

    def overlapping_restarts(self) -> list[str]:
        names = self.shuffled()[:self.chooser.randint(2, 3)]
        return [*each("terminate", names), *self.maybe(["write"]), *each("start", self.shuffled())]

    def reinstall_in_turn(self) -> list[str]:
        return [step for name in self.shuffled() for step in ("wipe " + name, "start " + name)]

    def bad_renewal(self) -> list[str]:
        """A member that restarts is cut off, which the operator may take for a loss of quorum."""
        names = self.shuffled()[:self.chooser.choice([1, 1, 3])]
        restart = [*self.chooser.choice([self.halt, self.halt, self.lose])(names[:1]), "write", "start " + names[0]]
        return [*each("renew", names, self.chooser.choice(BAD_CERTIFICATES)), *restart, *self.maybe(["force " + names[0]]), "write",
                *each("renew", names, "good"), "start " + names[0]]

    def witness_outage(self) -> list[str]:
        return interleave(self.chooser, self.restart(), ["crash-witness", "write"]) + ["start-witness"]

    def replace_witness(self) -> list[str]:
        return ["wipe-witness", "start-witness", "write", "remove-witness", "add-witness"]

    def serve_alone_in_turn(self) -> list[str]:
        """The witness must not elect the member that missed a write."""
        first, *rest = self.shuffled()
        return [*self.halt([first]), "write", "write", *self.halt(rest), "start " + first, "write", *each("start", rest)]

    def long_outage(self) -> list[str]:
        name = self.one()
        return ["stop " + name, "flood", "start " + name]

    def lose_volume(self) -> list[str]:
        name = self.chooser.choice([self.one(), "leader"])
        return [*self.lose([name]), "start " + ("same" if name == "leader" else name)]

    def lose_volumes(self) -> list[str]:
        names = self.shuffled()[:self.chooser.randint(2, 3)]
        return [*self.lose(names), *each("start", names)]

    def boot_without_volume(self) -> list[str]:
        name = self.one()
        return ["unmount " + name, "start " + name, "write", "remount " + name, "start " + name]

    def replace_by_hand(self) -> list[str]:
        name = self.one()
        return [*self.lose([name]), *self.by_hand(name)]

    def rehearse(self) -> list[str]:
        name = self.one()
        return ["stop " + name, "clone " + name, *self.maybe(self.lose([name])), "start " + name, "start lab"]

    def force_by_flag(self) -> list[str]:
        survivor, *rest = self.shuffled()
        return [*self.fall_behind(survivor), *self.halt(self.members), *self.new_archive(), "flag " + survivor, "start " + survivor, "write",
                "unflag " + survivor, *self.maybe(self.lose(rest)), *self.rejoin(rest)]

    def force_twice(self) -> list[str]:
        """The flag stays set, perhaps on all members.  One of them may be forced while the others are down."""
        survivor, *rest = self.shuffled()
        first, *later = self.shuffled()
        return [*self.halt(self.members), "flag " + survivor, "start " + survivor, "write", *self.lose(rest), *self.maybe(each("flag", rest)),
                *self.rejoin(rest), "write", *self.halt([*later, *self.maybe([first])]), "start " + first, *self.maybe(["force " + first]), "write",
                *self.maybe(self.halt([first])), *each("start", later), "write", "start " + first, "write", *each("unflag", self.members)]

    def force_running(self) -> list[str]:
        survivor, *rest = self.shuffled()
        return [*self.chooser.choice([self.halt, self.lose])(rest), "force " + survivor, "write", *self.rejoin(rest)]

    def force_stopped(self) -> list[str]:
        """The lost members may return first."""
        survivor, *rest = self.shuffled()
        return [*self.fall_behind(survivor), *each("crash", self.members), "force " + survivor, *self.maybe([*each("start", rest), "write", *self.halt(rest)]),
                "start " + survivor, "write", *each("start", rest)]

    def restore(self) -> list[str]:
        source = self.chooser.choice(["snapshot", "archive", "both"]) if "archive" in self.setup else "snapshot"
        arguments = [source, self.fresh(), ",".join(self.members), *self.maybe(["skip-existing"])]
        early = self.one()
        return ["audit" if source == "archive" else "snapshot", "audit" if source == "both" else "write", *self.halt(self.members), *self.lose(self.members),
                *self.maybe(["start " + early, "stop " + early]), *each("restore", self.members, *arguments), *self.new_archive(),
                *each("start", self.members)]

    def resize(self) -> list[str]:
        sizes = MACHINES[:1], MACHINES[:3], MACHINES[1:]
        return self.resize_to(self.chooser.choice([new for new in sizes if new != self.members and set(new) & set(self.members)]))

    def resize_to(self, new: list[str]) -> list[str]:
        old, self.members = self.members, new
        added, removed = [n for n in self.members if n not in old], [n for n in old if n not in self.members]
        wanted = ",".join(self.members)
        if not self.is_auto:
            return [*self.rejoin(added), *each("remove", removed), *each("stop", removed)]
        early = self.maybe(each("terminate", removed)) if "members-file" in self.setup else []
        return [*each("relist", added, wanted), *each("start", added), *early, "declare " + wanted, "write", *each("stop", removed),
                *self.maybe(each("relist", [n for n in old if n in self.members], wanted))]

    def declare_with_typo(self) -> list[str]:
        wanted = ",".join(self.members)
        return ["declare %s %s %s" % (wanted, self.chooser.choice(["name", "port", "both"]), self.one()), "write",
                self.chooser.choice(["declare " + wanted, "undeclare"])]

    def move(self) -> list[str]:
        spare = [name for name in MACHINES if name not in self.members][0]
        name = self.one()
        self.members = sorted({*self.members, spare} - {name})
        return ["update %s %s" % (name, spare), "move %s %s" % (name, spare), "relist %s %s" % (spare, ",".join(self.members)),
                "start " + spare, *self.maybe(["write", "start " + name])]

    def archive_outage(self) -> list[str]:
        return ["unmount-archive", "write", *self.maybe(["audit"]), "remount-archive"]

    def promote_standby(self) -> list[str]:
        steps = ["compare", *self.chooser.choice([["switch", *self.halt(self.members)], ["unfollow", "write", *self.halt(self.members), "switch lost"]])]
        return steps + ["restore-standby", "switch lost"] * (self.setup.get("standby") == "archived")

    def take_over(self) -> list[str]:
        rot = self.maybe(["rot " + self.one()]) if len(self.members) == 3 else []
        return [*self.maybe(["flood"]), *self.halt(self.members), *rot, *each("take-over", self.members), *each("start", self.shuffled())]

    def undo_takeover(self) -> list[str]:
        return [*each("stop", self.members), *each("undo", self.members), *each("start", self.members), "write", *self.take_over()]

    def upgrade(self) -> list[str]:
        return [step for name in self.shuffled() for step in ("stop " + name, "start " + name, "write")] + self.maybe(["finish-upgrade"])

    # ---- procedures of the archive seeds ----

    def full_restart(self) -> list[str]:
        return [*self.halt(self.members), *each("start", self.shuffled())]

    def come_back(self) -> list[str]:
        if "auto-restore" in self.setup:
            return [*each("start", self.shuffled()), "settle"]
        return [*each("restore", self.members, "archive", self.fresh(), ",".join(self.members)), *self.new_archive(), *each("start", self.members)]

    def lose_everything(self) -> list[str]:
        return [*self.lose(self.members), *self.come_back()]

    def restore_to_target(self) -> list[str]:
        """The target may be forgotten until the volumes are lost again."""
        empty = self.chooser.choice([self.halt(self.members) + each("set-aside", self.members), self.lose(self.members)])
        afterwards = self.chooser.choice([[], ["target none"], ["audit", *self.lose_everything()], ["target none", *self.lose_everything()]])
        return ["mark", "write", "audit", *empty, "target " + self.chooser.choice(["revision", "time"]), *self.come_back(), "write", *afterwards]

    def mounts_return(self) -> list[str]:
        return [*each("unmount", self.members), *self.come_back(), self.chooser.choice(["audit", "audit", "write"]),
                *each("remount", self.members), *each("start", self.shuffled())]

    def revert(self) -> list[str]:
        meanwhile = self.chooser.choice([list, self.full_restart, self.outlast_retention, self.lose_everything])()
        how = self.maybe(["forced"]) if len(self.members) == 1 else []
        return ["copy-volumes", *each("start", self.members), "write", *meanwhile, "audit", " ".join(["revert-volumes", *how]), *each("start", self.shuffled()),
                *["write"] * self.chooser.choice([0, 1, 8])]

    def outlast_retention(self) -> list[str]:
        return ["schedule short", *self.full_restart(), "outlast", "spot-audit", "schedule long", *self.full_restart()]

    def lifecycle_rule(self) -> list[str]:
        return ["lifecycle " + self.chooser.choice(LIFECYCLE_RULES), *self.chooser.choice([list, list, self.full_restart, self.lose_everything])()]

    def damage_older_part(self) -> list[str]:
        return ["age", "damage " + self.chooser.choice(DAMAGES), *self.chooser.choice([list, list, self.full_restart])(), "audit"]

    def replace_members(self) -> list[str]:
        """No member is left that has seen the history begin.  A snapshot may date from before that."""
        if len(self.members) > 1:
            steps = [step for name in self.shuffled() for step in ("wipe " + name, "start " + name, "audit", *self.maybe(["snapshot"]))]
        else:
            new = self.chooser.choice([name for name in MACHINES if name not in self.members])
            steps = ["copy-token %s %s" % (new, self.members[0]), *self.resize_to(sorted([*self.members, new])), "audit", *self.maybe(["snapshot"]), *self.resize_to([new])]
        return ["snapshot", *steps, *self.read_archive()]

    def second_cluster(self) -> list[str]:
        return ["stage " + self.chooser.choice(["empty", "empty", "data", "clone"]), "write", *self.maybe(["crash staging"])]

    def second_cluster_during_outage(self) -> list[str]:
        return [*self.halt(self.members), *self.second_cluster(), *each("start", self.members)]

    def wrong_clock(self) -> list[str]:
        names = self.chooser.choice([[self.one()], self.members])
        return [*each("clock", names, self.chooser.choice(["ahead", "behind"])),
                *self.chooser.choice([self.full_restart, self.lose_everything, self.outlast_retention])(), *self.maybe(each("clock", names, "right"))]

    def wrong_key(self) -> list[str]:
        names = self.chooser.choice([[self.one()], self.members])
        return [*each("key", names, "wrong"), *self.chooser.choice([list, self.full_restart, self.lose_everything])(), "audit", *each("key", names, "right")]


class KeyProcedures(Procedures):
    """Each situation in which an honest member could lack a proof of the peer key, and strangers."""

    def admit(self) -> list[str]:
        return ["admit"] * (self.is_auto and "password" in self.setup and not {"tls", "trusted-network"} & self.setup.keys())

    def replace(self, name: str) -> list[str]:
        return ["wipe " + name, *self.rejoin([name]), *self.admit(), "write"]

    def new_member(self) -> list[str]:
        return self.replace(self.one())

    def miss_all_changes(self) -> list[str]:
        """A fourth member keeps the quorum while the other two get new IDs."""
        members, (absent, *rest) = self.members, self.shuffled()
        return ["stop " + absent, *self.resize_to(MACHINES), "write", *(step for name in rest for step in self.replace(name)), "start " + absent, "write",
                "reunite", *self.resize_to(members)]

    def repair(self) -> list[str]:
        name = self.one()
        return ["lose-files %s %s" % (name, self.chooser.choice(["wal", "data", "state,data", "state,data", "key,data", "key,wal"])), "start " + name]

    def one_way_firewall(self) -> list[str]:
        name = self.one()
        return ["stop " + name, "start-one-way " + name, "write", "reunite", "stop " + name, "start " + name]

    def with_standby(self) -> list[str]:
        return ["follow", "write", "compare"]

    def meet_stranger(self) -> list[str]:
        name = self.one()
        return ["stranger %s %s" % (name, self.chooser.choice(STRANGERS)), "start " + name]

    def introduce_key(self) -> list[str]:
        """An upgrade, perhaps rolled back on one member.  One may miss the key, and one be reverted to before it."""
        returned, absent, reverted = self.one(), self.one(), self.one()
        steps = [step for name in self.shuffled() for step in ("stop " + name, "start " + name, "write")]
        steps += self.maybe(["stop " + returned, "start-old " + returned, "write", "stop " + returned, "start " + returned])
        steps += ["stop " + reverted, "copy-before-key " + reverted, "start " + reverted, "write"]
        missed = ["miss-upgrade " + absent, *self.chooser.choice([list, self.repair, self.force_running])(), "write", "start " + absent]
        return steps + self.maybe(missed) + ["finish-upgrade", "write", "reunite", *self.maybe(["revert-before-key " + reverted, *self.admit(), "write"])]


def generate_for_key(chooser: random.Random, has_old: bool) -> Plan:
    setup = {"members": "3", "state": chooser.choice(["auto", "auto", "new"]), "hash-check": "yes"}
    for option, value, chance, applies in (("password", "flag", 0.6, True), ("from", "old", 0.4, has_old), ("standby", "yes", 0.15, True),
                                           ("witness", "yes", 0.15, True), ("trusted-network", "yes", 0.3, True)):
        if chooser.random() < chance and applies:
            setup[option] = value
    if "from" in setup:
        setup.pop("witness", None)
    if "password" not in setup:
        setup.pop("trusted-network", None)
    names = ["new_member", "move", "one_way_firewall", "force_running", "force_stopped", "restore", "meet_stranger"] + ["with_standby"] * 2 * ("standby" in setup)
    if "witness" in setup:
        setup["members"] = "2"
        names += ["witness_outage", "serve_alone_in_turn"]
    else:
        names += ["repair", "repair", "miss_all_changes"]
    procedures = KeyProcedures(chooser, setup)
    steps = procedures.introduce_key() if "from" in setup else []
    for _ in range(KEY_ROUNDS):
        first, second = (getattr(procedures, name)() for name in chooser.sample(names, 2))
        steps += [*interleave(chooser, first, second), *procedures.admit(), "write", "reunite", *procedures.meet_stranger(), "write"]
        steps += procedures.maybe(["obey %d" % chooser.randrange(6), "write"])
    return Plan(setup, steps + each("start", procedures.members) + ["recover " + ",".join(procedures.members), *procedures.admit(), "write", "reunite"])


def choose_setup(chooser: random.Random, has_etcd: bool, has_old: bool) -> dict[str, str]:
    setup = {"members": chooser.choice("1333"), "state": chooser.choice(["auto", "auto", "new"])}
    # All draws happen in any case, so that a missing program changes no other seed.
    origin = chooser.choice(["etcd", "old", "", "", ""])
    if origin == "etcd" and has_etcd or origin == "old" and has_old:
        setup["from"] = origin
    for option, chance in (("archive", 0.3), ("standby", 0.2), ("config", 0.2), ("slow-transfer", 0.6 * (origin == "etcd"))):
        if chooser.random() < chance:
            setup[option] = "yes"
    source = chooser.choice(PASSWORD_SOURCES)
    if chooser.random() < 0.25 and not origin:
        setup["password"] = source
        if source == "config" or chooser.random() < 0.5:
            setup["config"] = "yes"
    for option, chance, applies in (("tls", 0.4, not origin), ("witness", 0.25, not origin), ("forbid-bootstrap", 0.25, True),
                                    ("members-file", 0.4, not origin and setup["state"] == "auto")):
        if chooser.random() < chance and applies:
            setup[option] = "yes"
    if "witness" in setup:
        setup["members"] = "2"
    return setup


def choose_procedures(chooser: random.Random, setup: dict[str, str]) -> list[str]:
    """Swarm testing: a few procedures that recur reach deeper states than a mix of all."""
    names = ["restart", "power_failure", "lose_volume", "lose_volume", "lose_volumes", "boot_without_volume", "replace_by_hand", "rehearse",
             "force_by_flag", "force_running", "force_stopped", "restore", "resize", "move", "overlapping_restarts", "reinstall_in_turn"]
    if "tls" in setup:
        names += ["bad_renewal"] * 8
    if "witness" in setup:
        names += ["witness_outage", "replace_witness", "serve_alone_in_turn"] * 3
    if "members-file" in setup:
        names += ["resize", "overlapping_restarts"] * 2
    if setup["members"] == "2":
        names += ["force_twice"] * 4
    if setup["members"] == "1":
        names += ["resize"] * 4
    if setup["state"] == "auto":
        names += ["declare_with_typo", "rehearse"]
    if "archive" in setup:
        names += ["long_outage"] * 3 + ["archive_outage"]
    if "standby" in setup:
        names += ["promote_standby", "restore"] * 2
    if setup.get("from") == "etcd":
        names += ["undo_takeover", "lose_volume"] * 3
    return chooser.sample(names, chooser.randint(2, 4))


def with_mistakes(chooser: random.Random, steps: list[str], rate: float) -> list[str]:
    return [step for step in steps for _ in range(chooser.choices([0, 2, 1], [rate, rate / 2, 1])[0])]


def interleave(chooser: random.Random, first: list[str], second: list[str]) -> list[str]:
    """The second procedure interrupts the first."""
    at = chooser.randint(0, len(first))
    return first[:at] + second + first[at:]


def is_archive_seed(seed: int) -> bool:
    return seed % 10 >= 7


def choose_archive_setup(chooser: random.Random, has_rclone: bool, has_old: bool) -> dict[str, str]:
    kind = chooser.choice(["yes", "command", "bucket", "bucket", "crypt"])
    setup = {"members": chooser.choice("113"), "state": "auto", "archive": kind if has_rclone else "yes"}
    if setup["archive"] in ("bucket", "crypt"):
        setup.update(chooser.choices([{"auto-restore": "yes"}, {"new-tokens": "yes"}, {}], [6, 3, 1])[0])
    for option, value, applies in (("small-backlog", "yes", True), ("snap-db", "yes", True), ("from", "old", has_old)):
        if chooser.random() < 0.2 and applies:
            setup[option] = value
    return setup


def choose_archive_procedures(setup: dict[str, str]) -> list[str]:
    names = ["lose_everything", "archive_outage", "power_failure", "replace_members"] + ["lose_volume", "long_outage"] * (setup["members"] == "3")
    # No member can notice what happens to a command's files.
    if setup["archive"] == "command":
        return names + ["lose_everything", "replace_members", "restore", "restore", "force_by_flag", "mounts_return"]
    names += ["outlast_retention", "damage_older_part"]
    # Rivals with different tokens would be different clusters, of which a command must name one.
    if "new-tokens" in setup:
        return names + ["lose_everything"] * 4
    names += ["revert", "lifecycle_rule"] * 2 + ["damage_older_part", "mounts_return", "wrong_clock", "force_by_flag"] + ["lose_volumes"] * (setup["members"] == "3")
    if setup["archive"] != "yes":
        names += ["second_cluster", "second_cluster", "second_cluster_during_outage", "mounts_return"] + ["wrong_key"] * 5 * (setup["archive"] == "crypt")
    return names + ["restore_to_target"] * 4 * ("auto-restore" in setup)


def generate_for_archive(chooser: random.Random, has_rclone: bool, has_old: bool) -> Plan:
    setup = choose_archive_setup(chooser, has_rclone, has_old)
    procedures, mistake_rate = Procedures(chooser, setup), chooser.choice([0, 0, 0.1]) * ("new-tokens" not in setup)
    steps = (["snapshot", *procedures.upgrade()] if "from" in setup else []) + ["audit"]
    steps += procedures.maybe(["rewind " + chooser.choice(["gap", "level", "time"])])
    for name in chooser.choices(choose_archive_procedures(setup), k=ARCHIVE_PROCEDURES):
        steps += with_mistakes(chooser, procedures.steps_of(name), mistake_rate)
        steps += chooser.choice([["audit"], ["audit"], ["write", "spot-audit"], ["write"]])
        recover = "recover " + ",".join(procedures.members)
        steps += chooser.choice([[], ["obey %d" % chooser.randrange(6), "write"], [recover]])
    return Plan(setup, steps + [recover] * (steps[-1] != recover) + ["audit", *procedures.read_archive()])


def generate(seed: int, has_etcd: bool, has_old: bool, has_rclone: bool) -> Plan:
    if seed % 10 == 5:
        return generate_for_key(random.Random(seed), has_old)
    chooser = random.Random(seed)
    # It has its own generator, so that it changes no step of a seed.
    distance = {"revision-skip": "1000000"} if random.Random("revision-skip %d" % seed).random() < 0.25 else {}
    # It is longer than any clock is wrong, so the checks of old revisions still hold.
    retention = {"retention": "720h"} if random.Random("retention %d" % seed).random() < 0.25 else {}
    if is_archive_seed(seed):
        plan = generate_for_archive(chooser, has_rclone, has_old)
        return Plan(plan.setup | retention | ({} if "from" in plan.setup else distance), plan.steps)
    setup = choose_setup(chooser, has_etcd, has_old) | retention
    if setup.get("from") != "old":
        setup |= distance
    if seed % 2 and "from" not in setup:            # not a draw, which would change the seed's steps
        setup["strict-security"] = "yes"
    if seed % 10 == 6 and setup["members"] == "3" and "from" not in setup:
        setup["members"] = "2"
    if seed % 3 and "password" in setup:
        setup["jwt"] = "yes"
    if seed % 4 < 2 and "password" in setup and "tls" not in setup:
        setup["trusted-network"] = "yes"
    if "standby" in setup and has_rclone:
        setup["standby"] = "archived"
    enabled = choose_procedures(chooser, setup)
    procedures = Procedures(chooser, setup)
    mistake_rate, obedience = chooser.choice([0, 0.05, 0.15]), chooser.choice([0.3, 1])
    checks = KeyProcedures(chooser, setup).admit() + ["write"] + ["audit"] * ("archive" in setup) + ["compare"] * ("standby" in setup)

    steps = procedures.take_over() if setup.get("from") == "etcd" else procedures.upgrade() if "from" in setup else []
    steps += ["follow"] * ("standby" in setup) + ["audit"] * ("archive" in setup)
    while len(steps) < STEPS:
        part = procedures.steps_of(chooser.choice(enabled))
        if chooser.random() < 0.3:
            part = interleave(chooser, part, getattr(procedures, chooser.choice(enabled))())
        steps += with_mistakes(chooser, part, mistake_rate) + checks
        if chooser.random() < obedience:
            steps += ["obey %d" % chooser.randrange(6), "write"]
    # It has its own generator, so that it changes no other step of a seed.
    steps = interleave(random.Random("undelete %d" % seed), steps, ["undelete"])
    return Plan(setup, steps + each("start", procedures.members) + ["obey %d" % chooser.randrange(6), "recover " + ",".join(procedures.members)] +
                checks + procedures.read_archive())
