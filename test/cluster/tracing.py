"""OpenTelemetry tracing: the same spans as etcd, the spans of waits, and collectors that fail.

To record tracing-etcd.json again: RECORD=1 pytest --server=ETCD test/cluster/tracing.py::test_as_etcd

test/cluster/tracing.py
"""
from __future__ import annotations

import contextlib
import http.client
import json
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import time

import grpc
import pytest

import alone
import txns
from certs import Authority
from cluster import Cluster
from node import DEDICATED, PATIENCE, POOLED, SLOW_WRITES, Client, Node, defined, error_of, standing_still, wait_bootstrapped, wait_until
from otlp import PARENT, Collector, traceparent, tracing_flags

RECORDING = pathlib.Path(__file__).with_name("tracing-etcd.json")
EXPORTED, DROPPED = "rusd_trace_spans_exported_total", "rusd_trace_spans_dropped_total"
FAILS = "could not export traces"
HEADERS = {"unsampled": "00-%032x-PARENT-00", "random flag": "00-%032x-PARENT-03", "reserved flag": "00-%032x-PARENT-09",
           "later version": "01-%032x-PARENT-09-more", "version ff": "ff-%032x-PARENT-01", "extra field": "00-%032x-PARENT-01-more",
           "upper case": "00-%032x-00F067AA0BA902B7-01", "zero parent": "00-%032x-0000000000000000-01", "short": "00-%031x-PARENT-01",
           "no flags": "00-%032x-PARENT"}

pytestmark = pytest.mark.slow


@pytest.fixture
def collector():
    with Collector() as started:
        yield started


def traced(client, trace):
    """The client's further calls belong to this trace."""
    client.metadata = tuple({**dict(client.metadata or ()), "traceparent": traceparent(trace)}.items())
    return client


def counted(node, name, count):
    wait_until(lambda: node.metrics()[name] == count, "%s is %d" % (name, count))


# ---- compared with etcd ----

def calls(node, client):
    """Yields a title before each call."""
    get = {"request_range": {"key": b"read"}}
    for title, method, request, fields in [
            ("grant", "Lease/LeaseGrant", "LeaseGrantRequest", dict(ID=7, TTL=3000)),
            ("put", "KV/Put", "PutRequest", dict(key="/a\\é".encode(), value=b"value")),
            ("empty key", "KV/Put", "PutRequest", {}),
            ("get", "KV/Range", "RangeRequest", dict(key=b"a", count_only=True)),
            ("list", "KV/Range", "RangeRequest", dict(key=b"/", range_end=b"\0", limit=5, revision=2, keys_only=True)),
            ("future revision", "KV/Range", "RangeRequest", dict(key=b"a", revision=99)),
            ("txn", "KV/Txn", "TxnRequest", dict(compare=[{"key": b"c"}], failure=[get, get],
                                                 success=[{"request_txn": {}}, get, txns.put(client, b"p", lease=7), txns.put(client, b"q")])),
            ("read-only txn", "KV/Txn", "TxnRequest", dict(success=[get])),
            ("empty txn", "KV/Txn", "TxnRequest", {}),
            ("delete", "KV/DeleteRange", "DeleteRangeRequest", dict(key=b"a", range_end=b"b")),
            ("compact", "KV/Compact", "CompactionRequest", dict(revision=2, physical=True)),
            ("time to live", "Lease/LeaseTimeToLive", "LeaseTimeToLiveRequest", dict(ID=7)),
            ("unknown lease", "Lease/LeaseRevoke", "LeaseRevokeRequest", dict(ID=8)),
            ("status", "Maintenance/Status", "StatusRequest", {}),
            ("members", "Cluster/MemberList", "MemberListRequest", {}),
            ("add role", "Auth/RoleAdd", "AuthRoleAddRequest", dict(name="role"))]:
        yield title
        error_of(client.call, method, client.message(request, **fields))
    for title, fields in (("range stream", dict(limit=3)), ("server error", dict(min_mod_revision=1))):
        yield title
        error_of(list, client.stream("KV/RangeStream", client.message("RangeRequest", key=b"a", range_end=b"z", **fields)))
    yield "keepalive"
    send, responses = client.duplex("Lease/LeaseKeepAlive")
    for message in [client.message("LeaseKeepAliveRequest", ID=7)] * 2 + [None]:
        send(message)
    assert len(list(responses)) == 2
    yield "watch"
    send, responses = client.duplex("Watch/Watch")
    for fields in (dict(create_request=dict(key=b"w", range_end=b"x", start_revision=50, prev_kv=True)),
                   dict(create_request=dict(key=b"y", range_end=b"\0", progress_notify=True, fragment=True)), dict(cancel_request={})):
        send(client.message("WatchRequest", **fields))
        next(responses)
    responses.cancel()
    send(None)
    yield "gateway"
    with contextlib.closing(http.client.HTTPConnection(node.endpoint, timeout=PATIENCE)) as gateway:
        gateway.request("POST", "/v3/kv/put", '{"key": "Zw=="}', {"Grpc-Metadata-Traceparent": dict(client.metadata)["traceparent"]})
        assert gateway.getresponse().status == 200


