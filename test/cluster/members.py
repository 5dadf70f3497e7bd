"""Three nodes on loopback, over TLS, are one cluster: formation, requests anywhere, members that die, stand still, or come back late.

test/cluster/members.py
"""
from __future__ import annotations

import json
import os
import re
import signal
import socket
import ssl
import subprocess
import tempfile
import threading
import time
from typing import Any

import pytest

from certs import Authority
from cluster import TIMERS_MS, Cluster, Member
from node import Client, Node, Tls, alive, change_members, check, error_of, send, standing_still, wait_until
from reconfiguration import start_without_data

pytestmark = pytest.mark.slow

SEED = 1                        # ports of the router, which only passes on bytes here
QUIET = ["--log-level=info"]
# Little of the log is kept, so a member that was away for a while needs the state.
SMALL_LOG = QUIET + ["--snapshot-catchup-entries=0", "--wal-segment-size=1MiB", "--max-request-bytes=100000", "--checkpoint-interval=1s", "--wal-keep-size=0",
                     "--shared-buffers=8MiB"]


@pytest.fixture
def cluster(request, program, authority):
    flags, tls = tls_flags(authority)
    marker = request.node.get_closest_marker("cluster")
    with Cluster(program, 3, SEED, QUIET + flags, scheme="https", tls=tls, **(marker.kwargs if marker else {})) as started:
        started.start()
        yield started


def members_of(cluster: Cluster) -> list[Member]:
    return list(cluster.members.values())


def connect(member: Member, **options: Any) -> Client:
    return Client(member.endpoint, member.tls, **options)


def up(cluster: Cluster) -> list[Member]:
    return [m for m in members_of(cluster) if m.process is not None and m.process.poll() is None]


def leader_of(cluster: Cluster) -> Member:
    return cluster.members[cluster.wait_leader()]


def followers_of(cluster: Cluster) -> list[Member]:
    leader = leader_of(cluster)
    return [m for m in up(cluster) if m is not leader]


def start(cluster: Cluster, *members: Member) -> None:
    cluster.start(list(members))


def clients_of(cluster: Cluster) -> list[Client]:
    return [connect(m) for m in up(cluster)]


def close(clients: list[Client]) -> None:
    for client in clients:
        client.close()


def write_until(member: Member, key: bytes, value: bytes) -> None:
    """Writes through that member, again and again until it works."""
    client = connect(member)
    wait_until(lambda: error_of(client.put, key, value, timeout=5) is None, "a write through %s succeeds" % member.name)
    client.close()


def test_formation(cluster: Cluster) -> None:
    """Three members form a cluster (BOOT-21)."""
    states = [m.told_status() for m in members_of(cluster)]
    check(len({s.header.member_id for s in states}) == 3, "member ids: %s" % [s.header.member_id for s in states])
    check(len({s.header.cluster_id for s in states}) == 1, "cluster ids: %s" % [s.header.cluster_id for s in states])
    for member in members_of(cluster):
        wait_until(lambda m=member: len(m.of_kind("peer")) == 8, "%s has two links each way with each other member" % member.name)


def test_version_is_decided(cluster: Cluster) -> None:
    """CLUSTER-80: the leader decides the version of the cluster, without making a revision.  The next leader finds the same, and so does a member
    that starts again."""
    def decided(member: Member) -> bool:
        versions = json.loads(member.get("/version")[1])
        check(versions["etcdcluster"] in ("not_decided", "3.7.0"), "%s says %s" % (member.name, versions))
        return versions["etcdcluster"] == "3.7.0"

    def all_decided() -> None:
        for member in members_of(cluster):
            wait_until(lambda m=member: decided(m), "%s knows the version of the cluster" % member.name)
    all_decided()
    before = members_of(cluster)[0].told_status().header.revision
    leader = leader_of(cluster)
    leader.stop()
    start(cluster, leader)
    all_decided()
    check(all(m.told_status().header.revision == before for m in members_of(cluster)), "the version of the cluster has taken a revision")


@pytest.mark.smoke
def test_write_anywhere(cluster: Cluster) -> None:
    """A write on any member is read on all."""
    clients = clients_of(cluster)
    for i, client in enumerate(clients):
        client.put(b"from-%d" % i, b"v%d" % i)
        for j, other in enumerate(clients):
            found = other.range(b"from-%d" % i).kvs
            check(len(found) == 1 and found[0].value == b"v%d" % i, "what %d wrote is not to be read at %d" % (i, j))
    close(clients)


