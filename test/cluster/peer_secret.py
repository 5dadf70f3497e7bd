"""--peer-secret-file: mutual TLS between members from one shared secret.

test/cluster/peer_secret.py
"""
import hashlib
import hmac
import os
import select
import socket
import ssl
import subprocess

import pytest

from cluster import ELECTION_MS, Cluster
from node import PATIENCE, Client, change_members, check, wait_until
from witnesses import Witness

pytestmark = pytest.mark.smoke

SECRET = "0123456789abcdef0123456789abcdef"
WRONG = "the other side has another --peer-secret-file"


def write(path, text):
    path.with_suffix(".new").write_text(text)
    os.rename(path.with_suffix(".new"), path)
    return "--peer-secret-file=%s" % path


def public_key(secret):
    """HKDF by RFC 5869.  Members of all versions must derive the same key."""
    seed = hmac.digest(hmac.digest(b"", secret.encode(), "sha256"), b"rusd peer secret: Ed25519 key 1\x01", "sha256")
    pkcs8 = bytes.fromhex("302e020100300506032b657004220420") + seed
    return subprocess.run("openssl pkey -inform DER -pubout -outform DER".split(), input=pkcs8, capture_output=True, check=True).stdout


def stranger(port):
    """Returns the certificate at this port, after checking that a client without one gets no response."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with context.wrap_socket(socket.create_connection(("127.0.0.1", port), PATIENCE)) as connection:
        certificate = connection.getpeercert(True)
        try:
            connection.sendall(b"GET /probe HTTP/1.1\r\nHost: a\r\n\r\n")
            response = connection.recv(100)
        except (ssl.SSLError, ConnectionError):
            response = b""
    check(response == b"", "a client without a certificate gets %r" % response)
    return certificate


def test_cluster(program, tmp_path):
    """A member with a wrong secret stays out, and joins as a learner once its file is corrected."""
    with Cluster(program, 3, flags=["--initial-cluster-state=auto", "--log-level=debug"], scheme="https", election_ms=ELECTION_MS) as cluster:
        a, b, c = cluster.members.values()
        for member, text in ((a, SECRET), (b, SECRET + "\r\n"), (c, SECRET.upper())):
            member.flags.append(write(tmp_path / member.name, text))
            member.launch()
        for member in (a, c):
            member.tells(WRONG, "%s names the cause" % member.name)
        write(tmp_path / c.name, SECRET + "\n")
        for member in (a, b, c):
            member.wait_ready()
        cluster.all_write(b"k")
        certificate = stranger(a.peer)
        check(public_key(SECRET) in certificate, "the key is derived as documented")
        check(hashlib.sha256(certificate).hexdigest() == "77dc86460e33cea7b93321257409d93c8d366daffd37a8d055155f1768584343", "the certificate has changed: %s" % hashlib.sha256(certificate).hexdigest())
        check(not any("rusd_tls_expiry" in name for name in a.metrics()), "the certificate expires")

        write(tmp_path / a.name, "short")
        check(stranger(a.peer) == certificate, "an unusable file replaces the secret")
        a.tells("could not reload TLS files", "the short secret is reported")
        check(not any(SECRET in line.lower() for member in (a, b, c) for line in member.log()), "the secret is in the server log")


def test_other_certificate_is_rejected(program, tmp_path):
    """The client does not verify the server here, so the server's own check decides."""
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/O=rusd peer secret", "-set_serial", "1",
                    "-keyout", tmp_path / "key", "-out", tmp_path / "cert"], capture_output=True, check=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode, context.maximum_version = False, ssl.CERT_NONE, ssl.TLSVersion.TLSv1_2
    context.load_cert_chain(tmp_path / "cert", tmp_path / "key")
    with Cluster(program, 1, flags=[write(tmp_path / "secret", SECRET)], scheme="https", election_ms=ELECTION_MS) as cluster:
        cluster.start()
        member = cluster.members["m0"]
        with socket.create_connection(("127.0.0.1", member.peer), PATIENCE) as connection, pytest.raises((ssl.SSLError, ConnectionError)):
            context.wrap_socket(connection)
        member.tells(WRONG, "the rejection is logged")


def test_no_plaintext_to_peers(program, tmp_path):
    """Of a member's two URLs, only the one with TLS is ever used."""
    with Cluster(program, 1, flags=[write(tmp_path / "secret", SECRET)], scheme="https", election_ms=ELECTION_MS) as cluster, \
            socket.create_server(("127.0.0.1", 0)) as plain, socket.create_server(("127.0.0.1", 0)) as secure:
        cluster.start()
        urls = ["http://127.0.0.1:%d" % plain.getsockname()[1], "https://127.0.0.1:%d" % secure.getsockname()[1]]
        client = Client(cluster.members["m0"].endpoint)
        change_members(client, "MemberAdd", client.message("MemberAddRequest", peerURLs=urls, isLearner=True))
        client.close()
        for _ in range(3):
            check(select.select([plain, secure], [], [], PATIENCE)[0] == [secure], "only the https URL is dialed")
            secure.accept()[0].close()


def test_witness(program, build, ctl, tmp_path):
    flag = write(tmp_path / "secret", SECRET)
    with Cluster(program, 2, flags=[flag], scheme="https", election_ms=ELECTION_MS) as cluster, Witness(build + "/rusd_witness", "https", [flag]) as witness:
        cluster.start()
        a, b = cluster.members.values()
        subprocess.run([ctl, "--endpoints", a.endpoint, "--command-timeout=60s", "member", "add", "w", "--witness", "--promote", "--peer-urls", witness.url], check=True)
        stranger(int(witness.url.rpartition(":")[2]))
        b.stop()
        wait_until(lambda: a.metrics()["rusd_witness_held"] == 1, "one member leads with the witness's vote")
    done = subprocess.run([build + "/rusd_witness", "--data-dir", tmp_path / "w", flag], capture_output=True, text=True, timeout=PATIENCE)
    check(done.returncode != 0 and "needs https URLs" in done.stderr, done.stderr)


@pytest.mark.parametrize("secret, flags, text", [
    (SECRET[:-1] + "\n", [], "shorter than 32 bytes"),
    (SECRET, ["--listen-peer-urls=https://127.0.0.1:1,http://127.0.0.1:2"], "a peer URL has no TLS"),
    (SECRET, ["--initial-advertise-peer-urls=http://127.0.0.1:1"], "a peer URL has no TLS"),
    (SECRET, ["--initial-cluster=m0=https://127.0.0.1:1,m1=HTTP://127.0.0.1:2"], "a peer URL has no TLS"),
    (SECRET, ["--peer-auto-tls"], "replaces all peer certificates"),
    (SECRET, ["--peer-trusted-ca-file=ca"], "replaces all peer certificates"),
    (SECRET, ["--peer-cert-file=a", "--peer-key-file=b"], "replaces all peer certificates"),
])
def test_refusals(program, tmp_path, secret, flags, text):
    with Cluster(program, 1, flags=[write(tmp_path / "secret", secret), *flags], scheme="https") as cluster:
        member = cluster.members["m0"]
        member.launch()
        check(member.wait() > 0 and member.logged(text), "rusd does not refuse with %r" % text)