def described(node, spans):
    """Omits what differs between runs, and rusd's additional spans."""
    names = {"": None, PARENT: "client", **{span.message.span_id.hex(): span.name for span in spans}}
    return sorted(({"name": span.name, "parent": names[span.message.parent_span_id.hex()], "scope": span.scope, "kind": span.message.kind,
                    "flags": span.message.flags, "status": [span.message.status.code, span.message.status.message],
                    "attributes": {name: "PORT" if value == node.client else value for name, value in sorted(span.attributes.items())},
                    "events": [event.name for event in span.message.events]} for span in spans if span.scope != "rusd"), key=str)


@pytest.mark.parametrize("environment", [DEDICATED, POOLED], ids=["dedicated", "pooled"])
def test_as_etcd(program, collector, environment):
    with Node(program, [*tracing_flags(collector.address, 1000000), "--distributed-tracing-instance-id=one"], environment) as node:
        client, traces = Client(node.endpoint).connect(), {}
        for title, header in HEADERS.items():
            client.metadata = (("traceparent", header.replace("PARENT", PARENT) % 1000),)
            client.range(title.encode())
        for trace, title in enumerate(calls(node, client), 1):
            traces[title] = trace
            traced(client, trace)
        for trace in traces.values():
            collector.wait(trace)
        wait_until(lambda: sum(span.name == "watch" for span in collector.spans) == 2, "both watches end")
    found = {title: described(node, [span for span in collector.spans if span.trace == trace]) for title, trace in traces.items()}
    for title in HEADERS:
        found["traceparent: " + title] = ["followed" if span.trace == 1000 else "new trace" for span in collector.spans if span.attributes.get("range_begin") == title]
    found["resource"] = [dict(sorted(collector.spans[0].resource.items()))]
    if os.environ.get("RECORD"):
        assert "rusd" not in subprocess.check_output([program, "--version"], text=True)
        RECORDING.write_text("{\n%s\n}\n" % ",\n".join('"%s": [%s]' % (title, ",".join("\n  " + json.dumps(each) for each in found[title])) for title in found))
    # As text, because True equals 1.
    assert json.dumps(found, indent=1) == json.dumps(json.loads(RECORDING.read_text()), indent=1)
    assert len({span.message.span_id for span in collector.spans}) == len(collector.spans)


# ---- waits ----

def test_commit_and_apply(program, collector):
    """The span of a stalled step lasts at least as long as the stall."""
    with Node(program, [*tracing_flags(collector.address), SLOW_WRITES]) as node:
        client = Client(node.endpoint).connect()
        wait_bootstrapped(node)
        for trace, process, position, name in ((1, "walwriter", "rusd_wal_appended_bytes", "commit"), (2, "applier", "etcd_server_proposals_committed_total", "apply")):
            client.metadata = None
            client.put(b"before", b"")
            before = node.metrics()[position]
            with standing_still(*node.of_kind(process)):
                put = traced(client, trace).begin("KV/Put", client.message("PutRequest", key=b"key"))
                wait_until(lambda position=position, before=before: node.metrics()[position] > before, "the put reaches the stalled process")
                traced(client, trace + 10).range(b"key", serializable=True)
                began = time.monotonic()
                assert set(collector.wait(trace + 10)) - {"admission"} == {"etcdserverpb.KV/Range", "range"}
                stall = time.monotonic() - began
            put.result()
            spans = collector.wait(trace)
            assert spans[name].seconds >= stall
            outer, waits = spans["put"].message, [spans[each].message for each in ("admission", "commit", "apply")]
            times = [outer.start_time_unix_nano, *(t for wait in waits for t in (wait.start_time_unix_nano, wait.end_time_unix_nano)), outer.end_time_unix_nano]
            assert times == sorted(times) and abs(times[0] / 1e9 - time.time()) < 10 * PATIENCE
            assert {wait.parent_span_id for wait in waits} == {outer.span_id}


