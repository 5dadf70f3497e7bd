"""Checks what /metrics counts of watches and leases.  The test also runs against etcd, which counts the same.

test/cluster/counted.py
"""
from __future__ import annotations


import pytest

from node import Client, Failure, Node, check, wait_until

pytestmark = pytest.mark.slow

WATCHERS, STREAMS, SLOW = ("etcd_debugging_mvcc_%s_total" % name for name in ("watcher", "watch_stream", "slow_watcher"))
EVENTS = "etcd_debugging_mvcc_events_total"
GRANTED, REVOKED, RENEWED = ("etcd_debugging_lease_%s_total" % name for name in ("granted", "revoked", "renewed"))
EXPIRED, TTLS = "etcd_debugging_server_lease_expired_total", "etcd_debugging_lease_ttl_total"
KEYS_EXPIRED, KEYS_COMPACTED = "etcd_debugging_store_expires_total", "etcd_debugging_mvcc_db_compaction_keys_total"


def becomes(node: Node, **wanted: float) -> None:
    """Waits until the metrics have these values.  The names are those above."""
    def found() -> dict[str, float | None]:
        page = node.metrics()
        return {name: page.get(globals()[name]) for name in wanted}
    try:
        wait_until(lambda: found() == wanted, "the counters", every=0.05)
    except Failure:
        raise Failure("wanted %s, found %s" % (wanted, found())) from None


def open_streams(node: Node, service: str) -> float:
    """Returns the number of open streams as dashboards compute it: begun less ended."""
    page = node.metrics()
    return sum(value * (1 if "started" in name else -1) for name, value in page.items()
               if name.startswith(("grpc_server_started_total{", "grpc_server_handled_total{")) and service in name and '"bidi_stream"' in name)


@pytest.mark.smoke
def test_watches(node: Node, client: Client) -> None:
    send, answers = client.duplex("Watch/Watch")
    for end in (b"", b"l", b"\0"):
        send(client.message("WatchRequest", create_request=client.message("WatchCreateRequest", key=b"k", range_end=end)))
        check(next(answers).created, "a watch is created")
    becomes(node, WATCHERS=3, STREAMS=1, SLOW=0, EVENTS=0)
    client.put(b"k", b"v")
    becomes(node, EVENTS=3)
    client.put(b"ka", b"v")
    becomes(node, EVENTS=5)
    send(client.message("WatchRequest", cancel_request=client.message("WatchCancelRequest", watch_id=1)))
    becomes(node, WATCHERS=2, STREAMS=1)
    wait_until(lambda: open_streams(node, "etcdserverpb.Watch") == 1, "one stream is open")
    answers.cancel()
    becomes(node, WATCHERS=0, STREAMS=0, EVENTS=5)
    wait_until(lambda: open_streams(node, "etcdserverpb.Watch") == 0, "no stream is open")


@pytest.mark.node(flags=["--election-timeout=5000"])
def test_leases(node: Node, client: Client) -> None:
    """The minimum TTL is 1.5 election timeouts, here 8 s.  The shortest lease must last until its key is put."""
    ids = [client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", TTL=ttl)).ID for ttl in (60, 5000, 1)]
    becomes(node, GRANTED=3)
    for number, name in enumerate((b"kept", b"revoked", b"expired")):
        client.call("KV/Put", client.message("PutRequest", key=name, lease=ids[number]))
    send, answers = client.duplex("Lease/LeaseKeepAlive")
    send(client.message("LeaseKeepAliveRequest", ID=ids[0]))
    check(next(answers).TTL == 60, "a lease is renewed")
    send(None)
    becomes(node, RENEWED=1)
    client.call("Lease/LeaseRevoke", client.message("LeaseRevokeRequest", ID=ids[1]))
    becomes(node, GRANTED=3, REVOKED=2, EXPIRED=1)          # the third lease has run out, or does so just now
    page = node.metrics()
    # etcd counts here what expires in the store of its second version, so nothing.
    becomes(node, KEYS_EXPIRED=1 if "rusd_slots_live" in page else 0)
    buckets = {bound: page['%s_bucket{le="%s"}' % (TTLS, bound)] for bound in ("4", "8", "64", "4096", "8192", "+Inf")}
    check(buckets == {"4": 0, "8": 1, "64": 2, "4096": 2, "8192": 3, "+Inf": 3}, "TTLs by size: %s" % buckets)


def test_compacted(node: Node, client: Client) -> None:
    """Counts the keys that a compaction removes."""
    before = node.metrics()[KEYS_COMPACTED]
    for _ in range(4):
        revision = client.put(b"again", b"v").header.revision
    client.call("KV/Compact", client.message("CompactionRequest", revision=revision, physical=True))
    becomes(node, KEYS_COMPACTED=before + 3)
