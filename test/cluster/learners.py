"""Learners that serve clients, with --learner-serves, beside one that does as etcd's.

test/cluster/learners.py
"""
from __future__ import annotations

import contextlib
import http.client
import os
import subprocess

import pytest

from cluster import Cluster, Member
from node import PATIENCE, Client, change_members, check, error_of, wait_until

pytestmark = pytest.mark.slow

REFUSED = ("FAILED_PRECONDITION", "etcdserver: rpc not supported for learner")
SERVES = "--learner-serves"
WRITES = 200
FLAGS = ["--max-learners=2", "--log-level=warn"]


def readyz(member: Member) -> int:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", member.client, timeout=PATIENCE)) as connection:
        connection.request("GET", "/readyz")
        return connection.getresponse().status


class Watch:
    """Of one key, or of all, from a revision on."""

    def __init__(self, client: Client, revision: int, key: bytes = b"\0", end: bytes = b"\0") -> None:
        self.send, self.answers = client.duplex("Watch/Watch")
        self.send(client.message("WatchRequest", create_request=client.message("WatchCreateRequest", key=key, range_end=end, start_revision=revision)))
        check(next(self.answers).created, "the watch is not created")
        self.seen: list[tuple[bytes, bytes]] = []

    def until(self, value: bytes) -> None:
        while not self.seen or self.seen[-1][1] != value:
            self.seen += [(event.kv.key, event.kv.value) for event in next(self.answers).events]


def reads(writer: Client, client: Client) -> int:
    """Each write is seen by a read that begins after it.  Returns the revision of the first write."""
    first = writer.put(b"n", b"0").header.revision
    for number in range(1, WRITES):
        writer.put(b"n", b"%d" % number)
        check(client.range(b"n").kvs[0].value == b"%d" % number, "an old value is read")
    for number in range(30):
        writer.put(b"list/%02d" % number, b"%02d" % (number * 7 % 30))
    found = client.range(b"list/", b"list0", sort_order=2, sort_target=4).kvs
    check([kv.value for kv in found] == [b"%02d" % number for number in reversed(range(30))], "a list is not sorted by value")
    pages, key = [], b"list/"
    while key:
        page = client.range(key, b"list0", limit=7)
        pages += [kv.key for kv in page.kvs]
        key = pages[-1] + b"\0" if page.more else b""
    check(pages == [b"list/%02d" % number for number in range(30)], "pages lack keys")
    get = client.message("RequestOp", request_range=client.message("RangeRequest", key=b"n"))
    check(client.call("KV/Txn", client.message("TxnRequest", success=[get])).responses[0].response_range.count == 1, "a transaction that reads")
    return first


def refuses(client: Client) -> None:
    """What writes, and the list of members."""
    put = client.message("RequestOp", request_put=client.message("PutRequest", key=b"n"))
    for method, request in (("KV/Put", client.message("PutRequest", key=b"n")), ("KV/Txn", client.message("TxnRequest", success=[put])),
                            ("Lease/LeaseGrant", client.message("LeaseGrantRequest", TTL=60)), ("Cluster/MemberList", client.message("MemberListRequest"))):
        check(error_of(client.call, method, request) == REFUSED, "%s: %s" % (method, error_of(client.call, method, request)))


def cut(cluster: Cluster, member: Member, how: str | None) -> None:
    """Cuts its lines to all others, or mends them."""
    for other in cluster.members.values():
        if other is not member:
            for ends in ((member.name, other.name), (other.name, member.name)):
                cluster.router.rule(*ends, **({"cut": how} if how else {}))


def test_serves(program: str) -> None:
    """A learner answers reads and watches, behind a cut line too as far as it can, and all else after its promotion, without a restart."""
    with Cluster(program, 4, 1, FLAGS) as cluster, contextlib.ExitStack() as stack:
        learner, = cluster.start_with_learners(1, [SERVES])
        writer, client = (stack.enter_context(contextlib.closing(Client(m.endpoint))) for m in (cluster.members["m0"], learner))
        first = reads(writer, client)
        check(readyz(learner) == 200, "it is not ready")
        refuses(client)
        watch = Watch(client, first)
        watch.until(b"%02d" % (29 * 7 % 30))
        check([value for key, value in watch.seen if key == b"n"] == [b"%d" % number for number in range(WRITES)], "the watch lacks events")

        cut(cluster, learner, "hold")
        writer.put(b"n", b"behind the cut")
        check(error_of(client.range, b"n", timeout=1) is not None, "a linearizable read is answered behind a cut line")
        check(client.range(b"n", serializable=True).kvs[0].value == b"%d" % (WRITES - 1), "a serializable read is not")
        waits = client.begin("KV/Range", client.message("RangeRequest", key=b"n"))
        cut(cluster, learner, None)
        check(waits.result().kvs[0].value == b"behind the cut", "the read that has waited is too old")
        watch.until(b"behind the cut")

        number = next(m.ID for m in writer.call("Cluster/MemberList", writer.message("MemberListRequest")).members if m.isLearner)
        change_members(writer, "MemberPromote", writer.message("MemberPromoteRequest", ID=number))
        wait_until(lambda: error_of(client.put, b"n", b"from a voter") is None, "it writes after its promotion")
        watch.until(b"from a voter")
        refused = error_of(client.call, "Cluster/MemberList", client.message("MemberListRequest"))
        check(refused is None, "the new voter refuses: %s" % (refused,))


