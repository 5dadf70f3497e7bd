/*
 * times.c
 *	  Records when the store had which revision, by the leader's clock: the table "time" of the system tree.
 *
 * The key of a record is the revision, its value the time in milliseconds since 1970.  If the clock
 * is set back, only these times are wrong.  Whoever writes a record also removes some that nobody
 * needs after a compaction: at most REMOVED_AT_ONCE, so that no entry has much to do.
 *
 * The applier writes them, and anyone with a snapshot may look for one.
 *
 * src/backend/store/times.c
 */
#include "rusd.h"

#include "store_int.h"

#define TABLE "time"
#define REMOVED_AT_ONCE 16

static int64_t
revision_of(const RecordWalk *walk)
{
	char digits[RECORD_ID_BYTES] = "";

	memcpy(digits, walk->key.data, Min(walk->key.length, sizeof(digits) - 1));
	return (int64_t) strtoull(digits, NULL, 16);
}

/* Finds the first record whose revision is not below `revision`. */
static Status
first_time(const Snapshot *snapshot, int64_t revision, StoreTime *time)
{
	char digits[RECORD_ID_BYTES];
	RecordWalk walk;
	Status status = system_first(&walk, snapshot, TABLE, record_id(digits, (uint64_t) revision));

	if (status != RUSD_OK)
		return status;
	if (walk.cursor.cell.value_inline.length < sizeof(time->wall_ms))
		return RUSD_DAMAGED;
	memcpy(&time->wall_ms, inline_value(&walk.cursor.cell).data, sizeof(time->wall_ms));
	time->revision = revision_of(&walk);
	return RUSD_OK;
}

/* A later revision has a later time, so this is a binary search. */
Status
store_find_time(const Snapshot *snapshot, uint64_t wall_ms, StoreTime *found)
{
	int64_t low = 0;
	int64_t high = snapshot->root.revision + 1;
	Status status = first_time(snapshot, 0, found);

	while (status == RUSD_OK && high - low > 1)
	{
		int64_t middle = low + (high - low) / 2;
		StoreTime time;

		status = first_time(snapshot, middle, &time);
		if (status == RUSD_OK && time.wall_ms <= wall_ms)
		{
			*found = time;
			low = time.revision;
			continue;
		}
		high = middle;
		status = status == RUSD_END ? RUSD_OK : status;
	}
	return status == RUSD_END ? RUSD_NOT_FOUND : status;
}

int64_t
store_old_revision(const Store *store, uint64_t now_ms, uint64_t age_ms)
{
	Snapshot snapshot;
	StoreTime newest;
	StoreTime found;
	uint64_t then;

	store_building(store, &snapshot);
	if (store_find_time(&snapshot, UINT64_MAX, &newest) != RUSD_OK)
		return 0;
	/* This clock may be ahead of the one that has written the records. */
	now_ms = Min(now_ms, newest.wall_ms);
	then = now_ms - Min(now_ms, age_ms);
	return store_find_time(&snapshot, then, &found) == RUSD_OK && found.wall_ms <= then
			   ? found.revision
			   : 0;
}

/*
 * Sets *revision to the revision of the oldest record, or to 0 if this record is still needed.  The
 * record is needed until a compaction has reached the revision of the next record.
 */
static Status
find_outdated(Store *store, int64_t *revision)
{
	Snapshot snapshot;
	RecordWalk walk;
	int64_t oldest;
	Status status;

	*revision = 0;
	store_building(store, &snapshot);
	status = system_first(&walk, &snapshot, TABLE, (Bytes){0});
	if (status == RUSD_OK)
	{
		oldest = revision_of(&walk);
		status = system_next(&walk);
		if (status == RUSD_OK && revision_of(&walk) <= store->state.compacted)
			*revision = oldest;
	}
	return status == RUSD_END ? RUSD_OK : status;
}

static Status
forget_outdated(Store *store)
{
	for (int i = 0; i < REMOVED_AT_ONCE; i++)
	{
		char digits[RECORD_ID_BYTES];
		int64_t revision;
		Status status = find_outdated(store, &revision);

		if (status != RUSD_OK || revision == 0)
			return status;
		status = system_remove(store, TABLE, record_id(digits, (uint64_t) revision));
		if (status != RUSD_OK)
			return status;
	}
	return RUSD_OK;
}

Status
apply_time(Store *store, const EntryBody *body, ApplyResult *result)
{
	char digits[RECORD_ID_BYTES];
	Status status;

	(void) result;
	status = system_put(store, TABLE, record_id(digits, (uint64_t) store->state.revision),
						(Bytes){body->data, sizeof(EntryTime)});
	return status == RUSD_OK ? forget_outdated(store) : status;
}
