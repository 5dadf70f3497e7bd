/*
 * leasekeys.c
 *	  Records which keys are attached to which lease.
 *
 * Each lease has a table of its own in the system tree.  Its keys are the attached keys; its
 * records are empty.  The applier also counts the keys and their bytes in the table of leases
 * (ipc/leases.h).  The newest version of a key names its lease too, and the same entry changes
 * both.
 *
 * If many keys are deleted as a whole, or their lease ends, their records are cut out of the tables.
 * To cut out a whole table, its records need not be read.
 *
 * src/backend/storage/store/write/leasekeys.c
 */
#include "rusd.h"

#include "../store_int.h"
#include "base/ipc/leases.h"
#include "storage/store/lease.h"

/* To cut a piece out of a table takes as long as to remove so many records. */
#define DETACHED_SINGLY 16

Status
lease_tell(Store *store, const LeaseState *lease)
{
	Snapshot snapshot;
	Depths depths;
	Status status;

	store_building(store, &snapshot);
	status = estimate_depths(&snapshot, &depths);
	if (status != RUSD_OK)
		return status;
	atomic_store_explicit(&store->shm->leases->depth,
						  Max(depths.keys, Max(depths.revisions, depths.system)),
						  memory_order_relaxed);
	leases_put(store->shm, lease);
	return RUSD_OK;
}

Status
lease_attach(Store *store, int64_t id, Bytes key)
{
	char table[LEASE_TABLE_BYTES];
	LeaseState lease;
	uint32_t place;
	Status status;

	if (id == 0)
		return RUSD_OK;
	/* The lease exists: store_check_put() has found it, or the key was attached to it before. */
	Check(leases_find(store->shm, id, &place, &lease) == RUSD_OK);
	lease_name_table(table, id);
	status = system_put(store, table, key, (Bytes){0});
	if (status == RUSD_OK && unlikely(store->auth.enabled))
	{
		lease_note_hand(store, &lease);
		status = lease_put_record(store, &lease);
	}
	if (status != RUSD_OK)
		return status;
	lease.keys++;
	lease.key_bytes += key.length;
	lease.longest_key = Max(lease.longest_key, key.length);
	return lease_tell(store, &lease);
}

Status
lease_detach(Store *store, int64_t id, Bytes key)
{
	char table[LEASE_TABLE_BYTES];
	LeaseState lease;
	uint32_t place;
	Status status;

	if (id == 0)
		return RUSD_OK;
	lease_name_table(table, id);
	status = system_remove(store, table, key);
	/* A lease that is being revoked is not found any more, and has no counters to update. */
	if (status != RUSD_OK || leases_find(store->shm, id, &place, &lease) != RUSD_OK)
		return status;
	lease.keys--;
	lease.key_bytes -= key.length;
	return lease_tell(store, &lease);
}

Status
lease_copy_key(const LeaseKeys *keys, Scratch *scratch, Bytes *key)
{
	Status status = scratch_reserve(scratch, keys->key_length + 1);

	if (status != RUSD_OK)
		return status;
	scratch->data[keys->key_length] = 0;
	*key = (Bytes){scratch->data, keys->key_length};
	return lease_keys_read(keys, scratch->data);
}

static Status
detach_singly(Store *store, int64_t id, Bytes from, uint64_t count)
{
	Status status = RUSD_OK;

	for (; count > 0 && status == RUSD_OK; count--)
	{
		Snapshot snapshot;
		LeaseKeys keys;
		Bytes key;

		store_building(store, &snapshot);
		status = lease_keys_from(&keys, &snapshot, id, from);
		if (status == RUSD_OK)
			status = lease_copy_key(&keys, &store->key, &key);
		if (status == RUSD_OK)
			status = lease_detach(store, id, key);
	}
	return status;
}

/* ---- the keys of a lease that ends ---- */

Status
lease_span(Store *store, int64_t id, uint64_t before, uint64_t count, Bytes *from, Bytes *end)
{
	Snapshot snapshot;
	LeaseKeys keys;
	Status status;

	Assert(count > 0);
	store_building(store, &snapshot);
	status = lease_keys_nth(&keys, &snapshot, id, before);
	if (status == RUSD_OK)
		status = lease_copy_key(&keys, &store->key, from);
	if (status == RUSD_OK)
		status = lease_keys_nth(&keys, &snapshot, id, before + count - 1);
	if (status == RUSD_OK)
		status = lease_copy_key(&keys, &store->value, end);
	if (status == RUSD_OK)
		end->length++; /* the zero byte makes the next possible key */
	return status;
}

