"""rusdctl recover without a known revision: --deleted-since, --to-time and --match, and the warning about stale values.

test/cluster/keyrecovery_deleted.py
"""
from __future__ import annotations

import datetime
import json
import os
import re
import time

import pytest

import txns
from interceptor import Interceptor
from keytools import JOBS, USAGE, Store, actions, archiving, saved_sources
from node import Node, wait_until

pytestmark = pytest.mark.slow

LAST = {b"jobs/a": b"a2", b"jobs/b": b"b2", b"jobs/c": b"c1"}


@pytest.fixture
def store(ctl, node):
    return Store(ctl, node)


def delete_one_by_one(store):
    """Leaves no revision that has all values of LAST.  Returns the option for the revision before the first delete."""
    target = store.fill({b"jobs/a": b"a1", b"jobs/b": b"b1", b"jobs/kept": b"", b"other": b""})
    store.delete(b"jobs/a")
    for key, value in LAST.items():
        store.client.put(key, value)
        store.delete(key)
    store.delete(b"other")
    return target


def quiet_instant():
    """Returns a time that is farther from all writes before and after the call than a member's times are inexact."""
    middle = time.time() + 2.5
    wait_until(lambda: time.time() > middle + 2.5, "the clock advances")
    return datetime.datetime.fromtimestamp(middle, datetime.timezone.utc).isoformat(timespec="milliseconds")


def test_last_values(store, tmp_path):
    delete_one_by_one(store)
    store.put_leased(b"jobs/lock", b"")
    store.fill({b"jobs/again": b"old"})
    store.delete(b"jobs/lock")
    store.delete(b"jobs/again")
    store.fill({b"jobs/again": b"new"})
    words = ["jobs/", "--prefix", "--deleted-since", "20m"]
    plan = store.recover(*words, "--apply")
    assert actions(plan) == {**dict.fromkeys(LAST, "create"), b"jobs/lock": "skip-leased", b"jobs/again": "keep-changed"} and plan["complete"]
    assert store.content() == {**LAST, b"jobs/kept": b"", b"jobs/again": b"new"}
    store.refuses("add --undo-file", *words, "--overwrite", status=USAGE)
    store.recover(*words, "--overwrite", "--undo-file", tmp_path / "undo", "--apply")
    assert store.content()[b"jobs/again"] == b"old" and not saved_sources()


def test_more_deletes_than_fit_in_memory(store):
    for generation in range(3):
        pairs = {b"jobs/%d" % i: bytes([generation + i]) * 1000000 for i in range(generation, 10)}
        store.lose(pairs)
    store.recover("--all", "--deleted-after-revision=1", "--apply")
    assert store.content() == {b"jobs/0": bytes([0]) * 1000000, b"jobs/1": bytes([2]) * 1000000, **pairs}


def test_one_revision_warns_of_stale_values(store):
    words = ["jobs/", "--prefix", delete_one_by_one(store)]
    errors = store.run("recover", *words).stderr
    assert 'stale values for 2 keys, such as "jobs/a"' in errors and "lacks 1 key created" in errors and "use --deleted-since" in errors
    assert store.recover(*words)["stale_keys"] == 2
    with Interceptor(store.client) as proxy:
        assert "values may be stale" in store.run("recover", *words, via=proxy.endpoint).stderr
        assert "stale_keys" not in store.recover(*words, via=proxy.endpoint)

    words = store.lose()
    for _ in range(2):
        assert "Warning" not in store.run("recover", *words, "--apply").stderr
        store.delete(b"jobs/", b"jobs0")


def test_compaction_within_the_period(store):
    store.lose({b"jobs/lost": b""})
    store.compact()
    words = ["jobs/", "--prefix", "--deleted-since=20m"]
    store.refuses("does not cover the whole period", *words)
    store.lose()
    assert not store.recover(*words)["complete"]
    errors = store.run("recover", *words, "--apply", status=1).stderr
    assert "does not cover the whole period" in errors and "may still be missing" in errors and store.selected() == JOBS and not saved_sources()


