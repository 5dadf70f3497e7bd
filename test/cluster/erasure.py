"""After a compaction and a defragmentation, no file of a member and no Raft snapshot has a removed value.

test/cluster/erasure.py
"""
from __future__ import annotations

import json
import pathlib
import random
import re
import signal
from contextlib import closing

import pytest

from cluster import Cluster
from comparisons import as_root, write
from node import Client, Node, change_members, check, wait_until
from stored import HERE, Member, take_addresses, unpack

pytestmark = pytest.mark.slow

SMALL_WAL = ["--wal-segment-size=1MiB", "--max-request-bytes=200000"]
MARK = re.compile(rb"\xfa\xce(.{6})\xfe\xed", re.S)
# Inline, with a head in the cell, half a page, whole pages, and several compressed frames.
LENGTHS = 20, 300, 1900, 2600, 4056, 4280, 7000, 8152, 12000, 20000, 70000
KEY_LENGTHS = 12, 12, 12, 12, 300, 1500, 5000


def marks_in(*directories):
    """Returns {mark: file}.  The server may recycle a segment meanwhile."""
    found = {}
    for path in (path for directory in directories for path in pathlib.Path(directory).rglob("*")):
        try:
            found.update(dict.fromkeys(MARK.findall(path.read_bytes()), str(path)))
        except (FileNotFoundError, IsADirectoryError):
            pass
    return found


def compact(client):
    client.call("KV/Compact", client.message("CompactionRequest", revision=client.range(b"x").header.revision, physical=True))


def defragment(node):
    with closing(Client(node.endpoint)) as client:
        client.call("Maintenance/Defragment", client.message("DefragmentRequest"))


def is_erasing(node):
    return pathlib.Path(node.stored, "erasing").exists()


def erase(node):
    """A stalled machine may defer the end of an erasure."""
    defragment(node)
    wait_until(lambda: not is_erasing(node), "the erasure ends")


