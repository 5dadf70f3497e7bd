/*
 * memorylimit.h
 *	  Shrinks the shared buffers when the node has less memory than it was sized for.
 *
 * src/include/bootstrap/startup/memorylimit.h
 */
#ifndef STARTUP_MEMORYLIMIT_H
#define STARTUP_MEMORYLIMIT_H

#include "base/ipc/shmem.h"

/* For the checkpointer, before each step.  Rereads the limit if that is due. */
extern void memory_limit_follow(Shm *shm);

#endif /* STARTUP_MEMORYLIMIT_H */
