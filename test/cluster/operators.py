"""Runs the manual's procedures as written.  node1 to node4 and new1 to new3 are local ports.

A block marked "sh" is run by the shell, its exports count for those behind it; "sh node1 node2" is run on these machines, one after the other, each being
NODE there: a command that begins with rusd starts the server.  <!-- test: kill node2 --> is what the text around it says has happened.
<!-- test: wait N --> waits until N voters are ok, by default three, and so does a comment "# wait until ... ok" in a block.
<!-- test: no leader node1 --> waits until that member reports "no leader".
"rusd FLAGS ..." starts or restarts a member with the last full command line that
was given for NODE, and these flags added or changed.  <!-- test: run PAGE#ANCHOR --> runs a section that the text refers to.

test/cluster/operators.py
"""
from __future__ import annotations

import contextlib
import os
import re
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator

import pytest

from node import PATIENCE, TOP, Failure, alive, check, children_of, free_ports, send, wait_until

pytestmark = pytest.mark.slow

# Each page continues with the cluster that the previous one leaves.
PAGES = ("cluster.md", "backup.md", "disaster-recovery.md", "reference/tls.md", "security.md#authentication", "capacity.md#tenants", "migration.md")
WITNESS = "Two members and a witness"
PIECE = re.compile(r"^<!-- test: kill ([a-z0-9 ]+) -->$|^```sh *([\w ]*)\n(.*?)^```$|^## ([^\n]*)$", re.M | re.S)
SERVER = re.compile(r"^(rusd(?:_witness)? (?:[^\n]*\\\n)*[^\n]*\n)", re.M)
# With the tests' usual timeouts, a single poll would wait a minute for a member that is down.
WAIT = "until [ $(RUSDCTL_DIAL_TIMEOUT=2s RUSDCTL_COMMAND_TIMEOUT=5s rusdctl endpoint status --cluster -w table | " \
       "grep -v ' learner |' | grep -c ' ok |') = %s ]; do sleep 1; done"
NO_LEADER = "until ETCDCTL_ENDPOINTS=http://%s:2379 rusdctl endpoint status | grep 'no leader'; do sleep 1; done"
VOTERS = {"the member is": 1, "both members are": 2, "all members are": 3}

# Nothing shows for how long the voters have been connected.  So, as cluster.md advises, a change is repeated after this one refusal.
MEMBER_CHANGE = re.compile(r"^(?=rusdctl member (?:add|remove) )", re.M)
WHEN_CONNECTED = """when_connected() {
    until said=$("$@" 2>&1); do
        echo "$said" | grep 'etcdserver: unhealthy cluster' || { echo "$said"; return 1; }
        sleep 1
    done
}
"""

# The target of a live migration, for which the page refers to cluster.md.
NEW_CLUSTER = """```sh new1 new2 new3
rusd --name NODE --data-dir /var/lib/rusd --initial-cluster new1=http://new1:2380,new2=http://new2:2380,new3=http://new3:2380 \\
    --listen-client-urls http://NODE:2379 --advertise-client-urls http://NODE:2379 \\
    --listen-peer-urls http://NODE:2380 --initial-advertise-peer-urls http://NODE:2380
```
```sh
export ETCDCTL_ENDPOINTS=http://new1:2379,http://new2:2379,http://new3:2379
```
<!-- test: wait -->"""


