/*
 * test_json.c
 *	  JSON of messages: what a gateway of etcd takes and gives, in pieces of any size; what is broken is refused.
 *
 * test/unit/network/test_json.c
 */
#include "rusd.h"

#include "auth.pb-c.h"
#include "network/json/json.h"
#include "rpc.pb-c.h"
#include "v3election.pb-c.h"

#include "../fixtures/cmocka_all.h"

#define TEXT_BYTES 65536

static uint32_t random_state = 1;

static uint32_t
next_random(void)
{
	random_state = random_state * 1103515245 + 12345;
	return random_state >> 8;
}

/* The message as JSON, given and taken in pieces of at most `most` bytes (0: whole). */
static void
write_whole(const ProtobufCMessageDescriptor *type, Bytes message, size_t most, bool for_html,
			char *text)
{
	Arena arena;
	JsonWriter writer;
	Bytes piece = {.data = message.data};
	size_t length = 0, given = 0;
	Status status;

	arena_init(&arena, NULL);
	json_write_begin(&writer, type, message.length, for_html, &arena);
	do
	{
		size_t room = most == 0 ? TEXT_BYTES : 4 + next_random() % most;
		size_t got;

		if (piece.length == 0)
		{
			piece.length =
				Min(message.length - given, most == 0 ? SIZE_MAX : 1 + next_random() % most);
			given += piece.length;
		}
		assert_true(length + room < 4 * TEXT_BYTES);
		status = json_write(&writer, &piece, (uint8_t *) text + length, room, &got);
		assert_true(got <= room);
		length += got;
	} while (status == RUSD_AGAIN);
	assert_int_equal(status, RUSD_END);
	assert_int_equal(given - piece.length, message.length);
	assert_int_equal(arena.taken, 0); /* [json-2]: these messages have few levels */
	text[length] = '\0';
	arena_destroy(&arena);
}

/* Parses the text and writes the message as JSON again. */
static const char *
round_trip(const ProtobufCMessageDescriptor *type, const char *json)
{
	static char text[4 * TEXT_BYTES], pieces[4 * TEXT_BYTES];
	Arena arena;
	Bytes message;
	JsonError error = {0};
	size_t used;

	arena_init(&arena, NULL);
	if (json_read(type, (Bytes){(const uint8_t *) json, strlen(json)}, &arena, &message, &used,
				  &error) != RUSD_OK)
	{
		arena_destroy(&arena);
		return error.text != NULL ? error.text : "";
	}
	write_whole(type, message, 0, false, text);
	for (size_t most = 1; most < 40; most += 3)
	{
		write_whole(type, message, most, false, pieces);
		assert_string_equal(pieces, text);
	}
	arena_destroy(&arena);
	return text;
}

typedef struct Example
{
	const char *json;
	const char *result;
} Example;

static void
try_all(const ProtobufCMessageDescriptor *type, const Example *examples, size_t count)
{
	for (size_t i = 0; i < count; i++)
		assert_string_equal(round_trip(type, examples[i].json), examples[i].result);
}

