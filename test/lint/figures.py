"""The benchmark report publishes what was measured, including the unfavourable results.

test/lint/figures.py
"""
import json
import math
import os
import subprocess
import sys

import pytest

from node import TOP

pytestmark = [pytest.mark.smoke, pytest.mark.plain]


def evaluated(expression):
    """Uses its own process, because benchmarks and tests have modules with the same names."""
    code = "from math import nan; import everyday, json, page; print(%s)" % expression
    return subprocess.check_output([sys.executable, "-X", "utf8", "-c", code], cwd=os.path.join(TOP, "test/bench"), encoding="utf-8").strip()


def test_everyday():
    def rows(load, ours, theirs):
        runs = "[{name: value for name, value in zip(everyday.COLUMNS, run) if value is not None} for run in %r]"
        return "[row[:3] for row in everyday.rows(everyday.%s, %s, %s)]" % (load, runs % ours, runs % theirs)

    found = (rows("HEAVY", [(900, 1, 2, 300, 310, 10), (200, 2, 9, 300, 310, 10), (100, 9, 1, 300, 310, 10)], [(400, 4, 8, 200, 400, 20)]) + "+" +
             rows("IDLE", [(100, 1, None, 100, 500, 0)], [(400, 4, None, 200, 210, 0)]))
    assert evaluated("page.everyday(%s)" % found).splitlines()[2:] == [
        "| Pod updates, 64 clients | 200/400 = 0.50 | 2.00/4.00 | 2.00/8.00 | **300**/200 | 310/400 | 10.0/20.0 |",
        "| Idle, per second | 100/400 = 0.25 | 1.00/4.00 |  | 100/200 | **500**/210 | 0/0 |"]
    assert evaluated("page.everyday_headline(%s)" % found).endswith(
        "0.25 to 0.50 times etcd's CPU time, 0.25 times its p99 latency and 0.50 to 1.5 times its memory.")


def test_separate_parts_leave_other_figures(tmp_path):
    (tmp_path / "doc/reference").mkdir(parents=True)
    other = "<!-- begin distant -->\nkept\n<!-- end distant -->\n"
    (tmp_path / "doc/reference/benchmarks.md").write_text(other + "".join("<!-- begin {0} -->stale<!-- end {0} -->\n".format(name) for name in ("everyday", "idle-connections")))
    (tmp_path / "README").write_text("Measured against etcd:\n\n* Everyday\n  stale\n* kept\n* too\n\nRest\n")
    results = {"setup": {"Date": "2027-01-02", "CPU": "a CPU", "Kernel": "Linux", "rusd": "1.0"},
               "parts": {"everyday": [("Load: " + column, 1, 2) for column in ("CPU time (µs)", "p99 (ms)", "Memory (MB)")],
                         "idle-connections": [("8 idle: get: " + column, *values) for column, *values in (("without", 2, 4), ("with", 6, 5), ("growth", 3, 1.2))]}}
    files = json.loads(evaluated("json.dumps(page.render_only(%r, page.Path(%r), %r))" % (results, str(tmp_path), list(results["parts"]))))
    page, readme = files["doc/reference/benchmarks.md"], files["README"]
    assert page.startswith(other) and "stale" not in page + readme
    assert "| Get | 2.00/4.00 | **6.00**/5.00 | 3.0/1.2 |\n\nMeasured separately on 2027-01-02: a CPU; Linux; rusd 1.0.\n" in page
    assert readme.endswith("0.50 times its memory.\n* kept\n* too\n\nRest\n")


@pytest.mark.parametrize("watch, shown", [(3.9, "at least 3%"), (math.nan, "an unmeasured share")])
def test_overload_headline(watch, shown):
    rows = [(run + ": % of peak at 10x", value, 0) for run, value in (("put, 2", 72), ("list, 2", 90), ("watch, 0.25", 85), ("resume, 2", watch))]
    assert evaluated("page.overload_headline(%r)" % rows).endswith("at least 72%% of their peak rate, and resumed watches %s." % shown)
