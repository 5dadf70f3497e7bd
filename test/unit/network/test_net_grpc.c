/*
 * test_net_grpc.c
 *	  gRPC of net/: answers, requests that are wrong, metadata, deadlines.
 *
 * test/unit/network/test_net_grpc.c
 */
#include "rusd.h"

#include <unistd.h>

#include "base/utils/percent.h"
#include "network/net/grpc_frame.h"

#include "../../../src/backend/network/net/net_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/net_peer.h"

static PeerStream *
send_raw_body(const void *body, size_t length)
{
	PeerRequest request = {.body = body, .length = length};
	PeerStream *stream = peer_submit(peer, &request);

	peer_pump(peer);
	return stream;
}

static PeerStream *
send_with_header(const char *name, const char *value)
{
	static const uint8_t body[] = {0, 0, 0, 0, 1, 'a'};
	PeerRequest request = {.body = body, .length = sizeof(body), .more_count = 1};
	PeerStream *stream;

	request.more[0] = peer_header(name, value);
	stream = peer_submit(peer, &request);
	peer_pump(peer);
	return stream;
}

/* ---- answers ---- */

static void
unary_call_is_answered(void **state)
{
	(void) state;
	peer_init(peer, NULL);
	for (int i = 0; i < 3; i++)
	{
		PeerStream *stream = peer_unary(peer, "hello", 5);

		assert_ok(stream, "hello", 5);
		assert_string_equal(stream->content_type, "application/grpc");
		assert_false(stream->was_reset);
	}
	assert_ok(peer_unary(peer, "", 0), "", 0);
	assert_int_equal(peer->closed_calls, 4);
	assert_int_equal(net_session_streams(peer->server), 0);
	assert_string_equal(net_session_protocol(peer->server), "h2");
}

static void
idle_connection_holds_no_buffers(void **state)
{
	uint8_t *middle;

	(void) state;
	peer_init(peer, NULL);
	peer->on_call = keep_call;
	(void) peer_unary(peer, "hello", 5);
	assert_null(peer->server->mem.slabs);
	assert_non_null(peer->server->mem.frame_buffer);
	middle = (uint8_t *) peer->server->mem.frame_buffer + 8192;
	*middle = 1;

	/* The buffer stays while there is output. */
	peer->on_call = NULL;
	peer->deaf = true;
	(void) peer_unary(peer, "hello", 5);
	net_session_trim(peer->server);
	assert_int_equal(*middle, 1);

	peer->deaf = false;
	peer_pump(peer);
	net_session_trim(peer->server);
	if (sysconf(_SC_PAGESIZE) == 4096)
		assert_int_equal(*middle, 0);
	for (int i = 0; i < 40; i++)
		assert_ok(peer_unary(peer, "hello", 5), "hello", 5);
}

static void
bytes_may_come_one_by_one(void **state)
{
	static char large[100000];

	(void) state;
	memset(large, 'l', sizeof(large));
	peer->chunk = 1;
	peer->send_max = NET_SEND_MIN;
	peer_init(peer, NULL);
	assert_ok(peer_unary(peer, "one", 3), "one", 3);
	assert_ok(peer_unary(peer, large, sizeof(large)), large, sizeof(large));
}

static void
message_may_come_in_many_frames(void **state)
{
	uint8_t body[40];
	PeerRequest request = {.body = body, .piece = 1};
	PeerStream *stream;

	(void) state;
	peer_init(peer, NULL);
	request.length = peer_frame(body, (const uint8_t *) "thirty-three bytes of a message..", 33);
	stream = peer_submit(peer, &request);
	peer_pump(peer);
	assert_ok(stream, "thirty-three bytes of a message..", 33);
}

static void
answer_may_come_later(void **state)
{
	PeerStream *stream;

	(void) state;
	peer->on_call = keep_call;
	peer_init(peer, NULL);
	stream = peer_unary(peer, "wait", 4);
	assert_false(stream->closed);
	assert_int_equal(stream->header_blocks, 0);
	assert_int_equal(net_session_streams(peer->server), 1);
	net_call_reply_bytes(kept, (const uint8_t *) "done", 4);
	/* A second answer is ignored. */
	net_call_fail(kept, 13, "no");
	assert_int_equal(peer->closed_calls, 0);
	peer_pump(peer);
	assert_ok(stream, "done", 4);
	assert_int_equal(peer->closed_calls, 1);
}

static void
fail_with_text(Peer *self, NetCall *call)
{
	(void) self;
	net_call_fail(call, 9, "100% \xc3\xa4\n\"~\x7f");
}

