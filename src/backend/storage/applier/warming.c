/*
 * warming.c
 *	  Gives frames their memory on another core, just before the applier takes them.
 *
 * A thread of process applier, which lives while many frames without memory are taken: in a long replay, and while
 * a storm of writes makes the store grow.  The applier would spend half of its time in page faults then.  It must be
 * a thread, because another process has page tables of its own.
 *
 * The applier takes the lowest cold frame [pagecache-15], so the thread knows which come next.  It writes nothing,
 * neither pages nor counts.  So the frames that it is ahead count as empty.  When it has ended, the applier makes
 * them so.  If there is no thread to be had, or the kernel is older than Linux 5.14, the applier only takes longer.
 *
 * src/backend/storage/applier/warming.c
 */
#include "rusd.h"

#include <time.h>

#include "applier_int.h"
#include "base/ipc/positions.h"
#include "base/port/madvise.h"
#include "base/port/thread.h"

/* The thread warms so many frames at a time, and is at most twice as many ahead. */
#define STEP_FRAMES 256
/* The applier looks this often.  The thread begins if as many frames have got memory since the last look. */
#define LOOK_NS UINT64_C(100000000)
/* It ends when the applier has not come to them after so many milliseconds. */
#define PATIENCE_MS 1000
#define STACK_BYTES (256 * 1024)

/* While the thread runs, it owns the fields up to `is_refused`. */
static struct
{
	/* Frames that were warmed, and are not taken yet, lie from `taken` to `next` - 1. */
	uint64_t taken;
	uint64_t next;
	bool is_refused;
	bool runs;
	Thread thread;
	uint64_t filled; /* frames_with_memory() at `looked_ns` */
	uint64_t looked_ns;
} warming;

static bool
is_cold(const Shm *shm, uint64_t frame)
{
	return frame < shm->layout.frame_count && frame_state(shm, frame) == FRAME_COLD;
}

/* Have the buffers room for the frames that the thread is ahead? */
static bool
has_room(const Shm *shm)
{
	return !frames_are_many(shm) && frames_with_memory(shm) + 2 * STEP_FRAMES <= frames_most(shm);
}

/*
 * Advances *first to the next cold frame before `end`.  Returns how many follow each other there, up to `most`.  It
 * looks at one frame of each kernel page, so the run consists of whole ones even if the applier is just taking one.
 */
static uint64_t
cold_run(const Shm *shm, uint64_t *first, uint64_t end, uint64_t most)
{
	uint64_t run = 0;

	while (*first < end && !is_cold(shm, *first))
		*first = Min(*first + shm->frames_per_page, end);
	while (run < Min(most, end - *first) && is_cold(shm, *first + run))
		run += shm->frames_per_page;
	return Min(run, end - *first);
}

/* Returns false if it cannot go on. */
static bool
warm_step(const Shm *shm)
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
			warming.is_refused = errno == EINVAL;
			return false;
		}
	}
	return true;
}

static void *
warm(void *arg)
{
	const Shm *shm = arg;
	uint64_t before = 0; /* the end of the step before this one */

	while (has_room(shm) && warm_step(shm))
	{
		for (int waited = 0; before > 0 && is_cold(shm, before - 1); waited++)
		{
			if (waited == PATIENCE_MS)
				return NULL;
			(void) nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
		}
		warming.taken = before;
		before = warming.next;
	}
	return NULL;
}

static void
warming_begin(Shm *shm)
{
	if (warming.is_refused || !has_room(shm))
		return;
	warming.taken = warming.next = 0;
	warming.runs = thread_start(&warming.thread, STACK_BYTES, 0, warm, shm) == 0;
}

/* Nobody counts the memory of frames that were warmed in vain, so it is given back. */
static void
warming_end(Shm *shm)
{
	uint64_t run;

	warming.runs = false;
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

	if (now - warming.looked_ns < LOOK_NS)
		return;
	filled = frames_with_memory(shm);
	applied = atomic_load_explicit(&shm->positions->applied_index, memory_order_relaxed);
	if (warming.runs && thread_try_join(&warming.thread))
		warming_end(shm);
	else if (!warming.runs &&
			 (filled >= warming.filled + STEP_FRAMES || replay_is_long(shm, applied)))
		warming_begin(shm);
	warming.filled = filled;
	warming.looked_ns = now;
}
