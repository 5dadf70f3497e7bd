"""rusdctl recover: its sources and plans, and each row of doc/reference/recover.md#failures-and-mistakes [ctl-11] [ctl-12].

test/cluster/keyrecovery.py
"""
from __future__ import annotations

import datetime
import hashlib
import os
import re
import shutil
import signal
import subprocess
import time
from pathlib import Path

import pytest

import txns
from cluster import Cluster
from commands import SEPARATOR, STEP, run_script
from interceptor import Injected, Interceptor, before
from keytools import IN_THREES, INTERRUPTED, IO, JOBS, USAGE, Store, actions, archiving, counts, failures, flipped
from node import TOP, Client, Node, error_of, noise, wait_until
from running import Running

pytestmark = pytest.mark.slow


@pytest.fixture
def store(ctl, node):
    return Store(ctl, node)


# ---- plans and sources ----

@pytest.mark.smoke
def test_actions_and_undo(store, tmp_path):
    store.put_leased(b"k/lock", b"secret")
    words = ["k/", "--prefix", store.fill({b"k/\n\x1b\xff": b"", b"k/same": b"secret", b"k/changed": b"secret", b"k/taken": b"secret", b"l": b"secret"})]
    for key in (b"k/\n\x1b\xff", b"k/lock", b"l"):
        store.delete(key)
    store.put_leased(b"k/taken", b"later secret")
    store.fill({b"k/changed": b"later secret", b"k/new": b"later secret"})
    damaged, revision = store.content(), store.revision()

    text = store.run("recover", *words).stdout
    assert 'create       "k/\\n\\x1b\\xff"\n' in text and "is atomic" in text and "secret" not in text and "would never expire" in text
    assert text.count("cluster %x," % store.client.range(b"x").header.cluster_id) == 2
    assert "not atomic: it takes 2" in store.run("recover", *words, "--overwrite", "--max-txn-ops=1").stdout
    assert actions(store.recover(*words)) == {b"k/\n\x1b\xff": "create", b"k/same": "unchanged", b"k/changed": "keep-changed", b"k/new": "keep-new",
                                              b"k/lock": "skip-leased", b"k/taken": "skip-leased"}
    for option in ("--overwrite", "--delete-new"):
        store.refuses("add --undo-file", *words, option, status=USAGE)

    undo = tmp_path / "undo"
    words += ["--overwrite", "--delete-new", "--undo-file", undo]
    store.recover(*words)
    assert not undo.exists()
    store.recover(*words, "--apply")
    store.recover("--undo", undo)
    assert store.content() == {b"k/\n\x1b\xff": b"", b"k/same": b"secret", b"k/changed": b"secret", b"k/taken": b"later secret"}
    assert store.revision() == revision + 1

    saved = undo.read_bytes()
    assert undo.stat().st_mode & 0o777 == 0o600 and saved[-32:] == hashlib.sha256(saved[:-32]).digest()
    records = store.client.message("RangeResponse").FromString(saved[:-32]).kvs
    assert [(kv.key, kv.value) for kv in records[4:6]] == [(b"k/changed", b"later secret"), (b"k/changed", b"secret")]
    store.fill({b"k/changed": b"newest"})
    assert actions(store.recover("--undo", undo, "--apply")) == {b"k/\n\x1b\xff": "delete", b"k/changed": "keep-changed", b"k/new": "create"}
    assert store.content() == {**damaged, b"k/changed": b"newest"}


def test_manual(ctl, program, tmp_path):
    """test/clients/kubernetes.py runs the page's "bash" blocks."""
    def masked(text):
        return re.sub(r"cluster [0-9a-f]+,|\d{4}-\S+Z|unknown {13}|/\S+/rusd-recover\S+", "*", text)
    page = Path(TOP, "doc/undo.md").read_text().replace("/var/backups/archive", str(tmp_path))
    steps = STEP.findall(page)
    assert sum(bool(expected) for _, expected in steps) == page.count("```text") > 0
    with archiving(ctl, program, tmp_path) as (store, _):
        os.environ["RUSDCTL_ENDPOINTS"] = store.node.endpoint
        output = run_script(("echo " + SEPARATOR).join(commands for commands, _ in steps), os.path.dirname(ctl))
    for (_, expected), actual in zip(steps, output.split(SEPARATOR), strict=True):
        assert masked(actual).endswith(masked(expected))


