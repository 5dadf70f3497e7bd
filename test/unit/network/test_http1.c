/*
 * test_http1.c
 *	  HTTP/1.1 of net/: what goes in, what comes out, in memory.
 *
 * test/unit/network/test_http1.c
 */
#include "rusd.h"

#include "network/net/net.h"

#include "../fixtures/cmocka_all.h"

#define SECOND UINT64_C(1000000000)

static NetSession *session;
static uint64_t now_ns;
static size_t memory_used;
static bool has_only_reserve;
static NetHttp *last;
static unsigned dispatched;
static unsigned closed;
static bool answer_later;
static bool upgrades; /* the handler accepts an upgrade */
static unsigned messages;
static char seen[200];
static char output[400000];
static size_t output_length;

static bool
take(MemoryBudget *budget, size_t bytes)
{
	if (has_only_reserve && budget->reserve != NULL)
		return false;
	memory_used += bytes;
	return true;
}

static void
give(MemoryBudget *budget, size_t bytes)
{
	(void) budget;
	assert_true(bytes <= memory_used);
	memory_used -= bytes;
}

static MemoryBudget reserve = {.take = take, .give = give};
static MemoryBudget budget = {.take = take, .give = give, .reserve = &reserve};

static void
reply(NetHttp *http, const char *text)
{
	net_http_reply(http, 200, "Content-Type: text/plain\r\n",
				   (Bytes){(const uint8_t *) text, strlen(text)});
}

static void
on_http(NetHttp *http)
{
	Bytes special = net_http_header(http, "x-special");

	last = http;
	if (upgrades && net_http_upgrade(http, ""))
		return;
	dispatched++;
	snprintf(seen, sizeof(seen), "%s %s [%.*s] %.*s", http->method, http->target,
			 (int) Min(http->body.length, 60), (const char *) http->body.data, (int) special.length,
			 (const char *) special.data);
	if (!answer_later)
		reply(http, seen);
}

static void
take_events(void)
{
	NetEvent event;

	while (net_session_next(session, &event))
	{
		if (event.kind == NET_HTTP)
		{
			on_http(event.http);
			continue;
		}
		assert_ptr_equal(event.http, last);
		if (event.kind == NET_HTTP_MESSAGE)
		{
			messages++;
			continue;
		}
		assert_int_equal(event.kind, NET_HTTP_CLOSED);
		/* A connection that was upgraded may end without a request. */
		closed += !upgrades || dispatched > 0;
	}
}

static int
set_up(void **state)
{
	static const NetMethods methods = {.find_method = NULL};
	static const NetLimits limits = {.message_max = 100000, .streams_max = UINT32_MAX};

	(void) state;
	now_ns = SECOND;
	dispatched = closed = 0;
	answer_later = upgrades = has_only_reserve = false;
	messages = 0;
	output_length = 0;
	seen[0] = '\0';
	return net_session_create(&limits, &methods, &budget, now_ns, &session) != RUSD_OK;
}

static int
tear_down(void **state)
{
	(void) state;
	net_session_close(session);
	take_events();
	net_session_destroy(session);
	assert_int_equal(dispatched, closed);
	assert_int_equal(memory_used, 0);
	return 0;
}

static void
collect(size_t max)
{
	uint8_t *buffer = malloc(max);
	size_t length;

	assert_non_null(buffer);
	while ((length = net_session_send(session, buffer, max)) > 0)
	{
		assert_true(output_length + length < sizeof(output));
		memcpy(output + output_length, buffer, length);
		output_length += length;
		take_events();
	}
	output[output_length] = '\0';
	free(buffer);
}

static Status
send_bytes(const char *text, size_t length)
{
	/* The copy has exactly this length, so a sanitizer notices any access behind it. */
	uint8_t *copy = malloc(length);
	Status status;

	assert_non_null(copy);
	memcpy(copy, text, length);
	status = net_session_receive(session, copy, length, now_ns);
	free(copy);
	take_events();
	return status;
}

static Status
say(const char *text)
{
	Status status = send_bytes(text, strlen(text));

	output_length = 0;
	collect(65536);
	return status;
}

