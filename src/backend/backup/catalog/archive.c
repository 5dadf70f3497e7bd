/*
 * archive.c
 *	  Chooses the history and the backup from which a restore begins [restore-9].
 *
 * In this file, RUSD_END means that a history has nothing for the target, so an older one is tried.
 *
 * src/backend/backup/catalog/archive.c
 */
#include "rusd.h"

#include "archive_int.h"
#include "etcdformat/bolt/schema.h"
#include "storage_int.h"

/* So many of the last files are tried to find the revision or term at which a history ends. */
#define END_FILES_MAX 4
#define NOT_LATEST "this may not be the latest state: "

/* Handles a sign of later writes, which archive->message describes [restore-7]. */
static Status
archive_doubt(const Archive *archive, Status status)
{
	if (archive->purpose >= PURPOSE_UNATTENDED)
		return status;
	archive->warn(archive->message);
	return RUSD_OK;
}

/* ---- the backup ---- */

/* Returns the nearest backup after or before `file`, or the first in that direction for NULL. */
static const ArchivedFile *
next_backup(const Archive *archive, const ArchivedFile *file, int step)
{
	const ArchivedFiles *listed = &archive->listed;
	int64_t i = step > 0 ? -1 : (int64_t) listed->count;

	if (file != NULL)
		i = file - listed->files;
	for (i += step; i >= 0 && i < listed->count; i += step)
		if (listed->files[i].is_backup)
			return &listed->files[i];
	return NULL;
}

static uint64_t
meta_number(BoltFile *file, const char *name, uint64_t absent)
{
	uint64_t number;
	Bytes value;

	if (bolt_find(file, schema_bucket_names[SCHEMA_META], name, &value) == RUSD_OK &&
		schema_take_number(value, &number))
		return number;
	return absent;
}

static Status
read_position(Archive *archive, BoltFile *file)
{
	archive->index = archive->reached_index = meta_number(file, SCHEMA_META_INDEX, UINT64_MAX);
	archive->term = meta_number(file, SCHEMA_META_TERM, 0);
	archive->cluster_id = meta_number(file, SCHEMA_META_CLUSTER, UINT64_MAX);
	archive->reached_ms = 0;
	if (archive->backup.status != RUSD_OK)
		return archive->backup.status;
	if (archive->index == UINT64_MAX || archive->cluster_id == UINT64_MAX)
		return archive_fail(archive, RUSD_INVALID, archive->backup.name,
							"the archive cannot be used with this snapshot: snapshots from etcd or "
							"an older rusd do not record their Raft log position");
	if (archive->cluster_id == 0)
		return archive_fail(
			archive, RUSD_INVALID, archive->backup.name,
			"the archive cannot be used with a backup that was salvaged with data loss");
	return RUSD_OK;
}

/* Opens the first usable backup from `file` on.  Each leads to the same state, given its WAL. */
static Status
open_usable_backup(Archive *archive, const ArchivedFile *file, int step)
{
	int64_t revision = archive->target.revision;
	DeferredFault fault = {.status = RUSD_END};

	for (; file != NULL; file = next_backup(archive, file, step))
	{
		Status status;

		if (file->last_index > archive->stop_index ||
			(revision != 0 && archive_peek_revision(archive, file) > revision))
			continue;
		status = archive_open_backup(archive, file);
		if (status == RUSD_OK && revision != 0 &&
			schema_newest_revision(&archive->backup.bolt) > (uint64_t) revision)
			continue;
		if (status == RUSD_OK)
			status = read_position(archive, &archive->backup.bolt);
		if (status == RUSD_OK || archive->purpose == PURPOSE_REHEARSAL)
			return status;
		if (fault.status == RUSD_END)
			fault_defer(&fault, archive, status);
		if (next_backup(archive, file, step) != NULL)
			archive->warn(archive->message);
	}
	return fault_raise(&fault, archive);
}

/* Finds the last gap after `index`, between the entries *before and *after.  Both are 0 if none. */
static Status
find_last_gap(Archive *archive, uint64_t index, uint64_t *before, uint64_t *after)
{
	PartCursor cursor = {.archive = archive, .from_index = index};
	Status status;

	*before = *after = 0;
	while ((status = part_cursor_next(&cursor)) == RUSD_OK)
	{
		if (cursor.part->first_index > index + 1)
		{
			*before = index;
			*after = cursor.part->first_index;
		}
		index = Max(index, cursor.part->last_index);
	}
	part_cursor_close(&cursor);
	return status == RUSD_END ? RUSD_OK : status;
}

