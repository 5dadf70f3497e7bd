#!/usr/bin/env python3
"""Runs random client programs in random environments, and fails where rusd is worse than etcd, or than without idle clients.

Needs root and Go.

test/bench/compare_load.py
"""
from __future__ import annotations

import argparse
import collections
import json
import math
import os
import random
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor, as_completed
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "lib"))

import alone
import rival
from degraded import find_etcd
from node import TOP, Failure, check
from scenarios import Environment, Program, draw

FACTOR = 2
NOISE = 0.5                     # seconds that a step may take in addition, besides one commit
WAIT_NOISE = 1                  # the same for the longest wait, which varies more
RUNS, RUNS_FOR_TIME = 2, 3      # that must all have a finding
ABOUT_TIME = {"time", "wait", "rate", "session"}        # the findings that a busy machine can cause
QUIET = "quiet"                 # the name of rusd's run without the idle connections and streams
SETUP_STEPS = {"connect", "idle", "events"}     # which take longer with more of them
PASSED = "passed"               # a file in the directory of a seed

Result = dict[str, Any]


def run(server: str, traffic: str, seed: int, directory: Path, cutoff: float, idle: str = "with") -> Result:
    directory.mkdir(parents=True)
    with open(directory / "run.log", "w") as log, tempfile.TemporaryDirectory(prefix="rusd-load.") as data:
        done = subprocess.run([*alone.COMMAND, sys.executable, HERE / "trial.py", server, traffic, str(seed), directory, str(cutoff), idle],
                              env=dict(os.environ, TMPDIR=data, PYTHONPATH=str(HERE.parent / "lib")), stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    check(done.returncode == 0, "no result: see %s" % (directory / "run.log"))
    return json.loads((directory / "result.json").read_text())


def failed(result: Result, operation: str) -> int:
    return sum(result["failures"].get(operation, {}).values())


def slowest_call(result: Result) -> float:
    return max((seconds for name, seconds in result["waits"].items() if name != "silence"), default=0)


def described(result: Result) -> str:
    return ", ".join([*("%s %.1f s" % step for step in result["seconds"].items()),
                      *(["%d calls" % sum(result["calls"].values())] if result["calls"] else []),
                      "slowest call %.1f s" % slowest_call(result), "silence %.1f s" % result["waits"].get("silence", 0),
                      *("%d x %s failed" % (failed(result, operation), operation) for operation in result["failures"]),
                      *("%s: %d" % (name, result[name]) for name in ("lost_sessions", "oom_kills", "exits") if result[name])])


def starvation(ours: Result, other: Result, environment: Environment) -> dict[tuple[str, str], str]:
    found = {}
    if ours["lost_sessions"] > FACTOR * other["lost_sessions"]:
        found["session", ""] = "%d sessions were lost, in the other run %d" % (ours["lost_sessions"], other["lost_sessions"])
    for name, seconds in ours["waits"].items():
        theirs = other["waits"].get(name, 0)
        if seconds > FACTOR * theirs + WAIT_NOISE + environment.commit_seconds:
            found["wait", name] = "the longest %s took %.1f s, in the other run %.1f s" % (name, seconds, theirs)
    return found


def is_slower(ours: Result, other: Result, program: Program) -> bool:
    """The servers may divide their capacity differently, so every operation must be slower.  A worker may miss its last call."""
    return all(FACTOR * (ours["calls"].get(kind, 0) + workers) < other["calls"].get(kind, 0) for kind, workers in zip(program.kinds, program.workers))


def findings(ours: Result, other: Result, environment: Environment, program: Program) -> dict[tuple[str, str], str]:
    """Returns descriptions, by keys that another run of the seed can match."""
    found = {("crash", ""): ours["crashes"][0]} if ours["crashes"] else {}
    if other["oom_kills"] or other["exits"] or "requests" not in other["seconds"]:
        return found
    found.update({(name, ""): "%d %s" % (ours[name], text) for name, text in (("oom_kills", "OOM kills"), ("exits", "members exited")) if ours[name]})
    for operation, errors in ours["failures"].items():
        if failed(ours, operation) > FACTOR * failed(other, operation):
            texts = "; ".join("%d x %s" % (count, text) for text, count in collections.Counter(errors).most_common(3))
            found["error", operation] = "%s failed %d times, in the other run %d times: %s" % (operation, failed(ours, operation), failed(other, operation), texts)
    if program.seconds and "requests" in ours["seconds"] and is_slower(ours, other, program):
        found["rate", ""] = "calls that succeeded: %s, in the other run %s" % (ours["calls"], other["calls"])
    # Failures shorten a burst, but sustained load continues.
    if program.seconds or not other["failures"]:
        found.update(starvation(ours, other, environment))
    # For the time to connect after a client has vanished, trial.py has a deadline instead.
    for step, seconds in ours["seconds"].items() if not other["failures"] else ():
        if step == "requests" and program.seconds:
            continue
        if seconds > FACTOR * other["seconds"].get(step, 0) + NOISE + environment.commit_seconds and not (step == "connect" and program.vanish):
            found["time", step] = "%s took %.1f s, in the other run %.1f s" % (step, seconds, other["seconds"].get(step, 0))
    return found


def possible_findings(ours: Result, seed: int) -> set[tuple[str, str]]:
    environment, program = draw(seed)
    ideal = {"seconds": dict.fromkeys(["requests", *ours["seconds"]], 0), "failures": {}, "waits": {},
             "calls": dict.fromkeys(program.kinds, math.inf), "lost_sessions": 0, "oom_kills": 0, "exits": 0}
    return set(findings(ours, ideal, environment, program))


def compare(name: str, ours: Result, other: Result, seed: int) -> dict[tuple[str, str, str], str]:
    return {(name, kind, step): "against %s: %s" % (name, text) for (kind, step), text in findings(ours, other, *draw(seed)).items()
            if not (name == QUIET and kind == "time" and step in SETUP_STEPS)}


def confirmed_findings(servers: dict[str, str], traffic: str, seed: int, directory: Path, report: list[str]) -> list[str]:
    program = draw(seed)[1]
    names = ["etcd", QUIET] if program != program.without_idle() else ["etcd"]
    for number in range(1, RUNS_FOR_TIME + 1):
        ours = run(servers["rusd"], traffic, seed, directory / ("rusd-%d" % number), 0)
        report.append("rusd: " + described(ours))
        if not (possible := possible_findings(ours, seed)):
            return []
        # Once the other run has taken this long, the rest of it cannot add a finding.
        may_cut = number == 1 and "requests" in ours["seconds"] and all(kind == "time" and step != "events" for kind, step in possible)
        cutoff = ours["seconds"]["requests"] / FACTOR if may_cut else 0
        found = {}
        for name in names:
            other = run(servers[name], traffic, seed, directory / ("%s-%d" % (name, number)), cutoff, "without" if name == QUIET else "with")
            report.append("%s%s: %s" % (name, ", cut off" if may_cut else "", described(other)))
            found.update(compare(name, ours, other, seed))
        if number == 1:
            repeated = set(found)
        report.extend("run %d: %s" % (number, text) for text in found.values())
        repeated &= set(found)
        names = [name for name in names if any(key[0] == name for key in repeated)]
        if not repeated or (number == RUNS and any(kind not in ABOUT_TIME for _, kind, _ in repeated)):
            break
    return [found[key] for key in sorted(repeated)]


def run_seed(servers: dict[str, str], traffic: str, seed: int, directory: Path) -> str:
    """Returns the report, and creates the file PASSED unless there are findings."""
    report = ["seed %d: %s; %s" % (seed, *draw(seed))]
    shutil.rmtree(directory, ignore_errors=True)
    try:
        found = confirmed_findings(servers, traffic, seed, directory, report)
    except Failure as failure:
        found = [str(failure)]
    if not found:
        (directory / PASSED).touch()
    return "\n    ".join([*report, *("FAILED: " + text for text in found)])


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--first", type=int, default=random.randrange(1000000), help="the first seed (default: random)")
    parser.add_argument("--seeds", type=int, default=20, help="number of seeds (default: %(default)s)")
    parser.add_argument("--jobs", type=int, default=1, help="seeds to run at once (default: %(default)s)")
    parser.add_argument("--resume", action="store_true", help="skip the seeds that have passed in the output directory")
    parser.add_argument("--server", default=os.path.join(TOP, "build/gcc/rusd"), help="path of rusd")
    parser.add_argument("--etcd", default=os.environ.get("ETCD"), help="path of etcd (default: $ETCD, or built with Go)")
    parser.add_argument("--output", type=Path, default=Path(TOP, "build/compare-load"), help="directory for results and logs")
    return parser.parse_args()


def main() -> int:
    options = parse_arguments()
    if reason := alone.enter():
        sys.exit(reason)
    servers = {"rusd": options.server, QUIET: options.server, "etcd": find_etcd(options.etcd)}
    traffic = rival.built_client("traffic", "./traffic")
    directories = {seed: options.output / str(seed) for seed in range(options.first, options.first + options.seeds)}
    pool = ThreadPoolExecutor(options.jobs)
    try:
        for done in as_completed(pool.submit(run_seed, servers, traffic, seed, directory) for seed, directory in directories.items()
                                 if not (options.resume and (directory / PASSED).exists())):
            print(done.result(), flush=True)
    finally:
        pool.shutdown(cancel_futures=True)
    failures = [seed for seed, directory in directories.items() if not (directory / PASSED).exists()]
    for seed in failures:
        print("to repeat: make compare-load FIRST=%d SEEDS=1 (logs: %s)" % (seed, options.output / str(seed)))
    print("%d passed, %d failed" % (options.seeds - len(failures), len(failures)))
    return int(bool(failures))


if __name__ == "__main__":
    sys.exit(main())
