/*
 * test_net_requests.c
 *	  Streams of requests, and the order of events; nghttp2's client is the other side, all in memory.
 *
 * test/unit/network/test_net_requests.c
 */
#include "rusd.h"

#include <zlib.h>

#include "network/net/grpc_frame.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/net_peer.h"

/* ---- a handler that writes down what it is told ---- */

static char told[4000];
static NetCall *call;      /* that came last */
static bool asks_at_once;  /* the handler asks for the next message as soon as it has one */
static unsigned messages;  /* that came */
static uint64_t all_bytes; /* of them */

static void tell(const char *format, ...) printf_like(1, 2);

static void
tell(const char *format, ...)
{
	size_t used = strlen(told);
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(told + used, sizeof(told) - used, format, arguments);
	va_end(arguments);
}

/* Checks which events the handlers were told since the last call. */
static void
assert_told(const char *text)
{
	assert_string_equal(told, text);
	told[0] = '\0';
}

static void
on_call(Peer *self, NetCall *new_call)
{
	(void) self;
	if (strcmp(new_call->path, PEER_STREAM) != 0)
	{
		tell("one '%.*s' ", (int) new_call->message.length, (const char *) new_call->message.data);
		net_call_reply_bytes(new_call, new_call->message.data, new_call->message.length);
		return;
	}
	call = new_call;
	assert_int_equal(call->message.length, 0);
	tell("call ");
	if (asks_at_once)
		net_call_next_message(call);
}

static void
on_message(Peer *self, NetCall *of, bool half_closed)
{
	(void) self;
	if (half_closed)
	{
		tell("end ");
		return;
	}
	messages++;
	all_bytes += of->message.length;
	if (of->message.length < 30)
		tell("'%.*s' ", (int) of->message.length, (const char *) of->message.data);
	if (asks_at_once)
		net_call_next_message(of);
}

/* The last message stays valid until the handler is told of the end, whatever the client does. */
static void
on_close(Peer *self, NetCall *of)
{
	uint32_t sum = (uint32_t) crc32(0, of->message.data, (uInt) of->message.length);

	(void) self;
	if (of->message.length > 0)
		assert_int_not_equal(sum, 0);
	assert_non_null(of->path);
	tell("closed");
	if (of->code != 0)
		tell(" %d", of->code);
	tell(" ");
}

static int
begin(void **state)
{
	int result = set_up(state);

	peer->on_call = on_call;
	peer->on_message = on_message;
	peer->on_close = on_close;
	asks_at_once = true;
	told[0] = '\0';
	messages = 0;
	all_bytes = 0;
	return result;
}

#define REQUESTS_TEST(name) cmocka_unit_test_setup_teardown(name, begin, tear_down)

/* ---- a client ---- */

/* Opens a stream and sends this body, which must live until it has gone. */
static PeerStream *
open_stream(const void *body, size_t length, bool keep_open)
{
	static PeerRequest request;
	PeerStream *stream;

	request =
		(PeerRequest){.path = PEER_STREAM, .body = body, .length = length, .keep_open = keep_open};
	stream = peer_submit(peer, &request);
	peer_pump(peer);
	return stream;
}

static void
go_on(const PeerStream *stream, const void *body, size_t length, bool keep_open)
{
	static PeerRequest more;

	more = (PeerRequest){.body = body, .length = length, .keep_open = keep_open};
	peer_continue(peer, stream, &more);
	peer_pump(peer);
}

/* ---- messages come one after the other ---- */

static void
call_comes_with_its_headers(void **state)
{
	PeerStream *stream;

	(void) state;
	peer_init(peer, NULL);
	stream = open_stream("", 0, true);
	assert_told("call ");
	go_on(stream, "\0\0\0\0\3one\0\0\0\0\3two\0\0\0", 19, true);
	assert_told("'one' 'two' ");
	go_on(stream, "\0\4four\0\0\0\0\0", 11, true);
	assert_told("'four' '' ");
	go_on(stream, "", 0, false);
	assert_told("end ");
	net_call_next_message(call); /* no call: nothing happens */
	net_call_reply_bytes(call, (const uint8_t *) "sum", 3);
	peer_pump(peer);
	assert_ok(stream, "sum", 3);
	assert_false(stream->was_reset);
	assert_told("closed ");
}

