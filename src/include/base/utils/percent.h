/*
 * percent.h
 *	  Hexadecimal digits, and the %XX escapes of URLs and gRPC.
 *
 * src/include/base/utils/percent.h
 */
#ifndef UTILS_PERCENT_H
#define UTILS_PERCENT_H

/* Returns -1 if the character is not a hexadecimal digit. */
static inline int
hex_digit(int c)
{
	if (c >= '0' && c <= '9')
		return c - '0';
	c |= 0x20;
	return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

/* Returns the byte of the %XX with which the text begins, or -1. */
static inline int
percent_byte(const char *text)
{
	if (text[0] != '%' || hex_digit(text[1]) < 0 || hex_digit(text[2]) < 0)
		return -1;
	return hex_digit(text[1]) << 4 | hex_digit(text[2]);
}

/* An invalid %XX stays as it is.  `text` needs room for `length` bytes, and may be `encoded`. */
static inline size_t
percent_decode(const void *encoded, size_t length, char *text)
{
	const char *from = encoded;
	size_t used = 0;

	for (size_t i = 0; i < length;)
	{
		int byte = i + 2 < length ? percent_byte(from + i) : -1;

		text[used++] = (char) (byte >= 0 ? byte : from[i]);
		i += byte >= 0 ? 3 : 1;
	}
	return used;
}

#endif /* UTILS_PERCENT_H */
