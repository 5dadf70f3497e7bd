/*
 * compare.h
 *	  Compares the data of this member with those of the others.
 *
 * Off by default.  --corrupt-check-time and the feature gates CompactHashCheck and
 * InitialCorruptCheck switch it on.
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
 * Compares the data of this member with those of the others, before it takes part in the cluster
 * (MAINT-72).  Returns RUSD_INVALID if the member *member_id has different data at the same
 * revision.  Members that do not answer are left out, and are not an error.
 */
extern Status compare_at_start(Shm *shm, FileOps *fs, uint64_t *member_id);

#endif /* COMPARE_COMPARE_H */
