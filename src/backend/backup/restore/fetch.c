/*
 * fetch.c
 *	  Chooses a history and a backup in --archive-remote, and downloads them.  Shared with rusdctl.
 *
 * Whether a backup precedes a recovery target shows only in its content and in the parts after it.
 * So backups are downloaded one at a time, newest first, until archive.c accepts one.
 *
 * src/backend/backup/restore/fetch.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <stdarg.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/restore/fetch.h"
#include "etcdformat/bolt/digest.h"
#include "etcdformat/bolt/read.h"
#include "etcdformat/bolt/schema.h"

/* The attempt with one history. */
typedef struct FetchHistory
{
	Fetch *fetch;
	ArchivedFiles listed;
	const ArchivedFile *backup; /* that is being tried */
	uint64_t corrupt_index;     /* of the newest backup that was found corrupt, or 0 */
	uint64_t newest_ms;         /* of the points in the downloaded parts */
} FetchHistory;

printf_like(3, 4) static Status fetch_fail(Fetch *fetch, Status status, const char *format, ...)
{
	int length = snprintf(fetch->message, sizeof(fetch->message), "%s%s", fetch->history,
						  *fetch->history != '\0' ? ": " : "");
	va_list arguments;

	va_start(arguments, format);
	(void) vsnprintf(fetch->message + length, sizeof(fetch->message) - (size_t) length, format,
					 arguments);
	va_end(arguments);
	return status;
}

static bool
fetch_has_target(const Fetch *fetch)
{
	return fetch->target.revision != 0 || fetch->target.wall_ms != 0;
}

static const char *
fetch_local_path(const Fetch *fetch, const ArchivedFile *file, char path[PATH_MAX])
{
	char name[PART_NAME_BYTES];

	(void) snprintf(path, PATH_MAX, "%s/%s", fetch->directory, archived_name(file, name));
	return path;
}

/* ---- one backup ---- */

/* The part that ends at the backup is needed too: it has the backup's term, and maybe its time. */
static bool
fetch_is_missing(const ArchivedFile *file, const void *arg)
{
	const FetchHistory *history = arg;
	char path[PATH_MAX];
	struct stat about;

	if (file->is_backup ? file != history->backup : file->last_index < history->backup->last_index)
		return false;
	return stat(fetch_local_path(history->fetch, file, path), &about) != 0 ||
		   (uint64_t) about.st_size != file->bytes;
}

static void
fetch_note_part(FetchHistory *history, const ArchivedFile *part)
{
	Fetch *fetch = history->fetch;
	char path[PATH_MAX];
	int file = open(fetch_local_path(fetch, part, path), O_RDONLY | O_CLOEXEC);
	PartHeader header;

	if (file < 0)
		return;
	if (read(file, &header, sizeof(header)) == sizeof(header) &&
		part_validate_header(&header, part->bytes) == NULL)
	{
		fetch->highest_revision = Max(fetch->highest_revision, header.last_revision);
		history->newest_ms = Max(history->newest_ms, header.last_ms);
	}
	close(file);
}

static Status
fetch_download(FetchHistory *history)
{
	Fetch *fetch = history->fetch;
	Storage *storage = fetch->catalog->storage;
	const ArchivedFiles *listed = &history->listed;
	char *names = archived_names(listed->files, listed->count, fetch_is_missing, history);
	char name[PART_NAME_BYTES];
	bool good;

	if (names == NULL)
		return fetch_fail(fetch, RUSD_NO_MEMORY, "out of memory");
	good = storage_download(storage, fetch->history, names, fetch->directory);
	free(names);
	if (!good)
		return fetch_fail(fetch, RUSD_IO, "%s", storage->message);
	for (const ArchivedFile *file = listed->files; file < listed->files + listed->count; file++)
	{
		/* Without its last parts, an archive would look complete. */
		if (fetch_is_missing(file, history))
			return fetch_fail(fetch, RUSD_IO, "%s was listed, but could not be downloaded",
							  archived_name(file, name));
		if (!file->is_backup && file->last_index >= history->backup->last_index)
			fetch_note_part(history, file);
	}
	return RUSD_OK;
}

static bool
fetch_backup_is_intact(Fetch *fetch, uint64_t bytes)
{
	int file = open(fetch->backup, O_RDONLY | O_CLOEXEC);
	bool is_intact =
		file >= 0 && bytes > BOLT_DIGEST_BYTES && digest_follows(file, bytes - BOLT_DIGEST_BYTES);
	BoltFile backup;

	if (file >= 0)
		close(file);
	if (!is_intact || bolt_open(&backup, fetch->backup) != RUSD_OK)
		return false;
	fetch->highest_revision =
		Max(fetch->highest_revision, (int64_t) schema_newest_revision(&backup));
	bolt_close(&backup);
	return true;
}

/* Returns RUSD_NOT_FOUND if the backup is too new, and RUSD_DAMAGED if it is corrupt. */
static Status
fetch_try_backup(FetchHistory *history)
{
	Fetch *fetch = history->fetch;
	char name[PART_NAME_BYTES], chosen[PATH_MAX];
	Status status = fetch_download(history);
	Archive archive;

	if (status != RUSD_OK)
		return status;
	(void) fetch_local_path(fetch, history->backup, fetch->backup);
	if (!fetch_backup_is_intact(fetch, history->backup->bytes))
		return fetch_fail(fetch, RUSD_DAMAGED, "backup %s is corrupt",
						  archived_name(history->backup, name));
	status = archive_open(&archive, fetch->directory, fetch->target);
	if (status == RUSD_OK)
		status = archive_find_backup(&archive, chosen);
	if (status != RUSD_OK)
		status = fetch_fail(fetch, status == RUSD_NOT_FOUND ? status : RUSD_INVALID, "%s",
							archive.message);
	archive_close(&archive);
	return status;
}

