"""What scripts, dashboards and alerts call rusd's things by, as facts, a line each: the next version keeps each one, or its changelog says why not.

test/released/names.py
"""
from __future__ import annotations

import collections
import re
import subprocess
from collections.abc import Iterator

PARAMETERS = "doc/reference/parameters.md"


def flags(page: str) -> Iterator[str]:
    """From the table that make lint holds to what the server takes."""
    for name, kind, default, status, text in re.findall(r"^\| `([\w.-]+)` \| (\S+) \| (.*?) \| (.*?) \| (.*) \|$", page, re.M):
        yield "rusd --%s: takes %s" % (name, kind)
        yield "rusd --%s: default %s" % (name, default.strip("`"))
        if status == "honoured":
            yield "rusd --%s: honoured" % name
        for choices in re.findall(r"One of: (\S+)\.", text):
            for choice in re.split(r"\\\||/", choices):       # warn/warning: either
                yield "rusd --%s: may be %s" % (name, choice or "empty")


def commands(ctl: str, path: tuple[str, ...] = ()) -> Iterator[str]:
    """A command of rusdctl, its options, and those below it."""
    page = subprocess.run([ctl, *path, "--help"], capture_output=True, text=True, check=True).stdout
    name = " ".join(("rusdctl", *path))
    yield name
    for short, option, takes, text in re.findall(r"^ +(?:(-\w), )?(--[\w-]+)(?:=(\w+))?(.*)$", page, re.M):
        yield "%s %s: takes %s" % (name, option, takes or "nothing")
        if short:
            yield "%s %s: also %s" % (name, option, short)
        for default in re.findall(r"\(default (.*?)(?:: .*)?\)", text):
            yield "%s %s: default %s" % (name, option, default.strip('"'))
    below = re.search(r"^Commands:\n((?:  .*\n)+)", page, re.M)
    for command in re.findall(r"^  (\S+)", below.group(1), re.M) if below else []:
        yield from commands(ctl, (*path, command))


def metrics(page: str) -> Iterator[str]:
    """Of what /metrics gives."""
    kinds = dict(re.findall(r"^# TYPE (\S+) (\S+)$", page, re.M))
    labels: dict[str, set[str]] = collections.defaultdict(set)
    for name, text in re.findall(r"^(\w+)\{(.*)\} ", page, re.M):
        labels[re.sub(r"_(bucket|sum|count)$", "", name) if name not in kinds else name] |= set(re.findall(r'(\w+)="', text))
    for name, kind in kinds.items():
        yield "metric %s: %s" % (name, kind)
        for label in labels[name]:
            yield "metric %s: label %s" % (name, label)


def all_names(parameters: str, ctl: str, page: str) -> list[str]:
    return sorted({*flags(parameters), *commands(ctl), *metrics(page)})
