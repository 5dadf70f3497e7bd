"""Passwords at a terminal and in the list of processes; commands that go on while their tokens grow old.

--server .../etcd asks etcd.

test/regress/users.py
"""
from __future__ import annotations

import contextlib
import os
import pty
import select
import signal
import socket
import subprocess
import termios

import pytest

from node import PATIENCE, Client, Node, check, children_of, error_of, standing_still, wait_until
from running import Running

pytestmark = [pytest.mark.quick, pytest.mark.pooled]

NOBODY = "127.0.0.1:1"


@pytest.fixture(autouse=True)
def perturbed(monkeypatch):
    """Freed memory is overwritten, so that no login succeeds with a password that was there."""
    monkeypatch.setenv("MALLOC_PERTURB_", "165")


# ---- a terminal ----

class Terminal:
    """A program that has a terminal of its own, and what can be seen there."""

    def __init__(self, *words: str) -> None:
        # pty.fork() would run gRPC's fork handlers in a process with threads.
        # The slave stays open: a read that races with its last close can report EIO before the last output.
        self.master, self.slave = pty.openpty()
        self.process = subprocess.Popen(["setsid", "--ctty", *words], stdin=self.slave, stdout=self.slave, stderr=self.slave)
        self.pid = self.process.pid
        self.seen = ""

    def __enter__(self) -> "Terminal":
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()
        os.close(self.master)
        os.close(self.slave)

    def shows(self, text: str) -> None:
        """Reads until the text is there, and forgets what was read."""
        def has_come() -> bool:
            status = self.process.poll()
            while select.select([self.master], [], [], 0)[0]:
                self.seen += os.read(self.master, 4096).decode()
            check(text in self.seen or status is None, "the program ended with %s before %r came: %r" % (status, text, self.seen))
            return text in self.seen
        wait_until(has_come, "%r comes" % text)
        self.seen = self.seen.split(text, 1)[1]

    def type(self, text: str) -> None:
        os.write(self.master, text.encode())

    def echoes(self) -> bool:
        return bool(termios.tcgetattr(self.master)[3] & termios.ECHO)

    def status(self) -> int:
        return self.process.wait(PATIENCE)


def test_unseen(ctl: str) -> None:
    """What is typed is not shown, and the terminal is as it was afterwards."""
    with Terminal(ctl, "--endpoints", NOBODY, "user", "add", "ann") as terminal:
        terminal.shows("Password of ann: ")
        check(not terminal.echoes(), "the terminal is silent")
        terminal.type("first\n")
        terminal.shows("\r\nType password of ann again for confirmation: ")
        terminal.type("other\n")
        terminal.shows("\r\nError: given passwords are different\r\n")
        check(terminal.echoes(), "the terminal echoes again")
        check(terminal.status() == 128, "exit status")


def test_typed_before(ctl: str) -> None:
    """Scripts type both passwords without waiting for the questions."""
    with Terminal("/bin/sh", "-c", 'read line; exec "$@"', "sh", ctl, "--endpoints", NOBODY, "user", "add", "ann") as terminal:
        terminal.type("go\nfirst\nother\n")
        terminal.shows("Type password of ann again for confirmation: ")
        terminal.shows("\r\nError: given passwords are different\r\n")
        check(terminal.status() == 128, "exit status")


def test_before_input(ctl: str) -> None:
    """A command that reads lines asks for the password first, or it would take what is typed for one of them, and show it."""
    with Terminal(ctl, "--endpoints", NOBODY, "--user", "ann", "txn", "--interactive") as terminal:
        terminal.shows("Password: ")
        terminal.type("secret\n")
        terminal.shows("\r\ncompares:\r\n")


def test_interrupted(ctl: str) -> None:
    """A signal ends it, and the terminal is as it was."""
    for number, key in ((signal.SIGINT, "\x03"), (signal.SIGQUIT, "\x1c"), (signal.SIGTERM, None)):
        with Terminal(ctl, "--endpoints", NOBODY, "--user", "ann", "lock", "l") as terminal:
            terminal.shows("Password: ")
            if key:
                terminal.type(key)
            else:
                os.kill(terminal.pid, number)
            terminal.shows("\r\n")
            wait_until(terminal.echoes, "the terminal echoes again")
            check(terminal.status() == -number, "ends by %s" % number)


def test_stopped(ctl: str) -> None:
    """By a shell with jobs: the terminal is of use meanwhile, and the question comes again."""
    script = 'set -m; "$@"; echo stopped; read line; echo "got $line"; fg >/dev/null; echo "ended $?"'
    with Terminal("/bin/bash", "-c", script, "bash", ctl, "--endpoints", NOBODY, "user", "add", "ann") as terminal:
        terminal.shows("Password of ann: ")
        terminal.type("\x1a")
        terminal.shows("stopped\r\n")
        wait_until(terminal.echoes, "the terminal echoes")
        terminal.type("seen\n")
        terminal.shows("got seen\r\n")
        terminal.shows("Password of ann: ")
        check(not terminal.echoes(), "the terminal is silent again")
        terminal.type("\n")
        terminal.shows("empty password")
        terminal.shows("ended 128")


