/*
 * map.c
 *	  The map of the pages that a checkpoint uses.  There are two files, and each checkpoint writes the one that the
 *	  previous checkpoint does not need.
 *
 * The checkpointer writes it; the applier reads it when it starts.
 *
 * src/backend/storage/pagecache/map.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "base/port/crc32c.h"
#include "base/utils/log.h"
#include "pagecache_int.h"
#include "storage/pagecache/checkpoint.h"

/* Returns how many words of the map are written: those for halves only if there are any. */
static uint64_t
words_to_write(const uint64_t *map, uint64_t pages)
{
	for (uint64_t word = map_page_words(pages); word < map_words(pages); word++)
		if (map[word] != 0)
			return map_words(pages);
	return map_page_words(pages);
}

/* Opens the file.  Makes the name durable if the file is new. */
static int
open_for_writing(FileOps *fs, const char *name)
{
	int file = fs->open(fs, name, O_RDWR);

	return file == -ENOENT ? file_create(fs, name) : file;
}

Status
map_write(FileOps *fs, uint64_t generation, uint32_t which, uint64_t root, const uint64_t *bitmap,
		  uint64_t bits, uint32_t *crc)
{
	char name[DATA_NAME_BYTES];
	uint64_t words = words_to_write(bitmap, bits);
	MapHeader header = {.magic = MAP_MAGIC,
						.version = words == map_page_words(bits) ? MAP_VERSION : MAP_VERSION_HALVES,
						.root = root,
						.bits = bits};
	size_t bytes = words * sizeof(uint64_t);
	int file;
	int64_t result;

	map_file_name(name, generation, which);
	file = open_for_writing(fs, name);
	if (file < 0)
		return fs_status(file);
	*crc = crc32c(crc32c(0, &header, sizeof(header)), bitmap, bytes);
	result = fs->pwrite(fs, file, &header, sizeof(header), 0);
	if (result >= 0 && bytes > 0)
		result = fs->pwrite(fs, file, bitmap, bytes, sizeof(header));
	/* The file is never made shorter.  So its disk blocks stay allocated for the next map. */
	if (result >= 0 && fs->sync(fs, file) < 0)
		result = -EIO;
	fs->close(fs, file);
	return fs_status(Min(result, 0));
}

int64_t
map_reserve(FileOps *fs, uint64_t generation, uint64_t bits)
{
	static const uint8_t zeros[4096];
	/* Whole pieces, so that the files seldom grow, because each time they are synced. */
	int64_t end =
		(int64_t) AlignUp(sizeof(MapHeader) + map_words(bits) * sizeof(uint64_t), sizeof(zeros));
	int64_t result = 0;

	for (uint32_t which = 0; which < 2 && result >= 0; which++)
	{
		char name[DATA_NAME_BYTES];
		int file;
		int64_t at;
		bool grows;

		map_file_name(name, generation, which);
		file = open_for_writing(fs, name);
		result = at = file < 0 ? file : fs->size(fs, file);
		grows = at < end;
		for (; result >= 0 && at < end; at += (int64_t) sizeof(zeros))
			result = fs->pwrite(fs, file, zeros, (size_t) Min((int64_t) sizeof(zeros), end - at),
								(uint64_t) at);
		if (result >= 0 && grows)
			result = fs->sync(fs, file);
		if (file >= 0)
			fs->close(fs, file);
	}
	return Min(result, 0);
}

static Status
read_map(FileOps *fs, int file, const ControlRecord *record, uint64_t *bitmap)
{
	MapHeader header;
	size_t bytes;
	ssize_t got = fs->pread(fs, file, &header, sizeof(header), 0);

	if (got < 0)
		return fs_status(got);
	if (got < (ssize_t) sizeof(header) || header.magic != MAP_MAGIC ||
		(header.version != MAP_VERSION && header.version != MAP_VERSION_HALVES) ||
		header.bits != record->map_bits || header.root != record->root.number)
		return RUSD_DAMAGED;
	bytes = sizeof(uint64_t) * (header.version == MAP_VERSION ? map_page_words(record->map_bits)
															  : map_words(record->map_bits));
	if (bitmap == NULL)
		return fs->size(fs, file) >= (int64_t) (sizeof(header) + bytes) ? RUSD_OK : RUSD_DAMAGED;
	got = fs->pread(fs, file, bitmap, bytes, sizeof(header));
	if (got < 0)
		return fs_status(got);
	if (got < (ssize_t) bytes ||
		crc32c(crc32c(0, &header, sizeof(header)), bitmap, bytes) != record->map_crc)
		return RUSD_DAMAGED;
	return RUSD_OK;
}

Status
map_read(FileOps *fs, const ControlRecord *record, uint64_t *bitmap)
{
	char name[DATA_NAME_BYTES];
	Status status;
	int file;

	map_file_name(name, record->generation, record->map_file);
	file = fs->open(fs, name, O_RDONLY);
	if (file < 0)
		return file == -ENOENT ? RUSD_DAMAGED : fs_status(file);
	status = read_map(fs, file, record, bitmap);
	fs->close(fs, file);
	return status;
}

Status
checkpoint_read_used(FileOps *fs, const ControlRecord *record, uint64_t **bitmap, uint64_t *bits)
{
	char name[DATA_NAME_BYTES];
	uint64_t *words;
	Status status;
	int file;

	*bitmap = NULL;
	*bits = 0;
	if (record->map_bits == 0)
		return RUSD_OK;
	/* map_bits decides how much memory is allocated, so it is checked despite the checksum. */
	if (record->map_bits > INT64_MAX / PAGE_BYTES)
		return RUSD_DAMAGED;
	map_file_name(name, record->generation, record->map_file);
	file = fs->open(fs, name, O_RDONLY);
	if (file < 0)
	{
		log_error("could not open the map of used pages", LOG_TEXT("file", name), LOG_ERRNO(file));
		return file == -ENOENT ? RUSD_DAMAGED : fs_status(file);
	}
	words = calloc(map_words(record->map_bits), sizeof(uint64_t));
	status = words == NULL ? RUSD_NO_MEMORY : read_map(fs, file, record, words);
	fs->close(fs, file);
	if (status != RUSD_OK)
	{
		log_error("could not read the map of used pages", LOG_TEXT("file", name),
				  LOG_TEXT("error", status_text(status)));
		free(words);
		return status;
	}
	*bitmap = words;
	*bits = record->map_bits;
	return RUSD_OK;
}
