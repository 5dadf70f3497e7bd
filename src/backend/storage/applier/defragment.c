/*
 * defragment.c
 *	  Defragmentation: makes a checkpoint, moves pages towards the beginning of the file between
 *	  batches, and makes another checkpoint.  Repeats this while the file becomes shorter, and
 *	  then has removed data erased (doc/internals/erasure.md).
 *
 * Process applier.  Each step is small, so that no batch waits long.
 *
 * src/backend/storage/applier/defragment.c
 */
#include "rusd.h"

#include "applier_int.h"
#include "base/ipc/latch.h"
#include "base/ipc/ring.h"
#include "base/ipc/root.h"
#include "base/port/smallfile.h"
#include "base/utils/log.h"

/* The largest number of passes over the data file.  Each pass leaves fewer holes in it. */
#define DEFRAGMENT_PASSES 6
/*
 * The defragmentation is given up after this many checkpoints have found no room on the disk.
 * After each of them, the walwriter makes room for the next one (ShmRequests.spare_wanted).
 */
#define DEFRAGMENT_FAILURES 3

void
defragment_begin(Applier *applier, const EntryHeader *header)
{
	Reply reply = {.sequence = header->id.sequence,
				   .generation = header->id.generation,
				   .revision = store_root(applier->store)->revision};

	if (!request_is_ours(applier, &header->id))
		return;
	later_add(applier, header->id.slot, &reply, INT64_MAX);
	if (applier->defragment == DEFRAGMENT_CHECKPOINT_BEFORE ||
		applier->defragment == DEFRAGMENT_MOVE)
		return; /* a later stage would miss the latest compaction, and so starts again */
	log_info("starting defragmentation",
			 LOG_UNSIGNED("pages-end", store_root(applier->store)->pages_end),
			 LOG_UNSIGNED("pages-used", store_root(applier->store)->pages_used));
	applier->defragment = DEFRAGMENT_CHECKPOINT_BEFORE;
	applier->defragment_passes = 0;
	applier->defragment_unsealed = applier->defragment_failures = 0;
}

static void
defragment_end_all(Applier *applier)
{
	applier->defragment = DEFRAGMENT_NONE;
	store_defragment_end(applier->store);
	later_send(applier, INT64_MAX);
}

void
defragment_cancel(Applier *applier, Status status)
{
	if (applier->defragment == DEFRAGMENT_NONE)
		return;
	later_fail(applier, status);
	defragment_end_all(applier);
}

static void
begin_pass(Applier *applier)
{
	(void) store_make_room(applier->store, 0);
	(void) store_publish(applier->store);
	applier->defragment_end = store_root(applier->store)->pages_end;
	applier->defragment_free = store_root(applier->store)->pages_free;
	store_defragment_begin(applier->store);
	applier->defragment = DEFRAGMENT_MOVE;
}

static void
end_pass(Applier *applier, ShmErasure *erasure)
{
	const RootState *root = store_root(applier->store);

	(void) store_make_room(applier->store, 0);
	(void) store_publish(applier->store);
	applier->defragment_passes++;
	/*
	 * If the pass has joined halves of pages, the next one has free places for whole pages.  If it has filled
	 * leaves, the file is longer now, and the next one moves them down.
	 */
	if (root->pages_end > root->pages_used + root->pages_used / 16 + 64 &&
		(root->pages_end != applier->defragment_end ||
		 root->pages_free > applier->defragment_free) &&
		applier->defragment_passes < DEFRAGMENT_PASSES)
	{
		begin_pass(applier);
		return;
	}
	log_info("finished defragmentation", LOG_UNSIGNED("pages-end", root->pages_end),
			 LOG_UNSIGNED("pages-used", root->pages_used),
			 LOG_UNSIGNED("passes", applier->defragment_passes));
	store_forget_size(applier->store);
	erasure->deadline_ns = applier->clock->monotonic_ns(applier->clock) + ERASURE_TIMEOUT_NS;
	erasure->wanted++;
	latch_set(&applier->shm->latches[PROC_CHECKPOINTER]);
	latch_set(&applier->shm->latches[PROC_WALWRITER]);
	applier->defragment = DEFRAGMENT_ERASE;
}

