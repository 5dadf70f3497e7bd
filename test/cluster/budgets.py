"""Budgets hold at all members, after kills, restores and for members that join; only administrators set them.

test/cluster/budgets.py
"""
from __future__ import annotations

import json
import os
import signal
import subprocess
import tempfile
import time
from typing import Any

import pytest

from cluster import Cluster
from commands import run, told
from node import SLOW_WRITES, Client, Node, check, error_of, wait_until
from reconfiguration import join, url

pytestmark = [pytest.mark.slow, pytest.mark.pooled]

EXCEEDED = "RESOURCE_EXHAUSTED"


def listed(ctl: str, node: Node, *words: str) -> list[dict[str, Any]]:
    """The budgets, without what is used of them."""
    budgets = json.loads(told(ctl, node, "budget", "list", "-w", "json", *words)).get("budgets", [])
    return [{name: value for name, value in budget.items() if not name.startswith("used")} for budget in budgets]


def test_full_prefix(ctl: str, server: str) -> None:
    """Each member refuses what makes a full prefix larger, and takes puts again after a deletion.  So it stays when all were killed."""
    with Cluster(server, 3) as cluster:
        cluster.start()
        nodes = list(cluster.members.values())
        told(ctl, nodes[0], "budget", "set", "prefix", "/a/", "--bytes=100KiB")
        told(ctl, nodes[1], "budget", "set", "prefix", "/b/", "--bytes=1GiB")
        budgets = listed(ctl, nodes[2])
        check(len(budgets) == 2, budgets)
        for _ in range(2):
            for node in nodes:
                check(listed(ctl, node) == budgets, "%s has other budgets" % node.name)
                client = Client(node.endpoint)
                client.put(b"/a/1", b"x" * 90000)
                error = error_of(client.put, b"/a/2", b"x" * 90000)
                check(error is not None and error[0] == EXCEEDED and "prefix /a/ is used up" in error[1], "a put into a full prefix: %s" % (error,))
                client.put(b"/a/1", b"y" * 90000)
                client.put(b"/b/1", b"x" * 90000)
                client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=b"/a/1"))
                client.put(b"/a/2", b"x" * 90000)
                client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=b"/a/2"))
                client.close()
            for node in nodes:
                node.stop(signal.SIGKILL)
            cluster.start()
        told(ctl, nodes[0], "budget", "remove", "prefix", "/a/")
        check("no such budget" in run(ctl, nodes[1], "budget", "remove", "prefix", "/a/").stderr, "it is removed twice")
        check(listed(ctl, nodes[2]) == budgets[1:], "it is still there")


@pytest.mark.smoke
def test_in_flight_and_locks(ctl: str, server: str) -> None:
    """Concurrent writes through all members cannot exceed a budget.  Coordination continues, within a bounded reserve."""
    with Cluster(server, 3) as cluster:
        cluster.start()
        nodes = list(cluster.members.values())
        told(ctl, nodes[0], "budget", "set", "prefix", "/a/", "--bytes=100KiB")
        clients = [Client(node.endpoint).connect() for node in nodes * 4]
        client = clients[0]
        client.put(b"/a/leader", b"1")
        calls = [each.begin("KV/Put", each.message("PutRequest", key=b"/a/data/%d" % i, value=b"x" * 10000)) for i, each in enumerate(clients * 8)]
        errors = [error_of(call.result) for call in calls]
        check(errors.count(None) == 10 == client.range(b"/a/data/", b"/a/data0").count, "%d puts of 10 kB fit" % errors.count(None))
        check(all("prefix /a/ is used up" in error[1] for error in errors if error), set(errors))
        check(any(error_of(client.put, b"/a/data/small%d" % i, b"") for i in range(200)), "plain small keys use the reserve")
        for limit in ("100KiB", "1KiB"):
            told(ctl, nodes[0], "budget", "set", "prefix", "/a/", "--bytes=" + limit)
            check(set(listed(ctl, nodes[0])[0]) == {"prefix", "bytes"}, "the baseline is listed as a limit")
            told(ctl, nodes[1], "lock", "/a/lock", "true")
            client.call("KV/DeleteRange", client.message("DeleteRangeRequest", key=b"/a/leader"))
            client.put(b"/a/leader", b"2" * 100)
        lease = client.call("Lease/LeaseGrant", client.message("LeaseGrantRequest", TTL=600)).ID
        errors = [error_of(client.call, "KV/Put", client.message("PutRequest", key=b"/a/members/%d" % i, value=b"x" * 900, lease=lease)) for i in range(9)]
        check(errors.count(None) == 4, "%d registrations fit into a reserve of 4 KiB" % errors.count(None))
        cluster.hashes_agree()
        told(ctl, nodes[0], "budget", "set", "prefix", "/a/", "--bytes=none")
        check(listed(ctl, nodes[0]) == [], "the baseline keeps the budget alive")
        for each in clients:
            each.close()


