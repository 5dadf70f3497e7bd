"""Runs one seed on one server for compare_load.py, which starts this file in namespaces of its own.

    trial.py SERVER TRAFFIC SEED DIRECTORY CUTOFF IDLE      writes result.json and the server logs there

IDLE is "with" or "without" the idle connections and streams of the seed.

test/bench/trial.py
"""
from __future__ import annotations

import contextlib
import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

import alone
import node
from certs import Authority
from group import Group
from node import Tls, check, wait_until
from scenarios import Environment, Program, draw
from testbed import Host, Testbed, ip

MIB = 1 << 20
LOWERED_FROM = 4096 * MIB
CLIENT, VANISHING_CLIENT = "203.0.113.1", "203.0.113.2"
REQUEST_TIMEOUT = 10            # seconds; slow commits extend it
SESSION_TTL = 3                 # seconds, so that a session can expire within a run; slow commits extend it
# A server cannot tell a dead client from an outage at once, so the replacement may have to wait for its connections.
REPLACEMENT_DEADLINE = 100


def secure(bed: Testbed) -> dict[str, str]:
    """Enables mTLS for clients and peers.  Returns a TLSInfo of etcd's Go client."""
    authority = Authority(bed.directory, "authority")
    tls = Tls(authority.cert, *authority.issue("client"))
    for host in bed.hosts:
        host.tls, host.scheme = tls, "https"
        for flag, address in (("--", host.client_host), ("--peer-", host.address)):
            cert, key = authority.issue(address, ip=address)
            host.flags += [flag + "cert-file", cert, flag + "key-file", key, flag + "trusted-ca-file", authority.cert, flag + "client-cert-auth"]
    return {"TrustedCAFile": tls.authority, "CertFile": tls.cert, "KeyFile": tls.key}


def confine(host: Host, group: Group, environment: Environment) -> None:
    check(group.path, "memory limits need the cgroup memory controller")
    group.limit(LOWERED_FROM if environment.limit == "lowered" else environment.memory_mib * MIB)
    host.wrapper = group.wrapper()
    if environment.limit == "hidden":
        meminfo = Path(host.directory, "meminfo")
        meminfo.write_text(re.sub(r"(?m)^(Mem\w+: +)\d+", r"\g<1>%d" % (environment.memory_mib * 1024), Path("/proc/meminfo").read_text()))
        host.wrapper += ["unshare", "-m", "sh", "-c", 'mount -t tmpfs none /sys/fs/cgroup && mount --bind "$0" /proc/meminfo && exec "$@"', str(meminfo)]


