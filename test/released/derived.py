"""Measures the defaults and limits of a server or chart, as {name: value}.

test/released/derived.py
"""
from __future__ import annotations

import bisect
import json
import subprocess
from pathlib import Path

import pytest
import yaml

from baseline import helm
from group import Group, Grouped
from node import SLOW_WRITES, Client, Tls, check, error_of, without

MEMORY_MIB = (128, 256, 512, 1024, 2048, 8192)
SETUPS = {"plain": [], "tls": ["--auto-tls"], "large-requests": ["--max-request-bytes=10485760"],
          "small-quota": ["--quota-backend-bytes=67108864", "--max-txn-ops=4096"]}
LOGGED = ("shared-buffers-bytes", "backend-memory-bytes", "max-connections", "max-dedicated-backends")
# Values on both sides of what the chart accepts.
CHART_VALUES = [*("resources.limits.memory=%dMi,resources.requests.memory=%dMi" % (size, size) for size in MEMORY_MIB),
                *("persistence.size=%dGi" % size for size in (1, 2, 3, 4, 8)), *("persistence.size=8Gi,quotaBytes=%d" % (size << 30) for size in (1, 4, 6, 8)),
                *("replicas=%d" % count for count in (1, 2, 7, 9))]


class Server(Grouped):
    def argv(self):
        """With the flag, a first start listens for an earlier cluster."""
        return without(super().argv(), "--initial-cluster")


def largest(request, bound):
    """Returns the largest size up to the bound at which request(size) succeeds."""
    return bisect.bisect(range(1, bound + 1), False, key=lambda size: error_of(request, size) is not None)


def request_limits(client, setup):
    m = client.message
    lease = client.call("Lease/LeaseGrant", m("LeaseGrantRequest", TTL=3600)).ID

    def puts(count):
        return m("TxnRequest", success=[m("RequestOp", request_put=m("PutRequest", key=b"%d" % n, lease=lease)) for n in range(count)])

    if setup == "small-quota":          # descends, so that each attempt finds the store empty
        return {"leased-puts": next((count for count in range(4096, 0, -256) if error_of(client.call, "KV/Txn", puts(count)) is None), 0)}
    return {"transaction-operations": largest(lambda count: client.call("KV/Txn", puts(count)), 1024),
            "value-kib": largest(lambda size: client.put(b"key", bytes(size << 10)), 4096)}


def of_setup(program, mib, setup):
    with Group("derived") as group:
        if group.path is None:
            pytest.skip("cannot create a cgroup")
        group.limit(mib << 20)
        with Server(group, program, ["--log-level=info", SLOW_WRITES, *SETUPS[setup]], tls=Tls() if setup == "tls" else None) as node:
            logged, = (json.loads(line) for line in node.log() if '"bound-bytes"' in line)
            check(logged["memory-bytes"] <= mib << 20, "the server ignores its cgroup: %s" % logged)
            found = {name: logged[name] for name in LOGGED}
            found["wal-buffers-bytes"] = logged["shared-bytes"] - logged["shared-buffers-bytes"]
            found["quota-bytes"] = int(node.metrics()["etcd_server_quota_backend_bytes"])
            if setup in ("plain", "small-quota"):
                found.update(request_limits(Client(node.endpoint), setup))
    return {"server/%dMiB/%s/%s" % (mib, setup, name): value for name, value in found.items()}


def of_server(program):
    return {name: value for mib in MEMORY_MIB for setup in SETUPS for name, value in of_setup(program, mib, setup).items()}


def leaves(name, value):
    if isinstance(value, dict) and value:
        for key in value:
            yield from leaves(name + "/" + key, value[key])
    else:
        yield name, value


def of_chart(chart):
    found = dict(leaves("chart/default", yaml.safe_load(Path(chart, "values.yaml").read_text())))
    for values in CHART_VALUES:
        done = subprocess.run([helm(), "template", "kv", chart, "--kube-version=1.34.0", "--set", "auth.existingSecret=root," + values], capture_output=True)
        found["chart/accepts/" + values] = done.returncode == 0
    check(found["chart/accepts/replicas=1"], "helm cannot render %s" % chart)
    return found
