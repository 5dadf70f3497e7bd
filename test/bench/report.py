#!/usr/bin/env python3
"""Runs the published benchmarks, and writes the tables and chart of doc/reference/benchmarks.md and the figures of the README.

test/bench/report.py
"""
from __future__ import annotations

import argparse
import json
import os
import platform
import re
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import islice
from pathlib import Path
from typing import Any

import common                          # noqa: F401 - puts test/lib on the path
import corpus
import crowd
import distant
import elections
import everyday
import history
import large
import locking
import neighbours
import overload
import overtls
import page
import rival
import scale
import scaling
import short
import single
import table
import three
import watching
from node import POOLED, TOP, check, problems

Part = Callable[[argparse.Namespace], Iterator[table.Row]]


def shortened(part: Part, divisor: int) -> Part:
    return lambda args: part(argparse.Namespace(**{**vars(args), "divide": args.divide * divisor}))


def together(*parts: Part) -> Part:
    """Runs parts at the same time.  They must measure only sizes, never times."""
    def run(args: argparse.Namespace) -> Iterator[table.Row]:
        with ThreadPoolExecutor(len(parts)) as pool:
            for rows in pool.map(lambda part: list(part(args)), parts):
                yield from rows
    return run


def handshakes(args: argparse.Namespace) -> Iterator[table.Row]:
    with overtls.Rivals(args) as rivals:
        yield rivals.compare("connect", "handshakes per second", 1, 400, a=1, A=1)
    with overtls.Rivals(args, environment=POOLED) as rivals:
        yield rivals.compare("connect", "handshakes per second, pooled", 1, 400, a=1, A=1)


def cluster_puts(args: argparse.Namespace) -> Iterator[table.Row]:
    with three.Rivals(args) as rivals:
        yield from three.compare_rates(rivals, "put", "leader", 8.0, 60000)


PARTS: dict[str, Part] = {
    "everyday": everyday.everyday,
    "scale-1x": scale.small,
    "scale-10x": scale.large,
    "cluster-put": cluster_puts,
    "latency": shortened(single.latency, 5),
    "failover": shortened(elections.failover, 8),
    "fanout": lambda args: islice(watching.fanout(args), 1),
    "quota": together(history.values, history.key_lengths, history.other_shapes),
    "corpus-quota": corpus.quota,
    "corpus-cpu": corpus.cpu,
    "written": large.written,
    "scaling": scaling.scaling,
    "idle-connections": scaling.idle_connections,
    "handshakes": handshakes,
    "clients": shortened(lambda args: crowd.crowd(args, idle=1), 2),        # the page omits the idle CPU time
    "short": shortened(short.short, 2),
    "neighbours": shortened(neighbours.published, 3),
    "distant": distant.distant,
    "locks": shortened(lambda args: locking.handoffs(args, rounds=1), 4),
    "overload": overload.overload,
}


def output(*command: str) -> str:
    return subprocess.check_output(command, text=True, env={**os.environ, "LC_ALL": "C"})


def fields(*command: str) -> dict[str, str]:
    return dict(re.findall(r"^\s*([^:\n]+): +(.*)$", output(*command), re.M))


def describe(args: argparse.Namespace) -> dict[str, str]:
    """Checks the programs, and returns the setup table of the page."""
    ours, etcd = (fields(program, "--version") for program in (args.server, args.etcd))
    if "rusd Version" in etcd or etcd["etcd Version"] != rival.BUILT:
        sys.exit("the report needs etcd %s: install Go, or give its path with --etcd" % rival.BUILT)
    cpu = fields("lscpu")
    return {"Date": time.strftime("%Y-%m-%d", time.gmtime()),
            "CPU": "%s, %d %scores" % (cpu["Model name"], len(os.sched_getaffinity(0)), "virtual " if "Hypervisor vendor" in cpu else ""),
            "Memory": "%.0f GiB" % (os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30),
            "Kernel": "Linux %s, %s" % (platform.release().partition("-")[0], platform.machine()),
            "File system": output("df", "--output=fstype", tempfile.gettempdir()).split()[-1],
            "rusd": "%s, %s, `%s`, OpenSSL %s" % (ours["rusd Version"], ours["Compiler"], args.cflags, ours["OpenSSL"]),
            "etcd": "%s, %s" % (etcd["etcd Version"], etcd["Go Version"]),
            "Default workload": "One member, {:,} keys of 16 bytes, {}-byte values, 10 connections with 100 requests in flight each".format(common.KEYS, common.VALUE),
            "Command": "`make bench-report%s`%s" % (' BENCH="--divide %d"' % args.divide if args.divide > 1 else "", " as root" if os.geteuid() == 0 else "")}


