/*
 * test_net.c
 *	  Connections of HTTP/2 as net/ serves them: limits, windows, header tables, the beginning and the end.
 *
 * test/unit/network/test_net.c
 */
#include "rusd.h"

#include "network/net/grpc_frame.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/net_peer.h"

/* ---- limits of the connection ---- */

static void
excess_streams_are_refused(void **state)
{
	NetLimits limits = peer_limits();
	NetCall *calls[2];
	PeerStream *streams[4];

	(void) state;
	limits.streams_max = 2;
	limits.calls_advised = 8;
	peer->on_call = keep_call;
	peer_init(peer, &limits);
	streams[0] = peer_unary(peer, "0", 1);
	calls[0] = kept;
	assert_int_equal(peer->announced_streams, 2);
	streams[1] = peer_unary(peer, "1", 1);
	calls[1] = kept;
	assert_int_equal(peer->dispatched, 2);
	/*
	 * nghttp2's client obeys the announced limit, so the test sends a raw frame: stream 5, :method
	 * POST, :path /.
	 */
	peer_raw(peer, "\x00\x00\x03\x01\x05\x00\x00\x00\x05\x83\x84\x86", 12);
	assert_int_equal(peer->status, RUSD_OK);
	assert_int_equal(net_session_streams(peer->server), 2);
	{
		uint8_t out[NET_SEND_MIN];
		size_t length = net_session_send(peer->server, out, sizeof(out));

		assert_int_equal(length, 13);
		assert_memory_equal(out, "\x00\x00\x04\x03\x00\x00\x00\x00\x05\x00\x00\x00\x07", 13);
	}
	/* The other streams go on. */
	net_call_reply_bytes(calls[0], (const uint8_t *) "a", 1);
	net_call_reply_bytes(calls[1], (const uint8_t *) "b", 1);
	peer_pump(peer);
	assert_ok(streams[0], "a", 1);
	assert_ok(streams[1], "b", 1);
	assert_int_equal(peer->goaways, 0);
}

/* gRPC's C core sends this for a call that is cancelled before its headers are written. */
static void
reset_of_an_idle_stream_is_ignored(void **state)
{
	static const uint8_t reset[] = {0, 0, 4, 3, 0, 0, 0, 1, 1, 0, 0, 0, NGHTTP2_CANCEL};

	(void) state;
	peer_init(peer, NULL);
	assert_ok(peer_unary(peer, "a", 1), "a", 1);
	for (size_t split = 1; split <= sizeof(reset); split++)
	{
		peer_raw(peer, reset, split);
		peer_raw(peer, reset + split, sizeof(reset) - split);
		assert_ok(peer_unary(peer, "b", 1), "b", 1);
	}
	assert_int_equal(peer->goaways, 0);
}

/* [net-8] */
static void
a_burst_waits_in_the_client(void **state)
{
	static PeerRequest watches[20];
	NetLimits limits = peer_limits();
	PeerStream *last = NULL;

	(void) state;
	limits.calls_advised = 4;
	peer->on_call = keep_call;
	peer_init(peer, &limits);
	for (size_t i = 0; i < lengthof(watches); i++)
	{
		watches[i] = (PeerRequest){.path = PEER_STREAM, .keep_open = true};
		(void) peer_submit(peer, &watches[i]);
		peer_pump(peer);
		assert_int_equal(peer->dispatched, i + 1);
	}
	assert_int_equal(peer->announced_streams, lengthof(watches) + 2);
	(void) peer_unary(peer, "0", 1);
	last = peer_unary(peer, "1", 1);
	(void) peer_submit(peer, &watches[0]);
	peer_pump(peer);
	assert_int_equal(peer->dispatched, lengthof(watches) + 2);
	net_call_reply_bytes(kept, (const uint8_t *) "a", 1);
	peer_pump(peer);
	assert_ok(last, "a", 1);
	assert_int_equal(peer->dispatched, lengthof(watches) + 3);
}

static void
no_limit_of_streams_is_not_announced(void **state)
{
	(void) state;
	peer_init(peer, NULL);
	assert_ok(peer_unary(peer, "0", 1), "0", 1);
	assert_int_equal(peer->announced_streams, UINT32_MAX);
}

