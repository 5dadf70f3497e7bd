/*
 * decode.c
 *	  Measures requests before protobuf-c decodes them.
 *
 * protobuf-c has no limits of its own.  It is recursive, so a request of 154 kB makes it crash if
 * messages are nested 40,000 deep.  It also allocates whatever a message asks for: 2 MB of empty
 * operations take 56 MB.
 *
 * So decode_scan() first walks over the encoded message.  It has a stack of its own, allocates
 * nothing, and finds out how deep the message is and how much memory it needs.  protobuf-c gets
 * only a message within the limits.
 *
 * A field that holds a message may come in several parts, and means the message that all of them
 * make together.  protobuf-c loses numbers and members of a oneof when it merges parts.  So
 * join_parts() first puts the parts of each such message behind each other.  Clients hardly ever
 * send parts, so nearly all messages go without this.
 *
 * src/backend/api/rpc/decode.c
 */
#include "rusd.h"

#include "api/rpc/decode.h"
#include "api/rpc/wire.h"
#include "base/utils/utf8.h"

/*
 * While protobuf-c decodes a message, it needs this many bytes of memory for each field.  The
 * memory for the first SCANNED_ON_STACK fields is on the stack.  The memory for all further fields
 * is allocated in blocks, each twice as large as the previous block.
 */
#define SCANNED_BYTES 48
#define SCANNED_ON_STACK 16
/* The most bytes that an arena adds to each allocation. */
#define ARENA_ROUND 16
/* No message has more fields than this. */
#define FIELDS_MAX 32

typedef struct Level
{
	const ProtobufCMessageDescriptor *descriptor;
	const uint8_t *end;
	uint32_t fields;  /* number of fields that were seen so far in this message */
	uint32_t run_tag; /* number of the repeated field whose elements are counted in run_length */
	uint32_t run_length;
	uint32_t seen; /* one bit for each field that holds a message and has come in this one */
} Level;

typedef struct Scan
{
	uint8_t *at;
	uint32_t depth;
	uint32_t depth_max;
	DecodeFacts *facts;
	Level levels[DECODE_DEPTH_MAX];
} Scan;

/* decode_scan() recognizes this error by the pointer, not by the text. */
static const char too_deep[] = "messages are nested too deep";

/* Reads a varint.  A varint has at most 10 bytes, and the tenth byte holds at most one bit. */
static bool
decode_take_varint(uint8_t **at, const uint8_t *end, uint64_t *value)
{
	uint64_t result = 0;
	int shift;

	for (shift = 0; shift < 70; shift += 7)
	{
		uint8_t byte;

		if (*at == end)
			return false;
		byte = *(*at)++;
		if (shift == 63 && byte > 1)
			return false;
		result |= (uint64_t) (byte & 0x7f) << shift;
		if ((byte & 0x80) == 0)
		{
			*value = result;
			return true;
		}
	}
	return false;
}

static const ProtobufCFieldDescriptor *
decode_find_field(const ProtobufCMessageDescriptor *descriptor, uint32_t number)
{
	/* A shortcut, because nearly all messages number their fields 1, 2, 3 and so on. */
	if (descriptor->n_field_ranges >= 1 && descriptor->field_ranges[0].start_value == 1 &&
		number - 1 < descriptor->field_ranges[1].orig_index)
		return &descriptor->fields[number - 1];
	return protobuf_c_message_descriptor_get_field(descriptor, number);
}

/* Returns the wire type of a single value of this field.  A packed list has the type WIRE_BYTES. */
static uint32_t
wire_type_of(const ProtobufCFieldDescriptor *field)
{
	switch (field->type)
	{
		case PROTOBUF_C_TYPE_SFIXED32:
		case PROTOBUF_C_TYPE_FIXED32:
		case PROTOBUF_C_TYPE_FLOAT:
			return WIRE_FIXED32;
		case PROTOBUF_C_TYPE_SFIXED64:
		case PROTOBUF_C_TYPE_FIXED64:
		case PROTOBUF_C_TYPE_DOUBLE:
			return WIRE_FIXED64;
		case PROTOBUF_C_TYPE_STRING:
		case PROTOBUF_C_TYPE_BYTES:
		case PROTOBUF_C_TYPE_MESSAGE:
			return WIRE_BYTES;
		default:
			return WIRE_VARINT;
	}
}