def test_snapshot(store, tmp_path):
    earlier = store.fill(JOBS)
    store.put_leased(b"jobs/lock", b"")
    later = {b"jobs/1": b"compressible " * 20000, b"jobs/" + b"long" * 3000: noise(100000)}
    store.fill(later)
    store.run("snapshot", "save", tmp_path / "db")
    store.delete(b"\0", b"\0")
    store.run("compaction", store.revision())
    source = ["--snapshot", tmp_path / "db"]
    store.refuses("has only revisions 1 to", "--all", *source, "--to-revision=1000")
    store.recover("jobs/2", "jobs/1", "jobs/2", *source, earlier, "--apply")
    assert store.content() == {key: JOBS[key] for key in (b"jobs/1", b"jobs/2")}
    store.recover("--all", *source, "--apply", "--overwrite", "--undo-file", tmp_path / "undo")
    assert store.content() == {**JOBS, **later}


@pytest.mark.parametrize("is_remote", [False, True], ids=["directory", "remote"])
def test_archive_by_time_and_beyond_its_end(ctl, program, tmp_path, is_remote):
    with archiving(ctl, program, tmp_path, is_remote) as (store, source):
        target = store.fill({**JOBS, b"jobs/10": b""})
        store.await_archive(source)
        second = int(time.time())
        wait_until(lambda: int(time.time()) > second, "the next second")
        store.delete(b"jobs/", b"jobs0")
        store.run("compaction", store.revision())
        store.await_archive(source)

        assert len(store.changes(source, "--prefix=jobs/1")) == 4
        put, delete = store.changes(source, "--exact-key=jobs/1", "--times")
        assert (put[2:], delete[2:]) == (["PUT", "jobs/1", "secret 1"], ["DELETE", "jobs/1", ""])
        put_at, deleted_at = (datetime.datetime.strptime(change[0], "%Y-%m-%dT%H:%M:%S%z") for change in (put, delete))
        assert put_at.timestamp() <= second < deleted_at.timestamp() <= time.time()

        words = ["jobs/", "--prefix", source]
        store.refuses("the archive ends at %d" % store.revision(), *words, "--to-revision=1000")
        store.refuses("ends before the target time, at revision %d (2" % store.revision(), *words, "--to-time=2100-01-01T00:00:00Z")
        store.await_archive(source)
        store.refuses("choose a point before the delete", *words, "--to-time", delete[0], "--delete-new")
        assert store.recover(*words, target)["totals"]["create"] == 10
        store.recover(*words, "--to-time", (deleted_at - datetime.timedelta(seconds=1)).isoformat(), "--apply")
        assert JOBS.items() <= store.content().items()


def test_values_that_exceed_a_page(store):
    pairs = {b"jobs/%02d" % i: bytes([i]) * 1000000 for i in range(40)}
    done = store.run("recover", *store.lose(pairs), "--apply", "--debug")
    assert "response is too long" in done.stderr and store.content() == pairs


@pytest.mark.node(flags=["--max-request-bytes=40000000"])
def test_one_value_that_exceeds_a_page(store):
    pairs = {b"jobs/huge": bytes(34000000)}
    store.recover(*store.lose(pairs), "--apply")
    assert store.content() == pairs


@pytest.mark.node(flags=["--max-txn-ops=4", "--max-request-bytes=100000"])
def test_lower_server_limits(store):
    words = store.lose()
    assert "was not atomic" in store.run("recover", *words, "--apply").stderr and store.content() == JOBS
    large = {key: noise(90000) for key in JOBS}
    # It fits a put, but a transaction has the key twice.
    huge = b"jobs/4" + b"x" * 60000
    plan = store.recover(*store.lose({**large, huge: b""}), "--apply", status=1)
    assert failures(plan) == {huge: "too-large"} and store.content() == large


