"""The rclone back end with failing storage, and the advice for a gap, a surviving replica and forcing.

test/cluster/archive_storage.py
"""
import contextlib
import http.client
import http.server
import os
import pathlib
import re
import shutil
import signal
import subprocess
import threading

import pytest

from autocluster import lose_volume, page, waits
from buckets import RESTORE, minio, shell, site, started, top  # noqa: F401
from content import told
from node import PATIENCE, Client, Node, wait_until
from restorable import wait_restorable
from skips import last_skip

pytestmark = pytest.mark.slow

# Unlike with "right", obfuscation shifts letters and digits, only letters, and only digits.
WRONG_PASSWORDS = ["wrong1", "wrong9", "wrong8"]


def storage_call(build, cwd, remote, operation, *names, rclone="rclone", timeout=0, environment=None):
    return subprocess.run([build + "/storage_call", rclone, remote, str(timeout), operation, "\n".join(names)], cwd=cwd, env=environment,
                          umask=0, check=True, stdout=subprocess.PIPE, text=True, errors="replace", timeout=4 * PATIENCE).stdout


class Proxy(http.server.BaseHTTPRequestHandler):
    """Forwards a request unless server.fault() returns a status for its method."""
    protocol_version = "HTTP/1.1"

    def forward(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.methods.append(self.command)
        status, headers, content = self.server.fault(self.command), [("Content-Length", "0")], b""
        if not status:
            with contextlib.closing(http.client.HTTPConnection(self.server.target, timeout=PATIENCE)) as connection:
                connection.request(self.command, self.path, body, dict(self.headers))
                response = connection.getresponse()
                status, headers, content = response.status, response.getheaders(), response.read()
        self.send_response_only(status)
        for header in headers:
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(content)

    do_HEAD = do_GET = do_PUT = do_POST = do_DELETE = forward


@pytest.fixture
def proxy(shell, minio):  # noqa: F811
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Proxy) as server:
        server.target, server.methods, server.fault = minio.removeprefix("http://"), [], {}.get
        threading.Thread(target=server.serve_forever, daemon=True).start()
        shell.run("""export RCLONE_CONFIG=$PWD/rclone.conf RCLONE_LOW_LEVEL_RETRIES=1
            rclone config create s3 s3 provider=Minio endpoint=http://127.0.0.1:%d access_key_id=$ADMIN_USER secret_access_key=$ADMIN_PASSWORD
            rclone mkdir s3:backups""" % server.server_port)
        yield server
        server.shutdown()


def test_failing_requests(build, shell, proxy):  # noqa: F811
    def call(*words, fault={}.get, timeout=0):
        proxy.methods, proxy.fault = [], fault
        return storage_call(build, shell.top, "s3:backups/shop", *words, timeout=timeout, environment=shell.environment)

    def fails(*words, **options):
        return call(*words, **options).startswith("failed") and "PUT" not in proxy.methods

    shell.run("printf first >a; printf other >b")
    assert fails("put", "a", fault={"HEAD": 403}.get)
    assert call("put", "a") == "done" and "GET" not in proxy.methods
    assert call("put", "a") == "existed"
    assert call("put", "a", "b") == "done" and proxy.methods.count("PUT") == 1
    assert call("put", "a", "b") == "existed"
    assert fails("put", "a", "absent")

    shell.run("printf later >a")
    assert fails("put", "a")
    for status in 403, 500, 503:
        assert fails("put", "a", fault={"HEAD": status}.get)
    assert fails("put", "a", fault=lambda _: len(proxy.methods) > 1 and 403)
    assert fails("put", "a", "b", fault={"HEAD": 403}.get)
    assert fails("get", "a", fault={"HEAD": 403}.get)
    for method in "HEAD", "DELETE":
        assert fails("remove", "a", fault={method: 403}.get)
    # With so many names, rclone 1.60 never exits once all of its lookups have failed.
    for operation in "remove", "download":
        assert fails(operation, *map(str, range(20)), fault={"HEAD": 403}.get, timeout=1)
    assert call("get", "a") == "first" + "done"
    assert call("replace", "a") == call("touch", "empty") == call("remove", "b", "absent") == "done"
    assert call("get", "a", "b") == "later" + "done"


@pytest.mark.parametrize("operation, script", [("list", ""), ("list", "test $1 = lsf && exit"), ("get", "printf some"), ("touch", "exec >&-")],
                         ids=["lsf", "backend", "cat", "rcat"])
def test_silent_rclone_is_killed(build, top, operation, script):  # noqa: F811
    program = top / "hangs"
    program.write_text("#!/bin/sh\n%s\nexec sleep 1000\n" % script)
    program.chmod(0o700)
    assert "failed: rclone has not responded" in storage_call(build, top, "remote:", operation, "a", rclone=program, timeout=1)


