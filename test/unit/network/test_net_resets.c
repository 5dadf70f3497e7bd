/*
 * test_net_resets.c
 *	  Refused and cancelled calls must not end their connection.
 *
 * The frames are raw, because they stand for those that cross a reset on the network.
 *
 * test/unit/network/test_net_resets.c
 */
#include "rusd.h"

#include "network/net/grpc_frame.h"
#include "network/net/link.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/net_peer.h"

/* Far more than the burst of any rate limiter in nghttp2 or h2.c. */
#define CALLS 20000
#define RESET_BURST 5000
#define RESET_RATE 1000

static uint32_t next_id;

/* The result is valid until the next call. */
static Bytes
make_frame(uint8_t type, uint8_t flags, uint32_t id, const void *payload, uint8_t length)
{
	static uint8_t frame[9 + UINT8_MAX];

	frame[2] = length;
	frame[3] = type;
	frame[4] = flags;
	for (int i = 0; i < 4; i++)
		frame[5 + i] = (uint8_t) (id >> (24 - 8 * i));
	memcpy(frame + 9, payload, length);
	return (Bytes){frame, 9 + (size_t) length};
}

static void
send_frame(uint8_t type, uint8_t flags, uint32_t id, const void *payload, uint8_t length)
{
	Bytes frame = make_frame(type, flags, id, payload, length);

	peer_raw(peer, frame.data, frame.length);
	(void) peer_discard(peer);
}

static void
connect_client(void)
{
	peer->on_call = keep_call;
	peer_init(peer, NULL);
	peer_pump(peer);
	send_frame(NGHTTP2_WINDOW_UPDATE, 0, 0, "\x40\0\0\0", 4);
	next_id = 1;
}

/* Sends only the prefix of the message, so the request is complete if `length` is 0. */
static uint32_t
begin_call(uint32_t length)
{
	static const char headers[] =
		"\203\206\001\001h\004\020/test.Echo/Unary\017\020\020application/grpc";
	uint8_t prefix[GRPC_PREFIX_BYTES];
	uint32_t id = next_id;

	next_id += 2;
	grpc_prefix_put(prefix, 0, length);
	send_frame(NGHTTP2_HEADERS, NGHTTP2_FLAG_END_HEADERS, id, headers, sizeof(headers) - 1);
	send_frame(NGHTTP2_DATA, length == 0 ? NGHTTP2_FLAG_END_STREAM : 0, id, prefix, sizeof(prefix));
	return id;
}

static void
cancel_call(uint32_t id)
{
	send_frame(NGHTTP2_RST_STREAM, 0, id, "\0\0\0\x08", 4);
}

static bool
accepts_a_call(void)
{
	unsigned before = peer->dispatched;

	(void) begin_call(0);
	return peer->dispatched > before;
}

static void
data_of_refused_calls_is_ignored(void **state)
{
	(void) state;
	connect_client();
	for (int i = 0; i < CALLS; i++)
		send_frame(NGHTTP2_DATA, 0, begin_call(INT32_MAX), "more", 4);
	assert_int_equal(net_session_streams(peer->server), 0);
	assert_true(accepts_a_call());
}

/* A client may reset a stream whose status arrives before the request is sent completely. */
static void
refused_calls_may_be_reset(void **state)
{
	(void) state;
	connect_client();
	for (int i = 0; i < CALLS; i++)
		cancel_call(begin_call(INT32_MAX));
	assert_true(accepts_a_call());
}

static void
unsent_calls_may_be_cancelled(void **state)
{
	(void) state;
	connect_client();
	for (int i = 0; i < CALLS; i++, next_id += 2)
		cancel_call(next_id);
	assert_true(accepts_a_call());
}

/* This is the normal end of a watch. */
static void
calls_may_be_cancelled_after_a_response(void **state)
{
	static TestSource source;

	(void) state;
	connect_client();
	for (int i = 0; i < CALLS; i++)
	{
		assert_true(accepts_a_call());
		source = make_source(10);
		net_call_reply(kept, 20, &source.source);
		(void) peer_discard(peer);
		cancel_call(next_id - 2);
	}
}

static void
waiting_calls_may_be_cancelled_together(void **state)
{
	(void) state;
	connect_client();
	for (int i = 0; i < 2 * RESET_BURST; i++)
		assert_true(accepts_a_call());
	peer->now_ns += SECOND;
	for (uint32_t id = 1; id < next_id; id += 2)
		cancel_call(id);
	assert_true(accepts_a_call());
}

static void
rapid_resets_are_limited(void **state)
{
	(void) state;
	connect_client();
	peer->now_ns += 60 * SECOND;
	for (int i = 0; i < RESET_BURST; i++)
		cancel_call(begin_call(0));
	for (int i = 0; i < RESET_RATE; i++)
	{
		/* Fractions of a token must add up. */
		peer->now_ns += SECOND / RESET_RATE * 3 / 2;
		cancel_call(begin_call(0));
	}
	for (int i = 0; i < RESET_RATE / 2; i++)
		cancel_call(begin_call(0));
	assert_true(accepts_a_call());
	cancel_call(begin_call(0));
	assert_false(accepts_a_call());
	/* The call in progress may finish. */
	assert_false(net_session_is_done(peer->server));
	net_call_reply_bytes(peer->calls[0], (const uint8_t *) "a", 1);
	(void) peer_discard(peer);
	assert_true(net_session_is_done(peer->server));
}

/* ---- rusd as the client ---- */

static void
flush_link(NetLink *link)
{
	Bytes output;

	assert_int_equal(net_link_output(link, &output), RUSD_OK);
	net_link_written(link, output.length);
}

static void
respond(NetLink *link, Bytes frame)
{
	assert_int_equal(net_link_receive(link, frame.data, frame.length), RUSD_OK);
}

static void
responses_to_cancelled_calls_are_ignored(void **state)
{
	NetLink *link;

	(void) state;
	assert_int_equal(net_link_connect("h:1", false, 1000, &link), RUSD_OK);
	respond(link, make_frame(NGHTTP2_SETTINGS, 0, 0, "", 0));
	for (uint32_t id = 1; id < 2 * CALLS; id += 2)
	{
		LinkCall *call = link_call_open(link, "/a", NULL, 0);

		flush_link(link);
		link_call_close(call);
		flush_link(link);
		respond(link, make_frame(NGHTTP2_HEADERS, NGHTTP2_FLAG_END_HEADERS, id, "\x88", 1));
		respond(link, make_frame(NGHTTP2_DATA, 0, id, "\0\0\0\0\0", GRPC_PREFIX_BYTES));
		assert_false(net_link_is_closed(link));
	}
	net_link_destroy(link);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(data_of_refused_calls_is_ignored),
		TEST(refused_calls_may_be_reset),
		TEST(unsent_calls_may_be_cancelled),
		TEST(calls_may_be_cancelled_after_a_response),
		TEST(waiting_calls_may_be_cancelled_together),
		TEST(rapid_resets_are_limited),
		cmocka_unit_test(responses_to_cancelled_calls_are_ignored),
	};

	return cmocka_run_group_tests_name("net_resets", tests, NULL, NULL);
}
