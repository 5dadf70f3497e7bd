"""rusdctl beside etcdctl, both against the same server: output, complaints and exit statuses are the same.

A cluster of three etcd members, plain first, then TLS with client certificates; then a node of rusd with TLS. What may differ is in LEFT_OUT, each with its
reason, and etcdctl's own log lines (they bear times), its pages of usage behind an error, and the time that something took.

test/clients/ctl.py
"""
from __future__ import annotations

import argparse
import base64
import contextlib
import difflib
import os
import re
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from typing import IO

import pytest

import alone
from certs import Authority
from cluster import STEADY_MS
from node import PATIENCE, Node, Failure, check, free_ports, has_failed, wait_until

pytestmark = [pytest.mark.manual, pytest.mark.clients]
also_over_tls = pytest.mark.parametrize("pair", ["plain", "tls"], indirect=True)

Result = tuple[bytes, str, int]
FORMS = ("simple", "fields", "json", "protobuf", "table")

# Changes nothing: (command, forms in which etcdctl answers and we print the same)
LOOKS = [
    ("get a", FORMS[:4]), ("get nix", FORMS[:4]), ("get a c", FORMS[:4]), ('get "" --prefix', FORMS[:4]), ("get a --hex", ("simple", "json", "protobuf")),
    ("get a --keys-only", FORMS[:4]), ("get a --rev 2", FORMS[:4]), ("get a --rev 99", FORMS),
    ('get "" --prefix --sort-by VALUE --order DESCEND --limit 2', FORMS[:4]), ("get a --print-value-only", ("simple",)),
    ("member list", FORMS), ("alarm list", ("simple", "json", "protobuf")), ("endpoint status", ("json",)), ("endpoint status --cluster", ("json",)),
    ("endpoint hashkv", ("json",)), ("endpoint hashkv --cluster", ("json",)), ("endpoint hashkv --rev 99", ("simple", "json")),
    ("endpoint health", ("simple", "fields", "json", "table")), ("lease list", FORMS[:4]), ("lease timetolive 99", FORMS[:4]),
    ("lease timetolive 99 --keys --hex", ("simple", "json", "protobuf")),
]
# Refused, by the command or by the server.
REFUSED = [
    "member add", "member add x", "member add x y", "member add x http://127.0.0.1:99", "member add x --peer-urls=", "member add x --peer-urls=nonsense",
    "member add x --peer-urls=http://b", "member add x --peer-urls=http://b:2/x", "member add x --learner --peer-urls=http://127.0.0.1:{peer}",
    "member remove", "member remove zz", "member remove 0x9", "member remove 99999999999999999", "member remove 1 2", "member remove 99",
    "member update", "member update 99", "member update zz --peer-urls=http://b:2", "member update 99 --peer-urls=http://b:2",
    "member update 99 --peer-urls=nonsense", "member update 99 2 --peer-urls=http://b:2",
    "member promote", "member promote zz", "member promote 99", "member promote {leader}",
    "move-leader", "move-leader zz", "move-leader 99", "move-leader 1 2", "alarm list x", "alarm disarm x", "compaction", "compaction x", "compaction 1 2",
    "compaction 99", "get a -w nothing", "get", "put", "del", "put a b --lease zz", "txn x", "get a --sort-by x", "get a --order x", "get a --consistency x",
    "get a --prefix --from-key", "put nix --ignore-value", "put a b --lease 77", "lease grant", "lease grant x", "lease grant 9000000001",
    "lease revoke", "lease revoke zz", "lease revoke 77", "lease timetolive", "lease timetolive zz", "get a --cacert /nonexistent",
    "get a --cert /nonexistent", "get a --key /nonexistent", "get a --cert /nonexistent --key /nonexistent",
]
# Changes, each made by both clients after one another; in which forms etcdctl answers.
CHANGES = [("put a {n}", FORMS[:4]), ("put a {n} --prev-kv", FORMS[:4]), ("put new v", FORMS[:4]), ("del new", FORMS[:4]), ("del nix --prev-kv", FORMS[:4]),
           ("alarm disarm", ("simple", "json", "protobuf"))]
