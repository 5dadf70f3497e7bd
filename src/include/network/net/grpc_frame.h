/*
 * grpc_frame.h
 *	  Small encodings of gRPC over HTTP/2: the message prefix, grpc-timeout, grpc-message.
 *
 * Pure functions, for servers, clients and tools.
 *
 * src/include/network/net/grpc_frame.h
 */
#ifndef NET_GRPC_FRAME_H
#define NET_GRPC_FRAME_H

/*
 * What comes before each message: a byte that is 1 if the message is compressed, and the length in
 * 4 bytes, big-endian.
 */
#define GRPC_PREFIX_BYTES 5

static inline void
grpc_prefix_put(uint8_t *prefix, uint8_t flag, uint32_t length)
{
	prefix[0] = flag;
	prefix[1] = (uint8_t) (length >> 24);
	prefix[2] = (uint8_t) (length >> 16);
	prefix[3] = (uint8_t) (length >> 8);
	prefix[4] = (uint8_t) length;
}

static inline uint32_t
grpc_prefix_length(const uint8_t *prefix)
{
	return (uint32_t) prefix[1] << 24 | (uint32_t) prefix[2] << 16 | (uint32_t) prefix[3] << 8 |
		   prefix[4];
}

typedef enum GrpcTimeout
{
	GRPC_TIMEOUT_OK,
	GRPC_TIMEOUT_SHORT, /* fewer than 2 characters */
	GRPC_TIMEOUT_LONG,  /* more than 9 characters */
	GRPC_TIMEOUT_UNIT,  /* the last character is none of H M S m u n */
	GRPC_TIMEOUT_DIGITS /* the other characters are not all digits */
} GrpcTimeout;

/* Reads 1 to 8 digits and a unit: "100m" is 100 ms.  More than 2^62 ns become 2^62 ns. */
static inline GrpcTimeout
grpc_timeout_parse(const uint8_t *text, size_t length, uint64_t *result_ns)
{
	uint64_t value = 0, unit;

	if (length < 2)
		return GRPC_TIMEOUT_SHORT;
	if (length > 9)
		return GRPC_TIMEOUT_LONG;
	switch (text[length - 1])
	{
		case 'H':
			unit = UINT64_C(3600000000000);
			break;
		case 'M':
			unit = UINT64_C(60000000000);
			break;
		case 'S':
			unit = 1000000000;
			break;
		case 'm':
			unit = 1000000;
			break;
		case 'u':
			unit = 1000;
			break;
		case 'n':
			unit = 1;
			break;
		default:
			return GRPC_TIMEOUT_UNIT;
	}
	for (size_t i = 0; i < length - 1; i++)
	{
		if (text[i] < '0' || text[i] > '9')
			return GRPC_TIMEOUT_DIGITS;
		value = value * 10 + (uint64_t) (text[i] - '0');
	}
	*result_ns = value > (UINT64_C(1) << 62) / unit ? UINT64_C(1) << 62 : value * unit;
	return GRPC_TIMEOUT_OK;
}

/*
 * A time of more than 8 digits gets a larger unit and is rounded up.  `size` must be at least 10.
 */
static inline void
grpc_timeout_format(uint64_t timeout_ns, char *text, size_t size)
{
	static const struct
	{
		char unit;
		uint64_t ns;
	} units[] = {
		{'n', 1}, {'u', 1000}, {'m', 1000000}, {'S', 1000000000}, {'M', UINT64_C(60000000000)}};

	for (size_t i = 0; i < lengthof(units); i++)
	{
		uint64_t value = timeout_ns / units[i].ns + (timeout_ns % units[i].ns != 0);

		if (value <= 99999999)
		{
			snprintf(text, size, "%u%c", (unsigned) value, units[i].unit);
			return;
		}
	}
	snprintf(text, size, "99999999H");
}

/* Cuts the text to `size` bytes, but never inside of a %XX. */
static inline size_t
grpc_message_encode(const char *text, size_t length, uint8_t *encoded, size_t size)
{
	static const char hex[] = "0123456789ABCDEF";
	size_t used = 0;

	for (size_t i = 0; i < length; i++)
	{
		uint8_t byte = (uint8_t) text[i];

		if (byte >= 0x20 && byte <= 0x7e && byte != '%')
		{
			if (used + 1 > size)
				break;
			encoded[used++] = byte;
			continue;
		}
		if (used + 3 > size)
			break;
		encoded[used++] = '%';
		encoded[used++] = (uint8_t) hex[byte >> 4];
		encoded[used++] = (uint8_t) hex[byte & 15];
	}
	return used;
}

#endif /* NET_GRPC_FRAME_H */
