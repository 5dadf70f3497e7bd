"""A cluster of rusd or etcd with all actors attached, each through its own forwarder and with its own user.

test/clients/matrix/stage.py
"""
from __future__ import annotations

import contextlib
import dataclasses
import os
import signal
import tempfile
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import grpc

from actor import Actor
from certs import Authority
from cluster import TIMERS_MS, Cluster, Member
from forwarder import Forwarder
from node import PATIENCE, Client, Failure, free_ports, wait_until
from players import Player

PASSWORD = "secret"
ROOT = "--user=root:" + PASSWORD
READ_WRITE = 2
# An actor spins if it exceeds both allowances together.  After a complaint it may connect to three members and log in.
ROUND_TRIPS_PER_S = 8
ROUND_TRIPS_PER_COMPLAINT = 15
# Starting takes most of an actor's CPU time.  If all started at once, their first calls would time out.
starting = threading.Semaphore(2 * len(os.sched_getaffinity(0)))


@dataclasses.dataclass(frozen=True)
class Server:
    program: str
    rusdctl: str
    etcd: str

    @property
    def is_etcd(self) -> bool:
        return self.program == self.etcd

    @property
    def restorer(self) -> str:
        return self.etcd + "utl" if self.is_etcd else self.rusdctl


def end_of(prefix: str) -> bytes:
    return prefix[:-1].encode() + bytes([ord(prefix[-1]) + 1])