def test_deletes_after_the_end_of_the_source(store, tmp_path):
    store.lose()
    store.run("snapshot", "save", tmp_path / "db")
    store.compact()
    later, words = {b"jobs/0": b"last", b"jobs/new": b""}, ["--prefix", "--deleted-after-revision=1", "--snapshot", tmp_path / "db"]
    store.lose(later)
    store.refuses("for later deletes", "jobs/new", *words)
    assert store.recover("jobs/", *words, "--apply")["complete"] and store.selected() == {**JOBS, **later}
    store.delete(b"jobs/", b"jobs0")
    store.compact()
    assert not store.recover("jobs/", *words, "--apply", status=1)["complete"] and store.selected() == JOBS


def test_snapshot(store, program, tmp_path):
    target = delete_one_by_one(store)
    store.run("snapshot", "save", tmp_path / "db")
    store.compact()
    words = ["jobs/", "--prefix", "--snapshot", tmp_path / "db"]
    assert "values may be stale" in store.run("recover", *words, target).stderr
    assert store.recover(*words, "--deleted-since=20m", "--apply")["complete"]
    assert store.selected() == {**LAST, b"jobs/kept": b""}
    with Node(program) as node:
        other = Store(store.ctl, node)
        other.refuses("the snapshot has no times", *words, "--deleted-since=20m", "--other-cluster")
        other.refuses("add --other-cluster", *words, "--deleted-after-revision=1")
        other.recover(*words, "--deleted-after-revision=1", "--other-cluster", "--apply")
        assert other.content() == LAST


def test_remote_archive(ctl, program, tmp_path):
    shop = dict.fromkeys([b"/registry/pods/shop/web", b"/registry/services/specs/shop/web"], b"")
    with archiving(ctl, program, tmp_path, is_remote=True) as (store, source):
        store.fill({**shop, b"/registry/pods/shop2/web": b"", b"/registry/pods/other/shop": b""})
        store.await_archive(source)
        second = int(time.time())
        wait_until(lambda: int(time.time()) > second, "the next second")
        store.delete(b"/", b"0")
        delete_one_by_one(store)
        store.compact()
        for _ in range(2):
            store.await_archive(source)
        store.recover("--match", "/registry/*/shop/*", "--to-time", time.strftime("%H:%M:%S", time.gmtime(second)), source, "--apply", wrapper=["env", "TZ=UTC"])
        assert store.selected(b"/") == shop
        store.recover("jobs/", "--prefix", "--deleted-since=20m", source, "--apply")
        assert store.selected() == {**LAST, b"jobs/kept": b""} and not saved_sources()


def test_times_of_a_live_cluster(store):
    def timed_incident():
        """A member that stalls does not know the times."""
        store.lose({b"jobs/old": b""})
        store.fill(JOBS)
        revision, instant = store.revision(), quiet_instant()
        store.lose({b"jobs/0": b"last"})
        listed = json.loads(store.run("history", "--all", "--after-revision", revision - 1, "-w", "json").stdout)
        return all(change["time"] for change in listed["changes"]) and instant
    instant = wait_until(timed_incident, "changes with times")
    assert actions(store.recover("jobs/", "--prefix", "--deleted-since", instant)) == dict.fromkeys(JOBS, "create")
    assert store.recover("jobs/", "--prefix", "--to-time", instant, "--apply")["stale_keys"] == 1 and store.content() == JOBS


def test_undo_a_delete_without_a_revision(store):
    """With default flags and no archive."""
    pairs = {b"jobs/%04d" % i: b"%d" % i for i in range(2000)}
    items = list(pairs.items())
    for first in range(0, len(items), 100):
        store.client.call("KV/Txn", txns.transaction(store.client, [txns.put(store.client, *item) for item in items[first:first + 100]]))
    began = time.time()
    store.run("del", "jobs/", "--prefix")
    ended = time.time()
    shown, revision = re.search(r'^(\S+) +(\d+) +DELETE +2000 keys with the prefix "jobs/', store.run("history", "jobs/", "--prefix", "--since", "1h").stdout, re.M).groups()
    assert int(revision) == store.revision()
    # A member that is stalled during the delete admits that it does not know the time.
    assert shown == "unknown" and ended - began > 1 or began - 3 <= datetime.datetime.strptime(shown, "%Y-%m-%dT%H:%M:%S%z").timestamp() <= ended
    store.node.tells("deleted many keys", "the delete is logged")
    record = next(json.loads(line) for line in store.node.log() if "deleted many keys" in line)
    assert (record["key"], record["keys"], record["revision"]) == ("jobs/", 2000, int(revision)) and record["remote"].startswith("127.0.0.1")
    store.run("recover", "jobs/", "--prefix", "--deleted-since", "20m", "--apply")
    assert store.content() == pairs


