/*
 * mem.c
 *	  The memory of a session: nghttp2's allocator, and buffers that grow as bytes come in.
 *
 * For backends.  nghttp2 gets blocks of a few sizes, cut from slabs that the session's budget pays
 * for.  Each block has a header of 16 bytes with its size class.  Slabs are freed only together
 * with the session.  So a connection keeps as much memory as it needed at its busiest.  Blocks that
 * are too large for the classes are freed at once.  So are all blocks until the connection has had a
 * few streams: slabs pay off only with reuse, and a client that just watches would leave them empty.
 *
 * src/backend/network/net/mem.c
 */
#include "rusd.h"

#include "base/port/discard.h"
#include "net_int.h"

#define STREAMS_WITHOUT_SLABS 16
/* nghttp2's frame buffer has room for a header, a padding length and the longest payload. */
#define FRAME_BUFFER_BYTES (FRAME_HEADER_BYTES + 1 + 16384)
#define SLAB_FIRST (8 * 1024)
#define SLAB_NEXT (16 * 1024)
/* A new stream is accepted only if this much memory is left, which is more than a stream needs. */
#define STREAM_RESERVE (4 * 1024)
/*
 * The same limit if there are no slabs (POOLED is 0).  The budget can then refuse any single block
 * of the stream, so more memory must be left.
 */
#define STREAM_RESERVE_UNPOOLED (16 * 1024)
#define FETCHED_AHEAD (4 * CACHE_LINE)
#define CLASS_LARGE MEM_CLASSES
/* The address sanitizer must see each block by itself, so there are no slabs for it. */
#ifdef __SANITIZE_ADDRESS__
#define POOLED 0
#else
#define POOLED 1
#endif

struct MemBlock
{
	size_t class; /* the size class, or CLASS_LARGE */
	union
	{
		MemBlock *next; /* the next free block, if this one is free */
		size_t size;    /* the size of a large block, with this header */
	};
};

struct MemSlab
{
	MemSlab *next;
	size_t size;
};

StaticAssert(sizeof(MemBlock) == 16 && sizeof(MemSlab) == 16, "blocks are aligned to 16");

static void *table_malloc(size_t size, void *arg);
static void table_free(void *block, void *arg);
static void *table_calloc(size_t count, size_t size, void *arg);
static void *table_realloc(void *block, size_t size, void *arg);

void
mem_init(NetMem *mem, MemoryBudget *budget)
{
	*mem = (NetMem){.budget = budget->reserve != NULL ? budget->reserve : budget};
	mem->table = (nghttp2_mem){
		.mem_user_data = mem,
		.malloc = table_malloc,
		.free = table_free,
		.calloc = table_calloc,
		.realloc = table_realloc,
	};
}

void
mem_destroy(NetMem *mem)
{
	Check(mem->large_bytes == 0);
	if (mem->is_slab_reserved)
		mem->budget->give(mem->budget, SLAB_FIRST);
	for (MemSlab *slab = mem->slabs, *next; slab != NULL; slab = next)
	{
		next = slab->next;
		mem->budget->give(mem->budget, slab->size);
		free(slab);
	}
	mem->slabs = NULL;
}

void
mem_trim(NetMem *mem)
{
	if (mem->frame_buffer != NULL)
		discard_pages(mem->frame_buffer, FRAME_BUFFER_BYTES);
}

static bool
add_slab(NetMem *mem)
{
	size_t size = mem->slabs == NULL ? SLAB_FIRST : SLAB_NEXT;
	MemSlab *slab;

	if (!mem->is_slab_reserved && !mem->budget->take(mem->budget, size))
		return false;
	mem->is_slab_reserved = false;
	slab = malloc(size);
	if (slab == NULL)
	{
		mem->budget->give(mem->budget, size);
		return false;
	}
	slab->size = size;
	slab->next = mem->slabs;
	mem->slabs = slab;
	mem->next = (uint8_t *) (slab + 1);
	mem->end = (uint8_t *) slab + size;
	return true;
}

bool
mem_reserve(NetMem *mem)
{
	if (POOLED && unlikely(mem->slabs == NULL) && ++mem->streams <= STREAMS_WITHOUT_SLABS)
	{
		/* mem_alloc() falls back on this slab if the budget refuses a single block. */
		if (!mem->is_slab_reserved)
			mem->is_slab_reserved = mem->budget->take(mem->budget, SLAB_FIRST);
		return mem->is_slab_reserved;
	}
	if (POOLED)
		return mem->end - mem->next >= STREAM_RESERVE || add_slab(mem);
	if (!mem->budget->take(mem->budget, STREAM_RESERVE_UNPOOLED))
		return false;
	mem->budget->give(mem->budget, STREAM_RESERVE_UNPOOLED);
	return true;
}

