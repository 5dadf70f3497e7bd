"""Clusters whose members start with --initial-cluster-state=auto, like the pods of a StatefulSet.

test/lib/autocluster.py
"""
from __future__ import annotations

import argparse
import contextlib
import glob
import http.client
import json
import os
import shutil
import signal
import subprocess
import tempfile
import threading
from collections.abc import Callable, Iterable, Iterator

import grpc

from cluster import STEADY_MS, Cluster, Member
from node import PATIENCE, Client, check, wait_bootstrapped, wait_until, without

AUTO = "--initial-cluster-state=auto"

# Longer than any test, so that a member which stops has not merely run out of time.
WAIT = "--shutdown-quorum-wait=1h"

FORCE = "--force-new-cluster"
# An empty founder listens for callers for a third of this.  These tests need the call to arrive within that time.
LISTENS_LONG = "--election-timeout=15000"


def page(member: Member, path: str) -> tuple[int, str]:
    try:
        return member.get(path, 5)
    except (OSError, http.client.HTTPException):
        return 0, ""


def waits(member: Member, text: str) -> None:
    """The member gives this reason, and is live but not ready."""
    wait_until(lambda: text in page(member, "/conditions")[1], "%s reports '%s'" % (member.name, text), every=0.1)
    wait_until(lambda: page(member, "/livez")[0] == 200, "%s is live" % member.name, every=0.1)
    check(page(member, "/readyz")[0] != 200, "%s is ready" % member.name)


def lose_volume(member: Member) -> None:
    member.stop(signal.SIGKILL)
    shutil.rmtree(member.data)


class Pods(Cluster):
    """A member reads the list of the current size whenever it starts, as from a ConfigMap."""

    def __init__(self, options: argparse.Namespace, count: int, flags: Iterable[str] = (AUTO,), scheme: str = "http", election_ms: int = STEADY_MS) -> None:
        super().__init__(options.server, count, flags=flags, scheme=scheme, election_ms=election_ms)
        self.program, self.scheme = options.ctl, scheme
        self.all = list(self.members.values())
        self.login: list[str] = []
        self.size = count

    def listed(self, size: int) -> str:
        return ",".join("%s=%s://127.0.0.1:%d" % (m.name, self.scheme, m.peer) for m in self.all[:size])

    def launch(self, *members: Member) -> None:
        for m in members:
            m.everybody = {other.name: other.peer for other in self.all[:self.size]}
            m.launch()

    def begin(self, size: int) -> None:
        self.size = size
        is_bootstrap = all(m.is_empty() for m in self.all[:size])
        self.launch(*self.all[:size])
        self.settle()
        if is_bootstrap:
            wait_bootstrapped(*self.all[:size])

    def ctl(self, *words: str, at: Iterable[Member] | None = None) -> subprocess.CompletedProcess[str]:
        endpoints = ",".join(m.endpoint for m in at or reversed(self.all[:self.size]))
        return subprocess.run([self.program, "--endpoints", endpoints, *self.login, *words], capture_output=True, text=True, timeout=4 * PATIENCE)

    def poll(self, *words: str, at: Iterable[Member] | None = None) -> subprocess.CompletedProcess[str]:
        """One attempt of a loop.  It gives up early, because a member may be down or waiting."""
        return self.ctl("--dial-timeout=2s", "--command-timeout=5s", *words, at=at)

    def must(self, *words: str) -> str:
        ended = self.ctl(*words)
        check(ended.returncode == 0, "%s: %s" % (words, ended.stderr))
        return ended.stdout

    def refuses(self, text: str, *words: str) -> None:
        ended = self.ctl(*words)
        check(ended.returncode != 0 and text in ended.stderr, "%s: %s%s" % (words, ended.stdout, ended.stderr))

    def voters(self) -> dict[str, int]:
        ended = self.poll("member", "list", "-w", "json")
        members = json.loads(ended.stdout)["members"] if ended.returncode == 0 else []
        return {m.get("name", ""): m["ID"] for m in members if not m.get("isLearner") and not m["peerURLs"][0].startswith("witness+")}

    def settle(self) -> dict[str, int]:
        """Waits until exactly the members of the current size vote and serve."""
        members = self.all[:self.size]
        for m in members:
            wait_until(lambda: page(m, "/readyz?exclude=data_corruption")[0] == 200, "%s is ready" % m.name, every=0.1)  # noqa: B023

        def complete() -> dict[str, int] | None:
            voters = self.voters()
            return voters if sorted(voters) == [m.name for m in members] else None
        return wait_until(complete, "the voters are the declared members", every=0.1)

    def scale(self, size: int) -> dict[str, int]:
        """The hook declares the list.  Surplus members are then killed at once, and keep their volumes."""
        self.must("member", "declare", self.listed(size))
        before, self.size = self.size, size
        for m in self.all[size:before]:
            m.stop(signal.SIGKILL)
        self.launch(*self.all[before:size])
        return self.settle()


