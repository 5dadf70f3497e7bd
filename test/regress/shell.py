"""What a shell and the system do for rusdctl: completion in a real bash, unix sockets, SRV records from a real resolver; texts that other
systems save; pipes that nobody reads; what a terminal is spared.

test/regress/shell.py
"""
from __future__ import annotations

import os
import signal
import socket
import struct
import subprocess
import tempfile
import threading

import pytest

import alone
from node import PATIENCE, Client, Node, check, free_ports

pytestmark = pytest.mark.quick

DOMAIN = "example.test"


# ---- completion ----

def completed(ctl: str, line: str) -> tuple[list[str], bool]:
    """(What bash would offer for the last word, whether a blank would follow.)"""
    script = """
compopt() { printf 'nospace\\n'; }
. <("$1" completion bash)
COMP_LINE=$2 COMP_POINT=${#2}
_rusdctl
printf '%s\\n' "${COMPREPLY[@]}"
"""
    done = subprocess.run(["bash", "-c", script, "bash", ctl, line.replace("rusdctl", ctl, 1)], capture_output=True, text=True, timeout=PATIENCE,
                          env=dict(os.environ, RUSDCTL_ENDPOINTS="unix://" + os.path.join(tempfile.gettempdir(), "no-server")))
    check(done.returncode == 0 and done.stderr == "", "bash: %s" % done.stderr)
    found = [x for x in done.stdout.splitlines() if x]
    return [x for x in found if x != "nospace"], "nospace" not in found


def test_completion(ctl: str) -> None:
    check(subprocess.run(["bash", "-c", '. <("$1" completion bash); complete -p rusdctl', "bash", ctl], capture_output=True, text=True,
                         timeout=PATIENCE).stdout == "complete -o default -F _rusdctl rusdctl\n", "is in force")
    for line, expected, blank in (
            ("rusdctl mem", ["member"], True), ("rusdctl member ", ["add", "declare", "list", "promote", "remove", "update"], True),
            ("rusdctl endpoint s", ["status"], True), ("rusdctl get --or", ["--order="], False),
            ("rusdctl get --order=", ["ASCEND", "DESCEND"], True), ("rusdctl get --order D", ["DESCEND"], True),
            ("rusdctl -w ta", ["table"], True), ("rusdctl -w table al", ["alarm"], True), ("rusdctl get key", [], True),
            ("rusdctl --endpoints a:1,b:2 def", ["defrag"], True), ("rusdctl get --keys", ["--keys-only"], True)):
        got = completed(ctl, line)
        check(got == (expected, blank), "%s: %s" % (line, got))


# ---- sockets ----

def test_unix_socket(ctl: str, server: str) -> None:
    with tempfile.TemporaryDirectory(prefix="rusd-test.") as place:
        path = os.path.join(place, "socket")
        client, peer = free_ports(2)
        urls = "http://127.0.0.1:%d,unix://%s" % (client, path)
        with Node(server, ["--listen-client-urls", urls], ports=(client, peer)):
            for endpoint in ("unix://" + path, "unix:" + path):
                done = subprocess.run([ctl, "--endpoints", endpoint, "endpoint", "health"], capture_output=True, text=True, timeout=PATIENCE)
                check(done.returncode == 0 and done.stdout.startswith(endpoint + " is healthy"), "%s: %s" % (endpoint, done))


# ---- files ----

def test_saved_texts(ctl: str, server: str) -> None:
    """Input and variables from files that Windows or an editor has saved."""
    text = 'version("a") = "0"\n\nput a "1 \u00e4"\nget a\n\n\n'
    with Node(server) as node:
        def run(variable: str, stdin: bytes) -> tuple[int, str, str]:
            done = subprocess.run([ctl, "txn"], input=stdin, capture_output=True, env=dict(os.environ, ETCDCTL_ENDPOINTS=variable), timeout=PATIENCE)
            return done.returncode, done.stdout.decode(), done.stderr.decode()
        want = "SUCCESS\n\nOK\n\na\n1 \u00e4\n"
        for form in (text, "\ufeff" + text, text.replace("\n", "\r\n"), text.replace("\n", " \t\n")):
            got = run(node.endpoint, form.encode())
            check(got == (0, want, ""), "%r: %s" % (form[:10], got))
            subprocess.run([ctl, "--endpoints", node.endpoint, "del", "a"], check=True, capture_output=True, timeout=PATIENCE)
        got = run(node.endpoint, text.encode("utf-16"))
        check(got[0] != 0 and "if the text is UTF-16, save it as UTF-8" in got[2], str(got))
        for variable in (node.endpoint + "\r", '"%s"' % node.endpoint, "HTTP://%s\n" % node.endpoint):
            got = run(variable, text.encode())
            check(got == (0, want, ""), "%r: %s" % (variable, got))
            subprocess.run([ctl, "--endpoints", node.endpoint, "del", "a"], check=True, capture_output=True, timeout=PATIENCE)


# ---- pipes ----

