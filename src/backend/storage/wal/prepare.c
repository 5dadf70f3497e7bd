/*
 * prepare.c
 *	  Keeps segments ready for walwriter: prepares the next one and a spare one, and removes those
 *	  that are no longer needed.
 *
 * Runs in walwriter between flushes.  It works in short slices, and is about as fast as the log
 * grows.  So raft seldom waits for a segment, and a flush seldom waits for a slice.  A file is
 * filled and synced before it gets the name of a segment, and the folder is synced before the
 * segment counts as ready [wal-5].  So a write to the log never needs new space on the disk.
 *
 * For a new segment it prefers a file that was prepared before the last start and never used.  The
 * second choice is the file of a segment that is no longer needed.  If there is none either, it
 * makes a new file and fills it with zeros (doc/internals/design.md).
 *
 * src/backend/storage/wal/prepare.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "base/ipc/control.h"
#include "base/ipc/inject.h"
#include "base/ipc/latch.h"
#include "base/ipc/positions.h"
#include "base/ipc/repairs.h"
#include "base/ipc/requests.h"
#include "base/ipc/slot.h"
#include "base/utils/array.h"
#include "base/utils/log.h"
#include "wal_int.h"

/* A new file is filled in slices.  Each is a multiple of SLICE_LEAST, and at most SLICE_BYTES. */
#define SLICE_BYTES (1024 * 1024)
#define SLICE_LEAST (128 * 1024)
#define RETRY_NS ((uint64_t) 1000 * 1000 * 1000)
/*
 * When the disk was full, no log is kept for the archive or for other members until this time has
 * passed.
 */
#define KEEP_NOTHING_NS (600 * RETRY_NS)
/*
 * Segments that nobody needs any more are used again as the next ones.  At least this many are kept for
 * that, and as many as the log has entered in such a time.  A checkpoint sets many free at once.
 */
#define STOCK 1
#define STOCK_NS (60 * RETRY_NS)
/*
 * At least this many segments are kept for members that are away for a short time, even if the data
 * are smaller.
 */
#define KEEP_SEGMENTS 4

typedef struct KnownSegment
{
	uint64_t sequence;
	uint64_t name_index;
	uint64_t first_index; /* from the opening header, or 0 if the segment was not opened yet */
} KnownSegment;

typedef enum Wanted
{
	WANT_NOTHING,
	WANT_SEGMENT,
	WANT_SPARE
} Wanted;

struct WalSupply
{
	Shm *shm;
	FileOps *fs;
	const ClockOps *clock;
	bool keep_all;
	uint64_t keep_bytes;
	bool keep_as_data;      /* see wal_writer_keep_as_data() */
	KnownSegment *segments; /* in ascending order */
	size_t count;
	size_t capacity;
	WalName *unused; /* segments that were prepared before the last start and never opened */
	size_t unused_count;
	uint64_t current;      /* sequence number of the segment that is being written */
	uint64_t period;       /* STOCK_NS since the machine has started */
	size_t entered;        /* segments in this period */
	size_t entered_before; /* and in the one before */
	bool has_spare;
	bool has_withdrawn; /* a prepared segment is gone, and the directory is not synced yet */
	int file;           /* WAL_PREPARE_NAME while it is being filled, else -1 */
	uint64_t filled;
	/* when to try again after the disk had no room, or 0 if that is possible at any time */
	uint64_t retry_at;
	uint64_t keep_at; /* before this time, no log is kept for the archive or for other members */
	/*
	 * The spare segment is kept at least until this time.  Each removal of a segment sets a later
	 * time.
	 */
	uint64_t spare_at;
	/* finds_room() has returned true, and no new segment has been finished since then */
	bool has_found;
	int error; /* -errno of the last call that has failed */
	uint8_t *zeros;
	uint64_t erase_request, erase_end; /* [wal-15] segments before erase_end, or 0, are erased */
	bool spare_is_zeroed;
};

static bool
add_segment(WalSupply *supply, KnownSegment segment)
{
	Check(supply->count == 0 || supply->segments[supply->count - 1].sequence < segment.sequence);
	if (!array_reserve(supply->segments, supply->capacity, supply->count + 1))
		return false;
	supply->segments[supply->count++] = segment;
	return true;
}

