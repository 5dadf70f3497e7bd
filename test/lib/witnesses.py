"""Runs rusd_witness, and clusters of two members that use it.

test/lib/witnesses.py
"""
from __future__ import annotations

import contextlib
import re
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator

from cluster import ELECTION_MS, Cluster, Member
from node import PATIENCE, Client, Node, change_members, check, children_of, error_of, free_ports, wait_until

FAILOVER_MS = 1500              # election timeout of tests that expect a failover, which a follower that is this late would prevent
TOGETHER = 5 * PATIENCE         # if members come and go, a leader waits longer and longer until it does without the witness again
ALONE = "this member serves alone: new writes are on its disk only"


class Witness:
    """rusd_witness with a directory that outlives it."""

    def __init__(self, program: str, scheme: str = "http", flags: list[str] | None = None) -> None:
        self.directory = tempfile.mkdtemp(prefix="rusd-witness.")
        self.url = "%s://127.0.0.1:%d" % (scheme, free_ports(1)[0])
        self.argv = [program, "--data-dir", self.directory, "--listen-client-urls", self.url] + (flags or [])
        self.start()

    def __enter__(self) -> Witness:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()
        shutil.rmtree(self.directory)

    def start(self) -> None:
        self.process = subprocess.Popen(self.argv, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def family(self) -> list[int]:
        return [self.process.pid]


def errors_of(member: Member) -> list[str]:
    return list(member.told_status().errors)


def ask(member: Member, method: str, **fields: object) -> tuple[str, str] | None:
    """Asks once for a change of the members.  Returns the error."""
    client = Client(member.endpoint)
    try:
        return error_of(client.call, "Cluster/Member" + method, client.message("Member%sRequest" % method, **fields))
    finally:
        client.close()


def remove(member: Member, number: int) -> None:
    """A leader with a witness refuses this while the other member's responses are late."""
    with contextlib.closing(Client(member.endpoint)) as client:
        change_members(client, "MemberRemove", client.message("MemberRemoveRequest", ID=number))


def witness_id(member: Member) -> int:
    client = Client(member.endpoint)
    found = [m.ID for m in client.call("Cluster/MemberList", client.message("MemberListRequest")).members if m.peerURLs[0].startswith("witness+")]
    client.close()
    check(len(found) == 1, "the members are not told one witness: %s" % found)
    return found[0]


def give_witness(cluster: Cluster, url: str) -> None:
    member = next(iter(cluster.members.values()))
    with contextlib.closing(Client(member.endpoint)) as client:
        change_members(client, "MemberAdd", client.message("MemberAddRequest", peerURLs=["witness+" + url]))
        change_members(client, "MemberPromote", client.message("MemberPromoteRequest", ID=witness_id(member)))


@contextlib.contextmanager
def two(program: str, url: str, flags: list[str] | None = None, scheme: str = "http", seed: int | None = None,
        election_ms: int = ELECTION_MS) -> Iterator[Cluster]:
    """Each switch to the witness and back is an election."""
    with Cluster(program, 2, seed, scheme=scheme, flags=flags or [], election_ms=election_ms) as cluster:
        cluster.start()
        cluster.all_write(b"k")
        give_witness(cluster, url)
        yield cluster


def wait_well(cluster: Cluster) -> tuple[Member, Member]:
    """Waits until the members lead a term without the witness, and both reach it.  They may be full.  Returns leader and follower."""
    members = list(cluster.members.values())

    def is_well(member: Member) -> bool:
        return all("NOSPACE" in error or error.startswith("full: ") for error in errors_of(member))
    wait_until(lambda: cluster.leader() and all(map(is_well, members)), "nobody tells an error", TOGETHER, every=0.1)
    leader = cluster.members[cluster.wait_leader()]
    return leader, next(m for m in members if m is not leader)


def family_of(node: Node) -> list[int]:
    return [node.pid, *children_of(node.pid)]


class WitnessServer:
    """The program, on a directory that lasts longer than it."""

    def __init__(self, program: str, directory: str, *options: str, scheme: str = "http") -> None:
        self.endpoint = "127.0.0.1:%d" % free_ports(1)[0]
        self.argv = [program, "--data-dir", directory, "--listen-client-urls=%s://%s" % (scheme, self.endpoint), *options]

    def __enter__(self) -> WitnessServer:
        self.process = subprocess.Popen(self.argv, stderr=subprocess.PIPE, text=True)
        check("listening on" in self.process.stderr.readline(), "it says where it listens")
        return self

    def __exit__(self, *_: object) -> None:
        self.process.send_signal(signal.SIGKILL)
        log = self.process.communicate()[1]
        check("sandbox denied" not in log, log)

    def memory(self) -> int:
        """Its own, without the pages of the program."""
        with open("/proc/%d/status" % self.process.pid) as status:
            return 1024 * int(re.search(r"RssAnon:\s*(\d+) kB", status.read()).group(1))
