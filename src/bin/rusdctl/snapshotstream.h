/*
 * snapshotstream.h
 *	  Snapshots that are compressed or pass through a pipe.
 *
 * src/bin/rusdctl/snapshotstream.h
 */
#ifndef RUSDCTL_SNAPSHOTSTREAM_H
#define RUSDCTL_SNAPSHOTSTREAM_H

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
/* Like snapshot_unpack(), but returns NULL if the stream is truncated or corrupt. */
extern const char *snapshot_try_unpack(const char *path, const char *scratch);
/* Frees the disk space of the copy. */
extern void snapshot_drop_copy(void);
/* Returns the user's name for a result of snapshot_unpack(), and any other path as it is. */
extern const char *snapshot_name(const char *path);

/* These write one snapshot to `file`, which errors call `name`.  They end the program on failure. */
extern void snapshot_stream_begin(int file, const char *name, bool compresses);
extern void snapshot_stream_write(Bytes data);
/* Verifies the digest, and only then writes the end of the snapshot [ctl-16]. */
extern void snapshot_stream_end(void);

#endif /* RUSDCTL_SNAPSHOTSTREAM_H */
