"""A slip in --data-dir serves no empty store: next to a data directory, or with --take-over-etcd [membership-9].

test/cluster/nearby.py
"""
import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess

import pytest

from node import PATIENCE, Client, Node, check, without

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


def is_sign(node):
    """Would an empty member refuse to start?  Looking must change nothing."""
    def listing():
        return {path: (path.stat().st_size, path.stat().st_mtime_ns) for path in pathlib.Path(node.data).rglob("*")}
    before, checked = listing(), run(*node.argv(), "--check-config")
    check(checked.returncode == ("#nearby)" in checked.stderr) and listing() == before, checked.stderr)
    return checked.returncode == 1


def test_unrelated_directories(program, tmp_path):
    with Node(program, start=False) as node:
        node.data = str(tmp_path / "data")
        for name in "", "service.go", "archive/a.go", "control/a.go", "data.1.csv", "data.01", "map.1.png":
            path = tmp_path / "member" / name
            os.makedirs(path.parent if name else path, exist_ok=True)
            path.touch()
            check(not is_sign(node), name + " is a sign")
        check(serves(node) == 0, "the member is not empty")


@pytest.mark.parametrize("write", ["key", "user"])
@pytest.mark.parametrize("server", ["program", "etcd"])
def test_only_written_stores(program, request, tmp_path, server, write):
    timers = ["--heartbeat-interval=20", "--election-timeout=200"] if server == "etcd" else []
    with Node(request.getfixturevalue(server), timers, start=False) as old, Node(program, start=False) as node:
        old.data, node.data = str(tmp_path / "default"), str(tmp_path)
        old.start()
        with contextlib.closing(Client(old.endpoint)) as client:
            client.call("Maintenance/Alarm", client.message("AlarmRequest"))
        old.stop()
        check(not is_sign(node), "a store without writes is a sign")
        # The sandbox must allow the startup process to find that out.
        check(serves(node) == 0, "the member is not empty")
        shutil.rmtree(tmp_path / "member")

        for name in ("control", "wal") if server == "program" else ("snap/db", "wal"):
            path = tmp_path / "default/member" / name
            path.rename(tmp_path / "away")
            check(is_sign(node), "a store without %s is no sign" % name)
            (tmp_path / "away").rename(path)

        old.start()
        with contextlib.closing(Client(old.endpoint)) as client:
            if write == "key":
                client.put(b"key", b"value")
            else:
                client.call("Auth/UserAdd", client.message("AuthUserAddRequest", name="a", password="b"))
        check(run(*node.argv(), "--check-config").returncode == 0, "a running store is a sign")
        # Only the WAL may have the write.
        old.stop(signal.SIGKILL)
        check(is_sign(node), "a killed store is no sign")
        old.start()
        old.stop()
        check(is_sign(node), "a stopped store is no sign")
        refusal(node, "nearby")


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


def exposed(node):
    return ["--listen-client-urls=http://0.0.0.0:%d" % node.client]


def test_nothing_to_force(program, ctl):
    with Node(program, start=False) as node:
        node.flags = ["--force-new-cluster", "--listen-peer-urls=http://0.0.0.0:%d" % node.peer]
        refusal(node, "nothing-to-force")
        node.flags = ["--force-new-cluster", *exposed(node)]
        message = refusal(node, "nothing-to-force")
        check(run(*node.argv(), re.search(r"add (--[\w=-]+)", message)[1], "--check-config").returncode == 0, "the flag does not work")
        command = re.search("`rusdctl (bootstrap [^`]*)`", message)[1]
        check(run("sh", "-c", "%s %s" % (ctl, command)).returncode == 0 and serves(node) == 0, "the command does not work")
        check(serves(node) == 1 and not node.logged("skipped the revisions"), "a restart with the flag is affected")


@pytest.mark.parametrize("server, token", [("program", "etcd-cluster"), ("program", "other"), ("etcd", "other")])
def test_renamed(program, request, tmp_path, server, token):
    """The data directory follows from --name.  rusd's URLs show in its WAL, or with the same token in its ID."""
    timers = ["--heartbeat-interval=20", "--election-timeout=200"] if server == "etcd" else []
    program = os.path.abspath(program)
    with Node(request.getfixturevalue(server), [*timers, "--initial-cluster-token=" + token], start=False) as old, Node(program, start=False) as other:
        def outcome(node, *words):
            argv = [program, *without(without(Node.argv(node), "--data-dir"), "--initial-cluster")[1:9], "--name=new", *words]
            return subprocess.run(argv, cwd=tmp_path, capture_output=True, text=True, timeout=PATIENCE)

        def starts(node, *words):
            return outcome(node, *words, "--check-config").returncode == 0
        old.data = str(tmp_path / "old.etcd")
        old.start()
        old.stop()
        check(starts(old, *exposed(old)), "a store without keys is a sign")
        old.start()
        with contextlib.closing(Client(old.endpoint)) as client:
            client.put(b"key", b"value")
        old.stop()
        if token == "etcd-cluster":
            shutil.rmtree(old.data + "/member/wal")
        for ended in outcome(old, *exposed(old), "--check-config"), outcome(old, *exposed(old)):
            check(ended.returncode == 1 and "but old.etcd is a data directory" in ended.stderr, ended.stderr)
        check(starts(old), "a member on loopback is refused")
        check(starts(other, *exposed(other)), "a member with other URLs is refused")
        check(starts(old, *exposed(old), "--data-dir=named"), "a member with --data-dir is refused")
        check(starts(old, *exposed(old), "--data-dir=old.etcd", "--take-over-etcd"), "the advice does not work")