def limit_disk(host: Host, mib: int) -> None:
    host.flags += ["--wal-dir", str(Path(host.directory, "wal")), "--quota-backend-bytes", str(mib * MIB // 4)]
    host.wrapper += ["unshare", "-m", "sh", "-c", 'mkdir -p "$0" && mount -t tmpfs -o size=%dm,mode=700 none "$0" && exec "$@"' % mib, host.data]


class Traffic:
    """The Go client, and the results of its runs."""

    def __init__(self, path: str, settings: dict[str, Any]) -> None:
        self.path, self.settings = path, settings
        self.seconds, self.failures, self.latest = {}, {}, {}

    def command(self, mode: str, source: str) -> list[str]:
        return [self.path, mode, json.dumps({**self.settings, "Source": source})]

    def run(self, mode: str) -> None:
        result = self.latest = json.loads(subprocess.check_output(self.command(mode, CLIENT), timeout=2 * REPLACEMENT_DEADLINE))
        self.seconds.update(result["seconds"])
        self.failures.update(result["failures"])

    def vanish(self) -> None:
        """Without its address, the client can neither close its connections nor respond."""
        with subprocess.Popen(self.command("vanish", VANISHING_CLIENT), stdin=subprocess.PIPE, stdout=subprocess.PIPE) as client:
            check(client.stdout.readline(), "the client has failed")
            ip("address del %s/32 dev lo" % VANISHING_CLIENT, "route add blackhole " + VANISHING_CLIENT)
            client.kill()


def limit_link(host: Host, mbit: int) -> None:
    """The queue is long, because retransmission timeouts would add random waits."""
    shape = ["root", "tbf", "rate", "%dmbit" % mbit, "burst", "32k", "latency", "2s"]
    subprocess.run(["tc", "qdisc", "add", "dev", host.name, *shape], check=True)
    host.inside(subprocess.run, ["tc", "qdisc", "add", "dev", "clients", *shape], check=True)


def prepare(bed: Testbed, traffic: Traffic, environment: Environment, real_syncs: bool) -> Host:
    """Creates the keys and users, and then slows the disks and peer links.  Returns the member that takes the load."""
    ip(*("address add %s/32 dev lo" % address for address in (CLIENT, VANISHING_CLIENT)))
    for host in bed.hosts:
        host.inside(ip, "route add default via " + host.gateway)
        host.disk.is_real = real_syncs
    leader = wait_until(lambda: next((host for host in bed.hosts if host.metrics()["etcd_server_is_leader"]), None), "a leader is elected")
    endpoint = leader if environment.endpoint == "leader" else next(host for host in bed.hosts if host is not leader)
    timeout = REQUEST_TIMEOUT + 5 * environment.commit_seconds
    traffic.settings.update(Leader=leader.client_url, Endpoint=endpoint.client_url, RequestTimeout=timeout, ConnectDeadline=2 * timeout)
    traffic.run("prepare")
    for host in bed.hosts:
        host.disk.delay = environment.sync_ms / 1000
        bed.wan.impair(host.address, delay=environment.rtt_ms / 2000)
    return endpoint


def measure(bed: Testbed, traffic: Traffic, environment: Environment, program: Program, cutoff: float) -> None:
    # Dirty pages count toward the memory limit.
    endpoint = prepare(bed, traffic, environment, real_syncs=program.fill > 0 or "bulk" in program.background)
    if traffic.failures:
        return
    if program.link:
        limit_link(endpoint, program.link)
    traffic.settings["TTL"] = round(SESSION_TTL + program.pause + 2 * environment.commit_seconds)
    traffic.settings["RequestTimeout"] += program.pause + 3 * program.backlog
    if program.vanish:
        traffic.vanish()
        traffic.settings.update(ConnectDeadline=REPLACEMENT_DEADLINE)
    traffic.settings.update(Cutoff=cutoff)
    traffic.run("run")


def main(server: str, client: str, seed: str, directory: str, cutoff: str, idle: str) -> None:
    environment, program = draw(int(seed))
    if idle == "without":
        program = program.without_idle()
    alone.enter()
    with contextlib.ExitStack() as cleanup, Testbed(server, ["--bcrypt-cost=4"], environment.members) as bed:
        traffic = Traffic(client, {**program._asdict(), "IdleStreams": program.idle_streams, "Users": environment.users, "TLS": secure(bed) if environment.tls else None})
        groups = [cleanup.enter_context(Group("load")) for _ in bed.hosts if environment.memory_mib]
        for host, group in zip(bed.hosts, groups):
            confine(host, group, environment)
        for host in bed.hosts:
            host.logfile = str(Path(directory, host.name + ".log"))
            if program.disk_mib:
                limit_disk(host, program.disk_mib)
        bed.start()
        for group in groups:
            group.limit(environment.memory_mib * MIB)
        try:
            measure(bed, traffic, environment, program, float(cutoff))
        finally:
            for host in bed.hosts:
                host.disk.delay = 0
        result = {**traffic.latest, "seconds": traffic.seconds, "failures": traffic.failures,
                  "oom_kills": sum(group.oom_kills() for group in groups), "exits": len(bed.hosts) - len(bed.running())}
    Path(directory, "result.json").write_text(json.dumps({**result, "crashes": node.problems}, indent=1) + "\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