/* ---- one history ---- */

/* Returns the position after the newest backup that is worth a download, or 0 if there is none. */
static uint32_t
fetch_first_candidate(const Fetch *fetch, const ArchivedFiles *listed)
{
	uint32_t end = 0;

	for (uint32_t i = 0; i < listed->count; i++)
	{
		const ArchivedFile *file = &listed->files[i];

		if (!file->is_backup)
			continue;
		/* The storage's clock is only a hint: an older backup leads to the same state. */
		if (end == 0 || fetch->target.wall_ms == 0 ||
			file->stored_ns / 1000000 <= fetch->target.wall_ms)
			end = i + 1;
		if (fetch->purpose == FETCH_ALL_WAL &&
			archived_reach(listed, file->last_index) >= listed->files[listed->count - 1].last_index)
			break;
	}
	return end;
}

/* [restore-9] Returns RUSD_NOT_FOUND only if all backups are intact and later than the target. */
static Status
fetch_choose_backup(FetchHistory *history)
{
	Fetch *fetch = history->fetch;
	const ArchivedFiles *listed = &history->listed;
	char name[PART_NAME_BYTES];

	for (uint32_t i = fetch_first_candidate(fetch, listed); i > 0; i--)
	{
		Status status;

		history->backup = &listed->files[i - 1];
		if (!history->backup->is_backup)
			continue;
		if (archived_reach(listed, history->backup->last_index) < history->corrupt_index)
			break;
		status = fetch_try_backup(history);
		if (status != RUSD_NOT_FOUND &&
			(status != RUSD_DAMAGED || fetch->purpose == FETCH_REHEARSAL))
			return status;
		(void) unlink(fetch->backup);
		if (status == RUSD_DAMAGED)
		{
			fetch->warn(fetch->message);
			history->corrupt_index = Max(history->corrupt_index, history->backup->last_index);
		}
	}
	if (history->corrupt_index == 0)
		return RUSD_NOT_FOUND;
	backup_name(name, history->corrupt_index);
	return fetch_fail(fetch, RUSD_DAMAGED,
					  "backup %s is corrupt, and no older backup has the WAL to replace it", name);
}

static Status
fetch_check_listing(const FetchHistory *history)
{
	Fetch *fetch = history->fetch;

	if (history->listed.count == 0)
		return RUSD_NOT_FOUND;
	if (*history->listed.refusal != '\0')
	{
		(void) fetch_fail(
			fetch, RUSD_INVALID,
			"another cluster ran at the same time, and may have later writes: move the "
			"directory of the unwanted one away, or remove the file %s",
			history->listed.refusal);
		if (fetch->purpose >= FETCH_UNATTENDED)
			return RUSD_INVALID;
		fetch->warn(fetch->message);
	}
	if (fetch_first_candidate(fetch, &history->listed) == 0 && !fetch_has_target(fetch))
		return fetch_fail(fetch, RUSD_DAMAGED,
						  "this history has WAL parts but no backup: to give up its writes, move "
						  "the directory away");
	return RUSD_OK;
}

/* Returns RUSD_NOT_FOUND if an older history is to be tried.  The directory is then empty again. */
static Status
fetch_history(Fetch *fetch, const char *name, bool is_newest)
{
	FetchHistory history = {.fetch = fetch, .listed.parts_max = INT32_MAX};
	Storage *storage = fetch->catalog->storage;
	char path[PATH_MAX];
	Status status;

	(void) snprintf(fetch->history, sizeof(fetch->history), "%s", name);
	status = archived_list(storage, name, &history.listed)
				 ? fetch_check_listing(&history)
				 : fetch_fail(fetch, RUSD_IO, "%s", storage->message);
	if (status == RUSD_OK)
		status = fetch_choose_backup(&history);
	/* The time may lie in the expired part of a later history. */
	if (status == RUSD_OK && !is_newest && fetch->target.wall_ms > history.newest_ms)
		status = fetch_fail(fetch, RUSD_INVALID,
							"this history ends before the target time, and later ones have no "
							"backup that is old enough");
	for (uint32_t i = 0; i < history.listed.count && status == RUSD_NOT_FOUND; i++)
		(void) unlink(fetch_local_path(fetch, &history.listed.files[i], path));
	free(history.listed.files);
	return status;
}

bool
fetch_archive(Fetch *fetch)
{
	const Catalog *catalog = fetch->catalog;
	const CatalogHistory *histories = catalog->histories;
	Status status = RUSD_NOT_FOUND;

	if (catalog->history_count == 0 && catalog->has_files)
		status = fetch_history(fetch, "", true);
	for (uint32_t i = catalog->history_count; i > 0 && status == RUSD_NOT_FOUND; i--)
	{
		if (i > 1 && histories[i - 2].sequence == histories[i - 1].sequence)
		{
			*fetch->history = '\0';
			status = fetch_fail(fetch, RUSD_INVALID,
								"%s and %s began at the same time: move the unwanted one away",
								histories[i - 2].name, histories[i - 1].name);
		}
		else
			status = fetch_history(fetch, histories[i - 1].name, i == catalog->history_count);
	}
	if (status == RUSD_NOT_FOUND)
		(void) snprintf(fetch->message, sizeof(fetch->message), "there is no backup %s",
						fetch_has_target(fetch) ? "that is old enough" : "of this cluster");
	return status == RUSD_OK;
}
