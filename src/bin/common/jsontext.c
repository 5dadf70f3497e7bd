/*
 * jsontext.c
 *	  Prints JSON strings and base64 to standard output.
 *
 * src/bin/common/jsontext.c
 */
#include "rusd_fe.h"

#include "base/utils/base64.h"
#include "base/utils/utf8.h"
#include "jsontext.h"

void
json_print_text(const void *text, size_t length)
{
	const uint8_t *s = text;
	size_t left = length;

	putchar('"');
	while (left > 0)
	{
		size_t n = utf8_length(s, left);

		if (n == 0)
		{
			fputs("\\ufffd", stdout);
			n = 1;
		}
		else if (*s == '"' || *s == '\\')
			printf("\\%c", *s);
		else if (*s == '\n' || *s == '\r' || *s == '\t')
			printf("\\%c", *s == '\n' ? 'n' : *s == '\r' ? 'r' : 't');
		else if (*s < 0x20 || strchr("<>&", *s) != NULL)
			printf("\\u%04x", *s);
		else if (n == 3 && memcmp(s, "\xe2\x80", 2) == 0 && (s[2] == 0xa8 || s[2] == 0xa9))
			printf("\\u20%02x", s[2] - 0x80);
		else
			fwrite(s, 1, n, stdout);
		s += n;
		left -= n;
	}
	putchar('"');
}

void
json_print_base64(const void *data, size_t length)
{
	char text[1024];
	const size_t piece = sizeof(text) / 4 * 3;

	putchar('"');
	for (size_t i = 0; i < length; i += piece)
		fwrite(text, 1, base64_encode((const uint8_t *) data + i, Min(length - i, piece), text),
			   stdout);
	putchar('"');
}
