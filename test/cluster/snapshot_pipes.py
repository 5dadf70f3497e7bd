"""Snapshots through pipes and with compression: round trips, every reader, and every way to fail [ctl-16].

test/cluster/snapshot_pipes.py
"""
import concurrent.futures
import contextlib
import gzip
import hashlib
import io
import json
import lzma
import os
import pty
import random
import shutil
import signal
import socket
import subprocess
import tarfile
import zipfile

import grpc
import pytest

from keytools import INTERRUPTED, IO, USAGE, Store, add_backup, command, filled_store, hash_of, on_terminal, run, saved, zstd
from node import PATIENCE, Node
from restorers import FAST, begin_archiving
from volumes import tmpfs

pytestmark = pytest.mark.slow


@pytest.fixture
def store(ctl, node):
    return filled_store(ctl, node)


def test_round_trip(store, ctl, tmp_path):
    live = json.loads(store.run("endpoint", "hashkv", "-w", "json").stdout)[0]["HashKV"]["hash"]
    for i, words in enumerate(([], ["--compress"])):
        with subprocess.Popen(command(store, "snapshot", "save", "--stdout", *words), stdout=subprocess.PIPE) as saving:
            run([ctl, "snapshot", "restore", "/dev/stdin", "--data-dir", tmp_path / "new" / str(i)], stdin=saving.stdout)
        assert saving.returncode == 0 and hash_of(ctl, "--data-dir", tmp_path / "new" / str(i)) == live
    for name, words in (("-", []), ("packed", ["--compress"])):
        assert run(command(store, "snapshot", "save", name, *words), cwd=tmp_path).stdout.startswith(b"Snapshot saved at")
    plain, packed = (tmp_path / "-").read_bytes(), (tmp_path / "packed").read_bytes()
    assert len(packed) < len(plain) / 2 and plain == saved(store) == zstd(packed, "-d") == zstd(saved(store, "--compress"), "-d")
    run([ctl, "snapshot", "status", "-"], cwd=tmp_path)
    stopped = [ctl, "snapshot", "save", "--data-dir", tmp_path / "new" / "0"]
    with open("/dev/full", "wb") as full:
        done = subprocess.run([*stopped, "--stdout"], stdout=full, stderr=subprocess.PIPE, timeout=PATIENCE)
    assert (done.returncode, done.stderr) == (IO, b"Error: standard output: No space left on device\n")
    run([*stopped, "--compress", tmp_path / "export"])
    assert hash_of(ctl, tmp_path / "export") == hash_of(ctl, "/dev/stdin", data=run([*stopped, "--stdout"]).stdout) == live


def test_etcd_restores_the_decompressed_file(store, etcd, etcdctl, tmp_path):
    """Before etcd 3.5, etcdctl has the commands of etcdutl."""
    (tmp_path / "db").write_bytes(zstd(saved(store, "--compress"), "-d"))
    utility = shutil.which(os.path.join(os.path.dirname(etcd), "etcdutl")) or etcdctl
    run([utility, "snapshot", "restore", tmp_path / "db", "--data-dir", tmp_path / "data"])
    with Node(etcd, directory=str(tmp_path)) as node:
        restored = Store(store.ctl, node)
        assert restored.content() == store.content()
        assert hash_of(store.ctl, "/dev/stdin", data=saved(restored, "--compress")) == hash_of(store.ctl, tmp_path / "db")


def test_every_reader(ctl, program, tmp_path):
    archive, file = tmp_path / "archive", tmp_path / "file"
    archive.mkdir()
    with Node(program, FAST) as node:
        begin_archiving(node, archive)
        store = Store(ctl, node)
        store.fill({b"a": b"1", b"b": b"2"})
        store.delete(b"b")
        plain = add_backup(store, archive).read_bytes()
        store.delete(b"a")
        store.await_archive("--archive=%s" % archive)
        forms = [plain, zstd(plain), gzip.compress(plain), zstd(plain[:999]) + zstd(plain[999:]), gzip.compress(plain[:999]) + gzip.compress(plain[999:])]
        readers = ["snapshot status FILE", "hashkv FILE", "history --all --snapshot FILE", "recover a --snapshot FILE",
                   "recover b --deleted-after-revision=1 --snapshot FILE", "snapshot changes FILE --archive=ARCHIVE --exact-key=a",
                   "history a --snapshot FILE --archive=ARCHIVE", "recover archived --snapshot FILE --archive=ARCHIVE",
                   "snapshot restore FILE --archive=ARCHIVE --initial-cluster-token=new --data-dir=restored"]
        for reader in readers:
            outputs = set()
            for form in forms:
                file.write_bytes(form)
                for path, data in ((str(file), None), ("/dev/stdin", form)):
                    words = reader.replace("FILE", path).replace("ARCHIVE", str(archive)).split()
                    output = run(command(store, *words), data, cwd=tmp_path).stdout
                    outputs.add(hash_of(ctl, "--data-dir", tmp_path / "restored") if "restore" in words else output.replace(path.encode(), b""))
                    shutil.rmtree(tmp_path / "restored", ignore_errors=True)
            assert len(outputs) == 1 and all(outputs), reader


