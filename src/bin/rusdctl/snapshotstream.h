/*
 * snapshotstream.h
 *	  Snapshots that are compressed or pass through a pipe.
 *
 * src/bin/rusdctl/snapshotstream.h
 */
#ifndef RUSDCTL_SNAPSHOTSTREAM_H
#define RUSDCTL_SNAPSHOTSTREAM_H

#include "storage/store/skip.h"

/* Returns false with errno. */
extern bool write_whole(int file, Bytes data);

/* Creates an unlinked file in *directory or its nearest existing parent, or ends the program. */
extern int snapshot_scratch(const char **directory);
extern bool snapshot_is_pipe(const char *path);
/*
 * Returns the path of a file that can be mapped: `path` itself, or an unlinked copy in `scratch`.  A
 * repeated call returns the same copy, because a pipe can be read only once.  Ends the program on
 * failure.
 */
extern const char *snapshot_unpack(const char *path, const char *scratch);
/* Returns the user's name for a result of snapshot_unpack(), and any other path as it is. */
extern const char *snapshot_name(const char *path);
/*
 * Gets the revision and last skip of a file, which it neither maps nor copies.  Returns 0 if the file
 * is absent, another user's, truncated or no snapshot.  Ends the program on other errors.
 */
extern uint64_t snapshot_peek(const char *path, SkipRecord *skip);

/* These write one snapshot to `file`, which errors call `name`.  They end the program on failure. */
extern void snapshot_stream_begin(int file, const char *name, bool compresses);
extern void snapshot_stream_write(Bytes data);
/* Verifies the digest, and only then writes the end of the snapshot [ctl-16].  Returns the size of the database. */
extern uint64_t snapshot_stream_end(void);

#endif /* RUSDCTL_SNAPSHOTSTREAM_H */
