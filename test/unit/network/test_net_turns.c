/*
 * test_net_turns.c
 *	  How one long response and many gets share a full link [net-9].
 *
 * test/unit/network/test_net_turns.c
 */
#include "rusd.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/net_peer.h"

#define LIST_BYTES 1000000
#define GET_BYTES 3000
#define WORKERS 50

static struct
{
	TestSource source;
	PeerStream *list;
	PeerStream *gets[WORKERS];
	size_t get_bytes; /* of those that have been replaced */
} busy;

/* An empty request is a get.  Any other is echoed. */
static void
reply(Peer *self, NetCall *call)
{
	static const uint8_t value[GET_BYTES];

	(void) self;
	if (call->message.length == 0)
		net_call_reply_bytes(call, value, sizeof(value));
	else
		net_call_reply_bytes(call, call->message.data, call->message.length);
}

/* Begins a long response.  From then on, only busy_receive() carries bytes to the client. */
static void
busy_begin(void)
{
	memset(&busy, 0, sizeof(busy));
	busy.source = make_source(LIST_BYTES);
	peer->on_call = keep_call;
	peer_init(peer, NULL);
	nghttp2_session_set_local_window_size(peer->client, 0, 0, 1 << 24);
	busy.list = peer_unary(peer, "x", 1);
	nghttp2_session_set_local_window_size(peer->client, 0, busy.list->id, 1 << 24);
	peer_pump(peer);
	net_call_reply(kept, LIST_BYTES, &busy.source.source);
	peer->on_call = reply;
	peer->deaf = true;
}

/* Replaces the gets that have finished.  In batches, the workers wait for each other. */
static void
busy_request(bool in_batches)
{
	for (int i = 0; i < WORKERS && in_batches; i++)
		if (busy.gets[i] != NULL && !busy.gets[i]->closed)
			return;
	for (int i = 0; i < WORKERS; i++)
	{
		if (busy.gets[i] != NULL && !busy.gets[i]->closed)
			continue;
		busy.get_bytes += busy.gets[i] != NULL ? busy.gets[i]->length : 0;
		busy.gets[i] = peer_unary(peer, "", 0);
	}
}

static void
busy_receive(void)
{
	static uint8_t out[20000];
	size_t length = net_session_send(peer->server, out, sizeof(out));

	assert_true(length > 0);
	assert_int_equal(nghttp2_session_mem_recv(peer->client, out, length), length);
}

static void
check_equal_shares(bool in_batches)
{
	busy_begin();
	while (!busy.list->closed && busy.get_bytes < 2 * LIST_BYTES)
	{
		busy_request(in_batches);
		busy_receive();
	}
	/* The first gets arrive before anything waits, and the last ones are not counted. */
	assert_in_range(busy.get_bytes, LIST_BYTES - WORKERS * GET_BYTES,
					LIST_BYTES + WORKERS * GET_BYTES);
	assert_source_bytes(busy.list, LIST_BYTES);
	peer->deaf = false;
	peer_pump(peer);
}

static void
long_and_new_responses_share_the_link(void **state)
{
	(void) state;
	check_equal_shares(false);
}

static void
long_response_keeps_its_share_among_batches(void **state)
{
	(void) state;
	check_equal_shares(true);
}

static void
small_response_overtakes_waiting_ones(void **state)
{
	(void) state;
	busy_begin();
	while (!busy.list->closed)
	{
		bool is_shared = busy.list->length > 4 * 16384;
		PeerStream *small;

		busy_request(false);
		small = is_shared ? peer_unary(peer, "small", 5) : NULL;
		busy_receive();
		/* It may have to wait for the end of a turn. */
		if (small != NULL && !small->closed)
			busy_receive();
		if (small != NULL)
			assert_ok(small, "small", 5);
	}
	peer->deaf = false;
	peer_pump(peer);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(long_and_new_responses_share_the_link),
		TEST(long_response_keeps_its_share_among_batches),
		TEST(small_response_overtakes_waiting_ones),
	};

	return cmocka_run_group_tests_name("net turns", tests, NULL, NULL);
}
