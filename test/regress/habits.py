"""How people start etcd: its sample configuration, the command lines of kubeadm, the environment of a chart, a compose file, a systemd unit,
the script of a container that reads the log.
Each starts a node, which does what it was asked for.

Ports, paths and certificates are the test's own; all else is what those files have.

test/regress/habits.py
"""
from __future__ import annotations

import http.client
import json
import os
import re
import socket
import tempfile

import pytest

from certs import Authority
from cluster import Cluster, Member
from node import PATIENCE, Client, Node, Tls, check, error_of, free_ports, title_of, wait_until

pytestmark = pytest.mark.quick

SAMPLE = """\
name: 'default'
data-dir: {data}
wal-dir:
snapshot-count: 10000
heartbeat-interval: 100
election-timeout: 1000
quota-backend-bytes: 0
listen-peer-urls: http://localhost:{peer}
listen-client-urls: http://localhost:{client}
max-snapshots: 5
max-wals: 5
cors:
initial-advertise-peer-urls: http://localhost:{peer}
advertise-client-urls: http://localhost:{client}
discovery:
discovery-fallback: 'proxy'
discovery-proxy:
discovery-srv:
initial-cluster:
initial-cluster-token: 'etcd-cluster'
initial-cluster-state: 'new'
strict-reconfig-check: false
enable-pprof: true
proxy: 'off'
proxy-failure-wait: 5000
proxy-refresh-interval: 30000
proxy-dial-timeout: 1000
proxy-write-timeout: 5000
proxy-read-timeout: 0
client-transport-security:
  cert-file:
  key-file:
  client-cert-auth: false
  trusted-ca-file:
  auto-tls: false
peer-transport-security:
  cert-file:
  key-file:
  client-cert-auth: false
  trusted-ca-file:
  auto-tls: false
  allowed-cn:
  allowed-hostname:
self-signed-cert-validity: 1
log-level: debug
logger: zap
log-outputs: [stderr]
force-new-cluster: false
auto-compaction-mode: periodic
auto-compaction-retention: "1"
cipher-suites: [
  TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
  TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384
]
tls-min-version: 'TLS1.2'
tls-max-version: 'TLS1.3'
"""

# Guides for Kubernetes still have what the sample was in etcd 3.3, filled in.
GUIDE = """\
name: 'k8s-master01'
data-dir: {data}
wal-dir: {data}/wal
snapshot-count: 5000
listen-peer-urls: 'https://127.0.0.1:{peer}'
listen-client-urls: 'https://127.0.0.1:{client},http://127.0.0.1:{metrics}'
max-snapshots: 3
cors:
initial-advertise-peer-urls: 'https://127.0.0.1:{peer}'
advertise-client-urls: 'https://127.0.0.1:{client}'
discovery:
discovery-fallback: 'proxy'
initial-cluster: 'k8s-master01=https://127.0.0.1:{peer}'
initial-cluster-token: 'etcd-k8s-cluster'
initial-cluster-state: 'new'
enable-v2: true
proxy: 'off'
proxy-failure-wait: 5000
client-transport-security:
  ca-file:
  cert-file: '{pki}/server.crt'
  key-file: '{pki}/server.key'
  client-cert-auth: true
  trusted-ca-file: '{pki}/ca.crt'
  auto-tls: true
peer-transport-security:
  ca-file:
  cert-file: '{pki}/peer.crt'
  key-file: '{pki}/peer.key'
  peer-client-cert-auth: true
  trusted-ca-file: '{pki}/ca.crt'
  auto-tls: true
debug: false
log-package-levels:
log-output: default
force-new-cluster: false
"""

KUBEADM = """\
--advertise-client-urls=https://127.0.0.1:{client}
--cert-file={pki}/server.crt
--client-cert-auth=true
--data-dir={data}
--initial-advertise-peer-urls=https://127.0.0.1:{peer}
--initial-cluster=node=https://127.0.0.1:{peer}
--key-file={pki}/server.key
--listen-client-urls=https://127.0.0.1:{client}
--listen-metrics-urls=http://127.0.0.1:{metrics}
--listen-peer-urls=https://127.0.0.1:{peer}
--name=node
--peer-cert-file={pki}/peer.crt
--peer-client-cert-auth=true
--peer-key-file={pki}/peer.key
--peer-trusted-ca-file={pki}/ca.crt
--snapshot-count=10000
--trusted-ca-file={pki}/ca.crt
"""
OF_3_5 = "--experimental-initial-corrupt-check=true --experimental-watch-progress-notify-interval=5s"
OF_3_7 = "--feature-gates=InitialCorruptCheck=true --watch-progress-notify-interval=5s"

