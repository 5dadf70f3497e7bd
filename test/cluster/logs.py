"""Log files: rusd rotates them under load, other programs move them, and clients cannot fill them.

test/cluster/logs.py
"""
from __future__ import annotations

import collections
import concurrent.futures
import contextlib
import glob
import gzip
import json
import os
import re
import signal
import socket
from typing import Iterator

import pytest

from certs import Authority
from node import PATIENCE, Node, alive, check, children_of, free_ports, title_of, wait_until

pytestmark = pytest.mark.slow

CONNECTIONS = 6000              # each connection leaves a line of some 200 bytes
STAMP = r"\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}"
NONSENSE = b"PRI * HTTP/2.0\r\n\r\nno HTTP/2"


def rotating(path: str, extra: str = "") -> list[str]:
    return ["--enable-log-rotation", "--log-outputs=" + path, '--log-rotation-config-json={"maxsize": 1%s}' % extra]


def lines_of(directory: str, name: str) -> Iterator[dict]:
    """Returns the lines of all old files and of the newest one, in their order."""
    old = sorted(f for f in os.listdir(directory) if re.fullmatch(name + "-" + STAMP + r"\.log(\.gz)?", f))
    for file in old + [name + ".log"]:
        with (gzip.open if file.endswith(".gz") else open)(os.path.join(directory, file), "rt") as f:
            for line in f:
                check(line.endswith("\n"), "a line of %s is cut: %s" % (file, line))
                yield json.loads(line)


def loggers(node: Node) -> list[int]:
    return [pid for pid in children_of(node.pid) if title_of(pid).startswith("rusd: logger") and alive(pid)]


def reads_a_pipe(pid: int) -> bool:
    with contextlib.suppress(FileNotFoundError, PermissionError):        # its connection ends, and so does the process
        for descriptor in os.listdir("/proc/%d/fd" % pid):
            with open("/proc/%d/fdinfo/%s" % (pid, descriptor)) as f:
                flags = int(re.search(r"flags:\s+(\d+)", f.read()).group(1), 8)
            if os.readlink("/proc/%d/fd/%s" % (pid, descriptor)).startswith("pipe:") and flags & os.O_ACCMODE == os.O_RDONLY:
                return True
    return False


def visit(port: int, count: int) -> list[str]:
    """Opens this many connections, one after the other, that the server ends with a line in the log.  Returns their own addresses."""
    addresses = []
    for _ in range(count):
        with socket.create_connection(("127.0.0.1", port)) as s:
            addresses.append("127.0.0.1:%d" % s.getsockname()[1])
            s.sendall(NONSENSE)
            while s.recv(4096):
                pass
    return addresses