/* [net-3] */
static void
without_memory_streams_are_refused(void **state)
{
	unsigned refused = 0, answered = 0;

	(void) state;
	peer->budget.limit = 300000;
	peer->on_call = keep_call;
	peer_init(peer, NULL);
	for (int i = 0; i < 300; i++)
	{
		PeerStream *stream = peer_unary(peer, "x", 1);

		if (stream->was_reset)
		{
			assert_int_equal(stream->reset_code, NGHTTP2_REFUSED_STREAM);
			refused++;
		}
		else if (stream->closed)
		{
			assert_string_equal(stream->grpc_status, "8");
			answered++;
		}
	}
	assert_true(refused > 0);
	assert_true(peer->dispatched > 20);
	assert_int_equal(peer->dispatched + refused + answered, 300);
	assert_int_equal(peer->goaways, 0);
	assert_true(peer->budget.most <= 300000);
}

static bool
take_reserve(MemoryBudget *self, size_t bytes)
{
	(void) self;
	if (peer->budget.used + bytes > peer->budget.limit + 100000)
		return false;
	peer->budget.used += bytes;
	return true;
}

static void
give_reserve(MemoryBudget *self, size_t bytes)
{
	(void) self;
	peer->budget.budget.give(&peer->budget.budget, bytes);
}

/* A handler that needs memory of its own for each call. */
static void
keep_if_there_is_room(Peer *server, NetCall *call)
{
	(void) server;
	if (arena_alloc(&call->arena, 5000) == NULL)
		net_call_fail(call, 8, status_text(RUSD_MEMORY_EXCEEDED));
}

/* With a reserve, each client learns why its call was refused, and the connection goes on. */
static void
the_reserve_is_enough_to_say_why(void **state)
{
	static MemoryBudget reserve = {.take = take_reserve, .give = give_reserve};
	unsigned refused = 0;

	(void) state;
#ifdef __SANITIZE_ADDRESS__
	skip(); /* net/mem.c then takes each block by itself, and a stream needs far more */
#endif
	peer->budget.limit = 300000;
	peer->budget.budget.reserve = &reserve;
	peer->on_call = keep_if_there_is_room;
	peer_init(peer, NULL);
	for (int i = 0; i < 300; i++)
	{
		PeerStream *stream = peer_unary(peer, "x", 1);

		assert_false(stream->was_reset);
		if (!stream->closed)
			continue;
		assert_string_equal(stream->grpc_status, "8");
		assert_string_equal(stream->grpc_message, status_text(RUSD_MEMORY_EXCEEDED));
		refused++;
	}
	assert_in_range(refused, 200, 280);
	assert_int_equal(peer->goaways, 0);
}

static void
large_message_without_memory_is_refused(void **state)
{
	static char large[1000000];
	PeerStream *stream;

	(void) state;
	peer->budget.limit = 400000;
	peer_init(peer, NULL);
	stream = peer_unary(peer, "x", 1);
	assert_ok(stream, "x", 1);
	{
		uint8_t *frame = malloc(sizeof(large) + 5);
		PeerRequest request = {.body = frame};

		request.length = peer_frame(frame, (const uint8_t *) large, sizeof(large));
		stream = peer_submit(peer, &request);
		peer_pump(peer);
		free(frame);
	}
	assert_failed(stream, "200", "8", status_text(RUSD_MEMORY_EXCEEDED));
	assert_ok(peer_unary(peer, "y", 1), "y", 1);
}

static void
settings_flood_ends_the_connection(void **state)
{
	(void) state;
	peer_init(peer, NULL);
	peer_pump(peer);
	for (int i = 0; i < 1000 && peer->status == RUSD_OK; i++)
	{
		peer_raw(peer, "\x00\x00\x06\x04\x00\x00\x00\x00\x00\x00\x04\x00\x00\xff\xff", 15);
		(void) peer_discard(peer);
	}
	assert_int_equal(peer->status, RUSD_END);
	assert_true(net_session_is_done(peer->server));
}

