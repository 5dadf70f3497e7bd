"""Adds members at runtime, and compares the histories that members belong to.

test/lib/reconfiguration.py
"""
from __future__ import annotations

import functools
import re
import shutil
from collections.abc import Callable, Iterable
from typing import Any

import grpc

from cluster import STEADY_MS
from node import PATIENCE, Client, Node, change_members, check, error_of, wait_until

QUIET = ["--log-level=warn"]
STEADY = ["--election-timeout=%d" % STEADY_MS]      # for a Node that founds a cluster, to match its Joiners

MISMATCH = "history mismatch"


def members(client: Client, linearizable: bool = False) -> tuple[dict[int, Any], Any]:
    """Returns {id: member} as the asked member has applied it."""
    answer = client.call("Cluster/MemberList", client.message("MemberListRequest", linearizable=linearizable))
    return {m.ID: m for m in answer.members}, answer.header


def add(client: Client, port: int, learner: bool = False) -> Any:
    return client.call("Cluster/MemberAdd", client.message(
        "MemberAddRequest", peerURLs=["http://127.0.0.1:%d" % port], isLearner=learner)).member


def add_until(client: Client, port: int, learner: bool = False) -> Any:
    """Adds a member, again and again until it is there.  --strict-reconfig-check demands connections that have existed for 5 s (CLUSTER-21)."""
    request = client.message("MemberAddRequest", peerURLs=["http://127.0.0.1:%d" % port], isLearner=learner)
    change_members(client, "MemberAdd", request)

    def found() -> Any:
        try:
            return next(m for m in members(client, linearizable=True)[0].values() if list(m.peerURLs) == list(request.peerURLs))
        except grpc.RpcError:
            return None                             # the leader has just changed
    return wait_until(found, "the list has the new member")


def url(node: Node) -> str:
    return "http://127.0.0.1:%d" % node.peer


class Joiner(Node):
    """A member that is started after it was added.  Its flags name the present members and itself."""

    def __init__(self, program: str, name: str, others: dict[str, str], election_ms: int = STEADY_MS, **more: Any) -> None:
        self.name, self.others, self.election_ms = name, dict(others), election_ms
        super().__init__(program, QUIET, start=False, **more)

    def argv(self) -> list[str]:
        words = super().argv()
        words[words.index("--initial-cluster") + 1] = ",".join(
            "%s=%s" % x for x in sorted(dict(self.others, **{self.name: url(self)}).items()))
        return words + ["--name", self.name, "--initial-cluster-state", "existing", "--election-timeout", str(self.election_ms)]


def join(program: str, first: Node, name: str, others: dict[str, str], client: Client) -> tuple[Joiner, int]:
    """Adds a member as a learner, starts it, and promotes it when it is in sync."""
    node = Joiner(program, name, others)
    try:
        new = add_until(client, node.peer, learner=True)
        node.start(PATIENCE)
        check(new.ID in members(client)[0], "it is not listed")
        change_members(client, "MemberPromote", client.message("MemberPromoteRequest", ID=new.ID))
        return node, new.ID
    except BaseException:
        node.explain()
        node.remove()
        raise


def error_free(function: Callable[[], Any]) -> Any:
    import grpc
    try:
        return function()
    except grpc.RpcError:
        return None


def put_until(node: Node, key: bytes, value: bytes) -> None:
    """Puts a key, again and again until it works, each time through a new connection."""
    def works() -> bool:
        client = Client(node.endpoint)
        try:
            return error_of(client.put, key, value, timeout=2) is None
        finally:
            client.close()
    wait_until(works, "a write is taken")


def start_without_data(node: Node) -> None:
    """Starts one of three founders with an empty directory, at log level info, and waits for its end.  It gives the two others an election timeout.
    If neither responds in time, it creates a WAL before they refuse it, so the start is repeated."""
    def got_response() -> bool:
        seen = len(node.log())
        shutil.rmtree(node.data)
        node.launch()
        node.wait(PATIENCE)
        return sum("could not fetch the member list from a peer" in line for line in node.log()[seen:]) < 2
    wait_until(got_response, "another founder responds in time", 2 * PATIENCE)


def history_of(node: Node) -> str | None:
    found = re.search(r'^rusd_history_info\{history_id="(\w+)"', node.get("/metrics")[1], re.M)
    return found.group(1) if found and found.group(1) != "0" else None


def common_history(nodes: Iterable[Node]) -> str:
    ids = {wait_until(functools.partial(history_of, node), "a member has a history id", every=0.05) for node in nodes}
    check(len(ids) == 1, "the members have different history ids: %s" % ids)
    return ids.pop()
