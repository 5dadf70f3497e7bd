/*
 * kv.c
 *	  Puts and deletes keys: each change writes one cell into the tree by key and one into the history.
 *
 * Applier only.  From LEVEL_LINKED on, the new version replaces the old one in the tree by key
 * (record.c).  Below that level it is put before the old one, whose cell stays.  A change takes the flag RECORD_LIVE from the version that it replaces, so exactly
 * the newest version of each existing key is live [store-1].  The same step attaches the key to its
 * new lease and detaches it from its old one.
 *
 * src/backend/store/kv.c
 */
#include "rusd.h"

#include "ipc/leases.h"
#include "ipc/positions.h"
#include "store_int.h"

static const Bytes no_bytes;

/* The checkpointer reads the count, because a replay takes time for each change. */
static void
count_change(Store *store)
{
	_Atomic uint64_t *changed = &store->shm->positions->keys_changed;

	store->sub++;
	atomic_store_explicit(changed, atomic_load_explicit(changed, memory_order_relaxed) + 1,
						  memory_order_relaxed);
}

Status
store_find_live(Store *store, Bytes key, TreeCell *cell)
{
	TreeCursor cursor;
	TreeKey seek = {.bytes = key};
	Status status = tree_seek(&cursor, &store->access, store->keys.root, &seek);
	int order;

	if (status == RUSD_OK)
		status = tree_cell_compare(&store->access, &cursor.cell, key, &order);
	if (status != RUSD_OK)
		return status == RUSD_END ? RUSD_NOT_FOUND : status;
	if (order != 0 || (cursor.cell.flags & RECORD_TOMBSTONE) != 0)
		return RUSD_NOT_FOUND;
	*cell = cursor.cell;
	return RUSD_OK;
}

/* A change whose new version does not depend on the replaced one. */
typedef struct FixedChange
{
	Store *store;
	Bytes key;
	TreeValue value;
} FixedChange;

static Status
renew_fixed(void *arg, const TreeCell *replaced, TreeValue *value)
{
	const FixedChange *change = arg;

	return record_change(change->store, change->key, replaced, &change->value, value);
}

Status
store_change(Store *store, Bytes key, const TreeCell *live, uint8_t flags, Bytes head, Bytes body)
{
	uint64_t main = (uint64_t) store->main;
	TreeKey by_key = {.bytes = key, .hi = ~main, .lo = ~store->sub};
	TreeKey by_revision = {.hi = main, .lo = store->sub};
	FixedChange change = {.store = store, .key = key, .value = {flags, head, body}};
	Status status = RUSD_OK;

	if (store->level >= LEVEL_LINKED)
		status = tree_replace(&store->keys, &by_key, renew_fixed, &change);
	else
	{
		if (live != NULL)
			status = tree_set_flags(&store->keys,
									&(TreeKey){.bytes = key, .hi = live->hi, .lo = live->lo}, 0);
		if (status == RUSD_OK)
			status = tree_insert(&store->keys, &by_key, flags, head, body);
		if (status == RUSD_OK)
			status = tree_append(&store->revisions, &by_revision, flags & RECORD_TOMBSTONE,
								 no_bytes, key);
	}
	interests_match(store->interests, key, store->main);
	count_change(store);
	return status;
}

/*
 * Copies the value, without the KeyRecord.  The copy is needed because inserting the new version
 * may change the page that has the value.
 */
static Status
copy_value(Store *store, const RangeItem *item, Bytes *value)
{
	uint64_t length = item->value_length;
	TreeHint hint = {0};
	Status status = scratch_reserve(&store->value, length);

	if (status == RUSD_OK && length > 0)
		status = tree_read_value(&store->access, &item->cell, item->value_offset, store->value.data,
								 length, &hint);
	*value = (Bytes){.data = store->value.data, .length = length};
	return status;
}

/* The put that is being applied, and what the new version takes over from the previous one. */
typedef struct Put
{
	Store *store;
	const Op *op;
	KeyRecord record;
	Bytes value;
	int64_t old_lease;
} Put;

static Status
take_over(Put *put, const TreeCell *old)
{
	RangeItem previous;
	Status status = item_from_cell(old, &previous);

	if (status == RUSD_OK && (put->op->header->flags & OP_IGNORE_VALUE) != 0)
		status = copy_value(put->store, &previous, &put->value);
	if (status != RUSD_OK)
		return status;
	put->record.create_revision = previous.create_revision;
	put->record.version = previous.version + 1;
	put->old_lease = previous.lease;
	if ((put->op->header->flags & OP_IGNORE_LEASE) != 0)
		put->record.lease = previous.lease;
	return RUSD_OK;
}

