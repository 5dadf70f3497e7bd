/*
 * queue.c
 *	  The files that wait in archive/, and the archiver's records there.
 *
 * src/backend/backup/archiver/queue.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "archiver_int.h"
#include "base/port/crc32c.h"
#include "base/port/smallfile.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "base/utils/match.h"
#include "bootstrap/datadir/datadir.h"

/*
 * A file is removed once it is copied.  The newest part stays as an empty marker with the suffix
 * .done, whose name records the last archived index, so that the next part can follow it.
 */

#define DONE_SUFFIX ".done"
#define PATH_BYTES (sizeof(ARCHIVE_FOLDER) + QUEUE_NAME_BYTES)
#define BACKUP_TIME "backup-time"

typedef struct QueueScan
{
	FileOps *fs;
	ArchiveQueue *queue;
} QueueScan;

static const char *
queue_path(char path[PATH_BYTES], const char *name)
{
	(void) snprintf(path, PATH_BYTES, ARCHIVE_FOLDER "/%s", name);
	return path;
}

/* Reads the last index from the name of a copied part.  Returns false for any other name. */
static bool
parse_done(const char *name, uint64_t *last_index)
{
	char part[QUEUE_NAME_BYTES];
	uint64_t first_index;

	if (!text_has_extension(name, DONE_SUFFIX))
		return false;
	(void) snprintf(part, sizeof(part), "%.*s", (int) (strlen(name) - strlen(DONE_SUFFIX)), name);
	return part_parse(part, &first_index, last_index);
}

static bool
parse_staged_backup(const char *name, uint64_t *index)
{
	char plain[PART_NAME_BYTES];

	*index = strtoull(name, NULL, 16);
	backup_name(plain, *index);
	return strncmp(name, plain, strlen(plain)) == 0 &&
		   (name[strlen(plain)] == '\0' || strcmp(name + strlen(plain), PACKED_SUFFIX) == 0);
}

static void
remove_unfinished(void *arg, const char *name)
{
	FileOps *fs = arg;
	char path[PATH_BYTES];
	uint64_t first, last;

	if (!part_parse(name, &first, &last) && !parse_staged_backup(name, &first) &&
		!parse_done(name, &last) && strcmp(name, BACKUP_TIME) != 0 &&
		strcmp(name, CLAIMED_NAME) != 0 && strcmp(name, LINEAGE_NAME) != 0)
		(void) fs->unlink(fs, queue_path(path, name));
}

Status
archive_queue_open(FileOps *fs)
{
	int result = fs->mkdir(fs, ARCHIVE_FOLDER);

	if (result < 0 && result != -EEXIST)
		return fs_status(result);
	return fs_status(fs->list(fs, ARCHIVE_FOLDER, remove_unfinished, fs));
}

static void
keep_oldest(char oldest[QUEUE_NAME_BYTES], const char *name)
{
	if (oldest[0] == '\0' || strcmp(name, oldest) < 0)
		(void) snprintf(oldest, QUEUE_NAME_BYTES, "%s", name);
}

/* A step of insertion sort. */
static void
keep_oldest_part(ArchiveQueue *queue, ArchivedFile part)
{
	uint32_t at = queue->part_count;

	for (; at > 0 && queue->parts[at - 1].first_index > part.first_index; at--)
		if (at < BATCH_PARTS_MAX)
			queue->parts[at] = queue->parts[at - 1];
	if (at < BATCH_PARTS_MAX)
		queue->parts[at] = part;
	queue->part_count = Min(queue->part_count + 1, BATCH_PARTS_MAX);
}

static void
scan_file(void *arg, const char *name)
{
	const QueueScan *scan = arg;
	ArchiveQueue *queue = scan->queue;
	FileOps *fs = scan->fs;
	ArchivedFile found = {.bytes = 0};
	bool is_part = part_parse(name, &found.first_index, &found.last_index);
	char path[PATH_BYTES];
	int file;

	if (parse_done(name, &found.last_index))
	{
		queue->done_index = Max(queue->done_index, found.last_index);
		queue->next_index = Max(queue->next_index, found.last_index + 1);
	}
	if (!is_part && !parse_staged_backup(name, &found.last_index))
		return;
	/* An unreadable file stays in the queue, so that its copy fails loudly. */
	file = fs->open(fs, queue_path(path, name), O_RDONLY);
	if (file >= 0)
	{
		int64_t size = fs->size(fs, file);

		found.bytes = (uint64_t) Max(size, 0);
		fs->close(fs, file);
		/* A file that was emptied to free space counts as deleted. */
		if (size == 0 && fs->unlink(fs, path) == 0)
			return;
	}
	queue->files++;
	queue->bytes += found.bytes;
	keep_oldest(queue->oldest, name);
	if (is_part)
	{
		queue->next_index = Max(queue->next_index, found.last_index + 1);
		queue->part_bytes += found.bytes;
		keep_oldest_part(queue, found);
		return;
	}
	keep_oldest(queue->backup, name);
	queue->has_backup = parse_staged_backup(queue->backup, &queue->backup_index);
}

Status
archive_queue_scan(FileOps *fs, ArchiveQueue *queue)
{
	QueueScan scan = {.fs = fs, .queue = queue};
	int result;

	*queue = (ArchiveQueue){.files = 0};
	result = fs->list(fs, ARCHIVE_FOLDER, scan_file, &scan);
	if (result == -ENOENT)
		return archive_queue_open(fs);
	return fs_status(result);
}

