"""A Kubernetes control plane without machines: its API server and its controllers, and requests to them.

    with ControlPlane(endpoints, directory) as plane:
        plane.post("/api/v1/namespaces", {...})

Both programs are built once, by go, into build/ (twenty minutes on two cores), unless the variable KUBERNETES names a directory that has them.
Pods are made and nobody runs them.

test/clients/controlplane.py
"""
from __future__ import annotations

import http.client
import json
import os
import re
import shutil
import ssl
import subprocess
from typing import Any, Dict, List, Optional, Sequence

from node import PATIENCE, TOP, Failure, free_ports, wait_until

VERSION = "1.37.3"
PLACE = os.environ.get("KUBERNETES") or os.path.join(TOP, "build", "kubernetes-" + VERSION)
PROGRAMS = ["kube-apiserver", "kube-controller-manager"]
TOKEN = "of-the-test"
SHOP = "/api/v1/namespaces/shop"
CONFIGMAPS = SHOP + "/configmaps"
DEPLOYMENTS = "/apis/apps/v1/namespaces/shop/deployments"
Json = Dict[str, Any]


def go(*arguments: str) -> str:
    done = subprocess.run(["go", *arguments], cwd=PLACE, capture_output=True, text=True, env=dict(os.environ, CGO_ENABLED="0", GOFLAGS=""))
    if done.returncode != 0:
        raise Failure("go %s: %s" % (arguments[0], done.stderr.strip()[-600:]))
    return done.stdout


def build() -> None:
    """As parts of a module of our own.  That of Kubernetes names its own parts without a version, so each is given the one that belongs to it."""
    missing = [program for program in PROGRAMS if not os.path.exists(os.path.join(PLACE, program))]
    if not missing:
        return
    os.makedirs(PLACE, exist_ok=True)
    with open(os.path.join(PLACE, "go.mod"), "w") as file:
        file.write("module controlplane\n")
    with open(json.loads(go("mod", "download", "-json", "k8s.io/kubernetes@v" + VERSION))["GoMod"]) as file:
        parts = re.findall(r"^\t(k8s\.io/\S+) v0\.0\.0$", file.read(), re.M)
    with open(os.path.join(PLACE, "go.mod"), "a") as file:
        file.write("require k8s.io/kubernetes v%s\n" % VERSION)
        file.writelines("replace %s => %s v0%s\n" % (part, part, VERSION[1:]) for part in parts)
    with open(os.path.join(PLACE, "needs.go"), "w") as file:
        file.write("//go:build tools\n\npackage controlplane\n\n" + "".join('import _ "k8s.io/kubernetes/cmd/%s"\n' % program for program in PROGRAMS))
    go("mod", "tidy")
    for program in missing:
        go("build", "-trimpath", "-ldflags=-s -w", "-o", program, "k8s.io/kubernetes/cmd/" + program)