static void
rapid_reset_ends_the_connection(void **state)
{
	__attribute__((nonstring)) uint8_t frames[25] =
		"\x00\x00\x03\x01\x05\x00\x00\x00\x00\x83\x84\x86"
		"\x00\x00\x04\x03\x00\x00\x00\x00\x00\x00\x00\x00\x08";
	int i;

	(void) state;
	peer_init(peer, NULL);
	peer_pump(peer);
	for (i = 0; i < 200000 && peer->status == RUSD_OK && !net_session_is_done(peer->server); i++)
	{
		uint32_t id = (uint32_t) i * 2 + 1;

		for (int at = 5; at <= 17; at += 12)
		{
			frames[at] = (uint8_t) (id >> 24);
			frames[at + 1] = (uint8_t) (id >> 16);
			frames[at + 2] = (uint8_t) (id >> 8);
			frames[at + 3] = (uint8_t) id;
		}
		peer_raw(peer, frames, sizeof(frames));
		(void) peer_discard(peer);
	}
	assert_true(i < 200000);
	assert_true(peer->budget.most < 1000000);
}

/* A client sends requests all the time and never reads an answer. */
static void
queued_answers_are_bounded(void **state)
{
	(void) state;
	peer->budget.limit = 1000000;
	peer_init(peer, NULL);
	peer_pump(peer);
	peer->deaf = true;
	for (int i = 0; i < 4000 && peer->status == RUSD_OK; i++)
		(void) peer_unary(peer, "x", 1);
	assert_true(peer->budget.most <= 1000000);
	assert_true(peer->budget.refusals > 0);
}

/*
 * Refusing a stream takes a little memory.  If there is none, the connection ends, and the client
 * is told why.
 */
static void
starved_connection_says_why(void **state)
{
	(void) state;
	peer_init(peer, NULL);
	assert_ok(peer_unary(peer, "x", 1), "x", 1);
	peer->deaf = true;
	peer->budget.limit = peer->budget.used;
	for (int i = 0; i < 5000 && peer->status == RUSD_OK; i++)
		(void) peer_unary(peer, "x", 1);
	assert_int_equal(peer->status, RUSD_END);
	assert_int_equal(peer->goaways, 0);
	peer->deaf = false;
	peer_pump(peer);
	assert_int_equal(peer->goaways, 1);
	assert_int_equal(peer->goaway_code, NGHTTP2_ENHANCE_YOUR_CALM);
	assert_string_equal(peer->goaway_text, "rusd: out of the memory granted to this connection");
	assert_true(peer->goaway_last > 0);
	assert_true(net_session_is_done(peer->server));
	assert_string_equal(net_session_end_reason(peer->server), "out of memory");
}

#define LARGE_CALLS 50
#define LARGE_BYTES 200000

/*
 * Sends this many large messages at once.  Returns how many were answered with success.  If
 * `complete` is not set, the last byte of each message is missing.
 */
static unsigned
large_calls(uint64_t large_max, size_t memory, bool complete)
{
	static uint8_t body[LARGE_BYTES];
	static PeerRequest requests[LARGE_CALLS];
	PeerStream *streams[LARGE_CALLS];
	NetLimits limits = peer_limits();
	unsigned answered = 0;

	limits.gate = large_max > 0 ? peer_gate(3 * large_max) : NULL;
	peer->budget.limit = memory;
	peer_init(peer, &limits);
	memset(body, 'l', sizeof(body));
	grpc_prefix_put(body, 0, sizeof(body) - GRPC_PREFIX_BYTES);
	for (int i = 0; i < LARGE_CALLS; i++)
	{
		requests[i] =
			(PeerRequest){.body = body, .length = sizeof(body) - !complete, .keep_open = !complete};
		streams[i] = peer_submit(peer, &requests[i]);
	}
	peer_pump(peer);
	for (int i = 0; i < LARGE_CALLS; i++)
	{
		assert_true(streams[i]->closed || !complete);
		answered += streams[i]->closed && strcmp(streams[i]->grpc_status, "0") == 0 &&
					streams[i]->length == sizeof(body);
	}
	return answered;
}

/*
 * Without a bound all messages could come in side by side, and none would ever be complete.
 * Whether they do depends on the client.  Old versions of nghttp2 send them so, new ones do not.
 */
