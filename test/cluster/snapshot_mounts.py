"""Snapshots are saved wherever a file can be appended to, synced and renamed [ctl-16].

test/cluster/snapshot_mounts.py
"""
import contextlib
import os
import pathlib
import shutil
import subprocess
import sys

import pytest

from buckets import TOOLS
from keytools import IO, Store, command, filled_store, hash_of, run, saved, zstd
from node import Node, missing, wait_until
from volumes import tmpfs

pytestmark = pytest.mark.slow

MODES = ["off", "minimal", "writes", "full"]
# Another process, because the test's children would close the file, which ends its upload.
OTHER_SAVE = """import fcntl, sys
with open(sys.argv[1], "wb", buffering=0) as file:
    fcntl.flock(file, fcntl.LOCK_EX)
    file.write(b"begun")
    print(flush=True)
    sys.stdin.read()
    file.write(b", ended")
"""


@contextlib.contextmanager
def mounted_bucket(bucket, top, *options, rclone="rclone"):
    if os.geteuid() != 0 or not os.access("/dev/fuse", os.R_OK | os.W_OK):
        pytest.skip("a FUSE mount needs root and /dev/fuse")
    rclone, _ = (shutil.which(tool) or missing(tool) for tool in (rclone, "fusermount3"))
    place = top / "mount"
    place.mkdir()
    with subprocess.Popen([rclone, "mount", bucket, place, "--config=/dev/null", "--cache-dir", top / "cache", "--vfs-write-back=1s", *options]) as process:
        try:
            wait_until(lambda: place.is_mount() or process.poll() is not None, "the mount")
            assert place.is_mount()
            yield place
        finally:
            subprocess.run(["umount", "-l", place], check=False)
            process.kill()


@pytest.fixture
def store(ctl, node):
    return filled_store(ctl, node)


@pytest.fixture
def bucket(tmp_path):
    (tmp_path / "bucket").mkdir()
    return tmp_path / "bucket"


def content(directory):
    """Uploads come and go meanwhile."""
    with contextlib.suppress(FileNotFoundError):
        return {file.name: file.read_bytes() for file in directory.iterdir()}


@pytest.mark.parametrize("words", [[], ["--compress"]], ids=["plain", "compressed"])
@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize("rclone", ["rclone", TOOLS + "rclone"], ids=["system", "recent"])
def test_save(store, ctl, program, bucket, tmp_path, rclone, mode, words):
    def save(source):
        revision = source.client.put(b"night", b"").header.revision
        run(command(source, "snapshot", "save", *words, place / "db"), env=dict(os.environ, TMPDIR="/nonexistent"))
        data = (place / "db").read_bytes()
        assert (zstd(data, "-d") if words else data) == saved(source)
        return revision, data

    (bucket / "db.part").write_bytes(bytes(3 << 20))
    with mounted_bucket(bucket, tmp_path, "--vfs-cache-mode", mode, rclone=rclone) as place, Node(program) as empty:
        # The second save replaces a file that may still wait for its upload, and the third one a file that is in the bucket.
        save(store)
        for _ in range(2):
            revision, later = save(store)
            wait_until(lambda later=later: content(bucket) == {"db": later}, "the upload")
        assert hash_of(ctl, place / "db") == hash_of(ctl, bucket / "db")
        expected = {"db.revision-%d" % revision: later, "db": save(Store(ctl, empty))[1]}
        wait_until(lambda: content(bucket) == expected, "the later snapshot is kept")

        with subprocess.Popen([sys.executable, "-c", OTHER_SAVE, place / "db.part"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as other:
            other.stdout.readline()
            assert b"in progress" in run(command(store, "snapshot", "save", *words, place / "db"), status=1).stderr
        wait_until(lambda: content(bucket) == {**expected, "db.part": b"begun, ended"}, "the other save is undisturbed")


@pytest.mark.parametrize("mode", MODES)
def test_stopped_member(store, ctl, node, bucket, tmp_path, mode):
    expected = hash_of(ctl, "/dev/stdin", data=saved(store))
    node.stop()
    with mounted_bucket(bucket, tmp_path, "--vfs-cache-mode", mode) as place:
        commands = {"plain": "snapshot save", "packed": "snapshot save --compress"}
        # salvage also reads and rewrites temporary files there.
        if mode != "off":
            commands["salvaged"] = "salvage"
        for name, words in commands.items():
            run([ctl, *words.split(), "--data-dir", node.data, place / name])
            assert hash_of(ctl, place / name) == expected
        files = {name: (place / name).read_bytes() for name in commands}
        wait_until(lambda: content(bucket) == files, "the uploads")


@pytest.mark.parametrize("rclone", ["rclone", TOOLS + "rclone"], ids=["system", "recent"])
def test_salvage_without_a_cache(store, ctl, node, bucket, tmp_path, rclone):
    node.stop()
    with mounted_bucket(bucket, tmp_path, rclone=rclone) as place:
        assert b"only sequential writes" in run([ctl, "salvage", "--data-dir", node.data, place / "db"], status=IO).stderr
        assert not any(file.stat().st_size for file in place.iterdir())
    assert not any(content(bucket).values())


def test_failed_upload_replaces_nothing(store, tmp_path):
    with tmpfs(2) as small, mounted_bucket(small, tmp_path) as place:
        run(command(store, "snapshot", "save", place / "db"))
        before = content(pathlib.Path(small))
        run(command(store, "snapshot", "save", place / "db"), status=IO)
        assert content(pathlib.Path(small)) == before


def test_direct_io(store, ctl, bucket, tmp_path):
    with mounted_bucket(bucket, tmp_path, "--direct-io", rclone=TOOLS + "rclone") as place:
        for _ in range(2):
            run(command(store, "snapshot", "save", place / "db"))
        assert hash_of(ctl, place / "db") == hash_of(ctl, bucket / "db")


def test_write_only_directory(store, bucket):
    bucket.chmod(0o300)
    unprivileged = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"] if os.geteuid() == 0 else []
    run([*unprivileged, "ls", bucket], status=2)
    run([*unprivileged, *command(store, "snapshot", "save", bucket / "db")])
    bucket.chmod(0o700)
    assert content(bucket) == {"db": saved(store)}
