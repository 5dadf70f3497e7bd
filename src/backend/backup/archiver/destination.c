/*
 * destination.c
 *	  Copies a file into --archive-dir.  Runs in a child of the archiver, and logs failures.
 *
 * Several members may copy into one directory concurrently.  Each writes under its own temporary
 * name, and renames the file once it is complete and synced.
 *
 * src/backend/backup/archiver/destination.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/port/clock.h"
#include "base/port/largestatic.h"
#include "destination_int.h"

#define CHUNK_BYTES (256 * 1024)

typedef struct FileCopy
{
	DestinationVisit visit;
	uint8_t chunk[CHUNK_BYTES];
	uint8_t other[CHUNK_BYTES];
} FileCopy;

static ssize_t
read_chunk(int file, uint8_t *chunk)
{
	size_t length = 0;

	while (length < CHUNK_BYTES)
	{
		ssize_t result = read(file, chunk + length, CHUNK_BYTES - length);

		if (result < 0 && errno != EINTR)
			return -1;
		if (result == 0)
			break;
		length += (size_t) Max(result, 0);
	}
	return (ssize_t) length;
}

static bool
write_chunk(int file, const uint8_t *chunk, size_t length)
{
	while (length > 0)
	{
		ssize_t result = write(file, chunk, length);

		if (result < 0 && errno != EINTR)
			return false;
		chunk += Max(result, 0);
		length -= (size_t) Max(result, 0);
	}
	return true;
}

static bool
files_are_equal(FileCopy *copy, int file, int other)
{
	ssize_t length;

	do
	{
		length = read_chunk(file, copy->chunk);
		if (length < 0 || read_chunk(other, copy->other) != length ||
			memcmp(copy->chunk, copy->other, (size_t) length) != 0)
			return false;
	} while (length > 0);
	return true;
}

static bool
copy_bytes(FileCopy *copy, int from, int to)
{
	ssize_t length;

	while ((length = read_chunk(from, copy->chunk)) > 0)
	{
		if (!write_chunk(to, copy->chunk, (size_t) length))
			return false;
	}
	return length == 0 && fsync(to) == 0;
}

/* Temporary names end with the member ID, so that they are unique. */
#define TEMP_SUFFIX_BYTES (1 + 16 + 1)

static char *
temp_suffix(const FileCopy *copy, char suffix[TEMP_SUFFIX_BYTES])
{
	(void) snprintf(suffix, TEMP_SUFFIX_BYTES, ".%016" PRIx64, copy->visit.place->member_id);
	return suffix;
}

