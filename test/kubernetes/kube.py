"""Drives the Kubernetes node of test/kubernetes/node: commands, Helm releases and a writing client.

test/kubernetes/kube.py
"""
from __future__ import annotations

import io
import json
import os
import shutil
import subprocess
import tarfile
import tempfile
import time
import uuid
from collections.abc import Callable, Sequence
from typing import Any, TypeVar

import pytest
import yaml

HERE = os.path.dirname(os.path.abspath(__file__))
from node import TOP, Failure, check, missing, wait_until
from upgrades import LAST

DIR = os.path.realpath(os.environ.get("KUBE_DIR") or os.path.join(TOP, "build", "kubernetes"))
ROOT = DIR + "/run/root"                # the node's root directory
CHART = "/src/contrib/helm"
REPOSITORY = "localhost/rusd"
with open(os.path.join(TOP, "contrib/helm/Chart.yaml")) as chart:
    TAG = yaml.safe_load(chart)["appVersion"]
IMAGE = "%s/etcd:%s" % (REPOSITORY, TAG)
LIMIT = 600                             # seconds for any one step, on an overloaded machine

# The node has no kube-proxy, no cache for names in DNS, and perhaps only two cores.
NODE_VALUES = ("service.clusterIP=None", "minReadySeconds=0", "resources.requests.cpu=10m", "jobResources.requests.cpu=10m")

T = TypeVar("T")


def attempt(name: str, *words: str, stdin: str = "", timeout: float = 2 * LIMIT) -> subprocess.CompletedProcess[str]:
    """Runs one of the node's scripts."""
    return subprocess.run([os.path.join(HERE, "node", name), *words], input=stdin, capture_output=True, text=True, timeout=timeout)


def script(name: str, *words: str, **options: Any) -> str:
    done = attempt(name, *words, **options)
    check(done.returncode == 0, "%s %s: %s" % (name, " ".join(words), (done.stdout + done.stderr)[-3000:]))
    return done.stdout


def extract_released_chart(directory: str) -> str:
    """Returns the chart's path."""
    git = shutil.which("git") or missing("git")
    done = subprocess.run([git, "-C", TOP, "archive", LAST, "contrib/helm"], capture_output=True)
    if done.returncode != 0:
        pytest.skip("needs the history of the sources")
    tarfile.open(fileobj=io.BytesIO(done.stdout)).extractall(directory)
    return directory + "/contrib/helm"


def until(condition: Callable[[], T | None], what: str) -> T:
    """Polls slowly, because each poll starts kubectl."""
    return wait_until(condition, what, LIMIT, every=1)


def measured(what: str, seconds: float, goal: float | None = None) -> None:
    print("# %s: %.1f s%s" % (what, seconds, " (goal: %g s)" % goal if goal else ""), flush=True)


class Writer:
    """A client that writes while the block runs."""

    def __init__(self, endpoints: Sequence[str], *options: str) -> None:
        self.prefix = "/written/" + uuid.uuid4().hex[:8]
        self.output = "%s/run/writer-%s" % (DIR, self.prefix[-8:])
        with open(self.output, "w") as output, open(self.output + ".errors", "w") as errors:
            self.process = subprocess.Popen([HERE + "/node/beside", HERE + "/writer.py", self.prefix, *endpoints, *options], stdout=output, stderr=errors)

    def __enter__(self) -> Writer:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()

    def times(self) -> list[float]:
        """When each write was acknowledged."""
        with open(self.output) as output:
            return [float(line) for line in output if line.endswith("\n")]

    def progresses(self) -> float:
        """Waits for ten more writes, and returns the time of the last."""
        wanted = len(self.times()) + 10
        wait_until(lambda: len(self.times()) >= wanted or self.process.poll() is not None, "writes succeed: see %s.errors" % self.output, LIMIT)
        check(self.process.poll() is None, "the writer has exited: see %s.errors" % self.output)
        return self.times()[-1]

    def longest_pause(self, since: float) -> float:
        self.progresses()
        times = [when for when in self.times() if when >= since]
        return max(later - earlier for earlier, later in zip(times, times[1:]))

    def lost(self, ctl: Callable[..., str]) -> list[int]:
        """The numbers of the acknowledged writes that the member behind ctl lacks."""
        acknowledged = len(self.times())
        check(acknowledged, "no write was acknowledged")
        keys = set(ctl("get", "--prefix", "--keys-only", self.prefix).split())
        return [number for number in range(acknowledged) if "%s/%d" % (self.prefix, number) not in keys]

    def verify(self, ctl: Callable[..., str]) -> None:
        lost = self.lost(ctl)
        check(not lost, "%d acknowledged writes are lost: %s" % (len(lost), lost[:5]))