void *
mem_alloc_single(NetMem *mem, size_t size)
{
	size_t with_header = size + sizeof(MemBlock);
	MemBlock *block;

	if (!mem->budget->take(mem->budget, with_header))
		return NULL;
	block = malloc(with_header);
	if (block == NULL)
	{
		mem->budget->give(mem->budget, with_header);
		return NULL;
	}
	block->class = CLASS_LARGE;
	block->size = with_header;
	mem->large_bytes += with_header;
	if (unlikely(size == FRAME_BUFFER_BYTES) && mem->is_starting)
		mem->frame_buffer = block + 1;
	return block + 1;
}

void *
mem_alloc(NetMem *mem, size_t size)
{
	size_t with_header, class;
	MemBlock *block;

	if (unlikely(size > SIZE_MAX / 2))
		return NULL;
	with_header = size + sizeof(MemBlock);
	class = with_header <= 32 ? 0 : (size_t) (64 - __builtin_clzll((with_header - 1) >> 5));
	if (unlikely(class >= MEM_CLASSES || mem->slabs == NULL))
	{
		void *single = mem_alloc_single(mem, size);

		if (single != NULL || class >= MEM_CLASSES || !mem->is_slab_reserved)
			return single;
	}
	block = mem->free[class];
	if (likely(block != NULL))
	{
		mem->free[class] = block->next;
		/* nghttp2 takes blocks of one size for one stream after the other. */
		prefetch_bytes(block->next, Min(with_header, FETCHED_AHEAD));
		return block + 1;
	}
	with_header = (size_t) 32 << class;
	if (unlikely((size_t) (mem->end - mem->next) < with_header) && !add_slab(mem))
		return NULL;
	block = (MemBlock *) mem->next;
	mem->next += with_header;
	block->class = class;
	return block + 1;
}

void
mem_free(NetMem *mem, void *pointer)
{
	MemBlock *block;

	if (pointer == NULL)
		return;
	block = (MemBlock *) pointer - 1;
	if (unlikely(block->class == CLASS_LARGE))
	{
		if (pointer == mem->frame_buffer)
			mem->frame_buffer = NULL;
		mem->large_bytes -= block->size;
		mem->budget->give(mem->budget, block->size);
		free(block);
		return;
	}
	block->next = mem->free[block->class];
	mem->free[block->class] = block;
}

static void *
table_malloc(size_t size, void *arg)
{
	return mem_alloc(arg, size);
}

static void
table_free(void *block, void *arg)
{
	mem_free(arg, block);
}

static void *
table_calloc(size_t count, size_t size, void *arg)
{
	void *block;

	if (size != 0 && count > SIZE_MAX / size)
		return NULL;
	block = mem_alloc(arg, count * size);
	if (block != NULL)
		memset(block, 0, count * size);
	return block;
}

static void *
table_realloc(void *pointer, size_t size, void *arg)
{
	MemBlock *block;
	size_t old_size;
	void *moved;

	if (pointer == NULL)
		return mem_alloc(arg, size);
	block = (MemBlock *) pointer - 1;
	old_size =
		(block->class == CLASS_LARGE ? block->size : (size_t) 32 << block->class) - sizeof(*block);
	if (size <= old_size)
		return pointer;
	moved = mem_alloc(arg, size);
	if (moved == NULL)
		return NULL;
	memcpy(moved, pointer, old_size);
	mem_free(arg, pointer);
	return moved;
}

/* ---- buffers ---- */

#define ROOM_FIRST 256

bool
buffer_reserve(Buffer *buffer, MemoryBudget *budget, size_t more, size_t most)
{
	size_t needed = buffer->used + more;
	size_t room = Max(buffer->room, (size_t) ROOM_FIRST);
	uint8_t *data;

	if (needed <= buffer->room)
		return true;
	while (room < needed)
		room *= 2;
	room = Min(room, Max(most, needed));
	if (!budget->take(budget, room - buffer->room))
		return false;
	data = realloc(buffer->data, room);
	if (data == NULL)
	{
		budget->give(budget, room - buffer->room);
		return false;
	}
	buffer->data = data;
	buffer->room = room;
	return true;
}

bool
buffer_add(Buffer *buffer, MemoryBudget *budget, const void *data, size_t length, size_t most)
{
	if (!buffer_reserve(buffer, budget, length, most))
		return false;
	if (length > 0)
		memcpy(buffer->data + buffer->used, data, length);
	buffer->used += length;
	return true;
}

void
buffer_free(Buffer *buffer, MemoryBudget *budget)
{
	if (buffer->room > 0)
		budget->give(budget, buffer->room);
	free(buffer->data);
	*buffer = (Buffer){0};
}