static void
headers_may_be_all(void **state)
{
	PeerStream *stream;

	(void) state;
	peer_init(peer, NULL);
	stream = open_stream("", 0, false);
	assert_told("call end ");
	net_call_fail(call, 5, "nothing was asked");
	peer_pump(peer);
	assert_failed(stream, "200", "5", "nothing was asked");
	assert_told("closed ");
}

static void
next_message_is_asked_for(void **state)
{
	PeerStream *stream;

	(void) state;
	asks_at_once = false;
	peer_init(peer, NULL);
	stream = open_stream("\0\0\0\0\1a\0\0\0\0\1b\0\0\0\0\1c", 18, true);
	assert_told("call ");
	for (int i = 0; i < 3; i++)
	{
		static const char *const texts[] = {"'a' ", "'b' ", "'c' "};

		net_call_next_message(call);
		net_call_next_message(call); /* a second call changes nothing */
		peer_take(peer);
		assert_told(texts[i]);
		peer_pump(peer);
		assert_told("");
	}
	net_call_next_message(call);
	peer_take(peer);
	assert_told("");
	go_on(stream, "\0\0\0\0\1d", 6, false);
	assert_told("'d' ");
	net_call_next_message(call);
	peer_take(peer);
	assert_told("end ");
}

#define LONG_MESSAGES 200

/* Writes this many messages of all lengths into the body.  Returns its length. */
static size_t
make_messages(uint8_t **result, uint64_t *payload)
{
	static const uint32_t lengths[] = {0,     1,     5,     300,   16379, 16384, 8192,   8193,
									   40000, 49152, 49153, 70000, 2,     65535, 200000, 4096};
	uint8_t *bytes = malloc((size_t) LONG_MESSAGES * 50000);
	size_t used = 0;

	assert_non_null(bytes);
	*payload = 0;
	for (unsigned i = 0; i < LONG_MESSAGES; i++)
	{
		uint32_t length = lengths[(i * 7 + i / 16) % lengthof(lengths)];

		grpc_prefix_put(bytes + used, 0, length);
		used += GRPC_PREFIX_BYTES;
		memset(bytes + used, (int) ('A' + i % 50), length);
		used += length;
		*payload += length;
	}
	*result = bytes;
	return used;
}

static void
check_message(Peer *self, NetCall *of, bool half_closed)
{
	(void) self;
	if (half_closed)
	{
		tell("end ");
		return;
	}
	for (size_t i = 0; i < of->message.length; i++)
	{
		if (of->message.data[i] != 'A' + messages % 50)
			fail_msg("byte %zu of message %u is wrong", i, messages);
	}
	messages++;
	all_bytes += of->message.length;
	if (asks_at_once)
		net_call_next_message(of);
}

/* However fast the handler is, and however the messages are cut, they arrive whole and in order. */
static void
messages_of_all_lengths_arrive(void **state)
{
	uint8_t *bytes;
	uint64_t payload;
	size_t length = make_messages(&bytes, &payload);

	(void) state;
	peer->on_message = check_message;
	peer_init(peer, NULL);
	for (unsigned kind = 0; kind < 4; kind++)
	{
		PeerRequest request = {
			.path = PEER_STREAM, .body = bytes, .length = length, .piece = kind < 2 ? 0 : 777};

		messages = 0;
		all_bytes = 0;
		asks_at_once = kind % 2 == 0;
		(void) peer_submit(peer, &request);
		peer_pump(peer);
		while (!asks_at_once && strstr(told, "end") == NULL)
		{
			net_call_next_message(call);
			peer_take(peer);
			peer_pump(peer);
		}
		assert_told("call end ");
		assert_int_equal(messages, LONG_MESSAGES);
		assert_int_equal(all_bytes, payload);
		net_call_fail(call, 0, "");
		peer_pump(peer);
		assert_told("closed ");
	}
	/* The memory never exceeds the longest message and what is ahead of it. */
	assert_true(peer->budget.most < 200000 + 2 * 65536 + 50000);
	free(bytes);
}

