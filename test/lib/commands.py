"""Runs rusdctl, rusd --check-config and the manual's shell scripts.

test/lib/commands.py
"""
from __future__ import annotations

import contextlib
import os
import re
import signal
import subprocess
import tempfile

from cluster import STEADY_MS
from node import PATIENCE, Node, check

STEP = re.compile(r"^```sh\n(.*?)^```\n(?:\n```text\n(.*?)^```\n)?", re.M | re.S)
SEPARATOR = "END-OF-STEP\n"


def run(ctl: str, node: Node, *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([ctl, "--endpoints", node.endpoint, *words], capture_output=True, text=True)


def told(ctl: str, node: Node, *words: str) -> str:
    done = run(ctl, node, *words)
    check(done.returncode == 0, "%s: %s" % (" ".join(words), done.stderr))
    return done.stdout


def check_config(argv, **variables):
    return subprocess.run([argv[0], "--check-config", *[word for word in argv[1:] if word != "--check-config=false"]], env={**os.environ, **variables},
                          stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=PATIENCE)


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
