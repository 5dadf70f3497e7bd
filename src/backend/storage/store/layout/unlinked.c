/*
 * unlinked.c
 *	  Compaction and HashKV for stores that keep every version in the key index.
 *
 * src/backend/storage/store/layout/unlinked.c
 */
#include "rusd.h"

#include "../store_int.h"
#include "base/activity/metrics.h"

bool
unlinked_gone_after(const Store *store, int64_t revision)
{
	return store->layout.links && revision >= store->turned;
}

/* ==== compaction ==== */

/*
 * Removes the versions that no reader can see after a compaction.
 *
 * Applier only.  Let R be the revision of this compaction, and D that of the compaction before it.
 * The removal looks at the changes in [D, R], in their order.  It removes a change if a later one up
 * to R has replaced it, or if it is a tombstone below R.  It also removes the version that the
 * change itself has replaced.  Only a version up to D can still be there, at most one of each key
 * [store-3].  The interval includes D, because the compaction at D has left its tombstones.
 *
 * So nearly all that goes lies where the walk is, and few pages are copied.
 */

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
unlinked_remove_next(Store *store, PageAccess *access, int64_t revision)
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

/* ==== HashKV ==== */

/*
 * A record at or below the compaction point is hashed only if a compaction at the hashed revision
 * would keep it.  Such a record is the newest of its key up to that revision, and no tombstone.
 * The set of these records is never built in memory, because one search tells whether a record is
 * in it.  There is one exception: if the set is empty, the hash leaves nothing out.  So
 * look_for_kept() first finds out whether the set has any record.  It searches from the revision
 * downwards, and nearly always finds one at once.
 */

/* The value of a record that is not linked is the key.  *key is valid until the next call. */
static Status
key_of(HashJob *job, PageAccess *access, const TreeCell *cell, Bytes *key)
{
	TreeHint hint = {0};

	if (likely(cell->value_inline.length == cell->value_length))
	{
		*key = inline_value(cell);
		return RUSD_OK;
	}
	if (cell->value_length > job->scratch_bytes)
	{
		uint8_t *scratch = realloc(job->scratch, cell->value_length);

		if (scratch == NULL)
			return RUSD_NO_MEMORY;
		job->scratch = scratch;
		job->scratch_bytes = cell->value_length;
	}
	*key = (Bytes){.data = job->scratch, .length = cell->value_length};
	return tree_read_value(access, cell, 0, job->scratch, cell->value_length, &hint);
}

/* Finds what a view sees of a key that the history names. */
static Status
version_at(const Snapshot *snapshot, Bytes key, int64_t view_main, uint64_t view_sub,
		   TreeCell *version)
{
	Status status = version_find(snapshot, key, view_main, view_sub, version);

	return status == RUSD_NOT_FOUND ? RUSD_DAMAGED : status;
}

static inline bool
is_version(const TreeCell *by_key, const TreeCell *by_revision)
{
	return by_key->hi == ~by_revision->hi && by_key->lo == ~by_revision->lo;
}

/*
 * Looks for a record that the compaction would keep.  Begins with the newest record that is hashed,
 * and then looks at older and older ones.
 */
static Status
look_for_kept(HashJob *job, const Snapshot *snapshot, uint32_t records)
{
	TreeCursor cursor;
	TreeKey from = {.hi = job->next_main, .lo = job->next_sub};
	Status status = tree_seek_before(&cursor, snapshot->access, snapshot->root.revisions, &from);

	for (; status == RUSD_OK && records > 0; records--)
	{
		const TreeCell *cell = &cursor.cell;
		TreeCell newest;
		Bytes key;

		job->next_main = cell->hi;
		job->next_sub = cell->lo;
		if ((cell->flags & RECORD_TOMBSTONE) == 0)
		{
			status = key_of(job, snapshot->access, cell, &key);
			if (status == RUSD_OK)
				status = version_at(snapshot, key, job->revision + 1, 0, &newest);
			if (status != RUSD_OK)
				return status;
			job->keep_any = is_version(&newest, cell);
		}
		if (job->keep_any)
			break;
		status = tree_previous(&cursor);
	}
	if (status != RUSD_OK && status != RUSD_END)
		return status;
	if (job->keep_any || status == RUSD_END)
	{
		job->keep_known = true;
		job->next_main = job->next_sub = 0;
	}
	return RUSD_AGAIN;
}

/* In the history, the value of a record that is not linked is the key. */
static TreeCell
tombstone_of(const TreeCell *record)
{
	TreeCell tombstone = *record;

	tombstone.flags = RECORD_TOMBSTONE;
	tombstone.hi = ~record->hi;
	tombstone.lo = ~record->lo;
	tombstone.key_inline = record->value_inline;
	tombstone.key_length = record->value_length;
	tombstone.key_overflow_page = record->value_overflow_page;
	tombstone.key_overflow_birth = record->value_overflow_birth;
	tombstone.value_length = tombstone.value_inline.length = 0;
	tombstone.value_overflow_page = PAGE_NONE;
	return tombstone;
}

static Status
hash_record(HashJob *job, const Snapshot *snapshot, const TreeCell *cell)
{
	int64_t main = (int64_t) cell->hi;
	bool tombstone = (cell->flags & RECORD_TOMBSTONE) != 0;
	bool judged = main <= job->compacted && job->keep_any;
	TreeCell version = tombstone_of(cell);
	uint64_t length = 0;
	Bytes key;
	Status status = RUSD_OK;

	if (tombstone && (judged || main == job->compacted))
		return RUSD_OK;
	if (!tombstone)
	{
		status = key_of(job, snapshot->access, cell, &key);
		if (status == RUSD_OK)
			status = version_at(snapshot, key, judged ? job->revision + 1 : main,
								judged ? 0 : cell->lo + 1, &version);
		if (status == RUSD_OK && judged && !is_version(&version, cell))
			return RUSD_OK;
		if (status == RUSD_OK && !is_version(&version, cell))
			status = RUSD_DAMAGED;
	}
	return status == RUSD_OK ? hash_version(snapshot->access, &version, &job->crc, &length)
							 : status;
}

Status
unlinked_hash_step(HashJob *job, const Snapshot *snapshot, uint32_t records)
{
	TreeCursor cursor;
	TreeKey from;
	uint32_t crc;
	Status status;

	if (!job->keep_known)
		return look_for_kept(job, snapshot, records);
	from = (TreeKey){.hi = job->next_main, .lo = job->next_sub};
	status = tree_seek(&cursor, snapshot->access, snapshot->root.revisions, &from);
	while (status == RUSD_OK && (int64_t) cursor.cell.hi <= job->revision)
	{
		job->next_main = cursor.cell.hi;
		job->next_sub = cursor.cell.lo;
		if (records-- == 0 || hash_job_is_spent(job, snapshot))
			return RUSD_AGAIN;
		crc = job->crc;
		status = hash_record(job, snapshot, &cursor.cell);
		if (status != RUSD_OK)
		{
			/* A page is missing: the next call begins with this record. */
			job->crc = crc;
			return status;
		}
		job->next_sub++;
		status = tree_next(&cursor);
	}
	return status == RUSD_END ? RUSD_OK : status;
}
