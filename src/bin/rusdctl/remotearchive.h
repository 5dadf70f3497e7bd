/*
 * remotearchive.h
 *	  --archive-remote for the snapshot commands.
 *
 * Both functions download into a temporary directory, and return its path in a child process.  The
 * parent waits for that child, removes the directory, and exits with the child's status.
 *
 * src/bin/rusdctl/remotearchive.h
 */
#ifndef RUSDCTL_REMOTEARCHIVE_H
#define RUSDCTL_REMOTEARCHIVE_H

#include "backup/restore/archive.h"

extern const char *remote_archive;
extern const char *remote_archive_program;

#define REMOTE_ARCHIVE_FLAGS                                                                       \
	{"archive-remote", FLAG_TEXT, &remote_archive, "archive that rclone reaches: REMOTE:PATH"},    \
	{                                                                                              \
		"rclone-program", FLAG_TEXT, &remote_archive_program, "name or path of rclone", "rclone"   \
	}

/* `has_local_source` is true if the user has also named a file or --archive, which is an error. */
extern const char *remote_archive_download(bool has_local_source, RestoreTarget target,
										   bool wants_all_wal);
/* The parent also records the outcome in the archive.  `token` may be NULL. */
extern const char *remote_archive_rehearse(const char *scratch, const char *token);

#endif /* RUSDCTL_REMOTEARCHIVE_H */