LEFT_OUT = {
    "endpoint status, hashkv in simple, fields and table": "rusdctl has the columns of etcdctl 3.7, and in the table of status its own",
    "tables that etcdctl refuses": "rusdctl prints them", "alarm list and disarm in fields": "etcdctl 3.4 and 3.5 panic",
    "--hex in fields, and in json with member": "rusdctl has ids in hexadecimal, as etcdctl 3.7",
    "an option and its variable": "etcdctl complains in a log line with the time in it",
    "defrag": "rusdctl says how long it took, as etcdctl 3.7; the diff is of the rest of the line",
}


class Cluster:
    """Three members of etcd; with an Authority over TLS, clients with certificates."""

    def __init__(self, etcd: str, authority: Authority | None = None) -> None:
        ports = [free_ports(2) for _ in range(3)]
        flags, self.scheme = [], "http"
        if authority:
            cert, key = authority.issue("server", ip="127.0.0.1", dns="localhost")
            self.scheme = "https"
            flags = ["--cert-file", cert, "--key-file", key, "--trusted-ca-file", authority.cert, "--client-cert-auth"]
        flags.append("--election-timeout=%d" % STEADY_MS)         # both clients must see the same leader and term
        cluster = ",".join("m%d=http://127.0.0.1:%d" % (i, p[1]) for i, p in enumerate(ports))
        self.nodes = []
        for i, p in enumerate(ports):
            url = "%s://127.0.0.1:%d" % (self.scheme, p[0])
            self.nodes.append(Node(etcd, flags + ["--name", "m%d" % i, "--initial-cluster", cluster, "--listen-client-urls", url,
                                                  "--advertise-client-urls", url], start=False, ports=p))
        self.endpoints = ",".join("%s://127.0.0.1:%d" % (self.scheme, p[0]) for p in ports)

    def __enter__(self) -> Cluster:
        for n in self.nodes:
            n.launch()
        return self

    def __exit__(self, kind: type[BaseException] | None, value: object, trace: object) -> None:
        for n in self.nodes:
            if has_failed():
                n.explain()
            n.remove()


def run(program: str, endpoints: str, line: list[str], environment: dict[str, str] | None = None) -> Result:
    """(standard output as bytes, what was complained of, exit status).  Both clients run with their default timeouts."""
    kept = {k: v for k, v in os.environ.items() if not re.match("(ETCD|RUSD)CTL_", k)}
    kept.update({"ETCDCTL_API": "3"} if "etcdctl" in program else {}, ETCDCTL_ENDPOINTS=endpoints, **(environment or {}))
    done = subprocess.run([program] + line, stdin=subprocess.DEVNULL, capture_output=True, env=kept, timeout=PATIENCE)
    error = re.sub(r"^\{\"level\":.*\n", "", done.stderr.decode("utf-8", "replace"), flags=re.M)
    error = re.sub(r"^No member is named .*\n", "", error)              # rusdctl also accepts names
    error = re.sub(r"(?s)\nNAME:\n.*?\n\n\n", "\n", error)              # the page of usage
    return done.stdout, error, done.returncode


def masked(result: Result, line: str = "") -> Result:
    """Without how long it took, and which member was asked: etcdctl takes turns, rusdctl takes the first."""
    out, error, status = result
    if line.startswith("endpoint health -w simple"):                    # etcdctl 3.4 says all of it on standard error
        out, error = out + error.encode(), ""
    out = out.replace(b'"Revision" : 0\n', b"")                          # etcdctl 3.7 leaves it out, as we do
    out = b"null\n" if out == b"[]\n" else out                           # and has this where nobody has answered
    out = re.sub(rb'(took = |"took":"|"Took" : |took )[0-9.]+(ns|\xc2\xb5s|ms|s)', rb"\1TIME", out)
    out = re.sub(rb"\| +[0-9.]+(ns|\xc2\xb5s|ms|s) \|", b"| TIME |", re.sub(rb"\+-+", b"+-", out) if b" TOOK " in out else out)
    out = re.sub(rb" +TOOK +", b" TOOK ", out)
    return out, re.sub(r"took [0-9.]+(ns|µs|ms|s)\. ", "took TIME. ", error), status


def same(line: str, theirs: Result, ours: Result) -> None:
    if theirs == ours:
        return
    shown = [("%s\n%s[exit %d]" % (o.decode("utf-8", "backslashreplace"), e, s)).splitlines(True) for o, e, s in (theirs, ours)]
    raise Failure("%s\n%s" % (line, "".join(difflib.unified_diff(shown[0], shown[1], "etcdctl", "rusdctl", n=2))))