static uint64_t
rounded(uint64_t bytes)
{
	return AlignUp(bytes, ARENA_ROUND) + ARENA_ROUND;
}

/* Does a packed list have only complete elements? */
static bool
packed_is_valid(const ProtobufCFieldDescriptor *field, uint8_t *data, uint64_t length)
{
	uint8_t *end = data + length;
	uint32_t wire_type = wire_type_of(field);
	uint64_t value;

	if (wire_type != WIRE_VARINT)
		return length % (wire_type == WIRE_FIXED64 ? 8 : 4) == 0;
	while (data != end)
		if (!decode_take_varint(&data, end, &value))
			return false;
	return true;
}

/*
 * Adds the memory that the decoded value takes, and skips the value.  A message is not skipped,
 * because its fields are scanned next.  Returns NULL, or what is wrong.
 */
static const char *
scan_bytes(Scan *scan, const ProtobufCFieldDescriptor *field, uint64_t length)
{
	DecodeFacts *facts = scan->facts;
	Level *level;

	if (field == NULL || field->type == PROTOBUF_C_TYPE_BYTES)
		facts->memory += rounded(length);
	else if (field->type == PROTOBUF_C_TYPE_STRING)
	{
		if (!utf8_is_valid(scan->at, length))
			return "string field contains invalid UTF-8";
		/* A C string ends at its first NUL, so the user name "root\0x" would pass for "root". */
		if (memchr(scan->at, 0, length) != NULL)
			return "string field contains a NUL character";
		facts->memory += rounded(length + 1);
	}
	else if (field->type != PROTOBUF_C_TYPE_MESSAGE)
	{
		/*
		 * In the encoded message, each element of a packed list has at least one byte.  A decoded
		 * element has at most 8 bytes.
		 */
		if (!packed_is_valid(field, scan->at, length))
			return "malformed packed list";
		facts->memory += rounded(length * 8);
	}
	else if (scan->depth == scan->depth_max)
	{
		facts->depth = scan->depth + 1;
		return too_deep;
	}
	else
	{
		level = &scan->levels[scan->depth++];
		level->descriptor = field->descriptor;
		level->end = scan->at + length;
		level->fields = level->run_tag = level->run_length = level->seen = 0;
		facts->depth = Max(facts->depth, scan->depth);
		facts->memory += rounded(level->descriptor->sizeof_message);
		return NULL;
	}
	scan->at += length;
	return NULL;
}

/* Counts a field of a message.  If it is repeated, also counts it as an element of its list. */
static void
count_field(Scan *scan, Level *level, const ProtobufCFieldDescriptor *field, uint32_t number)
{
	DecodeFacts *facts = scan->facts;

	level->fields++;
	if (field == NULL)
	{
		facts->memory += 2 * sizeof(ProtobufCMessageUnknownField);
		return;
	}
	if (field->label != PROTOBUF_C_LABEL_REPEATED)
	{
		if (field->type == PROTOBUF_C_TYPE_MESSAGE)
		{
			uint32_t bit = UINT32_C(1) << (field - level->descriptor->fields);

			Assert(level->descriptor->n_fields <= FIELDS_MAX);
			facts->has_parts |= (level->seen & bit) != 0;
			level->seen |= bit;
		}
		return;
	}
	facts->memory += 8; /* the place of this element in the decoded list */
	if (level->run_tag != number)
	{
		level->run_tag = number;
		level->run_length = 0;
		facts->memory += 2 * ARENA_ROUND;
	}
	level->run_length++;
	facts->repeated_max = Max(facts->repeated_max, level->run_length);
}