static void
error_text_is_encoded(void **state)
{
	PeerStream *stream;

	(void) state;
	peer->on_call = fail_with_text;
	peer_init(peer, NULL);
	stream = peer_unary(peer, "x", 1);
	assert_failed(stream, "200", "9", "100% \xc3\xa4\n\"~\x7f");
	assert_false(stream->was_reset);
	assert_string_equal(stream->content_type, "application/grpc");
}

static void
message_encoding_is_as_specified(void **state)
{
	uint8_t encoded[64];
	char decoded[64];
	size_t length;

	(void) state;
	length = grpc_message_encode("a%\xc3\xa4~\x7f ", 7, encoded, sizeof(encoded));
	assert_int_equal(length, 15);
	assert_memory_equal(encoded, "a%25%C3%A4~%7F ", 15);
	assert_int_equal(percent_decode(encoded, length, decoded), 7);
	assert_memory_equal(decoded, "a%\xc3\xa4~\x7f ", 7);
	/* The text is never cut within an escape. */
	assert_int_equal(grpc_message_encode("ab\n", 3, encoded, 4), 2);
	assert_int_equal(percent_decode((const uint8_t *) "%4", 2, decoded), 2);
	assert_int_equal(percent_decode((const uint8_t *) "%zz%41", 6, decoded), 4);
	assert_memory_equal(decoded, "%zzA", 4);
}

static void
large_answer_is_pulled(void **state)
{
	TestSource source = make_source(3000000);
	PeerStream *stream;

	(void) state;
	peer->on_call = keep_call;
	peer_init(peer, NULL);
	stream = peer_unary(peer, "x", 1);
	net_call_reply(kept, 3000000, &source.source);
	peer_pump(peer);
	assert_source_bytes(stream, 3000000);
	assert_int_equal(source.closed, 1);
	/* The answer was not kept in memory. */
	assert_true(peer->budget.most < 200000);
}

static void
source_may_have_nothing_for_a_while(void **state)
{
	TestSource source = make_source(0);
	PeerStream *stream;
	unsigned pulls;

	(void) state;
	peer->on_call = keep_call;
	peer_init(peer, NULL);
	stream = peer_unary(peer, "x", 1);
	net_call_reply(kept, 50000, &source.source);
	for (uint64_t allowed = 0; allowed < 50000; allowed += 5000)
	{
		source.allowed = allowed;
		net_call_resume(kept);
		peer_pump(peer);
		assert_false(stream->closed);
		pulls = source.pulls;
		/* The source said that it has nothing yet.  It is asked again only after a resume. */
		peer_pump(peer);
		assert_int_equal(source.pulls, pulls);
	}
	source.allowed = 50000;
	net_call_resume(kept);
	peer_pump(peer);
	assert_source_bytes(stream, 50000);
	assert_int_equal(source.closed, 1);
}

static void
source_that_fails_resets_the_stream(void **state)
{
	TestSource source = make_source(100000);
	PeerStream *stream;

	(void) state;
	source.fail_at = 20000;
	peer->on_call = keep_call;
	peer_init(peer, NULL);
	stream = peer_unary(peer, "x", 1);
	net_call_reply(kept, 100000, &source.source);
	peer_pump(peer);
	assert_true(stream->was_reset);
	assert_int_equal(stream->reset_code, NGHTTP2_INTERNAL_ERROR);
	assert_int_equal(source.closed, 1);
	assert_int_equal(peer->closed_calls, 1);
	/* The connection goes on. */
	peer->on_call = NULL;
	assert_ok(peer_unary(peer, "y", 1), "y", 1);
}

static void
small_answer_overtakes_large_ones(void **state)
{
	static uint8_t out[65536];
	TestSource sources[2] = {make_source(1000000), make_source(1000000)};
	PeerStream *streams[3];
	NetCall *calls[3];
	size_t length;

	(void) state;
	peer->on_call = keep_call;
	peer_init(peer, NULL);
	/* The windows are large, because this test looks only at the order of frames. */
	nghttp2_session_set_local_window_size(peer->client, 0, 0, 1 << 24);
	for (int i = 0; i < 3; i++)
	{
		streams[i] = peer_unary(peer, "x", 1);
		nghttp2_session_set_local_window_size(peer->client, 0, streams[i]->id, 1 << 24);
		calls[i] = kept;
	}
	peer_pump(peer);
	net_call_reply(calls[0], 1000000, &sources[0].source);
	net_call_reply(calls[1], 1000000, &sources[1].source);
	net_call_reply_bytes(calls[2], (const uint8_t *) "small", 5);
	length = net_session_send(peer->server, out, sizeof(out));
	assert_int_equal(nghttp2_session_mem_recv(peer->client, out, length), length);
	assert_ok(streams[2], "small", 5);
	/* The two large answers take turns. */
	assert_true(sources[0].given >= 16384 && sources[1].given >= 16384);
	peer_pump(peer);
	assert_source_bytes(streams[0], 1000000);
	assert_source_bytes(streams[1], 1000000);
}

