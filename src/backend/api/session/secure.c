/*
 * secure.c
 *	  From a client's socket to a stream: the TLS handshake.
 *
 * Processes of links make their handshakes here, too.
 *
 * src/backend/api/session/secure.c
 */
#include "rusd.h"

#include <sys/socket.h>
#include <unistd.h>

#include "base/activity/metrics.h"
#include "base/ipc/area.h"
#include "base/ipc/latch.h"
#include "base/ipc/process.h"
#include "base/ipc/revocation.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "network/tls/contexts.h"
#include "session_int.h"

#define TLS_HANDSHAKE_RECORD 22

static void
log_refused(const char *peer, Status status, const char *why)
{
	const char *message = my_listener == LISTENER_PEER ? "rejected connection on peer endpoint"
													   : "rejected connection on client endpoint";

	/* The client has sent nothing.  Programs that check whether a port is open do that. */
	if (status == RUSD_END)
	{
		log_debug(message, LOG_TEXT("remote-addr", peer), LOG_TEXT("error", why));
		return;
	}
	log_warn(message, LOG_TEXT("remote-addr", peer), LOG_TEXT("error", why));
}

void
session_log_revoked(const char *peer)
{
	log_warn("closing a connection: its certificate is revoked", LOG_TEXT("remote-addr", peer));
}

/* Logs a finished handshake. */
static HandshakeOutcome
report_handshake(const char *peer, Stream *stream, Status status)
{
	char text[128];

	if (status == RUSD_OK && strcmp(stream_protocol(stream), "h2") == 0 &&
		stream_forbids_h2(stream))
	{
		snprintf(stream->error, sizeof(stream->error), "HTTP/2 forbids %s",
				 stream_cipher(stream, text, sizeof(text)));
		status = RUSD_INVALID;
	}
	if (status != RUSD_OK)
	{
		log_refused(peer, status, stream->error[0] != '\0' ? stream->error : "handshake timed out");
		return status == RUSD_END ? HANDSHAKE_ABANDONED : HANDSHAKE_REFUSED;
	}
	log_debug("TLS", LOG_TEXT("remote-addr", peer),
			  LOG_TEXT("cipher", stream_cipher(stream, text, sizeof(text))),
			  LOG_TEXT("protocol", stream_protocol(stream)));
	return stream_is_resumed(stream) ? HANDSHAKE_RESUMED : HANDSHAKE_FULL;
}

/* Starts TLS, unless the port also accepts plaintext and the first byte is not that of TLS. */
static Status
start_tls(const Connection *connection, Stream *stream)
{
	if (connection->transport == TRANSPORT_EITHER)
	{
		uint8_t byte = 0;

		if (recv(connection->socket, &byte, 1, MSG_PEEK | MSG_DONTWAIT) < 0 &&
			(errno == EAGAIN || errno == EINTR))
			return RUSD_AGAIN;
		if (byte != TLS_HANDSHAKE_RECORD)
			return RUSD_OK;
	}
	return tls_accept(stream,
					  tls_contexts_get(my_listener == LISTENER_PEER ? TLS_PEERS : TLS_CLIENTS),
					  connection->socket, connection->peer, connection->listen_number);
}

HandshakeOutcome
handshake_advance(const Connection *connection, Stream *stream, uint64_t deadline_ns)
{
	Status status = stream->has_tls ? RUSD_OK : start_tls(connection, stream);

	if (status == RUSD_OK)
		status = stream_handshake(stream);
	if (status == RUSD_AGAIN && clock_os.monotonic_ns(&clock_os) < deadline_ns)
		return HANDSHAKE_WAITS;
	if (stream->has_tls)
		return report_handshake(connection->peer, stream, status);
	return status == RUSD_OK ? HANDSHAKE_PLAIN : HANDSHAKE_ABANDONED;
}

/* The backend waits for the relay's handshake, so that counters and --max-handshakes include it. */
static HandshakeOutcome
handshake_of_relay(int socket, uint64_t deadline_ns)
{
	uint8_t outcome = HANDSHAKE_ABANDONED;

	if (recv(socket, &outcome, 1, MSG_DONTWAIT) < 0 && (errno == EAGAIN || errno == EINTR))
		return clock_os.monotonic_ns(&clock_os) < deadline_ns ? HANDSHAKE_WAITS : HANDSHAKE_REFUSED;
	return outcome > HANDSHAKE_WAITS && outcome <= HANDSHAKE_RESUMED ? outcome
																	 : HANDSHAKE_ABANDONED;
}

void
session_publish_serials(const Stream *stream)
{
	uint8_t serials[SERIALS_BYTES];

	if (!config_has_crl())
		return;
	stream_peer_serials(stream, serials, sizeof(serials));
	revocation_publish(my_area, serials);
}

Status
session_handshake(const Connection *connection, Stream *stream, uint64_t deadline_ns)
{
	HandshakeOutcome outcome = HANDSHAKE_PLAIN;

	if (connection->transport != TRANSPORT_PLAIN)
		outcome = connection->listener == LISTENER_METRICS
					  ? handshake_of_relay(connection->socket, deadline_ns)
					  : handshake_advance(connection, stream, deadline_ns);
	if (outcome == HANDSHAKE_WAITS)
		return RUSD_AGAIN;
	count(my_area, COUNTER_TLS_REFUSED, outcome == HANDSHAKE_REFUSED);
	count(my_area, COUNTER_TLS_HANDSHAKES, outcome == HANDSHAKE_FULL);
	count(my_area, COUNTER_TLS_RESUMED, outcome == HANDSHAKE_RESUMED);
	if (!handshake_has_succeeded(outcome))
		return RUSD_INVALID;
	session_publish_serials(stream);
	atomic_store_explicit(&my_area->established, my_generation, memory_order_relaxed);
	return RUSD_OK;
}

bool
session_secure(const Connection *connection, Stream *stream)
{
	uint64_t deadline_ns = clock_os.monotonic_ns(&clock_os) + TLS_HANDSHAKE_NS;
	Status status;

	stream_plain(stream, connection->socket);
	while ((status = session_handshake(connection, stream, deadline_ns)) == RUSD_AGAIN &&
		   !stop_requested)
	{
		(void) latch_wait_socket(my_latch, stream->socket, stream->read_waits,
								 session_sleep_ms(deadline_ns, clock_os.monotonic_ns(&clock_os)),
								 WAIT_EVENT_HANDSHAKE);
		latch_reset(my_latch);
	}
	tls_contexts_keep(TLS_NO_SIDE);
	return status == RUSD_OK;
}
