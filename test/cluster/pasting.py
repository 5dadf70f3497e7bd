"""Printed commands work in a shell, with another working directory and odd paths.  test/operator pastes those of a cluster's outages.

test/cluster/pasting.py
"""
import contextlib
import json
import os
import pathlib
import re
import subprocess

import pytest

from archivedirs import QUICK, keys_of, put
from autocluster import AUTO, waits
from bad_data import begun, spoil
from node import PATIENCE, Client, Node, wait_until
from paste import logged, obey, paste, quoted
from restorable import wait_restorable

pytestmark = pytest.mark.slow

ODD = "it's $(touch ran); *"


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
            wait_restorable(put(node, key), node)
    sorted(archive.glob("*.part"))[-2].unlink()
    failed = paste(ctl, "rusdctl snapshot restore --data-dir=new --initial-cluster-token=new --archive-remote=:local,description=hunter2:archive", tmp_path)
    assert "--archive-remote=REMOTE:PATH --to-revision" in failed.stderr and "hunter2" not in failed.stderr, failed.stderr


def test_member_that_differs_is_replaced(program, ctl, tmp_path):
    with begun(program, ["--corrupt-check-time=200ms", "--corrupt-mend=false"]) as cluster:
        leader, _, member = cluster.members.values()
        cluster.lead(leader.name)
        member.stop()
        spoil(member)
        member.start()
        remove, aside, add = (logged(leader, name + "-command", "differs from the majority") for name in ("remove", "set-aside", "add"))
        member.stop()
        obey(ctl, remove, tmp_path)
        obey(ctl, aside.replace("DATA_DIR", member.data), tmp_path)
        # After an election, the cluster accepts no new member for a few seconds.
        added = wait_until(lambda: paste(ctl, add, tmp_path).stdout, "the member is added", every=0.5)
        assert 'NAME="%s"' % member.name in added and 'PEER_URLS="http://127.0.0.1:%d"' % member.routed in added


def test_corrupt_wal_names_the_member(program):
    with Node(program) as node, contextlib.closing(Client(node.endpoint)) as client:
        number = client.put(b"key", b"value").header.member_id
        node.stop()
        for segment in pathlib.Path(node.stored, "wal").glob("0*"):
            os.truncate(segment, 0)
        node.launch()
        assert node.wait() != 0 and node.logged("rusdctl member remove %x " % number)


def test_usage(program, ctl, tmp_path):
    with Node(program, ["--quota-backend-bytes=16MiB"]) as node, contextlib.closing(Client(node.endpoint)) as client:
        for number in range(130):
            client.put(b"/large/%d" % number, os.urandom(100000))
        assert "/large/" in obey(ctl, logged(node, "usage-command"), tmp_path)


def test_backup_instead_of_a_directory(program, ctl, tmp_path):
    with Node(program) as node:
        put(node, b"key")
        refusal = paste(ctl, "rusdctl defrag --data-dir=" + node.data, tmp_path).stderr
        for words in "snapshot save", "defrag", "endpoint hashkv":
            obey(ctl, "ETCDCTL_ENDPOINTS=%s %s" % (node.endpoint, quoted(refusal, words)), tmp_path)
    refused = paste(ctl, "rusdctl verify --data-dir=NEW_FILE", tmp_path)
    obey(ctl, quoted(refused.stdout + refused.stderr, "snapshot status"), tmp_path)


def test_import(program, ctl, etcd, tmp_path):
    with Node(etcd) as node:
        put(node, b"key")
        node.stop()
        node.program = program
        node.launch()
        assert node.wait() != 0
        obey(ctl, logged(node, "import-command"), tmp_path)
        node.data = str(tmp_path / "NEW_DIR")
        node.start()
        assert keys_of(node) == [b"key"]
