"""Cases that install the Helm chart.

test/kubernetes/releases.py
"""
from __future__ import annotations

import base64
import os
import tempfile
import time
from pathlib import Path

from kube import CHART, LIMIT, Namespace, Release, attempt, check, is_ready, measured, script, until

from certs import Authority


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
                release.upgrade("replicas=%d" % count)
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
    """Five with the generated Secret.  Five with a user's Secret, whose wildcard name members check by reverse DNS."""
    with Namespace("restarts") as space:
        release = Release(space)
        release.install()
        release.settles(3)
        generated = space.get("secrets")["rusd-peer-tls"]["data"]
        space.secret("own", {name: base64.b64decode(text).decode() for name, text in generated.items()})
        with release.writer(3) as client:
            for number in range(1, 11):
                old = {pod["metadata"]["uid"] for pod in release.pods().values()}
                began = client.progresses()
                if number == 1:
                    release.upgrade("podAnnotations.changed=yes")
                    check(space.get("secrets")["rusd-peer-tls"]["data"] == generated, "an upgrade keeps the certificates")
                elif number == 6:
                    release.upgrade("tls.peer.existingSecret=own")
                else:
                    space.kubectl("rollout", "restart", "statefulset/rusd")
                release.settles(3)
                check(not old & {pod["metadata"]["uid"] for pod in release.pods().values()}, "all pods were replaced")
                measured("longest write pause in restart %d" % number, client.longest_pause(began), goal=2)
            release.holds(3, client)


def reinstall() -> None:
    """What an operator does besides upgrading: renew the peer certificates, misuse kubectl scale, and reinstall."""
    with Namespace("reinstall") as space:
        release = Release(space)
        release.install()
        release.settles(3)
        with release.writer(3) as client:
            client.progresses()
            old = space.get("secrets")["rusd-peer-tls"]["data"]
            space.kubectl("delete", "secret", "rusd-peer-tls")
            release.upgrade("replicas=3")
            check(space.get("secrets")["rusd-peer-tls"]["data"] != old, "the certificates are new")
            until(lambda: all("reloaded TLS files" in space.kubectl("logs", pod) for pod in release.pods()), "all members have reloaded them")
            space.kubectl("delete", "pod", "rusd-1")
            release.settles(3)

            space.kubectl("scale", "statefulset/rusd", "--replicas=1")
            until(lambda: len(release.pods()) == 1, "the quorum is lost")
            space.kubectl("scale", "statefulset/rusd", "--replicas=3")
            release.settles(3)
            client.progresses()

            release.succeeds("uninstall", "rusd")
            until(lambda: not release.pods(), "the pods are gone")
            release.install()
            release.settles(3)
            client.progresses()
            release.holds(3, client)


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
        release.install()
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
            done = attempt("in", "kubectl", "-n", space.name, "exec", "-i", "rusd-0", "--", "rusdctl", "put", "large/%f" % time.time(), stdin="x" * 1000000)
            return "database space exceeded" in done.stderr
        until(refused, "the quota is reached")
        check("NOSPACE" in release.ctl(0)("alarm", "list"), "the alarm is raised")
        probes = release.pods()["rusd-0"]["spec"]["containers"][0]
        for number in range(3):
            for probe in ("startupProbe", "livenessProbe", "readinessProbe"):
                script("in", "curl", "-fsS", "http://rusd-%d.%s:2381%s" % (number, release.domain, probes[probe]["httpGet"]["path"]))
        # The hook and new pods must work too, or the quota could never be raised.
        release.upgrade("podAnnotations.changed=yes")
        release.settles(3)
        check(refused(), "the store is still full")
        release.upgrade("quotaBytes=%d" % (64 << 20))
        release.settles(3)
        until(lambda: not refused(), "a larger quota ends the alarm")


