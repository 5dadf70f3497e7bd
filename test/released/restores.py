"""The snapshots and archives of all releases restore, by hand and automatically, and their members go on archiving.

Buckets are read through rclone's local backend.  test/cluster/archive_versions.py puts them into MinIO.

test/released/restores.py
"""
from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from archivedirs import listing
from autocluster import waits
from comparisons import WRITE, check_restored, check_users, expected, state_of
from content import run, told
from node import Client, Node, error_of, missing, wait_until
from skips import last_skip
from stored import ARCHIVING, AUTO, CHEAP, HERE, ROOT, all_keys, as_user, backups, permit_twice, save, secret_of, unpack

pytestmark = pytest.mark.slow

RESTORE = [AUTO, "--restore-from-archive"]
UNMARKED = "f6b53d1"            # its backups do not say that they are a standby's


def sets_with(kind):
    return pytest.mark.parametrize("top", sorted(Path(HERE).glob("*/backups/%s.tar.xz" % kind)), ids=lambda path: path.parts[-3], indirect=True)


@pytest.fixture
def top(request, tmp_path):
    """The unpacked files, in a directory with the name of their set."""
    shutil.which("rclone") or missing("rclone")
    unpack(request.param, tmp_path / request.param.parts[-3])
    return tmp_path / request.param.parts[-3]


def keys_in(state, revision=None):
    """All keys at a revision, from the changes that lead to it."""
    found = {}
    for number, changed in state["changes"].items():
        if int(number) <= (revision or state["last"]):
            found.update((change[0], change) for change in changed)
    return [found[key] for key in sorted(found) if len(found[key]) > 1]


def restored(program, ctl, *source):
    node = Node(program, CHEAP, start=False)
    told(ctl, "snapshot", "restore", *source, "--data-dir", node.data, "--initial-cluster-token=restored")
    node.start()
    return node


def check_target(program, ctl, source, want):
    """This revision lies between the two backups."""
    with restored(program, ctl, source, "--to-revision=%d" % (want["first"] + 20)) as node:
        assert all_keys(Client(node.endpoint)) == keys_in(want, want["first"] + 20)


def go_on(node, ctl, top):
    """The stored member is upgraded, and archives entries of the current level.  Returns its state."""
    want = expected(top)
    found = state_of(node, want["first"], want["last"])
    # An automatic member publishes its present peer URL.
    for name in sorted(want.keys() - {"members", "declared"}):
        assert found[name] == want[name], name
    check_users(node, want["auth"])
    save(node, top / "archive", b"before the level rises")
    wait_until(lambda: run(ctl, "--endpoints", node.endpoint, ROOT, "finish-upgrade").returncode == 0, "the level rises", every=0.1)
    with as_user(node) as client:
        permit_twice(client, "in-new-wal")
    save(node, top / "archive", b"after the level has risen")
    state = state_of(node)
    assert state["auth"]["roles"]["in-new-wal"] == [[WRITE, "p", "q"]]
    return state


def lose_volume(node):
    """The server stops first, because rclone's local backend would keep an unfinished upload."""
    node.stop()
    shutil.rmtree(node.data)


# ---- snapshots ----

@sets_with("snapshot")
def test_snapshot(program, ctl, top):
    with restored(program, ctl, str(top / "snapshot.db")) as node:
        check_restored(node, expected(top))


# ---- directories ----

@sets_with("directory")
def test_directory(program, ctl, top):
    with restored(program, ctl, "--archive=%s/archive" % top) as node:
        check_restored(node, expected(top))
    check_target(program, ctl, "--archive-remote=%s/archive" % top, expected(top))


@sets_with("directory")
def test_directory_as_source(program, top):
    with Node(program, [*CHEAP, *RESTORE, "--restore-source=%s/archive" % top]) as node:
        check_restored(node, expected(top))


