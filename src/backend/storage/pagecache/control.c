/*
 * control.c
 *	  Reads and writes the control record.  The file has two copies, and only the older one is overwritten.
 *
 * So one copy is valid whatever happens to a write.  The startup process writes the first record,
 * the checkpointer all others.
 *
 * src/backend/storage/pagecache/control.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "base/port/crc32c.h"
#include "base/port/smallfile.h"
#include "pagecache_int.h"
#include "storage/pagecache/checkpoint.h"

#define CONTROL_COPIES 2

static uint32_t
record_checksum(const ControlRecord *record)
{
	return crc32c(0, (const uint8_t *) record + sizeof(record->crc),
				  sizeof(*record) - sizeof(record->crc));
}

static bool
record_is_valid(const ControlRecord *record)
{
	return record->magic == CONTROL_MAGIC && record->version == CONTROL_VERSION &&
		   record->page_bytes == PAGE_BYTES && record->crc == record_checksum(record) &&
		   record->configuration.member_count <= CONFIG_MEMBERS_MAX && record->map_file < 2;
}

/*
 * Sets *newest to the number of the newest valid copy, or to -1 if there is none.  Returns 0 or
 * -errno.
 */
static int
control_read_newest(FileOps *fs, int file, ControlRecord *record, int *newest)
{
	*newest = -1;
	for (int copy = 0; copy < CONTROL_COPIES; copy++)
	{
		ControlRecord candidate;
		ssize_t got = fs->pread(fs, file, &candidate, sizeof(candidate),
								(uint64_t) copy * CONTROL_COPY_BYTES);

		if (got < 0)
			return (int) got;
		if (got < (ssize_t) sizeof(candidate) || !record_is_valid(&candidate))
			continue;
		if (*newest < 0 || candidate.sequence > record->sequence)
		{
			*record = candidate;
			*newest = copy;
		}
	}
	return 0;
}

/*
 * Writes the control record back to the place from which it was just read, and syncs it.  A sync
 * without this write would not be enough: if an earlier sync has failed, the kernel may treat the
 * pages as clean although they never reached the disk.  A crash during this write does no harm, because
 * it writes the bytes that are there already.
 */
static int
write_again(FileOps *fs, int file, const ControlRecord *record, int copy)
{
	ssize_t written =
		fs->pwrite(fs, file, record, sizeof(*record), (uint64_t) copy * CONTROL_COPY_BYTES);

	return written < 0 ? (int) written : fs->sync(fs, file);
}

static Status
read_file(FileOps *fs, bool make_durable, ControlRecord *record)
{
	ControlRecord found;
	int newest;
	int file = fs->open(fs, CONTROL_FILE, make_durable ? O_RDWR : O_RDONLY);
	int result;

	if (file == -ENOENT)
		return RUSD_NOT_FOUND;
	if (file < 0)
		return fs_status(file);
	result = control_read_newest(fs, file, &found, &newest);
	if (result == 0 && newest >= 0 && make_durable)
		result = write_again(fs, file, &found, newest);
	fs->close(fs, file);
	if (result < 0)
		return fs_status(result);
	if (newest < 0)
		return RUSD_DAMAGED;
	*record = found;
	return RUSD_OK;
}

Status
control_read(FileOps *fs, ControlRecord *record)
{
	return read_file(fs, false, record);
}

Status
control_recover(FileOps *fs, ControlRecord *record)
{
	return read_file(fs, true, record);
}

/* An unreadable or invalid copy becomes zeros. */
static void
read_copies(FileOps *fs, ControlRecord copies[CONTROL_COPIES])
{
	int file = fs->open(fs, CONTROL_FILE, O_RDONLY);

	for (uint64_t i = 0; i < CONTROL_COPIES; i++)
		if (file < 0 ||
			fs->pread(fs, file, &copies[i], sizeof(copies[i]), i * CONTROL_COPY_BYTES) !=
				(ssize_t) sizeof(copies[i]) ||
			!record_is_valid(&copies[i]))
			memset(&copies[i], 0, sizeof(copies[i]));
	if (file >= 0)
		fs->close(fs, file);
}

