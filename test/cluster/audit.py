"""The audit log holds each acknowledged change exactly once, whoever is killed, or tells how many lines are missing.

test/cluster/audit.py
"""
from __future__ import annotations

import base64
import collections
import contextlib
import json
import os
import random
import signal
import subprocess
import tempfile
import threading
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from node import PATIENCE, Client, Node, alive, check, error_of, wait_until
from tiers import amounts
from volumes import tmpfs

pytestmark = pytest.mark.slow

WRITERS = 6
DISK_MIB = 2
REFUSALS = 1000                 # more than the pipe to the audit logger has room for
NAMES = ["<script>alert(1)</script>", '"', "=cmd()", "مفتاح", "a,b\n{}", "\\u0000"]
SECRET = "never-to-be-told"
PADDING = "/" + 400 * "x"       # so that files are soon full


def flags(directory: str, *more: str) -> list[str]:
    return ["--audit-log=%s/audit.log" % directory, "--log-level=warn", *more]


def lines_of(directory: str) -> Iterator[dict[str, Any]]:
    """Returns the lines of all old files and of the newest one, in their order."""
    for file in sorted(x for x in os.listdir(directory) if x.startswith("audit-")) + ["audit.log"]:
        with open(os.path.join(directory, file), encoding="utf-8") as f:
            for line in f:
                check(line.endswith("\n"), "a line of %s is cut: %s" % (file, line))
                yield json.loads(line)


def puts_of(lines: list[dict[str, Any]]) -> collections.Counter[str]:
    return collections.Counter(x["key"] for x in lines if x["operation"] == "put" and x.get("result") == "OK")


class Writer(threading.Thread):
    """Puts one new key after the other, and notes which puts were acknowledged.  An error costs it its connection."""

    def __init__(self, number: int, node: Node) -> None:
        super().__init__(daemon=True)
        self.number, self.node, self.over = number, node, threading.Event()
        self.acknowledged: list[str] = []
        self.refused: collections.Counter[str] = collections.Counter()

    def run(self) -> None:
        client = Client(self.node.endpoint)
        for i in range(1 << 30):
            if self.over.is_set():
                break
            key = "key/%d/%d%s" % (self.number, i, PADDING)
            error = error_of(client.put, key.encode(), SECRET.encode(), timeout=10)
            if error is None:
                self.acknowledged.append(key)
                continue
            self.refused[error[1]] += 1
            client.close()
            client = Client(self.node.endpoint)
        client.close()


def write_while(node: Node, act: Callable[[list[Writer]], None]) -> list[Writer]:
    """Puts without pause while act() runs."""
    writers = [Writer(i, node) for i in range(WRITERS)]
    for writer in writers:
        writer.start()
    try:
        act(writers)
    finally:
        for writer in writers:
            writer.over.set()
        for writer in writers:
            writer.join()
    return writers


def count(writers: list[Writer]) -> int:
    return sum(len(writer.acknowledged) for writer in writers)


def check_puts(lines: list[dict[str, Any]], writers: list[Writer]) -> None:
    """Each acknowledged put has one line, and no other put has more than one."""
    found = puts_of(lines)
    missing = [key for writer in writers for key in writer.acknowledged if found[key] == 0]
    double = [key for key, times in found.items() if times > 1]
    check(not missing and not double, "of %d puts %d have no line, %d have several: %s" % (count(writers), len(missing), len(double), (missing + double)[:5]))


