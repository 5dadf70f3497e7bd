/*
 * wire.c
 *	  Moves bytes between a link and its socket.
 *
 * For processes peer and transfer.
 *
 * src/backend/replication/peer/wire.c
 */
#include "rusd.h"

#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/activity/metrics.h"
#include "base/ipc/area.h"
#include "base/ipc/latch.h"
#include "base/ipc/link.h"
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
#define PING_INTERVAL_NS (PEER_WIRE_SLEEP_MS * NS_PER_MS)
/* With exponential backoff, TCP retransmits a segment three times within 1 + 2 + 4 timeouts. */
#define GRACE_RTOS 7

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

static void
restart_timeout(PeerWire *wire, uint64_t now_ns)
{
	wire->heard_ns = now_ns;
	wire->silent_ns = 0;
}

/* Reads only once, so that a steady input and slow handlers cannot keep the caller from pinging. */
static void
receive_input(PeerWire *wire)
{
	uint8_t *buffer = *LARGE_STATIC(uint8_t[RECEIVE_BYTES]);
	uint64_t now_ns = clock_os.monotonic_ns(&clock_os), sent_ns;
	ssize_t got = stream_read(&wire->stream, buffer, RECEIVE_BYTES);

	if (got < 0)
	{
		wire->is_lost = wire->is_lost || (errno != EAGAIN && errno != EINTR);
		/* On a running link, a part of a TLS record is progress too. */
		if (wire->pinged_ns != 0 && !wire->is_lost)
		{
			restart_timeout(wire, now_ns);
			atomic_store_explicit(&my_area->link_partial_ns, now_ns, memory_order_relaxed);
		}
		return;
	}
	restart_timeout(wire, now_ns);
	count_peer(my_area, PEER_RECEIVED_BYTES, (uint64_t) got);
	if (got == 0 || net_link_receive(wire->link, buffer, (size_t) got) != RUSD_OK)
		wire->is_lost = true;
	if (wire->is_lost)
		return;
	if (net_link_has_partial(wire->link))
		atomic_store_explicit(&my_area->link_partial_ns, now_ns, memory_order_relaxed);
	/*
	 * Each ping carries the time when it was sent.  Another ping may have left before the answer is
	 * read, and the answer says nothing about that one.
	 */
	sent_ns = net_link_answered(wire->link);
	if (sent_ns > wire->answered_ns && sent_ns <= wire->pinged_ns)
	{
		wire->answered_ns = sent_ns;
		wire->round_trip_ns = now_ns - sent_ns;
		atomic_store_explicit(&my_area->link_answered_ns, sent_ns, memory_order_relaxed);
	}
}

void
peer_wire_wait(PeerWire *wire, bool is_blocked, int limit_ms, WaitEvent event)
{
	int reading = wire->stream.read_waits;
	int wanted = reading | (is_blocked ? wire->stream.write_waits : 0);
	int happened = 0;

	if (wire->is_paused)
		(void) latch_wait(my_latch, limit_ms, WAIT_EVENT_PEER_RING);
	else /* poll() does not report bytes that TLS has already decrypted */
		happened = latch_wait_socket(my_latch, wire->socket, wanted,
									 wire->stream.pending ? 0 : limit_ms, event);
	/* Reset the latch before the caller looks for work, so that no wake-up is lost. */
	latch_reset(my_latch);
	if (peer_wire_is_revoked(wire))
		wire->is_lost = true;
	else if (wire->is_paused)
		restart_timeout(wire, clock_os.monotonic_ns(&clock_os));
	else if ((happened & reading) != 0 || wire->stream.pending)
		receive_input(wire);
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

/*
 * A ping doubles as an acknowledgement.  It reaches a sender whose own pings are queued behind its
 * data, and it stops when that data stops arriving, as in an MTU black hole.
 */
void
peer_wire_ping(PeerWire *wire, uint64_t now_ns)
{
	if (wire->pinged_ns > wire->heard_ns || now_ns - wire->pinged_ns < PING_INTERVAL_NS)
		return;
	/* Pings take over from the kernel's timeout, which also expires on a closed receive window. */
	if (wire->pinged_ns == 0)
		socket_set(wire->socket, IPPROTO_TCP, TCP_USER_TIMEOUT, 0);
	net_link_ping(wire->link, now_ns);
	wire->pinged_ns = now_ns;
	/* Send the ping at once, because its round trip is measured. */
	(void) peer_wire_flush(wire);
}

/* All zero for a Unix socket. */
static struct tcp_info
read_tcp_info(const PeerWire *wire)
{
	struct tcp_info info = {0};

	(void) getsockopt(wire->socket, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof(info)});
	return info;
}

bool
peer_wire_is_acknowledged(const PeerWire *wire)
{
	return read_tcp_info(wire).tcpi_unacked == 0;
}

/* Returns how much of a silence the network's delay or the peer's disk can explain. */
static uint64_t
grace_ns(const PeerWire *wire)
{
	struct tcp_info info = read_tcp_info(wire);
	/* RFC 6298.  Unlike tcpi_rto, this does not grow while nothing is delivered. */
	uint64_t rto_ns = (info.tcpi_rtt + 4 * (uint64_t) info.tcpi_rttvar) * 1000;
	uint64_t control_up_ns =
		wire->disk_bound_peer == 0 ? 0 : link_up_since(my_shm, wire->disk_bound_peer);

	/* A proxy acknowledges for a dead peer, so the control link must have outlived the silence. */
	if (info.tcpi_unacked == 0 && control_up_ns != 0 && control_up_ns <= wire->heard_ns)
		return PEER_GRACE_MAX_MS * NS_PER_MS;
	return Min(GRACE_RTOS * rto_ns, PEER_GRACE_MAX_MS * NS_PER_MS);
}

bool
peer_wire_has_timed_out(PeerWire *wire, uint64_t now_ns, uint64_t timeout_ns)
{
	const struct linger reset = {.l_onoff = 1};
	uint64_t since_ns = Min(Max(wire->checked_ns, wire->heard_ns), now_ns);
	int queued;

	/* A longer gap between two calls is a pause of this process, not of the peer. */
	wire->silent_ns += Min(now_ns - since_ns, PING_INTERVAL_NS + PING_INTERVAL_NS / 2);
	wire->checked_ns = now_ns;
	if (likely(wire->silent_ns <= timeout_ns) || wire->silent_ns - timeout_ns <= grace_ns(wire))
		return false;
	/* After an orderly close, the kernel's queue would compete with the next connection. */
	if (ioctl(wire->socket, SIOCOUTQ, &queued) == 0 && queued > 0)
		(void) setsockopt(wire->socket, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset));
	return true;
}

bool
peer_wire_is_silent(PeerWire *wire, uint64_t now_ns)
{
	peer_wire_ping(wire, now_ns);
	return peer_wire_has_timed_out(wire, now_ns,
								   PING_INTERVAL_NS + (uint64_t) config.raft_write_timeout);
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
