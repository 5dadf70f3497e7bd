"""Members that reach each other over unix sockets.

test/cluster/unixmembers.py
"""
from __future__ import annotations

import os
import stat
from collections.abc import Callable

import pytest

from certs import Authority
from cluster import Cluster, Member
from node import Client, change_members, check, free_ports

pytestmark = pytest.mark.slow


def reach_by(member: Member, url: Callable[[str], str]) -> None:
    """Lets the member's flags use these URLs instead of addresses.  url: returns the peer URL of the member with a name."""
    argv = member.argv

    def moved() -> list[str]:
        words = argv()
        for flag in ("--listen-peer-urls", "--initial-advertise-peer-urls"):
            words[words.index(flag) + 1] = url(member.name)
        words[words.index("--initial-cluster") + 1] = ",".join("%s=%s" % (name, url(name)) for name in member.everybody)
        return words
    member.argv = moved


def peer_urls(member: Member) -> list[str]:
    client = Client(member.endpoint)
    try:
        return sorted(url for m in client.call("Cluster/MemberList", client.message("MemberListRequest")).members for url in m.peerURLs)
    finally:
        client.close()


@pytest.mark.smoke
def test_names_of_etcd(program: str) -> None:
    """unix://HOST:PORT means a file of that name in the folder where the member was started.  Members of etcd find each other only by this form."""
    with Cluster(program, 3) as cluster:
        before = os.getcwd()
        os.chdir(cluster.directory)
        try:
            for member in cluster.members.values():
                reach_by(member, lambda name: "unix://%s:1" % name)
            cluster.start()
            cluster.all_write(b"k")
            check(all(stat.S_ISSOCK(os.lstat("%s:1" % name).st_mode) for name in cluster.members), "a file has the name of each URL")
            check(peer_urls(cluster.members["m0"]) == ["unix://m%d:1" % i for i in range(3)], "the member list has them")
            first = cluster.members["m0"]
            first.stop()
            check(not os.path.exists("m0:1"), "a clean stop removes the file")
            cluster.start([first])
            cluster.all_write(b"k")
        finally:
            os.chdir(before)


def test_paths_with_tls(program: str) -> None:
    """Each member shows a certificate for localhost, though no connection comes from an address.  A new member finds the others by their paths."""
    with Cluster(program, 3) as cluster:
        authority = Authority(cluster.directory, "authority")
        cert, key = authority.issue("member", dns="localhost")
        flags = ["--peer-cert-file=" + cert, "--peer-key-file=" + key, "--peer-trusted-ca-file=" + authority.cert, "--peer-client-cert-auth"]

        def url(name: str) -> str:
            return "unixs://%s/%s.socket" % (cluster.directory, name)
        for member in cluster.members.values():
            member.flags += flags
            reach_by(member, url)
        cluster.start()
        cluster.all_write(b"k")
        client = Client(cluster.members["m0"].endpoint)
        change_members(client, "MemberAdd", client.message("MemberAddRequest", peerURLs=[url("new")]))
        client.close()
        everybody = dict.fromkeys([*cluster.members, "new"], 0)
        joiner = Member(program, "new", os.path.join(cluster.directory, "new"), free_ports(2), 0, everybody, flags + ["--initial-cluster-state=existing"])
        reach_by(joiner, url)
        cluster.members["new"] = joiner
        cluster.start([joiner])
        cluster.all_write(b"k")
        cluster.hashes_agree()
