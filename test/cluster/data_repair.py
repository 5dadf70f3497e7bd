"""A member repairs its data file from its peers, whatever interrupts it.  Needs an INJECT=1 server.

test/cluster/data_repair.py
"""
from __future__ import annotations

import contextlib
import glob
import os
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from bad_pages import KEYS, VICTIM, connect, data_file, expect_data_loss, expect_failed_get, fill, has_condition, rot_value, spoil, value_of
from cluster import STEADY_MS, TIMERS_MS, Cluster, Member
from node import Node, check, error_of, wait_until

pytestmark = [pytest.mark.slow, pytest.mark.inject, pytest.mark.plain, pytest.mark.dedicated]

FLAGS = ["--log-level=info"]
WITHOUT_STORE = "starting without a store"
STEPS = ["repair-paused", "transfer-chunk", "transfer-before-verify", "repair-fetched", "install-before-control", "install-after-control",
         "install-before-removal"]


@contextlib.contextmanager
def filled(program: str, count: int = 3, flags: tuple[str, ...] = (), election_ms: int = STEADY_MS) -> Iterator[Cluster]:
    with Cluster(program, count, flags=[*FLAGS, *flags], election_ms=election_ms) as cluster:
        cluster.start()
        fill(cluster.members["m0"])
        cluster.hashes_agree()
        yield cluster


def rot_unnoticed(member: Member, key: bytes = VICTIM) -> None:
    """Reads the leaf first, because the pager's read-ahead could otherwise find it at any time and start a repair."""
    with connect(member) as client:
        client.range(key, serializable=True)
    rot_value(member, key)


def rotten(member: Member, key: bytes = VICTIM) -> None:
    """Restarts the member with a bad leaf that it has not found yet."""
    member.stop()
    member.start()
    rot_unnoticed(member, key)


def expect_repair(member: Member, old_file: str) -> None:
    wait_until(lambda: not os.path.exists(old_file), "the old data file is replaced")
    member.wait_ready()
    with connect(member) as client:
        found = client.range(b"key/", b"key0").kvs
    check(sum(kv.value == value_of(kv.key) for kv in found) == KEYS, "the repaired store lacks keys")


def put_until(member: Member, key: bytes) -> None:
    def put() -> bool:
        with connect(member) as client:
            return not error_of(client.put, key, b"x")
    wait_until(put, "a write through %s succeeds" % member.name)


def test_third_is_down(program: str) -> None:
    """The quorum needs the corrupt member's votes and acknowledgements throughout."""
    with filled(program) as cluster:
        intact, victim, third = cluster.members.values()
        third.stop()
        rotten(victim)
        cluster.lead(victim.name)
        old_file = data_file(victim)
        written = [b"seen/%d" % n for n in range(20)]
        with connect(intact) as writer:
            lease = writer.call("Lease/LeaseGrant", writer.message("LeaseGrantRequest", TTL=600))
            expect_failed_get(victim)
            for key in written:
                writer.put(key, b"x")
        expect_repair(victim, old_file)
        with connect(victim) as client:
            send, responses = client.duplex("Watch/Watch")
            send(client.message("WatchRequest", create_request={"key": b"seen/", "range_end": b"seen0", "start_revision": lease.header.revision}))
            seen: list[bytes] = []
            while len(seen) < len(written):
                seen += [event.kv.key for event in next(responses).events]
            check(seen == written, "the watch has missed or repeated events: %s" % seen)
            check(client.call("Lease/LeaseTimeToLive", client.message("LeaseTimeToLiveRequest", ID=lease.ID)).TTL > 0, "the lease is gone")
        check(not victim.logged(WITHOUT_STORE), "a bad page that only a reader needed has restarted the member")

        rotten(victim)
        old_file = data_file(victim)
        put_until(intact, VICTIM + b"+")
        expect_repair(victim, old_file)
        check(victim.logged(WITHOUT_STORE), "the applier has not needed the bad page")

        victim.stop()
        old_file = data_file(victim)
        spoil("control")(victim)
        victim.launch()
        expect_repair(victim, old_file)
        victim.stop()
        cluster.start([victim, third])
        cluster.all_write(b"after")
        cluster.hashes_agree()

        victim.stop()
        old_file = data_file(victim)
        os.truncate(old_file, 4096)
        victim.launch()
        check(victim.wait() != 0 and victim.logged("--repair-count-reset"), "a fourth corruption has not stopped the member")
        victim.flags.append("--repair-count-reset=9999999999")
        victim.launch()
        expect_repair(victim, old_file)


