/*
 * pace.c
 *	  Schedules checkpoints and spreads their writes over time.
 *
 * Checkpointer only.  A checkpoint is due after an interval, after a number of WAL bytes, entries
 * or key changes, or when the frames use too much memory, whichever comes first.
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
 * Like PostgreSQL's checkpoint_completion_target: all pages should be written after this fraction
 * of interval_ns, or of the WAL growth that triggers a checkpoint.
 */
#define COMPLETION_TARGET 0.5
/*
 * A checkpoint that is behind schedule by this fraction of its pages uses larger write batches:
 * what the disk writes in 4 ms, up to 2 MiB.
 */
#define LATE_FRACTION 0.05
#define BATCHES_PER_SECOND 250
#define BATCH_PAGES_MAX 256
/* If unwritten pages exceed 1/BACKLOG_DIVISOR of the buffers, writes are not throttled. */
#define BACKLOG_DIVISOR 2
/* During such a backlog, a checkpoint starts once this fraction of the buffers has new pages. */
#define EARLY_START_DIVISOR 16
/* The write speed is averaged over the last one to two seconds of writing. */
#define SPEED_WINDOW_NS UINT64_C(1000000000)
/* The time between two checkpoints while most of the data file is free. */
#define SHRINK_INTERVAL_NS UINT64_C(10000000000)

/* Returns the work applied since this WAL position.  At 1 a checkpoint is due. */
static double
wal_fraction(const Checkpointer *checkpointer, const Applied *since)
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
 * Checkpoints are more frequent while they free disk space.  Free pages that clients will soon
 * reuse do not count, because the copies of two checkpoints need space.  Under sustained writes,
 * more checkpoints would only rewrite most pages more often.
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

/* Returns the number of frames available to entries, less those that readers pin. */
static uint64_t
usable_frames(const Shm *shm)
{
	uint64_t limit = frames_most(shm);

	return limit -
		   Min(limit, atomic_load_explicit(&shm->positions->frames_held, memory_order_relaxed));
}

/* Do unwritten pages take a large part of the buffers? */
static bool
has_backlog(const Checkpointer *checkpointer, uint64_t fresh)
{
	uint64_t unwritten =
		fresh + Max(checkpointer->to_write, checkpointer->written) - checkpointer->written;

	return unwritten > usable_frames(checkpointer->shm) / BACKLOG_DIVISOR;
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
		   (has_backlog(checkpointer, fresh) &&
			fresh > usable_frames(checkpointer->shm) / EARLY_START_DIVISOR) ||
		   wal_fraction(checkpointer, &checkpointer->durable_applied) > 1;
}

/*
 * Backpressure delays writes long before the frames are full.  Sleeping would also delay the
 * eviction sweep (release.c), which takes many steps in a large file.
 */
static bool
is_urgent(const Checkpointer *checkpointer)
{
	const ShmRequests *requests = checkpointer->shm->requests;

	return atomic_load_explicit(&requests->checkpoint_wanted, memory_order_acquire) !=
			   atomic_load_explicit(&requests->checkpoint_done, memory_order_relaxed) ||
		   generation_is_wanted(checkpointer) || shm_disk_is_full(checkpointer->shm) ||
		   has_backlog(checkpointer, fresh_pages(checkpointer->shm)) ||
		   frames_are_many(checkpointer->shm) || blocks_are_short(checkpointer);
}

/*
 * Returns the fraction of its time or WAL allowance that this checkpoint has used.  At 1 it is due
 * to end.
 */
static double
target_progress(const Checkpointer *checkpointer)
{
	uint64_t now = checkpointer->clock->monotonic_ns(checkpointer->clock);
	double time_fraction =
		(double) (now - checkpointer->begun_ns) / (double) interval(checkpointer);

	return Max(time_fraction, wal_fraction(checkpointer, &checkpointer->root_applied)) /
		   COMPLETION_TARGET;
}

bool
checkpointer_may_sleep(const Checkpointer *checkpointer)
{
	return checkpointer->phase == PHASE_WRITE && !is_urgent(checkpointer) &&
		   target_progress(checkpointer) * (double) checkpointer->to_write <
			   (double) checkpointer->written;
}

/*
 * The next WAL sync waits for all submitted writes, so batches are small.  But after each batch
 * this process waits for the disk and then for a core, and would fall behind under sustained
 * writes.
 */
uint64_t
pace_batch_bytes(const Checkpointer *checkpointer)
{
	const Shm *shm = checkpointer->shm;
	uint64_t speed = atomic_load_explicit(&shm->positions->write_speed, memory_order_relaxed);
	bool is_late =
		(target_progress(checkpointer) - LATE_FRACTION) * (double) checkpointer->to_write >
		(double) checkpointer->written;

	if (!is_late && !has_backlog(checkpointer, fresh_pages(shm)))
		return RUN_BYTES;
	return Max(Min(speed / BATCHES_PER_SECOND, BATCH_PAGES_MAX), RUN_PAGES) * PAGE_BYTES;
}

void
pace_record_write(Checkpointer *checkpointer, uint64_t pages, uint64_t elapsed_ns)
{
	DiskPace *pace = &checkpointer->pace;

	pace->written += pages;
	pace->written_ns += elapsed_ns;
	if (pace->written_ns >= 2 * SPEED_WINDOW_NS)
	{
		pace->written = pace->written * SPEED_WINDOW_NS / pace->written_ns;
		pace->written_ns = SPEED_WINDOW_NS;
	}
	if (pace->written_ns > 0)
		atomic_store_explicit(&checkpointer->shm->positions->write_speed,
							  Max(pace->written * UINT64_C(1000000000) / pace->written_ns, 1),
							  memory_order_relaxed);
}