/* Reads the indexes from the opening headers. */
static void
find_first_indexes(WalSupply *supply)
{
	WalSegmentFile segment;
	uint64_t newer = UINT64_MAX;

	wal_segment_init(&segment, supply->fs);
	for (size_t i = supply->count; i-- > 0;)
	{
		KnownSegment *known = &supply->segments[i];
		char name[WAL_NAME_BYTES];

		wal_segment_name(name, known->sequence, known->name_index);
		if (wal_segment_open(&segment, name, known->sequence) == RUSD_OK && segment.is_opened)
			newer = segment.opening.first_index;
		else
			log_warn("an old WAL segment has a corrupt or unreadable header: check the disk",
					 LOG_TEXT("file", name));
		/* A segment without a valid header gets the first index of the next one. */
		known->first_index = newer;
	}
	wal_segment_destroy(&segment);
}

static void
set_spare(WalSupply *supply, bool has_spare)
{
	supply->has_spare = has_spare;
	atomic_store(&supply->shm->segments->has_spare, has_spare);
}

static Status
take_inventory(WalSupply *supply)
{
	FileOps *fs = supply->fs;
	WalName *names = NULL;
	size_t count = 0;
	size_t used = 0;
	Status status = wal_list_segments(fs, &names, &count);
	int file;

	if (status != RUSD_OK)
		return status;
	for (; used < count && names[used].sequence <= supply->current; used++)
	{
		if (!add_segment(supply, (KnownSegment){names[used].sequence, names[used].first_index, 0}))
		{
			free(names);
			return RUSD_NO_MEMORY;
		}
	}
	memmove(names, names + used, (count - used) * sizeof(WalName));
	supply->unused = names;
	supply->unused_count = count - used;
	if (supply->count == 0 || supply->segments[supply->count - 1].sequence != supply->current)
		return RUSD_NOT_FOUND;
	find_first_indexes(supply);
	file = fs->open(fs, WAL_SPARE_NAME, O_RDONLY);
	if (file >= 0)
	{
		/* The file got this name only when it was complete. */
		set_spare(supply, fs->size(fs, file) == (int64_t) supply->shm->layout.wal_segment_bytes);
		fs->close(fs, file);
	}
	return RUSD_OK;
}

static bool
spare_is_wanted(const WalSupply *supply)
{
	return atomic_load_explicit(&supply->shm->requests->spare_wanted, memory_order_acquire) != 0;
}

static void
publish_ready(WalSupply *supply, uint64_t sequence, uint32_t salt)
{
	ShmWalSegments *segments = supply->shm->segments;

	supply->retry_at = 0;
	atomic_store_explicit(&segments->salt[sequence % WAL_READY_SEGMENTS], salt,
						  memory_order_relaxed);
	atomic_store_explicit(&segments->ready_end, sequence + 1, memory_order_release);
	atomic_store_explicit(&segments->count, supply->count, memory_order_relaxed);
	/* no_room stays set as long as the checkpointer needs the room of the spare segment. */
	if (supply->has_spare || !spare_is_wanted(supply))
		atomic_store_explicit(&segments->no_room, 0, memory_order_release);
	latch_set(&supply->shm->latches[PROC_RAFT]);
}

Status
wal_supply_create(Shm *shm, FileOps *fs, const ClockOps *clock, bool keep_all, uint64_t keep_bytes,
				  WalSupply **result)
{
	const NodeRecovered *recovered = shm->recovered;
	WalSupply *supply = calloc(1, sizeof(*supply));
	Status status;

	if (supply == NULL)
		return RUSD_NO_MEMORY;
	supply->shm = shm;
	supply->fs = fs;
	supply->clock = clock;
	supply->keep_all = keep_all;
	supply->keep_bytes = keep_bytes;
	supply->file = -1;
	supply->current = recovered->next_sequence - 1;
	supply->zeros = calloc(1, Min(SLICE_BYTES, shm->layout.wal_segment_bytes));
	status = supply->zeros == NULL ? RUSD_NO_MEMORY : take_inventory(supply);
	if (status != RUSD_OK)
	{
		wal_supply_destroy(supply);
		return status;
	}
	atomic_store(&shm->segments->count, supply->count);
	atomic_store(&shm->segments->oldest, wal_supply_oldest(supply));
	publish_ready(supply, supply->current, recovered->segment_salt);
	*result = supply;
	return RUSD_OK;
}

void
wal_supply_destroy(WalSupply *supply)
{
	if (supply->file >= 0)
		supply->fs->close(supply->fs, supply->file);
	free(supply->segments);
	free(supply->unused);
	free(supply->zeros);
	free(supply);
}

/* Stores the error, so that walwriter can log it. */
static Status
wal_prepare_failed(WalSupply *supply, int64_t result)
{
	supply->error = (int) result;
	return fs_status(result);
}

