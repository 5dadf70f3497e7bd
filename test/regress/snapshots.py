"""Files and directories of etcd's are restored: what rusd then tells is what etcd told of the same.

snapshots/NAME.db.gz is a file that the etcd of that version has saved, and NAME-killed.tar.xz the directory of one that was killed, with a
part of its data in its log alone.  The .txt beside each is what was recorded (snapshots/README).

test/regress/snapshots.py
"""
from __future__ import annotations

import fcntl
import gzip
import hashlib
import itertools
import os
import re
import shutil
import signal
import subprocess
import tarfile
import tempfile
from typing import List

import pytest

from cluster import STEADY_MS
from content import ENVIRONMENT, ROOT, compare, questions, run, told
from node import PATIENCE, Client, Node, check, error_of, free_ports, missing, noise, wait_until
from record_snapshots import FORMS, KEPT
from skips import KEEP_REVISION, last_skip

pytestmark = pytest.mark.quick

VERSIONS = ("etcd-3.4", "etcd-3.5", "etcd-3.6", "etcd-3.7")


class Place:
    """A folder with a file of etcd's, and restores of it."""

    def __init__(self, server: str, ctl: str, name: str) -> None:
        self.server, self.ctl, self.name = server, ctl, name
        self.folder = tempfile.mkdtemp(prefix="rusd-test.")
        self.file = self.path("saved.db")
        with gzip.open(os.path.join(KEPT, name + ".db.gz")) as packed, open(self.file, "wb") as out:
            out.write(packed.read())

    def expected(self, kind: str = "") -> List[str]:
        with open(os.path.join(KEPT, self.name + kind + ".txt"), encoding="utf-8") as file:
            return file.read().splitlines()

    def path(self, name: str) -> str:
        return os.path.join(self.folder, name)

    def restore(self, *words: str, file: str = "") -> subprocess.CompletedProcess:
        return run(self.ctl, "snapshot", "restore", file or self.file, *words)

    def node(self, *words: str, name: str = "member", ports: "List[int] | None" = None, cluster: str = "", start: bool = True) -> Node:
        """A member that begins with the file, and by default with its revision, as after a migration."""
        ports = ports or free_ports(2)
        peer = "http://127.0.0.1:%d" % ports[1]
        folder = self.path(name)
        done = self.restore("--data-dir", os.path.join(folder, "data"), "--name", name, "--initial-advertise-peer-urls", peer,
                            "--initial-cluster", cluster or "%s=%s" % (name, peer), *(words or [KEEP_REVISION]))
        check(done.returncode == 0, "restored: %s" % done.stderr)
        check(os.path.isdir(os.path.join(folder, "data", "member", "snap")), "scripts for etcd see that there is data")
        return Node(self.server, ["--name", name], directory=folder, ports=ports, start=start)


@pytest.fixture
def version():
    return VERSIONS[-1]


@pytest.fixture
def place(server, ctl, version):
    return Place(server, ctl, version)


@pytest.fixture
def etcdutl():
    """Before etcd 3.5, etcdctl did what etcdutl does."""
    names = [os.environ["ETCDUTL"]] if os.environ.get("ETCDUTL") else ["etcdutl", os.environ.get("ETCDCTL") or "etcdctl"]
    return next(filter(None, map(shutil.which, names)), None) or missing("etcdutl or etcdctl")


@pytest.mark.parametrize("version", VERSIONS)
def test_as_etcd(place: Place) -> None:
    """History, leases, users, alarms: all that etcd tells; and then it goes on."""
    found = [told(place.ctl, "snapshot", "status", place.file, "-w", form).strip() for form in FORMS]
    with place.node() as node:
        found += questions(place.ctl, node)
        compare(found, place.expected())
        told(place.ctl, "--endpoints", node.endpoint, *ROOT, "alarm", "disarm")
        newest = int(re.search(r"^revision (\d+)$", "\n".join(found), re.M).group(1))
        told(place.ctl, "--endpoints", node.endpoint, "--user", "ann:hers", "put", "k", "after")
        fields = told(place.ctl, "--endpoints", node.endpoint, "--user", "ann:hers", "get", "k", "-w", "fields")
        check('"ModRevision" : %d' % (newest + 1) in fields, "revisions go on: " + fields)
        node.stop(signal.SIGKILL)
        node.start()
        check("after" in told(place.ctl, "--endpoints", node.endpoint, *ROOT, "get", "k"), "it is there after a crash")


