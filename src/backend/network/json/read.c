/*
 * read.c
 *	  Reads JSON text and writes the encoded form of a protobuf message.
 *
 * json_read() goes over the text twice.  First it only counts the bytes of the message, then it
 * writes them.  So it allocates exactly as much as it needs.  The functions are recursive, because
 * objects can be nested, at most JSON_DEPTH_MAX levels deep.
 *
 * src/backend/network/json/read.c
 */
#include "rusd.h"

#include "base/utils/base64.h"
#include "base/utils/percent.h"
#include "base/utils/utf8.h"
#include "network/json/json.h"

/* ---- the grammar of JSON (RFC 8259), token by token ------------------------------------------ */

/*
 * A function that returns bool tells whether it has found its token.  If the text is wrong, `error`
 * tells the first mistake, and `at` stays at the place of this mistake.
 */

typedef struct JsonText
{
	const uint8_t *begin;
	const uint8_t *at;
	const uint8_t *end;
	const char *error; /* a static text, or NULL if nothing is wrong */
	uint32_t depth;    /* number of objects and lists that are open */
	/*
	 * The UTF-8 form of an escaped character.  The bytes from `rest_from` to `rest_to` - 1 were not
	 * returned yet.
	 */
	uint8_t rest[4];
	uint8_t rest_from;
	uint8_t rest_to;
} JsonText;

#define JSON_TEXT_END (-1)
#define JSON_TEXT_ERROR (-2)

/* Sets text->error, unless an error is set already.  Always returns false. */
static bool
json_text_fail(JsonText *text, const char *error)
{
	if (text->error == NULL)
		text->error = error;
	return false;
}

/* Skips blanks and returns the next byte, which stays in the text.  Returns 0 at the end. */
static uint8_t
json_text_peek(JsonText *text)
{
	while (text->at < text->end &&
		   (*text->at == ' ' || *text->at == '\t' || *text->at == '\n' || *text->at == '\r'))
		text->at++;
	return text->at < text->end ? *text->at : 0;
}

/* Is the rest of the text empty, except for blanks?  Skips the blanks. */
static bool
json_text_is_blank(JsonText *text)
{
	(void) json_text_peek(text);
	return text->at == text->end;
}

static bool
json_text_take(JsonText *text, char wanted)
{
	if (json_text_peek(text) != (uint8_t) wanted || text->at == text->end)
		return false;
	text->at++;
	return true;
}

/* Takes null, true or false if it comes next.  Otherwise returns false, without an error. */
static bool
json_text_word(JsonText *text, const char *word)
{
	size_t length = strlen(word);

	(void) json_text_peek(text);
	if ((size_t) (text->end - text->at) < length || memcmp(text->at, word, length) != 0)
		return false;
	text->at += length;
	return true;
}

/* Takes the bracket that opens an object or a list: "{" or "[". */
static bool
json_text_open(JsonText *text, char bracket)
{
	if (!json_text_take(text, bracket))
		return json_text_fail(text,
							  bracket == '{' ? "an object is expected" : "a list is expected");
	if (++text->depth > JSON_DEPTH_MAX)
		return json_text_fail(text, "it is nested too deeply");
	return true;
}

/*
 * Checks whether the object or list goes on.  `bracket` is the one that closes it.  `is_first` says
 * that nothing was read from it yet.  Returns true if another member or element follows, after
 * reading the comma before it.  Returns false if the bracket was read, or if `error` is set.
 */
static bool
json_text_more(JsonText *text, char bracket, bool is_first)
{
	if (text->error != NULL)
		return false;
	if (json_text_take(text, bracket))
	{
		text->depth--;
		return false;
	}
	if (!is_first && !json_text_take(text, ','))
		return json_text_fail(text, "a comma or the closing bracket is expected");
	return true;
}

static bool
json_text_colon(JsonText *text)
{
	return json_text_take(text, ':') || json_text_fail(text, "a colon is expected");
}

/* ---- strings ---- */

/*
 * json_text_string() reads the opening quote.  Then each call of json_text_byte() returns one byte
 * of the string in UTF-8.  After the last byte it returns JSON_TEXT_END, and after an error
 * JSON_TEXT_ERROR.
 */
