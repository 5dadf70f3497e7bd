"""Tracing with the OpenTelemetry Collector's receiver, and under a Kubernetes API server with a slow disk.

test/clients/telemetry.py
"""
from __future__ import annotations

import contextlib
import json
import os
import pathlib
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from controlplane import ControlPlane, build
from node import TOP, Client, Node, free_ports, missing, wait_until
from otlp import PARENT, Collector, traceparent, tracing_flags
from slowdisk import SlowDisk

RECEIVER = "go.opentelemetry.io/collector/receiver/otlpreceiver@v1.73.0"
DELAY = 0.4                     # seconds per sync

pytestmark = [pytest.mark.manual, pytest.mark.busy]


@pytest.fixture
def receiver(tmp_path):
    """Its address, and the file with its output."""
    place, output = pathlib.Path(TOP, "build", "collector"), tmp_path / "output"
    shutil.copytree("test/clients/collector", place, dirs_exist_ok=True)
    (place / "go.mod").write_text("module collector\n")
    for command in (["get", RECEIVER], ["build", "-mod=mod", "-buildvcs=false"]):
        subprocess.run([shutil.which("go") or missing("go"), *command], cwd=place, check=True)
    address = "127.0.0.1:%d" % free_ports(1)[0]
    with output.open("w") as file, subprocess.Popen([place / "collector", address], stdout=file) as process:
        try:
            wait_until(output.read_text, "the receiver listens")
            yield address, output
        finally:
            process.kill()


def test_real_collector(program, receiver):
    address, output = receiver
    keys = [b"%0200d" % number for number in range(1000)]
    with Node(program, tracing_flags(address, 1000000)) as node:
        client = Client(node.endpoint)
        for key in [*keys, b"\xff"]:
            client.put(key, b"value")
        wait_until(lambda: node.metrics()["rusd_trace_spans_exported_total"] == 5 * (len(keys) + 1), "all spans are accepted")
    spans = [span for line in output.read_text().splitlines()[1:] for scope in json.loads(line)["resourceSpans"][0]["scopeSpans"] for span in scope["spans"]]
    assert {span["name"] for span in spans} == {"etcdserverpb.KV/Put", "put", "admission", "commit", "apply"}
    assert [span["attributes"][0]["value"]["stringValue"].encode() for span in spans if span["name"] == "put"] == [*keys, rb"\xff"]


class TracedPlane(ControlPlane):
    def launch(self, program, *flags):
        return super().launch(program, *flags, "--tracing-config-file=tracing.json", "--advertise-address=127.0.0.1")

    @staticmethod
    def headers(method):
        return {**ControlPlane.headers(method), **({"traceparent": traceparent(1)} if method == "POST" else {})}


@pytest.mark.skipif(os.geteuid() != 0, reason="a slow disk needs root")
def test_api_server(program, tmp_path):
    build()
    # The disk's filter stays with the thread that creates it.
    with (Collector() as collector, ThreadPoolExecutor(1) as thread, contextlib.closing(thread.submit(SlowDisk).result()) as disk,
          thread.submit(Node, program, tracing_flags(collector.address)).result() as node):
        (tmp_path / "tracing.json").write_text(json.dumps({"apiVersion": "apiserver.config.k8s.io/v1", "kind": "TracingConfiguration", "endpoint": collector.address}))
        with TracedPlane(["http://" + node.endpoint], str(tmp_path), is_controlled=False) as plane:
            disk.delay = DELAY
            plane.call("POST", "/api/v1/namespaces", {"metadata": {"name": "traced"}})
            disk.delay = 0
            chain = [collector.wait(1, "commit")["commit"]]
            wait_until(lambda: any(span.trace == 1 and span.message.parent_span_id.hex() == PARENT for span in collector.spans), "the API server exports")
    by_id = {span.message.span_id: span for span in collector.spans if span.trace == 1}
    while chain[-1].message.parent_span_id.hex() != PARENT:
        chain.append(by_id[chain[-1].message.parent_span_id])
    names = [(span.resource["service.name"], span.name) for span in chain]
    print(*zip(names, (span.seconds for span in chain)), sep="\n")
    assert names[:4] == [("etcd", "commit"), ("etcd", "txn"), ("etcd", "etcdserverpb.KV/Txn"), ("apiserver", "etcdserverpb.KV/Txn")]
    assert chain[1].attributes["success_first_key"] == "/test/namespaces/traced"
    assert chain[-1].seconds >= chain[0].seconds >= 0.9 * DELAY