static unsigned
count_text(const char *text)
{
	unsigned found = 0;

	for (const char *at = output; (at = strstr(at, text)) != NULL; at++)
		found++;
	return found;
}

static void
request_is_answered(void **state)
{
	(void) state;
	assert_int_equal(say("GET /health?x=1 HTTP/1.1\r\nHost: a\r\nX-Special: yes\r\n\r\n"), RUSD_OK);
	assert_string_equal(seen, "GET /health?x=1 [] yes");
	assert_non_null(strstr(output, "HTTP/1.1 200 OK\r\nDate: "));
	assert_non_null(strstr(output, "\r\nContent-Length: 22\r\n"));
	assert_non_null(strstr(output, "\r\nContent-Type: text/plain\r\n\r\nGET /health?x=1 [] yes"));
	assert_null(strstr(output, "Connection:"));
	assert_string_equal(net_session_protocol(session), "http/1.1");
	/* The connection stays. */
	assert_false(net_session_is_done(session));
	assert_int_equal(say("POST /two HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\n\r\nbody"),
					 RUSD_OK);
	assert_string_equal(seen, "POST /two [body] ");
}

/* A proxy that passed the request on may have understood it in another way. */
static void
ambiguous_headers_are_refused(void **state)
{
	static const char *const requests[] = {
		"GET /a HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n",
		"GET /a HTTP/1.1\r\nHost: a b\r\n\r\n",
		"GET /a HTTP/1.1\r\nHost: a\r\nHost : b\r\n\r\n",
		"GET /a HTTP/1.1\r\n\r\n",
	};

	for (size_t i = 0; i < lengthof(requests); i++)
	{
		assert_int_equal(say(requests[i]), RUSD_END);
		assert_int_equal(count_text("400 Bad Request\r\n"), 1);
		assert_int_equal(dispatched, 0);
		assert_int_equal(tear_down(state), 0);
		assert_int_equal(set_up(state), 0);
	}
}

static void
host_may_stand_in_the_target(void **state)
{
	(void) state;
	(void) say("GET http://there:1/a?b HTTP/1.1\r\nHost: a\r\n\r\n");
	assert_string_equal(seen, "GET /a?b [] ");
	(void) say("GET /a?http://b HTTP/1.1\r\nHost: a\r\n\r\n");
	assert_string_equal(seen, "GET /a?http://b [] ");
}

static void
bytes_may_come_one_by_one(void **state)
{
	static const char text[] =
		"PUT /a HTTP/1.1\r\nHost: a\r\nX-Special: v\r\nTransfer-Encoding: chunked\r\n\r\n"
		"3\r\nabc\r\n4\r\ndefg\r\n0\r\nX-Trailer: t\r\n\r\n";

	(void) state;
	for (size_t i = 0; i < sizeof(text) - 1; i++)
	{
		assert_int_equal(dispatched, 0);
		assert_int_equal(send_bytes(text + i, 1), RUSD_OK);
	}
	collect(NET_SEND_MIN);
	assert_string_equal(seen, "PUT /a [abcdefg] v");
	assert_int_equal(count_text("200 OK"), 1);
}

/* The limits are those of Go's server. */
static void
headers_may_be_many_and_long(void **state)
{
	static char request[900000];
	size_t used = (size_t) sprintf(request, "GET /many HTTP/1.1\r\nHost: a\r\n");

	(void) state;
	for (int i = 0; i < 50000; i++)
		used += (size_t) sprintf(request + used, "X-%d: v\r\n", i);
	sprintf(request + used, "X-Special: last\r\n\r\n");
	assert_int_equal(say(request), RUSD_OK);
	assert_string_equal(seen, "GET /many [] last");
}

static void
head_has_no_body(void **state)
{
	(void) state;
	(void) say("HEAD /h HTTP/1.1\r\nHost: a\r\n\r\n");
	assert_non_null(strstr(output, "Content-Length: 11\r\n"));
	assert_string_equal(output + output_length - 4, "\r\n\r\n");
	assert_int_equal(count_text("[]"), 0);
}

