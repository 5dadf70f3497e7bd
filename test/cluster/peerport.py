"""Only members use the peer port.  The tests speak its protocol with and without the key, by doc/internals/formats/peer.md.

test/cluster/peerport.py
"""
from __future__ import annotations

import base64
import concurrent.futures
import contextlib
import hashlib
import hmac
import http.client
import http.server
import json
import queue
import shutil
import socket
import struct
import subprocess
import threading
from pathlib import Path

import grpc
import pytest

from archivedirs import QUICK, Archive
from cluster import Cluster
from node import PATIENCE, Client, Node, change_members, defined, wait_bootstrapped, wait_until
from upgrades import LAST, finish_upgrade, raised, released, restart

pytestmark = pytest.mark.smoke

WELCOME, DIALER, REFUSAL, LOAN, REQUEST, RESPONSE = range(1, 7)
PROTOCOL, LEVEL = defined("PEER_PROTOCOL", "replication/consensus/peerframe.h"), defined("RUSD_LEVEL", "base/format/entry.h")
LINKS = [line.split()[1] for line in Path(__file__).with_name("access.txt").read_text().splitlines() if line.startswith("link ")]
STRANGER, NONCE = 0x77, 0x1234
UNPROVEN = "did not prove the peer key"


def secret_of(node, file="state"):
    content = Path(node.stored, "wal", file).read_bytes()
    assert content[152:184] == content[4096 + 152:4096 + 184] != bytes(32)
    return content[152:184]


def prove(secret, purpose, prover, verifier, nonce=0, challenge=0, detail=b""):
    return hmac.new(secret, struct.pack("<5Q", purpose, prover, verifier, nonce, challenge) + hashlib.sha256(detail).digest(), "sha256").hexdigest()


def ids_of(node):
    """The member, cluster and history ID, which anybody can get."""
    return [int(word, 16) for word in ask(node, "/probe")[1].split()[2:5]]


def ask(node, path, body=b"", headers=None):
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", node.peer, timeout=PATIENCE)) as connection:
        connection.request("GET", path, body, headers or {})
        response = connection.getresponse()
        return response.status, response.read(), response.getheader("rusd-proof")


def signed(secret, to, detail):
    return {"x-server-from": "%x" % STRANGER, "rusd-nonce": "%x" % NONCE, "rusd-proof": prove(secret, REQUEST, STRANGER, to, NONCE, detail=detail)}


@contextlib.contextmanager
def dial(node, path, sender=STRANGER, nonce=NONCE):
    """Yields the call, and a function that sends a message."""
    member, cluster, _ = ids_of(node)
    hello = {"protocol": PROTOCOL, "level": LEVEL, "cluster-id": "%x" % cluster, "from": "%x" % sender, "to": "%x" % member, "log-term": "9",
             "has": "0.0.0.0", "nonce": "%x" % nonce}
    messages = queue.SimpleQueue()
    with grpc.insecure_channel("127.0.0.1:%d" % node.peer, [("grpc.use_local_subchannel_pool", 1)]) as channel:
        call = channel.stream_stream(path)(iter(messages.get, None), PATIENCE, [("rusd-" + name, value) for name, value in hello.items()])
        try:
            yield call, messages.put
        finally:
            messages.put(None)


def is_admitted(node, sender=STRANGER):
    return any(node.titled(text % sender) for text in ("control from %x", "entries from %x", "transfer to %x", "borrows from %x"))


def count(node, text):
    return sum(text in line for line in node.log())


# ---- a stranger calls ----

@pytest.mark.parametrize("path", LINKS)
def test_link(node, path):
    secret, member = secret_of(node), ids_of(node)[0]
    with dial(node, path, nonce=0) as (call, _):
        assert call.code() == grpc.StatusCode.UNAUTHENTICATED
        assert dict(call.trailing_metadata())["rusd-proof"] == prove(secret, REFUSAL, member, STRANGER, detail=bytes([16]))
    earlier = 0
    for attempt in "another key", "reflected", "replayed", "right":
        with dial(node, path) as (call, send):
            answer = dict(call.initial_metadata())
            challenge = int(answer["rusd-nonce"], 16)
            assert answer["rusd-proof"] == prove(secret, WELCOME, member, STRANGER, NONCE, challenge)
            assert not is_admitted(node) and not node.logged("sending a snapshot")
            send({"another key": prove(bytes(32), DIALER, STRANGER, member, NONCE, challenge), "reflected": answer["rusd-proof"],
                  "replayed": prove(secret, DIALER, STRANGER, member, NONCE, earlier), "right": prove(secret, DIALER, STRANGER, member, NONCE, challenge)}[attempt].encode())
            earlier = challenge
            if attempt != "right":
                with pytest.raises(grpc.RpcError) as ended:
                    next(call)
                assert ended.value.code() == grpc.StatusCode.UNAVAILABLE
            elif path.endswith("Snapshot"):
                assert next(call)
            else:
                wait_until(lambda: is_admitted(node), "the right proof is accepted")
    wait_until(lambda: count(node, "its proof of the peer key is wrong") == 3, "wrong proofs are logged")


