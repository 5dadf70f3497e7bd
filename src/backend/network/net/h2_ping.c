/*
 * h2_ping.c
 *	  HTTP/2: how often a client may ping, when it is answered, and the pings to a silent client.
 *
 * For backends.  Go's gRPC uses pings to find out whether its window is large enough.  When it gets a DATA frame, it
 * sends one, unless the last one is still unanswered.  If those were answered at once, each answer that comes
 * alone would wake backend and client twice.  So they are answered only when so many bytes were sent that the
 * window may matter.  The client sets no time limit for them.  Its keepalives are other pings.
 *
 * src/backend/network/net/h2_ping.c
 */
#include "rusd.h"

#include "net_int.h"

/* The least time between two pings while no stream is open (RPC-24). */
#define IDLE_PING_MIN_NS (7200 * NS_PER_SECOND)
#define PING_STRIKES_MAX 2
/* A quarter of the smallest window.  A client enlarges its window only if two thirds came during one ping. */
#define MEASURED_BYTES 16384
/* HTTP/2 demands an answer to each ping.  That answer takes a wake, so it has to be rarer than most clients' calls. */
#define HELD_NS (60 * NS_PER_SECOND)

/* The content by which Go's gRPC knows its measuring pings. */
static const uint8_t measuring[8] = {2, 4, 16, 16, 9, 14, 7, 7};

static int
answer_measuring(H2 *h2)
{
	h2->pings.held_until_ns = 0;
	h2->pings.unmeasured = 0;
	return nghttp2_submit_ping(h2->ng, NGHTTP2_FLAG_ACK, measuring);
}

/* Only one ping is held.  If another one comes meanwhile, it is answered at once. */
static int
answer_or_hold(NetSession *session, const uint8_t content[8])
{
	H2 *h2 = &session->h2;

	if (memcmp(content, measuring, sizeof(measuring)) != 0 || h2->pings.held_until_ns != 0)
		return nghttp2_submit_ping(h2->ng, NGHTTP2_FLAG_ACK, content);
	if (h2->pings.unmeasured >= MEASURED_BYTES)
		return answer_measuring(h2);
	h2->pings.held_until_ns = session->now_ns + HELD_NS;
	return 0;
}

/* Too many early pings end the connection (RPC-24).  The count begins again after each answer of the server. */
Status
h2_ping_received(NetSession *session, const uint8_t content[8])
{
	H2 *h2 = &session->h2;
	Pings *pings = &h2->pings;
	uint64_t minimum = h2->open_count > 0 ? session->limits.keepalive_min_ns : IDLE_PING_MIN_NS;
	bool is_early = pings->last_ns != 0 && session->now_ns - pings->last_ns < minimum;
	int result = answer_or_hold(session, content);

	if (result == NGHTTP2_ERR_NOMEM)
		return RUSD_NO_MEMORY;
	if (pings->are_forgiven)
		pings->strikes = 0;
	else if (is_early && !session->limits.pings_are_free)
		pings->strikes++;
	pings->are_forgiven = false;
	pings->last_ns = session->now_ns;
	/* nghttp2 queues no more answers for a client that has left a thousand unread. */
	return result != 0 || pings->strikes > PING_STRIKES_MAX ? RUSD_INVALID : RUSD_OK;
}

bool
h2_ping_data_sent(H2 *h2, size_t length)
{
	h2->pings.unmeasured += length;
	return likely(h2->pings.unmeasured < MEASURED_BYTES || h2->pings.held_until_ns == 0) ||
		   answer_measuring(h2) != NGHTTP2_ERR_NOMEM;
}

/* Pings a client that has been silent, and ends the connection if it stays so. */
static uint64_t
keep_alive(NetSession *session)
{
	H2 *h2 = &session->h2;
	Pings *pings = &h2->pings;
	uint64_t now_ns = session->now_ns;

	if (likely(!pings->is_out))
	{
		if (likely(now_ns - session->received_ns < session->limits.keepalive_interval_ns) ||
			nghttp2_submit_ping(h2->ng, NGHTTP2_FLAG_NONE, NULL) != 0)
			return session->received_ns + session->limits.keepalive_interval_ns;
		pings->is_out = true;
		pings->due_ns = now_ns + session->limits.keepalive_timeout_ns;
	}
	else if (pings->due_ns <= now_ns)
	{
		session->end_reason = "keepalive ping timed out";
		session->ended = h2->closing = h2->closed = true;
		return UINT64_MAX;
	}
	return pings->due_ns;
}

uint64_t
h2_ping_timers(NetSession *session)
{
	H2 *h2 = &session->h2;
	uint64_t next_ns = keep_alive(session);

	if (h2->pings.held_until_ns == 0)
		return next_ns;
	if (session->now_ns < h2->pings.held_until_ns)
		return Min(next_ns, h2->pings.held_until_ns);
	/* A client that gets no answer for lack of memory only keeps its window as it is. */
	(void) answer_measuring(h2);
	return next_ns;
}
