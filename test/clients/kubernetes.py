"""A Kubernetes control plane has all its data in rusd: in one node, through a follower, and in three members that are restarted one by one.

    kubernetes.py --server build/gcc/rusd

test/clients/kubernetes.py
"""
from __future__ import annotations

import argparse
import concurrent.futures
import tempfile
from typing import Callable, List, Optional

from controlplane import CONFIGMAPS, SHOP, ControlPlane, build, is_possible
from cluster import Cluster
from node import Node, check, wait_until

OBJECTS = 1000


def objects(plane: ControlPlane, meanwhile: Optional[Callable[[], None]] = None) -> None:
    """Many at one time; what is acknowledged is listed, in pages and whole."""
    def make(number: int) -> None:
        def tried() -> bool:
            status, text = plane.ask("POST", CONFIGMAPS, {"metadata": {"name": "c%d" % number}, "data": {"number": str(number)}})
            check(status < 300 or status == 409 or status >= 500, "an object is refused: %d %s" % (status, text[:200]))
            return status < 500                 # 409: it is there since the try before
        wait_until(tried, "object %d is made" % number, 60, every=0.1)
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
    wait_until(lambda: plane.ask("GET", SHOP)[0] == 404, "the namespace is gone", 120, every=0.3)


def whole_life(endpoints: List[str], restart: Optional[Callable[[], None]] = None) -> None:
    with tempfile.TemporaryDirectory(prefix="rusd-kubernetes.") as directory, ControlPlane(endpoints, directory) as plane:
        plane.deploy(20)
        plane.scale(5)
        objects(plane, restart)
        killed(plane)
        emptied(plane)


def one_node(program: str) -> None:
    with Node(program) as node:
        whole_life(["http://" + node.endpoint])


def follower(program: str) -> None:
    with Cluster(program, 3) as cluster:
        cluster.start()
        leader = cluster.wait_leader(30)
        whole_life(["http://" + next(m for name, m in cluster.members.items() if name != leader).endpoint])


def three_members(program: str) -> None:
    with Cluster(program, 3) as cluster:
        def restart() -> None:
            for member in cluster.members.values():
                member.stop()
                cluster.start([member])
                cluster.wait_leader(30)
        cluster.start()
        whole_life(["http://" + member.endpoint for member in cluster.members.values()], restart)
        cluster.hashes_agree(30)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server", required=True)
    arguments = parser.parse_args()
    tap = Tap()
    if not is_possible():
        tap.run("a control plane", lambda: "there is no go to build it")
        tap.end()
    tap.run("its programs are built", build)
    if tap.bad == 0:
        for name, function in (("one node", one_node), ("a follower", follower), ("three members, restarted one by one", three_members)):
            tap.run("a control plane on " + name, function, arguments.server)
    tap.end()
