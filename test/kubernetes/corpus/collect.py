#!/usr/bin/env python3
"""Runs workloads on a fresh kubelet node, and saves what Kubernetes has stored for them (README here).

    collect.py training | held-out

test/kubernetes/corpus/collect.py
"""
from __future__ import annotations

import json
import os
import random
import sys
import tempfile
from collections.abc import Iterable
from contextlib import closing
from pathlib import Path
from typing import Any

import yaml

HERE = Path(__file__).resolve().parent
sys.path += [str(HERE.parent), str(HERE.parents[1] / "lib")]
import kubeobjects                                  # noqa: E402
import workloads                                    # noqa: E402
from image_server import Registry                   # noqa: E402
from kube import DIR, LIMIT, ROOT, script           # noqa: E402
from kubeadm import TLS                             # noqa: E402
from node import Client, Tls, wait_until            # noqa: E402

Json = dict[str, Any]
REGISTRIES = ("registry.example.com", "images.example.org")


def kubectl(*words: str, objects: Iterable[Json] = ()) -> str:
    return script("in", "kubectl", *words, stdin="\n".join(map(json.dumps, objects)))


def serve_images() -> None:
    url = "http://127.0.0.1:%d" % Registry().server_port
    for name in REGISTRIES:
        directory = Path(ROOT, "etc/containerd/certs.d", name)
        directory.mkdir(parents=True, exist_ok=True)
        (directory / "hosts.toml").write_text('server = "%s"\n[host."%s"]\n' % (url, url))


def define(objects: Iterable[Json]) -> None:
    """Creates definitions for the custom resources, which are the objects with a status."""
    kinds = {(*one["apiVersion"].split("/"), one["kind"]) for one in objects if "status" in one}
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    kubectl("apply", "-f", "-", objects=(
        {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "%ss.%s" % (kind.lower(), group)},
         "spec": {"group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": kind.lower() + "s"},
                  "versions": [{"name": version, "served": True, "storage": True, "schema": schema, "subresources": {"status": {}}}]}}
        for group, version, kind in kinds))
    kubectl("wait", "--for=condition=Established", "crd", "--all", "--timeout=%ds" % LIMIT)


def install(release: Json) -> None:
    """A release has a name, a namespace, objects, and the words of the tool that installs them."""
    tool, *options = release["tool"].split()
    objects = [{field: value for field, value in one.items() if field != "status"} for one in release["objects"]]
    if tool == "helm":
        with tempfile.TemporaryDirectory(dir=ROOT + "/tmp") as chart:
            Path(chart, "Chart.yaml").write_text(yaml.safe_dump({"apiVersion": "v2", "name": release["name"], "version": "1.0.0"}))
            Path(chart, "templates").mkdir()
            Path(chart, "templates", "all.yaml").write_text(yaml.safe_dump_all(json.loads(json.dumps(objects))))
            script("in", "helm", "-n", release["namespace"], "upgrade", "--install", release["name"], chart[len(ROOT):], *options)
    else:
        kubectl("-n", release["namespace"], "apply", "-f", "-", *options, objects=objects)
    # No operator runs, so this writes the status of custom resources.
    states = [{"apiVersion": one["apiVersion"], "kind": one["kind"], "metadata": {"name": one["metadata"]["name"]}, "status": one["status"]}
              for one in release["objects"] if "status" in one]
    if states:
        kubectl("-n", release["namespace"], "apply", "--server-side", "--subresource=status", "--field-manager=" + release["operator"], "-f", "-", objects=states)


def is_settled() -> bool:
    """Whether each pod is ready, complete, or failing as its workload intends."""
    def settled(pod: Json) -> bool:
        status = json.dumps(pod["status"])
        is_ready = any(one["type"] == "Ready" and one["status"] == "True" for one in pod["status"].get("conditions", []))
        return "deletionTimestamp" not in pod["metadata"] and (is_ready or pod["status"]["phase"] in ("Succeeded", "Failed") or "Unschedulable" in status
                                                               or "BackOff" in status or '"lastState": {"terminated"' in status)
    return all(map(settled, json.loads(kubectl("get", "pods", "-A", "-o", "json"))["items"]))


def anonymous(value: bytes, machine: Json) -> bytes:
    """Replaces what identifies the machine by text of the same length, which keeps the protobuf valid."""
    for field in ("machineID", "systemUUID", "bootID", "kernelVersion"):
        other = "".join(random.Random(field + str(at)).choice("0123456789abcdef") if one.isalnum() else one for at, one in enumerate(machine[field]))
        value = value.replace(machine[field].encode(), other.encode())
    return value


def save(name: str, client: Client, since: int) -> None:
    """Omits the built-in objects, which are the same in every cluster and would flatter the dictionary."""
    machine = json.loads(kubectl("get", "node", "node", "-o", "json"))["status"]["nodeInfo"]
    found = client.range(b"/registry/", b"/registry0").kvs
    kept = [one for one in found if one.create_revision > since or one.key.startswith((b"/registry/minions/", b"/registry/leases/"))]
    kubeobjects.write(name, (kubeobjects.Stored(one.key, anonymous(one.value, machine), one.lease != 0) for one in kept))
    print("saved %d of %d objects" % (len(kept), len(found)))


def collect(name: str) -> None:
    releases = workloads.releases() if name == "training" else yaml.safe_load((HERE / "held-out.yaml").read_text())["releases"]
    serve_images()
    with closing(Client("127.0.0.1:2379", Tls(*(ROOT + path for path in TLS)))) as client:
        since = client.range(b"/").header.revision
        kubectl("apply", "-f", "-", objects=({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": space}} for space in {one["namespace"] for one in releases}))
        define(one for release in releases for one in release["objects"])
        for release in releases:
            install(release)
        wait_until(is_settled, "the pods have started", LIMIT, every=10)
        for release in releases:
            if "then" in release:
                kubectl("-n", release["namespace"], *release["then"].split())
        for space in {one["namespace"] for one in releases if "rollout" in one.get("then", "")}:
            kubectl("-n", space, "rollout", "status", "deployment", "--timeout=%ds" % LIMIT)
        wait_until(is_settled, "the pods have been replaced", LIMIT, every=10)
        save(name, client, since)


def main() -> None:
    if sys.argv[1:] not in (["training"], ["held-out"]):
        sys.exit(__doc__)
    if os.readlink("/proc/self/ns/net") != os.readlink("/proc/%d/ns/net" % int(Path(DIR, "run/pid").read_text())):
        os.execv(HERE.parent / "node/beside", ["beside", sys.executable, *sys.argv])
    collect(sys.argv[1])


if __name__ == "__main__":
    main()
