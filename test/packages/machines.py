"""Runs the scripts that need root, the network and a Debian system or kernel of their own (README here).

test/packages/machines.py
"""
import os

import pytest

SUITES = (os.environ.get("SUITES") or "bookworm trixie").split()

pytestmark = [pytest.mark.manual, pytest.mark.busy]


@pytest.mark.parametrize("suite", SUITES)
def test_fresh(run_tap, suite):
    run_tap("test/packages/check-fresh", suite)


def test_packages(run_tap):
    run_tap("test/packages/check-packages", *SUITES)


def test_old_kernel(run_tap, pytestconfig):
    run_tap("test/packages/old-kernel", pytestconfig.option.build)


@pytest.mark.parametrize("kernel", ["amd64", "arm64", "arm64-16k"])
def test_vm(run_tap, kernel):
    run_tap("test/packages/vm", kernel)