# ---- the list of processes ----

def test_concealed(ctl: str) -> None:
    """When it speaks to a server nobody reads its passwords any more."""
    def commands(endpoint: str) -> list[list[str]]:
        return [["--user", "ann:secret", "get", "a"], ["get", "a", "--user=ann", "--password=secret"], ["--auth-jwt-token", "secret", "get", "a"],
                ["user", "add", "ben:secret"], ["user", "add", "ben", "--new-user-password", "secret"],
                ["make-mirror", endpoint, "--dest-user", "ann:secret"], ["make-mirror", endpoint, "--dest-user=ann", "--dest-password", "secret"]]

    for number in range(len(commands(""))):
        # A server for each: a command may connect again, and the next one would be taken for it.
        with socket.create_server(("127.0.0.1", 0)) as silent:
            endpoint = "127.0.0.1:%d" % silent.getsockname()[1]
            words = commands(endpoint)[number]
            with Running(ctl, [endpoint], *words) as command:
                connection, _ = silent.accept()
                with open("/proc/%d/cmdline" % command.process.pid, encoding="ascii") as file:
                    line = file.read().replace("\0", " ")
                connection.close()
                check(words[0] in line and "secret" not in line, "ps shows: " + line)


# ---- old tokens ----

class Guarded:
    """A server that asks for users: root (password r), and ann (a), who may do everything with keys."""

    def __init__(self, node: Node, ctl: str) -> None:
        self.node, self.ctl = node, ctl
        for words in (["user", "add", "root:r"], ["user", "add", "ann:a"], ["role", "add", "keys"], ["user", "grant-role", "ann", "keys"],
                      ["role", "grant-permission", "keys", "readwrite", "", "--prefix"], ["auth", "enable"]):
            self.run(*words)

    def run(self, *words: str, typed: str = "a") -> str:
        done = subprocess.run([self.ctl, "--endpoints", self.node.endpoint, "--user", "root:r", *words],
                              capture_output=True, text=True, timeout=2 * PATIENCE, check=False, input=typed + "\n")
        check(done.returncode == 0, "%s: %s" % (words, done.stderr))
        return done.stdout

    def by_ann(self, *words: str) -> Running:
        """She types her password, which the command has to know for as long as it runs."""
        command = Running(self.ctl, [self.node.endpoint], "--user", "ann", *words)
        command.say("a")
        return command

    def renewals(self) -> float:
        return self.node.metrics().get("etcd_debugging_lease_renewed_total", 0)

    def set_password(self, password: str) -> None:
        self.run("user", "passwd", "ann", "--interactive=false", typed=password)

    def forget_tokens(self, command: Running) -> None:
        """Changes ann's password and changes it back, while the command cannot log in."""
        with standing_still(command.process.pid, *children_of(command.process.pid)):
            self.set_password("other")
            self.set_password("a")


@pytest.fixture(params=[pytest.param("server", id="rusd"), pytest.param("etcd", marks=[pytest.mark.manual, pytest.mark.clients])])
def place(request, ctl):
    with Node(request.getfixturevalue(request.param), ["--bcrypt-cost=4"]) as node:
        yield Guarded(node, ctl)


def test_watch_goes_on(place: Guarded) -> None:
    """A watch that is asked for with an old token is not refused, and the older one goes on."""
    with place.by_ann("watch", "-i") as watch:
        watch.say("watch a")
        wait_until(lambda: place.run("put", "a", "first") and "first" in watch.lines, "the watch has begun")
        place.forget_tokens(watch)
        watch.say("watch b")
        wait_until(lambda: place.run("put", "b", "second") and "second" in watch.lines, "the new watch: %s" % watch.complaints)
        place.run("put", "a", "third")
        watch.printed("third")
        check(watch.complaints == [], "%s" % watch.complaints)


def test_lock_is_released(place: Guarded) -> None:
    """Lease and key go, by a request that the server refuses at first."""
    with place.by_ann("lock", "l", "--ttl=%d" % PATIENCE) as lock:
        wait_until(lambda: lock.lines and place.renewals(), "it has the lock: %s" % lock.complaints)
        place.forget_tokens(lock)
        lock.process.send_signal(signal.SIGINT)
        check((lock.ended(), lock.complaints) == (0, []), "%s" % lock.complaints)
        check(place.run("get", "l/", "--prefix") == "" and place.run("lease", "list") == "found 0 leases\n", "nothing is left behind")


