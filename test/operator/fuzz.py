#!/usr/bin/env python3
"""The operator fuzzer: runs seeded plans against real servers, and prints TAP.  See the README.

test/operator/fuzz.py
"""
from __future__ import annotations

import argparse
import concurrent.futures
import dataclasses
import itertools
import os
import random
import shutil
import signal
import sys
import tempfile
import time
import traceback
from collections.abc import Iterator

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import advice
import archives
import invariants
import keysteps
import progress
import readers
import rewinds
from invariants import Violation
from plan import Plan, generate, is_archive_seed
from shrink import shrink
from world import Options, World


@dataclasses.dataclass
class Outcome:
    plan: Plan                      # up to the step that failed
    violation: Violation | None
    summary: str
    logs: str | None
    slowdown: int

    def report(self) -> str:
        hint = " (a starved server can cause this: replay with a larger --slowdown)" * self.violation.is_timed
        return "%s: %s%s\nlogs: %s\n--slowdown %d --replay '%s'" % (self.violation.kind, self.violation.text, hint, self.logs, self.slowdown, self.plan)


def clear_environment() -> None:
    """Plans configure the servers, and rusdctl must give up on a dead cluster after its default timeouts."""
    for name in [name for name in os.environ if name.startswith(("ETCD", "RUSDCTL_", "RCLONE_"))]:
        del os.environ[name]


def options_for(server: str, old: str | None, slowdown: int) -> Options:
    return Options(os.path.dirname(os.path.abspath(server)), os.path.abspath(old) if old else None, slowdown)


def plan_for(seed: int, options: Options) -> Plan:
    return generate(seed, shutil.which("etcd") is not None, options.old_server is not None, shutil.which("rclone") is not None)


def perform(world: World, plan: Plan, done: list[str]) -> None:
    operator = keysteps.KeyOperator(world)
    operator.boot()
    for step in plan.steps:
        done.append(step)
        if step.startswith("obey"):
            world.note(step)
            advice.obey(operator, int(step.split()[1]))
        elif step.startswith("recover"):
            world.note(step)
            progress.recover(operator, step.split()[1].split(","))
        elif step.startswith("rewind"):
            world.note(step)
            rewinds.rewind(operator, step.split()[1])
        elif step.startswith("read-archive"):
            world.note(step)
            readers.read_archive(operator, *step.split()[1:])
        else:
            operator.perform(step)
    invariants.check_survival(world, "although the operator has not deleted it")
    keysteps.check_logs(world)
    archives.check_no_repair(world)
    for archive in world.restorable:
        archives.check_retention(world, archive)


