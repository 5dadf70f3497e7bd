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
#include <sys/socket.h>
#include <unistd.h>

#include "base/ipc/area.h"
#include "base/ipc/latch.h"
#include "base/ipc/slot.h"
#include "base/port/resolve.h"
#include "base/utils/config.h"
#include "network/tls/contexts.h"
#include "peer_int.h"

#define ADDRESS_LEAST_MS 1000
#define IDENTITY_POLL_MS 5
/*
 * A connection is replaced some time before a certificate expires.  The less time is left, the
 * sooner the next connection is replaced.  If less time than this is left, the connection is not
 * replaced any more.
 */
#define RENEW_LEAST_S 2

typedef struct Connecting
{
	uint64_t to; /* the member */
	int timeout_ms;
	const char *error; /* why it was given up, or NULL */
} Connecting;

/*
 * Waits until the socket is connected, or has failed.  Returns false if that takes longer than
 * timeout_ms.  Also returns false if the member now lends a connection, because it does that only if
 * it cannot be reached.
 */
static bool
dial_wait_connected(void *arg, int socket)
{
	Connecting *connecting = arg;
	uint32_t loans = peer_loans_of(my_shm, connecting->to, NULL);
	uint64_t end = clock_os.monotonic_ns(&clock_os) + (uint64_t) connecting->timeout_ms * NS_PER_MS;

	for (;;)
	{
		uint64_t now = clock_os.monotonic_ns(&clock_os);
		int happened;

		if (now >= end || stop_requested)
		{
			connecting->error = "request timed out";
			return false;
		}
		latch_reset(my_latch);
		happened = latch_wait_socket(my_latch, socket, WAIT_WRITABLE,
									 (int) ((end - now) / NS_PER_MS) + 1, WAIT_EVENT_PEER_CONNECT);
		if (happened & WAIT_WRITABLE)
			return true;
		if (peer_loans_of(my_shm, connecting->to, NULL) > loans)
		{
			connecting->error = "no response, but the peer offers a reverse connection";
			return false;
		}
	}
}

/*
 * For the feature gate SetMemberLocalAddr: connects from the advertised address of this member,
 * because firewalls and certificates of other members may accept only this address.  Loopback
 * addresses do not count.
 */
static bool
bind_own_address(int file, int family)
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

static int
peer_dial_connect_address(const PeerRoute *route, int timeout_ms, const char **error)
{
	Connecting connecting = {.to = route->to, .timeout_ms = timeout_ms};
	int family = route->address->ai_family;
	int file = socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	if (file >= 0 && bind_own_address(file, family) &&
		resolve_connect(file, route->address, dial_wait_connected, &connecting))
		return file;
	*error = connecting.error != NULL ? connecting.error : strerror(errno);
	if (file >= 0)
		close(file);
	return -1;
}

/*
 * A connection is replaced after 80 to 90 percent of the time until a certificate of either side
 * expires.  The percentage is random, so that not all links of a node reconnect at the same moment.
 */
static uint64_t
time_to_renew(const Stream *stream)
{
	int64_t ends =
		Min(tls_context_expires(tls_contexts_get(TLS_TO_PEERS)), stream_remote_expires(stream));
	int64_t now = (int64_t) (clock_os.wall_ns(&clock_os) / (1000 * NS_PER_MS));
	uint64_t left_ms;

	if (ends == INT64_MAX || ends - now < RENEW_LEAST_S)
		return UINT64_MAX;
	left_ms = (uint64_t) (ends - now) * 1000;
	return clock_os.monotonic_ns(&clock_os) +
		   (left_ms * 7 / 10 + peer_jitter((uint32_t) Min(left_ms / 5, UINT32_MAX))) * NS_PER_MS;
}

/* Makes the TLS handshake, if the URL asks for TLS. */
static Status
secure(Stream *stream, int socket, const ConfigUrl *url, const char **error)
{
	uint64_t end = clock_os.monotonic_ns(&clock_os) + TLS_HANDSHAKE_NS;
	Status status;

	stream_plain(stream, socket);
	if (!config_url_has_tls(url))
		return RUSD_OK;
	/* The certificate files may have changed since the last connection. */
	(void) tls_contexts_look();
	*error = "this member has no certificates for peer connections";
	if (tls_contexts_get(TLS_TO_PEERS) == NULL)
		return RUSD_INVALID;
	status =
		tls_connect(stream, tls_contexts_get(TLS_TO_PEERS), socket, config_url_host(url), "h2");
	while (status == RUSD_OK && (status = stream_handshake(stream)) == RUSD_AGAIN)
	{
		uint64_t now = clock_os.monotonic_ns(&clock_os);

		if (now >= end || stop_requested)
			break;
		latch_reset(my_latch);
		(void) latch_wait_socket(my_latch, socket, stream->read_waits,
								 (int) ((end - now) / NS_PER_MS) + 1, WAIT_EVENT_HANDSHAKE);
		status = RUSD_OK;
	}
	*error = stream->error[0] != '\0' ? stream->error : "handshake timed out";
	return status;
}

static Status
connect_by(const PeerRoute *route, PeerWire *wire, const char **error)
{
	int64_t ms = config.raft_write_timeout / (int64_t) NS_PER_MS / route->places.count;

	/* If it lends a connection, the member knows that it is hard to reach, and has another way. */
	if (route->places.has_loan || ms < ADDRESS_LEAST_MS)
		ms = ADDRESS_LEAST_MS;
	wire->socket = peer_dial_connect_address(route, (int) Min(ms, INT_MAX), error);
	if (wire->socket < 0)
		return RUSD_IO;
	if (peer_route_has_loan(route) && !peer_is_own_user(wire->socket))
	{
		*error = "reverse connection socket belongs to another user";
		return RUSD_IO;
	}
	peer_wire_set_up(wire->socket);
	return secure(&wire->stream, wire->socket, route->url, error);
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
			wire->renew_ns = !wire->stream.has_tls ? UINT64_MAX : time_to_renew(&wire->stream);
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
peer_history_differs(const PeerWire *wire, int grpc_code, const char *text)
{
	/* The peer may have read the hello late, when the untagged term in it was out of date. */
	return grpc_code == PEER_CODE_HISTORY && strcmp(text, peer_standing_text(grpc_code)) == 0 &&
		   term_is_tagged(wire->sent.log_term) == term_is_tagged(identity_log_term(my_shm));
}

Status
peer_connect(PeerRoute *route, const char *path, const TransferBase *base,
			 const NetLinkHandlers *handlers, uint32_t message_max, PeerWire *wire)
{
	static PeerHelloText hello;
	static char urls[LINK_URLS_BYTES];
	char authority[CONFIG_URL_SIZE];
	Status status;

	while ((status = peer_reach(route, wire)) == RUSD_OK)
	{
		if (!wait_for_identity(&wire->sent))
			return RUSD_STOPPED;
		peer_places_own(route->access, urls);
		peer_hello_make(&hello, route->to, urls, base, route->repair_index, &wire->sent);
		if (net_link_dial(config_url_authority(route->url, authority), path, hello.fields,
						  lengthof(hello.fields), handlers, message_max, &wire->link) == RUSD_OK)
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
