"""Cases that install the Helm chart.

test/kubernetes/releases.py
"""
from __future__ import annotations

import os
import tempfile
import time
from pathlib import Path

from kube import CHART, Namespace, Release, attempt, check, is_ready, measured, script, until

from certs import Authority

PASSWORD = "open sesame"


def tls_secret(space: Namespace, name: str, directory: str, names: str) -> list[str]:
    """Returns the files of the CA, the certificate and the key."""
    authority = Authority(directory, name)
    files = [authority.cert, *authority.issue("rusd", dns=names)]
    space.secret(name, {key: Path(path).read_text() for key, path in zip(("ca.crt", "tls.crt", "tls.key"), files)})
    return files


def scale() -> None:
    """The last steps reuse the volumes of removed members, and roll back."""
    with Namespace("scale") as space:
        release = Release(space)
        release.install("replicas=1")
        release.settles(1)
        first = release.pods()["rusd-0"]["metadata"]["uid"]
        with release.writer(5) as client:
            for count in (3, 5, 3, 1, 3):
                began = client.progresses()
                release.resize(count)
                release.settles(count)
                measured("to %d replicas" % count, time.monotonic() - began)
                measured("  longest write pause", client.longest_pause(began))
                release.holds(count, client)
            release.succeeds("rollback", "rusd")
            release.settles(1)
            client.progresses()
            release.holds(1, client)
        check(release.pods()["rusd-0"]["metadata"]["uid"] == first, "scaling restarts no pod")
        release.refuses("cannot be changed", "upgrade", "rusd", CHART, "--reuse-values", "--set=tls.peer.enabled=false")


def gitops() -> None:
    """Only helm template and kubectl apply, with the kubelet's usual delay for ConfigMaps.  The last step stops all pods at once."""
    with Namespace("gitops") as space:
        release = Release(space)
        release.apply()
        release.settles(3)
        with release.writer(5) as client:
            for count, version in ((5, 1), (1, 1), (3, 1), (3, 2), (1, 3)):
                old = release.pods()["rusd-0"]["metadata"]["uid"]
                began = client.progresses()
                release.apply("replicas=%d" % count, *(["podAnnotations.version=v%d" % version] if version > 1 else []))
                release.settles(count)
                measured("to %d replicas of version %d" % (count, version), time.monotonic() - began)
                measured("  longest write pause", client.longest_pause(began))
                check((release.pods()["rusd-0"]["metadata"]["uid"] == old) == (version == 1), "only an upgrade replaces the first pod")
                release.holds(count, client)


def wrong_image() -> None:
    with Namespace("wrong-image") as space:
        release = Release(space)
        with release.writer(3) as client:
            release.install("image.tag=mistyped", "image.pullPolicy=Never")
            until(lambda: space.kubectl("get", "pods").count("ErrImageNeverPull") == 3, "no pod finds its image")
            began = time.monotonic()
            release.upgrade("image.tag=")
            release.settles(3)
            measured("from the upgrade to three voters", time.monotonic() - began)
            client.progresses()
            release.holds(3, client)


def one_volume_lost() -> None:
    """It is that of the member that bootstrapped the cluster."""
    with Namespace("one-lost") as space:
        release = Release(space)
        release.install()
        release.settles(3)
        old = release.members()["rusd-0"]["ID"]
        with release.writer(3) as client:
            began = client.progresses()
            release.lose_volumes(0)
            until(lambda: is_ready(release.pods()["rusd-0"]), "the new pod is ready")
            measured("from the deletion to a ready voter", time.monotonic() - began, goal=30)
            release.settles(3)
            check(release.members()["rusd-0"]["ID"] != old, "it has rejoined as a new member")
            measured("longest write pause", client.longest_pause(began))
            release.holds(3, client)


def rolling_restarts() -> None:
    """Five with the default peer TLS.  Five with a user's Secret, whose wildcard name members check by reverse DNS."""
    for own in (False, True):
        with Namespace("restarts") as space, tempfile.TemporaryDirectory() as scratch:
            release = Release(space)
            if own:
                tls_secret(space, "own", scratch, "*." + release.domain)
            release.install(*(["tls.peer.existingSecret=own"] if own else []))
            release.settles(3)
            with release.writer(3) as client:
                for number in range(1, 6):
                    old = {pod["metadata"]["uid"] for pod in release.pods().values()}
                    began = client.progresses()
                    if number == 1:
                        release.upgrade("podAnnotations.changed=yes")
                    else:
                        space.kubectl("rollout", "restart", "statefulset/rusd")
                    release.settles(3)
                    check(not old & {pod["metadata"]["uid"] for pod in release.pods().values()}, "all pods were replaced")
                    measured("longest write pause in restart %d" % number, client.longest_pause(began), goal=2)
                release.holds(3, client)


