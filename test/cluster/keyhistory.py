"""rusdctl history: all sources against a model, bursts, times, permissions, failures and bounded space [ctl-14] [restore-16].

test/cluster/keyhistory.py
"""
from __future__ import annotations

import base64
import collections
import concurrent.futures
import contextlib
import datetime
import fnmatch
import json
import os
import random
import re
import shutil
import time
from pathlib import Path

import grpc
import pytest

import txns
from commands import SEPARATOR, STEP, run_script
from keytools import Store, add_backup, history, revisions_in
from node import TOP, Client, Node, free_ports, missing, noise, wait_until
from restorers import FAST, archive_up_to_now, begin_archiving, compact, fill, put_all
from volumes import tmpfs

pytestmark = pytest.mark.slow

USAGE, UNSUPPORTED, INTERRUPTED = 128, 4, 5
Change = collections.namedtuple("Change", "revision operation key value previous")


def changes_in(result):
    def decoded(item, name):
        return base64.b64decode(item[name]) if name in item else None
    return [Change(item["revision"], item["operation"], *(decoded(item, name) for name in ("key", "value", "previous_value")))
            for item in result["changes"]]


def seconds(text):
    return datetime.datetime.strptime(text, "%Y-%m-%dT%H:%M:%S%z").timestamp()


def timestamp(second):
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(second))


@pytest.fixture
def store(ctl, node):
    return Store(ctl, node)


@pytest.fixture
def archived(ctl, program, tmp_path):
    """A store whose archive is tmp_path."""
    with Node(program, FAST) as node:
        begin_archiving(node, tmp_path)
        yield Store(ctl, node)


def remote_without(store, archive, parts):
    """Returns the options for a remote storage that fails to deliver these parts."""
    failing = Path(store.node.directory, "rclone")
    failing.write_text('#!/bin/sh\nnames=$(cat)\ncase $names in *%s*) exit 1;; esac\necho "$names" | rclone "$@"\n' % "*|*".join(part.name for part in parts))
    failing.chmod(0o755)
    return ["--archive-remote", archive, "--rclone-program", failing]


# ---- the model ----

KEYS = [prefix + suffix for prefix in (b"a/", b"a/b/", b"ab/", b"c/x/") for suffix in (b"", b"\0", b"\n\xff", b"*", *(b"%d" % i for i in range(8)))]
SELECTIONS = [
    (["--all"], lambda key: True),
    (["a/1"], lambda key: key == b"a/1"),
    (["a/", "--prefix"], lambda key: key.startswith(b"a/")),
    (["a/3", "ab/2"], lambda key: b"a/3" <= key < b"ab/2"),
    (["idle/", "--prefix"], lambda key: False),
    (["--match", "a/\\*"], lambda key: key == b"a/*"),
    *((["--match", pattern], lambda key, pattern=pattern: fnmatch.fnmatchcase(key, pattern.encode())) for pattern in ("*/[1-4]", "a*/?", "a/*[!0-5]"))]


