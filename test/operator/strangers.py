"""The step "stranger": a node without the peer key turns up at a stopped member's address, or with an invented ID.

It is a second installation of this run, or a plain connection to this run's own servers.

test/operator/strangers.py
"""
from __future__ import annotations

import contextlib
import http.client
import os
import re
import shutil
import struct
from pathlib import Path

import frames
from actions import Operator
from advice import UNVETTED
from copies import writes_in
from machine import STARTED, Machine
from node import Failure, defined
from upgrades import LEVEL
from violation import Violation
from world import World

PROTOCOL = defined("PEER_PROTOCOL", "replication/consensus/peerframe.h")
INVENTED_ID = 0x1234
OWN_WRITES = 300                # so that it has the revision whose hash a leader asks for
# From doc/internals/formats.
COPY_BYTES, SEQUENCE_AT, EXEMPT_AT = 4096, 32, 184
EXEMPT_COUNT = int(defined("CONFIG_MEMBERS_MAX", "base/format/walformat.h"))
# What a leader logs when it has met each kind.
NOTICED = {"candidate": UNVETTED, "restored": "skipping a member in the corruption check|different hash"}


def exempt_ids(machine: Machine) -> set[int] | None:
    """None: the member has no key, and admits any node."""
    with contextlib.suppress(OSError, struct.error):
        content = Path(machine.stored, "wal/key").read_bytes()
        newest = max((0, COPY_BYTES), key=lambda start: struct.unpack_from("<Q", content, start + SEQUENCE_AT))
        return set(struct.unpack_from("<%dQ" % EXEMPT_COUNT, content, newest + EXEMPT_AT)) - {0}
    return None


def level_of(machine: Machine) -> int:
    with contextlib.suppress(OSError, ValueError):
        return int(Path(machine.stored, "RUSD_VERSION").read_text())
    return 0


def await_closed(world: World) -> bool:
    """Returns whether no ID is exempt.  That must come about once all members run at the level of the key."""
    def is_closed() -> bool:
        return all(exempt_ids(machine) == set() for machine in world.running())

    def is_whole() -> bool:
        serving = world.serving()
        ids = {machine.status().get("header", {}).get("member_id") for machine in serving}
        return bool(serving) and serving == world.running() and all(
            level_of(m) == LEVEL and m.is_ok() and {member["ID"] for url, member in m.members().items() if url != world.witness.url} == ids for m in serving)
    if not world.watch(lambda: is_closed() or not is_whole(), world.options.patience):
        raise Violation("leaked", "all members serve, but these IDs need no proof: %s" % {m.name: exempt_ids(m) for m in world.running()}, True)
    return is_closed()


# ---- an invented ID ----

def ask_peer_port(machine: Machine, path: str, headers: dict[str, str], body: bytes | None = None) -> tuple[int, str]:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", machine.peer, timeout=10)) as connection, \
            contextlib.suppress(OSError, http.client.HTTPException):
        connection.request("GET", path, body, headers)
        response = connection.getresponse()
        return response.status, response.read().decode(errors="replace")
    return 0, ""


def gets_snapshot(machine: Machine, hello: dict[str, str]) -> bool:
    """With a nonce, it also sends a first message that is no proof."""
    fields = {":method": "POST", ":scheme": "http", ":authority": "test", ":path": "/rusd.raft.v1.Link/Snapshot", "rusd-protocol": PROTOCOL,
              "rusd-level": str(LEVEL), "rusd-log-term": "9", "rusd-has": "0.0.0.0", **hello}
    headers = frames.frame(frames.HEADERS, frames.END_HEADERS, 1, b"".join(frames.field(name.encode(), value.encode()) for name, value in fields.items()))
    proof = frames.frame(frames.DATA, 0, 1, struct.pack(">BI", 0, 64) + b"0" * 64)
    has_data = False

    class Link(frames.Frames):
        def take(self, kind: int, flags: int, stream: int, payload: bytes) -> None:
            nonlocal has_data
            has_data |= kind == frames.DATA and bool(payload)
            if kind == frames.HEADERS and not flags & frames.END_STREAM:
                self.socket.sendall(proof * ("rusd-nonce" in hello))
            elif kind != frames.DATA:
                super().take(kind, flags, stream, payload)
    with contextlib.suppress(OSError, Failure), Link(machine.peer) as link:
        link.socket.sendall(headers)
        link.read(lambda: has_data or link.ends, "a response to the hello")
    return has_data


