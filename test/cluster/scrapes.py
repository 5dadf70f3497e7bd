"""Compressed scrapes, and etcd's metrics of health checks, feature gates, client versions and latencies.

The tests named test_as_etcd_* also pass with --server=ETCD.

test/cluster/scrapes.py
"""
from __future__ import annotations

import contextlib
import gzip
import http.client
import re
import subprocess

import pytest

from certs import Authority
from cluster import Cluster
from node import PATIENCE, Client, Node, error_of, free_ports, wait_until

pytestmark = pytest.mark.slow

ACCEPTED = {"gzip": True, "deflate, GZip ; q=0.5 ,br": True, "gzip;q=1.0": True, "identity": False, "": False, "gzip;q=0": False,
            "br, gzip; q=0.000": False, "gzipped, x" + "x" * 100: False, ",,": False}


def series(node: Node, name: str) -> dict[str, float]:
    return {key.removeprefix(name): value for key, value in node.metrics().items() if key.startswith(name + "{")}


def is_whole(page: bytes) -> bool:
    return page.startswith(b"# HELP") and b"\nprocess_open_fds " in page and page.endswith(b"\n")


@pytest.mark.parametrize("flags", [[], ["--metrics=extensive"]], ids=["basic", "extensive"])
def test_gzip(program, flags):
    port, = free_ports(1)
    with Node(program, ["--listen-metrics-urls=http://127.0.0.1:%d" % port, *flags]) as node:
        for each in node.client, port:
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", each, timeout=PATIENCE)) as connection:
                for header, is_compressed in ACCEPTED.items():
                    connection.request("GET", "/metrics", headers={"Accept-Encoding": header})
                    response = connection.getresponse()
                    body = response.read()
                    assert response.getheader("Content-Encoding") == ("gzip" if is_compressed else None), header
                    page = gzip.decompress(body) if is_compressed else body
                    assert is_whole(page) and (not is_compressed or len(body) < len(page) / 8)


def test_size_after_all_kinds_of_requests(ctl, program):
    lines = """put k v; put k v --lease 1; get k; get k --rev 999; del k; lease grant 99; lease revoke 1; lock l true; compaction 2; compaction 2; alarm list
        user add root:r; user add root:r; user get root; user get none; user list; role add r; role get r; role list; role grant-permission r read k
        user grant-role root r; user revoke-role root r; role revoke-permission r k; role delete r; user add u:p; user delete u; auth status
        user grant-role root root; auth enable; --user root:wrong get k; --user root:r auth disable; defrag"""
    with Cluster(program, 3) as cluster:
        cluster.start()
        cluster.all_write(b"k")
        member = cluster.members["m0"]
        for line in re.split("[;\n]", lines):
            subprocess.run([ctl, "--endpoints", member.endpoint, *line.split()], capture_output=True, timeout=PATIENCE)
        assert len(series(member, "etcd_server_request_duration_seconds_count")) >= 28
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", member.client, timeout=PATIENCE)) as connection:
            connection.request("GET", "/metrics", headers={"Accept-Encoding": "gzip"})
            assert len(connection.getresponse().read()) < 25000


def test_gzip_over_http2(program, directory):
    authority, (port, secure) = Authority(directory, "ca"), free_ports(2)
    cert, key = authority.issue("member", ip="127.0.0.1")
    with Node(program, start=False) as node:
        node.flags = ["--cert-file", cert, "--key-file", key, "--listen-metrics-urls=https://127.0.0.1:%d" % port,
                      "--listen-client-urls=http://%s,https://127.0.0.1:%d" % (node.endpoint, secure)]
        node.start()
        for each in port, secure:
            done = subprocess.run(["curl", "-sS", "--http2", "--cacert", authority.cert, "-H", "Accept-Encoding: gzip", "-w", "%{stderr}%{http_version}",
                                   "https://127.0.0.1:%d/metrics" % each], capture_output=True, timeout=PATIENCE, check=True)
            assert done.stderr == b"2" and is_whole(gzip.decompress(done.stdout))


def test_as_etcd_health_checks(program):
    with Node(program) as node:
        before, client = series(node, "etcd_server_healthchecks_total"), Client(node.endpoint)
        member, = client.members().values()
        assert node.get("/livez")[0] == node.get("/readyz?exclude=non_learner")[0] == 200
        for action, status in (1, 503), (2, 200):
            client.call("Maintenance/Alarm", client.message("AlarmRequest", action=action, memberID=member, alarm=2))
            assert node.get("/readyz/data_corruption")[0] == status
            assert series(node, "etcd_server_healthcheck") == {
                '{name="serializable_read",type="livez"}': 1, '{name="serializable_read",type="readyz"}': 1,
                '{name="linearizable_read",type="readyz"}': 1, '{name="data_corruption",type="readyz"}': status == 200}
        assert not before and series(node, "etcd_server_healthchecks_total") == {
            '{name="serializable_read",status="success",type="livez"}': 1, '{name="serializable_read",status="success",type="readyz"}': 1,
            '{name="linearizable_read",status="success",type="readyz"}': 1, '{name="data_corruption",status="success",type="readyz"}': 2,
            '{name="data_corruption",status="error",type="readyz"}': 1}


