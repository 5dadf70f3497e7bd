/*
 * pace.c
 *	  Decides when a checkpoint is due, and how fast its pages are written.
 *
 * Checkpointer only.  A checkpoint is due after a time, after so many bytes, entries or changes of keys in
 * the log, or when the frames take too much memory, whichever comes first.
 *
 * src/backend/storage/pagecache/pace.c
 */
#include "rusd.h"

#include "base/ipc/positions.h"
#include "base/ipc/requests.h"
#include "base/ipc/root.h"
#include "checkpoint_int.h"
#include "storage/pagecache/space.h"

/*
 * All pages should be written when this fraction of interval_ns has passed, or when the log has
 * grown by this fraction of what makes a checkpoint due.
 */
#define DONE_BY 0.5
/*
 * If a checkpoint lacks this part of its pages to keep that pace, the disk gets larger portions: what it takes in 4 ms,
 * but at most 2 MiB.
 */
#define LATE_BY 0.05
#define PORTIONS_A_SECOND 250
#define PORTION_PAGES 256
/* When pages take this part of the buffers that the disk does not have, it gets them without rests. */
#define HURRY_PART 2
/* While that is so, the next checkpoint begins when this part of the buffers has new pages. */
#define SOON_PART 16
/* The speed of writing is that of the last second or two in which pages were written. */
#define SPEED_NS UINT64_C(1000000000)
/*
 * Frames keep their memory if their number is less than KEPT_TIMES the number of pages that writes have
 * taken within PERIOD_NS.  A page that a put replaces can be used again after the next checkpoint, which
 * may come a minute later.
 */
#define PERIOD_NS UINT64_C(30000000000)
#define KEPT_TIMES 4
/* The time between two checkpoints while most of the data file is free. */
#define SHRINK_INTERVAL_NS UINT64_C(10000000000)

/* How much was applied since this place of the log.  At 1 a checkpoint is due. */
static double
log_gone(const Checkpointer *checkpointer, const Applied *since)
{
	const ShmPositions *positions = checkpointer->shm->positions;
	uint64_t bytes = atomic_load_explicit(&positions->applied_position, memory_order_relaxed);
	uint64_t entries = atomic_load_explicit(&positions->applied_index, memory_order_relaxed);
	uint64_t changes = atomic_load_explicit(&positions->keys_changed, memory_order_relaxed);
	double work;

	bytes -= Min(bytes, since->position);
	entries -= Min(entries, since->index);
	changes -= since->keys_changed;
	work = Max((double) entries / CHECKPOINT_ENTRIES, (double) changes / CHECKPOINT_CHANGES);
	return Max((double) bytes / (double) checkpointer->log_bytes, work);
}

/*
 * Checkpoints follow each other faster while they free room on the disk.  Free pages that clients will
 * soon write are no such room: the copies of two checkpoints need a place.  In a storm of writes more
 * checkpoints would only write most pages more often.
 */
static uint64_t
interval(const Checkpointer *checkpointer)
{
	uint64_t copies = 2 * checkpointer->to_write;
	RootState root;

	if (shm_disk_is_full(checkpointer->shm))
		return Min(checkpointer->interval_ns, RETRY_NS);
	shm_root_read(checkpointer->shm, &root);
	return file_is_loose(root.pages_end - Min(copies, root.pages_end), root.pages_used)
			   ? Min(checkpointer->interval_ns, SHRINK_INTERVAL_NS)
			   : checkpointer->interval_ns;
}

void
checkpointer_limit_log(Checkpointer *checkpointer, uint64_t log_bytes)
{
	checkpointer->log_bytes = log_bytes;
}

/* Returns how many frames entries may use that readers do not hold. */
static uint64_t
usable_frames(const Shm *shm)
{
	uint64_t most = frames_most(shm);

	return most -
		   Min(most, atomic_load_explicit(&shm->positions->frames_held, memory_order_relaxed));
}

/* Do pages that only the memory has take much of it? */
static bool
is_behind(const Checkpointer *checkpointer, uint64_t fresh)
{
	uint64_t unwritten =
		fresh + Max(checkpointer->to_write, checkpointer->written) - checkpointer->written;

	return unwritten > usable_frames(checkpointer->shm) / HURRY_PART;
}

static uint64_t
fresh_pages(const Shm *shm)
{
	return atomic_load_explicit(&shm->positions->pages_fresh, memory_order_relaxed);
}

