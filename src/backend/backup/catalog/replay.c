/*
 * replay.c
 *	  Turns the parts after a backup into one verified sequence of entries.
 *
 * Several members archive the same Raft log, so parts may overlap.  Each is compared with the one
 * that reaches furthest so far: by Raft's log matching property, equal terms at their last common
 * index mean equal entries [restore-7].  A faulty part matters only if no other has its entries.
 *
 * src/backend/backup/catalog/replay.c
 */
#include "rusd.h"

#include "archive_int.h"

typedef struct PartReplay
{
	Archive *archive;
	ArchiveApply *apply;
	void *arg;
	PartHeader *furthest;
	uint64_t read_index; /* can be past stop_index */
	bool is_done;
	DeferredFault fault;
	uint64_t fault_index; /* the last one of the faulty part */
	uint64_t write_term;  /* of the first write after stop_index that may precede the time, or 0 */
	uint64_t read_term;   /* of the entry at read_index, or 0 */
	bool is_time_passed;
} PartReplay;

static Status
advise_target(Archive *archive, Status status)
{
	size_t length = strlen(archive->message);

	(void) snprintf(
		archive->message + length, sizeof(archive->message) - length,
		"; the last revision known to be reachable is %" PRId64 ": to give up later writes, %s",
		archive->revision, archive_advise_revision(ADVICE_BUFFER, archive, archive->revision));
	return status;
}

static Status
replay_check_part(const PartReplay *replay, const ArchivedFile *file, const PartHeader *part)
{
	Archive *archive = replay->archive;
	const PartHeader *furthest = replay->furthest;
	char name[STORED_NAME_BYTES], other[PART_NAME_BYTES];
	uint64_t term = archive->term;

	(void) archived_stored_name(file, name);
	if (part->cluster_id != archive->cluster_id)
		return archive_fail(archive, RUSD_DAMAGED, name,
							"file belongs to cluster %" PRIx64 ", the backup to %" PRIx64,
							part->cluster_id, archive->cluster_id);
	if (term != 0 && part->first_index <= archive->index)
		term = term_untagged(part_term_at(part, archive->index));
	if (term != archive->term)
		return archive_fail(archive, RUSD_INVALID, "",
							"the backup and the WAL belong to different histories: entry %" PRIx64
							" has the terms %" PRIu64 " and %" PRIu64
							": to do without that backup, move %s out of the archive",
							archive->index, archive->term, term,
							*archive->backup.name != '\0' ? archive->backup.name : "it");
	if (furthest == NULL || part->first_index > furthest->last_index ||
		!part_conflicts(furthest, part))
		return RUSD_OK;
	part_name(other, furthest->first_index, furthest->last_index);
	return archive_fail(archive, RUSD_INVALID, "",
						"%s and %s belong to different histories, as after --force-new-cluster: "
						"move the files of one history to another directory",
						other, name);
}

static bool
is_at_target_revision(const Archive *archive)
{
	return archive->target.revision != 0 && archive->revision >= archive->target.revision;
}

/*
 * [restore-11]  A leader that archives logs a point within a second of a write.  If the next point
 * is another leader's, the write may be of any time since the previous one.
 */
static Status
replay_entry_after_time(PartReplay *replay, const WalRecordHeader *record)
{
	Archive *archive = replay->archive;
	const EntryPoint *point = point_in(record);
	const EntryTime *time = (const void *) ((const uint8_t *) (record + 1) + sizeof(EntryHeader));

	if (record->kind == ENTRY_TIME && time->wall_ms > archive->target.wall_ms)
		replay->is_time_passed = true;
	if (record_is_write(record) && replay->write_term == 0 && !replay->is_time_passed)
		replay->write_term = record->term;
	replay->is_done = point != NULL;
	if (point != NULL && point->wall_ms <= archive->target.wall_ms)
		return archive_fail(archive, RUSD_IO, "",
							"a part was unreadable during the search for the target time: try "
							"again");
	if (point == NULL || replay->write_term == 0 || replay->write_term == record->term ||
		archive->target.wall_ms <= archive->stop_ms + LAST_SECOND_MS)
		return RUSD_OK;
	archive->question = ASKS_TARGET;
	return archive_fail(archive, RUSD_INVALID, "",
						"the target time is ambiguous, because the writes next to it have no "
						"recorded times, so it is at a revision from %" PRId64 " to %" PRId64
						": to give up those writes, %s; to keep them all, %s",
						archive->revision, point->revision,
						archive_advise_revision(ADVICE_BUFFER, archive, archive->revision),
						archive_advise_revision(ADVICE_BUFFER, archive, point->revision));
}