def inspected(ctl: str, folder: str) -> List[str]:
    """The values that inspect prints, each after its label."""
    labels, values = zip(*(re.split("  +", line) for line in told(ctl, "inspect", "--data-dir", folder).splitlines()))
    check(labels == ("PROGRAM", "VERSION", "CLUSTER ID", "MEMBER ID", "REVISION", "SIZE", "APPLIED INDEX", "LAST INDEX", "IN USE"), labels)
    return list(values)


def saved(place: Place) -> str:
    """The file, restored and saved by rusd."""
    file = place.path("again.db")
    with place.node(name="saving") as node:
        done = run(place.ctl, "--endpoints", node.endpoint, *ROOT, "snapshot", "save", file)
        check(done.returncode == 0, "saved: " + done.stderr)
    return file


def as_before(place: Place, node: Node) -> None:
    """All that etcd told of the first file, hashes too."""
    expected = place.expected()
    begin = next(at for at, line in enumerate(expected) if line.startswith("revision "))
    compare(list(questions(place.ctl, node)), expected[begin:])


def digest(folder: str) -> str:
    """Of all files below it, with their names."""
    sums = hashlib.sha256()
    for path, folders, files in os.walk(folder):
        folders.sort()
        for name in sorted(files):
            with open(os.path.join(path, name), "rb") as file:
                sums.update(name.encode() + hashlib.sha256(file.read()).digest())
    return sums.hexdigest()


@pytest.mark.parametrize("version", VERSIONS)
def test_killed_member(place: Place) -> None:
    """What stood in the log alone is there too, as etcd told when it had started again; and the old directory is as it was."""
    old, ports = place.path("old"), free_ports(2)
    with tarfile.open(os.path.join(KEPT, place.name + "-killed.tar.xz")) as archive:
        archive.extractall(old)
    before, folder = digest(old), place.path("new")
    facts = inspected(place.ctl, old)
    check([facts[0], facts[-1]] == ["etcd", "false"] and int(facts[7]) > int(facts[6]), "%s" % facts)
    done = run(place.ctl, "import", "--from-data-dir", old, "--data-dir", os.path.join(folder, "data"),
               "--initial-advertise-peer-urls", "http://127.0.0.1:%d" % ports[1])
    check(done.returncode == 0, "imported: " + done.stderr)
    hashed = told(place.ctl, "hashkv", "--data-dir", old).split(", ")
    check("hash at %s: %s, " % (hashed[1], hashed[0]) in "\n".join(place.expected("-killed")), "%s" % hashed)
    check(digest(old) == before, "the old directory is as it was")
    with Node(place.server, directory=folder, ports=ports) as node:
        compare(list(questions(place.ctl, node)), place.expected("-killed"))
        told(place.ctl, "--endpoints", node.endpoint, *ROOT, "alarm", "disarm")
        told(place.ctl, "--endpoints", node.endpoint, "--user", "ann:new", "put", "s2", "after")


def test_foreign_log(place: Place) -> None:
    """The log of another member does not pass for that of the database."""
    for name in (place.name, "etcd-3.6"):
        with tarfile.open(os.path.join(KEPT, name + "-killed.tar.xz")) as archive:
            archive.extractall(place.path(name))
    old, log = place.path(place.name), place.path("etcd-3.6/member/wal")
    for words in (["import", "--from-data-dir", old, "--from-wal-dir", log, "--data-dir", place.path("new")],
                  ["hashkv", "--data-dir", old, "--wal-dir", log]):
        done = run(place.ctl, *words)
        check(done.returncode == 1 and "not in this data directory's cluster" in done.stderr, "%s: %s" % (words[0], done.stderr))


