"""No recovery issues a revision twice, or costs the key history, or a watch that has lost nothing.

test/cluster/revisions.py
"""
import contextlib
import shutil
import signal
import subprocess

import pytest

from cluster import Cluster
from content import told
from node import PATIENCE, Client, Node, error_of, wait_until
from skips import KEEP_REVISION, clock_revision, last_skip
from standbys import Tools, begins, revision_of
from transports import GrpcCall, JsonCall

pytestmark = pytest.mark.slow


def ask(ctl, node, *words):
    return told(ctl, "--endpoints", node.endpoint, *words)


def restore(ctl, node, snapshot, *words):
    node.stop(signal.SIGKILL)
    shutil.rmtree(node.data)
    told(ctl, "snapshot", "restore", snapshot, "--data-dir", node.data, *words)
    node.start()
    return Client(node.endpoint)


def first_answer(client, revision):
    send, answers = client.duplex("Watch/Watch")
    send(client.message("WatchRequest", create_request=client.message("WatchCreateRequest", key=b"key", start_revision=revision)))
    answer = next(answer for answer in answers if not answer.created)
    answers.cancel()
    send(None)
    return answer


def read_in_txn(client, revision, *writes):
    read = client.message("RequestOp", request_range=client.message("RangeRequest", key=b"key", revision=revision))
    return client.call("KV/Txn", client.message("TxnRequest", success=[read, *writes]))


def check_skipped(client, kept, lost, began):
    """`kept` is the last revision of the key that has survived, and `lost` a later one.  Returns the floor."""
    found = client.range(b"key")
    floor = found.header.revision
    assert began <= floor <= clock_revision() and found.kvs[0].mod_revision == kept
    write = client.message("RequestOp", request_put=client.message("PutRequest", key=b"other"))
    for revision in kept + 1, lost, floor - 1:
        assert "compacted" in error_of(client.range, b"key", revision=revision)[1]
        assert "compacted" in error_of(read_in_txn, client, revision)[1]
        assert "compacted" in error_of(read_in_txn, client, revision, write)[1]
    assert client.put(b"key", b"new").header.revision == floor + 1
    for revision in kept, floor:
        assert client.range(b"key", revision=revision).kvs[0].mod_revision == kept
        assert read_in_txn(client, revision, write).responses[0].response_range.kvs[0].mod_revision == kept
    for revision in 1, kept, kept + 2, lost + 1, floor - 1:
        assert first_answer(client, revision).compact_revision == floor
    for revision in kept + 1, floor:
        assert first_answer(client, revision).events[0].kv.value == b"new"
    return floor


@pytest.mark.smoke
def test_restore(node, client, ctl, tmp_path):
    early, late = str(tmp_path / "early.db"), str(tmp_path / "late.db")
    client.put(b"key", b"first")
    kept = client.put(b"key", b"second").header.revision
    ask(ctl, node, "snapshot", "save", early)
    lost, began = max(client.put(b"key", b"lost").header.revision for _ in range(3)), clock_revision()
    floor = check_skipped(restore(ctl, node, early), kept, lost, began)
    # The same snapshot again, and then a crash, after which there is no further skip.
    began = clock_revision()
    client = restore(ctl, node, early)
    node.stop(signal.SIGKILL)
    node.start()
    floor = check_skipped(Client(node.endpoint), kept, floor + 1, began)
    assert last_skip(node) == (kept, floor)
    history = ask(ctl, node, "history", "key")
    assert [int(line.split()[1]) for line in history.splitlines()] == [2, kept, floor + 1], history

    # A migration keeps the numbers, and the floor.
    ask(ctl, node, "snapshot", "save", late)
    before = Client(node.endpoint).hash()
    client = restore(ctl, node, late, KEEP_REVISION)
    assert (client.hash().hash, client.hash().hash_revision) == (before.hash, before.hash_revision)
    assert first_answer(client, lost).compact_revision == floor
    ask(ctl, node, "recover", "key", "--to-revision=2", "--overwrite", "--undo-file=%s/undo" % tmp_path, "--apply")
    assert client.range(b"key").kvs[0].value == b"first"
    for revision in lost, floor, floor + 2:
        client.call("KV/Compact", client.message("CompactionRequest", revision=revision, physical=True))
        assert client.range(b"key", revision=floor + 2).kvs[0].value == b"new" and client.hash().compact_revision == revision
    assert node.metrics()["etcd_debugging_mvcc_db_compaction_keys_total"] < 100


