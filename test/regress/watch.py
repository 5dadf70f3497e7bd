"""rusdctl's commands that go on for ever, while members of a cluster come and go: no event is lost, none is told twice.

--server .../etcd asks etcd.

test/regress/watch.py
"""
from __future__ import annotations

import contextlib
import os
import signal
import tempfile
from collections.abc import Iterable

import pytest

from certs import Authority
from cluster import TIMERS_MS, Cluster
from node import Client, Node, Tls, check, children_of, wait_until
from running import Running, endpoints_of

pytestmark = [pytest.mark.quick, pytest.mark.pooled, pytest.mark.cluster(seed=None)]


def write(member: Node, key: bytes, value: bytes) -> int:
    """Until it is acknowledged; returns the revision.  A try that has failed may have been stored too."""
    import grpc

    def tried() -> int | None:
        client = Client(member.endpoint)
        try:
            return client.put(key, value, timeout=5).header.revision
        except grpc.RpcError:
            return None
        finally:
            client.close()
    return wait_until(tried, "a write through %s" % member.endpoint, every=0.05)


def send_all(family: Iterable[int], number: int) -> None:
    for pid in family:
        with contextlib.suppress(ProcessLookupError):       # of a connection that has ended meanwhile
            os.kill(pid, number)


def told(watch: Running, revision: int) -> None:
    wait_until(lambda: any(e[0] == revision for e in watch.events()), "revision %d is told: %s, %s" % (revision, watch.events()[-3:], watch.complaints))


def test_members_are_killed(cluster: Cluster, ctl: str) -> None:
    """A watch that went through it all and one that looks back tell the same."""
    members = list(cluster.members.values())
    first = write(members[0], b"w/0", b"begin")
    with Running(ctl, endpoints_of(cluster), "watch", "w/", "--prefix", "--rev", str(first), "-w", "json") as watch:
        told(watch, first)
        for turn, victim in enumerate(members):
            other = members[turn - 1]
            told(watch, write(other, b"w/%d" % turn, b"before"))
            victim.process.kill()
            victim.wait()
            for n in range(5):
                last = write(other, b"w/%d" % turn, b"%d" % n)
            told(watch, last)
            cluster.start([victim])
            last = write(victim, b"w/%d" % turn, b"after")
            told(watch, last)
        with Running(ctl, endpoints_of(cluster), "watch", "w/", "--prefix", "--rev", str(first), "-w", "json") as back:
            told(back, last)
            check(watch.events() == back.events(), "what was told: %s\nwhat there was: %s" % (watch.events(), back.events()))


@pytest.mark.cluster(seed=None, election_ms=TIMERS_MS)
def test_member_vanishes(cluster: Cluster, ctl: str) -> None:
    """It takes bytes and says nothing any more, as when its machine has lost its power."""
    members = list(cluster.members.values())
    first = write(members[0], b"v", b"1")
    with Running(ctl, endpoints_of(cluster), "--keepalive-timeout=1s", "--dial-timeout=2s", "watch", "v", "-w", "json", "--rev", str(first)) as watch:
        wait_until(watch.events, "the watch has begun")
        family = [members[0].pid] + children_of(members[0].pid)
        try:
            send_all(family, signal.SIGSTOP)
            last = write(members[1], b"v", b"2")
            told(watch, last)
        finally:
            send_all(family, signal.SIGCONT)
        check([e[0] for e in watch.events()] == list(range(first, last + 1)), "each of the revisions %d to %d is told once: %s" % (first, last, watch.events()))


def test_history_is_gone(cluster: Cluster, ctl: str) -> None:
    """What a watch has missed was compacted meanwhile: it says so and ends."""
    members = list(cluster.members.values())
    with Running(ctl, endpoints_of(cluster), "watch", "c", "--rev", str(write(members[0], b"c", b"first"))) as watch:
        watch.printed("first")
        watch.process.send_signal(signal.SIGSTOP)
        members[0].process.kill()
        members[0].wait()
        write(members[1], b"c", b"second")
        client = Client(members[1].endpoint)
        client.call("KV/Compact", client.message("CompactionRequest", revision=write(members[1], b"c", b"third")))
        client.close()
        watch.process.send_signal(signal.SIGCONT)
        status = watch.ended()
        check((status, watch.complaints) == (5, ["watch was canceled (etcdserver: mvcc: required revision has been compacted)",
                                                 "Error: watch is canceled by the server"]), "%s %s" % (status, watch.complaints))
    cluster.start([members[0]])


