"""The process of the metrics port has no data and no secrets [session-12], and responds like the client port.

test/cluster/relay.py
"""
from __future__ import annotations

import contextlib
import http.client
import os
import re
import resource
import shutil
import signal
import socket
import ssl
import subprocess
from pathlib import Path

import pytest

from filtered import stays_dumpable
from node import DEBIAN_PYTHON, PATIENCE, Client, Node, Tls, children_of, free_ports, missing, standing_still, state_of, wait_until
from rawclients import get, plain

pytestmark = pytest.mark.slow
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="needs root to look into the processes")

AS_NOBODY = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]
JWT_KEY = b"a-key-that-signs-all-tokens-here"


@pytest.fixture
def node(program, authority):
    cert, key = authority.issue("server", ip="127.0.0.1")
    ports = free_ports(2)
    Path(authority.path("jwt")).write_bytes(JWT_KEY)
    flags = ["--cert-file", cert, "--key-file", key, "--trusted-ca-file", authority.cert, "--client-cert-auth", "--client-crl-file", authority.revoke(),
             "--listen-metrics-urls=http://127.0.0.1:%d,https://127.0.0.1:%d" % tuple(ports), "--bcrypt-cost=4", "--enable-pprof",
             "--auth-token=jwt,sign-method=HS256,priv-key=" + authority.path("jwt")]
    environment = {"ETCD_ROOT_PASSWORD": "sesame", "AWS_SECRET_ACCESS_KEY": "the-key-of-the-bucket"}
    with Node(program, flags, environment, tls=Tls(authority.cert, *authority.issue("root"))) as started:
        started.open_port, started.secured_port = ports
        yield started


def connect(port, tls=None):
    if tls:
        return http.client.HTTPSConnection("127.0.0.1", port, timeout=PATIENCE, context=tls.context())
    return http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE)


def exchange(connection, method, target):
    connection.request(method, target)
    response = connection.getresponse()
    return response.status, [pair for pair in response.getheaders() if not re.match("Date|Access-Control", pair[0])], response.read()


def descriptors_of(pid):
    found = {}
    with contextlib.suppress(FileNotFoundError):
        for path in Path("/proc/%d/fd" % pid).iterdir():
            with contextlib.suppress(FileNotFoundError):
                found[int(path.name)] = os.readlink(path)
    return found


def holder_of(node, connection):
    """Returns the only child that has the other end of a connection."""
    ends = "0100007F:%04X 0100007F:%04X 01" % (connection.port, connection.sock.getsockname()[1])
    inode = next(line.split()[9] for line in Path("/proc/net/tcp").read_text().splitlines() if ends in line)
    pid, = [pid for pid in children_of(node.pid) if "socket:[%s]" % inode in descriptors_of(pid).values()]
    return pid


def private_memory_of(pid):
    spans = [(int(begin, 16), int(end, 16)) for begin, end in re.findall(r"^(\w+)-(\w+) rw-p", Path("/proc/%d/maps" % pid).read_text(), re.M)]
    with open("/proc/%d/mem" % pid, "rb", 0) as memory:
        return b"".join(os.pread(memory.fileno(), end - begin, begin) for begin, end in spans)


@needs_root
@pytest.mark.plain
def test_has_no_data_and_no_secrets(node):
    Client(node.endpoint, node.tls).put(b"secret", b"payroll")
    der = subprocess.run(["openssl", "ec", "-in", node.flags[node.flags.index("--key-file") + 1], "-outform", "DER"], capture_output=True, check=True).stdout
    secrets = {"TLS": der[7:39], "JWT": JWT_KEY, "hash": b"$2a$04$", "bucket": b"the-key-of-the-bucket"}

    def known_to(pid):
        memory = private_memory_of(pid)
        # OpenSSL keeps numbers in little-endian order.
        return {name for name, secret in secrets.items() if secret in memory or secret[::-1] in memory}

    assert known_to(node.pid) == secrets.keys()
    # The second pair of relays is forked by a postmaster that has mapped the data file, and has pooled backends.
    for port, tls in [(node.open_port, None), (node.secured_port, node.tls)] * 2:
        with contextlib.closing(connect(port, tls)) as connection:
            assert exchange(connection, "GET", "/metrics")[0] == 200
            pid = holder_of(node, connection)
            maps = Path("/proc/%d/maps" % pid).read_text().splitlines()
            assert not [line for line in maps if node.data in line or re.search(r"memfd:rusd(-pages|-wal)? ", line)]
            assert not [name for name in descriptors_of(pid).values() if node.data in name or "memfd" in name]
            assert known_to(pid) == ({"TLS"} if tls else set())
            assert "\nSeccomp:\t2" in Path("/proc/%d/status" % pid).read_text()
        os.kill(pid, signal.SIGKILL)
        wait_until(lambda pid=pid: state_of(pid) == "Z", "the relay ends")


