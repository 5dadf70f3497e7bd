"""A gRPC proxy for Range and Txn, with which a test acts at an exact point of a client's run.

test/lib/interceptor.py
"""
from __future__ import annotations

import concurrent.futures
import threading
from collections.abc import Callable, Iterator
from typing import Any

import grpc

from node import Client, free_ports

# Gets the number of the call within its method, from 1, and a function that forwards it.  Returns the response.
Hook = Callable[[int, Callable[[], Any]], Any]


class Injected(grpc.RpcError):
    """A hook raises this to fail a call."""

    def __init__(self, name: str, text: str = "injected failure") -> None:
        self.name, self.text = name, text

    def code(self) -> grpc.StatusCode:
        return grpc.StatusCode[self.name]

    def details(self) -> str:
        return self.text


class Passthrough(grpc.GenericRpcHandler):
    """Forwards any call, unary or streaming, without decoding it."""

    def __init__(self, upstream: Client) -> None:
        self.upstream = upstream

    def service(self, details: grpc.HandlerCallDetails) -> grpc.RpcMethodHandler:
        def serve(requests: Iterator[bytes], context: grpc.ServicerContext) -> Iterator[bytes]:
            call = self.upstream.channel.stream_stream(details.method)(until_cancelled(requests))
            if not context.add_callback(call.cancel):
                call.cancel()
            try:
                yield from call
            except grpc.RpcError as error:
                context.abort(error.code(), error.details())
        return grpc.stream_stream_rpc_method_handler(serve)


def until_cancelled(requests: Iterator[bytes]) -> Iterator[bytes]:
    try:
        yield from requests
    except grpc.RpcError:
        return


class Interceptor:
    """Other methods are unimplemented, unless forwards_all is set.  Hooks run one at a time."""

    def __init__(self, upstream: Client, forwards_all: bool = False, **hooks: Hook) -> None:
        self.upstream, self.hooks = upstream, hooks
        self.calls: list[str] = []
        self.errors: list[Exception] = []
        self.endpoint = "127.0.0.1:%d" % free_ports(1)[0]
        self.pool = concurrent.futures.ThreadPoolExecutor(8 if forwards_all else 1)
        self.lock = threading.Lock()
        handlers = grpc.method_handlers_generic_handler("etcdserverpb.KV", {name: self.handler(name) for name in ("Range", "Txn")})
        self.server = grpc.server(self.pool, [handlers, Passthrough(upstream)] if forwards_all else [handlers])
        self.server.add_insecure_port(self.endpoint)

    def __enter__(self) -> Interceptor:
        self.server.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.server.stop(None).wait()
        self.pool.shutdown()
        if self.errors:
            raise self.errors[0]

    def handler(self, name: str) -> grpc.RpcMethodHandler:
        def serve(request: Any, context: grpc.ServicerContext) -> Any:
            def forward() -> Any:
                return self.upstream.call("KV/" + name, request)
            try:
                with self.lock:
                    self.calls.append(name)
                    return self.hooks[name](self.calls.count(name), forward) if name in self.hooks else forward()
            except grpc.RpcError as error:
                return context.abort(error.code(), error.details())
            except Exception as error:
                self.errors.append(error)
                return context.abort(grpc.StatusCode.ABORTED, "the hook has failed")
        return grpc.unary_unary_rpc_method_handler(serve, self.upstream.message(name + "Request").FromString, lambda response: response.SerializeToString())


def before(wanted: int, action: Callable[[], object]) -> Hook:
    """Returns a hook that acts before it forwards the call with this number."""
    def hook(number: int, forward: Callable[[], Any]) -> Any:
        if number == wanted:
            action()
        return forward()
    return hook
