/*
 * frames.c
 *	  Gives new pages their frames, and takes these back.
 *
 * The kernel fills a frame with zeros when it gets memory, which costs as much as half a put.  So any
 * frame can hold any page, and a frame keeps its memory when its page is gone.
 *
 * The applier owns all of it.  Shm.page_frames and Shm.frame_states say how things are, and FramePool is only an
 * index into them.  The checkpointer names the pages that need their frames no longer [pagecache-15].
 *
 * src/backend/storage/pagecache/frames.c
 */
#include "rusd.h"

#include "base/ipc/positions.h"
#include "pagecache_int.h"

/* The most frames that lose their memory by one call of the kernel.  That takes about a millisecond. */
#define RUN_MOST 256

/*
 * Is the page, or one of its halves, in the frame?  Applier and checkpointer may each end one half at the same moment.  Both
 * store the state before they come here, so at least one of them sees that the frame is empty.
 */
static bool
needs_frame(const Shm *shm, uint64_t number)
{
	uint32_t state = atomic_load_explicit(&page_meta_of(shm, number)->state, memory_order_acquire);

	if (state != PAGE_SPLIT)
		return state == PAGE_RESIDENT || state == PAGE_LEAVING;
	atomic_thread_fence(memory_order_seq_cst);
	return needs_frame(shm, PAGE_HALF + 2 * number) || needs_frame(shm, PAGE_HALF + 2 * number + 1);
}

/* ---- checkpointer ---- */

void
frame_vacate(Shm *shm, uint64_t page)
{
	uint64_t bit = UINT64_C(1) << (page % 64);

	if (!needs_frame(shm, page) &&
		(atomic_fetch_or(&shm->vacated_pages[page / 64], bit) & bit) == 0)
		atomic_fetch_add(&shm->positions->frames_vacated, 1);
}

/* ---- applier ---- */

static void
set_state(const FramePool *pool, uint64_t frame, FrameState state)
{
	atomic_store_explicit(&pool->shm->frame_states[frame], (uint8_t) state, memory_order_relaxed);
}

static void
tell_counts(const FramePool *pool)
{
	ShmPositions *positions = pool->shm->positions;

	atomic_store_explicit(&positions->frames_filled, pool->filled, memory_order_relaxed);
	atomic_store_explicit(&positions->frames_given, pool->in_use + pool->collected,
						  memory_order_relaxed);
}

/* Enters a frame without a page into its set. */
static void
add_unused(FramePool *pool, uint64_t frame)
{
	bitmap_add(frame_state(pool->shm, frame) == FRAME_WARM ? &pool->warm : &pool->cold, frame);
}

Status
pool_create(FramePool *pool, Shm *shm, uint64_t pages_end)
{
	uint64_t filled = frames_with_memory(shm);
	Status status;

	Check(shm->layout.frame_count < UINT32_MAX);
	*pool = (FramePool){.shm = shm, .pages_end = pages_end};
	status = bitmap_create(&pool->warm, shm->layout.frame_count);
	if (status == RUSD_OK)
		status = bitmap_create(&pool->cold, shm->layout.frame_count);
	for (; status == RUSD_OK && pool->filled < filled; pool->end++)
	{
		pool->filled += frame_state(shm, pool->end) != FRAME_COLD;
		if (frame_state(shm, pool->end) == FRAME_IN_USE)
			pool->in_use++;
		else
			add_unused(pool, pool->end);
	}
	pool->collected =
		atomic_load_explicit(&shm->positions->frames_given, memory_order_relaxed) - pool->in_use;
	return status;
}

void
pool_destroy(FramePool *pool)
{
	bitmap_destroy(&pool->warm);
	bitmap_destroy(&pool->cold);
}

void
pool_take_back(FramePool *pool, uint64_t page)
{
	_Atomic uint32_t *place = &pool->shm->page_frames[page];
	uint32_t number = atomic_load_explicit(place, memory_order_relaxed);

	if (number != 0 && !needs_frame(pool->shm, page))
	{
		atomic_store_explicit(place, 0, memory_order_relaxed);
		set_state(pool, number - 1, FRAME_WARM);
		bitmap_add(&pool->warm, number - 1);
		pool->in_use--;
	}
	tell_counts(pool);
}