class Model:
    """Computes the changes of random requests without asking the server."""

    def __init__(self, store, seed):
        self.store, self.client, self.chooser = store, store.client, random.Random(seed)
        self.values, self.leased, self.changes, self.moments = {}, set(), [], {}
        self.revision, self.compacted, self.lease = 1, 0, self.grant()

    def grant(self):
        return self.client.call("Lease/LeaseGrant", self.client.message("LeaseGrantRequest", TTL=3600)).ID

    def commit(self, writes, began):
        """A write is a key and its value, or None to delete it."""
        writes = [(key, value) for key, value in writes if value is not None or key in self.values]
        self.revision += bool(writes)
        for key, value in writes:
            self.changes.append(Change(self.revision, "DELETE" if value is None else "PUT", key, value, self.values.pop(key, None)))
            self.moments[self.revision] = (began, time.time())
            self.leased.discard(key)
            if value is not None:
                self.values[key] = value

    def step(self):
        chooser, client, began = self.chooser, self.client, time.time()
        kind = chooser.choices(["write", "leased", "range", "revoke"], [20, 4, 2, 1])[0]
        if kind == "write":
            writes = [(key, chooser.choice([None, b"", b"x", chooser.randbytes(30), chooser.randbytes(9000)]))
                      for key in chooser.sample(KEYS, chooser.choice([1, 1, 3, 25]))]
            client.call("KV/Txn", txns.transaction(client, [txns.deletion(client, key, b"") if value is None else txns.put(client, key, value)
                                                            for key, value in writes]))
        elif kind == "leased":
            writes = [(chooser.choice(KEYS), b"leased")]
            client.call("KV/Txn", txns.transaction(client, [txns.put(client, *writes[0], self.lease)]))
        elif kind == "range":
            first, end = sorted(chooser.sample(KEYS, 2))
            writes = [(key, None) for key in sorted(self.values) if first <= key < end]
            self.store.delete(first, end)
        else:
            writes = [(key, None) for key in sorted(self.leased)]
            client.call("Lease/LeaseRevoke", client.message("LeaseRevokeRequest", ID=self.lease))
            self.lease = self.grant()
        self.commit(writes, began)
        if kind == "leased":
            self.leased.add(writes[0][0])

    def run(self, rounds):
        """Each round ends with a compaction, which may reach into the previous one."""
        for _ in range(rounds):
            for _ in range(40):
                self.step()
            self.compacted = self.chooser.randrange(self.compacted + 2, self.revision)
            compact(self.client, self.compacted)

    def compare(self, source, first, selections=SELECTIONS):
        """Returns the changes that have a time.  The source begins at the revision `first`."""
        timed = []
        for words, selects in selections:
            after, until = sorted(self.chooser.sample(range(self.revision + 2), 2)) if self.chooser.random() < 0.4 else (0, self.revision)
            deletes_only = self.chooser.random() < 0.3
            words = [*words, *source, "--values", "--after-revision=%d" % after, "--until-revision=%d" % until, *["--deletes-only"] * deletes_only]
            result = history(self.store, *words)
            assert changes_in(result) == [
                change._replace(previous=None) if change.revision == first else change for change in self.changes
                if selects(change.key) and max(after, first - 1) < change.revision <= until and (change.value is None or not deletes_only)], words
            assert (result["source"]["first_revision"], result["source"]["truncated"]) == (first, first - 1 > max(after, 1)), words
            timed += [item for item in result["changes"] if item["time"]]
        return timed


@pytest.mark.busy
def test_sources_agree_with_the_model(archived, seed, tmp_path):
    shutil.which("rclone") or missing("rclone")
    model, snapshot = Model(archived, seed), archived.node.directory + "/snapshot"
    model.run(4)
    archived.run("snapshot", "save", snapshot)
    archive_up_to_now(archived.node, str(tmp_path))

    for item in model.compare([], model.compacted):
        began, ended = model.moments[item["revision"]]
        assert began - 3 <= seconds(item["time"]) <= ended
    assert model.compare(["--snapshot", snapshot], model.compacted) == []
    for item in model.compare(["--archive", tmp_path], 1) + model.compare(["--archive-remote", tmp_path], 1, SELECTIONS[:1]):
        assert model.moments[item["revision"]][0] - 1 <= seconds(item["time"]) <= time.time()
    lines = archived.run("snapshot", "changes", "--archive", tmp_path, "--exact-key=a/1", wrapper=["sh", "-c", '"$@" | cut -f1-3', "sh"]).stdout
    assert lines == "".join("%d\t%s\ta/1\n" % change[:2] for change in model.changes if change.key == b"a/1")


def test_etcd_agrees_with_the_model(ctl, etcd, seed):
    with Node(etcd) as node:
        store = Store(ctl, node)
        assert history(store, "idle")["changes"] == []
        model = Model(store, seed)
        model.step()
        assert model.compare([], 1, SELECTIONS[4:5]) == []
        model.run(2)
        # Older versions omit deletes at the compaction revision.
        model.compacted = store.client.put(b"a/1", b"compacted").header.revision
        model.commit([(b"a/1", b"compacted")], 0)
        compact(store.client, model.compacted)
        for _ in range(30):
            model.step()
        assert model.compare([], model.compacted) == []
        # etcd sends 1,000 revisions per round, and old versions report progress in between.
        first = store.revision() + 1
        for _ in range(22):
            for call in [store.client.begin("KV/Put", store.client.message("PutRequest", key=b"many")) for _ in range(100)]:
                call.result()
        store.client.put(b"other", b"")
        assert revisions_in(history(store, "many")) == list(range(first, first + 2200))
        assert "because the server records no times" in store.run("history", "--all", "--since=1h").stderr


# ---- output ----

