"""Printed commands work in a shell, with another working directory and odd paths.  test/operator pastes those of a cluster's outages.

test/cluster/pasting.py
"""
import json
import os
import pathlib
import re
import subprocess

import pytest

from archive import QUICK
from archiving import keys_of, put
from auto import AUTO, waits
from node import PATIENCE, Node, free_ports, wait_until

pytestmark = pytest.mark.slow

ODD = "it's $(touch ran); *"


def paste(ctl, command, top):
    """Without an endpoint, rusdctl would use the default one."""
    environment = {"PATH": "%s:%s" % (os.path.dirname(os.path.abspath(ctl)), os.environ["PATH"]), "RUSDCTL_ENDPOINTS": "127.0.0.1:%d" % free_ports(1)[0]}
    done = subprocess.run(["bash", "-c", command], cwd=top, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=PATIENCE)
    assert not (top / "ran").exists()
    return done


def quoted_commands(text):
    return {command.split()[1]: command for command in re.findall(r"`(rusdctl [^`]*)`", text)}


def last_error(node):
    return json.loads([line for line in node.log() if "rusdctl" in line][-1])


def test_corrupt_single_member(program, ctl, tmp_path):
    with Node(program, start=False) as node:
        node.data = os.path.join(node.directory, ODD)
        node.start()
        put(node, b"key")
        node.stop()
        os.truncate(next(pathlib.Path(node.stored).glob("data.*")), 4096)
        node.launch()
        assert node.wait() != 0
        commands = quoted_commands(last_error(node)["detail"])
        assert paste(ctl, commands["verify"], tmp_path).returncode == 7
        assert paste(ctl, commands["salvage"], tmp_path).returncode == 0 and (tmp_path / "NEW_FILE").exists()
        # Copied without decoding the JSON, it names another directory, but runs nothing else.
        paste(ctl, quoted_commands("".join(node.log()))["set-aside"], tmp_path)
        assert paste(ctl, commands["set-aside"], tmp_path).returncode == 0
        node.start()
        assert keys_of(node) == []


def test_relative_directory(program, ctl, tmp_path):
    (tmp_path / "server").mkdir()
    with Node(program, start=False) as node:
        node.data = str(tmp_path / "server/data")
        node.start()
        put(node, b"key")
        node.stop()
        os.truncate(next(pathlib.Path(node.stored).glob("data.*")), 4096)
        failed = subprocess.run([os.path.abspath(program), *node.argv()[1:], "--data-dir=data"], cwd=tmp_path / "server", capture_output=True, text=True,
                                timeout=PATIENCE)
        assert paste(ctl, quoted_commands(failed.stdout + failed.stderr)["verify"], tmp_path).returncode == 7


def test_each_archive_fault_has_its_own_advice(program, tmp_path):
    for name in "empty", "wrapped":
        (tmp_path / name).mkdir()
    (tmp_path / "wrapped/0000000000000001-0000000000000002.part.gz").touch()
    restoring = [AUTO, "--restore-from-archive"]
    for flags, advice in (([*restoring, "--restore-source=%s/missing" % tmp_path], "check the path, the credentials"),
                          ([*restoring, "--restore-source=%s/empty" % tmp_path], "correct its path, or remove the flag"),
                          ([AUTO, "--archive-dir=%s/wrapped" % tmp_path], "unpack and restore them")):
        with Node(program, flags, start=False) as node:
            node.name = "default"
            node.launch()
            waits(node, advice)
            assert "repair" not in "".join(node.log())


def test_credentials_in_a_remote_are_not_printed(program, ctl, tmp_path):
    archive = tmp_path / "archive"
    archive.mkdir()
    with Node(program, ["--archive-dir=%s" % archive, "--backup-interval=1h", *QUICK]) as node:
        for key in b"a", b"b", b"c", b"d":
            revision = put(node, key)
            wait_until(lambda revision=revision: node.metrics()["rusd_archive_revision"] >= revision, "the write is archived", every=0.1)
    sorted(archive.glob("*.part"))[-2].unlink()
    failed = paste(ctl, "rusdctl snapshot restore --data-dir=new --initial-cluster-token=new --archive-remote=:local,description=hunter2:archive", tmp_path)
    assert "--archive-remote=REMOTE:PATH --to-revision" in failed.stderr and "hunter2" not in failed.stderr, failed.stderr
