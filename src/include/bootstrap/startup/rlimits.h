/*
 * rlimits.h
 *	  Fits a node's mappings and files into RLIMIT_AS and RLIMIT_FSIZE.
 *
 * `frames_min` is the number of frames without which the node cannot start.
 *
 * src/include/bootstrap/startup/rlimits.h
 */
#ifndef STARTUP_RLIMITS_H
#define STARTUP_RLIMITS_H

#include "base/ipc/shmem.h"

/* Returns the largest slot_count, at most MAX_SLOTS, that the limits allow for this layout. */
extern uint32_t rlimits_slots(const ShmLayout *layout, uint64_t frames_min);
/*
 * Lowers the frames of a complete layout to fit the limits, and the quota with them.  If that is
 * impossible, it logs the limit that is needed and returns false.
 */
extern bool rlimits_fit(ShmLayout *layout, uint64_t frames_min);
/* Returns the most frames, from `frames_min` to those of the layout, that the limits allow. */
extern uint64_t rlimits_frames(const ShmLayout *layout, uint64_t frames_min);
/* For an offline command whose shm_create() has failed: names the limit at fault, if there is one. */
extern void rlimits_explain(const ShmLayout *layout);

#endif /* STARTUP_RLIMITS_H */
