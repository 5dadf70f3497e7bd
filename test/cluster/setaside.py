"""rusdctl set-aside: the member starts empty, and its old data remains usable.

test/cluster/setaside.py
"""
from __future__ import annotations

import contextlib
import fcntl
import itertools
import json
import os
import shutil
import signal
import subprocess
from collections.abc import Iterator

import pytest

import content
from node import Client, Node, check, missing

pytestmark = pytest.mark.slow

SMALL = {"RUSD_WAL_SEGMENT_SIZE": "1MiB", "RUSD_MAX_REQUEST_BYTES": "400000"}
RUSD = CTL = ""


@pytest.fixture(autouse=True)
def programs(monkeypatch, program, ctl):
    monkeypatch.setitem(globals(), "RUSD", program)
    monkeypatch.setitem(globals(), "CTL", ctl)


@contextlib.contextmanager
def member(layout: str = "") -> Iterator[Node]:
    with Node(RUSD, environment=SMALL, start=False) as node:
        if "wal-dir" in layout:
            node.flags = ["--wal-dir=" + os.path.join(node.directory, "disk")]
        yield node


def keys(node: Node) -> list[bytes]:
    client = Client(node.endpoint)
    found = [pair.key for pair in client.range(b"a", b"z").kvs]
    client.close()
    return found


def write_first(node: Node, key: bytes) -> None:
    """The member must be empty.  The kill leaves the key only in the WAL."""
    node.start()
    check(keys(node) == [], "the member is not empty")
    client = Client(node.endpoint)
    client.put(key, b"x")
    client.close()
    node.stop(signal.SIGKILL)


def set_aside(node: Node, *options: str) -> dict:
    return json.loads(content.told(CTL, "set-aside", "--data-dir", node.data, "-w", "json", *options))


def inodes(node: Node) -> set[int]:
    return {os.lstat(os.path.join(top, name)).st_ino for top, _, names in os.walk(node.directory) for name in names
            if name not in ("postmaster.pid", "data-lie-beside-member")}


def refuses(node: Node, text: str, *options: str) -> None:
    done = content.run(CTL, "set-aside", "--data-dir", node.data, *options)
    check(done.returncode == 1 and text in done.stderr, "status %d: %s" % (done.returncode, done.stderr))
    check(not [name for name in os.listdir(node.data) if "aside" in name], "something was set aside")


def restores(node: Node, path: str, key: bytes) -> None:
    """Restores into the member's own directory, which must count as empty."""
    content.told(CTL, "snapshot", "restore", path + "/member/snap/db", "--data-dir", node.data, *node.flags)
    node.start()
    check(keys(node) == [key], "the restored member has %s" % keys(node))
    node.stop()


@pytest.mark.parametrize("layout", [pytest.param("plain", marks=pytest.mark.smoke), "wal-dir", "earlier", "earlier, wal-dir", "mount points"])
def test_remains_usable(layout: str) -> None:
    with member(layout) as node, contextlib.ExitStack() as mounts:
        for path in [os.path.join(node.data, name) for name in ("member", "member/wal", "member/snap") if layout == "mount points"]:
            os.makedirs(path)
            if subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=700", "none", path], capture_output=True).returncode != 0:
                pytest.skip("nothing can be mounted here")
            mounts.callback(subprocess.run, ["umount", "-l", path], check=True)
        write_first(node, b"first")
        if "earlier" in layout:
            node.make_earlier()
            node.start()
            node.stop(signal.SIGKILL)
        before = inodes(node)
        first = set_aside(node)
        check(before <= inodes(node), "a file was deleted or copied")
        check(first["lastIndex"] > 1 and first["clusterID"] and first["lastWrite"] != "unknown" and not first["error"], str(first))
        check("Nothing set aside" in content.told(CTL, "set-aside", "--data-dir", node.data), "an empty member was set aside")
        write_first(node, b"second")
        check(not node.logged("unrecognized files"), "the server does not know the directory")
        second = set_aside(node)
        for kept in (first, second):
            content.told(CTL, "verify", "--data-dir", kept["path"])
        content.told(CTL, "salvage", "--data-dir", first["path"], os.path.join(node.directory, "salvaged.db"))
        restores(node, first["path"], b"first")
        set_aside(node)
        restores(node, second["path"], b"second")


