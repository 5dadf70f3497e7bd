"""Compressed values: members with different settings, backups and restores of a full store, and a corrupt frame.

test/cluster/compressed.py
"""
import contextlib
import itertools
import os
import pathlib
import re
import subprocess

import pytest

from cluster import Cluster
from node import PATIENCE, SLOW_DISK, Client, Node, check, error_of, noise, wait_until
from page_edits import CORRUPT, PAGE, overwrite, reseal

pytestmark = pytest.mark.smoke

QUOTA = 2 << 20
VALUE, GREATER = 3, 1
VALUE_CORRUPT = 'rusd_condition{condition="value-corrupt"}'


def connect(node):
    return contextlib.closing(Client(node.endpoint))


def text(number, length):
    """About 25% of it remains after compression."""
    return b"%08d" % number + noise(length // 4, number) + b"." * (length - length // 4 - 8)


def in_use(client):
    return client.call("Maintenance/Status", client.message("StatusRequest")).dbSizeInUse


def ctl(node, *words):
    return subprocess.run([node.program + "ctl", "--endpoints", node.endpoint, *words], capture_output=True, text=True, timeout=SLOW_DISK)


def test_mixed_members(server):
    with Cluster(server, 3, flags=["--feature-gates=InitialCorruptCheck=true"]) as cluster:
        compressing, *plain = cluster.members.values()
        plain[0].flags.append("--value-compression=false")
        plain[1].flags.append("--quota-mode=etcd")
        cluster.start()
        values = {b"k%03d" % n: text(1000 - n, 5000) for n in range(100)} | {b"large": (text(0, 10000) * 30)}
        with connect(compressing) as client:
            for key, value in values.items():
                client.put(key, value[::-1])
                revision = client.put(key, value).header.revision
            kept = client.message("TxnRequest", compare=[{"key": b"large", "target": VALUE, "value": values[b"large"]},
                                                         {"key": b"k", "range_end": b"l", "target": VALUE, "result": GREATER, "value": b"000009"}],
                                  success=[{"request_put": {"key": b"large", "ignore_value": True, "prev_kv": True}}])
            check(client.call("KV/Txn", kept).responses[0].response_put.prev_kv.value == values[b"large"], "prev_kv is wrong")

        def check_member(member):
            with connect(member) as client:
                found = client.range(b"k", b"m", sort_order=1, sort_target=4).kvs
                check([kv.value for kv in found] == sorted(values.values()), "%s returns other values" % member.name)
                check(client.range(b"large", revision=revision - 1).kvs[0].value == values[b"large"][::-1], "an old version is wrong")
                return in_use(client)
        small, *large = map(check_member, cluster.members.values())
        check(small < min(large) / 2, "%d bytes with compression, %s without" % (small, large))
        cluster.hashes_agree()

        # Its start compares its hash with the others'.
        compressing.stop()
        compressing.flags.append("--quota-mode=etcd")
        cluster.start([compressing])
        check(check_member(compressing) < min(large) / 2, "the values are no longer compressed")
        cluster.hashes_agree()


def test_full_store_restores_into_its_quota(server):
    flags = ["--quota-backend-bytes=%d" % QUOTA]
    with Node(server, flags) as old, Node(server, flags, start=False) as new, connect(old) as client:
        numbers = itertools.count()
        while in_use(client) < QUOTA * 0.93:
            puts = [{"request_put": {"key": b"k%06d" % (n * 7919 % 100003), "value": text(n, 4000)}} for n in itertools.islice(numbers, 20)]
            client.call("KV/Txn", client.message("TxnRequest", success=puts))
        backup = new.directory + "/backup"
        saved = ctl(old, "snapshot", "save", backup)
        check(saved.returncode == 0 and saved.stderr == "", "a successful save is not silent: %s" % saved.stderr)
        master, terminal = os.openpty()
        with open(master) as screen, open(terminal, "w") as stderr:
            subprocess.run(saved.args, stderr=stderr, check=True)
            print("\nend", file=stderr, flush=True)
            shown = "".join(iter(screen.readline, "end\n"))
        needed = int(re.search(r"--quota-backend-bytes above (\d+)", shown).group(1))
        check(2 * QUOTA < needed == os.path.getsize(backup) - 32, "%d bytes: %s" % (os.path.getsize(backup), shown))
        restored = ctl(new, "snapshot", "restore", backup, "--data-dir", new.data, "--initial-advertise-peer-urls", "http://127.0.0.1:%d" % new.peer)
        check(restored.returncode == 0, restored.stderr)
        new.start()
        with connect(new) as other:
            check(in_use(other) <= in_use(client), "%d bytes became %d" % (in_use(client), in_use(other)))
            check(other.hash().hash == client.hash().hash, "the hashes differ")
            other.put(b"new", text(0, 4000))


def test_corrupt_frame_in_a_valid_page(server):
    """This is what a fault in memory leaves, before the page gets its checksum."""
    value = text(1, 2000)
    with Node(server) as node:
        with connect(node) as client:
            client.put(b"victim", value)
            client.put(b"intact", text(2, 2000))
        node.stop()
        check(ctl(node, "verify", "--data-dir", node.data).returncode == 0, "intact values are reported")
        (path,) = pathlib.Path(node.stored).glob("data.*")
        for found in re.finditer(re.escape(value[100:120]), path.read_bytes()):
            overwrite(path, found.start())
            reseal(path, found.start() // PAGE)
        verified = ctl(node, "verify", "--data-dir", node.data)
        check(verified.returncode == CORRUPT and "invalid cell" in verified.stdout, verified.stdout + verified.stderr)
        node.start()
        with connect(node) as client:
            for error in error_of(client.range, b"victim"), error_of(client.hash):
                check(error is not None and error[0] == "DATA_LOSS", "expected DATA_LOSS, got %s" % (error,))
            check(client.range(b"victim", keys_only=True).count == 1, "a read without the value decodes it")
            check(client.range(b"intact").kvs[0].value == text(2, 2000), "an intact value is unreadable")
            wait_until(lambda: node.metrics()[VALUE_CORRUPT] == 1, "the condition is raised")
            errors = client.call("Maintenance/Status", client.message("StatusRequest")).errors
            check(len(errors) == 1 and "a stored value is corrupt" in errors[0], "the Status errors are %s" % errors)
            node.tells("a compressed value is corrupt", "the server log does not explain the condition")
            check(node.healthy(PATIENCE), "a backend's report has made the member unready")


def test_backup_larger_than_the_archive_backlog(server):
    """The quota no longer bounds a backup.  One that exceeds --archive-keep-size must outlast a failed copy."""
    with Node(server, start=False) as node:
        place = pathlib.Path(node.directory, "archive")
        place.mkdir()
        # Every part succeeds, as does the first backup, and a large one at the third attempt.
        command = "case %f in *.db) test $(wc -c <%p) -lt 67108864 && exit; mkdir {0}/first || mkdir {0}/second || exec cp %p {0}/%f; false;; esac".format(place)
        node.flags = ["--quota-backend-bytes=16MiB", "--archive-command=" + command, "--archive-timeout=1s", "--archive-keep-size=64MiB"]
        node.start()
        with connect(node) as client:
            for n in range(65):
                client.put(b"k%d" % n, bytes(1 << 20))
        wait_until(lambda: node.metrics()['rusd_archive_files_total{result="archived"}'] > 0, "a part is copied", SLOW_DISK, every=0.1)
        node.stop()
        node.flags.append("--backup-interval=1s")
        node.start()
        wait_until(lambda: any(path.stat().st_size > 64 << 20 for path in place.glob("*.db")), "the backup is copied", SLOW_DISK, every=0.1)
        check(not node.logged("discarding a file"), "a file was discarded")
