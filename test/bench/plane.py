"""A real API server holds Kubernetes' official limits in one node, events included.  Then the scenes of neighbours.py are played there.

An API server would need hours to create 1,215,000 objects on a small machine.  So it creates one of each kind, and the store gets copies of that one under
the names of objects.c.  The API server reads them when it starts again.  The users who are measured speak to the store themselves, each from an address
of his own.

test/bench/plane.py
"""
from __future__ import annotations

import argparse
import collections
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import NamedTuple

import neighbours
from access import start
from common import ETCD, Writing, load, sized
from limits import OBJECTS
from node import Client, check
from table import Row

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "clients"))
from controlplane import ControlPlane, Json, build          # noqa: E402

# As long as the names of objects.c, so that the lengths in an encoded object hold for its copies.
NAMESPACE, NAME, EVENT_END = "team-none", "web-original", ".17f3a00000000000"
LABELS = {"app": "web"}
POD = {"serviceAccountName": NAME, "containers": [{"name": "web", "image": "web"}]}
WORKLOAD = {"spec": {"selector": {"matchLabels": LABELS}, "template": {"metadata": {"labels": LABELS}, "spec": POD}}}
AT_ONCE = 8                     # transactions under way while the copies are put
COPIES = 128                    # in one of them
LIMIT = 900                     # seconds for the API server's start, and for an answer of the store


class Kind(NamedTuple):
    group: str
    resource: str
    fields: Json


# By their folders in the store.  A pod needs its account, and that needs the namespace.
KINDS = {"namespaces": Kind("/api/v1", "namespaces", {}),
         "minions": Kind("/api/v1", "nodes", {}),
         "csinodes": Kind("/apis/storage.k8s.io/v1", "csinodes", {"spec": {"drivers": []}}),
         "leases": Kind("/apis/coordination.k8s.io/v1", "leases", {"spec": {"holderIdentity": NAME}}),
         "serviceaccounts": Kind("/api/v1", "serviceaccounts", {}),
         "configmaps": Kind("/api/v1", "configmaps", {}),
         "secrets": Kind("/api/v1", "secrets", {}),
         "services/specs": Kind("/api/v1", "services", {"spec": {"clusterIP": "None"}}),
         "services/endpoints": Kind("/api/v1", "endpoints", {}),
         "endpointslices": Kind("/apis/discovery.k8s.io/v1", "endpointslices", {"addressType": "IPv4"}),
         "deployments": Kind("/apis/apps/v1", "deployments", WORKLOAD),
         "replicasets": Kind("/apis/apps/v1", "replicasets", WORKLOAD),
         "pods": Kind("/api/v1", "pods", {"spec": POD}),
         "events": Kind("/api/v1", "events", {"involvedObject": {"kind": "Pod", "namespace": NAMESPACE, "name": NAME}, "reason": "Started"})}


class Wanted(NamedTuple):
    key: str
    folder: str
    length: int                 # of its value


def wanted_objects(args: argparse.Namespace) -> list[Wanted]:
    lines = subprocess.run([args.load, "0", "objects", "-k", str(sized(args, OBJECTS))], capture_output=True, text=True, check=True).stdout.splitlines()
    found = []
    for key, length in map(str.split, lines):
        parts = key.split("/")
        found.append(Wanted(key, sys.intern("/".join(parts[2:4]) if parts[2] == "services" else parts[2]), int(length)))
    return found


def original(plane: ControlPlane, client: Client, like: Wanted, length: int) -> bytes:
    """What the store has of an object that the API server has made.  An annotation makes it about so long, unless it is longer without one."""
    kind = KINDS[like.folder]
    place = like.key[len("/registry/" + like.folder):].split("/")[1:-1]
    place = [NAMESPACE if part.startswith("team-") else part for part in place]
    name = NAME + EVENT_END * (like.folder == "events")
    path = "/".join([kind.group, *(["namespaces", *place] if place else []), kind.resource])
    key = "/".join(["/registry", like.folder, *place, name]).encode()
    plane.call("POST", path, {"metadata": {"name": name, "annotations": {"filler": ""}}, **kind.fields})
    plane.call("PATCH", path + "/" + name, {"metadata": {"annotations": {"filler": "f" * (length - len(client.range(key).kvs[0].value))}}})
    value: bytes = client.range(key).kvs[0].value
    return value


