/*
 * admission.c
 *	  Admission control for clients: --max-connections, its reserves, and --max-handshakes.
 *
 * Both limits end in a reserve with one rule: an address is admitted only while it holds fewer
 * than remain.  So one address can use the limit, but cannot lock out other addresses.  Admission
 * does not depend on the kind of backend that serves the connection.
 *
 * src/backend/postmaster/admission.c
 */
#include "rusd.h"

#include <netinet/in.h>
#include <sys/mman.h>

#include "base/ipc/area.h"
#include "base/port/clock.h"
#include "network/tls/contexts.h"
#include "postmaster_int.h"

#define HANDSHAKES_RESERVE_DIVISOR 8
#define HANDSHAKE_SLOW_NS (3 * NS_PER_S)
/* Only a stalled backend lets a handshake get this old.  It no longer counts against the limit. */
#define HANDSHAKE_ABANDONED_NS (TLS_HANDSHAKE_NS + 2 * NS_PER_S)

typedef struct Admitted
{
	uint64_t origin;
	Admission as; /* ADMIT_NONE: the slot has no client */
} Admitted;

typedef struct Handshake
{
	uint32_t slot;
	uint64_t begun_ns;
} Handshake;

static Admitted *admitted; /* by slot */
static uint32_t admitted_count[ADMIT_COUNT];

/* Oldest first.  Completed handshakes are removed lazily. */
static Handshake *handshakes;
static uint32_t handshake_count;
/* Failures less successes near the limit.  Detects silent connections that are replaced early. */
static uint32_t handshake_failures;

void
admission_init(void)
{
	size_t bytes = node.layout.slot_count * sizeof(Admitted) +
				   (size_t) config.max_handshakes * sizeof(Handshake);

	admitted = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	Check(admitted != MAP_FAILED);
	(void) madvise(admitted, bytes, MADV_DONTFORK);
	handshakes = (Handshake *) (admitted + node.layout.slot_count);
}

/* ---- handshakes ---- */

/* A backend that reports this too early gains nothing: it has the connection either way. */
static bool
is_established(uint32_t slot)
{
	return atomic_load_explicit(&node.shm->areas[slot]->established, memory_order_relaxed) != 0;
}

/* Removes finished handshakes.  `closed` is the slot of a connection that has ended, or 0. */
static void
prune_handshakes(uint32_t closed)
{
	uint64_t now_ns = clock_os.monotonic_ns(&clock_os);
	uint32_t limit = (uint32_t) config.max_handshakes, kept = 0;

	for (uint32_t i = 0; i < handshake_count; i++)
	{
		if (is_established(handshakes[i].slot))
			handshake_failures -= Min(handshake_failures, 1);
		/* Load balancers also connect and leave, but do not come near the limit. */
		else if (handshakes[i].slot == closed)
			handshake_failures =
				handshake_count < limit / 2 ? 0 : Min(handshake_failures + 1, limit);
		else if (now_ns - handshakes[i].begun_ns < HANDSHAKE_ABANDONED_NS)
			handshakes[kept++] = handshakes[i];
	}
	handshake_count = kept;
}

bool
handshakes_have_room(uint64_t origin)
{
	uint32_t limit = (uint32_t) config.max_handshakes;
	uint32_t reserve = Max(limit / HANDSHAKES_RESERVE_DIVISOR, 1), own = 0;

	if (limit - handshake_count > reserve)
		return true;
	prune_handshakes(0);
	for (uint32_t i = 0; i < handshake_count; i++)
		own += admitted[handshakes[i].slot].origin == origin;
	return limit - handshake_count > Min(reserve, own);
}

bool
handshakes_take_long(void)
{
	return handshake_count == 0 || handshake_failures > (uint32_t) config.max_handshakes / 2 ||
		   clock_os.monotonic_ns(&clock_os) - handshakes[0].begun_ns > HANDSHAKE_SLOW_NS;
}

/* ---- connections ---- */

static bool
holds_fewer(uint64_t origin, uint32_t limit)
{
	uint32_t found = 0;

	for (uint32_t slot = 0; slot < node.layout.slot_count && found < limit; slot++)
		found += admitted[slot].as != ADMIT_NONE && admitted[slot].origin == origin;
	return found < limit;
}

/* A client on this machine connects from the address that it connects to. */
static bool
is_local(int socket)
{
	struct sockaddr_in6 own = {0}, other = {0};
	socklen_t own_length = sizeof(own), other_length = sizeof(other);

	StaticAssert(offsetof(struct sockaddr_in, sin_port) == offsetof(struct sockaddr_in6, sin6_port),
				 "both families have the port at the same offset");
	if (getsockname(socket, (struct sockaddr *) &own, &own_length) != 0 ||
		getpeername(socket, (struct sockaddr *) &other, &other_length) != 0)
		return false;
	own.sin6_port = other.sin6_port;
	return memcmp(&own, &other, sizeof(own)) == 0;
}

Admission
admission_check(const Connection *connection)
{
	uint32_t limit = node.layout.connection_limit, used = admitted_count[ADMIT_COMMON];

	if (used < limit || holds_fewer(connection->origin, limit + RESERVE_SPARE(limit) - used))
		return ADMIT_COMMON;
	if (connection->listener == LISTENER_METRICS)
		return admitted_count[ADMIT_METRICS] < RESERVE_METRICS ? ADMIT_METRICS : ADMIT_NONE;
	if (connection->origin == ORIGIN_UNIX)
		return admitted_count[ADMIT_UNIX] < RESERVE_UNIX ? ADMIT_UNIX : ADMIT_NONE;
	/* A local proxy with thousands of connections must not take the operator's reserve. */
	if (is_local(connection->socket) &&
		holds_fewer(connection->origin, RESERVE_LOCAL - admitted_count[ADMIT_LOCAL]))
		return ADMIT_LOCAL;
	return ADMIT_NONE;
}

void
admission_enter(const Connection *connection, Admission as, uint32_t slot)
{
	Assert(as != ADMIT_NONE && admitted[slot].as == ADMIT_NONE);
	admitted[slot] = (Admitted){.origin = connection->origin, .as = as};
	admitted_count[as]++;
	/* The table can be full only for a connection that was taken back from a stalled backend. */
	if (connection->transport != TRANSPORT_PLAIN && handshake_count < config.max_handshakes)
		handshakes[handshake_count++] =
			(Handshake){.slot = slot, .begun_ns = clock_os.monotonic_ns(&clock_os)};
}

void
admission_leave(uint32_t slot)
{
	if (admitted[slot].as == ADMIT_NONE)
		return;
	prune_handshakes(slot);
	admitted_count[admitted[slot].as]--;
	admitted[slot].as = ADMIT_NONE;
}
