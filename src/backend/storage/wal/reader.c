/*
 * reader.c
 *	  Reads the entries of the log up to a given position.  Skips entries that are void because of a
 *	  later entry before that position.
 *
 * Runs in the applier and in peers.  It reads from the WAL buffers if they still hold the batch,
 * else from segments.
 *
 * A record of index i voids every earlier record of index i or above.  So before the reader returns
 * a record, it looks through all batches up to the limit for records whose index does not rise.
 * Such records are rare, and positions->last_void tells where the last one is.  A reader that
 * begins after that position has to look only at batches that are appended later.
 *
 * src/backend/storage/wal/reader.c
 */
#include "rusd.h"

#include "base/format/entry.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"
#include "base/utils/array.h"
#include "base/utils/log.h"
#include "wal_int.h"

/*
 * Flushed entries that are not committed may take up a quarter of the buffers.  The rest is enough
 * for the largest batch.
 */
#define WAITING_PART 4

/* A record whose index does not rise.  It voids all earlier records of this index and above. */
typedef struct Regression
{
	uint64_t position; /* position of the batch that holds the record */
	/* number of the record in the batch, from 0 */
	uint32_t record;
	uint64_t index;
} Regression;

/* A place in the log, from which batches are read one after another. */
typedef struct Walk
{
	uint64_t position; /* position of the next batch */
	uint32_t crc;
	bool has_crc;
	bool in_buffers; /* the batch that was read last was in the buffers */
	/* A copy, because raft may overwrite the header in the buffers. */
	WalBatchHeader header;
	WalSegmentFile segment;
	WalAssembly assembly;
} Walk;

struct WalReader
{
	Shm *shm;
	FileOps *fs;
	Walk main;
	Walk ahead;                    /* reads ahead of `main`, to find regressions */
	const WalBatchHeader *batch;   /* the current batch, or NULL */
	const WalRecordHeader *record; /* the next record in the current batch */
	uint32_t record_number;
	uint32_t record_count;
	uint64_t batch_begin;
	uint64_t batch_end;
	uint64_t last_index;     /* the last index that `ahead` has read */
	Regression *regressions; /* in ascending order of position and of index */
	size_t regression_count;
	size_t regression_capacity;
	uint64_t failed_at; /* the position of a failed read, or 0 */
};

Status
wal_reader_create(Shm *shm, FileOps *fs, uint64_t from, WalReader **result)
{
	const NodeRecovered *recovered = shm->recovered;
	uint64_t appended = atomic_load_explicit(&shm->positions->appended, memory_order_acquire);
	uint64_t last_void = atomic_load_explicit(&shm->positions->last_void, memory_order_relaxed);
	WalReader *reader = calloc(1, sizeof(*reader));

	if (reader == NULL)
		return RUSD_NO_MEMORY;
	from = Max(from, atomic_load_explicit(&shm->positions->log_begin, memory_order_acquire));
	from = Max(from, atomic_load_explicit(&shm->segments->readable_from, memory_order_acquire));
	reader->shm = shm;
	reader->fs = fs;
	reader->main.position = from;
	reader->ahead.position = from;
	/*
	 * A regression can only void records that stand before it.  So regressions before `from` do not
	 * matter to this reader.  If all regressions of the log are before `from`, the search for new
	 * ones begins at the end of the log.
	 *
	 * A regression in the batch at `from` matters, because it may void an entry of the same batch.
	 * This happens if a leader is deposed in the turn in which it appends the entry.
	 */
	if (from < appended && Max(last_void, recovered->last_regression) < from)
	{
		reader->ahead.position = appended;
		/* the last index is not known, so the next record counts as a regression */
		reader->last_index = UINT64_MAX;
	}
	else if (from < recovered->log_end && recovered->last_regression < from)
	{
		reader->ahead.position = recovered->log_end;
		reader->ahead.crc = recovered->previous_crc;
		reader->ahead.has_crc = true;
		reader->last_index = recovered->last_index;
	}
	else if (from >= recovered->log_end)
		reader->last_index = from == recovered->log_end ? recovered->last_index : 0;
	wal_segment_init(&reader->main.segment, fs);
	wal_segment_init(&reader->ahead.segment, fs);
	*result = reader;
	return RUSD_OK;
}