def test_gzip_with_padding(store, ctl):
    plain = saved(store)
    packed, expected = gzip.compress(plain, 1), hash_of(ctl, "/dev/stdin", data=plain)
    for padding in (bytes(1), bytes(200_000)):
        assert hash_of(ctl, "/dev/stdin", data=packed + padding) == expected
        for bad in (packed + padding + b"x", packed + padding + packed, packed[:-9] + padding):
            assert b"the gzip stream is" in run([ctl, "hashkv", "/dev/stdin"], bad, status=1).stderr


def test_other_pipes(store, ctl, tmp_path):
    packed = saved(store, "--compress")
    expected = hash_of(ctl, "/dev/stdin", data=packed)
    os.mkfifo(tmp_path / "fifo")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        pool.submit((tmp_path / "fifo").write_bytes, packed)
        assert hash_of(ctl, tmp_path / "fifo") == expected
    ours, theirs = socket.socketpair()
    theirs.setblocking(False)
    with ours, theirs, subprocess.Popen([ctl, "hashkv", "-w", "json", "/dev/stdin"], stdin=theirs, stdout=subprocess.PIPE) as process:
        ours.sendall(packed)
        ours.shutdown(socket.SHUT_WR)
        assert json.load(process.stdout)["hash"] == expected


@pytest.mark.node(flags=["--bcrypt-cost=4"])
@pytest.mark.parametrize("words", ["recover key-1 --snapshot /dev/stdin --apply", "put key-1"], ids=["recover", "put"])
def test_input_is_no_password(store, tmp_path, words):
    value = store.content()[b"key-1"]
    (tmp_path / "input").write_bytes(saved(store) if "recover" in words else value)
    (tmp_path / "password").write_text("sesame\n")
    for setup in ("user add root:sesame", "auth enable"):
        store.run(*setup.split())
    store.client.log_in("root", "sesame")
    argv = command(store, "--user=root", *words.split())
    for options in ([], ["--password-file=/dev/stdin"]):
        with open(tmp_path / "input", "rb") as file:
            assert b"standard input carries" in run(argv + options, stdin=file, start_new_session=True, status=USAGE).stderr and file.tell() == 0

    piped = ["sh", "-c", 'cat "$0" | "$@"', tmp_path / "input", *argv]
    store.delete(b"key-1")
    advised = run(piped, start_new_session=True, status=USAGE).stderr.decode().split()[-1]
    run([*piped, advised.replace("FILE", str(tmp_path / "password"))], start_new_session=True)
    assert store.content()[b"key-1"] == value

    store.delete(b"key-1")
    master, terminal = pty.openpty()
    with open(master, "wb", buffering=0) as keyboard, open(terminal, "rb"):
        keyboard.write(b"sesame\n")
        run(["setsid", "--wait", "--ctty", *piped], stdin=terminal)
    assert store.content()[b"key-1"] == value