static Status
succeed(void *arg, const TreeCell *replaced, Bytes *head, Bytes *body)
{
	Put *put = arg;
	Status status = RUSD_OK;

	/*
	 * If a deleted key is put again, its versions begin anew (KV-5).  tree_insert_newest() would
	 * clear the flags of its tombstone, so put_by_steps() has to put the key.
	 */
	if (replaced != NULL && (replaced->flags & RECORD_TOMBSTONE) != 0)
		return RUSD_AGAIN;
	if (replaced != NULL)
		status = take_over(put, replaced);
	*head = (Bytes){.data = (const uint8_t *) &put->record, .length = sizeof(put->record)};
	*body = put->value;
	return status;
}

/* Puts a key that tree_insert_newest() cannot put in one step. */
static Status
put_by_steps(Store *store, Put *put, const TreeKey *by_key)
{
	TreeCell old;
	Status status = store_find_live(store, by_key->bytes, &old);

	if (status != RUSD_OK && status != RUSD_NOT_FOUND)
		return status;
	if (status == RUSD_OK)
	{
		TreeKey replaced = {.bytes = by_key->bytes, .hi = old.hi, .lo = old.lo};

		status = take_over(put, &old);
		if (status == RUSD_OK)
			status = tree_set_flags(&store->keys, &replaced, 0);
		if (status != RUSD_OK)
			return status;
	}
	return tree_insert(
		&store->keys, by_key, RECORD_LIVE,
		(Bytes){.data = (const uint8_t *) &put->record, .length = sizeof(put->record)}, put->value);
}

/* The same for tree_replace(). */
static Status
kv_renew(void *arg, const TreeCell *replaced, TreeValue *value)
{
	Put *put = arg;
	TreeValue new = {.flags = RECORD_LIVE,
					 .head = {(const uint8_t *) &put->record, sizeof(put->record)}};
	Status status = RUSD_OK;

	/* If a deleted key is put again, its versions begin anew (KV-5). */
	if (replaced != NULL && (replaced->flags & RECORD_TOMBSTONE) == 0)
		status = take_over(put, replaced);
	new.body = put->value;
	return status == RUSD_OK ? record_change(put->store, put->op->key, replaced, &new, value)
							 : status;
}

/* Puts the key in the way of levels below LEVEL_LINKED. */
static Status
put_beside(Store *store, Put *put, const TreeKey *by_key)
{
	Status status = tree_insert_newest(&store->keys, by_key, RECORD_LIVE, succeed, put);

	if (status == RUSD_AGAIN)
		status = put_by_steps(store, put, by_key);
	if (status != RUSD_OK)
		return status;
	return tree_append(&store->revisions,
					   &(TreeKey){.hi = (uint64_t) store->main, .lo = store->sub}, 0, no_bytes,
					   by_key->bytes);
}

static Status
move_lease(const Put *put)
{
	Status status = lease_detach(put->store, put->old_lease, put->op->key);

	return status == RUSD_OK ? lease_attach(put->store, put->record.lease, put->op->key) : status;
}

Status
store_put(Store *store, const Op *op)
{
	TreeKey by_key = {.bytes = op->key, .hi = ~(uint64_t) store->main, .lo = ~store->sub};
	Put put = {
		.store = store,
		.op = op,
		.record = {.create_revision = store->main, .version = 1, .lease = op->header->number},
		.value = op->value};
	Status status = store->level >= LEVEL_LINKED
						? tree_replace(&store->keys, &by_key, kv_renew, &put)
						: put_beside(store, &put, &by_key);

	interests_match(store->interests, op->key, store->main);
	if (status == RUSD_OK && unlikely(put.old_lease != put.record.lease))
		status = move_lease(&put);
	count_change(store);
	return status;
}

Status
store_check_put(Store *store, const Snapshot *snapshot, const Op *op, bool compares,
				Status *verdict)
{
	FullVerdict room = FULL_GOES_ON;
	RangeItem item;
	LeaseState lease;
	uint32_t place;
	Status status;

	*verdict = RUSD_OK;
	if (unlikely((store->state.alarms & ROOT_FULL_SERVES) != 0))
	{
		status = full_judge_put(snapshot, op, compares, &room);
		if (room == FULL_REFUSES)
			*verdict = RUSD_NOSPACE;
		if (status != RUSD_OK || room == FULL_REFUSES)
			return status;
	}
	if (op->header->number != 0 &&
		leases_find(store->shm, op->header->number, &place, &lease) != RUSD_OK)
	{
		*verdict = RUSD_LEASE_NOT_FOUND;
		return RUSD_OK;
	}
	if ((op->header->flags & (OP_IGNORE_VALUE | OP_IGNORE_LEASE)) == 0)
		return RUSD_OK;
	status = range_get(snapshot, op->key, store->main, 0, &item);
	if (status != RUSD_NOT_FOUND)
		return status;
	*verdict = RUSD_KEY_NOT_FOUND;
	return RUSD_OK;
}