@pytest.mark.busy
@pytest.mark.dedicated
def test_rotated_under_load(program: str, directory: str) -> None:
    """Thousands of processes write lines, and loggers are killed meanwhile.  Each line must be in the files, once and whole."""
    flags = rotating(directory + "/rusd.log", ', "compress": true') + ["--log-level=debug"]
    with Node(program, flags) as node, concurrent.futures.ThreadPoolExecutor(8) as pool:
        visits = [pool.submit(visit, node.client, CONNECTIONS // 60) for _ in range(60)]
        for _ in range(5):
            # The time that 12 such connections take passes between two kills.
            last = wait_until(lambda: loggers(node), "there is a logger")[0]
            done = sum(v.done() for v in visits)
            wait_until(lambda done=done: sum(v.done() for v in visits) >= min(done + 8, 60), "visits end", 2 * PATIENCE)
            os.kill(last, signal.SIGKILL)
            wait_until(lambda last=last: [x for x in loggers(node) if x != last], "it comes back")
        expected = collections.Counter(address for v in visits for address in v.result())
        wait_until(lambda: glob.glob(directory + "/rusd-*.log.gz") and not glob.glob(directory + "/rusd-*[0-9].log"), "old files are compressed")
        node.stop()
        lines = list(lines_of(directory, "rusd"))
        found = collections.Counter(x["remote-addr"] for x in lines if x["msg"] == "closed a connection")
        check(sum(x.get("dropped-lines", 0) for x in lines) == 0, "lines were dropped")
        check(found == expected, "of %d lines %d are not there, %d too often" % (expected.total(), (expected - found).total(), (found - expected).total()))
        check(sum(x["msg"] == "logger exited: log lines are queued until it restarts" for x in lines) == 5, "nobody tells of the loggers that were killed")


def test_last_words(program: str, directory: str) -> None:
    """The last lines of a node must be written if it cannot start, if it ends, and if its postmaster is killed.  No logger may stay."""
    with Node(program, rotating(directory + "/rusd.log")) as node:
        second = Node(program, rotating(directory + "/second.log"), directory=node.directory, start=False)
        second.launch()
        check(second.wait() == 1, "a second node runs")
        wait_until(lambda: "another rusd is running on this data directory" in [x["msg"] for x in lines_of(directory, "second")], "it says why it does not")
        logger = loggers(node)[0]
        # A spare backend may not have run since its fork.
        wait_until(lambda: [pid for pid in children_of(node.pid) if reads_a_pipe(pid)] == [logger], "only the logger can read lines")
        node.process.kill()
        node.wait()
        wait_until(lambda: not alive(logger), "the logger ends")
        node.start()
        wait_until(lambda: "recovered the WAL" in [x["msg"] for x in lines_of(directory, "rusd")], "the log goes on")
        node.stop()
        last = list(lines_of(directory, "rusd"))[-1]
        check(last["msg"] == "received signal; shutting down" or last["process"] != "logger", "the last line is %s" % last)


def test_before_the_files(program: str, directory: str) -> None:
    """rusd makes the directory of the log.  If rusd is refused, the reason stands where the node was started."""
    path = directory + "/not/yet/there.log"
    with Node(program, rotating(path, ', "compress": 7'), start=False) as node:
        node.launch()
        check(node.wait() == 1 and node.logged("invalid log rotation config: compress"), "it says %s" % node.log())
        node.flags = ["--log-outputs=" + directory + "/nor/here.log"]
        node.launch()
        check(node.wait() == 1 and node.logged("failed to open a log output"), "it says %s" % node.log())
        node.flags = rotating(path)
        node.start()
        # The logger writes the line, perhaps a moment after the node has begun to serve.
        wait_until(lambda: "ready to serve client requests" in [x["msg"] for x in lines_of(directory + "/not/yet", "there")], "the log is there")


def holders(node: Node, path: str) -> list[str]:
    """The processes of the node that have this file open."""
    found = []
    for pid in [node.pid] + children_of(node.pid):
        for descriptor in glob.glob("/proc/%d/fd/*" % pid):
            try:
                if os.readlink(descriptor) == path:
                    found.append(title_of(pid))
            except OSError:
                pass
    return found


@pytest.mark.smoke
def test_moved_files(program: str, directory: str) -> None:
    """After SIGHUP each process writes into the new file, idle ones too, even if the file of --config-reload has a mistake."""
    log, moved, reload = [os.path.join(directory, name) for name in ("rusd.log", "moved", "reload")]
    open(reload, "w").close()
    with Node(program, ["--log-outputs=" + log, "--config-reload=" + reload]) as node, socket.create_connection(("127.0.0.1", node.client)) as idle:
        idle.sendall(b"P")
        wait_until(lambda: node.of_kind("backend"), "a backend that has nothing to do")
        for text, told in (("log-level=info\n", "configuration reloaded"), ("log-level=loud\n", "could not reload the configuration")):
            with open(reload, "w") as f:
                f.write(text)
            os.rename(log, moved)
            node.send(signal.SIGHUP)
            # The logger closes the old file before it creates the new one.
            wait_until(lambda: not holders(node, moved) and os.path.exists(log), "all have left it: %s" % told)
            wait_until(lambda told=told: told in [x["msg"] for x in lines_of(directory, "rusd")], "the new file says: %s" % told)
            assert [os.stat(path).st_mode & 0o777 & ~0o640 for path in (log, moved)] == [0, 0]


def test_strangers(program: str, directory: str) -> None:
    """If a client repeats a mistake again and again, the log tells it, counts the rest, and does not fill the disk."""
    count = 500
    cert, key = Authority(directory, "authority").issue("member", ip="127.0.0.1")
    with Node(program, ["--listen-client-urls=https://127.0.0.1:1", "--cert-file=" + cert, "--key-file=" + key], start=False) as node:
        port, = free_ports(1)
        node.flags[0] = "--listen-client-urls=https://127.0.0.1:%d,http://127.0.0.1:%d" % (port, node.client)
        node.start()
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            list(pool.map(lambda _: visit(port, 1), range(count)))

        def told() -> int:
            return sum(json.loads(x)["lines"] for x in node.log() if '"message":"rejected connection on client endpoint"' in x)

        def written() -> int:
            return sum('"msg":"rejected connection on client endpoint"' in x for x in node.log())
        wait_until(lambda: told() + written() == count, "each is written or counted: %d and %d of %d" % (written(), told(), count))
        check(100 <= written() < 120, "%d lines are written" % written())


def test_file_urls(program: str, directory: str) -> None:
    """As in zap, an absolute path is literal, and anything else is a URL."""
    outputs = {"file://%s/new/a%%20b": "new/a b", "FILE://localhost%s/c%%2541": "c%41", "file:%s/d": "d", "%s/e%%20": "e%20"}
    with Node(program, rotating(",".join(output % directory for output in outputs))):
        for name in outputs.values():
            wait_until(lambda name=name: os.path.getsize(os.path.join(directory, name)) > 0, "the log is in " + name)
