/*
 * scrub.c
 *	  Verifies the checksum chain of the flushed WAL, reading from the disk itself.
 *
 * This runs in the checkpointer, while the walwriter appends, recycles and removes segments.  Flushed
 * bytes never change, so only a segment that is no longer retained can look corrupt without being so,
 * and the walwriter ignores reports about those.  No file stays open between steps, because that
 * would keep the disk space of a removed segment.
 *
 * src/backend/storage/wal/scrub.c
 */
#include "rusd.h"

#include "base/ipc/positions.h"
#include "storage/wal/repair.h"
#include "storage/wal/scrub.h"
#include "wal_int.h"

/* Slightly less than the read window of segment.c, so that a step usually takes one read. */
#define STEP_BYTES (UINT64_C(224) * 1024)

/* Segments up to a known corrupt one are being retired.  Returns 0 until the walwriter has started. */
static uint64_t
first_to_scrub(const Shm *shm)
{
	uint64_t oldest = atomic_load(&shm->segments->oldest);

	return oldest == 0 ? 0 : Max(oldest, atomic_load(&shm->segments->corrupt) + 1);
}

static uint64_t
first_batch_of(const Shm *shm, uint64_t sequence)
{
	return sequence * shm->layout.wal_segment_bytes + WAL_HEADER_BYTES;
}

uint64_t
wal_scrub_bytes(const Shm *shm)
{
	uint64_t first = first_to_scrub(shm);
	uint64_t flushed = atomic_load(&shm->positions->flushed);

	return first == 0 ? 0 : flushed - Min(flushed, first_batch_of(shm, first));
}

/* Opens the segment of `position`, which must be one that the WAL has entered. */
static Status
scrub_open(const Shm *shm, WalSegmentFile *segment, uint64_t position)
{
	uint64_t segment_bytes = shm->layout.wal_segment_bytes;
	Status status = wal_segment_find(segment, wal_segment_of(position, segment_bytes));

	if (status == RUSD_OK && (!segment->is_opened || segment->segment_bytes != segment_bytes))
		return RUSD_DAMAGED;
	return status;
}

/*
 * The chain has ended before `end`.  Only the next segment can tell whether it should have.  If its
 * header is bad, the next step reports that, and this segment is retired with it.
 */
static Status
scrub_next_segment(const Shm *shm, WalSegmentFile *segment, WalScrub *scrub, uint64_t end)
{
	uint64_t next = first_batch_of(shm, segment->sequence + 1);

	if (next > end)
		return RUSD_DAMAGED;
	if (scrub_open(shm, segment, next) == RUSD_OK && segment->opening.previous_crc != scrub->crc &&
		(segment->opening.flags & WAL_HEADER_CHAIN_BEGINS) == 0)
		return RUSD_DAMAGED;
	*scrub = (WalScrub){.position = next};
	return RUSD_OK;
}

/* After a failure, scrub->position is the first batch that cannot be trusted. */
static Status
scrub_slice(const Shm *shm, WalSegmentFile *segment, WalScrub *scrub, uint64_t end, uint64_t *bytes)
{
	uint64_t stop = Min(scrub->position + STEP_BYTES, end);
	Status status = scrub_open(shm, segment, scrub->position);

	*bytes += WAL_HEADER_BYTES;
	if (status != RUSD_OK)
		return status;
	if (scrub->position == first_batch_of(shm, segment->sequence))
		*scrub = (WalScrub){scrub->position, segment->opening.previous_crc, true};
	while (scrub->position < stop)
	{
		const WalBatchHeader *batch = NULL;

		status = wal_segment_batch(segment, scrub->position, &batch);
		if (status != RUSD_OK && status != RUSD_END)
			return status;
		if (status == RUSD_END && !scrub->is_chained)
		{
			scrub->position = first_batch_of(shm, segment->sequence);
			break;
		}
		if (status == RUSD_END || (scrub->is_chained && batch->previous_crc != scrub->crc))
			return scrub_next_segment(shm, segment, scrub, end);
		*bytes += wal_batch_sectors(batch->length);
		*scrub = (WalScrub){scrub->position + wal_batch_sectors(batch->length), batch->crc, true};
	}
	return RUSD_OK;
}

bool
wal_scrub_step(Shm *shm, FileOps *fs, WalScrub *scrub, uint64_t end, uint64_t *bytes)
{
	uint64_t first = first_to_scrub(shm);
	WalSegmentFile segment;
	Status status;

	if (scrub->position < first_batch_of(shm, first))
		*scrub = (WalScrub){.position = first_batch_of(shm, first)};
	if (first == 0 || scrub->position >= end)
		return false;
	wal_segment_init(&segment, fs_uncached(fs));
	status = scrub_slice(shm, &segment, scrub, end, bytes);
	/* A read error may be transient. */
	if (status == RUSD_IO)
		status = scrub_slice(shm, &segment, scrub, end, bytes);
	if (status != RUSD_OK && status != RUSD_NO_MEMORY)
	{
		uint64_t sequence = wal_segment_of(scrub->position, shm->layout.wal_segment_bytes);

		/* A file that cannot be opened is no fault that the OS page cache could hide. */
		if (segment.file < 0 && status != RUSD_DAMAGED)
			wal_report_unreadable(shm, scrub->position);
		else
			wal_report_corrupt(shm, first_batch_of(shm, sequence));
		*scrub = (WalScrub){.position = first_batch_of(shm, sequence + 1)};
	}
	wal_segment_destroy(&segment);
	return true;
}