void
wal_reader_destroy(WalReader *reader)
{
	wal_segment_destroy(&reader->main.segment);
	wal_segment_destroy(&reader->ahead.segment);
	wal_assembly_reset(&reader->main.assembly);
	wal_assembly_reset(&reader->ahead.assembly);
	free(reader->regressions);
	free(reader);
}

uint64_t
wal_reader_position(const WalReader *reader)
{
	if (unlikely(reader->main.assembly.batch != NULL))
		return reader->main.assembly.position;
	return reader->batch != NULL ? reader->batch_begin : reader->main.position;
}

void
wal_reader_log_failure(const WalReader *reader, Status status)
{
	uint64_t position = reader->failed_at != 0 ? reader->failed_at : wal_reader_position(reader);
	char file[WAL_NAME_BYTES];

	(void) snprintf(file, sizeof(file), WAL_FOLDER "/%016" PRIx64 "-*",
					wal_segment_of(position, reader->shm->layout.wal_segment_bytes));
	log_error("could not read the WAL", LOG_TEXT("file", file), LOG_UNSIGNED("position", position),
			  LOG_TEXT("error", status_text(status)));
}

uint64_t
wal_buffers_needed(const ShmPositions *positions)
{
	uint64_t applied = atomic_load_explicit(&positions->applied_position, memory_order_acquire);
	uint64_t let_go = atomic_load_explicit(&positions->buffers_let_go, memory_order_acquire);

	return Max(applied, let_go);
}

void
wal_buffers_let_go(Shm *shm)
{
	ShmPositions *positions = shm->positions;
	uint64_t flushed = atomic_load_explicit(&positions->flushed, memory_order_acquire);

	/* The applier must get past a corrupt segment without reading its file. */
	if (wal_is_in_corrupt_segment(shm, atomic_load(&positions->applied_position)))
		return;
	if (flushed > wal_buffers_needed(positions) + shm->layout.wal_buffer_bytes / WAITING_PART ||
		unlikely(flushed <= shm->requests->erasure.wal_end))
		atomic_store_explicit(&positions->buffers_let_go, flushed, memory_order_release);
}

/*
 * The part of the log that was written before this start of the node is only in segment files.  The
 * newer part stays in the buffers until it is flushed and the applier has read it.
 */
static bool
is_in_buffers(const WalReader *reader, uint64_t position)
{
	const ShmPositions *positions = reader->shm->positions;
	uint64_t needed = wal_buffers_needed(positions);
	uint64_t flushed = atomic_load_explicit(&positions->flushed, memory_order_acquire);

	return position >= reader->shm->recovered->log_end && position >= Min(needed, flushed);
}

/*
 * May raft have overwritten the current batch of the walk in the buffers?  If not, everything that
 * was read from this batch before the call is correct.
 */
static bool
is_overwritten(const WalReader *reader, const Walk *walk)
{
	atomic_thread_fence(memory_order_acquire);
	return walk->in_buffers && !is_in_buffers(reader, walk->header.position);
}

bool
wal_reader_is_intact(const WalReader *reader)
{
	return reader->batch == NULL || !is_overwritten(reader, &reader->main);
}

bool
wal_reader_can_go_on(const WalReader *reader)
{
	return (reader->batch != NULL && reader->record_number == reader->record_count) ||
		   wal_reader_is_intact(reader);
}

static Status
wal_reader_enter_segment(Walk *walk, uint64_t sequence)
{
	Status status = wal_segment_find(&walk->segment, sequence);

	if (status != RUSD_OK)
		return status;
	return walk->segment.is_opened ? RUSD_OK : RUSD_DAMAGED;
}

/*
 * Only the checksum chain distinguishes the end of a segment from a corrupt batch.  A walk that
 * starts where no batch is must compute it, or it would silently skip the rest of the segment.
 */
static Status
find_chain_crc(WalReader *reader, Walk *walk)
{
	uint64_t bytes = walk->segment.segment_bytes;
	WalScanner scanner = {.fs = reader->fs,
						  .position = walk->segment.sequence * bytes + WAL_HEADER_BYTES,
						  .flushed = walk->position};
	Status status = scanner.position <= walk->position
						? wal_scanner_check_chain(&scanner, bytes, walk->position)
						: RUSD_DAMAGED;

	if (status != RUSD_OK)
		return status;
	walk->crc = scanner.crc;
	walk->has_crc = true;
	return scanner.position == walk->position ? RUSD_END : RUSD_DAMAGED;
}

