"""rusd --check-config agrees with a start, shows where settings come from, and changes nothing [pm-13].

test/cluster/checkconfig.py
"""
import json
import os
import pathlib
import re
import signal
import subprocess

import pytest

from certs import Authority
from commands import check_config
from node import PATIENCE, Client, Node, free_ports, wait_until

pytestmark = pytest.mark.slow

HTTPS = "--listen-peer-urls=https://127.0.0.1:{peer} "
PAIR = HTTPS + "--peer-cert-file={cert} --peer-key-file={key} "
AUTO = "--initial-cluster-state=auto "
DISCOVERY = "--discovery-token=t --discovery-endpoints=https://127.0.0.1:{client} "

# The exit status (0: the member starts), a text of the error, and flags or variables.
CONFIGURATIONS = [
    (0, "", PAIR + "--peer-trusted-ca-file={ca} --peer-client-cert-auth --log-outputs={top}/logs/server,stderr --audit-log={top}/logs/audit"),
    (0, "", HTTPS + "--peer-auto-tls --enable-log-rotation --log-outputs={top}/a/b/log ETCD_CHECK_CONFIG=true"),
    (0, "", "--peer-cert-file={top}/missing --peer-key-file={key} --client-cert-auth --check-config=false"),
    (2, "not defined", "--no-such-flag"),
    (2, "invalid value", "--election-timeout=soon"),
    (1, "5 times", "--election-timeout=100"),
    (1, "shadowed", "ETCD_DATA_DIR={top}/other"),
    (1, "bad.yaml", "--config-file={top}/bad.yaml"),
    (1, "without a restart", "--config-reload={top}/fixed"),
    (1, "client-cert-auth", "--client-cert-auth --strict-security"),
    (1, "would lack a restriction", "--listen-client-urls=http://0.0.0.0:{client} --trusted-ca-file={ca}"),
    (1, "would lack a restriction", "--listen-peer-urls=http://0.0.0.0:{peer} ETCD_PEER_CLIENT_CERT_AUHT=true"),
    (1, "--client-cert-auth needs a CA", "--listen-metrics-urls=https://127.0.0.1:{spare} --auto-tls --client-cert-auth"),
    (1, "--peer-client-cert-auth needs a CA", PAIR + "--peer-client-cert-auth"),
    (1, "root password", "--root-password-file={top}/empty"),
    (1, "--auth-token", "--auth-token=jwt,sign-method=ES256,priv-key={top}/missing"),
    (1, "could not set up TLS", PAIR + "--peer-key-file={other_key}"),
    (1, "could not set up TLS", PAIR + "--peer-trusted-ca-file={top}/empty"),
    (1, "could not set up TLS", "--listen-metrics-urls=https://127.0.0.1:{spare} --auto-tls --trusted-ca-file={top}/missing"),
    (1, "at least one year", HTTPS + "--peer-auto-tls --self-signed-cert-validity=0"),
    (1, "failed to open a log output", "--log-outputs={top}/missing/log"),
    (1, "failed to open a log output", "--log-outputs={top}"),
    (1, "no file to rotate", "--enable-log-rotation"),
    (1, "log rotation", "--enable-log-rotation --log-outputs={top}/rotated --log-rotation-config-json=["),
    (1, "audit log", "--audit-log={top}"),
    (1, "audit log", "--audit-log={top}/audit --audit-log-rotation-config-json=["),
    (1, "same address", "--listen-metrics-urls=http://localhost:{client}"),
    (1, "could not listen", "--listen-metrics-urls=unix://{top}/" + "s" * 110),
    (1, "couldn't find local name", "--initial-cluster=other=http://127.0.0.1:{peer}"),
    (1, "missing from", AUTO + "--initial-cluster=default=http://127.0.0.1:{spare}"),
    (1, "--members-file", AUTO + "--members-file={top}/missing"),
    (1, "missing", DISCOVERY + "--discovery-cacert={top}/missing"),
    (1, "February 2026 has 28 days", AUTO + "--restore-from-archive --restore-source={top}/a --restore-to-time=2026-02-30T00:00:00.5Z"),
    (1, "out of range", AUTO + "--restore-from-archive --restore-source={top}/a --restore-to-time=1969-02-20T00:00:00Z"),
    (1, "is relative", AUTO + "--restore-from-archive --restore-source={top}/a --restore-to-time=20m"),
]


