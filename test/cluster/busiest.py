"""rusdctl usage --writers finds who writes most, whatever is killed meanwhile.

test/cluster/busiest.py
"""
from __future__ import annotations

import json
import os
import signal
import struct
import subprocess
import tarfile
import time
from typing import Any

import pytest

from cluster import Cluster
from crc import crc32c
from node import TOP, Client, Node, check, wait_until
from upgrades import LAST, released

pytestmark = pytest.mark.slow

QUIET = ["--log-level=warn"]
VALUE = b"v" * 1000
HOURS, HEADER_BYTES, HOUR_BYTES, SLOT_BYTES = 168, 4096, 56280, 57344    # format 1 in doc/internals/formats/figures.md
CONNECTIONS = 150               # more than the ring of ended tables holds


def ask(ctl: str, server: Node, *words: str) -> dict[str, Any]:
    """What one member answers."""
    done = subprocess.run([ctl, "--endpoints", server.endpoint, "usage", "--writers", "-w", "json", *words], capture_output=True, text=True)
    check(done.returncode == 0, done.stderr)
    return json.loads(done.stdout)[0]["Traffic"]


def writes(ctl: str, server: Node, name: str) -> int:
    """The puts to keys below a prefix of one component."""
    return sum(size.get("writes", 0) for size in ask(ctl, server).get("groups", []) if size.get("name", "") == name)


def put(server: Node, key: bytes, count: int) -> None:
    client = Client(server.endpoint)
    for _ in range(count):
        client.put(key, VALUE)
    client.close()


def kill(server: Node, kind: str) -> None:
    """Kills the process of that kind, and waits for the next one."""
    pid = server.of_kind(kind)[0]
    os.kill(pid, signal.SIGKILL)
    wait_until(lambda: server.of_kind(kind) not in ([], [pid]), "there is a new %s" % kind)