def outcome(node, client, key, start, needs_leader=False, **fields):
    """The revisions of a watch's first events, or the one at which it ends as compacted.  gRPC and the gateway must agree."""
    request = client.message("WatchRequest", create_request=client.message("WatchCreateRequest", key=key, start_revision=start, **fields))
    found = []
    for kind, server in (GrpcCall, client), (JsonCall, node.client):
        with contextlib.closing(kind(server, None, "Watch/Watch", request, needs_leader)) as call:
            assert call.receive().created
            response = call.receive()
            found.append(response.compact_revision or [event.kv.mod_revision for event in response.events])
    assert found[0] == found[1]
    return found[0]


def test_watches_across_two_gaps(node, client, ctl, tmp_path):
    """[rpc-35], WATCH-22"""
    def recover(client):
        ask(ctl, node, "snapshot", "save", str(tmp_path / "saved.db"))
        client.put(b"quiet", b"lost")
        client = restore(ctl, node, str(tmp_path / "saved.db"))
        return client, client.range(b"quiet").header.revision

    quiet = client.put(b"quiet", b"").header.revision
    kept = client.put(b"large", bytes(40000)).header.revision
    client, first = recover(client)
    between = client.put(b"busy", b"").header.revision
    client, floor = recover(client)
    for key in b"quiet", b"large":
        client.put(key, b"new")
    client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=b"busy"))

    for start in quiet + 1, kept + 1, first + 1, between + 1, floor:
        assert outcome(node, client, b"quiet", start) == [floor + 1]
    for start in quiet, kept + 2, first, between + 2, floor - 1:
        assert outcome(node, client, b"quiet", start) == floor
    assert outcome(node, client, b"large", kept) == outcome(node, client, b"busy", kept + 1) == floor
    assert outcome(node, client, b"busy", kept + 1, filters=[0]) == [floor + 3]         # NOPUT
    for needs_leader, progress, start, expected in ((True, False, kept, [floor + 1]), (False, True, kept, [floor + 1]),
                                                    (True, True, kept, floor), (True, True, floor, [floor + 1])):
        assert outcome(node, client, b"quiet", start, needs_leader, progress_notify=progress) == expected
    assert outcome(node, client, b"quiet", floor + 3 + 500001) == floor + 3

    with subprocess.Popen([ctl, "--endpoints", node.endpoint, "watch", "quiet", "--rev=%d" % (quiet + 1)], stdout=subprocess.PIPE) as command:
        lines = [command.stdout.readline() for _ in range(3)]
        command.terminate()
    assert lines == [b"PUT\n", b"quiet\n", b"new\n"]
    for words in ["watch", "quiet"], ["make-mirror", node.endpoint, "--prefix=quiet", "--dest-prefix=copy"]:
        for start in between + 2, floor + 10**6:
            done = subprocess.run([ctl, "--endpoints", node.endpoint, *words, "--rev=%d" % start], capture_output=True, text=True, timeout=PATIENCE)
            assert done.returncode != 0 and "has been compacted" in done.stderr, done

    client.call("KV/Compact", client.message("CompactionRequest", revision=between, physical=True))
    assert outcome(node, client, b"quiet", kept + 1) == outcome(node, client, b"quiet", between + 2) == floor
    assert outcome(node, client, b"quiet", between) == outcome(node, client, b"quiet", between + 1) == [floor + 1]