def test_commands(program: str, ctl: str) -> None:
    """rusdctl at a learner that serves, also for users; one that was not told to serve does as etcd's; one that is removed ends its watches."""
    with Cluster(program, 5, None, FLAGS) as cluster, contextlib.ExitStack() as stack:
        cluster.members["m3"].flags.append(SERVES)
        learner, plain = cluster.start_with_learners(2)
        voter = cluster.members["m0"]
        writer, client, other = (stack.enter_context(contextlib.closing(Client(m.endpoint))) for m in (voter, learner, plain))

        def tell(endpoints: str, *words: str) -> str:
            done = subprocess.run([ctl, "--endpoints", endpoints, *words], capture_output=True, text=True)
            check(done.returncode == 0, "%s: %s" % (" ".join(words), done.stderr))
            return done.stdout

        writer.put(b"k", b"v")
        check(error_of(other.range, b"k") == REFUSED and readyz(plain) == 503, "a learner serves though nobody has told it to")
        refuses(other)
        wait_until(lambda: other.range(b"k", serializable=True).count == 1, "it answers a serializable read")

        check(tell(learner.endpoint, "get", "k") == "k\nv\n", "another value")
        with subprocess.Popen([ctl, "--endpoints", learner.endpoint, "watch", "--rev=1", "k"], stdout=subprocess.PIPE, text=True) as watching:
            check([watching.stdout.readline() for _ in range(3)] == ["PUT\n", "k\n", "v\n"], "another event")
            watching.terminate()
        for words in ("endpoint health", "endpoint status", "endpoint hashkv", "alarm list", "lease list", "defrag", "user list", "auth status"):
            tell(learner.endpoint, *words.split())
        lease = writer.call("Lease/LeaseGrant", writer.message("LeaseGrantRequest", TTL=600)).ID
        left = client.call("Lease/LeaseTimeToLive", client.message("LeaseTimeToLiveRequest", ID=lease, keys=True))
        check(left.grantedTTL == 600 and 0 < left.TTL <= 600, "another time of a lease: %s" % left)
        tell(learner.endpoint, "snapshot", "save", os.path.join(learner.directory, "saved"))
        # With several endpoints what a learner refuses goes to the next one.
        both = "%s,%s" % (learner.endpoint, voter.endpoint)
        check(tell(both, "put", "k", "w") == "OK\n", "no voter is asked")
        check(learner.name in tell(both, "activity"), "the learner does not tell who is connected")

        for words in ("user add root --new-user-password=r", "user grant-role root root", "user add u --new-user-password=p", "role add r",
                      "role grant-permission r read k", "user grant-role u r", "auth enable"):
            tell(voter.endpoint, *words.split())
        check(tell(learner.endpoint, "--user=u:p", "get", "k") == "k\nw\n", "a user does not read")
        client.log_in("u", "p")
        check(error_of(client.range, b"other")[0] == "PERMISSION_DENIED", "a user reads what he must not")
        watch = Watch(client, 1, b"k", b"")
        root = Client(voter.endpoint)
        root.log_in("root", "r")
        number = next(m.ID for m in root.call("Cluster/MemberList", root.message("MemberListRequest")).members if m.name == learner.name)
        change_members(root, "MemberRemove", root.message("MemberRemoveRequest", ID=number))
        root.close()
        check(error_of(lambda: list(watch.answers))[0] == "UNAVAILABLE", "its watch goes on")
        check(learner.wait() == 0, "the removed learner ends with status %s" % learner.process.returncode)


def test_commands_name_the_refusal(server: str, ctl: str) -> None:
    """With a learner as the only endpoint, a watch does not wait, and a renewal does not report its last timeout."""
    with Cluster(server, 2, flags=FLAGS) as cluster:
        learner, = cluster.start_with_learners(1)
        for words in ["watch", "key"], ["lease", "keep-alive", "--once", "12", "--command-timeout=10s"]:
            done = subprocess.run([ctl, "--endpoints", learner.endpoint, *words], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=PATIENCE)
            check(done.returncode != 0 and REFUSED[1] in done.stderr, "%s: %s" % (words, done.stderr))
