"""The images, kubeadm and the Helm chart on a real kubelet (README here).

The tests share one node, because it takes minutes to start.  So they run in one process, in the order of this file.

test/kubernetes/kubelet.py
"""
from __future__ import annotations

import os
import shutil

import pytest

import migrate
import backups
import images
import kubeadm
import releases
import rotation
from kube import DIR, LIMIT, REPOSITORY, TAG, attempt, script
from node import missing

pytestmark = [pytest.mark.manual, pytest.mark.busy, pytest.mark.xdist_group("kubelet")]

CASES = {"scale": releases.scale, "gitops": releases.gitops, "wrong-image": releases.wrong_image, "one-lost": releases.one_volume_lost,
         "restarts": releases.rolling_restarts, "two-lost": releases.two_volumes_lost, "full": releases.full_store, "reinstall": releases.reinstall,
         "backup": backups.backup_and_restore, "all-lost": backups.all_volumes_lost, "point-in-time": backups.point_in_time,
         "secured": backups.secured_bucket, "clone": backups.clone, "compose": images.compose, "image": images.containerfile}
ETCD = os.environ.get("ETCD") or "etcd"


def start(tarball: str, reuse: bool) -> None:
    script("prepare", timeout=6 * LIMIT)
    reuse = reuse and os.path.exists(DIR + "/run/pid") and attempt("in", "kubectl", "get", "nodes").returncode == 0
    if not reuse:
        script("down")
    script("image", "rusd/etcd:" + TAG, "tarball", tarball)
    script("image", "rusd/loader:" + TAG, "loader", tarball)
    if not reuse:
        script("up", REPOSITORY, TAG, timeout=3 * LIMIT)


@pytest.fixture(scope="module", autouse=True)
def kubernetes(request, build):
    """The node detaches from this process, so the cleanup after each test leaves it alone.  KEEP=1 reuses a running one, and leaves it running."""
    if os.geteuid() != 0 or not os.path.isdir("/sys/fs/cgroup/memory"):
        pytest.skip("needs root and cgroup v1")
    for name in ("debootstrap", "buildah", "dpkg-scanpackages", "micromamba"):
        if not shutil.which(name):
            missing(name)
    keep = bool(os.environ.get("KEEP"))
    if not keep:
        request.addfinalizer(lambda: script("down"))
    start(build + "/static.tar", keep)


def test_kubeadm(build):
    kubeadm.init(build + "/static.tar")


@pytest.mark.parametrize("name", CASES)
def test_case(name):
    CASES[name]()


def test_rotation_after_leak():
    rotation.leaked_node()


def test_rotation_of_peer_ca():
    rotation.new_peer_ca()


def test_previous_release():
    migrate.previous_release()


def test_bitnami():
    migrate.bitnami(ETCD)


def test_takeover(ctl):
    """Comes last, because it replaces the node."""
    kubeadm.takeover(ctl, ETCD)
