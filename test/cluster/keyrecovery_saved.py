"""rusdctl recover never loses what it has read: the saved source, reruns and the quota check [ctl-15].

test/cluster/keyrecovery_saved.py
"""
from __future__ import annotations

import hashlib
import os
import shutil
import signal
import subprocess
import time

import pytest

from interceptor import Interceptor, before
from keytools import IN_THREES, INTERRUPTED, IO, JOBS, USAGE, Store, counts, fail_halfway, flipped, saved_sources
from node import Node, noise, wait_until
from running import Running

pytestmark = pytest.mark.slow


@pytest.fixture
def store(ctl, node):
    return Store(ctl, node)


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGINT], ids=["kill", "interrupt"])
def test_rerun_after_compaction(store, number):
    words, started = [*store.lose(), *IN_THREES], []
    store.recover(*words[:3])
    assert not saved_sources()

    def stop():
        saved, = saved_sources()
        data = saved.read_bytes()
        assert saved.stat().st_mode & 0o777 == 0o600 and data[-32:] == hashlib.sha256(data[:-32]).digest()
        assert {kv.key: kv.value for kv in store.client.message("RangeResponse").FromString(data[:-32]).kvs[3:]} == JOBS
        wait_until(lambda: started, "its start")[0].send_signal(number)
    with Interceptor(store.client, Txn=before(1, stop)) as proxy, Running(store.ctl, [proxy.endpoint], "recover", *words) as command:
        started.append(command.process)
        assert command.ended() == (INTERRUPTED if number == signal.SIGINT else -number)
    store.compact()
    assert store.recover(*words[:3])["totals"]["create"] == 6 and saved_sources()
    # Neither the working directory nor the batch size matters, and /proc is not writable.
    assert counts(store.recover(*words[:3], "--apply", wrapper=["env", "-C", "/proc"])) == {"done": 6}
    assert store.selected() == JOBS and not saved_sources()


def test_compaction_between_source_and_plan(store):
    words = [*store.lose(), "--apply"]
    with Interceptor(store.client, Range=before(4, store.compact)) as proxy:
        assert "run the command again" in store.run("recover", *words, via=proxy.endpoint, status=1).stderr
    store.recover(*words)
    assert store.selected() == JOBS


def test_rerun_with_other_keys_or_cluster(store, program):
    words = store.lose()
    saved = fail_halfway(store, *words)
    store.compact()
    store.refuses("--resume=%s" % saved, "jobs/5", words[-1])
    store.refuses("--resume cannot", "jobs/5", "--resume", saved, status=USAGE)
    with Node(program) as node:
        other = Store(store.ctl, node)
        other.refuses("future revision", *words)
        other.refuses("add --other-cluster", "--resume", saved)
        assert "keeping" in other.run("recover", "--resume", saved, "--other-cluster", "--apply").stderr and other.content() == JOBS
    store.recover("--resume", saved, "--apply")
    assert store.selected() == JOBS and not saved_sources()


def test_rerun_forgets_overwrite(store, tmp_path):
    words, stronger = store.lose(), ["--overwrite", "--undo-file", tmp_path / "undo"]
    store.fill({b"jobs/8": b"wrong"})
    fail_halfway(store, *words)
    store.compact()
    fail_halfway(store, *words, *stronger)
    assert "an earlier run had --overwrite" in store.run("recover", *words, "--apply").stderr and len(saved_sources()) == 1
    store.recover(*words, *stronger, "--apply")
    assert store.selected() == JOBS and not saved_sources()


def test_relative_time_has_moved(store):
    store.lose()
    words = ["jobs/", "--prefix", "--deleted-since=20m"]
    saved = fail_halfway(store, *words)
    store.compact()
    yesterday = time.time() - 86400
    os.utime(saved, (yesterday, yesterday))
    store.refuses("means another point by now", *words)
    os.utime(saved)
    # The same command also covers what was deleted in the meantime.
    later = {b"jobs/8": b"newer", b"jobs/new": b""}
    store.fill(later)
    store.delete(b"jobs/8", b"jobs0")
    fail_halfway(store, *words)
    store.compact()
    assert "applies instead" in store.run("recover", *words, "--apply").stderr
    assert store.selected() == {**JOBS, **later} and not saved_sources()


def test_period_of_deletes_has_moved(store):
    store.lose()
    words = ["jobs/", "--prefix", "--deleted-after-revision=1"]
    saved = fail_halfway(store, *words)
    earlier = time.time() - 2 * 3600
    os.utime(saved, (earlier, earlier))
    store.compact()
    store.refuses("means another point by now", *words)
    os.utime(saved)
    store.compact()
    assert not store.recover(*words, "--apply")["complete"] and store.selected() == JOBS and not saved_sources()


def test_file_of_another_user(store):
    if os.geteuid() != 0:
        pytest.skip("needs root")
    words = store.lose()
    saved = fail_halfway(store, *words)
    try:
        os.chown(saved, 65534, -1)
    except OSError:
        pytest.skip("there is no other user")
    store.refuses("belongs to another user", "--resume", saved)
    assert "Continuing" not in store.run("recover", *words, "--apply").stderr and saved_sources() == [saved]


