"""No port serves a web page's requests, unless --cors lists its origin [front-1] [net-10].

test/cluster/origins.py
"""
import contextlib
import http.client
import json
import os
import shutil
import signal
import subprocess

import grpc
import pytest

from cluster import Cluster
from commands import check_config
from node import PATIENCE, Client, Node, Tls, free_ports, missing, wait_until
from witnesses import WitnessServer

pytestmark = pytest.mark.slow

FOREIGN = "https://other-site.example"
# Longer than an HTTP/2 window, so that the client is still sending when its headers have arrived.
PUT = '{"key": "YQ==", "value": "%s"}' % ("A" * 100000)
UPGRADE = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13", "Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ=="}


def request(port, target, origin, body=None, method=None, **headers):
    """Returns the status and Access-Control-Allow-Origin of a request over HTTP/1.1."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE)) as connection:
        connection.request(method or ("POST" if body else "GET"), target, body, headers | ({} if origin is None else {"Origin": origin}))
        response = connection.getresponse()
        return response.status, response.getheader("Access-Control-Allow-Origin")


def status_over_http2(url, origin, *options):
    protocol = "--http2" if url.startswith("https") else "--http2-prior-knowledge"
    done = subprocess.run([shutil.which("curl") or missing("curl"), "-s", "--noproxy", "*", protocol, "-o", "/dev/null", "-w", "%{http_version} %{http_code}",
                           "-H", "Origin: " + origin, *options, url], capture_output=True, text=True, timeout=PATIENCE)
    assert done.stdout.startswith("2 "), done
    return int(done.stdout[2:])


def grpc_code(endpoint, origin):
    with grpc.insecure_channel(endpoint) as channel:
        return channel.unary_unary("/etcdserverpb.KV/Put").future(b"\n\x01a", metadata=[("origin", origin)], timeout=PATIENCE).code()


def test_default(program):
    metrics, = free_ports(1)
    with Node(program, ["--listen-metrics-urls=http://127.0.0.1:%d" % metrics]) as node:
        for origin in (FOREIGN, "null", "", "http://127.0.0.1:1", "http://127.0.0.1", "http://%s.example" % node.endpoint, "file://" + node.endpoint):
            assert request(node.client, "/v3/kv/put", origin, PUT) == (403, None), origin
            assert request(node.client, "/v3/watch", origin, **UPGRADE) == (403, None), origin
            for port, page in ((node.client, "//version"), (node.peer, "/members"), (metrics, "/metrics")):
                assert request(port, page, origin) == (403, None), (origin, page)
        assert grpc_code("127.0.0.1:%d" % node.peer, FOREIGN) == grpc.StatusCode.PERMISSION_DENIED
        assert node.metrics()["etcd_debugging_mvcc_current_revision"] == 1
        assert request(node.client, "/v3/kv/put", None, PUT) == request(metrics, "/metrics", None) == (200, None)
        assert grpc_code(node.endpoint, FOREIGN) == grpc.StatusCode.OK
        # No page can send that content type without a preflight.
        assert request(node.client, "/etcdserverpb.KV/Put", FOREIGN, method="OPTIONS") == (403, None)

        odd = 'http://a"\\.example/\t\xff'
        for _ in range(150):
            assert request(node.client, "/version", odd)[0] == 403
        node.stop()
        logged = [json.loads(line)["origin"] for line in node.log() if '"origin":' in line]
        assert logged[0] == FOREIGN and logged[-1].startswith(odd[:-1]) and len(logged) < 150


def test_own_origin(program):
    """A library names the server as its origin, and so does a page after DNS rebinding."""
    with Node(program, ["--advertise-client-urls=http://Member.example:2379", "--host-whitelist=*,listed.example"]) as node:
        for host, status in (("127.0.0.1:1", 101), ("[::1]:1", 101), ("[::1]", 101), ("localhost:1", 101), ("member.example:1", 101), ("listed.example", 101),
                             ("rebound.example:1", 403), ("localhost.example:1", 403), ("127.0.0.1.example", 403), ("a" * 300, 403)):
            assert request(node.client, "/v3/watch", "http://" + host, Host=host, **UPGRADE) == (status, None), host
        assert request(node.client, "/version", "https://127.0.0.1", Host="127.0.0.1")[0] == 403


NAMED = "store.shop:2379"


def enable_auth(node):
    with contextlib.closing(Client(node.endpoint)) as client:
        client.call("Auth/UserAdd", client.message("AuthUserAddRequest", name="root", password="secret"))
        client.call("Auth/UserGrantRole", client.message("AuthUserGrantRoleRequest", user="root", role="root"))
        client.call("Auth/AuthEnable", client.message("AuthEnableRequest"))


def token_from(node):
    with contextlib.closing(Client(node.endpoint)) as client:
        client.log_in("root", "secret")
        return client.metadata[0][1]


def test_own_origin_with_token(program):
    """After DNS rebinding, a page has any name, but no token."""
    metrics, = free_ports(1)
    with Node(program, ["--bcrypt-cost=4", "--listen-metrics-urls=http://127.0.0.1:%d" % metrics]) as node:
        def statuses(origin="http://" + NAMED, **headers):
            return [request(node.client, target, origin, body, Host=NAMED, **more, **headers)[0]
                    for target, body, more in (("/v3/watch", None, UPGRADE), ("/v3/kv/put", PUT, {}), ("/metrics", None, {}))]
        refused = [403] * 3
        assert statuses(Authorization="abcdefghijklmnop.1") == refused
        enable_auth(node)
        token = token_from(node)
        assert statuses(Authorization=token) == statuses(**{"Grpc-Metadata-Token": token}) == [101, 200, 200]
        assert statuses(**{"Sec-WebSocket-Protocol": "Bearer, " + token}) == [101, 403, 403]
        assert statuses() == statuses(FOREIGN, Authorization=token) == refused
        for wrong in ("", "Bearer ", "abcdefghijklmnop." + token.split(".")[1], "abcdefghijklmnop.99999999"):
            assert statuses(Authorization=wrong) == refused, wrong
        assert request(node.client, "/v3/auth/authenticate", "http://" + NAMED, '{"name": "root", "password": "secret"}', Host=NAMED)[0] == 403
        for port, page in ((node.peer, "/members"), (metrics, "/metrics")):
            assert request(port, page, "http://" + NAMED, Host=NAMED, Authorization=token)[0] == 403
        with contextlib.closing(Client(node.endpoint)) as client:
            client.metadata = (("token", token),)
            client.call("Auth/AuthDisable", client.message("AuthDisableRequest"))
        assert statuses(Authorization=token) == refused


def test_token_that_a_follower_has_not_applied(program):
    with Cluster(program, 3, flags=["--bcrypt-cost=4"]) as cluster:
        cluster.start()
        leader = cluster.members[cluster.wait_leader()]
        follower = next(member for member in cluster.members.values() if member is not leader)
        enable_auth(leader)
        token_from(follower)
        applier, = follower.of_kind("applier")
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", follower.client, timeout=PATIENCE)) as connection:
            connection.request("GET", "/version")
            connection.getresponse().read()
            os.kill(applier, signal.SIGSTOP)
            try:
                connection.request("GET", "/v3/watch", None, UPGRADE | {"Host": NAMED, "Origin": "http://" + NAMED, "Authorization": token_from(leader)})
                follower.get("/version")
            finally:
                os.kill(applier, signal.SIGCONT)
            assert connection.getresponse().status == 101
            message = b'{"create_request": {"key": "YQ=="}}'
            connection.sock.sendall(bytes([0x81, 0x80 | len(message), 0, 0, 0, 0]) + message)
            assert b'"created":true' in connection.sock.recv(4096)


def test_listed(program):
    with Node(program, ["--cors=https://UI.example:443, http://localhost:3000,https://bare.example,null"]) as node:
        for origin in ("https://ui.example", "http://localhost:3000", "https://bare.example", "null"):
            assert request(node.client, "/v3/kv/put", origin, PUT) == (200, origin)
            assert request(node.client, "/v3/watch", origin, **UPGRADE)[0] == 101
            assert request(node.peer, "/version", origin) == (200, None)
        for origin in (FOREIGN, "http://ui.example", "https://ui.example:8443", "http://localhost", "https://ui.example.org", "*"):
            assert request(node.client, "/v3/kv/put", origin, PUT) == (403, None), origin
        for value in ("ui.example", "https://", "https://ui.example/", "https://*.example", "https://a.example,,null"):
            assert "SCHEME://HOST" in check_config(node.argv() + ["--cors=" + value]).stderr, value


@pytest.mark.parametrize("flags, line, expected", [(["--cors=*"], "", (200, "*")), ([], "cors: '*'", (200, "*")), ([], "cors:", (403, None))])
def test_wildcard_with_configuration_file(program, tmp_path, flags, line, expected):
    """etcd's sample file has an empty "cors"."""
    with Node(program, start=False) as node:
        (tmp_path / "config").write_text("data-dir: %s\nlisten-client-urls: http://%s\nlisten-peer-urls: http://127.0.0.1:%d\n%s\n" % (node.data, node.endpoint, node.peer, line))
        node.argv = lambda: [program, "--strict-security", "--config-file", str(tmp_path / "config"), *flags]
        node.start()
        assert request(node.client, "/v3/kv/put", FOREIGN, PUT) == expected


