"""What "make install" puts into place, and programs that are called by the names of etcd's.

What is expected of a name was seen with etcd 3.7.4: the first line of a version, and exit statuses.

test/packages/etcd_names.py
"""
from __future__ import annotations

import glob
import os
import re
import shutil
import subprocess

import pytest

from node import PATIENCE, TOP, check

pytestmark = [pytest.mark.smoke, pytest.mark.xdist_group("installed")]

PREFIX = "/opt/rusd"


class Installed:
    """A tree made by make install and make install-etcd-names.  Nothing is rebuilt, because other tests are running the programs."""

    def __init__(self, tree: str, build: str) -> None:
        self.tree = tree
        done = subprocess.run(["make", "-C", TOP, "-s", "--assume-old=all", "install", "install-etcd-names", "BUILD=" + build, "DESTDIR=" + tree, "PREFIX=" + PREFIX],
                              capture_output=True, text=True, timeout=10 * PATIENCE)
        check(done.returncode == 0, done.stdout + done.stderr)

    def path(self, name: str) -> str:
        return self.tree + PREFIX + "/" + name

    def run(self, *argv: str) -> tuple[int, str, str]:
        """Status, standard output, standard error."""
        done = subprocess.run([self.path("bin/" + argv[0]), *argv[1:]], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=PATIENCE,
                              env={"PATH": os.environ["PATH"]})
        return done.returncode, done.stdout, done.stderr


@pytest.fixture(scope="module")
def there(build, tmp_path_factory):
    tree = tmp_path_factory.mktemp("installed")
    yield Installed(str(tree), build)
    shutil.rmtree(tree)


def test_places(there: Installed) -> None:
    """Everything is below DESTDIR and PREFIX."""
    for name in ("bin/rusd", "bin/rusdctl", "bin/rusd_waldump", "share/man/man1/rusd.1", "share/doc/rusd/README", "share/doc/rusd/changelog.md",
                 "share/bash-completion/completions/rusdctl", "lib/sysusers.d/rusd.conf", "share/rusd/alerts.yml", "share/rusd/dashboard.json"):
        check(os.path.isfile(there.path(name)), name)
    documents = there.path("share/doc/rusd")
    pages = sorted(glob.glob("**/*.md", root_dir=documents, recursive=True))
    check({os.path.dirname(name) for name in pages} == {"", "reference"}, "the guide and the reference are installed, and not the internals")
    for name in pages:
        with open(os.path.join(documents, name), encoding="utf-8") as page:
            for link in re.findall(r"\]\(([^):#]+\.(?:md|png|svg))", page.read()):
                check(os.path.isfile(os.path.join(documents, os.path.dirname(name), link)), "%s leads to %s" % (name, link))
    with open(there.path("lib/systemd/system/rusd.service"), encoding="utf-8") as unit:
        check("\nExecStart=%s/bin/rusd\n" % PREFIX in unit.read(), "the unit starts what was installed")
    with open(there.path("lib/systemd/system/rusd-witness.service"), encoding="utf-8") as unit:
        check("\nExecStart=%s/bin/rusd_witness " % PREFIX in unit.read(), "the unit of the witness starts what was installed")
    check(os.path.samefile(there.path("lib/systemd/system/etcd.service"), there.path("lib/systemd/system/rusd.service")), "etcd.service is the same unit")


def test_versions(there: Installed) -> None:
    for argv, first in ((("etcd", "--version"), r"etcd Version: 3\.7\.\d+"), (("etcdctl", "version"), r"etcdctl version: 3\.7\.\d+"),
                        (("etcdutl", "version"), r"etcdutl version: 3\.7\.\d+"), (("rusdctl", "version"), r"rusdctl version: [\d.]+")):
        status, out, err = there.run(*argv)
        check((status, err) == (0, "") and re.fullmatch(first, out.splitlines()[0]) is not None, "%s: %d %s%s" % (argv, status, out, err))


def test_statuses(there: Installed) -> None:
    """Exit statuses are those of the originals."""
    for argv, expected in ((("etcd", "--no-such-flag"), 2), (("etcd", "no-such-word"), 1), (("etcdctl",), 0), (("etcdctl", "no-such-command"), 1),
                           (("etcdctl", "get"), 128), (("etcdctl", "get", "--no-such-flag"), 1), (("etcdutl",), 0), (("etcdutl", "no-such-command"), 1)):
        got = there.run(*argv)
        check(got[0] == expected, "%s: %s" % (argv, got))


def test_offline(there: Installed) -> None:
    """etcdutl has the commands for files."""
    status, out, _ = there.run("etcdutl")
    commands = out.split("Commands:\n")[1].split("\n\n")[0]
    check(status == 0 and [line.split()[0] for line in commands.splitlines()] == ["snapshot", "defrag", "hashkv", "completion", "version"], "etcdutl: " + commands)
    got = there.run("etcdutl", "snapshot", "status", "/no/such/file")
    check(got[0] == 1 and "/no/such/file" in got[2], "etcdutl snapshot status: %s" % (got,))


def test_proxies(there: Installed) -> None:
    """The commands for etcd's proxies say what to use instead."""
    for word, instead in (("gateway", "a TCP proxy"), ("grpc-proxy", "connect clients directly to the members")):
        status, _, err = there.run("etcd", word, "start", "--endpoints=127.0.0.1:1")
        check(status == 1 and instead in err, "%s: %d %s" % (word, status, err))


def test_completion(there: Installed) -> None:
    for name in ("rusdctl", "etcdctl", "etcdutl"):
        for shell, path in (("bash", "bash-completion/completions/%s"), ("zsh", "zsh/site-functions/_%s"), ("fish", "fish/vendor_completions.d/%s.fish")):
            with open(there.path("share/" + path % name), encoding="utf-8") as script:
                check(there.run(name, "completion", shell)[1] == script.read(), "completion of %s for %s" % (name, shell))