def test_bad_streams(store, ctl, tmp_path, seed):
    rng, plain = random.Random(seed), saved(store)
    target = tmp_path / "target"
    target.mkdir()
    bad = [b"", b"not a snapshot", plain[:-32], zstd(zstd(plain)), zstd(plain[:-40] + b"x" + plain[-39:])]
    for form in (plain, zstd(plain), gzip.compress(plain)):
        at = rng.randrange(len(form) // 4, len(form) * 3 // 4)
        bad += [form[:-1], form[:rng.randrange(len(form))], form + b"trailing", form[:at] + rng.randbytes(16) + form[at + 16:]]
    for data in bad:
        errors = run([ctl, "snapshot", "restore", "/dev/stdin", "--data-dir", target / "d"], data, status=1).stderr
        assert b"/dev/stdin" in errors and b"/proc" not in errors and not os.listdir(target)
    assert b"zstd stream is truncated" in run([ctl, "snapshot", "status", "/dev/stdin"], zstd(plain)[:-1], status=1).stderr


def packed_forms(plain):
    """In some of the tar files, a meta page lies where a database with another page size has its second one."""
    for before in range(9):
        with tarfile.open(fileobj=(tar := io.BytesIO()), mode="w", format=tarfile.GNU_FORMAT) as archive:
            for name, data in [("empty", b"")] * before + [("db", plain)]:
                member = tarfile.TarInfo(name)
                member.size = len(data)
                archive.addfile(member, io.BytesIO(data))
        yield tar.getvalue()
    with zipfile.ZipFile(zipped := io.BytesIO(), "w") as archive:
        archive.writestr("db", plain)
    yield from (zipped.getvalue(), lzma.compress(plain, preset=0), b"short")
    # The second one has the length of a database with a digest.
    yield from (gzip.compress(tar.getvalue(), 1), random.Random(1).randbytes(len(plain)))


def test_other_formats(store, tmp_path):
    file, forms = tmp_path / "file", list(packed_forms(saved(store)))
    (tmp_path / "archive").mkdir()
    readers = ["snapshot restore FILE --data-dir=d", "snapshot restore FILE --data-dir=d --skip-hash-check", "hashkv FILE", "history --all --snapshot FILE",
               "recover a --snapshot FILE", "snapshot changes FILE --archive=archive"]
    for reader, form in [("snapshot status FILE", form) for form in forms] + [(reader, form) for reader in readers for form in forms[-2:]]:
        file.write_bytes(form)
        for path, data in (("file", None), ("/dev/stdin", form)):
            errors = run(command(store, *reader.replace("FILE", path).split()), data, cwd=tmp_path, status=1).stderr.decode()
            assert path + ": not an etcd database" in errors and "zstd or gzip; unpack a zip, tar, xz or encrypted file first" in errors
    assert not (tmp_path / "d").exists()


@pytest.mark.parametrize("source", ["yes", "yes | zstd", "yes | gzip"])
def test_endless_wrong_stream(ctl, source):
    with tmpfs(4) as place:
        errors = run(["sh", "-c", source + ' | "$@"', "sh", ctl, "snapshot", "restore", "/dev/stdin", "--data-dir", place + "/d"], status=1).stderr
        assert b"not an etcd database" in errors and not os.listdir(place)


def test_advice_for_a_large_window(store, ctl, tmp_path):
    plain = saved(store)
    (tmp_path / "db.zst").write_bytes(packed := zstd(plain, "--long=31"))
    advised = run([ctl, "hashkv", tmp_path / "db.zst"], status=1).stderr.decode().split("`")[1]
    run(["sh", "-c", advised + " db.zst"], cwd=tmp_path)
    assert (tmp_path / "db").read_bytes() == run(["sh", "-c", advised], packed).stdout == plain
    assert b"could not read the revision" in run(command(store, "snapshot", "save", tmp_path / "db.zst"), status=IO).stderr
    assert (tmp_path / "db.zst").read_bytes() == packed


def test_full_disk(store, ctl):
    store.fill({b"zeros-%d" % i: bytes(1 << 20) for i in range(16)})
    plain = saved(store)
    with tmpfs(4) as place:
        for data in (zstd(plain), gzip.compress(plain, 1)):
            errors = run([ctl, "snapshot", "restore", "/dev/stdin", "--data-dir", place + "/d"], data, status=IO).stderr
            assert b"No space left" in errors and place.encode() in errors and not os.listdir(place)
        for _ in range(2):
            run(command(store, "snapshot", "save", "--compress", place + "/db"), env=dict(os.environ, TMPDIR=place))
        before = open(place + "/db", "rb").read()
        store.fill({b"more-%d" % i: os.urandom(1 << 20) for i in range(4)})
        assert b"No space left" in run(command(store, "snapshot", "save", "--compress", place + "/db"), status=IO).stderr
        assert os.listdir(place) == ["db"] and open(place + "/db", "rb").read() == before


@contextlib.contextmanager
def server_that_sends(store, blobs, fails):
    def snapshot(_request, context):
        yield from (store.client.message("SnapshotResponse", blob=blob).SerializeToString() for blob in blobs)
        if fails:
            context.abort(grpc.StatusCode.UNAVAILABLE, "stopped")
    server = grpc.server(concurrent.futures.ThreadPoolExecutor(2))
    server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("etcdserverpb.Maintenance", {"Snapshot": grpc.unary_stream_rpc_method_handler(snapshot)})])
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    try:
        yield [store.ctl, "--endpoints", "127.0.0.1:%d" % port, "snapshot", "save"]
    finally:
        server.stop(None).wait()


