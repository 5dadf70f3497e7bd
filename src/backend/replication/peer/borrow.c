/*
 * borrow.c
 *	  Uses connections that another member lends, because this one cannot connect to it.
 *
 * The process that has accepted such a connection listens at a unix socket.  A process of this node
 * that wants to connect to the lender finds it in shared memory, and connects there instead.  This
 * process then only moves bytes.  So links, fetched states and all that may come later need to know
 * nothing of it, and only this process parses what comes by TLS.
 *
 * src/backend/replication/peer/borrow.c
 */
#include "rusd.h"

#include <sys/random.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/ipc/latch.h"
#include "base/ipc/root.h"
#include "base/port/largestatic.h"
#include "base/utils/log.h"
#include "peer_int.h"
#include "storage/wal/recovery.h"

/* The loan must be named within this time. */
#define LOAN_NS (UINT64_C(10000) * NS_PER_MS)
#define FLOW_BYTES (64 * 1024)
#define SLEEP_MS 1000

/* Bytes on their way from one connection to the other. */
typedef struct Flow
{
	Stream *from;
	Stream *to; /* NULL: nobody uses the connection yet */
	size_t begin;
	size_t end;
	bool has_ended;
	uint8_t bytes[FLOW_BYTES];
} Flow;

/*
 * Reads who lends the connection.  Returns 0 if that is not known, or if this member is not meant.
 */
static uint64_t
read_lender(PeerWire *wire, const char *address)
{
	const NodeRecovered *own = my_shm->recovered;
	uint64_t end = clock_os.monotonic_ns(&clock_os) + LOAN_NS;
	PeerLoan loan;
	size_t length = 0;

	while (length < sizeof(loan))
	{
		ssize_t got = stream_read(&wire->stream, (uint8_t *) &loan + length, sizeof(loan) - length);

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
	if (loan.cluster_id == own->cluster_id && loan.to == own->member_id)
		return loan.from;
	log_warn("rejected a reverse connection intended for another member",
			 LOG_TEXT("remote-addr", address), LOG_ID("remote-peer-id", loan.from),
			 LOG_ID("remote-peer-cluster-id", loan.cluster_id));
	return 0;
}

/* Reads once, and writes once.  Returns false if neither was possible. */
static bool
borrow_move_on(Flow *flow)
{
	bool did = false;

	if (flow->begin == flow->end)
		flow->begin = flow->end = 0;
	if (!flow->has_ended && flow->end < FLOW_BYTES)
	{
		ssize_t got = stream_read(flow->from, flow->bytes + flow->end, FLOW_BYTES - flow->end);

		did = got > 0;
		flow->end += did ? (size_t) got : 0;
		flow->has_ended = got == 0 || (got < 0 && errno != EAGAIN && errno != EINTR);
	}
	if (flow->to != NULL && flow->begin < flow->end)
	{
		ssize_t sent = stream_write(flow->to, flow->bytes + flow->begin, flow->end - flow->begin);

		did = did || sent > 0;
		flow->begin += sent > 0 ? (size_t) sent : 0;
		/* Nobody takes the rest. */
		if (sent < 0 && errno != EAGAIN && errno != EINTR)
		{
			flow->has_ended = true;
			flow->begin = flow->end;
		}
	}
	return did;
}

/* Has the connection ended, and was everything passed on that could be? */
static bool
borrow_is_over(const Flow *flow)
{
	return flow->has_ended && (flow->to == NULL || flow->begin == flow->end);
}

/*
 * What to wait for before `reads` can take more from the stream, or `writes` can give it more.  A
 * socket that has nothing to do is not looked at, even if it has ended.
 */
static int
waits_of(const Stream *stream, const Flow *reads, const Flow *writes)
{
	return (!reads->has_ended && reads->end < FLOW_BYTES ? stream->read_waits : 0) |
		   (writes->begin < writes->end ? stream->write_waits : 0);
}

int
peer_borrow_listen(uint64_t *name)
{
	struct addrinfo *place;
	int listener = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	Check(getrandom(name, sizeof(*name), 0) == sizeof(*name));
	*name |= 1; /* 0 would mean that there is no loan */
	place = peer_loan_address(*name);
	if (place == NULL || listener < 0 || bind(listener, place->ai_addr, place->ai_addrlen) != 0 ||
		listen(listener, 1) != 0)
	{
		int error = errno;

		close(listener);
		listener = -error;
	}
	resolve_free(place);
	return listener;
}

void
peer_borrow(PeerWire *wire, const char *address, int listener, uint64_t name)
{
	Flow *in = LARGE_STATIC(Flow);
	Flow *out = LARGE_STATIC(Flow);
	Stream user;
	uint64_t lender = read_lender(wire, address);

	if (lender == 0)
		return;
	if (listener < 0)
	{
		log_warn("could not use a reverse connection from a peer", LOG_ERRNO(-listener));
		return;
	}
	process_title("peer borrows from %" PRIx64, lender);
	snprintf(my_area->what, sizeof(my_area->what), "borrowed from %" PRIx64, lender);
	/* Until a process comes for the connection, its socket is the one that listens. */
	stream_plain(&user, listener);
	in->from = &wire->stream;
	atomic_store_explicit(&my_area->link_lender, lender, memory_order_relaxed);
	atomic_store_explicit(&my_area->link_loan, name, memory_order_release);
	peer_wake_links_to(my_shm, lender);
	while (!stop_requested && !borrow_is_over(in) && !borrow_is_over(out))
	{
		bool did;
		int file;

		latch_reset(my_latch);
		file = in->to == NULL ? accept4(listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC) : -1;
		if (file >= 0 && !peer_is_own_user(file))
			close(file);
		else if (file >= 0)
		{
			stream_plain(&user, file);
			atomic_store_explicit(&my_area->link_loan, 0, memory_order_release);
			close(listener);
			in->to = out->from = &user;
			out->to = &wire->stream;
		}
		/* Both directions get their turn, however much there is to move in one of them. */
		did = borrow_move_on(in);
		did |= out->from != NULL && borrow_move_on(out);
		if (did)
			continue;
		latch_wait_sockets(my_latch, (int[]){wire->socket, user.socket},
						   (int[]){waits_of(&wire->stream, in, out),
								   in->to == NULL ? WAIT_READABLE : waits_of(&user, out, in)},
						   SLEEP_MS, WAIT_EVENT_PEER_RECEIVE);
	}
}
