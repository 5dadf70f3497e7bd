/*
 * proctypelist.h
 *	  The kinds of processes: RUSD_PROC(symbol, title, keeps, signals, sandboxes, death).
 *
 * postmaster/launch.c applies a row, and defines its values.
 *
 * keeps      What the process keeps of the postmaster's memory, descriptors and secrets.  One that
 *            serves a connection never keeps FILES, LOCKS or PEER_KEY, but the key of its listener.
 * sandboxes  Those that it may enter, once it has opened what it needs.
 * death      FATAL: the postmaster stops the node's processes, and recovers in new shared memory.
 *            COUNTED: repeated deaths raise the condition helper-failing.  MINOR: neither.
 *
 * There is one process of each essential kind.  They have the slots 0 to PROC_ESSENTIAL_COUNT - 1,
 * in this order.  After them come the slots of links (LINK_SLOTS), for peers and transfers, then
 * those of backends, and one each for compare, archiver, reconciler and collector.
 *
 * src/include/base/ipc/proctypelist.h
 */
/* clang-format off */
RUSD_PROC(RAFT, "raft", MEMORY | FILES | LOCKS, LATCH, 0, FATAL)
RUSD_PROC(WALWRITER, "walwriter", MEMORY | FILES | LOCKS, LATCH, 0, FATAL)
RUSD_PROC(APPLIER, "applier", MEMORY | FILES | LOCKS, LATCH, 0, FATAL)
RUSD_PROC(PAGER, "pager", MEMORY | FILES | LOCKS, LATCH, 0, FATAL)
RUSD_PROC(CHECKPOINTER, "checkpointer", MEMORY | FILES | LOCKS, LATCH, 0, FATAL)

RUSD_PROC(BACKEND, "backend", MEMORY | TOKEN_KEY | TRACE_RING, LATCH, IN(BACKEND), MINOR)
RUSD_PROC(PEER, "peer", MEMORY | FILES | LOCKS | PEER_KEY, LATCH, IN(PEER_HANDSHAKE) | IN(PEER_INCOMING) | IN(BACKEND) | IN(PEER_OUTGOING) | IN(WITNESS_CLIENT) | IN(WITNESS_DIRECTORY) | IN(FENCE), COUNTED)
RUSD_PROC(TRANSFER, "transfer", MEMORY | FILES | LOCKS | PEER_KEY, LATCH, IN(TRANSFER), COUNTED)
RUSD_PROC(COMPARE, "compare", MEMORY | FILES | LOCKS | PEER_KEY, LATCH, IN(COMPARE), COUNTED)
RUSD_PROC(ARCHIVER, "archiver", MEMORY | FILES | LOCKS, LATCH, 0, COUNTED)
RUSD_PROC(COLLECTOR, "collector", MEMORY | FILES | LOCKS | ROOT_COPY, LATCH, 0, COUNTED)
RUSD_PROC(RECONCILER, "reconciler", MEMORY | FILES | LOCKS | PEER_KEY, LATCH, IN(RECONCILER), COUNTED)

/* It has no slot, because it ends before any of the above begins. */
RUSD_PROC(STARTUP, "startup", MEMORY | FILES | LOCKS | PEER_KEY | WAITER_END, QUIT_ONLY, IN(STARTUP), FATAL)

/* The detached kinds have no shared memory, so they outlast a recovery. */
RUSD_PROC(LOGGER, "logger", FILES | LOG_PIPES, IGNORED, 0, COUNTED)
RUSD_PROC(RELAY, "relay", 0, INHERITED, IN(BACKEND), MINOR)
RUSD_PROC(TRACER, "tracer", TRACE_RING, INHERITED, IN(TRACER), MINOR)
RUSD_PROC(RESPONDER, "responder", RESPONDER_END, INHERITED, IN(PEER_HANDSHAKE) | IN(BACKEND), MINOR)
RUSD_PROC(TAKEOVER, "takeover", FILES | LOCKS | PEER_KEY | WAITER_END, INHERITED, IN(PEER_OUTGOING), MINOR)
/* clang-format on */