/*
 * Call this for an error after a rename.  It does not return RUSD_NO_ROOM, because then the caller
 * would try again, and the caller must not do that.
 */
static Status
cannot_be_repeated(WalSupply *supply, int result)
{
	supply->error = result;
	return RUSD_IO;
}

static void
see_period(WalSupply *supply)
{
	uint64_t period = supply->clock->monotonic_ns(supply->clock) / STOCK_NS;

	if (period == supply->period)
		return;
	supply->entered_before = period == supply->period + 1 ? supply->entered : 0;
	supply->entered = 0;
	supply->period = period;
}

void
wal_supply_enter(WalSupply *supply, uint64_t sequence, uint64_t first_index,
				 char name[WAL_NAME_BYTES])
{
	for (size_t i = supply->count; i-- > 0;)
	{
		KnownSegment *known = &supply->segments[i];

		if (known->sequence != sequence)
			continue;
		if (first_index != 0)
			known->first_index = first_index;
		supply->current = sequence;
		see_period(supply);
		supply->entered++;
		wal_segment_name(name, sequence, known->name_index);
		return;
	}
	Check(!"raft appends into segments that are ready");
}

uint64_t
wal_supply_oldest(const WalSupply *supply)
{
	return supply->segments[0].sequence;
}

uint64_t
wal_supply_last_index(const WalSupply *supply, uint64_t sequence)
{
	const Shm *shm = supply->shm;

	/* An installed snapshot has voided the entries before log_begin [wal-9]. */
	if ((sequence + 1) * shm->layout.wal_segment_bytes < atomic_load(&shm->positions->log_begin))
		return 0;
	for (size_t i = 0; i < supply->count; i++)
	{
		if (supply->segments[i].sequence > sequence && supply->segments[i].first_index != 0)
			return supply->segments[i].first_index - 1;
	}
	return UINT64_MAX;
}

void
wal_supply_name(const WalSupply *supply, uint64_t sequence, char name[WAL_NAME_BYTES])
{
	/* The full name of a segment that was already missing at startup is unknown. */
	(void) snprintf(name, WAL_NAME_BYTES, WAL_FOLDER "/%016" PRIx64 "-*", sequence);
	for (size_t i = 0; i < supply->count; i++)
	{
		if (supply->segments[i].sequence == sequence)
			wal_segment_name(name, sequence, supply->segments[i].name_index);
	}
}

/* Segments up to a corrupt one are useless to readers, and their files are not recycled. */
static bool
is_retired(const WalSupply *supply, uint64_t sequence)
{
	return sequence <= atomic_load_explicit(&supply->shm->segments->corrupt, memory_order_relaxed);
}

/* Does raft wait for segments, to append a fragmented batch? */
static bool
fragments_wait(const WalSupply *supply)
{
	const ShmWalSegments *segments = supply->shm->segments;

	return atomic_load(&segments->ready_end) < atomic_load(&segments->wanted_end);
}

static Wanted
what_is_wanted(const WalSupply *supply)
{
	uint64_t ready = atomic_load_explicit(&supply->shm->segments->ready_end, memory_order_relaxed);

	if (ready <= supply->current + 1)
		return WANT_SEGMENT;
	if (spare_is_wanted(supply))
		return WANT_NOTHING;
	if (!supply->has_spare)
		return WANT_SPARE;
	return fragments_wait(supply) ? WANT_SEGMENT : WANT_NOTHING;
}

/*
 * The log that the archive or other members still need could fill the disk.  So this allows its
 * removal for some time.
 */
static void
keep_nothing(WalSupply *supply)
{
	supply->keep_at = supply->clock->monotonic_ns(supply->clock) + KEEP_NOTHING_NS;
}

/*
 * Must the segment before `next` be kept for the archive or for other members?  `lag` is the amount
 * of log after this segment.  If it is more than twice the size of the data, it costs less to send
 * the whole state to a member.
 */
static bool
wal_prepare_is_kept(const WalSupply *supply, const KnownSegment *next, uint64_t lag)
{
	const Shm *shm = supply->shm;
	uint64_t needed = atomic_load_explicit(&shm->positions->log_needed, memory_order_relaxed);
	uint64_t archive = atomic_load_explicit(&shm->positions->archive_needed, memory_order_relaxed);
	uint64_t state_bytes =
		atomic_load_explicit(&shm->positions->size_pages, memory_order_relaxed) * SHM_FRAME_BYTES;
	uint64_t keep = supply->keep_bytes;

	if (is_retired(supply, next->sequence - 1))
		return false;
	if (supply->keep_at != 0 && supply->clock->monotonic_ns(supply->clock) < supply->keep_at)
		return false;
	if (archive != 0 && next->first_index > archive)
		return true;
	if (needed == UINT64_MAX ||
		(next->sequence <= supply->erase_end && next->first_index <= shm->positions->log_lacked))
		return false;
	/* A member gets the whole state faster than a log that is longer than the data. */
	if (supply->keep_as_data)
		keep = Min(keep, Max(state_bytes, KEEP_SEGMENTS * shm->layout.wal_segment_bytes));
	return lag < keep || (needed != 0 && next->first_index > needed && lag < 2 * state_bytes);
}

