/*
 * rclone.h
 *	  Lists, reads and writes files in --archive-remote by running rclone.  Shared with rusdctl.
 *
 * All functions block.  `directory` is a subdirectory of the remote path, or "".  `names` has one
 * file name per line.  After a failure, rclone->message says why, and contains no credentials.
 *
 * src/include/backup/archiver/rclone.h
 */
#ifndef ARCHIVER_RCLONE_H
#define ARCHIVER_RCLONE_H

#include <sys/types.h>

typedef struct Rclone
{
	const char *program;
	const char *remote; /* REMOTE:PATH */
	pid_t pid;
	int errors; /* a memory file with the standard error of `pid` */
	char message[400];
} Rclone;

typedef struct RcloneEntry
{
	const char *name; /* that of a directory ends with a slash */
	uint64_t bytes;
	uint64_t stored_ns; /* by the clock of the storage, in whole seconds */
} RcloneEntry;

/* Returns false if it is out of memory. */
typedef bool RcloneVisitor(void *arg, const RcloneEntry *entry);

/* A missing bucket or directory is a failure.  Object stores show an unused prefix as empty. */
extern bool rclone_list(Rclone *rclone, const char *directory, RcloneVisitor *visit, void *arg);

/* Returns a pipe with the content, or -1.  The content is complete only if rclone_end() succeeds. */
extern int rclone_read(Rclone *rclone, const char *directory, const char *name);
extern bool rclone_end(Rclone *rclone, int output);
/* Returns a memory file, or -1.  A missing file may be returned as an empty one. */
extern int rclone_read_to_memory(Rclone *rclone, const char *directory, const char *name);
/* Silently skips files that do not exist. */
extern bool rclone_download(Rclone *rclone, const char *directory, const char *names,
							const char *local);

/* Without `replaces`, it succeeds if an equal file exists, and fails if a different one does. */
extern bool rclone_upload(Rclone *rclone, const char *local, const char *name,
						  const char *directory, bool replaces);
/* Creates or replaces an empty file. */
extern bool rclone_touch(Rclone *rclone, const char *directory, const char *name);
extern bool rclone_remove(Rclone *rclone, const char *directory, const char *names);

#endif /* ARCHIVER_RCLONE_H */