static void
connection_lost_closes_everything(void **state)
{
	TestSource source = make_source(100);

	(void) state;
	peer->on_call = keep_call;
	peer_init(peer, NULL);
	(void) peer_unary(peer, "x", 1);
	net_call_reply(kept, 1000, &source.source);
	(void) peer_unary(peer, "y", 1);
	peer_pump(peer);
	assert_int_equal(peer->closed_calls, 0);
	/* tear_down checks the calls and the memory. */
	peer_destroy(peer);
	peer->server = NULL;
	assert_int_equal(source.closed, 1); /* [net-1] */
	assert_int_equal(peer->closed_calls, 2);
}

/* ---- errors of requests ---- */

static void
unknown_method_is_refused_with_its_text(void **state)
{
	PeerRequest request = {.path = "/test.Nothing/Unary", .keep_open = true};
	PeerStream *stream;

	(void) state;
	peer_init(peer, NULL);
	/* The call is refused before its message is sent, so the client need not send it. */
	stream = peer_submit(peer, &request);
	peer_pump(peer);
	assert_failed(stream, "200", "12", "unknown method '/test.Nothing/Unary'");
	assert_true(stream->was_reset);
	assert_int_equal(stream->reset_code, NGHTTP2_NO_ERROR);
	assert_int_equal(peer->dispatched, 0);
}

static void
path_with_a_nul_is_malformed(void **state)
{
	static const char path[] = "/test.Echo/Unary\0x";
	PeerRequest request = {.path = path, .path_length = sizeof(path) - 1};
	PeerStream *stream;

	(void) state;
	peer_init(peer, NULL);
	assert_ok(peer_unary(peer, "a", 1), "a", 1);
	stream = peer_submit(peer, &request);
	peer_pump(peer);
	assert_true(stream->was_reset);
	assert_int_equal(stream->reset_code, NGHTTP2_PROTOCOL_ERROR);
	assert_int_equal(peer->dispatched, 1);
}

static void
methods_are_looked_up_once(void **state)
{
	static const char *const paths[] = {"/test.Echo/1", "/test.Echo/2", "/test.Echo/3",
										"/test.Echo/4", "/test.Echo/5", "/test.Echo/6"};
	static const uint8_t body[] = {0, 0, 0, 0, 0};

	(void) state;
	peer->on_call = keep_call;
	peer_init(peer, NULL);
	for (int round = 0; round < 3; round++)
	{
		for (size_t i = 0; i < lengthof(paths); i++)
		{
			PeerRequest request = {.path = paths[i], .body = body, .length = sizeof(body)};
			PeerStream *stream = peer_submit(peer, &request);

			peer_pump(peer);
			assert_string_equal(kept->path, paths[i]);
			assert_string_equal(kept->method, paths[i]);
			net_call_reply_bytes(kept, body, 0);
			peer_pump(peer);
			assert_ok(stream, "", 0);
		}
	}
	for (int i = 0; i < 10; i++)
	{
		unsigned before = peer->find_count;

		(void) peer_unary(peer, "", 0);
		assert_true(peer->find_count - before == (i == 0 ? 1u : 0u));
	}
}

static void
methods_may_be_judged_by_text_only(void **state)
{
	PeerRequest request = {.path = "/test.Echo/No?"};
	PeerStream *stream;

	(void) state;
	peer->no_find_method = true;
	peer_init(peer, NULL);
	assert_ok(peer_unary(peer, "a", 1), "a", 1);
	stream = peer_submit(peer, &request);
	peer_pump(peer);
	assert_failed(stream, "200", "12", "unknown method '/test.Echo/No?'");
}

static void
message_limit_is_exact(void **state)
{
	static char large[2097152 + 8];
	PeerStream *stream;

	(void) state;
	memset(large, 'x', sizeof(large));
	peer_init(peer, NULL);
	assert_ok(peer_unary(peer, large, 2097152), large, 2097152);
	stream = send_raw_body("\x00\x00\x20\x00\x08", 5);
	assert_failed(stream, "200", "8",
				  "grpc: received message larger than max (2097160 vs. 2097152)");
	stream = send_raw_body("\x00\xff\xff\xff\xff", 5);
	assert_failed(stream, "200", "8",
				  "grpc: received message larger than max (4294967295 vs. 2097152)");
	assert_ok(peer_unary(peer, "still", 5), "still", 5);
}

