/*
 * cut.c
 *	  Removes history that is linked: cuts off its beginning.
 *
 * Applier only, from LEVEL_LINKED on.  Let R be the revision of this compaction, and D that of the one
 * before.  No reader goes back to a record below R, so whole leaves of them go unread.  Those of R stay,
 * for a watch that begins there, but without the versions that they have replaced.
 *
 * Before that, the tombstones below R leave the tree by key.  If few keys were deleted since D, their
 * records lead to them.  Else a walk over all keys finds them.  Those of R stay until the next compaction:
 * a transaction may have put the key before it deleted it, and a watch finds that version from there.
 *
 * Clearings below R go as a whole (clear.c).
 *
 * The first compaction at or above the revision at which the cluster got its level also makes that walk.
 * Until then, older versions that are not linked stand behind the newest one.  The walk removes them, and a
 * tombstone only after all that stood behind it.  So no old version comes to life again, also after a
 * crash.  A compaction below that revision removes nothing.
 *
 * src/backend/store/cut.c
 */
#include "rusd.h"

#include "activity/metrics.h"
#include "store_int.h"

/* With fewer keys for a deletion, the walk over all keys is faster. */
#define KEYS_PER_DELETION 32
/* A step of that walk looks at so many keys. */
#define KEYS_PER_STEP 200

static bool
is_compacted_tombstone(const TreeCell *cell, int64_t revision)
{
	return (cell->flags & RECORD_TOMBSTONE) != 0 && (int64_t) ~cell->hi < revision;
}

/* Reads what tree_delete() needs, then removes the cell from the tree by key. */
static Status
remove_cell(Store *store, PageAccess *access, const TreeCell *cell)
{
	TreeKey key = {.hi = cell->hi, .lo = cell->lo};
	uint8_t *copy;
	Status status = tree_follow_chains(access, cell);

	if (status != RUSD_OK)
		return status;
	status = cell_key(access, cell, &key.bytes, &copy);
	/* The cell's own bytes move while it is removed, but the search has ended by then. */
	if (status == RUSD_OK)
		status = tree_delete(&store->keys, &key);
	free(copy);
	return status == RUSD_NOT_FOUND ? RUSD_DAMAGED : status;
}

/* The next step begins with this cell.  If its key cannot be read, the old place stays. */
static Status
remember_place(Cut *cut, PageAccess *access, const TreeCell *cell)
{
	Bytes key;
	uint8_t *copy;
	Status status = cell_key(access, cell, &key, &copy);

	if (status == RUSD_OK)
		status = scratch_reserve(&cut->key, key.length);
	if (status == RUSD_OK)
	{
		memcpy(cut->key.data, key.data, key.length);
		cut->key_length = key.length;
	}
	free(copy);
	return status;
}

/* Looks at some keys, and removes one cell at most.  Returns RUSD_END after the last key. */
static Status
walk_keys(Store *store, PageAccess *access, int64_t revision)
{
	Cut *cut = &store->compaction.cut;
	TreeKey from = {.bytes =
						cut->key_length > 0 ? (Bytes){cut->key.data, cut->key_length} : FIRST_KEY};
	TreeCursor cursor;
	TreeCell first;
	Status status = tree_seek(&cursor, access, store->keys.root, &from);

	for (uint32_t looked = 0; status == RUSD_OK; looked++)
	{
		bool same = false;

		cell_assign(&first, &cursor.cell);
		if (looked == KEYS_PER_STEP)
			return remember_place(cut, access, &first);
		status = tree_next(&cursor);
		if (status == RUSD_OK && (cursor.cell.flags & (RECORD_LIVE | RECORD_LINKED)) == 0)
			status = same_key(access, &first, &cursor.cell, &same);
		if (status != RUSD_OK && status != RUSD_END)
			return status;
		/* A watch that begins at this revision finds unlinked versions of it only here. */
		same = same && (int64_t) ~cursor.cell.hi < revision;
		if (!same && !is_compacted_tombstone(&first, revision))
			continue;
		/* The search for the next key needs this one, which may go now. */
		status = remember_place(cut, access, &first);
		return status == RUSD_OK ? remove_cell(store, access, same ? &cursor.cell : &first)
								 : status;
	}
	return status;
}

/* Looks at one change that may have deleted a key.  Returns RUSD_END after the last one. */
static Status
follow_deletions(Store *store, PageAccess *access, int64_t revision)
{
	Compaction *compaction = &store->compaction;
	TreeKey from = {.hi = compaction->next_main, .lo = compaction->next_sub};
	TreeKey key = {.hi = 0};
	TreeCursor change;
	TreeCursor cursor;
	uint8_t *copy = NULL;
	int order;
	Status status = tree_seek(&change, access, store->revisions.root, &from);

	if (status == RUSD_OK)
		status = tree_next_weighted(&change, store_weigh_changes);
	if (status != RUSD_OK || (int64_t) change.cell.hi > revision)
		return status == RUSD_OK ? RUSD_END : status;
	if ((change.cell.flags & RECORD_TOMBSTONE) != 0)
	{
		status = cell_key(access, &change.cell, &key.bytes, &copy);
		if (status == RUSD_OK)
			status = tree_seek(&cursor, access, store->keys.root, &key);
		if (status == RUSD_OK)
			status = tree_cell_compare(access, &cursor.cell, key.bytes, &order);
		if (status == RUSD_OK && order == 0 && is_compacted_tombstone(&cursor.cell, revision))
			status = remove_cell(store, access, &cursor.cell);
		free(copy);
	}
	if (status != RUSD_OK && status != RUSD_END)
		return status;
	compaction->next_main = change.cell.hi;
	compaction->next_sub = change.cell.lo + 1;
	return RUSD_OK;
}

