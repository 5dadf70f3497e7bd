"""The excused cells of the actors in actors.py.

test/clients/matrix/actor_excuses.py
"""
from __future__ import annotations

from actor import Excuse

RECOVERIES = "restore forcing lossy-forcing switchover"
RESTARTS = "restart lost-quorum"        # a member that restarts may forget its tokens; a failover invalidates none
WITHDRAWALS = "regrant new-password deleted-user"

BARRIER = "Barrier.Wait takes every end of its watch for a release, because the recipes drop the error."
LOGIN = "Go's client logs in for each new stream, and gives up its watches if that reaches a member without a quorum, also on etcd."
PROXY_CANCEL = "grpc-proxy resumes a watch with its first token, and passes on no cancellation except a compaction."
CAMPAIGN = "If its watch is cancelled or refused, a Campaign of npm's etcd3 waits for ever for a second cancellation."

EXCUSES = [
    Excuse("npm npm-anonymous jetcd rust", "failover lost-quorum", "watch lease lock election", "error",
           "These libraries report a broken stream, and it is chance whether theirs was on a member that failed.", by_chance=True),
    Excuse("watchcache", "forcing", "informer", "error",
           "rusd resets Kubernetes' watch cache after every recovery, because its informers may have seen lost writes through another API server."),

    Excuse("go", "compaction " + WITHDRAWALS, "barrier", "wrong", BARRIER),
    # In a restart, the last member to stop has no quorum.
    Excuse("go go-naming", RESTARTS, "watch naming mutex election rwmutex", "error", LOGIN, by_chance=True),
    Excuse("go", RESTARTS, "barrier", "wrong", LOGIN + "  " + BARRIER, by_chance=True),
    Excuse("go", "compaction", "requests", "spins", "RWMutex ignores the error of its watch, and asks for the same compacted revision again.",
           by_chance=True),
    Excuse("go go-naming watchcache", "revoked-certificate", "watch naming informer barrier", "silent",
           "rusd closes the connection, and Go's client reconnects without ever reporting a failed handshake to a watch.  An error would also end the "
           "watches of clients whose certificate was renewed on disk."),
    Excuse("watchcache", "lost-quorum", "requests", "spins",
           "After \"no leader\", Kubernetes' watch cache watches again without a pause for 30 s, to avoid a new list.", by_chance=True),

    # Both servers end that watch after two to three election timeouts, so only a varying part of the count has the retries.
    Excuse("grpc-proxy", "lost-quorum", "requests", "spins",
           "Without a leader, grpc-proxy retries its own watch for a lost leader ten times a second, also on etcd.", by_chance=True),
    Excuse("grpc-proxy-user", " ".join([RECOVERIES, WITHDRAWALS, "auth-enable"]), "watch", "silent", PROXY_CANCEL),
    Excuse("grpc-proxy-user", RESTARTS, "watch", "silent", PROXY_CANCEL, by_chance=True),
    Excuse("grpc-proxy-user", " ".join([RECOVERIES, RESTARTS, WITHDRAWALS, "failover compaction full-quota same-password auth-enable cut-response lost-response"]),
           "requests", "spins", "grpc-proxy's own watch for a lost leader has no token, and it retries that ten times a second.", by_chance=True),

    Excuse("npm npm-anonymous", "cut-response", "put", "repeats", "npm's etcd3 retries every call after UNAVAILABLE, including writes."),
    Excuse("npm npm-anonymous", "compaction regrant", "election", "silent", CAMPAIGN, by_chance=True),
    # Another call may have logged in again before the watch resumes.
    Excuse("npm", RECOVERIES + " " + RESTARTS, "election", "silent", CAMPAIGN, by_chance=True),
    Excuse("npm", RECOVERIES + " " + RESTARTS, "watch lock election lease put", "stuck silent",
           "npm's etcd3 deadlocks if the probe of its circuit breaker meets an invalid token: the repeated call waits for that probe.", by_chance=True),
]
