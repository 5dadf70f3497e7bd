"""The commands that rusdctl history and recover advise, pasted into a shell; the times that they print; the other members [ctl-18].

test/cluster/keyrecovery_advice.py
"""
from __future__ import annotations

import concurrent.futures
import contextlib
import json
import os
import re
import time

import grpc
import pytest

import txns
from cluster import Cluster
from keytools import COMMAND, JOBS, PREFIXES, USAGE, Store, add_backup, archiving, fail_halfway, follow, history, paste, revisions_in, saved_sources
from node import Client, Node, Tls, free_ports, noise, wait_until
from restorers import put_all

pytestmark = pytest.mark.slow

MANY = {b"jobs/%02d" % i: b"%d" % i for i in range(30)}


@pytest.fixture
def store(ctl, node):
    return Store(ctl, node)


def commands(done):
    return COMMAND.findall(done.stderr)


def last_line(done):
    return done.stderr.splitlines()[-1]


def pass_seconds(seconds, every=0.1):
    end = time.time() + seconds
    wait_until(lambda: time.time() > end, "the clock advances", every=every)


def make_old(path):
    os.utime(path, (time.time() - 86400,) * 2)


# ---- history ----

def test_selections_stay_text(store):
    for prefix in [*PREFIXES, b"nul/\0/"]:
        pairs = {prefix + key: value for key, value in MANY.items()}
        shown = os.fsdecode(prefix.partition(b"\0")[0])
        for selection in (["--prefix", "--", shown], ["--all"], ["--", shown, shown + "z"], ["--match", "*/jobs/[0-9]?"]):
            after = put_all(store.client, pairs.items())
            store.delete(prefix, prefix + b"z")
            done = store.run("history", "--after-revision", after, *selection)
            follow(store.ctl, done, lambda: store.selected(prefix) == pairs)      # noqa: B023


def test_credentials_and_tls(ctl, program, authority):
    cert, key = authority.issue("server", ip="127.0.0.1")
    tls = ["--cacert", authority.cert, "--cert", cert, "--key", key]
    with Node(program, ["--cert-file", cert, "--key-file", key, "--trusted-ca-file", authority.cert, "--client-cert-auth", "--bcrypt-cost=4"],
              tls=Tls(authority.cert, cert, key)) as node:
        store = Store(ctl, node)
        for command in ("user add root:sesame", "auth enable"):
            store.run(*tls, *command.split())
        store.client.log_in("root", "sesame")
        for login in (["--user=root:sesame"], ["--user=root", "--password", "sesame"]):
            after = put_all(store.client, MANY.items())
            store.delete(b"jobs/", b"jobs0")
            done = store.run("history", "--all", "--after-revision", after, *tls, *login, via="https://name:sesame@" + node.endpoint)
            _, pasted = follow(ctl, done, lambda: store.selected() == MANY, typed="sesame\n")
            assert "sesame" not in done.stderr + str(pasted)


@pytest.mark.parametrize("exported, given", [(None, "RUSDCTL"), ("RUSDCTL", "RUSDCTL"), (None, "ETCDCTL"), ("ETCDCTL", "ETCDCTL"), ("ETCDCTL", "RUSDCTL")])
def test_variable_of_one_command(store, monkeypatch, exported, given):
    if exported:
        monkeypatch.setenv(exported + "_ENDPOINTS", "127.0.0.1:%d" % free_ports(1)[0])
    put_all(store.client, MANY.items())
    store.delete(b"jobs/", b"jobs0")
    done = paste(store.ctl, "%s_ENDPOINTS=http://name:sesame@%s rusdctl history --all" % (given, store.node.endpoint))
    assert all(store.node.endpoint in command and "sesame" not in command for command in commands(done))
    follow(store.ctl, done, lambda: store.selected() == MANY)


