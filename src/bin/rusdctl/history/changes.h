/*
 * changes.h
 *	  One ordered stream of key changes from a live cluster, a snapshot or an archive.
 *
 * Memory does not depend on the number of changes.  Unless stated otherwise, these functions end the
 * program on failure.  Times are in milliseconds since 1970, and 0 means unknown.
 *
 * src/bin/rusdctl/history/changes.h
 */
#ifndef RUSDCTL_CHANGES_H
#define RUSDCTL_CHANGES_H

#include "../selection.h"
#include "backup/restore/changes.h"

/*
 * Members learn of a commit at slightly different times, and each prints its own.  So a time limit
 * includes this much more, or the time in one member's log could exclude its event on another.
 */
#define TIME_MARGIN_MS 1000

typedef struct ChangeQuery
{
	/*
	 * A change is passed on once if any of them has its key.  A live cluster is read for one after the
	 * other, so then only the changes of each selection are in revision order.
	 */
	const Selection *selections;
	size_t selection_count;

	/* The source is the live cluster unless one of these, or --archive-remote, is set. */
	const char *snapshot; /* with an archive: the base backup */
	const char *archive;
	bool skips_digest;

	/*
	 * Limits; 0: none.  A time limit drops only changes that are known to lie outside it, so others
	 * arrive with wall_ms 0.  A source that begins too late is no error: see ChangeReach.
	 */
	int64_t after_revision;
	int64_t until_revision;
	uint64_t since_ms;
	uint64_t until_ms;

	bool deletes_only;
	bool puts_only;
	bool wants_previous;
	bool shows_times; /* like a time limit, this makes an unknown time worth asking all members */
	/* What it takes from ctl_alloc() is released after each call. */
	void (*take)(void *arg, const KeyChange *change);
	void *arg;
} ChangeQuery;

typedef enum ChangeSource
{
	SOURCE_CLUSTER,
	SOURCE_SNAPSHOT,
	SOURCE_ARCHIVE
} ChangeSource;

/* What was read. */
typedef struct ChangeReach
{
	ChangeSource source;
	uint64_t cluster_id; /* 0: unknown */
	/* The source has all changes from first_revision on.  It is at most 2 if none is compacted. */
	int64_t first_revision;
	uint64_t first_ms;
	uint64_t first_latest_ms; /* an upper bound, if first_ms is unknown */
	int64_t last_revision;    /* the newest in the source, unless a limit has ended the reading */
	uint64_t last_ms;
	/* Changes that the query asks for may precede first_revision, and are then missing. */
	bool is_truncated;
	/* Some earlier changes were passed on, before a compaction or an unreadable file interrupted. */
	bool has_gap;
	bool has_older_backup; /* an archive has more than the query needs */
	bool has_times;        /* false for a snapshot and for etcd */
} ChangeReach;

/*
 * Reads up to the revision that the source has at the start.  A cluster needs the read permission for
 * each selection's whole range.  With --archive-remote it returns in a child process
 * (remotearchive.h).  A process may read only one snapshot or archive.
 */
extern ChangeReach changes_read(const ChangeQuery *query);
/* The same for the live cluster, whatever the query names.  Returns false on failure. */
extern bool changes_try(const ChangeQuery *query, ChangeReach *reach, const char **error);
/* These say how far back the source reaches, and what would reach further. */
extern const char *changes_reach_text(const ChangeReach *reach);
extern const char *changes_retention_text(const ChangeReach *reach);
/* Returns the source's first revision, with its time if that is known. */
extern const char *changes_start_text(const ChangeReach *reach);

/* The store's revision at some time was within this closed interval. */
typedef struct RevisionBounds
{
	int64_t min;
	int64_t max;
	bool is_known;      /* both are right to about a second */
	uint64_t oldest_ms; /* where the members' records begin */
} RevisionBounds;

/*
 * Returns the live cluster's revision at that time.  Sets the reason if it is unknown, as with etcd, or
 * before the members' records begin.  The revision may be compacted, and is 1 if the store was still
 * empty.
 */
extern RevisionBounds changes_revision_at(uint64_t wall_ms, const char **why);

#endif /* RUSDCTL_CHANGES_H */
