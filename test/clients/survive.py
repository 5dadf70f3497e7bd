"""Clients that others wrote, at work on three nodes that are killed in turn: over plain text, and over TLS with certificates of clients.

Each client's program says what was acknowledged to it and what it saw (the lines are described in README here); what the cluster has in the end
tells whether anything of it is lost.  --server=etcd asks etcd.

test/clients/survive.py
"""
from __future__ import annotations

import collections
import os
import signal
import subprocess
import sys
import threading

import pytest

import order
from certs import Authority
from cluster import ELECTION_MS, Cluster, Member
from node import DEBIAN_PYTHON, TOP, Client, Tls, alive, check, children_of, missing, wait_until

pytestmark = [pytest.mark.manual, pytest.mark.clients, pytest.mark.busy]

HERE = os.path.dirname(os.path.abspath(__file__))
BUILT = os.path.join(TOP, "build", "clients")
KILLS = 6
STEPS = 5                       # of a client, after which it counts as having recovered


class Program:
    """A client at work.  puts: [(key, value, revision)] that were acknowledged, None where the client does not tell the revision; gets: [(key, value,
    revision, the put of that key that was acknowledged last)]."""

    def __init__(self, name: str, argv: list[str], directory: str, environment: dict[str, str]) -> None:
        self.name = name
        self.puts, self.gets, self.errors, self.fatal = [], [], collections.Counter(), []
        self.stderr = os.path.join(directory, name + ".stderr")
        with open(self.stderr, "wb") as stderr:
            self.process = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=stderr, text=True, start_new_session=True,
                                            env=dict(os.environ, **environment))
        self.reader = threading.Thread(target=self.read)
        self.reader.start()

    def read(self) -> None:
        newest = {}
        for line in self.process.stdout:
            words = line.rstrip("\n").split(" ")
            if words[0] == "put":
                put = newest[words[1]] = (words[1], words[2], None if words[3] == "-" else int(words[3]))
                self.puts.append(put)
            elif words[0] == "got":
                self.gets.append((words[1], words[2], int(words[3]), newest.get(words[1])))
            elif words[0] == "error":
                self.errors[words[1]] += 1
            else:
                self.fatal.append(line.strip())

    def is_well(self) -> bool:
        check(not self.fatal, "%s: %s" % (self.name, self.fatal[:3]))
        check(self.process.poll() is None, "%s ended with status %s" % (self.name, self.process.returncode))
        return True

    def begin_recovery(self) -> None:
        self.mark = len(self.puts)

    def has_recovered(self) -> bool:
        return self.is_well() and len(self.puts) >= self.mark + STEPS

    def finish(self) -> None:
        """Told to stop, it ends by itself."""
        self.is_well()
        self.process.stdin.write("stop\n")
        self.process.stdin.flush()
        wait_until(lambda: self.process.poll() is not None, "%s ends" % self.name)
        self.reader.join()
        check(self.process.returncode == 0 and not self.fatal, "%s ended with status %s: %s" % (self.name, self.process.returncode, self.fatal[:3]))

    def end(self) -> None:
        """With all that it has started."""
        try:
            os.killpg(self.process.pid, signal.SIGKILL)
        except ProcessLookupError:
            pass
        self.process.wait()
        self.reader.join()

    def explain(self) -> None:
        print("#   %s: %d puts and transactions, %d gets; tried again: %s" % (self.name, len(self.puts), len(self.gets), dict(self.errors) or "nothing"))
        if self.fatal or self.process.poll():
            with open(self.stderr, errors="replace") as f:
                print("".join("#     %s\n" % x[:300] for x in self.fatal[:5] + f.read().splitlines()[-10:]), end="")


# ---- the run ----

def kill(member: Member) -> None:
    family = children_of(member.pid)
    member.process.kill()
    member.wait()
    wait_until(lambda: not any(alive(p) for p in family), "all processes of %s end" % member.name)


def all_recover(programs: list[Program], what: str) -> None:
    for p in programs:
        p.begin_recovery()
    for p in programs:
        wait_until(p.has_recovered, "%s %s" % (p.name, what), every=0.02)


def kill_in_turn(cluster: Cluster, programs: list[Program]) -> None:
    all_recover(programs, "begins its work")
    for turn in range(KILLS):
        victim = list(cluster.members.values())[turn % len(cluster.members)]
        kill(victim)
        all_recover(programs, "goes on after %s was killed" % victim.name)
        cluster.start([victim])
        all_recover(programs, "goes on after %s has come back" % victim.name)
    for p in programs:
        p.finish()


