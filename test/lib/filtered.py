#!/usr/bin/python3
"""Runs a program as on an old machine: the kernel refuses what that machine would refuse.

    filtered.py container PROGRAM ARGUMENT ...    Docker 19.03 with its default profile: calls that it does not list fail with EPERM
    filtered.py kernel PROGRAM ARGUMENT ...       Linux 4.18: calls and flags that are newer do not exist
    filtered.py systemd PROGRAM ARGUMENT ...      a SystemCallFilter= without @sandbox: seccomp, Landlock and mseal kill the caller
    filtered.py hardened PROGRAM ARGUMENT ...     a unit that forbids what etcd does not need: the calls in HARDENED kill, and there is no AF_UNIX
    filtered.py no-ipc PROGRAM ARGUMENT ...       SystemCallFilter=~@ipc: memfd_create and pipes kill the caller
    filtered.py gvisor PROGRAM ARGUMENT ...       gVisor: seccomp() takes no flag but TSYNC, and Landlock, mseal and MADV_REMOVE do not exist
    filtered.py no-locks PROGRAM ARGUMENT ...     NFS without a lock manager: flock() fails with ENOLCK
    filtered.py shared-locks PROGRAM ARGUMENT ... only an exclusive flock() fails, with EBADF, as on NFS for a read-only descriptor
    filtered.py no-links PROGRAM ARGUMENT ...     exFAT or SMB: symbolic links, hard links and special files fail with EPERM

test/lib/filtered.py
"""
from __future__ import annotations

import ctypes
import errno
import fcntl
import os
import re
import socket
import struct
import subprocess
import sys

# The first call that came after Linux 5.0. From here on the numbers are the same on all processors.
NEWER = 424
# Older calls that a container without more capabilities may not make.
UNLISTED = """acct add_key adjtimex bpf clock_adjtime clock_settime create_module delete_module fanotify_init finit_module get_mempolicy init_module ioperm
    iopl kcmp kexec_file_load kexec_load keyctl lookup_dcookie mbind membarrier migrate_pages mount move_pages name_to_handle_at nfsservctl
    open_by_handle_at perf_event_open pivot_root pkey_alloc pkey_free pkey_mprotect process_vm_readv process_vm_writev quotactl reboot request_key rseq
    setdomainname sethostname set_mempolicy setns settimeofday statx swapoff swapon syslog umount2 unshare userfaultfd vhangup""".split()
# Of systemd's @privileged, @resources, @setuid, @timer, @memlock, @keyring and @aio, all that a server might call.
HARDENED = """capset chown fchown fchownat lchown chroot bpf quotactl setuid setreuid setresuid setfsuid setgid setregid setresgid setgroups
    ioprio_set mbind migrate_pages move_pages sched_setaffinity sched_setattr sched_setparam sched_setscheduler set_mempolicy setpriority setrlimit
    alarm getitimer setitimer timer_create timerfd_create times mlock mlock2 mlockall munlock munlockall add_key keyctl request_key io_setup
    io_uring_setup""".split()
NEW_NAMESPACE = 0x7E020000                  # CLONE_NEW...
F_ADD_SEALS, F_SEAL_FUTURE_WRITE = 1033, 0x10

LOAD, EQUAL, AT_LEAST, ANY_BIT, RETURN = 0x20, 0x15, 0x35, 0x45, 0x06        # BPF
ALLOW, ERROR, KILL = 0x7FFF0000, 0x00050000, 0x80000000                     # SECCOMP_RET_...
NUMBER, FIRST, SECOND, THIRD = 0, 16, 24, 32                                # places in struct seccomp_data; of arguments the lower half
PR_SET_NO_NEW_PRIVS, PR_SET_SECCOMP, MODE_FILTER = 38, 22, 2
PR_GET_DUMPABLE, PR_SET_DUMPABLE, CAP_SYS_PTRACE = 3, 4, 19

Step = tuple[int, int, int, int]            # code, steps to skip if true, if false, value


def numbers() -> dict[str, int]:
    """The calls of this processor, from the headers of the C library."""
    text = subprocess.run(["cc", "-E", "-dM", "-include", "sys/syscall.h", "-x", "c", "/dev/null"], capture_output=True, text=True, check=True).stdout
    return {name: int(number) for name, number in re.findall(r"#define __NR_(\w+) (\d+)$", text, re.M)}


def container() -> list[Step]:
    calls, refuse = numbers(), (RETURN, 0, 0, ERROR | errno.EPERM)
    steps = [(LOAD, 0, 0, NUMBER), (AT_LEAST, 0, 1, NEWER), refuse]
    for name in UNLISTED:
        if name in calls:                   # some are missing on arm64
            steps += [(EQUAL, 0, 1, calls[name]), refuse]
    return steps + [(EQUAL, 0, 3, calls["clone"]), (LOAD, 0, 0, FIRST), (ANY_BIT, 0, 1, NEW_NAMESPACE), refuse]


def kernel() -> list[Step]:
    return [(LOAD, 0, 0, NUMBER), (AT_LEAST, 0, 1, NEWER), (RETURN, 0, 0, ERROR | errno.ENOSYS),
            (EQUAL, 0, 5, numbers()["fcntl"]), (LOAD, 0, 0, SECOND), (EQUAL, 0, 3, F_ADD_SEALS),
            (LOAD, 0, 0, THIRD), (ANY_BIT, 0, 1, F_SEAL_FUTURE_WRITE), (RETURN, 0, 0, ERROR | errno.EINVAL)]