@pytest.mark.smoke
def test_bursts_and_escapes(store):
    put_all(store.client, ((b"jobs/%d" % i, b"secret") for i in range(100)))
    store.client.put(b"jobs/\n\x1b\xff", b"\x1b[2J")
    store.delete(b"jobs/\n\x1b\xff")
    store.client.put(b"jobs/kept", b"")
    store.delete(b"jobs/1", b"jobs/5")
    for i in range(50, 55):
        store.delete(b"jobs/%d" % i)
    # A snapshot has no times, so a pause of this test cannot split the burst.
    snapshot = store.node.directory + "/snapshot"
    store.run("snapshot", "save", snapshot)

    def lines(*words):
        return [" ".join(line.split()[1:]) for line in store.run("history", *words).stdout.splitlines()]
    assert lines("jobs/", "--prefix", "--after-revision=2", "--snapshot", snapshot) == [
        '3 PUT "jobs/\\n\\x1b\\xff"', '4 DELETE "jobs/\\n\\x1b\\xff"', '5 PUT "jobs/kept"', '6 DELETE 44 keys with the prefix "jobs/"',
        *('%d DELETE "jobs/%d"' % (7 + i, 50 + i) for i in range(5))]
    assert "--to-revision=5\n" in store.run("history", "--all").stderr
    assert len(lines("--all", "--expand")) == 152 and "secret" not in store.run("history", "--all", "-w", "json").stdout
    assert lines("--match=jobs/5?", "--deletes-only") == ['%d DELETE "jobs/%d"' % (7 + i, 50 + i) for i in range(5)]
    assert lines("jobs/\n\x1b\udcff", "--values") == ['3 PUT "jobs/\\n\\x1b\\xff" "\\x1b[2J"', '4 DELETE "jobs/\\n\\x1b\\xff" was "\\x1b[2J"']
    result = history(store, "--all", "--snapshot", snapshot)
    assert len(result["changes"]) == 152 and [(burst["keys"], burst["first_revision"]) for burst in result["bursts"]] == [(44, 6)]
    assert "add --prefix" in store.run("history", "jobs/").stderr

    compact(store.client, 11)
    done = store.run("history", "idle", "--after-revision=3")
    assert done.stdout == "" and all(text in done.stderr for text in ("back to revision 11", "--auto-compaction-retention", "--archive", "may be missing"))


@pytest.mark.smoke
def test_bad_arguments(store):
    for words in ([], [""], ["a", "b", "c"], ["b", "a"], ["a", "b", "--prefix"], ["a", "--all"], ["a", "--match=a"], ["--match="], ["--match=a["],
                  ["--match=a\\"], ["--match=[z-a]"], ["--match=[[:digit:]]"], ["a", "--since="], ["a", "--archive="], ["a", "--since=2026-02-30T00:00:00Z"],
                  ["a", "--since=1m", "--until=2m"], ["a", "--after-revision=-1"], ["a", "--until-revision=0"]):
        assert store.run("history", *words, status=USAGE).stdout == ""
    store.run("history", "a", "-w", "table", status=UNSUPPORTED)
    store.run("history", "a", "--command-timeout=100ms", via="127.0.0.1:%d" % free_ports(1)[0], status=2)


def test_manual(ctl, node):
    def masked(text):
        return re.sub(r"\d{4}-\S+Z|unknown {13}", "*", text)
    page = Path(TOP, "doc/reference/history.md").read_text()
    steps = STEP.findall(page)
    assert sum(bool(expected) for _, expected in steps) == page.count("```text") > 0
    script = "export RUSDCTL_ENDPOINTS=%s\n" % node.endpoint + ("echo " + SEPARATOR).join(commands for commands, _ in steps)
    for (_, expected), actual in zip(steps, run_script(script, os.path.dirname(ctl)).split(SEPARATOR), strict=True):
        assert masked(actual).endswith(masked(expected))


def test_permissions(store):
    store.fill({b"jobs/1": b"", b"secret": b""})
    for command in "user add root:pw", "user add app:pw", "role add app", "user grant-role app app", "role grant-permission app read jobs/ --prefix", "auth enable":
        store.run(*command.split())
    result = history(store, "--user=app:pw", "--match=jobs/*", "--since=1h")
    assert [change.key for change in changes_in(result)] == [b"jobs/1"]
    for words in ["secret"], ["--all"], ["--match=*"], ["jobs/", "t"], ["jobs/", "t", "-w", "json"]:
        done = store.run("history", "--user=app:pw", *words, status=1)
        assert done.stdout == "" and "permission denied" in done.stderr


