/*
 * leasetables.c
 *	  Finds the keys that are attached to a lease, and those in an interval that are attached to any.
 *
 * For any process with a snapshot.  leasekeys.c describes and writes the tables.
 *
 * src/backend/store/leasetables.c
 */
#include "rusd.h"

#include "store/lease.h"
#include "store_int.h"

void
lease_name_table(char *name, int64_t lease)
{
	(void) snprintf(name, LEASE_TABLE_BYTES, LEASE_TABLES "/%016" PRIx64, (uint64_t) lease);
}

static Status
measure_key(LeaseKeys *keys, Status status)
{
	if (status == RUSD_OK)
		keys->key_length = keys->walk.cursor.cell.key_length - strlen(keys->table) - 1;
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
	const TreeCursor *cursor = &keys->walk.cursor;
	TreeHint hint = {0};

	return tree_read_key(cursor->access, &cursor->cell, strlen(keys->table) + 1, buffer,
						 keys->key_length, &hint);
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
lease_count_edges(const Snapshot *snapshot, Bytes from, Bytes end, uint64_t *edges)
{
	uint64_t before = 0;
	uint64_t count;
	int64_t id = 0;
	Status status;

	*edges = 0;
	while ((status = lease_count_next(snapshot, from, end, &id, &count)) == RUSD_OK)
	{
		if (count != LEASE_ALL_KEYS || before != LEASE_ALL_KEYS)
			*edges += Min(count, 2);
		before = count;
	}
	return status == RUSD_END ? RUSD_OK : status;
}
