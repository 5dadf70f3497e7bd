/*
 * history.c
 *	  Encodes all versions and deletions of keys as etcd stores them.
 *
 * For backends, and any other process with a snapshot.
 *
 * Where versions are linked, the history begins at the compaction point.  Older versions that still live
 * come before it (living.c).  So the copy is that of a store whose last compaction is finished.
 *
 * src/backend/store/history.c
 */
#include "rusd.h"

#include "store/history.h"
#include "store_int.h"

#define SORTED_LEAST 1024
/* history_next() looks at so many keys before it returns. */
#define KEYS_PER_CALL 2000

typedef enum ReaderStage
{
	READER_WALKS, /* over all keys */
	READER_SORTS, /* what it has found */
	READER_COPIES,
	READER_CHANGES
} ReaderStage;

struct HistoryReader
{
	const Snapshot *snapshot;
	bool is_linked;
	int64_t compacted;
	ReaderStage stage;
	bool begun; /* `cursor` or `changes` has its place */
	TreeCursor cursor;
	ChangeWalk changes;
	Living living;
	Lookahead ahead;
	bool keys_measured;
	uint32_t sorted; /* the number of old versions, in the order of revisions */
	uint32_t copied;
};

static void
history_rewind(HistoryReader *reader)
{
	reader->begun = reader->keys_measured = false;
	reader->stage = reader->is_linked && reader->compacted > 0 ? READER_WALKS : READER_CHANGES;
	/* The changes of the compaction point itself are in the history. */
	living_begin(&reader->living, reader->compacted, reader->compacted - 1);
}

Status
history_open(const Snapshot *snapshot, Arena *arena, HistoryReader **result)
{
	HistoryReader *reader = arena_zalloc(arena, sizeof(*reader));
	TreeSum keys;
	TreeSum changes;
	Status status =
		tree_sum(snapshot->access, snapshot->root.keys, store_weigh_keys, NULL, NULL, &keys);
	uint32_t most;
	uint32_t clearings;
	uint64_t cleared;

	if (reader == NULL)
		return RUSD_MEMORY_EXCEEDED;
	if (status == RUSD_OK)
		status = clearings_measure(snapshot, &clearings, &cleared);
	if (status == RUSD_OK)
		status = tree_sum(snapshot->access, snapshot->root.revisions, store_weigh_changes, NULL,
						  NULL, &changes);
	if (status == RUSD_OK)
		status = level_links(snapshot, &reader->is_linked);
	if (status != RUSD_OK)
		return status;
	/* Keys that were deleted since the compaction point lived there. */
	most = (uint32_t) Min(Max(keys.weight[0] + changes.weight[0] + cleared, SORTED_LEAST),
						  SORTED_MOST);
	reader->snapshot = reader->ahead.snapshot = snapshot;
	reader->ahead.budget = arena->budget;
	reader->compacted = Max(snapshot->root.compacted, 0);
	if (reader->is_linked)
	{
		OldVersion *versions = arena_alloc(arena, most * sizeof(OldVersion));

		if (versions == NULL)
			return RUSD_MEMORY_EXCEEDED;
		living_lend(&reader->living, versions, most);
		reader->living.budget = arena->budget;
	}
	history_rewind(reader);
	*result = reader;
	return RUSD_OK;
}

void
history_close(HistoryReader *reader)
{
	living_end(&reader->living);
	lookahead_end(&reader->ahead);
}

/* ---- changes ---- */

/*
 * A compaction at the revision of the change keeps only the last version of each key, and a deletion at
 * exactly that revision (COMPACT-6).
 */
static Status
is_kept(const HistoryReader *reader, bool *kept)
{
	const Change *change = &reader->changes.change;
	TreeCell last;
	Status status;

	*kept = true;
	if (!reader->is_linked || change->main != reader->compacted)
		return RUSD_OK;
	status = version_find_same(reader->snapshot, &change->cell, change->main + 1, 0, &last);
	if (status == RUSD_OK)
		*kept = (int64_t) ~last.hi == change->main && ~last.lo == change->sub;
	if (status != RUSD_NOT_FOUND)
		return status;
	/*
	 * A clearing leaves no tombstone, and takes along one that the same transaction has made before.  It may
	 * also have deleted what this change has put.
	 */
	*kept = change->is_delete;
	return RUSD_OK;
}