/* Skips the value of a field, or enters it if it is a message.  Returns NULL, or what is wrong. */
static const char *
scan_value(Scan *scan, Level *level, const ProtobufCFieldDescriptor *field, uint32_t wire_type)
{
	const uint8_t *start;
	uint64_t length;
	size_t fixed = wire_type == WIRE_FIXED64 ? 8 : 4;

	switch (wire_type)
	{
		case WIRE_VARINT:
			if (!decode_take_varint(&scan->at, level->end, &length))
				return "malformed varint";
			return NULL;
		case WIRE_FIXED64:
		case WIRE_FIXED32:
			if ((size_t) (level->end - scan->at) < fixed)
				return "unexpected end of message";
			scan->at += fixed;
			return NULL;
		case WIRE_BYTES:
			/* protobuf-c reads at most five bytes of a length, so a longer one is refused. */
			start = scan->at;
			if (!decode_take_varint(&scan->at, level->end, &length) || scan->at - start > 5)
				return "malformed length";
			if (length > (uint64_t) (level->end - scan->at))
				return "unexpected end of message";
			return scan_bytes(scan, field, length);
		default:
			return "cannot parse reserved wire type";
	}
}

/* Scans one field of the innermost message.  Returns NULL, or what is wrong. */
static const char *
scan_field(Scan *scan)
{
	Level *level = &scan->levels[scan->depth - 1];
	uint8_t *tag = scan->at;
	const ProtobufCFieldDescriptor *field;
	uint64_t value;
	uint32_t number;
	uint32_t wire_type;

	if (!decode_take_varint(&scan->at, level->end, &value) || scan->at - tag > 5 ||
		value >> 32 != 0 || value >> 3 == 0)
		return "invalid field number";
	number = (uint32_t) (value >> 3);
	wire_type = value & 7;
	field = decode_find_field(level->descriptor, number);
	if (field != NULL && wire_type_of(field) != wire_type &&
		!(field->label == PROTOBUF_C_LABEL_REPEATED && wire_type == WIRE_BYTES))
	{
		/*
		 * Give the field a number that no message uses, so that protobuf-c skips it: 15, or a larger
		 * one with the same low bits.  A tag of five bytes has room for a number of at most 29 bits.
		 */
		tag[0] = (uint8_t) (0x78 | wire_type);
		for (ptrdiff_t i = 1; i < scan->at - tag; i++)
		{
			tag[i - 1] |= 0x80;
			tag[i] = i == 4 ? 0x0f : 0x7f;
		}
		field = NULL;
	}
	count_field(scan, level, field, number);
	return scan_value(scan, level, field, wire_type);
}

/*
 * Checks and measures a serialized message, without recursion or allocation.  Returns RUSD_INVALID
 * if the message is malformed, or if a string is not valid UTF-8 or has a NUL.  Returns RUSD_AGAIN
 * if the message exceeds a limit.  *facts is then about the part that was scanned.
 *
 * If a known field has a wrong wire type, the scan changes the number of the field in `data` to one
 * that the message does not use.  So protobuf-c skips the field, as etcd does.
 */
static Status
decode_scan(const ProtobufCMessageDescriptor *descriptor, uint8_t *data, size_t length,
			const DecodeLimits *limits, DecodeFacts *facts)
{
	Scan scan;

	scan.at = data;
	scan.facts = facts;
	scan.depth_max = Min(limits->depth_max, DECODE_DEPTH_MAX);
	scan.depth = 1;
	scan.levels[0] = (Level){.descriptor = descriptor, .end = data + length};
	*facts = (DecodeFacts){.depth = 1, .memory = rounded(descriptor->sizeof_message)};
	for (;;)
	{
		const Level *level = &scan.levels[scan.depth - 1];

		if (scan.at == level->end)
		{
			/* What protobuf-c needs for the fields of one message, in addition to its stack. */
			if (level->fields > SCANNED_ON_STACK)
				facts->memory += (uint64_t) SCANNED_BYTES * 2 * (level->fields + SCANNED_ON_STACK);
			if (facts->memory > limits->memory_max)
				return RUSD_AGAIN;
			if (--scan.depth == 0)
				return RUSD_OK;
			continue;
		}
		facts->error = scan_field(&scan);
		if (facts->error == too_deep || facts->memory > limits->memory_max)
			return RUSD_AGAIN;
		if (facts->error != NULL)
			return RUSD_INVALID;
	}
}

