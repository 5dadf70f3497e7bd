#!/usr/bin/python3
"""Stores data with a server, for all later ones to open: archives of data directories, and what has to be found in them.

    make_set.py --server build/gcc/rusd --ctl build/gcc/rusdctl

They go into a folder beside this file, named by the commit that the server tells.  README says when a set is made.

test/released/make_set.py
"""
from __future__ import annotations

import argparse
import os
import re
import signal
import subprocess
import sys
import tempfile
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from names import all_names
from stored import (HERE, NO_PASSWORD, Client, Member, administer, pack, peer_url, read_state, secret_of, take_addresses, wait_until,
                    write_state)

FLAGS = ("--wal-segment-size=1MiB", "--wal-keep-size=0", "--snapshot-catchup-entries=0")
RARELY, OFTEN = ("--checkpoint-interval=24h",), ("--checkpoint-interval=1s",)


def transactions(client: Client) -> None:
    """Each kind of comparison and of operation, both branches, one within another."""
    m = client.message
    put, delete = (lambda key, value: m("RequestOp", request_put=m("PutRequest", key=key, value=value)),
                   lambda key, end: m("RequestOp", request_delete_range=m("DeleteRangeRequest", key=key, range_end=end)))
    compares = [m("Compare", target=0, result=1, key=b"k/001", version=1), m("Compare", target=1, result=0, key=b"k/000", create_revision=2),
                m("Compare", target=2, result=2, key=b"k/000", mod_revision=1 << 40), m("Compare", target=3, result=3, key=b"k/000", value=b"other"),
                m("Compare", target=4, result=0, key=b"k/000", range_end=b"k/002", lease=0)]
    inner = m("TxnRequest", compare=[m("Compare", target=0, result=0, key=b"not there", version=1)], success=[put(b"wrong", b"")],
              failure=[put(b"t/inner", b"the other branch")])
    client.call("KV/Txn", m("TxnRequest", compare=compares, failure=[put(b"wrong", b"")], success=[
        put(b"t/first", b"1"), delete(b"k/150", b"k/155"), m("RequestOp", request_txn=inner), put(b"t/last", b"")]))


def leases(client: Client) -> None:
    """Keys that came, moved, were overwritten and deleted; one lease without any, one that is gone.  They outlast every version."""
    m = client.message

    def put(key: bytes, lease: int) -> None:
        client.call("KV/Put", m("PutRequest", key=key, value=b"leased", lease=lease))
    for lease, ttl in ((1, 9000000000), (0x7fffffffffffffff, 8000000000), (-5, 7000000000), (77, 6000000000)):
        client.call("Lease/LeaseGrant", m("LeaseGrantRequest", ID=lease, TTL=ttl))
    for n in range(40):
        put(b"leased/%02d" % n, 1)
    put(b"leased/long/" + b"key" * 1000, 1)
    put(b"leased/03", 0x7fffffffffffffff)
    client.put(b"leased/04", b"not any more")
    client.call("KV/DeleteRange", m("DeleteRangeRequest", key=b"leased/05"))
    put(b"leased/gone", 77)
    client.call("Lease/LeaseRevoke", m("LeaseRevokeRequest", ID=77))


def users(client: Client) -> None:
    """Users and roles, some of whom are gone; and two users whose keys are attached to one lease.  Authentication stays on, and client is root."""
    m, types = client.message, client.vectors.TYPES

    def change(method: str, **fields: Any) -> None:
        client.call("Auth/" + method, m("Auth%sRequest" % method, **fields))

    def permit(role: str, kind: int, key: bytes, end: bytes) -> None:
        change("RoleGrantPermission", name=role, perm=types["authpb.Permission"](permType=kind, key=key, range_end=end))
    for user in ("root", "gone", "ann"):
        change("UserAdd", name=user, password=secret_of("nobody"))
        change("UserChangePassword", name=user, password=secret_of(user))
    change("UserAdd", name=NO_PASSWORD, options=types["authpb.UserAddOptions"](no_password=True))
    for role in ("gone", "reader", "leases", "nothing"):
        change("RoleAdd", name=role)
    permit("reader", 0, b"\0", b"\0")
    permit("leases", 2, b"leased/", b"leased0")
    permit("leases", 1, b"k/000", b"")
    for n in range(100):
        permit("leases", n % 3, b"many/%02d" % n, b"many/%02d/" % n)
    for user, role in (("root", "root"), ("ann", "gone"), ("ann", "leases"), ("ann", "reader"), (NO_PASSWORD, "reader")):
        change("UserGrantRole", user=user, role=role)
    change("UserDelete", name="gone")
    change("RoleDelete", role="gone")
    client.call("Auth/AuthEnable", m("AuthEnableRequest"))
    for user in ("ann", "root"):
        client.log_in(user, secret_of(user))
        client.call("KV/Put", m("PutRequest", key=b"leased/of " + user.encode(), lease=1))
    change("UserChangePassword", name="ann", password=secret_of("ann"))         # enters the restriction log
    # A terabyte for the prefix "k/", and a million writes a second for ann.
    administer(client, "BudgetSet", b"\x12\x02k/\x18\x80\x80\x80\x80\x80\x20")
    administer(client, "BudgetSet", b"\x0a\x03ann\x20\xc0\x84\x3d")


