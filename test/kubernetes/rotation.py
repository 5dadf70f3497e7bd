"""Cases that execute the chart's procedures in doc/reference/credentials.md.

test/kubernetes/rotation.py
"""
from __future__ import annotations

import os
import shutil
import tempfile

from kube import CHART, ROOT, Namespace, Release, check, script, until
from releases import PASSWORD, tls_secret

from certs import Authority
from procedures import steps


def follow(release: Release, title: str, directory: str | None = None) -> None:
    directory = directory or tempfile.mkdtemp(dir=ROOT + "/tmp")
    prelude = 'cd {0}; SECRET=own; export HELM_NAMESPACE={1}; kubectl() {{ command kubectl -n {1} "$@"; }}\n'.format(directory[len(ROOT):], release.space.name)
    for _, text in steps(title):
        # The node has no openssl.
        script("in", "bash", "-euc", prelude + text.replace("contrib/helm", CHART).replace("openssl rand -hex 16", "echo " + os.urandom(16).hex()))
    release.refresh_mounts()


def secret_data(space: Namespace, name: str, key: str) -> str:
    return until(lambda: space.get("secrets")[name].get("data", {}).get(key), "the Secret is filled")


def wait_for_moves(release: Release, count: int) -> None:
    for pod in release.pods():
        until(lambda pod=pod: release.space.kubectl("logs", pod).count("moved a peer link") >= count, pod + " uses the new credentials")


def leaked_node() -> None:
    with Namespace("leak") as space:
        release = Release(space)
        space.secret("rusd-root", {"password": PASSWORD})
        release.install("auth.existingSecret=rusd-root")
        release.settles(3)
        leaked, member = secret_data(space, "rusd-peer-secret", "token"), release.members()["rusd-2"]["ID"]
        with release.writer(3, "--password", PASSWORD) as client:
            client.progresses()
            follow(release, "Cutting off a Kubernetes node")
            release.settles(3)
            check(release.members()["rusd-2"]["ID"] != member, "the member is replaced")
            space.kubectl("delete", "secret", "rusd-peer-secret")
            check("delete serviceaccount" in release.helm("upgrade", "rusd", CHART, "--reuse-values").stdout, "Helm warns that this renews nothing")
            follow(release, "Peer Secret")
            check(secret_data(space, "rusd-peer-secret", "token") != leaked, "the peer secret is new")
            wait_for_moves(release, 4)
            client.progresses()
        follow(release, "Root password Secret")
        follow(release, "Restarting the pods")
        release.settles(3)
        release.holds(3, client)
        check("authentication failed" in space.tries("rusd-0", "rusdctl", "--password=" + PASSWORD, "get", "key").stderr, "the old password fails")


def new_peer_ca() -> None:
    with Namespace("peer-ca") as space, tempfile.TemporaryDirectory(dir=ROOT + "/tmp") as directory:
        release = Release(space)
        tls_secret(space, "own", directory, "*." + release.domain)
        release.install("replicas=2", "tls.peer.existingSecret=own")
        ca = Authority(directory, "next")
        for source, target in zip((ca.cert, *ca.issue("rusd", dns="*." + release.domain)), ("ca.crt", "tls.crt", "tls.key")):
            shutil.copy(source, os.path.join(directory, target))
        release.settles(2)
        old = secret_data(space, "own", "ca.crt")
        with release.writer(2) as client:
            follow(release, "Certificate Secrets", directory)
            check(secret_data(space, "own", "ca.crt") != old, "the CA is new")
            wait_for_moves(release, 2)
            client.progresses()
        release.holds(2, client)
