"""A Kubernetes control plane has all its data in rusd: in one node, through a follower, and in three members that are restarted one by one.

test/clients/kubernetes.py
"""
from __future__ import annotations

import concurrent.futures
import os
import re
import shutil
import subprocess
from pathlib import Path
from typing import Callable, List, Optional

import pytest

from controlplane import CONFIGMAPS, DEPLOYMENTS, PLACE, SHOP, ControlPlane, build, is_possible
from cluster import Cluster
from node import PATIENCE, TOP, Node, check, missing, wait_until

pytestmark = [pytest.mark.manual, pytest.mark.busy]

OBJECTS = 1000


@pytest.fixture(autouse=True)
def built():
    if not is_possible():
        missing("go")
    build()


def objects(plane: ControlPlane, meanwhile: Optional[Callable[[], None]] = None) -> None:
    """Many at one time; what is acknowledged is listed, in pages and whole."""
    def make(number: int) -> None:
        def tried() -> bool:
            status, text = plane.ask("POST", CONFIGMAPS, {"metadata": {"name": "c%d" % number}, "data": {"number": str(number)}})
            check(status < 300 or status == 409 or status >= 500, "an object is refused: %d %s" % (status, text[:200]))
            return status < 500                 # 409: it is there since the try before
        wait_until(tried, "object %d is made" % number, every=0.1)
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        made = [pool.submit(make, number) for number in range(OBJECTS)]
        if meanwhile is not None:
            meanwhile()
        for one in made:
            one.result()
    wanted = {"c%d" % number for number in range(OBJECTS)}
    for page in (0, 100):
        names: List[str] = [item["metadata"]["name"] for item in plane.items(CONFIGMAPS, page)]
        check(len(names) == len(set(names)) and wanted <= set(names), "%d of %d objects are listed" % (len(wanted & set(names)), OBJECTS))


def killed(plane: ControlPlane) -> None:
    """The controllers too: they end by themselves if the API server is away for ten seconds."""
    plane.kill()
    plane.start()
    check(len(plane.items(CONFIGMAPS, 500)) > OBJECTS, "objects are missing behind a kill of the API server")


def emptied(plane: ControlPlane) -> None:
    """A controller deletes all that is in it, and then the namespace."""
    plane.call("DELETE", SHOP)
    wait_until(lambda: plane.ask("GET", SHOP)[0] == 404, "the namespace is gone", 2 * PATIENCE, every=0.3)


def whole_life(endpoints: List[str], directory: str, restart: Optional[Callable[[], None]] = None) -> None:
    with ControlPlane(endpoints, directory) as plane:
        plane.deploy(20)
        plane.scale(5)
        objects(plane, restart)
        killed(plane)
        emptied(plane)


def test_one_node(program: str, directory: str) -> None:
    with Node(program) as node:
        whole_life(["http://" + node.endpoint], directory)


def test_follower(program: str, directory: str) -> None:
    with Cluster(program, 3) as cluster:
        cluster.start()
        leader = cluster.wait_leader()
        whole_life(["http://" + next(m for name, m in cluster.members.items() if name != leader).endpoint], directory)


def test_three_members(program: str, directory: str) -> None:
    with Cluster(program, 3) as cluster:
        def restart() -> None:
            for member in cluster.members.values():
                member.stop()
                cluster.start([member])
                cluster.wait_leader()
        cluster.start()
        whole_life(["http://" + member.endpoint for member in cluster.members.values()], directory, restart)
        cluster.hashes_agree()


