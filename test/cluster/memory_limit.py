"""The server stays within the memory that it really has.

test/cluster/memory_limit.py
"""
import json
import pathlib
import subprocess

import pytest

from node import SLOW_WRITES, Node

pytestmark = [pytest.mark.smoke, pytest.mark.plain]

MIB = 1 << 20


class Contained(Node):
    """Sees files of the test in place of some in /proc, as with LXCFS."""

    def __init__(self, program, directory, memory, flags=()):
        if subprocess.run(["unshare", "-m", "mount", "--bind", "/proc/version", "/proc/meminfo"], capture_output=True).returncode != 0:
            pytest.skip("needs a mount namespace")
        self.proc = pathlib.Path(directory, "proc")
        self.proc.mkdir()
        self.show_memory(memory)
        super().__init__(program, ["--log-level=info", SLOW_WRITES, *flags])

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


def test_limit_only_in_meminfo(program, directory):
    with Contained(program, directory, 256 * MIB) as node:
        sizes, = lines(node, "bound-bytes")
        assert (sizes["memory-bytes"], sizes["shared-buffers-bytes"]) == (256 * MIB, 32 * MIB)
        assert sizes["bound-bytes"] <= 256 * MIB
