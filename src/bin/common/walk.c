/*
 * walk.c
 *	  Finds the data in a data directory, and reads its log as doc/formats/wal.md describes.
 *
 * src/bin/common/walk.c
 */
#include "rusd_fe.h"

#include <stdarg.h>
#include <unistd.h>

#include "storage/pagecache/checkpoint.h"
#include "storage/wal/state.h"
#include "walk.h"

/* ==== the data directory ==== */

const char *
folder_with_data(const char *directory)
{
	static char path[PATH_MAX];
	int length = snprintf(path, sizeof(path), "%s/" MEMBER_FOLDER "/" VERSION_FILE_NAME, directory);

	if (length >= (int) sizeof(path) || access(path, F_OK) != 0)
		return directory;
	*strrchr(path, '/') = '\0';
	return path;
}

/* ==== the log ==== */

printf_like(2, 3) static Status damaged(Walk *walk, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	vsnprintf(walk->message, sizeof(walk->message), format, args);
	va_end(args);
	return RUSD_DAMAGED;
}

/* Writes into walk->message why a wal_segment function has failed. */
static Status
walk_failed(Walk *walk, Status status, uint64_t sequence)
{
	if (status == RUSD_DAMAGED)
		return damaged(walk,
					   "segment %016" PRIx64 ": the header is corrupt, or the file is truncated",
					   sequence);
	if (status == RUSD_NOT_FOUND)
		return damaged(walk, "segment %016" PRIx64 " is missing", sequence);
	snprintf(walk->message, sizeof(walk->message), "segment %016" PRIx64 " cannot be read",
			 sequence);
	return status;
}

static uint64_t
first_position(const WalSegmentFile *segment)
{
	return segment->sequence * segment->segment_bytes + WAL_HEADER_BYTES;
}

/* ---- opening ---- */

/*
 * Finds the oldest segment of the log.  If a segment is missing, the log begins after the gap.  If
 * no segment has a valid header, sets *oldest to 0.
 */
static Status
find_oldest(Walk *walk, const WalName *names, size_t count, uint64_t *oldest)
{
	*oldest = 0;
	for (size_t i = count; i-- > 0;)
	{
		Status status = wal_segment_find(&walk->segment, names[i].sequence);

		/* A running node may have removed its oldest segments after the folder was listed. */
		if (status == RUSD_NOT_FOUND)
			return RUSD_OK;
		if (status != RUSD_OK)
			return walk_failed(walk, status, names[i].sequence);
		if (*oldest != 0 && (names[i].sequence + 1 != *oldest || !walk->segment.is_opened))
			return RUSD_OK;
		if (walk->segment.is_opened)
			*oldest = names[i].sequence;
	}
	return RUSD_OK;
}

Status
walk_open(Walk *walk, FileOps *fs)
{
	WalName *names = NULL;
	size_t count = 0;
	uint64_t oldest = 0;
	WalState state;
	Status status;

	*walk = (Walk){.fs = fs};
	wal_segment_init(&walk->segment, fs);
	status = wal_list_segments(fs, &names, &count);
	if (status == RUSD_OK && count == 0)
		status = RUSD_NOT_FOUND;
	if (status == RUSD_OK)
		status = find_oldest(walk, names, count, &oldest);
	free(names);
	if (status != RUSD_OK)
		return status;
	if (oldest == 0)
		return damaged(walk, "no WAL segment has an opening header");
	status = wal_segment_find(&walk->segment, oldest);
	if (status != RUSD_OK)
		return walk_failed(walk, status, oldest);
	walk->position = first_position(&walk->segment);
	walk->crc = walk->segment.opening.previous_crc;
	if (wal_state_read(fs, walk->segment.opening.cluster_id, walk->segment.opening.member_id,
					   &state) < 0)
	{
		snprintf(walk->message, sizeof(walk->message), WAL_STATE_NAME " cannot be read");
		return RUSD_IO;
	}
	walk->flushed = state.flushed;
	return RUSD_OK;
}

void
walk_close(Walk *walk)
{
	wal_segment_destroy(&walk->segment);
	wal_assembly_reset(&walk->assembly);
}

/* ---- reading ---- */

/*
 * Returns RUSD_END if there is no batch at this position, or if it does not continue the previous
 * batch.
 */
