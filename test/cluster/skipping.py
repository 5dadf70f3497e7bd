"""Upgrades that skip releases: all members stop, and start with this version.  One new member among older ones harms nothing.

The data come from test/released, and from older/ for what those sets lack.

test/cluster/skipping.py
"""
from __future__ import annotations

import contextlib
import json
import os
import shutil
import signal
import socket
import threading
from collections.abc import Iterator
from urllib.parse import urlsplit

import pytest

from archivedirs import QUICK, Archive, keys_of, levels_of_parts, put, restored, state_of
from comparisons import as_root, compare, raise_level, write
from frames import END_HEADERS, HEADERS, SETTINGS, field, frame
from node import change_members, error_of, wait_until
from older_data import errors_of, unpack_older, witness_in
from restorable import wait_restorable
from stored import HERE as SETS, PEER_PORT, Member, State, administer, peer_url, take_addresses, unpack
from upgrades import LAST, LAST_LEVEL, LEVEL, TOO_OLD, ask_ctl, raised, released, version_of
from writers import hashes_agree

pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("stored")]

SETS_BY_LEVEL = {1: "b69914c", 15: "9c1d607", 18: "150530d", 20: "46bb16b"}
READY = "ready to serve client requests"


@contextlib.contextmanager
def stored_set(program: str, level: int, kind: str, directory: str) -> Iterator[tuple[list[Member], State]]:
    """Yields the members, which are stopped, and their contents."""
    path = os.path.join(SETS, SETS_BY_LEVEL[level], kind)
    with open(path + ".json") as file:
        want = json.load(file)
    names = {member[0] for member in want["members"].values()}
    with take_addresses(), contextlib.ExitStack() as stack:
        yield [stack.enter_context(Member(program, directory, name, [name], ("--log-level=info",)))
               for name in unpack(path + ".tar.xz", directory) if name in names], want


def start(program: str, *members: Member) -> None:
    for member in members:
        member.stop()
        member.program = program
        member.launch()
    for member in members:
        member.wait_ready()


def has_the_write(member: Member, want: State) -> bool:
    with contextlib.closing(as_root(member, want)) as client:
        return client.range(b"k/000").kvs[0].value == b"by a later version"


@pytest.mark.parametrize("level", [1, 18])
def test_majority_first(program: str, directory: str, level: int) -> None:
    """Two of three killed members raise the level and serve.  The third catches up later."""
    with stored_set(program, level, "cluster", directory) as (members, want):
        late, *early = members
        start(program, *early)
        for member in early:
            compare(member, want)
            assert int(version_of(member)) == LAST_LEVEL
        write(early[0], want)
        start(program, late)
        assert has_the_write(late, want) and version_of(late) == version_of(early[0])
        clients = [as_root(member, want) for member in members]
        raise_level(members, clients)
        assert len({client.hash().hash for client in clients}) == 1


def test_killed_while_it_opens(program: str, directory: str) -> None:
    """The directory stays usable, after whichever line of its server log the first start with this version is killed."""
    with stored_set(program, 1, "log", directory) as ((member,), want):
        kept = shutil.copytree(member.data, member.data + ".kept")
        lines, has_served = 0, False
        while not has_served:
            lines += 1
            member.launch()
            wait_until(lambda n=lines: len(member.log()) >= n or member.logged(READY), "it logs so many lines", every=0.0002)
            member.stop(signal.SIGKILL)
            has_served = member.logged(READY)
            member.start()
            compare(member, want)
            start(released(LAST), member)
            compare(member, want)
            member.program = program
            member.remove()
            os.remove(member.logfile)
            shutil.rmtree(member.data)
            shutil.copytree(kept, member.data)