static void
requests_are_read(void **state)
{
	static const Example examples[] = {
		{"{}", "{}"},
		{" { } trailing", "{}"},
		{"{\"key\":\"YQ==\",\"range_end\":\"Yg==\"}", "{\"key\":\"YQ==\",\"range_end\":\"Yg==\"}"},
		/* the names of JSON, both alphabets of base64, no padding, what Java's libraries escape */
		{"{\"key\":\"YQ\\u003d\\u003d\",\"rangeEnd\":\"-_8\"}",
		 "{\"key\":\"YQ==\",\"range_end\":\"+/8=\"}"},
		/* lines of base64 may be broken */
		{"{\"key\":\"YWJj\\nZGVm\"}", "{\"key\":\"YWJjZGVm\"}"},
		{"{\"key\":\"YWJj\\r\\nYQ==\\r\\n\"}", "{\"key\":\"YWJjYQ==\"}"},
		{"{\"key\\u0000\":\"YQ==\",\"key\":\"Yg==\"}", "{\"key\":\"Yg==\"}"},
		{"{\"key\":\"YQ==\"} \xff", "{\"key\":\"YQ==\"}"},
		{"{\"limit\":1}", "{\"limit\":\"1\"}"},
		{"{\"limit\":\"1\"}", "{\"limit\":\"1\"}"},
		{"{\"limit\":1.0}", "{\"limit\":\"1\"}"},
		{"{\"limit\":10.50e1}", "{\"limit\":\"105\"}"},
		{"{\"limit\":100e-2}", "{\"limit\":\"1\"}"},
		{"{\"limit\":-9223372036854775808}", "{\"limit\":\"-9223372036854775808\"}"},
		{"{\"limit\":9223372036854775807}", "{\"limit\":\"9223372036854775807\"}"},
		{"{\"limit\":0,\"key\":\"\",\"serializable\":false}", "{}"},
		{"{\"serializable\":true,\"key\":null}", "{\"serializable\":true}"},
		{"{\"sort_order\":\"DESCEND\",\"sort_target\":4}",
		 "{\"sort_order\":\"DESCEND\",\"sort_target\":\"VALUE\"}"},
		{"{\"sort_order\":\"descend\"}", "{}"},
		{"{\"sort_order\":9}", "{\"sort_order\":9}"},
		{"{\"unknown\":{\"a\":[1,-2.5e3,\"x\\\"y\",null,true,{}]},\"limit\":2}",
		 "{\"limit\":\"2\"}"},
	};

	(void) state;
	try_all(&etcdserverpb__range_request__descriptor, examples, lengthof(examples));
}

static void
messages_within_messages(void **state)
{
	static const Example txn[] = {
		{"{\"compare\":[{\"key\":\"YQ==\",\"target\":\"VERSION\",\"version\":\"0\"},{\"key\":\"Yg=="
		 "\"}],\"success\":[{\"requestPut\":{\"key\":\"YQ==\",\"value\":\"MQ==\"}},{\"request_"
		 "txn\":"
		 "{}}]}",
		 "{\"compare\":[{\"key\":\"YQ==\",\"version\":\"0\"},{\"key\":\"Yg==\"}],\"success\":[{"
		 "\"request_put\":{\"key\":\"YQ==\",\"value\":\"MQ==\"}},{\"request_txn\":{}}]}"},
		{"{\"compare\":[]}", "{}"},
		{"{\"compare\":[{}]}", "{\"compare\":[{}]}"},
	};
	static const Example watch[] = {
		{"{\"create_request\":{\"filters\":[\"NODELETE\",0,\"nothing\"],\"prevKv\":true}}",
		 "{\"create_request\":{\"filters\":[\"NODELETE\",\"NOPUT\"],\"prev_kv\":true}}"},
	};
	static const Example member[] = {
		{"{\"ID\":18446744073709551615,\"peerURLs\":[\"http://a<b>&\\u00e9\\ud83d\\ude00\\n\"]}",
		 "{\"ID\":\"18446744073709551615\",\"peerURLs\":[\"http://a<b>&é😀\\n\"]}"},
	};

	(void) state;
	try_all(&etcdserverpb__txn_request__descriptor, txn, lengthof(txn));
	try_all(&etcdserverpb__watch_request__descriptor, watch, lengthof(watch));
	try_all(&etcdserverpb__member_update_request__descriptor, member, lengthof(member));
}

