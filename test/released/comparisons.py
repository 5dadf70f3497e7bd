"""Compares an opened or restored node with what a stored set has recorded.

test/released/comparisons.py
"""
from __future__ import annotations

import itertools
import json
import pathlib
from typing import Any

from node import Client, Failure, change_members, check, error_of, wait_until
from skips import last_skip
from stored import LEVEL, NO_PASSWORD, Member, State, administer, as_user, read_state, secret_of

root_tokens: dict[object, Any] = {}     # by server process

READ, WRITE, READWRITE = range(3)


def administrator(member: Member, want: State) -> Client:
    """Who may do everything.  If users were stored, their passwords are still right."""
    client = as_root(member, want)
    if want.get("auth", {}).get("enabled"):
        for user in sorted(set(want["auth"]["users"]) - {"root"}):
            failed = error_of(client.call, "Auth/Authenticate", client.message("AuthenticateRequest", name=user, password=secret_of(user)))
            check((failed is not None) == (user == NO_PASSWORD), "%s logs in at %s: %s" % (user, member.name, failed))
    return client


def compare(member: Member, want: State) -> None:
    """All that was stored, as that member has it."""
    client = administrator(member, want)
    try:
        header = client.range(b"x").header
        check(want["members"].get("%x" % header.member_id, [""])[0] == member.name, "%s is member %x now" % (member.name, header.member_id))
        found = json.loads(json.dumps(read_state(client, want["first"], want["last"])))
    finally:
        client.close()
    for revision, changes in want["changes"].items():
        for old, new in itertools.zip_longest(changes, found["changes"][revision]):
            if old != new:
                raise Failure("revision %s as %s has it: %s, was %s" % (revision, member.name, new, old))
    for name, value in want.items():
        if found[name] != value:
            raise Failure("%s as %s has it: %s, was %s" % (name, member.name, found[name], value))


def write(member: Member, want: State) -> None:
    """Alarms are taken back as they were stored, then it takes a write."""
    client = as_root(member, want)
    try:
        for alarm in client.call("Maintenance/Alarm", client.message("AlarmRequest")).alarms:
            client.call("Maintenance/Alarm", client.message("AlarmRequest", action=2, memberID=alarm.memberID, alarm=alarm.alarm))
        failed = error_of(client.put, b"k/000", b"by a later version")
        check(failed is None, "a write fails: %s" % (failed,))
        check(client.range(b"k/000").kvs[0].value == b"by a later version", "what was written is not there")
    finally:
        client.close()


def as_root(member: Member, want: State) -> Client:
    """Logs in once after each start of the member, because the stored password hashes are slow to check."""
    client = Client(member.endpoint)
    client.metadata = root_tokens.get(member.process)
    if client.metadata is None and want.get("auth", {}).get("enabled"):
        client.log_in("root", secret_of("root"))
        root_tokens[member.process] = client.metadata
    return client


def level_of(member: Member) -> int:
    return int(pathlib.Path(member.stored, "RUSD_VERSION").read_text())


def raise_level(members: list[Member], clients: list[Client]) -> None:
    """Only the leader finishes an upgrade.  A member that has never started would keep the level down."""
    for listed in clients[0].call("Cluster/MemberList", clients[0].message("MemberListRequest")).members:
        if not listed.name:
            change_members(clients[0], "MemberRemove", clients[0].message("MemberRemoveRequest", ID=listed.ID))
    refusals = []

    def has_risen() -> bool:
        refusals[:] = [error_of(administer, client, "FinishUpgrade") for client in clients]
        return None in refusals and all(level_of(member) == LEVEL for member in members)
    try:
        wait_until(has_risen, "all members have the newest level", every=0.1)
    except Failure:
        print("# the members answer: %s" % refusals)
        raise


def expected(top, name="expected"):
    return json.loads((top / (name + ".json")).read_text())


def state_of(node, first=0, last=0):
    with as_user(node) as client:
        return json.loads(json.dumps(read_state(client, first, last)))


def rights(auth):
    """A snapshot has one permission for each range, which grants what all of them did."""
    def merged(permissions):
        kinds = {}
        for kind, *span in permissions:
            kinds[tuple(span)] = kind if kinds.get(tuple(span), kind) == kind else READWRITE
        return kinds
    return auth | {"roles": {role: merged(permissions) for role, permissions in auth["roles"].items()}}


def check_users(node, auth):
    """Passwords still work, and so do both of two permissions for one range."""
    assert "user name is empty" in error_of(Client(node.endpoint).range, b"p")[1]
    for user in sorted(auth["users"].keys() - {"root", NO_PASSWORD}):
        with as_user(node, user) as client:
            if user.startswith("in-"):
                may_read = rights(auth)["roles"][user]["p", "q"] != WRITE
                assert error_of(client.put, b"p", b"") is None and (error_of(client.range, b"p") is None) == may_read, user


def check_restored(node, want):
    """The node has all that was stored, with its history.  It has skipped from there, and takes a write."""
    before, after = last_skip(node)
    found = state_of(node, want["first"], want["last"])
    assert before == want["last"] and found["cluster"] != want["cluster"]
    assert rights(found["auth"]) == rights(want["auth"]) | {"revision": after}
    for name in sorted({"leases", "budgets", "alarms", "compacted", "hash", "first", "last", "changes"} & want.keys()):
        assert found[name] == want[name], name
    check_users(node, want["auth"])
    with as_user(node) as client:
        assert client.put(b"k/000", b"restored").header.revision > after and client.range(b"k/000").kvs[0].value == b"restored"
