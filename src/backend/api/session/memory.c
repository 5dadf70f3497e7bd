/*
 * memory.c
 *	  Takes and gives back a backend's share of --backend-memory.
 *
 * src/backend/api/session/memory.c
 */
#include "rusd.h"

#include <malloc.h>

#include "api/session/memory.h"
#include "base/ipc/latch.h"
#include "base/ipc/requests.h"
#include "base/ipc/slot.h"

/* The backends of one source leave this fraction of the memory to others. */
#define HEADROOM_DIVISOR 8
/* A connection's share for a burst is 25% of the memory, or 50% up to this size. */
#define SHARE_MIN (16 * 1024 * 1024)
/* A connection with fewer calls that wait for the cluster is always read. */
#define WAITING_CALLS_MIN 8
#define WAITING_CALL_BYTES (NET_SMALL_CALL_BYTES / 2) /* it has no response yet */
#define READ_MIN 1024
/* A stream can begin with 20 bytes, and needs 2 kB until it is refused. */
#define MEMORY_PER_BYTE 128

#define LOAD(word) atomic_load_explicit(&(word), memory_order_relaxed)
#define STORE(word, value) atomic_store_explicit(&(word), value, memory_order_relaxed)

/* Bytes that this process has freed and not reused since the last malloc_trim(). */
static _Atomic uint64_t retained;

/* The most that this backend, those of its source, and all together may have claimed. */
typedef struct Limits
{
	uint64_t own;
	uint64_t of_source;
	uint64_t of_all;
} Limits;

/* The totals of one source, or of all connections. */
typedef struct Demand
{
	uint64_t taken;
	uint64_t waiting;
	uint64_t reserved; /* includes the requests that are queued before this connection's */
	uint32_t first;    /* slot of the oldest other waiter, or 0 */
	uint64_t first_ns;
} Demand;

/*
 * [session-14] New work leaves these fractions of the memory free, below each limit.  Calls leave
 * some too, or waiting requests could hold all the memory that their responses need.
 */
static const uint8_t free_divisors[] = {
	[NEW_CALL] = 64, [NEW_KEEPALIVE] = 32, [NEW_LONG_LIVED] = 16};
/* A connection's long-lived calls leave this fraction of its limit to its other calls. */
#define CALLS_DIVISOR 5

static uint64_t
lent_to_slots(const Shm *shm)
{
	const ShmLayout *layout = &shm->layout;
	uint32_t live = LOAD(shm->requests->slots_live);

	return Min((live - Min(live, layout->own_slots)) * layout->slot_loan, layout->request_loan);
}

static uint64_t
total_limit(const SessionMemory *memory)
{
	return memory->limit - lent_to_slots(memory->shm);
}

static uint64_t
source_limit(const SessionMemory *memory)
{
	uint64_t limit = total_limit(memory);

	return Max(limit - limit / HEADROOM_DIVISOR, memory->least);
}

/* Idle connections have no bit, so they cost a sum nothing.  Set it before the fence there. */
static void
set_claimer(const SessionMemory *memory, bool is_claimer)
{
	_Atomic uint64_t *word = &memory->shm->claimers[memory->slot / 64];
	uint64_t bit = UINT64_C(1) << memory->slot % 64;

	if (is_claimer != ((LOAD(*word) & bit) != 0))
		(void) (is_claimer ? atomic_fetch_or(word, bit) : atomic_fetch_and(word, ~bit));
}

static void
show_claim(const SessionMemory *memory, uint64_t total)
{
	set_claimer(memory, total + memory->reserved + memory->wanted > 0);
	STORE(memory->shm->claims[memory->slot].memory_taken, total);
}

uint32_t
session_memory_next_claimer(const Shm *shm, uint32_t slot)
{
	/* A backend that has died may have left its bit. */
	while ((slot = slot_next_among(shm->claimers, slot)) < MAX_SLOTS &&
		   (LOAD(shm->live_slots[slot / 64]) >> slot % 64 & 1) == 0)
		slot++;
	return slot;
}

