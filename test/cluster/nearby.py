"""A slip in --data-dir serves no empty store: next to a data directory, or with --take-over-etcd [membership-9].

test/cluster/nearby.py
"""
import contextlib
import json
import os
import re
import subprocess

import pytest

from node import PATIENCE, Client, Node, check

pytestmark = pytest.mark.slow


def run(*words):
    return subprocess.run(words, capture_output=True, text=True, timeout=PATIENCE, check=False)


def refusal(node, row):
    """--check-config and a start must agree.  Returns the message."""
    checked, started = run(*node.argv(), "--check-config"), run(*node.argv())
    for done in checked, started:
        check(done.returncode == 1 and "#%s)" % row in done.stderr, done.stderr)
    return next(json.loads(line)["error"] for line in started.stderr.splitlines() if "#%s)" % row in line)


def serves(node):
    """Returns the number of keys, and adds one."""
    check(run(*node.argv(), "--check-config").returncode == 0, "--check-config refuses what starts")
    node.start()
    with contextlib.closing(Client(node.endpoint)) as client:
        count = client.range(b"key").count
        client.put(b"key", b"value")
    node.stop()
    return count


@pytest.mark.parametrize("slip", ["{data}/default.etcd", "{top}", "{link}"], ids=["inside", "above", "linked-inside"])
def test_next_to_data(program, ctl, tmp_path, slip):
    with Node(program, start=False) as node:
        data = node.data = str(tmp_path / "volume/data")
        serves(node)
        if slip == "{link}":
            os.mkdir(data + "/inner")
            os.symlink(data + "/inner", tmp_path / "link")
        wrong = node.data = slip.format(data=data, top=tmp_path / "volume", link=tmp_path / "link")
        message = refusal(node, "nearby")
        node.data = re.search(r"but (\S+) is a data directory", message)[1]
        check(serves(node) == 1, "the named directory lacks the data")

        # Neither set-aside data nor what the refused start has left is a sign.
        node.data = data
        check(run(ctl, "set-aside", "--data-dir", data).returncode == 0 and serves(node) == 0, "the member does not start empty")

        node.data = wrong
        command = re.search("`rusdctl (bootstrap [^`]*)`", refusal(node, "nearby"))[1]
        check(run("sh", "-c", "%s %s" % (ctl, command)).returncode == 0 and serves(node) == 0, "the advice does not work")
        node.data = data
        check(serves(node) == 1, "a member with data is affected")


@pytest.mark.parametrize("by_variable", [False, True], ids=["flag", "variable"])
def test_ignored_next_to_a_configuration_file(program, tmp_path, by_variable):
    """The file names no data directory, so the default one would serve an empty store."""
    with Node(program, start=False) as node:
        node.data = str(tmp_path / "data")
        serves(node)
        file, elsewhere = tmp_path / "rusd.yml", tmp_path / "elsewhere"
        elsewhere.mkdir()
        command = [os.path.abspath(program), "--config-file", file, *([] if by_variable else ["--data-dir", node.data])]

        def outcome(*words):
            return subprocess.run([*command, *words], cwd=elsewhere, env={**os.environ, **({"ETCD_DATA_DIR": node.data} if by_variable else {})},
                                  capture_output=True, text=True, timeout=PATIENCE)
        listeners = "listen-client-urls: http://%s\nadvertise-client-urls: http://%s\nlisten-peer-urls: http://127.0.0.1:%d\n" % (node.endpoint, node.endpoint, node.peer)
        file.write_text(listeners)
        for ended in outcome("--check-config"), outcome():
            check(ended.returncode == 1 and "but %s is a data directory" % node.data in ended.stderr, ended.stderr)
        for named in node.data, tmp_path / "other":
            file.write_text(listeners + "data-dir: %s\n" % named)
            check(outcome("--check-config").returncode == 0, "a data directory in the file is refused")


def test_default_that_a_configuration_file_replaces(program, tmp_path):
    """The file's data-dir is new, or was hidden by its indentation, so the data is in NAME.etcd."""
    with Node(program, start=False) as node:
        node.data = str(tmp_path / "one.etcd")
        serves(node)
        file = tmp_path / "rusd.yml"

        def outcome(name, data, *words):
            file.write_text("name: %s\ndata-dir: %s\nlisten-client-urls: http://%s\nlisten-peer-urls: http://127.0.0.1:%d\n" % (name, data, node.endpoint, node.peer))
            return subprocess.run([os.path.abspath(program), "--config-file", file, *words], cwd=tmp_path, capture_output=True, text=True, timeout=PATIENCE)
        for words in ["--check-config"], []:
            ended = outcome("one", "new", *words)
            check(ended.returncode == 1 and "but one.etcd is a data directory" in ended.stderr, ended.stderr)
        check(outcome("one", "one.etcd", "--check-config").returncode == 0, "the advice does not work")
        check(outcome("two", "new", "--check-config").returncode == 0, "the data of another member is a sign")


def test_siblings_are_no_sign(program, tmp_path):
    with Node(program, ["--force-new-cluster"], start=False) as node:
        for name in "first", "second", "member":
            node.data = str(tmp_path / name)
            check(serves(node) == 0, name + " is not empty")


def test_waits_with_auto(program, ctl, tmp_path):
    """The sign ends with the data."""
    with Node(program, start=False) as node:
        node.data = str(tmp_path / "old")
        serves(node)
        node.data, node.flags = str(tmp_path), ["--initial-cluster-state=auto"]
        checked = run(*node.argv(), "--check-config")
        check(checked.returncode == 0 and "#nearby)" in checked.stderr, checked.stderr)
        node.launch()
        node.tells("#nearby)", "the member does not wait")
        check(run(ctl, "set-aside", "--data-dir", str(tmp_path / "old")).returncode == 0, "set-aside fails")
        node.wait_ready()


def test_nothing_to_take_over(program):
    with Node(program, ["--take-over-etcd"], start=False) as node:
        node.flags.append(re.search(r"add (--\S+)", refusal(node, "nothing-to-take-over"))[1])
        serves(node)
        node.flags.pop()
        check(serves(node) == 1, "a member with data is affected")
