"""Runs rusdctl recover and the other commands that read keys from a store, a snapshot or an archive.

test/lib/keytools.py
"""
from __future__ import annotations

import base64
import contextlib
import json
import os
import pty
import random
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

from interceptor import Injected, Interceptor
from node import PATIENCE, Client, Node, missing, wait_until

USAGE, INTERRUPTED, IO = 128, 5, 6
JOBS = {b"jobs/%d" % i: b"secret %d" % i for i in range(9)}
IN_THREES = ["--apply", "--max-txn-ops=3"]

COMMAND = re.compile(r"^    ((?:\w+=\S* )*(?:rusdctl|mv) .*)$", re.M)
PLACEHOLDER = re.compile(r"=(FILE|DIR|ENDPOINTS)\b")
PREFIXES = [b"jobs/", b"-x/", b"it's $(touch pasted) `a` \"b\" *;/", b"new\nline\xff/"]


class Store:
    """A server, as a client and rusdctl see it."""

    def __init__(self, ctl, node):
        self.ctl, self.node, self.client = ctl, node, Client(node.endpoint, node.tls).connect()

    def revision(self):
        return self.client.range(b"x").header.revision

    def content(self):
        return {kv.key: kv.value for kv in self.client.range(b"\0", b"\0").kvs}

    def fill(self, pairs):
        for key, value in pairs.items():
            self.client.put(key, value)
        return "--to-revision=%d" % self.revision()

    def delete(self, key, end=b""):
        return self.client.call("KV/DeleteRange", self.client.message("DeleteRangeRequest", key=key, range_end=end))

    def put_leased(self, key, value):
        lease = self.client.call("Lease/LeaseGrant", self.client.message("LeaseGrantRequest", TTL=3600)).ID
        return self.client.call("KV/Put", self.client.message("PutRequest", key=key, value=value, lease=lease))

    def lose(self, pairs=JOBS):
        """Writes and deletes keys under jobs/.  Returns the arguments that recover them."""
        target = self.fill(pairs)
        self.delete(b"jobs/", b"jobs0")
        return ["jobs/", "--prefix", target]

    def run(self, *words, status=0, via=None, wrapper=()):
        done = subprocess.run([*wrapper, self.ctl, "--endpoints", via or self.node.endpoint, *map(str, words)],
                              capture_output=True, text=True, timeout=2 * PATIENCE)
        assert status in (None, done.returncode), done.stdout[-2000:] + done.stderr
        return done

    def recover(self, *words, **options):
        return json.loads(self.run("recover", "-w", "json", *words, **options).stdout)

    def refuses(self, text, *words, status=1, **options):
        revision = self.revision()
        assert text in self.run("recover", "--apply", *words, status=status, **options).stderr
        assert self.revision() == revision

    def compact(self):
        """Discards all history.  The put keeps a delete from being the compaction's own revision."""
        revision = self.client.put(b"compacted", b"").header.revision
        self.run("compaction", "--physical", revision)
        return revision

    def selected(self, prefix=b"jobs/"):
        return {key: value for key, value in self.content().items() if key.startswith(prefix)}

    def changes(self, *words):
        return [line.split("\t") for line in self.run("snapshot", "changes", *words, status=None).stdout.splitlines()]

    def await_archive(self, source):
        value = str(self.revision())
        self.client.put(b"archived", value.encode())
        wait_until(lambda: any(change[3] == value for change in self.changes(source, "--exact-key=archived")), "the archive catches up", every=0.3)


def actions(plan):
    return {base64.b64decode(item["key"]): item["action"] for item in plan["keys"]}


def failures(plan):
    return {base64.b64decode(item["key"]): item["reason"] for item in plan["result"]["failed"]}


def counts(plan):
    return {name: value for name, value in plan["result"].items() if type(value) is int and value}


def saved_sources():
    return sorted(Path(os.environ["TMPDIR"]).glob("rusd-recover*"))


def flipped(data):
    middle = len(data) // 2
    return data[:middle] + bytes([data[middle] ^ 1]) + data[middle + 1:]


@contextlib.contextmanager
def archiving(ctl, program, path, is_remote=False):
    """Yields a store that has made its first backup, and the option that names its archive."""
    if is_remote and not shutil.which("rclone"):
        missing("rclone")
    with Node(program, ["--archive-%s=%s" % ("remote" if is_remote else "dir", path), "--archive-timeout=1s", "--backup-interval=1h"]) as node:
        wait_until(lambda: list(path.rglob("[!.]*.db")), "the first backup")
        yield Store(ctl, node), "--archive%s=%s" % ("-remote" * is_remote, path)


