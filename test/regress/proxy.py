"""rusdctl behind a forward proxy: HTTPS_PROXY and NO_PROXY [ctl-9].

The mock proxy sends every tunnel to one loopback port, whatever name it is asked for.

test/regress/proxy.py
"""
import base64
import contextlib
import os
import pathlib
import select
import shutil
import socket
import socketserver
import subprocess
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from certs import Authority
from node import PATIENCE, Node, Tls, wait_until

ENDPOINT = "db.rusd.test:2379"
OPEN = b"HTTP/1.1 200 OK\r\nVia: mock\r\n\r\n"
FORBIDDEN = b"HTTP/1.1 403 Forbidden\r\n\r\n"


class Tunnel(socketserver.BaseRequestHandler):
    def handle(self):
        with contextlib.suppress(OSError):
            head = b""
            while not head.endswith(b"\r\n\r\n"):
                head += self.request.recv(1) or b"\r\n\r\n"
            self.server.requests.append(head.decode())
            responses = self.server.responses
            response = responses.pop(0) if len(responses) > 1 else responses[0]
            if response is None:
                self.request.recv(1)
            elif b" 200" not in response:
                self.request.sendall(response)
            else:
                with socket.create_connection(("127.0.0.1", self.server.target)) as far:
                    self.request.sendall(response)
                    while data := (side := select.select([self.request, far], [], [])[0][0]).recv(65536):
                        (far if side is self.request else self.request).sendall(data)


@contextlib.contextmanager
def mock_proxy(*responses, target=None):
    """Gives the responses in turn and repeats the last.  None is no response."""
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Tunnel) as proxy:
        proxy.responses, proxy.target, proxy.requests = list(responses), target, []
        proxy.address = "127.0.0.1:%d" % proxy.server_address[1]
        thread = threading.Thread(target=proxy.serve_forever, args=(0.05,))
        thread.start()
        try:
            yield proxy
        finally:
            proxy.shutdown()
            thread.join()


def run(ctl, endpoint, *words, prefix=(), **variables):
    environment = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
    # The tests count requests, and a timeout on a loaded machine would add one.
    timeouts = ["--%s-timeout=%ds" % (name, PATIENCE) for name in ("dial", "command")]
    done = subprocess.run([*prefix, ctl, *timeouts, "--endpoints", endpoint, *(words or ("put", "a", "1"))], stdin=subprocess.DEVNULL,
                          capture_output=True, text=True, env={**environment, **variables}, timeout=2 * PATIENCE)
    return done.returncode, done.stdout + done.stderr


@pytest.mark.smoke
def test_tunnel(ctl, server):
    with Node(server) as node, mock_proxy(OPEN, target=node.client) as proxy:
        for variables in ({"HTTPS_PROXY": "http://%s/" % proxy.address, "https_proxy": "not a URL"},
                          {"HTTPS_PROXY": "", "https_proxy": proxy.address}):
            assert run(ctl, "http://" + ENDPOINT, **variables) == (0, "OK\n")
            request = proxy.requests.pop()
            assert request.startswith("CONNECT %s HTTP/1.1\r\nHost: %s\r\n" % (ENDPOINT, ENDPOINT))
            assert "Authorization" not in request
        for userinfo, sent in (("me:p%40ss:w@rd", b"me:p@ss:w@rd"), ("me", b"me:")):
            assert run(ctl, ENDPOINT, HTTPS_PROXY="http://%s@%s" % (userinfo, proxy.address)) == (0, "OK\n")
            assert "\r\nProxy-Authorization: Basic %s\r\n" % base64.b64encode(sent).decode() in proxy.requests.pop()
        for endpoint in (node.endpoint, "localhost:%d" % node.client, ":%d" % node.client):
            assert run(ctl, endpoint, HTTPS_PROXY=proxy.address) == (0, "OK\n")
        assert proxy.requests == []
        assert run(ctl, "https://" + ENDPOINT, HTTPS_PROXY=proxy.address)[0] == 2
        wait_until(lambda: len(proxy.requests) == 3, "both HTTP/1 probes for the right scheme use the proxy")


@pytest.mark.smoke
def test_unavailable_is_retried(ctl, server):
    with Node(server) as node, mock_proxy(b"HTTP/1.1 503 Down\r\n\r\n", b"", b"HTTP/1.0 200\n\n", target=node.client) as proxy:
        assert run(ctl, ENDPOINT, HTTPS_PROXY=proxy.address) == (0, "OK\n")
        assert len(proxy.requests) == 3


@pytest.mark.smoke
def test_tls_is_end_to_end(ctl, server):
    authority = Authority(tempfile.mkdtemp(), "authority")
    cert, key = authority.issue("server", ip="127.0.0.1", dns="db.rusd.test")
    with Node(server, ["--cert-file", cert, "--key-file", key], tls=Tls(authority.cert)) as node, \
            mock_proxy(OPEN, target=node.client) as proxy:
        words = ("--cacert", authority.cert, "put", "a", "1")
        assert run(ctl, "https://" + ENDPOINT, *words, HTTPS_PROXY=proxy.address) == (0, "OK\n")
        # The certificate names the proxy's address, which must not count.
        status, output = run(ctl, "https://other.rusd.test:2379", *words, HTTPS_PROXY=proxy.address)
        assert status == 2 and "hostname mismatch" in output


