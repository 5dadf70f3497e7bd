"""Compares a running child of the postmaster with its row in proctypelist.h.

test/lib/proctypes.py
"""
from __future__ import annotations

import contextlib
import ctypes
import errno
import os
import re
from pathlib import Path

from node import TOP, children_of, title_of, wait_until

CAP_DAC_OVERRIDE = 1 << 1
ROWS = {title: (set(re.findall(r"[A-Z_]+", keeps)), sandboxes != "0")
        for title, keeps, sandboxes in re.findall(r'^RUSD_PROC\(\w+, "(\w+)", ([^,]+), \w+, ([^,]+), \w+\)$',
                                                  Path(TOP, "src/include/base/ipc/proctypelist.h").read_text(), re.M)}

LIBC = ctypes.CDLL(None, use_errno=True)
# Determined here, so that a server that wrongly disables a mechanism fails instead of being skipped.
SUPPORT = {"seccomp": LIBC.prctl(22, 2, None, 0, 0) == -1 and ctypes.get_errno() == errno.EFAULT,
           "landlock": LIBC.syscall(444, None, None, 1) > 0, "mseal": LIBC.syscall(462, None, None, None) == 0}


def kind_of(pid: int) -> str:
    return title_of(pid).split()[1].rstrip(":").replace("audit", "logger")


def status_of(pid: int, name: str) -> int:
    return int(Path("/proc/%d/status" % pid).read_text().split("\n%s:" % name)[1].split()[0], 16)


def files_of(pid: int) -> set[str]:
    found = set()
    for link in Path("/proc/%d/fd" % pid).iterdir():
        with contextlib.suppress(FileNotFoundError):
            found.add(os.readlink(link))
    return found


def anonymous_of(pid: int) -> set[str]:
    """Returns the inodes of its shared anonymous mappings."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return set(re.findall(r"(\d+) +/dev/zero ", Path("/proc/%d/maps" % pid).read_text()))
    return set()


def listening(pid: int) -> set[str]:
    rows = map(str.split, Path("/proc/%d/net/tcp" % pid).read_text().splitlines())
    return {"socket:[%s]" % row[9] for row in rows if row[3] == "0A"}


def holdings(pid: int, parent: int) -> dict[str, bool]:
    """Returns what the child has, of all that its parent has to pass on."""
    siblings = {title_of(child): mappings for child in children_of(parent) if (mappings := anonymous_of(child))}
    # Every process shares the rate limits of the server log.
    passed_on = anonymous_of(parent) - anonymous_of(parent).intersection(*siblings.values())
    ring = siblings.get("rusd: tracer", set())

    def of(process: int) -> dict[str, bool]:
        files, anonymous = files_of(process), anonymous_of(process) & passed_on
        return {"MEMORY": "/memfd:rusd " in Path("/proc/%d/maps" % process).read_text(),
                "FILES": status_of(process, "CapEff") & CAP_DAC_OVERRIDE != 0,
                "LOCKS": any(name.endswith("/postmaster.lock") for name in files),
                "TRACE_RING": bool(anonymous & ring), "LOG_PIPES": bool(anonymous - ring),
                "listeners": bool(files & listening(parent)), "other capabilities": status_of(process, "CapEff") & ~CAP_DAC_OVERRIDE != 0}
    available = of(parent)
    return {name: has for name, has in of(pid).items() if available[name]}


def check_row(pid: int, parent: int, serves_connection: bool = False, is_confined: bool | None = None) -> None:
    """`is_confined` is for a process that has not reached its sandbox, or leaves that to a child."""
    keeps, has_sandbox = ROWS[kind_of(pid)]
    keeps = keeps - ({"FILES", "LOCKS"} if serves_connection else set())
    # A new process enters its sandbox last.
    expected = has_sandbox if is_confined is None else is_confined
    wait_until(lambda: (status_of(pid, "Seccomp_filters") > status_of(parent, "Seccomp_filters")) == expected, "%s is confined as its row says" % title_of(pid))
    found = holdings(pid, parent)
    assert found == {name: name in keeps for name in found}, title_of(pid)
