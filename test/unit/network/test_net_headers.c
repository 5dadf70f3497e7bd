/*
 * test_net_headers.c
 *	  Headers that come again: the server knows them by their buffers (KnownHeader), and must notice
 *	  each change.
 *
 * test/unit/network/test_net_headers.c
 */
#include "rusd.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/net_peer.h"

static const uint8_t body[] = {0, 0, 0, 0, 0};

static char seen[3][700]; /* token, hasleader, user-agent */

static void
see_headers(Peer *self, NetCall *call)
{
	const Bytes values[] = {call->token, call->hasleader, call->user_agent};

	(void) self;
	for (size_t i = 0; i < lengthof(values); i++)
		(void) snprintf(seen[i], sizeof(seen[i]), "%.*s", (int) values[i].length,
						values[i].data == NULL ? "" : (const char *) values[i].data);
	net_call_reply_bytes(call, NULL, 0);
}

static PeerStream *
send_request(PeerRequest *request)
{
	PeerStream *stream;

	memset(seen, 0, sizeof(seen));
	request->body = body;
	request->length = sizeof(body);
	stream = peer_submit(peer, request);
	peer_pump(peer);
	return stream;
}

static void
assert_seen(PeerRequest *request, const char *token, const char *hasleader, const char *agent)
{
	assert_ok(send_request(request), "", 0);
	assert_string_equal(seen[0], token);
	assert_string_equal(seen[1], hasleader);
	assert_string_equal(seen[2], agent);
}

/* Another value, another name with the same value, another order, a header less. */
static void
changed_headers_are_noticed(void **state)
{
	PeerRequest request = {.more_count = 3};

	(void) state;
	peer->on_call = see_headers;
	peer_init(peer, NULL);
	for (int i = 0; i < 3; i++)
	{
		request.more[0] = peer_header("token", "T");
		request.more[1] = peer_header("hasleader", "true");
		request.more[2] = peer_header("user-agent", "A");
		request.more_count = 3;
		assert_seen(&request, "T", "true", "A");
		assert_seen(&request, "T", "true", "A");
		request.more[0] = peer_header("token", "U");
		assert_seen(&request, "U", "true", "A");
		request.more[0] = peer_header("x-other", "U");
		assert_seen(&request, "", "true", "A");
		request.more[0] = peer_header("user-agent", "A");
		request.more[2] = peer_header("token", "T");
		assert_seen(&request, "T", "true", "A");
		request.more_count = 2;
		assert_seen(&request, "", "true", "A");
	}
}

/*
 * nghttp2 keeps no header that the client marks so.  It uses the memory for the next one of the same
 * length, which must not be taken for the known one.
 */
static void
memory_that_is_used_again_is_no_known_header(void **state)
{
	static const char *const headers[][2] = {
		{"token", "a.b"}, {"other", "a.b"}, {"token", "a\nb"}, {"other", "a.b"}};
	PeerRequest request = {.more_count = 1};

	(void) state;
	peer->on_call = see_headers;
	peer_init(peer, NULL);
	for (size_t i = 0; i < 5 * lengthof(headers); i++)
	{
		const char *const *header = headers[i % lengthof(headers)];

		request.more[0] = peer_header(header[0], header[1]);
		request.more[0].flags = NGHTTP2_NV_FLAG_NO_INDEX;
		if (header[1][1] == '.')
			assert_seen(&request, header[0][0] == 't' ? "a.b" : "", "", "");
		else
			assert_int_equal(send_request(&request)->reset_code, NGHTTP2_PROTOCOL_ERROR);
	}
}

/* Their buffers are not kept, so that an idle connection needs little memory. */
static void
long_headers_are_read_each_time(void **state)
{
	char agent[600];
	PeerRequest request = {.more_count = 1};

	(void) state;
	peer->on_call = see_headers;
	peer_init(peer, NULL);
	for (int i = 0; i < 50; i++)
	{
		(void) snprintf(agent, sizeof(agent), "%0*d", 100 + i % 5 * 100, i / 10);
		request.more[0] = peer_header("user-agent", agent);
		assert_seen(&request, "", "", agent);
	}
}

