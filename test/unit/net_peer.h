/*
 * net_peer.h
 *	A client of a NetSession, in memory: nghttp2's client session, what it has seen, and the pump
 *	  between the two.
 *
 * test/unit/net_peer.h
 */
#ifndef NET_PEER_H
#define NET_PEER_H

#include <nghttp2/nghttp2.h>

#include "net/net.h"

#define PEER_STREAMS 4096
#define PEER_CALLS 64
#define PEER_HEADERS 24
/* This method takes a stream of requests.  The others of /test.Echo take one request. */
#define PEER_STREAM "/test.Echo/Stream"

/* What the client has seen of a stream. */
typedef struct PeerStream
{
	int32_t id;
	char status[8];
	char content_type[64];
	char http_header[8]; /* x-y, of an answer that is no gRPC */
	char encoding[16];   /* grpc-encoding */
	char grpc_status[8];
	char grpc_message[600];
	bool has_message; /* grpc-message was there */
	unsigned header_blocks;
	uint8_t *body;
	size_t length;
	bool ended; /* END_STREAM seen */
	bool was_reset;
	uint32_t reset_code;
	bool closed;
	unsigned closed_order; /* the how manieth to close */
} PeerStream;

/* Counts the memory that was taken, and refuses more than a limit. */
typedef struct TestBudget
{
	MemoryBudget budget;
	size_t used;
	size_t most;
	size_t limit;
	unsigned refusals;
} TestBudget;

/* Returns a gate that admits requests up to this total cost, and always a single one. */
extern NetGate *peer_gate(uint64_t limit);

typedef struct Peer Peer;
struct Peer
{
	NetSession *server;
	nghttp2_session *client;
	TestBudget budget;
	uint64_t now_ns;
	Status status;       /* of the last receive */
	size_t chunk;        /* bytes given to the server at once; 0: all */
	size_t send_max;     /* buffer for net_session_send */
	bool deaf;           /* the client takes nothing */
	size_t server_bytes; /* sent by it */

	PeerStream streams[PEER_STREAMS]; /* by (id - 1) / 2 */
	unsigned closed_count;
	unsigned goaways;
	uint32_t goaway_code;
	int32_t goaway_last;
	char goaway_text[64];
	unsigned pings; /* from the server, not ACK */
	unsigned ping_acks;
	uint32_t announced_streams; /* SETTINGS_MAX_CONCURRENT_STREAMS; UINT32_MAX: was not there */
	uint32_t announced_headers; /* SETTINGS_MAX_HEADER_LIST_SIZE */

	/* the server's side: a handler that does what the test says */
	void (*on_call)(Peer *peer, NetCall *call); /* NULL: echoes the message */
	void (*on_message)(Peer *peer, NetCall *call, bool half_closed);
	void (*on_close)(Peer *peer, NetCall *call); /* may be NULL */
	NetCall *calls[PEER_CALLS];                  /* dispatched and not closed */
	unsigned dispatched;
	unsigned closed_calls;
	unsigned http_open;  /* HTTP requests that the handlers have */
	NetHttp *silent;     /* the latest for /silent, which they do not answer */
	unsigned find_count; /* of find_method */
	bool no_find_method;
};

typedef struct PeerRequest
{
	const char *path;   /* NULL: /test.Echo/Unary */
	size_t path_length; /* 0: up to its NUL */
	const char *method;
	const char *content_type; /* NULL: application/grpc; "": none */
	bool no_authority;
	nghttp2_nv more[PEER_HEADERS];
	size_t more_count;
	const uint8_t *body; /* raw, with prefixes */
	size_t length;
	size_t piece;   /* bytes of a DATA frame; 0: as many as go */
	bool keep_open; /* no END_STREAM */
	/* private */
	size_t sent;
} PeerRequest;

extern void peer_init(Peer *peer, const NetLimits *limits);
extern void peer_destroy(Peer *peer);
extern NetLimits peer_limits(void);
extern nghttp2_nv peer_header(const char *name, const char *value);
/* The request must live until it is sent. */
extern PeerStream *peer_submit(Peer *peer, PeerRequest *request);
/*
 * Sends more of the body of a request that was kept open.  Everything before must have been sent.
 */
extern void peer_continue(Peer *peer, const PeerStream *stream, PeerRequest *more);
/* Carries bytes to and fro until neither side has anything to send. */
extern void peer_pump(Peer *peer);
/* Sends a request with one message and carries it to the server.  The message is copied. */
extern PeerStream *peer_unary(Peer *peer, const char *message, size_t length);
/* Raw bytes to the server. */
extern void peer_raw(Peer *peer, const void *data, size_t length);
/* Gives the events that are due to the handlers.  All functions here do that by themselves. */
extern void peer_take(Peer *peer);
/* Takes what the server sends and throws it away. */
extern size_t peer_discard(Peer *peer);
extern size_t peer_frame(uint8_t *frame, const uint8_t *message, size_t length);
extern void budget_init(TestBudget *budget, size_t limit);

/* ---- what tests share ---- */

#define SECOND UINT64_C(1000000000)
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

/* set_up() makes a new one for each test.  The test calls peer_init(). */
extern Peer *peer;
extern int set_up(void **state);
extern int tear_down(void **state);
/*
 * keep_call() is an on_call that leaves the answer to the test.  kept is the call that came last.
 */
extern void keep_call(Peer *self, NetCall *call);
extern NetCall *kept;
extern void assert_ok(const PeerStream *stream, const char *message, size_t length);
/* Checks for a response of trailers only: one block of headers, no message. */
extern void assert_failed(const PeerStream *stream, const char *http, const char *code,
						  const char *text);

typedef struct TestSource
{
	NetSource source; /* first */
	uint64_t given;
	uint64_t allowed; /* beyond it the source returns RUSD_AGAIN */
	uint64_t fail_at; /* there the source fails; UINT64_MAX: never */
	unsigned closed;
	unsigned pulls;
} TestSource;

/*
 * Makes a source of one long message that gives `allowed` bytes for now.  assert_source_bytes()
 * checks that such a message has arrived.
 */
extern TestSource make_source(uint64_t allowed);
extern void assert_source_bytes(const PeerStream *stream, uint64_t length);

#endif /* NET_PEER_H */