static Status
history_next_change(HistoryReader *reader)
{
	bool kept = false;
	Status status = RUSD_OK;

	while (status == RUSD_OK && !kept)
	{
		status = reader->begun ? changes_next(&reader->changes)
							   : changes_first(&reader->changes, reader->snapshot,
											   reader->is_linked ? reader->compacted : 0);
		reader->begun = true;
		if (status == RUSD_OK)
			status = is_kept(reader, &kept);
	}
	return status;
}

/* ---- measuring ---- */

static Status
measure_version(const TreeCell *version, HistorySize *size)
{
	RangeItem item;
	Status status = item_from_version(version, &item);

	if (status != RUSD_OK)
		return status;
	size->records++;
	size->deletions += (version->flags & RECORD_TOMBSTONE) != 0;
	size->bytes += item_length(&item, ITEM_FULL);
	return RUSD_OK;
}

/* Measures the version that the change has replaced or deleted, if any. */
static Status
measure_replaced(const Snapshot *snapshot, const Change *change, HistorySize *size)
{
	TreeCell version;
	Status status;

	if (change->is_cleared)
		return measure_version(&change->cell, size);
	if ((change->cell.flags & RECORD_LINKED) != 0)
		status = record_replaced(&change->cell, &version) ? RUSD_OK : RUSD_NOT_FOUND;
	else
		status = version_find_same(snapshot, &change->cell, change->main, change->sub, &version);
	if (status != RUSD_OK || (version.flags & RECORD_TOMBSTONE) != 0)
		return status == RUSD_NOT_FOUND ? RUSD_OK : status;
	return measure_version(&version, size);
}

static Status
measure_next_change(HistoryReader *reader, HistorySize *size)
{
	const Change *change = &reader->changes.change;
	VersionSource source;
	TreeCell tombstone;
	Status status = history_next_change(reader);

	if (status == RUSD_OK && change->main > reader->compacted)
		status = measure_replaced(reader->snapshot, change, size);
	if (status != RUSD_OK || !change->is_delete)
		return status;
	status = change_version(&source, reader->snapshot, change, &tombstone);
	return status == RUSD_OK ? measure_version(&tombstone, size) : status;
}

/*
 * A version in the copy is either current, or held by the change after the compaction revision that
 * ended it.  So sequential scans of the key index and the history find each one once.
 */
static Status
measure_next(HistoryReader *reader, HistorySize *size)
{
	const Snapshot *snapshot = reader->snapshot;
	TreeCursor *cursor = &reader->cursor;
	Status status;

	if (reader->keys_measured)
		return measure_next_change(reader, size);
	status = reader->begun
				 ? tree_next(cursor)
				 : tree_seek(cursor, snapshot->access, snapshot->root.keys, &(TreeKey){0});
	reader->begun = status != RUSD_END;
	reader->keys_measured = status == RUSD_END && reader->is_linked;
	if (status == RUSD_OK && (!reader->is_linked || (cursor->cell.flags & RECORD_LIVE) != 0))
		return measure_version(&cursor->cell, size);
	return reader->keys_measured ? RUSD_OK : status;
}

Status
history_measure(HistoryReader *reader, uint32_t records, HistorySize *size)
{
	Status status = RUSD_OK;

	for (; status == RUSD_OK && records > 0; records--)
		status = measure_next(reader, size);
	if (status == RUSD_END)
		history_rewind(reader);
	return status;
}

/* ---- copying ---- */

/* Looks at some more keys, and remembers where their cells are.  Returns RUSD_END after the last one. */
static Status
find_old(Living *living, const Snapshot *snapshot)
{
	uint64_t keys = KEYS_PER_CALL;
	RangeItem item;
	OldVersion version;
	Status status = RUSD_OK;

	living_resume(living, snapshot, &keys);
	while (status == RUSD_OK)
	{
		status = living_find(living, &item, &version);
		if (status == RUSD_OK)
		{
			const TreeCursor *cursor = &living->walk.cursor;
			const TreeStep *leaf = &cursor->path[cursor->depth - 1];

			version.page = leaf->number;
			version.birth = leaf->birth;
			version.position = leaf->position;
			status = living_keep(living, &version);
		}
	}
	return living_pause(living, status);
}