/* ---- a client cannot fill memory ---- */

#define SLOW_STREAMS 300
#define SLOW_BYTES 200000
#define SLOW_HOLDS (65536 + 8192) /* the window, and what every stream needs */

static void
slow_handlers_hold_little(void **state)
{
	static uint8_t body[SLOW_BYTES];
	static PeerRequest requests[SLOW_STREAMS];
	static NetCall *calls[SLOW_STREAMS];
	unsigned finished = 0;

	(void) state;
	asks_at_once = false;
	for (size_t at = 0; at < sizeof(body); at += 100)
		grpc_prefix_put(body + at, 0, 95);
	peer_init(peer, NULL);
	for (unsigned i = 0; i < SLOW_STREAMS; i++)
	{
		requests[i] = (PeerRequest){.path = PEER_STREAM, .body = body, .length = sizeof(body)};
		(void) peer_submit(peer, &requests[i]);
		peer_pump(peer);
		calls[i] = call;
		told[0] = '\0';
	}
	/* Each client has sent as much as its window allows, and waits. */
	for (unsigned i = 0; i < SLOW_STREAMS; i++)
		assert_int_equal(requests[i].sent, 65535);
	assert_true(peer->budget.used < SLOW_STREAMS * SLOW_HOLDS);
	/* The handler takes messages from one stream, so only that window opens. */
	while (requests[7].sent < sizeof(body))
	{
		net_call_next_message(calls[7]);
		peer_take(peer);
		peer_pump(peer);
		told[0] = '\0';
		assert_true(requests[7].sent <= 65535 + messages * 100);
	}
	assert_int_equal(requests[8].sent, 65535);
	/* The handler takes messages from all other streams in turn. */
	while (finished < SLOW_STREAMS)
	{
		finished = 0;
		for (unsigned i = 0; i < SLOW_STREAMS; i++)
		{
			net_call_next_message(calls[i]);
			peer_take(peer);
			told[0] = '\0';
			finished += requests[i].sent == sizeof(body);
		}
		peer_pump(peer);
	}
	assert_true(peer->budget.most < SLOW_STREAMS * SLOW_HOLDS); /* [net-7] */
}

/* If even that memory is missing, the stream ends and the connection goes on. */
static void
without_memory_the_stream_ends(void **state)
{
	static uint8_t body[60000];
	PeerStream *last = NULL;
	unsigned refused = 0;

	(void) state;
	asks_at_once = false;
	peer->budget.limit = 1000000;
	peer_init(peer, NULL);
	for (int i = 0; i < 30; i++)
	{
		last = open_stream(body, sizeof(body), true);
		refused += last->closed;
		if (last->closed && !last->was_reset)
			assert_string_equal(last->grpc_message, status_text(RUSD_MEMORY_EXCEEDED));
	}
	assert_true(refused > 5 && refused < 25);
	assert_int_equal(peer->goaways, 0);
	assert_true(peer->budget.most <= 1000000);
}

/*
 * Large messages on streams wait for each other, too.  When the handler takes one, the next comes
 * in.
 */
static void
large_messages_take_turns(void **state)
{
	static uint8_t body[3 * 200000];
	static PeerRequest requests[20];
	NetLimits limits = peer_limits();

	(void) state;
	limits.gate = peer_gate(3 * 400000);
	for (size_t at = 0; at < sizeof(body); at += 200000)
		grpc_prefix_put(body + at, 0, 200000 - GRPC_PREFIX_BYTES);
	peer_init(peer, &limits);
	for (size_t i = 0; i < lengthof(requests); i++)
	{
		requests[i] = (PeerRequest){.path = PEER_STREAM, .body = body, .length = sizeof(body)};
		(void) peer_submit(peer, &requests[i]);
	}
	peer_pump(peer);
	assert_int_equal(messages, 3 * lengthof(requests));
	assert_true(peer->budget.most < 2 * 262144 + lengthof(requests) * 70000 + 200000);
}

/* ---- answers beside requests ---- */

/*
 * Sends each message back.  Ends with a status if the client says "stop", and with success if the
 * client has ended.
 */
