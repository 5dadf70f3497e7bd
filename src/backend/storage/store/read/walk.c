/*
 * walk.c
 *	  Walks over the keys of an interval, as a view sees them.
 *
 * For backends and the applier.  If the view sees the newest versions, the sums let the walk skip
 * subtrees without a live cell (RECORD_LIVE).  At an older view the walk goes back from the newest
 * version of each key (layout/lookup.c).  If older versions stand behind it, the walk steps over them, or
 * searches if there are many.  A search needs the key in one piece, so for a key with overflow pages
 * it always steps.  The walk allocates nothing [store-4].
 *
 * If many keys were deleted at once since the view, it finds them in other trees (clearings.c).  So it goes
 * from one piece of the interval to the next.
 *
 * src/backend/storage/store/read/walk.c
 */
#include "rusd.h"

#include "../reading.h"

/* After this many steps over the versions of one key, a search is faster than further steps. */
#define STEPS_BEFORE_SEEK 12

bool
interval_bounds(Bytes key, Bytes range_end, TreeKey *from, TreeKey *to, bool *has_to)
{
	*from = (TreeKey){.bytes = key};
	*has_to = true;
	/*
	 * The interval is a single key (KV-20).  In the tree, UINT64_MAX as `hi` and `lo` is a place
	 * behind all versions of the key.
	 */
	if (range_end.length == 0)
		*to = (TreeKey){.bytes = key, .hi = UINT64_MAX, .lo = UINT64_MAX};
	else if (is_zero_byte(range_end)) /* no end (KV-21, KV-22) */
		*has_to = false;
	else if (compare_bytes(range_end, key) <= 0) /* empty (KV-23) */
		return false;
	else
		*to = (TreeKey){.bytes = range_end};
	return true;
}

void
walk_begin(RangeWalk *walk, const Snapshot *snapshot, Bytes key, Bytes range_end, int64_t view_main,
		   uint64_t view_sub, bool newest, bool descending)
{
	Bytes end = is_zero_byte(range_end) ? (Bytes){0} : range_end;

	walk->snapshot = snapshot;
	walk->access = snapshot->access;
	walk->from = key.length > 0 ? key : FIRST_KEY;
	walk->end = range_end;
	walk->point = range_end.length == 0;
	walk->has_end = !walk->point && !is_zero_byte(range_end);
	walk->newest = newest;
	walk->descending = descending;
	walk->known = false;
	walk->only_counts = false;
	walk->is_examined = false;
	walk->started = false;
	walk->passed = false;
	walk->ended = !newest;
	walk->piece.keys = snapshot->root.keys;
	/* At an older view, the first piece is found as if another one had ended before it. */
	walk->piece_from = newest ? walk->from : end;
	walk->piece_end = newest ? end : walk->from;
	walk->done = walk->has_end && compare_bytes(range_end, key) <= 0;
	walk->left = NULL;
	walk->lookups = 0;
	walk->rests = false;
	walk->view_main = view_main;
	walk->view_sub = view_sub;
	view_first(view_main, view_sub, &walk->view_hi, &walk->view_lo);
}

/*
 * Call it before the walk looks at a key.  Returns false if it must not, and has to go on later from
 * where it is.
 */
static inline bool
may_look(RangeWalk *walk)
{
	if (walk->left == NULL)
		return true;
	walk->rests = *walk->left == 0;
	if (!walk->rests)
		--*walk->left;
	return !walk->rests;
}

static inline bool
is_seen(uint64_t hi, uint64_t lo, const TreeCell *cell)
{
	return version_is_seen(hi, lo, cell->hi, cell->lo);
}

static inline bool
can_seek(const TreeCell *cell)
{
	return cell->key_inline.length == cell->key_length;
}

/*
 * Moves to the first cell of the key that does not come before (hi, lo).  If there is none, moves
 * to the next key, and sets *same to false.
 */
static Status
skip_forward(RangeWalk *walk, uint64_t hi, uint64_t lo, bool *same)
{
	TreeCursor *cursor = &walk->cursor;
	TreeCell before;
	Status status;

	for (int steps = 0;; steps++)
	{
		if (is_seen(hi, lo, &cursor->cell))
		{
			*same = true;
			return RUSD_OK;
		}
		if (steps == STEPS_BEFORE_SEEK && can_seek(&before))
			break;
		cell_assign(&before, &cursor->cell);
		status = tree_next(cursor);
		if (status != RUSD_OK)
			return status;
		/*
		 * Within a key, (hi, lo) only rises.  So if this cell has a smaller (hi, lo) than the cell
		 * before it, it belongs to another key.
		 */
		*same = !version_is_first(&cursor->cell) && is_seen(before.hi, before.lo, &cursor->cell);
		if (*same)
			status = same_key(walk->access, &before, &cursor->cell, same);
		if (status != RUSD_OK || !*same)
			return status;
	}
	status = tree_seek(cursor, walk->access, walk->piece.keys,
					   &(TreeKey){.bytes = inline_key(&before), .hi = hi, .lo = lo});
	if (status != RUSD_OK)
		return status;
	return same_key(walk->access, &before, &cursor->cell, same);
}