@pytest.mark.parametrize("family", ["RUSDCTL", "ETCDCTL"])
def test_variables_within_a_sentence(store, program, authority, family):
    def advice(done):
        command = re.findall("`([^`]*)`", done.stderr)[-1]
        assert store.node.endpoint in command
        return command
    store.fill(JOBS)
    refused = paste(store.ctl, "%s_ENDPOINTS=%s rusdctl check perf --prefix jobs/" % (family, store.node.endpoint))
    assert paste(store.ctl, advice(refused)).returncode == 0 and not store.selected()

    # The old cluster has other endpoints, but the same TLS files.
    store.client.call("Maintenance/Alarm", store.client.message("AlarmRequest", action=1, memberID=0x666f6c6c6f770001, alarm=2))
    with Node(program) as new:
        Store(store.ctl, new).fill(JOBS)
        disarm = advice(paste(store.ctl, "{0}_ENDPOINTS=http://{1} {0}_CACERT={2} rusdctl follow --switch --stop-command true --from http://{3} --snapshot-dir {4}".format(
            family, new.endpoint, authority.cert, store.node.endpoint, new.directory)))
        assert authority.cert in disarm and paste(store.ctl, "export %s_ENDPOINTS=%s; %s" % (family, new.endpoint, disarm)).returncode == 0
    assert not store.run("alarm", "list").stdout


def work_without_times(store, count):
    for _ in range(count):
        store.client.put(b"jobs/done", b"")
        store.delete(b"jobs/done")


def test_burst_among_more_routine_deletes(store, tmp_path):
    """A snapshot has no times, so revisions are the clock."""
    work_without_times(store, 120)
    for call in [store.client.begin("KV/Put", store.client.message("PutRequest", key=b"pause")) for _ in range(101)]:
        call.result()
    work_without_times(store, 40)
    put_all(store.client, MANY.items())
    revision = store.delete(b"jobs/", b"jobs0").header.revision
    work_without_times(store, 5)
    store.run("snapshot", "save", tmp_path / "db")
    words = ["jobs/", "--prefix", "--deletes-only", "--snapshot", tmp_path / "db"]
    assert [(burst["keys"], burst["last_revision"]) for burst in history(store, *words)["bursts"]] == [(120, 241), (30, revision)]
    done = store.run("history", *words)
    assert len(done.stdout.splitlines()) == 1 + 40 + 1 + 5 and "120 keys were deleted from revision 3 to 241, at a steady rate" in done.stderr
    follow(store.ctl, done, lambda: store.selected() == MANY)


@pytest.mark.long
@pytest.mark.busy
def test_json_keeps_the_largest_burst(store):
    def deleted(count):
        """Returns the operations of a burst, and of single deletes from which it stands out."""
        puts = [txns.put(store.client, b"jobs/%d" % i) for i in range(count + 2)]
        return [puts, *([txns.deletion(store.client, b"jobs/%d" % i, b"")] for i in range(2)), [txns.deletion(store.client, b"jobs/", b"jobs0")]]
    # Bursts of similar size would merge.
    for count in [120, *[20, 60] * 501]:
        for operations in deleted(count):
            store.client.call("KV/Txn", txns.transaction(store.client, operations))
    store.run("snapshot", "save", store.node.directory + "/db")
    bursts = history(store, "--all", "--deletes-only", "--snapshot", store.node.directory + "/db")["bursts"]
    assert len(bursts) == 1000 and bursts[0]["keys"] == 120


@pytest.mark.busy
def test_burst_that_exceeds_memory(store, tmp_path):
    """The listing cuts the burst, because the puts amid it fill its buffer."""
    pairs = {b"jobs/%02d" % i: b"" for i in range(70)}
    after = put_all(store.client, pairs.items())
    for key in pairs:
        store.delete(key)
        store.client.put(b"jobs/" + bytes(100000), b"")
    store.run("snapshot", "save", tmp_path / "db")
    done = store.run("history", "jobs/", "--prefix", "--after-revision", after, "--snapshot", tmp_path / "db")
    assert "70 keys were deleted from revision %d" % (after + 1) in done.stderr and done.stdout.count("DELETE") > 1