/*
 * Finds the batch at the position of the walk, in the file of its segment.  Returns RUSD_END if
 * there is none.
 */
static Status
batch_in_segments(WalReader *reader, Walk *walk, const WalBatchHeader **batch)
{
	uint64_t sequence = wal_segment_of(walk->position, reader->shm->layout.wal_segment_bytes);
	Status status;

	if (reader->fs == NULL)
		return RUSD_NOT_FOUND;
	if (walk->segment.file < 0 || walk->segment.sequence != sequence)
	{
		status = wal_reader_enter_segment(walk, sequence);
		if (status != RUSD_OK)
			return status;
	}
	status = wal_segment_batch(&walk->segment, walk->position, batch);
	if (status != RUSD_END)
		return status;
	/*
	 * walwriter may have written the batch after the file was opened, or may have used the file for
	 * another segment.  So open the segment again.
	 */
	status = wal_reader_enter_segment(walk, sequence);
	if (status == RUSD_OK)
		status = wal_segment_batch(&walk->segment, walk->position, batch);
	return status != RUSD_END || walk->has_crc ? status : find_chain_crc(reader, walk);
}

/* Finds the next batch.  Returns RUSD_END if no further batch ends at or before `limit`. */
static Status
find_next_batch(WalReader *reader, Walk *walk, uint64_t limit, const WalBatchHeader **batch)
{
	const Shm *shm = reader->shm;
	uint64_t segment_bytes = shm->layout.wal_segment_bytes;

	while (walk->position < limit)
	{
		const WalBatchHeader *found = NULL;

		walk->in_buffers = false;
		/*
		 * This segment is read to its end, and its file may be gone.  Go on with the next segment.
		 */
		if (walk->position % segment_bytes == 0)
			;
		else if (is_in_buffers(reader, walk->position))
		{
			found = wal_batch_in_buffers(shm, walk->position);
			walk->header = *found;
			/*
			 * If raft may have overwritten the header while it was copied, read the batch from its
			 * segment.
			 */
			atomic_thread_fence(memory_order_acquire);
			if (unlikely(!is_in_buffers(reader, walk->position)))
				continue;
			if (!wal_batch_is_at(&walk->header, walk->position))
				found = NULL;
			walk->in_buffers = true;
		}
		else
		{
			Status status = batch_in_segments(reader, walk, &found);

			if (status != RUSD_OK && status != RUSD_END)
				return status;
			if (found != NULL)
				walk->header = *found;
		}
		if (found == NULL)
		{
			/*
			 * The rest of this segment is unused, and the next batch is in the next segment.  There
			 * must be one before `limit`, because `limit` is the end of a batch.
			 */
			walk->position = (wal_segment_of(walk->position, segment_bytes) + 1) * segment_bytes +
							 WAL_HEADER_BYTES;
			if (walk->position >= limit)
				return RUSD_DAMAGED;
			continue;
		}
		if (walk->position + wal_batch_sectors(walk->header.length) > limit)
			return RUSD_END;
		if (walk->has_crc && walk->header.previous_crc != walk->crc)
			return RUSD_DAMAGED;
		walk->crc = walk->header.crc;
		walk->has_crc = true;
		walk->position += wal_batch_sectors(walk->header.length);
		*batch = found;
		return RUSD_OK;
	}
	return RUSD_END;
}

/* Like find_next_batch(), but reports a failure on behalf of every kind of reader [wal-11]. */
static Status
next_stored_batch(WalReader *reader, Walk *walk, uint64_t limit, const WalBatchHeader **batch)
{
	uint64_t position = walk->position;
	Status status = find_next_batch(reader, walk, limit, batch);

	if (unlikely(status != RUSD_OK && status != RUSD_END) && reader->fs != NULL)
	{
		/* A position on a boundary belongs to the earlier segment, which was not read. */
		if (position % reader->shm->layout.wal_segment_bytes == 0)
			position += WAL_HEADER_BYTES;
		reader->failed_at = position;
		wal_report_unreadable(reader->shm, position);
	}
	return status;
}

