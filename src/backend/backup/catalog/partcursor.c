/*
 * partcursor.c
 *	  Reads the parts of a history in order, with bounded memory and disk space.
 *
 * One rclone run per part would be slow, so remote parts are prefetched in batches.  A part that a
 * batch does not deliver is read by itself, which resumes a broken transfer and yields its error.
 *
 * src/backend/backup/catalog/partcursor.c
 */
#include "rusd.h"

#include <stdarg.h>
#include <unistd.h>

#include "archive_int.h"

#define BATCH_BYTES (UINT64_C(32) << 20)
#define BATCH_PARTS 1024
/* Downloading this much takes about as long as starting rclone. */
#define SMALL_PART_BYTES (UINT64_C(4) << 20)

Status
archive_fail(Archive *archive, Status status, const char *name, const char *format, ...)
{
	/* The location has no prefix, because each file has its own. */
	const char *shown =
		*name == '\0' && *catalog_directory(archive->history) == '\0' ? archive->history : name;
	size_t length =
		(size_t) snprintf(archive->message, sizeof(archive->message),
						  "%.250s%s%.160s: ", archive->location, *shown != '\0' ? "/" : "", shown);
	va_list arguments;

	archive->needs_later_version = false;
	va_start(arguments, format);
	(void) vsnprintf(archive->message + length, sizeof(archive->message) - length, format,
					 arguments);
	va_end(arguments);
	return status;
}

/* ---- one file ---- */

static bool
append_to_buffer(void *arg, const uint8_t *data, size_t length)
{
	void **end = arg;

	*end = mempcpy(*end, data, length);
	return true;
}

Status
archive_get(Archive *archive, const char *name, uint64_t offset, uint64_t bytes, StorageSink *sink,
			void *arg)
{
	Storage *storage = archive->catalog->storage;

	if (storage_get(storage, catalog_directory(archive->history), name, offset, bytes, sink, arg))
		return RUSD_OK;
	return archive_fail(archive, RUSD_IO, name, "file is unreadable: %s", storage->message);
}

Status
archive_read(Archive *archive, const char *name, uint64_t offset, uint64_t bytes, void *buffer)
{
	return archive_get(archive, name, offset, bytes, append_to_buffer, &buffer);
}

static const char *
part_fault(const ArchivedFile *file, const PartHeader *part, bool is_whole)
{
	const char *fault =
		file->bytes == 0 ? "file is empty" : part_validate_header(part, file->bytes);

	if (fault != NULL)
		return fault;
	if (part->first_index != file->first_index || part->last_index != file->last_index)
		return "file name does not match its content";
	return is_whole ? part_validate((Bytes){(const uint8_t *) part, file->bytes}) : NULL;
}

static Status
part_load(Archive *archive, const ArchivedFile *file, bool is_whole, bool is_prefetched,
		  PartHeader **part)
{
	uint64_t bytes = is_whole ? file->bytes : Min(file->bytes, sizeof(PartHeader));
	Storage batch = storage_directory(archive->scratch);
	char name[STORED_NAME_BYTES];
	const char *fault;
	Status status;

	(void) archived_stored_name(file, name);
	*part = malloc(Max(bytes, sizeof(PartHeader)));
	if (*part == NULL)
		return archive_fail(archive, RUSD_NO_MEMORY, name, "out of memory");
	if (is_prefetched &&
		storage_get(&batch, "", name, 0, bytes, append_to_buffer, &(void *){*part}) &&
		part_fault(file, *part, is_whole) == NULL)
		return RUSD_OK;
	status = archive_read(archive, name, 0, bytes, *part);
	if (status == RUSD_OK && (fault = part_fault(file, *part, is_whole)) != NULL)
	{
		status = archive_fail(archive, fault == part_too_new ? RUSD_INVALID : RUSD_DAMAGED, name,
							  "%s", fault);
		archive->needs_later_version = fault == part_too_new;
	}
	if (status != RUSD_OK)
	{
		free(*part);
		*part = NULL;
	}
	return status;
}

Status
archive_read_part(Archive *archive, const ArchivedFile *file, bool is_whole, PartHeader **part)
{
	return part_load(archive, file, is_whole, false, part);
}

/* ---- batches ---- */