def test_large_proposals(cluster: Cluster) -> None:
    """The values are longer than the rings between processes, and than a frame of HTTP/2."""
    clients = clients_of(cluster)
    for i, client in enumerate(clients):
        value = bytes([65 + i]) * 1400000
        client.put(b"large-%d" % i, value)
        for j, other in enumerate(clients):
            check(other.range(b"large-%d" % i).kvs[0].value == value, "what %d wrote is another at %d" % (i, j))
    close(clients)


def test_reads_are_linearizable(cluster: Cluster) -> None:
    """A value that was acknowledged by one member is seen by the next read on every other."""
    clients = clients_of(cluster)
    for n in range(200):
        clients[n % 3].put(b"count", b"%d" % n)
        seen = clients[(n + 1) % 3].range(b"count").kvs[0].value
        check(seen == b"%d" % n, "read %s after %d was written" % (seen, n))
    close(clients)


class Load:
    """Threads that put keys through every member, and remember what was acknowledged."""

    def __init__(self, cluster: Cluster, threads: int = 6) -> None:
        self.cluster, self.acknowledged, self.unknown, self.problems, self.gap = cluster, {}, set(), [], 0.0
        self.stopping = threading.Event()
        self.lock = threading.Lock()
        self.last = time.monotonic()
        self.threads = [threading.Thread(target=self.run, args=(i, members_of(cluster)[i % 3])) for i in range(threads)]
        for thread in self.threads:
            thread.start()

    def run(self, number: int, member: Member) -> None:
        client, n = connect(member), 0
        while not self.stopping.is_set():
            key, value, n = b"load-%d" % (n % 50 * 100 + number), b"%d-%d" % (number, n), n + 1
            problem = error_of(client.put, key, value)
            with self.lock:
                if problem is None:
                    now = time.monotonic()
                    self.gap, self.last = max(self.gap, now - self.last), now
                    self.acknowledged[key] = value
                    self.unknown.discard(key)
                else:
                    self.unknown.add(key)
                    self.problems.append((member, time.monotonic(), problem))
            if problem is not None:
                self.stopping.wait(0.02)
        client.close()

    def finish(self) -> None:
        self.stopping.set()
        for thread in self.threads:
            thread.join()

    def check(self) -> None:
        """Checks, after all threads have ended, that all members have the same data.  Each key must have the last acknowledged value, or a
        later one whose outcome is not known."""
        print("# longest gap between acknowledged writes: %.2f s" % self.gap)
        self.cluster.hashes_agree()
        check(len(self.acknowledged) > 0, "nothing was written")
        for member in members_of(self.cluster):
            client = connect(member)
            found = {kv.key: kv.value for kv in client.range(b"load-", b"load.").kvs}
            client.close()
            for key, value in self.acknowledged.items():
                check(key in found, "an acknowledged write of %s is lost" % key)
                if key not in self.unknown:
                    check(found[key] == value, "%s is %s, not %s" % (key, found[key], value))


@pytest.mark.busy
def test_leader_is_killed(cluster: Cluster) -> None:
    """The leader is killed under load."""
    leader = leader_of(cluster)
    load = Load(cluster)
    try:
        wait_until(lambda: len(load.acknowledged) > 50, "writes go on")
        leader.process.kill()
        leader.wait()
        killed = time.monotonic()
        wait_until(lambda: load.last > killed + 0.5, "writes go on without the leader")
        start(cluster, leader)
        after = len(load.acknowledged)
        wait_until(lambda: len(load.acknowledged) > after or load.last > time.monotonic() - 0.1, "writes go on")
    finally:
        load.finish()
    load.check()


NOT_MOVED = ("etcdserver: not leader", "etcdserver: request timed out, leader transfer took too long")


def moves_leader(cluster: Cluster, target: Member | None = None) -> bool:
    """Moves the leadership, to any follower if no target is given.  Returns False if another member has become the leader meanwhile, as it happens if a
    member gets no processor time."""
    target = target or followers_of(cluster)[0]
    client = connect(leader_of(cluster))
    try:
        error = error_of(client.begin("Maintenance/MoveLeader", client.message("MoveLeaderRequest", targetID=target.told_status().header.member_id), 5).result)
        check(error is None or error[0] == "DEADLINE_EXCEEDED" or error[1] in NOT_MOVED, "the leader cannot be moved: %s" % (error,))
        return error is None
    finally:
        client.close()