def test_found(ctl: str, program: str) -> None:
    """The client that writes most, over many connections, each of which soon ends."""
    with Node(program, QUIET) as server:
        for i in range(CONNECTIONS):
            put(server, b"/registry/leases/kube-node-lease/n", 2)
            if i % 10 == 0:
                put(server, b"/registry/pods/default/p", 1)
            if i == CONNECTIONS // 2:       # nobody waits for the collector, and it may be slow
                wait_until(lambda: writes(ctl, server, "leases") == 2 * (CONNECTIONS // 2 + 1), "the first half is counted", every=0.3)
        wait_until(lambda: writes(ctl, server, "leases") == 2 * CONNECTIONS, "all puts of all connections are counted", every=0.3)
        answer = ask(ctl, server)
        check(answer["groups"][0]["name"] == "leases", "the heaviest prefix comes first: %s" % answer)
        check(answer["clients"][0]["name"] == "127.0.0.1", "the client is known: %s" % answer)
        table = subprocess.run([ctl, "--endpoints", server.endpoint, "usage", "--writers"], capture_output=True, text=True).stdout
        check("leases" in table.splitlines()[3], table)
        table = subprocess.run([ctl, "--endpoints", server.endpoint, "usage", "--writers", "/registry/leases/kube-node-lease/n"], capture_output=True, text=True).stdout
        check("(all)" not in table and "try a shorter prefix" in table, "no sum tells that nothing was written to a long prefix: %s" % table)


def test_survives(ctl: str, program: str) -> None:
    """Kills lose at most what is said in doc/reference/monitoring.md; a stop loses nothing."""
    with Node(program, QUIET) as server:
        client = Client(server.endpoint)
        for _ in range(100):
            client.put(b"a/1", VALUE)
        wait_until(lambda: len(server.of_kind("backend")) == 1, "only the backend of this client is left")
        os.kill(server.of_kind("backend")[0], signal.SIGKILL)
        wait_until(lambda: writes(ctl, server, "") == 100, "what a killed backend has counted", every=0.3)
        client.close()
        kill(server, "collector")
        put(server, b"a/1", 50)
        wait_until(lambda: writes(ctl, server, "") == 150, "the next collector goes on", every=0.3)
        server.stop()
        server.start()
        wait_until(lambda: writes(ctl, server, "") == 150, "the figures are there after a restart", every=0.3)
        with open(os.path.join(server.stored, "figures"), "r+b") as figures:
            server.stop()
            figures.write(b"damaged")
        server.start()
        wait_until(lambda: server.logged("creating a new one"), "the log tells that the file was damaged")
        check(writes(ctl, server, "") == 0, "a damaged file is begun anew")


def test_upgrade(ctl: str, program: str) -> None:
    """The statistics of the previous release are kept."""
    with Node(released(LAST), QUIET) as server:
        put(server, b"/registry/pods/default/p", 7)
        wait_until(lambda: writes(ctl, server, "pods") == 7, "the puts are counted", every=0.3)
        before = [ask(ctl, server, *prefix) for prefix in ([], ["/registry/pods/"])]
        server.program = program
        server.stop()
        server.start()
        wait_until(lambda: writes(ctl, server, "pods") == 7, "the file is read", every=0.3)
        for old, prefix in zip(before, ([], ["/registry/pods/"])):
            new = ask(ctl, server, *prefix)
            check(all(new[name][0] | {"time_ns": 0} == old[name][0] | {"time_ns": 0} for name in ("groups", "clients")), "%s was %s" % (new, old))
        check(not server.logged("statistics"), "the upgrade warns")


def test_first_format(ctl: str, program: str) -> None:
    """A stored file of format 1 is converted as the previous release does it.  Its hour is moved to the present, or it would have expired."""
    with tarfile.open(os.path.join(TOP, "test/released/46bb16b/pages.tar.xz")) as tar:
        stored = tar.extractfile("m0/data/member/figures").read()
    slots = (stored[at:at + HOUR_BYTES] for at in range(HEADER_BYTES, len(stored), SLOT_BYTES))
    record, hour = bytearray(max(slots, key=lambda slot: struct.unpack_from("<2Q", slot, 8))), int(time.time() // 3600) - 1
    struct.pack_into("<Q", record, 8, hour)
    struct.pack_into("<Q", record, 0, crc32c(bytes(record[8:])))
    found = []
    for version in released(LAST), program:
        with Node(version, QUIET) as server:
            server.stop()
            with open(os.path.join(server.stored, "figures"), "wb") as file:
                file.write(stored[:HEADER_BYTES])
                file.truncate(len(stored))
                file.seek(HEADER_BYTES + hour % HOURS * SLOT_BYTES)
                file.write(record)
            for _ in range(2):          # the second start reads the converted file
                server.start()
                wait_until(lambda: ask(ctl, server, "k/").get("groups"), "the file is read", every=0.3)
                found.append([ask(ctl, server, *prefix)[name] for name in ("groups", "clients") for prefix in ([], ["k/"])])
                server.stop()
            check(not server.logged("statistics"), "the conversion warns")
    # The test's own requests add time to their client, once the collector has taken them.
    for row in (row for lists in found for rows in lists for row in rows if row.get("name") == "127.0.0.1"):
        row.pop("time_ns", None)
    assert found == found[:1] * 4 and all(any("writes" in size for size in sizes) for sizes in found[0])


@pytest.mark.smoke
def test_whole_cluster(ctl: str, program: str) -> None:
    """Each member counts its own clients, and the command adds them up."""
    with Cluster(program, 3, flags=QUIET) as cluster:
        cluster.start()
        members = list(cluster.members.values())
        for number, member in enumerate(members):
            put(member, b"jobs/1", 10 + number)

        def total() -> bool:
            done = subprocess.run([ctl, "--endpoints", members[0].endpoint, "usage", "--writers"], capture_output=True, text=True)
            check(done.returncode == 0, done.stderr)
            return any(line.split()[-1:] == ["jobs/"] and " 33 " in line for line in done.stdout.splitlines())
        wait_until(total, "the sum of three members", every=0.3)
