/*
 * snapdb.h
 *	  member/snap/db as a snapshot that rusd keeps (--snap-db-interval).  Tools use this too.
 *
 * src/include/bootstrap/datadir/snapdb.h
 */
#ifndef DATADIR_SNAPDB_H
#define DATADIR_SNAPDB_H

#include "base/port/fs.h"

/* Relative to "member", as are all tables below. */
#define SNAPDB_FILE "snap/db"
#define SNAPDB_NEXT "snap/rusd-next.db"  /* the next version, while it is written */
#define SNAPDB_RECEIPT "snap/db-of-rusd" /* identifies the version that rusd wrote */

typedef enum SnapDbKind
{
	SNAPDB_ABSENT,
	SNAPDB_OWN,
	SNAPDB_FOREIGN /* etcd's database, an operator's backup, or unreadable: it must be kept */
} SnapDbKind;

/* For SNAPDB_OWN, sets *index to the applied index of the snapshot. */
extern SnapDbKind snapdb_examine(FileOps *fs, uint64_t *index);
extern SnapDbKind snapdb_examine_path(const char *member);
/*
 * Syncs `file`, which is SNAPDB_NEXT, and renames it to SNAPDB_FILE.  Returns RUSD_INVALID if that
 * is foreign.
 */
extern Status snapdb_install(FileOps *fs, int file, uint64_t index);
/* Removes the files above, except a foreign one. */
extern Status snapdb_remove(FileOps *fs);

#endif /* DATADIR_SNAPDB_H */