/* Takes the oldest backup without a gap after it, or else the newest. */
static Status
open_oldest_backup(Archive *archive, const ArchivedFile *file)
{
	const ArchivedFile *next;
	uint64_t before, after;
	Status status = find_last_gap(archive, file->last_index, &before, &after);

	while (file->last_index + 1 < after && (next = next_backup(archive, file, 1)) != NULL)
		file = next;
	return status == RUSD_OK ? open_usable_backup(archive, file, 1) : status;
}

/* Each remote header costs a request, so the storage's clock hints at where to begin. */
static Status
find_target_time(Archive *archive, const ArchivedFile *oldest)
{
	const ArchivedFile *hint = oldest;
	Status status;

	for (const ArchivedFile *file = oldest; file != NULL; file = next_backup(archive, file, 1))
		if (storage_is_remote(archive->catalog->storage) &&
			file->stored_ns / 1000000 <= archive->target.wall_ms)
			hint = file;
	status = archive_find_time(archive, hint->last_index);
	if (status != RUSD_INVALID && archive->stop_index == 0 && hint != oldest)
		status = archive_find_time(archive, oldest->last_index);
	return status;
}

static Status
choose_backup(Archive *archive)
{
	const ArchivedFile *oldest = next_backup(archive, NULL, 1);
	Status status = RUSD_OK;

	if (oldest == NULL && archive_has_target(archive))
		return RUSD_END;
	if (oldest == NULL)
		return archive_fail(
			archive, RUSD_NOT_FOUND, "", "this history has WAL parts but no backup%s",
			*archive->history != '\0' ? ": to give up its writes, move the directory away" : "");
	if (archive->purpose == PURPOSE_CHANGES && !archive_has_target(archive))
		return open_oldest_backup(archive, oldest);
	if (archive->target.wall_ms != 0)
		status = find_target_time(archive, oldest);
	return status == RUSD_OK ? open_usable_backup(archive, next_backup(archive, NULL, -1), -1)
							 : status;
}

bool
archive_skip_unreadable(Archive *archive)
{
	const ArchivedFile *file = next_backup(archive, NULL, 1);

	while (file != NULL && file->last_index <= archive->reached_index)
		file = next_backup(archive, file, 1);
	if (file == NULL || *archive->message == '\0')
		return false;
	archive->warn(archive->message);
	return open_usable_backup(archive, file, 1) == RUSD_OK;
}

/* ---- one history ---- */

/* A point has the revision of an earlier entry, and each later write may have added one. */
static int64_t
revision_bound(const PartHeader *part)
{
	int64_t revision = part->last_revision;
	uint64_t counted = part->last_index;
	const WalRecordHeader *record;

	for (record = part_first(part); record != NULL; record = part_next(part, record))
		if (point_in(record) != NULL)
			counted = point_in(record)->index;
	for (record = part_first(part); record != NULL; record = part_next(part, record))
		revision += record->index > counted &&
					(record->kind == ENTRY_PUT || record->kind == ENTRY_DELETE_RANGE ||
					 record->kind == ENTRY_TXN);
	return revision;
}

/* Raises highest_revision to the end of the history.  Returns its cluster, or 0 if that is unknown. */
static uint64_t
read_history_end(Archive *archive)
{
	const ArchivedFiles *listed = &archive->listed;
	uint64_t cluster_id = 0;
	int64_t revision = 0;

	for (uint32_t i = 1; i <= Min(listed->count, END_FILES_MAX) && revision == 0; i++)
	{
		const ArchivedFile *file = &listed->files[listed->count - i];
		PartHeader *header;

		if (!file->is_backup && archive_read_part(archive, file, true, &header) == RUSD_OK)
		{
			revision = revision_bound(header);
			cluster_id = header->cluster_id;
			free(header);
		}
		else if (file->is_backup && file->last_index > listed->wal_end &&
				 archive_open_backup(archive, file) == RUSD_OK)
		{
			revision = (int64_t) schema_newest_revision(&archive->backup.bolt);
			cluster_id = meta_number(&archive->backup.bolt, SCHEMA_META_CLUSTER, 0);
		}
	}
	archive_close_backup(archive);
	archive->highest_revision = Max(archive->highest_revision, revision);
	return cluster_id;
}

uint64_t
archive_peek_term(Archive *archive, const ArchivedFile *file)
{
	char name[PART_NAME_BYTES];
	PartHeader header;
	uint64_t term = 0;

	if (file->is_backup)
	{
		if (archive_peek_backup(archive, file))
			term = meta_number(&archive->backup.bolt, SCHEMA_META_TERM, 0);
		archive_close_backup(archive);
	}
	/* A listing without details has no size to validate the header against. */
	else if (archive_read(archive, archived_name(file, name), 0, sizeof(header), &header) ==
				 RUSD_OK &&
			 part_validate_header(&header, sizeof(header) + header.records_bytes) == NULL)
		term = term_untagged(header.last_term);
	return term;
}