static Status
is_outside(RangeWalk *walk, bool *outside)
{
	int order;
	Status status;

	*outside = false;
	if (walk->descending)
	{
		status = tree_cell_compare(walk->access, &walk->cursor.cell, walk->piece_from, &order);
		if (status == RUSD_OK)
			*outside = order < 0;
		return status;
	}
	if (walk->piece_end.length == 0)
		return RUSD_OK;
	status = tree_cell_compare(walk->access, &walk->cursor.cell, walk->piece_end, &order);
	if (status == RUSD_OK)
		*outside = order >= 0;
	return status;
}

/* Places the cursor at the first key of the piece, or behind the last one. */
static Status
seek_piece(RangeWalk *walk)
{
	const Piece *piece = &walk->piece;

	walk->started = true;
	if (!walk->descending)
		return tree_seek(&walk->cursor, walk->access, piece->keys,
						 &(TreeKey){.bytes = walk->piece_from});
	return tree_seek_before(&walk->cursor, walk->access, piece->keys,
							walk->piece_end.length > 0 ? &(TreeKey){.bytes = walk->piece_end}
													   : NULL);
}

static Status
next_newest(RangeWalk *walk, RangeItem *item)
{
	TreeCursor *cursor = &walk->cursor;
	Status status;

	if (!may_look(walk))
		return RUSD_AGAIN;
	if (!walk->started)
		status = seek_piece(walk);
	else
		status = walk->descending ? tree_previous(cursor) : tree_next(cursor);
	/* [store-1] Nearly all cells live, and need not be weighed for that. */
	if (status == RUSD_OK && (cursor->cell.flags & RECORD_LIVE) == 0)
		status = walk->descending ? tree_previous_weighted(cursor, store_weigh_keys)
								  : tree_next_weighted(cursor, store_weigh_keys);
	if (status != RUSD_OK)
		return status;
	if (!walk->known)
	{
		bool outside;

		status = is_outside(walk, &outside);
		if (status != RUSD_OK || outside)
			return status == RUSD_OK ? RUSD_END : status;
	}
	return item_from_cell(&cursor->cell, item);
}

/*
 * `first` is the newest version of a key.  If it is linked, and the view does not see it, looks for the
 * version that the view sees.  Sets *place to VERSION_IN_LATER_CELL if that one is not linked.
 */
static Status
look_in_history(RangeWalk *walk, const TreeCell *first, TreeCell *version, VersionPlace *place)
{
	RangeItem item;

	cell_assign(version, first);
	*place = VERSION_SEEN;
	/* A key that lives, and was created before the view, has lived all the time. */
	if (walk->only_counts && (first->flags & RECORD_LIVE) != 0 &&
		item_from_cell(first, &item) == RUSD_OK && item.create_revision < walk->view_main)
		return RUSD_OK;
	walk->lookups += version_has_record(first) && !is_seen(walk->view_hi, walk->view_lo, first);
	return version_rewind(walk->access, walk->snapshot->root.revisions, walk->view_hi,
						  walk->view_lo, version, place);
}

/* The cursor is at the newest version of a key. */
static Status
take_forward(RangeWalk *walk, TreeCell *visible, bool *found)
{
	VersionPlace place;
	Status status = look_in_history(walk, &walk->cursor.cell, visible, &place);

	*found = place == VERSION_SEEN;
	walk->passed = true;
	if (status != RUSD_OK || place != VERSION_IN_LATER_CELL)
		return status;
	status = skip_forward(walk, walk->view_hi, walk->view_lo, found);
	walk->passed = *found;
	if (status == RUSD_OK)
		cell_assign(visible, &walk->cursor.cell);
	return status;
}

static Status
next_at_view(RangeWalk *walk, RangeItem *item)
{
	TreeCell visible;
	Status status = walk->started ? RUSD_OK : seek_piece(walk);
	bool same;

	while (status == RUSD_OK)
	{
		if (walk->passed)
		{
			walk->passed = false;
			status = skip_forward(walk, UINT64_MAX, UINT64_MAX, &same);
			continue;
		}
		/* Who rests goes on at this key.  It must be one of this piece, or others between would be missed. */
		status = is_outside(walk, &same);
		if (status != RUSD_OK || same)
			return status == RUSD_OK ? RUSD_END : status;
		if (!may_look(walk))
			return RUSD_AGAIN;
		status = take_forward(walk, &visible, &same);
		if (status == RUSD_OK && same && (visible.flags & RECORD_TOMBSTONE) == 0)
			return item_from_cell(&visible, item);
	}
	return status;
}

/*
 * The cursor is at the last cell of a key.  Moves to the last cell of the previous key, and sets *first to
 * the first one of this key.  Also finds the newest cell that the view sees.
 */
