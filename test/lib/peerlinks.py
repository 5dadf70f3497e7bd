"""Peer links: their processes, certificates and host names, and a member that needs a Raft snapshot.

test/lib/peerlinks.py
"""
from __future__ import annotations

import contextlib
import json
import os
import random
import socket
import struct
import threading
import time
from typing import Any

import alone
from certs import Authority
from cluster import Cluster, Member
from node import Client, alive, check, error_of, wait_until

INFO = ["--log-level=info"]

ELSEWHERE = "127.0.0.2"         # m2 listens there, and connects from 127.0.0.1 like all others
LENDS = "using a reverse connection because this member cannot connect to the peer"

# Little of the log is kept, the buffers are smaller than the data, and a transfer is slowed down so that it goes on for some seconds when BROKEN_AT is reached.
FLAGS = ["--log-level=info", "--snapshot-catchup-entries=0", "--wal-segment-size=1MiB", "--max-request-bytes=100000", "--checkpoint-interval=1s", "--wal-keep-size=0",
         "--shared-buffers=8MiB", "--snapshot-transfer-rate=1536KiB"]
VALUE, VALUES = 60000, 150      # bytes that do not compress: 9 MB
PAGE = 8192
BROKEN_AT = 2 << 20             # bytes of a transfer


def tls_flags(ca, cert, key):
    return [*INFO, "--peer-cert-file=" + cert, "--peer-key-file=" + key, "--peer-trusted-ca-file=" + ca, "--peer-client-cert-auth"]


def wait_condition(members, name, raised=1):
    for member in members:
        wait_until(lambda m=member: m.metrics().get('rusd_condition{condition="%s"}' % name) == raised,
                   "%s is %d on %s" % (name, raised, member.name), every=0.2)


def incoming(member):
    """The processes of a member's incoming links.  Each exits when its connection closes."""
    return member.titled("control from") + member.titled("entries from")


def all_links(cluster):
    count = len(cluster.members)

    def complete():
        pids = [pid for member in cluster.members.values() for pid in incoming(member)]
        return len(pids) == 2 * count * (count - 1) and pids
    return wait_until(complete, "all links are open")


def wait_past(moment):
    wait_until(lambda: time.time() > moment, "the fault has lasted long enough", every=0.2)


@contextlib.contextmanager
def moving(cluster, kept=0):
    """After the block, all but `kept` links move, without an election or a failed write."""
    members = cluster.members.values()
    cluster.all_write(b"k")
    links = all_links(cluster)

    def disruptions():
        return [(m.told_status().raftTerm, sum("lost the connection" in line for line in m.log())) for m in members]

    before = disruptions()
    yield
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(contextlib.closing(Client(m.endpoint))) for m in members]
        wait_until(lambda: all(client.put(b"k", b"1") for client in clients) and sum(map(alive, links)) == kept, "the links move", every=0.05)
    cluster.all_write(b"k")
    assert disruptions() == before


class Certificates:
    """Each is valid for the members' authority, and names other addresses."""

    def __init__(self, directory: str) -> None:
        self.authority = Authority(directory, "authority")
        self.usual = self.flags(*self.authority.issue("usual", ip="127.0.0.1"))
        self.both_files = self.authority.issue("both", ip="127.0.0.1,IP:" + ELSEWHERE)
        self.refused_files = self.authority.issue("refused", ip=ELSEWHERE)
        self.both, self.refused = self.flags(*self.both_files), self.flags(*self.refused_files)
        self.nobody = self.flags(*self.authority.issue("nobody", ip="127.0.0.3"))

    def flags(self, cert: str, key: str) -> list[str]:
        return ["--peer-cert-file=" + cert, "--peer-key-file=" + key, "--peer-trusted-ca-file=" + self.authority.cert, "--peer-client-cert-auth"]


def live_elsewhere(cluster: Cluster, scheme: str) -> None:
    """Gives m2 another address in the flags of all members."""
    port = cluster.members["m2"].routed
    for member in cluster.members.values():
        argv = member.argv
        member.argv = lambda argv=argv: [word.replace("https://127.0.0.1:%d" % port, "%s://%s:%d" % (scheme, ELSEWHERE, port)) for word in argv()]


def call_by_name(member: Member, names: dict[str, str], listens: bool = False) -> None:
    """Lets the member's flags use these names instead of addresses.  listens: for its listening sockets too."""
    argv = member.argv

    def named() -> list[str]:
        words = argv()
        for flag in ["--initial-advertise-peer-urls"] + ["--listen-peer-urls"] * listens:
            words[words.index(flag) + 1] = words[words.index(flag) + 1].replace("127.0.0.1", names[member.name])
        at = words.index("--initial-cluster") + 1
        members = [item.split("=") for item in words[at].split(",")]
        words[at] = ",".join("%s=%s" % (name, url.replace("127.0.0.1", names[name])) for name, url in members)
        return words
    member.argv = named