static void
what_is_broken_is_refused(void **state)
{
	static const Example examples[] = {
		{"", ""},
		{" \n", ""},
		{"{", "a string is expected"},
		{"[]", "an object is expected"},
		{"null", "an object is expected"},
		{"{\"key\":}", "a string is expected"},
		{"{\"key\":\"YQ==\"", "a comma or the closing bracket is expected"},
		{"{'key':'YQ=='}", "a string is expected"},
		{"{\"key\":{}}", "a string is expected"},
		{"{\"key\":\"Y\"}", "base64 is expected"},
		{"{\"key\":\"YQ=\"}", "base64 is expected"},
		{"{\"key\":\"Y=Q=\"}", "base64 is expected"},
		{"{\"key\":\"YQ===\"}", "base64 is expected"},
		{"{\"key\":\"+_8=\"}", "base64 is expected"},
		{"{\"key\":\"YQ==\\n\"}", "base64 is expected"},
		{"{\"key\":\"YQ==\",}", "a string is expected"},
		{"{\"key\":\"YQ==\",\"key\":\"YQ==\"}", "a field comes twice"},
		{"{\"rangeEnd\":\"\",\"range_end\":\"\"}", "a field comes twice"},
		{"{\"serializable\":\"true\"}", "true or false is expected"},
		{"{\"serializable\":1}", "true or false is expected"},
		{"{\"limit\":1.5}", "a whole number is expected"},
		{"{\"limit\":1e-1}", "a whole number is expected"},
		{"{\"limit\":\"x\"}", "a number is expected"},
		{"{\"limit\":\"\"}", "a number is expected"},
		{"{\"limit\":\" 1\"}", "a number is expected"},
		{"{\"limit\":\"+1\"}", "a number is expected"},
		{"{\"limit\":01}", "a comma or the closing bracket is expected"},
		{"{\"limit\":\"01\"}", "a number is expected"},
		{"{\"limit\":\"1\\u0000\"}", "a number is expected"},
		{"{\"limit\":1.}", "a number is expected"},
		{"{\"limit\":.5}", "a number is expected"},
		{"{\"limit\":1e}", "a number is expected"},
		{"{\"limit\":true}", "a number is expected"},
		{"{\"limit\":9223372036854775808}", "the number is out of range"},
		{"{\"limit\":1e999999999999}", "the number is out of range"},
		{"{\"x\":\"\\q\"}", "there is no such escape"},
		{"{\"x\":\"\\ud800\"}", "half of a surrogate pair is missing"},
		{"{\"x\":\"\\u12\"}", "four hexadecimal digits are expected"},
		{"{\"x\":\"a", "the string does not end"},
		{"{\"x\":\"\n\"}", "a control character stands in a string"},
		{"{\"x\":tru}", "a value is expected"},
		{"{\"x\":-}", "a value is expected"},
		{"{\"x\":1.}", "a value is expected"},
		{"{\"x\":+1}", "a value is expected"},
		{"{\"x\":1-1}", "a comma or the closing bracket is expected"},
		{"{\"x\":\"\xff\"}", "it is not valid UTF-8"},
		{"{\"x\":\"\xed\xa0\x80\"}", "it is not valid UTF-8"},
	};

	(void) state;
	try_all(&etcdserverpb__range_request__descriptor, examples, lengthof(examples));
	assert_string_equal(round_trip(&etcdserverpb__request_op__descriptor,
								   "{\"request_put\":{},\"request_range\":{}}"),
						"only one field of its group may be set");
}

/* [json-1]: for known and for unknown fields. */
static void
depth_is_bounded(void **state)
{
	static char json[TEXT_BYTES];
	size_t length = 0;

	(void) state;
	for (unsigned i = 0; i < 2000; i++)
		length += (size_t) snprintf(json + length, sizeof(json) - length, "{\"x\":");
	(void) snprintf(json + length, sizeof(json) - length, "1");
	assert_string_equal(round_trip(&etcdserverpb__range_request__descriptor, json),
						"a comma or the closing bracket is expected");
	memset(json, '[', sizeof(json) - 1);
	memcpy(json, "{\"x\":", 5);
	assert_string_equal(round_trip(&etcdserverpb__range_request__descriptor, json),
						"it is nested too deeply");
}

/* [json-1] */
static void
reading_takes_memory_for_the_message_alone(void **state)
{
	static char json[TEXT_BYTES];
	Bytes text = {(const uint8_t *) json, sizeof(json) - 1}, message;
	JsonError error;
	Arena arena;
	size_t used;

	(void) state;
	memset(json, 'A', sizeof(json) - 1);
	memcpy(json, "{\"key\":\"", 8);
	memcpy(json + sizeof(json) - 4, "\"} ", 4);
	arena_init(&arena, NULL);
	assert_int_equal(
		json_read(&etcdserverpb__range_request__descriptor, text, &arena, &message, &used, &error),
		RUSD_OK);
	assert_in_range(arena.taken, message.length, message.length + 64);
	arena_destroy(&arena);
}

