/*
 * parts.c
 *	  The folder archive/, and what this process puts there: parts of the log, and backups.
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

/* ==== the folder ==== */

/*
 * A file is removed when it was copied.  Only the newest part stays, as an empty file with .done at
 * the end of its name.  This name holds the index of the part's last entry.  The next part begins
 * with the entry after that one.
 *
 * Runs in process archiver.
 */

#define DONE ".done"
#define PATH_BYTES (sizeof(ARCHIVE_FOLDER) + WAITING_NAME_BYTES)
#define BACKUP_TIME "backup-time"
#define CLAIMED "claimed"

typedef struct Looking
{
	FileOps *fs;
	Waiting *waiting;
} Looking;

static const char *
archive_waiting_path_of(char path[PATH_BYTES], const char *name)
{
	(void) snprintf(path, PATH_BYTES, ARCHIVE_FOLDER "/%s", name);
	return path;
}

/* Reads the last index from the name of a copied part.  Returns false for any other name. */
static bool
parse_done(const char *name, uint64_t *last_index)
{
	char part[WAITING_NAME_BYTES];
	size_t length = strlen(name);
	uint64_t first_index;

	if (length >= sizeof(part) || length <= strlen(DONE) ||
		strcmp(name + length - strlen(DONE), DONE) != 0)
		return false;
	memcpy(part, name, length - strlen(DONE));
	part[length - strlen(DONE)] = '\0';
	return part_parse(part, &first_index, last_index);
}

static void
archive_waiting_remove_unfinished(void *arg, const char *name)
{
	FileOps *fs = arg;
	char path[PATH_BYTES];
	uint64_t first, last;

	if (!part_parse(name, &first, &last) && !backup_parse(name, &first) &&
		!parse_done(name, &last) && strcmp(name, BACKUP_TIME) != 0 && strcmp(name, CLAIMED) != 0)
		(void) fs->unlink(fs, archive_waiting_path_of(path, name));
}

Status
waiting_open(FileOps *fs)
{
	int result = fs->mkdir(fs, ARCHIVE_FOLDER);

	if (result < 0 && result != -EEXIST)
		return fs_status(result);
	result = fs->list(fs, ARCHIVE_FOLDER, archive_waiting_remove_unfinished, fs);
	return result < 0 ? fs_status(result) : RUSD_OK;
}

static void
keep_oldest(char oldest[WAITING_NAME_BYTES], const char *name)
{
	if (oldest[0] == '\0' || strcmp(name, oldest) < 0)
		(void) snprintf(oldest, WAITING_NAME_BYTES, "%s", name);
}

static void
archive_waiting_look_at(void *arg, const char *name)
{
	const Looking *looking = arg;
	Waiting *waiting = looking->waiting;
	uint64_t first, last;
	bool is_part = part_parse(name, &first, &last);

	if (is_part || parse_done(name, &last))
		waiting->next_index = Max(waiting->next_index, last + 1);
	waiting->has_backup |= backup_parse(name, &first);
	if (is_part || backup_parse(name, &first))
	{
		FileOps *fs = looking->fs;
		char path[PATH_BYTES];
		int file = fs->open(fs, archive_waiting_path_of(path, name), O_RDONLY);

		if (file >= 0)
		{
			waiting->bytes += (uint64_t) Max(fs->size(fs, file), 0);
			fs->close(fs, file);
		}
		/* An unreadable file stays in the queue, so that its copy fails loudly. */
		waiting->files++;
		keep_oldest(waiting->oldest, name);
		keep_oldest(is_part ? waiting->oldest_part : waiting->backup, name);
	}
}

Status
waiting_look(FileOps *fs, Waiting *waiting)
{
	Looking looking = {.fs = fs, .waiting = waiting};
	int result;

	*waiting = (Waiting){.files = 0};
	result = fs->list(fs, ARCHIVE_FOLDER, archive_waiting_look_at, &looking);
	return result < 0 ? fs_status(result) : RUSD_OK;
}

