"""What the heartbeats of 5,000 Kubernetes nodes cost the store.

Each node renews its lease every ten seconds, as kubelets do: it replaces the object that it knows.  A real API server turns that into the
transactions of the store, and watches them.  It takes most of the machine, so one store is measured after the other.

test/bench/nodes.py
"""
from __future__ import annotations

import argparse
import http.client
import json
import os
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack

import common                          # noqa: F401 - where node.py is
from certs import RSA
from group import Group, Grouped
from node import Node, check
from overtls import certified
from table import Row, beside

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "clients"))
from controlplane import ControlPlane, Json, build          # noqa: E402

NODES = 5000
PERIOD = 10.0                   # seconds
MEASURED = 6                    # periods
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
CLIENTS = 10
IDLE_SECONDS = 100              # longer than a checkpoint interval and the checkpoint


class Kubelets:
    """One client that stands for some of the nodes, by one connection."""

    def __init__(self, plane: ControlPlane, names: list[str]) -> None:
        self.connection, self.renewed, self.late = plane.send("GET", "/readyz"), 0, 0.0
        self.connection.getresponse().read()
        self.leases = [self.ask(plane, "POST", LEASES, {"metadata": {"name": name}, "spec": self.spec(name)}) for name in names]

    @staticmethod
    def spec(name: str) -> Json:
        return {"holderIdentity": name, "leaseDurationSeconds": 40, "renewTime": time.strftime("%Y-%m-%dT%H:%M:%S.000000Z", time.gmtime())}

    def ask(self, plane: ControlPlane, method: str, path: str, body: Json | None = None) -> Json:
        self.connection.request(method, path, None if body is None else json.dumps(body), plane.headers(method))
        answer: http.client.HTTPResponse = self.connection.getresponse()
        text = answer.read()
        check(answer.status < 300, "%s %s: %d %s" % (method, path, answer.status, text[:300].decode("utf-8", "replace")))
        return json.loads(text)

    def renew(self, plane: ControlPlane, until: threading.Event) -> None:
        """Evenly spread over the period."""
        began = time.monotonic()
        while not until.is_set():
            number = self.renewed % len(self.leases)
            ahead = began + self.renewed * PERIOD / len(self.leases) - time.monotonic()
            self.late = max(self.late, -ahead)
            if ahead > 0 and until.wait(ahead):
                return
            lease = self.leases[number]
            path = "%s/%s" % (LEASES, lease["metadata"]["name"])
            lease["spec"] = self.spec(lease["metadata"]["name"])
            try:
                self.leases[number] = self.ask(plane, "PUT", path, lease)
            except (OSError, http.client.HTTPException):
                # The API server has ended the connection.  The lease may have been renewed or not.
                self.connection.close()
                self.leases[number] = self.ask(plane, "GET", path)
            self.renewed += 1


def cores(args: argparse.Namespace, name: str, program: str) -> float:
    """The part of a core that the store takes."""
    count = common.sized(args, NODES)
    with tempfile.TemporaryDirectory(prefix="rusd-nodes.") as directory, Node(program, ["--log-level=error"]) as store, \
            ControlPlane(["http://" + store.endpoint], directory, compaction="5m") as plane:
        kubelets = [Kubelets(plane, ["node-%d" % n for n in range(first, count, CLIENTS)]) for first in range(CLIENTS)]
        until = threading.Event()
        threads = [threading.Thread(target=k.renew, args=(plane, until)) for k in kubelets]
        for thread in threads:
            thread.start()
        common.pause(PERIOD)
        before, cpu, began = sum(k.renewed for k in kubelets), store.cpu(), time.monotonic()
        common.pause(PERIOD * MEASURED)
        seconds = time.monotonic() - began
        cpu, renewed = store.cpu() - cpu, sum(k.renewed for k in kubelets) - before
        until.set()
        for thread in threads:
            thread.join()
    print("    %-8s %5.0f renewals a second, at most %.1f s late: %.3f of a core, %.0f us for one" % (
        name, renewed / seconds, max(k.late for k in kubelets), cpu / seconds, cpu * 1e6 / renewed), flush=True)
    return cpu / seconds


def heartbeats(args: argparse.Namespace) -> Iterator[Row]:
    build()
    print("%d nodes of Kubernetes that renew their leases through an API server:" % common.sized(args, NODES))
    found = {name: cores(args, name, program) for name, program in (("rusd", args.server), (common.ETCD, args.etcd))}
    yield beside("heartbeats of 5,000 nodes: part of a core", found["rusd"], found[common.ETCD], most=0.25)


class SecuredPlane(ControlPlane):
    """An API server without controllers that connects to its store with mutual TLS, as under kubeadm."""

    def __init__(self, store: Node, directory: str) -> None:
        super().__init__(["https://" + store.endpoint], directory, compaction="5m", is_controlled=False)
        self.tls = store.tls

    def launch(self, program: str, *flags: str) -> subprocess.Popen[bytes]:
        return super().launch(program, *flags, "--etcd-cafile", self.tls.authority, "--etcd-certfile", self.tls.cert, "--etcd-keyfile", self.tls.key)


def idle_plane(args: argparse.Namespace) -> Iterator[Row]:
    """Memory of one member under an API server without clients, with mutual TLS.  Both servers run at once."""
    build()
    with ExitStack() as stack:
        tls, flags = certified(stack.enter_context(tempfile.TemporaryDirectory(prefix="rusd-bench.")), RSA)
        groups = []
        for program in (args.server, args.etcd):
            group = stack.enter_context(Group("idle-plane"))
            check(group.path, "this part needs root, and cgroups with the memory controller")
            store = stack.enter_context(Grouped(group, program, ["--log-level=error", *flags], tls=tls))
            directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="rusd-nodes."))
            stack.enter_context(SecuredPlane(store, directory))
            groups.append(group)
        common.pause(common.sized(args, IDLE_SECONDS))
        samples = []
        for _ in range(5):
            common.pause(1)
            samples.append([group.unreclaimable()[0] / 1e6 for group in groups])
    yield beside("memory under an idle API server with mTLS, MB", *map(statistics.median, zip(*samples)), most=0.8)
