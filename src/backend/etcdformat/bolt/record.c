/*
 * record.c
 *	  Reads protobuf messages field by field, without copying them.
 *
 * A file has millions of them, so nothing is copied or allocated.
 *
 * src/backend/etcdformat/bolt/record.c
 */
#include "rusd.h"

#include "etcdformat/bolt/record.h"

enum
{
	WIRE_NUMBER,
	WIRE_EIGHT_BYTES,
	WIRE_BYTES,
	WIRE_FOUR_BYTES = 5
};

static bool
bolt_record_take_number(Bytes *rest, uint64_t *value)
{
	*value = 0;
	for (uint32_t shift = 0; rest->length > 0 && shift < 64; shift += 7)
	{
		uint8_t byte = *rest->data++;

		rest->length--;
		*value |= (uint64_t) (byte & 0x7f) << shift;
		if (byte < 0x80)
			return true;
	}
	return false;
}

static bool
bolt_record_take_bytes(Bytes *rest, uint64_t length, Bytes *bytes)
{
	if (length > rest->length)
		return false;
	*bytes = (Bytes){rest->data, length};
	rest->data += length;
	rest->length -= length;
	return true;
}

Status
record_next(Bytes *rest, RecordField *field)
{
	uint64_t tag;
	uint64_t length;
	bool good;

	if (rest->length == 0)
		return RUSD_END;
	*field = (RecordField){.number = 0};
	if (!bolt_record_take_number(rest, &tag) || tag >> 3 == 0 || tag >> 3 > UINT32_MAX)
		return RUSD_DAMAGED;
	field->number = (uint32_t) (tag >> 3);
	switch (tag & 7)
	{
		case WIRE_NUMBER:
			good = bolt_record_take_number(rest, &field->value);
			break;
		case WIRE_BYTES:
			good = bolt_record_take_number(rest, &length) &&
				   bolt_record_take_bytes(rest, length, &field->bytes);
			break;
		case WIRE_EIGHT_BYTES:
			good = bolt_record_take_bytes(rest, 8, &field->bytes);
			break;
		case WIRE_FOUR_BYTES:
			good = bolt_record_take_bytes(rest, 4, &field->bytes);
			break;
		default:
			good = false;
	}
	return good ? RUSD_OK : RUSD_DAMAGED;
}

Status
record_fields(Bytes record, RecordField *fields, size_t count)
{
	RecordField field;
	Status status;

	memset(fields, 0, count * sizeof(*fields));
	while ((status = record_next(&record, &field)) == RUSD_OK)
		if (field.number < count)
			fields[field.number] = field;
	return status == RUSD_END ? RUSD_OK : status;
}

Status
record_key_value(Bytes record, RecordKeyValue *result)
{
	RecordField field;
	Status status;

	*result = (RecordKeyValue){.version = 0};
	while ((status = record_next(&record, &field)) == RUSD_OK)
	{
		switch (field.number)
		{
			case 1:
				result->key = field.bytes;
				break;
			case 2:
				result->create_revision = (int64_t) field.value;
				break;
			case 3:
				result->mod_revision = (int64_t) field.value;
				break;
			case 4:
				result->version = (int64_t) field.value;
				break;
			case 5:
				result->value = field.bytes;
				break;
			case 6:
				result->lease = (int64_t) field.value;
				break;
			default:
				break;
		}
	}
	return status == RUSD_END ? RUSD_OK : status;
}
