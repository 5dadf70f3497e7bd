"""Cases that back up and restore a release, with MinIO.

test/kubernetes/backups.py
"""
from __future__ import annotations

import base64
import datetime
import os
import tempfile
import time

from kube import CHART, LIMIT, ROOT, Namespace, Release, Writer, attempt, check, measured, script, until
from releases import PASSWORD, check_closed, check_not_serving, tls_secret
from skips import clock_revision

S3 = ("s3.image=localhost/rclone:local", "s3.path=backups/kv", "s3.provider=Minio", "s3.endpoint=http://minio:9000", "s3.existingSecret=s3")
ARCHIVE = (*S3, "archive.enabled=true", "image.repository=localhost/rusd/loader")


def revision(release: Release) -> int:
    return int(release.ctl(0)("get", "key", "-w", "fields").split('"Revision" : ')[1].split()[0])


def start_minio(space: Namespace, tls: bool = False) -> list[str]:
    """Returns an rclone command for it.  With tls, its certificate is in the Secret minio-tls."""
    keys = {"AWS_ACCESS_KEY_ID": "backup", "AWS_SECRET_ACCESS_KEY": os.urandom(12).hex()}
    space.secret("s3", keys)
    space.service("minio")
    variables = {"MINIO_ROOT_USER": keys["AWS_ACCESS_KEY_ID"], "MINIO_ROOT_PASSWORD": keys["AWS_SECRET_ACCESS_KEY"], "MINIO_UPDATE": "off", "HOME": "/data"}
    variables["MINIO_KMS_SECRET_KEY"] = "backups:" + base64.b64encode(os.urandom(32)).decode()
    scheme, host = "https" if tls else "http", "minio.%s.svc.cluster.local" % space.name
    volumes, options = [{"name": "data", "emptyDir": {}}], []
    if tls:
        options = ["--ca-cert=" + tls_secret(space, "minio-tls", tempfile.mkdtemp(dir=ROOT + "/tmp"), "minio,DNS:" + host)[0][len(ROOT):]]
        volumes.append({"name": "certs", "secret": {"secretName": "minio-tls", "items": [{"key": "tls.crt", "path": "public.crt"}, {"key": "tls.key", "path": "private.key"},
                                                                                         {"key": "ca.crt", "path": "CAs/ca.crt"}]}})
    space.pod("minio", "minio", {"image": "localhost/minio:local", "command": ["minio", "server", *(["--certs-dir=/certs"] if tls else []), "/data/s3"],
                                 "env": [{"name": name, "value": value} for name, value in variables.items()],
                                 "readinessProbe": {"httpGet": {"scheme": scheme.upper(), "path": "/minio/health/cluster", "port": 9000}, "periodSeconds": 2, "timeoutSeconds": 10},
                                 "volumeMounts": [{"name": volume["name"], "mountPath": "/" + volume["name"]} for volume in volumes]}, volumes=volumes)
    rclone = ["rclone", "--config=/dev/null", "--s3-provider=Minio", "--s3-endpoint=%s://%s:9000" % (scheme, host), *options,
              "--s3-access-key-id=" + keys["AWS_ACCESS_KEY_ID"], "--s3-secret-access-key=" + keys["AWS_SECRET_ACCESS_KEY"]]
    space.kubectl("wait", "--for=condition=Ready", "pod/minio", "--timeout=%ds" % LIMIT)
    script("in", *rclone, "mkdir", ":s3:backups")
    return rclone


def completes(space: Namespace, *selection: str) -> bool:
    """Waits for the end of the selected Job."""
    return "Complete" in until(lambda: {"Complete", "Failed"} & {condition["type"] for job in space.get("jobs", *selection).values()
                                                                 for condition in job["status"].get("conditions", [])}, "the Job ends")


