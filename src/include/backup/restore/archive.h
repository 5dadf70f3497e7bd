/*
 * archive.h
 *	  Selects the backup and the subsequent WAL parts that a restore needs from an archive.
 *
 * src/include/backup/restore/archive.h
 */
#ifndef RESTORE_ARCHIVE_H
#define RESTORE_ARCHIVE_H

#include "base/format/part.h"

/* The recovery target.  If both fields are 0, it is the newest entry in the archive. */
typedef struct RestoreTarget
{
	int64_t revision; /* the last revision to apply; 0: wall_ms is the limit */
	uint64_t wall_ms; /* milliseconds since 1970 */
} RestoreTarget;

typedef struct ArchivePart
{
	uint64_t first_index;
	uint64_t last_index;
} ArchivePart;

typedef struct Archive
{
	const char *directory;
	RestoreTarget target;
	uint64_t cluster_id; /* set by archive_check() */
	/* All parts, sorted by first_index.  After archive_check() only those that are needed. */
	ArchivePart *parts;
	uint32_t part_count;
	uint64_t *backups; /* indexes of the last entries that the backups hold, ascending */
	uint32_t backup_count;
	uint64_t bytes;               /* length of all needed parts together */
	uint64_t txn_operations_max;  /* operations in the largest transaction of the needed parts */
	uint64_t longest_entry_bytes; /* length of the longest entry of the needed parts */
	uint64_t values_kept;         /* puts in the needed parts that rewrite the old value */
	/* The last entry before the time of the target; UINT64_MAX: there is no such limit. */
	uint64_t stop_index;
	bool ends_early; /* nothing in the archive is later than the time of the target */
	/* Evidence that the directory does not hold the latest history of its cluster. */
	uint64_t refused_cluster; /* the one that was last refused here, or 0 */
	uint64_t refused_ns;      /* when, by the wall clock; 0: unknown */
	uint64_t fork_index;      /* parts that are not needed contradict each other here, or 0 */
	char message[512];
} Archive;

/* On failure, these functions set archive->message. */
extern Status archive_open(Archive *archive, const char *directory, RestoreTarget target);
extern void archive_close(Archive *archive);

/* Finds the newest backup that ends at or before the target.  `path` has PATH_MAX bytes. */
extern Status archive_find_backup(Archive *archive, char *path);
/* Finds the oldest backup after which no WAL part is missing. */
extern Status archive_find_oldest(Archive *archive, char *path);

/*
 * Selects and verifies the parts with the entries after `index`, up to the target.  Returns
 * RUSD_NOT_FOUND if a part is missing, RUSD_DAMAGED if one is unusable, and RUSD_INVALID if `index`
 * is beyond the target or the directory has two versions of the needed entries.
 */
extern Status archive_check(Archive *archive, uint64_t index, uint64_t cluster_id);
/* Returns RUSD_INVALID if a backup that ends with this entry is from another history than the parts. */
extern Status archive_check_term(Archive *archive, uint64_t index, uint64_t election_term);

typedef struct PartFile
{
	const PartHeader *header;
	size_t length;
} PartFile;

extern Status archive_map(Archive *archive, const ArchivePart *part, PartFile *file);
extern void archive_unmap(PartFile *file);

#endif /* RESTORE_ARCHIVE_H */
