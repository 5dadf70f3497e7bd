/*
 * memory.h
 *	  A backend's share of --backend-memory.
 *
 * Each backend writes into its SlotClaim how much it has claimed, in chunks.  To claim more it
 * stores its new total, passes a fence, and adds up those of all backends with a claim.  If the sum is
 * above the limit, it takes its claim back.  If two backends claim at once, at least one of them
 * sees the total of the other.  So the sum is above the limit only for the moment in which such
 * claims are checked.
 *
 * Each backend may use its first MEMORY_FREE bytes without a claim.  They are enough for small
 * requests and a few watches, and belong to the fixed memory of the process (startup/sizing.c).
 * So most connections never add up the totals.
 *
 * What keeps a connection alive, such as the frames of HTTP/2, may exceed each limit by an eighth.
 * So a connection whose requests have used up the memory goes on.
 *
 * [session-3] All backends of one source (SlotClaim) leave 1/8, unless one request needs more.  So a
 * client cannot starve the others with requests that it never completes, unless it has several
 * addresses or certificates.  A broken or hostile backend may write any total, so no total counts
 * for more than the most that one backend may take.
 *
 * Large requests wait for a reservation (net/admission.c), so that bursts stay below these limits.
 * Waiters are served in FIFO order, first within their source and then among all sources, and each
 * connection queues one request at a time.  The queue is only a timestamp in each SlotClaim, which
 * expires unless it is renewed: a killed or stopped backend cannot block it.
 *
 * src/include/api/session/memory.h
 */
#ifndef SESSION_MEMORY_H
#define SESSION_MEMORY_H

#include "base/ipc/shmem.h"
#include "base/utils/config.h"
#include "network/net/net.h"

#define MEMORY_CHUNK (32 * 1024)
/* How often a connection renews its reservation, or retries without having been woken. */
#define MEMORY_POLL_NS (NET_RESERVATION_NS / 4)
/* If long-lived calls hold the memory, a request is tried after this time, and probably fails. */
#define MEMORY_WAIT_NS UINT64_C(10000000000)
/* The reserve beyond a limit of this many bytes. */
#define MEMORY_RESERVE(limit) ((limit) / 8)
#define MEMORY_FREE (112 * 1024) /* bytes of each backend that do not count towards any limit */
/*
 * Memory for connections to --listen-metrics-urls, in addition to --backend-memory.  So monitors
 * are served even if clients have used up --backend-memory.  One answer with all metrics takes
 * about half a MiB.
 */
#define MEMORY_FOR_METRICS (4 * 1024 * 1024)

typedef struct SessionMemory
{
	MemoryBudget budget; /* must come first, because memory_take() casts a pointer to it */
	MemoryBudget reserve;
	NetGate gate;
	Shm *shm;
	uint32_t slot;
	uint64_t limit;     /* for all backends together, before ShmLayout.request_loan */
	uint64_t least;     /* what one source may always take: enough for the largest request */
	uint64_t own_limit; /* the limit of a source, before ShmLayout.request_loan */
	uint64_t share;     /* for a burst of small calls, and for memory that only saves time */
	/* What the limits of the source and the node left this backend at its last sum. */
	uint64_t left_by_others;
	uint64_t waiting; /* SlotClaim.waiting of all backends at that sum */
	uint64_t used;
	uint64_t claimed; /* reserved bytes beyond MEMORY_FREE, as in SlotClaim.memory_taken */
	uint64_t refused;
	uint64_t reserved; /* these two as of the last NetGate.reserve() */
	uint64_t wanted;
	uint64_t wanted_since_ns;
} SessionMemory;

/* The memory for one request as JSON, as protobuf, decoded and as a proposal. */
static inline uint64_t
session_largest_request(void)
{
	return 5 * (uint64_t) config_message_max();
}

/*
 * `limit` is how much all backends together may claim.  This backend alone may claim at least
 * `largest_request`, unless `limit` is lower.
 */
extern void session_memory_init(SessionMemory *memory, Shm *shm, uint32_t slot, uint64_t limit,
								uint64_t largest_request);
/* Updates the gate's spare memory, which other backends may have taken or returned. */
extern void session_memory_refresh(SessionMemory *memory);
/* Also updates the gate's window.  Returns how many bytes the next read may take. */
extern uint64_t session_memory_before_read(SessionMemory *memory);
/*
 * Publishes how many calls wait for the cluster; pass 0 unless the gate is tight.  Returns true if
 * the connection should not be read [session-16].
 */
extern bool session_memory_pauses_input(SessionMemory *memory, uint32_t calls);
/* Do requests still hold memory that the live connections have borrowed? */
extern bool session_memory_is_overdrawn(const Shm *shm);
/* The first live slot from `slot` on that may have claimed or reserved memory, or MAX_SLOTS. */
extern uint32_t session_memory_next_claimer(const Shm *shm, uint32_t slot);
/* Returns free heap memory to the kernel if the process retains more than `allowed` bytes. */
extern void session_memory_trim(uint64_t allowed);

/* One backend leaves half of the reserve to the others. */
static inline uint64_t
session_memory_most(const SessionMemory *memory)
{
	return memory->own_limit + MEMORY_RESERVE(memory->limit) / 2;
}

/* Returns how much this backend may still take, with its reserve. */
static inline uint64_t
session_memory_left(const SessionMemory *memory)
{
	uint64_t most = MEMORY_FREE + session_memory_most(memory);

	return most - Min(most, memory->used);
}

#endif /* SESSION_MEMORY_H */