class Writer:
    """Writes and removes values in every layout.  Each has a mark of its own at its start, its end and in between."""

    def __init__(self, node, seed):
        self.node, self.chooser, self.live, self.leases = node, random.Random(seed), {}, {}
        self.client = Client(node.endpoint)

    def value(self, length):
        chooser = self.chooser
        mark = b"\xfa\xce" + chooser.randbytes(6) + b"\xfe\xed"
        if length >= 1900 and chooser.random() < 0.3:
            return mark + chooser.randbytes(200) + bytes(length - 210)      # zstd leaves the first bytes as they are
        return b"".join(mark + chooser.randbytes(500) for _ in range(length // 500 + 1))[:length - len(mark)] + mark

    def transact(self, puts=(), deletes=(), lease=0):
        m = self.client.message
        operations = [m("RequestOp", request_put=m("PutRequest", key=key, value=value, lease=lease)) for key, value in puts]
        operations += [m("RequestOp", request_delete_range=m("DeleteRangeRequest", key=key)) for key in deletes]
        self.client.call("KV/Txn", m("TxnRequest", success=operations))
        self.live.update(puts)
        for key in deletes:
            del self.live[key]

    def put_many(self, prefix, count, lease=0):
        for first in range(0, count, 100):
            self.transact([(prefix + b"%04d" % i, self.value(self.chooser.choice((20, 20, 20, 300, 2600)))) for i in range(first, first + 100)], lease=lease)

    def forget(self, prefix):
        self.live = {key: value for key, value in self.live.items() if not key.startswith(prefix)}

    def step(self):
        chooser = self.chooser
        number = chooser.randrange(120)
        key = (b"key/%03d/" % number).ljust(KEY_LENGTHS[number % len(KEY_LENGTHS)], b"k")
        if key in self.live and chooser.random() < 0.3:
            self.transact(deletes=[key])
        else:
            self.transact([(key, self.value(chooser.choice(LENGTHS)))])

    def restart(self):
        self.client.close()
        self.node.stop(self.chooser.choice((signal.SIGTERM, signal.SIGKILL)))
        self.node.start()
        self.client = Client(self.node.endpoint)

    def round(self):
        """The last removal has the revision of the compaction, whose own changes are kept for watches."""
        def revoke():
            self.client.call("Lease/LeaseRevoke", self.client.message("LeaseRevokeRequest", ID=7))
            self.forget(b"leased/")

        def delete_range():
            self.client.call("KV/DeleteRange", self.client.message("DeleteRangeRequest", key=b"bulk/", range_end=b"bulk0"))
            self.forget(b"bulk/")

        self.client.call("Lease/LeaseGrant", self.client.message("LeaseGrantRequest", ID=7, TTL=3600))
        self.put_many(b"leased/", self.chooser.choice((100, 1100)), lease=7)
        self.put_many(b"bulk/", self.chooser.choice((100, 1100)))
        steps = [self.step] * 120 + [self.restart, lambda: defragment(self.node)]
        removals = [revoke, delete_range, self.step]
        for step in self.chooser.sample(steps, len(steps)) + [self.step] * 40 + self.chooser.sample(removals, len(removals)):
            step()
        compact(self.client)

    def removed_in(self, *directories):
        live = {MARK.match(value)[1] for value in self.live.values()}
        return sorted({file for mark, file in marks_in(*directories).items() if mark not in live})

    def check_live(self, node):
        with closing(Client(node.endpoint)) as client:
            wait_until(lambda: {kv.key: kv.value for kv in client.range(b"\0", b"\0", serializable=True).kvs} == self.live, "%s has all values" % node.name)


def test_no_mark_remains(program, seed, tmp_path):
    with Cluster(program, 2, flags=SMALL_WAL) as cluster:
        first, second = cluster.members.values()
        wal = tmp_path / "separate-wal"
        first.everybody = {first.name: first.routed}
        first.flags += ["--wal-dir=%s" % wal, "--snap-db-interval=24h"]
        cluster.start([first])
        writer = Writer(first, seed)
        for _ in range(3):
            writer.round()
            check(writer.removed_in(first.data) and writer.removed_in(wal), "the test finds no mark even before the erasure")
            erase(first)
            left = [file for file in writer.removed_in(first.data, wal) if "/snap/" not in file]
            check(not left, "removed values remain in %s" % left)
            wait_until(lambda: not writer.removed_in(first.stored + "/snap"), "snap/db is refreshed", every=0.2)
            writer.check_live(first)
        check({MARK.match(value)[1] for value in writer.live.values()} <= marks_in(first.data + "/member/snap").keys(), "snap/db lacks values")

        change_members(writer.client, "MemberAdd", writer.client.message("MemberAddRequest", peerURLs=["http://127.0.0.1:%d" % second.routed], isLearner=True))
        second.flags.append("--initial-cluster-state=existing")
        cluster.start([second])
        writer.check_live(second)
        second.tells("a received snapshot was installed", "the new member gets a Raft snapshot")
        check(not writer.removed_in(second.data), "the new member has received removed values")

        # The WAL that is retained for other members goes too, and so does the file that a snapshot has filled.
        writer.round()
        writer.check_live(second)
        change_members(writer.client, "MemberPromote", writer.client.message("MemberPromoteRequest", ID=second.told_status().header.member_id))
        wait_until(lambda: not second.told_status().isLearner, "the new member has applied the compaction and its promotion")
        for member in first, second:
            erase(member)
        wait_until(lambda: not writer.removed_in(first.data, wal, second.data), "both members are erased", every=0.2)
        writer.step()
        writer.check_live(second)


def test_copies_are_named_and_kept(program, tmp_path):
    """The archiver gets all entries although they are erased.  It ends its part at the shutdown, and the next start completes the erasure."""
    archive, secret = tmp_path / "archived", b"\xfa\xcesecret\xfe\xed"
    archive.mkdir()
    with Node(program, SMALL_WAL + ["--archive-dir=%s" % archive, "--archive-timeout=24h"]) as node, closing(Client(node.endpoint)) as client:
        copies = [pathlib.Path(node.data, name) for name in (
            "set-aside.20270101T000000Z/data.0", "member/snap/etcd.old/db", "member/wal/etcd.old/0.wal", "member/wal/corrupt.0000000000000001-0000000000000001",
            "member/damaged", "member/wal/removed.state.old")]
        for path in copies:
            path.parent.mkdir(exist_ok=True)
            path.write_bytes(b"kept")
        client.put(b"key", secret)
        client.put(b"key", b"public")
        compact(client)
        defragment(node)
        check(is_erasing(node) and b"secret" in marks_in(node.stored + "/wal"), "WAL that is not archived yet was erased")
        node.tells("it will be erased when it is released", "the server log reports the delay")
        expected = {str(path.parent if path.parent.name.startswith(("set-aside", "etcd.old")) else path) for path in copies} | {str(archive), node.stored + "/archive"}
        named = {json.loads(line)["path"] for line in node.log() if "a defragmentation does not erase them" in line}
        check(named == expected, "the server log names %s" % sorted(named))
        check(all(path.read_bytes() == b"kept" for path in copies), "a copy was changed")
        node.stop()
        node.flags.append("--archive-timeout=1s")
        node.start()
        wait_until(lambda: not is_erasing(node) and not marks_in(node.data), "the erasure ends after the restart", every=0.2)
        check(b"secret" in marks_in(archive) and not node.logged("missing from this member's archive"), "the archive has a gap")


@pytest.mark.parametrize("release", ["b69914c", "b81628f"])
def test_pages_of_earlier_releases(program, release, tmp_path):
    """The first has fixed cells and unlinked versions.  Half of the keys stay, so that their pages do too."""
    want = json.loads(pathlib.Path(HERE, release, "pages.json").read_text())
    names = unpack(pathlib.Path(HERE, release, "pages.tar.xz"), tmp_path)
    with take_addresses(), Member(program, str(tmp_path), names[0], names) as member:
        def stored():
            return b"".join(path.read_bytes() for path in pathlib.Path(member.data).rglob("*") if path.is_file())

        before = stored()
        member.start()
        write(member, want)
        with closing(as_root(member, want)) as client:
            values = {kv.value for revision in range(want["first"], want["last"], 10) for kv in client.range(b"\0", b"\0", revision=revision).kvs}
            for kv in client.range(b"\0", b"\0").kvs[::2]:
                client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=kv.key))
            live = list(client.range(b"\0", b"\0").kvs)
            compact(client)
            client.call("Maintenance/Defragment", client.message("DefragmentRequest"))
            wait_until(lambda: not is_erasing(member), "the erasure ends")
            check(list(client.range(b"\0", b"\0").kvs) == live, "the erasure has changed a key")
        member.stop()
        kept, after = b"".join(kv.key + kv.value for kv in live), stored()
        removed = [part for value in values for part in (value[:24], value[-24:]) if len(set(part)) > 2 and len(part) == 24 and part in before and part not in kept]
        check(len(removed) > 10 and not [part for part in removed if part in after], "removed values remain, or there were none")
