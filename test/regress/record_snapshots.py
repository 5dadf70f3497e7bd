#!/usr/bin/env python3
"""Records the data of an etcd version for snapshots.py (snapshots/README).

test/regress/record_snapshots.py
"""
from __future__ import annotations

import argparse
import gzip
import os
import signal
import sys
import tempfile
from typing import Iterable

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from content import ROOT, change, fill, questions, run, told
from node import Node, free_ports, wait_until

HERE = os.path.dirname(os.path.abspath(__file__))
KEPT = os.path.join(HERE, "snapshots")
FORMS = ("simple", "json", "fields")
# Passwords that cost little: each question has to show one.
CHEAP = ["--bcrypt-cost=4"]


def write_lines(name: str, lines: "Iterable[str]") -> None:
    with open(os.path.join(KEPT, name + ".txt"), "w", encoding="utf-8") as out:
        out.write("\n".join(lines) + "\n")


def record_file(ctl: str, tools: str, newer: str, name: str) -> None:
    etcd, etcdutl = (os.path.join(tools, program) for program in ("etcd", "etcdutl"))
    with tempfile.TemporaryDirectory() as folder:
        saved = os.path.join(folder, "saved.db")
        with Node(etcd, CHEAP) as node:
            fill(ctl, node)
            told(ctl, "--endpoints", node.endpoint, *ROOT, "snapshot", "save", saved)
        ports = free_ports(2)
        peer = "http://127.0.0.1:%d" % ports[1]
        lines = [told(os.path.join(newer, "etcdutl"), "snapshot", "status", saved, "-w", form).strip() for form in FORMS]
        told(etcdutl, "snapshot", "restore", saved, "--data-dir", os.path.join(folder, "data"), "--initial-cluster", "default=" + peer,
             "--initial-advertise-peer-urls", peer)
        with Node(etcd, directory=folder, ports=ports) as node:
            lines += questions(ctl, node)
        with open(saved, "rb") as file, open(os.path.join(KEPT, name + ".db.gz"), "wb") as out:
            out.write(gzip.compress(file.read(), mtime=0))
        write_lines(name, lines)


def record_killed(ctl: str, tools: str, newer: str, name: str) -> None:
    """The member writes its database when a snapshot asks for that, and not again before it is killed."""
    with Node(os.path.join(tools, "etcd"), CHEAP + ["--backend-batch-interval=1h", "--backend-batch-limit=1000000"]) as node:
        fill(ctl, node)
        told(ctl, "--endpoints", node.endpoint, *ROOT, "snapshot", "save", os.path.join(node.directory, "saved.db"))
        change(ctl, node)
        node.stop(signal.SIGKILL)
        # Files of the log are made long before they are filled.
        told("tar", "-C", node.data, "--sparse", "--hole-detection=raw", "--exclude=*.tmp", "--owner=0", "--group=0", "-cJf",
             os.path.join(KEPT, name + "-killed.tar.xz"), "member")
        node.program, node.flags = os.path.join(newer, "etcd"), CHEAP
        # Older versions do not tell that only an alarm makes them unhealthy.
        node.launch()
        wait_until(lambda: run(ctl, "--endpoints", node.endpoint, *ROOT, "get", "k").returncode == 0, "it serves again", every=0.1)
        write_lines(name + "-killed", questions(ctl, node))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("name", help="such as etcd-3.5")
    parser.add_argument("--ctl", required=True)
    parser.add_argument("--tools", required=True, help="the directory with etcd and etcdutl")
    parser.add_argument("--newer", help="another directory: its etcdutl reports the status of the file, and its etcd serves the killed member's data")
    parser.add_argument("--only", choices=("file", "killed"), default="")
    args = parser.parse_args()
    for record in (record_file, record_killed):
        if args.only in record.__name__:
            record(os.path.abspath(args.ctl), args.tools, args.newer or args.tools, args.name)
