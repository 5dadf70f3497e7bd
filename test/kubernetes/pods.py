"""The pods of the Helm chart without a kubelet: the rendered command, variables and volumes, with the programs of the build.  Needs root.

The pods share one network namespace and one file system, so each gets its own address for 0.0.0.0 and
its own directories for the mount paths.

test/kubernetes/pods.py
"""
from __future__ import annotations

import contextlib
import re
import shlex
import shutil
import subprocess
import time
from pathlib import Path
from urllib.parse import urlparse

import pytest

import alone
from certs import Authority
from node import SLOW_DISK, TOP, alive, children_of, wait_until
from rendering import CERTIFICATES, PASSWORD, render, variables

pytestmark = [pytest.mark.slow, pytest.mark.plain, pytest.mark.alone]


class Pod:
    def __init__(self, objects, number, build, directory):
        self.name, self.address, self.build, self.process = "rusd-%d" % number, "127.0.0.%d" % (number + 1), build, None
        self.root, spec = Path(directory, self.name), objects["StatefulSet/rusd"]["spec"]["template"]["spec"]
        self.container, = spec["containers"]
        self.mounts = {mount["name"]: mount["mountPath"] for mount in self.container["volumeMounts"]}
        volumes = {volume["name"]: volume for volume in spec["volumes"]}
        for name, path in self.mounts.items():
            Path(self.placed(path)).mkdir(parents=True, exist_ok=True)
            secret, settings = (volumes.get(name, {}).get(kind, {}) for kind in ("secret", "configMap"))
            for item in (secret or settings).get("items", []):
                content = objects["ConfigMap/" + settings["name"]]["data"][item["key"]] if settings else secret["secretName"] * 8
                Path(self.placed(path), item["path"]).write_text(content)
        self.environment = {name: self.placed(value) for name, value in variables(self.container).items() if isinstance(value, str)}
        self.environment.update(PATH=build, TMPDIR=self.placed(self.mounts["scratch"]), RUSD_WAL_SEGMENT_SIZE="4MiB", RUSDCTL_COMMAND_TIMEOUT="30s")
        self.host = urlparse(self.environment["RUSDCTL_ENDPOINTS"]).hostname

    def placed(self, text):
        text = text.replace("$(POD)", self.name).replace("0.0.0.0", self.address)
        return re.sub("|".join(self.mounts.values()), lambda path: str(self.root) + path[0], text)

    def launch(self):
        self.process = subprocess.Popen([*map(self.placed, self.container["command"]), "--log-level=error"], env=self.environment, cwd="/proc")

    def stop(self):
        self.process.terminate()
        self.process.wait(SLOW_DISK)

    def kill(self):
        """The last members would wait for a quorum before they stop."""
        family = children_of(self.process.pid) if self.process.poll() is None else []
        self.process.kill()
        self.process.wait()
        wait_until(lambda: not any(map(alive, family)), "all processes of the pod end")

    def run(self, *words, check=True):
        """Like the root of the image, /proc is not writable."""
        done = subprocess.run(words, env=self.environment, cwd="/proc", stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=SLOW_DISK)
        assert done.returncode == 0 or not check, done.stdout + done.stderr
        return done

    def wait_ready(self):
        wait_until(lambda: self.process.poll() is not None or self.run("rusdctl", "get", "x", check=False).returncode == 0, "the pod is ready", SLOW_DISK, 0.2)
        assert self.process.poll() is None


@contextlib.contextmanager
def running(found):
    with contextlib.ExitStack() as stack:
        alone.put("/etc/hosts", "".join("%s %s\n" % (pod.address, pod.host) for pod in found))
        for pod in found:
            pod.launch()
            stack.callback(pod.kill)
        for pod in found:
            pod.wait_ready()
        yield


@pytest.fixture
def pods(build, directory):
    objects = render("auth.existingSecret=rusd-root", release="rusd")
    found = {pod.name: pod for pod in (Pod(objects, number, build, directory) for number in range(3))}
    with running(found.values()) if alone.is_inside() else contextlib.nullcontext():
        yield found


@pytest.mark.parametrize("values", [PASSWORD, CERTIFICATES, PASSWORD + "," + CERTIFICATES], ids=["password", "certificates", "both"])
def test_open_store_is_closed(build, directory, values):
    """Each choice protects existing data from the moment the pod serves again.  The stranger trusts the server, and has no credentials."""
    def stranger(pod):
        flags = ["--%s=%s" % (name, pod.environment[variable]) for name in ("endpoints", "cacert") if (variable := "RUSDCTL_" + name.upper()) in pod.environment]
        return pod.run(shutil.which("env"), "-i", build + "/rusdctl", *flags, "get", "key", check=False)
    pod = Pod(render("replicas=1", release="rusd"), 0, build, directory)
    with running([pod]):
        pod.run("rusdctl", "put", "key", "private")
        assert "private" in stranger(pod).stdout
    pod = Pod(render(values + ",replicas=1,auth.allowAnonymous=false", release="rusd"), 0, build, directory)
    if "client-tls" in pod.mounts:
        authority = Authority(directory, "ca")
        for source, name in zip((authority.cert, *authority.issue("rusd", dns=pod.host)), ("ca.crt", "tls.crt", "tls.key")):
            shutil.copy(source, Path(pod.placed(pod.mounts["client-tls"]), name))
    with running([pod]):
        refused = stranger(pod)
        assert refused.returncode != 0 and re.search("user name is empty|certificate required", refused.stderr), refused.stdout + refused.stderr
        assert "private" in pod.run("rusdctl", "get", "key").stdout


def test_undo_as_in_the_manual(pods):
    """The pod of the manual's commands is down during the delete, so only the others know its time."""
    section = Path(TOP, "doc/undo.md").read_text().partition("## In a pod of the Helm chart\n")[2].partition("\n## ")[0]
    commands = [shlex.split(line) for line in section.splitlines() if line.startswith("    kubectl ")]
    assert len(commands) == 3 and all(words[:4] == ["kubectl", "exec", "rusd-0", "--"] for words in commands)
    asked, other = pods["rusd-0"], pods["rusd-1"]
    for number in range(20):
        other.run("rusdctl", "put", "jobs/%d" % number, "value %d" % number)
    before = other.run("rusdctl", "get", "jobs/", "--prefix").stdout
    asked.stop()
    # After a short absence, the pod's own bounds of the time would be narrow enough.
    end = time.time() + 3
    wait_until(lambda: time.time() > end, "the clock advances", every=0.1)
    other.wait_ready()
    other.run("rusdctl", "del", "jobs/", "--prefix")
    asked.launch()
    asked.wait_ready()

    listed, _, _ = (asked.run(*words[4:]) for words in commands)
    assert 'DELETE  20 keys with the prefix "jobs/"' in listed.stdout and "Warning: could not" not in listed.stderr
    assert other.run("rusdctl", "get", "jobs/", "--prefix").stdout == before

    other.run("rusdctl", "del", "jobs/", "--prefix")
    done = asked.run(*commands[0][4:])
    for _ in range(2):
        done = asked.run(*shlex.split(done.stderr.splitlines()[-1]))
    assert other.run("rusdctl", "get", "jobs/", "--prefix").stdout == before