def test_large_transaction(place: Place, etcd: str) -> None:
    """A small database, and a log with more operations in one transaction than all else."""
    with Node(etcd, ["--max-txn-ops=10000", "--backend-batch-interval=1h", "--backend-batch-limit=1000000"]) as node:
        client = Client(node.endpoint)
        puts = [client.message("RequestOp", request_put=client.message("PutRequest", key=b"%d" % i)) for i in range(5000)]
        client.call("KV/Txn", client.message("TxnRequest", success=[client.message("RequestOp", request_txn=client.message("TxnRequest", success=puts))]))
        served = told(place.ctl, "--endpoints", node.endpoint, "endpoint", "hashkv").strip().split(", ")
        client.close()
        node.stop(signal.SIGKILL)
        found = told(place.ctl, "hashkv", "--data-dir", node.data).strip().split(", ")
        check(found[0] == served[1], "%s, %s" % (found, served))


def test_kept_values(place: Place, etcd: str) -> None:
    """A log of etcd with short puts that each write a long value again."""
    with Node(etcd, ["--backend-batch-interval=1h", "--backend-batch-limit=1000000"]) as node:
        client = Client(node.endpoint)
        client.put(b"large", noise(1_500_000))
        # A snapshot makes etcd write its database, so the value is not in the part of the log that counts.
        told(place.ctl, "--endpoints", node.endpoint, "snapshot", "save", place.path("unused.db"))
        for _ in range(400):
            client.call("KV/Put", client.message("PutRequest", key=b"large", ignore_value=True))
        served = told(place.ctl, "--endpoints", node.endpoint, "endpoint", "hashkv").strip().split(", ")
        client.close()
        node.stop(signal.SIGKILL)
        found = told(place.ctl, "hashkv", "--data-dir", node.data).strip().split(", ")
        check(found[0] == served[1], "%s, %s" % (found, served))


def test_saved_again(place: Place) -> None:
    """What rusd saves it restores, and it is still what etcd told."""
    again = saved(place)
    before, after = (told(place.ctl, "snapshot", "status", file).split(", ") for file in (place.file, again))
    check(before[1:3] == after[1:3], "revision and keys: %s, %s" % (before, after))
    place.file = again
    with place.node() as node:
        as_before(place, node)


def test_saved_at_one_time(place: Place) -> None:
    """Two saves into one file: the second is refused, and the first one's rest is no hindrance."""
    file = place.path("one.db")
    with place.node() as node, open(file + ".part", "wb") as part:
        part.write(b"x" * 10_000_000)
        part.flush()
        os.chmod(file + ".part", 0o644)
        fcntl.flock(part, fcntl.LOCK_EX)
        save = [place.ctl, "--endpoints", node.endpoint, *ROOT, "snapshot", "save", file]
        done = run(*save)
        check(done.returncode == 1 and "in progress" in done.stderr, "%d, %s" % (done.returncode, done.stderr))
        fcntl.flock(part, fcntl.LOCK_UN)
        told(*save)
        check(os.stat(file).st_mode & 0o777 == 0o600, "only its owner reads it: there are passwords in it")
        told(place.ctl, "snapshot", "status", file)


def test_saved_into_no_file(place: Place) -> None:
    """A pipe, a folder and a link like /dev/stdout are refused at once, and stay what they are."""
    pipe, folder, link = (place.path(name) for name in ("pipe", "folder", "link"))
    os.mkfifo(pipe)
    os.mkdir(folder)
    os.symlink("/proc/self/fd/1", link)
    with place.node() as node:
        for target in (pipe, folder, link):
            before = os.lstat(target).st_ino
            with open(place.path("output"), "wb") as output:
                done = subprocess.run([place.ctl, "--endpoints", node.endpoint, *ROOT, "snapshot", "save", target], stdout=output,
                                      stderr=subprocess.PIPE, text=True, env=ENVIRONMENT, timeout=PATIENCE)
            check(done.returncode == 6 and "not a regular file" in done.stderr, "%s: %d, %s" % (target, done.returncode, done.stderr))
            check(os.lstat(target).st_ino == before and not os.path.exists(target + ".part"), "%s stays" % target)


