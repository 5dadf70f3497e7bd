"""A Kubernetes control plane has all its data in rusd: in one node, through a follower, and in three members that are restarted one by one.

test/clients/kubernetes.py
"""
from __future__ import annotations

import concurrent.futures
from typing import Callable, List, Optional

import pytest

from controlplane import CONFIGMAPS, SHOP, ControlPlane, build, is_possible
from cluster import Cluster
from node import PATIENCE, Node, check, missing, wait_until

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
