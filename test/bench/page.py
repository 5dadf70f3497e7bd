"""Selects the published figures from the results of report.py, and renders the benchmark page and the headline of the README.

test/bench/page.py
"""
from __future__ import annotations

import math
import re
import textwrap
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any, NamedTuple

import chart
from everyday import COLUMNS, CPU, MEMORY, P99
from large import WRITTEN_KEYS, WRITTEN_MEMORY, WRITTEN_VALUE
from overload import LEASES, MULTIPLES, RECOVERY_LIMIT
from table import number

MORE, LESS = True, False        # which is better
PAGE, CHART = "doc/reference/benchmarks.md", "images/benchmarks.svg"
HEADLINE = "Measured against etcd"      # in the README, before the generated list

# Label, direction, part, and the name of the part's row.
SECTIONS = {
    "Peak throughput": (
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
        ("Memory with 5,000 clients of 5 watches each (MB)", LESS, "clients", "the same: memory of the node, MB"),
        ("5,000 clients reconnect after a restart (s)", LESS, "clients", "the same: from a restart until they are back, s")),
}
NEIGHBOURS = (
    ("Second user's p99 (ms)", LESS, "neighbours", "p99 next to writes, ms"),
    ("The same while the first also lists all keys (ms)", LESS, "neighbours", "p99 next to writes and lists, ms"),
    ("First user's puts/s", MORE, "neighbours", "heavy writer, shared"),
    ("The same when alone", MORE, "neighbours", "heavy writer, alone"))
LOCKS = (
    ("10 waiters", MORE, "locks", "lock handoffs/s, 10 waiters"),
    ("1,000 waiters", MORE, "locks", "lock handoffs/s, 1000 waiters"))


class Figure(NamedTuple):
    label: str
    more_is_better: bool
    ours: float
    other: float

    def advantage(self) -> float | None:
        """Above 1 if rusd is better."""
        if not (self.ours and self.other):
            return None
        return self.ours / self.other if self.more_is_better else self.other / self.ours


def selected(parts: dict[str, Any], wanted: Iterable[tuple[str, bool, str, str]]) -> list[Figure]:
    figures = []
    for label, more_is_better, part, name in wanted:
        values, = [values for what, *values in parts[part] if what == name]
        figures.append(Figure(label, more_is_better, *values))
    return figures


def every_row(results: dict[str, Any], part: str) -> list[Figure]:
    """The goal of a row shows which direction is better.  A unit that all rows name after a colon is left to the heading."""
    rows = results["parts"][part]
    has_one_unit = len({what.partition(": ")[2] for what, _, _ in rows}) == 1
    return [Figure(what[0].upper() + (what.partition(": ")[0] if has_one_unit else what)[1:], goal[0] == ">=", ours, other)
            for (what, ours, other), goal in zip(rows, results["goals"][part])]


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


def compared(heading: str, figures: Iterable[Figure]) -> str:
    return table([heading, "rusd", "etcd", "Ratio"],
                 [[f.label, number(f.ours), number(f.other), ("**%s**" if (f.advantage() or 1) < 1 else "%s") % ratio(f.ours, f.other)] for f in figures])


def everyday(rows: list[Any]) -> str:
    """A result is named "load: column"."""
    loads: dict[str, dict[str, str]] = {}
    for what, ours, other in rows:
        load, column = what.split(": ")
        shown = [number(value) if value else "0" for value in (ours, other)]
        cell = ("**%s**/%s" if ours > other else "%s/%s") % tuple(shown)
        loads.setdefault(load, {})[column] = cell + (" = " + ratio(ours, other) if column == CPU else "")
    return table(["Load", *COLUMNS], [[load, *(cells.get(column, "") for column in COLUMNS)] for load, cells in loads.items()])


def comparison(parts: dict[str, Any]) -> tuple[str, str]:
    """Returns the tables and their chart."""
    sections = {heading: selected(parts, wanted) for heading, wanted in SECTIONS.items()}
    bars = {heading: [(re.sub(r" \(.*\)$", "", f.label), advantage) for f in figures if (advantage := f.advantage())] for heading, figures in sections.items()}
    blocks = ["![The ratios of the following tables](../%s)" % CHART, *(compared(*section) for section in sections.items())]
    blocks.append(capacity(parts["quota"]))
    return "\n\n".join(blocks), chart.ratios("rusd compared with etcd (logarithmic scale)", bars)


def scaling(rows: list[Any], title: str = "1x: %s", columns: tuple[str, str] = ("1x", "10x")) -> str:
    """A table for each scenario.  Each workload has three consecutive rows: 1x, 10x and growth."""
    scenarios: dict[str, list[list[str]]] = {}
    for small, large, growth in zip(rows[::3], rows[1::3], rows[2::3]):
        scenario, workload, _ = small[0].split(": ")
        cells = [workload[0].upper() + workload[1:]]
        for _, ours, other in (small, large):
            cells.append(("**%s**/%s" if ours > other else "%s/%s") % (number(ours), number(other)))
        scenarios.setdefault(scenario, []).append([*cells, "%.1f/%.1f" % tuple(growth[1:])])
    return "\n\n".join(table([title % scenario, *columns, "Growth"], lines) for scenario, lines in scenarios.items())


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