Status
lease_forget_keys(Store *store, const LeaseState *lease)
{
	char table[LEASE_TABLE_BYTES];

	if (store->level < LEVEL_CLEARED || lease->keys < Min(DETACHED_SINGLY, clear_keys_min))
		return detach_singly(store, lease->id, (Bytes){0}, lease->keys);
	lease_name_table(table, lease->id);
	return system_remove_between(store, table, (Bytes){0}, (Bytes){0}, lease->longest_key);
}

/* ---- keys of all leases in an interval ---- */

/*
 * Leases that lose all their keys, and whose tables follow each other.  Their records are removed together.  That
 * is the rule for the events of Kubernetes, which has a lease for each thousand of them.
 */
typedef struct Emptied
{
	int64_t first; /* 0: there is none */
	int64_t last;
	uint64_t longest_key;
} Emptied;

static Status
remove_emptied(Store *store, Emptied *emptied)
{
	char from[RECORD_ID_BYTES];
	char end[RECORD_ID_BYTES];
	Emptied all = *emptied;

	*emptied = (Emptied){.first = 0};
	if (all.first == 0)
		return RUSD_OK;
	return system_remove_between(store, LEASE_TABLES, record_id(from, (uint64_t) all.first),
								 lease_behind_table(end, all.last),
								 RECORD_ID_BYTES + all.longest_key);
}

static void
detach_all(Store *store, LeaseState *lease, Emptied *emptied)
{
	if (emptied->first == 0)
		emptied->first = lease->id;
	emptied->last = lease->id;
	emptied->longest_key = Max(emptied->longest_key, lease->longest_key);
	lease->keys = lease->key_bytes = lease->longest_key = 0;
	leases_put(store->shm, lease);
}

/* Adds up the lengths of so many keys of the lease, beginning at `from`. */
static Status
measure_keys(Store *store, int64_t id, Bytes from, uint64_t count, uint64_t *bytes)
{
	Snapshot snapshot;
	LeaseKeys keys;
	Status status;

	*bytes = 0;
	store_building(store, &snapshot);
	for (status = lease_keys_from(&keys, &snapshot, id, from); status == RUSD_OK;
		 status = lease_keys_next(&keys))
	{
		*bytes += keys.key_length;
		if (--count == 0)
			break;
	}
	return status;
}

/*
 * Detaches the keys in [from, end), of which there are so many.  The lease has others, too.  Only those are read of
 * which there are fewer.
 */
static Status
detach_some(Store *store, LeaseState *lease, Bytes from, Bytes end, uint64_t count)
{
	char table[LEASE_TABLE_BYTES];
	uint64_t left = lease->keys - count;
	uint64_t bytes = 0;
	Status status = RUSD_OK;

	if (count <= DETACHED_SINGLY)
		return detach_singly(store, lease->id, from, count);
	lease_name_table(table, lease->id);
	if (count <= left)
		status = measure_keys(store, lease->id, from, count, &bytes);
	if (status == RUSD_OK)
		status = system_remove_between(store, table, from, end, lease->longest_key);
	if (status == RUSD_OK && count > left)
		status = measure_keys(store, lease->id, (Bytes){0}, left, &bytes);
	if (status != RUSD_OK)
		return status;
	lease->keys = left;
	lease->key_bytes = count > left ? bytes : lease->key_bytes - bytes;
	leases_put(store->shm, lease);
	return RUSD_OK;
}

Status
lease_detach_between(Store *store, Bytes from, Bytes end)
{
	Emptied emptied = {.first = 0};
	int64_t id = 0;
	Status status = RUSD_OK;

	while (status == RUSD_OK)
	{
		Snapshot snapshot;
		LeaseState lease;
		uint64_t count;
		uint32_t place;

		store_building(store, &snapshot);
		status = lease_count_next(&snapshot, from, end, &id, &count);
		if (status != RUSD_OK)
			return status == RUSD_END ? remove_emptied(store, &emptied) : status;
		Check(leases_find(store->shm, id, &place, &lease) == RUSD_OK); /* [store-9] */
		if (count >= lease.keys)
			detach_all(store, &lease, &emptied);
		else
			status = remove_emptied(store, &emptied);
		if (status == RUSD_OK && count > 0 && lease.keys > 0)
			status = detach_some(store, &lease, from, end, count);
	}
	return status;
}
