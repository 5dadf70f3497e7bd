"""The server stays within the memory that it really has.

test/cluster/memory_limit.py
"""
import contextlib
import ctypes
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import time

import pytest

import filtered
from frames import Frames
from group import Group, Grouped
from node import SLOW_WRITES, Client, Node, noise, wait_until, without

pytestmark = [pytest.mark.slow, pytest.mark.plain, pytest.mark.disk]

MIB = 1 << 20
KEYS = 48       # of 1 MiB each
# Only a lack of buffers causes a checkpoint.
FLAGS = ["--log-level=info", SLOW_WRITES, "--checkpoint-interval=1h", "--wal-segment-size=8MiB"]


class Limited(Grouped):
    def argv(self):
        """With the flag, a first start listens for an earlier cluster."""
        return without(super().argv(), "--initial-cluster")


class Contained(Node):
    """Sees files of the test in place of some in /proc, as with LXCFS, and in place of its cgroup."""

    def __init__(self, program, directory, memory, flags=()):
        if subprocess.run(["unshare", "-m", "mount", "--bind", "/proc/version", "/proc/meminfo"], capture_output=True).returncode != 0:
            pytest.skip("needs a mount namespace")
        self.proc = pathlib.Path(directory, "proc")
        self.proc.mkdir()
        self.cgroup = pathlib.Path(directory, "cgroup")
        self.cgroup.mkdir()
        self.show("cgroup", "0::/\n")
        self.show("mountinfo", "1 1 0:1 / %s rw - cgroup2 none rw\n" % self.cgroup)
        self.show_memory(memory)
        self.show_oom_kills(1, 1)
        super().__init__(program, [*FLAGS, *flags])

    def show(self, name, text):
        """Overwrites in place, so that the server never reads an empty file."""
        (self.proc / name).touch()
        with open(self.proc / name, "r+") as file:
            file.write(text)

    def show_memory(self, size):
        self.show("meminfo", "MemTotal: %12d kB\n" % (size >> 10))

    def show_oom_kills(self, own, machine=9):
        """A real OOM kill would also be seen by the servers of other tests."""
        (self.cgroup / "memory.events").write_text("" if own is None else "oom_kill %d\n" % own)
        self.show("vmstat", "oom_kill %d\n" % machine)

    def argv(self):
        """Only the postmaster, which keeps the shell's PID, sees the other cgroup."""
        script = """for file in meminfo vmstat $$/cgroup $$/mountinfo; do mount --bind "$0/${file#*/}" /proc/$file || exit; done; exec "$@" """
        return ["unshare", "-m", "sh", "-c", script, str(self.proc), *without(super().argv(), "--initial-cluster")]


class UnderGvisor(Contained):
    def argv(self):
        return [sys.executable, filtered.__file__, "gvisor", *super().argv()]


def lines(node, text):
    return [json.loads(line) for line in node.log() if text in line]


def buffers(node):
    return node.metrics()["rusd_buffers_bytes"]


def write(node, seed, keys=KEYS):
    """Returns the memory of the buffers afterwards."""
    value = noise(MIB, seed)
    with contextlib.closing(Client(node.endpoint)) as client:
        for key in range(keys):
            client.put(b"%d" % key, value)
    return buffers(node)


def has_all(node, seed):
    value = noise(MIB, seed)
    with contextlib.closing(Client(node.endpoint)) as client:
        return all(client.range(b"%d" % key).kvs[0].value == value for key in range(KEYS))


def wait_for_limit(node, size):
    """Returns the size of the shared buffers under the new limit."""
    def logged():
        return [line for line in lines(node, "the memory limit has changed")[-1:] if line["memory-bytes"] == size]
    return wait_until(logged, "the server sees the new limit")[0]["shared-buffers-bytes"]


@pytest.mark.smoke
def test_limit_only_in_meminfo(program, directory):
    with Contained(program, directory, 256 * MIB) as node:
        sizes, = lines(node, "bound-bytes")
        assert (sizes["memory-bytes"], sizes["shared-buffers-bytes"]) == (256 * MIB, 32 * MIB)
        assert sizes["bound-bytes"] <= 256 * MIB
        assert not node.logged("cannot release shared memory")


