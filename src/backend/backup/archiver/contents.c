/*
 * contents.c
 *	  Lists the parts and backups in --archive-dir, finds gaps, and removes expired files.
 *
 * src/backend/backup/archiver/contents.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <unistd.h>

#include "etcdformat/bolt/digest.h"
#include "etcdformat/bolt/read.h"
#include "place_int.h"

/* A backup is a whole number of sectors, followed by its digest. */
#define BACKUP_SECTOR 512

static bool
note_file(void *arg, int directory, const char *name)
{
	PlaceVisit *visit = arg;
	PlaceFile file;

	(void) directory;
	file.is_backup = backup_parse(name, &file.last_index);
	if (file.is_backup)
		file.first_index = file.last_index;
	else if (!part_parse(name, &file.first_index, &file.last_index))
		return true;
	/* The capacity doubles whenever the count reaches a power of two. */
	if ((visit->count & (visit->count - 1)) == 0)
	{
		PlaceFile *more = realloc(visit->files, Max(2 * visit->count, 1) * sizeof(file));

		if (more == NULL)
			return false;
		visit->files = more;
	}
	visit->files[visit->count++] = file;
	return true;
}

static int
compare_files(const void *a, const void *b)
{
	uint64_t left = ((const PlaceFile *) a)->first_index;
	uint64_t right = ((const PlaceFile *) b)->first_index;

	return (left > right) - (left < right);
}

bool
contents_read(PlaceVisit *visit)
{
	visit->count = 0;
	if (!fs_each(visit->directory, ".", note_file, visit))
		return place_fail(visit, "could not read the directory");
	if (visit->count > 0)
		qsort(visit->files, visit->count, sizeof(PlaceFile), compare_files);
	return true;
}

const char *
contents_name(const PlaceFile *file, char name[PART_NAME_BYTES])
{
	if (file->is_backup)
		backup_name(name, file->last_index);
	else
		part_name(name, file->first_index, file->last_index);
	return name;
}

uint64_t
contents_newest_backup(const PlaceVisit *visit)
{
	for (uint32_t i = visit->count; i > 0; i--)
		if (visit->files[i - 1].is_backup)
			return visit->files[i - 1].last_index;
	return 0;
}

bool
contents_have_gap(const PlaceVisit *visit)
{
	uint64_t reached = contents_newest_backup(visit);

	if (reached == 0 && visit->place->interval_ns != 0)
		return true;
	/* A backup by this member could not close a gap beyond its own position. */
	for (uint32_t i = 0; i < visit->count && visit->files[i].first_index <= visit->place->index;
		 i++)
	{
		if (reached != 0 && visit->files[i].first_index > reached + 1)
			return true;
		reached = Max(reached, visit->files[i].last_index);
	}
	return false;
}

/* ---- retention ---- */

/* Returns -1 if the backup is unreadable or truncated. */
static int
open_backup(const PlaceVisit *visit, const PlaceFile *file, struct stat *about)
{
	char name[PART_NAME_BYTES];
	int backup = openat(visit->directory, contents_name(file, name), O_RDONLY | O_CLOEXEC);

	if (backup < 0 ||
		(fstat(backup, about) == 0 && about->st_size % BACKUP_SECTOR == BOLT_DIGEST_BYTES))
		return backup;
	close(backup);
	return -1;
}

bool
contents_backup_time(const PlaceVisit *visit, const PlaceFile *file, uint64_t *stored_ns)
{
	struct stat about;
	int backup = open_backup(visit, file, &about);

	if (backup < 0)
		return false;
	close(backup);
	*stored_ns = written_ns(&about);
	return true;
}

static bool
has_right_digest(int backup, uint64_t bytes)
{
	uint8_t piece[32 * 1024], found[BOLT_DIGEST_BYTES];
	Digest *digest = digest_begin();
	ssize_t got;

	if (digest == NULL)
		return false;
	while (bytes > 0 && (got = read(backup, piece, Min(bytes, sizeof(piece)))) > 0)
	{
		digest_add(digest, piece, (size_t) got);
		bytes -= (uint64_t) got;
	}
	digest_end(digest, found);
	return bytes == 0 && read(backup, piece, sizeof(found)) == sizeof(found) &&
		   memcmp(piece, found, sizeof(found)) == 0;
}

static bool
backup_is_intact(const PlaceVisit *visit, const PlaceFile *file)
{
	char name[PART_NAME_BYTES];
	struct stat about;
	int backup = open_backup(visit, file, &about);
	bool is_intact =
		backup >= 0 && has_right_digest(backup, (uint64_t) about.st_size - BOLT_DIGEST_BYTES);

	if (backup >= 0)
		close(backup);
	if (!is_intact)
		log_warn("an archived backup is corrupt or unreadable: keeping the older ones",
				 LOG_TEXT("file", contents_name(file, name)));
	return is_intact;
}

/*
 * Returns the index of the newest intact backup that is at least keep - 1 intervals older than the
 * newest one, or 0 if there is none.
 *
 * The time between two backups counts as one interval at most, so at least `keep` backups stay.  A
 * clock that was set forward looks like a long pause, so the first such pause does not count at
 * all.  Later ones do, or a member that often misses its schedule would never expire anything.
 */
static uint64_t
find_window_start(const PlaceVisit *visit)
{
	uint64_t interval_ns = visit->place->interval_ns;
	uint64_t earliest_ns = 0, stored_ns;
	uint64_t intervals = 0, rest_ns = 0;
	bool has_paused = false;

	for (uint32_t i = visit->count; i > 0; i--)
	{
		const PlaceFile *file = &visit->files[i - 1];
		uint64_t step_ns;

		if (!file->is_backup || !contents_backup_time(visit, file, &stored_ns))
			continue;
		step_ns = earliest_ns - Min(earliest_ns, stored_ns);
		earliest_ns = earliest_ns == 0 ? stored_ns : Min(earliest_ns, stored_ns);
		if (step_ns / 2 > interval_ns && !has_paused)
			has_paused = true;
		else
			rest_ns += Min(step_ns, interval_ns);
		intervals += rest_ns / interval_ns;
		rest_ns %= interval_ns;
		if (intervals + 1 >= visit->place->keep && backup_is_intact(visit, file))
			return file->last_index;
	}
	return 0;
}

void
contents_expire(const PlaceVisit *visit)
{
	uint64_t start;

	if (visit->place->keep == 0 || visit->place->interval_ns == 0)
		return;
	start = find_window_start(visit);
	for (uint32_t i = 0; i < visit->count; i++)
	{
		const PlaceFile *file = &visit->files[i];
		char name[PART_NAME_BYTES];

		if ((file->is_backup ? file->last_index < start : file->last_index <= start) &&
			unlinkat(visit->directory, contents_name(file, name), 0) != 0 && errno != ENOENT)
			log_warn("could not remove an expired archive file", LOG_TEXT("file", name),
					 LOG_ERRNO(errno));
	}
}
