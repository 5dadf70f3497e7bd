/*
 * compose.c
 *	  Builds JSON text by hand, for texts that are not messages of the API.
 *
 * Runs in backends.
 *
 * src/backend/network/json/compose.c
 */
#include "rusd.h"

#include "base/utils/utf8.h"
#include "network/json/compose.h"

static void
add_bytes(JsonCompose *json, const char *bytes, size_t length)
{
	if (json->length + length <= json->size)
		memcpy(json->buffer + json->length, bytes, length);
	json->length += length;
}

void
json_add(JsonCompose *json, const char *text)
{
	add_bytes(json, text, strlen(text));
}

void
json_add_string(JsonCompose *json, const char *string)
{
	char escaped[UTF8_JSON_BYTES];

	json_add(json, "\"");
	for (Bytes rest = {(const uint8_t *) string, strlen(string)}; rest.length > 0;)
		add_bytes(json, escaped, utf8_take_json(&rest, false, escaped));
	json_add(json, "\"");
}

void
json_add_list(JsonCompose *json, const char *name, char *const *strings, uint32_t count)
{
	json_add(json, ",\"");
	json_add(json, name);
	json_add(json, "\":[");
	for (uint32_t i = 0; i < count; i++)
	{
		json_add(json, i == 0 ? "" : ",");
		json_add_string(json, strings[i]);
	}
	json_add(json, "]");
}
