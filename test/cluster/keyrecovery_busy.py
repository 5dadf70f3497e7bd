"""Undo on a busy store: finds a mistake with rusdctl history or in the server log, pastes what is printed, and compares the keys.

The store has routine puts and deletes, expiring leases and periodic compaction.  Members restart or are
replaced, and rusdctl has one endpoint: the member that has missed the mistake.

test/cluster/keyrecovery_busy.py
"""
from __future__ import annotations

import concurrent.futures
import contextlib
import itertools
import json
import os
import random
import re
import shutil
import threading
import time

import grpc
import pytest

import txns
from cluster import Cluster
from keytools import PREFIXES, Store, follow
from node import change_members, wait_until
from restorers import put_all

pytestmark = pytest.mark.slow

VICTIMS = 120


class Routine:
    """Workers that finish jobs, clients whose leases expire, and a compactor.  A request may fail while members change."""

    def __init__(self, client, prefix, seed):
        self.client, self.prefix, self.chooser = client, prefix, random.Random(seed)
        self.stop, self.finished = threading.Event(), {}        # {key: revision of its delete}
        self.kept = self.revision()                             # the compactor's retention

    def revision(self):
        return self.client.range(b"x").header.revision

    def step(self, number):
        client, key = self.client, self.prefix + b"done%d" % number
        client.put(key, key)
        client.put(self.prefix + b"counter", b"%d" % number)
        self.finished[key] = client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=key)).header.revision
        if number % 7 == 0:
            lease = client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", TTL=1)).ID
            client.call("KV/Txn", txns.transaction(client, [txns.put(client, self.prefix + b"lock%d.%d" % (number, i), b"", lease)
                                                            for i in range(self.chooser.choice([1, 3, 25]))]))
        if number % 5 == 0:
            client.call("KV/Compact", client.message("CompactionRequest", revision=self.kept))

    def run(self):
        for number in itertools.count():
            if self.stop.wait(self.chooser.uniform(0.05, 0.2)):
                return
            with contextlib.suppress(grpc.RpcError):
                self.step(number)

    def works_for(self, seconds):
        """Times are exact to about a second, so a mistake needs several seconds of routine around it."""
        end, count = time.time() + seconds, len(self.finished) + 3
        wait_until(lambda: time.time() > end and len(self.finished) > count, "routine work", every=0.1)


@contextlib.contextmanager
def routine(client, prefix, seed):
    work = Routine(client, prefix, seed)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        running = pool.submit(work.run)
        try:
            yield work
        finally:
            work.stop.set()
        running.result()


def make_mistake(store, kind, prefix, victims, chooser):
    """Deletes the victims.  A script leaves time to change some of them first."""
    keys = sorted(victims)
    if kind == "range":
        store.delete(prefix + b"waiting", prefix + b"waitinh")
    for first in range(0, len(keys), 30) if kind == "batches" else ():
        store.client.call("KV/Txn", txns.transaction(store.client, [txns.deletion(store.client, key, b"") for key in keys[first:first + 30]]))
    for key in keys if kind == "script" else ():
        if chooser.random() < 0.05:
            victims[key] = chooser.randbytes(8)
            store.client.put(key, victims[key])
        store.delete(key)


def replace(cluster, client, member):
    change_members(client, "MemberRemove", client.message("MemberRemoveRequest", ID=client.members()[member.name]))
    change_members(client, "MemberAdd", client.message("MemberAddRequest", peerURLs=["http://127.0.0.1:%d" % member.routed]))
    shutil.rmtree(member.data)
    member.flags = [*member.flags, "--initial-cluster-state=existing"]
    cluster.start([member])


def logged_delete(node, revision):
    """Returns the first record of a delete that has ended after the revision."""
    records = (json.loads(line) for line in node.log() if "deleted many keys" in line)
    return next((record for record in records if record.get("last-revision", record["revision"]) > revision), None)


def play_round(ctl, cluster, chooser, number, kind, finder, fate):
    leader = cluster.members[cluster.wait_leader()]
    asked = chooser.choice([member for member in cluster.members.values() if member is not leader])
    store, prefix = Store(ctl, leader), chooser.choice(PREFIXES) + b"%d/" % number
    victims = {prefix + b"waiting%03d" % i: chooser.randbytes(8) for i in range(VICTIMS)}
    selection = ["--prefix", "--", os.fsdecode(prefix)]
    print("round", number, kind, finder, fate, prefix)
    with routine(store.client, prefix, chooser.random()) as work:
        if fate != "stays":
            asked.stop()
        work.works_for(3)
        put_all(store.client, victims.items())
        before = work.revision()
        make_mistake(store, kind, prefix, victims, chooser)
        work.works_for(1)
        if fate == "replaced":
            replace(cluster, store.client, asked)
        elif fate == "restarts":
            cluster.start([asked])

        def is_over():
            return victims.items() <= store.selected(prefix).items()

        if finder == "history":
            done = store.run("history", "--since=1h", *chooser.choice([[], ["--deletes-only"]]), *selection, via=asked.endpoint)
        else:
            # The workers share the script's host, so its record is written only when they pause.
            if kind != "range":
                work.stop.set()
            record = wait_until(lambda: logged_delete(leader, before), "the delete is logged")
            point = "--deleted-since=" + record["deleted-at"] if "deleted-at" in record else "--deleted-after-revision=%d" % (record["revision"] - 1)
            done = store.run("recover", point, "--apply", *selection, via=asked.endpoint, status=None)
        print(done.stdout[-1000:], done.stderr)
        done, pasted = follow(ctl, done, is_over)
        assert done.returncode == 0 or done.stderr.splitlines()[-1].startswith("Incomplete: all planned writes are done")

    after = int(re.search(r"revision=(\d+)", pasted[-1])[1]) if finder == "history" else 0
    assert kind != "range" or finder != "history" or after >= before
    for kv in store.client.range(prefix, prefix + b"\xff").kvs:
        if kv.key in work.finished:
            assert kv.value == kv.key and work.finished[kv.key] > after
        assert kv.lease or not kv.key.startswith(prefix + b"lock")
    store.client.close()


def play(ctl, program, seed, rounds):
    chooser = random.Random(seed)
    with Cluster(program, 3, election_ms=2000) as cluster:
        cluster.start()
        for number, choices in enumerate(rounds):
            play_round(ctl, cluster, chooser, number, *choices)


KINDS, FINDERS, FATES = ("range", "batches", "script"), ("history", "log"), ("stays", "restarts", "replaced")


@pytest.mark.parametrize("finder", FINDERS)
def test_busy_store(ctl, program, seed, finder):
    play(ctl, program, seed, zip(KINDS, [finder] * 3, random.Random(seed).sample(FATES, 3), strict=True))


@pytest.mark.long
def test_busy_store_in_all_combinations(ctl, program, seed):
    rounds = list(itertools.product(KINDS, FINDERS, FATES))
    play(ctl, program, seed, random.Random(seed).sample(rounds, len(rounds)))
