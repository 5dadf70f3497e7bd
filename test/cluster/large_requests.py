"""Large requests: many at once through one connection, more than fit into its share of the memory; and many connections whose requests
never end, more than fit into the memory of all.

test/cluster/large_requests.py
"""
from __future__ import annotations

import http.client
import os
import re
import select
import signal
import socket
import tempfile

import pytest

from frames import DATA, Frames, frame
from node import PATIENCE, SLOW_WRITES, Client, Node, check, children_of, error_of, free_ports, title_of, wait_until

pytestmark = pytest.mark.slow

PUTS = 100
BYTES = 1000000                                     # a share is 64 MiB, and a put takes three times its size
CLIENTS = 80
HEAD = b"POST /v3/kv/put HTTP/1.1\r\nHost: a\r\n"
FREE = 256 * 1024                                   # of each backend, not counted towards --backend-memory


def test_all_are_taken(program: str) -> None:
    """Many large puts at once on one connection."""
    with Node(program, [SLOW_WRITES]) as node:
        client = Client(node.endpoint).connect()
        futures = [client.begin("KV/Put", client.message("PutRequest", key=b"key%d" % (i % 10), value=bytes([i]) * BYTES), timeout=2 * PATIENCE)
                   for i in range(PUTS)]
        failed = [f.exception() for f in futures if f.exception() is not None]
        check(not failed, "%d of %d were refused: %s" % (len(failed), PUTS, failed[:1]))
        check(client.range(b"key0", b"key:", count_only=True).count == 10, "they are there")
        check(node.metrics()["rusd_memory_refused_total"] == 0, "no memory was refused on the way")
        client.close()


def test_watch_outlives_oversized_puts(node: Node, client: Client) -> None:
    """Each put is refused at its first frame.  The later frames stand for those in flight, and are short enough for the initial window."""
    with Frames(node.client) as raw:
        raw.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        watch = raw.open("Watch/Watch", client.message("WatchRequest", create_request=client.message("WatchCreateRequest", key=b"key")))
        raw.read(lambda: raw.messages[watch], "the watch is created")
        for _ in range(600):
            put = raw.open("KV/Put", client.message("PutRequest", key=b"key"), unsent=10 * BYTES)
            raw.read(lambda put=put: put in raw.ends, "the put is refused")
            raw.socket.sendall(frame(DATA, 0, put, b"x") * 50)
        raw.open("KV/Put", client.message("PutRequest", key=b"key", value=b"small"), more=False)
        raw.read(lambda: b"small" in raw.messages[watch][-1], "the watch gets the event")
        assert not raw.gone


@pytest.mark.smoke
def test_deletions_at_once(program: str) -> None:
    """Each of many deletions of a range needs few pages, so none is refused."""
    with Node(program, [SLOW_WRITES]) as node:
        clients = [Client(node.endpoint).connect() for _ in range(10)]
        futures = [c.begin("KV/DeleteRange", c.message("DeleteRangeRequest", key=b"a/", range_end=b"a0"), timeout=2 * PATIENCE)
                   for _ in range(200) for c in clients]
        failed = [f.exception() for f in futures if f.exception() is not None]
        check(not failed, "%d of %d were refused: %s" % (len(failed), len(futures), failed[:1]))
        for c in clients:
            c.close()


def test_limit_is_raised_later(program: str) -> None:
    """The segments of the log were made for smaller requests.  What was answered survives, also when the limit is lowered again."""
    large = b"x" * 10000000
    with tempfile.TemporaryDirectory(prefix="rusd-test.") as directory:
        with Node(program, directory=directory) as node:
            client = Client(node.endpoint)
            check(error_of(client.put, b"key", large) is not None, "it is too large")
            client.close()
            node.stop()
            with Node(program, ["--max-request-bytes=10485760", SLOW_WRITES], directory=directory) as raised:
                client = Client(raised.endpoint)
                for last in (b"1", b"2", b"3"):
                    client.put(b"key", large + last)
                client.close()
                raised.stop(signal.SIGKILL)
                node.start()
                client = Client(node.endpoint)
                check(client.range(b"key").kvs[0].value == large + b"3", "the last one is there")
                client.close()


def own_memory(node: Node) -> dict[int, int]:
    """What each backend has besides shared memory, by its pid."""
    found = {}
    for pid in children_of(node.pid):
        try:
            with open("/proc/%d/status" % pid, encoding="ascii") as file:
                size = re.search(r"^RssAnon:\s+(\d+) kB", file.read(), re.MULTILINE)
        except OSError:
            continue                                # it has just ended
        if size and "backend" in title_of(pid):
            found[pid] = int(size.group(1)) * 1024
    return found


def page(port: int, path: str) -> tuple[int, str]:
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE)
    connection.request("GET", path)
    answer = connection.getresponse()
    text = answer.read().decode()
    connection.close()
    return answer.status, text


@pytest.mark.parametrize("unfinished, counter", [
    pytest.param(HEAD + b"Long: " + b"A" * 1000000, "rusd_memory_refused_total", id="headers"),
    pytest.param(HEAD + b"Content-Length: 2000001\r\n\r\n" + b"A" * 2000000, "rusd_memory_waits_total", id="bodies")])
@pytest.mark.dedicated
def test_unfinished_ones_are_bounded(program: str, unfinished: bytes, counter: str) -> None:
    """Clients never finish a request.  They get no more memory than --backend-memory, and monitors and others are still served."""
    port, = free_ports(1)
    # ASan would keep freed blocks and the frames of returned functions, and they would count here.
    keep_nothing = ":quarantine_size_mb=0:thread_local_quarantine_size_kb=0:detect_stack_use_after_return=0"
    with Node(program, ["--backend-memory=64MiB", "--listen-metrics-urls=http://127.0.0.1:%d" % port],
              environment={"ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + keep_nothing}) as node:
        sockets = [socket.create_connection(("127.0.0.1", node.client)) for _ in range(CLIENTS)]
        for one in sockets:
            one.sendall(unfinished[:1])
        wait_until(lambda: len(own_memory(node)) >= CLIENTS, "each has a backend")
        before = own_memory(node)
        unsent = {one: memoryview(unfinished)[1:] for one in sockets}

        def is_limited() -> bool:
            while writable := select.select([], [one for one in sockets if unsent[one]], [], 0)[1]:
                for one in writable:
                    try:
                        unsent[one] = unsent[one][one.send(unsent[one], socket.MSG_DONTWAIT):]
                    except ConnectionError:
                        unsent[one] = memoryview(b"")   # it was refused on the way
            return re.search(r"^%s [1-9]" % counter, page(port, "/metrics")[1], re.MULTILINE) is not None
        wait_until(is_limited, "%s rises" % counter)
        taken = sum(size - before.get(pid, size) for pid, size in own_memory(node).items())
        print("# unfinished requests take %d MB" % (taken >> 20))
        check(taken <= (64 << 20) + CLIENTS * FREE, "%d bytes are taken" % taken)
        status, text = page(port, "/metrics")
        check(status == 200 and "\nrusd_memory_refused_total" in text, "a monitor gets %d %s" % (status, text[:100]))
        other = http.client.HTTPConnection("127.0.0.1", node.client, timeout=PATIENCE, source_address=("127.0.0.2", 0))
        other.request("POST", "/v3/kv/put", b'{"key":"YQ==","value":"%s"}' % (b"A" * 1000000))
        answer = other.getresponse()
        check(answer.status == 200, "a client with another address gets %d %s" % (answer.status, answer.read()[:100]))
        other.close()
        for one in sockets:
            one.close()
