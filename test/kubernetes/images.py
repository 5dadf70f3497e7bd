"""Cases that run the images without the chart.

test/kubernetes/images.py
"""
from __future__ import annotations

import os
from typing import Any

import yaml
from kube import DIR, IMAGE, LIMIT, TOP, Namespace, Writer, check, script, until

SIZE_LIMIT = 30_000_000


def variables(values: dict[str, str]) -> list[dict[str, str]]:
    return [{"name": name, "value": value} for name, value in values.items()]


def containerfile() -> None:
    """Compiles the sources in the Containerfile, and runs both images by default, by variables and by flags."""
    for target in ("drop-in", "debian"):
        script("image", "built:" + target, "target", target, timeout=6 * LIMIT)
    size = os.path.getsize(DIR + "/images/built-drop-in.tar")
    print("# the drop-in image has %.1f MB, the Debian variant %.1f MB" % (size / 1e6, os.path.getsize(DIR + "/images/built-debian.tar") / 1e6))
    check(size <= SIZE_LIMIT, "the drop-in image has %d bytes" % size)
    url = "http://0.0.0.0:1234"
    outside, inside = {"httpGet": {"path": "/readyz", "port": 1234}}, {"exec": {"command": ["etcdctl", "endpoint", "health"]}}
    ways: dict[str, tuple[dict[str, Any], dict[str, Any]]] = {
        "default": (inside, {}),
        "variables": (outside, {"env": variables({"ETCD_LISTEN_CLIENT_URLS": url, "ETCD_ADVERTISE_CLIENT_URLS": url, "ETCD_DATA_DIR": "/tmp/data"})}),
        "flags": (outside, {"command": ["etcd", "--listen-client-urls", url, "--advertise-client-urls", url, "--data-dir", "/tmp/data"]})}
    with Namespace("image") as space:
        for target, user in (("drop-in", 12345), ("debian", 2379)):
            for way, (handler, container) in ways.items():
                probe = {**handler, "periodSeconds": 2, "timeoutSeconds": 10}
                space.pod("%s-%s" % (target, way), "image", {"image": "localhost/built:" + target, "readinessProbe": probe, **container}, user)
        space.kubectl("wait", "--for=condition=Ready", "pod", "--all", "--timeout=%ds" % LIMIT)
        for pod in ("drop-in-default", "debian-default"):
            address = space.get("pods")[pod]["status"]["podIP"]
            check(space.tries(pod, "etcdctl", "--endpoints=%s:2379" % address, "get", "key").returncode != 0, pod + " listens only on localhost")
            for command in ("etcdctl put key value", "etcdctl snapshot save /tmp/saved.db", "etcdutl snapshot restore /tmp/saved.db --data-dir /tmp/restored"):
                space.kubectl("exec", pod, "--", *command.split())
        space.kubectl("exec", "debian-default", "--", "sh", "-c", "rusd_witness --version")


def compose() -> None:
    """The node has no Docker, so each service of the Compose file runs as a pod with its name, user and variables."""
    with open(os.path.join(TOP, "contrib/compose/compose.yaml")) as file:
        services = yaml.safe_load(file)["services"]
    with Namespace("compose") as space:
        domain = "members.%s.svc.cluster.local" % space.name
        space.service("members", publishNotReadyAddresses=True)

        def start(name: str) -> None:
            space.pod(name, "members", {"image": IMAGE, "env": variables(services[name]["environment"])}, int(services[name]["user"].split(":")[0]),
                      hostname=name, subdomain="members", dnsConfig={"searches": [domain]})

        def healthy(name: str) -> None:
            until(lambda: space.tries(name, *services[name]["healthcheck"]["test"][1:]).returncode == 0, name + " passes its health check")
        for step in (start, healthy):
            for name in services:
                step(name)
        with Writer(["%s.%s:2379" % (name, domain) for name in services]) as client:
            client.progresses()
            space.kubectl("delete", "pod", "rusd1")
            start("rusd1")
            healthy("rusd1")
            client.progresses()
            client.verify(space.ctl("rusd1"))
