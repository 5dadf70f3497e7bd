"""rusd's resolver against Go's, with mock name servers.  Needs root, for the namespaces.

test/cluster/resolver.py
"""
from __future__ import annotations

import itertools
import os
import pathlib
import random
import shutil
import socket
import struct
import subprocess
import threading

import pytest

import alone
from node import PATIENCE, check, missing

pytestmark = pytest.mark.alone

A, CNAME, PTR, AAAA, SRV, OPT = 1, 5, 12, 28, 33, 41
RESPONSE, AUTHORITATIVE, TRUNCATED, RECURSIVE = 0x8100, 0x400, 0x200, 0x80
FORMERR, SERVFAIL, NXDOMAIN, REFUSED = 1, 2, 3, 5
ONE, TWO, THREE, LINK = "127.0.0.1", "127.0.0.2", "::1", "fe80::53"


def wire(name):
    return b"".join(bytes([len(label)]) + label.encode() for label in name.split(".")) + b"\0"


def record(kind, data, owner=b"\xc0\x0c"):
    return owner + struct.pack(">HHIH", kind, 1, 5, len(data)) + data


def address(text, owner=b"\xc0\x0c"):
    return record(AAAA, socket.inet_pton(socket.AF_INET6, text), owner) if ":" in text else record(A, socket.inet_aton(text), owner)


ZONE = {
    "h.test": [address("127.0.1.1")],
    "both.test": [address("127.0.1.2"), address("::1")],
    "order.test": [address(text) for text in ("192.0.2.1", "127.0.1.3", "2001:db8::1", "fd00::53", "::1")],
    "h.test.east": [address("127.0.1.4")],
    "h.west": [address("127.0.1.5")],
    "under_score.test": [address("127.0.1.6")],
    "mapped.test": [address("::ffff:127.0.1.7")],
    "alias.test": [record(CNAME, wire("h.test")), address("127.0.1.1", wire("h.test"))],
    "reversed.test": [address("127.0.1.1", wire("h.test")), record(CNAME, wire("h.test"))],
    "flattened.test": [address("127.0.1.1", wire("other.test"))],
    "dangling.test": [record(CNAME, wire("nowhere.test"))],
    "medium.test": [address("127.0.2.%d" % i) for i in range(50)],
    "large.test": [address("127.0.3.%d" % i) for i in range(200)],
    "1.1.0.127.in-addr.arpa": [record(PTR, wire("h.test")), record(PTR, wire("b a d.test")), record(PTR, wire("under_score.test"))],
    "2.1.0.127.in-addr.arpa": [record(CNAME, wire("2.0-25.1.0.127.in-addr.arpa")), record(PTR, wire("both.test"), wire("2.0-25.1.0.127.in-addr.arpa"))],
    "_etcd._tcp.h.west": [record(SRV, struct.pack(">3H", i, 0, 2380 + i) + wire("m%d.test" % i)) for i in range(3)],
}


def kind_of(item):
    at = 2 if item[0] == 0xc0 else item.index(0) + 1
    return item[at + 1]


class Query:
    def __init__(self, message, is_tcp):
        at, labels = 12, []
        while message[at]:
            labels.append(message[at + 1:at + 1 + message[at]].decode().lower())
            at += message[at] + 1
        self.id, self.question, self.name, self.kind, self.is_tcp = message[:2], message[12:at + 5], ".".join(labels), message[at + 2], is_tcp
        self.edns = struct.unpack_from(">H", message, at + 8)[0] if message[11] else 0

    def reply(self, code=0, answers=(), flags=RECURSIVE, additional=()):
        message = self.id + struct.pack(">5H", RESPONSE | flags | code, 1, len(answers), 0, len(additional)) + self.question + b"".join([*answers, *additional])
        return message if self.is_tcp or len(message) <= max(self.edns, 512) else self.reply(flags=flags | TRUNCATED)


# A server is a function of a query.  It returns a response, a list of them, None, or (seconds, response).

