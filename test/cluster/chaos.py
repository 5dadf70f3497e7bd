"""Makes one fault after the other in a cluster of three members, or of two and a witness, while clients use all of them.  Then checks the whole history.

Every kind of fault comes at least once, and at least once so that it is felt.  While a fault lasts only safety is demanded; after
it a write through every member succeeds.  At the end: the history is linearizable in the order that the server's own
log gives; the search agrees on each short group of keys; HashKV is the same on all members.

The choices repeat with the seed, the timing of the processes does not.  A history that is judged bad is left in the test's directory;
"python3 linear.py FILE" checks it again.

test/cluster/chaos.py
"""
from __future__ import annotations

import collections
import os
import random
import tempfile
import threading
import time

import pytest

from cluster import ELECTION_MS, Cluster
from faults import ANY_SERVER, Fault, Links, Plan, Scene, lengths
from history import keys_of, save
from linear import check_history
from node import Client, check
from order import by_dump, by_range, by_watch, same
from rusdfaults import INJECTED, PROCESSES
from wgl import Undecided, Values, linearizable
from witnesses import Witness, give_witness, wait_well
from workload import Group, Workload, common_prefix

pytestmark = pytest.mark.busy

CLIENTS = 4                     # per member
LASTS = (1.3, 2.0)              # seconds of a fault: an election timeout is drawn between 0.5 and 1 s
ROUNDS_MOST = 10                # times that a kind is tried until it is felt


def killing(witness: Witness) -> type[Fault]:
    class KillWitness(Fault):
        """The witness is killed, and starts again with what it has on its disk."""
        kind = "kill-witness"

        def begin(self) -> None:
            witness.kill()

        def end(self) -> None:
            witness.start()

        def felt(self) -> str | None:
            return "started again"
    return KillWitness


