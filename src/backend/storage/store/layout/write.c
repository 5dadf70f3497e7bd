/*
 * write.c
 *	  Writes a change into the key index and the history, in the layout of the feature level.
 *
 * Applier only.  A change takes RECORD_LIVE from the version that it replaces [store-1].
 * A long value is not copied: its overflow pages move from the replaced cell to the record.  A value
 * is compressed once, after it is hashed, and moves to the history in that form.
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
 * src/backend/storage/store/layout/write.c
 */
#include "rusd.h"

#include "../store_int.h"
#include "layout_int.h"

#define RUNGS_BASE 16

/* The values of the two cells that a change writes. */
typedef struct ChangeCells
{
	TreeValue record;
	TreeValue version;
	uint8_t record_head[TREE_INLINE_MAX];
} ChangeCells;

/* ==== the fixed layout ==== */

/* Depends on nothing but the place, so it is the same on all members. */
static uint32_t
record_level_of(Place place)
{
	uint64_t mixed = (place.main * 8 + place.sub) * UINT64_C(0x9e3779b97f4a7c15);

	mixed ^= mixed >> 29;
	mixed *= UINT64_C(0xbf58476d1ce4e5b9);
	return mixed >> (64 - 2 * SKIP_POINTERS_MAX) == 0 ? SKIP_POINTERS_MAX
													  : (uint32_t) __builtin_clzll(mixed) / 2;
}

/* Returns the number of rungs of the version that replaces `old`. */
static uint32_t
build_rungs(const TreeCell *old, int64_t compacted, Place rungs[SKIP_POINTERS_MAX])
{
	uint32_t count = old->flags >> RECORD_SKIPS_SHIFT;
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
	Place rungs[SKIP_POINTERS_MAX];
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
	version->flags |= (uint8_t) (count << RECORD_SKIPS_SHIFT);
	version->head = (Bytes){store->version_head, (size_t) (next - store->version_head)};
}

/* ==== the packed layout ==== */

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
	Status status = skip_pointers_follow(&rest, true, UINT32_MAX, no_floor, &oldest);

	if (status != RUSD_OK || (int64_t) oldest.main <= store->state.compacted ||
		old->rungs.length + PACKED_PLACE_MAX > SKIP_POINTER_BYTES_MAX)
		return status;
	next->ordinal = old->ordinal + 1;
	for (uint64_t n = next->ordinal; n > 0 && n % RUNGS_BASE == 0; n /= RUNGS_BASE)
		carried += RUNGS_BASE - 1;

	/* The replaced version itself is the first of the carried changes. */
	rest = old->rungs;
	if (carried > 0)
		status = skip_pointers_follow(&rest, true, carried - 1, no_floor, &place);
	old->rungs.length -= rest.length;
	if (carried > 0 && status == RUSD_OK)
		status = skip_pointers_follow(&rest, true, 1, no_floor, &place);
	end = mempcpy(place_pack(buffer, (uint64_t) store->main, place), rest.data, rest.length);
	next->rungs = (Bytes){buffer, (size_t) (end - buffer)};
	return status;
}

static Status
link_packed(Store *store, const TreeCell *replaced, ChangeCells *change)
{
	VersionHead head = {.record = {.create_revision = store->main, .version = 1}};
	Bytes original = change->version.body;
	uint8_t rungs[SKIP_POINTER_BYTES_MAX];
	uint8_t *end;

	if ((change->version.flags & RECORD_TOMBSTONE) == 0)
		memcpy(&head.record, change->version.head.data, sizeof(head.record));
	if (compression_is_enabled(store->layout) &&
		value_compress(&store->compressor, original, &change->version.body))
		head.original_length = original.length;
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

/* ==== both linked layouts ==== */

/*
 * Appends the history record for `new`, which replaces `replaced` or nothing (NULL).  Sets *linked to
 * the cell value for the key index.
 */
static Status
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
	if (store->layout.packs)
		status = link_packed(store, replaced, &change);
	else
		link_fixed(store, key, replaced, &change);
	*linked = change.version;
	if (status != RUSD_OK || (unlikely(store->imports_compacted) && replaced == NULL))
		return status;
	return tree_append_record(&store->revisions, &at, &change.record, replaced);
}

