/*
 * warming.c
 *	  Prefaults frames on another core, just before the applier allocates them.
 *
 * This thread of the applier runs while many cold frames are allocated: in a long replay, and while
 * sustained writes grow the store.  The applier would otherwise spend half its time in page faults.
 * It must be a thread, because another process has its own page tables.
 *
 * The applier allocates the lowest cold frame [pagecache-15], so the thread knows which come next.
 * It writes neither pages nor counters, so prefaulted frames still count as cold, and the applier
 * releases the unused ones when the thread exits.  Without the thread, or before Linux 5.14, the
 * applier is only slower.
 *
 * src/backend/storage/applier/warming.c
 */
#include "rusd.h"

#include <time.h>

#include "applier_int.h"
#include "base/ipc/positions.h"
#include "base/port/madvise.h"
#include "base/port/thread.h"

/* Frames per step.  The thread is at most two steps ahead. */
#define STEP_FRAMES 256
/* The thread starts if STEP_FRAMES frames were faulted in during this interval. */
#define CHECK_INTERVAL_NS UINT64_C(100000000)
/* The thread exits if the applier does not reach its frames within this time. */
#define IDLE_TIMEOUT_MS 1000
#define STACK_BYTES (256 * 1024)

/* While the thread runs, it owns the fields up to `is_unsupported`. */
static struct
{
	/* Prefaulted frames that are still unallocated lie in [taken, next). */
	uint64_t taken;
	uint64_t next;
	bool is_unsupported;
	bool is_running;
	Thread thread;
	uint64_t filled; /* frames_with_memory() at `checked_ns` */
	uint64_t checked_ns;
} warming;

static bool
is_cold(const Shm *shm, uint64_t frame)
{
	return frame < shm->layout.frame_count && frame_state(shm, frame) == FRAME_COLD;
}

/* Is there buffer capacity for the frames that the thread prefaults? */
static bool
may_prefault(const Shm *shm)
{
	return !frames_are_many(shm) && frames_with_memory(shm) + 2 * STEP_FRAMES <= frames_most(shm);
}

/*
 * Advances *first to the next cold frame before `end`, and returns the length of the cold run
 * there, up to `max_frames`.  Testing one frame per kernel page keeps the run aligned even while
 * the applier allocates from it.
 */
static uint64_t
cold_run(const Shm *shm, uint64_t *first, uint64_t end, uint64_t max_frames)
{
	uint64_t run = 0;

	while (*first < end && !is_cold(shm, *first))
		*first = Min(*first + shm->frames_per_page, end);
	while (run < Min(max_frames, end - *first) && is_cold(shm, *first + run))
		run += shm->frames_per_page;
	return Min(run, end - *first);
}

/* Returns false if the thread must exit. */
static bool
prefault_step(const Shm *shm)
{
	for (uint64_t left = STEP_FRAMES; left > 0;)
	{
		uint64_t run = cold_run(shm, &warming.next, shm->layout.frame_count, left);
		uint8_t *frames = shm->frames + warming.next * PAGE_BYTES;

		if (run == 0)
			return false;
		warming.next += run;
		left -= run;
		if (madvise(frames, run * PAGE_BYTES, MADV_POPULATE_WRITE) != 0)
		{
			warming.is_unsupported = errno == EINVAL;
			return false;
		}
	}
	return true;
}

static void *
prefault_main(void *arg)
{
	const Shm *shm = arg;
	uint64_t previous_end = 0; /* of the previous step */

	while (may_prefault(shm) && prefault_step(shm))
	{
		for (int waited = 0; previous_end > 0 && is_cold(shm, previous_end - 1); waited++)
		{
			if (waited == IDLE_TIMEOUT_MS)
				return NULL;
			(void) nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
		}
		warming.taken = previous_end;
		previous_end = warming.next;
	}
	return NULL;
}

static void
warming_begin(Shm *shm)
{
	if (warming.is_unsupported || !may_prefault(shm))
		return;
	warming.taken = warming.next = 0;
	warming.is_running = thread_start(&warming.thread, STACK_BYTES, 0, prefault_main, shm) == 0;
}

/* Unused prefaulted frames are not accounted for, so their memory is released. */
static void
warming_end(Shm *shm)
{
	uint64_t run;

	warming.is_running = false;
	if (!frames_are_limited(shm))
		return;
	for (uint64_t first = warming.taken;
		 (run = cold_run(shm, &first, warming.next, UINT64_MAX)) > 0; first += run)
		(void) shm_frames_empty(shm, first * PAGE_BYTES, run * PAGE_BYTES);
}

void
warming_step(Shm *shm, uint64_t now)
{
	uint64_t filled, applied;

	if (now - warming.checked_ns < CHECK_INTERVAL_NS)
		return;
	filled = frames_with_memory(shm);
	applied = atomic_load_explicit(&shm->positions->applied_index, memory_order_relaxed);
	if (warming.is_running && thread_try_join(&warming.thread))
		warming_end(shm);
	else if (!warming.is_running &&
			 (filled >= warming.filled + STEP_FRAMES || replay_is_long(shm, applied)))
		warming_begin(shm);
	warming.filled = filled;
	warming.checked_ns = now;
}
