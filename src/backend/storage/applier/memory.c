/*
 * memory.c
 *	  Handles memory pressure in the applier.
 *
 * New pages need frames until a checkpoint has written them and the checkpointer has evicted them
 * (pagecache/release.c).  If clients write faster than that, the applier stalls and raft admits no
 * proposals, which clients see as latency.
 *
 * The applier owns the free frames, so it returns their memory to the kernel itself.
 *
 * src/backend/storage/applier/memory.c
 */
#include "rusd.h"

#include "applier_int.h"
#include "base/ipc/latch.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"
#include "base/ipc/slot.h"

#define SLOW_READ_NS UINT64_C(1000000000)
/* The end of a replay uses ordinary batches, so the server log shows which one crashed the node. */
#define REPLAY_TAIL_ENTRIES 5000
/* At full speed a checkpoint takes less than this, so sustained writes never fault frames in again. */
#define PEAK_PERIOD_NS UINT64_C(5000000000)
/* The history reserves up to so many frames that are not in use yet [pagecache-15]. */
#define SPARE_FRAMES 64
#define SPARE_DIVISOR 16

bool
replay_is_long(const Shm *shm, uint64_t applied_index)
{
	return applied_index + REPLAY_TAIL_ENTRIES < shm->recovered->hard_state.commit_index &&
		   !frames_are_many(shm);
}

bool
memory_is_held(const Applier *applier)
{
	return atomic_load_explicit(&applier->shm->requests->frames_stuck, memory_order_acquire) ==
		   STUCK_BY_READERS;
}

/*
 * Cancels old reads that pin so much memory that writes stall.  A new root is published when the
 * shortage begins, and reads of older roots are cancelled after SLOW_READ_NS.  Reads of the new
 * root are never cancelled.
 */
static void
end_slow_readers(Applier *applier)
{
	uint64_t now = applier->clock->monotonic_ns(applier->clock);

	if (!frames_are_full(applier->shm))
		applier->held_root = 0;
	else if (!memory_is_held(applier))
		return; /* a running checkpoint may free memory */
	else if (applier->held_root == 0)
	{
		applier->held_root = store_publish(applier->store);
		applier->held_since_ns = now;
	}
	else if (now - applier->held_since_ns >= SLOW_READ_NS)
	{
		store_end_snapshots(applier->store, applier->held_root);
		applier->held_root = 0;
	}
}

/* Returns how many frames may keep their memory: the peak use of the last one to two periods. */
static uint64_t
frames_kept(Applier *applier)
{
	const Shm *shm = applier->shm;
	_Atomic uint64_t *peak = &shm->positions->frames_peak;
	uint64_t now = applier->clock->monotonic_ns(applier->clock);
	uint64_t spare = Min(SPARE_FRAMES, frames_allowed(shm) / SPARE_DIVISOR);

	if (!frames_are_limited(shm))
		return UINT64_MAX;
	if (now - applier->peak_since_ns >= PEAK_PERIOD_NS)
	{
		applier->previous_peak = atomic_exchange(peak, frames_with_pages(shm));
		applier->peak_since_ns = now;
	}
	return Min(Max(applier->previous_peak, atomic_load(peak)) + spare, frames_allowed(shm));
}

bool
memory_step(Applier *applier)
{
	Shm *shm = applier->shm;
	bool under_pressure = frames_are_many(shm);

	store_collect_frames(applier->store);
	if (under_pressure && !applier->told_many)
		latch_set(&shm->latches[PROC_CHECKPOINTER]);
	applier->told_many = under_pressure;
	/* Reclaiming the pages that the last checkpoint released may already end the shortage. */
	if (unlikely(frames_are_full(shm)) && store_make_room(applier->store, 0))
		store_publish_counts(applier->store);
	end_slow_readers(applier);
	return frames_with_memory(shm) > frames_kept(applier) && store_give_back(applier->store);
}