/*
 * Counts the oldest segments that nobody needs.  All their entries are void, or in a durable
 * checkpoint [wal-6].
 */
static size_t
removable(const WalSupply *supply)
{
	const ShmPositions *positions = supply->shm->positions;
	uint64_t durable = atomic_load_explicit(&positions->durable_index, memory_order_acquire);
	uint64_t flushed = atomic_load_explicit(&positions->flushed, memory_order_relaxed);
	uint64_t applied = atomic_load_explicit(&positions->applied_position, memory_order_acquire);
	uint64_t log_begin = atomic_load_explicit(&positions->log_begin, memory_order_acquire);
	size_t found = 0;

	if (supply->keep_all)
		return 0;
	while (found + 1 < supply->count)
	{
		const KnownSegment *next = &supply->segments[found + 1];
		uint64_t begin = next->sequence * supply->shm->layout.wal_segment_bytes;

		if (next->sequence > supply->current || next->first_index == 0 ||
			(next->first_index > durable + 1 && begin > log_begin) || applied < begin ||
			flushed < begin || wal_prepare_is_kept(supply, next, flushed - begin))
			break;
		found++;
	}
	return found;
}

/*
 * Are there more old segments than the log will soon need?  They take no more than --wal-keep-size.  Where the
 * disk was full, others need the room.
 */
static bool
has_too_many(WalSupply *supply)
{
	size_t stock = STOCK;

	see_period(supply);
	if (supply->clock->monotonic_ns(supply->clock) >= supply->keep_at)
		stock = Max(stock, Min(Max(supply->entered, supply->entered_before),
							   supply->keep_bytes / supply->shm->layout.wal_segment_bytes));
	return removable(supply) > stock;
}

/*
 * Call this before the oldest segment is removed.  It publishes which entries the log will not have
 * any more.  If raft has already asked a link to send entries of this segment, the link can still
 * read them until the file is removed.
 */
static void
tell_compacted(WalSupply *supply)
{
	const Shm *shm = supply->shm;
	const KnownSegment *next = &supply->segments[1];
	_Atomic uint64_t *compacted = &shm->segments->compacted;

	/* The log still needs the segment that is being written. */
	Check(supply->count > 1 && supply->segments[0].sequence < supply->current);
	/*
	 * If the oldest segment ends before `log_begin`, its entries are void, and do not count.  The
	 * log may have newer entries with the same indexes.
	 */
	if (next->sequence * shm->layout.wal_segment_bytes <=
		atomic_load_explicit(&shm->positions->log_begin, memory_order_relaxed))
		return;
	atomic_store_explicit(
		compacted,
		Max(next->first_index - 1, atomic_load_explicit(compacted, memory_order_relaxed)),
		memory_order_release);
}

static void
forget_oldest(WalSupply *supply)
{
	supply->count--;
	memmove(supply->segments, supply->segments + 1, supply->count * sizeof(KnownSegment));
	atomic_store_explicit(&supply->shm->segments->count, supply->count, memory_order_relaxed);
	atomic_store(&supply->shm->segments->oldest, wal_supply_oldest(supply));
}

static Status
remove_oldest(WalSupply *supply)
{
	char name[WAL_NAME_BYTES];
	int result;

	wal_segment_name(name, supply->segments[0].sequence, supply->segments[0].name_index);
	tell_compacted(supply);
	result = supply->fs->unlink(supply->fs, name);
	if (result < 0 && result != -ENOENT)
		return wal_prepare_failed(supply, result);
	forget_oldest(supply);
	return RUSD_OK;
}

/*
 * Is there a prepared segment that raft has not entered?  After a crash, recovery needs a file with
 * allocated blocks that is not in use.  That can be such a segment, or the spare file.
 */
static bool
next_is_untouched(const WalSupply *supply)
{
	const Shm *shm = supply->shm;

	return atomic_load_explicit(&shm->segments->ready_end, memory_order_relaxed) >
		   Max(supply->current, atomic_load(&shm->positions->entered)) + 1;
}

