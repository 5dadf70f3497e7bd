"""Archives of earlier releases in MinIO, and several histories across an upgrade and a rollback.

test/cluster/archive_versions.py
"""
import json

import pytest

from auto import AUTO, lose_volume
from node import wait_until
from s3setup import minio, shell  # noqa: F401
from upgrade import LAST, LEVEL_15, PREVIOUS, released

pytestmark = pytest.mark.long

REMOTE = "s3:backups/shop"


def make_bucket(shell, minio):  # noqa: F811
    shell.run("""export RCLONE_CONFIG=$PWD/rclone.conf
        rclone config create s3 s3 provider=Minio endpoint=%s access_key_id=$ADMIN_USER secret_access_key=$ADMIN_PASSWORD
        rclone mkdir s3:backups""" % minio)


@pytest.mark.parametrize("commit", [PREVIOUS, LEVEL_15])
def test_releases_without_buckets(shell, minio, program, commit):  # noqa: F811
    """Their --archive-dir restores as it is, and from a copy in a bucket."""
    node, archive = shell.node, shell.top / "archive"
    make_bucket(shell, minio)
    archive.mkdir()
    node.program, node.flags = released(commit), ["--archive-dir=%s" % archive, "--archive-timeout=1s", "--backup-interval=1h"]
    node.start()
    wait_until(lambda: list(archive.glob("*.db")), "a backup", every=0.1)
    shell.run("rusdctl put replayed value")
    wait_until(lambda: any(b"replayed" in part.read_bytes() for part in archive.glob("*.part")), "a part", every=0.1)
    node.program, node.flags = program, []
    for source in "--archive archive", "--archive-remote " + REMOTE:
        lose_volume(node)
        shell.run("rclone copy archive %s; rusdctl snapshot restore %s --data-dir %s --initial-cluster default=http://127.0.0.1:%d "
                  "--initial-advertise-peer-urls http://127.0.0.1:%d --initial-cluster-token restored" % (REMOTE, source, node.data, node.peer, node.peer))
        node.start()
        assert shell.run("rusdctl get replayed --print-value-only") == "value\n"


@pytest.mark.parametrize("commit", ["f6b53d1", LAST])
def test_upgrade_and_rollback(shell, minio, program, commit):  # noqa: F811
    node, kept = shell.node, []
    make_bucket(shell, minio)

    def save(key):
        revision = json.loads(shell.run("rusdctl put -w json %s value" % key))["header"]["revision"]
        wait_until(lambda: key in shell.run("rusdctl snapshot changes --archive-remote %s || true" % REMOTE).split(), key + " is archived", every=1)
        kept.append(key)
        return revision

    def start(server, *flags):
        node.program, node.flags = server, [AUTO, "--restore-from-archive", "--archive-remote=" + REMOTE, "--archive-timeout=1s", *flags]
        node.start()
        assert shell.run("rusdctl get '' --prefix --keys-only").split() == sorted(kept)

    def restore(server, *flags):
        lose_volume(node)
        start(server, *flags)

    def add_two_histories(server, name):
        restore(server)
        revision = save(name + "-restored")
        save(name + "-mistake")
        kept.pop()
        restore(server, "--restore-to-revision=%d" % revision)
        save(name + "-corrected")

    start(released(commit))
    first = save("first")
    add_two_histories(released(commit), "old")
    assert len(shell.run("rclone lsf --dirs-only " + REMOTE).split()) == 3
    node.stop()
    start(program)
    save("upgraded")

    # The level has not risen.
    restore(released(commit))
    save("rolled-back")
    node.stop()
    start(program)
    wait_until(lambda: node.metrics()["rusd_archive_revision"], "the history is current", every=0.2)
    save("upgraded-in-place")
    add_two_histories(program, "new")
    restore(program)
    del kept[1:]
    restore(program, "--restore-to-revision=%d" % first)
