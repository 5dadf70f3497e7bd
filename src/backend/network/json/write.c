/*
 * write.c
 *	  Writes the encoded form of a protobuf message as JSON text, piece by piece.
 *
 * Strings and bytes may have any length, so they are written straight into the caller's buffer, in
 * pieces.  All other text is short, such as a name with a number.  It waits in `pending` until the
 * buffer has room for it.  Fields with their default value are left out, as in protobuf's own JSON.
 *
 * src/backend/network/json/write.c
 */
#include "rusd.h"

#include "base/format/protobuf.h"
#include "base/utils/base64.h"
#include "base/utils/utf8.h"
#include "network/json/json.h"

static JsonFrame *
frame_of(JsonWriter *writer)
{
	return &writer->frames[writer->depth - 1];
}

/* ---- text ---- */

static void
say(JsonWriter *writer, const char *text, size_t length)
{
	Check(writer->pending_to + length <= sizeof(writer->pending));
	memcpy(writer->pending + writer->pending_to, text, length);
	writer->pending_to += (uint32_t) length;
}

/* Inline, so that the length of a literal is a constant. */
static inline void
say_text(JsonWriter *writer, const char *text)
{
	say(writer, text, strlen(text));
}

static void
say_number(JsonWriter *writer, uint64_t number, bool is_signed)
{
	char text[24];

	if (is_signed)
		snprintf(text, sizeof(text), "%" PRId64, (int64_t) number);
	else
		snprintf(text, sizeof(text), "%" PRIu64, number);
	say_text(writer, text);
}

static void
close_array(JsonWriter *writer)
{
	if (frame_of(writer)->array != NULL)
		say_text(writer, "]");
	frame_of(writer)->array = NULL;
}

/*
 * The values of a repeated field form a list, so the name is written only before the first value.
 */
static void
say_name(JsonWriter *writer, const ProtobufCFieldDescriptor *field)
{
	JsonFrame *frame = frame_of(writer);

	if (frame->array == field)
	{
		say_text(writer, ",");
		return;
	}
	close_array(writer);
	say_text(writer, frame->has_member ? ",\"" : "\"");
	say_text(writer, field->name);
	say_text(writer, field->label == PROTOBUF_C_LABEL_REPEATED ? "\":[" : "\":");
	frame->has_member = true;
	if (field->label == PROTOBUF_C_LABEL_REPEATED)
		frame->array = field;
}