static void
pipelined_requests_are_answered_in_order(void **state)
{
	const char *one, *two, *three;

	(void) state;
	answer_later = true;
	assert_int_equal(say("GET /1 HTTP/1.1\r\nHost: a\r\n\r\nGET /2 HTTP/1.1\r\nHost: a\r\n\r\nGET "
						 "/3 HTTP/1.1\r\nHo"),
					 RUSD_OK);
	assert_int_equal(dispatched, 1);
	assert_string_equal(last->target, "/1");
	assert_false(net_session_wants_read(session));
	answer_later = false;
	reply(last, "first");
	output_length = 0;
	collect(65536);
	assert_int_equal(dispatched, 2);
	assert_true(net_session_wants_read(session));
	assert_int_equal(send_bytes("st: a\r\n\r\n", 9), RUSD_OK);
	collect(65536);
	one = strstr(output, "first");
	two = strstr(output, "GET /2");
	three = strstr(output, "GET /3");
	assert_true(one != NULL && two != NULL && three != NULL && one < two && two < three);
	assert_int_equal(closed, 3);
}

/* A client may close its side and still gets its answer.  Then the connection ends. */
static void
client_may_half_close(void **state)
{
	(void) state;
	answer_later = true;
	(void) say("GET /1 HTTP/1.1\r\nHost: a\r\n\r\n");
	assert_false(net_session_eof(session));
	assert_false(net_session_is_done(session));
	reply(last, "late");
	collect(65536);
	assert_int_equal(count_text("late"), 1);
	assert_true(net_session_is_done(session));
}

static void
idle_connection_ends_with_the_client(void **state)
{
	(void) state;
	(void) say("GET /1 HTTP/1.1\r\nHost: a\r\n\r\n");
	(void) net_session_eof(session);
	assert_true(net_session_is_done(session));
}

