"""Selects the published figures from the results of report.py, and renders the benchmark page.

test/bench/page.py
"""
from __future__ import annotations

import math
import re
from pathlib import Path
from typing import Any

import chart
from overload import LEASES, MULTIPLES, RECOVERY_LIMIT
from table import number

MORE, LESS = True, False        # which is better
CHART = "images/benchmarks.svg"

# Label, direction, part, and the name of the part's row.
SECTIONS = {
    "Throughput": (
        ("Gets/s, 100,000 keys", MORE, "scale-1x", "gets per second"),
        ("Gets/s, 1,000,000 keys", MORE, "scale-10x", "gets per second"),
        ("Puts/s, 100,000 keys", MORE, "scale-1x", "puts per second"),
        ("Puts/s, 1,000,000 keys", MORE, "scale-10x", "puts per second"),
        ("Keys/s in one RangeStream, 100,000 keys", MORE, "scale-1x", "keys listed per second"),
        ("Keys/s in one RangeStream, 1,000,000 keys", MORE, "scale-10x", "keys listed per second"),
        ("Puts/s, three members", MORE, "cluster-put", "puts a second through the leader, 1,000 at once"),
        ("Events/s, 1,000 watches of one key, 20 puts in flight", MORE, "fanout", "1,000 watches of a key, 20 puts at once: events a second")),
    "Latency": (
        ("Serial get, mean (µs)", LESS, "latency", "one client's get, us"),
        ("Serial put, mean (µs)", LESS, "latency", "one client's put, us"),
        ("Failover after SIGKILL, three members, 500 ms timeout (ms)", LESS, "failover", "time without writes after the leader was killed, ms")),
    "After loading 1,000,000 keys": (
        ("Memory without OS page cache (MB)", LESS, "scale-10x", "memory, MB"),
        ("Data directory (MB)", LESS, "scale-10x", "data directory, MB"),
        ("Clean restart (s)", LESS, "scale-10x", "clean restart, s")),
    "Sustained puts on 1,000,000 keys, compacted every 30 s": (
        ("Puts/s", MORE, "scale-10x", "sustained puts per second"),
        ("p99 latency (ms)", LESS, "scale-10x", "sustained put, p99, ms"),
        ("Server CPU time per put (µs)", LESS, "scale-10x", "sustained put, CPU time, us"),
        ("Bytes written per byte put", LESS, "scale-10x", "bytes written per byte put"),
        ("Start after SIGKILL (s)", LESS, "scale-10x", "start after SIGKILL, s")),
    "Connections with mTLS": (
        ("Handshakes/s, P-256, dedicated backends", MORE, "handshakes", "handshakes per second"),
        ("Handshakes/s, P-256, pooled backends", MORE, "handshakes", "handshakes per second, pooled"),
        ("Memory with 10,000 clients of 5 watches each (MB)", LESS, "clients", "the same: memory of the node, MB"),
        ("10,000 clients reconnect after a restart (s)", LESS, "clients", "the same: from a restart until they are back, s")),
}


def table(head: list[str], rows: list[list[str]], align: str = "--:") -> str:
    lines = ["| " + " | ".join(cells) + " |" for cells in (head, *rows)]
    lines.insert(1, "|---|" + (align + "|") * (len(head) - 1))
    return "\n".join(lines)


def ratio(ours: float, other: float) -> str:
    """A CPU time below one clock tick reads as zero, and gives no ratio."""
    return number(ours / other) if ours and other else "n/a"


def capacity(rows: list[Any]) -> str:
    """The quota tables.  A result is named "row, column: table"."""
    tables: dict[str, dict[str, dict[str, str]]] = {}
    for what, ours, other in rows:
        cell, title = what.split(": ")
        row, column = cell.rsplit(", ", 1)
        shown = ratio(ours, other) if ours >= other else "**%s**" % ratio(ours, other)
        tables.setdefault(title, {}).setdefault(row, {})[column.capitalize()] = "%s / %s = %s" % (number(ours), number(other), shown)
    return "\n\n".join(table([title[0].upper() + title[1:] + ", rusd / etcd", *next(iter(cells.values()))],
                             [[row, *columns.values()] for row, columns in cells.items()]) for title, cells in tables.items())


def comparison(parts: dict[str, Any]) -> tuple[str, str]:
    """Returns the tables and their chart."""
    blocks, groups = ["![The ratios of the following tables](%s)" % CHART], {}
    for heading, figures in SECTIONS.items():
        rows = []
        for label, more_is_better, part, name in figures:
            (ours, other), = [values for what, *values in parts[part] if what == name]
            shown = ratio(ours, other)
            if ours and other:
                factor = ours / other if more_is_better else other / ours
                groups.setdefault(heading, []).append((re.sub(r" \(.*\)$", "", label), factor))
                if factor < 1:
                    shown = "**%s**" % shown
            rows.append([label, number(ours), number(other), shown])
        blocks.append(table([heading, "rusd", "etcd", "Ratio"], rows))
    blocks.append(capacity(parts["quota"]))
    return "\n\n".join(blocks), chart.ratios("rusd compared with etcd (logarithmic scale)", groups)