def fill(client: Client) -> None:
    """Keys with a past: versions, deletions, a compaction at a deletion, lengths that need pages of their own, all bytes."""
    m = client.message
    for n in range(200):
        client.put(b"k/%03d" % n, b"%d " % n * (1 + n % 40))
    revision = client.call("KV/DeleteRange", m("DeleteRangeRequest", key=b"k/001")).header.revision
    client.call("KV/Compact", m("CompactionRequest", revision=revision, physical=True))
    for n in range(0, 200, 3):
        client.put(b"k/%03d" % n, b"again")
    client.call("KV/DeleteRange", m("DeleteRangeRequest", key=b"k/100", range_end=b"k/110"))
    client.put(b"k/001", b"new")
    client.put(b"k/001", b"newer")
    client.put(bytes(range(256)), bytes(range(255, -1, -1)))
    client.put(b"long/" + b"key" * 1000, b"")
    # Long separators, and history records that omit a long prefix.
    for n in range(14):
        client.put(b"long/" + b"prefix" * 200 + b"%02d" % n, b"shared")
    client.put(b"long/value", bytes(range(250)) * 240)
    # Compressed: with matches in the dictionary, padded, and in several frames of which one is raw.  The first is replaced.
    for name in (b"old", b"new"):
        client.put(b"compressed/object", b'{"f:metadata":{"f:labels":{".":{},"f:%s":{}}},"f:spec":{"f:containers":{}}}kube-controller-manager' % name * 5)
    client.put(b"compressed/zeros", bytes(5000))
    client.put(b"compressed/frames", b"".join(b"%07d " % n for n in range(4096)) + bytes(range(256)) * 128 + b"end" * 100)
    client.call("KV/Put", m("PutRequest", key=b"k/002", ignore_value=True))
    transactions(client)
    leases(client)
    client.call("KV/DeleteRange", m("DeleteRangeRequest", key=b"k/18", range_end=b"k/19"))
    users(client)


def single(program: str, folder: str, name: str, flags: tuple[str, ...], number: int) -> None:
    """One member with alarms and a declared list, ended by that signal."""
    with tempfile.TemporaryDirectory() as top, Member(program, top, "m0", ["m0"], FLAGS + flags) as member:
        member.start()
        client = Client(member.endpoint)
        fill(client)
        declared = ("m0=" + peer_url("m0")).encode()
        administer(client, "Declare", bytes([0x0a, len(declared)]) + declared)
        own = client.range(b"x").header.member_id
        for alarm, whose in ((1, own), (2, 0xabcdef)):
            client.call("Maintenance/Alarm", client.message("AlarmRequest", action=1, memberID=whose, alarm=alarm))
        state = read_state(client)
        client.close()
        member.stop(number)
        pack(os.path.join(folder, name + ".tar.xz"), top)
        write_state(os.path.join(folder, name + ".json"), state)


def raised(program: str, folder: str) -> None:
    """--max-request-bytes was raised when the log was there, and the last entry takes more than a quarter of a segment."""
    with tempfile.TemporaryDirectory() as top, Member(program, top, "m0", ["m0"], FLAGS + RARELY) as member:
        member.start()
        member.stop()
        member.flags += ["--max-request-bytes=600000"]
        member.start()
        client = Client(member.endpoint)
        client.put(b"before", b"")
        client.put(b"long", b"value" * 100000)
        state = read_state(client)
        client.close()
        member.stop(signal.SIGKILL)
        pack(os.path.join(folder, "raised.tar.xz"), top)
        write_state(os.path.join(folder, "raised.json"), state)


