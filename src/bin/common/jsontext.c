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
	char escaped[UTF8_JSON_BYTES];

	putchar('"');
	for (Bytes rest = {text, length}; rest.length > 0;)
		fwrite(escaped, 1, utf8_take_json(&rest, true, escaped), stdout);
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