def test_restored_and_joined(ctl: str, server: str) -> None:
    """A snapshot has the budgets.  The member that is made of it has no log from before, so another one that joins gets its state."""
    with Node(server) as old, tempfile.TemporaryDirectory(prefix="rusd-budgets.") as directory:
        told(ctl, old, "user", "add", "jobs:secret")
        told(ctl, old, "budget", "set", "user", "jobs", "--writes=500", "--watches=7")
        told(ctl, old, "budget", "set", "prefix", "/a/", "--bytes=100KiB")
        budgets = listed(ctl, old)
        file = os.path.join(directory, "file.db")
        told(ctl, old, "snapshot", "save", file)
        with Node(server, start=False) as new:
            subprocess.run([ctl, "snapshot", "restore", file, "--data-dir", new.data, "--initial-advertise-peer-urls", url(new),
                            "--initial-cluster", "default=" + url(new)], check=True, capture_output=True)
            new.start()
            check(len(budgets) == 2 and listed(ctl, new) == budgets, "restored: %s" % listed(ctl, new))
            client = Client(new.endpoint)
            other, _ = join(server, new, "other", {"default": url(new)}, client)
            try:
                wait_until(lambda: run(ctl, other, "budget", "list").returncode == 0, "it serves")
                check(listed(ctl, other) == budgets, "joined: %s" % listed(ctl, other))
            finally:
                other.remove()
                client.close()


def test_users(ctl: str, server: str) -> None:
    """Who has a budget waits, or is refused one more.  Who has none, or the role root, notices nothing."""
    with Node(server, ["--max-connections=100"]) as node:
        root = ["--user", "root:r"]
        for words in ("user add root:r", "user grant-role root root", "user add jobs:j", "role add all", "role grant-permission all readwrite --prefix /",
                      "user grant-role jobs all", "auth enable"):
            told(ctl, node, *words.split())
        for words in ("budget list", "budget set user jobs --writes 1", "budget remove user jobs"):
            check("permission denied" in run(ctl, node, *words.split(), "--user", "jobs:j").stderr, "%s by a user" % words)
        check("user name not found" in run(ctl, node, "budget", "set", "user", "nobody", "--writes=1", *root).stderr, "a budget of nobody")
        for words in ("user add admin:a", "user grant-role admin root"):
            told(ctl, node, *words.split(), *root)
        for name in ("root", "admin", "jobs"):
            warning = run(ctl, node, "budget", "set", "user", name, "--writes=50", *root).stderr
            check(("has no effect" in warning) == (name != "jobs"), "warning for %s: %r" % (name, warning))
            told(ctl, node, "budget", "remove", "user", name, *root)
        told(ctl, node, "budget", "set", "user", "jobs", "--writes=50", "--watches=2", "--connections=2", *root)
        clients = [Client(node.endpoint) for _ in range(3)]
        for client in clients:
            client.log_in("jobs", "j")

        # The budget of a second at once, and then fifty a second.
        begun = time.monotonic()
        for put in [clients[0].begin("KV/Put", clients[0].message("PutRequest", key=b"/k")) for _ in range(150)]:
            put.result()
        check(time.monotonic() - begun > 1.5, "150 writes with a budget of 50 a second took %.2f s" % (time.monotonic() - begun))
        check(node.metrics()["rusd_budget_writes_held_total"] > 0, "nobody was held")

        # Of three connections the last one is refused, until another one ends.
        clients[1].range(b"/k")
        error = error_of(clients[2].range, b"/k")
        check(error is not None and error[0] == "UNAVAILABLE" and "user jobs is used up: 2 connections" in error[1], "the third connection: %s" % (error,))
        clients[1].close()
        wait_until(lambda: error_of(clients[2].range, b"/k") is None, "it is served when another one has ended")

        # Watches that exist go on.
        send, replies = clients[0].duplex("Watch/Watch")
        create = clients[0].message("WatchRequest", create_request=clients[0].message("WatchCreateRequest", key=b"/w"))
        answers = []
        for _ in range(3):
            send(create)
            answers.append(next(replies))
        check([answer.canceled for answer in answers] == [False, False, True], "watches: %s" % answers)
        check("ResourceExhausted" in answers[2].cancel_reason and "2 watches" in answers[2].cancel_reason, answers[2].cancel_reason)
        clients[2].put(b"/w", b"1")
        check({next(replies).watch_id for _ in range(2)} == {answers[0].watch_id, answers[1].watch_id}, "both watches are told")
        check(any(budget.get("writes") for budget in listed(ctl, node, *root)), "it is listed")
        for client in clients:
            client.close()
        told(ctl, node, "user", "delete", "jobs", *root)
        check(listed(ctl, node, *root) == [], "the budget outlives its user")