@pytest.mark.parametrize("kills", amounts("KILLS", slow=24))
@pytest.mark.busy
def test_killed(program: str, kills: int, seed: int) -> None:
    """Processes of all kinds are killed while files are rotated.  All lines are there."""
    chooser = random.Random(seed)
    with tempfile.TemporaryDirectory(prefix="rusd-audit.") as directory, \
            Node(program, flags(directory, '--audit-log-rotation-config-json={"maxsize": 1}')) as node:
        def kill(writers: list[Writer]) -> None:
            for i in range(kills):
                done = count(writers)
                wait_until(lambda done=done: count(writers) >= done + 200, "puts go on", 2 * PATIENCE)
                kind = ["audit", "backend", "audit", "applier", "backend", "postmaster"][i % 6]
                if kind == "postmaster":
                    # The pipe would vanish with the postmaster if no logger had it.
                    wait_until(lambda: node.of_kind("audit"), "the logger has restarted")
                    family = node.processes()
                    node.process.kill()
                    node.wait()
                    wait_until(lambda family=family: not any(alive(pid) for pid in family), "all processes end")
                    node.start()
                else:
                    found = node.victims(kind)
                    if found:
                        with contextlib.suppress(ProcessLookupError):       # a backend whose client has just gone
                            os.kill(chooser.choice(found), signal.SIGKILL)
        writers = write_while(node, kill)
        node.stop()
        lines = list(lines_of(directory))
        check_puts(lines, writers)
        check(len(os.listdir(directory)) > 1, "no file was rotated")
        begins = [x for x in lines if x["operation"].startswith("begin of the log")]
        sudden = [x for x in begins if "lines may be missing" in x["operation"]]
        check(len(begins) == len(sudden) + 1 == kills // 6 + 1, "%d begins, %d of them after a sudden end" % (len(begins), len(sudden)))
        check(lines[-1]["operation"] == "end of the log", "the last line is %s" % lines[-1])
        for connection in {(x["remote"], x["connection"]) for x in lines if "connection" in x}:
            numbers = [x["line"] for x in lines if (x.get("remote"), x.get("connection")) == connection]
            check(numbers == list(range(1, len(numbers) + 1)), "lines of a connection are numbered %s" % numbers)
        print("# %d puts, %d files" % (count(writers), len(os.listdir(directory))))


@pytest.fixture
def place():
    with tmpfs(DISK_MIB) as path:
        yield path


def fill_disk(program: str, place: str, on_failure: str, act: Callable[[Node, list[Writer]], None]) -> tuple[list[Writer], list[dict[str, Any]]]:
    """Puts while the disk of the audit log is full, and after it has room again."""
    with Node(program, flags(place, "--audit-log-on-failure=" + on_failure)) as node:
        foreign = os.path.join(place, "foreign")

        def scene(writers: list[Writer]) -> None:
            wait_until(lambda: count(writers) > 500, "puts go on")
            with open(foreign, "wb", buffering=0) as f:
                while error_of_write(f) is None:
                    pass
            wait_until(lambda: node.logged("could not write the audit log"), "the log tells it", 2 * PATIENCE)
            act(node, writers)
            os.unlink(foreign)
            wait_until(lambda: node.logged("audit log is writable again"), "the log tells that too", 2 * PATIENCE)
            done = count(writers)
            wait_until(lambda: count(writers) > done + 500, "puts go on", 2 * PATIENCE)
        writers = write_while(node, scene)
        node.stop()
        return writers, list(lines_of(place))


def error_of_write(file: Any) -> OSError | None:
    try:
        file.write(bytes(4096))
    except OSError as error:
        return error
    return None


@pytest.mark.busy
def test_continued(program: str, place: str) -> None:
    """Requests go on, and the file tells how many lines it lacks."""
    def go_on(_: Node, writers: list[Writer]) -> None:
        done = count(writers)
        wait_until(lambda: count(writers) > done + 500, "puts go on", 2 * PATIENCE)
    writers, lines = fill_disk(program, place, "continue", go_on)
    found, lost = puts_of(lines), sum(x.get("lost-lines", 0) for x in lines)
    check(max(found.values()) == 1, "a put has several lines")
    check(lost > 0 and found.total() + lost == count(writers), "%d puts, %d lines, %d told as lost" % (count(writers), found.total(), lost))


@pytest.mark.busy
def test_refused(program: str, place: str) -> None:
    """No request goes on without its line.  Others do."""
    def wait(node: Node, writers: list[Writer]) -> None:
        wait_until(lambda: any("the audit log cannot be written" in text for w in writers for text in w.refused), "puts are refused", 2 * PATIENCE)
        client = Client(node.endpoint)
        known = next(writer.acknowledged[0] for writer in writers if writer.acknowledged)
        check(client.range(known.encode()).count == 1, "a read needs no line")
        m = client.message
        send, answers = client.duplex("Watch/Watch")
        send(m("WatchRequest", create_request=m("WatchCreateRequest", key=b"watched")))
        check(next(answers).created, "a watch needs no line")
        errors = {error_of(client.put, b"refused", b"") for _ in range(REFUSALS)}
        check(len(errors) == 1 and "the audit log cannot be written" in str(errors), "each put gets this error: %s" % errors)
        send(m("WatchRequest", progress_request=m("WatchProgressRequest")))
        check(next(answers).watch_id == -1, "the watch has outlived them")
        client.close()
    writers, lines = fill_disk(program, place, "refuse", wait)
    check_puts(lines, writers)
    check(sum(x.get("lost-lines", 0) for x in lines) == 0, "lines are told as lost")


@pytest.mark.busy
def test_rotated(program: str, place: str) -> None:
    """The disk has room for two full files.  The oldest one goes in time, so no request is refused."""
    with Node(program, flags(place, "--audit-log-on-failure=refuse", '--audit-log-rotation-config-json={"maxsize": 1, "maxbackups": 1}')) as node:
        writers = write_while(node, lambda writers: wait_until(lambda: count(writers) > 8000, "puts go on", 2 * PATIENCE))
        check(not any(writer.refused for writer in writers), "refused: %s" % [writer.refused for writer in writers])
        node.stop()
    check(len(os.listdir(place)) == 2, "there are %s" % os.listdir(place))


def test_cut(program: str) -> None:
    """After a power failure the file ends in the middle of a line, is empty, or is missing.  The next start says that lines may be missing."""
    with tempfile.TemporaryDirectory(prefix="rusd-audit.") as directory, Node(program, flags(directory)) as node:
        path = os.path.join(directory, "audit.log")

        def begin() -> str | None:
            with open(path, encoding="utf-8") as file:
                last = (file.read().splitlines() or [""])[-1]
            return json.loads(last)["operation"] if "begin of the log" in last else None
        for is_empty in (False, True):
            node.stop()
            os.truncate(path, 0 if is_empty else os.path.getsize(path) - 10)
            node.start()
            check("lines may be missing" in wait_until(begin, "a line of the start"), "empty: %s" % is_empty)
        node.stop()
        node.start()
        check(wait_until(begin, "a line of the start") == "begin of the log", "after a clean end")
        # The full file has its new name already, and the next one did not reach the disk.
        node.stop()
        os.rename(path, os.path.join(directory, "audit-2026-01-02T03-04-05.678.log"))
        node.start()
        check("lines may be missing" in wait_until(begin, "a line of the start"), "the file is missing")


def test_started_twice(program: str) -> None:
    """A second start on the same directory fails.  It leaves the audit log of the first node alone."""
    with tempfile.TemporaryDirectory(prefix="rusd-audit.") as directory, Node(program, flags(directory)) as node:
        before = wait_until(lambda: list(lines_of(directory)), "the first line")
        again = subprocess.run(node.argv(), capture_output=True, text=True, timeout=PATIENCE)
        check(again.returncode != 0 and "another rusd is running" in again.stderr, again.stderr)
        check(list(lines_of(directory)) == before, "the second start has written: %s" % list(lines_of(directory)))


@pytest.mark.smoke
def test_told(program: str) -> None:
    """Each kind of request, names of any letters, and nothing secret."""
    with tempfile.TemporaryDirectory(prefix="rusd-audit.") as directory, Node(program, flags(directory, "--audit-log-kinds=read,write,auth,admin")) as node:
        client = Client(node.endpoint)
        m = client.message
        for name in NAMES:
            client.put(name.encode(), SECRET.encode())
            client.call("Auth/UserAdd", m("AuthUserAddRequest", name=name, password=SECRET))
        client.put(b"\xff\x00", SECRET.encode())
        client.range(b"\x00", b"\x00")
        ops = [m("RequestOp", request_put=m("PutRequest", key=b"txn/%d" % i, value=SECRET.encode())) for i in range(3)]
        client.call("KV/Txn", m("TxnRequest", success=ops[:2] + [m("RequestOp", request_delete_range=m("DeleteRangeRequest", key=b'"'))], failure=ops[2:]))
        error = error_of(client.put, b"", b"")
        client.call("Auth/UserAdd", m("AuthUserAddRequest", name="root", password=SECRET))
        client.call("Auth/RoleAdd", m("AuthRoleAddRequest", name="root"))
        client.call("Auth/UserGrantRole", m("AuthUserGrantRoleRequest", user="root", role="root"))
        client.call("Auth/AuthEnable", m("AuthEnableRequest"))
        client.log_in(NAMES[0], SECRET)
        denied = error_of(client.put, b"forbidden", SECRET.encode())
        token = client.metadata[0][1]
        client.close()
        node.stop()
        lines = list(lines_of(directory))
        with open(directory + "/audit.log", encoding="utf-8") as f:
            text = f.read()
    check(error is not None and denied is not None, "both puts fail")
    check(SECRET not in text and token not in text, "a value, a password or a token is in the log")
    by = {(x["operation"], x.get("key", x.get("name", x.get("key-base64")))): x for x in lines}
    for name in NAMES:
        check(("put", name) in by and ("auth", name) in by, "%r is not told: %s" % (name, sorted(map(str, by))))
    check(("put", base64.b64encode(b"\xff\x00").decode()) in by, "a key that is no text")
    check(by["read", "AA=="]["keys"] == len(NAMES) + 1, "what a read has found: %s" % by["read", "AA=="])
    check(("put", "txn/0") in by and ("put", "txn/1") in by and ("put", "txn/2") not in by, "the branch that was taken")
    check(by["delete", '"']["keys"] == 1 and by["delete", '"']["request"] == by["put", "txn/0"]["request"], "operations of one transaction")
    check(by["put", "forbidden"]["result"] == "PermissionDenied" and by["put", "forbidden"]["user"] == NAMES[0], "who was refused: %s" % by["put", "forbidden"])
    check([x["name"] for x in lines if x.get("method") == "/etcdserverpb.Auth/Authenticate"] == NAMES[:1], "who has logged in")
    check([x["role"] for x in lines if x.get("method") == "/etcdserverpb.Auth/UserGrantRole"] == ["root"], "which role was given")


def test_chosen(program: str) -> None:
    """Only some keys, users and kinds are told."""
    with tempfile.TemporaryDirectory(prefix="rusd-audit.") as directory, \
            Node(program, flags(directory, "--audit-log-kinds=read", "--audit-log-prefixes=b/,d")) as node:
        client = Client(node.endpoint)
        client.put(b"b/1", b"")
        for key, end in ((b"a", b""), (b"b/1", b""), (b"a", b"b"), (b"a", b"b/"), (b"a", b"b/1"), (b"b0", b"c"), (b"d1", b"\0"), (b"e", b"\0"), (b"c", b"\0")):
            client.range(key, end)
        client.close()
        node.stop()
        found = [(x["key"], x.get("range-end", x.get("range-end-base64", ""))) for x in lines_of(directory) if x["operation"] == "read"]
    check(found == [("b/1", ""), ("a", "b/1"), ("d1", "AA=="), ("c", "AA==")], "told are %s" % found)
