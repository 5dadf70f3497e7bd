"""A member gets the state of another one, even if the connection breaks, a process is killed, or the leader changes meanwhile.

test/cluster/transfer.py
"""
from __future__ import annotations

import os
import signal
import socket
import struct

import pytest

from cluster import Cluster, Member
from node import Client, Failure, Node, alive, check, children_of, defined, free_ports, standing_still, title_of, wait_until
from peerlinks import BROKEN_AT, FLAGS, VALUE, VALUES, Lagging, compact, lines, put, received
from proctypes import check_row

pytestmark = [pytest.mark.slow, pytest.mark.pooled, pytest.mark.cluster(flags=FLAGS)]

PROTOCOL, LEVEL = defined("PEER_PROTOCOL", "replication/consensus/peerframe.h"), defined("RUSD_LEVEL", "base/format/entry.h")


def processes_of(member: Member, title: str) -> list[int]:
    return [pid for pid in member.processes() if title_of(pid).startswith("rusd: " + title)]


def test_connection_breaks(cluster: Cluster) -> None:
    """A transfer whose connection breaks goes on where it ended."""
    lagging = Lagging(cluster, 1)
    sender, member = lagging.sender, lagging.member
    # Right after a member's start the router does not know yet which connections belong to it.
    for name in (member.name, "?"):
        cluster.router.rule(sender.name, name, cut="reset")
    # Meanwhile the state changes, so another root is sent.  It still leaves out pages.
    client = Client(lagging.other.endpoint)
    put(client, b"meanwhile", b"1")
    client.close()
    for name in (member.name, "?"):
        cluster.router.rule(sender.name, name)
    lagging.goes_on(sender)
    lagging.arrives()


def test_sender_is_killed(cluster: Cluster) -> None:
    """A transfer whose sender is killed goes on where it ended."""
    lagging = Lagging(cluster, 2)
    pids = processes_of(lagging.sender, "transfer to")
    check(len(pids) == 1, "processes that send: %s" % pids)
    os.kill(pids[0], signal.SIGKILL)
    lagging.goes_on(lagging.sender)
    lagging.arrives()


def test_receiver_is_killed(cluster: Cluster) -> None:
    """The receiving process is killed.  What it had received is lost."""
    lagging = Lagging(cluster, 3)
    pids = processes_of(lagging.member, "transfer from")
    check(len(pids) == 1, "processes that receive: %s" % pids)
    check_row(pids[0], lagging.member.pid)
    os.kill(pids[0], signal.SIGKILL)
    wait_until(lambda: not alive(pids[0]), "it is gone")
    lagging.arrives()
    check(all(line["pages-spared"] == 0 for line in lagging.all_streams()), "pages are spared that nobody has")


def test_node_is_killed(cluster: Cluster) -> None:
    """A member that is killed while it receives starts, and receives."""
    lagging = Lagging(cluster, 4)
    lagging.member.stop(signal.SIGKILL)
    lagging.none_fetched()
    lagging.member.launch()
    cluster.know()
    lagging.arrives()


def test_raft_is_late(cluster: Cluster) -> None:
    """The state has arrived before raft hears of it.  It must not be fetched again."""
    lagging = Lagging(cluster, 6)
    raft = lagging.member.of_kind("raft")[0]
    fetches = processes_of(lagging.member, "transfer from")[0]
    os.kill(raft, signal.SIGSTOP)
    try:
        wait_until(lambda: len(lines(lagging.member, "fetched a snapshot from a peer")) > lagging.fetched, "the state is fetched", every=0.05)
        try:
            wait_until(lambda: not alive(fetches), "its end", 1)
        except Failure:
            pass        # the process waits for raft
    finally:
        os.kill(raft, signal.SIGCONT)
    lagging.arrives()
    check(len(lagging.all_streams()) == 1, "the state was sent %d times" % len(lagging.all_streams()))


@pytest.mark.inject
def test_offer_is_outdated(cluster: Cluster) -> None:
    """The postmaster acts on a repeated offer only after the installation, of which raft has not heard yet."""
    lagging = Lagging(cluster, 8)
    member = lagging.member
    (raft,), (fetches,) = member.of_kind("raft"), member.of_kind("transfer")
    member.inject("install-before-control=wait")
    with standing_still(member.pid):
        # The leader repeats its offer to a member that has been silent.
        with standing_still(raft):
            before = received(member)
            wait_until(lambda: received(member) > before + BROKEN_AT / 2 or member.logged("fetched a snapshot"), "more of the snapshot arrives")
        wait_until(member.is_held, "the installation begins")
    with standing_still(raft):
        member.inject("")
        wait_until(lambda: member.logged("a received snapshot was installed") and fetches not in children_of(member.pid), "the first transfer ends")
        member.inject("")       # waits for an iteration of the postmaster
        wait_until(lambda: not member.of_kind("transfer") or len(lagging.all_streams()) > 1, "no transfer runs")
    lagging.arrives()
    check(len(lagging.all_streams()) == 1, "the snapshot was sent %d times" % len(lagging.all_streams()))


