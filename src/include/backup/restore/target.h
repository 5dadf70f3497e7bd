/*
 * target.h
 *	  Finds out, without changing anything, whether the target of a restore has a member.
 *
 * src/include/backup/restore/target.h
 */
#ifndef RESTORE_TARGET_H
#define RESTORE_TARGET_H

typedef enum TargetKind
{
	TARGET_FREE,      /* it never had data, or has only what an interrupted restore left */
	TARGET_MEMBER,    /* it has a member with data, or one that joins a cluster */
	TARGET_UNELECTED, /* it has a member of a new cluster that has never seen a leader */
	TARGET_OCCUPIED,  /* it has other files, or an incomplete member */
	TARGET_UNREADABLE /* errno says why */
} TargetKind;

extern TargetKind target_examine(const char *data_dir);
/* Is there nothing in the directory "member" but what a start creates before it has a WAL? */
extern bool target_is_blank(const char *member);

#endif /* RESTORE_TARGET_H */