void
wal_supply_verify_next(WalSupply *supply)
{
	Shm *shm = supply->shm;
	const KnownSegment *next = &supply->segments[supply->count - 1];
	WalSegmentFile segment;
	char name[WAL_NAME_BYTES];
	bool is_unreadable;
	Status status;

	if (next->sequence == supply->current)
		return;
	wal_segment_name(name, next->sequence, next->name_index);
	wal_segment_init(&segment, supply->fs);
	status = wal_segment_open(&segment, name, next->sequence);
	is_unreadable = segment.is_unreadable;
	wal_segment_destroy(&segment);
	/* A failure to open the file says nothing about it. */
	if (status == RUSD_OK || (status == RUSD_IO && !is_unreadable))
		return;
	log_warn("the prepared WAL segment is corrupt or missing", LOG_TEXT("file", name));
	/* raft stores `entered` and then loads ready_end, so one side sees the other's store. */
	atomic_store(&shm->segments->ready_end, next->sequence);
	if (atomic_load(&shm->positions->entered) < next->sequence &&
		(status == RUSD_NOT_FOUND || supply->fs->unlink(supply->fs, name) == 0))
	{
		supply->count--;
		supply->has_withdrawn = true;
		repairs_count_found(shm, REPAIR_WAL);
		repairs_count_repaired(shm, REPAIR_WAL);
	}
	else
		atomic_store(&shm->segments->ready_end, next->sequence + 1);
}

/* The replacement of a withdrawn segment may get another name, and a crash must not leave both. */
static Status
sync_withdrawal(WalSupply *supply)
{
	int result = supply->fs->sync_dir(supply->fs, WAL_FOLDER);

	supply->has_withdrawn = false;
	return result < 0 ? cannot_be_repeated(supply, result) : RUSD_OK;
}

/* Removes the file that is being filled. */
static void
wal_prepare_drop_file(WalSupply *supply)
{
	FileOps *fs = supply->fs;

	if (supply->file >= 0)
		fs->close(fs, supply->file);
	supply->file = -1;
	supply->filled = 0;
	(void) fs->unlink(fs, WAL_PREPARE_NAME);
}

/*
 * Removes the spare segment, to make room for a checkpoint.  Without a new checkpoint, no segment
 * could ever be removed.
 */
static Status
give_up_spare(WalSupply *supply)
{
	FileOps *fs = supply->fs;
	bool had_spare = supply->has_spare;
	int result;

	/*
	 * walwriter first clears has_spare, and then reads `entered`.  raft first stores the number of
	 * the next segment in `entered`, and then reads has_spare.  So if both do this at the same
	 * time, at least one of them sees what the other has stored [wal-8].
	 */
	set_spare(supply, false);
	if (!next_is_untouched(supply))
	{
		set_spare(supply, had_spare);
		latch_set(&supply->shm->latches[PROC_RAFT]);
		return RUSD_AGAIN;
	}
	result = fs->unlink(fs, WAL_SPARE_NAME);
	wal_prepare_drop_file(supply);
	if (result < 0 && result != -ENOENT)
		return wal_prepare_failed(supply, result);
	atomic_store_explicit(&supply->shm->segments->no_room, 1, memory_order_release);
	latch_set(&supply->shm->latches[PROC_CHECKPOINTER]);
	return RUSD_OK;
}

/*
 * Returns how much of the new file should be filled by now.  A flush has to wait for the zeros that the disk got
 * before it.  So while the log is busy, the file is filled twice as fast as the log grows.
 */
static uint64_t
filling_due(const WalSupply *supply, bool busy)
{
	const Shm *shm = supply->shm;
	uint64_t used = atomic_load_explicit(&shm->positions->flushed, memory_order_relaxed) %
					shm->layout.wal_segment_bytes;

	/* If no_room is set, proposals wait for this segment, and the log hardly grows. */
	if (!busy || fragments_wait(supply) || supply->erase_end != 0 ||
		atomic_load_explicit(&shm->segments->no_room, memory_order_relaxed) != 0)
		return shm->layout.wal_segment_bytes;
	return 2 * used;
}

static bool
may_fill(const WalSupply *supply, uint64_t due)
{
	if (supply->retry_at != 0 && supply->clock->monotonic_ns(supply->clock) < supply->retry_at)
		return false;
	return supply->filled <= due || supply->filled == supply->shm->layout.wal_segment_bytes;
}

/*
 * Renames an old segment, so that its file can become the next one.  The new name must be synced
 * before the file is written.  Otherwise a crash could bring back the old name with the new
 * contents.
 */