def test_match_limits_every_action(store, tmp_path):
    target = store.fill({b"a/x/1": b"", b"a/y/1": b"", b"b/x/1": b""})
    store.run("snapshot", "save", tmp_path / "db")
    store.delete(b"a", b"c")
    store.fill({b"a/x/new": b"", b"a/y/new": b""})
    damaged, words = store.content(), ["--match", "a*/x/*", "--delete-new", "--undo-file", tmp_path / "undo", "--apply"]
    for source in (target, "--snapshot=%s/db" % tmp_path):
        assert actions(store.recover(*words, source)) == {b"a/x/1": "create", b"a/x/new": "delete"}
        assert set(store.content()) == {b"a/x/1", b"a/y/new"}
        store.recover("--undo", tmp_path / "undo", "--apply")
        assert store.content() == damaged
        os.remove(tmp_path / "undo")


def test_mistakes(store):
    store.lose()
    since = "--deleted-since=20m"
    for text, *words in (("quote the pattern", "--match", "jobs/1", "jobs/2", since), ("use --all", "--match=*", since), ("must not be empty", "--match=", since),
                         ("another --match", "--match=a*", "--match=b*", since), ('--match "jobs/["', "--match=jobs/[", since),
                         ("--delete-new needs", "--all", since, "--delete-new"), ("only one of", "--all", since, "--to-revision=2"),
                         ("in the future", "--all", "--deleted-since=2100-01-01T00:00:00Z"), ("in the future", "--all", "--to-time=2100-01-01T00:00:00Z"),
                         ("February", "--all", "--to-time=2026-02-30T00:00:00Z"), ("must be positive", "--all", "--deleted-after-revision=0")):
        store.refuses(text, *words, status=USAGE)
    store.refuses('no key that matches "jbos/*" that was deleted', "--match=jbos/*", since)
    store.refuses("add --prefix", "jobs/", since)
    store.refuses('no key with the prefix "jbos/"', "jobs/", "jbos/", "--prefix", since)
    assert not saved_sources()


@pytest.mark.node(flags=["--bcrypt-cost=4"])
def test_permissions(store):
    words = ["jobs/", "--prefix", delete_one_by_one(store)]
    for command in ("user add root:pw", "user add app:pw", "role add app", "user grant-role app app", "role grant-permission app readwrite jobs/ --prefix", "auth enable"):
        store.run(*command.split())
    store.client.log_in("root", "pw")
    store.refuses("permission denied", "--match=*/a", "--deleted-since=20m", "--user=app:pw")
    assert store.recover(*words, "--user=app:pw")["stale_keys"] == 2
    store.recover("--match=jobs/*", "--deleted-since=20m", "--apply", "--user=app:pw")
    assert store.content() == {**LAST, b"jobs/kept": b""}


def test_etcd_has_no_times(ctl, etcd):
    with Node(etcd) as node:
        store = Store(ctl, node)
        target = delete_one_by_one(store)
        store.refuses("give --deleted-after-revision", "--all", "--deleted-since=20m")
        store.refuses("give --to-revision", "--all", "--to-time=20m")
        # A wrong put is not among the deletes.
        store.refuses("rusdctl history --all --endpoints=%s\n" % node.endpoint, "--all", "--to-time=20m", "--overwrite")
        assert store.recover("jobs/", "--prefix", target)["stale_keys"] == 2
        store.recover("jobs/", "--prefix", "--deleted-after-revision=1", "--apply")
        assert store.content() == {**LAST, b"jobs/kept": b""}
