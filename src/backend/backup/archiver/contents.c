/*
 * contents.c
 *	  Lists the parts and backups of one history, finds gaps, and removes expired files.
 *
 * src/backend/backup/archiver/contents.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <unistd.h>

#include "destination_int.h"
#include "etcdformat/bolt/digest.h"
#include "etcdformat/bolt/read.h"

static bool
note_file(void *files, int directory, const char *name)
{
	(void) directory;
	return archived_add(files, &(RcloneEntry){.name = name});
}

bool
contents_read(DestinationVisit *visit)
{
	ArchivedFiles found = {.count = 0};
	bool good = visit->rclone != NULL
					? archived_list(visit->rclone, visit->place->directory, &found)
					: fs_each(visit->directory, ".", note_file, &found);

	archived_sort(&found);
	free(visit->files);
	visit->files = found.files;
	visit->count = found.count;
	visit->has_refusal = found.refusal[0] != '\0';
	return good || destination_fail(visit, visit->rclone != NULL ? visit->rclone->message
																 : "could not read the directory");
}

int
contents_open_part(const DestinationVisit *visit, const char *name)
{
	return visit->rclone != NULL
			   ? rclone_read_to_memory(visit->rclone, visit->place->directory, name)
			   : openat(visit->directory, name, O_RDONLY | O_CLOEXEC);
}

uint64_t
contents_newest_backup(const DestinationVisit *visit)
{
	for (uint32_t i = visit->count; i > 0; i--)
		if (visit->files[i - 1].is_backup)
			return visit->files[i - 1].last_index;
	return 0;
}

bool
contents_have_gap(const DestinationVisit *visit)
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

/* A backup is a whole number of sectors, followed by its digest. */
static bool
is_backup_size(uint64_t bytes)
{
	return bytes % 512 == BOLT_DIGEST_BYTES;
}

/* Returns -1 if the backup is unreadable or truncated. */
static int
open_backup(const DestinationVisit *visit, const ArchivedFile *file, struct stat *st)
{
	char name[PART_NAME_BYTES];
	int backup = openat(visit->directory, archived_name(file, name), O_RDONLY | O_CLOEXEC);

	if (backup < 0 || (fstat(backup, st) == 0 && is_backup_size((uint64_t) st->st_size)))
		return backup;
	close(backup);
	return -1;
}

bool
contents_backup_time(const DestinationVisit *visit, const ArchivedFile *file, uint64_t *stored_ns)
{
	struct stat st;
	int backup;

	if (visit->rclone != NULL)
	{
		*stored_ns = file->stored_ns;
		return is_backup_size(file->bytes);
	}
	backup = open_backup(visit, file, &st);
	if (backup < 0)
		return false;
	close(backup);
	*stored_ns = written_ns(&st);
	return true;
}

static bool
backup_is_intact(const DestinationVisit *visit, const ArchivedFile *file)
{
	char name[PART_NAME_BYTES];
	struct stat st = {.st_size = (off_t) file->bytes};
	int backup = visit->rclone != NULL ? rclone_read(visit->rclone, visit->place->directory,
													 archived_name(file, name))
									   : open_backup(visit, file, &st);
	bool is_intact =
		backup >= 0 && digest_follows(backup, (uint64_t) st.st_size - BOLT_DIGEST_BYTES);

	if (backup >= 0 && visit->rclone != NULL)
		is_intact &= rclone_end(visit->rclone, backup);
	else if (backup >= 0)
		close(backup);
	if (!is_intact)
		log_warn("an archived backup is corrupt or unreadable: keeping the older ones",
				 LOG_TEXT("file", archived_name(file, name)));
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
find_window_start(const DestinationVisit *visit)
{
	uint64_t interval_ns = visit->place->interval_ns;
	uint64_t earliest_ns = 0, stored_ns;
	uint64_t intervals = 0, rest_ns = 0;
	bool has_paused = false;

	Assert(interval_ns != 0 && visit->place->keep != 0);
	for (uint32_t i = visit->count; i > 0; i--)
	{
		const ArchivedFile *file = &visit->files[i - 1];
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

static bool
is_expired(const ArchivedFile *file, const void *start)
{
	return file->last_index + file->is_backup <= *(const uint64_t *) start;
}

static void
expire_remotely(const DestinationVisit *visit, uint64_t start)
{
	char *names = archived_names(visit->files, visit->count, is_expired, &start);

	if (names == NULL || !rclone_remove(visit->rclone, visit->place->directory, names))
		log_warn("could not remove expired archive files",
				 LOG_TEXT("directory", visit->place->directory),
				 LOG_TEXT("error", names == NULL ? strerror(ENOMEM) : visit->rclone->message));
	free(names);
}

bool
contents_expire(const DestinationVisit *visit)
{
	uint64_t start;

	if (visit->place->keep == 0 || visit->place->interval_ns == 0)
		return false;
	start = find_window_start(visit);
	if (visit->rclone != NULL)
		expire_remotely(visit, start);
	for (uint32_t i = 0; i < visit->count && visit->rclone == NULL; i++)
	{
		const ArchivedFile *file = &visit->files[i];
		char name[PART_NAME_BYTES];

		if (is_expired(file, &start) &&
			unlinkat(visit->directory, archived_name(file, name), 0) != 0 && errno != ENOENT)
			log_warn("could not remove an expired archive file", LOG_TEXT("file", name),
					 LOG_ERRNO(errno));
	}
	return start != 0;
}
