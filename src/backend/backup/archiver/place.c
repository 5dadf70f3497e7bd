/*
 * place.c
 *	  Copies a file into --archive-dir.  Runs in a child of the archiver, and logs why it fails.
 *
 * Several members may copy into one directory at the same time.  Each writes under a name of its
 * own, and gives the file its real name when it is whole and synced.
 *
 * src/backend/backup/archiver/place.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/port/clock.h"
#include "base/port/largestatic.h"
#include "place_int.h"

#define PIECE_BYTES (256 * 1024)

typedef struct Copying
{
	PlaceVisit visit;
	uint8_t piece[PIECE_BYTES];
	uint8_t other[PIECE_BYTES];
} Copying;

static ssize_t
read_piece(int file, uint8_t *piece)
{
	size_t length = 0;

	while (length < PIECE_BYTES)
	{
		ssize_t now = read(file, piece + length, PIECE_BYTES - length);

		if (now < 0 && errno != EINTR)
			return -1;
		if (now == 0)
			break;
		length += (size_t) Max(now, 0);
	}
	return (ssize_t) length;
}

static bool
archive_place_write_piece(int file, const uint8_t *piece, size_t length)
{
	while (length > 0)
	{
		ssize_t now = write(file, piece, length);

		if (now < 0 && errno != EINTR)
			return false;
		piece += Max(now, 0);
		length -= (size_t) Max(now, 0);
	}
	return true;
}

static bool
archive_place_are_equal(Copying *copying, int file, int other)
{
	ssize_t length;

	do
	{
		length = read_piece(file, copying->piece);
		if (length < 0 || read_piece(other, copying->other) != length ||
			memcmp(copying->piece, copying->other, (size_t) length) != 0)
			return false;
	} while (length > 0);
	return true;
}

static bool
copy_bytes(Copying *copying, int from, int to)
{
	ssize_t length;

	while ((length = read_piece(from, copying->piece)) > 0)
	{
		if (!archive_place_write_piece(to, copying->piece, (size_t) length))
			return false;
	}
	return length == 0 && fsync(to) == 0;
}

/* The end of the temporary names that this member uses, and no other one. */
#define OWN_END_BYTES (1 + 16 + 1)

static char *
own_end_of(const Copying *copying, char end[OWN_END_BYTES])
{
	(void) snprintf(end, OWN_END_BYTES, ".%016" PRIx64, copying->visit.place->member_id);
	return end;
}

