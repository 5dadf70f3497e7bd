"""A running actor, and what it has reported.

test/clients/matrix/players.py
"""
from __future__ import annotations

import contextlib
import itertools
import os
import signal
import subprocess
import threading

from actor import Actor
from forwarder import Forwarder

COMPLAINTS = ("error", "lost", "retry", "failed")
TTL_S = 60                      # outlasts every event


class Player:
    def __init__(self, actor: Actor, directory: str, forwarder: Forwarder) -> None:
        self.actor, self.name, self.forwarder = actor, actor.name, forwarder
        self.directory = os.path.join(directory, actor.name)
        os.mkdir(self.directory)
        self.process: subprocess.Popen[str] | None = None
        self.uses_tls = self.uses_password = False
        self.lines: list[tuple[str, str, str]] = []     # (verb, part or key, the rest)
        self.mark = 0                                   # the first line of the event
        self.data: dict[str, str] = {}                  # what its views must show
        self.puts: dict[str, int] = {}                  # the version of each key before the actor was told to write it
        self.numbers = itertools.count(1)
        self.has_access = True
        self.faults: dict[str, tuple[str, str]] = {}    # {part: (outcome, evidence)}

    def start(self, variables: dict[str, str]) -> None:
        environment = {name: value for name, value in os.environ.items() if not name.lower().endswith(("_proxy", "_ca_bundle"))}
        environment.update({"MATRIX_" + name: value for name, value in variables.items()}, MATRIX_PREFIX=self.actor.prefix, MATRIX_TTL=str(TTL_S))
        with open(os.path.join(self.directory, "stderr"), "ab") as stderr:
            self.process = subprocess.Popen(self.actor.argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=stderr, text=True, errors="replace",
                                            cwd=self.directory, env=environment, process_group=0)
        self.reader = threading.Thread(target=self.read)
        self.reader.start()

    def read(self) -> None:
        with self.process.stdout, open(os.path.join(self.directory, "stdout"), "a", buffering=1) as copy:
            for line in self.process.stdout:
                copy.write(line)
                self.lines.append(tuple((line.rstrip("\n").split(" ", 2) + ["", ""])[:3]))

    def stop(self) -> None:
        if self.process is None:
            return
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        self.reader.join()
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.close()
        self.process = None

    def tell(self, command: str) -> None:
        """An actor that has exited is found by its silence."""
        with contextlib.suppress(BrokenPipeError):
            print(command, file=self.process.stdin, flush=True)

    def put(self, key: str = "", version: int = 0) -> str:
        """Returns the key, without waiting."""
        key = key or "put/%d" % next(self.numbers)
        self.puts[key] = version
        self.tell("put %s value" % key)
        return key

    def said(self, part: str, *verbs: str, since: int | None = None) -> list[tuple[str, str, str]]:
        """By default since the event began."""
        return [line for line in self.lines[self.mark if since is None else since:] if line[1] == part and (not verbs or line[0] in verbs)]

    def view(self, part: str) -> dict[str, str] | None:
        shown = self.said(part, "view", since=0)
        return dict(pair.split("=", 1) for pair in shown[-1][2].split()) if shown else None

    def is_current(self) -> bool:
        return all(self.view(part) == self.data for part in self.actor.views)

    def complaints(self) -> int:
        return sum(line[0] in COMPLAINTS for line in self.lines[:])