@pytest.mark.parametrize("is_remote", [False, True], ids=["directory", "remote"])
def test_history_of_backups(ctl, program, tmp_path, is_remote):
    with archiving(ctl, program, tmp_path, is_remote) as (store, archive):
        put_all(store.client, MANY.items())
        store.delete(b"jobs/", b"jobs0")
        snapshot = store.node.directory + "/it's a snapshot"
        store.run("snapshot", "save", snapshot)
        store.compact()
        for _ in range(2):
            store.await_archive(archive)
        for source in (archive, "--snapshot=" + snapshot):
            follow(ctl, store.run("history", "jobs/", "--prefix", source), lambda: store.selected() == MANY)
            store.delete(b"jobs/", b"jobs0")
            store.compact()
        if not is_remote:
            follow(ctl, store.run("history", "jobs/", "--prefix", "--since=1h"), lambda: store.selected() == MANY, DIR=tmp_path)


def test_snapshot_from_a_pipe(store, tmp_path):
    """A pipe cannot be read again, either by an advised command or to check a saved source."""
    put_all(store.client, MANY.items())
    store.delete(b"jobs/", b"jobs0")
    store.run("snapshot", "save", tmp_path / "db")
    piped = ["sh", "-c", 'cat "$0" | "$@"', tmp_path / "db"]
    words = ["recover", "jobs/", "--prefix", "--deleted-after-revision=1", "--snapshot=/dev/stdin", "--apply"]
    store.run(*words, "--undo-file", tmp_path / "db", wrapper=piped, status=1)
    make_old(*saved_sources())
    assert "Starting afresh" in store.run(*words, wrapper=piped).stderr and store.selected() == MANY and not saved_sources()
    store.delete(b"jobs/", b"jobs0")
    follow(store.ctl, store.run("history", "--all", "--snapshot=/dev/stdin", wrapper=piped), lambda: store.selected() == MANY, FILE=tmp_path / "db")


def test_burst_at_the_compaction_revision(store, tmp_path):
    put_all(store.client, MANY.items())
    store.run("snapshot", "save", tmp_path / "db")
    store.run("compaction", store.delete(b"jobs/", b"jobs0").header.revision)
    follow(store.ctl, store.run("history", "jobs/", "--prefix"), lambda: store.selected() == MANY, FILE=tmp_path / "db")


# ---- sources ----

@pytest.mark.parametrize("has_routine", [False, True], ids=["quiet", "busy"])
@pytest.mark.parametrize("names_snapshot", [False, True], ids=["cluster", "snapshot"])
def test_compacted_delete(store, tmp_path, names_snapshot, has_routine):
    def work(key):
        if has_routine:
            store.client.put(key, b"")
            store.delete(key)
    store.fill(JOBS)
    work(b"jobs/before")
    store.run("snapshot", "save", tmp_path / "db")
    store.delete(b"jobs/", b"jobs0")
    revision = store.compact()
    work(b"jobs/after")
    for point in ["--deleted-since=20m", "--deleted-after-revision=1"] + ["--to-revision=10"] * (not names_snapshot):
        done = store.run("recover", "jobs/", "--prefix", point, "--apply", *["--snapshot", tmp_path / "db"] * names_snapshot, status=1)
        if point.startswith("--deleted"):
            assert last_line(done).startswith("Incomplete" if has_routine else "Nothing was recovered") and "spelling" not in done.stderr
            assert names_snapshot or "before revision %d" % revision in last_line(done)
        _, pasted = follow(store.ctl, done, lambda: JOBS.items() <= store.selected().items(), FILE=tmp_path / "db")
        assert len(pasted) == 1
        store.delete(b"jobs/", b"jobs0")
        revision = store.compact()
        work(b"jobs/after")


def test_unseen_prefix_does_not_stop_the_others(store):
    store.fill({b"old/1": b""})
    store.delete(b"old/1")
    store.compact()
    store.lose()
    done = store.run("recover", "jobs/", "old/", "--prefix", "--deleted-since=20m", "--apply", status=1)
    assert store.selected() == JOBS and 'no deleted key with the prefix "old/"' in done.stderr and last_line(done).startswith("Incomplete")


