/*
 * json.h
 *	  Converts messages of the API from JSON and to JSON.  Their protobuf descriptors tell the names and types of the fields.
 *
 * Both directions work on the encoded message, not on a decoded one.  So a request from JSON goes
 * through the same decoder as all other requests.  The text of an answer is made while the client
 * takes it, because the answer may be larger than memory.  The rules are those of etcd's gateway:
 * names in either spelling, 64-bit numbers as strings, bytes in base64, fields with their default
 * value left out.
 *
 * JSON text is not read by the library jansson, because jansson refuses numbers above 2^63.  Ids of
 * members may be that large.
 *
 * src/include/network/json/json.h
 */
#ifndef JSON_JSON_H
#define JSON_JSON_H

#include <protobuf-c/protobuf-c.h>

#include "base/utils/arena.h"
#include "base/utils/status.h"

/* The most levels of nested objects and lists in a text, even inside a skipped value. */
#define JSON_DEPTH_MAX 2100

typedef struct JsonError
{
	const char *text; /* static text: what is wrong */
	size_t at;        /* where the text is wrong: an offset in bytes */
} JsonError;

/*
 * Reads the first value of the text.  *message lies in `arena`.  *used becomes the number of bytes
 * that were read.  Returns RUSD_END if the text has only blanks.
 */
extern Status json_read(const ProtobufCMessageDescriptor *type, Bytes text, Arena *arena,
						Bytes *message, size_t *used, JsonError *error);

/* One level of nesting: a message whose text is being written. */
typedef struct JsonFrame
{
	const ProtobufCMessageDescriptor *type;
	/* The repeated field whose "[" was written, but not yet its "]"; NULL: there is none. */
	const ProtobufCFieldDescriptor *array;
	uint64_t left; /* bytes of the encoded message that were not read yet */
	bool has_member;
} JsonFrame;

#define JSON_FRAMES 8

typedef enum JsonState
{
	JSON_TAG,
	JSON_NUMBER,
	JSON_LENGTH,
	JSON_DATA,
	JSON_SKIP,
	JSON_OVER
} JsonState;

typedef struct JsonWriter
{
	Arena *arena;
	bool for_html; /* escapes <, > and &, as the gateway does in streams */
	JsonState state;
	JsonFrame first[JSON_FRAMES];
	JsonFrame *frames;
	uint32_t depth;
	uint32_t room;
	/* NULL: the message has no such field, so the value is skipped. */
	const ProtobufCFieldDescriptor *field;
	/* The varint that is being read: its value so far, and how many bits of it have come. */
	uint64_t number;
	uint32_t shift;
	/* How many bytes of the present string, or of a skipped value, are still to come. */
	uint64_t left;
	uint8_t carried[3]; /* bytes that wait for base64, which encodes three at a time */
	uint32_t carried_count;
	char pending[160]; /* text that is written, but that the caller has not got yet */
	uint32_t pending_from;
	uint32_t pending_to;
} JsonWriter;

/*
 * `length` is that of the encoded message.  `arena` is for messages that are nested more than
 * JSON_FRAMES deep.
 */
extern void json_write_begin(JsonWriter *writer, const ProtobufCMessageDescriptor *type,
							 uint64_t length, bool for_html, Arena *arena);
/*
 * Reads bytes from the front of *message, removes them there, and writes text.  Returns RUSD_END
 * when all text is written.  Returns RUSD_AGAIN when *message or the room is used up.
 */
extern Status json_write(JsonWriter *writer, Bytes *message, uint8_t *text, size_t room,
						 size_t *got);

#endif /* JSON_JSON_H */
