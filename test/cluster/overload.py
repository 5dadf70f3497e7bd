"""Overload: which connections cost a process, and which connections and watches go first when too many come.

test/cluster/overload.py
"""
import contextlib
import http.client
import json
import os
import resource
import select
import signal
import socket
import ssl
import struct

import pytest

from cluster import Cluster
from frames import PREFACE, SETTINGS, WINDOW, WINDOW_UPDATE, Frames, frame
from node import DEDICATED, PATIENCE, Client, Node, Tls, check, children_of, free_ports, send, standing_still, state_of, title_of, wait_until

pytestmark = pytest.mark.smoke

BRIEF_BURST = 10
ABANDONED = "rusd_connections_abandoned_total"


class Restricted(Node):
    """Runs under the command in `prefix`."""
    prefix = ()

    def argv(self):
        return [*self.prefix, *super().argv()]


def one_core():
    return ["taskset", "-c", str(min(os.sched_getaffinity(0)))]


@pytest.fixture
def stack():
    with contextlib.ExitStack() as opened:
        yield opened


@pytest.fixture
def certified(authority):
    """Server flags, and a client's view of them."""
    cert, key = authority.issue("server", ip="127.0.0.1", dns="localhost")
    return ["--cert-file=" + cert, "--key-file=" + key], Tls(authority.cert)


def client_hello():
    sent = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).wrap_bio(ssl.MemoryBIO(), sent, server_hostname="localhost").do_handshake()
    return sent.read()


def connect(stack, port, first=b"", source="127.0.0.1"):
    one = stack.enter_context(socket.create_connection(("127.0.0.1", port), PATIENCE, (source, 0)))
    one.sendall(first)
    return one


def get(stack, port, path, source="127.0.0.1"):
    """Returns the connection, which stays open."""
    one = stack.enter_context(contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE, source_address=(source, 0))))
    one.request("GET", path)
    response = one.getresponse()
    response.read()
    check(response.status == 200, "%s: status %d" % (path, response.status))
    return one.sock


def is_dedicated(node, one):
    """The connection must have had a response."""
    return any(title_of(pid).split()[1:3] == ["backend", "%s:%d" % one.getsockname()] for pid in children_of(node.pid))


def test_probes_cost_no_process(server, stack):
    metrics, = free_ports(1)
    with Node(server, ["--listen-metrics-urls=http://127.0.0.1:%d" % metrics]) as node:
        for port in (node.client, node.peer, metrics):
            for _ in range(20):
                connect(stack, port)
        for path in ("/health", "/livez", "/readyz", "/metrics"):
            get(stack, node.client, path)
        get(stack, metrics, "/health")
        check(not node.of_kind("backend") + node.of_kind("peer"), "processes: %s" % node.processes())
        check(is_dedicated(node, get(stack, node.client, "/version")), "a lasting connection has no process of its own")


def test_full_isolation(server, stack):
    """A probe has its own process, but a silent connection gets one only when it speaks."""
    with Node(server, environment=DEDICATED) as node:
        silent = connect(stack, node.client)
        check(is_dedicated(node, get(stack, node.client, "/health")), "a probe shares a process")
        check(not is_dedicated(node, silent) and not node.of_kind("pooled"), "processes: %s" % node.processes())


def test_brief_connections(server, stack):
    """An address whose connections do not last stops getting processes.  Other addresses still get them."""
    with Node(server) as node:
        forks = []

        def is_pooled():
            with contextlib.ExitStack() as brief:
                forks.append(is_dedicated(node, get(brief, node.client, "/version", "127.0.0.2")))
            wait_until(lambda: not node.of_kind("backend"), "the backend exits")
            return not forks[-1]
        wait_until(is_pooled, "brief connections go to the pool")
        check(sum(forks) >= BRIEF_BURST, "only %d connections had a process" % sum(forks))
        check(is_dedicated(node, get(stack, node.client, "/version", "127.0.0.3")), "another address is pooled, too")
        check(node.metrics()["rusd_forks_avoided_total"] > 0, "the rate limit is not counted")


