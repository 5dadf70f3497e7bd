"""Executes doc/reference/credentials.md, and checks that the old credentials stop working.

test/cluster/credentials.py
"""
import contextlib
import http.client
import json
import shutil
import subprocess
from pathlib import Path

import pytest

from autocluster import AUTO, Pods
from buckets import Shell
from certs import Authority
from cluster import Cluster
from handshakes import refusal
from node import PATIENCE, Tls, alive, wait_until, without
from paste import logged, obey, obey_rusdctl
from peerlinks import INFO, all_links, incoming, moving, tls_flags, wait_condition
from procedures import steps

pytestmark = pytest.mark.slow

RESTART = "systemctl restart rusd\n"


class Site(Cluster):
    """Each member's directory is its /etc/rusd."""

    def __init__(self, options, top, count, scheme="https"):
        super().__init__(options.server, count, names=["node%d" % (i + 1) for i in range(count)], scheme=scheme, flags=INFO)
        self.top, self.all = top, list(self.members.values())
        self.shell = Shell(top, self.all[0])
        self.all[0].environment = self.all[1].environment
        self.shell.link(options.ctl)
        self.shell.environment.update(ETCDCTL_COMMAND_TIMEOUT="%ds" % PATIENCE, ETCDCTL_DIAL_TIMEOUT="%ds" % PATIENCE)

    def install(self, flag, name, text=None):
        if text is not None:
            (self.top / name).write_text(text)
        for member in self.all:
            member.flags.append("%s=%s" % (flag, shutil.copy(self.top / name, member.directory)))

    def use_certificates(self):
        ca = Authority(str(self.top), "ca")
        for member in self.all:
            files = [Path(path).rename(self.top / Path(path).name.removeprefix("ca-")) for path in ca.issue(member.name, ip="127.0.0.1")]
            member.flags += tls_flags(ca.cert, *(shutil.copy(path, member.directory) for path in files))
        self.follow("Preparing a revocation list")
        self.install("--peer-crl-file", "ca.crl")

    def use_password(self):
        self.install("--root-password-file", "root.password", "first")
        self.shell.environment.update(ETCDCTL_USER="root", ETCDCTL_PASSWORD="first")
        for member in self.all:
            member.flags += ["--bcrypt-cost=4", "--auto-enable-auth"]

    def begin(self):
        for member in self.all:
            member.launch()
        for member in self.all:
            member.wait_ready()
        wait_until(lambda: self.shell.run("rusdctl member list || true").count(", false") == len(self.all), "all members vote", every=0.2)

    def follow(self, title, **variables):
        self.shell.environment.update(variables)
        for machines, script in steps(title):
            for member in self.all:
                script = script.replace(member.name + ":2380", "127.0.0.1:%d" % member.peer)
            if not machines:
                self.shell.run(script)
            for member in map(self.members.get, machines):
                before, restart, after = script.replace("/etc/rusd", member.directory).partition(RESTART)
                self.shell.run(before)
                if restart:
                    member.stop()
                    member.launch()
                    member.wait_ready()
                    self.shell.run(after)

    def post(self, member, path, body, token=""):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", member.client, timeout=PATIENCE)) as connection:
            connection.request("POST", "/v3/" + path, json.dumps(body), {"Authorization": token} if token else {})
            return json.load(connection.getresponse())

    def login(self, password):
        return self.post(self.all[0], "auth/authenticate", {"name": "root", "password": password}).get("token")

    def accepts(self, token):
        return ["users" in self.post(member, "auth/user/list", {}, token) for member in self.all]


@pytest.mark.parametrize("deployment", ["manual", "declared", "file"])
def test_cutting_off_a_machine(options, tmp_path, deployment):
    with Site(options, tmp_path, 3) as site:
        *others, leaver = site.all
        site.use_certificates()
        for member in site.all:
            member.flags += [AUTO] * (deployment != "manual")
            if deployment == "file":
                member.argv = lambda usual=member.argv: without(usual(), "--initial-cluster")
        if deployment == "file":
            site.install("--members-file", "members", "".join("%s=https://127.0.0.1:%d\n" % (m.name, m.peer) for m in site.all))
        site.begin()
        stolen = Tls(*(str(tmp_path / name) for name in ("ca.crt", "node3.crt", "node3.key"))).context()
        assert not any(refusal(member.peer, stolen) for member in others)
        site.lead("node1")
        for title in {"manual": ["Removing a member without a declared list", "Revoking a certificate"],
                      "declared": ["Removing a declared member", "Revoking a certificate"],
                      "file": ["Revoking a certificate", "Removing a member from a members file"]}[deployment]:
            site.follow(title, CERTIFICATES="node3.crt")
        wait_until(lambda: [len(incoming(m)) for m in others] == [2, 2], "only the remaining members have links")
        assert all(refusal(member.peer, stolen) for member in others)
        assert leaver.name not in site.shell.run("rusdctl put key value; rusdctl member list; rusdctl member declare")