/* A header that was found bad is bad again, and does no harm to the next good one. */
static void
bad_headers_stay_bad(void **state)
{
	static const char *const bad[][2] = {
		{"x-other", "a\nb"}, {"token", "a\nb"}, {"connection", "close"}, {"x other", "a"}};
	PeerRequest request = {.more_count = 1};

	(void) state;
	peer->on_call = see_headers;
	peer_init(peer, NULL);
	for (size_t i = 0; i < 3 * lengthof(bad); i++)
	{
		request.more[0] = peer_header("token", "T");
		assert_seen(&request, "T", "", "");
		request.more[0] = peer_header(bad[i / 3][0], bad[i / 3][1]);
		for (int times = 0; times < 2; times++)
			assert_int_equal(send_request(&request)->reset_code, NGHTTP2_PROTOCOL_ERROR);
	}
	assert_int_equal(peer->dispatched, 3 * lengthof(bad));
}

/* The first one counts, also when both are known. */
static void
the_same_name_may_come_twice(void **state)
{
	PeerRequest request = {.more_count = 4};

	(void) state;
	peer->on_call = see_headers;
	peer_init(peer, NULL);
	for (int i = 0; i < 4; i++)
	{
		request.more[i % 2] = peer_header("token", "1");
		request.more[1 - i % 2] = peer_header("token", "2");
		request.more[2] = request.more[3] = peer_header("user-agent", "A");
		assert_seen(&request, i % 2 == 0 ? "1" : "2", "", "A");
		assert_seen(&request, i % 2 == 0 ? "1" : "2", "", "A");
	}
	request.more[2] = request.more[3] = peer_header("host", "a");
	for (int i = 0; i < 2; i++)
		assert_failed(send_request(&request), "400", "13",
					  "num values of :authority: 1, num values of host: 2, both must only have 1 "
					  "value as per HTTP/2 spec");
}

/* More headers than are known at the same time, and their length counts each time. */
static void
many_headers_are_read(void **state)
{
	static const char value[] = "a value of forty bytes, which is so long";
	PeerRequest request = {.more_count = PEER_HEADERS};
	NetLimits limits = peer_limits();

	(void) state;
	/* The six headers of each request have 297 bytes, and each of the others has 73. */
	limits.header_list_max = 2000;
	peer->on_call = see_headers;
	peer_init(peer, &limits);
	for (size_t i = 0; i < PEER_HEADERS; i++)
		request.more[i] = peer_header("x", value);
	for (int i = 0; i < 3; i++)
	{
		request.more_count = PEER_HEADERS;
		assert_int_equal(send_request(&request)->reset_code, NGHTTP2_FRAME_SIZE_ERROR);
		request.more_count = PEER_HEADERS - 2;
		request.more[PEER_HEADERS - 3] = peer_header("token", i == 1 ? "T" : "U");
		assert_seen(&request, i == 1 ? "T" : "U", "", "");
		request.more[PEER_HEADERS - 3] = peer_header("x", value);
	}
}

/* peer_destroy() checks that all memory was given back. */
static void
a_connection_may_end_in_the_middle_of_headers(void **state)
{
	/* A block of headers that repeats known ones, adds one, and does not end. */
	static const uint8_t half[] = {0,    0,    9,    1,    0, 0,   0, 0,   101,
								   0x83, 0x86, 0xbe, 0x40, 1, 'x', 1, 'y', 0x40};
	PeerRequest request = {.more_count = 1};

	(void) state;
	for (size_t length = 1; length <= sizeof(half); length++)
	{
		peer->on_call = see_headers;
		peer_init(peer, NULL);
		request.more[0] = peer_header("token", "T");
		assert_seen(&request, "T", "", "");
		peer_raw(peer, half, length);
		assert_int_equal(peer->status, RUSD_OK);
		peer_destroy(peer);
		memset(peer->streams, 0, sizeof(peer->streams));
	}
	peer_init(peer, NULL);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(changed_headers_are_noticed),
		TEST(memory_that_is_used_again_is_no_known_header),
		TEST(long_headers_are_read_each_time),
		TEST(bad_headers_stay_bad),
		TEST(the_same_name_may_come_twice),
		TEST(many_headers_are_read),
		TEST(a_connection_may_end_in_the_middle_of_headers),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
