/*
 * newpages.c
 *	  Writes the new pages of a root into the data file, in runs, and the map of all pages in use.
 *
 * Checkpointer only; it may block on the data file.  Each step writes some pages.  The applier can
 * go on meanwhile, because published pages never change.
 *
 * Whole pages and halves lie among each other, and are written together in the order of the file.  Either
 * kind alone would make runs of a few pages.
 *
 * src/backend/storage/pagecache/newpages.c
 */
#include "rusd.h"

#include "base/activity/metrics.h"
#include "base/ipc/area.h"
#include "base/ipc/inject.h"
#include "base/ipc/positions.h"
#include "base/ipc/slot.h"
#include "checkpoint_int.h"

#define PAGES_PER_STEP 64    /* a step ends when it has written so many */
#define PAGES_PER_SCAN 65536 /* the most pages that one step looks at */
/*
 * After this many written pages the file is synced.  Otherwise a sync of the log could have to wait
 * for all pages of the checkpoint where the file system does not have write_back().
 */
#define PAGES_PER_SYNC 4096

/*
 * Waits until the disk has received the last portion of pages, which then may leave the memory.  Besides,
 * the next sync of the log has to wait for everything that the disk was given before.
 */
static int
wait_for_disk(Checkpointer *checkpointer)
{
	FileOps *fs = checkpointer->fs;
	uint64_t end = checkpointer->run_begin + checkpointer->run_bytes;
	int result;

	if (checkpointer->sent == 0)
		checkpointer->sent_begin = checkpointer->run_begin;
	checkpointer->sent += checkpointer->run_bytes;
	if (checkpointer->sent < checkpointer->portion || fs->write_back == NULL)
		return 0;
	checkpointer->sent = 0;
	result = fs->write_back(fs, checkpointer->file, checkpointer->sent_begin,
							end - checkpointer->sent_begin);
	if (result == 0)
		release_received(checkpointer, end);
	return result;
}

static Status
write_run(Checkpointer *checkpointer)
{
	ShmPositions *positions = checkpointer->shm->positions;
	ssize_t result;

	if (checkpointer->run_count == 0)
		return RUSD_OK;
	result = checkpointer->fs->pwrite(checkpointer->fs, checkpointer->file, checkpointer->run,
									  checkpointer->run_bytes, checkpointer->run_begin);
	if (INJECT_ERROR("checkpoint-write"))
		result = -ENOSPC;
	else if (result >= 0)
		result = wait_for_disk(checkpointer);
	checkpointer->written += checkpointer->run_count;
	atomic_store_explicit(&positions->pages_written,
						  atomic_load_explicit(&positions->pages_written, memory_order_relaxed) +
							  checkpointer->run_count,
						  memory_order_relaxed);
	checkpointer->unsynced += checkpointer->run_count;
	checkpointer->run_count = 0;
	checkpointer->run_bytes = 0;
	return fs_status(Min(result, 0));
}

/* A published page never changes, so copying it to the run is safe. */
static Status
add_to_run(Checkpointer *checkpointer, uint64_t number)
{
	uint64_t offset = page_offset(number);
	const PageHeader *page = page_in_frame(checkpointer->shm, number);
	Status status;

	/* A run crosses no multiple of RUN_BYTES, so it fits into its buffer. */
	if (offset % RUN_BYTES == 0 || offset != checkpointer->run_begin + checkpointer->run_bytes)
	{
		status = write_run(checkpointer);
		if (status != RUSD_OK)
			return status;
		checkpointer->run_begin = offset;
	}
	Check(page->number == number);
	page_seal(checkpointer->run + checkpointer->run_bytes, page);
	checkpointer->run_count++;
	checkpointer->run_bytes += (uint32_t) page_length(number);
	return RUSD_OK;
}

/*
 * Is the page new, or does the data file have it?  A page may also be in the file because an earlier
 * checkpoint had written it, and was then given up.  If the page has left the memory since, it has
 * no frame to be written from.
 */
static bool
is_to_be_written(const Checkpointer *checkpointer, const PageMeta *meta)
{
	uint32_t state;

	if (atomic_load_explicit(&meta->birth, memory_order_relaxed) <=
		checkpointer->record.root.number)
		return false;
	state = atomic_load_explicit(&meta->state, memory_order_relaxed);
	/* The root is pinned [pagecache-3], and no page of an earlier one is leaving. */
	Check(state != PAGE_FREE && state != PAGE_LEAVING);
	return state == PAGE_RESIDENT;
}

