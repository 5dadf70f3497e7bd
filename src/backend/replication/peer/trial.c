/*
 * trial.c
 *	  Tests whether an open link could be reopened, and raises a condition if not.
 *
 * A link outlives the certificates, DNS records and URL that it was opened with [peer-10], which
 * would hide a fault in them until the next restart.  A trial opens a second connection, waits for
 * the server's HTTP/2 settings, and closes it.  It sends no hello, so the peer's links are unaffected.
 * But if either end has presented other certificates, the link moves to that connection [peer-11].
 *
 * The process sleeps in the event loop of the open link, and polls the trial's sockets in between.
 *
 * src/backend/replication/peer/trial.c
 */
#include "rusd.h"

#include "api/session/session.h"
#include "base/ipc/latch.h"
#include "base/ipc/root.h"
#include "base/ipc/slot.h"
#include "base/utils/log.h"
#include "network/outbound/outbound.h"
#include "network/tls/contexts.h"
#include "peer_int.h"

/* Changes on the peer or in DNS are noticed at this interval, and local ones at the next tick. */
#define INTERVAL_NS (30000 * NS_PER_MS)
#define POLL_MS 10
/* A single failure may be a lost packet, or a rotation in progress. */
#define FAILURES_MIN 2

typedef struct TrialWait
{
	OutboundWait wait; /* must be first */
	PeerTrial *trial;
} TrialWait;

/* Returns true if the trial is cancelled. */
static bool
yield_to_link(void *arg)
{
	PeerTrial *trial = arg;

	trial->is_cancelled = trial->is_cancelled || !trial->serve_link(trial->arg, POLL_MS);
	return trial->is_cancelled;
}

static Status
poll_trial_socket(const OutboundWait *wait, int socket, int waits, int64_t timeout_ns)
{
	(void) timeout_ns;
	if (yield_to_link(((const TrialWait *) wait)->trial))
		return RUSD_STOPPED;
	return (latch_wait_socket(my_latch, socket, waits, 0, WAIT_EVENT_PEER_CONNECT) & waits) != 0
			   ? RUSD_OK
			   : RUSD_AGAIN;
}

static bool
try_address(PeerTrial *trial, const ConfigUrl *url, const struct addrinfo *address, char *error)
{
	const TrialWait waiter = {.wait = {.deadline = outbound_now() + (int64_t) TLS_HANDSHAKE_NS,
									   .poll_socket = poll_trial_socket},
							  .trial = trial};
	const OutboundWait *wait = &waiter.wait;
	PeerWire next = {0};
	Stream *stream = &next.stream;
	Status status = outbound_connect(stream, address, peer_bind_own_address, wait);

	next.socket = stream->socket;
	if (status == RUSD_OK && config_url_has_tls(url))
		status = peer_handshake(&next, url, wait);
	if (status == RUSD_OK && net_link_connect(url->host, stream->has_tls, 0, &next.link) != RUSD_OK)
		status = outbound_fail(stream, RUSD_NO_MEMORY, "out of memory");
	/* In TLS 1.3, only data from the server shows that it has accepted the client's certificate. */
	while (status == RUSD_OK && !net_link_is_established(next.link))
		status = outbound_now() < wait->deadline
					 ? outbound_exchange(stream, next.link, wait)
					 : outbound_fail(stream, RUSD_TIMEOUT, OUTBOUND_TIMED_OUT);
	if (status == RUSD_OK && stream->has_tls && next.credentials != trial->wire->credentials)
	{
		peer_wire_set_up(next.socket);
		status = trial->move_link(trial->arg, &next, url, wait);
		if (status == RUSD_OK)
		{
			session_publish_serials(&trial->wire->stream);
			log_info("moved a peer link to a connection with the current certificates",
					 LOG_ID("remote-peer-id", trial->route->to),
					 LOG_TEXT("link", trial->route->link));
			return true;
		}
	}
	trial->found_revoked |= stream->is_revoked;
	memcpy(error, stream->error, STREAM_ERROR_SIZE);
	peer_wire_close(&next);
	return status == RUSD_OK;
}

/* A failure sets `error`, which has STREAM_ERROR_SIZE bytes. */
static bool
try_url(PeerTrial *trial, const ConfigUrl *url, char *error)
{
	struct addrinfo *found = resolve_known(url->host, url->port);
	/* The open link vouches for its own URL if that involves neither DNS nor TLS. */
	bool works = found != NULL && !config_url_has_tls(url) &&
				 strcmp(url->text, trial->route->url->text) == 0;

	if (found == NULL)
	{
		resolve_wait_in(yield_to_link, trial);
		found = config_url_resolve(url, error);
		resolve_wait_in(NULL, NULL);
	}
	for (const struct addrinfo *at = found; at != NULL && !works && !trial->is_cancelled;
		 at = at->ai_next)
		works = try_address(trial, url, at, error);
	resolve_free(found);
	return works;
}

