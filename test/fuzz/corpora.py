"""Replays the corpus of each fuzz target.

test/fuzz/corpora.py
"""
import pathlib

import pytest


@pytest.mark.quick
@pytest.mark.busy
@pytest.mark.parametrize("target", sorted(path.stem for path in pathlib.Path(__file__).parent.glob("fuzz_*.c")))
def test_corpus(target, build, run_tap):
    run_tap("%s/test/fuzz/%s" % (build, target), "test/fuzz/corpus/" + target)
