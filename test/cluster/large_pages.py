"""Sizing and eviction with kernel pages of 16 and 64 KiB, in a copy of the static x86-64 server whose getpagesize() is patched.

The kernel keeps its 4 KiB pages here.  make check-vm runs on a real kernel with 16 KiB pages.

test/cluster/large_pages.py
"""
import contextlib
import json
import os
import platform
import random
import re
import shutil
import signal
import subprocess

import pytest

from group import Group, Grouped
from node import Client, Node, check, missing

MIB = 1 << 20
BUFFERS = 8 * MIB

pytestmark = [pytest.mark.smoke, pytest.mark.plain, pytest.mark.disk]


@pytest.fixture(params=[16384, 65536])
def patched(request, program, directory):
    if shutil.which("objdump") is None:
        missing("objdump")
    listing = subprocess.run(["objdump", "-dF", "--disassemble=getpagesize", program], capture_output=True, text=True, check=True).stdout
    found = re.search(r"getpagesize> \(File Offset: (0x[0-9a-f]+)\):$", listing, re.M)
    if platform.machine() != "x86_64" or not found:
        pytest.skip("needs a static x86-64 build")
    copy = shutil.copy(program, os.path.join(directory, "rusd"))
    with open(copy, "r+b") as file:
        file.seek(int(found.group(1), 0))
        file.write(b"\xb8" + request.param.to_bytes(4, "little") + b"\xc3")         # mov $size, %eax; ret
    return copy


def sizes_with(program, memory):
    with Group("pages") as group:
        if group.path is None:
            pytest.skip("needs a memory cgroup")
        group.limit(memory)
        with Grouped(group, program) as node:
            sizes = json.loads(next(line for line in node.log() if "bound-bytes" in line))
    if sizes["memory-bytes"] < memory:
        pytest.skip("the machine has too little memory")
    check(sizes["bound-bytes"] <= memory, "the defaults exceed the limit: %s" % sizes)
    return sizes


@pytest.mark.parametrize("memory", [256 * MIB, 8192 * MIB])
def test_defaults_fit(program, patched, memory):
    """Connections cost more, the buffers stay the same, and 8 GiB serve as many connections as with 4 KiB pages."""
    usual, large = sizes_with(program, memory), sizes_with(patched, memory)
    check(large["fixed-bytes-per-connection"] > usual["fixed-bytes-per-connection"], "the page size is ignored")
    check(large["shared-buffers-bytes"] == usual["shared-buffers-bytes"], "the buffers differ: %s" % large)
    if memory == 8192 * MIB:
        check(large["max-connections"] == usual["max-connections"], "fewer connections: %s" % large)


def test_data_exceed_buffers(patched):
    """Half pages, whole pages and long values are evicted and overwritten, and survive a crash."""
    chooser, values = random.Random(1), {}

    def all_are_there():
        with contextlib.closing(Client(node.endpoint)) as client:
            for key, value in values.items():
                check(client.range(key).kvs[0].value == value, "%s has a wrong value" % key)

    with Node(patched, ["--shared-buffers=%d" % BUFFERS, "--unsafe-no-fsync"]) as node:
        with contextlib.closing(Client(node.endpoint)) as client:
            for _ in range(250):
                key, value = b"%d" % chooser.randrange(200), chooser.randbytes(chooser.choice([3000, 7000, 500000]))
                client.put(key, value)
                values[key] = value
        check(sum(map(len, values.values())) > 2 * BUFFERS, "the test writes too little")
        # The count may include the rest of one kernel page.
        check(node.metrics()["rusd_buffers_bytes"] <= BUFFERS + 65536, "the buffers exceed --shared-buffers")
        all_are_there()
        node.stop(signal.SIGKILL)
        node.start()
        all_are_there()