static void
demand_add(Demand *demand, const SessionMemory *memory, uint32_t slot, bool is_queued,
		   uint64_t now_ns)
{
	const SlotClaim *other = &memory->shm->claims[slot];
	uint64_t claim_max = session_memory_most(memory);
	uint64_t taken = LOAD(other->memory_taken), reserved, wanted, since_ns;

	demand->taken += Min(taken, claim_max);
	demand->waiting += Min(LOAD(other->waiting), claim_max);
	if (likely(LOAD(other->expires_ns) <= now_ns))
		return;
	reserved = LOAD(other->reserved);
	wanted = is_queued && slot != memory->slot ? LOAD(other->wanted) : 0;
	since_ns = LOAD(other->wanted_since_ns);
	demand->reserved +=
		Min(reserved + (since_ns < memory->wanted_since_ns ? wanted : 0), claim_max);
	if (wanted > 0 && (demand->first == 0 || since_ns < demand->first_ns))
	{
		demand->first = slot;
		demand->first_ns = since_ns;
	}
}

static uint64_t
left_by_others(const SessionMemory *memory, const Demand *demand, uint64_t limit)
{
	uint64_t own = LOAD(memory->shm->claims[memory->slot].memory_taken);

	return limit - Min(limit, demand->taken - Min(demand->taken, own));
}

static uint64_t
limit_for(const SessionMemory *memory, NewWork work)
{
	uint64_t left = memory->left_by_others;

	return left - Min(left, memory->limit / free_divisors[work]);
}

/*
 * [session-16] Queues are limited by what is left, so it does not matter what holds the rest.  They
 * stop short of the memory that keep-alives and new calls need.
 */
static void
note_spare(SessionMemory *memory)
{
	uint64_t most = limit_for(memory, NEW_KEEPALIVE);

	memory->gate.spare = most - Min(most, memory->claimed);
}

/*
 * Adds up all claims, and the reservations that are valid at now_ns.  Because of the fence, of two
 * backends that have just changed their claims, at least one sees both changes.
 */
static void
sum_claims(SessionMemory *memory, uint64_t now_ns, Demand *of_source, Demand *of_all)
{
	const Shm *shm = memory->shm;
	uint32_t source = LOAD(shm->claims[memory->slot].source);
	bool is_tight;

	*of_source = *of_all = (Demand){0};
	memory->gate.rivals = 0;
	atomic_thread_fence(memory_order_seq_cst);
	for (uint32_t slot = session_memory_next_claimer(shm, 0); slot < MAX_SLOTS;
		 slot = session_memory_next_claimer(shm, slot + 1))
	{
		memory->gate.rivals++;
		demand_add(of_all, memory, slot, LOAD(shm->claims[slot].is_eligible) != 0, now_ns);
		if (LOAD(shm->claims[slot].source) == source)
			demand_add(of_source, memory, slot, true, now_ns);
	}
	memory->left_by_others = Min(left_by_others(memory, of_source, source_limit(memory)),
								 left_by_others(memory, of_all, total_limit(memory)));
	memory->waiting = of_all->waiting;
	note_spare(memory);
	is_tight = memory->gate.is_tight = of_all->taken > total_limit(memory) / 8 * 5;
	if (LOAD(*shm->memory_is_tight) != is_tight)
		STORE(*shm->memory_is_tight, is_tight);
}

/* ---- allocations ---- */

/* Raises this backend's claim to `total`, unless its source or all backends would have too much. */
static bool
claim(SessionMemory *memory, uint64_t total, const Limits *limits)
{
	Demand of_source, of_all;

	show_claim(memory, total);
	sum_claims(memory, UINT64_MAX, &of_source, &of_all);
	if (of_source.taken > limits->of_source || of_all.taken > limits->of_all)
	{
		show_claim(memory, memory->claimed);
		return false;
	}
	memory->claimed = total;
	note_spare(memory);
	return true;
}

static bool
take_within(SessionMemory *memory, size_t bytes, const Limits *limits)
{
	uint64_t own_limit = limits->own;
	uint64_t wanted = memory->used + bytes;
	uint64_t reusable = LOAD(retained);

	/* More than own_limit may be claimed already, for the reserve. */
	if (unlikely(wanted > MEMORY_FREE + Min(memory->claimed, own_limit)))
	{
		uint64_t excess = wanted - MEMORY_FREE;

		/* Claims a whole chunk if possible, so that the next requests need no claim. */
		if (bytes > own_limit || excess > own_limit ||
			(!claim(memory, Min(AlignUp(excess, MEMORY_CHUNK), own_limit), limits) &&
			 !claim(memory, excess, limits)))
			return false;
	}
	memory->used = wanted;
	STORE(retained, reusable - Min(reusable, bytes));
	return true;
}

static bool
memory_take_spare(MemoryBudget *budget, size_t bytes)
{
	SessionMemory *memory = (SessionMemory *) budget;
	Limits limits = {
		.own = memory->share / 4 * 3, .of_source = UINT64_MAX, .of_all = total_limit(memory) / 4};

	return take_within(memory, bytes, &limits);
}

