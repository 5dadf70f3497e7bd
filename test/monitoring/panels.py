"""A real Prometheus reads a running cluster: each query of the dashboard finds something there, and no alert is raised.

Debian has Prometheus in the package prometheus.

test/monitoring/panels.py
"""
from __future__ import annotations

import http.client
import json
import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from typing import Any
from urllib.parse import urlencode

import pytest


from cluster import Cluster
from dashboards import SOURCES, dashboard
from node import PATIENCE, Client, Failure, check, error_of, free_ports, missing, wait_until

pytestmark = pytest.mark.smoke

# What Grafana puts in for its variables: one job, "All" members, a range with several scrapes.
CHOSEN = {"$job": "kv", "$instance": ".*", "$__rate_interval": "10s"}
# Depends on the disk under the test.
MAY_BE_RAISED = {"RusdLogDiskSlow"}


class Prometheus:
    """Asks the members for their metrics once a second, and knows the alert rules."""

    def __init__(self, cluster: Cluster) -> None:
        self.directory = tempfile.mkdtemp(prefix="rusd-prometheus.")
        self.port = free_ports(1)[0]
        config = {"global": {"scrape_interval": "1s", "evaluation_interval": "1s"}, "rule_files": [os.path.join(SOURCES, "alerts.yml")],
                  "scrape_configs": [{"job_name": CHOSEN["$job"], "static_configs": [{"targets": [m.endpoint for m in cluster.members.values()]}]}]}
        with open(os.path.join(self.directory, "prometheus.yml"), "w") as f:
            json.dump(config, f)            # which is YAML too
        self.log = open(os.path.join(self.directory, "log"), "w+")
        self.process = subprocess.Popen(["prometheus", "--config.file=" + f.name, "--storage.tsdb.path=" + os.path.join(self.directory, "data"),
                                         "--web.listen-address=127.0.0.1:%d" % self.port], stdout=self.log, stderr=subprocess.STDOUT)

    def __enter__(self) -> Prometheus:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()
        self.log.close()
        shutil.rmtree(self.directory)

    def get(self, path: str, **parameters: str) -> Any:
        """Returns the data of its answer, or None if it does not listen yet."""
        if self.process.poll() is not None:
            self.log.seek(0)
            raise Failure("Prometheus has ended:\n" + self.log.read())
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE)
        try:
            connection.request("GET", "/api/v1/%s?%s" % (path, urlencode(parameters)))
            answer = connection.getresponse()
            text = answer.read()
        except ConnectionRefusedError:
            return None
        finally:
            connection.close()
        if answer.status == http.HTTPStatus.SERVICE_UNAVAILABLE:
            return None
        check(answer.status == http.HTTPStatus.OK, "%s %s: %s" % (path, parameters, text.decode()))
        return json.loads(text)["data"]


def filled(text: str) -> str:
    for variable, value in CHOSEN.items():
        text = text.replace(variable, value)
    return text


def faults(prometheus: Prometheus) -> Iterator[str]:
    for panel in dashboard()["panels"]:
        for target in panel.get("targets", ()):
            found = prometheus.get("query", query=filled(target["expr"]))
            if not found or all(series["value"][1] == "NaN" for series in found["result"]):
                yield "%s has no data: %s" % (panel["title"], target["expr"])
                continue
            for label in re.findall(r"{{(\w+)}}", target["legendFormat"]):
                if not all(label in series["metric"] for series in found["result"]):
                    yield "%s: the legend names %s, the figures do not" % (panel["title"], label)


def every_panel_has_data(prometheus: Prometheus) -> None:
    """With default flags, and without any client."""
    def complete() -> bool:
        found[:] = faults(prometheus)
        return not found
    found: list[str] = []
    try:
        wait_until(complete, "every panel has data", every=0.5)
    except Failure as failure:
        raise Failure("\n".join([str(failure), *found])) from None


def requests_are_shown_by_method(cluster: Cluster, prometheus: Prometheus) -> None:
    """Requests replace the placeholders."""
    client = Client(next(iter(cluster.members.values())).endpoint)
    titles = ("Requests", "Failed requests", "Request latency, p99")
    queries = [filled(panel["targets"][0]["expr"]) for panel in dashboard()["panels"] if panel["title"] in titles]

    def show_puts() -> bool:
        check(error_of(client.call, "KV/Put", client.message("PutRequest", key=b"k", lease=1)), "a put with an unknown lease succeeds")
        return all(any("Put" in series["metric"].values() for series in prometheus.get("query", query=query)["result"]) for query in queries)
    check(len(queries) == len(titles), "a panel was renamed")
    try:
        wait_until(show_puts, "the request panels show puts", every=0.5)
    finally:
        client.close()


def members_can_be_chosen(cluster: Cluster, prometheus: Prometheus) -> None:
    for variable in dashboard()["templating"]["list"]:
        if variable["type"] == "query":
            series, label = re.fullmatch(r"label_values\((.*), (\w+)\)", variable["query"]["query"]).groups()
            wanted = [CHOSEN["$job"]] if label == "job" else sorted(m.endpoint for m in cluster.members.values())
            # One member is enough to fill the panels.  All scrapes of another one may have timed out so far.
            wait_until(lambda: prometheus.get("label/%s/values" % label, **{"match[]": filled(series)}) == wanted, "%s has the values %s" % (label, wanted),
                       every=0.5)


def healthy_members_raise_no_alert(prometheus: Prometheus) -> None:
    def rules() -> list[dict[str, Any]]:
        return [rule for group in (prometheus.get("rules") or {"groups": []})["groups"] for rule in group["rules"]]

    def evaluated() -> list[dict[str, Any]] | None:
        """A scrape times out after 1 s.  RusdMemberDown or RusdMemberMissing is then pending until the next one succeeds."""
        found = rules()
        is_early = any(rule["health"] == "unknown" or (rule["name"] in ("RusdMemberDown", "RusdMemberMissing") and rule["state"] == "pending") for rule in found)
        return None if is_early else found
    for rule in wait_until(evaluated, "the alerts have been evaluated, and no member is pending as down"):
        check(rule["health"] == "ok", "%s: %s" % (rule["name"], rule.get("lastError")))
        check(rule["state"] == "inactive" or rule["name"] in MAY_BE_RAISED, "%s is %s: %s" % (rule["name"], rule["state"], rule["alerts"]))


def test_in_prometheus(cluster: Cluster) -> None:
    if shutil.which("prometheus") is None:
        missing("prometheus")
    with Prometheus(cluster) as prometheus:
        every_panel_has_data(prometheus)
        members_can_be_chosen(cluster, prometheus)
        healthy_members_raise_no_alert(prometheus)
        requests_are_shown_by_method(cluster, prometheus)
