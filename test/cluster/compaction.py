"""Automatic compaction of a running node.  test/unit/replication/test_members_compaction.c, which has a clock of its own, tests the times and revisions.

test/cluster/compaction.py
"""
from __future__ import annotations


import pytest

from node import Client, Node, check, error_of, wait_until

pytestmark = pytest.mark.slow


@pytest.mark.smoke
def test_history_goes(program: str) -> None:
    """A value that was overwritten longer ago than the period cannot be read any more.  The present one can."""
    with Node(program, ["--auto-compaction-retention=1s"]) as node:
        client = Client(node.endpoint)
        for value in (b"first", b"second", b"third"):
            newest = client.call("KV/Put", client.message("PutRequest", key=b"key", value=value)).header.revision
        wait_until(lambda: node.metrics()["etcd_debugging_mvcc_compact_revision"] == newest, "all that was overwritten is compacted")
        error = error_of(lambda: client.call("KV/Range", client.message("RangeRequest", key=b"key", revision=newest - 1)))
        check(error == ("OUT_OF_RANGE", "etcdserver: mvcc: required revision has been compacted"), "an old revision is answered with %s" % (error,))
        found = client.call("KV/Range", client.message("RangeRequest", key=b"key"))
        check([kv.value for kv in found.kvs] == [b"third"], "the newest value is gone")