def test_disk_fails_at_the_end(cluster: Cluster) -> None:
    """The disk fails at the end of the transfer.  Then nothing of the received state counts, and it is fetched again.  Here a file stands in the
    way of one that has to be made."""
    lagging = Lagging(cluster, 7)
    with open(os.path.join(lagging.member.stored, "incoming", "snapshot"), "w"):
        pass
    lagging.arrives()
    spared = [line["pages-spared"] for line in lagging.all_streams()]
    check(spared == [0, 0], "pages spared in the streams around an error of the disk: %s" % spared)


def test_leader_changes(cluster: Cluster) -> None:
    """The leader changes.  The new one sends its own state, whose pages are different."""
    lagging = Lagging(cluster, 5)
    lagging.sender.process.kill()
    lagging.sender.wait()
    lagging.none_fetched()
    wait_until(lambda: len(lagging.streams_of(lagging.other)) > 0, "another sends its state", every=0.05)
    check(lagging.streams_of(lagging.other)[0]["pages-spared"] == 0, "pages are spared that came from another member")
    cluster.start([lagging.sender])
    lagging.arrives()


@pytest.mark.cluster(flags=[*FLAGS, "--value-compression=false"])
def test_state_is_compressed(cluster: Cluster) -> None:
    """The limit holds for the bytes that go over the wire, which are compressed."""
    first = cluster.wait_leader()
    member = [m for name, m in cluster.members.items() if name != first][0]
    member.stop()
    client = Client(cluster.members[first].endpoint)
    for n in range(VALUES):
        put(client, b"bulk-%d" % n, b"".join(b"%d %d, " % (n, i) for i in range(VALUE))[:VALUE])
    compact(client)
    client.close()
    rest = [m for m in cluster.members.values() if m is not member]
    for m in rest:
        wait_until(lambda m=m: m.metrics()["rusd_wal_segments"] < 8, "old segments of %s are removed" % m.name, every=0.1)
    before = {m: len(lines(m, "sent a snapshot to a peer")) for m in rest}
    cluster.start([member])
    line = wait_until(lambda: [line for m in rest for line in lines(m, "sent a snapshot to a peer")[before[m]:]], "the state is sent", every=0.05)[0]
    check(line["bytes"] > VALUE * VALUES, "the state is too short: %s" % line)
    check(line["bytes-sent"] < line["bytes"] / 2, "it was not compressed: %s" % line)
    cluster.hashes_agree()


@pytest.mark.smoke
def test_who_takes_nothing(program: str) -> None:
    """A new member asks for the state and opens no window for it.  The process that would send it must sleep."""
    def field(name: str, value: str) -> bytes:
        return b"\0" + bytes([len(name)]) + name.encode() + bytes([len(value)]) + value.encode()

    def frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
        return struct.pack(">I", len(payload))[1:] + struct.pack(">BBI", kind, flags, stream) + payload

    with Node(program, FLAGS + ["--snapshot-transfer-rate=0", "--raft-write-timeout=10m"]) as node:
        client = Client(node.endpoint)
        for n in range(100):
            answer = client.put(b"bulk-%d" % n, os.urandom(VALUE))
        added = client.call("Cluster/MemberAdd", client.message("MemberAddRequest", peerURLs=["http://127.0.0.1:%d" % free_ports(1)[0]], isLearner=True)).member.ID
        client.close()
        hello = [(":method", "POST"), (":scheme", "http"), (":authority", "x"), (":path", "/rusd.raft.v1.Link/Snapshot"), ("rusd-protocol", PROTOCOL), ("rusd-level", LEVEL),
                 ("rusd-cluster-id", "%x" % answer.header.cluster_id), ("rusd-from", "%x" % added), ("rusd-to", "%x" % answer.header.member_id),
                 ("rusd-version", ""), ("rusd-peer-urls", ""), ("rusd-log-term", "9"), ("rusd-has", "0.0.0.0")]
        with socket.create_connection(("127.0.0.1", node.peer)) as s:
            s.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(4, 0, 0, struct.pack(">HI", 4, 0)) + frame(1, 4, 1, b"".join(field(*f) for f in hello)))
            process = wait_until(lambda: [p for p in node.processes() if title_of(p) == "rusd: transfer to %x" % added], "the state is to be sent")[0]
            wait_until(lambda: node.logged("sending a snapshot to a peer"), "it is begun")
            looked = []

            def sleeps() -> bool:
                with open("/proc/%d/schedstat" % process) as f:
                    looked.append(f.read().split()[0])
                return len(looked) > 1 and looked[-1] == looked[-2]
            wait_until(sleeps, "it uses no processor", every=0.2)