@pytest.mark.parametrize("is_outdated", [False, True], ids=["missing", "outdated"])
def test_control_lost_after_snapshot(program: str, is_outdated: bool) -> None:
    """Only the control record knew where the snapshot has interrupted the Raft log."""
    with Cluster(program, 3, flags=[*FLAGS, "--wal-segment-size=1048576", "--wal-keep-size=0", "--snapshot-catchup-entries=0"]) as cluster:
        cluster.start()
        intact, other, victim = cluster.members.values()
        cluster.hashes_agree()
        victim.stop()
        control = Path(victim.stored, "control")
        outdated = control.read_bytes()
        for _ in range(3):
            fill(intact)
        for member in (intact, other):
            member.stop()
            member.start()
        victim.start()
        check(victim.logged("a received snapshot was installed"), "the member has caught up without a snapshot")
        wait_until(lambda: len(glob.glob(os.path.join(victim.stored, "data.*"))) == 1, "the checkpointer removes the replaced data file")
        old_file = data_file(victim)
        victim.stop()
        if is_outdated:
            control.write_bytes(outdated)
        else:
            control.unlink()
        victim.launch()
        expect_repair(victim, old_file)
        cluster.hashes_agree()


def test_outdated_control(program: str) -> None:
    """The control file is put back from before a repair, and no other member runs."""
    with filled(program, 2) as cluster:
        intact, victim = cluster.members.values()
        victim.stop()
        control, old_file = Path(victim.stored, "control"), data_file(victim)
        outdated = control.read_bytes()
        rot_value(victim)
        victim.launch()
        put_until(intact, VICTIM + b"+")
        expect_repair(victim, old_file)
        check(not victim.logged("cannot repair it"), "a member that repairs itself has asked for a salvage")
        intact.stop()
        victim.stop()
        only_copy, request = data_file(victim), Path(victim.stored, "force-new-cluster")
        control.write_bytes(outdated)
        for _ in range(2):
            request.write_bytes(b"")
            victim.launch()
            wait_until(lambda: b"without a usable store" in request.read_bytes(), "rusdctl force-new-cluster is refused")
            victim.stop()
            check(os.path.exists(only_copy), "the only data file was deleted")
        request.unlink()
        cluster.start()
        cluster.hashes_agree()


def test_authentication_stays_on(program: str) -> None:
    """The member has no store and no source, so only the wait keeps a client out."""
    with filled(program, 2) as cluster:
        intact, victim = cluster.members.values()
        with connect(intact) as client:
            client.call("Auth/UserAdd", client.message("AuthUserAddRequest", name="root", options={"no_password": True}))
            client.call("Auth/UserGrantRole", client.message("AuthUserGrantRoleRequest", user="root", role="root"))
            client.call("Auth/AuthEnable", client.message("AuthEnableRequest"))
        intact.stop()
        victim.stop()
        spoil("map.*")(victim)
        victim.launch()
        wait_until(lambda: has_condition(victim, "repair-no-source"), "the member says that it waits for a source")
        check(victim.get("/livez")[0] == 200 and victim.get("/readyz")[0] == 503, "a member without a store must be live, but not ready")
        with connect(victim) as client:
            check(error_of(client.range, VICTIM, serializable=True, timeout=0.3), "a member without a store has served a read")
        cluster.start([intact])
        victim.wait_ready()
        with connect(victim) as client:
            error = error_of(client.range, VICTIM, serializable=True)
        check(error is not None and "user name is empty" in error[1], "authentication is off after the repair: %s" % (error,))