def run_now(space: Namespace, cronjob: str, name: str) -> None:
    space.kubectl("create", "job", name, "--from=cronjob/" + cronjob)
    check(completes(space, "--field-selector=metadata.name=" + name), "the Job %s fails" % name)
    check("not compared" not in space.kubectl("logs", "job/" + name), "the rehearsal cannot reach the cluster")
    space.kubectl("delete", "job", name)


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
        others = {space.name + ".other-backup-1-aaaaa.db", "other.rusd-backup-1-aaaaa.db"}
        old = others | {space.name + ".rusd-backup-1-aaaaa.db"}
        for name in old:
            script("in", *rclone, "touch", "--timestamp=2020-01-01T00:00:00", ":s3:backups/kv/" + name)

        release.install(*values)
        release.settles(3)
        check_closed(release)
        with release.writer(3, *login) as before:
            before.progresses()
            release.upgrade("backup.enabled=true", "backup.schedule=* * * * *", "backup.maxAge=1d")
            until(lambda: (now := stored()) - old and now & old == others, "a scheduled backup replaces only this release's old one")
            before.progresses()
        # No backup has later writes, so the client stops for the last one.
        run_now(space, "rusd-backup", "last")
        snapshot, = (name for name in stored() if name.startswith(space.name + ".last-"))

        def suspend() -> None:
            release.upgrade("suspend=true", "backup.enabled=false")
            until(lambda: not release.pods(), "the pods are gone")

        suspend()
        restore = ("suspend=false", "replicas=1", "restore.snapshot=" + snapshot)
        release.refuses("requires new volumes", "upgrade", "rusd", CHART, "--reuse-values", "--set=" + ",".join(restore))
        space.kubectl("delete", "pvc", "-l", "app.kubernetes.io/instance=rusd")
        release.upgrade(*restore, "restore.snapshot=mistyped.db")
        until(lambda: any(status["name"] == "download" and status["restartCount"] for pod in release.pods().values()
                          for status in pod["status"].get("initContainerStatuses", [])), "the download of a missing snapshot fails")
        suspend()
        space.kubectl("delete", "pvc", "-l", "app.kubernetes.io/instance=rusd")
        space.add_volumes(3)
        with release.writer(3, *login) as after:
            release.upgrade(*restore)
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
    command = release.pods()[release.name + "-0"]["spec"]["containers"][0]["command"]
    options = [word for word in command if word.startswith(("--archive-remote=", "--rclone-program="))]

    def archived() -> bool:
        changes = release.space.tries(release.name + "-0", "rusdctl", "snapshot", "changes", *options).stdout
        return any(int(key.rpartition("/")[2]) >= last for key in changes.split() if key.startswith(client.prefix))
    until(archived, "the archive has write %d" % last)
    return last


def all_volumes_lost() -> None:
    """Twice, because the restored cluster must archive too.  The IDs are like those that OpenShift assigns.

    The second time has the default grace period, so a new pod starts while old ones still run.
    """
    with Namespace("all-lost") as space:
        release = Release(space)
        start_minio(space)
        space.add_volumes(4)
        space.secret("root", {"password": PASSWORD})
        release.install(*ARCHIVE, "auth.existingSecret=root", "serviceAccount.create=true", "networkPolicy.enabled=true",
                        "podSecurityContext.runAsUser=1000680000", "podSecurityContext.runAsGroup=0", "podSecurityContext.fsGroup=1000680000")
        release.settles(3)
        for grace_period in (1, -1):
            with release.writer(3, "--password", PASSWORD) as client:
                archived = wait_for_archive(release, client)
                run_now(space, "rusd-verify", "rehearsal")
                before = max(revision(release), clock_revision())
                began = release.lose_volumes(0, 1, 2, grace_period=grace_period)
                release.settles(3)
                measured("from the loss to three voters", time.monotonic() - began)
                client.progresses()
                lost, times = client.lost(release.ctl(0)), client.times()
                check(not lost or (lost[0] > archived and lost == list(range(lost[0], lost[-1] + 1))), "only the last writes are lost: %s" % lost)
                measured("window of the %d lost writes" % len(lost), times[lost[-1]] - times[lost[0] - 1] if lost else 0, goal=10)
                check(revision(release) > before, "the revision has skipped to the clock")
                check_closed(release)


def point_in_time() -> None:
    """The procedure of doc/kubernetes.md, as with GitOps.  At first the bucket is wrong, and without a target nothing is restored."""
    with Namespace("point-in-time") as space:
        release = Release(space)
        start_minio(space)
        space.add_volumes(1)
        values = (*ARCHIVE, "archive.autoRestore=false", "shutdownWaitSeconds=5")

        def suspend() -> None:
            release.apply(*values, "suspend=true")
            until(lambda: not release.pods(), "the pods are gone")

        release.apply(*values, "s3.path=mistyped")
        check_not_serving(release, 0, 1, 2)
        release.apply(*values)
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

            for target, is_reached in (("toRevision=999999999", False), ("toTime=" + moment, True)):
                release.apply(*values, "archive.rehearsal." + target)
                check(completes(space, "-l", "rusd/rehearses=rusd") == is_reached, "the rehearsal with " + target)
                space.kubectl("delete", "job", "-l", "rusd/rehearses=rusd")
            suspend()
            space.kubectl("delete", "pvc", "data-rusd-0", "data-rusd-1", "data-rusd-2")
            release.apply(*values)
            check_not_serving(release, 0, 1, 2)
            until(lambda: "--archive-remote" in script("in", "curl", "-sS", "http://rusd-0.%s:2381/conditions" % release.domain), "the seed waits because of the archive")
            suspend()

            release.apply(*values, "restore.toTime=" + moment)
            release.settles(3)
            client.progresses()
            for number in range(3):
                check(release.ctl(number)("get", "precious").split() == ["precious", "kept"] and not release.ctl(number)("get", "later"), "the delete is undone")
                check(min(client.lost(release.ctl(number))) > needed, "the writes before that time are back")