def test_certificates_are_gone(place: Place) -> None:
    """What works on files does not ask for the certificates that variables or options name.  A command that asks a server does."""
    gone = {name: place.path("gone") for name in ("ETCDCTL_CACERT", "ETCDCTL_CERT", "ETCDCTL_KEY")}

    def status(*words: str) -> int:
        return subprocess.run([place.ctl, *words], capture_output=True, env=ENVIRONMENT | gone, timeout=PATIENCE).returncode
    data = place.path("data")
    for words in (["snapshot", "status", place.file], ["snapshot", "restore", place.file, "--data-dir", data], ["inspect", "--data-dir", data],
                  ["hashkv", place.file], ["defrag", "--data-dir", data], ["completion", "bash"]):
        check(status(*words) == 0, "fails without certificates: %s" % words)
    for words in (["defrag"], ["get", "a"], ["snapshot", "save", place.path("new")]):
        check(status(*words) == 128, "does not miss the certificates: %s" % words)


@pytest.mark.quick
@pytest.mark.manual
@pytest.mark.clients
def test_back_to_etcd(place: Place, etcd: str, etcdutl: str) -> None:
    """etcd's own tools take the file for one of theirs, and etcd goes on with it."""
    file, ports, folder = saved(place), free_ports(2), place.path("etcd")
    told(etcdutl, "snapshot", "status", file)
    peer = "http://127.0.0.1:%d" % ports[1]
    told(etcdutl, "snapshot", "restore", file, "--data-dir", os.path.join(folder, "data"), "--initial-cluster", "default=" + peer,
         "--initial-advertise-peer-urls", peer)
    with Node(etcd, directory=folder, ports=ports) as node:
        as_before(place, node)
        told(place.ctl, "--endpoints", node.endpoint, *ROOT, "alarm", "disarm")
        told(place.ctl, "--endpoints", node.endpoint, "--user", "ann:hers", "put", "k", "after")
        newest = told(place.ctl, "--endpoints", node.endpoint, *ROOT, "get", "k", "-w", "fields")
        revision = re.search(r'"Revision" : (\d+)', newest).group(1)
        told(place.ctl, "--endpoints", node.endpoint, *ROOT, "compaction", revision, "--physical")
        check("after" in told(place.ctl, "--endpoints", node.endpoint, *ROOT, "get", "k"), "it writes pages of ours anew")
    # Somebody only changes the program.  etcd must not take the folder "member" for its own, where it would remove our log.
    with place.node() as node:
        node.stop()
        before = sorted(os.listdir(os.path.join(node.stored, "wal")))
        ours, node.program = node.program, etcd
        node.launch()
        check(node.wait() != 0 and before == sorted(os.listdir(os.path.join(node.stored, "wal"))), "etcd has changed the log")
        node.program = ours
        node.start()
        check("anew" in told(place.ctl, "--endpoints", node.endpoint, *ROOT, "get", "k2"), "a key is gone")
        check(inspected(place.ctl, node.data)[0] == "rusd", "the directory is taken for one of etcd's")


def test_several_members(place: Place) -> None:
    """Three from one file are alike; a fourth that joins gets all of it."""
    names, steady = ("a", "b", "c"), "--election-timeout=%d" % STEADY_MS
    ports = {name: free_ports(2) for name in names}
    cluster = ",".join("%s=http://127.0.0.1:%d" % (name, ports[name][1]) for name in names)
    nodes = [place.node("--initial-cluster-token=several", name=name, ports=ports[name], cluster=cluster, start=False) for name in names]
    try:
        for node in nodes:
            node.flags.append(steady)
            node.launch()
        for node in nodes:
            node.wait_ready()
        check(len(set(map(last_skip, nodes))) == 1, "all have skipped alike")
        told(place.ctl, "--endpoints", nodes[0].endpoint, *ROOT, "alarm", "disarm")
        told(place.ctl, "--endpoints", nodes[1].endpoint, *ROOT, "put", "all", "know")
        client, peer = free_ports(2)
        url = "http://127.0.0.1:%d" % peer
        def added() -> bool:
            """Refused until all have been connected for a while.  One that was added in spite of an error is there the next time."""
            done = run(place.ctl, "--endpoints", nodes[0].endpoint, *ROOT, "member", "add", "d", "--peer-urls", url)
            return done.returncode == 0 or "Peer URLs already exists" in done.stderr
        wait_until(added, "a member is added", every=0.2)
        nodes.append(Node(place.server, ["--name", "d", "--initial-cluster", "%s,d=%s" % (cluster, url), "--initial-cluster-state", "existing", steady],
                          directory=place.path("d"), ports=(client, peer), start=False))
        os.makedirs(place.path("d"), exist_ok=True)
        nodes[-1].start()

        def hashes() -> set:
            return {told(place.ctl, "--endpoints", node.endpoint, *ROOT, "endpoint", "hashkv").split(", ", 1)[1] for node in nodes}
        wait_until(lambda: len(hashes()) == 1, "all members have the same", every=0.1)
    except BaseException:
        nodes[-1].explain()
        raise
    finally:
        for node in nodes:
            node.remove()