def test_all_are_corrupt(program: str) -> None:
    """Every member has a different bad page."""
    with filled(program, election_ms=TIMERS_MS) as cluster:
        members = list(cluster.members.values())
        victims = [b"key/0500", b"key/1500", b"key/2500"]
        for member, key in zip(members, victims):
            rotten(member, key)
        files = [data_file(member) for member in members]
        # The other members find their own bad pages while they send.
        with connect(members[0]) as client:
            expect_data_loss(error_of(client.range, victims[0], serializable=True))
        for has_restarted in (False, True):
            for member in members:
                wait_until(lambda member=member: has_condition(member, "repair-no-source"), "%s finds no source" % member.name)
            cluster.wait_leader()
            for member, own in zip(members, victims):
                with connect(member) as client:
                    for error in (error_of(client.put, own + b"+", b"x"),
                                  error_of(client.call, "KV/Compact", client.message("CompactionRequest", revision=5)),
                                  error_of(client.call, "Maintenance/Defragment", client.message("DefragmentRequest"))):
                        check(error is not None and "rusdctl salvage" in error[1], "a write was not refused: %s" % (error,))
                    for key in set(victims) - {own}:
                        check(client.range(key).kvs[0].value == value_of(key), "an intact key is unreadable")
            check([data_file(member) for member in members] == files, "a data file was replaced")
            check(not any(member.logged("unrecognized files") for member in members), "a member does not know its own files")
            check(not any(member.logged("the applier needs") for member in members), "an applier has died")
            for member in members if not has_restarted else []:
                member.stop()
            for member in members if not has_restarted else []:
                member.launch()


def inject(member: Member, text: str) -> None:
    with open(os.path.join(member.stored, "inject"), "w") as file:
        file.write(text)
    with contextlib.suppress(FileNotFoundError):
        os.remove(os.path.join(member.stored, "inject.waits"))


def test_killed_at_each_step(program: str) -> None:
    """One repair is killed at each step until it has committed.  The later steps need a new fault."""
    with filled(program, 2, ("--sandbox=false", "--repair-count-reset=9999999999")) as cluster:
        intact, victim = cluster.members.values()
        for has_store in (True, False):
            needs_fault = True
            for step in STEPS:
                if needs_fault:
                    victim.stop()
                    old_file = data_file(victim)
                    if not has_store:
                        os.truncate(old_file, 4096)
                inject(victim, step + "=wait")
                victim.launch()
                if needs_fault and has_store:
                    victim.wait_ready()
                    rot_unnoticed(victim)
                    expect_failed_get(victim)
                wait_until(lambda: os.path.exists(os.path.join(victim.stored, "inject.waits")), "the repair reaches " + step)
                if step.startswith(("transfer", "install")):
                    put_until(intact, b"during/%d/%s" % (has_store, step.encode()))
                victim.stop(signal.SIGKILL)
                check(os.path.getsize(old_file) > 0, "the old data file was discarded before " + step)
                inject(victim, "")
                needs_fault = STEPS.index(step) >= STEPS.index("install-after-control")
                if needs_fault:
                    victim.launch()
                    expect_repair(victim, old_file)
        with connect(victim) as client:
            check(client.range(b"during/", b"during0", count_only=True).count == 10, "an acknowledged write is lost")
        cluster.hashes_agree()


def test_full_disk(program: str) -> None:
    with Cluster(program, 2, flags=[*FLAGS, "--wal-segment-size=1048576"]) as cluster:
        intact, victim = cluster.members.values()
        os.mkdir(victim.data)
        if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=48m,mode=700", "tmpfs", victim.data], capture_output=True).returncode != 0:
            pytest.skip("no tmpfs can be mounted here")
        try:
            cluster.start()
            fill(intact)
            cluster.hashes_agree()
            rotten(victim)
            old_file, ballast = data_file(victim), os.path.join(victim.data, "ballast")
            with open(ballast, "wb", buffering=0) as file, contextlib.suppress(OSError):
                while file.write(bytes(1 << 18)):
                    pass
            expect_failed_get(victim)
            wait_until(lambda: has_condition(victim, "repair-no-space"), "the member says that it waits for disk space")
            with connect(victim) as client:
                check(client.range(b"key/0001").kvs[0].value == value_of(b"key/0001"), "an intact key is unreadable")
            check(data_file(victim) == old_file, "the old data file is gone")
            os.remove(ballast)
            expect_repair(victim, old_file)
            cluster.all_write(b"after")
        finally:
            victim.stop(signal.SIGKILL)
            subprocess.run(["umount", "-l", victim.data], check=True)


@pytest.mark.smoke
def test_single_member(program: str) -> None:
    """A single member keeps its files."""
    with Node(program) as node:
        fill(node)
        node.stop()
        os.truncate(data_file(node), 4096)
        node.launch()
        check(node.wait() != 0, "a single member runs without its data")
        check(node.logged("rusdctl verify") and node.logged("rusdctl salvage"), "the server log does not name the tools")
        check(os.path.getsize(data_file(node)) == 4096, "the data file was changed")