@pytest.mark.pooled
def test_same_responses(node):
    queries = ["", "?verbose", "?serializable=true", "?serializable=no&serializable=true", "?exclude=NOSPACE", "?exclude=CORRUPT&exclude=NO%53PACE",
               "?exclude=data_corruption&verbose=0", "?verbose&exclude=serializable_read&exclude=linearizable_read&exclude=non_learner&other"]
    paths = ["/health", "/livez", "/readyz", "/readyz/data_corruption", "/livez/serializable_read", "/livez/other", "/conditions", "//health", "/debug/pprof/heap", "/"]
    client, direct, relayed = Client(node.endpoint, node.tls), connect(node.client, node.tls), connect(node.open_port)
    for alarm in (0, 1, 2):
        if alarm:
            client.call("Maintenance/Alarm", client.message("AlarmRequest", action=1, memberID=1, alarm=alarm))
        for method, target in [("GET", path + query) for path in paths for query in queries] + [(method, path) for method in ("HEAD", "PUT") for path in paths]:
            assert exchange(relayed, method, target) == exchange(direct, method, target), (method, target)
    assert exchange(relayed, "HEAD", "/metrics")[::2] == (200, b"")
    names = [re.findall(rb"^# TYPE .*", exchange(connection, "GET", "/metrics")[2], re.M) for connection in (direct, relayed)]
    assert names[0] == names[1] != []


@pytest.mark.parametrize("token_bytes", [0, 3000])
def test_http2(node, directory, token_bytes):
    """Many scrapes share a connection."""
    done = subprocess.run([shutil.which("curl") or missing("curl"), "-sSf", "--noproxy", "*", "--http2", "--parallel", "--cacert", node.tls.authority,
                           "--cert", node.tls.cert, "--key", node.tls.key, "-w", "%{http_version} ", "-o", directory + "/page#1",
                           *(["-H", "Authorization: Bearer " + "x" * token_bytes] if token_bytes else []),
                           "https://127.0.0.1:%d/metrics?[1-20]" % node.secured_port], capture_output=True, text=True, timeout=PATIENCE, check=True)
    assert done.stdout.split() == ["2"] * 20
    assert {page.read_text().count("# TYPE") for page in Path(directory).glob("page*")} == {node.get("/metrics")[1].count("# TYPE")}


