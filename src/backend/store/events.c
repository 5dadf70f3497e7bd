/*
 * events.c
 *	  Reads the history of keys in its order.
 *
 * For backends, and any other process with a snapshot.  The history has a record for each change that
 * compaction has not removed.  So a revision is all that a reader has to remember of his place in it.
 *
 * src/backend/store/events.c
 */
#include "rusd.h"

#include "reading.h"
#include "store/events.h"

int64_t
changes_begin(const Snapshot *snapshot)
{
	const ShmRoot *root = snapshot->access->shm->root;
	int64_t begun = atomic_load_explicit(&root->removal_begun, memory_order_relaxed);

	/*
	 * If `begun` is higher than the compacted revision of this root, it belongs to a newer
	 * compaction.  That compaction removes nothing from this root.
	 */
	if (begun == 0 || begun > snapshot->root.compacted)
		begun = snapshot->root.compacted;
	return Max(begun, 1);
}

/* Fills walk->change from the deleted key that walk->cleared stands on. */
static Status
show_cleared(ChangeWalk *walk, uint64_t sub, Status status)
{
	if (status != RUSD_OK)
		return status;
	walk->change.main = (int64_t) walk->cursor.cell.hi;
	walk->change.sub = sub;
	walk->change.is_delete = walk->change.is_cleared = true;
	cell_assign(&walk->change.cell, &walk->cleared.cell);
	return RUSD_OK;
}

/* The cursor stands on the record of a clearing.  Goes to the change `sub`, which belongs to it. */
static Status
enter_clearing(ChangeWalk *walk, uint64_t sub)
{
	const Snapshot *snapshot = walk->snapshot;
	const TreeCell *record = &walk->cursor.cell;
	Clearing clearing;
	Status status = clearing_of_change(snapshot, record->hi, record->lo, &clearing);

	if (status != RUSD_OK)
		return status;
	walk->from = clearing.from;
	walk->end = clearing.end;
	status = tree_seek_weight(&walk->cleared, snapshot->access, clearing.tree, store_weigh_keys,
							  sub - record->lo);
	return show_cleared(walk, sub, status == RUSD_END ? RUSD_DAMAGED : status);
}

/* Fills walk->change from the cell that the cursor stands on. */
static Status
show_change(ChangeWalk *walk, Status status)
{
	const TreeCell *cell = &walk->cursor.cell;
	Change *change = &walk->change;

	if (status != RUSD_OK)
		return status;
	if ((cell->flags & RECORD_CLEARED) != 0)
		return enter_clearing(walk, cell->lo);
	change->main = (int64_t) cell->hi;
	change->sub = cell->lo;
	change->is_delete = (cell->flags & RECORD_TOMBSTONE) != 0;
	change->is_cleared = false;
	cell_assign(&change->cell, cell);
	if ((cell->flags & RECORD_LINKED) != 0)
		return record_check(cell);
	/* The value of such a record is the key. */
	change->cell.key_inline = cell->value_inline;
	change->cell.key_length = cell->value_length;
	change->cell.key_overflow_page = cell->value_overflow_page;
	change->cell.key_overflow_birth = cell->value_overflow_birth;
	return RUSD_OK;
}

/* Is the change `sub` one of those that the record of a clearing stands for? */
static bool
is_among_cleared(const TreeCell *record, uint64_t main, uint64_t sub)
{
	uint64_t keys;

	if ((record->flags & RECORD_CLEARED) == 0 || record->hi != main ||
		record->value_inline.length != sizeof(keys))
		return false;
	memcpy(&keys, inline_value(record).data, sizeof(keys));
	return sub - record->lo < keys;
}

Status
changes_from(ChangeWalk *walk, const Snapshot *snapshot, uint64_t main, uint64_t sub)
{
	TreeRoot history = snapshot->root.revisions;
	TreeKey from = {.hi = main, .lo = sub};
	Status status = RUSD_END;

	walk->snapshot = snapshot;
	if (sub > 0)
		status = tree_seek_before(&walk->cursor, snapshot->access, history, &from);
	if (status == RUSD_OK && is_among_cleared(&walk->cursor.cell, main, sub))
		return enter_clearing(walk, sub);
	if (status != RUSD_OK && status != RUSD_END)
		return status;
	return show_change(walk, tree_seek(&walk->cursor, snapshot->access, history, &from));
}

