"""Flags of etcd: each has its effect, and a test that sees it; those that no other test sees are here.

etcd-3.7.4-flags is what "etcd --help" names; flags.tsv has a line for each of them: flag, effect, file and function of the test
(without pytest's prefix).

test/regress/flags.py
"""
from __future__ import annotations

import datetime
import http.client
import json
import os
import random
import re
import socket
import ssl
import struct
import subprocess
import tempfile

import pytest

from certs import Authority
from cluster import ELECTION_MS, Cluster, Member
from node import PATIENCE, Client, Failure, Node, Tls, check, free_ports, kill_together, wait_until

pytestmark = pytest.mark.quick

HERE = os.path.dirname(os.path.abspath(__file__))
HEADERS, SETTINGS, PING, GOAWAY = 1, 4, 6, 7
ACK, END_HEADERS = 1, 4
MAX_CONCURRENT_STREAMS = 3


class Frames:
    """A connection that speaks HTTP/2 no better than it has to."""

    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=PATIENCE)
        self.file = self.socket.makefile("rb")
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        self.send(SETTINGS, b"")

    def send(self, kind: int, payload: bytes, flags: int = 0, stream: int = 0) -> None:
        self.socket.sendall(struct.pack(">I", len(payload))[1:] + bytes([kind, flags]) + struct.pack(">I", stream) + payload)

    def begin_watch(self) -> None:
        """A stream that stays open."""
        fields = [(b":method", b"POST"), (b":scheme", b"http"), (b":path", b"/etcdserverpb.Watch/Watch"), (b":authority", b"host"), (b"te", b"trailers"),
                  (b"content-type", b"application/grpc")]
        self.send(HEADERS, b"".join(b"\0" + bytes([len(n)]) + n + bytes([len(v)]) + v for n, v in fields), END_HEADERS, 1)

    def next(self) -> tuple[int, int, bytes] | None:
        """Kind, flags, payload; None: the server has closed the connection."""
        head = self.file.read(9)
        if len(head) < 9:
            return None
        return head[3], head[4], self.file.read(int.from_bytes(head[:3], "big"))

    def next_of(self, kind: int, flags: int) -> bytes:
        while True:
            frame = self.next()
            if frame is None or frame[0] == GOAWAY:
                raise Failure("the connection ends: %s" % (frame,))
            if frame[:2] == (kind, flags):
                return frame[2]


def test_connections(server: str) -> None:
    """Most streams; pings of clients as often as they like; a ping to who is silent, and the end if he stays so."""
    with Node(server, ["--max-concurrent-streams=7", "--grpc-keepalive-min-time=1ns"]) as node:
        client = Frames(node.client)
        settings = client.next_of(SETTINGS, 0)
        values = {struct.unpack(">H", settings[i:i + 2])[0]: struct.unpack(">I", settings[i + 2:i + 6])[0] for i in range(0, len(settings), 6)}
        check(values.get(MAX_CONCURRENT_STREAMS) == 7, "the settings are %s" % values)
        client.begin_watch()                    # without one, pings are as good as forbidden
        for number in range(20):
            client.send(PING, struct.pack(">Q", number))
            check(client.next_of(PING, ACK) == struct.pack(">Q", number), "ping %d is answered" % number)
    with Node(server, ["--grpc-keepalive-interval=1s", "--grpc-keepalive-timeout=1s"]) as node:
        client = Frames(node.client)
        client.next_of(PING, 0)
        while client.next() is not None:
            pass


def test_listeners(server: str) -> None:
    """HTTP at a place of its own, without JSON; a port that others may share."""
    port = free_ports(1)[0]
    node = Node(server, ["--listen-client-http-urls=http://127.0.0.1:%d" % port, "--enable-grpc-gateway=false", "--socket-reuse-port"], start=False)

    def status(path: str) -> int:
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE)
        try:
            connection.request("GET", path)
            return connection.getresponse().status
        finally:
            connection.close()

    with node:
        node.launch()
        wait_until(lambda: node.logged("ready to serve client requests"), "the node serves")
        client = Client(node.endpoint)
        client.call("KV/Put", client.message("PutRequest", key=b"k"))
        check(status("/health") == 200, "HTTP is served at its own place")
        check(not node.healthy(), "and nowhere else")
        check(status("/v3/kv/range") == 404, "there is no JSON")
        with socket.socket() as other:
            other.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
            other.bind(("127.0.0.1", node.client))


def test_log_file(server: str) -> None:
    """Lines for people, in a file."""
    with Node(server, start=False) as node:
        path = os.path.join(node.directory, "told")
        node.flags = ["--log-outputs=" + path, "--log-format=console"]
        node.start()

        def lines() -> list[str]:
            with open(path) as f:
                return f.read().splitlines()
        # The node may answer before its raft has written this line.
        wait_until(lambda: any("ready to serve client requests" in line for line in lines()), "the file has the log")
        check(not any(line.startswith("{") for line in lines()), "no line is JSON")


def test_made_certificate(server: str) -> None:
    with Node(server, ["--auto-tls", "--self-signed-cert-validity=3"], tls=Tls()) as node:
        shown = ssl.get_server_certificate(("127.0.0.1", node.client))
        dates = subprocess.run(["openssl", "x509", "-noout", "-dates"], input=shown, capture_output=True, text=True, check=True).stdout
        begin, end = (ssl.cert_time_to_seconds(line.split("=", 1)[1]) for line in dates.splitlines())
        check(round((end - begin) / 86400 / 365.25) == 3, "it is valid for three years: %s" % dates)


