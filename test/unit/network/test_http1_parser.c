/*
 * test_http1_parser.c
 *	  What a request of HTTP/1.1 means, and which are refused. The statuses are those of etcd 3.7.4.
 *
 * test/unit/network/test_http1_parser.c
 */
#include "rusd.h"

#include "../../../src/backend/network/net/http1_parser.h"

#include "../fixtures/cmocka_all.h"

static Http1Head head;
static char text[20000];

/* Returns the status with which the head is refused; 0: it was accepted and is in `head`. */
static int
parse_bytes(const char *request, size_t length)
{
	const char *refusal, *end = memchr(request, '\n', length);

	assert_non_null(end);
	refusal = http1_check_line(request, (size_t) (end - request) + 1);
	assert_true(length < sizeof(text));
	memcpy(text, request, length);
	if (refusal == NULL)
		refusal = http1_parse_head(text, length, &head);
	return refusal == NULL ? 0 : atoi(refusal);
}

/* Parses a head with these lines behind the Host. */
static int
parse_fields(const char *lines)
{
	char request[10000];

	snprintf(request, sizeof(request), "POST /p HTTP/1.1\r\nHost: a\r\n%s\r\n", lines);
	return parse_bytes(request, strlen(request));
}

static int
parse_line(const char *line)
{
	char request[200];

	snprintf(request, sizeof(request), "%s\r\nHost: a\r\n\r\n", line);
	return parse_bytes(request, strlen(request));
}

static void
check_field(const char *name, const char *wanted)
{
	Bytes value = http1_field(head.fields, name);

	assert_non_null(value.data);
	assert_int_equal(value.length, strlen(wanted));
	assert_memory_equal(value.data, wanted, value.length);
}

static void
first_line_says_method_target_and_version(void **state)
{
	static const struct
	{
		const char *line;
		int status;
	} cases[] = {
		{"GET /a HTTP/1.1", 0},       {"get /a HTTP/1.1", 0},       {"F!O-O /a HTTP/1.2", 0},
		{"OPTIONS * HTTP/1.1", 0},    {"CONNECT a:80 HTTP/1.1", 0}, {"GET /%41?%zz HTTP/1.1", 0},
		{"GET /?\"<> HTTP/1.1", 0},   {"GET /a HTTP/2.0", 505},     {"GET /a HTTP/0.9", 505},
		{"GET /a HTTP/1.10", 400},    {"GET /a http/1.1", 400},     {"GET /a", 400},
		{"GET  /a HTTP/1.1", 400},    {"GET /a  HTTP/1.1", 400},    {"GET /a HTTP/1.1 ", 400},
		{"GET\t/a\tHTTP/1.1", 400},   {"F(O /a HTTP/1.1", 400},     {" /a HTTP/1.1", 400},
		{"GET * HTTP/1.1", 400},      {"GET a HTTP/1.1", 400},      {"GET  HTTP/1.1", 400},
		{"GET /a\x01 HTTP/1.1", 400}, {"GET /\x7f HTTP/1.1", 400},  {"GET /a\rb HTTP/1.1", 400},
		{"GET /%4 HTTP/1.1", 400},    {"GET /%zz HTTP/1.1", 400},   {"CONNECT a/b HTTP/1.1", 400},
		{"CONNECT  HTTP/1.1", 400},
	};

	(void) state;
	for (size_t i = 0; i < lengthof(cases); i++)
		if (parse_line(cases[i].line) != cases[i].status)
			fail_msg("%s: not %d", cases[i].line, cases[i].status);
	assert_int_equal(parse_line("PUT /a?b=c HTTP/1.0"), 0);
	assert_string_equal(head.method, "PUT");
	assert_string_equal(head.target, "/a?b=c");
	assert_int_equal(head.minor, 0);
}

/* RFC 9112, 3.2.2: the host in the URL counts, not the one in the header field. */
static void
target_may_be_a_url(void **state)
{
	static const char *const cases[][3] = {
		{"http://b:1/p?q", "/p?q", "b:1"},
		{"HTTP://b/p", "/p", "b"},
		{"http://b", "/", "b"},
		{"http://b?q", "/?q", "b"},
		{"http://u:p@b/p@c", "/p@c", "b"},
		{"http:///p", "/p", "a"},
		{"/p?http://b/c", "/p?http://b/c", "a"},
		{"//b/c", "//b/c", "a"},
	};
	static const char *const refused[] = {"1tp://b/p", "://b/p", "http:p", "http://b\"/p",
										  "http://b/%"};
	char line[100];

	(void) state;
	for (size_t i = 0; i < lengthof(cases); i++)
	{
		snprintf(line, sizeof(line), "GET %s HTTP/1.1", cases[i][0]);
		assert_int_equal(parse_line(line), 0);
		assert_string_equal(head.method, "GET");
		assert_string_equal(head.target, cases[i][1]);
		assert_string_equal(head.host, cases[i][2]);
	}
	for (size_t i = 0; i < lengthof(refused); i++)
	{
		snprintf(line, sizeof(line), "GET %s HTTP/1.1", refused[i]);
		assert_int_equal(parse_line(line), 400);
	}
}

