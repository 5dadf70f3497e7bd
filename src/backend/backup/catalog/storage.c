/*
 * storage.c
 *	  Calls a storage back end, and resumes broken downloads.
 *
 * src/backend/backup/catalog/storage.c
 */
#include "rusd.h"

#include <stdarg.h>
#include <unistd.h>

#include "storage_int.h"

/* A download fails after this many consecutive attempts without a new byte. */
#define FRUITLESS_ATTEMPTS_MAX 3

bool
storage_fail(Storage *storage, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	(void) vsnprintf(storage->message, sizeof(storage->message), format, arguments);
	va_end(arguments);
	return false;
}

/* ---- streams ---- */

ssize_t
storage_read_from(void *file, uint8_t *data, size_t capacity)
{
	ssize_t got;

	do
		got = read(*(int *) file, data, capacity);
	while (got < 0 && errno == EINTR);
	return got;
}

bool
storage_write_to(void *file, const uint8_t *data, size_t length)
{
	while (length > 0)
	{
		ssize_t written = write(*(int *) file, data, length);

		if (written < 0 && errno != EINTR)
			return false;
		data += Max(written, 0);
		length -= (size_t) Max(written, 0);
	}
	return true;
}

int64_t
storage_pump(StorageSource *source, void *from, StorageSink *sink, void *to, uint64_t limit)
{
	uint8_t piece[32 * 1024];
	uint64_t moved = 0;
	ssize_t got;

	while (moved < limit && (got = source(from, piece, Min(sizeof(piece), limit - moved))) != 0)
	{
		if (got < 0 || !sink(to, piece, (size_t) got))
			return -1;
		moved += (uint64_t) got;
	}
	return (int64_t) moved;
}

bool
storage_fill(int file, uint64_t bytes, StorageSource *source, void *arg)
{
	int64_t moved = storage_pump(source, arg, storage_write_to, &file, bytes);

	if (moved >= 0)
		errno = ENODATA;
	return moved == (int64_t) bytes;
}

/* ---- operations ---- */

bool
storage_list(Storage *storage, const char *directory, StorageVisitor *visit, void *arg)
{
	return storage->ops->list(storage, directory, visit, arg);
}

typedef struct ResumedGet
{
	StorageSink *sink;
	void *arg;
	uint64_t left;
	bool is_ended; /* by the sink */
} ResumedGet;

static bool
storage_pass_on(void *arg, const uint8_t *data, size_t length)
{
	ResumedGet *get = arg;

	errno = EOVERFLOW;
	get->is_ended = length > get->left || !get->sink(get->arg, data, length);
	get->left -= get->is_ended ? 0 : length;
	return !get->is_ended;
}

bool
storage_get(Storage *storage, const char *directory, const char *name, uint64_t offset,
			uint64_t bytes, StorageSink *sink, void *arg)
{
	ResumedGet get = {.sink = sink, .arg = arg, .left = bytes};

	for (int fruitless = 0; get.left > 0 && !get.is_ended && fruitless < FRUITLESS_ATTEMPTS_MAX;)
	{
		uint64_t before = get.left;

		if (storage->ops->get(storage, directory, name, offset + bytes - get.left, get.left,
							  storage_pass_on, &get) &&
			get.left == before)
			return storage_fail(storage, "%s was listed, but is gone or truncated", name);
		fruitless = get.left < before ? 0 : fruitless + 1;
	}
	return get.left == 0 && !get.is_ended;
}

bool
storage_get_heads(Storage *storage, const char *directory, const char *names, uint64_t bytes,
				  StorageSink *sink, void *arg)
{
	return *names == '\0' || storage->ops->get(storage, directory, names, 0, bytes, sink, arg);
}

bool
storage_download(Storage *storage, const char *directory, const char *names, const char *local)
{
	return *names == '\0' || storage->ops->download(storage, directory, names, local);
}

PutResult
storage_put(Storage *storage, const char *directory, const char *names, const char *local,
			bool replaces)
{
	Assert(*names != '\0');
	return storage->ops->put(storage, directory, names, local, replaces);
}

bool
storage_put_stream(Storage *storage, const char *directory, const char *name, uint64_t bytes,
				   StorageSource *source, void *arg)
{
	return storage->ops->put_stream(storage, directory, name, bytes, source, arg);
}

bool
storage_touch(Storage *storage, const char *directory, const char *name)
{
	return storage_put_stream(storage, directory, name, 0, NULL, NULL);
}

bool
storage_remove(Storage *storage, const char *directory, const char *names)
{
	return *names == '\0' || storage->ops->remove(storage, directory, names);
}
