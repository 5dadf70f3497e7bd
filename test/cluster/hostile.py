"""Hostile clients guess passwords, ask for thousands of tokens at once, show wrong tokens, and send bad JSON, while another client puts keys.

They get etcd's answers and no key; all puts of the other client succeed; no backend takes more memory than the start says; and afterwards no password, token or hash
stands where somebody reads it.  How long the other client waits is printed, not judged.

test/cluster/hostile.py
"""
from __future__ import annotations

import collections
import json
import os
import random
import re
import string
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Dict, List, Optional, Set, Tuple

import pytest

from bombs import BOMBS, endless, explode, post, trickle
from leaks import HASHES_BELONG, dumped, find, in_files
from node import TOP, Client, Node, alive, check, children_of, error_of, title_of, wait_until
from tiers import amounts

pytestmark = [pytest.mark.slow, pytest.mark.plain, pytest.mark.busy]

CONNECTIONS = 8
QUIET = 500                     # puts of the other client before the hostile ones begin
WRONG = ("INVALID_ARGUMENT", "etcdserver: authentication failed, invalid user ID or password")
LATE = ("UNAVAILABLE", "etcdserver: request timed out")
# A connection with too many requests is refused in many ways (doc/reference/differences.md, D14), or closed.
NOT_NOW = {"UNAVAILABLE", "RESOURCE_EXHAUSTED", "DEADLINE_EXCEEDED", "INTERNAL"}
OFF = ("FAILED_PRECONDITION", "etcdserver: authentication is not enabled")
INVALID = ("UNAUTHENTICATED", "etcdserver: invalid auth token")
DENIED = ("PERMISSION_DENIED", "etcdserver: permission denied")
FLAGS = ["--bcrypt-cost=4", "--log-level=debug", "--backend-memory=64MiB", "--quota-backend-bytes=134217728", "--shared-buffers=32MiB", "--wal-keep-all"]


# ---- the other client: a process of its own ----

def be_other(endpoint: str) -> None:
    """Puts keys, and logs in again when the token has ended.  Tells when each put began and how long it took."""
    import grpc
    password, client = sys.stdin.readline().strip(), Client(endpoint)
    client.log_in("other", password)
    for number in range(1 << 62):
        begun, line = time.monotonic(), "put"
        try:
            client.put(b"other/%d" % (number % 100), b"%d" % number)
        except grpc.RpcError as error:
            if (error.code().name, error.details()) != INVALID:
                os.write(1, ("error %s\n" % error.details()).encode())
                return
            client.log_in("other", password)
            client.put(b"other/%d" % (number % 100), b"%d" % number)
            line = "again"
        os.write(1, ("%s %f %f\n" % (line, begun, time.monotonic() - begun)).encode())


