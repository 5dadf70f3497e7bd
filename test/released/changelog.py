"""A difference from the previous release passes only if this version's section of doc/changelog.md names it.

test/released/changelog.py
"""
from __future__ import annotations

import pytest

from announcements import DIFFERENCES, current_items, items, quotes, unannounced

pytestmark = pytest.mark.smoke


def test_differences_are_in_the_changelog():
    assert [entry for entry in DIFFERENCES if not quotes(current_items(), entry)] == []


# ---- the rules themselves ----

PAGE = """# Changelog

## 0.3.0

* **`--old-size` is
  removed.** Use `--new`.
* `rusdctl lease list --all` is [gone](lease.md), like `rusd_waits_total`.
* `rusdctl check` is removed, so get another tool.

## 0.2.0

* `--earlier` is removed.
"""


@pytest.mark.parametrize("quotation, passes", [
    ("--old-size is removed", True), ("`--old-size` is removed.** Use", True), ("--all is gone, like", True),
    ("--earlier is removed", False), ("--other is removed", False), ("is removed", False), ("", False), (None, False)])
def test_quotations(quotation, passes):
    assert quotes(items(PAGE, "0.3.0"), {"changelog": quotation}) == passes
    assert not quotes(items(PAGE, "0.4.0"), {"changelog": quotation})


@pytest.mark.parametrize("fact, passes", [
    ("rusd --old-size: default 0", True), ("rusd --old: default 0", False), ("rusd --earlier: honoured", False),
    ("rusdctl lease list --all: takes nothing", True), ("rusdctl lease list --new: takes nothing", False), ("rusdctl role list --all: takes nothing", False),
    ("rusdctl check perf --load: default s", True), ("rusdctl checks", False), ("rusdctl get", False),
    ("metric rusd_waits_total: counter", True), ("metric rusd_waits: label kind", False)])
def test_names(fact, passes):
    kept = {"rusdctl lease list", "rusd --kept: honoured"}
    assert unannounced(items(PAGE, "0.3.0"), {fact, "rusdctl check", *kept}, kept) == ([] if passes else [fact])