class Pair:
    """Both clients and what they speak to."""

    def __init__(self, args: argparse.Namespace, cluster: Cluster | Single, environment: dict[str, str] | None = None) -> None:
        self.theirs, self.ours, self.cluster, self.environment = args.etcdctl, args.ctl, cluster, environment
        self.one = cluster.endpoints.split(",")[0]
        self.names = {}

    def etcdctl(self, line: str, endpoints: str | None = None) -> Result:
        return run(self.theirs, endpoints or self.one, line.split(), self.environment)

    def both(self, line: str, endpoints: str | None = None) -> Result:
        words = [w.strip('"') for w in line.split()]
        got = [masked(run(p, endpoints or self.one, words, self.environment), line) for p in (self.theirs, self.ours)]
        same(line, *got)
        return got[1]

    def leader(self) -> tuple[str, str, str] | None:
        """Its endpoint and id, and the id of another member."""
        out = run(self.theirs, self.cluster.endpoints, ["endpoint", "status"], self.environment)[0].decode()
        rows = [r.split(", ") for r in out.splitlines()]
        if len(rows) < 3 or sum(r[4] == "true" for r in rows) != 1:
            return None
        lead, = [r for r in rows if r[4] == "true"]
        return lead[0], lead[1], [r[1] for r in rows if r[4] != "true"][0]


def prepare(pair: Pair) -> None:
    wait_until(pair.leader, "the cluster has a leader", every=0.2)
    wait_until(lambda: "etcdserver" not in pair.etcdctl("member add x --learner --peer-urls=http://127.0.0.1:%d" % pair.cluster.nodes[0].peer)[1] or
               "Peer URLs" in pair.etcdctl("member add x --learner --peer-urls=http://127.0.0.1:%d" % pair.cluster.nodes[0].peer)[1],
               "the members are connected long enough for a change", every=0.2)
    for key, value in (("a", "1"), ("b", "2"), ("bb", "\u4f60"), ("c", 'quote " and\ttab')):
        check(run(pair.theirs, pair.one, ["put", key, value], pair.environment)[2] == 0, "put")


def identity(authority: Authority) -> dict[str, str]:
    cert, key = authority.issue("pair")
    return {"ETCDCTL_CACERT": authority.cert, "ETCDCTL_CERT": cert, "ETCDCTL_KEY": key}


@contextlib.contextmanager
def prepared(args: argparse.Namespace, etcd: str, authority: Authority | None) -> Iterator[Pair]:
    with Cluster(etcd, authority) as cluster:
        pair = Pair(args, cluster, authority and identity(authority))
        prepare(pair)
        yield pair


@pytest.fixture
def args(ctl, etcdctl):
    return argparse.Namespace(ctl=ctl, etcdctl=etcdctl)


@pytest.fixture
def pair(request, args, etcd, authority):
    with prepared(args, etcd, authority if getattr(request, "param", "plain") == "tls" else None) as found:
        yield found


@also_over_tls
def test_looks(pair: Pair) -> None:
    for line, forms in LOOKS:
        for form in forms:
            pair.both("%s -w %s" % (line, form))


def test_refused(pair: Pair) -> None:
    _, leader, _ = pair.leader()
    for line in REFUSED:
        line = line.format(peer=pair.cluster.nodes[0].peer, leader=leader, client=pair.one)
        status = pair.both(line, pair.cluster.endpoints if line.startswith("move-leader") else None)[2]
        check(status != 0, "is refused: " + line)


def changes(pair: Pair) -> None:
    """The answers differ in the revision; that aside they are the same."""
    for line, forms in CHANGES:
        for form in forms:
            got = []
            for n, program in enumerate((pair.theirs, pair.ours)):
                pair.etcdctl("put a 0")
                if line.startswith("del new"):
                    pair.etcdctl("put new v")
                else:
                    pair.etcdctl("del new")
                out, error, status = run(program, pair.one, line.format(n=1).split() + ["-w", form], pair.environment)
                got.append((shifted(out, form, n * 3), error, status))
            same("%s -w %s" % (line, form), *got)


def test_changes(pair):
    changes(pair)


