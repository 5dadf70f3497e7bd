/*
 * bytes.c
 *	  Compares keys and values of any length without copying them [store-4].
 *
 * src/backend/store/bytes.c
 */
#include "rusd.h"

#include "reading.h"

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
compare_value(PageAccess *access, const TreeCell *cell, uint64_t from, Bytes bytes, int *order)
{
	uint64_t value_length = cell->value_length - from;
	uint64_t common = Min(value_length, (uint64_t) bytes.length);
	TreeHint hint = {0};

	if (likely(cell->value_inline.length == cell->value_length))
	{
		*order = compare_bytes((Bytes){inline_value(cell).data + from, value_length}, bytes);
		return RUSD_OK;
	}
	for (uint64_t offset = 0; offset < common;)
	{
		uint8_t part[1024];
		uint64_t length = Min(common - offset, sizeof(part));
		Status status = tree_read_value(access, cell, from + offset, part, length, &hint);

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
