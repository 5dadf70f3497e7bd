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
extern const char *archive_token;

#define REMOTE_ARCHIVE_FLAGS                                                                       \
	{"archive-remote", FLAG_TEXT, &remote_archive, "archive that rclone reaches: REMOTE:PATH"},    \
	{                                                                                              \
		"rclone-program", FLAG_TEXT, &remote_archive_program, "name or path of rclone", "rclone"   \
	}

#define ARCHIVE_TOKEN_FLAG                                                                         \
	{                                                                                              \
		"initial-cluster-token", FLAG_TEXT, &archive_token, "token of the archived cluster",       \
			"the only one"                                                                         \
	}

/* The token of a cluster that is to be restored.  It selects a history only if the archive has it. */
extern const char *archive_token_hint;

/*
 * Reads the catalogue of --archive-remote or of the directory `local`, or ends the program.  If
 * `token` is NULL, archive_token counts.
 *
 * A remote archive or a rehearsal gets a temporary directory in `scratch`, and the function returns in
 * a child.  The parent waits, removes the directory, records a rehearsal that has no target, and exits
 * with the child's status.
 */
extern Archive *archive_prepare(const char *local, const char *scratch, const char *token,
								RestoreTarget target, ArchivePurpose purpose);

#endif /* RUSDCTL_REMOTEARCHIVE_H */
