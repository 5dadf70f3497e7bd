"""A crashing process logs a backtrace, and still dies by its signal.  TAP.

    backtraces.py build/gcc/rusd

test/cluster/backtraces.py
"""
from __future__ import annotations

import contextlib
import json
import os
import re
import signal
import subprocess
import sys

from node import DEDICATED, Client, Node, alive, check, wait_until


def crash(program: str, kind: str, number: int, function: str) -> None:
    environment = {**DEDICATED, "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":handle_segv=0:handle_abort=0"}
    with Node(program, ["--log-level", "fatal"], environment) as node:
        wait_until(lambda: not node.of_kind("backend"), "the health check's backend exits")
        with contextlib.closing(Client(node.endpoint)) as client:
            client.put(b"key", b"value")
            pid = node.pid if kind == "postmaster" else node.of_kind(kind)[0]
            os.kill(pid, number)
            wait_until(lambda: not alive(pid), "the process dies")
        events = [json.loads(line) for line in node.log() if "process crashed" in line]
        check([(e["pid"], e["signal"]) for e in events] == [(pid, number)], "logged: %s" % events)
        frames = dict(re.findall(r"(\w+) \(rusd\+(0x\w+)\)", events[0]["stacktrace"]))
        check(function in frames, "frames: %s" % frames)
        source = subprocess.check_output(["addr2line", "-fie", program, frames[function]], text=True)
        check(function in source.split(), "addr2line reports " + source)
        if kind == "postmaster":
            check(node.wait() == -number, "exit status %d" % node.wait())
        node.stop()
        os.remove(node.logfile)  # the harness fails on any crash that it finds there


def main() -> None:
    tap = Tap()
    tap.run("a sandboxed backend", crash, sys.argv[1], "backend", signal.SIGSEGV, "session_main")
    tap.run("an essential process", crash, sys.argv[1], "applier", signal.SIGABRT, "applier_main")
    tap.run("the postmaster", crash, sys.argv[1], "postmaster", signal.SIGSEGV, "postmaster_main")
    tap.end()
