"""Finds members whose data differ from those of the others: while the cluster runs, at compactions, and at the start.

The test changes a value in the data file of a stopped member, and seals the page again (doc/internals/formats/pages.md).  So only a comparison finds it.

test/cluster/corrupt.py
"""
import contextlib
import itertools
import os
import shutil
import signal
import struct
import tempfile
from typing import List, Tuple

import pytest

from bad_data import COPY, ROOT, SOUND, SPOILT, alarms, begun, spoil, write
from certs import Authority
from cluster import Cluster, Member
from crc import crc32c
from node import PATIENCE, Client, check, error_of, noise, wait_until
from paste import paste, quoted
from reconfiguration import Joiner, add, url

pytestmark = pytest.mark.slow

ALARMED = ["--corrupt-mend=false"]          # mending.py tests members that mend themselves
NEWEST = ["--corrupt-check-time=200ms"] + ALARMED
COMPACTIONS = ["--feature-gates=CompactHashCheck=true", "--compact-hash-check-time=200ms"] + ALARMED
AT_START = ["--feature-gates=InitialCorruptCheck=true"]
PASSES = ("finished peer corruption check", "finished compaction hash check")


# ---- damage ----


def advance(member: Member, revisions: int) -> None:
    """Raises the revision in a member's control record above the one that it has reached (doc/internals/formats/control.md)."""
    with open(os.path.join(member.stored, "control"), "r+b") as f:
        for at in (0, COPY):
            f.seek(at)
            record = bytearray(f.read(1288))
            revision, = struct.unpack_from("<q", record, ROOT + 56)
            struct.pack_into("<q", record, ROOT + 56, revision + revisions)
            struct.pack_into("<I", record, 0, crc32c(bytes(record[4:])))
            f.seek(at)
            f.write(record)


# ---- what is seen ----


def number_of(member: Member) -> int:
    return member.told_status().header.member_id


def compact(member: Member, revision: int) -> None:
    client = Client(member.endpoint, member.tls)
    try:
        client.call("KV/Compact", client.message("CompactionRequest", revision=revision, physical=True))
    finally:
        client.close()


def passes(cluster: Cluster) -> int:
    """Returns how many comparisons all members have made."""
    return sum(text in line for m in cluster.members.values() for line in m.log() for text in PASSES)


def expect_alarm(cluster: Cluster, number: int, leader: str = "") -> None:
    """Checks that only this member has the alarm.  Then nobody can write, and everybody can read.  leader: who has to lead until it is raised."""
    member = cluster.members["m0"]

    def raised() -> List[int]:
        if leader:
            cluster.lead(leader)           # a slow machine may have elected another one
        return alarms(member)
    found = wait_until(raised, "an alarm is raised", every=0.1)
    check(found == [number], "the alarm names %s, not %x" % (["%x" % x for x in found], number))
    client = Client(member.endpoint, member.tls)
    try:
        error = error_of(client.put, b"b", b"1")
        check(error == ("DATA_LOSS", "etcdserver: corrupt cluster"), "a put is answered by %s" % (error,))
        check(client.range(b"a").count == 1, "nothing is read")
    finally:
        client.close()


# ---- the newest revision ----

def test_a_follower_is_found(program: str) -> None:
    """A follower with other data is found."""
    with begun(program, NEWEST) as cluster:
        cluster.lead("m0")
        cluster.members["m2"].stop()
        spoil(cluster.members["m2"])
        cluster.members["m2"].start()
        expect_alarm(cluster, number_of(cluster.members["m2"]))


def test_a_leader_is_found(program: str) -> None:
    """The leader has wrong data, and the two others agree."""
    with begun(program, []) as cluster:
        cluster.members["m1"].stop()
        spoil(cluster.members["m1"])
        cluster.members["m1"].flags += NEWEST
        cluster.members["m1"].start()
        expect_alarm(cluster, number_of(cluster.members["m1"]), leader="m1")


def test_who_is_ahead_is_found(program: str) -> None:
    """A member that is ahead of the leader is found."""
    with begun(program, NEWEST) as cluster:
        cluster.lead("m0")
        cluster.members["m1"].stop()
        advance(cluster.members["m1"], 1000)
        cluster.members["m1"].start()
        expect_alarm(cluster, number_of(cluster.members["m1"]), leader="m0")


def test_it_is_found_over_tls(program: str) -> None:
    """Other data are found where members speak TLS."""
    directory = tempfile.mkdtemp(prefix="rusd-corrupt.")
    try:
        authority = Authority(directory, "authority")
        cert, key = authority.issue("member", ip="127.0.0.1")
        tls = ["--peer-cert-file", cert, "--peer-key-file", key, "--peer-trusted-ca-file", authority.cert, "--peer-client-cert-auth"]
        with begun(program, NEWEST + tls, scheme="https") as cluster:
            cluster.lead("m0")
            cluster.members["m2"].stop()
            spoil(cluster.members["m2"])
            cluster.members["m2"].start()
            expect_alarm(cluster, number_of(cluster.members["m2"]))
    finally:
        shutil.rmtree(directory, ignore_errors=True)