/* A change whose new version does not depend on the replaced one. */
typedef struct GivenChange
{
	Store *store;
	Bytes key;
	TreeValue value;
} GivenChange;

static Status
renew_given(void *arg, const TreeCell *replaced, TreeValue *value)
{
	const GivenChange *change = arg;

	return record_change(change->store, change->key, replaced, &change->value, value);
}

/* ==== puts ==== */

/*
 * Copies the value, without the KeyRecord.  The copy is needed because inserting the new version
 * may change the page that has the value.
 */
static Status
copy_value(Store *store, const RangeItem *item, Bytes *value)
{
	uint64_t length = item->value_length;
	Status status = scratch_reserve(&store->value, length);

	if (status == RUSD_OK && length > 0)
		status = value_read(&store->access, item, 0, store->value.data, length, &(ValueReader){0});
	*value = (Bytes){.data = store->value.data, .length = length};
	return status;
}

/* The put that is being applied, and what the new version takes over from the previous one. */
typedef struct Put
{
	Store *store;
	const Op *op;
	KeyRecord record;
	Bytes value;
	int64_t old_lease;
} Put;

static Status
take_over(Put *put, const TreeCell *old)
{
	RangeItem previous;
	Status status = item_from_cell(old, &previous);

	if (status == RUSD_OK && (put->op->header->flags & OP_IGNORE_VALUE) != 0)
		status = copy_value(put->store, &previous, &put->value);
	if (status != RUSD_OK)
		return status;
	put->record.create_revision = previous.create_revision;
	put->record.version = previous.version + 1;
	put->old_lease = previous.lease;
	if ((put->op->header->flags & OP_IGNORE_LEASE) != 0)
		put->record.lease = previous.lease;
	return RUSD_OK;
}

static Status
renew_put(void *arg, const TreeCell *replaced, TreeValue *value)
{
	Put *put = arg;
	TreeValue new = {.flags = RECORD_LIVE,
					 .head = {(const uint8_t *) &put->record, sizeof(put->record)}};
	Status status = RUSD_OK;

	/* If a deleted key is put again, its versions begin anew (KV-5). */
	if (replaced != NULL && (replaced->flags & RECORD_TOMBSTONE) == 0)
		status = take_over(put, replaced);
	new.body = put->value;
	return status == RUSD_OK ? record_change(put->store, put->op->key, replaced, &new, value)
							 : status;
}

/* ==== the unlinked layout ==== */

static const Bytes no_bytes;

static Status
succeed(void *arg, const TreeCell *replaced, Bytes *head, Bytes *body)
{
	Put *put = arg;
	Status status = RUSD_OK;

	/*
	 * If a deleted key is put again, its versions begin anew (KV-5).  tree_insert_newest() would
	 * clear the flags of its tombstone, so put_by_steps() has to put the key.
	 */
	if (replaced != NULL && (replaced->flags & RECORD_TOMBSTONE) != 0)
		return RUSD_AGAIN;
	if (replaced != NULL)
		status = take_over(put, replaced);
	*head = (Bytes){.data = (const uint8_t *) &put->record, .length = sizeof(put->record)};
	*body = put->value;
	return status;
}

/* Puts a key that tree_insert_newest() cannot put in one step. */
static Status
put_by_steps(Store *store, Put *put, const TreeKey *by_key)
{
	TreeCell old;
	Status status = store_find_live(store, by_key->bytes, &old);

	if (status != RUSD_OK && status != RUSD_NOT_FOUND)
		return status;
	if (status == RUSD_OK)
	{
		TreeKey replaced = {.bytes = by_key->bytes, .hi = old.hi, .lo = old.lo};

		status = take_over(put, &old);
		if (status == RUSD_OK)
			status = tree_set_flags(&store->keys, &replaced, 0);
		if (status != RUSD_OK)
			return status;
	}
	return tree_insert(
		&store->keys, by_key, RECORD_LIVE,
		(Bytes){.data = (const uint8_t *) &put->record, .length = sizeof(put->record)}, put->value);
}