def test_snapshot_without_a_write(node, client, ctl, tmp_path):
    """Only an empty record carries the revision.  A bump that passes the clock is followed by a fixed skip."""
    saved = str(tmp_path / "saved.db")
    client.put(b"key", b"value")
    ask(ctl, node, "snapshot", "save", saved)
    floor = restore(ctl, node, saved).range(b"key").header.revision
    ask(ctl, node, "snapshot", "save", saved)
    assert told(ctl, "snapshot", "status", saved).split(", ")[1] == str(floor)
    client = restore(ctl, node, saved, "--bump-revision=%d" % 10**12, "--mark-compacted")
    assert client.range(b"key").header.revision == floor + 10**12 + 10**9
    node.tells("the clock is behind the revision", "no warning")


def test_forcing_under_a_standby(program, ctl):
    """A standby that has no lost write follows across the skip, although no event shows it."""
    tools = Tools(program, ctl, program)
    with Cluster(program, 3) as cluster, Node(program) as standby:
        cluster.start()
        survivor, *others = cluster.members.values()
        client = Client(survivor.endpoint)
        client.put(b"key", b"compacted")
        kept = client.put(b"key", b"kept").header.revision
        client.call("KV/Compact", client.message("CompactionRequest", revision=kept))
        with tools.follow([survivor], [standby]) as command:
            begins(command)
        survivor.stop()
        lost, began = Client(others[0].endpoint).put(b"key", b"lost", 60).header.revision, clock_revision()
        for member in others:
            member.stop(signal.SIGKILL)
        survivor.flags.append("--force-new-cluster")
        survivor.start()
        with tools.follow([survivor], [standby]):
            wait_until(lambda: revision_of(standby) == last_skip(survivor)[1], "the standby has passed the skip")
        floor = check_skipped(Client(survivor.endpoint), kept, lost, began)
        # A flag that is left in place skips nothing.
        survivor.stop()
        survivor.start()
        assert revision_of(survivor) == floor + 3
        tools.switch([survivor], [standby], "--stop-command", "kill -KILL %d" % survivor.pid)
        assert revision_of(standby) == floor + 3


@pytest.mark.parametrize("by_flag", [True, False], ids=["flag", "command"])
def test_copy_that_is_put_back(node, client, ctl, tmp_path, by_flag):
    kept = client.put(b"key", b"kept").header.revision
    node.stop()
    shutil.copytree(node.data, tmp_path / "copy")
    node.start()
    lost, began = Client(node.endpoint).put(b"key", b"lost").header.revision, clock_revision()
    node.stop(signal.SIGKILL)
    shutil.rmtree(node.data)
    shutil.copytree(tmp_path / "copy", node.data)
    if by_flag:
        node.flags.append("--force-new-cluster")
    else:
        notice = told(ctl, "force-new-cluster", "--data-dir", node.data).splitlines()[0]
        assert "the revision will skip ahead" in notice and "cannot be rolled back" in notice
    node.start()
    floor = check_skipped(Client(node.endpoint), kept, lost, began)
    assert node.logged("the revision will skip ahead" if by_flag else "applied rusdctl force-new-cluster")
    node.stop()
    node.start()
    assert revision_of(node) == floor + 3


def test_lost_source(program, ctl, node, client):
    tools = Tools(program, ctl, program)
    kept = client.put(b"key", b"kept").header.revision
    with Node(program) as standby:
        # A member serves only after its skip, so only these watches could be open across one.
        request = client.message("WatchRequest", create_request=client.message("WatchCreateRequest", key=b"idle"))
        early = [GrpcCall(Client(standby.endpoint), None, "Watch/Watch", request), JsonCall(standby.client, None, "Watch/Watch", request)]
        assert all(call.receive().created for call in early)
        with tools.follow([node], [standby]) as command:
            begins(command)
        lost, began = client.put(b"key", b"lost").header.revision, clock_revision()
        node.stop(signal.SIGKILL)
        done = tools.run([standby], "follow", "--switch", "--lost")
        floor = check_skipped(Client(standby.endpoint), kept, lost, began)
        assert "serving from revision %d." % floor in done.stdout and not done.stderr
        for call in early:
            with contextlib.closing(call):
                assert call.receive() is None and call.end[0] == 14
