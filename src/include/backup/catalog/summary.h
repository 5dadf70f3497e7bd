/*
 * summary.h
 *	  Describes the histories of an archive, for "rusdctl snapshot list" and for error messages.
 *
 * src/include/backup/catalog/summary.h
 */
#ifndef CATALOG_SUMMARY_H
#define CATALOG_SUMMARY_H

#include "backup/catalog/archive.h"
#include "base/utils/instant.h"

/* A row with one directory and two ranges fits into this. */
#define SUMMARY_ROW_BYTES 512

/* The states that one backup and the unbroken WAL after it restore.  The bounds are included. */
typedef struct SummaryRange
{
	const char *directory;
	int64_t first_revision, last_revision;
	uint64_t first_ms, last_ms; /* both 0 if no time can be a target */
	bool may_reach_further;     /* writes follow whose revisions only a restore can tell */
	bool has_gap_after;         /* the directory has later files, but no WAL leads to them */
	bool has_untimed_end;       /* its last writes have no times, and the next range continues it */
} SummaryRange;

typedef enum SummaryDepth
{
	SUMMARY_ENDS,      /* reads a few parts at the ends of each range */
	SUMMARY_SMALL_WAL, /* reads all parts of a directory if one batch can fetch them */
	SUMMARY_ALL_WAL
} SummaryDepth;

typedef struct Summary
{
	/* The caller zeroes the struct, and sets `catalog`.  The next four fields are optional. */
	Catalog *catalog;
	bool only_own_token; /* skips histories without a directory of the catalogue's token */
	SummaryDepth depth;
	const char *scratch;            /* see Archive */
	void (*warn)(const char *text); /* gets each fault */

	uint32_t position;
	const CatalogHistory *history;  /* the last directory; NULL for the files at the top level */
	const CatalogHistory *replacer; /* the directory that has replaced the history, or NULL */
	bool is_current;
	uint64_t backup_count, part_count, bytes;
	uint64_t last_backup_ns; /* by the clock of the storage */
	SummaryRange *ranges;    /* by directory, oldest first */
	uint32_t range_count;
	bool has_unread_parts;
	bool has_unreadable, has_corrupt; /* or a gap that no backup follows */
	bool was_refused;                 /* it has an ARCHIVE_REFUSED file */
} Summary;

/*
 * Describes the next history, or returns false.  Of a backup, it reads only the few
 * blocks with its position and revision.
 */
extern bool summary_next(Summary *summary);
extern void summary_close(Summary *summary);
/* Returns the history's directory after `previous`, or its first for NULL.  NULL ends the list. */
extern CatalogHistory *summary_directory(const Summary *summary, const CatalogHistory *previous);
/* Returns "current", "replaced", "empty" or "unknown". */
extern const char *summary_state(const Summary *summary);
/* Writes a bound in the form that --to-time takes exactly. */
extern const char *summary_time(char text[INSTANT_TEXT_SIZE], uint64_t wall_ms);
/*
 * Writes the history's row, with `separator` between its sections, and returns `row`.  It omits the
 * oldest ranges if they do not fit.  No text in it comes from a user.
 */
extern const char *summary_format(const Summary *summary, const char *separator, char *row,
								  size_t size);

#endif /* CATALOG_SUMMARY_H */