/* Copies under a temporary name. */
static bool
archive_place_store(Copying *copying, int from)
{
	int directory = copying->visit.directory;
	char mine[NAME_MAX + 1], end[OWN_END_BYTES];
	int to;
	bool good;

	(void) snprintf(mine, sizeof(mine), ".%s%s", copying->visit.name, own_end_of(copying, end));
	to = openat(directory, mine, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	if (to < 0)
		return place_fail(&copying->visit, strerror(errno));
	good = copy_bytes(copying, from, to) &&
		   renameat(directory, mine, directory, copying->visit.name) == 0 &&
		   fs_sync_directory(directory) == 0;
	if (!good)
	{
		(void) place_fail(&copying->visit, strerror(errno));
		(void) unlinkat(directory, mine, 0);
	}
	close(to);
	return good;
}

static bool
store_part(Copying *copying, int from)
{
	int there = openat(copying->visit.directory, copying->visit.name, O_RDONLY | O_CLOEXEC);
	bool equal;

	if (there < 0)
		return errno == ENOENT ? archive_place_store(copying, from)
							   : place_fail(&copying->visit, strerror(errno));
	equal = archive_place_are_equal(copying, from, there);
	close(there);
	/* An earlier attempt may have failed between the rename and the sync. */
	if (equal && fs_sync_directory(copying->visit.directory) != 0)
		return place_fail(&copying->visit, strerror(errno));
	return equal || place_fail(&copying->visit, "a different file with this name exists");
}

/* ---- what interrupted copies have left ---- */

static bool
archive_place_remove_unfinished(void *own_end, int directory, const char *name)
{
	const char *end = strrchr(name, '.');

	if (name[0] == '.' && end != NULL && strcmp(end, own_end) == 0)
		(void) unlinkat(directory, name, 0);
	return true;
}

/* ---- backups ---- */

/*
 * Was a backup stored less than half a backup interval before this one was taken, or since then?  The
 * present time does not matter, because copies of this one may have failed for days.  A file from
 * the future does not count, because a clock was wrong, and neither does an unusable one.
 */
bool
place_is_covered(const PlaceVisit *visit, int from, uint64_t index)
{
	const Place *place = visit->place;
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

/*
 * Returns false if the backup does not fit on the disk.  If the directory is on the disk of the
 * data, the backup must also leave some room free.
 */
static bool
archive_place_has_room(const Copying *copying, int from)
{
	struct stat source, there;
	int64_t free_bytes = fs_free_bytes(copying->visit.directory);
	uint64_t needed;

	if (fstat(from, &source) != 0 || fstat(copying->visit.directory, &there) != 0 || free_bytes < 0)
		return true;
	needed = (uint64_t) source.st_size +
			 (source.st_dev == there.st_dev ? copying->visit.place->leaves_free : 0);
	return (uint64_t) free_bytes >= needed ||
		   place_fail(&copying->visit, "not enough disk space for the backup");
}

/*
 * Refuses a backup if the directory has one with a higher index.  This can happen after a restore,
 * because the cluster then continues from a lower index.  If the new backup were stored, it would
 * count as the oldest one, and would be removed first.
 */
static bool
store_backup(Copying *copying, int from, uint64_t index)
{
	PlaceVisit *visit = &copying->visit;

	if (!contents_read(visit))
		return false;
	if (place_is_covered(visit, from, index))
		return fs_sync_directory(visit->directory) == 0 || place_fail(visit, strerror(errno));
	if (contents_newest_backup(visit) > index)
		return place_fail(visit, "the directory has a later backup of this cluster: if the "
								 "cluster was restored since then, use a new --archive-dir");
	if (!archive_place_has_room(copying, from) || !archive_place_store(copying, from))
		return false;
	if (contents_read(visit))
		(void) contents_expire(visit);
	return true;
}

/* ---- one file ---- */

/*
 * Refuses the folder archive/ itself as --archive-dir.  Otherwise a file would be its own copy, and
 * would be removed as soon as it counts as copied.
 */
static bool
is_elsewhere(const Copying *copying, int from)
{
	struct stat source, there;

	if (fstat(from, &source) != 0 ||
		fstatat(copying->visit.directory, copying->visit.name, &there, 0) != 0 ||
		source.st_dev != there.st_dev || source.st_ino != there.st_ino)
		return true;
	return place_fail(&copying->visit,
					  "this is the archive staging directory: choose another --archive-dir");
}

static SendResult
archive_place_copy_file(Copying *copying, int from)
{
	PlaceVisit *visit = &copying->visit;
	uint64_t index;
	char own_end[OWN_END_BYTES];
	SendResult result = is_elsewhere(copying, from) ? owner_claim(visit, from) : SEND_FAILED;

	if (result != SEND_DONE)
		return result;
	/*
	 * A copy may have been killed, and its file may never be copied again.  This member copies one
	 * file at a time, so all temporary files with its ID are left over.
	 */
	(void) fs_each(visit->directory, ".", archive_place_remove_unfinished,
				   own_end_of(copying, own_end));
	if (backup_parse(visit->name, &index))
		return store_backup(copying, from, index) ? SEND_DONE : SEND_FAILED;
	return store_part(copying, from) ? SEND_DONE : SEND_FAILED;
}

static bool
begin_visit(PlaceVisit *visit, const Place *place, const char *name)
{
	*visit = (PlaceVisit){.place = place, .name = name};
	visit->directory = open(place->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	return visit->directory >= 0 || place_fail(visit, strerror(errno));
}

static SendResult
end_visit(PlaceVisit *visit, SendResult result)
{
	free(visit->files);
	close(visit->directory);
	return result;
}

SendResult
place_copy(const Place *place, const char *path, const char *name)
{
	Copying *copying = LARGE_STATIC(Copying);
	SendResult result = SEND_FAILED;
	int from;

	if (!begin_visit(&copying->visit, place, name))
		return SEND_FAILED;
	from = open(path, O_RDONLY | O_CLOEXEC);
	if (from < 0)
		(void) place_fail(&copying->visit, strerror(errno));
	else
	{
		result = archive_place_copy_file(copying, from);
		close(from);
	}
	return end_visit(&copying->visit, result);
}

SendResult
place_check(const Place *place)
{
	PlaceVisit visit;
	SendResult result;

	if (!begin_visit(&visit, place, ""))
		return SEND_FAILED;
	result = owner_check(&visit);
	if (result != SEND_DONE)
		return end_visit(&visit, result);
	if (faccessat(visit.directory, ".", W_OK | X_OK, AT_EACCESS) != 0)
	{
		(void) place_fail(&visit, strerror(errno));
		return end_visit(&visit, SEND_FAILED);
	}
	return end_visit(&visit, contents_have_gap(&visit) ? SEND_GAP : SEND_DONE);
}
