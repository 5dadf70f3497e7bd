"""rusdctl keeps its connection while a reader or a program blocks it, and buffers little meanwhile [ctl-21].

test/cluster/slow_readers.py
"""
import contextlib
import fcntl
import hashlib
import os
import select
import socket
import subprocess

import pytest

from frames import PREFACE, SETTINGS, frame
from node import PATIENCE, noise, wait_until

pytestmark = [pytest.mark.slow, pytest.mark.node(flags=["--grpc-keepalive-interval=1s", "--grpc-keepalive-timeout=4s"])]

MB = 1_000_000


def outlast_a_ping(node):
    """Returns once the server has given up on a new client that answers no ping."""
    with socket.create_connection(("127.0.0.1", node.client), PATIENCE) as silent:
        silent.sendall(PREFACE + frame(SETTINGS, 0, 0, b""))
        while silent.recv(4096):
            pass


@contextlib.contextmanager
def started(ctl, node, *words, stdout=subprocess.PIPE, connections=1):
    """Afterwards checks that the command has not reconnected."""
    with subprocess.Popen([ctl, "--endpoints", node.endpoint, "--debug", "--command-timeout=%ds" % PATIENCE, *words], stdout=stdout, stderr=subprocess.PIPE) as process:
        try:
            yield process
        finally:
            process.kill()
        complaints = process.stderr.read()
    assert complaints.count(b": connected\n") == connections, complaints


def stall(process, node):
    assert select.select([process.stdout], [], [], PATIENCE)[0]
    outlast_a_ping(node)


def read_until(process, end):
    lines = []
    while end not in lines[-1:]:
        lines.append(process.stdout.readline())
        assert lines[-1], "the output has ended"
    return lines


def test_snapshot(ctl, node, client):
    def sent():
        return node.metrics()["etcd_network_client_grpc_sent_bytes_total"]

    for number in range(40):
        client.put(b"%d" % number, noise(MB, number))
    with started(ctl, node, "snapshot", "save", "--stdout") as process:
        stall(process, node)
        early = sent()
        data = process.stdout.read()
        assert process.wait(PATIENCE) == 0
    assert hashlib.sha256(data[:-32]).digest() == data[-32:]
    assert early < 20 * MB and sent() > 40 * MB


def test_response_larger_than_the_window(ctl, node, client):
    """A watch gets one event after the other, and get all of them in one message."""
    values = [b"%02d" % number * (MB // 2) for number in range(20)]
    first = [client.put(b"k/%02d" % number, value).header.revision for number, value in enumerate(values)][0]
    for words in (["watch", "--rev=%d" % first], ["get"]):
        with started(ctl, node, *words, "--prefix", "k/") as process:
            stall(process, node)
            assert [line[:-1] for line in read_until(process, values[-1] + b"\n") if len(line) > MB] == values


@pytest.mark.parametrize("command", ["ls", "history"])
def test_listing(ctl, node, client, command):
    for batch in range(0, 6000, 100):
        puts = [{"request_put": {"key": b"k/%04d" % number + b"-" * 200}} for number in range(batch, batch + 100)]
        client.call("KV/Txn", client.message("TxnRequest", success=puts))
    with started(ctl, node, command, "k/", *(["--prefix"] if command == "history" else [])) as process:
        stall(process, node)
        assert process.stdout.read().count(b"-" * 200) == 6000 and process.wait(PATIENCE) == 0


def test_observer(ctl, node, client):
    """Its watch has a connection of its own."""
    client.put(b"e/1", b"first")
    with started(ctl, node, "elect", "--listen", "e", connections=2) as process:
        read_until(process, b"first\n")
        client.put(b"e/1", b"x" * MB)
        stall(process, node)
        client.put(b"e/1", b"last")
        read_until(process, b"last\n")


@pytest.mark.parametrize("option", ["--decoder", "--"])
def test_slow_program(ctl, node, client, tmp_path, option):
    gate = tmp_path / "gate"
    os.mkfifo(gate)
    program = ["--decoder=cat %s" % gate] if option == "--decoder" else ["--", "cat", gate]
    first = client.put(b"k", b"1").header.revision
    with started(ctl, node, "watch", "k", "--rev=%d" % first, *program) as process:
        with open(gate, "wb") as writer:
            outlast_a_ping(node)
            writer.write(b"first\n")
        read_until(process, b"first\n")
        client.put(b"k", b"2")
        gate.write_bytes(b"second\n")
        read_until(process, b"second\n")


def test_lease_outlives_a_stalled_reader(ctl, node, client):
    def grant():
        return client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", TTL=10)).ID

    def exists(lease):
        return client.call("Lease/LeaseTimeToLive", client.message("LeaseTimeToLiveRequest", ID=lease)).TTL >= 0

    reader, writer = os.pipe()
    with open(reader, "rb") as output, open(writer, "wb", buffering=0) as pipe:
        filler = pipe.write(bytes(fcntl.fcntl(pipe, fcntl.F_GETPIPE_SZ)))
        kept = grant()
        with started(ctl, node, "lease", "keep-alive", "%x" % kept, stdout=pipe):
            outlast_a_ping(node)
            unattended = grant()
            wait_until(lambda: not exists(unattended), "a later lease expires")
            assert exists(kept)
            output.read(filler)
            assert output.readline() == b"lease %016x keepalived with TTL(10)\n" % kept
