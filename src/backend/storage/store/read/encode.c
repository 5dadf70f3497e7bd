/*
 * encode.c
 *	  Encodes and compares keys and values in place, straight from the pages.
 *
 * src/backend/storage/store/read/encode.c
 */
#include "rusd.h"

#include "../reading.h"
#include "base/format/protobuf.h"
#include "base/port/crc32c.h"

/* ==== KeyValue ==== */

/*
 * Encodes a version of a key as a protobuf KeyValue, straight from the pages.
 *
 * Backends use it for answers, the applier for hashes.  Fields stand in the order of their numbers:
 * 1 key, 2 create_revision, 3 mod_revision, 4 version, 5 value, 6 lease.  Fields that are 0, and an
 * empty value, are left out.  The weights of the tree by key count these same bytes, and HashKV
 * hashes them (MAINT-32), so there must be one encoder for all.
 */

enum
{
	FIELD_KEY = 1,
	FIELD_CREATE,
	FIELD_MOD,
	FIELD_VERSION,
	FIELD_VALUE,
	FIELD_LEASE
};

typedef enum ItemPart
{
	PART_HEAD, /* everything up to the length of the key */
	PART_KEY,
	PART_MIDDLE, /* everything up to the length of the value */
	PART_VALUE,
	PART_TAIL, /* the lease */
	PART_DONE
} ItemPart;

static inline uint64_t
bytes_length(uint64_t length)
{
	return length == 0 ? 0 : framed_size(length);
}

static inline bool
has_value(const RangeItem *item, ItemForm form)
{
	return form == ITEM_FULL && item->value_length > 0;
}

Status
item_from_cell(const TreeCell *cell, RangeItem *item)
{
	VersionHead head;

	if (unlikely((cell->flags & RECORD_TOMBSTONE) != 0 || version_head(cell, &head) != RUSD_OK))
		return RUSD_DAMAGED;
	cell_assign(&item->cell, cell);
	item->create_revision = head.record.create_revision;
	item->mod_revision = (int64_t) ~cell->hi;
	item->version = head.record.version;
	item->lease = head.record.lease;
	item->value_offset = head.length;
	item->is_compressed = head.original_length > 0;
	item->value_length =
		item->is_compressed ? head.original_length : cell->value_length - head.length;
	return RUSD_OK;
}

Status
item_from_version(const TreeCell *cell, RangeItem *item)
{
	if ((cell->flags & RECORD_TOMBSTONE) == 0)
		return item_from_cell(cell, item);
	cell_assign(&item->cell, cell);
	item->create_revision = item->mod_revision = item->version = item->lease = 0;
	item->value_length = item->value_offset = 0;
	item->is_compressed = false;
	return RUSD_OK;
}

/* The encoded length of the fields that every ItemForm has. */
static inline uint64_t
keys_length(const RangeItem *item)
{
	return bytes_length(item->cell.key_length) +
		   varint_field_size((uint64_t) item->create_revision) +
		   varint_field_size((uint64_t) item->mod_revision) +
		   varint_field_size((uint64_t) item->version);
}

uint64_t
item_length(const RangeItem *item, ItemForm form)
{
	uint64_t length = keys_length(item);

	if (form == ITEM_FULL)
		length += bytes_length(item->value_length);
	if (form != ITEM_KEYS)
		length += varint_field_size((uint64_t) item->lease);
	return length;
}

uint64_t
item_field_length(const RangeItem *item, ItemForm form)
{
	return framed_size(item_length(item, form));
}

__attribute__((flatten)) void
store_weigh_keys(const TreeCell *cell, TreeSum *sum)
{
	RangeItem item;
	uint64_t keys;

	memset(sum, 0, sizeof(*sum));
	if ((cell->flags & RECORD_LIVE) == 0)
		return;
	sum->weight[0] = 1;
	if (item_from_cell(cell, &item) != RUSD_OK)
		return;
	keys = keys_length(&item);
	sum->weight[1] = framed_size(keys + bytes_length(item.value_length) +
								 varint_field_size((uint64_t) item.lease));
	sum->weight[2] = framed_size(keys);
}

void
store_weigh_count(const TreeCell *cell, TreeSum *sum)
{
	*sum = (TreeSum){{1, 0, 0}};
	if (cell->flags != RECORD_LEASE_BLOCK || cell->value_inline.length == 0)
		return;
	sum->weight[0] = inline_value(cell).data[0];
	sum->weight[1] = cell->key_inline.length + cell->value_inline.length;
	sum->weight[2] = cell->key_overflow_page != PAGE_NONE; /* for tree_cut() */
}

