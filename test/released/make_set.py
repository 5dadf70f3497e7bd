#!/usr/bin/env python3
"""Records data directories, a snapshot and archives, with their expected contents, for all later versions to open.

    make_set.py                                             build/gcc; replaces the set of the unreleased level
    make_set.py --release COMMIT --server RUSD --ctl RUSDCTL    a release; adds only files that its set lacks

README says when to record a set.

test/released/make_set.py
"""
from __future__ import annotations

import argparse
import contextlib
import functools
import os
import shutil
import signal
import sys
import tarfile
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

sys.path[:0] = [os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", folder) for folder in ("lib", "cluster")]
from content import run, told
from names import PARAMETERS, all_names
from node import TOP, Node, check, free_ports
from running import Running
from stored import (ARCHIVING, AUTO, CHEAP, CURRENT, HERE, LEVEL, NO_PASSWORD, PEER_PORT, ROOT, Client, Member, administer, as_user, backups, optional,
                    pack, peer_url, permit_twice, read_state, save, secret_of, take_addresses, wait_until, write_state)
from upgrades import LAST, LAST_LEVEL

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
    for owner in ("nobody", "ann"):
        change("UserChangePassword", name="ann", password=secret_of(owner))     # enters the restriction log
    # A terabyte for the prefix "k/", and a million writes a second for ann.
    optional(client, "BudgetSet", b"\x12\x02k/\x18\x80\x80\x80\x80\x80\x20")
    optional(client, "BudgetSet", b"\x0a\x03ann\x20\xc0\x84\x3d")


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


def rolled_back(program: str, later: str, folder: str) -> None:
    """The member ran a later version in between, and was killed each time.  Before 0.12.0, this leaves wal/state stale."""
    with tempfile.TemporaryDirectory() as top, Member(program, top, "m0", ["m0"], (*FLAGS, *RARELY, "--level-delay=1h")) as member:
        for step, member.program in enumerate((program, later, program)):
            member.start()
            with contextlib.closing(Client(member.endpoint)) as client:
                for _ in range(14):         # more than a segment
                    client.put(b"step %d" % step, b"x" * 90000)
                state = read_state(client)
            member.stop(signal.SIGKILL)
        pack(os.path.join(folder, "rolledback.tar.xz"), top)
        write_state(os.path.join(folder, "rolledback.json"), state)


# ---- snapshots and archives ----

@contextlib.contextmanager
def recording(path: Path) -> Iterator[Path]:
    """Yields a directory, whose files are then packed."""
    with tempfile.TemporaryDirectory() as top:
        yield Path(top)
        path.parent.mkdir(exist_ok=True)
        with tarfile.open(path, "w:xz") as tar:
            for name in sorted(os.listdir(top)):
                tar.add(os.path.join(top, name), name, filter=lambda info: None if info.name.endswith("/log") else info)


def node_in(top: Path, name: str, program: str, *flags: str) -> Node:
    """No test listens on the peer port, which stays in the data."""
    (top / name).mkdir()
    ports = free_ports(1)[0], PEER_PORT + len(list(top.glob("*/log"))) + 1
    return Node(program, [*CHEAP, *flags], directory=str(top / name), ports=ports, start=False)


def expect(node: Node, path: Path) -> None:
    with as_user(node) as client:
        write_state(str(path), read_state(client))


def back_up(node: Node, archive: Path) -> None:
    """Restarts the node twice, without waiting for it, to take a backup of its present state."""
    before = backups(archive)[-1]
    node.stop()
    node.flags.append("--backup-interval=1s")
    node.launch()
    wait_until(lambda: backups(archive)[-1] > before, "another backup", every=0.1)
    node.stop()
    node.flags.pop()
    node.launch()


def fill_archive(node: Node, archive: Path) -> None:
    """An empty backup, WAL, a second backup, and WAL that changes what that one holds."""
    wait_until(lambda: backups(archive), "the first backup", every=0.1)
    with contextlib.closing(Client(node.endpoint)) as client:
        fill(client)
        permit_twice(client, "in-backup")
    save(node, archive, b"last in the backup")
    back_up(node, archive)
    node.wait_ready()
    with as_user(node) as client:
        m = client.message
        client.call("KV/Compact", m("CompactionRequest", revision=client.hash().compact_revision + 60, physical=True))
        client.call("Lease/LeaseGrant", m("LeaseGrantRequest", ID=2, TTL=5000000000))
        for key, lease in (b"leased/06", 2), (b"leased/late", 1):
            client.call("KV/Put", m("PutRequest", key=key, value=b"replayed", lease=lease))
        client.call("Lease/LeaseRevoke", m("LeaseRevokeRequest", ID=0x7fffffffffffffff))
        client.call("KV/DeleteRange", m("DeleteRangeRequest", key=b"k/05", range_end=b"k/07"))
        client.call("Auth/UserRevokeRole", m("AuthUserRevokeRoleRequest", name="ann", role="reader"))
        permit_twice(client, "in-wal")
        client.log_in("ann", secret_of("ann"))
        client.put(b"leased/by ann", b"replayed")
    save(node, archive, b"last in the WAL")


def directory(program: str, ctl: str, folder: Path) -> None:
    """An --archive-dir with its killed member, and a snapshot of the same state."""
    with recording(folder / "directory.tar.xz") as top, node_in(top, "node", program, *ARCHIVING, "--archive-dir=%s" % (top / "archive")) as node:
        (top / "archive").mkdir()
        node.start()
        fill_archive(node, top / "archive")
        expect(node, top / "expected.json")
        with recording(folder / "snapshot.tar.xz") as other:
            told(ctl, "--endpoints", node.endpoint, ROOT, "snapshot", "save", str(other / "snapshot.db"))
            shutil.copy(top / "expected.json", other)


def bucket_flags(top: Path) -> tuple[str, ...]:
    (top / "archive").mkdir()
    return *ARCHIVING, AUTO, "--restore-from-archive", "--archive-remote=%s" % (top / "archive")


def bucket(program: str, folder: Path) -> None:
    """An --archive-remote with its killed member.  Automatic restores began the second history, and the third one at a recovery target."""
    with recording(folder / "bucket.tar.xz") as top, node_in(top, "node", program, *bucket_flags(top)) as node:
        archive = top / "archive"

        def restore(sequence: int, *flags: str) -> None:
            node.stop(signal.SIGKILL)
            shutil.rmtree(node.data)
            node.flags += flags
            node.start()
            wait_until(lambda: any(path.parent.name.startswith("%08d-" % sequence) for path in backups(archive)), "a backup", every=0.1)

        node.start()
        fill_archive(node, archive)
        expect(node, top / "first.json")
        restore(2)
        revision = save(node, archive, b"restored once")
        save(node, archive, b"a mistake")
        distance = ["--revision-skip=1000000"] if "--revision-skip" in told(program, "--help") else []
        restore(3, "--restore-to-revision=%d" % revision, *distance)
        save(node, archive, b"restored twice")
        expect(node, top / "expected.json")


def standby(program: str, ctl: str, folder: Path) -> None:
    """A killed standby, its source and its bucket.  The last backup has one replicated key, and the WAL after it another."""
    with recording(folder / "standby.tar.xz") as top, node_in(top, "source", program) as source:
        archive = top / "archive"
        source.start()
        for words in ["user", "add", "root:" + secret_of("root")], ["user", "grant-role", "root", "root"], ["auth", "enable"]:
            told(ctl, "--endpoints", source.endpoint, *words)
        with node_in(top, "node", program, *bucket_flags(top)) as node:
            def replicate(key: bytes) -> None:
                wait_until(lambda: any(run(ctl, "--endpoints", node.endpoint, *login, "member", "list").returncode == 0 for login in ([], [ROOT])),
                           "the standby responds", every=0.2)
                with Running(ctl, [node.endpoint], "follow", "--from", source.endpoint, ROOT, "--snapshot-dir", tempfile.gettempdir()) as command:
                    wait_until(lambda: any("following:" in line for line in command.complaints), "replication begins")
                    save(source, archive, key)

            node.start()
            wait_until(lambda: backups(archive), "the first backup", every=0.1)
            replicate(b"in the backup")
            back_up(node, archive)
            replicate(b"in the WAL")
        expect(source, top / "expected.json")


# ---- sets ----

def recorders(arguments: argparse.Namespace, folder: Path) -> dict[str, Callable[[], object]]:
    """{file: what records it}, for all that this server can write."""
    program, ctl, partial = arguments.server, arguments.ctl, functools.partial
    flags = told(program, "--help")

    def cluster_and_names() -> None:
        page = cluster(program, str(folder))
        if arguments.release == LAST:
            parameters = told("git", "-C", TOP, "show", "%s:%s" % (LAST, PARAMETERS))
            (folder / "names.txt").write_text("\n".join(all_names(parameters, ctl, page)) + "\n")

    found: dict[str, Callable[[], object]] = {}
    if arguments.release in (None, LAST):
        found |= {"log": partial(single, program, str(folder), "log", RARELY, signal.SIGKILL),
                  "pages": partial(single, program, str(folder), "pages", RARELY, signal.SIGTERM),
                  "raised": partial(raised, program, str(folder)), "cleared": partial(cleared, program, str(folder)), "cluster": cluster_and_names}
    if arguments.later:
        found["rolledback"] = partial(rolled_back, program, arguments.later, str(folder))
    if "--archive-dir" in flags:
        found["backups/directory"] = partial(directory, program, ctl, folder / "backups")
    if "--archive-remote" in flags:
        found |= {"backups/bucket": partial(bucket, program, folder / "backups"), "backups/standby": partial(standby, program, ctl, folder / "backups")}
    return found


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server", type=os.path.abspath, default=TOP + "/build/gcc/rusd")
    parser.add_argument("--ctl", type=os.path.abspath, default=TOP + "/build/gcc/rusdctl")
    parser.add_argument("--release", metavar="COMMIT", type=lambda commit: commit[:7], help="the release that the programs were built from")
    parser.add_argument("--later", metavar="RUSD", type=os.path.abspath, help="also record a rollback from this server")
    arguments = parser.parse_args()
    if not arguments.release:
        check(LEVEL > LAST_LEVEL, "level %d is released, so its set must not change" % LEVEL)
        check("rusd Version: 0.%d." % LEVEL in told(arguments.server, "--version"), "%s is not of level %d" % (arguments.server, LEVEL))
    target = Path(HERE, arguments.release or CURRENT)
    # The set changes only when all of it has been recorded.
    with tempfile.TemporaryDirectory() as folder, take_addresses():
        for name, record in recorders(arguments, Path(folder)).items():
            if not arguments.release or not (target / (name + ".tar.xz")).exists():
                print("recording %s/%s" % (target.name, name), flush=True)
                record()
        if os.listdir(folder):
            os.chmod(folder, 0o755)
            shutil.copytree(folder, target, dirs_exist_ok=True)


if __name__ == "__main__":
    main()
