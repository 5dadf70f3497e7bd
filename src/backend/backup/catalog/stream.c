/*
 * stream.c
 *	  What the storage back ends share: moving bytes, and reporting a failure.
 *
 * src/backend/backup/catalog/stream.c
 */
#include "rusd.h"

#include <unistd.h>

#include "storage_int.h"

bool
storage_next_name(const char **names, char name[NAME_BYTES])
{
	size_t length = strcspn(*names, "\n");

	(void) snprintf(name, NAME_BYTES, "%.*s", (int) length, *names);
	*names += length + ((*names)[length] == '\n');
	return length > 0;
}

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
	uint8_t piece[32 * 1024] = {0};
	uint64_t moved = 0;

	while (moved < limit)
	{
		size_t wanted = Min(sizeof(piece), limit - moved);
		ssize_t got = source != NULL ? source(from, piece, wanted) : (ssize_t) wanted;

		if (got == 0)
			break;
		if (got < 0 || (sink != NULL && !sink(to, piece, (size_t) got)))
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
