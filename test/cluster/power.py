"""Power cuts on loop-mounted ext4 and XFS.  Needs root.

FS_IOC_SHUTDOWN makes a file system drop everything that it has not written yet.  strace slows each
sync down and counts them, so that a cut can follow any of them.

test/cluster/power.py
"""
import contextlib
import fcntl
import glob
import itertools
import os
import random
import shutil
import signal
import struct
import subprocess
import threading

import pytest

import content
from archivedirs import Archive, restored
from bad_wal import FLAGS, NO_LIMIT, crash, has, lose_tail, wait_healed, write
from cluster import Cluster
from node import PATIENCE, Client, Node, alive, children_of, error_of, missing, send, wait_until
from tiers import amounts

FS_IOC_SHUTDOWN = 0x8004587D
# Without a log flush, unsynced renames are lost.  With one they survive, but the unsynced data of the renamed file does not.
LOG_FLUSH, NO_LOG_FLUSH = 1, 2
DISK_BYTES = 1 << 30
SYNCS = "fsync,fdatasync,syncfs"
KEYS = {b"k%d" % i: os.urandom(3000) for i in range(100)}

# In another test's copy of the mount table, a file system would stay shut down.
pytestmark = [pytest.mark.slow, pytest.mark.plain, pytest.mark.alone, pytest.mark.disk]
strides = pytest.mark.parametrize("stride", amounts("STRIDE", slow=7, long=1))


class Disk:
    def __init__(self, path, kind, flush):
        self.path, self.image, self.flush = path, path + ".image", flush
        os.mkdir(path)
        with open(self.image, "wb") as file:
            file.truncate(DISK_BYTES)
        subprocess.run([shutil.which("mkfs." + kind) or missing("mkfs." + kind), "-q", self.image], check=True)
        if self.mount().returncode != 0:
            pytest.skip("cannot mount %s on a loop device" % kind)

    def mount(self):
        return subprocess.run(["mount", "-o", "loop", self.image, self.path])

    def sync(self):
        subprocess.run(["sync", "--file-system", self.path], check=True)

    def cut(self):
        handle = os.open(self.path, os.O_RDONLY)
        fcntl.ioctl(handle, FS_IOC_SHUTDOWN, struct.pack("I", self.flush))
        os.close(handle)

    def power_on(self):
        # A process that has exited may hold its files for another moment.
        wait_until(lambda: subprocess.run(["umount", self.path], capture_output=True).returncode == 0, "the disk is unmounted")
        self.mount().check_returncode()


@pytest.fixture(params=[("ext4", NO_LOG_FLUSH), ("xfs", NO_LOG_FLUSH), ("xfs", LOG_FLUSH)], ids=["ext4", "xfs", "xfs-log-flushed"])
def new_disk(request, directory):
    with contextlib.ExitStack() as stack:
        def new(name):
            disk = Disk(os.path.join(directory, name), *request.param)
            stack.callback(subprocess.run, ["umount", "--lazy", disk.path])
            return disk
        yield new


@pytest.fixture
def disk(new_disk):
    return new_disk("disk")


def family(pid):
    return [pid] + [found for child in children_of(pid) for found in family(child)]


def run_and_cut(disk, argv, syncs, is_done=lambda: False, **environment):
    """Cuts the power after that many syncs, or once the command has exited or is_done().  Returns whether it had finished."""
    trace = disk.path + ".trace"
    with open(trace, "w+") as file:
        process = subprocess.Popen([shutil.which("strace") or missing("strace"), "-f", "--seccomp-bpf", "-qq", "-o", trace, "-e", "trace=" + SYNCS,
                                    "-e", "inject=%s:delay_enter=20ms" % SYNCS, *argv], env=os.environ | environment)

        def outcome():
            if process.poll() is not None or is_done():
                return "finished"
            file.seek(0)
            return file.read().count(" = 0") >= syncs and "interrupted"
        finished = wait_until(outcome, "%d syncs" % syncs, every=0.005) == "finished"
    assert process.returncode in (None, 0)
    disk.cut()
    pids = family(process.pid)
    send(pids[1:], signal.SIGKILL)
    process.wait(PATIENCE)
    wait_until(lambda: not any(map(alive, pids)), "its processes end")
    disk.power_on()
    print("cut after %s" % ("the end" if finished else "%d syncs" % syncs))
    return finished


def fill(node):
    with contextlib.closing(Client(node.endpoint)) as client:
        for key, value in KEYS.items():
            client.put(key, value)


def stored(node):
    with contextlib.closing(Client(node.endpoint)) as client:
        return {pair.key: pair.value for pair in client.range(b"k", b"l").kvs}


def write_and_cut(node, disks, acknowledged, is_due):
    """Writes until is_due(), cuts the power with a write in flight, and restarts the node."""
    client, first = Client(node.endpoint), len(acknowledged)

    def writer():
        for number in itertools.count(first):
            key, value = b"k%d" % number, os.urandom(10000).hex().encode()
            if error_of(client.put, key, value):
                return
            acknowledged[key] = value
    thread = threading.Thread(target=writer)
    thread.start()
    try:
        wait_until(lambda: len(acknowledged) > first and is_due(), "the moment of the cut", every=0.001)
        for disk in disks:
            disk.cut()
    finally:
        node.stop(signal.SIGKILL)
        thread.join()
    for disk in disks:
        disk.power_on()
    node.start()
    found = stored(node)
    assert [key for key, value in acknowledged.items() if found.get(key) != value] == []