@pytest.mark.busy
def test_leadership_is_moved(cluster: Cluster) -> None:
    """MAINT-40: the leadership moves while clients write.  Proposals that were not appended go to the next leader, and no request fails (RAFT-33)."""
    load = Load(cluster, 12)
    try:
        for _ in range(10):
            wait_until(lambda: moves_leader(cluster), "the leader is moved")
            before = load.last
            wait_until(lambda b=before: load.last > b, "writes go on")
    finally:
        load.finish()
    check(not load.problems, "requests failed: %s" % [p for _, _, p in load.problems][:10])
    load.check()


@pytest.mark.busy
def test_leader_is_stopped(cluster: Cluster) -> None:
    """At SIGTERM the leader first hands over, then ends its calls.  Clients of other members notice nothing.  Its own clients still get their
    answers."""
    for _ in range(3):
        leader = leader_of(cluster)
        load = Load(cluster, 12)
        try:
            wait_until(lambda load=load: len(load.acknowledged) > 50, "writes go on")
            leader.stop()
            stopped = load.last
            wait_until(lambda load=load, t=stopped: load.last > t, "writes go on")
        finally:
            load.finish()
        noticed = [p for m, _, p in load.problems if m is not leader]
        check(not noticed, "clients of other members noticed: %s" % noticed[:10])
        # The leader's clients learn of the stop only by the end of their connections.
        own = {p[1] for m, _, p in load.problems if m is leader}
        check(all("connect" in text or "GOAWAY" in text or "Socket closed" in text for text in own), "clients of the leader are told: %s" % own)
        start(cluster, leader)
        load.check()


def test_clients_are_served_until_the_transfer_ends(cluster: Cluster) -> None:
    """A client that left earlier would find no leader at the other members (D25)."""
    leader, followers = leader_of(cluster), followers_of(cluster)
    client = connect(leader)
    send_request, answers = client.duplex("Watch/Watch", metadata=[("hasleader", "true")])

    def creates_watch() -> bool:
        send_request(client.message("WatchRequest", create_request=client.message("WatchCreateRequest", key=b"k")))
        return next(answers).created
    check(creates_watch(), "no watch")
    with standing_still(*(pid for m in followers for pid in m.titled("raft"))):
        leader.send(signal.SIGTERM)
        leader.tells("received signal; shutting down", "the stop begins")
        check(all(creates_watch() for _ in range(20)), "clients are drained during the transfer")
    check(error_of(next, answers)[0] == "UNAVAILABLE", "the watch does not move on")
    leader.wait()
    client.close()
    start(cluster, leader)


@pytest.mark.cluster(election_ms=TIMERS_MS)
@pytest.mark.busy
def test_partition_and_recovery(cluster: Cluster) -> None:
    """The leader cannot reach the two others.  They elect a new one.  The old one answers nothing new and steps down.  After the repair all
    members agree."""
    leader = leader_of(cluster)
    rest = [m for m in members_of(cluster) if m is not leader]
    load = Load(cluster)
    try:
        wait_until(lambda: len(load.acknowledged) > 50, "writes go on")
        for other in rest:
            cluster.router.rule(leader.name, other.name, cut="hold")
            cluster.router.rule(other.name, leader.name, cut="hold")
        write_until(rest[0], b"majority", b"1")
        wait_until(lambda: leader.told_status().leader == 0, "who was cut off knows no leader any more")
        client = connect(leader)
        problem = error_of(client.range, b"majority")
        check(problem is not None and problem[0] == "UNAVAILABLE", "a linearizable read of the minority: %s" % (problem,))
        check(client.range(b"majority", serializable=True).count == 0, "the minority knows what it cannot know")
        client.close()
        cluster.heal()
        write_until(leader, b"minority", b"1")
        before = load.last
        wait_until(lambda: load.last > before, "writes go on")
    finally:
        load.finish()
    load.check()