Status
changes_first(ChangeWalk *walk, const Snapshot *snapshot, int64_t revision)
{
	return changes_from(walk, snapshot, (uint64_t) Max(revision, 0), 0);
}

Status
changes_next_whole(ChangeWalk *walk)
{
	return show_change(walk, tree_next(&walk->cursor));
}

Status
changes_next(ChangeWalk *walk)
{
	Status status;

	if (!walk->change.is_cleared)
		return changes_next_whole(walk);
	status = tree_next(&walk->cleared);
	if (status == RUSD_OK)
		status = tree_next_weighted(&walk->cleared, store_weigh_keys);
	return status == RUSD_END ? changes_next_whole(walk)
							  : show_cleared(walk, walk->change.sub + 1, status);
}

/* Sums up the deleted keys in an interval.  NULL: there is no bound on that side. */
static Status
count_cleared(const ChangeWalk *walk, const TreeKey *from, const TreeKey *to, uint64_t *keys)
{
	const TreeCursor *cleared = &walk->cleared;
	TreeSum sum;
	Status status = tree_sum(cleared->access, cleared->root, store_weigh_keys, from, to, &sum);

	*keys = sum.weight[0];
	return status;
}

Status
changes_clear(const ChangeWalk *walk, Bytes key, Bytes range_end, bool *result)
{
	uint64_t keys = 0;
	TreeKey from;
	TreeKey to;
	bool has_to;
	Status status = RUSD_OK;

	if (interval_bounds(key, range_end, &from, &to, &has_to))
		status = count_cleared(walk, &from, has_to ? &to : NULL, &keys);
	*result = keys > 0;
	return status;
}

Status
changes_next_in(ChangeWalk *walk, Bytes key, Bytes range_end)
{
	TreeKey from = {.bytes = key};
	uint64_t before;
	int order = 0;
	bool is_in;
	Status status = changes_next(walk);

	if (status != RUSD_OK || !walk->change.is_cleared)
		return status;
	status = change_is_in(walk, key, range_end, &is_in);
	if (status == RUSD_OK && !is_in)
		status = tree_cell_compare(walk->cleared.access, &walk->change.cell, key, &order);
	if (status != RUSD_OK || is_in)
		return status;
	/* The keys are in their order, so those in the interval come next, or not at all. */
	if (order >= 0)
		return changes_next_whole(walk);
	status = count_cleared(walk, NULL, &from, &before);
	if (status == RUSD_OK)
		status = tree_seek(&walk->cleared, walk->cleared.access, walk->cleared.root, &from);
	if (status == RUSD_OK)
		status = tree_next_weighted(&walk->cleared, store_weigh_keys);
	return status == RUSD_END ? changes_next_whole(walk)
							  : show_cleared(walk, walk->cursor.cell.lo + before, status);
}

Status
changes_of_keys(ChangeWalk *walk)
{
	return walk->change.is_cleared
			   ? RUSD_OK
			   : show_change(walk, tree_next_weighted(&walk->cursor, store_weigh_changes));
}

Status
change_is_in(const ChangeWalk *walk, Bytes key, Bytes range_end, bool *result)
{
	PageAccess *access = walk->snapshot->access;
	const TreeCell *cell = &walk->change.cell;
	int order;
	Status status = tree_cell_compare(access, cell, key, &order);

	*result = range_end.length == 0 ? order == 0 : order >= 0;
	if (status != RUSD_OK || !*result || range_end.length == 0 || is_zero_byte(range_end))
		return status;
	status = tree_cell_compare(access, cell, range_end, &order);
	*result = order < 0;
	return status;
}

/*
 * Looks for the version of an unlinked change in the tree by key.  Older versions stand behind it there.
 * Returns RUSD_NOT_FOUND if the version has been replaced by a linked one.
 */