def test_behind_a_proxy(ctl: str, server: str) -> None:
    """One connection carries the calls of all users.  A user's budgets affect only its own calls."""
    with Node(server, ["--bcrypt-cost=4", "--backend-memory=64MiB", SLOW_WRITES]) as node:
        for words in ("user add root:x", "user grant-role root root", "role add all", "role grant-permission all readwrite --prefix /",
                      "user add a:x", "user grant-role a all", "user add b:x", "user grant-role b all",
                      "budget set user a --writes=1 --connections=1", "budget set user b --watches=2", "auth enable"):
            told(ctl, node, *words.split())
        proxy, direct, tokens = Client(node.endpoint), Client(node.endpoint), {}
        for name in ("a", "b", "root"):
            proxy.log_in(name, "x")
            tokens[name] = proxy.metadata

        def as_user(name: str, client: Client = proxy) -> Client:
            client.metadata = tokens[name]
            return client

        def watch(name: str, client: Client = proxy) -> Any:
            send, replies = as_user(name, client).duplex("Watch/Watch")
            send(client.message("WatchRequest", create_request=client.message("WatchCreateRequest", key=b"/w")))
            return replies

        def used(name: str) -> tuple[int, int]:
            budget, = [b for b in json.loads(told(ctl, node, "budget", "list", "-w", "json", "--user", "root:x"))["budgets"] if b["user"] == name]
            return int(budget.get("used_watches", 0)), int(budget.get("used_connections", 0))

        watches = [watch(name) for name in "aaabb"]
        check(not any(next(replies).canceled for replies in watches), "the watches of a count against b")
        as_user("root").range(b"/w")
        check((used("a"), used("b")) == ((3, 1), (2, 1)), "used: %s, %s" % (used("a"), used("b")))
        check(error_of(as_user("a", direct).range, b"/w")[0] == "UNAVAILABLE", "a has a second connection")

        # After a reconnect the old watches may still count.  Clients retry only if the stream ends with UNAVAILABLE.
        check(error_of(next, watch("b", direct))[0] == "UNAVAILABLE", "a watch over the budget")
        check(node.metrics()['rusd_budget_refused_total{budget="watches"}'] == 1, "the refusal is not counted once")
        watches.pop().cancel()
        wait_until(lambda: used("b")[0] == 1, "the old watch has ended")
        check(not next(watch("b", direct)).canceled, "the retry is refused")

        # More writes than the budget lets be in flight, then more bytes than may wait.  Revisions show that the others overtake them.
        before = as_user("root").put(b"/k", b"").header.revision
        waiting = [as_user("a").begin("KV/Put", proxy.message("PutRequest", key=b"/a", value=b"v" * size)) for size in [1] * 300 + [200000] * 20]
        wait_until(lambda: node.metrics()['rusd_budget_refused_total{budget="writes"}'] > 0, "the queue of a is full")
        for name in ("b", "root"):
            puts = [as_user(name).begin("KV/Put", proxy.message("PutRequest", key=b"/k", value=b"v" * size)) for size in [1] * 200 + [200000]]
            check(max(put.result().header.revision for put in puts) < before + 2 * len(puts) + 100, "%s has waited for the writes of a" % name)
        check(sum(not put.done() for put in waiting) > 200, "the writes of a no longer wait")
        proxy.close()
        direct.close()
