"""rusdctl recover against a model, with concurrent writers, lost responses, SIGKILL, compaction and the quota [ctl-12] [ctl-15].

A run's plan must equal the model's at the revision that it names.  Then the server's history is read
revision by revision: whatever the writers did not do must be a planned write to an unchanged key.
The seed fixes the data, options and faults, but not the timing of the background writer.

test/cluster/keyrecovery_model.py
"""
from __future__ import annotations

import collections
import concurrent.futures
import fnmatch
import json
import random
import threading

import pytest

import txns
from interceptor import Injected, Interceptor
from keytools import Store, actions, failures, saved_sources
from node import Node, wait_until
from running import Running

pytestmark = [pytest.mark.slow, pytest.mark.busy]

ROUNDS = 12
KEYS = [prefix + suffix for prefix in (b"a/", b"a/b/", b"ab/", b"c/") for suffix in (b"", b"\0", b"\xff", *(b"%d" % i for i in range(9)))]
PREFIXES = ["a", "a/", "a/b/", "ab/", "c/"]
PATTERNS = ["a*/?", "*/b/*", "[ac]/[!1-4]*"]
QUOTA = 4 << 20
WRITES = ("create", "overwrite", "delete")


def content(kv):
    return kv and (kv.value, kv.lease)


def expected_action(then, now, options):
    if any(kv and kv.lease for kv in (then, now)):
        return "skip-leased"
    if content(then) == content(now):
        return "unchanged"
    if not now:
        return "create"
    if not then:
        return "delete" if "--delete-new" in options else "keep-new"
    return "overwrite" if "--overwrite" in options else "keep-changed"


