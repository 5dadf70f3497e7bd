"""Runs the "sh" blocks of doc/tutorial.md and doc/applications.md, each page in one shell, on free ports.

A "text" block is the expected end of the output of the block before it.  rusdctl must be next to
the server.

test/cluster/tutorial.py
"""
from __future__ import annotations

import contextlib
import os
import re
import signal
import subprocess
import tempfile

import pytest

from cluster import STEADY_MS
from node import PATIENCE, TOP, Node, check, free_ports

pytestmark = pytest.mark.slow

STEP = re.compile(r"^```sh\n(.*?)^```\n(?:\n```text\n(.*?)^```\n)?", re.M | re.S)
SEPARATOR = "END-OF-STEP\n"


def run_script(script: str, programs: str) -> str:
    """Returns the standard output of a script that must succeed and leave no files behind."""
    # The script reads the leader from one status table, which shows none during an election.
    environment = dict(os.environ, PATH=programs + ":" + os.environ["PATH"], RUSD_ELECTION_TIMEOUT=str(STEADY_MS))
    with tempfile.TemporaryDirectory(prefix="rusd-tutorial.") as directory:
        shell = subprocess.Popen(["bash", "-exc", script], cwd=directory, env=environment,
                                 stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                 stderr=subprocess.PIPE, text=True, start_new_session=True)
        try:
            with contextlib.suppress(subprocess.TimeoutExpired):
                shell.communicate(timeout=4 * PATIENCE)
        finally:
            # A failed script leaves its servers running.
            with contextlib.suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGKILL)
        output, trace = shell.communicate()
        check(shell.returncode == 0, "status %d after:\n%s" % (shell.returncode, trace[-3000:]))
        check(not os.listdir(directory), "files are left behind")
    return output


def follow(text: str, program: str) -> None:
    steps = STEP.findall(text)
    check(sum(1 for _, expected in steps if expected) == text.count("```text") > 0,
          "the expected output was not recognized")
    output = run_script(("echo " + SEPARATOR).join(commands for commands, _ in steps), os.path.dirname(program))
    for (commands, expected), actual in zip(steps, output.split(SEPARATOR), strict=True):
        check(actual.endswith(expected), "%sprinted:\n%s" % (commands, actual))


def test_follow_tutorial(program: str) -> None:
    ports = dict(zip(("12379", "12380"), free_ports(2), strict=True))
    with open(os.path.join(TOP, "doc", "tutorial.md")) as page:
        follow(re.sub("|".join(ports), lambda port: str(ports[port[0]]), page.read()), program)


def test_follow_applications(program: str, monkeypatch: pytest.MonkeyPatch) -> None:
    with Node(program) as node, open(os.path.join(TOP, "doc", "applications.md")) as page:
        monkeypatch.setenv("ETCDCTL_ENDPOINTS", node.endpoint)
        follow(page.read(), program)
