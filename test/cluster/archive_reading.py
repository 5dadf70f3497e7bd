"""Reading an archive: both storages and layouts, exact targets, rehearsals, broken transfers and small volumes.

The test with MinIO is in tier long, and reads STORE_MIB=2048, MEMORY_MIB=512 and RCLONE=rclone.

test/cluster/archive_reading.py
"""
from __future__ import annotations

import contextlib
import hashlib
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Iterator

import pytest

import restorers
from group import Group, Grouped
from node import SLOW_DISK, SLOW_WRITES, Client, Node, children_of, free_ports, missing, noise, wait_until
from reconfiguration import history_of
from restorers import ARCHIVING, FAST, MIB, archive_up_to_now, begin_archiving, compact, ctl, fill, number, put
from volumes import loop_mounted, tmpfs

top = restorers.top


@pytest.fixture
def source(program: str, top: pathlib.Path) -> Iterator[Node]:
    """Its archive has a backup, and then the revisions 2 and 3."""
    with Node(program, FAST) as node:
        begin_archiving(node, top / "flat")
        put(node, b"first", b"1")
        put(node, b"second", b"2")
        archive_up_to_now(node, str(top / "flat"))
        yield node


def nested_copy(top: pathlib.Path) -> pathlib.Path:
    shutil.copytree(top / "flat", top / "nested" / ("%08d-%016x-%016x" % (1, 1, 1)), ignore=shutil.ignore_patterns(".*"))
    return top / "nested"


@pytest.mark.slow
def test_all_commands_read_all_archives(source: Node, top: pathlib.Path) -> None:
    source.stop()
    for path in top / "flat", nested_copy(top):
        for flag in "--archive", "--archive-remote":
            archive, name = "%s=%s" % (flag, path), path.name + flag
            assert "3\tPUT\tsecond" in ctl(source, "snapshot", "changes", archive)
            assert "without loss: revision 3" in ctl(source, "salvage", "--data-dir", source.data, archive, name + ".db")
            restore = ["snapshot", "restore", archive, "--data-dir", name]
            for target in "--to-revision=4", "--to-time=2200-01-01T00:00:00Z":
                assert re.search(r"archive ends .* 3 \(2.*Z\): drop the target", ctl(source, *restore, target, fails=True))
                assert not os.path.exists(os.path.join(source.directory, name))
            assert number(ctl(source, *restore, "--to-revision=2"), '"revision') == 2
            said = ctl(source, "snapshot", "rehearse", archive, "--command-timeout=100ms")
            assert "not compared with the cluster" in said and "the WAL after it restore" in said


@pytest.mark.slow
def test_meanings_of_key(source: Node, top: pathlib.Path) -> None:
    def changes(line: str) -> subprocess.CompletedProcess[str]:
        line = line.replace("rusdctl", source.program + "ctl").replace("changes", "snapshot changes --archive=flat")
        return subprocess.run(["env", *line.split()], cwd=top, capture_output=True, text=True)

    for shell in ("rusdctl", "rusdctl --cert c.pem --key k.pem", "rusdctl --key=k.pem --cert=c.pem", "ETCDCTL_CERT=c.pem rusdctl --key k.pem",
                  "ETCDCTL_KEY=k.pem rusdctl --cert c.pem", "ETCDCTL_CERT=c.pem ETCDCTL_KEY=k.pem rusdctl", "RUSDCTL_CERT=c.pem RUSDCTL_KEY=k.pem rusdctl",
                  "RUSDCTL_CERT=a.pem RUSDCTL_KEY=b.pem rusdctl --cert c.pem --key k.pem"):
        for options, keys in ("", ["first", "second"]), ("--exact-key first", ["first"]), ("--prefix s", ["second"]):
            done = changes("%s changes %s" % (shell, options))
            assert done.returncode == 0 and re.findall(r"PUT\t(\w+)", done.stdout) == keys and "Warning" not in done.stderr, done
        done = changes(shell + " changes --key first")
        assert done.returncode != 0 and not done.stdout and re.search("--exact-key|ETCDCTL_KEY", done.stderr), done
    assert changes("rusdctl --cert a.pem --key b.pem changes --cert c.pem --key k.pem").stdout.count("PUT") == 2
    for options in "--key a --prefix a", "--exact-key a --prefix a", "--key a --exact-key a":
        assert changes("rusdctl changes " + options).returncode == 128


