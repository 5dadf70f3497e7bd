/*
 * inherit.c
 *	  Tracks through a replay whether the archived cluster was a standby, or had a witness.
 *
 * src/backend/backup/restore/inherit.c
 */
#include "rusd.h"

#include "base/format/follow.h"
#include "base/port/clock.h"
#include "base/utils/advice.h"
#include "replication/raft/raft.h"
#include "restore_int.h"
#include "storage/store/restored.h"

/* [restore-15] */
Status
inherit_from_backup(Restore *restore)
{
	const char *meta = schema_bucket_names[SCHEMA_META];
	uint64_t bumped = backup_meta_number(restore->plan->file, SCHEMA_META_STANDBY_BUMP, 0);
	Bytes value;
	Status status = bolt_find(restore->plan->file, meta, SCHEMA_META_WITNESS, &value);

	if (status == RUSD_OK && !schema_take_number(value, &restore->witness_id))
		return restore_fail(restore, RUSD_DAMAGED, "the witness ID is not a number");
	if (status == RUSD_OK || status == RUSD_NOT_FOUND)
		status = bolt_find(restore->plan->file, meta, SCHEMA_META_STANDBY, &value);
	if (status == RUSD_OK)
		status = store_import_standby(restore->store, value);
	if (bumped > INT64_MAX / 2)
		return restore_fail(restore, RUSD_DAMAGED, "the standby's revision bump is too large");
	if (status == RUSD_OK && bumped != 0)
		status = store_import_standby_bump(restore->store, (int64_t) bumped);
	return status == RUSD_NOT_FOUND ? RUSD_OK : status;
}

Status
inherit_authentication(Restore *restore)
{
	const char *meta = schema_bucket_names[SCHEMA_META];
	Bytes value;
	Status status = bolt_find(restore->plan->file, meta, SCHEMA_META_STANDBY, &value);

	if (status == RUSD_OK)
		return store_import_standby_auth(restore->store, value);
	return status == RUSD_NOT_FOUND ? RUSD_OK : status;
}

void
inherit_from_entry(Restore *restore, const WalRecordHeader *record, Status verdict)
{
	const uint8_t *payload = (const uint8_t *) (record + 1);
	const void *body = payload + sizeof(EntryHeader);

	if (record->kind == ENTRY_FOLLOW)
	{
		restore->was_promoted |= ((const EntryFollow *) body)->action == FOLLOW_END;
		if (verdict == RUSD_NOT_FOLLOWING)
			restore->refused_copy_at = store_root(restore->store)->revision;
	}
	else if (record->kind == ENTRY_MEMBER)
	{
		RaftChange change = raft_change_of_entry(record->index, payload);

		if (change.kind == CHANGE_ADD_WITNESS)
			restore->witness_id = change.member_id;
		else if (change.kind == CHANGE_REMOVE && change.member_id == restore->witness_id)
			restore->witness_id = 0;
	}
}

Status
inherit_finish(Restore *restore, Status replayed)
{
	RestoredRecord *record = restore->plan->automatic;

	if (record == NULL || (replayed != RUSD_OK && replayed != RUSD_DAMAGED))
		return replayed;
	record->revision = store_root(restore->store)->revision;
	/* Older versions do not mark a standby's backup, so only the WAL after it shows what it was. */
	if (restore->refused_copy_at == record->revision && !restore->was_promoted)
		return restore_fail(restore, RUSD_INVALID,
							"it is a standby's, whose backup lacks the replication state (use an "
							"empty archive and run rusdctl follow again; if the source is lost, "
							"run `%s` with the newest backup file)",
							advice_restore(ADVICE_BUFFER, "SNAPSHOT"));
	if (replayed != RUSD_OK)
		return replayed;
	record->restored_ms = Max(clock_os.wall_ns(&clock_os) / 1000000, 1);
	if (restore->plan->archive->reached_ms != 0)
		record->reached_ms = restore->plan->archive->reached_ms;
	record->witness_id = restore->witness_id;
	return store_import_restored(restore->store, record);
}
