"""What happens to the cluster.  Each event starts one, attaches the actors, and leaves it serving.

test/clients/matrix/events.py
"""
from __future__ import annotations

import dataclasses
import os
import pathlib
import shutil
import subprocess
from collections.abc import Callable, Sequence

from actor import Actor
from cluster import Member
from node import KEPT_OPEN, check, error_of, noise, wait_until
from players import COMPLAINTS, Player
from stage import PASSWORD, ROOT, Stage, end_of
from standbys import Tools, begins

OUTAGE_S = 15                   # longer than a call's timeout
ALARM_GET, ALARM_DEACTIVATE = 0, 2


@dataclasses.dataclass(frozen=True)
class Event:
    name: str
    row: str                    # of the table
    play: Callable[[Stage], None]
    in_etcd: bool
    concerns: Callable[[Actor], bool]
    injects: bool


EVENTS: dict[str, Event] = {}


def event(row: str, in_etcd: bool = True, concerns: Callable[[Actor], bool] = lambda actor: True, injects: bool = False):
    def register(play):
        name = play.__name__.replace("_", "-")
        EVENTS[name] = Event(name, row, play, in_etcd, concerns, injects)
    return register


# ---- outages ----

@event("Restart")
def restart(stage):
    members = stage.boot()
    stage.attach_as_users()
    for member in members:
        member.stop()
    stage.cluster.start()
    stage.route(members)


@event("Failover")
def failover(stage):
    members = stage.boot()
    stage.cluster.lead(members[0].name)
    stage.attach_as_users()
    stage.kill(members[0])
    stage.route(members, own=members[1])


@event("Lost quorum")
def lost_quorum(stage):
    survivor, *others = stage.boot()
    stage.attach_as_users()
    stage.kill(*others)
    wait_until(lambda: survivor.metrics()["etcd_server_has_leader"] == 0, "the survivor has no leader", every=0.2)
    stage.count_requests(stage.players, OUTAGE_S)
    stage.cluster.start(others)
    stage.route(stage.members)


@event("Compaction")
def compaction(stage):
    """It overtakes the actors while they are cut off.  Connected ones would not notice it."""
    stage.boot()
    stage.attach_as_users()
    for player in stage.players:
        player.forwarder.is_open = False
        player.forwarder.cut()
        if not player.actor.writes_data:
            stage.write(player, "missed", "1")
    stage.root.put(b"other", b"")
    stage.call("KV/Compact", revision=stage.root.put(b"other", b"").header.revision, physical=True)
    for member in stage.members:
        wait_until(lambda: member.metrics()["etcd_debugging_mvcc_compact_revision"] > 0, "all members compact")
    for player in stage.players:
        player.forwarder.is_open = True


@event("Full quota")
def full_quota(stage):
    """Each actor tries a put in the full store.  Then it is freed by etcd's procedure."""
    members = stage.boot("--quota-backend-bytes=%d" % (16 << 20))
    stage.attach_as_users()
    refusal = next(filter(None, (error_of(stage.root.put, b"fill/%d" % i, noise(500000, i)) for i in range(200))))
    check("space exceeded" in refusal[1], "the store is full: %s" % (refusal,))
    stage.each(lambda player: player.actor.puts and stage.answer(player, player.put()))
    stage.count_requests(stage.players, 5)
    stage.call("KV/Compact", revision=stage.call("KV/DeleteRange", key=b"fill/", range_end=end_of("fill/")).header.revision, physical=True)
    for member in members:
        stage.route(members, own=member)
        wait_until(lambda: stage.call("Maintenance/Defragment") and stage.root.status().dbSize < 8 << 20, "the space is free", every=0.5)
    for alarm in stage.call("Maintenance/Alarm", action=ALARM_GET).alarms:
        stage.call("Maintenance/Alarm", action=ALARM_DEACTIVATE, memberID=alarm.memberID, alarm=alarm.alarm)


# ---- recoveries ----

def show_lost_write(stage: Stage) -> None:
    def show(player: Player) -> None:
        stage.show(player, "lost", "1")
        del player.data["lost"]
    stage.each(show)


def raise_term(stage: Stage) -> None:
    """A new cluster starts at a low term, which Patroni refuses after a higher one."""
    for member in stage.members * 2:
        stage.cluster.lead(member.name)


