/*
 * compare.h
 *	  The cross-member corruption check.
 *
 * Off by default.  --corrupt-check-time and the feature gates CompactHashCheck and
 * InitialCorruptCheck enable it.
 *
 * src/include/replication/compare/compare.h
 */
#ifndef COMPARE_COMPARE_H
#define COMPARE_COMPARE_H

#include "base/ipc/shmem.h"
#include "base/port/fs.h"

extern bool compare_is_wanted(void);
/* Compares the data of all members while this one leads, and raises an alarm if they differ. */
does_not_return extern void compare_main(void);

/*
 * The initial check, before this member joins the cluster (MAINT-72).  Returns RUSD_INVALID if
 * member *member_id has different data at the same revision.  Members that do not respond are
 * skipped.
 */
extern Status compare_at_start(Shm *shm, FileOps *fs, uint64_t *member_id);

#endif /* COMPARE_COMPARE_H */