def test_loan(node):
    secret, (member, cluster, _) = secret_of(node), ids_of(node)
    for key in None, bytes(32), secret:
        with socket.create_connection(("127.0.0.1", node.peer), PATIENCE) as lent:
            lent.sendall(struct.pack("<4sIQQQ", b"LEND", key is not None, cluster, STRANGER, member) + (prove(key, LOAN, STRANGER, member).encode() if key else b""))
            if key == secret:
                wait_until(lambda: is_admitted(node), "the right proof is accepted")
            else:
                assert lent.recv(1) == b""
    wait_until(lambda: count(node, "reverse connection without a proof") == 2, "wrong proofs are logged")


def test_requests(node):
    wait_bootstrapped(node)
    secret, (member, cluster, history) = secret_of(node), ids_of(node)
    body = b'{"revision":1}'
    for headers in {}, signed(bytes(32), member, body), signed(secret, member, b"{}"), signed(secret, STRANGER, body):
        assert ask(node, "/members/hashkv", body, headers)[0] == 403
    status, text, proof = ask(node, "/members/hashkv", body, signed(secret, member, body))
    assert status == 200 and "hash" in json.loads(text) and proof == prove(secret, RESPONSE, member, STRANGER, NONCE, detail=text)

    removal, another = ("leader 1 1 %x %x 0 %x 1 0" % (cluster, each, member) for each in (history, history ^ 1))
    for headers in {}, signed(bytes(32), member, removal.encode()), signed(secret, member, another.encode()):
        assert ask(node, "/probe", headers={"x-rusd-probe": removal, **headers})[1].startswith(b"member ")
    with pytest.raises(ConnectionError):
        ask(node, "/probe", headers={"x-rusd-probe": removal, **signed(secret, member, removal.encode())})
    node.wait()
    assert node.logged("permanently removed")


# ---- a stranger responds at a member's URL ----

@contextlib.contextmanager
def vacant_url(program, *flags):
    """Yields a single voter, and its learner, which has recorded the key and is stopped."""
    with Cluster(program, 2, flags=flags) as cluster:
        absent, = cluster.start_with_learners(1)
        ids = ids_of(absent)
        absent.stop()
        yield cluster.members["m0"], absent, ids


@pytest.mark.parametrize("response", ["welcome", "refusal"])
def test_stranger_at_a_url(program, response):
    received, calls = [], []

    def respond(messages, context):
        calls.append(1)
        if response == "refusal":
            context.set_trailing_metadata([("rusd-proof", "0" * 64)])
            context.abort(grpc.StatusCode.PERMISSION_DENIED, "the member was removed from its cluster")
        context.send_initial_metadata([("rusd-level", LEVEL), ("rusd-request-max", "1000000"), ("rusd-nonce", "5"), ("rusd-proof", "0" * 64)])
        received.extend(messages)
        yield from ()

    with vacant_url(program) as (member, absent, _):
        handlers = {path.split("/")[2]: grpc.stream_stream_rpc_method_handler(respond) for path in LINKS}
        server = grpc.server(concurrent.futures.ThreadPoolExecutor(4), [grpc.method_handlers_generic_handler("rusd.raft.v1.Link", handlers)])
        server.add_insecure_port("127.0.0.1:%d" % absent.peer)
        server.start()
        try:
            wait_until(lambda: count(member, UNPROVEN) >= 2 or received or member.process.poll() is not None, "both links meet the stranger")
        finally:
            server.stop(0).wait()
        assert calls and not received and member.healthy(PATIENCE)
        assert member.metrics()['rusd_condition{condition="peer-refused"}'] == 1