def test_names_of_a_wrong_password(build, shell):  # noqa: F811
    """Some of so many names decrypt to random bytes, with a newline among them."""
    shell.run(r"""export RCLONE_CONFIG=$PWD/rclone.conf
        rclone config create right crypt remote=$PWD/bucket password=right
        rclone config create wrong crypt remote=$PWD/bucket password=wrong
        mkdir bucket
        seq 3000 | while read -r i; do printf '%08d-0123456789abcdef-%016x/name\n' $i $i; done |
            xargs rclone backend encode right: | cut -d/ -f1 | (cd bucket; xargs mkdir)
        rclone lsf --format=sp wrong: 2>/dev/null >listed""")
    assert not all(line.startswith(b"-1;") for line in (shell.top / "listed").read_bytes().rstrip().split(b"\n"))
    assert "cannot be decrypted" in storage_call(build, shell.top, "wrong:", "list", environment=shell.environment)


@pytest.mark.parametrize("path, options", [("", ""), ("shop/east1", ""), ("bücher", "directory_name_encryption=false")])
def test_obfuscated_names(build, shell, path, options):  # noqa: F811
    """Any password decrypts them."""
    shell.run("""export RCLONE_CONFIG=$PWD/rclone.conf
        for name in right %s; do
            rclone config create $name crypt remote=$PWD/bucket password=$name filename_encryption=obfuscate %s >/dev/null
        done
        rclone mkdir right:%s""" % (" ".join(WRONG_PASSWORDS), options, path))

    def listing(password):
        return storage_call(build, shell.top, password + ":" + path, "list", environment=shell.environment)

    assert listing("right") == "done"
    shell.run("""for name in begun-54f4a0b6076b8909 00000001-54f4a0b6076b8909-0123456789abcdef/0000000000000001.db; do
        rclone touch right:%s/$name; done""" % path)
    assert listing("right").endswith("done")
    shell.run("rclone deletefile right:%s/begun-54f4a0b6076b8909; rclone touch right:%s/other" % (path, path))
    assert listing("right").endswith("done")
    shell.run("rclone touch right:%s/begun-54f4a0b6076b8909" % path)
    for password in WRONG_PASSWORDS:
        # In an object store, every path exists.
        shell.run("rclone mkdir %s:%s" % (password, path))
        assert "cannot be decrypted" in listing(password)


def test_stray_names(build, shell):  # noqa: F811
    bucket = shell.top / "bucket"
    bucket.mkdir()
    for name in "a\nb", 'c"', "d;e", " f", "plain":
        (bucket / name).touch()
    assert storage_call(build, shell.top, "./bucket", "list", environment=shell.environment).endswith("plain\ndone")


def test_local_remote_is_private(build, shell):  # noqa: F811
    shell.run("mkdir bucket; echo a >a; echo b >b")
    for words in ("put", "a"), ("replace", "b"), ("touch", "c"):
        assert storage_call(build, shell.top, "./bucket", *words, environment=shell.environment) == "done"
    modes = {path.name: path.stat().st_mode & 0o777 for path in (shell.top / "bucket").rglob("*")}
    assert modes == {"history": 0o700, "a": 0o600, "b": 0o600, "c": 0o600}


def test_advice_for_a_gap(site):  # noqa: F811
    pods = started(site, RESTORE)
    revisions = [pods.save(b"key-%d" % i) for i in range(5)]
    pods.lose_all()
    parts = [next(path for path in pods.files(".part") if b"key-%d" % i in path.read_bytes()) for i in range(5)]

    def restore(*target):
        return pods.offline("restore", "--data-dir", pods.top / "restored", *target)

    os.truncate(parts[4], 100)
    assert "--to-revision %d" % revisions[3] in restore().stderr
    parts[1].unlink()
    parts[3].unlink()
    for target in [], ["--to-revision=%d" % revisions[2]]:
        assert re.search(r"is missing.*--to-revision %d\b" % revisions[0], restore(*target).stderr)
    assert restore("--to-revision=%d" % revisions[0]).returncode == 0
    pods.launch(pods.seed)
    waits(pods.seed, "--restore-to-revision %d" % revisions[0])
    pods.seed.flags.append("--restore-to-revision=%d" % revisions[0])
    pods.seed.stop()
    pods.begin(1)
    assert pods.state()[0] == [b"key-0"]