/* [applier-12] Responds, after recording durably whether anything remains to be erased. */
static Status
end_erasure(Applier *applier, FileOps *fs, bool is_done)
{
	int result =
		is_done ? fs->unlink(fs, ERASE_FILE) : fs_write_small(fs, ERASE_FILE, O_CREAT, "", 0);

	if ((result < 0 && !(is_done && result == -ENOENT)) || (result = fs->sync_dir(fs, ".")) < 0)
		return fs_status(result);
	if (applier->log_unerased != NULL && applier->defragment == DEFRAGMENT_ERASE)
		applier->log_unerased();
	log_info(is_done ? "erased removed data from the data file and the WAL"
					 : "removed data is still in use: it will be erased when it is released");
	defragment_end_all(applier);
	applier->defragment = is_done ? DEFRAGMENT_NONE : DEFRAGMENT_DEFERRED;
	return RUSD_OK;
}

/* Unsealed pages are moved in rounds, as long as their number falls. */
static Status
await_erasure(Applier *applier, const ShmErasure *erasure, bool is_idle)
{
	bool has_pages = erasure->pages_done != erasure->wanted;
	bool is_done = !has_pages && erasure->wal_done == erasure->wanted;

	/* The checkpointer may be waiting for pages that a reader has released. */
	if (has_pages && is_idle && store_make_room(applier->store, 0))
		store_publish_counts(applier->store);
	if (!has_pages && erasure->status != RUSD_OK)
		return (Status) erasure->status;
	if (!has_pages && erasure->unsealed > 0)
	{
		if (applier->defragment_unsealed != 0 && erasure->unsealed >= applier->defragment_unsealed)
			return RUSD_NO_ROOM;
		applier->defragment_unsealed = erasure->unsealed;
		applier->defragment_passes = 0;
		begin_pass(applier);
		return RUSD_OK;
	}
	if (is_done || (applier->defragment == DEFRAGMENT_ERASE &&
					applier->clock->monotonic_ns(applier->clock) >= erasure->deadline_ns))
		return end_erasure(applier, applier->fs, is_done);
	return RUSD_AGAIN;
}

static void
meet_full_disk(Applier *applier)
{
	if (++applier->defragment_failures < DEFRAGMENT_FAILURES)
	{
		checkpoint_ask_another(applier);
		return;
	}
	log_warn("defragmentation aborted: no disk space for its checkpoint");
	defragment_cancel(applier, RUSD_NOSPACE);
}

Status
defragment_step(Applier *applier, uint64_t promised, bool *did)
{
	ShmErasure *erasure = &applier->shm->requests->erasure;
	bool done;
	Status status;

	if (applier->defragment == DEFRAGMENT_NONE)
		return RUSD_OK;
	/* A compaction that the defragmentation waits for may need a checkpoint too. */
	if (applier->defragment > DEFRAGMENT_ERASE && checkpoint_has_failed(applier))
	{
		meet_full_disk(applier);
		*did = true;
		return RUSD_OK;
	}
	switch (applier->defragment)
	{
		case DEFRAGMENT_CHECKPOINT_BEFORE:
			if (applier->defragment_passes == 0)
			{
				/* Its pages are free only after a checkpoint that comes later. */
				if (store_hurry_compaction(applier->store))
					return RUSD_OK;
				checkpoint_ask_another(applier);
				applier->defragment_passes = 1;
			}
			if (!checkpoint_is_done(applier))
				return RUSD_OK;
			applier->defragment_passes = 0;
			begin_pass(applier);
			break;
		case DEFRAGMENT_MOVE:
			status = store_defragment_step(applier->store, promised, &done);
			if (status != RUSD_OK)
				return status == RUSD_AGAIN ? RUSD_OK : status;
			(void) store_publish(applier->store);
			if (done)
			{
				checkpoint_ask_another(applier);
				applier->defragment = DEFRAGMENT_CHECKPOINT_AFTER;
			}
			break;
		case DEFRAGMENT_CHECKPOINT_AFTER:
			if (!checkpoint_is_done(applier))
				return RUSD_OK;
			end_pass(applier, erasure);
			break;
		default:
			if ((status = await_erasure(applier, erasure, !*did)) == RUSD_AGAIN)
				return RUSD_OK;
			if (status == RUSD_OK)
				break;
			log_warn("could not erase removed data", LOG_TEXT("error", status_text(status)));
			defragment_cancel(applier, status == RUSD_NO_ROOM ? RUSD_NOSPACE : status);
	}
	*did = true;
	return RUSD_OK;
}