static bool
memory_try_take(MemoryBudget *budget, size_t bytes)
{
	SessionMemory *memory = (SessionMemory *) budget;
	Limits limits = {
		.own = memory->own_limit, .of_source = source_limit(memory), .of_all = total_limit(memory)};

	return take_within(memory, bytes, &limits);
}

static bool
memory_take(MemoryBudget *budget, size_t bytes)
{
	if (likely(memory_try_take(budget, bytes)))
		return true;
	((SessionMemory *) budget)->refused++;
	return false;
}

static void
memory_give(MemoryBudget *budget, size_t bytes)
{
	SessionMemory *memory = (SessionMemory *) budget;
	uint64_t needed;

	Check(bytes <= memory->used);
	memory->used -= bytes;
	STORE(retained, LOAD(retained) + bytes);
	/* Keeps no chunk for the next request: thousands of idle connections would have all there is. */
	needed = AlignUp(memory->used - Min(memory->used, MEMORY_FREE), MEMORY_CHUNK);
	if (unlikely(memory->claimed > needed))
	{
		memory->claimed = needed;
		show_claim(memory, needed);
		note_spare(memory);
	}
}

static bool
memory_refuses_new(MemoryBudget *budget, NewWork work)
{
	SessionMemory *memory = (SessionMemory *) budget;
	uint64_t for_calls = memory->own_limit / CALLS_DIVISOR;
	bool refuses =
		work == NEW_LONG_LIVED && memory->used > MEMORY_FREE + memory->own_limit - for_calls;

	/* Without a claim, a connection takes nothing from others. */
	if (unlikely(LOAD(*memory->shm->memory_is_tight) != 0) && memory->claimed > 0)
		refuses |= memory->claimed > limit_for(memory, work);
	memory->refused += refuses;
	return refuses;
}

static SessionMemory *
memory_of_reserve(MemoryBudget *reserve)
{
	return (SessionMemory *) (void *) ((uint8_t *) reserve - offsetof(SessionMemory, reserve));
}

static bool
memory_take_reserve(MemoryBudget *budget, size_t bytes)
{
	SessionMemory *memory = memory_of_reserve(budget);
	Limits limits = {.own = session_memory_most(memory),
					 .of_source = UINT64_MAX,
					 .of_all = total_limit(memory) + MEMORY_RESERVE(memory->limit)};

	return take_within(memory, bytes, &limits);
}

static void
memory_give_reserve(MemoryBudget *budget, size_t bytes)
{
	memory_give(&memory_of_reserve(budget)->budget, bytes);
}

void
session_memory_trim(uint64_t allowed)
{
	if (likely(LOAD(retained) <= allowed))
		return;
	STORE(retained, 0);
	(void) malloc_trim(0);
}

/* ---- backpressure ---- */

/*
 * Reservations may cover `percent` of the free memory, which leaves the rest to small requests and
 * responses.  A single reservation may cover all of it, so the queue always advances.
 */
static bool
has_capacity(const SessionMemory *memory, const Demand *demand, uint64_t limit, uint64_t percent,
			 uint64_t now_ns)
{
	uint64_t available = limit - Min(limit, demand->taken);

	if (demand->reserved > 0)
		return demand->reserved + memory->wanted <= available / 100 * percent;
	return memory->wanted <= available || memory->wanted > limit ||
		   now_ns - memory->wanted_since_ns >= MEMORY_WAIT_NS;
}

