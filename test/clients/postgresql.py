"""Two machines with PostgreSQL, Patroni and a member of rusd each, and a witness elsewhere: one machine dies, and the database fails over.  Then the
store is full, and the other machine dies.

test/clients/postgresql.py
"""
from __future__ import annotations

import argparse
import itertools
import os

import pytest

import patroni_hosts
from cluster import Cluster
from node import PATIENCE, Client, check, error_of, wait_until
from patroni_hosts import Machine
from witnesses import Witness, two, wait_well

pytestmark = [pytest.mark.manual, pytest.mark.clients]

options = patroni_hosts.options

QUOTA = 32 << 20


def fill(cluster: Cluster) -> None:
    """Somebody puts new keys until one is refused."""
    client = Client(next(iter(cluster.members.values())).endpoint)
    keys = itertools.count()
    wait_until(lambda: error_of(client.put, b"/much/%d" % next(keys), os.urandom(50000)) is not None, "the store is full", 2 * PATIENCE, every=0)
    check(error_of(client.put, b"/new", b"1") == ("RESOURCE_EXHAUSTED", "etcdserver: mvcc: database space exceeded"), "a new key is taken")
    client.close()


def fails_over(options: argparse.Namespace, cluster: Cluster, machines: list[Machine], notes: list[str]) -> None:
    """With the primary dies the member that leads.  `notes` is what the database has."""
    def has(machine: Machine) -> bool:
        return machine.is_("replica") and machine.ask(options, "SELECT string_agg(text, ' ') FROM note") == " ".join(notes)

    def write(machine: Machine) -> None:
        note = "note%d" % len(notes)
        notes.append(note)
        wait_until(lambda: machine.ask(options, "INSERT INTO note VALUES ('%s')" % note) is not None, "the primary takes a write", every=0.2)

    primary = wait_until(lambda: next((m for m in machines if m.is_("primary")), None), "a server is the primary", every=0.2)
    other = next(m for m in machines if m is not primary)
    wait_until(lambda: primary.ask(options, "CREATE TABLE IF NOT EXISTS note (text text)") is not None, "the primary makes a table", every=0.2)
    write(primary)
    wait_until(lambda: has(other), "the replica has it", every=0.2)
    cluster.lead(primary.member.name)
    wait_well(cluster)
    primary.die()
    wait_until(lambda: other.is_("primary"), "the replica takes over", every=0.2)
    write(other)
    cluster.start([primary.member])
    primary.start()
    wait_until(lambda: has(primary), "the machine returns as a replica", every=0.2)
    check(other.is_("primary"), "the primary has changed again")
    wait_well(cluster)


def test_failover(options: argparse.Namespace) -> None:
    """Two machines and a witness: one dies, and the database fails over, also with a full store."""
    with Witness(options.witness) as witness, two(options.server, witness.url, ["--log-level=warn", "--quota-backend-bytes=%d" % QUOTA]) as cluster:
        machines = [Machine(options, member, cluster) for member in cluster.members.values()]
        try:
            for machine in machines:
                machine.start()
            notes: list[str] = []
            fails_over(options, cluster, machines, notes)
            fill(cluster)
            fails_over(options, cluster, machines, notes)
        except BaseException:
            for machine in machines:
                machine.explain()
            raise
        finally:
            for machine in machines:
                machine.die()
