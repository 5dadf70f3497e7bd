"""The sandbox: rusd_probe attempts forbidden actions on this test's own files, sockets and process.

rusd_probe (sandbox_probe.c) and rusd_witness must be in the server's directory.

test/cluster/sandbox.py
"""
from __future__ import annotations

import contextlib
import json
import os
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Iterator

import pytest

from certs import Authority
from cluster import Cluster
from node import PATIENCE, TOP, Client, Node, change_members, check, denials_under, error_of, free_ports, standing_still, wait_until
from otlp import Sink, tracing_flags
from proctypes import SUPPORT

ALWAYS = {"wake", "signal-self"}
NEVER = {"unprotect-root", "unprotect-pages", "discard-root", "discard-pages"}      # the mappings themselves forbid these
NEEDS_MSEAL = {"extend-area", "extend-latches"}
DIALS = {"list-data", "read-data", "read-key", "connect-ip", "connect-unix"}
ALLOWED = {"backend": set(), "incoming": {"read-data"}, "handshake": {"read-data", "connect-ip"},
           "outgoing": DIALS, "transfer": DIALS, "compare": DIALS, "witness-client": DIALS, "fence": DIALS,
           "witness-directory": {"list-data", "read-data"}, "startup": DIALS | {"write-data"}, "tracer": {"connect-ip", "connect-unix"}}
# Drops its capabilities and sets PR_SET_PTRACER_ANY, so that only the sandbox protects it.
TARGET = """import ctypes, sys
libc = ctypes.CDLL(None)
libc.capset((ctypes.c_uint32 * 2)(0x20080522, 0), (ctypes.c_uint32 * 6)())
libc.prctl(0x59616d61, ctypes.c_long(-1), 0, 0, 0)
print(flush=True)
sys.stdin.read()"""

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not SUPPORT["seccomp"], reason="no seccomp")]


class Filtered(Node):
    """A node under one of the outer filters of filtered.py."""
    machine = ""

    def argv(self) -> list[str]:
        outer = [sys.executable, os.path.join(TOP, "test/lib/filtered.py"), self.machine] if self.machine else []
        return outer + super().argv()