@pytest.mark.busy
def test_sound_members_raise_none(program: str) -> None:
    """There is no alarm, however often the members compare, while clients write, delete and compact, a learner joins, and members start again."""
    flags = ["--corrupt-check-time=1ms", "--feature-gates=CompactHashCheck=true", "--compact-hash-check-time=1ms"]
    with begun(program, flags) as cluster, Joiner(program, "learner", {m.name: url(m) for m in cluster.members.values()}) as learner:
        client = Client(cluster.members["m0"].endpoint)
        wait_until(lambda: error_of(add, client, learner.peer, learner=True) is None, "a learner is added")
        learner.start()
        end, numbers = passes(cluster) + 50, itertools.count(1)

        def has_compared() -> bool:
            for number in itertools.islice(numbers, 10):
                revision = client.put(b"k%d" % (number % 7), b"%d" % number).header.revision
                if number % 5 == 0:
                    revision = client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=b"\0", range_end=b"\0")).header.revision
                if number % 3 == 0:
                    client.call("KV/Compact", client.message("CompactionRequest", revision=revision))
                if number % 200 == 100:
                    cluster.members["m%d" % (1 + number // 200 % 2)].stop()
                if number % 200 == 199:
                    cluster.members["m%d" % (1 + number // 200 % 2)].start()
            return passes(cluster) >= end
        wait_until(has_compared, "the members keep comparing", 10 * PATIENCE, every=0)
        client.close()
        check(alarms(cluster.members["m0"]) == [], "there is an alarm")


def test_nobody_compares_unasked(program: str) -> None:
    with begun(program, [], count=1) as cluster:
        check(cluster.members["m0"].of_kind("compare") == [], "there is a process for it")


# ---- compactions ----

def test_a_compaction_tells(program: str) -> None:
    """The hash of a compaction tells who has other data."""
    with begun(program, COMPACTIONS) as cluster:
        cluster.members["m2"].stop()
        spoil(cluster.members["m2"])
        cluster.members["m2"].start()
        compact(cluster.members["m0"], write(cluster.members["m0"], b"c", b"1"))
        expect_alarm(cluster, number_of(cluster.members["m2"]))


def hash_at(member: Member, revision: int) -> Tuple[int, int]:
    client = Client(member.endpoint, member.tls)
    try:
        answer = client.call("Maintenance/HashKV", client.message("HashKVRequest", revision=revision))
        return answer.hash, answer.compact_revision
    finally:
        client.close()


def test_a_large_store_is_read_only_to_compare(program: str) -> None:
    """Only m0 has the gate.  The others finish the hash of a compaction when they are asked, and cannot after the next one (D61)."""
    with Cluster(program, 3) as cluster:
        gated, other = cluster.members["m0"], cluster.members["m1"]
        gated.flags += COMPACTIONS
        cluster.start()
        revisions = [write(gated, b"large%d" % n, noise(1 << 20, n)) for n in range(72)][-3:]
        with contextlib.closing(Client(other.endpoint)) as client:
            client.range(b"a")              # waits until it has applied these revisions: HashKV fails for a future one
        for revision in revisions:
            compact(gated, revision)
            wait_until(lambda revision=revision: hash_at(other, revision) == hash_at(gated, revision), "the hashes are the same", every=0.1)
        wait_until(lambda: error_of(hash_at, other, revisions[1]) is not None, "the hash of an earlier compaction is gone", every=0.1)
        check(hash_at(gated, revisions[1])[1] == revisions[0], "the member that compares has not kept it")


def test_without_a_majority_nobody_is_named(program: str) -> None:
    """Where no majority holds the same nobody is named."""
    with begun(program, COMPACTIONS) as cluster:
        for name, value in (("m1", SPOILT), ("m2", SPOILT[::-1])):
            cluster.members[name].stop()
            spoil(cluster.members[name], new=value)
            cluster.members[name].start()
        compact(cluster.members["m0"], write(cluster.members["m0"], b"c", b"1"))
        expect_alarm(cluster, 0)


# ---- the start ----

def test_the_start_fails(program: str) -> None:
    """A member with other data does not start.  It tells which member differs, and what to do."""
    with begun(program, AT_START) as cluster:
        member = cluster.members["m2"]
        number = number_of(member)
        member.stop()
        spoil(member)
        member.launch()
        status = member.wait()
        check(status == 1, "it ended with %s" % status)
        member.tells("%x found data inconsistency with peers" % number, "the log does not say why")
        hashes = paste(program + "ctl", quoted("".join(member.log()), "endpoint hashkv").replace("OTHER_MEMBER", cluster.members["m0"].endpoint), cluster.directory)
        check([len(set(column)) for column in zip(*(line.split(", ")[:2] for line in hashes.stdout.splitlines()))] == [2, 1], "the others agree: %s" % hashes)
        spoil(member, SPOILT, SOUND)
        member.start()
        member.tells("initial corruption checking passed; no corruption", "it was not compared")
        check(alarms(cluster.members["m0"]) == [], "there is an alarm")


def test_all_start_at_once(program: str) -> None:
    """All members start at once and ask each other, so nobody has time to answer.  They start all the same, and so do a member that is behind and
    one that is alone."""
    with begun(program, AT_START) as cluster:
        members = list(cluster.members.values())
        members[2].stop()
        compact(members[0], write(members[0], b"c", b"1"))
        members[2].start()
        for member in members:
            member.stop()
        cluster.start()
        cluster.all_write(b"d")


@pytest.mark.smoke
def test_who_recovers_or_is_alone_compares_nothing(program: str) -> None:
    """A member that recovers after a crash, or is alone, does not read all its data before it serves."""
    with begun(program, AT_START, count=1) as cluster:
        member = cluster.members["m0"]
        os.kill(member.of_kind("applier")[0], signal.SIGKILL)
        wait_until(lambda: member.logged("reinitializing shared memory"), "the node recovers")
        member.wait_ready()
        check(not member.logged("starting initial corruption check"), "the recovery compares")
        member.stop()
        member.start()
        member.tells("no other member is available for the corruption check", "it compares alone")
