/*
 * backpressure.h
 *	  Write backpressure: throttles client entries before page memory runs out.
 *
 * Independent of the rest of the raft process.
 *
 * src/backend/replication/consensus/backpressure.h
 */
#ifndef CONSENSUS_BACKPRESSURE_H
#define CONSENSUS_BACKPRESSURE_H

#include "base/ipc/shmem.h"
#include "base/utils/tokenbucket.h"

#define BACKPRESSURE_UNLIMITED UINT64_MAX
/*
 * Throttling starts when the free frames fall below the total divided by this.  The checkpointer
 * starts freeing frames earlier (FRAMES_RESERVE), so no entry waits while the disk keeps up.
 */
#define BACKPRESSURE_RESERVE_DIVISOR 8
/* While throttling, backpressure_index_limit() must be called at this interval. */
#define BACKPRESSURE_TICK_NS UINT64_C(1000000)

/* Initially all zeros. */
typedef struct BackpressureState
{
	uint64_t updated_ns;  /* when backpressure_index_limit() was last called */
	uint64_t pages_taken; /* ShmPositions.pages_taken at that time */
	uint64_t applied;     /* the applied index at that time */
	uint64_t applied_ns;  /* when it was first seen */
	TokenBucket bucket;   /* in units of 1/TOKENS_PER_FRAME frames */
	uint64_t earned;
	double frames_per_entry; /* moving average */
	double last_available;   /* frames_left() at updated_ns */
	double free_rate;        /* frames freed per nanosecond; moving average */
} BackpressureState;

/*
 * Returns the highest index that a client entry may get now, or BACKPRESSURE_UNLIMITED.  `applied` is
 * the applied index.
 */
extern uint64_t backpressure_index_limit(BackpressureState *state, const Shm *shm, uint64_t now,
										 uint64_t applied);

#endif /* CONSENSUS_BACKPRESSURE_H */