/* Goes on by one page.  Returns how many of its parts are to be written: the whole page, or its halves. */
static uint32_t
next_new_parts(Checkpointer *checkpointer, uint64_t numbers[2])
{
	const Shm *shm = checkpointer->shm;
	uint64_t page = checkpointer->next++;
	const uint64_t parts[] = {page, PAGE_HALF + 2 * page, PAGE_HALF + 2 * page + 1};
	uint32_t count = 0;

	for (size_t i = 0; i < lengthof(parts); i++)
	{
		if (!map_reaches(shm->checkpoint_bitmap, checkpointer->bits, parts[i]))
			continue;
		Check(count == 0 || page_is_half(numbers[0])); /* [pagecache-14] */
		checkpointer->used_end = Max(checkpointer->used_end, page + 1);
		if (is_to_be_written(checkpointer, page_meta_of(shm, parts[i])))
			numbers[count++] = parts[i];
	}
	return count;
}

Status
newpages_count(Checkpointer *checkpointer)
{
	uint64_t end = Min(checkpointer->bits, checkpointer->next + PAGES_PER_SCAN);
	uint64_t numbers[2];

	while (checkpointer->next < end)
		checkpointer->to_write += next_new_parts(checkpointer, numbers);
	if (checkpointer->next < checkpointer->bits)
		return RUSD_OK;
	checkpointer->next = 0;
	checkpointer->phase = PHASE_WRITE;
	return RUSD_OK;
}

static int
sync_file(Checkpointer *checkpointer)
{
	const ClockOps *clock = checkpointer->clock;
	uint64_t began = clock->monotonic_ns(clock);
	int result;

	INJECT("checkpoint-before-sync");
	result = checkpointer->fs->sync(checkpointer->fs, checkpointer->file);
	observe(checkpointer->shm->areas[PROC_CHECKPOINTER], DATA_SYNC,
			clock->monotonic_ns(clock) - began);
	return result;
}

Status
newpages_write(Checkpointer *checkpointer)
{
	uint64_t end = Min(checkpointer->bits, checkpointer->next + PAGES_PER_SCAN);
	uint64_t began = checkpointer->clock->monotonic_ns(checkpointer->clock);
	uint64_t written = checkpointer->written;
	uint32_t pages = 0;
	Status status = RUSD_OK;

	checkpointer->portion = pace_batch_bytes(checkpointer);
	while (status == RUSD_OK && checkpointer->next < end && pages < PAGES_PER_STEP)
	{
		uint64_t numbers[2];
		uint32_t count = next_new_parts(checkpointer, numbers);

		for (uint32_t i = 0; i < count && status == RUSD_OK; i++)
			status = add_to_run(checkpointer, numbers[i]);
		pages += count;
	}
	if (status == RUSD_OK && checkpointer->next == checkpointer->bits)
	{
		status = write_run(checkpointer);
		checkpointer->phase = PHASE_SYNC;
	}
	else if (status == RUSD_OK && checkpointer->unsynced >= PAGES_PER_SYNC)
	{
		checkpointer->unsynced = 0;
		if (sync_file(checkpointer) < 0)
			status = RUSD_IO;
		else
			/* The pages from run_begin on are not written yet. */
			release_received(checkpointer, checkpointer->run_begin);
	}
	pace_record_write(checkpointer, checkpointer->written - written,
					  checkpointer->clock->monotonic_ns(checkpointer->clock) - began);
	return status;
}

Status
newpages_sync(Checkpointer *checkpointer)
{
	Status status = map_write(checkpointer->fs, checkpointer->record.generation,
							  checkpointer->new_record.map_file, checkpointer->root.number,
							  checkpointer->shm->checkpoint_bitmap, checkpointer->bits,
							  &checkpointer->new_record.map_crc);

	if (status != RUSD_OK)
		return status;
	/* A failed sync is never repeated: the kernel may have dropped the pages already. */
	if (sync_file(checkpointer) < 0 || INJECT_ERROR("checkpoint-sync"))
		return RUSD_IO;
	checkpointer->phase = PHASE_FLUSH;
	return RUSD_OK;
}