# ---- failures ----

@pytest.mark.smoke
def test_concurrent_write(store, tmp_path):
    words = store.lose()
    store.fill({b"jobs/2": b"wrong", b"jobs/3": b"wrong", b"jobs/new": b"wrong"})
    theirs = {b"jobs/1": b"theirs", b"jobs/2": b"wrong", b"jobs/new": b"theirs"}
    with Interceptor(store.client, Txn=before(1, lambda: (store.fill(theirs), store.delete(b"jobs/3")))) as proxy:
        plan = store.recover(*words, "--apply", "--overwrite", "--delete-new", "--undo-file", tmp_path / "undo", via=proxy.endpoint, status=1)
    assert failures(plan) == dict.fromkeys([*theirs, b"jobs/3"], "conflict") and counts(plan) == {"done": 6, "conflicts": 4}
    assert store.content() == {key: value for key, value in {**JOBS, **theirs}.items() if key != b"jobs/3"}
    assert store.revision() == plan["target"]["revision"] + 4 + 1


@pytest.mark.parametrize("fate", ["lost", "applied", "late", "consumed"])
def test_timeout(store, fate):
    words, delayed = store.lose(), []

    def time_out(number, forward):
        if number > 1:
            if fate == "late":
                assert delayed.pop()().succeeded
            return forward()
        delayed.append(forward)
        if fate in ("applied", "consumed"):
            forward()
        if fate == "consumed":
            store.delete(b"jobs/0")
        raise Injected("DEADLINE_EXCEEDED")
    with Interceptor(store.client, Txn=time_out) as proxy:
        assert counts(store.recover(*words, "--apply", via=proxy.endpoint)) == {"done": 9}
    assert proxy.calls.count("Txn") == (2 if fate in ("lost", "late") else 1) and "Txn Txn" not in " ".join(proxy.calls)
    assert [kv.version for kv in store.client.range(b"jobs/", b"jobs0").kvs] == [1] * (9 - (fate == "consumed"))


@pytest.mark.parametrize("error", [("UNAVAILABLE",), ("FAILED_PRECONDITION", "etcdserver: rpc not supported for learner")], ids=["election", "learner"])
def test_reads_fail_repeatedly(store, error):
    def fail(number, forward):
        if number % 4:
            raise Injected(*error)
        return forward()
    with Interceptor(store.client, Range=fail) as proxy:
        store.recover(*store.lose(), "--apply", via=proxy.endpoint)
    assert store.content() == JOBS


def test_lasting_outage(store):
    def fail(number, forward):
        if number > 1:
            raise Injected("UNAVAILABLE")
        return forward()
    with Interceptor(store.client, Txn=fail) as proxy:
        plan = store.recover(*store.lose(), *IN_THREES, "--command-timeout=3s", via=proxy.endpoint, status=1)
    assert counts(plan) == {"done": 3, "uncertain": 3, "remaining": 3}


