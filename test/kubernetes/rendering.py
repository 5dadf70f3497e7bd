"""Renders the chart with Helm.

test/kubernetes/rendering.py
"""
from __future__ import annotations

import functools
import os
import shutil
import subprocess
from typing import Any

import yaml

from node import SLOW_DISK, TOP, check, missing

CHART = TOP + "/contrib/helm"
OPEN = "auth.allowAnonymous=true"
PASSWORD = "auth.existingSecret=root"
CERTIFICATES = "tls.client.existingSecret=tls,tls.client.clientCertAuth=true"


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


def template(*words: str, release: str = "kv", chart: str = CHART) -> list[str]:
    """This tree's chart allows anonymous clients, unless the words say otherwise."""
    return [helm(), "template", release, chart, "--kube-version=1.34.0", *(["--set", OPEN] if chart == CHART else []), *words]


def parse(printed: str) -> dict[str, Any]:
    found = [one for one in yaml.load_all(printed, getattr(yaml, "CSafeLoader", yaml.SafeLoader)) if one]
    objects = {"%s/%s" % (one["kind"], one["metadata"]["name"]): one for one in found}
    check(len(objects) == len(found), "no two objects have the same name")
    return objects


@functools.cache
def render(values: str, release: str = "kv", chart: str = CHART) -> dict[str, Any]:
    return parse(output(*template("--set", values, release=release, chart=chart)))


def variables(container: dict[str, Any]) -> dict[str, Any]:
    return {one["name"]: one.get("value") or one["valueFrom"] for one in container.get("env", [])}