@pytest.mark.slow
def test_rehearsal_compares_with_the_cluster(source: Node, top: pathlib.Path) -> None:
    stale = nested_copy(top)
    live, old = (["snapshot", "rehearse", "--command-timeout=1m", "--archive=%s" % path] for path in (top / "flat", stale))
    with contextlib.closing(Client(source.endpoint)) as client:
        compact(client, 2)
        assert "match the cluster" in ctl(source, *old, "--to-revision=3")
        ctl(source, *old, "--to-revision=4", fails=True)
        assert not list(stale.glob("rehears*"))
        client.put(b"first", b"3")
        assert re.search('match the cluster.*"revision": 4', ctl(source, *live))
        wait_until(lambda: source.metrics()["rusd_archive_revision"] == 4, "the member reports the revision as archived")
        assert "ends at revision 3, but the cluster had revision 4" in ctl(source, *old, "--archive-wait=0s", fails=True)
        assert list(stale.glob("rehearsal-failed-*"))
        compact(client, 4)
        assert "not compared" in ctl(source, *old, "--to-revision=3")
        assert "differ" not in ctl(source, *live)
    assert "not compared" in ctl(source, *old, "--cacert=missing")


def rehearse(node: Node, archive: pathlib.Path, *options: str, **variables: str) -> tuple[str, str]:
    """Returns the outcome and the messages.  The node's endpoint is exported, unless an option names one."""
    for marker in archive.glob("rehears*"):
        marker.unlink()
    if "--endpoints" not in options:
        variables.setdefault("ETCDCTL_ENDPOINTS", node.endpoint)
    done = subprocess.run([node.program + "ctl", "snapshot", "rehearse", "--archive", archive, *options], env=os.environ | variables,
                          stdin=subprocess.DEVNULL, capture_output=True, text=True)
    print(done.stderr)
    outcomes = {(0, "rehearsed"): "passed", (1, "rehearsal-failed"): "failed", (1,): "incomplete"}
    return outcomes[(done.returncode, *(marker.name.rpartition("-")[0] for marker in archive.glob("rehears*")))], done.stderr


def restart(node: Node, *flags: str) -> None:
    node.stop()
    node.flags = [flag for flag in node.flags if not flag.startswith(("--archive-", "--backup-"))] + list(flags)
    node.start()


@pytest.mark.slow
def test_rehearsal_with_another_cluster(program: str, source: Node, top: pathlib.Path) -> None:
    def is_no_evidence(other: Node, kind: str) -> None:
        for options, expected in ([], "passed"), (["--endpoints", other.endpoint], "incomplete"):
            outcome, said = rehearse(other, archive, *options)
            assert outcome == expected and "endpoints belong to " + kind in said

    archive = nested_copy(top)
    with Node(program) as other:
        for _ in range(5):
            put(other, b"other", b"1")
        is_no_evidence(other, "cluster")
        assert "match the cluster" in rehearse(source, archive, ETCDCTL_ENDPOINTS=other.endpoint + "," + source.endpoint)[1]
        ctl(other, "user", "add", "root:secret")
        ctl(other, "auth", "enable")
        for user in "", "root", "root:wrong", "root:secret":
            assert rehearse(other, archive, ETCDCTL_USER=user)[0] == "passed"

    # The same addresses give the same cluster ID.
    source.stop()
    with Node(program, ports=[source.client, source.peer]) as twin:
        wait_until(lambda: history_of(twin), "a history ID")
        is_no_evidence(twin, "history")


