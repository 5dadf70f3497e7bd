"""Faults for a cluster.  Each kind knows how to begin, how to end, and how to tell whether it had an effect.

    fault = Kind(scene)         chooses its victim
    fault.begin()  ...  fault.end()
    fault.felt()                the effect that could be seen, or None: a fault without an effect tests nothing

test/cluster/faults.py
"""
from __future__ import annotations

import os
import random
import signal
import time
from typing import Any, Protocol

import pytest

from cluster import Cluster
from history import Op
from node import children_of, kill_together, send
from tiers import TIERS, tier_marks

Rule = tuple[str, str, dict[str, Any]]
SECONDS = {"smoke": 5, "slow": 10, "long": 1800}       # at least: a run lasts until each kind has had its turn


def lengths(*tiers):
    """Returns the test parameter for Plan.  Sanitizers run the slow tier, because the smoke tier lacks most kinds of faults."""
    if os.environ.get("CHAOS"):
        return [pytest.param("slow", marks=[getattr(pytest.mark, tier) for tier in TIERS], id=os.environ["CHAOS"])]
    return [pytest.param(tier, marks=tier_marks(tier, tier == "slow")) for tier in tiers]


class Plan:
    """The duration of a run and its kinds of faults.  CHAOS=SECONDS and KINDS=KIND,... replace those of the tier."""

    def __init__(self, tier, seed):
        self.seconds = float(os.environ.get("CHAOS") or SECONDS[tier])
        self.only = os.environ.get("KINDS") or ("isolate,kill-node" if tier == "smoke" else None)
        self.seed = seed

    def select(self, kinds):
        return [kind for kind in kinds if self.only is None or kind.kind in self.only.split(",")]


class Clients(Protocol):
    lives: dict[str, int]
    ops: list[Op]


class Scene:
    """What the faults have to know of the cluster and its clients."""

    def __init__(self, cluster: Cluster, workload: Clients, chooser: random.Random) -> None:
        self.cluster, self.workload, self.chooser = cluster, workload, chooser
        self.jumped = {name: 0 for name in cluster.members}             # ms, in all

    def names(self) -> list[str]:
        return list(self.cluster.members)

    def victim(self) -> str:
        """Chooses a member, the leader half of the time."""
        leader = self.cluster.leader() if self.chooser.random() < 0.5 else None
        return leader or self.chooser.choice(self.names())

    def inject(self, name: str, *lines: str) -> None:
        """Writes the injections for a member, together with the jump of its clock so far.  Without lines, all others are off."""
        self.cluster.members[name].inject("\n".join(lines + ("clock-ahead=%d" % self.jumped[name],)))

    def live(self, name: str) -> None:
        """Counts the lives of a member.  An odd number means that it is being killed or started."""
        self.workload.lives[name] += 1


class Fault:
    def __init__(self, scene: Scene) -> None:
        self.scene, self.cluster, self.chooser = scene, scene.cluster, scene.chooser
        self.victim = scene.victim()
        self.member = self.cluster.members[self.victim]
        self.others = [n for n in scene.names() if n != self.victim]

    def begin(self) -> None:
        raise NotImplementedError

    def end(self) -> None:
        raise NotImplementedError

    def felt(self) -> str | None:
        raise NotImplementedError

    def __str__(self) -> str:
        return "%s %s" % (self.kind, self.victim)


# ---- links ----

class Links(Fault):
    """Router rules for some of the links."""

    def links(self) -> list[Rule]:
        """[(source, target, rule)]"""
        raise NotImplementedError

    def begin(self) -> None:
        self.rules = self.links()
        self.before = self.cluster.router.counts()
        for source, target, rule in self.rules:
            self.cluster.router.rule(source, target, **rule)

    def end(self) -> None:
        for source, target, _ in self.rules:
            self.cluster.router.rule(source, target)
        self.after = self.cluster.router.counts()

    def felt(self) -> str | None:
        number = 0
        for source, target, _ in self.rules:
            name = "%s>%s" % (source, target)
            for what in ("held", "reset", "delayed"):
                number += self.after.get(name, {}).get(what, 0) - self.before.get(name, {}).get(what, 0)
        return "%d bytes or connections" % number if number else None

    def both(self, rule: dict[str, Any]) -> list[Rule]:
        return [(self.victim, o, rule) for o in self.others] + [(o, self.victim, rule) for o in self.others]


class Isolate(Links):
    kind = "isolate"

    def links(self) -> list[Rule]:
        return self.both({"cut": "hold"})


class IsolateReset(Links):
    kind = "isolate-reset"

    def links(self) -> list[Rule]:
        return self.both({"cut": "reset"})


