"""What rusd takes from OpenSSL: openssl.cnf, providers, system CAs and key exchange.

test/cluster/tls_library.py
"""
from __future__ import annotations

import os
import re
import shutil
import socket
import ssl
import subprocess
from pathlib import Path

import pytest

from certs import RSA, Authority, openssl
from node import PATIENCE, Node, Tls, check, missing

pytestmark = pytest.mark.smoke

SYSTEM_DEFAULT = "openssl_conf=init\n[init]\nssl_conf=ssl\n[ssl]\nsystem_default=tls\n[tls]\n"
MODES = ([], ["--max-dedicated-backends", "0"])


@pytest.fixture
def ca(authority):
    return authority


def serve(program: str, ca: Authority, flags: list[str], environment: dict[str, str]) -> Node:
    cert, key = ca.issue("server", ip="127.0.0.1")
    return Node(program, ["--cert-file", cert, "--key-file", key, *flags], environment, tls=Tls(ca.cert, cert, key))


def configured(ca: Authority, text: str) -> dict[str, str]:
    Path(ca.path("openssl.cnf")).write_text(text)
    return {"OPENSSL_CONF": ca.path("openssl.cnf")}


def cipher(node: Node, tls: Tls, version: ssl.TLSVersion = ssl.TLSVersion.TLSv1_3) -> str | None:
    """Returns the suite of a connection that was served, or None if it was rejected."""
    context = tls.context()
    context.maximum_version = version
    with socket.create_connection(("127.0.0.1", node.client), PATIENCE) as plain:
        try:
            with context.wrap_socket(plain, server_hostname="127.0.0.1") as stream:
                stream.sendall(b"GET /version HTTP/1.1\r\nHost: x\r\n\r\n")
                return stream.cipher()[0] if stream.recv(100).startswith(b"HTTP/1.1 200") else None
        except (ssl.SSLError, ConnectionError):
            return None


def test_configured_suites(program: str, ca: Authority) -> None:
    text = SYSTEM_DEFAULT + "Ciphersuites=TLS_AES_256_GCM_SHA384\nCipherString=CHACHA20\n"
    with serve(program, ca, [], configured(ca, text)) as node:
        found = cipher(node, node.tls), cipher(node, node.tls, ssl.TLSVersion.TLSv1_2)
        check(found == ("TLS_AES_256_GCM_SHA384", "ECDHE-ECDSA-CHACHA20-POLY1305"), str(found))


def test_configured_version_and_level(program: str, ca: Authority) -> None:
    text = SYSTEM_DEFAULT + "MinProtocol=TLSv1.3\nCipherString=DEFAULT:@SECLEVEL=3\n"
    with serve(program, ca, ["--trusted-ca-file", ca.cert], configured(ca, text)) as node:
        check(cipher(node, node.tls) is not None, "TLS 1.3 is rejected")
        check(cipher(node, node.tls, ssl.TLSVersion.TLSv1_2) is None, "TLS 1.2 is accepted")
        check(cipher(node, Tls(ca.cert, *ca.issue("rsa", keys=RSA))) is None, "RSA-2048 is accepted at level 3")
        node.tells("key too weak", "the reason is logged")


def test_fips_without_provider(program: str, ca: Authority) -> None:
    text = "openssl_conf=init\n[init]\nalg_section=algorithms\n[algorithms]\ndefault_properties=fips=yes\n"
    with Node(program, environment=configured(ca, text), start=False) as node:
        node.launch()
        check(node.wait() == 1 and node.logged("could not initialize OpenSSL"), "no clear refusal")


def test_system_cas(program: str, ctl: str, ca: Authority) -> None:
    """They verify servers only."""
    in_file, stranger = Authority(ca.directory, "file"), Authority(ca.directory, "stranger")
    os.mkdir(ca.path("hashed"))
    shutil.copy(ca.cert, ca.path("hashed"))
    openssl("rehash", ca.path("hashed"))
    environment = os.environ | {"SSL_CERT_DIR": ca.path("missing") + ":" + ca.path("hashed"), "SSL_CERT_FILE": in_file.cert}
    for issuer in (ca, in_file, stranger):
        with serve(program, issuer, [], {}) as node:
            done = subprocess.run([ctl, "--endpoints=https://" + node.endpoint, "--command-timeout=%ds" % (2 if issuer is stranger else PATIENCE), "get", "k"],
                                  env=environment, capture_output=True, text=True, check=False)
            check("unable to get local issuer" in done.stderr if issuer is stranger else done.returncode == 0, "%s: %s" % (issuer.name, done.stderr))