def test_source_ends_before_the_delete(store, tmp_path):
    store.run("snapshot", "save", tmp_path / "db")
    store.lose()
    done = store.run("recover", "jobs/", "--prefix", "--deleted-since=20m", "--snapshot", tmp_path / "db", status=1)
    follow(store.ctl, done, lambda: store.selected() == JOBS)


@pytest.mark.parametrize("selection", [["jobs/", "--prefix"], ["jobs/"]], ids=["prefix", "key"])
def test_point_after_the_delete(store, selection):
    put_all(store.client, MANY.items())
    revision = store.delete(b"jobs/", b"jobs0").header.revision
    follow(store.ctl, store.run("recover", *selection, "--to-revision", revision, status=1), lambda: store.selected() == MANY)


def test_no_times(ctl, etcd):
    with Node(etcd) as node:
        store = Store(ctl, node)
        put_all(store.client, MANY.items())
        store.delete(b"jobs/", b"jobs0")
        follow(ctl, store.run("recover", "jobs/", "--prefix", "--deleted-since=20m", status=1), lambda: store.selected() == MANY)


def test_other_cluster(store, program, tmp_path):
    with Node(program) as node:
        other = Store(store.ctl, node)
        other.fill(JOBS)
        other.run("snapshot", "save", tmp_path / "db")
    follow(store.ctl, store.run("recover", "--all", "--snapshot", tmp_path / "db", status=1), lambda: store.content() == JOBS)


@pytest.mark.parametrize("changed", [b"jobs/1", b"jobs/new"], ids=["stale", "missed"])
def test_last_values(store, changed):
    target = store.fill(JOBS)
    store.lose({changed: b"last"})
    done = store.run("recover", "jobs/", "--prefix", target, "--apply")
    follow(store.ctl, done, lambda: store.selected() == {**JOBS, changed: b"last"})


# ---- unfinished recoveries ----

@pytest.mark.parametrize("root, header", [(b"/registry/", b"{"), (b"/prod/", b"k8s\0"), (b"/prod/", b"k8s:enc:aescbc:")])
def test_no_advice_revives_marked_kubernetes_objects(store, root, header):
    guide = "Recovering a Kubernetes namespace"
    keys = [root + b"pods/shop/%d" % i for i in range(30)] + [root + b"namespaces/shop"]
    before = store.fill(dict.fromkeys(keys, header + b" active"))
    store.fill(dict.fromkeys([*keys, root + b"pods/shop/new"], header + b" marked"))
    for key in [*keys, root + b"pods/shop/new"]:
        store.delete(key)
    selection = [root.decode(), "--prefix"]
    # Without values, history knows only the usual prefixes.
    done = store.run("history", *selection, "--deletes-only")
    assert (guide in done.stderr and not commands(done)) if root == b"/registry/" else guide in paste(store.ctl, commands(done)[-1]).stderr
    assert guide in store.run("recover", *selection, "--deleted-after-revision=1").stderr
    store.run("snapshot", "save", store.node.directory + "/db")
    done = store.run("recover", *selection, before, "--apply")
    assert "omits the changes to 32 keys" in done.stderr and "--deleted" not in done.stderr and not commands(done)
    store.compact()
    store.delete(keys[0])
    done = store.run("recover", *selection, before, "--snapshot", store.node.directory + "/db", "--apply")
    assert "values may be stale" in done.stderr and "--deleted" not in done.stderr and not commands(done)
    assert store.content() == {**dict.fromkeys(keys, header + b" active"), b"compacted": b""}


def test_undo_file_is_missing_or_taken(store, tmp_path):
    (tmp_path / "taken").write_text("precious")
    for options, status in ([], 0), (["--apply"], USAGE), (["--apply", "--undo-file", tmp_path / "taken"], 1):
        target = store.fill(JOBS)
        store.fill({b"jobs/1": b"wrong"})
        done = store.run("recover", "jobs/", "--prefix", target, "--overwrite", *options, status=status)
        follow(store.ctl, done, lambda: store.selected() == JOBS)
        assert not saved_sources() and (tmp_path / "taken").read_text() == "precious"


