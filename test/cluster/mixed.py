"""Repeats tests of starting, forcing and takeover with members of the last release among the new ones.

Each test runs twice, so that every member's role is played by both versions.

A cluster that this version bootstraps alone, restores or converts has the newest feature level, and refuses a release with a lower one.
So the release bootstraps the clusters that tests start from.  Only where creating the cluster is the subject may its members be
refused, and they are then upgraded, as the message advises.

test/cluster/mixed.py
"""
import os
import threading

import pytest

import auto_scenarios as auto
import autocluster
import node
import takeover_scenarios as takeover
import takeovers
from node import Node, wait_until
from takeovers import programs  # noqa: F401
from upgrades import LAST, LAST_LEVEL, released, version_of

pytestmark = pytest.mark.plain

CREATING = {auto.check_bootstrap, auto.check_restore, auto.check_forbidden, auto.check_restored_beside_survivor, auto.check_beside_restored,
            takeover.check_with_automatic_membership, takeover.check_swapped_under_load, takeover.check_corrupt_members}


def has_higher_level(member):
    return os.path.exists(os.path.join(member.stored, "RUSD_VERSION")) and int(version_of(member)) > LAST_LEVEL


@pytest.fixture(autouse=True, params=[("m0", "m2"), ("m1", "m3")], ids="+".join)
def old_members(request, monkeypatch, program, test):
    old, launch, begin = released(LAST), Node.launch, autocluster.Pods.begin
    old_names, launched, members = set(request.param), set(), set()

    def launch_either(member, *arguments, **keywords):
        if member.program in (program, old):
            member.program = old if member.name in old_names and not (test in CREATING and has_higher_level(member)) else program
        launched.add(member.program)
        members.add(member)
        return launch(member, *arguments, **keywords)

    def begin_with_old_seed(pods, size):
        seed = pods.all[0]
        if seed.name in old_names:
            return begin(pods, size)
        old_names.add(seed.name)
        begin(pods, size)
        old_names.remove(seed.name)
        seed.stop()
        pods.launch(seed)
        return pods.settle()

    def upgrade_if_refused():
        if threading.current_thread() is not threading.main_thread() or not old_names:
            return
        if any(m.program == program and m.logged("too old for this cluster") for m in members):
            old_names.clear()
            for member in [m for m in members if m.program == old and m.process.poll() is None]:
                takeovers.kill(member)
                member.launch()

    def wait_and_upgrade(condition, *arguments, **keywords):
        return wait_until(lambda: upgrade_if_refused() or condition(), *arguments, **keywords)

    monkeypatch.setattr(Node, "launch", launch_either)
    monkeypatch.setattr(autocluster.Pods, "begin", begin_with_old_seed)
    if test in CREATING:
        for module in node, auto, autocluster, takeover, takeovers:
            monkeypatch.setattr(module, "wait_until", wait_and_upgrade)
    yield
    assert {old, program} <= launched


def in_tier(tier, *tests):
    return [pytest.param(test, id=test.__name__.removeprefix("check_"), marks=tier) for test in tests]


@pytest.mark.parametrize("test", [
    *in_tier(pytest.mark.slow, auto.check_lost_volumes, auto.check_lost_quorum, auto.check_forbidden),
    *in_tier(pytest.mark.long, auto.check_bootstrap, auto.check_resizing, auto.check_with_witness, auto.check_stopped_survivors, auto.check_equal_survivors,
             auto.check_restore, auto.check_forced_copy, auto.check_restored_beside_survivor, auto.check_added_by_hand,
             auto.check_unchecked_force, auto.check_grown_seed, auto.check_beside_archive, auto.check_beside_restored)])
def test_membership(options, test):
    test(options)


@pytest.mark.parametrize("test", [
    *in_tier(pytest.mark.slow, takeover.check_with_automatic_membership),
    *in_tier(pytest.mark.long, takeover.check_swapped_under_load, takeover.check_empty_member, takeover.check_corrupt_members)])
def test_takeover(test):
    """The release has no injection points, which rules out the tests that kill a takeover."""
    test()