def files_in(top):
    return {path: (path.stat().st_ino, path.stat().st_mtime_ns) for path in [top, *top.rglob("*")]}


class PlainNode(Node):
    """Has no --initial-cluster, which excludes discovery and --members-file."""

    def argv(self):
        argv = super().argv()
        at = argv.index("--initial-cluster")
        return argv[:at] + argv[at + 2:]


def test_check_and_start_agree(program, directory, authority):
    cert, key = authority.issue("member", ip="127.0.0.1")
    other_key = authority.issue("other")[1]
    for number, (status, error, words) in enumerate(CONFIGURATIONS):
        top = pathlib.Path(directory, str(number))
        top.mkdir()
        for name, text in ("bad.yaml", "name: [\n"), ("fixed", "name=a\n"), ("empty", ""):
            (top / name).write_text(text)
        client, peer, spare = free_ports(3)
        given = [word.format(top=top, cert=cert, key=key, other_key=other_key, ca=authority.cert, client=client, peer=peer, spare=spare) for word in words.split()]
        variables = dict(word.split("=") for word in given if not word.startswith("-"))
        with PlainNode(program, [word for word in given if word.startswith("-")], variables, str(top), start=False, ports=(client, peer)) as node:
            before = files_in(top)
            checked = check_config(node.argv(), **variables)
            assert checked.returncode == status and error in checked.stderr, (words, checked.stderr)
            assert ("# the configuration is valid" in checked.stdout) == (status == 0), words
            assert files_in(top) == before, words
            if status == 0:
                node.start()
            else:
                node.launch()
                assert node.wait() == status and error in "".join(node.log()), (words, node.log()[-3:])


def test_safe_next_to_a_running_member(program, directory):
    top = pathlib.Path(directory)
    socket, log, audit = top / "socket", top / "server.log", top / "audit.log"
    with Node(program, ["--listen-metrics-urls=unix://%s" % socket, "--log-outputs=%s" % log, "--audit-log=%s" % audit, "--client-cert-auth"]) as node:
        kept = [socket, pathlib.Path(node.data, "postmaster.pid")]
        before = [(path.stat().st_ino, path.stat().st_mtime_ns) for path in kept]
        checked = check_config(node.argv() + ["--distributed-tracing-sampling-rate=1"])
        assert checked.returncode == 0 and "ignoring a security setting" in checked.stderr and "distributed-tracing" in checked.stderr
        # Only a member without data reads this flag.
        checked = check_config(node.argv() + ["--initial-cluster=other=http://127.0.0.1:%d" % node.peer])
        assert checked.returncode == 0 and "if it lost its data" in checked.stderr
        client = Client(node.endpoint)
        client.put(b"afterwards", b"1")
        client.close()
        wait_until(lambda: "afterwards" in audit.read_text(), "the put is in the audit log")
        assert [(path.stat().st_ino, path.stat().st_mtime_ns) for path in kept] == before
        assert audit.read_text().count(" of the log") == 1 and "distributed-tracing" not in log.read_text()
        node.stop()
        node.flags.append("--initial-cluster=other=http://127.0.0.1:%d" % node.peer)
        node.start()


@pytest.mark.parametrize("moment", ["2026-02-30T00:00:00Z", "2026-10-25 02:30:00", "2026-03-29T02:30:00", "2026-12-21T13:03:61Z", "2026-12-21T13:03:20+25:99"])
def test_impossible_times_are_refused(program, moment):
    checked = check_config([program, AUTO.strip(), "--restore-from-archive", "--restore-source=a:b", "--restore-to-time=" + moment], TZ="CET-1CEST,M3.5.0,M10.5.0/3")
    assert checked.returncode == 1 and "--restore-to-time must be a time" in checked.stderr and moment in checked.stderr