@pytest.mark.busy
def test_many_write_at_once(cluster: Cluster) -> None:
    """Many clients raise a counter by compare-and-set, through every member.  Each step is taken by exactly one of them."""
    first = connect(members_of(cluster)[0])
    first.put(b"counter", b"0")
    first.close()
    taken, lock = [], threading.Lock()

    def count_up(member: Member) -> None:
        client = connect(member)
        for _ in range(40):
            while True:
                seen = client.range(b"counter").kvs[0]
                value = int(seen.value) + 1
                request = client.message("TxnRequest")
                compare = request.compare.add()
                compare.key, compare.target, compare.mod_revision = b"counter", 2, seen.mod_revision
                put = request.success.add().request_put
                put.key, put.value = b"counter", b"%d" % value
                if client.call("KV/Txn", request).succeeded:
                    break
            with lock:
                taken.append(value)
        client.close()
    threads = [threading.Thread(target=count_up, args=(members_of(cluster)[n % 3],)) for n in range(9)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    check(sorted(taken) == list(range(1, 9 * 40 + 1)), "%d steps were taken, %d different ones" % (len(taken), len(set(taken))))
    cluster.hashes_agree()


@pytest.mark.cluster(election_ms=TIMERS_MS)
def test_leader_stands_still(cluster: Cluster) -> None:
    """All processes of the leader stand still for longer than an election timeout.  When they go on, it finds out that another member leads."""
    leader = leader_of(cluster)
    pids = [leader.pid] + list(leader.processes())
    send(pids, signal.SIGSTOP)
    try:
        rest = [m for m in members_of(cluster) if m is not leader]
        write_until(rest[0], b"while-stopped", b"1")
    finally:
        for pid in pids:
            try:
                os.kill(pid, signal.SIGCONT)
            except ProcessLookupError:
                pass
    client = connect(leader)
    wait_until(lambda: error_of(client.range, b"while-stopped", timeout=5) is None, "it answers again")
    check(client.range(b"while-stopped").kvs[0].value == b"1", "a linearizable read is stale")
    client.close()
    cluster.hashes_agree()


@pytest.mark.cluster(election_ms=TIMERS_MS)
def test_leader_does_not_get_on(cluster: Cluster) -> None:
    """One process of the leader stands still.  Writes through the others go on, another member takes over, and the metrics tell the cause."""
    for kind, work in (("walwriter", "flush"), ("applier", "apply")):
        leader = leader_of(cluster)
        pid = leader.of_kind(kind)[0]
        ill = 'rusd_ill{work="%s"}' % work
        os.kill(pid, signal.SIGSTOP)
        try:
            rest = [m for m in members_of(cluster) if m is not leader]
            write_until(rest[0], b"while-ill", kind.encode())
            wait_until(lambda m=leader, name=ill: m.metrics()[name] == 1, "%s says what stands still" % leader.name)
            wait_until(lambda m=leader: m.metrics()["etcd_server_is_leader"] == 0, "%s leads no more" % leader.name)
            check(any("stands still" in error for error in leader.told_status().errors), "its status does not tell that it is ill")
            write_until(rest[0], b"while-ill", kind.encode())
            leader.tells("leader is stalled", "it does not say that it hands over, and why")
        finally:
            os.kill(pid, signal.SIGCONT)
        wait_until(lambda m=leader, name=ill: m.metrics()[name] == 0, "%s is well again" % leader.name)
        write_until(leader, b"while-ill", b"over")
    cluster.hashes_agree()


@pytest.mark.busy
def test_links_are_killed(cluster: Cluster) -> None:
    """Processes of links are killed at any instruction.  No other process ends, and nothing is lost."""
    essential = {m: [p for p, k in m.processes().items() if k in ("raft", "walwriter", "applier")] for m in members_of(cluster)}
    load = Load(cluster, 3)
    try:
        for turn in range(12):
            member = members_of(cluster)[turn % 3]
            wait_until(lambda m=member: len(m.of_kind("peer")) >= 4, "%s has links" % member.name)
            for pid in member.of_kind("peer"):
                try:
                    os.kill(pid, signal.SIGKILL)
                except ProcessLookupError:
                    pass
            before = load.last
            wait_until(lambda b=before: load.last > b, "writes go on")
    finally:
        load.finish()
    for member in members_of(cluster):
        write_until(member, b"after-links", b"1")
    load.check()
    for member in members_of(cluster):
        check(essential[member] == [p for p, k in member.processes().items() if k in ("raft", "walwriter", "applier")],
              "a process that is essential has died on %s" % member.name)


def test_absent_and_returning(cluster: Cluster) -> None:
    """A member misses a few thousand entries, which are all still in the log.  So no state is sent."""
    absent = followers_of(cluster)[0]
    absent.stop()
    rest = connect(up(cluster)[0])
    for n in range(1500):
        rest.put(b"absent-%d" % (n % 100), b"x" * 200)
    rest.close()
    start(cluster, absent)
    cluster.hashes_agree()
    check(not absent.logged("fetching a snapshot from a peer"), "a state was transferred")


def test_other_cluster_is_refused(cluster: Cluster) -> None:
    """BOOT-22: a member that was started with another token has another cluster id.  The others refuse it."""
    member = members_of(cluster)[2]
    with Node(members_of(cluster)[0].program, start=False) as stranger:
        url = "https://127.0.0.1:%d" % stranger.peer
        stranger.flags = peer_flags(cluster) + ["--name=x", "--initial-cluster-token=other", "--initial-cluster=x=%s,y=https://127.0.0.1:%d" % (url, member.peer),
                                                "--listen-peer-urls=" + url, "--initial-advertise-peer-urls=" + url]
        stranger.order_bootstrap()
        stranger.launch()
        wait_until(lambda: stranger.logged('"error":"cluster ID mismatch"'), "it is told why")
        member.tells("cluster ID mismatch", "the other side says nothing")
    write_until(member, b"after-stranger", b"1")


def test_who_is_no_member_goes(cluster: Cluster) -> None:
    """A client connects to the port for members and does not say who it is.  The connection is closed, however much the client sends."""
    ping = bytes([0, 0, 8, 6, 0, 0, 0, 0, 0]) + b"12345678"
    member = members_of(cluster)[0]
    context = member.tls.context()
    context.set_alpn_protocols(["h2"])
    with context.wrap_socket(socket.create_connection(("127.0.0.1", member.peer)), server_hostname="127.0.0.1") as s:
        s.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0]))
        s.setblocking(False)

        def ended() -> bool:
            try:
                s.send(ping)
                return s.recv(65536) == b""
            except ssl.SSLWantReadError:
                return False
            except (ssl.SSLError, ConnectionResetError, BrokenPipeError):
                return True
        wait_until(ended, "the connection ends", every=0.5)