def good(query, flags=RECURSIVE):
    if query.name not in ZONE:
        return query.reply(NXDOMAIN, flags=flags)
    return query.reply(0, [item for item in ZONE[query.name] if kind_of(item) in (query.kind, CNAME)], flags)


def code(number):
    return lambda query: query.reply(number)


def silent(query):
    return None


def lame(query):
    return query.reply(flags=0)


def when(condition, odd):
    return lambda query: odd(query) if condition(query) else good(query)


def for_kind(kind, odd):
    return when(lambda query: query.kind == kind, odd)


def for_domain(suffix, odd):
    return when(lambda query: query.name.endswith(suffix), odd)


class Servers:
    """Listens on UDP and TCP at all four addresses until the process ends.  TCP serves one query per connection."""

    def __init__(self):
        self.roles = {}
        for text in (LINK + "/64", "fd00::53/64"):
            subprocess.run(["ip", "address", "add", text, "dev", "lo", "nodad"], check=True)
        for host in (ONE, TWO, THREE, LINK):
            for kind, serve in ((socket.SOCK_DGRAM, self.serve_udp), (socket.SOCK_STREAM, self.serve_tcp)):
                listener = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, kind)
                listener.bind((host, 53, 0, 1) if host == LINK else (host, 53))
                if kind == socket.SOCK_STREAM:
                    listener.listen()
                threading.Thread(target=serve, args=(host, listener), daemon=True).start()

    def serve_udp(self, host, listener):
        while True:
            message, client = listener.recvfrom(512)
            response = self.roles.get(host, code(REFUSED))(Query(message, False))
            if isinstance(response, tuple):
                threading.Timer(response[0], listener.sendto, (response[1], client)).start()
            elif response is not None:
                for item in response if isinstance(response, list) else [response]:
                    listener.sendto(item, client)

    def serve_tcp(self, host, listener):
        while True:
            with listener.accept()[0] as connection, connection.makefile("rb") as stream:
                message = stream.read(int.from_bytes(stream.read(2), "big"))
                response = message and self.roles.get(host, code(REFUSED))(Query(message, True))
                if response:
                    connection.sendall(struct.pack(">H", len(response)) + response)


def case(name="h.test", *roles, conf="", servers=None, kind="host", hosts="", nsswitch="", finds=True, differs=None):
    """`finds` is Go's outcome.  `differs` is rusd's output, or a part of its error, for a difference that the manual lists."""
    roles = dict(zip((ONE, TWO, THREE), roles or [good]))
    listed = "".join("nameserver %s\n" % host for host in roles) if servers is None else servers
    return dict(name=name, roles=roles | {LINK: good}, conf=listed + conf, kind=kind, hosts=hosts, nsswitch=nsswitch, finds=finds, differs=differs)