class Deaf(Links):
    """A member that receives nothing, but can send."""
    kind = "one-way-to"

    def links(self) -> list[Rule]:
        return [(o, self.victim, {"cut": "hold"}) for o in self.others]


class Mute(Links):
    kind = "one-way-from"

    def links(self) -> list[Rule]:
        return [(self.victim, o, {"cut": "hold"}) for o in self.others]


class OneLink(Links):
    """Two members cannot reach each other.  The third one reaches both."""
    kind = "one-link"

    def links(self) -> list[Rule]:
        other = self.chooser.choice(self.others)
        return [(self.victim, other, {"cut": "hold"}), (other, self.victim, {"cut": "hold"})]


class Apart(Links):
    """No member can reach another one."""
    kind = "all-apart"

    def links(self) -> list[Rule]:
        names = self.scene.names()
        return [(a, b, {"cut": "hold"}) for a in names for b in names if a != b]


class Delay(Links):
    """All links are slow."""
    kind = "delay"

    def links(self) -> list[Rule]:
        names = self.scene.names()
        return [(a, b, {"delay": self.chooser.uniform(0.005, 0.08), "jitter": 0.1}) for a in names for b in names if a != b]


class DelayOneWay(Links):
    """What one member sends arrives late: after more than an election timeout."""
    kind = "delay-one-way"

    def links(self) -> list[Rule]:
        return [(self.victim, o, {"delay": self.chooser.uniform(0.3, 0.9), "jitter": 0.2}) for o in self.others]


# ---- processes ----

def state_of(pid: int) -> str:
    """Returns the state of a process as one letter, as ps does; "-" if it has ended."""
    try:
        with open("/proc/%d/stat" % pid) as f:
            return f.read().rsplit(")", 1)[1].split()[0]
    except OSError:
        return "-"


class Stop(Fault):
    """SIGSTOP, and SIGCONT at the end."""

    def pids(self) -> list[int]:
        raise NotImplementedError

    def begin(self) -> None:
        self.stopped = self.pids()
        send(self.stopped, signal.SIGSTOP)
        self.began, self.during = time.monotonic(), None

    def look(self) -> str | None:
        """Returns an effect that can be seen while the fault lasts, or None."""
        raise NotImplementedError

    def end(self) -> None:
        if self.stopped and all(state_of(p) in "TZ-" for p in self.stopped):
            self.during = self.look()
        send(self.stopped, signal.SIGCONT)

    def felt(self) -> str | None:
        return self.during


class StopNode(Stop):
    kind = "stop-node"

    def pids(self) -> list[int]:
        send([self.member.pid], signal.SIGSTOP)         # so that the postmaster starts no new process
        return [self.member.pid] + children_of(self.member.pid)

    def look(self) -> str | None:
        return "it does not answer" if self.member.status(0.3) is None else None


class KillNode(Fault):
    """SIGKILL to all processes, then a new start."""
    kind = "kill-node"

    def victims(self) -> list[str]:
        return [self.victim]

    def begin(self) -> None:
        self.killed = [self.cluster.members[n] for n in self.victims()]
        for m in self.killed:
            self.scene.live(m.name)
        kill_together(self.killed, self.chooser)

    def end(self) -> None:
        self.pids = [m.process.pid for m in self.killed]
        for m in self.killed:
            m.launch()
        self.cluster.know()
        for m in self.killed:
            self.scene.live(m.name)

    def felt(self) -> str | None:
        return "started again" if all(m.process.pid not in self.pids for m in self.killed) else None


class KillAll(KillNode):
    """The whole cluster is killed at once."""
    kind = "kill-all"

    def victims(self) -> list[str]:
        return self.scene.names()


class MoveLeader(Fault):
    """This is no fault, but clients notice it: proposals are refused meanwhile (RAFT-33)."""
    kind = "move-leader"

    def begin(self) -> None:
        import grpc
        from node import Client
        self.moved = None
        leader = self.cluster.leader()
        if leader is None:
            return
        target = self.chooser.choice([n for n in self.scene.names() if n != leader])
        status = self.cluster.members[target].status()
        client = Client(self.cluster.members[leader].endpoint)
        try:
            client.call("Maintenance/MoveLeader", client.message("MoveLeaderRequest", targetID=status.header.member_id), 5)
            self.moved = "%s to %s" % (leader, target)
        except (grpc.RpcError, AttributeError):         # it has just lost the leadership, or the target does not run
            pass
        finally:
            client.close()

    def end(self) -> None:
        pass

    def felt(self) -> str | None:
        return self.moved


ANY_SERVER = [Isolate, IsolateReset, Deaf, Mute, OneLink, Apart, Delay, DelayOneWay, StopNode, KillNode, KillAll, MoveLeader]
