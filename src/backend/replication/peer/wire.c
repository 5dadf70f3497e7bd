/*
 * wire.c
 *	  Moves bytes between a link and its socket.
 *
 * For processes peer and transfer.
 *
 * src/backend/replication/peer/wire.c
 */
#include "rusd.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/activity/metrics.h"
#include "base/ipc/area.h"
#include "base/ipc/latch.h"
#include "base/ipc/process.h"
#include "base/port/largestatic.h"
#include "base/utils/config.h"
#include "base/utils/socket.h"
#include "peer_int.h"

/*
 * A connection that is lent, and that nobody uses yet, carries no pings.  So the kernel finds out
 * whether the other side is still there.
 */
#define KEEPALIVE_S 5
#define RECEIVE_BYTES (256 * 1024)
/* After this many writes the caller looks at its ring and its latch again. */
#define WRITES_A_TURN 16

void
peer_wire_set_up(int socket)
{
	int64_t lost_ms = config.raft_write_timeout / (int64_t) NS_PER_MS;

	socket_set_up(socket);
	if (lost_ms > 0 && lost_ms <= INT_MAX)
		socket_set(socket, IPPROTO_TCP, TCP_USER_TIMEOUT, (int) lost_ms);
	socket_set(socket, SOL_SOCKET, SO_KEEPALIVE, 1);
	socket_set(socket, IPPROTO_TCP, TCP_KEEPIDLE, KEEPALIVE_S);
	socket_set(socket, IPPROTO_TCP, TCP_KEEPINTVL, KEEPALIVE_S);
}

void
peer_wire_wait(PeerWire *wire, bool is_blocked, int limit_ms, WaitEvent event)
{
	uint8_t *buffer = *LARGE_STATIC(uint8_t[RECEIVE_BYTES]);
	int reading = wire->stream.read_waits;
	int wanted = reading | (is_blocked ? wire->stream.write_waits : 0);
	int happened = latch_wait_socket(my_latch, wire->socket, wanted,
									 wire->stream.pending ? 0 : limit_ms, event);
	uint64_t now_ns;

	/* Reset the latch before the caller looks for work, so that no wake-up is lost. */
	latch_reset(my_latch);
	if ((happened & reading) == 0 && !wire->stream.pending)
		return;
	now_ns = clock_os.monotonic_ns(&clock_os);
	do
	{
		ssize_t got = stream_read(&wire->stream, buffer, RECEIVE_BYTES);
		uint64_t sent_ns;

		if (got < 0)
		{
			wire->is_lost = wire->is_lost || (errno != EAGAIN && errno != EINTR);
			return;
		}
		wire->heard_ns = now_ns;
		count_peer(my_area, PEER_RECEIVED_BYTES, (uint64_t) got);
		if (got == 0 || net_link_receive(wire->link, buffer, (size_t) got) != RUSD_OK)
			wire->is_lost = true;
		if (wire->is_lost)
			return;
		/*
		 * Each ping carries the time when it was sent.  Another ping may have left before the
		 * answer is read, and the answer says nothing about that one.
		 */
		sent_ns = net_link_answered(wire->link);
		if (sent_ns > wire->answered_ns && sent_ns <= wire->pinged_ns)
		{
			wire->answered_ns = sent_ns;
			wire->round_trip_ns = now_ns - sent_ns;
			atomic_store_explicit(&my_area->link_answered_ns, sent_ns, memory_order_relaxed);
		}
		/* poll() does not report bytes that TLS has already decrypted. */
	} while (wire->stream.pending);
}

bool
peer_wire_flush(PeerWire *wire)
{
	for (int i = 0; i < WRITES_A_TURN; i++)
	{
		Bytes output;
		ssize_t sent;

		if (net_link_output(wire->link, &output) != RUSD_OK)
		{
			wire->is_lost = true;
			return false;
		}
		if (output.length == 0)
			return false;
		sent = stream_write(&wire->stream, output.data, output.length);
		if (sent < 0)
		{
			wire->is_lost = wire->is_lost || (errno != EAGAIN && errno != EINTR);
			return !wire->is_lost;
		}
		net_link_written(wire->link, (size_t) sent);
		count_peer(my_area, PEER_SENT_BYTES, (uint64_t) sent);
		if ((size_t) sent < output.length)
			return true;
	}
	return true;
}

bool
peer_wire_is_silent(PeerWire *wire, uint64_t now_ns)
{
	if (wire->pinged_ns > wire->heard_ns)
		return now_ns - wire->pinged_ns > (uint64_t) Max(config.raft_write_timeout, 1);
	if (now_ns - wire->pinged_ns < PEER_WIRE_SLEEP_MS * NS_PER_MS)
		return false;
	net_link_ping(wire->link, now_ns);
	wire->pinged_ns = now_ns;
	/* Send the ping at once, because its round trip is measured. */
	(void) peer_wire_flush(wire);
	return false;
}

void
peer_wire_close(PeerWire *wire)
{
	if (wire->link != NULL)
		net_link_destroy(wire->link);
	stream_close(&wire->stream);
	if (wire->socket >= 0)
		close(wire->socket);
	*wire = (PeerWire){.socket = -1};
}
