/*
 * test_net_pings.c
 *	  Pings of HTTP/2: how many a client may send, when they are answered, and those of the server.
 *
 * test/unit/network/test_net_pings.c
 */
#include "rusd.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/net_peer.h"

/* ---- how often a client may ping ---- */

static void
ping(unsigned times)
{
	for (unsigned i = 0; i < times; i++)
	{
		assert_int_equal(nghttp2_submit_ping(peer->client, 0, NULL), 0);
		peer_pump(peer);
	}
}

static void
pings_that_come_too_often_end_the_connection(void **state)
{
	(void) state;
	peer_init(peer, NULL);
	ping(3);
	assert_int_equal(peer->ping_acks, 3);
	assert_int_equal(peer->goaways, 0);
	ping(1);
	assert_int_equal(peer->goaways, 1);
	assert_int_equal(peer->goaway_code, NGHTTP2_ENHANCE_YOUR_CALM);
	assert_string_equal(peer->goaway_text, "too_many_pings");
	assert_int_equal(peer->status, RUSD_END);
	assert_true(net_session_is_done(peer->server));
}

static void
answers_forgive_pings(void **state)
{
	(void) state;
	peer_init(peer, NULL);
	for (int i = 0; i < 20; i++)
	{
		ping(2);
		(void) peer_unary(peer, "x", 1);
	}
	assert_int_equal(peer->goaways, 0);
}

/*
 * gRPC's C core sends a ping in each round trip while it receives an answer.  So each piece of an
 * answer allows another ping.
 */
static void
each_piece_of_an_answer_forgives_pings(void **state)
{
	TestSource source = make_source(0);
	PeerStream *stream;

	(void) state;
	peer->on_call = keep_call;
	peer_init(peer, NULL);
	stream = peer_unary(peer, "x", 1);
	net_call_reply(kept, 500000, &source.source);
	for (int i = 1; i <= 50; i++)
	{
		source.allowed = (uint64_t) i * 10000;
		net_call_resume(kept);
		peer_pump(peer);
		ping(2);
	}
	assert_source_bytes(stream, 500000);
	assert_int_equal(peer->goaways, 0);
}

static void
pings_with_a_stream_may_come_every_five_seconds(void **state)
{
	(void) state;
	peer->on_call = keep_call;
	peer_init(peer, NULL);
	(void) peer_unary(peer, "x", 1);
	for (int i = 0; i < 10; i++)
	{
		peer->now_ns += 5 * SECOND;
		ping(1);
	}
	assert_int_equal(peer->goaways, 0);
	for (int i = 0; i < 4; i++)
	{
		peer->now_ns += 4 * SECOND;
		ping(1);
	}
	assert_int_equal(peer->goaways, 1);
}

static void
pings_without_a_stream_may_not(void **state)
{
	(void) state;
	peer_init(peer, NULL);
	ping(1);
	for (int i = 0; i < 3; i++)
	{
		peer->now_ns += 60 * SECOND;
		ping(1);
	}
	assert_int_equal(peer->goaways, 1);
	assert_string_equal(peer->goaway_text, "too_many_pings");
}

static void
pings_that_are_never_read_end_the_connection(void **state)
{
	static const uint8_t frame[17] = {0, 0, 8, NGHTTP2_PING};
	NetLimits limits = peer_limits();
	unsigned sent = 0;

	(void) state;
	limits.pings_are_free = true;
	peer_init(peer, &limits);
	ping(10);
	while (sent < 5000 &&
		   net_session_receive(peer->server, frame, sizeof(frame), peer->now_ns) == RUSD_OK)
		sent++;
	assert_in_range(sent, 100, 4999);
	peer_pump(peer);
	assert_int_equal(peer->goaways, 1);
	assert_string_equal(peer->goaway_text, "too_many_pings");
}

/* ---- pings that measure the line ---- */

static void
measure(void)
{
	static const uint8_t content[8] = {2, 4, 16, 16, 9, 14, 7, 7};

	assert_int_equal(nghttp2_submit_ping(peer->client, 0, content), 0);
	peer_pump(peer);
}