def force(stage: Stage, survivor: Member) -> None:
    stage.kill(*stage.members)
    survivor.flags.append("--force-new-cluster")
    stage.cluster.start([survivor])
    stage.route([survivor])


@event("Restore")
def restore(stage):
    """With JWTs, which outlive their cluster.  The other recoveries have simple tokens."""
    key = pathlib.Path(stage.directory, "jwt.key")
    key.write_text("k" * 32)
    members = stage.boot("--auth-token=jwt,sign-method=HS256,priv-key=%s,ttl=1h" % key)
    raise_term(stage)
    stage.attach_as_users()
    path = os.path.join(stage.directory, "saved.db")
    with open(path, "wb") as file:
        file.writelines(part.blob for part in stage.root.stream("Maintenance/Snapshot", stage.root.message("SnapshotRequest")))
    show_lost_write(stage)
    stage.kill(*members)
    for member in members:
        shutil.rmtree(member.data)
        argv = member.argv()
        flags = ["%s=%s" % (flag, argv[argv.index(flag) + 1]) for flag in ("--name", "--data-dir", "--initial-cluster", "--initial-advertise-peer-urls")]
        subprocess.run([stage.server.restorer, "snapshot", "restore", path, *flags], capture_output=True, check=True)
    stage.cluster.start()
    stage.route(members)


@event("Forcing")
def forcing(stage):
    members = stage.boot()
    stage.attach_as_users()
    stage.root.put(b"other", b"")
    # A clean stop stores the commit index, beyond which etcd discards entries.
    members[0].stop()
    force(stage, members[0])


@event("Forcing that loses writes")
def lossy_forcing(stage):
    survivor, *others = stage.boot()
    stage.route(others)
    stage.cluster.lead(others[0].name)
    stage.attach_as_users()
    stage.route(others, own=survivor)
    survivor.stop()
    stage.route(others)
    show_lost_write(stage)
    force(stage, survivor)


@event("Switchover", in_etcd=False)
def switchover(stage):
    old = stage.boot()
    raise_term(stage)
    stage.attach_as_users()
    new = list(stage.new_cluster(1).members.values())
    tools = Tools(stage.server.program, stage.server.rusdctl, stage.server.program)
    with tools.follow(old, new, ROOT) as following:
        begins(following)
        stage.each(lambda player: stage.show(player, "followed", "1"))
    tools.switch(old, new, ROOT)
    stage.route(new)


# ---- access ----

def withdraw(stage: Stage, change: Callable[[Player], object]) -> None:
    for player in stage.players:
        change(player)
        player.has_access = False


@event("New password", concerns=lambda actor: actor.has_password)
def new_password(stage):
    stage.boot()
    stage.attach_as_users()
    withdraw(stage, lambda player: stage.call("Auth/UserChangePassword", name=player.name, password="another"))


@event("Same password", concerns=lambda actor: actor.has_password)
def same_password(stage):
    stage.boot()
    stage.attach_as_users()
    for player in stage.players:
        stage.call("Auth/UserChangePassword", name=player.name, password=PASSWORD)


@event("Permission revoked and granted", concerns=lambda actor: actor.has_user)
def regrant(stage):
    """A watch that rusd checks only after the grant would notice nothing."""
    members = stage.boot()
    stage.attach_as_users()
    for actor in stage.actors:
        for prefix in (actor.prefix, *actor.grants):
            stage.call("Auth/RoleRevokePermission", role=actor.name, key=prefix.encode(), range_end=end_of(prefix))
    for member in members:
        wait_until(lambda: stage.server.is_etcd or member.metrics()["etcd_debugging_mvcc_watcher_total"] == 0, "rusd cancels all watches")
    for actor in stage.actors:
        stage.grant(actor)


@event("Deleted user", concerns=lambda actor: actor.has_user)
def deleted_user(stage):
    stage.boot()
    stage.attach_as_users()
    withdraw(stage, lambda player: stage.call("Auth/UserDelete", name=player.name))