static void
host_is_one_and_sound(void **state)
{
	static const struct
	{
		const char *request;
		int status;
	} cases[] = {
		{"GET / HTTP/1.1\r\nHost:\r\n\r\n", 0},
		{"GET / HTTP/1.1\r\nHOST:\t[::1]:2379\t\r\n\r\n", 0},
		{"GET / HTTP/1.0\r\n\r\n", 0},
		{"GET / HTTP/1.1\r\n\r\n", 400},
		{"GET http://b/ HTTP/1.1\r\n\r\n", 400},
		{"GET / HTTP/1.1\r\nHost: a\r\nHost: a\r\n\r\n", 400},
		{"GET / HTTP/1.0\r\nHost: a\r\nhost: b\r\n\r\n", 400},
		{"GET / HTTP/1.1\r\nHost: a b\r\n\r\n", 400},
		{"GET / HTTP/1.1\r\nHost: a\r\n b\r\n\r\n", 400},
		{"GET / HTTP/1.1\r\nHost: a/b\r\n\r\n", 400},
		{"GET / HTTP/1.1\r\nHost: a@b\r\n\r\n", 400},
		{"GET / HTTP/1.1\r\nHost: \xc3\xa4\r\n\r\n", 400},
	};

	(void) state;
	for (size_t i = 0; i < lengthof(cases); i++)
		if (parse_bytes(cases[i].request, strlen(cases[i].request)) != cases[i].status)
			fail_msg("%s: not %d", cases[i].request, cases[i].status);
}

static void
names_are_tokens_and_values_are_text(void **state)
{
	static const char *const refused[] = {
		"X : v\r\n",  "X\t: v\r\n",    "X Y: v\r\n",    ": v\r\n",          "Xv\r\n",
		"X(: v\r\n",  "X\xc3: v\r\n",  "X\r: v\r\n",    "X\x01: v\r\n",     "X: v\rw\r\n",
		"X: v\r\r\n", "X: v\x01w\r\n", "X: v\x7fw\r\n", "X: v\r\n \rw\r\n",
	};
	static const char folded[] = "GET / HTTP/1.1\r\n X: v\r\nHost: a\r\n\r\n";
	static const char with_nul[] = "GET / HTTP/1.1\r\nHost: a\r\nX: v\0w\r\n\r\n";

	(void) state;
	for (size_t i = 0; i < lengthof(refused); i++)
		if (parse_fields(refused[i]) != 400)
			fail_msg("taken: %s", refused[i]);
	assert_int_equal(parse_bytes(with_nul, sizeof(with_nul) - 1), 400);
	assert_int_equal(parse_bytes(folded, sizeof(folded) - 1), 400);
	assert_int_equal(parse_fields("A:\r\nb: \t1\t2 \r\nB: 3\r\nC:\xff\r\n"), 0);
	check_field("a", "");
	check_field("B", "1\t2");
	check_field("c", "\xff");
	assert_null(http1_field(head.fields, "1").data);
}

/* Lines may end in LF alone, and may go on in the next line. */
static void
old_forms_of_lines_are_taken(void **state)
{
	static const char bare[] = "GET /a HTTP/1.1\nHost: a\nX: v\n\n";

	(void) state;
	assert_int_equal(parse_bytes(bare, sizeof(bare) - 1), 0);
	assert_string_equal(head.target, "/a");
	check_field("x", "v");
	assert_int_equal(parse_fields("X: v\r\n  w \r\n\tx\r\n \r\nY:\r\n z\r\nZ: end\r\n"), 0);
	check_field("x", "v w x");
	check_field("y", "z");
	check_field("z", "end");
}