typedef struct Echo
{
	NetSource source; /* first */
	char text[30];
	size_t length;
	bool has_one;
	Status end; /* how the call ends; RUSD_OK: not yet */
	unsigned closed;
} Echo;

static Echo echo;

static Status
echo_next(NetSource *self, uint8_t *buffer, size_t max, NetMessage *message)
{
	(void) self;
	if (!echo.has_one)
		return echo.end == RUSD_OK ? RUSD_AGAIN : echo.end;
	assert_true(max >= echo.length);
	memcpy(buffer, echo.text, echo.length);
	message->length = message->got = echo.length;
	echo.has_one = false;
	return RUSD_OK;
}

static void
echo_close(NetSource *self)
{
	(void) self;
	echo.closed++;
}

static void
echo_call(Peer *self, NetCall *new_call)
{
	on_call(self, new_call);
	echo = (Echo){.source = {.next = echo_next, .close = echo_close}};
	net_call_reply_stream(new_call, &echo.source);
}

static void
echo_message(Peer *self, NetCall *of, bool half_closed)
{
	on_message(self, of, half_closed);
	if (half_closed)
		echo.end = RUSD_END;
	else if (of->message.length == 4 && memcmp(of->message.data, "stop", 4) == 0)
		echo.end = RUSD_COMPACTED;
	else
	{
		assert_false(echo.has_one);
		memcpy(echo.text, of->message.data, of->message.length);
		echo.length = of->message.length;
		echo.has_one = true;
	}
	net_call_resume(of);
}

/* The handler asks for the next message when its answer to the last one was sent. */
static void
echo_all(void)
{
	for (int i = 0; i < 10; i++)
	{
		if (!echo.has_one)
			net_call_next_message(call);
		peer_take(peer);
		peer_pump(peer);
	}
}

static PeerStream *
open_echo(void)
{
	PeerStream *stream;

	peer->on_call = echo_call;
	peer->on_message = echo_message;
	asks_at_once = false;
	stream = open_stream("\0\0\0\0\1a\0\0\0\0\1b", 12, true);
	echo_all();
	assert_told("call 'a' 'b' ");
	assert_false(stream->closed);
	assert_int_equal(stream->length, 12);
	assert_memory_equal(stream->body, "\0\0\0\0\1a\0\0\0\0\1b", 12);
	return stream;
}

static void
answers_go_out_beside(void **state)
{
	PeerStream *stream;

	(void) state;
	peer_init(peer, NULL);
	stream = open_echo();
	go_on(stream, "\0\0\0\0\2cd", 7, true);
	echo_all();
	assert_int_equal(stream->length, 19);
	go_on(stream, "\0\0\0\0\1e", 6, false);
	echo_all();
	assert_told("'cd' 'e' end closed ");
	assert_int_equal(stream->length, 25);
	assert_memory_equal(stream->body + 12, "\0\0\0\0\2cd\0\0\0\0\1e", 13);
	assert_true(stream->closed && stream->ended);
	assert_false(stream->was_reset);
	assert_string_equal(stream->grpc_status, "0");
	assert_int_equal(echo.closed, 1);
}

/* What the client sends after the end is ignored. */
static void
server_may_end_first(void **state)
{
	static uint8_t more[200000];
	PeerStream *stream;

	(void) state;
	peer_init(peer, NULL);
	stream = open_echo();
	go_on(stream, "\0\0\0\0\4stop\0\0\0\0\1x\7\7", 17, true);
	echo_all();
	assert_told("'stop' closed ");
	assert_true(stream->closed && stream->ended && stream->was_reset);
	assert_int_equal(stream->reset_code, NGHTTP2_NO_ERROR);
	assert_string_equal(stream->grpc_status, "11");
	assert_int_equal(stream->length, 12);
	assert_int_equal(echo.closed, 1);
	/* The handler answers with a status alone, while the client still sends. */
	peer->on_call = on_call;
	stream = open_stream(more, sizeof(more), true);
	net_call_fail(call, 7, "enough");
	net_call_next_message(call);
	peer_pump(peer);
	assert_failed(stream, "200", "7", "enough");
	assert_true(stream->was_reset);
	assert_told("call closed ");
}

