/*
 * compare_int.h
 *	  The classification of member hashes, which has no side effects.
 *
 * src/backend/replication/compare/compare_int.h
 */
#ifndef COMPARE_INT_H
#define COMPARE_INT_H

#include "base/format/walformat.h"
#include "base/ipc/ring.h"
#include "storage/pagecache/page.h"

/* What a member reports about its data at one revision. */
typedef struct MemberHash
{
	uint64_t id;
	uint32_t hash;
	int64_t compact_revision; /* only hashes with the same compact_revision can be compared */
	int64_t revision;         /* its latest revision */
} MemberHash;

typedef struct MemberHashes
{
	uint32_t member_count; /* including members that have not responded */
	uint32_t count;        /* entries in members[]; the first is the local one */
	MemberHash members[CONFIG_MEMBERS_MAX];
} MemberHashes;

typedef struct HashMismatches
{
	uint32_t compared; /* members whose hashes could be compared, this one included */
	/* More than half of all members have the same hash. */
	bool has_majority;
	/* How many members differ from the majority, or from this member if there is no majority. */
	uint32_t count;
	uint64_t ids[CONFIG_MEMBERS_MAX];
} HashMismatches;

extern void find_hash_mismatches(const MemberHashes *hashes, HashMismatches *mismatches);
/*
 * Returns a member whose store is ahead of the leader's, or 0.  To avoid false positives, read
 * `revision` and `compacted` after applying everything that was committed when the peers responded.
 */
extern uint64_t find_member_ahead(const MemberHashes *hashes, int64_t revision, int64_t compacted);

#endif /* COMPARE_INT_H */