@pytest.mark.plain
def test_locked_memory(server: str) -> None:
    """Where the machine allows it: else the node says so, and ends.  The sanitizer lets nobody lock memory."""
    with Node(server, ["--memory-mlock"], start=False) as node:
        node.launch()
        wait_until(lambda: node.process.poll() is not None or node.healthy(), "the node serves, or ends")
        if node.process.poll() is not None:
            check(node.logged("could not lock memory"), "the node ends without a reason")
            pytest.skip("this machine allows no locked memory")
        for kind in ("applier", "pager"):
            with open("/proc/%d/status" % wait_until(lambda k=kind: node.of_kind(k), "there is the " + kind)[0]) as f:
                locked = next(line for line in f if line.startswith("VmLck:"))
            check(int(locked.split()[1]) > 0, "%s has locked memory" % kind)


def first_to_campaign(cluster: Cluster, since: str) -> str:
    """The member whose log tells first that it campaigns.  It need not win: on a busy machine the others may not be there yet."""
    lines = [(json.loads(line)["ts"], m.name) for m in cluster.members.values() for line in m.log() if '"became pre-candidate"' in line]
    return min(found for found in lines if found[0] >= since)[1]


def test_first_election(server: str) -> None:
    """Who counts most of the time as passed at the start is the first to campaign.  Each member adds a random time, and any may stand still for a
    while, so now and then it is not: of nine times, three may go to other members."""
    with Cluster(server, 3) as cluster:
        early = cluster.members["m2"]
        for member in cluster.members.values():
            member.flags = ["--log-level=info"] + ["--initial-election-tick-advance=false"] * (member is not early)
        was_first: list[bool] = []
        while was_first.count(True) < 6 and was_first.count(False) < 4:
            began = datetime.datetime.now(datetime.timezone.utc).isoformat()
            cluster.start()
            cluster.wait_leader()
            was_first.append(first_to_campaign(cluster, began) == "m2")
            kill_together(cluster.members.values(), random.Random(len(was_first)))
        check(was_first.count(True) == 6, "other members were the first: %s" % was_first)


def test_silent_link(server: str) -> None:
    """One end of a dead link gives it up after a while, the other one not for an hour."""
    with Cluster(server, 2, 1, ["--log-level=info"], election_ms=ELECTION_MS) as cluster:
        patient, other = cluster.members.values()
        patient.flags.append("--raft-read-timeout=1h")
        other.flags.append("--raft-write-timeout=10s")      # longer than the other timeout is by default
        cluster.start()

        def count(member: Member, text: str) -> int:
            return sum(text in line for line in member.log())
        ended, lost = count(patient, "peer connection closed"), count(other, "lost the connection to a member")
        cluster.router.rule("m0", "m1", cut="hold")
        cluster.router.rule("m1", "m0", cut="hold")
        wait_until(lambda: count(other, "lost the connection to a member") > lost, "who sends gives it up")
        check(count(patient, "peer connection closed") == ended, "who receives has given it up before")


def test_certificate_for_members(server: str) -> None:
    """One certificate is good for servers only, so members need the other one where they are clients."""
    with tempfile.TemporaryDirectory(prefix="rusd-certs.") as directory:
        authority = Authority(directory, "authority")
        cert, key = authority.issue("listens", ip="127.0.0.1", use="serverAuth")
        to_cert, to_key = authority.issue("connects", ip="127.0.0.1", use="clientAuth")
        flags = ["--peer-cert-file=" + cert, "--peer-key-file=" + key, "--peer-client-cert-file=" + to_cert, "--peer-client-key-file=" + to_key,
                 "--peer-trusted-ca-file=" + authority.cert, "--peer-client-cert-auth"]
        with Cluster(server, 3, None, flags, scheme="https") as cluster:
            cluster.start()
            cluster.all_write(b"k")


def test_table() -> None:
    """A flag without a line, and a test that is not there, are faults."""
    with open(os.path.join(HERE, "etcd-3.7.4-flags")) as f:
        flags = f.read().split()
    with open(os.path.join(HERE, "flags.tsv")) as f:
        rows = [line.rstrip("\n").split("\t") for line in f]
    check(all(len(row) == 3 and all(row) for row in rows), "a line has not three columns")
    check([row[0] for row in rows] == flags, "without a line, or no flag of etcd: %s" % sorted(set(flags) ^ {row[0] for row in rows}))
    for flag, _, test in rows:
        path, _, function = test.partition(":")
        with open(os.path.join(HERE, "..", path)) as f:
            found = re.search(r"^(?:\s*def (?:test_)?)?%s\(" % function, f.read(), re.M) if function else True
        check(found, "%s: there is no test %s" % (flag, test))


def test_stray_spaces_in_secret_files(program: str, tmp_path) -> None:
    secrets = peer, jwt = tmp_path / "peer", tmp_path / "jwt"
    for path in secrets:
        path.write_text("hunter2" * 5 + " \n")
    with Cluster(program, 1, flags=["--peer-secret-file=%s" % peer, "--auth-token=jwt,sign-method=HS256,priv-key=%s" % jwt], scheme="https") as cluster:
        cluster.start()
        member, = cluster.members.values()
        for path in secrets:
            assert member.logged('using it unchanged","source":"%s"' % path)