@pytest.mark.node(flags=["--quota-backend-bytes=4194304"])
def test_quota(store):
    pairs = {b"jobs/%02d" % i: noise(100000) for i in range(26)}
    compaction, regardless, resume = commands(store.run("recover", *store.lose(pairs), "--apply", status=1))
    assert "--skip-quota-check" in regardless and all(paste(store.ctl, command).returncode == 0 for command in (compaction, resume))
    assert store.content() == pairs and not saved_sources()


@pytest.mark.node(flags=["--quota-backend-bytes=4194304", "--bcrypt-cost=4"])
@pytest.mark.parametrize("variables, options", [("", "--user=app:pw"), ("ETCDCTL_USER=app RUSDCTL_PASSWORD=pw", "")], ids=["option", "variables"])
def test_quota_without_the_role_root(store, variables, options):
    pairs = {b"jobs/%02d" % i: noise(100000) for i in range(26)}
    words = store.lose(pairs)
    for command in ("user add root:sesame", "user grant-role root root", "user add app:pw", "role add app",
                    "role grant-permission app readwrite jobs/ --prefix", "user grant-role app app", "auth enable"):
        store.run(*command.split())
    store.client.log_in("root", "sesame")
    shell = "export A=1 %s; " % variables
    done = paste(store.ctl, shell + "rusdctl recover --apply --endpoints=%s %s %s" % (store.node.endpoint, options, " ".join(words)))
    compaction, _, resume = commands(done)
    assert paste(store.ctl, shell + compaction, "sesame\n").returncode == 0 and paste(store.ctl, shell + resume, "pw\n").returncode == 0
    assert store.selected() == pairs


@pytest.mark.node(flags=["--quota-backend-bytes=4194304"])
def test_quota_is_exceeded_regardless(store):
    pairs = {b"jobs/%02d" % i: noise(100000) for i in range(26)}
    compaction, resume = commands(store.run("recover", *store.lose(pairs), "--apply", "--skip-quota-check", "--max-txn-ops=1", status=1))
    assert paste(store.ctl, compaction).returncode == 0
    wait_until(lambda: not store.run("alarm", "list").stdout, "the alarm clears", every=0.2)
    assert paste(store.ctl, resume).returncode == 0 and store.content() == pairs


def test_other_recovery_is_unfinished(store, tmp_path):
    words = store.lose()
    store.fill({b"jobs/8": b"wrong"})
    fail_halfway(store, *words, "--overwrite", "--undo-file", tmp_path / "undo")
    store.compact()
    done = store.run("recover", "compacted", "--to-revision", store.revision())
    follow(store.ctl, done, lambda: store.selected() == JOBS)


@pytest.mark.parametrize("way", ["refusal", "mixed", "warning"])
def test_resume_on_the_wrong_cluster(store, program, way):
    saved = fail_halfway(store, *store.lose())
    store.compact()
    with Node(program) as node:
        other = Store(store.ctl, node)
        if way == "warning":
            done = other.run("recover", "a", "--to-revision=1", status=1)
        else:
            done = paste(store.ctl, "ETCDCTL_ENDPOINTS=%s rusdctl recover --apply --resume %s" % (node.endpoint, saved))
            there, here = commands(done)
            assert done.returncode == 1 and "--other-cluster" not in there
        if way == "mixed":
            done = paste(store.ctl, here)
            assert done.returncode == 0 and "remove" not in done.stderr
        follow(store.ctl, done, lambda: store.selected() == JOBS, ENDPOINTS=store.node.endpoint)
        assert other.content() == (JOBS if way == "mixed" else {}) and not saved_sources()


