/*
 * scrub.h
 *	  Verifies the flushed WAL on disk, a slice at a time.
 *
 * src/include/storage/wal/scrub.h
 */
#ifndef WAL_SCRUB_H
#define WAL_SCRUB_H

#include "base/ipc/shmem.h"

/* A zeroed cursor begins at the oldest retained segment. */
typedef struct WalScrub
{
	uint64_t position; /* of the next batch */
	uint32_t crc;      /* of the batch before it */
	bool is_chained;   /* false after a restart: `crc` is unknown, and `position` may be outdated */
} WalScrub;

/* Returns the size of the WAL that a scrub has to read. */
extern uint64_t wal_scrub_bytes(const Shm *shm);
/*
 * Verifies the next slice before `end`, which must be flushed, and reports corruption to the
 * walwriter.  Adds what it has read to *bytes.  Returns false when nothing is left.
 */
extern bool wal_scrub_step(Shm *shm, FileOps *fs, WalScrub *scrub, uint64_t end, uint64_t *bytes);

#endif /* WAL_SCRUB_H */