def test_snapshot_is_replaced(store, tmp_path):
    words, newer = ["jobs/", "--prefix", "--snapshot", tmp_path / "db"], dict.fromkeys(JOBS, b"newer")
    for pairs in (JOBS, newer):
        store.fill(pairs)
        store.run("snapshot", "save", tmp_path / "db")
        store.delete(b"jobs/", b"jobs0")
        fail_halfway(store, *words)
    assert "another recovery is unfinished" in store.run("recover", *words, "--apply").stderr and store.selected() == newer


@pytest.mark.parametrize("padding", [0, 5], ids=["lower-revision", "higher-revision"])
def test_rebuilt_cluster_with_the_same_id(store, padding):
    words = store.lose()
    store.client.put(b"x", b"")
    saved = fail_halfway(store, *words)
    store.node.stop()
    shutil.rmtree(store.node.data)
    store.node.start()
    rebuilt, pairs = Store(store.ctl, store.node), dict.fromkeys(JOBS, b"rebuilt")
    assert rebuilt.lose(pairs) == words
    rebuilt.fill({b"x%d" % i: b"" for i in range(padding)})
    assert "restored or replaced" in rebuilt.run("recover", *words, "--apply").stderr
    assert rebuilt.selected() == pairs and saved_sources() == [saved]


def test_corrupt_unfinished_or_foreign_file(store):
    words = store.lose()
    saved = fail_halfway(store, *words)
    good = saved.read_bytes()
    for content in (flipped(good), good[:-1], b""):
        saved.write_bytes(content)
        store.refuses("is corrupt", "--resume", saved)
        assert "it is corrupt" in store.run("recover", *words).stderr
    saved.write_bytes(good)
    store.refuses("not an undo file", "--undo", saved)
    elsewhere = saved.rename(saved.with_name("elsewhere"))
    saved.symlink_to(elsewhere)
    saved.with_name("rusd-recover.part.killed").write_bytes(good[:50])
    assert "Continuing" not in store.run("recover", *words, "--apply").stderr
    assert store.content() == JOBS and saved_sources() == [saved] and elsewhere.read_bytes() == good


def test_last_of_two_runs_removes_the_file(store):
    words = [*store.lose(), *IN_THREES]

    def second_run():
        store.compact()
        assert counts(store.recover(*words)) == {"done": 6} and len(saved_sources()) == 1
    with Interceptor(store.client, Txn=before(2, second_run)) as proxy:
        store.recover(*words, via=proxy.endpoint)
    assert store.selected() == JOBS and not saved_sources()


@pytest.mark.alone
def test_no_space_for_the_file(store, tmp_path):
    words = store.lose({key: noise(30000) for key in JOBS})
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=384k", "none", tmp_path], check=True)
    try:
        store.refuses("rusd-recover.part", *words, wrapper=["env", "TMPDIR=%s" % tmp_path], status=IO)
        assert not os.listdir(tmp_path)
    finally:
        subprocess.run(["umount", tmp_path], check=True)


@pytest.mark.node(flags=["--quota-backend-bytes=4194304"])
def test_quota_check(store):
    pairs = {b"jobs/%02d" % i: noise(100000) for i in range(26)}
    words = store.lose(pairs)
    assert "do not compact yet" in store.run("recover", *words).stderr and not saved_sources()
    store.refuses("rusdctl compaction --physical %d " % store.revision(), *words)
    assert not store.run("alarm", "list").stdout
    store.run("compaction", "--physical", store.revision())
    store.recover(*words, "--apply")
    assert store.content() == pairs and not saved_sources()

    words = store.lose({})
    with Interceptor(store.client) as proxy:
        assert "does not report its quota" in store.run("recover", *words, via=proxy.endpoint).stderr
    store.run("recover", *words, "--apply", "--skip-quota-check", status=None)
    assert store.content()


@pytest.mark.node(flags=["--quota-backend-bytes=4194304"])
def test_reserve_may_suffice(store):
    pairs = {b"jobs/%02d" % i: noise(100000) for i in range(22)}
    errors = store.run("recover", *store.lose(pairs), "--apply", "--max-txn-ops=1", status=None).stderr
    assert "may fit the reserve" in errors and store.content()


@pytest.mark.node(flags=["--quota-backend-bytes=4194304", "--quota-history=0s"])
def test_compaction_may_suffice(store):
    pairs = {b"jobs/%02d" % i: noise(100000) for i in range(26)}
    words = [*store.lose(pairs), "--apply", "--max-txn-ops=1"]
    assert "only if the leader compacts" in store.run("recover", *words, status=None).stderr and store.content()


@pytest.mark.node(flags=["--quota-backend-bytes=4194304"])
def test_quota_counts_compressed_values(store):
    pairs = {b"jobs/%02d" % i: b"compressible " * 20000 for i in range(20)}
    assert "only if the members compress" in store.run("recover", *store.lose(pairs), "--apply").stderr and store.content() == pairs