@pytest.mark.parametrize("point", ["--deleted-since=20m", "--deleted-after-revision=1"])
def test_old_saved_source(store, point):
    store.lose()
    words = ["jobs/", "--prefix", point]
    make_old(fail_halfway(store, *words))
    assert "Starting afresh" in store.run("recover", *words).stderr and len(saved_sources()) == 1
    make_old(saved := fail_halfway(store, *words))
    assert saved_sources() == [saved]

    store.compact()
    content, done = saved.read_bytes(), store.run("recover", *words, "--apply", status=1)
    assert saved.read_bytes() == content
    follow(store.ctl, done, lambda: store.selected() == JOBS)
    assert not saved_sources()


def test_setting_a_saved_source_aside(store):
    words = store.lose()
    saved = fail_halfway(store, *words)
    store.compact()
    assert paste(store.ctl, commands(store.run("recover", "jobs/0", "--to-revision", store.revision()))[-1]).returncode == 0
    assert not saved_sources()
    store.recover("--resume", saved.with_name("set-aside." + saved.name), "--apply")
    assert store.selected() == JOBS


def test_job_that_copies_an_archive(store, program, tmp_path):
    with archiving(store.ctl, program, tmp_path) as (production, archive):
        def copy(pairs):
            production.fill(pairs)
            production.await_archive(archive)
            return ["jobs/", "--prefix", archive, "--other-cluster"]
        fail_halfway(store, *copy(JOBS))
        store.delete(b"jobs/", b"jobs0")
        store.run("recover", *copy(newer := dict.fromkeys(JOBS, b"newer")), "--apply")
        assert store.content() == newer and not saved_sources()

        store.delete(b"jobs/", b"jobs0")
        make_old(saved := fail_halfway(store, *copy(JOBS)))
        words = copy(newer)
        backup = add_backup(production, tmp_path)
        production.node.stop()
        for path in tmp_path.rglob("*"):
            if path.suffix == ".db" and path != backup:
                path.unlink()
        store.delete(b"jobs/", b"jobs0")
        assert "no longer has its values" in store.run("recover", *words, "--apply").stderr
        assert store.content() == newer and saved_sources() == [saved]


# ---- times ----

def test_printed_times_select_their_events(store):
    """So many writes use up the short spans, so that all revisions of a second share one time."""
    moments = {}
    for number in range(150):
        pass_seconds(0.005, every=0.005)
        moments[store.client.put(b"jobs/%d" % number, b"").header.revision] = number
    listed = history(store, "jobs/", "--prefix")["changes"]
    for change in (change for change in listed[::15] if change["time"]):
        assert change["revision"] in revisions_in(history(store, "jobs/", "--prefix", "--since", change["time"], "--until", change["time"]))
        assert store.recover("jobs/", "--prefix", "--to-time", change["time"])["totals"]["unchanged"] > moments[change["revision"]]

    for number in range(120):
        store.delete(b"jobs/%d" % number)
    store.node.tells("deleted many keys", "the burst is logged")
    record = next(json.loads(line) for line in store.node.log() if "deleted many keys" in line)
    # A member that was stalled does not know the time.
    if "deleted-at" in record:
        assert record["revision"] in revisions_in(history(store, "jobs/", "--prefix", "--since", record["deleted-at"], "--until", record["deleted-at"]))
        assert store.recover("jobs/", "--prefix", "--deleted-since", record["deleted-at"])["totals"]["create"] == 120


def test_reverting_excludes_changes_of_doubtful_time(store):
    """Under load, a wrong put shares its time with earlier revisions."""
    store.fill(MANY)
    for number in range(500):
        pass_seconds(0.005, every=0.005)
        store.client.put(b"routine", b"")
        if number == 400:
            moment = "@%.3f" % (time.time() - 0.002)
            store.client.put(b"jobs/00", b"wrong")
            store.client.put(b"jobs/wrong", b"")
    store.run("recover", "jobs/", "--prefix", "--to-time", moment, "--overwrite", "--delete-new", "--apply",
              "--undo-file", os.path.join(store.node.directory, "undo"))
    assert store.selected() == MANY


