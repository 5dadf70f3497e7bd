"""TLS for clients and for members: which certificates are accepted, and what the log says of others; resumed sessions; files that change under load; which
processes have the key.

With --server .../etcd the same is asked of etcd, but for what only rusd has and what the log says.

test/cluster/tls.py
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
import struct
import subprocess
import threading

import pytest

from certs import GUIDE, RSA, Authority
from cluster import Cluster, Member
from handshakes import ask, has_any, join_files, refusal, replace, serial_of, serial_shown
from node import DEDICATED, PATIENCE, SLOW_DISK, Client, Node, Tls, change_members, check, error_of, free_ports, wait_until

pytestmark = [pytest.mark.smoke, pytest.mark.pooled]
only_rusd = pytest.mark.skipif("not is_rusd(config.option.server or 'rusd')", reason="only for rusd")

SILENT = 5000                   # connections of one client


class Files:
    """An authority, certificates of all kinds, and another authority that nobody trusts."""

    def __init__(self, directory: str) -> None:
        self.directory = directory
        os.mkdir(os.path.join(self.directory, "other"))
        self.authority = Authority(self.directory, "authority")
        self.stranger = Authority(os.path.join(self.directory, "other"), "other-authority")
        self.server = self.authority.issue("server", ip="127.0.0.1", dns="localhost")
        self.client = self.authority.issue("client", dns="client.example")
        self.revoked = self.authority.issue("revoked", dns="client.example")
        self.crl = self.authority.revoke(self.revoked[0])

    def flags(self, auth: bool = True, crl: bool = True) -> list[str]:
        return ["--cert-file", self.server[0], "--key-file", self.server[1]] + \
            (["--trusted-ca-file", self.authority.cert, "--client-cert-auth"] if auth else []) + \
            (["--client-crl-file", self.crl] if auth and crl else [])

    def tls(self, pair: tuple[str, str] | None = None) -> Tls:
        return Tls(self.authority.cert, *(pair or (None, None)))


@pytest.fixture
def files(directory):
    return Files(directory)


def is_rusd(program: str) -> bool:
    return os.path.basename(program) == "rusd"


def told(server: Node, text: str, place: str = "client") -> None:
    """Waits until the log has a refusal with that reason."""
    if is_rusd(server.program):
        wait_until(lambda: any("rejected connection on %s endpoint" % place in line and text in line for line in server.log()),
                   "the log tells of: %s" % text)


# ---- who is let in ----

def test_matrix(program: str, files: Files) -> None:
    expired = files.authority.issue("expired", seconds=-60)
    for_servers = files.authority.issue("for-servers", use="serverAuth")
    strange = files.stranger.issue("client")
    with Node(program, files.flags(), tls=files.tls(files.client)) as server:
        port = server.client
        check(refusal(port, files.tls(files.client).context()) is None, "a good certificate is refused")
        for name, tls, reason in (
                ("none", files.tls(), "peer did not return a certificate"),
                ("of an unknown authority", files.tls(strange), "certificate CN=client: unable to get local issuer certificate"),
                ("that has expired", files.tls(expired), "certificate CN=expired: certificate has expired"),
                ("that is revoked", files.tls(files.revoked), "certificate CN=revoked: certificate revoked"),
                ("for servers only", files.tls(for_servers), "certificate CN=for-servers: unsuitable certificate purpose")):
            check(refusal(port, tls.context()) is not None, "a certificate %s is taken" % name)
            told(server, reason)
        check(refusal(port, Tls(files.stranger.cert, *files.client).context()) is not None, "the server's certificate is of another authority")
        told(server, "alert unknown ca")
        check(refusal(port, files.tls(files.client).context(), host="elsewhere.example") is not None, "the server is somebody else")
        context = files.tls(files.client).context()
        context.set_alpn_protocols(["spdy/1"])
        check(refusal(port, context) is not None, "a protocol that nobody speaks is agreed on")
        told(server, "no application protocol")
        with socket.create_connection(("127.0.0.1", port), PATIENCE) as plain:
            plain.sendall(b"GET /version HTTP/1.1\r\nHost: x\r\n\r\n")
            with contextlib.suppress(ConnectionResetError):     # by a version of OpenSSL that leaves a part of the text unread
                check(b"etcdserver" not in plain.recv(1000), "plain text is answered at an https URL")      # [tls-4]
        told(server, "http request")
        check(refusal(port, files.tls(files.client).context()) is None, "a good certificate is refused at the end")


def test_protocols(program: str, files: Files) -> None:
    """ALPN, and gRPC and HTTP/1.1 at one port (HTTP-1)."""
    with Node(program, files.flags(), tls=files.tls(files.client)) as server:
        for offered, chosen in ((["h2", "http/1.1"], "h2"), (["http/1.1", "h2"], "h2"), (["http/1.1"], "http/1.1"), ([], None)):
            context = files.tls(files.client).context()
            if offered:
                context.set_alpn_protocols(offered)
            with socket.create_connection(("127.0.0.1", server.client), PATIENCE) as plain, \
                    context.wrap_socket(plain, server_hostname="localhost") as s:
                found = s.selected_alpn_protocol()
                check(found == chosen or (found is None and not is_rusd(program) and chosen == "http/1.1"), "of %s is chosen %s" % (offered, found))
        for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
            context = files.tls(files.client).context()
            context.minimum_version = context.maximum_version = version
            check(refusal(server.client, context) is None, "%s is refused" % version)
        client = Client(server.endpoint, files.tls(files.client))
        value = os.urandom(1000000)                 # many records each way
        for i in range(5):
            client.put(b"k%d" % i, value)
        answer = client.range(b"k", b"l")
        check([kv.value for kv in answer.kvs] == [value] * 5, "5 MB come back as they were")
        client.close()


def test_versions(program: str, files: Files) -> None:
    with Node(program, files.flags() + ["--tls-min-version=TLS1.3"], tls=files.tls(files.client)) as server:
        context = files.tls(files.client).context()
        context.maximum_version = ssl.TLSVersion.TLSv1_2
        check(refusal(server.client, context) is not None, "TLS 1.2 is spoken")
        told(server, "unsupported protocol")
    # OpenSSL does not have the first suite.  The third one has its older name, which Go accepts too.
    flags = ["--tls-max-version=TLS1.2", "--cipher-suites=TLS_RSA_WITH_RC4_128_SHA,TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305"]
    with Node(program, files.flags() + flags, tls=files.tls(files.client)) as server:
        context = files.tls(files.client).context()
        check(refusal(server.client, context) is None, "TLS 1.2 is refused")
        context.set_ciphers("ECDHE-ECDSA-AES256-GCM-SHA384")
        check(refusal(server.client, context) is not None, "a cipher suite that is not on the list is spoken")
        told(server, "no shared cipher")
        check(not is_rusd(program) or server.logged('"missing":"TLS_RSA_WITH_RC4_128_SHA"'), "nobody is told of a cipher suite that OpenSSL lacks")


def test_host_names(program: str, files: Files) -> None:
    other = files.authority.issue("other", dns="other.example")
    nameless = files.authority.issue("client.example")
    with Node(program, files.flags() + ["--client-cert-allowed-hostname=a.example,client.example"], tls=files.tls(files.client)) as server:
        check(refusal(server.client, files.tls(files.client).context()) is None, "the host name is on the list")
        for pair, name in ((other, "other"), (nameless, "client.example")):
            check(refusal(server.client, files.tls(pair).context()) is not None, "%s has no host name of the list" % name)
            told(server, "certificate CN=%s: none of the certificate's host names is allowed" % name)


def test_renewed_authority(program: str, files: Files) -> None:
    """The trusted file has two authorities of the same name: an old one and its successor.  Clients of both are let in, among them rusdctl, with
    certificates as guides make them."""
    os.mkdir(os.path.join(files.directory, "new"))
    new = Authority(os.path.join(files.directory, "new"), files.authority.name)
    both = os.path.join(files.directory, "both.crt")
    join_files(both, files.authority.cert, new.cert)
    pairs = [authority.issue("app", ip="127.0.0.1", dns="localhost", purposes=GUIDE, keys=RSA) for authority in (files.authority, new)]
    shown = new.issue("server", ip="127.0.0.1", dns="localhost")
    with Node(program, ["--cert-file", shown[0], "--key-file", shown[1], "--trusted-ca-file", both], tls=Tls(new.cert, *pairs[0])) as server:
        for cert, key in pairs:
            check(refusal(server.client, Tls(new.cert, cert, key).context()) is None, "%s is refused" % cert)
            if is_rusd(program):
                done = subprocess.run([os.path.join(os.path.dirname(program), "rusdctl"), "--endpoints", server.endpoint, "--cacert", both,
                                       "--cert", cert, "--key", key, "put", "a", "b"], capture_output=True, text=True)
                check(done.stdout == "OK\n", "rusdctl with %s: %s" % (cert, done.stderr))
        check(refusal(server.client, Tls(new.cert, *files.stranger.issue("client")).context()) is not None, "a stranger is let in")


@only_rusd
def test_lists_of_nobody(program: str, files: Files) -> None:
    """A restriction without effect is reported and fails no probe.  With --strict-security it prevents startup."""
    own = ["--cert-file", files.server[0], "--key-file", files.server[1]]
    for flags, tls, name in ((own + ["--client-cert-allowed-hostname", "client.example"], files.tls(), "--client-cert-allowed-hostname"),
                             (files.flags(), None, "--client-cert-auth"),
                             (["--peer-auto-tls", "--peer-trusted-ca-file", files.authority.cert], None, "--peer-trusted-ca-file")):
        with Node(program, flags, tls=tls) as server:
            server.tells(name + " cannot take effect", "the log does not name the setting")
            assert server.metrics()['rusd_condition{condition="security-setting-ignored"}'] == 1
            assert "a security setting has no effect" in server.get("/conditions")[1]
            assert [server.get(path)[0] for path in ("/health", "/readyz", "/livez")] == [200] * 3
            ctl = [os.path.join(os.path.dirname(program), "rusdctl"), "--endpoints", server.endpoint, *(["--cacert", files.authority.cert] if tls else [])]
            table = subprocess.check_output([*ctl, "endpoint", "status", "-w", "table"], text=True)
            assert " ok |" in table and "a security setting has no effect" in table
            subprocess.run([*ctl, "endpoint", "health"], check=True)
        with Node(program, flags + ["--strict-security"], start=False, tls=tls) as server:
            server.launch()
            server.tells(name + " cannot take effect", "the log does not name the setting")
            check(server.wait() == 1, "a node starts with %s" % flags)


def test_side_by_side(program: str, files: Files) -> None:
    """http and https are served at two ports, and at one."""
    second, third = free_ports(2)
    with Node(program, files.flags(), start=False, tls=files.tls(files.client)) as server:
        first = server.client
        urls = "https://127.0.0.1:%d,http://127.0.0.1:%d,http://127.0.0.1:%d,https://127.0.0.1:%d" % (first, second, third, third)
        server.flags += ["--listen-client-urls=" + urls]
        server.start()
        for port in (first, third):
            check(refusal(port, files.tls(files.client).context()) is None, "TLS at port %d" % port)
            check(refusal(port, files.tls().context()) is not None, "without a certificate at port %d" % port)
        for port in (second, third):
            c = http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE)
            c.request("GET", "/version")
            check(c.getresponse().status == 200, "plain text at port %d" % port)
            c.close()


@only_rusd
@pytest.mark.alone
def test_plain_url_needs_a_login(program: str, files: Files) -> None:
    """--client-cert-auth closes a plain URL that other hosts can reach, but none that is local.  A CA file alone closes none."""
    no_user = ("INVALID_ARGUMENT", "etcdserver: user name is empty")
    local, = free_ports(1)
    path = os.path.join(files.directory, "socket")
    with Node(program, files.flags() + ["--bcrypt-cost=4"], start=False) as server:
        server.flags += ["--listen-client-urls=http://0.0.0.0:%d,https://0.0.0.0:%d,http://127.0.0.1:%d,unix://%s" % (server.client, server.client, local, path)]
        server.start()
        assert server.metrics()['rusd_condition{condition="security-setting-ignored"}'] == 1
        assert [server.get(page)[0] for page in ("/health", "/readyz", "/livez", "/version")] == [200] * 4
        with contextlib.closing(Client(server.endpoint, files.tls(files.client))) as admin, contextlib.closing(Client(server.endpoint)) as plain:
            admin.put(b"key", b"secret")
            for endpoint in ("127.0.0.1:%d" % local, "unix://" + path):
                with contextlib.closing(Client(endpoint)) as neighbour:
                    assert neighbour.range(b"key").count == 1
            for method, name, fields in (("KV/Range", "Range", {"key": b"key"}), ("KV/Put", "Put", {"key": b"key"}), ("Lease/LeaseGrant", "LeaseGrant", {"TTL": 60}),
                                         ("Cluster/MemberList", "MemberList", {}), ("Maintenance/Status", "Status", {}),
                                         ("Auth/UserAdd", "AuthUserAdd", {"name": "root", "password": "mine"})):
                assert error_of(plain.call, method, plain.message(name + "Request", **fields)) == no_user, method
            assert error_of(next, plain.stream("Maintenance/Snapshot", plain.message("SnapshotRequest"))) == no_user
            watch = plain.message("WatchRequest", create_request={"key": b"key", "start_revision": 1})
            send, responses = plain.duplex("Watch/Watch")
            send(watch)
            assert no_user[1] in next(responses).cancel_reason
            send(None)
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", server.client, timeout=PATIENCE)) as json:
                json.request("POST", "/v3/kv/range", '{"key": "a2V5"}')
                assert no_user[1] in json.getresponse().read().decode()

            admin.call("Auth/UserAdd", admin.message("AuthUserAddRequest", name="root", password="right"))
            admin.call("Auth/UserGrantRole", admin.message("AuthUserGrantRoleRequest", user="root", role="root"))
            admin.call("Auth/AuthEnable", admin.message("AuthEnableRequest"))
            assert error_of(plain.range, b"key") == no_user
            plain.log_in("root", "right")
            send, responses = plain.duplex("Watch/Watch")
            send(watch)
            assert next(responses).created and next(responses).events[0].kv.value == b"secret"
            plain.call("Auth/AuthDisable", plain.message("AuthDisableRequest"))
            admin.put(b"key", b"later")
            assert error_of(next, responses)[0] == "UNAVAILABLE" and error_of(plain.range, b"key") == no_user
            send(None)
        server.stop()
        server.flags.remove("--client-cert-auth")
        server.start()
        with contextlib.closing(Client(server.endpoint)) as plain:
            assert plain.range(b"key").count == 1


def test_automatic(program: str) -> None:
    anybody = Tls()
    with Node(program, ["--auto-tls"], tls=anybody) as server:
        def shown() -> bytes | None:
            with socket.create_connection(("127.0.0.1", server.client), PATIENCE) as plain, \
                    anybody.context().wrap_socket(plain, server_hostname="localhost") as s:
                return s.getpeercert(binary_form=True)
        first = shown()
        key = os.path.join(server.data, "fixtures", "client", "key.pem")
        check(os.stat(key).st_mode & 0o77 == 0, "others may read %s" % key)
        Tls(key.replace("key", "cert")).context()
        server.stop()
        server.start()
        check(shown() == first, "another certificate after a restart")


def test_automatic_for_members(program: str) -> None:
    """With --peer-auto-tls each member makes its own certificate."""
    with Cluster(program, 3, flags=["--peer-auto-tls"], scheme="https") as cluster:
        cluster.start()
        cluster.all_write(b"k")


def test_automatic_with_unused_checks(program: str, files: Files) -> None:
    """Certificate checks next to --peer-auto-tls do not separate the members."""
    flags = ["--peer-auto-tls", "--peer-client-cert-auth", "--peer-trusted-ca-file", files.authority.cert, "--peer-cert-allowed-cn=member"]
    with Cluster(program, 2, flags=flags, scheme="https") as cluster:
        cluster.start()
        cluster.all_write(b"k")


@only_rusd
def test_refused_files(program: str, files: Files) -> None:
    """A node with unusable files does not start, and tells which file is wrong and why."""
    garbage = os.path.join(files.directory, "garbage.pem")
    with open(garbage, "w") as f:
        f.write("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n")
    missing = os.path.join(files.directory, "missing.pem")
    weak = files.authority.issue("weak", keys=("rsa:1016",))
    for flags, text in ((["--cert-file", missing], "%s: No such file or directory" % missing),
                        (["--cert-file", files.server[1]], "%s: no CERTIFICATE found" % files.server[1]),
                        (["--key-file", files.server[0]], "%s: no PRIVATE KEY found" % files.server[0]),
                        (["--cert-file", weak[0], "--key-file", weak[1]], "%s: unsupported key type" % weak[1]),
                        (["--key-file", files.client[1]], "%s: key does not match the certificate in %s" % (files.client[1], files.server[0])),
                        (["--trusted-ca-file", garbage], garbage),
                        (["--client-crl-file", garbage], "%s: no X509 CRL found" % garbage),
                        (["--cipher-suites", "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_X"], "unexpected TLS cipher suite \\\"TLS_X\\\"")):
        with Node(program, files.flags(crl=False) + flags, start=False, tls=files.tls(files.client)) as server:
            server.launch()
            check(server.wait() == 1, "a node starts with %s" % flags)
            server.tells(text, "the log does not say: %s" % text)


# ---- sessions ----

def fixed(files: Files, pair: tuple[str, str] | None, version: ssl.TLSVersion) -> ssl.SSLContext:
    context = files.tls(pair).context()
    context.minimum_version = context.maximum_version = version
    return context


@only_rusd
def test_resumed(program: str, files: Files) -> None:
    """A client that needs no certificate can resume its session at any backend of the same listener, until files change."""
    second = free_ports(1)[0]
    with Node(program, files.flags(auth=False), start=False, tls=files.tls()) as server:
        server.flags += ["--listen-client-urls=https://127.0.0.1:%d,https://127.0.0.1:%d" % (server.client, second)]
        server.start()
        for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
            context = fixed(files, None, version)
            _, session, _ = ask(server.client, context)
            check(ask(server.client, context, session)[2], "%s: the session is not resumed" % version)
            check(not ask(second, context, session)[2], "%s: a ticket of one listener is good at another" % version)
            _, session, _ = ask(server.client, context)
            files.authority.issue("server", ip="127.0.0.1", dns="localhost")
            check(not ask(server.client, context, session)[2], "%s: a ticket from before the files changed is resumed" % version)
        counted = server.metrics()['rusd_tls_handshakes_total{result="resumed"}']
        check(counted == 2, "resumed sessions counted: %g" % counted)


@only_rusd
def test_revoked_since(program: str, files: Files) -> None:
    """A client that shows a certificate makes a full handshake each time.  So it is refused as soon as the certificate is revoked [tls-2]."""
    files.crl = files.authority.revoke()
    with Node(program, files.flags(), tls=files.tls(files.client)) as server:
        contexts, sessions = {}, {}
        for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
            context = contexts[version] = fixed(files, files.revoked, version)
            _, sessions[version], _ = ask(server.client, context)
            check(not ask(server.client, context, sessions[version])[2], "%s: the session is resumed" % version)
        files.authority.revoke(files.revoked[0])
        # A health check that has timed out during the start also counts as refused.
        refused = 'rusd_tls_handshakes_total{result="refused"}'
        before = server.metrics()[refused]
        for version, context in contexts.items():
            check(refusal(server.client, context, session=sessions[version]) is not None, "%s: a revoked certificate is accepted" % version)
        told(server, "certificate CN=revoked: certificate revoked")
        # A client hears of it before it is counted.
        wait_until(lambda: server.metrics()[refused] == before + 2, "both refused handshakes are counted")


@only_rusd
def test_only_handshakes_are_counted(program: str, files: Files) -> None:
    """RusdTlsHandshakesFail counts a client that distrusts the member, but no TCP probe."""
    refused = 'rusd_tls_handshakes_total{result="refused"}'
    with Node(program, files.flags(auth=False), tls=files.tls()) as server:
        before = server.metrics()[refused]
        for resets in (0, 1):
            with socket.create_connection(("127.0.0.1", server.client), PATIENCE) as probe:
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", resets, 0))
        assert refusal(server.client, Tls(files.stranger.cert).context())
        told(server, "alert unknown ca")
        assert wait_until(lambda: server.metrics()[refused] - before, "the handshake is counted") == 1


# ---- files that change ----


def test_reload_under_load(program: str, files: Files) -> None:
    cert, key = os.path.join(files.directory, "present.crt"), os.path.join(files.directory, "present.key")
    replace(cert, files.server[0])
    replace(key, files.server[1])
    tls = files.tls(files.client)
    flags = files.flags() + ["--cert-file", cert, "--key-file", key]
    with Node(program, flags, tls=tls) as server:
        failures, done, counts = [], threading.Event(), [0, 0]

        def write() -> None:
            client = Client(server.endpoint, tls)
            try:
                while not done.is_set():
                    client.put(b"k", b"v")
                    counts[0] += 1
            except Exception as error:              # any error is a finding of this test
                failures.append("a write on an open connection: %s" % error)
            finally:
                client.close()

        def connect() -> None:
            while not done.is_set():
                why = refusal(server.client, tls.context())
                if why is not None:
                    failures.append("a new connection: %s" % why)
                counts[1] += 1

        threads = [threading.Thread(target=f) for f in (write, write, connect)]
        for t in threads:
            t.start()
        try:
            for i in range(5):
                new = files.authority.issue("server%d" % i, ip="127.0.0.1", dns="localhost")
                replace(cert, new[0])               # for a moment the certificate is there without its key
                before = sum(counts)
                wait_until(lambda before=before: min(counts) > 0 and sum(counts) > before + 20, "clients get on")
                replace(key, new[1])
                if is_rusd(program) and i % 2 == 0:
                    server.send(signal.SIGHUP)
                wait_until(lambda new=new: serial_shown(server.client, tls) == serial_of(new[0]), "the new certificate is shown")
        finally:
            done.set()
            for t in threads:
                t.join()
        if is_rusd(program):                        # etcd reads certificate and key one after the other.  In between they do not fit, and a connection fails.
            check(not failures, "; ".join(failures[:3]))
            server.tells("key does not match the certificate", "a certificate without its key is not told of")
            with open(cert, "w") as f:
                f.write("nonsense")
            check(refusal(server.client, tls.context()) is None, "nonsense takes the place of a certificate")       # [tls-3]
            server.tells("%s: no CERTIFICATE found" % cert, "the log does not say which file is no good")
            weak = files.authority.issue("weak", ip="127.0.0.1", dns="localhost", keys=("rsa:1016",))
            replace(key, weak[1])
            replace(cert, weak[0])
            check(refusal(server.client, tls.context()) is None, "a pair that cannot shake hands takes the place of one that can")
            server.tells("%s: unsupported key type" % key, "the log does not say why a pair cannot be used")
            server.tells("a certificate expires soon", "nobody is warned of a certificate that ends tomorrow")


@only_rusd
def test_authorities_change(program: str, files: Files) -> None:
    """The trusted authority is replaced by another one.  Clients of the new one are let in, and those of the old one are refused."""
    path = os.path.join(files.directory, "present-authority.crt")
    replace(path, files.authority.cert)
    strange = Tls(files.authority.cert, *files.stranger.issue("newcomer"))
    with Node(program, files.flags(crl=False) + ["--trusted-ca-file", path], tls=files.tls(files.client)) as server:
        check(refusal(server.client, strange.context()) is not None, "a stranger is let in")
        replace(path, files.stranger.cert)
        check(refusal(server.client, strange.context()) is None, "the new authority is not known")
        check(refusal(server.client, files.tls(files.client).context()) is not None, "the old authority is still known")
        server.tls = strange


@only_rusd
def test_failed_reload(program: str, files: Files) -> None:
    """Each unusable file raises the condition, which outlasts a recovery and ends when the file is usable again."""
    peers, port = PeerFiles(files), free_ports(1)[0]
    paths = {}
    for side in ("", "peer-"):
        for flag, source in ((side + "cert-file", peers.good[0]), (side + "key-file", peers.good[1]), (side + "trusted-ca-file", files.authority.cert),
                             ((side or "client-") + "crl-file", files.crl)):
            paths[flag] = (shutil.copy(source, os.path.join(files.directory, flag)), source)
    with Node(program, start=False) as node:
        url = "https://127.0.0.1:%d" % node.peer
        node.flags += ["--%s=%s" % (flag, path) for flag, (path, _) in paths.items()] + [
            "--listen-metrics-urls=https://127.0.0.1:%d" % port, "--listen-peer-urls=" + url, "--initial-advertise-peer-urls=" + url, "--initial-cluster=default=" + url]
        node.start()

        def reload_and_expect(raised: int, what: str) -> None:
            node.send(signal.SIGHUP)
            wait_until(lambda: node.metrics().get('rusd_condition{condition="tls-reload-failed"}') == raised, what)

        for flag, (path, source) in paths.items():
            replace(path, __file__)
            reload_and_expect(1, "an unusable --%s raises the condition" % flag)
            replace(path, source)
            reload_and_expect(0, "a usable --%s clears the condition" % flag)
        os.unlink(paths["client-crl-file"][0])
        reload_and_expect(1, "a missing file raises the condition")
        raft, = node.of_kind("raft")
        os.kill(raft, signal.SIGKILL)
        wait_until(lambda: node.of_kind("raft") not in ([], [raft]) and node.healthy(), "the node recovers")
        check("could not reload TLS files" in node.get("/conditions")[1], "a recovery clears the condition")


# ---- handshakes, and the key ----

@only_rusd
def test_handshakes(program: str, files: Files) -> None:
    """A handshake that does not go on is ended.  If there are as many handshakes as one address may have, others wait and are served later."""
    tls = files.tls(files.client)
    with Node(program, files.flags() + ["--max-handshakes=4"], tls=tls) as server:
        def silent() -> socket.socket:
            s = socket.create_connection(("127.0.0.1", server.client), PATIENCE)
            s.sendall(b"\x16\x03\x01")
            return s
        held = [silent() for _ in range(3)]
        answers = []
        waiting = threading.Thread(target=lambda: answers.append(refusal(server.client, tls.context())))
        waiting.start()
        check(held[0].recv(1) == b"", "a handshake that does not get on is ended")
        waiting.join(PATIENCE)
        check(answers == [None], "who waited is not served: %s" % answers)
        told(server, "handshake timed out")
        server.tells("--max-handshakes reached", "the log does not say why others wait")
        for s in held:
            s.close()


@only_rusd
def test_refused_politely(program: str, files: Files) -> None:
    """A client that speaks at once after its handshake, as gRPC's clients do, still learns why it is refused: the connection ends, and is not reset."""
    with Node(program, files.flags(), tls=files.tls(files.client)) as server, socket.create_connection(("127.0.0.1", server.client), PATIENCE) as s:
        received, sent = ssl.MemoryBIO(), ssl.MemoryBIO()
        client = fixed(files, files.revoked, ssl.TLSVersion.TLSv1_3).wrap_bio(received, sent, server_hostname="localhost")
        while True:
            try:
                client.do_handshake()
                break
            except ssl.SSLWantReadError:
                s.sendall(sent.read())
                received.write(s.recv(65536))
        client.write(b"GET /version HTTP/1.1\r\n")
        s.sendall(sent.read())
        while got := s.recv(65536):
            received.write(got)
        try:
            check(False, "the client is not told why, but: %r" % client.read())
        except ssl.SSLError as error:
            check("revoked" in str(error).lower(), "the client is told: %s" % error)


