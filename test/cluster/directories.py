"""Starts rusd in directories and volumes of many kinds.  It must run wherever etcd does, tell why it cannot run elsewhere, and leave other programs' files alone.

test/cluster/directories.py
"""
from __future__ import annotations

import os
import shutil
import signal
import struct
import subprocess

import pytest

from cluster import Cluster, Member
from node import PATIENCE, TOP, Client, Node, check, free_ports, standing_still, wait_until

pytestmark = pytest.mark.slow

NOBODY, GROUP = 65534, 4242
AS_NOBODY = ["setpriv", "--reuid=%d" % NOBODY, "--regid=%d" % NOBODY, "--groups=%d" % GROUP, "--"]
MARK = "data-lie-beside-member"


class Guest(Node):
    """A node in a directory that it has not made.  before: a command that starts it as another user or with another umask."""

    def __init__(self, program: str, before: list[str] | None = None) -> None:
        super().__init__(program, ["--log-level=warn"], start=False)
        self.before = before or []
        os.chmod(self.directory, 0o755)
        if self.before:         # the other user may not enter the folder of the sources
            self.program = shutil.copy(program, self.directory)

    def argv(self) -> list[str]:
        return self.before + super().argv()

    def lives(self) -> None:
        """Checks that the node works after two starts with a crash between them, and in a new log segment."""
        self.start(PATIENCE)
        client = Client(self.endpoint)
        client.put(b"k", b"1")
        client.close()
        self.stop(signal.SIGKILL)
        self.start(PATIENCE)
        client = Client(self.endpoint)
        check(client.range(b"k").count == 1, "a write is lost")
        client.close()
        segments_are_prepared(self)
        self.stop()

    def refuses(self, *words: str) -> None:
        """Checks that the node does not start, says why in these words, and changes nothing."""
        before = contents(self.data)
        self.launch()
        status = self.wait(PATIENCE)
        check(status == 1, "ended with %s" % status)
        for word in words:
            check(self.logged(word), "the message does not say '%s': %s" % (word, self.log()[-1:]))
        after = contents(self.data)
        check(after == before, "these files have changed: %s" % sorted(path for path in before | after if before.get(path) != after.get(path)))


def segments_are_prepared(server: Node) -> None:
    """Waits until the log's next segments are there.  From then on no file comes or goes while little is written."""
    wait_until(lambda: os.path.exists(os.path.join(server.stored, "wal", "spare")), "segments are prepared")


def contents(top: str) -> dict[str, tuple[int, bytes]]:
    """Returns the modes and contents of all files."""
    found = {top: (os.stat(top).st_mode, b"")} if os.path.exists(top) else {}
    for at, folders, files in os.walk(top):
        for name in folders + files:
            path = os.path.join(at, name)
            with open(os.devnull if name in folders else path, "rb") as file:
                found[path] = os.lstat(path).st_mode, file.read()
    return found


def put_file(*path: str, text: str = "") -> None:
    with open(os.path.join(*path), "w") as file:
        file.write(text)


def are_closed(server: Guest) -> None:
    """Checks that only the owner can read what rusd has made."""
    for path, (mode, _) in contents(server.data).items():
        name = os.path.relpath(path, server.data).split(os.sep)[0]
        check(name != "member" or mode & 0o777 in (0o600, 0o700), "the mode of %s is %o" % (path, mode))


# ---- where it lives ----

def test_volume_of_a_group(program: str) -> None:
    """The directory belongs to root, and its group may write.  Kubernetes makes such volumes for fsGroup."""
    if os.geteuid() != 0:
        pytest.skip("only root can give a directory away")
    with Guest(program, AS_NOBODY) as server:
        os.mkdir(server.data)
        os.chown(server.data, 0, GROUP)
        os.chmod(server.data, 0o2775)
        server.lives()
        are_closed(server)
        check(os.stat(server.data).st_mode & 0o7777 == 0o2775, "the mode of the volume has changed")
        check(server.logged("its mode should be 0700"), "it does not warn")


