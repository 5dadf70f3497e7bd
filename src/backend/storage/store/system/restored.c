/*
 * restored.c
 *	  The record of an automatic restore.  Members that join get it with their Raft snapshot.
 *
 * src/backend/storage/store/system/restored.c
 */
#include "rusd.h"

#include "storage/store/restored.h"
#include "storage/store/system.h"

#define RESTORED_RECORD_NAME "restored"

Status
store_import_restored(Store *store, const RestoredRecord *record)
{
	return system_put(store, RESTORED_RECORD_NAME, (Bytes){0},
					  (Bytes){(const uint8_t *) record, sizeof(*record)});
}

Status
store_read_restored(const Snapshot *snapshot, RestoredRecord *record)
{
	TreeHint hint = {0};
	TreeCell cell;
	Status status = system_find(snapshot, RESTORED_RECORD_NAME, (Bytes){0}, &cell);

	if (status == RUSD_OK && cell.value_length < sizeof(*record))
		status = RUSD_DAMAGED;
	if (status == RUSD_OK)
		status = tree_read_value(snapshot->access, &cell, 0, record, sizeof(*record), &hint);
	if (status != RUSD_OK)
		memset(record, 0, sizeof(*record));
	record->source[sizeof(record->source) - 1] = '\0';
	return status == RUSD_NOT_FOUND ? RUSD_OK : status;
}

Status
store_find_witness(const Snapshot *snapshot, uint64_t *id, bool *is_missing)
{
	RestoredRecord record;
	StoreMember member;
	uint32_t voters = 0;
	Status status;

	*id = 0;
	*is_missing = false;
	for (uint64_t after = 0; (status = store_next_member(snapshot, after, &member)) == RUSD_OK;)
	{
		after = member.id;
		voters += !member.is_learner;
		if (member.is_witness)
			*id = member.id;
		store_member_free(&member);
	}
	if (status != RUSD_END)
		return status;
	if (*id != 0 || voters > 2)
		return RUSD_OK;
	/* The first backup after a restore may be taken while the seed is alone. */
	status = store_read_restored(snapshot, &record);
	*id = record.witness_id;
	*is_missing = *id != 0 && voters == 2;
	return status;
}
