"""A control group for servers, of version 1 or 2: what memory they use, and how much of it and of the cores they may use.

    with Group("name") as group, Grouped(group, program, flags) as server: ...      all its processes are in the group

test/lib/group.py
"""
from __future__ import annotations

import contextlib
import itertools
import os
import re
from typing import Any, Optional

from node import Node, check, wait_until

SERIAL = itertools.count()      # a group that one test could not remove must not make the next test in this process skip


class Group:
    """path is None where no group can be made, which needs root.  Then servers run outside, and nothing is measured."""

    def __init__(self, name: str) -> None:
        with open("/proc/self/cgroup") as f:
            self.old = any("memory" in line.split(":")[1].split(",") for line in f)
        self.usage, self.most = ("memory.usage_in_bytes", "memory.limit_in_bytes") if self.old else ("memory.current", "memory.max")
        name = "rusd-%s.%d.%d" % (name, os.getpid(), next(SERIAL))
        self.path: Optional[str] = "/sys/fs/cgroup%s/%s" % ("/memory" if self.old else "", name)
        self.cores = "/sys/fs/cgroup/cpu/" + name      # version 1 has a tree of groups for each kind of limit
        self.blkio = "/sys/fs/cgroup/blkio/" + name
        self.cpuacct = "/sys/fs/cgroup/cpuacct/" + name
        try:
            os.mkdir(self.path)
        except OSError:
            self.path = None
            return
        if not os.path.exists(os.path.join(self.path, self.most)):      # nobody has enabled it for this part of the tree
            self.remove()
            self.path = None

    def __enter__(self) -> Group:
        return self

    def __exit__(self, *_: object) -> None:
        self.remove()

    def limit_cores(self, part: float) -> bool:
        """From now on the servers in the group get so much of a core together.  False: no group here can do that."""
        period = 100000                             # microseconds, as the kernel has it if nobody says anything else
        if self.path is None:
            return False
        name, text = ("cpu.cfs_quota_us", "%d") if self.old else ("cpu.max", "%%d %d" % period)
        place = self.cores if self.old else self.path
        try:
            os.makedirs(place, exist_ok=True)
            with open(os.path.join(place, name), "r+") as f:
                f.write(text % (part * period))
        except OSError:
            return False
        for pid in self.read("cgroup.procs").split() if self.old else []:
            with contextlib.suppress(ProcessLookupError), open(os.path.join(place, "cgroup.procs"), "w") as f:
                f.write(pid)                        # of a backend, it may have ended
        return True

    def throttled_periods(self) -> int:
        with open(os.path.join(self.cores if self.old else self.path, "cpu.stat")) as f:
            return int(dict(map(str.split, f))["nr_throttled"])

    def count_cpu(self) -> None:
        """Enables cpu_seconds().  It must precede wrapper()."""
        if self.old:
            os.makedirs(self.cpuacct, exist_ok=True)

    def cpu_seconds(self) -> float:
        """Includes processes that have exited, and is not rounded to clock ticks."""
        if not self.old:
            return int(dict(map(str.split, self.read("cpu.stat").splitlines()))["usage_usec"]) / 1e6
        with open(os.path.join(self.cpuacct, "cpuacct.usage")) as f:
            return int(f.read()) / 1e9

    def threads(self) -> list[int]:
        return [int(word) for word in self.read("tasks" if self.old else "cgroup.threads").split()]

    def limit_iops(self, volume: str, writes: int) -> None:
        self.throttle(volume, "write_iops", "wiops", writes)

    def limit_read_rate(self, volume: str, rate: int) -> None:
        self.throttle(volume, "read_bps", "rbps", rate)

    def throttle(self, volume: str, old_name: str, key: str, limit: int) -> None:
        """Sets a limit per second for the device of this directory.  With version 1, the first call must precede wrapper()."""
        device = os.stat(volume).st_dev
        place, name, text = (self.blkio, "blkio.throttle.%s_device" % old_name, "%d:%d %d") if self.old else (self.path, "io.max", "%%d:%%d %s=%%d" % key)
        os.makedirs(place, exist_ok=True)
        with open(os.path.join(place, name), "r+") as f:
            f.write(text % (os.major(device), os.minor(device), limit))

    def wrapper(self) -> list[str]:
        """Returns a command that executes its arguments in the group."""
        places = [self.path, *filter(os.path.exists, (self.blkio, self.cpuacct))]
        return [word for place in places for word in ("/bin/sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', place)]

    def read(self, name: str) -> str:
        with open(os.path.join(self.path or "", name)) as f:
            return f.read()

    def limit(self, size: int) -> None:
        with open(os.path.join(self.path or "", self.most), "w") as f:
            f.write(str(size))

    def used(self) -> int:
        return 0 if self.path is None else int(self.read(self.usage))

    def without_files(self) -> int:
        """Returns the memory that the kernel could not take back: all but its cache of files.  Shared memory counts as such a cache there, and not here."""
        if self.path is None:
            return 0
        stat = dict(line.split() for line in self.read("memory.stat").splitlines())
        files, shared = ("total_cache", "total_shmem") if self.old else ("file", "shmem")
        return self.used() - int(stat[files]) + int(stat[shared])

    def count_sockets(self) -> None:
        """Version 1 accounts for socket buffers only once they have a limit."""
        with contextlib.suppress(OSError), open(os.path.join(self.path or "", "memory.kmem.tcp.limit_in_bytes"), "r+") as f:
            f.write(str(1 << 40))

    def unreclaimable(self) -> tuple[int, int]:
        """Returns anonymous, shared, kernel and socket memory in total, and socket memory alone."""
        stat = {name: int(value) for name, value in map(str.split, self.read("memory.stat").splitlines())}
        if not self.old:
            return sum(stat.get(name, 0) for name in ("anon", "shmem", "kernel", "sock")), stat["sock"]
        kernel, sockets = (int(self.read("memory.%s.usage_in_bytes" % name)) for name in ("kmem", "kmem.tcp"))
        return stat["rss"] + stat["shmem"] + kernel + sockets, sockets

    def working_set(self) -> int:
        """As the kubelet reports it: all memory except the inactive page cache."""
        stat = dict(map(str.split, self.read("memory.stat").splitlines()))
        return self.used() - int(stat["total_inactive_file" if self.old else "inactive_file"])

    def oom_kills(self) -> int:
        return int(re.findall(r"^oom_kill (\d+)", self.read("memory.oom_control" if self.old else "memory.events"), re.M)[0])

    def remove(self) -> None:
        if self.path is not None:
            wait_until(self.try_remove, "the control group is empty")

    def try_remove(self) -> bool:
        try:
            for place in (self.cores, self.blkio, self.cpuacct, self.path or ""):
                if os.path.exists(place):
                    os.rmdir(place)
        except OSError:
            return False
        return True


class Grouped(Node):
    """A server whose processes are in a group."""

    def __init__(self, group: Group, *arguments: Any, **named: Any) -> None:
        self.group = group
        super().__init__(*arguments, **named)

    def argv(self) -> list[str]:
        if self.group.path is None:
            return super().argv()
        return [*self.group.wrapper(), *super().argv()]

    def bound(self) -> int:
        """Returns how much memory the server says that it can use at most."""
        found = [int(bytes.group(1)) for line in self.log() for bytes in [re.search(r'"bound-bytes":(\d+)', line)] if bytes]
        check(found, "the log does not name the bound of memory")
        return found[-1]