def test_follower(program, collector):
    with Cluster(program, 2, flags=tracing_flags(collector.address)) as cluster:
        cluster.start()
        leader = cluster.wait_leader()
        client, = [Client(member.endpoint) for name, member in cluster.members.items() if name != leader]
        traced(client, 1).put(b"key", b"value")
        traced(client, 2).range(b"key")
        assert set(collector.wait(1)) == {"etcdserverpb.KV/Put", "put", "admission", "commit", "apply"}
        assert collector.wait(2)["read_index"].seconds > 0


def test_users_and_keys(program, ctl, collector):
    """No secret is exported [tracing-3], odd keys do not spoil a request, and throttling is visible."""
    with Node(program, [*tracing_flags(collector.address, 1000000), "--bcrypt-cost=4", "--distributed-tracing-service-name=store"]) as node:
        for command in ("user add root:secret-root", "user add tenant:secret-password", "role add all", "role grant-permission all readwrite --prefix /",
                        "user grant-role tenant all", "budget set user tenant --writes 5", "auth enable"):
            subprocess.run([ctl, "--endpoints", node.endpoint, *command.split()], check=True)
        client = Client(node.endpoint)
        traced(client, 1).log_in("tenant", "secret-password")
        traced(client, 2).put(b"/\xff\x00", b"secret-value")
        traced(client, 3).put(("//" + "é" * 50000).encode(), b"secret-value")
        assert error_of(traced(client, 4).put, b"forbidden", b"secret-value")
        traced(client, 5).call("KV/Txn", client.message("TxnRequest", compare=[dict(key=b"/c", value=b"secret-value")], failure=[txns.put(client, b"/secret-key")]))
        wait_until(lambda: client.put(b"/again", b"") and any(span.name == "fair_scheduling" for span in collector.spans), "a write is throttled", every=0)
        assert "password_hash" in collector.wait(1)
        assert collector.wait(2)["put"].attributes == {"key": r"/\xff\x00"}
        assert collector.wait(3)["put"].attributes == {"key": "//" + "é" * 126}
        assert collector.wait(4)["etcdserverpb.KV/Put"].attributes["rpc.response.status_code"] == "PERMISSION_DENIED"
        assert collector.wait(5, "txn")["txn"].resource == {"service.name": "store"}
        assert b"secret" not in collector.received and dict(client.metadata)["token"].encode() not in collector.received


# ---- failures ----

def one_span(client, trace):
    """A request that cannot be decoded waits for nothing and has no operation."""
    assert error_of(client.channel.unary_unary("/etcdserverpb.KV/Put"), b"\xff", metadata=traced(client, trace).metadata)[0] == "INTERNAL"


def test_collector_and_processes_restart(program):
    collector = Collector()
    with Node(program, tracing_flags(collector.address)) as node:
        client = Client(node.endpoint).connect()
        one_span(client, 1)
        counted(node, DROPPED, 1)
        node.tells(FAILS, "the absent collector is logged")
        with collector:
            client.metadata = None
            client.put(b"not sampled", b"")
            one_span(client, 2)
            counted(node, EXPORTED, 1)
        with collector:
            one_span(client, 3)
            counted(node, EXPORTED, 2)
            os.kill(*node.of_kind("tracer"), signal.SIGKILL)
            node.tells("tracer was terminated by a signal", "the death is logged")
            one_span(client, 4)
            counted(node, EXPORTED, 3)
            os.kill(*node.of_kind("applier"), signal.SIGKILL)
            node.tells("reinitializing shared memory", "the node recovers")
            node.wait_ready()
            one_span(Client(node.endpoint).connect(), 5)
            counted(node, EXPORTED, 4)
        assert [span.trace for span in collector.spans] == [2, 3, 4, 5] and node.metrics()[DROPPED] == 1
        assert node.logged("exporting traces again")


