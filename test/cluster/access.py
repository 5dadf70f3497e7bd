"""The access matrix: every RPC and HTTP route, on every port, in every state of a member, with all kinds of credentials.

The methods and routes are read from the server's sources, and access.txt must have a row for each.  An outcome is a gRPC status, an HTTP status, or:

    denied    the credentials do not suffice
    refused   a member in this state does not serve the method
    closed    the connection ends, or the port has no such service
    silent    there is no response until the member has a store again

test/cluster/access.py
"""
from __future__ import annotations

import collections
import concurrent.futures
import contextlib
import http.client
import json
import os
import re
import subprocess
from pathlib import Path

import grpc
import pytest
from google.protobuf import json_format, text_format

import vectors
from bad_pages import has_condition, spoil
from node import PATIENCE, TOP, Client, Node, Tls, change_members, error_of, free_ports, is_stale_errno, noise, wait_bootstrapped, wait_until
from running import Running

pytestmark = pytest.mark.slow

# ---- what the server has ----


def found_in(pattern, *paths):
    return [match for path in paths for match in re.findall(pattern, Path(TOP, "src", path).read_text(), re.M)]


METHODS = {"%s/%s" % (service.split(".")[-1], method): ("/%s/%s" % (service, method), request)
           for service, method, request in found_in(r'^RUSD_METHOD\(\w+,\s*"(.*?)",\s*"(\w+)",\s*\w+,\s*(\w+)', "include/api/rpc/methodlist.h")}
ROUTES = found_in(r'^RUSD_PATH\("(.*?)",\s*\w+__(\w+),\s*"(\w+)"', "include/api/rpc/pathlist.h")
PATHS = {*found_in(r'"(/[a-z][\w/]*)"', "backend/api/front/http.c", "backend/postmaster/responder.c", "include/replication/membership/probe.h"),
         *("/%s/%s" % check for check in found_in(r"^RUSD_CHECK\((\w+), (\w+)\)", "include/base/activity/checklist.h"))}
PEER_SOURCES = Path(TOP, "src/backend/replication/peer")
PEER_ROUTES = {*found_in(r'"(/rusd[\w./]+)"', *PEER_SOURCES.glob("*.[ch]")), *found_in(r'"(/[\w./]+)"', PEER_SOURCES / "accept.c", PEER_SOURCES / "peer_int.h"),
               *found_in(r'#define \w+_MAGIC "(\w+)"', *PEER_SOURCES.glob("*.[ch]"))}
TYPES = {name.replace(".", "").lower(): kind for name, kind in vectors.TYPES.items()}


def routes_of(name):
    return ["/v3/" + path for path, service, method in ROUTES if name.lower() == (service + "/" + method).lower()]


# ---- what is expected ----

Rpc = collections.namedtuple("Rpc", "name needs standby learner replica result request", defaults=[""])
Page = collections.namedtuple("Page", "path ports result")
LINES = [line.split(None, 6) for line in Path(__file__).with_suffix(".txt").read_text().splitlines() if line and line[0] != "#"]
RPCS = [Rpc(*line) for line in LINES if line[0][0].isupper()]
PAGES = [Page(*line) for line in LINES if line[0][0] == "/"]

# A plaintext port gets tokens.  A TLS port gets certificates, of which the revoked one has the name with the most permissions there.
CREDENTIALS = {"http": ("nothing", "user", "root"), "https": ("nothing", "user", "root", "revoked")}
STRENGTH = ["nothing", "user", "root"]
# "grpc" and "gateway" are the two halves of the client port under --listen-client-http-urls.
Caller = collections.namedtuple("Caller", "port scheme who")


def is_admitted(caller):
    return caller.scheme == "http" or caller.who in (("member",) if caller.port == "peer" else ("user", "root"))


def result_in(state, row):
    default, *exceptions = row.result.split(",")
    return dict(exception.split("=") for exception in exceptions).get(state, default)


def expected_by_rpc(state, caller, row):
    if not is_admitted(caller) or caller.port not in ("client", "grpc") or state == "waiting":
        return "closed"
    if state == "repairing":
        return "silent"
    if getattr(row, state, "yes") != "yes":
        return "refused"
    return result_in(state, row) if STRENGTH.index(caller.who) >= STRENGTH.index(row.needs) else "denied"


def expected_by_http(state, caller, row):
    port = caller.port.replace("gateway", "client")
    if not is_admitted(caller) or port == "grpc":
        return "closed"
    if state == "repairing" and port == "client" and not row[0].startswith(("/metrics", "/conditions", "/health", "/livez", "/readyz")):
        return "silent"
    if isinstance(row, Page) and port in row.ports:
        return result_in(state, row)
    if state == "waiting":
        return "503"
    if isinstance(row, Page) or port != "client":
        return "404"
    # Unlike in etcd (AUTH-70), a certificate that names a user is admitted, but the request is anonymous.
    return expected_by_rpc(state, caller._replace(port="client", **({"scheme": "http", "who": "nothing"} if caller.scheme == "https" else {})), row)