static Status
seek_beside(const Snapshot *snapshot, const Change *change, TreeCursor *cursor)
{
	TreeKey seek = {.hi = ~(uint64_t) change->main, .lo = ~change->sub};
	uint8_t *copy;
	Status status = cell_key(snapshot->access, &change->cell, &seek.bytes, &copy);

	if (status == RUSD_OK)
		status = tree_seek(cursor, snapshot->access, snapshot->root.keys, &seek);
	free(copy);
	if (status == RUSD_OK && (cursor->cell.hi != seek.hi || cursor->cell.lo != seek.lo))
		status = RUSD_END;
	return status == RUSD_END ? RUSD_NOT_FOUND : status;
}

Status
change_version(VersionSource *source, const Snapshot *snapshot, const Change *change,
			   TreeCell *version)
{
	bool is_linked = (change->cell.flags & RECORD_LINKED) != 0;
	Status status = RUSD_NOT_FOUND;

	source->snapshot = snapshot;
	source->change = change;
	source->is_beside = false;
	if (change->is_cleared)
	{
		cell_assign(version, &change->cell);
		version->flags = RECORD_TOMBSTONE;
		version->hi = ~(uint64_t) change->main;
		version->lo = ~change->sub;
		version->value_inline.length = 0;
		version->value_length = 0;
		version->value_overflow_page = PAGE_NONE;
		return RUSD_OK;
	}
	if (is_linked && record_written(&change->cell, version))
		return RUSD_OK;
	if (!is_linked)
		status = seek_beside(snapshot, change, &source->cursor);
	if (status == RUSD_OK)
	{
		source->is_beside = true;
		*version = source->cursor.cell;
	}
	if (status != RUSD_NOT_FOUND)
		return status;
	status = version_find_same(snapshot, &change->cell, change->main, change->sub + 1, version);
	/* The history never has a change without its version, so a missing one is damage. */
	if (status == RUSD_NOT_FOUND || (status == RUSD_OK && ((int64_t) ~version->hi != change->main ||
														   ~version->lo != change->sub)))
		return RUSD_DAMAGED;
	return status;
}

/*
 * Older versions stand behind this one.  A transaction may have changed the key several times, so this
 * skips older cells of the same revision.
 */
static Status
previous_beside(TreeCursor *cursor, TreeCell *previous)
{
	TreeCell version = cursor->cell;
	Status status;
	bool same;

	do
	{
		status = tree_next(cursor);
		if (status == RUSD_OK)
			status = same_key(cursor->access, &version, &cursor->cell, &same);
		if (status != RUSD_OK || !same)
			return status == RUSD_OK || status == RUSD_END ? RUSD_NOT_FOUND : status;
	} while (cursor->cell.hi == version.hi);
	*previous = cursor->cell;
	return RUSD_OK;
}

Status
change_previous(VersionSource *source, TreeCell *previous)
{
	const Snapshot *snapshot = source->snapshot;
	const Change *change = source->change;
	VersionPlace place = VERSION_BEHIND;
	Status status = RUSD_OK;
	uint64_t hi;
	uint64_t lo;

	if (source->is_beside)
		return previous_beside(&source->cursor, previous);
	if (change->is_cleared && (int64_t) ~change->cell.hi < change->main)
	{
		*previous = change->cell;
		previous->flags &= (uint8_t) ~RECORD_LIVE;
		return RUSD_OK;
	}
	if ((change->cell.flags & RECORD_LINKED) != 0 && !change->is_cleared &&
		record_replaced(&change->cell, previous))
	{
		view_first(change->main, 0, &hi, &lo);
		status =
			version_go_back(snapshot->access, snapshot->root.revisions, hi, lo, previous, &place);
	}
	/* If the same transaction has cleared the key before, no record leads further back. */
	if (status != RUSD_OK || place == VERSION_SEEN)
		return status;
	return version_find_same(snapshot, &change->cell, change->main, 0, previous);
}