CHART = """\
ALLOW_NONE_AUTHENTICATION=yes
ETCD_NAME=etcd-0
ETCD_DATA_DIR={data}
ETCD_LOG_LEVEL=info
ETCD_LISTEN_CLIENT_URLS=http://127.0.0.1:{client}
ETCD_ADVERTISE_CLIENT_URLS=http://127.0.0.1:{client},http://localhost:{client}
ETCD_LISTEN_PEER_URLS=http://127.0.0.1:{peer}
ETCD_INITIAL_ADVERTISE_PEER_URLS=http://127.0.0.1:{peer}
ETCD_INITIAL_CLUSTER=etcd-0=http://127.0.0.1:{peer}
ETCD_INITIAL_CLUSTER_TOKEN=etcd-cluster-k8s
ETCD_INITIAL_CLUSTER_STATE=new
ETCD_AUTO_TLS=false
ETCD_AUTO_COMPACTION_MODE=periodic
ETCD_AUTO_COMPACTION_RETENTION=10m
ETCD_METRICS=basic
ETCD_LISTEN_METRICS_URLS=http://127.0.0.1:{metrics}
ETCD_LOG_OUTPUTS=stderr
ETCD_MAX_TXN_OPS=1024
"""

# A list in YAML keeps the quotes.  The last variables are for clients, with which the server shares a file.
COMPOSE = """\
ETCD_NAME="etcd1"
ETCD_DATA_DIR="{data}"
ETCD_INITIAL_CLUSTER_TOKEN='etcd-cluster'
ETCD_LISTEN_CLIENT_URLS=http://127.0.0.1:{client}
ETCD_ADVERTISE_CLIENT_URLS=http://127.0.0.1:{client}
ETCD_LISTEN_PEER_URLS=http://127.0.0.1:{peer}
ETCD_LISTEN_PEER_URL=http://127.0.0.1:{peer}
ETCD_ENDPOINTS=http://etcd:2379
ETCD_CERTFILE=/certs/client.crt
ETCD_KEYFILE=/certs/client.key
ETCD_CLIENT_CA_FILE=/certs/ca.crt
"""

# The unit gives the places by its environment file.
UNIT = ("--name %H --data-dir {data} --quota-backend-bytes 8589934592 --auto-compaction-retention 1 --logger zap "
        "--log-outputs=systemd/journal --enable-v2=false")
UNIT_ENVIRONMENT = """\
GOMAXPROCS=2
ETCD_LISTEN_CLIENT_URLS=http://127.0.0.1:{client}
ETCD_ADVERTISE_CLIENT_URLS=http://127.0.0.1:{client}
ETCD_LISTEN_PEER_URLS=http://127.0.0.1:{peer}
"""


class Habit(Node):
    """A node with these words behind the program's name, and nothing else, but for places: {client}, {peer}, {metrics}, {data}, {pki}."""

    def __init__(self, program: str, words: str = "", variables: str = "", tls: Tls | None = None, pki: str = "", **environment: str) -> None:
        super().__init__(program, tls=tls, start=False)
        self.monitor, self.pki = free_ports(1)[0], pki
        self.words = self.placed(words).split()
        self.environment = dict(line.split("=", 1) for line in self.placed(variables).splitlines()) | environment
        try:
            self.start()
        except BaseException:
            self.explain()
            self.remove()
            raise

    def placed(self, text: str) -> str:
        return text.format(client=self.client, peer=self.peer, metrics=self.monitor, data=self.data, pki=self.pki)

    def argv(self) -> list[str]:
        return [self.program] + self.words

    def monitored(self, path: str) -> tuple[int, str]:
        """What --listen-metrics-urls answer."""
        connection = http.client.HTTPConnection("127.0.0.1", self.monitor, timeout=PATIENCE)
        try:
            connection.request("GET", path)
            answer = connection.getresponse()
            return answer.status, answer.read().decode()
        finally:
            connection.close()

    def said_today(self) -> dict[str, str]:
        """{old name: today's} of those that the log tells of."""
        lines = [json.loads(line) for line in self.log() if "has been renamed" in line]
        return {line["flag"]: line["today"] for line in lines}


