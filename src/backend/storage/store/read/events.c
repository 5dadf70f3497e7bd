/*
 * events.c
 *	  Reads changes for watches, and encodes them as events.
 *
 * src/backend/storage/store/read/events.c
 */
#include "rusd.h"

#include "../reading.h"
#include "base/format/protobuf.h"
#include "storage/store/changed.h"
#include "storage/store/events.h"

/* ==== the history cursor ==== */

/*
 * Reads the history of keys in its order.
 *
 * For backends, and any other process with a snapshot.  The history has a record for each change that
 * compaction has not removed.  So a revision is all that a reader has to remember of his place in it.
 */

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
	return record_open(&change->cell);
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
	if (status == RUSD_OK && (walk->cleared.cell.flags & RECORD_LIVE) == 0)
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
	TreeSum sum;

	/* Moving the cursor by nothing would still decode the record twice more. */
	store_weigh_changes(&walk->cursor.cell, &sum);
	if (walk->change.is_cleared || sum.weight[0] != 0)
		return RUSD_OK;
	return show_change(walk, tree_next_weighted(&walk->cursor, store_weigh_changes));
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

/* ==== encoding ==== */

/*
 * Encodes a change as protobuf's Event, straight from the pages.
 *
 * For backends.  The record of the change has the replaced version, and change_version() finds the
 * new one.  A small event is written in one go.
 * Keys and values in overflow pages come piece by piece.
 */

enum
{
	TAG_EVENT = 0x5a, /* WatchResponse.events */
	TAG_TYPE = 0x08,
	TAG_KV = 0x12,
	TAG_PREVIOUS = 0x1a,
	TYPE_DELETE = 1
};

typedef enum EventPart
{
	PART_HEAD, /* everything before the record */
	PART_KV,
	PART_PREVIOUS,
	PART_DONE
} EventPart;

/* The event of a deletion has only key and mod_revision (WATCH-26). */
static RangeItem
item_of_tombstone(const TreeCell *cell, int64_t revision)
{
	return (RangeItem){.cell = *cell, .mod_revision = revision};
}

/*
 * Returns false if the key was created at this revision, or if the revision is compacted
 * (WATCH-27).
 */
static bool
may_have_previous(const EventEncoder *encoder, const Snapshot *snapshot, const Change *change)
{
	return change->main > snapshot->root.compacted &&
		   (change->is_delete || encoder->kv.create_revision != change->main);
}

static Status
find_previous(EventEncoder *encoder, VersionSource *source)
{
	TreeCell previous;
	Status status = change_previous(source, &previous);

	encoder->has_previous = status == RUSD_OK && (previous.flags & RECORD_TOMBSTONE) == 0;
	if (encoder->has_previous)
		return item_from_cell(&previous, &encoder->previous);
	return status == RUSD_NOT_FOUND ? RUSD_OK : status;
}

Status
event_begin(EventEncoder *encoder, const Snapshot *snapshot, const Change *change,
			bool with_previous, uint64_t *length)
{
	VersionSource source;
	TreeCell version;
	Status status;

	encoder->access = snapshot->access;
	encoder->is_delete = change->is_delete;
	encoder->has_previous = false;
	encoder->part = PART_HEAD;
	encoder->offset = 0;
	status = change_version(&source, snapshot, change, &version);
	if (status == RUSD_OK && change->is_delete)
		encoder->kv = item_of_tombstone(&version, change->main);
	else if (status == RUSD_OK)
		status = item_from_cell(&version, &encoder->kv);
	if (status == RUSD_OK && with_previous && may_have_previous(encoder, snapshot, change))
		status = find_previous(encoder, &source);
	if (status != RUSD_OK)
		return status;
	encoder->length = (encoder->is_delete ? 2 : 0) + item_field_length(&encoder->kv, ITEM_FULL);
	if (encoder->has_previous)
		encoder->length += item_field_length(&encoder->previous, ITEM_FULL);
	*length = framed_size(encoder->length);
	return RUSD_OK;
}

static uint8_t *
event_put_head(const EventEncoder *encoder, uint8_t *out)
{
	*out++ = TAG_EVENT;
	out = put_varint(out, encoder->length);
	if (!encoder->is_delete)
		return out; /* PUT is 0, which protobuf leaves out */
	*out++ = TAG_TYPE;
	*out++ = TYPE_DELETE;
	return out;
}