class Other:
    def __init__(self, endpoint: str, password: str) -> None:
        self.process = subprocess.Popen([sys.executable, os.path.abspath(__file__), endpoint], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                                        env=dict(os.environ, PYTHONPATH=TOP + "/test/lib"))
        print(password, file=self.process.stdin, flush=True)
        self.lines: List[str] = []
        self.reader = threading.Thread(target=lambda: self.lines.extend(self.process.stdout or []))
        self.reader.start()

    def end(self) -> None:
        self.process.kill()
        self.process.wait()
        self.reader.join()

    def waited(self, since: float, until: float) -> str:
        """Returns how long the puts took that began in this time."""
        puts = [line.split() for line in self.lines if not line.startswith("error")]
        times = sorted(float(took) * 1000 for _, begun, took in puts if since <= float(begun) < until)
        return "%d puts, median %.2f ms, 99 %% within %.2f ms" % (len(times), times[len(times) // 2], times[len(times) * 99 // 100])


# ---- what processes show ----

class Watcher(threading.Thread):
    """Looks at the node's processes again and again: their command lines, and how much memory is their own."""

    def __init__(self, node: Node) -> None:
        super().__init__(daemon=True)
        self.node, self.stopped = node, threading.Event()
        self.titles: Set[str] = set()
        self.most_of_one = self.most_of_all = 0

    @staticmethod
    def own_memory(pid: int) -> int:
        try:
            with open("/proc/%d/status" % pid, encoding="ascii") as file:
                found = re.search(r"^RssAnon:\s+(\d+) kB", file.read(), re.MULTILINE)
        except OSError:
            return 0
        return int(found.group(1)) * 1024 if found else 0

    def look(self) -> None:
        taken = {pid: (title_of(pid), self.own_memory(pid)) for pid in [self.node.pid] + children_of(self.node.pid)}
        self.titles |= {title for title, _ in taken.values()}
        self.most_of_one = max([self.most_of_one] + [own for title, own in taken.values() if "backend" in title])
        self.most_of_all = max(self.most_of_all, sum(own for _, own in taken.values()))

    def run(self) -> None:
        while not self.stopped.wait(0.03):
            self.look()


# ---- the hostile ones ----

class Attack:
    def __init__(self, node: Node, waldump: str, seed: int) -> None:
        self.node, self.waldump, self.chooser = node, waldump, random.Random(seed)
        self.mark = self.letters(20)                    # is in every password, so one search finds them all
        self.tokens: List[str] = []
        self.guesses: collections.Counter[Optional[Tuple[str, str]]] = collections.Counter()
        self.stopped, self.watcher = threading.Event(), Watcher(node)
        self.root = Client(node.endpoint)

    def letters(self, count: int) -> str:
        return "".join(self.chooser.choices(string.ascii_letters, k=count))

    def password(self, user: str) -> str:
        return "%s of %s" % (self.mark, user)

    def change(self, method: str, kind: str, **fields: Any) -> None:
        self.root.call("Auth/" + method, self.root.message("Auth%sRequest" % kind, **fields))

    def add_user(self, name: str) -> None:
        self.change("UserAdd", "UserAdd", name=name, password=self.password(name))
        self.change("UserGrantRole", "UserGrantRole", user=name, role=name)

    def found(self) -> None:
        """Starts the node with some users, each with a secret and keys of his own, and with authentication on."""
        for name in ("ann", "bob", "other"):
            keys = self.root.vectors.TYPES["authpb.Permission"](permType=2, key=name.encode() + b"/", range_end=name.encode() + b"0")
            self.change("RoleAdd", "RoleAdd", name=name)
            self.change("RoleGrantPermission", "RoleGrantPermission", name=name, perm=keys)
            self.add_user(name)
            self.root.put(name.encode() + b"/secret", b"v")
        self.add_user("root")
        self.change("AuthEnable", "Enable")
        self.root.log_in("root", self.password("root"))

    def logged_in(self, name: str) -> Tuple[Client, str]:
        client = Client(self.node.endpoint)
        client.log_in(name, self.password(name))
        self.tokens.append(client.metadata[0][1])
        return client, self.tokens[-1]

    # ---- passwords ----

    def login(self, client: Client, name: str, password: str) -> Any:
        return client.begin("Auth/Authenticate", client.message("AuthenticateRequest", name=name, password=password))

    def guess(self) -> None:
        """Guesses one password after the other, until the test ends."""
        client, number = Client(self.node.endpoint).connect(), 0
        while not self.stopped.is_set():
            number += 1
            self.guesses[error_of(self.login(client, ("root", "ann", "nobody")[number % 3], "%s %d" % (self.mark, number)).result)] += 1
        client.close()

    def many_logins(self, count: int) -> None:
        """Many clients log in at once.  One of ten knows the password."""
        clients = [Client(self.node.endpoint) for _ in range(CONNECTIONS)]
        calls = [(number % 10 == 0, self.login(clients[number % CONNECTIONS], "bob", self.password("bob" if number % 10 == 0 else "ann"))) for number in range(count)]
        self.logged_in("ann")[0].close()                # a client that comes later still has its turn
        answers = collections.Counter((knows, error_of(call.result)) for knows, call in calls)
        print("# %s" % ", ".join("%d %s: %s" % (count, "with the password" if knows else "without", error[1] if error else "a token")
                                 for (knows, error), count in answers.items()), flush=True)
        check({(True, None), (False, WRONG)} == {(knows, error) for knows, error in answers if error is None or error[0] not in NOT_NOW}, "other answers: %s" % answers)
        for client in clients:
            client.close()

    # ---- tokens ----

    def refuse(self, tokens: Dict[str, str], used: Client) -> None:
        """Checks that a token is refused: by the connection that has used it, by a new one and by JSON; for reading, writing and administration."""
        clients, asked = [used, Client(self.node.endpoint).connect()], []
        for client in clients:
            message = client.message
            for token, why in tokens.items():
                client.metadata = (("token", token),)
                asked += [(why, client.begin("KV/Range", message("RangeRequest", key=b"ann/secret"))),
                          (why, client.begin("KV/Put", message("PutRequest", key=b"ann/secret", value=b"x"))),
                          (why, client.begin("Auth/UserList", message("AuthUserListRequest")))]
        with ThreadPoolExecutor(16) as pool:
            by_json = list(pool.map(lambda token: post(self.node.client, "kv/range", token, b'{"key":"YW5uL3NlY3JldA=="}'), tokens))
        told = [(why, error_of(call.result)) for why, call in asked]
        bad = [one for one in told if one[1] != INVALID]
        check(told and not bad, "%d of %d are answered otherwise, the first: %s" % (len(bad), len(told), bad[:3]))
        check({(status, json.loads(body)["message"]) for status, body in by_json} == {(401, INVALID[1])}, "by JSON: %s" % by_json[:3])
        clients[1].close()

    def made_up_tokens(self) -> None:
        """Tokens that were cut, put together from those of two users, or changed in one letter."""
        (ann, token), (bob, other) = self.logged_in("ann"), self.logged_in("bob")
        check(ann.range(b"ann/secret").count == 1 and error_of(bob.range, b"ann/secret") == DENIED, "each has his own rights")
        bad = {token[:length]: "cut" for length in range(len(token))}
        bad.update({token[length:]: "cut in front" for length in range(1, len(token))})
        bad.update({token.split(".")[0] + "." + other.split(".")[1]: "swapped", other.split(".")[0] + "." + token.split(".")[1]: "swapped"})
        for at, letter in enumerate(token):
            like = string.digits if letter.isdigit() else string.ascii_letters
            bad[token[:at] + self.chooser.choice(like.replace(letter, "")) + token[at + 1:]] = "letter %d is another one" % at
        self.refuse(bad, ann)
        ann.close()
        bob.close()

    def old_tokens(self) -> None:
        """Tokens from before a change: the password was changed, and changed back; the user was deleted and made anew; authentication
        was off."""
        def end_password() -> None:
            for password in (self.password("ann")[:-1], self.password("ann")):
                self.change("UserChangePassword", "UserChangePassword", name="ann", password=password)

        def end_user() -> None:
            self.change("UserDelete", "UserDelete", name="ann")
            self.add_user("ann")

        def end_all() -> None:
            self.change("AuthDisable", "Disable")
            self.change("AuthEnable", "Enable")
            self.root.log_in("root", self.password("root"))
        for end in (end_password, end_user, end_all):
            client, token = self.logged_in("ann")
            check(client.range(b"ann/secret").kvs[0].version == 1, "the token is good, and nobody has written by a bad one")
            end()
            self.refuse({token: end.__name__}, client)
            client.close()

    # ---- JSON ----

    def bad_json(self) -> None:
        client, token = self.logged_in("ann")
        port = self.node.client
        with ThreadPoolExecutor(4) as pool:
            bad = [wrong for wrong in pool.map(lambda bomb: explode(port, bomb, token), BOMBS) if wrong]
        check(not bad, "\n".join(bad))
        told = endless(port, token)
        check(told == {"a promise": 413, "a body": 413, "headers": 431}, "what has no end: %s" % told)
        before = set(self.node.of_kind("backend"))
        whole = trickle(port, token, [b"ann/slow/%d" % i for i in range(40)], self.chooser)
        wait_until(lambda: set(self.node.of_kind("backend")) <= before, "their backends end")
        there = {kv.key for kv in client.range(b"ann/slow/", b"ann/slow0").kvs}
        check(there == {key for key in whole if whole[key]} and 0 < len(there) < len(whole), "put by halves: %s, %s" % (whole, there))
        client.close()

    # ---- all of it ----

    def go(self, logins: int) -> None:
        """Lets all clients run.  Returns when they have ended."""
        self.found()
        begun = time.monotonic()
        other, guesser = Other(self.node.endpoint, self.password("other")), threading.Thread(target=self.guess)
        try:
            self.watcher.start()
            wait_until(lambda: len(other.lines) > QUIET or not alive(other.process.pid), "the other client puts")
            disturbed = time.monotonic()
            guesser.start()
            self.many_logins(logins)
            self.made_up_tokens()
            self.old_tokens()
            self.bad_json()
        finally:
            self.stopped.set()
            ended = time.monotonic()
            other.end()
            if guesser.ident:
                guesser.join()
            self.watcher.stopped.set()
        print("# the other client: %s; among hostile ones: %s" % (other.waited(begun, disturbed), other.waited(disturbed, ended)), flush=True)
        self.guesses_are_wrong()
        self.puts_succeed(other)
        self.memory_is_bounded()

    def guesses_are_wrong(self) -> None:
        check(self.guesses[WRONG] > 0 and set(self.guesses) <= {WRONG, OFF, LATE}, "guesses were answered: %s" % self.guesses)

    def puts_succeed(self, other: Other) -> None:
        """All puts succeed.  The token has ended only once, when authentication was off."""
        kinds = collections.Counter(line.split()[0] for line in other.lines)
        check(set(kinds) == {"put", "again"} and kinds["again"] == 1, "%s, the last: %s" % (kinds, other.lines[-1:]))

    def memory_is_bounded(self) -> None:
        said = next(json.loads(line) for line in self.node.log() if "maximum memory use of this configuration" in line)
        one = said["fixed-bytes-per-connection"] + said["backend-memory-bytes"] // 4
        together = said["bound-bytes"] - said["shared-bytes"]
        print("# a backend took %d of %d kB, all processes %d of %d kB" % tuple(x // 1024 for x in (self.watcher.most_of_one, one, self.watcher.most_of_all, together)))
        check(0 < self.watcher.most_of_one <= one and self.watcher.most_of_all <= together, "more than the start says")

    # ---- what is left of secrets ----

    def places(self) -> Dict[str, bytes]:
        """Returns everything that can be read of the node, which is stopped for that."""
        self.watcher.look()
        found = {"processes": "\n".join(self.watcher.titles).encode(), "metrics": self.node.get("/metrics")[1].encode()}
        self.node.stop()
        return {**found, **in_files(self.node.stored), "log": "\n".join(self.node.log()).encode(), "rusd_waldump": dumped(self.waldump, self.node.data)}

    def secrets(self) -> Dict[str, List[bytes]]:
        return {"password": [self.mark.encode()], "token": [token.split(".")[0].encode() for token in self.tokens]}

    def no_secret_shows(self) -> None:
        places = self.places()
        check(b"backend" in places["processes"] and b"rusd_slots" in places["metrics"] and b"password authentication failed" in places["log"], "too little was looked at")
        check(find(places, self.secrets()) == HASHES_BELONG, "secrets were found: %s" % (find(places, self.secrets()) ^ HASHES_BELONG))      # [auth-2]

    def planted_secrets_show(self) -> None:
        """The search finds secrets that were planted: as names and keys of clients, who get them into log and files.  Nothing of a client
        gets into command lines and metrics, so they are added there."""
        planted = {"password": self.mark, "token": self.tokens[0].split(".")[0], "hash": "$2a$04$" + self.letters(53)}
        self.node.start()
        client, _ = self.logged_in("root")
        for secret in planted.values():
            check(error_of(self.login(client, secret, "x").result) == WRONG, "no such user")
            client.put(secret.encode(), b"")
        client.close()
        places = self.places()
        for place in ("processes", "metrics"):
            places[place] += "\n".join(planted.values()).encode()
        missed = {(kind, place) for kind in planted for place in ("processes", "metrics", "log", "wal", "data", "rusd_waldump")} - find(places, self.secrets())
        check(not missed, "these are not found: %s" % missed)


@pytest.mark.dedicated
@pytest.mark.node(flags=FLAGS)
@pytest.mark.parametrize("logins", amounts("LOGINS", slow=2500, long=10000))
def test_hostile_clients(node, waldump, seed, logins):
    attack = Attack(node, waldump, seed)
    attack.go(logins)
    attack.no_secret_shows()
    attack.planted_secrets_show()


if __name__ == "__main__":
    be_other(sys.argv[1])
