"""TLS: gets and puts on one node, and new connections, beside etcd; client certificates on both sides.

test/bench/overtls.py
"""
from __future__ import annotations

import argparse
import shutil
import tempfile
from collections.abc import Iterator

from certs import P256, RSA, Authority
from common import ETCD, RUNS, fastest, load, share, show, sized
from node import POOLED, Node, Tls
from table import Row, beside

GOALS = {"get": 4.0, "put": 3.0}


def certified(directory: str, keys: tuple[str, ...]) -> tuple[Tls, list[str]]:
    """What a client shows, and the flags of a server that wants to see it."""
    authority = Authority(directory, "authority", keys)
    cert, key = authority.issue("server", ip="127.0.0.1", dns="localhost")
    return Tls(authority.cert, *authority.issue("client")), ["--cert-file", cert, "--key-file", key, "--trusted-ca-file", authority.cert, "--client-cert-auth"]


class Rivals:
    """Both servers, filled, with certificates of one authority."""

    def __init__(self, args: argparse.Namespace, keys: tuple[str, ...] = P256, environment: dict[str, str] | None = None) -> None:
        self.environment = environment
        self.args, self.keys, self.directory, self.servers = args, keys, tempfile.mkdtemp(prefix="rusd-bench."), {}

    def __enter__(self) -> Rivals:
        tls, flags = certified(self.directory, self.keys)
        flags.append("--log-level=error")
        try:
            self.servers["rusd"] = Node(self.args.server, flags, self.environment, tls=tls)
            self.servers[ETCD] = Node(self.args.etcd, flags + ["--snapshot-count=100000000"], tls=tls)
            for server in self.servers.values():
                load(self.args, server, "fill", c=4, m=50)
        except BaseException:
            self.__exit__(None, None, None)
            raise
        return self

    def __exit__(self, *_: object) -> None:
        for server in self.servers.values():
            server.remove()
        shutil.rmtree(self.directory, ignore_errors=True)

    def compare(self, mode: str, what: str, streams: int, count: int, **options: int) -> Row:
        results = {name: [] for name in self.servers}
        for _ in range(RUNS):
            for name, server in self.servers.items():
                results[name].append(load(self.args, server, mode, c=10, m=streams, n=share(self.args, name, count) if streams > 1 else sized(self.args, count), **options))
        top = {name: fastest(r) for name, r in results.items()}
        print("TLS, one node, 10 connections: %s:" % what)
        for name, r in top.items():
            show(name, r)
        return beside(what, top["rusd"]["rate"], top[ETCD]["rate"], least=GOALS.get(mode))


def requests(args: argparse.Namespace) -> Iterator[Row]:
    with Rivals(args) as rivals:
        for mode, count in (("get", 200000), ("put", 100000)):
            yield rivals.compare(mode, "%ss a second over TLS, 1,000 at once" % mode, 100, count)


def connections(args: argparse.Namespace) -> Iterator[Row]:
    """kubeadm makes RSA keys."""
    for keys, what in ((RSA, "RSA keys of 2048 bits"), (P256, "keys on P-256")):
        with Rivals(args, keys) as rivals:
            yield rivals.compare("connect", "new connections a second, each for one get, %s" % what, 1, 2000)
        with Rivals(args, keys, POOLED) as rivals:
            yield rivals.compare("connect", "the same with pooled backends", 1, 2000)
