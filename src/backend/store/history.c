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
	bool begun; /* `cursor`, `walk` or `changes` has its place */
	TreeCursor cursor;
	RangeWalk walk;
	ChangeWalk changes;
	Living living;
	uint64_t left;   /* keys that this call of history_measure() may still look at */
	uint32_t sorted; /* the number of old versions, in the order of revisions */
	uint32_t copied;
};

static void
history_rewind(HistoryReader *reader)
{
	reader->begun = false;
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
	reader->snapshot = snapshot;
	reader->compacted = Max(snapshot->root.compacted, 0);
	if (reader->is_linked)
	{
		OldVersion *versions = arena_alloc(arena, most * sizeof(OldVersion));

		if (versions == NULL)
			return RUSD_MEMORY_EXCEEDED;
		living_lend(&reader->living, versions, most);
	}
	history_rewind(reader);
	*result = reader;
	return RUSD_OK;
}

void
history_close(HistoryReader *reader)
{
	living_end(&reader->living);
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
history_next_by_key(HistoryReader *reader, TreeCell *version)
{
	Status status = reader->begun ? tree_next(&reader->cursor)
								  : tree_seek(&reader->cursor, reader->snapshot->access,
											  reader->snapshot->root.keys, &(TreeKey){0});

	reader->begun = true;
	*version = reader->cursor.cell;
	return status;
}

static Status
next_living(HistoryReader *reader, TreeCell *version)
{
	static const uint8_t zero[1];
	RangeItem item;
	Status status;

	if (!reader->begun)
		walk_begin(&reader->walk, reader->snapshot, (Bytes){0}, (Bytes){zero, 1},
				   reader->compacted + 1, 0, false, false);
	reader->walk.left = &reader->left;
	reader->begun = true;
	do
		status = walk_next(&reader->walk, &item);
	while (status == RUSD_OK && item.mod_revision >= reader->compacted);
	*version = item.cell;
	return status;
}

static Status
history_next_linked(HistoryReader *reader, TreeCell *version)
{
	VersionSource source;
	Status status = RUSD_END;

	if (reader->stage == READER_WALKS)
		status = next_living(reader, version);
	if (status != RUSD_END)
		return status;
	if (reader->stage == READER_WALKS)
		reader->begun = false;
	reader->stage = READER_CHANGES;
	status = history_next_change(reader);
	return status == RUSD_OK
			   ? change_version(&source, reader->snapshot, &reader->changes.change, version)
			   : status;
}

Status
history_measure(HistoryReader *reader, uint32_t records, HistorySize *size)
{
	Status status = RUSD_OK;

	reader->left = records;
	for (; status == RUSD_OK && records > 0; records--)
	{
		TreeCell version;
		RangeItem item;

		status = reader->is_linked ? history_next_linked(reader, &version)
								   : history_next_by_key(reader, &version);
		if (status == RUSD_OK)
			status = item_from_version(&version, &item);
		if (status != RUSD_OK)
			break;
		size->records++;
		size->deletions += (version.flags & RECORD_TOMBSTONE) != 0;
		size->bytes += item_length(&item, ITEM_FULL);
	}
	if (status == RUSD_END)
		history_rewind(reader);
	return status == RUSD_AGAIN ? RUSD_OK : status;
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
	if (status == RUSD_OK)
		status = version_find_same(snapshot, &cell, reader->compacted + 1, 0, &version);
	if (status == RUSD_NOT_FOUND || (status == RUSD_OK && ~version.hi != old->main))
		status = RUSD_DAMAGED;
	reader->copied++;
	return status == RUSD_OK ? record_of(&version, record) : status;
}

static Status
copy_change(HistoryReader *reader, HistoryRecord *record)
{
	VersionSource source;
	TreeCell version;
	Status status = history_next_change(reader);

	if (status == RUSD_OK)
		status = change_version(&source, reader->snapshot, &reader->changes.change, &version);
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