def verification(rows: list[Any]) -> str:
    return table(["Server CPU time per request (µs), 1,000,000 keys", "rusd", "Baseline", "Difference", "Ratio"],
                 [[what.partition(":")[0].capitalize(), number(ours), number(other), "%+.1f" % (ours - other), ratio(ours, other)]
                  for what, ours, other in rows])


def scaling(rows: list[Any]) -> str:
    """A table for each scenario.  Each workload has three consecutive rows: 1x, 10x and growth."""
    scenarios: dict[str, list[list[str]]] = {}
    for small, large, growth in zip(rows[::3], rows[1::3], rows[2::3]):
        scenario, workload, _ = small[0].split(": ")
        cells = [workload[0].upper() + workload[1:]]
        for _, ours, other in (small, large):
            cells += [("**%s**" if ours > other else "%s") % number(ours), number(other)]
        scenarios.setdefault(scenario, []).append(cells + ["%.1f" % value for value in growth[1:]])
    head = ["rusd 1x", "etcd 1x", "rusd 10x", "etcd 10x", "rusd growth", "etcd growth"]
    return "\n\n".join(table(["1x: " + scenario, *head], lines) for scenario, lines in scenarios.items())


def overload(rows: list[Any]) -> str:
    """A row per workload and CPU limit, then the totals of all runs."""
    def shown(value: float, form: str) -> str:
        return "invalid" if math.isnan(value) else ">%d" % RECOVERY_LIMIT if math.isinf(value) else form.format(value)

    runs: dict[str, dict[str, list[float]]] = {}
    for what, *values in rows:
        title, name = what.split(": ")
        runs.setdefault(title, {})[name] = values
    lines = []
    for title, run in runs.items():
        cells = [title.capitalize()]
        for multiple in MULTIPLES:
            ours, other = run["goodput at %dx" % multiple]
            misses_goal = ours < other or (multiple == MULTIPLES[-1] and run["% of peak at 10x"][0] < 80)
            cells.append(("**%s**/%s" if misses_goal else "%s/%s") % (shown(ours, "{:,.0f}"), shown(other, "{:,.0f}")))
        lines.append([*cells, "/".join(shown(value, "{:.1f}") for value in run["recovery, s"])])
    lost, elections, offered = ([total(run[name][side] for run in runs.values()) for side in (0, 1)]
                                for name, total in (("leases lost", sum), ("elections", sum), ("% offered", min)))
    return "%s\n\nLeases lost: %d/%d of %d. Elections: %d/%d. Lowest offered load: %d%%/%d%% of schedule." % (
        table(["Workload, cores", *("%dx" % multiple for multiple in MULTIPLES), "Recovery (s)"], lines), *lost, LEASES * len(runs), *elections, *offered)


def short(rows: list[Any]) -> str:
    return table(["Server CPU time (µs)", "rusd", "etcd"],
                 [[what, ("**%s**" if ours > other else "%s") % number(ours), number(other)] for what, ours, other in rows])


# These parts can be measured without the others, so each table names its version and hardware.
SEPARATE = {"overload": overload, "short": short}


def render(results: dict[str, Any], template: Path, directory: Path) -> list[Path]:
    """Writes the chart to directory, and the template with the text between its markers replaced.  Returns the files written."""
    setup, parts, written = results["setup"], results["parts"], [directory / template.name]
    caption = "rusd %s, %s." % (setup["rusd"].partition(",")[0], setup["CPU"].rpartition(",")[0])
    blocks = {name: "%s\n\n%s" % (block(parts[name]), caption) for name, block in SEPARATE.items() if name in parts}
    svg = None
    if parts.keys() - SEPARATE.keys():
        tables, svg = comparison(parts)
        blocks.update(setup=table(["Setup", "Value"], [list(item) for item in setup.items()], "---"), results=tables,
                      scaling=scaling(parts["scaling"]), verification=verification(parts["verification"]))
    text = template.read_text("utf-8")
    for name, block in blocks.items():
        text, count = re.subn("(<!-- begin %s -->).*(<!-- end %s -->)" % (name, name),
                              lambda found: "\n\n".join((found[1], block, found[2])), text, flags=re.S)
        if count != 1:
            raise ValueError("%s lacks the markers for %s" % (template, name))
    if svg is not None:
        (directory / CHART).parent.mkdir(exist_ok=True)
        (directory / CHART).write_text(svg, "utf-8")
        written.append(directory / CHART)
    (directory / template.name).write_text(text, "utf-8")
    return written
