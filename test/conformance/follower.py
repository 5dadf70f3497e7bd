"""Hold recorded conversations with a follower of three members, and say where its answers differ from those recorded.

README.md beside this file describes how each step is carried out. follower-exceptions lists what differs because there are three
members; what is listed and does not differ is a failure too.

test/conformance/follower.py
"""
from __future__ import annotations

import collections, http.client, os, re, signal
from collections.abc import Callable
from typing import Any

import pytest

import vectors
from cluster import Cluster, Member
from node import Client, check, error_of, free_ports, wait_until

FLAGS = ["--log-level=error", "--quota-mode=etcd", "--wal-segment-size=1MiB",
         "--heartbeat-interval=100", "--election-timeout=1000"]         # as recorded: waits depend on them
# Some recordings set 100 ms to allow leases of 1 s.  Any timeout up to 666 ms does that, and 100 ms would cause elections.
SAME_MINIMUM_TTL = {"--heartbeat-interval=10": "--heartbeat-interval=50", "--election-timeout=100": "--election-timeout=600"}
NEVER_SECONDS = 30              # how long a step waits for a recorded response that three members must not give
SMOKE = "kv-put-ignore"
LISTED = re.compile(r"(\S+)\s+([\d,-]+)\s+([A-Z]+-\d+)\s+(\S.*)$")


class Follower:
    """What a conversation is held with, for vectors.run: the first of three members. It follows, for the others are started before
    it. peer_flags: certificates; flags: of the conversation; changes_members: whether it does."""

    def __init__(self, program: str, peer_flags: list[str], flags: list[str], changes_members: bool) -> None:
        self.cluster = Cluster(program, 3, None, peer_flags + FLAGS, scheme="https", names=["default", "second", "third"])
        self.members = list(self.cluster.members.values())
        self.tested = self.members[0]
        self.client, self.channel, self.ids, self.leader, self.printed = self.tested.client, None, {}, None, []
        self.is_steady, self.ended = True, []
        extra = free_ports(len(self.members))
        for m, port in zip(self.members, extra):
            m.flags += [SAME_MINIMUM_TTL.get(f, f).format(extra=port) for f in flags]
        self.extra = extra[0]
        try:
            self.start()
            if changes_members:
                self.wait_connected()
        except BaseException:
            self.remove()
            raise

    def start(self) -> None:
        self.cluster.start(self.members[1:])
        self.cluster.start([self.tested])
        self.ids = self.ids or {m: m.status(vectors.PATIENCE).header.member_id for m in self.members}
        self.leader = wait_until(self.another_leads, "another member leads", vectors.SLOW_DISK)
        self.channel = vectors.channel_to(self.client)

    def names(self) -> dict[str, str]:
        return vectors.named_urls(self.tested.peer, self.extra)

    def who_leads(self) -> Member | None:
        """Of the others; None: none of them."""
        for m in self.members[1:]:
            try:
                if m.metrics()["etcd_server_is_leader"]:
                    return m
            except (OSError, http.client.HTTPException):
                pass
        return None

    def another_leads(self) -> Member | None:
        """If the others stood still, the tested one may have been elected.  Then it starts once more."""
        leader = self.who_leads()
        if leader is None and self.tested.metrics()["etcd_server_is_leader"]:
            self.tested.stop(signal.SIGKILL)
            self.cluster.start([self.tested])
        return leader

    def wait_connected(self) -> None:
        """Until members can be added: all have been connected for 5 s (CLUSTER-21). What is asked for is refused in any case."""
        client = Client(self.tested.endpoint)
        request = client.message("MemberAddRequest", isLearner=True, peerURLs=["https://127.0.0.1:%d" % self.tested.peer])
        wait_until(lambda: "already exists" in error_of(client.call, "Cluster/MemberAdd", request)[1], "members can be added", every=0.2)
        client.close()

    def alone(self, members: list[Any], number: Callable[[Any], int]) -> list[Any]:
        """The list without the other two, which have to be in it; number: gives the id of one."""
        others = {self.ids[m] for m in self.members[1:]}
        rest = [m for m in members if number(m) not in others]
        return rest if len(members) - len(rest) == len(others) else members

    def defragment_others(self) -> None:
        """What was the whole cluster has become smaller.  The others would be over their quotas again a moment later (QUOTA-6)."""
        for m in self.members[1:]:
            client = Client(m.endpoint)
            error_of(client.call, "Maintenance/Defragment", client.message("DefragmentRequest"))        # who needs rights for it has none
            client.close()

    def present(self, answer: Any) -> None:
        """As the one server of a recording would have given it: no other member is listed, and who answers leads."""
        if type(answer).__name__ == "DefragmentResponse":
            self.defragment_others()
        own, leader = self.ids[self.tested], self.ids[self.leader]
        if isinstance(answer, dict):
            if "members" in answer:
                answer["members"] = self.alone(answer["members"], lambda m: int(m["ID"]))
            if answer.get("leader") == str(leader):
                answer["leader"] = str(own)
            return
        fields = [f.name for f in answer.DESCRIPTOR.fields] if hasattr(answer, "DESCRIPTOR") else []
        if "members" in fields:
            members = self.alone(list(answer.members), lambda m: m.ID)
            del answer.members[:]
            answer.members.extend(members)
        if "leader" in fields and answer.leader == leader:
            answer.leader = own

    def gone(self, seconds: float) -> bool:
        """Whether the tested member ends within this time."""
        return vectors.ends(self.tested.process, seconds)

    def look(self) -> None:
        """Before the members are stopped: has one ended, has another leader been elected?"""
        self.ended += [m.name for m in self.members if m.process is not None and m.process.poll() is not None]
        self.is_steady = self.is_steady and (bool(self.ended) or self.who_leads() is self.leader)

    def stop(self, number: int) -> None:
        self.look()
        self.channel.close()
        for m in self.members:
            m.send(number)
        for m in self.members:
            m.stop(number)

    def remove(self) -> None:
        if self.channel:
            self.look()
            self.channel.close()
        self.printed = ["%s printed: %s" % (m.name, line) for m in self.members for line in m.log()]
        # The verdict comes later, so the files stay in the test's directory.
        for m in self.members:
            m.remove()


