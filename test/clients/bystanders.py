"""[rpc-33] Kubernetes' API server and Patroni have users of their own, and notice nothing while other users come and go.

test/clients/bystanders.py
"""
from __future__ import annotations

import re
from pathlib import Path

import pytest

import patroni_hosts
from cluster import Cluster
from controlplane import ControlPlane, build, is_possible
from informers import served_all_the_time
from node import Client, Node, Tls, missing, wait_until
from opencalls import message, prefix

pytestmark = pytest.mark.manual

# Enough that some share the bystander's bucket of ipc/withdrawals.h, so that its calls are authorized again.
TENANTS = 300

options = patroni_hosts.options


def auth(client, method, **fields):
    client.call("Auth/" + method, message("Auth%sRequest" % method.removeprefix("Auth"), **fields))


def add_tenant(client, name, key):
    auth(client, "UserAdd", name=name, password="secret")
    auth(client, "RoleAdd", name=name)
    auth(client, "RoleGrantPermission", name=name, perm=message("authpb.Permission", permType=2, **prefix(key)))
    auth(client, "UserGrantRole", user=name, role=name)


def enable(node, name, key):
    """Returns a client of root."""
    client = Client(node.endpoint, node.tls).connect()
    auth(client, "UserAdd", name="root", password="root")
    auth(client, "UserGrantRole", user="root", role="root")
    add_tenant(client, name, key)
    auth(client, "AuthEnable")
    client.log_in("root", "root")
    return client


def come_and_go(client, shared_role):
    for number in range(TENANTS):
        name = "tenant%d" % number
        add_tenant(client, name, b"/tenant/")
        auth(client, "UserGrantRole", user=name, role=shared_role)
        auth(client, "UserChangePassword", name=name, password="other")
        auth(client, "RoleRevokePermission", role=name, **prefix(b"/tenant/"))
        auth(client, "UserRevokeRole", name=name, role=shared_role)
        auth(client, "RoleDelete", role=name)
        auth(client, "UserDelete", name=name)


def disturbances(nodes):
    """Counts open watches, logins, ended watch streams and failed calls."""
    counted = re.compile(r'etcd_debugging_mvcc_watcher_total|grpc_server_handled_total{(.*"(Watch|Authenticate)"|(?!.*"OK"))')
    return {(node.endpoint, name): value for node in nodes for name, value in node.metrics().items() if counted.match(name) and value}


def test_api_server(program, directory, authority):
    if not is_possible():
        missing("go")
    build()
    cert, key = authority.issue("server", ip="127.0.0.1")
    own = authority.issue("kubernetes")
    flags = ["--bcrypt-cost=4", "--cert-file=" + cert, "--key-file=" + key, "--trusted-ca-file=" + authority.cert, "--client-cert-auth"]
    with Node(program, flags, tls=Tls(authority.cert, cert, key)) as node:
        client = enable(node, "kubernetes", b"/test/")
        tls = ["--etcd-cafile=" + authority.cert, "--etcd-certfile=" + own[0], "--etcd-keyfile=" + own[1]]
        # Compactions would need the root role, which skips the checks of permissions.
        with ControlPlane(["https://" + node.endpoint], directory, compaction="0", is_controlled=False, flags=tls) as plane:
            plane.call("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}})
            before = disturbances([node])
            assert before[node.endpoint, "etcd_debugging_mvcc_watcher_total"] > 20
            served_all_the_time(plane, lambda: come_and_go(client, "kubernetes"))
            assert disturbances([node]) == before


@pytest.mark.clients
@pytest.mark.parametrize("tokens", ["simple", "jwt,sign-method=HS256,ttl=1h,priv-key={}/secret"], ids=["simple", "jwt"])
def test_patroni(options, directory, tokens):
    Path(directory, "secret").write_text("k" * 32)
    with Cluster(options.server, 3, flags=["--bcrypt-cost=4", "--auth-token=" + tokens.format(directory)]) as cluster:
        cluster.start()
        members = list(cluster.members.values())
        client = enable(members[0], "patroni", b"/service/")
        machines = primary, replica = [patroni_hosts.Machine(options, member, cluster, username="patroni", password="secret") for member in members[:2]]
        try:
            for machine, role in zip(machines, ("primary", "replica")):
                machine.start()
                wait_until(lambda m=machine, r=role: m.is_(r), "a server is the " + role, every=0.2)
            logs = [Path(machine.configuration + ".log") for machine in machines]
            before, read = disturbances(members), [len(log.read_text()) for log in logs]
            assert sum(value for (_, name), value in before.items() if "watcher" in name) == len(machines)
            come_and_go(client, "patroni")
            loops = logs[0].read_text().count("the leader with the lock")
            wait_until(lambda: logs[0].read_text().count("the leader with the lock") > loops, "the primary renews its lock", every=0.2)
            assert disturbances(members) == before
            # A late loop is a matter of the machine's load, which is not tested.
            assert not [line for log, start in zip(logs, read) for line in log.read_text()[start:].splitlines()
                        if re.search(r"\d (ERROR|WARNING): (?!Loop time exceeded)", line)]
            assert primary.is_("primary") and replica.is_("replica")
        except BaseException:
            for machine in machines:
                machine.explain()
            raise
        finally:
            for machine in machines:
                machine.die()
