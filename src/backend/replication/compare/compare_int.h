/*
 * compare_int.h
 *	  Types and functions that the files of compare/ share.
 *
 *	  compare.c		the process: when to compare, and what follows
 *	  compare.c		the comparison before a member takes part
 *	  compare.c		asks raft for an index, and for alarms
 *	  compare.c		gets the hash of this member, and those of the others
 *	  compare.c		finds out whose data differ
 *
 * Each file calls only those below it.
 *
 * src/backend/replication/compare/compare_int.h
 */
#ifndef COMPARE_INT_H
#define COMPARE_INT_H

#include "base/format/walformat.h"
#include "base/ipc/ring.h"
#include "storage/pagecache/page.h"

/* ---- compare.c: functions without side effects ---- */
/* What a member reports about its data at one revision. */
typedef struct MemberHash
{
	uint64_t id;
	uint32_t hash;
	int64_t compact_revision; /* only hashes with the same compact_revision can be compared */
	int64_t revision;         /* the newest revision of its store */
} MemberHash;

typedef struct MemberHashes
{
	uint32_t member_count; /* all members of the cluster, also those that have not answered */
	uint32_t count;        /* number of answers in members[]; the first one is this member's own */
	MemberHash members[CONFIG_MEMBERS_MAX];
} MemberHashes;

typedef struct Differing
{
	uint32_t compared; /* members whose hashes could be compared, this one included */
	/* More than half of all members have the same hash. */
	bool has_majority;
	/* How many members differ from the majority, or from this member if there is no majority. */
	uint32_t count;
	uint64_t ids[CONFIG_MEMBERS_MAX];
} Differing;

extern void judge_hashes(const MemberHashes *hashes, Differing *differing);
/*
 * Returns a member whose store is ahead of the leader's, or 0.  The leader must read its `revision`
 * and `compacted` after it has applied everything that was committed when the others answered.
 * Otherwise a correct member could seem to be ahead.
 */
extern uint64_t judge_ahead(const MemberHashes *hashes, int64_t revision, int64_t compacted);

#endif /* COMPARE_INT_H */
