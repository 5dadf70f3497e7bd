/*
 * cells.c
 *	  Encodes and decodes the heads of versions and of linked history records.
 *
 * For any process with a snapshot, and the applier.  In a packed cell, a version is:
 *
 *		u8			which of the following parts are present
 *		i64			HAS_LEASE: the lease
 *		varints		HAS_PAST: revisions since the key's creation, and the version number
 *		varints		HAS_SKIPS: VersionHead.ordinal and the length of the skip pointers, which follow
 *		u8, varint	HAS_FRAMES: the number of the dictionary, and the original length of the value
 *		bytes		the client's value, or its frames (compress.c)
 *
 * A packed record is empty if it replaced nothing.  Otherwise it has the replaced version's flags
 * and place, and then that version.  Each place is stored as its distance from the previous one.
 * doc/internals/formats/pages.md also describes the fixed layout of other cells.
 *
 * src/backend/storage/store/layout/cells.c
 */
#include "rusd.h"

#include "base/format/protobuf.h"
#include "layout_int.h"

#define HAS_LEASE 1
#define HAS_PAST 2
#define HAS_SKIPS 4
#define HAS_FRAMES 8

#define DICTIONARY_NUMBER 1

/* Like the other take_ functions, consumes the front of *rest, and fails if that is too short. */
static inline bool
take_packed_number(Bytes *rest, uint64_t *number)
{
	const uint8_t *begin = rest->data;

	if (unlikely(rest->length == 0))
		return false;
	*number = varint_take(&rest->data, Min(rest->length, VARINT_MAX));
	rest->length -= (size_t) (rest->data - begin);
	return rest->data[-1] < 0x80;
}

static inline bool
take_fixed_bytes(Bytes *rest, void *to, size_t length)
{
	if (unlikely(rest->length < length))
		return false;
	memcpy(to, rest->data, length);
	*rest = (Bytes){rest->data + length, rest->length - length};
	return true;
}

/* On entry, *place is the place that this one is relative to. */
static inline bool
take_packed_place(Bytes *rest, Place *place)
{
	uint64_t distance;
	uint64_t sub = 0;

	if (!take_packed_number(rest, &distance) ||
		((distance & 1) != 0 && !take_packed_number(rest, &sub)))
		return false;
	place->main -= distance >> 1;
	place->sub = (uint32_t) sub;
	return true;
}

uint8_t *
place_pack(uint8_t *out, uint64_t later_main, Place place)
{
	out = put_varint(out, (later_main - place.main) << 1 | (place.sub != 0));
	return place.sub != 0 ? put_varint(out, place.sub) : out;
}

/* ---- versions ---- */

static Status
fixed_version_head(const TreeCell *version, VersionHead *head)
{
	Bytes value = inline_value(version);
	size_t record = (version->flags & RECORD_TOMBSTONE) != 0 ? 0 : sizeof(KeyRecord);

	head->rungs.length = (version->flags >> RECORD_SKIPS_SHIFT) * sizeof(Place);
	head->length = (uint32_t) (head->rungs.length + record);
	if (unlikely(value.length < head->length))
		return RUSD_DAMAGED;
	if (record > 0)
		memcpy(&head->record, value.data + head->rungs.length, sizeof(KeyRecord));
	return RUSD_OK;
}

/*
 * Continues a head after its skip pointers.  The bound on the length also bounds what readers
 * allocate.  A compaction may have removed the frames, which leaves an empty value (clear.c).
 */
static Status
take_compression(const TreeCell *version, VersionHead *head)
{
	Bytes rest = {inline_value(version).data + head->length,
				  version->value_inline.length - head->length};
	uint64_t stored;
	uint8_t dictionary;

	if (!take_fixed_bytes(&rest, &dictionary, 1) || dictionary != DICTIONARY_NUMBER ||
		!take_packed_number(&rest, &head->original_length) || head->original_length == 0)
		return RUSD_DAMAGED;
	head->length = (uint32_t) (version->value_inline.length - rest.length);
	stored = version->value_length - head->length;
	if (stored == 0)
		head->original_length = 0;
	return head->original_length <= stored * COMPRESSION_RATIO_MAX ? RUSD_OK : RUSD_DAMAGED;
}

