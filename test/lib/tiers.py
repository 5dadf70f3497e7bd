"""A pytest plugin that selects tests by tier, and runs no more of them at once than the cores can serve.

test/lib/tiers.py
"""
from __future__ import annotations

import collections
import contextlib
import os
import socket

import pytest

from node import wait_until

TIERS = ("quick", "smoke", "slow", "long", "manual")
CORES = min(len(os.sched_getaffinity(0)), 8)        # each slot needs a worker process
SLOTS_PER_CORE = 7              # a slow test mostly waits for its servers' timers
WORKERS_PER_CORE = 5            # in other runs, whose tests compute for a fifth of their time
SLOTS = SLOTS_PER_CORE * CORES
LONG_TIMEOUT = 4 * 3600


def tier_marks(tier, first):
    """Only the smallest amount of a test runs with sanitizers."""
    return [getattr(pytest.mark, tier)] + ([] if first else [pytest.mark.plain])


def amounts(variable, **tiers):
    """Returns test parameters: an amount for each tier, unless the environment variable gives one."""
    if os.environ.get(variable):
        kind = type(next(iter(tiers.values())))
        return [pytest.param(kind(os.environ[variable]), marks=[getattr(pytest.mark, tier) for tier in TIERS])]
    return [pytest.param(amount, marks=tier_marks(tier, i == 0)) for i, (tier, amount) in enumerate(tiers.items())]


def seed_ranges(chunk, **tiers):
    """Returns ranges of at most `chunk` seeds as test parameters.  Each tier continues up to its last seed.  SEEDS and FIRST replace them."""
    first, found = int(os.environ.get("FIRST") or 1), []
    for amount in amounts("SEEDS", **tiers):
        end = amount.values[0] + int(os.environ.get("FIRST") or 1)
        for start in range(first, end, chunk):
            seeds = range(start, min(start + chunk, end))
            found.append(pytest.param(seeds, marks=amount.marks, id="%d-%d" % (seeds[0], seeds[-1])))
        first = end
    return found


def tiers_of(item):
    """A test's own markers override those of its module."""
    for node in reversed(item.listchain()):
        found = {mark.name for mark in node.own_markers if mark.name in TIERS}
        if found:
            return found
    return set()


def is_sanitized(config):
    return "-asan" in config.option.build


def pytest_addoption(parser):
    parser.addoption("--tiers", default="quick,smoke,slow", help="tiers to run, of %s" % ",".join(TIERS))
    parser.addoption("--background", action="store_true", help="use only the CPU time that other runs leave; for tests without timers")


def pytest_configure(config):
    if config.option.background:
        os.nice(19)
    unknown = set(config.option.tiers.split(",")) - set(TIERS)
    if unknown:
        raise pytest.UsageError("--tiers: unknown tier %s" % ", ".join(unknown))


def interleaved(items):
    """Spreads each file's tests over the run.  They tend to need the same, and would all wait or all compute at once."""
    files = collections.defaultdict(list)
    for item in items:
        files[item.path].append(item)
    progress = {item: number / len(tests) for tests in files.values() for number, item in enumerate(tests)}
    return sorted(items, key=progress.get)


def pytest_itemcollected(item):
    if not {"seed", "seeds"}.isdisjoint(item.fixturenames):
        item.add_marker(pytest.mark.seeded)


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    wanted, sanitized = set(config.option.tiers.split(",")), is_sanitized(config)
    selected = [item for item in items if tiers_of(item) & wanted and not (sanitized and item.get_closest_marker("plain"))]
    selected += [item for item in items if not tiers_of(item)]
    config.hook.pytest_deselected(items=list(set(items) - set(selected)))
    for item in selected:
        if tiers_of(item) & {"long", "manual"} and not item.get_closest_marker("timeout") and not item.get_closest_marker("clients"):
            item.add_marker(pytest.mark.timeout(LONG_TIMEOUT + int(os.environ.get("SECONDS") or 0)))
    # A group runs serially, so it starts first.  Busy tests go last, because they pack the cores evenly.
    items[:] = sorted(interleaved(selected), key=lambda item: (not item.get_closest_marker("xdist_group"), bool(item.get_closest_marker("busy"))))


def pytest_runtest_setup(item):
    if not tiers_of(item):
        pytest.fail("this test is in no tier: mark it as one of %s" % ", ".join(TIERS), pytrace=False)


@pytest.hookimpl(tryfirst=True)
def pytest_xdist_auto_num_workers(config):
    """One test that is named runs in this process, so that -s and --pdb work."""
    if len(config.args) == 1 and "::" in config.args[0]:
        return 0
    if config.option.background:
        return CORES
    return SLOTS if config.option.tiers == "smoke,slow" else WORKERS_PER_CORE * CORES


def lock(name):
    """Returns a socket that holds the name, or None.  The kernel frees it when its holder dies."""
    holder = socket.socket(socket.AF_UNIX)
    try:
        holder.bind("\0rusd-test-" + name)
    except OSError:
        holder.close()
        return None
    return holder


@contextlib.contextmanager
def slots(count):
    """A counting semaphore for all test runs on this machine.  Its turnstile keeps small tests from starving a large one."""
    held = []

    def take():
        for number in range(SLOTS):
            if len(held) < count:
                held.extend(filter(None, [lock("slot-%d" % number)]))
        return len(held) == count
    try:
        with wait_until(lambda: lock("turnstile"), "the turnstile", float("inf"), every=0.03):
            wait_until(take, "free slots", float("inf"), every=0.03)
        yield
    finally:
        for holder in held:
            holder.close()


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_runtest_protocol(item):
    # Sanitizers more than double the CPU time of servers.
    needed = SLOTS_PER_CORE if item.get_closest_marker("busy") else 1 + 2 * is_sanitized(item.config)
    with contextlib.nullcontext() if item.config.option.background else slots(needed):
        yield
