"""TLS files as deployments provide them: templated, malformed, from pipes, large, and about to expire.

test/cluster/tls_files.py
"""
import os
import ssl
import subprocess
import threading
from pathlib import Path

import pytest

from certs import Authority, openssl
from handshakes import has_any, refusal, replace, serial_of, serial_shown
from node import DEDICATED, PATIENCE, Node, Tls, free_ports, wait_until

pytestmark = pytest.mark.smoke

DAY = 86400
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
    openssl("x509", "-req", "-in", cert[:-3] + "csr", "-extfile", cert[:-3] + "ext", "-CA", authority.cert, "-CAkey", authority.key, "-out", renewed)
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


def test_unhashed_system_ca(program, ctl, authority):
    """Go reads every file in a CA directory."""
    cert, key = authority.issue("server", ip="127.0.0.1")
    os.mkdir(authority.path("cas"))
    os.mkfifo(authority.path("cas/pipe"))
    write(authority.path("cas/any-name"), Path(authority.cert).read_text().replace("\n", "\n\n"))
    environment = {"SSL_CERT_DIR": authority.path("cas"), "SSL_CERT_FILE": authority.path("missing")}
    with Node(program, ["--cert-file", cert, "--key-file", key], tls=Tls(authority.cert)) as node:
        subprocess.run([ctl, "--endpoints=https://" + node.endpoint, "--command-timeout=%ds" % PATIENCE, "get", "k"], env=os.environ | environment, check=True)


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


def not_after(path):
    return ssl.cert_time_to_seconds(subprocess.check_output(["openssl", "x509", "-in", path, "-noout", "-enddate"], text=True).strip().split("=")[1])


def test_expiry_metrics(program, authority):
    (cert, key), peer, dialer = (authority.issue(name, ip="127.0.0.1", seconds=hours * 3600) for name, hours in (("server", 5), ("peer", 6), ("dialer", 7)))
    ca, extended = Path(authority.cert).read_text(), authority.path("extended.crt")
    openssl("req", "-x509", "-key", authority.key, "-subj", "/CN=authority", "-days", "3650", "-addext", "basicConstraints=CA:true", "-out", extended)
    bundle = write(authority.path("bundle"), ca)
    flags = ["--cert-file", cert, "--key-file", key, "--trusted-ca-file", bundle, "--peer-cert-file", peer[0], "--peer-key-file", peer[1],
             "--peer-client-cert-file", dialer[0], "--peer-client-key-file", dialer[1], "--peer-trusted-ca-file", authority.cert]
    # flag: (expiry, how long before it the renewal is due)
    expected = {"cert-file": (not_after(cert), DAY / 10), "peer-cert-file": (not_after(peer[0]), DAY / 10), "peer-client-cert-file": (not_after(dialer[0]), DAY / 10),
                "trusted-ca-file": (not_after(authority.cert), DAY / 5), "peer-trusted-ca-file": (not_after(authority.cert), DAY / 5)}
    with with_peer_tls(Node(program, flags, start=False, tls=Tls(authority.cert, *peer))) as node:
        def is_shown():
            metrics = node.metrics()
            shown = {flag: [metrics.get('rusd_tls_%s_timestamp_seconds{flag="%s"}' % (name, flag)) for name in ("expiry", "renewal_due")] for flag in expected}
            # openssl reads the clock once for each end of the validity period.
            return all(shown[flag][0] == end and abs(end - margin - shown[flag][1]) <= PATIENCE / 10 for flag, (end, margin) in expected.items())

        node.start()
        assert is_shown()
        assert any("a certificate expires soon" in line and bundle in line for line in node.log())
        authority.issue("server", ip="127.0.0.1", seconds=8 * 3600)
        write(bundle, ca + Path(extended).read_text())
        expected |= {"cert-file": (not_after(cert), DAY / 10), "trusted-ca-file": (not_after(extended), 30 * DAY)}
        wait_until(is_shown, "the metrics follow a reload, and ignore a CA that was extended")
        write(bundle, "unusable")
        wait_until(lambda: node.metrics()[RELOAD_FAILED] == 1, "the reload fails")
        assert is_shown()