def test_peer_secret(options, tmp_path):
    """The machine with the old secret stays out even if it is declared again."""
    with Site(options, tmp_path, 3) as site:
        *others, leaver = site.all
        site.install("--peer-secret-file", "peer.secret", "s" * 32)
        for member in site.all:
            member.flags.append(AUTO)
        site.begin()
        site.lead("node1")
        site.follow("Removing a declared member")
        del site.members[leaver.name]
        try:
            with moving(site):
                site.follow("Replacing the peer secret")
            site.follow("Closing all connections")
            site.shell.run("rusdctl member declare " + ",".join("%s=https://127.0.0.1:%d" % (m.name, m.peer) for m in site.all))
            wait_until(lambda: any("node3 has not joined" in line and "another --peer-secret-file" in line for m in others for line in m.log()),
                       "the leader rejects the old secret", every=0.2)
            assert len(site.shell.run("rusdctl member list").splitlines()) == 2
        finally:
            site.members[leaver.name] = leaver


def test_private_key(options, tmp_path):
    with Site(options, tmp_path, 2) as site:
        site.use_certificates()
        site.start()
        stolen = Tls(*(str(tmp_path / name) for name in ("ca.crt", "node1.crt", "node1.key"))).context()
        with moving(site):
            site.follow("Replacing a private key")
        links = all_links(site)
        assert not refusal(site.all[1].peer, stolen)
        site.follow("Revoking a certificate", CERTIFICATES="node1-old.crt")
        assert refusal(site.all[1].peer, stolen)
        site.all_write(b"k")
        assert all(map(alive, links))


@pytest.mark.parametrize("tokens", ["simple", "jwt"])
def test_root_password_and_jwt_key(options, tmp_path, tokens):
    with Site(options, tmp_path, 2, "http") as site:
        site.use_password()
        if tokens == "jwt":
            site.shell.run("openssl genpkey -algorithm ed25519 -out jwt.pem")
            site.install("--auth-token=jwt,sign-method=EdDSA,ttl=1h,priv-key", "jwt.pem")
        site.begin()
        token = site.login("first")
        assert all(site.accepts(token))
        site.follow("Replacing the root password")
        assert site.login("first") is None
        assert not any(site.accepts(token))
        if tokens == "jwt":
            token = site.login(site.shell.environment["ETCDCTL_PASSWORD"])
            assert all(site.accepts(token))
            site.follow("Replacing the JWT key")
        assert all(site.accepts(site.login(site.shell.environment["ETCDCTL_PASSWORD"])))
        assert not any(site.accepts(token))
        wait_condition(site.all, "root-password-mismatch", 0)


def test_cutting_off_a_client(options, tmp_path):
    with Site(options, tmp_path, 2, "http") as site, contextlib.ExitStack() as stack:
        site.use_password()
        site.begin()
        site.shell.run("rusdctl user add worker:secret; rusdctl user grant-role worker root; rusdctl put key before")
        watch = stack.enter_context(subprocess.Popen([options.ctl, "--endpoints", site.all[1].endpoint, "--user=worker:secret", "watch", "key", "--rev=1"],
                                                     stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True))
        stack.callback(watch.kill)
        assert [watch.stdout.readline() for _ in range(3)] == ["PUT\n", "key\n", "before\n"]
        site.follow("Cutting off a client")
        site.shell.run("rusdctl put key confidential")
        assert "authentication failed" in next(line for line in watch.stdout if "authentication failed" in line or "confidential" in line)


def test_reversed_commands_warn(options):
    with Pods(options, 3, flags=[AUTO, "--strict-reconfig-check=false"]) as pods:
        pods.begin(3)
        pods.lead("m0")
        first, _, last = pods.all

        def warning(member, *words):
            ended = pods.ctl("member", *words, at=[member])
            assert ended.returncode == 0 and "Warning" not in ended.stdout, ended.stderr
            return ended.stderr

        url = "--peer-urls=http://127.0.0.%d:%d"
        learner = pods.must("member", "add", "replica", "--learner", url % (9, last.peer)).split()[1]
        assert warning(first, "remove", learner) == warning(first, "update", last.name, url % (1, last.peer)) == ""
        assert not first.logged("--members-file of all members")
        for endpoint in (first, last):
            old = pods.settle()[last.name]
            text = warning(endpoint, "remove", last.name)
            assert "rusdctl member declare" in text and "--members-file" in text
            endpoint.tells("still in the declared list", "the server log warns too")
            wait_until(lambda old=old: pods.voters().get(last.name, old) != old, "the member is back", every=0.2)
        moved = warning(first, "update", last.name, url % (9, last.peer))
        assert "other peer URLs" in moved
        obey_rusdctl(pods.program, moved.splitlines()[-1], pods.directory)
        assert "m2=http://127.0.0.9:" in pods.must("member", "declare")
        assert logged(first, "declare-command", "other peer URLs").split()[4] == moved.split()[-1]
        obey(pods.program, logged(first, "declare-command", "still in the declared list"), pods.directory)
        assert [name + "=" in pods.ctl("member", "declare", at=[first]).stdout for name in ("m0", "m1", "m2")] == [True, True, False]
        assert "declares the voters again" in warning(first, "declare", "--clear")