FAST = {
    "link-local server": case(servers="nameserver fe80::53%lo\n"),
    "link-local server by index, over TCP": case(servers="nameserver fe80::53%1\n", conf="options usevc\n"),
    "unspecified server": case(servers="nameserver 0.0.0.0\n"),
    "mapped server": case(servers="nameserver ::ffff:127.0.0.1\n"),
    "closed port first": case(servers="nameserver 127.0.0.9\nnameserver 127.0.0.1\n"),
    "invalid servers": case(servers="nameserver localhost.x\nnameserver\nnameserver 1.2.3\nnameserver 127.0.0.1:53\n \tnameserver\t127.0.0.1 x\r\n"),
    "default servers": case("h.test", code(REFUSED), good, good, servers="#nameserver 127.0.0.2\n"),
    "fourth server": case(servers="nameserver 127.0.0.2\n" * 3 + "nameserver 127.0.0.1\n", finds=False),
    "lame first server": case("h.test", lame, good),
    "only a lame server": case("h.test", lame, finds=False, differs="lame referral"),
    "authoritative only": case("h.test", lambda query: good(query, AUTHORITATIVE)),
    "SERVFAIL for A": case("both.test", for_kind(A, code(SERVFAIL)), good),
    "SERVFAIL for AAAA": case("both.test", for_kind(AAAA, code(SERVFAIL))),
    "NXDOMAIN for AAAA": case("h.test", for_kind(AAAA, code(NXDOMAIN))),
    "NXDOMAIN ends it": case("h.test", code(NXDOMAIN), good, finds=False, differs="no such host"),
    "extended code": case("h.test", lambda query: query.reply(additional=[b"\0" + struct.pack(">HHIH", OPT, 1232, 1 << 24, 0)]), good),
    "forged first": case("h.test", lambda query: [b"xx", bytes([query.id[0] ^ 1]) + query.reply(NXDOMAIN)[1:], good(query)]),
    "trailing bytes": case("h.test", lambda query: good(query) + b"garbage"),
    "cut answer": case("h.test", lambda query: good(query)[:-12] if query.kind == A else good(query), good),
    "first server refuses a domain": case("h", for_domain(".east", code(REFUSED)), code(NXDOMAIN), conf="search east west\n"),
    "EDNS without TCP": case("medium.test", when(lambda query: query.is_tcp, silent)),
    "truncation": case("large.test"),
    "EDNS is rejected": case("h.test", when(lambda query: query.edns, code(FORMERR)), finds=False, differs=["127.0.1.1"]),
    **{"option " + option: case("both.test", when(lambda query: not query.is_tcp, code(REFUSED)), conf="options %s\n" % option) for option in ("use-vc", "tcp")},
    "single request": case("both.test", conf="options single-request-reopen rotate edns0 trust-ad unknown\n"),
    **{name: case(name + ".test") for name in ("order", "under_score", "mapped", "alias", "reversed", "flattened", "BOTH")},
    **{name[:20]: case(name, finds=False) for name in ("dangling.test", "a..test", "x" * 64 + ".test", "a." * 127 + "test", "h.onion")},
    **{"ndots:" + dots: case(conf="search east\noptions ndots:%s\n" % dots) for dots in ("0", "1", "2", "99", "x", "-1")},
    "absolute name": case("h.test.", conf="search east\noptions ndots:5\n"),
    "long search list": case("h", conf="search %s . west.\n" % " ".join("d%d.%s" % (i, "x" * 60) for i in range(60))),
    "overlong domain": case("h", conf="search %s west\n" % ".".join(["x" * 63] * 4)),
    "last list counts": case("h", conf="search test\ndomain west test\ndomain\n"),
    "no comment within a line": case("h", conf="search east ; west"),
    **{"hosts %s for %s" % (entry, name): case(name, hosts="127.0.4.1 %s\n" % entry, finds="." in entry.rstrip(".") or name == entry)
       for entry, name in [*itertools.product(("a.b", "A.B."), ("a.b", "a.B.")), *itertools.product(("a", "a."), ("a", "a."))]},
    "odd hosts file": case("a", hosts="x a\n127.0.4.01 a\n127.0.4.1\n\t127.0.4.2\tb a#c\r\n#127.0.4.3 a\n::ffff:127.0.4.4 a\n127.0.4.5 %s a" % ("b " * 999)),
    **{"nsswitch " + line: case(hosts="127.0.4.1 h.test\n", nsswitch="hosts: %s\n" % line)
       for line in ("dns files", "files dns", "resolve [!UNAVAIL=return] files", "mdns4 [NOTFOUND=return] files dns", "files # dns", "")},
    "files only": case(nsswitch="hosts: files\n", finds=False, differs=["127.0.1.1"]),
    "localhost": case("localhost", hosts="127.0.4.1 localhost\n", differs=["127.0.0.1", "::1"]),
    "PTR": case("127.0.1.1", kind="addr"),
    "classless PTR": case("127.0.1.2", lame, good, kind="addr"),
    **{"reverse " + line: case("127.0.1.2", kind="addr", hosts="127.0.1.2 a b.c.\n", nsswitch="hosts: %s\n" % line) for line in ("dns files", "files dns")},
    "SRV": case("_etcd._tcp.h", lame, good, kind="srv", conf="search east west\n"),
}
SLOW = {
    "silent first server": case("both.test", silent, good),
    "silence for A at the first server": case("both.test", for_kind(A, silent), good),
    "silence for AAAA": case("h.test", for_kind(AAAA, silent), conf="options timeout:2 attempts:1 single-request\n"),
    "two silent domains": case("h", for_domain((".east", ".north"), silent), conf="search east north west\noptions timeout:3\n"),
    "slow server": case("h", lambda query: (2.7, good(query)), conf="search a b c d west\n"),
    "slow server knows better": case("h.test", lambda query: (2.7, good(query)), code(NXDOMAIN)),
    "silent for another domain": case("h", for_domain(".east", silent), code(NXDOMAIN), conf="search east west\n"),
    "later than the limit": case("h.test", lambda query: (11, good(query)), conf="options timeout:30\n", differs="DNS query timed out"),
}


