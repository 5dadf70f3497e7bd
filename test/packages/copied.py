"""The programs run where nothing else is: they are copied into an empty folder, as people copy etcd and etcdctl out of images.

Needs root, for chroot; is skipped with a message without.

test/packages/copied.py
"""
from __future__ import annotations

import json
import os
import shutil
import subprocess
import tempfile

import pytest

from certs import Authority
from node import PATIENCE, Node, Tls, check

pytestmark = [pytest.mark.smoke, pytest.mark.plain, pytest.mark.skipif(os.geteuid() != 0, reason="chroot needs root")]


class Folder:
    """Another root, with the two programs in it and no more."""

    def __init__(self, server: str, ctl: str) -> None:
        self.path = tempfile.mkdtemp(prefix="rusd-copied.")
        shutil.copy(server, self.inside("/etcd"))
        shutil.copy(ctl, self.inside("/etcdctl"))
        shutil.copy(ctl, self.inside("/etcdutl"))

    def __enter__(self) -> Folder:
        return self

    def __exit__(self, *_: object) -> None:
        shutil.rmtree(self.path)

    def inside(self, path: str) -> str:
        return self.path + path

    def put(self, path: str, source: str) -> str:
        os.makedirs(os.path.dirname(self.inside(path)), exist_ok=True)
        shutil.copy(source, self.inside(path))
        return path

    def start(self, config: dict[str, object], tls: Tls | None = None) -> Node:
        """A node that is told everything by a file."""
        node = Node("/etcd", directory=self.path, tls=tls, start=False)
        scheme = "https" if tls else "http"
        client, peer = "%s://127.0.0.1:%d" % (scheme, node.client), "http://127.0.0.1:%d" % node.peer
        with open(self.inside("/etcd.yml"), "w") as f:
            # JSON is YAML too.
            json.dump({"data-dir": "/data", "listen-client-urls": client, "advertise-client-urls": client, "listen-peer-urls": peer,
                       "initial-advertise-peer-urls": peer, "initial-cluster": "default=" + peer, **config}, f)
        node.argv = lambda: ["chroot", self.path, "/etcd", "--config-file", "/etcd.yml"]
        node.start()
        return node

    def run(self, *argv: str, **variables: str) -> str:
        done = subprocess.run(["chroot", self.path, *argv], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=2 * PATIENCE,
                              env={name: os.environ[name] for name in ("PATH", "RUSDCTL_COMMAND_TIMEOUT", "RUSDCTL_DIAL_TIMEOUT")} | variables)
        check(done.returncode == 0, "%s: %s" % (" ".join(argv), done.stderr))
        return done.stdout


def test_serve(server: str, ctl: str) -> None:
    """localhost is known without a hosts file, and a backup can be restored there."""
    with Folder(server, ctl) as folder, folder.start({}) as node:
        etcdctl = ["/etcdctl", "--endpoints", "localhost:%d" % node.client]
        folder.run(*etcdctl, "put", "greeting", "hello")
        check(folder.run(*etcdctl, "get", "greeting", "--print-value-only") == "hello\n", "the value is another one")
        folder.run(*etcdctl, "snapshot", "save", "/backup")
        folder.run("/etcdutl", "snapshot", "restore", "/backup", "--data-dir", "/restored")
        check(os.path.exists(folder.inside("/restored/member/RUSD_VERSION")), "nothing was restored")


def test_offline_commands_need_no_server(server, ctl):
    """Variables that would stop or redirect a server have no effect on them."""
    with Folder(server, ctl) as folder:
        with folder.start({}) as node:
            folder.run("/etcdctl", "--endpoints", node.endpoint, "put", "greeting", "hello")
            node.stop()
            os.remove(folder.inside("/etcd"))
        stray = {"ETCD_DATA_DIR": "/elsewhere", "RUSD_WAL_DIR": "/elsewhere", "RUSD_HEARTBEAT_INTERVAL": "none", "ETCD_CONFIG_FILE": "/absent"}

        def run(*words):
            return folder.run("/etcdctl", *words, **stray)
        expected = run("hashkv", "--data-dir", "/data")
        assert "is intact" in run("verify", "--data-dir", "/data")
        assert "without loss" in run("salvage", "--data-dir", "/data", "/salvaged")
        run("snapshot", "save", "--data-dir", "/data", "/saved")
        for backup in "/saved", "/salvaged":
            run("snapshot", "restore", backup, "--data-dir", "/restored")
            assert run("hashkv", "--data-dir", "/restored") == run("hashkv", backup) == expected
            assert "Data set aside in /restored/" in run("set-aside", "--data-dir", "/restored")
        assert not os.path.exists(folder.inside("/elsewhere"))


def test_with_tls_and_passwords(server: str, ctl: str) -> None:
    """The client trusts the authorities of the system, which are where Alpine has them."""
    with Folder(server, ctl) as folder:
        authority = Authority(folder.path, "authority")
        cert, key = authority.issue("server", ip="127.0.0.1")
        folder.put("/etc/ssl/certs/ca-certificates.crt", authority.cert)
        security = {"client-transport-security": {"cert-file": folder.put("/tls/crt", cert), "key-file": folder.put("/tls/key", key)}}
        with folder.start(security, Tls(authority.cert)) as node:
            etcdctl = ["/etcdctl", "--endpoints", "https://127.0.0.1:%d" % node.client]
            folder.run(*etcdctl, "user", "add", "root:secret")
            folder.run(*etcdctl, "auth", "enable")
            folder.run(*etcdctl, "--user", "root:secret", "put", "greeting", "hello")
            answer = json.loads(folder.run(*etcdctl, "--user", "root:secret", "get", "greeting", "-w", "json"))
            check(answer["count"] == 1, "the answer is %s" % answer)