/* A message has arrived, but the handler will not take it any more. */
static void
message_of_an_ended_call_is_dropped(void **state)
{
	(void) state;
	asks_at_once = false;
	peer_init(peer, NULL);
	(void) open_stream("\0\0\0\0\1a\0\0\0\0\1b", 12, false);
	net_call_next_message(call);
	net_call_fail(call, 7, "enough");
	peer_pump(peer);
	assert_told("call closed ");
}

/* ---- what is wrong with messages ---- */

typedef struct Wrong
{
	const char *bytes; /* it comes after a good message */
	size_t length;
	bool ends;
	const char *code;
	const char *text;
} Wrong;

static const Wrong wrongs[] = {
	{"\1\0\0\0\3abc", 8, false, "13", "grpc: compressed flag set with identity or empty encoding"},
	{"\7\0\0\0\3abc", 8, false, "13", "grpc: received unexpected payload format 7"},
	{"\0\0\x20\0\1", 5, false, "8", "grpc: received message larger than max (2097153 vs. 2097152)"},
	{"\7\0\x20\0\1", 5, false, "8", "grpc: received message larger than max (2097153 vs. 2097152)"},
	{"\0\0\0\0\4abc", 8, true, "13", "unexpected EOF"},
	{"\0\0\0\0\4", 5, true, "13", "unexpected EOF"},
};

/*
 * Codes and texts are those of a unary call.  For the end of a stream they are those of etcd's
 * library.
 */
static void
wrong_messages_end_the_call(void **state)
{
	(void) state;
	peer_init(peer, NULL);
	for (size_t i = 0; i < lengthof(wrongs); i++)
	{
		const Wrong *wrong = &wrongs[i];
		char expected[64];
		uint8_t body[64] = "\0\0\0\0\4good";
		PeerStream *stream;

		memcpy(body + 9, wrong->bytes, wrong->length);
		snprintf(expected, sizeof(expected), "call 'good' closed %s ", wrong->code);
		stream = open_stream(body, 9 + wrong->length, !wrong->ends);
		assert_failed(stream, "200", wrong->code, wrong->text);
		assert_int_equal(stream->was_reset, !wrong->ends);
		assert_told(expected);
	}
}

/* The earlier answers have arrived.  The handler is told with which code the call ended. */
static void
wrong_messages_end_an_answer(void **state)
{
	(void) state;
	peer_init(peer, NULL);
	for (size_t i = 0; i < lengthof(wrongs); i++)
	{
		const Wrong *wrong = &wrongs[i];
		PeerStream *stream = open_echo();
		char expected[64];

		snprintf(expected, sizeof(expected), "closed %s ", wrong->code);
		go_on(stream, wrong->bytes, wrong->length, !wrong->ends);
		echo_all();
		assert_true(stream->closed && stream->ended);
		assert_int_equal(stream->was_reset, !wrong->ends);
		assert_int_equal(stream->header_blocks, 2);
		assert_string_equal(stream->grpc_status, wrong->code);
		assert_string_equal(stream->grpc_message, wrong->text);
		assert_int_equal(stream->length, 12);
		assert_int_equal(echo.closed, 1);
		assert_told(expected);
	}
}

static Status
long_next(NetSource *self, uint8_t *buffer, size_t max, NetMessage *message)
{
	(void) self;
	(void) buffer;
	(void) max;
	message->length = 5000;
	return RUSD_OK;
}

/* An answer that is being sent is completed first. */
static void
wrong_message_waits_for_the_answer(void **state)
{
	TestSource source = make_source(100);
	PeerStream *stream;

	(void) state;
	peer_init(peer, NULL);
	source.source.next = long_next;
	stream = open_stream("\0\0\0\0\1a", 6, true);
	net_call_reply_stream(call, &source.source);
	peer_pump(peer);
	go_on(stream, "\7\0\0\0\0", 5, true);
	assert_int_equal(stream->length, 105);
	assert_false(stream->closed);
	source.allowed = 5000;
	net_call_resume(call);
	peer_pump(peer);
	assert_true(stream->closed && stream->ended);
	assert_int_equal(stream->length, 5005);
	assert_string_equal(stream->grpc_status, "13");
	assert_int_equal(source.closed, 1);
	assert_told("call 'a' closed 13 ");
}