/* Syncs a finished file, and renames it durably from `unfinished` to `name`. */
static Status
waiting_add(FileOps *fs, int file, const char *unfinished, const char *name)
{
	char from[PATH_BYTES], to[PATH_BYTES];
	int result = fs->sync(fs, file);

	if (result == 0)
		result = fs->rename(fs, archive_waiting_path_of(from, unfinished),
							archive_waiting_path_of(to, name));
	if (result == 0)
		result = fs->sync_dir(fs, ARCHIVE_FOLDER);
	return result < 0 ? fs_status(result) : RUSD_OK;
}

typedef struct Older
{
	FileOps *fs;
	uint64_t last_index;
} Older;

static void
archive_waiting_remove_older(void *arg, const char *name)
{
	const Older *older = arg;
	char path[PATH_BYTES];
	uint64_t last_index;

	if (parse_done(name, &last_index) && last_index < older->last_index)
		(void) older->fs->unlink(older->fs, archive_waiting_path_of(path, name));
}

Status
waiting_remove(FileOps *fs, const char *name)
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
		Older older = {.fs = fs, .last_index = last};
		char from[PATH_BYTES], to[PATH_BYTES + sizeof(DONE)];
		int file;

		(void) snprintf(to, sizeof(to), "%s" DONE, archive_waiting_path_of(from, name));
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
		result = fs->list(fs, ARCHIVE_FOLDER, archive_waiting_remove_older, &older);
		return result < 0 ? fs_status(result) : RUSD_OK;
	}
	result = fs->unlink(fs, archive_waiting_path_of(path, name));
	return result < 0 ? fs_status(result) : RUSD_OK;
}

/* ---- the time of the last backup ---- */

/* What the file BACKUP_TIME has.  Files of earlier versions lack the second field. */
typedef struct BackupTime
{
	uint64_t wall_ns;
	uint64_t place; /* place_of_archive() at that time */
} BackupTime;

/* Tells one archive from another.  A new archive needs a backup of its own at once. */
static uint64_t
place_of_archive(void)
{
	uint32_t sum = crc32c(0, config.archive_dir, strlen(config.archive_dir));

	sum = crc32c(sum, config.archive_remote, strlen(config.archive_remote));
	return crc32c(sum, config.archive_command, strlen(config.archive_command));
}

/* Returns 0 or a negative errno. */
static int
put_small_file(FileOps *fs, const char *path, const void *bytes, size_t length)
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
waiting_put_backup_time(FileOps *fs, uint64_t wall_ns)
{
	BackupTime time = {.wall_ns = wall_ns, .place = place_of_archive()};
	int result = put_small_file(fs, ARCHIVE_FOLDER "/" BACKUP_TIME, &time, sizeof(time));

	if (result < 0)
		log_warn("could not save the backup schedule: a restart may delay or repeat a backup",
				 LOG_TEXT("file", ARCHIVE_FOLDER "/" BACKUP_TIME), LOG_ERRNO(-result));
}

uint64_t
waiting_backup_time(FileOps *fs)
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
	return got == sizeof(time) && time.place != place_of_archive() ? BACKUP_IS_WANTED
																   : time.wall_ns;
}

/* ---- the archive that was last written, which tells an unmounted one from a new one ---- */

bool
waiting_was_claimed(FileOps *fs, uint64_t history_id)
{
	int file = fs->open(fs, ARCHIVE_FOLDER "/" CLAIMED, O_RDONLY);
	uint64_t claimed[2];
	ssize_t got;

	if (file < 0)
		return false;
	got = fs->pread(fs, file, claimed, sizeof(claimed), 0);
	fs->close(fs, file);
	return got == sizeof(claimed) && claimed[0] == place_of_archive() && claimed[1] == history_id;
}

void
waiting_put_claimed(FileOps *fs, uint64_t history_id)
{
	uint64_t claimed[2] = {place_of_archive(), history_id};
	int result = put_small_file(fs, ARCHIVE_FOLDER "/" CLAIMED, claimed, sizeof(claimed));

	if (result < 0)
		log_warn("could not record the use of the archive: an unmounted one may go unnoticed",
				 LOG_TEXT("file", ARCHIVE_FOLDER "/" CLAIMED), LOG_ERRNO(-result));
}

