/*
 * snapshot.h
 *	  Access to an archive for the commands that read keys from it.
 *
 * src/bin/rusdctl/snapshot.h
 */
#ifndef RUSDCTL_SNAPSHOT_H
#define RUSDCTL_SNAPSHOT_H

#include "backup/restore/commands.h"

/*
 * Uses --archive-remote, or else the directory `local`.  If `backup` is NULL, chooses the newest one
 * before the target, or with `wants_all_wal` the oldest.  The result has no target, so its replay
 * runs to the end.  May return in a child process (remotearchive.h), and ends the program on failure.
 */
extern RestoreSource archive_source(const char *backup, const char *local, RestoreTarget target,
									bool wants_all_wal);
/* Returns a date and time in milliseconds since 1970.  Ends the program if the text is wrong. */
extern uint64_t archive_time(const char *text);

#endif /* RUSDCTL_SNAPSHOT_H */