# ---- members ----

class Subject(Node):
    """A member with each kind of port, in plaintext and with mandatory certificates."""

    def __init__(self, site, name, *flags, is_split=False):
        super().__init__(site.program, flags, start=False)
        self.site, self.name = site, name
        kinds = ["grpc", "gateway"] if is_split else ["client"]
        self.ports = {(kind, scheme): free_ports(1)[0] for kind in [*kinds, "metrics", "peer"] for scheme in CREDENTIALS}
        self.client, self.peer = self.ports[kinds[-1], "http"], self.ports["peer", "http"]
        self.endpoint = "127.0.0.1:%d" % self.ports[kinds[0], "http"]
        self.peer_url = "http://127.0.0.1:%d" % self.peer
        self.cluster = [self]

    def identity(self):
        return ["--name", self.name, "--data-dir", self.data, "--initial-advertise-peer-urls", self.peer_url,
                "--initial-cluster", ",".join(member.name + "=" + member.peer_url for member in self.cluster)]

    def argv(self):
        words = [self.program, *self.identity(), "--advertise-client-urls=http://" + self.endpoint, "--bcrypt-cost=4", "--auth-token-ttl=3600", "--enable-pprof"]
        for kind in sorted({kind for kind, _ in self.ports}):
            words += ["--listen-%s-urls" % {"grpc": "client", "gateway": "client-http"}.get(kind, kind),
                      ",".join("%s://127.0.0.1:%d" % (scheme, self.ports[kind, scheme]) for scheme in CREDENTIALS)]
        return words + self.site.flags + self.flags


class Site:
    """Each of the last methods returns a member in the state of that name."""

    def __init__(self, request, stack):
        self.fixture, self.stack = request.getfixturevalue, stack
        self.program, authority = self.fixture("program"), self.fixture("authority")
        self.tls = {"nothing": Tls(authority.cert)}
        for name in ("root", "member"):
            self.tls["revoked " + name] = Tls(authority.cert, *(str(Path(path).rename(path + ".revoked")) for path in authority.issue(name, ip="127.0.0.1")))
        for name in ("user", "root", "member"):
            self.tls[name] = Tls(authority.cert, *authority.issue(name, ip="127.0.0.1"))
        crl = authority.revoke(self.tls["revoked root"].cert, self.tls["revoked member"].cert)
        self.flags = ["--client-crl-file", crl, "--peer-crl-file", crl, "--peer-cert-allowed-cn=member"]
        for side in ("--", "--peer-"):
            self.flags += [side + "cert-file", self.tls["member"].cert, side + "key-file", self.tls["member"].key,
                           side + "trusted-ca-file", authority.cert, side + "client-cert-auth"]
        self.tokens = {}

    def member(self, name, *flags, **named):
        return self.stack.enter_context(Subject(self, name, *flags, **named))

    def ctl(self, *words):
        subprocess.run([self.fixture("ctl"), "--command-timeout=%ds" % PATIENCE, *words], check=True, stdout=subprocess.DEVNULL)

    def log_in(self, member, method="Auth/Authenticate"):
        client = Client(member.endpoint).connect()
        for name in ("user", "root"):
            response = client.channel.unary_unary(METHODS[method][0])(client.message("AuthenticateRequest", name=name, password=name).SerializeToString())
            self.tokens[name] = TYPES["etcdserverpbauthenticateresponse"].FromString(response).token
        client.metadata = [("token", self.tokens["root"])]
        return client

    def fill(self, *members):
        for member in members:
            member.cluster = members
            member.launch()
        for member in members:
            member.wait_ready()
        wait_bootstrapped(*members)
        client = Client(members[0].endpoint)
        client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", ID=1, TTL=9000))
        client.call("KV/Put", client.message("PutRequest", key=b"secret/1", lease=1))
        client.close()
        for command in ("put secret payroll", "put own 1", "role add root", "role add own", "role grant-permission own readwrite own", "user add root:root",
                        "user add user:user", "user grant-role root root", "user grant-role user own", "auth enable"):
            self.ctl("--endpoints", members[0].endpoint, *command.split())
        self.log_in(members[0]).close()
        return members[0]

    def await_responder(self, member):
        member.launch()
        wait_until(lambda: has_condition(member, "waiting-to-start"), "the member waits")
        return member

    def serving(self):
        return self.fill(self.member("a"))

    def split_ports(self):
        return self.fill(self.member("a", is_split=True))

    def standby(self):
        source, standby = self.serving(), self.member("b")
        standby.start()
        with Running(self.fixture("ctl"), [standby.endpoint], "follow", "--from", source.endpoint, "--user=root:root", "--snapshot-dir", standby.directory) as follow:
            wait_until(lambda: follow.complaints, "replication begins")
            assert "following:" in follow.complaints[0]
        self.log_in(standby, "Follow/Login")
        return standby

    def learner(self, *flags):
        voter, learner = self.serving(), self.member("b", "--initial-cluster-state=existing", *flags)
        client = self.log_in(voter)
        change_members(client, "MemberAdd", client.message("MemberAddRequest", peerURLs=[learner.peer_url], isLearner=True))
        learner.cluster = [voter, learner]
        learner.start()
        self.log_in(voter)
        return learner

    def replica(self):
        return self.learner("--learner-serves")

    def full(self):
        member = self.fill(self.member("a", "--quota-backend-bytes=2000000"))
        client = self.log_in(member)
        wait_until(lambda: error_of(client.put, b"filler" + os.urandom(8), noise(200000)) and "NOSPACE" in member.get("/health")[1], "the quota is used up")
        return member

    def restored(self):
        source, member = self.serving(), self.member("b")
        self.ctl("--endpoints", source.endpoint, "--user=root:root", "snapshot", "save", member.directory + "/saved.db")
        self.ctl("snapshot", "restore", member.directory + "/saved.db", *member.identity())
        member.start()
        wait_bootstrapped(member)
        self.log_in(member)
        return member

    def repairing(self):
        member, other = self.member("a"), self.member("b")
        self.fill(member, other)
        other.stop()
        member.stop()
        spoil("map.*")(member)
        member.launch()
        wait_until(lambda: has_condition(member, "repair-no-source"), "the member waits for a source")
        return member

    def waiting(self):
        member = self.member("a", "--initial-cluster-state=auto")
        member.cluster = [member, self.member("b"), self.member("c")]
        self.tokens = dict.fromkeys(("user", "root"), "abcdefghijklmnop.1")
        return self.await_responder(member)

    def taking_over(self):
        member, other = self.member("a"), self.member("b")
        member.program = other.program = self.fixture("etcd")
        self.fill(member, other)
        other.stop()
        member.stop()
        member.program, member.flags = self.program, ["--take-over-etcd"]
        return self.await_responder(member)


