"""A trace collector on loopback, which decodes with the OpenTelemetry project's own definitions.

They come from the PyPI package opentelemetry-proto, which is in test/requirements.txt.

test/lib/otlp.py
"""
from __future__ import annotations

import importlib
from concurrent.futures import ThreadPoolExecutor
from typing import Any, NamedTuple

import grpc

from node import free_ports, missing, wait_until

SERVICE = "opentelemetry.proto.collector.trace.v1.TraceService"
PARENT = "00f067aa0ba902b7"
SERVER = 2                      # a span's kind


def tracing_flags(address: str, rate: int = 0) -> list[str]:
    return ["--enable-distributed-tracing", "--distributed-tracing-address=" + address, "--distributed-tracing-sampling-rate=%d" % rate]


def traceparent(trace: int) -> str:
    return "00-%032x-%s-01" % (trace, PARENT)


def values(attributes: Any) -> dict[str, Any]:
    return {pair.key: getattr(pair.value, pair.value.WhichOneof("value")) for pair in attributes}


class Span(NamedTuple):
    name: str
    trace: int
    scope: str
    resource: dict[str, Any]
    attributes: dict[str, Any]
    message: Any

    @property
    def seconds(self) -> float:
        return (self.message.end_time_unix_nano - self.message.start_time_unix_nano) / 1e9


class Sink:
    """Accepts every request without decoding it."""

    def __init__(self, address: str | None = None, credentials: Any = None) -> None:
        self.address = address or "127.0.0.1:%d" % free_ports(1)[0]
        self.credentials = credentials

    def __enter__(self) -> Any:
        handler = grpc.unary_unary_rpc_method_handler(lambda request, context: self.export(request, context))
        self.server = grpc.server(ThreadPoolExecutor(1), [grpc.method_handlers_generic_handler(SERVICE, {"Export": handler})])
        if self.credentials is None:
            self.server.add_insecure_port(self.address)
        else:
            self.server.add_secure_port(self.address, self.credentials)
        self.server.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.server.stop(None).wait()

    def export(self, request: bytes, context: Any) -> bytes:
        return b""


class Collector(Sink):
    def __init__(self, address: str | None = None, credentials: Any = None) -> None:
        super().__init__(address, credentials)
        try:
            self.types = importlib.import_module("opentelemetry.proto.collector.trace.v1.trace_service_pb2")
        except ModuleNotFoundError:
            missing("opentelemetry-proto (make venv)")
        self.spans: list[Span] = []
        self.received = b""
        self.headers: dict[str, str | bytes] = {}

    def export(self, request: bytes, context: Any) -> bytes:
        self.received += request
        self.headers = dict(context.invocation_metadata())
        self.spans += [Span(span.name, int.from_bytes(span.trace_id, "big"), scope.scope.name, values(part.resource.attributes), values(span.attributes), span)
                       for part in self.types.ExportTraceServiceRequest.FromString(request).resource_spans
                       for scope in part.scope_spans for span in scope.spans]
        return b""

    def wait(self, trace: int, name: str | None = None) -> dict[str, Span]:
        """Waits for the named span, or that of a call.  Returns the trace's spans by name."""
        wait_until(lambda: any(span.trace == trace and (span.name == name if name else span.message.kind == SERVER) for span in self.spans),
                   "trace %x is exported" % trace)
        return {span.name: span for span in self.spans if span.trace == trace}