bool
control_copies_are_valid(FileOps *fs)
{
	ControlRecord copies[CONTROL_COPIES];

	read_copies(fs, copies);
	return copies[0].magic != 0 && copies[1].magic != 0;
}

static bool
is_same_record(const ControlRecord *copy, const ControlRecord *record)
{
	return copy->sequence == record->sequence && copy->crc == record->crc;
}

bool
control_matches(FileOps *fs, const ControlRecord *record)
{
	ControlRecord copies[CONTROL_COPIES];
	int newest;

	read_copies(fs, copies);
	newest = copies[1].sequence > copies[0].sequence;
	return is_same_record(&copies[newest], record) &&
		   (copies[1 - newest].sequence > 0 || record->sequence == 1);
}

/* The file is overwritten in place, because its inode identifies the directory (peer/original.c). */
Status
control_rewrite(FileOps *fs, const ControlRecord *record)
{
	uint8_t block[CONTROL_COPY_BYTES] = {0};
	ControlRecord copies[CONTROL_COPIES];
	uint64_t first;
	int file = fs->open(fs, CONTROL_FILE, O_RDWR | O_CREAT);
	int64_t result = file;

	/* A crash must not tear the only intact copy. */
	read_copies(fs_uncached(fs), copies);
	first = is_same_record(&copies[0], record);
	memcpy(block, record, sizeof(*record));
	for (uint64_t i = 0; i < CONTROL_COPIES && result >= 0; i++)
	{
		result = fs->pwrite(fs, file, block, sizeof(block), (first ^ i) * CONTROL_COPY_BYTES);
		if (result >= 0)
			result = fs->sync(fs, file);
	}
	if (file >= 0)
		fs->close(fs, file);
	return fs_status(result < 0 ? result : fs->sync_dir(fs, "."));
}

static void
seal(ControlRecord *record, uint64_t sequence)
{
	record->magic = CONTROL_MAGIC;
	record->version = CONTROL_VERSION;
	record->page_bytes = PAGE_BYTES;
	record->sequence = sequence;
	record->crc = record_checksum(record);
}

/*
 * The file is written under another name, and renamed when it is durable.  So even after a crash, a
 * control file always has a valid copy.
 */
static Status
write_first(FileOps *fs, ControlRecord *record)
{
	uint8_t copies[CONTROL_COPIES * CONTROL_COPY_BYTES] = {0};
	int result;

	seal(record, 1);
	memcpy(copies, record, sizeof(*record));
	result = fs_write_small(fs, CONTROL_NEW_FILE, O_CREAT | O_TRUNC, copies, sizeof(copies));
	if (result >= 0)
		result = fs->rename(fs, CONTROL_NEW_FILE, CONTROL_FILE);
	if (result >= 0)
		result = fs->sync_dir(fs, ".");
	return fs_status(Min(result, 0));
}

Status
control_write(FileOps *fs, ControlRecord *record)
{
	uint8_t copy[CONTROL_COPY_BYTES] = {0};
	ControlRecord found = {0};
	int newest;
	int file = fs->open(fs, CONTROL_FILE, O_RDWR);
	int64_t result;

	if (file == -ENOENT)
		return write_first(fs, record);
	if (file < 0)
		return fs_status(file);
	result = control_read_newest(fs, file, &found, &newest);
	if (result == 0)
	{
		int older = newest == 0 ? 1 : 0;

		seal(record, found.sequence + 1);
		memcpy(copy, record, sizeof(*record));
		result = fs->pwrite(fs, file, copy, sizeof(copy), (uint64_t) older * CONTROL_COPY_BYTES);
		/* The file has all its disk blocks, so a failing sync cannot mean that the disk is full. */
		if (result >= 0 && fs->sync(fs, file) < 0)
			result = -EIO;
	}
	fs->close(fs, file);
	return fs_status(Min(result, 0));
}