/* A client must send what it announces.  An announced length alone takes no memory. */
static void
announced_bytes_cost_nothing(void **state)
{
	PeerRequest request = {.body = (const uint8_t *) "\x00\x00\x20\x00\x00 and little more",
						   .length = 20,
						   .keep_open = true};
	size_t before;

	(void) state;
	peer_init(peer, NULL);
	(void) peer_unary(peer, "x", 1);
	before = peer->budget.used;
	for (int i = 0; i < 20; i++)
	{
		(void) peer_submit(peer, &request);
		peer_pump(peer);
	}
	assert_int_equal(net_session_streams(peer->server), 20);
	assert_true(peer->budget.used - before < 20 * 30000); /* [net-4] */
}

static void
broken_framing_is_refused(void **state)
{
	(void) state;
	peer_init(peer, NULL);
	assert_failed(send_raw_body("\x01\x00\x00\x00\x01z", 6), "200", "13",
				  "grpc: compressed flag set with identity or empty encoding");
	assert_failed(send_raw_body("\x07\x00\x00\x00\x01z", 6), "200", "13",
				  "grpc: received unexpected payload format 7");
	assert_failed(
		send_raw_body("\x00\x00\x00\x00\x01z\x00\x00\x00\x00\x00", 11), "200", "13",
		"cardinality violation: received multiple request messages for non-client-streaming RPC");
	assert_failed(send_raw_body("\x00\x00\x00\x00\x02z", 6), "200", "2", "unexpected EOF");
	assert_failed(send_raw_body("\x00\x00", 2), "200", "2", "unexpected EOF");
	assert_failed(
		send_raw_body("", 0), "200", "13",
		"cardinality violation: received no request message from non-client-streaming RPC");
	assert_int_equal(peer->dispatched, 0);
	assert_ok(peer_unary(peer, "still", 5), "still", 5);
}

static void
encodings_are_refused(void **state)
{
	(void) state;
	peer_init(peer, NULL);
	assert_failed(send_with_header("grpc-encoding", "deflate"), "200", "12",
				  "grpc: Decompressor is not installed for grpc-encoding \"deflate\"");
	assert_failed(send_with_header("grpc-encoding", "GZIP"), "200", "12",
				  "grpc: Decompressor is not installed for grpc-encoding \"GZIP\"");
	assert_ok(send_with_header("grpc-encoding", "identity"), "a", 1);
}

static void
content_type_decides(void **state)
{
	static const uint8_t body[] = {0, 0, 0, 0, 1, 'a'};
	static const struct
	{
		const char *type;
		const char *answer; /* NULL: 415 */
	} cases[] = {
		{"application/grpc", "application/grpc"},
		{"application/grpc+proto", "application/grpc+proto"},
		{"application/grpc;json", "application/grpc+json"},
		{"application/grpcx", NULL},
		{"application/json", NULL},
		{"text/\"plain", NULL},
	};

	(void) state;
	peer_init(peer, NULL);
	for (size_t i = 0; i < lengthof(cases); i++)
	{
		PeerRequest request = {.content_type = cases[i].type, .body = body, .length = sizeof(body)};
		PeerStream *stream = peer_submit(peer, &request);

		peer_pump(peer);
		if (cases[i].answer != NULL)
		{
			assert_ok(stream, "a", 1);
			assert_string_equal(stream->content_type, cases[i].answer);
			continue;
		}
		assert_string_equal(stream->content_type, "application/grpc");
		if (i == 4)
			assert_failed(stream, "415", "3",
						  "invalid gRPC request content-type \"application/json\"");
		if (i == 5)
			assert_failed(stream, "415", "3",
						  "invalid gRPC request content-type \"text/\\\"plain\"");
	}
	{
		PeerRequest request = {.content_type = "", .body = body, .length = sizeof(body)};
		PeerStream *stream = peer_submit(peer, &request);

		peer_pump(peer);
		assert_failed(stream, "415", "3", "invalid gRPC request content-type \"\"");
	}
}

static void
only_post_is_served(void **state)
{
	PeerRequest request = {.method = "GET"};
	PeerStream *stream;

	(void) state;
	peer_init(peer, NULL);
	stream = peer_submit(peer, &request);
	peer_pump(peer);
	assert_failed(stream, "405", "13",
				  "Received a HEADERS frame with :method \"GET\" which should be POST");
}

static void
bad_timeouts_are_told(void **state)
{
	(void) state;
	peer_init(peer, NULL);
	assert_failed(send_with_header("grpc-timeout", "S"), "400", "13",
				  "malformed grpc-timeout: transport: timeout string is too short: \"S\"");
	assert_failed(send_with_header("grpc-timeout", "123456789S"), "400", "13",
				  "malformed grpc-timeout: transport: timeout string is too long: \"123456789S\"");
	assert_failed(send_with_header("grpc-timeout", "12x"), "400", "13",
				  "malformed grpc-timeout: transport: timeout unit is not recognized: \"12x\"");
	assert_failed(send_with_header("grpc-timeout", "1xS"), "400", "13",
				  "malformed grpc-timeout: strconv.ParseUint: parsing \"1x\": invalid syntax");
	assert_ok(send_with_header("grpc-timeout", "99999999H"), "a", 1);
}