def test_http2_with_tls(program, authority):
    cert, key = authority.issue("server", ip="127.0.0.1")
    metrics = "https://127.0.0.1:%d" % free_ports(1)[0]
    with Node(program, ["--cert-file", cert, "--key-file", key, "--listen-metrics-urls=" + metrics, "--cors=https://ui.example"], tls=Tls(authority.cert)) as node:
        for server, rest in (("https://" + node.endpoint, ["/v3/kv/put", "-d", PUT]), (metrics, ["/metrics"])):
            for origin, status in ((FOREIGN, 403), ("null", 403), ("https://ui.example", 200), (server, 200)):
                assert status_over_http2(server + rest[0], origin, "--cacert", authority.cert, *rest[1:]) == status, (server, origin)


def test_before_startup(program):
    """The responder of a member that waits for the others."""
    with Cluster(program, 3, flags=["--initial-cluster-state=auto"]) as cluster:
        member = cluster.members["m1"]
        member.launch()

        def waits():
            with contextlib.suppress(OSError, http.client.HTTPException):
                return "waiting" in member.get("/conditions")[1]
        wait_until(waits, "the responder serves")
        assert request(member.client, "/livez", None)[0] == request(member.client, "/livez", "http://" + member.endpoint)[0] == 200
        assert request(member.client, "/livez", FOREIGN)[0] == request(member.peer, "/version", FOREIGN)[0] == 403


def test_witness(build, directory):
    with WitnessServer(build + "/rusd_witness", directory + "/witness") as witness:
        assert grpc_code(witness.endpoint, FOREIGN) == grpc.StatusCode.UNIMPLEMENTED
        # A web page can make a gRPC call only after a preflight.
        assert status_over_http2("http://" + witness.endpoint, FOREIGN, "-X", "OPTIONS") == 415