def version_of(pattern: str, *argv: str) -> tuple[int, ...]:
    return tuple(map(int, re.findall(pattern + r"(\d+)\.(\d+)", subprocess.check_output(argv, text=True))[0]))


@pytest.mark.parametrize("setting, named", [("MinProtocol=TLSv1.0", "TLSv1.0"), ("MinProtocl=TLSv1.3", "MinProtocl"), ("Groups=X25519:kyber768", "kyber768")])
def test_invalid_setting(program: str, ca: Authority, setting: str, named: str) -> None:
    """What starts with OpenSSL 3.0 also starts with later versions, which can report the setting."""
    environment = configured(ca, "config_diagnostics=1\n" + SYSTEM_DEFAULT + "Ciphersuites=TLS_AES_256_GCM_SHA384\n" + setting + "\n")
    with serve(program, ca, [], environment) as node:
        check(cipher(node, node.tls) == "TLS_AES_256_GCM_SHA384", "the valid setting is lost")
        subprocess.run([program + "ctl", "--endpoints=https://127.0.0.1:%d" % node.client, "--cacert", ca.cert, "--dial-timeout=%ds" % PATIENCE,
                        "--command-timeout=%ds" % PATIENCE, "put", "k", "v"], env=os.environ | environment, check=True)
        if version_of("OpenSSL: ", program, "--version") < (3, 4):
            return
        check(node.logged("ignoring a security setting") and node.logged(named), "not reported")
        node.stop()
        node.flags.append("--strict-security")
        node.launch()
        check(node.wait() == 1 and node.logged("could not set up TLS"), "the server is not strict")
        witness = subprocess.run([program + "_witness", "--strict-security", "--data-dir", ca.path("witness"), "--cert-file", node.tls.cert,
                                  "--key-file", node.tls.key, "--listen-client-urls=https://127.0.0.1:%d" % node.client],
                                 env=os.environ | environment, capture_output=True, text=True, timeout=PATIENCE, check=False)
        check(witness.returncode != 0 and named in witness.stderr, witness.stderr)


def test_post_quantum(program: str, ca: Authority) -> None:
    if version_of("OpenSSL: ", program, "--version") < (3, 5):
        pytest.skip("needs OpenSSL 3.5")
    go = shutil.which("go") or missing("go")
    for mode in MODES:
        with serve(program, ca, mode, {}) as node:
            group = subprocess.check_output([go, "run", Path(__file__).with_name("tls_group.go"), node.endpoint], text=True,
                                            env=dict(os.environ, SSL_CERT_FILE=ca.cert, CGO_ENABLED="0"))
            check(group == "X25519MLKEM768\n", "%s: Go negotiates %s" % (mode, group))


@pytest.mark.parametrize("algorithm", ["ML-DSA-44", "ML-DSA-65", "ML-DSA-87"])
def test_ml_dsa(program: str, ctl: str, directory: str, algorithm: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The CA, the server and the client have such keys.  Python's OpenSSL may be too old, so rusdctl is the client."""
    if min(version_of("OpenSSL: ", program, "--version"), version_of("OpenSSL ", "openssl", "version")) < (3, 5):
        pytest.skip("needs OpenSSL 3.5")
    ca, stranger = (Authority(directory, name, (algorithm,)) for name in ("ca", "stranger"))
    cert, key = ca.issue("server", ip="127.0.0.1")
    # The host's openssl.cnf may restrict the signature algorithms.
    monkeypatch.setenv("OPENSSL_CONF", configured(ca, "")["OPENSSL_CONF"])

    def put(identity: tuple[str, str], *options: str) -> bool:
        return subprocess.run([ctl, "--endpoints=https://" + node.endpoint, "--cacert", ca.cert, "--cert", identity[0], "--key", identity[1], *options,
                               "put", "key", "value"]).returncode == 0

    for mode in MODES:
        with Node(program, ["--cert-file", cert, "--key-file", key, "--trusted-ca-file", ca.cert, "--client-cert-auth", *mode], tls=Tls(), start=False) as node:
            node.launch()
            node.tells("ready to serve client requests", "it does not start")
            check(put(ca.issue("client"), "--dial-timeout=%ds" % PATIENCE, "--command-timeout=%ds" % PATIENCE), "%s: the client is rejected" % mode)
            check(not put(stranger.issue("client"), "--command-timeout=1s"), "%s: another CA is accepted" % mode)