@sets_with("directory")
def test_directory_goes_on(program, ctl, top):
    """One replay covers the WAL of both versions.  It runs at the newest level, so only the entries can tell it their rules."""
    archive = top / "archive"
    with Node(program, [*CHEAP, *ARCHIVING, "--archive-dir=%s" % archive], directory=str(top / "node")) as node:
        want = go_on(node, ctl, top)
    for path in backups(archive)[1:]:
        path.unlink()
    with restored(program, ctl, "--archive=%s" % archive) as node:
        assert state_of(node, want["last"], want["last"])["auth"] == want["auth"] | {"revision": last_skip(node)[1]}
        check_restored(node, want)


# ---- buckets ----

def archiving(program, top, **arguments):
    return Node(program, [*CHEAP, *ARCHIVING, *RESTORE, "--archive-remote=%s/archive" % top], **arguments)


@sets_with("bucket")
def test_bucket(program, ctl, top):
    source = "--archive-remote=%s/archive" % top
    histories = listing(program, source)["histories"]
    assert [(each["state"], each.get("replacedBy")) for each in histories] == [("replaced", histories[-1]["directory"])] * 2 + [("current", None)]
    assert [each["ranges"][-1]["lastRevision"] for each in histories[::2]] == [expected(top, "first")["last"], expected(top)["last"]]
    with restored(program, ctl, source) as node:
        check_restored(node, expected(top))
    check_target(program, ctl, source, expected(top, "first"))


@sets_with("bucket")
def test_bucket_restores_automatically(program, top):
    with archiving(program, top) as node:
        check_restored(node, expected(top))
        save(node, top / "archive", b"in a fourth history")
        assert [each["state"] for each in listing(program, "--archive-remote=%s/archive" % top)["histories"]] == ["replaced"] * 3 + ["current"]


@sets_with("bucket")
def test_bucket_goes_on(program, ctl, top):
    """The upgraded member stays in its history.  A recovery target then leads back into the first one."""
    with archiving(program, top, directory=str(top / "node")) as node:
        want = go_on(node, ctl, top)
        assert len(list(top.glob("archive/*/"))) == 3
        lose_volume(node)
        node.start()
        check_restored(node, want)
        save(node, top / "archive", b"in a fourth history")
        lose_volume(node)
        node.flags.append("--restore-to-revision=%d" % expected(top, "first")["last"])
        node.start()
        check_restored(node, expected(top, "first"))


# ---- standbys ----

def check_standby(program, ctl, top, node):
    """It is as protected as its source, catches up with it, and takes its place."""
    wait_until(lambda: run(ctl, "--endpoints", node.endpoint, ROOT, "member", "list").returncode == 0, "the standby responds", every=0.2)
    client = Client(node.endpoint)
    assert "user name is empty" in error_of(client.hash)[1] and error_of(client.log_in, "root", secret_of("root"))[0] == "UNAVAILABLE"
    with Node(program, CHEAP, directory=str(top / "source")) as source:
        with as_user(source) as client:
            client.put(b"after the upgrade", b"value")
        want = state_of(source)
        assert keys_in(want, expected(top)["last"]) == keys_in(expected(top))
        told(ctl, "--endpoints", node.endpoint, ROOT, "follow", "--from", source.endpoint, "--snapshot-dir", str(top), "--switch",
             "--stop-command=kill -KILL %d" % source.pid)
    with as_user(node) as client:
        assert all_keys(client) == keys_in(want)
        client.put(b"after the switch", b"value")


@sets_with("standby")
def test_standby_goes_on(program, ctl, top):
    with archiving(program, top, directory=str(top / "node"), start=False) as node:
        node.launch()
        check_standby(program, ctl, top, node)


@sets_with("standby")
def test_standby_restores_as_a_standby(program, ctl, top):
    with archiving(program, top, start=False) as node:
        node.name = "default"
        node.launch()
        if top.name == UNMARKED:
            waits(node, "it is a standby's")
            return
        waits(node, "was restored from an archive")
        check_standby(program, ctl, top, node)
