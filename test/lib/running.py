"""Commands that go on until they are interrupted.

test/lib/running.py
"""
from __future__ import annotations

import json
import subprocess
import threading
from collections.abc import Iterable
from typing import TextIO

from cluster import Cluster
from node import PATIENCE, wait_until


class Running:
    """A command of rusdctl or etcdctl that is running.  What it has printed so far is in lines and complaints.  It gives up a call after PATIENCE."""

    def __init__(self, ctl: str, endpoints: Iterable[str], *words: str) -> None:
        self.process = subprocess.Popen([ctl, "--endpoints", ",".join(endpoints), "--command-timeout=%ds" % PATIENCE, *words], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        stderr=subprocess.PIPE, text=True)
        self.lines, self.complaints = [], []
        self.readers = [threading.Thread(target=self.read, args=x) for x in ((self.process.stdout, self.lines), (self.process.stderr, self.complaints))]
        for reader in self.readers:
            reader.start()

    @staticmethod
    def read(stream: TextIO, lines: list[str]) -> None:
        for line in stream:
            lines.append(line.rstrip("\n"))

    def __enter__(self) -> Running:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.ended()

    def ended(self) -> int:
        """Waits until it ends by itself.  Returns its exit status."""
        status = self.process.wait(PATIENCE)
        for reader in self.readers:
            reader.join()
        return status

    def say(self, line: str) -> None:
        self.process.stdin.write(line + "\n")
        self.process.stdin.flush()

    def printed(self, line: str) -> None:
        wait_until(lambda: line in self.lines, "it prints %r: %s" % (line, self.complaints), PATIENCE)

    def events(self) -> list[tuple[int, int, str, str | None]]:
        """[(revision, kind, key, value)], of a watch that prints JSON"""
        return [(e["kv"]["mod_revision"], e.get("type", 0), e["kv"]["key"], e["kv"].get("value"))
                for line in list(self.lines) if line.startswith("{") for e in json.loads(line)["Events"] or []]


def endpoints_of(cluster: Cluster) -> list[str]:
    return [m.endpoint for m in cluster.members.values()]
