/*
 * scrubber.h
 *	  Background verification of a member's files, which runs in the checkpointer.
 *
 * src/include/storage/checkpointer/scrubber.h
 */
#ifndef CHECKPOINTER_SCRUBBER_H
#define CHECKPOINTER_SCRUBBER_H

#include "storage/pagecache/checkpoint.h"

typedef struct Scrubber Scrubber;

/* With an interval of 0, only the small files are checked.  Returns NULL if there is no memory. */
extern Scrubber *scrubber_create(Shm *shm, FileOps *fs, const ClockOps *clock,
								 Checkpointer *checkpointer, uint64_t interval_ns);
/* Does the work that is due, a few MiB at most.  After RUSD_IO the node must stop. */
extern Status scrubber_step(Scrubber *scrubber);
/* Does a pass still end in time with this pause between steps? */
extern bool scrubber_may_pause(const Scrubber *scrubber, uint64_t pause_ns);
/* Saves the progress first. */
extern void scrubber_destroy(Scrubber *scrubber);

#endif /* CHECKPOINTER_SCRUBBER_H */