def test_lease_is_renewed(place: Guarded) -> None:
    """The stream ends with the old token, the lease does not."""
    lease = place.run("lease", "grant", "12").split()[1]
    with place.by_ann("lease", "keep-alive", lease) as renewal:
        for count in (1, 2, 3):
            wait_until(lambda c=count: len(renewal.lines) >= c, "it is renewed: %s" % renewal.complaints)
            place.forget_tokens(renewal)
        check(renewal.process.poll() is None and set(renewal.lines) == {"lease %s keepalived with TTL(12)" % lease}, "%s" % renewal.lines)


def test_mirror_goes_on(place: Guarded) -> None:
    """With a destination that has forgotten who writes."""
    with place.by_ann("make-mirror", place.node.endpoint, "--prefix", "from/", "--dest-prefix", "to/", "--dest-user", "ann") as mirror:
        mirror.say("a")
        for value in ("first", "second", "third"):
            place.run("put", "from/a", value)
            wait_until(lambda v=value: place.run("get", "to/a", "--print-value-only") == v + "\n", "%s is copied: %s" % (value, mirror.complaints))
            place.forget_tokens(mirror)


def test_refused_password_ends_commands(ctl: str, server: str, tmp_path) -> None:
    """They would otherwise try it for ever [ctl-22].  A program keeps its lock for as long as the lease lasts."""
    with Node(server, ["--bcrypt-cost=4"]) as node, contextlib.ExitStack() as stack:
        place = Guarded(node, ctl)

        def start(*words: str) -> Running:
            return stack.enter_context(Running(ctl, [node.endpoint] * 2, "--user", "ann:a", *words))

        lease = place.run("lease", "grant", "600").split()[1]
        os.mkfifo(tmp_path / "input")
        holder = start("lock", "l", "--ttl=600", "--", "cat", str(tmp_path / "input"))
        program_input = stack.enter_context(open(tmp_path / "input", "r+b", buffering=0))
        program_input.write(b"locked\n")
        printing = [start("watch", "from/", "--prefix", "--rev=1"), start("elect", "e", "me"), start("elect", "-l", "e"), start("lease", "keep-alive", lease)]
        mirror = start("make-mirror", node.endpoint, "--prefix=from/", "--dest-prefix=to/", "--dest-user=root:r", "--rev=2")
        place.run("put", "from/a", "first")
        wait_until(lambda: all(command.lines for command in (holder, *printing)) and place.run("get", "to/a"), "all commands work")
        # Unlike the others, the observer has not shown that its watch exists.
        wait_until(lambda: node.metrics()["etcd_debugging_mvcc_watcher_total"] == 5 and place.renewals() >= 3, "all streams are open")
        place.set_password("other")
        for command in (*printing, mirror):
            assert command.ended() != 0 and any("authentication failed" in line for line in command.complaints), command.complaints
        assert "to resume" in mirror.complaints[0]
        program_input.write(b"finished\n")
        holder.printed("finished")


def test_empty_password(place: Guarded, request) -> None:
    """A script can give one, but only etcd lets it log in.  (A person is refused: see test_stopped.)"""
    for number, line in enumerate(("", "\n", "x\n")):
        name = "empty%d" % number
        done = subprocess.run([place.ctl, "--endpoints", place.node.endpoint, "--user", "root:r", "user", "add", name, "--interactive=false"],
                              input=line, capture_output=True, text=True, timeout=2 * PATIENCE, check=False)
        check(done.stdout == "User %s created\n" % name, "%r: %s" % (line, done.stderr))
        client = Client(place.node.endpoint)
        refused = error_of(client.call, "Auth/Authenticate", client.message("AuthenticateRequest", name=name, password=""))
        client.close()
        check((refused is not None) == (line == "x\n" or request.node.callspec.id == "rusd"), "%r: %s" % (line, refused))


def test_password_file(place: Guarded) -> None:
    """As in a pod, where variables name the user and the file."""
    path = place.node.data + ".password"

    def put(content: str | None, *words: str) -> tuple[int, str]:
        if content is not None:
            with open(path, "w", newline="") as file:
                file.write(content)
        done = subprocess.run([place.ctl, "--endpoints", place.node.endpoint, "put", "k", "v", *words], input="a\n",
                              env={**os.environ, "RUSDCTL_USER": "root", "RUSDCTL_PASSWORD_FILE": path}, capture_output=True, text=True, timeout=2 * PATIENCE)
        return done.returncode, done.stderr
    check(put(None) == (128, "Error: --password-file %s: No such file or directory\n" % path), "missing: %s %s" % put(None))
    check("the file is empty" in put("")[1], "an empty file")
    for content in ("r", "r\n", "r\r\nmore\n"):
        check(put(content)[0] == 0, repr(content))
    check("authentication failed" in put("wrong\n")[1], "a wrong password")
    check(put(None, "--password", "r")[0] == 0, "--password overrides the file")
    check(put(None, "--user", "ann")[0] == 0, "another user's password comes from standard input")