def test_directory_of_a_user(program: str) -> None:
    """The directory belongs to a user of the machine, and the container runs as root."""
    if os.geteuid() != 0:
        pytest.skip("only root can give a directory away")
    with Guest(program) as server:
        os.mkdir(server.data, 0o700)
        os.chown(server.data, NOBODY, NOBODY)
        server.lives()
        are_closed(server)
        # Then the user starts rusd himself.  The message names the files that root has made.
        server.before, server.program = AS_NOBODY, shutil.copy(program, server.directory)
        server.refuses("whether another user has run rusd here", '"owner-id":0')


@pytest.mark.smoke
def test_home(program: str) -> None:
    """The directory is a user's home with files of a shell, or the top of a file system."""
    with Guest(program) as server:
        os.makedirs(os.path.join(server.data, "lost+found"))
        os.mkdir(os.path.join(server.data, ".snapshot"))
        put_file(server.data, ".profile", text="umask 022\n")
        os.chmod(server.data, 0o755)
        before = contents(server.data)
        server.lives()
        are_closed(server)
        check({p: c for p, c in contents(server.data).items() if p in before} == before, "what was there has changed")
        check(server.logged("unrecognized files in the data directory"), "it does not warn")


@pytest.mark.smoke
def test_anew(program: str) -> None:
    """The folder "member" is the data.  Who removes it begins anew, and who puts it back goes on."""
    with Guest(program) as server:
        server.lives()
        check(os.listdir(server.data) == ["member"], "there is more than the folder: %s" % os.listdir(server.data))
        os.rename(server.stored, server.data + ".kept")
        server.start(PATIENCE)
        check(Client(server.endpoint).range(b"k").count == 0, "it has old data")
        server.stop()
        shutil.rmtree(server.stored)
        os.rename(server.data + ".kept", server.stored)
        server.lives()


def test_folder_elsewhere(program: str) -> None:
    """The folder "member" is a link, or a disk is mounted there."""
    with Guest(program) as server:
        os.makedirs(os.path.join(server.directory, "elsewhere"))
        os.mkdir(server.data)
        os.symlink("../elsewhere", server.stored)
        server.lives()
        os.remove(server.stored)
        server.lives()
    with Guest(program) as server:
        os.makedirs(server.stored)
        if subprocess.run(["mount", "-t", "tmpfs", "none", server.stored], capture_output=True).returncode != 0:
            pytest.skip("nothing can be mounted here")
        try:
            os.mkdir(os.path.join(server.stored, "lost+found"))
            server.lives()
        finally:
            subprocess.run(["umount", "-l", server.stored], check=True)


def test_etcd_moved_in(program: str) -> None:
    """A script for etcd has moved a restored folder "member" to where it belongs in etcd.  In a directory of an earlier version the log tells that
    this restores nothing."""
    with Guest(program) as server:
        server.start(PATIENCE)
        server.stop()
        server.make_earlier()
        server.start(PATIENCE)
        server.stop()
        os.makedirs(os.path.join(server.data, "member", "wal"))
        server.start(PATIENCE)
        server.stop()
        check(not server.logged("ignoring an etcd database"), "it warns of a folder without a database")
        put_file(server.data, "member", "snap", "db")
        server.lives()
        check(server.logged("ignoring an etcd database"), "it does not warn")


def test_known_by_its_folder(program: str) -> None:
    """Scripts for etcd look for member/snap, and some empty a directory without it.  A node makes it, also in a directory of an earlier version."""
    with Guest(program) as server:
        server.start(PATIENCE)
        check(os.path.isdir(os.path.join(server.data, "member", "snap")), "there is no member/snap")
    with Guest(program) as server:
        server.start(PATIENCE)
        server.stop()
        server.make_earlier()
        for _ in range(2):
            server.lives()
            snap = os.path.join(server.data, "member", "snap")
            check(os.listdir(snap) == [MARK], "this is in the folder: %s" % os.listdir(snap))
            shutil.rmtree(os.path.join(server.data, "member"))
        check(server.logged("using the existing data"), "it does not say that it still has data")
        os.remove(os.path.join(server.data, "RUSD_VERSION"))
        os.makedirs(snap)
        server.lives()
        check(server.stored == server.data and server.logged("rewriting it from wal/state"), "RUSD_VERSION is not restored in its place")
        for name in ("RUSD_VERSION", "wal/state"):
            os.remove(os.path.join(server.data, name))
        os.remove(os.path.join(snap, MARK))
        server.refuses("has no RUSD_VERSION")
    with Guest(program) as server:
        for name in ("snap", "wal"):
            os.makedirs(os.path.join(server.data, "member", name, "lost+found"))    # disks are mounted there before the first start
        server.lives()