static bool
is_shown_at_default(const ProtobufCFieldDescriptor *field)
{
	return field->label == PROTOBUF_C_LABEL_REPEATED ||
		   (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0;
}

static void
say_enum(JsonWriter *writer, const ProtobufCFieldDescriptor *field, uint64_t number)
{
	const ProtobufCEnumValue *value =
		protobuf_c_enum_descriptor_get_value(field->descriptor, (int) number);

	if (value == NULL)
	{
		say_number(writer, number, true);
		return;
	}
	say_text(writer, "\"");
	say_text(writer, value->name);
	say_text(writer, "\"");
}

/* Integers of 64 bits are in quotes, because a number in JavaScript has only 53 bits. */
static void
say_value(JsonWriter *writer, const ProtobufCFieldDescriptor *field, uint64_t number)
{
	if (number == 0 && !is_shown_at_default(field))
		return;
	say_name(writer, field);
	switch (field->type)
	{
		case PROTOBUF_C_TYPE_BOOL:
			say_text(writer, number != 0 ? "true" : "false");
			break;
		case PROTOBUF_C_TYPE_ENUM:
			say_enum(writer, field, number);
			break;
		case PROTOBUF_C_TYPE_INT64:
		case PROTOBUF_C_TYPE_UINT64:
			say_text(writer, "\"");
			say_number(writer, number, field->type == PROTOBUF_C_TYPE_INT64);
			say_text(writer, "\"");
			break;
		default:
			say_number(writer, number, true);
			break;
	}
}

/* ---- messages within messages ---- */

static Status
json_write_push(JsonWriter *writer, const ProtobufCMessageDescriptor *type, uint64_t length)
{
	if (writer->depth == writer->room)
	{
		JsonFrame *frames = arena_alloc(writer->arena, 2 * writer->room * sizeof(*frames));

		if (frames == NULL)
			return RUSD_NO_MEMORY;
		memcpy(frames, writer->frames, writer->depth * sizeof(*frames));
		writer->frames = frames;
		writer->room *= 2;
	}
	writer->frames[writer->depth++] = (JsonFrame){.type = type, .left = length};
	writer->state = JSON_TAG;
	say_text(writer, "{");
	return RUSD_OK;
}

void
json_write_begin(JsonWriter *writer, const ProtobufCMessageDescriptor *type, uint64_t length,
				 bool for_html, Arena *arena)
{
	*writer = (JsonWriter){.arena = arena, .for_html = for_html, .room = JSON_FRAMES};
	writer->frames = writer->first;
	(void) json_write_push(writer, type, length);
}

/* ---- the encoded form ---- */

/*
 * Begins a string, or a message within a message.  Subtracts `length` from the number of bytes that
 * are left in the surrounding message, although these bytes are still to be read.
 */
static Status
begin_bytes(JsonWriter *writer, uint64_t length)
{
	const ProtobufCFieldDescriptor *field = writer->field;

	if (length > frame_of(writer)->left)
		return RUSD_INVALID;
	frame_of(writer)->left -= length;
	writer->left = length;
	writer->state = JSON_SKIP;
	if (field == NULL)
		return RUSD_OK;
	if (field->type == PROTOBUF_C_TYPE_MESSAGE)
	{
		say_name(writer, field);
		return json_write_push(writer, field->descriptor, length);
	}
	if (field->type != PROTOBUF_C_TYPE_STRING && field->type != PROTOBUF_C_TYPE_BYTES)
		return RUSD_INVALID;
	if (length == 0 && !is_shown_at_default(field))
		return RUSD_OK;
	say_name(writer, field);
	say_text(writer, "\"");
	writer->state = JSON_DATA;
	writer->carried_count = 0;
	return RUSD_OK;
}

static Status
take_tag(JsonWriter *writer, uint64_t tag)
{
	writer->field =
		protobuf_c_message_descriptor_get_field(frame_of(writer)->type, (unsigned) (tag >> 3));
	switch (tag & 7)
	{
		case WIRE_VARINT:
			writer->state = JSON_NUMBER;
			return RUSD_OK;
		case WIRE_BYTES:
			writer->state = JSON_LENGTH;
			return RUSD_OK;
		case WIRE_FIXED64:
		case WIRE_FIXED32:
			writer->field = NULL;
			return begin_bytes(writer, (tag & 7) == WIRE_FIXED64 ? 8 : 4);
		default:
			return RUSD_INVALID;
	}
}

static Status
take_varint(JsonWriter *writer, uint64_t number)
{
	switch (writer->state)
	{
		case JSON_TAG:
			return take_tag(writer, number);
		case JSON_LENGTH:
			return begin_bytes(writer, number);
		default:
			writer->state = JSON_TAG;
			if (writer->field != NULL)
				say_value(writer, writer->field, number);
			return RUSD_OK;
	}
}

/* Takes one byte of a varint from the innermost message. */
static Status
take_byte(JsonWriter *writer, Bytes *message)
{
	uint64_t number;
	uint8_t byte;

	if (frame_of(writer)->left == 0 || writer->shift > 63)
		return RUSD_INVALID;
	frame_of(writer)->left--;
	byte = *message->data++;
	message->length--;
	writer->number |= (uint64_t) (byte & 0x7f) << writer->shift;
	writer->shift += 7;
	if (byte >= 0x80)
		return RUSD_OK;
	number = writer->number;
	writer->number = 0;
	writer->shift = 0;
	return take_varint(writer, number);
}

/* ---- texts and bytes ---- */

static void
json_write_advance(JsonWriter *writer, Bytes *message, size_t length)
{
	message->data += length;
	message->length -= length;
	writer->left -= length;
}

/* If *message ends within a group of three bytes, that part of the group waits in `carried`. */
static size_t
write_base64(JsonWriter *writer, Bytes *message, uint8_t *text, size_t room)
{
	size_t made = 0;
	char group[4];

	if (writer->carried_count == 0)
	{
		size_t length = Min(Min(message->length, writer->left), room / 4 * 3);

		if (length < writer->left)
			length -= length % 3;
		made = base64_encode(message->data, length, (char *) text);
		json_write_advance(writer, message, length);
	}
	if (room - made >= 4 && writer->left > 0 && message->length > 0)
	{
		writer->carried[writer->carried_count++] = *message->data;
		json_write_advance(writer, message, 1);
	}
	if (writer->carried_count == 3 || (writer->left == 0 && writer->carried_count > 0))
	{
		say(writer, group, base64_encode(writer->carried, writer->carried_count, group));
		writer->carried_count = 0;
	}
	return made;
}

/*
 * Can this byte stand in a JSON string without an escape?  The function sees only single bytes, so
 * it cannot find U+2028 and U+2029.  They are not escaped, although JavaScript treats them as line
 * ends.
 */
static bool
is_plain(const JsonWriter *writer, uint8_t byte)
{
	return byte >= 0x20 && byte != '"' && byte != '\\' &&
		   !(writer->for_html && (byte == '<' || byte == '>' || byte == '&'));
}

static size_t
write_string(JsonWriter *writer, Bytes *message, uint8_t *text, size_t room)
{
	size_t most = Min(Min(room, message->length), writer->left);
	size_t length = 0;

	while (length < most && is_plain(writer, message->data[length]))
	{
		text[length] = message->data[length];
		length++;
	}
	json_write_advance(writer, message, length);
	if (length < most)
	{
		char escaped[UTF8_JSON_BYTES];

		say(writer, escaped, utf8_take_json(&(Bytes){message->data, 1}, writer->for_html, escaped));
		json_write_advance(writer, message, 1);
	}
	return length;
}

static size_t
write_data(JsonWriter *writer, Bytes *message, uint8_t *text, size_t room)
{
	size_t made = writer->field->type == PROTOBUF_C_TYPE_STRING
					  ? write_string(writer, message, text, room)
					  : write_base64(writer, message, text, room);

	if (writer->left == 0)
	{
		say_text(writer, "\"");
		writer->state = JSON_TAG;
	}
	return made;
}

static size_t
give_pending(JsonWriter *writer, uint8_t *text, size_t room)
{
	size_t length = Min(writer->pending_to - writer->pending_from, room);

	memcpy(text, writer->pending + writer->pending_from, length);
	writer->pending_from += (uint32_t) length;
	if (writer->pending_from == writer->pending_to)
		writer->pending_from = writer->pending_to = 0;
	return length;
}

/*
 * Returns true if the next step needs more bytes of the message.  At the end of a string or a
 * message it needs none, because it only writes the closing quote or bracket.
 */
static bool
needs_bytes(const JsonWriter *writer)
{
	switch (writer->state)
	{
		case JSON_OVER:
			return false;
		case JSON_DATA:
		case JSON_SKIP:
			return writer->left > 0;
		default:
			return writer->frames[writer->depth - 1].left > 0;
	}
}

Status
json_write(JsonWriter *writer, Bytes *message, uint8_t *text, size_t room, size_t *got)
{
	Status status = RUSD_OK;

	for (*got = 0; status == RUSD_OK;)
	{
		*got += give_pending(writer, text + *got, room - *got);
		if (writer->pending_to > 0)
			return RUSD_AGAIN;
		if (writer->state == JSON_OVER)
			return RUSD_END;
		if (needs_bytes(writer) && (message->length == 0 || room - *got < 4))
			return RUSD_AGAIN;
		if (writer->state == JSON_DATA)
			*got += write_data(writer, message, text + *got, room - *got);
		else if (writer->state == JSON_SKIP)
		{
			json_write_advance(writer, message, Min(message->length, writer->left));
			if (writer->left == 0)
				writer->state = JSON_TAG;
		}
		else if (writer->state == JSON_TAG && frame_of(writer)->left == 0 && writer->shift == 0)
		{
			/* Ends the text of the innermost message, all of whose bytes were read. */
			close_array(writer);
			say_text(writer, "}");
			if (--writer->depth == 0)
				writer->state = JSON_OVER;
		}
		else
			status = take_byte(writer, message);
	}
	return status;
}