static void
close_is_kept_to(void **state)
{
	(void) state;
	(void) say("GET /1 HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
	assert_int_equal(count_text("Connection: close\r\n"), 1);
	assert_true(net_session_is_done(session));
}

static void
old_clients_close(void **state)
{
	(void) state;
	(void) say("GET /1 HTTP/1.0\r\n\r\n");
	assert_int_equal(count_text("200 OK"), 1);
	assert_int_equal(count_text("Connection: close\r\n"), 1);
	assert_true(net_session_is_done(session));
}

static void
old_clients_may_stay(void **state)
{
	(void) state;
	(void) say("GET /1 HTTP/1.0\r\nConnection: keep-alive\r\n\r\n");
	assert_int_equal(count_text("Connection: keep-alive\r\n"), 1);
	assert_false(net_session_is_done(session));
}

static void
no_upgrade_is_offered(void **state)
{
	(void) state;
	(void) say("GET /1 HTTP/1.1\r\nHost: a\r\nConnection: Upgrade, HTTP2-Settings\r\nUpgrade: "
			   "h2c\r\nHTTP2-Settings: x\r\n\r\n"
			   "GET /2 HTTP/1.1\r\nHost: a\r\n\r\n");
	assert_int_equal(count_text("HTTP/1.1 200 OK"), 2);
}

/* ---- WebSocket ---- */

/* The key and what is to be answered are RFC 6455's own example. */
static void
upgrade(void)
{
	(void) say("GET /ws HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
			   "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n");
	assert_int_equal(count_text("HTTP/1.1 101 Switching Protocols\r\n"), 1);
	assert_int_equal(count_text("Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n"), 1);
	output_length = 0;
}

/* Sends a frame of the client, byte by byte. */
static Status
say_frame(uint8_t first, const char *payload)
{
	size_t length = strlen(payload);
	char frame[200] = {(char) first, (char) (0x80 | length), 1, 2, 3, 4};
	Status status = RUSD_OK;

	assert_true(length < 126);
	for (size_t i = 0; i < length; i++)
		frame[6 + i] = (char) (payload[i] ^ (char) (1 + i % 4));
	for (size_t i = 0; i < 6 + length; i++)
		status = send_bytes(frame + i, 1);
	output_length = 0;
	collect(65536);
	return status;
}

static void
websocket_gives_one_message_after_the_other(void **state)
{
	(void) state;
	upgrades = answer_later = true;
	upgrade();
	assert_int_equal(dispatched, 0);
	(void) say_frame(0x01, "fir");
	(void) say_frame(0x89, "ping");
	assert_memory_equal(output, "\x8a\x04ping", 6);
	assert_int_equal(dispatched, 0);
	(void) say_frame(0x80, "st");
	assert_string_equal(seen, "POST /ws [first] ");
	/* The second message waits until the handler asks for it. */
	(void) say_frame(0x82, "second");
	assert_false(net_session_wants_read(session));
	assert_int_equal(messages, 0);
	net_http_next_message(last);
	take_events();
	assert_int_equal(messages, 1);
	assert_memory_equal(last->body.data, "second", 6);
	reply(last, "line\n");
	output_length = 0;
	collect(65536);
	assert_int_equal(output_length, 6);
	assert_memory_equal(output, "\x81\x04line", 6);
	assert_true(net_session_is_done(session));
}

/*
 * A handler with a stream of requests may ask again before the next message has come.  It loses
 * nothing by that, whether the message has come in part or is about to be told.
 */
static void
websocket_may_be_asked_twice(void **state)
{
	(void) state;
	upgrades = answer_later = true;
	upgrade();
	(void) say_frame(0x81, "first");
	net_http_next_message(last);
	(void) say_frame(0x01, "sec");
	net_http_next_message(last);
	(void) say_frame(0x80, "ond");
	assert_int_equal(messages, 1);
	assert_int_equal(last->body.length, 6);
	assert_memory_equal(last->body.data, "second", 6);
	(void) say_frame(0x81, "third");
	net_http_next_message(last);
	net_http_next_message(last);
	take_events();
	assert_int_equal(messages, 2);
	assert_int_equal(last->body.length, 5);
	assert_memory_equal(last->body.data, "third", 5);
	reply(last, "");
	collect(65536);
}

static void
websocket_is_closed(void **state)
{
	static const struct
	{
		uint8_t first;
		const char *payload;
		const char *answer;
	} cases[] = {
		{0x88, "\x03\xe8 why", "\x88\x02\x03\xe8"},
		{0x88, "", "\x88"},
		{0x80, "x", "\x88\x02\x03\xea"},
		{0x83, "x", "\x88\x02\x03\xea"},
		{0xc1, "x", "\x88\x02\x03\xea"},
		{0x09, "x", "\x88\x02\x03\xea"},
	};

	for (size_t i = 0; i < lengthof(cases); i++)
	{
		upgrades = true;
		upgrade();
		assert_int_equal(say_frame(cases[i].first, cases[i].payload), RUSD_END);
		assert_memory_equal(output, cases[i].answer, strlen(cases[i].answer));
		assert_true(net_session_is_done(session));
		assert_int_equal(tear_down(state), 0);
		assert_int_equal(set_up(state), 0);
	}
	upgrades = true;
	upgrade();
	net_session_drain(session);
	collect(65536);
	assert_memory_equal(output, "\x88\x02\x03\xe9", 4);
	assert_true(net_session_is_done(session));
}

static void
continue_is_said(void **state)
{
	(void) state;
	(void) say("POST /1 HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 3\r\n\r\n");
	assert_string_equal(output, "HTTP/1.1 100 Continue\r\n\r\n");
	(void) say("abc");
	assert_string_equal(seen, "POST /1 [abc] ");
	assert_int_equal(count_text("200 OK"), 1);
}

/*
 * A client of HTTP/1.0 would take "100 Continue" for the answer.  One that sends no body does not
 * wait for it.
 */
static void
continue_is_not_said_to_all(void **state)
{
	(void) state;
	(void) say("GET /1 HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\n\r\n");
	assert_int_equal(count_text("100 Continue"), 0);
	(void) say("POST /1 HTTP/1.0\r\nExpect: 100-continue\r\nContent-Length: 3\r\n\r\n");
	assert_int_equal(output_length, 0);
	(void) say("abc");
	assert_memory_equal(output, "HTTP/1.1 200 OK\r\n", 17);
}

static void
refused(const char *request, const char *status_line)
{
	assert_int_equal(say(request), RUSD_END);
	assert_memory_equal(output, status_line, strlen(status_line));
	assert_int_equal(count_text("Connection: close\r\n"), 1);
	assert_true(net_session_is_done(session));
	assert_int_equal(dispatched, 0);
	tear_down(NULL);
	assert_int_equal(set_up(NULL), 0);
}

static void
broken_requests_are_refused(void **state)
{
	char *large = malloc(1100001);
	char *request = malloc(1200000);

	(void) state;
	memset(large, 'a', 1100000);
	large[1100000] = '\0';
	refused("GET / HTTP/1.1\r\nHost a\r\n\r\n", "HTTP/1.1 400 Bad Request\r\n");
	refused("GET / HTTP/1.1\r\nX: a\r\n\r\n", "HTTP/1.1 400 Bad Request\r\n");
	refused("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1x\r\n\r\n",
			"HTTP/1.1 400 Bad Request\r\n");
	refused("POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\nxyz\r\n",
			"HTTP/1.1 400 Bad Request\r\n");
	refused("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 100001\r\n\r\n",
			"HTTP/1.1 413 Request Entity Too Large\r\n");
	snprintf(request, 1200000,
			 "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n10c8e0\r\n%s\r\n",
			 large);
	refused(request, "HTTP/1.1 413 Request Entity Too Large\r\n");
	snprintf(request, 1200000, "GET / HTTP/1.1\r\nHost: a\r\nX-Large: %s\r\n\r\n", large);
	refused(request, "HTTP/1.1 431 Request Header Fields Too Large\r\n");
	free(large);
	free(request);
}

static void
first_line_that_is_none_is_closed(void **state)
{
	static const char *const lines[] = {"garbage\r\n", "\x16\x03\x01", "GET / HTTP/2.0\r\n",
										"\r\nGET / HTTP/1.1\r\n", "GET / XTTP/1.1\r\n"};

	(void) state;
	for (size_t i = 0; i < lengthof(lines); i++)
	{
		Status status = say(lines[i]);

		assert_int_equal(status, RUSD_INVALID);
		assert_int_equal(output_length, 0);
		tear_down(NULL);
		assert_int_equal(set_up(NULL), 0);
	}
}

/* If a good request came before the broken line, the server answers that line with an error. */
static void
later_line_that_is_none_is_refused(void **state)
{
	static const char *const cases[][2] = {
		{"garbage\r\n", "HTTP/1.1 400 Bad Request\r\n"},
		{"GET / HTTP/2.0\r\n", "HTTP/1.1 505 HTTP Version Not Supported\r\n"},
	};

	(void) state;
	for (size_t i = 0; i < lengthof(cases); i++)
	{
		(void) say("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
		assert_int_equal(say(cases[i][0]), RUSD_END);
		assert_int_equal(count_text(cases[i][1]), 1);
		tear_down(NULL);
		assert_int_equal(set_up(NULL), 0);
	}
}

/*
 * Some clients send an empty line behind a body.  It does not begin a request, so no time limit
 * starts.
 */
static void
empty_line_between_requests_is_nothing(void **state)
{
	(void) state;
	(void) say("POST /1 HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\nx\r\n");
	assert_true(net_session_timers(session, now_ns + 86400 * SECOND) == UINT64_MAX);
	(void) say("GET /2 HTTP/1.1\r\nHost: a\r\n\r\n");
	assert_string_equal(seen, "GET /2 [] ");
}

/*
 * If a request tells the length of its body in two ways, nobody knows which one is meant.  So
 * nothing behind the body is read.
 */
static void
second_end_of_a_body_is_the_last(void **state)
{
	(void) state;
	(void) say(
		"POST /1 HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n"
		"1\r\nx\r\n0\r\n\r\nGET /2 HTTP/1.1\r\nHost: a\r\n\r\n");
	assert_int_equal(count_text("HTTP/1.1 200 OK\r\n"), 1);
	assert_string_equal(seen, "POST /1 [x] ");
	assert_int_equal(count_text("Connection: close\r\n"), 1);
	assert_true(net_session_is_done(session));
}

static void
header_must_come_in_time(void **state)
{
	(void) state;
	(void) say("GET / HTTP/1.1\r\nHo");
	assert_int_equal(net_session_timers(session, now_ns + 1), now_ns + 300 * SECOND);
	assert_false(net_session_is_done(session));
	(void) net_session_timers(session, now_ns + 300 * SECOND);
	assert_true(net_session_is_done(session));
}

static void
between_requests_there_is_time(void **state)
{
	(void) state;
	(void) say("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
	assert_true(net_session_timers(session, now_ns + 86400 * SECOND) == UINT64_MAX);
	assert_false(net_session_is_done(session));
}

static void
drain_answers_the_last_request(void **state)
{
	(void) state;
	answer_later = true;
	(void) say("GET /1 HTTP/1.1\r\nHost: a\r\n\r\n");
	net_session_drain(session);
	assert_false(net_session_is_done(session));
	assert_int_equal(net_session_streams(session), 1);
	reply(last, "last");
	collect(65536);
	assert_int_equal(count_text("Connection: close\r\n"), 1);
	assert_true(net_session_is_done(session));
}

static void
cut_answers_nothing(void **state)
{
	(void) state;
	answer_later = true;
	(void) say("GET /1 HTTP/1.1\r\nHost: a\r\n\r\n");
	net_session_cut(session);
	collect(65536);
	assert_int_equal(output_length, 0);
	assert_true(net_session_is_done(session));
	reply(last, "too late");
	collect(65536);
	assert_int_equal(output_length, 0);
}

static void
large_answers_go_in_pieces(void **state)
{
	static char large[300001];

	(void) state;
	memset(large, 'l', sizeof(large) - 1);
	answer_later = true;
	(void) say("GET /1 HTTP/1.1\r\nHost: a\r\n\r\n");
	reply(last, large);
	collect(NET_SEND_MIN);
	assert_non_null(strstr(output, "Content-Length: 300000\r\n"));
	assert_string_equal(strstr(output, "\r\n\r\n") + 4, large);
}

/* ---- a body in pieces ---- */

/* Gives the pieces one after the other, the bytes of each as there is room. */
typedef struct Pieces
{
	NetSource source;
	const char *const *texts; /* up to NULL; "" stands for: nothing now */
	const char *rest;
	Status ending;
	unsigned closed;
} Pieces;

static Status
pieces_pull(NetSource *source, uint8_t *buffer, size_t max, size_t *got)
{
	Pieces *pieces = (Pieces *) source;

	*got = Min(max, strlen(pieces->rest));
	memcpy(buffer, pieces->rest, *got);
	pieces->rest += *got;
	return RUSD_OK;
}

static Status
pieces_next(NetSource *source, uint8_t *buffer, size_t max, NetMessage *message)
{
	Pieces *pieces = (Pieces *) source;
	const char *text = *pieces->texts;

	if (text == NULL)
		return pieces->ending;
	pieces->texts++;
	if (*text == '\0')
		return RUSD_AGAIN;
	pieces->rest = text;
	message->length = strlen(text);
	return max == 0 ? RUSD_OK : pieces_pull(source, buffer, max, &message->got);
}

static void
pieces_close(NetSource *source)
{
	((Pieces *) source)->closed++;
}

static Pieces
pieces_of(const char *const *texts, Status ending)
{
	return (Pieces){.source = {.pull = pieces_pull, .next = pieces_next, .close = pieces_close},
					.texts = texts,
					.ending = ending};
}

static const char *
body_of_output(void)
{
	const char *end = strstr(output, "\r\n\r\n");

	assert_non_null(end);
	return end + 4;
}

/*
 * Each piece becomes a chunk.  The head waits for the first piece, because the handler may still
 * change it.  The connection stays open.
 */
static void
pieces_are_chunks(void **state)
{
	static const char *const texts[] = {"", "first\n", "second, and longer\n", "", "third", NULL};
	Pieces pieces = pieces_of(texts, RUSD_END);

	(void) state;
	answer_later = true;
	(void) say("GET /1 HTTP/1.1\r\nHost: a\r\n\r\n");
	net_http_reply_pieces(last, 200, "X-A: b\r\n", &pieces.source);
	collect(65536);
	assert_int_equal(output_length, 0);
	last->status = 404;
	net_http_resume(last);
	collect(65536);
	assert_int_equal(count_text("HTTP/1.1 404 Not Found\r\n"), 1);
	assert_int_equal(count_text("Transfer-Encoding: chunked\r\n"), 1);
	assert_int_equal(count_text("Content-Length"), 0);
	assert_string_equal(body_of_output(), "6\r\nfirst\n\r\n13\r\nsecond, and longer\n\r\n");
	net_http_resume(last);
	collect(65536);
	assert_non_null(strstr(output, "\n\r\n5\r\nthird\r\n0\r\n\r\n"));
	assert_int_equal(pieces.closed, 1);
	answer_later = false;
	(void) say("GET /2 HTTP/1.1\r\nHost: a\r\n\r\n");
	assert_int_equal(count_text("GET /2"), 1);
}

/*
 * A large piece is one chunk, even if there is little room.  Nothing more is taken from its source
 * before it has gone.
 */
static void
large_pieces_go_as_there_is_room(void **state)
{
	static char large[100001];
	static const char *const texts[] = {"x", large, NULL};
	Pieces pieces = pieces_of(texts, RUSD_END);
	uint8_t buffer[NET_SEND_MIN];
	const char *body;

	(void) state;
	memset(large, 'l', sizeof(large) - 1);
	answer_later = true;
	(void) say("GET /1 HTTP/1.1\r\nHost: a\r\n\r\n");
	net_http_reply_pieces(last, 200, "", &pieces.source);
	output_length = net_session_send(session, buffer, sizeof(buffer));
	memcpy(output, buffer, output_length);
	assert_true(strlen(pieces.rest) > sizeof(large) - 1 - NET_SEND_MIN);
	collect(NET_SEND_MIN);
	body = body_of_output();
	assert_memory_equal(body, "1\r\nx\r\n186a0\r\nll", 15);
	assert_memory_equal(body + 13, large, sizeof(large) - 1);
	assert_string_equal(body + 13 + sizeof(large) - 1, "\r\n0\r\n\r\n");
}

/* A client of HTTP/1.0 gets the bytes without chunks.  The connection ends behind them. */
static void
old_clients_get_no_chunks(void **state)
{
	static const char *const texts[] = {"one", "two", NULL};
	Pieces pieces = pieces_of(texts, RUSD_END);

	(void) state;
	answer_later = true;
	(void) say("GET /1 HTTP/1.0\r\nConnection: keep-alive\r\n\r\n");
	net_http_reply_pieces(last, 200, "", &pieces.source);
	collect(65536);
	assert_int_equal(count_text("Connection: close\r\n"), 1);
	assert_string_equal(body_of_output(), "onetwo");
	assert_true(net_session_is_done(session));
}

/* A body that breaks off must not look complete. */
static void
broken_source_ends_the_connection(void **state)
{
	static const char *const texts[] = {"one", NULL};
	Pieces pieces = pieces_of(texts, RUSD_SNAPSHOT_ENDED);

	(void) state;
	answer_later = true;
	(void) say("GET /1 HTTP/1.1\r\nHost: a\r\n\r\n");
	net_http_reply_pieces(last, 200, "", &pieces.source);
	collect(65536);
	assert_string_equal(body_of_output(), "3\r\none\r\n");
	assert_int_equal(pieces.closed, 1);
	assert_true(net_session_is_done(session));
}

/* [net-11] */
static void
source_that_fails_at_once_gets_a_status(void **state)
{
	static const char *const texts[] = {NULL};
	Pieces pieces = pieces_of(texts, RUSD_SNAPSHOT_ENDED);

	(void) state;
	answer_later = true;
	(void) say("POST /1 HTTP/1.1\r\nHost: a\r\n\r\n");
	net_http_reply_pieces(last, 200, "", &pieces.source);
	collect(65536);
	assert_int_equal(count_text("HTTP/1.1 500 "), 1);
	assert_int_equal(pieces.closed, 1);
	assert_true(net_session_is_done(session));
}

/* [net-11] */
static void
lack_of_memory_leaves_no_request_unanswered(void **state)
{
	static char large[100001];

	(void) state;
	answer_later = true;
	(void) say("POST /1 HTTP/1.1\r\nHost: a\r\n\r\n");
	has_only_reserve = true;
	reply(last, "applied");
	collect(65536);
	assert_string_equal(body_of_output(), "applied");

	has_only_reserve = false;
	(void) say("POST /2 HTTP/1.1\r\nHost: a\r\n\r\n");
	has_only_reserve = true;
	memset(large, 'l', sizeof(large) - 1);
	reply(last, large);
	collect(65536);
	assert_int_equal(count_text("HTTP/1.1 500 "), 1);
	assert_true(net_session_is_done(session));
}

static void
head_of_pieces_has_no_body(void **state)
{
	static const char *const texts[] = {"one", NULL};
	Pieces pieces = pieces_of(texts, RUSD_END);

	(void) state;
	answer_later = true;
	(void) say("HEAD /1 HTTP/1.1\r\nHost: a\r\n\r\n");
	net_http_reply_pieces(last, 200, "", &pieces.source);
	collect(65536);
	assert_string_equal(body_of_output(), "");
	assert_int_equal(pieces.closed, 1);
	assert_false(net_session_is_done(session));
}

/*
 * HTTP-39: if a client closes its side before the whole answer has gone, its request is cancelled.
 */
static void
client_takes_its_request_back(void **state)
{
	static const char *const texts[] = {"one", "", NULL};
	Pieces pieces = pieces_of(texts, RUSD_END);

	(void) state;
	answer_later = true;
	(void) say("GET /1 HTTP/1.1\r\nHost: a\r\n\r\n");
	last->ends_with_client = true;
	net_http_reply_pieces(last, 200, "", &pieces.source);
	collect(65536);
	assert_int_equal(closed, 0);
	/* A part of the next request waits, so nothing is read until this request has ended. */
	(void) send_bytes("\r\n", 2);
	assert_false(net_session_wants_read(session));
	assert_true(net_session_needs_client(session));
	assert_true(net_session_eof(session));
	net_session_close(session);
	assert_int_equal(pieces.closed, 1);
	take_events();
	assert_int_equal(closed, 1);
	tear_down(NULL);

	assert_int_equal(set_up(NULL), 0);
	answer_later = true;
	(void) say("GET /1 HTTP/1.1\r\nHost: a\r\n\r\n");
	last->ends_with_client = true;
	reply(last, "whole");
	assert_false(net_session_needs_client(session));
	assert_false(net_session_eof(session));
	collect(65536);
	assert_int_equal(count_text("whole"), 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(request_is_answered),
		TEST(ambiguous_headers_are_refused),
		TEST(host_may_stand_in_the_target),
		TEST(bytes_may_come_one_by_one),
		TEST(headers_may_be_many_and_long),
		TEST(head_has_no_body),
		TEST(pipelined_requests_are_answered_in_order),
		TEST(client_may_half_close),
		TEST(idle_connection_ends_with_the_client),
		TEST(close_is_kept_to),
		TEST(old_clients_close),
		TEST(old_clients_may_stay),
		TEST(no_upgrade_is_offered),
		TEST(websocket_gives_one_message_after_the_other),
		TEST(websocket_may_be_asked_twice),
		TEST(websocket_is_closed),
		TEST(continue_is_said),
		TEST(continue_is_not_said_to_all),
		TEST(broken_requests_are_refused),
		TEST(first_line_that_is_none_is_closed),
		TEST(later_line_that_is_none_is_refused),
		TEST(empty_line_between_requests_is_nothing),
		TEST(second_end_of_a_body_is_the_last),
		TEST(header_must_come_in_time),
		TEST(between_requests_there_is_time),
		TEST(drain_answers_the_last_request),
		TEST(cut_answers_nothing),
		TEST(large_answers_go_in_pieces),
		TEST(pieces_are_chunks),
		TEST(large_pieces_go_as_there_is_room),
		TEST(old_clients_get_no_chunks),
		TEST(broken_source_ends_the_connection),
		TEST(source_that_fails_at_once_gets_a_status),
		TEST(lack_of_memory_leaves_no_request_unanswered),
		TEST(head_of_pieces_has_no_body),
		TEST(client_takes_its_request_back),
	};

	return cmocka_run_group_tests_name("http1", tests, NULL, NULL);
}