bool
item_is_inline(const RangeItem *item, ItemForm form)
{
	const TreeCell *cell = &item->cell;

	return cell->key_inline.length == cell->key_length &&
		   (form != ITEM_FULL ||
			(cell->value_inline.length == cell->value_length && !item->is_compressed));
}

/* Writes what stands before the bytes of the key. */
static uint8_t *
encode_put_head(const RangeItem *item, ItemForm form, uint8_t tag, uint8_t *out)
{
	if (tag != 0)
	{
		*out++ = tag;
		out = put_varint(out, item_length(item, form));
	}
	if (item->cell.key_length == 0)
		return out;
	return put_frame(out, FIELD_KEY, item->cell.key_length);
}

/* Writes what stands between the bytes of key and value. */
static uint8_t *
put_middle(const RangeItem *item, ItemForm form, uint8_t *out)
{
	out = put_varint_field(out, FIELD_CREATE, (uint64_t) item->create_revision);
	out = put_varint_field(out, FIELD_MOD, (uint64_t) item->mod_revision);
	out = put_varint_field(out, FIELD_VERSION, (uint64_t) item->version);
	if (!has_value(item, form))
		return out;
	return put_frame(out, FIELD_VALUE, item->value_length);
}

static uint8_t *
put_tail(const RangeItem *item, ItemForm form, uint8_t *out)
{
	return form == ITEM_KEYS ? out : put_varint_field(out, FIELD_LEASE, (uint64_t) item->lease);
}

uint8_t *
item_put(const RangeItem *item, ItemForm form, uint8_t tag, uint8_t *out)
{
	out = encode_put_head(item, form, tag, out);
	memcpy(out, inline_key(&item->cell).data, item->cell.key_length);
	out = put_middle(item, form, out + item->cell.key_length);
	if (has_value(item, form))
	{
		memcpy(out, inline_value(&item->cell).data + item->value_offset, item->value_length);
		out += item->value_length;
	}
	return put_tail(item, form, out);
}

/* Extends a checksum by the KeyValue of an item whose key and value lie elsewhere. */
static uint32_t
item_checksum(uint32_t crc, const RangeItem *item, Bytes key, Bytes value)
{
	uint8_t small[ITEM_SMALL_BYTES];

	crc = crc32c(crc, small, (size_t) (encode_put_head(item, ITEM_FULL, 0, small) - small));
	crc = crc32c(crc, key.data, key.length);
	crc = crc32c(crc, small, (size_t) (put_middle(item, ITEM_FULL, small) - small));
	if (value.length > 0)
		crc = crc32c(crc, value.data, value.length);
	return crc32c(crc, small, (size_t) (put_tail(item, ITEM_FULL, small) - small));
}

StaticAssert(offsetof(RangeItem, cell) == 0, "encoder_begin() copies what follows the cell");

void
encoder_begin(ItemEncoder *encoder, const RangeItem *item, ItemForm form, uint8_t tag)
{
	const size_t rest = sizeof(item->cell);

	/* A plain assignment would copy all 2 KiB of the cell's buffer. */
	cell_assign(&encoder->item.cell, &item->cell);
	memcpy((uint8_t *) &encoder->item + rest, (const uint8_t *) item + rest, sizeof(*item) - rest);
	encoder->form = form;
	encoder->part = PART_HEAD;
	encoder->offset = 0;
	encoder->small_length =
		(uint32_t) (encode_put_head(item, form, tag, encoder->small) - encoder->small);
}

bool
encoder_is_done(const ItemEncoder *encoder)
{
	return encoder->part == PART_DONE;
}

/*
 * Goes on to the next part.  If that is PART_MIDDLE or PART_TAIL, encodes it into encoder->small.
 */
static void
next_part(ItemEncoder *encoder)
{
	uint8_t *small = encoder->small;

	encoder->part++;
	encoder->offset = 0;
	if (encoder->part == PART_KEY)
		encoder->hint = (TreeHint){0};
	else if (encoder->part == PART_VALUE)
		encoder->value = (ValueReader){0};
	else if (encoder->part == PART_MIDDLE)
		encoder->small_length =
			(uint32_t) (put_middle(&encoder->item, encoder->form, small) - small);
	else if (encoder->part == PART_TAIL)
		encoder->small_length = (uint32_t) (put_tail(&encoder->item, encoder->form, small) - small);
}

