"""Runs PostgreSQL under Patroni.

test/clients/patroni_hosts.py
"""
from __future__ import annotations

import argparse
import glob
import http.client
import json
import os
import signal
import subprocess

import pytest

from cluster import Cluster, Member
from node import PATIENCE, TOP, alive, children_of, free_ports, missing, send, wait_until
from witnesses import family_of

# The shortest that Patroni allows.  The other server may lead when the lease of the old leader has ended.
LEASE_S = 20


def as_somebody() -> list[str]:
    """PostgreSQL does not run as root.  In a namespace of its own root has another name, and still its files."""
    return ["unshare", "--user", "--map-user=65534", "--map-group=65534"] if os.geteuid() == 0 else []


class Machine:
    """A member, and Patroni with PostgreSQL beside it."""

    def __init__(self, options: argparse.Namespace, member: Member, cluster: Cluster, **login: str) -> None:
        self.member, self.program = member, options.patroni
        self.rest, self.sql = free_ports(2)
        self.directory = os.path.join(cluster.directory, "postgresql-" + member.name)
        self.data, self.configuration = os.path.join(self.directory, "data"), os.path.join(self.directory, "patroni.yml")
        self.patroni: subprocess.Popen[bytes] | None = None
        os.mkdir(self.directory)
        rest, sql = "127.0.0.1:%d" % self.rest, "127.0.0.1:%d" % self.sql
        trusted = ["local all all trust", "host all all 127.0.0.1/32 trust", "host replication all 127.0.0.1/32 trust"]
        with open(self.configuration, "w") as f:
            json.dump({
                "scope": "two", "name": member.name, "restapi": {"listen": rest, "connect_address": rest},
                "etcd3": {"hosts": [m.endpoint for m in cluster.members.values()], **login},
                "bootstrap": {"dcs": {"ttl": LEASE_S, "loop_wait": 1, "retry_timeout": 3, "postgresql": {"use_pg_rewind": True}}},
                "postgresql": {
                    "listen": sql, "connect_address": sql, "data_dir": self.data, "bin_dir": options.postgresql, "pg_hba": trusted,
                    "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "postgres"}},
                    "basebackup": [{"checkpoint": "fast"}],
                    # Its processes die, and not the kernel.
                    "parameters": {"unix_socket_directories": self.directory, "fsync": "off"}}}, f)         # JSON is YAML

    def start(self) -> None:
        with open(self.configuration + ".log", "ab") as log:
            self.patroni = subprocess.Popen([*as_somebody(), self.program, self.configuration], stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=self.directory)

    def database(self) -> list[int]:
        """The processes of PostgreSQL."""
        try:
            with open(os.path.join(self.data, "postmaster.pid")) as f:
                postmaster = int(f.readline())
            # The file stays when the server is killed, and another program may get the number.
            return [postmaster, *children_of(postmaster)] if os.readlink("/proc/%d/cwd" % postmaster) == self.data else []
        except OSError:
            return []

    def die(self) -> None:
        """All of it at once."""
        pids = self.database()
        if self.member.process.poll() is None:
            pids += family_of(self.member)
        if self.patroni is not None and self.patroni.poll() is None:
            pids += [self.patroni.pid, *children_of(self.patroni.pid)]
        send(pids, signal.SIGKILL)
        self.member.wait()
        if self.patroni is not None:
            self.patroni.wait()
        wait_until(lambda: not any(alive(pid) for pid in pids), "all processes of the machine end")

    def is_(self, role: str) -> bool:
        connection = http.client.HTTPConnection("127.0.0.1", self.rest, timeout=5)
        try:
            connection.request("GET", "/" + role)
            return connection.getresponse().status == 200
        except (OSError, http.client.HTTPException):
            return False
        finally:
            connection.close()

    def ask(self, options: argparse.Namespace, statement: str) -> str | None:
        """Returns what the database answers, or None."""
        done = subprocess.run([os.path.join(options.postgresql, "psql"), "-h", "127.0.0.1", "-p", str(self.sql), "-U", "postgres", "-v", "ON_ERROR_STOP=1", "-Atc", statement],
                              capture_output=True, text=True, timeout=PATIENCE)
        return done.stdout.strip() if done.returncode == 0 else None

    def explain(self) -> None:
        if self.patroni is not None:
            with open(self.configuration + ".log", errors="replace") as log:
                print("".join("#   %s: %s\n" % (self.member.name, line[:300]) for line in log.read().splitlines()[-12:]), end="")


@pytest.fixture
def options(options):
    options.postgresql = next(map(os.path.dirname, sorted(glob.glob("/usr/lib/postgresql/*/bin/initdb"))), None) or missing("PostgreSQL")
    options.patroni = os.path.join(TOP, "build/clients/patroni/bin/patroni")
    if not os.path.exists(options.patroni):
        missing("Patroni")
    return options