static bool
json_text_string(JsonText *text)
{
	text->rest_from = text->rest_to = 0;
	return json_text_take(text, '"') || json_text_fail(text, "a string is expected");
}

static bool
take_hex(JsonText *text, uint32_t *unit)
{
	*unit = 0;
	for (unsigned i = 0; i < 4; i++, text->at++)
	{
		int digit = text->at < text->end ? hex_digit(*text->at) : -1;

		if (digit < 0)
			return json_text_fail(text, "four hexadecimal digits are expected");
		*unit = *unit << 4 | (uint32_t) digit;
	}
	return true;
}

/* Puts the UTF-8 form of the character into text->rest, from which json_text_byte() returns it. */
static void
keep_utf8(JsonText *text, uint32_t character)
{
	text->rest_from = 0;
	text->rest_to = (uint8_t) utf8_put(text->rest, character);
}

/* Reads what follows "\u" in an escape. */
static bool
take_unicode(JsonText *text)
{
	uint32_t high, low;

	if (!take_hex(text, &high))
		return false;
	if (high >= 0xd800 && high < 0xdc00)
	{
		if (text->end - text->at < 2 || text->at[0] != '\\' || text->at[1] != 'u')
			return json_text_fail(text, "half of a surrogate pair is missing");
		text->at += 2;
		if (!take_hex(text, &low))
			return false;
		if (low < 0xdc00 || low > 0xdfff)
			return json_text_fail(text, "half of a surrogate pair is missing");
		high = 0x10000 + ((high - 0xd800) << 10) + (low - 0xdc00);
	}
	else if (high >= 0xdc00 && high < 0xe000)
		return json_text_fail(text, "half of a surrogate pair is missing");
	keep_utf8(text, high);
	return true;
}

static bool
take_escape(JsonText *text)
{
	static const char named[] = "\"\\/bfnrt";
	static const char meant[] = "\"\\/\b\f\n\r\t";
	const char *found;

	if (text->at == text->end)
		return json_text_fail(text, "the string does not end");
	if (*text->at == 'u')
	{
		text->at++;
		return take_unicode(text);
	}
	found = *text->at == '\0' ? NULL : strchr(named, *text->at);
	if (found == NULL)
		return json_text_fail(text, "there is no such escape");
	text->at++;
	keep_utf8(text, (uint8_t) meant[found - named]);
	return true;
}

static int
json_text_byte(JsonText *text)
{
	uint8_t byte;

	if (text->rest_from < text->rest_to)
		return text->rest[text->rest_from++];
	if (text->at == text->end)
	{
		(void) json_text_fail(text, "the string does not end");
		return JSON_TEXT_ERROR;
	}
	byte = *text->at++;
	if (byte == '"')
		return JSON_TEXT_END;
	if (byte < 0x20)
	{
		text->at--;
		(void) json_text_fail(text, "a control character stands in a string");
		return JSON_TEXT_ERROR;
	}
	if (byte != '\\')
		return byte;
	return take_escape(text) ? text->rest[text->rest_from++] : JSON_TEXT_ERROR;
}

/* Reads the name of a member.  If the name is longer than size - 1 bytes, it is cut. */
static bool
json_text_name(JsonText *text, char *name, size_t size)
{
	size_t length = 0;
	int byte;

	if (!json_text_string(text))
		return false;
	while ((byte = json_text_byte(text)) >= 0)
		/*
		 * A zero byte would end the name early, and the beginning might be the name of a field.  So
		 * a space replaces the zero byte.  No field has a name with a space.
		 */
		if (length + 1 < size)
			name[length++] = byte == 0 ? ' ' : (char) byte;
	name[length] = '\0';
	return byte == JSON_TEXT_END;
}

/* ---- numbers ---- */

/* Size of the buffer for a number in quotes, in bytes.  No sensible number is longer. */
#define NUMBER_BYTES 400

/*
 * The value is magnitude * 10^exponent.  `fits` is false if the number has too many digits for
 * `magnitude`.
 */
typedef struct Number
{
	bool is_negative;
	bool fits;
	uint64_t magnitude;
	int64_t exponent;
} Number;

