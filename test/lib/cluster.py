"""A cluster under test: members of rusd or etcd on loopback, whose links go through a router of the test.

    with Cluster(program, 3, seed) as cluster:
        cluster.start()
        cluster.router.rule("m0", "m1", cut="hold")

A member is a Node that the others know by an address of the router.  Everything is stopped by process id when the with
statement ends.

test/lib/cluster.py
"""
from __future__ import annotations

import collections
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Collection, Iterable, Sequence
from typing import Any

from node import PATIENCE, Client, Failure, Node, Tls, change_members, check, error_of, free_ports, has_failed, longer, wait_bootstrapped, wait_until
from router import Router

HEARTBEAT_MS = 50
# Election timeouts.  By default, no delay of a busy machine causes an election.  A leader that is killed or stopped is still replaced at once,
# because its connections close.
STEADY_MS = 5000
TIMERS_MS = 3000                # for tests that wait for a time derived from it: lease expiry, the request timeout, a stall
ELECTION_MS = 500               # for tests of elections, which expect one at any moment


def own_waits() -> dict[str, int]:
    """Returns {place in the kernel: number of this process's threads that wait there}."""
    waits = collections.Counter()
    for thread in os.listdir("/proc/self/task"):
        try:
            with open("/proc/self/task/%s/wchan" % thread) as f:
                waits[f.read()] += 1
        except OSError:
            pass
    return dict(waits)


class Member(Node):
    """One member.  everybody: {name: peer port of the router}, the same for every member."""

    def __init__(self, program: str, name: str, directory: str, ports: Sequence[int], routed: int, everybody: dict[str, int], flags: Iterable[str],
                 scheme: str = "http", tls: Tls | None = None, election_ms: int = STEADY_MS) -> None:
        self.name, self.routed, self.everybody, self.scheme, self.election_ms = name, routed, everybody, scheme, election_ms
        os.makedirs(directory)
        super().__init__(program, flags, directory=directory, start=False, ports=ports, tls=tls)

    def argv(self) -> list[str]:
        client = "http%s://127.0.0.1:%d" % ("s" if self.tls else "", self.client)
        return [self.program, "--name", self.name, "--data-dir", self.data, "--listen-client-urls", client, "--advertise-client-urls", client,
                "--listen-peer-urls", "%s://127.0.0.1:%d" % (self.scheme, self.peer),
                "--initial-advertise-peer-urls", "%s://127.0.0.1:%d" % (self.scheme, self.routed),
                "--initial-cluster", ",".join("%s=%s://127.0.0.1:%d" % (name, self.scheme, port) for name, port in self.everybody.items()),
                "--heartbeat-interval", str(HEARTBEAT_MS), "--election-timeout", str(self.election_ms)] + self.flags

    def status(self, timeout: float = 2, warnings: bool = True) -> Any:
        """Returns its StatusResponse, by default as rusdctl gets it, or None if it does not answer."""
        import grpc
        client = Client(self.endpoint, self.tls)
        try:
            return client.status(timeout, warnings)
        except grpc.RpcError:
            return None
        finally:
            client.close()

    def told_status(self) -> Any:
        """Asks until it answers."""
        return wait_until(longer(self.status, 2), "%s tells its status" % self.name)