static void
timeouts_are_read_and_written(void **state)
{
	static const struct
	{
		const char *text;
		uint64_t ns;
	} cases[] = {{"1n", 1},          {"20u", 20000},       {"3m", 3000000},
				 {"4S", 4 * SECOND}, {"5M", 300 * SECOND}, {"6H", 21600 * SECOND}};
	uint64_t ns;
	char text[16];

	(void) state;
	for (size_t i = 0; i < lengthof(cases); i++)
	{
		assert_int_equal(
			grpc_timeout_parse((const uint8_t *) cases[i].text, strlen(cases[i].text), &ns),
			GRPC_TIMEOUT_OK);
		assert_int_equal(ns, cases[i].ns);
	}
	grpc_timeout_format(5 * SECOND, text, sizeof(text));
	assert_string_equal(text, "5000000u");
	grpc_timeout_format(123456789, text, sizeof(text));
	assert_string_equal(text, "123457u");
	grpc_timeout_format(UINT64_MAX, text, sizeof(text));
	assert_int_equal(grpc_timeout_parse((const uint8_t *) text, strlen(text), &ns),
					 GRPC_TIMEOUT_OK);
}

/* ---- metadata ---- */

static char seen_token[64];
static bool seen_hasleader;
static bool seen_version;

static void
see_metadata(Peer *self, NetCall *call)
{
	(void) self;
	snprintf(seen_token, sizeof(seen_token), "%.*s%s", (int) call->token.length,
			 (const char *) call->token.data, call->token.data == NULL ? "(none)" : "");
	seen_hasleader = call->hasleader.length == 4 && memcmp(call->hasleader.data, "true", 4) == 0;
	seen_version = call->client_api_version.length == 3;
	net_call_reply_bytes(call, NULL, 0);
}

static void
assert_token(const char *first, const char *first_value, const char *second,
			 const char *second_value, const char *token)
{
	static const uint8_t body[] = {0, 0, 0, 0, 0};
	PeerRequest request = {.body = body, .length = sizeof(body), .more_count = 4};

	request.more[0] = peer_header(first, first_value);
	request.more[1] = peer_header(second, second_value);
	request.more[2] = peer_header("hasleader", "true");
	request.more[3] = peer_header("client-api-version", "3.7");
	(void) peer_submit(peer, &request);
	peer_pump(peer);
	assert_string_equal(seen_token, token);
	assert_true(seen_hasleader);
	assert_true(seen_version);
}

static void
metadata_reaches_the_handler(void **state)
{
	(void) state;
	peer->on_call = see_metadata;
	peer_init(peer, NULL);
	(void) peer_unary(peer, "", 0);
	assert_string_equal(seen_token, "(none)");
	assert_false(seen_hasleader);
	assert_false(seen_version);
	assert_token("token", "T", "authorization", "A", "T");
	assert_token("authorization", "A", "token", "T", "T");
	assert_token("authorization", "A", "x-other", "T", "A");
	assert_token("token", "", "authorization", "A", "");
	assert_token("token", "1", "token", "2", "1");
	assert_token("authorization", "1", "authorization", "2", "1");
}

/* A value with a line end could begin another line where it is written. */
static void
values_have_no_control_characters(void **state)
{
	static const uint8_t body[] = {0, 0, 0, 0, 0};
	static const char *const names[] = {"x-other", "token", "authorization", "grpc-timeout"};
	static const char controls[] = "\r\n\x01\x7f"; /* and its NUL */
	PeerRequest request = {.body = body, .length = sizeof(body), .more_count = 1};

	(void) state;
	peer_init(peer, NULL);
	for (size_t i = 0; i < lengthof(names); i++)
	{
		for (size_t c = 0; c < sizeof(controls); c++)
		{
			char value[] = "a.b";
			PeerStream *stream;

			value[1] = controls[c];
			request.more[0] = peer_header(names[i], value);
			request.more[0].valuelen = 3;
			stream = peer_submit(peer, &request);
			peer_pump(peer);
			assert_true(stream->was_reset);
			assert_int_equal(stream->reset_code, NGHTTP2_PROTOCOL_ERROR);
		}
	}
	request.more[0] = peer_header("x-other", "a\tb \xff");
	assert_non_null(peer_submit(peer, &request));
	peer_pump(peer);
	assert_int_equal(peer->dispatched, 1);
}