bool
archive_find_end(Storage *storage, const char *directory, const ArchivedFiles *listed,
				 LogPosition *end)
{
	Archive archive = {.catalog = &(Catalog){.storage = storage}};
	LogPosition known = {0};

	(void) snprintf(archive.history, sizeof(archive.history), "%s", directory);
	/* A part may end after a file that follows it, and the last one may be an unfinished upload. */
	for (uint32_t i = listed->count, failures = 0; i > 0 && failures < END_FILES_MAX; i--)
	{
		const ArchivedFile *file = &listed->files[i - 1];
		uint64_t term;

		if (file->last_index <= known.index)
			continue;
		term = archive_peek_term(&archive, file);
		if (term != 0)
			known = (LogPosition){term, file->last_index};
		failures += term == 0;
	}
	*end = (LogPosition){known.term, listed->last_index};
	return known.index == end->index ||
		   storage_fail(storage, "the file with entry %" PRIu64 " is corrupt or unreadable",
						end->index);
}

static Status
use_given_backup(Archive *archive)
{
	Status status = read_position(archive, archive->file);
	uint64_t cluster_id = *archive->history != '\0' ? read_history_end(archive) : 0;

	if (status == RUSD_OK && cluster_id != 0 && cluster_id != archive->cluster_id)
		return RUSD_END;
	if (status == RUSD_OK && archive->target.wall_ms != 0)
		status = archive_find_time(archive, archive->index);
	if (status == RUSD_OK && archive->index > archive->stop_index)
		return archive_fail(archive, RUSD_INVALID, "",
							"the backup was taken after the target time: use an older one");
	return status;
}

static Status
enter_history(Archive *archive, const char *name)
{
	const Storage *storage = archive->catalog->storage;

	(void) snprintf(archive->history, sizeof(archive->history), "%s", name);
	/* A remote path may contain credentials. */
	(void) snprintf(archive->location, sizeof(archive->location), "%s%s%s",
					storage_is_remote(storage) ? "archive" : storage->path,
					*name != '\0' ? "/" : "", name);
	archive->stop_index = UINT64_MAX;
	return archive_list(archive);
}

static Status
try_history(Archive *archive)
{
	if (archive->file != NULL)
		return use_given_backup(archive);
	if (archive->listed.count == 0)
		return RUSD_END;
	/* Without a target, the replay itself reaches the highest revision. */
	if (archive_has_target(archive) && archive->purpose != PURPOSE_CHANGES)
		(void) read_history_end(archive);
	return choose_backup(archive);
}

/* A manual restore from a flat archive logs the refusal after its replay. */
static Status
check_refusal(Archive *archive)
{
	if (*archive->listed.refusal == '\0' ||
		(*archive->history == '\0' && archive->purpose == PURPOSE_MANUAL))
		return RUSD_OK;
	return archive_doubt(
		archive, archive_fail(archive, RUSD_INVALID, "",
							  "another cluster ran at the same time, and may have later writes: "
							  "to restore this directory without them, remove its file %s; if that "
							  "cluster has its own directory, rusdctl snapshot choose selects it",
							  archive->listed.refusal));
}

/* ---- all histories ---- */

static bool
is_flat(const Catalog *catalog)
{
	return catalog->history_count == 0 ||
		   (catalog->has_files && !storage_is_remote(catalog->storage));
}

static Status
open_flat(Archive *archive)
{
	Status status = enter_history(archive, "");

	if (status == RUSD_OK && archive->catalog->history_count > 0)
		status = archive_doubt(
			archive, archive_fail(archive, RUSD_INVALID, "",
								  NOT_LATEST "the directory also has histories in subdirectories"));
	if (status == RUSD_OK)
		status = check_refusal(archive);
	if (status == RUSD_OK)
		status = try_history(archive);
	if (status == RUSD_OK)
		archive_find_fork(archive);
	return status;
}

static Status
check_rivals(Archive *archive, const CatalogHistory *history)
{
	if (history > archive->catalog->histories && history[-1].sequence == history->sequence)
		return archive_fail(
			archive, RUSD_INVALID, "",
			"this history and %s began at the same time: move the unwanted one away",
			history[-1].name);
	return check_refusal(archive);
}