def systemd() -> list[Step]:
    calls, mseal, kill_process = numbers(), 462, (RETURN, 0, 0, 0x80000000)
    return [(LOAD, 0, 0, NUMBER), (EQUAL, 2, 0, calls["seccomp"]), (EQUAL, 1, 0, calls["landlock_create_ruleset"]), (EQUAL, 0, 1, mseal), kill_process]


def killing(names: list[str]) -> list[Step]:
    calls = numbers()
    return [(LOAD, 0, 0, NUMBER), *(step for name in names if name in calls for step in ((EQUAL, 0, 1, calls[name]), (RETURN, 0, 0, KILL)))]


def hardened() -> list[Step]:
    return [*killing(HARDENED), (EQUAL, 0, 3, numbers()["socket"]), (LOAD, 0, 0, FIRST), (EQUAL, 0, 1, socket.AF_UNIX), (RETURN, 0, 0, ERROR | errno.EAFNOSUPPORT)]


def no_ipc() -> list[Step]:
    return killing(["memfd_create", "pipe", "pipe2"])


def gvisor() -> list[Step]:
    calls, tsync, madv_remove = numbers(), 1, 9
    return [(LOAD, 0, 0, NUMBER), (AT_LEAST, 0, 1, calls["landlock_create_ruleset"]), (RETURN, 0, 0, ERROR | errno.ENOSYS),
            (EQUAL, 0, 4, calls["madvise"]), (LOAD, 0, 0, THIRD), (EQUAL, 0, 1, madv_remove), (RETURN, 0, 0, ERROR | errno.ENOSYS), (RETURN, 0, 0, ALLOW),
            (EQUAL, 0, 3, calls["seccomp"]), (LOAD, 0, 0, SECOND), (ANY_BIT, 0, 1, 0xFFFFFFFF ^ tsync), (RETURN, 0, 0, ERROR | errno.EINVAL)]


def no_locks() -> list[Step]:
    return [(LOAD, 0, 0, NUMBER), (EQUAL, 0, 1, numbers()["flock"]), (RETURN, 0, 0, ERROR | errno.ENOLCK)]


def shared_locks() -> list[Step]:
    return [(LOAD, 0, 0, NUMBER), (EQUAL, 0, 3, numbers()["flock"]), (LOAD, 0, 0, SECOND), (ANY_BIT, 0, 1, fcntl.LOCK_EX), (RETURN, 0, 0, ERROR | errno.EBADF)]


def no_links() -> list[Step]:
    calls = numbers()
    names = [name for name in ("symlink", "symlinkat", "link", "linkat", "mknod", "mknodat") if name in calls]
    return [(LOAD, 0, 0, NUMBER)] + [step for name in names for step in ((EQUAL, 0, 1, calls[name]), (RETURN, 0, 0, ERROR | errno.EPERM))]


def install(steps: list[Step]) -> None:
    code = b"".join(struct.pack("HBBI", *step) for step in [*steps, (RETURN, 0, 0, ALLOW)])
    room = ctypes.create_string_buffer(code)
    program = ctypes.create_string_buffer(struct.pack("HP", len(code) // 8, ctypes.addressof(room)))
    libc = ctypes.CDLL(None, use_errno=True)
    for call in ((PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), (PR_SET_SECCOMP, MODE_FILTER, ctypes.byref(program))):
        if libc.prctl(*call) != 0:
            sys.exit("prctl: " + os.strerror(ctypes.get_errno()))


def stays_dumpable() -> bool:
    """Whether the filter of keep_inspectable() applies, which may be inherited."""
    prctl = ctypes.CDLL(None).prctl
    prctl(PR_SET_DUMPABLE, 0, 0, 0, 0)
    stayed = prctl(PR_GET_DUMPABLE, 0, 0, 0, 0) == 1
    prctl(PR_SET_DUMPABLE, 1, 0, 0, 0)
    return stayed


def keep_inspectable() -> None:
    """Without CAP_SYS_PTRACE, makes PR_SET_DUMPABLE a no-op for all descendants.

    Otherwise /proc would hide a server's memory and descriptors.  The router could not tell which member is calling, and would partition nothing."""
    with open("/proc/self/status") as status:
        capabilities = int(status.read().split("CapEff:")[1].split()[0], 16)
    if not capabilities & 1 << CAP_SYS_PTRACE and not stays_dumpable():
        install([(LOAD, 0, 0, NUMBER), (EQUAL, 0, 3, numbers()["prctl"]), (LOAD, 0, 0, FIRST), (EQUAL, 0, 1, PR_SET_DUMPABLE), (RETURN, 0, 0, ERROR | 0)])


if __name__ == "__main__":
    install({"container": container, "kernel": kernel, "systemd": systemd, "hardened": hardened, "no-ipc": no_ipc, "gvisor": gvisor,
             "no-links": no_links, "no-locks": no_locks, "shared-locks": shared_locks}[sys.argv[1]]())
    os.execvp(sys.argv[2], sys.argv[2:])