class NameServer(threading.Thread):
    """Serves the A records in `addresses`.  Other names do not exist, and those that end in `silent` get no response."""

    def __init__(self, addresses: dict[str, str], silent: tuple[str, ...] = ()) -> None:
        super().__init__(daemon=True)
        self.addresses, self.silent = addresses, silent
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.bind(("127.0.0.1", 53))
        alone.put("/etc/hosts", "127.0.0.1 localhost\n")
        self.start()

    def run(self) -> None:
        while True:
            query, client = self.socket.recvfrom(512)
            if not query:
                return
            at, labels = 12, []
            while query[at]:
                labels.append(query[at + 1:at + 1 + query[at]].decode().lower())
                at += query[at] + 1
            name = ".".join(labels)
            address = self.addresses.get(name)
            record = b"\xc0\x0c" + struct.pack(">HHIH", 1, 1, 30, 4) + socket.inet_aton(address) if address and query[at + 2] == 1 else b""
            if not name.endswith(self.silent):
                self.socket.sendto(query[:2] + struct.pack(">5H", 0x8580 if address else 0x8583, 1, bool(record), 0, 0) + query[12:at + 5] + record, client)

    def __enter__(self) -> "NameServer":
        return self

    def __exit__(self, *_: object) -> None:
        self.socket.sendto(b"", ("127.0.0.1", 53))
        self.join()
        self.socket.close()


def lines(member: Member, message: str) -> list[dict[str, Any]]:
    """Returns the lines of a member's log with that message, as dicts."""
    return [json.loads(line) for line in member.log() if line.startswith("{") and json.loads(line).get("msg") == message]


def put(client: Client, key: bytes, value: bytes) -> int:
    """Puts a key, if need be through a new leader.  Returns its revision."""
    import grpc

    def tried() -> int | None:
        try:
            return client.put(key, value, timeout=5).header.revision
        except grpc.RpcError:
            return None
    return wait_until(tried, "a write succeeds")


def compact(client: Client) -> None:
    """Compacts all history.  At the compacted revision itself HashKV would tell the hash of the compaction before, so one more write follows."""
    def compacted() -> bool:
        revision = put(client, b"last", b"")        # a new one each time: an attempt that timed out may have compacted the previous one
        return error_of(client.call, "KV/Compact", client.message("CompactionRequest", revision=revision, physical=True)) is None
    wait_until(compacted, "a compaction")
    put(client, b"last", b"")


def received(member: Member) -> int:
    """Returns how many bytes of a state lie in incoming/.  The file has its full length from the beginning."""
    end = got = 0
    try:
        with open(os.path.join(member.stored, "incoming", "data"), "rb") as file:
            while True:
                begin = os.lseek(file.fileno(), end, os.SEEK_DATA)
                end = os.lseek(file.fileno(), begin, os.SEEK_HOLE)
                got += end - begin
    except OSError:             # there is no file, or no data behind that
        return got


class Lagging:
    """A follower is stopped until the log lacks entries that it needs.  Then it is started, and receives a part of the state."""

    def __init__(self, cluster: Cluster, seed: int) -> None:
        self.cluster, chooser = cluster, random.Random(seed)
        first = cluster.wait_leader()
        self.member = [m for name, m in cluster.members.items() if name != first][0]
        self.member.stop()
        client = Client(cluster.members[first].endpoint)
        for n in range(VALUES):
            self.value = chooser.randbytes(VALUE)
            put(client, b"bulk-%d" % n, self.value)
        compact(client)
        client.close()
        rest = [m for m in cluster.members.values() if m is not self.member]
        for m in rest:
            wait_until(lambda m=m: m.metrics()["rusd_wal_segments"] < 8, "old segments of %s are removed" % m.name, every=0.1)
        self.fetched = len(lines(self.member, "fetched a snapshot from a peer"))
        self.streams = {m: len(self.sent(m)) for m in rest}
        self.member.launch()
        cluster.know()
        wait_until(lambda: received(self.member) > BROKEN_AT, "some of the state has come", every=0.02)
        self.none_fetched()
        # The leader sends the state.  Another member may lead by now.
        self.sender, self.other = sorted(rest, key=lambda m: not self.streams_of(m))

    @staticmethod
    def sent(sender: Member) -> list[dict[str, Any]]:
        return lines(sender, "sending a snapshot to a peer")

    def none_fetched(self) -> None:
        check(len(lines(self.member, "fetched a snapshot from a peer")) == self.fetched, "the transfer ended before it could be broken off")

    def streams_of(self, sender: Member) -> list[dict[str, Any]]:
        """Returns the transfers that this member has begun since then."""
        return self.sent(sender)[self.streams[sender]:]

    def all_streams(self) -> list[dict[str, Any]]:
        return self.streams_of(self.sender) + self.streams_of(self.other)

    def arrives(self) -> None:
        member = self.member
        wait_until(lambda: len(lines(member, "fetched a snapshot from a peer")) > self.fetched, "the state is fetched", every=0.05)
        member.wait_ready()
        self.cluster.all_write(b"after")
        self.cluster.hashes_agree()
        client = Client(member.endpoint)
        check(client.range(b"bulk-%d" % (VALUES - 1), serializable=True).kvs[0].value == self.value, "a value is not the one that was written")
        client.close()
        for m in self.cluster.members.values():
            for line in lines(m, "sent a snapshot to a peer"):
                check(line["bytes-sent"] < line["bytes"] * 1.01, "a state grew: %s" % line)

    def goes_on(self, sender: Member) -> None:
        """The connection breaks.  The next stream of the same sender leaves out the pages that have arrived."""
        streams = wait_until(lambda: len(self.streams_of(sender)) > 1 and self.streams_of(sender), "the state is sent again", every=0.05)
        check(streams[0]["pages-spared"] == 0, "the first stream spares pages")
        check(streams[1]["pages-spared"] > BROKEN_AT / PAGE / 2, "only %d of %d pages were spared" % (streams[1]["pages-spared"], streams[0]["pages"]))
        check(streams[1]["pages"] < streams[0]["pages"], "nothing was spared")
