/*
 * repair.h
 *	  Replacing a corrupt WAL, and the limit on repairs of any kind.
 *
 * src/include/storage/wal/repair.h
 */
#ifndef WAL_REPAIR_H
#define WAL_REPAIR_H

#include "base/ipc/shmem.h"
#include "storage/wal/recovery.h"
#include "storage/wal/state.h"

/* A segment of a corrupt WAL keeps its name behind this prefix until the vote floor has ended. */
#define WAL_SET_ASIDE_PREFIX "corrupt."

/* ---- rebuild.c: for the startup process ---- */

/*
 * Raises state->body.floor to an upper bound on the entries that the corrupt WAL may have held.
 * Changes no file.
 */
extern Status wal_raise_floor(FileOps *fs, WalState *state, const NodeRecovered *checkpoint);
/*
 * Starts an empty WAL behind `checkpoint`, whose fields are those that wal_recover() takes.  The
 * floor must be durable.  The new WAL takes effect atomically, and the next wal_recover() sets the
 * old segments aside.
 */
extern Status wal_rebuild(FileOps *fs, const WalState *state, const NodeRecovered *checkpoint);
extern bool wal_has_set_aside(FileOps *fs);

/* ---- corruption.c ---- */

/*
 * For an essential process that has itself confirmed corruption on disk at this flushed position.
 * The walwriter retires the segment even if the OS page cache still has a valid copy [wal-11].
 */
extern void wal_report_corrupt(Shm *shm, uint64_t position);

/* ---- limit.c ---- */

/* `reset` is --repair-count-reset: repairs up to that Unix time do not count. */
extern void repair_limit_count(WalStateBody *body, int64_t now);
extern uint32_t repair_limit_recent(const WalStateBody *body, int64_t reset, int64_t now);
/* If true, the member must not run, and `message` says how to continue.  Time does not end this. */
extern bool repair_limit_is_exceeded(const WalStateBody *body, int64_t reset, char *message,
									 size_t message_size);

/*
 * For an essential process that is about to repair the data file.  Returns true once the walwriter
 * has durably counted the repair, and then sets raft's latch; call it again until then.  If the
 * limit is exceeded, the walwriter stops the member instead.  A repair counts once, across restarts.
 */
extern bool data_repair_begin(Shm *shm);
extern void data_repair_end(Shm *shm);

#endif /* WAL_REPAIR_H */