def test_copied_without_data(program: str) -> None:
    """Somebody copies only the folder "member" of a directory of an earlier version, which has its data beside it.  No node starts without the data
    as if nothing were missing."""
    with Guest(program) as server, Guest(program) as copy, Guest(program) as other:
        for node in (server, other):
            node.lives()
            node.make_earlier()
            node.lives()
        for place, reason in (copy, "without its data"), (other, "belongs to another data directory"):
            shutil.copytree(os.path.join(server.data, "member"), os.path.join(place.data, "member"), dirs_exist_ok=True)
            place.refuses(reason, MARK)
            os.remove(os.path.join(place.data, "member", "snap", MARK))
            place.lives()
        os.remove(os.path.join(server.data, "postmaster.lock"))     # some remove what looks like the lock of a process that is gone
        server.lives()


def test_changed_over(program: str) -> None:
    """The command of doc/reference/versions.md moves the data of an earlier version into the folder "member".  Where a disk is mounted at the directory, it
    changes nothing, and the disk is mounted at the folder instead."""
    with open(os.path.join(TOP, "doc", "reference", "versions.md")) as page:
        command, = (line.strip() for line in page if line.startswith("    mkdir -m 700 DATA.new "))
    for has_disk in (False, True):
        with Guest(program) as server:
            disk, keeps_etcd_out = os.path.join(server.directory, "disk"), os.path.join("wal", "log-of-rusd.wal")
            server.start(PATIENCE)
            server.stop()
            server.make_earlier()
            server.lives()
            check(os.path.exists(os.path.join(server.data, keeps_etcd_out)), "etcd would remove the log once it is moved")
            if has_disk:
                os.rename(server.data, disk)
                os.makedirs(server.stored)
                if subprocess.run(["mount", "--bind", disk, server.data], capture_output=True).returncode != 0:
                    pytest.skip("nothing can be mounted here")
                before = contents(server.data)
            done = subprocess.run(["sh", "-c", command.replace("DATA", server.data)], capture_output=True)
            check((done.returncode != 0) == has_disk, "status %d: %s" % (done.returncode, done.stderr.decode()))
            if has_disk:
                is_same = contents(server.data) == before
                subprocess.run(["umount", "-l", server.data], check=True)
                check(is_same, "the command has changed something")
                subprocess.run(["mount", "--bind", disk, server.stored], check=True)
            try:
                server.start(PATIENCE)
                check(Client(server.endpoint).range(b"k").count == 1, "the data are gone")
                server.stop()
                check(os.listdir(server.data) == ["member"], "there is more than the folder: %s" % os.listdir(server.data))
                check(os.path.exists(os.path.join(server.stored, keeps_etcd_out)), "etcd would remove the log")
            finally:
                if has_disk:
                    subprocess.run(["umount", "-l", server.stored], check=True)


def test_two_sets(program: str) -> None:
    """A folder "member" with data has come into a directory of an earlier version.  Nobody but the operator knows which data count."""
    with Guest(program) as server, Guest(program) as other:
        server.start(PATIENCE)
        server.stop()
        server.make_earlier()
        other.lives()
        shutil.copytree(other.stored, os.path.join(server.data, "member"))
        server.refuses("from an earlier version of rusd, next to it")
        for name in os.listdir(server.data):
            if name != "member":
                path = os.path.join(server.data, name)
                (shutil.rmtree if os.path.isdir(path) else os.remove)(path)
        server.start(PATIENCE)
        check(Client(server.endpoint).range(b"k").count == 1, "the data that were moved in are not there")