/* Only a later point proves that the archive has all writes up to a target time [restore-11]. */
static Status
replay_entry(PartReplay *replay, const WalRecordHeader *record)
{
	Archive *archive = replay->archive;
	const EntryPoint *point = point_in(record);
	Status status;

	/* An election has one tag, so this shows a fork between parts that do not overlap. */
	if (record->term != replay->read_term && term_is_tagged(record->term) &&
		term_is_tagged(replay->read_term) &&
		term_untagged(record->term) <= term_untagged(replay->read_term))
		return archive_fail(archive, RUSD_INVALID, "",
							"the entries %" PRIx64 " and %" PRIx64
							" belong to different histories, as after a rollback of all volumes",
							replay->read_index, record->index);
	replay->read_index = record->index;
	replay->read_term = record->term;
	if (record->index > archive->stop_index)
		return replay_entry_after_time(replay, record);
	archive->message[0] = '\0';
	status = replay->apply(replay->arg, record);
	archive->reached_index = record->index;
	if (point != NULL)
		archive->reached_ms = point->wall_ms;
	replay->is_done = is_at_target_revision(archive);
	return status;
}

static Status
replay_part(PartReplay *replay, PartCursor *cursor)
{
	PartHeader *part;
	Status status;

	if (replay->furthest != NULL && replay->furthest->last_index < cursor->part->first_index)
	{
		free(replay->furthest);
		replay->furthest = NULL;
	}
	status = part_cursor_read(cursor, true, &part);
	if (status != RUSD_OK)
	{
		if (cursor->part->last_index > replay->fault_index)
			fault_defer(&replay->fault, replay->archive, status);
		replay->fault_index = Max(replay->fault_index, cursor->part->last_index);
		return RUSD_OK;
	}
	status = replay_check_part(replay, cursor->part, part);
	for (const WalRecordHeader *record = part_first(part);
		 record != NULL && status == RUSD_OK && !replay->is_done; record = part_next(part, record))
		if (record->index > replay->read_index)
			status = replay_entry(replay, record);
	if (replay->furthest != NULL && replay->furthest->last_index >= part->last_index)
		free(part);
	else
	{
		free(replay->furthest);
		replay->furthest = part;
	}
	return status;
}

Status
archive_replay(Archive *archive, ArchiveApply *apply, void *arg)
{
	PartReplay replay = {.archive = archive,
						 .apply = apply,
						 .arg = arg,
						 .read_index = archive->reached_index,
						 .is_done = is_at_target_revision(archive)};
	PartCursor cursor = {.archive = archive, .from_index = archive->reached_index};
	uint64_t next_index = 0;
	Status status = archive->backup.status;

	/* After the target, the remaining parts with replayed entries are still compared. */
	while (status == RUSD_OK && next_index == 0 && (status = part_cursor_next(&cursor)) == RUSD_OK)
	{
		if (cursor.part->first_index > replay.read_index + (replay.is_done ? 0 : 1))
			next_index = cursor.part->first_index;
		else
			status = replay_part(&replay, &cursor);
	}
	part_cursor_close(&cursor);
	free(replay.furthest);
	if (status != RUSD_OK && status != RUSD_END)
		return status;
	if (replay.is_done)
		return RUSD_OK;
	if (replay.fault_index > replay.read_index)
	{
		status = fault_raise(&replay.fault, archive);
		/* A list of changes continues at a later backup. */
		return status == RUSD_DAMAGED && archive->purpose != PURPOSE_CHANGES
				   ? advise_target(archive, status)
				   : status;
	}
	if (replay.read_index < archive->listed.wal_end)
		return advise_target(
			archive, archive_fail(archive, RUSD_NOT_FOUND, "",
								  "the WAL part with entries %" PRIx64 " to %" PRIx64 " is missing",
								  replay.read_index + 1,
								  next_index != 0 ? next_index - 1 : archive->listed.wal_end));
	if (*archive->doubt == '\0')
		return archive_has_target(archive) ? RUSD_END : RUSD_OK;
	/* [restore-7]  Only the replay knows the revision with which an operator can accept the loss. */
	return advise_target(archive,
						 archive_fail(archive, RUSD_INVALID, "", NOT_LATEST "%s", archive->doubt));
}

/* Below level 21, --archive-command can mix two histories that diverge before the backup. */
bool
archive_has_fork(Archive *archive)
{
	const ArchivedFiles *listed = &archive->listed;
	const ArchivedFile *furthest = NULL;
	bool has_fork = false;

	for (uint32_t i = 0; i < listed->count && listed->files[i].first_index <= archive->index; i++)
	{
		const ArchivedFile *file = &listed->files[i];
		PartHeader *one = NULL, *other = NULL;

		if (file->is_backup)
			continue;
		if (furthest != NULL && file->first_index <= furthest->last_index &&
			archive_read_part(archive, furthest, true, &one) == RUSD_OK &&
			archive_read_part(archive, file, true, &other) == RUSD_OK && part_conflicts(one, other))
			has_fork = true;
		free(one);
		free(other);
		if (furthest == NULL || file->last_index > furthest->last_index)
			furthest = file;
	}
	return has_fork;
}
