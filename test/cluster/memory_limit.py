"""The server stays within the memory that it really has.

test/cluster/memory_limit.py
"""
import contextlib
import json
import pathlib
import subprocess

import pytest

from group import Group, Grouped
from node import SLOW_WRITES, Client, Node, noise, wait_until

pytestmark = [pytest.mark.smoke, pytest.mark.plain]

MIB = 1 << 20
KEYS = 48       # of 1 MiB each
# Only a lack of buffers causes a checkpoint.
FLAGS = ["--log-level=info", SLOW_WRITES, "--checkpoint-interval=1h", "--wal-segment-size=8MiB"]


class Contained(Node):
    """Sees files of the test in place of some in /proc, as with LXCFS."""

    def __init__(self, program, directory, memory, flags=()):
        if subprocess.run(["unshare", "-m", "mount", "--bind", "/proc/version", "/proc/meminfo"], capture_output=True).returncode != 0:
            pytest.skip("needs a mount namespace")
        self.proc = pathlib.Path(directory, "proc")
        self.proc.mkdir()
        self.show_memory(memory)
        super().__init__(program, [*FLAGS, *flags])

    def show(self, name, text):
        """Overwrites in place, so that the server never reads an empty file."""
        (self.proc / name).touch()
        with open(self.proc / name, "r+") as file:
            file.write(text)

    def show_memory(self, size):
        self.show("meminfo", "MemTotal: %12d kB\n" % (size >> 10))

    def argv(self):
        script = 'for file in "$0"/*; do mount --bind "$file" "/proc/${file##*/}" || exit; done; exec "$@"'
        return ["unshare", "-m", "sh", "-c", script, str(self.proc), *super().argv()]


def lines(node, text):
    return [json.loads(line) for line in node.log() if text in line]


def buffers(node):
    return node.metrics()["rusd_buffers_bytes"]


def write(node, seed):
    """Returns the memory of the buffers afterwards."""
    value = noise(MIB, seed)
    with contextlib.closing(Client(node.endpoint)) as client:
        for key in range(KEYS):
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


def test_limit_only_in_meminfo(program, directory):
    with Contained(program, directory, 256 * MIB) as node:
        sizes, = lines(node, "bound-bytes")
        assert (sizes["memory-bytes"], sizes["shared-buffers-bytes"]) == (256 * MIB, 32 * MIB)
        assert sizes["bound-bytes"] <= 256 * MIB


def test_cgroup_limit_is_lowered_and_raised(program):
    with Group("resized") as group:
        if group.path is None:
            pytest.skip("needs a memory cgroup")
        group.limit(1024 * MIB)
        with Grouped(group, program, FLAGS) as node:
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
