"""Remote archives: clusters that archive through rclone, and a shell with MinIO.

test/lib/buckets.py
"""
import base64
import contextlib
import http.client
import os
import pathlib
import shutil
import subprocess
import tempfile

import pytest

from autocluster import AUTO, Pods, lose_volume
from cluster import STEADY_MS
from node import PATIENCE, TOP, Client, Node, free_ports, missing, wait_until
from restorable import wait_restorable

RESTORE = "--restore-from-archive"
# Logs each call with its input, and delays those that match a line of the file "hold".  Starting rclone is most of these tests' CPU time.
WRAPPER = """#!/bin/sh
call="$* $(test "$1" = rcat || cat /dev/stdin | tr '\\n' ' ')"
echo "$call" >> {0}/calls
while test -s {0}/hold && echo "$call" | grep -qf {0}/hold; do sleep 0.1; done
export GOGC=off GOMEMLIMIT=256MiB
exec {1} "$@"
"""

TOOLS = TOP + "/build/s3/bin/"      # from .ci/run


class Site(Pods):
    def __init__(self, options, top, count, flags):
        self.top, self.archive = top, top / "archive"
        self.remote = ["--archive-remote=%s" % self.archive, "--rclone-program=%s" % (top / "rclone")]
        super().__init__(options, count, [AUTO, *self.remote, "--archive-timeout=1s", "--bcrypt-cost=4", *flags],
                         election_ms=1000 if count == 1 else STEADY_MS)
        self.seed = self.all[0]

    def hold(self, pattern=""):
        (self.top / "hold.new").write_text(pattern)
        (self.top / "hold.new").rename(self.top / "hold")

    def calls(self):
        return (self.top / "calls").read_text().splitlines()

    def histories(self):
        """Leaves out those that were lost before their first backup."""
        return sorted(path for path in self.archive.iterdir() if path.is_dir() and os.listdir(path) != ["lineage"])

    def files(self, suffix, history=-1):
        return sorted(path for path in self.histories()[history].glob("*" + suffix) if is_complete(path))

    def backed_up(self, count):
        wait_until(lambda: len(self.histories()) == count and self.files(".db"), "history %d has a backup" % count, every=0.1)

    def client(self):
        client = Client(self.seed.endpoint)
        if self.login:
            client.log_in("root", "secret")
        return contextlib.closing(client)

    def put(self, key):
        with self.client() as client:
            return client.put(key, b"value").header.revision

    def save(self, key):
        """Writes a key, and waits until a part has it."""
        revision = self.put(key)
        wait_until(lambda: any(key in content(path) for path in self.archive.glob("*/*.part")), "%s is archived" % key, every=0.1)
        return revision

    def state(self):
        with self.client() as client:
            response = client.range(b"\0", b"\0")
            return [kv.key for kv in response.kvs], response.header

    def lose_all(self):
        for m in self.all:
            lose_volume(m)
        self.drop_incomplete()

    def drop_incomplete(self):
        for path in [*self.archive.glob("*/*.db"), *self.archive.glob("*/*.part")]:
            if not is_complete(path):
                path.unlink()

    def come_back(self):
        self.lose_all()
        self.begin(self.size)
        return self.state()

    def offline(self, *words):
        return subprocess.run([self.program, "snapshot", *words, *self.remote], capture_output=True, text=True, timeout=4 * PATIENCE,
                              env={**os.environ, "TMPDIR": str(self.top / "scratch")})


def content(path):
    try:
        return path.read_bytes()
    except FileNotFoundError:
        return b""


def is_complete(path):
    """Unlike an object store, the local backend of rclone 1.60 shows unfinished uploads."""
    size = len(content(path))
    return size % 512 == 32 if path.suffix == ".db" else size > 0


@pytest.fixture
def top():
    return pathlib.Path(tempfile.mkdtemp())


@pytest.fixture
def site(options, top):
    (top / "rclone").write_text(WRAPPER.format(top, shutil.which("rclone") or missing("rclone")))
    (top / "rclone").chmod(0o755)
    (top / "hold").touch()
    (top / "archive").mkdir()
    with contextlib.ExitStack() as stack:
        yield lambda count, *flags: stack.enter_context(Site(options, top, count, flags))


def started(site, *flags, count=1):
    pods = site(count, *flags)
    pods.begin(count)
    if count > 1:
        wait_restorable(1, *pods.all)
    pods.backed_up(1)
    return pods


class Shell:
    """Keeps exported variables between scripts, and passes them to its node."""

    def __init__(self, top, node):
        self.top, self.node = top, node
        self.environment = node.environment = {
            "PATH": "%s:%s" % (top, os.environ["PATH"]), "HOME": str(top), "TMPDIR": str(top), "ETCDCTL_ENDPOINTS": node.endpoint,
            "AWS_EC2_METADATA_DISABLED": "true", "AWS_CA_BUNDLE": "", "MC_UPDATE": "off"}

    def link(self, program):
        (self.top / os.path.basename(program)).symlink_to(os.path.abspath(shutil.which(program) or missing(program)))

    def run(self, script):
        ended = subprocess.run(["bash", "-euc", script + "\nenv -0 >exports"], cwd=self.top, env=self.environment, stdin=subprocess.DEVNULL,
                               capture_output=True, text=True, timeout=4 * PATIENCE)
        assert ended.returncode == 0, script + ended.stdout + ended.stderr
        self.environment.update(pair.split("=", 1) for pair in (self.top / "exports").read_text().split("\0") if pair)
        return ended.stdout


@pytest.fixture(params=["rclone", pytest.param(TOOLS + "rclone", marks=pytest.mark.long)], ids=["system", "recent"])
def shell(request, program, ctl):
    with Node(program, start=False) as node:
        node.name = "default"
        made = Shell(pathlib.Path(tempfile.mkdtemp()), node)
        made.link(request.param)
        made.link(ctl)
        yield made


@pytest.fixture
def minio(shell):
    shell.link(TOOLS + "minio")
    shell.link(TOOLS + "mc")
    address, password = "127.0.0.1:%d" % free_ports(1)[0], os.urandom(12).hex()
    shell.environment.update(ADMIN_USER="admin", ADMIN_PASSWORD=password)
    settings = {"MINIO_ROOT_USER": "admin", "MINIO_ROOT_PASSWORD": password, "MINIO_UPDATE": "off", "MINIO_BROWSER": "off",
                "MINIO_KMS_SECRET_KEY": "backup-key:" + base64.b64encode(os.urandom(32)).decode()}

    def is_ready():
        with contextlib.suppress(OSError), contextlib.closing(http.client.HTTPConnection(address, timeout=PATIENCE)) as connection:
            connection.request("GET", "/minio/health/cluster")
            return connection.getresponse().status == 200

    with subprocess.Popen(["minio", "server", "--quiet", "--address", address, shell.top / "s3"], env={**shell.environment, **settings}) as server:
        try:
            wait_until(is_ready, "MinIO is ready", every=0.2)
            yield "http://" + address
        finally:
            server.kill()