/* The checkpointer goes round in the same direction, so the next bit is usually near. */
void
pool_collect(FramePool *pool)
{
	Shm *shm = pool->shm;
	uint64_t vacated = atomic_load_explicit(&shm->positions->frames_vacated, memory_order_acquire);

	while (pool->collected < vacated)
	{
		_Atomic uint64_t *word = &shm->vacated_pages[pool->vacated_word];

		if (atomic_load_explicit(word, memory_order_relaxed) == 0)
		{
			if (++pool->vacated_word * 64 >= pool->pages_end)
				pool->vacated_word = 0;
			continue;
		}
		for (uint64_t bits = atomic_exchange(word, 0); bits != 0; bits &= bits - 1)
		{
			pool->collected++;
			pool_take_back(pool, pool->vacated_word * 64 + (uint64_t) __builtin_ctzll(bits));
		}
	}
}

static void
let_go_of_held(FramePool *pool)
{
	while (pool->held.bits != 0)
		add_unused(pool, neighbours_take(&pool->held));
}

/* Returns the set that the next frame comes from.  It is not empty, because there are as many frames as pages. */
static Bitmap *
next_set(FramePool *pool)
{
	if (unlikely(pool->warm.members == 0))
		pool_collect(pool);
	if (unlikely(pool->warm.members + pool->cold.members == 0))
	{
		uint64_t end = Min(AlignUp(pool->end + 1, 64), pool->shm->layout.frame_count);

		if (pool->end == end)
			let_go_of_held(pool);
		while (pool->end < end)
			add_unused(pool, pool->end++);
	}
	return pool->warm.members > 0 ? &pool->warm : &pool->cold;
}

static uint64_t
take_lowest(FramePool *pool)
{
	Bitmap *set = next_set(pool);
	uint64_t frame = bitmap_lowest(set);
	uint64_t next;

	bitmap_remove(set, frame);
	/* The processor finds the next frame while the caller fills this one. */
	next = bitmap_lowest(set);
	if (next != PAGE_NONE)
	{
		prefetch(pool->shm->frames + next * PAGE_BYTES);
		prefetch(pool->shm->frames + next * PAGE_BYTES + HALF_BYTES);
	}
	return frame;
}

void
pool_give(FramePool *pool, uint64_t page, bool together)
{
	_Atomic uint32_t *place = &pool->shm->page_frames[page];
	uint64_t frame;

	if (atomic_load_explicit(place, memory_order_relaxed) != 0)
		return;
	/* No frame gets memory beyond the buffers while a warm one is free. */
	if (unlikely(pool->filled >= pool->shm->layout.buffer_count))
	{
		let_go_of_held(pool);
		together = false;
	}
	if (together && pool->held.bits == 0)
		pool->held = bitmap_take_neighbours(next_set(pool));
	frame = together ? neighbours_take(&pool->held) : take_lowest(pool);
	pool->filled += frame_state(pool->shm, frame) == FRAME_COLD;
	pool->in_use++;
	pool->pages_end = Max(pool->pages_end, page + 1);
	set_state(pool, frame, FRAME_IN_USE);
	atomic_store_explicit(place, (uint32_t) frame + 1, memory_order_relaxed);
	tell_counts(pool);
}

/* For each call the kernel has to look at every process.  So a run also goes over frames that have no memory. */
bool
pool_shrink(FramePool *pool)
{
	Shm *shm = pool->shm;
	uint64_t first, count = 0;

	pool_collect(pool);
	let_go_of_held(pool);
	if (pool->warm.members == 0)
		return false;
	while (pool->hand < pool->end && !bitmap_has(&pool->warm, pool->hand))
		pool->hand++;
	if (pool->hand == pool->end)
		pool->hand = bitmap_lowest(&pool->warm);
	for (first = pool->hand;
		 pool->hand < pool->end && count < RUN_MOST && frame_state(shm, pool->hand) != FRAME_IN_USE;
		 pool->hand++)
		count += frame_state(shm, pool->hand) == FRAME_WARM;
	if (!shm_frames_empty(shm, first * PAGE_BYTES, (pool->hand - first) * PAGE_BYTES))
		return false;
	for (uint64_t frame = first; frame < pool->hand; frame++)
	{
		if (frame_state(shm, frame) != FRAME_WARM)
			continue;
		bitmap_remove(&pool->warm, frame);
		set_state(pool, frame, FRAME_COLD);
		add_unused(pool, frame);
	}
	pool->filled -= count;
	tell_counts(pool);
	return true;
}