@pytest.mark.smoke
def test_writes(program, disk, seed):
    chooser, acknowledged = random.Random(seed), {}
    with Node(program, [*FLAGS, "--checkpoint-interval=100ms"], start=False) as node:
        node.data = disk.path + "/data"
        node.start()
        for _ in range(4):
            count = len(acknowledged) + chooser.randrange(1, 100)
            write_and_cut(node, [disk], acknowledged, lambda: len(acknowledged) >= count)


def test_unsynced_writes_are_lost(program, disk):
    """Shows that a cut finds a missing sync."""
    with Node(program, FLAGS, start=False) as node:
        node.data = disk.path + "/data"
        node.start()
        node.stop()
        node.flags.append("--unsafe-no-fsync")
        node.start()
        disk.sync()
        fill(node)
        disk.cut()
        node.stop(signal.SIGKILL)
        disk.power_on()
        assert not any(KEYS[b"k99"] in open(path, "rb").read() for path in glob.glob(node.stored + "/wal/0*"))


def test_snapshot_save(node, ctl, disk):
    """The file is the old snapshot or the new one, and the new one once the command has succeeded."""
    path = disk.path + "/snapshot.db"
    save = [ctl, "--endpoints", node.endpoint, "snapshot", "save", path]
    for syncs in itertools.count():
        content.told(*save)
        disk.sync()
        old = content.told(ctl, "snapshot", "status", path)
        write(node, "key%d" % syncs, 100000)
        finished = run_and_cut(disk, save, syncs)
        is_old = content.told(ctl, "snapshot", "status", path) == old
        if finished:
            assert syncs > 0 and not is_old
            break


def test_restore(node, program, ctl, disk, directory):
    """An interrupted restore never leaves a member with part of the data, and can be repeated."""
    fill(node)
    snapshot = directory + "/snapshot.db"
    content.told(ctl, "--endpoints", node.endpoint, "snapshot", "save", snapshot)
    for syncs in itertools.count(1, 2):
        with Node(program, start=False) as copy:
            copy.data = disk.path + "/data"
            restore = [ctl, "snapshot", "restore", snapshot, "--data-dir", copy.data, "--initial-advertise-peer-urls=http://127.0.0.1:%d" % copy.peer,
                       "--initial-cluster=default=http://127.0.0.1:%d" % copy.peer]
            finished = run_and_cut(disk, restore, syncs)
            if not finished:
                content.told(*restore, "--skip-existing")
            copy.start()
            assert stored(copy) == KEYS
        if finished:
            break
        shutil.rmtree(copy.data)
        disk.sync()


@strides
def test_takeover(program, etcd, disk, seed, stride):
    with Node(etcd) as node:
        fill(node)
        node.stop()
        original, node.data, node.program = node.data, disk.path + "/data", program
        node.flags = [*FLAGS, "--take-over-etcd", "--log-level=info", "--log-outputs=" + node.logfile]
        for syncs in itertools.count(1 + seed % stride, stride):
            shutil.rmtree(node.data, ignore_errors=True)
            subprocess.run(["cp", "-a", "--sparse=always", original, node.data], check=True)
            disk.sync()
            os.truncate(node.logfile, 0)
            finished = run_and_cut(disk, node.argv(), syncs, lambda: node.logged("ready to serve client requests"))
            if finished:
                node.flags.remove("--take-over-etcd")
            node.start()
            assert stored(node) == KEYS
            node.stop(signal.SIGKILL)
            if finished:
                break


def corrupt_wal(leader, member, name):
    lose_tail(leader, member, name)
    return member.stored + "/wal/corrupt.*"


def corrupt_data(leader, member, name):
    write(leader, name)
    assert has(member, name)
    member.stop()
    path, = glob.glob(member.stored + "/data.*")
    os.truncate(path, 4096)
    return path


@strides
@pytest.mark.parametrize("corrupt", [corrupt_wal, corrupt_data], ids=["wal", "data"])
def test_repair(program, disk, seed, corrupt, stride):
    with Cluster(program, 3, flags=[*FLAGS, NO_LIMIT]) as cluster:
        leader, member, _ = cluster.members.values()
        member.data = disk.path + "/data"
        cluster.start()
        cluster.lead(leader.name)
        fill(leader)
        for syncs in itertools.count(1 + seed % stride, stride):
            name = "write%d" % syncs
            damaged = corrupt(leader, member, name)
            disk.sync()
            finished = run_and_cut(disk, member.argv(), syncs, lambda: not glob.glob(damaged) and member.healthy(0.05))
            member.launch()
            wait_healed(member, name)
            wait_until(lambda: not glob.glob(damaged), "the corrupt file is removed")
            cluster.hashes_agree()
            if finished:
                break
        crash(member)


def test_archiving(program, ctl, new_disk):
    """Each cut follows a change in the archive.  It is on a disk of its own, so that syncs of the WAL do not flush it."""
    disks, acknowledged = [new_disk("data"), new_disk("archive")], {}
    archive = Archive(ctl, disks[1].path + "/archive")
    disks[1].sync()
    with Node(program, [*FLAGS, "--archive-dir=" + archive.place, "--archive-timeout=1s", "--backup-interval=1h"], start=False) as node:
        node.data = disks[0].path + "/data"
        node.start()
        archive.wait_for_backup(node)
        for listing in (lambda: os.listdir(archive.place), lambda: archive.files("")) * 3:
            before = set(listing())
            write_and_cut(node, disks, acknowledged, lambda: set(listing()) != before)
        write(node, "end")
        archive.wait_for("end")
        with restored(archive, program) as copy:
            assert stored(copy) == stored(node)
