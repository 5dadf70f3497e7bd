"""Checks the expressions of etcd's alert rules: each becomes true when the test makes its cause, and false when the cause has ended.

A window is the time between two looks at /metrics, some seconds apart.  The time for which an alert has to hold is left out.  metrics.tsv lists the metrics
that rules and dashboards ask for.

test/cluster/alerts.py
"""
from __future__ import annotations

import concurrent.futures
import http.client
import os
import re
import time

import pytest

from cluster import TIMERS_MS, Cluster, Member
from node import Client, check, error_of, wait_until

QUOTA = 8 << 20
FLAGS = ["--log-level=info", "--checkpoint-interval=1s", "--metrics=extensive", "--quota-backend-bytes=%d" % QUOTA,
         "--quota-mode=etcd"]           # the default mode accepts small updates, and lowers dbSize without a defragmentation
WINDOW = 2.0                    # seconds between the two looks, at least
LEAST_IN_USE = 1 << 20          # the published rule looks at fragmentation from 100 MiB on
FAILURES = {"Unknown", "FailedPrecondition", "ResourceExhausted", "Internal", "Unavailable", "DataLoss", "DeadlineExceeded"}
Labels = tuple[tuple[str, str], ...]

pytestmark = [pytest.mark.slow, pytest.mark.inject, pytest.mark.cluster(flags=FLAGS)]


def expected() -> dict[str, tuple[str, str]]:
    """{metric: (type, labels)}"""
    with open(os.path.join(os.path.dirname(os.path.abspath(__file__)), "metrics.tsv")) as f:
        return {name: (kind, labels) for name, kind, labels, _ in (line.rstrip("\n").split("\t") for line in f if not line.startswith("#"))}


FIRST_BOUND, BOUNDS = {"etcd_network_peer_round_trip_time_seconds": 0.0001, "etcd_disk_wal_fsync_duration_seconds": 0.001}, \
    {"etcd_network_peer_round_trip_time_seconds": 16, "etcd_disk_wal_fsync_duration_seconds": 14}


# ---- the evaluator ----

class Look:
    """The result of one scrape: {(name, labels): value}, and its time.  up 0: the member did not answer."""

    def __init__(self, member: Member) -> None:
        self.when, self.values, self.up = time.monotonic(), {}, 0
        try:
            page = member.metrics()
        except (OSError, http.client.HTTPException):
            return
        self.up = 1
        for line, value in page.items():
            name, _, labels = line.partition("{")
            self.values[name, tuple(sorted(re.findall(r'(\w+)="([^"]*)"', labels)))] = value

    def named(self, name: str) -> dict[Labels, float]:
        return {labels: value for (n, labels), value in self.values.items() if n == name}


class Range:
    """The time between two looks at the same member."""

    def __init__(self, first: Look, last: Look) -> None:
        self.first, self.last = first, last

    def increase(self, name: str) -> dict[Labels, float]:
        """Returns {labels: by how much the value rose}.  A new series counts from 0.  One that fell was begun anew."""
        before = self.first.named(name)
        return {labels: value - before.get(labels, 0) if value >= before.get(labels, 0) else value for labels, value in self.last.named(name).items()}

    def rate(self, name: str) -> dict[Labels, float]:
        seconds = self.last.when - self.first.when
        return {labels: value / seconds for labels, value in self.increase(name).items()}

    def quantile(self, q: float, name: str) -> dict[Labels, float]:
        """Computes histogram_quantile(q, rate(name_bucket)) by the labels without le.  Leaves out series without new values."""
        found, by = {}, {}
        for labels, value in self.rate(name + "_bucket").items():
            rest = tuple(x for x in labels if x[0] != "le")
            by.setdefault(rest, []).append((float(dict(labels)["le"]), value))
        for rest, buckets in by.items():
            buckets.sort()
            if buckets[-1][1] == 0:
                continue
            rank, low, below = q * buckets[-1][1], 0.0, 0.0
            for bound, count in buckets:
                if count >= rank:
                    found[rest] = low if bound == float("inf") else low + (bound - low) * ((rank - below) / (count - below) if count > below else 1)
                    break
                low, below = bound, count
        return found


def failed_percentage(looked: Range) -> float:
    """Returns the share of failed calls, for the method where it is highest."""
    failed, all_of = {}, {}
    for labels, value in looked.rate("grpc_server_handled_total").items():
        named = dict(labels)
        method = named["grpc_service"], named["grpc_method"]
        all_of[method] = all_of.get(method, 0) + value
        failed[method] = failed.get(method, 0) + value * (named["grpc_code"] in FAILURES)
    return max((100 * failed[method] / count for method, count in all_of.items() if count), default=0)