@contextlib.contextmanager
def targets(roles: Iterable[str]) -> Iterator[tuple[dict[str, str], list[str]]]:
    """Yields the environment for rusd_probe and the flags for peer TLS."""
    with (tempfile.TemporaryDirectory(prefix="rusd-sandbox.") as directory,
          socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as local, socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as loopback,
          subprocess.Popen([sys.executable, "-c", TARGET], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as target):
        local.bind(directory + "/socket")
        loopback.bind(("127.0.0.1", 0))
        target.stdout.readline()
        authority = Authority(directory, "ca")
        cert, key = authority.issue("member", ip="127.0.0.1")
        yield ({"PROBE_ROLES": " ".join(roles), "PROBE_DIRECTORY": directory, "PROBE_KEY": key, "PROBE_PID": str(target.pid),
                "PROBE_PORT": str(loopback.getsockname()[1])},
               ["--peer-cert-file=" + cert, "--peer-key-file=" + key, "--peer-trusted-ca-file=" + authority.cert, "--peer-client-cert-auth"])


def outcomes(node: Node, role: str) -> tuple[set[str], set[str]]:
    """Returns the actions that succeeded and those that failed."""
    node.tells("probe %s execute " % role, "a %s process runs the probe" % role)
    results = [words[2:] for words in map(str.split, node.log()) if words[:2] == ["probe", role] and len(words) == 4]
    return {action for action, error in results if error == "0"}, {action for action, error in results if error != "0"}


def check_role(node: Node, role: str, mseal: bool = SUPPORT["mseal"]) -> None:
    succeeded = outcomes(node, role)[0] - (set() if mseal else NEEDS_MSEAL)
    check(succeeded == ALLOWED[role] | ALWAYS, "%s can do: %s" % (role, sorted(succeeded)))


def announced(node: Node) -> dict[str, bool]:
    line, = [json.loads(line) for line in node.log() if '"msg":"sandbox is ' in line]
    return {name: line[name] for name in SUPPORT}


def filters_of(pid: int) -> int:
    with open("/proc/%d/status" % pid) as status:
        return int(status.read().split("Seccomp_filters:")[1].split()[0])


@pytest.mark.denials
@pytest.mark.parametrize("flags, machine", [pytest.param([], "", id="dedicated", marks=pytest.mark.dedicated), pytest.param(["--max-dedicated-backends=0"], "", id="pooled"),
                                            pytest.param([], "container", id="container"), pytest.param([], "gvisor", id="gvisor")])
def test_backend(program: str, flags: list[str], machine: str) -> None:
    """Every forbidden action fails.  In a container, seccomp alone confines the backend."""
    with targets(["backend"]) as (environment, _), Filtered(program + "_probe", flags, environment, start=False) as node:
        node.machine = machine
        node.start()
        support = {"seccomp": True, "landlock": False, "mseal": False} if machine else SUPPORT
        check(announced(node) == support, "announced: %s" % announced(node))
        check_role(node, "backend", support["mseal"])
        check(node.logged("sandbox denied a system call"), "denials are not logged")
        with contextlib.closing(Client(node.endpoint)) as client:
            client.put(b"key", b"value")
            check(client.range(b"key").kvs[0].value == b"value", "the backend does not serve after a denial")
        with socket.create_connection(("127.0.0.1", node.peer), PATIENCE) as connection:
            connection.sendall(b"GET /version HTTP/1.0\r\n\r\n")
            check(b" 200 " in connection.recv(4096), "a peer process cannot enter a second sandbox")


@pytest.mark.denials
@pytest.mark.parametrize("log_format", ["json", "console"])
def test_denials_are_found(program: str, log_format: str) -> None:
    """The harness finds denials in any log file."""
    with targets(["backend"]) as (environment, _), Node(program + "_probe", environment=environment, start=False) as node:
        node.flags = ["--log-outputs=%s/elsewhere" % node.directory, "--log-format=" + log_format]
        node.start()
        wait_until(lambda: any("/elsewhere: " in line for line in denials_under(node.directory)), "a denial is found")


@pytest.mark.denials
@pytest.mark.skipif(not SUPPORT["landlock"], reason="no Landlock")
def test_tracer(program: str) -> None:
    """It can read neither files nor the store's memory."""
    with targets(["tracer"]) as (environment, _), Sink() as sink, Node(program + "_probe", tracing_flags(sink.address), environment) as node:
        check_role(node, "tracer")
        with open("/proc/%d/maps" % node.of_kind("tracer")[0]) as maps:
            check(not {"/memfd:rusd", "/memfd:rusd-pages", "/memfd:rusd-wal"} & set(maps.read().split()), "the tracer maps shared memory")


@pytest.mark.smoke
def test_jwt(program: str, directory: str) -> None:
    """Making and reading a JWT needs no file."""
    with open(directory + "/secret", "w") as secret:
        secret.write("x" * 32)
    with Node(program, ["--auth-token=jwt,sign-method=HS256,priv-key=" + secret.name, "--bcrypt-cost=4"]) as node:
        first, second = Client(node.endpoint), Client(node.endpoint)
        first.call("Auth/UserAdd", first.message("AuthUserAddRequest", name="root", password="secret"))
        first.call("Auth/UserGrantRole", first.message("AuthUserGrantRoleRequest", user="root", role="root"))
        first.call("Auth/AuthEnable", first.message("AuthEnableRequest"))
        first.log_in("root", "secret")
        second.metadata = first.metadata
        second.put(b"key", b"value")
        check(not node.logged('"level":"error"'), "an error is logged")


def test_disabled(program: str) -> None:
    """The same actions succeed with --sandbox=false."""
    with targets(["backend"]) as (environment, _), Node(program + "_probe", ["--sandbox=false"], environment, start=False) as node:
        node.launch()
        node.tells("ready to serve client requests", "the node is ready")
        with socket.create_connection(("127.0.0.1", node.client)) as connection:
            connection.sendall(b"GET /health HTTP/1.0\r\n\r\n")
            succeeded, failed = outcomes(node, "backend")
        check(failed - {"trace"} == NEVER, "these fail: %s" % sorted(failed))
        check(node.logged("sandbox is disabled"), "no warning")
    if "trace" not in succeeded:
        pytest.skip("this machine forbids ptrace; all other actions succeeded")


def test_unsupported(program: str) -> None:
    """The node starts under a filter that forbids sandboxing."""
    with Filtered(program, start=False) as node:
        node.machine = "systemd"
        node.start()
        check(not any(announced(node).values()) and node.logged("sandbox is incomplete"), "announced: %s" % announced(node))


@pytest.mark.denials
def test_peers(program: str) -> None:
    """Peer processes have only the access that they need."""
    if not SUPPORT["landlock"]:
        pytest.skip("no Landlock")
    flags = ["--corrupt-check-time=1h", "--snapshot-catchup-entries=1", "--wal-segment-size=1MiB", "--max-request-bytes=100000",
             "--checkpoint-interval=1s", "--wal-keep-size=0"]
    with targets(ALLOWED) as (environment, tls), Cluster(program + "_probe", 3, flags=flags + tls, scheme="https") as cluster:
        first, second, late = cluster.members.values()
        for member in (first, second, late):
            member.environment = environment
        cluster.start([first, second])
        with contextlib.closing(Client(first.endpoint)) as client:
            oldest = [min(os.path.join(m.stored, "wal", name) for name in os.listdir(m.stored + "/wal")) for m in (first, second)]
            wait_until(lambda: not error_of(client.put, b"key", bytes(90000)) and not any(map(os.path.exists, oldest)),
                       "the first WAL segment is recycled", 2 * PATIENCE, every=0.05)
        cluster.start([late])
        for role in ("startup", "handshake", "incoming", "outgoing", "transfer", "compare"):
            check_role(late, role)


@pytest.mark.denials
@pytest.mark.parametrize("role", ["witness-client", "witness-directory"])
def test_witness(program: str, role: str) -> None:
    """The client of a witness server or directory is confined."""
    if not SUPPORT["landlock"]:
        pytest.skip("no Landlock")
    with targets([role, "fence"]) as (environment, _), Cluster(program + "_probe", 2) as cluster:
        url, votes = "http://127.0.0.1:%d" % free_ports(1)[0], cluster.directory + "/votes"
        first, second = cluster.members.values()
        first.environment = second.environment = environment
        with subprocess.Popen([program + "_witness", "--data-dir", votes, "--listen-client-urls", url], stderr=subprocess.DEVNULL) as server:
            try:
                wait_until(lambda: filters_of(server.pid) > filters_of(os.getpid()), "rusd_witness enters its sandbox")
                cluster.start()
                with contextlib.closing(Client(first.endpoint)) as client:
                    place = "witness+" + (url if role == "witness-client" else "file://" + votes)
                    change_members(client, "MemberAdd", client.message("MemberAddRequest", peerURLs=[place], isLearner=True))
                check_role(first, role)
                wait_until(lambda: os.listdir(votes), "the record is created")
                first.stop()
                with open(os.path.join(first.stored, "fence.1"), "w") as fence:
                    fence.write(place.removeprefix("witness+"))
                first.launch()
                check_role(first, "fence")
            finally:
                server.kill()


@pytest.mark.smoke
def test_descriptors(program: str) -> None:
    """No backend inherits a file."""
    def private_files(pid: int) -> list[str]:
        files = []
        for entry in os.scandir("/proc/%d/fd" % pid):
            with contextlib.suppress(FileNotFoundError):        # closed since it was listed
                files.append(os.readlink(entry.path))
        return [name for name in files if node.directory in name or "memfd" in name]

    with Node(program, start=False) as node, open(node.directory + "/leaked", "w") as leaked:
        node.flags = ["--log-outputs=" + node.logfile, "--audit-log=%s/audit" % node.directory, "--wal-dir=%s/wal" % node.directory,
                      "--max-dedicated-backends=8"]
        node.process = subprocess.Popen(node.argv(), pass_fds=[leaked.fileno()])
        node.wait_ready()
        for port in (node.client, node.peer):
            with socket.create_connection(("127.0.0.1", port)) as connection:
                connection.sendall(b"GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n")
                check(connection.recv(4096).startswith(b"HTTP/1.1 200"), "no response")
                pid = wait_until(lambda: node.titled("127.0.0.1:%d" % connection.getsockname()[1]), "the backend has its title")[0]
                check(not private_files(pid), "open: %s" % private_files(pid))
        pooled = wait_until(lambda: node.of_kind("pooled"), "a spare pooled backend starts")[0]
        wait_until(lambda: filters_of(pooled) > filters_of(node.pid), "it enters its sandbox")
        check(not private_files(pooled), "open: %s" % private_files(pooled))


def test_delegated(program: str) -> None:
    """Logs and process metrics work without file access."""
    with Node(program, start=False) as node, open(node.logfile, "a") as log:
        node.flags = ["--log-outputs=/dev/fd/%d" % log.fileno()]
        node.process = subprocess.Popen(node.argv(), pass_fds=[log.fileno()])
        node.tells("ready to serve client requests", "the server logs to an inherited descriptor")
        before = node.metrics()["process_cpu_seconds_total"]
        wait_until(lambda: node.metrics()["process_cpu_seconds_total"] > before + 0.1, "the collector takes new samples", 2 * PATIENCE)
        with standing_still(*node.of_kind("collector")):
            check(node.metrics()["process_resident_memory_bytes"] > 0, "no sample while the collector is stopped")
