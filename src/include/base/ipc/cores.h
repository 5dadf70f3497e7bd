/*
 * cores.h
 *	  CPU throttling: under contention, one client gets only a share of the cores.
 *
 * The kernel shares CPU time between processes, which favours clients with many connections.  So
 * backends charge their working time, including run queue waits, to a token bucket per client, and
 * delay the calls of a client that is in debt (rpc/accounts.c).
 *
 * There is no queue and no lock, so a backend may stop or die at any instruction.  Every backend may
 * write the buckets.  One that lies can slow others down, but only to CORES_OWN_PART.
 *
 * src/include/base/ipc/cores.h
 */
#ifndef IPC_CORES_H
#define IPC_CORES_H

#include "base/ipc/clientid.h"
#include "base/utils/tokenbucket.h"

/* Clients that collide share a bucket. */
#define CORES_ACCOUNTS 1024
/* Throttling ends when no other client has been active for this long. */
#define CORES_ALONE_NS UINT64_C(2000000000)
/* A client may always use 1/50 of a core on each connection, so nearly idle ones never wait. */
#define CORES_OWN_PART 50
#define CORES_PAUSE_MAX_NS UINT64_C(250000000)

/*
 * Owner: any backend.  Raft records the writes of other members, because applying them costs CPU.
 */
typedef struct CoreAccounts
{
	Contention contention;
	cache_aligned TokenBucket buckets[CORES_ACCOUNTS];
} CoreAccounts;

/* A client's use of one connection.  Starts zeroed. */
typedef struct CoreUse
{
	uint64_t worked_ns; /* not charged yet */
	uint64_t noted_ns;  /* when contention was last noted */
	bool has_asked;     /* a call has started since then */
	TokenBucket own;    /* for CORES_OWN_PART */
} CoreUse;

/* Returns how many of these cores one client may use under contention. */
extern uint32_t cores_of_user(uint32_t cores);
/*
 * Charges use->worked_ns, unless that is too little to matter yet.  `cores` is the result of
 * cores_of_user().  Returns how long the client's calls on this connection must wait.
 */
extern uint64_t cores_pay(CoreAccounts *accounts, CoreUse *use, ClientId client, uint32_t cores,
						  uint64_t now_ns);

#endif /* IPC_CORES_H */