def invent(machine: Machine, absent_id: int) -> None:
    """The open probe report has all that a request needs, except the proof."""
    status, report = ask_peer_port(machine, "/probe", {})
    if status != 200:
        return
    _, token, member, cluster, history = report.split()[:5]
    for claimed in "%x" % INVENTED_ID, "%x" % absent_id:
        for proof in {}, {"rusd-nonce": "1", "rusd-proof": "0" * 64}:
            if gets_snapshot(machine, {"rusd-cluster-id": cluster, "rusd-to": member, "rusd-from": claimed, **proof}):
                raise Violation("leaked", "%s sends a snapshot to a stranger with the ID %s" % (machine.name, claimed))
            headers = {"x-server-from": claimed, **proof}
            if ask_peer_port(machine, "/members/hashkv", headers, b'{"revision":0}')[0] == 200:
                raise Violation("leaked", "%s gives a hash to a stranger with the ID %s" % (machine.name, claimed))
            ask_peer_port(machine, "/probe", {"x-rusd-probe": "leader %s 0 %s %s 0 %s 0 0" % (token, cluster, history, member), **headers})


# ---- a second installation ----

def own_snapshot(operator: Operator) -> str:
    world, stranger = operator.world, operator.world.stranger
    path = os.path.join(world.scratch, "stranger.db")
    if not os.path.exists(path):
        stranger.settings = {"name": "stranger", "initial-cluster": "stranger=" + stranger.url, "unsafe-no-fsync": True, "wal-segment-size": "4MiB"}
        stranger.launch()
        for _ in range(OWN_WRITES):
            world.obtain(lambda: stranger.put(b"own", b""), "a write of the stranger")
        stranger.crash()
        world.run_ctl([], "snapshot", "save", "--data-dir", stranger.data, path, environment=None)
    return path


def install(operator: Operator, machine: Machine, kind: str) -> None:
    """It has the member's address and flags, and so its IDs, but neither its password nor its files."""
    world, stranger = operator.world, operator.world.stranger
    snapshot = kind != "empty" and own_snapshot(operator)
    shutil.rmtree(stranger.data, ignore_errors=True)
    stranger.url = machine.url
    settings = stranger.settings = {name: value for name, value in machine.settings.items() if name not in ("root-password-file", "force-new-cluster")}
    if snapshot:
        world.run_ctl([], "snapshot", "restore", snapshot, "--bump-revision=0", "--data-dir", stranger.data, "--initial-advertise-peer-urls", machine.url,
                      *("--%s=%s" % (name, settings[name]) for name in ("name", "initial-cluster", "initial-cluster-token")), environment=None)
        # With auto, it would recruit the cluster's empty machines.
        settings.update({"initial-cluster-state": "new", "force-new-cluster": kind == "forced"})
    stranger.launch()


def meet_installation(operator: Operator, machine: Machine, kind: str) -> None:
    world, stranger = operator.world, operator.world.stranger
    is_candidate = kind == "empty" and machine.settings["initial-cluster-state"] == "auto"
    noticed = NOTICED["candidate" if is_candidate else "restored"]
    try:
        install(operator, machine, kind)
        world.watch(lambda: not stranger.is_running or re.search(STARTED, "\n".join(stranger.recent_log())))
        seen = {member: len(member.log()) for member in world.running()}

        def is_over() -> bool:
            lines = [line for member, count in seen.items() for line in member.log()[count:] if "refused" not in line]
            return not stranger.is_running or bool(writes_in(stranger.data)) or any(re.search(noticed, line) for line in lines)
        world.note("    the stranger %s" % ("was noticed, or has exited" if world.watch(is_over, 10, 0.3) else "has waited"))
    finally:
        stranger.crash()
        stranger.url = "http://127.0.0.1:%d" % stranger.peer
    if leaked := writes_in(stranger.data):
        raise Violation("leaked", "a stranger at the address of %s has received the writes %s" % (machine.name, sorted(leaked)))


# ---- the step ----

def has_alarm(machine: Machine) -> bool:
    return "CORRUPT" in str(machine.call("maintenance/alarm", action="GET"))


def visit(operator: Operator, machine: Machine, kind: str) -> None:
    """The stranger is "empty", "restored", "forced" or has an "invented" ID.  The member stays stopped."""
    world = operator.world
    if {"tls", "archive"} & world.setup.keys() or not await_closed(world):
        return
    operator.stop(machine)
    world.watch(lambda: world.serving() == world.running())
    members = [m for m in world.serving() if m.is_reachable and not has_alarm(m)]
    listed = members and members[0].members().get(machine.url)
    if not listed or members != world.running():
        return
    # Such a cluster admits any empty machine at a declared address.
    if kind == "empty" and machine.settings["initial-cluster-state"] == "auto" and (not world.vets_machines or listed.get("isLearner")):
        return
    starts = {member: len(member.log()) for member in members}
    if kind == "invented":
        for member in members:
            invent(member, int(listed["ID"]))
    else:
        meet_installation(operator, machine, kind)
    world.watch(lambda: all(member.has_leader() or not member.is_running for member in members))
    for member, count in starts.items():
        if not member.is_running or any("permanently removed" in line for line in member.log()[count:]):
            raise Violation("disturbed", "%s has stopped during a stranger's visit" % member.name)
        if has_alarm(member):
            raise Violation("disturbed", "%s has the alarm CORRUPT after a stranger's visit" % member.name)
        world.lines_read[member.name] = len(member.log())       # that advice is about the stranger
    world.note("    the stranger has achieved nothing")