class Trial:
    def __init__(self, store, seed, directory):
        self.store, self.chooser, self.directory = store, random.Random(seed), directory
        self.foreign = set()                    # the writers' revisions
        self.seen = collections.Counter()
        self.compacted = 1

    def state(self, revision=0):
        return {kv.key: kv for kv in self.store.client.range(b"\0", b"\0", revision=revision).kvs}

    def last_deleted(self, after, until):
        found, previous = {}, self.state(after)
        for revision in range(after + 1, until + 1):
            state = self.state(revision)
            found.update((key, kv) for key, kv in previous.items() if key not in state)
            previous = state
        return found

    def compact(self):
        self.compacted = self.store.compact()

    def scribble(self, chooser):
        key, value, kind = chooser.choice(KEYS), chooser.choice([b"", b"x", b"y", chooser.randbytes(200)]), chooser.random()
        if kind < 0.7:
            self.foreign.add((self.store.put_leased if kind < 0.07 else self.store.client.put)(key, value).header.revision)
        elif (response := self.store.delete(key)).deleted:
            self.foreign.add(response.header.revision)

    def run_disturbed(self, words, kill_at):
        """Returns the JSON output and the exit status."""
        faults, background = (random.Random(self.chooser.random()) for _ in range(2))
        stop, started = threading.Event(), []

        def write():
            for _ in range(20):
                if not stop.wait(background.random() / 100):
                    self.scribble(background)

        def disturb(number, forward):
            for _ in range(faults.randrange(4)):
                self.scribble(faults)
            if number == kill_at:
                wait_until(lambda: started, "its start")[0].kill()
            fate = faults.random()
            response = forward() if fate > 0.15 else None
            if fate < 0.3:
                raise Injected(faults.choice(["UNAVAILABLE", "DEADLINE_EXCEEDED"]))
            return response

        with (concurrent.futures.ThreadPoolExecutor(1) as pool, Interceptor(self.store.client, forwards_all=True, Txn=disturb) as proxy,
              Running(self.store.ctl, [proxy.endpoint], "recover", "-w", "json", *words) as command):
            started.append(command.process)
            writer = pool.submit(write)
            status = command.ended()
            stop.set()
            writer.result()
        assert command.lines and status in (0, 1, -9), command.complaints
        self.seen["killed"] += status < 0
        return json.loads(command.lines[0].partition(',"result"')[0] + "}" if status < 0 else command.lines[0]), status

    def check_run(self, plan, status, source, model, is_partial=False):
        """Returns the state at planning, and the keys to write."""
        first = plan["target"]["revision"]
        planned = previous = self.state(first)
        assert actions(plan) == model(planned)
        wanted = {key for key, action in actions(plan).items() if action in WRITES}
        touched, reached = set(), set()
        for revision in range(first + 1, self.store.revision() + 1):
            state = self.state(revision)
            for key in (key for key in {*previous, *state} if previous.get(key) != state.get(key)):
                if content(state.get(key)) == content(source.get(key)):
                    reached.add(key)
                if revision in self.foreign:
                    touched.add(key)
                else:
                    assert key in wanted and previous.get(key) == planned.get(key) and content(state.get(key)) == content(source.get(key))
                    self.seen[actions(plan)[key]] += 1
            previous = state
        if status >= 0:
            failed = set(failures(plan))
            assert wanted - reached <= failed <= wanted & touched
            assert status == bool(failed or is_partial) and plan["result"]["done"] == len(wanted - failed)
            self.seen["conflict"] += len(failed)
        return planned, wanted

    def play_round(self, number):
        chooser, store = self.chooser, self.store
        prefixes = chooser.sample(PREFIXES, chooser.randint(1, 3))
        for _ in range(40):
            self.scribble(chooser)
        origin = store.fill({prefix.encode() + b"0": b"x" for prefix in prefixes})
        source = self.state()
        if chooser.random() < 0.4:
            store.run("snapshot", "save", self.directory / "db")
            origin = "--snapshot=%s" % (self.directory / "db")
        store.delete(*sorted(chooser.sample(KEYS, 2)))
        for _ in range(30):
            self.scribble(chooser)
        options = [[], ["--overwrite"], ["--delete-new"], ["--overwrite", "--delete-new"]][number % 4]
        words = [*prefixes, "--prefix", origin, *options, "--apply", "--max-txn-ops=%d" % chooser.choice([1, 3, 8, 128])]

        def model(now):
            return {key: expected_action(source.get(key), now.get(key), options) for key in {*source, *now} if key.startswith(tuple(map(str.encode, prefixes)))}

        undo, second, last = (self.directory / ("undo-%d-%d" % (number, run)) for run in range(3))
        original, written = self.check_run(*self.run_disturbed([*words, "--undo-file=%s" % undo], chooser.randint(1, 3)), source, model)
        self.check_run(*self.run_disturbed([*words, "--undo-file=%s" % second], None), source, model)
        self.check_run(store.recover(*words, "--undo-file", last), 0, source, model)
        assert not set(model(self.state()).values()) & set(WRITES)

        def undo_action(key, now):
            action = expected_action(original.get(key), now, ["--overwrite", "--delete-new"])
            return "keep-changed" if action in WRITES and content(now) != content(source.get(key)) else action

        if written:
            self.check_run(*self.run_disturbed(["--undo=%s" % undo, "--apply", "--max-txn-ops=3"], chooser.choice([None, 2])), original,
                           lambda now: {key: undo_action(key, now.get(key)) for key in written})

    def play_compacted_round(self, option):
        """Compacts after each failed run, and repeats the command until it succeeds."""
        chooser, store = self.chooser, self.store
        pattern = chooser.choice(PATTERNS)
        self.compact()
        for _ in range(20):
            self.scribble(chooser)
        store.fill({key: chooser.randbytes(8) for key in KEYS if fnmatch.fnmatchcase(key, pattern.encode())})
        start, source = store.revision(), self.state()
        for _ in range(20):
            self.scribble(chooser)
        store.delete(b"a", b"d")
        for _ in range(10):
            self.scribble(chooser)
        is_undelete = option != "--to-revision"
        if is_undelete:
            source = {}
        words = ["--match", pattern, option, "1h" if option == "--deleted-since" else str(start), "--apply", "--max-txn-ops=2"]
        # That hour includes the compaction above.
        is_partial = option == "--deleted-since"
        read_to = self.compacted if is_partial else start

        def model(now):
            keys = source if is_undelete else {*source, *now}
            return {key: expected_action(source.get(key), now.get(key), []) for key in keys if fnmatch.fnmatchcase(key, pattern.encode())}

        for kill_at in (1, chooser.randint(1, 6), None):
            plan, status = self.run_disturbed(words, kill_at) if kill_at else (store.recover(*words, status=int(is_partial)), int(is_partial))
            if is_undelete:
                source.update(self.last_deleted(max(read_to, self.compacted), plan["source"]["revision"]))
                read_to = plan["source"]["revision"]
            self.check_run(plan, status, source, model, is_partial)
            is_finished = status >= 0 and not failures(plan)
            assert len(saved_sources()) == (not is_finished)
            if is_finished:
                return
            self.compact()
            self.seen["compacted " + option] += 1
            for _ in range(5):
                self.scribble(chooser)


