/*
 * storage.c
 *	  Calls a storage back end, and resumes broken downloads.
 *
 * src/backend/backup/catalog/storage.c
 */
#include "rusd.h"

#include "storage_int.h"

/* A download fails after this many consecutive attempts without a new byte. */
#define FRUITLESS_ATTEMPTS_MAX 3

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
