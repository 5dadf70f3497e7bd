/*
 * checkpoint.c
 *	  Takes checkpoints: writes the new pages of a root, then the control record that makes them valid.
 *
 * Checkpointer only; it may block on the data file.  The order of the writes makes a checkpoint
 * safe [pagecache-5].  First pages and map are synced.  Then the log must be flushed as far as the
 * root has applied it.  Then the control record is written and synced.  Only then does durable_root
 * tell the applier that it may reuse what the previous checkpoint needed.
 *
 * src/backend/storage/pagecache/checkpoint.c
 */
#include "rusd.h"

#include "base/ipc/inject.h"
#include "base/ipc/latch.h"
#include "base/ipc/positions.h"
#include "base/ipc/repairs.h"
#include "base/ipc/requests.h"
#include "base/ipc/root.h"
#include "base/ipc/slot.h"
#include "base/utils/log.h"
#include "checkpoint_int.h"

/* A control record will rely on this file, so its name must be durable even if it existed before. */
static int
open_data_file(FileOps *fs, uint64_t generation)
{
	char name[DATA_NAME_BYTES];

	data_file_name(name, generation);
	return file_create(fs, name);
}

Status
checkpointer_create(Shm *shm, FileOps *fs, const ClockOps *clock, uint64_t interval_ns,
					uint64_t log_bytes, Checkpointer **result)
{
	Checkpointer *checkpointer = calloc(1, sizeof(*checkpointer));
	Status status;

	if (checkpointer == NULL)
		return RUSD_NO_MEMORY;
	checkpointer->file = checkpointer->incoming_file = -1;
	checkpointer->shm = shm;
	checkpointer->fs = fs;
	checkpointer->clock = clock;
	checkpointer->interval_ns = interval_ns;
	checkpointer->log_bytes = log_bytes;
	checkpointer->begun_ns = checkpointer->quiet_ns = clock->monotonic_ns(clock);
	checkpointer->durable_applied.position = atomic_load(&shm->positions->applied_position);
	checkpointer->run = aligned_alloc(4096, RUN_PAGES * PAGE_BYTES);
	checkpointer->durable_bitmap = calloc(map_words(shm->layout.frame_count), sizeof(uint64_t));
	checkpointer->release.holder_capacity = shm->layout.slot_count;
	checkpointer->release.holders = calloc(checkpointer->release.holder_capacity, sizeof(Holder));
	status = checkpointer->run == NULL || checkpointer->release.holders == NULL ||
					 checkpointer->durable_bitmap == NULL
				 ? RUSD_NO_MEMORY
				 : control_read_current(shm, fs, &checkpointer->record);
	if (status == RUSD_OK && checkpointer->record.sequence > 1 && !control_copies_are_valid(fs))
		log_warn("one copy of the control record is invalid: recovering from the other; check the "
				 "disk unless the machine has crashed",
				 LOG_TEXT("file", CONTROL_FILE));
	if (status == RUSD_OK)
	{
		checkpointer->durable_applied.index = checkpointer->record.root.applied_index;
		checkpointer->durable_end = checkpointer->record.root.pages_end;
		checkpointer->file = open_data_file(fs, checkpointer->record.generation);
		status = fs_status(Min(checkpointer->file, 0));
	}
	if (status != RUSD_OK)
	{
		checkpointer_destroy(checkpointer);
		return status;
	}
	atomic_store_explicit(&shm->positions->durable_index, checkpointer->record.root.applied_index,
						  memory_order_release);
	atomic_store_explicit(&shm->positions->durable_root, checkpointer->record.root.number,
						  memory_order_release);
	*result = checkpointer;
	return RUSD_OK;
}

uint64_t
checkpointer_written(const Checkpointer *checkpointer, uint64_t *all)
{
	*all = checkpointer->phase == PHASE_WRITE ? checkpointer->to_write : 0;
	return checkpointer->written;
}

uint64_t
checkpointer_next_page(const Checkpointer *checkpointer)
{
	return checkpointer->next;
}

void
checkpointer_destroy(Checkpointer *checkpointer)
{
	if (checkpointer == NULL)
		return;
	if (checkpointer->file >= 0)
		checkpointer->fs->close(checkpointer->fs, checkpointer->file);
	if (checkpointer->incoming_file >= 0)
		checkpointer->fs->close(checkpointer->fs, checkpointer->incoming_file);
	free(checkpointer->release.holders);
	free(checkpointer->durable_bitmap);
	free(checkpointer->run);
	free(checkpointer);
}

