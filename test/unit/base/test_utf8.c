/*
 * test_utf8.c
 *	  Any bytes as a text that can be shown: nothing breaks a line, a table or JSON, and letters stay letters.
 *
 * test/unit/base/test_utf8.c
 */
#include "rusd.h"

#include "base/utils/utf8.h"

#include "../fixtures/cmocka_all.h"

static void
shows(const char *bytes, size_t length, const char *want)
{
	char text[UTF8_SHOWN_BYTES(64)];

	assert_int_equal(utf8_show((const uint8_t *) bytes, length, text), strlen(want));
	assert_string_equal(text, want);
	assert_true(utf8_is_valid((const uint8_t *) text, strlen(text)));
}

#define SHOWS(bytes, want) shows(bytes, sizeof(bytes) - 1, want)

static void
any_bytes_can_be_shown(void **state)
{
	(void) state;
	SHOWS("", "");
	SHOWS("/registry/pods/a b", "/registry/pods/a b");
	SHOWS("<script>\"=cmd()", "<script>\"=cmd()");
	SHOWS("\xd9\x85\xd9\x81\xd8\xaa\xd8\xa7\xd8\xad", "\xd9\x85\xd9\x81\xd8\xaa\xd8\xa7\xd8\xad");
	SHOWS("a\n\t\0z\x7f", "a\\x0a\\x09\\x00z\\x7f");
	SHOWS("\x1b[2J", "\\x1b[2J");
	SHOWS("\\x41", "\\x5cx41");
	/* No UTF-8, cut off, longer than necessary, a surrogate. */
	SHOWS("\xff\xfe!", "\\xff\\xfe!");
	SHOWS("\xe2\x82", "\\xe2\\x82");
	SHOWS("\xc0\xaf", "\\xc0\\xaf");
	SHOWS("\xed\xa0\x80", "\\xed\\xa0\\x80");
	/* Control characters in two bytes; marks that would turn the rest of the line. */
	SHOWS("\xc2\x9b", "\\xc2\\x9b");
	SHOWS("\xc2\xa0", "\xc2\xa0");
	SHOWS("\xe2\x80\xaetxt", "\\xe2\\x80\\xaetxt");
	SHOWS("\xe2\x81\xa9", "\\xe2\\x81\\xa9");
}

static void
a_cut_character_is_left_out(void **state)
{
	static const uint8_t text[] = "a\xd9\x85\xe2\x82\xac\xf0\x9f\x98\x80";
	/* What is left of the first n bytes. */
	static const size_t whole[] = {0, 1, 1, 3, 3, 3, 6, 6, 6, 6, 10};

	(void) state;
	for (size_t length = 0; length < lengthof(whole); length++)
		assert_int_equal(utf8_complete_length(text, length), whole[length]);
	/* Bytes that are no UTF-8 stay. */
	assert_int_equal(utf8_complete_length((const uint8_t *) "\x80\x80\x80\x80", 4), 4);
}

static void
assert_json(const char *bytes, size_t length, bool for_html, const char *want)
{
	char text[200];
	size_t used = 0;

	for (Bytes rest = {(const uint8_t *) bytes, length}; rest.length > 0;)
		used += utf8_take_json(&rest, for_html, text + used);
	text[used] = '\0';
	assert_string_equal(text, want);
}

static void
json_is_escaped_as_in_go(void **state)
{
	(void) state;
	assert_json("\"\\/\b\f\n\r\t\0\x1f\x7f", 11, false,
				"\\\"\\\\/\\b\\f\\n\\r\\t\\u0000\\u001f\x7f");
	assert_json("<>&\u2028\u2029", 9, false, "<>&\u2028\u2029");
	assert_json("<>&\u2028\u2029", 9, true, "\\u003c\\u003e\\u0026\\u2028\\u2029");
	assert_json("\ufffd\U0001f600\xff\xe2\x82", 10, true, "\ufffd\U0001f600\\ufffd\\ufffd\\ufffd");
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(json_is_escaped_as_in_go),
		cmocka_unit_test(any_bytes_can_be_shown),
		cmocka_unit_test(a_cut_character_is_left_out),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
