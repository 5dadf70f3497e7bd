"""The tests of takeover.py that mixed.py repeats with members of the last release.

test/cluster/takeover_scenarios.py
"""
from __future__ import annotations

import itertools
import json
import os
import shutil
import signal
import tempfile
import threading

import content
import takeovers
from certs import Authority
from cluster import ELECTION_MS, Cluster, Member
from node import PATIENCE, change_members, check, error_of, wait_until
from takeovers import as_etcd, as_rusd, connect, fails, files, keys, kill, members, put, rotten, same_files, set_alarm, stopped_cluster, undo, waits


def check_swapped_under_load() -> None:
    """A cluster with TLS and a learner is swapped under load."""
    with tempfile.TemporaryDirectory() as directory:
        authority = Authority(directory, "peers")
        cert, key = authority.issue("peer", ip="127.0.0.1")
        flags = ["--snapshot-count=50", "--peer-cert-file", cert, "--peer-key-file", key, "--peer-trusted-ca-file", authority.cert, "--peer-client-cert-auth"]
        # etcd replaces a killed leader only after an election timeout.
        with Cluster(takeovers.ETCD, 4, flags=flags, scheme="https", election_ms=ELECTION_MS) as cluster:
            swap_members(cluster)


def swap_members(cluster: Cluster) -> None:
    a, b, c, learner = cluster.members.values()
    cluster.start_with_learners(1)
    # etcd logs these changes, and rejects them when it applies them.
    with connect(a) as client:
        for port, text in ((1, "too many learner"), (b.routed, "already exists")):
            request = client.message("MemberAddRequest", peerURLs=["https://127.0.0.1:%d" % port], isLearner=True)
            wait_until(lambda request=request, text=text: text in str(error_of(client.call, "Cluster/MemberAdd", request)), "etcd says " + text)
    expected = members(a)
    for member in cluster.members.values():
        put(b, member.name.encode())
        wait_until(lambda member=member: member.name.encode() in keys(member, serializable=True), "%s is up to date" % member.name)
    cluster.lead(c.name)

    # Until the last member is swapped, nothing changes, and etcd can return.
    kill(a)
    before = files(a.data)
    as_rusd(a)
    a.launch()
    waits(a, "waits for member")
    kill(a, number=signal.SIGTERM)
    same_files(before, a.data)
    as_etcd(a)
    a.start()

    acknowledged: list[bytes] = []
    stop = threading.Event()

    def write() -> None:
        numbers = itertools.count()
        # A channel that has failed takes seconds to reconnect, so each error gets a new one.
        while not stop.wait(0.05):
            with connect(c) as client:
                while not stop.is_set() and error_of(client.put, key := b"w%d" % next(numbers), b"v", 10) is None:
                    acknowledged.append(key)
    writer = threading.Thread(target=write)
    writer.start()
    try:
        for member in (a, learner, b, c):
            if member is not c:
                goal = len(acknowledged) + 20
                wait_until(lambda goal=goal: len(acknowledged) >= goal, "etcd acknowledges writes")
            kill(member)
            as_rusd(member)
            member.launch()
        goal = len(acknowledged) + 5
        wait_until(lambda: len(acknowledged) >= goal, "rusd acknowledges writes", 2 * PATIENCE)
    finally:
        stop.set()
        writer.join()
    # A quorum suffices for the writes, so one voter and the learner may still be starting.
    for member in (a, b, c, learner):
        member.wait_ready()
    check(members(b) == expected, "the members are %s instead of %s" % (members(b), expected))
    for member in (a, b, c, learner):
        wait_until(lambda member=member: keys(member, serializable=True) >= set(acknowledged), "%s has all acknowledged writes" % member.name)
    with connect(a) as client:
        change_members(client, "MemberPromote", client.message("MemberPromoteRequest", ID=next(m[0] for m in expected if m[4])))
    cluster.hashes_agree()


