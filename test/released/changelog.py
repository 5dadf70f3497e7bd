"""A difference from the previous release passes only if this version's section of doc/changelog.md names it.

test/released/changelog.py
"""
from __future__ import annotations

import re
from pathlib import Path

import pytest
import yaml

from node import TOP

pytestmark = pytest.mark.smoke

DIFFERENCES = yaml.safe_load(Path(TOP, "test/released/differences.yaml").read_text()) or []


def plain(text: str) -> str:
    """Without line breaks, emphasis, backquotes and the targets of links."""
    return " ".join(re.sub(r"\]\([^)]*\)|\*\*|[`[]", "", text).split())


def items(page: str, version: str) -> list[str]:
    """The list items and paragraphs in that version's section."""
    section = re.search(r"^## %s\n(.*?)(?=^## |\Z)" % re.escape(version), page, re.M | re.S)
    return [plain(item) for item in re.split(r"\n(?=\* )|\n\n(?=\S)", section[1])] if section else []


def current_items() -> list[str]:
    version, = re.findall(r'define RUSD_VERSION_STRING "(.*)"', Path(TOP, "src/include/c.h").read_text())
    return items(Path(TOP, "doc/changelog.md").read_text(), version)


def quotes(news: list[str], entry: dict[str, str]) -> bool:
    """A quotation of one or two words could match by chance."""
    quotation = plain(entry.get("changelog") or "")
    return len(quotation.split()) >= 3 and any(quotation in item for item in news)


def names(news: list[str], fact: str) -> bool:
    """For a line of names.txt.  One item must have the flag or metric, or the command of rusdctl together with its option."""
    kind, _, subject = fact.partition(":")[0].partition(" ")
    parts = [part.strip() for part in re.split(r"(?=--)", subject, maxsplit=1) if part]
    if kind == "rusdctl" and len(parts) == 1 and " " not in subject and not subject.startswith("--"):
        parts = ["rusdctl " + subject]          # "get" alone is a common word
    return bool(parts) and any(all(re.search(r"(?<![\w-])%s(?![\w-])" % re.escape(part), item) for part in parts) for item in news)


def unannounced(news: list[str], old: set[str], new: set[str]) -> list[str]:
    """The facts that no longer hold and that the changelog omits.  A removed command takes its options and subcommands with it."""
    gone = [fact + " " for fact in old - new if ":" not in fact and names(news, fact)]
    return sorted(fact for fact in old - new if not names(news, fact) and not fact.startswith(tuple(gone)))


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