static Status
step_over_key(RangeWalk *walk, TreeCell *first, TreeCell *visible, bool *found)
{
	TreeCursor *cursor = &walk->cursor;
	Status status;
	bool same;

	*found = false;
	for (int steps = 0; steps < STEPS_BEFORE_SEEK || !can_seek(first); steps++)
	{
		if (is_seen(walk->view_hi, walk->view_lo, &cursor->cell))
		{
			*found = true;
			cell_assign(visible, &cursor->cell);
		}
		cell_assign(first, &cursor->cell);
		status = tree_previous(cursor);
		if (status != RUSD_OK)
			return status;
		same = !version_is_first(first) && is_seen(cursor->cell.hi, cursor->cell.lo, first);
		if (same)
			status = same_key(walk->access, first, &cursor->cell, &same);
		if (status != RUSD_OK || !same)
			return status;
	}
	status =
		tree_seek(cursor, walk->access, walk->piece.keys,
				  &(TreeKey){.bytes = inline_key(first), .hi = walk->view_hi, .lo = walk->view_lo});
	*found = status == RUSD_OK;
	if (status == RUSD_OK)
		status = same_key(walk->access, first, &cursor->cell, found);
	if (*found)
		cell_assign(visible, &cursor->cell);
	if (status == RUSD_OK || status == RUSD_END)
		status = tree_seek(cursor, walk->access, walk->piece.keys,
						   &(TreeKey){.bytes = inline_key(first)});
	if (status != RUSD_OK)
		return status == RUSD_END ? RUSD_DAMAGED : status;
	cell_assign(first, &cursor->cell);
	return tree_previous(cursor);
}

/*
 * The cursor is at the last cell of a key.  Finds the version that the view sees, and moves to the last
 * cell of the previous key.  Sets walk->ended if there is none.
 */
static Status
take_backward(RangeWalk *walk, TreeCell *visible, bool *found)
{
	TreeCell first;
	TreeCell version;
	VersionPlace place;
	Status status = step_over_key(walk, &first, visible, found);

	walk->ended = status == RUSD_END;
	if (status == RUSD_OK || status == RUSD_END)
		status = look_in_history(walk, &first, &version, &place);
	if (status != RUSD_OK || place == VERSION_IN_LATER_CELL)
		return status;
	*found = place == VERSION_SEEN;
	cell_assign(visible, &version);
	return RUSD_OK;
}

static Status
previous_at_view(RangeWalk *walk, RangeItem *item)
{
	TreeCell visible;
	Status status = walk->started ? RUSD_OK : seek_piece(walk);
	bool flag;

	while (status == RUSD_OK)
	{
		status = is_outside(walk, &flag);
		if (status != RUSD_OK || flag)
			return status == RUSD_OK ? RUSD_END : status;
		if (!may_look(walk))
			return RUSD_AGAIN;
		status = take_backward(walk, &visible, &flag);
		if (status == RUSD_OK && flag && (visible.flags & RECORD_TOMBSTONE) == 0)
			return item_from_cell(&visible, item);
		if (walk->ended)
			return status == RUSD_OK ? RUSD_END : status;
	}
	return status;
}

/* Goes on behind the present piece.  Returns RUSD_END if the interval ends with it. */
static Status
next_piece(RangeWalk *walk)
{
	Bytes place = walk->descending ? walk->piece_from : walk->piece_end;
	Piece next;
	Status status;

	walk->done = walk->started &&
				 (place.length == 0 ||
				  (walk->descending ? compare_bytes(place, walk->from) <= 0
									: walk->has_end && compare_bytes(place, walk->end) >= 0));
	if (walk->done)
		return RUSD_END;
	status =
		piece_find(walk->snapshot, walk->view_main, walk->view_sub, place, walk->descending, &next);
	if (status != RUSD_OK)
		return status;
	walk->piece = next;
	walk->piece_from = key_bound_bytes(&walk->piece.from);
	walk->piece_end = key_bound_bytes(&walk->piece.end);
	if (compare_bytes(walk->piece_from, walk->from) < 0)
		walk->piece_from = walk->from;
	if (walk->has_end && (next.end.length == 0 || compare_bytes(walk->piece_end, walk->end) > 0))
		walk->piece_end = walk->end;
	walk->started = walk->passed = walk->ended = false;
	return RUSD_OK;
}

static inline Status
walk_step(RangeWalk *walk, RangeItem *item)
{
	if (walk->done)
		return RUSD_END;
	if (walk->point)
	{
		Status status =
			range_get(walk->snapshot, walk->from, walk->view_main, walk->view_sub, item);

		walk->done = true;
		return status == RUSD_NOT_FOUND ? RUSD_END : status;
	}
	if (walk->newest)
		return next_newest(walk, item);
	for (;;)
	{
		Status status = walk->ended ? next_piece(walk) : RUSD_OK;

		if (status == RUSD_OK)
			status = walk->descending ? previous_at_view(walk, item) : next_at_view(walk, item);
		if (status != RUSD_END || walk->done)
			return status;
		walk->ended = true;
	}
}

Status
walk_next_item(RangeWalk *walk, RangeItem *item)
{
	Status status = walk_step(walk, item);

	if (status == RUSD_OK && !walk->is_examined)
		walk->access->examined +=
			item->cell.key_length + (walk->only_counts ? 0 : item->value_length);
	if (status == RUSD_OK && unlikely(item->cell.key_length >= BYTES_PER_LOOK))
		limit_spend(walk->left, item->cell.key_length / BYTES_PER_LOOK);
	return status;
}