static void
large_messages_wait_for_each_other(void **state)
{
	(void) state;
	assert_int_equal(large_calls(600000, 5500000, true), LARGE_CALLS); /* [net-4] */
	assert_int_equal(peer->budget.refusals, 0);
	peer_destroy(peer);
	memset(peer, 0, sizeof(*peer));
	assert_int_equal(large_calls(600000, 5500000, false), 0);
	assert_int_equal(peer->budget.refusals, 0);
	peer_destroy(peer);
	memset(peer, 0, sizeof(*peer));
	(void) large_calls(0, 5500000, false);
	assert_true(peer->budget.refusals > 0);
}

/*
 * If a client gives up a message, the next ones get its place.  That holds for messages that are
 * coming in and for those that wait.
 */
static void
large_messages_may_be_given_up(void **state)
{
	static uint8_t body[LARGE_BYTES];
	PeerRequest begun = {.body = body, .length = 70000, .keep_open = true};
	PeerRequest whole = {.body = body, .length = sizeof(body)};
	PeerStream *first[3];
	PeerStream *last;
	NetLimits limits = peer_limits();

	(void) state;
	limits.gate = peer_gate(0);
	peer_init(peer, &limits);
	grpc_prefix_put(body, 0, sizeof(body) - GRPC_PREFIX_BYTES);
	for (int i = 0; i < 3; i++)
	{
		first[i] = peer_submit(peer, &begun);
		peer_pump(peer);
	}
	last = peer_submit(peer, &whole);
	peer_pump(peer);
	assert_false(last->closed);
	/*
	 * Gives up one in the middle of the queue, then the one that is coming in, then the other one
	 * that waits.
	 */
	for (int i = 0; i < 3; i++)
	{
		static const int order[] = {1, 0, 2};

		assert_false(last->closed);
		assert_int_equal(
			nghttp2_submit_rst_stream(peer->client, 0, first[order[i]]->id, NGHTTP2_CANCEL), 0);
		peer_pump(peer);
	}
	assert_true(last->closed);
	assert_string_equal(last->grpc_status, "0");
	assert_int_equal(last->length, sizeof(body));
	assert_int_equal(net_session_streams(peer->server), 0);
}

/* These messages fit into the default window, so only narrowing it holds them back. */
static void
a_burst_waits_at_the_client(void **state)
{
	static uint8_t body[50000];
	static PeerRequest requests[300];
	PeerStream *streams[lengthof(requests)];
	NetLimits limits = peer_limits();

	(void) state;
	limits.gate = peer_gate(0);
	peer->on_call = keep_call;
	peer_init(peer, &limits);
	grpc_prefix_put(body, 0, sizeof(body) - GRPC_PREFIX_BYTES);
	for (size_t i = 0; i < lengthof(requests); i++)
	{
		requests[i] = (PeerRequest){.body = body, .length = sizeof(body)};
		streams[i] = peer_submit(peer, &requests[i]);
	}
	for (size_t i = 0; i < lengthof(requests); i++)
	{
		peer_pump(peer);
		assert_int_equal(peer->dispatched, i + 1);
		net_call_reply_bytes(kept, (const uint8_t *) "a", 1);
	}
	peer_pump(peer);
	for (size_t i = 0; i < lengthof(requests); i++)
		assert_ok(streams[i], "a", 1);
	assert_int_equal(limits.gate->waits, lengthof(requests) - 1);
	assert_true(peer->budget.most < lengthof(requests) * sizeof(body) / 8);
}

/* A distant client needs only one extra round trip for a large request. */
static void
windows_open_for_a_whole_request(void **state)
{
	static uint8_t body[20000];
	PeerRequest begun = {.body = body, .length = sizeof(body), .keep_open = true};
	NetLimits limits = peer_limits();
	int32_t id;

	(void) state;
	limits.gate = peer_gate(0);
	peer_init(peer, &limits);
	grpc_prefix_put(body, 0, 1000000);
	id = peer_submit(peer, &begun)->id;
	peer_pump(peer);
	assert_true(nghttp2_session_get_stream_remote_window_size(peer->client, id) >= 1000000);
	assert_true(nghttp2_session_get_remote_window_size(peer->client) >= 1000000);
}

static void
small_calls_get_a_small_window(void **state)
{
	static const char message[100];

	(void) state;
	peer_init(peer, NULL);
	for (int i = 0; i < 1000; i++)
	{
		assert_ok(peer_unary(peer, message, sizeof(message)), message, sizeof(message));
		assert_true(nghttp2_session_get_remote_window_size(peer->client) <= NET_WINDOW_MIN);
	}
}

