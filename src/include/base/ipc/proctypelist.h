/*
 * proctypelist.h
 *	  The kinds of processes: RUSD_PROC(symbol, title, essential).
 *
 * If an essential process dies, the postmaster stops all others, makes shared memory anew and
 * recovers.  If another process dies, only its own connection is lost.
 *
 * There is one process of each essential kind.  They have the slots 0 to PROC_ESSENTIAL_COUNT - 1,
 * in this order.  After them come the slots of links (LINK_SLOTS), for peers and transfers, then
 * those of backends, and one each for compare, archiver, reconciler and collector.
 * The postmaster has no slot.
 * postmaster/child.c has what each kind runs.
 *
 * src/include/base/ipc/proctypelist.h
 */
RUSD_PROC(RAFT, "raft", true)
RUSD_PROC(WALWRITER, "walwriter", true)
RUSD_PROC(APPLIER, "applier", true)
RUSD_PROC(PAGER, "pager", true)
RUSD_PROC(CHECKPOINTER, "checkpointer", true)
RUSD_PROC(BACKEND, "backend", false)
RUSD_PROC(PEER, "peer", false)
RUSD_PROC(TRANSFER, "transfer", false)
RUSD_PROC(COMPARE, "compare", false)
RUSD_PROC(ARCHIVER, "archiver", false)
RUSD_PROC(COLLECTOR, "collector", false)
RUSD_PROC(RECONCILER, "reconciler", false)
