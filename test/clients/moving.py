"""From etcd to rusd: rusdctl saves what a running member has, and imports what a stopped or killed one has left.

test/clients/moving.py
"""
from __future__ import annotations

import os
import shutil
import signal
import subprocess
import threading

import grpc
import pytest

from cluster import STEADY_MS
from content import ENVIRONMENT, change, compare, fill, questions
from node import PATIENCE, Client, Node, check, free_ports, wait_until

pytestmark = [pytest.mark.manual, pytest.mark.clients]

LAZY_DATABASE = ["--backend-batch-interval=1h", "--backend-batch-limit=1000000"]    # puts stay in etcd's log alone


class Tools:
    def __init__(self, server: str, ctl: str, etcd: str) -> None:
        self.server, self.ctl, self.etcd = server, os.path.abspath(ctl), etcd

    def run(self, *words: str, **variables: str) -> subprocess.CompletedProcess:
        return subprocess.run([self.ctl, *words], capture_output=True, text=True, timeout=2 * PATIENCE, check=False, env={**ENVIRONMENT, **variables})

    def make(self, folder: str, *words: str) -> subprocess.CompletedProcess:
        """A directory of rusd's within that folder, for node()."""
        self.ports = free_ports(2)
        return self.run(*words, "--data-dir", os.path.join(folder, "rusd", "data"), "--initial-advertise-peer-urls", "http://127.0.0.1:%d" % self.ports[1])

    def node(self, folder: str) -> Node:
        return Node(self.server, directory=os.path.join(folder, "rusd"), ports=self.ports)


@pytest.fixture
def tools(server, ctl, etcd):
    return Tools(server, ctl, etcd)


def write(node: Node, count: int = 50) -> None:
    client = Client(node.endpoint)
    for number in range(count):
        client.put(b"k%d" % (number % 20), b"v%d" % number)
    client.close()


def hash_of(node: Node) -> "tuple[int, int]":
    client = Client(node.endpoint)
    answer = client.hash()
    client.close()
    return answer.hash, answer.header.revision


def test_saved(tools: Tools) -> None:
    """From a running member; what is there under the name until then stays."""
    with Node(tools.etcd) as old:
        write(old)
        path = os.path.join(old.directory, "saved.db")
        with open(path, "w", encoding="ascii") as file:
            file.write("older")
        done = tools.run("--endpoints", "127.0.0.1:%d" % free_ports(1)[0], "snapshot", "save", path, ETCDCTL_DIAL_TIMEOUT="1s", ETCDCTL_COMMAND_TIMEOUT="1s")
        with open(path, encoding="ascii") as file:
            check(done.returncode == 2 and file.read() == "older", "nobody is there: %s" % done.stderr)
        done = tools.run("--endpoints", old.endpoint, "snapshot", "save", path)
        check((done.returncode, done.stdout.splitlines()[0]) == (0, "Snapshot saved at " + path), done.stdout + done.stderr)
        check(not os.path.exists(path + ".part"), "nothing is left beside it")
        done = tools.make(old.directory, "snapshot", "restore", path, "--bump-revision=0")
        check(done.returncode == 0, done.stderr)
        with tools.node(old.directory) as new:
            check(hash_of(new) == hash_of(old), "both have the same")


def test_stopped(tools: Tools) -> None:
    """Not while it runs; and what stands in its log alone is taken over."""
    with Node(tools.etcd, LAZY_DATABASE) as old:
        words = ["import", "--from-data-dir", old.data]
        write(old)
        expected = hash_of(old)
        done = tools.make(old.directory, *words)
        check(done.returncode == 1 and "is in use" in done.stderr, "it runs: " + done.stderr)
        old.stop(signal.SIGKILL)
        done = tools.make(old.directory, *words)
        check(done.returncode == 0, done.stderr)
        with tools.node(old.directory) as new:
            check(hash_of(new) == expected, "it has all that was written")
        old.start()
        check(hash_of(old) == expected, "nothing was changed in the old one")


def copied(tools: Tools, old: Node) -> Node:
    """What etcd itself makes of the directory is seen on a copy."""
    folder = os.path.join(old.directory, "copy")
    shutil.copytree(old.data, os.path.join(folder, "data"))
    return Node(tools.etcd, ["--bcrypt-cost=4"], directory=folder, ports=(old.client, old.peer))