class Machines:
    """Maps the names in the pages to ports and folders of this machine.  "ssh [-o ...] NODE ..." kills the server there."""

    def __init__(self, server: str, ctl: str, witness: str) -> None:
        self.programs = {"rusd": os.path.abspath(server), "rusd_witness": os.path.abspath(witness)}
        self.directory = tempfile.mkdtemp(prefix="rusd-operators.")
        names = ["node%d" % i for i in range(1, 5)] + ["new%d" % i for i in range(1, 4)] + ["witness"]
        ports = free_ports(3 * len(names) + 2)
        # Ports for clients and for members, and the port to which a member moves.
        self.ports = {name: tuple(ports[3 * i:3 * i + 3]) for i, name in enumerate(names)}
        # Of a node beside the others, which has these ports on any machine.
        self.beside = {"127.0.0.1:12379": "127.0.0.1:%d" % ports[-2], "127.0.0.1:12380": "127.0.0.1:%d" % ports[-1]}
        self.running = {}
        self.usual_flags = {}
        # What blocks have exported, with the values that it had then.
        self.exports = os.path.join(self.directory, "exports")
        with open(self.exports, "w"):
            pass
        os.symlink(os.path.abspath(ctl), os.path.join(self.directory, "rusdctl"))
        with open(os.path.join(self.directory, "ssh"), "w") as script:
            script.write('#!/bin/sh\nwhile [ "$1" = -o ]; do shift 2; done\nkill -KILL $(cat "%s/$1.pid")\n' % self.directory)
            os.fchmod(script.fileno(), 0o755)

    def place(self, text: str, machine: str | None) -> str:
        """Replaces the names of the page by this machine's ports and folders."""
        if machine:
            client, peer, moved = self.ports[machine]
            text = text.replace("NODE", machine)
            text = text.replace("0.0.0.0:2379", "127.0.0.1:%d" % client)
            text = text.replace("0.0.0.0:2380", "127.0.0.1:%d" % peer)
            text = text.replace("0.0.0.0:2480", "127.0.0.1:%d" % moved)
            text = text.replace("/var/lib/rusd", os.path.join(self.directory, machine))
        for name, (client, peer, moved) in self.ports.items():
            text = text.replace("%s:2379" % name, "127.0.0.1:%d" % client)
            text = text.replace("%s:2380" % name, "127.0.0.1:%d" % peer)
            text = text.replace("%s:2480" % name, "127.0.0.1:%d" % moved)
        for address, ours in self.beside.items():
            text = text.replace(address, ours)
        text = text.replace("/var/tmp", self.directory)
        text = text.replace("/etc/rusd", os.path.join(self.directory, "etc")).replace("/var/backups", os.path.join(self.directory, "backups"))
        check(not re.search(r"(node|new)\d:|NODE|/var/lib", text), "a name is left in: %s" % text)
        return text

    def in_full(self, command: str) -> str:
        """Completes a command line that ends with "...", and remembers a full one."""
        program, *given = re.split(r"\s+(?=--|\.\.\.$)", command.replace("\\\n", " ").strip())
        flags = {re.split("[ =]", flag)[0]: flag for flag in given}
        if flags.pop("...", None):
            return " ".join([program, *(self.usual_flags | flags).values()]) + "\n"
        if "--name NODE" in given:
            self.usual_flags = flags
        return command

    def start(self, machine: str, command: str) -> None:
        if machine in self.running:
            self.running[machine].terminate()
            self.running[machine].wait(PATIENCE)
        words = command.replace("\\\n", " ").split()
        with open(os.path.join(self.directory, machine + ".log"), "ab") as log:
            self.running[machine] = subprocess.Popen([self.programs[words[0]]] + words[1:] + (["--log-level=warn"] if words[0] == "rusd" else []),
                                                     stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        with open(os.path.join(self.directory, machine + ".pid"), "w") as file:
            file.write("%d" % self.running[machine].pid)

    def shell(self, script: str) -> None:
        process = subprocess.Popen(["sh", "-e", "-c", ". {0}\n{1}\nexport -p > {0}".format(self.exports, script)], stdin=subprocess.DEVNULL,
                                   stdout=subprocess.PIPE, stderr=subprocess.STDOUT, start_new_session=True,
                                   env=dict(os.environ, PATH=self.directory + ":" + os.environ["PATH"]))

        def is_over() -> bool:
            # Servers that a script waits for are children of the script or of this process.  They are gone only when somebody has waited
            # for them.
            for server in self.running.values():
                server.poll()
            return process.poll() is not None
        try:
            wait_until(is_over, "the end of: %s" % script, 2 * PATIENCE, every=0.02)
        except Failure:
            os.killpg(process.pid, signal.SIGKILL)
            print("\n".join("#   " + x for x in process.communicate()[0].decode().splitlines()[-20:]))
            raise
        output = process.communicate()[0].decode()
        check(process.returncode == 0, "status %d of: %s\n%s" % (process.returncode, script, output[-2000:]))

    def block(self, machine: str | None, script: str) -> None:
        script = SERVER.sub(lambda found: self.in_full(found[0]), script)
        for part in SERVER.split(self.place(script, machine)):
            if part.startswith(("rusd ", "rusd_witness ")):
                check(machine, "a server outside of any machine: %s" % part)
                self.start(machine, part)
            elif part.strip():
                self.shell(WHEN_CONNECTED + MEMBER_CHANGE.sub("when_connected ", part) if MEMBER_CHANGE.search(part) else part)

    def kill(self, machine: str) -> None:
        server = self.running.pop(machine)
        family = children_of(server.pid)
        server.kill()
        server.wait()
        wait_until(lambda: not any(alive(p) for p in family), "all processes of %s end" % machine)

    def explain(self) -> None:
        for machine in sorted(self.ports):
            path = os.path.join(self.directory, machine + ".log")
            if os.path.exists(path):
                with open(path, errors="replace") as log:
                    print("".join("#   %s: %s" % (machine, x[:300].rstrip() + "\n") for x in log.readlines()[-8:]))

    def in_background(self) -> list[int]:
        """Returns the processes that blocks have started and left running.  They have this test's PATH."""
        found = []
        for name in filter(str.isdigit, os.listdir("/proc")):
            try:
                with open("/proc/%s/environ" % name, "rb") as environment:
                    if b"\0PATH=%s:" % self.directory.encode() in b"\0" + environment.read():
                        found.append(int(name))
            except OSError:
                pass
        return found

    def end(self) -> None:
        for machine in list(self.running):
            self.kill(machine)
        send(self.in_background(), signal.SIGKILL)
        shutil.rmtree(self.directory, ignore_errors=True)


def run_section(machines: Machines, pieces: list[tuple[str, str, str]]) -> None:
    for killed, names, script in pieces:
        for name in killed.split():
            machines.kill(name)
        for name in [] if killed else names.split() or [None]:
            machines.block(name, script)


def read(name: str) -> str:
    """Returns a page, or its section PAGE#ANCHOR, with the steps that its comments stand for."""
    path, _, anchor = name.partition("#")
    with open(os.path.join(TOP, "doc", path)) as page:
        text = page.read()
    if anchor:
        heading = re.search(r"^(##+) %s$" % anchor.replace("-", "[ -]"), text, re.M | re.I)
        check(heading, "there is no section " + name)
        text = re.split(r"\n(?=#{2,%d} )" % len(heading[1]), text[heading.start():])[0]
    text = text.replace("<!-- test: bootstrap new -->", NEW_CLUSTER)
    text = re.sub(r"<!-- test: wait ?(\d?) -->", lambda found: "```sh\n%s\n```" % (WAIT % (found[1] or 3)), text)
    text = re.sub(r"<!-- test: no leader (\w+) -->", lambda found: "```sh\n%s\n```" % (NO_LEADER % found[1]), text)
    text = re.sub(r"^# wait until (.*) ok$", lambda found: WAIT % VOTERS[found[1]], text, flags=re.M)
    return re.sub(r"<!-- test: run (\S+) -->", lambda found: read(found[1]), text)


def sections(names: tuple[str, ...]) -> list[tuple[str, list[tuple[str, str, str]]]]:
    """Returns [(title, pieces)] of the sections that have something to run."""
    text = ""
    for name in names:
        text += read(name)
    found = [("", [])]
    for killed, names, script, title in PIECE.findall(text):
        if title:
            found.append((title, []))
        else:
            found[-1][1].append((killed, names, script))
    return [x for x in found if x[1]]


@contextlib.contextmanager
def started(options) -> Iterator[Machines]:
    machines = Machines(options.server, options.ctl, options.witness)
    try:
        yield machines
    except BaseException:
        machines.explain()
        raise
    finally:
        machines.end()


@pytest.mark.parametrize("pages", [PAGES, ("security.md",), ("cluster.md#bootstrapping-a-cluster", "reference/forcing.md")],
                         ids=["manual", "security", "forcing"])
def test_procedures(options, pages):
    found = [(title, pieces) for title, pieces in sections(pages) if title != WITNESS]
    check(found, "the pages have nothing to run")
    with started(options) as machines:
        for title, pieces in found:
            print("# " + title)
            run_section(machines, pieces)


def test_witness(options):
    """It has its own cluster, whose members abbreviate the page's first command line."""
    with started(options) as machines:
        machines.in_full(SERVER.search(read("cluster.md"))[0])
        run_section(machines, dict(sections(("cluster.md",)))[WITNESS])


def test_full_store(options):
    (_, pieces), = sections(("capacity.md#a-full-store",))
    put = "head -c 200000 /dev/urandom | rusdctl put "
    with started(options) as machines:
        machines.block("node1", "rusd --data-dir /var/lib/rusd --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://NODE:2379 "
                       "--listen-peer-urls http://0.0.0.0:2380 --quota-backend-bytes 16777216\n")
        machines.block(None, "export ETCDCTL_ENDPOINTS=http://node1:2379\nuntil rusdctl put kept value; do sleep 1; done")
        machines.shell("n=0; while %s events/$n; do n=$((n + 1)); done" % put)
        machines.shell("%s new 2>&1 | grep 'database space exceeded'; rusdctl alarm list | grep NOSPACE" % put)
        run_section(machines, pieces)
        machines.shell('%s new; test -z "$(rusdctl alarm list)"; rusdctl get kept | grep value' % put)