def test_brief_connections_of_many_addresses(server):
    with Node(server) as node:
        sources = ("127.1.%d.%d" % (number // 250, 1 + number % 250) for number in range(500))

        def is_pooled(source):
            with contextlib.ExitStack() as brief:
                return not is_dedicated(node, get(brief, node.client, "/version", source))
        check(any(map(is_pooled, sources)), "each connection has cost a process")


def test_departed_clients(server, certified, stack):
    """They cost no handshake and no slot.  A half-closed HTTP/1 client has not left."""
    flags, tls = certified
    plain, = free_ports(1)
    with Node(server, flags, tls=tls, start=False) as node:
        node.flags.append("--listen-client-urls=https://127.0.0.1:%d,http://127.0.0.1:%d" % (node.client, plain))
        # start() gives up slow probes, which would count as departed clients.
        node.launch()
        wait_until(lambda: node.healthy(PATIENCE), "the server becomes healthy")
        before = node.metrics()
        with standing_still(node.pid):
            wait_until(lambda: state_of(node.pid) == "T", "the postmaster stops")
            for _ in range(30):
                connect(stack, node.client, client_hello()).close()
                connect(stack, plain, PREFACE).close()
            patient = connect(stack, plain, b"GET /version HTTP/1.0\r\n\r\n")
            patient.shutdown(socket.SHUT_WR)
        check(b" 200 " in patient.recv(100), "a half-closed client is not served")
        after = node.metrics()
        check(after[ABANDONED] - before[ABANDONED] == 60, "%d were dropped" % (after[ABANDONED] - before[ABANDONED]))
        refused = 'rusd_tls_handshakes_total{result="refused"}'
        check(after[refused] == before[refused], "a handshake was begun")


def test_order_in_a_backlog(server, certified, stack):
    """A probe does not wait.  Then come a connected address, one with a single connection, and the newest.  None costs a process."""
    flags, tls = certified
    metrics, = free_ports(1)
    with Restricted(server, [*flags, "--max-handshakes=1", "--listen-metrics-urls=http://127.0.0.1:%d" % metrics], tls=tls, start=False) as node:
        node.prefix = one_core()
        node.start()
        # None of these finishes its handshake, so each keeps the next waiting until it closes.
        current = connect(stack, node.client, client_hello())
        check(current.recv(1), "the first client is not served")
        burst = [connect(stack, node.client, client_hello()) for _ in range(20)]
        single = connect(stack, node.client, client_hello(), "127.0.0.2")
        burst += [connect(stack, node.client, client_hello()) for _ in range(20)]
        node.tells("clients connect faster than this member can serve them", "a backlog is not logged")
        get(stack, metrics, "/livez")
        for expected in (burst[0], single, burst[-1], burst[-2]):
            current.close()
            current = expected
            check(current.recv(1), "a client that still waits was dropped")
            check(not is_dedicated(node, current), "a process was forked during a backlog")
        check(not select.select(burst[1:20], [], [], 0)[0], "an old connection went first")
        for one in burst:
            one.close()
        counted = node.metrics()
        check(counted["rusd_accept_backlog_total"] > 0 and counted["rusd_handshake_waits_total"] > 0, "the waits are not counted")


def test_more_silent_than_descriptors(server, stack):
    """[pm-7] Silent connections displace each other, and keep out neither clients nor peers."""
    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
    with Restricted(server, start=False) as node:
        node.prefix = ["prlimit", "--nofile=256"]
        node.start()
        for number in range(300):
            connect(stack, node.client, source="127.0.1.%d" % (1 + number % 250))
            connect(stack, node.peer)
        get(stack, node.client, "/version")
        get(stack, node.peer, "/version")
        check(not node.logged("could not accept"), "the postmaster ran out of descriptors")


def test_burst_beyond_the_queue(server, stack):
    """Connections of one address that do not fit wait in the kernel."""
    with Restricted(server, start=False) as node:
        node.prefix = ["prlimit", "--nofile=512"]
        node.start()
        with standing_still(node.pid):
            burst = [connect(stack, node.client, b"GET /version HTTP/1.0\r\n\r\n") for _ in range(250)]
        check(all(b" 200 " in one.recv(100) for one in burst), "some were not served")


def test_stalled_metrics_handshakes(server, certified, stack):
    """[pm-7] Those of one address cannot fill the queue, so peers and other clients get in."""
    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
    flags, tls = certified
    plain, metrics = free_ports(2)
    with Restricted(server, [*flags, "--max-handshakes=2", "--listen-metrics-urls=https://127.0.0.1:%d" % metrics], tls=tls, start=False) as node:
        node.prefix = ["prlimit", "--nofile=256"]
        node.flags.append("--listen-client-urls=https://127.0.0.1:%d,http://127.0.0.1:%d" % (node.client, plain))
        node.start()
        for _ in range(200):
            with contextlib.suppress(ConnectionError):      # some are refused
                connect(stack, metrics, b"\x16\x03\x01", "127.0.0.2")
        node.tells("rejected a connection", "all of them may wait")
        get(stack, node.peer, "/version")
        get(stack, plain, "/version")


def test_waiting_member_stays_live(server, stack):
    """Idle connections do not keep probes from a member that has no store yet."""
    with Cluster(server, 3, flags=["--initial-cluster-state=auto"]) as cluster:
        member = cluster.members["m0"]
        member.launch()
        wait_until(lambda: member.of_kind("startup") and is_live(member), "the member waits for the others")
        for first in (b"", b"GET /liv", b"POST /v3/kv/range HTTP/1.1\r\n"):
            for _ in range(40):
                connect(stack, member.client, first)
            get(stack, member.client, "/livez")


def is_live(member):
    try:
        return member.get("/livez")[0] == 200
    except (OSError, http.client.HTTPException):
        return False


def test_oom_scores(server, stack):
    """No process is a likelier victim than the operator has made the member."""
    with Node(server) as node:
        stack.enter_context(contextlib.closing(Client(node.endpoint))).put(b"k", b"v")
        check({"backend", "pooled"} <= set(node.processes().values()), "processes: %s" % node.processes())
        scores = set()
        for pid in [node.pid, *children_of(node.pid)]:
            with contextlib.suppress(OSError), open("/proc/%d/oom_score_adj" % pid) as score:
                scores.add(score.read())
        check(len(scores) == 1, "scores: %s" % scores)


def test_default_follows_the_cores(server):
    with Restricted(server, start=False) as node:
        node.prefix = one_core()
        node.start()
        sizes = next(json.loads(line) for line in node.log() if "maximum memory use" in line)
        check(sizes["max-dedicated-backends"] == min(max(sizes["memory-bytes"] >> 25, 8), 16), "logged: %s" % sizes)


@pytest.mark.parametrize("dedicated", [0, 8])
def test_resumed_watches_pass_stalled_streams(server, stack, dedicated):
    """[rpc-28] Streams without a send window hold up no other watch, and catch up once they get one."""
    with Node(server, ["--max-dedicated-backends=%d" % dedicated]) as node:
        client = stack.enter_context(contextlib.closing(Client(node.endpoint)))
        for _ in range(20):
            client.put(b"a", b"value")
        raw = stack.enter_context(Frames(node.client))
        raw.socket.sendall(frame(SETTINGS, 0, 0, struct.pack(">HI", 4, 0)))
        streams = [raw.open("Watch/Watch", client.message("WatchRequest", create_request={"key": b"a", "range_end": b"b%d" % number, "start_revision": 2}))
                   for number in range(200)]
        wait_until(lambda: node.metrics()["rusd_watches_queued_total"] == len(streams), "the watches are queued")
        for stream in (streams.pop(100), *streams):
            raw.socket.sendall(frame(WINDOW_UPDATE, 0, stream, struct.pack(">I", WINDOW)))
            raw.read(lambda stream=stream: len(raw.messages[stream]) == 2, "the watch catches up")
            events = client.message("WatchResponse").FromString(raw.messages[stream][1]).events
            check([event.kv.mod_revision for event in events] == list(range(2, 22)), "events are missing")


@pytest.mark.parametrize("dedicated", [0, 8])
def test_backend_dies_with_queued_watches(server, stack, dedicated):
    """[rpc-28] Its queue dies with it: the client resumes on a new connection."""
    with Node(server, ["--max-dedicated-backends=%d" % dedicated]) as node:
        with contextlib.closing(Client(node.endpoint)) as client:
            for _ in range(20):
                client.put(b"a", b"value")
        request = client.message("WatchRequest", create_request={"key": b"a", "start_revision": 2})
        stalled = stack.enter_context(Frames(node.client))
        stalled.socket.sendall(frame(SETTINGS, 0, 0, struct.pack(">HI", 4, 0)))
        streams = [stalled.open("Watch/Watch", request) for _ in range(50)]
        wait_until(lambda: node.metrics()["rusd_watches_queued_total"] == len(streams), "the watches are queued")
        backends = {pid for pid, kind in node.processes().items() if kind in ("backend", "pooled")}
        check(backends, "no backend is running")
        send(backends, signal.SIGKILL)
        wait_until(lambda: backends.isdisjoint(children_of(node.pid)), "the backends are reaped")
        raw = stack.enter_context(Frames(node.client))
        for stream in [raw.open("Watch/Watch", request) for _ in streams]:
            raw.read(lambda stream=stream: len(raw.messages[stream]) == 2, "the watch catches up")
            events = client.message("WatchResponse").FromString(raw.messages[stream][1]).events
            check([event.kv.mod_revision for event in events] == list(range(2, 22)), "events are missing")
