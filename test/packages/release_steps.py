"""The steps of make release and make install that need no compiler.  release.py tests the real files.

test/packages/release_steps.py
"""
from __future__ import annotations

import gzip
import importlib
import io
import json
import os
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest

from node import TOP, check, missing

pytestmark = [pytest.mark.smoke, pytest.mark.plain]

CONTAINERFILE = Path(TOP, "contrib/container/Containerfile").read_text()


@pytest.fixture
def oci(monkeypatch):
    monkeypatch.syspath_prepend(TOP + "/contrib/release")
    return importlib.import_module("oci")


def test_obstacles(directory):
    """One attempt reports them all, and builds nothing."""
    tree, programs = Path(directory, "tree"), Path(directory, "bin")
    shutil.copytree(TOP + "/contrib/release", tree / "contrib/release")
    programs.mkdir()
    (programs / "git").symlink_to(shutil.which("git") or missing("git"))

    def attempt(version="1.0.0", *architectures):
        done = subprocess.run([sys.executable, "-B", tree / "contrib/release/make-release", version, "name:tag", *architectures],
                              env={"PATH": str(programs)}, capture_output=True, text=True)
        check(done.returncode == 1 and not (tree / "build").exists() and "Traceback" not in done.stderr, done.stderr)
        return done.stderr

    check("is not a Git checkout" in attempt(), "a source archive is accepted")
    for words in (["init", "-q"], ["add", "."], ["commit", "-qm", "first"]):
        subprocess.run([programs / "git", "-C", tree, "-c", "user.name=test", "-c", "user.email=test@example.com", *words], env={}, check=True)
    check("uncommitted" not in attempt(), "a clean tree is refused")
    (tree / "forgotten.c").touch()
    printed = attempt()
    for text in ("uncommitted changes", "forgotten.c", "rpmbuild", "apt install", "cannot find helm"):
        check(text in printed, printed)
    check("aarch64" in printed and "aarch64" not in attempt("1.0.0", "amd64"), "one architecture needs only its own compiler")
    printed = attempt("1.0.0+rebuild01", "x86")
    check("REBUILD must be" in printed and "x86 is not an architecture" in printed, printed)
    for cpu, program in (("x86_64", "true"), ("aarch64", "false")):
        (programs / (cpu + "-linux-gnu-gcc")).symlink_to(shutil.which(program))
    printed = attempt()
    check("aarch64-linux-gnu-gcc cannot compile C23" in printed and "x86_64" not in printed, printed)


def test_new_libraries_need_new_version(monkeypatch, tmp_path):
    monkeypatch.syspath_prepend(TOP + "/contrib/release")
    script = {"__file__": str(tmp_path / "contrib/release/make-release"), "__name__": "make_release"}
    exec(Path(TOP, "contrib/release/make-release").read_text(), script)
    script["run"] = lambda *argv: "0"           # the commit and its time
    first, rebuild = (script["Release"](version, "name:tag", ["amd64"]) for version in ("1.0.0", "1.0.0+rebuild1"))
    root = script["SOURCES"] / first.sysroot("amd64")
    for path in (script["OUTPUT"], script["SOURCES"], root):
        path.mkdir(parents=True)
    first.sbom.add_debian_package("amd64", "libssl-dev", "3.5.1-1", "openssl", "3.5.1-1")
    (script["OUTPUT"] / "rusd-1.0.0.spdx.json").write_text(first.sbom.text())
    (root / "files").write_text("./libssl.a libssl-dev 3.5.1-1 openssl 3.5.1-1\n")
    first.check_version_is_new("amd64")
    (root / "files").write_text("./libssl.a libssl-dev 3.5.1-2 openssl 3.5.1-2\n")
    with pytest.raises(script["Failure"], match="libssl-dev: set a higher REBUILD"):
        first.check_version_is_new("amd64")
    rebuild.check_version_is_new("amd64")


def test_every_compilation_has_cppflags(directory):
    """They select the headers of the release's libraries."""
    printed = subprocess.check_output(["make", "-n", "BUILD=" + directory, "CPPFLAGS=-DSYSROOT", "all"], cwd=TOP, env={"PATH": os.environ["PATH"]}, text=True)
    commands = [line for line in printed.splitlines() if " -c -o " in line]
    check(commands, printed)
    for command in commands:
        check("-DSYSROOT" in command, command)


def test_image_settings(oci):
    config = oci.drop_in_config(CONTAINERFILE)
    check(config == {"Env": ["PATH=/usr/local/bin:/usr/bin"], "WorkingDir": "/var/lib/etcd", "ExposedPorts": {"2379/tcp": {}, "2380/tcp": {}},
                     "Cmd": ["/usr/local/bin/etcd"]}, str(config))
    for line in ("USER 2379", "COPY README /", "ENV A=$B", "ENV A b", "EXPOSE 53/udp", "CMD etcd", "FROM debian"):
        with pytest.raises(ValueError, match="cannot translate"):
            oci.drop_in_config(CONTAINERFILE + line + "\n")