def put_copies(client: Client, objects: list[Wanted], originals: dict[str, bytes]) -> int:
    """Returns the bytes of their keys and values."""
    under_way: collections.deque = collections.deque()
    stored = 0
    for first in range(0, len(objects), COPIES):
        request = client.message("TxnRequest")
        for wanted in objects[first:first + COPIES]:
            *_, namespace, name = wanted.key.encode().split(b"/")
            value = originals[wanted.folder].replace((NAME + EVENT_END * (wanted.folder == "events")).encode(), name)
            put = request.success.add().request_put
            put.key, put.value = wanted.key.encode(), value.replace(NAMESPACE.encode(), namespace)
            stored += len(wanted.key) + len(value)
        under_way.append(client.begin("KV/Txn", request, LIMIT))
        if len(under_way) == AT_ONCE:
            under_way.popleft().result()
    for call in under_way:
        call.result()
    return stored


def fill(plane: ControlPlane, client: Client, objects: list[Wanted]) -> str:
    """The API server has all objects afterwards.  Returns what is to be said about that."""
    by_kind: dict[str, list[Wanted]] = {folder: [] for folder in KINDS}
    for wanted in objects:
        by_kind[wanted.folder].append(wanted)
    plane.call("POST", "/api/v1/namespaces", {"metadata": {"name": NAMESPACE}})
    originals = {folder: original(plane, client, some[0], sum(w.length for w in some) // len(some)) for folder, some in by_kind.items()}
    plane.kill()
    stored = put_copies(client, objects, originals)
    began = time.monotonic()
    plane.start(LIMIT)
    took = time.monotonic() - began
    for folder, kind in KINDS.items():
        count = 1 + plane.call("GET", "%s/%s?limit=1" % (kind.group, kind.resource))["metadata"]["remainingItemCount"]
        check(count > len(by_kind[folder]), "the API server has %d %s, and the store has got %d" % (count, kind.resource, len(by_kind[folder])))
    return "%d objects with %.0f MB; the API server is ready with them after %.0f s" % (len(objects), stored / 1e6, took)


def measured(args: argparse.Namespace, name: str, objects: list[Wanted]) -> neighbours.Scenes:
    with tempfile.TemporaryDirectory(prefix="rusd-plane.") as directory, start(args, name, neighbours.QUOTA) as server, \
            ControlPlane(["http://" + server.endpoint], directory, prefix="/registry", compaction="1h", is_controlled=False) as plane:
        client = Client(server.endpoint)
        print("    %-6s %s" % (name, fill(plane, client, objects)), flush=True)
        client.close()
        load(args, server, "fill", c=4, m=50, v=neighbours.EVENT)
        scenes = neighbours.play(args, name, {"storm": lambda: Writing(args, server, c=10, m=100, v=neighbours.EVENT, k=10 ** 12, p="/registry/events/storm/", a=2),
                                              "lists": lambda: Writing(args, server, "stream", c=10, m=1, p="/registry/pods/", a=2),
                                              "other": lambda: Writing(args, server, "renew", c=1, m=1, a=3)})
        check(plane.is_ready(), "the API server is no longer ready")
        return scenes


def at_its_limits(args: argparse.Namespace) -> Iterator[Row]:
    build()
    objects = wanted_objects(args)
    print("an API server at Kubernetes' official limits; a storm of new events; ten clients that list all pods; another user's transactions:")
    yield from neighbours.rows([measured(args, name, objects) for name in ("rusd", ETCD)])
