/*
 * withdrawals.c
 *	  The applier's side of ipc/withdrawals.h.
 *
 * src/backend/base/ipc/withdrawals.c
 */
#include "rusd.h"

#include "base/ipc/latch.h"
#include "base/ipc/slot.h"
#include "base/ipc/withdrawals.h"

void
withdrawals_note(Shm *shm, UserBuckets buckets, uint64_t root)
{
	for (; buckets != 0; buckets &= buckets - 1)
		atomic_store_explicit(&shm->root->withdrawn_at[__builtin_ctzll(buckets)], root,
							  memory_order_relaxed);
}

void
withdrawals_wake(Shm *shm, UserBuckets buckets, uint64_t root)
{
	LatchBatch batch;

	if (likely(buckets == 0))
		return;
	batch.count = 0;
	/* Sequentially consistent: either a backend sees this, or the scan sees its subscription. */
	atomic_store(&shm->root->last_withdrawal, root);
	for (uint32_t slot = slot_next_live(shm, PROC_ESSENTIAL_COUNT); slot < MAX_SLOTS;
		 slot = slot_next_live(shm, slot + 1))
		if ((atomic_load(&shm->areas[slot]->user_buckets) & buckets) != 0)
			latch_batch_set(&batch, &shm->latches[slot]);
	latch_batch_wake(&batch);
}
