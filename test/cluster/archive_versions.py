"""Archives with several histories in MinIO, across an upgrade and a rollback.

test/cluster/archive_versions.py
"""
import json

import pytest

from auto import AUTO, lose_volume
from node import wait_until
from s3setup import minio, shell  # noqa: F401
from upgrade import LAST, released

pytestmark = pytest.mark.long

REMOTE = "s3:backups/shop"


@pytest.mark.parametrize("commit", ["f6b53d1", "ea38ccd"])
def test_upgrade_and_rollback(shell, minio, program, commit):  # noqa: F811
    node, kept = shell.node, []
    shell.run("""export RCLONE_CONFIG=$PWD/rclone.conf
        rclone config create s3 s3 provider=Minio endpoint=%s access_key_id=$ADMIN_USER secret_access_key=$ADMIN_PASSWORD
        rclone mkdir s3:backups""" % minio)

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
    add_two_histories(program, "new")

    restore(released(LAST))
    save("rolled-back")
    node.stop()
    start(program)
    # The earlier release has not recorded what its restore replaces.
    advice = wait_until(lambda: [line for line in node.log() if "two clusters" in line], "both histories are current", every=0.2)
    shell.run("rusdctl snapshot choose --archive-remote %s %s" % (REMOTE, json.loads(advice[-1])["directory"]))
    wait_until(lambda: node.metrics()["rusd_archive_revision"], "the choice is noticed", every=0.2)
    save("upgraded-in-place")
    restore(program)
    del kept[1:]
    restore(program, "--restore-to-revision=%d" % first)
