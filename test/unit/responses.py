"""Runs test_responses with more seeds than units.py does.

test/unit/responses.py
"""
import pytest

from tiers import seed_ranges

pytestmark = [pytest.mark.busy, pytest.mark.plain]


@pytest.mark.parametrize("seeds", seed_ranges(100, long=3000))
def test_responses(build, run_tap, seeds):
    run_tap(build + "/test/unit/test_responses", SEED=str(seeds[0]), SEEDS=str(len(seeds)))
