/*
 * arena.h
 *	  Memory that is freed as a whole and counted against a budget.
 *
 * An arena takes its memory in chunks, and a budget limits how much it may take.  A budget counts
 * what a process has allocated beyond its fixed part.  For backends the limit comes from
 * --backend-memory (session/memory.h).
 *
 * When the budget is used up, arena_alloc() returns NULL and the request fails with
 * RUSD_MEMORY_EXCEEDED.  So one request fails, and the OOM killer does not end the whole node.  The
 * budget counts whole chunks, with their headers and unused ends.
 *
 * An arena belongs to one process and is used by one caller at a time.
 *
 * src/include/base/utils/arena.h
 */
#ifndef UTILS_ARENA_H
#define UTILS_ARENA_H

typedef struct MemoryBudget MemoryBudget;

/* As memory runs out, the last of these is refused first. */
typedef enum NewWork
{
	NEW_CALL,
	NEW_KEEPALIVE,  /* a stream of lease renewals */
	NEW_LONG_LIVED, /* any other call or watch that holds its memory until the client ends it */
} NewWork;
struct MemoryBudget
{
	/* take() returns false if the budget is used up.  give() never fails. */
	bool (*take)(MemoryBudget *budget, size_t bytes);
	void (*give)(MemoryBudget *budget, size_t bytes);
	/*
	 * Counts the same memory, but may take a little more.  Only for what a whole connection would
	 * end without.  NULL: there is no such reserve.
	 */
	MemoryBudget *reserve;
	/* Is so little left that more urgent work needs it?  NULL: never. */
	bool (*refuses_new)(MemoryBudget *budget, NewWork work);
	/* Like take(), but only while memory is plentiful.  NULL: there is never any to spare. */
	bool (*take_spare)(MemoryBudget *budget, size_t bytes);
	/* Like take(), but a failure is not counted as a refusal.  NULL: take() counts none. */
	bool (*try_take)(MemoryBudget *budget, size_t bytes);
};

/* For memory that only saves time.  A failure is not a refused request.  `budget` may be NULL. */
static inline bool
budget_take_spare(MemoryBudget *budget, size_t bytes)
{
	return budget != NULL && budget->take_spare != NULL && budget->take_spare(budget, bytes);
}

/* Would budget_take_spare() succeed? */
static inline bool
budget_has_spare(MemoryBudget *budget, size_t bytes)
{
	if (!budget_take_spare(budget, bytes))
		return false;
	budget->give(budget, bytes);
	return true;
}

/* Would take() succeed now?  For a caller that can wait, so a lack does not count as a refusal. */
static inline bool
budget_has_space(MemoryBudget *budget, size_t bytes)
{
	if (!(budget->try_take != NULL ? budget->try_take : budget->take)(budget, bytes))
		return false;
	budget->give(budget, bytes);
	return true;
}

/* Whoever is about to begin something new for a client asks this first. */
static inline bool
budget_admits(MemoryBudget *budget, NewWork work)
{
	return budget->refuses_new == NULL || !budget->refuses_new(budget, work);
}

typedef struct ArenaChunk ArenaChunk;
typedef struct Arena
{
	MemoryBudget *budget; /* NULL: unlimited */
	ArenaChunk *chunks;   /* a list; arena_alloc() fills the first one */
	uint8_t *next;        /* the next free byte of the first chunk */
	uint8_t *end;
	size_t taken; /* sum of the sizes of all chunks, in bytes */
	size_t first; /* size of the first chunk; 0: the usual one */
} Arena;

/*
 * Size of the first chunk for an arena that has little in it, and for long.  A client may have ten
 * thousand of them.
 */
#define ARENA_LEAST 512

/* An Arena of zeros needs no arena_init(): it is valid and has no budget. */
extern void arena_init(Arena *arena, MemoryBudget *budget);
/* The address is a multiple of 16, and differs for each call, even for 0 bytes. */
extern void *arena_alloc(Arena *arena, size_t size);
extern void *arena_zalloc(Arena *arena, size_t size);
/* Takes no more than `size`, from MemoryBudget.reserve.  For after arena_alloc() has failed. */
extern void *arena_alloc_reserved(Arena *arena, size_t size);

typedef struct ArenaMark
{
	Arena arena;
	ArenaChunk *second; /* large allocations are inserted before it */
} ArenaMark;

extern ArenaMark arena_mark(const Arena *arena);
/* Frees all that was allocated since the mark.  The arena must not have been reset meanwhile. */
extern void arena_rewind(Arena *arena, const ArenaMark *mark);
/* Frees everything, but may keep one small chunk, which the budget still counts. */
extern void arena_reset(Arena *arena);
/* Frees everything.  The arena may be used again. */
extern void arena_destroy(Arena *arena);

#endif /* UTILS_ARENA_H */