# ---- requests ----

SILENCE = 0.5           # seconds; a slow machine can only make an expected silence more certain
CODES = {code.value[0]: code.name for code in grpc.StatusCode}


def outcome_of(code, text):
    if re.search("user name is empty|permission denied|this standby has data", text):
        return "denied"
    if re.search("not supported for learner|follows another one|there is no connection available", text):
        return "refused"
    # grpcio reports a plain HTTP error in either way, whichever of its status and body it handles first.
    if text == "Stream removed (Data frame with END_STREAM flag received)":
        code = "UNIMPLEMENTED"
    return {"UNAVAILABLE": "closed", "UNIMPLEMENTED": "closed", "DEADLINE_EXCEEDED": "silent"}.get(code, code)


class Visit:
    """The requests of one caller."""

    def __init__(self, site, member, caller):
        self.site, self.member, self.caller = site, member, caller
        self.port = member.ports[caller.port, caller.scheme]
        name = caller.who if caller.who != "revoked" else "revoked member" if caller.port == "peer" else "revoked root"
        tls = site.tls[name] if caller.scheme == "https" else None
        self.context = tls and tls.context()
        self.client = Client("127.0.0.1:%d" % self.port, tls)
        self.idle = collections.deque()

    def close(self):
        self.client.close()
        for connection in self.idle:
            connection.close()

    def headers(self):
        return {"authorization": self.site.tokens[self.caller.who]} if self.caller.scheme == "http" and self.caller.who != "nothing" else {}

    def message(self, row):
        kind = TYPES[METHODS[row.name][1].replace("_", "") if row.request else "etcdserverpbstatusrequest"]
        return text_format.Parse(row.request.replace("PEER_URL", self.member.peer_url), kind())

    def by_rpc(self, row, path, timeout):
        call = self.client.channel.unary_stream(path)(self.message(row).SerializeToString(), timeout=timeout, metadata=list(self.headers().items()))
        try:
            # As in etcd, a denied observer's stream just ends, and a watch is denied within its first response.
            first = next(call, None)
            if first is None:
                return "denied" if row.name == "Election/Observe" else "empty"
            return outcome_of("OK", first.decode("latin-1") if row.name == "Watch/Watch" else "")
        except grpc.RpcError as error:
            if is_stale_errno(error.details()):
                return self.by_rpc(row, path, timeout)
            return outcome_of(error.code().name, error.details())
        finally:
            call.cancel()

    def connection(self, timeout):
        if timeout == PATIENCE and self.idle:
            return self.idle.pop()
        if self.context:
            return http.client.HTTPSConnection("127.0.0.1", self.port, timeout=timeout, context=self.context)
        return http.client.HTTPConnection("127.0.0.1", self.port, timeout=timeout)

    def by_http(self, row, path, timeout):
        is_page, connection = isinstance(row, Page), self.connection(timeout)
        with contextlib.ExitStack() as stack:
            stack.callback(connection.close)
            try:
                connection.request("GET" if is_page else "POST", path, b"{}" if is_page else json_format.MessageToJson(self.message(row)).encode(), self.headers())
                response = connection.getresponse()
                is_stream = response.chunked and not is_page
                body = response.readline() if is_stream else response.read()
            except TimeoutError:
                return "silent"
            except (OSError, http.client.HTTPException):
                return "closed"
            if not is_stream:
                stack.pop_all()
                self.idle.append(connection)
        if row[0] == "Election/Observe" and (response.status, body) == (200, b""):
            return "denied"
        if is_page or not body.startswith(b"{"):
            return "reveals data" if re.search(rb"payroll|secret/|\$2[aby]\$", body) else str(response.status)
        found = json.loads(body)
        error = found["error"] if isinstance(found.get("error"), dict) else found
        return outcome_of(CODES[error.get("code", 0)], error.get("message") or found.get("result", {}).get("cancel_reason", ""))

    def cells(self, state):
        cells = [(self.by_http, row, row.path, expected_by_http(state, self.caller, row)) for row in PAGES]
        cells += [(self.by_http, row, path, expected_by_http(state, self.caller, row)) for row in RPCS for path in routes_of(row.name)]
        cells += [(send, row, path.replace("/v3/", "/v3beta/"), expected) for send, row, path, expected in cells if expected in ("denied", "refused")]
        # A connection that is closed for a page of that port has been closed before any path was read.
        if cells[0][3] == "closed":
            cells = [cell for cell in cells if cell[2] in ("/metrics", "/members", "/v3/kv/put")]
        return cells + [(self.by_rpc, row, METHODS[row.name][0], expected_by_rpc(state, self.caller, row)) for row in RPCS]

    def differences(self, state):
        cells = self.cells(state)
        with concurrent.futures.ThreadPoolExecutor(16) as threads:
            silent = {(row, path): threads.submit(send, row, path, SILENCE) for send, row, path, expected in cells if expected == "silent"}
        for send, row, path, expected in cells:
            found = silent[row, path].result() if expected == "silent" else send(row, path, PATIENCE)
            if found != expected:
                yield "%s %s: %s instead of %s, for %s" % (path, getattr(row, "request", ""), found, expected, "/".join(self.caller))
            if row[0] == "Auth/AuthDisable" and found == "OK":
                self.site.ctl("--endpoints", self.member.endpoint, "auth", "enable")
                self.site.log_in(self.member).close()


