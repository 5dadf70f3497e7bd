/*
 * dial.c
 *	  Connects to another member.  Processes peer and transfer.
 *
 * src/backend/replication/peer/dial.c
 */
#include "rusd.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/random.h>

#include "api/session/session.h"
#include "base/ipc/area.h"
#include "base/ipc/latch.h"
#include "base/ipc/slot.h"
#include "base/utils/config.h"
#include "network/outbound/outbound.h"
#include "network/tls/contexts.h"
#include "peer_int.h"

#define ADDRESS_LEAST_MS 1000
#define IDENTITY_POLL_MS 5

typedef struct DialWait
{
	OutboundWait wait; /* must be first */
	WaitEvent event;
	uint64_t to;    /* the member */
	uint32_t loans; /* how many connections it lent when dialing began */
} DialWait;

/* Gives up connecting if the member lends a connection, which it does only if it is unreachable. */
static Status
poll_with_latch(const OutboundWait *wait, int socket, int waits, int64_t timeout_ns)
{
	const DialWait *dial = (const DialWait *) wait;
	int timeout_ms = (int) Min(((uint64_t) timeout_ns + NS_PER_MS - 1) / NS_PER_MS, INT_MAX);

	latch_reset(my_latch);
	if (latch_wait_socket(my_latch, socket, waits, timeout_ms, dial->event) & waits)
		return RUSD_OK;
	if (dial->event == WAIT_EVENT_PEER_CONNECT &&
		peer_loans_of(my_shm, dial->to, NULL) > dial->loans)
		return RUSD_STOPPED;
	return RUSD_AGAIN;
}

/*
 * For the feature gate SetMemberLocalAddr: connects from the advertised address of this member,
 * because firewalls and certificates of other members may accept only this address.  Loopback
 * addresses do not count.
 */
bool
peer_bind_own_address(int file, int family)
{
	ConfigUrl urls[CONFIG_URLS_MAX];
	int count = config_gate("SetMemberLocalAddr")
					? config_urls(config.initial_advertise_peer_urls, urls, CONFIG_URLS_MAX)
					: 0;

	for (int i = 0; i < count; i++)
	{
		struct sockaddr_in v4 = {.sin_family = AF_INET};
		struct sockaddr_in6 v6 = {.sin6_family = AF_INET6};

		if (inet_pton(AF_INET, urls[i].host, &v4.sin_addr) == 1)
		{
			if (v4.sin_addr.s_addr != INADDR_ANY && ntohl(v4.sin_addr.s_addr) >> 24 != 127)
				return family != AF_INET || bind(file, (struct sockaddr *) &v4, sizeof(v4)) == 0;
		}
		else if (inet_pton(AF_INET6, urls[i].host, &v6.sin6_addr) == 1 &&
				 !IN6_IS_ADDR_UNSPECIFIED(&v6.sin6_addr) && !IN6_IS_ADDR_LOOPBACK(&v6.sin6_addr))
			return family != AF_INET6 || bind(file, (struct sockaddr *) &v6, sizeof(v6)) == 0;
	}
	return true;
}

Status
peer_handshake(PeerWire *wire, const ConfigUrl *url, const OutboundWait *wait)
{
	TlsContext *context = tls_contexts_get(TLS_TO_PEERS);
	uint64_t own = tls_context_fingerprint(context); /* a wait may replace the context */
	Status status = outbound_handshake(&wire->stream, context, config_url_host(url), "h2", wait);

	/* The factor tells the two ends apart. */
	if (status == RUSD_OK)
		wire->credentials = (2 * own + stream_server_fingerprint(&wire->stream)) | 1;
	return status;
}

static Status
connect_by(const PeerRoute *route, PeerWire *wire, const char **error)
{
	int64_t ms = config.raft_write_timeout / (int64_t) NS_PER_MS / route->places.count;
	DialWait dial = {.wait = {.stop = &stop_requested, .poll_socket = poll_with_latch},
					 .event = WAIT_EVENT_PEER_CONNECT,
					 .to = route->to,
					 .loans = peer_loans_of(my_shm, route->to, NULL)};
	Status status;

	/* If it lends a connection, the member knows that it is hard to reach, and has another way. */
	if (route->places.has_loan || ms < ADDRESS_LEAST_MS)
		ms = ADDRESS_LEAST_MS;
	dial.wait.deadline = outbound_now() + Min(ms, INT_MAX) * (int64_t) NS_PER_MS;
	status = outbound_connect(&wire->stream, route->address, peer_bind_own_address, &dial.wait);
	wire->socket = wire->stream.socket;
	*error = status == RUSD_STOPPED   ? "no response, but the peer offers a reverse connection"
			 : status == RUSD_TIMEOUT ? OUTBOUND_TIMED_OUT
									  : wire->stream.error;
	if (status != RUSD_OK)
		return status;
	if (peer_route_has_loan(route) && !peer_is_own_user(wire->socket))
		return outbound_fail(&wire->stream, RUSD_IO,
							 "reverse connection socket belongs to another user");
	peer_wire_set_up(wire->socket);
	if (!config_url_has_tls(route->url))
		return RUSD_OK;
	/* The certificate files may have changed since the last connection. */
	(void) tls_contexts_look();
	if (tls_contexts_get(TLS_TO_PEERS) == NULL)
		return outbound_fail(&wire->stream, RUSD_INVALID,
							 "this member has no certificates for peer connections");
	dial.event = WAIT_EVENT_HANDSHAKE;
	dial.wait.deadline = outbound_now() + (int64_t) TLS_HANDSHAKE_NS;
	status = peer_handshake(wire, route->url, &dial.wait);
	if (status == RUSD_TIMEOUT)
		*error = "handshake timed out";
	return status;
}

