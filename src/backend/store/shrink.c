/*
 * shrink.c
 *	  Follows up on a compaction: shrinks the data file and dbSize, and finds space that is still held.
 *
 * Applier only, between batches.  The pages that a compaction has freed can be used when the next
 * checkpoint is durable.  Then pages are moved from the end of the file into the gaps.  The checkpoint
 * after that frees their old places, and the checkpointer cuts the file.
 *
 * While clients write so fast that they will soon fill the gaps, nothing moves.  The file would grow again at once,
 * and the moved pages would be written for nothing.
 *
 * src/backend/store/shrink.c
 */
#include "rusd.h"

#include "ipc/latch.h"
#include "ipc/positions.h"
#include "ipc/requests.h"
#include "ipc/slot.h"
#include "store/events.h"
#include "store_int.h"

/* Nobody has asked for it, so a step copies at most about so many overflow pages. */
#define OVERFLOW_PER_STEP 512
/* Gaps are soon filled if that takes no more than so many checkpoints. */
#define SOON_CHECKPOINTS 16
/* A bulk delete leaves at least this much, counting each key with DELETION_BYTES of overhead. */
#define BULK_BYTES (32 * 1024)
#define DELETION_BYTES 32

static bool
is_near_quota(const Store *store, uint64_t pages)
{
	return store->quota > 0 && quota_is_near((uint64_t) store->quota, pages * PAGE_BYTES);
}

/* The alarm alone would not do, because it is cleared a moment after the compaction ends. */
static bool
needs_space(const Store *store)
{
	const Shm *shm = store->shm;
	uint64_t used = store->state.pages_used;
	uint64_t smallest = atomic_load_explicit(&shm->root->full_quota_pages, memory_order_relaxed);

	if ((store->state.alarms & ROOT_ALARM_NOSPACE) == 0)
		return is_near_quota(store, used) && store_serves_when_full(shm);
	return is_near_quota(store, used) || shm_disk_is_full(shm) ||
		   (smallest != 0 && quota_is_near(smallest, used));
}

/*
 * A compaction keeps the keys that its own revision deleted, for watches that start there
 * (COMPACT-6).  After "delete everything, then compact" they alone can fill the quota, and a full
 * store without keys accepts no write that would allow a later compaction.
 */
Status
store_check_remains(Store *store)
{
	int64_t revision = store->state.compacted;
	uint64_t bytes = 0;
	Snapshot snapshot;
	ChangeWalk walk;
	Status status;

	if (likely(revision <= store->remains_checked || !needs_space(store)) ||
		store->state.compaction_done < revision)
		return RUSD_OK;
	store->remains_checked = revision;
	store_building(store, &snapshot);
	for (status = changes_first(&walk, &snapshot, revision);
		 status == RUSD_OK && walk.change.main == revision && bytes < BULK_BYTES;
		 status = changes_next(&walk))
		if (walk.change.is_delete)
			bytes += walk.change.cell.key_length + DELETION_BYTES;
	if (bytes >= BULK_BYTES)
	{
		atomic_store_explicit(&store->shm->root->compact_past, revision, memory_order_release);
		latch_set(&store->shm->latches[PROC_RAFT]);
	}
	return status == RUSD_END ? RUSD_OK : status;
}

void
shrink_begin(Store *store)
{
	/* Alerts compare dbSize with the quota, and recovery needs no defragmentation to reset it. */
	if (is_near_quota(store, store->size_pages) && store_serves_when_full(store->shm))
		store->size_pages = space_pages_used(store->space);
	store->shrink = (Shrink){.after_root = space_root(store->space),
							 .end = UINT64_MAX,
							 .used = space_pages_used(store->space)};
}

bool
shrink_is_due(const Store *store)
{
	const ShmPositions *positions = store->shm->positions;

	return store->shrink.after_root != 0 && !store->defragments && !frames_are_many(store->shm) &&
		   atomic_load_explicit(&positions->durable_root, memory_order_acquire) >=
			   store->shrink.after_root;
}

/*
 * On a full disk even a few pages at the end of the file count.  The reserve lies behind the last one, and the member
 * stays full until the disk has room for it.
 */
static bool
is_too_long(const Store *store, uint64_t end, uint64_t used)
{
	return file_is_loose(end, used) || (shm_disk_is_full(store->shm) && end > used + used / 4);
}

Status
shrink_step(Store *store, uint64_t promised)
{
	Shrink *shrink = &store->shrink;
	uint64_t overflow_pages = OVERFLOW_PER_STEP;
	bool done;
	Status status;

	if (!shrink->moves)
	{
		uint64_t used = space_pages_used(store->space);
		uint64_t end;

		space_reclaim(store->space);
		end = space_pages_end(store->space);
		/* The last pass may have gained nothing, for example because of a slow reader. */
		if (end >= shrink->end || !is_too_long(store, end, used))
		{
			shrink->after_root = 0;
			return RUSD_OK;
		}
		if (used > shrink->used + (end - used) / SOON_CHECKPOINTS)
		{
			shrink_begin(store);
			return RUSD_OK;
		}
		shrink->moves = true;
		shrink->end = end;
		move_restart(store);
	}
	/* An entry may wait for pages although none are promised. */
	promised = Max(promised, space_pages_free(store->space) / 2);
	status = move_step(store, promised, &overflow_pages, &done);
	if (status == RUSD_OK && done)
	{
		shrink->moves = false;
		shrink->after_root = space_root(store->space);
		shrink->used = space_pages_used(store->space);
	}
	/* The pager reads the next page.  More free pages would not help. */
	return status == RUSD_AGAIN ? RUSD_OK : status;
}
