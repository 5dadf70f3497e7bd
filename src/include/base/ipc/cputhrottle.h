/*
 * cputhrottle.h
 *	  CPU throttling: under contention, one client gets only a share of the cores.
 *
 * The kernel shares CPU time between processes, which favours clients with many connections.  So
 * backends charge their working time, including run queue waits, to a token bucket per client, and
 * delay the calls of a client that is in debt (rpc/accounts.c).
 *
 * There is no queue and no lock, so a backend may stop or die at any instruction.  Every backend may
 * write the buckets.  One that lies can slow others down, but only to CPU_MIN_SHARE_DIVISOR.
 *
 * src/include/base/ipc/cputhrottle.h
 */
#ifndef IPC_CPUTHROTTLE_H
#define IPC_CPUTHROTTLE_H

#include "base/ipc/clientid.h"
#include "base/utils/tokenbucket.h"

/* Clients that collide share a bucket. */
#define CPU_THROTTLE_BUCKETS 1024
/* Throttling ends when no other client has been active for this long. */
#define CPU_CONTENTION_WINDOW_NS UINT64_C(2000000000)
/* A client may always use 1/50 of a core on each connection, so nearly idle ones never wait. */
#define CPU_MIN_SHARE_DIVISOR 50
#define CPU_THROTTLE_MAX_NS UINT64_C(250000000)

/*
 * Owner: any backend.  Raft records the writes of other members, because applying them costs CPU.
 */
typedef struct CpuAccounts
{
	Contention contention;
	cache_aligned TokenBucket buckets[CPU_THROTTLE_BUCKETS];
} CpuAccounts;

/* A client's use of one connection.  Starts zeroed. */
typedef struct ClientCpuUsage
{
	uint64_t worked_ns; /* not charged yet */
	uint64_t noted_ns;  /* when contention was last noted */
	bool has_asked;     /* a call has started since then */
	TokenBucket own;    /* for CPU_MIN_SHARE_DIVISOR */
} ClientCpuUsage;

/* Returns how many of these cores one client may use under contention. */
extern uint32_t cpu_share_cores(uint32_t cores);
/*
 * Charges use->worked_ns, unless that is too little to matter yet.  `cores` is the result of
 * cpu_share_cores().  Returns how long the client's calls on this connection must wait.
 */
extern uint64_t cpu_throttle_charge(CpuAccounts *accounts, ClientCpuUsage *use, ClientId client,
									uint32_t cores, uint64_t now_ns);

#endif /* IPC_CPUTHROTTLE_H */
