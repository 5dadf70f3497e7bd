/*
 * backup.c
 *	  Stages a backup, as Maintenance.Snapshot writes it.
 *
 * Staging keeps the snapshot pinned only briefly, however slow the archive is.  Backups are not
 * compressed, so one can exceed the volume of its store.  A large one is therefore staged with zstd,
 * and unpacked on its way to the archive.
 *
 * src/backend/backup/archiver/backup.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <unistd.h>
#include <zstd.h>

#include "archiver_int.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "bootstrap/datadir/datadir.h"
#include "bootstrap/datadir/snapdb.h"
#include "etcdformat/bolt/read.h"
#include "etcdformat/export/export.h"

#define BACKUP_TEMP_NAME "backup"
#define CHUNK_BYTES (128 * 1024)

typedef struct Backup
{
	FileOps *fs;
	bool is_snap_db; /* for member/snap/db instead of the archive */
	int file;
	uint64_t reserve_bytes;
	uint64_t end;
	uint64_t left; /* bytes of the database that are still to come */
	Snapshot snapshot;
	Export *export;
	BackupPause *pause;
	ZSTD_CCtx *packer; /* NULL: the file is not compressed */
	uint8_t chunk[CHUNK_BYTES];
	uint8_t packed[CHUNK_BYTES];
} Backup;

static Status
measure(Backup *backup)
{
	Status status;

	do
		status = !backup->pause() ? RUSD_STOPPED : export_measure(backup->export, &backup->left);
	while (status == RUSD_AGAIN && !snapshot_is_ended(&backup->snapshot));
	return status == RUSD_AGAIN ? RUSD_SNAPSHOT_ENDED : status;
}

/* The backup must not fill the disk, which also holds this member's data. */
static Status
check_free_space(const Backup *backup, uint64_t bytes)
{
	FileOps *fs = backup->fs;
	uint64_t needed = bytes + backup->reserve_bytes;
	int64_t free_bytes = fs->room == NULL ? -1 : fs->room(fs);

	if (free_bytes < 0 || (uint64_t) free_bytes >= needed)
		return RUSD_OK;
	log_warn("not enough space for a backup in the data directory",
			 LOG_UNSIGNED("backup-bytes", backup->left), LOG_INTEGER("free-bytes", free_bytes),
			 LOG_UNSIGNED("needed-bytes", needed));
	return RUSD_NO_ROOM;
}

/* Packs a backup that would take more than half of the spare space.  A command needs a plain file. */
static Status
choose_packing(Backup *backup)
{
	FileOps *fs = backup->fs;
	int64_t free_bytes = fs->room == NULL ? -1 : fs->room(fs);

	if (backup->is_snap_db || *config.archive_command != '\0' || free_bytes < 0 ||
		(uint64_t) free_bytes >= 2 * backup->left + backup->reserve_bytes)
		return check_free_space(backup, backup->left);
	backup->packer = ZSTD_createCCtx();
	if (backup->packer == NULL)
		return RUSD_NO_MEMORY;
	Check(!ZSTD_isError(ZSTD_CCtx_setParameter(backup->packer, ZSTD_c_checksumFlag, 1)) &&
		  !ZSTD_isError(
			  ZSTD_CCtx_setPledgedSrcSize(backup->packer, backup->left + BOLT_DIGEST_BYTES)));
	return RUSD_OK;
}

static Status
write_backup_chunk(Backup *backup, size_t length, ZSTD_EndDirective end)
{
	ZSTD_inBuffer input = {backup->chunk, length, 0};
	size_t unflushed;
	Status status;

	if (backup->packer == NULL)
		return archive_queue_append(backup->fs, backup->file, backup->chunk, length, &backup->end);
	do
	{
		ZSTD_outBuffer output = {backup->packed, sizeof(backup->packed), 0};

		unflushed = ZSTD_compressStream2(backup->packer, &output, &input, end);
		status = ZSTD_isError(unflushed) ? RUSD_NO_MEMORY : check_free_space(backup, output.pos);
		if (status == RUSD_OK && output.pos > 0)
			status = archive_queue_append(backup->fs, backup->file, backup->packed, output.pos,
										  &backup->end);
	} while (status == RUSD_OK && (end == ZSTD_e_end ? unflushed > 0 : input.pos < input.size));
	return status;
}

static Status
write_database(Backup *backup)
{
	while (backup->left > 0)
	{
		size_t length;
		Status status;

		if (!backup->pause())
			return RUSD_STOPPED;
		status = export_pull(backup->export, backup->chunk,
							 Min(backup->left, sizeof(backup->chunk)), &length);
		/* The applier ends a snapshot if it needs the pages for new data. */
		if (snapshot_is_ended(&backup->snapshot))
			return RUSD_SNAPSHOT_ENDED;
		if (status == RUSD_AGAIN)
			continue;
		if (status != RUSD_OK)
			return status;
		backup->left -= length;
		if ((status = write_backup_chunk(backup, length, ZSTD_e_continue)) != RUSD_OK)
			return status;
	}
	return RUSD_OK;
}