static void
streams_escape_for_html(void **state)
{
	static char text[4 * TEXT_BYTES];
	Etcdserverpb__WatchResponse response = ETCDSERVERPB__WATCH_RESPONSE__INIT;
	uint8_t bytes[64];

	(void) state;
	response.watch_id = -1;
	response.cancel_reason = (char *) (uintptr_t) "<&>";
	write_whole(
		&etcdserverpb__watch_response__descriptor,
		(Bytes){bytes, protobuf_c_message_pack((const ProtobufCMessage *) &response, bytes)}, 7,
		true, text);
	assert_string_equal(text, "{\"watch_id\":\"-1\",\"cancel_reason\":\"\\u003c\\u0026\\u003e\"}");
}

/* Random input must come to an end and stay within the buffers. */
static void
nonsense_is_survived(void **state)
{
	static const ProtobufCMessageDescriptor *const types[] = {
		&etcdserverpb__txn_response__descriptor, &etcdserverpb__watch_response__descriptor,
		&etcdserverpb__status_response__descriptor, &etcdserverpb__range_response__descriptor};
	uint8_t bytes[64], text[4096];

	(void) state;
	for (unsigned round = 0; round < 200000; round++)
	{
		Bytes message = {bytes, next_random() % sizeof(bytes)};
		Arena arena;
		JsonWriter writer;
		size_t got;

		for (size_t i = 0; i < sizeof(bytes); i++)
			bytes[i] = (uint8_t) (next_random() % (round % 2 == 0 ? 256 : 32));
		arena_init(&arena, NULL);
		json_write_begin(&writer, types[round % lengthof(types)], message.length, false, &arena);
		assert_int_not_equal(json_write(&writer, &message, text, sizeof(text), &got), RUSD_OK);
		arena_destroy(&arena);
	}
}

/* No message of the API has two groups, but one may get them. */
static void
fields_of_each_group_exclude_each_other(void **state)
{
#define MEMBER(letter, number, group)                                                              \
	{                                                                                              \
		.name = letter, .id = number, .type = PROTOBUF_C_TYPE_INT32, .quantifier_offset = group,   \
		.flags = PROTOBUF_C_FIELD_FLAG_ONEOF                                                       \
	}
	static const ProtobufCFieldDescriptor fields[] = {MEMBER("a", 1, 8), MEMBER("b", 2, 8),
													  MEMBER("c", 3, 12), MEMBER("d", 4, 12)};
#undef MEMBER
	static const ProtobufCMessageDescriptor type = {.fields = fields, .n_fields = lengthof(fields)};
	static const struct
	{
		const char *text;
		Status status;
	} cases[] = {{"{\"a\":1,\"c\":1}", RUSD_OK},
				 {"{\"a\":1,\"b\":null,\"c\":1}", RUSD_OK},
				 {"{\"a\":null,\"b\":1}", RUSD_OK},
				 {"{\"a\":1,\"b\":1}", RUSD_INVALID},
				 {"{\"a\":1,\"c\":1,\"b\":1}", RUSD_INVALID},
				 {"{\"c\":1,\"a\":1,\"d\":1}", RUSD_INVALID}};

	(void) state;
	for (size_t i = 0; i < lengthof(cases); i++)
	{
		Bytes text = {(const uint8_t *) cases[i].text, strlen(cases[i].text)};
		JsonError error;
		Arena arena;
		Bytes message;
		size_t used;

		arena_init(&arena, NULL);
		assert_int_equal(json_read(&type, text, &arena, &message, &used, &error), cases[i].status);
		arena_destroy(&arena);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(requests_are_read),
		cmocka_unit_test(messages_within_messages),
		cmocka_unit_test(what_is_broken_is_refused),
		cmocka_unit_test(depth_is_bounded),
		cmocka_unit_test(streams_escape_for_html),
		cmocka_unit_test(nonsense_is_survived),
		cmocka_unit_test(reading_takes_memory_for_the_message_alone),
		cmocka_unit_test(fields_of_each_group_exclude_each_other),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