@pytest.mark.parametrize("way", ["rerun", "resume", "compacted"])
def test_overwrite_is_added_to_a_saved_source(store, tmp_path, way):
    """The first run saves the later of two states, which has the wrong value."""
    def share_a_time():
        store.fill(MANY)
        pass_seconds(2.2)
        for number in range(200):
            pass_seconds(0.005, every=0.005)
            store.client.put(b"routine", b"")
            if number == 150:
                words = ["jobs/", "--prefix", "--to-time=@%.3f" % (time.time() - 0.002)]
                store.client.put(b"jobs/00", b"wrong")
        pass_seconds(2.2)
        return store.recover(*words)["totals"]["unchanged"] == len(MANY) and words
    words, stronger = wait_until(share_a_time, "the wrong put may precede the time"), ["--overwrite", "--undo-file", tmp_path / "undo"]
    store.delete(b"jobs/", b"jobs0")
    saved = fail_halfway(store, *words)
    if way == "rerun":
        store.run("recover", *words, *stronger, "--apply")
        assert store.selected() == MANY and not saved_sources()
    elif way == "resume":
        preview = paste(store.ctl, commands(store.run("recover", "--resume", saved, "--overwrite"))[0])
        follow(store.ctl, preview, lambda: store.selected() == MANY)
    else:
        store.compact()
        done = store.run("recover", *words, *stronger, "--apply", status=1)
        assert "may hold the mistake" in done.stderr and saved_sources() == [saved]
        follow(store.ctl, done, lambda: store.selected() == {**MANY, b"jobs/00": b"wrong"})


def miss_a_delete(cluster, store, absent):
    """Returns a time before a delete, of which the member knows neither."""
    store.fill(JOBS)
    absent.stop()
    pass_seconds(2.5)
    moment = "@%.3f" % time.time()

    def timed_delete():
        store.lose()
        return history(store, "jobs/0", "--user=root:pw")["changes"][-1]["time"]
    wait_until(timed_delete, "a delete with a time")
    cluster.start([absent])
    return ["jobs/", "--prefix", "--deleted-since", moment, "--apply"]


@contextlib.contextmanager
def stranger():
    """A server of another cluster.  Yields its URL, and the calls with their metadata."""
    endpoint, calls = "127.0.0.1:%d" % free_ports(1)[0], []
    response = Client(endpoint).message("AuthStatusResponse", header={"cluster_id": 1}, enabled=True).SerializeToString()

    class Recorder(grpc.GenericRpcHandler):
        def service(self, details):
            calls.append((details.method, "token" in dict(details.invocation_metadata)))
            return grpc.unary_unary_rpc_method_handler(lambda *_: response)
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        server = grpc.server(pool, [Recorder()])
        server.add_insecure_port(endpoint)
        server.start()
        try:
            yield "http://" + endpoint, calls
        finally:
            server.stop(None).wait()


@pytest.mark.parametrize("case", ["reachable", "stranger", "weaker"])
def test_other_members_know_the_time(ctl, program, authority, case):
    cert, key = authority.issue("server", ip="127.0.0.1")
    with stranger() as (url, calls), Cluster(program, 3, flags=["--bcrypt-cost=4"]) as cluster:
        absent, *others = cluster.members.values()
        options = ["--user=root:pw"]
        for member in others if case != "reachable" else ():
            member.flags += ["--advertise-client-urls", url]
        if case == "weaker":
            absent.tls = Tls(authority.cert)
            absent.flags += ["--cert-file", cert, "--key-file", key]
            options += ["--cacert", authority.cert]
        cluster.start()
        cluster.lead(others[0].name)
        store = Store(ctl, others[0])
        for command in ("user add root:pw", "auth enable"):
            store.run(*command.split())
        store.client.log_in("root", "pw")
        done = store.run("recover", *miss_a_delete(cluster, store, absent), *options, via=absent.endpoint, status=int(case != "reachable"))
        assert set(calls) == ({("/etcdserverpb.Auth/AuthStatus", False)} if case == "stranger" else set())
        if case != "reachable":
            assert last_line(done).startswith("Error") and "whose time is unknown" in last_line(done) and "spelling" not in done.stderr
            follow(ctl, done, lambda: store.selected() == JOBS, typed="pw\n")
        assert store.selected() == JOBS
