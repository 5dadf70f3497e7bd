"""rusdctl asks all members at once [ctl-20], and its status table says who is who.

test/cluster/status.py
"""
import contextlib
import socket
import subprocess

import pytest

from certs import Authority
from cluster import Cluster
from node import PATIENCE, Node, Tls, free_ports

pytestmark = pytest.mark.slow


def table(ctl, endpoints, *words):
    output = subprocess.run([ctl, "--endpoints", ",".join(endpoints), "endpoint", "status", "-w", "table", *words],
                            stdout=subprocess.PIPE, text=True, timeout=PATIENCE).stdout
    head, *rows = ([cell.strip() for cell in line.split("|")[1:-1]] for line in output.splitlines() if line.startswith("|"))
    assert head[-3:] == ["ERRORS", "NAME", "RUSD VERSION"]
    return [dict(zip(head, row)) for row in rows]


def version_of(ctl):
    return subprocess.check_output([ctl, "version"], text=True).splitlines()[0].split()[-1]


def test_names_and_versions(ctl, program):
    with Cluster(program, 3) as cluster:
        cluster.start()
        cluster.all_write(b"k")
        cluster.members["m0"].stop()
        endpoints = [m.endpoint for m in cluster.members.values()]
        for words in ([], ["--cluster"]):
            rows = table(ctl, endpoints, "--command-timeout=2s", *words)
            assert {row["NAME"]: row["RUSD VERSION"] for row in rows} == {"m0": "", "m1": version_of(ctl), "m2": version_of(ctl)}


def test_version_on_a_port_without_pages(ctl, program):
    with Node(program, ["--listen-client-http-urls=http://127.0.0.1:%d" % free_ports(1)[0]], start=False) as node:
        node.launch()
        node.tells("ready to serve client requests", "the member starts")
        assert table(ctl, [node.endpoint])[0]["RUSD VERSION"] == version_of(ctl)


@pytest.mark.parametrize("command", ["endpoint status --cluster", "endpoint health --cluster", "endpoint hashkv --cluster",
                                     "activity", "locks", "usage --writers", "report"])
def test_silent_members_are_awaited_together(ctl, program, command):
    """Sockets take the place of two members.  Each gets its connection while the other one is still silent."""
    with Cluster(program, 3) as cluster, contextlib.ExitStack() as stack:
        cluster.start()
        cluster.all_write(b"k")
        survivor, *others = cluster.members.values()
        for member in others:
            member.stop()
        listeners = [stack.enter_context(socket.create_server(("127.0.0.1", member.client))) for member in others]
        process = stack.enter_context(subprocess.Popen([ctl, "--endpoints", survivor.endpoint, "--dial-timeout=1h", "--command-timeout=1h",
                                                        *command.split()], stdout=subprocess.DEVNULL))
        stack.callback(process.kill)
        for listener in listeners:
            listener.settimeout(PATIENCE)
            stack.enter_context(listener.accept()[0])


@pytest.mark.parametrize("command", ["endpoint status -w table", "endpoint health"])
def test_threads_share_the_tls_context(ctl, program, tmp_path, command):
    """A race leaks the key or frees the context early, which sanitizers report.  A handshake that waits holds up no other."""
    authority = Authority(str(tmp_path), "authority")
    cert, key = authority.issue("both", ip="127.0.0.1")
    with Node(program, ["--cert-file", cert, "--key-file", key, "--trusted-ca-file", authority.cert], tls=Tls(authority.cert, cert, key)) as node:
        words = [ctl, "--cacert", authority.cert, "--cert", cert, "--key", key, "--dial-timeout=1h", "--command-timeout=1h", *command.split()]
        for _ in range(5):
            subprocess.run([*words, "--endpoints", ",".join(["https://127.0.0.1:%d" % node.client] * 8)], check=True, timeout=PATIENCE)
    with socket.create_server(("127.0.0.1", 0)) as silent, contextlib.ExitStack() as stack:
        process = stack.enter_context(subprocess.Popen([*words, "--endpoints", ",".join(["https://127.0.0.1:%d" % silent.getsockname()[1]] * 3)]))
        stack.callback(process.kill)
        silent.settimeout(PATIENCE)
        for _ in range(3):
            connection = stack.enter_context(silent.accept()[0])
            connection.settimeout(PATIENCE)
            assert connection.recv(1) == b"\x16", "a TLS handshake begins"
