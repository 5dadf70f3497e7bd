"""The dashboard and the alert rules ask for what a running member serves: each metric is there, each label, and each value of a label.

test/monitoring/queries.py
"""
from __future__ import annotations

import functools
import os
import re
import shutil
import subprocess
from collections.abc import Iterator

import pytest
import yaml

from cluster import Cluster
from dashboards import SOURCES, dashboard
from node import TOP, Client, Failure, check, missing, wait_until

pytestmark = pytest.mark.smoke

HERE = os.path.dirname(os.path.abspath(__file__))
OF_TARGETS = {"job", "instance", "namespace"}        # labels that Prometheus adds
KEYWORDS = {"and", "or", "unless", "bool", "offset"}
GROUPS = re.compile(r"\b(?:by|without|on|ignoring|group_left|group_right)\s*\(([^)]*)\)")
# A word, and the selector behind it.  A word with a parenthesis behind it is a function.
WORD = re.compile(r"([a-zA-Z_:][\w:]*)\s*(\(|\{[^}]*\})?")
MATCHER = re.compile(r'(\w+)\s*(=~|!~|!=|=)\s*"([^"]*)"')
Series = dict[str, list[dict[str, str]]]


def served(page: str) -> Series:
    """{metric: labels of each of its series}"""
    found: Series = {"up": [{}]}
    for name, labels in re.findall(r"^([a-z]\w*)(?:\{(.*)\})? \S+$", page, re.M):
        found.setdefault(name, []).append(dict(re.findall(r'(\w+)="([^"]*)"', labels)))
    return found


def wrong(query: str, series: Series) -> Iterator[str]:
    """Tells what a query names and the member does not have."""
    groups = {label.strip() for labels in GROUPS.findall(query) for label in labels.split(",") if label}
    known = set(OF_TARGETS)
    # Ranges are no words, nor are numbers such as 1e9 or the arguments of label_replace().
    rest = re.sub(r"\[[^\]]*\]|\b\d[\w.]*", " ", GROUPS.sub(" ", re.sub(r', "[^"]*"', "", query)))
    for name, behind in WORD.findall(rest):
        if behind == "(" or name in KEYWORDS:
            continue
        if name not in series:
            yield "there is no metric %s" % name
            continue
        labels = {label for one in series[name] for label in one}
        known |= labels
        for label, how, value in MATCHER.findall(behind):
            if label in OF_TARGETS:
                continue
            pattern = value if "~" in how else re.escape(value)
            # What a query leaves out has to be there as well: a misspelled value leaves out nothing.
            if label not in labels:
                yield "%s has no label %s" % (name, label)
            elif not any(re.fullmatch(pattern, one.get(label, "")) for one in series[name]):
                yield "%s has no series with %s %s" % (name, label, value)
    yield from ("no metric has the label %s" % label for label in sorted(groups - known))


@functools.cache
def rules() -> list[dict]:
    with open(os.path.join(SOURCES, "alerts.yml")) as f:
        return [rule for group in yaml.safe_load(f)["groups"] for rule in group["rules"]]


def queries() -> Iterator[tuple[str, str]]:
    """(where it stands, query)"""
    for rule in rules():
        yield rule["alert"], rule["expr"]
    for panel in dashboard()["panels"]:
        for target in panel.get("targets", ()):
            yield panel["title"], target["expr"]


@pytest.mark.cluster(flags=["--metrics=extensive", "--peer-auto-tls"])
def test_all_are_served(cluster: Cluster) -> None:
    member = cluster.members[cluster.wait_leader()]
    client = Client(member.endpoint)
    client.put(b"k", b"v")
    client.close()
    asked, bad = list(queries()), []
    check(len(asked) > len(rules()) > 0, "no queries were found")

    def all_there() -> bool:
        """Some metrics come with the first time that something happens."""
        series = served(member.get("/metrics")[1])
        bad[:] = ["%s: %s" % (where, what) for where, query in asked for what in wrong(query, series)]
        return not bad
    try:
        wait_until(all_there, "all is served", every=0.1)
    except Failure as failure:
        raise Failure("\n".join([str(failure), *bad])) from None