@contextlib.contextmanager
def writing(pods: Pods) -> Iterator[Callable[[], None]]:
    """Writes throughout, and checks at the end that no acknowledged write is lost.  Yields a function that waits for one more write."""
    acknowledged: list[bytes] = []
    done = threading.Event()

    def write() -> None:
        client, number = None, 0
        while not done.wait(0.03):
            number += 1
            client = client or Client(pods.all[number % pods.size].endpoint)
            try:
                client.put(b"w/%06d" % number, b"x", 1)
                acknowledged.append(b"w/%06d" % number)
            except grpc.RpcError:
                client.close()
                client = None
        if client:
            client.close()

    def progress() -> None:
        count = len(acknowledged)
        wait_until(lambda: len(acknowledged) > count + 1, "a write succeeds", every=0.05)

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield progress
        progress()
    finally:
        done.set()
        thread.join()
    for m in pods.all[:pods.size]:
        lost = set(acknowledged) - {line.encode() for line in wait_until(lambda: pods.poll("get", "--prefix", "w/", "--keys-only", at=[m]).stdout, "a read").split()}  # noqa: B023
        check(not lost, "%s lacks acknowledged writes: %s" % (m.name, sorted(lost)[:5]))


def old_files(member: Member) -> list[str]:
    return glob.glob(member.stored + "/removed.*") + glob.glob(member.stored + "/wal/removed.*")


class FilePods(Pods):
    """Each member has its own copy of a ConfigMap, which is current when the member starts."""

    def __init__(self, options, count, flags=(), host="127.0.0.1", election_ms=STEADY_MS):
        super().__init__(options, count, flags=[AUTO, *flags], election_ms=election_ms)
        self.host = host
        for m in self.all:
            m.flags += ["--members-file", os.path.join(m.directory, "list"), "--initial-advertise-peer-urls", self.url(m)]
            m.argv = lambda usual=m.argv: without(usual(), "--initial-cluster")
            os.symlink("..data/list", os.path.join(m.directory, "list"))

    def url(self, member):
        return "http://%s:%d" % (self.host.replace("*", member.name), member.peer)

    def listed(self, size):
        return ",".join("%s=%s" % (m.name, self.url(m)) for m in self.all[:size])

    def deliver(self, *members, text=None, encoding="utf-8"):
        """Swaps a symbolic link, as the kubelet does."""
        for m in members:
            version = tempfile.mkdtemp(dir=m.directory)
            with open(os.path.join(version, "list"), "w", encoding=encoding) as file:
                file.write(self.listed(self.size).replace(",", "\n") + "\n" if text is None else text)
            os.symlink(version, os.path.join(m.directory, "..new"))
            os.replace(os.path.join(m.directory, "..new"), os.path.join(m.directory, "..data"))

    def launch(self, *members):
        self.deliver(*members)
        super().launch(*members)

    def grow(self, size):
        before, self.size = self.size, size
        self.launch(*self.all[before:size])
        self.deliver(*self.all[:before])
        return self.settle()

    def declares(self, size):
        return wait_until(lambda: self.poll("member", "declare").stdout, "the list is shown").splitlines()[0].endswith(" " + self.listed(size))


def peer_url(member: Member) -> str:
    return "http://127.0.0.1:%d" % member.peer


def refuses_to_start(pods: Pods, member: Member, text: str) -> None:
    before = len(member.log())
    pods.launch(member)
    check(member.wait() == 1 and text in "".join(member.log()[before:]), "%s does not refuse with '%s'" % (member.name, text))


def change(pods: Pods, *words: str) -> None:
    """A member refuses changes until its peers have been connected for five seconds."""
    wait_until(lambda: pods.ctl("member", *words).returncode == 0, "member %s succeeds" % words[0], every=0.5)


def has_key(pods: Pods, member: Member, key: str) -> bool:
    return wait_until(lambda: (ended := pods.poll("get", key, "--consistency=s", at=[member])).returncode == 0 and [ended.stdout], "a read")[0] != ""
