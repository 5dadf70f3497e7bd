"""Members come back with their data and with new addresses: one, several, or all.  --initial-cluster may name old addresses.

test/cluster/moved.py
"""
from __future__ import annotations

import select
import socket
import tempfile

import pytest

from certs import Authority
from cluster import Cluster
from node import Client, Node, change_members, check, error_of, free_ports, wait_until
from paste import logged, obey

pytestmark = pytest.mark.slow


def settle(cluster: Cluster) -> None:
    """Writes through each member, and checks that all have the same data."""
    cluster.all_write(b"k")
    cluster.hashes_agree()


def move(cluster: Cluster, ports: dict[str, int]) -> None:
    """Stops members and gives them new peer ports, which only their own flags name."""
    everybody = dict({name: m.peer for name, m in cluster.members.items()}, **ports)
    for name, port in ports.items():
        member = cluster.members[name]
        member.stop()
        member.peer = member.routed = port
        member.everybody = everybody


def start_all(cluster: Cluster, everybody: dict[str, int]) -> None:
    """Starts the members with these peer ports in their flags."""
    for member in cluster.members.values():
        member.stop()
        member.everybody = everybody
    cluster.start()


def ids(cluster: Cluster) -> dict[str, int]:
    """Returns {name: id}, as the first member lists them."""
    client = Client(cluster.members["m0"].endpoint)
    found = client.members()
    client.close()
    return found


def update(cluster: Cluster, name: str, url: str = "") -> None:
    """Tells the cluster a member's new URL, as an operator does.  url: use this one instead."""
    urls = [url or "http://127.0.0.1:%d" % cluster.members[name].peer]
    client = Client(cluster.members["m0"].endpoint)
    request = client.message("MemberUpdateRequest", ID=ids(cluster)[name], peerURLs=urls)
    wait_until(lambda: error_of(client.call, "Cluster/MemberUpdate", request, timeout=5) is None, "%s is updated" % name)
    client.close()


def test_one_moves(program: str) -> None:
    """One member moves while the others run.  It connects to them and tells its new address, and they connect to it there."""
    with Cluster(program, 3) as cluster:
        cluster.start()
        move(cluster, {"m2": free_ports(1)[0]})
        cluster.start([cluster.members["m2"]])
        settle(cluster)
        url = "http://127.0.0.1:%d" % cluster.members["m2"].peer
        for name in ("m0", "m1"):
            wait_until(lambda n=name: any("at a URL that is not in the member list" in line and url in line for line in cluster.members[n].log()),
                       "%s tells where it is, and what to do" % name)
        # From now on all members know the address, whatever their flags say.
        obey(program + "ctl", logged(cluster.members["m0"], "update-command", url), cluster.directory)
        for name in ("m0", "m1"):
            cluster.members[name].stop()
            cluster.start([cluster.members[name]])
        settle(cluster)


@pytest.mark.smoke
def test_two_move(program: str) -> None:
    """Two of three members move.  So there is no majority that an operator could tell.  They find the one that has stayed."""
    with Cluster(program, 3) as cluster:
        cluster.start()
        move(cluster, dict(zip(("m1", "m2"), free_ports(2))))
        cluster.start([cluster.members["m1"], cluster.members["m2"]])
        settle(cluster)
        for name in ("m1", "m2"):
            update(cluster, name)
        settle(cluster)


def test_all_move(program: str) -> None:
    """All members move.  They find each other by the names in --initial-cluster."""
    with tempfile.TemporaryDirectory(prefix="rusd-certs.") as directory:
        authority = Authority(directory, "authority")
        cert, key = authority.issue("member", ip="127.0.0.1")
        flags = ["--peer-cert-file=" + cert, "--peer-key-file=" + key, "--peer-trusted-ca-file=" + authority.cert, "--initial-cluster-token=other"]
        for scheme, more in (("http", []), ("https", flags)):
            with Cluster(program, 3, flags=more, scheme=scheme) as cluster:
                cluster.start()
                before = ids(cluster)
                for member in cluster.members.values():
                    member.flags = [x for x in member.flags if "token" not in x] + ["--initial-cluster-state=existing"]
                move(cluster, dict(zip(cluster.members, free_ports(3))))
                cluster.start()
                settle(cluster)
                check(ids(cluster) == before, "they are others: %s, %s" % (before, ids(cluster)))