def test_alone_again(place: Place) -> None:
    """BOOT-37 after BOOT-39: of three members from one file only one is left."""
    ports = {name: free_ports(2) for name in ("a", "b", "c")}
    cluster = ",".join("%s=http://127.0.0.1:%d" % (name, ports[name][1]) for name in ports)
    with place.node(name="a", ports=ports["a"], cluster=cluster, start=False) as node:
        node.flags.append("--force-new-cluster")
        node.start()
        before, _ = last_skip(node)
        served = told(place.ctl, "--endpoints", node.endpoint, *ROOT, "endpoint", "hashkv").split(", ")[1]
        check("revision %d" % before in place.expected() and "hash at %d: %s, " % (before, served) in "\n".join(place.expected()), "it has all keys")
        told(place.ctl, "--endpoints", node.endpoint, *ROOT, "alarm", "disarm")
        told(place.ctl, "--endpoints", node.endpoint, *ROOT, "put", "after", "the loss")
        node.stop(signal.SIGKILL)
        node.flags.remove("--force-new-cluster")
        node.start()
        check("the loss" in told(place.ctl, "--endpoints", node.endpoint, *ROOT, "get", "after"), "it goes on alone")
        members = told(place.ctl, "--endpoints", node.endpoint, *ROOT, "member", "list").splitlines()
        check(len(members) == 1 and ", a, " in members[0], "members: %s" % members)


def test_offline(place: Place) -> None:
    """What commands tell of data that no server serves is what the server told."""
    def facts(folder: str) -> List[str]:
        return inspected(place.ctl, folder)

    def hashed(*words: str) -> List[str]:
        return told(place.ctl, "hashkv", *words).strip().split(", ")
    with place.node(name="offline") as node:
        told(place.ctl, "--endpoints", node.endpoint, *ROOT, "alarm", "disarm")
        told(place.ctl, "--endpoints", node.endpoint, *ROOT, "put", "k", "v")
        served = told(place.ctl, "--endpoints", node.endpoint, *ROOT, "endpoint", "hashkv").strip().split(", ")[1:]
        ids = re.search('"ClusterID" : ([0-9]+)\n"MemberID" : ([0-9]+)', told(place.ctl, "--endpoints", node.endpoint, *ROOT, "get", "k", "-w", "fields"))
        check(facts(node.data)[-1] == "true", "it runs")
        for words in (["hashkv", "--data-dir"], ["defrag", "--data-dir"]):
            done = run(place.ctl, *words, node.data)
            check(done.returncode == 1 and "is in use" in done.stderr, "%s: %s" % (words, done.stderr))
        node.stop(signal.SIGKILL)
        found = facts(node.data)
        check([found[0], found[-1]] == ["rusd", "false"] and [int(part, 16) for part in found[2:4]] == [int(part) for part in ids.groups()], "%s" % found)
        check(int(found[7]) > int(found[6]), "the log has more than the database: %s" % found)
        check(hashed("--data-dir", node.data)[:2] == served, "killed: %s, %s" % (hashed("--data-dir", node.data), served))
        node.start()
        told(place.ctl, "--endpoints", node.endpoint, *ROOT, "put", "k", "the last entry")
        node.stop(signal.SIGKILL)
        elsewhere = place.path("elsewhere")
        killed_at = hashed("--data-dir", node.data, "--wal-dir", elsewhere)[:2]
        check(not os.path.exists(elsewhere), "the log has been moved")
        node.start()
        served = told(place.ctl, "--endpoints", node.endpoint, *ROOT, "endpoint", "hashkv").strip().split(", ")[1:]
        check(killed_at == served, "the last entry counts: %s, %s" % (killed_at, served))
        node.stop()
        check(hashed("--data-dir", node.data)[:2] == served, "stopped: %s" % served)
        check("Nothing to do" in told(place.ctl, "defrag", "--data-dir", node.data), "no defragmentation is needed")
    expected = "\n".join(place.expected())
    newest = re.search(r"^revision (\d+)$", expected, re.M).group(1)
    check(hashed(place.file)[0] == re.search("^hash at %s: (\\d+)" % newest, expected, re.M).group(1), "the file: %s" % hashed(place.file))
    done = run(place.ctl, "inspect", "--data-dir", place.folder)
    check(done.returncode == 1 and "no rusd or etcd data" in done.stderr, done.stderr)


