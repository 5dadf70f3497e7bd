/*
 * checkpointer.h
 *	  Process checkpointer: the loop around checkpointer_step().
 *
 * src/include/storage/checkpointer/checkpointer.h
 */
#ifndef CHECKPOINTER_H
#define CHECKPOINTER_H

#include "base/ipc/shmem.h"
#include "base/port/fs.h"

/* Updates ShmRequests.buffers_allowed.  It is passed in, because it is of a higher layer. */
typedef void FollowMemoryLimit(Shm *shm);

does_not_return extern void checkpointer_main(FollowMemoryLimit *follow_memory_limit);

typedef struct XfsState
{
	uint64_t next_scan_ns;
	bool has_copied; /* since the last complete scan */
	int error;       /* the errno that was logged last, or 0 */
} XfsState;

/* Does a bounded amount of work.  `fs` must come from fs_os_open(). */
extern void xfs_step(XfsState *state, FileOps *fs, uint64_t now_ns);

#endif /* CHECKPOINTER_H */