/* Multiplies *magnitude by 10^zeros.  Returns false if the result does not fit into 64 bits. */
static bool
scale(uint64_t *magnitude, uint64_t zeros)
{
	for (; *magnitude != 0 && zeros > 0; zeros--)
		if (ckd_mul(magnitude, *magnitude, 10))
			return false;
	return true;
}

static bool
json_text_is_digit(const uint8_t *at, const uint8_t *end)
{
	return at < end && *at >= '0' && *at <= '9';
}

/*
 * Zeros at the end are not put into the magnitude, but counted in the exponent: 100 is 1 * 10^2,
 * and 1.000 is the whole number 1.
 */
static const uint8_t *
json_text_take_digits(const uint8_t *at, const uint8_t *end, Number *number, bool are_behind_point)
{
	uint64_t zeros = (uint64_t) Max(number->exponent, 0);
	int64_t places = Min(number->exponent, 0);

	for (; json_text_is_digit(at, end); at++)
	{
		places -= are_behind_point;
		zeros++;
		if (*at == '0')
			continue;
		number->fits &= scale(&number->magnitude, zeros) &&
						!ckd_add(&number->magnitude, number->magnitude, (uint64_t) (*at - '0'));
		zeros = 0;
	}
	number->exponent = places + (int64_t) zeros;
	return at;
}

/* Reads the exponent that follows "e".  Returns NULL if there is no digit. */
static const uint8_t *
take_exponent(const uint8_t *at, const uint8_t *end, Number *number)
{
	bool is_negative = at < end && *at == '-';
	int64_t value = 0;

	at += at < end && (*at == '-' || *at == '+');
	if (!json_text_is_digit(at, end))
		return NULL;
	for (; json_text_is_digit(at, end); at++)
		value = Min(value * 10 + (*at - '0'), 1000000);
	number->exponent += is_negative ? -value : value;
	return at;
}

/* Reads a number.  Returns a pointer to the byte after it, or NULL if there is no number. */
static const uint8_t *
json_text_take_number(const uint8_t *at, const uint8_t *end, Number *number)
{
	*number = (Number){.is_negative = at < end && *at == '-', .fits = true};
	at += number->is_negative;
	if (!json_text_is_digit(at, end))
		return NULL;
	/* JSON allows no leading zeros, so after a first 0 no other digit may come before the point. */
	at = json_text_take_digits(at, *at == '0' ? at + 1 : end, number, false);
	if (at < end && *at == '.')
	{
		if (!json_text_is_digit(++at, end))
			return NULL;
		at = json_text_take_digits(at, end, number, true);
	}
	return at < end && (*at | 0x20) == 'e' ? take_exponent(at + 1, end, number) : at;
}

static bool
take_quoted_number(JsonText *text, Number *number)
{
	char token[NUMBER_BYTES];
	const uint8_t *begin = (const uint8_t *) token;
	size_t length;

	if (!json_text_name(text, token, sizeof(token)))
		return false;
	length = strlen(token);
	return length + 1 < sizeof(token) &&
		   json_text_take_number(begin, begin + length, number) == begin + length;
}

static bool
take_bare_number(JsonText *text, Number *number)
{
	const uint8_t *behind = json_text_take_number(text->at, text->end, number);

	if (behind != NULL)
		text->at = behind;
	return behind != NULL;
}

/* Reads a whole number, which may also stand in quotes. */
static bool
json_text_number(JsonText *text, bool *is_negative, uint64_t *magnitude)
{
	Number number;

	if (json_text_peek(text) == '"' ? !take_quoted_number(text, &number)
									: !take_bare_number(text, &number))
		return json_text_fail(text, "a number is expected");
	if (number.magnitude != 0 && number.exponent < 0)
		return json_text_fail(text, "a whole number is expected");
	*is_negative = number.is_negative;
	*magnitude = number.magnitude;
	return (number.fits && scale(magnitude, (uint64_t) Max(number.exponent, 0))) ||
		   json_text_fail(text, "the number is out of range");
}

/* ---- values that are skipped ---- */

static bool
json_text_skip_string(JsonText *text)
{
	int byte;

	if (!json_text_string(text))
		return false;
	while ((byte = json_text_byte(text)) >= 0)
		;
	return byte == JSON_TEXT_END;
}