static Status
wal_prepare_take_over(WalSupply *supply, const char *name)
{
	FileOps *fs = supply->fs;
	int result = fs->rename(fs, name, WAL_PREPARE_NAME);

	/* Nothing needs a file that was lost.  The next step chooses another. */
	if (result == -ENOENT)
		return RUSD_OK;
	if (result < 0)
		return wal_prepare_failed(supply, result);
	result = fs->sync_dir(fs, WAL_FOLDER);
	if (result < 0)
		return cannot_be_repeated(supply, result);
	supply->file = result = fs->open(fs, WAL_PREPARE_NAME, O_RDWR);
	if (result >= 0 && supply->erase_end == 0 &&
		fs->size(fs, supply->file) == (int64_t) supply->shm->layout.wal_segment_bytes)
		supply->filled = supply->shm->layout.wal_segment_bytes;
	else
		supply->filled = 0;
	return result < 0 ? wal_prepare_failed(supply, result) : RUSD_OK;
}

/*
 * Does the data file need the room?  The applier counts on it until the checkpointer looks again.  If the log took
 * it, the next checkpoint might fail, and without one no segment becomes free.
 */
static bool
room_is_promised(const WalSupply *supply)
{
	const Shm *shm = supply->shm;
	uint64_t reach =
		SHM_FRAME_BYTES * atomic_load_explicit(&shm->requests->data_blocks, memory_order_relaxed);
	uint64_t bytes = atomic_load_explicit(&shm->positions->file_bytes, memory_order_relaxed);
	int64_t room = reach <= bytes || supply->fs->room == NULL ? -1 : supply->fs->room(supply->fs);

	return room >= 0 && (uint64_t) room < shm->layout.wal_segment_bytes + reach - bytes;
}

/* Chooses or makes a file for the next segment. */
static Status
wal_prepare_begin_file(WalSupply *supply)
{
	char name[WAL_NAME_BYTES];
	Status status;

	INJECT("wal-prepare-segment");
	if (supply->unused_count > 0)
	{
		/* Rename this file, because the new segment may need its name. */
		wal_segment_name(name, supply->unused[0].sequence, supply->unused[0].first_index);
		status = wal_prepare_take_over(supply, name);
		if (status == RUSD_OK)
		{
			supply->unused_count--;
			memmove(supply->unused, supply->unused + 1, supply->unused_count * sizeof(WalName));
		}
		return status;
	}
	if (removable(supply) > 0)
	{
		tell_compacted(supply);
		wal_segment_name(name, supply->segments[0].sequence, supply->segments[0].name_index);
		status = wal_prepare_take_over(supply, name);
		if (status == RUSD_OK)
			forget_oldest(supply);
		return status;
	}
	if (room_is_promised(supply))
		return wal_prepare_failed(supply, -ENOSPC);
	supply->filled = 0;
	supply->file = wal_create_file(supply->fs, WAL_PREPARE_NAME);
	return supply->file < 0 ? wal_prepare_failed(supply, supply->file) : RUSD_OK;
}

/*
 * Fills the file up to `due`, or by a whole slice if that is less.  A busy log must not wait for a sync of the zeros,
 * and its next flush keeps them from piling up on the disk.  Otherwise a sync of each slice does that.
 */
static Status
fill_slice(WalSupply *supply, uint64_t due, bool busy)
{
	FileOps *fs = supply->fs;
	uint64_t end =
		Min((due / SLICE_LEAST + 1) * SLICE_LEAST, supply->shm->layout.wal_segment_bytes);
	uint64_t length = Min(end - supply->filled, SLICE_BYTES);
	ssize_t result;

	Assert(supply->filled < end);
	result = fs->pwrite(fs, supply->file, supply->zeros, length, supply->filled);
	if (result >= 0 && busy && fs->write_soon != NULL)
		fs->write_soon(fs, supply->file, supply->filled, length);
	else if (result >= 0)
		result = fs->sync(fs, supply->file);
	if (result < 0)
		return wal_prepare_failed(supply, result);
	supply->filled += length;
	return RUSD_OK;
}

static Status
give_name(WalSupply *supply, const char *name)
{
	FileOps *fs = supply->fs;
	int result = fs->sync(fs, supply->file);

	fs->close(fs, supply->file);
	supply->file = -1;
	supply->filled = 0;
	supply->has_found = false;
	if (result == 0)
		result = fs->rename(fs, WAL_PREPARE_NAME, name);
	/* The file was deleted meanwhile.  The next step begins another. */
	if (result == -ENOENT)
		return RUSD_AGAIN;
	if (result < 0)
		return wal_prepare_failed(supply, result);
	result = fs->sync_dir(fs, WAL_FOLDER);
	return result < 0 ? cannot_be_repeated(supply, result) : RUSD_OK;
}

