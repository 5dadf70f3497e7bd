/*
 * fetch.h
 *	  Downloads from --archive-remote what a restore needs.  Shared with rusdctl.
 *
 * src/include/backup/restore/fetch.h
 */
#ifndef RESTORE_FETCH_H
#define RESTORE_FETCH_H

#include "backup/catalog/catalog.h"
#include "backup/restore/archive.h"

typedef enum FetchPurpose
{
	FETCH_MANUAL,     /* warns if another cluster may have later writes */
	FETCH_ALL_WAL,    /* the same, but begins at the oldest backup that has no gap after it */
	FETCH_UNATTENDED, /* fails instead of that warning */
	FETCH_REHEARSAL   /* also fails instead of replacing a corrupt backup by an older one */
} FetchPurpose;

typedef struct Fetch
{
	const Catalog *catalog;
	const char *directory; /* local and empty */
	RestoreTarget target;
	FetchPurpose purpose;
	void (*warn)(const char *text);

	char history[CATALOG_NAME_BYTES]; /* the subdirectory that was used */
	char backup[PATH_MAX];            /* local; its digest is verified */
	int64_t highest_revision;         /* in any file that was downloaded */
	char message[512];
} Fetch;

/*
 * Fills the directory like an --archive-dir: with one backup, and all parts after it.  The caller
 * must still check the parts with archive_check().  On failure `message` says why.
 */
extern bool fetch_archive(Fetch *fetch);

#endif /* RESTORE_FETCH_H */
