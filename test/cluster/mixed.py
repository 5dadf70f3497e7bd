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

import auto
import node
import ownership
import takeover
from node import Node, wait_until
from takeover import programs  # noqa: F401
from upgrade import LAST, LAST_LEVEL, released, version_of

pytestmark = pytest.mark.plain

CREATING = {auto.test_bootstrap, auto.test_restore, ownership.test_forbidden, ownership.test_restored_beside_survivor, ownership.test_beside_restored,
            takeover.test_with_automatic_membership, takeover.test_swapped_under_load, takeover.test_corrupt_members}


def has_higher_level(member):
    return os.path.exists(os.path.join(member.stored, "RUSD_VERSION")) and int(version_of(member)) > LAST_LEVEL


@pytest.fixture(autouse=True, params=[("m0", "m2"), ("m1", "m3")], ids="+".join)
def old_members(request, monkeypatch, program, test):
    old, launch, begin = released(LAST), Node.launch, auto.Pods.begin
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
                takeover.kill(member)
                member.launch()

    def wait_and_upgrade(condition, *arguments, **keywords):
        return wait_until(lambda: upgrade_if_refused() or condition(), *arguments, **keywords)

    monkeypatch.setattr(Node, "launch", launch_either)
    monkeypatch.setattr(auto.Pods, "begin", begin_with_old_seed)
    if test in CREATING:
        for module in node, auto, ownership, takeover:
            monkeypatch.setattr(module, "wait_until", wait_and_upgrade)
    yield
    assert {old, program} <= launched


def in_tier(tier, *tests):
    return [pytest.param(test, id=test.__name__.removeprefix("test_"), marks=tier) for test in tests]


@pytest.mark.parametrize("test", [
    *in_tier(pytest.mark.slow, auto.test_lost_volumes, auto.test_lost_quorum, ownership.test_forbidden),
    *in_tier(pytest.mark.long, auto.test_bootstrap, auto.test_resizing, auto.test_with_witness, auto.test_stopped_survivors, auto.test_equal_survivors,
             auto.test_restore, ownership.test_forced_copy, ownership.test_restored_beside_survivor, ownership.test_added_by_hand,
             ownership.test_unchecked_force, ownership.test_grown_seed, ownership.test_beside_archive, ownership.test_beside_restored)])
def test_membership(options, test):
    test(options)


@pytest.mark.parametrize("test", [
    *in_tier(pytest.mark.slow, takeover.test_with_automatic_membership),
    *in_tier(pytest.mark.long, takeover.test_swapped_under_load, takeover.test_empty_member, takeover.test_corrupt_members)])
def test_takeover(test):
    """The release has no injection points, which rules out the tests that kill a takeover."""
    test()
