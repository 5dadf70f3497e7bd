"""Something of each kind that a cluster can hold, and all that a server tells of it.

test/lib/content.py
"""
from __future__ import annotations

import os
import re
import subprocess
from collections.abc import Iterator

from node import PATIENCE, Client, Node, check

# etcd 3.4 does not answer these questions: the hash of the last compaction, and the state of authentication.
UNTOLD = "not told"
ROOT = ["--user", "root:secret"]
ENVIRONMENT = {k: v for k, v in os.environ.items() if not re.match("(ETCD|RUSD)", k)} | {"ETCDCTL_COMMAND_TIMEOUT": "%ds" % PATIENCE, "ETCDCTL_DIAL_TIMEOUT": "%ds" % PATIENCE}


def run(*words: str, given: str = "") -> subprocess.CompletedProcess:
    return subprocess.run(words, capture_output=True, text=True, timeout=2 * PATIENCE, check=False, env=ENVIRONMENT, input=given)


def told(*words: str, given: str = "") -> str:
    done = run(*words, given=given)
    check(done.returncode == 0, "%s: %s" % (" ".join(words), done.stderr))
    return done.stdout


def raise_alarm(node: Node, *login: str) -> None:
    client = Client(node.endpoint)
    if login:
        client.log_in(*login)
    client.call("Maintenance/Alarm", client.message("AlarmRequest", action=1, memberID=77, alarm=1))
    client.close()


def permit_in_parts(ctl: str, node: Node) -> None:
    """The user bob may read and write all keys that begin with p, by two permissions of his role for the same range. Only below level 20 (AUTH-25)."""
    for words in (["role", "add", "parts"], ["role", "grant-permission", "parts", "readwrite", "p"],
                  ["role", "grant-permission", "parts", "read", "p", "--prefix"], ["role", "grant-permission", "parts", "write", "p", "--prefix"],
                  ["role", "revoke-permission", "parts", "p"], ["user", "add", "bob:his"], ["user", "grant-role", "bob", "parts"],
                  ["user", "add", "root:secret"], ["user", "grant-role", "root", "root"], ["auth", "enable"]):
        told(ctl, "--endpoints", node.endpoint, *words)


def use_both_parts(ctl: str, node: Node) -> None:
    """Fails unless bob may still read and write what permit_in_parts() has permitted."""
    as_bob = (ctl, "--endpoints", node.endpoint, "--user", "bob:his")
    told(*as_bob, "put", "p1", "by bob")
    check("by bob" in told(*as_bob, "get", "p1"), "he reads it")


def fill(ctl: str, node: Node) -> None:
    """Writes something of each kind, and compacts a part of the history."""
    def do(*words: str, given: str = "") -> str:
        return told(ctl, "--endpoints", node.endpoint, *words, given=given)

    for number in range(6):
        do("put", "k%d" % number, "v")
    do("put", "k1", "again")
    do("del", "k2")
    do("put", "k2", "anew")
    do("del", "k3")
    lease, other = (do("lease", "grant", "100000").split()[1] for _ in range(2))
    gone = do("lease", "grant", "100000").split()[1]
    do("put", "gone", "with its lease", "--lease", gone)
    do("put", "leased", "1", "--lease", lease)
    do("put", "moved", "1", "--lease", lease)
    do("compaction", "11")
    do("lease", "revoke", gone)
    do("put", "moved", "2", "--lease", other)
    do("txn", given='\nput t1 1\nput t2 ""\ndel k4\n\n\n')
    do("put", "binary\x01\u00e9", "a\nb")
    do("put", "long", "x" * 9000)
    do("put", "y" * 1500, "a long key")
    do("del", "k5")
    do("role", "add", "r")
    do("role", "grant-permission", "r", "readwrite", "k", "--prefix")
    do("role", "grant-permission", "r", "read", "t1")
    do("role", "grant-permission", "r", "write", "z", "--from-key")
    for user in ("root:secret", "ann:hers"):
        do("user", "add", user)
    do("user", "add", "by-certificate", "--no-password")
    do("user", "grant-role", "root", "root")
    do("user", "grant-role", "ann", "r")
    raise_alarm(node)
    do("auth", "enable")