/*
 * If the event does not fit, or has parts in overflow pages, writes nothing and returns `buffer`.
 */
static uint8_t *
put_whole(EventEncoder *encoder, uint8_t *buffer, size_t max)
{
	uint8_t *out = buffer;

	if (max < framed_size(encoder->length) || !item_is_inline(&encoder->kv, ITEM_FULL) ||
		(encoder->has_previous && !item_is_inline(&encoder->previous, ITEM_FULL)))
		return buffer;
	out = item_put(&encoder->kv, ITEM_FULL, TAG_KV, event_put_head(encoder, out));
	if (encoder->has_previous)
		out = item_put(&encoder->previous, ITEM_FULL, TAG_PREVIOUS, out);
	encoder->part = PART_DONE;
	return out;
}

static size_t
pull_head(EventEncoder *encoder, uint8_t *buffer, size_t max)
{
	uint8_t head[EVENT_HEAD_BYTES];
	size_t left = (size_t) (event_put_head(encoder, head) - head) - encoder->offset;
	size_t length = Min(left, max);

	memcpy(buffer, head + encoder->offset, length);
	encoder->offset += length;
	if (length == left)
	{
		encoder->part = PART_KV;
		encoder_begin(&encoder->item, &encoder->kv, ITEM_FULL, TAG_KV);
	}
	return length;
}

static Status
pull_item(EventEncoder *encoder, uint8_t *buffer, size_t max, size_t *got)
{
	Status status = encoder_pull(&encoder->item, encoder->access, buffer, max, got);

	if (status != RUSD_OK || !encoder_is_done(&encoder->item))
		return status;
	if (encoder->part == PART_KV && encoder->has_previous)
	{
		encoder->part = PART_PREVIOUS;
		encoder_begin(&encoder->item, &encoder->previous, ITEM_FULL, TAG_PREVIOUS);
	}
	else
		encoder->part = PART_DONE;
	return RUSD_OK;
}

Status
event_pull(EventEncoder *encoder, uint8_t *buffer, size_t max, size_t *got)
{
	size_t done = 0;

	*got = 0;
	if (encoder->part == PART_DONE)
		return RUSD_END;
	if (encoder->part == PART_HEAD && encoder->offset == 0)
		done = (size_t) (put_whole(encoder, buffer, max) - buffer);
	while (encoder->part != PART_DONE && done < max)
	{
		size_t length = 0;
		Status status = RUSD_OK;

		if (encoder->part == PART_HEAD)
			length = pull_head(encoder, buffer + done, max - done);
		else
			status = pull_item(encoder, buffer + done, max - done, &length);
		if (status != RUSD_OK)
			return status;
		done += length;
	}
	*got = done;
	return RUSD_OK;
}

/* ==== revisions that changed a range ==== */

/*
 * Finds the revisions that changed a key range, from the version chains of its keys.
 *
 * For any process with a snapshot.  Every key that changed since the compaction revision has a cell,
 * possibly a tombstone, in the tree that the view before the change sees [store-15].  If that tree is
 * a clearing, it knows nothing after the bulk delete, so the result ends there.
 */

void
changed_end(ChangedScan *scan)
{
	free(scan->resume_key);
	scan->resume_key = NULL;
}

static Status
changed_resume_at(ChangedScan *scan, Bytes key, int64_t below)
{
	changed_end(scan);
	scan->resume_key = malloc(key.length);
	if (scan->resume_key == NULL)
		return RUSD_NO_MEMORY;
	memcpy(scan->resume_key, key.data, key.length);
	scan->resume_length = key.length;
	scan->resume_below = below;
	return RUSD_AGAIN;
}

static Status
changed_pause(ChangedScan *scan, PageAccess *access, const TreeCell *cell, int64_t below)
{
	uint8_t *copy;
	Bytes key;
	Status status = cell_key(access, cell, &key, &copy);

	if (status == RUSD_OK)
		status = changed_resume_at(scan, key, below);
	free(copy);
	return status;
}

