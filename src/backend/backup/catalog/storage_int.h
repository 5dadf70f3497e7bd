/*
 * storage_int.h
 *	  What a storage back end implements.  catalog/storage.h describes the operations.
 *
 * src/backend/backup/catalog/storage_int.h
 */
#ifndef STORAGE_INT_H
#define STORAGE_INT_H

#include "backup/catalog/storage.h"
#include "base/utils/reason.h"

#define NAME_BYTES (NAME_MAX + 1)

typedef struct StorageOps
{
	bool (*list)(Storage *storage, const char *directory, StorageVisitor *visit, void *arg);
	/* Optional.  Streams the files of all directories at once, as DIRECTORY/NAME. */
	bool (*list_all)(Storage *storage, StorageVisitor *visit, void *arg);
	/* Streams up to `bytes` of each file that exists. */
	bool (*get)(Storage *storage, const char *directory, const char *names, uint64_t offset,
				uint64_t bytes, StorageSink *sink, void *arg);
	bool (*download)(Storage *storage, const char *directory, const char *names, const char *local);
	PutResult (*put)(Storage *storage, const char *directory, const char *names, const char *local,
					 bool replaces);
	bool (*put_stream)(Storage *storage, const char *directory, const char *name, uint64_t bytes,
					   StorageSource *source, void *arg);
	bool (*remove)(Storage *storage, const char *directory, const char *names);
} StorageOps;

/* Sets the message, and returns false. */
#define storage_fail(storage, ...)                                                                 \
	false_because((storage)->message, sizeof((storage)->message), __VA_ARGS__)
/* Takes the next line of *names. */
extern bool storage_next_name(const char **names, char name[NAME_BYTES]);
/* A StorageSource whose argument points to a file descriptor. */
extern ssize_t storage_read_from(void *file, uint8_t *data, size_t capacity);
/* Returns the bytes moved, or -1 with errno.  A NULL source yields zeros; a NULL sink discards. */
extern int64_t storage_pump(StorageSource *source, void *from, StorageSink *sink, void *to,
							uint64_t limit);
/* Writes exactly `bytes` to a file, or returns false with errno. */
extern bool storage_fill(int file, uint64_t bytes, StorageSource *source, void *arg);

#endif /* STORAGE_INT_H */
