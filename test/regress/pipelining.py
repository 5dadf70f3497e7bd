"""Commands that need a call per item do not wait for each response before they send the next call.

test/regress/pipelining.py
"""
import contextlib
import json
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest

from node import PATIENCE, Client, Node, check, free_ports

pytestmark = pytest.mark.smoke

ITEMS = 8
CREATE = 1      # Compare.target


class Relay(grpc.GenericRpcHandler):
    """Forwards unary calls to the node, but those of one method only once ITEMS of them are in flight."""

    def __init__(self, node):
        self.client, self.method = Client(node.endpoint), None
        self.barrier = threading.Barrier(ITEMS, timeout=PATIENCE)
        self.expired = None         # a token that the next calls of the method are refused for

    def service(self, details):
        metadata = [(key, value) for key, value in details.invocation_metadata if key == "token"]

        def forward(request, context):
            if details.method.endswith("/%s" % self.method):
                self.expired = metadata if self.expired == "first" else self.expired
                self.barrier.wait()
                if metadata == self.expired:
                    context.abort(grpc.StatusCode.UNAUTHENTICATED, "etcdserver: invalid auth token")
            try:
                return self.client.channel.unary_unary(details.method)(request, timeout=PATIENCE, metadata=metadata)
            except grpc.RpcError as error:
                return context.abort(error.code(), error.details())
        return grpc.unary_unary_rpc_method_handler(forward)


@pytest.fixture
def relay(server, ctl):
    endpoint = "127.0.0.1:%d" % free_ports(1)[0]
    with Node(server, ["--advertise-client-urls=http://" + endpoint, "--bcrypt-cost=4"]) as node, contextlib.ExitStack() as stack:
        relay = Relay(node)
        relay.client.members()
        relay.run = lambda *words: subprocess.run([ctl, "--endpoints", endpoint, "--command-timeout=%ds" % PATIENCE, *words],
                                                  capture_output=True, text=True)
        listener = grpc.server(stack.enter_context(ThreadPoolExecutor(2 * ITEMS)), [relay])
        listener.add_insecure_port(endpoint)
        listener.start()
        stack.callback(listener.stop, None)
        stack.callback(relay.barrier.abort)
        yield relay


def test_locks(relay):
    client = relay.client
    for lease in range(1, ITEMS + 1):
        key = b"job/%x" % lease
        client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", ID=lease, TTL=10000 * lease))
        client.call("KV/Txn", client.message("TxnRequest", compare=[{"target": CREATE, "key": key, "create_revision": 0}],
                                             success=[{"request_put": {"key": key, "lease": lease}}]))
    relay.method = "LeaseTimeToLive"
    done = relay.run("locks", "-w", "json")
    assert (done.returncode, done.stderr) == (0, "")
    assert [round(row["ttl"] / 10000) for row in json.loads(done.stdout)["locks"]] == list(range(1, ITEMS + 1))


def test_roles_with_an_expired_token(relay):
    client, roles = relay.client, ["role%d" % i for i in range(ITEMS - 1)] + ["root"]
    client.call("Auth/UserAdd", client.message("AuthUserAddRequest", name="root", password="secret"))
    for role in roles:
        client.call("Auth/RoleAdd", client.message("AuthRoleAddRequest", name=role))
        client.call("Auth/UserGrantRole", client.message("AuthUserGrantRoleRequest", user="root", role=role))
    client.call("Auth/AuthEnable", client.message("AuthEnableRequest"))
    relay.method, relay.expired = "RoleGet", "first"
    done = relay.run("--user=root:secret", "user", "get", "root", "--detail")
    assert (done.returncode, done.stderr) == (0, "")
    assert [line[5:] for line in done.stdout.splitlines() if line.startswith("Role ")] == roles


@pytest.mark.parametrize("command", ["Cancel", "Terminate"])
def test_ending(relay, command):
    relay.method = command
    done = relay.run(command.lower(), *["bad%d" % i for i in range(ITEMS)])
    check(done.returncode == 1 and done.stderr.count("this is not the id of") == ITEMS, done.stderr)
