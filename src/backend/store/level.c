/*
 * level.c
 *	  The level of the cluster: which kinds of entries all members know.  A record of the system tree.
 *
 * A store without the record has level 1.  The level also stands beside the root, where raft, the links
 * and estimates read it.
 *
 * src/backend/store/level.c
 */
#include "rusd.h"

#include "store_int.h"
#include "utils/log.h"

#define RECORD "level"

typedef struct LevelRecord
{
	uint32_t level;
	uint32_t reserved;
	int64_t turned; /* Store.turned */
} LevelRecord;

/* Below LEVEL_LINKED the record has only the level. */
static size_t
record_length(uint32_t level)
{
	return level < LEVEL_LINKED ? sizeof(uint32_t) : sizeof(LevelRecord);
}

static void
choose_layout(Store *store)
{
	store->keys.halves = store->revisions.halves = store->system.halves =
		store->level >= LEVEL_HALVES;
	store->keys.packs = store->revisions.packs = store->level >= LEVEL_PACKED;
}

Status
apply_level(Store *store, const EntryBody *body, ApplyResult *result)
{
	EntryLevel entry;
	LevelRecord record;

	(void) result;
	memcpy(&entry, body->data, sizeof(entry));
	/*
	 * The level is never lowered, because the store may already have data that members with a lower
	 * level cannot read.
	 */
	if (entry.level <= store->level)
		return RUSD_OK;
	store->level = entry.level;
	choose_layout(store);
	if (store->turned == 0 && entry.level >= LEVEL_LINKED)
	{
		store->turned = store->state.revision;
		if (store->turned > Max(store->state.compaction_done, 1) && !store_repeats(store))
			log_info("storage format migration started: only a compaction at or above this "
					 "revision frees space",
					 LOG_UNSIGNED("revision", (uint64_t) store->turned));
		/* Reads and estimates for the next entry need it.  Other levels are told with the next root. */
		atomic_store_explicit(&store->shm->root->level, store->level, memory_order_release);
	}
	record = (LevelRecord){.level = store->level, .turned = store->turned};
	return system_put(store, RECORD, (Bytes){0},
					  (Bytes){(const uint8_t *) &record, record_length(store->level)});
}

static Status
level_read_record(const Snapshot *snapshot, LevelRecord *record)
{
	TreeHint hint = {0};
	TreeCell cell;
	Status status = system_find(snapshot, RECORD, (Bytes){0}, &cell);

	*record = (LevelRecord){.level = 1};
	if (status != RUSD_OK)
		return status == RUSD_NOT_FOUND ? RUSD_OK : status;
	return tree_read_value(snapshot->access, &cell, 0, record,
						   Min(cell.value_length, sizeof(*record)), &hint);
}

Status
level_links(const Snapshot *snapshot, bool *links)
{
	LevelRecord record;
	Status status = level_read_record(snapshot, &record);

	*links = record.level >= LEVEL_LINKED;
	return status;
}

Status
level_load(Store *store)
{
	Snapshot snapshot;
	LevelRecord record;
	Status status;

	store_building(store, &snapshot);
	status = level_read_record(&snapshot, &record);
	store->level = record.level;
	store->turned = record.turned;
	choose_layout(store);
	/*
	 * A program that does not know LEVEL_LINKED may have applied the entry, and written more versions that
	 * are not linked.
	 */
	if (store->level >= LEVEL_LINKED && store->turned == 0)
		store->turned = store->state.revision;
	return status;
}

uint32_t
store_level(const Store *store)
{
	return store->level;
}
