/*
 * clientid.h
 *	  The identity by which resources are shared, and the test for contention between identities.
 *
 * A client is the user of a call.  Without a user it is the name in the connection's certificate,
 * or else its address.  Limits that apply before a call is decoded use only the latter two.
 *
 * src/include/base/ipc/clientid.h
 */
#ifndef IPC_CLIENTID_H
#define IPC_CLIENTID_H

#include "base/port/crc32c.h"

/* The upper half is AuthUser.number, or 0 for administrators and clients without a user. */
typedef uint64_t ClientId;

/* rusd's own proposals */
#define CLIENT_NONE 0
/* Any client whose identity this process does not know, such as root on another member. */
#define CLIENT_UNKNOWN 1

static inline ClientId
client_of_user(uint32_t number)
{
	return (uint64_t) number << 32 | number;
}

static inline uint32_t
client_user(ClientId client)
{
	return (uint32_t) (client >> 32);
}

/* For an administrator or a certificate. */
static inline ClientId
client_of_name(Bytes name)
{
	return Max(crc32c(1, name.data, name.length), CLIENT_UNKNOWN + 1);
}

/* `origin` is Connection.origin. */
static inline ClientId
client_of_origin(uint64_t origin)
{
	return Max(crc32c(0, &origin, sizeof(origin)), CLIENT_UNKNOWN + 1);
}

/*
 * Records when different clients last used a resource.  If two processes write at once, one of them
 * is missed until its next call.
 */
typedef struct Contention
{
	_Atomic ClientId latest;
	_Atomic uint64_t latest_ns;
	_Atomic uint64_t other_ns; /* the last use by a client other than `latest`; 0: never */
} Contention;

static inline void
contention_note(Contention *contention, ClientId client, uint64_t now_ns)
{
	uint64_t latest_ns = atomic_load_explicit(&contention->latest_ns, memory_order_relaxed);

	if (atomic_load_explicit(&contention->latest, memory_order_relaxed) != client)
	{
		atomic_store_explicit(&contention->latest, client, memory_order_relaxed);
		atomic_store_explicit(&contention->other_ns, latest_ns, memory_order_relaxed);
	}
	if (latest_ns != now_ns)
		atomic_store_explicit(&contention->latest_ns, now_ns, memory_order_relaxed);
}

/* Have at least two clients used the resource in the last `period_ns`? */
static inline bool
is_contended(const Contention *contention, uint64_t now_ns, uint64_t period_ns)
{
	uint64_t other_ns = atomic_load_explicit(&contention->other_ns, memory_order_relaxed);

	return other_ns != 0 && now_ns < other_ns + period_ns;
}

#endif /* IPC_CLIENTID_H */