def slowest_calls(looked: Range) -> float:
    return max((value for labels, value in looked.quantile(0.99, "grpc_server_handling_seconds").items()
                if dict(labels)["grpc_type"] == "unary" and dict(labels)["grpc_method"] != "Defragment"), default=0)


def gauge(looked: Range, name: str) -> float:
    return looked.last.named(name).get((), 0)


def size_in_four_hours(looked: Range) -> float:
    grown = gauge(looked, "etcd_mvcc_db_total_size_in_bytes") - looked.first.named("etcd_mvcc_db_total_size_in_bytes").get((), 0)
    return gauge(looked, "etcd_mvcc_db_total_size_in_bytes") + grown / (looked.last.when - looked.first.when) * 4 * 3600


RULES = {
    "etcdMembersDown": lambda ranges: any(r.last.up == 0 for r in ranges) or
    any(rate > 0.01 for r in ranges for rate in r.rate("etcd_network_peer_sent_failures_total").values()),
    "etcdInsufficientMembers": lambda ranges: sum(r.last.up for r in ranges) < (len(ranges) + 1) / 2,
    "etcdNoLeader": lambda ranges: any(v == 0 for r in ranges for v in r.last.named("etcd_server_has_leader").values()),
    "etcdHighNumberOfLeaderChanges": lambda ranges: any(v >= 4 for r in ranges for v in r.increase("etcd_server_leader_changes_seen_total").values()),
    "etcdMemberCommunicationSlow": lambda ranges: any(v > 0.15 for r in ranges for v in r.quantile(0.99, "etcd_network_peer_round_trip_time_seconds").values()),
    "etcdHighNumberOfFailedProposals": lambda ranges: any(v > 5 for r in ranges for v in r.rate("etcd_server_proposals_failed_total").values()),
    "etcdHighFsyncDurations warning": lambda ranges: any(v > 0.5 for r in ranges for v in r.quantile(0.99, "etcd_disk_wal_fsync_duration_seconds").values()),
    "etcdHighFsyncDurations critical": lambda ranges: any(v > 1 for r in ranges for v in r.quantile(0.99, "etcd_disk_wal_fsync_duration_seconds").values()),
    "etcdHighNumberOfFailedGRPCRequests warning": lambda ranges: any(failed_percentage(r) > 1 for r in ranges),
    "etcdHighNumberOfFailedGRPCRequests critical": lambda ranges: any(failed_percentage(r) > 5 for r in ranges),
    "etcdGRPCRequestsSlow": lambda ranges: any(slowest_calls(r) > 0.15 for r in ranges),
    "etcdDatabaseQuotaLowSpace": lambda ranges: any(gauge(r, "etcd_mvcc_db_total_size_in_bytes") > 0.95 * gauge(r, "etcd_server_quota_backend_bytes")
                                                    for r in ranges if r.last.up),
    "etcdExcessiveDatabaseGrowth": lambda ranges: any(size_in_four_hours(r) > gauge(r, "etcd_server_quota_backend_bytes")
                                                      for r in ranges if r.first.up and r.last.up),
    "etcdDatabaseHighFragmentationRatio": lambda ranges: any(
        LEAST_IN_USE < gauge(r, "etcd_mvcc_db_total_size_in_use_in_bytes") < 0.5 * gauge(r, "etcd_mvcc_db_total_size_in_bytes") for r in ranges),
    "etcdHighCommitDurations": lambda ranges: any(v > 0.25 for r in ranges for v in r.quantile(0.99, "etcd_disk_backend_commit_duration_seconds").values()),
}


class Watcher:
    """Looks at all members again and again.  A rule is evaluated over the time since it was begun, or since the last look."""

    def __init__(self, cluster: Cluster) -> None:
        self.members = list(cluster.members.values())
        self.begin()

    def begin(self) -> None:
        self.first = [Look(m) for m in self.members]

    def ranges(self) -> list[Range]:
        return [Range(a, Look(m)) for a, m in zip(self.first, self.members)]

    def becomes_true(self, *rules: str) -> None:
        for rule in rules:
            wait_until(lambda rule=rule: RULES[rule](self.ranges()), "%s is true" % rule, every=0.1)

    def becomes_false(self, *rules: str) -> None:
        """Waits until the rule is false in a window that begins when the cause has ended."""
        def holds() -> bool:
            self.begin()
            wait_until(lambda: time.monotonic() > self.first[-1].when + WINDOW, "the window", every=0.1)
            ranges = self.ranges()
            return not any(RULES[rule](ranges) for rule in rules)
        wait_until(holds, "false again: %s" % (rules,))


# ---- what the rules are about ----

