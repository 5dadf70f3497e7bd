/*
 * reachability.h
 *	  Requests to a connection to check that its client is still reachable.
 *
 * A process that is about to refuse a client asks the connections that hold the scarce resource.
 * Only their backends have the sockets.  Each one either confirms, or closes its connection
 * (session/line.h).  So idle connections need no timer, and no process can close a live one.
 *
 * Every backend may write both words.  One that lies or dies can only cause checks, prevent them,
 * or delay a refusal by REACHABILITY_WAIT_NS.
 *
 * src/include/base/ipc/reachability.h
 */
#ifndef IPC_REACHABILITY_H
#define IPC_REACHABILITY_H

#include "base/ipc/latch.h"
#include "base/ipc/shmem.h"

/* A connection is woken at most this often, however many clients are refused. */
#define REACHABILITY_INTERVAL_NS UINT64_C(5000000000)
/* A refusal waits at most this long for the checks, because a backend may hang. */
#define REACHABILITY_WAIT_NS UINT64_C(1000000000)

typedef struct ReachabilityCheck
{
	_Atomic uint64_t requested_ns;
	_Atomic uint64_t confirmed_ns; /* the requested_ns that the connection has confirmed */
} ReachabilityCheck;

/* Returns true while the caller should wait, because the connection may be about to close. */
static inline bool
reachability_request(const Shm *shm, uint32_t slot, uint64_t now_ns)
{
	ReachabilityCheck *check = &shm->reachability[slot];
	uint64_t requested_ns = atomic_load_explicit(&check->requested_ns, memory_order_relaxed);
	/* Another process may have read the clock later than the caller. */
	uint64_t age_ns = Max(now_ns, requested_ns) - Min(now_ns, requested_ns);

	if (age_ns < REACHABILITY_INTERVAL_NS)
		return age_ns < REACHABILITY_WAIT_NS &&
			   atomic_load_explicit(&check->confirmed_ns, memory_order_relaxed) != requested_ns;
	atomic_store_explicit(&check->requested_ns, now_ns, memory_order_relaxed);
	latch_set(&shm->latches[slot]);
	return true;
}

/* Returns the request that the connection in `slot` has yet to confirm, or 0. */
static inline uint64_t
reachability_pending(const Shm *shm, uint32_t slot)
{
	const ReachabilityCheck *check = &shm->reachability[slot];
	uint64_t requested_ns = atomic_load_explicit(&check->requested_ns, memory_order_relaxed);

	return requested_ns == atomic_load_explicit(&check->confirmed_ns, memory_order_relaxed)
			   ? 0
			   : requested_ns;
}

static inline void
reachability_confirm(const Shm *shm, uint32_t slot, uint64_t request)
{
	atomic_store_explicit(&shm->reachability[slot].confirmed_ns, request, memory_order_relaxed);
}

#endif /* IPC_REACHABILITY_H */
