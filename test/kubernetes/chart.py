"""The Helm chart without a cluster: helm lint, and properties of what helm template prints.

test/kubernetes/chart.py
"""
from __future__ import annotations

import functools
import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from node import SLOW_DISK, TOP, check, missing

pytestmark = [pytest.mark.quick, pytest.mark.plain]

CHART = TOP + "/contrib/helm"
# With these values, the chart prints every object and container that it has.
EVERYTHING = ",".join((
    "replicas=1", "auth.existingSecret=root", "tls.client.existingSecret=tls", "tls.client.clientCertAuth=true", "tls.peer.existingSecret=peer",
    "metrics.serviceMonitor.enabled=true", "metrics.prometheusRule.enabled=true", "s3.path=bucket", "backup.enabled=true", "backup.maxAge=7d",
    "restore.snapshot=old.db", "restore.bumpRevision=1000000000", "antiAffinity=hard", "podLabels.team=a", "nodeSelector.disk=ssd"))
# Generating RSA keys takes a second.
NO_KEYS = "tls.peer.existingSecret=peer"


def helm():
    """.ci/run installs it into build/helm."""
    names = [os.environ["HELM"]] if os.environ.get("HELM") else [TOP + "/build/helm/bin/helm", "helm"]
    return next(filter(None, map(shutil.which, names)), None) or missing("helm")


def run(*words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(words, capture_output=True, text=True, timeout=SLOW_DISK)


def output(*words: str) -> str:
    done = run(*words)
    check(done.returncode == 0, "%s: %s" % (" ".join(words), done.stdout + done.stderr))
    return done.stdout


@functools.cache
def render(values: str, release: str = "kv", chart: str = CHART) -> dict[str, Any]:
    printed = output(helm(), "template", release, chart, "--kube-version=1.34.0", "--set", values)
    return {"%s/%s" % (one["kind"], one["metadata"]["name"]): one for one in yaml.safe_load_all(printed) if one}


def pods(objects: dict[str, Any]) -> Iterator[dict[str, Any]]:
    for one in objects.values():
        if one["kind"] in ("StatefulSet", "Job", "CronJob"):
            yield one["spec"].get("jobTemplate", one)["spec"]["template"]


def containers(pod: dict[str, Any]) -> list[dict[str, Any]]:
    return pod["spec"].get("initContainers", []) + pod["spec"]["containers"]


def test_lint() -> None:
    for values in ("replicas=3", EVERYTHING):
        output(helm(), "lint", "--strict", CHART, "--kube-version=1.34.0", "--set", values)


def test_versions() -> None:
    """The chart and the Compose file name the image that make image builds from these sources."""
    image = re.search(r" -t (\S+) ", output("make", "-C", TOP, "-n", "image")).group(1)
    check(containers(next(pods(render(NO_KEYS))))[0]["image"] == image, "appVersion in contrib/helm/Chart.yaml: the image is " + image)
    check(image.endswith("-rusd." + yaml.safe_load(Path(CHART, "Chart.yaml").read_text())["version"]), "version in contrib/helm/Chart.yaml")
    check(":-%s}" % image in Path(TOP, "contrib/compose/compose.yaml").read_text(), "the image in contrib/compose/compose.yaml")


def test_restricted() -> None:
    found = list(pods(render(EVERYTHING)))
    check([len(containers(pod)) for pod in found] == [3, 3, 1], "members, backup and hook")
    for pod in found:
        spec = pod["spec"]
        check(spec["securityContext"]["runAsNonRoot"] and spec["securityContext"]["seccompProfile"] == {"type": "RuntimeDefault"}, str(spec))
        for container in containers(pod):
            check(container["command"][0] in ("rusd", "rusdctl", "rclone"), "no shell: %s" % container)
            check(container["securityContext"] == {"allowPrivilegeEscalation": False, "readOnlyRootFilesystem": True, "capabilities": {"drop": ["ALL"]}},
                  str(container))
            check({mount["name"] for mount in container["volumeMounts"]} <= {"data", *(volume["name"] for volume in spec["volumes"])}, str(container))


def test_commands(server: str, ctl: str) -> None:
    """Both programs parse all flags before they act on --help."""
    for pod in pods(render(EVERYTHING)):
        for program, *words in (container["command"] for container in containers(pod)):
            if program != "rclone":
                printed = output(server if program == "rusd" else ctl, *words, "--help")
                check(program == "rusd" or "rusdctl %s %s" % tuple(words[:2]) in printed, "%s: %s" % (words, printed))


def test_selectors() -> None:
    objects = render(EVERYTHING)
    for name, selector in [(name, one["spec"]["selector"]) for name, one in objects.items() if one["kind"] in ("Service", "PodDisruptionBudget")]:
        selected = [selector.get("matchLabels", selector).items() <= pod["metadata"]["labels"].items() for pod in pods(objects)]
        check(selected == [True, False, False], name + " selects the members, and no Job")
    monitored = objects["ServiceMonitor/kv-rusd"]["spec"]["selector"]["matchLabels"].items()
    check([name for name, one in objects.items() if one["kind"] == "Service" and monitored <= one["metadata"]["labels"].items()] == ["Service/kv-rusd-peers"],
          "each member is scraped once, even if it is not ready")


def test_scaling() -> None:
    three, five = (render("%s,replicas=%d" % (NO_KEYS, count)) for count in (3, 5))
    check(next(pods(three)) == next(pods(five)), "scaling restarts no pod")
    members = five["ConfigMap/kv-rusd"]["data"]["ETCD_INITIAL_CLUSTER"]
    check(members.split(",") == ["kv-rusd-%d=https://kv-rusd-%d.kv-rusd-peers.default.svc.cluster.local:2380" % (n, n) for n in range(5)], members)
    check(containers(five["Job/kv-rusd-declare"]["spec"]["template"])[0]["command"][-1] == members, "the hook declares the same list")


def test_long_name() -> None:
    for name, one in render(EVERYTHING, "k" * 53).items():
        check(len(one["metadata"]["name"]) <= (52 if one["kind"] in ("StatefulSet", "CronJob") else 63), name)


def test_packaged_alerts() -> None:
    """The chart has only a link to them."""
    with tempfile.TemporaryDirectory() as scratch:
        output(helm(), "package", CHART, "--destination", scratch)
        rules = render(EVERYTHING, chart=str(next(Path(scratch).iterdir())))["PrometheusRule/kv-rusd"]["spec"]
    check(rules == yaml.safe_load(Path(TOP, "contrib/monitoring/alerts.yml").read_text()), "the rules of contrib/monitoring/alerts.yml")


def test_mistakes() -> None:
    for values, message in (("replicas=0", "replicas"), ("replicaCount=3", "replicaCount"), ("auth.rootPassword=x", "rootPassword"),
                            ("backup.maxAge=0d", "maxAge"), ("backup.enabled=true", "s3.path is required"),
                            ("s3.path=bucket,restore.snapshot=old.db", "requires replicas=1"),
                            ("tls.client.clientCertAuth=true", "requires tls.client.existingSecret")):
        done = run(helm(), "template", CHART, "--kube-version=1.34.0", "--set", NO_KEYS + "," + values)
        check(done.returncode != 0 and message in done.stderr, "%s: %s" % (values, done.stderr))
