"""The files of make release: each is installed and serves a put and a get, and a second build is identical.

Needs root, the network and the tools that README here names.  The other architecture runs under qemu-user.

test/packages/release.py
"""
from __future__ import annotations

import contextlib
import hashlib
import json
import os
import platform
import re
import shutil
import subprocess
import tarfile
from pathlib import Path

import pytest
import yaml

from node import SLOW_DISK, TOP, check, missing, wait_until

pytestmark = [pytest.mark.manual, pytest.mark.busy, pytest.mark.skipif(os.geteuid() != 0, reason="installing needs root")]

RELEASE = Path(TOP, "dist/release")
CPUS = {"amd64": "x86_64", "arm64": "aarch64"}
ARCHITECTURES = os.environ.get("ARCHITECTURES", "").split() or list(CPUS)
NOBODY = 65534
each_architecture = pytest.mark.parametrize("arch", ARCHITECTURES)


def run(*argv, **options):
    done = subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, text=True, **options)
    check(done.returncode == 0, "%s: status %d\n%s%s" % (" ".join(map(str, argv)), done.returncode, done.stdout, done.stderr))
    return done.stdout


def tool(name):
    return shutil.which(name) or missing(name)


def helm():
    return os.path.abspath(tool(os.environ.get("HELM") or shutil.which(TOP + "/build/helm/bin/helm") or "helm"))


def released(pattern):
    path, = RELEASE.glob(pattern)
    return path


def sha256(path):
    return hashlib.sha256(path.read_bytes()).hexdigest()


def sbom():
    return json.loads(released("*.spdx.json").read_text())


def from_tarball(arch, name):
    with tarfile.open(released("*-%s.tar.gz" % CPUS[arch])) as tar:
        return tar.extractfile(tar.next().name + "/" + name).read()


def emulator(root, arch):
    """Copies QEMU into the root if it is needed.  Returns the words to put before a program, because binfmt_misc would change the host."""
    if CPUS[arch] == platform.machine():
        return []
    qemu = tool("qemu-" + CPUS[arch])
    (root / "qemu").mkdir()
    for path in [qemu, *re.findall(r"(/\S+) \(0x", run("ldd", qemu))]:
        shutil.copy(path, root / "qemu")
    loader, = (root / "qemu").glob("ld-*")
    return ["/qemu/" + loader.name, "--library-path", "/qemu", "/qemu/" + os.path.basename(qemu)]


# ---- checksums and SBOM ----

def test_checksums():
    listed = re.findall(r"^(.*): OK$", run("sha256sum", "--strict", "-c", "SHA256SUMS", cwd=RELEASE, env={"LC_ALL": "C", "PATH": os.defpath}), re.M)
    check(sorted([*listed, "SHA256SUMS"]) == sorted(os.listdir(RELEASE)), "SHA256SUMS lists %s" % listed)
    described = {each["packageFileName"]: each["checksums"][0]["checksumValue"] for each in sbom()["packages"] if "packageFileName" in each}
    check(described == {name: sha256(RELEASE / name) for name in listed if not name.endswith(".spdx.json")}, "the SBOM describes %s" % described)


@each_architecture
def test_sbom(arch):
    """The versions are those of the libraries in the programs, and not those of the build machine."""
    packages = {each["SPDXID"]: each for each in sbom()["packages"]}
    linked = dict(packages[link["relatedSpdxElement"]]["sourceInfo"].split()[-2:] for link in sbom()["relationships"]
                  if (link["spdxElementId"], link["relationshipType"]) == ("SPDXRef-rusd-" + arch, "STATIC_LINK"))
    check({"c-ares", "glibc", "jansson", "libseccomp", "libxcrypt", "libyaml", "libzstd", "nghttp2", "openssl", "protobuf-c", "zlib"} <= set(linked), str(linked))
    check(("OpenSSL %s " % linked["openssl"].split("-")[0]).encode() in from_tarball(arch, "bin/rusd"), "rusd has another OpenSSL than " + linked["openssl"])
    check(linked["openssl"].startswith("3.5."), "OpenSSL is not Debian 13's")
    purls = " ".join(reference["referenceLocator"] for each in packages.values() for reference in each.get("externalRefs", []))
    check(re.search(r"pkg:deb/debian/libssl-dev@\S+\?arch=%s&distro=debian-13&upstream=openssl%%40" % arch, purls), purls)
    check("pkg:golang/github.com/rclone/rclone@v1." in purls, purls)


@each_architecture
def test_versions(arch):
    """All formats have the same one, also in a rebuild, and the server needs the client of that version."""
    version = sbom()["name"].removeprefix("rusd-")
    check(all(version in name for name in os.listdir(RELEASE) if name != "SHA256SUMS"), "a file has another version")
    check(image_name().endswith("-rusd." + version.replace("+rebuild", ".")), image_name())
    check("rusd-client (= %s)" % version in run("dpkg-deb", "--field", released("rusd_*_%s.deb" % arch), "Depends"), "any client is accepted")