def test_all_kinds(tools: Tools) -> None:
    """Nothing is in the database, all is in the log: each kind of change, and what was refused."""
    with Node(tools.etcd, LAZY_DATABASE + ["--bcrypt-cost=4"]) as old:
        fill(tools.ctl, old)
        change(tools.ctl, old)
        old.stop(signal.SIGKILL)
        done = tools.make(old.directory, "import", "--from-data-dir", old.data)
        check(done.returncode == 0, done.stderr)
        with copied(tools, old) as other:
            expected = list(questions(tools.ctl, other))
        with tools.node(old.directory) as new:
            compare(list(questions(tools.ctl, new)), expected)


def test_killed_under_load(tools: Tools) -> None:
    """Whatever was acknowledged is there, and all is what etcd makes of it."""
    # Left to itself, etcd might write its database just before the kill.  Here only the defragmentation makes it do so.
    with Node(tools.etcd, LAZY_DATABASE) as old:
        acknowledged: "list[list[int]]" = [[] for _ in range(8)]

        def put(writer: int) -> None:
            client = Client(old.endpoint)
            try:
                for number in range(1000000):
                    client.put(b"w%d/%d" % (writer, number % 50), b"%d" % number)
                    acknowledged[writer].append(number)
            except Exception:                   # pylint: disable=broad-except    # it was killed
                pass
            client.close()

        def let_all_write() -> None:
            enough = max(map(len, acknowledged)) + 150
            wait_until(lambda: min(map(len, acknowledged)) > enough, "all have written")
        writers = [threading.Thread(target=put, args=(number,)) for number in range(len(acknowledged))]
        for writer in writers:
            writer.start()
        let_all_write()
        done = tools.run("--endpoints", old.endpoint, "defrag")
        check(done.returncode == 0, done.stderr)
        let_all_write()
        old.stop(signal.SIGKILL)
        for writer in writers:
            writer.join()
        done = tools.make(old.directory, "import", "--from-data-dir", old.data)
        check(done.returncode == 0, done.stderr)
        check("applied WAL entries missing from the database" in done.stderr, done.stderr)
        with copied(tools, old) as other:
            expected = hash_of(other)
        with tools.node(old.directory) as new:
            check(hash_of(new) == expected, "both have the same: %s, %s" % (hash_of(new), expected))
            client = Client(new.endpoint)
            for writer, numbers in enumerate(acknowledged):
                found = int(client.range(b"w%d/%d" % (writer, numbers[-1] % 50)).kvs[0].value)
                check(found >= numbers[-1], "writer %d was told %d and finds %d" % (writer, numbers[-1], found))
            client.close()


def test_one_of_three(tools: Tools) -> None:
    """All were killed under load: one whose log ends with what only the others know is refused, until all have been started again."""
    ports = {name: free_ports(2) for name in "abc"}
    founders = ",".join("%s=http://127.0.0.1:%d" % (name, ports[name][1]) for name in ports)
    # A leader without a quorum steps down after an election timeout.  It must receive the last put before that.
    nodes = [Node(tools.etcd, ["--name", name, "--initial-cluster", founders, "--election-timeout=%d" % STEADY_MS], ports=ports[name], start=False) for name in ports]
    try:
        for node in nodes:
            node.launch()
        for node in nodes:
            node.wait_ready()
        # Nobody answers the last write of this one: it stands in its log alone.
        leader = next(node for node in nodes if node.metrics().get("etcd_server_is_leader") == 1)
        write(leader)
        for node in nodes:
            if node is not leader:
                node.stop(signal.SIGKILL)
        client = Client(leader.endpoint)
        try:
            client.put(b"who", b"knows", timeout=5)
            check(False, "without the others nothing can be put")
        except grpc.RpcError:
            pass
        client.close()
        leader.stop(signal.SIGKILL)
        words = ["import", "--from-data-dir", leader.data]
        done = tools.make(leader.directory, *words)
        check(done.returncode == 1 and "may or may not be committed" in done.stderr, "refused: " + done.stderr)
        check(not os.path.exists(os.path.join(leader.directory, "rusd", "data")), "nothing is left")
        for node in nodes:
            node.launch()
        for node in nodes:
            node.wait_ready()
        client = Client(leader.endpoint)
        client.range(b"who")                    # by then all that was committed is applied
        client.close()
        expected = hash_of(leader)
        for node in nodes:
            node.stop()
        done = tools.make(leader.directory, *words)
        check(done.returncode == 0, done.stderr)
        with tools.node(leader.directory) as new:
            check(hash_of(new) == expected, "it has what the cluster had")
    finally:
        for node in nodes:
            node.remove()
