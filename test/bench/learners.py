"""Learners that serve: what watches at them cost the voters.

test/bench/learners.py
"""
from __future__ import annotations

import argparse
import signal
import statistics
from collections.abc import Iterator

from cluster import Cluster
from common import fastest, load, show, sized
from node import Client
from table import Row, alone
from three import TIMES
from watching import Listener

LEARNERS, PAIRS = 3, 10
CONNECTIONS, WATCHES = 50, 67                       # of each learner: 10,050 watches in all


def learners(args: argparse.Namespace) -> Iterator[Row]:
    """A young store is faster, and checkpoints come and go.  So the first run does not count, and the order within the pairs changes."""
    runs: dict[str, list[dict[str, float]]] = {"alone": [], "watched": []}
    with Cluster(args.server, 3 + LEARNERS, flags=TIMES + ["--max-learners=%d" % LEARNERS]) as cluster:
        others = cluster.start_with_learners(LEARNERS, ["--learner-serves"])
        leader, family = cluster.members[cluster.wait_leader(30)], cluster.members.values()
        client = Client(leader.endpoint)

        def put() -> dict[str, float]:
            client.call("KV/Compact", client.message("CompactionRequest", revision=client.put(b"pair", b"").header.revision, physical=True))
            return load(args, leader, "put", family, c=10, m=100, n=sized(args, 100000))
        load(args, leader, "fill", c=4, m=50)
        put()
        for pair in range(PAIRS):
            for name in sorted(runs, reverse=pair % 2 == 1):
                listeners = [Listener(args, learner, "hold", c=sized(args, CONNECTIONS), w=WATCHES) for learner in others if name == "watched"]
                runs[name].append(put())
                for listener in listeners:
                    listener.end(signal.SIGTERM)
        client.close()
    parts = sorted(watched["rate"] / without["rate"] for without, watched in zip(runs["alone"], runs["watched"]))
    print("puts through the leader of three voters and three learners, alone and beside 10,000 watches at the learners:")
    for name, found in runs.items():
        show(name, fastest(found))
    print("    of each pair:", " ".join("%.2f" % part for part in parts))
    yield alone("puts beside 10,000 watches at three learners, part of those without", statistics.median(parts), least=0.95)