/* Skips a value of any kind. */
static bool
json_text_skip(JsonText *text)
{
	uint8_t first = json_text_peek(text);
	char close = first == '{' ? '}' : ']';
	Number ignored;

	if (first == '"')
		return json_text_skip_string(text);
	if (first != '{' && first != '[')
		return json_text_word(text, "true") || json_text_word(text, "false") ||
			   json_text_word(text, "null") || take_bare_number(text, &ignored) ||
			   json_text_fail(text, "a value is expected");
	if (!json_text_open(text, (char) first))
		return false;
	for (bool is_first = true; json_text_more(text, close, is_first); is_first = false)
		if ((first == '{' && (!json_text_skip_string(text) || !json_text_colon(text))) ||
			!json_text_skip(text))
			return false;
	return text->error == NULL;
}

/*
 * In protobuf, the length of a string or message stands before its bytes, but is known only when
 * they are written.  So this many bytes are reserved for the length.  That is allowed, because
 * protobuf accepts a varint that is longer than necessary.
 */
#define LENGTH_BYTES 5
#define NAME_BYTES 64
#define WIRE_VARINT 0
#define WIRE_BYTES 2

typedef struct Reader
{
	JsonText text;
	uint8_t *out;  /* NULL in the first pass, which only counts the bytes */
	size_t length; /* bytes written, or counted */
} Reader;

static bool json_read_message(Reader *reader, const ProtobufCMessageDescriptor *type);

/* ---- the encoded form ---- */

static void
put_byte(Reader *reader, uint8_t byte)
{
	if (reader->out != NULL)
		reader->out[reader->length] = byte;
	reader->length++;
}

static void
put_varint(Reader *reader, uint64_t value)
{
	for (; value >= 0x80; value >>= 7)
		put_byte(reader, (uint8_t) (value | 0x80));
	put_byte(reader, (uint8_t) value);
}

static void
put_tag(Reader *reader, const ProtobufCFieldDescriptor *field, unsigned wire_type)
{
	put_varint(reader, (uint64_t) field->id << 3 | wire_type);
}

static size_t
json_read_begin_part(Reader *reader)
{
	reader->length += LENGTH_BYTES;
	return reader->length;
}

static void
end_part(Reader *reader, size_t begin)
{
	size_t length = reader->length - begin;

	for (unsigned i = 0; i < LENGTH_BYTES && reader->out != NULL; i++)
		reader->out[begin - LENGTH_BYTES + i] =
			(uint8_t) ((length >> 7 * i & 0x7f) | (i + 1 < LENGTH_BYTES ? 0x80 : 0));
}

/* ---- values ---- */

static bool
fits(ProtobufCType type, bool is_negative, uint64_t magnitude)
{
	switch (type)
	{
		case PROTOBUF_C_TYPE_INT64:
			return magnitude <= (uint64_t) INT64_MAX + is_negative;
		case PROTOBUF_C_TYPE_UINT64:
			return !is_negative || magnitude == 0;
		case PROTOBUF_C_TYPE_UINT32:
			return (!is_negative || magnitude == 0) && magnitude <= UINT32_MAX;
		default:
			return magnitude <= (uint64_t) INT32_MAX + is_negative;
	}
}

static bool
json_read_number(Reader *reader, const ProtobufCFieldDescriptor *field)
{
	bool is_negative;
	uint64_t magnitude;

	if (!json_text_number(&reader->text, &is_negative, &magnitude))
		return false;
	if (!fits(field->type, is_negative, magnitude))
		return json_text_fail(&reader->text, "the number is out of range");
	put_tag(reader, field, WIRE_VARINT);
	put_varint(reader, is_negative ? -magnitude : magnitude);
	return true;
}

static bool
read_bool(Reader *reader, const ProtobufCFieldDescriptor *field)
{
	bool value = json_text_word(&reader->text, "true");

	if (!value && !json_text_word(&reader->text, "false"))
		return json_text_fail(&reader->text, "true or false is expected");
	put_tag(reader, field, WIRE_VARINT);
	put_varint(reader, value);
	return true;
}

