/*
 * diskspace.c
 *	  Keeps a restore close to the size of its result when the disk is nearly full [restore-12].
 *
 * Random insertions split the full leaves of an imported store, which can double it, so it is then
 * defragmented early.  The checkpoint copies the temporary frames to the data file, so holes are
 * punched where they have been copied.  Neither changes the logical state [restore-1].
 *
 * src/backend/backup/restore/diskspace.c
 */
#include "rusd.h"

#include <sys/mman.h>

#include "backup/restore/spill.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"
#include "base/port/scratch.h"
#include "restore_int.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/pagecache/space.h"

/* Enough for a batch of parts and the growth until the next check. */
#define FREE_BYTES_MIN (UINT64_C(64) << 20)
#define CHECK_PAGES 512
/* The store grows by this fraction between two defragmentations, which amortizes their cost. */
#define GROWTH_DIVISOR 32
/* The frames are released in this many rounds, so that the holes are few and large. */
#define RELEASE_ROUNDS 32

Status
restore_defragment(Store *store)
{
	Status status = RUSD_OK;
	bool done = false;

	store_defragment_begin(store);
	while (status == RUSD_OK && !done)
		status = store_defragment_step(store, 0, &done);
	store_defragment_end(store);
	return status;
}

static uint64_t
pages_in_use(const Restore *restore)
{
	return restore->shm->layout.frame_count - store_pages_free(restore->store);
}

/* Freed frames keep their disk blocks and are reused, so only a new peak needs space. */
Status
restore_limit_growth(Restore *restore)
{
	uint64_t pages = pages_in_use(restore);
	Status status;

	if (restore->plan->archive == NULL ||
		pages < Max(restore->check_pages, SPILL_AFTER_BYTES / PAGE_BYTES))
		return RUSD_OK;
	if (scratch_free_bytes(restore->plan->scratch) >= FREE_BYTES_MIN)
	{
		restore->check_pages = pages + CHECK_PAGES;
		return RUSD_OK;
	}
	/* The store refuses to defragment during a compaction, which will free frames itself. */
	if (store_hurry_compaction(restore->store))
		return RUSD_OK;
	status = restore_defragment(restore->store);
	pages = pages_in_use(restore);
	restore->check_pages = Max(restore->check_pages, pages + pages / GROWTH_DIVISOR);
	return status;
}

/* A failure is harmless: without hole punching, the restore needs space for both copies. */
static void
punch_frames(const Shm *shm, uint64_t begin, uint64_t end)
{
	begin = AlignUp(begin, (uint64_t) shm->frames_per_page);
	end -= end % shm->frames_per_page;
	if (begin < end)
		(void) madvise(shm->frames + begin * PAGE_BYTES, (end - begin) * PAGE_BYTES, MADV_REMOVE);
}

void
restore_release_frames(Restore *restore, uint64_t next_page)
{
	const Shm *shm = restore->shm;
	uint64_t pages = shm->checkpoint_root->bitmap_bits;
	uint64_t begin = 0, end = 0;
	uint64_t *needed;

	if (next_page < restore->release_page)
		return;
	restore->release_page = next_page + pages / RELEASE_ROUNDS + 1;
	if (scratch_free_bytes(restore->plan->scratch) >
		(pages - next_page) * PAGE_BYTES + FREE_BYTES_MIN)
		return;
	needed = calloc(map_page_words(shm->layout.frame_count), sizeof(*needed));
	if (needed == NULL)
		return;
	for (uint64_t page = next_page; page < pages; page++)
	{
		uint64_t frame;

		if (!map_has(shm->checkpoint_bitmap, page) &&
			map_halves(shm->checkpoint_bitmap, pages, page) == 0)
			continue;
		frame = (uint64_t) ((uint8_t *) page_in_frame(shm, page) - shm->frames) / PAGE_BYTES;
		Check(frame < shm->layout.frame_count);
		needed[frame / 64] |= UINT64_C(1) << frame % 64;
		end = Max(end, frame + 1);
	}
	for (uint64_t frame = 0; frame < end; frame++)
	{
		if (!map_has(needed, frame))
			continue;
		punch_frames(shm, begin, frame);
		begin = frame + 1;
	}
	punch_frames(shm, end, shm->layout.frame_count);
	free(needed);
}
