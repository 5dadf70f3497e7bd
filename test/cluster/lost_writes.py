"""Tests that the writer (changes.py) attributes each revision to the right write while earlier writes have no response.

A crash loses writes at random.  Here a write is lost by never being sent.

test/cluster/lost_writes.py
"""
from __future__ import annotations

import random

import pytest

from changes import Change, Write, Writer
from model import Model, Query, answer_of, new_value
from node import Failure, check

pytestmark = [pytest.mark.slow, pytest.mark.disk]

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


@pytest.fixture
def script(node):
    return Script(node.endpoint)


@pytest.mark.smoke
def test_revocation(script: Script) -> None:
    """A revocation is not mistaken for a lost transaction."""
    script.issue_transaction()
    script.apply(script.issue(revoked=LEASE))


def test_range_deletion(script: Script) -> None:
    """A range deletion is not mistaken for a lost transaction."""
    script.issue_transaction()
    script.apply(script.issue(Change("f/3", "f/4")))


def test_late_transaction(script: Script) -> None:
    """A delayed transaction is recognized."""
    late = script.issue_transaction()
    script.issue(revoked=LEASE)
    script.apply(late)


def test_late_deletion(script: Script) -> None:
    """A delayed deletion is recognized after another with the same effect."""
    late = script.issue(Change("f/3", "f/4"))
    script.apply(script.issue(revoked=LEASE))
    script.apply(script.issue(Change("f/31", None, new_value(script.count + 1, 100))))
    script.apply(late)


def test_partial_transaction(script: Script) -> None:
    """A partly applied transaction is reported."""
    script.issue_transaction()
    script.begin(script.client, Write(0, [Change("f/30")])).result()
    try:
        script.settle({})
    except Failure as failure:
        check("no deletion explains it" in str(failure), str(failure))
    else:
        raise Failure("the writer accepted a transaction's deletion without its put")
