"""Clients that write whatever becomes of the members: each a key of its own after the other, until it is acknowledged.

A client goes to the next member when one fails, as the libraries of clients do.

test/cluster/writers.py
"""
from __future__ import annotations

import threading
import time
from collections.abc import Iterable

from node import PATIENCE, Client, Node, check, error_of, wait_until

CLIENTS = 6


class Writers:
    """nodes: the members that the clients know; it may be changed at any time.  longest: seconds for one write with all its attempts; gap:
    between two acknowledgements of any client.  rest: seconds of each client after each write; patience: after how many it tries another member.

    loyal: each member also has a client that never leaves it.  Otherwise all clients may be waiting at a member that is gone, and the gap tells of
    their patience, not of the cluster."""

    def __init__(self, nodes: Iterable[Node], rest: float = 0.0, patience: float = 5.0, loyal: bool = False) -> None:
        self.nodes, self.rest, self.patience, self.acknowledged, self.lost_patience = list(nodes), rest, patience, {}, []
        self.longest = self.gap = 0.0
        self.stage, self.gap_at, self.problems = "at the beginning", "", {}
        self.last = time.monotonic()
        self.stopping, self.lock = threading.Event(), threading.Lock()
        self.threads = [threading.Thread(target=self.run, args=(i,)) for i in range(CLIENTS + (len(self.nodes) if loyal else 0))]
        for thread in self.threads:
            thread.start()

    def run(self, number: int) -> None:
        at = n = number
        moves = number < CLIENTS
        node, client = None, None
        while not self.stopping.is_set() and not self.lost_patience:
            key, value, began = b"w-%d-%d" % (number, n), b"%d" % n, time.monotonic()
            while True:
                nodes = self.nodes
                if client is None:
                    node = nodes[at % len(nodes)]
                    client = Client(node.endpoint)
                problem = error_of(client.put, key, value, timeout=self.patience)
                if problem is None:
                    break
                client.close()
                client, at = None, at + moves
                if moves:
                    self.failed(node, problem, time.monotonic() - began)
                if self.lost_patience or (self.stopping.is_set() and not moves):
                    return
                self.stopping.wait(0.01 if moves else 0.05)
            self.succeeded(key, value, began)
            n += 1
            if self.rest > 0:
                self.stopping.wait(self.rest)
        client.close()

    def failed(self, node: Node, problem: tuple[str, str], seconds: float) -> None:
        with self.lock:
            self.problems[problem] = self.problems.get(problem, 0) + 1
            if seconds > PATIENCE:
                self.lost_patience.append("a write has failed for %.0f s, at last by %s: %s" % (seconds, node.endpoint, problem))

    def succeeded(self, key: bytes, value: bytes, began: float) -> None:
        now = time.monotonic()
        with self.lock:
            self.acknowledged[key] = value
            self.longest = max(self.longest, now - began)
            if now - self.last > self.gap:
                self.gap, self.gap_at = now - self.last, self.stage
            self.last = now

    def wait_progress(self, what: str, writes: int = 5 * CLIENTS) -> None:
        before, self.stage = len(self.acknowledged), "after: " + what

        def enough() -> bool:
            check(not self.lost_patience, "%s" % self.lost_patience)
            return len(self.acknowledged) >= before + writes
        wait_until(enough, "writes go on: %s" % what, every=0.02)

    def forget(self, node: Node) -> None:
        self.nodes = [x for x in self.nodes if x is not node]

    def finish(self) -> None:
        self.stopping.set()
        for thread in self.threads:
            thread.join()
        print("# %d writes; the longest gap %.2f s (%s), the longest write %.2f s; tried again: %s" %
              (len(self.acknowledged), self.gap, self.gap_at, self.longest, self.problems or "none"))
        check(not self.lost_patience, "%s" % self.lost_patience)

    def all_is_there(self, nodes: Iterable[Node]) -> None:
        """Checks that every member has all writes, and that all have the same data."""
        for node in nodes:
            client = Client(node.endpoint)
            try:
                found = {kv.key: kv.value for kv in client.range(b"w-", b"w.").kvs}
            finally:
                client.close()
            missing = [key for key, value in self.acknowledged.items() if found.get(key) != value]
            check(not missing, "%s has lost %d acknowledged writes: %s" % (node.endpoint, len(missing), missing[:5]))


def hashes_agree(nodes: Iterable[Node]) -> None:
    clients = [Client(node.endpoint) for node in nodes]
    try:
        revision = clients[0].range(b"x").header.revision
        for client in clients:
            client.range(b"x")                      # has applied as much
        seen = {client.hash(revision).hash for client in clients}
        check(len(seen) == 1, "HashKV at revision %d differs: %s" % (revision, seen))
    finally:
        for client in clients:
            client.close()