def follow_recovery_page(plane: ControlPlane, top: Path) -> None:
    """Runs the "bash" blocks of doc/undo.md.  Like a kubelet, it runs the controller manager while its manifest exists.

    Like the reader, it takes the revision from the output of rusdctl history, and repeats that command until the archive has the delete.
    """
    page = Path(TOP, "doc/undo.md").read_text().replace("/var/backups", str(top)).replace("/etc/kubernetes", str(top))
    manifest = Path(re.search(r"^mv (\S+)", page, re.M)[1])
    manifest.parent.mkdir()
    manifest.touch()
    blocks, output = re.findall(r"^```bash\n(.*?)^```$", page, re.M | re.S), ""
    assert not re.search(r"\||\$\(|\b(awk|sed|grep)\b", "".join(blocks))

    def run(block: str) -> str:
        return subprocess.run(["bash", "-ec", block], cwd=top, check=True, timeout=3 * PATIENCE, stdout=subprocess.PIPE, text=True).stdout

    for block in blocks:
        if "rusdctl history" in block:
            output = wait_until(lambda block=block: re.search(r"^\S+ +\d+ +DELETE ", text := run(block), re.M) and text, "the archive has the delete", every=0.5)
        elif "--to-revision" in block:
            marked = int(re.search(r"^\S+ +(\d+) +PUT .*Terminating", output, re.M)[1])
            print(run(re.sub(r"--to-revision \d+", "--to-revision %d" % (marked - 1), block)))
        else:
            run(block)
        if not manifest.exists():
            plane.controllers.kill()
            plane.controllers.wait()
        elif plane.controllers.poll() is not None:
            plane.start_controllers()


def test_recover_namespace(program: str, ctl: str, tmp_path: Path) -> None:
    """The objects return with their UIDs and survive the garbage collector.  Other namespaces keep their later changes."""
    os.environ["PATH"] = ":".join([os.path.dirname(ctl), PLACE, os.environ["PATH"]])
    if not shutil.which("kubectl"):
        missing("kubectl")
    widgets, others = "/apis/example.com/v1/namespaces/shop/widgets", "/api/v1/namespaces/shop2/configmaps"
    lists = [DEPLOYMENTS, DEPLOYMENTS.replace("deployments", "replicasets"), widgets,
             *(SHOP + "/" + kind for kind in ("pods", "secrets", "services", "serviceaccounts"))]
    (tmp_path / "archive").mkdir()
    with (Node(program, ["--archive-dir=%s/archive" % tmp_path, "--archive-timeout=1s", "--backup-interval=1h"]) as node,
          ControlPlane(["http://" + node.endpoint], str(tmp_path), prefix="/registry") as plane):
        def contents() -> dict:
            return {item["metadata"]["uid"]: (item.get("spec"), item.get("data"), item["metadata"].get("deletionTimestamp"))
                    for item in [plane.call("GET", SHOP), *(item for path in lists for item in plane.items(path))]}

        os.environ.update(RUSDCTL_ENDPOINTS=node.endpoint, KUBECONFIG=str(tmp_path / "config"), KUBECACHEDIR=str(tmp_path / "cache"))
        plane.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {"metadata": {"name": "widgets.example.com"}, "spec": {
            "group": "example.com", "scope": "Namespaced", "names": {"plural": "widgets", "kind": "Widget"},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}]}})
        plane.deploy(5)
        wait_until(lambda: plane.ask("GET", widgets)[0] == 200, "the custom resource is served")
        plane.call("POST", widgets, {"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "one"}})
        plane.call("POST", SHOP + "/services", {"metadata": {"name": "web"}, "spec": {"selector": {"app": "web"}, "ports": [{"port": 80}]}})
        for number in range(150):               # more than one transaction
            plane.call("POST", SHOP + "/secrets", {"metadata": {"name": "s%d" % number}, "stringData": {"number": str(number)}})
        plane.call("POST", "/api/v1/namespaces", {"metadata": {"name": "shop2"}})
        for name in ("changed", "shop"):
            plane.call("POST", others, {"metadata": {"name": name}, "data": {"state": "old"}})
        before = contents()

        plane.call("DELETE", SHOP)
        plane.call("DELETE", others + "/shop")
        later = [plane.call("PATCH", others + "/changed", {"data": {"state": "new"}}), plane.call("POST", others, {"metadata": {"name": "created"}})]
        follow_recovery_page(plane, tmp_path)

        plane.call("POST", CONFIGMAPS, {"metadata": {"name": "orphan", "ownerReferences": [{"apiVersion": "v1", "kind": "Secret", "name": "none", "uid": "0"}]}})
        wait_until(lambda: plane.ask("GET", CONFIGMAPS + "/orphan")[0] == 404, "the garbage collector runs", 2 * PATIENCE, every=0.3)
        assert contents() == before
        plane.scale(6)
        assert set(before) < set(contents())
        assert [plane.call("GET", others + name) for name in ("/changed", "/created")] == later and plane.ask("GET", others + "/shop")[0] == 404