def paste(ctl, command, typed=""):
    """Runs a command line in a shell, in a directory that must stay empty."""
    with tempfile.TemporaryDirectory() as directory:
        done = subprocess.run(["bash", "-c", command], cwd=directory, input=typed, capture_output=True, text=True, timeout=2 * PATIENCE,
                              env={**os.environ, "PATH": os.path.dirname(ctl) + ":" + os.environ["PATH"]})
        print("$ %s\n%s%s" % (command, done.stdout[-300:], done.stderr))
        assert not os.listdir(directory)
    return done


def follow(ctl, done, is_over, typed="", **known):
    """Pastes the first command of each output whose placeholders are known, or the last one of a preview.  Three must be enough, and none may return."""
    pasted = []
    while not is_over():
        offered = [PLACEHOLDER.sub(lambda found: "=%s" % known.get(found[1], found[1]), command) for command in COMMAND.findall(done.stderr)]
        usable = [command for command in offered if not PLACEHOLDER.search(command)][-1 if "This is a preview" in done.stdout else 0:]
        assert usable and usable[0] not in pasted and len(pasted) < 3, (pasted, done.stdout[-2000:] + done.stderr)
        pasted.append(usable[0])
        done = paste(ctl, usable[0], typed)
    return done, pasted


def fail_halfway(store, *words):
    """Runs a recovery whose second transaction is refused.  Returns the file that it leaves."""
    def refuse(number, forward):
        if number > 1:
            raise Injected("PERMISSION_DENIED")
        return forward()
    earlier = set(saved_sources())
    with Interceptor(store.client, forwards_all=True, Txn=refuse) as proxy:
        done = store.run("recover", *words, *IN_THREES, via=proxy.endpoint, status=1)
    saved, = set(saved_sources()) - earlier
    assert str(saved) in done.stdout and done.stderr.endswith("--resume=%s\n" % saved)
    return saved


def history(store, *words, **options):
    return json.loads(store.run("history", "-w", "json", *words, **options).stdout)


def revisions_in(result):
    return [item["revision"] for item in result["changes"]]


def add_backup(store, archive):
    """Returns the new backup, which has the same name as a scheduled one."""
    def save():
        index = store.client.call("Maintenance/Status", store.client.message("StatusRequest")).raftAppliedIndex
        store.run("snapshot", "save", store.node.directory + "/backup")
        return index == store.client.call("Maintenance/Status", store.client.message("StatusRequest")).raftAppliedIndex and index
    return Path(shutil.move(store.node.directory + "/backup", archive / ("%016x.db" % wait_until(save, "a backup between two points"))))


def command(store, *words):
    return [store.ctl, "--endpoints", store.node.endpoint, *words]


def on_terminal(argv):
    master, slave = pty.openpty()
    with open(master, "rb", 0) as screen, open(slave, "wb") as terminal:
        done = subprocess.run(argv, stdout=terminal, stderr=subprocess.PIPE, text=True, timeout=PATIENCE)
        terminal.write(b"<end>")
        terminal.flush()
        shown = b""
        while not shown.endswith(b"<end>"):
            shown += screen.read(4096)
    return done, shown.removesuffix(b"<end>")


def filled_store(ctl, node):
    store = Store(ctl, node)
    rng = random.Random(1)
    store.fill({b"key-%d" % i: rng.randbytes(50_000) + b"text " * 20_000 for i in range(10)})
    return store


def run(argv, data=None, status=0, **options):
    done = subprocess.run(argv, input=data, capture_output=True, timeout=PATIENCE, **options)
    assert done.returncode == status, done.stderr
    return done


def zstd(data, *words, status=0):
    return run([shutil.which("zstd") or missing("zstd"), "-c", *words], data, status).stdout


def saved(store, *words):
    done = run(command(store, "snapshot", "save", "--stdout", *words), env=dict(os.environ, TMPDIR="/nonexistent"))
    return done.stdout


def hash_of(ctl, *words, data=None):
    return json.loads(run([ctl, "hashkv", "-w", "json", *words], data).stdout)["hash"]