@pytest.mark.alone
def test_replaced_hosts_file(program, collector, tmp_path):
    """The sandbox does not hide a new file for good."""
    alone.put("/etc/resolv.conf", "nameserver 127.0.0.1\n")
    with Node(program, tracing_flags(collector.address.replace("127.0.0.1", "collector.test"))) as node:
        client = Client(node.endpoint).connect()
        (tmp_path / "hosts").write_text("127.0.0.1 collector.test\n")
        subprocess.run(["mount", "--bind", tmp_path / "hosts", "/etc/hosts"], check=True)
        wait_until(lambda: one_span(client, 1) or collector.spans, "the name is found")


def test_rejections(program, directory):
    with Collector("unix://%s/collector" % directory) as collector, Node(program, tracing_flags(collector.address)) as node:
        client = Client(node.endpoint).connect()
        partial = collector.types.ExportTraceServiceResponse(partial_success=dict(rejected_spans=99, error_message="too old")).SerializeToString()
        for count, export in enumerate((lambda *_: partial, lambda *_: b"\xff", lambda _, context: context.abort(grpc.StatusCode.UNAVAILABLE, "busy")), 1):
            collector.export = export
            one_span(client, count)
            counted(node, DROPPED, count)
        line, = [line for line in node.log() if FAILS in line]
        assert "too old" in line and node.metrics()[EXPORTED] == 0


def test_hung_collector(program):
    """Calls succeed while the ring overflows [tracing-1], and shutdown does not wait for the tracer."""
    with socket.create_server(("127.0.0.1", 0)) as listener, Node(program, tracing_flags("127.0.0.1:%d" % listener.getsockname()[1])) as node:
        client = Client(node.endpoint).connect()
        one_span(client, 1)
        listener.settimeout(PATIENCE)
        with listener.accept()[0], standing_still(*node.of_kind("tracer")):
            for _ in range(int(defined("TRACE_RING_RECORDS", "monitoring/tracing/record.h")) + 10):
                client.range(b"key")
            wait_until(lambda: node.metrics()[DROPPED] >= 20, "dropped spans are counted")
            client.close()
            assert node.stop() == -signal.SIGTERM and not node.logged("in time")


def test_flags(program, collector, directory):
    """Bad values are reported.  While tracing is off, there is no tracer."""
    for flags, warning in ((tracing_flags(collector.address)[1:], "tracing is off"), (tracing_flags("http://" + collector.address), "tracing is disabled"),
                           (tracing_flags("unix:%s/%s" % (directory, "x" * 108)), "tracing is disabled")):
        with Node(program, flags) as node:
            traced(Client(node.endpoint), 1).put(b"key", b"value")
            assert node.logged(warning) and not node.of_kind("tracer")
    with Node(program, ["--experimental" + flag[1:] for flag in tracing_flags(collector.address, 1000001)]) as node:
        client = Client(node.endpoint).connect()
        client.put(b"not sampled", b"")
        one_span(client, 2)
        collector.wait(2)
        assert node.logged("must be between 0 and 1000000") and {span.trace for span in collector.spans} == {2}


# ---- TLS and credentials ----

def otlp(**variables):
    return {"OTEL_EXPORTER_OTLP_" + name: value for name, value in variables.items()}


def tls_collector(authority, clients=None, address=None, **names):
    cert, key = (pathlib.Path(path).read_bytes() for path in authority.issue("collector", **(names or {"ip": "127.0.0.1"})))
    return Collector(address, grpc.ssl_server_credentials([(key, cert)], clients and pathlib.Path(clients.cert).read_bytes(), bool(clients)))


def is_exported(program, collector, environment, *flags):
    before = len(collector.spans)
    with Node(program, [*tracing_flags(collector.address), *flags], environment) as node:
        one_span(Client(node.endpoint).connect(), 1)
        wait_until(lambda: node.metrics()[EXPORTED] + node.metrics()[DROPPED] == 1, "the export ends")
        if len(collector.spans) == before:
            node.tells(FAILS, "the failure is logged")
    return len(collector.spans) > before


