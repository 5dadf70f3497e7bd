"""A node and its commands where the kernel, or the filter of a container, is older than the C library.

test/cluster/oldmachines.py
"""
from __future__ import annotations

import argparse
import contextlib
import os
import subprocess
import sys

import pytest

from node import PATIENCE, TOP, Client, Node, check, error_of, wait_until

pytestmark = pytest.mark.slow

# What a program sees that asks for the newest calls itself: clone3, faccessat2, and the seal of Linux 5.1.
PROBE = """
import ctypes, errno, fcntl
libc = ctypes.CDLL(None, use_errno=True)
def error(number):
    return errno.errorcode[ctypes.get_errno()] if libc.syscall(number, -1, -1, -1, -1) < 0 else "none"
def seal():
    try:
        fcntl.fcntl(libc.memfd_create(b"x", 2), 1033, 0x10)
        return "none"
    except OSError as e:
        return errno.errorcode[e.errno]
print(error(435), error(439), seal())
"""
SEES = {"container": "EPERM EPERM none", "kernel": "ENOSYS ENOSYS EINVAL"}


def on(machine: str, *command: str) -> list[str]:
    return [sys.executable, os.path.join(TOP, "test/lib/filtered.py"), machine, *command]


class OldNode(Node):
    def __init__(self, program: str, machine: str) -> None:
        super().__init__(program, start=False)
        self.machine = machine
        os.mkdir(self.place("archive"))
        self.flags = ["--audit-log=" + self.place("audit"), "--archive-command=cp %%p %s/%%f" % self.place("archive"), "--backup-interval=1s"]

    def place(self, name: str) -> str:
        return os.path.join(self.directory, name)

    def argv(self) -> list[str]:
        return on(self.machine, *super().argv())


@pytest.mark.parametrize("machine", [pytest.param("container", marks=pytest.mark.smoke), "kernel"])
def test_works(machine: str, options: argparse.Namespace) -> None:
    """All works in a container whose filter forbids newer system calls, and with the system calls of Linux 4.18."""
    seen = subprocess.run(on(machine, sys.executable, "-c", PROBE), capture_output=True, text=True, timeout=PATIENCE)
    check(seen.stdout.strip() == SEES[machine], "the kernel refuses what it should: %s%s" % (seen.stdout, seen.stderr))
    with OldNode(options.server, machine) as node:
        def ctl(*words: str) -> str:
            got = subprocess.run(on(machine, options.ctl, "--endpoints", node.endpoint, *words), capture_output=True, text=True, timeout=PATIENCE)
            check(got.returncode == 0, "rusdctl %s: %s" % (" ".join(words), got.stderr))
            return got.stdout

        node.start()
        check(node.logged("cannot seal shared memory") == (machine == "kernel"), "the log tells if the kernel has no seal")
        ctl("put", "kept", "here")
        check(ctl("lock", "door", "echo", "inside") == "inside\n", "a program runs under a lock")
        wait_until(lambda: os.listdir(node.place("archive")), "the archive command is run")
        ctl("user", "add", "root:secret")
        ctl("user", "grant-role", "root", "root")
        ctl("auth", "enable")
        node.stop()
        with open(node.place("audit")) as f:
            check("end of the log" in f.read().splitlines()[-1], "the audit log is whole")
        node.start()
        check(ctl("--user", "root:secret", "get", "kept") == "kept\nhere\n", "the password opens, after a restart too")
        with contextlib.closing(Client(node.endpoint)) as client:
            refused = error_of(client.log_in, "root", "wrong")
            check(refused is not None and "authentication failed" in refused[1], "another password does not: %s" % (refused,))
