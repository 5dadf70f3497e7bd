"""Tests that the writer (changes.py) attributes each revision to the right write while earlier writes have no response.

    lost_writes.py --server build/gcc/rusd

A crash loses writes at random.  Here a write is lost by never being sent.

test/cluster/lost_writes.py
"""
from __future__ import annotations

import argparse
import os
import random
import sys
from typing import Callable

from changes import Change, Write, Writer
from model import Model, Query, answer_of, new_value
from node import Failure, Node, check

LEASE = 7


class Script(Writer):
    """A writer whose writes the test chooses.  The store starts with one key, f/30, which has a lease."""

    def __init__(self, endpoint: str) -> None:
        super().__init__(Model(), endpoint, random.Random(0))
        self.client = self.clients[0]
        self.client.call("Lease/LeaseGrant", self.client.message("LeaseGrantRequest", ID=LEASE, TTL=3600))
        self.apply(self.issue(Change("f/30", None, new_value(1, 100), LEASE)))

    def issue(self, *changes: Change, revoked: int = 0) -> Write:
        """Registers a write, but does not send it."""
        self.count += 1
        self.open[self.count] = Write(self.count, list(changes), revoked)
        return self.open[self.count]

    def apply(self, write: Write) -> None:
        """Sends a write and ignores its response, and then compares the model with the store."""
        self.begin(self.client, write).result()
        self.settle({})
        got, expected = answer_of(self.client.range(b"a", b"\0")), self.model.answer(Query("a", ""), self.model.revision)
        check(got == expected, "the store has %s, but the model has %s" % (got.found, expected.found))

    def issue_transaction(self) -> Write:
        return self.issue(Change("e/33", None, new_value(self.count + 1, 100)), Change("f/30"))


def revocation(script: Script) -> None:
    script.issue_transaction()
    script.apply(script.issue(revoked=LEASE))


def range_deletion(script: Script) -> None:
    script.issue_transaction()
    script.apply(script.issue(Change("f/3", "f/4")))


def late_transaction(script: Script) -> None:
    late = script.issue_transaction()
    script.issue(revoked=LEASE)
    script.apply(late)


def late_deletion(script: Script) -> None:
    late = script.issue(Change("f/3", "f/4"))
    script.apply(script.issue(revoked=LEASE))
    script.apply(script.issue(Change("f/31", None, new_value(script.count + 1, 100))))
    script.apply(late)


def partial_transaction(script: Script) -> None:
    script.issue_transaction()
    script.begin(script.client, Write(0, [Change("f/30")])).result()
    try:
        script.settle({})
    except Failure as failure:
        check("no deletion explains it" in str(failure), str(failure))
    else:
        raise Failure("the writer accepted a transaction's deletion without its put")


def run(server: str, case: Callable[[Script], None]) -> None:
    with Node(server) as node:
        script = Script(node.endpoint)
        try:
            case(script)
        finally:
            for client in script.clients:
                client.close()


def main() -> None:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--server", required=True)
    args = p.parse_args()
    tap = Tap()
    for name, case in [("a revocation is not mistaken for a lost transaction", revocation),
                       ("a range deletion is not mistaken for a lost transaction", range_deletion),
                       ("a delayed transaction is recognized", late_transaction),
                       ("a delayed deletion is recognized after another with the same effect", late_deletion),
                       ("a partly applied transaction is reported", partial_transaction)]:
        tap.run(name, run, args.server, case)
    tap.end()