def save(results: dict[str, Any], path: Path) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    temporary = path.with_suffix(".new")
    temporary.write_text(json.dumps(results, indent=1) + "\n")
    temporary.replace(path)


def measure(args: argparse.Namespace, path: Path) -> None:
    args.etcd, _ = rival.find_etcd(args.etcd)
    results = {"setup": describe(args), "parts": {}, "goals": {}}
    if args.resume:
        saved = json.loads(path.read_text())
        if saved["setup"] != results["setup"]:
            sys.exit("cannot resume: the date, machine or versions differ from those in %s" % path)
        results = saved
    for name in args.redo:
        results["parts"].pop(name, None)
    save(results, path)
    for name in args.only or PARTS:
        if name in results["parts"]:
            continue
        began = time.monotonic()
        problems.clear()
        try:
            rows = list(PARTS[name](args))
            check(not problems, "; ".join(problems))
        except Exception:                           # keep measuring; main() fails on the missing part
            traceback.print_exc()
            continue
        results["parts"][name] = [(row.what, row.rusd, row.etcd) for row in rows]
        results["goals"][name] = [row.goal for row in rows]
        save(results, path)
        table.show([(name, row) for row in rows])
        print("%s took %.0f s\n" % (name, time.monotonic() - began), flush=True)


def options() -> argparse.Namespace:
    p = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    p.add_argument("--server", help="rusd")
    p.add_argument("--cflags", default="unknown flags", help="the flags that it was compiled with")
    p.add_argument("--load", type=os.path.abspath, help="the load generator")
    p.add_argument("--etcd", help="etcd %s (default: build it)" % rival.BUILT)
    p.add_argument("--divide", type=int, default=1, metavar="N", help="smoke test: do 1/N of the work, and write only under build/")
    p.add_argument("--only", nargs="+", default=[], choices=page.SEPARATE, metavar="PART", help="measure and publish only these parts: %(choices)s")
    mode = p.add_mutually_exclusive_group()
    mode.add_argument("--resume", action="store_true", help="run only the parts that have no saved results")
    mode.add_argument("--redo", nargs="+", default=[], choices=PARTS, metavar="PART", help="discard the saved results of these parts, then resume: %(choices)s")
    mode.add_argument("--render", action="store_true", help="write the page from saved results without measuring")
    p.set_defaults(rival_part=4)
    args = p.parse_args()
    args.resume |= bool(args.redo)
    if args.divide < 1:
        p.error("--divide must be at least 1")
    if os.environ.get(overload.SELECTION):
        p.error("%s would leave the table incomplete: use it with make bench" % overload.SELECTION)
    if os.environ.get(everyday.LENGTH):
        p.error("%s would contradict the page: use it with make bench" % everyday.LENGTH)
    for name in () if args.render else ("server", "load"):
        if not os.access(getattr(args, name) or "", os.X_OK):
            p.error("--%s must name an executable" % name)
    return args


def main() -> None:
    args = options()
    is_smoke = args.divide > 1
    path = Path(TOP, "build", "bench-smoke" if is_smoke else "bench-report", "only.json" if args.only else "results.json")
    if (args.render or args.resume) and not path.exists():
        sys.exit("no saved results in %s" % path)
    if not args.render:
        measure(args, path)
    results = json.loads(path.read_text())
    missing = [name for name in args.only or PARTS if name not in results["parts"]]
    if missing:
        sys.exit("the page is unchanged, because these parts failed or did not run (see --resume): " + " ".join(missing))
    files = page.render_only(results, Path(TOP), args.only) if args.only else page.render(results, Path(TOP))
    for name, text in files.items():
        target = Path(path.parent if is_smoke else TOP, name)
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_text(text, "utf-8")
        print("wrote %s" % target)


if __name__ == "__main__":
    main()