/* Reads an enum: a number or a name.  If the name is unknown, the field is left out. */
static bool
read_enum(Reader *reader, const ProtobufCFieldDescriptor *field)
{
	const ProtobufCEnumValue *value;
	char name[NAME_BYTES];

	if (json_text_peek(&reader->text) != '"')
		return json_read_number(reader, field);
	if (!json_text_name(&reader->text, name, sizeof(name)))
		return false;
	value = protobuf_c_enum_descriptor_get_value_by_name(field->descriptor, name);
	if (value == NULL)
		return true;
	put_tag(reader, field, WIRE_VARINT);
	put_varint(reader, (uint64_t) (int64_t) value->value);
	return true;
}

static bool
json_read_copy_string(Reader *reader)
{
	int byte;

	while ((byte = json_text_byte(&reader->text)) >= 0)
		put_byte(reader, (uint8_t) byte);
	return byte == JSON_TEXT_END;
}

/*
 * Accepts the standard alphabet or the one for URLs, but not both in the same string.  Skips line
 * ends.  Padding is handled as in etcd's gateway.  If the length of the whole string, with its line
 * ends, is a multiple of four, the padding must be complete.  Otherwise there must be no padding.
 */
static bool
decode_base64(Reader *reader)
{
	Base64Decoder state = {0};
	size_t length = 0;
	int byte;

	for (; (byte = json_text_byte(&reader->text)) >= 0; length++)
	{
		if (byte != '\n' && byte != '\r' && (byte = base64_decode(&state, (uint8_t) byte)) >= 0)
			put_byte(reader, (uint8_t) byte);
		else if (state.is_invalid)
			return json_text_fail(&reader->text, "base64 is expected");
	}
	if (byte != JSON_TEXT_END)
		return false;
	if ((state.has_standard && state.has_url) || state.digits % 4 == 1 ||
		state.padding != (length % 4 == 0 ? -state.digits % 4 : 0))
		return json_text_fail(&reader->text, "base64 is expected");
	return true;
}

static bool
read_string(Reader *reader, const ProtobufCFieldDescriptor *field)
{
	size_t begin;

	if (!json_text_string(&reader->text))
		return false;
	put_tag(reader, field, WIRE_BYTES);
	begin = json_read_begin_part(reader);
	if (!(field->type == PROTOBUF_C_TYPE_BYTES ? decode_base64(reader)
											   : json_read_copy_string(reader)))
		return false;
	end_part(reader, begin);
	return true;
}

static bool
read_value(Reader *reader, const ProtobufCFieldDescriptor *field)
{
	size_t begin;

	switch (field->type)
	{
		case PROTOBUF_C_TYPE_BOOL:
			return read_bool(reader, field);
		case PROTOBUF_C_TYPE_ENUM:
			return read_enum(reader, field);
		case PROTOBUF_C_TYPE_STRING:
		case PROTOBUF_C_TYPE_BYTES:
			return read_string(reader, field);
		case PROTOBUF_C_TYPE_MESSAGE:
			put_tag(reader, field, WIRE_BYTES);
			begin = json_read_begin_part(reader);
			if (!json_read_message(reader, field->descriptor))
				return false;
			end_part(reader, begin);
			return true;
		default:
			return json_read_number(reader, field);
	}
}

static bool
read_list(Reader *reader, const ProtobufCFieldDescriptor *field)
{
	if (!json_text_open(&reader->text, '['))
		return false;
	for (bool is_first = true; json_text_more(&reader->text, ']', is_first); is_first = false)
		if (!read_value(reader, field))
			return false;
	return reader->text.error == NULL;
}

/* ---- messages ---- */

/* The name may be that of the schema, such as range_end, or in lowerCamelCase, such as rangeEnd. */
static bool
json_read_is_named(const char *schema, const char *name)
{
	if (strcmp(schema, name) == 0)
		return true;
	for (; *schema != '\0'; schema++, name++)
	{
		char wanted = *schema;

		if (wanted == '_' && schema[1] != '\0')
		{
			wanted = *++schema;
			if (wanted >= 'a' && wanted <= 'z')
				wanted = (char) (wanted - 'a' + 'A');
		}
		if (*name != wanted)
			return false;
	}
	return *name == '\0';
}