static Status
write_all(Backup *backup)
{
	char name[PART_NAME_BYTES];
	Status status = measure(backup);

	if (status == RUSD_OK)
		status = choose_packing(backup);
	if (status == RUSD_OK)
		status = write_database(backup);
	if (status != RUSD_OK)
		return status;
	export_digest(backup->export, backup->chunk);
	status = write_backup_chunk(backup, BOLT_DIGEST_BYTES, ZSTD_e_end);
	backup_name(name, backup->snapshot.root.applied_index);
	if (backup->packer != NULL)
		memcpy(name + strlen(name), PACKED_SUFFIX, sizeof(PACKED_SUFFIX));
	/* Unpins the snapshot before the sync in archive_queue_add(), which may take long. */
	snapshot_unpin(&backup->snapshot);
	if (status == RUSD_OK && backup->is_snap_db)
		return snapdb_install(backup->fs, backup->file, backup->snapshot.root.applied_index);
	return status == RUSD_OK ? archive_queue_add(backup->fs, backup->file, BACKUP_TEMP_NAME, name)
							 : status;
}

static Status
create_backup_file(Backup *backup)
{
	FileOps *fs = backup->fs;
	const char *path = backup->is_snap_db ? SNAPDB_NEXT : ARCHIVE_FOLDER "/" BACKUP_TEMP_NAME;
	Arena arena = {0};
	Status status = export_create(&backup->snapshot, &arena, &backup->export);

	backup->file = fs->open(fs, path, O_RDWR | O_CREAT | O_TRUNC);
	if (status == RUSD_OK)
		status = backup->file < 0 ? fs_status(backup->file) : write_all(backup);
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
backup_take(PageAccess *access, FileOps *fs, bool is_snap_db, uint64_t reserve_bytes,
			BackupPause *pause)
{
	Backup *backup = calloc(1, sizeof(*backup));
	Status status;

	if (backup == NULL)
		return RUSD_NO_MEMORY;
	backup->fs = fs;
	backup->reserve_bytes = reserve_bytes;
	backup->pause = pause;
	backup->is_snap_db = is_snap_db;
	status = snapshot_pin(access, &backup->snapshot);
	if (status == RUSD_OK)
	{
		status = create_backup_file(backup);
		snapshot_unpin(&backup->snapshot);
	}
	(void) ZSTD_freeCCtx(backup->packer);
	free(backup);
	return status;
}

/* ---- unpacking ---- */

struct Unpacker
{
	int file;
	ZSTD_DCtx *context;
	ZSTD_inBuffer input;
	uint64_t left;
	uint8_t chunk[CHUNK_BYTES];
};

static bool
unpacker_refill(Unpacker *unpacker)
{
	ssize_t got = read(unpacker->file, unpacker->chunk, sizeof(unpacker->chunk));

	unpacker->input = (ZSTD_inBuffer){unpacker->chunk, (size_t) Max(got, 0), 0};
	return got > 0;
}

Unpacker *
unpacker_open(const char *directory, const char *name, uint64_t *bytes)
{
	Unpacker *unpacker = calloc(1, sizeof(*unpacker));
	char path[PATH_MAX];

	if (unpacker == NULL)
		return NULL;
	(void) snprintf(path, sizeof(path), "%s/%s", directory, name);
	unpacker->file = open(path, O_RDONLY | O_CLOEXEC);
	unpacker->context = ZSTD_createDCtx();
	(void) unpacker_refill(unpacker);
	*bytes = unpacker->left = ZSTD_getFrameContentSize(unpacker->chunk, unpacker->input.size);
	if (unpacker->context != NULL && *bytes < ZSTD_CONTENTSIZE_ERROR)
		return unpacker;
	unpacker_close(unpacker);
	return NULL;
}

/* The last bytes are returned only after the frame's checksum has been verified. */
ssize_t
unpacker_read(void *arg, uint8_t *data, size_t capacity)
{
	Unpacker *unpacker = arg;
	ZSTD_outBuffer output = {data, capacity, 0};

	for (;;)
	{
		size_t wanted = ZSTD_decompressStream(unpacker->context, &output, &unpacker->input);

		if (wanted == 0 || (!ZSTD_isError(wanted) && 0 < output.pos && output.pos < unpacker->left))
			break;
		errno = EIO;
		if (ZSTD_isError(wanted) ||
			(unpacker->input.pos == unpacker->input.size && !unpacker_refill(unpacker)))
			return -1;
	}
	unpacker->left -= output.pos;
	return (ssize_t) output.pos;
}

void
unpacker_close(Unpacker *unpacker)
{
	if (unpacker == NULL)
		return;
	if (unpacker->file >= 0)
		close(unpacker->file);
	(void) ZSTD_freeDCtx(unpacker->context);
	free(unpacker);
}
