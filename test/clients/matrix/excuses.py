"""The cells that may be faulty, or worse than etcd's, and why.

test/clients/matrix/excuses.py
"""
from __future__ import annotations

import actor_excuses
from actor import Excuse
from cells import FAULTS, Cell

USERS = "go go-naming go-leasing npm jetcd rust watchcache python-etcd3 aetcd etcd3gw patroni patroni-debian rusdctl"
PARTS = "watch naming leasing informer lease put lock mutex rwmutex election elect leader"

EXCUSES: list[Excuse] = [
    *actor_excuses.EXCUSES,
    # Which parts notice a short withdrawal on etcd is chance.
    Excuse(USERS, "regrant new-password deleted-user revoked-certificate", PARTS, "error",
           "rusd ends open calls when their access is withdrawn.  etcd keeps serving them, which leaks data.", by_chance=True),
    Excuse("etcd3gw", "restart failover compaction restore forcing lossy-forcing switchover cut-response", "watch", "silent",
           "etcd3gw reads a watch in a thread that discards every error, so its iterator blocks for ever once the connection ends."),
    Excuse("etcd3gw", "regrant new-password deleted-user revoked-certificate", "watch", "silent",
           "etcd3gw reports neither a cancellation nor the end of a stream.  etcd keeps sending events to a client that has lost its access."),
    Excuse("aetcd", "compaction", "requests", "spins", "aetcd's lock watches again from its key's compacted revision, without a pause.", by_chance=True),
]


def objections(actor: str, event: str, ours: Cell, etcds: Cell | None) -> list[str]:
    """Compares part by part, so that a library's bug in one hides nothing in another."""
    def needs_reason(part: str, outcome: str) -> bool:
        return outcome in FAULTS or outcome == "error" and etcds is not None and etcds[part][0] == "continues"
    found = {part: result for part, result in ours.items() if needs_reason(part, result[0])}
    listed = [excuse for excuse in EXCUSES if excuse.names(actor, event)]
    unexcused = ["%s, %s: %s %s: %s" % (actor, event, part, outcome, evidence)
                 for part, (outcome, evidence) in found.items() if not any(excuse.covers(part, outcome) for excuse in listed)]
    unneeded = ["%s, %s: this reason is not needed: %s" % (actor, event, excuse.reason) for excuse in listed
                if not excuse.by_chance and (etcds is not None or excuse.outcomes != "error")
                and not any(excuse.covers(part, outcome) for part, (outcome, _) in found.items())]
    return unexcused + unneeded
