/*
 * storage.h
 *	  Lists, gets, puts and removes the files of an archive: in a directory, or through rclone.
 *
 * All functions block.  `directory` is a subdirectory of the storage's path, or "".  `names` has
 * one file name per line.  After a failure, storage->message says why, and has no credentials.
 *
 * src/include/backup/catalog/storage.h
 */
#ifndef CATALOG_STORAGE_H
#define CATALOG_STORAGE_H

#include <sys/types.h>

typedef struct Storage
{
	const struct StorageOps *ops;
	const char *path;
	const char *program; /* rclone; NULL for a directory */
	uint64_t writer_id;  /* makes this writer's temporary names unique */
	uint32_t timeout_s;  /* ends a silent rclone, unless it uploads data; 0 means 300 */
	bool skips_details;  /* a listing may omit the size and time of parts, if that is cheaper */
	uint64_t
		unprefixed_id; /* the history that also has the files without a prefix; see COMMAND_TOKEN */
	char message[400];
} Storage;

typedef struct StorageEntry
{
	const char *name; /* that of a directory ends with a slash */
	uint64_t bytes;
	uint64_t stored_ns; /* by the clock of the storage; 0 only if the size is unknown too */
} StorageEntry;

/* Both return false with errno to end the operation, which then fails. */
typedef bool StorageVisitor(void *arg, const StorageEntry *entry);
typedef bool StorageSink(void *arg, const uint8_t *data, size_t length);
/* Like read(). */
typedef ssize_t StorageSource(void *arg, uint8_t *data, size_t capacity);

typedef enum PutResult
{
	PUT_FAILED,
	PUT_STORED, /* at least one of the files was new */
	PUT_EXISTED /* all were there with the same size, and the same checksum if there is one */
} PutResult;

extern Storage storage_directory(const char *path);
extern Storage storage_remote(const char *program, const char *path);

static inline bool
storage_is_remote(const Storage *storage)
{
	return storage->program != NULL;
}

/*
 * Streams the entries, in any order.  Only a listing of "" is sure to include directories.  It
 * fails for a missing bucket or directory, and if the path looks empty because of a wrong
 * encryption password.  Object stores show an unused prefix as empty.
 */
extern bool storage_list(Storage *storage, const char *directory, StorageVisitor *visit, void *arg);

/* Streams exactly this range of a file.  A broken transfer is resumed while it makes progress. */
extern bool storage_get(Storage *storage, const char *directory, const char *name, uint64_t offset,
						uint64_t bytes, StorageSink *sink, void *arg);
/* Streams the first `bytes` of each file that exists, in any order of files. */
extern bool storage_get_heads(Storage *storage, const char *directory, const char *names,
							  uint64_t bytes, StorageSink *sink, void *arg);
/* Copies the files that exist to a local directory.  The storage must be remote. */
extern bool storage_download(Storage *storage, const char *directory, const char *names,
							 const char *local);
/* A StorageSink whose argument points to a file descriptor. */
extern bool storage_write_to(void *file, const uint8_t *data, size_t length);

/*
 * Copies files of a local directory.  Without `replaces`, it stores them in order, and fails at one
 * that differs from an existing file, or whose lookup fails.  Lookup and upload are not atomic.
 */
extern PutResult storage_put(Storage *storage, const char *directory, const char *names,
							 const char *local, bool replaces);
/* Creates or replaces a file, whose source must yield `bytes`.  NULL yields zeros. */
extern bool storage_put_stream(Storage *storage, const char *directory, const char *name,
							   uint64_t bytes, StorageSource *source, void *arg);
/* Creates or replaces an empty file. */
extern bool storage_touch(Storage *storage, const char *directory, const char *name);

/* Missing files are no failure. */
extern bool storage_remove(Storage *storage, const char *directory, const char *names);

#endif /* CATALOG_STORAGE_H */