/* The check looks at eight bytes at a time, and each place counts. */
static void
long_values_have_no_control_characters(void **state)
{
	static const uint8_t body[] = {0, 0, 0, 0, 0};
	PeerRequest request = {.body = body, .length = sizeof(body), .more_count = 1};
	uint64_t good = 0;

	(void) state;
	peer_init(peer, NULL);
	for (size_t length = 7; length <= 17; length += 5)
	{
		for (size_t at = 0; at <= length; at++)
		{
			char value[] = "abcdefg ~\xc3\xa4\thijkl";
			PeerStream *stream;

			if (at < length)
				value[at] = at % 2 == 0 ? '\n' : '\x7f';
			request.more[0] = peer_header("x-other", value);
			request.more[0].valuelen = length;
			stream = peer_submit(peer, &request);
			peer_pump(peer);
			good += at == length;
			if (at < length)
				assert_int_equal(stream->reset_code, NGHTTP2_PROTOCOL_ERROR);
			assert_int_equal(peer->dispatched, good);
		}
	}
}

/* RPC-27 */
static void
host_must_be_named_once(void **state)
{
	static const uint8_t body[] = {0, 0, 0, 0, 0};
	PeerRequest request = {.body = body, .length = sizeof(body), .no_authority = true};
	PeerStream *stream;

	(void) state;
	peer_init(peer, NULL);
	stream = peer_submit(peer, &request);
	peer_pump(peer);
	assert_failed(stream, "400", "13", "no host or :authority header present");
	request.more[0] = request.more[1] = peer_header("host", "a");
	request.more_count = 1;
	stream = peer_submit(peer, &request);
	peer_pump(peer);
	assert_ok(stream, "", 0);
	request.more_count = 2;
	stream = peer_submit(peer, &request);
	peer_pump(peer);
	assert_failed(
		stream, "400", "13",
		"num values of :authority: 0, num values of host: 2, both must only have 1 value as "
		"per HTTP/2 spec");
}

/* With TLS etcd uses another server for gRPC, which does not check the host. */
static void
host_need_not_be_named_over_tls(void **state)
{
	static const uint8_t body[] = {0, 0, 0, 0, 0};
	PeerRequest request = {.body = body, .length = sizeof(body), .no_authority = true};
	NetLimits limits = peer_limits();
	PeerStream *stream;

	(void) state;
	limits.http_over_h2 = true;
	peer_init(peer, &limits);
	stream = peer_submit(peer, &request);
	peer_pump(peer);
	assert_ok(stream, "", 0);
}

/* ---- headers that are too long ---- */

/* Writes the frames of one block of headers, each with at most this many bytes. */
static size_t
put_block(uint8_t *frames, uint8_t id, const uint8_t *block, size_t length, size_t most)
{
	size_t used = 0;

	for (size_t at = 0; at < length; at += most)
	{
		size_t part = Min(length - at, most);
		const uint8_t head[9] = {0,
								 (uint8_t) (part >> 8),
								 (uint8_t) part,
								 at == 0 ? 1 : 9,
								 at + part == length ? 4 : 0,
								 0,
								 0,
								 0,
								 id};

		memcpy(frames + used, head, sizeof(head));
		memcpy(frames + used + 9, block + at, part);
		used += 9 + part;
	}
	return used;
}

static const char request[] = "\x83\x86\x81\x44\x10/test.Echo/Unary\x5f\x10"
							  "application/grpc";
static const char token[] = "\x40\x05token\x01T";

/* [net-5]: pseudo-headers are those that exist, each at most once, and before all others. */
static void
pseudo_headers_are_checked(void **state)
{
	static const char *const blocks[] = {
		"\x83\x86",                    /* no path */
		"\x83\x86\x84\x84",            /* two paths */
		"\x83\x86\x84\x40\x02:x\x01y", /* one that does not exist */
		"\x83\x86\x40\x01x\x01y\x84",  /* the path comes after another header */
	};
	uint8_t frame[64], answer[NET_SEND_MIN];
	uint8_t reset[] = {0, 0, 4, 3, 0, 0, 0, 0, 0, 0, 0, 0, NGHTTP2_PROTOCOL_ERROR};

	(void) state;
	peer_init(peer, NULL);
	peer_pump(peer);
	for (size_t i = 0; i < lengthof(blocks); i++)
	{
		reset[8] = (uint8_t) (2 * i + 1);
		peer_raw(peer, frame,
				 put_block(frame, reset[8], (const uint8_t *) blocks[i], strlen(blocks[i]), 64));
		assert_int_equal(net_session_send(peer->server, answer, sizeof(answer)), sizeof(reset));
		assert_memory_equal(answer, reset, sizeof(reset));
	}
}

/*
 * A call with more headers than nghttp2 takes is refused alone.  Its headers still enter the header
 * table.  The next call names its token by its place there: 64, behind its own path and type.
 */