static uint32_t
announced_window(void)
{
	return nghttp2_session_get_remote_settings(peer->client, NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE);
}

static void
a_stalled_upload_loses_its_reservation(void **state)
{
	static uint8_t body[LARGE_BYTES];
	PeerRequest stalled = {.body = body, .length = 70000, .keep_open = true};
	PeerRequest whole = {.body = body, .length = sizeof(body)};
	PeerStream *first, *second;
	NetLimits limits = peer_limits();

	(void) state;
	limits.gate = peer_gate(0);
	peer_init(peer, &limits);
	grpc_prefix_put(body, 0, sizeof(body) - GRPC_PREFIX_BYTES);
	first = peer_submit(peer, &stalled);
	second = peer_submit(peer, &whole);
	assert_ok(peer_unary(peer, "small", 5), "small", 5);
	assert_false(second->closed);
	assert_int_equal(announced_window(), 1024);

	peer->now_ns += NET_RESERVATION_NS;
	(void) net_session_timers(peer->server, peer->now_ns);
	peer_pump(peer);
	assert_string_equal(second->grpc_status, "0");
	assert_false(first->closed);
	assert_int_equal(announced_window(), NET_WINDOW_MIN);
}

static void
header_bombs_are_refused(void **state)
{
	static char large[60000];
	PeerRequest request = {.more_count = 6, .body = (const uint8_t *) "\0\0\0\0\0", .length = 5};
	NetLimits limits = peer_limits();
	PeerStream *stream;

	(void) state;
	limits.header_list_max = 8192;
	memset(large, 'h', 6000);
	peer_init(peer, &limits);
	request.more_count = 1;
	request.more[0] = peer_header("x-large", large);
	stream = peer_submit(peer, &request);
	peer_pump(peer);
	assert_ok(stream, "", 0);
	request.more_count = 2;
	request.more[1] = peer_header("x-larger", large);
	stream = peer_submit(peer, &request);
	peer_pump(peer);
	assert_true(stream->was_reset);
	assert_int_equal(stream->reset_code, NGHTTP2_FRAME_SIZE_ERROR);
	assert_ok(peer_unary(peer, "y", 1), "y", 1);
}

/*
 * A client that knows the limit fails only the one call that exceeds it, and keeps the connection.
 */
static void
limit_of_headers_is_announced(void **state)
{
	(void) state;
	peer_init(peer, NULL);
	peer_pump(peer);
	assert_int_equal(peer->announced_headers, 65536);
}

/* The client sends CONTINUATION frames without end. */
static void
endless_headers_end_the_connection(void **state)
{
	static uint8_t frame[9 + 16384] = "\x00\x40\x00\x09\x00\x00\x00\x00\x01";
	int i;

	(void) state;
	peer_init(peer, NULL);
	peer_pump(peer);
	memset(frame + 9, 0x84, 16384); /* :path, indexed */
	peer_raw(peer, "\x00\x00\x01\x01\x01\x00\x00\x00\x01\x83", 10);
	for (i = 0; i < 1000 && peer->status == RUSD_OK && !net_session_is_done(peer->server); i++)
	{
		peer_raw(peer, frame, sizeof(frame));
		(void) peer_discard(peer);
	}
	assert_true(i < 70);
	assert_true(peer->budget.most < 3000000);
}

/* ---- header tables ---- */

static void
client_may_change_its_header_table(void **state)
{
	static const uint32_t sizes[] = {0, 4096, 64, 0, 65536, 100};

	(void) state;
	peer_init(peer, NULL);
	for (size_t i = 0; i < lengthof(sizes); i++)
	{
		nghttp2_settings_entry entry = {NGHTTP2_SETTINGS_HEADER_TABLE_SIZE, sizes[i]};
		PeerStream *stream;

		/* The client changes the table between the headers of an answer and its trailers. */
		TestSource source = make_source(10);

		peer->on_call = keep_call;
		stream = peer_unary(peer, "x", 1);
		net_call_reply(kept, 20, &source.source);
		peer_pump(peer);
		assert_int_equal(stream->header_blocks, 1);
		assert_int_equal(nghttp2_submit_settings(peer->client, 0, &entry, 1), 0);
		peer_pump(peer);
		source.allowed = 20;
		net_call_resume(kept);
		peer_pump(peer);
		assert_source_bytes(stream, 20); /* [net-6] */
		peer->on_call = NULL;
		assert_ok(peer_unary(peer, "y", 1), "y", 1);
		assert_ok(peer_unary(peer, "z", 1), "z", 1);
	}
}

