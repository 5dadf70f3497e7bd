/*
 * frames.c
 *	  Allocates frames for new pages, and reclaims them.
 *
 * The kernel zeroes a frame when it is faulted in, which costs as much as half a put.  So any frame
 * can hold any page, and a frame keeps its memory after its page is gone.
 *
 * The applier owns this state.  Shm.page_frames and Shm.frame_states are authoritative, and
 * FramePool only indexes them.  The checkpointer marks the pages that no longer need their frames
 * [pagecache-15].
 *
 * Kernel pages of 16 or 64 KiB hold several frames, which are either all cold or all have memory [pagecache-18].
 *
 * src/backend/storage/pagecache/frames.c
 */
#include "rusd.h"

#include "base/ipc/positions.h"
#include "pagecache_int.h"

/* Frames released by one system call, which then takes about 1 ms. */
#define SHRINK_FRAMES_MAX 256

/*
 * Is the page, or one of its halves, in the frame?  The applier and the checkpointer may each
 * release one half concurrently.  Both store the state first, so at least one sees that the frame
 * is empty.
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
publish_counts(const FramePool *pool)
{
	ShmPositions *positions = pool->shm->positions;

	atomic_store_explicit(&positions->frames_filled, pool->filled, memory_order_relaxed);
	atomic_store_explicit(&positions->frames_stranded, pool->stranded, memory_order_relaxed);
	atomic_store_explicit(&positions->frames_given, pool->in_use + pool->collected,
						  memory_order_relaxed);
}

/* Adds an unused frame to the warm or the cold set. */
static void
add_unused(FramePool *pool, uint64_t frame)
{
	bitmap_add(frame_state(pool->shm, frame) == FRAME_WARM ? &pool->warm : &pool->cold, frame);
}

/* Returns the first frame of the kernel page that holds `frame`. */
static uint64_t
kernel_page_begin(const Shm *shm, uint64_t frame)
{
	return frame & ~(shm->frames_per_page - 1);
}

static uint64_t
kernel_page_end(const Shm *shm, uint64_t frame)
{
	return Min(kernel_page_begin(shm, frame) + shm->frames_per_page, shm->layout.frame_count);
}

/* Counts the frames with this state in the kernel page that holds `frame`. */
static uint64_t
count_in_kernel_page(const Shm *shm, uint64_t frame, FrameState state)
{
	uint64_t count = 0;

	for (uint64_t i = kernel_page_begin(shm, frame); i < kernel_page_end(shm, frame); i++)
		count += frame_state(shm, i) == state;
	return count;
}

static uint64_t
stranded_in_kernel_page(const Shm *shm, uint64_t frame)
{
	if (likely(shm->frames_per_page == 1) || count_in_kernel_page(shm, frame, FRAME_IN_USE) == 0)
		return 0;
	return count_in_kernel_page(shm, frame, FRAME_WARM);
}

/* Changes a frame with memory from warm to in use, or back. */
static void
set_use(FramePool *pool, uint64_t frame, FrameState state)
{
	pool->stranded -= stranded_in_kernel_page(pool->shm, frame);
	set_state(pool, frame, state);
	pool->stranded += stranded_in_kernel_page(pool->shm, frame);
}

/* The first write to a cold frame faults in its whole kernel page. */
static void
warm_kernel_page(FramePool *pool, uint64_t frame)
{
	const Shm *shm = pool->shm;

	for (uint64_t i = kernel_page_begin(shm, frame); i < kernel_page_end(shm, frame); i++)
	{
		Assert(frame_state(shm, i) == FRAME_COLD);
		set_state(pool, i, FRAME_WARM);
		pool->filled++;
		if (bitmap_has(&pool->cold, i))
		{
			bitmap_remove(&pool->cold, i);
			bitmap_add(&pool->warm, i);
		}
	}
}