def test_in_use() -> None:
    with member("wal-dir") as node:
        node.start()
        refuses(node, "another rusd is running")
        os.unlink(os.path.join(node.data, "postmaster.pid"))
        refuses(node, "in use")
        node.stop()
        disk = os.open(os.path.join(node.directory, "disk"), os.O_RDONLY)
        fcntl.flock(disk, fcntl.LOCK_EX)
        refuses(node, "in use")
        os.close(disk)
        lock = os.path.join(node.stored, "postmaster.lock")
        os.unlink(lock)
        os.mkdir(lock)
        refuses(node, "could not take a lock")


def test_corrupt() -> None:
    with member() as node:
        write_first(node, b"first")
        for name in ("control", "RUSD_VERSION"):
            os.truncate(os.path.join(node.stored, name), 0)
        kept = set_aside(node)
        check(kept["clusterID"] and kept["lastIndex"] > 1 and "control record" in kept["error"], str(kept))
        write_first(node, b"second")


def test_one_volume_is_lost() -> None:
    with member("wal-dir") as node:
        disk = os.path.join(node.directory, "disk")
        write_first(node, b"first")
        shutil.rmtree(node.stored)
        check(set_aside(node, *node.flags)["lastIndex"] > 1, "the WAL was not read")
        write_first(node, b"second")
        shutil.rmtree(disk)
        done = content.run(CTL, "set-aside", "--data-dir", node.data)
        check(done.returncode == 1 and "mount it" in done.stderr, done.stderr)
        check(set_aside(node, *node.flags)["wal"] == "", "it links to the place of the new WAL")
        write_first(node, b"third")


def test_two_layouts() -> None:
    with member() as node, member() as other:
        write_first(node, b"first")
        node.make_earlier()
        write_first(other, b"second")
        shutil.copytree(other.stored, os.path.join(node.data, "member"), dirs_exist_ok=True)
        lines = content.told(CTL, "set-aside", "--data-dir", node.data, "-w", "json").splitlines()
        check(len(lines) == 2, str(lines))
        restores(node, json.loads(lines[1])["path"], b"second")


def test_of_etcd(etcd: str) -> None:
    with member("wal-dir") as node:
        node.program = etcd
        node.start()
        refuses(node, "in use")
        node.stop()
        write_first(node, b"first")
        kept = set_aside(node, *node.flags)
        check(kept["program"] == "etcd" and kept["clusterID"] and not kept["error"], str(kept))
        content.told(CTL, "import", "--from-data-dir", kept["path"], "--data-dir", os.path.join(node.directory, "imported"))
        node.program = RUSD
        write_first(node, b"second")


def test_interrupted() -> None:
    if shutil.which("strace") is None:
        missing("strace")
    if content.run("strace", "true").returncode != 0:
        pytest.skip("strace does not work here")
    with member("wal-dir") as node:
        write_first(node, b"first")
        for call in ("mkdirat", "/^symlink", "/^rename"):
            for count in itertools.count(1):
                before = inodes(node)
                # LeakSanitizer fails in a traced process.
                done = content.run("strace", "-E", "LSAN_OPTIONS=detect_leaks=0", "-e", "inject=%s:signal=KILL:when=%d" % (call, count),
                                   CTL, "set-aside", "--data-dir", node.data, "-w", "json")
                check(done.returncode in (0, -signal.SIGKILL), "set-aside: " + done.stderr)
                if done.returncode != 0 and os.path.exists(os.path.join(node.stored, "setting-aside")):
                    node.launch()
                    check(node.wait() == 1 and "set-aside did not finish" in node.log()[-2], "it starts after %s %d" % (call, count))
                path = json.loads(done.stdout)["path"] if done.returncode == 0 else set_aside(node)["path"]
                check(before <= inodes(node), "a file is lost after %s %d" % (call, count))
                content.told(CTL, "verify", "--data-dir", path)
                content.told(CTL, "snapshot", "restore", path + "/member/snap/db", "--data-dir", node.data, *node.flags)
                shutil.rmtree(os.path.realpath(path + "/member/wal"))
                shutil.rmtree(path)
                if done.returncode == 0:
                    check(count > 1, "%s was never called" % call)
                    break
        node.start()
        check(keys(node) == [b"first"], "the key is lost")