def test_failed_save_is_never_complete(store, ctl, tmp_path):
    plain = saved(store)
    database, digest = plain[:-32], plain[-32:]
    assert hashlib.sha256(database).digest() == digest
    with server_that_sends(store, [plain[:1], b"", plain[1:70], plain[70:-50], plain[-50:-7], plain[-7:]], False) as save:
        assert run([*save, "--stdout"]).stdout == plain
    for blobs, fails in (([database, bytes(32)], False), ([database], False), ([], False), ([database], True), ([database, digest], True)):
        with server_that_sends(store, blobs, fails) as save:
            run([ctl, "snapshot", "status", "/dev/stdin"], run([*save, "--stdout"], status=INTERRUPTED).stdout, status=1)
            frame = run([*save, "--stdout", "--compress"], status=INTERRUPTED).stdout
            if blobs:
                zstd(frame, "-d", status=1)
            (tmp_path / "db").write_bytes(plain)
            for words in ([], ["--compress"]):
                run([*save, *words, tmp_path / "db"], status=INTERRUPTED)
                assert (tmp_path / "db").read_bytes() == plain and not (tmp_path / "db.part").exists()


@pytest.mark.parametrize("event, status", [("closed pipe", IO), ("signal", -signal.SIGTERM), ("timeout", INTERRUPTED)])
def test_reader_that_stops(store, event, status):
    words = ["--command-timeout=3s"] if event == "timeout" else []
    with subprocess.Popen(command(store, "snapshot", "save", "--stdout", "--compress", *words), stdout=subprocess.PIPE, bufsize=0) as process:
        process.stdout.read(1)
        if event == "closed pipe":
            process.stdout.close()
        elif event == "signal":
            process.terminate()
        assert process.wait(PATIENCE) == status


def test_killed_restore_leaves_nothing(store, ctl, tmp_path):
    (tmp_path / "target").mkdir()
    with subprocess.Popen([ctl, "snapshot", "restore", "/dev/stdin", "--data-dir", tmp_path / "target" / "d"], stdin=subprocess.PIPE) as process:
        process.stdin.write(saved(store)[:-1])
        process.stdin.flush()
        process.kill()
    assert not os.listdir(tmp_path / "target")


def test_refused_outputs(store, tmp_path):
    done, shown = on_terminal(command(store, "snapshot", "save", "--stdout"))
    assert done.returncode == USAGE and "terminal" in done.stderr and shown == b""
    run(command(store, "snapshot", "save", "--stdout", tmp_path / "db"), status=USAGE)
    run(["sh", "-c", '"$@" >&-', "sh", *command(store, "snapshot", "save", "--stdout")], status=IO)


def test_later_compressed_snapshot_is_kept(store, ctl, program, tmp_path):
    """The file is long enough that its revision is read in several passes."""
    store.fill({b"zeros-%d" % i: bytes(1 << 20) for i in range(16)})
    revision = store.client.put(b"last", b"").header.revision
    store.run("snapshot", "save", "--compress", tmp_path / "db")
    later = (tmp_path / "db").read_bytes()
    with Node(program) as empty:
        for words in ([], ["--compress"]):
            (tmp_path / "db").write_bytes(later)
            Store(ctl, empty).run("snapshot", "save", *words, tmp_path / "db")
            (kept,) = tmp_path.glob("db.revision-*")
            assert kept.name == "db.revision-%d" % revision and kept.read_bytes() == later
            kept.unlink()
    for broken in (later[:-1], later[:len(later) // 2], zstd(later, "-d")[:-9000], b"", b"text"):
        (tmp_path / "db").write_bytes(broken)
        store.run("snapshot", "save", "--compress", tmp_path / "db")
        assert not list(tmp_path.glob("db.*"))


def test_recover_tells_pipes_apart(ctl, node):
    """A run that fails keeps its source values, which a run with another snapshot must not use."""
    store, snapshots = Store(ctl, node), []
    for value in (b"old", b"new"):
        store.client.put(b"key", value)
        snapshots.append(saved(store, "--compress"))
    store.delete(b"key")
    for words in ("user add root:pw", "user grant-role root root", "user add reader:pw", "role add r", "user grant-role reader r",
                  "role grant-permission r read key", "auth enable"):
        store.run(*words.split())
    recover = command(store, "recover", "key", "--snapshot=/dev/stdin", "--apply")
    run([*recover, "--user=reader:pw"], snapshots[0], status=1)
    assert any("recover" in name for name in os.listdir(os.environ["TMPDIR"]))
    run([*recover, "--user=root:pw"], snapshots[1])
    assert store.run("--user=root:pw", "get", "key", "--print-value-only").stdout == "new\n"
