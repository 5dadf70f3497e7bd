"""The CPU time that tracing adds to the everyday load.

test/bench/traced.py
"""
from __future__ import annotations

import argparse
import statistics
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

from common import RUNS, sized
from everyday import HEAVY, IDLE, LOADS, OBJECTS, SECONDS, Load, Subject, objects, schedstat, started
from node import check
from otlp import Sink, tracing_flags
from rival import built_client
from table import Row, alone


def cpu_per_request(subject: Subject, load: Load, seconds: float, seed: int) -> tuple[float, float]:
    """Microseconds of all processes, and of the tracers alone."""
    tracers = [pid for member in subject.members for pid in member.of_kind("tracer")]

    def used() -> tuple[float, float]:
        return subject.group.cpu_seconds(), sum(schedstat(pid)[0] for pid in tracers)

    before = used()
    scale = 1e6 / subject.run(load, seconds, seed)["requests"]
    after = used()
    return (after[0] - before[0]) * scale, (after[1] - before[1]) * scale


def tracing(args: argparse.Namespace) -> Iterator[Row]:
    """Both clusters run at once, because the machine's speed varies by more than their difference."""
    client, stored = built_client("everyday", "."), objects(max(sized(args, OBJECTS), HEAVY.clients))
    seconds = max(SECONDS / args.divide, 2)
    with Sink() as sink, ExitStack() as stack, ThreadPoolExecutor(2) as threads:
        subjects = [stack.enter_context(started(args.server, client, flags)) for flags in ([], tracing_flags(sink.address, 1000000))]
        for subject in subjects:
            subject.ask(stored)
        for load in (each for each in LOADS if each is not IDLE):
            added = []
            for seed in range(sized(args, RUNS)):
                runs = [threads.submit(cpu_per_request, subject, load, seconds, seed) for subject in subjects]
                (off, _), (on, tracers) = (run.result() for run in runs)
                print("    %-24s off %6.0f µs, every call sampled %6.0f µs, of which tracers %4.1f µs" % (load.title, off, on, tracers), flush=True)
                added.append(on / off)
            yield alone("%s: CPU time, sampled / off" % load.title, statistics.median(added), most=1.05)
        check(any(subjects[1].metric("rusd_trace_spans_exported_total")) and not any(subjects[1].metric("rusd_trace_spans_dropped_total")), "spans were lost")
