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


@pytest.fixture(autouse=True, params=[("m0", "m2"), ("m1", "m3")], ids="+".join)
def old_members(request, monkeypatch, program):
    old, launch, launched = released(LAST), Node.launch, set()

    def launch_either(node, *arguments, **keywords):
        if node.program == program and node.name in request.param:
            node.program = old
        launched.add(node.program)
        return launch(node, *arguments, **keywords)
    monkeypatch.setattr(Node, "launch", launch_either)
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