def shifted(out: bytes, form: str, by: int) -> bytes | int:
    """Revisions as they would be had the second client's calls come first."""
    if form == "protobuf":
        return re.sub(rb"\x18.|\x20.", b"", out, flags=re.S) and len(out)
    return re.sub(rb'("(?:revision|Revision|\w*Revision|create_revision|mod_revision|version|\w*Version)"(?: : |:))\d+', rb"\1N", out)


def test_members(pair: Pair) -> None:
    """A learner is added, changed, refused to promote, and removed, by each client: what it prints names the same member by another id."""
    for form in ("simple", "json"):
        got = []
        for program in (pair.theirs, pair.ours):
            text, name = "", "new one"
            port, second = sorted(free_ports(2))        # the id comes from the URLs and the time: none may come twice
            peer = "http://127.0.0.1:%d" % port

            def step(*words: str) -> str:
                out, error, status = run(program, pair.one, list(words) + ["-w", form], pair.environment)
                return "%s%s[exit %d]\n" % (out.decode(), error, status)
            text += wait_change(step, "member", "add", name, "--learner", "--peer-urls=" + peer)
            listed = pair.etcdctl("member list")[0].decode()
            check(", unstarted, " in listed, "a member was added: " + text)
            new, = [r.split(", ")[0] for r in listed.splitlines() if ", unstarted, " in r]
            text += step("member", "list") + step("member", "promote", new)
            text += step("member", "update", new, "--peer-urls=%s,http://127.0.0.1:%d" % (peer, second)) + step("member", "list") + step("member", "remove", new)
            text += step("member", "remove", new)
            text = text.replace("added as learner to", "added to")       # etcdctl 3.4 did not say it
            got.append(reordered(text.replace(new.rjust(16), "NEW").replace(new, "NEW").replace(str(int(new, 16)), "NEW").replace(
                ":%d" % port, ":P").replace(":%d" % second, ":Q"), form))
        same("member changes, " + form, *[(g.encode(), "", 0) for g in got])


def wait_change(step: Callable[..., str], *words: str) -> str:
    """A change is refused for some seconds after a start ("unhealthy cluster"); both clients are told so."""
    return wait_until(lambda: (lambda text: None if "unhealthy cluster" in text else text)(step(*words)), "a change is taken", every=0.2)


def reordered(text: str, form: str) -> str:
    """Members come in the order of their ids; the new one's is another each time."""
    if form == "json":
        return re.sub(r'"members":\[((?:\{[^{}]*\},?)*)\]', lambda m: '"members":%s' % sorted(re.findall(r'\{[^{}]*\}', m.group(1))), text)
    text = re.sub(r'(?m)^ETCD_INITIAL_CLUSTER="(.*)"$', lambda m: "ETCD_INITIAL_CLUSTER %s" % sorted(m.group(1).split(",")), text)
    return "\n".join(sorted(text.splitlines()))


@also_over_tls
def test_move_leader(pair: Pair) -> None:
    """Each client hands over between the same two members."""
    for form in ("simple", "json", "protobuf"):
        at, leader, other = pair.leader()
        got = []
        for program in (pair.theirs, pair.ours):
            if got:
                pair.etcdctl("move-leader " + leader, pair.cluster.endpoints)
                wait_until(lambda: (pair.leader() or "  ")[1] == leader, "leads again", every=0.1)
            got.append(run(program, pair.cluster.endpoints, ["move-leader", other, "-w", form], pair.environment))
            wait_until(lambda: (pair.leader() or "  ")[1] == other, "the other one leads", every=0.1)
        same("move-leader -w " + form, *got)
    at, leader, other = pair.leader()
    followers = ",".join(e for e in pair.cluster.endpoints.split(",") if e != at)
    check(pair.both("move-leader " + other, followers)[2] == 128, "the leader has to be among the endpoints")


def test_defrag(pair: Pair) -> None:
    theirs, ours = [run(p, pair.cluster.endpoints, ["defrag"], pair.environment) for p in (pair.theirs, pair.ours)]
    check(re.sub(rb"\. took \S+", b"", theirs[0]) == re.sub(rb"\. took \S+", b"", ours[0]) and theirs[1:] == ours[1:], "defrag: %s, %s" % (theirs, ours))