/* Like next_stored_batch(), but reassembles fragments.  `limit` may lie between two of them. */
static Status
next_batch(WalReader *reader, Walk *walk, uint64_t limit, const WalBatchHeader **batch)
{
	WalAssembly *assembly = &walk->assembly;
	const WalBatchHeader *found = NULL;

	if (unlikely(assembly->batch != NULL) && assembly->filled == assembly->total)
		wal_assembly_reset(assembly);
	while (found == NULL)
	{
		uint64_t restart = assembly->batch != NULL ? assembly->position : walk->position;
		Status status = next_stored_batch(reader, walk, limit, &found);

		if (status != RUSD_OK)
			return status;
		status = wal_assemble(assembly, &walk->header, &found);
		if (unlikely(wal_is_fragment(&walk->header)) && is_overwritten(reader, walk))
			status = RUSD_AGAIN;
		if (unlikely(status != RUSD_OK))
		{
			wal_assembly_reset(assembly);
			walk->position = restart;
			return status;
		}
	}
	if (unlikely(found == assembly->batch))
	{
		walk->header = *found;
		walk->in_buffers = false;
	}
	*batch = found;
	return RUSD_OK;
}

/*
 * Is the record inside its batch?  Its place was computed from the length of the previous record,
 * which raft may have overwritten.
 */
static bool
has_record_at(const Walk *walk, const WalBatchHeader *batch, const WalRecordHeader *record)
{
	return (uintptr_t) (record + 1) <= (uintptr_t) batch + walk->header.length;
}

/*
 * Returns the status for a batch that cannot be read.  If raft has overwritten it in the buffers,
 * the reader must try again.  Otherwise the log is damaged.
 */
static Status
wal_reader_unreadable(const WalReader *reader, const Walk *walk)
{
	return is_overwritten(reader, walk) ? RUSD_AGAIN : RUSD_DAMAGED;
}

static Status
add_regression(WalReader *reader, Regression regression)
{
	/*
	 * This regression also voids everything that earlier regressions with the same or a higher
	 * index have voided.  So those are not needed any more.
	 */
	while (reader->regression_count > 0 &&
		   reader->regressions[reader->regression_count - 1].index >= regression.index)
		reader->regression_count--;
	if (!array_reserve(reader->regressions, reader->regression_capacity,
					   reader->regression_count + 1))
		return RUSD_NO_MEMORY;
	reader->regressions[reader->regression_count++] = regression;
	return RUSD_OK;
}

static Status
note_indexes(WalReader *reader, const WalBatchHeader *batch)
{
	const Walk *walk = &reader->ahead;
	const WalRecordHeader *record = wal_batch_first_record(batch);

	for (uint32_t i = 0; i < walk->header.record_count; i++)
	{
		uint64_t index;

		if (unlikely(!has_record_at(walk, batch, record)))
			return wal_reader_unreadable(reader, walk);
		index = record->index;
		if (index != 0 && index <= reader->last_index)
		{
			Status status = add_regression(
				reader,
				(Regression){.position = walk->header.position, .record = i, .index = index});

			if (status != RUSD_OK)
				return status;
		}
		if (index != 0)
			reader->last_index = index;
		record = wal_record_next(record);
	}
	return is_overwritten(reader, walk) ? RUSD_AGAIN : RUSD_OK;
}

/* Does a later record void this one?  `record` must be the record that was read last. */
static bool
is_void(WalReader *reader, const WalRecordHeader *record)
{
	uint64_t position = reader->batch_begin;
	uint32_t number = reader->record_number - 1;
	size_t passed = 0;

	while (passed < reader->regression_count &&
		   (reader->regressions[passed].position < position ||
			(reader->regressions[passed].position == position &&
			 reader->regressions[passed].record <= number)))
		passed++;
	if (passed > 0)
	{
		reader->regression_count -= passed;
		memmove(reader->regressions, reader->regressions + passed,
				reader->regression_count * sizeof(Regression));
	}
	return reader->regression_count > 0 && reader->regressions[0].index <= record->index;
}