static Status
put_unlinked(Store *store, Put *put, const TreeKey *by_key)
{
	Status status = tree_insert_newest(&store->keys, by_key, RECORD_LIVE, succeed, put);

	if (status == RUSD_AGAIN)
		status = put_by_steps(store, put, by_key);
	if (status != RUSD_OK)
		return status;
	return tree_append(&store->revisions,
					   &(TreeKey){.hi = (uint64_t) store->main, .lo = store->sub}, 0, no_bytes,
					   by_key->bytes);
}

static Status
write_unlinked(Store *store, const TreeKey *by_key, const TreeCell *live, const TreeValue *version)
{
	TreeKey by_revision = {.hi = (uint64_t) store->main, .lo = store->sub};
	Status status = RUSD_OK;

	if (live != NULL)
		status = tree_set_flags(
			&store->keys, &(TreeKey){.bytes = by_key->bytes, .hi = live->hi, .lo = live->lo}, 0);
	if (status == RUSD_OK)
		status = tree_insert(&store->keys, by_key, version->flags, version->head, version->body);
	if (status == RUSD_OK)
		status = tree_append(&store->revisions, &by_revision, version->flags & RECORD_TOMBSTONE,
							 no_bytes, by_key->bytes);
	return status;
}

/* ==== the interface ==== */

Status
layout_put(Store *store, const Op *op, int64_t *old_lease, KeyRecord *written)
{
	TreeKey by_key = {.bytes = op->key, .hi = ~(uint64_t) store->main, .lo = ~store->sub};
	Put put = {
		.store = store,
		.op = op,
		.record = {.create_revision = store->main, .version = 1, .lease = op->header->number},
		.value = op->value};
	Status status = store->layout.links ? tree_replace(&store->keys, &by_key, renew_put, &put)
										: put_unlinked(store, &put, &by_key);

	*old_lease = put.old_lease;
	*written = put.record;
	return status;
}

Status
layout_write(Store *store, Bytes key, const TreeCell *live, const TreeValue *version)
{
	TreeKey by_key = {.bytes = key, .hi = ~(uint64_t) store->main, .lo = ~store->sub};
	GivenChange change = {.store = store, .key = key, .value = *version};

	return store->layout.links ? tree_replace(&store->keys, &by_key, renew_given, &change)
							   : write_unlinked(store, &by_key, live, version);
}

Status
layout_clear_lease(Store *store, TreeCursor *cursor, Bytes key)
{
	static const int64_t none;
	Bytes lease = {(const uint8_t *) &none, sizeof(none)};
	size_t offset = offsetof(KeyRecord, lease);
	TreeKey place = {.bytes = key, .hi = cursor->cell.hi, .lo = cursor->cell.lo};
	TreeKey change = {.hi = ~place.hi, .lo = ~place.lo};
	bool is_linked = (cursor->cell.flags & RECORD_LINKED) != 0;
	TreeCell version;
	Status status =
		tree_overwrite(&store->keys, &place, version_lease_offset(&cursor->cell), lease);

	hash_marks_forget(store);
	if (status == RUSD_OK && is_linked && (int64_t) change.hi >= store->state.compaction_done)
	{
		status = tree_seek(cursor, &store->access, store->revisions.root, &change);
		if (status == RUSD_OK && record_written(&cursor->cell, &version))
			status = tree_overwrite(&store->revisions, &change, sizeof(RecordHead) + offset, lease);
	}
	return status == RUSD_OK ? tree_seek(cursor, &store->access, store->keys.root, &place) : status;
}

Status
layout_drop_replaced(Store *store, const TreeCell *record)
{
	TreeKey key = {.hi = record->hi, .lo = record->lo};
	RecordHead head;
	size_t kept;
	Status status = RUSD_OK;

	if ((record->flags & RECORD_LINKED) == 0)
		return RUSD_OK;
	if (!record_head(record, &head, &kept))
		return RUSD_DAMAGED;
	if (head.main >= key.hi || record->value_length <= kept)
		return RUSD_OK;
	head.flags &= (1 << RECORD_SKIPS_SHIFT) - 1;
	if (!record->packed)
		status = tree_overwrite(&store->revisions, &key, 0,
								(Bytes){(const uint8_t *) &head, sizeof(head)});
	return status == RUSD_OK ? tree_shorten(&store->revisions, &key, kept) : status;
}