def test_checks_that_wait_count_once(cluster):
    follower = next(member for member in cluster.members.values() if member.name != cluster.wait_leader())
    before = series(follower, "etcd_server_healthchecks_total")
    assert follower.get("/readyz")[0] == 200
    after = series(follower, "etcd_server_healthchecks_total")
    assert [after[key] - before.get(key, 0) for key in after if 'status="success",type="readyz"' in key] == [1] * 4


def test_as_etcd_feature_gates(program):
    with Node(program, ["--feature-gates=CompactHashCheck=true,FastLeaseKeepAlive=false"]) as node:
        off = ("AllAlpha", "InitialCorruptCheck", "LeaseCheckpointPersist", "PriorityRequest", "SetMemberLocalAddr", "StopGRPCServiceOnDefrag")
        assert series(node, "etcd_server_feature_enabled") == {
            '{name="LeaseCheckpoint",stage="ALPHA"}': 1,
            '{name="CompactHashCheck",stage="ALPHA"}': 1, '{name="TxnModeWriteWithSharedBuffer",stage="BETA"}': 1,
            '{name="FastLeaseKeepAlive",stage="BETA"}': 0, '{name="AllBeta",stage="BETA"}': 0, **{'{name="%s",stage="ALPHA"}' % name: 0 for name in off}}


def test_as_etcd_client_requests(program):
    with Node(program) as node:
        client = Client(node.endpoint).connect()
        client.put(b"key", b"")
        with contextlib.closing(http.client.HTTPConnection(node.endpoint, timeout=PATIENCE)) as gateway:
            gateway.request("POST", "/v3/kv/put", '{"key": "Zw=="}')
            assert gateway.getresponse().status == 200
        client.metadata = (("client-api-version", "3.6"),)
        client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", ID=7, TTL=3000))
        client.call("Lock/Lock", client.vectors.TYPES["v3lockpb.LockRequest"](name=b"lock", lease=7))
        assert error_of(client.put, b"", b"")
        send, responses = client.duplex("Lease/LeaseKeepAlive")
        for message in [client.message("LeaseKeepAliveRequest", ID=7)] * 2 + [None]:
            send(message)
        assert len(list(responses)) == 2
        assert series(node, "etcd_server_client_requests_total") == {
            '{client_api_version="unknown",type="unary"}': 2, '{client_api_version="3.6",type="unary"}': 3, '{client_api_version="3.6",type="stream"}': 1}


def test_as_etcd_latencies(program):
    def counts(metric):
        return {labels: value for labels, value in series(node, "etcd_server_%s_duration_seconds_count" % metric).items() if not re.search("Cluster|unknown", labels)}

    def bounds(metric, labels):
        prefix = '{%s,le="' % labels
        return [key[len(prefix):-2] for key in series(node, "etcd_server_%s_duration_seconds_bucket" % metric) if key.startswith(prefix)]
    with Node(program) as node:
        client, before = Client(node.endpoint).connect(), {metric: counts(metric) for metric in ("request", "range", "apply")}
        client.put(b"key", b"")
        client.range(b"key")
        assert error_of(client.range, b"key", revision=100) and error_of(client.call, "KV/Put", client.message("PutRequest", key=b"key", lease=7))
        for operation in "request_range", "request_put":
            client.call("KV/Txn", client.message("TxnRequest", success=[{operation: {"key": b"key"}}]))
        client.call("Auth/RoleAdd", client.message("AuthRoleAddRequest", name="role"))
        client.call("Maintenance/Status", client.message("StatusRequest"))
        new = {metric: {labels: value - old.get(labels, 0) for labels, value in counts(metric).items() if value != old.get(labels)} for metric, old in before.items()}
        # etcd counts the failed put as a success (D96).
        assert sum(new["request"].pop('{success="%s",type="Put"}' % success, 0) for success in ("true", "false")) == 2
        assert new["request"] == {'{success="false",type="Range"}': 1, **{'{success="true",type="%s"}' % name: 1 for name in ("Range", "ReadonlyTxn", "Txn", "AuthRoleAdd")}}
        assert new["range"] == {'{success="true"}': 1, '{success="false"}': 1}
        assert new["apply"] == {'{op="Put",success="false",version="v3"}': 1, **{'{op="%s",success="true",version="v3"}' % name: 1 for name in ("Put", "Txn", "AuthRoleAdd")}}
        assert bounds("request", 'success="true",type="Put"') == ["%g" % (0.001 * 2 ** n) for n in range(14)] + ["+Inf"]
        assert bounds("range", 'success="true"') == bounds("apply", 'op="Put",success="true",version="v3"') == ["%g" % (0.0001 * 2 ** n) for n in range(20)] + ["+Inf"]
        client.close()
        assert all(value > 0 for metric in before for value in counts(metric).values())


def test_clients_cannot_add_series(node):
    client, versions = Client(node.endpoint).connect(), ("", "3.", "3.:", "3.10", "4.0", 'x"} 1')
    for version in versions:
        client.metadata = (("client-api-version", version),)
        client.put(b"key", b"")
    client.close()
    wait_until(lambda: series(node, "etcd_server_client_requests_total") == {'{client_api_version="other",type="unary"}': len(versions)}, "all count as other")
