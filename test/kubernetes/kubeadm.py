"""Cases in which rusd is the store of the control plane.

test/kubernetes/kubeadm.py
"""
from __future__ import annotations

import os
import re
import shutil
import subprocess

import pytest
import yaml
from kube import IMAGE, LIMIT, REPOSITORY, ROOT, TAG, Namespace, Writer, attempt, check, measured, script, until

MANIFEST = ROOT + "/etc/kubernetes/manifests/etcd.yaml"
TLS = ["/etc/kubernetes/pki/etcd/" + name for name in ("ca.crt", "healthcheck-client.crt", "healthcheck-client.key")]


def writer() -> Writer:
    return Writer(["127.0.0.1:2379"], "--tls", *(ROOT + path for path in TLS))


def etcdctl(*words: str) -> str:
    """As runbooks for kubeadm call it."""
    return script("in", "kubectl", "-n", "kube-system", "exec", "etcd-node", "--", "etcdctl", "--command-timeout=2m", "--dial-timeout=30s",
                  "--cacert", TLS[0], "--cert", TLS[1], "--key", TLS[2], *words)


def runs(image: str) -> None:
    """Waits until the API server, which needs the store for this, reports the store's pod as ready with this image."""
    query = "jsonpath={.spec.containers[0].image} {.status.containerStatuses[0].ready}"
    until(lambda: attempt("in", "kubectl", "-n", "kube-system", "get", "pod", "etcd-node", "-o", query).stdout == image + " true", image + " is ready")


def set_manifest(text: str) -> None:
    """The kubelet must not see half a file."""
    with open(ROOT + "/etc/kubernetes/etcd.new", "w") as file:
        file.write(text)
    os.rename(file.name, MANIFEST)


def init(tarball: str) -> None:
    """The node was started with the drop-in image.  kubeadm then upgrades the store to a later tag."""
    runs(IMAGE)
    with writer() as client, Namespace("kubeadm") as space:
        space.secret("before", {"key": "value"})
        later = re.sub(r"\d+$", lambda patch: str(int(patch.group()) + 1), TAG)
        script("image", "rusd/etcd:" + later, "tarball", tarball)
        configuration = script("in", "kubectl", "-n", "kube-system", "get", "configmap", "kubeadm-config", "-o", "yaml")
        script("in", "kubectl", "replace", "-f", "-", stdin=configuration.replace(TAG, later))
        began = client.progresses()
        script("in", "kubeadm", "upgrade", "node", "phase", "control-plane", "--certificate-renewal=false")
        runs("%s/etcd:%s" % (REPOSITORY, later))
        measured("longest write pause during kubeadm upgrade", client.longest_pause(began))
        client.verify(etcdctl)
        check("before" in space.get("secrets"), "objects survive the upgrade")


def way_back(manifest: str) -> None:
    """The procedure of doc/reference/kubernetes.md that keeps the writes since the takeover."""
    os.remove(MANIFEST)
    until(lambda: attempt("in", "pgrep", "-f", "^etcd ").returncode == 1, "the kubelet has stopped rusd")
    script("in", "rusdctl", "snapshot", "save", "--data-dir", "/var/lib/etcd", "/var/backups/rusd.db")
    script("in", "mv", "/var/lib/etcd", "/var/lib/etcd.rusd")
    script("in", "etcdutl", "snapshot", "restore", "/var/backups/rusd.db", "--data-dir", "/var/lib/etcd", "--name", "node",
           "--initial-cluster", "node=https://10.88.0.1:2380", "--initial-advertise-peer-urls", "https://10.88.0.1:2380")
    set_manifest(manifest)


def takeover(ctl: str, etcd: str) -> None:
    """Replaces the node with one that starts on etcd."""
    programs = [os.path.join(os.path.dirname(shutil.which(etcd) or etcd), name) for name in ("etcd", "etcdctl", "etcdutl")]
    if not all(map(os.path.exists, programs)):
        pytest.skip("needs etcd 3.6 or later, next to etcdctl and etcdutl: make check-kubernetes ETCD=/path/to/etcd")
    version = subprocess.run([programs[0], "--version"], capture_output=True, text=True, check=True).stdout.split()[2]
    script("down")
    script("image", "etcd:" + version, "programs", *programs)
    script("up", "localhost", version, timeout=3 * LIMIT)
    for program in (programs[2], ctl, os.path.join(os.path.dirname(ctl), "rusd")):
        shutil.copy(program, ROOT + "/usr/local/bin")
    with open(MANIFEST) as file:
        original = file.read()
    edited = yaml.safe_load(original)
    container = edited["spec"]["containers"][0]
    container["image"] = IMAGE
    container.setdefault("env", []).append({"name": "RUSD_TAKE_OVER_ETCD", "value": "true"})
    with writer() as client:
        space = Namespace("takeover")
        space.secret("by-etcd", {"key": "value"})
        began = client.progresses()
        set_manifest(yaml.safe_dump(edited))
        runs(IMAGE)
        measured("longest write pause during the takeover", client.longest_pause(began))
        client.verify(etcdctl)
        space.secret("by-rusd", {"key": "value"})
        began = client.progresses()
        way_back(original)
        runs("localhost/etcd:" + version)
        measured("longest write pause on the way back", client.longest_pause(began))
        client.verify(etcdctl)
        check(space.get("secrets").keys() == {"by-etcd", "by-rusd"}, "objects written to either store survive")