# ---- times ----

def check_time_limits(store, *source):
    def timed_change():
        """A member that stalls does not know the time."""
        store.client.put(b"timed", b"")
        if source:
            archive_up_to_now(store.node, str(source[1]))
        last = history(store, "timed", *source)["changes"][-1]
        return last["time"] and last
    change = wait_until(timed_change, "a change with a time")
    for option, offset, is_listed in ("--since", 0, True), ("--until", 0, True), ("--since", 3, False), ("--until", -3, False):
        found = revisions_in(history(store, "timed", *source, option, timestamp(seconds(change["time"]) + offset)))
        assert (change["revision"] in found) == is_listed, (option, offset)


def test_times_of_a_cluster(store):
    check_time_limits(store)
    store.run("snapshot", "save", store.node.directory + "/snapshot")
    done = store.run("history", "timed", "--snapshot", store.node.directory + "/snapshot", "--since=1h")
    assert done.stdout.startswith("unknown ") and "a snapshot has no times" in done.stderr


def test_other_member_knows_the_time(ctl, cluster):
    leader = cluster.members[cluster.wait_leader()]
    absent = next(member for member in cluster.members.values() if member is not leader)
    store = Store(ctl, leader)
    absent.stop()

    def timed_change():
        store.client.put(b"timed", b"")
        last = history(store, "timed")["changes"][-1]
        return last["time"] and last
    change = wait_until(timed_change, "a change with a time")
    # After a short absence, the member's own bounds would be narrow enough.
    wait_until(lambda: time.time() > seconds(change["time"]) + 4, "the change is old", every=0.2)
    cluster.start([absent])
    assert history(store, "timed", via=absent.endpoint)["changes"][-1] == change
    assert history(store, "timed", via="%s,%s" % (absent.endpoint, leader.endpoint))["changes"][-1] == change


def test_choice_of_the_backup(archived, tmp_path):
    def put_and_archive(key):
        revision = archived.client.put(key, b"").header.revision
        archive_up_to_now(archived.node, str(tmp_path))
        return revision
    source = ["--all", "--archive", tmp_path]
    put_and_archive(b"first")
    before = set(tmp_path.iterdir())
    put_and_archive(b"second")
    parts = set(tmp_path.iterdir()) - before
    put_and_archive(b"third")
    compact(archived.client, 4)
    add_backup(archived, tmp_path)
    put_and_archive(b"fourth")

    assert revisions_in(history(archived, *source, "--since=1h")) == [2, 3, 4, 5]
    for option, revisions in ("--after-revision=4", [5]), ("--since=2200-01-01T00:00:00Z", []):
        result = history(archived, *source, option)
        assert (revisions_in(result), result["source"]["first_revision"], result["source"]["truncated"]) == (revisions, 4, False)
    assert "an earlier --since" in archived.run("history", *source, "--after-revision=4").stderr

    remote = remote_without(archived, tmp_path, parts)
    result = history(archived, "--all", *remote, status=INTERRUPTED)
    assert revisions_in(result) == [2, 4, 5] and result["source"]["truncated"] and result["changes"][1]["time"] is None
    assert [line[0] for line in archived.changes(*remote)] == ["4", "5"]
    check_time_limits(archived, "--archive", tmp_path)


# ---- space ----

@pytest.mark.busy
def test_wal_exceeds_the_scratch_space(archived, tmp_path):
    archived.client.put(b"precious", b"1")
    fill(archived.node, 112, 16, 65536)
    archived.delete(b"precious")
    archive_up_to_now(archived.node, str(tmp_path))
    with tmpfs(40) as path:
        small = ["env", "TMPDIR=" + path]
        assert [change.previous for change in changes_in(history(archived, "precious", "--archive", tmp_path, "--values", wrapper=small))] == [None, b"1"]
        assert "\tDELETE\tprecious" in archived.run("snapshot", "changes", "--archive", tmp_path, "--prefix=prec", wrapper=small).stdout


