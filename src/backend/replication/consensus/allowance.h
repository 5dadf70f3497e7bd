/*
 * allowance.h
 *	  Slows the entries of clients down before the memory for new pages is used up.
 *
 * Uses none of the other parts of process raft.
 *
 * src/backend/replication/consensus/allowance.h
 */
#ifndef CONSENSUS_ALLOWANCE_H
#define CONSENSUS_ALLOWANCE_H

#include "base/ipc/shmem.h"
#include "base/utils/tokenbucket.h"

#define ALLOWANCE_UNLIMITED UINT64_MAX
/*
 * Entries are slowed down while less than this part of the frames is left.  The checkpointer begins to
 * vacate frames earlier (FRAMES_RESERVE), so that nobody waits as long as the disk can follow.
 */
#define ALLOWANCE_PART 8
/* While the indexes are limited, allowance_limit() must be asked again after this time. */
#define ALLOWANCE_TICK_NS UINT64_C(1000000)

/* All zeros at the beginning. */
typedef struct Allowance
{
	uint64_t asked_ns;   /* when allowance_limit() was last called */
	uint64_t taken;      /* ShmPositions.pages_taken at that time */
	uint64_t applied;    /* the applied index at that time */
	uint64_t applied_ns; /* when it was first seen */
	TokenBucket bucket;  /* frames that entries may still take, in units of 1/TOKENS_A_FRAME */
	uint64_t earned;
	double an_entry;  /* frames that an entry takes, on average */
	double left_then; /* frames_left() at that time */
	double back;      /* frames that have come back in a nanosecond, on average */
} Allowance;

/*
 * Returns the highest index that an entry of a client may get now, or ALLOWANCE_UNLIMITED.  `applied` is
 * the applied index.
 */
extern uint64_t allowance_limit(Allowance *allowance, const Shm *shm, uint64_t now,
								uint64_t applied);

#endif /* CONSENSUS_ALLOWANCE_H */
