/*
 * record.c
 *	  Writes the record of a change into the history, and links the new version with the replaced one.
 *
 * Applier only.  A long value is not copied: its overflow pages move from the replaced cell to the record.
 * The record has the new version, too, if there is room.  So an event needs no search.  But a store that grows
 * would have all its small values twice, so the first version of a key is left out.
 *
 * Rung i of a version is the latest earlier change of its key with a level above i.  A quarter of all
 * changes have level 1 or more, a quarter of these level 2 or more, and so on.  The new version takes the
 * rungs of the replaced one, and adds that one itself as far as its level goes.  So nothing is read for
 * them.  Changes that are compacted are left out, because no reader goes back so far.
 *
 * src/backend/store/record.c
 */
#include "rusd.h"

#include "store_int.h"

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
	Place place = {.main = ~old->hi, .sub = (uint32_t) ~old->lo};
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

Status
record_change(Store *store, Bytes key, const TreeCell *replaced, const TreeValue *new,
			  TreeValue *linked)
{
	TreeKey at = {.bytes = key, .hi = (uint64_t) store->main, .lo = store->sub};
	RecordHead head = {.main = 0};
	Place rungs[RUNGS_MAX];
	uint32_t count = 0;
	size_t length = new->head.length + new->body.length;
	uint8_t *next = store->version_head;
	Bytes parts[4] = {{(const uint8_t *) &head, sizeof(head)}};

	hash_marks_add(store, key, new);
	if (replaced != NULL)
	{
		head.main = ~replaced->hi;
		head.sub = (uint32_t) ~replaced->lo;
		head.flags = replaced->flags;
		parts[3] = inline_value(replaced);
		count = build_rungs(replaced, store->state.compacted, rungs);
	}
	if (replaced != NULL &&
		tree_record_has_room(key.length, sizeof(head) + length + parts[3].length))
	{
		head.new_length = (uint16_t) length;
		parts[1] = new->head;
		parts[2] = new->body;
	}
	memcpy(next, rungs, count * sizeof(Place));
	next += count * sizeof(Place);
	if (new->head.length > 0)
		memcpy(next, new->head.data, new->head.length);
	*linked =
		(TreeValue){.flags = (uint8_t) (new->flags | RECORD_LINKED | count << RECORD_RUNGS_SHIFT),
					.head = {store->version_head, count * sizeof(Place) + new->head.length},
					.body = new->body};
	if (unlikely(store->imports_compacted) && replaced == NULL)
		return RUSD_OK;
	return tree_append_record(&store->revisions, &at,
							  RECORD_LINKED | (new->flags &RECORD_TOMBSTONE), parts,
							  lengthof(parts), replaced);
}
