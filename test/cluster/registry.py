"""Members that find each other by the registry of another cluster (--discovery-endpoints), which is rusd's or etcd's.

test/cluster/registry.py
"""
from __future__ import annotations

import concurrent.futures
import contextlib
import socket

import grpc
import pytest

from certs import Authority
from node import Client, Node, Tls, check, wait_until, without

pytestmark = pytest.mark.slow

REGISTRY = b"/_etcd/registry/"


class Founder(Node):
    """A member that knows only the registry."""

    def __init__(self, program: str, name: str, token: str, endpoints: str, *more: str) -> None:
        super().__init__(program, ["--name", name, "--discovery-token", token, "--discovery-endpoints", endpoints, "--log-level", "info", *more], start=False)

    def argv(self) -> list[str]:
        return without(super().argv(), "--initial-cluster")


@pytest.fixture(params=["server", "etcd"])
def service(request):
    """The program that runs the registry."""
    return request.getfixturevalue(request.param)


def members_of(node: Node) -> list[tuple[str, int]]:
    with contextlib.closing(Client(node.endpoint)) as client:
        return sorted(client.members().items())


def test_find_each_other(program: str, service: str) -> None:
    """Three members found a cluster of size three.  Each has the id under which it is registered.  A fourth one is refused.  A member that starts
    again does not need the registry."""
    with contextlib.ExitStack() as stack:
        registry = stack.enter_context(Node(service))
        client = stack.enter_context(contextlib.closing(Client(registry.endpoint)))
        client.put(REGISTRY + b"t1/_config/size", b"3")
        closed = stack.enter_context(socket.socket())                   # no server runs at the first endpoint
        closed.bind(("127.0.0.1", 0))
        endpoints = "http://127.0.0.1:%d,%s" % (closed.getsockname()[1], registry.endpoint)
        founders = [stack.enter_context(Founder(program, "m%d" % i, "t1", endpoints)) for i in range(3)]
        for founder in founders[:2]:
            founder.launch()
            wait_until(lambda f=founder: f.logged("waiting for peers from discovery service"), "%s waits for the others" % founder.flags[1])
        founders[2].launch()
        for founder in founders:
            founder.wait_ready()
        found = members_of(founders[0])
        check([name for name, _ in found] == ["m0", "m1", "m2"], "members: %s" % found)
        entries = client.range(REGISTRY + b"t1/members/", REGISTRY + b"t1/members0").kvs
        check(sorted(int(e.key.rsplit(b"/", 1)[1], 16) for e in entries) == sorted(i for _, i in found), "the registry has other ids: %s" % entries)
        check({e.value.decode() for e in entries} == {"m%d=http://127.0.0.1:%d" % (i, f.peer) for i, f in enumerate(founders)}, "or other URLs: %s" % entries)
        late = stack.enter_context(Founder(program, "late", "t1", endpoints))
        refused(late, "discovery: cluster is full")
        registry.stop()
        founders[1].stop()
        founders[1].start()
        check(members_of(founders[1]) == found, "it is another cluster")


def refused(node: Node, text: str) -> None:
    node.launch()
    check(node.wait() != 0 and node.logged(text), "%r is not in the log: %s" % (text, node.log()[-3:]))


@pytest.mark.smoke
def test_bad_registries(program: str) -> None:
    """Registries that nobody has prepared."""
    with Node(program) as registry, contextlib.closing(Client(registry.endpoint)) as client:
        for size, text in ((None, "discovery: size key not found"), (b"0", "discovery: size key is bad"), (b"3x", "discovery: size key is bad")):
            if size:
                client.put(REGISTRY + b"bad/_config/size", size)
            with Founder(program, "m0", "bad", registry.endpoint) as node:
                refused(node, text)
        with Founder(program, "m0", "bad", registry.endpoint, "--initial-cluster-state=existing") as node:
            refused(node, "discovery URL should not be set when joining existing initial cluster")


