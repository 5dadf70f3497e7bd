/*
 * protobuf.h
 *	  Writes protobuf by hand.  Some answers are too frequent or too large to be built as messages first.
 *
 * src/include/base/format/protobuf.h
 */
#ifndef FORMAT_PROTOBUF_H
#define FORMAT_PROTOBUF_H

#define WIRE_VARINT 0
#define WIRE_FIXED64 1
#define WIRE_BYTES 2
#define WIRE_FIXED32 5

/* The tag of a field whose number is below 16.  It takes one byte. */
#define WIRE_TAG(number, type) ((uint8_t) ((number) << 3 | (type)))

static inline size_t
varint_size(uint64_t value)
{
	/* A byte has 7 bits of the value.  A value of 0 takes one byte too. */
	return (size_t) (63 - __builtin_clzll(value | 1)) / 7 + 1;
}

static inline uint8_t *
put_varint(uint8_t *at, uint64_t value)
{
	while (value >= 0x80)
	{
		*at++ = (uint8_t) (value | 0x80);
		value >>= 7;
	}
	*at++ = (uint8_t) value;
	return at;
}

#define VARINT_MAX ((size_t) 10)

/*
 * Reads a varint and advances *at.  Stops after `limit` bytes, from 1 to VARINT_MAX; the high bit of
 * the last byte read then shows whether the varint was truncated.
 */
static inline uint64_t
varint_take(const uint8_t **at, size_t limit)
{
	const uint8_t *next = *at;
	uint64_t value = *next & 0x7f;

#pragma GCC unroll 4
	for (size_t i = 1; *next++ >= 0x80; i++)
	{
		if (i == limit)
			break;
		value |= (uint64_t) (*next & 0x7f) << 7 * i;
	}
	*at = next;
	return value;
}

/* A value of 0 is left out.  The number of the field must be below 16. */
static inline size_t
varint_field_size(uint64_t value)
{
	return value == 0 ? 0 : 1 + varint_size(value);
}

static inline uint8_t *
put_varint_field(uint8_t *at, int number, uint64_t value)
{
	if (value == 0)
		return at;
	*at++ = WIRE_TAG(number, WIRE_VARINT);
	return put_varint(at, value);
}

/* Returns how many bytes put_frame() writes.  The number of the field must be below 16. */
static inline size_t
frame_size(uint64_t length)
{
	return 1 + varint_size(length);
}

static inline uint8_t *
put_frame(uint8_t *at, int number, uint64_t length)
{
	*at++ = WIRE_TAG(number, WIRE_BYTES);
	return put_varint(at, length);
}

/* Returns the size of a whole field of bytes: tag, length and content. */
static inline uint64_t
framed_size(uint64_t length)
{
	return frame_size(length) + length;
}

static inline uint8_t *
put_bytes_field(uint8_t *at, int number, const void *data, size_t length)
{
	at = put_frame(at, number, length);
	if (length != 0)
		memcpy(at, data, length);
	return at + length;
}

#endif /* FORMAT_PROTOBUF_H */