static uint64_t
part_length(const ItemEncoder *encoder)
{
	switch (encoder->part)
	{
		case PART_KEY:
			return encoder->item.cell.key_length;
		case PART_VALUE:
			return has_value(&encoder->item, encoder->form) ? encoder->item.value_length : 0;
		default:
			return encoder->small_length;
	}
}

static Status
read_part(ItemEncoder *encoder, PageAccess *access, uint8_t *buffer, size_t length)
{
	const TreeCell *cell = &encoder->item.cell;

	switch (encoder->part)
	{
		case PART_KEY:
			return tree_read_key(access, cell, encoder->offset, buffer, length, &encoder->hint);
		case PART_VALUE:
			return value_read(access, &encoder->item, encoder->offset, buffer, length,
							  &encoder->value);
		default:
			memcpy(buffer, encoder->small + encoder->offset, length);
			return RUSD_OK;
	}
}

Status
encoder_pull(ItemEncoder *encoder, PageAccess *access, uint8_t *buffer, size_t max, size_t *got)
{
	size_t done = 0;

	while (encoder->part != PART_DONE)
	{
		uint64_t left = part_length(encoder) - encoder->offset;
		size_t length = (size_t) Min(left, max - done);

		if (left == 0)
		{
			next_part(encoder);
			continue;
		}
		if (length == 0)
			break;
		Status status = read_part(encoder, access, buffer + done, length);

		if (status != RUSD_OK)
			return status;
		encoder->offset += length;
		done += length;
	}
	*got = done;
	return RUSD_OK;
}

uint64_t
range_item_length(const RangeItem *item, bool keys_only)
{
	return item_length(item, keys_only ? ITEM_KEYS : ITEM_FULL);
}

Status
range_item_encode(const Snapshot *snapshot, const RangeItem *item, bool keys_only, uint8_t *buffer)
{
	ItemForm form = keys_only ? ITEM_KEYS : ITEM_FULL;
	ItemEncoder encoder;
	size_t got;

	if (likely(item_is_inline(item, form)))
	{
		(void) item_put(item, form, 0, buffer);
		return RUSD_OK;
	}
	encoder_begin(&encoder, item, form, 0);
	return encoder_pull(&encoder, snapshot->access, buffer, item_length(item, form), &got);
}

/* ==== comparison ==== */

/* Compares keys and values of any length without copying them [store-4]. */

bool
is_zero_byte(Bytes bytes)
{
	return bytes.length == 1 && bytes.data[0] == 0;
}

Status
same_key(PageAccess *access, const TreeCell *a, const TreeCell *b, bool *same)
{
	size_t common = Min(a->key_inline.length, b->key_inline.length);
	TreeHint hint_a = {0};
	TreeHint hint_b = {0};

	*same = a->key_length == b->key_length &&
			memcmp(inline_key(a).data, inline_key(b).data, common) == 0;
	for (uint64_t offset = common; *same && offset < a->key_length;)
	{
		uint8_t bytes_a[512];
		uint8_t bytes_b[512];
		uint64_t length = Min(a->key_length - offset, sizeof(bytes_a));
		Status status = tree_read_key(access, a, offset, bytes_a, length, &hint_a);

		if (status == RUSD_OK)
			status = tree_read_key(access, b, offset, bytes_b, length, &hint_b);
		if (status != RUSD_OK)
			return status;
		*same = memcmp(bytes_a, bytes_b, length) == 0;
		offset += length;
	}
	return RUSD_OK;
}

Status
compare_value(PageAccess *access, const RangeItem *item, Bytes bytes, int *order)
{
	const TreeCell *cell = &item->cell;
	uint64_t value_length = item->value_length;
	uint64_t common = Min(value_length, (uint64_t) bytes.length);
	ValueReader reader = {0};

	if (likely(cell->value_inline.length == cell->value_length && !item->is_compressed))
	{
		*order = compare_bytes((Bytes){inline_value(cell).data + item->value_offset, value_length},
							   bytes);
		return RUSD_OK;
	}
	for (uint64_t offset = 0; offset < common;)
	{
		uint8_t part[1024];
		uint64_t length = Min(common - offset, sizeof(part));
		Status status = value_read(access, item, offset, part, length, &reader);

		if (status != RUSD_OK)
			return status;
		*order = memcmp(part, bytes.data + offset, length);
		if (*order != 0)
			return RUSD_OK;
		offset += length;
	}
	*order = value_length < bytes.length ? -1 : value_length > bytes.length;
	return RUSD_OK;
}