@also_over_tls
def test_watches(pair: Pair) -> None:
    """Both watch the same changes as they are made."""
    words = {"simple": b"%s\n", "fields": b'"%s"\n', "json": None, "protobuf": b"%s"}
    for form, shown in words.items():
        def has(out: IO[bytes], key: bytes) -> bool:
            # The client shares the file offset, so a seek would make it overwrite its earlier output.
            return (shown % key if shown else base64.b64encode(key)) in os.pread(out.fileno(), os.fstat(out.fileno()).st_size, 0)

        kept = {k: v for k, v in os.environ.items() if not re.match("(ETCD|RUSD)CTL_", k)}
        kept.update({"ETCDCTL_API": "3"}, ETCDCTL_ENDPOINTS=pair.one, **(pair.environment or {}))
        outputs = [tempfile.TemporaryFile() for _ in range(2)]
        started = [subprocess.Popen([program, "watch", "w", "--prefix", "--prev-kv", "-w", form], stdin=subprocess.DEVNULL, stdout=out,
                                    stderr=subprocess.DEVNULL, env=kept) for program, out in zip((pair.theirs, pair.ours), outputs)]
        try:
            def begun() -> bool:
                pair.etcdctl("put wbegin 1")
                return all(has(out, b"wbegin") for out in outputs)
            wait_until(begun, "both watch", every=0.2)
            for line in ("put wfirst 1", "put w/a 1", "put w/a 2", "del w/a", "put x 1", "del w/nothing", "put w/b \u4f60", "del w/ --prefix", "put wend 1"):
                check(pair.etcdctl(line)[2] == 0, line)
            wait_until(lambda: all(has(out, b"wend") for out in outputs), "both tell the last change", every=0.05)
        finally:
            for process in started:
                process.kill()
                process.wait()
        told = []
        for out in outputs:
            out.seek(0)
            told.append(after_first(out.read().replace(b',"CancelReason":""', b""), form))      # which etcdctl 3.4 does not have
            out.close()
        same("watch -w " + form, *[(t, "", 0) for t in told])


def after_first(out: bytes, form: str) -> bytes:
    """From the first change that both were there for; the message with it begins before its key.  Other formats than JSON are cut at the last key,
    because etcdctl prints an event line by line and may be killed in between."""
    if form == "json":
        lines = out.splitlines(True)
        return b"".join(lines[[base64.b64encode(b"wfirst") in line for line in lines].index(True):])
    return out[out.index(b"wfirst"):out.index(b"wend")]


def test_glance(pair: Pair) -> None:
    """The table of endpoint status says who leads, that a member is gone, and that one has not started."""
    at, leader, _ = pair.leader()

    def rows() -> tuple[list[dict[str, str]], int]:
        out, _, status = run(pair.ours, pair.one, ["endpoint", "status", "--cluster", "-w", "table"], pair.environment)
        cells = [[c.strip() for c in line.split("|")[1:-1]] for line in out.decode().splitlines() if line.startswith("|")]
        return [dict(zip(cells[0], c)) for c in cells[1:]], status
    found, status = rows()
    check(status == 0 and [r["ID"] for r in found if r["ROLE"] == "leader"] == [leader] and all(r["STATE"] == "ok" and r["LAG"].isdigit() for r in found),
          "who leads: %s" % found)
    gone = [n for n in pair.cluster.nodes[1:] if not at.endswith(":%d" % n.client)][0]
    gone.process.kill()
    gone.process.wait()
    found, status = rows()
    check(status == 1 and [r["STATE"] for r in found if r["ENDPOINT"].endswith(":%d" % gone.client)] == ["unreachable"], "who is gone: %s" % found)
    gone.launch()
    wait_until(lambda: rows()[1] == 0, "it is back", every=0.1)


class Single:
    """One node of rusd, with TLS and client certificates; serves as Cluster does for a Pair."""

    def __init__(self, server: str, authority: Authority) -> None:
        cert, key = authority.issue("node", ip="127.0.0.1")
        ports = free_ports(2)
        url = "https://127.0.0.1:%d" % ports[0]
        self.node = Node(server, ["--cert-file", cert, "--key-file", key, "--trusted-ca-file", authority.cert, "--client-cert-auth",
                                  "--listen-client-urls", url, "--advertise-client-urls", url], start=False, ports=ports)
        self.nodes, self.endpoints = [self.node], url

    def __enter__(self) -> Single:
        self.node.launch()
        return self

    def __exit__(self, kind: type[BaseException] | None, value: object, trace: object) -> None:
        if kind is not None:
            self.node.explain()
        self.node.remove()


