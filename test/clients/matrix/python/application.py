"""What the Python actors share: the protocol of ../README, and the loops of an ordinary application.

test/clients/matrix/python/application.py
"""
from __future__ import annotations

import os
import sys
import threading
import urllib.parse
from collections.abc import Callable, Iterator
from typing import Any

PREFIX, USER, PASSWORD, CA, CERT, KEY = (os.environ["MATRIX_" + name] or None for name in ("PREFIX", "USER", "PASSWORD", "CA", "CERT", "KEY"))
URLS = [urllib.parse.urlsplit(url) for url in os.environ["MATRIX_ENDPOINTS"].split(",")]
TTL = int(os.environ["MATRIX_TTL"])
DATA = PREFIX + "data/"
TIMEOUT_S = 10
RENEWAL_S = 2

released = threading.Event()
printing = threading.Lock()


def say(*words: object) -> None:
    with printing:
        print(*(" ".join(str(word).split()) for word in words), flush=True)


def described(error: Exception) -> str:
    """etcd3gw keeps the server's text in an attribute."""
    return "%r %s" % (error, getattr(error, "detail_text", ""))


def show(part: str, view: dict[str, str]) -> None:
    say("view", part, *("%s=%s" % (key.removeprefix(DATA), value) for key, value in sorted(view.items())))


def pause(seconds: float = 1) -> None:
    """An application's backoff or timer, which synchronizes nothing."""
    threading.Event().wait(seconds)


def spawn(function: Callable[..., object], *arguments: object) -> None:
    threading.Thread(target=function, args=arguments, daemon=True).start()


def serve(put: Callable[[str, str], object]) -> None:
    def answer(key: str, value: str) -> None:
        try:
            put(PREFIX + key, value)
            say("done", key)
        except Exception as error:
            say("failed", key, described(error))
    for line in sys.stdin:
        command, *words = line.split()
        if command == "put":
            spawn(answer, *words)
        else:
            released.set()
    os._exit(0)


class Application:
    """A subclass supplies the library's calls, each with the client as its first argument.  None of these libraries logs in again by itself."""

    failed_wait = "retry"       # a wait that consists of single calls meets an event by chance

    def __init__(self) -> None:
        self.current, self.connecting = None, threading.Lock()

    def connect(self) -> Any:
        raise NotImplementedError

    def disconnect(self, client: Any) -> None:
        client.close()

    def call(self, function: Callable[..., Any], *arguments: object) -> Any:
        with self.connecting:
            client = self.current = self.current or self.connect()
        try:
            return function(client, *arguments)
        except Exception as error:
            with self.connecting:
                if USER and self.current is client and any(text in described(error) for text in ("invalid auth token", "revision of auth store is old")):
                    self.current = None
                    self.disconnect(client)
            raise

    def persist(self, verb: str, part: str, function: Callable[..., Any], *arguments: object) -> Any:
        while True:
            try:
                return self.call(function, *arguments)
            except Exception as error:
                say(verb, part, described(error))
                pause()

    def follow(self, client: Any, view: dict[str, str], revision: int) -> None:
        changes: Iterator[tuple[str, str]] = self.watch(client, revision + 1)
        for key, value in changes:
            view[key] = value
            show("watch", view)
        raise EOFError("the watch has ended")

    def keep_view(self) -> None:
        while True:
            view, revision = self.persist("retry", "watch", self.list)
            show("watch", view)
            try:
                self.call(self.follow, view, revision)
            except Exception as error:
                say("error", "watch", described(error))
                pause()

    def keep_lease(self) -> None:
        while True:
            lease = self.persist("retry", "lease", self.register, PREFIX + "lease")
            while self.persist("retry", "lease", self.renew, lease):
                pause(RENEWAL_S)
            say("error", "lease", "it has expired")

    def wait_for_lock(self) -> None:
        self.persist(self.failed_wait, "lock", self.acquire)
        say("passed", "lock")

    def hold_lock(self) -> None:
        lock = self.persist("retry", "lock", self.acquire)
        say("held", "lock")
        spawn(self.wait_for_lock)
        while not released.wait(RENEWAL_S):
            if not self.persist("retry", "lock", self.renew, lock.lease.id):
                say("lost", "lock", "its lease has expired")
                return
        self.persist("retry", "lock", self.release, lock)

    def run(self) -> None:
        for part in (self.keep_view, self.keep_lease, self.hold_lock):
            spawn(part)
        serve(lambda key, value: self.call(self.put, key, value))
