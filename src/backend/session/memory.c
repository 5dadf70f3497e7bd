/*
 * memory.c
 *	  Takes and gives back a backend's share of --backend-memory.
 *
 * src/backend/session/memory.c
 */
#include "rusd.h"

#include "ipc/slot.h"
#include "session/memory.h"

/* The backends of one source leave this part of the memory to others. */
#define OTHERS_PART 8

/* The most that this backend, those of its source, and all together may have claimed. */
typedef struct Limits
{
	uint64_t own;
	uint64_t of_source;
	uint64_t of_all;
} Limits;

/*
 * Claims this many bytes for this backend.  Returns false if its source, or all backends together, would then have
 * too much.
 *
 * Each backend stores its own claim, passes the fence, and then adds up all claims.  So if two
 * backends claim memory at the same time, at least one of them sees both claims.
 */
static bool
claim(SessionMemory *memory, uint64_t total, const Limits *limits)
{
	const Shm *shm = memory->shm;
	uint64_t most_of_one = memory->own_limit + MEMORY_RESERVE(memory->own_limit);
	SlotClaim *own = &shm->claims[memory->slot];
	uint32_t source = atomic_load_explicit(&own->source, memory_order_relaxed);
	uint64_t of_source = 0, of_all = 0;

	atomic_store_explicit(&own->memory_taken, total, memory_order_relaxed);
	atomic_thread_fence(memory_order_seq_cst);
	for (uint32_t slot = slot_next_live(shm, PROC_ESSENTIAL_COUNT); slot < MAX_SLOTS;
		 slot = slot_next_live(shm, slot + 1))
	{
		const SlotClaim *other = &shm->claims[slot];
		uint64_t taken =
			Min(atomic_load_explicit(&other->memory_taken, memory_order_relaxed), most_of_one);

		of_all += taken;
		if (atomic_load_explicit(&other->source, memory_order_relaxed) == source)
			of_source += taken;
	}
	if (of_source > limits->of_source || of_all > limits->of_all)
	{
		atomic_store_explicit(&own->memory_taken, memory->claimed, memory_order_relaxed);
		return false;
	}
	memory->claimed = total;
	return true;
}

static bool
take_within(SessionMemory *memory, size_t bytes, const Limits *limits)
{
	uint64_t own_limit = limits->own;
	uint64_t wanted = memory->used + bytes;

	/* More than own_limit may be claimed already, for the reserve. */
	if (unlikely(wanted > MEMORY_FREE + Min(memory->claimed, own_limit)))
	{
		uint64_t beyond = wanted - MEMORY_FREE;

		/* Claims a whole chunk if possible, so that the next requests need no claim. */
		if (bytes > own_limit || beyond > own_limit ||
			(!claim(memory, Min(AlignUp(beyond, MEMORY_CHUNK), own_limit), limits) &&
			 !claim(memory, beyond, limits)))
			return false;
	}
	memory->used = wanted;
	return true;
}

static bool
memory_take(MemoryBudget *budget, size_t bytes)
{
	SessionMemory *memory = (SessionMemory *) budget;
	Limits limits = {.own = memory->own_limit,
					 .of_source =
						 Max(memory->limit - memory->limit / OTHERS_PART, memory->own_limit),
					 .of_all = memory->limit};

	if (likely(take_within(memory, bytes, &limits)))
		return true;
	memory->refused++;
	return false;
}

static void
memory_give(MemoryBudget *budget, size_t bytes)
{
	SessionMemory *memory = (SessionMemory *) budget;
	uint64_t needed;

	Check(bytes <= memory->used);
	memory->used -= bytes;
	/* Keeps no chunk for the next request: thousands of idle connections would have all there is. */
	needed = AlignUp(memory->used - Min(memory->used, MEMORY_FREE), MEMORY_CHUNK);
	if (unlikely(memory->claimed > needed))
	{
		memory->claimed = needed;
		atomic_store_explicit(&memory->shm->claims[memory->slot].memory_taken, needed,
							  memory_order_relaxed);
	}
}

/* A call that waits for a lock, and a stream of keepalives, need memory again and again. */
static bool
memory_refuses_new(MemoryBudget *budget)
{
	SessionMemory *memory = (SessionMemory *) budget;
	bool is_tight = memory->used > MEMORY_FREE + memory->own_limit - memory->own_limit / 16;

	memory->refused += is_tight;
	return is_tight;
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
	Limits limits = {.own = memory->own_limit + MEMORY_RESERVE(memory->own_limit),
					 .of_source = UINT64_MAX,
					 .of_all = memory->limit + MEMORY_RESERVE(memory->limit)};

	return take_within(memory, bytes, &limits);
}

static void
memory_give_reserve(MemoryBudget *budget, size_t bytes)
{
	memory_give(&memory_of_reserve(budget)->budget, bytes);
}

void
session_memory_init(SessionMemory *memory, Shm *shm, uint32_t slot, uint64_t limit,
					uint64_t largest_request)
{
	*memory = (SessionMemory){
		.budget = {.take = memory_take,
				   .give = memory_give,
				   .reserve = &memory->reserve,
				   .refuses_new = memory_refuses_new},
		.reserve = {.take = memory_take_reserve, .give = memory_give_reserve},
		.shm = shm,
		.slot = slot,
		.limit = limit,
		.own_limit = Min(limit, Max(limit / 4, largest_request)),
	};
	atomic_store_explicit(&shm->claims[slot].memory_taken, 0, memory_order_relaxed);
}