static void
length_is_digits(void **state)
{
	static const char *const refused[] = {
		"Content-Length: +3\r\n",
		"Content-Length: -3\r\n",
		"Content-Length: 1 3\r\n",
		"Content-Length:\r\n",
		"Content-Length: 0x3\r\n",
		"Content-Length: 3, 3\r\n",
		"Content-Length: 9223372036854775808\r\n",
		"Content-Length: 99999999999999999999\r\n",
		"Content-Length: 3\r\nContent-Length: 4\r\n",
		"Content-Length: 3\r\nContent-Length: 03\r\n",
		"Content-Length: x\r\nTransfer-Encoding: chunked\r\n",
	};

	(void) state;
	for (size_t i = 0; i < lengthof(refused); i++)
		if (parse_fields(refused[i]) != 400)
			fail_msg("taken: %s", refused[i]);
	assert_int_equal(parse_fields("Content-Length: 007 \r\nContent-Length:007\r\n"), 0);
	assert_int_equal(head.length, 7);
	assert_int_equal(parse_fields("Content-Length: 9223372036854775799\r\n"), 0);
	assert_true(head.length == INT64_MAX - 8);
	assert_int_equal(parse_fields(""), 0);
	assert_int_equal(head.length, 0);
	assert_true(head.keep_alive);
}

static void
coding_is_chunked_or_none(void **state)
{
	static const char *const refused[] = {
		"Transfer-Encoding: gzip\r\n",
		"Transfer-Encoding: gzip, chunked\r\n",
		"Transfer-Encoding: identity\r\n",
		"Transfer-Encoding:\r\n",
		"Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n",
	};
	static const char old[] = "POST / HTTP/1.0\r\nConnection: keep-alive\r\nContent-Length: "
							  "3\r\nTransfer-Encoding: x\r\n\r\n";

	(void) state;
	for (size_t i = 0; i < lengthof(refused); i++)
		assert_int_equal(parse_fields(refused[i]), 501);
	assert_int_equal(parse_fields("Transfer-Encoding: Chunked \r\n"), 0);
	assert_true(head.chunked && head.keep_alive);
	assert_int_equal(parse_fields("Transfer-Encoding: chunked\r\nContent-Length: 3\r\n"), 0);
	assert_true(head.chunked && !head.keep_alive);
	assert_int_equal(parse_bytes(old, sizeof(old) - 1), 0);
	assert_true(!head.chunked && head.length == 3 && !head.keep_alive);
}

static void
connection_is_a_list(void **state)
{
	static const struct
	{
		const char *value;
		bool of_1_0;
		bool of_1_1;
	} cases[] = {
		{"x", false, true},
		{"close", false, false},
		{"x , Close ,y", false, false},
		{"closed", false, true},
		{"Keep-Alive", true, true},
		{"x,keep-alive", true, true},
		{"keep-alive, close", false, false},
		{"x close", false, true},
	};

	(void) state;
	for (size_t i = 0; i < lengthof(cases); i++)
	{
		for (int minor = 0; minor < 2; minor++)
		{
			char request[200];

			snprintf(request, sizeof(request),
					 "GET / HTTP/1.%d\r\nHost: a\r\nConnection: %s\r\n\r\n", minor, cases[i].value);
			assert_int_equal(parse_bytes(request, strlen(request)), 0);
			assert_int_equal(head.keep_alive, minor == 0 ? cases[i].of_1_0 : cases[i].of_1_1);
		}
	}
}

static void
only_one_expectation_is_known(void **state)
{
	(void) state;
	assert_int_equal(parse_fields("Expect: 100-Continue\r\nContent-Length: 1\r\n"), 0);
	assert_true(head.expects_continue);
	assert_int_equal(parse_fields("Expect: 100-continue\r\n"), 0);
	assert_false(head.expects_continue);
	assert_int_equal(parse_fields("Expect: more\r\n"), 417);
}

/* ---- bodies ---- */

/*
 * Gives the body in pieces of this size and returns its content.  'R' before it: refused; 'M': more
 * must come.
 */
static const char *
decode(const char *input, size_t piece)
{
	static char result[20000];
	size_t length = strlen(input), used = 1;
	Http1Head chunks = {.chunked = true};
	Http1Body body;
	Status status = RUSD_AGAIN;

	http1_body_begin(&body, &chunks);
	for (size_t at = 0; at < length && status == RUSD_AGAIN; at += piece)
	{
		Bytes part = {(const uint8_t *) input + at, Min(piece, length - at)};

		while (status == RUSD_AGAIN && part.length > 0)
		{
			Bytes content;

			status = http1_body_next(&body, &part, &content);
			memcpy(result + used, content.data, content.length);
			used += content.length;
		}
		if (status == RUSD_OK && part.length > 0)
			used += (size_t) sprintf(result + used, "+%zu", part.length);
	}
	result[0] = status == RUSD_OK ? ' ' : status == RUSD_AGAIN ? 'M' : 'R';
	result[used] = '\0';
	return result;
}