def test_cgroup_limit_is_lowered_and_raised(program):
    with Group("resized") as group:
        if group.path is None:
            pytest.skip("needs a memory cgroup")
        group.limit(1024 * MIB)
        with Limited(group, program, FLAGS) as node:
            if lines(node, "bound-bytes")[0]["memory-bytes"] < 1024 * MIB:
                pytest.skip("the machine has too little memory")
            assert write(node, 1) >= KEYS * MIB
            group.limit(256 * MIB)
            assert wait_for_limit(node, 256 * MIB) == 32 * MIB
            wait_until(lambda: buffers(node) <= 32 * MIB, "the buffers shrink")
            assert has_all(node, 1)
            assert write(node, 2) <= 32 * MIB
            group.limit(1024 * MIB)
            assert wait_for_limit(node, 1024 * MIB) == 256 * MIB
            assert write(node, 3) >= KEYS * MIB
            assert group.oom_kills() == 0


def test_explicit_buffers_ignore_a_lowered_limit(program, directory):
    with Contained(program, directory, 1024 * MIB, ["--shared-buffers=256MiB"]) as node:
        node.show_memory(256 * MIB)
        assert wait_for_limit(node, 256 * MIB) == 256 * MIB
        node.tells("this configuration can exceed the memory limit", "the server warns")
        assert write(node, 1) >= KEYS * MIB


def test_steady_writes_read_the_limit_rarely(program, directory):
    """Four readings span three intervals of a second.  A slow machine only makes them longer."""
    libc, in_open = ctypes.CDLL(None), 0x20
    with Contained(program, directory, 1024 * MIB) as node, contextlib.closing(Client(node.endpoint)) as client:
        began, readings = time.monotonic(), []
        with open(libc.inotify_init1(os.O_NONBLOCK), "rb", buffering=0) as events:
            assert libc.inotify_add_watch(events.fileno(), bytes(node.proc / "meminfo"), in_open) >= 0

            def has_read_four_times():
                client.put(b"key", b"value")
                readings.extend(filter(None, [events.read(4096)]))
                return len(readings) >= 4
            wait_until(has_read_four_times, "the server rereads the limit")
        assert time.monotonic() - began > 1.5


def test_buffers_borrow_from_unused_connections(program, directory):
    """The writes fill less than half of the enlarged buffers, so only the connections cause a checkpoint."""
    with Contained(program, directory, 256 * MIB) as node, contextlib.ExitStack() as stack:
        assert write(node, 1, 34) > 32 * MIB
        root = node.metrics()["rusd_checkpoint_root"]
        for _ in range(lines(node, "bound-bytes")[0]["max-connections"] // 2):
            stack.enter_context(Frames(node.client))
        wait_until(lambda: node.metrics()["rusd_checkpoint_root"] > root and buffers(node) <= 32 * MIB, "the buffers return the memory")


@pytest.mark.parametrize("flag", ["--shared-buffers=32MiB", "--backend-memory=256MiB"])
def test_buffers_do_not_borrow_beyond_flag_or_limit(program, directory, flag):
    with Contained(program, directory, 256 * MIB, [flag]) as node:
        assert write(node, 1, 34) <= 32 * MIB


@pytest.mark.dedicated
def test_shared_memory_gets_no_huge_pages(program):
    """The flag belongs to a mapping, and a backend replaces some of those that it inherits."""
    if not os.path.exists("/sys/kernel/mm/transparent_hugepage"):
        pytest.skip("needs a kernel with huge pages")
    with Node(program) as node, contextlib.closing(Client(node.endpoint)) as client:
        client.put(b"key", b"value")
        checked = set()
        for pid, kind in {**node.processes(), node.pid: "postmaster"}.items():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):      # the backend of a health check
                maps = pathlib.Path("/proc/%d/smaps" % pid).read_text()
                for name, flags in re.findall(r"^\S+ ...s [^/\n]*(/memfd:\S+|/dev/zero).*?^VmFlags:(.*?)$", maps, re.M | re.S):
                    assert "nh" in flags.split(), (kind, name)
                    checked.add((kind, name))
        assert {("backend", "/memfd:rusd"), ("applier", "/memfd:rusd-pages"), ("postmaster", "/dev/zero")} <= checked


def kill_applier(node):
    starts = len(lines(node, "recovered the WAL"))
    os.kill(node.of_kind("applier")[0], signal.SIGKILL)
    wait_until(lambda: len(lines(node, "recovered the WAL")) > starts, "the node recovers")
    node.wait_ready()


