/*
 * memorylimit.h
 *	  Resizes the shared buffers to the memory that is available now.
 *
 * src/include/bootstrap/startup/memorylimit.h
 */
#ifndef STARTUP_MEMORYLIMIT_H
#define STARTUP_MEMORYLIMIT_H

#include "base/ipc/shmem.h"

/* For the checkpointer, before each step.  Rereads the limit if that is due. */
extern void memory_limit_follow(Shm *shm);
/* Lets snapshots and hashes sort in memory where no checkpointer runs: at startup and in tools. */
extern void memory_limit_lend(Shm *shm);

/* ---- for the postmaster ---- */

/* Checks whether its predecessor was killed for memory.  Call it before datadir_write_pid(). */
extern void memory_limit_begin(void);
/* Warns if the kernel cannot take buffers back.  Call it once, while they are unused. */
extern void memory_limit_probe_release(Shm *shm);
/* An essential process has died by SIGKILL. */
extern void memory_limit_note_kill(const Shm *shm);
/* Call it before the essential processes start.  Limits the buffers of the replay if necessary. */
extern void memory_limit_prepare_replay(Shm *shm);
/* Call it after they have exited for good.  Passes that decision on to the next start. */
extern void memory_limit_end(void);
/* Must new connections wait until the buffers have returned memory that they borrowed? */
extern bool memory_limit_delays_clients(const Shm *shm, uint64_t now_ns);

#endif /* STARTUP_MEMORYLIMIT_H */
