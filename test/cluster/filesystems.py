"""Data directories on file systems that lack something: block counts, or links.

test/cluster/filesystems.py
"""
from __future__ import annotations

import glob
import os
import signal
import subprocess

import pytest

from node import Node, check, noise, wait_until
from restorers import get, put
from volumes import WithoutLinks, files

pytestmark = [pytest.mark.slow, pytest.mark.disk]


@pytest.mark.alone
def test_ramfs(program, directory):
    disk = directory + "/ram"
    os.mkdir(disk)
    subprocess.run(["mount", "-t", "ramfs", "ram", disk], check=True)
    try:
        with Node(program, ["--archive-dir=%s/archive" % disk, "--backup-interval=1h"], directory=disk, start=False) as node:
            os.mkdir(disk + "/archive")
            node.start()
            wait_until(lambda: glob.glob(disk + "/archive/*.db"), "a backup is archived")
            for i in range(20):
                put(node, b"key%d" % i, noise(1 << 20))
            check(get(node, b"key19") == noise(1 << 20) and not node.logged("disk space"), "the disk counts as full")
    finally:
        subprocess.run(["umount", "-l", disk], check=True)


@pytest.mark.smoke
def test_wal_moves_without_links(program):
    with WithoutLinks(program) as node:
        first, second = node.place("first"), node.place("second")
        for wal_dir in None, first, None, second:
            node.works(wal_dir)
        check(os.path.isfile(node.stored + "/wal") and files(first) == [] and "wal.old" not in files(node.stored), "the WAL has not moved")
        os.rename(second, first + "/unmounted")
        node.refuses(second, "is its disk mounted?")
        check("mount it" in node.tool("ctl", "verify", "--data-dir", node.data, fails=True), "verify takes a missing disk for corruption")
        check("mount it" in node.tool("ctl", "set-aside", "--data-dir", node.data, fails=True), "set-aside leaves the WAL behind")


def test_tools_follow_a_link_file(program):
    with WithoutLinks(program) as node:
        there = node.place("disk")
        node.works(there)
        check("k0" in node.tool("_waldump", node.data), "the WAL is not shown")
        node.tool("ctl", "verify", "--data-dir", node.data)
        node.tool("ctl", "set-aside", "--data-dir", node.data)
        kept, = glob.glob(node.data + "/set-aside.*")
        check(all(name.startswith("set-aside.") for name in files(there)), "the WAL is not set aside: %s" % files(there))
        node.tool("ctl", "verify", "--data-dir", kept)
        node.restore(kept + "/member/snap/db", "--wal-dir", there)
        node.works(None)
        node.start()
        node.stop(signal.SIGTERM)
        check(not node.logged("sandbox denied"), "the sandbox does not allow for the link file")