@pytest.mark.cluster(election_ms=TIMERS_MS)
def test_without_quorum(cluster: Cluster) -> None:
    """RAFT-30 and RPC-7: without a quorum there is no leader, no write and no linearizable read.  Serializable reads and streams go on, except
    for streams that ask for a leader.  Then the quorum returns."""
    alone = followers_of(cluster)[0]
    others = [m for m in members_of(cluster) if m is not alone]
    client = connect(alone)
    for n in range(40):
        client.put(b"stream-%d" % n, b"x" * 100000)
    reader = connect(alone, window=65535)
    request = client.message("RangeRequest", key=b"stream-", range_end=b"stream.")
    watched = reader.stream("KV/RangeStream", request, metadata=(("hasleader", "true"),))
    other = reader.stream("KV/RangeStream", request)
    next(watched), next(other)
    for member in others:
        member.stop()
    check(error_of(client.range, b"from-0", serializable=True) is None, "a serializable read fails")
    wait_until(lambda: alone.told_status().leader == 0, "it knows that nobody leads")
    problem = error_of(client.put, b"nobody", b"1")
    check(problem == ("DEADLINE_EXCEEDED", "context deadline exceeded"), "a put without a leader: %s" % (problem,))
    problem = error_of(client.range, b"from-0")
    check(problem is not None and problem[0] == "UNAVAILABLE", "a linearizable read without a leader: %s" % (problem,))
    # Two requests have waited for T_req: longer than three election timeouts.
    problem = error_of(list, watched)
    check(problem == ("UNAVAILABLE", "etcdserver: no leader"), "a stream that wants a leader: %s" % (problem,))
    check(sum(len(r.range_response.kvs) for r in other) >= 39, "a stream that does not want one ends early")
    close([client, reader])
    start(cluster, *others)
    write_until(alone, b"healed", b"1")
    cluster.hashes_agree()


def test_long_absent(program: str) -> None:
    """The log has lost entries that a member needs.  The member gets the state of the leader, and goes on with the log."""
    with Cluster(program, 3, SEED, SMALL_LOG) as cluster:
        cluster.start()
        absent = followers_of(cluster)[0]
        write_until(absent, b"before", b"1")
        absent.stop()
        rest = connect(up(cluster)[0])
        value = bytes(os.urandom(60000))
        for n in range(300):
            rest.put(b"bulk-%d" % n, value)
        rest.close()
        wait_until(lambda: all(m.metrics()["rusd_wal_segments"] < 12 for m in up(cluster)), "old segments are removed", every=0.1)
        start(cluster, absent)
        wait_until(lambda: absent.logged("fetched a snapshot from a peer"), "the state is fetched")
        write_until(absent, b"after", b"1")
        cluster.hashes_agree()
        client = connect(absent)
        check(client.range(b"bulk-299", serializable=True).kvs[0].value == value, "a value is not the one that was written")
        client.close()
        absent.stop()
        start(cluster, absent)
        cluster.hashes_agree()