def test_quiet(program: str, ctl: str) -> None:
    """Only other keys change, and that history is compacted: a watch and a mirror have missed nothing, and go on when the server returns."""
    with Node(program, ["--watch-progress-notify-interval=100ms"]) as node, Node(program) as destination:
        def sent() -> float:
            return sum(n for name, n in node.metrics().items() if name.startswith("grpc_server_msg_sent_total") and 'grpc_method="Watch"' in name)

        begin = "--rev=%d" % write(node, b"q", b"before")
        with Running(ctl, [node.endpoint], "watch", "q", begin) as watch, \
                Running(ctl, [node.endpoint], "make-mirror", "--prefix", "q", begin, destination.endpoint) as copy:
            watch.printed("before")
            mirrored(node.endpoint, destination.endpoint, b"q", b"q", copy)
            newest = [write(node, b"other", b"%d" % n) for n in range(5)][-1]
            before = sent()
            wait_until(lambda: sent() >= before + 40, "both are told again and again how far the store has come")
            client = Client(node.endpoint)
            client.call("KV/Compact", client.message("CompactionRequest", revision=newest))
            client.close()
            node.stop()
            node.start()
            write(node, b"q", b"after")
            watch.printed("after")
            check(watch.lines == ["PUT", "q", "before", "PUT", "q", "after"], "nothing else is printed: %s" % watch.lines)
            mirrored(node.endpoint, destination.endpoint, b"q", b"q", copy)


def test_interactive(cluster: Cluster, ctl: str) -> None:
    """Watches are added while others go on."""
    member = list(cluster.members.values())[0]
    begin = write(member, b"i/a", b"0")
    with Running(ctl, endpoints_of(cluster), "watch", "-i") as watch:
        watch.say("watch i/a --rev %d" % begin)
        watch.printed("0")
        watch.say("watch 'i/b' --rev %d" % begin)
        write(member, b"i/b", b"one")
        watch.printed("one")
        write(member, b"i/a", b"two")
        watch.printed("two")

        def progress() -> bool:
            watch.say("progress")           # a server may leave it unanswered
            return sum(x.startswith("progress notify: ") for x in watch.lines) >= 2
        wait_until(progress, "each watch tells its progress: %s" % watch.lines, every=0.1)
        check(watch.lines[:9] == ["PUT", "i/a", "0", "PUT", "i/b", "one", "PUT", "i/a", "two"], str(watch.lines))


def test_asked_early(cluster: Cluster, ctl: str) -> None:
    """A question that comes before there is a connection is not forgotten."""
    with Running(ctl, endpoints_of(cluster), "watch", "-i") as watch:
        watch.say("watch early\nprogress")
        wait_until(lambda: any(x.startswith("progress notify: ") for x in watch.lines), "the progress is told")


def test_interrupted(cluster: Cluster, ctl: str) -> None:
    """By the signal, as etcdctl: a shell that runs a script sees it and ends too."""
    member = list(cluster.members.values())[0]
    with Running(ctl, endpoints_of(cluster), "watch", "x", "--rev", str(write(member, b"x", b"there"))) as watch:
        watch.printed("there")
        watch.process.send_signal(signal.SIGINT)
        check(watch.ended() == -signal.SIGINT and not watch.complaints, "%s %s" % (watch.process.returncode, watch.complaints))


def test_check_perf(cluster: Cluster, ctl: str) -> None:
    """What is measured so far is told, and the keys go."""
    with Running(ctl, endpoints_of(cluster), "check", "perf", "--prefix", "perf/") as command:
        wait_until(lambda: pairs(endpoints_of(cluster)[0], b"perf/"), "it has begun: %s" % command.complaints)
        command.process.send_signal(signal.SIGINT)
        status = command.ended()
        verdict, slowest, deviation, last = command.lines
        check("Throughput" in verdict and "lowest request took" in slowest and "Stddev" in deviation and last == ("FAIL" if status else "PASS"),
              "exit %d: %s" % (status, command.lines))
    check(not pairs(endpoints_of(cluster)[0], b"perf/"), "keys are left")