@pytest.mark.parametrize("command", ["force-new-cluster", "set-aside"])
def test_advice_for_a_surviving_replica(site, command):  # noqa: F811
    pods = site(2, RESTORE, "--election-timeout=1000")
    seed, replica = pods.all
    pods.begin(1)
    pods.backed_up(1)
    pods.must("member", "add", replica.name, "--learner", "--peer-urls=http://127.0.0.1:%d" % replica.peer)
    pods.size = 2
    pods.launch(replica)
    pods.size = 1
    pods.save(b"key-kept")
    applied = seed.metrics()["etcd_server_proposals_applied_total"]
    wait_until(lambda: pods.poll("get", "key-kept", "--consistency=s", at=[replica]).stdout and
               replica.metrics()["etcd_server_proposals_applied_total"] >= applied, "the replica has caught up", every=0.2)
    lose_volume(seed)
    pods.launch(seed)
    waits(seed, "#sign-before-restore")
    assert "rusdctl " + command in page(seed, "/conditions")[1]
    if command == "force-new-cluster":
        pods.must(command, "--data-dir", replica.data)
    else:
        replica.stop()
        pods.must(command, "--data-dir", replica.data)
        seed.stop()
        pathlib.Path(seed.stored, "earlier-cluster").unlink()
        pods.drop_incomplete()
        pods.launch(seed)
    wait_until(lambda: pods.poll("get", "key-kept").stdout, "the emptied member serves", every=0.2)


@pytest.mark.parametrize("flag, how", [("--archive-remote", signal.SIGKILL), ("--archive-dir", signal.SIGTERM)], ids=["remote-wal", "dir-checkpoint"])
def test_forcing_reads_the_archive(site, flag, how):  # noqa: F811
    """After SIGKILL, only the WAL has the history ID.  starting.py forces running members."""
    later, unread = "the archive has later writes than this member, and", "could not check whether the archive"
    pods = site(2, "--backup-interval=1h", "--wal-segment-size=1MiB", "--election-timeout=1000")
    seed = pods.seed
    for m in pods.all:
        m.flags = [word.replace("--archive-remote", flag) for word in m.flags]
    pods.begin(2)
    for name in "stale", "current":
        wait_until(lambda: pods.poll("put", "key", "x").returncode == 0, "the cluster serves", every=0.1)
        wait_restorable(pods.state()[1].revision, *pods.all)
        seed.stop(how)
        shutil.copytree(seed.data, pods.top / name)
        if name == "stale":
            pods.launch(seed)
    pods.all[1].stop()
    pods.drop_incomplete()
    shutil.copytree(pods.archive, pods.top / "saved")

    def reset(name):
        seed.stop(signal.SIGKILL)
        for source, path in (name, seed.data), ("saved", pods.archive):
            os.rename(path, pods.top / os.urandom(8).hex())
            shutil.copytree(pods.top / source, path)

    def warnings():
        first = len(seed.log())
        pods.launch(seed)
        log = wait_until(lambda: "".join(seed.log()[first:]).rpartition("forced a new single-member cluster")[0], "the flag takes effect")
        wait_until(lambda: pods.poll("get", "key", at=[seed]).stdout, "the forced member serves", every=0.1)
        return [text for text in (later, unread) if text in log]

    reset("stale")
    pods.must("force-new-cluster", "--data-dir", seed.data)
    pods.launch(seed)
    wait_until(lambda: seed.logged("#force-archive"), "the request is refused", every=0.1)
    seed.flags.append("--force-new-cluster")
    reset("stale")
    assert warnings() == [later]
    reset("current")
    assert warnings() == []
    reset("current")
    for path in [*pods.archive.rglob("*.part"), *pods.archive.rglob("*.db")]:
        path.write_bytes(bytes(path.stat().st_size))
    assert warnings() == [unread]


def test_forced_copy_skips_although_the_archive_is_ahead(server, ctl, tmp_path):
    """Unlike a member with peers, it would serve after a refusal."""
    (tmp_path / "archive").mkdir()
    with Node(server, ["--archive-dir=%s" % (tmp_path / "archive"), "--archive-timeout=1s"]) as node:
        kept = Client(node.endpoint).put(b"key", b"kept").header.revision
        node.stop()
        shutil.copytree(node.data, tmp_path / "copy")
        node.start()
        lost = Client(node.endpoint).put(b"key", b"lost").header.revision
        wait_restorable(lost, node)
        node.stop(signal.SIGKILL)
        shutil.rmtree(node.data)
        shutil.copytree(tmp_path / "copy", node.data)
        told(ctl, "force-new-cluster", "--data-dir", node.data)
        node.start()
        assert Client(node.endpoint).put(b"key", b"new").header.revision > lost
        assert last_skip(node)[0] == kept and node.logged("the archive has later writes")