class ControlPlane:
    """prefix: of its keys, so that several can have one server.  compaction: how often it removes older revisions.  is_controlled: it has
    controllers.  flags: further ones for the API server."""

    def __init__(self, endpoints: List[str], directory: str, prefix: str = "/test", compaction: str = "5s", is_controlled: bool = True,
                 flags: Sequence[str] = ()) -> None:
        self.flags = flags
        self.endpoints, self.directory, self.prefix, self.compaction, self.is_controlled = endpoints, directory, prefix, compaction, is_controlled
        self.port, self.controllers_port = free_ports(2)
        self.key = os.path.join(directory, "accounts.key")
        subprocess.run(["openssl", "genrsa", "-out", self.key, "2048"], check=True, capture_output=True)
        with open(os.path.join(directory, "tokens"), "w") as file:
            file.write("%s,admin,admin,system:masters\n" % TOKEN)
        with open(os.path.join(directory, "config"), "w") as file:
            json.dump({"apiVersion": "v1", "kind": "Config", "current-context": "c", "users": [{"name": "u", "user": {"token": TOKEN}}],
                       "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
                       "clusters": [{"name": "c", "cluster": {"server": "https://127.0.0.1:%d" % self.port, "insecure-skip-tls-verify": True}}]}, file)
        self.server: Optional[subprocess.Popen[bytes]] = None
        self.controllers: Optional[subprocess.Popen[bytes]] = None

    def __enter__(self) -> ControlPlane:
        self.start()
        return self

    def __exit__(self, kind: Any, value: Any, trace: Any) -> None:
        self.kill()
        if kind is not None:
            for program in PROGRAMS[:1 + self.is_controlled]:
                with open(os.path.join(self.directory, program + ".log"), errors="replace") as file:
                    print("".join("#   %s: %s" % (program, line[:300]) for line in file.readlines()[-12:]))

    def launch(self, program: str, *flags: str) -> subprocess.Popen[bytes]:
        with open(os.path.join(self.directory, program + ".log"), "ab") as log:
            return subprocess.Popen([os.path.join(PLACE, program), *flags], cwd=self.directory, stdout=log, stderr=log)

    def kill(self) -> None:
        for process in (self.controllers, self.server):
            if process is not None:
                process.kill()
                process.wait()

    def start(self, seconds: float = 2 * PATIENCE) -> None:
        self.server = self.launch(
            "kube-apiserver", "--etcd-servers=" + ",".join(self.endpoints), "--etcd-prefix=" + self.prefix, "--etcd-compaction-interval=" + self.compaction,
            "--bind-address=127.0.0.1", "--secure-port=%d" % self.port, "--cert-dir=certificates", "--token-auth-file=tokens", "--authorization-mode=RBAC",
            "--service-account-issuer=https://kubernetes.default.svc", "--service-account-key-file=accounts.key",
            "--service-account-signing-key-file=accounts.key", "--service-cluster-ip-range=10.0.0.0/24", "--endpoint-reconciler-type=none",
            *self.flags)
        wait_until(self.is_ready, "the API server is ready", seconds, every=0.2)
        if self.is_controlled:
            self.start_controllers()

    def start_controllers(self) -> None:
        self.controllers = self.launch("kube-controller-manager", "--kubeconfig=config", "--leader-elect", "--service-account-private-key-file=accounts.key",
                                       "--use-service-account-credentials", "--bind-address=127.0.0.1", "--secure-port=%d" % self.controllers_port)

    def is_ready(self) -> bool:
        if self.server is not None and self.server.poll() is not None:
            raise Failure("the API server ended with status %d" % self.server.returncode)
        try:
            return self.ask("GET", "/readyz")[0] == 200
        except (OSError, http.client.HTTPException):
            return False

    @staticmethod
    def headers(method: str) -> Dict[str, str]:
        return {"Authorization": "Bearer " + TOKEN, "Content-Type": "application/merge-patch+json" if method == "PATCH" else "application/json"}

    def send(self, method: str, path: str, body: Optional[Json] = None, timeout: Optional[float] = PATIENCE) -> http.client.HTTPSConnection:
        """The connection, on which the answer comes."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        connection = http.client.HTTPSConnection("127.0.0.1", self.port, timeout=timeout, context=context)
        try:
            connection.request(method, path, None if body is None else json.dumps(body), self.headers(method))
        except BaseException:
            connection.close()
            raise
        return connection

    def ask(self, method: str, path: str, body: Optional[Json] = None) -> tuple[int, bytes]:
        connection = self.send(method, path, body)
        try:
            answer = connection.getresponse()
            return answer.status, answer.read()
        finally:
            connection.close()

    def call(self, method: str, path: str, body: Optional[Json] = None) -> Json:
        status, text = self.ask(method, path, body)
        if status >= 300:
            raise Failure("%s %s: %d %s" % (method, path, status, text[:300].decode("utf-8", "replace")))
        return json.loads(text)

    def items(self, path: str, page: int = 0) -> List[Json]:
        """All of a list, in pages of that many."""
        found: List[Json] = []
        token = ""
        while True:
            part = self.call("GET", path + ("?limit=%d&continue=%s" % (page, token) if page else ""))
            found += part["items"]
            token = part["metadata"].get("continue", "")
            if not token:
                return found

    def deploy(self, replicas: int) -> None:
        """Makes the namespace shop, and in it pods that its controllers look after."""
        self.call("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}})
        wait_until(lambda: self.ask("GET", SHOP + "/serviceaccounts/default")[0] == 200, "the namespace has its account", every=0.2)
        labels = {"app": "web"}
        self.call("POST", DEPLOYMENTS, {"metadata": {"name": "web"}, "spec": {"replicas": replicas, "selector": {"matchLabels": labels}, "template": {
            "metadata": {"labels": labels}, "spec": {"containers": [{"name": "web", "image": "web"}]}}}})
        self.wait_pods(replicas)

    def scale(self, replicas: int) -> None:
        self.call("PATCH", DEPLOYMENTS + "/web", {"spec": {"replicas": replicas}})
        self.wait_pods(replicas)

    def wait_pods(self, count: int) -> None:
        wait_until(lambda: len(self.items(SHOP + "/pods")) == count, "there are %d pods" % count, 2 * PATIENCE, every=0.2)


def is_possible() -> bool:
    return shutil.which("go") is not None or all(os.path.exists(os.path.join(PLACE, program)) for program in PROGRAMS)