def test_leader_change(ctl, program):
    with Cluster(program, 3, election_ms=1000) as cluster:
        cluster.start()
        leader = cluster.members[cluster.wait_leader()]
        store = Store(ctl, next(member for member in cluster.members.values() if member is not leader))
        words = store.lose()
        with Interceptor(Client(leader.endpoint), Txn=before(2, lambda: leader.stop(signal.SIGKILL))) as proxy:
            assert counts(store.recover(*words, *IN_THREES, via=proxy.endpoint + "," + store.node.endpoint)) == {"done": 9}
        assert proxy.calls.count("Txn") == 2 and store.content() == JOBS


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGINT], ids=["kill", "interrupt"])
def test_killed_and_rerun(store, tmp_path, number):
    undo, wrong, started = tmp_path / "undo", dict.fromkeys(JOBS, b"wrong"), []
    words = [*store.lose(), *IN_THREES, "--overwrite", "--undo-file=%s" % undo]
    store.fill(wrong)
    with (Interceptor(store.client, Txn=before(1, lambda: wait_until(lambda: started, "its start")[0].send_signal(number))) as proxy,
          Running(store.ctl, [proxy.endpoint], "recover", *words) as command):
        started.append(command.process)
        assert command.ended() == (INTERRUPTED if number == signal.SIGINT else -number)
        assert number == signal.SIGKILL or command.lines[-1] == "Writes: 3 of 9 done, 6 remaining"
    saved = undo.read_bytes()
    assert counts(store.recover(*words)) == {"done": 6} and store.content() == JOBS
    store.recover("--undo", undo, "--apply")
    assert store.content() == wrong and undo.read_bytes() == saved

    store.fill({b"jobs/5": b"not in the file"})
    for content in (saved, saved[:-1], b""):
        undo.write_bytes(content)
        store.refuses("name another --undo-file", *words)
        assert undo.read_bytes() == content


def test_two_runs_at_once(store, tmp_path):
    words = [*store.lose(), *IN_THREES, "--undo-file", tmp_path / "undo"]
    with Interceptor(store.client, Txn=before(2, lambda: store.recover(*words))) as proxy:
        plan = store.recover(*words, via=proxy.endpoint)
    assert counts(plan) == {"done": 9} and store.content() == JOBS and store.revision() == plan["target"]["revision"] + 3


def test_corrupt_snapshot_or_undo_file(store, tmp_path):
    snapshot, undo = tmp_path / "db", tmp_path / "undo"
    words = [*store.lose(), "--snapshot", snapshot]
    store.run("snapshot", "save", snapshot)
    good = snapshot.read_bytes()
    store.refuses("is corrupt", "--undo", snapshot)
    for content, text in ((flipped(good), "is corrupt"), (good[:5000], str(snapshot)), (good[:-32], "has no checksum")):
        snapshot.write_bytes(content)
        store.refuses(text, *words)
    store.recover(*words, "--skip-hash-check", "--apply", "--undo-file", undo)
    good = undo.read_bytes()
    for content in (flipped(good), good[:-1], b"", good[:-35] + hashlib.sha256(good[:-35]).digest()):
        undo.write_bytes(content)
        store.refuses("is corrupt", "--undo", undo)


def test_corrupt_archive_or_gap(ctl, program, tmp_path, directory):
    with archiving(ctl, program, tmp_path) as (store, source):
        store.await_archive(source)
        part = max(tmp_path.glob("[!.]*.part"))
        words = store.lose()
        store.await_archive(source)
        copy = Path(shutil.copytree(tmp_path, directory + "/copy", ignore=shutil.ignore_patterns(".*")))
        words += ["--archive", copy]
        assert store.recover(*words)["totals"]["create"] == 9
        (copy / part.name).write_bytes(flipped(part.read_bytes()))
        store.refuses(part.name, *words)
        (copy / part.name).unlink()
        store.refuses("is missing", *words)


@pytest.mark.parametrize("call, advice", [(3, "use --snapshot or an archive"), (5, "run the command again")], ids=["source", "target"])
def test_compaction_while_reading(store, call, advice):
    store.client.call("KV/Txn", txns.transaction(store.client, [txns.put(store.client, b"jobs/%d" % i) for i in range(100)]))
    words = store.lose()
    with Interceptor(store.client, Range=before(call, lambda: (store.fill({b"x": b""}), store.run("compaction", store.revision())))) as proxy:
        assert "has been compacted): " + advice in store.run("recover", *words, "--apply", via=proxy.endpoint, status=1).stderr
    assert "Txn" not in proxy.calls