/* With a window of a few bytes the whole answer still arrives. */
static void
small_windows_are_kept_to(void **state)
{
	nghttp2_settings_entry entry = {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, 3};
	PeerStream *stream;

	(void) state;
	peer_init(peer, NULL);
	assert_int_equal(nghttp2_submit_settings(peer->client, 0, &entry, 1), 0);
	peer_pump(peer);
	stream = peer_unary(peer, "twenty bytes of text", 20);
	assert_ok(stream, "twenty bytes of text", 20);
}

static void
small_buffers_do(void **state)
{
	TestSource source = make_source(300000);
	PeerStream *stream;

	(void) state;
	peer->send_max = NET_SEND_MIN;
	peer->on_call = keep_call;
	peer_init(peer, NULL);
	stream = peer_unary(peer, "x", 1);
	net_call_reply(kept, 300000, &source.source);
	peer_pump(peer);
	assert_source_bytes(stream, 300000);
}

/* ---- the first bytes, and the end ---- */

static void
garbage_is_closed(void **state)
{
	(void) state;
	peer_init(peer, NULL);
	peer_raw(peer, "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03", 11);
	assert_int_equal(peer->status, RUSD_INVALID);
	assert_int_equal(peer_discard(peer), 0);
}

static void
preface_must_be_whole(void **state)
{
	(void) state;
	peer_init(peer, NULL);
	peer_raw(peer, "PRI * HTTP/2.0\r\n\r\nXX", 20);
	assert_int_equal(peer->status, RUSD_INVALID);
	assert_int_equal(peer_discard(peer), 0);
}

static void
silence_is_closed(void **state)
{
	(void) state;
	peer_init(peer, NULL);
	assert_int_equal(net_session_timers(peer->server, peer->now_ns), peer->now_ns + 10 * SECOND);
	assert_false(net_session_is_done(peer->server));
	(void) net_session_timers(peer->server, peer->now_ns + 10 * SECOND);
	assert_true(net_session_is_done(peer->server));
}