@pytest.mark.busy
def test_applier_of_leader_lags(program: str) -> None:
    """RAFT-40: the limit on entries that are not applied holds only for clients of the same member.  So a follower's clients are not refused
    because the leader applies slowly."""
    with Cluster(program, 3, None, QUIET + ["--leader-stall-timeout=10m"]) as cluster:
        cluster.start()
        leader = leader_of(cluster)
        behind, beside = connect(leader), connect(followers_of(cluster)[0])
        pid, = leader.of_kind("applier")
        os.kill(pid, signal.SIGSTOP)
        try:
            for first in range(0, 5200, 200):
                for call in [beside.begin("KV/Put", beside.message("PutRequest", key=b"lag-%d" % n, value=b"x")) for n in range(first, first + 200)]:
                    call.result()
            problem = error_of(behind.put, b"lag", b"x")
            check(problem == ("UNKNOWN", "etcdserver: too many requests"), "a put through the leader: %s" % (problem,))
        finally:
            os.kill(pid, signal.SIGCONT)
        close([behind, beside])
        write_until(leader, b"lag", b"over")
        cluster.hashes_agree()


def test_late_hello(program: str) -> None:
    """BOOT-21: a member says that its log is empty.  Another one reads that late, when it already knows that this member has started.  It must
    not believe that the data are lost."""
    with Cluster(program, 3, None, QUIET) as cluster:
        late, *others = members_of(cluster)
        start(cluster, *others)
        follower = followers_of(cluster)[0]
        client = connect(follower)

        def late_is_named() -> bool:
            members = client.call("Cluster/MemberList", client.message("MemberListRequest")).members
            return any(m.name == late.name for m in members)
        check(not late_is_named(), "it has a name before its start")
        follower.send(signal.SIGSTOP)           # its postmaster: so no new connection is accepted
        try:
            late.launch()
            wait_until(late_is_named, "the follower knows that it has started")
        finally:
            follower.send(signal.SIGCONT)
        client.close()
        wait_until(lambda: follower.logged("has come back without its data"), "the follower reads what it said at first")
        late.wait_ready()
        wait_until(lambda: not alive(late.pid) or len(follower.of_kind("peer")) == 8, "the follower takes its links in")
        check(alive(late.pid), "it ended")
        cluster.hashes_agree()


def test_others_refuse_in_their_name(program: str) -> None:
    """A proxy between the members refuses connections by a code of its own.  That must not look as if a member was removed."""
    import concurrent.futures
    import grpc
    asked = []

    def refuse(request: Any, context: grpc.ServicerContext) -> None:
        asked.append(request)
        context.abort(grpc.StatusCode.PERMISSION_DENIED, "RBAC: access denied")

    class Everything(grpc.GenericRpcHandler):
        def service(self, details: grpc.HandlerCallDetails) -> grpc.RpcMethodHandler:
            return grpc.stream_stream_rpc_method_handler(refuse)

    server = grpc.server(concurrent.futures.ThreadPoolExecutor(8), handlers=[Everything()])
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    try:
        with Node(program, QUIET, start=False) as node:
            node.flags += ["--initial-cluster=default=http://127.0.0.1:%d,mesh=http://127.0.0.1:%d" % (node.peer, port)]
            node.launch()
            wait_until(lambda: len(asked) >= 8 or node.process.poll() is not None, "it tries again and again")
            check(node.process.poll() is None and not node.logged("permanently removed from the cluster"), "it takes that for its removal: %s" % node.log()[-1:])
            node.tells("RBAC: access denied", "the log does not tell what was said")
    finally:
        server.stop(None)


def peer_flags(cluster: Cluster) -> list[str]:
    return [f for f in members_of(cluster)[0].flags if f.startswith("--peer-")]


def tls_flags(authority: Authority) -> tuple[list[str], Tls]:
    """Clients and members show the same kind of certificate, and both are asked for one."""
    cert, key = authority.issue("member", ip="127.0.0.1")
    own_cert, own_key = authority.issue("client", ip="127.0.0.1")
    flags = ["--%s%s" % (side, flag) for side in ("", "peer-")
             for flag in ("cert-file=" + cert, "key-file=" + key, "trusted-ca-file=" + authority.cert, "client-cert-auth")]
    return flags, Tls(authority.cert, own_cert, own_key)