def in_worker(options: Options, plan: Plan, keep: str | None) -> Outcome:
    """On a signal, a busy worker stops its servers first.  It must not return to the pool, whose queue may stay locked."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        return run(options, plan, keep)
    except KeyboardInterrupt:
        os._exit(1)
    finally:
        signal.signal(signal.SIGTERM, signal.SIG_DFL)


def run(options: Options, plan: Plan, keep: str | None) -> Outcome:
    """Keeps the logs, and the data of a failure, in a new directory in `keep`."""
    with tempfile.TemporaryDirectory(prefix="rusd-operator.") as top:
        world, done, violation, logs = World(options, plan.setup, top), [], None, None
        try:
            perform(world, plan, done)
            invariants.check_no_crash(world)
        except Violation as found:
            violation = found
        except Exception:
            violation = Violation("fuzzer-error", traceback.format_exc())
        finally:
            world.close()
        if keep:
            os.makedirs(keep, exist_ok=True)
            logs = tempfile.mkdtemp(prefix=(violation.kind if violation else "ok") + ".", dir=keep)
            shutil.copytree(os.path.join(top, "logs"), logs, dirs_exist_ok=True)
            if violation:
                shutil.move(world.storage, os.path.join(logs, "storage"))
    summary = "%d steps, %d writes, %.0f s" % (len(done), len(world.acknowledged), time.monotonic() - world.began)
    return Outcome(Plan(plan.setup, done), violation, summary, logs, options.slowdown)


def run_all(pool: concurrent.futures.Executor, arguments: argparse.Namespace, options: Options) -> Iterator[tuple[str, Outcome]]:
    if arguments.replay:
        plans = iter([("replay", Plan.parse(arguments.replay))])
    else:
        first = random.SystemRandom().randrange(10**9) if arguments.first is None else arguments.first
        seeds = (seed for seed in itertools.count(first) if is_archive_seed(seed) or not arguments.archives)
        seeds = itertools.islice(seeds, None if arguments.seconds else arguments.seeds)
        plans = (("seed %d" % seed, plan_for(seed, options)) for seed in seeds)
    deadline, pending = time.monotonic() + (arguments.seconds or float("inf")), {}
    while True:
        if time.monotonic() < deadline:
            for name, plan in itertools.islice(plans, arguments.jobs - len(pending)):
                pending[pool.submit(in_worker, options, plan, arguments.keep)] = name
        if not pending:
            return
        for future in concurrent.futures.wait(pending, return_when=concurrent.futures.FIRST_COMPLETED).done:
            yield pending.pop(future), future.result()


def shrunk(pool: concurrent.futures.Executor, arguments: argparse.Namespace, options: Options, outcome: Outcome) -> Plan:
    def first_failing(plans: list[Plan]) -> int | None:
        results = list(pool.map(in_worker, itertools.repeat(options), plans, itertools.repeat(None)))
        return next((i for i, result in enumerate(results) if result.violation and result.violation.kind == outcome.violation.kind), None)
    return shrink(outcome.plan, first_failing, arguments.jobs, arguments.shrink)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--server", required=True, help="rusd; rusdctl, rusd_waldump and rusd_witness must be next to it")
    parser.add_argument("--old", help="rusd of the last release, from which some seeds upgrade")
    parser.add_argument("--first", type=int, help="the first seed (default: a random one)")
    parser.add_argument("--seeds", type=int, default=1, help="how many seeds to run")
    parser.add_argument("--seconds", type=float, help="start seeds for this long instead")
    parser.add_argument("--archives", action="store_true", help="run only the seeds that concentrate on archives")
    parser.add_argument("--replay", metavar="PLAN", help="run this plan, as a failure prints it")
    parser.add_argument("--slowdown", type=int, default=1, help="multiplies the election timeout and the operator's waits")
    parser.add_argument("--jobs", type=int, default=1, help="how many plans run at once")
    parser.add_argument("--shrink", type=float, default=0, metavar="SECONDS", help="time for shrinking one failure of each kind")
    parser.add_argument("--keep", default=os.path.join(tempfile.gettempdir(), "rusd-operator-logs"), help="directory for the logs of failures")
    return parser.parse_args()


def main() -> int:
    arguments = parse_arguments()
    clear_environment()
    options = options_for(arguments.server, arguments.old, arguments.slowdown)
    count, shortest = 0, {}
    with concurrent.futures.ProcessPoolExecutor(arguments.jobs) as pool:
        for count, (name, outcome) in enumerate(run_all(pool, arguments, options), 1):
            violation = outcome.violation
            print("%s %d - %s (%s)" % ("not ok" if violation else "ok", count, name, outcome.summary))
            if violation:
                print("# " + outcome.report().replace("\n", "\n# "))
                shortest[violation.kind] = min(shortest.get(violation.kind, outcome), outcome, key=lambda o: len(o.plan.steps))
            elif arguments.replay:
                print("# logs: %s" % outcome.logs)
            else:
                shutil.rmtree(outcome.logs)
            sys.stdout.flush()
        for kind, outcome in shortest.items() if arguments.shrink else ():
            print("# %s, shrunk: --replay '%s'" % (kind, shrunk(pool, arguments, options, outcome)), flush=True)
    print("1..%d" % count)
    return 1 if shortest else 0


if __name__ == "__main__":
    sys.exit(main())