def test_tls(program, directory):
    ca, other = Authority(directory, "ca"), Authority(directory, "other")
    (cert, key), (wrong_cert, wrong_key) = ca.issue("member"), other.issue("member")
    pair = otlp(CLIENT_CERTIFICATE=cert, CLIENT_KEY=key)
    with tls_collector(ca, clients=ca) as collector:
        assert is_exported(program, collector, otlp(CERTIFICATE=" %s " % os.path.relpath(ca.cert), TRACES_CERTIFICATE="") | pair)
        assert is_exported(program, collector, otlp(CERTIFICATE=other.cert, CLIENT_CERTIFICATE=wrong_cert, CLIENT_KEY=wrong_key, INSECURE="true",
                                                    TRACES_CERTIFICATE=ca.cert, TRACES_CLIENT_CERTIFICATE=cert, TRACES_CLIENT_KEY=key))
        assert is_exported(program, collector, pair | {"SSL_CERT_FILE": ca.cert})
        assert not is_exported(program, collector, otlp(CERTIFICATE=ca.cert))
        assert not is_exported(program, collector, otlp(CERTIFICATE=other.cert) | pair)
    with tls_collector(ca, dns="elsewhere.example") as collector:
        assert not is_exported(program, collector, otlp(CERTIFICATE=ca.cert))
    with tls_collector(ca, address="unix://%s/collector" % directory, dns="localhost") as collector:
        assert is_exported(program, collector, otlp(ENDPOINT="https://localhost") | {"SSL_CERT_FILE": ca.cert})


@pytest.mark.parametrize("variables", [dict(CERTIFICATE="missing"), dict(TRACES_CERTIFICATE="/dev/null"), dict(CLIENT_KEY="missing"), dict(INSECURE="false"),
                                       dict(TRACES_CLIENT_CERTIFICATE="missing"), dict(ENDPOINT="http://localhost", TRACES_ENDPOINT="HTTPS://localhost")], ids=str)
def test_no_plaintext(program, collector, variables):
    """[tracing-4] The member still starts."""
    assert not is_exported(program, collector, otlp(**variables), "--strict-security")


@pytest.mark.parametrize("name, value", [("INSECURE", "1"), ("TRACES_INSECURE", "false"), ("ENDPOINT", "https://user:secret@localhost"),
                                         ("TRACES_CERTIFICATE", "missing")])
def test_the_variable_that_selects_tls_is_logged(program, collector, name, value):
    with Node(program, tracing_flags(collector.address), otlp(INSECURE="true") | otlp(**{name: value})) as node:
        node.tells('selects TLS for traces","environment-variable":"OTEL_EXPORTER_OTLP_%s"' % name, "the variable is named")
        assert not node.logged("secret")


def test_binary_headers(program, collector):
    assert is_exported(program, collector, otlp(HEADERS="Tenant-BIN = shop:eu ,raw-bin=%20%00%ff%0A%20,empty-bin=,bin=a,x-binary=b"))
    assert collector.headers == {"tenant-bin": b"shop:eu", "raw-bin": b" \0\xff\n ", "empty-bin": b"", "bin": "a", "x-binary": "b"}


def test_plaintext_and_headers(program, collector):
    assert is_exported(program, collector, otlp(ENDPOINT="http://localhost", INSECURE="false", TRACES_INSECURE="TRUE", HEADERS="general=1",
                                                TRACES_HEADERS=" Authorization = Bearer%20a=b ,no value,line=a%0Ab,x-tenant=7"))
    assert collector.headers == {"authorization": "Bearer a=b", "x-tenant": "7"}


def test_tls_files_are_read_again(program, directory):
    ca, path = Authority(directory, "ca"), os.path.join(directory, "later.crt")
    environment = otlp(CERTIFICATE=path, HEADERS="secret")
    with tls_collector(ca) as collector, Node(program, tracing_flags(collector.address), environment) as node:
        node.tells("cannot use the TLS settings in OTEL_EXPORTER_OTLP_", "the missing file is logged")
        shutil.copy(ca.cert, path)
        client = Client(node.endpoint).connect()
        wait_until(lambda: one_span(client, 1) or collector.spans, "a span arrives", every=0.5)
        assert node.logged("ignoring an item of OTEL_EXPORTER_OTLP_HEADERS") and not node.logged("secret")
    os.remove(path)
    done = subprocess.run([program, "--check-config", "--data-dir", directory + "/data", *tracing_flags(collector.address)], env=os.environ | environment,
                          capture_output=True, text=True, check=True)
    assert [json.loads(line)["level"] for line in done.stderr.splitlines() if "later.crt" in line] == ["warn"] and "is valid" in done.stdout
