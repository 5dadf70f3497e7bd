"""Archives of earlier releases in MinIO, and several histories across an upgrade and a rollback.

test/cluster/archive_versions.py
"""
import json
from pathlib import Path

import pytest

from autocluster import AUTO, lose_volume
from buckets import minio, shell  # noqa: F401
from comparisons import check_restored, expected
from node import wait_until
from restorable import wait_restorable
from stored import HERE, unpack
from upgrades import LAST, released

pytestmark = pytest.mark.long

REMOTE = "s3:backups/shop"


def make_bucket(shell, minio):  # noqa: F811
    shell.run("""export RCLONE_CONFIG=$PWD/rclone.conf
        rclone config create s3 s3 provider=Minio endpoint=%s access_key_id=$ADMIN_USER secret_access_key=$ADMIN_PASSWORD
        rclone mkdir s3:backups""" % minio)


@pytest.mark.parametrize("stored", [path for kind in ("directory", "bucket") for path in sorted(Path(HERE).glob("*/backups/%s.tar.xz" % kind))],
                         ids=lambda path: "%s-%s" % (path.parts[-3], path.name.partition(".")[0]))
def test_stored_archives(shell, minio, stored):  # noqa: F811
    """They restore from a copy in an object store too."""
    node = shell.node
    make_bucket(shell, minio)
    unpack(stored, shell.top)
    shell.run("rclone copy archive %s; rusdctl snapshot restore --archive-remote %s --data-dir %s --initial-cluster-token restored" % (REMOTE, REMOTE, node.data))
    node.start()
    check_restored(node, expected(shell.top))


def test_upgrade_and_rollback(shell, minio, program):  # noqa: F811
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

    start(released(LAST))
    first = save("first")
    add_two_histories(released(LAST), "old")
    assert len(shell.run("rclone lsf --dirs-only " + REMOTE).split()) == 3
    node.stop()
    start(program)
    save("upgraded")

    # The level has not risen.
    restore(released(LAST))
    save("rolled-back")
    node.stop()
    start(program)
    wait_restorable(1, node)
    save("upgraded-in-place")
    add_two_histories(program, "new")
    restore(program)
    del kept[1:]
    restore(program, "--restore-to-revision=%d" % first)