@pytest.mark.parametrize("fixture", ["program", "etcd"], ids=["rusd", "etcd"])
def test_model(request, ctl, seed, tmp_path, fixture):
    with Node(request.getfixturevalue(fixture), ["--max-txn-ops=6"]) as node:
        trial = Trial(Store(ctl, node), seed, tmp_path)
        for number in range(ROUNDS):
            trial.play_round(number)
    print(dict(trial.seen))
    assert all(trial.seen[name] for name in (*WRITES, "killed", "conflict"))


@pytest.mark.parametrize("fixture", ["program", "etcd"], ids=["rusd", "etcd"])
def test_model_with_compaction(request, ctl, seed, tmp_path, fixture):
    options = ["--to-revision", "--deleted-after-revision"] + ["--deleted-since"] * (fixture == "program")
    with Node(request.getfixturevalue(fixture)) as node:
        trial = Trial(Store(ctl, node), seed, tmp_path)
        for option in options * 2:
            trial.play_compacted_round(option)
    print(dict(trial.seen))
    assert trial.seen["create"] and all(trial.seen["compacted " + option] for option in options)


def test_model_with_quota(ctl, program, seed):
    """A run writes everything or nothing, and is refused if and only if the keys would not fit."""
    chooser = random.Random(seed)
    # In between, the keys fit or not within the error of the estimate.
    for share in (chooser.uniform(0.1, 0.28), chooser.uniform(0.62, 0.78)):
        with Node(program, ["--quota-backend-bytes=%d" % QUOTA]) as node:
            store, pairs = Store(ctl, node), {}

            def status(client=store.client):
                return client.call("Maintenance/Status", client.message("StatusRequest"))

            empty = status().dbSizeInUse
            while (used := status().dbSizeInUse) < share * QUOTA:
                batch = {b"jobs/%d" % (len(pairs) + i): chooser.randbytes(chooser.randrange(3000)) + bytes(chooser.choice([0, 4000])) for i in range(30)}
                store.client.call("KV/Txn", txns.transaction(store.client, [txns.put(store.client, *pair) for pair in batch.items()]))
                pairs.update(batch)
            store.delete(b"jobs/", b"jobs0")
            words, revision = ["jobs/", "--prefix", "--deleted-since=1h", "--apply"], store.revision()
            predicted = status().dbSizeInUse + used - empty
            done = store.run("recover", *words, status=None)
            print(share, predicted / QUOTA, done.returncode)
            assert done.returncode == (predicted > QUOTA)
            if done.returncode != 0:
                assert "nothing was written" in done.stderr and store.revision() == revision
                store.compact()
                store.recover(*words)
            assert store.selected() == pairs and not saved_sources() and status().dbSizeInUse < QUOTA
