"""The Go program of doc/applications.md is built as printed, and says "not applied" only if that is so.

test/clients/go_example.py
"""
from __future__ import annotations

import re
import shutil
import subprocess
from pathlib import Path

import pytest

from cluster import ELECTION_MS, Cluster
from node import PATIENCE, TOP, Client, Node, error_of, free_ports, missing, noise

pytestmark = [pytest.mark.manual, pytest.mark.clients, pytest.mark.busy]

KEY = b"jobs/1"
DEADLINE = "10*time.Second"


def build(directory: Path, deadline: str) -> Path:
    source, = re.findall(r"^```go\n(.*?)^```$", Path(TOP, "doc/applications.md").read_text(), re.M | re.S)
    assert source.count(DEADLINE) == 1
    (directory / "main.go").write_text(source.replace(DEADLINE, deadline))
    for name in ("go.mod", "go.sum"):
        shutil.copy(Path(TOP, "test/clients/go", name), directory)
    subprocess.run([shutil.which("go") or missing("go"), "build", "-mod=readonly", "-o", "example"], cwd=directory, check=True)
    return directory / "example"


@pytest.fixture(scope="module")
def example(tmp_path_factory):
    """Its deadline is long enough for a busy machine."""
    return build(tmp_path_factory.mktemp("example"), "%d*time.Second" % PATIENCE)


def verdict(example: Path, endpoint: str) -> str:
    """Returns the last line, without the date and time."""
    done = subprocess.run([example, endpoint], capture_output=True, text=True, check=False)
    return done.stderr.splitlines()[-1].split(" ", 2)[2]


def test_creates_once(example, node, client):
    assert verdict(example, node.endpoint) == "created: true"
    assert verdict(example, node.endpoint) == "created: false"
    assert [(kv.value, kv.version) for kv in client.range(KEY).kvs] == [(b"todo", 1)]


def test_refused(example, node, client, ctl):
    """The client converts this error, so status.Code would not recognize it."""
    for words in (["user", "add", "root:secret"], ["auth", "enable"]):
        subprocess.run([ctl, "--endpoints", node.endpoint, *words], check=True)
    assert verdict(example, node.endpoint) == "not applied: etcdserver: user name is empty"
    client.log_in("root", "secret")
    assert not client.range(KEY).kvs


@pytest.mark.inject
def test_lost_response(example, node, client):
    node.inject("response-lost=error")
    assert verdict(example, node.endpoint).startswith("applied, but the response is lost: ")
    assert [kv.version for kv in client.range(KEY).kvs] == [1]


def test_no_quorum(example, program):
    with Cluster(program, 2, election_ms=ELECTION_MS) as cluster:
        cluster.start()
        survivor, lost = cluster.members.values()
        lost.stop()
        assert verdict(example, survivor.endpoint).startswith("perhaps applied: etcdserver: ")


def test_quota_of_etcd(example, program):
    """The table's exception: RESOURCE_EXHAUSTED does not rule out that the write was applied."""
    with Node(program, ["--quota-mode=etcd", "--quota-backend-bytes=%d" % (16 << 20)]) as node:
        client = Client(node.endpoint)
        assert any(error_of(client.put, b"%d" % number, noise(1 << 20, number)) for number in range(64))
        assert verdict(example, node.endpoint) == "perhaps applied: etcdserver: mvcc: database space exceeded"


def test_deadline(tmp_path):
    assert verdict(build(tmp_path, "time.Second"), "127.0.0.1:%d" % free_ports(1)[0]) == "perhaps applied: context deadline exceeded"
