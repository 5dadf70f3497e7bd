/*
 * olddata.h
 *	  The data of a removed member that rejoins, which it keeps until it is a voter again.
 *
 * Each file NAME becomes "removed.NAME.old" in its own directory, because the WAL may be on another
 * file system.
 *
 * src/include/replication/membership/olddata.h
 */
#ifndef MEMBERSHIP_OLDDATA_H
#define MEMBERSHIP_OLDDATA_H

#include "base/port/fs.h"

#define OLDDATA_PREFIX "removed."

/*
 * `history_id` names a running cluster that is known to hold everything in the files, or is 0.  Only
 * then are they deleted at once if the disk could not hold a second copy.  An older set that
 * this history does not hold is kept for good, with `unique` in its names.
 */
extern Status olddata_set_aside(FileOps *fs, uint64_t history_id, uint64_t unique);
/* Call it before node_start().  Finishes an interrupted olddata_set_aside(). */
extern Status olddata_resume(FileOps *fs);
extern Status olddata_exists(FileOps *fs, bool *exists);
/* Returns RUSD_MEMBER_EXISTS, and keeps the files, unless they were set aside for this history. */
extern Status olddata_delete(FileOps *fs, uint64_t history_id);

#endif /* MEMBERSHIP_OLDDATA_H */