/* Raises *last_index to the end of a chosen directory for which an earlier one stands in. */
static Status
open_newest_history(Archive *archive, uint64_t *last_index)
{
	const Catalog *catalog = archive->catalog;
	const ArchivedFiles *listed = &archive->listed;
	const CatalogHistory *chosen = NULL;
	Status status = RUSD_END;

	for (uint32_t i = catalog->history_count; i > 0 && status == RUSD_END; i--)
	{
		const CatalogHistory *history = &catalog->histories[i - 1];

		if (chosen != NULL && history->id != chosen->id)
		{
			/* Clients may have seen the rival's revisions [restore-8]. */
			if (archive->purpose == PURPOSE_UNATTENDED &&
				enter_history(archive, history->name) == RUSD_OK)
				(void) read_history_end(archive);
			continue;
		}
		status = enter_history(archive, history->name);
		/*
		 * The operator's choice has settled which history is the latest.  But a target may lie in
		 * entries that a rollback has abandoned.
		 */
		if (status == RUSD_OK && chosen != NULL && archive->is_older_history)
			status = check_refusal(archive);
		else if (status == RUSD_OK && chosen == NULL)
			status = check_rivals(archive, history);
		if (status != RUSD_OK)
			return status;
		if (chosen != NULL)
			archive->listed.refusal[0] = '\0';
		status = RUSD_END;
		if (listed->is_chosen && archived_newest_backup(listed) == NULL)
			*last_index = Max(*last_index, listed->wal_end);
		else if (listed->count > 0)
		{
			status = try_history(archive);
			archive->is_older_history |= status == RUSD_END;
			chosen = NULL;
		}
		if (listed->is_chosen)
			chosen = history;
	}
	return status;
}

/* File names show these faults, so they are reported before the backup is imported. */
static Status
check_reaches_end(Archive *archive, uint64_t last_index)
{
	uint64_t reach = Max(archive->index, archive->listed.wal_end), before, after;
	Status status = find_last_gap(archive, archive->index, &before, &after);

	if (status == RUSD_OK && after != 0)
		return archive_report_gap(archive, before, after);
	if (status != RUSD_OK || reach >= last_index)
		return status;
	return archive_doubt(archive,
						 archive_fail(archive, RUSD_DAMAGED, "",
									  NOT_LATEST "the archive has a later backup or part, "
												 "up to entry %" PRIx64 ", than its WAL reaches",
									  last_index));
}

static Status
report_no_backup(Archive *archive)
{
	if (archive->file != NULL)
		return archive_fail(archive, RUSD_NOT_FOUND, "",
							"no history belongs to the backup's cluster %" PRIx64,
							archive->cluster_id);
	if (archive->highest_revision != 0)
		return archive_fail(archive, RUSD_NOT_FOUND, "",
							"there is no backup that is old enough, or no WAL from it to the "
							"target: the archive ends near revision %" PRId64
							", which a restore without a target reaches",
							archive->highest_revision);
	return archive_fail(archive, RUSD_NOT_FOUND, "", "there is no backup %s",
						archive_has_target(archive) ? "that is old enough" : "of this cluster");
}

static void
warn_of_later_histories(Archive *archive)
{
	const Catalog *catalog = archive->catalog;

	if (archive->is_older_history)
		(void) archive_fail(archive, RUSD_OK, "",
							"the %s lies in this older history: later histories are left out",
							archive->file != NULL ? "backup" : "target");
	/* An automatic restore reports this itself. */
	else if (archive->purpose != PURPOSE_UNATTENDED && !is_flat(catalog) &&
			 catalog_restores(catalog, catalog->histories[catalog->history_count - 1].sequence, "")
				 .has_later_start)
		(void) archive_fail(archive, RUSD_OK, "",
							NOT_LATEST "a cluster was restored later, and has stored no backup");
	else
		return;
	archive->warn(archive->message);
}

Status
archive_open(Archive *archive)
{
	uint64_t last_index = 0;
	Status status =
		is_flat(archive->catalog) ? open_flat(archive) : open_newest_history(archive, &last_index);

	if (status != RUSD_OK)
		return status == RUSD_END ? report_no_backup(archive) : status;
	warn_of_later_histories(archive);
	if (archive->file == NULL)
		archive->file = &archive->backup.bolt;
	if (archive->purpose == PURPOSE_CHANGES)
		archive->target = (RestoreTarget){.revision = 0};
	if (archive_has_target(archive))
		return RUSD_OK;
	return check_reaches_end(archive, Max(last_index, archive->listed.last_index));
}

Status
archive_open_history(Archive *archive, uint64_t history_id)
{
	const Catalog *catalog = archive->catalog;
	CatalogHistory own;
	bool has_own = catalog_find(catalog, history_id, &own);
	Status status = RUSD_OK;

	if (is_flat(catalog))
		return enter_history(archive, "");
	for (uint32_t i = catalog->history_count; i > 0 && status == RUSD_OK; i--)
	{
		if (archive->listed.count == 0 && (!has_own || catalog->histories[i - 1].id == history_id))
			status = enter_history(archive, catalog->histories[i - 1].name);
	}
	archive->is_older_history =
		has_own && catalog->histories[catalog->history_count - 1].id != history_id;
	return status;
}

void
archive_close(Archive *archive)
{
	archive_close_backup(archive);
	free(archive->listed.files);
}