class Stage:
    def __init__(self, server: Server, actors: Sequence[Actor]) -> None:
        self.server, self.actors = server, actors
        self.directory = tempfile.mkdtemp(prefix="etcd." if server.is_etcd else "rusd.")
        self.authority = Authority(self.directory, "ca")
        self.certificate = self.authority.issue("server", ip="127.0.0.1", dns="localhost")
        self.certificates = {actor.name: self.authority.issue(actor.name) for actor in actors}
        self.crl = self.authority.revoke()
        self.tls_ports: dict[Member, int] = {}
        self.has_users = False
        self.players: list[Player] = []
        self.cleanup = contextlib.ExitStack()

    def __enter__(self) -> Stage:
        return self

    def __exit__(self, *failure: Any) -> None:
        self.cleanup.__exit__(*failure)

    # ---- servers ----

    def new_cluster(self, count: int, flags: Iterable[str] = ()) -> Cluster:
        """Each member serves plain HTTP, and TLS with client certificates."""
        cluster = self.cleanup.enter_context(Cluster(self.server.program, count, election_ms=TIMERS_MS, flags=[
            "--heartbeat-interval=300", "--bcrypt-cost=4", "--cert-file=" + self.certificate[0], "--key-file=" + self.certificate[1], "--client-cert-auth",
            "--trusted-ca-file=" + self.authority.cert, "--client-crl-file=" + self.crl, *flags]))
        for member in cluster.members.values():
            self.tls_ports[member], = free_ports(1)
            member.flags.append("--listen-client-urls=http://%s,https://127.0.0.1:%d" % (member.endpoint, self.tls_ports[member]))
        cluster.start()
        return cluster

    def boot(self, *flags: str) -> list[Member]:
        """Starts three members, and creates the users."""
        self.cluster = self.new_cluster(3, flags)
        self.members = list(self.cluster.members.values())
        self.route(self.members)
        self.call("Auth/UserAdd", name="root", password=PASSWORD)
        self.call("Auth/UserGrantRole", user="root", role="root")
        for actor in self.actors:
            self.call("Auth/RoleAdd", name=actor.name)
            self.grant(actor)
            self.call("Auth/UserAdd", name=actor.name, password=PASSWORD)
            self.call("Auth/UserGrantRole", user=actor.name, role=actor.name)
        return self.members

    def grant(self, actor: Actor) -> None:
        for prefix in (actor.prefix, *actor.grants):
            self.call("Auth/RoleGrantPermission", name=actor.name, perm={"permType": READ_WRITE, "key": prefix.encode(), "range_end": end_of(prefix)})

    def enable_auth(self) -> None:
        self.call("Auth/AuthEnable")
        self.has_users = True
        self.route(self.routed)

    def route(self, members: Sequence[Member], own: Member | None = None) -> None:
        """The actors' addresses lead to these members from now on, and the harness logs in again, at `own` or the first."""
        self.routed = list(members)
        client = Client((own or members[0]).endpoint)

        def logs_in() -> bool:
            with contextlib.suppress(grpc.RpcError):
                if self.has_users:
                    client.log_in("root", PASSWORD)
                return bool(client.range(b"any", timeout=10))
            return False
        wait_until(logs_in, "the cluster serves", every=0.2)
        self.root = client

    def kill(self, *members: Member) -> None:
        for member in members:
            member.stop(signal.SIGKILL)

    def call(self, method: str, /, **fields: Any) -> Any:
        types = self.root.vectors
        return self.root.call(method, types.TYPES[types.METHODS[method][1]](**fields))

    def stored(self, player: Player, key: str) -> Any:
        return next(iter(self.root.range((player.actor.prefix + key).encode()).kvs), None)

    # ---- actors ----

    def each(self, action: Callable[[Player], object]) -> None:
        """For all actors at once, so that the silent ones are waited for together."""
        with ThreadPoolExecutor(len(self.players) or 1) as pool:
            list(pool.map(action, self.players))

    def targets(self, player: Player, number: int) -> list[int]:
        members = self.routed if player.actor.one_endpoint else [self.routed[number % len(self.routed)]]
        return [self.tls_ports[member] if player.uses_tls else member.client for member in members]

    def add(self, actor: Actor) -> Player:
        player = Player(actor, self.directory, Forwarder(1 if actor.one_endpoint else 3, lambda number: self.targets(player, number)))
        self.cleanup.callback(player.forwarder.close)
        self.cleanup.callback(player.stop)
        return player

    def launch(self, player: Player, password: bool, tls: bool = False, is_repeated: bool = False) -> None:
        """Returns when all its parts work."""
        actor, begin = player.actor, len(player.lines)
        player.uses_password, player.uses_tls = password, tls or password and actor.password_needs_tls
        # Node.js refuses an IP address as the server name.
        url = "https://localhost:%d" if player.uses_tls else "http://127.0.0.1:%d"
        files = (self.authority.cert, *self.certificates[actor.name]) if player.uses_tls else ("", "", "")
        variables = {"ENDPOINTS": ",".join(url % port for port in player.forwarder.ports), "USER": actor.name if password else "",
                     "PASSWORD": PASSWORD if password else "", "ETCD": self.server.etcd, "RUSDCTL": self.server.rusdctl, "PORT": str(free_ports(1)[0]),
                     **dict(zip(("CA", "CERT", "KEY"), files))}
        try:
            with starting:
                player.start(variables)
                wait_until(lambda: player.lines[begin:], "it reports", 2 * PATIENCE, every=0.2)
            wait_until(lambda: all(player.said(part, "view", since=begin) for part in actor.views) and all(player.said(part, "held", since=begin) for part in actor.locks)
                       and (not actor.lease or self.stored(player, actor.lease_key)), "it starts", 3 * PATIENCE, every=0.5)
            # The list may have had the first value, but only a watch brings the second.
            self.show(player, "kept", "%d" % next(player.numbers))
            self.show(player, "kept", "%d" % next(player.numbers))
        except Failure as failure:
            if is_repeated or not self.server.is_etcd:
                raise Failure("%s does not start on %s: %s; it said %s" % (actor.name, self.server.program, failure, player.lines[-8:])) from None
            # A lagging member of etcd can refuse a new token, and grpc-proxy hides that refusal of a watch.
            player.stop()
            self.launch(player, password, tls, is_repeated=True)

    def attach(self, start: Callable[[Player], None]) -> None:
        """The event begins when this returns."""
        self.players = [self.add(actor) for actor in self.actors]
        self.each(start)
        for player in self.players:
            player.mark = len(player.lines)

    def attach_as_users(self) -> None:
        if self.actors[0].has_user:
            self.enable_auth()
        self.attach(lambda player: self.launch(player, password=player.actor.has_password, tls=player.actor.has_tls and not player.actor.has_password))

    def write(self, player: Player, name: str, value: str) -> None:
        """Changes what its views must show.  An actor that writes its own data may be unable to."""
        if player.actor.writes_data:
            if not self.is_written(player, lambda: player.tell("put data/%s %s" % (name, value)) or "data/" + name):
                return
        else:
            key, stored = player.actor.encode(name, value)
            self.root.put((player.actor.prefix + key).encode(), stored.encode())
        player.data[name] = value

    def show(self, player: Player, name: str, value: str) -> None:
        self.write(player, name, value)
        wait_until(player.is_current, "%s shows %s" % (player.name, player.data))

    def answer(self, player: Player, key: str, since: int | None = None) -> str | None:
        """Waits for the result of a put."""
        with contextlib.suppress(Failure):
            return wait_until(lambda: player.said(key, "done", "failed", since=since), "an answer")[0][0]
        player.faults["put"] = "silent", "%s never returned" % key
        return None

    def is_written(self, player: Player, put: Callable[[], str]) -> bool:
        """Lets it write until that succeeds.  An actor without access tries once."""
        answers = []

        def is_over() -> bool:
            since = len(player.lines)
            answers.append(self.answer(player, put(), since))
            return answers[-1] != "failed" or not player.has_access
        with contextlib.suppress(Failure):
            wait_until(is_over, "a put succeeds", every=1)
        return answers[-1] == "done"

    def count_requests(self, players: Sequence[Player], seconds: float) -> None:
        """Finds those that spin.  A busy machine can only hide one."""
        began, before = time.monotonic(), [(player.forwarder.round_trips, player.complaints()) for player in players]
        wait_until(lambda: time.monotonic() >= began + seconds, "the count ends", 2 * seconds + PATIENCE, every=0.5)
        for player, (trips, complaints) in zip(players, before):
            trips, complaints, elapsed = player.forwarder.round_trips - trips, player.complaints() - complaints, time.monotonic() - began
            if trips > ROUND_TRIPS_PER_S * elapsed + ROUND_TRIPS_PER_COMPLAINT * (complaints + 1):
                player.faults["requests"] = "spins", "%d round trips and %d complaints in %.0f s" % (trips, complaints, elapsed)
