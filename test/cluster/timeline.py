"""A member knows when revisions happened, and records large deletes with their clients.

test/cluster/timeline.py
"""
from __future__ import annotations

import html
import json
import os
import re
import shutil
import signal
import subprocess
import time
from typing import Any, NamedTuple

import pytest

from cluster import Cluster
from node import PATIENCE, Client, Node, check, standing_still, wait_until

pytestmark = pytest.mark.slow

ODD = b"<b>\x1b[2J\n\xff/"


class Span(NamedTuple):
    first: int
    last: int
    earliest_ms: int
    latest_ms: int
    known: int


def fields_of(message: bytes) -> dict[int, Any]:
    """Decodes a protobuf message whose fields are integers or have a length."""
    rest, fields = iter(message), {}

    def integer(byte: int) -> int:
        return byte if byte < 128 else byte - 128 + (integer(next(rest)) << 7)
    for byte in rest:
        tag, value = integer(byte), integer(next(rest))
        fields[tag >> 3] = bytes(next(rest) for _ in range(value)) if tag & 7 == 2 else value
    return fields


def span_of(node: Node, revision: int) -> Span:
    """Waits until the member has the revision, which must be below 128."""
    client = Client(node.endpoint).connect()
    wait_until(lambda: client.range(b"k", serializable=True).header.revision >= revision, "the member has the revision")
    response = client.channel.unary_unary("/rusdpb.Admin/RevisionTimes")(bytes([8, revision, 16, 1]), timeout=PATIENCE)
    client.close()
    span = Span(*(fields_of(fields_of(response)[2]).get(number, 0) for number in range(1, 6)))
    check(span.first <= revision <= span.last, "%d is not in %s" % (revision, span))
    return span


def timed_put(writer: Node, reader: Node) -> Span:
    """Repeats a put until the reader knows its time, which a stall can prevent."""
    client = Client(writer.endpoint).connect()

    def attempt() -> Span | None:
        before = time.time()
        span = span_of(reader, client.put(b"k", b"v").header.revision)
        check(span.latest_ms >= before * 1000 - 2 and span.earliest_ms <= time.time() * 1000, span)
        return span if span.known else None
    return wait_until(attempt, "a revision has a time", every=0.6)


def outlast(span: Span) -> None:
    """Afterwards, a time that is taken from the clock cannot pass for that of this span."""
    wait_until(lambda: time.time() * 1000 > span.latest_ms + 2500, "the span is in the past", every=0.1)


def test_restarts(node: Node, directory: str) -> None:
    """Times survive a stop and the collector's death, but not a change of history."""
    path = os.path.join(node.stored, "timeline")
    first = timed_put(node, node)
    wait_until(lambda: node.get("/metrics") and os.path.exists(path), "the collector, which a scrape wakes, saves", every=0.3)
    [collector] = node.of_kind("collector")
    os.kill(collector, signal.SIGKILL)
    wait_until(lambda: node.of_kind("collector") not in ([], [collector]), "there is a new collector")
    second = timed_put(node, node)
    node.stop()
    node.flags += ["--force-new-cluster"]
    node.start()
    check(span_of(node, second.last) == second and span_of(node, first.last).earliest_ms == first.earliest_ms, "a forced cluster keeps its times")

    node.stop()
    node.flags.remove("--force-new-cluster")
    shutil.copy(path, directory)
    shutil.rmtree(node.data)
    node.start()
    client = Client(node.endpoint).connect()
    for _ in range(second.last):
        client.put(b"k", b"other")
    node.stop()
    shutil.copy(os.path.join(directory, "timeline"), path)
    node.start()
    check(span_of(node, second.last).earliest_ms == 0, "another history has the same member ID and revision")


def test_crash(node: Node) -> None:
    """A replayed revision whose time was not saved has none."""
    wait_until(lambda: node.of_kind("collector"), "the collector runs")
    with standing_still(*node.of_kind("collector")):
        span = timed_put(node, node)
        node.stop(signal.SIGKILL)
    node.start()
    check(not span_of(node, span.last).known, "the replay has invented a time")


def test_catch_up(program: str) -> None:
    """One follower is down and one is paused.  Neither takes the time of its return for that of the write."""
    with Cluster(program, 3) as cluster:
        cluster.start()
        leader = cluster.members[cluster.wait_leader()]
        stopped, paused = (member for member in cluster.members.values() if member is not leader)
        timed_put(leader, stopped)
        stopped.stop()
        missed = timed_put(leader, paused)
        outlast(missed)
        stopped.start()
        check(not span_of(stopped, missed.last).known, "the member was down")
        timed_put(leader, stopped)
        with standing_still(*paused.processes()):
            missed = timed_put(leader, stopped)
            outlast(missed)
        check(not span_of(paused, missed.last).known, "the member was paused")


def fill(client: Client, prefix: bytes, count: int, lease: int = 0) -> None:
    puts = [{"request_put": {"key": prefix + b"%03d" % i, "lease": lease}} for i in range(count)]
    client.call("KV/Txn", client.message("TxnRequest", success=puts))


def logged_deletes(node: Node) -> dict[str, dict[str, Any]]:
    return {line["kind"]: line for line in (json.loads(text) for text in node.log() if "deleted many keys" in text)}