Status
wal_reader_next(WalReader *reader, uint64_t limit, WalRecord *record)
{
	Status status;

	/* Look for regressions (records that void earlier ones) up to `limit`. */
	while (reader->ahead.position < limit)
	{
		const WalBatchHeader *batch = NULL;

		status = next_batch(reader, &reader->ahead, limit, &batch);
		if (status == RUSD_END)
			break;
		if (status == RUSD_OK)
			status = note_indexes(reader, batch);
		wal_assembly_reset(&reader->ahead.assembly);
		if (status != RUSD_OK)
			return status;
	}
	for (;;)
	{
		const WalRecordHeader *next;

		if (reader->batch == NULL || reader->record_number == reader->record_count)
		{
			reader->batch = NULL;
			status = next_batch(reader, &reader->main, limit, &reader->batch);
			if (status != RUSD_OK)
				return status;
			reader->batch_begin = reader->main.header.position;
			reader->batch_end = reader->main.position;
			reader->record_count = reader->main.header.record_count;
			reader->record = wal_batch_first_record(reader->batch);
			reader->record_number = 0;
			continue;
		}
		next = reader->record;
		if (unlikely(!has_record_at(&reader->main, reader->batch, next)))
			return wal_reader_unreadable(reader, &reader->main);
		reader->record = wal_record_next(next);
		reader->record_number++;
		if (next->index == 0 ? next->kind != ENTRY_DEFRAGMENT : is_void(reader, next))
		{
			/* A released entry looks like a local record, and the caller checks only what it gets. */
			if (unlikely(is_overwritten(reader, &reader->main)))
				return RUSD_AGAIN;
			continue;
		}
		record->header = *next;
		record->payload = (const uint8_t *) (next + 1);
		record->end = reader->batch_end;
		return RUSD_OK;
	}
}

uint32_t
wal_reader_peek(const WalReader *reader, uint64_t limit, const WalRecordHeader **records,
				uint32_t most)
{
	const WalRecordHeader *record = reader->record;
	uint32_t left = reader->record_count - reader->record_number;
	uint64_t position = reader->batch_end;
	uint32_t count = 0;

	Assert(reader->batch != NULL);
	for (;;)
	{
		const WalBatchHeader *batch;

		for (; left > 0 && count < most; left--, record = wal_record_next(record))
			records[count++] = record;
		if (count == most || position >= limit || !is_in_buffers(reader, position) ||
			position % reader->shm->layout.wal_segment_bytes == 0)
			return count;
		batch = wal_batch_in_buffers(reader->shm, position);
		if (!wal_batch_is_at(batch, position) || wal_is_fragment(batch) ||
			position + wal_batch_sectors(batch->length) > limit)
			return count;
		record = wal_batch_first_record(batch);
		left = batch->record_count;
		position += wal_batch_sectors(batch->length);
	}
}

/* Finds the newest segment that begins with this index or a lower one. */
Status
wal_find_index(Shm *shm, FileOps *fs, uint64_t index, uint64_t *position)
{
	uint64_t segment_bytes = shm->layout.wal_segment_bytes;
	uint64_t newest = wal_segment_of(atomic_load(&shm->positions->flushed), segment_bytes);
	uint64_t corrupt = atomic_load(&shm->segments->corrupt);
	WalSegmentFile segment;
	WalName *names;
	size_t count;
	Status status = wal_list_segments(fs, &names, &count);

	if (status != RUSD_OK)
	{
		wal_report_unreadable(shm, newest * segment_bytes + WAL_HEADER_BYTES);
		return status;
	}
	wal_segment_init(&segment, fs);
	for (uint64_t sequence = newest;; sequence--)
	{
		*position = sequence * segment_bytes + WAL_HEADER_BYTES;
		if (corrupt != 0 && sequence <= corrupt)
		{
			*position = atomic_load(&shm->segments->readable_from);
			break;
		}
		while (count > 0 && names[count - 1].sequence > sequence)
			count--;
		/* The index in the name is a lower bound. */
		if (count > 0 && names[count - 1].sequence == sequence &&
			names[count - 1].first_index > index)
			continue;
		status = wal_segment_find(&segment, sequence);
		if (status == RUSD_OK && !segment.is_opened)
			status = RUSD_DAMAGED;
		if (status != RUSD_OK || segment.opening.first_index <= index)
			break;
	}
	/* Only the walwriter knows whether a missing segment was removed on purpose. */
	if (status != RUSD_OK)
		wal_report_unreadable(shm, *position);
	wal_segment_destroy(&segment);
	free(names);
	return status;
}