static void
long_headers_cost_one_call(void **state)
{
	static const char *const long_fields[] = {"\x40\x01x", "\x00\x01x"};
	static const size_t pieces[] = {1, 8, 1000, 100000};
	static uint8_t block[80000], frames[90000];
	static const uint8_t data[] = {0, 0, 5, 0, 1, 0, 0, 0, 3, 0, 0, 0, 0, 0};

	(void) state;
	for (size_t i = 0; i < lengthof(long_fields) * lengthof(pieces); i++)
	{
		size_t piece = pieces[i / lengthof(long_fields)], used, length;

		peer->on_call = see_metadata;
		peer_init(peer, NULL);
		peer_pump(peer);
		memcpy(block, request, sizeof(request) - 1);
		used = sizeof(request) - 1;
		memcpy(block + used, long_fields[i % lengthof(long_fields)], 3);
		/* 70,000 bytes: 127 + 1 + 34 * 128 + 4 * 16384 - 16 */
		memcpy(block + used + 3, "\x7f\xf1\xa1\x04", 4);
		memset(block + used + 7, 'l', 70000);
		used += 7 + 70000;
		memcpy(block + used, token, sizeof(token) - 1);
		length = put_block(frames, 1, block, used + sizeof(token) - 1, 16384);
		memcpy(block, request, sizeof(request) - 1);
		block[sizeof(request) - 1] = 0xc0;
		length += put_block(frames + length, 3, block, sizeof(request), 16384);
		memcpy(frames + length, data, sizeof(data));
		length += sizeof(data);
		for (size_t at = 0; at < length; at += piece)
		{
			peer_raw(peer, frames + at, Min(piece, length - at));
			assert_int_equal(peer->status, RUSD_OK);
		}
		assert_int_equal(peer->dispatched, i + 1);
		assert_string_equal(seen_token, "T");
		seen_token[0] = '\0';
		(void) peer_discard(peer);
		peer_destroy(peer);
	}
	peer_init(peer, NULL);
}

/*
 * Any number of header frames is allowed: small ones of one call, and frames that fill the header
 * table again and again.
 */
static void
frames_of_headers_are_not_counted(void **state)
{
	static const char field[] = "\x40\x01x\x7f\xe9\x06"; /* its value has 1,000 bytes */
	static const struct
	{
		int fields;
		size_t frame;
		int calls; /* of all cases so far */
	} cases[] = {{30, 100, 2}, {300, 16384, 3}};
	static const uint8_t data[] = {0, 0, 5, 0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0,
								   0, 0, 5, 0, 1, 0, 0, 0, 3, 0, 0, 0, 0, 0};
	static uint8_t block[310000], frames[320000];

	(void) state;
	for (size_t i = 0; i < lengthof(cases); i++)
	{
		size_t used = sizeof(request) - 1, length;

		peer->on_call = see_metadata;
		peer_init(peer, NULL);
		peer_pump(peer);
		memcpy(block, request, used);
		for (int k = 0; k < cases[i].fields; k++)
		{
			memcpy(block + used, field, sizeof(field) - 1);
			memset(block + used + sizeof(field) - 1, 'v', 1000);
			used += sizeof(field) - 1 + 1000;
		}
		memcpy(block + used, token, sizeof(token) - 1);
		length = put_block(frames, 1, block, used + sizeof(token) - 1, cases[i].frame);
		block[sizeof(request) - 1] = 0xc0;
		length += put_block(frames + length, 3, block, sizeof(request), 16384);
		memcpy(frames + length, data, sizeof(data));
		peer_raw(peer, frames, length + sizeof(data));
		assert_int_equal(peer->status, RUSD_OK);
		assert_int_equal(peer->dispatched, cases[i].calls);
		assert_string_equal(seen_token, "T");
		seen_token[0] = '\0';
		(void) peer_discard(peer);
		peer_destroy(peer);
	}
	peer_init(peer, NULL);
}

/* ---- deadlines, cancellation ---- */

/*
 * The call was answered with a status.  The timer fires before the answer is sent, and must not
 * replace it.
 */
static void
deadline_that_has_passed_is_an_error(void **state)
{
	static const uint8_t body[] = {0, 0, 0, 0, 1, 'a'};
	PeerRequest request = {.body = body, .length = sizeof(body), .more_count = 1};
	PeerStream *stream;

	(void) state;
	peer_init(peer, NULL);
	peer_pump(peer);
	request.more[0] = peer_header("grpc-timeout", "0m");
	stream = peer_submit(peer, &request);
	peer->deaf = true;
	peer_pump(peer);
	assert_int_equal(net_session_timers(peer->server, peer->now_ns), peer->now_ns + 7200 * SECOND);
	peer->deaf = false;
	peer_pump(peer);
	assert_failed(stream, "200", "4", "context deadline exceeded");
	assert_int_equal(peer->dispatched, 0);
}