def settings(checked):
    assert checked.returncode == 0, checked.stderr
    *lines, last = checked.stdout.splitlines()
    assert last == "# the configuration is valid"
    return {name: (value, source) for name, value, source in (re.fullmatch(r"([\w-]+)=(.*)  # (.+)", line).groups() for line in lines)}


def test_sources(program, tmp_path):
    reloaded, file = tmp_path / "reload", tmp_path / "rusd.yaml"
    reloaded.write_text("log-level=debug\n")
    found = settings(check_config([program, "--name=a\033[2J\nb", "--config-reload=%s" % reloaded, "--experimental-compaction-batch-limit=7", "--wal-buffers=33554432"],
                                  ETCD_ELECTION_TIMEOUT="2000", RUSD_ARCHIVE_TIMEOUT="90s"))
    assert found["name"] == (r"a\x1b[2J\x0ab", "flag --name") and found["data-dir"] == (r"a\x1b[2J\x0ab.etcd", "derived")
    assert found["election-timeout"] == ("2000", "variable ETCD_ELECTION_TIMEOUT") and found["heartbeat-interval"] == ("100", "default")
    assert found["archive-timeout"] == ("1m30s", "variable RUSD_ARCHIVE_TIMEOUT") and found["wal-buffers"][0] == "32MiB"
    assert found["log-level"] == ("debug", "file %s" % reloaded)
    assert found["compaction-batch-limit"][0] == "7" and found["compaction-batch-limit"][1].startswith("legacy name experimental-compaction-batch-limit")
    documented = pathlib.Path("doc/reference/parameters.md").read_text().split("## Legacy flags")[0]
    assert set(found) == set(re.findall(r"^\| `([\w-]+)` \|", documented, re.M)) - {"version"}

    file.write_text(json.dumps({"name": "filed", "initial-cluster-state": "auto", "restore-from-archive": True, "restore-source": "a:b",
                                "restore-to-time": "Mon 2026-12-21 14:03:20 CET"}))
    found = settings(check_config([program, "--name=ignored", "--strict-security"], ETCD_CONFIG_FILE=str(file)))
    assert found["name"] == ("filed", "file %s" % file) and found["strict-security"] == ("true", "flag --strict-security")
    assert found["config-file"] == (str(file), "variable ETCD_CONFIG_FILE")
    assert found["restore-to-time"][1].endswith("up to 2026-12-21T13:03:20.999Z")


@pytest.mark.parametrize("archive", ["--archive-command=copy --key hunter2", "--archive-remote=hunter2:bucket"])
def test_secrets_are_hidden(program, tmp_path, ports, archive):
    (tmp_path / "secret").write_text("hunter2" * 8)
    checked = check_config([program, archive, "--discovery-user=me:hunter2", "--discovery-token=hunter2", "--discovery-endpoints=http://127.0.0.1:%d" % ports[0],
                            "--auth-token=jwt,sign-method=HS256,priv-key=%s" % (tmp_path / "secret"), "--bcrypt-cost=4"],
                           ETCD_DISCOVERY_PASSWORD="hunter2", RUSD_ROOT_PASSWORD="hunter2", ETCD_UNKNOWN="hunter2")
    found = settings(checked)
    assert "hunter2" not in checked.stdout + checked.stderr
    assert found["discovery-password"] == ("(not shown)", "variable ETCD_DISCOVERY_PASSWORD") and found["root-password"][0] == "(not shown)"


