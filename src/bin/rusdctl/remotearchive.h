/*
 * remotearchive.h
 *	  --archive and --archive-remote for the offline commands.
 *
 * src/bin/rusdctl/remotearchive.h
 */
#ifndef RUSDCTL_REMOTEARCHIVE_H
#define RUSDCTL_REMOTEARCHIVE_H

#include "backup/catalog/archive.h"

/* A rehearsal that exits with this status is not recorded.  The user sees EXIT_ERROR. */
#define EXIT_INCONCLUSIVE 125

extern const char *remote_archive;
extern const char *remote_archive_program;

#define REMOTE_ARCHIVE_FLAGS                                                                       \
	{"archive-remote", FLAG_TEXT, &remote_archive, "archive that rclone reaches: REMOTE:PATH"},    \
	{                                                                                              \
		"rclone-program", FLAG_TEXT, &remote_archive_program, "name or path of rclone", "rclone"   \
	}

/*
 * Reads the catalogue of --archive-remote or of the directory `local`, or ends the program.  `token`
 * may be NULL.
 *
 * A remote archive or a rehearsal gets a temporary directory in `scratch`, and the function returns in
 * a child.  The parent waits, removes the directory, records a rehearsal that has no target, and exits
 * with the child's status.
 */
extern Archive *archive_prepare(const char *local, const char *scratch, const char *token,
								RestoreTarget target, ArchivePurpose purpose);

#endif /* RUSDCTL_REMOTEARCHIVE_H */
