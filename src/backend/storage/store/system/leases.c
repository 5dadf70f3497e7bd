/*
 * leases.c
 *	  The records of leases, and lookups in their tables of attached keys.
 *
 * src/backend/storage/store/system/leases.c
 */
#include "rusd.h"

#include "../store_int.h"
#include "storage/store/lease.h"

/* ==== lease records ==== */

/*
 * Leases as records of the system tree: the table "lease", by id.
 *
 * A record also tells which entry last attached a key, for which user, and which entry last did so
 * for any other user.  So for each user, lease_hands() can find out when somebody else last
 * attached a key.
 */

#define TABLE "lease"

typedef struct LeaseRecord
{
	int64_t ttl;
	int64_t remaining;
	uint64_t granted_at;
	/*
	 * The next three fields are only written if a key was attached while authentication was on.
	 * Older versions of rusd can read a record without them.
	 */
	uint64_t attached_at;
	uint64_t attached_by;
	uint64_t others_at;
} LeaseRecord;

#define SHORT_BYTES offsetof(LeaseRecord, attached_at)

StaticAssert(SHORT_BYTES == 24 && sizeof(LeaseRecord) == 48, "disk format");

/* Fills *lease from its record, except for the id, which is the key of the record. */
static Status
leaserecord_read_record(PageAccess *access, const TreeCell *cell, LeaseState *lease)
{
	LeaseRecord record = {.ttl = 0};
	TreeHint hint = {0};
	Status status;

	if (cell->value_length != SHORT_BYTES && cell->value_length != sizeof(record))
		return RUSD_DAMAGED;
	status = tree_read_value(access, cell, 0, &record, cell->value_length, &hint);
	*lease = (LeaseState){.ttl = record.ttl,
						  .remaining = record.remaining,
						  .granted_at = record.granted_at,
						  .attached_at = record.attached_at,
						  .attached_by = record.attached_by,
						  .others_at = record.others_at};
	return status;
}

/* ---- functions for every process that has a snapshot ---- */

uint32_t
lease_hands_now(const LeaseState *lease, uint32_t user)
{
	uint64_t index = lease->attached_by == user ? lease->others_at : lease->attached_at;

	return index == 0 ? 0 : auth_mark(index);
}

Status
lease_hands(const Snapshot *snapshot, int64_t lease, uint32_t user, uint32_t *hands)
{
	char digits[RECORD_ID_BYTES];
	LeaseState state;
	TreeCell cell;
	Status status = system_find(snapshot, TABLE, record_id(digits, (uint64_t) lease), &cell);

	*hands = 0;
	if (status != RUSD_OK)
		return status == RUSD_NOT_FOUND ? RUSD_OK : status;
	status = leaserecord_read_record(snapshot->access, &cell, &state);
	if (status == RUSD_OK)
		*hands = lease_hands_now(&state, user);
	return status;
}

/* ---- functions for the applier ---- */

void
lease_note_hand(const Store *store, LeaseState *lease)
{
	if (lease->attached_by != store->user)
		lease->others_at = lease->attached_at;
	lease->attached_at = store->index;
	lease->attached_by = store->user;
}

Status
lease_put_record(Store *store, const LeaseState *lease)
{
	LeaseRecord record = {.ttl = lease->ttl,
						  .remaining = lease->remaining,
						  .granted_at = lease->granted_at,
						  .attached_at = lease->attached_at,
						  .attached_by = lease->attached_by,
						  .others_at = lease->others_at};
	size_t length = lease->attached_at == 0 ? SHORT_BYTES : sizeof(record);
	char digits[RECORD_ID_BYTES];

	return system_put(store, TABLE, record_id(digits, (uint64_t) lease->id),
					  (Bytes){(const uint8_t *) &record, length});
}

Status
lease_remove_record(Store *store, int64_t id)
{
	char digits[RECORD_ID_BYTES];

	return system_remove(store, TABLE, record_id(digits, (uint64_t) id));
}

Status
lease_first_record(RecordWalk *walk, const Snapshot *snapshot)
{
	return system_first(walk, snapshot, TABLE, (Bytes){0});
}

Status
lease_read_record(const RecordWalk *walk, LeaseState *lease)
{
	char digits[RECORD_ID_BYTES] = "";
	Status status;

	if (walk->key.length != sizeof(digits) - 1)
		return RUSD_DAMAGED;
	memcpy(digits, walk->key.data, walk->key.length);
	status = leaserecord_read_record(walk->cursor.access, &walk->cursor.cell, lease);
	lease->id = (int64_t) strtoull(digits, NULL, 16);
	return status;
}

