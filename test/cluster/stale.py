"""A member that lags or has lost its quorum gives no stale answer that nobody asked for.

test/cluster/stale.py
"""
from __future__ import annotations

import json
import os
import signal
import subprocess
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import ELECTION_MS, Cluster
from content import told
from node import PATIENCE, Node, standing_still
from paste import obey, quoted

pytestmark = pytest.mark.slow


def save(ctl: str, member: Node) -> subprocess.CompletedProcess:
    return subprocess.run([ctl, "--endpoints", member.endpoint, "snapshot", "save", member.directory + "/saved.db"], capture_output=True, text=True,
                          timeout=PATIENCE)


def saved_revision(ctl: str, member: Node) -> int:
    return json.loads(told(ctl, "snapshot", "status", member.directory + "/saved.db", "-w", "json"))["revision"]


def post(member: Node, path: str, request: dict) -> tuple[int, dict]:
    """Returns the gateway's status and first message."""
    try:
        response = urllib.request.urlopen("http://%s/v3/%s" % (member.endpoint, path), json.dumps(request).encode(), PATIENCE)
    except urllib.error.HTTPError as error:
        response = error
    with response:
        return response.status, json.loads(response.readline())


def test_lagging_member(program, ctl):
    with Cluster(program, 2, election_ms=ELECTION_MS) as cluster, ThreadPoolExecutor(4) as pool:
        learner, = cluster.start_with_learners(1, ["--learner-serves"])
        voter = next(member for member in cluster.members.values() if member is not learner)
        told(ctl, "--endpoints", voter.endpoint, "put", "lock", "held")
        assert save(ctl, learner).stderr == "" and saved_revision(ctl, learner) == 2
        is_held = {"compare": [{"key": "bG9jaw==", "target": "CREATE", "result": "GREATER", "create_revision": 0}]}
        with standing_still(*learner.of_kind("applier")):
            told(ctl, "--endpoints", voter.endpoint, "del", "lock")
            comparison = pool.submit(post, learner, "kv/txn", is_held)
            assert post(learner, "kv/txn", {**is_held, "success": [{"request_range": {"key": "bG9jaw==", "serializable": True}}]})[1]["succeeded"]
            refused = save(ctl, learner)
            assert refused.returncode != 0 and comparison.result()[0] == 503 and saved_revision(ctl, learner) == 2
        assert save(ctl, learner).stderr == "" and saved_revision(ctl, learner) == 3
        learner.stop()
        os.remove(learner.directory + "/saved.db")
        obey(ctl, quoted(refused.stderr, "snapshot save").replace("NEW_FILE", "saved.db").replace(" DIR ", " %s " % learner.data), learner.directory)
        assert saved_revision(ctl, learner) == 3


def test_lost_quorum(program, ctl):
    """The survivors are asked at once, while they still believe in their leader."""
    with Cluster(program, 3, election_ms=ELECTION_MS) as cluster:
        learner, = cluster.start_with_learners(1)
        lost, survivor = (member for member in cluster.members.values() if member is not learner)
        told(ctl, "--endpoints", survivor.endpoint, "put", "a", "1")
        assert save(ctl, learner).stderr == ""
        lost.stop(signal.SIGKILL)
        for member in survivor, learner:
            done = save(ctl, member)
            assert done.returncode == 0 and "may lack acknowledged writes after revision 2" in done.stderr and saved_revision(ctl, member) == 2
        assert post(survivor, "maintenance/snapshot", {})[1]["result"]["header"] == {"revision": "2"}