/* Copies under a temporary name, then renames the file durably. */
static bool
store_file(FileCopy *copy, int from)
{
	int directory = copy->visit.directory;
	char temp_name[NAME_MAX + 1], suffix[TEMP_SUFFIX_BYTES];
	int to;
	bool good;

	(void) snprintf(temp_name, sizeof(temp_name), ".%s%s", copy->visit.name,
					temp_suffix(copy, suffix));
	to = openat(directory, temp_name, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	if (to < 0)
		return destination_fail(&copy->visit, strerror(errno));
	good = copy_bytes(copy, from, to) &&
		   renameat(directory, temp_name, directory, copy->visit.name) == 0 &&
		   fs_sync_directory(directory) == 0;
	if (!good)
	{
		(void) destination_fail(&copy->visit, strerror(errno));
		(void) unlinkat(directory, temp_name, 0);
	}
	close(to);
	return good;
}

static bool
store_part(FileCopy *copy, int from)
{
	int existing = openat(copy->visit.directory, copy->visit.name, O_RDONLY | O_CLOEXEC);
	bool equal;

	if (existing < 0)
		return errno == ENOENT ? store_file(copy, from)
							   : destination_fail(&copy->visit, strerror(errno));
	equal = files_are_equal(copy, from, existing);
	close(existing);
	/* An earlier attempt may have failed between the rename and the sync. */
	if (equal && fs_sync_directory(copy->visit.directory) != 0)
		return destination_fail(&copy->visit, strerror(errno));
	return equal || destination_fail(&copy->visit, "a different file with this name exists");
}

/* ---- leftovers of interrupted copies ---- */

static bool
remove_temp_file(void *own_suffix, int directory, const char *name)
{
	const char *suffix = strrchr(name, '.');

	if (name[0] == '.' && suffix != NULL && strcmp(suffix, own_suffix) == 0)
		(void) unlinkat(directory, name, 0);
	return true;
}

/* ---- backups ---- */

/*
 * Was a backup stored later than half an interval before this one was taken?  The current time is
 * no reference, because copying this one may have failed for days.  Unusable files do not count,
 * nor do files from the future, which a wrong clock has stamped.
 */
bool
destination_has_recent_backup(const DestinationVisit *visit, int from, uint64_t index)
{
	const Destination *place = visit->place;
	uint64_t now_ns = clock_os.wall_ns(&clock_os);
	uint64_t after_ns, stored_ns;
	struct stat own;

	if (fstat(from, &own) != 0)
		return false;
	after_ns = written_ns(&own) - Min(place->interval_ns / 2, written_ns(&own));
	for (uint32_t i = 0; i < visit->count; i++)
	{
		const ArchivedFile *file = &visit->files[i];

		if (file->is_backup && (!place->is_wanted || file->last_index >= index) &&
			contents_backup_time(visit, file, &stored_ns) && stored_ns > after_ns &&
			stored_ns <= now_ns)
			return true;
	}
	return false;
}

/* On the data disk, the backup must also leave a reserve free. */
static bool
has_free_space(const FileCopy *copy, int from)
{
	struct stat source, target;
	int64_t free_bytes = fs_free_bytes(copy->visit.directory);
	uint64_t needed;

	if (fstat(from, &source) != 0 || fstat(copy->visit.directory, &target) != 0 || free_bytes < 0)
		return true;
	needed = (uint64_t) source.st_size +
			 (source.st_dev == target.st_dev ? copy->visit.place->disk_reserve_bytes : 0);
	return (uint64_t) free_bytes >= needed ||
		   destination_fail(&copy->visit, "not enough disk space for the backup");
}

/*
 * Refuses a backup if the directory has one with a higher index, as after a restore.  The new
 * backup would count as the oldest, and expire first.
 */
static bool
store_backup(FileCopy *copy, int from, uint64_t index)
{
	DestinationVisit *visit = &copy->visit;

	if (!contents_read(visit))
		return false;
	if (destination_has_recent_backup(visit, from, index))
		return fs_sync_directory(visit->directory) == 0 || destination_fail(visit, strerror(errno));
	if (contents_newest_backup(visit) > index)
		return destination_fail(visit, "the directory has a later backup of this cluster: if the "
									   "cluster was restored since then, use a new --archive-dir");
	if (!has_free_space(copy, from) || !store_file(copy, from))
		return false;
	if (contents_read(visit))
		(void) contents_expire(visit);
	return true;
}

/* ---- one file ---- */

/* Refuses archive/ itself as --archive-dir: a file would be its own copy, and then be removed. */
static bool
is_different_file(const FileCopy *copy, int from)
{
	struct stat source, existing;

	if (fstat(from, &source) != 0 ||
		fstatat(copy->visit.directory, copy->visit.name, &existing, 0) != 0 ||
		source.st_dev != existing.st_dev || source.st_ino != existing.st_ino)
		return true;
	return destination_fail(&copy->visit,
							"this is the archive staging directory: choose another --archive-dir");
}

static SendResult
copy_file(FileCopy *copy, int from)
{
	DestinationVisit *visit = &copy->visit;
	uint64_t index;
	char own_suffix[TEMP_SUFFIX_BYTES];
	SendResult result = is_different_file(copy, from) ? owner_claim(visit, from) : SEND_FAILED;

	if (result != SEND_DONE)
		return result;
	/*
	 * A killed copy may never be retried.  This member copies one file at a time, so all temporary
	 * files with its ID are leftovers.
	 */
	(void) fs_each(visit->directory, ".", remove_temp_file, temp_suffix(copy, own_suffix));
	if (backup_parse(visit->name, &index))
		return store_backup(copy, from, index) ? SEND_DONE : SEND_FAILED;
	return store_part(copy, from) ? SEND_DONE : SEND_FAILED;
}

static bool
begin_visit(DestinationVisit *visit, const Destination *place, const char *name)
{
	*visit = (DestinationVisit){.place = place, .name = name};
	visit->directory = open(place->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	return visit->directory >= 0 || destination_fail(visit, strerror(errno));
}

static SendResult
end_visit(DestinationVisit *visit, SendResult result)
{
	free(visit->files);
	close(visit->directory);
	return result;
}

SendResult
destination_copy(const Destination *place, const char *path, const char *name)
{
	FileCopy *copy = LARGE_STATIC(FileCopy);
	SendResult result = SEND_FAILED;
	int from;

	if (!begin_visit(&copy->visit, place, name))
		return SEND_FAILED;
	from = open(path, O_RDONLY | O_CLOEXEC);
	if (from < 0)
		(void) destination_fail(&copy->visit, strerror(errno));
	else
	{
		result = copy_file(copy, from);
		close(from);
	}
	return end_visit(&copy->visit, result);
}

SendResult
destination_check(const Destination *place)
{
	DestinationVisit visit;
	SendResult result;

	if (!begin_visit(&visit, place, ""))
		return SEND_FAILED;
	result = owner_check(&visit);
	if (result != SEND_DONE)
		return end_visit(&visit, result);
	if (faccessat(visit.directory, ".", W_OK | X_OK, AT_EACCESS) != 0)
	{
		(void) destination_fail(&visit, strerror(errno));
		return end_visit(&visit, SEND_FAILED);
	}
	return end_visit(&visit, contents_have_gap(&visit) ? SEND_GAP : SEND_DONE);
}
