/*
 * clearings.c
 *	  Finds keys that were deleted together with many others.
 *
 * For any process with a snapshot, and the applier.  A clearing is a range of keys that one change has
 * deleted as a whole (clear.c).  What stood in the tree by key has become a tree of its own.  So to a view
 * from before, the keys are in several trees.  For each key it is one of them [store-15], and neighbours are
 * mostly in the same one.
 *
 * The tree by key begins with the clearings, the newest one first.  They are cells without a key, which no
 * client can write.
 *
 * src/backend/store/clearings.c
 */
#include "rusd.h"

#include "ipc/leases.h"
#include "reading.h"
#include "store/lease.h"

/* Each clearing adds to the index that readers of past revisions build (pieces.c). */
#define CLEARINGS_MOST 32
/*
 * But so many keys always become one.  When their deletion was estimated, there may have been fewer clearings,
 * here or on another member, and no pages were set aside to delete the keys one by one.
 */
#define KEYS_ALWAYS 10000
/* With the name of its table before it, a bound also divides the keys of a lease. */
#define BOUND_MOST (TREE_TAKE_BOUND_MAX - LEASE_TABLE_BYTES)
/*
 * So many leases are searched for the keys of any range, and one more for so many of its keys.  That still takes
 * less time than to delete these one by one.
 */
#define LEASES_ALWAYS 1000
#define KEYS_PER_LEASE 8

uint64_t clear_keys_least = 1000;

static Status
read_clearing(const TreeCell *cell, Clearing *clearing)
{
	ClearingRecord record;
	Bytes value = inline_value(cell);

	if (cell->key_length > 0)
		return RUSD_END;
	if (value.length < sizeof(record))
		return RUSD_DAMAGED;
	memcpy(&record, value.data, sizeof(record));
	value = (Bytes){value.data + sizeof(record), value.length - sizeof(record)};
	if (value.length < record.from_length || record.from_length > TREE_TAKE_BOUND_MAX ||
		value.length - record.from_length > TREE_TAKE_BOUND_MAX)
		return RUSD_DAMAGED;
	clearing->main = ~cell->hi;
	clearing->sub = ~cell->lo;
	clearing->keys = record.keys;
	clearing->tree = (TreeRoot){.page = record.page, .birth = record.birth};
	clearing->from.length = record.from_length;
	clearing->end.length = value.length - record.from_length;
	/* gcc would expand a memcpy() of bounded length to `rep movs`, which is slow for short keys. */
	memmove(clearing->from.data, value.data, clearing->from.length);
	memmove(clearing->end.data, value.data + record.from_length, clearing->end.length);
	return RUSD_OK;
}

Status
clearings_first(TreeCursor *cursor, const Snapshot *snapshot, Clearing *clearing)
{
	Status status = tree_seek(cursor, snapshot->access, snapshot->root.keys, &(TreeKey){.hi = 0});

	return status == RUSD_OK ? read_clearing(&cursor->cell, clearing) : status;
}

Status
clearings_next(TreeCursor *cursor, Clearing *clearing)
{
	Status status = tree_next(cursor);

	return status == RUSD_OK ? read_clearing(&cursor->cell, clearing) : status;
}

Status
clearing_of_change(const Snapshot *snapshot, uint64_t main, uint64_t sub, Clearing *clearing)
{
	TreeCursor cursor;
	Status status = tree_seek(&cursor, snapshot->access, snapshot->root.keys,
							  &(TreeKey){.hi = ~main, .lo = ~sub});

	if (status == RUSD_OK)
		status = read_clearing(&cursor.cell, clearing);
	if (status == RUSD_END ||
		(status == RUSD_OK && (clearing->main != main || clearing->sub != sub)))
		return RUSD_DAMAGED;
	return status;
}

Status
clearing_after_view(const Snapshot *snapshot, int64_t view_main, uint64_t view_sub,
					Clearing *clearing)
{
	TreeCursor cursor;
	/* The cells are ordered newest first, and the view sees those from this position on. */
	TreeKey seen = {.hi = ~(uint64_t) view_main + (view_sub == 0), .lo = ~view_sub + 1};
	Status status = tree_seek_before(&cursor, snapshot->access, snapshot->root.keys, &seen);

	return status == RUSD_OK ? read_clearing(&cursor.cell, clearing) : status;
}

Status
clearings_oldest(PageAccess *access, TreeRoot keys, uint32_t skipped, Clearing *clearing)
{
	TreeCursor cursor;
	Status status = tree_seek_before(&cursor, access, keys, &(TreeKey){.bytes = FIRST_KEY});

	for (; status == RUSD_OK && skipped > 0; skipped--)
		status = tree_previous(&cursor);
	return status == RUSD_OK ? read_clearing(&cursor.cell, clearing) : status;
}

Status
store_tree(const Snapshot *snapshot, uint32_t number, TreeRoot *root)
{
	const TreeRoot trees[STORE_TREES] = {snapshot->root.keys, snapshot->root.revisions,
										 snapshot->root.system};
	Clearing clearing;
	Status status = RUSD_OK;

	if (number < STORE_TREES)
		*root = trees[number];
	else
	{
		status = clearings_oldest(snapshot->access, snapshot->root.keys, number - STORE_TREES,
								  &clearing);
		if (status == RUSD_OK)
			*root = clearing.tree;
	}
	return status;
}

/* ---- may there be another one? ---- */

Status
clearings_measure(const Snapshot *snapshot, uint32_t *count, uint64_t *keys)
{
	TreeCursor cursor;
	Clearing clearing;
	Status status = clearings_first(&cursor, snapshot, &clearing);

	*count = 0;
	*keys = 0;
	for (; status == RUSD_OK; status = clearings_next(&cursor, &clearing))
	{
		bool counts = (int64_t) clearing.main <= snapshot->root.revision;

		*count += counts;
		*keys += counts ? clearing.keys : 0;
	}
	return status == RUSD_END ? RUSD_OK : status;
}

Status
clear_is_allowed(const Snapshot *snapshot, Bytes from, Bytes end, uint64_t keys, bool *result)
{
	uint32_t level =
		atomic_load_explicit(&snapshot->access->shm->root->level, memory_order_relaxed);
	uint32_t count;
	uint64_t cleared;
	Status status;

	*result = false;
	if (level < LEVEL_CLEARED || keys < clear_keys_least || from.length > BOUND_MOST ||
		end.length > BOUND_MOST)
		return RUSD_OK;
	*result = keys >= KEYS_ALWAYS;
	if (*result)
		return RUSD_OK;
	status = clearings_measure(snapshot, &count, &cleared);
	*result = status == RUSD_OK && count < CLEARINGS_MOST;
	return status;
}

uint64_t
clear_leases_most(uint64_t keys)
{
	return LEASES_ALWAYS + keys / KEYS_PER_LEASE;
}

Status
clear_is_possible(const Snapshot *snapshot, Bytes from, Bytes end, uint64_t keys, uint64_t changes,
				  uint64_t most, bool *result)
{
	const LeaseTable *leases = snapshot->access->shm->leases;

	*result = false;
	/* The entry's own puts may have attached keys.  Its deletions may be many more, but attach none. */
	if (keys == 0 || atomic_load_explicit(&leases->with_keys, memory_order_relaxed) >
						 most + Min(changes, LEASES_ALWAYS))
		return RUSD_OK;
	return clear_is_allowed(snapshot, from, end, keys + changes, result);
}
