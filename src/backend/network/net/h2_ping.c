/*
 * h2_ping.c
 *	  HTTP/2 PING: rate limit, acknowledgements and server keepalives.
 *
 * grpc-go estimates the bandwidth-delay product (BDP) by sending a ping for each DATA frame, unless
 * one is outstanding.  An immediate ACK that travels alone would wake the backend and the client a
 * second time.  So these ACKs are deferred until enough data was sent for the window to matter.
 * The client has no timeout for BDP pings, and its keepalives use a different payload.
 *
 * src/backend/network/net/h2_ping.c
 */
#include "rusd.h"

#include "net_int.h"

/* The minimum interval between pings while no stream is open (RPC-24). */
#define IDLE_PING_MIN_NS (7200 * NS_PER_SECOND)
#define PING_STRIKES_MAX 2
/* 1/4 of the smallest window.  A client grows its window only if 2/3 arrive during one ping. */
#define BDP_SAMPLE_BYTES 16384
/*
 * HTTP/2 requires an ACK eventually.  It costs a wakeup, so this exceeds most clients' interval
 * between calls.
 */
#define ACK_DELAY_MAX_NS (60 * NS_PER_SECOND)

/* The payload that identifies grpc-go's BDP pings. */
static const uint8_t bdp_payload[8] = {2, 4, 16, 16, 9, 14, 7, 7};

static int
ack_bdp_ping(H2 *h2)
{
	h2->pings.held_until_ns = 0;
	h2->pings.unmeasured = 0;
	return nghttp2_submit_ping(h2->ng, NGHTTP2_FLAG_ACK, bdp_payload);
}

/* At most one ACK is deferred.  Further pings are acknowledged immediately. */
static int
ack_or_defer(NetSession *session, const uint8_t payload[8])
{
	H2 *h2 = &session->h2;

	if (memcmp(payload, bdp_payload, sizeof(bdp_payload)) != 0 || h2->pings.held_until_ns != 0)
		return nghttp2_submit_ping(h2->ng, NGHTTP2_FLAG_ACK, payload);
	if (h2->pings.unmeasured >= BDP_SAMPLE_BYTES)
		return ack_bdp_ping(h2);
	h2->pings.held_until_ns = session->now_ns + ACK_DELAY_MAX_NS;
	return 0;
}

/* Too many early pings close the connection (RPC-24).  Each response resets the count. */
Status
h2_ping_received(NetSession *session, const uint8_t payload[8])
{
	H2 *h2 = &session->h2;
	Pings *pings = &h2->pings;
	uint64_t minimum = h2->open_count > 0 ? session->limits.keepalive_min_ns : IDLE_PING_MIN_NS;
	bool is_early = pings->last_ns != 0 && session->now_ns - pings->last_ns < minimum;
	int result = ack_or_defer(session, payload);

	if (result == NGHTTP2_ERR_NOMEM)
		return RUSD_NO_MEMORY;
	if (pings->are_forgiven)
		pings->strikes = 0;
	else if (is_early && !session->limits.pings_are_free)
		pings->strikes++;
	pings->are_forgiven = false;
	pings->last_ns = session->now_ns;
	/* nghttp2 refuses to queue more than 1,000 unread ACKs. */
	return result != 0 || pings->strikes > PING_STRIKES_MAX ? RUSD_INVALID : RUSD_OK;
}

bool
h2_ping_data_sent(H2 *h2, size_t length)
{
	h2->pings.unmeasured += length;
	return likely(h2->pings.unmeasured < BDP_SAMPLE_BYTES || h2->pings.held_until_ns == 0) ||
		   ack_bdp_ping(h2) != NGHTTP2_ERR_NOMEM;
}

/* Pings a silent client, and closes the connection if the ping times out. */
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
	/* If memory is short and the ACK is lost, the client merely keeps its window size. */
	(void) ack_bdp_ping(h2);
	return next_ns;
}