class Namespace:
    """A new namespace that enforces restricted pod security.  It is deleted after the block, unless that fails."""

    def __init__(self, purpose: str) -> None:
        self.name = "%s-%s" % (purpose, uuid.uuid4().hex[:4])
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        self.create({"kind": "Namespace", "metadata": {"name": self.name, "labels": labels}})
        until(lambda: self.get("serviceaccounts"), "the default service account exists")

    def __enter__(self) -> Namespace:
        return self

    def __exit__(self, kind: type | None, error: BaseException | None, _: object) -> None:
        if isinstance(error, Failure):
            raise Failure("%s\n%s" % (error, self.kubectl("get", "pods"))) from None
        if kind is None:
            self.kubectl("delete", "namespace", self.name, "--wait=false")

    def kubectl(self, *words: str, stdin: str = "") -> str:
        return script("in", "kubectl", "-n", self.name, *words, stdin=stdin)

    def create(self, *objects: dict[str, Any]) -> None:
        self.kubectl("create", "-f", "-", stdin="\n".join(json.dumps({"apiVersion": "v1", **one}) for one in objects))

    def get(self, kind: str, *words: str) -> dict[str, Any]:
        return {item["metadata"]["name"]: item for item in json.loads(self.kubectl("get", kind, "-o", "json", *words))["items"]}

    def secret(self, name: str, data: dict[str, str]) -> None:
        self.create({"kind": "Secret", "metadata": {"name": name}, "stringData": data})

    def change_secret(self, name: str, data: dict[str, str]) -> None:
        self.kubectl("patch", "secret", name, "-p", json.dumps({"stringData": data}))

    def service(self, name: str, **spec: Any) -> None:
        """A headless Service for the pods that pod() has created with this app."""
        self.create({"kind": "Service", "metadata": {"name": name}, "spec": {"clusterIP": "None", "selector": {"app": name}, **spec}})

    def pod(self, name: str, app: str, container: dict[str, Any], user: int = 12345, **spec: Any) -> None:
        restricted = {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}, "runAsNonRoot": True, "runAsUser": user,
                      "seccompProfile": {"type": "RuntimeDefault"}}
        self.create({"kind": "Pod", "metadata": {"name": name, "labels": {"app": app}},
                     "spec": {"enableServiceLinks": False, "containers": [{"name": "main", "securityContext": restricted, **container}], **spec}})

    def tries(self, pod: str, *words: str) -> subprocess.CompletedProcess[str]:
        return attempt("in", "kubectl", "-n", self.name, "exec", pod, "--", *words)

    def ctl(self, pod: str) -> Callable[..., str]:
        return lambda *words: self.kubectl("exec", pod, "--", "rusdctl", "--command-timeout=2m", "--dial-timeout=30s", *words)

    def add_volumes(self, count: int) -> None:
        """Empty volumes that belong to root, as a provisioner makes them.  None is used twice."""
        os.makedirs(ROOT + "/volumes", exist_ok=True)
        paths = [tempfile.mkdtemp(dir=ROOT + "/volumes")[len(ROOT):] for _ in range(count)]
        anywhere = {"required": {"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}]}}
        for path in paths:
            os.mkdir(ROOT + path + "/lost+found", 0o700)
        self.create(*({"kind": "PersistentVolume", "metadata": {"generateName": "volume-"},
                       "spec": {"capacity": {"storage": "10Gi"}, "accessModes": ["ReadWriteOnce"], "local": {"path": path}, "nodeAffinity": anywhere}}
                      for path in paths))


def is_ready(pod: dict[str, Any]) -> bool:
    return "deletionTimestamp" not in pod["metadata"] and any(c["type"] == "Ready" and c["status"] == "True" for c in pod["status"].get("conditions", []))


def settings(values: Sequence[str]) -> str:
    """For a new release.  It is open unless it has a password."""
    has_password = any(value.startswith("auth.existingSecret=") for value in values)
    return "--set=" + ",".join((*NODE_VALUES, *([] if has_password else ["auth.allowAnonymous=true"]), *values))


class Release:
    """The chart as a release with this full name."""

    def __init__(self, space: Namespace, name: str = "rusd") -> None:
        self.space, self.name = space, name
        self.domain = "%s-peers.%s.svc.cluster.local" % (name, space.name)
        space.add_volumes(5)

    def helm(self, *words: str) -> subprocess.CompletedProcess[str]:
        return attempt("in", "helm", "-n", self.space.name, *words, "--timeout=%ds" % LIMIT)

    def succeeds(self, *words: str) -> None:
        done = self.helm(*words)
        check(done.returncode == 0, "helm %s: %s" % (" ".join(words), done.stderr))

    def install(self, *values: str, chart: str = CHART) -> None:
        self.succeeds("install", self.name, chart, settings(values))

    def apply(self, *values: str) -> None:
        """As a GitOps tool does it: the rendering sees no cluster."""
        printed = script("in", "env", "KUBECONFIG=/dev/null", "helm", "-n", self.space.name, "template", self.name, CHART, settings(values))
        script("in", "kubectl", "apply", "-f", "-", stdin=printed)

    def resize(self, count: int, *values: str) -> None:
        self.upgrade("replicas=%d" % count, *values)
        self.refresh_mounts()

    def refresh_mounts(self) -> None:
        """A changed annotation makes the kubelet update mounted ConfigMaps and Secrets now, instead of within 90 s."""
        # This fails for a pod that has just gone.
        attempt("in", "kubectl", "-n", self.space.name, "annotate", "--overwrite", "pod", "--all", "refreshed=%f" % time.time())

    def uninstall(self) -> None:
        self.succeeds("uninstall", self.name)
        until(lambda: not self.pods(), "the pods are gone")

    def upgrade(self, *values: str) -> None:
        self.succeeds("upgrade", self.name, CHART, "--reuse-values", "--set=" + ",".join(values))

    def refuses(self, reason: str, *words: str) -> None:
        done = self.helm(*words)
        check(done.returncode != 0 and reason in done.stderr, "helm %s is refused: %s" % (" ".join(words), done.stderr))

    def pods(self) -> dict[str, Any]:
        return self.space.get("pods", "-l", "app.kubernetes.io/component=member,app.kubernetes.io/instance=" + self.name)

    def ctl(self, number: int) -> Callable[..., str]:
        return self.space.ctl("%s-%d" % (self.name, number))

    def members(self, number: int = 0) -> dict[str, Any]:
        return {member.get("name", ""): member for member in json.loads(self.ctl(number)("member", "list", "-w", "json"))["members"]}

    def settles(self, count: int) -> None:
        """Waits until exactly so many pods are up to date and ready, and checks that they are the voters and have never crashed."""
        names = {"%s-%d" % (self.name, number) for number in range(count)}
        self.space.kubectl("rollout", "status", "statefulset/" + self.name, "--timeout=%ds" % LIMIT)
        pods = until(lambda: (now := self.pods()).keys() == names and all(map(is_ready, now.values())) and now, "%d pods are ready" % count)
        restarts = {name: pod["status"]["containerStatuses"][0]["restartCount"] for name, pod in pods.items()}
        check(not any(restarts.values()), "containers were restarted: %s" % restarts)
        # Surplus pods may have gone before their removal, because the quorum did not need them.
        members = until(lambda: (now := self.members()).keys() == names and now, "the pods are the members")
        check(not any(member.get("isLearner") for member in members.values()), "the members are voters: %s" % members)

    def reports(self, condition: str) -> bool:
        """Whether any member has the condition."""
        metrics = script("in", "curl", "-sS", *("http://%s.%s:2381/metrics" % (pod, self.domain) for pod in self.pods()))
        return 'rusd_condition{condition="%s"} 1' % condition in metrics

    def writer(self, count: int, *options: str) -> Writer:
        return Writer(["%s-%d.%s:2379" % (self.name, number, self.domain) for number in range(count)], *options)

    def holds(self, count: int, *writers: Writer) -> None:
        for number in range(count):
            for writer in writers:
                writer.verify(self.ctl(number))

    def lose_volumes(self, *numbers: int, grace_period: int = 1) -> float:
        """Returns once new pods exist, with the time at which the old ones were gone."""
        old = self.pods()
        names = ["rusd-%d" % number for number in numbers]
        self.space.kubectl("delete", "--wait=false", *("pvc/data-" + name for name in names))
        # With more time, members would wait until their data has been replicated again.  -1 is the default.
        self.space.kubectl("delete", "--wait=false", "--grace-period=%d" % grace_period, *("pod/" + name for name in names))

        def replaced() -> bool:
            now = self.pods()
            return all(name in now and now[name]["metadata"]["uid"] != old[name]["metadata"]["uid"] for name in names)
        until(replaced, "the pods are replaced")
        return time.monotonic()