def test_offline_as_root(place: Place) -> None:
    """The files of a member still belong to its user, who could not start it otherwise."""
    if os.geteuid() != 0:
        pytest.skip("only root can be somebody else")
    nobody = 65534
    with place.node(name="owned") as node:
        told(place.ctl, "--endpoints", node.endpoint, *ROOT, "alarm", "disarm")
        node.stop(signal.SIGKILL)
        os.chmod(place.folder, 0o711)
        for path, _, files in os.walk(node.directory):
            for name in [path] + [os.path.join(path, file) for file in files]:
                os.chown(name, nobody, nobody)
        os.remove(os.path.join(node.data, "postmaster.pid"))
        told(place.ctl, "hashkv", "--data-dir", node.data)
        owners = {os.stat(os.path.join(path, name)).st_uid for path, folders, files in os.walk(node.data) for name in folders + files}
        check(owners == {nobody}, "owners: %s" % owners)


def test_raised(place: Place) -> None:
    """BOOT-39: revisions are above those that clients know, and who watched is told so."""
    with place.node("--bump-revision", "1000", "--mark-compacted") as node:
        client = Client(node.endpoint)
        client.log_in("root", "secret")
        newest = client.range(b"k0").header.revision
        kept = client.range(b"k0", revision=newest).kvs[0]
        check(last_skip(node)[0] > 1000 and last_skip(node)[1] == newest and kept.mod_revision == 2, "revision %d, of a key %d" % (newest, kept.mod_revision))
        for revision in 2, newest - 1:
            check("compacted" in str(error_of(client.range, b"k0", revision=revision)), "what is below is compacted")
        send, answers = client.duplex("Watch/Watch", client.metadata)
        send(client.message("WatchRequest", create_request=client.message("WatchCreateRequest", key=b"k0", start_revision=newest - 5)))
        ended = next(answer for answer in answers if answer.canceled)
        check(ended.compact_revision == newest, "the watch is told %d" % ended.compact_revision)
        send(None)
        client.close()