/* ==== backups ==== */

#define UNFINISHED "backup"
#define PIECE_BYTES (128 * 1024)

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
	uint8_t piece[PIECE_BYTES];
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

/* Checks that the backup does not fill the disk, because the data of this member lie on it too. */
static Status
check_room(const Backup *backup)
{
	FileOps *fs = backup->fs;
	uint64_t needed = backup->left + backup_leaves_free(backup->snapshot.access->shm);
	int64_t room = fs->room == NULL ? -1 : fs->room(fs);

	if (room < 0 || (uint64_t) room >= needed)
		return RUSD_OK;
	log_warn("not enough space for a backup in the data directory",
			 LOG_UNSIGNED("backup-bytes", backup->left), LOG_INTEGER("free-bytes", room),
			 LOG_UNSIGNED("needed-bytes", needed));
	return RUSD_NO_ROOM;
}

/* Writes bytes at *end, and moves *end behind them. */
static Status
write_piece(FileOps *fs, int file, const uint8_t *bytes, size_t length, uint64_t *end)
{
	ssize_t written = fs->pwrite(fs, file, bytes, length, *end);

	if (written < 0)
		return fs_status(written);
	/*
	 * Makes the kernel write now, because one large sync at the end would delay the syncs of the
	 * log.
	 */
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
		status = export_pull(backup->export, backup->piece,
							 Min(backup->left, sizeof(backup->piece)), &length);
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
		digest_add(backup->digest, backup->piece, length);
		backup->left -= length;
		status = write_piece(backup->fs, backup->file, backup->piece, length, &backup->end);
	}
	return status;
}

static Status
write_all(Backup *backup)
{
	char name[PART_NAME_BYTES];
	Status status = measure(backup);

	if (status == RUSD_OK)
		status = check_room(backup);
	if (status == RUSD_OK)
		status = write_database(backup);
	if (status != RUSD_OK)
		return status;
	digest_end(backup->digest, backup->piece);
	backup->digest = NULL;
	status = write_piece(backup->fs, backup->file, backup->piece, BOLT_DIGEST_BYTES, &backup->end);
	backup_name(name, backup->snapshot.root.applied_index);
	/* Unpins the snapshot before the sync in waiting_add(), which may take long. */
	unpin(backup);
	if (status == RUSD_OK && backup->is_snap_db)
		return snapdb_install(backup->fs, backup->file, backup->snapshot.root.applied_index);
	return status == RUSD_OK ? waiting_add(backup->fs, backup->file, UNFINISHED, name) : status;
}

static Status
archive_backups_fill(Backup *backup)
{
	FileOps *fs = backup->fs;
	const char *path = backup->is_snap_db ? SNAPDB_NEXT : ARCHIVE_FOLDER "/" UNFINISHED;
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
		status = archive_backups_fill(backup);
		unpin(backup);
	}
	free(backup);
	return status;
}

/* ==== parts ==== */

/*
 * raft does not wait for this reader, and may overwrite a record in the WAL buffers while it is
 * copied.  So a record counts only if it was still intact after the copy.  If it was not, a new
 * reader finds it in the segments.
 *
 * Runs in process archiver.
 */

#define PARTS_UNFINISHED "part"
#define WRITE_BYTES (1024 * 1024)
#define STEP_BYTES (4 * 1024 * 1024)
/*
 * The largest size of a part.  Usually a part ends earlier, with a POINT.  But a leader that does
 * not archive proposes no POINT.
 */
#define PART_BYTES_MAX (UINT64_C(64) * 1024 * 1024)