def test_kernel_that_cannot_release_buffers(program, directory):
    """The server warns once, and borrows nothing that it could not return."""
    with UnderGvisor(program, directory, 256 * MIB) as node:
        assert write(node, 1) <= 32 * MIB
        kill_applier(node)
        assert has_all(node, 1)
        assert len(lines(node, "the kernel cannot release shared memory")) == 1


def kill_postmaster(node):
    node.stop(signal.SIGKILL)
    node.start()


@pytest.mark.parametrize("kill, flags", [(kill_applier, ["--shared-buffers=256MiB"]), (kill_postmaster, [])])
def test_replay_after_an_oom_kill(program, directory, kill, flags):
    """[start-10] The replay is small and saves its progress.  Afterwards the buffers have their size again."""
    with Contained(program, directory, 1024 * MIB, flags) as node:
        if kill is kill_postmaster:
            try:
                os.setxattr(node.logfile, "user.probe", b"")
            except OSError:
                pytest.skip("needs extended attributes")
        assert write(node, 1) >= KEYS * MIB
        root = node.metrics()["rusd_checkpoint_root"]
        node.show_oom_kills(2)
        kill(node)
        assert has_all(node, 1) and buffers(node) <= 32 * MIB
        wait_until(lambda: node.metrics()["rusd_checkpoint_root"] > root, "the replay has caused a checkpoint")
        assert write(node, 2) >= KEYS * MIB
        kill_postmaster(node)
        assert lines(node, "recovered the WAL")[-1]["checkpoint-index"] > lines(node, "recovered the WAL")[-2]["checkpoint-index"]


def replay_is_marked(node):
    return os.path.getsize(os.path.join(node.stored, "postmaster.lock")) > 32


@pytest.mark.parametrize("own", [1, None])
@pytest.mark.parametrize("kill", [kill_applier, kill_postmaster])
def test_other_kills_replay_at_full_speed(program, directory, kill, own):
    """[start-10] Only the machine's counter rises.  A finished replay is no evidence for the second kill."""
    with Contained(program, directory, 1024 * MIB) as node:
        write(node, 1)
        node.show_oom_kills(own)
        for _ in range(2):
            wait_until(lambda: not replay_is_marked(node), "the replay ends")
            kill(node)
            assert has_all(node, 1) and buffers(node) >= KEYS * MIB
        assert not node.logged("fewer shared buffers")


def test_default_buffers_stay_small_after_an_oom_kill(program, directory):
    with Contained(program, directory, 1024 * MIB) as node:
        write(node, 1)
        node.show_oom_kills(2)
        kill_applier(node)
        assert has_all(node, 1) and buffers(node) <= 32 * MIB
        assert write(node, 2) <= 32 * MIB
        node.show_memory(1536 * MIB)
        assert wait_for_limit(node, 1536 * MIB) == 256 * MIB
        assert write(node, 3) >= KEYS * MIB


@pytest.mark.parametrize("is_stopped", [False, True])
def test_limit_that_kills_the_replay(program, directory, is_stopped):
    """[start-10] The limit is real but invisible, and so is the counter.  The replay dies only once.

    After the kill, a service manager may stop the postmaster, or kill it as with memory.oom.group."""
    with Group("invisible") as group, Contained(program, directory, 1024 * MIB, ["--shared-buffers=512MiB"]) as node:
        if group.path is None or len(pathlib.Path("/proc/swaps").read_text().splitlines()) > 1:
            pytest.skip("needs a memory cgroup, and no swap")
        node.show_oom_kills(None)
        write(node, 1, 3 * KEYS)
        wait_until(lambda: not replay_is_marked(node), "the first replay ends")
        node.stop(signal.SIGKILL)
        group.limit(96 * MIB)
        argv = node.argv()
        node.argv = lambda: [*group.wrapper(), *argv]
        node.launch()
        wait_until(group.oom_kills, "the kernel kills the replay")
        if is_stopped:
            wait_until(lambda: node.logged("terminated by a signal") or node.process.poll() is not None, "the postmaster sees the kill")
        node.stop(signal.SIGTERM if is_stopped else signal.SIGKILL)
        kills = group.oom_kills()
        node.start()
        assert has_all(node, 1) and group.oom_kills() == kills