Status
pool_create(FramePool *pool, Shm *shm, uint64_t pages_end)
{
	uint64_t filled = frames_with_memory(shm);
	Status status;

	/* next_set() adds 64 frames at a time, which must be whole kernel pages. */
	Check(shm->layout.frame_count < UINT32_MAX && 64 % shm->frames_per_page == 0);
	*pool = (FramePool){.shm = shm, .pages_end = pages_end};
	status = bitmap_create(&pool->warm, shm->layout.frame_count);
	if (status == RUSD_OK)
		status = bitmap_create(&pool->cold, shm->layout.frame_count);
	for (; status == RUSD_OK && pool->filled < filled; pool->end++)
	{
		pool->filled += frame_state(shm, pool->end) != FRAME_COLD;
		if (pool->end == kernel_page_begin(shm, pool->end))
			pool->stranded += stranded_in_kernel_page(shm, pool->end);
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
pool_reclaim_frame(FramePool *pool, uint64_t page)
{
	_Atomic uint32_t *mapping = &pool->shm->page_frames[page];
	uint32_t number = atomic_load_explicit(mapping, memory_order_relaxed);

	if (number != 0 && !needs_frame(pool->shm, page))
	{
		atomic_store_explicit(mapping, 0, memory_order_relaxed);
		set_use(pool, number - 1, FRAME_WARM);
		bitmap_add(&pool->warm, number - 1);
		pool->in_use--;
	}
	publish_counts(pool);
}

/* The checkpointer sweeps in the same direction, so the next bit is usually near. */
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
			pool_reclaim_frame(pool, pool->vacated_word * 64 + (uint64_t) __builtin_ctzll(bits));
		}
	}
}

static void
release_held_frames(FramePool *pool)
{
	while (pool->held.bits != 0)
		add_unused(pool, neighbours_take(&pool->held));
}

/* Returns the set to allocate from.  It is not empty, because there are as many frames as pages. */
static Bitmap *
next_set(FramePool *pool)
{
	if (unlikely(pool->warm.members == 0))
		pool_collect(pool);
	if (unlikely(pool->warm.members + pool->cold.members == 0))
	{
		uint64_t end = Min(AlignUp(pool->end + 1, 64), pool->shm->layout.frame_count);

		if (pool->end == end)
			release_held_frames(pool);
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
	/* Prefetch the next frame while the caller fills this one. */
	next = bitmap_lowest(set);
	if (next != PAGE_NONE)
	{
		prefetch(pool->shm->frames + next * PAGE_BYTES);
		prefetch(pool->shm->frames + next * PAGE_BYTES + HALF_BYTES);
	}
	return frame;
}

void
pool_allocate_frame(FramePool *pool, uint64_t page, bool together)
{
	_Atomic uint32_t *mapping = &pool->shm->page_frames[page];
	_Atomic uint64_t *peak = &pool->shm->positions->frames_peak;
	uint64_t frame;

	if (atomic_load_explicit(mapping, memory_order_relaxed) != 0)
		return;
	/* Beyond the buffer size, no cold frame is faulted in while a warm one is free. */
	if (unlikely(pool->filled >= frames_allowed(pool->shm)))
	{
		release_held_frames(pool);
		together = false;
	}
	if (together && pool->held.bits == 0)
		pool->held = bitmap_take_neighbours(next_set(pool));
	frame = together ? neighbours_take(&pool->held) : take_lowest(pool);
	if (frame_state(pool->shm, frame) == FRAME_COLD)
		warm_kernel_page(pool, frame);
	pool->in_use++;
	if (pool->in_use > atomic_load_explicit(peak, memory_order_relaxed))
		atomic_store_explicit(peak, pool->in_use, memory_order_relaxed);
	pool->pages_end = Max(pool->pages_end, page + 1);
	set_use(pool, frame, FRAME_IN_USE);
	atomic_store_explicit(mapping, (uint32_t) frame + 1, memory_order_relaxed);
	publish_counts(pool);
}

/* Moves the hand, with wraparound, to a kernel page that has only warm frames.  There must be one. */
static void
find_unused_kernel_page(FramePool *pool)
{
	const Shm *shm = pool->shm;

	for (;; pool->hand = kernel_page_end(shm, pool->hand))
	{
		if (pool->hand == pool->end)
			pool->hand = kernel_page_begin(shm, bitmap_lowest(&pool->warm));
		if (bitmap_has(&pool->warm, pool->hand) && stranded_in_kernel_page(shm, pool->hand) == 0)
			return;
	}
}

/* Each system call has to visit every process, so a run also extends across cold frames. */
bool
pool_shrink(FramePool *pool)
{
	Shm *shm = pool->shm;
	uint64_t first, count = 0;

	pool_collect(pool);
	release_held_frames(pool);
	Check(pool->stranded <= pool->warm.members);
	if (pool->warm.members == pool->stranded)
		return false;
	find_unused_kernel_page(pool);
	first = pool->hand;
	while (pool->hand < pool->end && count < SHRINK_FRAMES_MAX &&
		   count_in_kernel_page(shm, pool->hand, FRAME_IN_USE) == 0)
	{
		count += count_in_kernel_page(shm, pool->hand, FRAME_WARM);
		pool->hand = kernel_page_end(shm, pool->hand);
	}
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
	publish_counts(pool);
	return true;
}