def test_strangers_keep_no_member_out(cluster: Cluster) -> None:
    """Strangers hold more connections to the port for members than there are places.  Members can still connect."""
    held, back, away = members_of(cluster)
    context, strangers, answered = held.tls.context(), [], 0
    try:
        back.stop()
        for _ in range(140):
            # On a slow machine the connection that has to be closed may still be in its handshake.
            try:
                one = context.wrap_socket(socket.create_connection(("127.0.0.1", held.peer)), server_hostname="127.0.0.1")
                strangers.append(one)
                one.sendall(b"GET /version HTTP/1.1\r\nHost: x\r\n\r\n")
                answered += one.recv(15) == b"HTTP/1.1 200 OK"
            except (ConnectionError, ssl.SSLError):
                continue
        check(answered > 70, "%d strangers of 140 were answered" % answered)
        held.tells("too many connections to the peer port: closed one", "the log tells of it")
        away.stop()
        start(cluster, back)
        write_until(back, b"strangers", b"1")
    finally:
        for one in strangers:
            one.close()
    start(cluster, away)
    write_until(away, b"strangers", b"2")


def test_limits_of_requests_differ(cluster: Cluster) -> None:
    """--max-request-bytes is a limit for a member's own clients.  While it is raised member by member, the requests of the others go on."""
    raised, other, last = members_of(cluster)
    before = [list(m.flags) for m in members_of(cluster)]
    for m in (raised, other):
        m.stop()
        m.flags = m.flags + ["--max-request-bytes=3500000"]
        start(cluster, m)
    for n, member in enumerate((raised, last)):     # first entries of a leader with the new limit, then proposals to a leader with the old one
        wait_until(lambda m=member: leader_of(cluster) is m or moves_leader(cluster, m), "the leadership is moved")
        write_until(raised, b"large-%d" % n, bytes([65 + n]) * 3000000)
        write_until(last, b"small-%d" % n, b"1")
        client = connect(last)
        check(len(client.range(b"large-%d" % n).kvs[0].value) == 3000000, "what is read by the member with the smaller limit")
        client.close()
    cluster.hashes_agree()
    for m, flags in zip(members_of(cluster), before):
        m.flags = flags


def test_lost_and_replaced(cluster: Cluster) -> None:
    """BOOT-21, BOOT-23: a member without a log asks the others for its id, and shows them its certificate."""
    lost, other = followers_of(cluster)
    number = lost.told_status().header.member_id
    lost.stop()
    start_without_data(lost)
    lost.tells("has already been bootstrapped", "it does not say why")
    check(not os.path.exists(os.path.join(lost.stored, "wal")), "it has begun a log before it asked")
    client = connect(other)
    change_members(client, "MemberRemove", client.message("MemberRemoveRequest", ID=number))
    change_members(client, "MemberAdd", client.message("MemberAddRequest", peerURLs=["https://127.0.0.1:%d" % lost.routed], isLearner=True))
    flags = list(lost.flags)
    lost.flags.append("--initial-cluster-state=existing")
    start(cluster, lost)
    change_members(client, "MemberPromote", client.message("MemberPromoteRequest", ID=lost.told_status().header.member_id))
    client.close()
    lost.flags = flags
    write_until(lost, b"replaced", b"1")
    cluster.hashes_agree()


def test_stranger_is_refused(cluster: Cluster) -> None:
    """The others refuse a member whose certificate another authority has signed.  That member logs why it cannot connect."""
    with tempfile.TemporaryDirectory(prefix="rusd-certs.") as directory:
        bad, _ = tls_flags(Authority(directory, "bad"))
        outsider = followers_of(cluster)[0]
        good, outsider.flags = outsider.flags, QUIET + bad
        outsider.stop()
        outsider.launch()
        cluster.know()
        others = [m for m in members_of(cluster) if m is not outsider]
        wait_until(lambda: any(m.logged("rejected connection on peer endpoint") for m in others), "the others refuse it")
        wait_until(lambda: outsider.logged("no connection to a member"), "it says that it gets nowhere")
        write_until(others[0], b"without", b"1")
        outsider.stop()
        outsider.flags = good
        start(cluster, outsider)
        cluster.hashes_agree()