Status
version_head(const TreeCell *version, VersionHead *head)
{
	Bytes rest = inline_value(version);
	uint64_t age = 0;
	uint64_t number = 1;
	uint64_t rungs = 0;
	uint8_t parts;

	*head = (VersionHead){.record = {(int64_t) ~version->hi, 1, 0}, .rungs.data = rest.data};
	if (!version->packed)
		return fixed_version_head(version, head);
	if (!take_fixed_bytes(&rest, &parts, 1) ||
		parts > (HAS_LEASE | HAS_PAST | HAS_SKIPS | HAS_FRAMES))
		return RUSD_DAMAGED;
	if ((parts & HAS_LEASE) != 0 && !take_fixed_bytes(&rest, &head->record.lease, sizeof(int64_t)))
		return RUSD_DAMAGED;
	if ((parts & HAS_PAST) != 0 &&
		!(take_packed_number(&rest, &age) && take_packed_number(&rest, &number)))
		return RUSD_DAMAGED;
	if ((parts & HAS_SKIPS) != 0 &&
		!(take_packed_number(&rest, &head->ordinal) && take_packed_number(&rest, &rungs) &&
		  rungs <= Min(rest.length, SKIP_POINTER_BYTES_MAX)))
		return RUSD_DAMAGED;
	head->record.create_revision = (int64_t) (~version->hi - age);
	head->record.version = (int64_t) number;
	head->rungs = (Bytes){rest.data, rungs};
	head->length = (uint32_t) (version->value_inline.length - rest.length + rungs);
	return (parts & HAS_FRAMES) != 0 ? take_compression(version, head) : RUSD_OK;
}

uint8_t *
version_head_pack(uint8_t *out, uint64_t main, const VersionHead *head)
{
	const KeyRecord *record = &head->record;
	uint64_t age = main - (uint64_t) record->create_revision;
	uint8_t *parts = out++;

	Assert(head->rungs.length <= SKIP_POINTER_BYTES_MAX);
	*parts = 0;
	if (record->lease != 0)
	{
		*parts |= HAS_LEASE;
		out = mempcpy(out, &record->lease, sizeof(record->lease));
	}
	if (age != 0 || record->version != 1)
	{
		*parts |= HAS_PAST;
		out = put_varint(put_varint(out, age), (uint64_t) record->version);
	}
	if (head->rungs.length > 0)
	{
		*parts |= HAS_SKIPS;
		out = put_varint(put_varint(out, head->ordinal), head->rungs.length);
		out = mempcpy(out, head->rungs.data, head->rungs.length);
	}
	if (head->original_length > 0)
	{
		*parts |= HAS_FRAMES;
		*out++ = DICTIONARY_NUMBER;
		out = put_varint(out, head->original_length);
	}
	return out;
}

size_t
version_lease_offset(const TreeCell *version)
{
	return version->packed ? 1
						   : (version->flags >> RECORD_SKIPS_SHIFT) * sizeof(Place) +
								 offsetof(KeyRecord, lease);
}

Status
skip_pointers_follow(Bytes *rungs, bool packed, uint32_t count, Place floor, Place *place)
{
	Bytes rest = *rungs;
	Place next = *place;

	for (; count > 0 && rest.length > 0; count--)
	{
		if (!(packed ? take_packed_place(&rest, &next)
					 : take_fixed_bytes(&rest, &next, sizeof(next))))
			return RUSD_DAMAGED;
		if (next.main < floor.main || (next.main == floor.main && next.sub <= floor.sub))
			break;
		*rungs = rest;
		*place = next;
	}
	return RUSD_OK;
}

/* ---- records ---- */