static Status
batch_here(Walk *walk, const WalBatchHeader **batch)
{
	Status status = wal_segment_batch(&walk->segment, walk->position, batch);

	return status == RUSD_OK && (*batch)->previous_crc != walk->crc ? RUSD_END : status;
}

/* Reads the segment again first, because a running node may have written to it. */
static Status
batch_here_now(Walk *walk, const WalBatchHeader **batch)
{
	uint64_t sequence = wal_segment_of(walk->position, walk->segment.segment_bytes);
	Status status = wal_segment_find(&walk->segment, sequence);

	return status == RUSD_OK ? batch_here(walk, batch) : walk_failed(walk, status, sequence);
}

/* Opens the next segment if the log goes on there.  Otherwise returns RUSD_END. */
static Status
enter_next(Walk *walk)
{
	uint64_t sequence = walk->segment.sequence;
	uint64_t segment_bytes = walk->segment.segment_bytes;
	Status status = wal_segment_find(&walk->segment, sequence + 1);

	if (status == RUSD_OK && walk->segment.is_opened)
	{
		if (walk->segment.opening.previous_crc != walk->crc ||
			walk->segment.segment_bytes != segment_bytes)
			return damaged(walk,
						   "the batch at position %" PRIu64 " in segment %016" PRIx64
						   " is corrupt: the next segment proves that it had been flushed",
						   walk->position, sequence);
		walk->position = first_position(&walk->segment);
		return RUSD_OK;
	}
	if (status != RUSD_OK && status != RUSD_NOT_FOUND)
		return walk_failed(walk, status, sequence + 1);
	status = wal_segment_find(&walk->segment, sequence);
	return status == RUSD_OK ? RUSD_END : walk_failed(walk, status, sequence);
}

/*
 * Call this if there is no valid batch at the position of the walk.  Returns RUSD_DAMAGED if a
 * later batch or wal/state says that this position was flushed.
 */
static Status
look_behind(Walk *walk)
{
	uint64_t end = (walk->segment.sequence + 1) * walk->segment.segment_bytes;
	uint64_t missing = walk->position;

	for (uint64_t p = missing + WAL_SECTOR; p < end; p += WAL_SECTOR)
	{
		const WalBatchHeader *batch;
		Status status = wal_segment_batch(&walk->segment, p, &batch);

		if (status == RUSD_OK && batch->flushed > missing)
			return damaged(walk,
						   "the batch at position %" PRIu64 " is corrupt: the batch at %" PRIu64
						   " proves that it had been flushed",
						   missing, p);
		if (status != RUSD_OK && status != RUSD_END)
			return walk_failed(walk, status, walk->segment.sequence);
	}
	if (missing < walk->flushed)
		return damaged(walk,
					   "the WAL ends at position %" PRIu64 ", but " WAL_STATE_NAME
					   " proves that it had been flushed up to %" PRIu64,
					   missing, walk->flushed);
	return RUSD_END;
}

static Status
walk_next_stored(Walk *walk, const WalBatchHeader **batch)
{
	Status status = batch_here(walk, batch);

	if (status == RUSD_END)
		status = batch_here_now(walk, batch);
	if (status == RUSD_END)
	{
		status = enter_next(walk);
		if (status == RUSD_OK)
			status = batch_here(walk, batch);
		/*
		 * A running node may have written the missing batch and the later one after this program
		 * has read the segment.  So read the segment once more.
		 */
		if (status == RUSD_END)
			status = look_behind(walk);
		if (status == RUSD_DAMAGED && batch_here_now(walk, batch) == RUSD_OK)
			status = RUSD_OK;
	}
	if (status != RUSD_OK)
		return status;
	if (!wal_is_fragment(*batch) && !wal_batch_well_formed(*batch))
		return damaged(walk, "the records of the batch at position %" PRIu64 " do not fill it",
					   walk->position);
	walk->crc = (*batch)->crc;
	walk->position += wal_batch_sectors((*batch)->length);
	return RUSD_OK;
}

Status
walk_next(Walk *walk, const WalBatchHeader **batch)
{
	Status status;

	while ((status = walk_next_stored(walk, batch)) == RUSD_OK)
	{
		status = wal_assemble(&walk->assembly, *batch, batch);
		if (status == RUSD_DAMAGED)
			return damaged(walk, "the fragment before position %" PRIu64 " is invalid",
						   walk->position);
		if (status != RUSD_OK || *batch != NULL)
			break;
	}
	return status;
}
