"""Runs each cmocka program.

test/unit/units.py
"""
import pathlib

import pytest

pytestmark = [pytest.mark.quick, pytest.mark.busy]


@pytest.mark.parametrize("name", sorted(path.stem for path in pathlib.Path(__file__).parent.glob("*/test_*.c")))
def test_unit(name, build, run_tap):
    run_tap("%s/test/unit/%s" % (build, name))
