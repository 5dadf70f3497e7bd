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
 * Uses --archive-remote, or else the directory `local`.  If `backup` is NULL, the archive supplies
 * one.  With `lists_changes`, the replay runs past the target to the end.  May return in a child
 * process (remotearchive.h), and ends the program on failure.
 */
extern RestoreSource archive_source(const char *backup, const char *local, RestoreTarget target,
									ArchivePurpose purpose);
/*
 * Returns the snapshot file that `path` stands for.  For member/snap/db of a rusd member this is a
 * temporary export, and for a pipe or compressed file a
 * temporary copy, in `scratch` or its nearest existing parent.
 */
extern const char *resolve_snapshot(const char *path, const char *scratch);
/* Ends the program if the file's checksum is wrong or missing. */
extern void snapshot_check_digest(const char *path, bool may_lack_digest);

#endif /* RUSDCTL_SNAPSHOT_H */