struct Parts
{
	Shm *shm;
	FileOps *fs;
	WalReader *reader;   /* NULL if there is none */
	uint64_t next_index; /* index of the next entry to take, or 0 if it is not known yet */
	int file;            /* of the unfinished part, or -1 if it has no file yet */
	PartHeader header;
	uint8_t *buffer; /* records that are not in the file yet */
	size_t length;
	size_t capacity;
	uint64_t end;           /* of the file */
	uint64_t unmarked;      /* see parts_unmarked() */
	uint64_t unmarked_term; /* term of the entry with the index `unmarked` */
	/* Entries were left out.  parts_take_gap() returns this and sets it to false. */
	bool has_gap;
};

static void
archive_parts_begin_part(Parts *parts)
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
archive_parts_drop_reader(Parts *parts)
{
	if (parts->reader != NULL)
		wal_reader_destroy(parts->reader);
	parts->reader = NULL;
}

static void
archive_parts_drop_file(Parts *parts)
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
	archive_parts_begin_part(parts);
	*result = parts;
	return RUSD_OK;
}

void
parts_destroy(Parts *parts)
{
	archive_parts_drop_reader(parts);
	archive_parts_drop_file(parts);
	free(parts->buffer);
	free(parts);
}

/* ---- writing ---- */

static Status
archive_parts_write_out(Parts *parts)
{
	FileOps *fs = parts->fs;
	Status status;

	if (parts->file < 0)
		parts->file = fs->open(fs, ARCHIVE_FOLDER "/" PARTS_UNFINISHED, O_RDWR | O_CREAT | O_TRUNC);
	if (parts->file < 0)
		return fs_status(parts->file);
	status = write_piece(fs, parts->file, parts->buffer, parts->length, &parts->end);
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
	Status status = archive_parts_write_out(parts);

	if (status != RUSD_OK)
		return status;
	part_seal(&parts->header);
	written = fs->pwrite(fs, parts->file, &parts->header, sizeof(parts->header), 0);
	if (written < 0)
		return fs_status(written);
	part_name(name, parts->header.first_index, parts->header.last_index);
	status = waiting_add(fs, parts->file, PARTS_UNFINISHED, name);
	if (status != RUSD_OK)
		return status;
	archive_parts_drop_file(parts);
	archive_parts_begin_part(parts);
	return RUSD_OK;
}

/* ---- reading ---- */

/*
 * Continues with the entry `index`, because entries before it are missing in the log, or a snapshot
 * has replaced them.  The entries before this gap become a part of their own.
 */
static Status
skip_to(Parts *parts, uint64_t index)
{
	Status status = parts->header.first_index != 0 ? finish_part(parts) : RUSD_OK;

	if (status != RUSD_OK)
		return status;
	log_error("WAL entries are missing from this member's archive",
			  LOG_UNSIGNED("first-index", parts->next_index),
			  LOG_UNSIGNED("last-index", index - 1));
	parts->has_gap = true;
	parts->next_index = index;
	archive_parts_begin_part(parts);
	return RUSD_OK;
}

bool
parts_take_gap(Parts *parts)
{
	bool has_gap = parts->has_gap;

	parts->has_gap = false;
	return has_gap;
}

/*
 * Finds the oldest batch in the log.  Sets *index to the lowest index that an entry of this batch
 * can have.
 */
static Status
archive_parts_find_oldest(const Parts *parts, uint64_t *position, uint64_t *index)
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
 * If the next entry is not in the log any more, begins with the oldest entry of the log.  Then
 * archive_parts_take_record() notices the gap.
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
		status = archive_parts_find_oldest(parts, &position, &oldest);
		/*
		 * If the log begins at or before the wanted entry, this entry was not removed from the
		 * log.  It was not found, because its segment is not on the disk yet.
		 */
		if (status == RUSD_OK && parts->next_index != 0 && oldest <= parts->next_index)
			status = RUSD_AGAIN;
	}
	return status == RUSD_OK ? wal_reader_create(parts->shm, parts->fs, position, &parts->reader)
							 : status;
}

static bool
archive_parts_make_room(Parts *parts, size_t length)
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