static void
deadline_ends_a_running_call(void **state)
{
	PeerStream *first, *second;

	(void) state;
	peer->on_call = keep_call;
	peer_init(peer, NULL);
	first = send_with_header("grpc-timeout", "2S");
	assert_int_equal(kept->deadline_ns, peer->now_ns + 2 * SECOND);
	second = send_with_header("grpc-timeout", "500m");
	assert_int_equal(net_session_timers(peer->server, peer->now_ns), peer->now_ns + SECOND / 2);
	peer->now_ns += SECOND / 2;
	assert_int_equal(net_session_timers(peer->server, peer->now_ns), peer->now_ns + SECOND * 3 / 2);
	/* For the client the call is over.  The handler is told when the stream is closed. */
	net_call_reply_bytes(kept, NULL, 0);
	peer_pump(peer);
	assert_failed(second, "200", "4", "context deadline exceeded");
	assert_int_equal(peer->closed_calls, 1);
	assert_false(first->closed);
	peer->now_ns += SECOND * 3 / 2;
	assert_true(net_session_timers(peer->server, peer->now_ns) > peer->now_ns + 1000 * SECOND);
	peer_pump(peer);
	assert_failed(first, "200", "4", "context deadline exceeded");
	assert_int_equal(peer->closed_calls, 2);
}

static void
client_may_cancel(void **state)
{
	TestSource source = make_source(10);
	PeerStream *stream;

	(void) state;
	peer->on_call = keep_call;
	peer_init(peer, NULL);
	/* while the handler is at work */
	stream = peer_unary(peer, "x", 1);
	assert_int_equal(nghttp2_submit_rst_stream(peer->client, 0, stream->id, NGHTTP2_CANCEL), 0);
	peer_pump(peer);
	assert_int_equal(peer->closed_calls, 1);
	/* while the answer is on its way */
	stream = peer_unary(peer, "y", 1);
	net_call_reply(kept, 1000, &source.source);
	peer_pump(peer);
	assert_int_equal(nghttp2_submit_rst_stream(peer->client, 0, stream->id, NGHTTP2_CANCEL), 0);
	peer_pump(peer);
	assert_int_equal(peer->closed_calls, 2);
	assert_int_equal(source.closed, 1);
	assert_int_equal(net_session_streams(peer->server), 0);
	/* An answer that is queued when the reset comes. */
	stream = peer_unary(peer, "z", 1);
	net_call_fail(kept, 5, "text in the arena of the call");
	peer->deaf = true;
	assert_int_equal(nghttp2_submit_rst_stream(peer->client, 0, stream->id, NGHTTP2_CANCEL), 0);
	peer_pump(peer);
	peer->deaf = false;
	peer_pump(peer);
	assert_int_equal(peer->closed_calls, 3);
	assert_string_equal(stream->grpc_status, "");
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(unary_call_is_answered),
		TEST(idle_connection_holds_no_buffers),
		TEST(bytes_may_come_one_by_one),
		TEST(message_may_come_in_many_frames),
		TEST(answer_may_come_later),
		TEST(error_text_is_encoded),
		cmocka_unit_test(message_encoding_is_as_specified),
		TEST(large_answer_is_pulled),
		TEST(source_may_have_nothing_for_a_while),
		TEST(source_that_fails_resets_the_stream),
		TEST(small_answer_overtakes_large_ones),
		TEST(connection_lost_closes_everything),
		TEST(unknown_method_is_refused_with_its_text),
		TEST(path_with_a_nul_is_malformed),
		TEST(values_have_no_control_characters),
		TEST(long_values_have_no_control_characters),
		TEST(host_must_be_named_once),
		TEST(pseudo_headers_are_checked),
		TEST(long_headers_cost_one_call),
		TEST(frames_of_headers_are_not_counted),
		TEST(host_need_not_be_named_over_tls),
		TEST(methods_are_looked_up_once),
		TEST(methods_may_be_judged_by_text_only),
		TEST(message_limit_is_exact),
		TEST(announced_bytes_cost_nothing),
		TEST(broken_framing_is_refused),
		TEST(encodings_are_refused),
		TEST(content_type_decides),
		TEST(only_post_is_served),
		TEST(bad_timeouts_are_told),
		cmocka_unit_test(timeouts_are_read_and_written),
		TEST(metadata_reaches_the_handler),
		TEST(deadline_that_has_passed_is_an_error),
		TEST(deadline_ends_a_running_call),
		TEST(client_may_cancel),
	};

	return cmocka_run_group_tests_name("net_grpc", tests, NULL, NULL);
}
