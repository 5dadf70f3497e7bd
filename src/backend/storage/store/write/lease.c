/*
 * lease.c
 *	  Applies the entries that grant and revoke leases, or tell how much time they have left.
 *
 * Each lease is stored twice: as a record of the system tree, which is still there after a restart,
 * and in the table of ipc/leases.h.  The applier reads only that table in shared memory, which
 * always matches the trees being built.  The leader's raft decides when a lease has run out.  The
 * applier only notes when it applied the grant.
 *
 * src/backend/storage/store/write/lease.c
 */
#include "rusd.h"

#include "../store_int.h"
#include "../system/leaseindex.h"
#include "base/activity/metrics.h"
#include "base/ipc/leases.h"
#include "storage/store/lease.h"

/* After so many scattered keys of a lease that ends, the applier looks again whether the next ones lie together. */
#define KEYS_PER_LOOK 128

/* ---- entries ---- */

Status
apply_lease_grant(Store *store, const EntryBody *body, ApplyResult *result)
{
	const EntryLeaseGrant *grant = (const EntryLeaseGrant *) (const void *) body->data;
	LeaseState lease = {.id = grant->id,
						.ttl = grant->granted,
						.granted_at = store->index,
						.applied_ns = store->clock->monotonic_ns(store->clock)};
	LeaseState other;
	uint32_t place;
	Status status;

	if (grant->ttl > LEASE_TTL_MAX)
		result->status = RUSD_LEASE_TTL_TOO_LARGE;
	else if (leases_find(store->shm, grant->id, &place, &other) == RUSD_OK)
		result->status = RUSD_LEASE_EXISTS;
	else if (leases_count(store->shm) >= LEASES_MAX)
		result->status = RUSD_TOO_MANY_LEASES;
	if (result->status != RUSD_OK)
		return RUSD_OK;
	count(store->access.area, COUNTER_LEASES_GRANTED, 1);
	observe(store->access.area, LEASE_TTL, (uint64_t) lease.ttl);
	status = lease_put_record(store, &lease);
	return status == RUSD_OK ? lease_tell(store, &lease) : status;
}

/* Deletes so many keys of the lease one by one, after the first `done`. */
static Status
delete_singly(Store *store, int64_t id, uint64_t done, uint64_t count)
{
	Snapshot snapshot;
	LeaseKeys keys;
	Status status;

	store_building(store, &snapshot);
	for (status = lease_keys_nth(&keys, &snapshot, id, done); status == RUSD_OK;
		 status = lease_keys_next(&keys))
	{
		TreeCell live;
		RangeItem item;
		Bytes key;

		keys.key_index = store->keys.root; /* each deletion may change it */
		status = lease_copy_key(&keys, &store->key, &key);
		if (status == RUSD_OK)
			status = store_find_live(store, key, &live);
		Check(status != RUSD_NOT_FOUND); /* [store-9] */
		if (status == RUSD_OK)
			status = item_from_cell(&live, &item);
		/* A wrong attachment must stop this member rather than delete a key of another lease. */
		if (status == RUSD_OK && item.lease != id)
			status = RUSD_DAMAGED;
		if (status == RUSD_OK)
			status = store_change(store, key, &live, RECORD_TOMBSTONE, (Bytes){0}, (Bytes){0});
		if (status != RUSD_OK || --count == 0)
			break;
	}
	return status;
}

/*
 * Deletes the keys in ascending order (LEASE-21).  Many that follow each other go at once.  The lease's table stays
 * as it is until the end, so that one walk finds many keys, and one cut detaches all.
 */
static Status
delete_keys(Store *store, const LeaseState *lease)
{
	Status status = RUSD_OK;

	for (uint64_t done = 0; done < lease->keys && status == RUSD_OK;)
	{
		uint64_t run;
		bool cleared;

		status = clear_lease(store, lease, done, &run, &cleared);
		if (run == 0)
			run = Min(lease->keys - done, Min(KEYS_PER_LOOK, clear_keys_min));
		if (status == RUSD_OK && !cleared)
			status = delete_singly(store, lease->id, done, run);
		done += run;
	}
	return status == RUSD_OK ? lease_forget_keys(store, lease) : status;
}

/* Adds the lease's key at `position` to store->deleted, where it stands for `count` keys. */
static Status
note_lease_key(Store *store, int64_t id, uint64_t position, uint64_t count)
{
	Snapshot snapshot;
	LeaseKeys keys;
	Bytes key;
	Status status;

	store_building(store, &snapshot);
	status = lease_keys_nth(&keys, &snapshot, id, position);
	if (status == RUSD_OK)
		status = lease_copy_key(&keys, &store->key, &key);
	if (status == RUSD_OK)
		deleted_keys_add(&store->deleted, key, (Bytes){0}, count);
	return status;
}

