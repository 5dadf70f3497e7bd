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

/* Replaces any older set.  Deletes the data instead if the disk could not hold a second copy. */
extern Status olddata_set_aside(FileOps *fs);
/* Call it before node_start().  Finishes an interrupted olddata_set_aside(). */
extern Status olddata_resume(FileOps *fs);
extern Status olddata_exists(FileOps *fs, bool *exists);
extern Status olddata_delete(FileOps *fs);

#endif /* MEMBERSHIP_OLDDATA_H */
