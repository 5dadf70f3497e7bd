/*
 * digest.c
 *	  Hashes one version of a key as HashKV does (MAINT-32).
 *
 * For backends and the applier.
 *
 * src/backend/store/digest.c
 */
#include "rusd.h"

#include "port/crc32c.h"
#include "reading.h"

static void
put_big_endian(uint8_t *out, uint64_t value)
{
	for (int i = 7; i >= 0; i--, value >>= 8)
		out[i] = (uint8_t) value;
}

/* The key of etcd's record comes first. */
static void
hash_place(uint64_t main, uint64_t sub, uint8_t flags, uint32_t *crc, uint64_t *length)
{
	uint8_t bytes[18] = {[8] = '_', [17] = 't'};
	size_t count = (flags & RECORD_TOMBSTONE) != 0 ? 18 : 17;

	put_big_endian(bytes, main);
	put_big_endian(bytes + 9, sub);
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

Status
hash_version(PageAccess *access, const TreeCell *version, uint32_t *crc, uint64_t *length)
{
	uint8_t buffer[4096];
	size_t got;
	ItemEncoder encoder;
	RangeItem item;
	Status status = item_from_version(version, &item);

	if (status != RUSD_OK)
		return status;
	hash_place(~version->hi, ~version->lo, version->flags, crc, length);
	/* Of a deletion only the key is encoded. */
	if (item_is_inline(&item, ITEM_FULL) && item_length(&item, ITEM_FULL) <= sizeof(buffer))
	{
		got = (size_t) (item_put(&item, ITEM_FULL, 0, buffer) - buffer);
		*crc = crc32c(*crc, buffer, got);
		*length += got;
		return RUSD_OK;
	}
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
