"""Clients that others wrote, against rusd and against a real etcd: what they print may differ in ids only.

etcdctl (Debian's etcd-client) runs etcdctl.script, python3-etcd3 runs etcd3_script.py.

test/clients/clients.py
"""
from __future__ import annotations

import argparse
import difflib
import os
import re
import subprocess
from collections.abc import Callable

import pytest

import transcripts
from node import DEBIAN_PYTHON, PATIENCE, Failure, Node, check, missing

pytestmark = [pytest.mark.manual, pytest.mark.clients]

HERE = os.path.dirname(os.path.abspath(__file__))


def through_etcdctl(server: str, etcdctl: str) -> str:
    """The script's output; the ids have names, and etcdctl's own log lines, which bear times and addresses of its memory, are left out."""
    with open(os.path.join(HERE, "etcdctl.script")) as f:
        text = f.read()
    out = transcripts.run_script(text, argparse.Namespace(server=server, ctl=etcdctl), None)
    return re.sub(r'^! \{"level":"warn".*\n', "", out, flags=re.M)


def through_python(server: str) -> str:
    with Node(server) as node:
        done = subprocess.run([DEBIAN_PYTHON, os.path.join(HERE, "etcd3_script.py"), str(node.client)], capture_output=True, text=True, timeout=2 * PATIENCE)
        return done.stdout + done.stderr + "status %d\n" % done.returncode


def compare(run: Callable[..., str], etcd: str, server: str, *more: str) -> None:
    real, ours = run(etcd, *more), run(server, *more)
    check(len(real.splitlines()) > 30, "the client did not get far with etcd:\n" + real)
    if real != ours:
        raise Failure("".join(difflib.unified_diff(real.splitlines(True), ours.splitlines(True), "etcd", "rusd", n=2)))
    print("# %d lines, the same" % len(real.splitlines()))


def test_etcdctl(etcd, server, etcdctl):
    compare(through_etcdctl, etcd, server, etcdctl)


def test_python3_etcd3(etcd, server):
    if subprocess.call([DEBIAN_PYTHON, "-c", "import etcd3"]) != 0:
        missing("python3-etcd3")
    compare(through_python, etcd, server)