def test_witness_and_lagging_archive(options, directory: str) -> None:
    """The level rises twice before m1 stages the parts that m0 has archived with the old release.  They must be the same files."""
    unpack_older("288c6b6-witness", directory)
    archive, names = Archive(options.ctl, directory + "/archive"), ["m0", "m1"]
    archiving = ["--archive-dir=" + archive.place, "--backup-interval=24h", *QUICK]
    with take_addresses(), witness_in(options.witness, directory), contextlib.ExitStack() as stack:
        m0, m1 = members = [stack.enter_context(Member(options.server, directory, name, names)) for name in names]
        # The witness votes for a copied directory only after the operator has vouched for it.
        os.remove(os.path.join(m0.stored, "original"))
        m0.flags = ["--archive-command=false", *QUICK]
        m0.start()
        put(m0, b"f")
        assert int(version_of(m0)) == LAST_LEVEL
        m1.start()
        wait_until(lambda: ask_ctl(options.ctl, m0, "finish-upgrade").returncode == 0 and raised(m1), "the level rises again", every=0.1)
        for member in members:
            member.flags = archiving
        start(options.server, *members)
        revision = put(m0, b"g")
        for member in members:
            wait_restorable(revision, member)
            wait_until(lambda m=member: not errors_of(m), "the member is healthy", every=0.1)
            assert keys_of(member) == [b"a", b"b", b"c", b"d", b"e", b"f", b"g"]
            assert member.metrics()['rusd_archive_files_total{result="failed"}'] == 0
        hashes_agree(members)
        expected = state_of(m0)
        # A running member would replace the backups that are removed below.
        for member in members:
            member.stop()
        stated, true = levels_of_parts(archive.place)
        assert stated == true and set(true.values()) >= {1, LEVEL}
        # Only the old release's backup remains, so the restore replays both raises.
        for name in archive.files(".db")[1:]:
            os.remove(os.path.join(archive.place, name))
        with restored(archive, options.server) as copy:
            assert state_of(copy) == expected


@contextlib.contextmanager
def old_peer(name: str, level: int) -> Iterator[None]:
    """Accepts links at a member's peer URL, as a release of that level does."""
    def serve() -> None:
        with contextlib.ExitStack() as stack, contextlib.suppress(OSError):
            while True:
                link = stack.enter_context(listener.accept()[0])
                with contextlib.suppress(OSError):
                    link.recv(1 << 16)
                    link.sendall(frame(SETTINGS, 0, 0, b"") + frame(HEADERS, END_HEADERS, 1, field(b":status", b"200") + field(b"rusd-level", b"%d" % level)))

    with socket.create_server((urlsplit(peer_url(name)).hostname, PEER_PORT)) as listener:
        thread = threading.Thread(target=serve)
        thread.start()
        try:
            yield
        finally:
            listener.shutdown(socket.SHUT_RDWR)
            thread.join()


@pytest.mark.parametrize("level", [15, 20])
def test_way_back_to_the_last_release(program: str, directory: str, level: int) -> None:
    """A member that older ones have left alone can still take the last release."""
    with stored_set(program, level, "cluster", directory) as (members, want):
        new = members[0]
        with old_peer("m1", level):
            new.launch()
            wait_until(lambda: any(TOO_OLD in line and '"remote-peer-level":%d' % level in line for line in new.log()), "it logs which member is too old")
        assert not new.healthy() and int(version_of(new)) == LAST_LEVEL
        start(released(LAST), *members)
        for member in members:
            compare(member, want)


def test_unfinished_upgrade_to_the_last_release(program: str, directory: str) -> None:
    """Below the last release's level, a new member replicates but serves no client."""
    last = released(LAST)
    with stored_set(last, 18, "cluster", directory) as (members, want):
        new, *old = members
        start(last, *old)
        write(old[0], want)
        new.program = program
        new.launch()
        new.tells("rusdctl finish-upgrade", "it says what it waits for")
        assert not new.healthy()
        client = as_root(old[0], want)
        unstarted, = (member.ID for member in client.call("Cluster/MemberList", client.message("MemberListRequest")).members if not member.name)
        change_members(client, "MemberRemove", client.message("MemberRemoveRequest", ID=unstarted))
        wait_until(lambda: any(error_of(administer, as_root(member, want), "FinishUpgrade") is None for member in old), "the upgrade is finished", every=0.1)
        new.wait_ready()
        assert has_the_write(new, want) and int(version_of(new)) == LAST_LEVEL