@pytest.mark.smoke
def test_names(cluster: Cluster) -> None:
    """Checks names, types, labels and bounds of the metrics that alerts and dashboards ask for (HTTP-21)."""
    for member in cluster.members.values():
        wait_until(lambda m=member: Look(m).named("etcd_cluster_version"), "it knows the version of the cluster")
        page = member.get("/metrics")[1]
        types = dict(re.findall(r"^# TYPE (\S+) (\S+)$", page, re.M))
        look = Look(member)
        for name, (kind, labels) in expected().items():
            check(types.get(name) == kind, "%s is a %s, not a %s" % (name, types.get(name), kind))
            series = look.named(name + ("_count" if kind == "histogram" else ""))
            check({",".join(sorted(label for label, _ in found)) for found in series} == {labels}, "%s has the series %s" % (name, sorted(series)))
            if not name.startswith("grpc_"):
                number = 3 if name == "etcd_network_known_peers" else 2 if labels in ("To", "From", "Local,Remote") else 1
                check(len(series) == number, "%s has %d series" % (name, len(series)))
        for name, first in FIRST_BOUND.items():
            bounds = sorted({float(dict(labels)["le"]) for labels in look.named(name + "_bucket")})
            wanted = [first * 2 ** i for i in range(BOUNDS[name])] + [float("inf")]
            check(len(bounds) == len(wanted) and all(a == b or abs(a - b) < 1e-6 * b for a, b in zip(bounds, wanted)), "bounds of %s: %s" % (name, bounds))
        others = {"%x" % m.told_status().header.member_id for m in cluster.members.values() if m is not member}
        check({dict(labels)["To"] for labels in look.named("etcd_network_peer_sent_bytes_total")} == others, "peers of %s" % member.name)
        wait_until(lambda m=member: all(v == 1 for v in Look(m).named("etcd_network_active_peers").values()), "all peers are active")
        wait_until(lambda m=member: all(v > 0 for v in Look(m).named("etcd_network_peer_sent_bytes_total").values()), "something is sent")
        wait_until(lambda m=member: all(v > 0 for v in Look(m).named("etcd_network_peer_received_bytes_total").values()), "something is received")
        wait_until(lambda m=member: all(v > 0 for v in Look(m).named("etcd_network_peer_round_trip_time_seconds_count").values()), "round trips are measured")
        wait_until(lambda m=member: Look(m).named("etcd_disk_backend_commit_duration_seconds_count")[()] > 0, "a checkpoint")


def put_some(cluster: Cluster, client: Client) -> None:
    """A slow machine may elect a leader meanwhile, and then a put may fail."""
    wait_until(lambda: error_of(client.put, b"k", b"v" * 100, timeout=10) is None, "a put")


def leader_and_rest(cluster: Cluster) -> tuple[Member, list[Member]]:
    name = cluster.wait_leader()
    return cluster.members[name], [m for n, m in cluster.members.items() if n != name]


def test_quiet(cluster: Cluster) -> None:
    """Without any trouble no rule is true."""
    client = Client(leader_and_rest(cluster)[0].endpoint)
    for _ in range(20):
        put_some(cluster, client)
    client.close()
    Watcher(cluster).becomes_false(*RULES)


def test_slow_disk(cluster: Cluster) -> None:
    """Each fsync of a follower's log and data file takes more than a second."""
    leader, rest = leader_and_rest(cluster)
    ill, client, watcher = rest[0], Client(leader.endpoint), Watcher(cluster)
    for point, rules in [("wal-before-sync", ("etcdHighFsyncDurations warning", "etcdHighFsyncDurations critical")),
                         ("checkpoint-before-sync", ("etcdHighCommitDurations",))]:
        watcher.begin()
        for _ in range(3):
            ill.inject(point + "=wait")
            put_some(cluster, client)
            wait_until(ill.is_held, "the disk hangs")
            held = time.monotonic()
            wait_until(lambda held=held: time.monotonic() > held + 2.2, "a sync takes its time", every=0.1)
            ill.inject("")
            put_some(cluster, client)
            if all(RULES[rule](watcher.ranges()) for rule in rules):
                break
        watcher.becomes_true(*rules)
        put_some(cluster, client)
        watcher.becomes_false(*rules)
    client.close()


def test_slow_calls(cluster: Cluster) -> None:
    """A client waits for a lock that another one has."""
    client, watcher = Client(leader_and_rest(cluster)[0].endpoint), Watcher(cluster)
    lock, unlock = (client.vectors.TYPES["v3lockpb." + name] for name in ("LockRequest", "UnlockRequest"))
    held = client.call("Lock/Lock", lock(name=b"alerts"))
    waits = client.begin("Lock/Lock", lock(name=b"alerts"))
    wait_until(lambda: client.range(b"alerts/", b"alerts0").count == 2, "the call waits")
    began = time.monotonic()
    wait_until(lambda: time.monotonic() > began + 0.6, "a call takes its time", every=0.1)
    client.call("Lock/Unlock", unlock(key=held.key))
    client.call("Lock/Unlock", unlock(key=waits.result().key))
    watcher.becomes_true("etcdGRPCRequestsSlow")
    watcher.becomes_false("etcdGRPCRequestsSlow")
    client.close()


