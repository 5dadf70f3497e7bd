/*
 * borrow.c
 *	  Relays a reverse connection, which a peer opens ("lends") because this member cannot connect
 *	  to it.
 *
 * The process that accepted the connection listens on a Unix socket, and publishes that in shared
 * memory.  A local process that needs the peer connects there instead, and this one only relays
 * bytes.  So links, snapshot transfers and any other protocol are unaware of the relay, and only
 * this process handles the TLS.
 *
 * src/backend/replication/peer/borrow.c
 */
#include "rusd.h"

#include <netinet/tcp.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/ipc/latch.h"
#include "base/ipc/root.h"
#include "base/port/largestatic.h"
#include "base/utils/log.h"
#include "base/utils/socket.h"
#include "peer_int.h"
#include "storage/wal/recovery.h"

/* The timeout for receiving the PeerLoan. */
#define LOAN_TIMEOUT_NS (UINT64_C(10000) * NS_PER_MS)
#define RELAY_BYTES (64 * 1024)
#define SLEEP_MS 1000

/* One direction of the relay. */
typedef struct Relay
{
	Stream *from;
	Stream *to; /* NULL until a local process connects */
	size_t begin;
	size_t end;
	bool has_ended;
	uint8_t bytes[RELAY_BYTES];
} Relay;

/* Returns the ID of the lending peer, or 0 on failure or if the loan is rejected. */
static uint64_t
read_lender(PeerWire *wire, const char *address)
{
	const NodeRecovered *own = my_shm->recovered;
	uint64_t end = clock_os.monotonic_ns(&clock_os) + LOAN_TIMEOUT_NS;
	PeerLoan loan = {};
	PeerKeyCheck check;
	size_t length = 0;

	while (length < peer_loan_length(&loan))
	{
		ssize_t got = stream_read(&wire->stream, (uint8_t *) &loan + length,
								  peer_loan_length(&loan) - length);

		if (got > 0)
			length += (size_t) got;
		else if (got == 0 || (errno != EAGAIN && errno != EINTR) || stop_requested ||
				 clock_os.monotonic_ns(&clock_os) >= end)
			return 0;
		else
		{
			latch_reset(my_latch);
			(void) latch_wait_socket(my_latch, wire->socket, wire->stream.read_waits, SLEEP_MS,
									 WAIT_EVENT_PEER_RECEIVE);
		}
	}
	check = peer_key_respond(my_shm, loan.from, 0);
	if (loan.cluster_id != own->cluster_id || loan.to != own->member_id)
		log_warn("rejected a reverse connection intended for another member",
				 LOG_TEXT("remote-addr", address), LOG_ID("remote-peer-id", loan.from),
				 LOG_ID("remote-peer-cluster-id", loan.cluster_id));
	/* A stranger that lends could relay the link to the real member, and so read it. */
	else if (!peer_key_admits(&check, PROOF_LOAN, (Bytes){},
							  (Bytes){(const uint8_t *) loan.proof, sizeof(loan.proof)}))
		log_warn("rejected a reverse connection without a proof of the peer key",
				 LOG_TEXT("remote-addr", address), LOG_ID("remote-peer-id", loan.from));
	else
		return loan.from;
	return 0;
}

/* Reads once and writes once.  Returns false if neither made progress. */
static bool
relay_step(Relay *relay)
{
	bool progressed = false;

	Assert(relay->from != NULL);
	Assert(relay->begin <= relay->end && relay->end <= RELAY_BYTES);
	if (relay->begin == relay->end)
		relay->begin = relay->end = 0;
	if (!relay->has_ended && relay->end < RELAY_BYTES)
	{
		ssize_t got = stream_read(relay->from, relay->bytes + relay->end, RELAY_BYTES - relay->end);

		progressed = got > 0;
		relay->end += progressed ? (size_t) got : 0;
		relay->has_ended = got == 0 || (got < 0 && errno != EAGAIN && errno != EINTR);
	}
	if (relay->to != NULL && relay->begin < relay->end)
	{
		ssize_t sent =
			stream_write(relay->to, relay->bytes + relay->begin, relay->end - relay->begin);

		progressed = progressed || sent > 0;
		relay->begin += sent > 0 ? (size_t) sent : 0;
		/* The destination is gone: discard the rest. */
		if (sent < 0 && errno != EAGAIN && errno != EINTR)
		{
			relay->has_ended = true;
			relay->begin = relay->end;
		}
	}
	return progressed;
}