Status
archive_queue_append(FileOps *fs, int file, const uint8_t *bytes, size_t length, uint64_t *end)
{
	ssize_t written = fs->pwrite(fs, file, bytes, length, *end);

	if (written < 0)
		return fs_status(written);
	/* Start writeback now, because one large sync at the end would delay WAL syncs. */
	if (fs->write_back != NULL && fs->write_back(fs, file, *end, length) < 0)
		return RUSD_IO;
	*end += length;
	return RUSD_OK;
}

Status
archive_queue_add(FileOps *fs, int file, const char *unfinished, const char *name)
{
	char from[PATH_BYTES], to[PATH_BYTES];
	int result = fs->sync(fs, file);

	if (result == 0)
		result = fs->rename(fs, queue_path(from, unfinished), queue_path(to, name));
	if (result == 0)
		result = fs->sync_dir(fs, ARCHIVE_FOLDER);
	return fs_status(result);
}

typedef struct MarkerCleanup
{
	FileOps *fs;
	uint64_t last_index;
} MarkerCleanup;

static void
remove_older_marker(void *arg, const char *name)
{
	const MarkerCleanup *cleanup = arg;
	char path[PATH_BYTES];
	uint64_t last_index;

	if (parse_done(name, &last_index) && last_index < cleanup->last_index)
		(void) cleanup->fs->unlink(cleanup->fs, queue_path(path, name));
}

/* The part is never truncated, because --archive-command may have made a hard link to it. */
Status
archive_queue_remove(FileOps *fs, const char *name)
{
	char path[PATH_BYTES], done[PATH_BYTES + sizeof(DONE_SUFFIX)];
	MarkerCleanup cleanup = {.fs = fs};
	uint64_t first;
	int result = 0;

	(void) snprintf(done, sizeof(done), "%s" DONE_SUFFIX, queue_path(path, name));
	if (part_parse(name, &first, &cleanup.last_index))
	{
		int marker = fs->open(fs, done, O_RDWR | O_CREAT);

		/* On a disk too full for an empty file, the part itself is the marker until the next. */
		if (marker < 0)
			result = fs->rename(fs, path, done);
		else
			fs->close(fs, marker);
		if (result == 0)
			result = fs->sync_dir(fs, ARCHIVE_FOLDER);
		if (result == 0)
			result = fs->list(fs, ARCHIVE_FOLDER, remove_older_marker, &cleanup);
	}
	if (result < 0)
		return fs_status(result);
	result = fs->unlink(fs, path);
	return result < 0 && result != -ENOENT ? fs_status(result) : RUSD_OK;
}

/* ---- the time of the last backup ---- */

/* The contents of BACKUP_TIME.  Earlier versions wrote only the first field. */
typedef struct BackupTime
{
	uint64_t wall_ns;
	uint64_t archive_id; /* current_archive_id() at that time */
} BackupTime;

/* Identifies the configured archive, because a new one needs its own backup at once. */
static uint64_t
current_archive_id(void)
{
	uint32_t sum = crc32c(0, config.archive_dir, strlen(config.archive_dir));

	sum = crc32c(sum, config.archive_remote, strlen(config.archive_remote));
	return crc32c(sum, config.archive_command, strlen(config.archive_command));
}

/* Returns 0 or a negative errno. */
static int
write_small_file(FileOps *fs, const char *path, const void *bytes, size_t length)
{
	int result = fs_write_small(fs, path, O_CREAT, bytes, length);

	return result < 0 ? result : fs->sync_dir(fs, ARCHIVE_FOLDER);
}

void
backup_time_save(FileOps *fs, uint64_t wall_ns)
{
	BackupTime time = {.wall_ns = wall_ns, .archive_id = current_archive_id()};
	int result = write_small_file(fs, ARCHIVE_FOLDER "/" BACKUP_TIME, &time, sizeof(time));

	if (result < 0)
		log_warn("could not save the backup schedule: a restart may delay or repeat a backup",
				 LOG_TEXT("file", ARCHIVE_FOLDER "/" BACKUP_TIME), LOG_ERRNO(-result));
}

uint64_t
backup_time_load(FileOps *fs)
{
	BackupTime time = {.wall_ns = 0};
	ssize_t got = fs_read_small(fs, ARCHIVE_FOLDER "/" BACKUP_TIME, &time, sizeof(time));

	if (got < (ssize_t) sizeof(time.wall_ns))
		return 0;
	/* Another archive lacks what was written since it was last in use, if it ever was. */
	return got == sizeof(time) && time.archive_id != current_archive_id() ? BACKUP_IS_REQUESTED
																		  : time.wall_ns;
}

/* ---- the archive last written, to distinguish an unmounted one from a new one ---- */

bool
archive_claim_load(FileOps *fs, uint64_t history_id, uint64_t *directory_id)
{
	ArchiveClaim claim = {.directory_id = 0};
	ssize_t got = fs_read_small(fs, ARCHIVE_FOLDER "/" CLAIMED_NAME, &claim, sizeof(claim));

	*directory_id = claim.directory_id;
	return got >= (ssize_t) offsetof(ArchiveClaim, directory_id) &&
		   claim.archive_id == current_archive_id() && claim.history_id == history_id;
}

void
archive_claim_save(FileOps *fs, uint64_t history_id, uint64_t directory_id)
{
	ArchiveClaim claim = {current_archive_id(), history_id, directory_id};
	int result = write_small_file(fs, ARCHIVE_FOLDER "/" CLAIMED_NAME, &claim, sizeof(claim));

	if (result < 0)
		log_warn("could not record the use of the archive: an unmounted one may go unnoticed",
				 LOG_TEXT("file", ARCHIVE_FOLDER "/" CLAIMED_NAME), LOG_ERRNO(-result));
}