/* [applier-11] A failure to read the first or last key only widens the range to all keys. */
static void
note_lease_range(Store *store, const LeaseState *lease)
{
	const Bytes zero = {(const uint8_t *) "", 1};

	if (note_lease_key(store, lease->id, 0, 1) != RUSD_OK ||
		note_lease_key(store, lease->id, lease->keys - 1, lease->keys - 1) != RUSD_OK)
		deleted_keys_add(&store->deleted, zero, zero, lease->keys - store->deleted.count);
}

Status
apply_lease_revoke(Store *store, const EntryBody *body, ApplyResult *result)
{
	const EntryLeaseRevoke *revoke = (const EntryLeaseRevoke *) (const void *) body->data;
	LeaseState lease;
	uint32_t place;
	Status status;

	if (leases_find(store->shm, revoke->id, &place, &lease) != RUSD_OK ||
		(revoke->granted_at != 0 && revoke->granted_at != lease.granted_at))
	{
		result->status = RUSD_LEASE_NOT_FOUND;
		return RUSD_OK;
	}
	count(store->access.area, COUNTER_LEASES_REVOKED, 1);
	/* Only a revocation because the time is up says when the lease was granted. */
	if (revoke->granted_at != 0)
		count(store->access.area, COUNTER_KEYS_EXPIRED, lease.keys);
	leases_remove(store->shm, revoke->id);
	if (lease.keys >= LARGE_DELETE_KEYS)
		note_lease_range(store, &lease);
	status = delete_keys(store, &lease);
	return status == RUSD_OK ? lease_remove_record(store, revoke->id) : status;
}

Status
apply_lease_remaining(Store *store, const EntryBody *body, ApplyResult *result)
{
	const EntryLeaseRemaining *entries = (const EntryLeaseRemaining *) (const void *) body->data;

	(void) result;
	for (size_t i = 0; i < body->length / sizeof(entries[0]); i++)
	{
		LeaseState lease;
		uint32_t place;
		Status status;

		if (leases_find(store->shm, entries[i].id, &place, &lease) != RUSD_OK ||
			lease.granted_at != entries[i].granted_at)
			continue;
		lease.remaining = entries[i].remaining;
		status = lease_put_record(store, &lease);
		if (status != RUSD_OK)
			return status;
		leases_put(store->shm, &lease);
	}
	return RUSD_OK;
}

/* ---- at the start, and after an installed state ---- */

static void
count_key(LeaseState *lease, uint64_t length)
{
	lease->keys++;
	lease->key_bytes += length;
	lease->longest_key = Max(lease->longest_key, length);
}

/* The lease index has the order of the records, so one pass over it counts all of its keys. */
typedef struct IndexPass
{
	LeaseCursor cursor;
	Status status; /* of its last move */
} IndexPass;

static Status
load_lease(Store *store, const Snapshot *snapshot, const RecordWalk *walk, IndexPass *pass)
{
	LeaseState lease;
	LeaseKeys keys;
	Status status = lease_read_record(walk, &lease);

	if (status != RUSD_OK)
		return status;
	lease.applied_ns = store->clock->monotonic_ns(store->clock);
	for (;
		 pass->status == RUSD_OK && lease_index_entry(&pass->cursor)->lease == (uint64_t) lease.id;
		 pass->status = lease_index_next(&pass->cursor))
		count_key(&lease, lease_index_entry(&pass->cursor)->key_length);
	if (pass->status != RUSD_OK && pass->status != RUSD_END)
		return pass->status;
	if (lease.keys > 0)
		return lease_tell(store, &lease);
	for (status = lease_keys_first(&keys, snapshot, lease.id); status == RUSD_OK;
		 status = lease_keys_next(&keys))
		count_key(&lease, keys.key_length);
	return status == RUSD_END ? lease_tell(store, &lease) : status;
}

Status
leases_load(Store *store)
{
	Snapshot snapshot;
	RecordWalk walk;
	IndexPass pass;
	Status status;

	leases_clear(store->shm);
	store_building(store, &snapshot);
	pass.status = lease_index_seek(&pass.cursor, &snapshot, (LeasePosition){.lease = 0});
	for (status = lease_first_record(&walk, &snapshot); status == RUSD_OK;
		 status = system_next(&walk))
	{
		status = load_lease(store, &snapshot, &walk, &pass);
		if (status != RUSD_OK)
			return status;
	}
	return status == RUSD_END ? RUSD_OK : status;
}
