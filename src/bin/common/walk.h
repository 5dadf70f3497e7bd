/*
 * walk.h
 *	  Finds the data in a data directory, and reads its log as a recovery does.
 *
 * A node may be writing the log at the same time, and a batch that is not yet written must not look
 * like damage.  So walk_next() reads a place again before it reports damage there.
 *
 * src/bin/common/walk.h
 */
#ifndef COMMON_WALK_H
#define COMMON_WALK_H

#include "storage/wal/fragment.h"
#include "storage/wal/segment.h"

/*
 * Returns the folder "member" of a data directory if it has data of rusd.  Otherwise returns the
 * directory itself, where earlier versions have their data.  The result is valid until the next call.
 */
extern const char *folder_with_data(const char *directory);

typedef struct Walk
{
	FileOps *fs;
	WalSegmentFile segment;
	WalAssembly assembly;
	uint64_t position; /* where the next batch begins */
	uint64_t flushed;  /* the position in wal/state when the walk began, or 0 */
	uint32_t crc;      /* checksum of the last batch before `position` */
	char message[512]; /* for RUSD_DAMAGED and RUSD_IO: what is wrong, and where */
} Walk;

/*
 * Opens the log.  If a segment is missing, the log begins after the gap.  Returns RUSD_NOT_FOUND if
 * there is no log.  Call walk_close() even if this fails.
 */
extern Status walk_open(Walk *walk, FileOps *fs);
extern void walk_close(Walk *walk);

/* Gets the next batch, which is valid until the next call, and moves walk->position behind it. */
extern Status walk_next(Walk *walk, const WalBatchHeader **batch);

#endif /* COMMON_WALK_H */