Status
peer_reach(PeerRoute *route, PeerWire *wire)
{
	while (peer_route_next(route) != NULL)
	{
		const char *error;
		Status status = connect_by(route, wire, &error);

		/* The peer is up, but one side has rejected the TLS handshake. */
		if (status == RUSD_INVALID)
			condition_report(route->access->area, CONDITION_PEER_REFUSED, route->to,
							 clock_os.monotonic_ns(&clock_os));
		if (status == RUSD_OK)
		{
			session_publish_serials(&wire->stream);
			return RUSD_OK;
		}
		if (!stop_requested)
			peer_route_fails(route, error, false);
		peer_wire_close(wire);
	}
	return route->places.count == 0 ? RUSD_NOT_FOUND : RUSD_IO;
}

/* Returns false if the process has to stop before the identity is known. */
static bool
wait_for_identity(HistoryIdentity *identity)
{
	while (!identity_read(my_shm, identity))
	{
		latch_reset(my_latch);
		if (stop_requested)
			return false;
		(void) latch_wait(my_latch, IDENTITY_POLL_MS, WAIT_EVENT_PEER_PAUSE);
	}
	return true;
}

bool
peer_history_differs(const PeerWire *wire, GrpcCode grpc_code, const char *text)
{
	/* The peer may have read the hello late, when the untagged term in it was out of date. */
	return grpc_code == PEER_CODE_HISTORY && strcmp(text, peer_standing_text(grpc_code)) == 0 &&
		   term_is_tagged(wire->sent.log_term) == term_is_tagged(identity_log_term(my_shm));
}

/* The result is valid until the next call. */
static const PeerHelloText *
make_hello(const PeerRoute *route, const TransferBase *base, PeerWire *wire)
{
	static PeerHelloText hello;
	static char urls[LINK_URLS_BYTES];

	peer_places_own(route->access, urls);
	wire->check = peer_key_begin(my_shm, route->to);
	peer_hello_make(&hello, route->to, urls, base, route->repair_index, &wire->sent,
					wire->check.nonce);
	return &hello;
}

Status
peer_send_hello(const PeerRoute *route, const ConfigUrl *url, const char *path, PeerWire *wire)
{
	char authority[CONFIG_URL_SIZE];
	const PeerHelloText *hello;

	if (!identity_read(my_shm, &wire->sent))
		return outbound_fail(&wire->stream, RUSD_AGAIN, "this member's history is not known yet");
	hello = make_hello(route, &(TransferBase){0}, wire);
	if (net_link_dial_again(wire->link, config_url_authority(url, authority), path, hello->fields,
							lengthof(hello->fields)) != RUSD_OK)
		return outbound_fail(&wire->stream, RUSD_IO, "could not open an HTTP/2 stream");
	return RUSD_OK;
}

Status
peer_connect(PeerRoute *route, const char *path, const TransferBase *base,
			 const NetLinkHandlers *handlers, uint32_t message_max, PeerWire *wire)
{
	const PeerHelloText *hello;
	char authority[CONFIG_URL_SIZE];
	Status status;

	while ((status = peer_reach(route, wire)) == RUSD_OK)
	{
		if (!wait_for_identity(&wire->sent))
			return RUSD_STOPPED;
		hello = make_hello(route, base, wire);
		if (net_link_dial(config_url_authority(route->url, authority), path, hello->fields,
						  lengthof(hello->fields), handlers, message_max, &wire->link) == RUSD_OK)
			break;
		peer_route_fails(route, "no memory", false);
		peer_wire_close(wire);
	}
	return status;
}

void
peer_wake_links_to(Shm *shm, uint64_t member_id)
{
	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < shm_first_backend(&shm->layout); slot++)
	{
		if (atomic_load_explicit(&shm->heads[slot].state, memory_order_acquire) == SLOT_LIVE &&
			atomic_load_explicit(&shm->heads[slot].member_id, memory_order_relaxed) == member_id)
			latch_set(&shm->latches[slot]);
	}
}

uint32_t
peer_jitter(uint32_t ms)
{
	uint32_t random = 0;

	/* If no random number is available, return the full time. */
	if (getrandom(&random, sizeof(random), GRND_NONBLOCK) != sizeof(random))
		return ms;
	return ms / 2 + random % (ms / 2 + 1);
}
