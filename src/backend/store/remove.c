/*
 * remove.c
 *	  Removes the versions that no reader can see after a compaction.
 *
 * Applier only.  Let R be the revision of this compaction, and D that of the compaction before it.
 * The removal looks at the changes in [D, R], in their order.  It removes a change if a later one up
 * to R has replaced it, or if it is a tombstone below R.  It also removes the version that the
 * change itself has replaced.  Only a version up to D can still be there, at most one of each key
 * [store-3].  The interval includes D, because the compaction at D has left its tombstones.
 *
 * So nearly all that goes lies where the walk is, and few pages are copied.
 *
 * src/backend/store/remove.c
 */
#include "rusd.h"

#include "activity/metrics.h"
#include "store_int.h"

/* Nothing is removed while fewer pages than this are free. */
#define REMOVAL_RESERVE 24
/* The entry that begins a compaction takes at most this many pages. */
#define COMPACT_ENTRY_PAGES 16

/* What the removal must know about the other versions of the key that a change has written. */
typedef struct Beside
{
	bool has_older;
	TreeKey older; /* in the history */
	bool is_replaced;
} Beside;

static Status
remove_version(Store *store, Bytes key, uint64_t main, uint64_t sub)
{
	Status status = tree_delete(&store->keys, &(TreeKey){.bytes = key, .hi = ~main, .lo = ~sub});

	if (status == RUSD_OK)
		status = tree_delete(&store->revisions, &(TreeKey){.hi = main, .lo = sub});
	if (status == RUSD_OK)
		count(store->access.area, COUNTER_KEYS_COMPACTED, 1);
	return status == RUSD_NOT_FOUND ? RUSD_DAMAGED : status;
}

/*
 * Sets *same to true if the cursor is at a cell of `key`.  `moved` is the status of the function
 * that has moved the cursor there.
 */
static Status
is_of_key(Status moved, TreeCursor *cursor, Bytes key, bool *same)
{
	int order = 1;
	Status status = moved;

	if (status == RUSD_OK)
		status = tree_cell_compare(cursor->access, &cursor->cell, key, &order);
	*same = order == 0;
	return status == RUSD_END ? RUSD_OK : status;
}

/* Changes nothing, but reads the pages that the removal needs. */
static Status
look_beside(const Store *store, PageAccess *access, Bytes key, const TreeKey *change,
			int64_t revision, Beside *beside)
{
	TreeKey version = {.bytes = key, .hi = ~change->hi, .lo = ~change->lo};
	TreeCursor newer;
	TreeCursor older;
	TreeCell own;
	bool has_newer = false;
	Status status = tree_seek(&newer, access, store->keys.root, &version);

	if (status == RUSD_END ||
		(status == RUSD_OK && (newer.cell.hi != version.hi || newer.cell.lo != version.lo)))
		return RUSD_DAMAGED;
	if (status != RUSD_OK)
		return status;
	older = newer;
	status = tree_next(&older);
	status = is_of_key(status, &older, key, &beside->has_older);
	if (status == RUSD_OK && beside->has_older)
	{
		beside->older = (TreeKey){.hi = ~older.cell.hi, .lo = ~older.cell.lo};
		status = tree_follow_chains(access, &older.cell);
		if (status == RUSD_OK)
			status = tree_seek(&older, access, store->revisions.root, &beside->older);
	}
	if (status != RUSD_OK)
		return status == RUSD_END ? RUSD_DAMAGED : status;
	own = newer.cell;
	status = tree_previous(&newer);
	status = is_of_key(status, &newer, key, &has_newer);
	beside->is_replaced = has_newer && (int64_t) ~newer.cell.hi <= revision;
	return status == RUSD_OK && beside->is_replaced ? tree_follow_chains(access, &own) : status;
}

Status
remove_next(Store *store, PageAccess *access, int64_t revision)
{
	Compaction *compaction = &store->compaction;
	TreeKey change = {.hi = compaction->next_main, .lo = compaction->next_sub};
	TreeCursor cursor;
	TreeHint hint = {0};
	Beside beside;
	Bytes key;
	bool goes;
	Status status = tree_seek(&cursor, access, store->revisions.root, &change);

	if (status != RUSD_OK)
		return status;
	if ((int64_t) cursor.cell.hi > revision)
		return RUSD_END;
	change = (TreeKey){.hi = cursor.cell.hi, .lo = cursor.cell.lo};
	/* The key is copied because removing versions changes the pages that it lies in. */
	key.length = cursor.cell.value_length;
	status = scratch_reserve(&store->key, key.length);
	key.data = store->key.data;
	if (status == RUSD_OK)
		status = tree_read_value(access, &cursor.cell, 0, store->key.data, key.length, &hint);
	if (status == RUSD_OK)
		status = look_beside(store, access, key, &change, revision, &beside);
	if (status != RUSD_OK)
		return status;
	goes = beside.is_replaced || ((cursor.cell.flags & RECORD_TOMBSTONE) != 0 &&
								  ((int64_t) change.hi < revision || FAULT(revision_from_records)));
	compaction->next_main = change.hi;
	compaction->next_sub = change.lo + 1;
	if (beside.has_older)
		status = remove_version(store, key, beside.older.hi, beside.older.lo);
	if (status == RUSD_OK && goes)
		status = remove_version(store, key, change.hi, change.lo);
	return status;
}

/*
 * Returns how many pages one step of the removal may take.  A step may remove two versions.  Each
 * version has a path in both trees, and any page of a path may be merged.
 */
uint64_t
removal_pages(const Store *store)
{
	return Max(2 * (tree_insert_pages(&store->keys) + tree_insert_pages(&store->revisions)),
			   REMOVAL_RESERVE);
}

uint64_t
compaction_reserve(const Store *store)
{
	return removal_pages(store) + COMPACT_ENTRY_PAGES;
}
