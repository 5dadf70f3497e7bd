#!/usr/bin/env python3
"""Runs rusd and etcd through a matrix of lasting faults.  Fails if rusd does not serve in a cell in which etcd does.  Needs root.

test/bench/degraded.py
"""
from __future__ import annotations

import argparse
import concurrent.futures
import fnmatch
import json
import os
import shutil
import subprocess
import sys
import tempfile
import threading
from pathlib import Path
from typing import Any, Optional

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "lib"))

import alone
import page
import rival
from degradations import FAULTS
from node import TOP

SERVERS = ("rusd", "etcd")
PLACES = ("leader", "follower", "all")
EVENTS = {"steady": "No kill", "kill": "Leader killed"}
CELLS = ["-".join((fault, place, event)) for place in PLACES for event in EVENTS for fault in FAULTS if fault != "none" or place == "all"]
JOBS_PER_CORE = 7
START_SPREAD = 60               # seconds over which the jobs start, because a start takes the most CPU time
LAG_MAX = 0.5                   # seconds; a longer scheduling delay may cause an election by itself

Result = Optional[dict[str, Any]]       # None: not run, or not completed


def saved(output: Path, cell: str, server: str) -> Result:
    path = output / cell / server / "result.json"
    return json.loads(path.read_text()) if path.exists() else None


def described(result: Result) -> str:
    if result is None:
        return "no result: see run.log"
    text = "outage %(outage)4.1f s, %(puts)3d puts, %(elections)2d elections, %(leases)d leases lost, %(watches)d watches ended" % result
    warning = " (machine overloaded: %.1f s late)" % result["lag"] if result["lag"] > LAG_MAX else ""
    return "%-6s  %s%s" % ("serves" if result["serves"] else "DOWN", text, warning)


def run(output: Path, cell: str, server: str, program: str) -> None:
    directory = output / cell / server
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    with open(directory / "run.log", "w") as log, tempfile.TemporaryDirectory(prefix="rusd-degraded.") as data:
        subprocess.run([program, "--version"], stdout=log, check=True)
        subprocess.run([*alone.COMMAND, sys.executable, HERE / "availability.py", program, cell, directory],
                       env=dict(os.environ, TMPDIR=data, PYTHONPATH=str(HERE.parent / "lib")), stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    print("%-26s %s  %s\n" % (cell, server, described(saved(output, cell, server))), end="", flush=True)


def run_all(output: Path, cells: list[str], programs: dict[str, str], jobs: int) -> None:
    free, runs = threading.Semaphore(jobs), []
    with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
        for cell in cells:
            for server, program in programs.items():
                free.acquire()
                runs.append(pool.submit(run, output, cell, server, program))
                runs[-1].add_done_callback(lambda _: free.release())
                concurrent.futures.wait(runs[-1:], START_SPREAD / jobs)
    for each in runs:
        each.result()


def failure(results: dict[str, Result], servers: list[str]) -> str | None:
    """Returns why a cell fails.  The result of a server that was not selected comes from an earlier run."""
    for server in servers:
        if results[server] is None:
            return "no result for " + server
    if "rusd" not in servers:
        return None
    ours, other = results["rusd"], results["etcd"]
    if ours["crashes"]:
        return ours["crashes"][0]
    if ours["serves"] or (other and not other["serves"]):
        return None
    return "rusd does not serve, " + ("but etcd does" if other else "and there is no result for etcd")


def outages(results: dict[str, Result]) -> str:
    ours, other = ("?" if not result else "%.1f" % result["outage"] if result["serves"] else "down" for result in results.values())
    is_worse = "?" not in (ours, other) and other != "down" and (ours == "down" or float(ours) > float(other))
    return ("**%s**/%s" if is_worse else "%s/%s") % (ours, other)


def totals(cells: list[dict[str, Result]], count: str) -> str:
    return "/".join(str(sum(cell[server][count] for cell in cells)) if all(cell[server] for cell in cells) else "?" for server in SERVERS)


def summary(results: dict[str, dict[str, Result]]) -> str:
    tables = []
    for event, title in EVENTS.items():
        rows = []
        for name, fault in FAULTS.items():
            cells = [results.get("-".join((name, place, event))) for place in PLACES]
            if any(cells):
                rows.append([fault.label, *(outages(cell) if cell else "" for cell in cells),
                             *(totals(list(filter(None, cells)), count) for count in ("elections", "leases", "watches"))])
        if rows:
            tables.append(page.table([title, *(place.capitalize() + " (s)" for place in PLACES), "Elections", "Leases lost", "Watches ended"], rows))
    return "\n\n".join(tables)


def publish(results: dict[str, dict[str, Result]]) -> None:
    missing = [cell for cell in CELLS if cell not in results or not all(results[cell].values())]
    if missing:
        sys.exit("cannot publish: %d cells have no result, such as %s" % (len(missing), missing[0]))
    path = Path(TOP, page.PAGE)
    path.write_text(page.replaced(path.read_text("utf-8"), "<!-- begin degraded -->", "<!-- end degraded -->", "\n\n%s\n\n" % summary(results)), "utf-8")


def find_etcd(path: str | None) -> str:
    found = path or rival.built()
    if not found or "etcd Version: " + rival.BUILT not in subprocess.check_output([found, "--version"], text=True).splitlines():
        sys.exit("etcd %s is needed: install Go, or use --etcd" % rival.BUILT)
    return found


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("patterns", nargs="*", default=["*"], metavar="CELL",
                        help="a name or shell pattern: {%s}-{%s}-{%s}" % tuple(map(",".join, (FAULTS, PLACES, EVENTS))))
    parser.add_argument("--server", default=os.path.join(TOP, "build/gcc/rusd"), help="path of rusd")
    parser.add_argument("--etcd", default=os.environ.get("ETCD"), help="path of etcd (default: $ETCD, or built with Go)")
    parser.add_argument("--only", choices=SERVERS, help="run one server, and compare it with the other's saved results")
    parser.add_argument("--jobs", type=int, default=JOBS_PER_CORE * len(os.sched_getaffinity(0)), help="concurrent clusters (default: %(default)s)")
    parser.add_argument("--output", type=Path, default=Path(TOP, "build/degraded"), help="directory for results and logs")
    parser.add_argument("--saved", action="store_true", help="run nothing, and report the saved results")
    parser.add_argument("--publish", action="store_true", help="write the tables of the whole matrix to " + page.PAGE)
    options = parser.parse_args()
    for pattern in options.patterns:
        if not fnmatch.filter(CELLS, pattern):
            parser.error("no cell matches " + pattern)
    return options


def main() -> int:
    options = parse_arguments()
    cells = [cell for cell in CELLS if any(fnmatch.fnmatch(cell, pattern) for pattern in options.patterns)]
    servers = [options.only] if options.only else list(SERVERS)
    if not options.saved:
        if reason := alone.enter():
            sys.exit(reason)
        run_all(options.output, cells, {server: options.server if server == "rusd" else find_etcd(options.etcd) for server in servers}, options.jobs)
    results = {cell: {server: saved(options.output, cell, server) for server in SERVERS} for cell in cells}
    if options.publish:
        publish(results)
    print("\n%s\n\nValues are rusd/etcd.  Results and logs are in %s." % (summary(results), options.output))
    failures = ["FAILED %s: %s" % (cell, reason) for cell in cells if (reason := failure(results[cell], servers))]
    print(*failures, "%d passed, %d failed" % (len(cells) - len(failures), len(failures)), sep="\n")
    return int(bool(failures))


if __name__ == "__main__":
    sys.exit(main())
