"""rusd_witness keeps one record for each cluster, replaces it only for who has seen it, and loses none.

test/regress/witness_server.py
"""
from __future__ import annotations

import concurrent.futures
import os
import queue
import signal
import subprocess
import tempfile
from typing import Any

import pytest

from certs import Authority
from node import PATIENCE, Client, Tls, check, free_ports, wait_until
from witnesses import WitnessServer

pytestmark = pytest.mark.quick

CLIENTS_MAX = 64
CLUSTERS = 1000
VOTING = 200                    # of them at once: each vote waits for the disk
MEMORY_MAX = 5 * 1024 * 1024


@pytest.fixture
def program(build):
    return build + "/rusd_witness"


def key_of(cluster: int) -> bytes:
    return b"/rusd-witness/%x/77" % cluster


def read(client: Client, cluster: int) -> tuple[int, bytes]:
    """Number and text; 0: there is no record."""
    kvs = client.call("KV/Range", client.message("RangeRequest", key=key_of(cluster))).kvs
    return (kvs[0].mod_revision, kvs[0].value) if kvs else (0, b"")


def replace(client: Client, cluster: int, number: int, text: bytes) -> Any:
    key = key_of(cluster)
    return client.call("KV/Txn", client.message(
        "TxnRequest", compare=[client.message("Compare", target=2, key=key, mod_revision=number)],
        success=[client.message("RequestOp", request_put=client.message("PutRequest", key=key, value=text))],
        failure=[client.message("RequestOp", request_range=client.message("RangeRequest", key=key))]))


def test_one_of_many_wins(program: str) -> None:
    """All have seen the same record, and replace it at the same time; the program is killed after each round."""
    with tempfile.TemporaryDirectory(prefix="rusd-test.") as directory:
        number = 0
        for turn in range(5):
            with WitnessServer(program, directory) as witness, concurrent.futures.ThreadPoolExecutor(8) as together:
                clients = [Client(witness.endpoint) for _ in range(8)]
                texts = [b"turn %d of %d" % (turn, n) for n in range(8)]
                answers = list(together.map(lambda client, text: replace(client, 7, number, text), clients, texts))
                won = [text for text, answer in zip(texts, answers) if answer.succeeded]
                check(len(won) == 1, "%d have replaced the same record" % len(won))
                for answer in answers:
                    check(answer.succeeded or answer.responses[0].response_range.kvs[0].value == won[0], "who loses is told another record than that of the winner")
                witness.process.send_signal(signal.SIGKILL)
                witness.process.wait()
            with WitnessServer(program, directory) as witness:
                number, text = read(Client(witness.endpoint), 7)
                check(text == won[0], "a record that was told is lost")


def test_it_is_no_store(program: str) -> None:
    """It serves nothing but the requests of members."""
    with tempfile.TemporaryDirectory(prefix="rusd-test.") as directory, WitnessServer(program, directory) as witness:
        client = Client(witness.endpoint)
        for method, request in (("KV/Put", client.message("PutRequest", key=key_of(7), value=b"x")),
                                ("KV/Range", client.message("RangeRequest", key=b"a")),
                                ("KV/Range", client.message("RangeRequest", key=b"\0", range_end=b"\0")),
                                ("Maintenance/Status", client.message("StatusRequest"))):
            try:
                client.call(method, request)
                check(False, "%s is answered" % method)
            except client.grpc.RpcError as error:
                check(error.code() == client.grpc.StatusCode.UNIMPLEMENTED and "witness records" in error.details(), "%s: %s" % (method, error))
        check(not os.listdir(directory), "something was written")


def test_it_stays_small(program: str) -> None:
    """1,000 clusters, and more members than it has places for."""
    with tempfile.TemporaryDirectory(prefix="rusd-test.") as directory, WitnessServer(program, directory) as witness:
        clients = [Client(witness.endpoint) for _ in range(CLIENTS_MAX + 8)]
        for cluster in range(CLUSTERS):
            folder = os.path.join(directory, "%x-77" % cluster)
            os.mkdir(folder)
            os.symlink("term=0 member=0 log-term=0", os.path.join(folder, "1"))
        check(all(read(clients[cluster % len(clients)], cluster)[0] == 1 for cluster in range(0, CLUSTERS, 10)), "a record is missing")
        check(replace(clients[0], 7, 1, b"term=1 member=1 log-term=1").succeeded, "a record is replaced")
        # The sanitizer has memory of its own.
        check(witness.memory() < MEMORY_MAX or "-asan" in program, "it takes %d bytes" % witness.memory())