@only_rusd
def test_silent_clients(program: str, files: Files) -> None:
    """Whoever begins thousands of handshakes, and goes on with none, does not keep out clients at other addresses."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    tls = files.tls(files.client)
    with Node(program, files.flags(), tls=tls) as server, contextlib.ExitStack() as stack:
        for _ in range(SILENT):
            s = stack.enter_context(socket.create_connection(("127.0.0.1", server.client), PATIENCE))
            with contextlib.suppress(OSError):          # some are refused
                s.sendall(b"\x16\x03\x01")
        answers = [refusal(server.client, tls.context(), source="127.0.0.%d" % number) for number in range(2, 12)]
        check(answers == [None] * len(answers), "others are kept out: %s" % answers)


@only_rusd
def test_back_after_restart(program: str, files: Files) -> None:
    """Clients that connect while the node starts again are served."""
    tls = files.tls(files.client)
    with Node(program, files.flags(), tls=tls) as server:
        answers = []

        def come_back() -> None:
            wait_until(lambda: refusal(server.client, tls.context()) is None, "a client is served again", SLOW_DISK)
            answers.append(True)
        for number in (signal.SIGTERM, signal.SIGKILL):
            server.stop(number)
            clients = [threading.Thread(target=come_back) for _ in range(20)]
            for client in clients:
                client.start()
            server.start()
            for client in clients:
                client.join()
        check(len(answers) == 40, "%d of 40 clients are back" % len(answers))


def secrets_of(key: str) -> list[bytes]:
    """Returns the secret numbers of a key, as they lie in memory."""
    text = subprocess.run(["openssl", "pkey", "-in", key, "-noout", "-text"], capture_output=True, text=True, check=True).stdout
    found = re.findall(r"^(?:priv|privateExponent|prime1|prime2):\n((?: +[0-9a-f:]+\n)+)", text, re.M)
    numbers = [bytes.fromhex(re.sub(r"[^0-9a-f]", "", digits)).lstrip(b"\0") for digits in found]
    return numbers + [number[::-1] for number in numbers]


@only_rusd
def test_key_is_gone(program: str, files: Files) -> None:
    """After a handshake only the postmaster and pooled backends have the key in their memory [tls-1]."""
    if os.geteuid() != 0:
        pytest.skip("needs root, to look into processes")
    for cert, key in (files.server, files.authority.issue("rsa", ip="127.0.0.1", dns="localhost", keys=RSA)):
        secrets = secrets_of(key)
        with Node(program, files.flags() + ["--cert-file", cert, "--key-file", key], DEDICATED, tls=files.tls(files.client)) as server:
            client = Client(server.endpoint, files.tls(files.client))
            client.put(b"a", b"b")
            check(has_any(server.pid, secrets), "the postmaster has the key (or this test cannot find it)")
            kinds = server.processes()
            check("backend" in kinds.values() and "raft" in kinds.values(), "processes: %s" % kinds)
            for pid, kind in kinds.items():
                with contextlib.suppress(FileNotFoundError, ProcessLookupError):        # a health check has ended, and so has its process
                    check(kind == "pooled" or not has_any(pid, secrets), "%s is in a process %s" % (key, kind))
            client.close()


# ---- members ----

class PeerFiles:
    """Certificates of members.  All of them name the address from which the member connects, except for one that names another host."""

    def __init__(self, files: Files) -> None:
        self.authority, self.stranger = files.authority, files.stranger
        issue = files.authority.issue
        self.good = issue("member", ip="127.0.0.1", dns="member.example")
        self.other = issue("other", ip="127.0.0.1", dns="other.example")
        self.revoked = issue("revoked-member", ip="127.0.0.1", dns="member.example")
        self.crl = files.authority.revoke(self.revoked[0])
        # (what is wrong, certificate, reason of the refusal)
        self.bad = [("of an unknown authority", files.stranger.issue("stranger", ip="127.0.0.1"), "certificate CN=stranger: unable to get local issuer certificate"),
                    ("that has expired", issue("expired-member", ip="127.0.0.1", seconds=-60), "certificate CN=expired-member: certificate has expired"),
                    ("that is revoked", self.revoked, "certificate CN=revoked-member: certificate revoked"),
                    ("of another host", issue("elsewhere", ip="192.0.2.1", dns="elsewhere.invalid"), "certificate CN=elsewhere: certificate does not match the remote address")]

    def flags(self, pair: tuple[str, str] | None = None, *more: str) -> list[str]:
        cert, key = pair or self.good
        return ["--peer-cert-file=" + cert, "--peer-key-file=" + key, "--peer-trusted-ca-file=" + self.authority.cert, "--peer-client-cert-auth",
                "--peer-crl-file=" + self.crl] + list(more)

    def context(self, pair: tuple[str, str] | None = None) -> ssl.SSLContext:
        return Tls(self.authority.cert, *(pair or (None, None))).context()


def peer_node(program: str, peers: PeerFiles, *more: str) -> Node:
    """Returns a node, not started, that members reach by TLS."""
    node = Node(program, peers.flags(None, *more), start=False)
    url = "https://127.0.0.1:%d" % node.peer
    node.flags += ["--listen-peer-urls=" + url, "--initial-advertise-peer-urls=" + url, "--initial-cluster=default=" + url]
    return node


def test_peer_matrix(program: str, files: Files) -> None:
    peers = PeerFiles(files)
    for_servers = files.authority.issue("server-only", ip="127.0.0.1", use="serverAuth")
    nameless = files.authority.issue("nameless")
    with peer_node(program, peers) as node:
        node.start()
        for pair in (peers.good, peers.other, nameless):
            check(refusal(node.peer, peers.context(pair)) is None, "%s is refused" % pair[0])
        for name, pair, reason in peers.bad + [
                ("none", None, "peer did not return a certificate"),
                ("for servers only", for_servers, "certificate CN=server-only: unsuitable certificate purpose")]:
            check(refusal(node.peer, peers.context(pair)) is not None, "a certificate %s is taken" % name)
            told(node, reason, "peer")
    if is_rusd(program):                                # the distribution's etcd does not have this flag yet
        with peer_node(program, peers, "--peer-skip-client-san-verification", "--peer-client-cert-auth=false") as node:
            node.flags.remove("--peer-client-cert-auth")
            node.start()
            check(refusal(node.peer, peers.context()) is not None, "a CA file alone requires no certificate")
            check(refusal(node.peer, peers.context(peers.bad[-1][1])) is None, "without a look at the address another host is refused")


def test_peer_names(program: str, files: Files) -> None:
    """--peer-cert-allowed-cn and --peer-cert-allowed-hostname: as in etcd, only one of them may be used."""
    peers = PeerFiles(files)
    nameless = files.authority.issue("member.example", ip="127.0.0.1")
    second = files.authority.issue("second", ip="127.0.0.1", dns="member.example")
    for flag, good, bad, reason in (
            ("--peer-cert-allowed-cn=member", (peers.good,), (peers.other, second), "common name is not allowed"),
            ("--peer-cert-allowed-hostname=member.example", (peers.good, second), (peers.other, nameless), "none of the certificate's host names is allowed")):
        with peer_node(program, peers, flag) as node:
            node.start()
            for pair in good:
                check(refusal(node.peer, peers.context(pair)) is None, "%s: %s is refused" % (flag, pair[0]))
            for pair in bad:
                check(refusal(node.peer, peers.context(pair)) is not None, "%s: %s is taken" % (flag, pair[0]))
            told(node, reason, "peer")
            check(node.get("/health")[0] == 200, "clients are asked for nothing")
    if is_rusd(program):                                # the distribution's etcd takes only one name
        with peer_node(program, peers, "--peer-cert-allowed-cn=first,member") as node:
            node.start()
            check(refusal(node.peer, peers.context(peers.good)) is None, "the second of a list is refused")
    with peer_node(program, peers, "--peer-cert-allowed-cn=member", "--peer-cert-allowed-hostname=member.example") as node:
        node.launch()
        check(node.wait() != 0, "a node starts with names of both kinds")


@pytest.mark.quick
def test_failover(program: str, files: Files) -> None:
    """With TLS for clients and peers, two members outlive the leader and keep its writes.  It catches up after a restart."""
    with Cluster(program, 3, flags=files.flags() + PeerFiles(files).flags(), scheme="https", tls=files.tls(files.client)) as cluster:
        cluster.start()
        old = cluster.members[cluster.wait_leader()]
        Client(old.endpoint, old.tls).put(b"before", b"1")
        old.stop(signal.SIGKILL)
        new = cluster.members[cluster.wait_leader()]
        Client(new.endpoint, new.tls).put(b"after", b"2")
        cluster.start([old])
        cluster.hashes_agree()
        for member in cluster.members.values():
            found = Client(member.endpoint, member.tls).range(b"a", b"c").kvs
            assert [(kv.key, kv.value) for kv in found] == [(b"after", b"2"), (b"before", b"1")], member.name


def test_members_of_two_authorities(program: str, files: Files) -> None:
    """Some members have certificates of an old authority, others of its successor.  They trust both and find each other."""
    os.mkdir(os.path.join(files.directory, "new"))
    new = Authority(os.path.join(files.directory, "new"), files.authority.name)
    both = os.path.join(files.directory, "both.crt")
    join_files(both, files.authority.cert, new.cert)
    with Cluster(program, 3, scheme="https") as cluster:
        for member, authority in zip(cluster.members.values(), (files.authority, new, new)):
            cert, key = authority.issue("member", ip="127.0.0.1", purposes=GUIDE, keys=RSA)
            member.flags = ["--peer-cert-file=" + cert, "--peer-key-file=" + key, "--peer-trusted-ca-file=" + both, "--peer-client-cert-auth"]
        cluster.start()
        cluster.all_write(b"k")


def test_members_move_to_tls(program: str, files: Files) -> None:
    """Members get https URLs one after the other.  Those that still have http URLs reach them, because they have the files of TLS, or make their own."""
    cert, key = PeerFiles(files).good
    for flags in (["--peer-cert-file=" + cert, "--peer-key-file=" + key, "--peer-trusted-ca-file=" + files.authority.cert], ["--peer-auto-tls"]):
        with Cluster(program, 3, flags=flags) as cluster:
            cluster.start()
            for member in cluster.members.values():
                client = Client(member.endpoint)
                change_members(client, "MemberUpdate", client.message("MemberUpdateRequest", ID=member.told_status().header.member_id,
                                                                      peerURLs=["https://127.0.0.1:%d" % member.peer]))
                client.close()
                member.stop()
                member.scheme = "https"
                member.start()
                cluster.all_write(b"k")
                cluster.hashes_agree()


@only_rusd
def test_members_without_tls(program: str) -> None:
    """Files of TLS that no member needs yet keep nobody from starting."""
    with Node(program, ["--peer-trusted-ca-file=/nowhere/ca.crt"]) as server:
        check(server.logged("/nowhere/ca.crt: No such file or directory"), "the log does not name the file")


def test_peer_sessions(program: str, files: Files) -> None:
    """If the certificate of a member is revoked, its next connection is refused, also if it has a session from before."""
    peers = PeerFiles(files)
    files.authority.revoke()
    with peer_node(program, peers) as node:
        node.start()
        context = peers.context(peers.revoked)
        context.maximum_version = ssl.TLSVersion.TLSv1_2
        _, session, _ = ask(node.peer, context)
        files.authority.revoke(peers.revoked[0])
        check(refusal(node.peer, context, session=session) is not None, "a revoked certificate is resumed")
        told(node, "certificate CN=revoked-member: certificate revoked", "peer")


@only_rusd
def test_members_with_bad_certificates(program: str, files: Files) -> None:
    """One of three members shows an unusable certificate.  The others refuse it, and it logs that.  With good files in the same place it is let
    in, without a restart."""
    peers = PeerFiles(files)
    cert, key = os.path.join(files.directory, "changing.crt"), os.path.join(files.directory, "changing.key")
    names = "--peer-cert-allowed-cn=member,revoked-member,expired-member,stranger,elsewhere"
    bad = peers.bad + [("of another name", peers.other, "certificate CN=other: common name is not allowed")]

    def show(pair: tuple[str, str]) -> None:
        replace(key, pair[1])
        replace(cert, pair[0])
    show(peers.good)
    with Cluster(program, 3, flags=peers.flags(None, names), scheme="https") as cluster:
        first, second, changing = cluster.members.values()
        changing.flags = peers.flags((cert, key), names)
        cluster.start()
        for name, pair, reason in bad:
            changing.stop()
            show(pair)
            before = len(changing.log())
            changing.launch()
            told(first, reason, "peer")
            told(second, reason, "peer")
            wait_until(lambda before=before: any("no connection to a member" in line for line in changing.log()[before:]), "%s: it says that it gets nowhere" % name)
            check(not changing.healthy(), "%s: it serves" % name)
            if pair in (peers.other, peers.bad[0][1]):
                shown = reason.partition(":")[0]
                wait_until(lambda shown=shown: any("no connection to a member" in line and shown in line for m in (first, second) for line in m.log()),
                           "who calls says what it was shown: " + shown)
            write_until(first, b"without", name.encode())
            show(peers.good)
            cluster.all_write(b"with")
            cluster.hashes_agree()


@only_rusd
def test_peer_reload_under_load(program: str, files: Files) -> None:
    """Certificates of members are replaced several times while clients write.  The links are cut and made again with the new ones, and writes go
    on."""
    peers = PeerFiles(files)
    with Cluster(program, 3, flags=peers.flags(), scheme="https") as cluster:
        places = {}
        for name, m in cluster.members.items():
            places[name] = os.path.join(files.directory, name + ".crt"), os.path.join(files.directory, name + ".key")
            for place, source in zip(places[name], peers.good):
                replace(place, source)
            m.flags = peers.flags(places[name])
        cluster.start()
        failures, done, count = [], threading.Event(), [0]

        def write() -> None:
            client = Client(cluster.members["m0"].endpoint)
            try:
                while not done.is_set():
                    client.put(b"k", b"v")
                    count[0] += 1
            except Exception as error:              # any error is a finding of this test
                failures.append("a write: %s" % error)
            finally:
                client.close()
        writer = threading.Thread(target=write)
        writer.start()
        try:
            for i in range(2):
                for name, m in cluster.members.items():
                    new = files.authority.issue("%s-%d" % (name, i), ip="127.0.0.1")
                    for place, source in zip(places[name], new):
                        replace(place, source)
                    shown = Tls(files.authority.cert, *peers.good)
                    wait_until(lambda m=m, shown=shown, new=new: serial_shown(m.peer, shown, "127.0.0.1") == serial_of(new[0]), "%s shows its new certificate" % name)
                    for pid in m.of_kind("peer"):
                        try:
                            os.kill(pid, signal.SIGKILL)
                        except ProcessLookupError:
                            pass
                    before = count[0]
                    wait_until(lambda before=before: failures or count[0] > before + 20, "writes go on")
        finally:
            done.set()
            writer.join()
        check(not failures, "; ".join(failures))
        cluster.all_write(b"after")
        cluster.hashes_agree()


def write_until(member: Member, key: bytes, value: bytes) -> None:
    client = Client(member.endpoint)
    try:
        wait_until(lambda: error_of(client.put, key, value, timeout=5) is None, "a write through %s" % member.name)
    finally:
        client.close()
