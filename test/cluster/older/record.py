"""Records the archives next to this file with the release that they are named after.  Tests only read them.

    make build/released/rusd-288c6b6
    pytest --tiers=manual -n0 test/cluster/older/record.py

test/cluster/older/record.py
"""
import contextlib
import os
import random
import signal
import tarfile

import pytest

from archivedirs import QUICK, Archive, put
from content import permit_in_parts
from node import Client, Node, change_members, kill_together, send, wait_bootstrapped, wait_until
from older_data import OLDER, SMALL_WAL, WITNESS, errors_of, lower, witness_in
from restorable import wait_restorable
from stored import Member, take_addresses
from upgrades import released
from witnesses import ALONE, witness_id

pytestmark = pytest.mark.manual


def pack(name, directory, *paths):
    with tarfile.open(os.path.join(OLDER, name + ".tar.xz"), "w:xz") as tar:
        for path in paths:
            tar.add(os.path.join(directory, path), path)


def test_grants(ctl, directory):
    """Two permissions for one range, also in the archive's parts.  Authentication is enabled."""
    archive = Archive(ctl, directory + "/archive")
    with Node(released("288c6b6"), ["--archive-dir=" + archive.place, "--backup-interval=24h", *SMALL_WAL, *QUICK], directory=directory) as node:
        wait_bootstrapped(node)
        wait_until(lambda: archive.files(".db"), "a backup")
        lower(ctl, node, "old")
        permit_in_parts(ctl, node)
        node.stop()
        pack("288c6b6-grants", directory, "data", "archive")


def test_witness(options, directory):
    """m1 has staged only key a.  The archive ends with c, and m0 alone has acknowledged e."""
    archive, names = Archive(options.ctl, directory + "/archive"), ["m0", "m1"]
    flags = ("--archive-dir=" + archive.place, "--backup-interval=24h", *SMALL_WAL, *QUICK)
    with take_addresses(), witness_in(options.witness, directory), contextlib.ExitStack() as stack:
        m0, m1 = members = [stack.enter_context(Member(released("288c6b6"), directory, name, names, flags)) for name in names]
        for member in members:
            member.launch()
        for member in members:
            member.wait_ready()
        wait_bootstrapped(*members)
        client = Client(m0.endpoint)
        change_members(client, "MemberAdd", client.message("MemberAddRequest", peerURLs=["witness+" + WITNESS]))
        change_members(client, "MemberPromote", client.message("MemberPromoteRequest", ID=witness_id(m0)))
        wait_until(lambda: not any(map(errors_of, members)), "both members reach the witness")
        for key, last_archiver in (b"a", m1), (b"b", None), (b"c", m0):
            wait_restorable(put(m0, key), last_archiver or m0)
            send(last_archiver.of_kind("archiver") if last_archiver else [], signal.SIGSTOP)
        put(m1, b"d")
        kill_together([m1], random.Random(0))
        wait_until(lambda: ALONE in errors_of(m0), "m0 serves alone")
        put(m0, b"e")
        kill_together([m0], random.Random(0))
        pack("288c6b6-witness", directory, "m0/data", "m1/data", "witness", "archive")