def check_with_automatic_membership() -> None:
    """A cluster with --initial-cluster-state=auto never starts empty, and replaces members afterwards."""
    with stopped_cluster() as (cluster, a, b, c):
        for member in (a, b, c):
            member.flags += ["--initial-cluster-state=auto"]
        # The seed has lost its volume, and must not take the others for empty.
        os.rename(a.data, a.data + ".lost")
        for member in (a, b, c):
            member.launch()
        waits(b, "it has no data")
        waits(a, "has etcd's data, but this one is empty")
        kill(a)
        shutil.rmtree(a.data)
        os.rename(a.data + ".lost", a.data)
        cluster.start([a])
        old = members(a)
        wait_until(lambda: a.name in content.run(takeovers.CTL, "--endpoints", c.endpoint, "member", "declare").stdout, "the leader declares the members")

        # One member is replaced on its volume, next to etcd.old, and another after losing it.
        for member, loses_volume in ((a, False), (b, True)):
            old_id = next(m[0] for m in old if m[1] == member.name)
            if loses_volume:
                kill(member)
                shutil.rmtree(member.data)
                member.launch()
            else:
                with connect(c) as client:
                    change_members(client, "MemberRemove", client.message("MemberRemoveRequest", ID=old_id))
            wait_until(lambda member=member, old_id=old_id: any(m[1] == member.name and m[0] != old_id and not m[4] for m in members(c)),
                       "%s is a voter again" % member.name, 2 * PATIENCE)
        kill(a)
        a.start()
        check(all(keys(member) == {b"first", b"acknowledged", b"uncommitted"} for member in (a, b)), "the new members have the keys")


def check_empty_member() -> None:
    """An empty member does not bootstrap next to etcd's data."""
    with Cluster(takeovers.ETCD, 2) as cluster:
        empty, other = cluster.members.values()
        cluster.start()
        kill(empty)
        shutil.rmtree(empty.data)
        as_rusd(empty)
        fails(empty, "has etcd's data, but this one is empty")
        kill(other)
        as_rusd(other)
        other.launch()
        waits(other, "waits for member")
        fails(empty, "has etcd's data, but this one is empty")


def check_corrupt_members() -> None:
    """A corrupt member is never copied over intact ones."""
    with Cluster(takeovers.ETCD, 3, flags=["--bcrypt-cost=4"]) as cluster:
        everyone = lagging, other, winner = tuple(cluster.members.values())
        cluster.start()
        ids = {m[1]: m[0] for m in members(winner)}
        cluster.lead(winner.name)
        for words in (["put", "k", "superseded"], ["put", "gone", "v"], ["del", "gone"], ["put", "k", "amount=1000"], ["role", "add", "r"],
                      ["role", "grant-permission", "r", "read", "permitted"], ["user", "add", "u:password"], ["put", "last", "v"]):
            content.told(takeovers.CTL, "--endpoints", winner.endpoint, *words)
        keys(lagging)
        lagging.stop()
        # The first member neither compacts nor gets the later writes.
        with connect(winner) as client:
            client.call("KV/Compact", client.message("CompactionRequest", revision=5, physical=True))
            client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", ID=int.from_bytes(b"lease-id", "big"), TTL=1000))
            client.put(b"late", b"amount=2000")
        keys(other)
        other.stop()
        winner.stop()
        if newest(other, winner, ids) is other:
            other, winner = winner, other
        as_rusd(*everyone)

        for old, new, text, intact in [(b"amount=1000", b"amount=9000", "different keys", (lagging, other)),
                                       (b"amount=2000", b"amount=9000", "different keys", (other,)),
                                       (b"permitted", b"permittee", "different users or roles", (lagging, other)),
                                       (b"lease-id", b"lease-ie", "different leases", (other,))]:
            with rotten(winner, old, new):
                before = files(*(member.data for member in everyone))
                for member in everyone:
                    os.truncate(member.logfile, 0)
                    member.launch()
                listed = ",".join("%x" % number for number in sorted(ids[member.name] for member in intact))
                for member in everyone:
                    waits(member, text)
                    waits(member, "another on %s (" % listed)
                kill(*everyone)
                same_files(before, *(member.data for member in everyone))

        with rotten(other, b"amount=1000", b"amount=9000"):
            cluster.start()
            check(winner.logged("the majority's version is used"), "the winner names the corrupt member")
            with connect(other) as client:
                check(client.range(b"k").kvs[0].value == b"amount=1000", "the corrupt member has the majority's value")
            kill(*everyone)
            for member in everyone:
                undo(member, "--discard-writes")

        as_etcd(*everyone)
        cluster.start()
        set_alarm(winner, 0, True)
        kill(*everyone)
        as_rusd(*everyone)
        for member in everyone:
            member.launch()
        waits(winner, "CORRUPT alarm")


def newest(first: Member, second: Member, ids: dict[str, int]) -> Member:
    def rank(member: Member) -> tuple[int, int]:
        return json.loads(content.told(takeovers.CTL, "inspect", "--data-dir", member.data, "-w", "json"))["lastIndex"], -ids[member.name]
    return max(first, second, key=rank)
