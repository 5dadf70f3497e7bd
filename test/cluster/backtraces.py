"""A crashing process logs a backtrace, and still dies by its signal.

test/cluster/backtraces.py
"""
from __future__ import annotations

import contextlib
import json
import os
import re
import signal
import subprocess

import pytest

from node import DEDICATED, Client, Node, alive, check, wait_until

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("kind, number, function", [
    pytest.param("backend", signal.SIGSEGV, "session_main", id="backend", marks=pytest.mark.smoke),
    pytest.param("applier", signal.SIGABRT, "applier_main", id="applier"),
    pytest.param("postmaster", signal.SIGSEGV, "postmaster_main", id="postmaster")])
def test_crash(program: str, kind: str, number: int, function: str) -> None:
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