def test_linked_and_missing(program: str) -> None:
    """The path has a link in it, and parts that do not exist yet."""
    with Guest(program) as server:
        os.symlink(".", os.path.join(server.directory, "link"))
        server.data = os.path.join(server.directory, "link", "a", "b")
        server.lives()
        are_closed(server)
        check(os.stat(os.path.dirname(server.data)).st_mode & 0o777 == 0o700, "the part before it is open to others")


def test_umasks_and_acls(program: str) -> None:
    """With any umask and any ACL only the owner can read the files, and the owner always can."""
    for umask in ("0", "0377"):
        with Guest(program, ["sh", "-c", 'umask %s; exec "$@"' % umask, "sh"]) as server:
            os.mkdir(server.data, 0o700)
            entries = ((0x01, 7, -1), (0x02, 7, NOBODY), (0x04, 7, -1), (0x10, 7, -1), (0x20, 7, -1))      # everybody gets all rights
            acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)
            try:
                os.setxattr(server.data, "system.posix_acl_default", acl)
            except OSError as error:
                print("# no ACLs here: %s" % error)
            server.lives()
            are_closed(server)


def test_layer_of_a_container(program: str) -> None:
    """The data lie in the layer of a container.  rusd works there, and warns that they will be lost."""
    with Guest(program) as server:
        parts = {name: os.path.join(server.directory, name) for name in ("lowerdir", "upperdir", "workdir")}
        for path in [server.data, *parts.values()]:
            os.mkdir(path)
        options = ",".join("%s=%s" % part for part in parts.items())
        if subprocess.run(["mount", "-t", "overlay", "-o", options, "none", server.data], capture_output=True).returncode != 0:
            pytest.skip("no overlay can be mounted here")
        try:
            server.lives()
            check(server.logged("it will be lost when the container is removed"), "it does not warn")
        finally:
            subprocess.run(["umount", "-l", server.data], check=True)


# ---- where it does not ----

def test_data_of_others(program: str) -> None:
    """The folder has files of other programs, with names that rusd would write to, or data of a later version."""
    cases = [
        ({"member/RUSD_VERSION": "999\n", "member/postmaster.lock": ""}, '"found":999'),
        ({"member/RUSD_VERSION": "999\n", "member/postmaster.lock": ""}, "a newer rusd or rusdctl wrote it"),
        ({"RUSD_VERSION": "999\n", "postmaster.lock": ""}, '"found":999'),
        ({"member/wal/%016x-%016x.wal" % (0, 0): ""}, "rusdctl import"),
        ({"member/snap/db": ""}, "rusdctl import"),
        ({"member/restoring/control": ""}, "did not finish"),
        ({"restoring/control": ""}, "did not finish"),
        ({"PG_VERSION": "15\n"}, "PostgreSQL"),
        ({"control": ""}, "has no RUSD_VERSION"),
        ({"member/control": ""}, '"file":"control"'),
        ({"member/wal/%016x-%016x" % (1, 1): ""}, '"file":"%016x-%016x"' % (1, 1)),
        ({"member/data.7": "mine"}, '"file":"data.7"'),
        ({"member/postmaster.pid": "1\n"}, '"file":"postmaster.pid"')]
    for files, word in cases:
        with Guest(program) as server:
            for name, text in files.items():
                path = os.path.join(server.data, name)
                os.makedirs(os.path.dirname(path), exist_ok=True)
                put_file(path, text=text)
            server.refuses(word)
    with Guest(program) as server:
        os.makedirs(os.path.join(server.data, "wal"))
        for name in ("data.7", "postmaster.pid"):
            put_file(server.data, name, text="mine")
        server.lives()                          # beside the folder rusd writes nothing


