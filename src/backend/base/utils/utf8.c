/*
 * utf8.c
 *	  Finds out what is UTF-8, and what of it can be shown.
 *
 * src/backend/base/utils/utf8.c
 */
#include "rusd.h"

#include "base/utils/utf8.h"

/* Like utf8_length(), but the first byte must be at least 0x80. */
static size_t
utf8_sequence(const uint8_t *data, size_t length)
{
	uint8_t lead = data[0];
	uint8_t low = 0x80;
	uint8_t high = 0xbf;
	size_t size;
	size_t i;

	if (lead < 0xc2 || lead > 0xf4)
		return 0;
	size = lead < 0xe0 ? 2 : lead < 0xf0 ? 3 : 4;
	if (length < size)
		return 0;
	/*
	 * `low` and `high` limit the second byte.  For these first bytes, they exclude overlong
	 * sequences, surrogates, and codes above U+10FFFF.
	 */
	if (lead == 0xe0)
		low = 0xa0;
	else if (lead == 0xed)
		high = 0x9f;
	else if (lead == 0xf0)
		low = 0x90;
	else if (lead == 0xf4)
		high = 0x8f;
	if (data[1] < low || data[1] > high)
		return 0;
	for (i = 2; i < size; i++)
		if ((data[i] & 0xc0) != 0x80)
			return 0;
	return size;
}

size_t
utf8_length(const uint8_t *data, size_t length)
{
	return data[0] < 0x80 ? 1 : utf8_sequence(data, length);
}

size_t
utf8_put(uint8_t *out, uint32_t character)
{
	static const uint8_t heads[] = {0, 0, 0xc0, 0xe0, 0xf0};
	size_t size = character < 0x80 ? 1 : character < 0x800 ? 2 : character < 0x10000 ? 3 : 4;

	for (size_t i = size; i-- > 1; character >>= 6)
		out[i] = (uint8_t) (0x80 | (character & 0x3f));
	out[0] = (uint8_t) (heads[size] | character);
	return size;
}

uint32_t
utf8_code_point(const uint8_t *at, size_t size)
{
	uint32_t number = size == 1 ? at[0] : at[0] & (0x7fu >> size);

	for (size_t i = 1; i < size; i++)
		number = number << 6 | (at[i] & 0x3f);
	return number;
}

bool
utf8_is_unprintable(const uint8_t *at, size_t size)
{
	uint32_t code = utf8_code_point(at, size);

	return code < 0x20 || (code >= 0x7f && code < 0xa0) || code == 0x61c || code == 0x200e ||
		   code == 0x200f || (code >= 0x2028 && code <= 0x202e) ||
		   (code >= 0x2066 && code <= 0x2069);
}

size_t
utf8_show(const uint8_t *data, size_t length, char *text)
{
	static const char digits[] = "0123456789abcdef";
	char *to = text;

	for (size_t i = 0; i < length;)
	{
		size_t size = utf8_length(data + i, length - i);
		bool is_plain = size > 0 && data[i] != '\\' && !utf8_is_unprintable(data + i, size);

		for (size_t end = i + Max(size, 1); i < end; i++)
		{
			if (is_plain)
			{
				*to++ = (char) data[i];
				continue;
			}
			*to++ = '\\';
			*to++ = 'x';
			*to++ = digits[data[i] >> 4];
			*to++ = digits[data[i] & 15];
		}
	}
	*to = '\0';
	return (size_t) (to - text);
}

size_t
utf8_take_json(Bytes *text, bool for_html, char out[UTF8_JSON_BYTES])
{
	static const char letters[0x80] = {['"'] = '"',  ['\\'] = '\\', ['\b'] = 'b', ['\f'] = 'f',
									   ['\n'] = 'n', ['\r'] = 'r',  ['\t'] = 't'};
	size_t size = utf8_length(text->data, text->length);
	uint32_t code = size > 0 ? utf8_code_point(text->data, size) : 0xfffd;
	bool is_markup = code == '<' || code == '>' || code == '&' || code == 0x2028 || code == 0x2029;

	bytes_skip(text, Max(size, (size_t) 1));
	if (code < sizeof(letters) && letters[code] != '\0')
	{
		memcpy(out, (char[]){'\\', letters[code]}, 2);
		return 2;
	}
	if (size == 0 || code < 0x20 || (for_html && is_markup))
		return (size_t) snprintf(out, UTF8_JSON_BYTES, "\\u%04x", code);
	return utf8_put((uint8_t *) out, code);
}

size_t
utf8_complete_length(const uint8_t *data, size_t length)
{
	size_t lead = length;

	while (lead > 0 && length - lead < 3 && (data[lead - 1] & 0xc0) == 0x80)
		lead--;
	if (lead == 0 || data[lead - 1] < 0xc0 ||
		utf8_sequence(data + lead - 1, length - lead + 1) != 0)
		return length;
	return lead - 1;
}

bool
utf8_is_valid(const uint8_t *data, size_t length)
{
	size_t i = 0;

	while (i < length)
	{
		size_t size = utf8_length(data + i, length - i);

		if (size == 0)
			return false;
		i += size;
	}
	return true;
}
