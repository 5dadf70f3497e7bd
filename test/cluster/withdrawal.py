"""[rpc-33] What is open may do only what a new login could, and nobody else is disturbed.

A seeded model keeps every kind of call open (opencalls.py), and changes users, roles and the revocation list.  After each change it logs in again
with each call's credentials, and expects the call to have exactly that access.

test/cluster/withdrawal.py
"""
from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator
from pathlib import Path

import pytest

import peerlinks
from certs import Authority
from cluster import Cluster
from mutants import caught_by, mutant
from node import DEDICATED, POOLED, Client, Failure, free_ports, noise, wait_until
from opencalls import PLACES, READ, UNAVAILABLE, message
from opencalls import Campaign, KeepAlive, LockWait, Observer, RangeStream, Watches
from transports import GrpcCall
from withdrawal_model import Session, World

pytestmark = pytest.mark.slow

CHANGES = ["delete_user", "replace_user", "change_password", "revoke_role", "revoke_root", "delete_role", "revoke_permission", "lower_permission", "enable",
           "revoke_certificate"]


@contextlib.contextmanager
def world_of(program: str, directory: str, seed: int, count: int = 1, tokens: str = "simple", environment: dict[str, str] | None = None,
             ttl_s: int = 3600, flags: Iterable[str] = (), has_router: bool = False) -> Iterator[World]:
    authority = Authority(directory, "authority")
    cert, key = authority.issue("server", ip="127.0.0.1")
    Path(directory, "secret").write_text("k" * 32)
    flags = ["--bcrypt-cost=4", "--cert-file=" + cert, "--key-file=" + key, "--trusted-ca-file=" + authority.cert, "--client-cert-auth",
             "--client-crl-file=" + authority.revoke(), "--wal-segment-size=4MiB", *flags]
    flags += ["--auth-token-ttl=%d" % ttl_s if tokens == "simple" else "--auth-token=jwt,sign-method=HS256,priv-key=%s/secret,ttl=%ds" % (directory, ttl_s)]
    with Cluster(program, count, seed if has_router else None, flags) as cluster:
        tls_ports = dict(zip(cluster.members.values(), free_ports(count)))
        for member, port in tls_ports.items():
            member.flags.append("--listen-client-urls=http://%s,https://127.0.0.1:%d" % (member.endpoint, port))
            member.environment.update(environment or {})
        cluster.start()
        world = World(cluster, authority, tls_ports, tokens, seed)
        try:
            yield world
        finally:
            for call in world.calls:
                call.close()


@pytest.mark.parametrize("tokens, backends, rounds", [
    ("simple", DEDICATED, 1), ("jwt", POOLED, 1),
    pytest.param("simple", POOLED, 15, marks=pytest.mark.long), pytest.param("jwt", DEDICATED, 15, marks=pytest.mark.long)],
    ids=["simple-dedicated", "jwt-pooled", "simple-pooled", "jwt-dedicated"])
def test_model(program, directory, seed, tokens, backends, rounds):
    with world_of(program, directory, seed, 3, tokens, backends) as world:
        world.run(CHANGES * rounds)


@pytest.mark.parametrize("tokens", ["simple", "jwt"])
def test_expiry_ends_nothing(program, directory, seed, tokens):
    """The calls outlive their token, also when a change to their user makes the member authorize them again."""
    with world_of(program, directory, seed, tokens=tokens, ttl_s=5) as world:
        member, place = world.members[0], PLACES[0]
        world.root, world.clients[member] = None, Session(world, "root", has_certificate=True).client
        for given in PLACES:
            world.give("ann", "ann", given)
        session = Session(world, "ann")
        session.client = Client(member.endpoint)
        world.open(session, place, [Watches, Observer, KeepAlive, LockWait, Campaign])
        create = message("WatchRequest", create_request={"key": place + b"k"})
        watching = GrpcCall(session.client, session.token, "Watch/Watch", create)
        assert not watching.receive().canceled
        # Each use would keep a simple token alive.
        wait_until(lambda: not world.attempt(session.client, session.token, READ, place), "the token expires", every=6)
        # A further watch is refused.  That ends a stream only if it has no watch, and so can never have one.
        watching.send(create)
        empty = GrpcCall(session.client, session.token, "Watch/Watch", create)
        assert all(call.receive().cancel_reason.endswith("invalid auth token") for call in (watching, empty))
        assert empty.receive() is None and empty.end[0] == UNAVAILABLE
        world.revoke_permission("ann", "ann", PLACES[1])
        world.step += 1
        world.write_step()
        assert watching.receive().events
        watching.close()
        session.forget()
        for call in world.calls:
            call.is_lasting = False
            assert call.compare()
            call.finish()


def test_change_in_a_raft_snapshot(program, directory, seed):
    with world_of(program, directory, seed, 3, flags=peerlinks.FLAGS, has_router=True) as world:
        *others, late = world.members
        leader = wait_until(lambda: next((m for m in world.members if m.metrics()["etcd_server_is_leader"]), None), "a member leads")
        if leader is late:
            others[1], late = late, others[1]
        world.give("ann", "ann", PLACES[0])
        world.open(Session(world, "ann", member=late), PLACES[0], [Watches, Observer, RangeStream, LockWait])
        # Otherwise the cut could hide the outcome of the waiter's own put, which is another error.
        world.catch_up(late)
        for other in others:
            world.cluster.router.rule(other.name, late.name, cut="reset")
            world.cluster.router.rule(late.name, other.name, cut="reset")
        world.delete_user("ann", "ann", PLACES[0])
        world.step += 1
        world.write_step()
        watches, observer, download, waiter = world.calls
        waiter.release()
        for number in range(peerlinks.VALUES):
            world.as_root("KV/Put", message("PutRequest", key=b"filler", value=noise(peerlinks.VALUE, number)))
        for other in others:
            wait_until(lambda m=other: m.metrics()["rusd_wal_segments"] < 8, "old segments are removed", every=0.1)
        world.cluster.heal()
        late.tells("closing a client connection after installing a snapshot", "the member installs a snapshot")
        for call in (watches, observer, waiter):
            assert call.call.receive() is None
            call.check_resumable()
        while download.call.receive() is not None:
            pass
        assert download.call.end[0] != 0


@pytest.mark.long
@pytest.mark.plain
@pytest.mark.parametrize("name, change", caught_by("withdrawal"))
def test_mutation(build, directory, name, change):
    with world_of(build + "/rusd", directory, 1, tokens="jwt") as world:
        world.run([change], idle_share=0)
    with mutant(build, name, "rusd") as program, world_of(program, directory, 1, tokens="jwt") as world:
        world.patience = 5
        with pytest.raises(Failure, match="%s: .*(after the withdrawal|is allowed)" % change):
            world.run([change], idle_share=0)