def test_many_vote_at_once(program: str) -> None:
    """Both members of many clusters want a vote, as many at one time as the witness has places for.  Who gets no answer reads the record, as members do."""
    with tempfile.TemporaryDirectory(prefix="rusd-test.") as directory:
        clients: queue.SimpleQueue[Client] = queue.SimpleQueue()

        def gets_vote(cluster: int, member: int) -> bool:
            text, client = b"term=1 member=%x log-term=1" % member, clients.get()
            try:
                while True:
                    try:
                        number, known = read(client, cluster)
                        if number != 0 or replace(client, cluster, 0, text).succeeded:
                            return known in (b"", text)
                    except client.grpc.RpcError as error:
                        check(error.code() == client.grpc.StatusCode.UNAVAILABLE, "a vote fails: %s" % error)
            finally:
                clients.put(client)
        with WitnessServer(program, directory) as witness, concurrent.futures.ThreadPoolExecutor(CLIENTS_MAX) as together:
            for _ in range(CLIENTS_MAX):
                clients.put(Client(witness.endpoint))
            answers = list(together.map(gets_vote, [n // 2 for n in range(2 * VOTING)], [1, 2] * VOTING))
            check(witness.memory() < MEMORY_MAX or "-asan" in program, "it takes %d bytes" % witness.memory())
            print("# %d bytes of memory" % witness.memory())
        with WitnessServer(program, directory) as witness:
            client = Client(witness.endpoint)
            for cluster in range(VOTING):
                won = [member for member in (1, 2) if answers[2 * cluster + member - 1]]
                check(len(won) == 1, "members with the vote in cluster %d: %s" % (cluster, won))
                check(read(client, cluster)[1] == b"term=1 member=%x log-term=1" % won[0], "a vote is lost")


def test_members_show_certificates(program: str) -> None:
    """Also after the certificate of the witness was replaced."""
    with tempfile.TemporaryDirectory(prefix="rusd-test.") as directory:
        authority, other = Authority(directory, "authority"), Authority(directory, "other")
        member, stranger = authority.issue("member"), other.issue("stranger")
        cert, key = authority.issue("witness", ip="127.0.0.1")
        with WitnessServer(program, os.path.join(directory, "data"), "--cert-file", cert, "--key-file", key, "--trusted-ca-file", authority.cert, "--client-cert-auth",
                           scheme="https") as witness:
            check(read(Client(witness.endpoint, Tls(authority.cert, *member)), 7) == (0, b""), "a member is answered")
            for shown in (stranger, (None, None)):
                client = Client(witness.endpoint, Tls(authority.cert, *shown))
                try:
                    client.call("KV/Range", client.message("RangeRequest", key=key_of(7)), timeout=2)
                    check(False, "somebody without a good certificate is answered")
                except client.grpc.RpcError:
                    pass
            new = other.issue("witness", ip="127.0.0.1")
            os.replace(new[1], key)
            os.replace(new[0], cert)
            wait_until(lambda: read(Client(witness.endpoint, Tls(other.cert, *member)), 7) == (0, b""), "it shows its new certificate")


def test_mistakes_are_told(program: str) -> None:
    with tempfile.TemporaryDirectory(prefix="rusd-test.") as directory:
        file = os.path.join(directory, "file")
        open(file, "w").close()
        for words, status, reason in (((), 2, "--data-dir is missing"), (("--data-dir",), 2, "missing value"),
                                      (("--data-dir", file), 1, "cannot use the directory"),
                                      (("--data-dir", file, "--client-cert-auth"), 1, "cannot take effect"),
                                      (("--data-dir", file, "--client-cert-auth", "--strict-security"), 2, "cannot take effect"),
                                      (("--data-dir", file, "--trusted-ca-file=a", "--listen-client-urls=http://[::1]:1,http://0.0.0.0:1"), 2, "cannot take effect"),
                                      (("--data-dir", file, "--client-cert-auth", "--listen-client-urls=https://127.0.0.1:1"), 2, "needs a CA"),
                                      (("--data-dir", directory, "--listen-client-urls", "localhost"), 1, "invalid listen URL"),
                                      (("--data-dir", directory, "--listen-client-urls", "https://127.0.0.1:%d" % free_ports(1)[0]), 1, "CertFile")):
            ended = subprocess.run([program, *words], capture_output=True, text=True, timeout=PATIENCE)
            check(ended.returncode == status and reason in ended.stderr, "%s: %d, %s" % (words, ended.returncode, ended.stderr))