def test_refused(place: Place) -> None:
    """Each with a word that says why; and no directory is left."""
    with open(place.file, "rb") as file:
        whole = file.read()
    wrong = place.path("wrong.db")
    target = place.path("none")
    flipped = bytearray(whole)
    flipped[len(whole) // 2] ^= 1
    cases = [(b"", "file is empty"), (b"#!/bin/sh\n" * 1000, "not an etcd database"), (whole[:-32], "missing hash"), (whole[:5000], "truncated"),
             (whole[:-4096], "expected sha256 ["),
             (bytes(4096) + whole[4096:], "expected sha256 ["), (bytes(flipped), "expected sha256 ["), (whole[:-1] + bytes([whole[-1] ^ 1]), "expected sha256 [")]
    for content, words in cases:
        with open(wrong, "wb") as out:
            out.write(content)
        done = place.restore("--data-dir", target, file=wrong)
        check(done.returncode == 1 and words in done.stderr, "%s: %d, %s" % (words, done.returncode, done.stderr))
    # Without the digest the pages tell.
    with open(wrong, "wb") as out:
        out.write(whole[:8192] + bytes(len(whole) - 8192))
    done = place.restore("--data-dir", target, "--skip-hash-check", file=wrong)
    check(done.returncode == 1 and "page" in done.stderr, "%d, %s" % (done.returncode, done.stderr))
    for words, reason in ((["--name", "x", "--initial-cluster", "y=http://127.0.0.1:1"], "couldn't find local name"),
                          (["--initial-cluster", "default=http://127.0.0.1:1"], "initial-advertise-peer-urls")):
        done = place.restore("--data-dir", target, *words)
        check(done.returncode == 1 and reason in done.stderr, "%s: %d, %s" % (words, done.returncode, done.stderr))
    done = place.restore("--data-dir", target, "--bump-revision", "5")
    check(done.returncode == 128 and "--mark-compacted" in done.stderr, done.stderr)
    done = place.restore("--data-dir", target, "--mark-compacted", "--bump-revision", str(2**62))
    check(done.returncode == 1 and "revision bump is too large" in done.stderr, "no revisions would be left: " + done.stderr)
    check(sorted(os.listdir(place.folder)) == ["saved.db", "wrong.db"], "left: %s" % os.listdir(place.folder))
    os.mkdir(target)
    os.mkdir(os.path.join(target, "lost+found"))
    check(place.restore("--data-dir", target).returncode == 0, "a directory without data is taken")
    done = place.restore("--data-dir", target)
    check(done.returncode == 1 and "not empty" in done.stderr, "a full one is not: " + done.stderr)


def test_made_by_an_image(place: Place) -> None:
    """Images for etcd make the folders ahead of the first start, or have disks there."""
    target = place.path("made")
    for name in ("snap", "wal"):
        os.makedirs(os.path.join(target, "member", name, "lost+found"))
    os.mkdir(os.path.join(target, "member", "lost+found"))
    stray = os.path.join(target, "member", "snap", "db")
    with open(stray, "wb"):
        pass
    done = place.restore("--data-dir", target)
    check(done.returncode == 1 and '"file": "member"' in done.stderr, "a file of etcd is kept: " + done.stderr)
    os.remove(stray)
    done = place.restore("--data-dir", target)
    check(done.returncode == 0, "folders alone are no data: " + done.stderr)
    with Node(place.server, [], directory=place.folder, start=False) as node:
        node.data = target
        node.start()
        check(told(place.ctl, "--endpoints", node.endpoint, *ROOT, "get", "", "--from-key", "--keys-only").strip() != "", "it has the keys")


def test_skipped_if_present(place: Place) -> None:
    """An init container runs before every start."""
    target = place.path("data")
    os.makedirs(os.path.join(target, "member", "wal"))
    done = place.restore("--skip-existing", "--data-dir", target)
    check(done.returncode == 0 and "Nothing restored" not in done.stdout, "empty directories are no member: " + done.stdout + done.stderr)
    before = digest(target)
    done = place.restore("--skip-existing", "--data-dir", target, file=place.path("absent.db"))
    check(done.returncode == 0 and "Nothing restored" in done.stdout and digest(target) == before, "the member is kept: " + done.stdout + done.stderr)
    os.remove(os.path.join(target, "member", "RUSD_VERSION"))
    check(place.restore("--skip-existing", "--data-dir", target).returncode == 1, "other files are neither skipped nor replaced")


def test_killed(place: Place) -> None:
    """At any moment: what is there is whole, or nobody starts on it; and the next restore takes no notice."""
    target, delay, kills = place.path("killed"), 0.0, 0
    while kills == 0 or not os.path.exists(os.path.join(target, "member", "RUSD_VERSION")):
        restore = subprocess.Popen([place.ctl, "snapshot", "restore", place.file, "--data-dir", target], stderr=subprocess.DEVNULL, env=ENVIRONMENT)
        try:
            restore.wait(delay)
        except subprocess.TimeoutExpired:
            restore.kill()
            restore.wait()
            kills += 1
        delay += 0.004 + delay / 16         # a slow disk does not make it last for ever
    with Node(place.server, directory=place.folder, start=False) as node:
        node.data = target
        node.start()
        check("anew" in told(place.ctl, "--endpoints", node.endpoint, *ROOT, "get", "k2"), "it is whole")


def test_without_room(place: Place) -> None:
    """The disk of the log is full.  The restore fails, no node starts on what it leaves, and when there is room it works."""
    for name, folder, options in (("inside", "inside/data/member/wal", []), ("outside", "outside/disk", ["--wal-dir", place.path("outside/disk")])):
        disk, data = place.path(folder), place.path(name + "/data")
        os.makedirs(disk)
        if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1m", "none", disk], capture_output=True).returncode != 0:
            pytest.skip("nothing can be mounted here")
        try:
            for _ in range(2):
                done = place.restore("--data-dir", data, *options)
                check(done.returncode == 1 and "No space left on device" in done.stderr, "%s: %d, %s" % (name, done.returncode, done.stderr))
            with Node(place.server, directory=place.path(name), start=False) as node:
                node.launch()
                check(node.wait() == 1 and node.logged("a restore into this directory did not finish"), "%s: it starts: %s" % (name, node.log()[-1:]))
                subprocess.run(["mount", "-o", "remount,size=1g", disk], check=True)
                done = place.restore("--data-dir", data, *options)
                check(done.returncode == 0, "%s: restored: %s" % (name, done.stderr))
                node.start()
                check("anew" in told(place.ctl, "--endpoints", node.endpoint, *ROOT, "get", "k2"), "a key")
        finally:
            subprocess.run(["umount", "-l", disk], check=True)


def test_folder_moves(place: Place) -> None:
    """Operators remove the folder "member", and restore in its place, or elsewhere and move it.  The node then has the restored data, and no others."""
    for has_data, moves, has_log in itertools.product((False, True), (False, True), (False, True)):
        with Node(place.server, start=False) as node:
            folder, log = os.path.join(node.data, "member"), os.path.join(node.directory, "log-of-its-own")
            options = ["--wal-dir", log] if has_log else []
            node.flags += options
            if has_data:
                node.start()
                client = Client(node.endpoint)
                client.put(b"old", b"1")
                client.close()
                node.stop()
                if has_log:
                    done = place.restore("--data-dir", place.path("none"), *options)
                    check(done.returncode == 1 and "--wal-dir contains a WAL" in done.stderr and not os.path.exists(place.path("none")), "the log is there still: " + done.stderr)
                    shutil.rmtree(log)
                done = place.restore("--data-dir", node.data)
                check(done.returncode == 1 and "not empty" in done.stderr, "it has data: " + done.stderr)
                shutil.rmtree(folder)
            os.makedirs(os.path.join(node.data, "notes"), exist_ok=True)
            target = os.path.join(node.directory, "restored") if moves else node.data
            done = place.restore("--data-dir", target, *options)
            check(done.returncode == 0, "restored: " + done.stderr)
            if moves:
                os.rename(os.path.join(target, "member"), folder)
            node.start()
            client = Client(node.endpoint)
            client.log_in("root", "secret")
            check(client.range(b"k2").count == 1 and client.range(b"old").count == 0, "it has other data")
            client.close()


def test_log_elsewhere(place: Place) -> None:
    for name, log in (("a", "log-of-its-own"), ("b", "b/data/member/wal"), ("c", "c/data/wal")):
        with place.node("--wal-dir", place.path(log), name=name) as node:
            check(os.listdir(place.path(log)) != [], "the log is there")
            check("anew" in told(place.ctl, "--endpoints", node.endpoint, *ROOT, "get", "k2"), "a key")
    target = place.path("d")
    done = place.restore("--data-dir", target + "/", "--wal-dir", target + "/wal")
    check(done.returncode == 0 and os.listdir(target + "/wal") != [], "the usual place by another name: " + done.stderr)


@pytest.mark.parametrize("version", VERSIONS)
def test_file_of_etcd_is_kept(place: Place) -> None:
    """Its pages lie in any order, and a save finds its revision also if it is compressed."""
    revision = told(place.ctl, "snapshot", "status", place.file).split(", ")[1]
    with Node(place.server) as empty:
        for file in place.file, shutil.copy(os.path.join(KEPT, place.name + ".db.gz"), place.folder):
            told(place.ctl, "--endpoints", empty.endpoint, "snapshot", "save", file)
            check(os.path.exists("%s.revision-%s" % (file, revision)), "%s" % os.listdir(place.folder))