def refusals(member: Member) -> list[str]:
    return [line for line in member.log() if "rejected connection" in line]


def test_loan_is_taken_back(program: str) -> None:
    """A member comes late, and finds that the other one has begun to lend it a connection.  That ends without a warning of half a handshake."""
    with Cluster(program, 2, None, QUIET + ["--peer-auto-tls"], scheme="https") as cluster:
        cluster.start()
        lender, late = members_of(cluster)
        wait_until(lambda: all(len(m.of_kind("peer")) == 4 and len(m.titled("control") + m.titled("entries")) == 4 for m in (lender, late)), "there are only links")
        before = refusals(late)
        with standing_still(late.pid):
            with standing_still(*late.titled("control to"), *late.titled("entries to")):
                send(lender.titled(" from "), signal.SIGKILL)
                wait_until(lambda: lender.titled("lends to"), "a connection is lent")
            wait_until(lambda: lender.titled("control from") and lender.titled("entries from"), "the member connects")
            lender.metrics()            # its postmaster has looked at the links since
        late.metrics()                  # and this one has accepted the loan
        wait_until(lambda: len(lender.of_kind("peer")) == len(late.of_kind("peer")) == 4, "the loan ends")
        check(refusals(late) == before, "it warns: %s" % refusals(late)[len(before):])


def test_certificates_are_renewed(program: str) -> None:
    """New certificates are in place before the old ones end.  No link is interrupted, and new links work after the old ones have ended."""
    life = 30
    with tempfile.TemporaryDirectory(prefix="rusd-certs.") as directory:
        authority = Authority(directory, "authority")
        began = time.time()
        cert, key = authority.issue("member", ip="127.0.0.1", seconds=life)
        flags = ["--peer-cert-file=" + cert, "--peer-key-file=" + key, "--peer-trusted-ca-file=" + authority.cert, "--peer-client-cert-auth"]
        with Cluster(program, 3, None, QUIET + flags, scheme="https") as cluster:
            cluster.start()
            for member in members_of(cluster):
                member.tells("a certificate expires soon", "%s does not warn of it" % member.name)
                wait_until(lambda m=member: sum("established TCP streaming connection" in line for line in m.log()) >= 4, "%s has all its links" % member.name)
            made = {m: sum("established TCP streaming connection" in line for line in m.log()) for m in members_of(cluster)}
            authority.issue("member", ip="127.0.0.1")
            write_until(members_of(cluster)[0], b"renewed", b"1")
            wait_until(lambda: time.time() > began + life + 1, "the old certificate ends")
            assert made == {m: sum("established TCP streaming connection" in line for line in m.log()) for m in members_of(cluster)}
            send([pid for member in members_of(cluster) for pid in member.titled("control from") + member.titled("entries from")], signal.SIGKILL)
            for member in members_of(cluster):
                wait_until(lambda m=member: sum("established TCP streaming connection" in line for line in m.log()) >= made[m] + 4, "the links reopen")
            for member in members_of(cluster):
                write_until(member, b"renewed", member.name.encode())
                # A member that starts asks the others for a short time only.  On a busy machine it gives up within the handshake.
                refused = [line for line in refusals(member) if not re.search("connection closed|reset by peer|Broken pipe", line)]
                check(not refused, "%s refuses a member: %s" % (member.name, refused))
                check(not member.logged("a certificate has expired"), "%s has the old certificate still" % member.name)
            cluster.hashes_agree()


def test_by_name(server: str, ctl: str) -> None:
    """rusdctl takes a member's name for its ID, even a name that is a hexadecimal number."""
    with Cluster(server, 3, names=["db1", "cafe", "web"]) as cluster:
        cluster.start()
        endpoints = ",".join(member.endpoint for member in members_of(cluster))

        def run(*words: str) -> subprocess.CompletedProcess[str]:
            return subprocess.run([ctl, "--endpoints", endpoints, *words], capture_output=True, text=True)
        for name in ("cafe", "db1"):
            done = run("move-leader", name)
            check(done.returncode == 0 and cluster.wait_leader() == name, done)
        done = run("member", "remove", "wbe")
        check(done.returncode == 128 and 'No member is named "wbe"' in done.stderr, done)
        ids = {member["name"]: member["ID"] for member in json.loads(run("member", "list", "-w", "json").stdout)["members"]}
        done = run("member", "update", "web", "--peer-urls=http://127.0.0.1:1")
        check(done.returncode == 0 and "%x updated" % ids["web"] in done.stdout, done)