# ---- mirrors ----

def pairs(endpoint: str, prefix: bytes = b"") -> dict[bytes, bytes]:
    """{key without the prefix: value}"""
    client = Client(endpoint)
    try:
        found = client.range(prefix or b"\0", prefix[:-1] + bytes([prefix[-1] + 1]) if prefix else b"\0").kvs
        return {kv.key[len(prefix):]: kv.value for kv in found}
    finally:
        client.close()


def mirrored(source: str, destination: str, taken: bytes, given: bytes, mirror: Running) -> None:
    want = pairs(source, taken)
    wait_until(lambda: pairs(destination, given) == want, "the copy is like the original: %s" % mirror.complaints, every=0.1)


def test_mirror(cluster: Cluster, ctl: str) -> None:
    """More pairs than a page has, then changes, transactions and deletions; the destination restarts between them."""
    source = list(cluster.members.values())[0]
    client = Client(source.endpoint)
    try:
        for n in range(1100):
            client.put(b"m/%04d" % n, b"%d" % n)
        client.put(b"m", b"not below the prefix")
        client.put(b"m/", b"\0binary\xff")
        with Node(source.program) as destination:
            write(destination, b"own", b"stays")
            with Running(ctl, endpoints_of(cluster), "make-mirror", "--prefix", "m/", "--dest-prefix", "copy/", destination.endpoint) as running:
                mirrored(source.endpoint, destination.endpoint, b"m/", b"copy/", running)
                client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=b"m/0", range_end=b"m/02"))
                client.put(b"m/0300", b"changed")
                mirrored(source.endpoint, destination.endpoint, b"m/", b"copy/", running)
                destination.stop()
                destination.start()
                client.put(b"m/0300", b"changed again")
                mirrored(source.endpoint, destination.endpoint, b"m/", b"copy/", running)
            check(set(pairs(destination.endpoint)) == {b"own"} | {b"copy/" + k for k in pairs(source.endpoint, b"m/")}, "nothing else is there")
            now = client.put(b"m/late", b"1").header.revision
            with Running(ctl, endpoints_of(cluster), "make-mirror", "--prefix", "m/", "--no-dest-prefix", "--rev", str(now), destination.endpoint) as running:
                wait_until(lambda: pairs(destination.endpoint).get(b"late") == b"1", "a change since a revision: %s" % running.complaints, every=0.1)
            check(b"0300" not in pairs(destination.endpoint), "nothing older is copied")
    finally:
        client.close()


def test_mirror_over_tls(program: str, ctl: str) -> None:
    """Both clusters have certificates of their own; what one trusts the other does not."""
    with tempfile.TemporaryDirectory(prefix="rusd-test.") as place:
        nodes, options = [], []
        for name, option in (("source", "--"), ("destination", "--dest-")):
            authority = Authority(place, name)
            cert, key = authority.issue(name + "-server", ip="127.0.0.1")
            shown = authority.issue(name + "-client")
            nodes.append(Node(program, ["--cert-file", cert, "--key-file", key, "--trusted-ca-file", authority.cert, "--client-cert-auth"],
                              start=False, tls=Tls(authority.cert, *shown)))
            options += [option + "cacert", authority.cert, option + "cert", shown[0], option + "key", shown[1]]
        source, destination = nodes
        with source, destination:
            source.start()
            destination.start()
            clients = [Client(n.endpoint, n.tls) for n in nodes]
            clients[0].put(b"a", b"1")
            with Running(ctl, [source.endpoint], "make-mirror", *options, destination.endpoint) as running:
                wait_until(lambda: [kv.value for kv in clients[1].range(b"a").kvs] == [b"1"], "it is copied: %s" % running.complaints, every=0.1)
            for client in clients:
                client.close()