static bool
memory_reserve(NetGate *gate, uint64_t held, uint64_t wanted, uint64_t now_ns)
{
	SessionMemory *memory =
		(SessionMemory *) (void *) ((uint8_t *) gate - offsetof(SessionMemory, gate));
	SlotClaim *own = &memory->shm->claims[memory->slot];
	Demand of_own = {.taken = memory->claimed, .reserved = held}, of_source, of_all;
	bool wakes = held < memory->reserved || wanted < memory->wanted, is_eligible, is_granted;

	if (memory->wanted == 0)
		memory->wanted_since_ns = now_ns;
	memory->reserved = held;
	memory->wanted = wanted;
	show_claim(memory, memory->claimed);
	is_eligible = wanted > 0 && has_capacity(memory, &of_own, memory->own_limit, 50, now_ns);
	STORE(own->reserved, held);
	STORE(own->wanted_since_ns, memory->wanted_since_ns);
	STORE(own->wanted, is_eligible ? wanted : 0);
	STORE(own->is_eligible, is_eligible);
	STORE(own->expires_ns, now_ns + NET_RESERVATION_NS);
	if (!is_eligible && !wakes)
		return false;

	sum_claims(memory, now_ns, &of_source, &of_all);
	is_eligible = is_eligible && has_capacity(memory, &of_source, source_limit(memory), 50, now_ns);
	is_granted = is_eligible && has_capacity(memory, &of_all, total_limit(memory), 75, now_ns);
	STORE(own->is_eligible, is_eligible);
	if (is_granted)
	{
		memory->reserved += wanted;
		memory->wanted = 0;
		STORE(own->reserved, memory->reserved);
		STORE(own->wanted, 0);
	}
	/* Each waiter that leaves the queue wakes the next.  Polling covers races and dead waiters. */
	if ((wakes || is_granted) && of_source.first != 0)
		latch_set(&memory->shm->latches[of_source.first]);
	if ((wakes || is_granted) && of_all.first != 0)
		latch_set(&memory->shm->latches[of_all.first]);
	return is_granted;
}

/* Freeing memory does not clear the hint.  Until it is set, every queue has plenty to spare. */
void
session_memory_refresh(SessionMemory *memory)
{
	if (unlikely(memory->gate.is_tight || LOAD(*memory->shm->memory_is_tight) != 0))
		sum_claims(memory, UINT64_MAX, &(Demand){0}, &(Demand){0});
}

uint64_t
session_memory_before_read(SessionMemory *memory)
{
	NetGate *gate = &memory->gate;
	uint32_t live = LOAD(memory->shm->requests->slots_live);
	uint64_t bytes;

	session_memory_refresh(memory);
	gate->window = Max(memory->limit / 4 / Max(live, 1), NET_WINDOW_MIN);

	/* One read must not start more calls than there is memory for, if only to reject them. */
	bytes = gate->window / 4;
	if (gate->is_tight)
		bytes = Min(bytes, gate->spare / Max(gate->rivals, 1) / MEMORY_PER_BYTE);
	return Max(Min(bytes + memory->reserved, session_memory_left(memory) / MEMORY_PER_BYTE),
			   READ_MIN);
}

/* Stream windows cannot hold back a flood of small writes, so TCP does. */
bool
session_memory_pauses_input(SessionMemory *memory, uint32_t calls)
{
	_Atomic uint64_t *waiting = &memory->shm->claims[memory->slot].waiting;
	uint64_t bytes = calls < WAITING_CALLS_MIN ? 0 : (uint64_t) calls * WAITING_CALL_BYTES;

	if (unlikely(LOAD(*waiting) != bytes))
		STORE(*waiting, bytes);
	if (likely(bytes == 0))
		return false;
	session_memory_refresh(memory);
	return Max(memory->waiting, bytes) >= memory->gate.spare;
}

bool
session_memory_is_overdrawn(const Shm *shm)
{
	uint64_t limit = shm->layout.backend_memory, taken = lent_to_slots(shm);

	if (likely(taken == 0))
		return false;
	for (uint32_t slot = session_memory_next_claimer(shm, 0); slot < MAX_SLOTS;
		 slot = session_memory_next_claimer(shm, slot + 1))
		taken += Min(LOAD(shm->claims[slot].memory_taken), limit);
	return taken > limit;
}

void
session_memory_init(SessionMemory *memory, Shm *shm, uint32_t slot, uint64_t limit,
					uint64_t largest_request)
{
	uint64_t least = Min(limit, largest_request + largest_request / 4);

	*memory = (SessionMemory){
		.budget = {.take = memory_take,
				   .give = memory_give,
				   .reserve = &memory->reserve,
				   .refuses_new = memory_refuses_new,
				   .take_spare = memory_take_spare,
				   .try_take = memory_try_take},
		.reserve = {.take = memory_take_reserve, .give = memory_give_reserve},
		.gate = {.reserve = memory_reserve, .window = NET_WINDOW_MIN},
		.shm = shm,
		.slot = slot,
		.limit = limit,
		.least = least,
		.own_limit = Max(limit - limit / HEADROOM_DIVISOR, least),
		.share = Min(limit, Max(Max(limit / 4, Min(limit / 2, SHARE_MIN)), largest_request)),
	};
	memory->left_by_others = memory->own_limit;
	STORE(shm->claims[slot].waiting, 0);
	show_claim(memory, 0);
	note_spare(memory);
}