@pytest.mark.busy
def test_long_list_has_no_silent_gap(archived, tmp_path):
    """Escaped, the first values exceed what snapshot changes holds in memory."""
    for _ in range(6):
        archived.client.put(b"large", bytes(1000000))
    archive_up_to_now(archived.node, str(tmp_path))
    before = set(tmp_path.iterdir())
    archived.client.put(b"lost", b"")
    archive_up_to_now(archived.node, str(tmp_path))
    remote = remote_without(archived, tmp_path, set(tmp_path.iterdir()) - before)
    compact(archived.client, archived.client.put(b"last", b"").header.revision)
    archive_up_to_now(archived.node, str(tmp_path))
    add_backup(archived, tmp_path)

    assert [(line[0], len(line[3])) for line in archived.changes("--archive", tmp_path)] == [*((str(i), 4000000) for i in range(2, 8)), ("8", 0), ("9", 0)]
    assert archived.run("snapshot", "changes", *remote).stdout == "9\tPUT\tlast\t\n"
    with tmpfs(40) as path:
        assert "has a gap" in archived.run("snapshot", "changes", *remote, wrapper=["env", "TMPDIR=" + path], status=1).stderr


@pytest.mark.busy
def test_compactions_on_a_nearly_full_disk(archived, tmp_path):
    """A replay defragments a store above 32 MiB if less than 64 MiB are free, which it cannot do during a compaction."""
    for i in range(40):
        revision = archived.client.put(b"%d" % i, noise(1000000)).header.revision
        archived.client.call("KV/Compact", archived.client.message("CompactionRequest", revision=revision))
    archive_up_to_now(archived.node, str(tmp_path))
    with tmpfs(63) as path:
        small = ["env", "TMPDIR=" + path]
        assert revisions_in(history(archived, "--all", "--archive", tmp_path, wrapper=small)) == list(range(2, 42))
        archived.run("snapshot", "restore", "--archive", tmp_path, "--data-dir", path + "/new", wrapper=small)
        restored = shutil.move(path + "/new", archived.node.directory)
    assert json.loads(archived.run("hashkv", "--data-dir", restored, "-w", "json").stdout)["hash"] == archived.client.hash().hash


# ---- a server that misbehaves ----

@contextlib.contextmanager
def scripted_server(watches):
    """A server at revision 9 without times.  Each watch gets the next list of responses, and then hangs or breaks.  Yields the start revisions too."""
    endpoint, starts = "127.0.0.1:%d" % free_ports(1)[0], []
    message = Client(endpoint).message

    def watch(requests, context):
        starts.append(next(requests).create_request.start_revision)
        yield message("WatchResponse", header={"revision": 9}, created=True)
        for response in watches.pop(0) if watches else []:
            if response == "break":
                context.abort(grpc.StatusCode.UNAVAILABLE, "injected failure")
            yield message("WatchResponse", **{"header": {"revision": 9}, **response})
        collections.deque(requests, maxlen=0)

    def encode(response):
        return response.SerializeToString()
    handlers = {
        "KV": {"Range": grpc.unary_unary_rpc_method_handler(lambda *_: message("RangeResponse", header={"revision": 9}), None, encode)},
        "Watch": {"Watch": grpc.stream_stream_rpc_method_handler(watch, message("WatchRequest").FromString, encode)}}
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        server = grpc.server(pool, [grpc.method_handlers_generic_handler("etcdserverpb." + name, methods) for name, methods in handlers.items()])
        server.add_insecure_port(endpoint)
        server.start()
        try:
            yield endpoint, starts
        finally:
            server.stop(None).wait()


def events(revision, *keys, fragment=False):
    return {"events": [{"kv": {"key": key, "mod_revision": revision}} for key in keys], "fragment": fragment}


def test_broken_watches(store):
    def listed(watches, status=0):
        with scripted_server(watches) as (endpoint, starts):
            return [(change.revision, change.key) for change in changes_in(history(store, "--all", via=endpoint, status=status))], starts

    assert listed([[events(2, b"a"), events(3, b"b", fragment=True), "break"], [events(3, b"b", b"c"), events(10, b"late")]]) == (
        [(2, b"a"), (3, b"b"), (3, b"c")], [2, 3])
    assert listed([[events(2, b"a"), {"canceled": True, "compact_revision": 7}], [events(9, b"b")]], INTERRUPTED) == ([(2, b"a"), (9, b"b")], [2, 7])
    with scripted_server([]) as (endpoint, _):
        # On a busy machine, the first read may time out instead.
        done = store.run("history", "a", "--command-timeout=200ms", via=endpoint, status=None)
        assert done.returncode != 0 and re.search("no progress notification|deadline exceeded|respond|timed out", done.stderr)
