"""Opens the data that earlier releases have written, which older/record.py has recorded.

test/cluster/older_data.py
"""
from __future__ import annotations

import contextlib
import os
import subprocess
import tarfile
from collections.abc import Iterator

from content import told
from node import Client, Node
from stored import PEER_PORT, Member

OLDER = os.path.join(os.path.dirname(os.path.abspath(__file__)), "older")
WITNESS = "http://127.0.2.100:%d" % PEER_PORT
SMALL_WAL = ["--wal-segment-size=1MiB", "--max-request-bytes=100000"]

CHEAP = ["--bcrypt-cost=4"]
READ, WRITE, READWRITE = range(3)


def unpack_older(name: str, directory: str | os.PathLike[str]) -> None:
    with tarfile.open(os.path.join(OLDER, name + ".tar.xz")) as tar:
        tar.extractall(directory)


@contextlib.contextmanager
def witness_in(program: str, directory: str) -> Iterator[None]:
    with subprocess.Popen([program, "--data-dir", directory + "/witness", "--listen-client-urls", WITNESS], stderr=subprocess.DEVNULL) as witness:
        try:
            yield
        finally:
            witness.kill()


def errors_of(member: Member) -> list[str]:
    with contextlib.closing(Client(member.endpoint)) as client:
        return list(client.status().errors)


def grant(node: Node, role: str, kind: int, end: bytes) -> None:
    client = Client(node.endpoint)
    client.call("Auth/RoleGrantPermission", client.message("AuthRoleGrantPermissionRequest", name=role, perm=dict(permType=kind, key=b"a", range_end=end)))
    client.close()


def lower(ctl: str, node: Node, role: str) -> None:
    told(ctl, "--endpoints", node.endpoint, "role", "add", role)
    for kind, end in (READ, b""), (READWRITE, b"b"), (READ, b"b"):
        grant(node, role, kind, end)


def node_of_level_18(program: str, directory: str, *flags: str) -> Node:
    """That release has run lower() for the role "old", and permit_in_parts()."""
    unpack_older("288c6b6-grants", directory)
    return Node(program, [*CHEAP, *SMALL_WAL, *flags], directory=directory)
