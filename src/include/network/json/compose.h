/*
 * compose.h
 *	  Builds JSON text by hand, for texts that are not messages of the API.
 *
 * The caller builds each text twice.  The first time `size` is 0, and `length` then tells how many
 * bytes the text needs.  The second time the buffer has room for them.
 *
 * src/include/network/json/compose.h
 */
#ifndef JSON_COMPOSE_H
#define JSON_COMPOSE_H

/* `length` counts all bytes that were added, even those for which there was no room. */
typedef struct JsonCompose
{
	char *buffer;
	size_t size;
	size_t length;
} JsonCompose;

extern void json_add(JsonCompose *json, const char *text);
/* Adds the string with quotes around it. */
extern void json_add_string(JsonCompose *json, const char *string);
/* Adds ,"name":["a","b"], which cannot be the first member of its object. */
extern void json_add_list(JsonCompose *json, const char *name, char *const *strings,
						  uint32_t count);

#endif /* JSON_COMPOSE_H */