/* Has the source ended, with nothing deliverable left in the buffer? */
static bool
relay_is_done(const Relay *relay)
{
	return relay->has_ended && (relay->to == NULL || relay->begin == relay->end);
}

/*
 * Returns the events on which `reads` can read from the stream or `writes` can write to it.  A
 * socket with nothing to do is not polled, even if it is closed.
 */
static int
wait_events(const Stream *stream, const Relay *reads, const Relay *writes)
{
	return (!reads->has_ended && reads->end < RELAY_BYTES ? stream->read_waits : 0) |
		   (writes->begin < writes->end ? stream->write_waits : 0);
}

int
peer_borrow_listen(uint64_t *name)
{
	struct addrinfo *local_address;
	int listener = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	Check(getrandom(name, sizeof(*name), 0) == sizeof(*name));
	*name |= 1; /* 0 would mean that there is no loan */
	local_address = peer_loan_address(*name);
	if (local_address == NULL || listener < 0 ||
		bind(listener, local_address->ai_addr, local_address->ai_addrlen) != 0 ||
		listen(listener, 1) != 0)
	{
		int error = errno;

		close(listener);
		listener = -error;
	}
	resolve_free(local_address);
	return listener;
}

void
peer_borrow(PeerWire *wire, const char *address, int listener, uint64_t name)
{
	Relay *in = LARGE_STATIC(Relay);
	Relay *out = LARGE_STATIC(Relay);
	Stream local;
	uint64_t lender = read_lender(wire, address);

	if (lender == 0 || !peer_loans_are_allowed())
		return;
	if (listener < 0)
	{
		log_warn("could not use a reverse connection from a peer", LOG_ERRNO(-listener));
		return;
	}
	process_title("peer borrows from %" PRIx64, lender);
	snprintf(my_area->what, sizeof(my_area->what), "borrowed from %" PRIx64, lender);
	/* Until a local process connects, wait on the listening socket instead. */
	stream_plain(&local, listener);
	in->from = &wire->stream;
	atomic_store_explicit(&my_area->link_lender, lender, memory_order_relaxed);
	atomic_store_explicit(&my_area->link_loan, name, memory_order_release);
	peer_wake_links_to(my_shm, lender);
	while (!stop_requested && !relay_is_done(in) && !relay_is_done(out) &&
		   !peer_wire_is_revoked(wire))
	{
		bool progressed;
		int file;

		latch_reset(my_latch);
		file = in->to == NULL ? accept4(listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC) : -1;
		if (file >= 0 && !peer_is_own_user(file))
			close(file);
		else if (file >= 0)
		{
			stream_plain(&local, file);
			/* The two ends now detect failures.  This only ends a relay that cannot drain. */
			socket_set(
				wire->socket, IPPROTO_TCP, TCP_USER_TIMEOUT,
				(int) Min(PEER_GRACE_MAX_MS + config.raft_write_timeout / (int64_t) NS_PER_MS,
						  INT_MAX));
			atomic_store_explicit(&my_area->link_loan, 0, memory_order_release);
			close(listener);
			in->to = out->from = &local;
			out->to = &wire->stream;
		}
		/* Serve both directions in each iteration, so that neither starves. */
		progressed = relay_step(in);
		progressed |= out->from != NULL && relay_step(out);
		if (progressed)
			continue;
		latch_wait_sockets(my_latch, (int[]){wire->socket, local.socket},
						   (int[]){wait_events(&wire->stream, in, out),
								   in->to == NULL ? WAIT_READABLE : wait_events(&local, out, in)},
						   SLEEP_MS, WAIT_EVENT_PEER_RECEIVE);
	}
}