def test_image_is_reproducible(oci, directory):
    def build(name, files, mode, mtime):
        root = Path(directory, name)
        (root / "tmp").mkdir(parents=True)
        (root / "tmp").chmod(mode)
        for file in files:
            (root / file).write_text(file)
            os.utime(root / file, (mtime, mtime))
        return oci.image_archive("localhost:5000/name:tag", {"amd64": root, "arm64": root}, {}, {}, 1000)

    first = build("first", "abc", 0o1777, 1)
    check(first == build("second", "cba", 0o3777, 2000), "the archives differ")
    check(first != build("third", "abc", 0o755, 1), "permissions are lost")
    with tarfile.open(fileobj=io.BytesIO(first)) as tar:
        top, = json.load(tar.extractfile("index.json"))["manifests"]
        index = json.load(tar.extractfile("blobs/" + top["digest"].replace(":", "/")))
    check(top["annotations"]["org.opencontainers.image.ref.name"] == "tag", str(top))
    check([each["platform"]["architecture"] for each in index["manifests"]] == ["amd64", "arm64"], str(index))


def test_image_suits_docker(oci, tmp_path):
    """Follows manifest.json as docker load does with the classic image store."""
    roots = {name: tmp_path / name for name in ("arm64", "amd64")}
    for name, root in roots.items():
        (root / name).mkdir(parents=True)
    tags = {}
    with tarfile.open(fileobj=io.BytesIO(oci.image_archive("name:1", roots, {}, {}, 1000))) as tar:
        for entry in json.load(tar.extractfile("manifest.json")):
            config = json.load(tar.extractfile(entry["Config"]))
            check([oci.digest(gzip.decompress(tar.extractfile(path).read())) for path in entry["Layers"]] == config["rootfs"]["diff_ids"], str(entry))
            tags[config["architecture"]] = entry["RepoTags"]
    check(tags == {"amd64": ["name:1-amd64", "name:1"], "arm64": ["name:1-arm64"]}, str(tags))


def test_image_has_no_local_ca(directory):
    top = Path(directory)
    for name, text in {"rusd/share/doc/rusd/licenses/README": "", "rusd/bin/rusd": "", "debian/etc/ssl/certs/ca-certificates.crt": "local\n",
                       "debian/usr/share/doc/ca-certificates/copyright": "", "debian/usr/share/ca-certificates/mozilla/B.crt": "first",
                       "debian/usr/share/ca-certificates/mozilla/a.crt": "second\n"}.items():
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        (top / name).write_text(text)
    subprocess.run(["tar", "-cf", "rusd.tar", "rusd"], cwd=top, check=True)
    subprocess.run([TOP + "/contrib/container/make-root", "rusd.tar", "root"], cwd=top, env=os.environ | {"DEBIAN_ROOT": "debian"}, check=True)
    check((top / "root/etc/ssl/certs/ca-certificates.crt").read_text() == "first\nsecond\n", "the bundle is not that of the package")


def test_install(directory):
    """Programs that cannot run here are installed with their completion and the licence, whatever the umask."""
    tree, root = Path(directory, "tree"), Path(directory, "root")
    tree.mkdir()
    for name in ("GNUmakefile", "README", "contrib", "doc", "src", "test"):
        (tree / name).symlink_to(Path(TOP, name))
    (tree / "LICENSE.txt").write_text("terms")
    (tree / "rusdctl").write_text("for another CPU")
    fish = root / "etc/fish/completions"
    fish.mkdir(parents=True)
    (fish / "etcdctl.fish").write_text("the administrator's")
    subprocess.run(["make", "-s", "install", "install-etcd-names", "PROGRAMS=rusdctl", "DESTDIR=%s" % root], cwd=tree, env={"PATH": os.environ["PATH"]}, umask=0o077, check=True)

    share = root / "usr/local/share"
    check(not (tree / "build").exists(), "something was compiled")
    check((share / "doc/rusd/licenses" / "LICENSE.txt").read_text() == "terms", "the licence")
    check((share / "zsh/site-functions/_etcdutl").read_text().startswith("#compdef etcdutl\n"), "zsh's completion")
    check(os.readlink(fish / "rusdctl.fish") == "/usr/local/share/fish/vendor_completions.d/rusdctl.fish", "fish's link")
    check((fish / "etcdctl.fish").read_text() == "the administrator's", "a file in /etc was replaced")
    private = [path for path in share.rglob("*") if not path.stat().st_mode & 0o004]
    check(not private, "other users cannot read %s" % private)
