/*
 * parts.c
 *	  The archive queue in archive/, and the WAL parts and backups that the archiver puts there.
 *
 * src/backend/backup/archiver/parts.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "archiver_int.h"
#include "base/format/entry.h"
#include "base/format/part.h"
#include "base/ipc/positions.h"
#include "base/ipc/process.h"
#include "base/port/crc32c.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "bootstrap/datadir/datadir.h"
#include "bootstrap/datadir/snapdb.h"
#include "etcdformat/bolt/digest.h"
#include "etcdformat/bolt/read.h"
#include "etcdformat/export/export.h"
#include "storage/wal/recovery.h"
#include "storage/wal/segment.h"
#include "storage/wal/wal.h"

/* ==== the queue ==== */

/*
 * A file is removed once it is copied.  The newest part stays as an empty marker with the suffix
 * .done, whose name records the last archived index, so that the next part can follow it.
 */

#define DONE_SUFFIX ".done"
#define PATH_BYTES (sizeof(ARCHIVE_FOLDER) + QUEUE_NAME_BYTES)
#define BACKUP_TIME "backup-time"
#define CLAIMED "claimed"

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
	size_t length = strlen(name);
	uint64_t first_index;

	if (length >= sizeof(part) || length <= strlen(DONE_SUFFIX) ||
		strcmp(name + length - strlen(DONE_SUFFIX), DONE_SUFFIX) != 0)
		return false;
	memcpy(part, name, length - strlen(DONE_SUFFIX));
	part[length - strlen(DONE_SUFFIX)] = '\0';
	return part_parse(part, &first_index, last_index);
}

static void
remove_unfinished(void *arg, const char *name)
{
	FileOps *fs = arg;
	char path[PATH_BYTES];
	uint64_t first, last;

	if (!part_parse(name, &first, &last) && !backup_parse(name, &first) &&
		!parse_done(name, &last) && strcmp(name, BACKUP_TIME) != 0 && strcmp(name, CLAIMED) != 0)
		(void) fs->unlink(fs, queue_path(path, name));
}

Status
archive_queue_open(FileOps *fs)
{
	int result = fs->mkdir(fs, ARCHIVE_FOLDER);

	if (result < 0 && result != -EEXIST)
		return fs_status(result);
	result = fs->list(fs, ARCHIVE_FOLDER, remove_unfinished, fs);
	return result < 0 ? fs_status(result) : RUSD_OK;
}

static void
keep_oldest(char oldest[QUEUE_NAME_BYTES], const char *name)
{
	if (oldest[0] == '\0' || strcmp(name, oldest) < 0)
		(void) snprintf(oldest, QUEUE_NAME_BYTES, "%s", name);
}

static void
scan_file(void *arg, const char *name)
{
	const QueueScan *scan = arg;
	ArchiveQueue *queue = scan->queue;
	uint64_t first, last;
	bool is_part = part_parse(name, &first, &last);

	if (is_part || parse_done(name, &last))
		queue->next_index = Max(queue->next_index, last + 1);
	queue->has_backup |= backup_parse(name, &first);
	if (is_part || backup_parse(name, &first))
	{
		FileOps *fs = scan->fs;
		char path[PATH_BYTES];
		int file = fs->open(fs, queue_path(path, name), O_RDONLY);

		if (file >= 0)
		{
			uint64_t bytes = (uint64_t) Max(fs->size(fs, file), 0);

			queue->bytes += bytes;
			queue->part_bytes += is_part ? bytes : 0;
			fs->close(fs, file);
		}
		/* An unreadable file stays in the queue, so that its copy fails loudly. */
		queue->files++;
		keep_oldest(queue->oldest, name);
		keep_oldest(is_part ? queue->oldest_part : queue->backup, name);
	}
}

Status
archive_queue_scan(FileOps *fs, ArchiveQueue *queue)
{
	QueueScan scan = {.fs = fs, .queue = queue};
	int result;

	*queue = (ArchiveQueue){.files = 0};
	result = fs->list(fs, ARCHIVE_FOLDER, scan_file, &scan);
	return result < 0 ? fs_status(result) : RUSD_OK;
}