@pytest.mark.alone
def test_full_disk(store, tmp_path, directory):
    words = store.lose({key: noise(30000) for key in JOBS})
    store.run("snapshot", "save", directory + "/db")
    wrapper = ["env", "TMPDIR=%s" % tmp_path]
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=128k", "none", tmp_path], check=True)
    try:
        store.refuses("No space left", *words, wrapper=wrapper, status=IO)
        store.refuses("No space left", *words, "--snapshot", directory + "/db", wrapper=wrapper)
        store.refuses("No space left", *words, "--undo-file", tmp_path / "undo", status=IO)
        store.refuses("No space left", *words, wrapper=["sh", "-c", 'exec "$@" >/dev/full', "-"], status=IO)
        # Now the source fits, but the plan does not.
        subprocess.run(["mount", "-o", "remount,size=384k", tmp_path], check=True)
        store.refuses("No space left", *words, wrapper=wrapper, status=IO)
        assert not os.listdir(tmp_path)
    finally:
        subprocess.run(["umount", tmp_path], check=True)


@pytest.mark.parametrize("case", ["reconnected", "proxied", "restored"])
def test_cluster_changes(store, program, case):
    words = store.lose()
    with Node(program) as node:
        other = Store(store.ctl, node)

        def replace():
            if case == "restored":
                store.node.stop()
                shutil.rmtree(store.node.data)
                store.node.start()
                other.client = Client(store.node.endpoint).connect()
            proxy.upstream = other.client
            if case != "proxied":
                raise Injected("UNAVAILABLE")
        with Interceptor(store.client, Txn=before(2, replace)) as proxy:
            plan = store.recover(*words, *IN_THREES, via=proxy.endpoint, status=1)
        assert ("revision has decreased" if case == "restored" else "cluster ID has changed") in plan["result"]["error"]
        assert counts(plan) == {"done": 3, "uncertain": 3, "remaining": 3}
        assert len(other.content()) == (3 if case == "proxied" else 0)


def test_quota(store):
    words = [*store.lose({key: noise(20000) for key in JOBS}), *IN_THREES]
    alarm = store.client.message("AlarmRequest", action=1, alarm=1, memberID=store.client.range(b"x").header.member_id)
    with Interceptor(store.client, Txn=before(2, lambda: store.client.call("Maintenance/Alarm", alarm))) as proxy:
        done = store.run("recover", *words, via=proxy.endpoint, status=1)
    assert "database space exceeded" in done.stderr and "3 of 9 done, 6 remaining" in done.stdout and len(store.content()) == 3
    store.run("alarm", "disarm")
    assert counts(store.recover(*words)) == {"done": 6}


def test_budget(store):
    words = store.lose({key: noise(100000) for key in JOBS})
    store.run("budget", "set", "prefix", "jobs/", "--bytes=500000")
    plan = store.recover(*words, *IN_THREES, status=1)
    assert "budget" in plan["result"]["error"] and counts(plan) == {"done": 3, "remaining": 6} and len(store.content()) == 3


@pytest.mark.node(flags=["--bcrypt-cost=4"])
def test_permissions(store):
    words = store.lose()
    for command in ("user add root:pw", "user add app:pw", "role add app", "user grant-role app app", "role grant-permission app read jobs/ --prefix",
                    "role grant-permission app write jobs/0 jobs/4", "auth enable"):
        store.run(*command.split())
    store.client.log_in("root", "pw")
    store.refuses("authentication failed", *words, "--user=app:wrong", status=2)
    store.refuses("permission denied", "--all", words[-1], "--user=app:pw")
    plan = store.recover(*words, *IN_THREES, "--user=app:pw", status=1)
    assert "permission denied" in plan["result"]["error"] and counts(plan) == {"done": 3, "remaining": 6} and len(store.content()) == 3


def test_standby(store, program, directory):
    words = store.lose()
    with Node(program) as standby, Running(store.ctl, [standby.endpoint], "follow", "--from", store.node.endpoint, "--snapshot-dir", directory):
        client = Client(standby.endpoint).connect()
        wait_until(lambda: error_of(client.range, b"x"), "it becomes a standby")
        store.refuses("follows another one as a standby", *words, "--command-timeout=5s", via=standby.endpoint)


