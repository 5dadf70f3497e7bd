"""Members whose data directories are kept in an archive, and all that can be read from them.

The members of a stored cluster know each other by the addresses that they had.  So these are loopback addresses that no other
test uses, and one test at a time has them.

test/released/stored.py
"""
from __future__ import annotations

import contextlib
import hashlib
import json
import os
import pathlib
import socket
import tarfile
from collections.abc import Iterator
from typing import Any

from cluster import TIMERS_MS
from node import PATIENCE, Client, Node, defined, error_of, free_ports, wait_until
from tiers import lock

HERE = os.path.dirname(os.path.abspath(__file__))
PEER_PORT = 7912                # below those of free_ports
# Each stored cluster waits for two elections after a cold start.
SMALL = ["--log-level=warn", "--max-request-bytes=100000", "--election-timeout=%d" % TIMERS_MS]      # log segments of 1 MiB take no larger ones
State = dict[str, Any]

LEVEL = int(defined("RUSD_LEVEL", "base/format/entry.h"))
CURRENT = "level-%d" % LEVEL    # the set of the unreleased version
AUTO = "--initial-cluster-state=auto"
# For the nodes whose backups are stored.
CHEAP = ("--wal-segment-size=1MiB", "--max-request-bytes=100000", "--bcrypt-cost=4")
ARCHIVING = ("--archive-timeout=1s", "--backup-interval=24h")


def peer_url(name: str) -> str:
    """Of member m0, m1, ..."""
    return "http://127.0.2.%d:%d" % (int(name[1:]) + 1, PEER_PORT)


def take_addresses() -> socket.socket:
    """They are held until the result is closed."""
    return wait_until(lambda: lock("port-%d" % PEER_PORT), "another run that needs the same addresses ends", 10 * PATIENCE)


class Member(Node):
    """One member below top; founders: the names of those with whom it begins."""

    def __init__(self, program: str, top: str, name: str, founders: list[str], flags: tuple[str, ...] = ()) -> None:
        self.name, self.founders = name, founders
        directory = os.path.join(top, name)
        os.makedirs(directory, exist_ok=True)
        super().__init__(program, flags, directory=directory, start=False, ports=(free_ports(1)[0], PEER_PORT))

    def argv(self) -> list[str]:
        client, peer = "http://127.0.0.1:%d" % self.client, peer_url(self.name)
        return [self.program, "--name", self.name, "--data-dir", self.data, "--listen-client-urls", client, "--advertise-client-urls", client,
                "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
                "--initial-cluster", ",".join("%s=%s" % (name, peer_url(name)) for name in self.founders)] + SMALL + self.flags


def pack(archive: str, top: str) -> None:
    """The data directories of all members below top."""
    with tarfile.open(archive, "w:xz") as tar:
        for name in sorted(os.listdir(top)):
            tar.add(os.path.join(top, name, "data"), os.path.join(name, "data"))


def unpack(archive: str | pathlib.Path, top: str | pathlib.Path) -> list[str]:
    """The names of the members."""
    with tarfile.open(archive) as tar:
        tar.extractall(top)
    return sorted(os.listdir(top))


def wait_archived(archive: pathlib.Path, key: bytes) -> None:
    def has_key(part: pathlib.Path) -> bool:
        try:
            return key in part.read_bytes()
        except FileNotFoundError:
            return False
    wait_until(lambda: any(map(has_key, archive.rglob("[0-9a-f]*.part"))), "%s is archived" % key.decode(), every=0.1)


def backups(archive: pathlib.Path) -> list[pathlib.Path]:
    """Oldest first.  The local backend of rclone 1.60 also shows unfinished uploads, which lack the digest at the end."""
    return sorted(path for path in archive.rglob("[0-9a-f]*.db") if path.stat().st_size % 512 == 32)


# ---- users ----

NO_PASSWORD = "by certificate"      # a user who has none


def secret_of(user: str) -> str:
    return "secret of " + user


ROOT = "--user=root:" + secret_of("root")


def as_user(node: Node, user: str = "root") -> contextlib.closing[Client]:
    client = Client(node.endpoint)
    client.log_in(user, secret_of(user))
    return contextlib.closing(client)


def permit_twice(client: Client, name: str) -> None:
    """Grants a new user read and then write access to the prefix "p".  Below level 20 it keeps both (AUTH-25)."""
    def change(method: str, **fields: Any) -> None:
        client.call("Auth/" + method, client.message("Auth%sRequest" % method, **fields))
    change("RoleAdd", name=name)
    for kind, end in (2, b""), (0, b"q"), (1, b"q"):
        change("RoleGrantPermission", name=name, perm={"permType": kind, "key": b"p", "range_end": end})
    change("RoleRevokePermission", role=name, key=b"p")
    change("UserAdd", name=name, password=secret_of(name))
    change("UserGrantRole", user=name, role=name)


def save(node: Node, archive: pathlib.Path, key: bytes) -> int:
    """Writes a key, and waits until the archive has it."""
    with as_user(node) as client:
        revision = client.put(key, b"value").header.revision
    wait_archived(archive, key)
    return revision


# ---- all that clients can see ----