def cleared(program: str, folder: str) -> None:
    """Many keys were deleted at once, and some of them put again.  The compaction was between the two, so all of them can still be read."""
    with tempfile.TemporaryDirectory() as top, Member(program, top, "m0", ["m0"], FLAGS + OFTEN) as member:
        member.start()
        client = Client(member.endpoint)
        m = client.message
        for first in range(0, 1200, 100):
            client.call("KV/Txn", m("TxnRequest", success=[m("RequestOp", request_put=m("PutRequest", key=b"many/%04d" % n, value=b"%d" % n * 20))
                                                           for n in range(first, first + 100)]))
        client.put(b"many/0500", b"long" * 5000)
        revision = client.range(b"x").header.revision
        client.call("KV/Compact", m("CompactionRequest", revision=revision, physical=True))
        client.call("KV/DeleteRange", m("DeleteRangeRequest", key=b"many/0050", range_end=b"many/1150"))
        for n in range(0, 1200, 97):
            client.put(b"many/%04d" % n, b"again")
        state = read_state(client)
        client.close()
        member.stop(signal.SIGKILL)
        pack(os.path.join(folder, "cleared.tar.xz"), top)
        write_state(os.path.join(folder, "cleared.json"), state)


def add(client: Client, name: str) -> int:
    """A learner; its id."""
    import grpc

    def tried() -> int:
        try:
            return client.call("Cluster/MemberAdd", client.message("MemberAddRequest", peerURLs=[peer_url(name)], isLearner=True)).member.ID
        except grpc.RpcError:       # connections have to have lasted for a while (CLUSTER-21)
            return 0
    return wait_until(tried, "%s is added" % name, every=0.1)


def cluster(program: str, folder: str) -> str:
    """Three members, one of which has got the state of another; one that was removed while it was away, and one that has not come yet.
    Returns what /metrics gave."""
    names = ["m0", "m1", "m2"]
    with tempfile.TemporaryDirectory() as top:
        members = [Member(program, top, name, names, FLAGS + OFTEN) for name in names]
        removed = Member(program, top, "m3", names + ["m3"], FLAGS + OFTEN + ("--initial-cluster-state=existing",))
        try:
            for member in members:
                member.launch()
            for member in members:
                member.wait_ready()
            client = Client(members[0].endpoint)
            gone = add(client, "m3")
            removed.start()
            removed.stop()
            client.call("Cluster/MemberRemove", client.message("MemberRemoveRequest", ID=gone))
            members[2].stop()
            fill(client)
            for n in range(60):
                client.put(b"bulk", b"%05d" % n * 18000)
            wait_until(lambda: all(m.metrics()["rusd_wal_segments"] < 5 for m in members[:2]), "old segments are removed", every=0.1)
            members[2].start()
            add(client, "m8")
            client.put(b"at the end", b"")
            state = read_state(client)
            for member in members:
                def has_all(member: Member = member) -> bool:
                    return member.metrics()["etcd_debugging_mvcc_current_revision"] == state["last"]
                wait_until(has_all, "%s has everything" % member.name, every=0.1)
            client.close()
            page = members[0].get("/metrics")[1]
            for member in members:
                member.stop(signal.SIGKILL)
            pack(os.path.join(folder, "cluster.tar.xz"), top)
            write_state(os.path.join(folder, "cluster.json"), state)
            return page
        finally:
            for member in members + [removed]:
                member.remove()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server", required=True)
    parser.add_argument("--ctl", required=True)
    arguments = parser.parse_args()
    version = subprocess.run([arguments.server, "--version"], capture_output=True, text=True, check=True).stdout
    folder = os.path.join(HERE, re.findall(r"Git SHA: (\w{7})", version)[0])
    os.makedirs(folder)
    with take_addresses():
        single(arguments.server, folder, "log", RARELY, signal.SIGKILL)
        single(arguments.server, folder, "pages", RARELY, signal.SIGTERM)
        raised(arguments.server, folder)
        cleared(arguments.server, folder)
        page = cluster(arguments.server, folder)
    with open(os.path.join(folder, "names.txt"), "w") as names:
        names.write("\n".join(all_names(arguments.ctl, page)) + "\n")


if __name__ == "__main__":
    main()