bool
pace_is_due(const Checkpointer *checkpointer, uint64_t now)
{
	uint64_t fresh = fresh_pages(checkpointer->shm);

	return now - checkpointer->begun_ns >= interval(checkpointer) ||
		   release_needs_checkpoint(checkpointer) ||
		   (is_behind(checkpointer, fresh) &&
			fresh > usable_frames(checkpointer->shm) / SOON_PART) ||
		   log_gone(checkpointer, &checkpointer->durable_applied) > 1;
}

/*
 * Writes wait long before the frames are full, because raft slows them down.  A rest would also delay the search
 * for pages that may leave (release.c), which takes many steps in a large file.
 */
static bool
somebody_waits(const Checkpointer *checkpointer)
{
	const ShmRequests *requests = checkpointer->shm->requests;

	return atomic_load_explicit(&requests->checkpoint_wanted, memory_order_acquire) !=
			   atomic_load_explicit(&requests->checkpoint_done, memory_order_relaxed) ||
		   generation_is_wanted(checkpointer) || shm_disk_is_full(checkpointer->shm) ||
		   is_behind(checkpointer, fresh_pages(checkpointer->shm)) ||
		   frames_are_many(checkpointer->shm) || blocks_are_short(checkpointer);
}

/* Returns how much of the time, or of the log, is gone that this checkpoint may take.  At 1 it should be done. */
static double
share_gone(const Checkpointer *checkpointer)
{
	uint64_t now = checkpointer->clock->monotonic_ns(checkpointer->clock);
	double time_gone = (double) (now - checkpointer->begun_ns) / (double) interval(checkpointer);

	return Max(time_gone, log_gone(checkpointer, &checkpointer->root_applied)) / DONE_BY;
}

bool
checkpointer_may_rest(const Checkpointer *checkpointer)
{
	return checkpointer->phase == PHASE_WRITE && !somebody_waits(checkpointer) &&
		   share_gone(checkpointer) * (double) checkpointer->to_write <
			   (double) checkpointer->written;
}

/*
 * The next sync of the log waits for all that the disk was given, so portions are small.  But after each one
 * this process waits for the disk, and then for a core.  In a storm it would fall behind by that.
 */
uint64_t
pace_portion(const Checkpointer *checkpointer)
{
	const Shm *shm = checkpointer->shm;
	uint64_t speed = atomic_load_explicit(&shm->positions->write_speed, memory_order_relaxed);
	bool is_late = (share_gone(checkpointer) - LATE_BY) * (double) checkpointer->to_write >
				   (double) checkpointer->written;

	if (!is_late && !is_behind(checkpointer, fresh_pages(shm)))
		return RUN_BYTES;
	return Max(Min(speed / PORTIONS_A_SECOND, PORTION_PAGES), RUN_PAGES) * PAGE_BYTES;
}

void
pace_wrote(Checkpointer *checkpointer, uint64_t pages, uint64_t took_ns)
{
	DiskPace *pace = &checkpointer->pace;

	pace->written += pages;
	pace->written_ns += took_ns;
	if (pace->written_ns >= 2 * SPEED_NS)
	{
		pace->written = pace->written * SPEED_NS / pace->written_ns;
		pace->written_ns = SPEED_NS;
	}
	if (pace->written_ns > 0)
		atomic_store_explicit(&checkpointer->shm->positions->write_speed,
							  Max(pace->written * UINT64_C(1000000000) / pace->written_ns, 1),
							  memory_order_relaxed);
}

void
pace_look(Checkpointer *checkpointer, uint64_t now)
{
	const Shm *shm = checkpointer->shm;
	DiskPace *pace = &checkpointer->pace;
	uint64_t taken = atomic_load_explicit(&shm->positions->pages_taken, memory_order_relaxed);

	/* An applier that has installed a snapshot counts from the beginning. */
	pace->taken = Min(pace->taken, taken);
	if (now - pace->period_ns >= PERIOD_NS)
	{
		pace->last_taken = taken - pace->taken;
		pace->taken = taken;
		pace->period_ns = now;
	}
	atomic_store_explicit(&shm->positions->frames_kept,
						  Max(KEPT_TIMES * Max(pace->last_taken, taken - pace->taken),
							  shm->layout.buffer_count / KEPT_LEAST_PART),
						  memory_order_relaxed);
}