def change(ctl: str, node: Node) -> None:
    """Makes each kind of change once more after fill(), and some that the server writes into its log but refuses."""
    def do(*words: str, user: str = "root:secret", given: str = "") -> str:
        return told(ctl, "--endpoints", node.endpoint, "--user", user, *words, given=given)

    def refused(reason: str, *words: str, user: str = "root:secret") -> None:
        done = run(ctl, "--endpoints", node.endpoint, "--user", user, *words)
        check(done.returncode != 0 and reason in done.stderr, "%s: %s" % (" ".join(words), done.stderr))

    refused("space exceeded", "put", "k1", "too much")
    do("alarm", "disarm")
    do("put", "k1", "by her", user="ann:hers")
    refused("permission denied", "put", "t1", "not hers", user="ann:hers")
    refused("permission denied", "del", "leased", user="ann:hers")
    lease, gone = (do("lease", "grant", "100000").split()[1] for _ in range(2))
    do("put", "k6", "1", "--lease", lease)
    do("put", "k6", "--ignore-value", "--lease", gone)
    do("put", "k7", "1", "--lease", gone)
    do("put", "moved", "3", "--ignore-lease")
    refused("lease not found", "put", "k8", "1", "--lease", "1234")
    do("lease", "revoke", gone)
    do("txn", given='value("t1") = "1"\n\nput t1 2\ndel t2\n\nput t1 never\n\n')
    do("txn", given='mod("t1") < "3"\n\nput t1 never\n\nput t3 3\nget t1\n\n')
    do("del", "k0", "k2")
    do("put", "large", given="l" * 300000)
    do("put", "binary\x02", "\u00e9\t")
    do("compaction", "24")
    do("role", "add", "s")
    do("role", "grant-permission", "s", "readwrite", "s", "t")
    do("role", "revoke-permission", "r", "t1")
    do("user", "grant-role", "ann", "s")
    do("user", "add", "bob", "--new-user-password", "his")
    do("user", "delete", "by-certificate")
    do("user", "passwd", "ann", "--interactive=false", given="new\n")
    do("put", "s1", "by her", user="ann:new")
    do("user", "revoke-role", "ann", "r")
    do("role", "delete", "r")
    refused("permission denied", "put", "k1", "no more", user="ann:new")
    do("put", "s2", "by her", user="ann:new")
    raise_alarm(node, "root", "secret")


def questions(ctl: str, node: Node) -> Iterator[str]:
    """Asks the server for everything that a snapshot holds, except for what only concerns this server."""
    base = (ctl, "--endpoints", node.endpoint, *ROOT)
    is_old = '"etcdserver":"3.4.' in node.get("/version")[1]

    def ask(*words: str) -> str:
        return told(*base, *words)

    status = ask("get", "none", "-w", "fields")
    newest = int(re.search(r'"Revision" : (\d+)', status).group(1))
    yield "revision %d" % newest
    for revision in range(1, newest + 1):
        done = run(*base, "get", "", "--prefix", "--rev", str(revision), "-w", "fields")
        if done.returncode != 0:
            check("compacted" in done.stderr, done.stderr)
            yield "at %d: %s" % (revision, done.stderr.strip())
            continue
        lines = [line for line in done.stdout.splitlines() if not re.match('"(ClusterID|MemberID|RaftTerm|Revision)"', line)]
        # Long values are runs of one letter.  So they can be printed in short.
        yield "at %d: %s" % (revision, re.sub(r"(.)\1{99,}", lambda run: "%s*%d" % (run.group(1), len(run.group(0))), " ".join(lines)))
        done = run(*base, "endpoint", "hashkv", "--rev", str(revision))
        if is_old and "compacted" in done.stderr:
            yield "hash at %d: %s" % (revision, UNTOLD)
            continue
        check(done.returncode == 0, done.stderr)
        _, found, at = done.stdout.strip().split(", ")
        # Up to etcd 3.5 the answer does not name its revision.
        yield "hash at %d: %s, %s" % (revision, found, revision if at == "0" else at)
    for lease in sorted(ask("lease", "list").splitlines()[1:]):
        keys = ask("lease", "timetolive", lease, "--keys")
        yield "lease %s: %s" % (lease, re.sub(r"remaining\(\d+s\)", "remaining", keys).strip())
    for kind in ("user", "role"):
        for name in ask(kind, "list").splitlines():
            yield ask(kind, "get", name).strip()
    done = run(*base, "auth", "status")
    check(is_old or done.returncode == 0, done.stderr)
    yield done.stdout.strip() if done.returncode == 0 else "\n".join([UNTOLD] * 2)
    yield ask("alarm", "list").strip()


def compare(found: "list[str]", expected: "list[str]") -> None:
    """Compares two results, as questions() gives them or as a file keeps them, one line each."""
    found, expected = ("\n".join(lines).splitlines() for lines in (found, expected))
    for mine, wanted in zip(found, expected):
        check(mine == wanted or UNTOLD in (mine[-len(UNTOLD):], wanted[-len(UNTOLD):]), "told %r\ninstead of %r" % (mine[:1000], wanted[:1000]))
    check(len(found) == len(expected), "%d lines instead of %d" % (len(found), len(expected)))