# ---- tarball and packages, under systemd ----

@pytest.fixture(scope="module")
def debian():
    """A minimal system with systemd, rpm and the three shells, which is kept for later runs."""
    suite = platform.freedesktop_os_release()["VERSION_CODENAME"]
    path = Path(TOP, "build/release-system", suite)
    if not path.with_suffix(".done").exists():
        path.mkdir(parents=True, exist_ok=True)
        run("rm", "-rf", "--one-file-system", path)
        run(tool("debootstrap"), "--variant=minbase", "--include=systemd,systemd-sysv,dbus,procps,rpm,bash-completion,zsh,fish", suite, path,
            os.environ.get("DEBIAN_MIRROR") or "http://deb.debian.org/debian")
        path.with_suffix(".done").touch()
    return path


class System:
    """A running Debian with the release files in /release."""

    def __init__(self, root, arch):
        self.root, self.arch = root, arch
        self.emulator = " ".join(emulator(root, arch))
        shutil.copytree(RELEASE, root / "release")
        shutil.copy(TOP + "/test/packages/complete", root)
        (root / "etc/hosts").write_text("127.0.0.1 localhost\n")
        # The witness belongs on another machine, and has the same default port.
        (root / "etc/default/rusd-witness").write_text("OPTIONS=--listen-client-urls http://localhost:12379\n")
        self.bin = None

    def boot(self, action, *argv):
        return run(TOP + "/test/packages/boot", action, self.root, *argv, timeout=5 * SLOW_DISK)

    def shell(self, *commands):
        return [self.boot("run", "bash", "-c", "PATH=/usr/local/bin:$PATH; " + command) for command in commands][-1]

    def expect_programs_in(self, directory):
        self.bin = directory
        if self.emulator:
            self.shell("mkdir /etc/systemd/system/rusd.service.d", "systemctl mask rusd-witness")
            (self.root / "etc/systemd/system/rusd.service.d/qemu.conf").write_text("[Service]\nExecStart=\nExecStart=%s %s/rusd\n" % (self.emulator, directory))

    def ctl(self, arguments):
        return self.shell("%s %s/rusdctl --command-timeout=%ds --dial-timeout=%ds %s" % (self.emulator, self.bin, SLOW_DISK, SLOW_DISK, arguments))

    def pid(self):
        return self.shell("systemctl show -P MainPID rusd").strip()

    def check_value(self):
        # Waits for a start that the package has begun.
        self.shell("systemctl start rusd")
        check(self.ctl("get greeting --print-value-only") == "hello\n", "the value is missing")

    def check_installation(self, licenses, *completed):
        self.shell("! systemctl is-active rusd | grep -x inactive", "systemctl start rusd")
        self.ctl("put greeting hello")
        self.check_value()
        check(self.shell("stat -c %%U /proc/%s /var/lib/rusd" % self.pid()).split() == ["rusd", "rusd"], "the unit's user")
        for name in ("rusd", "rusdctl", "rusd_waldump", "rusd_witness"):
            check((self.root / self.bin[1:] / name).read_bytes() == from_tarball(self.arch, "bin/" + name), name + " is not the program of the tarball")
        self.shell(*("test -s %s/openssl.copyright -a -s %s/common-licenses/LGPL-2.1" % (path, path) for path in licenses))
        if not self.emulator:
            self.shell("systemctl start rusd-witness", "test $(stat -c %U /var/lib/rusd-witness) = rusd-witness", "/complete " + " ".join(completed))

    def check_upgrade(self, command):
        before = self.pid()
        self.shell("echo RUSD_LOG_LEVEL=warn >>/etc/default/rusd", command, "grep -x RUSD_LOG_LEVEL=warn /etc/default/rusd")
        check(self.pid() != before, "the upgrade did not restart the node")
        self.check_value()

    def check_removal(self, remove, install):
        self.shell(remove, "! pgrep -u rusd,rusd-witness", "test ! -e /usr/bin/rusd", install)
        self.check_value()


@pytest.fixture
def system(debian, directory, arch):
    root, upper, work = (Path(directory, name) for name in ("root", "upper", "work"))
    for path in (root, upper, work):
        path.mkdir()
    with contextlib.ExitStack() as stack:
        run("mount", "-t", "overlay", "-o", "lowerdir=%s,upperdir=%s,workdir=%s" % (debian, upper, work), "overlay", root)
        stack.callback(run, "umount", root)
        started = System(root, arch)
        stack.callback(started.boot, "stop")
        started.boot("start")
        yield started


