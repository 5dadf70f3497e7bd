"""A Kubernetes informer, and the load under which it is observed.

test/clients/informers.py
"""
from __future__ import annotations

import http.client
import json
import socket
import threading
import time
from typing import Callable, Dict, List, Optional, Tuple

from controlplane import CONFIGMAPS, ControlPlane, Json
from node import PATIENCE, Failure, check, wait_until

CLIENTS = 4
STEPS = 3                       # values that an object has in its life


class Informer:
    """Lists objects, and then watches them behind that list.  events: {name: [(what has happened, value)]}"""

    def __init__(self, plane: ControlPlane, path: str, revision: int = 0) -> None:
        self.plane, self.path = plane, path
        self.events: Dict[str, List[Tuple[str, int]]] = {}
        self.revision = revision or int(plane.call("GET", path)["metadata"]["resourceVersion"])
        self.end: Optional[str] = None
        self.connection = plane.send("GET", "%s?watch=1&resourceVersion=%d" % (path, self.revision), timeout=None)
        self.thread = threading.Thread(target=self.run)
        self.thread.start()

    def run(self) -> None:
        try:
            for line in self.connection.getresponse():
                self.take(json.loads(line))
            self.end = self.end or "the API server has ended the watch"
        except (OSError, http.client.HTTPException, Failure, ValueError) as error:
            self.end = self.end or repr(error)

    def take(self, event: Json) -> None:
        item = event["object"]
        check(event["type"] != "ERROR", "the watch fails: %s" % item)
        revision = int(item["metadata"]["resourceVersion"])
        check(revision > self.revision, "revision %d comes behind %d" % (revision, self.revision))
        self.revision = revision
        self.events.setdefault(item["metadata"]["name"], []).append((event["type"], int(item.get("data", {}).get("step", -1))))

    def close(self) -> None:
        self.end = self.end or "closed"
        if self.thread.is_alive():
            self.connection.sock.shutdown(socket.SHUT_RDWR)
        self.thread.join()


class Objects:
    """Clients that make objects, change them and delete them, each step until it is acknowledged."""

    def __init__(self, plane: ControlPlane) -> None:
        self.plane = plane
        self.lives: List[str] = []                          # names of those whose life is over
        self.changes, self.longest = 0, 0.0
        self.refused: Dict[str, int] = {}
        self.problems: List[str] = []
        self.stopping, self.lock = threading.Event(), threading.Lock()
        self.threads = [threading.Thread(target=self.run, args=(number,)) for number in range(CLIENTS)]
        for thread in self.threads:
            thread.start()

    def run(self, client: int) -> None:
        number = 0
        try:
            while not self.stopping.is_set() and not self.problems:
                self.live("o-%d-%d" % (client, number))
                number += 1
        except Exception as error:                          # pylint: disable=broad-except    # it is told by progress() and finish()
            self.problems.append("%r" % error)

    def live(self, name: str) -> None:
        path = CONFIGMAPS + "/" + name
        # Whoever tries again may find that the first attempt has made the change.
        self.change("POST", CONFIGMAPS, {"metadata": {"name": name}, "data": {"step": "0"}}, 409)
        for step in range(1, STEPS):
            self.change("PATCH", path, {"data": {"step": str(step)}})
            self.read(path, step)
        self.change("DELETE", path, None, 404)
        self.lives.append(name)

    def change(self, method: str, path: str, body: Optional[Json], is_done: int = 200) -> None:
        began, attempts = time.monotonic(), 0
        while True:
            status, text = self.plane.ask(method, path, body)
            if status < 300 or (attempts > 0 and status == is_done):
                break
            self.note(status, text, "%s %s" % (method, path), began)
            attempts += 1
        with self.lock:
            self.changes += 1
            self.longest = max(self.longest, time.monotonic() - began)

    def read(self, path: str, step: int) -> None:
        """What was acknowledged is there."""
        began = time.monotonic()
        while True:
            status, text = self.plane.ask("GET", path)
            if status == 200:
                break
            self.note(status, text, "GET " + path, began)
        found = json.loads(text)["data"]["step"]
        check(found == str(step), "%s has step %s, though step %d was acknowledged" % (path, found, step))

    def note(self, status: int, text: bytes, what: str, began: float) -> None:
        """An attempt has failed."""
        message = text.decode("utf-8", "replace")
        check(status >= 500 or status == 429, "%s: %d %s" % (what, status, message[:300]))
        check(time.monotonic() - began < PATIENCE, "%s fails for too long: %s" % (what, message[:300]))
        reason = json.loads(message).get("message", message) if message.startswith("{") else message
        with self.lock:
            self.refused[reason[:100]] = self.refused.get(reason[:100], 0) + 1
        self.stopping.wait(0.02)

    def progress(self, what: str) -> None:
        before = self.changes

        def enough() -> bool:
            check(not self.problems, "%s: %s" % (what, self.problems))
            return self.changes >= before + 20 * CLIENTS
        wait_until(enough, "changes go on: %s" % what)

    def finish(self) -> None:
        self.stopping.set()
        for thread in self.threads:
            thread.join()
        print("# %d changes, the longest took %.2f s; tried again: %s" % (self.changes, self.longest, self.refused or "none"))
        check(not self.problems, "%s" % self.problems)


def served_all_the_time(plane: ControlPlane, switch_over: Callable[[], None]) -> None:
    informer, objects = Informer(plane, CONFIGMAPS), Objects(plane)
    try:
        try:
            objects.progress("before the switch")
            switch_over()
            objects.progress("behind it")
        finally:
            objects.finish()
        life = [("ADDED", 0)] + [("MODIFIED", step) for step in range(1, STEPS)] + [("DELETED", STEPS - 1)]
        wanted = {name: life for name in objects.lives}
        try:
            wait_until(lambda: informer.end is not None or informer.events == wanted, "the informer is told all")
        except Failure:
            wrong = {name: informer.events.get(name) for name in wanted | informer.events if informer.events.get(name) != wanted.get(name)}
            raise Failure("%d of %d objects are told otherwise: %s" % (len(wrong), len(wanted), list(wrong.items())[:5])) from None
        check(informer.end is None, "the informer's watch goes on: %s" % informer.end)
        print("# an informer was told %d changes of %d objects" % (sum(map(len, informer.events.values())), len(wanted)))
    finally:
        informer.close()