def start_secured(space: Namespace) -> tuple[Release, list[str], tuple[str, ...]]:
    """Installs one member whose bucket has a private CA, crypt and KMS.  Also returns the rclone command and the values."""
    release, rclone = Release(space), start_minio(space, tls=True)
    keys = space.get("secrets")["s3"]["data"]
    space.secret("keys", {"credentials": "[default]\n" + "".join("%s=%s\n" % (name.lower(), base64.b64decode(keys[name]).decode()) for name in keys)})
    for name in ("crypt", "other-crypt"):
        space.secret(name, {"password": script("in", "rclone", "obscure", os.urandom(16).hex()).strip()})
    values = (*ARCHIVE, "replicas=1", "s3.endpoint=https://minio:9000", "s3.existingSecret=options", "s3.credentialsSecret=keys",
              "s3.encryption.existingSecret=crypt", "s3.encryption.kmsKeyId=backups", "backup.enabled=true", "backup.schedule=@yearly", "backup.maxAge=1d",
              "extraVolumes[0].name=ca", "extraVolumes[0].secret.secretName=minio-tls", "extraVolumeMounts[0].name=ca", "extraVolumeMounts[0].mountPath=/ca",
              "s3.extraEnv[0].name=RCLONE_CA_CERT", "s3.extraEnv[0].value=/ca/ca.crt")
    # Without usable keys, rclone would ask the cloud's metadata service.
    space.secret("options", {"AWS_EC2_METADATA_DISABLED": "true"})
    release.install(*values)
    release.settles(1)
    return release, rclone, values


def secured_bucket() -> None:
    """The keys change while the member runs.  Another release then starts from an encrypted snapshot."""
    with Namespace("secured") as space:
        release, rclone, values = start_secured(space)
        valid = base64.b64decode(space.get("secrets")["keys"]["data"]["credentials"]).decode()
        with release.writer(1) as client:
            wait_for_archive(release, client)
            space.change_secret("keys", {"credentials": valid.replace("=backup", "=revoked")})
            release.refresh_mounts()
            until(lambda: release.reports("archive-failing"), "the member uses the changed keys")
            space.change_secret("keys", {"credentials": valid})
            release.refresh_mounts()
            wait_for_archive(release, client)
        release.settles(1)
        script("in", *rclone, "touch", "--timestamp=2020-01-01T00:00:00", ":s3:backups/kv/%s.rusd-backup-1-aaaaa.db.bin" % space.name)
        run_now(space, "rusd-verify", "rehearsal")
        run_now(space, "rusd-backup", "last")
        snapshot, = script("in", *rclone, "lsf", "--files-only", ":s3:backups/kv").split()
        release.uninstall()
        names = script("in", *rclone, "lsf", "-R", "--files-only", ":s3:backups").split()
        check(script("in", *rclone, "cat", "--head=6", ":s3:backups") == "RCLONE" * len(names), "every object has crypt's header")
        for name in (names[0], names[-1]):
            check("aws:kms" in attempt("in", *rclone, "lsf", "--dump=headers", ":s3:backups/" + name).stderr, name + " is encrypted with the KMS key")

        copy = Release(space, "rusd-copy")
        copy.install(*values, "archive.enabled=false", "restore.snapshot=" + snapshot.removesuffix(".bin"))
        copy.settles(1)
        copy.holds(1, client)


def clone() -> None:
    """A copy starts next to its running source, and archives with its own password."""
    with Namespace("clone") as space:
        release, _, values = start_secured(space)
        copy = Release(space, "rusd-copy")
        with release.writer(1) as client:
            archived = wait_for_archive(release, client)
            copy.install(*values, "s3.encryption.existingSecret=other-crypt", "restore.source=backups/kv/rusd." + space.name, "restore.sourceEncryptionSecret=crypt")
            copy.settles(1)
            with copy.writer(1) as other:
                wait_for_archive(copy, other)
            wait_for_archive(release, client)
            check(min(client.lost(copy.ctl(0))) > archived, "the copy has the archived writes")
        for one in (release, copy):
            run_now(space, one.name + "-verify", "rehearsal")
