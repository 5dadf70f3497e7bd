/*
 * arena.c
 *	  Memory that is allocated in pieces and freed all at once.
 *
 * Runs in any process.  An arena takes memory from malloc() in chunks.  The first chunk has
 * ARENA_SMALL bytes.  Each further one is twice as large as the one before, up to ARENA_LARGE.  So
 * a small client request needs at most one malloc(), and a large one needs only a few.  After a
 * reset the first chunk is there already.
 *
 * An allocation that would fill more than a quarter of the next chunk gets a chunk of its own.  The
 * arena then goes on filling the chunk that it had.
 *
 * src/backend/base/utils/arena.c
 */
#include "rusd.h"

#include "base/utils/arena.h"

#define ARENA_SMALL 4096
#define ARENA_LARGE 131072
#define ARENA_ALIGN 16

struct ArenaChunk
{
	ArenaChunk *next;
	size_t size; /* bytes of the whole chunk, with this header */
};

StaticAssert(sizeof(ArenaChunk) % ARENA_ALIGN == 0, "what follows the header is aligned");

void
arena_init(Arena *arena, MemoryBudget *budget)
{
	*arena = (Arena){.budget = budget};
}

static ArenaChunk *
take_chunk(Arena *arena, size_t size)
{
	ArenaChunk *chunk;

	if (arena->budget != NULL && !arena->budget->take(arena->budget, size))
		return NULL;
	chunk = malloc(size);
	if (chunk == NULL)
	{
		if (arena->budget != NULL)
			arena->budget->give(arena->budget, size);
		return NULL;
	}
	chunk->size = size;
	arena->taken += size;
	return chunk;
}

static void
give_chunk(Arena *arena, ArenaChunk *chunk)
{
	size_t size = chunk->size;

#ifdef RUSD_DEBUG
	memset(chunk, 0xdb, size);
#endif
	free(chunk);
	arena->taken -= size;
	if (arena->budget != NULL)
		arena->budget->give(arena->budget, size);
}

static void *
alloc_in_own_chunk(Arena *arena, size_t size)
{
	ArenaChunk *chunk = take_chunk(arena, sizeof(*chunk) + size);

	if (chunk == NULL)
		return NULL;
	if (arena->chunks != NULL)
	{
		chunk->next = arena->chunks->next;
		arena->chunks->next = chunk;
	}
	else
	{
		/* `end` stays NULL, so the next chunk has the first size, not twice this one. */
		chunk->next = NULL;
		arena->chunks = chunk;
	}
	return chunk + 1;
}

static size_t
first_size(const Arena *arena)
{
	return arena->first != 0 ? arena->first : ARENA_SMALL;
}

static void *
alloc_in_new_chunk(Arena *arena, size_t size)
{
	size_t first = first_size(arena);
	size_t want = arena->end == NULL ? first : 2 * arena->chunks->size;
	ArenaChunk *chunk;

	/* There may be thousands of arenas with a small first chunk, so theirs only double the total. */
	if (first < ARENA_SMALL)
		want = Min(want, arena->taken);
	want = Min(Max(want, first), ARENA_LARGE);
	/*
	 * A large allocation gets a chunk of its own, so that the rest of the present chunk can still
	 * be used.
	 */
	if (size > want / 4)
		return alloc_in_own_chunk(arena, size);
	chunk = take_chunk(arena, want);
	/* There is no memory for a whole chunk, but there may be enough for this allocation alone. */
	if (chunk == NULL)
		return alloc_in_own_chunk(arena, size);
	chunk->next = arena->chunks;
	arena->chunks = chunk;
	arena->next = (uint8_t *) (chunk + 1) + size;
	arena->end = (uint8_t *) chunk + chunk->size;
	return chunk + 1;
}

void *
arena_alloc(Arena *arena, size_t size)
{
	void *result;

	if (unlikely(size > SIZE_MAX / 4))
		return NULL;
	size = AlignUp(Max(size, (size_t) 1), ARENA_ALIGN);
	if (unlikely(size > (size_t) (arena->end - arena->next)))
		return alloc_in_new_chunk(arena, size);
	result = arena->next;
	arena->next += size;
	return result;
}

void *
arena_zalloc(Arena *arena, size_t size)
{
	void *result = arena_alloc(arena, size);

	if (result != NULL)
		memset(result, 0, size);
	return result;
}

void *
arena_alloc_reserved(Arena *arena, size_t size)
{
	MemoryBudget *budget = arena->budget;
	void *result;

	if (budget == NULL || budget->reserve == NULL)
		return NULL;
	arena->budget = budget->reserve;
	result = alloc_in_own_chunk(arena, size);
	arena->budget = budget;
	return result;
}

ArenaMark
arena_mark(const Arena *arena)
{
	return (ArenaMark){*arena, arena->chunks != NULL ? arena->chunks->next : NULL};
}

void
arena_rewind(Arena *arena, const ArenaMark *mark)
{
	for (ArenaChunk *chunk = arena->chunks, *next; chunk != mark->second; chunk = next)
	{
		next = chunk->next;
		if (chunk != mark->arena.chunks)
			give_chunk(arena, chunk);
	}
	Assert(arena->taken == mark->arena.taken);
	*arena = mark->arena;
	if (arena->chunks != NULL)
		arena->chunks->next = mark->second;
}

void
arena_reset(Arena *arena)
{
	ArenaChunk *kept = NULL;

	for (ArenaChunk *chunk = arena->chunks, *next; chunk != NULL; chunk = next)
	{
		next = chunk->next;
		if (kept == NULL && chunk->size == first_size(arena))
			kept = chunk;
		else
			give_chunk(arena, chunk);
	}
	arena->chunks = kept;
	arena->next = arena->end = NULL;
	if (kept != NULL)
	{
		kept->next = NULL;
		arena->next = (uint8_t *) (kept + 1);
		arena->end = (uint8_t *) kept + kept->size;
#ifdef RUSD_DEBUG
		memset(arena->next, 0xdb, (size_t) (arena->end - arena->next));
#endif
	}
}

void
arena_destroy(Arena *arena)
{
	for (ArenaChunk *chunk = arena->chunks, *next; chunk != NULL; chunk = next)
	{
		next = chunk->next;
		give_chunk(arena, chunk);
	}
	arena->chunks = NULL;
	arena->next = arena->end = NULL;
}