# ---- what is expected to differ --------------------------------------------------------------------------------

class Exceptions:
    """The steps of a conversation whose answers have to differ, and the one from which on nothing is compared (None: none)."""

    def __init__(self) -> None:
        self.steps: set[int] = set()
        self.last: int | None = None

    def add(self, steps: str) -> None:
        for part in steps.split(","):
            self.steps.add(int(part.rstrip("-")))
            if part.endswith("-"):
                self.last = int(part[:-1])

    def applied_to(self, steps: list[dict[str, Any]]) -> list[dict[str, Any]]:
        if self.last is None:
            return steps
        last = {"timeout": NEVER_SECONDS, **steps[self.last - 1]}
        if "recv" in last:
            last["recv"] = {"timeout": NEVER_SECONDS, **last["recv"]}
        return steps[:self.last - 1] + [last]

    def judge(self, diffs: list[tuple[int, str]]) -> list[tuple[int, str]]:
        """The differences that are not listed, and as such those listed that are none."""
        found = {number for number, _ in diffs}
        left = [d for d in diffs if d[0] not in self.steps]
        return left + [(n, "is listed in follower-exceptions, but is as recorded") for n in sorted(self.steps - found)]


def read_exceptions(path: str) -> dict[str, Exceptions]:
    found = collections.defaultdict(Exceptions)
    for line in open(path):
        if line.strip() and not line.startswith("#"):
            match = LISTED.match(line)
            check(match, "%s: no rule, or no reason: %s" % (path, line))
            found[match.group(1)].add(match.group(2))
    return found


# ---- all of them -----------------------------------------------------------------------------------------------

def changes_members(scenario: dict[str, Any]) -> bool:
    changes = ("Cluster/MemberAdd", "Cluster/MemberRemove", "POST /v3/cluster/member/add", "POST /v3/cluster/member/remove")
    return any(step.get("call", step.get("http")) in changes for step in scenario["steps"])


def conversations():
    """The gate runs a tenth of them, and so do the sanitizers."""
    for number, scenario in enumerate(vectors.listed("node.list", "cluster.list")):
        marks = ["smoke" if scenario["name"] == SMOKE else "slow" if number % 10 == 2 else "long"] + ["busy"] * ("timed" in scenario)
        yield pytest.param(scenario, id=scenario["name"], marks=[getattr(pytest.mark, name) for name in marks])


@pytest.fixture
def exceptions():
    return read_exceptions(os.path.join(vectors.HERE, "follower-exceptions"))


@pytest.mark.smoke
def test_exceptions_name_conversations(exceptions):
    unknown = set(exceptions) - {s["name"] for s in vectors.listed("node.list", "cluster.list")}
    check(not unknown, "follower-exceptions: no such conversation: %s" % " ".join(sorted(unknown)))


@pytest.mark.parametrize("scenario", list(conversations()))
def test_follower(program, authority, exceptions, scenario):
    cert, key = authority.issue("member", ip="127.0.0.1")
    peer_flags = ["--peer-cert-file=" + cert, "--peer-key-file=" + key, "--peer-trusted-ca-file=" + authority.cert, "--peer-client-cert-auth"]
    listed, followers = exceptions[scenario["name"]], []

    def serve(flags):
        followers.append(Follower(program, peer_flags, flags, changes_members(scenario)))
        return followers[0]
    print("rules: " + " ".join(scenario.get("rules", [])))
    _, diffs = vectors.run(dict(scenario, steps=listed.applied_to(scenario["steps"])), serve, keep_going=True)
    for f in followers:
        diffs += [(0, line) for line in f.printed]
        if not f.is_steady:
            diffs.append((0, "another leader was elected"))
        if f.ended and not listed.last:
            diffs.append((0, "%s ended" % ", ".join(f.ended)))
    vectors.require_same(listed.judge(diffs))