def start_minio(space: Namespace) -> list[str]:
    """Returns an rclone command for it."""
    keys = {"AWS_ACCESS_KEY_ID": "backup", "AWS_SECRET_ACCESS_KEY": os.urandom(12).hex()}
    space.secret("s3", keys)
    space.service("minio")
    variables = {"MINIO_ROOT_USER": keys["AWS_ACCESS_KEY_ID"], "MINIO_ROOT_PASSWORD": keys["AWS_SECRET_ACCESS_KEY"], "MINIO_UPDATE": "off", "HOME": "/data"}
    space.pod("minio", "minio", {"image": "localhost/minio:local", "command": ["minio", "server", "/data/s3"],
                                 "env": [{"name": name, "value": value} for name, value in variables.items()],
                                 "readinessProbe": {"httpGet": {"path": "/minio/health/cluster", "port": 9000}, "periodSeconds": 2, "timeoutSeconds": 10},
                                 "volumeMounts": [{"name": "data", "mountPath": "/data"}]}, volumes=[{"name": "data", "emptyDir": {}}])
    rclone = ["rclone", "--config=/dev/null", "--s3-provider=Minio", "--s3-endpoint=http://minio.%s.svc.cluster.local:9000" % space.name,
              "--s3-access-key-id=" + keys["AWS_ACCESS_KEY_ID"], "--s3-secret-access-key=" + keys["AWS_SECRET_ACCESS_KEY"]]
    space.kubectl("wait", "--for=condition=Ready", "pod/minio", "--timeout=%ds" % LIMIT)
    script("in", *rclone, "mkdir", ":s3:backups")
    return rclone


def backup_and_restore() -> None:
    """With a root password and client certificates, which the Jobs need too."""
    with Namespace("backup") as space, tempfile.TemporaryDirectory() as scratch:
        release, rclone = Release(space), start_minio(space)
        authority = Authority(scratch, "clients")
        tls = [authority.cert, *authority.issue("rusd", dns="*.%s,DNS:rusd.%s.svc.cluster.local" % (release.domain, space.name))]
        space.secret("tls", {name: Path(path).read_text() for name, path in zip(("ca.crt", "tls.crt", "tls.key"), tls)})
        space.secret("root", {"password": "open sesame\n"})
        login = ("--tls", *tls, "--password", "open sesame")
        values = ("auth.existingSecret=root", "tls.client.existingSecret=tls", "tls.client.clientCertAuth=true", "s3.image=localhost/rclone:local",
                  "s3.path=backups/kv", "s3.provider=Minio", "s3.endpoint=http://minio:9000", "s3.existingSecret=s3")

        def stored() -> set[str]:
            return set(script("in", *rclone, "lsf", ":s3:backups/kv").split())
        old = {"rusd-backup-1-aaaaa.db", "other-backup-1-aaaaa.db"}
        for name in old:
            script("in", *rclone, "touch", "--timestamp=2020-01-01T00:00:00", ":s3:backups/kv/" + name)

        release.install(*values)
        release.settles(3)
        check("authentication failed" in space.tries("rusd-0", "rusdctl", "--password=wrong", "get", "key").stderr, "authentication is on")
        with release.writer(3, *login) as before:
            before.progresses()
            release.upgrade("backup.enabled=true", "backup.schedule=* * * * *", "backup.maxAge=1d")
            until(lambda: (now := stored()) - old and now & old == {"other-backup-1-aaaaa.db"}, "a scheduled backup replaces only this release's old one")
            before.progresses()
        # No backup has later writes, so the client stops for the last one.
        space.kubectl("create", "job", "last", "--from=cronjob/rusd-backup")
        space.kubectl("wait", "--for=condition=Complete", "job/last", "--timeout=%ds" % LIMIT)
        snapshot, = (name for name in stored() if name.startswith("last-"))

        release.succeeds("uninstall", "rusd")
        restore = (*values, "replicas=1", "restore.snapshot=" + snapshot, "restore.bumpRevision=1000000000")
        release.refuses("requires new volumes", "install", "rusd", CHART, "--set=" + ",".join(restore))
        space.kubectl("delete", "pvc", "-l", "app.kubernetes.io/instance=rusd")
        release.install(*restore, "restore.snapshot=mistyped.db")
        until(lambda: any(status["name"] == "download" and status["restartCount"] for pod in release.pods().values()
                          for status in pod["status"].get("initContainerStatuses", [])), "the download of a missing snapshot fails")
        release.succeeds("uninstall", "rusd")
        space.kubectl("delete", "pvc", "-l", "app.kubernetes.io/instance=rusd")
        space.add_volumes(3)
        with release.writer(3, *login) as after:
            release.install(*restore)
            release.settles(1)
            after.progresses()
            # A restart must not restore again.
            space.kubectl("delete", "pod", "rusd-0")
            after.progresses()
            release.upgrade("restore.snapshot=", "replicas=3")
            release.settles(3)
            after.progresses()
            release.holds(3, before, after)
        check(int(release.ctl(0)("get", "key", "-w", "fields").split('"Revision" : ')[1].split()[0]) > 1000000000, "the revision was raised")