def set_up(servers, scene):
    servers.roles = scene["roles"]
    for path, key in (("resolv.conf", "conf"), ("hosts", "hosts"), ("nsswitch.conf", "nsswitch")):
        alone.put("/etc/" + path, scene[key])


def look_up(programs, scene):
    """Returns the lines of output and the error of each program."""
    running = [subprocess.Popen([program, scene["kind"], scene["name"]], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, env={}) for program in programs]
    results = [process.communicate(timeout=PATIENCE) for process in running]
    check(all(process.returncode in (0, 1) for process in running), "a resolver has crashed: %s" % results)
    return [(output.split(), error) for output, error in results]


def is_documented(scene, found, error):
    return scene["differs"] in error if isinstance(scene["differs"], str) else found == scene["differs"]


def random_case(chooser):
    """Each server has an outcome and an address of its own for each name and record type."""
    salt = chooser.random()

    def server(number):
        def respond(query):
            own = random.Random("%s %d %s %d" % (salt, number, query.name, query.kind))
            found = query.reply(0, [address(("127.0.5.%d" if query.kind == A else "fd00::%d") % own.randrange(1, 250))])
            return own.choice([found, lame(query), *[query.reply(outcome) for outcome in (0, NXDOMAIN, NXDOMAIN, SERVFAIL, REFUSED)]])
        return respond
    conf = "search %s\noptions ndots:%d attempts:%d\n" % (" ".join(chooser.sample("abcde", chooser.randint(1, 4))), chooser.randrange(4), chooser.randint(1, 3))
    return case(chooser.choice(["h", "h.x", "h.x.y", "h.x."]), *map(server, range(chooser.randint(1, 3))), conf=conf, finds=None)


@pytest.mark.smoke
def test_odd_servers_and_files(build):
    """Finds what Go is known to find.  test_like_go() also compares the addresses."""
    servers = Servers()
    for title, scene in FAST.items():
        set_up(servers, scene)
        (found, error), = look_up([build + "/resolve_probe"], scene)
        check(is_documented(scene, found, error) if scene["differs"] else bool(found) == scene["finds"], "%s: %s %s" % (title, found, error))


@pytest.mark.long
def test_like_go(build, directory, seed):
    go = os.path.join(directory, "go_probe")
    subprocess.run([shutil.which("go") or missing("go"), "build", "-o", go, pathlib.Path(__file__).with_name("resolve_probe.go")], check=True,
                   env=dict(os.environ, CGO_ENABLED="0"))
    servers, chooser, differences = Servers(), random.Random(seed), []
    for title, scene in (FAST | SLOW | {"random %d" % i: random_case(chooser) for i in range(300)}).items():
        set_up(servers, scene)
        (expected, go_error), (found, error) = look_up([go, build + "/resolve_probe"], scene)
        agrees = is_documented(scene, found, error) if scene["differs"] else found == expected
        if not agrees or scene["finds"] not in (None, bool(expected)):
            differences.append("%s: Go: %s %s; rusd: %s %s" % (title, expected, go_error, found, error))
    check(not differences, "\n".join(differences))