/*
 * Each change leaves a version behind, its own or the one before, unless it has created a key that goes on.
 * Nobody has counted the changes of a revision, so one is counted for each.
 */
static void
count_removed(Store *store, TreeSum changes, int64_t revision)
{
	int64_t created = (int64_t) (changes.weight[0] - 2 * changes.weight[1]);
	int64_t removed = revision - Max(store->compaction.queue[0].previous, 1) - created;

	count(store->access.area, COUNTER_KEYS_COMPACTED, (uint64_t) Max(removed, 0));
}

static Status
choose_way(Store *store, PageAccess *access, int64_t revision)
{
	Compaction *compaction = &store->compaction;
	int64_t previous = compaction->queue[0].previous;
	TreeKey from = {.hi = (uint64_t) Max(previous, 0)};
	TreeKey to = {.hi = (uint64_t) revision + 1};
	TreeSum changes;
	TreeSum keys;
	Status status =
		tree_sum(access, store->revisions.root, store_weigh_changes, &from, &to, &changes);

	if (status == RUSD_OK)
		status = tree_sum(access, store->keys.root, store_weigh_keys, NULL, NULL, &keys);
	if (status != RUSD_OK)
		return status;
	count_removed(store, changes, revision);
	compaction->cut.key_length = 0;
	compaction->cut.stage =
		previous <= store->turned || changes.weight[1] > keys.weight[0] / KEYS_PER_DELETION
			? CUT_KEYS
			: CUT_DELETIONS;
	return RUSD_OK;
}

/* Whole leaves go first, and then single records at the beginning of the next one. */
static Status
cut_history(Store *store, PageAccess *access, int64_t revision)
{
	TreeKey from = {.hi = (uint64_t) revision};
	TreeCursor first;
	bool done;
	Status status = tree_seek(&first, access, store->revisions.root, &(TreeKey){.hi = 0});

	if (status != RUSD_OK || (int64_t) first.cell.hi >= revision)
		return status == RUSD_OK ? RUSD_END : status;
	store->compaction.cut.oldest = first.cell.hi;
	/* No sum has counted the overflow pages of records that are not linked.  These come first. */
	status = tree_cut(&store->revisions, access, &from,
					  (first.cell.flags & (RECORD_LINKED | RECORD_CLEARED)) == 0, &done);
	if (status != RUSD_OK || !done)
		return status;
	status = tree_follow_chains(access, &first.cell);
	return status == RUSD_OK ? tree_delete(&store->revisions,
										   &(TreeKey){.hi = first.cell.hi, .lo = first.cell.lo})
							 : status;
}

/*
 * Nobody reads any more what the changes at R itself have replaced.  A transaction may have changed a key
 * twice: then the second record may be the only one that has the first version.  Returns RUSD_END after the
 * last change.
 */
static Status
forget_replaced(Store *store, PageAccess *access, int64_t revision)
{
	Cut *cut = &store->compaction.cut;
	TreeKey key = {.hi = (uint64_t) revision, .lo = cut->next_sub};
	RecordHead head;
	TreeCursor cursor;
	const TreeCell *record = &cursor.cell;
	Status status = tree_seek(&cursor, access, store->revisions.root, &key);
	size_t kept;

	if (status != RUSD_OK || (int64_t) record->hi != revision)
		return status == RUSD_OK ? RUSD_END : status;
	status = tree_follow_chains(access, record);
	if (status == RUSD_OK && (record->flags & RECORD_LINKED) != 0)
		status = record_check(record);
	if (status != RUSD_OK)
		return status;
	key.lo = record->lo;
	if (record_head(record, &head, &kept) && head.main < (uint64_t) revision &&
		record->value_length > kept)
	{
		head.flags &= (1 << RECORD_RUNGS_SHIFT) - 1;
		if (!record->packed)
			status = tree_overwrite(&store->revisions, &key, 0,
									(Bytes){(const uint8_t *) &head, sizeof(head)});
		if (status == RUSD_OK)
			status = tree_shorten(&store->revisions, &key, kept);
	}
	cut->next_sub = key.lo + 1;
	return status;
}

static Status
cut_step(Store *store, PageAccess *access, int64_t revision)
{
	Cut *cut = &store->compaction.cut;
	Status status = RUSD_END;

	if (revision < store->turned)
		return RUSD_END;
	switch (cut->stage)
	{
		case CUT_BEGINS:
			return choose_way(store, access, revision);
		case CUT_KEYS:
			status = walk_keys(store, access, revision);
			break;
		case CUT_DELETIONS:
			status = follow_deletions(store, access, revision);
			break;
		case CUT_CLEARINGS:
			status = clear_remove(store, access, revision);
			break;
		case CUT_HISTORY:
			status = cut_history(store, access, revision);
			break;
		case CUT_VALUES:
			status = clear_forget_values(store, access, revision, &cut->next_sub);
			break;
		case CUT_LAST:
			return forget_replaced(store, access, revision);
	}
	if (status != RUSD_END)
		return status;
	cut->stage = cut->stage < CUT_CLEARINGS ? CUT_CLEARINGS : cut->stage + 1;
	cut->next_sub = 0;
	return RUSD_OK;
}

Status
cut_next(Store *store, PageAccess *access, int64_t revision)
{
	Status status = cut_step(store, access, revision);

	store->compaction.cut.steps += status == RUSD_OK;
	return status;
}
