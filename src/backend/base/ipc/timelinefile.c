/*
 * timelinefile.c
 *	  Reads and writes the timeline's file.
 *
 * The file is never synced, so after a power failure it may mix blocks of any age.  Each record's
 * checksum therefore covers the epoch and the record's number, and a record is true by itself.  A
 * missing or outdated one only leaves times unknown.
 *
 * src/backend/base/ipc/timelinefile.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "base/ipc/timelinefile.h"
#include "base/port/crc32c.h"

#define TIMELINE_MAGIC "rusd timeline 1"
#define CHUNK_SPANS 256

typedef struct TimelineHeader
{
	char magic[16];
	TimelineExtent extent;
	TimelineOwner owner;
	uint64_t checksum;
} TimelineHeader;

typedef struct StoredDelete
{
	LargeDelete record;
	uint64_t checksum;
} StoredDelete;

typedef struct StoredSpan
{
	RevisionSpan span;
	uint64_t checksum;
} StoredSpan;

StaticAssert(sizeof(TimelineHeader) == 88 && sizeof(StoredDelete) == 544 &&
				 sizeof(StoredSpan) == 40,
			 "disk format");

static uint64_t
delete_offset(uint32_t index)
{
	return sizeof(TimelineHeader) + index * sizeof(StoredDelete);
}

static uint64_t
span_offset(uint64_t number)
{
	return delete_offset(TIMELINE_DELETES) + number % TIMELINE_SPANS * sizeof(StoredSpan);
}

/* A chunk does not wrap around the end of the ring. */
static uint32_t
chunk_length(uint64_t number, uint64_t end)
{
	return (uint32_t) Min(Min(end - number, CHUNK_SPANS), TIMELINE_SPANS - number % TIMELINE_SPANS);
}

static uint64_t
record_checksum(uint64_t epoch, uint64_t number, const void *record, size_t bytes)
{
	const uint64_t seed[] = {epoch, number};

	return crc32c(crc32c(0, seed, sizeof(seed)), record, bytes);
}

static uint64_t
header_checksum(const TimelineHeader *header)
{
	return crc32c(0, header, offsetof(TimelineHeader, checksum));
}

static bool
read_timeline_header(FileOps *fs, int file, TimelineHeader *header)
{
	return fs->pread(fs, file, header, sizeof(*header), 0) == sizeof(*header) &&
		   memcmp(header->magic, TIMELINE_MAGIC, sizeof(header->magic)) == 0 &&
		   header->checksum == header_checksum(header) && header->extent.end <= INT64_MAX &&
		   header->extent.begin <= header->extent.end &&
		   header->extent.end - header->extent.begin <= TIMELINE_SPANS;
}

/* ==== loading ==== */

static bool
delete_is_valid(const LargeDelete *record)
{
	return record->kind != DELETE_NONE && record->kind < DELETE_KIND_COUNT &&
		   record->keys.key_length <= DELETED_KEY_BYTES &&
		   record->keys.end_length <= DELETED_KEY_BYTES &&
		   record->user[sizeof(record->user) - 1] == '\0' &&
		   record->address[sizeof(record->address) - 1] == '\0';
}

static void
load_deletes(FileOps *fs, int file, uint64_t epoch, Timeline *timeline)
{
	for (uint32_t i = 0; i < TIMELINE_DELETES; i++)
	{
		StoredDelete stored;

		if (fs->pread(fs, file, &stored, sizeof(stored), delete_offset(i)) == sizeof(stored) &&
			stored.checksum == record_checksum(epoch, i, &stored.record, sizeof(stored.record)) &&
			delete_is_valid(&stored.record))
			timeline_write_delete(timeline, i, &stored.record);
	}
}

/* Returns false if a span was skipped, which changes the numbers of the following ones. */
static bool
load_spans(FileOps *fs, int file, const TimelineExtent *extent, Timeline *timeline)
{
	uint64_t loaded = 0;

	timeline_reset(timeline, extent->begin);
	for (uint64_t number = extent->begin; number < extent->end;)
	{
		StoredSpan chunk[CHUNK_SPANS];
		uint32_t count = chunk_length(number, extent->end);
		ssize_t bytes = fs->pread(fs, file, chunk, count * sizeof(*chunk), span_offset(number));

		for (uint32_t i = 0; bytes > 0 && i < (size_t) bytes / sizeof(*chunk); i++)
			loaded += chunk[i].checksum == record_checksum(extent->epoch, number + i,
														   &chunk[i].span, sizeof(chunk[i].span)) &&
					  timeline_append(timeline, &chunk[i].span);
		number += count;
	}
	return loaded == extent->end - extent->begin;
}

uint64_t
timeline_load(FileOps *fs, Timeline *timeline, TimelineOwner *owner)
{
	int file = fs->open(fs, TIMELINE_FILE, O_RDONLY);
	TimelineHeader header;
	uint64_t epoch = 0;

	*owner = (TimelineOwner){0};
	if (file < 0)
		return 0;
	if (read_timeline_header(fs, file, &header))
	{
		*owner = header.owner;
		load_deletes(fs, file, header.extent.epoch, timeline);
		if (load_spans(fs, file, &header.extent, timeline))
			epoch = header.extent.epoch;
	}
	fs->close(fs, file);
	return epoch;
}

