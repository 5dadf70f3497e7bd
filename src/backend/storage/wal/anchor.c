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

static bool
read_opening(WalSegmentFile *segment, const WalName *name)
{
	char file[WAL_NAME_BYTES];

	wal_segment_name(file, name->sequence, name->first_index);
	return wal_segment_open(segment, file, name->sequence) == RUSD_OK && segment->is_opened;
}

Status
wal_find_anchor(FileOps *fs, WalAnchor *anchor)
{
	WalSegmentFile segment;
	WalName *names;
	size_t count;
	Status status = wal_list_segments(fs, &names, &count);

	if (status != RUSD_OK)
		return status;
	wal_segment_init(&segment, fs);
	*anchor = (WalAnchor){.lacks_beginning = count > 0 && read_opening(&segment, &names[0]) &&
											 segment.opening.first_index > 1};
	while (count > 0 && !read_opening(&segment, &names[count - 1]))
		count--;
	/* The first segment's header counts the initial entries as committed, but not their members. */
	if (count > 0 && segment.opening.first_index > 1)
	{
		anchor->index = segment.opening.hard_state.commit_index;
		anchor->term = segment.opening.hard_state.commit_term;
		anchor->configuration = segment.opening.configuration;
	}
	wal_segment_destroy(&segment);
	free(names);
	return RUSD_OK;
}