@pytest.mark.smoke
@pytest.mark.parametrize("response, url, error", [
    (b"HTTP/1.1 407 s3cret\r\n\r\ns3cret", "http://me:s3cret@%s", "HTTP status 407: check the user and password"),
    (b"s3cret\r\n\r\n", "me:s3cret@%s", "the response is not HTTP"),
    (b"x" * 70000, "me:s3cret@%s", "the response is not HTTP"),
    (FORBIDDEN, "http://me:s3cret/x@%s", "HTTPS_PROXY: not a valid URL"),
    (FORBIDDEN, "http://%s/s3cret@", "HTTPS_PROXY: not a valid URL"),
    (FORBIDDEN, "http://%s:s3cret", "HTTPS_PROXY: not a valid URL"),
    (FORBIDDEN, "http://me:" + "s3cret" * 600 + "@%s", "HTTPS_PROXY: not a valid URL"),
    (FORBIDDEN, "https://me:s3cret@%s", "credentials need the scheme http://"),
], ids=lambda value: str(value)[:16])
def test_permanent_errors(ctl, response, url, error):
    with mock_proxy(response) as proxy:
        status, output = run(ctl, ENDPOINT, "--debug", "get", "a", HTTPS_PROXY=url % proxy.address)
        assert status == 2 and error in output and "s3cret" not in output
        assert len(proxy.requests) == (response != FORBIDDEN)


@pytest.mark.smoke
def test_silent_proxy(ctl):
    with mock_proxy(None) as proxy:
        status, output = run(ctl, ENDPOINT, "--command-timeout=300ms", "get", "a", HTTPS_PROXY=proxy.address)
        assert status == 2 and "through proxy %s: request timed out" % proxy.address in output


@pytest.mark.smoke
@pytest.mark.parametrize("no_proxy, direct, proxied", [
    ("", "localhost:1 127.9.9.9:1 [::1]:1 [::ffff:127.0.0.1]:1 unix:///nowhere", "a.test:1 localhost.test:1 192.0.2.1:1"),
    ("b.test, * ", "a.test:1 192.0.2.1:1", ""),
    (" A.test ,,", "a.test:1 x.a.TEST:1", "xa.test:1 a.test.test:1"),
    (".a.test,*.b.test", "x.a.test:1 x.b.test:1", "a.test:1 b.test:1"),
    ("a.test:1,192.0.2.1:1,[2001:db8::1]:1", "a.test:1 192.0.2.1:1 [2001:db8:0::1]:1", "a.test:2 192.0.2.1:2 [2001:db8::1]:2"),
    ("192.0.2.1,2001:db8::1,2.2", "192.0.2.1:1 [::ffff:192.0.2.1]:1 [2001:db8::1]:2", "192.0.2.2:1 [2001:db8::]:1"),
    ("192.0.2.9/25,2001:db8::/33", "192.0.2.127:1 [2001:db8:7fff::]:1", "192.0.2.128:1 [2001:db8:8000::]:1 a.test:1"),
    ("::/0,192.0.2.1/33,192.0.2.1/,192.0.2.0/24:1", "[2001:db8::1]:1", "192.0.2.1:1"),
])
def test_no_proxy(ctl, no_proxy, direct, proxied):
    """A malformed HTTPS_PROXY shows who would use it.  An empty network namespace stops the others."""
    prefix = ("unshare", "-rn")
    if not shutil.which("unshare") or subprocess.run([*prefix, "true"]).returncode != 0:
        pytest.skip("needs a network namespace")
    for i, endpoint in enumerate(direct.split() + proxied.split()):
        status, output = run(ctl, endpoint, "--command-timeout=20ms", "get", "a", prefix=prefix, HTTPS_PROXY="not a URL",
                             **{("NO_PROXY", "no_proxy")[i % 2]: no_proxy})
        assert status == 2 and ("HTTPS_PROXY" in output) == (endpoint in proxied.split()), endpoint


@pytest.mark.slow
def test_switch_needs_proof(ctl, server):
    """A refused connection to the proxy does not prove that the old member has stopped."""
    directory = pathlib.Path(tempfile.mkdtemp())
    os.mkfifo(directory / "resume")
    with Node(server) as old, Node(server) as new, mock_proxy(OPEN, target=old.client) as proxy, ThreadPoolExecutor() as pool:
        switch = pool.submit(run, ctl, new.endpoint, "follow", "--from", ENDPOINT, "--snapshot-dir", new.directory, "--switch",
                             "--command-timeout=10s", "--stop-command", "cd %s && touch stopping && cat resume" % directory,
                             HTTPS_PROXY=proxy.address)
        wait_until(lambda: (directory / "stopping").exists() or switch.done(), "the stop command runs")
        assert not switch.done(), switch.result()
        proxy.shutdown()
        proxy.socket.close()
        (directory / "resume").write_text("")
        status, output = switch.result()
        assert status != 0 and "could not determine whether a member still runs" in output and "Connection refused" in output
