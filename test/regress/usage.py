"""rusdctl usage where it is needed: a server that is full says step by step what to do, and only its administrators are told.

test/regress/usage.py
"""
from __future__ import annotations

import contextlib
import os
import re
import subprocess

import pytest

import node

pytestmark = pytest.mark.quick

QUOTA = 24 * 1000 * 1000


def run(ctl: str, server: node.Node, *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([ctl, "--endpoints", server.endpoint, *words], capture_output=True, text=True)


def told(ctl: str, server: node.Node, *words: str) -> str:
    done = run(ctl, server, *words)
    node.check(done.returncode == 0, "%s: %s" % (" ".join(words), done.stderr))
    return done.stdout


def fill(server: node.Node) -> None:
    """Some keys that stay, and a few that are written again and again until the server takes no more."""
    client = node.Client(server.endpoint)
    for i in range(40):
        client.put(b"/registry/pods/default/p%d" % i, b"p" * 20000)
    error = None
    for i in range(2 * QUOTA // 50000):
        error = node.error_of(client.put, b"/registry/leases/kube-node-lease/n%d" % (i % 3), b"n" * 50000)
        if error:
            break
    client.close()
    node.check(error and "database space exceeded" in error[1], "the quota was reached: %s" % (error,))


def test_full_server(ctl: str, server: str) -> None:
    """Whoever does what the last line says can write again."""
    steps = []
    with node.Node(server, ["--quota-mode=etcd", "--quota-backend-bytes=%d" % QUOTA]) as full:
        fill(full)
        first = told(ctl, full, "usage")
        node.check("Writes are refused: NOSPACE" in first, first)
        node.check(re.search(r"^ *SIZE .*\n.* 3  .* leases\n.* 40  .* pods\n", first, re.M), "the largest prefix comes first:\n" + first)
        while len(steps) < 5:
            step = re.search(r"^Next: rusdctl ((\S+) .*?) (?:removes|releases|lets) ", told(ctl, full, "usage"), re.M)
            if step is None:
                break
            steps.append(step.group(2))
            told(ctl, full, *step.group(1).split())
        node.check(steps == ["compaction", "defrag", "alarm"], "what was to be done: %s" % steps)
        told(ctl, full, "put", "k", "v")


def test_nothing_but_live_keys(ctl: str, server: str) -> None:
    """No step but the last one helps, so none is named that would have to be repeated for ever."""
    with node.Node(server, ["--quota-mode=etcd", "--quota-backend-bytes=%d" % QUOTA]) as full:
        client = node.Client(full.endpoint)
        for number in range(1000):
            if node.error_of(client.put, b"k%d" % number, b"v" * 100000) is not None:
                break
        client.close()
        for words in ("defrag", "alarm disarm"):
            told(ctl, full, *words.split())
        node.check(node.error_of(client_put, full) is not None, "it is full")
        node.check("\nNext: delete keys, or start" in told(ctl, full, "usage"), told(ctl, full, "usage"))


def client_put(full: node.Node) -> None:
    client = node.Client(full.endpoint)
    try:
        client.put(b"large", b"v" * 100000)
    finally:
        client.close()


def test_rights(ctl: str, server: str) -> None:
    """Only users with the role root see the usage."""
    with node.Node(server) as guarded:
        for words in ("user add root:r", "user grant-role root root", "user add plain:p", "role add all", "role grant-permission all readwrite --prefix /",
                      "user grant-role plain all", "auth enable"):
            told(ctl, guarded, *words.split())
        node.check("permission denied" in run(ctl, guarded, "usage", "--user", "plain:p").stderr, "a user who may read all keys is refused")
        node.check("user name is empty" in run(ctl, guarded, "usage").stderr, "nobody is told without a name")
        node.check("(all)" in told(ctl, guarded, "usage", "--user", "root:r"), "root is told")


def seen(ctl: str, server: node.Node, terminal: str) -> str:
    """What a terminal gets."""
    ours, its = os.openpty()
    subprocess.run([ctl, "--endpoints", server.endpoint, "usage"], stdout=its, check=True, env=dict(os.environ, TERM=terminal))
    os.close(its)
    text = b""
    with contextlib.suppress(OSError):          # the end
        while True:
            text += os.read(ours, 65536)
    os.close(ours)
    return text.decode().replace("\r\n", "\n")


def test_at_terminal(ctl: str, server: str) -> None:
    """What is shown while the server counts is wiped when the whole table comes, and nothing else is."""
    with node.Node(server) as small:
        for i in range(3):
            told(ctl, small, "put", "p%d/k" % i, "v")
        text = seen(ctl, small, "xterm")
        parts = re.search(r"^Data file .*\n\n\x1b\[\?7l(.*)\x1b\[\?7h\n\x1b\[(\d+)A\x1b\[J(.*)$", text, re.S)
        node.check(parts, repr(text))
        node.check(parts.group(1).count("\n") + 1 == int(parts.group(2)), "as many lines are wiped as were written: %r" % text)
        node.check("OLD" not in parts.group(1) and "OLD" in parts.group(3), "the whole table comes last: %r" % text)
        node.check("\x1b" not in seen(ctl, small, "dumb"), "a terminal that cannot go back gets one table")
