"""The Helm chart without a cluster: helm lint, and properties of what helm template prints.  TAP.

test/kubernetes/chart.py
"""
from __future__ import annotations

import argparse
import functools
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

from node import SLOW_DISK, TOP, check

CHART = TOP + "/contrib/helm"
# With these values, the chart prints every object and container that it has.
EVERYTHING = ",".join((
    "replicas=1", "auth.existingSecret=root", "tls.client.existingSecret=tls", "tls.client.clientCertAuth=true", "tls.peer.existingSecret=peer",
    "metrics.serviceMonitor.enabled=true", "metrics.prometheusRule.enabled=true", "s3.path=bucket", "backup.enabled=true", "backup.maxAge=7d",
    "restore.snapshot=old.db", "restore.bumpRevision=1000000000", "antiAffinity=hard", "podLabels.team=a", "nodeSelector.disk=ssd"))
# Generating RSA keys takes a second.
NO_KEYS = "tls.peer.existingSecret=peer"


def run(*words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(words, capture_output=True, text=True, timeout=SLOW_DISK)


def output(*words: str) -> str:
    done = run(*words)
    check(done.returncode == 0, "%s: %s" % (" ".join(words), done.stdout + done.stderr))
    return done.stdout


@functools.cache
def render(values: str, release: str = "kv", chart: str = CHART) -> dict[str, Any]:
    printed = output(args.helm, "template", release, chart, "--kube-version=1.34.0", "--set", values)
    return {"%s/%s" % (one["kind"], one["metadata"]["name"]): one for one in yaml.safe_load_all(printed) if one}


def pods(objects: dict[str, Any]) -> Iterator[dict[str, Any]]:
    for one in objects.values():
        if one["kind"] in ("StatefulSet", "Job", "CronJob"):
            yield one["spec"].get("jobTemplate", one)["spec"]["template"]


def containers(pod: dict[str, Any]) -> list[dict[str, Any]]:
    return pod["spec"].get("initContainers", []) + pod["spec"]["containers"]


def lint() -> None:
    for values in ("replicas=3", EVERYTHING):
        output(args.helm, "lint", "--strict", CHART, "--kube-version=1.34.0", "--set", values)


def versions() -> None:
    """The chart and the Compose file name the image that make image builds from these sources."""
    image = re.search(r" -t (\S+) ", output("make", "-C", TOP, "-n", "image")).group(1)
    check(containers(next(pods(render(NO_KEYS))))[0]["image"] == image, "appVersion in contrib/helm/Chart.yaml: the image is " + image)
    check(image.endswith("-rusd." + yaml.safe_load(Path(CHART, "Chart.yaml").read_text())["version"]), "version in contrib/helm/Chart.yaml")
    check(":-%s}" % image in Path(TOP, "contrib/compose/compose.yaml").read_text(), "the image in contrib/compose/compose.yaml")


def restricted() -> None:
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


def commands() -> None:
    """Both programs parse all flags before they act on --help."""
    for pod in pods(render(EVERYTHING)):
        for program, *words in (container["command"] for container in containers(pod)):
            if program != "rclone":
                printed = output(args.server if program == "rusd" else args.ctl, *words, "--help")
                check(program == "rusd" or "rusdctl %s %s" % tuple(words[:2]) in printed, "%s: %s" % (words, printed))


def selectors() -> None:
    objects = render(EVERYTHING)
    for name, selector in [(name, one["spec"]["selector"]) for name, one in objects.items() if one["kind"] in ("Service", "PodDisruptionBudget")]:
        selected = [selector.get("matchLabels", selector).items() <= pod["metadata"]["labels"].items() for pod in pods(objects)]
        check(selected == [True, False, False], name + " selects the members, and no Job")
    monitored = objects["ServiceMonitor/kv-rusd"]["spec"]["selector"]["matchLabels"].items()
    check([name for name, one in objects.items() if one["kind"] == "Service" and monitored <= one["metadata"]["labels"].items()] == ["Service/kv-rusd-peers"],
          "each member is scraped once, even if it is not ready")


def scaling() -> None:
    three, five = (render("%s,replicas=%d" % (NO_KEYS, count)) for count in (3, 5))
    check(next(pods(three)) == next(pods(five)), "scaling restarts no pod")
    members = five["ConfigMap/kv-rusd"]["data"]["ETCD_INITIAL_CLUSTER"]
    check(members.split(",") == ["kv-rusd-%d=https://kv-rusd-%d.kv-rusd-peers.default.svc.cluster.local:2380" % (n, n) for n in range(5)], members)
    check(containers(five["Job/kv-rusd-declare"]["spec"]["template"])[0]["command"][-1] == members, "the hook declares the same list")


def long_name() -> None:
    for name, one in render(EVERYTHING, "k" * 53).items():
        check(len(one["metadata"]["name"]) <= (52 if one["kind"] in ("StatefulSet", "CronJob") else 63), name)


def packaged_alerts() -> None:
    """The chart has only a link to them."""
    with tempfile.TemporaryDirectory() as scratch:
        output(args.helm, "package", CHART, "--destination", scratch)
        rules = render(EVERYTHING, chart=str(next(Path(scratch).iterdir())))["PrometheusRule/kv-rusd"]["spec"]
    check(rules == yaml.safe_load(Path(TOP, "contrib/monitoring/alerts.yml").read_text()), "the rules of contrib/monitoring/alerts.yml")


def mistakes() -> None:
    for values, message in (("replicas=0", "replicas"), ("replicaCount=3", "replicaCount"), ("auth.rootPassword=x", "rootPassword"),
                            ("backup.maxAge=0d", "maxAge"), ("backup.enabled=true", "s3.path is required"),
                            ("s3.path=bucket,restore.snapshot=old.db", "requires replicas=1"),
                            ("tls.client.clientCertAuth=true", "requires tls.client.existingSecret")):
        done = run(args.helm, "template", CHART, "--kube-version=1.34.0", "--set", NO_KEYS + "," + values)
        check(done.returncode != 0 and message in done.stderr, "%s: %s" % (values, done.stderr))


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--helm", default="helm")
parser.add_argument("--server", required=True)
parser.add_argument("--ctl", required=True)
args = parser.parse_args()
tap = Tap()
for test in (lint, versions, restricted, commands, selectors, scaling, long_name, packaged_alerts, mistakes):
    tap.run("chart: " + test.__name__.replace("_", " "), test if shutil.which(args.helm) else lambda: "helm is not installed")
tap.end()
