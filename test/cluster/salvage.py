"""rusdctl verify names corruption, and rusdctl salvage recovers what is left.

The members start from a restored backup.  Their WAL then lacks the keys, so it cannot stand in for a
corrupt page.

test/cluster/salvage.py
"""
from __future__ import annotations

import base64
import contextlib
import copy
import functools
import glob
import hashlib
import json
import os
import pathlib
import random
import re
import shutil
import signal
import struct
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from cluster import Cluster
from node import PATIENCE, Client, Node, check, error_of, free_ports, kill_together, missing, noise, wait_bootstrapped, wait_until
from page_edits import BUMP, CORRUPT, KEYS, PAGE, SECTOR, overwrite, reseal
from restorable import wait_restorable
from tiers import amounts

pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("salvage")]        # each worker would make its own World

KEY_INDEX, HISTORY, SYSTEM = 1120, 1136, 1152       # offsets of the roots in the control record
FLAGS = ["--wal-segment-size=1MiB", "--checkpoint-interval=24h", "--bcrypt-cost=4"]
Fault = Callable[[str], None]


class World:
    """The programs, and stopped members that several tests copy."""

    def __init__(self, server: str, top: str) -> None:
        self.server, self.top = os.path.abspath(server), top
        self.ctl = os.path.join(os.path.dirname(self.server), "rusdctl")
        self.seed_backup = self.path()
        with Node(server, FLAGS) as node, connect(node) as client:
            fill(client)
            self.must("--endpoints", node.endpoint, "snapshot", "save", self.seed_backup)
        self.archive = tempfile.mkdtemp(dir=top)
        with self.restored(self.seed_backup, "--archive-dir=" + self.archive, "--backup-interval=24h") as node:
            wait_until(lambda: glob.glob(self.archive + "/*.db"), "the archive has a backup")
            with connect(node) as client:
                change(client, b"first")
            node.stop()
            node.flags = FLAGS          # the archive lacks the rest
            node.start()
            with connect(node) as client:
                change(client, b"second")
                self.state = state_of(client)
            # Until then, corruption of the last batches would pass for a torn write.
            wait_until(lambda: recorded_flush(node.data) >= node.metrics()["rusd_wal_appended_bytes"], "wal/state covers the WAL", every=0.1)
            node.stop(signal.SIGKILL)
            self.single, self.single_url = self.copy(node.data), "http://127.0.0.1:%d" % node.peer
        self.hash = self.must("hashkv", "--data-dir", self.copy(self.single))

    def path(self) -> str:
        return os.path.join(tempfile.mkdtemp(dir=self.top), "x")

    def copy(self, directory: str, *faults: Fault) -> str:
        copied = shutil.copytree(directory, self.path())
        for fault in faults:
            fault(copied)
        return copied

    def run(self, *words: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([self.ctl, *words], capture_output=True, text=True, timeout=5 * PATIENCE, check=False)

    def must(self, *words: str) -> str:
        done = self.run(*words)
        check(done.returncode == 0, "%s: %s%s" % (" ".join(words), done.stdout, done.stderr))
        return done.stdout

    def fails(self, text: str, *words: str) -> None:
        done = self.run(*words)
        check(done.returncode not in (0, CORRUPT) and text in done.stderr, "%s: %d, %s%s" % (words, done.returncode, done.stdout, done.stderr))

    def report(self, inputs: list[str], *words: str) -> dict[str, Any]:
        """Runs a command that must leave its inputs alone, and print nothing but its report."""
        before = [digest(directory) for directory in inputs]
        done = self.run(*words, "-w", "json")
        check(before == [digest(directory) for directory in inputs], "%s has modified its input" % words[0])
        if done.returncode == 1 and re.fullmatch(r"Error: .*\n", done.stderr):
            return {"status": "error", "error": done.stderr}
        check(done.stderr == "", "%s: %s" % (words, done.stderr))
        report = json.loads(done.stdout)
        check(done.returncode == (CORRUPT if report["status"] in ("corrupt", "refused") else 0), "exit status %d" % done.returncode)
        return report

    def verify(self, directory: str, *words: str) -> dict[str, Any]:
        return self.report([directory], "verify", "--data-dir", directory, *words)

    def salvage(self, directories: list[str], *words: str) -> dict[str, Any]:
        file = self.path()
        report = self.report([*directories, self.archive], "salvage", *("--data-dir=" + d for d in directories), *words, file)
        written = ["x"] if report["status"] in ("lossless", "lossy") else []
        check(os.listdir(os.path.dirname(file)) == written, "%s leaves %s" % (report, os.listdir(os.path.dirname(file))))
        return {**report, "backup": file}

    def restore(self, backup: str, node: Node) -> None:
        """The members to be salvaged have skipped.  The result keeps its revision, so that it can be compared."""
        argv = node.argv()
        words = [w for flag in ("--name", "--initial-cluster", "--initial-advertise-peer-urls") if flag in argv
                 for w in (flag, argv[argv.index(flag) + 1])]
        # Unlike rusdctl, this program takes a segment size.  Small segments are cheap to copy.
        done = subprocess.run([os.path.dirname(self.server) + "/restore_with", backup, "--data-dir", node.data, FLAGS[0], *words],
                              capture_output=True, text=True, timeout=5 * PATIENCE, check=False,
                              env=os.environ | ({} if backup == self.seed_backup else {"KEEP_REVISION": "1"}))
        check(done.returncode == 0, done.stderr)

    def restore_as_single(self, node: Node) -> None:
        """Gives it the IDs and the origin of the single member."""
        self.must("snapshot", "restore", self.seed_backup, "--data-dir", node.data,
                  "--initial-advertise-peer-urls", self.single_url, "--initial-cluster", "default=" + self.single_url)

    @contextlib.contextmanager
    def restored(self, backup: str, *flags: str) -> Iterator[Node]:
        with Node(self.server, FLAGS + list(flags), start=False) as node:
            self.restore(backup, node)
            node.start()
            yield node

    def state_in(self, report: dict[str, Any]) -> dict[str, Any]:
        with self.restored(report["backup"]) as node, connect(node) as client:
            return state_of(client)

    def is_lossless(self, report: dict[str, Any], expected_hash: str = "") -> None:
        check(report["status"] == "lossless", str(report))
        check(self.must("hashkv", report["backup"]) == (expected_hash or self.hash), "the hash differs: %s" % report)


# ---- content ----

def connect(node: Node) -> contextlib.closing[Client]:
    return contextlib.closing(Client(node.endpoint))


def key_of(number: int) -> bytes:
    return b"key/%04d\xff\n" % number


def put_all(client: Client, pairs: list[tuple[bytes, bytes]]) -> None:
    for first in range(0, len(pairs), 100):
        puts = [{"request_put": {"key": key, "value": value}} for key, value in pairs[first:first + 100]]
        client.call("KV/Txn", client.message("TxnRequest", success=puts))


def call(client: Client, method: str, request: str, **fields: Any) -> Any:
    return client.call(method, client.message(request, **fields))


def fill(client: Client) -> None:
    """The values are stored compressed, but zstd leaves the markers among random bytes as they are."""
    put_all(client, [(key_of(n), b"<%04d:good>" % n + noise(300, n) + b"." * 300) for n in range(KEYS)])
    put_all(client, [(b"bulk/%04d" % n, b"b") for n in range(1000)])
    client.put(b"large", b"." * 20000 + noise(8000, 1) + b"<large:good>" + noise(32000, 2))
    put_all(client, [(b"deep/" + b"." * 900 + b"%03d" % n, b"") for n in range(80)])     # three levels
    client.put(b"long" * 1000, b"a long key")
    call(client, "Lease/LeaseGrant", "LeaseGrantRequest", ID=7, TTL=100000)
    call(client, "KV/Put", "PutRequest", key=b"leased", lease=7)
    call(client, "Auth/RoleAdd", "AuthRoleAddRequest", name="root")
    call(client, "Auth/UserAdd", "AuthUserAddRequest", name="root", password="secret")
    call(client, "Auth/UserGrantRole", "AuthUserGrantRoleRequest", user="root", role="root")


def change(client: Client, mark: bytes) -> None:
    """Updates, deletions and a conditional write, which must all find the right predecessor."""
    put_all(client, [(key_of(n), mark) for n in range(1, KEYS, 10)])
    call(client, "KV/DeleteRange", "DeleteRangeRequest", key=key_of(len(mark)))
    call(client, "KV/DeleteRange", "DeleteRangeRequest", key=b"bulk/", range_end=b"bulk0")
    revision = client.put(b"mark", b"<%s:entry>" % mark).header.revision
    call(client, "KV/Txn", "TxnRequest", compare=[{"key": b"mark", "target": 2, "mod_revision": revision}],
         success=[{"request_put": {"key": b"done/" + mark, "lease": 7}}])


def keys_of(client: Client, revision: int = 0) -> dict[bytes, Any]:
    return {kv.key: kv for kv in client.range(b"\0", b"\0", revision=revision).kvs}


def state_of(client: Client) -> dict[str, Any]:
    hashed = call(client, "Maintenance/HashKV", "HashKVRequest")
    return {"revision": hashed.header.revision, "hash": (hashed.hash, hashed.compact_revision), "keys": keys_of(client),
            "past": keys_of(client, max(hashed.compact_revision, min(18, hashed.header.revision))),
            "leased": sorted(call(client, "Lease/LeaseTimeToLive", "LeaseTimeToLiveRequest", ID=7, keys=True).keys),
            "roles": list(call(client, "Auth/UserGet", "AuthUserGetRequest", name="root").roles)}


def digest(directory: str) -> list[tuple[str, int, bytes]]:
    return [(str(path), path.stat().st_mtime_ns, hashlib.sha1(path.read_bytes()).digest() if path.is_file() else b"")
            for path in sorted(pathlib.Path(directory).rglob("*"))]


def findings(report: dict[str, Any], kind: str, affects: str) -> list[dict[str, Any]]:
    return [f for f in report["findings"] if f["kind"] == kind and f["affects"] == affects]


def is_named(key: bytes, ranges: list[dict[str, Any]]) -> bool:
    bounds = [(base64.b64decode(f["key"]), base64.b64decode(f["range_end"])) for f in ranges]
    return any(first <= key and (key < end or end == b"\0") for first, end in bounds)


# ---- faults ----

def file_of(directory: str, pattern: str) -> pathlib.Path:
    return min(pathlib.Path(directory, "member").glob(pattern))


def recorded_flush(directory: str) -> int:
    data = file_of(directory, "wal/state").read_bytes()
    return max(struct.unpack_from("<Q", data, copy + 24)[0] for copy in (0, 4096))


def rot(pattern: str, text: bytes) -> Fault:
    def fault(directory: str) -> None:
        path = file_of(directory, pattern)
        offsets = [found.start() for found in re.finditer(re.escape(text), path.read_bytes())]
        check(offsets, "%s does not contain %r" % (path, text))
        for offset in offsets:
            overwrite(path, offset)
    return fault


def bad_value(number: int) -> Fault:
    return rot("data.*", b"<%04d:good>" % number)


def control_copies(directory: str) -> list[tuple[int, bytes]]:
    """The newest first."""
    data = file_of(directory, "control").read_bytes()
    return sorted(((at, data[at:at + 4096]) for at in (0, 4096)), key=lambda copy: -struct.unpack_from("<Q", copy[1], 16)[0])


def bad_root(tree: int) -> Fault:
    """In both checkpoints."""
    def fault(directory: str) -> None:
        for _, record in control_copies(directory):
            overwrite(file_of(directory, "data.*"), struct.unpack_from("<Q", record, tree)[0] * PAGE + 100)
    return fault


def bad_inner_page(directory: str) -> None:
    path = file_of(directory, "data.*")
    for _, record in control_copies(directory):
        data, root = path.read_bytes(), struct.unpack_from("<Q", record, KEY_INDEX)[0] * PAGE
        check(struct.unpack_from("<H", data, root + 24) == (2,), "the key index does not have three levels")
        (child,) = struct.unpack_from("<Q", data, root + struct.unpack_from("<H", data, root + 44)[0])
        overwrite(path, child * PAGE + 100)


def bad_maps(directory: str) -> None:
    for path in pathlib.Path(directory, "member").glob("map.*"):
        overwrite(path, 24)


def bad_newest_control(directory: str) -> None:
    overwrite(file_of(directory, "control"), control_copies(directory)[0][0] + 100)


def removed(pattern: str) -> Fault:
    return lambda directory: file_of(directory, pattern).unlink()


def forged_root(offset_in_cell: int) -> Fault:
    """Changes the second cell of the key index's root, and corrects the checksum."""
    def fault(directory: str) -> None:
        path, (page,) = file_of(directory, "data.*"), struct.unpack_from("<Q", control_copies(directory)[0][1], KEY_INDEX)
        at = page * PAGE + struct.unpack_from("<H", path.read_bytes(), page * PAGE + 44)[0] + offset_in_cell
        overwrite(path, at, bytes([path.read_bytes()[at] ^ 1]))
        reseal(path, page)
    return fault


def torn_tail(directory: str) -> None:
    """Adds the first sector of a longer batch."""
    path = file_of(directory, "wal/0*")
    data = path.read_bytes()
    last = max(at for at in range(4096, 1 << 20, SECTOR) if data[at + 4:at + 8] == b"BTCH")
    length, _, position = struct.unpack_from("<IIQ", data, last + 16)
    length = -(-length // SECTOR) * SECTOR
    overwrite(path, last + length, data[last:last + 16] + struct.pack("<IIQ", 2048, 1, position + length))


BAD_BATCH = rot("wal/0*", b"<second:entry>")


# ---- tests ----

@pytest.fixture(scope="module")
def make_world(tmp_path_factory):
    """The first test makes the shared files, so that their servers run under its checks."""
    return functools.cache(functools.partial(World, top=str(tmp_path_factory.mktemp("salvage"))))


@pytest.fixture
def world(make_world, server):
    own = copy.copy(make_world(server))
    own.top = tempfile.mkdtemp()
    return own


def test_verify_names_faults(world: World) -> None:
    check(world.verify(world.single)["status"] == "intact", "a killed member is not intact")
    report = world.verify(world.copy(world.single, torn_tail))
    check(report["status"] == "intact" and "torn write" in str(report), str(report))
    for text, affects, fault in [
            ("of the key index: checksum", "keys", rot("data.*", b"<large:good>")), ("of the history", "revisions", bad_root(HISTORY)),
            ("of the system tree", "records", bad_root(SYSTEM)), ("sums do not match", "keys", forged_root(16)),
            ("stale page", "keys", forged_root(8)), ("the file is missing", "keys", removed("data.*")),
            ("map of used pages", "", bad_maps), ("one copy of the control record", "", bad_newest_control),
            ("control record is corrupt or missing", "", removed("control")), ("corrupt or missing", "", removed("RUSD_VERSION")),
            ("corrupt or missing", "", removed("wal/state")), ("proves that it had been flushed", "entries", BAD_BATCH),
            ("no segment is readable", "entries", lambda d: shutil.rmtree(d + "/member/wal"))]:
        report = world.verify(world.copy(world.single, fault))
        check(any(text in f["message"] for f in findings(report, "corrupt", affects)), "%s: %s" % (text, report))
    directory = world.copy(world.single, bad_value(300))
    ranges = findings(world.verify(directory), "corrupt", "keys")
    check(is_named(key_of(300), ranges) and not is_named(key_of(200), ranges), str(ranges))
    shown = world.run("verify", "--data-dir", directory).stdout
    check(re.search(r'key index: checksum does not match: keys \["key/0\d+", "key/0\d+"\)', shown), shown)
    shown = world.run("verify", "--data-dir", world.copy(world.single, rot("data.*", b"<large:good>"))).stdout
    check('keys ["large", "large\\x00")' in shown, shown)


def test_single_member_without_loss(world: World) -> None:
    for fault in (torn_tail, bad_maps, bad_newest_control, bad_root(KEY_INDEX), bad_inner_page, rot("wal/0*", b"<first:entry>"),
                  lambda d: overwrite(file_of(d, "wal/0*"), 0, bytes(4096))):
        world.is_lossless(world.salvage([world.copy(world.single, fault)]))


def test_single_member_with_archive(world: World) -> None:
    report = world.salvage([world.copy(world.single, bad_value(300), rot("wal/0*", b"<first:entry>"))], "--archive", world.archive)
    check(report["status"] == "lossless" and world.state_in(report) == world.state, str(report))
    world.is_lossless(world.salvage([world.copy(world.single, removed("control"), removed("data.*"))], "--archive", world.archive))
    with Node(world.server, FLAGS, start=False) as node:
        world.restore_as_single(node)
        report = world.salvage([node.data], "--archive", world.archive)
        check(findings(report, "lost", "entries"), "an old copy passes for the end of the WAL: %s" % report)
    archive = world.copy(world.archive, lambda d: overwrite(min(pathlib.Path(d).glob("*.db")), 50000))
    report = world.salvage([world.single], "--archive", archive)
    world.is_lossless(report)
    check(".db" in str(findings(report, "corrupt", "")), str(report))


@pytest.mark.smoke
def test_single_member_without_archive(world: World) -> None:
    directory = world.copy(world.single, bad_value(300))
    refused, report = world.salvage([directory]), world.salvage([directory], "--accept-data-loss")
    check((refused["status"], report["status"]) == ("refused", "lossy") and refused["findings"] == report["findings"], str(refused))
    with world.restored(report["backup"]) as node, connect(node) as client:
        kept, lost = keys_of(client), findings(report, "lost", "keys")
        check(client.range(b"x").header.revision >= BUMP + world.state["revision"], "the revision is not bumped")
        check("compacted" in str(error_of(keys_of, client, world.state["revision"])), "old revisions are not compacted")
    others = {key: kv for key, kv in world.state["keys"].items() if not is_named(key, lost)}
    check(key_of(300) not in kept and len(others) > KEYS - 50, str(lost))
    check(others == {key: kv for key, kv in kept.items() if not is_named(key, lost)}, "keys outside the lost ranges differ")
    world.fails("salvaged with data loss", "snapshot", "restore", report["backup"], "--archive", world.archive, "--data-dir", world.path())


def test_missing_entry_ends_the_replay(world: World) -> None:
    directory = world.copy(world.single, BAD_BATCH)
    check(world.salvage([directory])["status"] == "refused", "acknowledged writes are dropped")
    cut = world.copy(world.single, removed("wal/state"),
                     lambda d: os.truncate(file_of(d, "wal/0*"), file_of(d, "wal/0*").read_bytes().index(b"<second:entry>")))
    check(world.salvage([cut])["status"] == "refused", "a truncated segment passes for a torn write")
    report = world.salvage([directory], "--accept-data-loss")
    keys = world.state_in(report)["keys"]
    check(findings(report, "lost", "entries") and keys[key_of(1)].value == b"second" and b"done/second" not in keys, str(report))


def test_backup_before_a_missing_entry(world: World) -> None:
    archive, hole = tempfile.mkdtemp(dir=world.top), rot("wal/0*", b"<first:entry>")
    shutil.copy(min(glob.glob(world.archive + "/*.db")), archive)
    unreadable = world.copy(world.single, hole, removed("data.*"))
    report = world.salvage([unreadable], "--archive", archive, "--accept-data-loss")
    check(report["status"] == "lossy" and key_of(300) in world.state_in(report)["keys"], "an empty checkpoint is preferred: %s" % report)
    check(world.salvage([unreadable])["status"] == "refused", "without the backup, the WAL is not offered")
    report = world.salvage([world.copy(world.single, hole, bad_value(300))], "--archive", archive)
    check("its backup at entry" in str(report), "the backup is not mentioned: %s" % report)


def test_lost_auth_records_keep_authentication_on(world: World) -> None:
    directory, password = world.copy(world.single, bad_root(SYSTEM)), pathlib.Path(world.path())
    check(findings(world.salvage([directory]), "lost", "records"), "the loss is not listed")
    check("--root-password-file" in world.salvage([directory], "--accept-data-loss").get("error", ""), "root has no password")
    password.write_text("new\n")
    report = world.salvage([directory], "--accept-data-loss", "--root-password-file", str(password))
    check("lost lease" in str(findings(report, "lost", "entries")), "puts are dropped silently: %s" % report)
    with world.restored(report["backup"]) as node, connect(node) as client:
        check("user name is empty" in str(error_of(client.range, b"large")), "authentication is off")
        client.log_in("root", "new")
        check(client.range(b"large").kvs, "a key is missing")


def test_system_leaves_without_a_parent(world: World) -> None:
    """Leases and roles fill several leaves with packed cells, which must not pass for keys."""
    def records(client: Client) -> tuple[list[int], list[str], dict[bytes, Any]]:
        leases = call(client, "Lease/LeaseLeases", "LeaseLeasesRequest").leases
        return sorted(lease.ID for lease in leases), list(call(client, "Auth/RoleList", "AuthRoleListRequest").roles), keys_of(client)

    backup = world.path()
    with world.restored(world.seed_backup) as node, connect(node) as client:
        calls = [client.begin("Lease/LeaseGrant", client.message("LeaseGrantRequest", ID=n, TTL=100000)) for n in range(100, 700)]
        calls += [client.begin("Auth/RoleAdd", client.message("AuthRoleAddRequest", name="%0200d" % n)) for n in range(100)]
        for pending in calls:
            pending.result()
        call(client, "KV/Txn", "TxnRequest", success=[{"request_put": {"key": b"%d/tail" % n, "lease": n}} for n in range(100, 700, 5)])
        expected = records(client)
        world.must("--endpoints", node.endpoint, "snapshot", "save", backup)
    with world.restored(backup) as node:
        node.stop()
        directory = world.copy(node.data)
    for faults in ([bad_root(SYSTEM)], [bad_root(SYSTEM), bad_root(KEY_INDEX)]):
        report = world.salvage([world.copy(directory, *faults)])
        check(report["status"] == "lossless", str(report))
        with world.restored(report["backup"]) as node, connect(node) as client:
            check(records(client) == expected, "leases, roles or keys differ")


def test_three_members(world: World) -> None:
    """Each has another checkpoint, and only the last one has that of the compaction."""
    with Cluster(world.server, 3, flags=FLAGS) as cluster:
        members = list(cluster.members.values())
        for member in members:
            world.restore(world.seed_backup, member)
        cluster.start()
        for member in members:
            cluster.all_write(b"ready")
            with connect(member) as client:
                change(client, b"round " + member.name.encode())
                if member is members[2]:
                    call(client, "KV/Compact", "CompactionRequest", revision=client.range(b"x").header.revision - 2)
            member.stop()
            member.start()
        cluster.all_write(b"ready")
        with connect(members[0]) as client:
            change(client, b"second")
            expected = state_of(client)
        cluster.hashes_agree()
        kill_together(members, random.Random(0))
        intact = [world.copy(member.data) for member in members]
    rotten = [world.copy(directory, bad_value(100 + 200 * i)) for i, directory in enumerate(intact)]
    report = world.salvage(rotten)
    check(report["status"] == "lossless" and world.state_in(report) == expected, str(report))
    expected_hash = world.must("hashkv", report["backup"])
    world.is_lossless(world.salvage(rotten[:2]), expected_hash)
    world.is_lossless(world.salvage([world.copy(intact[0], bad_root(SYSTEM), BAD_BATCH), world.copy(rotten[1], bad_root(HISTORY)),
                                     world.copy(intact[2], bad_root(KEY_INDEX), bad_maps)]), expected_hash)
    lost = findings(world.salvage([world.copy(directory, bad_value(200)) for directory in rotten]), "lost", "keys")
    check([n for n in (100, 200, 300, 500) if is_named(key_of(n), lost)] == [200], str(lost))
    report = world.salvage([world.copy(intact[1], bad_root(SYSTEM)), world.copy(intact[2], removed("data.*"))])
    check(findings(report, "lost", "records") and not findings(report, "lost", "keys"), "the fullest checkpoint is not used: %s" % report)
    check(findings(world.salvage(intact[:1] * 2), "lost", "entries"), "a minority passes for the whole cluster")
    check("belongs to cluster" in world.salvage([intact[0], world.single]).get("error", ""), "two clusters are mixed")
    check("belongs to cluster" in world.salvage(intact, "--archive", world.archive).get("error", ""), "a foreign archive is used")


def test_uncommitted_entries(world: World) -> None:
    with Cluster(world.server, 3, flags=["--wal-segment-size=1MiB"]) as cluster:
        cluster.start()
        cluster.all_write(b"ready")
        leader = cluster.members[cluster.wait_leader()]
        others = [member for member in cluster.members.values() if member is not leader]
        with connect(leader) as client:
            client.put(b"acknowledged", b"yes")
            cluster.hashes_agree()
            kill_together(others, random.Random(0))
            error_of(client.put, b"never-committed", b"no", 0.5)
        leader.stop(signal.SIGKILL)
        has_entry = b"never-committed" in file_of(leader.data, "wal/0*").read_bytes()
        report = world.salvage([member.data for member in (leader, *others)])
        content = pathlib.Path(report["backup"]).read_bytes()
        check(report["status"] == "lossless" and b"acknowledged" in content and b"never-committed" not in content, str(report))
        # Without the third WAL, the entry may have had a majority.  A slow leader may have stepped down before it.
        report = world.salvage([leader.data, others[0].data])
        check(report["status"] == ("refused" if has_entry else "lossless"), str(report))


def test_checkpoint_before_a_snapshot(world: World) -> None:
    """A snapshot has voided a deposed leader's entries, so its WAL has no gap.  Then its store is put back from an older copy."""
    with Cluster(world.server, 3, flags=[*FLAGS, "--wal-keep-size=0", "--snapshot-catchup-entries=0"]) as cluster:
        *others, victim = cluster.members.values()
        victim.flags.append("--election-timeout=30000")         # it must go on leading without a quorum
        cluster.start()
        cluster.all_write(b"ready")
        victim.stop()
        stored = pathlib.Path(victim.stored)
        old = {path: path.read_bytes() for pattern in ("control", "data.*", "map.*") for path in stored.glob(pattern)}
        victim.start()
        cluster.lead(victim.name)
        with connect(victim) as client:
            client.put(b"committed", b"")
            kill_together(others, random.Random(0))
            calls = [client.begin("KV/Put", client.message("PutRequest", key=b"<void %d>" % n)) for n in range(100)]
            wait_until(lambda: sum(path.read_bytes().count(b"<void ") for path in stored.glob("wal/0*")) >= len(calls), "the WAL has the puts", every=0.1)
            victim.stop(signal.SIGKILL)
        cluster.start(others)
        with connect(others[0]) as client:
            for _ in range(6):
                wait_until(lambda: error_of(client.put, b"large", bytes(1 << 19)) is None, "a put succeeds")
        for member in others:           # a stop takes a checkpoint, which frees the old segments
            member.stop()
            member.start()
            wait_until(lambda member=member: not glob.glob(member.stored + "/wal/0*-0000000000000001"), "the first segment is removed")
        victim.start()
        cluster.all_write(b"after")
        cluster.hashes_agree()
        check(victim.logged("a received snapshot was installed"), "the member has caught up without a snapshot")
        victim.stop()
        for path, content in old.items():
            path.write_bytes(content)

        check("follows a snapshot" in str(findings(world.verify(victim.data), "corrupt", "entries")), "verify accepts the old checkpoint")
        check(world.salvage([victim.data])["status"] == "refused", "salvage bridges the snapshot with void entries")
        victim.start()
        check(victim.logged("follows a snapshot"), "recovery accepts the old checkpoint")
        cluster.hashes_agree()


def test_set_aside_segments(world: World) -> None:
    """Two members have begun to repair their WAL and the third is gone, so the cluster waits."""
    with Cluster(world.server, 3, flags=FLAGS) as cluster:
        members = list(cluster.members.values())
        for member in members:
            world.restore(world.seed_backup, member)
        cluster.start()
        cluster.all_write(b"ready")
        with connect(members[0]) as client:
            for mark in (b"first", b"second", b"third"):
                change(client, mark)
                cluster.hashes_agree()        # so that later batches prove the flush of these
        backup = world.path()
        world.must("--endpoints", members[0].endpoint, "snapshot", "save", backup)
        kill_together(members, random.Random(0))
        for member, mark in zip(members[:2], (b"first", b"second"), strict=True):
            rot("wal/0*", b"<%s:entry>" % mark)(member.data)
            member.launch()
            wait_until(lambda member=member: glob.glob(member.stored + "/wal/corrupt.*"), "the WAL is set aside")
            member.stop(signal.SIGKILL)
        check("repair has not finished" in str(findings(world.verify(members[0].data), "corrupt", "entries")), "an empty WAL is intact")
        world.is_lossless(world.salvage([member.data for member in members[:2]]), world.must("hashkv", backup))


def test_other_histories_are_refused(world: World) -> None:
    with Node(world.server, FLAGS, start=False) as node:
        world.restore_as_single(node)
        node.start()
        with connect(node) as client:
            change(client, b"other")
        world.fails("in use", "verify", "--data-dir", node.data)
        world.fails("in use", "salvage", "--data-dir", node.data, world.path())
        node.stop()
        for report in (world.salvage([world.single, node.data]), world.salvage([node.data], "--archive", world.archive)):
            check("histor" in report.get("error", ""), str(report))


@pytest.mark.parametrize("fault", ["later-batch", "whole-wal", "not-archived"])
def test_forced_member_with_a_bucket(world: World, fault: str) -> None:
    """Its checkpoint still names the former history."""
    bucket = tempfile.mkdtemp(dir=world.top)
    archiving = ["--archive-remote=" + bucket, "--archive-timeout=1s", "--rclone-program=" + (shutil.which("rclone") or missing("rclone"))]

    def write(node: Node, *keys: bytes) -> None:
        with connect(node) as client:
            revision = [client.put(key, key + b"-value").header.revision for key in keys][-1]
        if archiving[0] in node.flags:
            wait_restorable(revision, node)

    with Node(world.server, FLAGS + archiving) as node:
        # An absent member would delay the history ID, and with it the archive.
        wait_bootstrapped(node)
        # Forcing begins a new history only if it removes a member.
        world.must("--endpoints", node.endpoint, "member", "add", "absent", "--learner", "--peer-urls=http://127.0.0.1:%d" % free_ports(1)[0])
        write(node, b"early")
        node.stop()
        if fault == "not-archived":
            # The former history goes on without this copy.
            survivor = world.copy(node.data)
            node.start()
            write(node, b"abandoned")
            node.stop()
            shutil.rmtree(node.data)
            shutil.copytree(survivor, node.data)
        node.flags = FLAGS + ["--force-new-cluster"] + archiving * (fault != "not-archived")
        node.start()
        write(node, b"forced", b"later")
        wait_until(lambda: recorded_flush(node.data) >= node.metrics()["rusd_wal_appended_bytes"], "wal/state covers the WAL", every=0.1)
        node.stop(signal.SIGKILL)
        directory = world.copy(node.data)
    for segment in pathlib.Path(directory).glob("member/wal/0*-*"):
        content = segment.read_bytes()
        if fault == "whole-wal":
            overwrite(segment, 4096, bytes(len(content) - 4096))
        elif fault == "later-batch" and b"forced-value" in content:
            overwrite(segment, content.index(b"forced-value"))
    report = world.salvage([directory], "--archive", bucket, "--accept-data-loss")
    check(report["status"] == "lossless" or fault == "whole-wal", str(report))
    with world.restored(report["backup"]) as node, connect(node) as client:
        assert sorted(keys_of(client)) == [b"early", b"forced", b"later"]


@pytest.mark.parametrize("archives", [False, True], ids=["plain", "archiving"])
def test_forced_survivor_with_its_new_members(world: World, archives: bool) -> None:
    """Only the survivor's WAL, which is lost, shows that it has left the history of its checkpoint."""
    flags = FLAGS + ["--initial-cluster-state=auto"]
    if archives:
        flags += ["--archive-remote=" + tempfile.mkdtemp(dir=world.top), "--rclone-program=" + (shutil.which("rclone") or missing("rclone"))]
    with Cluster(world.server, 3, flags=flags) as cluster:
        survivor, *others = members = list(cluster.members.values())
        cluster.start()
        cluster.all_write(b"early")
        for member in members:
            member.stop()
        former = [world.copy(member.data) for member in others]
        for member in others:
            shutil.rmtree(member.data)
        survivor.flags = survivor.flags + ["--force-new-cluster"]
        cluster.start()
        wait_until(lambda: not any(member.status().isLearner for member in others), "the new members vote")
        cluster.all_write(b"forced")
        cluster.hashes_agree()
        for member in others:
            member.stop()
        survivor.stop(signal.SIGKILL)
        forced, *new = [world.copy(member.data) for member in members]
    for segment in pathlib.Path(forced).glob("member/wal/0*-*"):
        overwrite(segment, 4096, bytes(segment.stat().st_size - 4096))
    for directories in [forced, *new], [*new, forced]:
        report = world.salvage(directories)
        check(report["status"] == "lossless", str(report))
    with world.restored(report["backup"]) as node, connect(node) as client:
        check({b"early", b"forced"} <= set(keys_of(client)), "a write is lost")
    # These two are a majority of the former cluster, which lacks the later write.
    report = world.salvage([forced, *former])
    check("another history" in report.get("error", ""), str(report))


def test_careless_operator(world: World) -> None:
    etcd, junk, output = pathlib.Path(world.path()), pathlib.Path(world.path()), world.path()
    (etcd / "member/snap").mkdir(parents=True)
    shutil.copy(world.seed_backup, etcd / "member/snap/db")
    junk.mkdir()
    (junk / "control").write_bytes(b"junk" * 5000)
    for path, text in ((etcd, "etcd data directory"), (junk, "neither a control record nor a WAL"), (world.top, "no rusd data"),
                       (world.path(), "No such file"), (world.seed_backup, "not a directory")):
        world.fails(text, "verify", "--data-dir", str(path))
        world.fails(text if path != world.top else "must be outside", "salvage", "--data-dir", str(path), output)
    world.fails("already exists", "salvage", "--data-dir", world.single, world.seed_backup)
    world.fails("no backup", "salvage", "--data-dir", world.single, "--archive", str(junk), output)
    world.fails("one member", "verify", "--data-dir", str(junk), "--data-dir", world.single)
    for wrong in (world.single + "/member", world.seed_backup):
        world.fails("no WAL found", "verify", "--data-dir", world.single, "--wal-dir", wrong)
        world.fails("no WAL found", "salvage", "--data-dir", world.single, "--wal-dir", wrong, "--accept-data-loss", output)
    check(os.listdir(os.path.dirname(output)) == [], "a failure leaves a file")

    directory, wal = world.copy(world.single), world.path()
    os.rename(directory + "/member/wal", wal)
    os.symlink(world.path(), directory + "/member/wal")
    world.fails("--wal-dir", "verify", "--data-dir", directory)
    os.remove(directory + "/member/wal")
    paths = [path for top in (directory, wal) for path in (pathlib.Path(top), *pathlib.Path(top).rglob("*"))]
    for path in paths:
        path.chmod(0o500)
    check(world.verify(directory, "--wal-dir", wal)["status"] == "intact", "a read-only directory is not intact")
    world.is_lossless(world.salvage([directory], "--wal-dir", wal))
    world.is_lossless(world.salvage([world.single, directory], "--wal-dir=", "--wal-dir", wal))
    for path in paths:
        path.chmod(0o700)


def test_full_disk_leaves_nothing(world: World) -> None:
    place = os.path.dirname(world.path())
    mounted = subprocess.run(["mount", "-t", "tmpfs", "-o", "size=128k", "tmpfs", place], capture_output=True, text=True, check=False)
    if mounted.returncode != 0:
        pytest.skip("no tmpfs can be mounted here: " + mounted.stderr.strip())
    try:
        world.fails("No space left", "salvage", "--data-dir", world.single, place + "/backup")
        check(os.listdir(place) == [], "a full disk leaves a file")
    finally:
        subprocess.run(["umount", "-l", place], check=True)


def test_interrupt_leaves_nothing(world: World) -> None:
    """The command blocks on the password file, which is a pipe."""
    pipe, output = world.path(), world.path()
    os.mkfifo(pipe)
    with subprocess.Popen([world.ctl, "salvage", "--data-dir", world.single, "--root-password-file", pipe, output],
                          stderr=subprocess.PIPE) as process, open(pipe, "wb"):
        check(os.path.exists(output + ".part"), "the output is not being written")
        process.send_signal(signal.SIGINT)
        check(b"interrupted" in process.communicate(timeout=5 * PATIENCE)[1] and process.returncode == 5, "exit status %s" % process.returncode)
    check(os.listdir(os.path.dirname(output)) == [], "an interrupt leaves a file")


@pytest.mark.parametrize("number", [signal.SIGABRT, signal.SIGXCPU, signal.SIGKILL])
def test_crash_leaves_nothing(world: World, number: int) -> None:
    """SIGKILL cannot be caught, so the next run reuses its file."""
    pipe, output = world.path(), world.path()
    os.mkfifo(pipe)
    words = [world.ctl, "salvage", "--data-dir", world.single, output]
    with subprocess.Popen([*words, "--root-password-file", pipe], stderr=subprocess.PIPE, cwd=os.path.dirname(pipe)) as process, open(pipe, "wb"):
        process.send_signal(number)
        error = process.communicate(timeout=5 * PATIENCE)[1]
    check(process.returncode == -number and (b"process crashed" in error) == (number == signal.SIGABRT), "%s: %r" % (process.returncode, error))
    if number == signal.SIGKILL:
        subprocess.run(words, capture_output=True, check=True, timeout=5 * PATIENCE)
        os.unlink(output)
    check(os.listdir(os.path.dirname(output)) == [], "a file is left")


def corrupt_at_random(directory: str, chooser: random.Random) -> bool:
    """Returns True if corruption may now pass unnoticed: after a forged checksum, or without wal/state."""
    path = file_of(directory, chooser.choice(["data.*"] * 6 + ["wal/0*"] * 3 + ["control", "map.*", "wal/state", "RUSD_VERSION"]))
    used = len(path.read_bytes()[:1 << 20].rstrip(b"\0"))
    offset, how = chooser.randrange(max(used, 1)), chooser.choice(["bit", "zeros", "junk", "moved", "truncated", "forged", "forged"])
    if how == "truncated":
        os.truncate(path, offset)
    elif how == "moved":
        source = chooser.randrange(max(used, 1)) // PAGE * PAGE
        overwrite(path, offset // PAGE * PAGE, path.read_bytes()[source:source + PAGE])
    elif how in ("zeros", "junk"):
        overwrite(path, offset // 4096 * 4096, bytes(4096) if how == "zeros" else chooser.randbytes(4096))
    elif used > 0:
        overwrite(path, offset, bytes([path.read_bytes()[offset] ^ 1 << chooser.randrange(8)]))
    if how == "forged" and path.name.startswith("data"):
        reseal(path, offset // PAGE)
        return True
    return path.name == "state"


def random_round(world: World, chooser: random.Random) -> None:
    directory = world.copy(world.single)
    forged = sum(corrupt_at_random(directory, chooser) for _ in range(chooser.randint(1, 4)))
    verified, report = world.verify(directory), world.salvage([directory], "--accept-data-loss")
    if report["status"] == "lossy":
        world.must("hashkv", report["backup"])          # restores it in memory
    if not forged and (verified["status"] == "intact" or report["status"] == "lossless"):
        world.is_lossless(report)
    shutil.rmtree(directory)


@pytest.mark.busy
@pytest.mark.parametrize("rounds", amounts("CORRUPTIONS", slow=8, long=1000))
def test_random_corruption(world: World, rounds: int) -> None:
    seed = int(os.environ.get("SEED") or 1)
    for number in range(seed, seed + rounds):
        try:
            random_round(world, random.Random(number))
        except Exception:
            print("# repeat with SEED=%d CORRUPTIONS=1" % number)
            raise
