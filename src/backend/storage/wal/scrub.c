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

/* After a restart, continues at the saved position if a batch is there, or else with its segment. */
static void
rejoin_chain(const Shm *shm, FileOps *fs, WalScrub *scrub)
{
	uint64_t sequence = wal_segment_of(scrub->position, shm->layout.wal_segment_bytes);
	const WalBatchHeader *batch = NULL;
	WalSegmentFile segment;

	wal_segment_init(&segment, fs);
	if (scrub->position > first_batch_of(shm, sequence) &&
		wal_segment_find(&segment, sequence) == RUSD_OK &&
		wal_segment_batch(&segment, scrub->position, &batch) == RUSD_OK)
		scrub->crc = batch->previous_crc;
	else
		scrub->position = first_batch_of(shm, sequence);
	wal_segment_destroy(&segment);
}

bool
wal_scrub_step(Shm *shm, FileOps *fs, WalScrub *scrub, uint64_t end, uint64_t *bytes)
{
	uint64_t first = first_to_scrub(shm);
	WalScanner scanner;
	Status status = RUSD_IO;

	if (scrub->position < first_batch_of(shm, first))
		*scrub = (WalScrub){.position = first_batch_of(shm, first)};
	if (first != 0 && scrub->position < end && !scrub->is_chained)
		rejoin_chain(shm, fs_uncached(fs), scrub);
	if (first == 0 || scrub->position >= end)
		return false;
	/* A read error may be transient. */
	for (int attempt = 0; attempt < 2 && status == RUSD_IO; attempt++)
	{
		scanner = (WalScanner){
			.fs = fs_uncached(fs), .position = scrub->position, .crc = scrub->crc, .flushed = end};
		status = wal_scanner_check_chain(&scanner, shm->layout.wal_segment_bytes,
										 Min(scrub->position + STEP_BYTES, end));
		*bytes += WAL_HEADER_BYTES + scanner.batch_bytes;
	}
	if (status == RUSD_OK)
		*scrub = (WalScrub){scanner.position, scanner.crc, true};
	else if (status != RUSD_NO_MEMORY)
	{
		/* A file that cannot be opened is no fault that the OS page cache could hide. */
		if (scanner.fault.kind == WAL_FAULT_MISSING)
			wal_report_unreadable(shm, first_batch_of(shm, scanner.fault.sequence));
		else
			wal_report_corrupt(shm, first_batch_of(shm, scanner.fault.sequence));
		*scrub = (WalScrub){.position = first_batch_of(shm, scanner.fault.sequence + 1)};
	}
	return true;
}