def with_rusd(pair: Pair) -> None:
    """What etcdctl of 3.4 knows of an answer is all that it prints: Status and HashKV have more."""
    wait_until(lambda: pair.etcdctl("endpoint health --command-timeout=1s")[2] == 0, "the node serves", every=0.2)
    for key, value in (("a", "1"), ("b", "2"), ("bb", "3"), ("c", "4")):
        check(run(pair.ours, pair.one, ["put", key, value], pair.environment)[::2] == (b"OK\n", 0), "put")
    for line, forms in LOOKS:
        for form in forms:
            if not line.startswith(("endpoint status", "endpoint hashkv")):
                pair.both("%s -w %s" % (line, form))
    changes(pair)
    for line in REFUSED:
        if "{" not in line and not line.startswith("member") and "/nonexistent" not in line:     # variables name the files here
            check(pair.both(line)[2] != 0, "is refused: " + line)
    out, error, status = run(pair.ours, pair.one, ["endpoint", "status", "--cluster", "-w", "table"], pair.environment)
    check(status == 0 and re.search(rb"\| +leader \| +ok \| +0 \|", out), "the table: %s %s" % (out.decode(), error))


def test_with_rusd(args, server, authority):
    with Single(server, authority) as single:
        with_rusd(Pair(args, single, identity(authority)))


def tls_refusals(args: argparse.Namespace, cluster: Cluster, authority: Authority, other: Authority) -> None:
    """What rusdctl says, and that etcdctl gets no answer either."""
    cert, key = authority.issue("client")
    foreign = other.issue("foreign")
    address = cluster.endpoints.split(",")[0]
    good = {"ETCDCTL_CACERT": authority.cert, "ETCDCTL_CERT": cert, "ETCDCTL_KEY": key}
    cases = [
        ("wrong authority", dict(good, ETCDCTL_CACERT=other.cert), address, (2,), "TLS with https://127.0.0.1:\\d+: certificate CN=server: unable to get local issuer certificate"),
        ("no client certificate", {"ETCDCTL_CACERT": authority.cert}, address, (1, 2), "certificate required|bad certificate|require a client certificate"),
        ("a foreign client certificate", dict(good, ETCDCTL_CERT=foreign[0], ETCDCTL_KEY=foreign[1]), address, (1, 2), "unknown ca|bad certificate|may not accept the certificate"),
        ("key of another certificate", dict(good, ETCDCTL_KEY=foreign[1]), address, (128,), "key does not match the certificate in"),
        ("plain to a TLS port", {}, address.replace("https", "http"), (2,), "speaks TLS: the endpoint is https://"),
        ("wrong host", good, "https://localhost.localdomain:%d" % cluster.nodes[0].client, (2,), "ostname mismatch|lookup localhost.localdomain: "),
    ]
    for name, environment, endpoint, status, why in cases:
        out, error, got = run(args.ctl, endpoint, ["get", "a"], environment)
        check(got in status and re.search(why, error) and not out, "%s: status %d, %s" % (name, got, error))
        theirs = run(args.etcdctl, endpoint, ["get", "a", "--command-timeout=1s", "--dial-timeout=1s"], environment)
        check(theirs[2] != 0, "etcdctl is refused too: " + name)
    for name, environment, line in (("skipped verification", dict(good, ETCDCTL_CACERT="", ETCDCTL_INSECURE_SKIP_TLS_VERIFY="true"), "get a"),
                                    ("options in place of variables", {}, "get a --cacert %s --cert %s --key %s" % (authority.cert, cert, key)),
                                    ("an endpoint without a scheme", good, "get a")):
        endpoint = address if "scheme" not in name else address[len("https://"):]
        same(name, *[run(p, endpoint, line.split(), {k: v for k, v in environment.items() if v}) for p in (args.etcdctl, args.ctl)])


@pytest.mark.alone
def test_tls_refusals(args, etcd, authority, directory):
    """The wrong host name must lead to the server, and no name server is asked for it."""
    alone.put("/etc/hosts", "127.0.0.1 localhost localhost.localdomain\n")
    with prepared(args, etcd, authority) as pair:
        tls_refusals(args, pair.cluster, authority, Authority(directory, "other"))
