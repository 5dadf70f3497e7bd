/*
 * contents.h
 *	  The parts and backups of one history: their listing, their chain, and retention.
 *
 * src/include/backup/catalog/contents.h
 */
#ifndef CATALOG_CONTENTS_H
#define CATALOG_CONTENTS_H

#include "backup/catalog/storage.h"
#include "base/format/part.h"

/* A listing keeps at most this many parts, so that memory does not depend on the archive. */
#define ARCHIVED_PARTS_MAX 32768
#define CATALOG_NAME_BYTES 112
#define STORED_NAME_BYTES (CATALOG_NAME_BYTES + PART_NAME_BYTES)

typedef struct ArchivedFile
{
	uint64_t first_index; /* of a backup: the same as last_index */
	uint64_t last_index;
	bool is_backup;
	uint64_t bytes;
	uint64_t stored_ns;
	const char *prefix; /* see COMMAND_TOKEN; NULL, or valid until the process exits */
} ArchivedFile;

/* The caller zeroes it, may set the first three fields, and frees `files`. */
typedef struct ArchivedFiles
{
	uint64_t from_index; /* parts that end before it are left out */
	bool prefers_newest; /* of too many parts; else the oldest are kept */
	uint32_t parts_max;  /* 0: ARCHIVED_PARTS_MAX */

	uint64_t prefixed_id; /* the history whose prefixes are listed, or 0 */
	bool omits_unprefixed;

	ArchivedFile *files; /* all backups and the kept parts, sorted by first and last index */
	uint32_t count;
	uint32_t part_count;
	bool is_partial;        /* there were too many parts */
	uint64_t dropped_index; /* the last index in any of the others */

	/* These cover the whole directory. */
	uint64_t last_index;
	ArchivedFile last_file; /* which has it; a part if possible */
	uint64_t wal_end;       /* the last index in any part */
	bool has_wrapped, has_prefixed, has_unfinished;
	bool is_chosen;                /* it has ARCHIVE_CHOSEN */
	uint64_t stored_ns;            /* of the file that was stored last */
	char refusal[PART_NAME_BYTES]; /* the name of the newest ARCHIVE_REFUSED file, or "" */
	uint64_t refused_ns;
	uint64_t owner_id; /* in the name of a HISTORY_OWNER file, or 0 */
} ArchivedFiles;

extern bool archived_parse(const StorageEntry *entry, ArchivedFile *file);
/* Could this be an archive's file or directory, written through a remote such as crypt? */
extern bool archived_is_wrapped(const char *name);
#define ARCHIVE_IS_WRAPPED                                                                         \
	"it has entries that look encrypted or wrapped: use the rclone remote that wrote them"
/* The order of a listing, for qsort(). */
extern int archived_compare(const void *a, const void *b);
extern bool archived_list(Storage *storage, const char *directory, ArchivedFiles *found);
/* The steps of that, for a caller that lists the storage itself.  archived_add() is a StorageVisitor. */
extern void archived_begin(const Storage *storage, const char *directory, ArchivedFiles *found);
extern bool archived_add(void *found, const StorageEntry *entry);
/* Omits the prefix. */
extern const char *archived_name(const ArchivedFile *file, char name[PART_NAME_BYTES]);
extern const char *archived_stored_name(const ArchivedFile *file, char name[STORED_NAME_BYTES]);
/* Returns the stored names of the chosen files, one per line, or NULL.  The caller frees them. */
extern char *archived_names(const ArchivedFile *files, uint32_t count,
							bool (*is_chosen)(const ArchivedFile *file, const void *arg),
							const void *arg);

/* Is it a backup that is not truncated? */
extern bool archived_is_whole_backup(const ArchivedFile *file);
/* Returns the newest such backup, or NULL. */
extern const ArchivedFile *archived_newest_backup(const ArchivedFiles *listed);
/* Returns the last index that the listed parts reach from `index` without a gap. */
extern uint64_t archived_reach(const ArchivedFiles *listed, uint64_t index);

/*
 * Removes what lies before a recovery window of `keep` - 1 intervals [archive-7].  A backup at
 * `unproven_index` may be of another history, so it does not count.
 */
extern bool archived_expire(Storage *storage, const char *directory, uint64_t interval_ns,
							uint32_t keep, uint64_t unproven_index);

/* Removes the unfinished copies of files before `index`, and all that have the writer's ID. */
extern bool archived_remove_unfinished(Storage *storage, const char *directory, uint64_t index);

/* Makes room for one more item in the array at *list, which has `count`. */
extern bool catalog_grow(void *list, uint32_t count, size_t size);

#endif /* CATALOG_CONTENTS_H */