/* Deletes one key.  `cell` must be the newest version of the key. */
static Status
delete_one(Store *store, Bytes key, const TreeCell *cell)
{
	RangeItem item;
	Status status = item_from_cell(cell, &item);

	if (status == RUSD_OK)
		status = store_change(store, key, cell, RECORD_TOMBSTONE, no_bytes, no_bytes);
	return status == RUSD_OK ? lease_detach(store, item.lease, key) : status;
}

/*
 * Finds the next key that exists, and copies it into store->key, because deleting the key changes
 * its page.  If `after` is true, the search begins after the key in *found.
 */
static Status
next_live(Store *store, Bytes key, Bytes range_end, bool after, TreeCell *cell, Bytes *found)
{
	Snapshot snapshot;
	RangeWalk walk;
	TreeHint hint = {0};
	TreeKey seek = {.bytes = key};
	int order = -1;
	Status status;

	store_building(store, &snapshot);
	walk_begin(&walk, &snapshot, key, range_end, 0, 0, true, false);
	if (walk.done)
		return RUSD_END;
	if (after)
		seek = (TreeKey){.bytes = *found, .hi = UINT64_MAX, .lo = UINT64_MAX};
	status = tree_seek(&walk.cursor, &store->access, store->keys.root, &seek);
	if (status == RUSD_OK)
		status = tree_next_weighted(&walk.cursor, store_weigh_keys);
	if (status == RUSD_OK && walk.has_end)
		status = tree_cell_compare(&store->access, &walk.cursor.cell, range_end, &order);
	if (status != RUSD_OK || order >= 0)
		return status == RUSD_OK ? RUSD_END : status;
	*cell = walk.cursor.cell;
	status = scratch_reserve(&store->key, cell->key_length);
	if (status == RUSD_OK)
		status = tree_read_key(&store->access, cell, 0, store->key.data, cell->key_length, &hint);
	*found = (Bytes){.data = store->key.data, .length = cell->key_length};
	return status;
}

/*
 * Deletes the keys in ascending order, because the changes are numbered in this order (KV-3).  A
 * deleted key has the weight 0, and the search for the next key skips all keys with this weight at
 * once.  So the search does not get slower as more keys are deleted.
 */
Status
store_delete_range(Store *store, Bytes key, Bytes range_end, uint64_t *deleted)
{
	Bytes found = {0};
	TreeCell cell;
	Status status;

	*deleted = 0;
	if (range_end.length == 0)
	{
		status = store_find_live(store, key, &cell);
		if (status != RUSD_OK)
			return status == RUSD_NOT_FOUND ? RUSD_OK : status;
		*deleted = 1;
		return delete_one(store, key, &cell);
	}
	status = clear_range(store, key, is_zero_byte(range_end) ? no_bytes : range_end, deleted);
	if (status != RUSD_OK || *deleted > 0)
		return status;
	while ((status = next_live(store, key, range_end, *deleted > 0, &cell, &found)) == RUSD_OK)
	{
		status = delete_one(store, found, &cell);
		if (status != RUSD_OK)
			return status;
		*deleted += 1;
	}
	return status == RUSD_END ? RUSD_OK : status;
}

/* ---- entries ---- */

Status
apply_put(Store *store, const EntryBody *body, ApplyResult *result)
{
	Snapshot snapshot;
	Status status = RUSD_OK;
	Op op;

	op_at(body->data, 0, &op);
	if (op.header->number != 0 || op.header->flags != 0 ||
		(store->state.alarms & ROOT_FULL_SERVES) != 0)
	{
		store_building(store, &snapshot);
		status = store_check_put(store, &snapshot, &op, false, &result->status);
	}
	if (status == RUSD_OK && result->status == RUSD_OK)
		status = store_put(store, &op);
	return status;
}

Status
apply_delete_range(Store *store, const EntryBody *body, ApplyResult *result)
{
	Op op;

	op_at(body->data, 0, &op);
	return store_delete_range(store, op.key, op.range_end, &result->value);
}