# ---- mistakes ----

@pytest.mark.smoke
def test_empty_selection(store, tmp_path):
    target = store.lose()[-1]
    too_late = store.fill({b"jbos/new": b""})
    options = ["--prefix", "--delete-new", "--undo-file", tmp_path / "undo"]
    store.refuses('no key with the prefix "jbos/"', "jbos/", "jobs/", target, *options)
    store.refuses('no key with the prefix "jobs/"', "jobs/", too_late, *options)
    store.refuses("add --prefix", "jobs/", target)
    store.refuses("future revision", "--all", "--to-revision=1000")


@pytest.mark.smoke
def test_unset_variables_and_wrong_options(store):
    target = store.lose()[-1]
    for text, *words in (("use --all", "", "--prefix", target), ("use --all", "jobs/", "", "--prefix", target), ("or --all", "--prefix", target),
                         ("--all cannot", "jobs/", "--all", target), ("must not be empty", "--all", "--archive=", target),
                         ("must be positive", "--all", "--to-revision=0"), ("needs --to-revision", "--all"), ("--undo cannot", "jobs/", "--undo=file"),
                         ("only one of", "--all", target, "--to-time=20m"), ("at least 1", "--all", target, "--max-txn-ops=0")):
        store.refuses(text, *words, status=USAGE)
    store.recover("", "--prefix", "--all", target, "--apply")
    assert store.content() == JOBS


@pytest.mark.smoke
def test_totals_by_segment(store):
    target = store.fill(dict.fromkeys([b"tenant1", b"tenant1/a", b"tenant1/b/c", b"tenant10/a", b"tenant1x", b"tenant2/a"], b""))
    store.delete(b"tenant1/", b"tenant10")
    assert ('"tenant1/": 2 create\n"tenant10/": 1 unchanged\n"tenant1": 2 unchanged\nTotal: 2 create, 3 unchanged\n'
            in store.run("recover", "tenant1/b", "tenant1", "--prefix", target).stdout)


def test_backup_of_another_cluster(store, program, tmp_path):
    with Node(program) as node:
        other = Store(store.ctl, node)
        other.fill(JOBS)
        other.run("snapshot", "save", tmp_path / "db")
        store.refuses("add --other-cluster", "--all", "--snapshot", tmp_path / "db")
        plan = store.recover("--all", "--snapshot", tmp_path / "db", "--other-cluster", "--apply", "--undo-file", tmp_path / "undo")
        assert plan["source"]["cluster_id"] == "%x" % other.client.range(b"x").header.cluster_id and store.content() == JOBS
        other.refuses("add --other-cluster", "--undo", tmp_path / "undo")


def test_backup_without_cluster_id(store, etcd, tmp_path):
    with Node(etcd) as node:
        other = Store(store.ctl, node)
        other.fill(JOBS)
        other.run("snapshot", "save", tmp_path / "db")
    done = store.run("recover", "--all", "--snapshot", tmp_path / "db", "--apply")
    assert "Source: cluster unknown" in done.stdout and "records no cluster ID" in done.stderr and store.content() == JOBS


@pytest.mark.smoke
def test_completion(ctl):
    for words, wanted in ((["reco"], "recover"), (["recover", "--delete-"], "--delete-new"), (["snapshot", "changes", "--times"], "--times")):
        assert subprocess.check_output([ctl, "__complete", *words], text=True).split()[0] == wanted


def test_stopped_member_as_the_snapshot(ctl, program):
    with Node(program) as source, Node(program) as target:
        subprocess.run([ctl, "--endpoints", source.endpoint, "put", "key", "value"], check=True)
        source.stop()
        command = [ctl, "--endpoints", target.endpoint]
        subprocess.run([*command, "recover", "key", "--snapshot", source.stored + "/snap/db", "--other-cluster", "--apply"], check=True)
        assert subprocess.check_output([*command, "get", "key"]) == b"key\nvalue\n"
