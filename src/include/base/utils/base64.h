/*
 * base64.h
 *	  Base64 (RFC 4648).  OpenSSL's has no URL alphabet, and rusd_waldump does not link it.
 *
 * src/include/base/utils/base64.h
 */
#ifndef UTILS_BASE64_H
#define UTILS_BASE64_H

#define BASE64_LENGTH(bytes) (((bytes) + 2) / 3 * 4)

/* Writes BASE64_LENGTH(length) characters, with padding and without a NUL.  Returns their number. */
static inline size_t
base64_encode(const void *data, size_t length, char *text)
{
	static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
	const uint8_t *bytes = data;

	for (size_t i = 0; i < length; i += 3, text += 4)
	{
		size_t left = length - i;
		uint32_t group = (uint32_t) bytes[i] << 16 | (left > 1 ? (uint32_t) bytes[i + 1] << 8 : 0) |
						 (left > 2 ? bytes[i + 2] : 0);

		text[0] = digits[group >> 18];
		text[1] = digits[group >> 12 & 63];
		text[2] = left > 1 ? digits[group >> 6 & 63] : '=';
		text[3] = left > 2 ? digits[group & 63] : '=';
	}
	return BASE64_LENGTH(length);
}

/* Starts zeroed.  Formats differ in their alphabet and padding, so the caller validates those. */
typedef struct Base64Decoder
{
	uint32_t bits;
	size_t digits;
	size_t padding;
	bool has_standard; /* '+' or '/' */
	bool has_url;      /* '-' or '_' */
	bool is_invalid;   /* a foreign character, or a digit after padding */
} Base64Decoder;

/* Takes one character.  Returns the byte that it completes, or -1. */
static inline int
base64_decode(Base64Decoder *decoder, uint8_t c)
{
	int value = -1;

	if (c >= 'A' && c <= 'Z')
		value = c - 'A';
	else if (c >= 'a' && c <= 'z')
		value = c - 'a' + 26;
	else if (c >= '0' && c <= '9')
		value = c - '0' + 52;
	else if (c == '+' || c == '/' || c == '-' || c == '_')
	{
		value = c == '+' || c == '-' ? 62 : 63;
		decoder->has_standard |= c == '+' || c == '/';
		decoder->has_url |= c == '-' || c == '_';
	}
	if (value < 0 || decoder->padding > 0)
	{
		decoder->padding += c == '=';
		decoder->is_invalid |= c != '=';
		return -1;
	}
	decoder->bits = decoder->bits << 6 | (uint32_t) value;
	return ++decoder->digits % 4 == 1 ? -1
									  : (uint8_t) (decoder->bits >> 2 * (-decoder->digits % 4));
}

#endif /* UTILS_BASE64_H */