def test_mistakes_are_seen() -> None:
    series = served('a_total{result="good"} 1\nb 2\n')
    for query in ('rate(a_total{result="good"}[5m]) > 1e9', 'sum by (result, job) (a_total) / on (job) b', "up == 0 and b"):
        check(not list(wrong(query, series)), "%s: %s" % (query, list(wrong(query, series))))
    for query in ("c", "rate(c[5m])", 'b{result="good"}', 'a_total{result="bad"}', 'a_total{result=~"b.*"}', "sum by (color) (a_total)", "b + up unless c",
                  'a_total{result!="bad"}'):
        check(list(wrong(query, series)), "nothing is wrong with %s" % query)


def test_pages_and_cases() -> None:
    """Each alert has its paragraph in the manual, and a case among the tests of rules; no paragraph is about another one."""
    names = [rule["alert"] for rule in rules()]
    with open(os.path.join(TOP, "doc", "alerts.md")) as f:
        check(re.findall(r"^### (Rusd\w+)$", f.read(), re.M) == names, "doc/alerts.md has other paragraphs than the alerts, or in another order")
    with open(os.path.join(HERE, "rules.yml")) as f:
        cases = [case["alertname"] for group in yaml.safe_load(f)["tests"] for case in group["alert_rule_test"] if case["exp_alerts"]]
    check(set(cases) == set(names), "alerts without a case, or cases without an alert: %s" % (set(cases) ^ set(names)))
    for rule in rules():
        check(rule["for"] and rule["labels"]["severity"] in ("critical", "warning"), "%s has no time or no severity" % rule["alert"])
        check("$labels.instance" in rule["annotations"]["summary"], "%s does not name the member" % rule["alert"])
        check(rule["annotations"]["runbook"] == "doc/alerts.md#" + rule["alert"].lower(), "%s leads to another paragraph" % rule["alert"])


def test_conditions_are_documented() -> None:
    with open(os.path.join(TOP, "src", "include", "base", "ipc", "conditionlist.h")) as f:
        names = re.findall(r'^RUSD_CONDITION\(\w+, "([^"]+)"', f.read(), re.M)
    with open(os.path.join(TOP, "doc", "alerts.md")) as f:
        page = f.read()
    missing = [name for name in names if "`%s`" % name not in page]
    check(names and not missing, "doc/alerts.md lacks these conditions: %s" % missing)


def test_dashboard_is_made() -> None:
    made = subprocess.run([os.path.join(SOURCES, "make-dashboard")], stdout=subprocess.PIPE, check=True).stdout.decode()
    with open(os.path.join(SOURCES, "dashboard.json")) as f:
        check(f.read() == made, "dashboard.json is not what make-dashboard prints: run make docs")


def test_figures_lead_to_the_manual() -> None:
    named = [re.search(r"Rusd\w+", panel["description"])[0] for panel in dashboard()["panels"] if panel["type"] == "stat"]
    check(named and set(named) <= {rule["alert"] for rule in rules()}, "there is no alert for one of these: %s" % named)


def test_members_that_are_down_are_shown() -> None:
    """Grafana lists only members that have answered lately, so "All" must not be made of its list."""
    check([one["allValue"] for one in dashboard()["templating"]["list"] if one.get("includeAll")] == [".*"], "\"All\" leaves out members that are down")


@pytest.mark.busy
def test_prometheus_agrees() -> None:
    """The rules are valid, and fire when they should.  Debian has promtool in the package prometheus."""
    tool = shutil.which("promtool") or missing("promtool")
    for command in (["check", "rules", os.path.join(SOURCES, "alerts.yml")], ["test", "rules", os.path.join(HERE, "rules.yml")]):
        done = subprocess.run([tool, *command], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        if done.returncode != 0:
            raise Failure(done.stdout)