/* Tries the URLs in the member list, and the link's own URL unless it came from that list. */
static void
run_trial(PeerTrial *trial)
{
	const PeerRoute *route = trial->route;
	const ConfigUrl *url = route->url;
	bool was_listed = url < route->places.urls + route->places.stored_count;
	bool works = false;
	char error[STREAM_ERROR_SIZE] = "";

	trial->is_cancelled = trial->found_revoked = false;
	if (!was_listed || trial->places.stored_count == 0)
		works = try_url(trial, url, error);
	for (uint32_t i = 0; i < trial->places.stored_count && !works && !trial->is_cancelled; i++)
	{
		url = &trial->places.urls[i];
		works = try_url(trial, url, error);
	}
	if (works)
	{
		trial->failures = 0;
		trial->due_ns = clock_os.monotonic_ns(&clock_os) + INTERVAL_NS;
		if (condition_clear(my_area, CONDITION_PEER_CANNOT_RECONNECT))
			log_info("new connections to a peer work again", LOG_ID("remote-peer-id", route->to));
	}
	else if (!trial->is_cancelled && trial->found_revoked)
	{
		log_warn("closing a peer link: the peer now presents a revoked certificate",
				 LOG_ID("remote-peer-id", route->to), LOG_TEXT("link", route->link));
		trial->wire->is_lost = true;
	}
	else if (!trial->is_cancelled && ++trial->failures >= FAILURES_MIN &&
			 condition_raise(my_area, CONDITION_PEER_CANNOT_RECONNECT, route->to))
		log_error("could not open a test connection to a peer: keeping the open link, which a "
				  "restart would lose",
				  LOG_ID("remote-peer-id", route->to), LOG_TEXT("url", url->text),
				  LOG_TEXT("error", error));
}

/*
 * Returns a value whose change suggests a renewal.  For a control link, that is the credentials of the
 * entries link.  For others, it is the start of the newest link from the peer, which moves its own
 * links first.
 */
static uint64_t
renewal_hint(const PeerTrial *trial)
{
	uint64_t hint = 0;

	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < shm_first_backend(&my_shm->layout); slot++)
	{
		const SlotHead *head = &my_shm->heads[slot];
		const BackendArea *area = my_shm->areas[slot];

		if (atomic_load(&head->state) != SLOT_LIVE)
			continue;
		if (trial->is_control && atomic_load(&head->link) == LINK_ENTRIES &&
			atomic_load(&head->member_id) == trial->route->to)
			return atomic_load(&area->link_credentials);
		if (!trial->is_control && trial->wire->stream.has_tls &&
			atomic_load(&area->link_member) == trial->route->to)
		{
			uint64_t started_ns = atomic_load(&head->started_ns);

			hint = Max(hint, started_ns);
		}
	}
	return hint;
}

void
peer_trial_reset(PeerTrial *trial)
{
	uint64_t now_ns = clock_os.monotonic_ns(&clock_os);

	trial->failures = 0;
	trial->hint = renewal_hint(trial);
	trial->tls_version = tls_contexts_version(TLS_TO_PEERS);
	trial->tick_ns = now_ns + PEER_TRIAL_TICK_MS * NS_PER_MS;
	trial->due_ns = now_ns + INTERVAL_NS;
}

void
peer_trial_run_if_due(PeerTrial *trial, uint64_t now_ns)
{
	uint64_t configuration, hint;

	/* A member that uses a reverse connection is known to be unable to connect. */
	if (likely(now_ns < trial->tick_ns) || trial->route->borrows)
		return;
	hint = renewal_hint(trial);
	if (hint != trial->hint)
		trial->due_ns = 0;
	trial->hint = hint;
	/* Heartbeats wait for TLS files only after the entries link has read them and moved. */
	if (trial->is_control && trial->failures == 0 &&
		(hint == 0 || hint == trial->wire->credentials || now_ns < trial->due_ns))
	{
		trial->tick_ns = now_ns + PEER_WIRE_SLEEP_MS * NS_PER_MS;
		return;
	}
	(void) tls_contexts_look();
	configuration = atomic_load(&my_shm->configuration->change_count);
	if (configuration != trial->configuration ||
		tls_contexts_version(TLS_TO_PEERS) != trial->tls_version)
		trial->due_ns = 0;
	/* A healthy link avoids the store, whose pages may have to come from a stalled disk. */
	if (configuration != trial->configuration || trial->failures > 0)
		peer_places_find(&trial->places, trial->route->access, trial->route->to);
	trial->configuration = configuration;
	trial->tls_version = tls_contexts_version(TLS_TO_PEERS);
	if (now_ns >= trial->due_ns)
		run_trial(trial);
	trial->tick_ns = clock_os.monotonic_ns(&clock_os) + PEER_TRIAL_TICK_MS * NS_PER_MS;
}