def history_of(cluster: Cluster) -> list[tuple[int, dict[str, str | None]]]:
    """[(revision, {key: value})], from a member."""
    member = list(cluster.members.values())[0]
    client = Client(member.endpoint, member.tls)
    try:
        return order.by_range(client, client.range(b"x").header.revision)
    finally:
        client.close()


# ---- the judgement ----

def nothing_is_lost(program: Program, history: list[tuple[int, dict[str, str | None]]]) -> None:
    """Every write that was acknowledged is in the history, at the revision that was told; no read is older than an acknowledged write."""
    at = dict(history)
    known = {(key, value) for written in at.values() for key, value in written.items()}
    for key, value, revision in program.puts:
        check((key, value) in known if revision is None else at.get(revision, {}).get(key) == value,
              "acknowledged and lost: %s = %s at revision %s" % (key, value, revision))
    for key, value, revision, before in program.gets:
        check(before is None or before[2] is None or revision >= before[2], "%s was read as of revision %d after a write at %s" % (key, revision, before))
        check(revision == 0 or at.get(revision, {}).get(key) == value, "%s = %s was read, which is not what revision %d wrote" % (key, value, revision))


def nothing_is_done_twice(program: Program, history: list[tuple[int, dict[str, str | None]]]) -> None:
    """A number that is raised by one, by transactions that compare it."""
    numbers = [int(written[program.name + "/k/count"]) for _, written in history if program.name + "/k/count" in written]
    check(numbers and numbers == list(range(1, len(numbers) + 1)), "the number that is raised by one went %s" % numbers[:2000])


def judge(program: Program, history: list[tuple[int, dict[str, str | None]]]) -> None:
    nothing_is_lost(program, history)
    nothing_is_done_twice(program, history)


# ---- clients ----

def command_of(name: str) -> list[str]:
    go, npm = os.path.join(BUILT, "survive"), os.path.join(BUILT, "npm", "survive.js")
    argv, is_installed = {"etcdctl": ([sys.executable, os.path.join(HERE, "survive_etcdctl.py")], True),
                          "python3-etcd3": ([DEBIAN_PYTHON, os.path.join(HERE, "survive_etcd3.py")], subprocess.call([DEBIAN_PYTHON, "-c", "import etcd3"]) == 0),
                          "npm-etcd3": (["node", npm], os.path.exists(npm)),
                          "go-client": ([go], os.path.exists(go))}[name]
    return argv if is_installed else missing(name)


def certificates(directory: str) -> tuple[list[str], Tls]:
    """(flags of the nodes, what a client shows)"""
    authority = Authority(directory, "authority")
    server, client = authority.issue("server", ip="127.0.0.1", dns="localhost"), authority.issue("client")
    flags = []
    for place in ("", "peer-"):
        flags += ["--%scert-file=%s" % (place, server[0]), "--%skey-file=%s" % (place, server[1]),
                  "--%strusted-ca-file=%s" % (place, authority.cert), "--%sclient-cert-auth" % place]
    return flags, Tls(authority.cert, *client)


@pytest.mark.parametrize("over", ["plain", "tls"])
@pytest.mark.parametrize("name", ["etcdctl", "python3-etcd3", "npm-etcd3", "go-client"])
def test_survive(request, server, directory, name, over):
    """Three nodes are killed in turn.  Nothing is lost, and the nodes agree."""
    argv, environment = command_of(name), {"ETCDCTL": request.getfixturevalue("etcdctl")} if name == "etcdctl" else {}
    flags, tls = certificates(directory) if over == "tls" else ([], None)
    with Cluster(server, 3, flags=flags + ["--log-level=warn"], scheme="https" if tls else "http", tls=tls, election_ms=ELECTION_MS) as cluster:
        cluster.start()
        endpoints = ",".join(m.endpoint for m in cluster.members.values())
        program = Program(name, argv + [name, endpoints] + ([tls.authority, tls.cert, tls.key] if tls else []), directory, environment)
        try:
            kill_in_turn(cluster, [program])
            judge(program, history_of(cluster))
            check(cluster.hashes_agree(), "no hash")
        finally:
            program.explain()
            program.end()