/* A client that acts like Go's gRPC gets so many answers of that length.  Returns how many pings it has sent. */
static unsigned
pings_for_answers(unsigned count, size_t length)
{
	static const char message[20000];
	unsigned sent = 0;

	assert_true(length <= sizeof(message));
	peer_init(peer, NULL);
	for (unsigned i = 0; i < count; i++)
	{
		assert_ok(peer_unary(peer, message, length), message, length);
		if (peer->ping_acks == sent)
		{
			measure();
			sent++;
		}
	}
	assert_int_equal(peer->goaways, 0);
	return sent;
}

static void
small_answers_share_a_measuring_ping(void **state)
{
	(void) state;
	/* The 17th, the 34th and the 51st answer each complete 16 KiB. */
	assert_int_equal(pings_for_answers(60, 1000), 4);
	assert_int_equal(peer->ping_acks, 3);
}

static void
large_answers_are_measured_at_once(void **state)
{
	(void) state;
	assert_int_equal(pings_for_answers(1, 20000), 1);
	assert_int_equal(peer->ping_acks, 1);
}

/* The window has to grow while a long answer goes on, also if a ping was held when that began. */
static void
long_answer_releases_a_measuring_ping(void **state)
{
	TestSource source = make_source(0);

	(void) state;
	(void) pings_for_answers(1, 10);
	peer->on_call = keep_call;
	(void) peer_unary(peer, "x", 1);
	assert_int_equal(peer->ping_acks, 0);
	source.allowed = 20000;
	net_call_reply(kept, 500000, &source.source);
	peer_pump(peer);
	assert_int_equal(peer->ping_acks, 1);
	net_session_close(peer->server);
	peer_take(peer);
}

static void
measuring_ping_is_answered_within_a_minute(void **state)
{
	uint64_t due;

	(void) state;
	(void) pings_for_answers(1, 10);
	due = net_session_timers(peer->server, peer->now_ns);
	assert_int_equal(due, peer->now_ns + 60 * SECOND);
	assert_int_equal(net_session_timers(peer->server, due - 1), due);
	peer_pump(peer);
	assert_int_equal(peer->ping_acks, 0);
	assert_int_equal(net_session_timers(peer->server, due), peer->now_ns + 7200 * SECOND);
	peer_pump(peer);
	assert_int_equal(peer->ping_acks, 1);
}

static void
other_pings_do_not_wait_behind_a_measuring_one(void **state)
{
	(void) state;
	(void) pings_for_answers(1, 10);
	ping(1);
	assert_int_equal(peer->ping_acks, 1);
	measure();
	assert_int_equal(peer->ping_acks, 2);
	(void) net_session_timers(peer->server, peer->now_ns + 60 * SECOND);
	peer_pump(peer);
	assert_int_equal(peer->ping_acks, 3);
}

/* ---- pings of the server ---- */

static void
server_pings_who_is_silent(void **state)
{
	uint64_t due;

	(void) state;
	peer_init(peer, NULL);
	(void) peer_unary(peer, "x", 1);
	due = net_session_timers(peer->server, peer->now_ns);
	assert_int_equal(due, peer->now_ns + 7200 * SECOND);
	peer->now_ns = due;
	due = net_session_timers(peer->server, peer->now_ns);
	assert_int_equal(due, peer->now_ns + 20 * SECOND);
	/* the ping was answered */
	peer_pump(peer);
	assert_int_equal(peer->pings, 1);
	due = net_session_timers(peer->server, peer->now_ns);
	assert_int_equal(due, peer->now_ns + 7200 * SECOND);
	/* the ping was not answered */
	peer->now_ns = due;
	due = net_session_timers(peer->server, peer->now_ns);
	(void) peer_discard(peer);
	assert_false(net_session_is_done(peer->server));
	(void) net_session_timers(peer->server, due);
	assert_true(net_session_is_done(peer->server));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(pings_that_come_too_often_end_the_connection),
		TEST(answers_forgive_pings),
		TEST(each_piece_of_an_answer_forgives_pings),
		TEST(pings_with_a_stream_may_come_every_five_seconds),
		TEST(pings_without_a_stream_may_not),
		TEST(pings_that_are_never_read_end_the_connection),
		TEST(small_answers_share_a_measuring_ping),
		TEST(large_answers_are_measured_at_once),
		TEST(long_answer_releases_a_measuring_ping),
		TEST(measuring_ping_is_answered_within_a_minute),
		TEST(other_pings_do_not_wait_behind_a_measuring_one),
		TEST(server_pings_who_is_silent),
	};

	return cmocka_run_group_tests_name("net pings", tests, NULL, NULL);
}
