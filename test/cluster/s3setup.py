"""Runs the "bash" blocks of the manual's bucket procedures against MinIO, and tries wrong crypt passwords, with two versions of rclone.

test/cluster/s3setup.py
"""
import json
import pathlib
import re
import shlex

import pytest

import buckets
from autocluster import AUTO, lose_volume, waits
from node import TOP

pytestmark = pytest.mark.slow

minio, shell = buckets.minio, buckets.shell


def refuses_wrong_password(shell, remote):
    variable = "RCLONE_CONFIG_%s_PASSWORD" % remote.upper()
    lose_volume(shell.node)
    shell.run("export %s=$(rclone obscure wrong)" % variable)
    shell.node.launch()
    waits(shell.node, "cannot be decrypted")
    shell.node.stop()
    del shell.environment[variable]


def follow_page(shell, minio, name):
    node = shell.node
    text = pathlib.Path(TOP, "doc", name).read_text().replace("https://s3.example.com", minio)
    text = re.sub("/etc/rusd|/var/tmp", str(shell.top), text).replace("/var/lib/rusd", node.data)
    blocks = re.findall(r"^```bash *(\w*)\n(.*?)^```$", text, re.M | re.S)
    assert blocks, name
    for machine, script in blocks:
        if not machine:
            shell.run(script)
            continue
        if node.process:
            node.stop()
        node.flags = shlex.split(script.replace("\\\n", ""))[1:]
        node.start()


def test_page(shell, minio):
    node = shell.node
    follow_page(shell, minio, "backup.md")
    follow_page(shell, minio, "reference/backup.md")
    refuses_wrong_password(shell, "safe2")
    stored = [json.loads(line) for line in shell.run("mc stat --json --recursive store/backups/shop/").splitlines()]
    assert stored and all("aws:kms" in one["metadata"].values() and "." not in one["name"] for one in stored)
    node.start()
    assert shell.run("rusdctl get orders/ --prefix --print-value-only").split() == ["first", "second", "third"]

    # The old archive is a source, even for a key that can only read.
    lose_volume(node)
    shell.run("""sed 's/, "s3:PutObject.*Upload"//' policy.json >read.json; mc admin policy create store shop read.json""")
    assert "AccessDenied" in shell.run("rclone touch --retries=1 --s3-no-check-bucket safe:probe 2>&1 || true")
    node.flags = [AUTO, "--restore-from-archive", "--restore-source=safe:"]
    node.start()
    assert shell.run("rusdctl get orders/ --prefix --print-value-only").split() == ["first", "second"]

    # A restore by hand, after which the node archives again.
    lose_volume(node)
    shell.run("mc admin policy create store shop policy.json")
    follow_page(shell, minio, "disaster-recovery.md")
    assert shell.run("rusdctl get orders/ --prefix --print-value-only").split() == ["first", "second"]
    shell.run("""rusdctl put orders/4 fourth
        until rusdctl snapshot changes --archive-remote safe: --initial-cluster-token shop-2 | grep orders/4; do sleep 2; done""")


def test_wrong_password_with_a_subpath(shell, minio):
    """A wrong password turns a subpath into an unused prefix, which S3 lists as empty."""
    path = "safe:site/shop"
    shell.run("""export RCLONE_CONFIG=$PWD/rclone.conf
        rclone config create s3 s3 provider=Minio endpoint=%s access_key_id=$ADMIN_USER secret_access_key=$ADMIN_PASSWORD
        rclone config create safe crypt remote=s3:backups password=right
        rclone mkdir s3:backups""" % minio)
    shell.node.flags = [AUTO, "--restore-from-archive", "--archive-remote=" + path, "--archive-timeout=1s"]
    shell.node.start()
    shell.run("rusdctl put key kept; until rusdctl snapshot changes --archive-remote %s | grep kept; do sleep 2; done" % path)
    refuses_wrong_password(shell, "safe")
    shell.node.start()
    assert shell.run("rusdctl get key").split() == ["key", "kept"]