/* ---- messages in parts ---- */

/* A piece of an encoded message that decode_scan() has found to be well formed. */
typedef struct Part
{
	const uint8_t *at; /* NULL: there is none */
	const uint8_t *end;
	struct Part *next; /* a later part of the same message */
	struct Part *last; /* of the first part only */
} Part;

/* Of the fields of a oneof, the last one counts. */
static void
forget_others(const ProtobufCMessageDescriptor *descriptor, const ProtobufCFieldDescriptor *field,
			  Part found[FIELDS_MAX])
{
	for (uint32_t i = 0; i < descriptor->n_fields; i++)
	{
		const ProtobufCFieldDescriptor *other = &descriptor->fields[i];

		if ((other->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0 && other != field &&
			other->quantifier_offset == field->quantifier_offset)
			found[i].at = NULL;
	}
}

static bool
add_part(Part *first, const uint8_t *at, const uint8_t *end, Arena *arena)
{
	Part *part = first;

	if (first->at != NULL)
	{
		part = arena_alloc(arena, sizeof(*part));
		if (part == NULL)
			return false;
		first->last->next = part;
	}
	*part = (Part){.at = at, .end = end};
	first->last = part;
	return true;
}

static uint8_t *join_parts(const ProtobufCMessageDescriptor *descriptor, const Part *part,
						   uint8_t *out, Arena *arena);

/* The length is not known before the message is written, so it always takes LENGTH_BYTES. */
#define LENGTH_BYTES 5

static uint8_t *
join_field(const ProtobufCFieldDescriptor *field, const Part *part, uint8_t *out, Arena *arena)
{
	uint8_t *start = put_varint(out, (uint64_t) field->id << 3 | WIRE_BYTES) + LENGTH_BYTES;
	uint8_t *end = join_parts(field->descriptor, part, start, arena);

	if (end == NULL)
		return NULL;
	for (int i = 0; i < LENGTH_BYTES; i++)
		start[i - LENGTH_BYTES] = (uint8_t) (((uint64_t) (end - start) >> (7 * i) & 0x7f) |
											 (i < LENGTH_BYTES - 1 ? 0x80 : 0));
	return end;
}

/*
 * Writes the message whose parts are given, so that no field in it comes in parts.  Returns the end
 * of what was written, or NULL if there is no memory.  Recursive: decode_scan() has limited the
 * depth.
 */
static uint8_t *
join_parts(const ProtobufCMessageDescriptor *descriptor, const Part *part, uint8_t *out,
		   Arena *arena)
{
	Part found[FIELDS_MAX] = {{.at = NULL}};

	Assert(descriptor->n_fields <= FIELDS_MAX);
	for (; part != NULL; part = part->next)
	{
		for (const uint8_t *at = part->at, *next; at != part->end; at = next)
		{
			const uint8_t *value = at;
			uint64_t tag = varint_take(&value, VARINT_MAX);
			const ProtobufCFieldDescriptor *field =
				decode_find_field(descriptor, (uint32_t) (tag >> 3));

			next = value;
			if ((tag & 7) == WIRE_BYTES)
			{
				uint64_t length = varint_take(&next, VARINT_MAX);

				next += length;
			}
			else if ((tag & 7) == WIRE_VARINT)
				(void) varint_take(&next, VARINT_MAX);
			else
				next += (tag & 7) == WIRE_FIXED64 ? 8 : 4;
			if (field != NULL && (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0)
				forget_others(descriptor, field, found);
			if (field == NULL || field->type != PROTOBUF_C_TYPE_MESSAGE)
			{
				memcpy(out, at, (size_t) (next - at));
				out += next - at;
				continue;
			}
			(void) varint_take(&value, VARINT_MAX);
			if (field->label != PROTOBUF_C_LABEL_REPEATED)
			{
				if (!add_part(&found[field - descriptor->fields], value, next, arena))
					return NULL;
				continue;
			}
			out = join_field(field, &(Part){.at = value, .end = next}, out, arena);
			if (out == NULL)
				return NULL;
		}
	}
	for (uint32_t i = 0; i < descriptor->n_fields && out != NULL; i++)
	{
		if (found[i].at != NULL)
			out = join_field(&descriptor->fields[i], &found[i], out, arena);
	}
	return out;
}

/* Replaces a message that has parts by one that has none, and scans that. */
static Status
join_message(const ProtobufCMessageDescriptor *descriptor, Bytes *message,
			 const DecodeLimits *limits, Arena *arena, DecodeFacts *facts)
{
	/* A message in a message has at least two bytes, and grows by the bytes of its length. */
	size_t most = message->length * (2 + LENGTH_BYTES) / 2;
	/* What the scan has counted for a message is more than a Part takes. */
	uint64_t taken = facts->memory + rounded(most);
	uint8_t *joined = taken > limits->memory_max ? NULL : arena_alloc(arena, most);
	Part whole = {.at = message->data, .end = message->data + message->length};
	uint8_t *end;
	Status status;

	if (taken > limits->memory_max)
		return RUSD_AGAIN;
	if (joined == NULL)
		return RUSD_NO_MEMORY;
	*message = (Bytes){joined, most};
	end = join_parts(descriptor, &whole, joined, arena);
	if (end == NULL)
		return RUSD_NO_MEMORY;
	message->length = (size_t) (end - joined);
	status = decode_scan(descriptor, joined, message->length, limits, facts);
	facts->memory += taken;
	return status == RUSD_OK && facts->memory > limits->memory_max ? RUSD_AGAIN : status;
}

static void *
allocate_in_arena(void *arena, size_t size)
{
	return arena_alloc(arena, size);
}

static void
free_in_arena(void *arena, void *pointer)
{
	(void) arena;
	(void) pointer;
}

ProtobufCAllocator
decode_allocator(Arena *arena)
{
	return (ProtobufCAllocator){
		.alloc = allocate_in_arena, .free = free_in_arena, .allocator_data = arena};
}

Status
decode_message(const ProtobufCMessageDescriptor *descriptor, Bytes message,
			   const DecodeLimits *limits, Arena *arena, ProtobufCMessage **result,
			   DecodeFacts *facts)
{
	ProtobufCAllocator allocator = decode_allocator(arena);
	const uint8_t *sent = message.data;
	Status status;

	/* The scan may rename fields in the message, because nobody else uses these bytes. */
	status = decode_scan(descriptor, (uint8_t *) (uintptr_t) message.data, message.length, limits,
						 facts);
	if (status == RUSD_OK && facts->has_parts)
		status = join_message(descriptor, &message, limits, arena, facts);
	if (status == RUSD_OK)
		*result = protobuf_c_message_unpack(descriptor, &allocator, message.length, message.data);
	/* It may hold a password, and only the caller's own copy is wiped by the caller. */
	if (message.data != sent)
		explicit_bzero((uint8_t *) (uintptr_t) message.data, message.length);
	if (status != RUSD_OK)
		return status;
	if (*result != NULL)
		return RUSD_OK;
	/* The message has passed the scan, so it is well formed.  Only memory can be missing. */
	return RUSD_NO_MEMORY;
}