@pytest.mark.slow
def test_rehearsal_after_a_rollback(source: Node, top: pathlib.Path) -> None:
    source.stop()
    shutil.copytree(source.data, top / "copy", symlinks=True)
    source.start()
    put(source, b"third", b"abandoned")
    archive_up_to_now(source, str(top / "flat"))
    source.stop()
    archive = nested_copy(top)
    shutil.rmtree(source.data)
    shutil.move(top / "copy", source.data)
    restart(source)
    for text in "cluster is only at 3", "keys differ":
        outcome, said = rehearse(source, archive)
        assert outcome == "failed" and text in said
        put(source, b"third", b"other")


@pytest.mark.slow
def test_rehearsal_before_a_write_is_due(program: str, top: pathlib.Path) -> None:
    archive = top / "bucket"
    archive.mkdir()
    with Node(program, ["--archive-remote=%s" % archive, "--archive-timeout=1h", "--backup-interval=6h"]) as node:
        wait_until(lambda: list(archive.glob("*/*.db")), "a backup", SLOW_DISK)
        put(node, b"recent", b"1")
        for options, expected in ([], "passed"), (["--endpoints", node.endpoint], "passed"), (["--archive-wait=1s"], "incomplete"):
            outcome, said = rehearse(node, archive, *options)
            assert outcome == expected and "had revision 2" in said and ("match the cluster" in said) == (outcome == "passed")

        def is_waiting(pid: int) -> bool:
            caught = re.search(r"SigCgt:\s*(\w+)", pathlib.Path("/proc/%d/status" % pid).read_text())[1]
            return bool(int(caught, 16) >> signal.SIGTERM - 1 & 1)
        with subprocess.Popen([program + "ctl", "--endpoints", node.endpoint, "snapshot", "rehearse", "--archive", archive, "--archive-wait=2h"]) as job:
            try:
                wait_until(lambda: any(map(is_waiting, children_of(job.pid))), "the rehearsal waits")
            finally:
                job.terminate()
        assert job.returncode == 1 and not list(archive.glob("rehears*"))


@pytest.mark.slow
@pytest.mark.parametrize("flags, wait", [([], "0s"), (["--archive-command=true", "--archive-timeout=1s"], "31s")], ids=["no-archiving", "command-copies-nothing"])
def test_rehearsal_of_an_abandoned_archive(source: Node, top: pathlib.Path, flags: list[str], wait: str) -> None:
    restart(source, *flags)
    put(source, b"third", b"3")
    outcome, said = rehearse(source, nested_copy(top), "--archive-wait=" + wait)
    assert outcome == "failed" and "revision 4 is overdue" in said