static Status
finish_segment(WalSupply *supply)
{
	Shm *shm = supply->shm;
	FileOps *fs = supply->fs;
	alignas(8) uint8_t headers[WAL_HEADER_BYTES] = {0};
	WalSegmentHeader *header = (WalSegmentHeader *) (void *) headers;
	uint64_t sequence = atomic_load_explicit(&shm->segments->ready_end, memory_order_relaxed);
	char name[WAL_NAME_BYTES];
	ControlState control;
	ssize_t written;
	Status status;

	Check(supply->filled == shm->layout.wal_segment_bytes && sequence > supply->current);
	shm_control_read(shm, &control);
	header->magic = WAL_SEGMENT_MAGIC;
	header->version = WAL_VERSION;
	header->salt = wal_new_salt(0);
	header->sequence = sequence;
	header->segment_bytes = shm->layout.wal_segment_bytes;
	/*
	 * Committed entries are never appended again.  So the first entry of this segment comes after
	 * the commit index.
	 */
	header->first_index = Max(control.commit_index, shm->recovered->hard_state.commit_index) + 1;
	header->cluster_id = shm->recovered->cluster_id;
	header->member_id = shm->recovered->member_id;
	wal_header_seal(header);
	written = fs->pwrite(fs, supply->file, headers, sizeof(headers), 0);
	if (written < 0)
		return wal_prepare_failed(supply, written);
	wal_segment_name(name, sequence, header->first_index);
	status = give_name(supply, name);
	if (status != RUSD_OK)
		return status;
	if (!add_segment(supply, (KnownSegment){sequence, header->first_index, 0}))
	{
		supply->error = -ENOMEM;
		return RUSD_NO_MEMORY;
	}
	publish_ready(supply, sequence, header->salt);
	return RUSD_OK;
}

static void
resume_writes(WalSupply *supply)
{
	supply->retry_at = 0;
	atomic_store_explicit(&supply->shm->segments->no_room, 0, memory_order_release);
	latch_set(&supply->shm->latches[PROC_RAFT]);
}

static Status
finish_spare(WalSupply *supply)
{
	Status status = give_name(supply, WAL_SPARE_NAME);

	if (status != RUSD_OK)
		return status;
	supply->spare_is_zeroed = supply->erase_end != 0;
	set_spare(supply, true);
	resume_writes(supply);
	return RUSD_OK;
}

/*
 * Returns true if an old segment can become the next one although the disk is full.  But if this
 * function has already returned true, and no segment was finished after that, it returns false, and
 * the caller must wait.
 */
static bool
finds_room(WalSupply *supply)
{
	bool had_found = supply->has_found;

	keep_nothing(supply);
	supply->has_found = !had_found && removable(supply) > 0;
	return supply->has_found;
}

/* A checkpoint needs the spare's space.  While nothing is kept, a switch would cost the archive. */
static bool
may_erase(const WalSupply *supply)
{
	return !spare_is_wanted(supply) &&
		   (supply->shm->positions->archive_needed == 0 ||
			supply->clock->monotonic_ns(supply->clock) >= supply->keep_at);
}

/* [wal-15] Runs while no file has to be prepared. */
static Status
erase_step(WalSupply *supply, const Shm *shm)
{
	ShmRequests *requests = shm->requests;
	uint64_t last = wal_supply_last_index(supply, supply->erase_end - 1);

	if (supply->file >= 0)
		wal_prepare_drop_file(supply);
	/* Meanwhile recovery would use the prepared segment [wal-8]. */
	if (supply->has_spare && !supply->spare_is_zeroed)
	{
		set_spare(supply, !next_is_untouched(supply));
		return supply->has_spare ? RUSD_AGAIN : wal_prepare_take_over(supply, WAL_SPARE_NAME);
	}
	requests->erasure.wal_end = supply->erase_end * shm->layout.wal_segment_bytes;
	if (shm->positions->durable_index < last && last <= shm->positions->applied_index &&
		requests->checkpoint_wanted == requests->checkpoint_done)
	{
		requests->checkpoint_wanted++;
		latch_set(&shm->latches[PROC_CHECKPOINTER]);
	}
	if (wal_supply_oldest(supply) < supply->erase_end)
		return removable(supply) > 0 ? remove_oldest(supply) : RUSD_AGAIN;
	if (sync_withdrawal(supply) != RUSD_OK)
		return RUSD_IO;
	supply->erase_end = 0;
	requests->erasure.wal_done = supply->erase_request;
	latch_set(&shm->latches[PROC_APPLIER]);
	return RUSD_OK;
}

