/*
 * copies.h
 *	  Compares the databases of the etcd members before a takeover copies one over the others.
 *
 * src/include/backup/takeover/copies.h
 */
#ifndef TAKEOVER_COPIES_H
#define TAKEOVER_COPIES_H

#include "backup/takeover/decision.h"
#include "replication/membership/decide.h"

/* Of the key versions up to `revision` that a compaction at `compacted` would keep. */
typedef struct KeysHash
{
	uint64_t compacted;
	uint64_t revision;
	uint64_t hash;
} KeysHash;

typedef struct CopySummary
{
	uint64_t has_alarm; /* as in EtcdDirectory */
	uint64_t compacted;
	uint64_t auth_revision;
	uint64_t users_hash; /* of users and roles */
	/* The database has the state after each entry in this range of the Raft log.  0, 0: unknown. */
	uint64_t current_from;
	uint64_t current_to;
	uint64_t leases_hash; /* of the leases, and whether authentication is enabled */
} CopySummary;

/* All that a member publishes about its data. */
typedef struct TakeoverCopy
{
	TakeoverReport report;
	CopySummary summary;
	uint32_t hash_count;
	KeysHash hashes[CONFIG_MEMBERS_MAX]; /* for copy_common_point() with each other member */
} TakeoverCopy;

#define COPY_TEXT_BYTES (sizeof(TakeoverCopy) / sizeof(uint64_t) * 17 + 1)
#define COPIES_TEXT_BYTES START_TEXT_BYTES

extern void copy_encode(const TakeoverCopy *copy, char text[COPY_TEXT_BYTES]);
must_check extern bool copy_decode(const char *text, TakeoverCopy *copy);

/* Returns false if one member has compacted revisions that the other has not reached. */
extern bool copy_common_point(const TakeoverCopy *a, const TakeoverCopy *b, KeysHash *point);
/* Returns NULL if the member has published no hash for this point. */
extern const KeysHash *copy_find_hash(const TakeoverCopy *copy, const KeysHash *point);

typedef enum CopiesResult
{
	COPIES_AGREE,
	COPIES_PENDING, /* a hash is still missing */
	COPIES_USABLE,  /* the winner's copy may be used, but a member differs or was not compared */
	COPIES_REFUSED
} CopiesResult;

/* May the copy of the member `winner` replace the others?  `text` explains all but COPIES_AGREE. */
extern CopiesResult copies_compare(const TakeoverCopy *copies, uint32_t count, uint64_t winner,
								   char text[COPIES_TEXT_BYTES]);

#endif /* TAKEOVER_COPIES_H */