def test_not_to_be_used(program: str) -> None:
    """The message tells why the directory cannot be used, and which part of its path is the cause."""
    with Guest(program) as server:
        put_file(server.data)
        server.refuses("Not a directory")
    with Guest(program) as server:
        os.symlink("nowhere", server.data)
        server.refuses("No such file or directory")
    if os.geteuid() != 0:
        return
    with Guest(program, AS_NOBODY) as server:
        closed = os.path.join(server.directory, "closed")
        server.data = os.path.join(closed, "a", "b")
        server.refuses('"part":"%s"' % closed, "Permission denied")
    with Guest(program, AS_NOBODY) as server:
        os.mkdir(server.data, 0o300)
        os.chown(server.data, NOBODY, NOBODY)
        server.refuses("could not open data directory", "Permission denied")
    with Guest(program) as server:
        os.mkdir(server.data)
        if subprocess.run(["mount", "-t", "tmpfs", "-o", "ro", "none", server.data], capture_output=True).returncode != 0:
            pytest.skip("nothing can be mounted here")
        try:
            server.refuses("Read-only file system")
        finally:
            subprocess.run(["umount", server.data], check=True)


# ---- copies ----

def test_copy_beside(program: str) -> None:
    """A copy of the directory on the same machine is the same member.  It waits until the original has ended."""
    with Guest(program) as original, Guest(program) as copy:
        original.start(PATIENCE)
        segments_are_prepared(original)
        shutil.copytree(original.data, copy.data)
        copy.launch()
        check(copy.wait() == 1, "ended with %s" % copy.process.returncode)
        check(copy.logged("a copy of this data directory is in use"), "the message does not say why: %s" % copy.log()[-1:])
        wait_until(original.healthy, "the original still serves")
        original.stop()
        shutil.rmtree(copy.data)
        shutil.copytree(original.data, copy.data)
        copy.start(PATIENCE)


def test_copy_elsewhere(program: str) -> None:
    """On another machine the copy cannot know of the original.  The other members refuse the node that came later, and it ends [peer-7]."""
    with Cluster(program, 3, flags=["--log-level=info"]) as cluster:
        cluster.start()
        cluster.all_write(b"before")
        original, others = cluster.members["m2"], [cluster.members["m0"], cluster.members["m1"]]
        with Member(program, "m2", os.path.join(cluster.directory, "copy"), tuple(free_ports(2)), original.routed, original.everybody, ["--log-level=info"]) as copy:
            segments_are_prepared(original)
            with standing_still(*original.of_kind("walwriter")):      # keeps wal/state and the segments consistent
                shutil.copytree(original.data, copy.data)
            os.truncate(os.path.join(copy.stored, "postmaster.lock"), 0)      # hides the original from the copy
            copy.launch()
            check(copy.wait() == 1, "ended with %s" % copy.process.returncode)
            check(copy.logged("another node already runs as this member"), "the message does not say why: %s" % copy.log()[-3:])
            wait_until(lambda: any(m.logged("another node is this member, and runs") for m in others), "the other members tell")
            cluster.all_write(b"after")
            # The original ends.  The copy goes on in its place.
            original.stop()
            shutil.rmtree(copy.data)
            shutil.copytree(original.data, copy.data)
            copy.client, copy.peer = original.client, original.peer
            copy.endpoint = original.endpoint
            copy.start()
            cluster.members["m2"] = copy
            cluster.all_write(b"moved")
            copy.stop()


def test_twins(program: str) -> None:
    """Two nodes that were begun with the same URLs have the same ids, but nothing else in common.  Both may run."""
    with Guest(program) as one, Guest(program) as other:
        for node in (one, other):
            node.flags += ["--initial-cluster", "default=http://localhost:2380", "--initial-advertise-peer-urls", "http://localhost:2380"]
            node.start(PATIENCE)
        ids = [Client(node.endpoint).range(b"x").header for node in (one, other)]
        check(ids[0].member_id == ids[1].member_id, "they have other ids")


def test_without_proc(program: str) -> None:
    """A directory that is the root of a process often has no /proc."""
    if subprocess.run(["unshare", "-m", "true"], stderr=subprocess.DEVNULL).returncode != 0:
        pytest.skip("no namespace can be made here")
    with Guest(program, ["unshare", "-m", "sh", "-c", 'mount -t tmpfs none /proc && exec "$@"', "sh"]) as node:
        node.lives()
        check(node.logged("/proc is not mounted"), "the log tells what is missing")