static bool
something_changed(const Checkpointer *checkpointer)
{
	RootState root;

	shm_root_read(checkpointer->shm, &root);
	return root.number != checkpointer->record.root.number;
}

static Status
begin_if_due(Checkpointer *checkpointer)
{
	ShmRequests *requests = checkpointer->shm->requests;
	uint64_t now = checkpointer->clock->monotonic_ns(checkpointer->clock);
	uint64_t done = atomic_load_explicit(&requests->checkpoint_done, memory_order_relaxed);
	bool install = generation_is_wanted(checkpointer);
	bool wanted;

	/* This is read before the applier is asked for a root, so that the root covers this request. */
	checkpointer->wanted = atomic_load_explicit(&requests->checkpoint_wanted, memory_order_acquire);
	wanted = checkpointer->wanted != done;
	if (now < checkpointer->retry_ns)
		return RUSD_AGAIN;
	if (!install && !wanted && !pace_is_due(checkpointer, now))
		return RUSD_AGAIN;
	if (!install && !something_changed(checkpointer))
	{
		if (!wanted)
			return RUSD_AGAIN;
		atomic_store_explicit(&requests->checkpoint_done, checkpointer->wanted,
							  memory_order_release);
		latch_set(&checkpointer->shm->latches[PROC_APPLIER]);
		return RUSD_OK;
	}
	checkpointer->begun_ns = now;
	atomic_fetch_add_explicit(&requests->root_wanted, 1, memory_order_release);
	latch_set(&checkpointer->shm->latches[PROC_APPLIER]);
	checkpointer->phase = PHASE_ROOT;
	return RUSD_OK;
}

static Status
take_root(Checkpointer *checkpointer)
{
	const CheckpointRoot *given = checkpointer->shm->checkpoint_root;
	uint64_t wanted =
		atomic_load_explicit(&checkpointer->shm->requests->root_wanted, memory_order_relaxed);

	/* Pairs with the applier's release store.  *given does not change before the next request. */
	if (atomic_load_explicit(&given->root_given, memory_order_acquire) != wanted)
		return RUSD_AGAIN;
	Check(given->bitmap_bits <= checkpointer->shm->layout.frame_count);
	checkpointer->release.taken = given->pages_taken;
	checkpointer->root = given->root;
	checkpointer->root_applied =
		(Applied){given->log_position, given->root.applied_index, given->keys_changed};
	checkpointer->bits = given->bitmap_bits;
	checkpointer->next = 0;
	checkpointer->used_end = 0;
	checkpointer->to_write = 0;
	checkpointer->written = 0;
	checkpointer->unsynced = 0;
	checkpointer->received_end = 0;
	checkpointer->sent = 0;
	checkpointer->run_count = 0;
	checkpointer->run_bytes = 0;
	checkpointer->new_record = checkpointer->record;
	checkpointer->new_record.hard_state = given->hard_state;
	checkpointer->new_record.configuration = given->configuration;
	checkpointer->new_record.root = given->root;
	checkpointer->new_record.map_file = checkpointer->record.map_file == 0 ? 1 : 0;
	checkpointer->new_record.map_bits = given->bitmap_bits;
	checkpointer->new_record.generation = given->generation;
	checkpointer->new_record.log_begin = given->log_begin;
	checkpointer->phase =
		given->generation == checkpointer->record.generation ? PHASE_COUNT : PHASE_INCOMING;
	return RUSD_OK;
}

