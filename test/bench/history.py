"""How much data of each shape fits a quota.

Values are put until the quota rejects one.  Other shapes are measured by the bytes in use after a fixed load, before and after a compaction.  rusd
compares that figure with its quota.  etcd compares its file size, which is never smaller.

test/bench/history.py
"""
from __future__ import annotations

import argparse
import random
import subprocess
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing
from functools import partial
from typing import Any

from common import load_command, sized
from node import Client, Node, check
from table import Row, beside

MIB = 1 << 20
# 1,800 and 3,000 bytes are rusd's worst cases: both servers then fit as many values per page.
VALUES = (10, 100, 256, 1024, 1800, 2048, 3000, 4096)
WORKLOADS = {"ascending keys": ("fill", 0), "random keys": ("put", 10**12), "overwrites": ("put", 1000)}
PUTS = 10000                    # the quota is sized for about so many
KEY_LENGTHS = (64, 256, 1000, 1100, 2000, 4000, 16000)
SMALL = 16                      # bytes of a value where only the key matters
LOAD_BYTES = 4 * MIB            # of the keys and values of one shape
ITEMS_MAX = 10000
BATCH_BYTES = MIB // 2          # of a transaction, which also has at most 128 operations


def puts_per_mib(args: argparse.Namespace, program: str, workload: str, value: int) -> float:
    mode, keys = WORKLOADS[workload]
    size = max(sized(args, PUTS) * (value + 100), MIB)
    # etcd notices the quota only after a commit, which may come 10,000 puts later.
    attempts = size // (value + 30) + 10000
    options = {"c": 1, "m": 100, "n": attempts, "k": keys or attempts, "v": value}
    # By default rusd compacts near the quota and keeps accepting overwrites.  etcd ignores this variable.
    with Node(program, ["--log-level=error", "--quota-backend-bytes=%d" % size], {"ETCD_QUOTA_MODE": "etcd"}) as server:
        done = subprocess.run(load_command(args, server, mode, options), capture_output=True, text=True)
        check("database space exceeded" in done.stderr, "the quota was not reached: " + done.stdout + done.stderr)
        with closing(Client(server.endpoint)) as client:
            status = client.call("Maintenance/Status", client.message("StatusRequest"))
    # Puts beyond the quota do not fit it.
    return (status.header.revision - 1) * MIB / max(size, status.dbSizeInUse)