static void
half_a_prefix_is_the_end(void **state)
{
	(void) state;
	peer_init(peer, NULL);
	(void) open_stream("\0\0\0\0\1a\0\0\0\0", 10, false);
	assert_told("call 'a' end ");
}

/* ---- gzip: RPC-25 ---- */

static size_t
compress_message(uint8_t *frame, size_t room, const void *message, size_t length)
{
	z_stream zlib = {.next_in = (Bytef *) (uintptr_t) message,
					 .avail_in = (uInt) length,
					 .next_out = frame + GRPC_PREFIX_BYTES,
					 .avail_out = (uInt) (room - GRPC_PREFIX_BYTES)};

	assert_int_equal(deflateInit2(&zlib, 6, Z_DEFLATED, 15 + 16, 8, Z_DEFAULT_STRATEGY), Z_OK);
	assert_int_equal(deflate(&zlib, Z_FINISH), Z_STREAM_END);
	(void) deflateEnd(&zlib);
	grpc_prefix_put(frame, 1, (uint32_t) zlib.total_out);
	return GRPC_PREFIX_BYTES + zlib.total_out;
}

static void
compressed_messages_are_taken(void **state)
{
	static uint8_t body[20000];
	static uint8_t zeros[200000];
	PeerRequest request = {.path = PEER_STREAM, .body = body, .more_count = 1};
	NetLimits limits = peer_limits();
	PeerStream *stream;

	(void) state;
	limits.message_max = 100000;
	peer_init(peer, &limits);
	request.more[0] = peer_header("grpc-encoding", "gzip");
	request.length = compress_message(body, sizeof(body), "one", 3);
	memcpy(body + request.length, "\0\0\0\0\3two", 8);
	request.length += 8;
	request.length += compress_message(body + request.length, 1000, "three", 5);
	request.length += compress_message(body + request.length, 10000, zeros, 100000);
	request.length += compress_message(body + request.length, 5000, zeros, 100001);
	stream = peer_submit(peer, &request);
	peer_pump(peer);
	assert_int_equal(all_bytes, 100011);
	assert_failed(stream, "200", "8",
				  "grpc: received message after decompression larger than max 100000");
	assert_told("call 'one' 'two' 'three' closed 8 ");
	memcpy(body, "\1\0\0\0\5hello", 10);
	request.length = 10;
	stream = peer_submit(peer, &request);
	peer_pump(peer);
	assert_failed(stream, "200", "13",
				  "grpc: failed to read decompressed data: incorrect header check");
	assert_told("call closed 13 ");
}

/* ---- the end of a call ---- */

static PeerStream *
open_with_timeout(const char *timeout)
{
	static PeerRequest request;
	PeerStream *stream;

	request = (PeerRequest){.path = PEER_STREAM,
							.body = (const uint8_t *) "\0\0\0\0\1a\0\0\0\0\7half",
							.length = 15,
							.keep_open = true,
							.more_count = 1};
	request.more[0] = peer_header("grpc-timeout", timeout);
	stream = peer_submit(peer, &request);
	peer_pump(peer);
	return stream;
}

static void
deadline_ends_a_stream(void **state)
{
	PeerStream *stream;

	(void) state;
	peer_init(peer, NULL);
	stream = open_with_timeout("1S");
	assert_told("call 'a' ");
	peer->now_ns += SECOND - 1;
	(void) net_session_timers(peer->server, peer->now_ns);
	peer_pump(peer);
	assert_false(stream->closed);
	peer->now_ns++;
	(void) net_session_timers(peer->server, peer->now_ns);
	peer_pump(peer);
	assert_failed(stream, "200", "4", "context deadline exceeded");
	assert_told("closed 4 ");
	/* The deadline had passed before the call arrived. */
	stream = open_with_timeout("0n");
	assert_failed(stream, "200", "4", "context deadline exceeded");
	assert_told("");
}

