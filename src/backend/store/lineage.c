/*
 * lineage.c
 *	  The origin and history id of the store (startup/identity.h).
 *
 * They are a record of the system tree, so checkpoints and Raft snapshots carry them, and only a
 * committed entry can change them.  Backups do not contain the record.
 *
 * src/backend/store/lineage.c
 */
#include "rusd.h"

#include "store_int.h"

#define RECORD "history"

static Status
lineage_save(Store *store)
{
	shm_history_write(store->shm, &store->lineage);
	return system_put(store, RECORD, (Bytes){0},
					  (Bytes){(const uint8_t *) &store->lineage, sizeof(store->lineage)});
}

Status
apply_history(Store *store, const EntryBody *body, ApplyResult *result)
{
	RootHistory *lineage = &store->lineage;
	EntryHistory entry;

	(void) result;
	memcpy(&entry, body->data, sizeof(entry));
	/* Successive leaders may each propose an id.  The first committed one counts. */
	if (entry.action == HISTORY_START && lineage->id != 0)
		return RUSD_OK;
	if (entry.action == HISTORY_RESTORE)
		*lineage = (RootHistory){.origin = entry.value};
	else
		*lineage =
			(RootHistory){.origin = lineage->origin, .id = entry.value, .parent = lineage->id};
	return lineage_save(store);
}

/* This needs no level, because older versions ignore the record. */
Status
lineage_set_provisional(Store *store, uint64_t id)
{
	if (id == 0 || store->lineage.id != 0)
		return RUSD_OK;
	store->lineage.provisional = id;
	return lineage_save(store);
}

Status
lineage_load(Store *store)
{
	Snapshot snapshot;
	TreeHint hint = {0};
	TreeCell cell;
	Status status;

	store_building(store, &snapshot);
	status = system_find(&snapshot, RECORD, (Bytes){0}, &cell);
	if (status != RUSD_OK)
		return status == RUSD_NOT_FOUND ? RUSD_OK : status;
	if (cell.value_length != sizeof(store->lineage))
		return RUSD_DAMAGED;
	return tree_read_value(snapshot.access, &cell, 0, &store->lineage, sizeof(store->lineage),
						   &hint);
}