/* The fields of a message that were read so far. */
typedef struct Seen
{
	uint64_t fields; /* bit i is set if the field with index i in the descriptor was read */
	uint64_t chosen; /* the same, but only for fields of a oneof, and not if the value was null */
} Seen;

/*
 * Finds the field with this name, and notes that it was read.  Returns NULL if the message has no
 * such field.  If the field was read before, sets reader->text.error and returns NULL.
 */
static const ProtobufCFieldDescriptor *
json_find_field(Reader *reader, const ProtobufCMessageDescriptor *type, const char *name,
				Seen *seen)
{
	const ProtobufCFieldDescriptor *field = NULL;

	for (unsigned i = 0; i < type->n_fields && field == NULL; i++)
	{
		if (!json_read_is_named(type->fields[i].name, name))
			continue;
		field = &type->fields[i];
		if ((seen->fields & UINT64_C(1) << i) != 0)
			(void) json_text_fail(&reader->text, "a field comes twice");
		seen->fields |= UINT64_C(1) << i;
	}
	return reader->text.error == NULL ? field : NULL;
}

/*
 * Returns false if another field of the oneof has a value.  The fields of a oneof have the same
 * quantifier_offset.
 */
static bool
json_read_choose(const ProtobufCMessageDescriptor *type, const ProtobufCFieldDescriptor *field,
				 Seen *seen)
{
	for (uint64_t bits = seen->chosen; bits != 0; bits &= bits - 1)
		if (type->fields[__builtin_ctzll(bits)].quantifier_offset == field->quantifier_offset)
			return false;
	seen->chosen |= UINT64_C(1) << (field - type->fields);
	return true;
}

static bool
json_read_member(Reader *reader, const ProtobufCMessageDescriptor *type, Seen *seen)
{
	const ProtobufCFieldDescriptor *field;
	char name[NAME_BYTES];

	if (!json_text_name(&reader->text, name, sizeof(name)) || !json_text_colon(&reader->text))
		return false;
	field = json_find_field(reader, type, name, seen);
	if (reader->text.error != NULL)
		return false;
	if (field == NULL)
		return json_text_skip(&reader->text);
	if (json_text_word(&reader->text, "null"))
		return true;
	if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0 && !json_read_choose(type, field, seen))
		return json_text_fail(&reader->text, "only one field of its group may be set");
	return field->label == PROTOBUF_C_LABEL_REPEATED ? read_list(reader, field)
													 : read_value(reader, field);
}

static bool
json_read_message(Reader *reader, const ProtobufCMessageDescriptor *type)
{
	Seen seen = {0};

	if (!json_text_open(&reader->text, '{'))
		return false;
	for (bool is_first = true; json_text_more(&reader->text, '}', is_first); is_first = false)
		if (!json_read_member(reader, type, &seen))
			return false;
	return reader->text.error == NULL;
}

Status
json_read(const ProtobufCMessageDescriptor *type, Bytes text, Arena *arena, Bytes *message,
		  size_t *used, JsonError *error)
{
	JsonText start = {.begin = text.data, .at = text.data, .end = text.data + text.length};
	Reader reader = {.text = start};
	uint8_t *bytes;

	if (json_text_is_blank(&reader.text))
		return RUSD_END;
	/* Only the message itself must be valid UTF-8.  The caller judges what follows it. */
	if (json_read_message(&reader, type) &&
		!utf8_is_valid(text.data, (size_t) (reader.text.at - text.data)))
		(void) json_text_fail(&reader.text, "it is not valid UTF-8");
	if (reader.text.error != NULL)
	{
		*error = (JsonError){.text = reader.text.error,
							 .at = (size_t) (reader.text.at - reader.text.begin)};
		return RUSD_INVALID;
	}
	*used = (size_t) (reader.text.at - text.data);
	bytes = arena_alloc(arena, Max(reader.length, 1));
	if (bytes == NULL)
		return RUSD_NO_MEMORY;
	reader = (Reader){.text = start, .out = bytes};
	Check(json_read_message(&reader, type));
	*message = (Bytes){.data = bytes, .length = reader.length};
	return RUSD_OK;
}
