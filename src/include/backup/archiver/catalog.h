/*
 * catalog.h
 *	  The histories and markers in --archive-remote, and the files of a history.  Shared with rusdctl.
 *
 * archiver/README describes the layout.  If a function fails, the Rclone's message says why.
 *
 * src/include/backup/archiver/catalog.h
 */
#ifndef ARCHIVER_CATALOG_H
#define ARCHIVER_CATALOG_H

#include "backup/archiver/rclone.h"
#include "base/format/part.h"

#define CATALOG_NAME_BYTES 112

/* ---- the files of one history ---- */

typedef struct ArchivedFile
{
	uint64_t first_index; /* of a backup: the same as last_index */
	uint64_t last_index;
	bool is_backup;
	uint64_t bytes; /* this and the next only from a listing by rclone */
	uint64_t stored_ns;
} ArchivedFile;

/* The caller zeroes it, and frees `files`. */
typedef struct ArchivedFiles
{
	ArchivedFile *files;
	uint32_t count;
	char refusal[PART_NAME_BYTES]; /* the name of an ARCHIVE_REFUSED file, or "" */
} ArchivedFiles;

/* An RcloneVisitor for ArchivedFiles.  It ignores other names. */
extern bool archived_add(void *files, const RcloneEntry *entry);
/* Sorts by first_index. */
extern void archived_sort(ArchivedFiles *found);
extern bool archived_list(Rclone *rclone, const char *directory, ArchivedFiles *found);
extern const char *archived_name(const ArchivedFile *file, char name[PART_NAME_BYTES]);
/* Returns the names of the chosen files, one per line, or NULL.  The caller frees them. */
extern char *archived_names(const ArchivedFile *files, uint32_t count,
							bool (*is_chosen)(const ArchivedFile *file, const void *arg),
							const void *arg);

/* ---- the top level ---- */

typedef struct CatalogHistory
{
	uint32_t sequence;
	uint64_t id;
	char name[CATALOG_NAME_BYTES];
} CatalogHistory;

typedef struct CatalogMarker
{
	char name[CATALOG_NAME_BYTES];
	uint64_t stored_ns;
} CatalogMarker;

typedef struct Catalog
{
	Rclone *rclone;
	uint64_t token;            /* a digest of --initial-cluster-token; 0: none is known */
	CatalogHistory *histories; /* with that token, oldest first */
	uint32_t history_count;
	CatalogMarker *markers;
	uint32_t marker_count;
	uint32_t last_sequence; /* of all tokens */
	bool has_other_token;
	bool has_files; /* the path itself has parts or backups, like the directory of a history */
} Catalog;

/* With a NULL token, it takes that of any history.  Call catalog_free() even after a failure. */
extern bool catalog_read(Catalog *catalog, Rclone *rclone, const char *token);
extern void catalog_free(Catalog *catalog);
/* Finds the directory of a history, or returns false and chooses one that follows all others. */
extern bool catalog_find(const Catalog *catalog, uint64_t id, CatalogHistory *history);

/* Markers are empty files.  `detail` is "" except for MARKER_TARGET. */
#define MARKER_BEGUN "begun"
#define MARKER_REHEARSED "rehearsed"
#define MARKER_REHEARSAL_FAILED "rehearsal-failed"
#define MARKER_TARGET "target"

/* Returns the time at which a marker was stored, or 0 if there is none. */
extern uint64_t catalog_marker_ns(const Catalog *catalog, const char *kind, const char *detail);
extern bool catalog_put_marker(const Catalog *catalog, const char *kind, const char *detail);
extern bool catalog_remove_marker(const Catalog *catalog, const char *kind, const char *detail);
/* The detail for a recovery target, of which at most one number is not 0. */
extern const char *catalog_target(int64_t revision, uint64_t wall_ms,
								  char target[CATALOG_NAME_BYTES]);

/* What the markers of earlier automatic restores say. */
typedef struct CatalogRestores
{
	int64_t revision;     /* the highest at which a restored cluster has begun, or 0 */
	bool is_target_used;  /* the history may descend from a restore to the target */
	bool has_later_start; /* a cluster was restored after the history began */
} CatalogRestores;

extern CatalogRestores catalog_restores(const Catalog *catalog, uint32_t sequence,
										const char *target);
extern bool catalog_put_restore(const Catalog *catalog, int64_t revision, const char *target);

#endif /* ARCHIVER_CATALOG_H */
