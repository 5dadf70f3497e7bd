/*
 * timelinefile.h
 *	  The file that carries the timeline (ipc/timeline.h) across restarts.
 *
 * The applier reads it once, and the collector writes it.  doc/internals/formats/timeline.md has the format.
 *
 * src/include/base/ipc/timelinefile.h
 */
#ifndef IPC_TIMELINEFILE_H
#define IPC_TIMELINEFILE_H

#include "base/ipc/root.h"
#include "base/ipc/timeline.h"
#include "base/port/fs.h"

#define TIMELINE_FILE "timeline"

/* Whose revisions a timeline describes. */
typedef struct TimelineOwner
{
	uint64_t member_id;
	RootHistory history;
} TimelineOwner;

/*
 * Reads the intact parts of the file into an empty timeline, which stays hidden.  Returns the epoch
 * in which the file can be continued, or 0 if it must be rewritten.
 */
extern uint64_t timeline_load(FileOps *fs, Timeline *timeline, TimelineOwner *owner);

/* What the file is known to contain.  Starts as zeros. */
typedef struct TimelineSaved
{
	bool has_looked; /* at the header that an earlier process has written */
	TimelineExtent extent;
	TimelineOwner owner;
	int64_t revision;                   /* the newest span's last one */
	uint64_t deletes[TIMELINE_DELETES]; /* the change count of each record */
} TimelineSaved;

/*
 * Writes what has changed.  Without a change, makes no system call after the first call.  Returns
 * RUSD_AGAIN if the applier was writing.
 */
extern Status timeline_save(FileOps *fs, const Timeline *timeline, const TimelineOwner *owner,
							TimelineSaved *saved);

#endif /* IPC_TIMELINEFILE_H */
