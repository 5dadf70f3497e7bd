/*
 * changed.c
 *	  Finds the revisions that changed a key range, from the version chains of its keys.
 *
 * For any process with a snapshot.  Every key that changed since the compaction revision has a cell,
 * possibly a tombstone, in the tree that the view before the change sees [store-15].  If that tree is
 * a clearing, it knows nothing after the bulk delete, so the result ends there.
 *
 * src/backend/store/changed.c
 */
#include "rusd.h"

#include "reading.h"
#include "store/changed.h"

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
			version_go_back(snapshot->access, snapshot->root.revisions, hi, lo, &version, &place);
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