static bool
cursor_visits(const PartCursor *cursor, const ArchivedFile *file)
{
	return !file->is_backup && file->last_index >= cursor->from_index &&
		   file->last_index <= cursor->archive->listed.wal_end &&
		   (cursor->end_index == 0 || file->last_index < cursor->end_index);
}

static bool
cursor_prefetches(const ArchivedFile *file, const void *arg)
{
	const PartCursor *cursor = arg;

	return cursor->archive->scratch != NULL &&
		   storage_is_remote(cursor->archive->catalog->storage) && cursor_visits(cursor, file) &&
		   file->bytes <= (cursor->wants_headers ? SMALL_PART_BYTES : BATCH_BYTES / 2);
}

static void
cursor_remove_batch(PartCursor *cursor)
{
	char name[STORED_NAME_BYTES], path[PATH_MAX];

	for (uint32_t i = cursor->batch_begin; i < cursor->batch_end; i++)
	{
		(void) snprintf(path, sizeof(path), "%s/%s", cursor->archive->scratch,
						archived_stored_name(&cursor->listed->files[i], name));
		(void) unlink(path);
	}
	cursor->batch_begin = cursor->batch_end = 0;
}

static void
cursor_fetch_batch(PartCursor *cursor)
{
	const Archive *archive = cursor->archive;
	uint32_t begin = cursor->position - 1, count = 0;
	uint64_t bytes = 0;
	char *names;

	cursor_remove_batch(cursor);
	for (; count < Min(cursor->listed->count - begin, BATCH_PARTS); count++)
	{
		bytes += cursor_prefetches(&cursor->part[count], cursor) ? cursor->part[count].bytes : 0;
		if (bytes > BATCH_BYTES)
			break;
	}
	cursor->batch_begin = begin;
	cursor->batch_end = begin + count;
	names = archived_names(cursor->part, count, cursor_prefetches, cursor);
	if (names != NULL)
		(void) storage_download(archive->catalog->storage, catalog_directory(archive->history),
								names, archive->scratch);
	free(names);
}

Status
part_cursor_read(PartCursor *cursor, bool is_whole, PartHeader **part)
{
	bool prefetches = cursor_prefetches(cursor->part, cursor);

	if (prefetches && cursor->position > cursor->batch_end)
		cursor_fetch_batch(cursor);
	return part_load(cursor->archive, cursor->part, is_whole, prefetches, part);
}

/* ---- listings ---- */

static Status
replace_listing(Archive *archive, ArchivedFiles *listed, uint64_t from_index, bool prefers_newest)
{
	Storage *storage = archive->catalog->storage;

	free(listed->files);
	*listed = (ArchivedFiles){.from_index = from_index,
							  .prefers_newest = prefers_newest,
							  .parts_max = archive->parts_max};
	if (archived_list(storage, archive->history, listed))
		return RUSD_OK;
	return archive_fail(archive, RUSD_IO, "", "directory is unreadable: %s", storage->message);
}

Status
archive_list(Archive *archive)
{
	return replace_listing(archive, &archive->listed, 0, true);
}

/* Only a long history needs listings besides the one that the archive holds. */
static Status
cursor_next_window(PartCursor *cursor)
{
	Archive *archive = cursor->archive;
	uint64_t from_index = Max(cursor->from_index, cursor->highest_index + 1);

	if (cursor->listed == NULL && from_index > archive->listed.dropped_index)
	{
		cursor->listed = &archive->listed;
		return RUSD_OK;
	}
	if (cursor->listed != NULL && !cursor->window.is_partial)
		return RUSD_END;
	cursor_remove_batch(cursor);
	cursor->listed = &cursor->window;
	cursor->position = 0;
	return replace_listing(archive, &cursor->window, from_index, false);
}

Status
part_cursor_next(PartCursor *cursor)
{
	Status status = RUSD_OK;

	while (status == RUSD_OK)
	{
		if (cursor->listed == NULL || cursor->position == cursor->listed->count)
		{
			status = cursor_next_window(cursor);
			continue;
		}
		cursor->part = &cursor->listed->files[cursor->position++];
		if (!cursor->part->is_backup)
			cursor->highest_index = Max(cursor->highest_index, cursor->part->last_index);
		if (cursor_visits(cursor, cursor->part))
			break;
	}
	return status;
}

void
part_cursor_close(PartCursor *cursor)
{
	cursor_remove_batch(cursor);
	free(cursor->window.files);
}