def reinstall() -> None:
    """What an operator does besides upgrading: misuse kubectl scale, reinstall, grow the volumes, and add and change a password."""
    with Namespace("reinstall") as space:
        release = Release(space)
        release.install("shutdownWaitSeconds=5")
        release.settles(3)
        with release.writer(3) as client:
            client.progresses()
            space.kubectl("scale", "statefulset/rusd", "--replicas=1")
            until(lambda: len(release.pods()) == 1, "the quorum is lost")
            space.kubectl("scale", "statefulset/rusd", "--replicas=3")
            release.settles(3)
            client.progresses()

            release.uninstall()
            release.install()
            release.settles(3)
            client.progresses()

            # Local volumes cannot grow, so this leaves out the patch of the claims.
            pods = {pod["metadata"]["uid"] for pod in release.pods().values()}
            release.refuses("growing-volumes", "upgrade", "rusd", CHART, "--reuse-values", "--set=persistence.size=20Gi")
            space.kubectl("delete", "statefulset", "rusd", "--cascade=orphan")
            release.upgrade("persistence.size=20Gi")
            release.settles(3)
            check({pod["metadata"]["uid"] for pod in release.pods().values()} == pods, "the new StatefulSet keeps the pods")
            client.progresses()

            space.secret("root", {"password": PASSWORD})
            release.upgrade("auth.existingSecret=root")
            release.settles(3)
            check_closed(release)

            space.change_secret("root", {"password": "changed"})
            release.refresh_mounts()
            until(lambda: all("does not hold root's password" in space.kubectl("logs", pod) for pod in release.pods()), "all members have the changed Secret")
            check(release.reports("root-password-mismatch"), "no condition")
            space.kubectl("exec", "-i", "rusd-0", "--", "rusdctl", "--password=" + PASSWORD, "user", "passwd", "root", "--interactive=false", stdin="changed\n")
            until(lambda: not release.reports("root-password-mismatch"), "the passwords agree")
            release.holds(3, client)


def check_closed(release: Release) -> None:
    done = release.space.tries(release.name + "-0", "rusdctl", "--password=wrong", "--command-timeout=2m", "get", "key")
    check("authentication failed" in done.stderr, "authentication is on: " + done.stdout + done.stderr)


def check_not_serving(release: Release, *numbers: int) -> None:
    """Checks that these members run, but serve not even a serializable read."""
    for pod in ("rusd-%d" % number for number in numbers):
        until(lambda: any(status.get("started") for status in release.pods()[pod]["status"].get("containerStatuses", [])), pod + " is live")
    for pod in ("rusd-%d" % number for number in numbers):
        done = release.space.tries(pod, "rusdctl", "get", "--consistency=s", "--command-timeout=10s", "key")
        check(done.returncode != 0 and done.stderr.startswith("Error: "), "%s refuses reads: %s" % (pod, done.stdout + done.stderr))
        check(not is_ready(release.pods()[pod]), pod + " is not ready")


def two_volumes_lost() -> None:
    """The survivor is the leader, because a follower may lack the last acknowledged writes."""
    with Namespace("two-lost") as space:
        release = Release(space)
        release.install("shutdownWaitSeconds=5")
        release.settles(3)
        endpoints = ",".join("rusd-%d.%s:2379" % (number, release.domain) for number in range(3))
        with release.writer(3) as client:
            client.progresses()
            release.ctl(2)("--endpoints", endpoints, "move-leader", "%x" % release.members()["rusd-2"]["ID"])
            release.lose_volumes(0, 1)
            check_not_serving(release, 0, 1)
            acknowledged = len(client.times())
            # Without the survivor, the empty members are a majority and see no data anywhere.
            space.kubectl("scale", "statefulset/rusd", "--replicas=2")
            until(lambda: "rusd-2" not in release.pods(), "the survivor has stopped")
            check_not_serving(release, 0, 1)
            space.kubectl("scale", "statefulset/rusd", "--replicas=3")
            until(lambda: "rusd-2" in release.pods(), "the survivor is back")
            check_not_serving(release, 2, 0, 1)
            check(len(client.times()) == acknowledged, "no write is acknowledged without a quorum")
            began = time.monotonic()
            space.kubectl("exec", "rusd-2", "--", "rusdctl", "force-new-cluster", "--data-dir", "/var/lib/rusd/data")
            measured("from the command to writes", client.progresses() - began)
            release.settles(3)
            measured("from the command to three voters", time.monotonic() - began)
            release.holds(3, client)


def full_store() -> None:
    with Namespace("full") as space:
        release = Release(space)
        release.install("quotaBytes=%d" % (4 << 20), "tls.peer.enabled=false")
        release.settles(3)

        def refused() -> bool:
            done = attempt("in", "kubectl", "-n", space.name, "exec", "-i", "rusd-0", "--", "rusdctl", "put", "large/%f" % time.time(), stdin=os.urandom(500000).hex())
            return "database space exceeded" in done.stderr
        until(refused, "the quota is reached")
        check("NOSPACE" in release.ctl(0)("alarm", "list"), "the alarm is raised")
        probes = release.pods()["rusd-0"]["spec"]["containers"][0]
        for number in range(3):
            for probe in ("startupProbe", "livenessProbe", "readinessProbe"):
                script("in", "curl", "-fsS", "http://rusd-%d.%s:2381%s" % (number, release.domain, probes[probe]["httpGet"]["path"]))
        # New pods must work too, or the quota could never be raised.
        release.upgrade("podAnnotations.changed=yes")
        release.settles(3)
        check(refused(), "the store is still full")
        release.upgrade("quotaBytes=%d" % (64 << 20))
        release.settles(3)
        until(lambda: not refused(), "a larger quota ends the alarm")
