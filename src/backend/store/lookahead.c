/*
 * lookahead.c
 *	  Finds the version of each change for readers that scan the history of one snapshot.
 *
 * A packed record holds only the version that it replaced, so a put's own version takes several tree
 * searches to find.  Here a second cursor runs ahead of the reader and enters the location of each
 * replaced version in a direct-mapped cache.  Every hit is verified.  A version that outlives the
 * window, or loses its slot, is searched for.
 *
 * src/backend/store/lookahead.c
 */
#include "rusd.h"

#include "reading.h"

#define SLOT_BITS 17
#define SLOT_COUNT (UINT32_C(1) << SLOT_BITS)
#define SLOTS_BYTES (SLOT_COUNT * sizeof(LookaheadSlot))
/* In records.  The low load factor keeps collisions rare. */
#define WINDOW_RECORDS (SLOT_COUNT / 4)
#define BATCH_RECORDS 64

struct LookaheadSlot
{
	uint64_t birth;
	uint32_t page;
	uint16_t position;
	uint16_t tag; /* 0: empty */
};

/* Fibonacci hashing spreads consecutive revisions evenly.  A transaction uses adjacent slots. */
static LookaheadSlot *
lookahead_slot(const Lookahead *ahead, uint64_t main, uint64_t sub)
{
	uint64_t first = main * UINT64_C(0x9e3779b97f4a7c15) >> (64 - SLOT_BITS);

	return &ahead->slots[(first + sub) % SLOT_COUNT];
}

static uint16_t
lookahead_tag(uint64_t main)
{
	return (uint16_t) (main | 0x8000);
}

/* Without memory for the cache, every version is searched for. */
static Status
lookahead_start(Lookahead *ahead, const Change *change)
{
	const Snapshot *snapshot = ahead->snapshot;

	ahead->started = true;
	if (ahead->budget != NULL && !budget_take_spare(ahead->budget, SLOTS_BYTES))
		return RUSD_END;
	ahead->is_charged = ahead->budget != NULL;
	ahead->slots = calloc(SLOT_COUNT, sizeof(LookaheadSlot));
	if (ahead->slots == NULL)
		return RUSD_END;
	return tree_seek(&ahead->cursor, snapshot->access, snapshot->root.revisions,
					 &(TreeKey){.hi = (uint64_t) change->main, .lo = change->sub});
}

void
lookahead_end(Lookahead *ahead)
{
	free(ahead->slots);
	if (ahead->is_charged)
		ahead->budget->give(ahead->budget, SLOTS_BYTES);
	*ahead = (Lookahead){0};
}

/* Reads one more record, and caches its replaced version unless that is older than `oldest`. */
static Status
lookahead_read(Lookahead *ahead, uint64_t oldest)
{
	TreeCursor *cursor = &ahead->cursor;
	const TreeStep *leaf;
	RecordHead head;
	size_t offset;
	Status status = tree_next(cursor);

	if (status != RUSD_OK || (cursor->cell.flags & RECORD_CLEARED) != 0)
		return status;
	ahead->distance++;
	if (!record_head(&cursor->cell, &head, &offset))
		return RUSD_DAMAGED;
	leaf = &cursor->path[cursor->depth - 1];
	if (head.main >= oldest && leaf->number <= UINT32_MAX)
		*lookahead_slot(ahead, head.main, head.sub) =
			(LookaheadSlot){.birth = leaf->birth,
							.page = (uint32_t) leaf->number,
							.position = (uint16_t) leaf->position,
							.tag = lookahead_tag(head.main)};
	return RUSD_OK;
}

static bool
lookahead_applies(const Lookahead *ahead, const Change *change)
{
	return ahead->snapshot != NULL && !change->is_cleared && change->cell.packed &&
		   (change->cell.flags & RECORD_LINKED) != 0;
}

Status
lookahead_advance(Lookahead *ahead, const Change *change)
{
	Status status = RUSD_OK;

	if (!lookahead_applies(ahead, change) || --ahead->distance >= WINDOW_RECORDS)
		return RUSD_OK;
	if (!ahead->started)
		status = lookahead_start(ahead, change);
	for (uint32_t i = 0; i < BATCH_RECORDS && status == RUSD_OK; i++)
		status = lookahead_read(ahead, (uint64_t) change->main);
	if (status != RUSD_OK)
		ahead->distance = INT64_MAX; /* the cursor is not used again */
	return status == RUSD_END ? RUSD_OK : status;
}

static bool
is_version_of(const TreeCell *version, const Change *change)
{
	return (int64_t) ~version->hi == change->main && ~version->lo == change->sub;
}

static Status
lookahead_cached(const Lookahead *ahead, const Change *change, TreeCell *version)
{
	const LookaheadSlot *slot = lookahead_slot(ahead, (uint64_t) change->main, change->sub);
	TreeCell record;
	Status status;

	if (slot->tag != lookahead_tag((uint64_t) change->main))
		return RUSD_NOT_FOUND;
	status =
		tree_cell_at(ahead->snapshot->access, slot->page, slot->birth, slot->position, &record);
	if (status != RUSD_OK)
		return status;
	return record_replaced(&record, version) && is_version_of(version, change) ? RUSD_OK
																			   : RUSD_NOT_FOUND;
}

/* A piece stays valid for later changes of its keys until the revision of its clearing. */
static bool
piece_has_change(const Piece *piece, Bytes key, const Change *change)
{
	return (uint64_t) change->main < piece->main &&
		   compare_bytes(key, key_bound_bytes(&piece->from)) >= 0 &&
		   (piece->end.length == 0 || compare_bytes(key, key_bound_bytes(&piece->end)) < 0);
}

static Status
lookahead_search(Lookahead *ahead, const Change *change, TreeCell *version)
{
	const Snapshot *snapshot = ahead->snapshot;
	uint8_t *copy;
	Bytes key;
	Status status = cell_key(snapshot->access, &change->cell, &key, &copy);

	if (status == RUSD_OK && !piece_has_change(&ahead->piece, key, change))
		status = piece_find(snapshot, change->main, change->sub + 1, key, false, &ahead->piece);
	if (status == RUSD_OK)
		status = version_find_in(snapshot, ahead->piece.keys, key, change->main, change->sub + 1,
								 version);
	free(copy);
	if (status == RUSD_NOT_FOUND || (status == RUSD_OK && !is_version_of(version, change)))
		return RUSD_DAMAGED;
	return status;
}

Status
lookahead_version(Lookahead *ahead, const Snapshot *snapshot, const Change *change,
				  TreeCell *version)
{
	VersionSource source;
	Status status;

	if (change->is_delete || !lookahead_applies(ahead, change))
		return change_version(&source, snapshot, change, version);
	Assert(snapshot == ahead->snapshot);
	status = ahead->slots != NULL ? lookahead_cached(ahead, change, version) : RUSD_NOT_FOUND;
	return status == RUSD_NOT_FOUND ? lookahead_search(ahead, change, version) : status;
}