@event("`auth enable`", concerns=lambda actor: actor.has_user)
def auth_enable(stage):
    """The procedure of doc/security.md: beforehand a password if the library accepts one, or else a certificate.  The rest is restarted afterwards."""
    def restart_with_password(player: Player) -> None:
        if player.uses_password or player.uses_tls:
            return
        wait_until(lambda: any(line[0] in COMPLAINTS for line in player.lines[player.mark:]), "%s is refused" % player.name)
        player.stop()
        player.lines += [("error", part, "it is restarted with its password") for part in (*player.actor.views, *player.actor.locks, "lease", "put")]
        # Its locks, which would otherwise last until their leases expire.
        for prefix in (player.actor.prefix, *player.actor.grants):
            stage.call("KV/DeleteRange", key=prefix.encode(), range_end=end_of(prefix))
        stage.launch(player, password=True)
    stage.boot()
    stage.attach(lambda player: stage.launch(player, password=player.actor.early_password,
                                             tls=not player.actor.early_password and player.actor.has_tls and not player.actor.uses_json))
    stage.enable_auth()
    stage.each(restart_with_password)


@event("Revoked certificate", concerns=lambda actor: actor.has_tls)
def revoked_certificate(stage):
    """Without users, because etcd's JSON gateway would refuse the certificates."""
    stage.boot()
    stage.attach(lambda player: stage.launch(player, password=False, tls=True))
    links = [link for player in stage.players for link in list(player.forwarder.links)]
    withdraw(stage, lambda player: None)
    stage.authority.revoke(*(certificate for certificate, _ in stage.certificates.values()))
    if not stage.server.is_etcd:
        wait_until(lambda: not any(link in player.forwarder.links for link in links for player in stage.players), "rusd closes their connections")


# ---- writes whose response does not arrive ----

def await_applied(stage: Stage, player: Player, keys: Sequence[str]) -> None:
    for key in keys:
        wait_until(lambda: getattr(stage.stored(player, key), "version", 0) > player.puts[key], "%s writes %s" % (player.name, key))


@event("Connection cut after a write", concerns=lambda actor: actor.puts)
def cut_response(stage):
    def cut(player: Player) -> None:
        player.forwarder.cuts_if = lambda: stage.stored(player, "put/cut") is not None
        stage.answer(player, player.put("put/cut"))
        wait_until(lambda: player.forwarder.cuts_if is None, "%s loses its response" % player.name)
    stage.boot()
    stage.attach_as_users()
    stage.each(cut)


@event("Response lost by rusd", in_etcd=False, concerns=lambda actor: actor.puts, injects=True)
def lost_response(stage):
    members = stage.boot()
    stage.attach_as_users()
    for member in members:
        member.inject("response-lost=error")
    keys = {player: player.put() for player in stage.players}
    stage.each(lambda player: stage.answer(player, keys[player]))
    for member in members:
        member.inject("")
    for player, key in keys.items():
        check(not player.said(key, "done"), "%s has not met the injected error" % player.name)
        await_applied(stage, player, [key])


@event("Response lost by rusd", in_etcd=False, concerns=lambda actor: actor.name == "npm")
def lost_at_shutdown(stage):
    """The same without an injection point, for the one library that repeats writes.  Responses on a stalled link use up a backend's memory, so later
    ones have to wait, and the shutdown reports them as lost.  Only those writes are judged, because the earlier responses are cut off."""
    first, second, _ = members = stage.boot("--backend-memory=16MiB")
    stage.actors = [dataclasses.replace(actor, argv=(*actor.argv, "%d" % KEPT_OPEN)) for actor in stage.actors]         # the timeout of its calls
    stage.attach_as_users()
    player, = stage.players
    # It chooses a member at random for each.
    earlier, later = (["put/%s-%d" % (name, i) for i in range(count)] for name, count in (("earlier", 240), ("later", 30)))
    value = noise(400000)
    for key in earlier + later:
        stage.root.put((player.actor.prefix + key).encode(), value)
    player.forwarder.stall()
    await_applied(stage, player, [player.put(key, 1) for key in earlier])
    player.puts.clear()
    await_applied(stage, player, [player.put(key, 1) for key in later])
    first.stop()
    stage.route(members, own=second)
    player.forwarder.resume()
    for key in later:
        stage.answer(player, key)
    check(any("was applied" in str(player.said(key, "failed")) or stage.stored(player, key).version > 2 for key in later), "a response was lost")