# ---- tests ----

def test_everything_has_a_row():
    assert len(METHODS) == len(found_in("^RUSD_METHOD", "include/api/rpc/methodlist.h"))
    assert {row.name for row in RPCS} == METHODS.keys()
    assert {row.path for row in PAGES} == PATHS
    assert {line[1] for line in LINES if line[0].islower() and line[0][0] != "/"} == PEER_ROUTES
    assert sum(len(routes_of(name)) for name in METHODS) == len(found_in("^RUSD_PATH", "include/api/rpc/pathlist.h"))


@pytest.mark.parametrize("state", ["serving", "split_ports", "standby", "learner", "replica", "full", "restored", "repairing", "waiting", "taking_over"])
def test_matrix(request, state):
    with contextlib.ExitStack() as stack:
        site = Site(request, stack)
        member = getattr(site, state)()
        callers = [Caller(port, scheme, who) for port, scheme in member.ports for who in CREDENTIALS[scheme]] + [Caller("peer", "https", "member")]

        def differences_for(caller):
            with contextlib.closing(Visit(site, member, caller)) as visit:
                return list(visit.differences(state.replace("taking_over", "waiting")))

        # Without a store, requests mostly wait and cannot affect each other.
        with concurrent.futures.ThreadPoolExecutor(len(callers) if state == "repairing" else 1) as threads:
            differences = [line for lines in threads.map(differences_for, callers) for line in lines]
        if differences:
            pytest.fail("\n".join(sorted(differences)))
