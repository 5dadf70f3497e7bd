/*
 * memory.c
 *	  What the applier does while the frames take much memory.
 *
 * Process applier.  New pages need frames until a checkpoint has written them and the checkpointer
 * has let them leave (pagecache/release.c).  If clients write faster than that, nothing is
 * applied for a while.  raft takes no new proposals meanwhile, so clients wait a little longer.
 *
 * Free frames belong to the applier, so it gives back their memory itself.
 *
 * src/backend/storage/applier/memory.c
 */
#include "rusd.h"

#include "applier_int.h"
#include "base/ipc/latch.h"
#include "base/ipc/requests.h"
#include "base/ipc/slot.h"

#define SLOW_NS UINT64_C(1000000000)
/* The last entries of a replay come in ordinary batches.  If one of them has ended the node, the log tells which. */
#define REPLAY_LAST 5000

bool
replay_is_long(const Shm *shm, uint64_t applied_index)
{
	return applied_index + REPLAY_LAST < shm->recovered->hard_state.commit_index &&
		   !frames_are_many(shm);
}

bool
memory_is_held(const Applier *applier)
{
	return atomic_load_explicit(&applier->shm->requests->frames_stuck, memory_order_acquire) ==
		   STUCK_BY_READERS;
}

/*
 * Ends old reads if they hold so much memory that writes cannot go on.  When the shortage begins, a
 * new root is published.  Reads of older roots are ended after SLOW_NS.  Reads of the new root are
 * never ended.
 */
static void
end_slow_readers(Applier *applier)
{
	uint64_t now = applier->clock->monotonic_ns(applier->clock);

	if (!frames_are_full(applier->shm))
		applier->held_root = 0;
	else if (!memory_is_held(applier))
		return; /* a checkpoint is under way, and may free memory */
	else if (applier->held_root == 0)
	{
		applier->held_root = store_publish(applier->store);
		applier->held_since_ns = now;
	}
	else if (now - applier->held_since_ns >= SLOW_NS)
	{
		store_end_snapshots(applier->store, applier->held_root);
		applier->held_root = 0;
	}
}

bool
memory_step(Applier *applier)
{
	Shm *shm = applier->shm;
	bool many = frames_are_many(shm);

	store_collect_frames(applier->store);
	if (many && !applier->told_many)
		latch_set(&shm->latches[PROC_CHECKPOINTER]);
	applier->told_many = many;
	/*
	 * Takes back the pages that the last checkpoint has released.  That may already end the
	 * shortage of memory.
	 */
	if (unlikely(frames_are_full(shm)) && store_make_room(applier->store, 0))
		store_publish_counts(applier->store);
	end_slow_readers(applier);
	return frames_with_memory(shm) > frames_kept(shm) && store_give_back(applier->store);
}