def test_full_database(cluster: Cluster) -> None:
    """The database grows up to its quota, and writes fail.  A compaction leaves holes; a defragmentation removes them."""
    client, watcher = Client(leader_and_rest(cluster)[0].endpoint), Watcher(cluster)
    written = 0

    def is_full() -> bool:
        nonlocal written
        written += 1
        error = error_of(client.put, b"large%d" % (written % 16), b"v" * (QUOTA // 64))      # less than the last 5%
        return error is not None and error[0] == "RESOURCE_EXHAUSTED"
    wait_until(is_full, "the quota is used up", every=0)
    watcher.becomes_true("etcdExcessiveDatabaseGrowth", "etcdDatabaseQuotaLowSpace", "etcdHighNumberOfFailedGRPCRequests warning")
    for _ in range(10):
        check(error_of(client.put, b"k", b"v") is not None, "a write beyond the quota succeeds")
    watcher.becomes_true("etcdHighNumberOfFailedGRPCRequests critical")
    client.call("KV/Compact", client.message("CompactionRequest", revision=client.range(b"k").header.revision, physical=True))
    # A member that is defragmented before it has applied the compaction stays full.
    wait_until(lambda: all(RULES["etcdDatabaseHighFragmentationRatio"]([r]) for r in watcher.ranges()),
               "etcdDatabaseHighFragmentationRatio is true for every member", every=0.1)
    for member in cluster.members.values():
        own = Client(member.endpoint)
        own.call("Maintenance/Defragment", own.message("DefragmentRequest"))
        own.close()
    for alarm in client.call("Maintenance/Alarm", client.message("AlarmRequest")).alarms:
        client.call("Maintenance/Alarm", client.message("AlarmRequest", action=2, memberID=alarm.memberID, alarm=alarm.alarm))
    put_some(cluster, client)
    client.close()
    watcher.becomes_false(*RULES)


def test_slow_link(cluster: Cluster) -> None:
    a, b = leader_and_rest(cluster)[1]
    watcher = Watcher(cluster)
    for x, y in ((a, b), (b, a)):
        cluster.router.rule(x.name, y.name, delay=0.2)
    watcher.becomes_true("etcdMemberCommunicationSlow")
    cluster.heal()
    watcher.becomes_false("etcdMemberCommunicationSlow")


def test_leaders_change(cluster: Cluster) -> None:
    watcher = Watcher(cluster)

    def moved() -> bool:
        leader, rest = leader_and_rest(cluster)
        target, client = rest[0].told_status(), Client(leader.endpoint)
        error_of(client.call, "Maintenance/MoveLeader", client.message("MoveLeaderRequest", targetID=target.header.member_id), 10)
        client.close()
        return RULES["etcdHighNumberOfLeaderChanges"](watcher.ranges())
    wait_until(moved, "etcdHighNumberOfLeaderChanges is true")
    watcher.becomes_false("etcdHighNumberOfLeaderChanges")


@pytest.mark.cluster(flags=FLAGS, election_ms=TIMERS_MS)
def test_members_down(cluster: Cluster) -> None:
    """One member is down, then two.  Without a quorum there is no leader, and proposals fail."""
    leader, (first, alone) = leader_and_rest(cluster)
    watcher = Watcher(cluster)
    first.stop()
    watcher.becomes_true("etcdMembersDown")
    check(not RULES["etcdInsufficientMembers"](watcher.ranges()), "two of three are too few")
    wait_until(lambda: RULES["etcdMembersDown"]([Range(a, b.last) for a, b in zip(watcher.first, watcher.ranges()) if b.last.up]),
               "the others alone show it, by what they could not send")
    leader.stop()
    watcher.becomes_true("etcdInsufficientMembers", "etcdNoLeader")
    watcher.begin()
    clients = [Client(alone.endpoint) for _ in range(4)]
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        calls = [pool.submit(lambda c=c, i=i: [f.exception() for f in [c.begin("KV/Put", c.message("PutRequest", key=b"x%d" % i, value=b"y"), 20) for _ in range(100)]])
                 for i, c in enumerate(clients)]
        watcher.becomes_true("etcdHighNumberOfFailedProposals")
        for call in calls:
            call.result()
    for c in clients:
        c.close()
    cluster.start([first, leader])
    cluster.all_write(b"healed")
    watcher.becomes_false(*RULES)