Bytes
take_string(const uint8_t **next, const uint8_t *end)
{
	uint32_t length;
	Bytes string = {0};

	if ((size_t) (end - *next) < sizeof(length))
		return string;
	memcpy(&length, *next, sizeof(length));
	if ((size_t) (end - *next) - sizeof(length) < length)
		return string;
	string = (Bytes){.data = *next + sizeof(length), .length = length};
	*next += sizeof(length) + length;
	return string;
}

uint8_t *
put_string(uint8_t *out, Bytes string)
{
	uint32_t length = (uint32_t) string.length;

	memcpy(out, &length, sizeof(length));
	if (length > 0)
		memcpy(out + sizeof(length), string.data, length);
	return out + sizeof(length) + length;
}

Status
cell_key(PageAccess *access, const TreeCell *cell, Bytes *key, uint8_t **copy)
{
	TreeHint hint = {0};

	*copy = NULL;
	*key = inline_key(cell);
	if (likely(cell->key_inline.length == cell->key_length))
		return RUSD_OK;
	*copy = malloc(cell->key_length);
	if (*copy == NULL)
		return RUSD_NO_MEMORY;
	*key = (Bytes){*copy, cell->key_length};
	return tree_read_key(access, cell, 0, *copy, cell->key_length, &hint);
}

/* ==== checksums of versions ==== */

#define PLACE_BYTES_MAX 18
#define HASH_BUFFER_BYTES 4096

StaticAssert(PLACE_BYTES_MAX + TREE_INLINE_MAX + 3 * ITEM_SMALL_BYTES <= HASH_BUFFER_BYTES,
			 "any inline version fits");

static void
put_big_endian(uint8_t *out, uint64_t value)
{
	value = __builtin_bswap64(value);
	memcpy(out, &value, sizeof(value));
}

/* The key of etcd's record comes first. */
static size_t
put_place(uint64_t main, uint64_t sub, uint8_t flags, uint8_t out[PLACE_BYTES_MAX])
{
	put_big_endian(out, main);
	out[8] = '_';
	put_big_endian(out + 9, sub);
	out[17] = 't';
	return (flags & RECORD_TOMBSTONE) != 0 ? 18 : 17;
}

static void
hash_place(uint64_t main, uint64_t sub, uint8_t flags, uint32_t *crc, uint64_t *length)
{
	uint8_t bytes[PLACE_BYTES_MAX];
	size_t count = put_place(main, sub, flags, bytes);

	*crc = crc32c(*crc, bytes, count);
	*length += count;
}

void
hash_new_version(Place place, Bytes key, const TreeValue *version, uint32_t *crc, uint64_t *length)
{
	RangeItem item = {.cell.key_length = key.length};

	if ((version->flags & RECORD_TOMBSTONE) == 0)
	{
		KeyRecord record;

		Check(version->head.length == sizeof(record));
		memcpy(&record, version->head.data, sizeof(record));
		item.create_revision = record.create_revision;
		item.mod_revision = (int64_t) place.main;
		item.version = record.version;
		item.lease = record.lease;
		item.value_length = version->body.length;
	}
	hash_place(place.main, place.sub, version->flags, crc, length);
	*crc = item_checksum(*crc, &item, key, version->body);
	*length += item_length(&item, ITEM_FULL);
}

__attribute__((flatten)) Status
hash_version(PageAccess *access, const TreeCell *version, uint32_t *crc, uint64_t *length)
{
	uint8_t buffer[HASH_BUFFER_BYTES];
	size_t got;
	ItemEncoder encoder;
	RangeItem item;
	Status status = item_from_version(version, &item);

	if (status != RUSD_OK)
		return status;
	/* Of a deletion only the key is encoded. */
	if (item_is_inline(&item, ITEM_FULL))
	{
		got = put_place(~version->hi, ~version->lo, version->flags, buffer);
		got = (size_t) (item_put(&item, ITEM_FULL, 0, buffer + got) - buffer);
		*crc = crc32c(*crc, buffer, got);
		*length += got;
		return RUSD_OK;
	}
	hash_place(~version->hi, ~version->lo, version->flags, crc, length);
	encoder_begin(&encoder, &item, ITEM_FULL, 0);
	while (!encoder_is_done(&encoder))
	{
		status = encoder_pull(&encoder, access, buffer, sizeof(buffer), &got);
		if (status != RUSD_OK)
			return status;
		*crc = crc32c(*crc, buffer, got);
		*length += got;
	}
	return RUSD_OK;
}
