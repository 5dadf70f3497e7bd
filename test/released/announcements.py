"""Finds out whether the changelog announces a difference from the previous release.

test/released/announcements.py
"""
from __future__ import annotations

import re
from pathlib import Path

import yaml

from node import TOP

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