/* Reports the revisions below `below` in the chain that starts at this cell, newest first. */
static Status
changed_in_chain(ChangedScan *scan, const Snapshot *snapshot, const TreeCell *cell, int64_t below,
				 int64_t *credit, ChangedRevisions *found)
{
	TreeCell version;

	cell_assign(&version, cell);
	while (below > scan->from)
	{
		VersionPlace place;
		uint64_t hi;
		uint64_t lo;
		Status status;

		view_first(below, 0, &hi, &lo);
		status =
			version_rewind(snapshot->access, snapshot->root.revisions, hi, lo, &version, &place);
		if (status != RUSD_OK || place != VERSION_SEEN || (int64_t) ~version.hi < scan->from)
			return status;
		below = (int64_t) ~version.hi;
		found->revisions[found->count++] = below;
		*credit -= SEARCH_WORK;
		if (*credit <= 0 || found->count == lengthof(found->revisions))
			return changed_pause(scan, snapshot->access, cell, below);
	}
	return RUSD_OK;
}

/* Is the cursor past the single key of the scan, or else at or past `end`? */
static Status
changed_is_past(const ChangedScan *scan, const TreeCursor *cursor, Bytes end, bool *is_past)
{
	bool is_point = scan->range_end.length == 0;
	int order = -1;
	Status status = RUSD_OK;

	if (is_point || end.length > 0)
		status =
			tree_cell_compare(cursor->access, &cursor->cell, is_point ? scan->key : end, &order);
	*is_past = is_point ? order > 0 : order >= 0;
	return status;
}

/* Scans the keys in [start, end) of one tree.  An empty `end` is no bound. */
static Status
changed_in_tree(ChangedScan *scan, const Snapshot *snapshot, TreeRoot tree, Bytes start, Bytes end,
				int64_t *credit, ChangedRevisions *found)
{
	TreeCursor cursor;
	const TreeCell *cell = &cursor.cell;
	int order = 0; /* stays 0 for the cells of the key `start` */
	Status status = tree_seek(&cursor, snapshot->access, tree, &(TreeKey){.bytes = start});

	for (; status == RUSD_OK; status = tree_next(&cursor))
	{
		int64_t below = scan->until + 1;
		bool is_past;

		status = changed_is_past(scan, &cursor, end, &is_past);
		if (status == RUSD_OK && order == 0)
			status = tree_cell_compare(snapshot->access, cell, start, &order);
		if (status != RUSD_OK || is_past)
			return status;
		if (order == 0 && scan->resume_below != 0)
			below = Min(below, scan->resume_below);
		/* A pause at `start` would make no progress. */
		if (--*credit < 0 && order != 0)
			return changed_pause(scan, snapshot->access, cell, 0);
		if ((int64_t) ~cell->hi >= scan->from)
			status = changed_in_chain(scan, snapshot, cell, below, credit, found);
		if (status != RUSD_OK)
			return status;
	}
	return status == RUSD_END ? RUSD_OK : status;
}

Status
changed_step(ChangedScan *scan, const Snapshot *snapshot, int64_t *credit, ChangedRevisions *found)
{
	Bytes start = scan->key.length > 0 ? scan->key : FIRST_KEY;
	Bytes end = is_zero_byte(scan->range_end) ? (Bytes){0} : scan->range_end;
	bool is_last;
	Piece piece;
	Status status;

	found->count = 0;
	if (scan->from < changes_begin(snapshot))
		return RUSD_COMPACTED;
	if (scan->resume_key != NULL)
		start = (Bytes){scan->resume_key, scan->resume_length};
	*credit -= SEARCH_WORK;
	status = piece_find(snapshot, scan->from, 0, start, false, &piece);
	if (status == RUSD_OK && piece.main != 0 && (int64_t) piece.main <= scan->until)
	{
		scan->until = (int64_t) piece.main;
		found->revisions[found->count++] = scan->until;
	}
	if (status != RUSD_OK)
		return status;
	is_last = scan->range_end.length == 0 || piece.end.length == 0 ||
			  (end.length > 0 && compare_bytes(end, key_bound_bytes(&piece.end)) <= 0);
	if (!is_last)
		end = key_bound_bytes(&piece.end);
	status = changed_in_tree(scan, snapshot, piece.keys, start, end, credit, found);
	return status != RUSD_OK || is_last ? status : changed_resume_at(scan, end, 0);
}