static void
client_may_give_up(void **state)
{
	(void) state;
	peer_init(peer, NULL);
	/* 0: between two messages; 1: while the handler has one; 2: in the middle of one. */
	for (int kind = 0; kind < 3; kind++)
	{
		PeerStream *stream;

		asks_at_once = kind != 1;
		stream = open_stream("\0\0\0\0\1a\0\0\0\0\4half", kind < 2 ? 6 : 14, true);
		if (kind == 1)
			net_call_next_message(call);
		peer_take(peer);
		assert_told("call 'a' ");
		assert_int_equal(nghttp2_submit_rst_stream(peer->client, 0, stream->id, NGHTTP2_CANCEL), 0);
		peer_pump(peer);
		assert_told("closed ");
		assert_int_equal(net_session_streams(peer->server), 0);
	}
	/* The connection ends while the handler has one message and others wait. */
	(void) open_stream("\0\0\0\0\1a\0\0\0\0\1b\0\0\0\0\1c", 18, true);
	peer_destroy(peer);
	peer->server = NULL;
	assert_told("call 'a' 'b' 'c' closed ");
}

/* ---- the order of events within one read ---- */

static uint8_t one_read[4096];
static size_t one_read_length;

/* Collects what the client has to send until the test sends it. */
static void
gather(void)
{
	const uint8_t *data;
	ssize_t length;

	while ((length = nghttp2_session_mem_send(peer->client, &data)) > 0)
	{
		assert_true(one_read_length + (size_t) length <= sizeof(one_read));
		memcpy(one_read + one_read_length, data, (size_t) length);
		one_read_length += (size_t) length;
	}
}

/*
 * A call that is cancelled before the handler was told of it is never told.  A call that was told
 * ends once.
 */
static void
events_of_one_read(void **state)
{
	PeerRequest requests[3];
	PeerRequest more = {.body = (const uint8_t *) "\0\0\0\0\1b", .length = 6, .keep_open = true};
	PeerStream *streams[3];
	PeerStream *first;

	(void) state;
	peer_init(peer, NULL);
	first = open_stream("\0\0\0\0\1a", 6, true);
	assert_told("call 'a' ");
	one_read_length = 0;
	peer_continue(peer, first, &more);
	gather();
	for (size_t i = 0; i < 3; i++)
	{
		requests[i] = (PeerRequest){.body = (const uint8_t *) "\0\0\0\0\1u", .length = 6};
		streams[i] = peer_submit(peer, &requests[i]);
		gather();
	}
	assert_int_equal(nghttp2_submit_rst_stream(peer->client, 0, streams[1]->id, 8), 0);
	assert_int_equal(nghttp2_submit_rst_stream(peer->client, 0, first->id, 8), 0);
	gather();
	peer_raw(peer, one_read, one_read_length);
	assert_told("closed one 'u' one 'u' ");
	assert_int_equal(net_session_streams(peer->server), 2);
	peer_pump(peer);
	assert_told("closed closed ");
	assert_ok(streams[0], "u", 1);
	assert_ok(streams[2], "u", 1);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		REQUESTS_TEST(call_comes_with_its_headers),
		REQUESTS_TEST(headers_may_be_all),
		REQUESTS_TEST(next_message_is_asked_for),
		REQUESTS_TEST(messages_of_all_lengths_arrive),
		REQUESTS_TEST(slow_handlers_hold_little),
		REQUESTS_TEST(without_memory_the_stream_ends),
		REQUESTS_TEST(large_messages_take_turns),
		REQUESTS_TEST(answers_go_out_beside),
		REQUESTS_TEST(server_may_end_first),
		REQUESTS_TEST(message_of_an_ended_call_is_dropped),
		REQUESTS_TEST(wrong_messages_end_the_call),
		REQUESTS_TEST(wrong_messages_end_an_answer),
		REQUESTS_TEST(wrong_message_waits_for_the_answer),
		REQUESTS_TEST(half_a_prefix_is_the_end),
		REQUESTS_TEST(compressed_messages_are_taken),
		REQUESTS_TEST(deadline_ends_a_stream),
		REQUESTS_TEST(client_may_give_up),
		REQUESTS_TEST(events_of_one_read),
	};

	return cmocka_run_group_tests_name("net requests", tests, NULL, NULL);
}