static void
http2_may_be_closed_out(void **state)
{
	NetLimits limits = peer_limits();

	(void) state;
	limits.http1_only = true;
	peer_init(peer, &limits);
	peer_raw(peer, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", 24);
	assert_int_equal(peer->status, RUSD_INVALID);
}

/* HTTP-2 */
static void
http1_may_be_closed_out(void **state)
{
	NetLimits limits = peer_limits();

	(void) state;
	limits.http2_only = true;
	peer_init(peer, &limits);
	peer_raw(peer, "GET /health HTTP/1.1\r\n", 22);
	assert_int_equal(peer->status, RUSD_INVALID);
}

/*
 * HTTP-2: on such a port a gRPC call with TLS gets the same answer as a request for an unknown
 * page.
 */
static void
grpc_may_be_closed_out(void **state)
{
	NetLimits limits = peer_limits();
	PeerRequest call = {.path = "/test.Echo/Unary"};
	PeerStream *stream;

	(void) state;
	limits.http_over_h2 = limits.no_grpc = true;
	peer_init(peer, &limits);
	stream = peer_submit(peer, &call);
	peer_pump(peer);
	assert_int_equal(peer->dispatched, 0);
	assert_memory_equal(stream->body, "POST /test.Echo/Unary", 21);
}

static void
drain_lets_calls_finish(void **state)
{
	PeerStream *stream;

	(void) state;
	peer->on_call = keep_call;
	peer_init(peer, NULL);
	stream = peer_unary(peer, "x", 1);
	net_session_drain(peer->server);
	/* The client hears nothing yet, because the first GOAWAY refuses no stream. */
	{
		PeerRequest request = {.body = (const uint8_t *) "\0\0\0\0\0", .length = 5};
		PeerStream *late = peer_submit(peer, &request);
		NetCall *first = kept;

		assert_non_null(late);
		peer_pump(peer);
		assert_int_equal(peer->goaways, 2);
		assert_int_equal(peer->goaway_code, NGHTTP2_NO_ERROR);
		assert_int_equal(peer->goaway_last, late->id);
		assert_false(net_session_is_done(peer->server));
		net_call_reply_bytes(kept, (const uint8_t *) "late", 4);
		net_call_reply_bytes(first, (const uint8_t *) "done", 4);
		peer_pump(peer);
		assert_ok(late, "late", 4);
	}
	assert_ok(stream, "done", 4);
	assert_true(net_session_is_done(peer->server));
}

/* Copies the first frame of this type, without what follows it.  Returns its length, or 0. */
static size_t
find_frame(const uint8_t *bytes, size_t length, uint8_t type, uint8_t *frame)
{
	size_t size;

	for (size_t at = 0; at + 9 <= length; at += size)
	{
		size = 9 + ((size_t) bytes[at] << 16 | (size_t) bytes[at + 1] << 8 | bytes[at + 2]);
		if (bytes[at + 3] != type)
			continue;
		memcpy(frame, bytes + at, size);
		return size;
	}
	return 0;
}

/*
 * The client answers the ping, and has a request under way behind the answer.  The last GOAWAY does
 * not name that stream, so the client repeats the request at another server.
 */
static void
a_request_behind_the_last_goaway_does_not_run(void **state)
{
	PeerRequest request = {.body = (const uint8_t *) "\0\0\0\0\0", .length = 5};
	uint8_t sent[1024], both[1024];
	const uint8_t *data;
	ssize_t got;
	size_t length;

	(void) state;
	peer->on_call = keep_call;
	peer_init(peer, NULL);
	(void) peer_unary(peer, "x", 1);
	assert_non_null(peer_submit(peer, &request));
	net_session_drain(peer->server);
	length =
		find_frame(sent, net_session_send(peer->server, sent, sizeof(sent)), NGHTTP2_PING, both);
	assert_int_equal(length, 17);
	both[4] = NGHTTP2_FLAG_ACK;
	while ((got = nghttp2_session_mem_send(peer->client, &data)) > 0)
	{
		memcpy(both + length, data, (size_t) got);
		length += (size_t) got;
	}
	peer_raw(peer, both, length);
	assert_int_equal(peer->dispatched, 1);
	net_call_reply_bytes(kept, (const uint8_t *) "done", 4);
	peer_pump(peer);
	assert_true(net_session_is_done(peer->server));
}

static void
cut_ends_all_streams(void **state)
{
	PeerStream *stream;

	(void) state;
	peer->on_call = keep_call;
	peer_init(peer, NULL);
	stream = peer_unary(peer, "x", 1);
	net_session_drain(peer->server);
	peer_pump(peer);
	net_session_cut(peer->server);
	peer_pump(peer);
	/*
	 * The end of the connection ends the stream.  A reset would tell the client that somebody has
	 * cancelled the call (BOOT-51).
	 */
	assert_false(stream->was_reset);
	assert_true(net_session_is_done(peer->server));
}

/* ---- HTTP that is no gRPC ---- */

/* With TLS a request over HTTP/2 that is not gRPC is handled like one over HTTP/1.1. */
static void
http_over_http2_is_served(void **state)
{
	NetLimits limits = peer_limits();
	static uint8_t body[200000];
	PeerRequest get = {.method = "GET", .path = "/health", .content_type = ""};
	PeerRequest head = {.method = "HEAD", .path = "/health", .content_type = ""};
	PeerRequest post = {.path = "/v3", .content_type = "text/j", .body = body, .length = 200000};
	PeerStream *stream;

	(void) state;
	limits.http_over_h2 = true;
	peer_init(peer, &limits);
	stream = peer_submit(peer, &get);
	peer_pump(peer);
	assert_string_equal(stream->status, "200");
	assert_string_equal(stream->content_type, "text/x");
	assert_string_equal(stream->http_header, "z");
	assert_int_equal(stream->length, strlen("GET /health  "));
	assert_memory_equal(stream->body, "GET /health  ", stream->length);
	assert_true(stream->ended);
	assert_int_equal(stream->header_blocks, 1);
	stream = peer_submit(peer, &head);
	peer_pump(peer);
	assert_string_equal(stream->status, "200");
	assert_true(stream->ended);
	assert_int_equal(stream->length, 0);

	/* A body that is larger than windows and frames arrives complete. */
	memset(body, 'b', sizeof(body));
	stream = peer_submit(peer, &post);
	peer_pump(peer);
	assert_int_equal(stream->length, strlen("POST /v3 text/j ") + sizeof(body));
	assert_memory_equal(stream->body, "POST /v3 text/j bbb", 19);
	assert_true(stream->ended);
}

/* A header field named "token" has no meaning in HTTP, and must not hide "authorization". */
static void
authorization_over_http2_is_its_own(void **state)
{
	NetLimits limits = peer_limits();
	PeerRequest silent = {.method = "GET", .path = "/silent", .content_type = "", .more_count = 2};
	Bytes value;

	(void) state;
	limits.http_over_h2 = true;
	peer_init(peer, &limits);
	silent.more[0] = peer_header("token", "T");
	silent.more[1] = peer_header("authorization", "A");
	(void) peer_submit(peer, &silent);
	peer_pump(peer);
	value = net_http_header(peer->silent, "authorization");
	assert_int_equal(value.length, 1);
	assert_memory_equal(value.data, "A", 1);
	net_session_cut(peer->server);
	peer_pump(peer);
}

/*
 * A body that is too large is given up, while gRPC calls go on.  A handler that waits is told of
 * the end.
 */
static void
http_over_http2_ends(void **state)
{
	NetLimits limits = peer_limits();
	static uint8_t body[2000];
	PeerRequest post = {.path = "/v3", .content_type = "text/j", .body = body, .length = 2000};
	PeerRequest silent = {.method = "GET", .path = "/silent", .content_type = ""};
	PeerStream *stream;

	(void) state;
	limits.http_over_h2 = true;
	limits.message_max = 1000;
	peer_init(peer, &limits);
	stream = peer_submit(peer, &post);
	peer_pump(peer);
	assert_true(stream->was_reset);
	assert_ok(peer_unary(peer, "x", 1), "x", 1);
	(void) peer_submit(peer, &silent);
	peer_pump(peer);
	assert_int_equal(peer->http_open, 1);
	net_session_cut(peer->server);
	peer_pump(peer);
	/* tear_down() checks that all handlers were told */
	assert_true(net_session_is_done(peer->server));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(http_over_http2_is_served),
		TEST(authorization_over_http2_is_its_own),
		TEST(http_over_http2_ends),
		TEST(excess_streams_are_refused),
		TEST(a_burst_waits_in_the_client),
		TEST(no_limit_of_streams_is_not_announced),
		TEST(without_memory_streams_are_refused),
		TEST(the_reserve_is_enough_to_say_why),
		TEST(large_message_without_memory_is_refused),
		TEST(settings_flood_ends_the_connection),
		TEST(reset_of_an_idle_stream_is_ignored),
		TEST(rapid_reset_ends_the_connection),
		TEST(queued_answers_are_bounded),
		TEST(starved_connection_says_why),
		TEST(large_messages_wait_for_each_other),
		TEST(large_messages_may_be_given_up),
		TEST(a_burst_waits_at_the_client),
		TEST(a_stalled_upload_loses_its_reservation),
		TEST(windows_open_for_a_whole_request),
		TEST(small_calls_get_a_small_window),
		TEST(header_bombs_are_refused),
		TEST(limit_of_headers_is_announced),
		TEST(endless_headers_end_the_connection),
		TEST(client_may_change_its_header_table),
		TEST(small_windows_are_kept_to),
		TEST(small_buffers_do),
		TEST(garbage_is_closed),
		TEST(preface_must_be_whole),
		TEST(silence_is_closed),
		TEST(http2_may_be_closed_out),
		TEST(http1_may_be_closed_out),
		TEST(grpc_may_be_closed_out),
		TEST(drain_lets_calls_finish),
		TEST(a_request_behind_the_last_goaway_does_not_run),
		TEST(cut_ends_all_streams),
	};

	return cmocka_run_group_tests_name("net", tests, NULL, NULL);
}