def report(ctl: str, node: Node, *words: str) -> str:
    return subprocess.run([ctl, "--endpoints", node.endpoint, *words], capture_output=True, text=True, check=True).stdout


def rows_of(page: str, heading: str) -> list[list[str]]:
    table = page.split(heading)[1].split("</table>")[0]
    return [[html.unescape(re.sub("</?bdi>", "", cell)) for cell in re.findall("<td[^>]*>(.*?)</td>", row)] for row in table.split("<tr>")[2:]]


def test_every_kind(ctl: str, node: Node, client: Client) -> None:
    """With default flags, the server log and the report name each large delete, also after a restart."""
    fill(client, b"revoked/", 103, client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", TTL=600, ID=2)).ID)
    for prefix, count in ((ODD, 120), (b"txn/", 101), (b"few/", 99)):
        fill(client, prefix, count)
    for line in ("user add root:r", "user grant-role root root", "user add alice:a", "role add all", "role grant-permission all readwrite --from-key \x01",
                 "user grant-role alice all", "auth enable"):
        report(ctl, node, *line.split())
    client.log_in("root", "r")
    client.call("Lease/LeaseRevoke", client.message("LeaseRevokeRequest", ID=2))
    client.log_in("alice", "a")
    client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=b"few/", range_end=b"few0"))
    revision = client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=ODD, range_end=ODD[:-1] + b"0")).header.revision
    client.call("KV/Txn", client.message("TxnRequest", success=[{"request_delete_range": {"key": b"txn/%03d" % i}} for i in range(101)]))

    def expires() -> bool:
        lease = client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", TTL=2)).ID
        try:
            fill(client, b"expired/", 104, lease)
        except client.grpc.RpcError as error:
            check("lease not found" in error.details(), error)
            return False
        return True
    wait_until(expires, "keys are attached to a short lease")
    lines = wait_until(lambda: "lease expired" in (found := logged_deletes(node)) and found, "the lease expires", every=0.2)
    shown = {kind: (line["keys"], line["key"], line["range-end"], line.get("user"), line.get("remote", "").split(":")[0]) for kind, line in lines.items()}
    check(shown == {"range": (120, r"<b>\x1b[2J\x0a\xff/", r"<b>\x1b[2J\x0a\xff0", "alice", "127.0.0.1"),
                    "transaction": (101, "txn/000", r"txn/100\x00", "alice", "127.0.0.1"),
                    "lease revoked": (103, "revoked/000", r"revoked/102\x00", "root", "127.0.0.1"),
                    "lease expired": (104, "expired/000", r"expired/103\x00", None, "")}, shown)
    check(lines["range"]["revision"] == revision, lines)

    node.stop()
    node.start()
    page = report(ctl, node, "--user", "root:r", "report")
    rows = rows_of(page, "Large deletes")
    check([(row[3], row[4]) for row in rows] == [("104", ""), ("101", "alice"), ("120", "alice"), ("103", "root")], rows)
    check(rows[1][0] == "txn/000 to txn/100" and rows[2][0].endswith("/ (prefix)") and rows[2][2] == str(revision), rows)
    check("\x1b" not in page and "<b>\\" not in page and "0 keys at revision" in page, "the key is escaped, and the keys are counted")
    redacted = report(ctl, node, "--user", "root:r", "report", "--redact")
    check(len(rows_of(redacted, "Large deletes")) == 4 and not re.search("txn/|alice|127.0.0.1", redacted), redacted)


def test_logged_like_an_error(program: str) -> None:
    with Node(program, ["--log-level=error"]) as node:
        client = Client(node.endpoint).connect()
        fill(client, b"jobs/", 100)
        client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=b"jobs/", range_end=b"jobs0"))
        check(wait_until(lambda: logged_deletes(node), "the delete is logged")["range"]["level"] == "info", node.log())


def test_cluster_report(ctl: str, program: str) -> None:
    """A delete is listed once, with the client that only one member knows."""
    with Cluster(program, 3) as cluster:
        cluster.start()
        first, *_, last = cluster.members.values()
        client = Client(last.endpoint).connect()
        fill(client, b"jobs/", 100)
        client.put(b"stays", b"")
        client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=b"jobs/", range_end=b"jobs0"))
        for member in cluster.members.values():
            member.tells("deleted many keys", "every member logs it")
        page = wait_until(lambda: "1 key at" in (text := report(ctl, first, "report")) and text.count("<bdi>ok<") == 3 and text,
                          "the key is counted, and the members are healthy", every=0.3)
        [row] = rows_of(page, "Large deletes")
        check(row[0] == "jobs/ (prefix)" and row[5].startswith("127.0.0.1:") and "1 large delete," in page, row)
        members = rows_of(page, "</ul>")
        version = re.search(r"Generated by \S+ (\S+)\.<", page)[1]
        check(sorted(row[1] for row in members) == ["follower", "follower", "leader"], members)
        check(all(row[2] == "ok" and row[3] == version and row[5].endswith("B") and row[6] == "off" for row in members), members)


def test_archive_in_report(ctl: str, program: str, directory: str) -> None:
    os.mkdir(archive := os.path.join(directory, "archive"))
    with Node(program, ["--archive-dir", archive]) as node:
        wait_until(lambda: rows_of(report(ctl, node, "report"), "</ul>")[0][6].startswith("ok"), "the archive's state is shown", every=0.3)