def serves(node: Habit, name: str) -> Client:
    """A client of it, which has put and found something; the only member has that name."""
    client = Client(node.endpoint, node.tls)
    client.call("KV/Put", client.message("PutRequest", key=b"k", value=b"v"))
    check(client.call("KV/Range", client.message("RangeRequest", key=b"k")).kvs[0].value == b"v", "a key is found")
    check(list(client.members()) == [name], "the members are %s" % client.members())
    return client


class Sample(Habit):
    text = SAMPLE

    def argv(self) -> list[str]:
        path = os.path.join(self.directory, "etcd.conf.yml")
        with open(path, "w") as f:
            f.write(self.placed(self.text))
        return [self.program, "--config-file", path]


class Guide(Sample):
    text = GUIDE


@pytest.fixture
def pki(directory):
    authority = Authority(directory, "ca")
    for name in ("server", "peer", "client"):
        for path in authority.issue(name, ip="127.0.0.1", dns="localhost"):
            os.rename(path, os.path.join(directory, name + path[-4:]))
    return directory


def test_sample_configuration(server: str) -> None:
    with Sample(server) as node:
        serves(node, "default")
        status, page = node.get("/debug/pprof/")
        check(status == 501 and "perf" in page, "/debug/pprof/ answers %d" % status)
        check(not node.logged("unknown key"), "all keys are known")
        node.stop()
        node.tells('"level":"debug"', "the log has the level that was asked for")


def test_guide(server: str, pki: str) -> None:
    """A guide's configuration for etcd 3.3."""
    with Guide(server, tls=Tls(pki + "/ca.crt", pki + "/client.crt", pki + "/client.key"), pki=pki) as node:
        serves(node, "k8s-master01")


@pytest.mark.parametrize("words, today", [
    pytest.param(OF_3_7, {}, id="etcd-3.7"),
    pytest.param(OF_3_5, {"experimental-initial-corrupt-check": "--feature-gates=InitialCorruptCheck=true",
                          "experimental-watch-progress-notify-interval": "--watch-progress-notify-interval=5s"}, id="etcd-3.5")])
def test_control_plane(server: str, pki: str, words: str, today: dict[str, str]) -> None:
    """The command lines of kubeadm."""
    tls = Tls(pki + "/ca.crt", pki + "/client.crt", pki + "/client.key")
    with Habit(server, KUBEADM + words, tls=tls, pki=pki) as node:
        serves(node, "node")
        node.tls = Tls(pki + "/ca.crt")
        check(not node.healthy(), "nobody is let in without a certificate")
        node.tls = tls
        for path in ("/livez", "/readyz", "/health?exclude=NOSPACE&serializable=true", "/metrics"):
            check(node.monitored(path)[0] == 200, "the probe of %s" % path)
        check(node.said_today() == today, "told of old names: %s" % node.said_today())
        node.stop()
        node.start()
        node.tells("starting initial corruption check", "the gate that kubeadm sets has its effect")


def test_chart(server: str) -> None:
    with Habit(server, variables=CHART) as node:
        client = serves(node, "etcd-0")
        put = client.message("RequestOp", request_put=client.message("PutRequest", key=b"k"))
        get = client.message("RequestOp", request_range=client.message("RangeRequest", key=b"k"))
        client.call("KV/Txn", client.message("TxnRequest", success=[get] * 1023 + [put]))
        check(node.monitored("/metrics")[0] == 200, "metrics have a port of their own")
        check(not node.logged("unrecognized environment variable"), "all variables are known")


def test_compose(server: str) -> None:
    with Habit(server, variables=COMPOSE) as node:
        serves(node, "etcd1")
        check(os.path.isdir(os.path.join(node.data, "member", "snap")), "a script of the image sees that there is data")


class Unit(Habit):
    """systemd tells a unit which file the journal reads."""

    def launch(self) -> None:
        with open(self.logfile, "ab") as log:
            journal = os.fstat(log.fileno())
        self.environment["JOURNAL_STREAM"] = "%d:%d" % (journal.st_dev, journal.st_ino)
        super().launch()


