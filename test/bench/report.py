#!/usr/bin/python3
"""Runs the published benchmarks, and writes the tables and the chart of doc/benchmarks.md.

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
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import common                          # noqa: F401 - puts test/lib on the path
import crowd
import elections
import history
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
import verification
import watching
from node import POOLED, TOP, check, problems

PAGE = Path(TOP, "doc", "benchmarks.md")


def changed(args: argparse.Namespace, **values: Any) -> argparse.Namespace:
    return argparse.Namespace(**{**vars(args), **values})


def handshakes(args: argparse.Namespace) -> Iterator[table.Row]:
    with overtls.Rivals(args) as rivals:
        yield rivals.compare("connect", "handshakes per second", 1, 1000, a=1, A=1)
    with overtls.Rivals(args, environment=POOLED) as rivals:
        yield rivals.compare("connect", "handshakes per second, pooled", 1, 1000, a=1, A=1)


def cluster_puts(args: argparse.Namespace) -> Iterator[table.Row]:
    with three.Rivals(args) as rivals:
        yield from three.compare_rates(rivals, "put", "leader", 8.0, 100000)


PARTS = {"scale-1x": scale.small, "scale-10x": scale.large, "cluster-put": cluster_puts,
         "latency": lambda args: single.latency(changed(args, divide=args.divide * 2)),
         "failover": lambda args: elections.failover(changed(args, divide=args.divide * 4)),
         "fanout": watching.fanout, "quota": history.quota, "scaling": scaling.scaling, "handshakes": handshakes,
         "clients": crowd.crowd, "overload": overload.overload, "short": short.short,
         "verification": lambda args: verification.verification(changed(args, etcd=args.baseline))}


def output(*command: str) -> str:
    return subprocess.check_output(command, text=True, env={**os.environ, "LC_ALL": "C"})


def fields(*command: str) -> dict[str, str]:
    return dict(re.findall(r"^\s*([^:\n]+): +(.*)$", output(*command), re.M))


def describe(args: argparse.Namespace) -> dict[str, str]:
    """Checks the programs, and returns the setup table of the page."""
    ours, etcd = (fields(program, "--version") for program in (args.server, args.etcd))
    if "rusd Version" in etcd or etcd["etcd Version"] != rival.BUILT:
        sys.exit("the report needs etcd %s: install Go, or give its path with --etcd" % rival.BUILT)
    if not args.only and "rusd Version" not in fields(args.baseline, "--version"):
        sys.exit("--baseline must be rusd 0.11.0")
    cpu = fields("lscpu")
    return {"Date": time.strftime("%Y-%m-%d", time.gmtime()),
            "CPU": "%s, %d %scores" % (cpu["Model name"], len(os.sched_getaffinity(0)), "virtual " if "Hypervisor vendor" in cpu else ""),
            "Memory": "%.0f GiB" % (os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30),
            "Kernel": "Linux %s, %s" % (platform.release().partition("-")[0], platform.machine()),
            "File system": output("df", "--output=fstype", tempfile.gettempdir()).split()[-1],
            "rusd": "%s, %s, `%s`" % (ours["rusd Version"], ours["Compiler"], args.cflags),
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
    results = {"setup": describe(args), "parts": {}}
    if args.resume:
        saved = json.loads(path.read_text())
        if saved["setup"] != results["setup"]:
            sys.exit("cannot resume: the date, machine or versions differ from those in %s" % path)
        results = saved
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
        save(results, path)
        table.show([(name, row) for row in rows])
        print("%s took %.0f s\n" % (name, time.monotonic() - began), flush=True)


def options() -> argparse.Namespace:
    p = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    p.add_argument("--server", help="rusd")
    p.add_argument("--cflags", default="unknown flags", help="the flags that it was compiled with")
    p.add_argument("--load", type=os.path.abspath, help="the load generator")
    p.add_argument("--baseline", help="rusd 0.11.0, for the cost of page verification")
    p.add_argument("--etcd", help="etcd %s (default: build it)" % rival.BUILT)
    p.add_argument("--divide", type=int, default=1, metavar="N", help="smoke test: do 1/N of the work, and write only under build/")
    p.add_argument("--only", nargs="+", choices=page.SEPARATE, help="run only these parts, and leave the other tables unchanged")
    mode = p.add_mutually_exclusive_group()
    mode.add_argument("--resume", action="store_true", help="run only the parts that have no saved results")
    mode.add_argument("--render", action="store_true", help="write the page from saved results without measuring")
    p.set_defaults(rival_part=4)
    args = p.parse_args()
    if args.divide < 1:
        p.error("--divide must be at least 1")
    if os.environ.get(overload.SELECTION):
        p.error("%s would leave the table incomplete: use it with make bench" % overload.SELECTION)
    for name in () if args.render else ("server", "load") if args.only else ("server", "load", "baseline"):
        if not os.access(getattr(args, name) or "", os.X_OK):
            p.error("--%s must name an executable" % name)
    return args


def main() -> None:
    args = options()
    is_smoke = args.divide > 1
    path = Path(TOP, "build", "bench-smoke" if is_smoke else "bench-report", "-".join(["results", *sorted(args.only or ())]) + ".json")
    if (args.render or args.resume) and not path.exists():
        sys.exit("no saved results in %s" % path)
    if not args.render:
        measure(args, path)
    results = json.loads(path.read_text())
    missing = [name for name in args.only or PARTS if name not in results["parts"]]
    if missing:
        sys.exit("the page is unchanged, because these parts failed or did not run (see --resume): " + " ".join(missing))
    directory = path.parent if is_smoke else PAGE.parent
    print("wrote " + " and ".join(map(str, page.render(results, PAGE, directory))))


if __name__ == "__main__":
    main()
