/*
 * admission.c
 *	  Admission control for clients: --max-connections, its reserves, --max-handshakes, and the
 *	  number of new connections that backends work on at once.
 *
 * The first two limits end in a reserve with one rule: an address is admitted only while it holds fewer
 * than remain.  So one address can use the limit, but cannot lock out other addresses.  Admission
 * does not depend on the kind of backend that serves the connection.
 *
 * src/backend/postmaster/admission.c
 */
#include "rusd.h"

#include <netinet/in.h>
#include <sys/mman.h>

#include "base/ipc/area.h"
#include "base/ipc/clientid.h"
#include "base/ipc/reachability.h"
#include "base/port/clock.h"
#include "base/port/proc.h"
#include "network/tls/contexts.h"
#include "postmaster_int.h"

#define HANDSHAKES_RESERVE_DIVISOR 8
/* Only a stalled backend lets a handshake get this old.  It no longer counts against the limit. */
#define HANDSHAKE_ABANDONED_NS (TLS_HANDSHAKE_NS + 2 * NS_PER_S)

/*
 * Backends work on at most so many new connections at once, which keeps the cores busy between two
 * polls.  The CPU time that the member really gets is unknown, so the limit adapts by AIMD: per
 * interval, it is halved if a connection has been in progress for that long, and else rises by 1.
 */
#define NEWCOMERS_PER_CORE 16
#define NEWCOMERS_MIN 4
#define NEWCOMERS_INTERVAL_NS (100 * NS_PER_MS)
/*
 * A connection counts until its first iteration has run.  It counts again while its login waits, so
 * that handshakes do not take the CPU time that logins need.  Each time it counts for at most this
 * long, or a stalled backend or slow logins would lock out all other clients.
 */
#define NEWCOMER_NS NS_PER_S
/* A connection that waits for its client is watched for a login until so many others have followed. */
#define NEWCOMER_HORIZON 256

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

typedef struct Newcomer
{
	uint32_t slot;
	uint32_t generation;
	uint64_t since_ns; /* when it was admitted, or its login first seen */
	bool has_login;
} Newcomer;

static Admitted *admitted; /* by slot */
static uint32_t admitted_count[ADMIT_COUNT];
static uint32_t *admitted_from; /* by hash of the origin */
static uint64_t reclaim_began_ns;

/* Oldest first.  Completed handshakes are removed lazily. */
static Handshake *handshakes;
static uint32_t handshake_count;

/* Removed lazily, too. */
static Newcomer *newcomers;
static uint32_t newcomer_count;
static uint32_t newcomer_limit;
static uint32_t newcomer_limit_max;

void
admission_init(void)
{
	size_t bytes = node.layout.slot_count * (sizeof(Admitted) + sizeof(Newcomer)) +
				   (size_t) config.max_handshakes * sizeof(Handshake) +
				   ORIGIN_BUCKETS * sizeof(uint32_t);

	admitted = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	Check(admitted != MAP_FAILED);
	(void) madvise(admitted, bytes, MADV_DONTFORK);
	newcomers = (Newcomer *) (admitted + node.layout.slot_count);
	handshakes = (Handshake *) (newcomers + node.layout.slot_count);
	admitted_from = (uint32_t *) (handshakes + config.max_handshakes);
	newcomer_limit = newcomer_limit_max =
		Max(proc_millicores() * NEWCOMERS_PER_CORE / 1000, NEWCOMERS_MIN);
}

/* ---- newcomers ---- */

static void
adapt_limit(bool is_slow, uint64_t now_ns)
{
	static uint64_t adapted_ns;
	static bool was_slow;
	uint64_t intervals = (now_ns - adapted_ns) / NEWCOMERS_INTERVAL_NS;

	was_slow |= is_slow;
	if (intervals == 0)
		return;
	if (was_slow)
		newcomer_limit = Max(newcomer_limit / 2, NEWCOMERS_MIN);
	/* The earlier intervals were quiet. */
	newcomer_limit = (uint32_t) Min(newcomer_limit + intervals - was_slow, newcomer_limit_max);
	adapted_ns = now_ns;
	was_slow = false;
}

