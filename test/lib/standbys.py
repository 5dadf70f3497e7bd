"""Runs rusdctl follow between a source and a standby.

test/lib/standbys.py
"""
from __future__ import annotations

import os
import shutil
import signal
import subprocess
from collections.abc import Iterable, Sequence

from node import PATIENCE, Node, check, wait_until
from running import Running
from skips import KEEP_REVISION


def killing(nodes: Iterable[Node]) -> str:
    return "--stop-command=kill -KILL " + " ".join(str(node.pid) for node in nodes)


class Tools:
    def __init__(self, server: str, ctl: str, old: str) -> None:
        self.server, self.ctl, self.old = server, os.path.abspath(ctl), old

    def words(self, old: Iterable[Node], folder: str) -> list[str]:
        return ["follow", "--from", ",".join(node.endpoint for node in old), "--snapshot-dir", folder]

    def run(self, new: Sequence[Node], *words: str) -> subprocess.CompletedProcess:
        return subprocess.run([self.ctl, "--endpoints", ",".join(node.endpoint for node in new), *words],
                              capture_output=True, text=True, timeout=2 * PATIENCE, check=False)

    def follow(self, old: Sequence[Node], new: Sequence[Node], *words: str) -> Running:
        return Running(self.ctl, [node.endpoint for node in new], *self.words(old, new[0].directory), *words)

    def switch(self, old: Sequence[Node], new: Sequence[Node], *words: str) -> str:
        """Kills the old members."""
        done = self.run(new, *self.words(old, new[0].directory), "--switch", killing(old), *words)
        check(done.returncode == 0 and "is serving" in done.stdout, "the switch: %s%s" % (done.stdout, done.stderr))
        for node in old:
            node.wait()
        return done.stdout


def revision_of(node: Node) -> float:
    return node.metrics()["etcd_debugging_mvcc_current_revision"]


def begins(command: Running, times: int = 1) -> None:
    """The command reports its progress after it has verified a new connection."""
    wait_until(lambda: sum("following:" in line for line in command.complaints) >= times or command.process.poll() is not None, "it follows")
    check(command.process.poll() is None, "it goes on: %s" % command.complaints)


def do(tools: Tools, node: Node, *commands: str) -> None:
    for command in commands:
        done = tools.run([node], *command.split())
        check(done.returncode == 0, "%s: %s" % (command, done.stderr))


def restore(tools: Tools, node: Node, *words: str, file: str = "saved.db") -> None:
    """Restarts the node from its snapshot.  Without --initial-cluster-token, the cluster keeps its ID."""
    node.stop(signal.SIGKILL)
    shutil.rmtree(node.data)
    peer = "http://127.0.0.1:%d" % node.peer
    utility = tools.ctl if tools.old == tools.server else os.path.join(os.path.dirname(tools.old), "etcdutl")
    words = [word for word in words if word != KEEP_REVISION or utility == tools.ctl]
    subprocess.run([utility, "snapshot", "restore", os.path.join(node.directory, file), "--data-dir", node.data, "--initial-cluster", "default=" + peer,
                    "--initial-advertise-peer-urls", peer, *words], capture_output=True, check=True)
    node.start()
