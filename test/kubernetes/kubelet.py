"""The images, kubeadm and the Helm chart on a real kubelet (README here).  TAP.

test/kubernetes/kubelet.py
"""
from __future__ import annotations

import argparse
import os
import shutil
from collections.abc import Callable

import images
import kubeadm
import releases
from kube import DIR, LIMIT, REPOSITORY, TAG, attempt, script



def obstacle() -> str | None:
    if os.geteuid() != 0:
        return "needs root"
    if not os.path.isdir("/sys/fs/cgroup/memory"):
        return "needs cgroup v1"
    missing = [name for name in ("debootstrap", "buildah", "dpkg-scanpackages", "micromamba") if not shutil.which(name)]
    return "needs " + ", ".join(missing) if missing else None


def start(tarball: str, reuse: bool) -> None:
    script("prepare", timeout=6 * LIMIT)
    reuse = reuse and os.path.exists(DIR + "/run/pid") and attempt("in", "kubectl", "get", "nodes").returncode == 0
    if not reuse:
        script("down")
    script("image", "rusd/etcd:" + TAG, "tarball", tarball)
    if not reuse:
        script("up", REPOSITORY, TAG, timeout=3 * LIMIT)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", required=True, help="directory with rusd, rusdctl and static.tar")
    parser.add_argument("--etcd", default="etcd")
    parser.add_argument("--only", default="", help="names of cases, separated by commas")
    parser.add_argument("--keep", action="store_true", help="use a running node, and leave it running")
    args = parser.parse_args()
    tarball, ctl = (os.path.abspath(os.path.join(args.build, name)) for name in ("static.tar", "rusdctl"))
    cases: dict[str, tuple[str, Callable[[], object]]] = {
        "kubeadm": ("kubeadm init and upgrade with only the image changed", lambda: kubeadm.init(tarball)),
        "scale": ("1, 3, 5, 3, 1 replicas by helm upgrade", releases.scale),
        "one-lost": ("a pod deleted with its volume rejoins", releases.one_volume_lost),
        "restarts": ("ten rolling restarts with peer TLS", releases.rolling_restarts),
        "two-lost": ("two of three volumes deleted", releases.two_volumes_lost),
        "backup": ("backup to MinIO, uninstall, restore", releases.backup_and_restore),
        "full": ("a full store leaves pods ready", releases.full_store),
        "reinstall": ("new peer certificates, kubectl scale, reinstallation", releases.reinstall),
        "compose": ("the members of the Compose file", images.compose),
        "image": ("both images of the Containerfile", images.containerfile),
        "takeover": ("takeover of kubeadm's etcd, and the way back", lambda: kubeadm.takeover(ctl, args.etcd))}
    chosen = args.only.split(",") if args.only else list(cases)
    if not set(chosen) <= cases.keys():
        parser.error("the cases are " + ", ".join(cases))
    tap = Tap()
    if obstacle():
        tap.run("a Kubernetes node", obstacle)
        tap.end()
    try:
        tap.run("a node starts with the drop-in image", start, tarball, args.keep)
        for name in [] if tap.bad else [name for name in cases if name in chosen]:
            tap.run("%s: %s" % (name, cases[name][0]), cases[name][1])
    finally:
        if not args.keep:
            script("down")
    tap.end()