/* Takes a request, and reports progress.  The files that are ready may be recycled ones. */
static void
follow_erasure(WalSupply *supply, ShmErasure *erasure, bool has_worked)
{
	if (unlikely(erasure->wanted != supply->erase_request))
	{
		supply->erase_request = erasure->wanted;
		supply->erase_end = supply->shm->segments->ready_end + supply->unused_count;
		supply->filled = 0;
	}
	if (unlikely(supply->erase_end != 0) && has_worked)
	{
		/* Later segments are prepared for new writes, which may never end. */
		if (supply->current <= supply->erase_end)
			erasure->deadline_ns = supply->clock->monotonic_ns(supply->clock) + ERASURE_TIMEOUT_NS;
		latch_set(&supply->shm->latches[PROC_RAFT]);
	}
}

Status
wal_supply_step(WalSupply *supply, bool busy, const char **what, int *error)
{
	Wanted wanted = what_is_wanted(supply);
	uint64_t due = wanted == WANT_NOTHING ? 0 : filling_due(supply, busy);
	/* Does the checkpointer need room, for a checkpoint or for the data file? */
	bool makes_room =
		spare_is_wanted(supply) ||
		atomic_load_explicit(&supply->shm->requests->room_wanted, memory_order_acquire) != 0;
	Status status = RUSD_AGAIN;
	uint32_t before;

	/* If only a fragmented batch lacked space, smaller writes may resume. */
	if (unlikely(supply->retry_at != 0) && wanted == WANT_NOTHING && supply->has_spare &&
		supply->clock->monotonic_ns(supply->clock) >= supply->retry_at)
		resume_writes(supply);
	if (makes_room)
		keep_nothing(supply);
	if (unlikely(supply->has_withdrawn))
		status = sync_withdrawal(supply);
	else if (unlikely(is_retired(supply, wal_supply_oldest(supply))) && removable(supply) > 0)
		status = remove_oldest(supply);
	else if (makes_room && removable(supply) > STOCK)
	{
		status = remove_oldest(supply);
		supply->spare_at = supply->clock->monotonic_ns(supply->clock) + RETRY_NS;
	}
	else if ((supply->has_spare || supply->file >= 0) && spare_is_wanted(supply) &&
			 supply->clock->monotonic_ns(supply->clock) >= supply->spare_at &&
			 next_is_untouched(supply))
		status = give_up_spare(supply);
	else if (unlikely(supply->erase_end != 0) && wanted == WANT_NOTHING && may_erase(supply))
		status = erase_step(supply, supply->shm);
	else if (wanted == WANT_NOTHING || !may_fill(supply, due))
	{
		if (has_too_many(supply))
			status = remove_oldest(supply);
	}
	else
	{
		before = wait_event_begin(WAIT_EVENT_WAL_PREALLOCATE);
		if (supply->file < 0)
			status = wal_prepare_begin_file(supply);
		else if (supply->filled < supply->shm->layout.wal_segment_bytes)
			status = fill_slice(supply, due, busy || fragments_wait(supply));
		else
			status = wanted == WANT_SEGMENT ? finish_segment(supply) : finish_spare(supply);
		wait_event_end(before);
	}
	if (status == RUSD_NO_ROOM)
	{
		if (!finds_room(supply))
		{
			/* raft then refuses proposals that need space. */
			atomic_store(&supply->shm->segments->wanted_end, 0);
			supply->retry_at = supply->clock->monotonic_ns(supply->clock) + RETRY_NS;
			atomic_store_explicit(&supply->shm->segments->no_room, 1, memory_order_release);
		}
		wal_prepare_drop_file(supply);
		status = RUSD_AGAIN;
	}
	if (status != RUSD_OK && status != RUSD_AGAIN)
	{
		*what = "prepare";
		*error = supply->error;
	}
	follow_erasure(supply, &supply->shm->requests->erasure, status == RUSD_OK);
	return status;
}

bool
wal_supply_is_hungry(const WalSupply *supply)
{
	return (supply->retry_at == 0 && what_is_wanted(supply) != WANT_NOTHING) ||
		   (supply->erase_end != 0 && supply->clock->monotonic_ns(supply->clock) <
										  supply->shm->requests->erasure.deadline_ns);
}

void
wal_supply_keep_as_data(WalSupply *supply)
{
	supply->keep_as_data = true;
}
