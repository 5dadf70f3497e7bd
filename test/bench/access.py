"""What it costs to be somebody, and to speak JSON: gets and puts on one node, beside etcd.

test/bench/access.py
"""
from __future__ import annotations

import argparse
import os
import statistics
import subprocess
import tempfile
from collections.abc import Iterator
from typing import Dict, List

from common import ETCD, RUNS, VALUE, fastest, found_by, load, share, show, sized
from node import Client, Node
from table import Row, alone, beside

Found = Dict[str, float]
PAIRS = 7                       # of runs with and without an audit log


def start(args: argparse.Namespace, name: str, *flags: str) -> Node:
    if name == "rusd":
        return Node(args.server, ["--log-level=error", *flags])
    return Node(args.etcd, ["--log-level=error", "--snapshot-count=100000000", *flags])


def log_in(server: Node) -> str:
    """Turns authentication on; a user with one role, which may do all that is measured.  Returns his token."""
    client = Client(server.endpoint)
    message = client.message
    everything = client.vectors.TYPES["authpb.Permission"](permType=2, key=b"key", range_end=b"kez")
    for method, request in (("UserAdd", message("AuthUserAddRequest", name="root", password="r")),
                            ("UserGrantRole", message("AuthUserGrantRoleRequest", user="root", role="root")),
                            ("RoleAdd", message("AuthRoleAddRequest", name="clients")),
                            ("RoleGrantPermission", message("AuthRoleGrantPermissionRequest", name="clients", perm=everything)),
                            ("UserAdd", message("AuthUserAddRequest", name="client", password="c")),
                            ("UserGrantRole", message("AuthUserGrantRoleRequest", user="client", role="clients")),
                            ("AuthEnable", message("AuthEnableRequest"))):
        client.call("Auth/" + method, request)
    client.log_in("client", "c")
    token: str = client.metadata[0][1]
    client.close()
    return token


def log_in_other(server: Node) -> str:
    """A second user with the same role.  Returns his token."""
    client = Client(server.endpoint)
    client.log_in("root", "r")
    client.call("Auth/UserAdd", client.message("AuthUserAddRequest", name="other", password="o"))
    client.call("Auth/UserGrantRole", client.message("AuthUserGrantRoleRequest", user="other", role="clients"))
    client.log_in("other", "o")
    token: str = client.metadata[0][1]
    client.close()
    return token


def audited(args: argparse.Namespace) -> Iterator[Row]:
    """Gets and puts with every line of the audit log, beside the same without it.  Both take turns, so what else the machine does meets both of a pair."""
    with tempfile.TemporaryDirectory(prefix="rusd-audit.") as directory, Node(args.server, ["--log-level=error"]) as free, \
            Node(args.server, ["--log-level=error", "--audit-log=%s/audit.log" % directory, "--audit-log-kinds=read,write",
                               '--audit-log-rotation-config-json={"maxbackups": 1}']) as told:
        for server in (free, told):
            load(args, server, "fill", c=4, m=50)
        for mode, count, goal in (("get", 200000, None), ("put", 200000, 0.9)):
            found: Dict[str, List[Found]] = {"without": [], "with": []}
            for _ in range(PAIRS):
                for name, server in (("without", free), ("with", told)):
                    found[name].append(load(args, server, mode, c=10, m=100, n=sized(args, count)))
            top = {name: fastest(runs) for name, runs in found.items()}
            print("%s, audited, 10 connections x 100 streams, %d bytes:" % (mode, VALUE))
            for name, best in top.items():
                show(name, best)
            parts = sorted(logged["rate"] / other["rate"] for logged, other in zip(found["with"], found["without"]))
            print("    the rate with the log, as a part of that without: " + " ".join("%.2f" % part for part in parts))
            yield alone("%ss a second with an audit log, part of those without" % mode, statistics.median(parts), least=goal)


def users(args: argparse.Namespace) -> Iterator[Row]:
    """Anybody and a user take turns, on two nodes of each server: what is measured beside each other is worth more than what follows."""
    results: Dict[str, Dict[str, List[Found]]] = {}
    for name in ("rusd", ETCD):
        with start(args, name) as free, start(args, name) as guarded:
            for server in (free, guarded):
                load(args, server, "fill", c=4, m=50)
            token = log_in(guarded)
            for mode, count in (("get", 400000), ("put", 200000)):
                found = results.setdefault("%s %s" % (name, mode), {"anybody": [], "a user": []})
                for _ in range(RUNS):
                    found["anybody"].append(load(args, free, mode, c=10, m=100, n=share(args, name, count)))
                    found["a user"].append(load(args, guarded, mode, c=10, m=100, n=share(args, name, count), t=token))
    print("users, 10 connections x 100 streams, %d bytes:" % VALUE)
    parts: Dict[str, float] = {}
    for title, found in results.items():
        top = {who: fastest(runs) for who, runs in found.items()}
        for who, best in top.items():
            show("%s, %s" % (title, who), best)
        parts[title] = top["a user"]["rate"] / top["anybody"]["rate"]
    for mode in ("get", "put"):
        yield alone("%ss a second with a token, part of those without users" % mode, parts["rusd " + mode], parts["%s %s" % (ETCD, mode)], least=0.9)


def json_run(args: argparse.Namespace, server: Node, mode: str, requests: int) -> Found:
    program = os.path.join(os.path.dirname(args.load), "json")
    before = server.cpu()
    done = subprocess.run([program, str(server.client), mode, "-c", "20", "-n", str(requests), "-v", str(VALUE)], capture_output=True, text=True)
    found = found_by(mode, done.returncode, done.stdout, done.stderr)
    return dict(found, cpu_us=(server.cpu() - before) * 1e6 / requests)


def json(args: argparse.Namespace) -> Iterator[Row]:
    servers = {name: start(args, name) for name in ("rusd", ETCD)}
    results: Dict[str, Dict[str, List[Found]]] = {"get": {}, "put": {}}
    with servers["rusd"], servers[ETCD]:
        for server in servers.values():
            load(args, server, "fill", c=4, m=50)
        for mode, runs in results.items():
            for _ in range(RUNS):
                for name, server in servers.items():
                    runs.setdefault(name, []).append(json_run(args, server, mode, share(args, name, 100000)))
    print("JSON gateway, 20 connections, %d bytes:" % VALUE)
    for mode, runs in results.items():
        top = {name: fastest(found) for name, found in runs.items()}
        for name, best in top.items():
            print("    %-12s %9.0f %ss/s   mean %8.1f us   server cpu %6.2f us" % (name, best["rate"], mode, best["mean_us"], best["cpu_us"]))
        yield beside("%ss a second by JSON" % mode, top["rusd"]["rate"], top[ETCD]["rate"], least=5)