static Status
checkpoint_finish(Checkpointer *checkpointer)
{
	Shm *shm = checkpointer->shm;
	const ShmErasure *erasure = &shm->requests->erasure;
	bool is_install = checkpointer->new_record.generation != checkpointer->record.generation;
	Status status;

	(void) release_end_window(checkpointer);
	INJECT("checkpoint-before-control");
	status = control_write(checkpointer->fs, &checkpointer->new_record);
	if (status != RUSD_OK)
		return status;
	INJECT("checkpoint-after-control");
	/* [pagecache-22] The record is durable, so a full disk must not abort this checkpoint. */
	if ((erasure->pages_done != erasure->wanted || erasure->wal_done != erasure->wanted) &&
		control_rewrite(checkpointer->fs, &checkpointer->new_record) == RUSD_IO)
		return RUSD_IO;
	if (is_install)
		generation_change(checkpointer);
	checkpointer->record = checkpointer->new_record;
	checkpointer->durable_bits = checkpointer->bits;
	memcpy(checkpointer->durable_bitmap, shm->checkpoint_bitmap,
		   map_words(checkpointer->bits) * sizeof(uint64_t));
	release_received(checkpointer, checkpointer->bits * PAGE_BYTES);
	checkpointer->durable_applied = checkpointer->root_applied;
	atomic_store_explicit(&shm->positions->durable_root, checkpointer->root.number,
						  memory_order_release);
	atomic_store_explicit(&shm->positions->durable_index, checkpointer->root.applied_index,
						  memory_order_release);
	checkpointer->phase = PHASE_IDLE;
	checkpointer->failures = 0;
	atomic_store_explicit(&shm->requests->spare_wanted, 0, memory_order_release);
	checkpointer->durable_end = checkpointer->used_end;
	if (!is_install)
		status = blocks_cut(checkpointer);
	atomic_store_explicit(&shm->requests->checkpoint_done, checkpointer->wanted,
						  memory_order_release);
	/* Now the applier can reuse pages, and the walwriter can remove segments. */
	latch_set(&shm->latches[PROC_APPLIER]);
	latch_set(&shm->latches[PROC_WALWRITER]);
	log_debug("checkpoint complete", LOG_UNSIGNED("root", checkpointer->root.number),
			  LOG_UNSIGNED("applied-index", checkpointer->root.applied_index),
			  LOG_UNSIGNED("pages-written", checkpointer->written),
			  LOG_UNSIGNED("pages", checkpointer->used_end),
			  LOG_TIME("took", checkpointer->clock->monotonic_ns(checkpointer->clock) -
								   checkpointer->begun_ns));
	return status;
}

static Status
turn(Checkpointer *checkpointer)
{
	Status status;

	switch (checkpointer->phase)
	{
		case PHASE_IDLE:
			status = generation_remove_old(checkpointer);
			/* Without a store, the old file stays as it is, for rusdctl salvage. */
			if (status == RUSD_OK && !shm_store_is_missing(checkpointer->shm))
				status = blocks_keep(checkpointer);
			return status == RUSD_OK ? begin_if_due(checkpointer) : status;
		case PHASE_ROOT:
			return take_root(checkpointer);
		case PHASE_COUNT:
			return newpages_count(checkpointer);
		case PHASE_WRITE:
			return newpages_write(checkpointer);
		case PHASE_SYNC:
			return newpages_sync(checkpointer);
		case PHASE_INCOMING:
			return generation_take(checkpointer);
		case PHASE_FLUSH:
			if (atomic_load_explicit(&checkpointer->shm->positions->flushed, memory_order_acquire) <
				checkpointer->root_applied.position)
				return RUSD_AGAIN;
			checkpointer->phase = PHASE_CONTROL;
			return RUSD_OK;
		case PHASE_CONTROL:
			return checkpoint_finish(checkpointer);
	}
	return RUSD_INVALID;
}

/*
 * Abandons this checkpoint for now.  The previous checkpoint stays valid, and everything that it
 * needs is kept.
 *
 * Some pages of this one may be only in the file by now.  They stay there for the next checkpoint
 * (newpages.c).  The others may not leave any more: the next root does not pin all of them.
 */
static Status
no_room(Checkpointer *checkpointer)
{
	ShmRequests *requests = checkpointer->shm->requests;
	bool first = checkpointer->failures++ == 0;

	(void) release_end_window(checkpointer);
	checkpointer->received_end = 0;
	checkpointer->phase = PHASE_IDLE;
	checkpointer->retry_ns =
		checkpointer->clock->monotonic_ns(checkpointer->clock) + (first ? RETRY_SOON_NS : RETRY_NS);
	atomic_store_explicit(&requests->spare_wanted, 1, memory_order_release);
	latch_set(&checkpointer->shm->latches[PROC_WALWRITER]);
	if (!first)
	{
		atomic_store_explicit(&requests->checkpoint_failed, checkpointer->wanted,
							  memory_order_release);
		latch_set(&checkpointer->shm->latches[PROC_APPLIER]);
	}
	return shm_store_is_missing(checkpointer->shm) ? RUSD_OK : blocks_give_back(checkpointer);
}

Status
checkpointer_step(Checkpointer *checkpointer)
{
	bool released = release_step(checkpointer);
	Status erased = scrub_erase_step(checkpointer);
	Status status = erased == RUSD_IO ? RUSD_IO : turn(checkpointer);

	if (status == RUSD_NO_ROOM && no_room(checkpointer) != RUSD_OK)
		return RUSD_IO;
	return status == RUSD_AGAIN && (released || erased == RUSD_OK) ? RUSD_OK : status;
}

bool
checkpointer_is_idle(const Checkpointer *checkpointer)
{
	return checkpointer->phase == PHASE_IDLE && checkpointer->failures == 0;
}
