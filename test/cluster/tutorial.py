"""Runs the "sh" blocks of doc/tutorial.md and doc/applications.md, each page in one shell, on free ports.

A "text" block is the expected end of the output of the block before it.  rusdctl must be next to
the server.

test/cluster/tutorial.py
"""
from __future__ import annotations

import os
import re

import pytest

from commands import SEPARATOR, STEP, run_script
from node import TOP, Node, check, free_ports

pytestmark = pytest.mark.slow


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
