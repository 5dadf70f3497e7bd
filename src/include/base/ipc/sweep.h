/*
 * sweep.h
 *	  Divides a periodic scan of all live slots into steps of bounded cost.
 *
 * A faulty backend can erase the marks of others (marks.h), so consumers also check unmarked slots.
 * Each slot costs a cache miss and a TLB miss, which adds up with thousands of idle connections.
 *
 * src/include/base/ipc/sweep.h
 */
#ifndef IPC_SWEEP_H
#define IPC_SWEEP_H

#include "base/ipc/slot.h"

#define SWEEP_SLOTS 512

/* Zeroed, it begins at slot 0. */
typedef struct Sweep
{
	uint32_t next;
	uint32_t visited; /* in the current step */
} Sweep;

/*
 * Returns the next live slot, or MAX_SLOTS at the end of a step.  A step ends after SWEEP_SLOTS
 * slots or after the last one, and the next step continues from there.
 */
static inline uint32_t
sweep_next(Sweep *sweep, const Shm *shm)
{
	uint32_t slot = slot_next_live(shm, sweep->next);

	if (slot == MAX_SLOTS || sweep->visited == SWEEP_SLOTS)
	{
		*sweep = (Sweep){.next = slot % MAX_SLOTS};
		return MAX_SLOTS;
	}
	sweep->next = slot + 1;
	sweep->visited++;
	return slot;
}

#endif /* IPC_SWEEP_H */
