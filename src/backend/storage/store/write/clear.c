/*
 * clear.c
 *	  Deletes a large key range in a time that does not depend on the number of keys.
 *
 * Applier only.  The range is detached from the key index as a tree of its own, called a clearing,
 * so no key is written and the applier does not stall.  Watches and reads of earlier revisions find
 * the keys there (clearings.c).  The first compaction above the deletion frees it incrementally.
 *
 * The deletions are numbered in the order of keys, like those of a small range (KV-3).  The history has one
 * record for all of them.
 *
 * src/backend/storage/store/write/clear.c
 */
#include "rusd.h"

#include "../store_int.h"
#include "base/activity/metrics.h"
#include "base/ipc/leases.h"

/* The number of keys that one step of clear_drop_values() examines. */
#define KEYS_PER_STEP 200
/* Limits the clearings per revoked lease, because some readers scan all clearings. */
#define LEASE_CLEARINGS_MAX 16

static void
publish_cleared(Store *store, int64_t revision)
{
	atomic_store_explicit(&store->shm->root->cleared, revision, memory_order_relaxed);
}

Status
clearings_load(Store *store)
{
	Snapshot snapshot;
	TreeCursor cursor;
	Clearing newest = {.main = 0};
	Status status;

	store_drop_clearing_index();
	store_building(store, &snapshot);
	status = clearings_first(&cursor, &snapshot, &newest);
	/*
	 * The first leaf holds the clearings, and also keys.  If it is corrupt, the node still serves
	 * all other keys.  A read of an earlier revision then looks for clearings, and fails on that
	 * leaf.
	 */
	publish_cleared(store, status == RUSD_DAMAGED ? 0 : Max((int64_t) newest.main, 1));
	return status == RUSD_END || status == RUSD_DAMAGED ? RUSD_OK : status;
}

static Status
write_clearing(Store *store, Bytes from, Bytes end, TreeRoot tree, uint64_t keys)
{
	ClearingRecord record = {.page = tree.page,
							 .birth = tree.birth,
							 .keys = keys,
							 .from_length = (uint16_t) from.length};
	TreeKey at = {.hi = ~(uint64_t) store->main, .lo = ~store->sub};
	TreeKey change = {.hi = (uint64_t) store->main, .lo = store->sub};
	Bytes part = {(const uint8_t *) &keys, sizeof(keys)};
	uint8_t bounds[2 * TREE_TAKE_BOUND_MAX];
	Status status;

	publish_cleared(store, store->main);
	hash_marks_forget(store);
	memcpy(bounds, from.data, from.length);
	if (end.length > 0)
		memcpy(bounds + from.length, end.data, end.length);
	status = tree_insert(&store->keys, &at, 0, (Bytes){(const uint8_t *) &record, sizeof(record)},
						 (Bytes){bounds, from.length + end.length});
	return status == RUSD_OK
			   ? tree_append_record(&store->revisions, &change,
									&(TreeValue){.flags = RECORD_CLEARED, .head = part}, NULL)
			   : status;
}

/* Deletes the keys.  The caller detaches them from their leases. */
static Status
clear_keys(Store *store, Bytes from, Bytes end, uint64_t keys)
{
	TreeKey first = {.bytes = from};
	TreeKey to = {.bytes = end};
	TreeRoot tree;
	Status status = tree_detach_range(&store->keys, &first, end.length > 0 ? &to : NULL, &tree);

	if (status == RUSD_OK)
		status = write_clearing(store, from, end, tree, keys);
	interests_match_range(store->interests, from, end, store->main);
	lock_table_delete_range(store, from, end);
	store->sub += keys;
	return status;
}

Status
clear_range(Store *store, Bytes from, Bytes end, uint64_t *deleted)
{
	Snapshot snapshot;
	uint64_t keys;
	bool possible = false;
	Status status = count_keys_between(store, from, end, &keys);

	store_building(store, &snapshot);
	if (status == RUSD_OK)
		status = clear_is_possible(&snapshot, from, end, keys, store->sub, clear_leases_max(keys),
								   &possible);
	if (status != RUSD_OK || !possible)
		return status;
	status = lease_detach_between(store, from, end);
	*deleted = keys;
	return status == RUSD_OK ? clear_keys(store, from, end, keys) : status;
}

/* Are the next `keys` keys of the lease, after the first `done`, adjacent in the key index? */
static Status
is_contiguous(Store *store, int64_t id, uint64_t done, uint64_t keys, bool *result)
{
	Bytes from;
	Bytes end;
	uint64_t all = 0;
	Status status = lease_span(store, id, done, keys, &from, &end);

	if (status == RUSD_OK)
		status = count_keys_between(store, from, end, &all);
	*result = all == keys;
	return status;
}

/* Finds the length of that run by bisection.  Sets *run to 0 if it is below `min_keys`. */
static Status
measure_run(Store *store, int64_t id, uint64_t done, uint64_t min_keys, uint64_t max_keys,
			uint64_t *run)
{
	Assert(min_keys > 0);
	*run = 0;
	for (uint64_t tried = min_keys; tried <= max_keys && tried > *run;
		 tried = max_keys - (max_keys - *run) / 2)
	{
		bool contiguous;
		Status status = is_contiguous(store, id, done, tried, &contiguous);

		if (status != RUSD_OK || (!contiguous && *run == 0))
			return status;
		if (contiguous)
			*run = tried;
		else
			max_keys = tried - 1;
	}
	return RUSD_OK;
}

