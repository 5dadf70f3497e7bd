"""The actors in Go, JavaScript, Java and Rust, which actors.mk builds.

test/clients/matrix/actors.py
"""
from __future__ import annotations

import json

from actor import BUILT, Actor

JAVA = BUILT + "/matrix/java"
NPM = BUILT + "/npm/actor.js"
CHEAP_JVM = ("-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData")


def endpoint(name: str, value: str) -> tuple[str, str]:
    return "data/" + name, json.dumps({"Op": 0, "Addr": value})


def pod(name: str, value: str) -> tuple[str, str]:
    return "data/" + name, json.dumps({"apiVersion": "example.apiserver.k8s.io/v1", "kind": "Pod",
                                       "metadata": {"name": name}, "spec": {"nodeName": value}})


def go(name: str, column: str, *arguments: str, **fields) -> Actor:
    return Actor(name, column, (BUILT + "/matrix/go", *arguments), early_password=True, **fields)


ACTORS = [
    go("go", "Go", "watch", "lease", "mutex", "election", "rwmutex", "barrier", locks=("mutex", "election", "rwmutex", "barrier")),
    go("go-naming", "Go", "naming", views=("naming",), lease=False, puts=False, encode=endpoint),
    # Its puts are not counted, because the package always writes twice to a key that it has not cached.
    go("go-leasing", "Go", "leasing", views=("leasing",), lease=False, puts=False, writes_data=True),
    # The proxy refuses a certificate that has a common name.  It renews leases without a token, so they work only without users.
    go("grpc-proxy", "grpc-proxy", "-proxy", "watch", "lease", "mutex", locks=("mutex",), has_password=False, has_tls=False),
    go("grpc-proxy-user", "grpc-proxy with users", "-proxy", "watch", lease=False, has_tls=False),
    Actor("npm", "npm etcd3", ("node", NPM), needs=NPM, locks=("lock", "election")),
    # Its watches resume without a new login, so a recovery ends them for that reason before any other.
    Actor("npm-anonymous", "npm etcd3", ("node", NPM), needs=NPM, locks=("lock", "election"), has_password=False, has_tls=False),
    Actor("jetcd", "jetcd", ("java", *CHEAP_JVM, "-cp", f"{JAVA}:{JAVA}/jars/*", "Actor"), needs=JAVA + "/Actor.class",
          locks=("lock", "election")),
    Actor("rust", "Rust", (BUILT + "/matrix/rust",), locks=("lock", "election")),
    # The API server has no flag for a password, and does not keep its leases alive.
    Actor("watchcache", "Kubernetes", (BUILT + "/matrix/watchcache",), views=("informer",), lease=False, has_password=False, encode=pod,
          grants=("compact_rev_key",)),
]