def test_unusual_clients(node):
    """None of them delays a probe or a shutdown, or ends the relay."""
    with contextlib.ExitStack() as stack:
        def sending(data):
            one = stack.enter_context(socket.create_connection(("127.0.0.1", node.open_port), PATIENCE))
            one.sendall(data)
            return one
        for data in (b"GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n" * 20, b"GET /liv", b"\0\1\2\3", b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"):
            sending(data)
            sending(data).close()
        assert b" 413 " in sending(b"GET /livez HTTP/1.1\r\nHost: x\r\nContent-Length: 100000\r\n\r\n").recv(100)
        pipelined = sending(b"GET /livez HTTP/1.1\r\nHost: x\r\n\r\nGET /metrics HTTP/1.0\r\n\r\n")
        pipelined.shutdown(socket.SHUT_WR)
        text = pipelined.makefile("rb").read().decode()
        assert text.count("HTTP/1.1 200") == 2 and text.count("# TYPE") == node.get("/metrics")[1].count("# TYPE")
        assert plain(node.open_port, "/readyz")[0] == 200
        assert node.stop() == -signal.SIGTERM
    assert not node.logged("metrics relay") and not node.logged("did not finish in time")


@pytest.mark.parametrize("is_secured", [False, True])
def test_limit_on_open_files(node, is_secured):
    """A connection takes two descriptors.  Idle ones give way to probes, and one that is in use stays."""
    resource.prlimit(node.pid, resource.RLIMIT_NOFILE, (96, 96))
    for pid in node.of_kind("relay"):
        os.kill(pid, signal.SIGKILL)
        wait_until(lambda pid=pid: state_of(pid) == "Z", "the relay ends")
    scraper, *others = [connect(node.secured_port, node.tls) if is_secured else connect(node.open_port) for _ in range(55)]
    for other in others:
        assert exchange(other, "GET", "/livez")[0] == exchange(scraper, "GET", "/livez")[0] == 200
    assert others[0].sock.recv(1) == b""
    node.tells("raise the limit on open files", "the operator is told")


def test_revocation(node, authority):
    tls = Tls(authority.cert, *authority.issue("prometheus"))
    assert get(connect(node.secured_port, tls), "/livez")[0] == 200
    authority.revoke(tls.cert)
    with pytest.raises(OSError):
        get(connect(node.secured_port, tls), "/livez")
    assert get(connect(node.secured_port, node.tls), "/livez")[0] == 200


def test_half_finished_renewal(node, authority):
    """The relay gets a new CRL while the key is unusable, and a new certificate while the CRL is [tls-3]."""
    def presented():
        with contextlib.closing(connect(node.secured_port, node.tls)) as connection:
            assert exchange(connection, "GET", "/livez")[0] == 200
            return ssl.DER_cert_to_PEM_cert(connection.sock.getpeercert(True))

    cert, key, crl = [Path(node.flags[node.flags.index(flag) + 1]) for flag in ("--cert-file", "--key-file", "--client-crl-file")]
    new_cert, new_key = authority.issue("renewed", ip="127.0.0.1")
    scraper, earlier = Tls(authority.cert, *authority.issue("prometheus")), connect(node.secured_port, node.tls)
    assert get(connect(node.secured_port, scraper), "/livez")[0] == exchange(earlier, "GET", "/livez")[0] == 200
    os.rename(new_key, key)
    authority.revoke(scraper.cert)
    for is_finished in (False, True):
        if is_finished:
            crl.write_text("garbage")
            os.rename(new_cert, cert)
        assert presented() == cert.read_text()
        with pytest.raises(OSError):
            get(connect(node.secured_port, scraper), "/livez")
        assert exchange(earlier, "GET", "/metrics")[0] == 200
    assert not node.logged("metrics relay")


def test_failures(node):
    """A stopped relay is replaced without losing the probe that waits.  A connection ends with its backend."""
    stopped = node.of_kind("relay")
    with standing_still(*stopped):
        wait_until(lambda: all(state_of(pid) == "T" for pid in stopped), "the relays stop")
        connection = connect(node.open_port)
        assert exchange(connection, "GET", "/livez")[0] == 200 and node.logged("relay is stalled")
    os.kill(node.of_kind("applier")[0], signal.SIGKILL)
    assert connection.sock.recv(1) == b""
    assert plain(node.open_port, "/livez")[0] == 200


@needs_root
@pytest.mark.plain
def test_no_core_dumps(program):
    """/proc gives the files of a process to root's group if it is not dumpable, which every kind of core_pattern respects."""
    class Unprivileged(Node):
        def argv(self):
            os.chmod(self.directory, 0o777)
            return [*AS_NOBODY, *super().argv()]

    if stays_dumpable():
        pytest.skip("needs CAP_SYS_PTRACE")
    with Unprivileged(program, ["--listen-metrics-urls=http://127.0.0.1:%d" % free_ports(1)[0]]) as node:
        for pid in [node.pid, *(pid for pid, kind in node.processes().items() if kind != "backend")]:
            assert (os.stat("/proc/%d" % pid).st_gid, os.stat("/proc/%d/mem" % pid).st_gid) == (65534, 0)
        # The server's own uses of /proc must survive that.
        assert not node.logged("/proc is not mounted")
        for name in ("open_fds", "resident_memory_bytes", "cpu_seconds_total"):
            wait_until(lambda name=name: node.metrics()["process_" + name] > 0, "the collector samples " + name)


@needs_root
@pytest.mark.plain
def test_unprivileged_tests_see_descriptors(program):
    """The router depends on that, and a run as root would not notice its loss."""
    script = "import node, os, sys\nwith node.Node(sys.argv[1], ports=list(map(int, sys.argv[2:]))) as one: print(os.readlink('/proc/%d/fd/0' % one.pid))"
    done = subprocess.run([*AS_NOBODY, DEBIAN_PYTHON, "-c", script, program, *map(str, free_ports(2))], cwd="test/lib",
                          env={"PATH": os.defpath, "TMPDIR": os.environ["TMPDIR"], "RUSD_WAL_SEGMENT_SIZE": "4MiB"}, capture_output=True, text=True, check=False)
    assert done.stdout == "/dev/null\n", done.stderr
