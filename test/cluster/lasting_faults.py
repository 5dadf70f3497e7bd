"""A cluster makes progress while its disks or links stay degraded.  "make check-degraded" compares many more such cases with etcd.

test/cluster/lasting_faults.py
"""
from __future__ import annotations

import random

import pytest

from cluster import STEADY_MS, TIMERS_MS
from node import PATIENCE, Client, error_of, kill_together, noise, wait_until
from slowdisk import PAUSED
from testbed import Testbed, watch_with_leader

pytestmark = [pytest.mark.slow, pytest.mark.alone]


def start(bed):
    """Returns the leader, then the followers."""
    bed.start()
    leader = bed.wait_leader()
    return sorted(bed.hosts, key=lambda host: host.name != leader)


def delay_syncs(bed, seconds):
    for host in bed.hosts:
        host.disk.delay = seconds


def wait_for_write(host, value):
    client = Client(host.endpoint)
    wait_until(lambda: error_of(client.put, b"key", value) is None, "a write through %s succeeds" % host.name, 2 * PATIENCE)


@pytest.mark.parametrize("seconds", [0.45, 2])
def test_election_with_slow_syncs(program, seed, seconds):
    with Testbed(program) as bed:
        leader, *followers = start(bed)
        delay_syncs(bed, seconds)
        kill_together([leader], random.Random(seed))
        for host in followers:
            wait_for_write(host, b"value")
        assert all(host.disk.longest >= seconds for host in followers)


@pytest.mark.parametrize("seconds", [PAUSED, 4 * TIMERS_MS / 1000], ids=["paused", "slow"])
def test_leader_stays_if_all_disks_stall(program, seconds):
    """No other member would do better, and each ended watch makes an API server list its objects again."""
    with Testbed(program, ["--election-timeout=%d" % TIMERS_MS]) as bed:
        clients = [Client(host.endpoint).connect() for host in start(bed)]
        watches = [watch_with_leader(client, b"after") for client in clients]
        term = bed.term()

        delay_syncs(bed, seconds)
        # Each put waits for the request timeout, which is almost four election timeouts.
        for client in clients:
            assert error_of(client.put, b"during", b"value") is not None
        delay_syncs(bed, 0)

        bed.all_write(b"after")
        assert bed.term() == term
        assert all(next(watch).events for watch in watches)


def test_leadership_leaves_an_mtu_black_hole(program):
    """The leader's heartbeats arrive, but its entries do not."""
    with Testbed(program) as bed:
        leader, *followers = start(bed)
        bed.wan.impair(leader.address, mtu=1450)
        assert error_of(Client(leader.endpoint).put, b"key", noise(4000)) is not None
        assert bed.wan.packets_impaired(leader.address)
        for host in followers:
            wait_for_write(host, noise(4000))
        assert bed.wait_leader() != leader.name


@pytest.mark.parametrize("fault", ["mtu", "disk"])
def test_lagging_follower_ends_watches(program, fault):
    """It hears heartbeats.  With a hung disk, it still applies entries until its WAL buffers are full."""
    with Testbed(program, ["--election-timeout=%d" % TIMERS_MS, "--wal-buffers=8MiB"]) as bed:
        leader, follower, _ = start(bed)
        writer, client = Client(leader.endpoint).connect(), Client(follower.endpoint).connect()
        lease = client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", TTL=3600)).ID
        renew, renewals = client.duplex("Lease/LeaseKeepAlive", metadata=(("hasleader", "true"),))
        healthy, lagging = (watch_with_leader(each, b"key") for each in (writer, client))
        if fault == "mtu":
            bed.wan.impair(follower.address, mtu=1450)
        else:
            follower.disk.delay = PAUSED
        for number in range(20):
            writer.put(b"bulk", noise(500_000, number))
        writer.put(b"key", b"value")

        assert "etcdserver: no leader" in str(error_of(next, lagging))
        assert "etcdserver: no leader" in str(error_of(watch_with_leader, client, b"key"))
        assert next(healthy).events
        renew(client.message("LeaseKeepAliveRequest", ID=lease))
        assert next(renewals).TTL == 3600

        bed.wan.impair(follower.address)
        follower.disk.delay = 0
        wait_until(lambda: error_of(watch_with_leader, client, b"key") is None, "the follower accepts watches again", 2 * PATIENCE)


def test_catching_up_over_a_thin_link_sends_data_once(program):
    count, size = 15, 400_000
    with Testbed(program, ["--election-timeout=%d" % STEADY_MS]) as bed:
        leader, far, _ = start(bed)
        far.stop()
        client = Client(leader.endpoint)
        for number in range(count):
            revision = client.put(b"key%d" % number, noise(size, number)).header.revision
        bed.wan.impair(far.address, rate=3e6, queue=0.1)
        far.launch()

        def has_caught_up():
            status = far.status()
            # Packet headers add 4%.
            assert bed.wan.bytes_to(far.address) < 1.25 * count * size
            return status and status.header.revision >= revision
        wait_until(has_caught_up, "the member catches up", 2 * PATIENCE, every=0.5)
        assert bed.wan.bytes_to(far.address) >= count * size