def test_same_name(program: str) -> None:
    """A second member with the same name is refused, and does not spoil the registry.  If both come at the same time, no smaller cluster is
    founded."""
    with Node(program) as registry, contextlib.closing(Client(registry.endpoint)) as client:
        client.put(REGISTRY + b"t/_config/size", b"2")
        with Founder(program, "m0", "t", registry.endpoint) as first, Founder(program, "m1", "t", registry.endpoint) as other:
            first.launch()
            wait_until(lambda: first.logged("waiting for peers from discovery service"), "the first one waits")
            with Founder(program, "m0", "t", registry.endpoint) as second:
                refused(second, "discovery: another member has the same --name")
            other.launch()
            first.wait_ready()
            check([name for name, _ in members_of(first)] == ["m0", "m1"], "members: %s" % members_of(first))
        client.put(REGISTRY + b"u/_config/size", b"3")
        for member in (b"1", b"2"):
            client.put(REGISTRY + b"u/members/" + member, b"m0=http://127.0.0.1:" + member)
        with Founder(program, "m1", "u", registry.endpoint) as third:
            refused(third, "discovery: two members have the same --name")


def enable_users(client: Client) -> None:
    """From here on only root may use the registry."""
    client.call("Auth/UserAdd", client.message("AuthUserAddRequest", name="root", password="right"))
    client.call("Auth/RoleAdd", client.message("AuthRoleAddRequest", name="root"))
    client.call("Auth/UserGrantRole", client.message("AuthUserGrantRoleRequest", user="root", role="root"))
    client.call("Auth/AuthEnable", client.message("AuthEnableRequest"))


def test_users_later(program: str, service: str) -> None:
    """Users are added to the registry while members wait there."""
    with Node(service) as registry, contextlib.closing(Client(registry.endpoint)) as client:
        client.put(REGISTRY + b"t/_config/size", b"2")
        with contextlib.ExitStack() as stack:
            founders = [stack.enter_context(Founder(program, name, "t", registry.endpoint, "--discovery-user=root:right")) for name in ("m0", "m1")]
            founders[0].launch()
            wait_until(lambda: founders[0].logged("waiting for peers from discovery service"), "the first one waits")
            enable_users(client)
            wait_until(lambda: founders[0].logged("discovery request failed"), "it was refused once")
            founders[1].launch()
            for founder in founders:
                founder.wait_ready()


class Stranger(grpc.GenericRpcHandler):
    """A server that answers every request with bytes that are no message."""

    def service(self, handler_call_details: grpc.HandlerCallDetails) -> grpc.RpcMethodHandler:
        return grpc.unary_unary_rpc_method_handler(lambda request, context: b"\xff\xff")


def test_strange_server(program: str) -> None:
    """One of the endpoints is another kind of server.  The member logs that and tries the next endpoint."""
    server = grpc.server(concurrent.futures.ThreadPoolExecutor(1), handlers=[Stranger()])
    endpoint = "http://127.0.0.1:%d" % server.add_insecure_port("127.0.0.1:0")
    server.start()
    try:
        with Node(program) as registry, contextlib.closing(Client(registry.endpoint)) as client:
            client.put(REGISTRY + b"t/_config/size", b"1")
            with Founder(program, "m0", "t", endpoint + "," + registry.endpoint) as member:
                member.start()
                check(member.logged("not a valid etcd response"), "it tells why")
    finally:
        server.stop(None)


def test_rights(program: str) -> None:
    """The registry demands a certificate and a user with rights.  While the registry is down, a member waits for it."""
    with Node(program, start=False) as registry:
        authority = Authority(registry.directory, "authority")
        cert, key = authority.issue("server", ip="127.0.0.1")
        own_cert, own_key = authority.issue("member", ip="127.0.0.1")
        registry.tls = Tls(authority.cert, own_cert, own_key)
        registry.flags = ["--cert-file=" + cert, "--key-file=" + key, "--trusted-ca-file=" + authority.cert, "--client-cert-auth"]
        more = ["--discovery-insecure-transport=false", "--discovery-cacert=" + authority.cert, "--discovery-cert=" + own_cert, "--discovery-key=" + own_key,
                "--discovery-user=root"]
        registry.start()
        with contextlib.closing(Client(registry.endpoint, registry.tls)) as client:
            client.put(REGISTRY + b"t/_config/size", b"1")
            enable_users(client)
        registry.stop()
        with Founder(program, "m0", "t", registry.endpoint, *more, "--discovery-password=right") as member:
            member.launch()
            wait_until(lambda: member.logged("discovery request failed"), "it tells what it waits for")
            registry.start()
            member.wait_ready()
        more = ["--discovery-insecure-skip-tls-verify" if flag.startswith("--discovery-cacert=") else flag for flag in more]
        with Founder(program, "m1", "t", registry.endpoint, *more, "--discovery-password=wrong") as member:
            refused(member, "authentication failed, invalid user ID or password")
