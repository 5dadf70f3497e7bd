"""TLS files as deployments provide them: templated, malformed, from pipes, and large.

test/cluster/tls_files.py
"""
import os
import subprocess
import threading
from pathlib import Path

import pytest

from certs import Authority
from node import DEDICATED, PATIENCE, Node, Tls, free_ports, wait_until
from tls import has_any, refusal, replace, serial_of, serial_shown

pytestmark = pytest.mark.smoke

RELOAD_FAILED = 'rusd_condition{condition="tls-reload-failed"}'


def write(path, text):
    Path(path + ".new").write_text(text)
    os.rename(path + ".new", path)
    return path


def piped(source):
    """Returns a FIFO whose only writer delivers the file once."""
    path = source + ".fifo"
    os.mkfifo(path)
    threading.Thread(target=Path(path).write_bytes, args=[Path(source).read_bytes()], daemon=True).start()
    return path


def with_peer_tls(node):
    url = "https://127.0.0.1:%d" % node.peer
    node.flags += ["--listen-peer-urls=" + url, "--initial-advertise-peer-urls=" + url, "--initial-cluster=default=" + url]
    return node


def test_malformed_blocks(program, authority):
    """[tls-7]"""
    cert, key = authority.issue("server", ip="127.0.0.1")
    ca, other = Path(authority.cert).read_text(), Authority(authority.directory, "other")
    bundle = write(authority.path("bundle"), ca.replace("\n", "\n\n") + ca[:100])
    newcomer = Tls(authority.cert, *other.issue("newcomer")).context()
    with Node(program, ["--cert-file", cert, "--key-file", key, "--trusted-ca-file", bundle], tls=Tls(authority.cert, cert, key)) as node:
        node.tells("%s: line %d: the block is truncated" % (bundle, 2 * ca.count("\n") + 1), "the skipped block is reported")
        write(bundle, ca + Path(other.cert).read_text() + ca[:100])
        assert refusal(node.client, newcomer) is None, "a file that was always malformed is reloaded"
        write(bundle, ca + Path(other.cert).read_text())
        assert refusal(node.client, newcomer) is None
        write(bundle, ca + Path(other.cert).read_text()[:100])
        assert refusal(node.client, newcomer) is None, "a half-written file is not loaded"
        wait_until(lambda: node.metrics()[RELOAD_FAILED] == 1, "the half-written file raises the condition")


def test_server_reads_pipes(program, authority):
    """Three contexts share each pipe, and survive reloads of the other files [tls-6]."""
    (cert, key), jwt = authority.issue("server", ip="127.0.0.1"), authority.issue("jwt")[1]
    renewed, shown = authority.path("renewed.crt"), write(authority.path("shown.crt"), Path(cert).read_text())
    subprocess.run(["openssl", "x509", "-req", "-in", cert[:-3] + "csr", "-extfile", cert[:-3] + "ext", "-CA", authority.cert, "-CAkey", authority.key,
                    "-out", renewed], check=True, capture_output=True)
    files, tls = {"cert-file": shown, "key-file": piped(key), "trusted-ca-file": piped(authority.cert)}, Tls(authority.cert, cert, key)
    flags = ["--%s%s=%s" % (side, flag, path) for side in ("", "peer-") for flag, path in files.items()]
    flags += ["--client-crl-file", piped(authority.revoke()), "--auth-token=jwt,sign-method=ES256,priv-key=" + piped(jwt)]
    with with_peer_tls(Node(program, flags, DEDICATED, start=False, tls=tls)) as node:
        node.start()
        replace(shown, renewed)
        assert serial_shown(node.client, tls, "127.0.0.1") == serial_of(renewed)
        assert not node.logged("could not reload")
        if os.geteuid() == 0:       # [tls-1]
            secret = [Path(key).read_bytes().splitlines()[2]]
            assert has_any(node.pid, secret) and not has_any(node.of_kind("raft")[0], secret)
        os.unlink(shown)
        os.mkfifo(shown)
        wait_until(lambda: node.metrics()[RELOAD_FAILED] == 1, "a new pipe fails the reload without blocking")
        node.tells("pipes are read only at startup", "the cause is logged")


def test_tools_read_pipes(build, ctl, authority):
    cert, key = authority.issue("witness", ip="127.0.0.1")
    both, port = piped(write(authority.path("both"), Path(cert).read_text() + Path(key).read_text())), free_ports(1)[0]
    argv = [build + "/rusd_witness", "--data-dir", authority.path("witness"), "--listen-client-urls=https://127.0.0.1:%d" % port,
            "--cert-file", both, "--key-file", both, "--trusted-ca-file", piped(authority.cert)]
    with subprocess.Popen(argv, stderr=subprocess.PIPE, text=True) as witness:
        try:
            assert "listening on" in witness.stderr.readline()
            script = '"$1" --endpoints "$2" --command-timeout 60s --cacert <(cat "$3") --cert <(cat "$4") --key /dev/stdin get /rusd-witness/1/77'
            subprocess.run(["bash", "-c", script, "-", ctl, "127.0.0.1:%d" % port, authority.cert, cert], input=Path(key).read_bytes(),
                           check=True, timeout=2 * PATIENCE)
        finally:
            witness.kill()


def test_unhashed_system_ca(program, authority):
    """Go reads every file in a CA directory."""
    cert, key = authority.issue("server", ip="127.0.0.1")
    os.mkdir(authority.path("cas"))
    os.mkfifo(authority.path("cas/pipe"))
    write(authority.path("cas/any-name"), Path(authority.cert).read_text().replace("\n", "\n\n"))
    environment = {"SSL_CERT_DIR": authority.path("cas"), "SSL_CERT_FILE": authority.path("missing")}
    with Node(program, ["--cert-file", cert, "--key-file", key, "--client-cert-auth"], environment, tls=Tls(authority.cert, cert, key)) as node:
        stranger = Authority(authority.directory, "stranger").issue("client")
        assert refusal(node.client, Tls(authority.cert, *stranger).context()) is not None


def many_names(authority, count):
    """Each name takes 42 bytes."""
    return authority.issue("many-%d" % count, ip="127.0.0.1", dns=",DNS:".join("node-%04d.region.production.example.test" % i for i in range(count)))


@pytest.mark.parametrize("version", ["TLS1.2", "TLS1.3"])
def test_large_certificate(program, authority, version):
    cert, key = many_names(authority, 6000)
    flags = ["--cert-file", cert, "--key-file", key, "--trusted-ca-file", authority.cert, "--tls-max-version", version]
    with Node(program, flags, start=False, tls=Tls(authority.cert, cert, key)) as node:
        node.launch()
        argv = [os.path.join(os.path.dirname(program), "rusdctl"), "--endpoints", node.endpoint, "--cacert", authority.cert, "--cert", cert, "--key", key,
                "--dial-timeout", "60s", "--command-timeout", "60s", "put", "k", "v"]
        node.tells("ready to serve client requests", "the node starts")
        assert subprocess.check_output(argv, text=True) == "OK\n"


def test_oversized_certificate(program, authority):
    cert, key = many_names(authority, 6500)
    with Node(program, ["--cert-file", cert, "--key-file", key], start=False, tls=Tls()) as node:
        node.launch()
        assert node.wait() == 1
        node.tells("the certificate and its chain exceed 256 KiB", "the cause is logged")