/* ==== attached keys ==== */

/*
 * Finds the keys that are attached to a lease, and those in an interval that are attached to any.
 *
 * For any process with a snapshot.  leasekeys.c describes and writes the tables.
 */

void
lease_name_table(char *name, int64_t lease)
{
	(void) snprintf(name, LEASE_TABLE_BYTES, LEASE_TABLES "/%016" PRIx64, (uint64_t) lease);
}

static Status
measure_key(LeaseKeys *keys, Status status)
{
	if (status == RUSD_OK)
		keys->key_length = system_key_length(&keys->walk);
	return status;
}

Status
lease_keys_from(LeaseKeys *keys, const Snapshot *snapshot, int64_t lease, Bytes from)
{
	lease_name_table(keys->table, lease);
	return measure_key(keys, system_first(&keys->walk, snapshot, keys->table, from));
}

Status
lease_keys_first(LeaseKeys *keys, const Snapshot *snapshot, int64_t lease)
{
	return lease_keys_from(keys, snapshot, lease, (Bytes){0});
}

Status
lease_keys_nth(LeaseKeys *keys, const Snapshot *snapshot, int64_t lease, uint64_t before)
{
	/* A search takes less time than a count. */
	if (before == 0)
		return lease_keys_first(keys, snapshot, lease);
	lease_name_table(keys->table, lease);
	return measure_key(keys, system_nth(&keys->walk, snapshot, keys->table, before));
}

Status
lease_keys_next(LeaseKeys *keys)
{
	return measure_key(keys, system_next(&keys->walk));
}

Status
lease_keys_read(const LeaseKeys *keys, uint8_t *buffer)
{
	return system_key_read(&keys->walk, buffer);
}

/* The id with "0" behind it comes after the same with a slash. */
Bytes
lease_behind_table(char digits[RECORD_ID_BYTES], int64_t id)
{
	Bytes name = record_id(digits, (uint64_t) id);

	digits[name.length++] = '0';
	return name;
}

/* Has the table, which begins with this key, no others than those in [from, end)? */
static Status
lies_between(const Snapshot *snapshot, const char *table, Bytes first, Bytes from, Bytes end,
			 bool *result)
{
	RecordWalk behind;
	Status status;

	*result = compare_bytes(first, from) >= 0;
	if (!*result || end.length == 0)
		return RUSD_OK;
	status = system_first(&behind, snapshot, table, end);
	*result = status == RUSD_END;
	return status == RUSD_END ? RUSD_OK : status;
}

Status
lease_count_next(const Snapshot *snapshot, Bytes from, Bytes end, int64_t *id, uint64_t *count)
{
	char table[LEASE_TABLE_BYTES];
	char digits[RECORD_ID_BYTES];
	RecordWalk walk;
	Bytes first;
	bool all;
	Status status = system_first(&walk, snapshot, LEASE_TABLES, lease_behind_table(digits, *id));

	if (status != RUSD_OK)
		return status;
	if (walk.key.length < RECORD_ID_BYTES)
		return RUSD_DAMAGED;
	memcpy(digits, walk.key.data, RECORD_ID_BYTES - 1);
	digits[RECORD_ID_BYTES - 1] = 0;
	*id = (int64_t) strtoull(digits, NULL, 16);
	lease_name_table(table, *id);
	/* Of a long key this is only the beginning.  At worst the keys are then counted. */
	first = (Bytes){walk.key.data + RECORD_ID_BYTES, walk.key.length - RECORD_ID_BYTES};
	/* A count would read most of the pages at both ends of the table, and take three times as long. */
	status = lies_between(snapshot, table, first, from, end, &all);
	*count = LEASE_ALL_KEYS;
	return status != RUSD_OK || all ? status : system_count(snapshot, table, from, end, count);
}

Status
lease_count_edges(const Snapshot *snapshot, Bytes from, Bytes end, uint64_t work_end,
				  LeaseEdges *found)
{
	uint64_t count;
	Status status;

	while ((status = lease_count_next(snapshot, from, end, &found->id, &count)) == RUSD_OK)
	{
		if (count != LEASE_ALL_KEYS || found->before != LEASE_ALL_KEYS)
			found->edges += Min(count, 2);
		found->before = count;
		if (snapshot->access->work >= work_end)
			return RUSD_AGAIN;
	}
	return status == RUSD_END ? RUSD_OK : status;
}
