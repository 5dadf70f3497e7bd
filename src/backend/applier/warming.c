/*
 * warming.c
 *	  Gives frames their memory ahead of a long replay, on another core.
 *
 * A thread of process applier.  After a start no frame has memory, and a replay would spend half of its time in
 * page faults.  It must be a thread, because another process has page tables of its own.
 *
 * The applier takes the lowest free frame [pagecache-1], so the thread knows which come next.  It writes nothing,
 * neither pages nor counts.  So the frames that it is ahead count as empty, and they are the next to be taken.
 * If there is no thread to be had, or the kernel is older than Linux 5.14, the replay only takes longer.
 *
 * src/backend/applier/warming.c
 */
#include "rusd.h"

#include <pthread.h>
#include <signal.h>
#include <sys/mman.h>
#include <time.h>

#include "applier_int.h"
#include "ipc/positions.h"

#ifndef MADV_POPULATE_WRITE
#define MADV_POPULATE_WRITE 23
#endif

/* The thread warms so many frames at a time, and is at most twice as many ahead. */
#define STEP_FRAMES 256
/* It ends when the applier has not come to them after so many milliseconds. */
#define PATIENCE_MS 1000
#define STACK_BYTES (256 * 1024)

static bool
is_cold(const Shm *shm, uint64_t frame)
{
	return frame < shm->layout.frame_count &&
		   atomic_load_explicit(&shm->page_meta[frame].state, memory_order_relaxed) == PAGE_FREE;
}

/* Warms the next cold frames from *next on, and advances it.  Returns false if it cannot go on. */
static bool
warm_step(const Shm *shm, uint64_t *next)
{
	for (uint64_t left = STEP_FRAMES; left > 0;)
	{
		uint64_t run = 0;

		while (*next < shm->layout.frame_count && !is_cold(shm, *next))
			(*next)++;
		while (run < left && is_cold(shm, *next + run))
			run++;
		if (*next == shm->layout.frame_count ||
			madvise(shm->frames + *next * PAGE_BYTES, run * PAGE_BYTES, MADV_POPULATE_WRITE) != 0)
			return false;
		*next += run;
		left -= run;
	}
	return true;
}

static bool
has_much_left(const Shm *shm)
{
	return replay_is_long(
		shm, atomic_load_explicit(&shm->positions->applied_index, memory_order_relaxed));
}

static void *
warm(void *arg)
{
	const Shm *shm = arg;
	uint64_t next = 0;
	uint64_t before = PAGE_NONE; /* the last frame of the step before this one */

	while (has_much_left(shm) && warm_step(shm, &next))
	{
		for (int waited = 0; is_cold(shm, before); waited++)
		{
			if (waited == PATIENCE_MS || !has_much_left(shm))
				return NULL;
			(void) nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
		}
		before = next - 1;
	}
	return NULL;
}

void
warming_begin(Shm *shm)
{
	pthread_attr_t attributes;
	pthread_t thread;
	sigset_t all, before;

	if (!has_much_left(shm) || pthread_attr_init(&attributes) != 0)
		return;
	(void) pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
	(void) pthread_attr_setstacksize(&attributes, STACK_BYTES);
	/* Signals are for the thread that applies. */
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	(void) pthread_create(&thread, &attributes, warm, shm);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	pthread_attr_destroy(&attributes);
}
