"""Repeats tests of starting, forcing and takeover with members of the last release among the new ones.

Each test runs twice, so that every member's role is played by both versions.

test/cluster/mixed.py
"""
import pytest

import auto
import ownership
import takeover
from node import Node
from takeover import programs  # noqa: F401
from upgrade import LAST, released

pytestmark = pytest.mark.plain

# The release's wording of messages that the tests quote.
OLD_TEXTS = {"two clusters with different histories": "two histories are in reach",
             "has the data of an earlier cluster": "has those of an earlier cluster",
             "--archive-dir has backups or WAL of an earlier cluster": "--archive-dir has those of an earlier cluster",
             "which is not in --initial-cluster, has connected to it": "which is not in --initial-cluster, has called it"}


@pytest.fixture(autouse=True, params=[("m0", "m2"), ("m1", "m3")], ids="+".join)
def old_members(request, monkeypatch, program):
    old, launch, launched = released(LAST), Node.launch, set()

    def launch_either(node, *arguments, **keywords):
        if node.program == program and node.name in request.param:
            node.program = old
        launched.add(node.program)
        return launch(node, *arguments, **keywords)

    def reworded(expect):
        def call(*arguments):
            *_, member, text = arguments
            expect(*arguments[:-1], OLD_TEXTS.get(text, text) if member.name in request.param else text)
        return call
    monkeypatch.setattr(Node, "launch", launch_either)
    for name in "waits", "refuses_to_start":
        monkeypatch.setattr(ownership, name, reworded(getattr(ownership, name)))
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