@each_architecture
def test_tarball(system, arch):
    system.expect_programs_in("/usr/local/bin")
    system.shell("tar -xf /release/rusd-*-linux-%s.tar.gz --strip-components=1 -C /usr/local" % CPUS[arch],
                 "systemd-sysusers && systemctl daemon-reload && systemctl enable --now rusd",
                 "ln -s /usr/local/share/fish/vendor_completions.d/rusdctl.fish /etc/fish/completions")
    system.check_installation(["/usr/local/share/doc/rusd/licenses"], "rusdctl")


@each_architecture
def test_deb(system, arch):
    system.expect_programs_in("/usr/bin")
    # dpkg resolves the dependencies of rusd-etcd in the native architecture.
    install = "dpkg -i /release/*_%s.deb%s" % (arch, "" if system.emulator else " /release/*_all.deb")
    system.shell("dpkg --add-architecture " + arch, install)
    system.check_installation(["/usr/share/doc/%s/licenses" % name for name in ("rusd", "rusd-client", "rusd-witness")], "rusdctl", "etcdctl", "etcdutl")
    install = "dpkg -i /release/rusd_*_%s.deb" % arch
    system.check_upgrade(install)
    system.check_removal("dpkg -r rusd-etcd rusd:%s rusd-witness:%s" % (arch, arch), install)


@each_architecture
def test_rpm(system, arch):
    """The system is Debian, so rpm knows none of the dependencies, and zsh needs RHEL's directory on its path."""
    system.expect_programs_in("/usr/bin")
    rpm, package = "rpm --nodeps --ignorearch ", " /release/*.%s.rpm" % CPUS[arch]
    system.shell(rpm + "-i" + package, "! systemctl is-active rusd", "! systemctl is-enabled rusd", "systemctl enable --now rusd",
                 "rm -rf /usr/local/share/zsh/site-functions", "mkdir -p /usr/local/share/zsh", "ln -s /usr/share/zsh/site-functions /usr/local/share/zsh")
    system.check_installation(["/usr/share/licenses/rusd", "/usr/share/doc/rusd/licenses"], "rusdctl")
    check(system.shell("rpm -q --qf '[%{FILEFLAGS:fflags} %{FILENAMES}\\n]' rusd | grep /etc/") == "cn /etc/default/rusd\n", "not %config(noreplace)")
    system.check_upgrade(rpm + "--reinstall" + package)
    system.shell("systemctl is-enabled rusd")
    system.check_removal("rpm -e rusd && test ! -L /etc/systemd/system/multi-user.target.wants/rusd.service", rpm + "-i" + package)
    system.shell("grep -x RUSD_LOG_LEVEL=warn /etc/default/rusd.rpmsave")


# ---- image and chart, in a chroot ----

class Container:
    def __init__(self, directory, arch, tag):
        layout, bundle = "%s/layout:image" % directory, Path(directory, "bundle")
        # umoci cannot choose among platforms.
        run(tool("skopeo"), "--insecure-policy", "--override-arch", arch, "copy", "oci-archive:%s:%s" % (released("*.oci.tar"), tag), "oci:" + layout)
        run(tool("umoci"), "unpack", "--image", layout, bundle)
        self.root = bundle / "rootfs"
        self.process = json.loads((bundle / "config.json").read_text())["process"]
        self.variables = dict(pair.split("=", 1) for pair in self.process["env"])
        self.user = self.process["user"]["uid"]
        self.emulator = emulator(self.root, arch)

    def command(self, program, *arguments):
        path = next(path for path in (os.path.join(each, program) for each in self.variables["PATH"].split(":")) if os.path.lexists(str(self.root) + path))
        return ["env", "-i", *("%s=%s" % pair for pair in self.variables.items()), tool("unshare"), "--root", self.root, "--wd", self.process["cwd"],
                "--setuid", str(self.user), "--setgid", str(self.user), *self.emulator, path, *arguments]

    def check_serves(self, argv):
        with subprocess.Popen(self.command(*argv)) as server:
            try:
                put = self.command("etcdctl", "put", "greeting", "hello")
                wait_until(lambda: server.poll() is not None or subprocess.run(put).returncode == 0, "a put", SLOW_DISK)
                check(server.poll() is None, "the server has exited")
                check(run(*self.command("etcdctl", "--command-timeout=%ds" % SLOW_DISK, "get", "greeting", "--print-value-only")) == "hello\n", "the value is missing")
            finally:
                server.terminate()


def image_name():
    with tarfile.open(released("*.oci.tar")) as tar:
        index, = json.load(tar.extractfile("index.json"))["manifests"]
    return index["annotations"]["io.containerd.image.name"]