def pair(kv: Any) -> list[Any]:
    """A key and what is known of it; of the value a digest."""
    return [kv.key.decode("latin-1"), kv.create_revision, kv.mod_revision, kv.version, kv.lease, len(kv.value), hashlib.sha256(kv.value).hexdigest()[:16]]


def all_keys(client: Client) -> list[list[Any]]:
    return [pair(kv) for kv in client.range(b"\0", b"\0").kvs]


def unskipped(client: Client, first: int, last: int) -> Iterator[int]:
    """The revisions from first to last.  No set deletes a key right after a skip, so the next put shows where one ends."""
    revision = first
    while revision <= last:
        if revision > first and error_of(client.range, b"x", revision=revision):
            later = client.range(b"\0", b"\0", revision=last, min_mod_revision=revision, keys_only=True).kvs
            revision = min([kv.mod_revision for kv in later] + [last])
        yield revision
        revision += 1


def changes(client: Client, first: int, last: int) -> dict[str, list[list[Any]]]:
    """{revision: keys that it changed}; a deleted one has nothing but its name.  With the first revision, all that was there."""
    found: dict[str, list[list[Any]]] = {}
    before: set[bytes] = set()
    for revision in unskipped(client, first, last):
        answer = client.range(b"\0", b"\0", revision=revision, min_mod_revision=revision if revision > first else 0)
        there = {kv.key for kv in client.range(b"\0", b"\0", revision=revision, keys_only=True).kvs}
        found[str(revision)] = [pair(kv) for kv in answer.kvs] + [[key.decode("latin-1")] for key in sorted(before - there)]
        before = there
    return found


def leases(client: Client) -> dict[str, list[Any]]:
    """{id: time that was granted, keys}"""
    found = {}
    for lease in client.call("Lease/LeaseLeases", client.message("LeaseLeasesRequest")).leases:
        told = client.call("Lease/LeaseTimeToLive", client.message("LeaseTimeToLiveRequest", ID=lease.ID, keys=True))
        found[str(lease.ID)] = [told.grantedTTL, sorted(key.decode("latin-1") for key in told.keys)]
    return dict(sorted(found.items()))


def auth(client: Client) -> dict[str, Any]:
    """The switch, {user: roles}, {role: permissions}."""
    def ask(method: str, **fields: str) -> Any:
        return client.call("Auth/" + method, client.message("Auth%sRequest" % method.removeprefix("Auth"), **fields))

    def permission(p: Any) -> list[Any]:
        return [p.permType, p.key.decode("latin-1"), p.range_end.decode("latin-1")]
    status = ask("AuthStatus")
    return {
        "enabled": status.enabled,
        "revision": status.authRevision,
        "users": {user: list(ask("UserGet", name=user).roles) for user in ask("UserList").users},
        "roles": {role: [permission(p) for p in ask("RoleGet", role=role).perm] for role in ask("RoleList").roles},
    }


def administer(client: Client, method: str, request: bytes = b"") -> bytes:
    """Calls a method of rusd's own service, whose messages no test decodes.  Returns the answer without its header."""
    answer = client.channel.unary_unary("/rusdpb.Admin/" + method)(request, timeout=PATIENCE, metadata=client.metadata)
    return answer[2 + answer[1]:]


def optional(client: Client, method: str, request: bytes = b"") -> str | None:
    """None if the release that is being recorded lacks the method."""
    try:
        return administer(client, method, request).hex()
    except client.grpc.RpcError as error:
        if error.code() != client.grpc.StatusCode.UNIMPLEMENTED:
            raise
        return None


def read_state(client: Client, first: int = 0, last: int = 0) -> State:
    """Everything from revision first to last; 0: from the compacted one to the newest.  Asks one member, and waits for no other."""
    header = client.range(b"x", count_only=True).header
    members = client.call("Cluster/MemberList", client.message("MemberListRequest")).members
    alarms = client.call("Maintenance/Alarm", client.message("AlarmRequest")).alarms
    hashed = client.hash(last)
    first, last = first or max(hashed.compact_revision, 1), last or header.revision
    state = {
        "cluster": "%x" % header.cluster_id,
        "members": {"%x" % m.ID: [m.name, list(m.peerURLs), m.isLearner] for m in members},
        "leases": leases(client),
        "auth": auth(client),
        "budgets": optional(client, "BudgetList"),
        "declared": optional(client, "Declare", b"\x10\x01"),
        "alarms": sorted(["%x" % a.memberID, a.alarm] for a in alarms),
        "compacted": hashed.compact_revision,
        "hash": hashed.hash,
        "first": first,
        "last": last,
        "changes": changes(client, first, last),
    }
    return {name: value for name, value in state.items() if value is not None}


def write_state(path: str, state: State) -> None:
    """A line for each member and each revision, so that a difference can be seen."""
    def lines(value: dict[str, Any]) -> str:
        return "{\n" + ",\n".join("  %s: %s" % (json.dumps(k), json.dumps(v)) for k, v in value.items()) + "\n }"
    with open(path, "w") as file:
        file.write("{\n" + ",\n".join(" %s: %s" % (json.dumps(k), lines(v) if isinstance(v, dict) else json.dumps(v))
                                      for k, v in state.items()) + "\n}\n")