static void
chunks_are_strict(void **state)
{
	static const struct
	{
		const char *input;
		char result;
	} cases[] = {
		{"3\r\nabc\r\n0\r\n\r\n", ' '},
		{"3;a=\"b\"\r\nabc\r\n00;c\r\n\r\n", ' '},
		{"3 \t\r\nabc\r\n0\r\n\r\n", ' '},
		{"0000000000000003\r\nabc\r\n0\r\nX: y\r\nZ:\r\n\r\n", ' '},
		{"3\r\nabc\r\n0\r\n\r", 'M'},
		{"00000000000000003\r\nabc\r\n0\r\n\r\n", 'R'},
		{" 3\r\nabc", 'R'},
		{"3 ;a\r\nabc", 'R'},
		{"+3\r\nabc", 'R'},
		{"0x3\r\nabc", 'R'},
		{"\r\nabc", 'R'},
		{"3\nabc", 'R'},
		{"3;a\rb\r\nabc", 'R'},
		{"3\r\nabc\n0\r\n\r\n", 'R'},
		{"3\r\nabcd", 'R'},
		{"3\r\nabc\r\n0\n\r\n", 'R'},
		{"3\r\nabc\r\n0\r\n\n", 'R'},
		{"3\r\nabc\r\n0\r\nX : y\r\n\r\n", 'R'},
		{"3\r\nabc\r\n0\r\nGET / HTTP/1.1\r\n\r\n", 'R'},
		{"3\r\nabc\r\n0\r\nX: y\n\r\n", 'R'},
		{"3\r\nabc\r\n0\r\nX: \x01\r\n\r\n", 'R'},
	};

	(void) state;
	for (size_t i = 0; i < lengthof(cases); i++)
	{
		for (size_t piece = 1; piece < 50; piece++)
		{
			const char *result = decode(cases[i].input, piece);

			if (result[0] != cases[i].result)
				fail_msg("%s: %s", cases[i].input, result);
			if (result[0] != 'R')
				assert_string_equal(result + 1, "abc");
		}
	}
	assert_string_equal(decode("1\r\na\r\nA\r\n0123456789\r\n0\r\n\r\nGET", 100), " a0123456789+3");
}

/* Chunk extensions and trailers are ignored, but their length is limited. */
static void
extensions_and_trailers_have_a_limit(void **state)
{
	char input[10000];

	(void) state;
	snprintf(input, sizeof(input), "1;%03000d\r\na\r\n1;%03000d\r\nb\r\n0\r\n\r\n", 0, 0);
	assert_string_equal(decode(input, 1000), " ab");
	snprintf(input, sizeof(input), "1;%05000d\r\na\r\n0\r\n\r\n", 0);
	assert_int_equal(decode(input, 1000)[0], 'R');
	snprintf(input, sizeof(input), "0\r\nX: %03000d\r\nY: %03000d\r\n\r\n", 0, 0);
	assert_int_equal(decode(input, 1000)[0], 'R');
}

static void
length_ends_a_body(void **state)
{
	Http1Head known = {.length = 3};
	Bytes input = {(const uint8_t *) "abcd", 4}, content;
	Http1Body body;

	(void) state;
	http1_body_begin(&body, &known);
	assert_int_equal(http1_body_next(&body, &input, &content), RUSD_OK);
	assert_int_equal(content.length, 3);
	assert_int_equal(input.length, 1);
	known.length = 0;
	http1_body_begin(&body, &known);
	assert_int_equal(http1_body_next(&body, &input, &content), RUSD_OK);
	assert_int_equal(content.length, 0);
	assert_int_equal(input.length, 1);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(first_line_says_method_target_and_version),
		cmocka_unit_test(target_may_be_a_url),
		cmocka_unit_test(host_is_one_and_sound),
		cmocka_unit_test(names_are_tokens_and_values_are_text),
		cmocka_unit_test(old_forms_of_lines_are_taken),
		cmocka_unit_test(length_is_digits),
		cmocka_unit_test(coding_is_chunked_or_none),
		cmocka_unit_test(connection_is_a_list),
		cmocka_unit_test(only_one_expectation_is_known),
		cmocka_unit_test(chunks_are_strict),
		cmocka_unit_test(extensions_and_trailers_have_a_limit),
		cmocka_unit_test(length_ends_a_body),
	};

	return cmocka_run_group_tests_name("http1_parser", tests, NULL, NULL);
}