/* The youngest version leaves the heap, and takes the place that it leaves free. */
static void
sort_some(HistoryReader *reader)
{
	Living *living = &reader->living;
	OldVersion youngest;

	for (uint32_t i = 0; i < KEYS_PER_CALL; i++)
	{
		if (!living_take(living, &youngest))
		{
			reader->stage = READER_COPIES;
			reader->copied = 0;
			return;
		}
		living->versions[living->count] = youngest;
	}
}

static Status
record_of(const TreeCell *version, HistoryRecord *record)
{
	RangeItem item;
	Status status = item_from_version(version, &item);

	if (status != RUSD_OK)
		return status;
	record->main = (int64_t) ~version->hi;
	record->sub = ~version->lo;
	record->is_delete = (version->flags & RECORD_TOMBSTONE) != 0;
	record->length = item_length(&item, ITEM_FULL);
	encoder_begin(&record->encoder, &item, ITEM_FULL, 0);
	return RUSD_OK;
}

static Status
copy_old(HistoryReader *reader, HistoryRecord *record)
{
	const Snapshot *snapshot = reader->snapshot;
	Living *living = &reader->living;
	const OldVersion *old = &living->versions[reader->copied];
	TreeCell cell;
	TreeCell version;
	Status status;

	if (reader->copied == reader->sorted)
	{
		reader->stage =
			reader->sorted > 0 && living_goes_on(living, old - 1) ? READER_WALKS : READER_CHANGES;
		return RUSD_AGAIN;
	}
	status = tree_cell_at(snapshot->access, old->page, old->birth, old->position, &cell);
	if (status == RUSD_OK && ~cell.hi == old->main && ~cell.lo == old->sub)
		cell_assign(&version, &cell);
	else if (status == RUSD_OK)
		status = version_find_same(snapshot, &cell, reader->compacted + 1, 0, &version);
	if (status == RUSD_NOT_FOUND || (status == RUSD_OK && ~version.hi != old->main))
		status = RUSD_DAMAGED;
	reader->copied++;
	return status == RUSD_OK ? record_of(&version, record) : status;
}

static Status
copy_change(HistoryReader *reader, HistoryRecord *record)
{
	TreeCell version;
	Status status = history_next_change(reader);

	if (status == RUSD_OK)
		status = lookahead_advance(&reader->ahead, &reader->changes.change);
	if (status == RUSD_OK)
		status =
			lookahead_version(&reader->ahead, reader->snapshot, &reader->changes.change, &version);
	return status == RUSD_OK ? record_of(&version, record) : status;
}

Status
history_next(HistoryReader *reader, HistoryRecord *record)
{
	Status status;

	switch (reader->stage)
	{
		case READER_WALKS:
			status = find_old(&reader->living, reader->snapshot);
			if (status != RUSD_END)
				return status == RUSD_OK ? RUSD_AGAIN : status;
			reader->sorted = reader->living.count;
			reader->stage = READER_SORTS;
			return RUSD_AGAIN;
		case READER_SORTS:
			sort_some(reader);
			return RUSD_AGAIN;
		case READER_COPIES:
			return copy_old(reader, record);
		case READER_CHANGES:
			break;
	}
	return copy_change(reader, record);
}

Status
history_begin(ItemEncoder *record, const Snapshot *snapshot, const Change *change, uint64_t *length)
{
	VersionSource source;
	TreeCell version;
	RangeItem item;
	Status status = change_version(&source, snapshot, change, &version);

	if (status == RUSD_OK)
		status = item_from_version(&version, &item);
	if (status != RUSD_OK)
		return status;
	*length = item_length(&item, ITEM_FULL);
	encoder_begin(record, &item, ITEM_FULL, 0);
	return RUSD_OK;
}

Status
history_read(ItemEncoder *record, const Snapshot *snapshot, uint8_t *buffer, size_t length)
{
	size_t got;
	Status status = encoder_pull(record, snapshot->access, buffer, length, &got);

	return status == RUSD_OK && got != length ? RUSD_DAMAGED : status;
}