/* Syncs a finished file, and renames it durably from `unfinished` to `name`. */
static Status
enqueue_file(FileOps *fs, int file, const char *unfinished, const char *name)
{
	char from[PATH_BYTES], to[PATH_BYTES];
	int result = fs->sync(fs, file);

	if (result == 0)
		result = fs->rename(fs, queue_path(from, unfinished), queue_path(to, name));
	if (result == 0)
		result = fs->sync_dir(fs, ARCHIVE_FOLDER);
	return result < 0 ? fs_status(result) : RUSD_OK;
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

Status
archive_queue_remove(FileOps *fs, const char *name)
{
	char path[PATH_BYTES];
	uint64_t first, last;
	int result;

	if (part_parse(name, &first, &last))
	{
		/*
		 * The new name must be durable before the file is emptied.  Otherwise a crash could leave
		 * an empty file under the old name, and it would be copied.
		 */
		MarkerCleanup cleanup = {.fs = fs, .last_index = last};
		char from[PATH_BYTES], to[PATH_BYTES + sizeof(DONE_SUFFIX)];
		int file;

		(void) snprintf(to, sizeof(to), "%s" DONE_SUFFIX, queue_path(from, name));
		result = fs->rename(fs, from, to);
		if (result == 0)
			result = fs->sync_dir(fs, ARCHIVE_FOLDER);
		if (result < 0)
			return fs_status(result);
		file = fs->open(fs, to, O_RDWR);
		if (file >= 0)
		{
			(void) fs->truncate(fs, file, 0);
			fs->close(fs, file);
		}
		result = fs->list(fs, ARCHIVE_FOLDER, remove_older_marker, &cleanup);
		return result < 0 ? fs_status(result) : RUSD_OK;
	}
	result = fs->unlink(fs, queue_path(path, name));
	return result < 0 ? fs_status(result) : RUSD_OK;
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
	int file = fs->open(fs, path, O_RDWR | O_CREAT);
	int result = file < 0 ? file : (int) fs->pwrite(fs, file, bytes, length, 0);

	if (result >= 0)
		result = fs->sync(fs, file);
	if (result >= 0)
		result = fs->sync_dir(fs, ARCHIVE_FOLDER);
	if (file >= 0)
		fs->close(fs, file);
	return result;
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
	int file = fs->open(fs, ARCHIVE_FOLDER "/" BACKUP_TIME, O_RDONLY);
	BackupTime time = {.wall_ns = 0};
	ssize_t got;

	if (file < 0)
		return 0;
	got = fs->pread(fs, file, &time, sizeof(time), 0);
	fs->close(fs, file);
	if (got < (ssize_t) sizeof(time.wall_ns))
		return 0;
	/* Another archive lacks what was written since it was last in use, if it ever was. */
	return got == sizeof(time) && time.archive_id != current_archive_id() ? BACKUP_IS_REQUESTED
																		  : time.wall_ns;
}

/* ---- the archive last written, to distinguish an unmounted one from a new one ---- */

bool
archive_claim_exists(FileOps *fs, uint64_t history_id)
{
	int file = fs->open(fs, ARCHIVE_FOLDER "/" CLAIMED, O_RDONLY);
	uint64_t claimed[2];
	ssize_t got;

	if (file < 0)
		return false;
	got = fs->pread(fs, file, claimed, sizeof(claimed), 0);
	fs->close(fs, file);
	return got == sizeof(claimed) && claimed[0] == current_archive_id() && claimed[1] == history_id;
}

void
archive_claim_save(FileOps *fs, uint64_t history_id)
{
	uint64_t claimed[2] = {current_archive_id(), history_id};
	int result = write_small_file(fs, ARCHIVE_FOLDER "/" CLAIMED, claimed, sizeof(claimed));

	if (result < 0)
		log_warn("could not record the use of the archive: an unmounted one may go unnoticed",
				 LOG_TEXT("file", ARCHIVE_FOLDER "/" CLAIMED), LOG_ERRNO(-result));
}

/* ==== backups ==== */

#define BACKUP_TEMP_NAME "backup"
#define CHUNK_BYTES (128 * 1024)

typedef struct Backup
{
	FileOps *fs;
	bool is_snap_db; /* for member/snap/db instead of the archive */
	int file;
	uint64_t end;
	uint64_t left; /* bytes of the database that are still to come */
	Snapshot snapshot;
	bool is_pinned;
	Export *export;
	Digest *digest;
	uint8_t chunk[CHUNK_BYTES];
} Backup;

static void
unpin(Backup *backup)
{
	if (backup->is_pinned)
		snapshot_unpin(&backup->snapshot);
	backup->is_pinned = false;
}

static Status
measure(Backup *backup)
{
	Status status;

	do
		status = stop_requested ? RUSD_STOPPED : export_measure(backup->export, &backup->left);
	while (status == RUSD_AGAIN && !snapshot_is_ended(&backup->snapshot));
	return status == RUSD_AGAIN ? RUSD_SNAPSHOT_ENDED : status;
}

/* The backup must not fill the disk, which also holds this member's data. */
static Status
check_free_space(const Backup *backup)
{
	FileOps *fs = backup->fs;
	uint64_t needed = backup->left + backup_reserve_bytes(backup->snapshot.access->shm);
	int64_t free_bytes = fs->room == NULL ? -1 : fs->room(fs);

	if (free_bytes < 0 || (uint64_t) free_bytes >= needed)
		return RUSD_OK;
	log_warn("not enough space for a backup in the data directory",
			 LOG_UNSIGNED("backup-bytes", backup->left), LOG_INTEGER("free-bytes", free_bytes),
			 LOG_UNSIGNED("needed-bytes", needed));
	return RUSD_NO_ROOM;
}

/* Writes at *end, and advances it. */
static Status
append_chunk(FileOps *fs, int file, const uint8_t *bytes, size_t length, uint64_t *end)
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

static Status
write_database(Backup *backup)
{
	Status status = RUSD_OK;

	while (backup->left > 0 && status == RUSD_OK)
	{
		size_t length;

		if (stop_requested)
			return RUSD_STOPPED;
		status = export_pull(backup->export, backup->chunk,
							 Min(backup->left, sizeof(backup->chunk)), &length);
		/* The applier ends a snapshot if it needs the pages for new data. */
		if (snapshot_is_ended(&backup->snapshot))
			return RUSD_SNAPSHOT_ENDED;
		if (status == RUSD_AGAIN)
		{
			status = RUSD_OK;
			continue;
		}
		if (status != RUSD_OK)
			return status;
		digest_add(backup->digest, backup->chunk, length);
		backup->left -= length;
		status = append_chunk(backup->fs, backup->file, backup->chunk, length, &backup->end);
	}
	return status;
}

static Status
write_all(Backup *backup)
{
	char name[PART_NAME_BYTES];
	Status status = measure(backup);

	if (status == RUSD_OK)
		status = check_free_space(backup);
	if (status == RUSD_OK)
		status = write_database(backup);
	if (status != RUSD_OK)
		return status;
	digest_end(backup->digest, backup->chunk);
	backup->digest = NULL;
	status = append_chunk(backup->fs, backup->file, backup->chunk, BOLT_DIGEST_BYTES, &backup->end);
	backup_name(name, backup->snapshot.root.applied_index);
	/* Unpins the snapshot before the sync in enqueue_file(), which may take long. */
	unpin(backup);
	if (status == RUSD_OK && backup->is_snap_db)
		return snapdb_install(backup->fs, backup->file, backup->snapshot.root.applied_index);
	return status == RUSD_OK ? enqueue_file(backup->fs, backup->file, BACKUP_TEMP_NAME, name)
							 : status;
}

static Status
create_backup_file(Backup *backup)
{
	FileOps *fs = backup->fs;
	const char *path = backup->is_snap_db ? SNAPDB_NEXT : ARCHIVE_FOLDER "/" BACKUP_TEMP_NAME;
	Arena arena = {0};
	Status status = export_create(&backup->snapshot, &arena, &backup->export);

	backup->digest = digest_begin();
	backup->file = fs->open(fs, path, O_RDWR | O_CREAT | O_TRUNC);
	if (status == RUSD_OK && backup->digest == NULL)
		status = RUSD_NO_MEMORY;
	if (status == RUSD_OK)
		status = backup->file < 0 ? fs_status(backup->file) : write_all(backup);
	if (backup->digest != NULL)
		digest_end(backup->digest, NULL);
	if (backup->export != NULL)
		export_end(backup->export);
	arena_destroy(&arena);
	if (backup->file >= 0)
		fs->close(fs, backup->file);
	if (status != RUSD_OK)
		(void) fs->unlink(fs, path);
	return status;
}

Status
backup_take(PageAccess *access, FileOps *fs, bool is_snap_db)
{
	Backup *backup = calloc(1, sizeof(*backup));
	Status status;

	if (backup == NULL)
		return RUSD_NO_MEMORY;
	backup->fs = fs;
	backup->is_snap_db = is_snap_db;
	status = snapshot_pin(access, &backup->snapshot);
	if (status == RUSD_OK)
	{
		backup->is_pinned = true;
		status = create_backup_file(backup);
		unpin(backup);
	}
	free(backup);
	return status;
}

/* ==== parts ==== */

/*
 * raft does not wait for this reader, and may overwrite a record in the WAL buffers during the
 * copy.  So each record is validated after the copy.  If it was overwritten, a new reader finds it
 * in the segments.
 */

#define PART_TEMP_NAME "part"
#define WRITE_BYTES (1024 * 1024)
#define STEP_BYTES (4 * 1024 * 1024)
/* A part usually ends earlier, at a POINT, but a leader that does not archive proposes none. */
#define PART_BYTES_MAX (UINT64_C(64) * 1024 * 1024)

struct Parts
{
	Shm *shm;
	FileOps *fs;
	WalReader *reader;   /* NULL if there is none */
	uint64_t next_index; /* of the next entry to read; 0: not known yet */
	int file;            /* of the unfinished part, or -1 if it has no file yet */
	PartHeader header;
	uint8_t *buffer; /* records that are not in the file yet */
	size_t length;
	size_t capacity;
	uint64_t end;           /* of the file */
	uint64_t unmarked;      /* see parts_unmarked() */
	uint64_t unmarked_term; /* term of the entry with the index `unmarked` */
	/* Entries were skipped.  Cleared by parts_take_gap(). */
	bool has_gap;
};

static void
begin_part(Parts *parts)
{
	uint64_t index;

	part_begin(&parts->header, parts->shm->recovered->cluster_id);
	parts->length = 0;
	parts->end = sizeof(PartHeader);
	index = parts->header.first_index != 0 ? parts->header.first_index : parts->next_index;
	if (index != 0)
		atomic_store_explicit(&parts->shm->positions->archive_needed, index, memory_order_relaxed);
}

static void
close_reader(Parts *parts)
{
	if (parts->reader != NULL)
		wal_reader_destroy(parts->reader);
	parts->reader = NULL;
}

static void
close_part_file(Parts *parts)
{
	if (parts->file >= 0)
		parts->fs->close(parts->fs, parts->file);
	parts->file = -1;
}

Status
parts_create(Shm *shm, FileOps *fs, uint64_t next_index, Parts **result)
{
	Parts *parts = calloc(1, sizeof(*parts));

	if (parts == NULL)
		return RUSD_NO_MEMORY;
	parts->shm = shm;
	parts->fs = fs;
	parts->next_index = next_index;
	parts->file = -1;
	begin_part(parts);
	*result = parts;
	return RUSD_OK;
}

void
parts_destroy(Parts *parts)
{
	close_reader(parts);
	close_part_file(parts);
	free(parts->buffer);
	free(parts);
}

/* ---- writing ---- */

static Status
flush_buffer(Parts *parts)
{
	FileOps *fs = parts->fs;
	Status status;

	if (parts->file < 0)
		parts->file = fs->open(fs, ARCHIVE_FOLDER "/" PART_TEMP_NAME, O_RDWR | O_CREAT | O_TRUNC);
	if (parts->file < 0)
		return fs_status(parts->file);
	status = append_chunk(fs, parts->file, parts->buffer, parts->length, &parts->end);
	if (status == RUSD_OK)
		parts->length = 0;
	return status;
}

static Status
finish_part(Parts *parts)
{
	FileOps *fs = parts->fs;
	char name[PART_NAME_BYTES];
	ssize_t written;
	Status status = flush_buffer(parts);

	if (status != RUSD_OK)
		return status;
	part_seal(&parts->header);
	written = fs->pwrite(fs, parts->file, &parts->header, sizeof(parts->header), 0);
	if (written < 0)
		return fs_status(written);
	part_name(name, parts->header.first_index, parts->header.last_index);
	status = enqueue_file(fs, parts->file, PART_TEMP_NAME, name);
	if (status != RUSD_OK)
		return status;
	close_part_file(parts);
	begin_part(parts);
	return RUSD_OK;
}

/* ---- reading ---- */

/*
 * Resumes at `index`, because earlier entries are missing from the WAL or were replaced by a
 * snapshot.  The current part ends before the gap.
 */
static Status
skip_to(Parts *parts, uint64_t index)
{
	Status status = parts->header.first_index != 0 ? finish_part(parts) : RUSD_OK;

	Assert(index > parts->next_index);
	if (status != RUSD_OK)
		return status;
	log_error("WAL entries are missing from this member's archive",
			  LOG_UNSIGNED("first-index", parts->next_index),
			  LOG_UNSIGNED("last-index", index - 1));
	parts->has_gap = true;
	parts->next_index = index;
	begin_part(parts);
	return RUSD_OK;
}

bool
parts_take_gap(Parts *parts)
{
	bool has_gap = parts->has_gap;

	parts->has_gap = false;
	return has_gap;
}

/* Finds the oldest batch in the WAL, and a lower bound for the indexes of its entries. */
static Status
find_oldest_batch(const Parts *parts, uint64_t *position, uint64_t *index)
{
	WalSegmentFile segment;
	WalName *names;
	size_t count;
	Status status = wal_list_segments(parts->fs, &names, &count);

	if (status != RUSD_OK)
		return status;
	wal_segment_init(&segment, parts->fs);
	status = count == 0 ? RUSD_NOT_FOUND : wal_segment_find(&segment, names[0].sequence);
	if (status == RUSD_OK)
	{
		*position = names[0].sequence * segment.segment_bytes + WAL_HEADER_BYTES;
		*index = segment.opening.first_index;
	}
	wal_segment_destroy(&segment);
	free(names);
	return status;
}

/*
 * Starts at the oldest entry if the next one has left the WAL.  consume_record() detects the gap.
 */
static Status
open_reader(Parts *parts)
{
	uint64_t position;
	uint64_t oldest;
	Status status = parts->next_index == 0
						? RUSD_NOT_FOUND
						: wal_find_index(parts->shm, parts->fs, parts->next_index, &position);

	if (status == RUSD_NOT_FOUND)
	{
		status = find_oldest_batch(parts, &position, &oldest);
		/* The entry was not removed: its segment has not reached the disk yet. */
		if (status == RUSD_OK && parts->next_index != 0 && oldest <= parts->next_index)
			status = RUSD_AGAIN;
	}
	return status == RUSD_OK ? wal_reader_create(parts->shm, parts->fs, position, &parts->reader)
							 : status;
}

static bool
reserve_buffer(Parts *parts, size_t length)
{
	size_t capacity = Max(parts->capacity, (size_t) 2 * WRITE_BYTES);
	uint8_t *grown;

	while (capacity < length)
		capacity *= 2;
	if (capacity == parts->capacity)
		return true;
	grown = realloc(parts->buffer, capacity);
	if (grown == NULL)
		return false;
	parts->buffer = grown;
	parts->capacity = capacity;
	return true;
}

/* Copies a record to the end of the buffer.  add_record() then adds it to the part. */
static Status
copy_record(Parts *parts, const WalRecord *record)
{
	size_t size;

	/* If raft has overwritten the record, even its length may be wrong. */
	if (!wal_reader_is_intact(parts->reader))
		return RUSD_AGAIN;
	size = wal_record_bytes(record->header.length);
	if (!reserve_buffer(parts, parts->length + size))
		return RUSD_NO_MEMORY;
	memset(parts->buffer + parts->length + size - 8, 0, 8);
	memcpy(parts->buffer + parts->length, &record->header, sizeof(record->header));
	memcpy(parts->buffer + parts->length + sizeof(record->header), record->payload,
		   record->header.length);
	return wal_reader_is_intact(parts->reader) ? RUSD_OK : RUSD_AGAIN;
}

uint64_t
parts_unmarked(const Parts *parts)
{
	return parts->unmarked;
}

/* Adds the record that copy_record() has put into the buffer. */
static Status
add_record(Parts *parts, bool *ends)
{
	const WalRecordHeader *record =
		(const WalRecordHeader *) (const void *) (parts->buffer + parts->length);
	const uint8_t *payload = (const uint8_t *) (record + 1);

	part_add(&parts->header, record, payload);
	if (record->kind == ENTRY_POINT)
		parts->unmarked = 0;
	else if (parts->unmarked == 0 || parts->unmarked_term != record->term)
	{
		parts->unmarked = record->index;
		parts->unmarked_term = record->term;
	}
	parts->next_index = record->index + 1;
	*ends = parts->header.records_bytes >= PART_BYTES_MAX ||
			(record->kind == ENTRY_POINT &&
			 ((const EntryPoint *) (const void *) (payload + sizeof(EntryHeader)))->ends_part != 0);
	parts->length += wal_record_bytes(record->length);
	return parts->length >= WRITE_BYTES ? flush_buffer(parts) : RUSD_OK;
}

static Status
consume_record(Parts *parts, uint64_t limit, uint64_t *consumed, bool *ends)
{
	WalRecord record;
	Status status = wal_reader_can_go_on(parts->reader)
						? wal_reader_next(parts->reader, limit, &record)
						: RUSD_AGAIN;

	if (status == RUSD_OK)
		status = copy_record(parts, &record);
	/* Skips records before the wanted entry, and records that concern only this member. */
	if (status != RUSD_OK || record.header.index < Max(parts->next_index, 1))
		return status;
	if (parts->next_index != 0 && record.header.index > parts->next_index)
	{
		status = skip_to(parts, record.header.index);
		if (status == RUSD_OK)
			status = copy_record(parts, &record);
		if (status != RUSD_OK)
			return status;
	}
	*consumed += record.header.length;
	return add_record(parts, ends);
}

Status
parts_step(Parts *parts, bool *finished)
{
	uint64_t limit = positions_committed(parts->shm->positions);
	uint64_t compacted = atomic_load(&parts->shm->segments->compacted);
	uint64_t consumed = 0;
	bool ends = false;
	Status status;

	/* Installing a Raft snapshot invalidates the WAL before `log_begin`. */
	if (parts->reader != NULL &&
		wal_reader_position(parts->reader) <
			atomic_load_explicit(&parts->shm->positions->log_begin, memory_order_acquire))
		close_reader(parts);
	/* A backup must cover entries lost to corruption, even if no later entry reveals the gap. */
	if (parts->reader == NULL && atomic_load(&parts->shm->segments->corrupt) != 0 &&
		parts->next_index != 0 && parts->next_index <= compacted)
	{
		*finished = true;
		return skip_to(parts, compacted + 1);
	}
	status = parts->reader == NULL ? open_reader(parts) : RUSD_OK;

	while (status == RUSD_OK && !ends && consumed < STEP_BYTES)
		status = consume_record(parts, limit, &consumed, &ends);
	if (status == RUSD_OK && ends)
		status = finish_part(parts);
	*finished = status == RUSD_OK && ends;
	if (status == RUSD_OK || status == RUSD_END)
		return consumed > 0 ? RUSD_OK : RUSD_AGAIN;
	close_reader(parts);
	/* Keep the entries read so far: the next reader starts after the corruption [wal-11]. */
	if (status == RUSD_DAMAGED)
		return status;
	/*
	 * RUSD_AGAIN and RUSD_NOT_FOUND are not errors here.  For example, raft may have overwritten
	 * the record in the WAL buffers, and the next call finds it in the segments.
	 */
	if (status != RUSD_AGAIN && status != RUSD_NOT_FOUND)
	{
		/* Restart the current part at the same first entry. */
		if (parts->header.first_index != 0)
			parts->next_index = parts->header.first_index;
		close_reader(parts);
		close_part_file(parts);
		/* Removes the unfinished file, because the disk may be full. */
		(void) parts->fs->unlink(parts->fs, ARCHIVE_FOLDER "/" PART_TEMP_NAME);
		begin_part(parts);
		return status;
	}
	return consumed > 0 ? RUSD_OK : RUSD_AGAIN;
}

Status
parts_finish(Parts *parts)
{
	return parts->header.first_index != 0 ? finish_part(parts) : RUSD_OK;
}