def test_closed_pipe(ctl: str, server: str) -> None:
    """As in "get a --prefix | head -1": who reads no further wants no complaint.  A full disk is another matter."""
    with Node(server) as node:
        subprocess.run([ctl, "--endpoints", node.endpoint, "put", "a"], input=b"x" * 200000, check=True, capture_output=True, timeout=PATIENCE)
        for words in (["get", "a"], ["get", "a", "-w", "json"], ["member", "list"], ["watch", "a", "--rev=1"], ["lock", "l"], ["--help"]):
            reader, writer = os.pipe()
            os.close(reader)
            for output, want, complaint in ((writer, 128 + signal.SIGPIPE, ""),
                                            (os.open("/dev/full", os.O_WRONLY), 6, "Error: could not write to standard output: No space left on device\n")):
                done = subprocess.run([ctl, "--endpoints", node.endpoint, *words], stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.PIPE,
                                      text=True, timeout=PATIENCE)
                os.close(output)
                check((done.returncode, done.stderr) == (want, complaint), "%s: %s" % (words, done))


# ---- discovery ----

def test_terminal(ctl: str, server: str) -> None:
    """Peer URLs are what somebody has said (CLUSTER-40): neither lines nor commands to a terminal come of them."""
    with Node(server) as node:
        client = Client(node.endpoint)
        member = client.call("Cluster/MemberList", client.message("MemberListRequest")).members[0].ID
        client.call("Cluster/MemberUpdate", client.message("MemberUpdateRequest", ID=member, peerURLs=["http://\x1b[31mred\n\u202eline:1"]))
        client.close()
        for form, said, lines in (("simple", "http://\\x1b[31mred\\x0a\\xe2\\x80\\xaeline:1", 1), ("table", "http://\\x1b[31mred\\x0a\\xe2\\x80\\xaeline:1", 5),
                                  ("fields", '"http://\\x1b[31mred\\n\\u202eline:1"', 9)):
            out = subprocess.run([ctl, "--endpoints", node.endpoint, "member", "list", "-w", form], capture_output=True, text=True, timeout=PATIENCE).stdout
            check(said in out and "\x1b" not in out, "%s: %r" % (form, out))
            check(len(out.splitlines()) == lines, "%s: %d lines: %r" % (form, len(out.splitlines()), out))


def name_bytes(name: str) -> bytes:
    return b"".join(bytes([len(x)]) + x.encode() for x in name.rstrip(".").split(".")) + b"\0"


def answer(query: bytes, records: dict[str, list[tuple[int, str]]]) -> bytes:
    """records: {name: [(port, target)]}"""
    labels, at = [], 12
    while query[at]:
        labels.append(query[at + 1:at + 1 + query[at]].decode())
        at += 1 + query[at]
    question = query[12:at + 5]
    found = records.get(".".join(labels).lower(), []) if query[at + 1:at + 3] == b"\0\x21" else []
    out = b"".join(b"\xc0\x0c" + struct.pack(">HHIH", 33, 1, 60, 6 + len(name_bytes(target))) + struct.pack(">HHH", 0, 0, port) + name_bytes(target)
                   for port, target in found)
    return query[:2] + struct.pack(">HHHHH", 0x8180 if found else 0x8183, 1, len(found), 0, 0) + question + out


def serve(server: socket.socket, records: dict[str, list[tuple[int, str]]]) -> None:
    while True:
        query, client = server.recvfrom(512)
        if query == b"end":
            return
        server.sendto(answer(query, records), client)


@pytest.mark.alone
def test_discovery(ctl: str, server: str) -> None:
    """SRV records from a real resolver, for which the test is the name server."""
    alone.put("/etc/resolv.conf", "nameserver 127.0.0.1\noptions timeout:10 attempts:3\n")
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as dns, Node(server) as node:
        dns.bind(("127.0.0.1", 53))
        records = {}
        thread = threading.Thread(target=serve, args=(dns, records))
        thread.start()

        def run(*words: str) -> tuple[str, str, int]:
            done = subprocess.run([ctl, "-d", DOMAIN, *words], capture_output=True, text=True, timeout=PATIENCE)
            return done.stdout, done.stderr, done.returncode
        try:
            plain, tls = "_etcd-client._tcp." + DOMAIN, "_etcd-client-ssl._tcp." + DOMAIN
            got = run("get", "a")
            check(got == ("", "Error: dns lookup errors: lookup %s: no such host and lookup %s: no such host\n" % (tls, plain), 1), str(got))
            records[plain] = [(1, "localhost."), (node.client, "localhost.")]
            check(run("put", "a", "1") == ("OK\n", "", 0), "the second of two is taken")
            records["_etcd-client-blue._tcp." + DOMAIN] = records.pop(plain)
            check(run("get", "a", "--discovery-srv-name", "blue") == ("a\n1\n", "", 0), "a name of the service")
            got = run("get", "a", "--discovery-srv-name=blue", "--insecure-discovery=false")
            check(got[2] == 1 and 'ignoring discovered insecure endpoint "http://localhost:%d"' % node.client in got[1], "only TLS: %s" % (got,))
            records[tls] = [(1, "localhost.")]
            got = run("get", "a", "--insecure-discovery=false", "--command-timeout=5s")
            check(got[2] == 2 and "could not connect to https://localhost:1" in got[1], "with TLS: %s" % (got,))
        finally:
            dns.sendto(b"end", dns.getsockname())
            thread.join()
