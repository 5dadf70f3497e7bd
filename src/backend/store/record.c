/*
 * record.c
 *	  Writes the record of a change into the history, and links the new version with the replaced one.
 *
 * Applier only.  A long value is not copied: its overflow pages move from the replaced cell to the record.
 *
 * From LEVEL_PACKED on, a record holds only the replaced version, so a reader of the history has to
 * search for the new one.  Skip pointers (rungs) keep that search short.  They work like a counter
 * in base 16: the newest version points to up to 15 single changes, then to up to 15 groups of 16,
 * and so on.  On a carry, the pointers within the completed group move to the record of its last
 * change.  Each pointer is thus stored once, and a search reads one record per digit.
 *
 * Below that level, a record also holds the new version if that fits and replaces another.
 * Rung i of a version is the latest earlier change of its key with a level above i.  A quarter of all
 * changes have level 1 or more, a quarter of these level 2 or more, and so on.  The new version takes the
 * rungs of the replaced one, and adds that one itself as far as its level goes.  So nothing is read for
 * them.  Changes that are compacted are left out, because no reader goes back so far.
 *
 * src/backend/store/record.c
 */
#include "rusd.h"

#include "store_int.h"

#define RUNGS_BASE 16

/* The values of the two cells that a change writes. */
typedef struct ChangeCells
{
	TreeValue record;
	TreeValue version;
	uint8_t record_head[TREE_INLINE_MAX];
} ChangeCells;

/* ---- below LEVEL_PACKED ---- */

/* Depends on nothing but the place, so it is the same on all members. */
static uint32_t
record_level_of(Place place)
{
	uint64_t mixed = (place.main * 8 + place.sub) * UINT64_C(0x9e3779b97f4a7c15);

	mixed ^= mixed >> 29;
	mixed *= UINT64_C(0xbf58476d1ce4e5b9);
	return mixed >> (64 - 2 * RUNGS_MAX) == 0 ? RUNGS_MAX : (uint32_t) __builtin_clzll(mixed) / 2;
}

/* Returns the number of rungs of the version that replaces `old`. */
static uint32_t
build_rungs(const TreeCell *old, int64_t compacted, Place rungs[RUNGS_MAX])
{
	uint32_t count = old->flags >> RECORD_RUNGS_SHIFT;
	Place place = version_place(old);
	uint32_t level = record_level_of(place);

	/* The record of a version that is not linked would not lead further back. */
	if ((old->flags & RECORD_LINKED) == 0)
		return 0;
	memcpy(rungs, inline_value(old).data, count * sizeof(Place));
	for (uint32_t i = 0; i < level; i++)
		rungs[i] = place;
	count = Max(count, level);
	while (count > 0 && (int64_t) rungs[count - 1].main <= compacted)
		count--;
	return count;
}

static void
link_fixed(Store *store, Bytes key, const TreeCell *replaced, ChangeCells *change)
{
	TreeValue *version = &change->version;
	size_t length = version->head.length + version->body.length;
	RecordHead head = {.main = 0};
	Place rungs[RUNGS_MAX];
	uint32_t count = 0;
	uint8_t *next;

	if (replaced != NULL)
	{
		head = (RecordHead){
			.main = ~replaced->hi, .sub = (uint32_t) ~replaced->lo, .flags = replaced->flags};
		change->record.body = inline_value(replaced);
		count = build_rungs(replaced, store->state.compacted, rungs);
		if (tree_record_has_room(key.length, sizeof(head) + length + replaced->value_inline.length))
			head.new_length = (uint16_t) length;
	}
	next = mempcpy(change->record_head, &head, sizeof(head));
	if (head.new_length > 0)
		next = mempcpy(next, version->head.data, version->head.length);
	if (head.new_length > version->head.length)
		memcpy(next, version->body.data, version->body.length);
	change->record.head.length = sizeof(head) + head.new_length;

	next = mempcpy(store->version_head, rungs, count * sizeof(Place));
	if (version->head.length > 0)
		next = mempcpy(next, version->head.data, version->head.length);
	version->flags |= (uint8_t) (count << RECORD_RUNGS_SHIFT);
	version->head = (Bytes){store->version_head, (size_t) (next - store->version_head)};
}

/* ---- from LEVEL_PACKED on ---- */

