"""Holds back fdatasync, or lets it fail: no write is answered before it is on disk. Needs a build with INJECT=1.

test/cluster/sync.py
"""
from __future__ import annotations

import contextlib
import signal

import pytest

from cluster import Cluster
from node import SLOW_WRITES, Client, Node, check, error_of, standing_still, wait_until

pytestmark = [pytest.mark.slow, pytest.mark.inject, pytest.mark.disk]

HELD_FOR = 1.0                  # seconds that each write waits in vain


@pytest.mark.smoke
def test_held(program: str) -> None:
    """While fdatasync is held, no write is answered, but reads are.  Then all writes are answered, with revisions in their order."""
    with Node(program, ["--log-level=warn", SLOW_WRITES]) as server:
        client = Client(server.endpoint)
        first = client.put(b"a", b"1")
        server.inject("wal-before-sync=wait")
        wait_until(lambda: blocked(client, server), "a write is held")
        pending = [client.begin("KV/Put", client.message("PutRequest", key=b"k%d" % i, value=b"v")) for i in range(20)]
        error = error_of(client.put, b"late", b"1", timeout=HELD_FOR)
        check(error is not None and error[0] == "DEADLINE_EXCEEDED", "a write was answered while fdatasync was held: %s" % (error,))
        check(not any(p.done() for p in pending), "a write was answered while fdatasync was held")
        check(client.range(b"a", serializable=True).kvs[0].value == b"1", "a read does not wait for the disk")
        check(client.range(b"k0").count == 0, "a write is seen before it is on disk")
        server.inject("")
        revisions = [p.result().header.revision for p in pending]
        check(len(set(revisions)) == len(revisions) and min(revisions) > first.header.revision, "revisions: %s" % revisions)
        client.close()


def blocked(client: Client, server: Node) -> bool:
    """Whether a write waits now.  Then the injection works."""
    error = error_of(client.put, b"probe", b"1", timeout=0.3)
    return error is not None and error[0] == "DEADLINE_EXCEEDED"


def test_killed_while_held(program: str) -> None:
    """A write that was held when the node was killed was never answered.  After the restart it is there completely or not at all.  All earlier
    writes are there."""
    with Node(program, ["--log-level=warn"]) as server:
        client = Client(server.endpoint)
        last = [client.put(b"before/%d" % i, b"1") for i in range(20)][-1].header.revision
        server.inject("wal-before-sync=wait")
        wait_until(lambda: blocked(client, server), "a write is held")
        pending = [client.begin("KV/Put", client.message("PutRequest", key=b"after/%d" % i, value=b"v" * 1000)) for i in range(20)]
        check(not any(p.done() for p in pending), "a write was answered while fdatasync was held")
        server.stop(signal.SIGKILL)
        check(all(p.exception() is not None for p in pending), "a write was answered by a node that was killed before")
        server.inject("")
        client.close()
        server.start()
        client = Client(server.endpoint)
        check(client.range(b"before/", b"before0", count_only=True).count == 20, "an answered write is lost")
        rest = client.range(b"after/", b"after0")
        check(all(kv.value == b"v" * 1000 for kv in rest.kvs), "a write that was not answered is half there")
        check(client.put(b"x", b"1").header.revision > last, "revisions went back")
        client.close()


def test_stopped_while_held(program: str) -> None:
    """The disk stands still until raft should have left.  Then raft and walwriter leave by themselves, when the end of the log is on disk."""
    with Node(program, ["--log-level=warn"]) as server:
        client = Client(server.endpoint)
        server.inject("wal-before-sync=wait")
        wait_until(lambda: blocked(client, server), "a write is held")
        client.close()
        server.send(signal.SIGTERM)
        wait_until(lambda: not server.of_kind("applier"), "the processes that do not need the log leave")
        server.inject("")
        server.wait()
        check(not server.logged("did not exit in time"), "processes were killed")


def test_failing(program: str) -> None:
    """fdatasync fails once.  The node ends by itself without an answer, and does not try again."""
    with Node(program, ["--log-level=warn"]) as server:
        client = Client(server.endpoint)
        client.put(b"a", b"1")
        server.inject("wal-sync-error=error")
        answers = [error_of(client.put, b"b%d" % i, b"1") for i in range(3)]
        status = server.wait()
        check(status not in (0, -signal.SIGKILL, -signal.SIGSEGV, -signal.SIGABRT), "the node ended with status %s" % status)
        refused = [i for i, a in enumerate(answers) if a is None]
        client.close()
        server.inject("")
        server.start()
        client = Client(server.endpoint)
        for i in refused:                   # it was answered before the injection worked, so it has to be there
            check(client.range(b"b%d" % i).count == 1, "a write was answered and is lost")
        check(None not in answers[len(refused):], "a write was answered after the sync had failed")
        check(client.range(b"a").count == 1, "an answered write is lost")
        client.close()


def test_flushed_while_sent(program: str) -> None:
    """An entry is flushed and applied while the link to a member copies it from the WAL buffers.  The link reads it again from its segment."""
    with Cluster(program, 3, flags=["--log-level=debug", "--raft-read-timeout=60s"]) as cluster:
        cluster.start()
        cluster.all_write(b"a")
        leader = cluster.members[cluster.wait_leader()]
        slow, fast = leader.titled("peer entries to")
        client = Client(leader.endpoint)
        earlier = len(leader.log())
        with contextlib.ExitStack() as later:
            with standing_still(fast):
                leader.inject("peer-copies-entry=wait")
                put = client.begin("KV/Put", client.message("PutRequest", key=b"k", value=b"v"))
                leader.tells("waiting at an injection point", "a link is held")
                later.enter_context(standing_still(slow))
                leader.inject("")
            put.result()
            # The applier has passed the first entry's batch when it answers for the second one.
            client.put(b"l", b"v")
        client.close()
        cluster.hashes_agree()
        check(not any("could not read entries for a peer" in line for line in leader.log()[earlier:]), "the link has lost the message")