/* ==== saving ==== */

static Status
save_deletes(FileOps *fs, int file, const Timeline *timeline, TimelineSaved *saved)
{
	for (uint32_t i = 0; i < TIMELINE_DELETES; i++)
	{
		uint64_t change_count = atomic_load(&timeline->deletes[i].change_count);
		StoredDelete stored;
		ssize_t result;

		if (change_count == saved->deletes[i])
			continue;
		if (!timeline_read_delete(timeline, i, &stored.record))
			return RUSD_AGAIN;
		stored.checksum =
			record_checksum(saved->extent.epoch, i, &stored.record, sizeof(stored.record));
		result = fs->pwrite(fs, file, &stored, sizeof(stored), delete_offset(i));
		if (result < 0)
			return fs_status(result);
		saved->deletes[i] = change_count;
	}
	return RUSD_OK;
}

/* Begins with the newest span that the file has, because that may have grown since. */
static Status
save_spans(FileOps *fs, int file, const Timeline *timeline, const TimelineExtent *extent,
		   uint64_t saved_end)
{
	for (uint64_t number = Max(saved_end, extent->begin + 1) - 1; number < extent->end;)
	{
		RevisionSpan spans[CHUNK_SPANS];
		StoredSpan chunk[CHUNK_SPANS];
		uint32_t count = chunk_length(number, extent->end);
		TimelineExtent now;
		ssize_t result;

		if (!timeline_copy(timeline, number, spans, &count, &now) || now.epoch != extent->epoch ||
			now.begin > number)
			return RUSD_AGAIN;
		for (uint32_t i = 0; i < count; i++)
			chunk[i] = (StoredSpan){
				spans[i], record_checksum(extent->epoch, number + i, &spans[i], sizeof(*spans))};
		result = fs->pwrite(fs, file, chunk, count * sizeof(*chunk), span_offset(number));
		if (result < 0)
			return fs_status(result);
		number += count;
	}
	return RUSD_OK;
}

static Status
save_changes(FileOps *fs, int file, const Timeline *timeline, TimelineHeader *header,
			 TimelineSaved *saved)
{
	Status status;

	if (saved->extent.epoch != header->extent.epoch)
		*saved = (TimelineSaved){.has_looked = true, .extent.epoch = header->extent.epoch};
	status = save_deletes(fs, file, timeline, saved);
	if (status == RUSD_OK)
		status = save_spans(fs, file, timeline, &header->extent, saved->extent.end);
	if (status != RUSD_OK)
		return status;
	header->checksum = header_checksum(header);
	return fs_status(fs->pwrite(fs, file, header, sizeof(*header), 0));
}

/* Lets this process continue the file where its predecessor stopped. */
static void
look_at_file(FileOps *fs, TimelineSaved *saved)
{
	int file = fs->open(fs, TIMELINE_FILE, O_RDONLY);
	TimelineHeader header;

	saved->has_looked = true;
	if (file < 0)
		return;
	if (read_timeline_header(fs, file, &header))
		saved->extent = header.extent;
	fs->close(fs, file);
}

static bool
needs_saving(const Timeline *timeline, const TimelineHeader *header, int64_t revision,
			 const TimelineSaved *saved)
{
	/* A member that has never had a write needs no file. */
	if (revision == 0 && saved->extent.epoch == 0)
		return false;
	for (uint32_t i = 0; i < TIMELINE_DELETES; i++)
		if (atomic_load(&timeline->deletes[i].change_count) != saved->deletes[i])
			return true;
	return revision != saved->revision ||
		   memcmp(&header->extent, &saved->extent, sizeof(saved->extent)) != 0 ||
		   memcmp(&header->owner, &saved->owner, sizeof(saved->owner)) != 0;
}

Status
timeline_save(FileOps *fs, const Timeline *timeline, const TimelineOwner *owner,
			  TimelineSaved *saved)
{
	TimelineHeader header = {.magic = TIMELINE_MAGIC, .owner = *owner};
	RevisionSpan newest = {0};
	uint32_t count = 1;
	Status status;
	int file;

	if (!timeline_copy(timeline, atomic_load(&timeline->end) - 1, &newest, &count, &header.extent))
		return RUSD_AGAIN;
	if (header.extent.epoch == 0)
		return RUSD_OK;
	if (!saved->has_looked)
		look_at_file(fs, saved);
	if (!needs_saving(timeline, &header, newest.last, saved))
		return RUSD_OK;
	file = fs->open(fs, TIMELINE_FILE, O_RDWR);
	if (file == -ENOENT)
	{
		*saved = (TimelineSaved){.has_looked = true};
		file = fs->open(fs, TIMELINE_FILE, O_RDWR | O_CREAT);
	}
	if (file < 0)
		return fs_status(file);
	status = save_changes(fs, file, timeline, &header, saved);
	fs->close(fs, file);
	if (status != RUSD_OK)
		return status;
	saved->extent = header.extent;
	saved->owner = *owner;
	saved->revision = newest.last;
	return RUSD_OK;
}