bool
record_head(const TreeCell *record, RecordHead *head, size_t *replaced_offset)
{
	Bytes rest = inline_value(record);
	Place place = {.main = record->hi};
	bool is_valid = true;

	*head = (RecordHead){.main = 0};
	if (!record->packed)
		is_valid =
			take_fixed_bytes(&rest, head, sizeof(*head)) &&
			rest.length >= head->new_length + (head->flags >> RECORD_SKIPS_SHIFT) * sizeof(Place);
	else if (rest.length > 0)
	{
		is_valid = take_fixed_bytes(&rest, &head->flags, 1) && take_packed_place(&rest, &place);
		head->main = place.main;
		head->sub = place.sub;
	}
	*replaced_offset = record->value_inline.length - rest.length + head->new_length;
	return is_valid && (record->flags & RECORD_LINKED) != 0;
}

Status
record_check(const TreeCell *record)
{
	RecordHead head;
	size_t offset;

	return likely(record_head(record, &head, &offset)) ? RUSD_OK : RUSD_DAMAGED;
}

bool
record_replaced(const TreeCell *record, TreeCell *old)
{
	RecordHead head;
	size_t offset;

	Check(record_head(record, &head, &offset));
	cell_assign(old, record);
	old->hi = ~head.main;
	old->lo = ~(uint64_t) head.sub;
	old->flags = (uint8_t) (head.flags & ~RECORD_LIVE);
	cell_skip_value(old, offset);
	return head.main != 0;
}

bool
record_written(const TreeCell *record, TreeCell *new)
{
	RecordHead head;
	size_t offset;

	Check(record_head(record, &head, &offset));
	if (head.new_length == 0 && (record->flags & RECORD_TOMBSTONE) == 0)
		return false;
	cell_assign(new, record);
	new->hi = ~record->hi;
	new->lo = ~record->lo;
	new->flags = record->flags &RECORD_TOMBSTONE;
	cell_skip_value(new, offset - head.new_length);
	new->value_inline.length = head.new_length;
	new->value_length = head.new_length;
	new->value_overflow_page = PAGE_NONE;
	return true;
}

Status
record_open(TreeCell *record)
{
	if ((record->flags & RECORD_LINKED) != 0)
		return record_check(record);
	/* The value of an unlinked record is the key. */
	record->key_inline = record->value_inline;
	record->key_length = record->value_length;
	record->key_overflow_page = record->value_overflow_page;
	record->key_overflow_birth = record->value_overflow_birth;
	return RUSD_OK;
}

bool
cell_compressed_version(const TreeCell *cell, bool is_record, TreeCell *version)
{
	RecordHead head;
	size_t offset = 0;

	/* The cells that describe a bulk delete have no key. */
	if (!cell->packed || cell->key_length == 0 || (is_record && !record_head(cell, &head, &offset)))
		return false;
	if (offset >= cell->value_inline.length || (inline_value(cell).data[offset] & HAS_FRAMES) == 0)
		return false;
	if (is_record)
		return record_replaced(cell, version);
	cell_assign(version, cell);
	return true;
}

size_t
cell_uncompressed_head(const TreeCell *cell, const RangeItem *item, uint8_t out[TREE_INLINE_MAX])
{
	size_t offset = cell->value_length - item->cell.value_length;
	size_t length = offset + item->value_offset - 1 - varint_size(item->value_length);

	Assert(item->is_compressed);
	memcpy(out, inline_value(cell).data, length);
	out[offset] &= (uint8_t) ~HAS_FRAMES;
	return length;
}

void
store_weigh_changes(const TreeCell *cell, TreeSum *sum)
{
	RecordHead head;
	size_t offset;

	memset(sum, 0, sizeof(*sum));
	sum->weight[0] = 1;
	if (!record_head(cell, &head, &offset))
		return;
	sum->weight[1] = (cell->flags & RECORD_TOMBSTONE) != 0;
	sum->weight[0] = sum->weight[1] != 0 || head.main == 0 || (head.flags & RECORD_TOMBSTONE) != 0;
	sum->weight[2] = cell->key_overflow_page != PAGE_NONE || cell->value_overflow_page != PAGE_NONE;
}