@pytest.mark.alone
@each_architecture
def test_image(directory, arch):
    container = Container(directory, arch, image_name().rpartition(":")[2])
    check((container.root / "usr/bin/rusd").read_bytes() == from_tarball(arch, "bin/rusd"), "rusd is not the program of the tarball")
    check((container.root / "etc/ssl/certs/ca-certificates.crt").read_text().count("BEGIN CERTIFICATE") > 100, "too few CAs")
    check((container.root / "var/lib/etcd").stat().st_mode & 0o7777 == 0o1777, "not every user can create a data directory")
    container.check_serves(container.process["args"])


@pytest.mark.alone
@each_architecture
def test_chart(directory, arch):
    """Runs the rendered pod of a single member from the image that it names.  make check-kubernetes has the real kubelet."""
    printed = run(helm(), "template", "kv", released("*.tgz"), "--kube-version=1.34.0", "--set=replicas=1,tls.peer.enabled=false,auth.allowAnonymous=true", cwd=directory)
    objects = {(each["kind"], each["metadata"]["name"]): each for each in yaml.safe_load_all(printed) if each}
    statefulset = objects["StatefulSet", "kv-rusd"]["spec"]
    pod = statefulset["template"]["spec"]
    spec = pod["containers"][0]
    container = Container(directory, arch, spec["image"].rpartition(":")[2])
    container.user = pod["securityContext"]["runAsUser"]

    def expand(text):
        return re.sub(r"\$\((\w+)\)", lambda match: container.variables[match[1]], text)

    for source in spec.get("envFrom", []):
        container.variables.update(objects["ConfigMap", source["configMapRef"]["name"]]["data"])
    for variable in spec["env"]:
        fields = {"metadata.name": "kv-rusd-0", "metadata.namespace": "default"}
        container.variables[variable["name"]] = expand(variable["value"]) if "value" in variable else fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
    config_maps = {volume["name"]: volume["configMap"] for volume in pod["volumes"] if "configMap" in volume}
    for mount in spec["volumeMounts"]:
        path = container.root / mount["mountPath"][1:]
        path.mkdir(parents=True, exist_ok=True)
        os.chown(path, container.user, container.user)
        if source := config_maps.get(mount["name"]):
            for item in source["items"]:
                (path / item["path"]).write_text(objects["ConfigMap", source["name"]]["data"][item["key"]])
    (container.root / "etc/hosts").write_text("127.0.0.1 localhost kv-rusd-0.%s.default.svc.cluster.local\n" % statefulset["serviceName"])
    container.check_serves([expand(word) for word in spec["command"] + spec.get("args", [])])


# ---- the second build ----

def test_reproducible(directory):
    """Builds the same commit later, elsewhere, and with another user, umask, time zone and locale.

    ccache is not used, except for the architecture that CACHED names.
    """
    commit, cflags = re.fullmatch(r"commit (\w+), CFLAGS=(.*)", next(each["sourceInfo"] for each in sbom()["packages"] if "sourceInfo" in each)).groups()
    home = Path(directory, "another place")
    clone, programs = home / "clone", Path(directory, "bin")
    home.mkdir()
    home.chmod(0o2775)
    programs.mkdir()
    run("git", "init", "-q", clone)
    run("git", "-C", clone, "fetch", "-q", "--depth=1", TOP, commit)
    run("git", "-C", clone, "checkout", "-q", commit)
    shutil.copytree(os.environ.get("RELEASE_LIBRARIES") or TOP + "/build/release-libraries", home / "libraries")
    shutil.copy(helm(), programs / "helm")
    if os.environ.get("CACHED"):
        (programs / (CPUS[os.environ["CACHED"]] + "-linux-gnu-gcc")).symlink_to(tool("ccache"))
        run("cp", "-r", run("ccache", "--get-config", "cache_dir").strip(), home / "ccache")
    run("chown", "-R", "%d:%d" % (NOBODY, NOBODY), home)

    locale = [name for name in run("locale", "-a").split() if name not in ("C", "POSIX")][-1]
    run("make", "release", "IMAGE=" + image_name().rpartition(":")[0], "REBUILD=" + sbom()["name"].partition("+rebuild")[2],
        "ARCHITECTURES=" + " ".join(ARCHITECTURES), cwd=clone, user=NOBODY, group=NOBODY, extra_groups=[], umask=0o077,
        env={"PATH": "%s:/usr/bin:/bin" % programs, "HOME": str(home), "TZ": "FAR-14", "LC_ALL": locale, "CFLAGS": cflags,
             "RELEASE_LIBRARIES": str(home / "libraries"), "CCACHE_DIR": str(home / "ccache")})
    first, second = ({path.name: sha256(path) for path in each.iterdir()} for each in (RELEASE, clone / "dist/release"))
    check(first == second, "these files differ: %s" % sorted({name for name, _ in first.items() ^ second.items()}))