def test_hash_of_a_stranger(program):
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            body = b'{"header":{"revision":2},"hash":5,"compact_revision":-1}'
            self.wfile.write(b"HTTP/1.1 200 OK\r\nX-Etcd-Cluster-ID: %x\r\nX-Server-From: %x\r\nRusd-Proof: %s\r\nContent-Length: %d\r\n\r\n%s" % (
                ids[1], ids[0], self.headers["rusd-proof"].encode(), len(body), body))

        def log_message(self, *_):
            pass

    with vacant_url(program, "--corrupt-check-time=200ms") as (member, absent, ids), \
            http.server.ThreadingHTTPServer(("127.0.0.1", absent.peer), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        try:
            wait_until(lambda: member.logged("the node at its URL " + UNPROVEN) or member.logged("CORRUPT"), "the hashes are compared")
        finally:
            server.shutdown()
        assert not member.logged("CORRUPT") and member.healthy(PATIENCE)


# ---- where the key is ----

def test_the_key_stays_inside(options, tmp_path):
    def run(*words):
        return subprocess.run(words, capture_output=True, check=True).stdout

    archive, saved = Archive(options.ctl, str(tmp_path / "archive")), tmp_path / "saved.db"
    with Node(options.server, ["--log-level=debug", "--archive-command=cp %%p %s/%%f" % archive.place, *QUICK]) as node:
        secret, online = secret_of(node), [options.ctl, "--endpoints", node.endpoint]
        assert secret == secret_of(node, "key")
        run(*online, "put", "marker", "archived")
        run(*online, "snapshot", "save", saved)
        outputs = [run(*online, "report"), saved.read_bytes(), node.get("/metrics")[1].encode()]
        wait_until(lambda: archive.files(".part") and archive.files(".db"), "the archive has WAL and a backup")
        node.stop()
        dumps = [run(options.waldump, *form, node.stored) for form in ([], ["--json"])]
        assert all(b"peer-key" in dump for dump in dumps)
        outputs += [*dumps, "".join(node.log()).encode(), *(path.read_bytes() for path in Path(archive.place).rglob("*") if path.is_file())]
        for form in secret[:8], secret[:8].hex().encode(), *(base64.b64encode(secret[skip:skip + 9]) for skip in range(3)):
            assert not any(form in output for output in outputs)

        # The restored member has the same IDs, but another key.
        shutil.rmtree(node.data)
        run(options.ctl, "snapshot", "restore", saved, "--data-dir", node.data)
        node.start()
        assert secret_of(node) != secret


def test_lost_copies(program):
    """Either file suffices for a repair, and brings the other back.  Without wal/state a member does not vote, so it needs two peers."""
    with Cluster(program, 3) as cluster:
        cluster.start()
        member = cluster.members["m1"]
        secret = secret_of(member)
        for lost in "state", "key":
            member.stop()
            for path in [Path(member.stored, "wal", lost), *Path(member.stored).glob("data.*")]:
                path.unlink()
            member.start()
            assert secret_of(member) == secret_of(member, "key") == secret
        assert count(member, "starting without a store") == 2 and not member.logged("peer key")


def test_exemption_ends_with_the_first_start(program):
    with Cluster(program, 2) as cluster:
        voter, learner = cluster.members.values()
        voter.everybody = {voter.name: voter.routed}
        cluster.start([voter])
        client = Client(voter.endpoint)
        change_members(client, "MemberAdd", client.message("MemberAddRequest", peerURLs=["http://127.0.0.1:%d" % learner.routed], isLearner=True))
        added, = (each.ID for each in client.call("Cluster/MemberList", client.message("MemberListRequest")).members if each.isLearner)
        with dial(voter, LINKS[0], added, nonce=0):
            wait_until(lambda: is_admitted(voter, added), "an exempt ID needs no proof")
        learner.flags.append("--initial-cluster-state=existing")
        cluster.start([learner])
        learner.stop()
        client.put(b"after", b"the record")
        with dial(voter, LINKS[0], added, nonce=0) as (call, _):
            assert call.code() == grpc.StatusCode.FAILED_PRECONDITION and "replace that member" in call.details()


def test_upgrade_and_reverted_member(options):
    """The key comes with the feature level.  Only a member whose data is from before that is refused."""
    with Cluster(released(LAST), 3) as cluster:
        cluster.start()
        members = list(cluster.members.values())
        reverted = members[2]
        for member in members:
            member.stop()
            if member is reverted:
                shutil.copytree(member.data, member.data + ".old", symlinks=True)
            member.program = options.server
            member.start()
        assert not any(Path(member.stored, "wal", "key").exists() for member in members)
        finish_upgrade(options.ctl, members[0])
        wait_until(lambda: all(map(raised, members)), "the level rises")
        for member in members:
            restart(cluster, member, options.server)
        assert len({secret_of(member) for member in members}) == 1

        reverted.stop()
        shutil.rmtree(reverted.data)
        shutil.move(reverted.data + ".old", reverted.data)
        reverted.launch()
        reverted.tells("this member has lost the peer key", "the reverted member gives no advice")
        assert not reverted.healthy() and members[0].healthy(PATIENCE)