Status
clear_lease(Store *store, const LeaseState *lease, uint64_t done, uint64_t *run, bool *cleared)
{
	uint64_t min_keys = Max(clear_keys_min, lease->keys / LEASE_CLEARINGS_MAX + 1);
	Snapshot snapshot;
	Bytes from;
	Bytes end;
	Status status = measure_run(store, lease->id, done, min_keys, lease->keys - done, run);

	*cleared = false;
	if (status != RUSD_OK || *run == 0)
		return status;
	status = lease_span(store, lease->id, done, *run, &from, &end);
	store_building(store, &snapshot);
	if (status == RUSD_OK)
		status = clear_is_allowed(&snapshot, from, end, *run, cleared);
	return status == RUSD_OK && *cleared ? clear_keys(store, from, end, *run) : status;
}

/* ---- between entries ---- */

TreeWriter
clear_writer(const Store *store, const Clearing *clearing)
{
	TreeWriter writer = store->keys;

	writer.root = clearing->tree;
	return writer;
}

Status
clear_keep_root(Store *store, const Clearing *clearing, TreeRoot root)
{
	TreeKey at = {.hi = ~clearing->main, .lo = ~clearing->sub};

	return tree_overwrite(&store->keys, &at, offsetof(ClearingRecord, page),
						  (Bytes){(const uint8_t *) &root, sizeof(root)});
}

StaticAssert(sizeof(TreeRoot) == offsetof(ClearingRecord, keys), "a TreeRoot is page and birth");

Status
clear_remove(Store *store, PageAccess *access, int64_t revision)
{
	Clearing clearing;
	TreeWriter writer;
	bool done;
	Status status = clearings_oldest(access, store->keys.root, 0, &clearing);

	if (status != RUSD_OK || (int64_t) clearing.main >= revision)
		return status == RUSD_OK ? RUSD_END : status;
	writer = clear_writer(store, &clearing);
	status = tree_cut(&writer, access, NULL, true, &done);
	if (status != RUSD_OK)
		return status;
	if (writer.root.page != PAGE_NONE)
		return clear_keep_root(store, &clearing, writer.root);
	/* The sums of the history have not counted them (compact.c). */
	count(store->access.area, COUNTER_KEYS_COMPACTED, clearing.keys + 1);
	return tree_delete(&store->keys, &(TreeKey){.hi = ~clearing.main, .lo = ~clearing.sub});
}

/*
 * Finds the clearing of this revision with the first deletion at or after *sub, and advances *sub.
 */
static Status
find_clearing_at(PageAccess *access, TreeRoot keys, int64_t revision, uint64_t *sub,
				 Clearing *clearing)
{
	for (uint32_t i = 0;; i++)
	{
		Status status = clearings_oldest(access, keys, i, clearing);

		if (status != RUSD_OK || (int64_t) clearing->main != revision)
			return status == RUSD_OK ? RUSD_END : status;
		*sub = Max(*sub, clearing->sub);
		if (*sub < clearing->sub + clearing->keys)
			return RUSD_OK;
	}
}

/*
 * Is the value unreachable?  If the deleting transaction put the key first, a watch that starts at
 * that revision finds the value only here.
 */
static bool
has_old_value(const RangeItem *item, int64_t revision)
{
	return item->mod_revision < revision && item->value_length > 0;
}

/* A shortened leaf may be merged with the next one, which may not be in memory. */
static Status
read_next_leaf(const TreeCursor *cursor)
{
	TreeCursor next = *cursor;
	int leaf = next.depth - 1;
	Status status;

	next.path[leaf].position = next.path[leaf].cells - 1u;
	status = tree_next(&next);
	return status == RUSD_END ? RUSD_OK : status;
}

static Status
drop_value(Store *store, PageAccess *access, const Clearing *clearing, const TreeCursor *cursor,
		   size_t kept)
{
	const TreeCell *cell = &cursor->cell;
	TreeWriter writer = clear_writer(store, clearing);
	TreeKey key = {.hi = cell->hi, .lo = cell->lo};
	uint8_t *copy;
	Status status = tree_follow_chains(access, cell);

	if (status == RUSD_OK)
		status = read_next_leaf(cursor);
	if (status != RUSD_OK)
		return status;
	status = cell_key(access, cell, &key.bytes, &copy);
	if (status == RUSD_OK)
		status = tree_shorten(&writer, &key, kept);
	free(copy);
	return status == RUSD_OK ? clear_keep_root(store, clearing, writer.root) : status;
}

Status
clear_drop_values(Store *store, PageAccess *access, int64_t revision, uint64_t *sub)
{
	Clearing clearing;
	TreeCursor cursor;
	Status status = find_clearing_at(access, store->keys.root, revision, sub, &clearing);

	if (status == RUSD_OK)
		status =
			tree_seek_weight(&cursor, access, clearing.tree, store_weigh_keys, *sub - clearing.sub);
	for (uint32_t scanned = 0; status == RUSD_OK && scanned < KEYS_PER_STEP; scanned++)
	{
		RangeItem item;
		bool has_value;

		status = item_from_cell(&cursor.cell, &item);
		has_value = status == RUSD_OK && has_old_value(&item, revision);
		if (has_value)
			status = drop_value(store, access, &clearing, &cursor, item.value_offset);
		*sub += status == RUSD_OK;
		if (status != RUSD_OK || has_value)
			return status;
		status = tree_next(&cursor);
		if (status == RUSD_OK)
			status = tree_next_weighted(&cursor, store_weigh_keys);
		if (status == RUSD_END)
			return RUSD_OK;
	}
	return status;
}