class Run:
    """One run: rounds of faults, then the judgement."""

    def __init__(self, cluster: Cluster, witness: Witness | None, kinds: list[type[Fault]], args: Plan, waldump: str | None) -> None:
        self.cluster, self.witness, self.kinds, self.args, self.chooser = cluster, witness, kinds, args, random.Random(args.seed)
        self.workload = Workload(cluster, self.chooser.getrandbits(64), CLIENTS)
        self.scene = Scene(cluster, self.workload, self.chooser)
        self.done, self.felt, self.slowest, self.groups = collections.Counter(), collections.Counter(), (0.0, ""), []
        self.clock = threading.Event()          # never set: faults last for a time
        self.log, self.last = None, 0
        self.dump = waldump

    def form(self) -> None:
        self.cluster.start()
        self.cluster.wait_leader()
        self.cluster.all_write(b"probe/0")
        if self.witness is not None:
            give_witness(self.cluster, self.witness.url)
            wait_well(self.cluster)

    # ---- faults ----

    def next(self) -> list[type[Fault]]:
        """Chooses the next fault.  Sometimes it is two: one of the links, and another one."""
        left = [k for k in self.kinds if not self.felt[k] and self.done[k] < ROUNDS_MOST] or self.kinds
        first, second = self.chooser.choice(left), self.chooser.choice(left)
        if self.chooser.random() < 0.5 and issubclass(first, Links) != issubclass(second, Links):
            return [first, second]
        return [first]

    def rounds(self) -> None:
        self.workload.start()
        end, number = time.monotonic() + self.args.seconds, 0
        try:
            while time.monotonic() < end or any(not self.felt[k] and self.done[k] < ROUNDS_MOST for k in self.kinds):
                number += 1
                self.round(number, [kind(self.scene) for kind in self.next()])
        finally:
            self.workload.stop()
        check(not self.workload.crashed, "clients ended: %s" % self.workload.crashed)

    def round(self, number: int, faults: list[Fault]) -> None:
        names = " and ".join(map(str, faults))
        print("# round %d: %s" % (number, names), flush=True)
        group = self.workload.group = Group(number)
        self.groups.append(group)
        begun = []
        try:
            for fault in faults:
                begun.append(fault)
                fault.begin()
            self.clock.wait(self.chooser.uniform(*LASTS))
        finally:
            # Links first: fail-log waits for a WAL sync, and an isolated member may never make one.
            for fault in sorted(begun, key=lambda fault: not isinstance(fault, Links)):
                fault.end()
        began = time.monotonic()
        self.cluster.all_write(b"probe/%d" % (number % 4))
        took = time.monotonic() - began
        self.slowest = max(self.slowest, (took, names))
        for fault in faults:
            self.done[type(fault)] += 1
            self.felt[type(fault)] += fault.felt() is not None
        print("#   healed in %.2f s; felt: %s" % (took, [f.felt() for f in faults]), flush=True)
        self.clean(group)

    def clean(self, group: Group) -> None:
        """Deletes the keys of a group that is full, so that the state stays small."""
        group.left = 0
        client = Client(self.cluster.members[self.scene.names()[0]].endpoint)
        for key in group.keys:
            self.workload.delete(client, self.scene.names()[0], key)
        client.close()

    def all_felt(self) -> None:
        missing = sorted(k.kind for k in self.kinds if not self.felt[k])
        check(not missing, "these faults had no effect: %s" % ", ".join(missing))

    # ---- the judgement ----

    def history(self) -> None:
        """Returns the revisions in their order, read from one member.  For etcd, which has no tool for its log, watches from the beginning
        tell the same."""
        clients = [Client(m.endpoint) for m in self.cluster.members.values()]
        try:
            self.last = clients[0].range(b"x", count_only=True).header.revision
            self.log = by_range(self.chooser.choice(clients), self.last)
            if self.dump is None:
                same(self.log, by_watch(self.chooser.choice(clients), self.last), ("reads", "watch"))
        finally:
            for c in clients:
                c.close()

    def dumped(self) -> None:
        """Checks that each member's log on disk holds the same history."""
        check(self.log is not None, "there is no history to compare with")
        # Only a later batch tells that an entry is committed.
        self.cluster.all_write(b"probe/last")
        self.cluster.all_write(b"probe/last")
        whole = 0
        for m in self.cluster.members.values():
            m.stop()
        for name, m in self.cluster.members.items():
            log = by_dump(self.dump, m.data, self.last)
            if log is not None:
                same(self.log, log, ("reads", "the log of " + name))
                whole += 1
        check(whole > 0, "no member has a whole log")

    def linear(self) -> None:
        """Checks the whole history, in the order of the log."""
        check(self.log is not None, "there is no history to judge")
        found = check_history(self.workload.ops, self.log)
        if found:
            path = os.path.join(tempfile.gettempdir(), "history.json")
            save(path, self.workload.ops, self.log)
            check(False, "%d findings; the history is in %s\n%s" % (len(found), path, "\n".join("%s: %s" % f for f in found[:10])))

    def searched(self) -> None:
        """Checks each short group by search, without the log."""
        groups, undecided = collections.defaultdict(list), 0
        for op in self.workload.ops:
            prefix = common_prefix(keys_of(op))
            if prefix.startswith("s"):
                groups[prefix.split("/")[0]].append(op)
        for name, ops in sorted(groups.items()):
            try:
                check(linearizable(ops, Values()), "no order explains group %s:\n%s" % (name, "\n".join(map(str, sorted(ops, key=lambda op: op.start)))))
            except Undecided:
                undecided += 1
        print("# %d short groups, %d operations, %d undecided" % (len(groups), sum(map(len, groups.values())), undecided))
        check(groups and undecided * 2 < len(groups), "%d short groups, %d undecided" % (len(groups), undecided))

    def summary(self) -> None:
        outcomes = collections.Counter(op.outcome for op in self.workload.ops)
        print("# %d operations: %s" % (len(self.workload.ops), ", ".join("%s %d" % x for x in sorted(outcomes.items()))))
        print("# faults (felt): %s" % ", ".join("%s %d (%d)" % (k.kind, self.done[k], self.felt[k]) for k in self.kinds))
        print("# slowest to heal: %.2f s after %s" % self.slowest)
        for text, count in sorted(self.workload.errors.items(), key=lambda x: -x[1])[:12]:
            print("#   %6d  %s" % (count, text))
        stray = [link for link in self.cluster.router.counts() if "?" in link]
        if stray:
            print("# the router did not know who called: %s" % stray)
        check(outcomes["ok"] > 10 * self.args.seconds and outcomes["failed"] > 0, "too little was done: %s" % dict(outcomes))


def run_chaos(server, plan, kinds, witness=None, waldump=None):
    flags = ["--wal-keep-all", "--wal-segment-size=1MiB", "--max-request-bytes=100000", "--checkpoint-interval=300ms"] if is_rusd(server) else []
    with Cluster(server, 2 if witness else 3, plan.seed, flags, election_ms=ELECTION_MS) as cluster:
        run = Run(cluster, witness, kinds, plan, waldump)
        run.form()
        run.rounds()
        run.history()
        run.linear()
        run.searched()
        cluster.hashes_agree()
        if waldump:
            run.dumped()
        run.summary()
        run.all_felt()


def is_rusd(server):
    return "rusd" in os.path.basename(server)


@pytest.mark.inject
@pytest.mark.parametrize("tier", lengths("smoke", "slow", "long"))
def test_three_members(server, waldump, seed, tier):
    plan, rusd = Plan(tier, seed), is_rusd(server)
    run_chaos(server, plan, plan.select(ANY_SERVER + (PROCESSES + INJECTED if rusd else [])), waldump=waldump if rusd else None)


@pytest.mark.parametrize("tier", lengths("smoke", "slow", "long"))
def test_two_members_and_a_witness(server, build, seed, tier):
    if not is_rusd(server):
        pytest.skip("only rusd has witnesses")
    plan = Plan(tier, seed)
    with Witness(build + "/rusd_witness") as witness:
        run_chaos(server, plan, plan.select(ANY_SERVER + PROCESSES) + [killing(witness)], witness)
