/*
 * anchor.c
 *	  Derives a starting point for recovery from the WAL alone, when the control record is lost.
 *
 * A segment's opening header names a committed entry and the configuration in use.  Recovery needs
 * nothing else from a checkpoint, unless a snapshot was installed later in that segment.  It then
 * finds a gap in the indexes, and reports the WAL as corrupt.
 *
 * src/backend/storage/wal/anchor.c
 */
#include "rusd.h"

#include "storage/wal/recovery.h"
#include "wal_int.h"

Status
wal_find_anchor(FileOps *fs, WalAnchor *anchor)
{
	WalScanner scanner = {.fs = fs, .resumes = true};
	const WalSegmentHeader *newest = &scanner.newest;
	WalSegmentFile *oldest = &scanner.segment;
	Status status = wal_scanner_open(&scanner);

	*anchor = (WalAnchor){.lacks_beginning =
							  status == RUSD_OK &&
							  wal_segment_find(oldest, scanner.names[0].sequence) == RUSD_OK &&
							  oldest->is_opened && oldest->opening.first_index > 1};
	/* The first segment's header counts the initial entries as committed, but not their members. */
	if (newest->sequence != 0 && newest->first_index > 1)
	{
		anchor->index = newest->hard_state.commit_index;
		anchor->term = newest->hard_state.commit_term;
		anchor->configuration = newest->configuration;
	}
	wal_scanner_close(&scanner);
	return status;
}