class Loader:
    """Writes the shapes, with the same random bytes for both servers.  A shape's method returns how many items it has written."""

    def __init__(self, args: argparse.Namespace, client: Client) -> None:
        self.args, self.client, self.random = args, client, random.Random(1)

    def call(self, method: str, request: str, **fields: Any) -> Any:
        return self.client.call(method, self.client.message(request + "Request", **fields))

    def write(self, operations: Iterable[dict[str, Any]], each: int, batch_max: int = 128) -> None:
        pending, batch = list(operations), min(batch_max, BATCH_BYTES // each)
        for first in range(0, len(pending), batch):
            self.call("KV/Txn", "Txn", success=pending[first:first + batch])

    def put(self, key: bytes, value: int = SMALL, lease: int = 0) -> dict[str, Any]:
        return {"request_put": {"key": key, "value": self.random.randbytes(value), "lease": lease}}

    def names(self, length: int, value: int = SMALL, shared: int = 0) -> list[bytes]:
        prefix = self.random.randbytes(shared)
        return [prefix + self.random.randbytes(length - shared) for _ in range(sized(self.args, min(LOAD_BYTES // (length + value), ITEMS_MAX)))]

    def keys(self, length: int, value: int = SMALL, shared: int = 0) -> int:
        names = self.names(length, value, shared)
        self.write((self.put(key, value) for key in names), length + value)
        return len(names)

    def overwrites(self, length: int) -> int:
        """Each key gets ten versions."""
        names = self.names(length)
        names = names[:len(names) // 10 + 1]
        self.write((self.put(key) for key in names * 10), length + SMALL, min(len(names), 128))
        return 10 * len(names)

    def deletions(self, length: int) -> int:
        """Deletes half of the keys, scattered over the whole range."""
        names = self.names(length, 100)
        self.write((self.put(key, 100) for key in names), length + 100)
        self.write(({"request_delete_range": {"key": key}} for key in names[::2]), length)
        return len(names)

    def leased(self, length: int, count: int, per_lease: int) -> int:
        """Lease ids are consecutive, as those that etcd chooses."""
        names = self.names(length)[:sized(self.args, count)]
        leases = [(1 << 62) + i // per_lease for i in range(len(names))]
        for lease in leases[::per_lease]:
            self.call("Lease/LeaseGrant", "LeaseGrant", ID=lease, TTL=3600)
        self.write((self.put(key, lease=lease) for key, lease in zip(names, leases)), length + SMALL)
        return len(names)

    def users(self) -> int:
        count = sized(self.args, 1500)
        self.call("Auth/RoleAdd", "AuthRoleAdd", name="reader")
        for _ in range(count):
            name = self.random.randbytes(8).hex()
            self.call("Auth/UserAdd", "AuthUserAdd", name=name, password="secret")
            self.call("Auth/UserGrantRole", "AuthUserGrantRole", user=name, role="reader")
        return count

    def roles(self) -> int:
        count = sized(self.args, 1000)
        for _ in range(count):
            name = self.random.randbytes(8).hex()
            self.call("Auth/RoleAdd", "AuthRoleAdd", name=name)
            prefix = b"/tenants/" + self.random.randbytes(27).hex().encode()
            self.call("Auth/RoleGrantPermission", "AuthRoleGrantPermission", name=name, perm={"permType": 2, "key": prefix + b"/", "range_end": prefix + b"0"})
        return count

    def bytes_in_use(self, compact: bool = False) -> int:
        # etcd counts freed pages as used until later commits release them.  Hash forces a commit.
        for last in (False, False, True):
            revision = self.call("KV/Put", "Put", key=b"!").header.revision
            if compact and not last:
                self.call("KV/Compact", "Compaction", revision=revision, physical=True)
            self.call("Maintenance/Hash", "Hash")
        return self.call("Maintenance/Status", "Status").dbSizeInUse


Shape = Callable[[Loader], int]

OTHER_SHAPES: dict[str, Shape] = {
    "1,000-byte keys with 3,000-byte values": partial(Loader.keys, length=1000, value=3000),
    "2,000-byte keys with 16,000-byte values": partial(Loader.keys, length=2000, value=16000),
    "64-byte keys, 1,000 per lease": partial(Loader.leased, length=64, count=ITEMS_MAX, per_lease=1000),
    "64-byte keys, one per lease": partial(Loader.leased, length=64, count=3000, per_lease=1),
    "1,100-byte keys, 1,000 per lease": partial(Loader.leased, length=1100, count=ITEMS_MAX, per_lease=1000),
    "64-byte keys, half of them deleted": partial(Loader.deletions, length=64),
    "1,100-byte keys, half of them deleted": partial(Loader.deletions, length=1100),
    "Users with a password and a role": Loader.users,
    "Roles with a permission": Loader.roles}


def items_per_mib(args: argparse.Namespace, program: str, shape: Shape) -> list[float]:
    """Returns the figures before and after a compaction, not counting the pages of an empty store."""
    flags = ["--log-level=error", "--unsafe-no-fsync", "--bcrypt-cost=4", "--heartbeat-interval=10", "--election-timeout=100"]
    with Node(program, flags) as server, closing(Client(server.endpoint)) as client:
        loader = Loader(args, client)
        empty = loader.bytes_in_use()
        items = shape(loader)
        return [items * MIB / max(loader.bytes_in_use(compact) - empty, 4096) for compact in (False, True)]


def shape_rows(args: argparse.Namespace, shape: Shape, names: Iterable[str]) -> Iterator[Row]:
    """names: of the result before a compaction and, if wanted, of the one after it."""
    for name, *found in zip(names, *(items_per_mib(args, program, shape) for program in (args.server, args.etcd))):
        yield beside(name, *found, least=0.9)


def values(args: argparse.Namespace) -> Iterator[Row]:
    for value in VALUES[::args.divide]:
        for workload in WORKLOADS:
            found = (puts_per_mib(args, program, workload, value) for program in (args.server, args.etcd))
            yield beside("%d bytes, %s: puts per MiB of quota" % (value, workload), *found, least=1)


def key_lengths(args: argparse.Namespace) -> Iterator[Row]:
    for length in KEY_LENGTHS[::args.divide]:
        # The longest shared prefix is the worst case, because separators in the inner pages repeat it.
        for shape, columns in ((partial(Loader.keys, length=length), ("random", "random and compacted")),
                               (partial(Loader.keys, length=length, shared=length - 16), ("shared prefix", "shared and compacted")),
                               (partial(Loader.overwrites, length=length), ("overwrites",))):
            yield from shape_rows(args, shape, [f"{length:,}-byte keys, {column}: puts of {SMALL}-byte values per MiB" for column in columns])


def other_shapes(args: argparse.Namespace) -> Iterator[Row]:
    for name, shape in OTHER_SHAPES.items():
        yield from shape_rows(args, shape, [f"{name}, {column}: items per MiB" for column in ("never compacted", "compacted")])


def quota(args: argparse.Namespace) -> Iterator[Row]:
    for part in (values, key_lengths, other_shapes):
        yield from part(args)