def test_warns_of_what_a_reload_rejects(program, directory, authority):
    def text_of(*paths):
        return "".join(pathlib.Path(path).read_text() for path in paths)

    def install(text):
        pathlib.Path(directory, "new").write_text(text)
        os.rename(pathlib.Path(directory, "new"), pair)

    def reloads():
        return [line for line in node.log() if '"for":"peers"' in line and re.search("not reload TLS files|reloaded TLS files", line)]

    good, revoked = text_of(*authority.issue("good", ip="127.0.0.1")), authority.issue("revoked", ip="127.0.0.1")
    renewals = {"good": text_of(*authority.issue("renewed", ip="127.0.0.1")), "revoked": text_of(*revoked), "truncated": good[:200],
                "other CA": text_of(*Authority(directory, "other").issue("stranger", ip="127.0.0.1")),
                "malformed block": good + "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n",
                "other host": text_of(*authority.issue("moved", ip="127.0.0.2")),
                "server only": text_of(*authority.issue("server", ip="127.0.0.1", use="serverAuth")),
                "client only": text_of(*authority.issue("client", ip="127.0.0.1", use="clientAuth")),
                "expired": text_of(*authority.issue("old", ip="127.0.0.1", seconds=-60)),
                "not yet valid": text_of(*authority.issue("early", ip="127.0.0.1", seconds=2 * 86400))}
    pair, (client, peer) = os.path.join(directory, "pair.pem"), free_ports(2)
    url = "https://127.0.0.1:%d" % peer
    install(good)
    flags = ["--listen-peer-urls=" + url, "--initial-advertise-peer-urls=" + url, "--peer-cert-file=" + pair, "--peer-key-file=" + pair,
             "--peer-trusted-ca-file=" + authority.cert, "--peer-client-cert-auth", "--peer-crl-file=" + authority.revoke(revoked[0])]
    for kind, text in renewals.items():
        install(good)
        with PlainNode(program, flags, ports=(client, peer)) as node:
            install(text)
            node.process.send_signal(signal.SIGHUP)
            is_rejected = "could not" in wait_until(reloads, "the reload")[0]
            complaints = [line for line in check_config(node.argv()).stderr.splitlines() if '"for":' in line and "expires soon" not in line]
            assert is_rejected == bool(complaints) == (kind != "good"), (kind, reloads(), complaints)


# Stands in for systemd, which check-packages has.  It knows the options that the unit's environment needs.
SYSTEMD_RUN = """#!/bin/bash
while [[ $1 = -* ]]; do
    case $1 in -p) property=$2; shift;; --wait | --pipe) property=;; *) exit 64;; esac
    shift
    case $property in
        Environment=*) export "${property#*=}";;
        EnvironmentFile=*) file=$ROOT${property#*=};;
        WorkingDirectory=*) cd "$ROOT${property#*=}" || exit;;
    esac
done
while read -r line; do [[ $line = [A-Z]* ]] && export "$line"; done <"$file"
exec "$@"
"""


def test_packaged_service_as_in_the_manual(program, tmp_path):
    command = re.search(r"^    (systemd-run (?:.*\\\n)*.*--check-config)$", pathlib.Path("doc/production.md").read_text(), re.M)[1]
    unit = pathlib.Path("contrib/systemd/rusd.service").read_text().replace("EnvironmentFile=-", "EnvironmentFile=")
    assert set(re.findall(r"-p (\S+)", command)) == set(re.findall(r"^(?:User|WorkingDirectory|Environment\w*)=.*", unit, re.M))
    for name in "etc/default", "var/lib/rusd":
        (tmp_path / name).mkdir(parents=True)
    (tmp_path / "rusd").symlink_to(os.path.abspath(program))
    (tmp_path / "systemd-run").write_text(SYSTEMD_RUN)
    (tmp_path / "systemd-run").chmod(0o700)

    def run(line):
        (tmp_path / "etc/default/rusd").write_text(pathlib.Path("debian/rusd.default").read_text() + "RUSD_DATA_DIR=data\n" + line + "\n")
        return subprocess.run(["bash", "-c", command], env={"PATH": "%s:%s" % (tmp_path, os.environ["PATH"]), "ROOT": str(tmp_path)},
                              capture_output=True, text=True, timeout=PATIENCE)
    assert settings(run("RUSD_NAME=n1"))["name"] == ("n1", "variable RUSD_NAME")
    assert run("RUSD_ELECTION_TIMEOUT=100").returncode == 1