def span(rows: Iterable[Any]) -> str:
    """The range of the ratios of rows that end with rusd's and etcd's value."""
    ratios = [ours / other for *_, ours, other in rows if other]
    low, high = ("%.*f" % (2 if value < 1 else 1, value) for value in (min(ratios), max(ratios)))
    return low if low == high else "%s to %s" % (low, high)


def everyday_headline(rows: list[Any]) -> str:
    spans = tuple(span(row for row in rows if row[0].endswith(column)) for column in (CPU, P99, MEMORY))
    return "Everyday Kubernetes load on three members with mTLS and 61 connections each: %s times etcd's CPU time, %s times its p99 latency and %s times its memory." % spans


def overload_headline(rows: list[Any]) -> str:
    """One invalid run could be the worst, so it leaves no minimum to report."""
    def retained(workloads: str) -> str:
        values = [ours for what, ours, _ in rows if re.match("(%s),.*%% of peak" % workloads, what)]
        return "an unmeasured share" if any(map(math.isnan, values)) else "at least %d%%" % min(values)
    return "At ten times capacity, reconnects, puts and lists keep %s of their peak rate, and resumed watches %s." % (
        retained("reconnect|put|list"), retained("watch|resume"))


def bullet(line: str) -> str:
    return textwrap.fill(line, 100, initial_indent="* ", subsequent_indent="  ")


def headline(results: dict[str, Any]) -> str:
    """The README's list.  Its wording must hold for any results."""
    parts = results["parts"]
    objects = [figure for figure in every_row(results, "corpus-quota") if figure.more_is_better]
    sustained = [row for row in parts["scale-10x"] if row[0] == "sustained puts per second"]
    full_reads = [row for row in parts["scaling"] if re.search(r": (HashKV|snapshot).*CPU ms$", row[0])]
    lines = [everyday_headline(parts["everyday"]),
             "Peak throughput of gets, puts, lists and watch events, without TLS: %s times etcd's." % span(selected(parts, SECTIONS["Peak throughput"])),
             "Sustained puts on a million keys: %s times etcd's rate." % span(sustained),
             "A quota holds %s times as many Kubernetes objects, and %s times as much incompressible data." % (span(objects), span(parts["quota"])),
             "HashKV and snapshots take %s times etcd's CPU time." % span(full_reads),
             overload_headline(parts["overload"])]
    return "\n".join(map(bullet, lines))


def replaced(text: str, before: str, after: str, block: str) -> str:
    """Replaces the paragraphs between two regular expressions."""
    text, count = re.subn("(%s).*?(%s)" % (before, after), lambda found: found[1] + block + found[2], text, flags=re.S)
    if count != 1:
        raise ValueError("expected one %r followed by %r, found %d" % (before, after, count))
    return text


def with_blocks(top: Path, blocks: dict[str, str]) -> str:
    text = (top / PAGE).read_text("utf-8")
    for name, block in blocks.items():
        text = replaced(text, "<!-- begin %s -->" % name, "<!-- end %s -->" % name, "\n\n%s\n\n" % block)
    return text


# The parts that can be published alone.  Each has a block of its own name.
SEPARATE: dict[str, Callable[[dict[str, Any]], str]] = {
    "everyday": lambda results: everyday(results["parts"]["everyday"]),
    "idle-connections": lambda results: scaling(results["parts"]["idle-connections"], "%s, µs per request", ("Without", "With")),
    "distant": lambda results: compared("Time (ms)", every_row(results, "distant"))}


def render_only(results: dict[str, Any], top: Path, names: list[str]) -> dict[str, str]:
    """Like render(), for some of SEPARATE.  The setup table describes another run, so each block names its own."""
    setup = textwrap.fill("Measured separately on {Date}: {CPU}; {Kernel}; rusd {rusd}.".format_map(results["setup"]), 100, break_on_hyphens=False)
    files = {PAGE: with_blocks(top, {name: SEPARATE[name](results) + "\n\n" + setup for name in names})}
    if "everyday" in names:
        files["README"] = replaced((top / "README").read_text("utf-8"), HEADLINE + "[^\n]*\n\n", "\n\\* ",
                                   bullet(everyday_headline(results["parts"]["everyday"])))
    return files


def render(results: dict[str, Any], top: Path) -> dict[str, str]:
    """Returns the new text of each file, by its path below top."""
    parts = results["parts"]
    tables, svg = comparison(parts)
    blocks = {"setup": table(["Setup", "Value"], [list(item) for item in results["setup"].items()], "---"),
              **{name: block(results) for name, block in SEPARATE.items()},
              "results": tables,
              "corpus": "\n\n".join(compared(heading, every_row(results, part))
                                    for heading, part in (("Space", "corpus-quota"), ("Server CPU time per object (µs)", "corpus-cpu"))),
              "written": compared(f"{WRITTEN_KEYS:,} values of {WRITTEN_VALUE:,} bytes in {WRITTEN_MEMORY >> 20} MiB", every_row(results, "written")),
              "scaling": scaling(parts["scaling"]),
              "overload": overload(parts["overload"]),
              "short": short(parts["short"]),
              "neighbours": compared("Two users", selected(parts, NEIGHBOURS)),
              "locks": compared("Handoffs/s", selected(parts, LOCKS))}
    readme = replaced((top / "README").read_text("utf-8"), HEADLINE + "[^\n]*\n\n", "\n\n", headline(results))
    return {PAGE: with_blocks(top, blocks), "doc/" + CHART: svg, "README": readme}