def test_unit(server: str) -> None:
    """A systemd unit."""
    name = "\0rusd-habit-%d" % os.getpid()
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(name)
        manager.settimeout(PATIENCE)
        with Unit(server, UNIT.replace("%H", "host"), UNIT_ENVIRONMENT, NOTIFY_SOCKET="@" + name[1:]) as node:
            check(b"READY=1" in manager.recv(4096).split(b"\n"), "the manager hears that the node is ready")
            serves(node, "host")
            check(node.metrics()["etcd_server_quota_backend_bytes"] == 8589934592, "the quota is what was asked for")


def test_priorities(server: str) -> None:
    """journalctl -p finds warnings if the journal was asked for.  Who asked for standard error reads JSON from there."""
    numbers = {"debug": "<7>", "info": "<6>", "warn": "<4>", "error": "<3>"}
    words = UNIT.replace("%H", "host") + " --log-level=debug --max-wals=9"          # of which it warns
    for output, wanted in (("systemd/journal", numbers), ("stderr", dict.fromkeys(numbers, ""))):
        with Unit(server, words.replace("systemd/journal", output), UNIT_ENVIRONMENT) as node:
            node.stop()
            told = {(json.loads(line[line.index("{"):])["level"], line[:line.index("{")]) for line in node.log()}
            check({("info", wanted["info"]), ("warn", wanted["warn"])} <= told <= set(wanted.items()), "%s gets %s" % (output, told))


def test_found_by_name(server: str) -> None:
    """pidof etcd finds one process, and ps shows its flags: scripts stop a server by the one, and audits read the other."""
    with tempfile.TemporaryDirectory(prefix="rusd-habit.") as directory:
        link = os.path.join(directory, "etcd")
        os.symlink(os.path.abspath(server), link)
        # A name that is also a user's is no secret.  Only the last value of a flag counts, but all are secrets, and so are quotes around one.
        secrets = ' --discovery-user host --discovery-password hidden --discovery-user=me:hidden -discovery-password="hidden"'
        with Habit(link, UNIT.replace("%H", "host").replace("systemd/journal", "stderr") + secrets, UNIT_ENVIRONMENT,
                   RUSD_ARCHIVE_COMMAND="true hidden") as node:
            names = []
            for pid in [node.pid] + node.of_kind("raft") + node.of_kind("walwriter"):
                with open("/proc/%d/comm" % pid, encoding="ascii") as f:
                    names.append(f.read().strip())
            check(names == ["etcd", "rusd:raft", "rusd:walwriter"], "the processes are called %s" % names)
            title = title_of(node.pid)
            check(title.startswith(link + " --name host ") and "--quota-backend-bytes 8589934592" in title, "ps shows: %s" % title)
            with open("/proc/%d/environ" % node.pid, encoding="utf-8") as f:
                check("hidden" not in title + f.read(), "ps shows no password: %s" % title)


# Of a member that has data, the script of a container image first makes sure that it still belongs to the cluster: it starts the member, and follows the
# log until one of these texts comes.
FATES = '(established TCP streaming connection with remote peer|the member has been permanently removed from the cluster|"level":"fatal")'


def fate(member: Member) -> str:
    read = len(member.log())
    member.launch()
    found = wait_until(lambda: re.search(FATES, "\n".join(member.log()[read:])), "the log tells what has become of the member")
    member.stop()
    return found.group(1)


def test_container(server: str) -> None:
    with Cluster(server, 3) as cluster:
        cluster.start()
        stays, neighbour, member = cluster.members.values()
        number = member.told_status().header.member_id
        member.stop()
        check(fate(member).startswith("established"), "it is a member")
        client = Client(stays.endpoint)
        remove = client.message("MemberRemoveRequest", ID=number)
        # One that was removed in spite of an error is not found the next time.
        wait_until(lambda: (error_of(client.call, "Cluster/MemberRemove", remove) or ["NOT_FOUND"])[0] == "NOT_FOUND", "it is removed")
        client.close()
        # Who has not heard of it yet would still take it for a member.
        client = Client(neighbour.endpoint)
        wait_until(lambda: len(client.call("Cluster/MemberList", client.message("MemberListRequest")).members) == 2, "the neighbour knows")
        client.close()
        check("removed" in fate(member), "it was removed")
        member.peer = neighbour.peer
        check("fatal" in fate(member), "it cannot start: its port is in use")