class Cluster:
    """Members m0, m1, ... and the router between them.  seed None: there is no router. scheme: of the peer URLs; with https the flags name the
    certificates. tls: a Tls, by which clients reach every member at an https URL.  names: use these instead."""

    def __init__(self, program: str, count: int, seed: int | None = None, flags: Iterable[str] = (), scheme: str = "http", tls: Tls | None = None,
                 names: Sequence[str] | None = None, election_ms: int = STEADY_MS) -> None:
        self.directory = tempfile.mkdtemp(prefix="rusd-cluster.")
        ports = free_ports(3 * count)
        names = names or ["m%d" % i for i in range(count)]
        routed = dict(zip(names, ports[count if seed is None else 2 * count:]))
        self.members = {name: Member(program, name, os.path.join(self.directory, name), (ports[i], ports[count + i]), routed[name], routed, list(flags),
                                     scheme, tls, election_ms)
                        for i, name in enumerate(names)}
        self.router = None if seed is None else Router({name: (routed[name], m.peer) for name, m in self.members.items()}, seed)

    def __enter__(self) -> Cluster:
        return self

    def __exit__(self, kind: type[BaseException] | None, value: object, trace: object) -> None:
        try:
            if has_failed():
                self.explain()
            for m in self.members.values():
                m.remove()
        finally:
            if self.router:
                self.router.close()
            if not has_failed():
                shutil.rmtree(self.directory, ignore_errors=True)

    def explain(self) -> None:
        for m in self.members.values():
            if m.process is not None:
                print("#   member %s:" % m.name)
                m.explain()

    def start(self, members: Collection[Member] | None = None) -> None:
        """Starts all members at once, or those given.  Returns when each of them serves, and a new cluster has finished its bootstrap."""
        members = list(self.members.values()) if members is None else members
        is_bootstrap = members and all(m.is_empty() and m.everybody.keys() == {other.name for other in members} for m in members)
        for m in members:
            m.launch()
        self.know()
        for m in members:
            m.wait_ready()
        if is_bootstrap:
            wait_bootstrapped(*members)

    def start_with_learners(self, count: int, flags: Iterable[str] = ()) -> list[Member]:
        """Starts the first members as voters, then adds and starts the last ones as learners, so many and with these flags besides.  Returns the learners;
        --max-learners must allow them."""
        members = list(self.members.values())
        voters, learners = members[:-count], members[-count:]
        for m in voters:
            m.everybody = {v.name: v.routed for v in voters}
        self.start(voters)
        client = Client(voters[0].endpoint, voters[0].tls)
        for place, m in enumerate(learners, len(voters)):
            change_members(client, "MemberAdd", client.message("MemberAddRequest", peerURLs=["%s://127.0.0.1:%d" % (m.scheme, m.routed)], isLearner=True))
            m.everybody = {v.name: v.routed for v in members[:place + 1]}
            m.flags += ["--initial-cluster-state=existing", *flags]
            self.start([m])
        client.close()
        return learners

    def know(self) -> None:
        """Tells the router which processes belong to which member.  Needed after every start."""
        if self.router:
            self.router.owners({name: m.pid for name, m in self.members.items() if m.process is not None and m.process.poll() is None})

    def heal(self) -> None:
        """Removes all rules of the router."""
        for a in self.members:
            for b in self.members:
                if a != b:
                    self.router.rule(a, b)

    def leader(self, timeout: float = 2) -> str | None:
        """Returns the member that a majority, itself included, takes for the leader, or None."""
        seen = {}
        for name, m in self.members.items():
            if m.process is not None and m.process.poll() is None:
                status = m.status(timeout)
                if status is not None:
                    seen[name] = (status.header.member_id, status.leader, status.raftTerm)
        for name, (own, _, _) in seen.items():
            if sum(1 for _, leader, _ in seen.values() if leader == own) * 2 > len(self.members):
                return name
        return None

    def wait_leader(self, limit: float = PATIENCE) -> str:
        return wait_until(longer(self.leader, 2), "a leader is elected", limit, every=0.05)

    def lead(self, name: str, limit: float = PATIENCE) -> None:
        """Makes this member the leader."""
        def leads() -> bool:
            leader = self.leader()
            if leader not in (None, name):
                client = Client(self.members[leader].endpoint, self.members[leader].tls)
                error_of(client.call, "Maintenance/MoveLeader", client.message("MoveLeaderRequest", targetID=self.members[name].told_status().header.member_id), 10)
                client.close()
            return leader == name
        wait_until(leads, "%s leads" % name, limit, every=0.1)

    def all_write(self, key: bytes, limit: float = PATIENCE) -> None:
        """Waits until a write through every member succeeds."""
        import grpc
        missing = sorted(self.members)

        def tried(timeout: float) -> bool:
            for name in list(missing):
                if self.members[name].process.poll() is not None:
                    raise Failure("member %s ended with status %s" % (name, self.members[name].process.returncode))
                # A channel whose last attempt has failed waits before the next one, and still tells the old error.
                client = Client(self.members[name].endpoint, self.members[name].tls)
                try:
                    client.put(key, name.encode(), timeout)
                    missing.remove(name)
                except grpc.RpcError as error:
                    last[name] = "%s %s" % (error.code().name, error.details())
                finally:
                    client.close()
            return not missing
        last = {}
        try:
            wait_until(longer(tried, 5), "a write through every member succeeds", limit, every=0.1)
        except Failure as failure:
            raise Failure("%s (missing: %s)\nfrom a process of its own: %s\nthreads here wait in: %s" % (
                failure, "; ".join("%s: %s" % (n, last.get(n)) for n in missing), self.from_outside(), own_waits())) from None

    def from_outside(self) -> str:
        """Lets a new process write through each member.  Its answers tell whether the servers fail, or this test process."""
        code = ("import sys; sys.path[:0] = %r\nfrom node import Client, error_of\nfor name, endpoint in %r:\n"
                "    print(name, error_of(Client(endpoint).put, b'outside', b'1', timeout=10) or 'written', end='; ')")
        try:
            run = subprocess.run([sys.executable, "-c", code % (sys.path, [(n, m.endpoint) for n, m in self.members.items()])],
                                 capture_output=True, text=True, timeout=120)
        except subprocess.TimeoutExpired:
            return "nothing for two minutes"
        return run.stdout + run.stderr

    def hashes_agree(self, limit: float = PATIENCE) -> tuple[int, int]:
        """Checks that all members have the same HashKV at the newest revision.  Returns (hash, revision)."""
        import grpc
        clients = [Client(m.endpoint, m.tls) for m in self.members.values()]

        def same() -> tuple[int, int] | None:
            try:
                revision = clients[0].range(b"x", count_only=True).header.revision
                seen = [c.hash(revision) for c in clients]
            except grpc.RpcError:           # for a member that is behind, the revision lies in the future
                return None
            if len({h.compact_revision for h in seen}) > 1:         # one is behind with a compaction, which has no revision of its own
                return None
            check(len({h.hash for h in seen}) == 1, "HashKV at revision %d differs: %s" %
                  (revision, ", ".join("%s %d" % (n, h.hash) for n, h in zip(self.members, seen))))
            return seen[0].hash, revision
        try:
            return wait_until(same, "every member answers HashKV at the newest revision", limit, every=0.05)
        finally:
            for c in clients:
                c.close()
