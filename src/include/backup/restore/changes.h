/*
 * changes.h
 *	  Lists the key changes in a snapshot, or in a backup and the archived WAL after it.
 *
 * Times are in milliseconds since 1970, and 0 means unknown.
 *
 * src/include/backup/restore/changes.h
 */
#ifndef RESTORE_CHANGES_H
#define RESTORE_CHANGES_H

#include "backup/restore/restore.h"
#include "etcdformat/bolt/record.h"

typedef struct ChangeTime
{
	uint64_t earliest_ms;
	uint64_t latest_ms;
} ChangeTime;

/* Valid only during the call that passes it. */
typedef struct KeyChange
{
	int64_t revision;
	uint64_t wall_ms;  /* to about a second */
	ChangeTime bounds; /* either may be known although wall_ms is not */
	bool is_delete;
	RecordKeyValue kv; /* of a delete: only the key */
	/* With wants_previous.  Its version is 0 if the key was new, or that version is compacted. */
	RecordKeyValue previous;
} KeyChange;

typedef struct ChangeListing ChangeListing;
struct ChangeListing
{
	/* The caller zeroes the struct and sets these fields. */
	const RestoreRange *ranges;
	size_t range_count;
	int64_t after;  /* only later revisions */
	bool needs_all; /* fail if the backup begins later than that */
	/* The replay ends soon after either is passed, so a few later changes are still listed. */
	RestoreTarget until;
	bool wants_previous;
	/* Gets the changes in revision order.  Returning false ends the listing, which is no failure. */
	bool (*take)(const ChangeListing *listing, const KeyChange *change);
	/*
	 * After an unreadable part, the listing continues at a later backup.  If this is set and returns
	 * true, the caller has discarded the changes so far, and the listing starts again instead.
	 */
	bool (*discard)(const ChangeListing *listing);
	void *arg;

	/* Results. */
	uint64_t cluster_id;      /* 0: the file does not record it */
	int64_t first_revision;   /* the source has all changes from this one on */
	uint64_t first_latest_ms; /* that revision had happened by this time */
	bool has_gap; /* changes were listed before first_revision, and others are missing */
	int64_t backup_revision;
	int64_t last_revision;
	uint64_t last_ms;
};

/*
 * Uses only plan->file and plan->archive.  Call it again after archive_skip_unreadable() to continue.
 */
extern Status restore_changes(const RestorePlan *plan, ChangeListing *listing, char *message,
							  size_t message_size);

#endif /* RESTORE_CHANGES_H */
