"""The files and the command of the drop-in image, in a chroot.  Needs root.

test/kubernetes/chroot.py
"""
from __future__ import annotations

import contextlib
import errno
import json
import os
import re
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

import alone
from certs import Authority
from node import SLOW_DISK, TOP, check, missing, wait_until

pytestmark = [pytest.mark.smoke, pytest.mark.plain, pytest.mark.alone]

STAGE = Path(TOP, "contrib/container/Containerfile").read_text().partition(" AS drop-in\n")[2]
SETTINGS = dict(re.findall(r"^([A-Z]+) (.*)$", STAGE, re.M))
BUNDLE = "/etc/ssl/certs/ca-certificates.crt"


@pytest.fixture
def root(build, directory):
    if not os.path.exists(BUNDLE):
        missing("ca-certificates")
    if alone.is_inside():
        subprocess.run([TOP + "/contrib/container/make-root", build + "/static.tar", directory + "/root"], check=True)
    return directory + "/root"


def inside(root: str, user: int, *words: str, **variables: str) -> list[str]:
    return ["env", "-i", SETTINGS["ENV"], *("%s=%s" % pair for pair in variables.items()),
            "unshare", "--root", root, "--wd", SETTINGS["WORKDIR"], "--setuid", str(user), "--setgid", str(user), *words]


def succeeds(root: str, user: int, *words: str) -> bool:
    timeouts = {name: value for name, value in os.environ.items() if name.startswith("RUSDCTL_")}
    return subprocess.run(inside(root, user, *words, **timeouts), stdout=subprocess.DEVNULL, timeout=SLOW_DISK).returncode == 0


@contextlib.contextmanager
def container(root: str, user: int, endpoint: str, *login: str, **variables: str) -> Iterator[None]:
    with subprocess.Popen(inside(root, user, *json.loads(SETTINGS["CMD"]), ETCD_LOG_LEVEL="error", **variables)) as server:
        try:
            wait_until(lambda: server.poll() is not None or succeeds(root, user, "etcdctl", "--endpoints", endpoint, *login, "put", "key", "value"), "a put", SLOW_DISK)
            check(server.poll() is None, "the server has exited")
            yield
        finally:
            server.terminate()


def test_size(root: str) -> None:
    total = sum(path.lstat().st_size for path in Path(root).rglob("*"))
    print("# %.1f MB" % (total / 1e6))
    check(total <= 30_000_000, "%d bytes" % total)


def test_defaults(root: str) -> None:
    """Any user can serve, back up and restore.  127.0.0.2 stands for an address other than localhost."""
    with container(root, 12345, "127.0.0.1:2379"):
        with socket.socket() as client:
            check(client.connect_ex(("127.0.0.2", 2379)) == errno.ECONNREFUSED, "it listens only on localhost")
        check(succeeds(root, 12345, "/usr/local/bin/etcdctl", "snapshot", "save", "/tmp/saved.db"), "a backup")
    check(succeeds(root, 12345, "etcdutl", "snapshot", "restore", "/tmp/saved.db", "--data-dir", "restored"), "a restore")


def test_example_of_the_manual(root: str) -> None:
    """Other hosts can connect, and need the password."""
    example = Path(TOP, "doc/installation.md").read_text().partition("    podman run ")[2].partition("\n\n")[0]
    variables = {name: value or "secret" for name, value in re.findall(r"-e (\w+)=?(\S*)", example)}
    with container(root, 0, "127.0.0.2:2379", "--user=root:secret", **variables):
        check(not succeeds(root, 0, "etcdctl", "--endpoints=127.0.0.2:2379", "get", "key"), "an anonymous client reads")


def test_variables(root: str) -> None:
    """Variables override the defaults.  The client has no --cacert, so it must find the CA among those of the image."""
    authority = Authority(root + "/tmp", "ca")
    cert, key = (path[len(root):] for path in authority.issue("server", ip="127.0.0.1"))
    with open(root + BUNDLE, "a") as bundle:
        bundle.write(Path(authority.cert).read_text())
    url = "https://127.0.0.1:1234"
    with container(root, 0, url, ETCD_LISTEN_CLIENT_URLS=url, ETCD_ADVERTISE_CLIENT_URLS=url, ETCD_DATA_DIR="/data", ETCD_CERT_FILE=cert, ETCD_KEY_FILE=key):
        check(os.path.isdir(root + "/data/member"), "the data directory")
        check(not succeeds(root, 0, "etcdctl", "--command-timeout=200ms", "get", "key"), "nothing listens on the default port")