def test_two_change_places(program: str) -> None:
    """Two members exchange their addresses.  At the old address of each another member of the same cluster answers."""
    with Cluster(program, 3) as cluster:
        cluster.start()
        ports = {name: m.peer for name, m in cluster.members.items()}
        move(cluster, {"m1": ports["m2"], "m2": ports["m1"]})
        start_all(cluster, dict(ports, m1=ports["m2"], m2=ports["m1"]))
        settle(cluster)
        # Two members cannot have one URL at the same time.  So one gets a third URL first.
        for name, url in (("m1", "http://127.0.0.1:1"), ("m2", ""), ("m1", "")):
            update(cluster, name, url)
        start_all(cluster, ports)
        settle(cluster)
        # And all three.
        turned = {"m0": ports["m1"], "m1": ports["m0"], "m2": ports["m2"]}
        move(cluster, turned)
        start_all(cluster, turned)
        settle(cluster)


def test_never_formed(program: str) -> None:
    """The flags of the first start had wrong addresses, so the members have never met.  The flags of the next start are right."""
    with Cluster(program, 3) as cluster:
        ports = {name: m.peer for name, m in cluster.members.items()}
        wrong = dict(zip(ports, free_ports(3)))
        for member in cluster.members.values():
            member.routed, member.everybody = wrong[member.name], wrong
            member.launch()
        for member in cluster.members.values():
            wait_until(lambda m=member: m.logged("no connection to a member"), "%s has begun, and finds nobody" % member.name)
        for member in cluster.members.values():
            member.stop()
            member.routed = member.peer
        start_all(cluster, ports)
        settle(cluster)


def test_old_flags(program: str) -> None:
    """The cluster has moved one member and removed another.  Old unit files still name their addresses, where other programs run today."""
    with Cluster(program, 3) as cluster:
        cluster.start()
        old = {name: m.peer for name, m in cluster.members.items()}
        moved, removed = cluster.members["m1"], cluster.members["m2"]
        moved.peer = moved.routed = free_ports(1)[0]
        update(cluster, "m1")
        moved.stop()
        cluster.start([moved])
        with Node(program, ports=(free_ports(1)[0], old["m1"])) as foreign:
            start_all(cluster, old)
            settle(cluster)
            # While the member is away, the others try the address in their flags, and find another cluster there.
            moved.stop()
            first = cluster.members["m0"]
            wait_until(lambda: any("no connection to a member" in line and "cluster ID mismatch" in line and ":%d" % old["m1"] in line for line in first.log()),
                       "it says who is there")
            client = Client(first.endpoint)
            wait_until(lambda: error_of(client.put, b"without", b"m1") is None, "a write without it")
            client.close()
            cluster.start([moved])
            settle(cluster)
            client = Client(foreign.endpoint)
            check(len(client.call("Cluster/MemberList", client.message("MemberListRequest")).members) == 1, "the other cluster has got members")
            check(client.range(b"k").count == 0, "the other cluster has got keys")
            client.close()
        client = Client(first.endpoint)
        change_members(client, "MemberRemove", client.message("MemberRemoveRequest", ID=ids(cluster)["m2"]))
        client.close()
        check(removed.wait() == 0, "it ended with status %s" % removed.process.returncode)
        del cluster.members["m2"]
        try:
            start_all(cluster, old)
            settle(cluster)
            check(set(ids(cluster)) == {"m0", "m1"}, "members: %s" % ids(cluster))
            # The removed member cannot come back by another address either.
            removed.peer = removed.routed = free_ports(1)[0]
            removed.launch()
            check(removed.wait() == 0 and removed.logged("permanently removed from the cluster"), "it ended with status %s" % removed.process.returncode)
        finally:
            removed.remove()


def test_secrets_stay_secret(program: str) -> None:
    """If the cluster's URLs use TLS, no flag makes a member connect without it."""
    with tempfile.TemporaryDirectory(prefix="rusd-certs.") as directory:
        authority = Authority(directory, "authority")
        cert, key = authority.issue("member", ip="127.0.0.1")
        flags = ["--peer-cert-file=" + cert, "--peer-key-file=" + key, "--peer-trusted-ca-file=" + authority.cert]
        with Cluster(program, 3, flags=flags, scheme="https") as cluster, socket.create_server(("127.0.0.1", free_ports(1)[0])) as trap:
            cluster.start()
            first, away = cluster.members["m0"], cluster.members["m2"]
            away.stop()
            first.stop()
            argv = first.argv()
            at = argv.index("--initial-cluster") + 1
            argv[at] = argv[at].replace("m2=https://127.0.0.1:%d" % away.peer, "m2=http://127.0.0.1:%d" % trap.getsockname()[1])
            first.argv = lambda: argv
            first.launch()
            first.wait_ready()
            wait_until(lambda: first.logged('https://127.0.0.1:%d","link":"control","error":"Connection refused' % away.peer), "it looks for the one that is away")
            cluster.start([away])
            settle(cluster)
            check(not select.select([trap], [], [], 0)[0], "it has called where no TLS is spoken")
