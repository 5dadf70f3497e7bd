"""Cases that back up and restore a release, with MinIO.

test/kubernetes/backups.py
"""
from __future__ import annotations

import datetime
import os
import tempfile
import time

from kube import CHART, LIMIT, Namespace, Release, Writer, check, measured, script, until
from releases import PASSWORD, check_closed, check_not_serving, tls_secret

S3 = ("s3.image=localhost/rclone:local", "s3.path=backups/kv", "s3.provider=Minio", "s3.endpoint=http://minio:9000", "s3.existingSecret=s3")
ARCHIVE = (*S3, "archive.enabled=true", "image.repository=localhost/rusd/loader")


def revision(release: Release) -> int:
    return int(release.ctl(0)("get", "key", "-w", "fields").split('"Revision" : ')[1].split()[0])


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
        tls = tls_secret(space, "tls", scratch, "*.%s,DNS:rusd.%s.svc.cluster.local" % (release.domain, space.name))
        space.secret("root", {"password": PASSWORD + "\n"})
        login = ("--tls", *tls, "--password", PASSWORD)
        values = (*S3, "auth.existingSecret=root", "tls.client.existingSecret=tls", "tls.client.clientCertAuth=true")

        def stored() -> set[str]:
            return set(script("in", *rclone, "lsf", ":s3:backups/kv").split())
        old = {"rusd-backup-1-aaaaa.db", "other-backup-1-aaaaa.db"}
        for name in old:
            script("in", *rclone, "touch", "--timestamp=2020-01-01T00:00:00", ":s3:backups/kv/" + name)

        release.install(*values)
        release.settles(3)
        check_closed(release)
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
        check(revision(release) > 1000000000, "the revision was raised")


def wait_for_archive(release: Release, client: Writer) -> int:
    """Waits until the archive has ten more writes, and returns the number of the last."""
    client.progresses()
    last = len(client.times()) - 1
    command = release.pods()["rusd-0"]["spec"]["containers"][0]["command"]
    options = [word for word in command if word.startswith(("--archive-remote=", "--rclone-program="))]

    def archived() -> bool:
        changes = release.space.tries("rusd-0", "rusdctl", "snapshot", "changes", *options).stdout
        return any(int(key.rpartition("/")[2]) >= last for key in changes.split() if key.startswith(client.prefix))
    until(archived, "the archive has write %d" % last)
    return last


def all_volumes_lost() -> None:
    """Twice, because the restored cluster must archive too.  The IDs are like those that OpenShift assigns."""
    with Namespace("all-lost") as space:
        release = Release(space)
        start_minio(space)
        space.add_volumes(4)
        space.secret("root", {"password": PASSWORD})
        release.install(*ARCHIVE, "auth.existingSecret=root", "serviceAccount.create=true", "networkPolicy.enabled=true",
                        "podSecurityContext.runAsUser=1000680000", "podSecurityContext.runAsGroup=0", "podSecurityContext.fsGroup=1000680000")
        release.settles(3)
        for _ in range(2):
            with release.writer(3, "--password", PASSWORD) as client:
                archived = wait_for_archive(release, client)
                space.kubectl("create", "job", "rehearsal", "--from=cronjob/rusd-verify")
                space.kubectl("wait", "--for=condition=Complete", "job/rehearsal", "--timeout=%ds" % LIMIT)
                space.kubectl("delete", "job", "rehearsal")
                before = revision(release)
                # A member that stops cleanly would archive its last writes.
                for pod in release.pods().values():
                    script("in", "ctr", "-n", "k8s.io", "task", "kill", "--all", "--signal=SIGSTOP", pod["status"]["containerStatuses"][0]["containerID"].split("/")[-1])
                began = release.lose_volumes(0, 1, 2)
                release.settles(3)
                measured("from the loss to three voters", time.monotonic() - began)
                client.progresses()
                lost, times = client.lost(release.ctl(0)), client.times()
                check(not lost or (lost[0] > archived and lost == list(range(lost[0], lost[-1] + 1))), "only the last writes are lost: %s" % lost)
                measured("window of the %d lost writes" % len(lost), times[lost[-1]] - times[lost[0] - 1] if lost else 0, goal=10)
                check(revision(release) > before + 1000000000, "the revision was raised")
                check_closed(release)


def point_in_time() -> None:
    """The procedure of doc/kubernetes.md.  The first installation names a wrong bucket, and the second must not restore."""
    with Namespace("point-in-time") as space:
        release = Release(space)
        start_minio(space)
        space.add_volumes(1)
        values = (*ARCHIVE, "archive.autoRestore=false")
        release.install(*values, "s3.path=mistyped")
        check_not_serving(release, 0, 1, 2)
        release.upgrade(*values)
        release.settles(3)
        with release.writer(3) as client:
            release.ctl(0)("put", "precious", "kept")
            needed = wait_for_archive(release, client)
            # A restore to a time may lack the last second before it.
            until(lambda: client.progresses() > client.times()[needed] + 3, "the client has written for three more seconds")
            moment = datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%dT%H:%M:%SZ")
            client.progresses()
            release.ctl(0)("del", "--from-key", "")
            release.ctl(0)("put", "later", "undone")
            wait_for_archive(release, client)

            release.uninstall()
            space.kubectl("delete", "pvc", "-l", "app.kubernetes.io/instance=rusd")
            release.install(*values)
            check_not_serving(release, 0, 1, 2)
            until(lambda: "--archive-remote" in script("in", "curl", "-sS", "http://rusd-0.%s:2381/conditions" % release.domain), "the seed waits because of the archive")
            release.uninstall()

            release.install(*values, "restore.toTime=" + moment)
            release.settles(3)
            client.progresses()
            for number in range(3):
                check(release.ctl(number)("get", "precious").split() == ["precious", "kept"] and not release.ctl(number)("get", "later"), "the delete is undone")
                check(min(client.lost(release.ctl(number))) > needed, "the writes before that time are back")