/* Converts the skip pointers of an unpacked version. */
static Bytes
pack_rungs(Bytes fixed, uint64_t main, uint8_t *buffer)
{
	uint8_t *next = buffer;

	for (size_t offset = 0; offset < fixed.length; offset += sizeof(Place))
	{
		Place place;

		memcpy(&place, fixed.data + offset, sizeof(place));
		next = place_pack(next, main, place);
		main = place.main;
	}
	return (Bytes){buffer, (size_t) (next - buffer)};
}

/*
 * Divides the skip pointers between the replaced version at `place` and its successor.  If one of
 * them is compacted or they take too much space, the successor gets none and the count restarts.
 * No pointer is ever dropped, because a lagging watch may still read compacted revisions.
 */
static Status
carry_rungs(const Store *store, Place place, VersionHead *old, VersionHead *next, uint8_t *buffer)
{
	static const Place no_floor;
	Bytes rest = old->rungs;
	Place oldest = place;
	uint32_t carried = 0;
	uint8_t *end;
	Status status = rungs_skip(&rest, true, UINT32_MAX, no_floor, &oldest);

	if (status != RUSD_OK || (int64_t) oldest.main <= store->state.compacted ||
		old->rungs.length + PACKED_PLACE_MAX > RUNGS_BYTES_MAX)
		return status;
	next->ordinal = old->ordinal + 1;
	for (uint64_t n = next->ordinal; n > 0 && n % RUNGS_BASE == 0; n /= RUNGS_BASE)
		carried += RUNGS_BASE - 1;

	/* The replaced version itself is the first of the carried changes. */
	rest = old->rungs;
	if (carried > 0)
		status = rungs_skip(&rest, true, carried - 1, no_floor, &place);
	old->rungs.length -= rest.length;
	if (carried > 0 && status == RUSD_OK)
		status = rungs_skip(&rest, true, 1, no_floor, &place);
	end = mempcpy(place_pack(buffer, (uint64_t) store->main, place), rest.data, rest.length);
	next->rungs = (Bytes){buffer, (size_t) (end - buffer)};
	return status;
}

static Status
link_packed(Store *store, const TreeCell *replaced, ChangeCells *change)
{
	VersionHead head = {.record = {.create_revision = store->main, .version = 1}};
	uint8_t rungs[RUNGS_BYTES_MAX];
	uint8_t *end;

	if ((change->version.flags & RECORD_TOMBSTONE) == 0)
		memcpy(&head.record, change->version.head.data, sizeof(head.record));
	if (replaced != NULL)
	{
		Place place = version_place(replaced);
		Bytes value = inline_value(replaced);
		VersionHead old;
		Status status = version_head(replaced, &old);

		if (status == RUSD_OK && replaced->packed)
			status = carry_rungs(store, place, &old, &head, rungs);
		if (status != RUSD_OK)
			return status;
		if (!replaced->packed)
			old.rungs = pack_rungs(old.rungs, place.main, rungs);
		old.ordinal = 0; /* only the newest version needs it */
		change->record_head[0] = replaced->flags & TREE_PACKED_FLAGS;
		end = place_pack(change->record_head + 1, (uint64_t) store->main, place);
		end = version_head_pack(end, place.main, &old);
		change->record.head.length = (size_t) (end - change->record_head);
		change->record.body = (Bytes){value.data + old.length, value.length - old.length};
	}
	end = version_head_pack(store->version_head, (uint64_t) store->main, &head);
	change->version.head = (Bytes){store->version_head, (size_t) (end - store->version_head)};
	return RUSD_OK;
}

Status
record_change(Store *store, Bytes key, const TreeCell *replaced, const TreeValue *new,
			  TreeValue *linked)
{
	TreeKey at = {.bytes = key, .hi = (uint64_t) store->main, .lo = store->sub};
	ChangeCells change;
	Status status = RUSD_OK;

	hash_marks_add(store, key, new);
	change.version = *new;
	change.version.flags |= RECORD_LINKED;
	change.record = (TreeValue){.flags = change.version.flags & (RECORD_LINKED | RECORD_TOMBSTONE),
								.head.data = change.record_head};
	if (store->level >= LEVEL_PACKED)
		status = link_packed(store, replaced, &change);
	else
		link_fixed(store, key, replaced, &change);
	*linked = change.version;
	if (status != RUSD_OK || (unlikely(store->imports_compacted) && replaced == NULL))
		return status;
	return tree_append_record(&store->revisions, &at, &change.record, replaced);
}