/* A backend that reports falsely can only delay new connections until its own have aged. */
uint32_t
newcomers_available(uint64_t now_ns)
{
	uint32_t kept = 0, in_progress = 0;
	bool is_slow = false;

	for (uint32_t i = 0; i < newcomer_count; i++)
	{
		Newcomer newcomer = newcomers[i];
		uint32_t progress =
			atomic_load_explicit(&node.shm->areas[newcomer.slot]->progress, memory_order_relaxed);
		bool counts = progress == PROGRESS_NONE || progress == PROGRESS_LOGIN;

		if (progress == PROGRESS_LOGIN && !newcomer.has_login)
		{
			newcomer.has_login = true;
			newcomer.since_ns = now_ns;
		}
		if (!slot_is_live(node.shm, newcomer.slot, newcomer.generation) ||
			(counts ? now_ns >= newcomer.since_ns + NEWCOMER_NS
					: newcomer.has_login || newcomer_count - i > NEWCOMER_HORIZON))
			continue;
		newcomers[kept++] = newcomer;
		in_progress += counts;
		is_slow |= counts && now_ns >= newcomer.since_ns + NEWCOMERS_INTERVAL_NS;
	}
	newcomer_count = kept;
	adapt_limit(is_slow, now_ns);
	return newcomer_limit - Min(newcomer_limit, in_progress);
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
	uint32_t kept = 0;

	for (uint32_t i = 0; i < handshake_count; i++)
		if (!is_established(handshakes[i].slot) && handshakes[i].slot != closed &&
			now_ns - handshakes[i].begun_ns < HANDSHAKE_ABANDONED_NS)
			handshakes[kept++] = handshakes[i];
	handshake_count = kept;
}

bool
handshakes_can_admit(uint64_t origin)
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

/* ---- connections ---- */

static uint32_t *
count_from(uint64_t origin)
{
	return &admitted_from[client_of_origin(origin) % ORIGIN_BUCKETS];
}

bool
admission_has_connection(uint64_t origin)
{
	/* A takeover's listener admits nobody. */
	return admitted_from != NULL && *count_from(origin) > 0;
}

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

/* [session-13] */
bool
admission_reclaim(uint64_t now_ns)
{
	static uint64_t scanned_ns; /* one pass over the accept queue needs only one scan */
	static bool is_pending;

	if (now_ns - reclaim_began_ns >= REACHABILITY_INTERVAL_NS)
		reclaim_began_ns = now_ns;
	else if (!is_pending || now_ns - reclaim_began_ns >= REACHABILITY_WAIT_NS)
		return false;
	if (scanned_ns == now_ns)
		return is_pending;
	scanned_ns = now_ns;
	is_pending = false;
	for (uint32_t slot = 0; slot < node.layout.slot_count; slot++)
		if (admitted[slot].as != ADMIT_NONE)
			is_pending |= reachability_request(node.shm, slot, now_ns);
	return is_pending;
}

bool
admission_must_wait(const Connection *connection, uint64_t now_ns)
{
	uint32_t limit = node.layout.connection_limit;

	if (admission_check(connection) == ADMIT_NONE)
		return admission_reclaim(now_ns);
	/* [pm-5] The slots of the connections that have just closed are not free yet. */
	return node.slots_dead > 0 && now_ns - reclaim_began_ns < REACHABILITY_WAIT_NS &&
		   admitted_count[ADMIT_COMMON] + node.slots_dead >= limit + RESERVE_SPARE(limit);
}

void
admission_enter(const Connection *connection, Admission as, uint32_t slot)
{
	uint64_t now_ns = clock_os.monotonic_ns(&clock_os);

	Assert(as != ADMIT_NONE && admitted[slot].as == ADMIT_NONE);
	admitted[slot] = (Admitted){.origin = connection->origin, .as = as};
	admitted_count[as]++;
	++*count_from(connection->origin);
	if (!connection->is_urgent && newcomer_count < node.layout.slot_count)
		newcomers[newcomer_count++] =
			(Newcomer){.slot = slot,
					   .generation = atomic_load(&node.shm->heads[slot].generation),
					   .since_ns = now_ns};
	/* The table can be full only for a connection that was taken back from a stalled backend. */
	if (connection->transport != TRANSPORT_PLAIN && handshake_count < config.max_handshakes)
		handshakes[handshake_count++] = (Handshake){.slot = slot, .begun_ns = now_ns};
}

void
admission_leave(uint32_t slot)
{
	if (admitted[slot].as == ADMIT_NONE)
		return;
	prune_handshakes(slot);
	admitted_count[admitted[slot].as]--;
	--*count_from(admitted[slot].origin);
	admitted[slot].as = ADMIT_NONE;
}
