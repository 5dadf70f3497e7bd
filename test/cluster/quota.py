"""Small quotas, kept as etcd keeps them.  If only one member has one, it raises the alarm for writes that the others have accepted (QUOTA-6, CAT-96).  Also with large requests.

test/cluster/quota.py
"""
from __future__ import annotations

import signal

import pytest

from cluster import Cluster
from node import Client, Node, check, error_of, wait_until

pytestmark = pytest.mark.slow

QUOTA = 4 << 20
DEACTIVATE, NOSPACE = 2, 1
FULL = ("RESOURCE_EXHAUSTED", "etcdserver: mvcc: database space exceeded")


def alarms(client: Client) -> list[tuple[int, int]]:
    return [(alarm.memberID, alarm.alarm) for alarm in client.call("Maintenance/Alarm", client.message("AlarmRequest")).alarms]


def fill(client: Client, number: int) -> None:
    """Writes until the member with this number has raised its alarm."""
    put = client.message("PutRequest", key=b"k", value=b"x" * 1000000)

    def is_raised() -> bool:
        if not alarms(client):
            error = error_of(client.call, "KV/Put", put)
            check(error in (None, FULL), "a put: %s" % (error,))
        return alarms(client) == [(number, NOSPACE)]

    wait_until(is_raised, "the alarm of the small member", every=0.005)
    check(error_of(client.call, "KV/Put", put) == FULL, "writes are refused")


def test_one_small_member(server: str) -> None:
    with Cluster(server, 3, flags=["--quota-mode=etcd"]) as cluster:
        small = cluster.members["m0"]
        small.flags.append("--quota-backend-bytes=%d" % QUOTA)
        cluster.start()
        number = small.told_status().header.member_id
        client = Client(cluster.members["m1"].endpoint)
        fill(client, number)

        # The alarm was disarmed.  A restart applies the same writes again, which must not raise it.  The next write does.
        client.call("Maintenance/Alarm", client.message("AlarmRequest", action=DEACTIVATE, memberID=number, alarm=NOSPACE))
        small.stop(signal.SIGKILL)
        cluster.start([small])
        check(alarms(client) == [], "the alarm is lifted")
        fill(client, number)
        client.close()


@pytest.mark.smoke
def test_large_delete(server: str) -> None:
    """KV-84: a deletion is not checked against the quota, however long its keys are."""
    with Node(server, ["--quota-backend-bytes=100000", "--max-request-bytes=%d" % (10 << 20)]) as node:
        client = Client(node.endpoint)
        answer = client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=b"x" * (4 << 20), range_end=b"y" * (4 << 20)))
        check(answer.deleted == 0, "nothing was there")
        check(client.call("Maintenance/Status", client.message("StatusRequest")).dbSizeQuota == 100000, "the quota is told")
        client.close()
