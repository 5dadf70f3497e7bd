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

/* Readers of earlier revisions look at all clearings. */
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
	*clearing = (Clearing){.main = ~cell->hi,
						   .sub = ~cell->lo,
						   .keys = record.keys,
						   .tree = {.page = record.page, .birth = record.birth},
						   .from.length = record.from_length,
						   .end.length = value.length - record.from_length};
	memcpy(clearing->from.data, value.data, clearing->from.length);
	memcpy(clearing->end.data, value.data + record.from_length, clearing->end.length);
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

/* ---- pieces ---- */

/* Is this bound of a clearing at or below the place?  An empty bound is the end of all keys. */
static bool
is_below(Bytes bound, Bytes place, bool before)
{
	int order;

	if (bound.length == 0 || (before && place.length == 0))
		return bound.length > 0;
	order = compare_bytes(bound, place);
	return before ? order < 0 : order <= 0;
}

static void
narrow(Piece *piece, const KeyBound *to, bool below)
{
	Bytes bound = key_bound_bytes(to);

	if (below &&
		(piece->from.length == 0 || compare_bytes(bound, key_bound_bytes(&piece->from)) > 0))
		piece->from = *to;
	if (!below && bound.length > 0 &&
		(piece->end.length == 0 || compare_bytes(bound, key_bound_bytes(&piece->end)) < 0))
		piece->end = *to;
}

/* Does the view see all clearings?  This saves most readers the search for them. */
static bool
sees_clearings(const Snapshot *snapshot, int64_t view_main)
{
	int64_t cleared =
		atomic_load_explicit(&snapshot->access->shm->root->cleared, memory_order_relaxed);

	return view_is_newest(snapshot, view_main) || (cleared != 0 && cleared < view_main);
}

Status
piece_find(const Snapshot *snapshot, int64_t view_main, uint64_t view_sub, Bytes place, bool before,
		   Piece *piece)
{
	TreeCursor cursor;
	Clearing clearing;
	Status status;

	*piece = (Piece){.keys = snapshot->root.keys};
	if (sees_clearings(snapshot, view_main))
		return RUSD_OK;
	/* The view does not see the newest ones.  Of these, the oldest one counts. */
	for (status = clearings_first(&cursor, snapshot, &clearing);
		 status == RUSD_OK && (clearing.main > (uint64_t) view_main ||
							   (clearing.main == (uint64_t) view_main && clearing.sub >= view_sub));
		 status = clearings_next(&cursor, &clearing))
	{
		bool begins = is_below(key_bound_bytes(&clearing.from), place, before);
		bool ends = is_below(key_bound_bytes(&clearing.end), place, before);

		narrow(piece, &clearing.from, begins);
		narrow(piece, &clearing.end, ends);
		if (!begins || ends)
			continue;
		piece->keys = clearing.tree;
		piece->main = clearing.main;
		piece->next_sub = clearing.sub + clearing.keys;
	}
	return status == RUSD_END ? RUSD_OK : status;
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
	status = clearings_measure(snapshot, &count, &cleared);
	*result = status == RUSD_OK && (count < CLEARINGS_MOST || keys >= KEYS_ALWAYS);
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