@pytest.mark.slow
def test_changed_password(source: Node, top: pathlib.Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def use(password: str) -> None:
        monkeypatch.setenv("RCLONE_CONFIG_SAFE_PASSWORD", subprocess.check_output(["rclone", "obscure", password], text=True).strip())

    def upload() -> None:
        subprocess.run(["rclone", "copy", "--ignore-existing", "--exclude=.*", top / "flat", "safe:"], check=True)

    for name, value in ("TYPE", "crypt"), ("REMOTE", top / "bucket"), ("FILENAME_ENCRYPTION", "off"):
        monkeypatch.setenv("RCLONE_CONFIG_SAFE_" + name, str(value))
    restore = ["snapshot", "restore", "--archive-remote=safe:", "--data-dir=new"]
    use("old-password")
    upload()
    use("new-password")
    assert "file is unreadable" in ctl(source, *restore, fails=True)
    index = number(ctl(source, "endpoint", "status", "-w", "json"), "raftAppliedIndex")
    ctl(source, "snapshot", "save", "%s/%016x.db" % (top / "flat", index))
    put(source, b"third", b"3")
    archive_up_to_now(source, str(top / "flat"))
    upload()
    said = ctl(source, *restore)
    assert number(said, '"revision') == 4 and "Downloaded %016x.db " % index in said
    said = ctl(source, "snapshot", "changes", "--archive-remote=safe:")
    assert "PUT\tthird" in said and re.search("Warning: .* unreadable", said)


@pytest.mark.slow
def test_broken_transfers_resume(program: str, top: pathlib.Path) -> None:
    flaky = top / "flaky"
    flaky.write_text('#!/bin/sh\ncase $1 in copy) exit 1;; cat) rclone "$@" | head -c 300000; exit 1;; esac\nexec rclone "$@"\n')
    flaky.chmod(0o755)
    with Node(program, FAST) as node:
        put(node, b"backup", noise(MIB))
        begin_archiving(node, top / "flat")
        put(node, b"part", noise(MIB))
        assert "match the cluster" in ctl(node, "snapshot", "rehearse", "--archive-remote=%s" % (top / "flat"), "--rclone-program=%s" % flaky)


def compressible(size: int, seed: int) -> bytes:
    return (b'{"state":"%08d"}' % seed) * (size // 20)


@pytest.mark.slow
@pytest.mark.busy
@pytest.mark.parametrize("volume, before, after", [
    pytest.param(100, (200, 10**9, 65536, compressible), (1, 16, 65536), id="backup"),
    pytest.param(100, (1, 16, 65536), (160, 16, 65536), id="wal"),
    pytest.param(200, (128, 10**9, 1024), (24, 10**9, 1024), id="store")])
def test_small_volume(program: str, top: pathlib.Path, volume: int, before: tuple, after: tuple) -> None:
    """The volume cannot hold the backup, the WAL, or two copies of the store."""
    with tmpfs(volume) as path, Node(program, FAST) as node:
        fill(node, *before)
        begin_archiving(node, top / "flat")
        fill(node, *after)
        archive_up_to_now(node, str(top / "flat"))
        with contextlib.closing(Client(node.endpoint)) as client:
            expected = client.hash(timeout=SLOW_DISK).hash
        node.stop()
        subprocess.run([node.program + "ctl", "snapshot", "restore", "--archive-remote", top / "flat", "--data-dir", path + "/new"],
                       env={**os.environ, "TMPDIR": path}, check=True, timeout=SLOW_DISK)
        ctl(node, "verify", "--data-dir", path + "/new")
        assert number(ctl(node, "hashkv", "--data-dir", path + "/new", "-w", "json"), '"hash') == expected


@pytest.fixture
def bucket(top: pathlib.Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    port, = free_ports(1)
    for name, value in dict(MINIO_ROOT_USER="example", MINIO_ROOT_PASSWORD="example-secret", MINIO_UPDATE="off", MINIO_BROWSER="off",
                            RCLONE_S3_ACCESS_KEY_ID="example", RCLONE_S3_SECRET_ACCESS_KEY="example-secret", RCLONE_S3_PROVIDER="Minio",
                            RCLONE_S3_ENDPOINT="http://127.0.0.1:%d" % port, AWS_EC2_METADATA_DISABLED="true", HOME=str(top)).items():
        monkeypatch.setenv(name, value)

    def is_created() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0 and subprocess.run(["rclone", "mkdir", ":s3:bucket"]).returncode == 0

    with subprocess.Popen([shutil.which("minio") or missing("minio"), "server", "--quiet", "--address=127.0.0.1:%d" % port, top / "minio"]) as server:
        try:
            wait_until(is_created, "MinIO has a bucket", every=0.2)
            yield ":s3:bucket/store"
        finally:
            server.kill()


def keys_digest(node: Node) -> str:
    """HashKV would change with the revision bump.  Each request counts its whole range, so the ranges are small."""
    digest = hashlib.sha1()
    with contextlib.closing(Client(node.endpoint)) as client:
        for first in range(256):
            key = bytes([first])
            while kvs := client.range(key, bytes([(first + 1) % 256]), SLOW_DISK, limit=500).kvs:
                digest.update(b"".join(kv.SerializeToString() for kv in kvs))
                key = kvs[-1].key + b"\0"
    return digest.hexdigest()


def restore_in_cgroup(node: Grouped, volume: str) -> str:
    began, memory, disk = time.monotonic(), 0, 0

    def is_serving() -> bool:
        nonlocal memory, disk
        memory, disk = max(memory, node.group.unreclaimable()[0]), max(disk, shutil.disk_usage(volume).used)
        assert node.process.poll() is None and not node.logged("could not restore") and node.group.oom_kills() == 0
        return node.logged("restored the archive") and node.healthy()

    node.launch()
    wait_until(is_serving, "the member has restored itself", 3000, every=0.2)
    return "%d s, peaks of %d MiB unreclaimable memory and %d MiB on the volume" % (time.monotonic() - began, memory // MIB, disk // MIB)


@pytest.mark.long
@pytest.mark.busy
@pytest.mark.plain
@pytest.mark.timeout(7200)
def test_large_restore_from_s3(program: str, top: pathlib.Path, bucket: str) -> None:
    """The volume has 1.5 times the size of the store, and the WAL after the backup exceeds it.  RCLONE may name several programs."""
    mib, flat = int(os.environ.get("STORE_MIB", 2048)), top / "flat"
    volume_mib = max(mib * 3 // 2, 300)
    flags = [SLOW_WRITES, "--initial-cluster-token=large", "--quota-backend-bytes=%d" % (4 * volume_mib * MIB)]
    with Group("restore") as group, loop_mounted("ext4", volume_mib) as volume:
        if group.path is None:
            pytest.skip("no cgroup can be created here")
        group.limit(int(os.environ.get("MEMORY_MIB", 512)) * MIB)
        with Node(program, flags + FAST) as node:
            fill(node, mib, 10**9, 7800)
            backup = top / "backup"
            ctl(node, "snapshot", "save", str(backup))
            index = number(ctl(node, "endpoint", "status", "-w", "json"), "raftAppliedIndex")
            # The command drops the backups that would shorten the replay.
            node.stop()
            node.flags += ["--archive-timeout=1s", "--archive-command=name=%%f; case $name in *.part) cp %%p %s/.next && mv %s/.next %s/${name#*_};; esac" % (flat, flat, flat)]
            node.start()
            fill(node, volume_mib + 16, mib * 32, 7800)
            archive_up_to_now(node, str(flat))
            expected, size = keys_digest(node), number(ctl(node, "endpoint", "status", "-w", "json"), "dbSizeInUse")
        wal = sum(path.stat().st_size for path in flat.glob("*.part") if int(path.name[17:33], 16) > index)
        print("# store %d MiB, backup %d MiB, WAL %d MiB, volume %d MiB" % (size // MIB, backup.stat().st_size // MIB, wal // MIB, volume_mib))
        assert wal > volume_mib * MIB
        backup.rename(flat / ("%016x.db" % index))
        history = "%08d-%s-%016x" % (1, hashlib.sha256(b"large").hexdigest()[:16], 1)
        subprocess.run(["rclone", "move", "--ignore-checksum", "--s3-disable-checksum", flat, bucket + "/" + history], check=True)
        flags += ["--initial-cluster-state=auto", "--archive-remote=" + bucket, "--restore-from-archive", *ARCHIVING]
        for rclone in os.environ.get("RCLONE", "rclone").split():
            with Grouped(group, program, [*flags, "--rclone-program=" + rclone], start=False) as node:
                node.data = volume + "/data"
                print("# %s: %s" % (rclone, restore_in_cgroup(node, volume)))
                assert keys_digest(node) == expected and group.oom_kills() == 0
            shutil.rmtree(volume + "/data", ignore_errors=True)
            subprocess.run(["rclone", "delete", "--exclude=/%s/**" % history, bucket], check=True)
