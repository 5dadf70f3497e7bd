"""Three members and a learner, as a server that vectors.run holds a conversation with.  A step says by "at" whom it asks: 0 to 2, or 3, the learner.

test/conformance/trio.py
"""
from __future__ import annotations

import signal
import subprocess
from typing import Any

import grpc
import vectors
from cluster import ELECTION_MS, Cluster, Member
from node import Client, change_members, free_ports, wait_until


class Place:
    """One member."""

    def __init__(self, trio: Trio, member: Member) -> None:
        self.trio, self.member, self.client, self.is_away = trio, member, member.client, False
        self.channel = vectors.channel_to(self.client)

    def present(self, answer: Any) -> None:
        """An answer is compared as it is."""

    def leave(self) -> None:
        """It is killed.  Who led the others is followed by the first of them."""
        led, self.is_away = self.trio.leader() is self, True
        self.member.stop(signal.SIGKILL)
        if led:
            next(place for place in self.trio.places if place.is_there()).lead()

    def come(self) -> None:
        self.member.start()
        self.is_away = False

    def is_there(self) -> bool:
        return self.member.process is not None and self.member.process.poll() is None

    def lead(self) -> None:
        """Makes it the leader, and returns when all know it."""
        wait_until(self.leads, "%s leads" % self.member.name, every=0.05)

    def leads(self) -> bool:
        leader = self.trio.leader()
        if leader is None or leader is self:
            return leader is self
        client = Client(leader.member.endpoint)
        try:
            client.call("Maintenance/MoveLeader", client.message("MoveLeaderRequest", targetID=self.trio.ids[self]), timeout=2)
        except grpc.RpcError:
            pass                # it leads no more, or the other one is not ready yet
        finally:
            client.close()
        return False


class Trio:
    def __init__(self, program: str, flags: list[str]) -> None:
        self.cluster = Cluster(program, 3, None, flags, election_ms=ELECTION_MS)
        try:
            self.cluster.start()
            self.cluster.wait_leader()
            self.add_learner(program, flags)
            self.places = [Place(self, member) for member in self.cluster.members.values()]
            self.ids = {place: place.member.told_status().header.member_id for place in self.places}
            self.channel = self.places[0].channel           # the first is asked by steps that do not say whom
            self.places[0].lead()
        except BaseException:
            self.remove()
            raise

    def add_learner(self, program: str, flags: list[str]) -> None:
        first, ports = self.cluster.members["m0"], free_ports(2)
        client = Client(first.endpoint)
        change_members(client, "MemberAdd", client.message("MemberAddRequest", isLearner=True, peerURLs=["http://127.0.0.1:%d" % ports[1]]))
        client.close()
        learner = Member(program, "m3", self.cluster.directory + "/m3", ports, ports[1], {**first.everybody, "m3": ports[1]},
                         [*flags, "--initial-cluster-state=existing"], election_ms=ELECTION_MS)
        self.cluster.members["m3"] = learner
        learner.launch()
        wait_until(lambda: learner.told_status().isLearner, "the learner knows what it is", every=0.05)

    def leader(self) -> Place | None:
        """Whom all take for the leader."""
        told = {place.member.told_status().leader for place in self.places if place.is_there()}
        return next((place for place in self.places if told == {self.ids[place]}), None)

    def present(self, answer: Any) -> None:
        """An answer is compared as it is."""

    def names(self) -> dict[str, str]:
        return {"$m%d" % i: str(self.ids[place]) for i, place in enumerate(self.places)}

    def gone(self, seconds: float) -> bool:
        """Whether a member ends by itself within this time, of which each gets a part."""
        there = [place for place in self.places if not place.is_away]
        return any([vectors.ends(place.member.process, seconds / len(there)) for place in there])

    def processes(self) -> list[subprocess.Popen[bytes]]:
        return [member.process for member in self.cluster.members.values()]

    def remove(self) -> None:
        for place in getattr(self, "places", []):
            place.channel.close()
        self.cluster.__exit__(None, None, None)