/* Copies a record to the end of the buffer.  parts_add_record() then adds it to the part. */
static Status
archive_parts_copy_record(Parts *parts, const WalRecord *record)
{
	size_t size;

	/* raft may have overwritten the record.  Then even its length may be wrong. */
	if (!wal_reader_is_intact(parts->reader))
		return RUSD_AGAIN;
	size = wal_record_bytes(record->header.length);
	if (!archive_parts_make_room(parts, parts->length + size))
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

/* Adds the record that archive_parts_copy_record() has put into the buffer. */
static Status
parts_add_record(Parts *parts, bool *ends)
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
	return parts->length >= WRITE_BYTES ? archive_parts_write_out(parts) : RUSD_OK;
}

static Status
archive_parts_take_record(Parts *parts, uint64_t limit, uint64_t *taken, bool *ends)
{
	WalRecord record;
	Status status = wal_reader_can_go_on(parts->reader)
						? wal_reader_next(parts->reader, limit, &record)
						: RUSD_AGAIN;

	if (status == RUSD_OK)
		status = archive_parts_copy_record(parts, &record);
	/* Skips records before the wanted entry, and records that concern only this member. */
	if (status != RUSD_OK || record.header.index < Max(parts->next_index, 1))
		return status;
	if (parts->next_index != 0 && record.header.index > parts->next_index)
	{
		status = skip_to(parts, record.header.index);
		if (status == RUSD_OK)
			status = archive_parts_copy_record(parts, &record);
		if (status != RUSD_OK)
			return status;
	}
	*taken += record.header.length;
	return parts_add_record(parts, ends);
}

Status
parts_step(Parts *parts, bool *finished)
{
	uint64_t limit = positions_committed(parts->shm->positions);
	uint64_t compacted = atomic_load(&parts->shm->segments->compacted);
	uint64_t taken = 0;
	bool ends = false;
	Status status;

	/*
	 * When a snapshot from another member is installed, the part of the log that lies before
	 * `log_begin` is no longer valid.  A reader that is still in that part is closed.
	 */
	if (parts->reader != NULL &&
		wal_reader_position(parts->reader) <
			atomic_load_explicit(&parts->shm->positions->log_begin, memory_order_acquire))
		archive_parts_drop_reader(parts);
	/* A backup must cover entries lost to corruption, even if no later entry reveals the gap. */
	if (parts->reader == NULL && atomic_load(&parts->shm->segments->corrupt) != 0 &&
		parts->next_index != 0 && parts->next_index <= compacted)
	{
		*finished = true;
		return skip_to(parts, compacted + 1);
	}
	status = parts->reader == NULL ? open_reader(parts) : RUSD_OK;

	while (status == RUSD_OK && !ends && taken < STEP_BYTES)
		status = archive_parts_take_record(parts, limit, &taken, &ends);
	if (status == RUSD_OK && ends)
		status = finish_part(parts);
	*finished = status == RUSD_OK && ends;
	if (status == RUSD_OK || status == RUSD_END)
		return taken > 0 ? RUSD_OK : RUSD_AGAIN;
	archive_parts_drop_reader(parts);
	/* Keep the entries read so far: the next reader starts after the corruption [wal-11]. */
	if (status == RUSD_DAMAGED)
		return status;
	/*
	 * RUSD_AGAIN and RUSD_NOT_FOUND are not errors here.  For example, raft may have overwritten
	 * the record in the WAL buffers.  The next call opens a new reader, which finds the record in
	 * the segments.
	 */
	if (status != RUSD_AGAIN && status != RUSD_NOT_FOUND)
	{
		/* Begin the unfinished part anew, with the same first entry. */
		if (parts->header.first_index != 0)
			parts->next_index = parts->header.first_index;
		archive_parts_drop_reader(parts);
		archive_parts_drop_file(parts);
		/* Removes the unfinished file, because the disk may be full. */
		(void) parts->fs->unlink(parts->fs, ARCHIVE_FOLDER "/" PARTS_UNFINISHED);
		archive_parts_begin_part(parts);
		return status;
	}
	return taken > 0 ? RUSD_OK : RUSD_AGAIN;
}

Status
parts_finish(Parts *parts)
{
	return parts->header.first_index != 0 ? finish_part(parts) : RUSD_OK;
}
